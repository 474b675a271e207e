//! Outcome of a run: its points, failed points, and the reason for an early end.

use std::io;
use std::path::{Path, PathBuf};

use quorumbench_config::text::prefix;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::observer::is_same_cause;
use crate::check::witness::WitnessViolation;
use crate::cluster::DriveError;
use crate::results::StoreError;

/// Completely or partly finished run, stored on disk.
#[derive(Debug, Default)]
pub struct Finished {
    /// Folder of the run.
    pub dir: PathBuf,
    /// The lines of `points.jsonl`, in the order in which their points were run.
    pub stored: Vec<Json>,
    /// Events on the machine that cast doubt on the whole run, a line each.
    pub doubts: Vec<String>,
    /// Number of planned points, each repetition counted.
    pub planned: usize,
    /// Reason for an early end, or else the error of the first failed point.
    pub failure: Option<RunError>,
    /// Points that could not be measured.
    pub failed: Vec<FailedPoint>,
    /// Line of the point that was measured last, if it could not be stored.
    pub unstored: Option<Json>,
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
    pub fn new(dir: &Path, planned: usize) -> Self {
        Self { dir: dir.to_owned(), planned, ..Self::default() }
    }

    /// Returns the number of finished points.
    pub fn count(&self) -> usize {
        self.stored.len()
    }

    /// Returns the lines of all measured points, stored or not.
    pub fn lines(&self) -> Vec<Json> {
        self.stored.iter().chain(&self.unstored).cloned().collect()
    }

    /// Returns true if the run ended before all points were tried.
    pub fn ended_early(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| !failure.is_of_a_point())
    }

    /// Returns the reason why points are missing.
    pub fn error(&self) -> Option<String> {
        let failure = self.failure.as_ref()?;
        Some(if failure.is_of_a_point() { self.causes().join("; ") } else { failure.to_string() })
    }

    /// Returns the violation that a check has found, after the label of its point.
    pub fn violation(&self) -> Option<String> {
        let Some(RunError::Unsafe { label, breach }) = &self.failure else { return None };
        Some(format!("{}{breach}", prefix(label)))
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

    pub fn add_failed(&mut self, label: String, repetition: usize, error: String) {
        match self.failed.iter_mut().find(|failed| failed.label == label && is_same_cause(&failed.error, &error)) {
            Some(failed) => failed.repetitions.push(repetition),
            None => self.failed.push(FailedPoint { label, repetitions: vec![repetition], error }),
        }
    }

    /// Returns true if a point has failed too often to be tried again, and then adds the repetition to its failures.
    pub fn gives_up(&mut self, label: &str, repetition: usize) -> bool {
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
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)]
pub enum RunError {
    /// The point with the coordinates in `label` could not be measured.
    #[error("{}{source}", prefix(label))]
    Drive { label: String, source: DriveError },
    /// The measured history was not linearizable, so the run is invalid.
    #[error("invalid: {}{breach}", prefix(label))]
    Unsafe {
        label: String,
        #[source]
        breach: Box<WitnessViolation>,
    },
    #[error(
        "cannot write logs to {folder}: {source}; set `storage.path` to a folder of yours, on a disk with room (or \
         `folder`, if a file of hosts has that)"
    )]
    Disk { folder: PathBuf, source: io::Error },
    #[error("{0}")]
    Store(#[from] StoreError),
    #[error("interrupted")]
    Interrupted,
}

impl RunError {
    pub fn of_point(label: &str, source: DriveError) -> Self {
        match source {
            DriveError::Interrupted => Self::Interrupted,
            source => Self::Drive { label: label.into(), source },
        }
    }

    /// Returns true if the error concerns one point, so that other points can still be measured.
    pub fn is_of_a_point(&self) -> bool {
        matches!(self, Self::Drive { .. } | Self::Disk { .. })
    }

    /// Returns the message without the point's label.
    pub fn cause(&self) -> String {
        match self {
            Self::Drive { source, .. } => source.to_string(),
            error => error.to_string(),
        }
    }
}
