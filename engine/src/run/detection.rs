//! Measures a point that detects failures.

use std::sync::atomic::AtomicBool;

use super::{Experiment, Finished, Measured, Observer, PointError, PointRun};
use crate::cluster::DriveError;
use crate::gossip::{hosts, swim};
use crate::host;
use crate::results::warnings::{Warning, of_epidemic};
use crate::results::{DETECTION_SCHEMA, Detection, DetectionResult, RunDir, StoreError};
use crate::spec::Point;

impl Measured for DetectionResult {
    fn store(&self, dir: &mut RunDir, _: usize, _: &str) -> Result<(), StoreError> {
        dir.append_detection(self)
    }

    fn finish(self: Box<Self>, finished: &mut Finished, observer: &mut dyn Observer) {
        observer.detected(&self);
        finished.detections.push(*self);
    }
}

/// Runs all trials of a point. Those in virtual time use as many threads as there are cores.
pub(super) fn measure_point(
    experiment: &Experiment<'_>,
    point: &Point,
    point_run: PointRun,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<DetectionResult, PointError> {
    let PointRun { seed, repetition, .. } = point_run;
    let progress = &mut |finished| observer.trials(finished, point.swim.trials);
    let measured = if point.is_virtual() {
        let tally = swim::in_virtual_time(point, seed, host::cores(), interrupted, progress);
        tally.map(|tally| (tally, None)).ok_or(DriveError::Interrupted)
    } else {
        hosts::detect(point, seed, interrupted, progress).map(|(tally, real)| (tally, Some(real)))
    };
    let (tally, real) = measured.map_err(PointError::Drive)?;
    let detection = tally.detection();
    let mut warnings = of_epidemic(real.as_ref());
    if real.is_none() && tally.dropped_frames > 0 {
        warnings.push(Warning::DroppedFrames { frames: tally.dropped_frames });
    }
    // Hosts are those of gossip, but another key gives them more time.
    let warnings = warnings.iter().map(|warning| warning.to_string().replace("gossip.interval", "swim.period"));
    Ok(DetectionResult {
        schema: DETECTION_SCHEMA.into(),
        name: experiment.spec.name().into(),
        repetition,
        world: if real.is_some() { "real" } else { "virtual" }.into(),
        seed,
        axes: point.axes(),
        warnings: warnings.chain(unfinished(&detection)).collect(),
        detection,
        real,
    })
}

fn unfinished(&Detection { unfinished, crashes, .. }: &Detection) -> Option<String> {
    (unfinished > 0).then(|| {
        format!(
            "unfinished: {unfinished} of {crashes} crashes are missing from the time until all know: their trial ended \
             first (see swim.periods_after), or no member remained"
        )
    })
}
