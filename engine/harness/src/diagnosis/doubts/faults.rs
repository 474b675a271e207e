//! The warnings that faults cause: a lost majority, an outage, less throughput.

use quorumbench_config::fault_kinds::{FaultEffect, FaultInfo, FaultName, FaultText};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::{joined, rate_text, time_text};
use quorumbench_node::measure::{MIN_WAIT_NS, Outage};
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use super::kind::Found;
use crate::cluster::OBSERVED;
use crate::results::{FaultLine, PointRecord};

pub(super) fn no_quorum(result: &PointRecord) -> Option<Found> {
    let lacking = result.faults.iter().enumerate().filter_map(|(index, fault)| {
        let effect = result.effects.get(index);
        let weighted = effect.and_then(|effect| effect.no_quorum).map(|voters| ("quorum".into(), voters));
        let flexible = fault.voters.filter(|_| effect.is_some_and(|it| it.outage.is_some())).and_then(|voters| {
            let (key, size) = unreachable_quorum(&result.axes, voters.up as u64)?;
            Some((format!("quorum for {key}={size}"), [voters.up, voters.of]))
        });
        let majority = fault.minority().map(|voters| ("majority".into(), [voters.up, voters.of]));
        Some((index, majority.or(weighted).or(flexible)?))
    });
    // Faults at the same time leave the same voters, and the last of them took the majority.
    let (index, (quorum, [up, of])) =
        lacking.min_by_key(|&(index, _)| (result.faults[index].at_ns, std::cmp::Reverse(index)))?;
    let group = result.effects.get(index).and_then(|effect| effect.group).map(|group| format!(" in group {group}"));
    let (group, after) = (group.unwrap_or_default(), event(result, index));
    let groups = result.effects.iter().map(|effect| effect.groups_without_quorum).max().filter(|&groups| groups > 1);
    let groups = groups.map(|groups| format!(", and up to {groups} groups had none")).unwrap_or_default();
    let were = if result.faults[index].effect() == Some(FaultEffect::Cut) { "were connected" } else { "were up" };
    Some(Found { size: None, text: format!("no {quorum}{group}: {up} of {of} voters {were} after {after}{groups}") })
}

/// Finds a fault that cost no service only because it spared the leader: the voters that it left could not elect another.
pub(super) fn no_election(result: &PointRecord) -> Option<Found> {
    let size = result.axes.get("phase1")?.as_u64()?;
    let left = result.faults.iter().enumerate().filter_map(|(index, fault)| Some((index, fault.voters?)));
    let (index, voters) = left.min_by_key(|&(index, voters)| (voters.up, std::cmp::Reverse(index)))?;
    let text = format!(
        "only {} of {} voters were up after {}, so with phase1={size} the service lasted only because the leader did",
        voters.up,
        voters.of,
        event(result, index)
    );
    (size > voters.up as u64 && no_quorum(result).is_none()).then_some(Found { size: None, text })
}

pub(super) fn lacks_quorum(line: &Json) -> Option<Found> {
    let count = |fault: &Json, key: &str| fault["voters"][key].as_u64();
    let is_minority = |fault: &Json| count(fault, "up").zip(count(fault, "of")).is_some_and(|(up, of)| 2 * up <= of);
    let is_too_few = |fault: &Json| unreachable_quorum(line["axes"].as_object()?, count(fault, "up")?);
    let lacks = |(index, fault): (usize, &Json)| {
        let effect = &line["effects"][index];
        is_minority(fault)
            || effect["no_quorum"].is_array()
            || effect["outage"].is_object() && is_too_few(fault).is_some()
    };
    line["faults"].as_array()?.iter().enumerate().any(lacks).then(|| Found { size: None, text: String::new() })
}

/// Returns the key and the size of a configured quorum that is larger than the number of replicas that are up.
fn unreachable_quorum(axes: &Map<String, Json>, up: u64) -> Option<(&'static str, u64)> {
    let sizes = ["phase2", "phase1", "write", "read"].map(|key| Some((key, axes.get(key)?.as_u64()?)));
    sizes.into_iter().flatten().find(|&(_, size)| size > up)
}

