//! Answer of a run to the question of its config. The terminal and the report begin with the same sentences.
//!
//! The axes that vary determine the question: protocols are ranked, a log on a disk has a cost, a fault causes an
//! outage, an epidemic takes rounds. The first sentence answers it; at most three more give details.

use std::collections::BTreeSet;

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

use cases::{Axis, Case, Point, axes, cases, having};

/// Largest number of sentences in an answer.
const MAX_LINES: usize = 4;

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

/// Returns the end of a sentence that compares a point with `echo`; empty unless the figures of `echo` are doubtful.
fn doubts_about_echo(case: &Point<'_>) -> &'static str {
    let is_doubtful = case.runs.iter().any(|run| run.floor.as_ref().is_some_and(|floor| floor.echo_doubtful));
    if is_doubtful { ", whose own figures are doubtful" } else { "" }
}

/// Returns the cases with the highest loss if it varies: the question is how well protocols tolerate losses.
fn lossiest<'c, 'a>(cases: &[&'c Point<'a>], axes: &[Axis]) -> Vec<&'c Point<'a>> {
    let highest = axes.iter().find(|axis| axis.name == "loss").and_then(|axis| axis.values.last());
    highest.map_or_else(|| cases.to_vec(), |loss| having(cases, "loss", loss))
}

/// Returns cases with the same leader for all values of `axis`, if figures depend on the leader; `None` if chance
/// gave them different ones.
fn led_alike<'c, 'a>(cases: &[&'c Point<'a>], axis: &Axis) -> Option<Vec<&'c Point<'a>>> {
    let leaders: BTreeSet<&str> = cases.iter().map(|case| case.at(LED_BY)).collect();
    if leaders.len() < 2 {
        return Some(cases.to_vec());
    }
    let candidates = leaders.iter().filter(|leader| !leader.is_empty()).map(|leader| having(cases, LED_BY, leader));
    let has_all = |cases: &Vec<_>| axis.values.iter().all(|value| !having(cases, &axis.name, value).is_empty());
    candidates.filter(has_all).max_by_key(Vec::len)
}

/// Returns the beginning of a sentence about cases without a clear difference, such as `raft and zab tie`.
fn tie(cases: &[&Point<'_>], axis: &Axis) -> String {
    let names: Vec<String> = cases.iter().map(|case| words::name(&axis.name, case.at(&axis.name))).collect();
    let is_untold = cases.iter().any(|case| case.runs.len() < 2);
    let why = if is_untold { "cannot be told apart from one repetition" } else { "tie" };
    format!("{} {why}", words::and(&names))
}

/// Lists the figure of each case that has it, by their values on an axis.
fn by_axis<R>(
    figure: &str,
    axis: &Axis,
    cases: &[&Case<'_, R>],
    of: impl Fn(&Case<'_, R>) -> Option<String>,
) -> Option<String> {
    let figures = cases.iter().filter_map(|case| Some((case.at(&axis.name).to_owned(), of(case)?)));
    by_value(figure, axis, &figures.collect::<Vec<_>>())
}

/// Returns a sentence such as `Commands/s by transport: 412,000 with mem, 200,000 with tcp.`, shortened to a few values.
fn by_value(figure: &str, axis: &Axis, figures: &[(String, String)]) -> Option<String> {
    const MAX_VALUES: usize = 6;
    let last = figures.len().checked_sub(1).filter(|&last| last > 0)?;
    let step = figures.len().div_ceil(MAX_VALUES);
    let shown = figures.iter().enumerate().filter(|(place, _)| place % step == 0 || *place == last);
    let said: Vec<String> =
        shown.map(|(_, (value, figure))| format!("{figure} with {}", words::value(value))).collect();
    let title = match axis.name.as_str() {
        "commands" => "batch size".to_owned(),
        "outstanding" => "commands in flight".to_owned(),
        "reads" => "share of reads".to_owned(),
        name => name.replace('_', " "),
    };
    Some(format!("{figure} by {title}: {}.", said.join(", ")))
}
