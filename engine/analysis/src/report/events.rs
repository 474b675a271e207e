//! Elections and faults as the marks of a chart over time.

use std::collections::BTreeSet;

use quorumbench_config::fault_kinds::{FaultEffect, FaultName};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::{short_time_text, thousands};
use quorumbench_harness::cluster::{OBSERVED, StopOutcome};
use quorumbench_harness::results::{EventLine, FaultLine, PointRecord};

use super::document::Mark;
use crate::lists::listed;

/// Longest time between events of one kind that share a label.
const MAX_GAP_NS: u64 = 50_000_000;
/// Most replicas that a label names.
const MAX_NAMED: usize = 3;

/// Returns the events inside the window. Those that happen together have one text, such as `#0, #3 powered off`.
pub(super) fn marks(key: usize, repetition: usize, result: &PointRecord) -> Vec<Mark> {
    let inside = result.events.iter().filter(|event| (0..=result.window_ns.cast_signed()).contains(&event.at_ns));
    let events: Vec<(&EventLine, String)> = inside.map(|event| (event, verb(event, &result.faults))).collect();
    let together = events.chunk_by(|(earlier, one), (later, other)| {
        one == other && later.kind != "leader" && earlier.at_ns.abs_diff(later.at_ns) <= MAX_GAP_NS
    });
    let observed = result.faults.iter().filter(|fault| fault.kind == OBSERVED);
    let mut marks: Vec<Mark> = observed
        .map(|fault| Mark { x: fault.at_ns.unwrap_or(0) as f64 / 1e9, key, text: cost_text(fault), repetition })
        .collect();
    for events in together {
        let ids: BTreeSet<u32> = events.iter().map(|(event, _)| event.node).collect();
        let subject = if ids.len() > MAX_NAMED {
            format!("{} replicas", ids.len())
        } else {
            listed(ids, |id| format!("#{id}"), ", ")
        };
        marks.extend(events.iter().map(|(event, verb)| Mark {
            x: event.at_ns as f64 / 1e9,
            key,
            text: format!("{subject} {verb}"),
            repetition,
        }));
    }
    if result.faults.iter().any(|fault| fault.kind == OBSERVED) {
        marks.shared_sort_by_key(|mark| (mark.x * 1e9) as u64);
    }
    marks
}

/// Returns the label of a fault in a running cluster, which no event marks.
fn cost_text(fault: &FaultLine) -> String {
    let downtime = short_time_text(fault.gap_ns.unwrap_or(0) as f64);
    match fault.lost {
        Some(lost @ 1..) => format!("{downtime} down, {} lost", thousands(lost as f64)),
        _ => format!("{downtime} down"),
    }
}

fn verb(event: &EventLine, faults: &[FaultLine]) -> String {
    match event.kind.as_str() {
        "leader" => "leads".into(),
        "killed" if cause_of_death(event, faults) == Some(FaultName::PowerOff.name()) => "powered off".into(),
        "killed" if has_exited(event, faults) => "exited".into(),
        kind => kind.replace('-', " "),
    }
}

/// Returns whether a replica has ended by itself, after a graceful stop.
fn has_exited(event: &EventLine, faults: &[FaultLine]) -> bool {
    let earlier = faults.iter().filter(|fault| fault.target == Some(event.node) && fault.at_ns <= Some(event.at_ns));
    let stop = earlier.max_by_key(|fault| fault.at_ns).and_then(|fault| fault.stop);
    stop.is_some_and(|stop| stop.outcome != Some(StopOutcome::Killed))
}

/// Returns the kind of the fault that ended a replica, since all such faults store the same event.
fn cause_of_death<'a>(event: &EventLine, faults: &'a [FaultLine]) -> Option<&'a str> {
    let deadly = faults.iter().filter(|fault| fault.effect() == Some(FaultEffect::Crash));
    let distance = |fault: &&FaultLine| {
        (fault.at_ns.map_or(u64::MAX, |at_ns| at_ns.abs_diff(event.at_ns)), fault.target != Some(event.node))
    };
    deadly.min_by_key(distance).map(|fault| fault.kind.as_str())
}
