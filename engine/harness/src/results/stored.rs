//! Reads the stored results of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::metrics::{POINT_SCHEMA, RESULT_KINDS};
use quorumbench_config::spec::{Spec, ThreadsName};
use quorumbench_config::text::files::{MAX_RECORD, decode, is_absent, open_regular};
use quorumbench_config::text::{json_text, shortened};
use quorumbench_machines::host::fingerprint::{KERNEL, differences, fingerprint_of};
use serde_json::{Map, Value as Json};

use super::migrate;

/// Stored run: its manifest, and its result lines by point.
#[derive(Clone, Debug)]
pub struct StoredRun {
    /// Folder of the run.
    pub path: PathBuf,
    /// Content of `manifest.json`, which describes the whole run.
    pub manifest: Json,
    /// Result lines of each point, in the order of repetitions.
    pub points: BTreeMap<Coordinates, Vec<Json>>,
    /// Properties of the host and the build, by name. Figures compare only between equal ones.
    pub fingerprint: BTreeMap<String, String>,
    /// Measured commit, as given to the run or compiled into the program; empty if unknown.
    pub commit: String,
}

/// Coordinates of a point: the value on each axis, as JSON.
pub type Coordinates = BTreeMap<String, String>;

/// A run that cannot be read.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)]
pub enum ReadError {
    #[error("cannot read {path}: {source}{}", if source.kind() == io::ErrorKind::NotFound { NO_RUN } else { "" })]
    File { path: PathBuf, source: io::Error },
    /// A file has invalid content. Lines count from 1.
    #[error("{path}:{line}: {}", shortened(why))]
    Content { path: PathBuf, line: usize, why: String },
}

const NO_RUN: &str = "; give it the folder of a run, as `quorumbench run` names it at its end";

/// Property of the fingerprint that names the logs' file system. Result lines hold it, the manifest does not.
const FILE_SYSTEM: &str = "file_system";

impl StoredRun {
    /// Reads the folder of a run, be it complete, interrupted or failed.
    ///
    /// # Errors
    /// [`ReadError`] if `path` is not the folder of a run, or of a version that this program does not know.
    pub fn read(path: &Path) -> Result<Self, ReadError> {
        let mut manifest = manifest_as_stored(path)?;
        let StoredLines { lines, is_cut, .. } = lines_as_stored(&path.join("points.jsonl"))?;
        if is_cut {
            let state = manifest.get("state").filter(|&state| state != "complete").cloned();
            manifest["state"] = state.unwrap_or_else(|| "cut short".into());
            manifest["error"] = "the last line of points.jsonl is truncated, and is ignored".into();
        }
        Self::of_contents(path, manifest, lines)
    }

    /// Returns the run that [`read`](Self::read) finds in a folder with this manifest and these lines.
    pub fn of_contents(path: &Path, mut manifest: Json, lines: Vec<Json>) -> Result<Self, ReadError> {
        migrate::manifest(&mut manifest);
        let points_path = path.join("points.jsonl");
        let mut points: BTreeMap<_, Vec<Json>> = BTreeMap::new();
        for (index, mut line) in lines.into_iter().enumerate() {
            let at = |why| content(&points_path, index + 1, why);
            migrate::line(&mut line, &manifest);
            check_metrics(&line).map_err(at)?;
            points.entry(coordinates(&line).map_err(at)?).or_default().push(line);
        }
        // In a resumed run, repetitions that had failed at first are stored behind later ones.
        points.values_mut().for_each(|lines| lines.shared_sort_by_key(|line| line["repetition"].as_u64()));
        let mut fingerprint = fingerprint_of(&manifest);
        if !manifest.pointer("/spec/storage/path").is_some_and(Json::is_array) {
            points = without_folder(points);
            fingerprint.extend(file_systems(&points).map(|names| (FILE_SYSTEM.to_owned(), names)));
        }
        Ok(Self { path: path.to_owned(), points, fingerprint, commit: commit_of(&manifest), manifest })
    }

    /// Creates a run from lines in memory. Lines without coordinates are left out.
    pub fn of_lines(path: &Path, manifest: Json, lines: impl IntoIterator<Item = Json>) -> Self {
        let mut points: BTreeMap<_, Vec<Json>> = BTreeMap::new();
        for (at, line) in lines.into_iter().filter_map(|line| Some((coordinates(&line).ok()?, line))) {
            points.entry(at).or_default().push(line);
        }
        Self { path: path.to_owned(), manifest, points, fingerprint: BTreeMap::new(), commit: String::new() }
    }

