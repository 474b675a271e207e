//! Linearizable reads at followers and observers (Ongaro's thesis, section 6.4). A follower asks its leader for a read
//! index, which the leader confirms as for a read of its own, and serves its reads once it has delivered that slot.

use std::ops::Range;

use crate::io::{Config, Outbox, ReadMode};
use crate::mutant::{Mutant, Switch};
use crate::prng::Prng;
use crate::reads::Reads;
use crate::wire::{LIMIT, Nanos, NodeId, Slot};

/// Reads that wait for a read index. Each request has a ticket, and its answer holds for all reads that came before the
/// request was sent, whichever leader gives it.
#[derive(Clone, Debug)]
pub(crate) struct FollowerReads {
    reads: Reads,
    /// Tickets sent so far. They begin at random, so that an answer from before a restart matches none.
    tickets: Range<u64>,
    /// Set while a pending read may not rely on a lease.
    needs_quorum: bool,
    asked_at: Nanos,
    heartbeat: u64,
    seed: u64,
    mutant: Switch,
}

/// A request for a read index that is to be sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndexRequest {
    pub(crate) leader: NodeId,
    pub(crate) ticket: u64,
    /// Set if the leader may answer under its lease.
    pub(crate) lease: bool,
}

impl FollowerReads {
    /// Returns `None` unless [`Config::follower_reads`] is set.
    pub(crate) fn new(config: &Config, seed: u64) -> Option<Box<Self>> {
        config.follower_reads.then(|| {
            Box::new(Self {
                reads: Reads::default(),
                tickets: 0..0,
                needs_quorum: false,
                asked_at: Nanos::ZERO,
                heartbeat: config.heartbeat.0,
                seed,
                mutant: config.mutant,
            })
        })
    }

    /// Takes a read on a node that does not lead, and has delivered the log up to `delivered`.
    pub(crate) fn take(&mut self, id: u64, mode: ReadMode, delivered: Slot, out: &mut Outbox) {
        self.needs_quorum = mode == ReadMode::Index || self.needs_quorum && !self.reads.is_empty();
        // Tickets outlast terms, so all reads are of the same one.
        self.reads.take(id, mode, delivered, Some(0), out);
    }

    /// Handles a leader's answer.
    pub(crate) fn on_index(&mut self, ticket: u64, slot: Slot, out: &mut Outbox) {
        if self.tickets.contains(&ticket) {
            self.reads.confirm_at(if self.mutant.is(Mutant::Q8) { u64::MAX } else { ticket }, slot, out);
        }
    }

    /// Returns one request for all reads since the last flush, or for those that have waited for a heartbeat. Refuses all
    /// reads if this node follows no `leader`.
    pub(crate) fn flush(&mut self, now: Nanos, leader: Option<NodeId>, out: &mut Outbox) -> Option<IndexRequest> {
        let Some(leader) = leader.filter(|_| !self.reads.is_empty()) else {
            self.reads.refuse_all(out);
            return None;
        };
        if self.tickets.is_empty() {
            let first = Prng::new(self.seed).fork(now.0).below(LIMIT / 2);
            self.tickets = first..first;
        }
        let ticket = self.tickets.end;
        if !self.reads.index(Slot::ZERO, ticket, false, out) && now < self.asked_at.later(self.heartbeat) {
            return None;
        }
        self.tickets.end += 1;
        self.asked_at = now;
        Some(IndexRequest { leader, ticket, lease: !self.needs_quorum })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{ReadAnswer, ReadOutcome};

    const LEADER: Option<NodeId> = Some(NodeId(0));

    fn follower() -> (Box<FollowerReads>, Outbox) {
        let config = Config { follower_reads: true, heartbeat: Nanos(100), ..Config::new(NodeId(1), 3) };
        (FollowerReads::new(&config, 1).expect("switched on"), Outbox::default())
    }

    /// Takes a read whose id is the time, and returns its request.
    fn ask(reads: &mut FollowerReads, now: u64, mode: ReadMode, out: &mut Outbox) -> IndexRequest {
        reads.take(now, mode, Slot::ZERO, out);
        reads.flush(Nanos(now), LEADER, out).expect("a request")
    }

    #[test]
    fn an_answer_serves_only_reads_that_came_before_its_request() {
        let (mut reads, mut out) = follower();
        let [_, second, _] = [1, 2, 3].map(|now| ask(&mut reads, now, ReadMode::Index, &mut out));
        reads.on_index(second.ticket, Slot(7), &mut out);
        assert_eq!(out.reads, [1, 2].map(|id| ReadAnswer { id, outcome: ReadOutcome::At(Slot(7)) }));
    }

    #[test]
    fn an_answer_from_before_a_restart_serves_no_read() {
        let (mut reads, mut out) = follower();
        let old = ask(&mut follower().0, 1, ReadMode::Index, &mut out);
        ask(&mut reads, 2, ReadMode::Index, &mut out);
        reads.on_index(old.ticket, Slot(7), &mut out);
        assert_eq!(out.reads, []);
    }

    #[test]
    fn a_request_is_repeated_after_a_heartbeat_and_refused_without_a_leader() {
        let (mut reads, mut out) = follower();
        ask(&mut reads, 1, ReadMode::Index, &mut out);
        assert_eq!([100, 101].map(|now| reads.flush(Nanos(now), LEADER, &mut out).is_some()), [false, true]);
        reads.flush(Nanos(102), None, &mut out);
        assert_eq!(out.reads, [ReadAnswer { id: 1, outcome: ReadOutcome::Refused }]);
    }

    #[test]
    fn no_lease_is_asked_for_while_an_index_read_waits() {
        let (mut reads, mut out) = follower();
        let modes = [ReadMode::Lease, ReadMode::Index, ReadMode::Lease];
        assert_eq!(modes.map(|mode| ask(&mut reads, 1, mode, &mut out).lease), [true, false, false]);
    }
}
