//! Parses and validates a description. Whatever it accepts has an effect.

use std::path::{Component, Path, PathBuf};

use quorumbench_config::bundled::BundledConfig;
use quorumbench_config::spec::ProtocolName;
use quorumbench_config::spec::parsing::logins::announces_login;
use quorumbench_config::spec::parsing::template::Template;
use quorumbench_config::spec::{DescriptionFile, Durability, Kind, Source, SpecError, kind_of};
use quorumbench_config::spec::{check_name, check_protocol_name};
use quorumbench_config::text::folded;
use rustix::process::Signal;

use super::database::{Database, POOL};
use super::reader::{Entry, Table, parse_toml};
use super::scope::{Place, Scope};
use super::{constraint, parse_http};
use crate::adapter::keys::{PLAINTEXT_PASSWORD, SYSTEM_SETTINGS};
use crate::described::description::{CONNECTIONS, Description, Need, Wire};
use crate::described::placeholders::{DURABILITY, ELECTION_MS, HEARTBEAT_MS, MemberList, OF_DRIVER};
use crate::info::SystemInfo;
use crate::{etcd, zookeeper};

#[rustfmt::skip]
const KEYS: [&str; 26] = [
    "name", "start", "first", "join", "sidecar", "setup", "driver", "user", "image", "path", "needs", "durability", "wire",
    "settings", "lists", "files", "env", "overrides", "http", "challenge_response", "constraints", "client_user", "leaderless",
    "stop", "stop_signal", "upgrade",
];

/// Returns a description, and the built-in system whose wire protocol it has.
pub(crate) fn parse(file: &DescriptionFile) -> Result<(Description, Option<ProtocolName>), SpecError> {
    let source = Source { file: shown_path(&file.path), text: &file.text };
    let document = parse_toml(&source)?;
    let table = Entry::whole(&source, &document).table()?.only(&KEYS, &advice)?;
    let name = name(table.required("name", "\"my-store\"")?)?;
    let mut scope = Scope::default();
    let (setting_entries, list_entries) = (table.entries_of("settings")?, table.entries_of("lists")?);
    let settings = setting_entries.iter().map(|entry| setting(entry, &mut scope)).collect::<Result<_, _>>()?;
    let lists = list_entries.iter().map(|entry| list(entry, &mut scope)).collect::<Result<_, _>>()?;
    let start = start(&table, &mut scope)?;
    let first = commands(table.get("first"), &mut scope)?;
    let join = commands(table.get("join"), &mut scope)?;
    let setup = commands(table.get("setup"), &mut scope)?;
    let sidecar = table.get("sidecar").map(|entry| command(entry, &mut scope, Place::Member)).transpose()?;
    let upgrade = commands(table.get("upgrade"), &mut scope)?;
    let stop = table.get("stop").map(|entry| command(entry, &mut scope, Place::Member)).transpose()?;
    let image = table.get("image").map(|entry| image(entry, &mut scope)).transpose()?;
    let needs = table.entries_of("needs")?.iter().map(|entry| need(entry, &mut scope)).collect::<Result<_, _>>()?;
    let driver = table.get("driver").map(|entry| command(entry, &mut scope, Place::Driver)).transpose()?;
    let variables =
        table.entries_of("env")?.iter().map(|entry| variable(entry, &mut scope)).collect::<Result<_, _>>()?;
    let files = table
        .entries_of("files")?
        .iter()
        .map(|entry| files(entry, Path::new(""), &mut scope))
        .collect::<Result<Vec<_>, _>>()?;
    match (table.get("driver"), table.get("start")) {
        (Some(entry), _) if !OF_DRIVER.iter().any(|name| scope.is_used(name)) => {
            return Err(entry.error("does not say where to listen", "pass it {driver}, or {driver_port}"));
        }
        (None, Some(entry)) if !scope.is_used("client") && !scope.is_used("client_port") => {
            return Err(entry
                .error("does not say where to listen for clients", "pass it {client}, or {host} and {client_port}"));
        }
        _ => {}
    }
    let (wire, lender) = wire(&table, &mut scope)?;
    let database = if let Wire::Database(database) = wire { Some(database) } else { None };
    check_keys_of_database(&table, &setting_entries, database)?;
    let is_of_wire = |name| database.is_some_and(|it| it.settings().iter().any(|setting| setting.name == name));
    let is_unused = |entry: &&Entry<'_>| !scope.is_used(entry.name);
    let of_templates = setting_entries.iter().filter(|entry| !is_of_wire(entry.name));
    if let Some(unused) = of_templates.chain(&list_entries).find(is_unused) {
        return Err(unused.name_error(
            "is used by no template",
            &format!("write {{{}}} where it belongs, or leave it out", unused.name),
        ));
    }
    let description = Description {
        file: file.clone(),
        name,
        start,
        first,
        join,
        sidecar,
        setup,
        upgrade,
        stop,
        stop_signal: table.get("stop_signal").map_or(Ok(Signal::TERM), stop_signal)?,
        driver,
        has_challenge_response: challenge_response(&table)?,
        user: table.get("user").map(user).transpose()?,
        image,
        path: table.get("path").map_or(Ok(Vec::new()), texts)?,
        needs,
        overrides: table.entries_of("overrides")?.iter().map(overrides).collect::<Result<_, _>>()?,
        peer_ports: scope.peer_ports(),
        has_secret: scope.has_secret(),
        variables,
        files: files.concat(),
        lists,
        settings,
        durability: durability(&table, &scope)?,
        takes_election_timeout: scope.is_used(ELECTION_MS),
        takes_heartbeat: scope.is_used(HEARTBEAT_MS),
        constraints: table.get("constraints").map_or(Ok(Vec::new()), |entry| constraints(entry, &scope))?,
        wire,
        client_user: table.get("client_user").map(|entry| entry.text().map(str::to_owned)).transpose()?,
        is_leaderless: table.get("leaderless").map_or(Ok(false), Entry::switch)?,
    };
    Ok((description, lender))
}

