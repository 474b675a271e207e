//! Counters of a log.

/// Counters of a log since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WalStats {
    /// Records appended.
    pub records: u64,
    /// Batches written.
    pub batches: u64,
    /// Bytes of these batches, including padding.
    pub bytes: u64,
    /// Other bytes written: zeros to prepare segments, and snapshots.
    pub prepared_bytes: u64,
    /// Synced writes that completed: batches and snapshots.
    pub syncs: u64,
    /// The longest time from handing out a batch to its completion, in nanoseconds.
    pub longest_sync_ns: u64,
}
