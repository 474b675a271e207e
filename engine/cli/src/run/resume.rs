//! Resumes a run that ended before all of its points were measured.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use quorumbench_analysis::compare::INTERLEAVED;
use quorumbench_config::spec::{Point, Spec};
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{ReadError, RunDir, read_lines, read_manifest};
use quorumbench_harness::runner::job::PointRun;
use quorumbench_machines::host::doctor::{doubts, findings_of};
use quorumbench_machines::host::fingerprint::differences_to;
use quorumbench_machines::host::scratch;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::commands::runner_of;
use super::order::{RunOrder, first_rounds, rounds_in};
use super::sweep::{LOGS, Sweep, points_in};
use super::{Experiment, Finished, Observer, References, ResumeError, described, guests, watch};

/// Stored run that may be unfinished: [`open`](Self::open) it, see whether it is [finished](Self::finished), and
/// [reopen](Self::reopen) it if not. It keeps the config, overrides and seeds of its manifest.
#[derive(Debug)]
pub(super) struct StoppedRun {
    dir: PathBuf,
    manifest: Json,
    spec: Spec,
}

impl StoppedRun {
    /// Reads the manifest of the run in the folder `dir`.
    ///
    /// # Errors
    /// [`ResumeError`] if the folder has no run that can be resumed.
    pub(super) fn open(dir: &Path) -> Result<Self, ResumeError> {
        if dir.join("single-runs").is_dir() {
            return Err(ResumeError::Interleaved(dir.to_owned()));
        }
        let manifest = read_manifest(dir)?;
        if manifest.get(INTERLEAVED).is_some() {
            return Err(ResumeError::Interleaved(dir.to_owned()));
        }
        if let Some(why) = guests::foreign(&manifest).or_else(|| {
            manifest
                .get("spec")
                .is_none()
                .then(|| "it has no config; only a run of `quorumbench run` can be resumed".into())
        }) {
            return Err(ReadError::Content { path: dir.join("manifest.json"), line: 1, why }.into());
        }
        let file = format!("the spec in {}", dir.join("manifest.json").display());
        let spec = Spec::from_resolved(&manifest["spec"], &file).map_err(ResumeError::Spec)?;
        let spec = match chosen(&manifest) {
            Some(places) => spec.only(&places),
            None => spec,
        };
        Ok(Self { dir: dir.to_owned(), manifest, spec })
    }

    /// Returns the experiment's config.
    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Returns the manifest as it was when the run was opened.
    pub(super) const fn manifest(&self) -> &Json {
        &self.manifest
    }

    /// Returns a line for each property in which this machine or build differs from those that began the run.
    pub(super) fn differences(&self) -> Vec<String> {
        [differences_to(&self.manifest, &described(&self.spec.points())), guests::other_versions(&self.manifest)]
            .concat()
    }

    /// Returns true if all figures are simulated, and so equal on every machine.
    pub(super) fn is_simulated(&self) -> bool {
        self.spec.points().iter().all(Point::is_simulated)
    }

    /// Returns the results if the run is complete; `None` if points are missing. Writes nothing.
    ///
    /// # Errors
    /// [`ResumeError`] if the results cannot be read.
    pub(super) fn finished(&self) -> Result<Option<Finished>, ResumeError> {
        if self.manifest["state"] != "complete" {
            return Ok(None);
        }
        let restored = self.restore(read_lines(&self.dir.join("points.jsonl"), &self.manifest)?.lines)?;
        let doubts = doubts(&findings_of(&self.manifest), &self.spec.points());
        Ok(restored.plan.is_empty().then_some(Finished { doubts, ..restored.finished }))
    }

    /// Opens the run's folder for more points. Rates that were found before stay.
    pub(super) fn reopen(&self, observer: &mut dyn Observer) -> Result<Sweep<'_>, ResumeError> {
        let (mut dir, lines) = RunDir::reopen(&self.dir)?;
        let Restored { finished, plan, references } = self.restore(lines)?;
        // A crash of the machine may have left logs and profiles.
        scratch::remove_all_in(&self.dir.join(LOGS));
        scratch::remove_all_in(&self.dir);
        let folder = PathBuf::from(self.manifest["folder"].as_str().unwrap_or_default());
        let points = points_in(&self.spec, &folder);
        let mut watch = watch(&points, &self.dir);
        watch.resume(&self.manifest);
        let command_line = Vec::deserialize(&self.manifest["command_line"]).unwrap_or_default();
        let mut resumed = self.manifest["resumed"].as_array().cloned().unwrap_or_default();
        resumed.push(json!({
            "started": humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            "finished_points": finished.count(),
            "differences": self.differences(),
            "deltas": self.manifest["doctor"]["deltas"],
        }));
        dir.note("resumed", resumed.into());
        dir.note("planned_points", json!(finished.planned));
        dir.progress(finished.count()).map_err(ResumeError::Store)?;
        let experiment = Experiment {
            spec: &self.spec,
            config: Path::new(self.manifest["config"].as_str().unwrap_or_default()),
            out: self.dir.parent().unwrap_or(Path::new("")),
            check: self.manifest["check"] == true,
            command_line,
        };
        observer.found(&watch.lines(&points));
        Ok(Sweep {
            experiment,
            spec: self.spec.clone(),
            folder,
            plan,
            dir,
            finished,
            references,
            watch,
            began: Instant::now(),
            to_prove: Vec::new(),
            has_slo: false,
            shared_clusters: None,
        })
    }

    /// Restores the state of the run from the lines of its finished points.
    fn restore(&self, lines: Vec<Json>) -> Result<Restored, ReadError> {
        let (path, points) = (self.dir.join("points.jsonl"), self.spec.points());
        let (order, least) =
            (RunOrder::of(&self.spec, &self.manifest), first_rounds(&self.spec, self.manifest.get(SEARCHED).is_some()));
        let rounds = if self.spec.stopping_rule().is_some() { least.max(rounds_in(&lines)) } else { least };
        let mut plan = order.plan(0..rounds);
        let stored = order.matching(&plan, &lines);
        let done: BTreeSet<_> = stored.iter().flatten().map(|run| (run.point, run.repetition)).collect();
        // Rounds beyond the least go only to the points that need them, which is decided anew.
        plan.retain(|run| run.repetition < least && !done.contains(&(run.point, run.repetition)));
        let (mut finished, mut references) = (Finished::new(&self.dir, done.len() + plan.len()), References::default());
        for (index, (line, stored)) in lines.into_iter().zip(stored).enumerate() {
            let wrong = |why: String| ReadError::Content { path: path.clone(), line: index + 1, why };
            let Some(point_run) = stored else {
                return Err(wrong(
                    "this line matches no point of the run, which therefore cannot be resumed; begin a new run".into(),
                ));
            };
            let point = &points[point_run.point];
            let restored = runner_of(point).restore(point, &line, &mut finished, &mut references);
            restored.map_err(|error| wrong(error.to_string()))?;
            finished.stored.push(line);
        }
        Ok(Restored { finished, plan, references })
    }
}

/// State of a run when it ended.
struct Restored {
    finished: Finished,
    /// Missing points.
    plan: Vec<PointRun>,
    references: References,
}

/// Returns the indices of the points that `--point` chose.
fn chosen(manifest: &Json) -> Option<Vec<usize>> {
    let numbers = Vec::<usize>::deserialize(&manifest["points"]).ok()?;
    let places = numbers.iter().filter_map(|number| number.checked_sub(1)).collect::<Vec<_>>();
    (!places.is_empty()).then_some(places)
}
