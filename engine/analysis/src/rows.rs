//! The rows and columns that a table of metrics has for some points, in a terminal and in a report alike.

use quorumbench_config::spec::metrics::{COMMANDS, Metric, Table};
use quorumbench_harness::results::FaultLine;
use serde_json::Value as Json;

use super::estimate::Estimate;
use super::lists::grouped;
use super::points::Point;

/// A point, or one of its faults.
#[derive(Debug)]
pub(super) struct Row<'a> {
    pub(super) point: &'a Point,
    /// Name of the fault; empty in a table without faults.
    pub(super) fault: String,
    /// The lines in which the fault happened, each with its index there.
    occurrences: Vec<(&'a Json, usize)>,
}

/// The mark before a value that is only a lower bound.
pub(super) const AT_LEAST: &str = "\u{2265}";

/// Most faults of a point that have a row each. More share rows by kind.
const MAX_FAULTS: usize = 8;

/// Returns the rows that have any of a table's metrics.
pub(super) fn rows<'a>(table: &Table, points: &[&'a Point]) -> Vec<Row<'a>> {
    let mut rows = Vec::new();
    for &point in points {
        if !table.metrics[0].is_of_faults() {
            rows.push(Row { point, fault: String::new(), occurrences: Vec::new() });
            continue;
        }
        let faults = point.lines.iter().zip(&point.results).flat_map(|(line, result)| {
            let count = result.faults.len();
            result.faults.iter().enumerate().map(move |(index, fault)| (name(fault, index, count), (line, index)))
        });
        for (fault, alike) in grouped(faults, |(name, _)| name.clone()) {
            rows.push(Row { point, fault, occurrences: alike.into_iter().map(|(_, place)| place).collect() });
        }
    }
    rows.retain(|row| table.metrics.iter().any(|&metric| row.estimate(metric).is_some()));
    rows
}

/// Returns the metrics that some row has: those that are `asked` for, and those up to a rank.
pub(super) fn columns(table: &Table, rows: &[Row<'_>], asked: &[Metric], max_rank: u8) -> Vec<Metric> {
    let has = |metric: Metric| rows.iter().any(|row| row.estimate(metric).is_some());
    let is_first = table.metrics.first() == COMMANDS.tables[0].metrics.first();
    let counters = Metric::of_counters(rows.iter().filter(|_| is_first).flat_map(|row| &row.point.lines));
    let mut metrics = Metric::with_percentiles(table.metrics, asked);
    if table.metrics[0].phase().is_some() {
        metrics.extend(asked.iter().filter(|it| it.phase().is_some() && !metrics.contains(it)).collect::<Vec<_>>());
    }
    let metrics = metrics.into_iter().chain(counters);
    metrics.filter(|&metric| (metric.rank <= max_rank || asked.contains(&metric)) && has(metric)).collect()
}

impl Row<'_> {
    pub(super) fn estimate(&self, metric: Metric) -> Option<Estimate> {
        if !metric.is_of_faults() {
            return self.point.estimate(metric);
        }
        let values = self.occurrences.iter().filter_map(|&(line, fault)| metric.of_fault(line, fault)).collect();
        Some(Estimate::of(metric, values)?.trimmed(metric))
    }

    /// Returns true for a downtime that lasted until the end of some repetition.
    pub(super) fn is_lower_bound(&self, metric: Metric) -> bool {
        self.occurrences.iter().any(|&(line, fault)| metric.has_lasted_after(line, fault))
    }

    /// Returns true if some line has a flag, or a number above zero, at a place.
    pub(super) fn has_any(&self, place: &str) -> bool {
        let is_any =
            |line: &Json, place: &str| line.pointer(place).is_some_and(|it| *it == true || it.as_f64() > Some(0.0));
        self.point.lines.iter().any(|line| is_any(line, place))
            || self.occurrences.iter().any(|(line, fault)| is_any(line, &place.replace('*', &fault.to_string())))
    }
}

fn name(fault: &FaultLine, index: usize, count: usize) -> String {
    let number = if (2..=MAX_FAULTS).contains(&count) { format!("{}. ", index + 1) } else { String::new() };
    let joint = if fault.joint { ", joint" } else { "" };
    let lacking = if fault.minority().is_some() { ": no majority" } else { "" };
    format!("{number}{}{joint}{lacking}", fault.kind)
}
