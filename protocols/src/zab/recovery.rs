//! Snapshots, and recovery of a node from its journal's records.

use super::message::{EPOCHS, Message, SNAPSHOT};
use super::replica::Replica;
use crate::io::{DeliveryKind, Outbox, Record, Snapshot};
use crate::log::Entry;
use crate::snapshots::is_whole;
use crate::wire::{Frame, Head, Malformed, NodeId, Payload, Slot};

impl Replica {
    /// Replays a record of this node's own journal. Records must come in order.
    pub(super) fn replay(&mut self, record: &Record) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: record.head.kind, what };
        self.journal.continues(record, SNAPSHOT)?;
        match record.head.kind {
            SNAPSHOT if !is_whole(record) => {}
            SNAPSHOT => self.replay_snapshot(record).ok_or(malformed("the record is not a valid snapshot"))?,
            EPOCHS => self
                .replay_epochs(&record.head)
                .ok_or(malformed("the record of epochs ends at a transaction that is not in the history"))?,
            _ => self.replay_proposal(record)?,
        }
        self.journal.replay(record.lsn, self.log.last());
        Ok(())
    }

    /// Restores the epochs, and cuts the history where the record says that it ended.
    fn replay_epochs(&mut self, head: &Head) -> Option<()> {
        let [accepted, of, current, last, ..] = head.words;
        self.take_epochs(accepted, of, current);
        (self.log.trimmed()..=self.log.last()).contains(&Slot(last)).then(|| self.log.truncate_after(Slot(last)))
    }

    fn take_epochs(&mut self, accepted: u64, of: u64, current: u64) {
        let of = u32::try_from(of).ok().filter(|&id| id != u32::MAX);
        (self.accepted, self.accepted_of, self.current) = (accepted, of.map(NodeId), current);
    }

    /// Restores a transaction. It is in the log already if it was recorded again after a snapshot.
    fn replay_proposal(&mut self, record: &Record) -> Result<(), Malformed> {
        let malformed = |what| Err(Malformed { kind: record.head.kind, what });
        let frame = Frame { head: record.head, body: record.body.clone() };
        let Message::Propose(propose) = Message::read(&frame)? else { return malformed("not a record of ZAB") };
        if self.zxid(propose.slot) == Some(propose.zxid) {
            return Ok(());
        }
        if propose.slot != self.log.last() + 1 || propose.prev != self.last_zxid() {
            return malformed("the record's slot is out of order");
        }
        self.log.append(Entry { stamp: propose.zxid.0, kind: DeliveryKind::Batch, body: frame.body });
        Ok(())
    }

    /// Begins a snapshot of `slot`, if one can be taken.
    #[cold]
    pub(super) fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        let Some(stamp) = self.snapshots.stamp_to_begin(&self.log, self.delivered, slot) else { return false };
        let snapshot = Snapshot { slot, stamp, body: Payload::EMPTY };
        let head = self.snapshot_head(&snapshot);
        let later: Vec<_> = self.log.after(slot).filter_map(|slot| self.proposal(slot)).collect();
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

    /// Replaces a history that ends earlier by a leader's snapshot. Until the snapshot is durable, it counts neither in
    /// acknowledgements nor for the state machine.
    pub(super) fn install(&mut self, snapshot: Snapshot, out: &mut Outbox) {
        assert!(snapshot.slot > self.committed, "a snapshot must be ahead of the committed slots");
        self.journal.truncate_after(self.committed);
        self.restart_from(&snapshot);
        let (slot, head) = (snapshot.slot, self.snapshot_head(&snapshot));
        let lsn = self.snapshots.take(snapshot, head, Vec::new(), &mut self.journal, out);
        self.journal.await_slot(slot, lsn);
    }

    fn snapshot_head(&self, snapshot: &Snapshot) -> Head {
        let words = [snapshot.slot.0, snapshot.stamp, self.accepted, self.accepted_word(), self.current, 0];
        self.journal.head(SNAPSHOT, words)
    }

    fn restart_from(&mut self, snapshot: &Snapshot) {
        self.log.reset(snapshot.slot, snapshot.stamp);
        self.committed = self.committed.max(snapshot.slot);
    }

    /// Restores a snapshot. `None` if the record holds none, or its slot was trimmed.
    fn replay_snapshot(&mut self, record: &Record) -> Option<()> {
        let [slot, stamp, accepted, of, current, _] = record.head.words;
        let slot = Slot(slot);
        if slot < self.log.trimmed() || slot == Slot::ZERO {
            return None;
        }
        self.take_epochs(accepted, of, current);
        let snapshot = Snapshot { slot, stamp, body: record.body.clone() };
        if self.log.stamp(slot) == Some(stamp) {
            self.log.trim_to(slot);
            self.committed = self.committed.max(slot);
        } else {
            self.restart_from(&snapshot);
        }
        self.snapshots.replay(snapshot);
        Some(())
    }
}
