//! Answers for faults: the time without service, and the time until a new leader.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::cases::{Axis, Difference, Point, along, difference};
use super::words::{MAX_LINES, and, by_axis, capitalized, spread, time, title};
use crate::analysis::lists;
use crate::cluster::VotersUp;
use crate::results::{FaultLine, PointResult};
use crate::spec::ProtocolName;
use crate::text::thousands;

/// Returns the answer about each point's fault with the longest outage; `None` if no fault happened.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let mut happened = cases.to_vec();
    happened.retain(|case| case.runs.iter().flat_map(|run| &run.faults).any(|fault| fault.at_ns.is_some()));
    let faults = &happened.first()?.runs[0].faults;
    let is_slow = faults.iter().all(|fault| fault.kind.starts_with("slow"));
    let mut lines = if is_slow { slowed(&happened, axes, &faults.first()?.kind) } else { outage(&happened, axes)? };
    let best = *happened.iter().min_by(|a, b| compare(a, b))?;
    for axis in axes.iter().filter(|axis| axis.name != "protocol").take(2) {
        let line = along(best, &happened, axes, axis, |a, b| compare(b, a));
        lines.extend(by_axis("No service", axis, &line, |case| Some(length(case))));
    }
    if !is_slow
        && happened.iter().all(|case| case.runs.len() == 1)
        && happened.iter().any(|case| !goes_on(case) && !stays_out(case))
    {
        lines.truncate(MAX_LINES - 1);
        lines.push("Each point ran once, which tells little of an outage: election timeouts are random.".into());
    }
    Some(lines)
}

