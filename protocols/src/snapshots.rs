//! A node's last snapshot, and the points up to which it trims its journal and its log.

use crate::io::{Config, Deliver, DeliveryKind, Outbox, Record, Snapshot, SnapshotStage};
use crate::journal::Journal;
use crate::log::SlotLog;
use crate::mutant::Mutant;
use crate::settings::Settings;
use crate::transfer::{Part, Transfer};
use crate::window::MAX_WINDOWS_SENT;
use crate::wire::{Head, Lsn, Malformed, NodeId, Payload, Slot};

/// The last snapshot, taken here or received.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshots {
    last: Option<Snapshot>,
    /// The part of the journal to release once the snapshot is durable; `None` if it is.
    cut: Option<Cut>,
    /// The snapshot whose state the driver has yet to bring.
    begun: Option<Begun>,
    /// The last slot in a durable snapshot.
    covered: Slot,
    /// Nodes that get a snapshot, or the slots after it.
    receivers: Vec<Receiver>,
    /// The slot up to which every member holds the log, durable and committed. It stays true when the leader that
    /// announced it is gone. It is not recorded: a recovered node merely keeps more than it must.
    agreed: Slot,
    /// The slot of a snapshot that the driver is taking. The log after it is recorded again with the snapshot.
    pub(crate) taking: Option<Slot>,
    /// Slots of a snapshot that the log keeps, because a slow node may ask for them.
    trailing_slots: u64,
    window: usize,
    /// Bytes of a snapshot sent in one frame.
    chunk: usize,
    /// Bytes of the protocol's own at the start of a snapshot's body.
    prefix: usize,
}

/// A node for which the log is kept until it has caught up. Otherwise one snapshot would follow another, where sending one
/// takes longer than the time between two.
#[derive(Clone, Copy, Debug)]
struct Receiver {
    id: NodeId,
    /// The slot of its snapshot, or the last that it has acknowledged since.
    has: Slot,
    /// Set if the snapshot was still being sent in this flush.
    is_installing: bool,
    /// The lag in slots at which it is given up: a node that is dead or too slow must not fill the memory.
    max_lag: u64,
}

/// A snapshot that has its place in the journal.
#[derive(Clone, Debug)]
struct Begun {
    /// The snapshot so far, whose body has only the protocol's own bytes.
    snapshot: Snapshot,
    head: Head,
    lsn: Lsn,
}

/// A release of records: nothing before `from` is needed once everything up to `until` is durable.
#[derive(Clone, Copy, Debug)]
struct Cut {
    from: Lsn,
    until: Lsn,
}

impl Snapshots {
    /// Creates the state of a node without a snapshot, whose protocol puts `prefix` bytes before the state machine's.
    pub(crate) fn new(config: &Config, prefix: usize) -> Self {
        assert!(config.window > 0, "the window must be at least 1");
        let chunk = config.chunk.max(prefix).max(1);
        Self { trailing_slots: config.window as u64, window: config.window, chunk, prefix, ..Self::default() }
    }

    pub(crate) fn configure(&mut self, settings: &Settings) {
        self.trailing_slots = settings.trailing_slots().unwrap_or(self.trailing_slots);
    }

    pub(crate) fn last(&self) -> Option<&Snapshot> {
        self.last.as_ref()
    }

    /// Returns whether a snapshot of `slot` would be newer than the last one, and none is being written.
    pub(crate) fn takes(&self, slot: Slot) -> bool {
        self.cut.is_none() && self.last.as_ref().is_none_or(|last| last.slot < slot)
    }

    /// The stamp for a new snapshot of `slot` with `len` bytes, or `None` if it cannot be taken. The slot must be in the
    /// `log`, `delivered` and newer than the last snapshot.
    pub(crate) fn stamp(&self, log: &SlotLog, delivered: Slot, slot: Slot, len: usize) -> Option<u64> {
        log.stamp(slot).filter(|_| fits(len) && slot > Slot::ZERO && slot <= delivered && self.takes(slot))
    }

    /// The stamp for a snapshot of `slot` that may begin now.
    pub(crate) fn stamp_to_begin(&self, log: &SlotLog, delivered: Slot, slot: Slot) -> Option<u64> {
        self.stamp(log, delivered, slot, 1)
    }

    pub(crate) fn has_begun(&self, slot: Slot) -> bool {
        self.begun.as_ref().is_some_and(|begun| begun.snapshot.slot == slot)
    }

    /// Records the beginning of a snapshot whose state is not known yet, followed by `later`: everything else that the node
    /// must remember now.
    #[cold]
    pub(crate) fn begin(
        &mut self,
        snapshot: Snapshot,
        head: Head,
        later: impl IntoIterator<Item = (Head, Payload)>,
        journal: &mut Journal,
        out: &mut Outbox,
    ) {
        let lsn = journal.record_other(SnapshotStage::Begun.mark(head), Payload::EMPTY, out);
        for (head, body) in later {
            journal.record_other(head, body, out);
        }
        self.begun = Some(Begun { snapshot, head, lsn });
    }

