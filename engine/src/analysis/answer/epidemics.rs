//! Answers for gossip: rounds until all nodes know, the share that is never reached, and updates sent.

use std::cmp::Ordering;

use super::cases::{Axis, Case, along, axes};
use super::words::{and, by_axis, count, figure, percent, place, with};
use crate::results::{Epidemic, EpidemicResult};

type Point<'a> = Case<'a, EpidemicResult>;

/// Largest share of missed nodes that counts as none; a run's trials cannot show less.
const NOBODY: f64 = 1e-9;

/// Axes of failures that make gossip miss nodes.
const HARMS: [&str; 3] = ["gossip_loss", "crash", "join"];

/// Axes of time, which are conditions rather than choices.
const TIMING: [&str; 2] = ["rounds", "latency"];

/// Returns the result of the best kind of gossip among the most nodes, then of the worst value of each other axis. If
/// failures vary, the missed nodes come first.
pub(super) fn answer(cases: &[Point<'_>]) -> Vec<String> {
    let all: Vec<&Point<'_>> = cases.iter().collect();
    let axes = axes(&all);
    let nodes = |case: &Point<'_>| case.at("nodes").parse::<f64>().unwrap_or_default();
    let most = all.iter().map(|case| nodes(case)).fold(0.0, f64::max);
    let largest: Vec<&Point<'_>> = all.iter().copied().filter(|case| nodes(case).to_bits() == most.to_bits()).collect();
    let (harms, others): (Vec<Axis>, Vec<Axis>) =
        axes.iter().cloned().partition(|axis| HARMS.contains(&axis.name.as_str()));
    // A kind of gossip that does not support crashes cannot tell how well they are tolerated.
    let is_exposed = |case: &&Point<'_>| harms.iter().all(|axis| !case.at(&axis.name).is_empty());
    let exposed = largest.iter().copied().filter(is_exposed).min_by(|a, b| compare(a, b));
    let Some(best) = exposed.or_else(|| largest.iter().copied().min_by(|a, b| compare(a, b))) else {
        return Vec::new();
    };
    let place = place(best, &axes, &[]);
    let theory = best.median(|run| run.epidemic.theory.rounds_last);
    let theory = theory.map(|rounds| format!(" (theory: {})", figure(rounds))).unwrap_or_default();
    let outcome = outcome(best, &theory);
    let is_size_only = axes.iter().all(|axis| axis.name == "nodes");
    let mut lines: Vec<String> = missed(&largest, &harms, &others).into_iter().collect();
    lines.push(if is_size_only { format!("{outcome}{place}.") } else { format!("{outcome} (best:{place}).") });
    let (timing, choices): (Vec<Axis>, Vec<Axis>) =
        others.into_iter().partition(|axis| TIMING.contains(&axis.name.as_str()));
    let (sizes, choices): (Vec<Axis>, Vec<Axis>) = choices.into_iter().partition(|axis| axis.name == "nodes");
    lines.extend(instead(best, &all, &axes, &[harms, timing].concat()));
    lines.extend(sizes.first().and_then(|sizes| growth(best, &all, &axes, sizes)));
    lines.extend(instead(best, &all, &axes, &choices));
    lines
}

/// Lists the share of nodes that each kind of gossip misses at its best under the worst of all `harms`.
fn missed(cases: &[&Point<'_>], harms: &[Axis], others: &[Axis]) -> Option<String> {
    let kinds = others.iter().find(|axis| axis.name == "style")?;
    let is_worst = |case: &&Point<'_>| {
        harms.iter().all(|axis| {
            case.at(&axis.name).is_empty() || axis.values.last().is_some_and(|worst| case.at(&axis.name) == worst)
        })
    };
    let worst: Vec<&Point<'_>> = cases.iter().copied().filter(is_worst).collect();
    let conditions: Vec<String> =
        harms.iter().filter_map(|axis| Some(format!("{}={}", axis.name, axis.values.last()?))).collect();
    let share = |kind: &String| {
        let case = worst.iter().copied().filter(|case| case.at("style") == kind).min_by(|a, b| compare(a, b))?;
        let spared = harms.iter().filter(|axis| case.at(&axis.name).is_empty());
        let spared: Vec<String> = spared.map(|axis| axis.name.clone()).collect();
        let spared = if spared.is_empty() { String::new() } else { format!(" (without {})", and(&spared)) };
        Some(format!("{kind} {}{spared}", percent(residue(case))))
    };
    let shares: Vec<String> = kinds.values.iter().filter_map(share).collect();
    (!harms.is_empty()).then(|| format!("Nodes that never hear with {}: {}.", and(&conditions), shares.join(", ")))
}

/// Lists rounds by the number of nodes, or the worst number if some nodes are never reached.
fn growth(best: &Point<'_>, cases: &[&Point<'_>], axes: &[Axis], sizes: &Axis) -> Option<String> {
    let line = along(best, cases, axes, sizes, |a, b| compare(b, a));
    if line.iter().any(|case| residue(case) >= NOBODY) {
        return instead(best, cases, axes, std::slice::from_ref(sizes));
    }
    by_axis("Rounds", sizes, &line, |case| Some(figure(rounds(case))))
}

