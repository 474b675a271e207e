//! The memory that keys, writes and open requests take in a member of a system.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

/// The memory of a member, as `scripts/measurements/system-memory.py` measures it. Estimates multiply it by [`SAFETY_FACTOR`].
#[derive(Clone, Copy, Debug)]
pub struct MemoryModel {
    /// Bytes for a key, besides one copy of its value.
    pub(crate) key_bytes: u64,
    /// A write that the member keeps, even after its key is overwritten or removed.
    pub(crate) write: MemoryCost,
    /// The number of its last writes that it keeps; `None` for all.
    pub(crate) kept_writes: Option<usize>,
    /// Bytes that remain of an older write.
    pub(crate) past_write_bytes: u64,
    /// An older write than those, while it waits in a queue for a follower.
    pub(crate) queued_write: MemoryCost,
    /// The number of keys whose last response to a read it keeps, even after they are removed.
    pub(crate) cached_reads: u64,
    /// A read or a write that it has not answered yet.
    pub(crate) open_request: MemoryCost,
    /// Returns the bytes that its allocator takes for a buffer of this size.
    pub(crate) allocated: fn(u64) -> u64,
}

/// Fixed bytes, and a number of copies of the value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryCost {
    pub(crate) bytes: u64,
    pub(crate) copies: u64,
}

/// The estimated memory of the keys and writes that a point has sent so far.
#[derive(Debug)]
pub(crate) struct MemoryAccount {
    model: MemoryModel,
    /// The keys below this one exist before the first write.
    created_keys: u64,
    inserted_keys: u64,
    /// The allocated bytes of each key's last value.
    values: FxHashMap<u64, u64>,
    value_bytes: u64,
    largest_value_bytes: u64,
    /// The size of the value of each write that the member keeps, oldest first.
    writes: VecDeque<usize>,
    write_bytes: u64,
    /// The bytes that all writes would take in a queue, and those of the writes that are no longer kept.
    sent_bytes: u64,
    released_bytes: u64,
}

impl MemoryModel {
    /// The model of a system that was not measured.
    pub(crate) const GUESS: Self = Self {
        key_bytes: 512,
        write: MemoryCost { bytes: 512, copies: 4 },
        kept_writes: None,
        past_write_bytes: 0,
        queued_write: MemoryCost { bytes: 0, copies: 0 },
        cached_reads: 0,
        open_request: MemoryCost { bytes: 16 << 10, copies: 4 },
        allocated: |bytes| bytes,
    };

    /// Estimates the memory after `writes` of values of one size, spread over `keys`.
    pub fn estimate(&self, keys: u64, writes: u64, value_bytes: usize) -> u64 {
        let values = keys.min(writes);
        let copies = values.saturating_add(values.min(self.cached_reads));
        let kept = self.kept_writes.map_or(writes, |kept| writes.min(kept as u64));
        keys.saturating_mul(self.key_bytes)
            .saturating_add(copies.saturating_mul((self.allocated)(value_bytes as u64)))
            .saturating_add(kept.saturating_mul(self.bytes_of(self.write, value_bytes)))
            .saturating_add((writes - kept).saturating_mul(self.past_write_bytes))
            .saturating_mul(SAFETY_FACTOR)
    }

    /// Estimates the memory of an open request. Each watcher gets a copy of its value.
    pub(crate) fn estimate_open(&self, value_bytes: usize, watchers: usize) -> u64 {
        let cost = MemoryCost { copies: self.open_request.copies + watchers as u64, ..self.open_request };
        SAFETY_FACTOR * self.bytes_of(cost, value_bytes)
    }

    fn bytes_of(&self, cost: MemoryCost, value_bytes: usize) -> u64 {
        cost.bytes + cost.copies * (self.allocated)(value_bytes as u64)
    }
}

