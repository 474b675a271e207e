//! The last sentences of an answer: what did not go wrong, the distance to the floor, and settings that mislead.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::doubts::{Telling, troubles};
use quorumbench_harness::results::warnings::BUSY_MACHINE;
use quorumbench_harness::results::{Resource, StoredRun, warning_of};
use quorumbench_harness::spec::MAX_ROUNDS;
use quorumbench_harness::text::{joined, percent_text, short_time_text};

use super::cells::Cells;
use super::comparisons::Compared;
use super::troubles::is_served;
use super::words::capitalized;
use crate::analysis::lists::{bounds, grouped};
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
    said.extend(short_windows(group).into_iter().chain(other_programs(group)));
    said.extend(parts.first().filter(|_| group.results().next().is_some()).and_then(|part| floor(&part[0])));
    let lines = || group.points.iter().flat_map(|point| &point.lines);
    let warnings = troubles().filter(|trouble| trouble.telling == Telling::Last);
    let warnings = warnings.filter_map(|trouble| lines().find_map(|line| warning_of(line, trouble.code)));
    said.extend(warnings.map(|text| format!("Note: {text}.")));
    said
}

/// Says how well a run with `run.repetitions = "auto"` knows its answer.
pub(super) fn rounds(run: &StoredRun, groups: &[Group], compared: &Compared<'_>) -> Option<String> {
    let points = groups.iter().flat_map(|group| &group.points).filter(|point| point.has_auto_repetitions);
    let rounds =
        points.flat_map(|point| &point.lines).filter_map(|line| line["repetition"].as_u64()).max()? as usize + 1;
    let rows = compared.precisions();
    let worst =
        |(name, rows): (&'static str, Vec<&(Figure, _, f64)>)| (name, rows.iter().map(|row| row.2).fold(0.0, f64::max));
    let figures: Vec<_> = grouped(&rows, |(figure, ..)| figure.name).into_iter().map(worst).collect();
    let precision = figures.iter().map(|&(_, precision)| precision).reduce(f64::max)?;
    let is_short = Some(precision) > run.manifest["spec"]["run"]["precision"].as_f64() && rounds < MAX_ROUNDS;
    let advice = if is_short && run.manifest["error"].is_null() { "; raise run.budget to narrow that" } else { "" };
    // A tail is far noisier than a median, and would hide how well the deciding figure is known.
    let known = if figures.len() > 1 && is_short {
        let each = figures.iter().map(|&(name, precision)| format!("{} for {name}", percent_text(precision)));
        joined(&each.collect::<Vec<_>>(), "and")
    } else {
        percent_text(precision)
    };
    Some(format!("After {rounds} rounds, this is known to within {known}{advice}."))
}

/// Says how little time is behind the percentiles of many short windows.
fn short_windows(group: &Group) -> Option<String> {
    let points = group.points.iter().filter(|point| !point.is_closed() && point.has_noisy_windows());
    let point = points.min_by_key(|point| point.results.len())?;
    let window_ns = point.results.first()?.window_ns as f64;
    let [window, all] = [window_ns, window_ns * point.results.len() as f64].map(short_time_text);
    (window_ns < MIN_LONG_WINDOW_NS).then(|| {
        format!("Percentiles are from windows of {window} (at least {all} a point), so they miss rare stalls.")
    })
}

/// Names interference that single windows are too short to show.
fn other_programs(group: &Group) -> Option<String> {
    let shares =
        group.results().filter_map(|result| result.interference).map(|taken| taken.others_share + taken.stolen_share);
    let shares: Vec<f64> = shares.collect();
    let mean = shares.iter().sum::<f64>() / shares.len() as f64;
    let is_told = group.points.iter().any(|point| point.share_warned(BUSY_MACHINE) >= 0.5);
    (group.points.iter().any(Point::has_many_windows) && mean >= MIN_INTERFERENCE && !is_told)
        .then(|| format!("Other programs took {:.0} % of the cores on average.", 100.0 * mean))
}

const MIN_LONG_WINDOW_NS: f64 = 1e9;
/// The mean share from which interference counts. The kernel's ticks alone make up some percent in short windows.
const MIN_INTERFERENCE: f64 = 0.15;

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
