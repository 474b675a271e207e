//! Metrics of the time before, during and after the faults, such as `before.p99`. A phase is stored in the form of a whole line.

use super::commands::BY_PHASE;
use super::metric::{Metric, interned, less};
use super::quantiles::PHASE_PLACE;

/// The name of each phase, with its words in a definition.
const PHASES: [(&str, &str); 3] =
    [("before", "before the first fault"), ("during", "during the faults"), ("after", "after the last fault")];
/// The metrics besides latencies that a phase has.
const COUNTS: [&str; 5] = ["throughput", "errors", "failed-commands", "shed", "availability"];

impl Metric {
    /// Returns the metric for a name such as `before.p99`; `None` for any other name.
    pub(super) fn of_phase(name: &str) -> Option<Self> {
        let ((phase, words), whole) = split_name(name)?;
        let is_latency = whole.place.contains("/response_ns/") || whole.place.starts_with("/regions/worst/");
        if whole.phase().is_some() || !is_latency && !COUNTS.contains(&whole.name) {
            return None;
        }
        let name = format!("{phase}.{}", whole.name);
        let in_phase = |place: &str| interned(format!("{PHASE_PLACE}{phase}{place}"));
        BY_PHASE.metrics.iter().copied().find(|listed| listed.name == name).or_else(|| {
            let definition = interned(format!("{} {words}", whole.definition));
            let mut metric = less(interned(name), in_phase(whole.place), whole.scale, definition);
            metric.second_place = whole.second_place.map(in_phase);
            (metric.more_is_better, metric.combine) = (whole.more_is_better, whole.combine);
            Some(metric)
        })
    }

    /// Returns the same metric of the whole window, if this one is of a phase.
    pub fn whole(self) -> Option<Self> {
        self.phase().and_then(|_| Some(split_name(self.name)?.1))
    }

    /// Returns the name of its phase, if it has one.
    pub fn phase(self) -> Option<&'static str> {
        self.place.strip_prefix(PHASE_PLACE)?.split('/').next()
    }
}

/// Explains why a name with a phase is no metric; `None` for a misspelt name.
pub(crate) fn phase_help(name: &str) -> Option<String> {
    let (_, whole) = split_name(&name.trim().to_lowercase())?;
    let counts = COUNTS.map(|name| format!("`{name}`")).join(", ");
    Some(format!("`{}` has no phases; these have: each latency, {counts}", whole.label()))
}

fn split_name(name: &str) -> Option<((&'static str, &'static str), Metric)> {
    let (phase, rest) = name.split_once('.')?;
    Some((PHASES.into_iter().find(|(name, _)| *name == phase)?, Metric::named(rest)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::text::histograms::encode_histogram;

    #[test]
    fn each_metric_of_commands_has_phases() {
        let mut times = quorumbench_node::measure::histogram();
        (1..=1000).for_each(|value| times.record(value).expect("in range"));
        let part = json!({"response_ns": {"p99": 7}, "histogram": encode_histogram(&times)});
        let before = json!({
            "completed_per_s": 5, "errors": 1, "failed_attempts": 3, "response_ns": {"p99": 4},
            "histograms": {"response": encode_histogram(&times)},
            "operations": {"each": {"read": part}}, "regions": {"each": {"a": part}},
        });
        let line = json!({"response_ns": {"p99": 9}, "phases": {"before": before}});
        for (name, value) in [
            ("before.p99", Some(4.0)),
            ("Before.P99.5", Some(995.0)),
            ("before.read-p99", Some(7.0)),
            ("before.read-p75", Some(750.0)),
            ("before.p95@a", Some(950.0)),
            ("before.worst-region-p99", Some(7.0)),
            ("before.throughput", Some(5.0)),
            ("before.errors", Some(3.0)),
            ("before.failed-commands", Some(1.0)),
            ("after.p99", None),
        ] {
            assert_eq!(Metric::known(name).of(&line), value, "{name}");
        }
        assert_eq!(Metric::known("during.p95").quantile(), Some(0.95));
        assert_eq!(["before.cpu", "before.downtime", "before.after.p99"].map(Metric::named), [None; 3]);
        assert!(phase_help("before.cpu").is_some_and(|help| help.starts_with("`cpu` has no phases")));
    }
}
