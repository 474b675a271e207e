//! Conditions of the runs: warnings, the config with its defaults, the host, and the doctor's findings.

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::Spec;
use quorumbench_harness::results::StoredRun;
use serde_json::Value as Json;

use super::document::{Cell, Column, ReportUnit, Section, Table, TableRow};
use super::tables;
use crate::lists::listed;
use crate::lists::{distinct, grouped};
use crate::points::{Group, Point, run_names};

/// Prefixes of the host's keys, the doctor's checks and the kernel's counters that concern sockets.
const OF_SOCKETS: [&str; 6] = ["network.", "nic.", "io_uring.", "tcp_", "udp_", "softnet_"];
/// Prefixes of those that concern disks.
const OF_DISKS: [&str; 2] = ["disk.", "io_pressure"];

/// Returns the kinds of warnings, and the doubtful points.
pub(super) fn warnings(groups: &[Group]) -> Option<Section> {
    let warnings = groups.iter().flat_map(|group| &group.points).flat_map(Point::warnings);
    let rows = grouped(warnings, |warning| warning.code().to_owned())
        .into_iter()
        .map(|(code, all)| row(vec![code], [Cell::of(Some(all.len() as f64)), Cell::text(all[0].to_string())]));
    let note = "Each kind of warning, the number of repetitions that have it, and its first occurrence.";
    let kinds = table("Kinds of warnings", note, vec!["warning".into()], &["runs", "for example"], rows.collect());
    let tables = kinds.into_iter().chain(groups.iter().filter_map(doubtful)).collect();
    Section { tables, ..Section::new("warnings", "Warnings", &[]) }.unless_empty()
}

/// Lists the points that are unfit as a reference for others.
fn doubtful(group: &Group) -> Option<Table> {
    let doubted = group.points.iter().filter(|point| !point.warned(None).is_empty());
    let rows = doubted.map(|point| {
        row(tables::names(group, point), [Cell::text(listed(point.warned(None), |warning| warning.to_string(), "; "))])
    });
    table(
        "Doubtful points",
        "Their dots are hollow, and their rows in italics.",
        tables::heads(group),
        &["why"],
        rows.collect(),
    )
}

/// Returns the keys of the configs that apply, with their defaults.
pub(super) fn config(runs: &[StoredRun]) -> Option<Section> {
    let specs: Vec<Json> = runs.iter().map(|run| applying(&run.manifest["spec"])).collect();
    // Keys outside of any section come first.
    let mut tables = Vec::from_iter(side_by_side("", runs, specs.iter().map(values_only)));
    let sections = specs.iter().filter_map(Json::as_object).flatten().filter(|(_, value)| !is_value(value));
    for name in distinct(sections.map(|(name, _)| name)) {
        tables.extend(side_by_side(&format!("[{name}]"), runs, specs.iter().map(|spec| spec[&name].clone())));
    }
    let text =
        "The keys that apply to some point, defaults included. Each list was an axis. `manifest.json` has all keys.";
    Section { tables, ..Section::new("config", "Config", &[text]) }.unless_empty()
}

/// Removes the keys without an effect from a stored config. A config that this version cannot read stays whole.
fn applying(resolved: &Json) -> Json {
    let mut kept = resolved.clone();
    let Ok(spec) = Spec::from_resolved(resolved, "manifest.json") else { return kept };
    for key in Spec::keys().iter().filter(|key| !spec.uses(key)) {
        if let Some(section) = kept.get_mut(key.section).and_then(Json::as_object_mut) {
            section.remove(key.name);
        }
    }
    kept
}

/// Returns the prefixes of keys about sockets and disks, if no point uses them.
pub(super) fn unused_hardware(groups: &[Group]) -> Vec<&'static str> {
    let measured = || groups.iter().flat_map(|group| &group.points).filter(|point| !point.is_simulated());
    let mut prefixes = Vec::new();
    if measured().all(|point| point.axis("transport") == "mem") {
        prefixes.extend(OF_SOCKETS);
    }
    if measured().all(|point| point.is_baseline() || point.axis("durability") == "none") {
        prefixes.extend(OF_DISKS);
    }
    prefixes
}

/// Describes the machine, the build and the command line, without keys that have an `unused` prefix.
pub(super) fn host(runs: &[StoredRun], unused: &[&str]) -> Option<Section> {
    let typed = |manifest: &Json| {
        let words = manifest["command_line"].as_array().into_iter().flatten();
        let line = words.filter_map(Json::as_str).collect::<Vec<_>>().join(" ");
        serde_json::json!({
            "command line": line, "config": manifest["config"], "started": manifest["started"],
            "state": manifest["state"], "notes": manifest["notes"],
        })
    };
    let hosts = side_by_side("Host and build", runs, runs.iter().map(|run| without(&run.manifest["host"], unused)));
    let guests = side_by_side("External protocols", runs, runs.iter().map(|run| run.manifest["protocols"].clone()));
    let commands = side_by_side("Run", runs, runs.iter().map(|run| typed(&run.manifest)));
    let tables = commands.into_iter().chain(guests).chain(hosts).collect();
    Section { tables, ..Section::new("host", "Host and build", &[]) }.unless_empty()
}