    pub fn read_all(paths: &[PathBuf]) -> Result<Vec<Self>, ReadError> {
        paths.iter().map(|path| Self::read(path)).collect()
    }

    /// Returns the experiment's name.
    pub fn name(&self) -> &str {
        self.manifest.get("name").and_then(Json::as_str).unwrap_or_default()
    }

    /// Returns the state of a run that is not complete: `interrupted`, `failed`, or still `running` after a crash.
    pub fn unfinished(&self) -> Option<&str> {
        self.manifest.get("state").and_then(Json::as_str).filter(|&state| state != "complete")
    }

    /// Returns the start time in RFC 3339, which sorts by time.
    pub fn started(&self) -> &str {
        self.manifest.get("started").and_then(Json::as_str).unwrap_or_default()
    }

    /// Returns the properties in which the fingerprints of two runs differ, with both values. Memory may differ by a
    /// few percent and the kernel by its patch level, and a property that only one run has is not compared. Simulated
    /// figures are the same on every machine.
    pub fn differences(&self, other: &Self) -> Vec<(String, [String; 2])> {
        if self.is_simulated() && other.is_simulated() {
            return Vec::new();
        }
        differences(&self.fingerprint, &other.fingerprint)
    }

    /// Returns true if all figures were simulated, and none measured on a wall clock.
    pub fn is_simulated(&self) -> bool {
        let is_simulated = |point: &Coordinates| point.get(WORLD).is_some_and(|world| world != "real");
        !self.points.is_empty() && self.points.keys().all(is_simulated)
    }

    /// Returns true if both are the same run, read from different folders.
    pub fn is_copy_of(&self, other: &Self) -> bool {
        let origin = |run: &Self| ["started", "host"].map(|key| run.manifest.get(key).cloned());
        origin(self) == origin(other) && self.points == other.points
    }

    /// Returns the kernel of the run's host, if it matters to the figures.
    pub fn kernel(&self) -> Option<&str> {
        self.fingerprint.get(KERNEL).filter(|_| !self.is_simulated()).map(String::as_str)
    }

    /// Returns the settings that define an experiment besides its axes, with null for unset ones; `None` if the
    /// manifest has no spec. Keys that the manifest lacks have their defaults.
    pub fn conditions(&self) -> Option<BTreeMap<&'static str, Json>> {
        let stored = self.manifest.get("spec")?;
        let resolved = Spec::from_resolved(stored, "manifest.json").map(|spec| spec.resolved());
        let spec = resolved.as_ref().unwrap_or(stored);
        let condition = |(name, pointer): (&'static str, &str)| {
            let is_unset = |value: &&Json| value.as_array().is_some_and(Vec::is_empty) || value.as_u64() == Some(0);
            (name, spec.pointer(pointer).filter(|value| !is_unset(value)).cloned().unwrap_or_default())
        };
        Some(CONDITIONS.into_iter().map(condition).insert_all())
    }

    /// Returns the axes of all points.
    pub fn axes(&self) -> BTreeSet<&str> {
        self.points.keys().flat_map(|point| point.keys().map(String::as_str)).collect()
    }

    /// Returns true if points have several values on an axis.
    pub fn varies(&self, axis: &str) -> bool {
        let mut values = self.points.keys().filter_map(|point| point.get(axis));
        let first = values.next();
        values.any(|value| Some(value) != first)
    }
}

/// Settings that define an experiment but are no axes, with their places in a spec (RFC 6901).
const CONDITIONS: [(&str, &str); 5] = [
    ("run.warmup", "/run/warmup"),
    ("run.duration", "/run/duration"),
    ("run.until_answered", "/run/until_answered"),
    ("links", "/links"),
    ("faults", "/faults"),
];

/// Returns the default value of an axis, for configs that leave it out; `None` without a default, or for an unknown axis.
pub fn default_of(axis: &str) -> Option<String> {
    let key = Spec::keys().iter().find(|key| key.axis && key.coordinate == axis)?;
    key.default_value().map(|value| json_text(&value.to_json()))
}

/// Removes the logs' folder from the coordinates if all points share it: CI jobs often use a new folder each time,
/// and only the kind of disk matters.
fn without_folder(points: BTreeMap<Coordinates, Vec<Json>>) -> BTreeMap<Coordinates, Vec<Json>> {
    let folders: BTreeSet<&String> = points.keys().filter_map(|point| point.get(FOLDER)).collect();
    if folders.len() != 1 {
        return points;
    }
    let without = |(mut point, lines): (Coordinates, Vec<Json>)| {
        point.remove(FOLDER);
        (point, lines)
    };
    points.into_iter().map(without).insert_all()
}

