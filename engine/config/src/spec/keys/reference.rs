//! The reference of keys, for `quorumbench list` and `docs/reference/keys.md`, generated from the table of keys.

use std::fmt::Write as _;

use crate::spec::keys::condition::Rule;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{Kind, Value};
use crate::spec::parsing::document::{LISTS, own_name, unknown_key};
use crate::spec::settings::protocol::ProtocolName;
use crate::spec::{keys, parsing::guesses};
use crate::text::{joined, table_cell};

/// Explains the key with this full name, in two columns. The error suggests a similar name.
pub fn explanation(name: &str) -> Result<String, String> {
    let folded = name.trim().to_lowercase();
    let (section, last) = folded.rsplit_once('.').unwrap_or(("", &folded));
    let key = all()
        .find(|key| key.section == section && key.name == own_name(section, last))
        .ok_or_else(|| unknown(&folded))?;
    let mut text = format!("{}: {}\n", key.full_label(), key.doc);
    let choices = choices(key).into_iter().map(|(name, purpose)| (format!("\"{name}\""), purpose.to_owned()));
    let facts = [
        ("default", Some(default(key))),
        ("values", Some(values(key))),
        ("needs", needs(key)),
        ("describes", Some(format!("the {}", key.subject().name()))),
    ];
    let facts = facts.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?)));
    let rows: Vec<_> = facts.chain(choices).collect();
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    for (name, fact) in rows {
        let _ = writeln!(text, "  {name:width$}  {fact}");
    }
    Ok(text)
}

/// Lists the most used keys with their meanings, and then all keys, table by table.
pub fn list() -> String {
    let mut text = format!("{MOST_USED_TITLE}\n");
    let width = most_used().map(|(key, _)| key.full_label().len()).max().unwrap_or_default();
    most_used().for_each(|(key, _)| _ = writeln!(text, "  {:width$}  {}", key.full_label(), key.doc));
    text.push('\n');
    for (section, keys) in tables() {
        let width = keys.iter().map(|key| key.label().len()).max().unwrap_or_default();
        let _ = writeln!(text, "{}", head(section));
        keys.iter().for_each(|key| _ = writeln!(text, "  {:width$}  {}", key.label(), key.doc));
        text.push('\n');
    }
    text + "`quorumbench list TABLE.KEY` shows the default and the values of a key."
}

/// Returns the keys that a word may mean, and then those in whose name, meaning or choices `is_found` finds it.
pub fn search(word: &str, is_found: &dyn Fn(&str) -> bool) -> Vec<&'static Key> {
    let has_choice = |key: &Key| choices(key).iter().any(|(name, purpose)| is_found(name) || is_found(purpose));
    let described =
        all().filter(|key| is_found(&key.full()) || is_found(key.label()) || is_found(key.doc) || has_choice(key));
    let aliased = all().filter(|key| key.name != word && key.name == own_name(key.section, word));
    let mut found: Vec<&Key> = Vec::new();
    for key in aliased.chain(guesses::meant("", word)).chain(described) {
        if !found.iter().any(|each| std::ptr::eq(*each, key)) {
            found.push(key);
        }
    }
    found
}

/// Returns the reference as a page in Markdown.
pub fn page() -> String {
    let keys =
        crate::spec::parsing::document::ALIASES.map(|(section, alias, own)| format!("`{section}.{alias}` or `{own}`"));
    let kinds = crate::spec::parsing::scalar::ALIASES.map(|(alias, own)| format!("the fault `{alias}` or `{own}`"));
    let mut text =
        format!("{INTRODUCTION}\n## {MOST_USED_TITLE}\n\n| key | default | example | meaning |\n|---|---|---|---|\n");
    for (key, example) in most_used() {
        let default = if is_only_example(key) { "not set".into() } else { default(key) };
        let link = format!("[`{}`](#{})", key.full_label(), key.section);
        let _ = writeln!(text, "| {link} | {default} | `{example}` | {} |", table_cell(key.doc));
    }
    let _ = writeln!(text, "\n{DETAILS}\nSome have two names: {}, {}.", keys.join(", "), kinds.join(", "));
    for (section, keys) in tables() {
        let _ = writeln!(text, "\n## {}\n\n| key | default | values | meaning |\n|---|---|---|---|", head(section));
        for key in keys {
            let choices = choices(key).into_iter().map(|(name, purpose)| format!("<br>`{name}`: {purpose}"));
            let needs = needs(key).map(|needs| format!("<br>Needs {needs}."));
            let mark = if key.is_instrument { "*Instrument.* " } else { "" };
            let meaning: String = [mark.into(), table_cell(key.doc)].into_iter().chain(choices).chain(needs).collect();
            let _ = writeln!(text, "| `{}` | {} | {} | {meaning} |", key.label(), default(key), values(key));
        }
    }
    text
}

