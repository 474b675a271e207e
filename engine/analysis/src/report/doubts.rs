//! Reasons to doubt a dot, such as overload. Each begins with a code, as a warning does.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::metrics::Metric;
pub(super) use quorumbench_harness::diagnosis::warnings::OVERLOADED;
use quorumbench_harness::results::{PointRecord, PointWarning, Shortfall};

use super::document::Dot;
use crate::points::{Group, Point, PointId};

/// The points of a group that do not hold their rates.
pub(super) struct Overloads {
    shortfalls: BTreeMap<PointId, Option<Shortfall>>,
}

impl Overloads {
    pub(super) fn of(group: &Group) -> Self {
        let mut shortfalls: BTreeMap<_, _> =
            group.points.iter().map(|point| (point.id(), without_curve(point))).insert_all();
        for step in group.curves().into_iter().flat_map(|curve| curve.steps) {
            shortfalls.extend(step.points.iter().map(|point| (point.id(), step.shortfall)));
        }
        Self { shortfalls }
    }

    pub(super) fn contains(&self, point: &Point) -> bool {
        self.shortfalls.get(&point.id()).is_some_and(Option::is_some)
    }

    /// Returns the doubt about a point that does not hold its rate.
    pub(super) fn doubt(&self, point: &Point) -> Option<PointWarning> {
        self.shortfalls.get(&point.id())?.map(|shortfall| PointWarning::new(OVERLOADED, cause(shortfall)))
    }

    /// Returns all reasons to doubt a metric of a point.
    pub(super) fn all_doubts(&self, point: &Point, metric: Metric) -> Vec<String> {
        let mut doubts = Vec::from_iter(self.doubt(point));
        // One repetition's warning does not make its point overloaded.
        doubts.extend(point.warned(Some(metric)).into_iter().map(|doubt| {
            if doubt.code() == OVERLOADED { PointWarning::new("fell_behind", doubt.text()) } else { doubt }
        }));
        if let Some([count, needed]) = point.too_few(metric) {
            doubts.push(PointWarning::new(
                "too_few_samples",
                format!("{} from {count} commands; it needs {needed}", metric.name),
            ));
        }
        doubts.iter().map(PointWarning::to_string).collect()
    }
}

impl Dot {
    pub(super) fn is_overloaded(&self) -> bool {
        self.doubts.iter().any(|doubt| PointWarning::parse(doubt).code() == OVERLOADED)
    }
}

pub(super) fn cause(shortfall: Shortfall) -> &'static str {
    match shortfall {
        Shortfall::Cluster => "the cluster was the bottleneck",
        Shortfall::Generator => "the load generator was the bottleneck",
        Shortfall::InFlightLimit => "load.in_flight_limit was the bottleneck",
        Shortfall::Emulation => "the emulated links were the bottleneck",
    }
}

/// Returns the shortfall of a point at the only rate, if all its repetitions fell behind without a fault.
fn without_curve(point: &Point) -> Option<Shortfall> {
    let of = |result: &PointRecord| result.shortfall().filter(|_| result.faults.is_empty() && result.is_overloaded());
    point.results.iter().map(of).min()?
}
