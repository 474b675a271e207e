//! The metrics of an answer: those of the question, or else the usual ones for its axes, its faults and its SLO.

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::spec::figures::{Combine, Figure};
use quorumbench_config::spec::{MAX_FIGURES, Question};
use quorumbench_harness::family;

use super::cells::{DOWNTIME, Layout};
use super::problems;
use crate::limits::Limits;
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
    /// Returns the figures of the question that some point has, or else those of the SLO and the family's main ones that are not all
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
    pub(super) fn figures(&self, question: &Question, limits: Option<&Limits>) -> Vec<Figure> {
        let points = self.points();
        let has = |figure: &Figure| points.iter().any(|point| point.estimate(*figure).is_some());
        let mut asked = Vec::new();
        for figure in question.figures.iter().map(|&figure| self.comparable(figure, &points)).filter(has) {
            if !asked.contains(&figure) {
                asked.push(figure);
            }
        }
        if !asked.is_empty() {
            return asked;
        }
        // An open loop answers what it offers.
        let tells = |figure: &Figure| {
            let tells = |point: &&Point| figure.name != "throughput" || point.is_closed();
            points.iter().copied().filter(tells).any(|point| point.value(*figure) > Some(0.0))
        };
        // Faults are what a config with any asks about. A slow replica shows in the tail latency rather than as downtime.
        let is_slowed = points.iter().all(|point| is_only_slowed(point));
        let has_median_step = points.iter().any(|point| point.median_step().is_some());
        let main = self.family.main.iter().map(|&name| match name {
            DOWNTIME if is_slowed => "p99",
            "p50" if has_median_step => "mean",
            _ => name,
        });
        let (of_faults, others): (Vec<_>, Vec<_>) = main.map(Figure::known).partition(|figure| figure.is_of_faults());
        let is_here = |family: &&family::Family| family.tables.iter().flat_map(|table| table.figures).any(has);
        let own = family::families().filter(is_here).flat_map(|family| family.main).map(|name| Figure::known(name));
        let has_it = |(code, _): &(&str, &str)| points.iter().any(|point| problems::has(point, code));
        let of_warnings = MEASURES.into_iter().filter(has_it).map(|(_, name)| Figure::known(name));
        let varies = |axis: &str| self.axes.iter().any(|it| it.name == axis && it.varies(&points));
        let of_axes = OF_AXES
            .into_iter()
            .filter(|(axis, _)| varies(axis) && !points[0].is_closed())
            .map(|(_, name)| Figure::known(name));
        let mut figures: Vec<Figure> = Vec::new();
        // Without a fault, an election timeout is judged by its elections, also if there are none.
        if varies("election_timeout") && points.iter().flat_map(|it| &it.results).all(|it| it.faults.is_empty()) {
            figures.extend([Figure::known("elections")].into_iter().filter(has));
        }
        // A count of violations that an SLO limits is nothing to rank by.
        let limited = limits.into_iter().flat_map(Limits::figures).filter(|figure| figure.combine != Combine::Sum);
        for figure in of_warnings
            .chain(limited.filter(|&figure| self.family.has(figure) && !figure.is_share()))
            .chain(of_axes)
            .chain(of_faults)
            .chain([Figure::known("small-stale")].into_iter().filter(|&figure| self.family.has(figure)))
            .chain(own)
            .chain(others.into_iter().map(|figure| self.in_time(figure)))
            .chain(FURTHER.map(Figure::known))
            .chain(OF_COSTS.into_iter().filter(|(axis, _)| varies(axis)).map(|(_, name)| Figure::known(name)))
            .filter(tells)
            .map(|figure| self.comparable(figure, &points))
        {
            if !figures.contains(&figure) {
                figures.push(figure);
            }
        }
        // Faults and shedding show in the tail, and hardly in the median.
        let [median, tail] = ["p50", "p99"].map(|name| figures.iter().position(|figure| figure.name == name));
        if let Some((median @ 1.., tail @ MAX_FIGURES..)) = median.zip(tail) {
            figures.swap(median, tail);
        }
        figures.truncate(MAX_FIGURES);
        // A share that the SLO limits is seldom one to rank by, so it comes last.
        let shares = limits.into_iter().flat_map(Limits::figures).filter(|it| it.is_share() && has(it));
        for share in shares {
            if !figures.contains(&share) {
                figures.push(share);
            }
        }
        figures
    }

    /// Returns true for a cost that the compared axis is there to save.
    pub(super) fn saves(&self, figure: Figure) -> bool {
        self.compared.iter().any(|axis| OF_COSTS.contains(&(axis.name.as_str(), figure.name)))
    }

    /// Returns a figure, or its time if it counts periods.
    fn in_time(&self, figure: Figure) -> Figure {
        if self.family.delay.strip_suffix("-time") == Some(figure.name) {
            Figure::known(self.family.delay)
        } else {
            figure
        }
    }

    /// Returns a figure, or the one that stands in for it because it does not compare between these points.
    fn comparable(&self, figure: Figure, points: &[&Point]) -> Figure {
        let differs = |axis| points.iter().any(|point| point.axis(axis) != points[0].axis(axis));
        match self.family.trade_off.as_ref() {
            Some(trade_off) if figure.unit_axis.is_some_and(differs) => {
                // A run that did not measure the time still has that of its rounds.
                let time = Figure::known(trade_off.time);
                if points.iter().any(|point| point.estimate(time).is_some()) {
                    time
                } else {
                    Figure::known("rounds-time")
                }
            }
            Some(trade_off) if figure.name == trade_off.cost_while_spreading && points.len() > 1 => {
                let cost = Figure::known(trade_off.cost);
                if points.iter().any(|point| point.estimate(cost).is_some()) { cost } else { figure }
            }
            _ => figure,
        }
    }
}

/// Returns true if a point has faults, which only slow replicas down and depose no leader.
fn is_only_slowed(point: &Point) -> bool {
    let mut faults = point.results.iter().flat_map(|result| &result.faults).peekable();
    faults.peek().is_some() && faults.all(|it| it.effect() == Some(FaultEffect::Slowdown) && it.leader_ns.is_none())
}
