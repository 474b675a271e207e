//! Gossip: trials in which updates spread. Computed trials use all cores.

use serde_json::Value as Json;

use super::keys::INTERVAL;
use super::population::{self, TrialProgress};
use super::results::EpidemicLine;
use super::{epidemic, hosts};
use crate::cluster::DriveError;
use crate::host::cores;
use crate::results::warnings::{Warning, of_epidemic};
use crate::results::{EPIDEMIC_SCHEMA, EpidemicResult, TrialsLine};
use crate::runner::Runner;
use crate::runner::finished::{Finished, RunError};
use crate::runner::job::{Job, PointRun};
use crate::runner::references::References;
use crate::spec::{Point, TransportName};

pub(super) struct Epidemics;

impl Runner for Epidemics {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        let line = measure(&mut job).map_err(|source| RunError::of_point(job.label, source))?;
        job.dir.append_trials(&line)?;
        job.observer.spread(&line.result.result);
        job.finished.epidemics.push(line.result.result);
        Ok(())
    }

    fn restore(&self, _: &Point, line: Json, finished: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        serde_json::from_value(line).map(|result| finished.epidemics.push(result))
    }
}

fn measure(job: &mut Job<'_>) -> Result<TrialsLine<EpidemicLine>, DriveError> {
    let Job { point, point_run: PointRun { seed, repetition, .. }, interrupted, ref mut observer, .. } = *job;
    let mut is_told = false;
    let progress = &mut |so_far: TrialProgress| {
        observer.trials(so_far.finished, point.gossip.trials);
        if so_far.split > 0 && !std::mem::replace(&mut is_told, true) {
            observer.warn(&split_view(so_far.split, so_far.finished));
        }
    };
    let (nodes, gossip) = (point.cluster.nodes, &point.gossip);
    let mut warnings = Vec::new();
    let (world, epidemic, costs) = match point.cluster.transport {
        TransportName::Population => {
            ("population", population::with_reach(nodes, gossip, seed, cores(), interrupted, progress), None)
        }
        TransportName::Sim if point.gossips_over_links() => {
            let (epidemic, frames) = hosts::in_virtual_time(point, seed, cores(), interrupted, progress).unzip();
            warnings.extend(frames.filter(|&frames| frames > 0).map(|frames| Warning::DroppedFrames { frames }));
            ("virtual", epidemic, None)
        }
        TransportName::Sim => {
            ("virtual", epidemic::with_reach(nodes, gossip, seed, cores(), interrupted, progress), None)
        }
        _ => {
            let (epidemic, costs) = hosts::measure_with_costs(point, seed, interrupted, progress)?;
            ("real", Some(epidemic), Some(costs))
        }
    };
    let (epidemic, reach) = epidemic.ok_or(DriveError::Interrupted)?;
    let (real, hosts) = costs.map_or((None, None), |costs| (Some(costs.real), costs.machines));
    warnings.extend(of_epidemic(real.as_ref()));
    let split = epidemic.split.filter(|&split| split > 0).map(|split| split_view(split, epidemic.trials));
    let clocks = hosts.as_ref().and_then(|hosts| hosts.warning(gossip.interval, &INTERVAL));
    let result = EpidemicResult {
        schema: EPIDEMIC_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
        repetition,
        world: world.into(),
        seed,
        axes: point.axes(),
        warnings: split.into_iter().chain(warnings.iter().map(ToString::to_string)).chain(clocks).collect(),
        epidemic,
        real,
    };
    Ok(TrialsLine { result: EpidemicLine { result, reach: Some(reach) }, hosts })
}

fn split_view(split: usize, trials: usize) -> String {
    format!(
        "split_view: in {split} of {trials} trials the overlay was not connected, so some nodes could not be \
         reached at all"
    )
}
