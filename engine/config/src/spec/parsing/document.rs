//! The keys that a TOML document writes, with their places, and complaints about unknown ones.

use quorumbench_node::settings::quoting::{WORD_CHARS, brief};
use toml::de::{DeTable, DeValue};

use crate::sorting::SharedSort;
use crate::spec::keys::condition::Rule;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::Value;
use crate::spec::keys::{self, PROTOCOL, point_keys};
use crate::spec::parsing::error::{Complaint, Mistakes, Source, SpecError, nearest};
use crate::spec::parsing::expand::{hindrance, remedy};
use crate::spec::parsing::scalar::described;
use crate::spec::parsing::tables::{self, List, Written};
use crate::spec::{derived::disks, derived::links, faults, parsing::guesses};

/// Settings of a document in their order, and its lists of tables.
pub(in crate::spec) struct Document<'a> {
    pub(in crate::spec) written: Vec<Written<'a>>,
    /// Parallel to [`LISTS`].
    pub(in crate::spec) lists: [Vec<tables::Given<'a>>; 3],
}

/// Reads all that is free of mistakes. Fails only if the text is no TOML. Complaints suggest the keys that have an effect with these
/// `settings`, or any key without them.
pub(in crate::spec) fn read_document<'a>(
    source: &'a Source<'a>,
    settings: Option<&[Vec<Value>]>,
    mistakes: &mut Mistakes,
) -> Result<Document<'a>, SpecError> {
    let table = DeTable::parse(source.text).map_err(|bad| syntax(source, 0, None, &bad))?.into_inner();
    if let Some((name, _)) = table.iter().find(|(name, value)| name.get_ref() == "start" && value.get_ref().is_array())
    {
        let complaint = Complaint::new("this file describes a system, and is no config").help("name it with --system");
        return Err(source.error(&name.span(), None, complaint));
    }
    let mut read = Vec::new();
    let mut lists = LISTS.map(|_| Vec::new());
    let mut entries: Vec<_> = table.into_iter().collect();
    entries.shared_sort_by_key(|(name, _)| name.span().start);
    for (name, value) in entries {
        let (name_at, value_at) = (name.span(), value.span());
        let (name, value) = (name.into_inner(), value.into_inner());
        if let Some(index) = LISTS.iter().position(|list| list.name == name) {
            lists[index] = LISTS[index].read(source, value, &value_at, mistakes);
            continue;
        }
        if !keys::sections().contains(&&*name) {
            let unknown = || if value.is_table() { unknown_section(&name) } else { unknown_key("", &name, settings) };
            let key =
                mistakes.keep(|| find("", &name).ok_or_else(|| source.error(&name_at, Some(brief(&name)), unknown())));
            read.extend(key.map(|key| Written::new(key, source, value, value_at)));
            continue;
        }
        let DeValue::Table(section) = value else {
            mistakes.keep::<()>(|| {
                Err(source.error(&value_at, Some(name.to_string()), no_section(&name, &value, settings)))
            });
            continue;
        };
        let mut entries: Vec<_> = section.into_iter().collect();
        entries.shared_sort_by_key(|(name, _)| name.span().start);
        for (last, value) in entries {
            let full = || format!("{name}.{}", brief(last.get_ref()));
            let unknown = || source.error(&last.span(), Some(full()), unknown_key(&name, last.get_ref(), settings));
            let key = mistakes.keep(|| find(&name, last.get_ref()).ok_or_else(unknown));
            let at = value.span();
            read.extend(key.map(|key| Written::new(key, source, value.into_inner(), at)));
        }
    }
    Ok(Document { written: read, lists })
}

/// Converts an error of the TOML parser, whose input started `offset` bytes into the source.
pub(in crate::spec) fn syntax(
    source: &Source<'_>,
    offset: usize,
    key: Option<&Key>,
    bad: &toml::de::Error,
) -> SpecError {
    let at = bad.span().unwrap_or(0..0);
    let complaint = Complaint::new(format!("not valid TOML: {}", brief(bad.message())));
    source.error(&(at.start + offset..at.end + offset), key.map(Key::full), complaint)
}

/// All lists of tables that a config may have.
pub(in crate::spec) static LISTS: [&List; 3] = [&links::LIST, &disks::LIST, &faults::LIST];

/// Finds the list whose name `name` probably misspells, unless one of `others` is closer.
fn nearest_list<'a>(name: &str, others: impl Iterator<Item = &'a str>) -> Option<&'static List> {
    let nearest = nearest(name, others.chain(LISTS.map(|list| list.name)))?;
    LISTS.into_iter().find(|list| list.name == nearest)
}

fn find(section: &str, name: &str) -> Option<&'static Key> {
    let name = own_name(section, name);
    keys::all().find(|key| key.section == section && key.name == name)
}

/// Returns the name of the key for which the field has this word, or else the word. An empty section stands for any.
pub(in crate::spec) fn own_name<'a>(section: &str, word: &'a str) -> &'a str {
    let alias = ALIASES.iter().find(|&&(own, alias, _)| alias == word && [own, ""].contains(&section));
    alias.map_or(word, |&(.., name)| name)
}

/// Returns the field's word for a key, or else the key's own name.
pub fn usual_name(name: &str) -> &str {
    ALIASES.iter().find(|&&(.., own)| own == name).map_or(name, |&(_, alias, _)| alias)
}