/// Axis for the folder of the logs.
const FOLDER: &str = "path";

/// Returns the file systems of the logs of all points; `None` without logs.
fn file_systems(points: &BTreeMap<Coordinates, Vec<Json>>) -> Option<String> {
    let lines = points.values().flatten();
    let names: BTreeSet<&str> = lines.filter_map(|line| line.pointer("/storage/file_system")?.as_str()).collect();
    (!names.is_empty()).then(|| names.into_iter().collect::<Vec<_>>().join(", "))
}

fn commit_of(manifest: &Json) -> String {
    let places = ["/commit", "/host/build/commit"].into_iter();
    let commit = places.filter_map(|place| manifest.pointer(place)).find(|commit| !commit.is_null());
    commit.map(json_text).unwrap_or_default()
}

/// Replaces the folder of two interleaved builds by the folders of its two runs, and one of `--out` by its only run.
pub fn runs_in(paths: &[PathBuf]) -> Vec<PathBuf> {
    let runs = |path: &PathBuf| {
        let sides = SIDES.map(|side| path.join(side));
        if may_be_run(path) {
            return vec![path.clone()];
        }
        if sides.iter().all(|side| may_be_run(side)) {
            return sides.to_vec();
        }
        let inside = path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let runs: Vec<_> = inside.filter(|folder| folder.join("manifest.json").is_file()).take(2).collect();
        if runs.len() == 1 { runs } else { vec![path.clone()] }
    };
    paths.iter().flat_map(runs).collect()
}

/// Returns true if a folder has a file of a run, or may not be looked into. Reading the run then names what is wrong.
pub fn may_be_run(folder: &Path) -> bool {
    ["manifest.json", "points.jsonl"].iter().any(|name| !is_absent(&folder.join(name)))
}

/// Names of two interleaved builds, and of their folders.
pub const SIDES: [&str; 2] = ["base", "new"];

/// Refuses a line with an impossible figure: negative, or above [`MAX_METRIC`].
fn check_metrics(line: &Json) -> Result<(), String> {
    for pointer in METRICS {
        if let Some(metric) = line.pointer(pointer).and_then(damaged_metric) {
            return Err(format!("a damaged result: {} has {metric}", &pointer[1..]));
        }
    }
    Ok(())
}

fn damaged_metric(value: &Json) -> Option<&serde_json::Number> {
    match value {
        Json::Number(number) => {
            let is_sound = number.as_f64().is_some_and(|metric| (0.0..=MAX_METRIC).contains(&metric));
            (!is_sound).then_some(number)
        }
        Json::Object(metrics) => metrics.values().find_map(damaged_metric),
        _ => None,
    }
}

/// Figures that are compared between runs, as JSON pointers (RFC 6901).
const METRICS: [&str; 9] = [
    "/completed_per_s",
    "/instructions",
    "/response_ns",
    "/cost",
    "/epidemic",
    "/convergence",
    "/detection",
    "/real/last_ns",
    "/real/wire_bytes_per_node",
];
/// Upper limit of any count or time: 30 years in nanoseconds.
const MAX_METRIC: f64 = 1e18;

/// Coordinate that separates measured from simulated figures, which never compare.
pub const WORLD: &str = "world";

fn coordinates(line: &Json) -> Result<Coordinates, String> {
    let schema = line.get("schema").and_then(Json::as_str).unwrap_or("none");
    let known = RESULT_KINDS.iter().map(|kind| kind.schema);
    if known.clone().all(|known| known != schema) {
        return Err(format!("schema {schema}: this program knows {}", known.collect::<Vec<_>>().join(", ")));
    }
    let (Some(Json::Object(axes)), Some(world)) = (line.get("axes"), line.get(WORLD)) else {
        return Err("a result without its axes or its world".into());
    };
    let mut coordinates: Coordinates = named(axes).chain([(WORLD.to_owned(), json_text(world))]).insert_all();
    if schema == POINT_SCHEMA && ["protocol", "wait"].iter().all(|&axis| axes.contains_key(axis)) {
        coordinates.entry(THREADS.to_owned()).or_insert_with(|| ThreadsName::Own.name().to_owned());
    }
    Ok(coordinates)
}

