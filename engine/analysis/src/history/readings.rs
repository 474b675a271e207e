//! Reads one value for each point of a run.

use std::collections::BTreeMap;

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::metrics::Combine;
use quorumbench_harness::diagnosis::warnings::BUSY_MACHINE;
use quorumbench_harness::results::{Coordinates, PointWarning, StoredRun, WORLD, counter_of};
use quorumbench_machines::host::Interference;
use serde::Deserialize;
use serde_json::Value as Json;

use super::series::RunValue;
use crate::compare::gate::worst_case;
use crate::compare::lower_bounds::is_lower_bound;
use crate::compare::statistics::{median, ratio};
use crate::compare::{Design, failed_share, gated_value, is_exact, share_metric};
use crate::estimate::Estimate;
use crate::lists::grouped;
use crate::max_throughput_of_runs::{HIGHEST_RATE, MaxThroughputs};
use crate::points::RATE;
use crate::safety::acknowledges_early;
use crate::verdict::DOUBLING;
use quorumbench_config::spec::metrics::Metric;

/// Returns the values of a metric in a run, each with its point. The throughput of a searched curve is its highest rate.
pub(super) fn readings<'a>(
    run: &'a StoredRun,
    number: usize,
    max_throughputs: &'a MaxThroughputs,
    metric: Metric,
) -> Vec<(&'a Coordinates, Reading<'a>)> {
    let mut readings = Vec::new();
    let metric = if is_share_of_failures(run, metric) { share_metric() } else { metric };
    let is_of_curves = metric.name == "throughput" && !max_throughputs.0.is_empty();
    for (curve, max_throughput) in max_throughputs.0.iter().filter(|_| is_of_curves) {
        readings.push((
            curve,
            Reading::new(run, HIGHEST_RATE, &Vec::from_iter(&max_throughput.lines), max_throughput.value()),
        ));
    }
    for (point, lines) in run.points.iter().filter(|(point, _)| !is_of_curves || !point.contains_key(RATE)) {
        if metric.is_counted() {
            let sources = grouped(lines, |line| counter_of(line));
            readings
                .extend(sources.iter().filter_map(|(_, lines)| Some((point, Reading::counted(run, metric, lines)?))));
        } else {
            readings.extend(Reading::measured(run, metric, lines).map(|reading| (point, reading)));
        }
    }
    readings.iter_mut().for_each(|(point, reading)| (reading.number, reading.point) = (number, point));
    readings
}

/// Returns true for the errors of a measured program, which `compare` judges by their share too. Their sum would grow with the
/// repetitions, and with the speed of the build.
fn is_share_of_failures(run: &StoredRun, metric: Metric) -> bool {
    metric.place == share_metric().place && run.manifest.get("program").is_some()
}

/// Returns the value of each repetition, such that their sum or their median is that of the run.
fn values_of<'a>(
    run: &StoredRun,
    metric: Metric,
    lines: &[&'a Json],
    value: fn(Metric, &Json) -> Option<f64>,
) -> Vec<(&'a Json, f64)> {
    let of_line = |&line: &&'a Json| {
        let value = if is_share_of_failures(run, metric) {
            failed_share(line)? / lines.len() as f64
        } else {
            value(metric, line)?
        };
        Some((line, value))
    };
    lines.iter().filter_map(of_line).collect()
}

/// Takes the value from each reading with early acknowledgements, in a series that once had none, unless that change was accepted. Such a run
/// fails, and its speed sets no standard.
pub(super) fn void_early_acknowledgements(readings: &mut [Reading<'_>], accepted: Option<usize>) {
    let mut must_wait = false;
    for reading in readings {
        if !reading.acknowledges_early {
            must_wait = true;
        } else if Some(reading.number) <= accepted {
            must_wait = false;
        } else if must_wait {
            reading.value = f64::NAN;
            reading.pair = reading.pair.map(|pair| Pair { ratio: f64::NAN, ..pair });
        }
    }
}

/// Value of a series, with its run.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub(super) struct Reading<'a> {
    pub(super) run: &'a StoredRun,
    /// Number of the run among all.
    pub(super) number: usize,
    pub(super) point: &'a Coordinates,
    pub(super) metric: Metric,
    /// Result line of the first repetition.
    pub(super) line: &'a Json,
    /// Not finite if the run has no result.
    pub(super) value: f64,
    /// If others took much of the cores' time in all repetitions, the greatest ratio to a quiet run that this explains.
    pub(super) disturbance: Option<f64>,
    /// True for a count on which the repetitions agree.
    pub(super) is_exact: bool,
    /// True if the run or its clients gave up waiting, so that the true value is larger.
    pub(super) is_lower_bound: bool,
    /// False for the downtime of a run that noticed no fault.
    pub(super) is_listed: bool,
    /// True if the system acknowledged writes before it replicated them.
    pub(super) acknowledges_early: bool,
    /// Share of the commands that failed.
    pub(super) failed: f64,
    pub(super) pair: Option<Pair<'a>>,
}

/// Comparison of a reading with a reference build that was measured in turn with it.
#[derive(Clone, Copy)]
pub(super) struct Pair<'a> {
    /// Commit of the reference.
    pub(super) commit: &'a str,
    /// Number of the last run of that commit so far.
    pub(super) measured_in: Option<usize>,
    /// Value of the reference.
    pub(super) base: f64,
    /// Median ratio of the repetitions to those of the reference.
    pub(super) ratio: f64,
    /// The most favourable ratio at 99.9 % confidence, by the sign test; `None` with fewer than ten repetitions.
    pub(super) bound: Option<f64>,
    /// The least favourable ratio at that confidence.
    pub(super) worst: Option<f64>,
    /// True if the pairs rule out a doubling, as they must for `compare`.
    pub(super) rules_out_doubling: bool,
}

