//! A node's log in memory, its last snapshot, and how far both are delivered.

use quorumbench_protocols::log::{Entry, SlotLog};
use quorumbench_protocols::{Deliver, DeliveryKind, Lsn, Nanos, Outbox, Payload, Protocol, Slot, Snapshot};

use crate::adapter::Journal;

/// The content of a library's storage. The log is trimmed as far as all nodes have it, or as far as the snapshot reaches.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) log: SlotLog,
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) delivered: Slot,
    /// The slot up to which every node holds the log, durable and committed.
    pub(crate) agreed: Slot,
    /// The slot of a snapshot that the driver is taking.
    pub(crate) taking: Option<Slot>,
    /// The records of a snapshot that is not durable yet.
    pub(crate) cut: Option<Cut>,
}

/// A release of records: nothing before `from` is needed once everything up to `until` is durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cut {
    pub(crate) from: Lsn,
    pub(crate) until: Lsn,
}

impl History {
    /// Takes the driver's state machine as of `slot`. Returns `false` if that is no news, or the last one is being written.
    pub(crate) fn take_snapshot(&mut self, slot: Slot, body: &Payload) -> bool {
        let is_wanted = self.cut.is_none() && self.snapshot_slot() < slot && slot <= self.delivered;
        let fits = u32::try_from(body.len()).is_ok();
        let Some(stamp) = self.log.stamp(slot).filter(|_| is_wanted && fits) else { return false };
        self.snapshot = Some(Snapshot { slot, stamp, body: body.clone() });
        true
    }

    /// Replaces the whole log by a snapshot.
    pub(crate) fn install(&mut self, snapshot: Snapshot) {
        self.log.reset(snapshot.slot, snapshot.stamp);
        self.snapshot = Some(snapshot);
    }

    /// Delivers the slots up to `upto`, after the snapshot if that replaces some of them.
    #[inline]
    pub(crate) fn deliver(&mut self, upto: Slot, machine: &mut impl Deliver) {
        if self.is_installing() {
            let Some(snapshot) = self.snapshot.as_ref().filter(|snapshot| snapshot.slot <= upto) else { return };
            machine.deliver(snapshot.slot, DeliveryKind::Snapshot, &snapshot.body);
            self.delivered = snapshot.slot;
            self.taking = None;
        }
        self.log.deliver(&mut self.delivered, upto, machine);
    }

    /// Releases the records that a durable snapshot replaces, and trims the log up to `covered` or as far as all nodes have it.
    pub(crate) fn trim(&mut self, covered: Slot, journal: &Journal, out: &mut Outbox) {
        if let Some(cut) = self.cut.take_if(|cut| cut.until <= journal.durable) {
            out.release = Some(cut.from);
        }
        let unneeded = self.agreed.max(covered).min(self.delivered);
        self.log.trim_to(self.taking.map_or(unneeded, |taking| unneeded.min(taking)));
    }

    /// Returns whether a snapshot has replaced the log, and is not delivered yet.
    pub(crate) fn is_installing(&self) -> bool {
        self.delivered < self.log.trimmed()
    }

    pub(crate) fn snapshot_slot(&self) -> Slot {
        self.snapshot.as_ref().map_or(Slot::ZERO, |snapshot| snapshot.slot)
    }

    /// The entries after `slot`, with their slots.
    pub(crate) fn after(&self, slot: Slot) -> impl Iterator<Item = (Slot, &Entry)> {
        (slot.0 + 1..=self.log.last().0).map(Slot).map_while(|slot| Some((slot, self.log.get(slot)?)))
    }

    /// The contents of the entries after `slot`.
    pub(crate) fn bodies_after(&self, slot: Slot) -> Vec<(Slot, Payload)> {
        self.after(slot).map(|(slot, entry)| (slot, entry.body.clone())).collect()
    }
}

/// Implements [`Protocol::flush`] by its two halves.
pub(crate) fn flush_halves(protocol: &mut impl Protocol, now: Nanos, out: &mut Outbox) {
    protocol.begin_flush(now, out);
    let mut deliveries = std::mem::take(&mut out.deliveries);
    protocol.end_flush(out, &mut deliveries);
    out.deliveries = deliveries;
}