fn mean(case: &Point<'_>, of: fn(&Epidemic) -> f64) -> f64 {
    case.median(|run| Some(of(&run.epidemic))).unwrap_or(f64::NAN)
}

fn residue(case: &Point<'_>) -> f64 {
    mean(case, |epidemic| epidemic.residue.mean)
}

fn rounds(case: &Point<'_>) -> f64 {
    mean(case, |epidemic| epidemic.rounds_last.mean)
}

/// Returns a phrase such as `3.1 updates and 9 digests`.
pub(super) fn sent(case: &Point<'_>) -> String {
    let updates = count(mean(case, |epidemic| epidemic.updates.unwrap_or(epidemic.traffic).mean), "update");
    match case.median(|run| Some(run.epidemic.digests?.mean)) {
        Some(digests) => format!("{updates} and {}", count(digests, "digest")),
        None => updates,
    }
}

/// Compares two points: the better one misses fewer nodes, then takes fewer rounds, then sends less.
fn compare(one: &Point<'_>, other: &Point<'_>) -> Ordering {
    let traffic = |case: &Point<'_>| mean(case, |epidemic| epidemic.traffic.mean);
    let figures = |case: &Point<'_>| [residue(case), rounds(case), traffic(case)];
    let pairs = figures(one).into_iter().zip(figures(other));
    pairs.map(|(one, other)| one.total_cmp(&other)).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Returns a sentence such as `Everyone knows after 15.4 rounds, with 3.1 updates sent a node`.
fn outcome(case: &Point<'_>, theory: &str) -> String {
    let traffic = sent(case);
    let half = case.median(|run| run.epidemic.rounds_last.half_interval).filter(|&half| half >= 0.05);
    let last = match half {
        Some(half) => format!("{} \u{b1}{half:.1} rounds", figure(rounds(case))),
        None => count(rounds(case), "round"),
    };
    let missed = residue(case);
    if missed < NOBODY {
        format!("Everyone knows after {last}{theory}, with {traffic} sent a node")
    } else {
        let missed = percent(missed);
        format!("{missed} of the nodes never hear, the others within {last}{theory}, with {traffic} sent a node")
    }
}

/// Returns the result of the worst value on each axis in `varied`, with the other settings of `best`.
fn instead(best: &Point<'_>, cases: &[&Point<'_>], axes: &[Axis], varied: &[Axis]) -> Option<String> {
    let outcome = |axis: &Axis| {
        let others = cases.iter().copied().filter(|case| case.at(&axis.name) != best.at(&axis.name));
        let near = others.filter(|case| !case.at(&axis.name).is_empty() && case.matches(best, axes, &[&axis.name]));
        let worst = near.max_by(|a, b| compare(a, b))?;
        let place = with(&axis.name, worst.at(&axis.name));
        let missed = residue(worst);
        let traffic = sent(worst);
        let outcome =
            if missed < NOBODY { count(rounds(worst), "round") } else { format!("{} never hear", percent(missed)) };
        Some(format!("{place}: {outcome}, {traffic} a node"))
    };
    let outcomes: Vec<String> = varied.iter().filter_map(outcome).collect();
    (!outcomes.is_empty()).then(|| format!("Instead {}.", outcomes.join("; ")))
}
