//! Charts of throughput and latency by second, with elections and faults.

use std::collections::BTreeMap;
use std::fs;

use super::document::{Axis, Chart, Dot, Figure, Mark, Section, Series, Unit};
use super::material::{Group, Point, lines};
use super::tables;
use crate::measure::INTERVAL_NS;
use crate::results::{EventLine, PointResult, StoredRun};

/// Fewest intervals that make a chart.
const FEWEST: usize = 3;

/// Returns the section, if any point lasted long enough.
pub(super) fn section(runs: &[StoredRun], group: &Group) -> Option<Section> {
    let intervals: Vec<Intervals> = runs.iter().map(intervals).collect();
    let (together, facets) = group.facets(&[]);
    let mut figures = Vec::new();
    for (title, points) in facets {
        let (legend, lines) = lines(&points, &together);
        let of_line = |(key, line): (usize, &Vec<&Point>)| {
            let seconds = |result: &PointResult| seconds(&intervals[line[0].run], &runs[line[0].run], result);
            line[0].results.iter().map(|result| (key, seconds(result))).collect::<Vec<_>>()
        };
        let seconds: Vec<(usize, Vec<Second>)> = lines.iter().enumerate().flat_map(of_line).collect();
        if seconds.iter().all(|(_, seconds)| seconds.len() < FEWEST) {
            continue;
        }
        let marks: Vec<Mark> = lines.iter().enumerate().flat_map(|(key, line)| marks(key, line[0])).collect();
        let charts = vec![
            chart("Throughput by second", "commands/s answered", Unit::PerSecond, &seconds, &marks, |second| {
                Some(second.rate)
            }),
            chart("p99 by second", "p99 response time", Unit::Nanoseconds, &seconds, &marks, |second| second.p99_ns),
        ];
        figures.push(Figure { id: format!("timeline-{}", figures.len() + 1), title, legend, charts });
    }
    let text = "Each repetition is a line. Dashed from top to bottom: elections and faults, with the replica's id; those of \
                the first repetition are labelled.";
    Section { figures, tables: tables::faults(group), ..Section::new("timeline", "Second by second", &[text]) }
        .unless_empty()
}

fn chart(
    title: &str,
    label: &str,
    unit: Unit,
    lines: &[(usize, Vec<Second>)],
    marks: &[Mark],
    of: fn(&Second) -> Option<f64>,
) -> Chart {
    let mut series: Vec<Series> = Vec::new();
    for &(key, ref seconds) in lines {
        // Seconds without the figure leave a gap in the line.
        for stretch in seconds.split(|second| of(second).is_none()).filter(|stretch| !stretch.is_empty()) {
            let dot = |second: &Second| Some(Dot { x: second.middle, y: of(second)?, ..Dot::default() });
            series.push(Series { key, dense: true, dots: stretch.iter().filter_map(dot).collect() });
        }
    }
    let ends = lines.iter().flat_map(|(_, seconds)| seconds).map(|second| second.end);
    let x = Axis::linear("since the window opened", Unit::Seconds, ends);
    let values = series.iter().flat_map(|series| &series.dots).map(|dot| dot.y);
    let mut y =
        if unit == Unit::Nanoseconds { Axis::log(label, unit, values) } else { Axis::linear(label, unit, values) };
    if !marks.is_empty() {
        // This leaves room for labels above the lines.
        y.max *= if y.log { (y.max / y.min).sqrt() } else { 1.5 };
    }
    Chart { title: title.into(), x, y, series, marks: marks.to_vec() }
}

/// Interval of a repetition; the last may be shorter than a second.
#[derive(Clone, Debug)]
struct Second {
    /// Seconds since the start of the window.
    middle: f64,
    end: f64,
    rate: f64,
    /// Absent if nothing was answered.
    p99_ns: Option<f64>,
}

/// Content of a run's `intervals.csv`, by label and repetition.
type Intervals = BTreeMap<(String, usize), Vec<Interval>>;

/// Interval: its second, the number of answered commands, and p99 in nanoseconds if there is one.
type Interval = (usize, f64, Option<f64>);

/// Reads the intervals of a run; none if the file is missing or has an older format.
fn intervals(run: &StoredRun) -> Intervals {
    let text = fs::read_to_string(run.path.join("intervals.csv")).unwrap_or_default();
    let mut intervals = Intervals::default();
    for line in text.lines().skip(1) {
        let fields: Vec<&str> = line.split(',').collect();
        // Labels may contain commas.
        let Some(after) = fields.len().checked_sub(8).filter(|&after| after >= 2) else { continue };
        let number = |at: usize| fields.get(at).and_then(|field| field.parse::<f64>().ok());
        let (Ok(repetition), Ok(second)) = (fields[1].parse::<usize>(), fields[after].parse::<usize>()) else {
            continue;
        };
        let (Some(completed), Some(count)) = (number(after + 1), number(after + 2)) else { continue };
        let p99 = number(after + 5).filter(|_| count > 0.0);
        let label = fields[2..after].join(",");
        intervals.entry((label, repetition)).or_default().push((second, completed, p99));
    }
    intervals
}

fn seconds(intervals: &Intervals, run: &StoredRun, result: &PointResult) -> Vec<Second> {
    let varied = run.manifest.get("varied").and_then(|varied| varied.as_array()).into_iter().flatten();
    let varied: Vec<&str> = varied.filter_map(|axis| axis.as_str()).collect();
    let rows = intervals.get(&(result.label(&varied), result.repetition)).map(Vec::as_slice).unwrap_or_default();
    let has_times = result.response_ns.if_any().is_some();
    let second = |&(second, completed, p99_ns): &Interval| {
        let from = second as u64 * INTERVAL_NS;
        let length = INTERVAL_NS.min(result.window_ns.saturating_sub(from)).max(1) as f64 / 1e9;
        let from = from as f64 / 1e9;
        let p99_ns = p99_ns.filter(|_| has_times);
        Second { middle: from + length / 2.0, end: from + length, rate: completed / length, p99_ns }
    };
    rows.iter().map(second).collect()
}

/// Returns the events inside the window.
fn marks(key: usize, point: &Point) -> Vec<Mark> {
    let of = |result: &PointResult| {
        let inside = |at_ns: i64| (0..=result.window_ns.cast_signed()).contains(&at_ns);
        let events = result.events.iter().filter(|event| inside(event.at_ns));
        let mark = |event: &EventLine| {
            let what = if event.kind == "leader" { "leads" } else { &event.kind };
            let text = format!("#{} {what}", event.node);
            Mark { x: event.at_ns as f64 / 1e9, key, text, repetition: result.repetition }
        };
        events.map(mark).collect::<Vec<_>>()
    };
    point.results.iter().flat_map(of).collect()
}