/// Puts an outage before the `lines` about splits or changes of membership, if another kind of fault caused the worst one.
pub(super) fn with_outage(lines: Vec<String>, cases: &[&Point<'_>], axes: &[Axis]) -> Vec<String> {
    let is_other = |fault: &FaultLine| fault.split.is_none() && fault.change_ns.is_none();
    let mut stopped = cases.to_vec();
    stopped.retain(|case| !goes_on(case) && case.runs[0].faults.get(worst(case)).is_some_and(is_other));
    outage(&stopped, axes).into_iter().flatten().take(1).chain(lines).collect()
}

/// Returns a sentence about the first run in which a fault waited until the end.
pub(super) fn never_began(runs: &[&PointResult]) -> Option<String> {
    let index = runs.iter().find_map(|run| run.faults.iter().position(|fault| fault.target.is_none()))?;
    Some(format!("Fault {} never began in some run: it waited for its target, or for an earlier fault.", index + 1))
}

/// Returns the median of a figure of the first fault.
fn median(case: &Point<'_>, of: fn(&FaultLine) -> Option<f64>) -> Option<f64> {
    case.median(|run| run.faults.first().and_then(of))
}

/// Returns the longest time without an answer to expect without faults: by random arrivals, or in a closed loop the
/// time of two successive answers.
fn usual_gap_ns(run: &PointResult) -> f64 {
    /// Number of runs of which one has a longer gap by chance.
    const RARE: f64 = 100.0;
    if run.offered_per_s.is_none() {
        return 2.0 * run.response_ns.p50 as f64;
    }
    let commands = run.commands.max(1) as f64;
    let mean = run.window_ns as f64 / commands;
    let is_random = run.axes.get("arrival").is_none_or(|arrival| arrival != "constant");
    mean * if is_random { (commands * RARE).ln() } else { 2.0 }
}

/// Returns the length of the outage that a fault caused; zero if service continued. A new leader always means an outage.
fn stopped_ns(run: &PointResult, fault: &FaultLine) -> Option<f64> {
    let gap = fault.gap_ns? as f64;
    Some(if fault.leader_ns.is_none() && gap <= usual_gap_ns(run) { 0.0 } else { gap })
}

/// Returns true if the outage lasted from the fault to the end of the window.
fn is_lasting(run: &PointResult, fault: &FaultLine) -> bool {
    let (Some(at), Some(stopped)) = (fault.at_ns, stopped_ns(run, fault)) else { return false };
    // Answers already on their way still arrive.
    stopped > 0.0 && fault.throughput_back_ns.is_none() && at as f64 + 1.01 * stopped >= run.window_ns as f64
}

/// Returns true if `holds` is true of the fault at this place in the config, in most repetitions.
fn mostly(case: &Point<'_>, place: usize, holds: impl Fn(&PointResult, &FaultLine) -> bool) -> bool {
    let holds = |run: &&&PointResult| run.faults.get(place).is_some_and(|fault| holds(run, fault));
    2 * case.runs.iter().filter(holds).count() > case.runs.len()
}

/// Returns the place in the config of the fault with the longest outage.
fn worst(case: &Point<'_>) -> usize {
    let count = case.runs.iter().map(|run| run.faults.len()).max().unwrap_or_default();
    let harm = |place: usize| {
        let stopped = case.median(|run| run.faults.get(place).and_then(|fault| stopped_ns(run, fault)));
        let gap = case.median(|run| Some(run.faults.get(place)?.gap_ns? as f64));
        (mostly(case, place, is_lasting), stopped.unwrap_or(-1.0), gap.unwrap_or(-1.0))
    };
    // `max_by` returns the last of equals, so the reversed order yields the first.
    (0..count).rev().max_by(|&a, &b| harm(a).partial_cmp(&harm(b)).unwrap_or(Ordering::Equal)).unwrap_or_default()
}

/// Returns a figure of the worst fault of each repetition that has it.
fn of_worst(case: &Point<'_>, of: fn(&FaultLine) -> Option<u64>) -> Vec<f64> {
    let worst = worst(case);
    case.each(|run| run.faults.get(worst).and_then(of).map(|figure| figure as f64))
}

fn gaps(case: &Point<'_>) -> Vec<f64> {
    of_worst(case, |fault| fault.gap_ns)
}

fn gap(case: &Point<'_>) -> f64 {
    lists::median(&gaps(case)).unwrap_or(f64::MAX)
}

fn leader(case: &Point<'_>) -> Option<f64> {
    lists::median(&of_worst(case, |fault| fault.leader_ns))
}

/// Returns true if no fault interrupted service.
fn goes_on(case: &Point<'_>) -> bool {
    mostly(case, worst(case), |run, fault| stopped_ns(run, fault) == Some(0.0))
}

/// Returns true if the outage lasted until the end of the run.
fn stays_out(case: &Point<'_>) -> bool {
    mostly(case, worst(case), is_lasting)
}

/// Compares two points by their outages; the less severe one comes first.
fn compare(one: &Point<'_>, other: &Point<'_>) -> Ordering {
    let rank = |case: &Point<'_>| (stays_out(case), !goes_on(case));
    rank(one).cmp(&rank(other)).then(gap(one).total_cmp(&gap(other)))
}

/// Formats the length of the worst outage for a list.
fn length(case: &Point<'_>) -> String {
    match time(gap(case)) {
        _ if goes_on(case) => "none".into(),
        gap if stays_out(case) => format!("{gap} up to the end"),
        gap => gap,
    }
}

/// Returns true if the replica hit by a fault was the leader at that time.
fn had_led(run: &PointResult, fault: &FaultLine) -> bool {
    let protocol = run.axes.get("protocol").and_then(|name| name.as_str()).and_then(ProtocolName::named);
    if protocol.is_some_and(ProtocolName::is_leaderless) {
        return false;
    }
    let elections = run.events.iter().filter(|event| event.kind == "leader" && Some(event.at_ns) <= fault.at_ns);
    let last = elections.max_by_key(|event| event.at_ns);
    last.is_some_and(|event| Some(event.node) == fault.target)
}

/// Describes the worst fault, and its position if there were several.
fn event(case: &Point<'_>) -> String {
    let worst = worst(case);
    let is_leader = leader(case).is_some() || mostly(case, worst, had_led);
    let whom = if is_leader { "the leader" } else { "a replica" };
    let faults = &case.runs[0].faults;
    let event = match faults.get(worst).map_or("", |fault| &fault.kind) {
        "kill" => format!("{whom} died"),
        "restart" => format!("{whom} restarted"),
        "pause" => format!("{whom} stood still"),
        "partition" => format!("{whom} was cut off"),
        "transfer" => "the leader handed over".to_owned(),
        kind => format!("a fault ({kind})"),
    };
    if faults.len() > 1 { format!("{event} (fault {} of {})", worst + 1, faults.len()) } else { event }
}

/// Ranks protocols by the longest time without a completed command, each at its best.
fn outage(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let protocols: BTreeSet<&str> = cases.iter().map(|case| case.at("protocol")).collect();
    let best = |protocol: &&str| {
        let own = cases.iter().copied().filter(|case| case.at("protocol") == *protocol && gap(case) < f64::MAX);
        own.min_by(|a, b| compare(a, b))
    };
    let mut ranked: Vec<&Point<'_>> = protocols.iter().filter_map(best).collect();
    ranked.sort_by(|a, b| compare(a, b));
    let first = *ranked.first()?;
    let (event, longest) = (event(first), format!("{}{}", time(gap(first)), spread(&gaps(first))));
    let minority = first.runs[0].faults.get(worst(first)).and_then(FaultLine::minority).filter(|_| !goes_on(first));
    let (begin, rest) = if let Some(VotersUp { up, of }) = minority {
        let service = if stays_out(first) {
            "service ended for good".into()
        } else {
            format!("there was no service for {longest}")
        };
        ("no majority:", format!("{up} of {of} replicas were up after {event}, and {service}"))
    } else if goes_on(first) {
        ("service", format!("went on after {event}: its longest gap, {longest}, is usual at this load"))
    } else if stays_out(first) {
        ("service", format!("did not come back after {event}: none for {longest}, up to the end"))
    } else {
        let until = leader(first).map(|ns| format!(", {} of it until a new leader", time(ns))).unwrap_or_default();
        ("no service", format!("for {longest} after {event}{until}"))
    };
    let holds_for_all =
        axes.is_empty() || minority.is_some() && axes.len() == 1 && ranked.len() > 1 && stays_out(first);
    let title = if holds_for_all { capitalized(begin) } else { format!("{}: {begin}", title(first, axes)) };
    let mut lines = vec![format!("{title} {rest}.")];
    let figure = |case: &&Point<'_>| format!("{} {}", case.at("protocol"), length(case));
    let is_tied = |case: &&&Point<'_>| {
        !goes_on(case) && !stays_out(case) && difference(&gaps(first), &gaps(case)) != Difference::Clear
    };
    let tied: Vec<String> = ranked.iter().filter(is_tied).map(|case| case.at("protocol").to_owned()).collect();
    if ranked.len() > 1 {
        let figures: Vec<String> = ranked.iter().map(figure).collect();
        let tie = if tied.len() > 1 { format!("; {} cannot be told apart", and(&tied)) } else { String::new() };
        lines.push(format!("No service by protocol: {}{tie}.", figures.join(", ")));
    }
    Some(lines)
}

