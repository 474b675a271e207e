//! The verdict of an SLO on a run.

use quorumbench_harness::figures::{Combine, Figure};
use quorumbench_harness::results::WORLD;
use serde_json::{Value as Json, json};

use super::findings::{Measurement, Metric, Miss, NarrowMargin, Slo, SloRate, WORST_REGION, WorseValue};
use super::problems;
use super::ranking::{MANY_ELECTIONS, cost};
use super::sacrifices::may_time_out;
use super::wording::miss_text;
use crate::analysis::curves::{Curve, Step};
use crate::analysis::evidence::MIN_DIFFERENCE;
use crate::analysis::limits::{Cause, Limit, Limits};
use crate::analysis::lists::bounds;
use crate::analysis::places::{Place, Scope, curve_name, stored_axes};
use crate::analysis::points::{Group, LED_BY, Point, RATE, contenders};
use crate::analysis::ratios::LogSample;

/// Judges each limit at all points of its family. Floors count only where there is nothing else. A searched curve is overloaded on
/// purpose, and needs only one rate that meets all limits.
pub(super) fn judge(limits: &Limits, groups: &[Group]) -> Slo {
    let mut misses = Vec::new();
    for limit in limits.limits() {
        let mut having: Vec<&Group> = groups.iter().filter(|it| it.family.has(limit.figure)).collect();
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
    let narrow = groups
        .iter()
        .flat_map(|group| limits.limits().iter().filter_map(|it| narrow_margin(limits, it, group)))
        .collect();
    let is_limited = |name: &str| limits.figures().any(|figure| figure.name == name);
    let is_met = misses.is_empty() || met_at.is_some();
    let is_unproven = |limit: &Limit| is_met && limit.forbids_rare_case();
    let (fastest, above_fastest) = groups.iter().find_map(|group| fastest_closed_loop(limits, group)).unzip();
    Slo {
        conditions: limits.text().into(),
        misses,
        met_at,
        narrow,
        curves: rates,
        fastest,
        above_fastest: above_fastest.flatten(),
        unproven: limits.limits().iter().filter(|limit| is_unproven(limit)).map(|limit| Metric(limit.figure)).collect(),
        lucky: groups
            .iter()
            .flat_map(|group| limits.limits().iter().filter_map(|it| lucky_count(limits, it, group)))
            .collect(),
        slow_parts: groups
            .iter()
            .flat_map(|group| limits.limits().iter().filter_map(|it| slow_part(limits, it, group)))
            .collect(),
        unstable_at: met_although(limits, groups, |point| problems::has(point, "deposed")),
        may_time_out_at: met_although(limits, groups, |point| is_limited("errors") && may_time_out(point)),
        cut_off_at: met_although(limits, groups, |point| is_limited("no-service") && problems::has(point, "cut_off")),
    }
}

fn slow_part(limits: &Limits, limit: &Limit, group: &Group) -> Option<WorseValue> {
    let name = limit.figure.name;
    let is_mean = limit.figure.is_mean() && !limit.figure.is_share();
    let named = Figure::named(&if is_mean { format!("{name}-p99") } else { format!("{WORST_REGION}{name}") });
    let tail = named.or(is_mean.then_some(limit.figure))?;
    let of_point = |point: &Point| match named {
        Some(figure) => point.value(figure),
        None => point.lines.iter().filter_map(|line| tail.p99_of_trials(line)).reduce(f64::max),
    };
    worse_value(limits, limit, group, tail, &of_point)
}

/// Finds the points that meet a condition on a count, although theory expects more cases.
fn lucky_count(limits: &Limits, limit: &Limit, group: &Group) -> Option<WorseValue> {
    if limit.figure.combine != Combine::Sum {
        return None;
    }
    worse_value(limits, limit, group, limit.figure, &|point| point.theory(limit.figure))
}

/// Returns the points that meet the limits, and would miss one by another of their values.
fn worse_value(
    limits: &Limits,
    limit: &Limit,
    group: &Group,
    figure: Figure,
    of_point: &dyn Fn(&Point) -> Option<f64>,
) -> Option<WorseValue> {
    let [met, all] = met(limits, group);
    let mut worse: Vec<_> = met.into_iter().filter_map(|point| Some((&point.at, of_point(point)?))).collect();
    worse.retain(|&(_, value)| !limit.admits(value));
    let (some, values): (Vec<_>, Vec<f64>) = worse.into_iter().unzip();
    let (value, all) = (values.into_iter().reduce(f64::max)?, all.iter().map(|point| &point.at).collect::<Vec<_>>());
    Some(WorseValue { metric: Metric(figure), value, scope: Scope::of(&some, &all, &group.axes_but(&[WORLD])) })
}

/// Returns the points that meet the limits, and have a flaw.
fn met_although(limits: &Limits, groups: &[Group], has_flaw: impl Fn(&Point) -> bool) -> Option<Scope> {
    groups.iter().find_map(|group| {
        let [mut met, all] = met(limits, group);
        met.retain(|point| has_flaw(point));
        let [some, all] = [met, all].map(|points| points.iter().map(|point| &point.at).collect::<Vec<_>>());
        (!some.is_empty()).then(|| Scope::of(&some, &all, &group.axes_but(&[WORLD])))
    })
}

/// Returns the fastest closed loop within the SLO, and the next larger one if that is faster still.
fn fastest_closed_loop(limits: &Limits, group: &Group) -> Option<(Measurement, Option<Measurement>)> {
    let throughput = Figure::known("throughput");
    let outstanding = group.axis("outstanding")?;
    let [met, _] = partly_met(limits, group)?;
    let closed = met.into_iter().filter(|point| point.is_closed());
    let values = closed.filter_map(|point| Some((point, point.value(throughput)?)));
    let highest = values.clone().map(|(_, value)| value).reduce(f64::max)?;
    // Past saturation, more commands in flight only add latency.
    let near = values.filter(|&(_, value)| value * (1.0 + MIN_DIFFERENCE) >= highest);
    let (point, value) =
        near.min_by(|a, b| outstanding.rank(a.0).cmp(&outstanding.rank(b.0)).then(b.1.total_cmp(&a.1)))?;
    let others = group.axes_but(&[WORLD, LED_BY, "outstanding"]);
    let is_next = |next: &&Point| {
        outstanding.rank(next) == outstanding.rank(point) + 1
            && Place::of(&next.at, &others) == Place::of(&point.at, &others)
    };
    let next = group.points.iter().find(is_next).and_then(|next| Some((next, next.value(throughput)?)));
    let measurement = |(point, value): (&Point, f64)| Measurement {
        metric: Metric(throughput),
        at: Place::of(&point.at, &group.axes_but(&[WORLD])),
        value,
    };
    Some((measurement((point, value)), next.filter(|next| next.1 > value * (1.0 + MIN_DIFFERENCE)).map(measurement)))
}

/// Returns the verdict as the field `slo` of `--json` has it.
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
    let (metric, axes) = (Some(Metric(limit.figure)), group.axes_but(&[WORLD]));
    let mut judged: Vec<&Point> = contenders(&group.points, |point| point);
    if judged.is_empty() {
        let (cause, at, scope) = (Cause::NotMeasured, Place::default(), Some(Scope::of(&[], &[], &axes)));
        let (is_lower_bound, is_without_fault, p99_before_fault_ns) = Default::default();
        return vec![Miss {
            metric,
            cause,
            is_lower_bound,
            is_without_fault,
            p99_before_fault_ns,
            at,
            repetitions: 0,
            scope,
        }];
    }
    judged.retain(|point| !point.is_searched);
    let all: Vec<_> = judged.iter().map(|point| &point.at).collect();
    let nearest = |missing: Vec<(&Point, Cause)>| {
        let values = missing.iter().filter(|(_, cause)| matches!(cause, Cause::Value { .. }));
        let order = |a: &&(&Point, Cause), b: &&(&Point, Cause)| {
            excess(limit.figure, a.1).total_cmp(&excess(limit.figure, b.1))
        };
        let &(point, cause) = values.min_by(order).or_else(|| missing.iter().max_by(order))?;
        Some(Miss {
            metric,
            cause,
            is_lower_bound: point.is_cut_short(limit.figure),
            is_without_fault: point.is_worst_without_fault(limit.figure),
            p99_before_fault_ns: p99_before_fault_ns(point, limit).filter(|_| matches!(cause, Cause::Value { .. })),
            at: Place::of(&point.at, &axes),
            repetitions: point.lines.len(),
            scope: Some(Scope::of(&missing.iter().map(|(point, _)| &point.at).collect::<Vec<_>>(), &all, &axes)),
        })
    };
    let missing = judged.iter().filter_map(|&point| Some((point, limits.missed_by(limit, point)?)));
    let (invalid, others) =
        missing.partition(|(_, cause)| matches!(cause, Cause::Invalid { .. } | Cause::Unproven { .. }));
    [others, invalid].into_iter().filter_map(nearest).collect()
}

