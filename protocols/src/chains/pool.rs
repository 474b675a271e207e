//! The batches that wait for a block.
//!
//! A replica numbers its clients' batches, and sends each to all peers once. It keeps them until they are delivered, and puts
//! them into its own blocks, so a lost frame costs only time. A batch whose number was passed or taken by another one, as
//! after a restart, gets a new number.

use std::collections::BTreeMap;

use super::Site;
use super::batches::{Batches, Entry};
use crate::io::Outbox;
use crate::wire::{NodeId, Payload};

#[derive(Clone, Debug)]
pub(crate) struct Pool {
    site: Site,
    window: usize,
    /// The waiting batches of each origin, by number.
    waiting: Vec<BTreeMap<u64, Payload>>,
    /// The number of the last delivered batch of each origin.
    delivered: Vec<u64>,
    last_own: u64,
}

impl Pool {
    /// The kind of a frame with a batch. Its first word is the number.
    pub(crate) const BATCH: u8 = 1;
    pub(crate) const MAX_BLOCK_BYTES: usize = 8 << 20;

    pub(crate) fn new(site: Site, window: usize) -> Self {
        let replicas = site.replicas();
        Self { site, window, waiting: vec![BTreeMap::new(); replicas], delivered: vec![0; replicas], last_own: 0 }
    }

    pub(crate) fn submit(&mut self, batch: &Payload, out: &mut Outbox) {
        self.last_own += 1;
        self.waiting[self.site.id.0 as usize].insert(self.last_own, batch.clone());
        self.site.send(self.site.peers, Self::BATCH, [self.last_own, 0, 0, 0, 0, 0], batch.clone(), out);
    }

    pub(crate) fn on_batch(&mut self, origin: NodeId, number: u64, batch: &Payload) {
        let waiting = &mut self.waiting[origin.0 as usize];
        if number > self.delivered[origin.0 as usize] {
            waiting.insert(number, batch.clone());
        }
        if waiting.len() > MAX_WINDOWS_KEPT * self.window {
            waiting.pop_first();
        }
    }

    /// Removes the batches of a block that is delivered, and those of the same origins before them.
    pub(crate) fn on_delivered(&mut self, batches: &Batches, out: &mut Outbox) {
        let mut passed = Vec::new();
        for Entry { origin, number, batch } in &batches.entries {
            self.delivered[origin.0 as usize] = *number;
            let is_own = *origin == self.site.id;
            self.last_own = self.last_own.max(if is_own { *number } else { 0 });
            while let Some(first) = self.waiting[origin.0 as usize].first_entry().filter(|first| first.key() <= number)
            {
                passed.extend(Some(first.remove()).filter(|waiting| is_own && waiting != batch));
            }
        }
        passed.iter().for_each(|batch| self.submit(batch, out));
    }

    /// Returns the content of a block that follows these numbers of all origins. Each origin has an equal part of
    /// `block_bytes`, which its last batch may exceed, and at most one window of batches.
    ///
    /// The numbers are those of the parent block, so the undelivered batches of an abandoned branch are included again.
    pub(crate) fn batches_after(&self, numbers: &[u64], block_bytes: usize) -> Batches {
        let mut entries = Vec::new();
        for ((origin, waiting), &last) in (0..).map(NodeId).zip(&self.waiting).zip(numbers) {
            let mut bytes = 0;
            for (&number, batch) in waiting.range(last + 1..).take(self.window) {
                entries.push(Entry { origin, number, batch: batch.clone() });
                bytes += batch.len();
                if bytes >= block_bytes / self.waiting.len() {
                    break;
                }
            }
        }
        Batches::join(entries)
    }

    /// The number of batches that this replica can still take from its clients.
    pub(crate) fn room(&self) -> usize {
        self.window.saturating_sub(self.waiting[self.site.id.0 as usize].len())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.iter().all(BTreeMap::is_empty)
    }
}

/// The most batches of another origin, in windows.
const MAX_WINDOWS_KEPT: usize = 4;
