//! Outcome of a run: its points, failed points, and the reason for an early end.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::check::witness::Breach;
use crate::cluster::DriveError;
use crate::progress::is_same_cause;
use crate::results::{ConvergenceResult, DetectionResult, EpidemicResult, PointResult, StoreError};

/// Completely or partly finished run, stored on disk.
#[derive(Debug)]
pub struct Finished {
    /// Folder of the run.
    pub dir: PathBuf,
    /// Results of points with commands, in the order in which they were run.
    pub points: Vec<PointResult>,
    /// Results of gossip points.
    pub epidemics: Vec<EpidemicResult>,
    /// Results of points whose replicas reconcile.
    pub convergences: Vec<ConvergenceResult>,
    /// Results of points of failure detection.
    pub detections: Vec<DetectionResult>,
    /// Events on the machine that cast doubt on the whole run, a line each.
    pub doubts: Vec<String>,
    /// Number of planned points, each repetition counted.
    pub planned: usize,
    /// Reason for an early end, or else the error of the first failed point.
    pub failure: Option<RunError>,
    /// Points that could not be measured.
    pub failed: Vec<FailedPoint>,
}

/// Repetitions of a point that failed for the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedPoint {
    /// Coordinates on the axes that vary.
    pub label: String,
    /// Numbers of the repetitions, from 0.
    pub repetitions: Vec<usize>,
    /// Cause of the failure.
    pub error: String,
}

impl Finished {
    pub(super) fn new(dir: &Path, planned: usize) -> Self {
        Self {
            dir: dir.to_owned(),
            points: Vec::new(),
            epidemics: Vec::new(),
            convergences: Vec::new(),
            detections: Vec::new(),
            doubts: Vec::new(),
            planned,
            failure: None,
            failed: Vec::new(),
        }
    }

    /// Returns the number of finished points.
    pub fn count(&self) -> usize {
        self.points.len() + self.epidemics.len() + self.convergences.len() + self.detections.len()
    }

    /// Returns the results of all kinds, as in `points.jsonl`.
    pub(super) fn lines(&self) -> Vec<Json> {
        let mut lines: Vec<_> = self.points.iter().map(|point| json!(point)).collect();
        lines.extend(self.epidemics.iter().map(|epidemic| json!(epidemic)));
        lines.extend(self.convergences.iter().map(|convergence| json!(convergence)));
        lines.extend(self.detections.iter().map(|detection| json!(detection)));
        lines
    }

    /// Returns true if the run ended before all points were tried.
    pub fn ended_early(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| !failure.is_of_a_point())
    }

    /// Returns each cause of failures, after the labels of its points.
    pub fn causes(&self) -> Vec<String> {
        let mut causes: Vec<(&str, Vec<&str>)> = Vec::new();
        for FailedPoint { label, error, .. } in &self.failed {
            match causes.iter_mut().find(|(cause, _)| is_same_cause(cause, error)) {
                Some((_, labels)) if labels.contains(&label.as_str()) => {}
                Some((_, labels)) => labels.push(label),
                None => causes.push((error, vec![label])),
            }
        }
        // A cause that affects all points is not specific to any, so it needs no label.
        let spares_none = self.count() == 0 && causes.len() == 1;
        let text = |(cause, labels): (&str, Vec<&str>)| {
            let shown = labels.iter().take(MAX_LABELS).copied().collect::<Vec<_>>().join(", ");
            match labels.len().saturating_sub(MAX_LABELS) {
                _ if spares_none || shown.is_empty() => cause.to_owned(),
                0 => format!("{shown}: {cause}"),
                more => format!("{shown} and {more} more: {cause}"),
            }
        };
        causes.into_iter().map(text).collect()
    }

    pub(super) fn add_failed(&mut self, label: String, repetition: usize, error: String) {
        match self.failed.iter_mut().find(|failed| failed.label == label && is_same_cause(&failed.error, &error)) {
            Some(failed) => failed.repetitions.push(repetition),
            None => self.failed.push(FailedPoint { label, repetitions: vec![repetition], error }),
        }
    }

    /// Returns true if a point has failed too often to be tried again, and then adds the repetition to its failures.
    pub(super) fn gives_up(&mut self, label: &str, repetition: usize) -> bool {
        let failures = self.failed.iter().filter(|failed| failed.label == label);
        let gives_up = failures.map(|failed| failed.repetitions.len()).sum::<usize>() >= MAX_FAILURES;
        if gives_up && let Some(last) = self.failed.iter_mut().rfind(|failed| failed.label == label) {
            last.repetitions.push(repetition);
        }
        gives_up
    }
}

/// Failures after which a point is not tried again, because its cause is unlikely to go away.
const MAX_FAILURES: usize = 2;
/// Largest number of points named before a cause.
const MAX_LABELS: usize = 4;

/// Reason why a run or a point of it failed.
#[derive(Debug)]
pub enum RunError {
    /// A point could not be measured.
    Drive {
        /// Coordinates of the point.
        label: String,
        /// Cause.
        source: DriveError,
    },
    /// The measured history was not linearizable, so the run is invalid.
    Unsafe {
        /// Coordinates of the point.
        label: String,
        /// Violated property.
        breach: Box<Breach>,
    },
    /// The folder for logs is not a folder, or its disk cannot be written to.
    Disk {
        /// Path of the folder.
        folder: PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// A result could not be stored.
    Store(StoreError),
    /// The user stopped the run.
    Interrupted,
}

impl RunError {
    /// Returns true if the error concerns one point, so that other points can still be measured.
    pub(super) fn is_of_a_point(&self) -> bool {
        matches!(self, Self::Drive { .. } | Self::Disk { .. })
    }

    /// Returns the message without the point's label.
    pub(super) fn cause(&self) -> String {
        match self {
            Self::Drive { source, .. } => source.to_string(),
            error => error.to_string(),
        }
    }
}

impl std::fmt::Display for RunError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Drive { label, source } if label.is_empty() => source.fmt(f),
            Self::Drive { label, source } => write!(f, "{label}: {source}"),
            Self::Unsafe { label, breach } if label.is_empty() => write!(f, "invalid: {breach}"),
            Self::Unsafe { label, breach } => write!(f, "invalid: {label}: {breach}"),
            Self::Disk { folder, source } => write!(
                f,
                "cannot write logs to {}: {source}; set `storage.path` to a folder of yours, on a disk with room",
                folder.display()
            ),
            Self::Store(error) => error.fmt(f),
            Self::Interrupted => write!(f, "interrupted"),
        }
    }
}

impl std::error::Error for RunError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Drive { source, .. } => Some(source),
            Self::Unsafe { breach, .. } => Some(breach),
            Self::Disk { source, .. } => Some(source),
            Self::Store(error) => Some(error),
            Self::Interrupted => None,
        }
    }
}
