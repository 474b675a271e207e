//! Taking and restoring a node's snapshots.

use bytes::BytesMut;
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{Input, LogSize, Nanos, Payload, Protocol};

use super::Node;
use crate::replica::machine::Machine;
use crate::replica::session::Sessions;
use crate::spec::SnapshotBasis;

/// The thresholds at which a node takes a snapshot by itself: slots or bytes, whichever is reached first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// Slots.
    pub slots: u64,
    /// Bytes of batches.
    pub bytes: u64,
    /// The slots and bytes to count.
    pub of: SnapshotBasis,
}

impl SnapshotPolicy {
    /// Takes snapshots only when the protocol asks for them.
    pub const NEVER: Self = Self { slots: u64::MAX, bytes: u64::MAX, of: SnapshotBasis::Delivered };

    fn is_due(self, since: LogSize, kept: LogSize) -> bool {
        let reached = |size: LogSize| size.slots >= self.slots || size.bytes >= self.bytes;
        reached(since) && (self.of == SnapshotBasis::Delivered || reached(kept))
    }
}

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Takes a snapshot of the sessions and the state machine, if the policy or the protocol wants one.
    pub(super) fn snapshot(&mut self, now: Nanos) {
        let asked = std::mem::take(&mut self.wants_snapshot) || self.protocol.wants_snapshot();
        // Only a snapshot releases the records in memory.
        let kept = if self.memory_log.is_some() { self.service.since } else { self.protocol.kept() };
        if !asked && !self.snapshots.is_due(self.service.since, kept) {
            return;
        }
        // This buffer belongs to the driver, not to a pool; it grows to about the last snapshot's size.
        let mut bytes = BytesMut::new();
        let lost = Sessions::default();
        let sessions = if self.service.mutant.is(Mutant::R12b) { &lost } else { &self.service.sessions };
        sessions.encode(&mut bytes);
        self.service.machine.snapshot(&mut bytes);
        self.service.since = LogSize::default();
        self.stats.snapshots += 1;
        let body = Payload::from(bytes.freeze());
        self.step(now, Input::Snapshot { slot: self.service.delivered, body: &body });
    }
}
