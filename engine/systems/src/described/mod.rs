//! Systems that a user describes in a TOML file: the parser of that file, the commands that start a member, the wire protocols
//! `lines`, HTTP and those of databases, and the results that only these systems have. The rules and the check of all systems apply to them too.

pub(crate) mod commands;
mod constraint;
pub(crate) mod database;
pub(crate) mod description;
pub(crate) mod encoding;
pub(crate) mod http;
mod lines;
pub(crate) mod parse;
mod parse_http;
pub(crate) mod placeholders;
mod programs;
pub(crate) mod quoting;
mod reader;
mod results;
mod running;
mod scope;
#[cfg(test)]
mod tests;
mod warnings;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{CLIENTS, ENTRY, MODE, PAYLOAD, PROTOCOL};
use quorumbench_config::spec::{DescriptionFile, EntryName, Key, MAX_CONNECTIONS, Placement, Point, ReadsMode, Spec};
use quorumbench_config::spec::{OwnSetting, ProtocolInfo, SettingForm};
use quorumbench_config::spec::{ProtocolName, SystemFacts};
use quorumbench_harness::family::Family;
use quorumbench_protocols::Feature;

use crate::adapter::keys::{ACCESS_SETTINGS, SYSTEM_SETTINGS};
use crate::adapter::secret::add_login;
use crate::described::commands::sample_settings;
use crate::described::database::{Database, POOL};
use crate::described::description::{CONNECTIONS, Description};
use crate::described::encoding::MIN_UNIQUE_VALUE_BYTES;
use crate::described::programs::Programs;
use crate::info::SystemInfo;

pub static FAMILY: Family = Family {
    describe: Some(info_of),
    conflict,
    preflight: |point| Description::of(point).map_or(Ok(()), |description| description.find_client_programs(point)),
    configs: &[(
        "your own system",
        configs!("system-curve" "system-failover" "system-faults" "system-upgrade" "system-gate" "system-drill"),
    )],
    parts: &[results::PART],
    warning_kinds: warnings::WARNING_KINDS,
    ..Family::EMPTY
};

/// Parses a description, and returns its `ProtocolInfo`, which lives as long as the program.
pub(crate) fn info_of(file: &DescriptionFile) -> Result<&'static ProtocolInfo, String> {
    let (description, lender) = parse::parse(file).map_err(|error| error.to_string())?;
    description.written_logins().iter().for_each(|login| add_login(login));
    Ok(Box::leak(Box::new(info(Box::leak(Box::new(description)), lender))))
}

/// Returns the changes that a described system makes to the bundled config with this name, in the form of `--set`.
pub fn overrides(system: &str, config: &str) -> &'static [String] {
    let description = ProtocolName::so_far()
        .into_iter()
        .find(|each| each.name() == system)
        .and_then(|it| SystemInfo::of(it)?.description);
    let found = description.and_then(|description| description.overrides.iter().find(|(name, _)| *name == config));
    found.map_or(&[], |(_, overrides)| overrides)
}

