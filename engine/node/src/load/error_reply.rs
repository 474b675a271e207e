//! The error with which a system has answered a batch. Our own replicas have none.

use quorumbench_protocols::{Head, NodeId};

use super::probe::PING;

/// A frame to a client, whose batch may or may not have had an effect. Its body is the text of the error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorReply {
    pub sequence: u64,
    pub action: ErrorAction,
}

/// The client's reaction to an [`ErrorReply`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorAction {
    /// Count the error, and give the batch up.
    Fail,
    /// Count the error, and wait for a further frame.
    Count,
    /// Send the batch again at once.
    Resend,
}

impl ErrorReply {
    const KIND: u8 = PING + 1;

    pub fn head(self, from: NodeId) -> Head {
        Head { kind: Self::KIND, from, words: [self.sequence, self.action as u64, 0, 0, 0, 0], ..Head::default() }
    }

    /// Decodes a head; `None` if it is of another kind.
    pub fn read(head: &Head) -> Option<Self> {
        let action = *[ErrorAction::Fail, ErrorAction::Count, ErrorAction::Resend].get(head.words[1] as usize)?;
        (head.kind == Self::KIND).then_some(Self { sequence: head.words[0], action })
    }
}
