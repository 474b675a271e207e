//! Conditions of the runs: warnings, the config with its defaults, the host, and the doctor's findings.

use serde_json::Value as Json;

use super::document::{Cell, Column, ReportUnit, Section, Table, TableRow};
use super::tables;
use crate::analysis::lists::{distinct, grouped};
use crate::analysis::points::{Group, Point, run_names};
use crate::results::{StoredRun, code_of};

/// Returns the kinds of warnings, and the doubtful points.
pub(super) fn warnings(groups: &[Group]) -> Option<Section> {
    let warnings = groups.iter().flat_map(|group| &group.points).flat_map(Point::warnings);
    let rows = grouped(warnings, |warning| code_of(warning))
        .into_iter()
        .map(|(code, all)| row(vec![code.into()], [Cell::of(Some(all.len() as f64)), Cell::text(all[0])]));
    let note = "Each kind of warning, the number of repetitions that have it, and its first occurrence.";
    let kinds = table("Kinds of warnings", note, vec!["warning".into()], &["runs", "for example"], rows.collect());
    let tables = kinds.into_iter().chain(groups.iter().filter_map(doubtful)).collect();
    Section { tables, ..Section::new("warnings", "Warnings", &[]) }.unless_empty()
}

/// Lists the points that are unfit as a reference for others.
fn doubtful(group: &Group) -> Option<Table> {
    let doubted = group.points.iter().filter(|point| !point.doubts().is_empty());
    let rows = doubted.map(|point| row(tables::names(group, point), [Cell::text(point.doubts().join("; "))]));
    table("Doubtful points", "They are drawn hollow or grey.", tables::heads(group), &["why"], rows.collect())
}

/// Returns the configs with all defaults.
pub(super) fn config(runs: &[StoredRun]) -> Option<Section> {
    let specs = runs.iter().map(|run| &run.manifest["spec"]);
    // Keys outside of any section come first.
    let mut tables = Vec::from_iter(side_by_side("", runs, &|manifest| values_only(&manifest["spec"])));
    let sections = specs.filter_map(Json::as_object).flatten().filter(|(_, value)| !is_value(value));
    for name in distinct(sections.map(|(name, _)| name)) {
        tables.extend(side_by_side(&format!("[{name}]"), runs, &|manifest| manifest["spec"][&name].clone()));
    }
    let text = "The config as it was run, with every default. Each list was an axis.";
    Section { tables, ..Section::new("config", "Config", &[text]) }.unless_empty()
}

/// Describes the machine, the build and the command line.
pub(super) fn host(runs: &[StoredRun]) -> Option<Section> {
    let typed = |manifest: &Json| {
        let words = manifest["command_line"].as_array().into_iter().flatten();
        let line = words.filter_map(Json::as_str).collect::<Vec<_>>().join(" ");
        serde_json::json!({
            "command line": line, "config": manifest["config"], "started": manifest["started"],
            "state": manifest["state"], "notes": manifest["notes"],
        })
    };
    let hosts = side_by_side("Host and build", runs, &|manifest| manifest["host"].clone());
    let guests = side_by_side("Protocols from elsewhere", runs, &|manifest| manifest["protocols"].clone());
    let tables = side_by_side("Run", runs, &typed).into_iter().chain(guests).chain(hosts).collect();
    Section { tables, ..Section::new("host", "Host and build", &[]) }.unless_empty()
}

/// Returns the doctor's findings, and changes of the kernel's counters during the runs.
pub(super) fn doctor(runs: &[StoredRun]) -> Option<Section> {
    let findings = runs.iter().zip(run_names(runs)).filter_map(|(run, name)| findings(run, &name));
    let deltas = side_by_side("During the run", runs, &|manifest| manifest["doctor"]["deltas"].clone());
    Section { tables: findings.chain(deltas).collect(), ..Section::new("doctor", "Doctor", &[]) }.unless_empty()
}

/// Lists the findings of a run, with their severity, cost and remedy.
fn findings(run: &StoredRun, name: &str) -> Option<Table> {
    const WHAT: [&str; 4] = ["level", "what", "cost", "todo"];
    let findings = run.manifest.pointer("/doctor/findings")?.as_array()?;
    let row = |finding: &Json| row(vec![plain(&finding["check"])], WHAT.map(|key| Cell::text(plain(&finding[key]))));
    let heads = ["level", "finding", "effect", "remedy"];
    table(name, "", vec!["check".into()], &heads, findings.iter().map(row).collect())
}

/// Returns a table with a row for each key in a part of the manifest, and a column for each run.
fn side_by_side(title: &str, runs: &[StoredRun], part: &dyn Fn(&Json) -> Json) -> Option<Table> {
    let flat: Vec<Vec<(String, String)>> = runs.iter().map(|run| flatten("", &part(&run.manifest))).collect();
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
    Json::Object(values.map(|(key, value)| (key.clone(), value.clone())).collect())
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
