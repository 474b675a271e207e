//! The deltas that a replica has of one origin.

use std::collections::BTreeMap;

use super::message::Delta;
use crate::chunked::{ChunkedQueue, HasBytes};
use crate::log::LogSize;
use crate::wire::{Nanos, NodeId, PeerSet};

/// Deltas of one origin, and the peers' progress with them.
#[derive(Clone, Debug, Default)]
pub(super) struct Origin {
    /// Number of deltas that were dropped because all peers have them.
    trimmed: u64,
    /// The deltas after these, without a gap.
    deltas: ChunkedQueue<Delta>,
    /// Deltas beyond a gap, by number.
    early: BTreeMap<u64, Delta>,
    early_bytes: usize,
    /// The highest number in each peer's digests, by id.
    acknowledged: Vec<u64>,
    /// The pull under way. There is one at a time, so that no delta is sent twice.
    pub(super) pull: Option<Pull>,
    /// Time of the last frame from the origin itself.
    pub(super) heard_at: Nanos,
}

/// A request for the missing deltas up to `last`, which `peer` has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pull {
    pub(super) peer: NodeId,
    pub(super) last: u64,
    /// The time of the request, or of the last delta in answer to it.
    pub(super) active_at: Nanos,
}

impl HasBytes for Delta {
    fn bytes(&self) -> usize {
        self.body.len()
    }
}

impl Origin {
    pub(super) fn new(replicas: usize) -> Self {
        Self { acknowledged: vec![0; replicas], ..Self::default() }
    }

    /// Keeps a delta if it is new. Returns whether it was.
    pub(super) fn insert(&mut self, number: u64, delta: Delta) -> bool {
        if number <= self.contiguous() || self.early.contains_key(&number) {
            return false;
        }
        if number > self.contiguous() + 1 {
            self.early_bytes += delta.bytes();
            self.early.insert(number, delta);
            return true;
        }
        self.deltas.push(delta);
        while let Some(next) = self.early.remove(&(self.contiguous() + 1)) {
            self.early_bytes -= next.bytes();
            self.deltas.push(next);
        }
        true
    }

    pub(super) fn acknowledge(&mut self, peer: NodeId, number: u64) {
        let known = &mut self.acknowledged[peer.0 as usize];
        *known = number.max(*known);
    }

    /// Drops the deltas that all `peers` have.
    pub(super) fn trim(&mut self, peers: PeerSet) {
        let everywhere = peers.iter().map(|peer| self.acknowledged[peer.0 as usize]).fold(self.contiguous(), u64::min);
        self.deltas.remove_front((everywhere - self.trimmed) as usize);
        self.trimmed = everywhere;
    }

    pub(super) fn acknowledged_by(&self, peer: NodeId) -> u64 {
        self.acknowledged[peer.0 as usize]
    }

    /// The number up to which no delta is missing.
    pub(super) fn contiguous(&self) -> u64 {
        self.trimmed + self.deltas.len() as u64
    }

    pub(super) fn merged(&self) -> u64 {
        self.contiguous() + self.early.len() as u64
    }

    pub(super) fn kept(&self) -> LogSize {
        LogSize { slots: self.merged() - self.trimmed, bytes: (self.deltas.bytes() + self.early_bytes) as u64 }
    }

    /// Returns a delta before the first gap, if it is still kept.
    pub(super) fn get(&self, number: u64) -> Option<&Delta> {
        self.deltas.get(number.checked_sub(self.trimmed + 1)? as usize)
    }

    /// Returns the first and last number of each gap up to `last`, for at most `limit` deltas.
    pub(super) fn missing(&self, last: u64, mut limit: u64) -> Vec<[u64; 2]> {
        let mut ranges = Vec::new();
        let mut first = self.contiguous() + 1;
        for end in self.early.range(..=last).map(|(&number, _)| number).chain([last + 1]) {
            let count = end.saturating_sub(first).min(limit);
            ranges.extend((count > 0).then(|| [first, first + count - 1]));
            limit -= count;
            first = end + 1;
            if limit == 0 {
                break;
            }
        }
        ranges
    }
}
