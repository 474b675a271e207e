//! The leader: phase 2 for as many slots at once as the window allows (*Paxos Made Simple*, section 3; PMMC, figure 7).

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::commander::Commanders;
use super::message::{Accept, Decided, Message, Votes};
use super::replica::Replica;
use crate::burst::Burst;
use crate::handover::Handover;
use crate::io::{DeliveryKind, Outbox, Transmit};
use crate::log::Entry;
use crate::mutant::Mutant;
use crate::paxos::{Accepted, Ballot};
use crate::quorum::{self, Recount};
use crate::reads::{Granted, Lease, Reads};
use crate::settings::CommitNotice;
use crate::window::{MAX_WINDOWS_SENT, slots_sent};
use crate::wire::{Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Leader {
    ballot: Ballot,
    commanders: Commanders,
    /// The other nodes by id; this node's own entry is not used.
    peers: Vec<Peer>,
    /// The last slot found in phase 1 and proposed again. An earlier leader may have answered clients for slots up to
    /// here, so reads wait until these are decided.
    opened: Slot,
    /// The last slot sent to the others.
    sent: Slot,
    /// The last slot that the others were told is decided, in any message.
    told: Slot,
    /// Acceptors that get the slots again in the next flush which they have [passed](Peer::passed) and not accepted.
    lossy: PeerSet,
    /// Set if the next flush must send a heartbeat, which says what is decided and asks for an answer.
    due: bool,
    /// Number of heartbeats. Answers name their round, and linearizable reads wait for them.
    round: u64,
    /// The last round before this node was silent for an election timeout. Answers up to it predate a successor's election.
    stale_round: u64,
    lease: Lease,
    recount: Recount,
    heartbeat_at: Nanos,
    handover: Handover,
    /// Buffer for sorting.
    sorted: Vec<u64>,
}

/// The leader's view of another node.
#[derive(Clone, Copy, Debug)]
struct Peer {
    /// The last slot that the node is known to have; earlier ones may be missing.
    reached: Slot,
    /// The slot up to which the node holds everything, decided and durable.
    durable: Slot,
    /// The latest round that the node answered.
    round: u64,
    /// The time of the node's last answer to this ballot.
    heard_at: Nanos,
    /// A heartbeat that the node has not answered, and the last slot sent before it. Links keep their order, so the answer
    /// shows which of these slots are lost. A clock cannot tell them from slots in a long queue.
    checked: Option<Sent>,
    /// The slot up to which an accept that the node has not acknowledged is lost, or its acknowledgement.
    passed: Slot,
    /// The first of the decided slots that the node last asked for, and the first round after they were sent.
    taught: Option<Sent>,
    /// The slot after the last decided one that the node was sent.
    taught_until: Slot,
    /// The last slot whose accept the node was not sent, because it was too far behind.
    skipped: Slot,
}

/// A slot that was sent before a round of heartbeats.
#[derive(Clone, Copy, Debug)]
struct Sent {
    slot: Slot,
    round: u64,
}

impl Leader {
    /// Starts phase 2: proposes the values found in phase 1 under this ballot, and fills the holes with no-ops.
    pub(super) fn new(
        replica: &mut Replica,
        mut adopted: BTreeMap<Slot, Accepted>,
        now: Nanos,
        out: &mut Outbox,
    ) -> Self {
        let decided = replica.log.last();
        let ids = (replica.voters | replica.learners).end();
        let peer = Peer {
            reached: decided,
            durable: Slot::ZERO,
            round: 0,
            heard_at: now,
            checked: None,
            passed: Slot::ZERO,
            taught: None,
            taught_until: Slot::ZERO,
            skipped: Slot::ZERO,
        };
        let mut leader = Self {
            ballot: replica.promised,
            commanders: Commanders::new(decided),
            peers: vec![peer; ids],
            opened: adopted.keys().next_back().map_or(decided, |&last| last.max(decided)),
            sent: decided,
            told: Slot::ZERO,
            lossy: PeerSet::EMPTY,
            due: true,
            round: 0,
            stale_round: 0,
            lease: Lease::new(replica.timer.lease(), replica.clock_drift),
            recount: Recount::new(),
            heartbeat_at: now.later(replica.heartbeat),
            handover: Handover::default(),
            sorted: Vec::with_capacity(ids),
        };
        for slot in (decided.0 + 1..=leader.opened.0).map(Slot) {
            let found = adopted.remove(&slot).map(|accepted| (accepted.kind, accepted.body));
            if found.is_none() && replica.mutant.is(Mutant::P5b) {
                leader.commanders.propose();
                continue;
            }
            let (kind, body) = found.unwrap_or((DeliveryKind::Noop, Payload::EMPTY));
            leader.propose(replica, kind, body, out);
        }
        leader
    }

    /// Proposes a value in the next slot. The leader accepts it like any other acceptor, and counts itself once that is
    /// durable. The accept for the others goes out in the same turn's flush, so all disks work at the same time.
    #[inline(always)]
    fn propose(&mut self, replica: &mut Replica, kind: DeliveryKind, body: Payload, out: &mut Outbox) {
        let slot = self.commanders.propose();
        replica.accept(slot, Accepted { ballot: self.ballot, kind, body }, out);
    }

    #[inline(always)]
    pub(super) fn on_submit(&mut self, replica: &mut Replica, body: Payload, out: &mut Outbox) {
        if self.room(replica) > 0 {
            self.propose(replica, DeliveryKind::Batch, body, out);
        }
    }

    pub(super) fn on_burst(&mut self, replica: &mut Replica, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        if (self.ballot, self.commanders.next()) != (replica.promised, replica.next_slot()) {
            return;
        }
        if let Some(burst) = Burst::of_batches(batches, self.room(replica), replica.next_record_head(), Accept::STEPS) {
            self.commanders.propose_many(burst.len as u64);
            replica.accept_burst(burst, out);
        }
    }

    /// Number of further batches that fit in the window (*Paxos Made Simple*, section 3: a leader "can propose commands
    /// i+1 through i+alpha after commands 1 through i are chosen"). Zero during a handover.
    pub(super) fn room(&self, replica: &Replica) -> usize {
        if self.handover.is_under_way() { 0 } else { replica.window.saturating_sub(self.commanders.len()) }
    }

    /// Phase 2b. Votes for another ballot are ignored, because the slot may have had another value there.
    pub(super) fn on_votes(
        &mut self,
        replica: &Replica,
        now: Nanos,
        from: NodeId,
        votes: &Votes,
    ) -> Result<(), &'static str> {
        let ours = votes.ballot == self.ballot;
        if !ours && !replica.mutant.is(Mutant::P6) {
            return Ok(());
        }
        if votes.last >= self.commanders.next() && ours {
            return Err("the acknowledged slot was never sent");
        }
        if votes.round > self.round && ours {
            return Err("the acknowledged round was never sent");
        }
        let last = self.commanders.next() - 1;
        let peer = &mut self.peers[from.0 as usize];
        peer.heard_at = now;
        peer.round = peer.round.max(votes.round);
        peer.reached = peer.reached.max(votes.last).max(votes.decided.min(last));
        self.recount.due |= votes.durable > peer.durable;
        peer.durable = peer.durable.max(votes.durable);
        if let Some(sent) = peer.checked.take_if(|sent| votes.round >= sent.round) {
            peer.passed = sent.slot.min(last_passed(votes));
            self.lossy = self.lossy.with(from);
        }
        if votes.first > Slot::ZERO && (replica.voters.contains(from) || replica.mutant.is(Mutant::MPO)) {
            self.commanders.on_accepted(from, votes.first, votes.last, replica.quorums.phase2());
        }
        Ok(())
    }

    pub(super) fn on_heartbeat(&mut self, now: Nanos, from: NodeId) {
        self.peers[from.0 as usize].heard_at = now;
    }

    /// Notes that an acceptor is still sending its values of phase 1. Its votes queue behind them.
    pub(super) fn on_late_report(&mut self, replica: &Replica, now: Nanos, from: NodeId, ballot: Ballot) {
        if ballot == self.ballot && !replica.mutant.is(Mutant::MPR) {
            self.peers[from.0 as usize].heard_at = now;
        }
    }

    /// Notes that a node asks for the decided slots of a `gap`. Returns those to send; `None` if they are still on their way.
    ///
    /// The leader sends some of the next answers in advance. Each answer that has arrived brings two more, as in TCP's slow
    /// start, so a long gap takes few round trips, and no turn takes time in proportion to it.
    pub(super) fn begin_teaching(&mut self, replica: &Replica, to: NodeId, gap: Range<Slot>) -> Option<Range<Slot>> {
        let first = gap.start;
        let peer = &mut self.peers[to.0 as usize];
        if peer.taught.is_some_and(|sent| sent.slot == first && peer.round < sent.round) {
            return None;
        }
        let asked = replica.slots_taught() as u64;
        // A node that has lost a part of an answer asks for the same slot again.
        let continues = peer.taught.is_some_and(|sent| first > sent.slot);
        // The node's request may have crossed the first accepts that it is sent again.
        let gap_end = if first <= peer.skipped { gap.end.min(peer.skipped + 1) } else { gap.end };
        let start = if continues { first.max(peer.taught_until) } else { first };
        let ahead = slots_sent(self.commanders.len(), MAX_WINDOWS_SENT) as u64;
        let max = first + slots_sent(replica.window, MAX_WINDOWS_SENT) as u64;
        let doubled = if continues { max.min(start + 2 * asked) } else { first + asked };
        let end = doubled.max(first + ahead).min(gap_end).min(replica.log.last() + 1).max(start);
        peer.taught = Some(Sent { slot: first, round: self.round + 1 });
        peer.taught_until = end;
        Some(start..end)
    }

    /// Starts a transfer of leadership: the target prepares, and learns in phase 1 all that it lacks. Repeating the
    /// request changes nothing.
    pub(super) fn on_transfer(&mut self, replica: &Replica, now: Nanos, target: NodeId) {
        if replica.peers.contains(target) && self.handover.begin(target, now.later(replica.timer.shortest())) {
            self.lease.end();
        }
    }

    pub(super) fn hands_over(&self) -> bool {
        self.handover.is_under_way()
    }

    /// Handles a heartbeat and its checks. Returns whether the node still leads.
    #[must_use]
    pub(super) fn on_timeout(&mut self, replica: &Replica, now: Nanos) -> bool {
        self.handover.expire(now);
        if now < self.heartbeat_at {
            return true;
        }
        if self.was_silent(replica, now) {
            self.stale_round = self.round;
        }
        self.heartbeat_at = now.later(replica.heartbeat);
        self.due = true;
        for id in replica.peers.iter() {
            self.peers[id.0 as usize].checked.get_or_insert(Sent { slot: self.sent, round: self.round + 1 });
        }
        self.handover.on_heartbeat();
        self.hears_quorum(replica, now)
    }

    /// Returns whether a quorum of phase 2 answered lately. Without one the leader can decide nothing and must step down,
    /// so that clients look elsewhere, and so that nodes which hear it, but not each other, are not held back by it.
    pub(super) fn hears_quorum(&self, replica: &Replica, now: Nanos) -> bool {
        let heard = |id: &NodeId| now.saturating_since(self.peers[id.0 as usize].heard_at) <= replica.timer.shortest();
        1 + replica.peers.iter().filter(heard).count() >= replica.quorums.phase2()
    }

    /// Returns whether a quorum has answered under this very ballot, and lately. Only then may the leader outbid others:
    /// where quorums of phase 1 are small, two leaders could otherwise outbid each other for ever.
    pub(super) fn is_heard(&self, replica: &Replica, now: Nanos) -> bool {
        let answered = replica.peers.iter().filter(|id| self.peers[id.0 as usize].round > self.stale_round).count();
        1 + answered >= replica.quorums.phase2() && self.hears_quorum(replica, now) && !self.was_silent(replica, now)
    }

    /// Returns whether the last heartbeat was sent an election timeout ago, as after a pause.
    fn was_silent(&self, replica: &Replica, now: Nanos) -> bool {
        now.later(replica.heartbeat).saturating_since(self.heartbeat_at) >= replica.timer.shortest()
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.heartbeat_at.min(self.handover.until())
    }

    pub(super) fn flush(&mut self, replica: &mut Replica, reads: &mut Reads, now: Nanos, out: &mut Outbox) {
        let (id, quorum) = (replica.id, replica.quorums.phase2());
        replica.acknowledge(|_, first, last| self.commanders.on_accepted(id, first, last, quorum));
        self.commanders.remove(replica.decide(self.commanders.decided(), None));
        let own = replica.journal.slot();
        if self.recount.take(own) {
            let slowest = replica.learners.iter().map(|id| self.peers[id.0 as usize].durable).min();
            replica.snapshots.agree(slowest.map_or(own, |slowest| slowest.min(own)));
        }
        if !reads.is_empty() {
            self.serve(replica, reads, now, out);
        }
        self.replicate(replica, out);
        self.announce(replica, now, out);
        self.hand_over(replica, out);
    }

    /// Serves reads. Those that came since the last flush share a round of heartbeats, sent in this flush. A quorum of
    /// phase 2 that answers shares a node with every quorum of phase 1, so no later leader can have decided anything
    /// before. All reads wait until the slots found in phase 1 are decided, because an earlier leader may have answered
    /// clients for them.
    fn serve(&mut self, replica: &Replica, reads: &mut Reads, now: Nanos, out: &mut Outbox) {
        reads.enter(self.ballot.word(), out);
        if replica.log.last() < self.opened {
            return;
        }
        let confirmed = self.confirmed(replica);
        let leased = reads.wants_lease() && self.lease.holds(now, confirmed);
        self.due |= reads.index(replica.log.last(), self.round + 1, leased, out);
        reads.confirm(confirmed, out);
        for Granted { follower, ticket, slot } in reads.granted.drain(..) {
            replica.send(Recipients::One(follower), Message::ReadAt { ballot: self.ballot, ticket, slot }, out);
        }
    }

    /// The latest round that a quorum has answered. This node counts as having answered all.
    fn confirmed(&mut self, replica: &Replica) -> u64 {
        let round = |id: NodeId| if id == replica.id { u64::MAX } else { self.peers[id.0 as usize].round };
        self.sorted.clear();
        self.sorted.extend(replica.voters.iter().map(round));
        quorum::reached_by(replica.quorums.phase2(), &mut self.sorted)
    }

    /// Sends all new slots to the others, and repeats those that are lost.
    fn replicate(&mut self, replica: &Replica, out: &mut Outbox) {
        if replica.learners.is_empty() {
            return;
        }
        // Nodes further behind get no accepts. They are told what is decided, and ask for it.
        let near = |slot: Slot, id: &NodeId| {
            let reached = self.peers[id.0 as usize].reached;
            slot.saturating_since(reached) <= slots_sent(replica.window, MAX_WINDOWS_SENT) as u64
        };
        let lossy = std::mem::take(&mut self.lossy);
        let passed = |id: NodeId| self.peers[id.0 as usize].passed;
        for slot in (replica.log.last().0 + 1..=lossy.iter().map(passed).max().unwrap_or(Slot::ZERO).0).map(Slot) {
            let Some(accepted) = self.commanders.undecided(slot) else { continue };
            let to = lossy.minus(accepted).iter().filter(|&id| slot <= passed(id) && near(slot, &id)).collect();
            self.send(replica, slot, to, out);
        }
        let last = self.commanders.next() - 1;
        if self.sent == last {
            return;
        }
        let to: PeerSet = replica.learners.iter().filter(|id| near(last, id)).collect();
        if to == replica.learners {
            withdraw_decided(out);
        }
        if self.sent >= self.opened.max(replica.log.last()) && replica.next_slot() == last + 1 && !to.is_empty() {
            self.send_undecided(replica, to, out);
        } else {
            (self.sent.0 + 1..=last.0).for_each(|slot| self.send(replica, Slot(slot), to, out));
        }
        for id in replica.learners.minus(to).iter() {
            self.peers[id.0 as usize].skipped = last;
        }
        self.sent = last;
        self.told = replica.log.last().min(last - 1);
    }

    /// Phase 2a for all new slots, in the usual case that they hold clients' batches and none is decided yet.
    fn send_undecided(&self, replica: &Replica, to: PeerSet, out: &mut Outbox) {
        let decided = replica.log.last();
        let trim = replica.snapshots.agreed().min(decided);
        let accept = Accept { ballot: self.ballot, slot: self.sent, decided, trim, kind: DeliveryKind::Batch };
        replica.log.send(self.sent + 1, replica.log.end(), Recipients::Peers(to), out, |slot, _, _| {
            Accept { slot, ..accept }.head(replica.group, replica.id)
        });
    }

    /// Phase 2a. The slot may be decided already, if this node's own disk was enough.
    #[inline(always)]
    fn send(&self, replica: &Replica, slot: Slot, to: PeerSet, out: &mut Outbox) {
        let Some(&Entry { kind, ref body, .. }) = replica.value(slot) else { return };
        if to.is_empty() {
            return;
        }
        let decided = replica.log.last().min(slot - 1);
        let accept = Accept { ballot: self.ballot, slot, decided, trim: replica.snapshots.agreed().min(decided), kind };
        out.transmit(Recipients::Peers(to), accept.head(replica.group, replica.id), body.clone());
    }

    /// Sends a heartbeat if one is due. Also announces decided slots that no accept has carried, unless they may wait for one.
    fn announce(&mut self, replica: &Replica, now: Nanos, out: &mut Outbox) {
        let decided = replica.log.last();
        let has_news = decided > self.told && replica.commit_notice == CommitNotice::Immediate;
        if !self.due && !has_news {
            return;
        }
        self.round += u64::from(self.due);
        let round = if self.due { self.round } else { 0 };
        if self.due {
            self.lease.on_round(self.round, now);
        }
        (self.due, self.told) = (false, decided);
        if !replica.learners.is_empty() {
            let message =
                Decided { ballot: self.ballot, decided, trim: replica.snapshots.agreed().min(decided), round };
            replica.send(Recipients::Peers(replica.learners), Message::Decided(message), out);
        }
    }

    /// Tells the target to prepare, and again with each heartbeat.
    fn hand_over(&mut self, replica: &Replica, out: &mut Outbox) {
        if let Some(target) = self.handover.tell(|_| true) {
            replica.send(Recipients::One(target), Message::Yield { ballot: self.ballot }, out);
        }
    }
}

/// Returns the last slot for which no acknowledgement can follow these votes, unless its accept comes later. An acceptor
/// acknowledges slots in the order in which they came.
fn last_passed(votes: &Votes) -> Slot {
    match (votes.first, votes.last) {
        (Slot::ZERO, Slot::ZERO) => Slot(u64::MAX),
        (Slot::ZERO, being_written) => being_written - 1,
        (_, last) => last,
    }
}

/// Removes a queued [`Decided`] that asks for no answer. An earlier flush of this turn queued it because it sent no
/// accept. Its deliveries then made room for waiting batches, whose accepts carry the same news.
fn withdraw_decided(out: &mut Outbox) {
    let said = |transmit: &mut Transmit| {
        matches!(Message::of_words(&transmit.head), Some(Message::Decided(Decided { round: 0, .. })))
    };
    out.transmits.pop_if(said);
}
