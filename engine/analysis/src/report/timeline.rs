//! Charts of throughput, errors, latency and waits over time, with elections and faults.
//!
//! Each point has a row. Rows with the same load share a scale, unless only one is overloaded. Events have up to eight
//! rows of labels, and zooming in makes room for the rest.
//!
//! Steps last a second, or 50 ms around faults. Without faults, a long run is merged into at most 180 steps, each with
//! the p99 of its worst second.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use quorumbench_config::text::files::{MAX_RECORD, is_absent};
use quorumbench_harness::results::{PointRecord, Steps, StoredRun};
use quorumbench_node::measure::INTERVAL_NS;
use serde::Deserialize;
use serde_json::Value as Json;

use super::document::{Axis, ChartSeries, Dot, LegendEntry, Mark, ReportUnit, Section};
use super::doubts::OVERLOADED;
use super::events;
use super::layout::PageLayout;
use super::material::{Arrangement, Direction};
use super::plot::{Content, Plot};
use crate::lists::{grouped, median};
use crate::points::{Group, LOAD, Point};

/// Fewest intervals that make a chart.
const FEWEST: usize = 3;
/// Highest throughput that the axis makes room for, as a multiple of the usual one.
const MAX_PEAK: f64 = 2.0;
/// Most steps of a line without faults. More would be narrower than the line, and are merged.
const MAX_STEPS: usize = 180;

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
    let arrangements = group.arrange(&[], Direction::Rows).into_iter();
    let charts = layout.add("timeline", arrangements.map(|mut each| (plots(&mut each, runs, &intervals), each)));
    let text = "A row for each point, in steps of a second, and of 50 ms around faults. The coloured line and the labels are the \
                first repetition, with the ids of replicas. Events of later repetitions are short strokes at the bottom.";
    Section { charts, ..Section::new("timeline", "Over time", &[text]) }.unless_empty()
}

fn plots(arrangement: &mut Arrangement<'_>, runs: &[StoredRun], intervals: &[Intervals]) -> Vec<Plot> {
    let later = arrangement.legend.len();
    let results = arrangement.points().flat_map(|point| &point.results).filter(|result| result.faults.is_empty());
    let longest = results.map(|result| result.window_ns.div_ceil(INTERVAL_NS) as usize).max();
    let merged = longest.unwrap_or_default().div_ceil(MAX_STEPS).max(1);
    let mut rows = Vec::new();
    for line in arrangement.lines() {
        let point = line.points[0];
        let mut row = Row { point, is_overloaded: line.is_overloaded, lines: Vec::new(), marks: Vec::new() };
        for (repetition, (json, result)) in point.lines.iter().zip(&point.results).enumerate() {
            let key = if repetition == 0 { line.key } else { later };
            let steps = stored(json).unwrap_or_else(|| {
                seconds(&intervals[point.run], &runs[point.run], result).chunks(merged).map(Step::merged).collect()
            });
            row.lines.push((key, steps));
            row.marks.extend(events::marks(key, repetition, result));
        }
        rows.push(row);
    }
    if rows.iter().flat_map(|row| &row.lines).all(|(_, steps)| steps.len() < FEWEST) {
        return Vec::new();
    }
    // Each row has its name, so all look alike.
    arrangement.legend = arrangement.legend.drain(..).map(|entry| LegendEntry::candidate(entry.name, 0)).collect();
    if rows.iter().any(|row| row.lines.len() > 1) {
        arrangement.legend.push(LegendEntry::background("later repetitions"));
    }
    for (panel, _) in arrangement.panels.iter_mut().zip(&rows).filter(|(_, row)| row.is_overloaded) {
        panel.name = format!("{} ({OVERLOADED})", panel.name);
    }
    let [throughput, p99] = match merged {
        1 => ["Throughput over time".into(), "p99 over time".into()],
        _ => [
            format!("Throughput over time, in steps of {merged} s"),
            format!("p99 over time, of the worst second in each {merged} s"),
        ],
    };
    let steps = || rows.iter().flat_map(|row| &row.lines).flat_map(|(_, steps)| steps);
    let mut plots = vec![plot(throughput, &rows, |step| Some(step.rate), rate_axis)];
    plots.push(plot(p99, &rows, |step| step.p99_ns, p99_axis));
    if steps().any(|step| step.errors_per_s > Some(0.0)) {
        plots.push(plot("Errors over time".into(), &rows, |step| step.errors_per_s, errors_axis));
    }
    if steps().any(|step| step.longest_wait_ns > Some(0.0)) {
        let title = "Longest wait, by the time at which a command was due".into();
        plots.push(plot(title, &rows, |step| step.longest_wait_ns, wait_axis));
    }
    plots
}

/// The repetitions of a point.
struct Row<'a> {
    point: &'a Point,
    is_overloaded: bool,
    /// Index of the legend's entry and steps, of each repetition.
    lines: Vec<(usize, Vec<Step>)>,
    marks: Vec<Mark>,
}

