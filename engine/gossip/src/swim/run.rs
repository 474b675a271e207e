//! Failure detection: trials in which members crash. Simulated trials use all cores.

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::diagnosis::rules::trials::{missed_cycles, of_trials};
use quorumbench_harness::runner::Runner;
use quorumbench_harness::runner::finished::{Finished, RunError};
use quorumbench_harness::runner::job::{Job, PointRun};
use quorumbench_harness::runner::references::References;
use quorumbench_machines::host::cores;
use serde::Deserialize;
use serde_json::Value as Json;

use super::hosts;
use super::keys::PERIOD;
use super::results::{DETECTION_SCHEMA, DetectionLine};
use super::settings::Swim;
use super::virtual_time::in_virtual_time;

pub(super) struct FailureDetection;

impl Runner for FailureDetection {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        job.run_trials(measure)
    }

    fn restore(&self, _: &Point, line: &Json, _: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        DetectionLine::deserialize(line).map(drop)
    }
}

fn measure(job: &mut Job<'_>, point: &Point) -> Result<DetectionLine, DriveError> {
    let swim = Swim::of(point);
    let Job { point_run: PointRun { seed, repetition, .. }, interrupted, .. } = *job;
    let progress = &mut |finished| job.observer.trials(finished, swim.trials);
    let (tally, costs) = if point.is_virtual() {
        (in_virtual_time(point, seed, cores(), interrupted, progress).ok_or(DriveError::Interrupted)?, None)
    } else {
        hosts::detect(point, seed, interrupted, progress).map(|(tally, costs)| (tally, Some(costs)))?
    };
    let (real, hosts) = costs.map_or((None, None), |costs| (Some(costs.real), costs.machines));
    let (detection, healing, joining) = (tally.detection(), tally.healing(), tally.joining());
    let mut warnings = match &real {
        Some(real) => of_trials(real).into_iter().chain(missed_cycles(real, &PERIOD)).collect(),
        None => Vec::new(),
    };
    let clocks = hosts.as_ref().and_then(|hosts| hosts.warning(swim.period, &PERIOD));
    warnings.extend(clocks);
    Ok(DetectionLine {
        schema: DETECTION_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
        repetition,
        world: if real.is_some() { "real" } else { "virtual" }.into(),
        seed,
        axes: point.axes(),
        warnings,
        detection,
        real,
        timed: Some(tally.timed()),
        healing,
        joining,
        hosts,
    })
}
