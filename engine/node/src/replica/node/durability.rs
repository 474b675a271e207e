//! The part of a replica's applied log that is on its own disk.
//!
//! A follower applies a slot once a quorum has stored it, even if its own disk is far behind. It cannot take the place of a member
//! of that quorum until its disk has caught up, so its lag counts only what is durable.

use std::collections::VecDeque;

use quorumbench_protocols::{Lsn, Slot};

/// When a node's records are durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StorageMode {
    /// At once: there is no disk, and memory stands in for it.
    #[default]
    Immediate,
    /// Once the driver says so: after each turn it takes the records from [`Node::records`](super::Node::records), and calls
    /// [`Node::durable`](super::Node::durable) when they are written.
    Deferred,
}

/// A position in the applied log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    pub slot: Slot,
    /// The commands up to there, as [`NodeStats::commands`](super::NodeStats::commands) counts them.
    pub commands: u64,
}

/// Follows the positions that a replica has applied until their records are durable.
#[derive(Debug, Default)]
pub(super) struct DurableProgress {
    /// The last record of each turn that is not durable yet, and the position before that turn. Nothing up to that position needs
    /// the turn's records.
    unsynced: VecDeque<(Lsn, LogPosition)>,
}

impl DurableProgress {
    pub(super) fn on_written(&mut self, last: Lsn, before: LogPosition) {
        self.unsynced.push_back((last, before));
    }

    pub(super) fn on_durable(&mut self, lsn: Lsn) {
        self.unsynced.drain(..self.unsynced.partition_point(|&(last, _)| last <= lsn));
    }

    /// Returns the durable part of what is `applied`.
    pub(super) fn of(&self, applied: LogPosition) -> LogPosition {
        self.unsynced.front().map_or(applied, |&(_, before)| before)
    }
}
