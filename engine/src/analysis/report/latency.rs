//! Charts of latency over throughput: response times under each load, and the load that is too much.

use super::document::{Axis, Chart, ChartGroup, ChartSeries, Dot, ReportUnit, Section, range};
use super::layout::PageLayout;
use super::material::{Facet, lines};
use crate::analysis::lists::median;
use crate::analysis::points::{Group, LOAD, Point, Varied};
use crate::figures;

/// Figures on the vertical axes.
const RESPONSE: [&str; 2] = ["p50", "p99"];
/// Further figures where some replicas merge.
const MERGING: [&str; 2] = ["staleness-p99", "wire-bytes"];

/// Returns the section, if any point answered commands under several loads.
pub(super) fn section(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let (together, facets) = group.facets(&LOAD);
    let figure = |(index, facet): (usize, Facet<'_>)| figure(layout.add("latency", index, &facet), facet, &together);
    // A single load makes no line; tables compare protocols and settings there.
    let has_lines = |facet: &Facet<'_>| lines(&facet.points, &together).1.iter().any(|line| has_loads(line));
    let figures = facets.into_iter().filter(has_lines).enumerate().map(figure).collect();
    let text = [
        "Each line follows the offered load; where it bends back, more load lowered the throughput. Dots are medians \
         over the repetitions, bars their minimum and maximum. Dashed: the floors, which are not consensus protocols.",
        "An open loop sends on schedule; a closed one keeps a fixed number of commands in flight, and the two never \
         share a chart. A hollow dot is doubtful: the point was late, overloaded or limited by its generator, or a \
         percentile has too few samples.",
    ];
    Section { figures, ..Section::new("latency", "Latency and throughput", &text) }.unless_empty()
}

fn figure(id: String, Facet { title, points, .. }: Facet<'_>, together: &[&Varied]) -> ChartGroup {
    let (legend, lines) = lines(&points, together);
    let has_staleness = points.iter().any(|point| point.value(figures::Figure::known(MERGING[0])).is_some());
    let charts = RESPONSE.iter().chain(MERGING.iter().filter(|_| has_staleness)).map(|name| {
        let measure = figures::Figure::known(name);
        let series: Vec<ChartSeries> = (0..).zip(&lines).map(|(key, line)| series(key, line, measure)).collect();
        let all = |of: fn(&Dot) -> (f64, Option<[f64; 2]>)| {
            let dots = series.iter().flat_map(|series| &series.dots).map(of);
            dots.flat_map(|(value, range)| [value].into_iter().chain(range.into_iter().flatten())).collect::<Vec<_>>()
        };
        let x = Axis::fitting("commands/s answered", ReportUnit::PerSecond, &all(|dot| (dot.x, dot.x_range)));
        let y = Axis::log(&measure.title(), ReportUnit::of(measure), all(|dot| (dot.y, dot.y_range)));
        Chart { title: format!("{} by throughput", measure.title()), x, y, series, marks: Vec::new() }
    });
    ChartGroup { id, title, legend, charts: charts.collect() }
}

/// Returns a line through the points, sorted by load.
fn series(key: usize, line: &[&Point], measure: figures::Figure) -> ChartSeries {
    let mut line = line.to_vec();
    // The sort is stable, so points with equal load keep their order.
    line.sort_by(|a, b| load(a).total_cmp(&load(b)));
    ChartSeries { key, dense: false, dots: line.iter().filter_map(|point| dot(point, measure)).collect() }
}

fn load(point: &Point) -> f64 {
    LOAD.iter().find_map(|axis| point.axis(axis).parse().ok()).unwrap_or_default()
}

fn has_loads(line: &[&Point]) -> bool {
    line.iter().any(|point| load(point).to_bits() != load(line[0]).to_bits())
}

fn dot(point: &Point, measure: figures::Figure) -> Option<Dot> {
    let throughput = figures::Figure::known("throughput");
    let runs: Vec<[f64; 2]> =
        point.lines.iter().filter_map(|line| Some([throughput.of(line)?, measure.of(line)?])).collect();
    let [xs, ys] = [0, 1].map(|axis| runs.iter().map(|run| run[axis]).collect::<Vec<_>>());
    let mut doubts = point.doubts();
    let too_few = |[count, needed]: [u64; 2]| {
        format!("too_few_samples: {} from {count} commands; it needs {needed}", measure.name)
    };
    doubts.extend(point.too_few(measure).map(too_few));
    let load = LOAD.iter().find(|axis| !point.axis(axis).is_empty());
    Some(Dot {
        x: median(&xs)?,
        y: median(&ys)?,
        x_range: range(&xs),
        y_range: range(&ys),
        label: load.map(|axis| format!("{axis}={}", point.axis(axis))).unwrap_or_default(),
        doubts,
        runs,
    })
}