/// Returns a path relative to the current folder, if it is within that.
fn shown_path(path: &Path) -> String {
    let current = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(current).unwrap_or(path).display().to_string()
}

/// Returns the help for a key that a description lacks on purpose, or has elsewhere.
fn advice(key: &str) -> Option<String> {
    let help = match key {
        "endpoints" | "max_bytes" | "max_open_bytes" | "ca" | "cert" | "key" => {
            return Some(format!("set it in the config, or with --set NAME.{key}=VALUE"));
        }
        "tls" => "only a running cluster can have TLS; write https in its `endpoints`, or set its `ca`",
        "password" | "token" => "put it into the variable QUORUMBENCH_PASSWORD, which is {secret} in a header",
        "cas" | "swap" | "compare_and_swap" => "descriptions do not support compare-and-swap; leave it out",
        "transfer" => "descriptions do not support leadership transfer; leave it out",
        "cluster" | "load" | "run" | "faults" => {
            "this is a key of a config; --system takes the description of a system"
        }
        CONNECTIONS => "set it in the config, or with --set connections=N",
        "container" | "docker" | "podman" => "name the image of the members with `image`",
        "ports" => "a member gets each address that a template uses, such as {peer3}",
        _ if parse_http::KEYS.contains(&key) => "write it below `[http]`",
        _ if KEYS.contains(&key) => "write it above `[http]`",
        _ => return None,
    };
    Some(help.into())
}

fn name(entry: &Entry<'_>) -> Result<String, SpecError> {
    let name = entry.text()?;
    check_protocol_name(name).map_err(|why| entry.error(&why, "choose another"))?;
    Ok(name.into())
}

fn check_own_name(entry: &Entry<'_>, scope: &Scope) -> Result<(), SpecError> {
    check_name(entry.name).map_err(|why| entry.name_error(&why, "rename it"))?;
    if scope.is_taken(entry.name) {
        return Err(entry.name_error("has the name of another placeholder", "rename it"));
    }
    Ok(())
}

fn setting(entry: &Entry<'_>, scope: &mut Scope) -> Result<(String, String), SpecError> {
    check_own_name(entry, scope)?;
    if entry.name == CONNECTIONS
        || RESERVED.contains(&entry.name)
        || SYSTEM_SETTINGS.iter().any(|it| it.name == entry.name)
    {
        return Err(entry.name_error("has the name of a key that systems have already", "rename it"));
    }
    if entry.items().is_some() {
        return Err(
            entry.error("is a default, and so cannot be a list", "list its values in the config, or with --set")
        );
    }
    let kind = entry.literal().as_deref().and_then(kind_of);
    // A switch, a count or a duration may well have such a name.
    if announces_login(entry.name) && matches!(kind, Some(Kind::Label { .. }) | None) {
        return Err(entry.name_error(
            "is named like a login, but results store all settings",
            "write {secret}, which is the variable QUORUMBENCH_PASSWORD for a running cluster; or rename it",
        ));
    }
    let default = kind.and(entry.literal());
    let wrong = || {
        entry.error(
            "must have the form of true, 4, 0.5, 10ms, 64KiB or one word",
            "write any other text into the template",
        )
    };
    scope.settings.push(entry.name.into());
    Ok((entry.name.into(), default.ok_or_else(wrong)?))
}

