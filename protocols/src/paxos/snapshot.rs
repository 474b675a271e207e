//! Snapshots, which replace trimmed records and slots, also for a learner that lacks them.

use super::Site;
use super::ballot::Ballot;
use super::learner::Learner;
use super::message::{Chunk, Message, Proposal, SNAPSHOT};
use crate::io::{Outbox, Snapshot};
use crate::journal::Journal;
use crate::transfer::{Arrived, Arriving, Part, Transfer};
use crate::wire::{Head, NodeId, Payload, Recipients, Slot};

/// Limit on heartbeats without progress in a transfer. After that the sender stops, and the receiver drops the parts that
/// it has.
const MAX_SILENT: u32 = 16;

impl Learner {
    /// Takes the driver's state machine as of `slot`. `accepted` are the records of this node's acceptor.
    #[cold]
    pub(super) fn take_snapshot(
        &mut self,
        site: &Site,
        slot: Slot,
        body: &Payload,
        accepted: Vec<(Head, Payload)>,
        journal: &mut Journal,
        out: &mut Outbox,
    ) {
        let Some(stamp) = self.snapshots.stamp(&self.log, self.delivered, slot, body.len()) else { return };
        let learned = self.log.after(slot).filter_map(|slot| {
            let entry = self.log.get(slot)?;
            let proposal = Proposal { slot, ballot: Ballot::read(entry.stamp)? };
            Some((site.head(Message::Learn(proposal)), entry.body.clone()))
        });
        let later = learned.chain(accepted).collect();
        let snapshot = Snapshot { slot, stamp, body: body.clone() };
        self.snapshots.take(snapshot, record_head(journal, slot, stamp), later, journal, out);
    }

    /// Takes a part of another node's snapshot. Returns whether the snapshot is complete and now replaces the log.
    #[cold]
    pub(super) fn on_chunk(
        &mut self,
        site: &Site,
        from: NodeId,
        chunk: &Chunk,
        body: &Payload,
        journal: &mut Journal,
        out: &mut Outbox,
    ) -> bool {
        if chunk.slot <= self.log.last() {
            site.send(Recipients::One(from), self.standing(journal), Payload::EMPTY, out);
            return false;
        }
        let whole = self.arriving.add(from, &chunk.part(), body);
        if self.arriving.acknowledged() > chunk.offset {
            self.stalled = 0;
        }
        let Some(snapshot) = whole else { return false };
        let (slot, stamp) = (snapshot.slot, snapshot.stamp);
        self.log.reset(slot, stamp);
        let lsn = self.snapshots.take(snapshot, record_head(journal, slot, stamp), Vec::new(), journal, out);
        journal.await_slot(slot, lsn);
        true
    }

    pub(super) fn on_received(&mut self, from: NodeId, slot: Slot, offset: u64) -> Result<(), &'static str> {
        let other = &mut self.others[from.0 as usize];
        let Some(transfer) = other.transfer.as_mut().filter(|transfer| transfer.snapshot.slot == slot) else {
            return Ok(());
        };
        transfer.on_received(offset)?;
        other.silent = 0;
        Ok(())
    }

    /// Returns whether another node needs a newer snapshot than this node has.
    pub(super) fn wants_snapshot(&self) -> bool {
        !self.lacking.is_empty() && self.snapshots.takes(self.delivered)
    }

    /// Handles a heartbeat for all transfers of snapshots. An incomplete snapshot is dropped when its sender is gone,
    /// because it would keep out an older one that another node can send.
    pub(super) fn on_silence(&mut self) {
        self.stalled += 1;
        if self.stalled > MAX_SILENT {
            (self.arriving, self.stalled) = (Arriving::default(), 0);
        }
        for id in self.sending.iter() {
            let other = &mut self.others[id.0 as usize];
            other.silent += 1;
            let expired = other.silent > MAX_SILENT;
            if other.transfer.take_if(|_| expired).is_some() {
                self.sending = self.sending.without(id);
            }
            if let Some(transfer) = &mut other.transfer {
                transfer.on_heartbeat();
            }
        }
    }

    /// Acknowledges received parts of a snapshot, and sends the last snapshot, a few parts at a time, to nodes that lack
    /// trimmed slots.
    pub(super) fn send_snapshots(&mut self, site: &Site, out: &mut Outbox) {
        if let Some(Arrived { to, slot, offset }) = self.arriving.take_answer() {
            site.send(Recipients::One(to), Message::Received { slot, offset }, Payload::EMPTY, out);
        }
        if let Some(snapshot) = self.snapshots.reaches(self.log.trimmed()) {
            for id in std::mem::take(&mut self.lacking).iter() {
                self.others[id.0 as usize].transfer = Some(Transfer::new(snapshot.clone()));
                self.sending = self.sending.with(id);
            }
        }
        for id in self.sending.iter() {
            let Some(transfer) = &mut self.others[id.0 as usize].transfer else { continue };
            while let Some((Part { slot, stamp, offset, total }, body)) = self.snapshots.next_part(id, transfer) {
                let ballot = Ballot::read(stamp).unwrap_or(Ballot::ZERO);
                site.send(Recipients::One(id), Message::Chunk(Chunk { slot, ballot, offset, total }), body, out);
            }
        }
    }

    /// Replays the record of a snapshot. Returns whether it replaces the log, or `None` if it is invalid or older than
    /// the start of the log.
    pub(super) fn replay_snapshot(&mut self, slot: Slot, stamp: u64, body: &Payload) -> Option<bool> {
        if slot < self.log.trimmed() || slot == Slot::ZERO || Ballot::read(stamp).is_none() {
            return None;
        }
        let news = slot > self.log.last();
        if news {
            self.log.reset(slot, stamp);
        } else {
            self.log.trim_to(slot);
        }
        self.snapshots.replay(Snapshot { slot, stamp, body: body.clone() });
        Some(news)
    }
}

fn record_head(journal: &Journal, slot: Slot, stamp: u64) -> Head {
    journal.head(SNAPSHOT, [slot.0, stamp, 0, 0, 0, 0])
}
