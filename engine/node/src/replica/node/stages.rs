//! The times of sampled batches at a leader, and the time for which its window is full.

use std::ops::Range;

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

use super::sync_waits::{SyncTimer, SyncWait};
use crate::load::samples::{BatchId, Samples};

/// The measurements of a replica while it led one consensus group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Leading {
    /// Samples in the order of the queue.
    pub samples: Samples<LeaderTimes>,
    /// The time in the measured window for which the protocol had no room.
    pub full_ns: u64,
    /// The mean commit of the samples that were applied, or else of the last batches.
    pub commit_ns: Option<u64>,
    /// The shortest commit of a batch with commands, those of the warm-up included.
    pub min_commit_ns: Option<u64>,
    /// A sample of its waits for the disk, as a follower too.
    pub sync_waits: Vec<SyncWait>,
    /// The times that it became the leader in the measured window.
    pub elections: u64,
}

/// The moments of a batch, on the leader's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct LeaderTimes {
    /// The number of batches that leave the queue before this one.
    pub place: u64,
    /// The beginnings of the turns that received it, gave it to the protocol, and applied it.
    pub received: Nanos,
    pub admitted: Nanos,
    pub applied: Nanos,
    /// The end of the last of these turns.
    pub answered: Nanos,
}

/// Follows the samples through their stages.
#[derive(Debug, Default)]
pub(super) struct StageTimer {
    pub(super) leading: Leading,
    pub(super) syncs: SyncTimer,
    pub(super) window: Range<Nanos>,
    /// Batches that have left the queue.
    pub(super) dequeued: u64,
    /// The numbers of samples that have come so far.
    pub(super) admitted: usize,
    pub(super) applied: usize,
    pub(super) answered: usize,
    full_since: Option<Nanos>,
}

impl StageTimer {
    /// Drops the samples that were not applied, because the leadership is lost.
    pub(super) fn abandon(&mut self, now: Nanos) {
        self.leading.samples.all.truncate(self.applied);
        self.admitted = self.applied;
        self.set_full(now, false);
    }

    pub(super) fn add(&mut self, now: Nanos, id: BatchId, waiting: usize) {
        let samples = &mut self.leading.samples;
        samples.begin(now);
        if now < self.window.start || self.window.is_empty() {
            return;
        }
        let (place, never) = (self.dequeued + waiting as u64, Nanos::NEVER);
        if samples.add(now, id, LeaderTimes { place, received: now, admitted: never, applied: never, answered: never })
        {
            self.admitted = samples.all.partition_point(|(_, times)| times.admitted < never);
            self.applied = samples.all.partition_point(|(_, times)| times.applied < never);
            self.answered = samples.all.partition_point(|(_, times)| times.answered < never);
        }
    }

    #[inline(always)]
    pub(super) fn set_full(&mut self, now: Nanos, is_full: bool) {
        match self.full_since {
            None if is_full => self.full_since = Some(now),
            Some(since) if !is_full => {
                self.leading.full_ns += now.min(self.window.end).saturating_since(since.max(self.window.start));
                self.full_since = None;
            }
            _ => {}
        }
    }
}
