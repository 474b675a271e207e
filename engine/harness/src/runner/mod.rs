//! The interface between a run and a kind of experiment.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_config::spec::Point;
use serde_json::Value as Json;

use self::finished::{Finished, RunError};
use self::job::Job;
use self::references::References;
use crate::cluster::DriveError;
use crate::results::PointRecord;

pub mod finished;
pub mod job;
pub mod observer;
pub mod parallel;
pub mod references;

/// A kind of experiment: how its points are measured and stored.
pub trait Runner: Sync {
    /// Measures a repetition of a point, stores the result, and reports it to the observer.
    fn run(&self, job: Job<'_>) -> Result<(), RunError>;

    /// Checks the stored line of `point` in a run that is resumed, and recovers what later points need of it.
    fn restore(
        &self,
        point: &Point,
        line: &Json,
        finished: &mut Finished,
        references: &mut References,
    ) -> serde_json::Result<()>;

    /// Returns its own way to probe a curve; `None` if clients and a cluster do that.
    fn prober(&self) -> Option<&dyn Prober> {
        None
    }

    /// Times a small sample of a simulated point. Returns how long the whole point would take on this machine.
    fn pilot(&self, _: &Point) -> Option<Duration> {
        None
    }
}

/// The probes that find the max throughput of a curve without clients.
pub trait Prober {
    /// Returns a first guess at the max throughput.
    fn guess(&self, point: &Point) -> f64;

    /// Measures a point without storing it, and calls `progress` every few milliseconds.
    fn probe(
        &self,
        point: &Point,
        seed: u64,
        interrupted: &AtomicBool,
        progress: &mut dyn FnMut(),
    ) -> Result<PointRecord, DriveError>;
}
