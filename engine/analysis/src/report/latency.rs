//! Charts of latency over throughput: response times under each load, and the load that is too much.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{MIN_ROUNDS, Question};

use super::document::{Axis, ChartSeries, Dot, LegendEntry, ReportUnit, Section, range};
use super::doubts::Overloads;
use super::extent::{self, Spread};
use super::layout::PageLayout;
use super::material::{Arrangement, Direction, Panel};
use super::plot::{Content, Plot, dots, heading_of, label_of};
use super::slo::SloLines;
use crate::curves::curve_of;
use crate::lists::{grouped, median};
use crate::points::{Group, LED_BY, LOAD, Point};

/// Metrics on the vertical axes.
const RESPONSE: [&str; 2] = ["p50", "p99"];
/// Further metrics where some replicas merge.
const MERGING: [&str; 2] = ["staleness-p99", "wire-bytes"];

/// Returns the section, if any point answered commands under several loads.
pub(super) fn section(group: &Group, question: &Question, slo: &SloLines, layout: &mut PageLayout) -> Option<Section> {
    let overloads = Overloads::of(group);
    // A leader that only overload deposes does not split its line.
    let held = grouped(group.points.iter().filter(|point| !overloads.contains(point)), |point| curve_of(&point.at));
    let leaders_differ = group.axis(LED_BY).is_some_and(|leader| held.iter().any(|(_, points)| leader.varies(points)));
    let along: Vec<&str> = LOAD.into_iter().chain((!leaders_differ).then_some(LED_BY)).collect();
    let mut arrangements = group.arrange(&along, Direction::Columns);
    // A single load makes no line; tables compare protocols and settings there.
    arrangements.retain(|arrangement| arrangement.lines().any(|line| has_loads(&line.points)));
    let drawn = arrangements.into_iter().map(|each| (plots(&each, question, &overloads, slo), each));
    let charts = layout.add("latency", drawn);
    let text = "Each line follows the offered load; where it bends back, more load lowered the throughput. Markers \
                are medians over the repetitions, or trimmed geometric means of ten or more. Whiskers are their range \
                or interval.";
    Section { charts, ..Section::new("latency", "Latency and throughput", &[text]) }.unless_empty()
}

/// Returns true for a latency that these charts can draw.
pub(super) fn is_latency(metric: Metric) -> bool {
    metric.place.contains("/response_ns/")
}

fn plots(arrangement: &Arrangement<'_>, question: &Question, overloads: &Overloads, slo: &SloLines) -> Vec<Plot> {
    let has_staleness = arrangement.points().any(|point| point.value(Metric::known(MERGING[0])).is_some());
    let names = RESPONSE.iter().chain(MERGING.iter().filter(|_| has_staleness));
    let mut metrics: Vec<Metric> = names.map(|name| Metric::known(name)).collect();
    for metric in question.metrics.iter().copied().chain(slo.metrics()).filter(|&metric| is_latency(metric)) {
        if !metrics.contains(&metric) && arrangement.points().any(|point| point.value(metric).is_some()) {
            metrics.push(metric);
        }
    }
    metrics.into_iter().map(|metric| plot(arrangement, metric, overloads, slo)).collect()
}

pub(super) fn plot(
    Arrangement { legend, panels, .. }: &Arrangement<'_>,
    measure: Metric,
    overloads: &Overloads,
    slo: &SloLines,
) -> Plot {
    let contents: Vec<Content> = panels.iter().map(|panel| content(panel, legend, measure, overloads)).collect();
    let rates = dots(&contents).map(|dot| Spread { value: dot.x, range: dot.x_range, is_overloaded: false });
    let label = format!("{} completed", panels[0].lines[0].points[0].rate_unit());
    let x = Axis::fitting(&label, ReportUnit::PerSecond, &extent::of(ReportUnit::PerSecond, rates));
    let unit = ReportUnit::of(measure);
    let mut heights = extent::of_heights(unit, dots(&contents));
    let slo = slo.line(measure, &mut heights);
    let y = Axis::log(&label_of(measure), unit, heights);
    Plot { slo, ..Plot::new(heading_of(measure, "throughput"), &x, &y, contents) }
}

/// Returns lines through the points, sorted by load.
fn content(panel: &Panel<'_>, legend: &[LegendEntry], measure: Metric, overloads: &Overloads) -> Content {
    let mut content = Content::default();
    for line in &panel.lines {
        let mut points = line.points.clone();
        points.shared_sort_by(|a, b| load(a).total_cmp(&load(b)));
        let dots = points.iter().filter_map(|point| dot(point, measure, overloads)).collect();
        content.series.push(ChartSeries { key: line.key, dense: false, dots });
        for point in points.iter().filter(|point| point.each(Metric::known(RESPONSE[0])).is_empty()) {
            content.mark_missing(0.0, line.key, &format!("{}, {}", legend[line.key].name, load_text(point)));
        }
    }
    content
}

fn load_text(point: &Point) -> String {
    LOAD.iter().find_map(|&axis| Some(format!("{axis}={}", point.at.get(axis)?))).unwrap_or_default()
}

fn load(point: &Point) -> f64 {
    LOAD.iter().find_map(|axis| point.axis(axis).parse().ok()).unwrap_or_default()
}

fn has_loads(line: &[&Point]) -> bool {
    line.iter().any(|point| load(point).to_bits() != load(line[0]).to_bits())
}

fn dot(point: &Point, measure: Metric, overloads: &Overloads) -> Option<Dot> {
    let throughput = Metric::known("throughput");
    let runs: Vec<[f64; 2]> =
        point.lines.iter().filter_map(|line| Some([throughput.of(line)?, measure.of(line)?])).collect();
    let marker = |axis: usize, metric: Metric| {
        let values: Vec<f64> = runs.iter().map(|run| run[axis]).collect();
        let estimate = point.estimate(metric).filter(|estimate| estimate.ends().iter().all(|end| end.is_finite()));
        match estimate {
            Some(estimate) if values.len() >= MIN_ROUNDS => Some((estimate.value, estimate.interval)),
            _ => Some((median(&values)?, range(&values))),
        }
    };
    let ((x, x_range), (y, y_range)) = marker(0, throughput).zip(marker(1, measure))?;
    Some(Dot { x, y, x_range, y_range, label: load_text(point), doubts: overloads.all_doubts(point, measure), runs })
}