/// Returns the highest p99 that a repetition had before its first fault, if that meets a condition on p99.
fn p99_before_fault_ns(point: &Point, limit: &Limit) -> Option<f64> {
    let before = point.results.iter().map(|result| result.effects.first()?.usual_p99_ns);
    let highest = before.collect::<Option<Vec<u64>>>()?.into_iter().max()? as f64;
    (limit.figure.name == "p99" && limit.admits(highest)).then_some(highest)
}

/// Returns a number that is higher for a worse miss.
fn excess(figure: Figure, cause: Cause) -> f64 {
    match cause {
        Cause::Value { value } | Cause::Invalid { value, .. } | Cause::Unproven { value, .. } => cost(figure, value),
        Cause::NeverEnded | Cause::UnfinishedTrials | Cause::Overloaded => f64::INFINITY,
        Cause::NotMeasured | Cause::TooFewCommands { .. } => f64::MIN,
    }
}

/// Returns the points that meet all limits, and those that are judged.
fn met<'a>(limits: &Limits, group: &'a Group) -> [Vec<&'a Point>; 2] {
    let is_limited = |point: &&Point| limits.figures().any(|figure| !figure.is_of_absent_operation(&point.lines[0]));
    let all = contenders(group.points.iter().filter(|point| !point.is_searched).filter(is_limited), |point| point);
    let meets = |point: &&Point| limits.limits().iter().all(|limit| limits.missed_by(limit, point).is_none());
    [all.iter().copied().filter(meets).collect(), all]
}