    /// Records the `state` of the snapshot that was begun for `slot`. The records before its beginning can then be released.
    #[cold]
    pub(crate) fn finish(&mut self, slot: Slot, state: &Payload, journal: &mut Journal, out: &mut Outbox) {
        let Some(Begun { mut snapshot, head, lsn }) = self.begun.take_if(|begun| begun.snapshot.slot == slot) else {
            return;
        };
        snapshot.body = snapshot.body.pieces().iter().chain(state.pieces()).cloned().collect();
        if self.takes(slot) && fits(snapshot.body.len()) {
            let until = journal.record_other(SnapshotStage::Finished.mark(head), snapshot.body.clone(), out);
            self.cut = Some(Cut { from: lsn, until });
            self.last = Some(snapshot);
        }
    }

    /// Records a whole snapshot, followed by `later`: everything else that the node must remember. Earlier records can then
    /// be released. `later` covers only the slots that were in flight at the snapshot, or came while it was taken.
    /// Returns the snapshot's record.
    #[cold]
    pub(crate) fn take(
        &mut self,
        snapshot: Snapshot,
        head: Head,
        later: Vec<(Head, Payload)>,
        journal: &mut Journal,
        out: &mut Outbox,
    ) -> Lsn {
        let from = journal.record_other(head, snapshot.body.clone(), out);
        for (head, body) in later {
            journal.record_other(head, body, out);
        }
        self.cut = Some(Cut { from, until: journal.last() });
        self.last = Some(snapshot);
        from
    }

    /// Takes a snapshot found in the journal after a crash.
    pub(crate) fn replay(&mut self, snapshot: Snapshot) {
        self.covered = snapshot.slot;
        self.last = Some(snapshot);
    }

    /// The last snapshot, if it includes the slot `trimmed`: together with the log after that slot it is complete.
    pub(crate) fn reaches(&self, trimmed: Slot) -> Option<&Snapshot> {
        self.last.as_ref().filter(|last| last.slot >= trimmed)
    }

    /// The next part of a snapshot to send to a node, if the limit in flight allows one. The log keeps the slots after a
    /// snapshot that is asked for in each flush.
    pub(crate) fn next_part(&mut self, to: NodeId, transfer: &mut Transfer) -> Option<(Part, Payload)> {
        self.receivers.retain(|receiver| receiver.id != to);
        self.receivers.push(Receiver { id: to, has: transfer.snapshot.slot, is_installing: true, max_lag: 0 });
        transfer.next(self.chunk)
    }

    /// Notes how far the nodes have come that were sent a snapshot. `has` returns a node's last slot, if it is known.
    #[inline]
    pub(crate) fn follow_receivers(&mut self, has: impl Fn(NodeId) -> Option<Slot>) {
        for receiver in &mut self.receivers {
            receiver.has = receiver.has.max(has(receiver.id).unwrap_or(Slot::ZERO));
        }
    }

    /// Notes that every member holds everything up to `slot`, durable and committed. None will ask for it, and no leader
    /// will overwrite it.
    #[inline]
    pub(crate) fn agree(&mut self, slot: Slot) {
        self.agreed = self.agreed.max(slot);
    }

    /// The slot up to which every member holds the log, durable and committed.
    pub(crate) fn agreed(&self) -> Slot {
        self.agreed
    }

    /// Ends a flush: delivers the log up to `upto`, after the last snapshot if that replaces slots not delivered yet.
    /// Then releases the records that a durable snapshot replaces, and trims the log.
    pub(crate) fn flush(
        &mut self,
        log: &mut SlotLog,
        journal: &Journal,
        delivered: &mut Slot,
        upto: Slot,
        release: &mut Option<Lsn>,
        machine: &mut impl Deliver,
    ) {
        if *delivered >= log.trimmed() || self.deliver(journal, delivered, machine) {
            log.deliver(delivered, upto, machine);
        }
        let unneeded = self.release(journal, *delivered, release);
        log.trim_to(self.taking.map_or(unneeded, |taking| unneeded.min(taking)));
    }

    /// Delivers the last snapshot once it is durable. Returns whether it did, so that the state machine is where the log
    /// begins.
    #[cold]
    fn deliver(&mut self, journal: &Journal, delivered: &mut Slot, machine: &mut impl Deliver) -> bool {
        let Some(Snapshot { slot, body, .. }) = self.last.as_ref().filter(|last| journal.slot() >= last.slot) else {
            return false;
        };
        let body = body.slice(self.prefix, body.len() - self.prefix);
        machine.deliver(*slot, DeliveryKind::Snapshot, &body);
        *delivered = *slot;
        self.taking = None;
        true
    }

