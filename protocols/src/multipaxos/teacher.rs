//! The other side of catch-up (*Paxos Made Live*, section 5.1): any node sends the slots that it knows to be decided, and
//! its snapshot to nodes that lack trimmed slots.

use std::ops::Range;

use super::message::{Chunk, Learned, Message};
use super::replica::Replica;
use crate::io::Outbox;
use crate::log::Entry;
use crate::paxos::Ballot;
use crate::transfer::{Part, Transfer};
use crate::window::{MAX_SLOTS_TAUGHT, MAX_WINDOWS_SENT, slots_sent};
use crate::wire::{Head, Nanos, NodeId, PeerSet, Recipients, Slot};

#[derive(Clone, Debug, Default)]
pub(super) struct Teacher {
    /// Snapshots being sent. The receivers repeat their questions, so a node that is gone gets nothing more.
    lessons: Vec<Lesson>,
    /// Nodes that lack trimmed slots, and wait for a snapshot that is recent enough.
    lacking: PeerSet,
}

#[derive(Clone, Debug)]
struct Lesson {
    to: NodeId,
    transfer: Transfer,
    heard_at: Nanos,
}

impl Replica {
    /// Answers a node that lacks `first` with these decided `slots`, or starts sending a snapshot if it was trimmed.
    pub(super) fn on_learn(&mut self, now: Nanos, from: NodeId, first: Slot, slots: Range<Slot>, out: &mut Outbox) {
        if first <= self.log.trimmed() {
            let lessons = &mut self.teacher.lessons;
            if let Some(lesson) = lessons.iter_mut().find(|lesson| lesson.to == from) {
                lesson.heard_at = now;
                lesson.transfer.on_heartbeat();
            } else {
                self.teacher.lacking = self.teacher.lacking.with(from);
            }
            return;
        }
        self.snapshots.follow_receivers(|id| (id == from).then(|| first - 1));
        self.teacher.lacking = self.teacher.lacking.without(from);
        self.teacher.lessons.retain(|lesson| lesson.to != from);
        let last = self.log.last().min(slots.end - 1);
        self.log.send(slots.start, last, Recipients::One(from), out, |slot, entry, _| self.learned_head(slot, entry));
    }

    /// The slots that one request asks for: as many as Raft and ZAB send ahead. One window per round trip would only
    /// keep pace with the load.
    pub(super) fn slots_taught(&self) -> usize {
        slots_sent(self.window, MAX_WINDOWS_SENT).min(MAX_SLOTS_TAUGHT)
    }

    /// The head under which a decided slot is sent to another node, or recorded in this node's journal.
    #[inline]
    pub(super) fn learned_head(&self, slot: Slot, entry: &Entry) -> Head {
        let learned = Learned { slot, stamp: stamp(entry.stamp), decided: self.log.last(), kind: entry.kind };
        learned.head(self.group, self.id)
    }

    pub(super) fn on_received(
        &mut self,
        now: Nanos,
        from: NodeId,
        slot: Slot,
        offset: u64,
    ) -> Result<(), &'static str> {
        let of = |lesson: &Lesson| lesson.to == from && lesson.transfer.snapshot.slot == slot;
        let Some(at) = self.teacher.lessons.iter().position(of) else { return Ok(()) };
        let lesson = &mut self.teacher.lessons[at];
        let is_whole = lesson.transfer.on_received(offset)?;
        lesson.heard_at = now;
        if is_whole {
            self.teacher.lessons.remove(at);
        }
        Ok(())
    }

    /// Returns whether a node needs a newer snapshot than this node has.
    pub(super) fn wants_snapshot(&self) -> bool {
        !self.teacher.lacking.is_empty() && self.snapshots.takes(self.delivered)
    }

    /// Sends snapshots, a few parts at a time. The slots after them are kept as long as the receivers ask.
    pub(super) fn teach(&mut self, now: Nanos, out: &mut Outbox) {
        if self.teacher.lacking.is_empty() && self.teacher.lessons.is_empty() {
            return;
        }
        if let Some(snapshot) = self.snapshots.reaches(self.log.trimmed()) {
            let lesson = |to| Lesson { to, transfer: Transfer::new(snapshot.clone()), heard_at: now };
            self.teacher.lessons.extend(std::mem::take(&mut self.teacher.lacking).iter().map(lesson));
        }
        let patience = self.timer.shortest();
        self.teacher.lessons.retain(|lesson| now.saturating_since(lesson.heard_at) <= patience);
        let mut lessons = std::mem::take(&mut self.teacher.lessons);
        for Lesson { to, transfer, .. } in &mut lessons {
            while let Some((Part { slot, stamp: word, offset, total }, body)) = self.snapshots.next_part(*to, transfer)
            {
                let chunk = Chunk { slot, stamp: stamp(word), offset, total };
                out.transmit(Recipients::One(*to), self.head(Message::Chunk(chunk)), body);
            }
        }
        self.teacher.lessons = lessons;
    }
}

/// Converts a stamp of the log back to its ballot.
pub(super) fn stamp(word: u64) -> Ballot {
    Ballot::read(word).expect("a stamp is an encoded ballot")
}