/// Parses the template of a list's item, or a table with that and its options.
fn list(entry: &Entry<'_>, scope: &mut Scope) -> Result<MemberList, SpecError> {
    check_own_name(entry, scope)?;
    let mut item = entry.clone();
    let mut separator = ",";
    let mut has_only_others = false;
    if entry.is_table() {
        let table = entry.table()?.only(&["item", "separator", "only_others"], &|_| None)?;
        item = table.required("item", "\"{peer}\"")?.clone();
        separator = table.get("separator").map_or(Ok(separator), Entry::text)?;
        has_only_others = table.get("only_others").map_or(Ok(false), Entry::switch)?;
    }
    if item.text()?.len() + separator.len() > MAX_ITEM_BYTES {
        return Err(entry.error(&format!("is longer than {MAX_ITEM_BYTES} bytes"), "shorten it"));
    }
    let item = scope.template(&item, item.text()?, Place::ListItem)?;
    scope.lists.push(entry.name.into());
    Ok(MemberList { name: entry.name.into(), item, separator: separator.into(), has_only_others })
}

/// Parses `start`. Without it, a description is only for running clusters, and can have no other key of started members.
fn start(table: &Table<'_>, scope: &mut Scope) -> Result<Vec<Template>, SpecError> {
    if let Some(entry) = table.get("start") {
        return command(entry, scope, Place::Member);
    }
    if let Some(user) = table.get("user") {
        let help = "add `start`; the user to authenticate as is set with --set NAME.user=USER";
        return Err(user.name_error("is the user of members that the run starts", help));
    }
    if [
        "first",
        "join",
        "sidecar",
        "setup",
        "image",
        "files",
        "env",
        "client_user",
        "constraints",
        "stop",
        "stop_signal",
        "upgrade",
    ]
    .iter()
    .any(|key| table.get(key).is_some())
    {
        table.required("start", "[\"./server\", \"--listen={client}\"]")?;
    }
    Ok(Vec::new())
}

fn command(entry: &Entry<'_>, scope: &mut Scope, place: Place) -> Result<Vec<Template>, SpecError> {
    let words = entry.items().filter(|words| !words.is_empty() && words.iter().all(|word| word.items().is_none()));
    let words = words.ok_or_else(|| {
        entry.error(
            "must be a list of a program and its arguments",
            "no shell splits it, so write it as in [\"./server\", \"--id={id}\"]",
        )
    })?;
    words.iter().map(|word| scope.template(word, word.text()?, place)).collect()
}

/// Parses one command, or a list of them.
fn commands(entry: Option<&Entry<'_>>, scope: &mut Scope) -> Result<Vec<Vec<Template>>, SpecError> {
    let Some(entry) = entry else { return Ok(Vec::new()) };
    let listed = entry.items().filter(|items| items.first().is_some_and(|item| item.items().is_some()));
    listed.unwrap_or_else(|| vec![entry.clone()]).iter().map(|each| command(each, scope, Place::Member)).collect()
}

/// Parses one text, or a list of them.
fn texts(entry: &Entry<'_>) -> Result<Vec<String>, SpecError> {
    let items = entry.items().filter(|items| !items.is_empty()).unwrap_or_else(|| vec![entry.clone()]);
    items.iter().map(|item| item.text().map(str::to_owned)).collect()
}

fn overrides(entry: &Entry<'_>) -> Result<(&'static str, Vec<String>), SpecError> {
    let config = BundledConfig::named(Path::new(entry.name));
    let config =
        config.ok_or_else(|| entry.name_error("names no bundled config", "write it as in `system-failover`"))?;
    if entry.is_table() {
        return Err(entry.error("must be a list of texts for --set", "write it as in [\"faults.for=35s\"]"));
    }
    Ok((config.name(), texts(entry)?))
}

