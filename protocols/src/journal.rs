//! Tracks which slots of this node are durable, and whether its hard state is: the term and vote, the ballot, or the
//! epochs.

use std::collections::VecDeque;

use crate::burst::{Batches, Burst};
use crate::io::{Config, Outbox, Record, SnapshotStage};
use crate::mutant::{Mutant, Switch};
use crate::wire::{Head, Lsn, Malformed, Payload, Slot, reject};

/// Numbers the records, and tracks by [`Lsn`] which ones are durable.
#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    /// A head with this node's id and group.
    own: Head,
    /// The last record emitted.
    last: Lsn,
    /// The last durable record.
    durable: Lsn,
    /// The last record of hard state.
    hard_state: Lsn,
    /// Records of slots that are still in the log and not yet durable, ascending in both numbers.
    ///
    /// A truncated slot leaves this queue at once. If the slot is written again, in whatever term, only its new record
    /// can make it durable: the acknowledgement of the old record finds no entry.
    unsynced: VecDeque<Unsynced>,
    /// Every slot of the log up to this one is durable.
    slot: Slot,
    pub(crate) mutant: Switch,
}

/// Consecutive slots with consecutive records.
#[derive(Clone, Copy, Debug)]
struct Unsynced {
    lsn: Lsn,
    first: Slot,
    last: Slot,
}

impl Journal {
    pub(crate) fn new(config: &Config) -> Self {
        let own = Head { from: config.id, group: config.group, ..Head::default() };
        Self { own, mutant: config.mutant, ..Self::default() }
    }

    /// The head of a record of this node's own state, which is no message.
    pub(crate) fn head(&self, kind: u8, words: [u64; 6]) -> Head {
        Head { kind, words, ..self.own }
    }

    /// Records a slot, with `head` and `body` as sent on the wire. The body's length in the head is filled in, as in all
    /// records.
    #[inline(always)]
    pub(crate) fn record_slot(&mut self, slot: Slot, head: Head, body: &Payload, out: &mut Outbox) {
        self.last += 1;
        out.record_slot(self.last, head, body);
        self.await_slot(slot, self.last);
    }

    /// Records a burst of slots, the first of which is `slot`.
    #[inline(always)]
    pub(crate) fn record_slots(&mut self, slot: Slot, burst: &Burst<'_, impl Batches>, out: &mut Outbox) {
        let lsn = self.record_burst(burst, out);
        self.unsynced.push_back(Unsynced { lsn, first: slot, last: slot + (burst.len as u64 - 1) });
    }

    /// Records a burst without awaiting its slots, and returns the number of its first record.
    #[inline(always)]
    pub(crate) fn record_burst(&mut self, burst: &Burst<'_, impl Batches>, out: &mut Outbox) -> Lsn {
        let first = self.last + 1;
        burst.record(first, out);
        self.last += burst.len as u64;
        first
    }

    /// Counts the log as durable up to `slot` once the record `lsn` is. A later slot must not be waiting already.
    #[inline]
    pub(crate) fn await_slot(&mut self, slot: Slot, lsn: Lsn) {
        self.unsynced.push_back(Unsynced { lsn, first: slot, last: slot });
    }

    /// Records the complete hard state at once. Written in two steps, a crash between them could pair a new term with an
    /// old vote.
    pub(crate) fn record_hard_state(&mut self, head: Head, out: &mut Outbox) {
        self.hard_state = self.record(head, Payload::EMPTY, out);
    }

    fn record(&mut self, head: Head, body: Payload, out: &mut Outbox) -> Lsn {
        self.last += 1;
        out.records.push(Record { lsn: self.last, head: Head { body_len: body.len() as u32, ..head }, body });
        self.last
    }

    /// The last record emitted.
    pub(crate) fn last(&self) -> Lsn {
        self.last
    }

    /// The last durable record.
    pub(crate) fn durable(&self) -> Lsn {
        self.durable
    }

    /// Returns whether everything up to and with `lsn` is durable.
    pub(crate) fn holds(&self, lsn: Lsn) -> bool {
        lsn <= self.durable
    }

