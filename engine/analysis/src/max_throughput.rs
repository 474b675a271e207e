//! The max throughput of a curve: an estimate with an interval, and no step of the ladder.
//!
//! A cluster that is offered more than it can take answers at its max throughput. So each window at such a rate measures it, and
//! tells far more than a window that only passes or fails. That does not hold for a cluster that collapses under overload, or fails
//! commands long before it is saturated. The estimate is then the highest sustained rate, and its interval ends at the next rate.
//!
//! A machine may get faster during a run, and then sustain the rate that overloaded it at first. A higher rate takes over the further
//! rounds then. The windows of both count, so that each curve keeps one window of each round.

use std::ops::RangeInclusive;

use quorumbench_config::spec::MIN_ROUNDS;
use quorumbench_config::spec::metrics::{Metric, Scale, more};
use quorumbench_harness::results::{Resource, Shortfall};

use super::curves::{Curve, Step, TWO_STEPS};
use super::estimate::Estimate;
use super::lists::{bounds, median};
use super::points::contenders;
use super::ratios::LogSample;

/// The metric of a whole curve. No line has it.
pub(super) const MAX_THROUGHPUT: Metric =
    more("max-throughput", "/max_throughput", Scale::PerSecond, "highest sustained throughput");
/// The same for the highest rate that meets an SLO.
pub(super) const SLO_RATE: Metric = more("slo-rate", "/slo_rate", Scale::PerSecond, "rate that meets the SLO");

impl<'a> Curve<'a> {
    /// Returns the max throughput; `None` if no rate was sustained. It has no interval if it is only a lower bound.
    ///
    /// If the overloaded windows complete less than the highest sustained rate, that rate is the value, and the
    /// interval reaches down to what they completed. With ten overloaded windows or more, such a rate needs ten of its
    /// own to count.
    pub(super) fn max_throughput(&self) -> Option<Estimate> {
        let highest = self.highest_sustained()?.rate;
        if self.limit() != Some(Shortfall::Cluster) {
            return Some(Estimate::without_values(highest, None));
        }
        let bracket = [highest, self.past_max_throughput()[0].rate];
        // Windows that complete far less than a sustained rate have met a stall, and say nothing about the maximum.
        let Some(estimate) = self.overloaded_throughput().filter(|it| it.value * MEASURED_TOLERANCE >= highest) else {
            return Some(Estimate::without_values(highest, Some(bracket)));
        };
        let [low, high] = match LogSample::of(&estimate.values) {
            Some(logs) => logs.interval(),
            // The only noise in a single simulated window is the Poisson error of its count.
            None if self.lightest().is_simulated() && estimate.values.len() == 1 => {
                let commands = estimate.value * self.saturated()?.point().results[0].window_ns as f64 / 1e9;
                [-1.0, 1.0].map(|sign| estimate.value * (sign * 1.96 / commands.sqrt()).exp())
            }
            None => bracket,
        };
        let high = high.max(estimate.value * (1.0 + self.unanswered_writes()));
        // Student's interval of two or three seeds can be far wider than the sustained and the overloaded rate allow.
        let [low, high] = match self.saturated() {
            Some(step) if self.lightest().is_simulated() => {
                [low.max(highest / SIMULATED_TOLERANCE), high.min(step.rate.max(estimate.value * ONE_STEP))]
            }
            _ => [low, high],
        };
        let high = high.max(estimate.value).max(highest);
        // A short window may complete less than a rate that other windows have sustained.
        let value = estimate.value.max(highest);
        Some(Estimate { value, interval: Some([low.min(estimate.value), high]), ..estimate })
    }

    /// Returns the most by which a window underrates a disk, as a share. An overloaded disk writes all that waits at once, so its
    /// writes grow, and much of its work is not answered yet when the window ends.
    pub(super) fn unanswered_writes(&self) -> f64 {
        let is_disk = self.bottleneck().is_some_and(|bottleneck| bottleneck.resource == Resource::Disk);
        let Some(step) = self.saturated().filter(|_| is_disk) else { return 0.0 };
        let shares = step.results().map(|result| result.response_ns.p50 as f64 / result.window_ns as f64);
        median(&shares.collect::<Vec<_>>()).unwrap_or_default()
    }

