//! An SLO in a report: the verdict on each condition, and its line in the charts of its metric.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::StoredRun;
use serde::Serialize;

use crate::answer::closest_step;
use crate::limits::{Cause, Limit, Limits};
use crate::lists::{bounds, distinct};
use crate::points::{Group, Point, contenders};

/// The limits that all runs of a report share.
#[derive(Clone)]
pub(super) struct SloLines {
    limits: Vec<Limit>,
    /// The largest factor by which a limit extends an axis.
    max_stretch: f64,
}

/// A limit in a chart.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SloLine {
    pub(super) value: f64,
    pub(super) text: String,
}

/// A condition, with the numbers of points or curves that have each verdict.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Tally {
    condition: String,
    passed: usize,
    failed: usize,
    undecided: usize,
}

impl SloLine {
    pub(super) fn of(limit: &Limit) -> Self {
        Self { value: limit.value, text: format!("SLO: {}", limit.text()) }
    }
}

impl SloLines {
    pub(super) fn of(runs: &[StoredRun]) -> Self {
        let all: Vec<Option<Limits>> = runs.iter().map(Limits::of_run).collect();
        let are_alike = distinct(all.iter().flatten().map(Limits::text)).len() == 1 && all.iter().all(Option::is_some);
        let shared = if are_alike { all.into_iter().flatten().next() } else { None };
        Self { limits: shared.map(|limits| limits.limits().to_vec()).unwrap_or_default(), max_stretch: 5.0 }
    }

    /// Returns the same lines for a chart that shows them however far they are from the values.
    pub(super) fn always_shown(self) -> Self {
        Self { max_stretch: f64::MAX, ..self }
    }

    pub(super) fn metrics(&self) -> impl Iterator<Item = Metric> {
        self.limits.iter().map(|limit| limit.metric)
    }

    pub(super) fn limits(&self, metric: Metric) -> bool {
        self.metrics().any(|limited| limited == metric)
    }

    /// Returns the line of a metric, and adds it to the `extent` of the axis unless it would flatten the values.
    pub(super) fn line(&self, metric: Metric, extent: &mut Vec<f64>) -> Option<SloLine> {
        let limit = self.limits.iter().find(|limit| limit.metric == metric)?;
        let [least, most] = bounds(extent.iter().copied());
        if (least / self.max_stretch..=most * self.max_stretch).contains(&limit.value) {
            extent.push(limit.value);
        }
        Some(SloLine::of(limit))
    }
}

/// Judges each condition at the points of the run with this index. A searched curve counts once, at the highest rate that meets all
/// conditions, or else at the closest. A condition that another one implies is left out if all points meet it.
pub(super) fn tallies(limits: &Limits, groups: &[Group], run: usize) -> Vec<Tally> {
    let mut tallies: Vec<Tally> =
        limits.limits().iter().map(|limit| Tally { condition: limit.text(), ..Tally::default() }).collect();
    for group in groups {
        let curves = group.curves();
        let searched = curves.iter().filter(|curve| curve.is_searched());
        let of_curves = searched.map(|curve| match limits.highest_within(curve) {
            Some(step) => (step.point(), true),
            None => (closest_step(limits, curve).point(), false),
        });
        let listed = group.points.iter().filter(|point| !point.is_searched).map(|point| (point, false));
        let judged: Vec<(&Point, bool)> = contenders(listed.chain(of_curves).filter(|it| it.0.run == run), |it| it.0);
        for (limit, tally) in limits.limits().iter().zip(&mut tallies).filter(|(it, _)| group.family.has(it.metric)) {
            for &(point, is_met) in &judged {
                match limits.missed_by(limit, point).filter(|_| !is_met).map(Cause::is_undecided) {
                    None => tally.passed += 1,
                    Some(true) => tally.undecided += 1,
                    Some(false) => tally.failed += 1,
                }
            }
        }
    }
    let implied = tallies.split_off(limits.text().split(',').count());
    tallies.into_iter().chain(implied.into_iter().filter(|it| it.failed + it.undecided > 0)).collect()
}
