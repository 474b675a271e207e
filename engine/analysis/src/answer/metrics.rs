//! The metrics of an answer: those of the question, or else the usual ones for its axes, its faults and its SLO.

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::spec::metrics::{Combine, Metric};
use quorumbench_config::spec::{MAX_METRICS, Question};
use quorumbench_harness::family;

use super::cells::{DOWNTIME, Layout};
use super::problems;
use crate::limits::{Limits, is_latency_of_saturation};
use crate::lists::grouped;
use crate::points::Point;

/// Warnings that the usual metrics do not show, each with the metric that does.
const MEASURES: [(&str, &str); 4] = [
    ("shed", "availability"),
    ("dead_client", "longest-doubt"),
    ("dead_client", "blocked"),
    ("stream-residue", "stream-residue"),
];
/// Axes, each with a metric that it affects more than the usual ones. A closed loop asks for throughput instead.
#[rustfmt::skip]
const OF_AXES: [(&str, &str); 7] = [
    ("mode", "read-p50"), ("mode", "read-p99"), ("client_timeout", "errors"),
    ("period", "all-know-time"), ("period", "messages-per-second"), ("nodes", "rounds"), ("nodes", "time"),
];
/// Metrics that fill the places which the main ones leave.
const FURTHER: [&str; 2] = ["stream-bytes-per-second", "settled"];
/// The costs of commands. The first that a run has counts.
const COSTS: [&str; 2] = ["stream-bytes-per-second", "cpu"];
/// The cost of a short interval of gossip, which decides among settings with the same bandwidth.
pub(super) const WAKE_UPS: &str = "rounds-per-second";