/// Describes whether the cluster kept its throughput while a replica was slow, and how far that replica fell behind.
fn slowed(cases: &[&Point<'_>], axes: &[Axis], kind: &str) -> Vec<String> {
    let title = |case: &&Point<'_>| title(case, axes);
    let back = |case: &&Point<'_>| median(case, |fault| fault.throughput_back_ns.map(|ns| ns as f64));
    let (kept, others): (Vec<&Point<'_>>, Vec<&Point<'_>>) =
        cases.iter().partition(|case| back(case).is_some_and(|ns| ns <= 0.0));
    let (recovered, lost): (Vec<&Point<'_>>, Vec<&Point<'_>>) = others.iter().partition(|case| back(case).is_some());
    let names = |cases: &[&Point<'_>]| and(&cases.iter().map(title).collect::<Vec<_>>());
    let mut said: Vec<String> = Vec::new();
    said.extend((!kept.is_empty()).then(|| format!("{} kept it", names(&kept))));
    for case in &recovered {
        said.push(format!("{} had it back after {}", title(case), time(back(case).unwrap_or_default())));
    }
    said.extend((!lost.is_empty()).then(|| format!("{} lost more than a tenth of it", names(&lost))));
    let mut lines = vec![format!("Throughput {}: {}.", cause(kind), said.join("; "))];
    let lag = |case: &&Point<'_>| {
        let slots = median(case, |fault| fault.lag_slots.map(|slots| slots as f64))?;
        let grows = median(case, |fault| fault.lag_grows.map(|grows| f64::from(u8::from(grows))));
        let grows = grows.map_or("", |grows| if grows >= 0.5 { ", and still growing" } else { ", and bounded" });
        Some(format!("{} {} slots{grows}", title(case), thousands(slots)))
    };
    let lags: Vec<String> = cases.iter().filter_map(lag).collect();
    lines.extend((!lags.is_empty()).then(|| format!("The slow replica falls behind: {}.", lags.join("; "))));
    lines
}

fn cause(kind: &str) -> &'static str {
    match kind {
        "slow-disk" => "with a slow disk",
        "slow-link" => "with a slow link",
        _ => "with a slow replica",
    }
}
