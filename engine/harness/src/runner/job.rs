//! The unit of a run: one repetition of one point of an experiment.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use super::finished::Finished;
use super::observer::Observer;
use super::references::References;
use crate::results::RunDir;
use crate::spec::{Point, Spec};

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
#[doc(hidden)]
pub struct PointRun {
    pub point: usize,
    pub repetition: usize,
    pub seed: u64,
}

/// Repetition of a point, with all that is needed to measure and store it.
#[doc(hidden)]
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
}