impl Layout<'_> {
    /// Returns the metrics of the question that some point has, or else those of the SLO and the family's main ones that are not all
    /// zero.
    ///
    /// Without a question, the first three of these are taken, and then those costs, the fractions of the SLO, and the recovery from a burst:
    ///
    /// 1. `elections`, if the election timeout varies and there is no fault.
    /// 2. The metrics that measure a problem of the run, from `MEASURES`.
    /// 3. The times and rates of the SLO, and the [costs](Self::costs) that it leaves.
    /// 4. Except in a closed loop, the metrics that a varying axis affects, from `OF_AXES`. The size counts only if
    ///    there are no settings to rank.
    /// 5. The family's main metrics. p99 replaces downtime if faults only slow a replica down, and the mean replaces a
    ///    p50 that falls between the latencies of two regions.
    /// 6. `cpu`, if `batch.linger` varies.
    pub(super) fn metrics(&self, question: &Question, limits: Option<&Limits>) -> Vec<Metric> {
        let points = self.points();
        let has = |metric: &Metric| {
            let has = |point: &&Point| {
                point.estimate(*metric).is_some() && !is_latency_of_saturation(&point.lines[0], *metric)
            };
            points.iter().any(has)
        };
        let mut asked = unique(question.metrics.iter().map(|&metric| self.comparable(metric, &points)).filter(has));
        let costs = self.costs(limits);
        if let Some(index) = asked.iter().position(|metric| costs.first() == Some(metric)) {
            let later = asked.split_off(index);
            asked = unique(asked.into_iter().chain(costs.iter().copied()).chain(later));
        }
        if !asked.is_empty() {
            return asked;
        }
        // An open loop answers what it offers.
        let tells = |metric: &Metric| {
            let tells = |point: &&Point| {
                (metric.name != "throughput" || point.is_closed())
                    && !is_latency_of_saturation(&point.lines[0], *metric)
            };
            points.iter().copied().filter(tells).any(|point| point.value(*metric) > Some(0.0))
        };
        // Faults are what a config with any asks about. A slow replica shows in the tail latency rather than as downtime.
        let is_slowed = points.iter().all(|point| is_only_slowed(point));
        let has_median_step = points.iter().any(|point| point.median_step().is_some());
        let main = self.family.main.iter().map(|&name| match name {
            DOWNTIME if is_slowed => "p99",
            "p50" if has_median_step => "mean",
            _ => name,
        });
        let (of_faults, others): (Vec<_>, Vec<_>) = main.map(Metric::known).partition(|metric| metric.is_of_faults());
        let is_here = |family: &&family::Family| family.tables.iter().flat_map(|table| table.metrics).any(has);
        let own = family::families().filter(is_here).flat_map(|family| family.main).map(|name| Metric::known(name));
        let has_it = |(code, _): &(&str, &str)| points.iter().any(|point| problems::has(point, code));
        let of_warnings = MEASURES.into_iter().filter(has_it).map(|(_, name)| Metric::known(name));
        let varies = |axis: &str| self.axes.iter().any(|it| it.name == axis && it.varies(&points));
        let of_axes = OF_AXES
            .into_iter()
            .filter(|(axis, _)| {
                varies(axis) && !points[0].is_closed() && (*axis != "nodes" || self.settings().is_empty())
            })
            .map(|(_, name)| Metric::known(name));
        // Without a fault, an election timeout is judged by its elections, also if there are none.
        let is_calm = points.iter().flat_map(|it| &it.results).all(|it| it.faults.is_empty());
        let elections = (varies("election_timeout") && is_calm).then(|| Metric::known("elections"));
        // A count of violations that an SLO limits is nothing to rank by.
        let limited = limits.into_iter().flat_map(Limits::metrics).filter(|metric| metric.combine != Combine::Sum);
        let usual = of_warnings
            .chain(limited.filter(|&metric| self.family.has(metric) && !metric.is_share()))
            .chain(costs.iter().copied())
            .chain(of_axes)
            .chain(of_faults)
            .chain([Metric::known("small-stale")].into_iter().filter(|&metric| self.family.has(metric)))
            .chain(own)
            .chain(others.into_iter().map(|metric| self.in_time(metric)))
            .chain(FURTHER.map(Metric::known))
            .chain(varies("linger").then(|| Metric::known("cpu")))
            .filter(tells)
            .map(|metric| self.comparable(metric, &points));
        let mut metrics = unique(elections.into_iter().filter(has).chain(usual));
        // Faults and shedding show in the tail, and hardly in the median.
        let [median, tail] = ["p50", "p99"].map(|name| metrics.iter().position(|metric| metric.name == name));
        if let Some((median @ 1.., tail @ MAX_METRICS..)) = median.zip(tail) {
            metrics.swap(median, tail);
        }
        metrics.truncate(MAX_METRICS);
        // A share that the SLO limits is seldom one to rank by, so it comes last.
        let shares = limits.into_iter().flat_map(Limits::metrics).filter(|it| it.is_share() && has(it));
        let recovery = Some(Metric::known("p99-back")).filter(|it| points.iter().any(|it| has_burst(it)) && tells(it));
        unique(metrics.into_iter().chain(costs).chain(recovery).chain(shares))
    }

    /// Returns the costs by which settings are ranked once they meet an SLO on speed, or on the nodes that gossip reaches. A closed loop
    /// and a curve ask for throughput instead. Faults leave no cost to compare, because a longer outage makes larger, cheaper batches.
    pub(super) fn costs(&self, limits: Option<&Limits>) -> Vec<Metric> {
        let (points, trade_off) = (self.points(), self.family.trade_off.as_ref());
        let mut limited = limits.into_iter().flat_map(Limits::metrics);
        let is_settled = limited.any(|metric| metric.is_speed() || trade_off.is_some() && metric.is_share());
        let has_no_cost = |it: &&Point| it.is_closed() || it.is_searched || !it.lines[0]["faults"][0].is_null();
        if !is_settled || self.settings().is_empty() || points.iter().any(has_no_cost) {
            return Vec::new();
        }
        let has = |metric: &Metric| points.iter().any(|point| point.value(*metric) > Some(0.0));
        let merges = has(&Metric::known("staleness")).then_some("wire-bytes");
        let all = trade_off.map(|it| it.cost).into_iter().chain(merges).chain(COSTS).chain([self.family.goal]);
        let cost = all.map(Metric::known).find(|metric| !metric.more_is_better && has(metric));
        let has_intervals = self.settings().iter().any(|axis| axis.name == "interval");
        cost.into_iter().chain(Some(Metric::known(WAKE_UPS)).filter(|metric| has_intervals && has(metric))).collect()
    }

    /// Returns a metric, or its time if it counts periods.
    fn in_time(&self, metric: Metric) -> Metric {
        if self.family.delay.strip_suffix("-time") == Some(metric.name) {
            Metric::known(self.family.delay)
        } else {
            metric
        }
    }

    /// Returns a metric, or the one that stands in for it because it does not compare between these points.
    fn comparable(&self, metric: Metric, points: &[&Point]) -> Metric {
        let differs = |axis| points.iter().any(|point| point.axis(axis) != points[0].axis(axis));
        match self.family.trade_off.as_ref() {
            Some(trade_off) if metric.unit_axis.is_some_and(differs) => {
                // A run that did not measure the time still has that of its rounds.
                let time = Metric::known(trade_off.time);
                if points.iter().any(|point| point.estimate(time).is_some()) {
                    time
                } else {
                    Metric::known("rounds-time")
                }
            }
            Some(trade_off) if metric.name == trade_off.cost_while_spreading && points.len() > 1 => {
                let cost = Metric::known(trade_off.cost);
                if points.iter().any(|point| point.estimate(cost).is_some()) { cost } else { metric }
            }
            _ => metric,
        }
    }
}

fn unique(metrics: impl Iterator<Item = Metric>) -> Vec<Metric> {
    grouped(metrics, |metric| metric.name).into_iter().map(|(_, alike)| alike[0]).collect()
}

fn has_burst(point: &Point) -> bool {
    point.results.iter().flat_map(|result| &result.faults).any(|fault| fault.kind == "load" && fault.until_ns.is_some())
}

/// Returns true if a point has faults, which only slow replicas down and depose no leader.
fn is_only_slowed(point: &Point) -> bool {
    let mut faults = point.results.iter().flat_map(|result| &result.faults).peekable();
    faults.peek().is_some() && faults.all(|it| it.effect() == Some(FaultEffect::Slowdown) && it.leader_ns.is_none())
}
