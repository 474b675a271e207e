//! The counters of a node.

use quorumbench_protocols::{Head, Transmit};
use quorumbench_transports::combine;
use serde::{Deserialize, Serialize};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::load::packing;

/// Counters of a node since its creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct NodeStats {
    /// Turns taken.
    pub turns: u64,
    /// Slots delivered with a batch, except those replayed after a restart.
    pub slots: u64,
    /// Commands in these slots, including repeated ones.
    pub commands: u64,
    /// Commands applied to the state machine, each at most once.
    pub applied: u64,
    /// Reads answered without the log.
    pub reads: u64,
    /// Batches delivered again and not applied again.
    pub duplicates: u64,
    /// Frames that no correct peer sends.
    pub malformed: u64,
    /// Batches refused because too many are waiting, or beyond the limit of `[shedding]`.
    pub busy: u64,
    /// Times the node saw leadership move to another node.
    pub leader_changes: u64,
    /// Rounds of phase 1 that the protocol began for a slot.
    pub rounds: u64,
    /// Snapshots taken.
    pub snapshots: u64,
    /// Snapshots received and restored.
    pub restored: u64,
    /// Protocol frames sent to other replicas, including heartbeats, counted once per recipient.
    pub messages: u64,
    /// Bytes of these frames, including their heads.
    pub message_bytes: u64,
}

impl NodeStats {
    /// Counts a turn's frames to other replicas, without answers to clients. A packed frame counts as those in it.
    #[inline]
    pub(in crate::replica) fn count_messages(&mut self, transmits: &[Transmit]) {
        // Baseline x86-64 has no instruction that counts a set's members, so frames with the same recipients are counted together.
        let mut rest = transmits;
        while let Some(&Transmit { to, head: Head { kind, .. }, .. }) = rest.first() {
            let (mut frames, mut body_bytes) = (0, 0);
            while let Some((sent, after)) = rest.split_first()
                && (sent.head.kind, sent.to) == (kind, to)
            {
                let (count, bytes) = packing::contents(&sent.head);
                (frames, body_bytes, rest) = (frames + count, body_bytes + bytes as u64, after);
            }
            if kind < Head::FIRST_FOREIGN_KIND {
                let recipients = to.iter().count() as u64;
                self.messages += recipients * frames as u64;
                self.message_bytes += recipients * ((frames * Head::BYTES) as u64 + body_bytes);
            }
        }
    }

    /// Returns the increase since `earlier`.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        combine(self, &earlier, |now, then| now - then)
    }

    /// Returns the sum of two nodes' counters.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        combine(self, &other, |a, b| a + b)
    }
}
