//! Sends a snapshot to a node that lacks trimmed slots: in parts, a few at a time, over links that lose and repeat
//! frames.

use bytes::Bytes;

use crate::io::Snapshot;
use crate::wire::{NodeId, Payload, Slot, reject};

/// The position of a frame's bytes in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    /// The last slot in the snapshot.
    pub(crate) slot: Slot,
    /// The term, ballot or epoch of that slot.
    pub(crate) stamp: u64,
    /// Offset of the bytes in the snapshot.
    pub(crate) offset: u64,
    /// Bytes of the whole snapshot.
    pub(crate) total: u64,
}

impl Part {
    /// Checks that a part with `len` bytes is possible. All numbers are small enough that their sum cannot overflow.
    pub(crate) fn check(&self, len: u64) -> Result<(), &'static str> {
        reject(self.slot == Slot::ZERO || self.stamp == 0, "the snapshot covers no slot")?;
        reject(self.total > u64::from(u32::MAX), "the snapshot is too large for a record")?;
        reject(len == 0 || self.offset + len > self.total, "the chunk is empty, or ends beyond the snapshot")
    }
}

/// A snapshot being sent to another node.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    pub(crate) snapshot: Snapshot,
    /// Bytes that the receiver has.
    acknowledged: usize,
    /// Bytes sent, acknowledged or not.
    sent: usize,
    /// Set if the receiver got more since the last heartbeat.
    moved: bool,
    /// Heartbeats without progress, since the last one with progress or the last stall.
    quiet: u32,
    /// The heartbeats without progress that are no stall. It adapts to links on which a part takes long.
    patience: u32,
    /// Set after more than these: frames were lost, or the receiver forgot what it had.
    stalled: bool,
}

impl Transfer {
    /// Chunks that may be in flight.
    const IN_FLIGHT: usize = 4;
    const MAX_PATIENCE: u32 = 15;

    pub(crate) fn new(snapshot: Snapshot) -> Self {
        Self { snapshot, acknowledged: 0, sent: 0, moved: true, quiet: 0, patience: 0, stalled: false }
    }

    /// The next part to send, of at most `chunk` bytes, if the limit in flight allows one.
    pub(crate) fn next(&mut self, chunk: usize) -> Option<(Part, Payload)> {
        let Snapshot { slot, stamp, ref body } = self.snapshot;
        let total = body.len();
        let ahead = if self.stalled { 1 } else { Self::IN_FLIGHT };
        if self.sent == total || self.sent - self.acknowledged >= ahead * chunk {
            return None;
        }
        let (offset, len) = (self.sent, chunk.min(total - self.sent));
        self.sent += len;
        Some((Part { slot, stamp, offset: offset as u64, total: total as u64 }, body.slice(offset, len)))
    }

    /// Handles a heartbeat. After too many without progress, sending resumes at the bytes that the receiver is known to
    /// have, or at the start if it had everything. The next stall then takes twice as long (RFC 6298, section 5.5).
    pub(crate) fn on_heartbeat(&mut self) {
        if std::mem::take(&mut self.moved) {
            let took = std::mem::take(&mut self.quiet);
            self.patience = (2 * took).max(self.patience.saturating_sub(1)).min(Self::MAX_PATIENCE);
        } else if self.quiet < self.patience {
            self.quiet += 1;
        } else {
            (self.quiet, self.stalled) = (0, true);
            self.patience = (2 * self.patience + 1).min(Self::MAX_PATIENCE);
            self.acknowledged = if self.acknowledged == self.snapshot.body.len() { 0 } else { self.acknowledged };
            self.sent = self.acknowledged;
        }
    }

    /// Notes that the receiver has everything up to `offset`. A smaller offset than before is believed only after a
    /// stall, since it may be an old answer. Returns whether the receiver has the whole snapshot.
    pub(crate) fn on_received(&mut self, offset: u64) -> Result<bool, &'static str> {
        let total = self.snapshot.body.len();
        let offset = usize::try_from(offset).ok().filter(|&offset| offset <= total);
        let offset = offset.ok_or("the acknowledged bytes were never sent")?;
        if offset > self.acknowledged || (self.stalled && offset < self.acknowledged) {
            self.sent = if offset > self.acknowledged { self.sent.max(offset) } else { offset };
            self.acknowledged = offset;
            (self.moved, self.stalled) = (true, false);
        }
        Ok(offset == total)
    }
}

/// A snapshot being received, if any, and the answer owed for its parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arriving {
    assembly: Option<Assembly>,
    answer: Option<Arrived>,
}

/// The answer to parts of a snapshot: how much of it is here.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrived {
    /// The sender of the parts.
    pub(crate) to: NodeId,
    /// The snapshot's last slot.
    pub(crate) slot: Slot,
    /// Bytes that are here, without gaps.
    pub(crate) offset: u64,
}

impl Arriving {
    /// Takes a part that `from` sent, and returns the snapshot once it is complete. A snapshot of a later slot replaces an
    /// incomplete one.
    pub(crate) fn add(&mut self, from: NodeId, part: &Part, body: &Payload) -> Option<Snapshot> {
        if self.assembly.as_ref().is_none_or(|assembly| !assembly.is_of(part) && assembly.slot <= part.slot) {
            self.assembly = (part.offset == 0).then(|| Assembly::new(part));
        }
        let Some(assembly) = self.assembly.as_mut().filter(|assembly| assembly.is_of(part)) else {
            self.owe(from, part.slot, 0);
            return None;
        };
        assembly.add(part, body);
        let (have, whole) = (assembly.have, assembly.finish());
        self.assembly.take_if(|_| whole.is_some());
        self.owe(from, part.slot, have);
        whole
    }

    /// Owes the node `to` the answer that this node has `offset` bytes of the snapshot of `slot`.
    pub(crate) fn owe(&mut self, to: NodeId, slot: Slot, offset: u64) {
        self.answer = Some(Arrived { to, slot, offset });
    }

    /// Returns the answer owed since the last flush.
    pub(crate) fn take_answer(&mut self) -> Option<Arrived> {
        self.answer.take()
    }

    /// Bytes that the owed answer acknowledges.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.answer.map_or(0, |answer| answer.offset)
    }
}

#[derive(Clone, Debug)]
struct Assembly {
    slot: Slot,
    stamp: u64,
    total: u64,
    pieces: Vec<Bytes>,
    have: u64,
}

impl Assembly {
    fn new(part: &Part) -> Self {
        Self { slot: part.slot, stamp: part.stamp, total: part.total, pieces: Vec::new(), have: 0 }
    }

    fn is_of(&self, part: &Part) -> bool {
        (self.slot, self.stamp, self.total) == (part.slot, part.stamp, part.total)
    }

    /// Takes the next bytes in order, and ignores parts that are repeated or early. There are at most as many pieces as
    /// the snapshot has bytes, and each is at least as large as the part that was sent.
    fn add(&mut self, part: &Part, body: &Payload) {
        if part.offset == self.have {
            self.have += body.len() as u64;
            self.pieces.extend(body.pieces().iter().filter(|piece| !piece.is_empty()).cloned());
        }
    }

    /// The snapshot, if it is complete.
    fn finish(&mut self) -> Option<Snapshot> {
        (self.have == self.total).then(|| {
            let body = self.pieces.drain(..).collect();
            Snapshot { slot: self.slot, stamp: self.stamp, body }
        })
    }
}