/// Returns the doctor's findings, and changes of the kernel's counters during the runs, except those with an `unused` prefix.
pub(super) fn doctor(runs: &[StoredRun], unused: &[&str]) -> Option<Section> {
    let findings = runs.iter().zip(run_names(runs)).filter_map(|(run, name)| findings(run, &name, unused));
    let deltas =
        side_by_side("During the run", runs, runs.iter().map(|run| without(&run.manifest["doctor"]["deltas"], unused)));
    Section { tables: findings.chain(deltas).collect(), ..Section::new("doctor", "Doctor", &[]) }.unless_empty()
}

/// Lists the findings of a run, with their severity, cost and remedy.
fn findings(run: &StoredRun, name: &str, unused: &[&str]) -> Option<Table> {
    const WHAT: [&str; 4] = ["level", "what", "cost", "todo"];
    let findings = run.manifest.pointer("/doctor/findings")?.as_array()?;
    let findings = findings.iter().filter(|finding| !has_prefix(&plain(&finding["check"]), unused));
    let row = |finding: &Json| row(vec![plain(&finding["check"])], WHAT.map(|key| Cell::text(plain(&finding[key]))));
    let heads = ["level", "finding", "effect", "remedy"];
    table(name, "", vec!["check".into()], &heads, findings.map(row).collect())
}

/// Returns an object without the keys that have one of these prefixes.
fn without(object: &Json, prefixes: &[&str]) -> Json {
    let kept = object.as_object().into_iter().flatten().filter(|(key, _)| !has_prefix(key, prefixes));
    Json::Object(kept.map(|(key, value)| (key.clone(), value.clone())).insert_all())
}

fn has_prefix(key: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix))
}

/// Returns a table with a row for each key, and a column for each run. `parts` has a part of each run's manifest.
fn side_by_side(title: &str, runs: &[StoredRun], parts: impl Iterator<Item = Json>) -> Option<Table> {
    let flat: Vec<Vec<(String, String)>> = parts.map(|part| flatten("", &part)).collect();
    let keys = distinct(flat.iter().flatten().map(|(key, _)| key));
    let value = |part: &Vec<(String, String)>, key: &str| {
        part.iter().find(|(each, _)| each == key).map(|(_, value)| value.clone()).unwrap_or_default()
    };
    let rows = keys.iter().map(|key| row(vec![key.clone()], flat.iter().map(|part| Cell::text(value(part, key)))));
    let heads = if runs.len() > 1 { run_names(runs) } else { vec!["value".into()] };
    table(title, "", vec!["key".into()], &heads, rows.collect())
}

/// Flattens objects into keys such as `outer.inner`, without null and empty values.
fn flatten(prefix: &str, value: &Json) -> Vec<(String, String)> {
    match value {
        Json::Null => Vec::new(),
        Json::Array(items) if items.is_empty() => Vec::new(),
        Json::Object(map) => {
            let inner = |(key, value): (&String, &Json)| {
                flatten(&if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") }, value)
            };
            map.iter().flat_map(inner).collect()
        }
        Json::Array(items) if items.iter().any(Json::is_object) => {
            items.iter().enumerate().flat_map(|(at, item)| flatten(&format!("{prefix}[{at}]"), item)).collect()
        }
        value => vec![(prefix.to_owned(), plain(value))],
    }
}

fn is_value(value: &Json) -> bool {
    let in_list = |value: &Json| !value.is_object() && !value.is_array();
    in_list(value) || value.as_array().is_some_and(|items| items.iter().all(in_list))
}

/// Returns the keys of a config that are in no section.
fn values_only(spec: &Json) -> Json {
    let values = spec.as_object().into_iter().flatten().filter(|(_, value)| is_value(value));
    Json::Object(values.map(|(key, value)| (key.clone(), value.clone())).insert_all())
}

/// Formats a value without JSON's quotes and brackets.
fn plain(value: &Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => text.clone(),
        Json::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        value => value.to_string(),
    }
}

/// Returns a table whose columns have no units; `None` without rows.
fn table(title: &str, note: &str, names: Vec<String>, heads: &[impl ToString], rows: Vec<TableRow>) -> Option<Table> {
    let columns = heads.iter().map(|head| Column { title: head.to_string(), unit: ReportUnit::Number }).collect();
    (!rows.is_empty()).then(|| Table { title: title.into(), note: note.into(), names, columns, rows })
}

fn row(names: Vec<String>, cells: impl IntoIterator<Item = Cell>) -> TableRow {
    TableRow { names, cells: cells.into_iter().collect(), doubts: Vec::new() }
}
