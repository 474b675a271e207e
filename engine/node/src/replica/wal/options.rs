//! Settings of a log, and the identity of its owner.

use std::path::PathBuf;
use std::time::Duration;

use quorumbench_protocols::NodeId;

/// Settings of a log.
#[derive(Clone, Debug)]
pub struct Options {
    /// The node's own directory.
    pub dir: PathBuf,
    /// The condition for a record to be durable.
    pub durability: WalDurability,
    /// Bypass the page cache (`O_DIRECT`). Blocks are then 4096 bytes instead of 512.
    pub direct: bool,
    /// The longest time that a record waits for others to share its batch.
    pub linger: Duration,
    /// The size in bytes at which a batch is written without further waiting.
    pub max_batch: usize,
    /// Bytes of a segment, rounded up to whole blocks and at least eight. A larger batch gets a larger segment.
    pub segment_bytes: usize,
    /// The most batches in flight; at least one.
    pub in_flight: usize,
}

impl Options {
    /// The default size of a segment in bytes.
    pub(crate) const SEGMENT_BYTES: usize = 64 << 20;

    /// Settings for a log that is synced at once, through the page cache.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            durability: WalDurability::Fsync,
            direct: false,
            linger: Duration::ZERO,
            max_batch: 1 << 20,
            segment_bytes: Self::SEGMENT_BYTES,
            in_flight: 4,
        }
    }
}

/// The condition for a record to be durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalDurability {
    /// Written to the page cache: survives the process, but not a power failure.
    PageCache,
    /// Synced to the disk.
    Fsync,
}

/// The owner of a log. Opening a log with another identity fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The run.
    pub run: u64,
    /// The node.
    pub node: NodeId,
    /// The consensus group.
    pub group: u16,
    /// The protocol's name, padded with zeros, from [`Identity::protocol`].
    pub protocol: [u8; 16],
    /// The kind of record whose body gets its own file, if the protocol has one.
    pub snapshot_kind: Option<u8>,
}

impl Identity {
    /// Returns the first 16 bytes of a protocol's name, padded with zeros.
    pub fn protocol(name: &str) -> [u8; 16] {
        let mut bytes = [0; 16];
        let len = name.len().min(bytes.len());
        bytes[..len].copy_from_slice(&name.as_bytes()[..len]);
        bytes
    }
}
