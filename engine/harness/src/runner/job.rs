//! The unit of a run: one repetition of one point of an experiment.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime};

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Point, Spec};
use quorumbench_node::measure::Recording;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::finished::{Finished, RunError};
use super::observer::Observer;
use super::references::References;
use crate::cluster::DriveError;
use crate::results::{PointRecord, RunDir};

/// Experiment to run, and where to store its results.
#[derive(Debug)]
pub struct Experiment<'a> {
    /// Config with the points.
    pub spec: &'a Spec,
    /// Path of the config, for the manifest.
    pub config: &'a Path,
    /// Folder in which the run's folder is created.
    pub out: &'a Path,
    /// Command line as typed, for the manifest.
    pub command_line: Vec<String>,
    /// True to verify each point after measuring it: see [`crate::check::witness`].
    pub check: bool,
}

/// Repetition of a point, with its seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PointRun {
    pub point: usize,
    pub repetition: usize,
    pub seed: u64,
}

/// Repetition of a point, with all that is needed to measure and store it.
pub struct Job<'a> {
    pub experiment: &'a Experiment<'a>,
    pub point: &'a Point,
    pub point_run: PointRun,
    pub label: &'a str,
    pub interrupted: &'a AtomicBool,
    pub observer: &'a mut dyn Observer,
    pub dir: &'a mut RunDir,
    pub finished: &'a mut Finished,
    pub references: &'a mut References,
    pub wanted_trials: Option<&'a WantedTrials<'a>>,
    /// The conditions of the SLO, which the measurement is to decide.
    pub to_prove: &'a [Threshold],
}

/// The value of a metric at which a condition of an SLO turns.
#[derive(Clone, Copy, Debug)]
pub struct Threshold {
    pub metric: Metric,
    /// `None` in a search. Its runs lie close to the limit on purpose, and it decides by repeating them.
    pub value: Option<f64>,
}

/// Returns the trials that a result line should have to decide on an SLO; `None` if it has enough.
pub type WantedTrials<'a> = dyn Fn(&Json) -> Option<usize> + 'a;

/// Measures the trials of a point, and returns their line.
type MeasureTrials<L> = fn(&mut Job<'_>, &Point) -> Result<L, DriveError>;

impl Job<'_> {
    /// Stores the line of a point with commands, whose window closed at `ended`.
    pub fn store(&mut self, record: &PointRecord, recording: &Recording, ended: SystemTime) -> Result<(), RunError> {
        self.dir.append_point(self.finished.count(), record, self.label, recording, ended)?;
        self.add_finished(json!(record));
        Ok(())
    }

    /// Measures the trials of the point, and stores their line.
    pub fn run_trials<L: Serialize>(&mut self, measure: MeasureTrials<L>) -> Result<(), RunError> {
        let line = self.with_enough_trials(measure)?;
        self.dir.append_line(&line)?;
        self.add_finished(json!(line));
        Ok(())
    }

    fn add_finished(&mut self, line: Json) {
        self.observer.finished(&line);
        self.finished.stored.push(line);
    }

    /// Measures the trials of the point, and starts again with more for as long as more are wanted and affordable.
    fn with_enough_trials<L: Serialize>(&mut self, measure: MeasureTrials<L>) -> Result<L, RunError> {
        let mut point = self.point.clone();
        loop {
            let line = measure(self, &point).map_err(|source| RunError::of_point(self.label, source))?;
            let Some(wanted) = self.wanted_trials.and_then(|wanted| wanted(&json!(line))) else { return Ok(line) };
            let (_, trials) = point.trials();
            // The estimate decides, and not the clock, so that a seed gives the same result on every machine.
            let affordable = trials as f64 * MAX_PROOF_TIME.div_duration_f64(point.estimate().unwrap_or_default());
            point = point.with_trials(wanted.min(affordable as usize));
            if 4 * point.trials().1 < 5 * trials {
                return Ok(line);
            }
        }
    }
}

/// The longest that the trials of a point may take on one core, where they are more than its config asks for.
const MAX_PROOF_TIME: Duration = Duration::from_secs(120);
