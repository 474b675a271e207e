//! Elections that the config itself causes.

use quorumbench_protocols::NodeId;

use crate::cluster::{FaultReport, Outcome};
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::spec::Point;

pub(crate) const TIMEOUT_TOO_SHORT: WarningKind = warning("timeout_too_short",
        "by the config, a sync, a turn or a library's slot takes so long that cluster.election_timeout can expire without a fault",
        "raise cluster.election_timeout, or lower load.payload or batch.bytes").told("").raised_by(timeout_too_short);

/// Warns if one slot or one election takes longer than the election timeout.
fn timeout_too_short(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let short = point.short_timeout()?;
    let hit_leader = |fault: &FaultReport| fault.node.map(|id| id.0 as usize) == point.first_leader(0);
    let is_explained = measured.elections == 1 && matches!(&measured.outcome.faults[..], [only] if hit_leader(only));
    Some(if is_explained || measured.elections == 0 { short.text_without_elections() } else { short.to_string() })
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
        let config = "cost.command = '80ms'\nload.rate = 5";
        assert!(is_raised(&TIMEOUT_TOO_SHORT, config, &["election_timeout=60ms", "heartbeat=10ms"]));
        assert!(!is_raised(&TIMEOUT_TOO_SHORT, config, &["election_timeout=2s"]));
    }
}
