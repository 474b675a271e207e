//! The leader: takes batches, sends them to its followers, and commits those that a majority holds.

use std::collections::VecDeque;

use super::membership::RaftMembers;
use super::message::{Accept, Append, Chunk, Message, Probe, Received, Reject};
use super::progress::{AfterReject, Progress};
use super::replica::Replica;
use crate::burst::Burst;
use crate::handover::Handover;
use crate::io::{DeliveryKind, Outbox};
use crate::log::Entry;
use crate::mutant::Mutant;
use crate::quorum::{self, Recount};
use crate::reads::{Granted, Lease, Reads};
use crate::settings::CommitNotice;
use crate::transfer::Part;
use crate::window::last_of_flush;
use crate::wire::{Head, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Leader {
    /// Progress of the followers by node id; this node's own entry is not used.
    pub(super) progress: Vec<Progress>,
    /// Nodes that get a probe in the next flush.
    due: PeerSet,
    /// Nodes that lack trimmed slots, and wait for a snapshot that is recent enough.
    lacking: PeerSet,
    /// Nodes to which a snapshot is being sent.
    installing: PeerSet,
    /// Number of flushes that sent probes. Answers name their round, and linearizable reads wait for them.
    round: u64,
    lease: Lease,
    recount: Recount,
    heartbeat_at: Nanos,
    handover: Handover,
    /// Buffer for computing majorities.
    sorted: Vec<u64>,
}

impl Leader {
    /// Starts the term with a no-op: older slots can be committed only together with one of this term (paper, sections
    /// 5.4.2 and 8).
    pub(super) fn new(replica: &mut Replica, now: Nanos, out: &mut Outbox) -> Self {
        let last = replica.log.last();
        let slots = replica.members.all().end();
        let leader = Self {
            progress: (0..slots).map(|_| Progress::new(replica.window, last, now)).collect(),
            due: PeerSet::EMPTY,
            lacking: PeerSet::EMPTY,
            installing: PeerSet::EMPTY,
            round: 0,
            lease: Lease::new(replica.timer.lease(), replica.clock_drift),
            recount: Recount::new(),
            heartbeat_at: now.later(replica.heartbeat),
            handover: Handover::default(),
            sorted: Vec::with_capacity(slots),
        };
        if !replica.mutant.is(Mutant::Q5) {
            write(replica, DeliveryKind::Noop, &Payload::EMPTY, out);
        }
        leader
    }

    #[inline(always)]
    pub(super) fn on_submit(&self, replica: &mut Replica, body: Payload, out: &mut Outbox) {
        if self.room(replica) > 0 {
            replica.write_batch(next_head(replica, DeliveryKind::Batch), body, out);
        }
    }

    pub(super) fn on_burst(&self, replica: &mut Replica, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        // The first slot of a term has another previous term than those after it.
        if replica.log.last_stamp() != replica.term {
            return;
        }
        let head = next_head(replica, DeliveryKind::Batch);
        if let Some(burst) = Burst::of_batches(batches, self.room(replica), head, Append::STEPS) {
            replica.write_burst(burst, out);
        }
    }

    /// Number of further batches that fit in the window. Zero during a handover, or the target would never catch up
    /// (thesis, section 3.10).
    pub(super) fn room(&self, replica: &Replica) -> usize {
        let in_flight = replica.log.last().saturating_since(replica.committed);
        if self.handover.is_under_way() { 0 } else { (replica.window as u64).saturating_sub(in_flight) as usize }
    }

    pub(super) fn on_accept(
        &mut self,
        replica: &Replica,
        now: Nanos,
        from: NodeId,
        accept: &Accept,
    ) -> Result<(), &'static str> {
        if accept.received > replica.log.last() {
            return Err("the acknowledged slot was never sent");
        }
        if accept.round > self.round {
            return Err("the answered probe was never sent");
        }
        let progress = &mut self.progress[from.0 as usize];
        progress.heard_at = now;
        progress.on_accept(accept, replica.window);
        self.recount.due = true;
        Ok(())
    }

    pub(super) fn on_reject(
        &mut self,
        replica: &Replica,
        now: Nanos,
        from: NodeId,
        reject: &Reject,
    ) -> Result<(), &'static str> {
        if reject.prev > replica.log.last() {
            return Err("the rejected slot was never sent");
        }
        if reject.round > self.round {
            return Err("the answered probe was never sent");
        }
        let progress = &mut self.progress[from.0 as usize];
        progress.heard_at = now;
        match progress.on_reject(reject, &replica.log, self.round, replica.mutant) {
            AfterReject::Wait => {}
            AfterReject::Probe => self.due = self.due.with(from),
            AfterReject::Install => self.lacking = self.lacking.with(from),
        }
        Ok(())
    }

    pub(super) fn on_received(&mut self, now: Nanos, from: NodeId, received: &Received) -> Result<(), &'static str> {
        let progress = &mut self.progress[from.0 as usize];
        progress.on_received(received)?;
        progress.heard_at = now;
        Ok(())
    }

    /// Returns whether a follower needs a newer snapshot than this node has.
    pub(super) fn wants_snapshot(&self, replica: &Replica) -> bool {
        !self.lacking.is_empty() && replica.snapshots.takes(replica.delivered)
    }

    /// Starts a transfer of leadership (thesis, section 3.10). Repeating the request changes nothing.
    pub(super) fn on_transfer(&mut self, replica: &Replica, now: Nanos, target: NodeId) {
        let flag_stays = replica.mutant.is(Mutant::R18);
        let until = if flag_stays { Nanos::NEVER } else { now.later(replica.timer.shortest()) };
        if replica.members.voters.without(replica.id).contains(target)
            && self.handover.begin(target, until)
            && !replica.mutant.is(Mutant::R13d)
        {
            self.lease.end();
        }
    }

    /// Handles a heartbeat and its checks. Returns whether the node still leads.
    #[must_use]
    pub(super) fn on_timeout(&mut self, replica: &Replica, now: Nanos) -> bool {
        self.handover.expire(now);
        if now < self.heartbeat_at {
            return true;
        }
        self.heartbeat_at = now.later(replica.heartbeat);
        self.due = replica.peers;
        self.handover.on_heartbeat();
        self.resume_snapshots(replica, now);
        self.hears_majority(replica, now)
    }

    /// Resumes the transfers of snapshots. A follower that is no longer heard gets none, so that the log need not be kept
    /// for it.
    fn resume_snapshots(&mut self, replica: &Replica, now: Nanos) {
        for id in (self.lacking | self.installing).iter() {
            let progress = &mut self.progress[id.0 as usize];
            if !replica.peers.contains(id) || now.saturating_since(progress.heard_at) > replica.timer.shortest() {
                self.lacking = self.lacking.without(id);
                if progress.transfer().is_some() {
                    progress.fall_behind(replica.log.trimmed(), self.round + 1);
                }
            } else if let Some(transfer) = progress.transfer() {
                transfer.on_heartbeat();
            }
        }
    }

    /// Returns whether a majority was heard lately. Otherwise the leader must step down, so that clients look elsewhere
    /// (thesis, section 6.2), and so that followers which hear it, but not each other, are not held back by it.
    fn hears_majority(&self, replica: &Replica, now: Nanos) -> bool {
        let heard = |id: &NodeId| {
            *id == replica.id || now.saturating_since(self.progress[id.0 as usize].heard_at) <= replica.timer.shortest()
        };
        let members = replica.electorate();
        let heard: PeerSet = (members.voters | members.outgoing).iter().filter(heard).collect();
        let is_content = replica.mutant.is(Mutant::R14c) && heard.len() > 1;
        is_content || replica.mutant.is(Mutant::R14b) || members.is_majority(heard)
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.heartbeat_at.min(self.handover.until())
    }

    /// Returns whether the node still leads.
    #[must_use]
    pub(super) fn flush(&mut self, replica: &mut Replica, reads: &mut Reads, now: Nanos, out: &mut Outbox) -> bool {
        let committed = replica.committed;
        self.advance_commit(replica);
        let leads = self.conclude(replica, now, out);
        if !reads.is_empty() {
            self.serve(replica, reads, now, out);
        }
        let told = self.replicate(replica, out) | self.due;
        if replica.commit_notice == CommitNotice::Immediate && replica.committed > committed {
            self.announce_commit(replica, replica.peers.minus(told), out);
        }
        self.send_snapshots(replica, out);
        self.probe(replica, now, out);
        self.hand_over(replica, out);
        leads
    }

    pub(super) fn hands_over(&self) -> bool {
        self.handover.is_under_way()
    }

    /// Applies a changed membership: drops the state of removed nodes, and has majorities computed anew.
    pub(super) fn forget_others(&mut self, peers: PeerSet) {
        self.recount.due = true;
        for set in [&mut self.due, &mut self.lacking, &mut self.installing] {
            *set = set.iter().filter(|&id| peers.contains(id)).collect();
        }
        self.handover.retain(|target| peers.contains(target));
    }

    /// Commits what a majority holds durably; this node counts only up to the durable end of its own journal. Only a slot
    /// of this term is committed by counting, and the slots before it with it (paper, section 5.4.2, figure 8).
    fn advance_commit(&mut self, replica: &mut Replica) {
        if !self.recount.take(self.matched(replica, replica.id)) {
            return;
        }
        let reached = Slot(self.by_majority(replica, |leader, id| leader.matched(replica, id).0));
        let of_this_term = replica.log.stamp(reached) == Some(replica.term) || replica.mutant.is(Mutant::R1);
        if reached > replica.committed && of_this_term {
            replica.committed = reached;
        }
        let RaftMembers { outgoing, learners, .. } = replica.members;
        let slowest = if outgoing.is_empty() && learners.is_empty() {
            Slot(self.sorted[0])
        } else {
            replica.members.all().iter().map(|id| self.matched(replica, id)).min().unwrap_or(Slot::ZERO)
        };
        replica.snapshots.agree(slowest.min(replica.committed));
    }

    /// Serves reads (thesis, section 6.4). Those that came since the last flush share a round of probes, sent in this
    /// flush, and are served once a majority has answered it. All wait until the term's no-op is committed.
    fn serve(&mut self, replica: &Replica, reads: &mut Reads, now: Nanos, out: &mut Outbox) {
        reads.enter(replica.term, out);
        if !replica.has_committed_in_term() && !replica.mutant.is(Mutant::R13b) {
            return;
        }
        let confirmed = self.confirmed(replica);
        let leased = reads.wants_lease() && self.leased(replica, now, confirmed);
        let any_answer = replica.mutant.is(Mutant::R13c);
        let round = if any_answer { confirmed.saturating_add(1).min(self.round + 1) } else { self.round + 1 };
        if reads.index(replica.committed, round, leased, out) {
            self.due = self.due | (replica.members.voters | replica.members.outgoing).without(replica.id);
        }
        reads.confirm(if replica.mutant.is(Mutant::R13a) { u64::MAX } else { confirmed }, out);
        for Granted { follower, ticket, slot } in reads.granted.drain(..) {
            replica.send(Recipients::One(follower), Message::ReadAt { term: replica.term, ticket, slot }, out);
        }
    }

    /// Returns whether the lease holds, given that a majority answered the round `confirmed`.
    fn leased(&mut self, replica: &Replica, now: Nanos, confirmed: u64) -> bool {
        if replica.mutant.is(Mutant::R13e) {
            let heard_at = |leader: &Self, id: NodeId| {
                if id == replica.id { now.0 } else { leader.progress[id.0 as usize].heard_at.0 }
            };
            let heard_at = Nanos(self.by_majority(replica, heard_at));
            return self.lease.lasts(now, heard_at);
        }
        self.lease.holds(now, confirmed)
    }

    /// The latest round of probes that a majority has answered. This node counts as having answered all.
    fn confirmed(&mut self, replica: &Replica) -> u64 {
        let round = |leader: &Self, id: NodeId| {
            if id == replica.id { u64::MAX } else { leader.progress[id.0 as usize].round() }
        };
        self.by_majority(replica, round)
    }

    /// The highest value that a majority has reached; in a joint configuration, a majority of each side.
    fn by_majority(&mut self, replica: &Replica, value: impl Fn(&Self, NodeId) -> u64) -> u64 {
        let mut sorted = std::mem::take(&mut self.sorted);
        let mut reached = |voters: PeerSet| {
            sorted.clear();
            sorted.extend(voters.iter().map(|id| value(self, id)));
            quorum::reached_by_majority(&mut sorted)
        };
        let RaftMembers { voters, outgoing, .. } = replica.electorate();
        let mut least = reached(voters);
        if !outgoing.is_empty() {
            least = least.min(reached(outgoing));
        }
        self.sorted = sorted;
        least
    }

    /// The last slot that a member, or this node itself, is known to hold durably.
    pub(super) fn matched(&self, replica: &Replica, id: NodeId) -> Slot {
        if id != replica.id {
            self.progress[id.0 as usize].matched()
        } else if replica.mutant.is(Mutant::R4b) {
            replica.log.last()
        } else {
            replica.journal.slot()
        }
    }

    /// Sends the followers their next slots, and returns those that got any. Followers that need the same slot share one
    /// transmit.
    fn replicate(&mut self, replica: &Replica, out: &mut Outbox) -> PeerSet {
        let last = replica.log.last();
        let (mut open, mut reached) = (replica.peers, PeerSet::EMPTY);
        while let Some(first) = open.iter().filter_map(|id| self.progress[id.0 as usize].next(last)).min() {
            if first <= replica.log.trimmed() {
                self.fall_behind(replica, first);
                continue;
            }
            // The run of slots from `first` on that go to the same followers.
            let mut to = PeerSet::EMPTY;
            let limit = last_of_flush(first, replica.committed, last) + 1;
            let mut end = limit;
            for id in open.iter() {
                let progress = &self.progress[id.0 as usize];
                match progress.next(last) {
                    Some(next) if next == first => {
                        to = to.with(id);
                        end = end.min(first + progress.room());
                    }
                    Some(next) => end = end.min(next),
                    None => {}
                }
            }
            let head = |slot, entry: &Entry, prev_term| replica.append_head(slot, entry.stamp, prev_term, entry.kind);
            replica.log.send(first, end - 1, Recipients::Peers(to), out, head);
            to.iter().for_each(|id| self.progress[id.0 as usize].sent(end.0 - first.0));
            reached = reached | to;
            if end == limit {
                open = open.minus(to);
            }
        }
        reached
    }

    /// Tells followers of a commit, in probes of round 0, which ask for no answer.
    fn announce_commit(&self, replica: &Replica, mut due: PeerSet, out: &mut Outbox) {
        while let Some(first) = due.iter().next() {
            let last_sent = |id: NodeId| self.progress[id.0 as usize].last_sent();
            let to: PeerSet = due.iter().filter(|&id| last_sent(id) == last_sent(first)).collect();
            due = due.minus(to);
            if let Some(prev) = last_sent(first) {
                send_probe(replica, to, prev, 0, out);
            }
        }
    }

    /// Switches the followers whose next slot is `slot` to probing, because it was trimmed.
    fn fall_behind(&mut self, replica: &Replica, slot: Slot) {
        for id in replica.peers.iter() {
            let progress = &mut self.progress[id.0 as usize];
            if progress.next(replica.log.last()) == Some(slot) {
                progress.fall_behind(replica.log.trimmed(), self.round + 1);
                self.due = self.due.with(id);
            }
        }
    }

    /// Sends the last snapshot to the followers that lack trimmed slots, a few parts at a time, if the snapshot reaches
    /// the start of the log.
    fn send_snapshots(&mut self, replica: &mut Replica, out: &mut Outbox) {
        replica.snapshots.follow_receivers(|id| self.progress.get(id.0 as usize).map(Progress::matched));
        if (self.lacking | self.installing).is_empty() {
            return;
        }
        if let Some(snapshot) = replica.snapshots.reaches(replica.log.trimmed()) {
            for id in std::mem::take(&mut self.lacking).iter() {
                self.progress[id.0 as usize].install(snapshot.clone());
                self.installing = self.installing.with(id);
            }
        }
        for id in self.installing.iter() {
            let Some(transfer) = self.progress[id.0 as usize].transfer() else {
                self.installing = self.installing.without(id);
                continue;
            };
            while let Some((Part { slot, stamp, offset, total }, body)) = replica.snapshots.next_part(id, transfer) {
                let chunk = Chunk { term: replica.term, slot, stamp, offset, total };
                out.transmit(Recipients::One(id), replica.head(Message::Chunk(chunk)), body);
            }
        }
    }

    /// Sends the probes that are due. Followers that are asked about the same slot share one transmit.
    fn probe(&mut self, replica: &Replica, now: Nanos, out: &mut Outbox) {
        if self.due.is_empty() {
            return;
        }
        self.round += 1;
        self.lease.on_round(self.round, now);
        while let Some(first) = self.due.iter().next() {
            let (trimmed, round) = (replica.log.trimmed(), self.round);
            let prev = self.progress[first.0 as usize].probe_at(trimmed, round);
            let same = |id: &NodeId| self.progress[id.0 as usize].probe_at(trimmed, round) == prev;
            let to: PeerSet = self.due.iter().filter(same).collect();
            self.due = self.due.minus(to);
            send_probe(replica, to, prev, round, out);
        }
    }

    /// Tells the target to campaign once it has the whole log, and again with each heartbeat.
    fn hand_over(&mut self, replica: &Replica, out: &mut Outbox) {
        let has_all = |target: NodeId| self.progress[target.0 as usize].matched() == replica.log.last();
        if let Some(target) = self.handover.tell(has_all) {
            replica.send(Recipients::One(target), Message::TimeoutNow { term: replica.term }, out);
        }
    }
}

/// Asks followers whether their logs match at `prev`, unless that slot was trimmed.
fn send_probe(replica: &Replica, to: PeerSet, prev: Slot, round: u64, out: &mut Outbox) {
    let Some(prev_term) = replica.log.stamp(prev) else { return };
    let (commit, trim) = (replica.committed, replica.snapshots.agreed());
    let probe = Probe { term: replica.term, prev, prev_term, commit, trim, round };
    replica.send(Recipients::Peers(to), Message::Probe(probe), out);
}

/// Writes a slot. Its record is emitted now, and the append in the same turn's flush, so the disks of leader and
/// followers work at the same time (thesis, section 10.2.1).
pub(super) fn write(replica: &mut Replica, kind: DeliveryKind, body: &Payload, out: &mut Outbox) {
    replica.write(Entry { stamp: replica.term, kind, body: body.clone() }, next_head(replica, kind), out);
}

#[inline]
fn next_head(replica: &Replica, kind: DeliveryKind) -> Head {
    replica.append_head(replica.log.last() + 1, replica.term, replica.log.last_stamp(), kind)
}
