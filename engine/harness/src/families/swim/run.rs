//! Failure detection: trials in which members crash. Simulated trials use all cores.

use serde_json::Value as Json;

use super::hosts;
use super::keys::PERIOD;
use super::results::DetectionLine;
use super::virtual_time::in_virtual_time;
use crate::cluster::DriveError;
use crate::diagnosis::warnings::{Warning, of_epidemic};
use crate::host::cores;
use crate::results::{DETECTION_SCHEMA, Detection, DetectionResult, PointWarning, TrialsLine};
use crate::runner::Runner;
use crate::runner::finished::{Finished, RunError};
use crate::runner::job::{Job, PointRun};
use crate::runner::references::References;
use crate::spec::Point;

pub(super) struct FailureDetection;

impl Runner for FailureDetection {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        let line = job.with_enough_trials(measure)?;
        job.dir.append_line(&line)?;
        let result = line.result.result;
        job.observer.detected(&result);
        job.finished.detections.push(result);
        Ok(())
    }

    fn restore(&self, _: &Point, line: Json, finished: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        serde_json::from_value(line).map(|result| finished.detections.push(result))
    }
}

fn measure(job: &mut Job<'_>, point: &Point) -> Result<TrialsLine<DetectionLine>, DriveError> {
    let Job { point_run: PointRun { seed, repetition, .. }, interrupted, .. } = *job;
    let progress = &mut |finished| job.observer.trials(finished, point.swim.trials);
    let (tally, costs) = if point.is_virtual() {
        (in_virtual_time(point, seed, cores(), interrupted, progress).ok_or(DriveError::Interrupted)?, None)
    } else {
        hosts::detect(point, seed, interrupted, progress).map(|(tally, costs)| (tally, Some(costs)))?
    };
    let (real, hosts) = costs.map_or((None, None), |costs| (Some(costs.real), costs.machines));
    let (detection, healing, joining) = (tally.detection(), tally.healing(), tally.joining());
    let mut warnings = of_epidemic(real.as_ref());
    if real.is_none() && tally.dropped_frames > 0 {
        warnings.push(Warning::DroppedFrames { frames: tally.dropped_frames });
    }
    let warnings = warnings.iter().map(|warning| warning.with_interval(&PERIOD));
    let clocks = hosts.as_ref().and_then(|hosts| hosts.warning(point.swim.period, &PERIOD));
    let warnings: Vec<_> = warnings.chain(clocks).chain(unfinished(&detection)).collect();
    let result = DetectionResult {
        schema: DETECTION_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
        repetition,
        world: if real.is_some() { "real" } else { "virtual" }.into(),
        seed,
        axes: point.axes(),
        warnings: PointWarning::to_stored(&warnings),
        detection,
        real,
    };
    Ok(TrialsLine { result: DetectionLine { result, timed: Some(tally.timed()), healing, joining }, hosts })
}

fn unfinished(&Detection { unfinished, crashes, .. }: &Detection) -> Option<PointWarning> {
    (unfinished > 0).then(|| {
        super::warnings::UNFINISHED.warn(format!(
            "{unfinished} of {crashes} crashes are missing from the time until all members knew: their \
             trial ended first (see swim.periods_after), or no member remained"
        ))
    })
}
