//! The time from writing a turn's records until they are durable, which includes the wait for a sync that has already begun.

use std::collections::VecDeque;

use quorumbench_protocols::{Lsn, Nanos, Record};
use serde::{Deserialize, Serialize};

/// The wait of one turn's records for the disk.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SyncWait {
    pub ns: u64,
    /// The bytes of their bodies, which stand for the commands that waited.
    pub bytes: u64,
}

/// Times evenly spaced turns, ever fewer of them as the point goes on.
#[derive(Debug, Default)]
pub(super) struct SyncTimer {
    pub(super) waits: Vec<SyncWait>,
    /// The timed turns that are not durable yet.
    unsynced: VecDeque<Written>,
    turns: u64,
    /// The number of times that every other sample was dropped.
    halvings: u32,
}

#[derive(Clone, Copy, Debug)]
struct Written {
    last: Lsn,
    at: Nanos,
    bytes: u64,
}

impl SyncTimer {
    pub(super) fn on_written(&mut self, now: Nanos, records: &[Record]) {
        self.turns += 1;
        // A fixed stride would keep hitting the same phase of a protocol that writes a batch and its commit in turn.
        let hash = self.turns.wrapping_mul(GOLDEN_RATIO);
        if hash.leading_zeros() < self.halvings {
            return;
        }
        let bytes = records.iter().map(|record| record.body.len() as u64).sum();
        if let (Some(last), 1..) = (records.last(), bytes) {
            self.unsynced.push_back(Written { last: last.lsn, at: now, bytes });
        }
    }

    pub(super) fn on_durable(&mut self, now: Nanos, lsn: Lsn) {
        let durable = self.unsynced.partition_point(|written| written.last <= lsn);
        let wait = |Written { at, bytes, .. }| SyncWait { ns: now.saturating_since(at), bytes };
        self.waits.extend(self.unsynced.drain(..durable).map(wait));
        if self.waits.len() >= MAX_WAITS {
            self.waits = self.waits.iter().copied().step_by(2).collect();
            self.halvings += 1;
        }
    }
}

const MAX_WAITS: usize = 1024;
/// The multiplier of Fibonacci hashing, which spreads consecutive numbers evenly.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
