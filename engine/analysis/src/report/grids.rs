//! Tables with shaded cells: protocols side by side, and sweeps over two axes.

use std::collections::BTreeMap;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{COMMANDS, Metric};
use quorumbench_harness::results::WORLD;

use super::document::{Cell, Column, ReportUnit, Section, Table, TableRow};
use super::material::Facet;
use crate::lists::bounds;
use crate::points::{Group, Point, Varied};

/// Open loops are compared by response time, since they answer the offered rate; closed loops by throughput first.
const OPEN: [&str; 2] = ["p50", "p99"];
const CLOSED: [&str; 2] = ["throughput", "p50"];

/// Compares protocols on the same workloads, as ratios to `echo` if it was measured, or else to the best.
pub(super) fn matrix(group: &Group) -> Option<Section> {
    let protocols = group.axis("protocol")?;
    let workloads = group.axes_but(&["protocol"]);
    let mut tables = Vec::new();
    for (closed, metrics) in [(false, &OPEN), (true, &CLOSED)] {
        let mut rows = group.apart(&workloads);
        rows.iter_mut().for_each(|row| row.points.retain(|point| point.is_closed() == closed));
        rows.retain(|row| row.points.len() > 1);
        if !rows.is_empty() {
            tables.extend(metrics.iter().map(|metric| ratios(Metric::known(metric), closed, protocols, &rows)));
        }
    }
    let text = "Each row is one workload. Protocols are shown relative to echo, a single server without replication, \
                or to the best protocol if there is no echo. The stronger the shade, the further behind.";
    Section { tables, ..Section::new("matrix", "Protocols by workload", &[text]) }.unless_empty()
}

fn ratios(metric: Metric, closed: bool, protocols: &Varied, rows: &[Facet<'_>]) -> Table {
    let of_row = |Facet { title: name, points }: &Facet<'_>| {
        let value = |protocol: &str| {
            let point = points.iter().find(|point| point.axis("protocol") == protocol)?;
            point.value(metric).filter(|&value| value > 0.0)
        };
        let values: Vec<Option<f64>> = protocols.values.iter().map(|protocol| value(protocol)).collect();
        let best = |a: f64, b: f64| if metric.more_is_better { a.max(b) } else { a.min(b) };
        let disturbed = value("echo").is_some()
            && points.iter().flat_map(|point| &point.results).any(|result| {
                result.is_warned("slow_floor")
                    && result.baseline.is_none_or(|baseline| baseline.echo_throughput_ratio.is_none())
            });
        let base = value("echo").or_else(|| values.iter().flatten().copied().reduce(best)).filter(|_| !disturbed);
        let cells = values.iter().map(|value| Cell::of(value.zip(base).map(|(value, base)| value / base))).collect();
        let disturbed = disturbed.then(|| "echo was slower than a protocol, so there is no ratio".to_owned());
        let doubts = points.iter().flat_map(|point| {
            let protocol = point.axis("protocol");
            point.warned(None).into_iter().map(move |doubt| format!("{protocol}: {doubt}"))
        });
        let name = if name.is_empty() { "the only one".into() } else { name.clone() };
        TableRow { names: vec![name], cells, doubts: disturbed.into_iter().chain(doubts).collect() }
    };
    let mut rows: Vec<TableRow> = rows.iter().map(of_row).collect();
    shade(rows.iter_mut().flat_map(|row| &mut row.cells), metric.more_is_better);
    let over = if protocols.values.iter().any(|protocol| protocol == "echo") { "echo's" } else { "the best" };
    Table {
        title: format!("{} over {over}, {} loop", metric.title(), if closed { "closed" } else { "open" }),
        note: "Medians over the repetitions, or trimmed geometric means of ten or more. Rows in italics contain a \
               doubtful point."
            .into(),
        names: vec!["workload".into()],
        columns: protocols.values.iter().map(|protocol| column(protocol, ReportUnit::Times)).collect(),
        rows,
    }
}

