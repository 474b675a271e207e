//! The search for a leader by a client whose batches go unanswered.
//!
//! The client asks all replicas. A leader answers with a claim, unless it is working on the batch. Any other replica keeps the
//! question until it leads, so the client learns of a new leader one way after its election.
//!
//! A question would overtake the batches that a follower forwards. So that follower forwards the question too, and the claim takes
//! the way of the responses.

use quorumbench_protocols::{Head, Nanos, NodeId, Slot};

/// Kind of a frame from a client that any replica echoes at once.
pub const PING: u8 = LeaderProbe::CLAIM + 1;

/// A client's question, which the claim repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderProbe {
    /// Sequence of the oldest batch that waits.
    pub sequence: u64,
    pub sent: Nanos,
    /// A slot that the replica must have delivered; in a claim, the last that it has.
    pub least: Slot,
    /// True if it is meant to go through the follower that forwards the client's batches.
    pub is_forwarded: bool,
}

impl LeaderProbe {
    /// Kind of the frame from a client. Those of [`Request`](super::request::Request) come before it.
    pub const QUESTION: u8 = Head::FIRST_FOREIGN_KIND + 6;
    /// Kind of the frame from a leader.
    pub const CLAIM: u8 = Self::QUESTION + 1;

    pub fn head(self, kind: u8, from: NodeId, group: u16) -> Head {
        let words = [self.sequence, self.sent.0, self.least.0, self.is_forwarded.into(), 0, 0];
        Head { kind, from, group, words, ..Head::default() }
    }

    /// Decodes a head; `None` if it is of another kind.
    pub fn read(kind: u8, head: &Head) -> Option<Self> {
        let [sequence, sent, least, is_forwarded, ..] = head.words;
        let probe = Self { sequence, sent: Nanos(sent), least: Slot(least), is_forwarded: is_forwarded != 0 };
        (head.kind == kind).then_some(probe)
    }
}
