//! The points of a run that meet its SLO.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::WORLD;
use serde::Serialize;

use super::findings::MetricName;
use crate::limits::{Limit, Limits};
use crate::places::Scope;
use crate::points::{Group, Point, contenders};

/// An SLO with the points that it judges. Remarks on the SLO take this.
pub(super) struct Compliance<'a> {
    pub(super) limits: &'a Limits,
    pub(super) groups: &'a [Group],
    /// True if all points meet the SLO, or some do.
    pub(super) is_met: bool,
}

/// The points that meet a condition, and the highest of their related values that miss it.
#[derive(Debug, Serialize)]
pub(super) struct WorseValue {
    pub(super) metric: MetricName,
    pub(super) value: f64,
    pub(super) scope: Scope,
}

impl Compliance<'_> {
    /// Returns true if the SLO has a condition on the metric with this name.
    pub(super) fn has_condition_on(&self, name: &str) -> bool {
        self.limits.metrics().any(|metric| metric.name == name)
    }

    /// Applies a rule to each condition in each group.
    pub(super) fn of_each_condition<T>(&self, rule: fn(&Limits, &Limit, &Group) -> Option<T>) -> Vec<T> {
        let mut found = Vec::new();
        for group in self.groups {
            found.extend(self.limits.limits().iter().filter_map(|limit| rule(self.limits, limit, group)));
        }
        found
    }

    /// Returns the points that meet the limits, and have a flaw.
    pub(super) fn met_although(&self, has_flaw: &dyn Fn(&Point) -> bool) -> Option<Scope> {
        self.groups.iter().find_map(|group| {
            let [mut met, all] = met(self.limits, group);
            met.retain(|point| has_flaw(point));
            let [some, all] = [met, all].map(|points| points.iter().map(|point| &point.at).collect::<Vec<_>>());
            (!some.is_empty()).then(|| Scope::of(&some, &all, &group.axes_but(&[WORLD])))
        })
    }
}

/// Returns the points that meet the limits, and would miss one by another of their values.
pub(super) fn worse_value(
    limits: &Limits,
    limit: &Limit,
    group: &Group,
    metric: Metric,
    of_point: &dyn Fn(&Point) -> Option<f64>,
) -> Option<WorseValue> {
    let [met, all] = met(limits, group);
    let mut worse: Vec<_> = met.into_iter().filter_map(|point| Some((&point.at, of_point(point)?))).collect();
    worse.retain(|&(_, value)| !limit.admits(value));
    let (some, values): (Vec<_>, Vec<f64>) = worse.into_iter().unzip();
    let (value, all) = (values.into_iter().reduce(f64::max)?, all.iter().map(|point| &point.at).collect::<Vec<_>>());
    Some(WorseValue { metric: MetricName(metric), value, scope: Scope::of(&some, &all, &group.axes_but(&[WORLD])) })
}

/// Returns the points that meet all limits, and those that are judged.
pub(super) fn met<'a>(limits: &Limits, group: &'a Group) -> [Vec<&'a Point>; 2] {
    let is_limited = |point: &&Point| limits.metrics().any(|metric| !metric.is_of_absent_operation(&point.lines[0]));
    let all = contenders(group.points.iter().filter(|point| !point.is_searched).filter(is_limited), |point| point);
    let meets = |point: &&Point| limits.limits().iter().all(|limit| limits.missed_by(limit, point).is_none());
    [all.iter().copied().filter(meets).collect(), all]
}

/// Returns the same, if only some points meet the limits.
pub(super) fn partly_met<'a>(limits: &Limits, group: &'a Group) -> Option<[Vec<&'a Point>; 2]> {
    Some(met(limits, group)).filter(|[met, all]| (1..all.len()).contains(&met.len()))
}