    /// Releases the records that a durable snapshot replaces. Returns the slot up to which the log may be trimmed.
    ///
    /// Up to there everything is delivered and durable here, and either all members have it or the snapshot covers it.
    /// The first kind needs no snapshot, and only memory is trimmed: the journal keeps its records until a snapshot
    /// releases them, so a node that crashes reads back slots which the others have trimmed, and needs no help.
    ///
    /// This is not enough alone, because a node that is down stops the trimming on all others, and a new node was not
    /// counted. Both need snapshots. The driver is asked for one if its policy brought none
    /// ([`Protocol::wants_snapshot`](crate::Protocol::wants_snapshot)). Neither way helps a node that comes back blank
    /// under its old id: it may have voted, so it must join as a new node.
    #[inline]
    fn release(&mut self, journal: &Journal, delivered: Slot, release: &mut Option<Lsn>) -> Slot {
        if let Some(cut) = self.cut.take_if(|cut| journal.holds(cut.until) || journal.mutant.is(Mutant::Q6)) {
            *release = Some(cut.from);
            self.covered = self.last.as_ref().map_or(Slot::ZERO, |last| last.slot);
        }
        let covered = Slot(self.covered.saturating_since(Slot(self.trailing_slots)));
        let covered = if self.receivers.is_empty() { covered } else { covered.min(self.wanted(delivered)) };
        self.agreed.min(delivered).min(journal.slot()).max(covered)
    }

    /// Returns the slot after which receivers need the log. Forgets those that have caught up, or have fallen twice as far
    /// behind as they were when they had their snapshot.
    #[cold]
    fn wanted(&mut self, delivered: Slot) -> Slot {
        let window = self.window as u64;
        let caught_up_lag = self.trailing_slots.max(1);
        self.receivers.retain_mut(|receiver| {
            let lag = delivered.saturating_since(receiver.has);
            if std::mem::take(&mut receiver.is_installing) {
                receiver.max_lag = 2 * lag + MAX_WINDOWS_SENT as u64 * window;
                return true;
            }
            (caught_up_lag..=receiver.max_lag).contains(&lag)
        });
        self.receivers.iter().map(|receiver| receiver.has).min().unwrap_or(delivered)
    }
}

/// Returns whether a snapshot fits in a record. It must have some bytes, because an empty one cannot be sent.
fn fits(len: usize) -> bool {
    u32::try_from(len).is_ok_and(|len| len > 0)
}

/// Passes a journal's records to `replay`. A snapshot that was finished appears as a whole one, at the place of its beginning.
/// The other records of the kind `snapshot` that are not [whole](is_whole) mean nothing.
pub(crate) fn replay_joined(
    records: &[Record],
    snapshot: u8,
    mut replay: impl FnMut(&Record) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let stage = |record: &Record| SnapshotStage::of(&record.head, Some(snapshot));
    for (at, record) in records.iter().enumerate() {
        if stage(record) == Some(SnapshotStage::Begun)
            && let Some(next) = records[at + 1..].iter().find(|next| stage(next).is_some())
            && stage(next) == Some(SnapshotStage::Finished)
            && !next.body.is_empty()
        {
            replay(&Record { lsn: record.lsn, head: SnapshotStage::Whole.mark(next.head), body: next.body.clone() })?;
        } else {
            replay(record)?;
        }
    }
    Ok(())
}

/// Returns whether the record of a snapshot holds all of it.
pub(crate) fn is_whole(record: &Record) -> bool {
    SnapshotStage::of(&record.head, Some(record.head.kind)) == Some(SnapshotStage::Whole)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Entry;

    #[test]
    fn a_snapshot_is_of_what_was_delivered_and_new() {
        let (mut log, mut snapshots) = (SlotLog::default(), Snapshots::default());
        for stamp in [3, 4, 4] {
            log.append(Entry { stamp, kind: DeliveryKind::Batch, body: Payload::EMPTY });
        }
        let stamp = |snapshots: &Snapshots, slot, len| snapshots.stamp(&log, Slot(2), Slot(slot), len);
        assert_eq!([1, 2].map(|slot| stamp(&snapshots, slot, 9)), [Some(3), Some(4)]);
        assert_eq!([0, 3, 4].map(|slot| stamp(&snapshots, slot, 9)), [None; 3]);
        assert_eq!([0, 1 << 32].map(|len| stamp(&snapshots, 2, len)), [None; 2]);
        snapshots.replay(Snapshot { slot: Slot(1), stamp: 3, body: Payload::EMPTY });
        assert_eq!([1, 2].map(|slot| stamp(&snapshots, slot, 9)), [None, Some(4)]);
        let (mut journal, mut out) = (Journal::default(), Outbox::default());
        let one = Snapshot { slot: Slot(1), stamp: 3, body: Payload::EMPTY };
        snapshots.take(one, Head::default(), Vec::new(), &mut journal, &mut out);
        assert_eq!(stamp(&snapshots, 2, 9), None, "one is being written");
    }
}
