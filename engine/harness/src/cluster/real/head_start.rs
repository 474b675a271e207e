//! Lets a fresh cluster elect its leader as soon as it is connected.
//!
//! A protocol does not know when its peers are reachable, so it waits for a heartbeat before its first election. That is as long as
//! the load of a short repetition. Each replica's clock is therefore a heartbeat behind at first, and catches up shortly after all
//! its connections have opened. Protocols must bear such a jump anyway: it looks like a pause of their thread.

use quorumbench_config::spec::Point;
use quorumbench_protocols::{Nanos, NodeId, PeerSet};
use quorumbench_transports::{Clock, ConnectionChange};

/// The time by which a replica's clock is behind while the cluster starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeadStart {
    behind_ns: u64,
    /// Replicas to which no connection is open yet.
    missing: PeerSet,
    catches_up_at: Nanos,
}

/// Starts the clock of a point, early enough that a replica's can be behind.
pub fn clock(point: &Point) -> Clock {
    Clock::since(Clock::start().epoch_ns().saturating_sub(behind_ns(point)))
}

fn behind_ns(point: &Point) -> u64 {
    // The jump must not make a follower time out, nor shorten a lease that a fault could test.
    let is_harmless = 3 * point.cluster.heartbeat <= point.cluster.election_timeout && point.faults().is_empty();
    if point.runs_locally() && is_harmless { point.cluster.heartbeat.as_nanos() as u64 } else { 0 }
}

impl HeadStart {
    /// Returns the head start of a replica. It has none unless the cluster `is_starting`.
    pub(crate) fn of(point: &Point, id: NodeId, is_starting: bool) -> Self {
        let connected = if point.cluster.transport.has_sockets() { point.replica_nodes() } else { 0 };
        let is_peer = |peer: &NodeId| *peer != id && point.are_connected(id.0 as usize, peer.0 as usize);
        Self {
            behind_ns: if is_starting { behind_ns(point) } else { 0 },
            missing: PeerSet::first(connected).iter().filter(is_peer).collect(),
            catches_up_at: Nanos::NEVER,
        }
    }

    /// Converts a time of the point's clock to the replica's.
    pub(crate) fn local(self, now: Nanos) -> Nanos {
        Nanos(now.0.saturating_sub(self.behind_ns))
    }

    /// Converts a deadline of the replica to the point's clock.
    pub(crate) fn global(self, deadline: Nanos) -> Nanos {
        deadline.later(self.behind_ns)
    }

    /// Catches up after a turn, if all connections have been open for a moment, or the load `has_begun`.
    pub(crate) fn after_turn(&mut self, now: Nanos, changes: &[ConnectionChange], has_begun: bool) {
        if self.behind_ns == 0 {
            return;
        }
        for change in changes.iter().filter(|change| change.up) {
            self.missing = self.missing.without(change.peer);
        }
        if self.missing.is_empty() {
            self.catches_up_at = self.catches_up_at.min(now + SETTLING_NS);
        }
        if now >= self.catches_up_at || has_begun {
            self.behind_ns = 0;
        }
    }
}

/// Time for the other ends of the connections to open too, and for first votes to cross them.
const SETTLING_NS: u64 = 2_000_000;

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    const NOW: Nanos = Nanos(60_000_000);

    fn of(more: &str, is_starting: bool) -> HeadStart {
        let spec = Spec::parse(&format!("name = 'x'\ncluster.heartbeat = '50ms'\n{more}"), "x.toml", &[]);
        HeadStart::of(&spec.expect("a config").points()[0], NodeId(0), is_starting)
    }

    #[test]
    fn a_replica_catches_up_shortly_after_all_others_are_connected() {
        let mut start = of("", true);
        for peer in [1, 3, 2] {
            start.after_turn(NOW, &[ConnectionChange::new(NodeId(peer), true)], false);
            assert_eq!((start.local(NOW), start.global(Nanos(10_000_000))), (Nanos(10_000_000), NOW));
            assert_eq!(start.global(Nanos::NEVER), Nanos::NEVER);
        }
        start.after_turn(NOW + SETTLING_NS, &[], false);
        assert_eq!(start.local(NOW), NOW);
    }

    #[test]
    fn no_clock_is_behind_under_load_with_faults_or_with_a_tight_timeout() {
        let mut loaded = of("", true);
        loaded.after_turn(NOW, &[], true);
        let [tight, faulty] = ["cluster.election_timeout = '120ms'", "faults = [{ at = '1s', kind = 'kill' }]"];
        for start in [loaded, of("", false), of(tight, true), of(faulty, true)] {
            assert_eq!(start.local(NOW), NOW);
        }
    }
}
