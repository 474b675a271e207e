//! Defaults that differ between runs: those of the table of keys, and the program's choices for a point.
//!
//! Such runs are of one config, so their points match. A change of their figures need not be one of the code.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::keys;
use quorumbench_config::spec::keys::value::AUTO;
use quorumbench_config::spec::{
    Key, MIN_AUTO_SNAPSHOT_BYTES, MIN_AUTO_SNAPSHOT_SLOTS, ProtocolName, SnapshotBasis, Spec, quic_congestion_name,
};
use quorumbench_config::text::{bytes_text, json_text};
use quorumbench_harness::results::migrate::unrecorded_choice;
use quorumbench_harness::results::{Coordinates, Resource, StoredRun, THREADS, WINDOW_BYTES, setting_of};
use serde::Deserialize;
use serde_json::Value as Json;

use super::amount;
use super::lists::distinct;

/// A default that differs between an older and a newer run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChangedDefault {
    pub(super) name: String,
    /// The value in each run; `None` if it did not record one.
    pub(super) values: [Option<String>; 2],
}

impl fmt::Display for ChangedDefault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, to] = self.values.each_ref().map(|value| value.as_deref().unwrap_or("an unrecorded value"));
        write!(f, "the default of {} changed from {from} to {to}", self.name)
    }
}

/// The keys whose defaults differ between some runs.
#[derive(Debug)]
pub(super) struct Defaults(Vec<&'static Key>);

impl Defaults {
    /// Finds the keys, and removes their defaults from the runs' coordinates. A value that a list leaves to the program becomes
    /// the coordinate `auto`.
    pub(super) fn align(runs: &mut [StoredRun]) -> Self {
        let keys = keys_with_several_defaults(runs);
        let mut open: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        runs.iter()
            .for_each(|run| open.entry(run.name().into()).or_default().extend(open_axes(run).map(str::to_owned)));
        for run in runs {
            let defaults: BTreeMap<_, _> =
                keys.iter().filter_map(|key| Some((key.coordinate, default_in(run, key)?))).insert_all();
            let open = &open[run.name()];
            let has_default_reads = default_in(run, &keys::FOLLOWERS).is_some();
            let aligned = |(mut at, lines): (Coordinates, Vec<Json>)| {
                // Before ZAB had the key, its points lacked this coordinate.
                if lines[0]["axes"]["protocol"] == ProtocolName::ZAB.name() && lines[0]["axes"]["mode"] == "index" {
                    at.entry(FOLLOWER_READS.into()).or_insert_with(|| (!has_default_reads).to_string());
                }
                at.retain(|axis, value| defaults.get(axis.as_str()) != Some(value));
                at.extend(
                    choices(&lines[0]).filter(|&name| open.contains(name)).map(|name| (name.into(), AUTO.into())),
                );
                (at, lines)
            };
            run.points = std::mem::take(&mut run.points).into_iter().map(aligned).insert_all();
        }
        Self(keys)
    }

    /// Returns the defaults that differ at a point, given a line of it from each run.
    pub(super) fn changed(&self, runs: [&StoredRun; 2], lines: [&Json; 2]) -> Vec<ChangedDefault> {
        let is_axis = |name: &str| lines.iter().any(|line| !line["axes"][name].is_null());
        let recorded = |side: usize, name: &str| {
            if [CONGESTION, keys::QUIC_CONGESTION.coordinate].contains(&name) {
                return congestion_of(lines[side]).map(str::to_owned);
            }
            setting_of(lines[side], name)
                .map(json_text)
                .or_else(|| unrecorded_choice(lines[side], name).map(Into::into))
        };
        let mut changed = Vec::new();
        let is_reached =
            |key: &Key| lines.into_iter().any(|line| reached_thresholds(line).any(|it| it == key.coordinate));
        let matters = |key: &Key| {
            !SNAPSHOT_THRESHOLDS.contains(&key.coordinate) || is_reached(key) && keeps_state_and_log(lines[0])
        };
        for key in self.0.iter().filter(|key| (!key.axis || is_axis(key.coordinate)) && matters(key)) {
            let [Some(from), Some(to)] = runs.map(|run| default_in(run, key)) else { continue };
            // A default may leave the value to the program.
            let values = [recorded(0, key.coordinate).or(Some(from)), recorded(1, key.coordinate).or(Some(to))];
            changed.push(ChangedDefault { name: key.full(), values });
        }
        for name in distinct(lines.into_iter().flat_map(choices).filter(|name| !is_axis(name))) {
            let values = [recorded(0, &name), recorded(1, &name)];
            let key = Spec::keys().iter().find(|key| key.coordinate == name);
            // No result depends on the value that a run finds for an instrument.
            if key.is_some_and(|key| key.start.is_some()) {
                continue;
            }
            changed.push(if name == WINDOW_BYTES {
                let values = values.map(|value| value.map(|text| text.parse().map_or(text, bytes_text)));
                ChangedDefault { name: format!("{} in bytes", keys::WINDOW), values }
            } else {
                ChangedDefault { name: key.map_or(name, |key| key.full()), values }
            });
        }
        for key in keys_with_effect(lines) {
            let name = key.coordinate;
            let values = [0, 1].map(|side| recorded(side, name).or(implied_choice(lines[side], name).map(Into::into)));
            let is_new_default =
                |side: usize| recorded(1 - side, name).is_none() && default_in(runs[side], key).is_some();
            if is_new_default(0) || is_new_default(1) {
                changed.push(ChangedDefault { name: key.full(), values });
            }
        }
        let has_snapshots = lines.into_iter().any(may_take_snapshot);
        if has_snapshots && lines[0]["axes"]["snapshot_basis"] == AUTO && has_simulated_disk(lines[0]) {
            // Simulated disks got the snapshots of real ones when the thresholds became `auto`.
            let basis = |run: &StoredRun| match run.manifest["defaults"]["cluster"]["snapshot_bytes"].as_str() {
                Some(AUTO) => Some(SnapshotBasis::Delivered.name().into()),
                _ => Some(SnapshotBasis::Kept.name().into()),
            };
            changed.push(ChangedDefault { name: keys::SNAPSHOT_BASIS.full(), values: runs.map(basis) });
        }
        changed.retain(|default| default.values[0] != default.values[1]);
        changed
    }
}

/// Returns the keys whose defaults differ between runs. Reads each manifest once, since a long history fits into no CPU cache.
fn keys_with_several_defaults(runs: &[StoredRun]) -> Vec<&'static Key> {
    let mut defaults: Vec<_> = Spec::keys().iter().map(|&key| (key, BTreeSet::new())).collect();
    for run in runs {
        for (key, values) in &mut defaults {
            values.extend(default_in(run, key));
        }
    }
    defaults.into_iter().filter(|(_, values)| values.len() > 1).map(|(key, _)| key).collect()
}

