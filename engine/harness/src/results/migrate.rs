//! Brings a stored manifest and its lines to today's form, in memory. Files stay as they are.
//!
//! Each change of the format has one function here, and an example under its name in
//! `engine/tests/data/stored/migrations.json`. A function leaves today's form alone. A new metric needs none: it is absent
//! from the lines that did not measure it.

use std::sync::LazyLock;

use quorumbench_config::spec::keys::value::AUTO;
use quorumbench_config::spec::keys::{PRELOAD, THREADS};
use quorumbench_config::spec::{Mover, PreloadName, ThreadsName, stored_description};
use serde::Deserialize as _;
use serde_json::{Map, Value as Json};

/// Change of the format.
#[derive(Clone, Copy, Debug)]
pub enum Migration {
    Manifest(fn(&mut Json)),
    /// Takes a line, and the migrated manifest of its run.
    Line(fn(&mut Json, &Json)),
}

/// All migrations by name, in the order in which they apply.
pub const MIGRATIONS: [(&str, Migration); 13] = [
    ("add_check", Migration::Manifest(add_check)),
    ("add_points", Migration::Manifest(add_points)),
    ("add_defaults", Migration::Manifest(add_defaults)),
    ("add_seed_rules", Migration::Manifest(add_seed_rules)),
    ("add_roles", Migration::Manifest(add_roles)),
    ("hide_logins", Migration::Manifest(hide_logins)),
    ("clear_virtual_machine", Migration::Manifest(clear_virtual_machine)),
    ("clear_unused_snapshots", Migration::Manifest(clear_unused_snapshots)),
    ("clear_unused_snapshot_axis", Migration::Line(clear_unused_snapshot_axis)),
    ("add_mover", Migration::Line(add_mover)),
    ("add_shared_threads", Migration::Line(add_shared_threads)),
    ("add_system_arguments", Migration::Line(add_system_arguments)),
    ("clear_metrics_without_samples", Migration::Line(clear_metrics_without_samples)),
];

pub(super) fn manifest(manifest: &mut Json) {
    for (_, migration) in MIGRATIONS {
        if let Migration::Manifest(apply) = migration {
            apply(manifest);
        }
    }
}

pub(super) fn line(line: &mut Json, manifest: &Json) {
    for (_, migration) in MIGRATIONS {
        if let Migration::Line(apply) = migration {
            apply(line, manifest);
        }
    }
}

/// Returns the fields of the manifest of a config's run; `None` for that of `measure`, which has no config.
fn of_config(manifest: &mut Json) -> Option<&mut Map<String, Json>> {
    manifest.as_object_mut().filter(|fields| fields.contains_key("spec"))
}

fn command_line(manifest: &Map<String, Json>) -> Vec<String> {
    manifest.get("command_line").and_then(|words| Vec::deserialize(words).ok()).unwrap_or_default()
}

/// Takes `check` from the command line.
fn add_check(manifest: &mut Json) {
    let Some(manifest) = of_config(manifest).filter(|fields| !fields.contains_key("check")) else { return };
    let is_checked = command_line(manifest).iter().any(|word| word == "--check");
    manifest.insert("check".into(), is_checked.into());
}

/// Takes `points` from the numbers after each `--point` of the command line.
fn add_points(manifest: &mut Json) {
    let Some(manifest) = of_config(manifest).filter(|fields| !fields.contains_key("points")) else { return };
    let words = command_line(manifest);
    let number = |(at, word): (usize, &String)| match word.strip_prefix("--point")? {
        "" => words.get(at + 1)?.parse().ok(),
        value => value.strip_prefix('=')?.parse().ok(),
    };
    let numbers: Vec<usize> = words.iter().enumerate().filter_map(number).collect();
    manifest.insert("points".into(), if numbers.is_empty() { Json::Null } else { numbers.into() });
}

/// Adds the `defaults` of the last program that did not store its own.
fn add_defaults(manifest: &mut Json) {
    static DEFAULTS: LazyLock<Json> =
        LazyLock::new(|| serde_json::from_str(include_str!("unrecorded_defaults.json")).expect("the file is JSON"));
    if let Some(manifest) = of_config(manifest) {
        manifest.entry("defaults").or_insert_with(|| DEFAULTS.clone());
    }
}

/// Says that each point has seeds of its own, by its place in the config. A resumed run needs the same seeds.
fn add_seed_rules(manifest: &mut Json) {
    let Some(manifest) = of_config(manifest) else { return };
    for rule in ["shared_seeds", "sorted_seeds"] {
        manifest.entry(rule).or_insert(Json::Bool(false));
    }
}

/// Adds the roles of hosts that had none to spare: the first client ran on the host of the first replica.
fn add_roles(manifest: &mut Json) {
    let host = &manifest["host"];
    let Some(hosts) = host["hosts"].as_u64().filter(|&hosts| hosts > 1 && host["roles"].is_null()) else { return };
    let replicas = &manifest["spec"]["cluster"]["replicas"];
    let most = replicas.as_array().map_or(replicas.as_u64(), |all| all.iter().filter_map(Json::as_u64).max());
    if most >= Some(hosts) {
        manifest["host"]["roles"] = "clients beside the first replica".into();
    }
}