pub(super) fn lasting_outage(result: &PointRecord) -> Option<Found> {
    longest(result, outages(result).filter(|(_, outage)| outage.lasted), "downtime of")
}

pub(super) fn outage(result: &PointRecord) -> Option<Found> {
    longest(result, outages(result).filter(|(_, outage)| !outage.lasted), "downtime of")
}

/// Finds an outage that no fault began.
pub(super) fn other_outage(line: &Json) -> Option<Found> {
    let Outage { at_ns, length_ns, lasted, of } = Outage::deserialize(line.get("other_outage")?).ok()?;
    let whom = if of.is_empty() { of } else { format!(" for {of}") };
    let end = if lasted { ", until the run ended" } else { "" };
    let (length, at_s) = (time_text(length_ns as f64), at_ns as f64 / 1e9);
    let text = format!("downtime of {length}{whom}{end} (starting at {at_s:.2} s, and not caused by a fault)");
    Some(Found { size: Some(length_ns as f64), text })
}

pub(super) fn dead_client(result: &PointRecord) -> Option<Found> {
    let replicas = result.leaders.as_ref()?.start.len();
    let is_dead = |fault: &FaultLine| fault.kind == FaultName::Kill.name() && fault.target >= Some(replicas as u32);
    let text = "a client died, and the commands that it would have sent count as errors".into();
    (result.errors > 0 && result.faults.iter().any(is_dead)).then_some(Found { size: None, text })
}

pub(super) fn not_caught_up(line: &Json) -> Option<Found> {
    let is_behind = Metric::known("caught-up").rank_value(line)?.is_infinite();
    is_behind.then(|| Found { size: None, text: "a replica had not caught up when the run ended".into() })
}

/// Returns the outage that each fault began, with the fault's index.
fn outages(result: &PointRecord) -> impl Iterator<Item = (usize, Outage)> {
    let found = result.effects.iter().enumerate().filter_map(|(index, effect)| Some((index, effect.outage.clone()?)));
    let found: Vec<_> = found.collect();
    let gap = longest_gap(result).filter(|_| found.is_empty());
    found.into_iter().chain(gap)
}

pub(super) fn cut_off(result: &PointRecord) -> Option<Found> {
    let outages = result.effects.iter().enumerate().filter_map(|(split, effect)| {
        let outage = effect.cut_off.clone()?;
        // A later fault may have begun the outage, on a side that had service.
        let began =
            |index: &usize| result.faults[*index].at_ns.filter(|&at| at <= (outage.at_ns + MIN_WAIT_NS).cast_signed());
        let cause =
            (0..result.faults.len()).filter(|index| began(index) > result.faults[split].at_ns).max_by_key(began);
        // Sides are made of clients, so their number says nothing new.
        let of = if outage.of.starts_with("writes") { "writes".into() } else { String::new() };
        Some((cause.unwrap_or(split), Outage { of, ..outage }))
    });
    longest(result, outages, "on the small side, downtime of")
}

/// Finds throughput that fell, unless commands were left unanswered anyway.
pub(super) fn fell(result: &PointRecord) -> Option<Found> {
    let is_told = result.offered_per_s.is_some() && result.errors + result.shed > 0;
    let fallen = result.effects.iter().enumerate().filter(|(_, effect)| effect.fell && !is_told);
    let rates = fallen.filter_map(|(index, effect)| Some((index, effect.expected_per_s?, effect.completed_per_s?)));
    let (index, from, to) = rates.min_by(|a, b| a.2.total_cmp(&b.2))?;
    let (expected, completed, after) = (rate_text(from), rate_text(to), event(result, index));
    let text = if result.faults.iter().any(|fault| fault.effect() == Some(FaultEffect::Load)) {
        format!("only {completed} of {expected} commands/s completed after {after}")
    } else {
        format!("throughput fell from {expected} to {completed} commands/s after {after}")
    };
    Some(Found { size: Some(1.0 - to / from), text })
}

