//! The learner: decides slots whose accepted value it may trust, and asks others for the rest (*Paxos Made Simple*,
//! section 2.3; *Paxos Made Live*, section 5.1, "catch-up").

use std::vec::Drain;

use super::message::{Chunk, LEARNED, Learned, Message, with_end_of_gap};
use super::replica::Replica;
use crate::burst::Burst;
use crate::io::Outbox;
use crate::log::Entry;
use crate::paxos::Ballot;
use crate::transfer::{Arrived, Arriving};
use crate::wire::{Frame, Head, NodeId, Payload, Recipients, Slot};

#[derive(Clone, Debug, Default)]
pub(super) struct Learner {
    /// The slot up to which everything is decided, as far as any node has said.
    heard: Slot,
    /// The same as told by the leader of the promised ballot, with that ballot.
    watermark: (Ballot, Slot),
    /// The last slot that this node has asked for.
    asked: Slot,
    /// The last decided slot at the last heartbeat. Without progress until the next one, the node asks again.
    had: Slot,
    /// The snapshot being received, its sender and its slot.
    arriving: Arriving,
    lesson: Option<(NodeId, Slot)>,
}

impl Replica {
    /// Notes that everything up to `decided` is decided, and up to `trim` durable on all nodes. The leader of the
    /// promised ballot says so.
    #[inline]
    pub(super) fn hear(&mut self, decided: Slot, trim: Slot) {
        let learner = &mut self.learner;
        learner.heard = learner.heard.max(decided);
        if learner.watermark.0 == self.promised {
            learner.watermark.1 = learner.watermark.1.max(decided);
        } else {
            learner.watermark = (self.promised, decided);
        }
        self.snapshots.agree(trim);
    }

    /// Decides slots in which this node accepted the value of the leader that announced them: a ballot proposes only one
    /// value in a slot. A value accepted under an older ballot may be another one, so the decided value is asked for.
    #[inline]
    pub(super) fn learn_accepted(&mut self) {
        let (ballot, upto) = self.learner.watermark;
        self.decide(upto.saturating_since(self.log.last()), Some(ballot));
    }

    /// Notes that everything up to `decided` is decided, as told by a node that knows.
    pub(super) fn hear_of(&mut self, decided: Slot) {
        self.learner.heard = self.learner.heard.max(decided);
    }

    /// The slot up to which everything is decided, as far as any node has said.
    pub(super) fn heard(&self) -> Slot {
        self.learner.heard
    }

    /// Handles a heartbeat: without progress since the last one, the node asks again, because frames get lost.
    pub(super) fn lose_patience(&mut self) {
        let last = self.log.last();
        if std::mem::replace(&mut self.learner.had, last) == last {
            self.learner.asked = Slot::ZERO;
        }
    }

    /// Allows another question at once, because the ballot changed and the node that was asked may be gone.
    pub(super) fn ask_anew(&mut self) {
        self.learner.asked = Slot::ZERO;
    }

    /// Asks the node `of` for missing decided slots, a few windows at a time.
    pub(super) fn ask(&mut self, of: NodeId, out: &mut Outbox) {
        let last = self.log.last();
        if last >= self.learner.heard || self.learner.asked > last {
            return;
        }
        self.learner.asked = last + self.slots_taught() as u64;
        let mut head = self.head(Message::Learn { from: last + 1 });
        // Slots that this leader has proposed since the node came back need not be sent a second time.
        let promised = self.promised.word();
        if let Some((end, _)) = self.log.undecided().skip(1).find(|(_, entry)| entry.stamp == promised) {
            self.learner.asked = self.learner.asked.min(end - 1);
            head = with_end_of_gap(head, end);
        }
        out.transmit(Recipients::One(of), head, Payload::EMPTY);
    }

    /// Takes a decided slot if it is the next one; the others that were asked for follow it.
    pub(super) fn on_learned(&mut self, learned: &Learned, body: &Payload, out: &mut Outbox) {
        self.hear_of(learned.decided);
        if learned.slot != self.log.last() + 1 {
            return;
        }
        if learned.slot == learned.decided {
            // This is the last slot that the sender knows to be decided, so later ones may be asked for at once.
            self.learner.asked = learned.slot;
        }
        let entry = Entry { stamp: learned.stamp.word(), kind: learned.kind, body: body.clone() };
        self.acceptor.learn(&mut self.log, entry);
        let head = self.head(Message::Learned(Learned { decided: learned.slot, ..*learned }));
        self.journal.record_slot(learned.slot, head, body, out);
    }

    /// Takes a burst of decided slots from the `leader`, and returns whether there was one. If catching up took more time for each
    /// slot than accepting does, a busy node would stay behind for ever. A node with undecided slots takes no burst.
    pub(super) fn on_learned_burst(&mut self, leader: NodeId, frames: &mut Drain<'_, Frame>, out: &mut Outbox) -> bool {
        let first = self.log.last() + 1;
        let is_next = |head: &Head, body: &Payload| {
            head.is_plain(body, LEARNED, self.group, Some(leader))
                && Slot(head.words[0]) == first
                && self.next_slot() == first
        };
        let Some(mut burst) = Burst::of_frames(frames, Learned::STEPS, is_next) else { return false };
        let Some(Message::Learned(learned)) = Message::of_words(&burst.head) else { return false };
        // The sender's last decided slot ends its answer, and is left to `on_learned`, which resets `asked`.
        burst.len = burst.len.min(learned.decided.saturating_since(first) as usize);
        if burst.len == 0 || learned.stamp == Ballot::ZERO {
            return false;
        }
        self.hear_of(learned.decided);
        burst.head = self.head(Message::Learned(Learned { decided: first, ..learned }));
        burst.steps = Learned::RECORD_STEPS;
        self.journal.record_slots(first, &burst, out);
        burst.append_to(&mut self.log, |_| learned.stamp.word());
        true
    }

    /// Takes a part of a snapshot. It never replaces slots that are decided here already.
    #[cold]
    pub(super) fn on_chunk(&mut self, from: NodeId, chunk: &Chunk, frame: &Frame, out: &mut Outbox) {
        if chunk.slot <= self.log.last() {
            self.learner.arriving.owe(from, chunk.slot, chunk.total);
            return;
        }
        // Snapshots of the same slot from two nodes hold the same state but may differ in bytes, and a node that crashed
        // may come back with an older snapshot. So a part with offset 0 always starts a new snapshot.
        let (learner, lesson) = (&mut self.learner, Some((from, chunk.slot)));
        if learner.lesson != lesson && chunk.offset == 0 {
            (learner.lesson, learner.arriving) = (lesson, Arriving::default());
        }
        if learner.lesson != lesson {
            learner.arriving.owe(from, chunk.slot, 0);
        } else if let Some(snapshot) = learner.arriving.add(from, &chunk.part(), &frame.body) {
            self.install(snapshot, out);
        }
    }

    pub(super) fn answer_chunks(&mut self, out: &mut Outbox) {
        if let Some(Arrived { to, slot, offset }) = self.learner.arriving.take_answer() {
            self.send(Recipients::One(to), Message::Received { slot, offset }, out);
        }
    }
}
