//! The verdict of an SLO on a run.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::WORLD;
use serde_json::{Value as Json, json};

use super::compliance::{Compliance, partly_met};
use super::findings::{MetricName, Miss, Slo, SloRate};
use super::ranking::cost;
use super::remarks;
use super::wording::miss_text;
use crate::curves::{Curve, Step};
use crate::limits::{Cause, Limit, Limits};
use crate::places::{Place, Scope, curve_name, stored_axes};
use crate::points::{Group, LED_BY, Point, RATE, contenders};

/// Judges each limit at all points of its family. Baselines count only where there is nothing else. A searched curve is overloaded on
/// purpose, and needs only one rate that meets all limits.
pub(super) fn judge(limits: &Limits, groups: &[Group]) -> Slo {
    let mut misses = Vec::new();
    for limit in limits.limits() {
        let mut having: Vec<&Group> = groups.iter().filter(|it| it.family.has(limit.metric)).collect();
        if having.iter().any(|group| !group.points.is_empty()) {
            having.retain(|group| !group.points.is_empty());
        } else {
            having.truncate(1);
        }
        misses.extend(having.into_iter().flat_map(|group| quoted_misses(limits, limit, group)));
    }
    let mut rates = Vec::new();
    for group in groups {
        let curves = group.curves();
        rates.extend(curves.iter().map(|curve| highest_rate(limits, group, curve)));
        let searched = contenders(&curves, |curve| curve.lightest()).into_iter().filter(|curve| curve.is_searched());
        let missing = searched.filter(|curve| limits.highest_within(curve).is_none());
        misses.extend(missing.map(|curve| closest_miss(limits, group, curve)));
    }
    let met_at = groups.iter().find_map(|group| {
        let [some, all] = partly_met(limits, group)?.map(|points| points.iter().map(|it| &it.at).collect::<Vec<_>>());
        Some(Scope::of(&some, &all, &group.axes_but(&[WORLD])))
    });
    let is_met = misses.is_empty() || met_at.is_some();
    let remarks = remarks::on_slo(&Compliance { limits, groups, is_met });
    Slo { conditions: limits.text().into(), misses, met_at, curves: rates, remarks }
}

impl Slo {
    /// Returns whether the SLO is not met, but a longer run might meet it.
    pub(super) fn is_undecided(&self) -> bool {
        !self.misses.is_empty() && self.misses.iter().all(|miss| miss.cause.is_undecided())
    }
}

/// Returns the verdict as the field `slo` of `--json` has it.
///
/// `held` is the verdict, `missed` describes each miss, and `kept` lists the points that meet the SLO if only some do.
/// Each entry of `curves` has the `highest_rate` within the SLO, and `at_least` if that is only a lower bound.
pub(super) fn document(limits: &Limits, slo: &Slo, groups: &[Group]) -> Json {
    let missed: Vec<String> = slo.misses.iter().map(miss_text).collect();
    let mut document = json!({"limits": slo.conditions, "held": missed.is_empty(), "missed": missed});
    let mut axes = Vec::new();
    for group in groups {
        let of_curves = group.axes_but(&[WORLD, RATE, LED_BY]);
        axes.extend(group.curves().iter().map(|curve| stored_axes(curve.lightest(), &of_curves)));
        if let Some([met, _]) = partly_met(limits, group) {
            document["kept"] = met.iter().map(|point| json!(stored_axes(point, &group.axes_but(&[WORLD])))).collect();
        }
    }
    if !axes.is_empty() {
        let curve =
            |(axes, it): (_, &SloRate)| json!({"axes": axes, "highest_rate": it.rate, "at_least": it.is_lower_bound});
        document["curves"] = axes.into_iter().zip(&slo.curves).map(curve).collect();
    }
    document
}