/// Runs the checks of `needs`, for each described system whose members start on this machine.
///
/// # Errors
/// A message that names each missing program or library, with the command that installs it.
pub fn check_needs(points: &[Point]) -> Result<(), String> {
    let mut checked = Vec::new();
    let mut problems = Vec::new();
    for point in points.iter().filter(|point| point.cluster.placement != Placement::Hosts) {
        let Some(description) = Description::of(point).filter(|it| !checked.contains(&&it.name)) else { continue };
        checked.push(&description.name);
        let settings = sample_settings(point);
        let placeholders = description.placeholders(&settings, None);
        problems.extend(Programs::on_machine(description, placeholders.here).check_needs(&placeholders).err());
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

/// Describes a system. `lender` is the built-in one whose wire protocol it has.
fn info(description: &'static Description, lender: Option<ProtocolName>) -> ProtocolInfo {
    let of_others = SystemFacts {
        usual_port: lender.and_then(|lender| lender.info().system?.usual_port),
        connections_key: description.http().map(|_| CONNECTIONS),
        ..SystemFacts::NONE
    };
    let of_wire = description.database().map_or(of_others, Database::facts);
    let facts = SystemFacts { described: Some(description.facts()), ..of_wire };
    let mut system = SystemInfo {
        facts,
        needs_leader: description.database().is_some(),
        has_own_state_reads: description.database().is_some() || lender.is_some(),
        description: Some(description),
        ..SystemInfo::new(description)
    };
    if let Some(SystemInfo { needs_keys, stale_reads, removal, .. }) = lender.and_then(SystemInfo::of) {
        system = SystemInfo { needs_keys, stale_reads, removal, ..system };
    }
    let (system, lender): (&SystemInfo, _) = (Box::leak(Box::new(system)), lender.map(ProtocolName::info));
    let mut settings = SYSTEM_SETTINGS.to_vec();
    if lender.is_none_or(|info| info.settings.iter().any(|setting| setting.name == "ca")) {
        settings.extend(ACCESS_SETTINGS);
    }
    settings.extend(description.http().map(|_| CONNECTIONS_SETTING));
    settings.extend(description.database().iter().flat_map(|it| [&POOL].into_iter().chain(it.settings())));
    for (name, default) in &description.settings {
        match settings.iter_mut().find(|setting| setting.name == name) {
            Some(of_wire) => of_wire.default = default,
            None => settings.push(OwnSetting::new(
                name,
                SettingForm::Axis,
                default,
                "a setting of the system's description",
            )),
        }
    }
    let features: &[Feature] = match lender {
        Some(info) => {
            info.features.iter().copied().filter(|&feature| feature != Feature::Transfer).collect::<Vec<_>>().leak()
        }
        None if description.http().is_some_and(|api| api.stale_get.is_none()) => &[Feature::IndexReads],
        None => &[Feature::IndexReads, Feature::StaleReads],
    };
    ProtocolInfo {
        features,
        ports: 1 + description.peer_ports,
        settings: settings.leak(),
        min_checked_value_bytes: MIN_UNIQUE_VALUE_BYTES,
        ..system.protocol(&description.name, "system: described by a file that --system names")
    }
}

fn conflict(point: &Point) -> Option<Conflict> {
    let description = Description::of(point)?;
    let system = point.cluster.protocol;
    let own_key =
        |name: &str| Spec::keys().iter().copied().find(|key| key.section == system.name() && key.name == name);
    let refused = |key: &'static Key, why: &str, help: &str| {
        Some(Conflict { keys: [key, &PROTOCOL], message: format!("{key} {why}"), help: help.into() })
    };
    if description.start.is_empty() && !point.is_attached() {
        return refused(
            own_key("endpoints")?,
            "is not set, and the description has no `start`",
            &format!("name a running cluster with --set {system}.endpoints=HOST:PORT,..., or add `start`"),
        );
    }
    if description.has_own_wire() && point.payloads().smallest() == 0 {
        return refused(
            &PAYLOAD,
            &format!("has empty values, which {system} cannot tell from absent keys"),
            "set it to at least 1B",
        );
    }
    if description.driver.is_some() && point.cluster.entry != EntryName::Leader {
        return refused(&ENTRY, &format!("chooses a member, but the driver of {system} does that"), "leave it out");
    }
    if let Some(database) = description.database() {
        if point.cluster.entry == EntryName::Forward && !description.is_leaderless {
            return refused(
                &ENTRY,
                &format!("sends writes to followers, which {system} does not forward"),
                "leave it out",
            );
        } else if let Err(error) = database.accepts(point) {
            let (why, help) = error.reason.split_once("; ")?;
            return refused(own_key(&error.name)?, why, help);
        }
    }
    if let Some((broken, why)) = description.broken_constraint(&point.settings) {
        let changed = point.changed_settings();
        let names = || broken.placeholders();
        let name = names().find(|name| changed.iter().any(|(other, _)| other == name)).or_else(|| names().next())?;
        return refused(own_key(name)?, &why, "change these settings until it holds");
    }
    if point.reads.mode == ReadsMode::Stale && description.http().is_some_and(|api| api.stale_get.is_none()) {
        return refused(&MODE, "is \"stale\", but the description has no such read", "add `http.stale_get` to it");
    }
    let pool_key = point.pool_key()?;
    let connections = point.settings.count(pool_key.name).ok()?;
    let min = point.load.clients as u64;
    if connections == 0 && point.pipeline() > 1 {
        return refused(pool_key, "is 0, so no connection carries a second command", "leave `pipeline` out");
    } else if connections > 0 && !(min..=MAX_CONNECTIONS as u64).contains(&connections) {
        return refused(
            pool_key,
            &format!(
                "must be from {min}, which is {CLIENTS}, to {MAX_CONNECTIONS}; or 0 for a new connection for each command"
            ),
            "change it",
        );
    }
    None
}

const CONNECTIONS_SETTING: OwnSetting = OwnSetting::new(
    CONNECTIONS,
    SettingForm::Pool,
    "128",
    "HTTP connections to each member, which the clients share; each has one request open at a time; auto opens more while they are the bottleneck; 0 for a new connection for each command",
);
