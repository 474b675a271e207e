//! Table of faults and their consequences, shown below the table of commands.

use std::borrow::Borrow;

use super::Row;
use crate::cluster::Side;
use crate::results::FaultLine;
use crate::spec::Spec;
use crate::text::terminal::{self, wrap};
use crate::text::{NONE, bytes_text, nines_text, thousands, time_text};

/// Formats a table with a row for each point and fault, and one for the sides of splits; `None` without faults. Each figure
/// is the median over the repetitions.
pub fn fault_table(rows: &[Row<'_>], spec: &Spec) -> Option<String> {
    faults(rows, spec, usize::MAX)
}

/// Formats the same tables for `width` columns.
pub(crate) fn faults(rows: &[Row<'_>], spec: &Spec, width: usize) -> Option<String> {
    let lines: Vec<Line<'_, &FaultLine>> = rows.iter().flat_map(fault_lines).collect();
    let first = &lines.first()?.name;
    let is_one = lines.iter().all(|line| line.name == *first);
    let kind = if is_one { format!(" of the kind {first}") } else { String::new() };
    let faults = table(&lines, (!is_one).then_some("fault"), &COLUMNS, spec, width);
    let faults = format!("After each fault{kind}, medians:\n{faults}\n{}", wrap(LEGEND, width, " "));
    let sides: Vec<Line<'_, SideAfter>> = lines.iter().flat_map(|line| side_lines(line, is_one)).collect();
    if sides.is_empty() {
        return Some(faults);
    }
    let served = table(&sides, Some("side"), &SERVED, spec, width);
    let failed = table(&sides, Some("side"), &FAILED, spec, width);
    let legend = wrap(SIDES_LEGEND, width, " ");
    Some(format!("On each side of a split:\n{served}\n{legend}\n\nCommands that failed there:\n{failed}\n\n{faults}"))
}

/// Row of a table, whose figures are medians over its `items`.
struct Line<'a, T> {
    row: &'a Row<'a>,
    name: String,
    items: Vec<T>,
}

/// A side of a split, and the time after it until all replicas agreed.
type SideAfter = (Side, Option<u64>);

/// Returns a line for each fault of a point. Many faults share lines by kind, apart from those that left no majority.
fn fault_lines<'a>(row: &'a Row<'a>) -> Vec<Line<'a, &'a FaultLine>> {
    let mut lines: Vec<Line<'_, _>> = Vec::new();
    for run in &row.runs {
        for (number, fault) in (1..).zip(&run.faults) {
            let number = if (2..=MAX_ROWS).contains(&run.faults.len()) { format!("{number}. ") } else { String::new() };
            let joint = if fault.joint { ", joint" } else { "" };
            let lacking = if fault.minority().is_some() { ": no majority" } else { "" };
            let name = format!("{number}{}{joint}{lacking}", fault.kind);
            match lines.iter_mut().find(|line| line.name == name) {
                Some(line) => line.items.push(fault),
                None => lines.push(Line { row, name, items: vec![fault] }),
            }
        }
    }
    lines
}

fn side_lines<'a>(line: &Line<'a, &FaultLine>, is_only: bool) -> impl Iterator<Item = Line<'a, SideAfter>> {
    [true, false].into_iter().filter_map(move |is_small| {
        let side = |fault: &&FaultLine| {
            fault.split.map(|split| (if is_small { split.small } else { split.large }, fault.catch_up_ns))
        };
        let items: Vec<SideAfter> = line.items.iter().filter_map(side).collect();
        let fault = if is_only { String::new() } else { format!("{}, ", line.name) };
        Some(Line { row: line.row, name: format!("{fault}of {}", items.first()?.0.replicas), items })
    })
}

/// Formats lines after the axes that vary, and after their names if these have a `head`.
fn table<T: Borrow<U>, U>(
    lines: &[Line<'_, T>],
    head: Option<&str>,
    figures: &[Column<U>],
    spec: &Spec,
    width: usize,
) -> String {
    let column = |title: &str, rank: Option<u8>, cell: &dyn Fn(&Line<'_, T>) -> String| terminal::Column {
        title: title.to_owned(),
        cells: lines.iter().map(cell).collect(),
        is_figure: rank.is_some(),
        rank: rank.unwrap_or_default(),
    };
    let mut columns: Vec<_> =
        spec.varied().iter().map(|axis| column(axis, None, &|line| line.row.coordinate(axis))).collect();
    columns.extend(head.map(|head| column(head, None, &|line| line.name.clone())));
    for figure in figures {
        let median = |line: &Line<'_, T>| {
            super::median(&line.items.iter().map(Borrow::borrow).filter_map(figure.of).collect::<Vec<_>>())
        };
        if lines.iter().any(|line| median(line).is_some()) {
            let text = |line: &Line<'_, T>| median(line).map_or_else(|| NONE.to_owned(), figure.text);
            columns.push(column(figure.title, Some(figure.rank), &text));
        }
    }
    terminal::table(columns, width)
}