/// Returns one of the points whose value misses a limit, and one of those whose value would meet it: the nearest miss by
/// value, and otherwise the worst.
fn quoted_misses(limits: &Limits, limit: &Limit, group: &Group) -> Vec<Miss> {
    let (metric, axes) = (Some(MetricName(limit.metric)), group.axes_but(&[WORLD]));
    let mut judged: Vec<&Point> = contenders(&group.points, |point| point);
    if judged.is_empty() {
        return vec![Miss { metric, scope: Some(Scope::of(&[], &[], &axes)), ..Miss::default() }];
    }
    judged.retain(|point| !point.is_searched);
    let all: Vec<_> = judged.iter().map(|point| &point.at).collect();
    let nearest = |missing: Vec<(&Point, Cause)>| {
        let values = missing.iter().filter(|(_, cause)| matches!(cause, Cause::Value { .. }));
        let order = |a: &&(&Point, Cause), b: &&(&Point, Cause)| {
            excess(limit.metric, a.1).total_cmp(&excess(limit.metric, b.1))
        };
        let &(point, cause) = values.min_by(order).or_else(|| missing.iter().max_by(order))?;
        Some(Miss {
            metric,
            cause,
            is_lower_bound: point.is_cut_short(limit.metric),
            is_without_fault: point.is_worst_without_fault(limit.metric),
            p99_before_fault_ns: p99_before_fault_ns(point, limit).filter(|_| matches!(cause, Cause::Value { .. })),
            at: Place::of(&point.at, &axes),
            repetitions: point.lines.len(),
            scope: Some(Scope::of(&missing.iter().map(|(point, _)| &point.at).collect::<Vec<_>>(), &all, &axes)),
        })
    };
    let missing = judged.iter().filter_map(|&point| Some((point, limits.missed_by(limit, point)?)));
    let (undecided, missing): (Vec<_>, Vec<_>) = missing.partition(|(_, cause)| cause.is_undecided());
    let (invalid, others) = missing.into_iter().partition(|(_, cause)| matches!(cause, Cause::Invalid { .. }));
    [others, invalid, undecided].into_iter().filter_map(nearest).collect()
}

/// Returns the highest p99 that a repetition had before its first fault, if that meets a condition on p99.
fn p99_before_fault_ns(point: &Point, limit: &Limit) -> Option<f64> {
    let before = point.results.iter().map(|result| result.effects.first()?.usual_p99_ns);
    let highest = before.collect::<Option<Vec<u64>>>()?.into_iter().max()? as f64;
    (limit.metric.name == "p99" && limit.admits(highest)).then_some(highest)
}

/// Returns a number that is higher for a worse miss.
fn excess(metric: Metric, cause: Cause) -> f64 {
    match cause {
        Cause::Value { value }
        | Cause::Invalid { value, .. }
        | Cause::Unproven { value, .. }
        | Cause::Unsettled { value, .. } => cost(metric, value),
        Cause::NeverEnded | Cause::UnfinishedTrials | Cause::Overloaded => f64::INFINITY,
        Cause::NotMeasured | Cause::TooFewCommands { .. } => f64::MIN,
    }
}

fn highest_rate(limits: &Limits, group: &Group, curve: &Curve<'_>) -> SloRate {
    let rate = limits.highest_within(curve).map(|step| step.rate);
    let lower = curve.steps.iter().filter(|step| Some(step.rate) < rate && !needs_more_load(limits, step));
    SloRate {
        name: curve_name(curve, &group.axes_but(&[WORLD, RATE, LED_BY])),
        rate,
        is_lower_bound: rate >= Some(curve.highest_rate()) && curve.why_at_least().is_some(),
        except: lower.filter(|step| limits.first_miss(step).is_some()).map(|step| step.rate).collect(),
    }
}

/// Returns the step at which a curve comes closest to an SLO that it misses. That is the lightest one at which no limit is missed
/// for a lack of load, or else the highest sustained one.
pub(crate) fn closest_step<'c, 'a>(limits: &Limits, curve: &'c Curve<'a>) -> &'c Step<'a> {
    let closest = curve.steps.iter().find(|step| step.holds() && !needs_more_load(limits, step));
    closest.or(curve.highest_sustained()).unwrap_or(&curve.steps[0])
}

fn closest_miss(limits: &Limits, group: &Group, curve: &Curve<'_>) -> Miss {
    // A longer run may meet the limits at such a rate.
    let is_unjudged = |step: &&Step<'_>| matches!(limits.first_miss(step), Some((_, Cause::TooFewCommands { .. })));
    let step = curve.steps.iter().rfind(is_unjudged).unwrap_or_else(|| closest_step(limits, curve));
    let (metric, cause) = limits.first_miss(step).unzip();
    Miss {
        metric: metric.map(MetricName),
        cause: cause.unwrap_or(Cause::Overloaded),
        is_lower_bound: metric.is_some_and(|metric| step.point().is_cut_short(metric)),
        is_without_fault: metric.is_some_and(|metric| step.point().is_worst_without_fault(metric)),
        at: Place::of(&step.point().at, &group.axes_but(&[WORLD])),
        repetitions: step.point().lines.len(),
        ..Miss::default()
    }
}

fn needs_more_load(limits: &Limits, step: &Step<'_>) -> bool {
    limits.limits().iter().any(|limit| limit.needs_more_load(step.point()))
}
