//! Elections that the config itself causes.

use std::time::Duration;

use quorumbench_protocols::NodeId;

use crate::cluster::{FaultReport, Measured, Outcome};
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::spec::{Point, ShortTimeout};

pub(crate) const TIMEOUT_TOO_SHORT: WarningKind = warning("timeout_too_short",
        "one slot takes so long to send or to process, or a vote so long to sync, that cluster.election_timeout can expire without a fault",
        "raise cluster.election_timeout, or lower load.payload or batch.bytes").told("").raised_by(timeout_too_short);

/// Warns if one slot or one election takes longer than the election timeout.
fn timeout_too_short(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let of_config = short_timeout(point, &measured.outcome);
    let short = of_config.or_else(|| explain_false_alarm(point, measured))?;
    let hit_leader = |fault: &FaultReport| fault.node.map(|id| id.0 as usize) == point.first_leader(0);
    let is_explained = measured.elections == 1 && matches!(&measured.outcome.faults[..], [only] if hit_leader(only));
    let is_quiet = measured.elections + measured.peer_traffic.reroutes == 0;
    let text = match () {
        () if is_explained || is_quiet => short.text_without_elections(),
        () if of_config.is_none() && measured.peer_traffic.reroutes > 0 => {
            format!("{short}; a leader bypasses a relay after a third of the timeout")
        }
        () => short.to_string(),
    };
    Some(text)
}

/// Finds the cause of an election or a reroute in a point without faults.
fn explain_false_alarm(point: &Point, measured: &Measured) -> Option<ShortTimeout> {
    if !measured.outcome.faults.is_empty() {
        return None;
    }
    // A sync takes longer than the disk's latency if much has been written since the last one.
    let sync = Duration::from_nanos(measured.longest_sync_ns);
    if measured.peer_traffic.reroutes > 0 {
        // A leader bypasses a relay after a third of the timeout.
        return point.timeout_at_worst(3).or_else(|| point.timeout_in_write(sync, 3));
    }
    if measured.elections > 0 { point.timeout_in_write(sync, 1) } else { None }
}

pub(crate) fn short_timeout(point: &Point, outcome: &Outcome) -> Option<ShortTimeout> {
    if outcome.faults.is_empty() && !has_lost_a_leader(point, outcome) {
        let commands = outcome.busiest.commands.div_ceil(outcome.busiest.slots.max(1));
        return point.timeout_in_slot(commands.max(1) as usize);
    }
    // The commands that have waited for a leader fill its batches.
    let of_slot = |commands| point.timeout_in_slot(commands);
    let in_slot = of_slot(1).or_else(|| of_slot(point.max_slot_commands()));
    let certain = in_slot.or_else(|| point.timeout_in_sync(1.0)).or_else(|| point.timeout_in_election());
    let at_worst =
        || point.timeout_in_large_slot().or_else(|| point.timeout_at_worst(1)).or_else(|| point.timeout_in_rotation());
    if outcome.faults.is_empty() { certain.or_else(at_worst) } else { certain }
}

/// Returns whether a replica ever had to find a leader again, or a group had none at an end of the window.
pub(crate) fn has_lost_a_leader(point: &Point, outcome: &Outcome) -> bool {
    let groups_led = |at: usize| outcome.groups_led.iter().map(|led| led[at]).sum::<u32>();
    let mut replicas = (0..).map(NodeId).zip(&outcome.totals);
    groups_led(0).min(groups_led(1)) < u32::from(point.cluster.groups)
        || replicas.any(|(id, stats)| stats.leader_changes > point.groups_of(id).len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn a_slot_that_takes_longer_than_the_timeout_is_named() {
        let config = "network.nic = '16Mbit'\nload = { rate = 5, payload = '100KB' }";
        assert!(is_raised(&TIMEOUT_TOO_SHORT, config, &["election_timeout=60ms", "heartbeat=10ms"]));
        assert!(!is_raised(&TIMEOUT_TOO_SHORT, config, &["election_timeout=2s"]));
    }
}