/// Most faults of a point that have a row each.
const MAX_ROWS: usize = 8;

const LEGEND: &str = " no service: the longest time without an answer. Other times count from the fault; caught up, from its end \
                      or from when a member was added. unknown, resent and lost count commands";
const SIDES_LEGEND: &str =
    " stale by: the age of the oldest acknowledged write that an answer missed. all agree: from the end of the split";

/// Figure of a fault, named as in the report. Columns without any value are left out.
struct Column<T> {
    title: &'static str,
    of: fn(&T) -> Option<f64>,
    text: fn(f64) -> String,
    /// Priority for removal on narrow terminals; the highest rank goes first.
    rank: u8,
}

#[expect(clippy::cast_precision_loss, reason = "times and counts far below 2^53")]
const COLUMNS: [Column<FaultLine>; 14] = [
    Column { title: "no service", of: |fault| fault.gap_ns.map(|ns| ns as f64), text: time_text, rank: 0 },
    Column { title: "new leader", of: |fault| fault.leader_ns.map(|ns| ns as f64), text: time_text, rank: 0 },
    Column {
        title: "throughput back",
        of: |fault| fault.throughput_back_ns.map(|ns| ns as f64),
        text: time_text,
        rank: 3,
    },
    Column { title: "p99 back", of: |fault| fault.p99_back_ns.map(|ns| ns as f64), text: time_text, rank: 4 },
    Column {
        title: "dip",
        of: |fault| fault.change_ns.and(fault.dip_percent).map(|dip| dip as f64 / 100.0),
        text: nines_text,
        rank: 1,
    },
    Column { title: "took", of: |fault| fault.change_ns.map(|ns| ns as f64), text: time_text, rank: 1 },
    Column { title: "caught up", of: |fault| fault.catch_up_ns.map(|ns| ns as f64), text: time_text, rank: 1 },
    Column { title: "with", of: |fault| fault.catch_up_bytes.map(|bytes| bytes as f64), text: bytes_text, rank: 9 },
    Column { title: "lag, slots", of: |fault| fault.lag_slots.map(|slots| slots as f64), text: thousands, rank: 5 },
    Column {
        title: "its lag",
        of: |fault| fault.lag_grows.map(|grows| f64::from(u8::from(grows))),
        text: lag_text,
        rank: 2,
    },
    Column {
        title: "others keep",
        of: |fault| fault.others_kept_bytes.map(|bytes| bytes as f64),
        text: bytes_text,
        rank: 10,
    },
    Column { title: "unknown", of: |fault| Some(fault.unknown as f64), text: thousands, rank: 7 },
    Column { title: "resent", of: |fault| Some(fault.resent as f64), text: thousands, rank: 8 },
    Column { title: "lost", of: |fault| fault.lost.map(|lost| lost as f64), text: thousands, rank: 6 },
];

const SERVED: [Column<SideAfter>; 4] = [
    Column { title: "sent", of: |(side, _)| Some(side.sent as f64), text: thousands, rank: 2 },
    Column { title: "answered", of: |(side, _)| Some(side.answered as f64), text: thousands, rank: 0 },
    Column { title: "stale by", of: |(side, _)| side.stale_ns.map(|ns| ns as f64), text: time_text, rank: 0 },
    Column { title: "all agree", of: |(_, agree_ns)| agree_ns.map(|ns| ns as f64), text: time_text, rank: 0 },
];

const FAILED: [Column<SideAfter>; 4] = [
    Column { title: "refused", of: |(side, _)| Some(side.refused as f64), text: thousands, rank: 0 },
    Column { title: "given up", of: |(side, _)| Some(side.errors as f64), text: thousands, rank: 1 },
    Column { title: "uncommitted", of: |(side, _)| side.uncommitted.map(|all| all as f64), text: thousands, rank: 2 },
    Column { title: "rolled back", of: |(side, _)| side.rolled_back.map(|all| all as f64), text: thousands, rank: 0 },
];

/// Returns `grows` if the lag still grew at the end of at least half of the faults.
fn lag_text(grows: f64) -> String {
    if grows >= 0.5 { "grows" } else { "bounded" }.to_owned()
}
