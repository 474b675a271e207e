//! Measures points that consist of trials: gossip, failure detection, and replicas that reconcile. Computed trials use
//! all cores.

use super::{Job, PointRun};
use crate::cluster::DriveError;
use crate::crdt::converge;
use crate::gossip::population::{self, SoFar};
use crate::gossip::{epidemic, hosts, swim};
use crate::host::cores;
use crate::results::warnings::{Warning, of_epidemic};
use crate::results::{
    CONVERGENCE_SCHEMA, ConvergenceResult, DETECTION_SCHEMA, Detection, DetectionResult, EPIDEMIC_SCHEMA,
    EpidemicResult,
};
use crate::spec::TransportName;

pub(super) fn epidemic(job: &mut Job<'_>) -> Result<EpidemicResult, DriveError> {
    let Job { point, point_run: PointRun { seed, repetition, .. }, interrupted, ref mut observer, .. } = *job;
    let mut is_told = false;
    let progress = &mut |so_far: SoFar| {
        observer.trials(so_far.finished, point.gossip.trials);
        if so_far.split > 0 && !std::mem::replace(&mut is_told, true) {
            observer.warn(&split_view(so_far.split, so_far.finished));
        }
    };
    let (nodes, gossip) = (point.cluster.nodes, &point.gossip);
    let (world, epidemic, real) = match point.cluster.transport {
        TransportName::Population => {
            ("population", population::epidemic(nodes, gossip, seed, cores(), interrupted, progress), None)
        }
        TransportName::Sim => {
            ("virtual", epidemic::epidemic(nodes, gossip, seed, cores(), interrupted, progress), None)
        }
        _ => {
            let (epidemic, real) = hosts::measure(point, seed, interrupted, progress)?;
            ("real", Some(epidemic), Some(real))
        }
    };
    let epidemic = epidemic.ok_or(DriveError::Interrupted)?;
    let split = epidemic.split.filter(|&split| split > 0).map(|split| split_view(split, epidemic.trials));
    Ok(EpidemicResult {
        schema: EPIDEMIC_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
        repetition,
        world: world.into(),
        seed,
        axes: point.axes(),
        warnings: split.into_iter().chain(of_epidemic(real.as_ref()).iter().map(ToString::to_string)).collect(),
        epidemic,
        real,
    })
}

fn split_view(split: usize, trials: usize) -> String {
    format!(
        "split_view: in {split} of {trials} trials the graph of who may talk to whom was not connected: some could not be \
         reached by any means"
    )
}

pub(super) fn detection(job: &mut Job<'_>) -> Result<DetectionResult, DriveError> {
    let Job { point, point_run: PointRun { seed, repetition, .. }, interrupted, .. } = *job;
    let progress = &mut |finished| job.observer.trials(finished, point.swim.trials);
    let (tally, real) = if point.is_virtual() {
        (swim::in_virtual_time(point, seed, cores(), interrupted, progress).ok_or(DriveError::Interrupted)?, None)
    } else {
        hosts::detect(point, seed, interrupted, progress).map(|(tally, real)| (tally, Some(real)))?
    };
    let detection = tally.detection();
    let mut warnings = of_epidemic(real.as_ref());
    if real.is_none() && tally.dropped_frames > 0 {
        warnings.push(Warning::DroppedFrames { frames: tally.dropped_frames });
    }
    // The warnings are shared with gossip, but SWIM sets the length of a cycle by another key.
    let warnings = warnings.iter().map(|warning| warning.to_string().replace("gossip.interval", "swim.period"));
    Ok(DetectionResult {
        schema: DETECTION_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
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

pub(super) fn convergence(job: &mut Job<'_>) -> Result<ConvergenceResult, DriveError> {
    let Job { point, point_run: PointRun { seed, repetition, .. }, interrupted, .. } = *job;
    let progress = &mut |finished| job.observer.trials(finished, point.replication.trials);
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
