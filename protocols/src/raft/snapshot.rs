//! Snapshots and compaction (thesis, chapter 5). A snapshot replaces the beginning of the log, both in the journal and
//! for a follower that is too far behind.

use super::membership::{Memberships, RaftMembers};
use super::message::SNAPSHOT;
use super::replica::Replica;
use crate::io::{Outbox, Record, Snapshot};
use crate::mutant::Mutant;
use crate::wire::{Head, Payload, Slot};

impl Replica {
    /// Begins a snapshot of `slot`, if one can be taken. Its body begins with the membership as of that slot.
    #[cold]
    pub(super) fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        let Some(stamp) = self.snapshots.stamp_to_begin(&self.log, self.delivered, slot) else { return false };
        let snapshot = Snapshot { slot, stamp, body: self.memberships.at(slot).bytes().into() };
        let head = self.snapshot_head(&snapshot);
        let later: Vec<_> = self.log.after(slot).filter_map(|slot| self.append_of(slot)).collect();
        self.snapshots.begin(snapshot, head, later, &mut self.journal, out);
        true
    }

    /// Takes the driver's state machine as of `slot`.
    #[cold]
    pub(super) fn take_snapshot(&mut self, slot: Slot, state: &Payload, out: &mut Outbox) {
        if self.snapshots.has_begun(slot) || self.begin_snapshot(slot, out) {
            self.snapshots.finish(slot, state, &mut self.journal, out);
        }
    }

    /// Replaces the log by a leader's snapshot, because the log is too short or differs. The snapshot is neither
    /// acknowledged nor delivered until it is durable.
    pub(super) fn install(&mut self, snapshot: Snapshot, members: RaftMembers, out: &mut Outbox) {
        let late = self.mutant.is(Mutant::R11a);
        assert!(late || snapshot.slot > self.committed, "a snapshot must be ahead of the committed slots");
        self.journal.truncate_after(self.committed);
        self.become_snapshot(&snapshot, members);
        let (slot, head) = (snapshot.slot, self.snapshot_head(&snapshot));
        let lsn = self.snapshots.take(snapshot, head, Vec::new(), &mut self.journal, out);
        self.journal.await_slot(slot, lsn);
    }

    fn snapshot_head(&self, snapshot: &Snapshot) -> Head {
        let words = [snapshot.slot.0, snapshot.stamp, self.term, self.vote_word(), 0, 0];
        self.journal.head(SNAPSHOT, words)
    }

    fn become_snapshot(&mut self, snapshot: &Snapshot, members: RaftMembers) {
        if self.mutant.is(Mutant::R11b) && self.log.last() >= snapshot.slot {
            self.log.trim_to(snapshot.slot);
        } else {
            self.log.reset(snapshot.slot, snapshot.stamp);
        }
        self.memberships = Memberships::new(snapshot.slot, members);
        self.adopt_members();
        self.committed = self.committed.max(snapshot.slot);
    }

    /// Replays the record of a snapshot. Returns `None` if the record is invalid, or older than the start of the log.
    pub(super) fn replay_snapshot(&mut self, record: &Record) -> Option<()> {
        let [slot, stamp, term, vote, ..] = record.head.words;
        let slot = Slot(slot);
        if slot < self.log.trimmed() || record.body.len() < RaftMembers::BYTES {
            return None;
        }
        let members = RaftMembers::read(&record.body.slice(0, RaftMembers::BYTES))?;
        self.take_hard_state(term, vote);
        let snapshot = Snapshot { slot, stamp, body: record.body.clone() };
        if self.log.stamp(slot) == Some(stamp) {
            self.log.trim_to(slot);
            self.memberships.trim_to(slot);
            self.committed = self.committed.max(slot);
        } else {
            self.become_snapshot(&snapshot, members);
        }
        self.snapshots.replay(snapshot);
        self.journal.replay(record.lsn, self.log.last());
        Some(())
    }
}
