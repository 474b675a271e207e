//! When replicas take snapshots, unless the config says so.

use crate::spec::settings::names::{Durability, SnapshotBasis};
use crate::spec::settings::point::Point;

impl Point {
    /// The basis of a replica's next snapshot, with [`SnapshotBasis::Auto`] resolved.
    pub fn snapshot_basis(&self) -> SnapshotBasis {
        let has_simulated_disk =
            || self.is_virtual() && (0..self.cluster.replicas).any(|id| self.disk_of(id).takes_time());
        match self.cluster.snapshot_basis {
            SnapshotBasis::Auto if self.storage.durability != Durability::None || has_simulated_disk() => {
                SnapshotBasis::Delivered
            }
            SnapshotBasis::Auto => SnapshotBasis::Kept,
            basis => basis,
        }
    }

    /// Sets `cluster.snapshot_slots`; `None` for `auto`.
    pub(in crate::spec) fn set_snapshot_slots(&mut self, slots: Option<u64>) {
        self.cluster.snapshot_slots = slots.unwrap_or(MIN_AUTO_SNAPSHOT_SLOTS);
        self.auto_snapshots.slots = slots.is_none();
    }

    /// Sets `cluster.snapshot_bytes`; `None` for `auto`.
    pub(in crate::spec) fn set_snapshot_bytes(&mut self, bytes: Option<u64>) {
        self.cluster.snapshot_bytes = bytes.unwrap_or(MIN_AUTO_SNAPSHOT_BYTES);
        self.auto_snapshots.bytes = bytes.is_none();
    }
}

/// The fewest slots between two snapshots if `cluster.snapshot_slots` is `auto`.
pub const MIN_AUTO_SNAPSHOT_SLOTS: u64 = 1 << 20;
/// The fewest bytes between two snapshots if `cluster.snapshot_bytes` is `auto`.
pub const MIN_AUTO_SNAPSHOT_BYTES: u64 = 256 << 20;