/// Coordinate that says whether nodes shared threads.
pub const THREADS: &str = "threads";
/// The choice that limits the bytes in a leader's window.
pub const WINDOW_BYTES: &str = "window_bytes";

/// Returns the source of a line's counts of instructions, if it has any. Counts compare only within one source.
pub fn counter_of(line: &Json) -> Option<String> {
    let counts = line.get("instructions")?;
    let build = if counts["optimised"] == false { ", unoptimised" } else { "" };
    Some(format!("{} on {}{build}", json_text(&counts["counter"]), json_text(&counts["architecture"])))
}

/// Returns the axes that apply, with their values as text.
pub fn named(axes: &Map<String, Json>) -> impl Iterator<Item = (String, String)> {
    axes.iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.clone(), json_text(value)))
}

/// Reads the manifest of the run in the folder `run`, in today's form.
pub fn read_manifest(run: &Path) -> Result<Json, ReadError> {
    let mut manifest = manifest_as_stored(run)?;
    migrate::manifest(&mut manifest);
    Ok(manifest)
}

pub(super) fn manifest_as_stored(run: &Path) -> Result<Json, ReadError> {
    let path = run.join("manifest.json");
    let text = open_regular(&path).and_then(|_| MAX_RECORD.read_to_string(&path));
    let text = text.map_err(|source| ReadError::File { path: path.clone(), source })?;
    let manifest = serde_json::from_str(&text).map(Json::Object);
    manifest.map_err(|error| content(&path, error.line(), no_json(&error)))
}

/// Returns why a text is not JSON, without the position: the parser may have seen only one line of many.
fn no_json(error: &serde_json::Error) -> String {
    let text = error.to_string();
    format!("this is not JSON: {}", text.split(" at line ").next().unwrap_or(&text))
}

/// Content of a `points.jsonl`, without a last line that a crash has cut short.
#[derive(Debug, Default)]
pub struct StoredLines {
    pub lines: Vec<Json>,
    /// Length of the lines in bytes.
    pub(super) len: u64,
    /// True if a cut line follows them.
    is_cut: bool,
    /// True if the last line lacks only its line feed.
    pub(super) lacks_line_feed: bool,
}

/// Reads the `points.jsonl` of the run with this manifest, in today's form.
pub fn read_lines(path: &Path, manifest: &Json) -> Result<StoredLines, ReadError> {
    let mut stored = lines_as_stored(path)?;
    stored.lines.iter_mut().for_each(|line| migrate::line(line, manifest));
    Ok(stored)
}

fn lines_as_stored(path: &Path) -> Result<StoredLines, ReadError> {
    let unreadable = |source| ReadError::File { path: path.to_owned(), source };
    let mut stored = StoredLines::default();
    for (index, text) in MAX_RECORD.lines(open_regular(path).map_err(unreadable)?).enumerate() {
        let text = text.map_err(|error| match error.kind() {
            io::ErrorKind::FileTooLarge => content(path, index + 1, error.to_string()),
            _ => unreadable(error),
        })?;
        let is_last = !text.ends_with(b"\n");
        let line = decode(&text).map_err(|_| "this is not text in UTF-8".to_owned());
        match line.and_then(|line| serde_json::from_str(&line).map_err(|error| no_json(&error))) {
            Ok(line) => {
                stored.lines.push(line);
                stored.len += text.len() as u64;
                stored.lacks_line_feed = is_last;
            }
            Err(_) if is_last => stored.is_cut = true,
            Err(why) => return Err(content(path, index + 1, why)),
        }
        // A run that is still measuring may append the rest of the line meanwhile.
        if is_last {
            break;
        }
    }
    Ok(stored)
}

fn content(path: &Path, line: usize, why: String) -> ReadError {
    ReadError::Content { path: path.to_owned(), line, why }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_manifest_that_is_no_object_is_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("manifest.json"), "[]").expect("written");
        assert!(matches!(read_manifest(folder.path()), Err(ReadError::Content { .. })));
    }

    #[test]
    fn figures_that_no_run_has_are_damage() {
        let sound = json!({"completed_per_s": 1e6, "response_ns": {"p99": 5, "p50": null}, "cost": null});
        assert_eq!(check_metrics(&sound), Ok(()));
        let below = json!({"completed_per_s": 1e6, "response_ns": {"p99": -5}});
        assert_eq!(check_metrics(&below), Err("a damaged result: response_ns has -5".into()));
        assert!(check_metrics(&json!({"completed_per_s": 1e300})).is_err());
    }
}
