//! Metrics of the operations on a key-value store.

use serde_json::Value as Json;

use super::kind::{Needs, Table};
use super::metric::Scale::{Share, Time};
use super::metric::{Metric, ON_REQUEST, less};

pub(super) const TABLE: Table = Table {
    section: "costs",
    title: "By operation",
    legend: &[
        (&["cas-p50", "cas-p99"], "cas p50, cas p99: of compare-and-swaps"),
        (&["rmw-p50", "rmw-p99"], "rmw p50, rmw p99: of read-modify-writes, with their retries"),
    ],
    needs: Needs::Keys,
    metrics: METRICS,
};

/// Lists the latencies of each kind of operation, given its name and its plural, and then further metrics.
macro_rules! metrics {
    ($($kind:literal $words:literal),+; $($further:expr),+) => {
        &[$(
            metrics!(@ $kind $words, "p50" "p50" "median latency").rank(2).compared(),
            metrics!(@ $kind $words, "p90" "p90" "90th percentile latency"),
            metrics!(@ $kind $words, "p99" "p99" "99th percentile latency").rank(1).compared(),
            metrics!(@ $kind $words, "p99.9" "p99_9" "99.9th percentile latency"),
            metrics!(@ $kind $words, "p99.99" "p99_99" "99.99th percentile latency"),
            metrics!(@ $kind $words, "max" "max" "maximum latency"),
            metrics!(@ $kind $words, "mean" "mean" "mean latency"),
        )+ $($further),+]
    };
    (@ $kind:literal $words:literal, $name:literal $key:literal $definition:literal) => {
        less(
            concat!($kind, "-", $name),
            concat!("/operations/each/", $kind, "/response_ns/", $key),
            Time,
            concat!($definition, " of ", $words),
        )
        .rank(ON_REQUEST)
        .shown_if(MIXED)
    };
}

#[rustfmt::skip]
const METRICS: &[Metric] = metrics! {
    "read" "reads", "write" "writes", "insert" "inserts", "cas" "compare-and-swaps", "rmw" "read-modify-writes";
    less("empty-reads", "/operations/empty_reads", Share, "share of reads that found nothing").rank(0).unless_zero(),
    less("conflicts", "/operations/conflicts", Share, "share of conditional writes that found another version").rank(0),
    less("hottest-group", "/operations/hottest_group", Share,
        "share of operations that went to the busiest consensus group").rank(0)
};

const MIXED: &str = "/operations/mixed";

impl Metric {
    /// Returns this latency of one kind of operation; `None` for any other metric.
    pub fn of_operation(self, kind: &str) -> Option<Self> {
        Self::named(&format!("{kind}-{}", self.name)).filter(|metric| metric.operation() == Some((kind, self.name)))
    }

    /// Returns the kind of operation that this is a latency of, and the same latency of all operations.
    pub fn operation(self) -> Option<(&'static str, &'static str)> {
        self.name.split_once('-').filter(|_| self.shown_if == Some(MIXED))
    }

    /// Returns whether this is a latency of a kind of operation that a line's load does not have.
    /// An SLO ignores a condition on such a latency.
    pub fn is_of_absent_operation(self, line: &Json) -> bool {
        let each = &line["operations"]["each"];
        self.operation().is_some_and(|(kind, _)| each.is_object() && each[kind].is_null())
    }

    /// Returns whether the line has only one kind of operation, so that this metric is the same as one of `others`.
    pub fn repeats_any(self, others: &[Self], line: &Json) -> bool {
        let is_among = |(_, overall)| others.iter().any(|other| other.name == overall);
        self.operation().is_some_and(is_among) && line.pointer(MIXED) != Some(&Json::Bool(true))
    }
}
