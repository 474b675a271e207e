//! Curves for a terminal: plots of latency over throughput, and a row for each curve.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::console::has_colours;
use quorumbench_config::text::terminal::{self, Column, visible, wrap};
use quorumbench_config::text::{NONE, rate_text, thousands};

use super::doubts::in_brief;
use super::plot::{Line, MAX_LINES, plot};
use crate::answer::{Curves, spread};
use crate::curves::{Curve, Step};
use crate::estimate::Estimate;
use crate::lists::distinct;
use crate::max_throughput::MAX_THROUGHPUT;
use crate::places::{Place, axis_text, curve_name};
use crate::points::{Point, setting_text};

/// Returns the plots of the first percentile that is `asked` for.
pub(super) fn plots(curves: &Curves<'_>, asked: &[Metric], width: usize) -> Vec<String> {
    let drawn = asked.iter().copied().find(|metric| metric.percentile().is_some()).unwrap_or(Metric::known("p99"));
    let mut plots = all_plots(curves, drawn, width);
    if plots.len() > MAX_PLOTS {
        let count = plots.len();
        plots.truncate(1);
        plots.push(format!(" the first of {count} plots; the report has all curves"));
    }
    plots
}

/// Draws the curves, in colour unless `NO_COLOR` is set.
fn all_plots(curves: &Curves<'_>, metric: Metric, width: usize) -> Vec<String> {
    let mut plots = Vec::new();
    for (shared, mut candidates) in curves.candidates() {
        candidates.retain(|curve| curve.steps.iter().filter(|step| step.holds()).count() > 1);
        for some in candidates.chunks(MAX_LINES) {
            let mut title = vec![
                format!("Latency ({}) over throughput ({})", metric.name, some[0].lightest().rate_unit()),
                Place::of(&shared, &curves.axes).to_string(),
            ];
            title.extend(some[0].lightest().is_simulated().then(|| "simulated".to_owned()));
            title.retain(|part| !part.is_empty());
            let lines: Vec<Line> = some.iter().map(|curve| line(curves, curve, metric)).collect();
            let title = wrap(&visible(&title.join(", ")), width, "");
            plots.extend(plot(&lines, width, has_colours()).map(|plot| format!("{title}:\n{plot}")));
        }
    }
    plots
}

fn line(curves: &Curves<'_>, curve: &Curve<'_>, metric: Metric) -> Line {
    let dot = |step: &Step<'_>| Some((step.rate, step.point().value(metric)?));
    let leaves_at = curve.max_throughput().filter(|max| max.interval.is_some()).map(|max| max.value);
    // In short windows, a rate above the max throughput may be sustained by luck.
    let is_below = |step: &&Step<'_>| leaves_at.is_none_or(|max| step.rate <= max) || curve.lightest().is_simulated();
    Line {
        name: visible(&curve_name(curve, &curves.compared)),
        dots: curve.steps.iter().filter(|step| step.holds()).filter(is_below).filter_map(dot).collect(),
        leaves_at,
    }
}

/// Returns a row for each curve, with a column for each metric that is `asked` for.
pub(super) fn table(curves: &Curves<'_>, asked: &[Metric], width: usize) -> Option<String> {
    curves.all.first()?;
    let (columns, has_doubted) = columns(curves, asked);
    let table = terminal::table(columns, width);
    let searched = curves.all.iter().filter(|curve| curve.is_searched());
    let points: Vec<&Point> = searched.flat_map(|curve| &curve.steps).flat_map(|step| step.points.clone()).collect();
    let notes = in_brief(&points, has_doubted);
    Some(notes.iter().fold(table, |text, note| format!("{text}\n{}", wrap(&visible(note), width, "   "))))
}

/// Returns the columns, and whether some value has a mark. Several curves have their latencies at equal load, and a single one at
/// its highest sustained rate.
fn columns(curves: &Curves<'_>, asked: &[Metric]) -> (Vec<Column>, bool) {
    let rows: Vec<&Curve<'_>> = curves.candidates().into_iter().flat_map(|(_, candidates)| candidates).collect();
    let axes = distinct(["protocol"].into_iter().chain(curves.axes.iter().map(|axis| axis.name.as_str())));
    let names = |axis: &String| Column::names(axis_text(axis), rows.iter().map(|curve| name(curve.lightest(), axis)));
    let mut columns: Vec<Column> = axes.iter().map(names).collect();
    let mut has_doubted = false;
    let mut cell = |step: Option<&Step<'_>>, metric: Metric| {
        let Some(point) = step.map(Step::point) else { return NONE.to_owned() };
        let Some(Estimate { value, interval, .. }) = point.estimate(metric) else { return NONE.to_owned() };
        has_doubted |= point.is_doubted(metric);
        let mark = if point.is_doubted(metric) { "?" } else { "" };
        let spread = interval.map(|interval| spread(metric, value, interval)).unwrap_or_default();
        format!("{mark}{}{spread}", metric.short_text(value))
    };
    columns.push(Column::numbers("max throughput", 0, rows.iter().map(|curve| max_throughput(curve))));
    columns.push(Column::numbers("sustained", 2, rows.iter().map(|curve| highest(curve))));
    let rate = if let [only] = rows[..] {
        only.highest_sustained().map(|highest| highest.rate)
    } else {
        Curves::equal_load(&rows)
    };
    let further = asked.iter().map(|metric| metric.name).filter(|&name| name != "throughput");
    for name in distinct(["p50", "p99"].into_iter().chain(further)) {
        let (Some(rate), Some(metric)) = (rate, Metric::named(&name)) else { continue };
        let head = format!("{} at {}/s", metric.label(), thousands(rate));
        let rank = if name == "p50" { 3 } else { 0 };
        columns.push(Column::numbers(&head, rank, rows.iter().map(|curve| cell(curve.sustained(rate), metric))));
    }
    let limits =
        Column::names("bottleneck", rows.iter().map(|curve| curve.bottleneck().map(|it| it.name).unwrap_or_default()));
    columns.extend((!limits.is_empty()).then_some(Column { rank: 1, ..limits }));
    (columns, has_doubted)
}

fn name(point: &Point, axis: &str) -> String {
    setting_text(axis, point.axis(axis)) + if point.baseline_axis() == Some(axis) { " (baseline)" } else { "" }
}

fn max_throughput(curve: &Curve<'_>) -> String {
    let Some(max) = curve.max_throughput() else { return "none".into() };
    let value = rate_text(max.value);
    match max.interval {
        Some([low, high]) if max.values.is_empty() => format!("{} to {}/s", rate_text(low), rate_text(high)),
        Some(interval) => format!("{value}/s{}", spread(MAX_THROUGHPUT, max.value, interval)),
        None => format!("at least {value}/s"),
    }
}

fn highest(curve: &Curve<'_>) -> String {
    curve.highest_sustained().map_or_else(|| NONE.into(), |highest| format!("{}/s", highest.text()))
}

const MAX_PLOTS: usize = 3;
