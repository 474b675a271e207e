//! The stages of response times as stacked bars, and tables of the bottlenecks and the nodes.

use quorumbench_harness::cluster::{NodeUse, StageTimes, Stages};

use super::document::{Bar, BarGroup, Bars, Cell, Column, LegendEntry, ReportUnit, STAGES, Section, Table, TableRow};
use super::doubts::Overloads;
use super::material::{Facet, label, with_detail};
use super::style::COLOURS;
use super::tables::{heads, names};
use crate::points::{Group, Point};

/// Returns two charts for each curve, with a row for each load. Without several loads, each point is a row.
pub(super) fn section(group: &Group) -> Option<Section> {
    let (rows, charts) = group.row_and_chart_axes();
    let overloads = Overloads::of(group);
    let mut bars = Vec::new();
    for Facet { title, points } in group.apart(&charts) {
        let staged = points.iter().filter_map(|&point| Some((point, point.stages()?))).take(MAX_ROWS);
        let staged: Vec<(&Point, Stages)> = staged.collect();
        for (whose, is_slowest) in [("Mean latency", false), ("Latency of the slowest 1 %", true)] {
            let stack = |&(point, stages): &(&Point, Stages)| {
                let times = if is_slowest { stages.slowest? } else { stages.mean };
                let name = if rows.is_empty() { point.axis("protocol").into() } else { label(point, &rows) };
                let disk_ns = if is_slowest { None } else { stages.commit.map(|commit| commit.disk_ns) };
                Some(Stack { name, times, disk_ns, overload: overloads.doubt(point).map(|doubt| doubt.to_string()) })
            };
            let stacks: Vec<Stack> = staged.iter().filter_map(stack).collect();
            let id = format!("{STAGES}-{}", bars.len() + 1);
            bars.extend((!stacks.is_empty()).then(|| chart(id, with_detail(whose, &title), &stacks)));
        }
    }
    bars.truncate(MAX_CHARTS);
    let text = "Each bar shows the repetition whose mean latency is the median. `client`: waiting to be sent. \
                `queue`: at the leader, until its window had room. `commit`: followers, their links and disks; the mean \
                shows the disks apart. \
                `apply`: applying and responding. `network`: to the leader and back. `reads`: those that bypass the \
                log. A bar with an arrow is overloaded, and shrunk to fit.";
    Section { bars, ..Section::new(STAGES, "Stages", &[text]) }.unless_empty()
}

/// Returns the tables of bottlenecks and of nodes.
pub(super) fn limits(group: &Group) -> Option<Section> {
    let tables = [bottlenecks(group), nodes(group)].into_iter().filter(|table| !table.rows.is_empty()).collect();
    Section { tables, ..Section::new("nodes", "Bottlenecks and nodes", &[]) }.unless_empty()
}

/// A row of a chart.
struct Stack {
    name: String,
    times: StageTimes,
    /// The part of the commit that waited for disks.
    disk_ns: Option<f64>,
    overload: Option<String>,
}

fn chart(id: String, title: String, stacks: &[Stack]) -> Bars {
    let longest = |all: bool| {
        stacks.iter().filter(|stack| all || stack.overload.is_none()).map(|stack| stack.times.sum()).reduce(f64::max)
    };
    let max = longest(false).or(longest(true)).unwrap_or_default().max(1.0);
    let entry = |name: &str, colour| LegendEntry { name: name.into(), colour, dash: 0 };
    let mut legend: Vec<_> = NAMES.into_iter().map(|(name, colour)| entry(name, colour)).collect();
    let commit = StageTimes::COMMIT;
    let has_disks = stacks.iter().any(|stack| stack.disk_ns.is_some());
    if has_disks {
        legend.splice(commit..=commit, [entry("commit: network", commit), entry("commit: disk", DISK_COLOUR)]);
    }
    let row = |stack: &Stack| {
        let mut values: Vec<f64> = stack.times.named().into_iter().map(|(_, ns)| ns).collect();
        if has_disks {
            let disk_ns = stack.disk_ns.unwrap_or_default();
            values[commit] -= disk_ns;
            values.insert(commit + 1, disk_ns);
        }
        let doubts = Vec::from_iter(stack.overload.clone());
        let bar = |(key, value)| Bar { key, value, range: None, part: None, doubts: doubts.clone() };
        BarGroup { name: stack.name.clone(), bars: values.into_iter().enumerate().map(bar).collect() }
    };
    let groups = stacks.iter().map(row).collect();
    Bars { id, title, unit: ReportUnit::Nanoseconds, max, part: String::new(), legend, groups }
}

fn bottlenecks(group: &Group) -> Table {
    let row = |point: &Point| {
        let found = point.bottleneck()?;
        let cells = [found.name, found.evidence, found.remedy].map(Cell::text).into();
        Some(TableRow { names: names(group, point), cells, doubts: Vec::new() })
    };
    Table {
        title: "Bottlenecks".into(),
        note: "of overloaded points and closed loops".into(),
        names: heads(group),
        columns: ["bottleneck", "evidence", "remedy"]
            .map(|title| Column { title: title.into(), unit: ReportUnit::Number })
            .into(),
        rows: group.points.iter().filter_map(row).collect(),
    }
}

fn nodes(group: &Group) -> Table {
    type Value = fn(&NodeUse) -> Option<f64>;
    const COLUMNS: [(&str, ReportUnit, Value); 7] = [
        ("busy", ReportUnit::Share, |node| node.busy),
        ("waiting for a core", ReportUnit::Share, |node| node.core_wait),
        ("window full", ReportUnit::Share, |node| node.window_full),
        ("sent per second", ReportUnit::Bytes, |node| node.sent_bytes_per_s),
        ("received per second", ReportUnit::Bytes, |node| node.received_bytes_per_s),
        ("NIC sending", ReportUnit::Share, |node| node.nic_sent),
        ("NIC receiving", ReportUnit::Share, |node| node.nic_received),
    ];
    let has_nics = group.points.iter().any(|point| point.lines[0]["nodes"]["each"][0]["card_sent"].is_number());
    let columns = &COLUMNS[..COLUMNS.len() - if has_nics { 0 } else { 2 }];
    let mut rows = Vec::new();
    for point in &group.points {
        let each = point.results.first().and_then(|result| result.nodes.as_ref()).map_or(&[][..], |nodes| &nodes.each);
        rows.extend(each.iter().enumerate().map(|(id, node)| TableRow {
            names: names(group, point).into_iter().chain([id.to_string(), node.role.name().into()]).collect(),
            cells: columns.iter().map(|(_, _, value)| Cell::of(value(node))).collect(),
            doubts: Vec::new(),
        }));
    }
    let cut = if rows.len() > MAX_NODES { "; `points.jsonl` has the other points" } else { "" };
    rows.truncate(MAX_NODES);
    Table {
        title: "Nodes".into(),
        note: format!("in the first repetition{cut}"),
        names: heads(group).into_iter().chain(["node".into(), "role".into()]).collect(),
        columns: columns.iter().map(|&(title, unit, _)| Column { title: title.into(), unit }).collect(),
        rows,
    }
}

/// Names and colours of the stages, in the order of [`StageTimes`].
const NAMES: [(&str, usize); 7] =
    [("client", 0), ("queue", 1), ("commit", 2), ("apply", 3), ("network", 4), ("reads", 6), ("unattributed", COLOURS)];
const DISK_COLOUR: usize = 5;
const MAX_CHARTS: usize = 48;
const MAX_ROWS: usize = 100;
const MAX_NODES: usize = 2000;