/// Finds a p99 that stayed well above its usual value, although the service came back after the last fault.
pub(super) fn stays_slow(result: &PointRecord) -> Option<Found> {
    const MIN_RISE: f64 = 1.3;
    // A real machine's p99 drifts by less.
    const MIN_RISE_NS: f64 = 2e6;
    if result.is_overloaded() || result.errors > 0 {
        return None;
    }
    let P99AcrossFaults { last_fault, before_ns, after_ns } = result.p99_across_faults()?;
    let lowest_ns = after_ns.into_iter().reduce(f64::min)?;
    let [lowest, before] = [lowest_ns, before_ns].map(time_text);
    let text = format!("p99 stayed at {lowest} or more after {}, and was {before} before", event(result, last_fault));
    let has_risen = lowest_ns > MIN_RISE * before_ns && lowest_ns > before_ns + MIN_RISE_NS;
    has_risen.then_some(Found { size: Some(lowest_ns), text })
}

/// The tail latency before the first fault of a repetition, and after the last.
#[derive(Debug)]
struct P99AcrossFaults {
    last_fault: usize,
    before_ns: f64,
    /// The p99 of each interval in the second half of the time after the last fault and its outage, when the backlog has drained.
    after_ns: Vec<f64>,
}

impl PointRecord {
    /// Returns `None` without faults, and if the service never came back.
    fn p99_across_faults(&self) -> Option<P99AcrossFaults> {
        let (last_fault, fault) = self.faults.iter().enumerate().max_by_key(|(_, fault)| fault.at_ns)?;
        let (effect, steps) = (self.effects.get(last_fault).filter(|it| !it.has_lasted())?, self.timeline.as_ref()?);
        let outage_end_ns = effect.outage.as_ref().map_or(0, |outage| outage.at_ns + outage.length_ns);
        let back_ns = outage_end_ns.max(fault.until_ns.or(fault.at_ns)?.max(0).cast_unsigned());
        // A window closes soon after the backlog has drained, so that its second half may still have most of it.
        let drained_ns = fault.p99_back_ns.map_or(0, |ns| ns.saturating_add_signed(fault.at_ns.unwrap_or(0)));
        let from_ns = back_ns.midpoint(self.window_ns);
        let undrained = steps.until_ns.partition_point(|&until_ns| until_ns < drained_ns) + usize::from(drained_ns > 0);
        let intervals = steps.until_ns.iter().zip(&steps.p99_ns).skip(undrained);
        let late = intervals.filter(|&(&until_ns, _)| until_ns > from_ns);
        let after_ns = late.filter_map(|(_, &p99_ns)| Some(p99_ns? as f64)).collect();
        Some(P99AcrossFaults { last_fault, before_ns: effect.usual_p99_ns? as f64, after_ns })
    }
}

/// Finds a fault that never began, or a change of members that never ended.
pub(super) fn unfinished(result: &PointRecord) -> Option<Found> {
    let text = |(fault, number): (&FaultLine, usize)| match (fault.at_ns, fault.until_ns) {
        (None, _) => Some(format!("fault {number} never began: it waited for its target, or for an earlier fault")),
        (_, None) if fault.effect() == Some(FaultEffect::Membership) => {
            Some(format!("the membership change (fault {number}) never finished"))
        }
        _ => None,
    };
    result.faults.iter().zip(1..).find_map(text).map(|text| Found { size: None, text })
}

/// Describes the longest of the outages that each fault began, and lists the next ones.
fn longest(result: &PointRecord, outages: impl IntoIterator<Item = (usize, Outage)>, head: &str) -> Option<Found> {
    const MAX_OTHERS: usize = 4;
    let mut outages = Vec::from_iter(outages);
    outages.shared_sort_by_key(|(_, outage)| std::cmp::Reverse(outage.length_ns));
    let ((index, worst), others) = outages.split_first()?;
    let length = |outage: &Outage| time_text(outage.length_ns as f64);
    let said =
        others.iter().take(MAX_OTHERS).map(|(index, outage)| format!("{} after fault {}", length(outage), index + 1));
    let more = (others.len() > MAX_OTHERS).then(|| format!("after {} more", others.len() - MAX_OTHERS));
    let others = joined(&said.chain(more).collect::<Vec<_>>(), "and");
    let others = if others.is_empty() { others } else { format!(", and of {others}") };
    let whom = if worst.of.is_empty() { String::new() } else { format!(" for {}", worst.of) };
    let end = match () {
        () if worst.lasted => ", until the run ended,",
        () if result.effects.get(*index).is_some_and(|it| it.ended_by_restart) => {
            ", until its restart and without a failover,"
        }
        () => "",
    };
    let ahead_ns = result.faults[*index].at_ns.unwrap_or_default() as f64 - worst.at_ns as f64;
    let usual_ns = (MIN_WAIT_NS + result.response_ns.p50) as f64 + usual_gap_ns(result);
    let when = if ahead_ns > usual_ns {
        "starting before".into()
    } else if -ahead_ns > usual_ns.max(worst.length_ns as f64) {
        format!("starting {} after", time_text(-ahead_ns))
    } else {
        "after".into()
    };
    let text = format!("{head} {}{whom}{end} {when} {}{others}", length(worst), event(result, *index));
    Some(Found { size: Some(worst.length_ns as f64), text })
}

