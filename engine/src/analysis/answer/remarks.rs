//! The last sentences of an answer: what did not go wrong, the distance to the floor, and settings that mislead.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::doubts::{Telling, troubles};
use quorumbench_harness::results::{Resource, warning_of};

use super::cells::Cells;
use super::troubles::is_served;
use super::words::capitalized;
use crate::analysis::lists::bounds;
use crate::analysis::points::{Group, Point, RATE, value_text};

pub(super) fn sentences(group: &Group, parts: &[Vec<Cells<'_>>]) -> Vec<String> {
    let mut said: Vec<String> = without_cards(group).into_iter().chain(certainty(group)).collect();
    if group.results().next().is_some() && group.points.iter().all(is_served) {
        let has_faults = group.results().any(|result| !result.faults.is_empty());
        let has_gaps = parts.iter().flatten().any(|cells| cells.figure.name == "no-service");
        let gaps = if has_gaps { ": such gaps between answers are usual at this load" } else { "" };
        said.extend(has_faults.then(|| format!("No fault interrupted service{gaps}.")));
        let all_held = group.curves().iter().all(|curve| curve.limit().is_none() && !curve.is_scouted());
        let highest = group.axis(RATE).filter(|_| all_held).and_then(|rates| rates.values.last());
        said.extend(
            highest.map(|rate| format!("Every point kept up, so the limit is above rate={}.", value_text(rate))),
        );
    }
    said.extend(parts.first().filter(|_| group.results().next().is_some()).and_then(|part| floor(&part[0])));
    let lines = || group.points.iter().flat_map(|point| &point.lines);
    let warnings = troubles().filter(|trouble| trouble.telling == Telling::Last);
    let warnings = warnings.filter_map(|trouble| lines().find_map(|line| warning_of(line, trouble.code)));
    said.extend(warnings.map(|text| format!("Note: {text}.")));
    said
}

/// Says what a sweep over replicas or over the fan-out leaves out, if its nodes have no cards.
fn without_cards(group: &Group) -> Option<String> {
    let grows = |name: &&str| group.axis(name).is_some_and(|axis| axis.values.len() > 1);
    let axis = ["replicas", "fanout"].into_iter().find(grows)?;
    let has_card = |point: &Point| point.lines[0]["hosts"].is_object() || !["", "off"].contains(&point.axis("card"));
    let point = group.points.first().filter(|_| !group.points.iter().any(has_card))?;
    let more = if axis == "fanout" { "a larger fan-out" } else { "another replica" };
    let remedy = if point.axis("transport") == "sim" { "Set network.card" } else { "Virtual time has network.card" };
    let is_alone = axis == "replicas" && !point.is_virtual();
    let cores = if is_alone { "share one machine's cores, and " } else { "" };
    Some(format!("Nodes {cores}have no network card here, so {more} takes no sender's bandwidth. {remedy}."))
}

/// Says how far the limits of predicted curves can be trusted.
fn certainty(group: &Group) -> Option<String> {
    let curves = group.curves();
    let predicted = curves.iter().filter(|curve| curve.lightest().is_virtual());
    let limits: Vec<Resource> = predicted.filter_map(|curve| Some(curve.bottleneck()?.resource)).collect();
    let clauses = [
        (Resource::Card, "a card's limit was within about 5 % of real TCP's in tests up to 1 Gbit/s"),
        (Resource::Cpu, "a CPU's limit has at least the error of [cost], which `calibrate` measures"),
    ];
    let clauses: Vec<&str> =
        clauses.iter().filter(|(limit, _)| limits.contains(limit)).map(|(_, text)| *text).collect();
    (!clauses.is_empty()).then(|| format!("These are predictions: {}.", clauses.join("; ")))
}

/// Compares the shown points with `echo`. If floors are among them, only says where one was the slower.
fn floor(cells: &Cells<'_>) -> Option<String> {
    let points: Vec<&Point> = cells.shown().flat_map(|row| &row.cells).map(|cell| cell.point).collect();
    if points.iter().any(|point| point.is_floor()) {
        let is_ahead = |point: &&&Point| {
            2 * point.lines.iter().filter(|line| warning_of(line, "slow_floor").is_some()).count() > point.lines.len()
        };
        let count = points.iter().filter(is_ahead).count();
        let whom = if count == 1 { "one point".to_owned() } else { format!("{count} points") };
        return (count > 0)
            .then(|| format!("A baseline, which does less, was slower than {whom}: it is no reference there."));
    }
    let first = points.first()?;
    let figure = Figure::known(if first.is_closed() { "throughput-to-echo" } else { "p50-to-echo" });
    let ratios = points.iter().map(|point| point.value(figure)).collect::<Option<Vec<f64>>>()?;
    let [low, high] = bounds(ratios).map(|ratio| figure.text(ratio));
    let ratios = if low == high { low } else { format!("{low} to {high}") };
    let doubt =
        if points.iter().any(|point| point.is_doubted(figure)) { ", but its own metrics are doubtful" } else { "" };
    Some(format!("{}, one server that replicates nothing: {ratios}{doubt}.", capitalized(figure.definition)))
}
