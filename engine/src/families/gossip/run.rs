//! Gossip: trials in which updates spread. Computed trials use all cores.

use serde_json::Value as Json;

use super::population::{self, TrialProgress};
use super::{epidemic, hosts};
use crate::cluster::DriveError;
use crate::host::cores;
use crate::results::warnings::of_epidemic;
use crate::results::{EPIDEMIC_SCHEMA, EpidemicResult};
use crate::run::finished::{Finished, RunError};
use crate::run::job::{Job, PointRun};
use crate::run::references::References;
use crate::run::runner::Runner;
use crate::spec::{Point, TransportName};

pub(super) struct Epidemics;

impl Runner for Epidemics {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        let result = measure(&mut job).map_err(|source| RunError::of_point(job.label, source))?;
        job.dir.append_epidemic(&result)?;
        job.observer.spread(&result);
        job.finished.epidemics.push(result);
        Ok(())
    }

    fn restore(&self, _: &Point, line: Json, finished: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        serde_json::from_value(line).map(|result| finished.epidemics.push(result))
    }
}

fn measure(job: &mut Job<'_>) -> Result<EpidemicResult, DriveError> {
    let Job { point, point_run: PointRun { seed, repetition, .. }, interrupted, ref mut observer, .. } = *job;
    let mut is_told = false;
    let progress = &mut |so_far: TrialProgress| {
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