fn image(entry: &Entry<'_>, scope: &mut Scope) -> Result<Template, SpecError> {
    let name = entry.text()?;
    if name.is_empty() || name.starts_with('-') || name.contains(char::is_whitespace) {
        return Err(entry.error("must be the name of an image", "write it as in \"postgres:18\""));
    }
    scope.template(entry, name, Place::Cluster)
}

fn stop_signal(entry: &Entry<'_>) -> Result<Signal, SpecError> {
    match folded(entry.text()?).trim_start_matches("sig") {
        "term" => Ok(Signal::TERM),
        "int" => Ok(Signal::INT),
        "quit" => Ok(Signal::QUIT),
        "hup" => Ok(Signal::HUP),
        "usr1" => Ok(Signal::USR1),
        "usr2" => Ok(Signal::USR2),
        _ => Err(entry.error("must be SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1 or SIGUSR2", "choose one")),
    }
}

fn user(entry: &Entry<'_>) -> Result<String, SpecError> {
    let user = entry.scalar().filter(|user| !user.is_empty() && !user.contains(char::is_control));
    user.ok_or_else(|| entry.error("must be the name or the id of a user", "write it as in \"nobody\", or \"999:999\""))
}

fn challenge_response(table: &Table<'_>) -> Result<bool, SpecError> {
    match table.get("challenge_response") {
        Some(entry) if table.get("driver").is_none() => {
            Err(entry.name_error("describes a driver, which is missing", "leave it out"))
        }
        entry => entry.map_or(Ok(false), Entry::switch),
    }
}

/// Parses the commands that install a program, or a table with those and a check.
fn need(entry: &Entry<'_>, scope: &mut Scope) -> Result<Need, SpecError> {
    let name = entry.name.to_owned();
    if !entry.is_table() {
        return Ok(Need { name, check: None, install: texts(entry)?, is_for_driver: false });
    }
    let table = entry.table()?.only(&["check", "install", "driver"], &|_| None)?;
    let check = table.get("check").map(|check| command(check, scope, Place::Cluster)).transpose()?;
    let install = texts(table.required("install", "\"pip install NAME\"")?)?;
    Ok(Need { name, check, install, is_for_driver: table.get("driver").map_or(Ok(false), Entry::switch)? })
}

fn variable(entry: &Entry<'_>, scope: &mut Scope) -> Result<(String, Template), SpecError> {
    if entry.name.is_empty() || entry.name.contains(['=', '\0']) {
        return Err(entry.name_error("is not the name of a variable", "rename it"));
    }
    Ok((entry.name.into(), scope.template(entry, entry.text()?, Place::Member)?))
}

/// Parses a file. TOML reads `files.zoo.cfg` as a table `zoo`, which continues the name that begins with `stem`.
fn files(entry: &Entry<'_>, stem: &Path, scope: &mut Scope) -> Result<Vec<(PathBuf, Template)>, SpecError> {
    let path = if stem.as_os_str().is_empty() {
        entry.name.into()
    } else {
        PathBuf::from(format!("{}.{}", stem.display(), entry.name))
    };
    if entry.is_table() {
        let nested =
            entry.table()?.entries.iter().map(|entry| files(entry, &path, scope)).collect::<Result<Vec<_>, _>>()?;
        return Ok(nested.concat());
    }
    let is_inside = path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    if !is_inside || path.file_name().is_none() || entry.name.contains('\0') {
        return Err(entry.name_error("is not a file in the member's folder", "write a relative path without `..`"));
    }
    Ok(vec![(path, scope.template(entry, entry.text()?, Place::Member)?)])
}