/// Returns the value of a key in a run, if that was the default of the run's program.
pub(super) fn default_in(run: &StoredRun, key: &Key) -> Option<String> {
    let default = run.manifest["defaults"][key.section].get(key.name)?;
    (run.manifest["spec"][key.section][key.name] == *default).then(|| json_text(default))
}

/// Returns the keys that an older program lacked, and whose defaults can change the results of these lines.
fn keys_with_effect(lines: [&Json; 2]) -> impl Iterator<Item = &'static Key> {
    let has_faults = lines[0]["faults"][0].is_object();
    let mut limits = lines.into_iter().flat_map(|line| [&line["limit"], &line["saturated"]]);
    let fills_connection =
        limits.any(|limit| Resource::deserialize(&limit["resource"]).ok() == Some(Resource::Connection));
    let all = [
        (&keys::FOLLOWERS, true),
        (&keys::ON_DISCONNECT, has_faults),
        (&keys::SEND_BUFFER, fills_connection),
        (&keys::TRAILING_SLOTS, has_faults && may_take_snapshot(lines[0])),
    ];
    let send_order = Spec::keys().iter().find(|key| key.coordinate == SEND_ORDER && has_large_messages(lines[0]));
    all.into_iter().filter_map(|(key, has_effect)| has_effect.then_some(key)).chain(send_order.copied())
}

fn may_take_snapshot(line: &Json) -> bool {
    reached_thresholds(line).next().is_some()
}

/// Returns the thresholds for snapshots that the commands of a line may have reached.
fn reached_thresholds(line: &Json) -> impl Iterator<Item = &'static str> {
    let commands = line["commands"].as_f64().unwrap_or(0.0);
    let size = |name: &str| line["axes"][name].as_str().and_then(amount);
    let slots = line["axes"]["snapshot_slots"].as_f64().unwrap_or(MIN_AUTO_SNAPSHOT_SLOTS as f64);
    let bytes = size("snapshot_bytes").unwrap_or(MIN_AUTO_SNAPSHOT_BYTES as f64);
    let are_reached = [commands >= slots, commands * size("payload").unwrap_or(0.0) >= bytes];
    SNAPSHOT_THRESHOLDS.into_iter().zip(are_reached).filter_map(|(name, is_reached)| is_reached.then_some(name))
}