impl MemoryAccount {
    pub(crate) fn new(model: MemoryModel, created_keys: u64) -> Self {
        Self {
            model,
            created_keys,
            inserted_keys: 0,
            values: FxHashMap::default(),
            value_bytes: 0,
            largest_value_bytes: 0,
            writes: VecDeque::new(),
            write_bytes: 0,
            sent_bytes: 0,
            released_bytes: 0,
        }
    }

    /// Counts a write. It frees the key's last value, and the oldest write that the member keeps.
    pub(crate) fn write(&mut self, key: u64, value_bytes: usize) {
        let allocated = (self.model.allocated)(value_bytes as u64);
        let replaced = self.values.insert(key, allocated);
        self.inserted_keys += u64::from(replaced.is_none() && key >= self.created_keys);
        self.value_bytes = self.value_bytes + allocated - replaced.unwrap_or(0);
        self.largest_value_bytes = self.largest_value_bytes.max(allocated);

        let model = &self.model;
        self.write_bytes += model.bytes_of(model.write, value_bytes);
        self.sent_bytes += model.bytes_of(model.queued_write, value_bytes);
        let Some(kept) = model.kept_writes else { return };
        self.writes.push_back(value_bytes);
        if self.writes.len() > kept
            && let Some(oldest) = self.writes.pop_front()
        {
            self.write_bytes -= model.bytes_of(model.write, oldest) - model.past_write_bytes;
            self.released_bytes += model.bytes_of(model.queued_write, oldest);
        }
    }

    /// Frees the values of all keys, which a point has removed. The next point's keys are new ones.
    pub(crate) fn remove_values(&mut self) {
        self.values.clear();
        self.value_bytes = 0;
    }

    pub(crate) fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }

    /// Estimates the further memory for a follower that has only the writes up to an earlier [`sent_bytes`](Self::sent_bytes).
    pub(crate) fn estimate_queue(&self, sent_bytes: u64) -> u64 {
        SAFETY_FACTOR * self.released_bytes.saturating_sub(sent_bytes)
    }

    pub(crate) fn estimate(&self) -> u64 {
        let key_bytes = (self.created_keys + self.inserted_keys) * self.model.key_bytes;
        let cached_bytes = self.value_bytes.min(self.model.cached_reads * self.largest_value_bytes);
        SAFETY_FACTOR * (key_bytes + self.value_bytes + cached_bytes + self.write_bytes)
    }
}

/// The margin for other versions, collectors and settings than those that were measured.
const SAFETY_FACTOR: u64 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    const MODEL: MemoryModel = MemoryModel { kept_writes: Some(5), cached_reads: 2, ..MemoryModel::GUESS };

    #[test]
    fn the_account_of_a_run_agrees_with_the_estimate_before_it() {
        for model in [MODEL, MemoryModel { past_write_bytes: 64, ..MODEL }, MemoryModel::GUESS] {
            let mut account = MemoryAccount::new(model, 3);
            for write in 0..20 {
                account.write(write % 3, 1000);
                assert_eq!(account.estimate(), model.estimate(3, write + 1, 1000), "write {write}");
            }
        }
    }

    #[test]
    fn the_queue_of_a_follower_counts_only_writes_that_are_not_kept_anyway() {
        let queued_write = MemoryCost { bytes: 0, copies: 1 };
        let mut account = MemoryAccount::new(MemoryModel { queued_write, ..MODEL }, 1);
        (0..8).for_each(|_| account.write(0, 1000));
        assert_eq!(account.estimate_queue(0), SAFETY_FACTOR * 3000);
        assert_eq!(account.estimate_queue(account.sent_bytes()), 0);
    }

    #[test]
    fn overwrites_are_no_growth_and_each_insert_counts_once() {
        assert_eq!(MODEL.estimate(3, 5, 1000), MODEL.estimate(3, u64::MAX, 1000));
        let mut account = MemoryAccount::new(MODEL, 3);
        for key in [0, 1, 2, 3, 3, 4, 4] {
            account.write(key, 1000);
        }
        assert_eq!(account.estimate(), MODEL.estimate(5, 7, 1000));
    }
}
