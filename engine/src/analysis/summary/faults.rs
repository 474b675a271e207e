//! Table of faults and their consequences, shown below the table of commands.

use super::medians::{Column, Line, axes};
use super::row::Row;
use crate::cluster::Side;
use crate::results::FaultLine;
use crate::spec::Spec;
use crate::text::terminal::{self, wrap};
use crate::text::{bytes_text, nines_text, thousands, time_text};

/// Formats a table with a row for each point and fault, and one for the sides of splits; `None` without faults. Each figure
/// is the median over the repetitions.
pub fn fault_table(rows: &[Row<'_>], spec: &Spec) -> Option<String> {
    faults(rows, spec, usize::MAX)
}

/// Formats the same tables for `width` columns.
pub(crate) fn faults(rows: &[Row<'_>], spec: &Spec, width: usize) -> Option<String> {
    let lines: Vec<Line<'_, FaultLine>> = rows.iter().flat_map(fault_lines).collect();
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

/// A side of a split, and the time after it until all replicas agreed.
type SideAfter = (Side, Option<u64>);

/// Returns a line for each fault of a point. Many faults share lines by kind, apart from those that left no majority.
fn fault_lines<'a>(row: &'a Row<'a>) -> Vec<Line<'a, FaultLine>> {
    let mut lines: Vec<Line<'_, _>> = Vec::new();
    for run in &row.runs {
        for (number, fault) in (1..).zip(&run.faults) {
            let number = if (2..=MAX_ROWS).contains(&run.faults.len()) { format!("{number}. ") } else { String::new() };
            let joint = if fault.joint { ", joint" } else { "" };
            let lacking = if fault.minority().is_some() { ": no majority" } else { "" };
            let name = format!("{number}{}{joint}{lacking}", fault.kind);
            match lines.iter_mut().find(|line| line.name == name) {
                Some(line) => line.items.push(fault.clone()),
                None => lines.push(Line { row, name, items: vec![fault.clone()] }),
            }
        }
    }
    lines
}

fn side_lines<'a>(line: &Line<'a, FaultLine>, is_only: bool) -> impl Iterator<Item = Line<'a, SideAfter>> {
    [true, false].into_iter().filter_map(move |is_small| {
        let side = |fault: &FaultLine| {
            fault.split.map(|split| (if is_small { split.small } else { split.large }, fault.catch_up_ns))
        };
        let items: Vec<SideAfter> = line.items.iter().filter_map(side).collect();
        let fault = if is_only { String::new() } else { format!("{}, ", line.name) };
        Some(Line { row: line.row, name: format!("{fault}of {}", items.first()?.0.replicas), items })
    })
}

/// Formats lines after the axes that vary, and after their names if these have a `head`. Leaves out empty columns.
fn table<T>(lines: &[Line<'_, T>], head: Option<&str>, figures: &[Column<T>], spec: &Spec, width: usize) -> String {
    let mut columns = axes(lines, spec);
    columns.extend(head.map(|head| terminal::Column::names(head, lines.iter().map(|line| line.name.clone()))));
    columns.extend(figures.iter().filter_map(|figure| figure.filled(lines, |_| true)));
    terminal::table(columns, width)
}

/// Most faults of a point that have a row each.
const MAX_ROWS: usize = 8;

const LEGEND: &str = " no service: the longest time without an answer. Other times count from the fault; caught up, from its end \
                      or from when a member was added. unknown, resent and lost count commands";
const SIDES_LEGEND: &str =
    " stale by: the age of the oldest acknowledged write that an answer missed. all agree: from the end of the split";

const COLUMNS: [Column<FaultLine>; 14] = [
    Column::new("no service", 0, time_text, |fault| fault.gap_ns.map(|ns| ns as f64)),
    Column::new("new leader", 0, time_text, |fault| fault.leader_ns.map(|ns| ns as f64)),
    Column::new("throughput back", 3, time_text, |fault| fault.throughput_back_ns.map(|ns| ns as f64)),
    Column::new("p99 back", 4, time_text, |fault| fault.p99_back_ns.map(|ns| ns as f64)),
    Column::new("dip", 1, nines_text, |fault| fault.change_ns.and(fault.dip_percent).map(|dip| dip as f64 / 100.0)),
    Column::new("took", 1, time_text, |fault| fault.change_ns.map(|ns| ns as f64)),
    Column::new("caught up", 1, time_text, |fault| fault.catch_up_ns.map(|ns| ns as f64)),
    Column::new("with", 9, bytes_text, |fault| fault.catch_up_bytes.map(|bytes| bytes as f64)),
    Column::new("lag, slots", 5, thousands, |fault| fault.lag_slots.map(|slots| slots as f64)),
    Column::new("its lag", 2, lag_text, |fault| fault.lag_grows.map(|grows| f64::from(u8::from(grows)))),
    Column::new("others keep", 10, bytes_text, |fault| fault.others_kept_bytes.map(|bytes| bytes as f64)),
    Column::new("unknown", 7, thousands, |fault| Some(fault.unknown as f64)),
    Column::new("resent", 8, thousands, |fault| Some(fault.resent as f64)),
    Column::new("lost", 6, thousands, |fault| fault.lost.map(|lost| lost as f64)),
];

const SERVED: [Column<SideAfter>; 4] = [
    Column::new("sent", 2, thousands, |(side, _)| Some(side.sent as f64)),
    Column::new("answered", 0, thousands, |(side, _)| Some(side.answered as f64)),
    Column::new("stale by", 0, time_text, |(side, _)| side.stale_ns.map(|ns| ns as f64)),
    Column::new("all agree", 0, time_text, |(_, agree_ns)| agree_ns.map(|ns| ns as f64)),
];

const FAILED: [Column<SideAfter>; 4] = [
    Column::new("refused", 0, thousands, |(side, _)| Some(side.refused as f64)),
    Column::new("given up", 1, thousands, |(side, _)| Some(side.errors as f64)),
    Column::new("uncommitted", 2, thousands, |(side, _)| side.uncommitted.map(|all| all as f64)),
    Column::new("rolled back", 0, thousands, |(side, _)| side.rolled_back.map(|all| all as f64)),
];

/// Returns `grows` if the lag still grew at the end of at least half of the faults.
fn lag_text(grows: f64) -> String {
    if grows >= 0.5 { "grows" } else { "bounded" }.to_owned()
}