/// Returns the same, if only some points meet the limits.
fn partly_met<'a>(limits: &Limits, group: &'a Group) -> Option<[Vec<&'a Point>; 2]> {
    Some(met(limits, group)).filter(|[met, all]| (1..all.len()).contains(&met.len()))
}

fn narrow_margin(limits: &Limits, limit: &Limit, group: &Group) -> Option<NarrowMargin> {
    let (figure, axes) = (limit.figure, group.axes_but(&[WORLD]));
    let [mut met, mut all] = met(limits, group);
    if met.is_empty() {
        // `Best` then says of such a point that it meets the conditions.
        let is_allowable = |cause| matches!(cause, Cause::Invalid { allowed_by: Some(_), .. });
        met.extend(all.iter().filter(|point| limits.missed_by(limit, point).is_some_and(is_allowable)));
    }
    let curves = group.curves();
    let searched = contenders(&curves, |curve| curve.lightest()).into_iter().filter(|curve| curve.is_searched());
    let highest: Vec<&Point> = searched.filter_map(|curve| Some(limits.highest_within(curve)?.point())).collect();
    met.extend(highest.iter().filter(|point| point.is_simulated() && point.lines.len() > 1));
    all.extend(group.points.iter().filter(|point| point.is_searched));
    let narrow: Vec<_> = met.into_iter().filter_map(|point| Some((point, worst_if_narrow(limit, point)?))).collect();
    let &(point, value) = narrow.iter().max_by(|a, b| cost(figure, a.1).total_cmp(&cost(figure, b.1)))?;
    let some: Vec<_> = narrow.iter().map(|(point, _)| &point.at).collect();
    Some(NarrowMargin {
        closest: Measurement { metric: Metric(figure), at: Place::of(&point.at, &axes), value },
        repetitions: point.lines.len(),
        scope: Scope::of(&some, &all.iter().map(|point| &point.at).collect::<Vec<_>>(), &axes),
    })
}

