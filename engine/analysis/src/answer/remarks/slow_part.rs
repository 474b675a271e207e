//! Points that meet a condition of the SLO, although their slowest trials or their worst region do not.

use quorumbench_config::spec::metrics::Metric;

use crate::answer::compliance::{Compliance, WorseValue, worse_value};
use crate::answer::findings::Remark;
use crate::answer::wording::with_unit;
use crate::limits::{Limit, Limits};
use crate::places::MAX_NAMED;
use crate::points::{Group, Point};

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let parts = compliance.of_each_condition(find);
    Remark::new(parts.iter().map(text)).with_field("slow_parts", parts)
}

fn find(limits: &Limits, limit: &Limit, group: &Group) -> Option<WorseValue> {
    let name = limit.metric.name;
    let is_mean = limit.metric.is_mean() && !limit.metric.is_share();
    let named = Metric::named(&if is_mean { format!("{name}-p99") } else { format!("{WORST_REGION}{name}") });
    let tail = named.or(is_mean.then_some(limit.metric))?;
    let of_point = |point: &Point| match named {
        Some(metric) => point.value(metric),
        None => point.lines.iter().filter_map(|line| tail.p99_of_trials(line)).reduce(f64::max),
    };
    worse_value(limits, limit, group, tail, &of_point)
}

fn text(WorseValue { metric, value, scope }: &WorseValue) -> String {
    let (name, value) = (metric.0.label(), with_unit(metric.0, *value));
    let part = if name.starts_with(WORST_REGION) {
        "over all clients, and those of some region miss it"
    } else {
        "by the mean, and some trials miss it"
    };
    format!("it is met {part}{}: {name} reaches {value}", scope.full_suffix(MAX_NAMED))
}

/// The prefix of the metrics of the region with the highest latency.
const WORST_REGION: &str = "worst-region-";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_slo};

    #[test]
    fn the_worst_region_is_named_if_it_misses_a_condition_that_all_clients_together_meet() {
        let groups = groups_of([line("raft", 20.0, json!({"regions": {"worst": {"p50": 60_000_000}}}))]);
        let parts = |slo: &str| json!(on_slo(&groups, slo, |it| it.of_each_condition(find)));
        let part = &parts("p50<40ms")[0];
        assert_eq!([&part["metric"], &part["value"]], [&json!("worst-region-p50"), &json!(60e6)]);
        assert_eq!(parts("p50<80ms"), json!([]), "the worst region meets it too");
        assert_eq!(parts("p50<10ms"), json!([]), "the point misses it");
    }
}
