//! The error with which a system has answered a batch. Our own replicas have none.

use quorumbench_protocols::{Head, NodeId};

use super::probe::PING;

/// A frame to a client, whose batch may or may not have had an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorReply {
    pub sequence: u64,
    /// True if the batch's commands count as errors. Otherwise it is sent again at once.
    pub is_final: bool,
}

impl ErrorReply {
    const KIND: u8 = PING + 1;

    pub fn head(self, from: NodeId) -> Head {
        Head { kind: Self::KIND, from, words: [self.sequence, self.is_final.into(), 0, 0, 0, 0], ..Head::default() }
    }

    /// Decodes a head; `None` if it is of another kind.
    pub fn read(head: &Head) -> Option<Self> {
        (head.kind == Self::KIND).then_some(Self { sequence: head.words[0], is_final: head.words[1] != 0 })
    }
}