/// Returns the worst value of a point that meets a limit, if one more repetition might miss it.
fn worst_if_narrow(limit: &Limit, point: &Point) -> Option<f64> {
    let figure = limit.figure;
    let values: Vec<f64> = point.lines.iter().filter_map(|line| figure.limited_value(line)).collect();
    let next = match values[..] {
        _ if values.is_empty() || figure.combine == Combine::Sum => return None,
        _ if figure.is_share() && (figure.more_is_better || values.len() < 3) => return None,
        [only] => {
            let of_trials = point.estimate(figure).and_then(|estimate| estimate.interval);
            of_trials.unwrap_or_else(|| point.range_over_seeds(figure, only))
        }
        // Two values give a useless prediction interval, but a third may well lie as far beyond them as they are apart.
        [one, other] => {
            let beyond = [2.0 * one - other, 2.0 * other - one];
            bounds(point.range_over_seeds(figure, one.midpoint(other)).into_iter().chain(beyond))
        }
        _ => {
            // A few random election timeouts may all be short. ZAB's is not random.
            let [low, high] = bounds(values.iter().copied());
            let may_be_lucky = values.len() < MANY_ELECTIONS && high > (1.0 + MIN_DIFFERENCE) * low;
            let of_timeouts = point.range_over_seeds(figure, point.value(figure)?).into_iter().filter(|_| may_be_lucky);
            bounds(of_timeouts.chain(LogSample::of(&values)?.prediction_interval()))
        }
    };
    if next.iter().all(|&end| limit.admits(end)) {
        return None;
    }
    values.into_iter().reduce(|a, b| figure.worse(a, b))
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
pub(super) fn closest_step<'c, 'a>(limits: &Limits, curve: &'c Curve<'a>) -> &'c Step<'a> {
    let closest = curve.steps.iter().find(|step| step.holds() && !needs_more_load(limits, step));
    closest.or(curve.highest_sustained()).unwrap_or(&curve.steps[0])
}

fn closest_miss(limits: &Limits, group: &Group, curve: &Curve<'_>) -> Miss {
    // A longer run may meet the limits at such a rate.
    let is_unjudged = |step: &&Step<'_>| matches!(limits.first_miss(step), Some((_, Cause::TooFewCommands { .. })));
    let step = curve.steps.iter().rfind(is_unjudged).unwrap_or_else(|| closest_step(limits, curve));
    let (figure, cause) = limits.first_miss(step).unzip();
    Miss {
        metric: figure.map(Metric),
        cause: cause.unwrap_or(Cause::Overloaded),
        is_lower_bound: figure.is_some_and(|figure| step.point().is_cut_short(figure)),
        is_without_fault: figure.is_some_and(|figure| step.point().is_worst_without_fault(figure)),
        p99_before_fault_ns: None,
        at: Place::of(&step.point().at, &group.axes_but(&[WORLD])),
        repetitions: step.point().lines.len(),
        scope: None,
    }
}

fn needs_more_load(limits: &Limits, step: &Step<'_>) -> bool {
    limits.limits().iter().any(|limit| limit.needs_more_load(step.point()))
}