impl<'a> Pair<'a> {
    /// Returns `None` if the reading does not depend on the machine's speed, or the reference has no result for it.
    pub(super) fn of(
        reading: &Reading<'_>,
        point: &Coordinates,
        reference: &'a StoredRun,
        measured_in: Option<usize>,
    ) -> Option<Self> {
        let metric = reading.metric;
        let by_repetition = |run: &StoredRun| -> Option<BTreeMap<u64, f64>> {
            let values = values_of(run, metric, &Vec::from_iter(run.points.get(point)?), Metric::rank_value);
            Some(
                values.into_iter().filter_map(|(line, value)| Some((line["repetition"].as_u64()?, value))).insert_all(),
            )
        };
        let (old, new) = (by_repetition(reference)?, by_repetition(reading.run)?.into_iter());
        let (old, new): (Vec<f64>, Vec<f64>) =
            new.filter_map(|(repetition, new)| Some((*old.get(&repetition)?, new))).unzip();
        let mut ratios: Vec<f64> = old.iter().zip(&new).map(|(&old, &new)| ratio(old, new)).collect();
        let base = Estimate::of(metric, old.clone())?.value;
        if !reading.is_timed() || metric.is_void(base) || is_lower_bound(reference, metric, &reference.points[point]) {
            return None;
        }
        let (_, interval) = Design::Pairs.ratio(&old, &new);
        let rules_out_doubling = worst_case(Design::Pairs, metric, old.len(), interval) < DOUBLING;
        let ratio = match metric.combine {
            Combine::Median => median(&ratios),
            Combine::Sum | Combine::Worst => ratio(base, Estimate::of(metric, new)?.value),
        };
        ratios.shared_sort_by(
            |one, other| if metric.more_is_better { other.total_cmp(one) } else { one.total_cmp(other) },
        );
        let count = ratios.len() as f64;
        let spare = count - BOUND_DEVIATIONS * count.sqrt();
        let rank = (spare > 0.0).then_some(((spare - 1.0) / 2.0) as usize);
        let bound = rank.map(|rank| ratios[rank]);
        let worst = rank.map(|rank| ratios[ratios.len() - 1 - rank]);
        Some(Self { commit: &reference.commit, measured_in, base, ratio, bound, worst, rules_out_doubling })
    }
}

/// Standard deviations that a normal variable exceeds once in 1,000 times.
const BOUND_DEVIATIONS: f64 = 3.09;

impl<'a> Reading<'a> {
    fn new(run: &'a StoredRun, metric: Metric, lines: &[&'a Json], value: f64) -> Self {
        let ratios = lines.iter().map(|line| disturbance(line).filter(|_| !metric.is_count()));
        let disturbance = ratios.reduce(|one, other| Some(one?.max(other?))).flatten();
        Self {
            run,
            number: 0,
            point: const { &Coordinates::new() },
            metric,
            line: lines[0],
            value,
            disturbance,
            is_exact: false,
            is_lower_bound: false,
            is_listed: true,
            acknowledges_early: acknowledges_early(lines.iter().copied()),
            failed: failed(run, lines),
            pair: None,
        }
    }

    fn counted(run: &'a StoredRun, metric: Metric, lines: &[&'a Json]) -> Option<Self> {
        let values: Vec<f64> = lines.iter().filter_map(|line| metric.of(line)).collect();
        (!values.is_empty())
            .then(|| Self { is_exact: is_exact(&values), ..Self::new(run, metric, lines, median(&values)) })
    }

    /// Takes the repetitions that were not disturbed, if there are any. A count takes all.
    fn measured(run: &'a StoredRun, metric: Metric, lines: &'a [Json]) -> Option<Self> {
        let quiet: Vec<&Json> = lines.iter().filter(|line| metric.is_count() || disturbance(line).is_none()).collect();
        let lines = if quiet.is_empty() { lines.iter().collect() } else { quiet };
        let values = values_of(run, metric, &lines, gated_value).into_iter().map(|(_, value)| value);
        let value = Estimate::of(metric, values.collect())?.value;
        Some(Self {
            is_lower_bound: is_lower_bound(run, metric, lines.iter().copied()),
            is_listed: lines.iter().any(|line| metric.rank_value(line).is_some()),
            ..Self::new(run, metric, &lines, value)
        })
    }

    /// Returns true for a figure of a wall clock.
    pub(super) fn is_timed(&self) -> bool {
        self.line[WORLD] == "real" && !self.metric.is_counted()
    }

    pub(super) fn stored(&self) -> RunValue {
        RunValue { started: self.run.started().into(), commit: self.run.commit.clone(), value: self.value }
    }
}

/// Returns the greatest ratio to a quiet run that others explain, if they took much of the cores' time.
fn disturbance(line: &Json) -> Option<f64> {
    if PointWarning::text_in(line, BUSY_MACHINE).is_some() {
        return Some(MAX_DISTURBANCE);
    }
    // Measured programs have no warnings about the machine.
    let taken = Interference::deserialize(&line["interference"]).ok().filter(Interference::is_much)?;
    let share = (taken.others_share + taken.stolen_share).min(1.0);
    Some(((1.0 + share) / (1.0 - share)).min(MAX_DISTURBANCE))
}

const MAX_DISTURBANCE: f64 = 20.0;

/// Returns the share of commands that a measured program failed; 0 for other runs, which count the time of such commands.
fn failed(run: &StoredRun, lines: &[&Json]) -> f64 {
    let lines = lines.iter().filter(|_| run.manifest.get("program").is_some());
    let shares: Vec<f64> = lines.filter_map(|line| failed_share(line)).collect();
    shares.iter().sum::<f64>() / shares.len().max(1) as f64
}