/// Returns whether the replicas of a line have a state to save, and a log that only a snapshot can trim.
fn keeps_state_and_log(line: &Json) -> bool {
    let has_disk = line["storage"].is_object() || has_simulated_disk(line);
    let keeps_log = has_disk || line["faults"][0].is_object() || line["axes"]["snapshot_basis"] == "delivered";
    keeps_log && line["axes"]["machine"] != "null"
}

fn has_simulated_disk(line: &Json) -> bool {
    let differs = |name: &str, none: &str| line["axes"][name].as_str().is_some_and(|value| value != none);
    differs("sync", "0s") || differs("disk_bandwidth", "off")
}

/// Returns whether the messages of gossip take more than one turn of a NIC.
fn has_large_messages(line: &Json) -> bool {
    let updates = line["stream"]["updates_per_message"].as_f64().unwrap_or(1.0);
    line["axes"]["gossip_payload"].as_str().and_then(amount).is_some_and(|bytes| updates * bytes > MAX_BURST_PAYLOAD)
}

/// Returns how a line's protocol behaves by itself: if it has no such key, or the program was older than the key.
pub(super) fn implied_choice(line: &Json, name: &str) -> Option<&'static str> {
    let protocol = ProtocolName::named(line["axes"]["protocol"].as_str()?)?;
    let is_zab = protocol == ProtocolName::ZAB;
    match name {
        FOLLOWER_READS if line["axes"]["mode"] == "index" && (is_zab || protocol.has_sync()) => Some("true"),
        FOLLOWER_READS if ["index", "lease"].contains(&line["axes"]["mode"].as_str()?) => Some("false"),
        ON_DISCONNECT if protocol.info().elects_on_disconnect => Some("elect"),
        ON_DISCONNECT if protocol.has_leader() => Some("wait"),
        FORMED_BY if protocol.is_leaderless() => Some("client"),
        RELAYS => Some("off"),
        TRAILING_SLOTS if protocol.has_leader() => Some("batch.window"),
        SEND_BUFFER if line["axes"]["transport"] == "sim" => Some("off"),
        SEND_ORDER if protocol.is_gossip() && line["axes"]["card"].as_str()? != "off" => Some("sequential"),
        TLS if line["axes"]["transport"] == "quic" => Some("true"),
        _ => None,
    }
}

/// Returns the congestion control that a line's connections had, by Linux's name.
pub(super) fn congestion_of(line: &Json) -> Option<&str> {
    if line["axes"]["transport"] != "quic" {
        return line["tcp_congestion"].as_str();
    }
    let asked = [keys::QUIC_CONGESTION.coordinate, CONGESTION].into_iter().find_map(|name| setting_of(line, name));
    asked.and_then(Json::as_str).map(quic_congestion_name)
}

/// Returns whether a line is one of QUIC with quinn's BBR.
pub(super) fn has_quinns_bbr(line: &Json) -> bool {
    line["axes"]["transport"] == "quic" && congestion_of(line) == Some("bbr")
}

pub(super) const QUINNS_BBR: &str = "QUIC's bbr is quinn's experimental one, and not the kernel's: it can flood a link; compare the transports with cubic";
pub(super) const CONGESTION: &str = "congestion";
pub(super) const TLS: &str = "tls";
pub(super) const FOLLOWER_READS: &str = "followers";
pub(super) const FORMED_BY: &str = "formed_by";
pub(super) const ON_DISCONNECT: &str = "on_disconnect";
pub(super) const RELAYS: &str = "relays";
const SNAPSHOT_THRESHOLDS: [&str; 2] = ["snapshot_slots", "snapshot_bytes"];
const SEND_BUFFER: &str = "send_buffer";
const TRAILING_SLOTS: &str = "trailing_slots";
const SEND_ORDER: &str = "send_order";
/// The largest payload of gossip that fits into ten packets with its headers.
const MAX_BURST_PAYLOAD: f64 = 14_400.0;

/// Returns the settings that the program chose for a line.
fn choices(line: &Json) -> impl Iterator<Item = &str> {
    let names = line["chosen"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
    names.filter(|name| !PLACES.contains(name))
}

/// Returns the axes that some points of a run leave to the program.
pub(super) fn open_axes(run: &StoredRun) -> impl Iterator<Item = &str> {
    let axes = run.axes();
    run.points.values().flat_map(|lines| choices(&lines[0])).filter(move |name| axes.contains(name))
}

/// Choices that follow from the machines, and not from the program.
const PLACES: [&str; 3] = [THREADS, "client_host", "leader_host"];