fn plot(title: String, rows: &[Row<'_>], of: fn(&Step) -> Option<f64>, axis: fn(&[&ChartSeries]) -> Axis) -> Plot {
    let ends = rows.iter().flat_map(|row| &row.lines).flat_map(|(_, steps)| steps).map(|step| step.end);
    let x = Axis::linear("time since the measured window began", ReportUnit::Seconds, ends);
    let mut plot = Plot::new(title, &x, &axis(&[]), rows.iter().map(|row| content(row, of)).collect());
    // Rows share a scale if they have the same load, and hold it alike.
    let charts = plot.charts.iter_mut().zip(rows);
    for (_, alike) in grouped(charts, |&(_, row)| (LOAD.map(|load| row.point.axis(load)), row.is_overloaded)) {
        let y = axis(&alike.iter().flat_map(|(chart, _)| &chart.series).collect::<Vec<_>>());
        alike.into_iter().for_each(|(chart, _)| chart.y = y.clone());
    }
    plot
}

fn content(row: &Row<'_>, of: fn(&Step) -> Option<f64>) -> Content {
    let mut series = Vec::new();
    for &(key, ref steps) in &row.lines {
        // Steps without the figure leave a gap in the line.
        for stretch in steps.split(|step| of(step).is_none()).filter(|stretch| !stretch.is_empty()) {
            let dot = |step: &Step| Some(Dot { x: step.start.midpoint(step.end), y: of(step)?, ..Dot::default() });
            series.push(ChartSeries { key, dense: true, dots: stretch.iter().filter_map(dot).collect() });
        }
    }
    Content { series, marks: row.marks.clone() }
}

/// Returns an axis that cuts off the peak with which a backlog is answered.
fn rate_axis(lines: &[&ChartSeries]) -> Axis {
    let rates = |line: &&ChartSeries| line.dots.iter().map(|dot| dot.y).filter(|&y| y > 0.0).collect::<Vec<_>>();
    let rates: Vec<Vec<f64>> = lines.iter().map(rates).collect();
    let highest = MAX_PEAK * rates.iter().filter_map(|line| median(line)).fold(0.0, f64::max);
    Axis::linear("commands/s completed", ReportUnit::PerSecond, rates.iter().flatten().map(|rate| rate.min(highest)))
}

fn errors_axis(lines: &[&ChartSeries]) -> Axis {
    Axis::linear("failed attempts/s", ReportUnit::PerSecond, lines.iter().flat_map(|line| &line.dots).map(|dot| dot.y))
}

fn wait_axis(lines: &[&ChartSeries]) -> Axis {
    Axis::linear("longest wait", ReportUnit::Nanoseconds, lines.iter().flat_map(|line| &line.dots).map(|dot| dot.y))
}

fn p99_axis(lines: &[&ChartSeries]) -> Axis {
    Axis::log("p99 latency", ReportUnit::Nanoseconds, lines.iter().flat_map(|line| &line.dots).map(|dot| dot.y))
}

/// Interval of a repetition.
#[derive(Clone, Debug, Default)]
struct Step {
    /// Seconds since the start of the window.
    start: f64,
    end: f64,
    rate: f64,
    /// Absent if nothing was answered.
    p99_ns: Option<f64>,
    /// Both absent without faults, and in older results.
    errors_per_s: Option<f64>,
    longest_wait_ns: Option<f64>,
}

impl Step {
    /// Merges consecutive steps. Percentiles have no mean, so the highest counts.
    fn merged(steps: &[Self]) -> Self {
        let start = steps[0].start;
        let end = steps[steps.len() - 1].end;
        let rate = steps.iter().map(|step| step.rate * ((step.end - step.start) / (end - start))).sum();
        Self {
            start,
            end,
            rate,
            p99_ns: steps.iter().filter_map(|step| step.p99_ns).reduce(f64::max),
            ..Self::default()
        }
    }
}

/// Returns the steps of a line with faults.
fn stored(line: &Json) -> Option<Vec<Step>> {
    let Steps { until_ns, completed, p99_ns, longest_wait_ns, errors } =
        Steps::deserialize(line.get("timeline")?).ok()?;
    let step = |(index, (&from, &until)): (usize, (&u64, &u64))| {
        let per_second = |count: u64| count as f64 * 1e9 / until.saturating_sub(from).max(1) as f64;
        let longest_wait_ns = longest_wait_ns.get(index).map(|&ns| ns as f64);
        Some(Step {
            start: from as f64 / 1e9,
            end: until as f64 / 1e9,
            rate: per_second(*completed.get(index)?),
            p99_ns: p99_ns.get(index)?.map(|ns| ns as f64),
            errors_per_s: longest_wait_ns.map(|_| per_second(errors.get(index).copied().unwrap_or(0))),
            longest_wait_ns,
        })
    };
    // A window that closes on an event can end just after a step. The rate of that sliver would be zero, or huge.
    let slivers = usize::from(matches!(until_ns[..], [.., before, last] if last.saturating_sub(before) < MIN_STEP_NS));
    let ends = &until_ns[..until_ns.len() - slivers];
    Some([0].iter().chain(&until_ns).zip(ends).enumerate().map_while(step).collect())
}

const MIN_STEP_NS: u64 = 1_000_000;

/// Content of a run's `intervals.csv`, by label and repetition.
type Intervals = BTreeMap<(String, usize), Vec<Interval>>;

/// Interval: its second, the number of answered commands, and p99 in nanoseconds if there is one.
type Interval = (usize, f64, Option<f64>);

/// Reads the intervals of a run; none if the file is missing.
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

fn seconds(intervals: &Intervals, run: &StoredRun, result: &PointRecord) -> Vec<Step> {
    let varied = run.manifest.get("varied").and_then(|varied| varied.as_array()).into_iter().flatten();
    let varied: Vec<&str> = varied.filter_map(|axis| axis.as_str()).collect();
    let rows = intervals.get(&(result.label(&varied), result.repetition)).map(Vec::as_slice).unwrap_or_default();
    let has_times = result.response_ns.if_any().is_some();
    let second = |&(second, completed, p99_ns): &Interval| {
        let from = second as u64 * INTERVAL_NS;
        let length = INTERVAL_NS.min(result.window_ns.saturating_sub(from)).max(1) as f64 / 1e9;
        let from = from as f64 / 1e9;
        let p99_ns = p99_ns.filter(|_| has_times);
        Step { start: from, end: from + length, rate: completed / length, p99_ns, ..Step::default() }
    };
    rows.iter().map(second).collect()
}
