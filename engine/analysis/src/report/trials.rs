//! Charts of trials: a share of the nodes step by step.

use serde_json::Value as Json;

use super::document::{Axis, ChartSeries, Dot, ReportUnit, Section};
use super::layout::PageLayout;
use super::material::{Direction, Panel};
use super::plot::{Content, Plot, dots};
use crate::points::{Group, Point};

/// Charts the share of nodes that know of an update or a crash, over time.
pub(super) fn coverage(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let of = group.family.curve.as_ref()?;
    let content =
        |panel: &Panel<'_>| panel.lines.iter().map(|line| curve(line.key, line.points[0], of.pointer)).collect();
    let drawn = group.arrange(&[], Direction::Columns).into_iter().map(|arrangement| {
        let contents: Vec<Content> = arrangement.panels.iter().map(content).collect();
        let x = Axis::linear(of.step, ReportUnit::Number, dots(&contents).map(|dot| dot.x));
        let y = Axis::linear("nodes reached", ReportUnit::Share, [1.0]);
        (vec![Plot::new(of.title.into(), &x, &y, contents)], arrangement)
    });
    let charts = layout.add(of.id, drawn);
    let text = format!(
        "{}, over all trials; the line is the median of the repetitions, and the band their minimum and maximum.",
        of.text
    );
    Section { charts, ..Section::new(of.id, of.title, &[&text]) }.unless_empty()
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
