//! The decided blocks that are kept, their delivery, and the last snapshot.

use std::collections::VecDeque;

use super::message::Message;
use crate::io::{Deliver, DeliveryKind, Outbox, Snapshot};
use crate::journal::Journal;
use crate::log::LogSize;
use crate::wire::{Lsn, Slot};

#[derive(Clone, Debug, Default)]
pub(super) struct Ledger {
    /// Consecutive decisions, each with the last slot before it.
    decisions: VecDeque<(Slot, Message)>,
    /// The last height that is not kept.
    trimmed: u64,
    /// The last slot of the last decision.
    last: Slot,
    bytes: u64,
    delivered: Slot,
    /// The last height that is delivered.
    delivered_height: u64,
    /// The stamp is the first height after it.
    snapshot: Option<Snapshot>,
    /// The snapshot's record and the last one that belongs to it, until both are durable.
    cut: Option<[Lsn; 2]>,
    /// The slot of a snapshot that the driver is taking.
    pub(super) taking: Option<Slot>,
}

impl Ledger {
    pub(super) fn append(&mut self, decision: Message) {
        let LogSize { slots, bytes } = size(&decision);
        self.decisions.push_back((self.last, decision));
        self.last += slots;
        self.bytes += bytes;
    }

    /// Keeps a snapshot. One of a later height than the last decision replaces all.
    pub(super) fn keep(&mut self, snapshot: Snapshot, cut: Option<[Lsn; 2]>) {
        if snapshot.stamp > self.next_height() {
            self.decisions.clear();
            (self.trimmed, self.last, self.bytes) = (snapshot.stamp - 1, snapshot.slot, 0);
        }
        (self.snapshot, self.cut) = (Some(snapshot), cut);
    }

    /// Delivers, releases the records that a durable snapshot replaces, and trims. No peer lacks a height below `needed_from`.
    pub(super) fn flush(&mut self, journal: &Journal, needed_from: u64, out: &mut Outbox) {
        if let Some(snapshot) = self.snapshot.as_ref().filter(|snapshot| snapshot.stamp > self.delivered_height + 1) {
            if snapshot.slot > self.delivered {
                out.deliveries.deliver(snapshot.slot, DeliveryKind::Snapshot, &snapshot.body);
                self.taking = None;
            }
            (self.delivered, self.delivered_height) = (snapshot.slot, snapshot.stamp - 1);
        }
        let undelivered = self.decisions.range((self.delivered_height - self.trimmed) as usize..);
        for entry in undelivered.flat_map(|(_, decision)| &decision.batches).flat_map(|batches| &batches.entries) {
            self.delivered += 1;
            out.deliveries.deliver(self.delivered, DeliveryKind::Batch, &entry.batch);
        }
        self.delivered_height = self.next_height() - 1;
        if let Some([from, _]) = self.cut.take_if(|&mut [_, until]| journal.holds(until)) {
            out.release = Some(from);
        }
        let covered = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.stamp.saturating_sub(KEPT_BEFORE_SNAPSHOT));
        while let Some((before, decision)) = self.decisions.front()
            && decision.height < needed_from.max(covered)
            && self.taking.is_none_or(|taking| *before < taking)
        {
            self.bytes -= size(decision).bytes;
            self.trimmed += 1;
            self.decisions.pop_front();
        }
    }

    /// Returns the decisions from a height on; `None` if that one is trimmed.
    pub(super) fn from(&self, height: u64) -> Option<impl Iterator<Item = &Message>> {
        let skipped = height.checked_sub(self.trimmed + 1)?.min(self.decisions.len() as u64);
        Some(self.decisions.range(skipped as usize..).map(|(_, decision)| decision))
    }

    /// Returns the first height after a snapshot of `slot`; `None` if it cannot be taken, or is not newer than the last.
    pub(super) fn height_after(&self, slot: Slot) -> Option<u64> {
        let later = self.decisions.iter().rev().take_while(|&&(before, _)| before >= slot);
        let height = match later.filter(|&&(before, _)| before == slot).map(|(_, decision)| decision.height).next() {
            _ if slot == self.last => self.next_height(),
            height => height?,
        };
        let is_newer = self.snapshot.as_ref().is_none_or(|last| last.stamp < height);
        (is_newer && self.cut.is_none() && slot > Slot::ZERO && slot <= self.delivered).then_some(height)
    }

    pub(super) fn takes_snapshot(&self) -> bool {
        self.height_after(self.delivered).is_some()
    }

    /// The last snapshot, if the decisions after it are kept.
    pub(super) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref().filter(|snapshot| snapshot.stamp > self.trimmed)
    }

    pub(super) fn delivered(&self) -> Slot {
        self.delivered
    }

    pub(super) fn kept(&self) -> LogSize {
        let slots = self.decisions.front().map_or(0, |&(before, _)| self.last.saturating_since(before));
        LogSize { slots, bytes: self.bytes }
    }

    fn next_height(&self) -> u64 {
        self.trimmed + self.decisions.len() as u64 + 1
    }
}

fn size(decision: &Message) -> LogSize {
    decision.batches.as_ref().map_or(LogSize::default(), |batches| LogSize {
        slots: batches.entries.len() as u64,
        bytes: batches.body.len() as u64,
    })
}

/// The heights before a snapshot that are kept for a peer that is only a little behind.
const KEPT_BEFORE_SNAPSHOT: u64 = 8;
