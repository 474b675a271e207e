//! The sentences about why points were no faster: their bottlenecks, and the stages of their response times.

use quorumbench_harness::cluster::StageTimes;
use quorumbench_harness::results::{Bottleneck, Coordinates, WORLD};
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::text::{joined, time_text};

use super::curves::Curves;
use super::troubles::Told;
use super::words::{at, described, label};
use crate::analysis::lists::grouped;
use crate::analysis::points::{Group, Point, Varied, contenders};

/// Returns the bottlenecks of the open or of the closed loops that are on none of the `curves`.
pub(super) fn of_points(group: &Group, curves: &Curves<'_>, is_closed: bool) -> Vec<Told> {
    let on_curves = curves.all.iter().flat_map(|curve| &curve.steps).flat_map(|step| &step.points);
    let on_curves: std::collections::BTreeSet<_> = on_curves.map(|point| &point.at).collect();
    let points = contenders(&group.points, |point| point);
    let own = points.iter().filter(|point| point.is_closed() == is_closed && !on_curves.contains(&point.at));
    let all: Vec<_> = points.iter().map(|point| &point.at).collect();
    let found = own.filter_map(|point| Some((&point.at, point.bottleneck()?))).collect();
    sentences(found, &all, &group.axes_but(&[WORLD]), "points")
}

pub(super) fn of_curves(curves: &Curves<'_>) -> Vec<Told> {
    let rivals = contenders(&curves.all, |curve| curve.lightest());
    let all: Vec<_> = rivals.iter().map(|curve| &curve.at).collect();
    let found = rivals.iter().filter_map(|curve| Some((&curve.at, curve.bottleneck()?))).collect();
    sentences(found, &all, &curves.axes, "curves")
}

/// Returns a sentence for each of the commonest bottlenecks, with the evidence of its last place.
fn sentences(found: Vec<(&Coordinates, Bottleneck)>, all: &[&Coordinates], axes: &[&Varied], noun: &str) -> Vec<Told> {
    let mut kinds = grouped(found, |(_, bottleneck)| bottleneck.name.clone());
    kinds.shared_sort_by_key(|(_, alike)| std::cmp::Reverse(alike.len()));
    let sentence = |(_, alike): &(String, Vec<(&Coordinates, Bottleneck)>)| {
        let some: Vec<&Coordinates> = alike.iter().map(|(place, _)| *place).collect();
        let (last, bottleneck) = &alike[alike.len() - 1];
        let whose = match described(&some, all, axes) {
            _ if some.len() == all.len() => String::new(),
            Some(place) => at(&place),
            None => format!(" in {} of {} {noun}", some.len(), all.len()),
        };
        let is_alike = alike.iter().all(|(_, other)| other.evidence == bottleneck.evidence);
        let differs = |axis: &&Varied| some.iter().any(|place| place.get(&axis.name) != last.get(&axis.name));
        let example = label(last, &axes.iter().copied().filter(differs).collect::<Vec<_>>());
        let example = if is_alike || example.is_empty() { String::new() } else { format!("at {example}, ") };
        let whole = Bottleneck { evidence: example + &bottleneck.evidence, ..bottleneck.clone() }.text(&whose);
        Told { whole, brief: format!("{}{whose}.", bottleneck.head()) }
    };
    kinds.iter().take(MAX_BOTTLENECKS).map(sentence).collect()
}

/// Returns the stages of the only point, unless it was overloaded.
pub(super) fn stages(group: &Group) -> Vec<String> {
    let [point] = contenders(&group.points, |point| point)[..] else { return Vec::new() };
    let Some(stages) = point.stages().filter(|_| !is_overloaded(point)) else { return Vec::new() };
    let mean = longest(stages.mean);
    let slowest =
        stages.slowest.filter(|&slowest| longest(slowest).first().map(|it| it.0) != mean.first().map(|it| it.0));
    let slowest = slowest.and_then(|slowest| sentence("the slowest hundredth's", slowest));
    sentence("a mean of", stages.mean).into_iter().chain(slowest).collect()
}

fn is_overloaded(point: &Point) -> bool {
    !point.is_closed() && point.bottleneck().is_some() || point.results.iter().any(|result| result.errors > 0)
}

fn sentence(whose: &str, stages: StageTimes) -> Option<String> {
    let clause = |(index, (stage, ns)): (usize, (&str, f64))| {
        format!("{stage} {}{}", if index == 0 { "takes " } else { "" }, time_text(ns))
    };
    let clauses: Vec<String> = longest(stages).into_iter().enumerate().map(clause).collect();
    (!clauses.is_empty()).then(|| format!("Of {whose} {}, {}.", time_text(stages.sum()), joined(&clauses, "and")))
}

/// Returns the stages that take more than a tenth of the time, the longest first.
fn longest(stages: StageTimes) -> Vec<(&'static str, f64)> {
    let mut all = stages.named();
    all.retain(|&(_, ns)| ns > stages.sum() / 10.0);
    all.shared_sort_by(|a, b| b.1.total_cmp(&a.1));
    all
}

const MAX_BOTTLENECKS: usize = 4;
