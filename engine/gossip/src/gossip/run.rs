//! Gossip: trials in which updates spread. Simulated trials use all cores.

use std::time::Duration;

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Point, Spec, TransportName};
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::results::PointWarning;
use quorumbench_harness::runner::Runner;
use quorumbench_harness::runner::finished::{Finished, RunError};
use quorumbench_harness::runner::job::{Job, PointRun};
use quorumbench_harness::runner::references::References;
use serde::Deserialize;
use serde_json::Value as Json;

use super::keys::{INTERVAL, UPDATE_RATE};
use super::population::{Summary, TrialProgress};
use super::results::{EPIDEMIC_SCHEMA, EpidemicLine};
use super::settings::Gossip;
use super::simulation::simulate;
use super::{duration, hosts, warnings};

pub(super) struct Epidemics;

impl Runner for Epidemics {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        job.run_trials(measure)
    }

    fn restore(&self, _: &Point, line: &Json, _: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        EpidemicLine::deserialize(line).map(drop)
    }

    fn pilot(&self, point: &Point) -> Option<Duration> {
        duration::of_trials(point)
    }
}

fn measure(job: &mut Job<'_>, point: &Point) -> Result<EpidemicLine, DriveError> {
    let gossip = Gossip { percents: asked_percents(job.experiment.spec), ..Gossip::of(point) };
    let Job { point_run: PointRun { seed, repetition, .. }, interrupted, ref mut observer, .. } = *job;
    let mut is_told = false;
    let progress = &mut |so_far: TrialProgress| {
        observer.trials(so_far.finished, gossip.trials);
        if so_far.split > 0 && !std::mem::replace(&mut is_told, true) {
            observer.warn(&split_view(so_far.split, so_far.finished).to_string());
        }
    };
    let (world, Summary { epidemic, reach, timed }, costs) = match point.cluster.transport {
        TransportName::Population => ("population", simulate(point, &gossip, seed, interrupted, progress)?, None),
        TransportName::Sim => ("virtual", simulate(point, &gossip, seed, interrupted, progress)?, None),
        _ => {
            let (summary, costs) = hosts::measure_with_costs(point, &gossip, seed, interrupted, progress)?;
            ("real", summary, Some(costs))
        }
    };
    let (real, hosts) = costs.map_or((None, None), |costs| (Some(costs.real), costs.machines));
    let timed = timed.at_update_rate(&gossip, point.get(&UPDATE_RATE));
    let mut warnings = warnings::warnings(point, real.as_ref());
    warnings.extend(warnings::nic_too_slow(point, &timed));
    let split = epidemic.split.filter(|&split| split > 0).map(|split| split_view(split, epidemic.trials));
    let clocks = hosts.as_ref().and_then(|hosts| hosts.warning(gossip.interval, &INTERVAL));
    let warnings: Vec<_> = split.into_iter().chain(warnings).chain(clocks).collect();
    Ok(EpidemicLine {
        schema: EPIDEMIC_SCHEMA.into(),
        name: job.experiment.spec.name().into(),
        repetition,
        world: world.into(),
        seed,
        axes: point.axes(),
        warnings,
        epidemic,
        real,
        reach: Some(reach),
        timed: Some(timed),
        hosts,
    })
}

/// Returns the percentages of the nodes that the question and the SLO name, and that no table lists.
fn asked_percents(spec: &Spec) -> Vec<f64> {
    let slo = spec.slo().unwrap_or_default();
    let limited = slo.split(',').filter_map(|condition| Metric::named(condition.split(['<', '>']).next()?));
    let asked = spec.metrics().iter().copied().chain(limited);
    asked.filter_map(|metric| metric.percent_of_nodes()?.parse().ok()).collect()
}

fn split_view(split: usize, trials: usize) -> PointWarning {
    warnings::SPLIT_VIEW.warn(format!(
        "in {split} of {trials} trials the overlay was not connected, so some nodes could not be \
         reached at all"
    ))
}
