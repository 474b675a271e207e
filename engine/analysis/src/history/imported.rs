//! Reads the history that github-action-benchmark keeps in `data.js`, or in a file of JSON.
//!
//! Each suite becomes an experiment, each entry a run, and each benchmark a point.
//!
//! The metric is `time`, `score` (higher is better) or `cost` (lower is better). For a time, lower is better with any
//! tool. Otherwise the tool decides, or else the unit; for an unknown unit, lower is guessed to be better. Results of
//! one name in one entry are repetitions if they are alike, as those of `go test -count` are.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{Scale, less, more};
use quorumbench_config::spec::{duration_ns, size_bytes};
use quorumbench_config::text::console::CommandError;
use quorumbench_config::text::files::MAX_HISTORY;
use quorumbench_config::text::{json_text, shortened};
use quorumbench_harness::results::{POINT_SCHEMA, StoredRun};
use serde::Deserialize;
use serde_json::{Deserializer, Value as Json, json};

use super::verdict::CERTAIN_RATIO;
use crate::compare::statistics::{median, ratio};
use crate::lists::grouped;
use crate::runs;
use quorumbench_config::spec::metrics::Metric;

/// Reads stored and imported runs, sorted by start time.
pub(crate) fn read_runs(paths: &[PathBuf], notes: &mut Vec<String>) -> Result<Vec<StoredRun>, CommandError> {
    let folders: Vec<PathBuf> = paths.iter().filter(|path| !path.is_file()).cloned().collect();
    let mut runs = runs::read(&folders, notes)?;
    for file in paths.iter().filter_map(|path| file_at(path)).collect::<BTreeSet<_>>() {
        let text = MAX_HISTORY.read_to_string(&file).map_err(|error| error.to_string());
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
pub fn parse(text: &str, path: &Path, notes: &mut Vec<String>) -> Result<Vec<StoredRun>, String> {
    let json = &text[text.find('{').unwrap_or_default()..];
    let document = Document::deserialize(&mut Deserializer::from_str(json)).map_err(|error| {
        format!("{}; name a data.js of github-action-benchmark, or {}", shortened(&error), runs::REMEDY)
    })?;
    let mut runs = Vec::new();
    let mut ignored = 0;
    let mut of_units = BTreeSet::new();
    let mut of_names = BTreeSet::new();
    for (suite, entries) in document.entries {
        if suite.len() > MAX_NAME {
            return Err(format!("the name of a suite has more than {MAX_NAME} bytes; shorten it"));
        }
        let measured = |entry: &Entry| entry.benches.iter().filter_map(|it| it.measurement(&entry.tool)).collect();
        let mut measurements: Vec<Vec<Measurement>> = entries.iter().map(measured).collect();
        of_names.extend(tell_apart(&mut measurements));
        for (Entry { commit, date, tool, benches }, measurements) in entries.into_iter().zip(measurements) {
            if !(0.0..MAX_DATE).contains(&date) {
                return Err(format!("the date {date:e} in `{suite}` is not in milliseconds since 1970"));
            }
            let started = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(date as u64));
            let manifest = json!({"name": suite, "started": started.to_string(), IMPORTED: true});
            let lines = measurements.iter().map(Measurement::line);
            ignored += benches.len() - measurements.len();
            of_units.extend(benches.iter().filter_map(|bench| bench.doubt(&tool)));
            let commit = commit.id.chars().take(MAX_NAME).collect();
            runs.push(StoredRun { commit, ..StoredRun::of_lines(path, manifest, lines) });
        }
    }
    if ignored > 0 {
        notes.push(format!("ignored in {}, as negative, extreme or no numbers: {ignored}", path.display()));
    }
    for (subject, all) in [("units", of_units), ("names", of_names)] {
        let more = all.len().saturating_sub(MAX_NOTES);
        notes.extend(all.into_iter().take(MAX_NOTES));
        notes.extend((more > 0).then(|| format!("more {subject} with such a note in {}: {more}", path.display())));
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
    /// Converts times, sizes and rates, since some tools choose a unit for each run.
    fn measurement(&self, tool: &str) -> Option<Measurement> {
        let unit = self.unit();
        let (amount, per) = unit.split_once('/').unwrap_or((unit, ""));
        let more_is_better = direction_of_tool(tool, unit).or_else(|| direction_of_unit(unit)).unwrap_or(false);
        let (metric, factor, unit) = match (more_is_better, unit_ns(amount), unit_ns(per)) {
            (false, Some(ns), _) => (TIME, ns, None),
            (false, ..) => match unit_bytes(amount) {
                Some(bytes) => (COST, bytes as f64, Some(unit.replacen(amount, "B", 1))),
                None => (COST, 1.0, Some(unit.to_owned())),
            },
            (true, _, Some(ns)) => (SCORE, 1e9 / ns, Some(format!("{amount}/s"))),
            (true, ..) => (SCORE, 1.0, Some(unit.to_owned())),
        };
        let value = json_text(&self.value).trim().parse::<f64>().ok()? * factor;
        let name = json_text(&self.name);
        let name = unit.filter(|unit| !unit.is_empty()).map_or(name.clone(), |unit| format!("{name} ({unit})"));
        let is_sane = value == 0.0 || (MAX_VALUE.recip()..=MAX_VALUE).contains(&value);
        is_sane.then_some(Measurement { name, metric: metric.name, value })
    }

    /// Returns the unit without Go's further metrics, which follow after a tab.
    fn unit(&self) -> &str {
        self.unit.as_deref().unwrap_or_default().split('\t').next().unwrap_or_default().trim()
    }

    /// Returns a note if the file does not tell for certain whether more is better.
    fn doubt(&self, tool: &str) -> Option<String> {
        let unit = self.unit();
        match (direction_of_tool(tool, unit), direction_of_unit(unit)) {
            (None, None) => Some(format!(
                "the unit `{}` is unknown, so lower is guessed to be better; if higher is, write it as a rate such as ops/s, \
                 or use the tool customBiggerIsBetter",
                shortened(&unit)
            )),
            (Some(more_is_better), Some(of_unit)) if more_is_better != of_unit => Some(format!(
                "{} is taken to be better for the unit `{}`, because the tool is {tool}",
                if more_is_better { "higher" } else { "lower" },
                shortened(&unit)
            )),
            _ => None,
        }
    }
}

/// Value of a benchmark in one entry.
#[derive(Debug, PartialEq)]
struct Measurement {
    name: String,
    metric: &'static str,
    value: f64,
}

impl Measurement {
    fn line(&self) -> Json {
        let key = format!("{IMPORTED}_{}", self.metric);
        json!({"schema": POINT_SCHEMA, "world": "real", "axes": {"benchmark": self.name}, key: self.value})
    }
}

/// Numbers the benchmarks that share a name in the entries of a suite, unless they are repetitions of one. Returns a note for
/// each such name.
fn tell_apart(entries: &mut [Vec<Measurement>]) -> Vec<String> {
    let mut namesakes: BTreeMap<_, Vec<Vec<&mut Measurement>>> = BTreeMap::new();
    for entry in entries {
        for (key, alike) in grouped(entry, |it| (it.name.clone(), it.metric)) {
            if alike.len() > 1 {
                namesakes.entry(key).or_default().push(alike);
            }
        }
    }
    let mut notes = Vec::new();
    for ((name, _), entries) in namesakes {
        let shown = shortened(&name);
        if are_repetitions(&entries) {
            notes.push(format!("several results are named `{shown}`, and count as repetitions because they are alike"));
            continue;
        }
        notes.push(format!("several benchmarks are named `{shown}`, and are told apart by their order"));
        for alike in entries {
            // With the count in the name, a further namesake begins new series, and shifts no values into the old ones.
            let count = alike.len();
            for (number, measurement) in (1..).zip(alike) {
                measurement.name = format!("{name} ({number} of {count})");
            }
        }
    }
    notes
}

/// Returns false if one of the namesakes is far from their median in two entries in a row, or very far in one.
///
/// Far is over 10 %, and very far is five times. Such namesakes are told apart by their order, as in `Encode (1 of 2)`.
fn are_repetitions(entries: &[Vec<&mut Measurement>]) -> bool {
    let mut before: Vec<f64> = Vec::new();
    for alike in entries {
        let values: Vec<f64> = alike.iter().map(|measurement| measurement.value).collect();
        let middle = median(&values);
        let distances: Vec<f64> = values.iter().map(|&value| ratio(middle, value).ln().abs()).collect();
        let stays_far = before.iter().zip(&distances).any(|(before, now)| before.min(*now) > MAX_LASTING_RATIO.ln());
        if stays_far || distances.iter().any(|&distance| distance > CERTAIN_RATIO.ln()) {
            return false;
        }
        before = distances;
    }
    true
}

/// Returns whether more is better, if the tool decides that. It does not for a time, since a suite has one tool for both
/// throughput and latency.
fn direction_of_tool(tool: &str, unit: &str) -> Option<bool> {
    let is_time = unit.split([' ', '/']).next().and_then(unit_ns).is_some();
    match tool {
        _ if is_time && direction_of_unit(unit) == Some(false) => None,
        "customSmallerIsBetter" => Some(false),
        "customBiggerIsBetter" | "benchmarkjs" | "pytest" => Some(true),
        _ => None,
    }
}

/// Returns true for a rate, false for a time, a size or another cost, and `None` for an unknown unit.
fn direction_of_unit(unit: &str) -> Option<bool> {
    let (amount, per) = unit.split_once('/').unwrap_or((unit, ""));
    let lower = unit.to_lowercase();
    let words: Vec<&str> = lower.split([' ', '-', '_', '/']).collect();
    let is_rate =
        |word: &&str| RATES.contains(word) || word.strip_prefix(['k', 'm', 'g']).is_some_and(|it| RATES.contains(&it));
    let is_per_time = words.windows(2).any(|pair| pair[0] == "per" && unit_ns(pair[1]).is_some());
    if unit_ns(per).is_some() || is_per_time || words.iter().any(is_rate) {
        return Some(true);
    }
    let is_cost = |word: &&str| COSTS.contains(word) || unit_ns(word).is_some();
    (unit_bytes(amount).is_some() || words.iter().any(is_cost)).then_some(false)
}

fn unit_bytes(unit: &str) -> Option<u64> {
    if unit.ends_with('B') { size_bytes(&format!("1{unit}")) } else { None }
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
/// Units of rates that name no time, without a prefix such as `k`.
const RATES: [&str; 11] = ["tps", "qps", "rps", "wps", "eps", "fps", "pps", "bps", "iops", "flops", "hz"];
/// Words in the units of costs other than times and sizes.
const COSTS: [&str; 5] = ["allocs", "allocations", "bytes", "cycles", "instructions"];
/// Largest ratio to their median that one of several repetitions keeps from entry to entry.
const MAX_LASTING_RATIO: f64 = 1.1;
/// Most units, and most names, that get a note of their own.
const MAX_NOTES: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_in_different_units_are_one_series() {
        let measured = |value: u64, unit: &str| {
            let bench = Bench { name: "bundle".into(), value: value.into(), unit: Some(unit.into()) };
            bench.measurement("customSmallerIsBetter").expect("a value")
        };
        assert_eq!(measured(2000, "KB"), measured(2, "MB"));
    }

    #[test]
    fn a_lower_time_is_better_with_any_tool() {
        for (unit, metric, has_note) in [
            ("ms", TIME, false),
            ("ns/op", TIME, false),
            ("s per call", COST, false),
            ("req/sec", SCORE, false),
            ("MB", SCORE, true),
        ] {
            let bench = Bench { name: "load".into(), value: 4.into(), unit: Some(unit.into()) };
            assert_eq!(bench.measurement("customBiggerIsBetter").expect("a value").metric, metric.name, "{unit}");
            assert_eq!(bench.doubt("customBiggerIsBetter").is_some(), has_note, "{unit}");
        }
    }
}