/// The field's words for keys: the section, the word, and the key's own name.
pub(in crate::spec) const ALIASES: [(&str, &str, &str); 5] = [
    ("cluster", "byzantine", "liar"),
    ("cluster", "learners", "observers"),
    ("cluster", "workers", "hosts"),
    ("network", "nic", "card"),
    ("question", "metrics", "figures"),
];

fn unknown_section(name: &str) -> Complaint {
    let sections = keys::sections();
    let complaint = Complaint::new(format!("unknown section `[{}]`", brief(name)));
    if let Some(list) = nearest_list(name, sections.iter().copied()) {
        return complaint.help(format!("did you mean `[[{}]]`?", list.name));
    }
    match nearest(name, sections.iter().copied()) {
        Some(section) => complaint.help(format!("did you mean `[{section}]`?")),
        None => complaint.help(format!("sections are {}", sections.join(", "))),
    }
}

/// The complaint about a value in place of a section. Suggests a key of the same name in another section.
fn no_section(name: &str, value: &DeValue<'_>, settings: Option<&[Vec<Value>]>) -> Complaint {
    let complaint = Complaint::new(format!("`{name}` is a section, not {}", described(value)));
    match point_keys().iter().find(|key| key.name == name && hindering(key, settings).is_none()) {
        Some(key) => complaint.help(format!("did you mean {key}?")),
        None => complaint.help(format!("write it as `[{name}]`; {}", keys_of(name, settings))),
    }
}

/// The complaint about an unknown key. It suggests only keys that have an effect with these `settings`.
pub(in crate::spec) fn unknown_key(section: &str, name: &str, settings: Option<&[Vec<Value>]>) -> Complaint {
    let full = if section.is_empty() { brief(name) } else { format!("{}.{}", brief(section), brief(name)) };
    let complaint = Complaint::new(format!("unknown key `{full}`"));
    let first = if section.is_empty() { name } else { section };
    if let Some(List { name, .. }) = LISTS.into_iter().find(|list| list.name == first) {
        return complaint.help(format!("{name} are written in the config, each below its own `[[{name}]]`"));
    }
    if let Some(list) = nearest_list(name, point_keys().iter().map(|key| key.name)).filter(|_| section.is_empty()) {
        return complaint.help(format!("did you mean `[[{}]]`?", list.name));
    }
    let help = match likeliest(section, name, settings) {
        Some(key) => match settings.zip(hindering(key, settings)) {
            Some((settings, rules)) => format!("{key} has no effect unless you set {}", remedy(key, &rules, settings)),
            None => format!("did you mean {key}?"),
        },
        None if !keys::sections().contains(&section) => format!("sections are {}", keys::sections().join(", ")),
        None => keys_of(section, settings),
    };
    complaint.help(help)
}

/// Finds the key that an unknown name stands for. It has an effect, unless no other key can be meant.
fn likeliest(section: &str, name: &str, settings: Option<&[Vec<Value>]>) -> Option<&'static Key> {
    let has_effect = |key: &&Key| hindering(key, settings).is_none();
    let similar = |keys: Vec<&'static Key>| {
        let slip = nearest(name, keys.iter().flat_map(|key| [key.name, key.label()]))?;
        keys.into_iter().find(|key| [key.name, key.label()].contains(&slip))
    };
    let here = || keys::all().filter(|key| key.section == section);
    let folded = name.to_lowercase();
    let is_typo = |key: &&Key| {
        folded.len() <= WORD_CHARS && [key.name, key.label()].iter().any(|own| strsim::osa_distance(&folded, own) <= 1)
    };
    let namesakes = || point_keys().iter().copied().filter(|key| key.name == folded);
    // A key of another protocol is never what a user of this one wants.
    let is_within_reach = |key: &&Key| {
        hindering(key, settings).is_none_or(|rules| rules.iter().all(|rule| rule.key.coordinate != PROTOCOL.coordinate))
    };
    let meant = || guesses::meant(section, name).chain(namesakes());
    meant()
        .find(has_effect)
        .or_else(|| meant().find(is_within_reach))
        .or_else(|| similar(here().collect()).filter(|key| is_typo(key) || has_effect(key)))
        .or_else(|| similar(here().filter(has_effect).collect()))
        .or_else(|| similar(point_keys().iter().copied().filter(has_effect).collect()))
}

/// Returns the rules that leave a key without effect with these settings, if there are any.
fn hindering(key: &Key, settings: Option<&[Vec<Value>]>) -> Option<Vec<Rule>> {
    let is_of_point = point_keys().iter().any(|each| std::ptr::eq(*each, key));
    if is_of_point { hindrance(key, settings?) } else { None }
}

/// Lists the keys of a section that have an effect, for a message.
pub(in crate::spec) fn keys_of(section: &str, settings: Option<&[Vec<Value>]>) -> String {
    let keys = keys::all().filter(|key| key.section == section);
    let (usable, others): (Vec<_>, Vec<_>) = keys.partition(|key| hindering(key, settings).is_none());
    let names = usable.iter().map(|key| key.name).collect::<Vec<_>>().join(", ");
    match (usable.len(), others.len()) {
        (0, 1..) => format!("no key of [{section}] has an effect in this config"),
        (_, 1..) => format!("keys of [{section}] with an effect in this config are {names}"),
        (_, 0) => format!("keys of [{section}] are {names}"),
    }
}
