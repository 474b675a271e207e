//! Changes of the leader, and elections that the config itself causes.

use quorumbench_config::spec::Point;
use quorumbench_protocols::NodeId;

use crate::cluster::{Event, FaultReport, Measured};
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub const TIMEOUT_TOO_SHORT: WarningKind = warning(
    "timeout_too_short",
    "a timeout can expire without a fault: a sync, a turn or a library's slot outlasts cluster.election_timeout, or votes outlast \
     the timeout that the config sets for them",
    "raise that timeout, or lower load.payload or batch.bytes",
)
.told("")
.raised_by(timeout_too_short);

/// Warns if one slot or one election takes longer than the election timeout.
fn timeout_too_short(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let short = point.short_timeout()?;
    let hit_leader = |fault: &FaultReport| fault.node.map(|id| id.0 as usize) == point.first_leader(0);
    let is_explained = measured.elections == 1 && matches!(&measured.faults[..], [only] if hit_leader(only));
    Some(if is_explained || measured.elections == 0 { short.text_without_elections() } else { short.to_string() })
}

/// Returns whether a replica ever had to find a leader again, or a group had none at an end of the window.
pub(crate) fn has_lost_a_leader(point: &Point, measured: &Measured) -> bool {
    let [start, end] = groups_led(measured);
    let mut replicas = (0..).map(NodeId).zip(&measured.totals);
    start.min(end) < u32::from(point.cluster.groups)
        || replicas.any(|(id, stats)| stats.leader_changes > point.groups_of(id).len() as u64)
}

pub(crate) const LEADER_CHANGED: WarningKind = warning(
    "leader_changed",
    "the leader was lost in the measured window, or another replica took over",
    "without a fault, raise cluster.election_timeout",
)
.after(|fault| fault.leader_ns.is_some())
.raised_by(|repetition| no_leader(repetition).or_else(|| leader_changed(repetition)));

fn leader_changed(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    if point.cluster.protocol.is_leaderless() {
        return None;
    }
    let is_new_leader = |event: &Event| event.at_ns >= 0 && event.is_new_leader(&measured.events);
    let has_moved = measured.groups_led.iter().any(|[start, end]| end > start);
    // Behind a proxy, the terms of a system show an election, but not its winner.
    let has_elected = measured.system.as_ref().is_some_and(|report| {
        let is_measured = |at| report.window.is_some_and(|window| at >= window.from);
        point.is_attached() && report.elections.iter().skip(1).any(|election| is_measured(election.at))
    });
    (has_moved || has_elected || measured.events.iter().any(is_new_leader))
        .then(|| "the leader changed in the measured window".into())
}

fn no_leader(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let [start, end] = groups_led(measured);
    (!point.cluster.protocol.is_leaderless() && start > 0 && end == 0)
        .then(|| "the leader was lost, and there was no new one at the end of the window".into())
}

/// Returns the groups that had a leader when the window opened, and when it closed.
fn groups_led(measured: &Measured) -> [u32; 2] {
    [0, 1].map(|at| measured.groups_led.iter().map(|led| led[at]).sum())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn a_slot_that_takes_longer_than_the_timeout_is_named() {
        let config = "cost.command = '80ms'\nload.rate = 5";
        assert!(is_raised(&TIMEOUT_TOO_SHORT, config, &["election_timeout=60ms", "heartbeat=10ms"]));
        assert!(!is_raised(&TIMEOUT_TOO_SHORT, config, &["election_timeout=2s"]));
    }
}
