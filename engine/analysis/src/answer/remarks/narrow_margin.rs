//! Points that meet a condition of the SLO, but might not in another repetition.
//!
//! A searched curve is checked only if it is simulated, and only at its highest rate within the SLO.

use quorumbench_config::spec::metrics::Combine;
use quorumbench_harness::results::WORLD;
use serde::Serialize;

use crate::answer::compliance::{Compliance, met};
use crate::answer::findings::{Measurement, MetricName, Remark};
use crate::answer::ranking::{MANY_ELECTIONS, cost};
use crate::answer::wording::with_unit;
use crate::evidence::MIN_DIFFERENCE;
use crate::limits::{Cause, Limit, Limits};
use crate::lists::bounds;
use crate::places::{Place, Scope};
use crate::points::{Group, Point, contenders};
use crate::ratios::LogSample;

#[derive(Debug, Serialize)]
struct NarrowMargin {
    /// The repetition that comes closest to the threshold.
    closest: Measurement,
    repetitions: usize,
    scope: Scope,
}

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let margins = compliance.of_each_condition(find);
    Remark::new(margins.iter().map(text)).with_field("narrow", margins)
}

fn find(limits: &Limits, limit: &Limit, group: &Group) -> Option<NarrowMargin> {
    let (metric, axes) = (limit.metric, group.axes_but(&[WORLD]));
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
    let &(point, value) = narrow.iter().max_by(|a, b| cost(metric, a.1).total_cmp(&cost(metric, b.1)))?;
    let some: Vec<_> = narrow.iter().map(|(point, _)| &point.at).collect();
    Some(NarrowMargin {
        closest: Measurement { metric: MetricName(metric), at: Place::of(&point.at, &axes), value },
        repetitions: point.lines.len(),
        scope: Scope::of(&some, &all.iter().map(|point| &point.at).collect::<Vec<_>>(), &axes),
    })
}

/// Returns the worst value of a point that meets a limit, if one more repetition might miss it.
///
/// From three repetitions on, that means a chance of 5 % or more, by the prediction interval. A mean over trials is
/// narrow if the threshold lies in its interval. With fewer than ten repetitions of a fault, the longest possible
/// election timeout, which is twice the setting, must meet the limit too. Summed counts are not checked, and of
/// fractions only a share of failures with three or more repetitions is.
fn worst_if_narrow(limit: &Limit, point: &Point) -> Option<f64> {
    let metric = limit.metric;
    let values: Vec<f64> = point.lines.iter().filter_map(|line| metric.limited_value(line)).collect();
    let next = match values[..] {
        _ if values.is_empty() || metric.combine == Combine::Sum => return None,
        _ if metric.is_share() && (metric.more_is_better || values.len() < 3) => return None,
        [only] => {
            let of_trials = point.estimate(metric).and_then(|estimate| estimate.interval);
            of_trials.unwrap_or_else(|| point.range_over_seeds(metric, only))
        }
        // Two values give a useless prediction interval, but a third may well lie as far beyond them as they are apart.
        [one, other] => {
            let beyond = [2.0 * one - other, 2.0 * other - one];
            bounds(point.range_over_seeds(metric, one.midpoint(other)).into_iter().chain(beyond))
        }
        _ => {
            // A few random election timeouts may all be short. ZAB's is not random.
            let [low, high] = bounds(values.iter().copied());
            let may_be_lucky = values.len() < MANY_ELECTIONS && high > (1.0 + MIN_DIFFERENCE) * low;
            let of_timeouts = point.range_over_seeds(metric, point.value(metric)?).into_iter().filter(|_| may_be_lucky);
            bounds(of_timeouts.chain(LogSample::of(&values)?.prediction_interval()))
        }
    };
    if next.iter().all(|&end| limit.admits(end)) {
        return None;
    }
    values.into_iter().reduce(|a, b| metric.worse(a, b))
}

fn text(NarrowMargin { closest, repetitions, scope }: &NarrowMargin) -> String {
    let (metric, place) = (closest.metric.0, closest.at.suffix());
    let (name, value) = (metric.label(), with_unit(metric, closest.value));
    let repetitions = if *repetitions == 1 {
        "a single repetition".into()
    } else {
        format!("the worst of {repetitions} repetitions")
    };
    let closest = if scope.count > 1 { place.as_str() } else { "" };
    let place = if scope.count > 1 { scope.suffix() } else { place.clone() };
    format!("the margin is narrow{place}: {name} is {value}{closest} in {repetitions}, and another may miss the SLO")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_slo};

    #[test]
    fn a_margin_is_narrow_if_a_third_repetition_may_lie_beyond_the_limit() {
        let groups = groups_of([8.0, 9.5].map(|ms| line("raft", ms, json!({}))));
        let margins = |slo: &str| json!(on_slo(&groups, slo, |it| it.of_each_condition(find)));
        assert_eq!(margins("p99<10ms")[0]["closest"], json!({"metric": "p99", "at": {}, "value": 9.5e6}));
        assert_eq!(margins("p99<20ms"), json!([]));
    }
}
