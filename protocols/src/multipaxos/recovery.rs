//! Recovery after a crash: replay of records, snapshots, and trimming (*Paxos Made Live*, section 5.5).

use super::message::{Message, PROMISED, SNAPSHOT};
use super::replica::Replica;
use crate::io::{Outbox, Record, Snapshot};
use crate::mutant::Mutant;
use crate::paxos::{Accepted, Ballot};
use crate::snapshots::is_whole;
use crate::wire::{Frame, Head, Malformed, Payload, Slot};

impl Replica {
    /// Replays a record of this node's journal: a promise, an accepted value, which replaces an earlier one in the same
    /// slot, a decided value, or a snapshot.
    pub(super) fn replay(&mut self, record: &Record) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: record.head.kind, what };
        self.journal.continues(record, SNAPSHOT)?;
        match record.head.kind {
            PROMISED => {
                let ballot = Ballot::read(record.head.words[0]).ok_or(malformed("the record has no valid ballot"))?;
                if !self.mutant.is(Mutant::MP1a) {
                    self.promised = self.promised.max(ballot);
                }
            }
            SNAPSHOT if !is_whole(record) => {}
            SNAPSHOT => self.replay_snapshot(record).ok_or(malformed("the record is not a valid snapshot"))?,
            _ => self.replay_value(record)?,
        }
        self.seen = self.promised;
        self.journal.replay(record.lsn, self.log.last());
        Ok(())
    }

    fn replay_value(&mut self, record: &Record) -> Result<(), Malformed> {
        let frame = Frame { head: record.head, body: record.body.clone() };
        let malformed = |what| Malformed { kind: record.head.kind, what };
        let (slot, ballot, kind, decided, proposed) = match Message::read(&frame)? {
            Message::Accept(a) => (a.slot, a.ballot, a.kind, a.decided, true),
            Message::Learned(l) => (l.slot, l.stamp, l.kind, l.decided, false),
            _ => return Err(malformed("not a record of Multi-Paxos")),
        };
        if proposed && !self.mutant.is(Mutant::MP1a) {
            self.promised = self.promised.max(ballot);
        }
        // The slot itself must wait: the value accepted in it earlier may not be the one decided.
        self.decide_to(decided.min(slot - 1));
        if slot.saturating_since(self.log.last()) > self.most_adopted() {
            return Err(malformed("the record's slot is out of order"));
        }
        // The condition fails for a slot that was decided since, or recorded again after a snapshot.
        if slot > self.log.last() && !(proposed && self.mutant.is(Mutant::MP1b)) {
            self.acceptor.put(&mut self.log, slot, Accepted { ballot, kind, body: frame.body }, record.lsn);
        }
        self.decide_to(decided);
        Ok(())
    }

    /// Decides slots up to `decided`, as the node did before the crash. Slots whose values are missing follow in later
    /// records.
    fn decide_to(&mut self, decided: Slot) {
        self.decide(decided.saturating_since(self.log.last()), None);
    }

    fn replay_snapshot(&mut self, record: &Record) -> Option<()> {
        let [slot, word, promised, ..] = record.head.words;
        let (slot, word) = (Slot(slot), Ballot::read(word)?.word());
        if slot < self.log.trimmed() || record.body.is_empty() {
            return None;
        }
        self.promised = self.promised.max(Ballot::read(promised)?);
        let snapshot = Snapshot { slot, stamp: word, body: record.body.clone() };
        if slot <= self.log.last() {
            self.log.trim_to(slot);
        } else {
            self.acceptor.skip_to(&mut self.log, slot, word);
        }
        self.snapshots.replay(snapshot);
        Some(())
    }

    /// Begins a snapshot of `slot`, if one can be taken.
    #[cold]
    pub(super) fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        let Some(stamp) = self.snapshots.stamp_to_begin(&self.log, self.delivered, slot) else { return false };
        let snapshot = Snapshot { slot, stamp, body: Payload::EMPTY };
        let (head, later) = (self.snapshot_head(&snapshot), self.records_after(slot));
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

    /// Replaces the log by another node's snapshot, because the log is too short. The snapshot is neither announced nor
    /// delivered until it is durable.
    pub(super) fn install(&mut self, snapshot: Snapshot, out: &mut Outbox) {
        assert!(snapshot.slot > self.log.last(), "a snapshot must be ahead of the decided slots");
        self.acceptor.skip_to(&mut self.log, snapshot.slot, snapshot.stamp);
        let (slot, head, later) = (snapshot.slot, self.snapshot_head(&snapshot), self.records_after(snapshot.slot));
        let lsn = self.snapshots.take(snapshot, head, later, &mut self.journal, out);
        self.journal.await_slot(slot, lsn);
    }

    fn snapshot_head(&self, snapshot: &Snapshot) -> Head {
        self.journal.head(SNAPSHOT, [snapshot.slot.0, snapshot.stamp, self.promised.word(), 0, 0, 0])
    }

    /// Returns the records of the decided and the accepted values after `slot`.
    fn records_after(&self, slot: Slot) -> Vec<(Head, Payload)> {
        let learned = self.log.after(slot).filter_map(|slot| {
            let entry = self.log.get(slot)?;
            Some((self.learned_head(slot, entry), entry.body.clone()))
        });
        let accepted = self.accepted().map(|(slot, value)| (self.record_head(slot, &value), value.body));
        learned.chain(accepted).collect()
    }
}
