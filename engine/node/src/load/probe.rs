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

/// A ping that asks whether a replica has an overdue batch, and its echo.
///
/// Both travel behind the batch and its response. So if the echo says that the replica lacks the batch, one of them was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inquiry {
    pub sequence: u64,
    /// Never zero, which tells it from a plain ping.
    pub sent: Nanos,
    pub is_of_reads: bool,
    /// Set in the echo of a replica that is not working on the batch.
    pub is_lacking: bool,
}

impl Inquiry {
    pub fn head(self, from: NodeId, group: u16) -> Head {
        let words = [self.sequence, self.sent.0, self.is_of_reads.into(), self.is_lacking.into(), 0, 0];
        Head { kind: PING, from, group, words, ..Head::default() }
    }

    /// Decodes a ping or an echo; `None` if it asks about no batch.
    pub fn read(head: &Head) -> Option<Self> {
        let [sequence, sent, is_of_reads, is_lacking, ..] = head.words;
        (sent > 0).then_some(Self {
            sequence,
            sent: Nanos(sent),
            is_of_reads: is_of_reads != 0,
            is_lacking: is_lacking != 0,
        })
    }

    /// Returns the echo of any ping. `has` tells whether the replica is working on the batch of an inquiry.
    pub fn echo(ping: &Head, from: NodeId, has: impl FnOnce(Self) -> bool) -> Head {
        match Self::read(ping) {
            Some(inquiry) => Self { is_lacking: !has(inquiry), ..inquiry }.head(from, ping.group),
            None => Head { from, ..*ping },
        }
    }
}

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
