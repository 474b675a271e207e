//! A window that is too small for the distances between replicas.

use quorumbench_config::spec::Point;
use quorumbench_config::text::thousands;

use crate::cluster::{EventKind, Measured};
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const WINDOW_LIMITED: WarningKind = warning(
    "window_limited",
    "batch.window is too small for a distant replica to keep up, or for a new leader to commit twice the load",
    "raise batch.window",
)
.raised_by(window_limited);

fn window_limited(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let protocol = point.cluster.protocol;
    if !point.has_links() || !protocol.has_leader() || protocol.is_baseline() || !protocol.info().uses_transports {
        return None;
    }
    slow_recovery(point, measured).or_else(|| far_follower(point, measured))
}

/// Warns if a leader that a fault brought about cannot commit twice the load with its window, and so is long at the backlog.
fn slow_recovery(point: &Point, measured: &Measured) -> Option<String> {
    let offered = measured.offered_per_s(point).filter(|_| !measured.faults.is_empty())?;
    let elected = measured.events.iter().filter(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
    let (round_trip, leader) =
        elected.map(|event| (point.quorum_round_trip(event.node.0 as usize, 1), event.node.0)).max()?;
    let commands = point.batch.window * point.batch.commands * usize::from(point.cluster.groups);
    let most = commands as f64 / round_trip.as_secs_f64();
    (most < 2.0 * offered).then(|| {
        format!(
            "as the leader, replica {leader} can commit at most {} commands/s, which slows the \
             recovery; raise batch.window",
            thousands(most)
        )
    })
}

/// Warns if a replica is so far from the first leader that it gets fewer slots than are committed.
fn far_follower(point: &Point, measured: &Measured) -> Option<String> {
    let leader = point.first_leader(0).filter(|_| !point.is_sharded())?;
    let followers = (0..point.cluster.replicas).filter(|&id| id != leader);
    let (round_trip, follower) = followers.map(|id| (point.round_trip(leader, id, 1), id)).max()?;
    let most = (FOLLOWER_WINDOWS * point.batch.window).min(FOLLOWER_SLOTS) as f64 / round_trip.as_secs_f64();
    let committed = measured.busiest.slots as f64 * 1e9 / measured.window_ns as f64 / f64::from(point.cluster.groups);
    (most < committed).then(|| {
        format!(
            "replica {follower} gets at most {} of {} slots per second, and falls behind; raise \
             batch.window",
            thousands(most),
            thousands(committed)
        )
    })
}

/// The most that a leader has in flight to one follower: the protocols' private `MAX_WINDOWS_SENT` and `MAX_SLOTS_SENT`.
const FOLLOWER_WINDOWS: usize = 8;
const FOLLOWER_SLOTS: usize = 1 << 17;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn a_window_that_keeps_a_far_replica_behind_is_named() {
        let config = "batch.commands = 1\nload.rate = 200\nnetwork.round_trips = 'a-b 1ms, a-c 200ms, b-c 200ms'";
        assert!(is_raised(&WINDOW_LIMITED, config, &["window=2"]));
        assert!(!is_raised(&WINDOW_LIMITED, config, &["window=32"]));
    }
}
