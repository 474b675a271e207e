//! Interface for following the progress of a run.

use std::sync::Arc;
use std::time::Duration;

use quorumbench_node::measure::live::Live;
use serde_json::Value as Json;

use crate::cluster::Phase;

/// Receives the progress of a run.
pub trait Observer {
    /// Receives findings about this machine that affect the run, a line each, before the first point.
    fn found(&mut self, _lines: &[String]) {}
    /// Reports that the trial of a started system is running, before the first point. Called every few milliseconds.
    fn system_trial(&mut self, _system: &str) {}
    /// Receives the experiment's name, and its points in the order in which they will run.
    fn plan(&mut self, _name: &str, _plan: Vec<Planned>) {}
    /// Returns the counters that clients update while they run; `None` if nobody shows them.
    fn live(&self) -> Option<Arc<Live>> {
        None
    }
    /// Reports that point `index` of `total` begins; `label` has its coordinates on the axes that vary.
    fn begin(&mut self, _index: usize, _total: usize, _label: &str) {}
    /// Reports the phase of the current point. Called every few milliseconds.
    fn phase(&mut self, _phase: Phase) {}
    /// Reports the finished trials of the current point. Called every few milliseconds.
    fn trials(&mut self, _finished: usize, _of: usize) {}
    /// Warns, before the point is finished, that its figures will be doubtful.
    fn warn(&mut self, _warning: &str) {}
    /// Reports that the point could not be measured; the run continues with the next.
    fn failed(&mut self, _why: &str) {}
    /// Receives the line of the point, once it is stored.
    fn finished(&mut self, _line: &Json) {}
    /// Reports that the ratios of the answer are known to within the share `precision`, after so many rounds. A run with
    /// `run.repetitions = "auto"` does so before it adds rounds. The precision is zero while there is none to tell.
    fn precision(&mut self, _rounds: usize, _precision: f64) {}
}

/// Point that will be run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// Coordinates, as the config writes them.
    pub axes: Vec<(String, String)>,
    /// Minimum duration.
    pub lasts: Duration,
}

/// Observer that ignores everything.
#[derive(Clone, Copy, Debug)]
pub struct NoObserver;

impl Observer for NoObserver {}

/// Returns true if two messages differ only in numbers: which replica met the cause first is chance.
pub fn is_same_cause(one: &str, other: &str) -> bool {
    let without_digits = |text: &str| text.chars().filter(|c| !c.is_ascii_digit()).collect::<String>();
    without_digits(one) == without_digits(other)
}
