//! The sentences about latency by region and by operation.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::WORLD;
use quorumbench_harness::results::doubts::LOWER_BOUNDS;
use quorumbench_harness::text::joined;

use super::curves::Curves;
use super::words::{at, label};
use crate::analysis::breakdowns::{BREAKDOWNS, Breakdown};
use crate::analysis::points::{Group, Point, contenders};

/// Returns a sentence for each of the first points with several parts, and of a curve for its lightest load.
pub(super) fn sentences(group: &Group, curves: &Curves<'_>, asked: &[Figure]) -> Vec<String> {
    let heavier = curves.all.iter().flat_map(|curve| &curve.steps[1..]).flat_map(|step| &step.points);
    let heavier: std::collections::BTreeSet<_> = heavier.map(|point| &point.at).collect();
    let axes = group.axes_but(&[WORLD]);
    let mut all = Vec::new();
    for breakdown in &BREAKDOWNS {
        let figures = figures(breakdown, asked);
        let sentence = |point: &Point| {
            let clauses: Vec<String> = figures.iter().filter_map(|&figure| clause(breakdown, point, figure)).collect();
            let place = at(&label(&point.at, &axes));
            (!clauses.is_empty()).then(|| format!("By {}{place}, {}.", breakdown.noun, clauses.join("; ")))
        };
        let divided = || group.points.iter().filter(|point| !(breakdown.parts)(point).is_empty());
        let points = contenders(divided().filter(|point| !heavier.contains(&point.at)), |point| point);
        let mut said: Vec<String> = points.into_iter().filter_map(sentence).collect();
        if said.len() > MAX_POINTS {
            let rest = said.split_off(MAX_POINTS - 1);
            said.push(format!("The report has the {} of {} more points.", breakdown.id, rest.len()));
        }
        all.extend(said);
    }
    all
}

/// Returns the usual figures, or the first percentile that is asked for in place of the last.
fn figures(breakdown: &Breakdown, asked: &[Figure]) -> Vec<Figure> {
    let mut figures: Vec<Figure> = breakdown.told.iter().map(|name| Figure::known(name)).collect();
    if let Some(&first) = asked.iter().find(|figure| figure.percentile().is_some()).filter(|it| !figures.contains(it)) {
        figures.pop();
        figures.push(first);
    }
    figures
}

/// Returns words such as `p50 is 1 ms in virginia and 80 ms in tokyo`.
fn clause(breakdown: &Breakdown, point: &Point, figure: Figure) -> Option<String> {
    let value = |name: String| {
        let figure = (breakdown.figure)(figure, &name)?;
        let is_bound = point.doubts(figure).iter().any(|doubt| LOWER_BOUNDS.contains(&doubt.trouble.code));
        let over = if is_bound { "over " } else { "" };
        Some(format!("{over}{} {}", figure.text(point.value(figure)?), (breakdown.words)(&name)))
    };
    let values: Vec<String> = (breakdown.parts)(point).into_iter().filter_map(value).collect();
    (!values.is_empty()).then(|| format!("{} is {}", figure.name, joined(&values, "and")))
}

const MAX_POINTS: usize = 4;
