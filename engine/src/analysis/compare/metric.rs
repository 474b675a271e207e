//! Metrics that can be compared, with their units and the better direction.

use serde_json::Value as Json;

use crate::analysis::summary;
use crate::text::digits;

/// Figure in a result line that can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metric {
    /// Name, as in `--metric`.
    pub name: &'static str,
    /// True if more is better; otherwise less is better.
    pub more_is_better: bool,
    /// True if the metric is compared by default.
    pub by_default: bool,
    /// Unit of the values.
    pub unit: Unit,
    /// Place in a result line, as a JSON pointer (RFC 6901).
    pointer: &'static str,
}

/// Unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Commands a second.
    PerSecond,
    /// Nanoseconds.
    Nanoseconds,
    /// Anything else.
    Number,
}

impl Unit {
    /// Returns the unit's name for exports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::PerSecond => "commands/s",
            Self::Nanoseconds => "ns",
            Self::Number => "",
        }
    }
}

const fn less(name: &'static str, pointer: &'static str, unit: Unit) -> Metric {
    Metric { name, more_is_better: false, by_default: false, unit, pointer }
}

const fn by_default(metric: Metric) -> Metric {
    Metric { by_default: true, ..metric }
}

impl Metric {
    /// Every metric. A result line has those of commands, of epidemics, of failure detection, or of replicas that reconcile.
    pub const ALL: [Self; 46] = [
        by_default(Self { more_is_better: true, ..less("throughput", "/completed_per_s", Unit::PerSecond) }),
        by_default(less("p50", "/response_ns/p50", Unit::Nanoseconds)),
        less("p90", "/response_ns/p90", Unit::Nanoseconds),
        by_default(less("p99", "/response_ns/p99", Unit::Nanoseconds)),
        less("p99.9", "/response_ns/p99_9", Unit::Nanoseconds),
        less("p99.99", "/response_ns/p99_99", Unit::Nanoseconds),
        less("max", "/response_ns/max", Unit::Nanoseconds),
        less("mean", "/response_ns/mean", Unit::Nanoseconds),
        by_default(less("cpu", "/cost/cpu_ns_per_command", Unit::Nanoseconds)),
        less("replica-cpu", "/cost/replica_cpu_ns_per_command", Unit::Nanoseconds),
        less("syscalls", "/cost/syscalls_per_command", Unit::Number),
        less("copied-bytes", "/cost/copied_bytes_per_command", Unit::Number),
        less("wire-bytes", "/cost/wire_bytes_per_command", Unit::Number),
        less("messages", "/cost/messages_per_slot", Unit::Number),
        less("staleness", "/staleness_ns/p50", Unit::Nanoseconds),
        less("staleness-p99", "/staleness_ns/p99", Unit::Nanoseconds),
        less("settled", "/transactions/settled_ns/p50", Unit::Nanoseconds),
        less("held", "/transactions/held_ns/p50", Unit::Nanoseconds),
        less("refused", "/transactions/per_user/refused", Unit::Number),
        less("longest-doubt", "/transactions/longest_doubt_ns", Unit::Nanoseconds),
        less("retries", "/transactions/per_user/retries", Unit::Number),
        less("awaited-records", "/transactions/per_user/awaited_records", Unit::Number),
        less("in-doubt", "/transactions/in_doubt", Unit::Number),
        less("unsettled", "/transactions/unsettled", Unit::Number),
        less("anomalies", "/transactions/counts/anomalies", Unit::Number),
        by_default(less("rounds", "/epidemic/rounds_last/mean", Unit::Number)),
        less("rounds-mean", "/epidemic/rounds_mean/mean", Unit::Number),
        by_default(less("residue", "/epidemic/residue/mean", Unit::Number)),
        by_default(less("traffic", "/epidemic/traffic/mean", Unit::Number)),
        less("redundancy", "/epidemic/redundancy/mean", Unit::Number),
        less("bytes-per-node", "/epidemic/bytes_per_node/mean", Unit::Number),
        less("wire-bytes-per-node", "/real/wire_bytes_per_node/mean", Unit::Number),
        by_default(less("time", "/real/last_ns/mean", Unit::Nanoseconds)),
        by_default(less("rounds-to-agree", "/convergence/rounds/mean", Unit::Number)),
        by_default(less("bytes-per-update", "/convergence/bytes/all/mean", Unit::Number)),
        less("elements-per-update", "/convergence/elements/mean", Unit::Number),
        less("merged-per-update", "/convergence/merged/mean", Unit::Number),
        less("letters-per-update", "/convergence/letters/mean", Unit::Number),
        less("digests", "/epidemic/digests/mean", Unit::Number),
        by_default(less("newcomer-wait", "/epidemic/newcomers/wait/mean", Unit::Number)),
        by_default(less("first-detection", "/detection/first_detection/mean", Unit::Number)),
        by_default(less("all-know", "/detection/all_know/mean", Unit::Number)),
        by_default(less("false-alarms", "/detection/false_alarms/mean", Unit::Number)),
        by_default(less("false-deaths", "/detection/false_deaths/mean", Unit::Number)),
        by_default(less("messages-per-period", "/detection/messages/mean", Unit::Number)),
        less("bytes-per-period", "/detection/bytes/mean", Unit::Number),
    ];