fn all() -> impl Iterator<Item = &'static Key> {
    keys::all().chain(LISTS.into_iter().flat_map(|list| list.keys).copied())
}

/// Returns the keys that most configs use, each with an example of its value.
fn most_used() -> impl Iterator<Item = (&'static Key, &'static str)> {
    MOST_USED.iter().filter_map(|&(name, example)| Some((all().find(|key| key.full_label() == name)?, example)))
}

/// Returns the keys of each table, in the order of a written-out config.
fn tables() -> Vec<(&'static str, Vec<&'static Key>)> {
    let mut tables: Vec<(&str, Vec<&Key>)> = Vec::new();
    for key in all() {
        match tables.iter_mut().find(|(section, _)| *section == key.section) {
            Some((_, keys)) => keys.push(key),
            None => tables.push((key.section, vec![key])),
        }
    }
    tables
}

fn head(section: &str) -> String {
    match section {
        "" => "Before the first table".into(),
        _ if LISTS.iter().any(|list| list.name == section) => format!("[[{section}]]"),
        _ => format!("[{section}]"),
    }
}

fn unknown(name: &str) -> String {
    let (section, last) = name.rsplit_once('.').unwrap_or(("", name));
    let list = LISTS.into_iter().find(|list| list.name == section);
    let complaint = list.map_or_else(|| unknown_key(section, last, None), |list| list.unknown(last));
    format!("{}; {}", complaint.message, complaint.help.unwrap_or_default())
}

fn default(key: &Key) -> String {
    let is_required = LISTS.into_iter().any(|list| list.name == key.section && is_among(key, list.required));
    match key.default {
        None => "required".into(),
        Some(_) if is_required => "required".into(),
        Some(example) if is_only_example(key) => format!("not set; for example `{example}`"),
        Some("") => "not set".into(),
        Some(default) => format!("`{default}`"),
    }
}

/// Returns whether a key is optional in the entries of a list such as `[[faults]]`, and its `default` is only an example.
fn is_only_example(key: &Key) -> bool {
    let list = LISTS.into_iter().find(|list| list.name == key.section);
    list.is_some_and(|list| !is_among(key, list.required) && !is_among(key, list.assumed))
}

fn is_among(key: &Key, keys: &[&Key]) -> bool {
    keys.iter().any(|each| each.name == key.name)
}

/// Describes a key's values, with their unit and range.
fn values(key: &Key) -> String {
    match key.values() {
        _ if [keys::REFERENCE.name, keys::SLO.name].contains(&key.name) => "a list of texts".into(),
        _ if key.default == Some("") => "a list of names".into(),
        Kind::Choice(_) if key.axis => "one of the names, or a list".into(),
        Kind::Choice(_) => "one of the names".into(),
        _ if key.kind == Kind::Places || key.takes_words && key.axis => {
            format!("{}, or a list of such lists", key.expects())
        }
        _ if key.axis => format!("{}, or a list", key.expects()),
        _ => key.expects(),
    }
}

fn choices(key: &Key) -> Vec<(&'static str, &'static str)> {
    let Kind::Choice(choices) = key.values() else { return Vec::new() };
    choices.iter().map(|choice| (choice.name, choice.purpose)).collect()
}

/// Describes the settings without which a key of a point has no effect.
fn needs(key: &Key) -> Option<String> {
    keys::point_keys().iter().find(|each| std::ptr::eq(**each, key))?;
    let is_on_protocol = |rules: &Vec<Rule>| rules.iter().all(|rule| std::ptr::eq(rule.key, &raw const keys::PROTOCOL));
    let (on_protocol, others): (Vec<_>, Vec<_>) = key.clauses().partition(is_on_protocol);
    let any = |rules: &Vec<Rule>| {
        rules.iter().map(|rule| format!("{} {}", rule.key, rule.allowed())).collect::<Vec<_>>().join(", or ")
    };
    let needs: Vec<_> = protocols(key, &on_protocol).into_iter().chain(others.iter().map(any)).collect();
    (!needs.is_empty()).then(|| needs.join("; and "))
}

