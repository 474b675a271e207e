//! The interface between a run and a kind of experiment.

use serde_json::Value as Json;

use self::finished::{Finished, RunError};
use self::job::Job;
use self::references::References;
use crate::spec::Point;

pub mod finished;
pub mod job;
pub mod observer;
pub mod references;

/// A kind of experiment: how its points are measured and stored.
pub trait Runner: Sync {
    /// Measures a repetition of a point, stores the result, and reports it to the observer.
    fn run(&self, job: Job<'_>) -> Result<(), RunError>;

    /// Adds the stored result of `point` to a run that is resumed.
    fn restore(
        &self,
        point: &Point,
        line: Json,
        finished: &mut Finished,
        references: &mut References,
    ) -> serde_json::Result<()>;
}
