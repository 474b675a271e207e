//! Merges the single runs of one build into one run.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumbench_config::text::files::MAX_RECORD;
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{Ending, write_manifest};
use serde_json::{Value as Json, json};

use super::{INTERLEAVED, Interleaving};

/// Merged run, which grows by a run of one point and repetition at a time.
#[derive(Debug)]
pub(super) struct Side {
    path: PathBuf,
    /// Commit to record in place of the one that the parts name.
    commit: Option<String>,
    /// Manifest of the merged run, once it has a part.
    manifest: Json,
    /// Number of lines in `points.jsonl`.
    finished: usize,
    /// Start of the first part, since the interleaving began.
    start: Duration,
    /// True if the rates were found by a search.
    pub(super) is_searched: bool,
    /// True if this build has ended the interleaving by failing.
    pub(super) has_failed: bool,
}

impl Side {
    /// Creates an empty run at `path`. Files are written once a part is added.
    pub(super) fn new(path: PathBuf, commit: Option<String>, is_searched: bool) -> Self {
        Self { path, commit, manifest: Json::Null, finished: 0, start: Duration::ZERO, is_searched, has_failed: false }
    }

    /// Adds the part that a build has stored at `run`. `began` is its start, since the interleaving began.
    /// `is_spread` says that its pinning was chosen for it, and is no axis.
    ///
    /// # Errors
    /// If a file cannot be read or written, or another build has stored the parts before.
    pub(super) fn add(
        &mut self,
        run: &Path,
        repetition: usize,
        plan: &Interleaving<'_>,
        began: Duration,
        is_spread: bool,
    ) -> io::Result<()> {
        let manifest: Json = serde_json::from_str(&MAX_RECORD.read_to_string(&run.join("manifest.json"))?)?;
        if self.finished == 0 {
            fs::create_dir_all(&self.path)?;
            self.manifest = self.of_all(manifest, plan);
            self.start = began;
        } else if self.manifest.pointer(BUILD) != manifest.pointer(BUILD) {
            let build = |manifest: &Json| manifest.pointer(BUILD).cloned().unwrap_or_default();
            let (was, is) = (build(&self.manifest), build(&manifest));
            return Err(io::Error::other(format!(
                "the program was replaced while it was measured: {was}, and now {is}"
            )));
        } else {
            add_findings(&mut self.manifest, &manifest);
        }
        self.append("intervals.csv", &self.intervals(&optional(&run.join("intervals.csv"))?, repetition))?;
        let log = self.log(&optional(&run.join("latency.hlog"))?, began);
        self.append("latency.hlog", &log)?;
        let mut points = String::new();
        for line in MAX_RECORD.read_to_string(&run.join("points.jsonl"))?.lines() {
            let mut line: Json = serde_json::from_str(line)?;
            line["repetition"] = repetition.into();
            if is_spread && let Some(pin) = line["axes"].as_object_mut().and_then(|axes| axes.remove("pin")) {
                line["chosen"]["pin"] = pin;
            }
            let _ = writeln!(points, "{line}");
        }
        MAX_RECORD.admit(points.as_bytes())?;
        self.append("points.jsonl", &points)?;
        self.finished += points.lines().count();
        write_manifest(&self.path, &mut self.manifest, "running", self.finished)
    }

    /// Adds a round of so many points to those that are planned.
    pub(super) fn plan_round(&mut self, points: usize, round: usize) {
        self.manifest["planned_points"] = json!(self.finished + points);
        if let Some(repetitions) = self.manifest.pointer_mut("/spec/run/repetitions") {
            *repetitions = json!(round + 1);
        }
    }

    /// Records in the manifest how the run ended, and `why` if it is not complete.
    pub(super) fn end(&mut self, ending: Ending, why: Option<String>) -> io::Result<()> {
        if self.finished == 0 {
            return match why {
                Some(why) if self.has_failed => store_failure(&self.path, &why),
                _ => Ok(()),
            };
        }
        if let Some(why) = why {
            self.manifest["error"] = why.into();
        }
        write_manifest(&self.path, &mut self.manifest, ending.name(), self.finished)
    }

