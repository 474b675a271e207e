//! Reads the history that github-action-benchmark keeps in `data.js`, or in a file of JSON.
//!
//! Each suite becomes an experiment, each entry a run, and each benchmark a point.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use quorumbench_harness::figures::{Scale, less, more};
use quorumbench_harness::results::{POINT_SCHEMA, StoredRun};
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::spec::{duration_ns, size_bytes};
use quorumbench_harness::text::console::CommandError;
use quorumbench_harness::text::files::MAX_HISTORY;
use quorumbench_harness::text::{json_text, shortened};
use serde::Deserialize;
use serde_json::{Deserializer, Value as Json, json};

use crate::analysis::compare::Metric;
use crate::analysis::runs;

/// Reads stored and imported runs, sorted by start time.
pub(crate) fn read_runs(paths: &[PathBuf], notes: &mut Vec<String>) -> Result<Vec<StoredRun>, CommandError> {
    let folders: Vec<PathBuf> = paths.iter().filter(|path| !path.is_file()).cloned().collect();
    let mut runs = runs::read(&folders, notes)?;
    for file in paths.iter().filter_map(|path| file_at(path)).collect::<BTreeSet<_>>() {
        let text = MAX_HISTORY.read_any_encoding(&file).map_err(|error| error.to_string());
        let imported = text.and_then(|text| parse(&text, &file, notes));
        runs.extend(imported.map_err(|why| CommandError::failed(format!("cannot read {}: {why}", file.display())))?);
    }
    runs.shared_sort_by_cached_key(|run| run.started().to_owned());
    Ok(runs)
}

/// Returns the file to import: the path itself, or a `data.js` in it.
pub(crate) fn file_at(path: &Path) -> Option<PathBuf> {
    [path.to_owned(), path.join("data.js")].into_iter().find(|file| file.is_file())
}

pub(super) fn is_imported(run: &StoredRun) -> bool {
    run.manifest.get(IMPORTED).is_some()
}

/// Parses the text of a file. The error completes "cannot read FILE: ".
pub(crate) fn parse(text: &str, path: &Path, notes: &mut Vec<String>) -> Result<Vec<StoredRun>, String> {
    let json = &text[text.find('{').unwrap_or_default()..];
    let document = Document::deserialize(&mut Deserializer::from_str(json)).map_err(|error| {
        format!("{}; name a data.js of github-action-benchmark, or {}", shortened(&error), runs::REMEDY)
    })?;
    let mut runs = Vec::new();
    let mut ignored = 0;
    for (suite, entries) in document.entries {
        if suite.len() > MAX_NAME {
            return Err(format!("the name of a suite has more than {MAX_NAME} bytes; shorten it"));
        }
        for Entry { commit, date, tool, benches } in entries {
            if !(0.0..MAX_DATE).contains(&date) {
                return Err(format!("the date {date:e} in `{suite}` is not in milliseconds since 1970"));
            }
            let started = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(date as u64));
            let manifest = json!({"name": suite, "started": started.to_string(), IMPORTED: true});
            let lines: Vec<Json> = benches.iter().filter_map(|bench| bench.line(&tool)).collect();
            ignored += benches.len() - lines.len();
            let commit = commit.id.chars().take(MAX_NAME).collect();
            runs.push(StoredRun { commit, ..StoredRun::of_lines(path, manifest, lines) });
        }
    }
    if ignored > 0 {
        notes.push(format!("ignored in {}, as negative, extreme or no numbers: {ignored}", path.display()));
    }
    Ok(runs)
}

#[derive(Deserialize)]
struct Document {
    entries: BTreeMap<String, Vec<Entry>>,
}

#[derive(Deserialize)]
struct Entry {
    commit: Commit,
    /// Milliseconds since 1970.
    date: f64,
    #[serde(default)]
    tool: String,
    benches: Vec<Bench>,
}

#[derive(Deserialize)]
struct Commit {
    #[serde(default)]
    id: String,
}

#[derive(Deserialize)]
struct Bench {
    name: Json,
    /// A number, which custom tools may quote.
    #[serde(default)]
    value: Json,
    unit: Option<String>,
}

impl Bench {
    /// Returns a result line. Times, sizes and rates are converted, since some tools choose a unit for each run.
    fn line(&self, tool: &str) -> Option<Json> {
        // Go's further metrics follow the unit after a tab.
        let unit = self.unit.as_deref().unwrap_or_default().split('\t').next()?.trim();
        let (amount, per) = unit.split_once('/').unwrap_or((unit, ""));
        let more_is_better = match tool {
            "customSmallerIsBetter" => false,
            "customBiggerIsBetter" | "benchmarkjs" | "pytest" => true,
            _ => unit_ns(per).is_some(),
        };
        let (metric, factor, unit) = match (more_is_better, unit_ns(amount), unit_ns(per)) {
            (false, Some(ns), _) => (TIME, ns, None),
            (false, ..) => match size_bytes(&format!("1{amount}")).filter(|_| amount.ends_with('B')) {
                Some(bytes) => (COST, bytes as f64, Some(unit.replacen(amount, "B", 1))),
                None => (COST, 1.0, Some(unit.to_owned())),
            },
            (true, _, Some(ns)) => (SCORE, 1e9 / ns, Some(format!("{amount}/s"))),
            (true, ..) => (SCORE, 1.0, Some(unit.to_owned())),
        };
        let value = json_text(&self.value).trim().parse::<f64>().ok()? * factor;
        let name = json_text(&self.name);
        let name = unit.filter(|unit| !unit.is_empty()).map_or(name.clone(), |unit| format!("{name} ({unit})"));
        let key = format!("{IMPORTED}_{}", metric.name);
        (value == 0.0 || (MAX_VALUE.recip()..=MAX_VALUE).contains(&value))
            .then(|| json!({"schema": POINT_SCHEMA, "world": "real", "axes": {"benchmark": name}, key: value}))
    }
}

fn unit_ns(unit: &str) -> Option<f64> {
    match unit.trim() {
        "ps" => Some(0.001),
        // These are more often metres or millions than minutes.
        "" | "m" | "M" => None,
        unit if unit.chars().all(char::is_alphabetic) => duration_ns(&format!("1{unit}")).ok().map(|ns| ns as f64),
        _ => None,
    }
}

pub(super) const METRICS: [Metric; 3] = [TIME, COST, SCORE];
const TIME: Metric = less("time", "/imported_time", Scale::Time, "time");
const COST: Metric = less("cost", "/imported_cost", Scale::Number, "cost (lower is better)");
const SCORE: Metric = more("score", "/imported_score", Scale::Number, "score (higher is better)");
const IMPORTED: &str = "imported";
/// Longest name of a suite or a commit, which each run or value repeats.
const MAX_NAME: usize = 1000;
/// A date shortly before the year 10000, which RFC 3339 cannot express.
const MAX_DATE: f64 = 2.5e14;
const MAX_VALUE: f64 = 1e30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_in_different_units_are_one_series() {
        let line = |value: u64, unit: &str| {
            Bench { name: "bundle".into(), value: value.into(), unit: Some(unit.into()) }.line("customSmallerIsBetter")
        };
        assert_eq!(line(2000, "KB").expect("a line"), line(2, "MB").expect("a line"));
    }
}
