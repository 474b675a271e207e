//! Table of commands: throughput, response times, costs and warnings.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::doubts::Doubts;
use super::row::{LED_BY, Row, coordinate_text};
use crate::analysis::lists::bounds;
use crate::results::warnings::{PERCENTILES, samples_needed};
use crate::results::{Floor, Leaders, Percentiles};
use crate::spec::Spec;
use crate::text::terminal::{self, Column};
use crate::text::{NONE, nines_text, thousands, time_or_none, time_text};

/// Formats a table with all columns, without control characters, for a terminal.
pub fn table(rows: &[Row<'_>], spec: &Spec) -> String {
    terminal::table(columns(rows, spec, &Doubts::of(rows)), usize::MAX)
}

/// Formats a table for `width` columns, with a legend of its marks and letters.
pub(crate) fn commands(rows: &[Row<'_>], spec: &Spec, width: usize) -> String {
    let doubts = Doubts::of(rows);
    let table = terminal::table(columns(rows, spec, &doubts), width);
    let notes = doubts.text(&table, width);
    if notes.is_empty() { table } else { format!("{table}\n\n{}", notes.trim_end()) }
}

fn columns(rows: &[Row<'_>], spec: &Spec, doubts: &Doubts<'_>) -> Vec<Column> {
    let varied = spec.varied();
    let axes: Vec<&str> = varied.iter().copied().filter(|&axis| axis != "protocol").collect();
    // An empty line separates groups of points that differ only in their protocol.
    let mut lines: Vec<Option<&Row<'_>>> = Vec::new();
    for row in rows {
        let before = lines.last().copied().flatten();
        let is_other = |before: &Row<'_>| axes.iter().any(|axis| before.axis(axis) != row.axis(axis));
        if axes.len() < varied.len() && before.is_some_and(is_other) {
            lines.push(None);
        }
        lines.push(Some(row));
    }
    let column = |title: &str, is_figure: bool, rank: u8, cell: &dyn Fn(&Row<'_>) -> String| Column {
        title: title.to_owned(),
        cells: lines.iter().map(|line| line.map_or_else(String::new, cell)).collect(),
        is_figure,
        rank,
    };
    let figure = |title: &str, rank: u8, cell: &dyn Fn(&Row<'_>) -> String| column(title, true, rank, cell);
    let mut columns: Vec<Column> =
        axes.iter().map(|axis| column(axis, false, 0, &|row| row.coordinate(axis))).collect();
    if varied.contains(&"protocol") || axes.is_empty() {
        columns.push(column("protocol", false, 0, &|row| {
            format!("{}{}", row.axis("protocol"), if row.is_floor() { " (floor)" } else { "" })
        }));
    }
    if let Some(rank) = rank_of_leaders(rows) {
        let mut runs_by_point: BTreeMap<String, usize> = BTreeMap::new();
        rows.iter().for_each(|row| *runs_by_point.entry(point_of(row)).or_default() += row.runs.len());
        columns.push(column(LED_BY, false, rank, &|row| leader(row, runs_by_point[&point_of(row)])));
    }
    columns.extend([
        figure("commands/s", 0, &|row| format!("{}{}", thousands(row.throughput()), spread(row))),
        figure("p50", 0, &|row| time(row, "p50", |times| times.p50)),
        figure("p99", 0, &|row| time(row, "p99", |times| times.p99)),
        figure("in time", 1, &|row| row.median(|run| run.availability).map(nines_text).unwrap_or_default()),
        figure("p99.9", 3, &|row| time(row, "p99.9", |times| times.p99_9)),
        figure("CPU/cmd", 4, &|row| time_or_none(row.median(|run| Some(run.cost.cpu_ns_per_command)))),
        figure("to echo", 5, &|row| {
            ratio(row, [|floor| floor.echo_throughput_ratio, |floor| floor.echo_p50_ratio], |floor| floor.echo_doubtful)
        }),
        figure("to star", 6, &|row| {
            ratio(row, [|floor| floor.star_throughput_ratio, |floor| floor.star_p50_ratio], |floor| floor.star_doubtful)
        }),
    ]);
    if rows.iter().any(|row| row.rounds() > 0.0) {
        columns.push(figure("rounds/slot", 1, &|row| format!("{:.2}", row.rounds())));
        let messages = |row: &Row<'_>| row.median(|run| run.cost.messages_per_slot).unwrap_or_default();
        columns.push(figure("messages/slot", 2, &|row| format!("{:.2}", messages(row))));
    }
    if rows.iter().any(|row| row.runs[0].staleness_ns.is_some()) {
        let bytes = |row: &Row<'_>| row.median(|run| Some(run.cost.wire_bytes_per_command));
        columns.push(figure("B/cmd", 2, &|row| bytes(row).map_or_else(|| NONE.to_owned(), thousands)));
        columns.push(figure("stale p99", 1, &|row| {
            time_or_none(row.median(|run| Some(run.staleness_ns?.if_any()?.p99 as f64)))
        }));
    }
    columns.push(column("notes", false, 0, &|row| doubts.letters(row)));
    columns.retain(|column| !column.is_empty());
    columns
}

impl Row<'_> {
    /// Returns the rounds of phase 1 for each slot.
    fn rounds(&self) -> f64 {
        self.median(|run| run.cost.rounds_per_slot).unwrap_or_default()
    }

    /// Formats a coordinate for people.
    pub(super) fn coordinate(&self, axis: &str) -> String {
        coordinate_text(self.axis(axis))
    }

    /// Returns true if the generator's own delay makes up most of a response time in some repetition, at the
    /// percentile that `of` takes.
    pub(super) fn is_mostly_lag(&self, of: fn(Percentiles) -> u64) -> bool {
        self.warned("generator_limited") && self.runs.iter().any(|run| run.is_mostly_lag(of))
    }
}

/// Returns the rank of the column for leaders: high priority where figures depend on the leader, low if runs merely
/// began with different ones; `None` leaves the column out.
fn rank_of_leaders(rows: &[Row<'_>]) -> Option<u8> {
    let runs = || rows.iter().flat_map(|row| &row.runs);
    if runs().any(|run| run.led_by().is_some()) {
        return Some(0);
    }
    let first: BTreeSet<usize> = runs().filter_map(|run| run.leaders_if_led()?.first()).collect();
    (first.len() > 1).then_some(7)
}

/// Returns a text for the point that a row is of: rows that only differ in their leaders have the same.
fn point_of(row: &Row<'_>) -> String {
    Json::Object(row.runs[0].axes.clone()).to_string()
}

/// The leaders of a row's repetitions, and how many of `all` runs of the point these are unless it has all.
fn leader(row: &Row<'_>, all: usize) -> String {
    let names: BTreeSet<String> = row.runs.iter().filter_map(|run| run.leaders_if_led()).map(Leaders::names).collect();
    let leader = names.into_iter().collect::<Vec<_>>().join(" or ");
    if row.runs.len() == all { leader } else { format!("{leader} ({} of {all} runs)", row.runs.len()) }
}

/// Formats a percentile, with `?` if it is mostly the generator's own delay, and `~` if it has too few samples.
fn time(row: &Row<'_>, name: &str, of: fn(Percentiles) -> u64) -> String {
    let Some(time) = row.time(of) else { return NONE.to_owned() };
    let needed =
        PERCENTILES.iter().find(|(each, _)| *each == name).map_or(0, |&(_, quantile)| samples_needed(quantile));
    let mark = if row.is_mostly_lag(of) {
        "?"
    } else if row.runs.iter().any(|run| run.response_ns.count < needed) {
        "~"
    } else {
        ""
    };
    format!("{mark}{}", time_text(time))
}

/// Throughput and p50 over those of a floor.
fn ratio(row: &Row<'_>, of: [fn(&Floor) -> Option<f64>; 2], is_doubtful: fn(&Floor) -> bool) -> String {
    let [throughput, p50] = of.map(|of| row.median(|run| run.floor.as_ref().and_then(of)));
    let (Some(throughput), Some(p50)) = (throughput, p50) else { return String::new() };
    let is_doubtful = row.runs.iter().any(|run| run.floor.as_ref().is_some_and(is_doubtful));
    format!("{}{:.0} %, p50 {p50:.1}x", if is_doubtful { "?" } else { "" }, throughput * 100.0)
}

/// Returns half the range of the repetitions, in percent of their median.
fn spread(row: &Row<'_>) -> String {
    if row.runs.len() < 2 {
        return String::new();
    }
    let [low, high] = bounds(row.runs.iter().map(|run| run.completed_per_s));
    let middle = row.throughput();
    if middle == 0.0 { String::new() } else { format!(" \u{b1}{:.0} %", (high - low) / 2.0 / middle * 100.0) }
}
