//! The metrics of an answer: those of the question, or else the usual ones for its axes, its faults and its SLO.

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::spec::metrics::{Combine, Metric};
use quorumbench_config::spec::{MAX_METRICS, Question};
use quorumbench_harness::family;

use super::cells::{DOWNTIME, Layout};
use super::problems;
use crate::limits::{Limits, is_latency_of_saturation};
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
const OF_AXES: [(&str, &str); 5] = [
    ("mode", "read-p50"), ("mode", "read-p99"), ("client_timeout", "errors"),
    ("period", "all-know-time"), ("period", "messages-per-second"),
];
/// Metrics that fill the places which the main ones leave.
const FURTHER: [&str; 2] = ["stream-bytes-per-second", "settled"];
/// Axes, each with a cost that it saves at the price of a main metric.
const OF_COSTS: [(&str, &str); 1] = [("linger", "cpu")];

impl Layout<'_> {
    /// Returns the metrics of the question that some point has, or else those of the SLO and the family's main ones that are not all
    /// zero.
    ///
    /// Without a question, the first three of these are taken, and then the fractions of the SLO:
    ///
    /// 1. `elections`, if the election timeout varies and there is no fault.
    /// 2. The metrics that measure a problem of the run, from `MEASURES`.
    /// 3. The times and rates of the SLO.
    /// 4. Except in a closed loop, the metrics that a varying axis affects, from `OF_AXES`.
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
        let mut asked = Vec::new();
        for metric in question.metrics.iter().map(|&metric| self.comparable(metric, &points)).filter(has) {
            if !asked.contains(&metric) {
                asked.push(metric);
            }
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
            .filter(|(axis, _)| varies(axis) && !points[0].is_closed())
            .map(|(_, name)| Metric::known(name));
        let mut metrics: Vec<Metric> = Vec::new();
        // Without a fault, an election timeout is judged by its elections, also if there are none.
        if varies("election_timeout") && points.iter().flat_map(|it| &it.results).all(|it| it.faults.is_empty()) {
            metrics.extend([Metric::known("elections")].into_iter().filter(has));
        }
        // A count of violations that an SLO limits is nothing to rank by.
        let limited = limits.into_iter().flat_map(Limits::metrics).filter(|metric| metric.combine != Combine::Sum);
        for metric in of_warnings
            .chain(limited.filter(|&metric| self.family.has(metric) && !metric.is_share()))
            .chain(of_axes)
            .chain(of_faults)
            .chain([Metric::known("small-stale")].into_iter().filter(|&metric| self.family.has(metric)))
            .chain(own)
            .chain(others.into_iter().map(|metric| self.in_time(metric)))
            .chain(FURTHER.map(Metric::known))
            .chain(OF_COSTS.into_iter().filter(|(axis, _)| varies(axis)).map(|(_, name)| Metric::known(name)))
            .filter(tells)
            .map(|metric| self.comparable(metric, &points))
        {
            if !metrics.contains(&metric) {
                metrics.push(metric);
            }
        }
        // Faults and shedding show in the tail, and hardly in the median.
        let [median, tail] = ["p50", "p99"].map(|name| metrics.iter().position(|metric| metric.name == name));
        if let Some((median @ 1.., tail @ MAX_METRICS..)) = median.zip(tail) {
            metrics.swap(median, tail);
        }
        metrics.truncate(MAX_METRICS);
        // A share that the SLO limits is seldom one to rank by, so it comes last.
        let shares = limits.into_iter().flat_map(Limits::metrics).filter(|it| it.is_share() && has(it));
        for share in shares {
            if !metrics.contains(&share) {
                metrics.push(share);
            }
        }
        metrics
    }

    /// Returns true for a cost that the compared axis is there to save.
    pub(super) fn saves(&self, metric: Metric) -> bool {
        self.compared.iter().any(|axis| OF_COSTS.contains(&(axis.name.as_str(), metric.name)))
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

/// Returns true if a point has faults, which only slow replicas down and depose no leader.
fn is_only_slowed(point: &Point) -> bool {
    let mut faults = point.results.iter().flat_map(|result| &result.faults).peekable();
    faults.peek().is_some() && faults.all(|it| it.effect() == Some(FaultEffect::Slowdown) && it.leader_ns.is_none())
}
