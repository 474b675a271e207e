//! Curves for a terminal: plots of latency over throughput, and a row for each curve.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::text::console::has_colours;
use quorumbench_harness::text::terminal::{self, Column, visible, wrap};
use quorumbench_harness::text::{NONE, percent_text, rate_text};

use super::doubts::in_brief;
use super::plot::{Line, MAX_LINES, plot};
use crate::analysis::answer::Curves;
use crate::analysis::curves::{Curve, Step};
use crate::analysis::lists::distinct;
use crate::analysis::places::{Place, axis_text, curve_name};
use crate::analysis::points::{Point, setting_text};

/// Returns the plots and the table. The first percentile that is `asked` for is drawn, and other figures get a column.
pub(super) fn texts(curves: &Curves<'_>, asked: &[Figure], width: usize) -> Vec<String> {
    let drawn = asked.iter().copied().find(|figure| figure.percentile().is_some()).unwrap_or(Figure::known("p99"));
    let mut plots = plots(curves, drawn, width);
    if plots.len() > MAX_PLOTS {
        let count = plots.len();
        plots.truncate(1);
        plots.push(format!(" the first of {count} plots; the report has all curves"));
    }
    plots.extend((!curves.all.is_empty()).then(|| table(curves, asked, width)));
    plots
}

fn plots(curves: &Curves<'_>, figure: Figure, width: usize) -> Vec<String> {
    let mut plots = Vec::new();
    for (shared, mut rivals) in curves.rivals() {
        rivals.retain(|curve| curve.steps.iter().filter(|step| step.holds()).count() > 1);
        for some in rivals.chunks(MAX_LINES) {
            let mut title = vec![
                format!("Latency ({}) over throughput ({})", figure.name, some[0].lightest().rate_unit()),
                Place::of(&shared, &curves.axes).to_string(),
            ];
            title.extend(some[0].lightest().is_virtual().then(|| "simulated".to_owned()));
            title.retain(|part| !part.is_empty());
            let lines: Vec<Line> = some.iter().map(|curve| line(curves, curve, figure)).collect();
            let title = wrap(&visible(&title.join(", ")), width, "");
            plots.extend(plot(&lines, width, has_colours()).map(|plot| format!("{title}:\n{plot}")));
        }
    }
    plots
}

fn line(curves: &Curves<'_>, curve: &Curve<'_>, figure: Figure) -> Line {
    let dot = |step: &Step<'_>| Some((step.rate, step.point().value(figure)?));
    let leaves_at = curve.max_throughput().filter(|max| max.interval.is_some()).map(|max| max.value);
    // In short windows, a rate above the max throughput may be sustained by luck.
    let is_below = |step: &&Step<'_>| leaves_at.is_none_or(|max| step.rate <= max) || curve.lightest().is_virtual();
    Line {
        name: visible(&curve_name(curve, &curves.compared)),
        dots: curve.steps.iter().filter(|step| step.holds()).filter(is_below).filter_map(dot).collect(),
        leaves_at,
    }
}

fn table(curves: &Curves<'_>, asked: &[Figure], width: usize) -> String {
    let rows: Vec<&Curve<'_>> = curves.rivals().into_iter().flat_map(|(_, rivals)| rivals).collect();
    let axes = distinct(["protocol"].into_iter().chain(curves.axes.iter().map(|axis| axis.name.as_str())));
    let names = |axis: &String| Column::names(axis_text(axis), rows.iter().map(|curve| name(curve.lightest(), axis)));
    let mut columns: Vec<Column> = axes.iter().map(names).collect();
    let lightest = if rows[0].is_scouted() { "idle p50" } else { "lightest p50" };
    let mut has_doubted = false;
    let mut cell = |step: Option<&Step<'_>>, figure: &str| {
        let Some(point) = step.map(Step::point) else { return NONE.to_owned() };
        let figure = Figure::known(figure);
        has_doubted |= point.is_doubted(figure);
        let mark = if point.is_doubted(figure) { "?" } else { "" };
        format!("{mark}{}", figure.short_text(point.value(figure).unwrap_or(f64::NAN)))
    };
    columns.push(Column::figures(lightest, 0, rows.iter().map(|curve| cell(Some(&curve.steps[0]), "p50"))));
    columns.push(Column::figures("max throughput", 0, rows.iter().map(|curve| max_throughput(curve))));
    columns.push(Column::figures("sustained", 2, rows.iter().map(|curve| highest(curve))));
    let further = asked.iter().map(|figure| figure.name).filter(|name| !["p50", "throughput"].contains(name));
    for figure in distinct(["p99"].into_iter().chain(further)) {
        columns.push(Column::figures(
            &format!("{} there", Figure::named(&figure).map_or(&*figure, |figure| figure.label())),
            0,
            rows.iter().map(|curve| cell(curve.top(), &figure)),
        ));
    }
    let limits =
        Column::names("bottleneck", rows.iter().map(|curve| curve.bottleneck().map(|it| it.name).unwrap_or_default()));
    columns.extend((!limits.is_empty()).then_some(Column { rank: 1, ..limits }));
    let table = terminal::table(columns, width);
    let scouted = rows.iter().filter(|curve| curve.is_scouted());
    let points: Vec<&Point> = scouted.flat_map(|curve| &curve.steps).flat_map(|step| step.points.clone()).collect();
    let notes = in_brief(&points, has_doubted);
    notes.iter().fold(table, |text, note| format!("{text}\n{}", wrap(&visible(note), width, "   ")))
}

fn name(point: &Point, axis: &str) -> String {
    setting_text(axis, point.axis(axis)) + if point.floor_axis() == Some(axis) { " (baseline)" } else { "" }
}

fn max_throughput(curve: &Curve<'_>) -> String {
    let Some(max) = curve.max_throughput() else { return "none".into() };
    let value = rate_text(max.value);
    match max.interval {
        Some([low, high]) if max.values.is_empty() => format!("{} to {}/s", rate_text(low), rate_text(high)),
        Some([low, high]) => {
            format!("{value}/s ±{}", percent_text((high / max.value - 1.0).max(1.0 - low / max.value)))
        }
        None => format!("at least {value}/s"),
    }
}

fn highest(curve: &Curve<'_>) -> String {
    curve.top().map_or_else(|| NONE.into(), |top| format!("{}/s", top.text()))
}

const MAX_PLOTS: usize = 3;
