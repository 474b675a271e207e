//! Visits the entries of a table in the order of their hashes, in steps of bounded work.
//!
//! Equal tables must give equal snapshots, whatever their histories. The index has divided the keys into shards already, and
//! each of its slots has a part of the hash. So a shard is sorted in the cache, almost without a look at a key.

use super::arena::{Address, Arena, Entry, State};
use super::index::{Index, SHARDS};

/// A snapshot under way.
#[derive(Debug)]
pub(super) struct Walk {
    /// The first shard that is not visited in full.
    pub(super) shard: usize,
    /// The slots of that shard which are yet to be visited, the next one last; `None` before it is sorted.
    sorted: Option<Vec<u64>>,
    /// By shard, the slots of the entries that have left the index since the walk began.
    pub(super) retired: Vec<Vec<u64>>,
    /// By shard, whether it has a fresh entry.
    pub(super) has_fresh: [bool; SHARDS],
}

impl Walk {
    pub(super) fn new() -> Self {
        Self { shard: 0, sorted: None, retired: vec![Vec::new(); SHARDS], has_fresh: [false; SHARDS] }
    }

    /// Advances by about the work of copying `budget` bytes. Returns whether all entries are visited.
    pub(super) fn step(
        &mut self,
        index: &Index,
        arena: &mut Arena,
        mut budget: usize,
        mut visit: impl FnMut(Entry<'_>) -> usize,
    ) -> bool {
        let min_budget = budget / 2;
        while self.shard < SHARDS {
            // A shard that a step sorts and does not finish would leave the cache.
            if self.sorted.is_none() && budget < min_budget {
                return false;
            }
            let slots = self.sorted.get_or_insert_with(|| {
                let slots = index.slots(self.shard).chain(self.retired[self.shard].iter().copied());
                let mut slots = sorted(slots, arena, State::Fresh);
                slots.reverse();
                budget = budget.saturating_sub(slots.len() * MISS_COST);
                slots
            });
            while let Some(slot) = slots.pop_if(|_| budget > 0) {
                let entry = arena.entry(Address::in_low_bits(slot));
                budget = budget.saturating_sub(LOOK_COST + visit(entry) + entry.key.len() + entry.value.len());
            }
            if !slots.is_empty() {
                return false;
            }
            self.end_shard(index, arena);
        }
        true
    }

    /// Frees the entries that only the snapshot needed, and lets the fresh ones be written in place again.
    fn end_shard(&mut self, index: &Index, arena: &mut Arena) {
        if self.has_fresh[self.shard] {
            index.slots(self.shard).for_each(|slot| arena.set_state(Address::in_low_bits(slot), State::Live));
        }
        self.retired[self.shard].drain(..).for_each(|slot| arena.free(Address::in_low_bits(slot)));
        self.shard += 1;
        self.sorted = None;
    }
}

/// Sorts the slots of a shard by their hashes and then their keys, and leaves out the entries that are `skipped`.
pub(super) fn sorted(slots: impl Iterator<Item = u64>, arena: &Arena, skipped: State) -> Vec<u64> {
    let entry = |slot| arena.entry(Address::in_low_bits(slot));
    let mut slots: Vec<_> = slots.collect();
    slots.sort_unstable();
    slots.iter().for_each(|&slot| arena.fetch(Address::in_low_bits(slot)));
    slots.retain(|&slot| entry(slot).state != skipped);
    for ties in slots.chunk_by_mut(|a, b| a >> Address::BITS == b >> Address::BITS).filter(|ties| ties.len() > 1) {
        ties.sort_unstable_by_key(|&slot| entry(slot).key);
    }
    slots
}

/// The cost of a look at an entry in the cache, in bytes copied.
const LOOK_COST: usize = 16;
/// The cost of work on an entry that is not in the cache.
const MISS_COST: usize = 64;