    /// Returns the metric with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|metric| metric.name == name)
    }

    /// Returns the value in a result line; `None` if the line has none.
    pub fn of(self, line: &Json) -> Option<f64> {
        line.pointer(self.pointer)?.as_f64()
    }

    /// Returns the value for comparisons: infinity if it is missing because the repetition has no valid result.
    pub(crate) fn rank_value(self, line: &Json) -> Option<f64> {
        let ends = self.pointer.match_indices('/').map(|(end, _)| end).skip(1).chain([self.pointer.len()]);
        let is_null = |end: usize| line.pointer(&self.pointer[..end]).is_some_and(Json::is_null);
        let is_missing = || void(line).is_some() && ends.into_iter().any(is_null);
        self.of(line).or_else(|| is_missing().then_some(f64::INFINITY))
    }

    /// Returns true if this value means that a repetition has no valid result.
    pub(super) fn is_void(self, value: f64) -> bool {
        if self.more_is_better { value == 0.0 } else { value.is_infinite() }
    }

    /// Formats a value with its unit.
    pub fn text(self, value: f64) -> String {
        match self.unit {
            Unit::PerSecond => format!("{} /s", summary::thousands(value)),
            Unit::Nanoseconds => summary::time_text(value),
            Unit::Number => digits(value),
        }
    }
}

/// Returns the reason if a line has no valid result.
pub(crate) fn void(line: &Json) -> Option<&'static str> {
    let is_zero = |pointer: &str| line.pointer(pointer).and_then(Json::as_f64) == Some(0.0);
    let is_null = |pointer: &str| line.pointer(pointer).is_some_and(Json::is_null);
    match line {
        _ if is_zero("/completed_per_s") => Some("nothing was answered"),
        _ if is_zero("/response_ns/count") => Some("none of the commands due in the window was answered"),
        _ if is_null("/epidemic/rounds_last/mean") => Some("no node was reached"),
        _ if is_null("/detection/all_know") => Some("no crash became known to all"),
        _ if is_zero("/convergence/settled") => Some("replicas never agreed"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_found_and_readable() {
        let line = json!({"completed_per_s": 1_234_567.0, "response_ns": {"p99": 98_765}});
        let text = |name| Metric::named(name).and_then(|metric| Some(metric.text(metric.of(&line)?)));
        assert_eq!(text("throughput").as_deref(), Some("1,234,567 /s"));
        assert_eq!(text("p99").as_deref(), Some("98.8 us"));
        assert_eq!(text("p50"), None);
        assert_eq!(Metric::named("residue").map(|metric| metric.text(3.4e-6)).as_deref(), Some("3.40e-6"));
        assert_eq!(Metric::named("nonsense"), None);
    }
}