/// Returns the longest gap between any two answers as the outage of its fault, if chance does not explain it. Lines of older
/// versions have no other sign of an outage, and neither has a run whose clients are all dead.
fn longest_gap(result: &PointRecord) -> Option<(usize, Outage)> {
    let length_ns = result.faults.iter().filter_map(|fault| fault.gap_ns).max()?;
    let index = result.faults.iter().position(|fault| fault.gap_ns == Some(length_ns))?;
    let at_ns = result.faults[index].at_ns?.max(0).cast_unsigned();
    let outage =
        Outage { at_ns, length_ns, lasted: at_ns.saturating_add(length_ns) >= result.window_ns, of: String::new() };
    let usual_ns = result.effects.get(index).map_or(0, |effect| effect.usual_wait_ns);
    (length_ns >= MIN_WAIT_NS.max(usual_ns) && length_ns as f64 > usual_gap_ns(result)).then_some((index, outage))
}

/// Returns twice the longest gap between answers that needs no fault.
fn usual_gap_ns(result: &PointRecord) -> f64 {
    let commands = result.commands.max(1) as f64;
    // Random arrivals have a longer gap in one run of a hundred. A closed loop waits for two answers at most.
    let by_chance = result.window_ns as f64 / commands * (100.0 * commands).ln();
    2.0 * result.offered_per_s.map_or(2.0 * result.response_ns.p50 as f64, |_| by_chance)
}

/// Describes a fault, with its number if there are several.
fn event(result: &PointRecord, index: usize) -> String {
    let event = fault_text(result, index);
    if result.faults.len() > 1 { format!("{event} (fault {} of {})", index + 1, result.faults.len()) } else { event }
}

/// Describes a fault by the role that its target had when it began.
pub fn fault_text(result: &PointRecord, index: usize) -> String {
    let fault = &result.faults[index];
    let elections = result.events.iter().filter(|event| event.kind == "leader" && Some(event.at_ns) <= fault.at_ns);
    let leader = elections.max_by_key(|event| event.at_ns).map(|event| event.node);
    let replicas = result.leaders.as_ref().map_or(usize::MAX, |leaders| leaders.start.len());
    let subject = result.effects.get(index).map_or("", |effect| &effect.subject);
    let whom = match fault.target {
        _ if !subject.is_empty() => subject,
        Some(target) if target as usize >= replicas => "a client",
        target if target != leader || result.leaders_if_led().is_none() => "a replica",
        _ if ["", "1"].contains(&&*result.axis("groups")) && !result.chosen.contains_key("groups") => "the leader",
        _ => "a leader",
    };
    match FaultInfo::named(&fault.kind).map(|info| (info.effect, info.text)) {
        Some((FaultEffect::Cut, _)) if whom.starts_with("each link") => {
            whom.replacen("each link", "the links", 1) + " were cut"
        }
        Some((_, FaultText::Verb(verb))) => format!("{whom} {verb}"),
        Some((_, FaultText::OfPart(part, verb))) if subject.is_empty() => format!("{whom}'s {part} {verb}"),
        Some((_, FaultText::OfPart(part, verb))) => format!("the {part} of {whom} {verb}"),
        Some((_, FaultText::Fixed(text))) => text.to_owned(),
        None if fault.kind == OBSERVED => whom.to_owned(),
        None => format!("the fault {}", fault.kind),
    }
}
