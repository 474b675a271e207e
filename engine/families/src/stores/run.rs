//! CRDTs and databases: trials in which replicas reconcile. Simulated trials use all cores.

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::runner::Runner;
use quorumbench_harness::runner::finished::{Finished, RunError};
use quorumbench_harness::runner::job::{Job, PointRun};
use quorumbench_harness::runner::references::References;
use quorumbench_machines::host::cores;
use serde::Deserialize;
use serde_json::Value as Json;

use super::crdt::converge;
use super::results::{CONVERGENCE_SCHEMA, ConvergenceResult};

pub(super) struct Reconciliation;

impl Runner for Reconciliation {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        job.run_trials(measure)
    }

    fn restore(&self, _: &Point, line: &Json, _: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        ConvergenceResult::deserialize(line).map(drop)
    }
}

fn measure(job: &mut Job<'_>, point: &Point) -> Result<ConvergenceResult, DriveError> {
    let Job { point_run: PointRun { seed, repetition, .. }, interrupted, .. } = *job;
    let (_, trials) = point.trials();
    let progress = &mut |finished| job.observer.trials(finished, trials);
    Ok(ConvergenceResult {
        schema: CONVERGENCE_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
        repetition,
        world: "virtual".into(),
        seed,
        axes: point.axes(),
        convergence: converge(point, seed, cores(), interrupted, progress).ok_or(DriveError::Interrupted)?,
    })
}
