//! Settings that a system cannot take, and the programs and files that it needs.

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{
    COMMANDS, DURABILITY, EMULATION, INSTRUCTIONS, KEYS, MACHINE, MODE, PAYLOAD, PROTOCOL, UNTIL_STOPPED,
};
use quorumbench_config::spec::settings::routing::Routing;
use quorumbench_config::spec::{
    CounterName, Durability, Emulation, EntryName, Key, MachineName, Placement, Point, ReadsMode, Spec, size_text,
};
use quorumbench_config::text::thousands;
use quorumbench_protocols::SettingError;

use super::cluster::{check_members, check_plaintext};
use super::etcd;
use crate::adapter::SystemSettings;
use crate::adapter::address::WrittenEndpoint;
use crate::adapter::keys::{PLAINTEXT_PASSWORD, UPGRADE_TO};
use crate::adapter::secret::user;
use crate::adapter::tls::{has_tls, tls_of};
use crate::info::SystemInfo;
use crate::upgrade::Build;

pub(crate) fn conflict(point: &Point) -> Option<Conflict> {
    if point.lasts_until_stopped() && !point.is_attached() {
        let system = if point.cluster.protocol.is_system() { point.cluster.protocol.name() } else { etcd::INFO.name };
        return Some(Conflict {
            keys: [&UNTIL_STOPPED, &PROTOCOL],
            message: format!("{UNTIL_STOPPED} needs a running cluster"),
            help: format!(
                "name its members with --set {system}.endpoints=HOST:PORT,..., or set `run.duration` instead"
            ),
        });
    }
    let info = SystemInfo::of(point.cluster.protocol)?;
    unlike(point, info).or_else(|| {
        let refusal = if point.is_attached() { of_endpoints(point, info) } else { of_members(point, info) };
        let SettingError { name, reason, .. } = refusal
            .and_then(|()| of_watches(point))
            .and_then(|()| of_routing(point))
            .and_then(|()| of_prefix(point, info))
            .err()?;
        let named = |section: &str| Spec::keys().iter().find(|key| key.section == section && key.name == name).copied();
        let key = named(point.cluster.protocol.name()).or_else(|| named("cluster")).unwrap_or(&PROTOCOL);
        let (why, help) = reason.split_once("; ").unwrap_or((&reason, "change it"));
        Some(Conflict { keys: [key, &PROTOCOL], message: format!("{key} {why}"), help: help.into() })
    })
}

/// Refuses a program, a certificate or a password that is missing.
pub(crate) fn preflight(point: &Point) -> Result<(), String> {
    match SystemInfo::of(point.cluster.protocol) {
        None => Ok(()),
        Some(_) if point.system_text(UPGRADE_TO).is_some() && !point.has_rolling_restart() => {
            Err("--to needs the fault rolling-restart, which the config `system-upgrade` has".into())
        }
        Some(info) if point.is_attached() => {
            tls_of(point)?;
            match info.description.filter(|description| description.has_own_wire()) {
                Some(description) => description.check_password(point)?,
                None => drop(etcd::login(&point.settings)?),
            }
            check_plaintext(point)
        }
        Some(_) => {
            let builds = [Some(Build::of(point)), Build::upgraded(point)?];
            // Each host seeks the program itself.
            let mut here = builds.iter().flatten().filter(|_| point.cluster.placement != Placement::Hosts);
            here.try_for_each(|build| check_members(build, point.has_slow_disk()).map(drop))
        }
    }
}

/// Refuses a load or a cluster that the system's row could not share with the others.
fn unlike(point: &Point, info: SystemInfo) -> Option<Conflict> {
    let Point { cluster, load, .. } = point;
    let refused = |key: &'static Key, why: &str, help: &str| {
        let value = point.coordinate(key).map(|value| format!(" {}", value.to_toml())).unwrap_or_default();
        let message = format!("{key}{value} with {PROTOCOL} \"{}\", {why}", cluster.protocol);
        Some(Conflict { keys: [key, &PROTOCOL], message, help: help.into() })
    };
    let may_take_more = info.tells_value_limit && (point.is_attached() || point.system_text("args").is_some());
    match () {
        () if cluster.machine != MachineName::Kv => {
            refused(&MACHINE, "which stores keys and values", "set it to \"kv\"")
        }
        () if point.batch.commands != 1 => refused(&COMMANDS, "which takes one command per request", "set it to 1"),
        () if point.storage.durability != Durability::Fsync && !point.is_attached() && info.description.is_none() => {
            refused(&DURABILITY, "which syncs its log", "set it to \"fsync\"")
        }
        () if point.read_share() > 0.0 && point.reads.mode == ReadsMode::Log => {
            refused(&MODE, "whose reads bypass its log", "set it to \"index\" or \"stale\"")
        }
        () if load.payload > info.max_value_bytes && !may_take_more => {
            let help = format!("it can be at most \"{}\"", size_text(info.max_value_bytes as u64));
            refused(&PAYLOAD, "which refuses such values with its default settings", &help)
        }
        () if info.needs_keys && load.keys.count() > MAX_CREATED_KEYS => {
            let help = format!("there can be at most {}", thousands(MAX_CREATED_KEYS as f64));
            refused(&KEYS, "whose keys are created before each point", &help)
        }
        () if point.network.emulation == Emulation::Shape => {
            refused(&EMULATION, "which does not delay its own messages", "as root, set it to \"packets\"")
        }
        () if point.counter != CounterName::Off => refused(&INSTRUCTIONS, "which cannot be simulated", "leave it out"),
        () => None,
    }
}