    /// Records something other than a new slot. The caller checks its durability with [`holds`](Self::holds).
    pub(crate) fn record_other(&mut self, head: Head, body: Payload, out: &mut Outbox) -> Lsn {
        self.record(head, body, out)
    }

    /// Checks that a record read after a crash follows the last one or begins the journal, which only the very first
    /// record or a whole snapshot may do.
    pub(crate) fn continues(&self, record: &Record, snapshot: u8) -> Result<(), Malformed> {
        let begins =
            self.last == Lsn::ZERO && SnapshotStage::of(&record.head, Some(snapshot)) == Some(SnapshotStage::Whole);
        reject(record.lsn != self.last + 1 && !begins, "the journal has a gap")
            .map_err(|what| Malformed { kind: record.head.kind, what })
    }

    /// Takes a record read after a crash: it is durable, and so is the log up to `slot`.
    pub(crate) fn replay(&mut self, lsn: Lsn, slot: Slot) {
        (self.last, self.durable, self.slot) = (lsn, lsn, slot);
    }

    /// Forgets everything after `slot`, as the log has done.
    pub(crate) fn truncate_after(&mut self, slot: Slot) {
        while !self.mutant.is(Mutant::R5a)
            && let Some(newest) = self.unsynced.back_mut().filter(|newest| newest.last > slot)
        {
            newest.last = slot;
            if newest.first > slot {
                self.unsynced.pop_back();
            }
        }
        if !self.mutant.is(Mutant::R5b) {
            self.slot = self.slot.min(slot);
        }
    }

    /// Notes that everything up to and with `lsn` is durable.
    pub(crate) fn on_durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(lsn.min(self.last));
        if self.durable == self.last {
            self.slot = self.unsynced.back().map_or(self.slot, |newest| newest.last);
            self.unsynced.clear();
        }
        while let Some(oldest) = self.unsynced.front_mut()
            && oldest.lsn <= self.durable
        {
            self.slot = oldest.last.min(oldest.first + self.durable.saturating_since(oldest.lsn));
            if self.slot < oldest.last {
                *oldest = Unsynced { lsn: self.durable + 1, first: self.slot + 1, ..*oldest };
                return;
            }
            self.unsynced.pop_front();
        }
    }

    /// The last slot of the durable part of the log.
    pub(crate) fn slot(&self) -> Slot {
        self.slot
    }

    /// Returns whether the current hard state would survive a crash.
    pub(crate) fn holds_hard_state(&self) -> bool {
        self.hard_state <= self.durable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_becomes_durable_and_is_truncated_slot_by_slot() {
        let mut journal = Journal::default();
        let mut batches = VecDeque::from([Payload::EMPTY; 9]);
        let burst = Burst::of_batches(&mut batches, 9, Head::default(), [0; 6]).expect("a burst");
        journal.record_slots(Slot(11), &burst, &mut Outbox::default());
        journal.truncate_after(Slot(16));
        let durable = [1, 4, 4, 5, 8, 9].map(|lsn| {
            journal.on_durable(Lsn(lsn));
            journal.slot().0
        });
        assert_eq!(durable, [11, 14, 14, 15, 16, 16]);
    }

    #[test]
    fn durability_of_a_truncated_slot_is_not_credited() {
        let (mut journal, mut out) = (Journal::default(), Outbox::default());
        let mut write = |journal: &mut Journal, slot| {
            journal.record_slot(Slot(slot), Head::default(), &Payload::EMPTY, &mut out);
            out.records.last().map(|record| record.lsn).expect("a record")
        };
        let (first, second) = (write(&mut journal, 1), write(&mut journal, 2));
        journal.truncate_after(Slot(1));
        let again = write(&mut journal, 2);
        journal.on_durable(first);
        assert_eq!(journal.slot(), Slot(1));
        journal.on_durable(second);
        assert_eq!(journal.slot(), Slot(1), "that was the old slot 2");
        journal.on_durable(again);
        assert_eq!(journal.slot(), Slot(2));
        journal.truncate_after(Slot(0));
        assert_eq!(journal.slot(), Slot(0));
        journal.on_durable(Lsn(u64::MAX));
        assert_eq!(journal.slot(), Slot(0));
    }
}
