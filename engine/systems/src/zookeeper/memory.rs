//! The heap that a member of `ZooKeeper` needs for nodes, writes and open requests.

use crate::adapter::memory::{MemoryCost, MemoryModel};

pub(super) const MODEL: MemoryModel = MemoryModel {
    key_bytes: 384,
    // The request, its transaction, and the proposal for a follower that is behind.
    write: MemoryCost { bytes: 1024, copies: 3 },
    // The default of `zookeeper.commitLogCount`.
    kept_writes: Some(500),
    past_write_bytes: 0,
    // The leader has the proposal. A follower that resumes reads it, and parses it.
    queued_write: MemoryCost { bytes: 256, copies: 2 },
    // The default of `zookeeper.maxResponseCacheSize`.
    cached_reads: 400,
    open_request: MemoryCost { bytes: 1536, copies: 3 },
    allocated,
};

/// Returns a buffer's share of a region of the collector G1. No smaller buffer spans two regions, so one of 520 KiB takes a whole one.
fn allocated(bytes: u64) -> u64 {
    // A copy in a request also has the path, which may tip it over a fraction of the region.
    match REGION_BYTES / (bytes + MAX_HEADER_BYTES) {
        0 => (bytes + MAX_HEADER_BYTES).next_multiple_of(REGION_BYTES),
        buffers @ 1..=MAX_LARGE_BUFFERS => REGION_BYTES / buffers,
        _ => bytes + ARRAY_HEADER_BYTES,
    }
}

/// The smallest region, which heaps of up to 2 GiB have. Larger ones waste less on values of up to 1 MiB.
const REGION_BYTES: u64 = 1 << 20;
/// With more buffers in a region, its unused end is negligible.
const MAX_LARGE_BUFFERS: u64 = 32;
const MAX_HEADER_BYTES: u64 = 512;
const ARRAY_HEADER_BYTES: u64 = 24;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_half_a_region_takes_a_whole_one() {
        assert_eq!([100, 400 << 10, 512 << 10, 1023 << 10].map(allocated), [124, 1 << 19, 1 << 20, 1 << 20]);
    }
}
