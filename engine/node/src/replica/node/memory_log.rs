//! A node's records in memory, for a replica that is to restart without a log on a disk.
//!
//! The records stay in memory until the next snapshot. All slots therefore count towards the thresholds for a snapshot,
//! whatever `cluster.snapshot_basis` says.

use quorumbench_protocols::chunked::ChunkedQueue;
use quorumbench_protocols::{Lsn, Record};

/// The records from the last snapshot on.
#[derive(Debug, Default)]
pub struct MemoryLog {
    records: ChunkedQueue<Record>,
    durable: Lsn,
}

impl MemoryLog {
    /// Appends the records that are new.
    pub(super) fn write(&mut self, records: &[Record]) {
        let last = self.records.last().map_or(Lsn::ZERO, |last| last.lsn);
        records.iter().filter(|record| record.lsn > last).for_each(|record| self.records.push(record.clone()));
    }

    pub(super) fn on_durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(lsn);
    }

    /// Drops the records before `first`.
    pub(super) fn release(&mut self, first: Lsn) {
        self.records.remove_front(self.records.partition_point(|record| record.lsn < first));
    }

    /// Returns the records that survive a crash.
    pub fn into_durable(self) -> Vec<Record> {
        let durable = self.records.partition_point(|record| record.lsn <= self.durable);
        self.records.runs(0..durable).flatten().cloned().collect()
    }

    /// Continues after the records that a node was recovered from.
    pub fn of_durable(records: Vec<Record>) -> Self {
        let mut log = Self { durable: records.last().map_or(Lsn::ZERO, |last| last.lsn), ..Self::default() };
        records.into_iter().for_each(|record| log.records.push(record));
        log
    }
}