/// Removes the logins from the descriptions of systems, so that no report or export passes them on.
fn hide_logins(manifest: &mut Json) {
    let protocols = manifest.get_mut("protocols").and_then(Json::as_object_mut);
    for about in protocols.into_iter().flat_map(Map::values_mut) {
        if let Some(Json::String(text)) = about.pointer_mut("/description/text") {
            *text = stored_description(text);
        }
    }
}

/// Makes it unknown whether a host is virtual, if its processor has no name. Such virtual machines were stored as real ones.
fn clear_virtual_machine(manifest: &mut Json) {
    if manifest["host"]["cpu"].is_null() && manifest["host"]["virtual_machine"] == false {
        manifest["host"]["virtual_machine"] = Json::Null;
    }
}

/// The default of `cluster.snapshot_slots` before `auto`. Nakamoto takes no snapshots, and refuses all but today's default.
const FIXED_SNAPSHOT_SLOTS: u64 = 1 << 20;

/// Gives a run of Nakamoto today's default, so that its config reads back.
fn clear_unused_snapshots(manifest: &mut Json) {
    if manifest["spec"]["cluster"]["protocol"] != "nakamoto" {
        return;
    }
    for place in ["/spec/cluster/snapshot_slots", "/defaults/cluster/snapshot_slots"] {
        if let Some(slots) = manifest.pointer_mut(place).filter(|slots| **slots == FIXED_SNAPSHOT_SLOTS) {
            *slots = AUTO.into();
        }
    }
}

/// Makes the lines of such a run agree with its manifest.
fn clear_unused_snapshot_axis(line: &mut Json, manifest: &Json) {
    if manifest["spec"]["cluster"]["protocol"] == "nakamoto" && line["axes"]["snapshot_slots"] == FIXED_SNAPSHOT_SLOTS {
        line["axes"]["snapshot_slots"] = AUTO.into();
    }
}

/// Names the mover of packets, from the time when there was only one.
fn add_mover(line: &mut Json, _: &Json) {
    if let Some(Json::Object(packets)) = line.pointer_mut("/link/packets") {
        packets.entry("mover").or_insert_with(|| Mover::Tun.name().into());
    }
}

/// Adds the axis `threads` where a program without that key chose to share them.
fn add_shared_threads(line: &mut Json, _: &Json) {
    if line["chosen"].get(THREADS.coordinate).is_some()
        && let Some(Json::Object(axes)) = line.get_mut("axes")
    {
        axes.entry(THREADS.coordinate).or_insert_with(|| ThreadsName::Shared.name().into());
    }
}

/// Copies the arguments of a system that the run started from the manifest to an axis.
fn add_system_arguments(line: &mut Json, manifest: &Json) {
    let is_started = line["system"].is_object() && line["system"]["endpoints"][0].is_null();
    if is_started
        && let Some(system) = line["axes"]["protocol"].as_str()
        && let arguments @ Json::String(_) = &manifest["spec"][system]["args"]
    {
        let axis = format!("{system}_args");
        if line["axes"].get(&axis).is_none() {
            line["axes"][axis] = arguments.clone();
        }
    }
}

/// Replaces 0 by null in metrics without samples or responses.
fn clear_metrics_without_samples(line: &mut Json, _: &Json) {
    const DISTRIBUTIONS: [&str; 7] = [
        "/response_ns",
        "/service_ns",
        "/send_lag_ns",
        "/storage/write_ns",
        "/storage/alone_ns",
        "/storage/together_ns",
        "/link/late_ns",
    ];
    let is_zero = |metric: Option<&Json>| metric.and_then(Json::as_f64) == Some(0.0);
    let nothing_answered = line["commands"].is_u64() && line["commands"] == line["errors"];
    if is_zero(line.get("completed_per_s")) {
        let costs = line.get_mut("cost").and_then(Json::as_object_mut).into_iter().flatten();
        costs.filter(|(name, _)| name.ends_with("_per_command")).for_each(|(_, cost)| *cost = Json::Null);
    }
    for pointer in DISTRIBUTIONS {
        let Some(Json::Object(metrics)) = line.pointer_mut(pointer) else { continue };
        let is_of_responses = ["/response_ns", "/service_ns"].contains(&pointer);
        if is_zero(metrics.get("count")) || nothing_answered && is_of_responses {
            metrics.values_mut().for_each(|metric| *metric = Json::Null);
            metrics.insert("count".into(), 0.into());
        }
    }
}

/// Returns how a line's protocol worked before a choice was stored. This is no migration, because a line does not show whether
/// the choice applies to it. Only another line of the same point does, which has the choice.
pub fn unrecorded_choice(line: &Json, name: &str) -> Option<&'static str> {
    match name {
        "window_bytes" => Some("unlimited"),
        "commit_notice" => match line["axes"]["protocol"].as_str()? {
            "multipaxos" => Some("immediate when idle"),
            "omnipaxos" | "openraft" | "paxos" | "zab" => Some("immediate"),
            "raft" | "raft-rs" | "star" => Some("piggyback"),
            _ => None,
        },
        _ => (name == PRELOAD.coordinate).then(|| PreloadName::Off.name()),
    }
}
