//! The highest throughput within an SLO that only some closed loops meet.
//!
//! The remark names the smallest `load.outstanding` that comes within 5 % of that throughput.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::WORLD;

use crate::answer::compliance::{Compliance, partly_met};
use crate::answer::findings::{Measurement, MetricName, Remark};
use crate::answer::wording::with_unit;
use crate::evidence::MIN_DIFFERENCE;
use crate::limits::Limits;
use crate::places::Place;
use crate::points::{Group, LED_BY, Point};

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let (fastest, above) = compliance.groups.iter().find_map(|group| find(compliance.limits, group)).unzip();
    let above = above.flatten();
    Remark::new(fastest.as_ref().map(|fastest| text(fastest, above.as_ref())))
        .opening_best()
        .with_field("fastest", fastest)
        .with_field("above_fastest", above)
}

/// Returns the smallest closed loop that meets the SLO with about the highest throughput, and the next larger one if that is
/// faster still.
fn find(limits: &Limits, group: &Group) -> Option<(Measurement, Option<Measurement>)> {
    let throughput = Metric::known("throughput");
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
        metric: MetricName(throughput),
        at: Place::of(&point.at, &group.axes_but(&[WORLD])),
        value,
    };
    Some((measurement((point, value)), next.filter(|next| next.1 > value * (1.0 + MIN_DIFFERENCE)).map(measurement)))
}

fn text(fastest: &Measurement, above: Option<&Measurement>) -> String {
    let met = throughput_text(fastest);
    match above.map(throughput_text) {
        Some(missed) => format!(
            "the highest throughput within the SLO is between {met}, which meets it, and {missed}, which does not"
        ),
        None => format!("the highest throughput within the SLO is about {met}"),
    }
}

fn throughput_text(Measurement { metric, at, value }: &Measurement) -> String {
    format!("{}{}", with_unit(metric.0, *value), at.suffix())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_slo};

    #[test]
    fn the_highest_throughput_is_bracketed_only_if_some_loop_misses_the_slo() {
        let groups = groups_of([(4, 1.0, 1000), (16, 2.0, 2000), (64, 20.0, 3000)].map(|(outstanding, ms, rate)| {
            let axes = json!({"arrival": "closed", "outstanding": outstanding});
            line("raft", ms, json!({"axes": axes, "completed_per_s": rate}))
        }));
        let found = |slo: &str| json!(on_slo(&groups, slo, |it| find(it.limits, &it.groups[0])));
        let bracket = found("p99<10ms");
        assert_eq!([&bracket[0]["at"]["outstanding"], &bracket[1]["at"]["outstanding"]], ["16", "64"]);
        assert_eq!(found("p99<1s"), json!(null));
    }
}
