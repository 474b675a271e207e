//! The disk space that writes take in a member's log and snapshots. Overwriting or removing a key frees none of it.

/// The records that a member writes.
///
/// The estimate leaves out the 64 MB that etcd and `ZooKeeper` reserve for their next log file. Each of these runs
/// wrote to one fresh member until the limit stopped it:
///
/// | system | load | limit | growth |
/// |---|---|--:|--:|
/// | etcd 3.4.23 | 100 B, closed loop | 4 MiB | 1.8 MiB |
/// | etcd 3.4.23 | 100 B by compare-and-swap, one at a time | 4 MiB | 3.1 MiB |
/// | etcd 3.4.23 | 100 KiB, ten keys | 100 MiB | 99.7 MiB |
/// | `ZooKeeper` 3.8.0 | 4 KiB, ten keys | 100 MiB | 99 MiB |
/// | `ZooKeeper` 3.8.0 | 256 B, beside 10 MB of other data, with `mntr` | 100 MiB | 61 MiB |
#[derive(Clone, Copy, Debug)]
pub struct LogModel {
    /// Bytes for a write, besides its key and its value.
    pub(crate) record_bytes: u64,
    pub(crate) key_copies: u64,
    /// `None` if the system keeps no snapshots of its keys.
    pub(crate) snapshots: Option<SnapshotModel>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotModel {
    /// The fewest writes between two snapshots.
    pub(crate) min_writes: u64,
    /// Bytes for a key, besides its path and its value.
    pub(crate) node_bytes: u64,
}

/// The writes of a point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoggedWrites {
    pub(crate) key_bytes: u64,
    /// The keys that are created, and later removed, each by a write of its own.
    pub(crate) created_keys: u64,
    /// All other writes, and the sum of their values.
    pub(crate) writes: u64,
    pub(crate) value_bytes: u64,
}

impl LogModel {
    /// Returns the words for the files that it covers.
    pub fn name(&self) -> &'static str {
        if self.snapshots.is_some() { "log and snapshots on disk" } else { "log on disk" }
    }

    /// Estimates the growth of a member whose snapshots had `snapshot_bytes` before these writes.
    pub fn estimate(&self, logged: LoggedWrites, snapshot_bytes: u64) -> u64 {
        let LoggedWrites { key_bytes, created_keys, writes, value_bytes } = logged;
        let upkeep = if created_keys > 0 { created_keys.saturating_mul(2).saturating_add(UPKEEP_WRITES) } else { 0 };
        let records = writes.saturating_add(upkeep);
        let log = records.saturating_mul(self.record_bytes + self.key_copies * key_bytes).saturating_add(value_bytes);
        let Some(SnapshotModel { min_writes, node_bytes }) = self.snapshots else { return log };
        let values = (value_bytes / writes.max(1)).saturating_mul(created_keys.min(writes));
        let own_bytes = created_keys.saturating_mul(node_bytes + key_bytes).saturating_add(values);
        let further = own_bytes.saturating_add(snapshot_bytes).saturating_mul(records) / min_writes;
        // The next snapshot may be due at once. It would have come anyway, but without the point's keys.
        log.saturating_add(own_bytes).saturating_add(further)
    }
}

/// The most writes for the parents of the keys, for sessions, and for freeing a member's caches.
const UPKEEP_WRITES: u64 = 2000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_bring_about_snapshots_of_the_data_of_others() {
        let snapshots = Some(SnapshotModel { min_writes: 1000, node_bytes: 80 });
        let model = LogModel { record_bytes: 100, key_copies: 1, snapshots };
        let logged = LoggedWrites { key_bytes: 20, created_keys: 0, writes: 3000, value_bytes: 30_000 };
        assert_eq!([0, 1 << 20].map(|bytes| model.estimate(logged, bytes)), [390_000, 390_000 + (3 << 20)]);
    }
}
