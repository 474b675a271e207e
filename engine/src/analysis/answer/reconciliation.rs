//! Answers for replicas that reconcile: bytes and rounds until all agree, and deleted items that come back.

use super::cases::{Axis, Case, along, axes, having};
use super::words::{by_axis, by_value, count, figure, one, percent, place};
use crate::analysis::lists::median;
use crate::results::ConvergenceResult;

type Point<'a> = Case<'a, ConvergenceResult>;

/// Returns the method that sent the fewest bytes. Types of data do not compare, so each has its own.
pub(super) fn answer(cases: &[Point<'_>]) -> Vec<String> {
    let all: Vec<&Point<'_>> = cases.iter().collect();
    let axes = axes(&all);
    if let Some(deletion) = axes.iter().find(|axis| axis.name == "deletion") {
        return resurrected(&all, &axes, deletion);
    }
    let Some(types) = axes.iter().find(|axis| axis.name == "type") else {
        let Some(best) = least(&all) else { return Vec::new() };
        let mut lines = vec![cost(best, &axes)];
        for axis in &axes {
            let line = along(best, &all, &axes, axis, |a, b| bytes(b).total_cmp(&bytes(a)));
            lines.extend(by_axis("Bytes", axis, &line, |case| Some(figure(bytes(case)))));
        }
        return lines;
    };
    let best: Vec<&Point<'_>> = types.values.iter().filter_map(|kind| least(&having(&all, "type", kind))).collect();
    let Some(sync) = axes.iter().find(|axis| axis.name == "crdt_sync") else {
        return best.iter().map(|case| cost(case, &axes)).collect();
    };
    let wins = |value: &&String| best.iter().filter(|case| case.at("crdt_sync") == *value).count();
    let Some(winner) = sync.values.iter().max_by_key(wins) else { return Vec::new() };
    let rounds: Vec<f64> =
        best.iter().filter_map(|case| case.median(|run| run.convergence.rounds.map(|rounds| rounds.mean))).collect();
    let rounds =
        median(&rounds).map(|rounds| format!("; all agree after {}", count(rounds, "round"))).unwrap_or_default();
    let (won, total) = (wins(&winner), best.len());
    let of = if won == total { format!("all {total}") } else { format!("{won} of {total}") };
    let mut lines = vec![format!("{winner} sends least for {of} types of data{rounds}.")];
    for kind in &types.values {
        let bytes_by = |value: &String| {
            let best = least(&having(&having(&all, "type", kind), "crdt_sync", value))?;
            Some(format!("{} by {value}", figure(bytes(best))))
        };
        let figures: Vec<String> = sync.values.iter().filter_map(bytes_by).collect();
        lines.push(format!("Bytes for an update of {}: {}.", one(kind), figures.join(", ")));
    }
    lines
}

fn bytes(case: &Point<'_>) -> f64 {
    case.median(|run| Some(run.convergence.bytes.all.mean)).unwrap_or(f64::MAX)
}

fn least<'c, 'a>(cases: &[&'c Point<'a>]) -> Option<&'c Point<'a>> {
    cases.iter().copied().min_by(|a, b| bytes(a).total_cmp(&bytes(b)))
}

/// Returns the rounds and bytes until all replicas agreed.
fn cost(case: &Point<'_>, axes: &[Axis]) -> String {
    let rounds = case.median(|run| run.convergence.rounds.map(|rounds| rounds.mean));
    let rounds = rounds.map_or_else(
        || "Not all agree in the end".to_owned(),
        |rounds| format!("All agree after {}", count(rounds, "round")),
    );
    let kind =
        if axes.iter().any(|axis| axis.name == "type") { format!("{}: ", case.at("type")) } else { String::new() };
    let place = place(case, axes, &["type"]);
    let place = if place.is_empty() { place } else { format!(" (best:{place})") };
    format!("{kind}{rounds}, with {} bytes sent for an update{place}.", figure(bytes(case)))
}

/// Lists the largest share of deleted items that come back, by method of deletion; then by how long replicas were away.
fn resurrected(cases: &[&Point<'_>], axes: &[Axis], deletion: &Axis) -> Vec<String> {
    let back = |case: &Point<'_>| case.median(|run| Some(run.convergence.database?.resurrected?.mean));
    let most = |way: &str, axis: &str, value: &str| {
        let own = cases.iter().filter(|case| case.at(&deletion.name) == way && case.at(axis) == value);
        own.filter_map(|case| back(case)).reduce(f64::max)
    };
    let mut ways: Vec<(&String, f64)> =
        deletion.values.iter().filter_map(|way| Some((way, most(way, &deletion.name, way)?))).collect();
    ways.sort_by(|a, b| a.1.total_cmp(&b.1));
    let said: Vec<String> = ways.iter().map(|(way, share)| format!("{} with {way}", percent(*share))).collect();
    let mut lines = vec![format!("Deleted items that come back, at most: {}.", said.join(", "))];
    for (way, _) in ways.iter().filter(|(_, share)| *share > 0.0) {
        let Some(partition) = axes.iter().find(|axis| axis.name == "partition") else { break };
        let figure = |value: &String| Some((value.clone(), percent(most(way, &partition.name, value)?)));
        let figures: Vec<(String, String)> = partition.values.iter().filter_map(figure).collect();
        lines.extend(by_value(&format!("With {way},"), partition, &figures));
    }
    lines
}
