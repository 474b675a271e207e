//! Latency by region and by operation, as bars and as a table.

use quorumbench_config::spec::metrics::Metric;

use super::document::{Bar, BarGroup, Bars, Cell, Column, LegendEntry, ReportUnit, Section, Table, TableRow};
use super::doubts::Overloads;
use super::extent::{self, Spread};
use super::material::{Facet, label, with_detail};
use super::style::COLOURS;
use super::tables::{heads, names};
use crate::breakdowns::Breakdown;
use crate::lists::distinct;
use crate::points::{Group, Point, Varied};

/// Returns a chart of p50 and one of p99 for each curve, with a row for each load. Without several loads, each point is a row.
pub(super) fn section(breakdown: &Breakdown, group: &Group) -> Option<Section> {
    let parts = distinct(group.points.iter().flat_map(breakdown.parts));
    let (rows, charts) = group.row_and_chart_axes();
    let overloads = Overloads::of(group);
    let mut bars = Vec::new();
    for Facet { title, mut points } in group.apart(&charts) {
        points.retain(|point| !(breakdown.parts)(point).is_empty());
        points.truncate(MAX_ROWS);
        for name in ["p50", "p99"].iter().filter(|_| !points.is_empty()) {
            let id = format!("{}-{}", breakdown.id, bars.len() + 1);
            let title = with_detail(&format!("Latency ({name}) by {}", breakdown.noun), &title);
            bars.push(Bars { id, title, ..chart(breakdown, Metric::known(name), &points, &rows, &parts, &overloads) });
        }
    }
    bars.truncate(MAX_CHARTS);
    let tables = Vec::from_iter((!parts.is_empty() && !breakdown.columns.is_empty()).then(|| table(breakdown, group)));
    let text = format!(
        "Each bar shows {}. A hollow bar is doubtful, and one with an arrow goes beyond the scale.",
        breakdown.bar
    );
    Section { bars, tables, ..Section::new(breakdown.id, breakdown.title, &[&text]) }.unless_empty()
}

fn chart(
    breakdown: &Breakdown,
    metric: Metric,
    points: &[&Point],
    rows: &[&Varied],
    parts: &[String],
    overloads: &Overloads,
) -> Bars {
    let mut spreads = Vec::new();
    let mut groups = Vec::new();
    for point in points {
        let bar = |(key, part): (usize, &String)| {
            let metric = (breakdown.metric)(metric, part)?;
            let doubts = distinct(point.doubts(metric).iter().map(|doubt| doubt.kind.mark));
            let estimate = point.estimate(metric).filter(|estimate| estimate.value.is_finite())?;
            let range = estimate.interval.filter(|[_, high]| high.is_finite());
            Some(Bar { key, value: estimate.value, range, part: None, doubts })
        };
        let bars: Vec<Bar> = parts.iter().enumerate().filter_map(bar).collect();
        let is_overloaded = overloads.contains(point);
        spreads.extend(bars.iter().map(|bar| Spread { value: bar.value, range: bar.range, is_overloaded }));
        groups.push(BarGroup { name: label(point, rows), bars });
    }
    let unit = ReportUnit::Nanoseconds;
    let max = extent::of(unit, spreads.into_iter()).into_iter().fold(1.0, f64::max);
    let entry = |(index, name): (usize, &String)| LegendEntry { name: name.clone(), colour: index % COLOURS, dash: 0 };
    let legend = parts.iter().enumerate().map(entry).collect();
    Bars { id: String::new(), title: String::new(), unit, max, part: String::new(), legend, groups }
}

fn table(breakdown: &Breakdown, group: &Group) -> Table {
    let metrics = || breakdown.columns.iter().map(|name| Metric::known(name));
    let row = |point: &Point, part: String| TableRow {
        cells: metrics()
            .map(|metric| {
                let is_lower_bound = metric.label() == "downtime" && point.has_lasting_downtime_at(&part);
                let cell = Cell::of((breakdown.metric)(metric, &part).and_then(|it| point.value(it)));
                if is_lower_bound { Cell { text: "or more".into(), ..cell } } else { cell }
            })
            .collect(),
        names: names(group, point).into_iter().chain([part]).collect(),
        doubts: Vec::new(),
    };
    let rows =
        group.points.iter().flat_map(|point| (breakdown.parts)(point).into_iter().map(move |part| row(point, part)));
    Table {
        title: format!("Latency by {}", breakdown.noun),
        note: String::new(),
        names: heads(group).into_iter().chain([breakdown.noun.into()]).collect(),
        columns: metrics()
            .map(|metric| Column { title: metric.label().into(), unit: ReportUnit::of(metric) })
            .collect(),
        rows: rows.collect(),
    }
}

const MAX_CHARTS: usize = 48;
const MAX_ROWS: usize = 48;
