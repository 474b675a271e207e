//! The response times and outcomes of each kind of operation, as they are stored.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::Point;
use quorumbench_node::measure::{KindTimes, OperationRecording, OutcomeCounts, Recording};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Percentiles;
use quorumbench_config::text::histograms::encode_histogram;

/// The operations on a key-value store.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ByOperation {
    /// True if the load has several kinds of operation.
    mixed: bool,
    /// The kinds by their names: `read`, `write`, `insert`, `cas` and `rmw`.
    each: BTreeMap<String, KindLine>,
    /// Keys that were written before the warm-up.
    preloaded_keys: u64,
    /// The share of reads that found no value, those of read-modify-writes included; null without reads.
    empty_reads: Option<f64>,
    /// The share of conditional writes that found another version, those of read-modify-writes included; null without any.
    conflicts: Option<f64>,
    /// The share of the answered operations that each consensus group had; empty with one group.
    groups: Vec<f64>,
    /// The largest of these; null with one group.
    hottest_group: Option<f64>,
}

/// The operations of one kind that were due in the window.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct KindLine {
    /// Operations that were never answered. Their times count until they were given up.
    errors: u64,
    response_ns: Percentiles,
    /// The response times, encoded like the line's `histograms`; absent if there is only this kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    histogram: Option<String>,
}

impl ByOperation {
    pub fn of(point: &Point, operations: &OperationRecording, all: &Recording) -> Self {
        let kinds = operations.kinds(&all.response, all.tally.unanswered);
        let mixed = kinds.len() > 1;
        let line = |KindTimes { kind, errors, response }: &KindTimes| {
            // If all were given up, their times only tell how long the run was.
            let response_ns =
                if *errors < response.len() { Percentiles::from(response) } else { Percentiles::default() };
            (
                kind.name().into(),
                KindLine { errors: *errors, response_ns, histogram: mixed.then(|| encode_histogram(response)) },
            )
        };
        let share = |part: u64, whole: u64| (whole > 0).then(|| part as f64 / whole as f64);
        let OutcomeCounts { reads, empty_reads, swaps, conflicts } = operations.outcomes;
        let answered = if operations.groups.len() > 1 { operations.groups.iter().sum() } else { 0 };
        let groups: Vec<f64> = operations.groups.iter().filter_map(|&count| share(count, answered)).collect();
        Self {
            mixed,
            each: kinds.iter().map(line).insert_all(),
            preloaded_keys: point.preloaded_keys(),
            empty_reads: share(empty_reads, reads),
            conflicts: share(conflicts, swaps),
            hottest_group: groups.iter().copied().reduce(f64::max),
            groups,
        }
    }

    /// Returns whether any read of the load was answered.
    pub fn has_reads(&self) -> bool {
        self.empty_reads.is_some()
    }
}
