//! Records of a replica's log and state machine, to verify a run afterwards.

use std::fmt;
use std::hash::Hasher;

use quorumbench_protocols::Payload;
use rustc_hash::FxHasher;
use serde::{Deserialize, Serialize};

use crate::load::batch::BatchHead;

/// A batch applied by a replica. Batches delivered again are not applied, hence not recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The slot that delivered it.
    pub slot: u64,
    /// The batch's sequence.
    pub sequence: u64,
    /// The client's node id.
    pub client: u32,
    /// Commands in it.
    pub commands: u32,
    /// The [`content`] hash of the applied bytes.
    pub content: u64,
}

impl fmt::Display for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { slot, sequence, client, commands, .. } = self;
        write!(f, "batch {sequence} of client {client} ({commands} commands, slot {slot})")
    }
}

/// A batch that is durable in a replica's log, committed or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// The batch's sequence.
    pub sequence: u64,
    /// The client's node id.
    pub client: u32,
}

/// The batches that one replica applied and stored in one consensus group.
#[derive(Clone, Debug, Default)]
pub struct ReplicaTrace {
    /// The replica's node id.
    pub replica: u32,
    /// The consensus group.
    pub group: u16,
    /// Batches in the order in which they were applied.
    pub applied: Vec<Applied>,
    /// Slots covered by received snapshots instead.
    pub skipped: Vec<Skipped>,
    /// Batches in the order of the log.
    pub stored: Vec<Stored>,
}

/// A range of slots that a replica was not delivered, because a received snapshot covers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skipped {
    /// The last slot delivered before the snapshot.
    pub after: u64,
    /// The snapshot's slot.
    pub upto: u64,
}

impl ReplicaTrace {
    /// Returns the trace of this group in `traces`, adding an empty one if there is none.
    pub fn of_group(traces: &mut Vec<Self>, group: u16) -> &mut Self {
        let index = traces.iter().position(|trace| trace.group == group).unwrap_or_else(|| {
            traces.push(Self { group, ..Self::default() });
            traces.len() - 1
        });
        &mut traces[index]
    }

    /// Returns whether a snapshot covers this slot.
    pub fn skips(&self, slot: u64) -> bool {
        self.skipped.iter().any(|skipped| skipped.after < slot && slot <= skipped.upto)
    }
}

impl From<Vec<Applied>> for ReplicaTrace {
    /// Returns the trace of replica 0, without snapshots.
    fn from(applied: Vec<Applied>) -> Self {
        Self { applied, ..Self::default() }
    }
}

/// A 64-bit hash of results, independent of how the payload is cut into pieces; 0 for empty results.
pub fn digest(results: &Payload) -> u64 {
    let of = |bytes: &[u8]| {
        let mut hasher = FxHasher::default();
        hasher.write(bytes);
        hasher.finish()
    };
    match results.pieces() {
        [] => 0,
        [whole] if whole.is_empty() => 0,
        [whole] => of(whole),
        pieces => match &pieces.concat()[..] {
            [] => 0,
            joined => of(joined),
        },
    }
}

/// Hashes a batch's commands without its head, so that equal commands of different clients match.
pub fn content(batch: &Payload) -> u64 {
    digest(&batch.slice(BatchHead::BYTES, batch.len() - BatchHead::BYTES))
}