    /// Returns the step whose windows measure the max throughput, if any does.
    pub(super) fn saturated(&self) -> Option<&Step<'a>> {
        self.steps.get(self.saturated?)
    }

    /// Finds the step that measures the max throughput. Its many windows overrule the few of other steps: a higher rate counts as
    /// not sustained if only a few windows sustained it, and a failed step counts as limited by the cluster.
    pub(super) fn with_max_throughput(mut self) -> Self {
        self.saturated = self.find_saturated();
        let Some(max) = self.overloaded_throughput() else { return self };
        let is_known = max.values.len() >= MIN_ROUNDS;
        if self.lightest().is_simulated() && !is_known {
            return self;
        }
        let is_cluster_limited = if is_known {
            [self.limit(), self.saturated().and_then(|step| step.shortfall)].contains(&Some(Shortfall::Cluster))
        } else {
            // A lower bound gets no further rounds, so one stall of the generator in the first three must not make it one.
            self.lightest().has_auto_repetitions
                && self.past_max_throughput().iter().any(|step| step.shortfall == Some(Shortfall::Cluster))
        };
        if is_cluster_limited {
            for index in 1..self.steps.len() {
                let step = &self.steps[index];
                let is_proven = step.results().count() >= MIN_ROUNDS && self.is_refined(step);
                if is_known && step.rate > max.value && !is_proven || !step.holds() {
                    self.steps[index].shortfall = Some(Shortfall::Cluster);
                }
            }
        }
        self
    }

    /// Returns the throughput of the windows that measure the max throughput.
    fn overloaded_throughput(&self) -> Option<Estimate> {
        let saturated = self.saturated?;
        let first_rounds = self.first_rounds() as u64;
        let has_windows = |&(index, step): &(usize, &Step<'_>)| index == saturated || self.has_further_rounds(step);
        let mut lines = Vec::new();
        for (_, step) in self.steps[..=saturated].iter().enumerate().filter(has_windows) {
            // The first rounds of a step that took over were measured later than those of the other curves.
            let from = if lines.is_empty() { 0 } else { first_rounds };
            let all = step.points.iter().flat_map(|point| &point.lines);
            lines.extend(all.filter(|line| line["repetition"].as_u64().unwrap_or_default() >= from));
        }
        Estimate::of_lines(Metric::known("throughput"), lines)
    }

    fn find_saturated(&self) -> Option<usize> {
        let highest = self.highest_sustained()?;
        if self.past_max_throughput().is_empty() || !self.lightest().results[0].faults.is_empty() {
            None
        } else if self.lightest().is_simulated() {
            self.simulated_overload(highest)
        } else {
            self.measured_overload(highest)
        }
    }

    fn simulated_overload(&self, highest: &Step<'_>) -> Option<usize> {
        let past = self.past_max_throughput();
        let index = self.first_saturated(past);
        let throughput = median(&self.early_throughputs(&past[index..=index]))?;
        let agrees =
            (highest.rate / SIMULATED_TOLERANCE..=past[index].rate * SIMULATED_TOLERANCE).contains(&throughput);
        agrees.then_some(self.steps.len() - past.len() + index)
    }

    fn measured_overload(&self, highest: &Step<'_>) -> Option<usize> {
        let (past, rough) = (self.steps.len() - self.past_max_throughput().len(), self.rough_throughput()?);
        let distance = |index: usize| (self.steps[index].rate / rough / OVERLOAD).ln().abs();
        let index = match self.steps.iter().rposition(|step| self.has_further_rounds(step)) {
            Some(current) => self.successor(current).unwrap_or(current),
            None => (past..self.steps.len()).min_by(|&a, &b| distance(a).total_cmp(&distance(b)))?,
        };
        // The machine's speed may differ from window to window, so one that agrees with the other rates is enough. Where rounds
        // are added, the first three do not decide.
        let step = &self.steps[index];
        let [least, most] = bounds(step.results().map(|result| result.completed_per_s));
        let agrees = most >= highest.rate / MEASURED_TOLERANCE && least <= self.steps[past].rate * MEASURED_TOLERANCE;
        let is_on_trial = step.point().has_auto_repetitions && step.results().count() < MIN_ROUNDS;
        (agrees || is_on_trial).then_some(index)
    }

    /// Returns the index of the step that takes over from one that is too often sustained.
    fn successor(&self, index: usize) -> Option<usize> {
        let step = &self.steps[index];
        let higher = self.steps.iter().position(|other| other.rate > TWO_STEPS * step.rate);
        if is_often_sustained(step) { higher } else { None }
    }

    /// Returns the number of rounds that all rates have.
    pub(super) fn first_rounds(&self) -> usize {
        let lightest = &self.steps[0];
        lightest.results().filter(|result| !lightest.takes_rounds() || result.repetition < MIN_ROUNDS).count()
    }

    /// Returns whether a step has had further rounds for the sake of the max throughput.
    fn has_further_rounds(&self, step: &Step<'_>) -> bool {
        step.takes_rounds() && step.results().count() > self.first_rounds() && !self.is_below_overloads(step)
    }

    /// Returns whether a step has had further rounds for the sake of its latency.
    fn is_refined(&self, step: &Step<'_>) -> bool {
        step.takes_rounds() && step.results().count() > self.first_rounds() && self.is_below_overloads(step)
    }

    /// Returns whether a step is below all that have measured the max throughput. Only those get further rounds before
    /// [`MIN_ROUNDS`].
    pub(super) fn is_below_overloads(&self, step: &Step<'_>) -> bool {
        let early = self.first_rounds()..MIN_ROUNDS;
        let mut up_to_step = self.steps.iter().take_while(|other| other.rate <= step.rate).flat_map(Step::results);
        !up_to_step.any(|result| early.contains(&result.repetition))
    }

    /// Returns the index of the first of these simulated steps whose rate the next one does not deliver. A window can lack a few
    /// answers although the cluster keeps up, if they come in large bursts, as from a slow disk.
    fn first_saturated(&self, past: &[Step<'_>]) -> usize {
        let is_delivered = |pair: &[Step<'_>]| {
            let has_errors = pair.iter().flat_map(Step::results).any(|result| result.errors > 0);
            !has_errors && median(&self.early_throughputs(&pair[1..])) > Some(SIMULATED_TOLERANCE * pair[0].rate)
        };
        past.windows(2).take_while(|pair| is_delivered(pair)).count()
    }

    /// Returns the rates that a curve lacks because the search misjudged its highest sustained rate: one at its knee, and one that measures its max
    /// throughput. That must be too high to be sustained, and not so high that long queues slow the cluster down.
    pub(super) fn lacking_rates(&self) -> Vec<f64> {
        if self.limit() != Some(Shortfall::Cluster) {
            return Vec::new();
        }
        // A rate that failed only in a longer probe shows no bottleneck.
        let is_sustained = |step: &Step<'_>| step.results().all(|result| result.shortfall().is_none());
        if self.lightest().is_simulated() && self.past_max_throughput().iter().all(is_sustained) {
            return self.steps.last().map(|last| last.rate * ONE_STEP).into_iter().collect();
        }
        let Some(saturated) = self.saturated() else { return Vec::new() };
        if self.steps.iter().any(|step| step.results().count() > self.first_rounds()) {
            let lacks_successor = self.has_further_rounds(saturated) && is_often_sustained(saturated);
            return if lacks_successor { vec![saturated.rate * OVERLOAD] } else { Vec::new() };
        }
        let Some(rough) = self.rough_throughput() else {
            // A simulated step that delivered nearly its rate may have failed by chance.
            let is_close =
                self.overloaded_throughput().is_some_and(|it| it.value * SIMULATED_TOLERANCE > saturated.rate);
            let is_last = self.saturated == Some(self.steps.len() - 1);
            return if is_close && is_last { vec![saturated.rate * ONE_STEP] } else { Vec::new() };
        };
        let has_knee = self.steps.iter().any(|step| FITTING_KNEES.contains(&(step.rate / rough)));
        let has_overload = FITTING_OVERLOADS.contains(&(saturated.rate / rough));
        [(has_knee, KNEE), (has_overload, OVERLOAD)]
            .into_iter()
            .filter(|(has, _)| !has)
            .map(|(_, factor)| factor * rough)
            .collect()
    }

    /// Returns the median throughput of the windows past the max throughput of a measured curve.
    fn rough_throughput(&self) -> Option<f64> {
        if self.lightest().is_simulated() { None } else { median(&self.early_throughputs(self.past_max_throughput())) }
    }

    /// Returns the throughput of these steps in the rounds that all rates have. Later rounds may have met a faster machine.
    fn early_throughputs(&self, steps: &[Step<'_>]) -> Vec<f64> {
        let rounds = self.first_rounds();
        let early = steps.iter().flat_map(Step::results).filter(|result| result.repetition < rounds);
        early.map(|result| result.completed_per_s).collect()
    }
}

/// Lets measured curves with a similar max throughput measure it at the same rate, the highest of theirs.
///
/// A cluster answers a few percent more if it is offered more, because its nodes then handle more at a time. Many rounds would show
/// that as a difference between two equal candidates.
pub(super) fn share_overloads(curves: &mut [Curve<'_>]) {
    let overload = |curve: &Curve<'_>| {
        let step =
            curve.saturated().filter(|step| step.point().has_auto_repetitions && !step.point().is_simulated())?;
        Some((step.rate, curve.overloaded_throughput()?.value))
    };
    let candidates: Vec<_> = contenders(&*curves, |curve| curve.lightest()).into_iter().filter_map(overload).collect();
    for curve in curves {
        let Some((own_rate, own)) = overload(curve) else { continue };
        let higher = candidates.iter().filter(|&&(rate, throughput)| {
            rate > own_rate && throughput <= SIMILAR * own && rate <= MAX_SHARED_OVERLOAD * own
        });
        let Some(rate) = higher.map(|&(rate, _)| rate).reduce(f64::max) else { continue };
        match curve.steps.iter().position(|step| step.rate.total_cmp(&rate).is_eq()) {
            Some(index) => curve.saturated = Some(index),
            None => curve.lacking_overload = Some(rate),
        }
    }
}

/// Returns true if so many windows sustain a step that their rate, and not the cluster, bounds the trimmed mean.
///
/// The limit is a fifth of the windows. Beyond it, max throughput is measured at a higher rate.
fn is_often_sustained(step: &Step<'_>) -> bool {
    5 * step.results().filter(|result| result.shortfall().is_none()).count() > step.results().count()
}

/// The factor above the max throughput at which it is best measured, and those that will do.
const OVERLOAD: f64 = 1.4;
const FITTING_OVERLOADS: RangeInclusive<f64> = 1.2..=1.9;
/// The factor within which two max throughputs are measured at one rate, and the most by which that may exceed them.
const SIMILAR: f64 = 1.5;
const MAX_SHARED_OVERLOAD: f64 = 3.0;
/// The share of the max throughput at which a curve has its knee, and the shares that will do.
const KNEE: f64 = 0.85;
const FITTING_KNEES: RangeInclusive<f64> = 0.74..=0.96;
/// The factor by which the throughput under overload may lie outside of the rates that were and were not sustained.
const SIMULATED_TOLERANCE: f64 = 1.03;
const MEASURED_TOLERANCE: f64 = 1.4;
/// The ratio of two neighbouring rates of the ladder.
const ONE_STEP: f64 = 1.12;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorumbench_harness::results::{CommandCost, POINT_SCHEMA, Shortfall, StoredRun};
    use serde_json::{Value as Json, json};

    use crate::points::groups;
    use crate::uncertain_rates::UncertainRates;

    /// Returns the line of a measured window of 100 ms, in which the cluster could take `capacity` commands a second.
    fn window(rate: u32, repetition: usize, capacity: u32) -> Json {
        let completed = f64::from(rate.min(capacity));
        let ns = 100_000 + (1e8 * (1.0 - completed / f64::from(rate))) as u64;
        let times = |ns: u64| json!({"mean": ns, "p50": ns, "p90": ns, "p99": ns, "p99_9": ns, "p99_99": ns, "max": ns, "count": rate / 10});
        json!({
            "schema": POINT_SCHEMA, "name": "x", "repetition": repetition, "world": "real", "seed": 1,
            "axes": {"protocol": "raft", "rate": rate}, "offered_per_s": rate, "completed_per_s": completed,
            "commands": rate / 10, "errors": 0, "shed": 0, "late": 0, "resent": 0, "window_ns": 100_000_000,
            "response_ns": times(ns), "service_ns": times(ns), "send_lag_ns": times(0), "cost": CommandCost::default(),
            "floor": null, "warnings": [], "events": [], "core_round_trip_ns": [0, 0],
            "histograms": {"response": "", "service": "", "send_lag": ""},
        })
    }

    /// Returns the rate that gets the further rounds, the values of the max throughput, and the rates that the curve lacks.
    fn judged(windows: &[(u32, std::ops::Range<usize>, u32)]) -> (Option<f64>, Vec<f64>, Vec<f64>) {
        let lines =
            windows.iter().flat_map(|(rate, rounds, capacity)| rounds.clone().map(|it| window(*rate, it, *capacity)));
        let run = StoredRun::of_lines(Path::new("x"), json!({"spec": {"run": {"repetitions": "auto"}}}), lines);
        let groups = groups(&[run]).expect("valid lines");
        let curve = groups[0].curves().remove(0);
        let values = curve.max_throughput().expect("a rate is sustained").values;
        (curve.saturated().map(|step| step.rate), values, curve.lacking_rates())
    }

    #[test]
    fn a_higher_rate_takes_over_from_an_overload_that_is_often_sustained() {
        let first = [(100_000, 0..3, 1_000_000), (900_000, 0..3, 1_000_000), (1_400_000, 0..7, 1_000_000)];
        assert_eq!(judged(&first), (Some(1.4e6), vec![1e6; 7], vec![]));
        let faster = [&first[..], &[(1_400_000, 7..10, 1_500_000)]].concat();
        assert_eq!(judged(&faster).2, [1.4e6 * 1.4]);
        let (rate, values, lacking) = judged(&[&faster[..], &[(2_000_000, 0..3, 1_500_000)]].concat());
        assert_eq!((rate, values.len(), lacking), (Some(2e6), 10, vec![]), "its first rounds do not count");
        let later = [(2_000_000, 0..3, 1_500_000), (2_000_000, 10..12, 1_500_000)];
        let (rate, values, _) = judged(&[&faster[..], &later].concat());
        assert_eq!((rate, &values[6..]), (Some(2e6), &[1e6, 1.4e6, 1.4e6, 1.4e6, 1.5e6, 1.5e6][..]));
    }

    #[test]
    fn further_rounds_of_sustained_rates_do_not_measure_the_max_throughput() {
        let first = [(100_000, 0..3, 1_000_000), (900_000, 0..3, 1_000_000), (1_400_000, 0..14, 1_000_000)];
        let refined = [&first[..], &[(100_000, 10..30, 1_000_000), (900_000, 12..40, 1_000_000)]].concat();
        assert_eq!(judged(&refined), (Some(1.4e6), vec![1e6; 14], vec![]));
    }

    #[test]
    fn max_throughput_is_not_below_a_rate_that_many_windows_sustained() {
        let max_throughput = |further: std::ops::Range<usize>| {
            let overloads = (0..20).map(|round| window(1_400_000, round, 950_000));
            let light = (0..3).map(|round| window(100_000, round, 950_000));
            let knee = (0..3).chain(further).map(|round| window(1_000_000, round, 1_000_000));
            let manifest = json!({"spec": {"run": {"repetitions": "auto"}}});
            let run = StoredRun::of_lines(Path::new("x"), manifest, light.chain(knee).chain(overloads));
            groups(&[run]).expect("valid lines")[0].curves()[0].max_throughput().expect("a rate is sustained").value
        };
        assert_eq!([10..10, 10..17].map(|further| max_throughput(further).round() as u32), [950_000, 1_000_000]);
    }

    #[test]
    fn the_least_certain_rates_get_the_next_rounds() {
        let line = |rate: u32, round: usize, p50: u64| {
            let mut line = window(rate, round, 1_000_000);
            line["response_ns"]["p50"] = p50.into();
            line
        };
        let rounds = || (0..3).chain(10..19);
        let mut lines: Vec<Json> = (0..19).map(|round| window(1_400_000, round, 1_000_000)).collect();
        lines.extend(rounds().map(|round| line(100_000, round, 90_000)));
        lines.extend(rounds().map(|round| line(400_000, round, 50_000 + 2_000 * round as u64)));
        lines.extend(rounds().map(|round| line(630_000, round, 10_000 + 5_000 * round as u64)));
        lines.extend((0..3).map(|round| line(900_000, round, 90_000)));
        let run = StoredRun::of_lines(Path::new("x"), json!({"spec": {"run": {"repetitions": "auto"}}}), lines);
        let mut uncertain = UncertainRates::of(&run, 0.05);
        let mut next = || uncertain.take_round().iter().map(|taken| taken.rate as u32).collect::<Vec<_>>();
        assert_eq!(next(), [900_000, 630_000], "three rounds that agree prove nothing");
        assert!((0..100).all(|_| !next().contains(&100_000)), "twelve do");
    }

    #[test]
    fn similar_curves_are_overloaded_at_one_rate() {
        let curve = |protocol: &str, capacity: u32, overloads: &[u32]| {
            let rates = [capacity / 10, capacity / 10 * 9].into_iter().chain(overloads.iter().copied());
            let mut lines: Vec<Json> =
                rates.flat_map(|rate| (0..3).map(move |it| window(rate, it, capacity))).collect();
            for line in &mut lines {
                line["axes"]["protocol"] = protocol.into();
            }
            lines
        };
        let overloads = |of_raft: &[u32]| {
            let lines = [
                curve("raft", 1_000_000, of_raft),
                curve("zab", 1_100_000, &[1_800_000]),
                curve("paxos", 500_000, &[710_000]),
            ];
            let manifest = json!({"spec": {"run": {"repetitions": "auto"}}});
            let groups = groups(&[StoredRun::of_lines(Path::new("x"), manifest, lines.concat())]).expect("valid lines");
            ["raft", "zab", "paxos"].map(|protocol| {
                let curves = groups[0].curves();
                let curve = curves.iter().find(|curve| curve.lightest().axis("protocol") == protocol).expect(protocol);
                (curve.saturated().map(|step| step.rate), curve.lacking_overload)
            })
        };
        let [zab, paxos] = [(Some(1.8e6), None), (Some(7.1e5), None)];
        assert_eq!(overloads(&[1_400_000]), [(Some(1.4e6), Some(1.8e6)), zab, paxos]);
        assert_eq!(overloads(&[1_400_000, 1_800_000]), [zab, zab, paxos]);
    }

    #[test]
    fn ten_windows_and_not_three_tell_that_the_generator_is_the_bottleneck() {
        let limit = |lagging: &[u32], rounds: usize| {
            let rates = [(100_000, 3), (900_000, 3), (1_250_000, 3), (1_800_000, rounds)];
            let lines = rates.into_iter().flat_map(|(rate, rounds)| {
                (0..rounds).map(move |round| {
                    let mut line = window(rate, round, 1_000_000);
                    if lagging.contains(&rate) {
                        line["send_lag_ns"]["p90"] = line["response_ns"]["p90"].clone();
                    }
                    line
                })
            });
            let run = StoredRun::of_lines(Path::new("x"), json!({"spec": {"run": {"repetitions": "auto"}}}), lines);
            let groups = groups(&[run]).expect("valid lines");
            let curve = groups[0].curves().remove(0);
            (curve.limit(), curve.max_throughput().expect("a rate is sustained").values.len())
        };
        assert_eq!(limit(&[1_250_000], 3), (Some(Shortfall::Cluster), 3));
        assert_eq!(limit(&[1_250_000], 10), (Some(Shortfall::Cluster), 10));
        assert_eq!(limit(&[1_250_000, 1_800_000], 3), (Some(Shortfall::Generator), 0));
        assert_eq!(limit(&[1_250_000, 1_800_000], 10), (Some(Shortfall::Generator), 0));
    }

    #[test]
    fn ten_windows_and_not_three_tell_that_a_cluster_collapses() {
        let collapsing =
            |rounds| judged(&[(100_000, 0..3, 1_000_000), (900_000, 0..3, 1_000_000), (1_400_000, rounds, 500_000)]);
        assert_eq!(collapsing(0..3).0, Some(1.4e6));
        assert_eq!(collapsing(0..10), (None, vec![], vec![]));
    }
}