fn of_watches(point: &Point) -> Result<(), SettingError> {
    match () {
        () if point.watchers() > MAX_WATCHERS => {
            Err(SettingError::new("watchers", format!("is above {MAX_WATCHERS}; lower it")))
        }
        () if !(1..=MAX_PREFIXES).contains(&point.prefixes()) => {
            Err(SettingError::new("prefixes", format!("must be from 1 to {MAX_PREFIXES}; change it")))
        }
        () => Ok(()),
    }
}

fn of_routing(point: &Point) -> Result<(), SettingError> {
    let reason = match point.client_text("routing").map(Routing::named) {
        Some(None) => "is unknown; it can be \"leader\", \"round-robin\", \"sessions\" or \"auto\"",
        Some(Some(routing)) if routing != point.routing() => {
            if point.cluster.entry == EntryName::Leader {
                "needs `endpoints`; leave it out for members that the run starts"
            } else {
                "and `cluster.entry` both choose the member that gets a command; leave one out"
            }
        }
        _ => return Ok(()),
    };
    Err(SettingError::new("routing", reason))
}

fn of_prefix(point: &Point, info: SystemInfo) -> Result<(), SettingError> {
    let Some(prefix) = point.client_text("prefix") else { return Ok(()) };
    let is_path = prefix.starts_with('/') && point.chroot().split('/').skip(1).all(is_plain);
    let reason = match () {
        () if !point.is_attached() => "needs `endpoints`; leave it out for members that the run starts",
        () if !point.endpoints_path().is_empty() => "is set, and `endpoints` ends with a path too; leave one out",
        () if info.needs_keys && !is_path => "is not the absolute path of a node; write it as in /team-a",
        // Messages have it in a command that removes keys, which a shell must not split or expand.
        () if !prefix.chars().all(|c| c.is_alphanumeric() || "/-_.:+=@%".contains(c)) => {
            "has a character that a shell may change; use letters, digits and any of /-_.:+=@%"
        }
        () => return Ok(()),
    };
    Err(SettingError::new("prefix", reason))
}

fn is_plain(name: &str) -> bool {
    !["", ".", ".."].contains(&name) && !name.contains(|c: char| c.is_control() || "@`".contains(c))
}

fn of_members(point: &Point, info: SystemInfo) -> Result<(), SettingError> {
    let has_login = |name: &&str| *name == "user" && user(&point.settings).is_some();
    match ["ca", "cert", "key"]
        .into_iter()
        .find(|name| point.system_text(name).is_some())
        .or(Some("user").filter(has_login))
        .or(point.settings.switch(PLAINTEXT_PASSWORD).unwrap_or(false).then_some(PLAINTEXT_PASSWORD))
    {
        Some(name) => Err(SettingError::new(
            name,
            "without `endpoints`: the run decides how it reaches the members that it starts; leave it out",
        )),
        None => info.adapter.accepts(&SystemSettings::of(point)),
    }
}

fn of_endpoints(point: &Point, info: SystemInfo) -> Result<(), SettingError> {
    let has = |name| point.system_text(name).is_some();
    let refuse = |name, reason: &str| Err(SettingError::new(name, reason));
    if let Some(name) = ["program", "args", UPGRADE_TO].into_iter().find(|&name| has(name)) {
        return refuse(name, "with `endpoints`, for which no member is started; leave it out");
    }
    let mut seen = Vec::new();
    for (number, text) in (1..).zip(point.endpoints()) {
        let flawed = |flaw| format!("has an item, number {number}, that {flaw}; write HOST:PORT");
        let endpoint = WrittenEndpoint::parse(text, info.facts.usual_port)
            .map_err(|flaw| SettingError::new("endpoints", flawed(flaw)))?;
        match endpoint.is_secure {
            Some(true) if point.settings.text("ca").is_err() => {
                return refuse("endpoints", "has https, which this system lacks; name a plain port");
            }
            Some(false) if has("ca") => return refuse("endpoints", "has http, but `ca` asks for TLS; write https"),
            Some(false) if has_tls(point) => return refuse("endpoints", "has both http and https; use one of them"),
            _ if seen.contains(&endpoint.to_string()) => {
                return refuse("endpoints", &format!("lists {endpoint} twice; leave one out"));
            }
            _ => seen.push(endpoint.to_string()),
        }
    }
    match () {
        () if !point.endpoints_path().split('/').skip(1).all(is_plain) => {
            refuse("endpoints", "has a path with an empty or relative part; write HOST:PORT/NAME")
        }
        () if seen.len() != point.cluster.replicas => {
            refuse("endpoints", "must name 1 to 63 members; write HOST:PORT for each")
        }
        () if has("cert") != has("key") => {
            refuse(if has("key") { "key" } else { "cert" }, "is half of a pair; set both `cert` and `key`")
        }
        () if has("cert") && !has_tls(point) => refuse(
            "cert",
            "needs TLS; write https in `endpoints`, or set `ca` to the file of the authority's certificate",
        ),
        () => info.description.map_or(Ok(()), |description| description.accepts_endpoints(point)),
    }
}

const MAX_WATCHERS: usize = 256;
const MAX_PREFIXES: u64 = 1000;
/// The most keys in a system such as `ZooKeeper`, whose keys are all created before each point.
const MAX_CREATED_KEYS: u64 = 1_000_000;