fn wire(table: &Table<'_>, scope: &mut Scope) -> Result<(Wire, Option<ProtocolName>), SpecError> {
    let named = table.get("wire").map(|entry| Ok::<_, SpecError>((entry, folded(entry.text()?)))).transpose()?;
    let is_lines = table.get("http").is_none() && named.as_ref().is_none_or(|(_, name)| name == "lines");
    if is_lines {
        return Ok((Wire::Lines, None));
    }
    if let Some(driver) = table.get("driver") {
        return Err(driver.name_error("serves `lines`, but the description has another wire protocol", "leave one out"));
    }
    let Some((entry, name)) = named.filter(|(_, name)| name != "http") else {
        let http = table.get("http").ok_or_else(|| table.missing("[http]", "add it, with `put` and `get`"))?;
        let api = parse_http::parse(&http.table()?.only(&parse_http::KEYS, &advice)?, scope)?;
        return Ok((Wire::Http(Box::new(api)), None));
    };
    if table.get("http").is_some() {
        return Err(entry.error("names another wire protocol than `[http]`", "leave one out"));
    }
    if let Some(database) = Database::ALL.into_iter().find(|database| database.name() == name) {
        return Ok((Wire::Database(database), None));
    }
    let lender = [&etcd::INFO, &zookeeper::INFO].into_iter().find(|info| info.name == name).map(ProtocolName::of);
    match lender.zip(lender.and_then(SystemInfo::of)) {
        Some((lender, system)) => Ok((Wire::Of(system.adapter), Some(lender))),
        None => Err(entry.error(
            "must be \"lines\", \"http\", \"resp\", \"postgres\", \"mongodb\", \"etcd\" or \"zookeeper\"",
            "a system with another protocol, such as its own gRPC, needs a `driver`",
        )),
    }
}

/// Refuses the keys that only the wire protocol of a database has, if there is none; and otherwise a setting with the name of its pool.
fn check_keys_of_database(
    table: &Table<'_>,
    settings: &[Entry<'_>],
    database: Option<Database>,
) -> Result<(), SpecError> {
    let of_database = ["client_user", "leaderless"].into_iter().find_map(|key| table.get(key));
    match (database, of_database, settings.iter().find(|entry| entry.name == POOL.name)) {
        (None, Some(entry), _) => {
            Err(entry.name_error("needs the `wire` \"resp\", \"postgres\" or \"mongodb\"", "leave it out"))
        }
        (Some(_), _, Some(entry)) => {
            Err(entry.name_error("is a key of the wire protocol", "set it in `overrides`, or with --set NAME.pool=N"))
        }
        _ => Ok(()),
    }
}

fn constraints(entry: &Entry<'_>, scope: &Scope) -> Result<Vec<Template>, SpecError> {
    let conditions: Vec<Template> = texts(entry)?.iter().map(|text| Template::parse(text)).collect();
    let sample = |name: &str| scope.settings.iter().any(|own| own == name).then(|| "1".into());
    if conditions.iter().any(|it| it.is_filled() || constraint::holds(it, &sample).is_none()) {
        let help = "write settings and numbers with +, *, and <= or >=, as in \"{wait} + 2 * {retry} <= {ttl}\"";
        return Err(entry.error("has an item that is no comparison of settings", help));
    }
    Ok(conditions)
}

fn durability(table: &Table<'_>, scope: &Scope) -> Result<Option<Durability>, SpecError> {
    const VALUES: &str = "\"fsync\", \"page-cache\" or \"none\"";
    match (table.get(DURABILITY), scope.is_used(DURABILITY)) {
        (None, true) => Ok(None),
        (None, false) if table.get("start").is_none() => Ok(None),
        (None, false) => {
            let help = format!(
                "say where a write is before it is acknowledged, as {VALUES}; or pass {{{DURABILITY}}} to the members"
            );
            Err(table.missing(DURABILITY, &help))
        }
        (Some(entry), true) => {
            Err(entry.name_error("is fixed, but a template passes {durability} on", "leave one out"))
        }
        (Some(entry), false) => {
            let written = folded(entry.text()?);
            let found = Durability::ALL.iter().copied().find(|each| folded(each.name()) == written);
            found.map(Some).ok_or_else(|| entry.error(&format!("must be {VALUES}"), "choose one"))
        }
    }
}

/// Keys of the built-in systems, which shared code reads from the table of any system.
const RESERVED: [&str; 6] = ["ca", "cert", "user", PLAINTEXT_PASSWORD, "quota", "keepalive_time"];
const MAX_ITEM_BYTES: usize = 1000;

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::{BundledSystem, stored_description};

    use super::*;

    #[test]
    fn a_stored_copy_is_a_description_with_the_same_settings() {
        let settings = |text: &str| {
            let file = DescriptionFile { path: "/kv.toml".into(), text: text.into() };
            parse(&file).unwrap_or_else(|error| panic!("{error}")).0.settings
        };
        for system in BundledSystem::ALL {
            let copy = stored_description(system.text);
            assert_eq!(settings(&copy), settings(system.text));
            assert_eq!(stored_description(&copy), copy);
        }
    }
}