/// Names the protocols that satisfy all clauses, or the others if those are fewer. Protocols from elsewhere differ between
/// builds, and are named only for their own keys.
fn protocols(key: &Key, clauses: &[Vec<Rule>]) -> Option<String> {
    let protocols = ProtocolName::all().iter().filter(|protocol| key.is_own || !protocol.is_guest());
    let fits =
        |name: &&'static str| clauses.iter().all(|rules| rules.iter().any(|rule| rule.allows(&Value::Choice(name))));
    let (allowed, others): (Vec<_>, Vec<_>) = protocols.map(|protocol| protocol.name()).partition(fits);
    match others.len() {
        0 => None,
        fewer if fewer < allowed.len() => Some(format!("any protocol but {}", joined(&others, "and"))),
        _ => Some(format!("the protocol {}", joined(&allowed, "or"))),
    }
}

const MOST_USED_TITLE: &str = "The keys that most configs use";

/// The full names of those keys, each with a value in TOML.
const MOST_USED: [(&str, &str); 25] = [
    ("cluster.protocol", r#"["raft", "zab"]"#),
    ("cluster.replicas", "[3, 5]"),
    ("cluster.transport", r#""sim""#),
    ("cluster.machine", r#""kv""#),
    ("cluster.election_timeout", r#""1s""#),
    ("cluster.heartbeat", r#""100ms""#),
    ("batch.commands", "[1, 8, 64]"),
    ("batch.window", "16"),
    ("storage.durability", r#""fsync""#),
    ("network.delay", r#""500us""#),
    ("network.nic", r#""1Gbit""#),
    ("cost.sync", r#""1ms""#),
    ("load.rate", "5000"),
    ("load.arrival", r#""poisson""#),
    ("load.payload", r#""1KiB""#),
    ("load.reads", "0.9"),
    ("load.keys", r#""zipf:100000:0.99""#),
    ("run.warmup", r#""2s""#),
    ("run.duration", r#""10s""#),
    ("run.repetitions", "5"),
    ("faults.kind", r#""kill""#),
    ("faults.at", r#""1s""#),
    ("faults.target", r#""leader""#),
    ("faults.for", r#""3s""#),
    ("question.metrics", r#"["downtime", "p99"]"#),
];

const INTRODUCTION: &str = "\
# Keys

A config is a TOML file. The key `load.rate` is written as `rate` in the table `[load]`, or as `--set rate=5000` on the command line.
A list of values makes a key an axis, and [`run`](../measure/running.md) measures every combination. Durations and sizes need a unit, as
in `\"300ms\"` and `\"64KiB\"`. A share is `0.02` or `\"2%\"`.

`quorumbench list TABLE.KEY` explains one key, and `quorumbench list keys --markdown` prints this page.
";

const DETAILS: &str = "\
The keys of `[network]` and `[cost]` describe the machines of a [simulation](../measure/virtual-time.md), which `transport = \"sim\"` selects.
In a real run, some keys of `[network]` set up [emulated links](../measure/links.md). `storage.durability` applies only to real runs.

## All keys

A key describes the system, the workload or the *instrument*. The keys of `[run]`, and those marked *Instrument*, set up the measurement.
Leave them out: a run [finds their values](../measure/settling.md), and never changes one that you set.

It is an error to set a key that has no effect. If a `--set` makes a key of the file ineffective, the run only prints a note.

*Needs* names the settings without which a key has no effect. It leaves out [libraries](../systems/libraries.md) and [etcd and ZooKeeper](../systems/etcd-and-zookeeper.md), whose pages
say which keys they take. Some values also exclude each other; the error then names both keys.
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    #[test]
    fn the_most_used_keys_exist_and_their_examples_make_a_simulated_config() {
        assert_eq!(most_used().count(), MOST_USED.len());
        let (mut config, mut fault) = ("name = 'x'\n".to_owned(), "[[faults]]\n".to_owned());
        // A simulation has no real disk.
        for (name, example) in MOST_USED.into_iter().filter(|(name, _)| *name != "storage.durability") {
            match name.strip_prefix("faults.") {
                Some(name) => _ = writeln!(fault, "{name} = {example}"),
                None => _ = writeln!(config, "{name} = {example}"),
            }
        }
        let spec = Spec::parse(&(config + &fault), "x.toml", &[]).expect("a valid config");
        assert_eq!(spec.points().len(), 12);
    }
}
