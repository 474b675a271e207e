//! The results that only a run of a system has.

use std::collections::BTreeSet;

use bytes::BytesMut;

use crate::load::preload::Preload;

/// The results of a run of a system, besides its outcome.
#[derive(Clone, Debug, Default)]
pub(crate) struct SystemReport {
    /// The versions that the members told.
    pub(crate) versions: BTreeSet<String>,
    /// The endpoints that did not answer at the end.
    pub(crate) lost_endpoints: Vec<String>,
    /// The command line of member 0; empty if the run did not start it.
    pub(crate) command: Vec<String>,
    /// True if the leader was not among the endpoints.
    pub(crate) is_forwarded: bool,
    /// The operations of all clients, if the run is checked.
    pub(crate) history: Vec<RecordedOperation>,
    /// The preloaded value of each key in the history, as a write before all those operations.
    pub(crate) first_writes: Vec<RecordedOperation>,
    /// A read of each written key, after all those operations.
    pub(crate) last_reads: Vec<RecordedOperation>,
}

/// A request that a member got, unless it certainly had no effect. Systems do not recognize copies, so each copy is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordedOperation {
    pub(crate) key: u64,
    pub(crate) is_write: bool,
    /// The hash of the value that was written or read; `None` for an absent key.
    pub(crate) value: Option<u64>,
    pub(crate) client: u32,
    pub(crate) member: u32,
    pub(crate) sent_ns: u64,
    /// `None` for a write whose outcome is unknown.
    pub(crate) answered_ns: Option<u64>,
    /// The version that the reply had, if the system tells it.
    pub(crate) version: Option<u64>,
    /// The version that a compare-and-swap expected. One that found another is a read.
    pub(crate) expected: Option<u64>,
}

/// Returns the writes of those preloaded keys that a history has.
pub(super) fn first_writes(preload: &Preload, history: &[RecordedOperation]) -> Vec<RecordedOperation> {
    let keys: BTreeSet<u64> = history.iter().map(|operation| operation.key).filter(|&key| key < preload.keys).collect();
    let mut bytes = BytesMut::new();
    let write = |key| {
        bytes.clear();
        preload.command(key).write_value(&mut bytes);
        let value = Some(hash_of(&bytes));
        RecordedOperation {
            key,
            is_write: true,
            value,
            sent_ns: 1,
            answered_ns: Some(1),
            ..RecordedOperation::default()
        }
    };
    keys.into_iter().map(write).collect()
}

/// Returns the hash that stands for a value in a history. Written values differ in their first eight bytes.
pub(super) fn hash_of(value: &[u8]) -> u64 {
    let (first, rest) = value.split_first_chunk().unwrap_or((&[0; 8], value));
    u64::from_le_bytes(*first) ^ u64::from(crc32c::crc32c(rest))
}
