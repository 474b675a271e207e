//! The note below a plot: what its signs mean, and which lines cover each other.

use quorumbench_config::text::joined;
use quorumbench_harness::results::PointWarning;

use super::document::{Chart, Dot, LegendEntry};
use super::doubts::OVERLOADED;
use super::plot::Plot;
use crate::lists::{distinct, listed};

/// Greatest distance between dots that cover each other, as a share of the axes.
const MAX_DISTANCE: f64 = 0.005;
/// Greatest ratio of values that count as nearly equal.
const MAX_RATIO: f64 = 1.05;

/// Returns a sentence for each sign that occurs.
pub(super) fn of(plot: &Plot, legend: &[LegendEntry]) -> String {
    let series = plot.charts.iter().flat_map(|chart| &chart.series);
    let mut signs = Vec::new();
    if series.clone().flat_map(|series| &series.dots).any(Dot::is_overloaded) {
        signs.push(format!("Cross: {OVERLOADED}."));
    }
    for (is_dense, sign) in [(false, "Hollow"), (true, "Pale")] {
        let dots = series.clone().filter(|series| series.dense == is_dense).flat_map(|series| &series.dots);
        let doubts = dots.filter(|dot| !dot.is_overloaded()).flat_map(|dot| &dot.doubts);
        let codes = distinct(doubts.map(|doubt| PointWarning::parse(doubt).code().replace('_', " ")));
        signs.extend((!codes.is_empty()).then(|| format!("{sign}: {}.", joined(&codes, "or"))));
    }
    if plot.charts.iter().any(is_cut_off) {
        signs.push("Arrow: beyond the axis.".into());
    }
    if let Some(slo) = plot.slo.as_ref().filter(|slo| !plot.charts[0].y.holds(slo.value)) {
        signs.push(format!("{}, beyond the axis.", slo.text));
    }
    for keys in coinciding(plot, legend) {
        signs.push(format!("Nearly equal: {}.", listed(keys, |key| legend[key].name.clone(), "; ")));
    }
    signs.join(" ")
}

fn is_cut_off(chart: &Chart) -> bool {
    chart.series.iter().flat_map(|series| &series.dots).any(|dot| {
        dot.y_range.into_iter().flatten().chain([dot.y]).any(|y| !chart.y.holds(y))
            || dot.x_range.into_iter().flatten().any(|x| !chart.x.holds(x))
    })
}

/// Returns the sets of lines that cover each other in every panel.
fn coinciding(plot: &Plot, legend: &[LegendEntry]) -> Vec<Vec<usize>> {
    let is_drawn = |key: usize| plot.charts.iter().any(|chart| !dots_of(chart, key).is_empty());
    let mut sets: Vec<Vec<usize>> = Vec::new();
    for key in (0..legend.len()).filter(|&key| is_drawn(key) && legend[key].style().marker.is_some()) {
        match sets.iter_mut().find(|set| plot.charts.iter().all(|chart| coincide(chart, [set[0], key]))) {
            Some(set) => set.push(key),
            None => sets.push(vec![key]),
        }
    }
    sets.retain(|set| set.len() > 1);
    sets
}

fn coincide(chart: &Chart, keys: [usize; 2]) -> bool {
    let Chart { x, y, .. } = chart;
    let [one, other] = keys.map(|key| dots_of(chart, key));
    // Values that the axis cuts off or flattens share a place, and may yet differ widely.
    let is_near = |(a, b): (&Dot, &Dot)| {
        (x.share(a.x) - x.share(b.x)).hypot(y.share(a.y) - y.share(b.y)) <= MAX_DISTANCE
            && a.y.max(b.y) <= MAX_RATIO * a.y.min(b.y)
    };
    one.len() == other.len() && one.iter().zip(other).all(is_near)
}

fn dots_of(chart: &Chart, key: usize) -> &[Dot] {
    chart.series.iter().find(|series| series.key == key && !series.dense).map_or(&[], |series| &series.dots)
}
