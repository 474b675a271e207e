//! Answer of a run to the question of its config. The terminal and the report begin with the same sentences.
//!
//! The axes that vary determine the question: protocols are ranked, a log on a disk has a cost, a fault causes an
//! outage, an epidemic takes rounds. The first sentence answers it; at most three more give details.

use crate::analysis::summary::{LED_BY, Row};
use crate::results::{ConvergenceResult, DetectionResult, EpidemicResult, PointResult, named};
use crate::spec::ProtocolName;

mod availability;
mod cases;
mod closed;
mod detections;
mod duel;
mod epidemics;
mod faults;
mod followers;
mod members;
mod newcomers;
mod open;
mod reconciliation;
mod split;
mod stores;
mod transactions;
mod words;

#[cfg(test)]
mod tests;

use cases::{Point, axes, cases};
use words::MAX_LINES;

/// Returns the answer of a run, one sentence in each line, the most important first; empty without results.
pub(crate) fn answer<'a>(
    points: impl IntoIterator<Item = &'a PointResult>,
    epidemics: &[EpidemicResult],
    convergences: &[ConvergenceResult],
    detections: &[DetectionResult],
) -> Vec<String> {
    let points: Vec<&PointResult> = points.into_iter().collect();
    let mut lines = of_commands(&points);
    let epidemics = cases(epidemics, |run| named(&run.axes).collect());
    lines.extend(newcomers::answer(&epidemics).unwrap_or_else(|| epidemics::answer(&epidemics)));
    lines.extend(detections::answer(&cases(detections, |run| named(&run.axes).collect())));
    lines.extend(reconciliation::answer(&cases(convergences, |run| named(&run.axes).collect())));
    lines.truncate(MAX_LINES);
    lines
}

/// Marks the answer of a run that lacks some of its points.
pub(crate) fn partial(mut lines: Vec<String>, finished: usize, planned: usize) -> Vec<String> {
    if let Some(first) = lines.first_mut().filter(|_| finished < planned) {
        *first = format!("Partial, from {finished} of {planned} points: {first}");
    }
    lines
}

/// Returns the answer of these rows, one sentence in each line. The rows themselves show which axes vary.
pub fn verdict(rows: &[Row<'_>], _varied: &[&str]) -> String {
    let points: Vec<&PointResult> = rows.iter().flat_map(|row| row.runs.iter().copied()).collect();
    of_commands(&points).join("\n")
}

/// Answers separately for measured and computed results, and for open and closed loops.
fn of_commands(points: &[&PointResult]) -> Vec<String> {
    let mut parts: Vec<(String, Vec<String>)> = Vec::new();
    for (is_virtual, world) in [(false, ""), (true, " in virtual time")] {
        for (is_closed, kind) in [(true, "closed loop"), (false, "open loop")] {
            let mut here = points.to_vec();
            here.retain(|point| point.is_virtual() == is_virtual && point.offered_per_s.is_none() == is_closed);
            parts.extend((!here.is_empty()).then(|| (format!("{kind}{world}"), of_loop(&here, is_closed))));
        }
    }
    if let [(_, lines)] = &mut parts[..] {
        return std::mem::take(lines);
    }
    // The first sentence of each part comes before the second of any.
    let longest = parts.iter().map(|(_, lines)| lines.len()).max().unwrap_or_default();
    let line = |at: usize| parts.iter().filter_map(move |(label, lines)| Some(format!("{label}: {}", lines.get(at)?)));
    (0..longest).flat_map(line).take(MAX_LINES).collect()
}

/// Returns the answer of points with the same world and kind of loop.
fn of_loop(points: &[&PointResult], is_closed: bool) -> Vec<String> {
    let at = |run: &PointResult| named(&run.axes).chain(run.led_by().map(|leader| (LED_BY.into(), leader))).collect();
    let all = cases(points.iter().copied(), at);
    let is_floor = |case: &&Point<'_>| ProtocolName::named(case.at("protocol")).is_some_and(ProtocolName::is_floor);
    let mut asked: Vec<&Point<'_>> = all.iter().filter(|case| !is_floor(case)).collect();
    if asked.is_empty() {
        asked = all.iter().collect();
    }
    let answered: Vec<&Point<'_>> =
        asked.iter().copied().filter(|case| case.runs.iter().any(|run| run.completed_per_s > 0.0)).collect();
    if answered.is_empty() {
        return vec!["No command was answered.".into()];
    }
    let mut axes = axes(&answered);
    axes.sort_by_key(|axis| importance(&axis.name, axis.is_quantity()));
    if let Some(lines) = transactions::answer(&answered, &axes) {
        return lines;
    }
    let outage = split::answer(&answered, &axes)
        .or_else(|| members::answer(&answered, &axes))
        .map(|lines| faults::with_outage(lines, &answered, &axes))
        .or_else(|| faults::answer(&answered, &axes));
    let is_outage = outage.is_some();
    let mut lines = outage
        .or_else(|| stores::answer(&answered, &axes))
        .or_else(|| followers::answer(&answered, &axes, is_closed))
        .or_else(|| duel::answer(&answered, &axes))
        .unwrap_or_else(|| if is_closed { closed::answer(&answered, &axes) } else { open::answer(&answered, &axes) });
    if let Some(line) = availability::answer(&answered, &axes) {
        let is_asked = axes.iter().any(|axis| axis.name == availability::AXIS);
        lines.insert(if is_asked { 0 } else { lines.len().min(MAX_LINES - 1) }, line);
    }
    if let Some(line) = faults::never_began(points) {
        lines.insert(lines.len().min(1), line);
    }
    let mut silent = asked.iter().filter(|case| case.runs.iter().all(|run| run.completed_per_s == 0.0));
    if let Some(first) = silent.next() {
        let place = words::place(first, &cases::axes(&asked), &["protocol"]);
        let more = silent.count();
        let others = if more > 0 { format!(", nor did {more} more points") } else { String::new() };
        lines.insert(lines.len().min(1), format!("{}{place} answered nothing{others}.", first.subject()));
    }
    let ran_once = points.iter().all(|point| point.repetition == 0);
    if ran_once && !is_outage && !axes.is_empty() && lines.len() < MAX_LINES {
        lines.push("Each point ran once: a difference below 10 % cannot be told from one repetition.".into());
    }
    lines.truncate(MAX_LINES);
    lines
}

/// Returns the rank of an axis: the lower it is, the more likely the config asks about this axis.
pub(crate) fn importance(axis: &str, is_quantity: bool) -> usize {
    const FIRST: [&str; 7] = ["scheme", "durability", "placement", "groups", "mode", "protocol", "transport"];
    const LAST: [&str; 3] = ["outstanding", "rate", LED_BY];
    let first = FIRST.iter().position(|each| *each == axis);
    let last = LAST.iter().position(|each| *each == axis).map(|place| FIRST.len() + 2 + place);
    first.or(last).unwrap_or(FIRST.len() + usize::from(is_quantity))
}
