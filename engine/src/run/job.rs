//! The unit of a run: one repetition of one point of an experiment.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use super::finished::Finished;
use super::references::References;
use crate::progress::Observer;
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
pub(super) struct PointRun {
    pub(super) point: usize,
    pub(super) repetition: usize,
    pub(super) seed: u64,
}

/// Repetition of a point, with all that is needed to measure and store it.
pub(super) struct Job<'a> {
    pub(super) experiment: &'a Experiment<'a>,
    pub(super) point: &'a Point,
    pub(super) point_run: PointRun,
    pub(super) label: &'a str,
    pub(super) interrupted: &'a AtomicBool,
    pub(super) observer: &'a mut dyn Observer,
    pub(super) dir: &'a mut RunDir,
    pub(super) finished: &'a mut Finished,
    pub(super) references: &'a mut References,
}