/// Returns tables of sweeps over two quantities.
pub(super) fn heatmaps(groups: &[Group]) -> Option<Section> {
    let mut tables = Vec::new();
    for group in groups {
        if group.family.key == COMMANDS.key {
            tables.extend(of_group(group, &["throughput", "p99"], &Point::is_closed));
            tables.extend(of_group(group, &OPEN, &|point| !point.is_closed()));
        } else {
            tables.extend(of_group(group, group.family.main, &|_| true));
        }
    }
    let text =
        "Medians over the repetitions, or trimmed geometric means of ten or more. The stronger the shade, the worse.";
    Section { tables, ..Section::new("heatmap", "Sweeps over two axes", &[text]) }.unless_empty()
}

fn of_group(group: &Group, metrics: &[&str], is: &dyn Fn(&Point) -> bool) -> Vec<Table> {
    let mut quantities: Vec<&Varied> = group.axes_but(&[WORLD]).into_iter().filter(|axis| axis.is_quantity()).collect();
    // Takes the two axes with the most values; of equals, the first.
    quantities.shared_sort_by_key(|axis| std::cmp::Reverse(axis.values.len()));
    let [down, across, ..] = quantities[..] else { return Vec::new() };
    let mut tables = Vec::new();
    for Facet { title: name, points } in group.apart(&group.axes_but(&[&down.name, &across.name])) {
        let points: Vec<&Point> = points.into_iter().filter(|point| is(point)).collect();
        if down.varies(&points) && across.varies(&points) {
            let has_one_unit =
                |metric: &Metric| metric.unit_axis.is_none_or(|axis| axis != down.name && axis != across.name);
            let metrics = metrics.iter().map(|name| Metric::known(name)).filter(has_one_unit);
            let metrics = metrics.filter(|&metric| points.iter().any(|point| point.value(metric) > Some(0.0)));
            tables.extend(metrics.map(|metric| heatmap(metric, &name, &points, down, across)));
        }
    }
    tables
}

fn heatmap(metric: Metric, name: &str, points: &[&Point], down: &Varied, across: &Varied) -> Table {
    let places: BTreeMap<_, _> =
        points.iter().rev().map(|point| ((point.axis(&down.name), point.axis(&across.name)), point)).collect();
    let of_row = |value: &String| {
        let cell = |column: &String| {
            let point = places.get(&(value.as_str(), column.as_str()));
            let grey = point.is_some_and(|point| !point.warned(None).is_empty());
            Cell { grey, ..Cell::of(point.and_then(|point| point.value(metric))) }
        };
        let cells: Vec<Cell> = across.values.iter().map(cell).collect();
        TableRow { names: vec![value.clone()], cells, doubts: Vec::new() }
    };
    let mut rows: Vec<TableRow> = down.values.iter().map(of_row).collect();
    rows.retain(|row| row.cells.iter().any(|cell| cell.value.is_some()));
    shade(rows.iter_mut().flat_map(|row| &mut row.cells), metric.more_is_better);
    Table {
        title: format!("{}, {} by {}", metric.title(), down.name, across.name),
        note: name.to_owned(),
        names: vec![format!("{} \\ {}", down.name, across.name)],
        columns: across.values.iter().map(|value| column(value, ReportUnit::of(metric))).collect(),
        rows,
    }
}

fn column(title: &str, unit: ReportUnit) -> Column {
    Column { title: title.into(), unit }
}

/// Shades cells by their ratio to the best one, on a logarithmic scale that ends at the worst.
fn shade<'a>(cells: impl Iterator<Item = &'a mut Cell>, more_is_better: bool) {
    let mut cells: Vec<&mut Cell> = cells.filter(|cell| cell.value.is_some()).collect();
    let worth = |cell: &Cell| {
        let value = cell.value.unwrap_or_default().max(f64::MIN_POSITIVE).ln();
        if more_is_better { -value } else { value }
    };
    let zero = |cell: &Cell| cell.value.is_some_and(|value| value <= 0.0);
    let [best, worst] = bounds(cells.iter().filter(|cell| !zero(cell)).map(|cell| worth(cell)));
    // Cells that are nearly equal stay light.
    let span = (worst - best).max(0.2);
    for cell in &mut cells {
        let share = ((worth(cell) - best) / span).clamp(0.0, 1.0);
        cell.shade = Some((share * 1000.0).round() / 1000.0);
    }
}
