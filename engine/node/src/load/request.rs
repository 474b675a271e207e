//! Messages between clients and replicas: batches to order or to read, and four kinds of answers.

use quorumbench_protocols::{Head, NodeId, ReadMode, Slot};

/// A message between a client and a replica, encoded in the frame's head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Client to replica: order this batch (the body).
    Submit,
    /// Replica to client: `batches` batches are applied, from `first` on. If there are results, the body holds them, and
    /// `batches` is 1.
    Applied {
        /// Sequence of the first batch.
        first: u64,
        /// Number of consecutive batches.
        batches: u64,
        /// Last slot delivered to the state machine. Later reads of this client must not be older.
        slot: Slot,
    },
    /// Replica to client: this replica does not lead, but `leader` may. A leader that names itself lacks this batch, and has
    /// already received one that must follow it.
    Redirect {
        /// Sequence of the refused or missing batch.
        sequence: u64,
        /// Current leader, if the replica knows it.
        leader: Option<NodeId>,
    },
    /// Replica to client: too many batches are waiting here; send this one again later.
    Busy {
        /// Sequence of the refused batch.
        sequence: u64,
    },
    /// Client to replica: answer this batch of reads (the body) beside the log.
    Read {
        /// Consistency of the reads.
        mode: ReadMode,
        /// Oldest slot that the answer may reflect: the last one that a client with stale reads has seen.
        least: Slot,
    },
    /// Replica to client: this batch of reads is answered; the body holds the results.
    Served {
        /// Sequence of the batch.
        sequence: u64,
        /// Last slot delivered to the state machine.
        slot: Slot,
    },
}

impl Request {
    pub(crate) const SUBMIT: u8 = Head::FIRST_FOREIGN_KIND;
    const APPLIED: u8 = Self::SUBMIT + 1;
    const REDIRECT: u8 = Self::SUBMIT + 2;
    const BUSY: u8 = Self::SUBMIT + 3;
    const READ: u8 = Self::SUBMIT + 4;
    const SERVED: u8 = Self::SUBMIT + 5;
    const NOBODY: u64 = u64::MAX;

    /// Encodes the message as a frame's head.
    #[inline]
    pub fn head(self, from: NodeId) -> Head {
        let (kind, [a, b, c]) = match self {
            Self::Submit => (Self::SUBMIT, [0, 0, 0]),
            Self::Applied { first, batches, slot } => (Self::APPLIED, [first, batches, slot.0]),
            Self::Redirect { sequence, leader } => {
                (Self::REDIRECT, [sequence, leader.map_or(Self::NOBODY, |id| id.0.into()), 0])
            }
            Self::Busy { sequence } => (Self::BUSY, [sequence, 0, 0]),
            Self::Read { mode, least } => (Self::READ, [mode as u64, least.0, 0]),
            Self::Served { sequence, slot } => (Self::SERVED, [sequence, slot.0, 0]),
        };
        Head { kind, from, words: [a, b, c, 0, 0, 0], ..Head::default() }
    }

    /// Decodes a head; `None` if it is no such message.
    #[inline]
    pub fn read(head: &Head) -> Option<Self> {
        let [a, b, c, ..] = head.words;
        match head.kind {
            Self::SUBMIT => Some(Self::Submit),
            Self::APPLIED => Some(Self::Applied { first: a, batches: b, slot: Slot(c) }),
            Self::REDIRECT => Some(Self::Redirect { sequence: a, leader: u32::try_from(b).ok().map(NodeId) }),
            Self::BUSY => Some(Self::Busy { sequence: a }),
            Self::READ => {
                let modes = [ReadMode::Index, ReadMode::Lease, ReadMode::Stale];
                let mode = modes.into_iter().find(|&mode| mode as u64 == a)?;
                Some(Self::Read { mode, least: Slot(b) })
            }
            Self::SERVED => Some(Self::Served { sequence: a, slot: Slot(b) }),
            _ => None,
        }
    }
}

/// Load of a replica's window, sent along with [`Request::Applied`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WindowLoad {
    /// Time that a batch spends in the window, from its submission until it is applied; 0 before the first measurement.
    pub commit_ns: u64,
    /// Batches waiting for room in the window.
    pub waiting: u64,
}

impl WindowLoad {
    /// Adds the load to a head.
    pub(crate) fn put_in(self, head: Head) -> Head {
        let [first, batches, slot, ..] = head.words;
        Head { words: [first, batches, slot, self.commit_ns, self.waiting, 0], ..head }
    }

    /// Decodes the load from the head of a [`Request::Applied`].
    #[inline]
    pub(crate) fn read(head: &Head) -> Self {
        let [.., commit_ns, waiting, _] = head.words;
        Self { commit_ns, waiting }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn survives_its_head() {
        for request in [
            Request::Submit,
            Request::Applied { first: 3, batches: 9, slot: Slot(11) },
            Request::Redirect { sequence: 3, leader: Some(NodeId(2)) },
            Request::Redirect { sequence: 3, leader: None },
            Request::Busy { sequence: 3 },
            Request::Read { mode: ReadMode::Index, least: Slot::ZERO },
            Request::Read { mode: ReadMode::Lease, least: Slot::ZERO },
            Request::Read { mode: ReadMode::Stale, least: Slot(u64::MAX) },
            Request::Served { sequence: 3, slot: Slot(8) },
        ] {
            assert_eq!(Request::read(&request.head(NodeId(4))), Some(request));
        }
        let applied = Request::Applied { first: 3, batches: 9, slot: Slot(11) };
        let load = WindowLoad { commit_ns: 70, waiting: 5 };
        let head = load.put_in(applied.head(NodeId(4)));
        assert_eq!((Request::read(&head), WindowLoad::read(&head)), (Some(applied), load));
        let index = Request::Read { mode: ReadMode::Index, least: Slot::ZERO };
        let unknown_mode = Head { words: [9; 6], ..index.head(NodeId(4)) };
        assert_eq!(Request::read(&unknown_mode), None);
        assert_eq!(Request::read(&Head { kind: 1, ..Head::default() }), None);
    }
}
