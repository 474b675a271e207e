//! The follower: writes the slots that its leader sends, and answers once in each flush.

use std::vec::Drain;

use super::membership::RaftMembers;
use super::message::{APPEND, Accept, Append, Chunk, Message, Probe, Received, Reject};
use super::replica::Replica;
use crate::burst::Burst;
use crate::io::Outbox;
use crate::log::Entry;
use crate::mutant::Mutant;
use crate::transfer::{Arrived, Arriving};
use crate::wire::{Frame, Head, Nanos, NodeId, Payload, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Follower {
    /// The leader of this term, once it is known.
    pub(super) leader: Option<NodeId>,
    /// The time at which the leader was last heard.
    pub(super) heard_at: Nanos,
    /// The last slot known to match the leader's log, as seen in this term. The log may go on with slots of a dead
    /// leader, so only slots up to here are acknowledged and committed.
    matched: Slot,
    /// The last slot acknowledged to this leader.
    told: Slot,
    /// The latest round of this leader's probes that matched.
    round: u64,
    /// Set if the leader must get an answer, even without news.
    answer_due: bool,
    /// The first append or probe since the last flush that did not match.
    refusal: Option<Refusal>,
    /// The snapshot being received; the next leader starts it anew.
    arriving: Arriving,
}

#[derive(Clone, Copy, Debug)]
struct Refusal {
    prev: Slot,
    prev_term: u64,
    round: u64,
}

impl Follower {
    /// Starts with the log matching up to `committed`: a leader holds everything that was ever committed (paper, section
    /// 5.4.3). That need not be acknowledged.
    pub(super) fn new(leader: Option<NodeId>, now: Nanos, committed: Slot) -> Self {
        Self {
            leader,
            heard_at: now,
            matched: committed,
            told: committed,
            round: 0,
            answer_due: false,
            refusal: None,
            arriving: Arriving::default(),
        }
    }

    /// Returns whether an election would disturb a live leader: it was heard within the shortest election timeout
    /// (thesis, section 4.2.3).
    pub(super) fn hears_leader(&self, now: Nanos, replica: &Replica) -> bool {
        self.leader.is_some() && now.saturating_since(self.heard_at) < replica.timer.shortest()
    }

    /// The last slot known to match the leader's log.
    pub(super) fn matched(&self) -> Slot {
        self.matched
    }

    /// Returns whether the frame is this leader's append of a batch that continues the log within this term.
    #[inline(always)]
    pub(super) fn is_next(&self, replica: &Replica, head: &Head, body: &Payload) -> bool {
        let [term, slot, entry_term, prev_term, ..] = head.words;
        head.is_plain(body, APPEND, replica.group, self.leader)
            && Slot(slot) == replica.log.last() + 1
            && [term, entry_term, prev_term, replica.log.last_stamp()].iter().all(|&term| term == replica.term)
    }

    /// Handles an append for which [`is_next`](Self::is_next) holds.
    #[inline(always)]
    pub(super) fn on_next(&mut self, replica: &mut Replica, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) {
        let [.., commit, trim] = head.words;
        replica.timer.rearm(now);
        self.heard_at = now;
        self.matched = replica.write_batch(*head, body, out);
        self.learn(replica, Slot(commit), Slot(trim));
    }

    /// Handles a burst of such appends.
    pub(super) fn on_burst(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        frames: &mut Drain<'_, Frame>,
        out: &mut Outbox,
    ) {
        let Some(burst) = Burst::of_frames(frames, Append::STEPS, |head, body| self.is_next(replica, head, body))
        else {
            return;
        };
        let burst = burst.with_mutant(replica.mutant);
        let [.., commit, trim] = burst.head.words;
        replica.timer.rearm_times(now, burst.len);
        self.heard_at = now;
        replica.write_burst(burst, out);
        self.matched = replica.log.last();
        self.learn(replica, Slot(commit), Slot(trim));
    }

    /// Handles an append: paper, section 5.3 and figure 2, steps 2 to 5 of `AppendEntries`. The caller has checked
    /// [`contradicts`].
    pub(super) fn on_append(&mut self, replica: &mut Replica, append: &Append, frame: &Frame, out: &mut Outbox) {
        let (slot, prev) = (append.slot, append.slot - 1);
        if slot <= replica.log.trimmed() || replica.log.stamp(slot) == Some(append.entry_term) {
            // The same slot and term mean the same batch and the same log before it. The append came twice, so the
            // acknowledgement may have been lost. The slots after it stay: a late frame is no conflict.
            if replica.mutant.is(Mutant::R6) && slot > replica.log.trimmed() {
                replica.truncate_after(slot);
            }
            self.matched = self.matched.max(slot);
            self.answer_due = true;
        } else if replica.log.stamp(prev) == Some(append.prev_term) {
            let mut kept = Vec::new();
            if replica.mutant.is(Mutant::R10) {
                kept.extend(replica.log.after(slot).filter_map(|slot| replica.log.get(slot).cloned()));
            }
            if slot <= replica.log.last() {
                replica.truncate_after(prev);
            }
            let entry = Entry { stamp: append.entry_term, kind: append.kind, body: frame.body.clone() };
            self.matched = replica.write(entry, frame.head, out);
            for entry in kept {
                replica.log.append(entry);
            }
        } else {
            self.refuse(Refusal { prev, prev_term: append.prev_term, round: 0 });
        }
        self.learn(replica, append.commit, append.trim);
    }

    /// Handles a heartbeat. It asks about the last slot sent, and never truncates: slots beyond the end of the leader's
    /// log at that time are no conflict.
    pub(super) fn on_probe(&mut self, replica: &mut Replica, probe: &Probe) {
        if probe.prev <= replica.log.trimmed() || replica.log.stamp(probe.prev) == Some(probe.prev_term) {
            self.matched = self.matched.max(probe.prev);
            self.round = self.round.max(probe.round);
            self.answer_due |= probe.round > 0;
        } else {
            self.refuse(Refusal { prev: probe.prev, prev_term: probe.prev_term, round: probe.round });
        }
        self.learn(replica, probe.commit, probe.trim);
    }

    /// Handles a part of a snapshot (thesis, figure 5.3). A snapshot never replaces committed slots, nor a slot that
    /// matches it and the slots after that one. The caller has checked [`contradicts`].
    pub(super) fn on_chunk(&mut self, replica: &mut Replica, chunk: &Chunk, frame: &Frame, out: &mut Outbox) {
        let late = chunk.slot <= replica.committed && !replica.mutant.is(Mutant::R11a);
        if late || replica.log.stamp(chunk.slot) == Some(chunk.stamp) {
            self.matched = self.matched.max(chunk.slot);
            self.learn(replica, chunk.slot, Slot::ZERO);
            self.answer_due = true;
            return;
        }
        if let Some(snapshot) = self.arriving.add(frame.head.from, &chunk.part(), &frame.body) {
            // Each frame was checked on its own, so the first bytes may still be no membership.
            let Some(members) = RaftMembers::read(&snapshot.body.slice(0, RaftMembers::BYTES.min(snapshot.body.len())))
            else {
                return;
            };
            self.matched = chunk.slot;
            replica.install(snapshot, members, out);
        }
    }

    /// Notes a refusal. Of several appends after a gap only the first is refused. A probe takes precedence, because a
    /// leader that is probing ignores all other refusals.
    fn refuse(&mut self, refusal: Refusal) {
        if self.refusal.is_none_or(|first| refusal.round > first.round) {
            self.refusal = Some(refusal);
        }
    }

    #[inline]
    pub(super) fn learn(&self, replica: &mut Replica, commit: Slot, trim: Slot) {
        replica.committed = replica.committed.max(commit.min(if replica.mutant.is(Mutant::R7) {
            replica.log.last()
        } else {
            self.matched
        }));
        replica.snapshots.agree(trim);
    }

    /// Sends one acknowledgement, however many slots came.
    ///
    /// Waits for the term to be durable, because a node must not follow a leader in a term that it could forget. This
    /// delays no acknowledgement of a slot of this term, as those are recorded after the term.
    pub(super) fn flush(&mut self, replica: &Replica, out: &mut Outbox) {
        let Some(leader) = self.leader else { return };
        if !replica.journal.holds_hard_state() {
            return;
        }
        if replica.mutant.is(Mutant::R8) {
            self.matched = self.matched.max(replica.log.last());
        }
        let hasty = replica.mutant.is(Mutant::R4a);
        let durable = if hasty { self.matched } else { self.matched.min(replica.journal.slot()) };
        if durable > self.told || self.answer_due {
            self.told = self.told.max(durable);
            self.answer_due = false;
            let accept = Accept { term: replica.term, durable, received: self.matched, round: self.round };
            replica.send(Recipients::One(leader), Message::Accept(accept), out);
        }
        if let Some(Arrived { slot, offset, .. }) = self.arriving.take_answer() {
            let received = Received { term: replica.term, slot, offset };
            replica.send(Recipients::One(leader), Message::Received(received), out);
        }
        if let Some(refusal) = self.refusal.take()
            && refusal.prev > self.matched
        {
            replica.send(Recipients::One(leader), Message::Reject(self.hint(replica, refusal)), out);
        }
    }

    /// Finds a slot at which the logs may match. The slots after it are either missing here or of later terms than the
    /// leader's slot there, so none of them can match.
    fn hint(&self, replica: &Replica, refusal: Refusal) -> Reject {
        let Refusal { prev, prev_term, round } = refusal;
        let log = &replica.log;
        let hint = log.last_at_most(prev - 1, prev_term).max(self.matched);
        let hint_term = log.stamp(hint).unwrap_or(0);
        let hint_first = (log.last_at_most(hint, hint_term.saturating_sub(1)) + 1).min(hint);
        Reject { term: replica.term, prev, hint, hint_term, hint_first, round }
    }
}

/// Returns whether a leader's claim that `slot` is of `term` is impossible, because the slot is settled and of another
/// term. `settled` is the last committed slot, or the last one that this leader has already confirmed.
pub(super) fn contradicts(replica: &Replica, settled: Slot, slot: Slot, term: u64) -> bool {
    slot <= settled && replica.log.stamp(slot).is_some_and(|stamp| stamp != term)
}
