//! Charts of trials: a share of the nodes step by step, and a figure by number of nodes.

use serde_json::Value as Json;

use super::document::{Axis, Chart, ChartGroup, ChartSeries, Dot, LegendEntry, ReportUnit, Section};
use super::layout::PageLayout;
use super::material::{Facet, divide, lines};
use crate::analysis::points::{Group, Point, Varied};
use crate::figures::{self, Growth, RESULT_KINDS};
use crate::results::WORLD;

/// Axis for the number of nodes.
const NODES: &str = "nodes";

/// Returns whether some kind of result has a chart with this id.
pub(super) fn is_chart(id: &str) -> bool {
    let curves = RESULT_KINDS.iter().filter_map(|kind| Some(kind.curve.as_ref()?.id));
    let growths = RESULT_KINDS.iter().filter_map(|kind| Some(kind.growth.as_ref()?.figure));
    curves.chain(growths).any(|chart| chart == id)
}

/// Charts the share of nodes that know of an update or a crash, over time.
pub(super) fn coverage(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let of = group.family.curve.as_ref()?;
    let (together, apart) = divide(&group.axes_but(&[]), &[WORLD]);
    let figure = |(index, facet): (usize, Facet<'_>)| {
        let (legend, lines) = lines(&facet.points, &together);
        let series: Vec<ChartSeries> =
            lines.iter().enumerate().map(|(key, line)| curve(key, line[0], of.pointer)).collect();
        let last = series.iter().flat_map(|series| &series.dots).map(|dot| dot.x);
        let x = Axis::linear(of.step, ReportUnit::Number, last);
        let y = Axis::linear("nodes reached", ReportUnit::Share, [1.0]);
        let chart = Chart { title: of.title.into(), x, y, series, marks: Vec::new() };
        ChartGroup { id: layout.add(of.id, index, &facet), title: titled(facet.title), legend, charts: vec![chart] }
    };
    let figures = group.apart(&apart).into_iter().enumerate().map(figure).collect();
    let text = format!(
        "{}, over all trials; the line is the median of the repetitions, and the band their least and most.",
        of.text
    );
    Section { figures, ..Section::new(of.id, of.title, &[&text]) }.unless_empty()
}

fn titled(label: String) -> String {
    if label.is_empty() { "All points".into() } else { label }
}

fn curve(key: usize, point: &Point, pointer: &str) -> ChartSeries {
    let shares =
        |line: &Json| line.pointer(pointer)?.as_array().map(|all| all.iter().filter_map(Json::as_f64).collect());
    let curves: Vec<Vec<f64>> = point.lines.iter().filter_map(shares).collect();
    let rounds = curves.iter().map(Vec::len).max().unwrap_or_default();
    let dot = |round: usize| {
        // Coverage stays constant after the end of an epidemic.
        let each: Vec<f64> = curves.iter().filter_map(|curve| curve.get(round).or(curve.last()).copied()).collect();
        let x = round as f64;
        let runs = curves.iter().filter_map(|curve| Some([x, *curve.get(round)?])).collect();
        Some(Dot { runs, ..Dot::of(x, &each)? })
    };
    ChartSeries { key, dense: true, dots: (0..rounds).filter_map(dot).collect() }
}

/// Charts a figure by number of nodes, with the values that theory predicts.
pub(super) fn growth(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let of = group.family.growth.as_ref()?;
    group.axis(NODES)?;
    let (together, apart) = divide(&group.axes_but(&[NODES]), &[WORLD]);
    let figure =
        |(index, facet): (usize, Facet<'_>)| growth_figure(of, layout.add(of.figure, index, &facet), facet, &together);
    let figures = group.apart(&apart).into_iter().enumerate().map(figure).collect();
    let text = format!(
        "{}: the mean over the trials with its interval, and the median over several repetitions. Dashed: what the \
         literature says, where it says it.",
        of.text
    );
    Section { figures, ..Section::new(of.figure, of.title, &[&text]) }.unless_empty()
}

fn growth_figure(growth: &Growth, id: String, facet: Facet<'_>, together: &[&Varied]) -> ChartGroup {
    let figure = figures::Figure::known(growth.figure);
    let (mut legend, lines) = lines(&facet.points, together);
    let mut series: Vec<ChartSeries> = Vec::new();
    for (key, line) in lines.iter().enumerate() {
        series.push(ChartSeries {
            key,
            dense: false,
            dots: line.iter().filter_map(|point| measured(point, figure)).collect(),
        });
    }
    for (of, line) in lines.iter().enumerate() {
        let dots: Vec<Dot> = line.iter().filter_map(|point| in_theory(point, figure)).collect();
        if !dots.is_empty() {
            let name = &legend[of].name;
            let name = if name.is_empty() { "theory".into() } else { format!("{name}: theory") };
            legend.push(LegendEntry { name, colour: legend[of].colour, dash: 1 });
            series.push(ChartSeries { key: legend.len() - 1, dense: true, dots });
        }
    }
    let dots = || series.iter().flat_map(|series| &series.dots);
    let x = Axis::log("nodes", ReportUnit::Number, dots().map(|dot| dot.x));
    let tops = dots().map(|dot| dot.y_range.map_or(dot.y, |range| range[1]));
    let y = Axis::fitting(growth.label, ReportUnit::Number, &tops.collect::<Vec<_>>());
    let chart = Chart { title: growth.title.into(), x, y, series, marks: Vec::new() };
    ChartGroup { id, title: titled(facet.title), legend, charts: vec![chart] }
}

fn nodes(point: &Point) -> Option<f64> {
    point.axis(NODES).parse().ok()
}

fn measured(point: &Point, figure: figures::Figure) -> Option<Dot> {
    Some(Dot { y_range: point.estimate(figure)?.interval, ..Dot::of(nodes(point)?, &point.each(figure))? })
}

fn in_theory(point: &Point, figure: figures::Figure) -> Option<Dot> {
    Some(Dot { x: nodes(point)?, y: point.theory(figure)?, ..Dot::default() })
}