    /// Turns the manifest of the first part into that of the whole run.
    fn of_all(&self, mut manifest: Json, plan: &Interleaving<'_>) -> Json {
        manifest[INTERLEAVED] = pair_name(&self.path);
        if let Some(commit) = &self.commit {
            manifest["commit"] = json!(commit);
        }
        if self.is_searched {
            // Only one build was probed, and both must be judged alike.
            manifest[SEARCHED] = json!([]);
        }
        manifest["config"] = json!(plan.config.display().to_string());
        manifest["command_line"] = json!(plan.command_line);
        manifest["varied"] = json!(plan.varied);
        manifest["points"] = json!(plan.points);
        manifest["planned_points"] = json!(plan.points.len() * plan.repetitions);
        if let Some(run) = manifest.pointer_mut("/spec/run").and_then(Json::as_object_mut) {
            run.insert("repetitions".into(), plan.repetitions.into());
            run.insert("seed".into(), plan.seed.into());
        }
        // These counters cover only one part, and their sum would not cover the time between parts.
        if let Some(doctor) = manifest.get_mut("doctor").and_then(Json::as_object_mut) {
            doctor.remove("deltas");
        }
        manifest
    }

    /// Returns the intervals of a part, renumbered for the merged run; the first part includes the head.
    fn intervals(&self, text: &str, repetition: usize) -> String {
        let mut lines = text.lines();
        let head = lines.next().filter(|_| self.finished == 0).map(|head| format!("{head}\n")).unwrap_or_default();
        let line = |line: &str| {
            let mut fields = line.splitn(3, ',');
            let index = self.finished + fields.next()?.parse::<usize>().ok()?;
            Some(format!("{index},{repetition},{}\n", fields.nth(1)?))
        };
        head + &lines.filter_map(line).collect::<String>()
    }

    /// Returns the histograms of a part, with times from the start of the first part.
    fn log(&self, text: &str, began: Duration) -> String {
        if self.finished == 0 {
            return text.to_owned();
        }
        let later = began.saturating_sub(self.start).as_secs_f64();
        let line = |line: &str| {
            let (tag, rest) = line.split_once(',').filter(|_| line.starts_with("Tag="))?;
            let (from, rest) = rest.split_once(',')?;
            Some(format!("{tag},{:.3},{rest}\n", from.parse::<f64>().ok()? + later))
        };
        text.lines().filter_map(line).collect()
    }

    fn append(&self, name: &str, text: &str) -> io::Result<()> {
        File::options().create(true).append(true).open(self.path.join(name))?.write_all(text.as_bytes())
    }
}

/// Stores a run without points for a build that failed before it measured any, so that scripts can tell which of the two it was.
pub fn store_failure(side: &Path, why: &str) -> io::Result<()> {
    let mut manifest = json!({"schema": "quorumbench.manifest/1", INTERLEAVED: pair_name(side), "error": why});
    fs::create_dir_all(side)?;
    File::create(side.join("points.jsonl"))?;
    write_manifest(side, &mut manifest, Ending::Failed.name(), 0)
}

/// Returns the name of the folder that holds both sides, which identifies them as a pair.
fn pair_name(side: &Path) -> Json {
    json!(side.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy())
}

/// Place of the build's description in a manifest.
const BUILD: &str = "/host/build";

/// Adds findings of a later part that the merged run does not have yet.
fn add_findings(of_all: &mut Json, run: &Json) {
    let found = |manifest: &'_ Json| manifest.pointer("/doctor/findings").and_then(Json::as_array).cloned();
    let (Some(known), Some(found)) = (found(of_all), found(run)) else { return };
    let is_new = |finding: &Json| known.iter().all(|known| known["check"] != finding["check"]);
    let more: Vec<Json> = found.into_iter().filter(is_new).collect();
    of_all["doctor"]["findings"] = known.iter().cloned().chain(more).collect();
}

/// Reads a file that older builds do not write; empty if it is missing.
fn optional(path: &Path) -> io::Result<String> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => read,
    }
}
