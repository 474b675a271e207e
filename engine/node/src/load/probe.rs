//! The search for a leader by a client whose batches go unanswered.
//!
//! The client asks all replicas. A leader answers with a claim, unless it is working on the batch. Any other replica keeps the
//! question until it leads, so the client learns of a new leader one way after its election.

use quorumbench_protocols::{Head, Nanos, NodeId, Slot};

/// Kind of a frame from a client that any replica echoes at once.
pub const PING: u8 = LeaderProbe::CLAIM + 1;

/// A client's question, which the claim repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct LeaderProbe {
    /// Sequence of the oldest batch that waits.
    pub sequence: u64,
    pub(crate) sent: Nanos,
    /// A slot that the replica must have delivered; in a claim, the last that it has.
    pub(crate) least: Slot,
}

impl LeaderProbe {
    /// Kind of the frame from a client. Those of [`Request`](super::request::Request) come before it.
    pub const QUESTION: u8 = Head::FIRST_FOREIGN_KIND + 6;
    /// Kind of the frame from a leader.
    pub const CLAIM: u8 = Self::QUESTION + 1;

    pub fn head(self, kind: u8, from: NodeId, group: u16) -> Head {
        Head { kind, from, group, words: [self.sequence, self.sent.0, self.least.0, 0, 0, 0], ..Head::default() }
    }

    /// Decodes a head; `None` if it is of another kind.
    pub fn read(kind: u8, head: &Head) -> Option<Self> {
        let [sequence, sent, least, ..] = head.words;
        (head.kind == kind).then_some(Self { sequence, sent: Nanos(sent), least: Slot(least) })
    }
}
