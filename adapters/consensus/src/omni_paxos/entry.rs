//! The entries and snapshots of omnipaxos.

use bytes::Bytes;
use omnipaxos::storage::{Entry, Snapshot};
use quorumbench_protocols::Slot;
use serde::{Deserialize, Serialize};

/// A client's batch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Batch {
    /// The slot before this one. It is known only in a batch that was read from the storage.
    #[serde(skip)]
    pub(super) after: Slot,
    pub(super) bytes: Bytes,
}

impl Entry for Batch {
    type Snapshot = Prefix;
}

/// A decided part of the log.
///
/// The library makes snapshots by folding entries, which only the state machine could do. So a snapshot keeps the batches, after
/// the state machine's last own snapshot if the receiver may need that.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Prefix {
    /// The slot before the first batch.
    pub(super) after: u64,
    /// The state machine as of that slot.
    pub(super) state: Option<Bytes>,
    pub(super) batches: Vec<Bytes>,
}

impl Snapshot<Batch> for Prefix {
    fn create(entries: &[Batch]) -> Self {
        let after = entries.first().map_or(0, |first| first.after.0);
        Self { after, state: None, batches: entries.iter().map(|entry| entry.bytes.clone()).collect() }
    }

    /// Merges by slots: on a follower the library merges a leader's delta into entries that overlap it, or end before it.
    fn merge(&mut self, delta: Self) {
        if delta.batches.is_empty() {
            return;
        }
        match delta.after.checked_sub(self.after).map(|kept| kept as usize) {
            Some(kept) if kept <= self.batches.len() => {
                self.batches.truncate(kept);
                self.batches.extend(delta.batches);
            }
            _ => *self = delta,
        }
    }

    fn use_snapshots() -> bool {
        true
    }
}
