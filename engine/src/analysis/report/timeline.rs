//! Charts of throughput and latency over time, with elections and faults.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value as Json;

use super::document::{Axis, Chart, ChartGroup, ChartSeries, Dot, Mark, ReportUnit, Section};
use super::layout::PageLayout;
use super::material::lines;
use crate::analysis::lists::median;
use crate::analysis::points::{Group, Point};
use crate::measure::INTERVAL_NS;
use crate::results::{EventLine, PointResult, Steps, StoredRun};
use crate::text::files::{MAX_RECORD, is_absent};

/// Fewest intervals that make a chart.
const FEWEST: usize = 3;
/// Highest throughput that the axis makes room for, as a multiple of the usual one.
const MAX_PEAK: f64 = 2.0;

/// Returns the section, if any point lasted long enough. `notes` gets a line for each run whose intervals cannot be read.
pub(super) fn section(
    runs: &[StoredRun],
    group: &Group,
    layout: &mut PageLayout,
    notes: &mut Vec<String>,
) -> Option<Section> {
    let of_run = |run: &StoredRun| {
        let path = run.path.join("intervals.csv");
        intervals(&path).unwrap_or_else(|error| {
            notes.push(format!("charts over time are left out: cannot read {}: {error}", path.display()));
            Intervals::default()
        })
    };
    let intervals: Vec<Intervals> = runs.iter().map(of_run).collect();
    let (together, facets) = group.facets(&[]);
    let mut figures = Vec::new();
    for facet in facets {
        let (legend, lines) = lines(&facet.points, &together);
        let of_line = |(key, line): (usize, &Vec<&Point>)| {
            let Point { lines, results, run, .. } = line[0];
            let steps = |(line, result)| stored(line).unwrap_or_else(|| seconds(&intervals[*run], &runs[*run], result));
            lines.iter().zip(results).map(|repetition| (key, steps(repetition))).collect::<Vec<_>>()
        };
        let steps: Vec<(usize, Vec<Step>)> = lines.iter().enumerate().flat_map(of_line).collect();
        if steps.iter().all(|(_, steps)| steps.len() < FEWEST) {
            continue;
        }
        let marks: Vec<Mark> = lines.iter().enumerate().flat_map(|(key, line)| marks(key, line[0])).collect();
        let charts = vec![
            chart("Throughput over time", "commands/s answered", ReportUnit::PerSecond, &steps, &marks, |step| {
                Some(step.rate)
            }),
            chart("p99 over time", "p99 response time", ReportUnit::Nanoseconds, &steps, &marks, |step| step.p99_ns),
        ];
        let id = layout.add("timeline", figures.len(), &facet);
        figures.push(ChartGroup { id, title: facet.title, legend, charts });
    }
    let text = "Each repetition is a line, in steps of a second, and of 50 ms around faults. The peak in which a backlog is \
                answered may leave the chart. Dashed from top to bottom: elections and faults of the first repetition, with \
                the replica's id. Those of later repetitions are short strokes at the bottom.";
    Section { figures, ..Section::new("timeline", "Over time", &[text]) }.unless_empty()
}

fn chart(
    title: &str,
    label: &str,
    unit: ReportUnit,
    lines: &[(usize, Vec<Step>)],
    marks: &[Mark],
    of: fn(&Step) -> Option<f64>,
) -> Chart {
    let mut series: Vec<ChartSeries> = Vec::new();
    for &(key, ref steps) in lines {
        // Steps without the figure leave a gap in the line.
        for stretch in steps.split(|step| of(step).is_none()).filter(|stretch| !stretch.is_empty()) {
            let dot = |step: &Step| Some(Dot { x: step.middle, y: of(step)?, ..Dot::default() });
            series.push(ChartSeries { key, dense: true, dots: stretch.iter().filter_map(dot).collect() });
        }
    }
    let ends = lines.iter().flat_map(|(_, steps)| steps).map(|step| step.end);
    let x = Axis::linear("time since the measured window began", ReportUnit::Seconds, ends);
    let values: Vec<f64> = series.iter().flat_map(|series| &series.dots).map(|dot| dot.y).collect();
    let mut y = if unit == ReportUnit::Nanoseconds {
        Axis::log(label, unit, values)
    } else {
        // The backlog of an outage is answered in one step, whose peak would flatten the rest.
        let usual = series
            .iter()
            .filter_map(|line| median(&line.dots.iter().map(|dot| dot.y).filter(|&y| y > 0.0).collect::<Vec<_>>()));
        let highest = MAX_PEAK * usual.fold(0.0, f64::max);
        Axis::linear(label, unit, values.into_iter().map(|value| value.min(highest)))
    };
    if !marks.is_empty() {
        // This leaves room for labels above the lines.
        y.max *= if y.log { (y.max / y.min).sqrt() } else { 1.5 };
    }
    Chart { title: title.into(), x, y, series, marks: marks.to_vec() }
}

/// Interval of a repetition.
#[derive(Clone, Debug)]
struct Step {
    /// Seconds since the start of the window.
    middle: f64,
    end: f64,
    rate: f64,
    /// Absent if nothing was answered.
    p99_ns: Option<f64>,
}

/// Returns the steps of a line with faults.
fn stored(line: &Json) -> Option<Vec<Step>> {
    let Steps { until_ns, completed, p99_ns } = Steps::deserialize(line.get("timeline")?).ok()?;
    let starts = [0].iter().chain(&until_ns);
    let step = |((&from, &until), (completed, p99_ns)): ((&u64, &u64), (u64, Option<u64>))| Step {
        middle: from.midpoint(until) as f64 / 1e9,
        end: until as f64 / 1e9,
        rate: completed as f64 * 1e9 / until.saturating_sub(from).max(1) as f64,
        p99_ns: p99_ns.map(|ns| ns as f64),
    };
    Some(starts.zip(&until_ns).zip(completed.into_iter().zip(p99_ns)).map(step).collect())
}

/// Content of a run's `intervals.csv`, by label and repetition.
type Intervals = BTreeMap<(String, usize), Vec<Interval>>;

/// Interval: its second, the number of answered commands, and p99 in nanoseconds if there is one.
type Interval = (usize, f64, Option<f64>);

/// Reads the intervals of a run; none if the file is missing or has an older format.
fn intervals(path: &Path) -> io::Result<Intervals> {
    let mut intervals = Intervals::default();
    if is_absent(path) {
        return Ok(intervals);
    }
    for line in MAX_RECORD.lines(File::open(path)?) {
        let line = line?;
        let line = String::from_utf8_lossy(&line);
        let fields: Vec<&str> = line.trim_end().split(',').collect();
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
    Ok(intervals)
}

fn seconds(intervals: &Intervals, run: &StoredRun, result: &PointResult) -> Vec<Step> {
    let varied = run.manifest.get("varied").and_then(|varied| varied.as_array()).into_iter().flatten();
    let varied: Vec<&str> = varied.filter_map(|axis| axis.as_str()).collect();
    let rows = intervals.get(&(result.label(&varied), result.repetition)).map(Vec::as_slice).unwrap_or_default();
    let has_times = result.response_ns.if_any().is_some();
    let second = |&(second, completed, p99_ns): &Interval| {
        let from = second as u64 * INTERVAL_NS;
        let length = INTERVAL_NS.min(result.window_ns.saturating_sub(from)).max(1) as f64 / 1e9;
        let from = from as f64 / 1e9;
        let p99_ns = p99_ns.filter(|_| has_times);
        Step { middle: from + length / 2.0, end: from + length, rate: completed / length, p99_ns }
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
