//! A hash table from bytes to bytes, for state machines that must neither limit nor stall a replica.
//!
//! - A key and its value lie side by side in the [`arena`], and a write of the same length happens in place.
//! - The [`index`] grows in small parts, and entries never move for it.
//! - [`Table::fetch_slot`] and [`Table::fetch_entry`] ask for the memory of a key before it is needed.
//! - A snapshot takes many short steps. Until it has passed a key, a write leaves the old entry to it, and adds a new one.
//!
//! The hash has no random seed, so that the same commands take the same instructions in every run.

mod arena;
mod index;
mod walk;

use arena::{Address, Arena, State};
use index::{Index, SHARDS, shard_of, slot_of};
use walk::Walk;

/// A map from keys of at most 65,535 bytes to values.
#[derive(Debug, Default)]
pub(super) struct Table {
    index: Index,
    arena: Arena,
    len: usize,
    /// Bytes of all keys and values.
    bytes: usize,
    /// The walk of the snapshot under way.
    walk: Option<Box<Walk>>,
}

/// The hash of a key, and a guess of its entry. The guess may be another key's, or older than a write.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lookup {
    hash: u64,
    guess: Address,
}

impl Lookup {
    #[inline(always)]
    fn new(key: &[u8]) -> Self {
        // The keys of a load have eight bytes.
        let word = key.try_into().map_or_else(|_| folded(key), u64::from_le_bytes);
        Self { hash: mix(mix(word)), guess: Address::default() }
    }
}

/// Returns the rank of a key in a snapshot. Keys of the same rank are in the order of their bytes.
pub(super) fn rank(key: &[u8]) -> (usize, u64) {
    let hash = Lookup::new(key).hash;
    (shard_of(hash), hash >> Address::BITS)
}

/// Returns one word for a key of any length.
fn folded(key: &[u8]) -> u64 {
    let word = |bytes: &[u8]| bytes.iter().fold(0, |word, &byte| word << 8 | u64::from(byte));
    key.chunks(8).fold(key.len() as u64, |all, bytes| mix(all) ^ word(bytes))
}

/// Returns the two halves of a product, folded together. The constants are digits of pi and of the golden ratio.
#[inline(always)]
fn mix(word: u64) -> u64 {
    let product = u128::from(word ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}

/// Copies a value. For a short one, two overlapping words cost less than a call of `memcpy`.
#[inline(always)]
fn copy(to: &mut [u8], from: &[u8]) {
    let len = from.len();
    if (8..=16).contains(&len) {
        to[..8].copy_from_slice(&from[..8]);
        to[len - 8..len].copy_from_slice(&from[len - 8..]);
    } else {
        to.copy_from_slice(from);
    }
}

impl Table {
    /// Takes the memory for so many keys with their values, so that no page fault delays their writes.
    pub(super) fn reserve(&mut self, keys: usize, entry_bytes: usize) {
        self.index.reserve(keys);
        self.arena.reserve(keys, entry_bytes);
    }

    /// Gives a key a value, which is `head` followed by `tail`.
    #[inline(always)]
    pub(super) fn put(&mut self, key: &[u8], lookup: Lookup, head: &[u8], tail: &[u8]) {
        let len = head.len() + tail.len();
        let is_ahead = self.is_ahead_of_walk(lookup.hash);
        let value = match self.arena.live_value_mut(lookup.guess, key, len) {
            Some(value) if !is_ahead => value,
            _ => self.writable(key, lookup.hash, len),
        };
        value[..head.len()].copy_from_slice(head);
        copy(&mut value[head.len()..len], tail);
    }

    /// Removes a key, and returns whether it was there.
    pub(super) fn remove(&mut self, key: &[u8], lookup: Lookup) -> bool {
        let Some(old) = self.search(key, lookup.hash) else { return false };
        self.index.remove(lookup.hash, old);
        self.release(lookup.hash, old);
        true
    }

    /// Takes the next step of a snapshot, about as long as copying `budget` bytes, and returns whether it was the last. Together
    /// the steps visit the keys and values that the table had at the first of them, by [`rank`].
    /// `visit` returns any further bytes that an entry counts for.
    pub(super) fn snapshot_step(&mut self, budget: usize, mut visit: impl FnMut(&[u8], &[u8]) -> usize) -> bool {
        let walk = self.walk.get_or_insert_with(|| Box::new(Walk::new()));
        let is_done = walk.step(&self.index, &mut self.arena, budget, |entry| visit(entry.key, entry.value));
        self.walk.take_if(|_| is_done);
        is_done
    }

    pub(super) fn is_taking_snapshot(&self) -> bool {
        self.walk.is_some()
    }

    /// Visits all keys and values by [`rank`].
    pub(super) fn visit_sorted(&self, mut visit: impl FnMut(&[u8], &[u8])) {
        for slot in (0..SHARDS).flat_map(|shard| walk::sorted(self.index.slots(shard), &self.arena, State::Free)) {
            let entry = self.arena.entry(Address::in_low_bits(slot));
            visit(entry.key, entry.value);
        }
    }

    /// Begins the lookup of a key, and asks for the memory of its slot.
    #[inline(always)]
    pub(super) fn fetch_slot(&self, key: &[u8]) -> Lookup {
        let lookup = Lookup::new(key);
        self.index.fetch(lookup.hash);
        lookup
    }

    /// Guesses the entry of a lookup, and asks for its memory.
    #[inline(always)]
    pub(super) fn fetch_entry(&self, lookup: &mut Lookup) {
        lookup.guess = self.index.guess(lookup.hash);
        self.arena.fetch(lookup.guess);
    }

    #[inline(always)]
    pub(super) fn get(&self, key: &[u8], lookup: Lookup) -> Option<&[u8]> {
        self.arena
            .live_value(lookup.guess, key)
            .or_else(|| Some(self.arena.entry(self.search(key, lookup.hash)?).value))
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the bytes of all keys and values.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline(never)]
    fn search(&self, key: &[u8], hash: u64) -> Option<Address> {
        self.index.find(hash, |address| self.arena.entry(address).key == key)
    }

    /// Returns whether a snapshot has yet to finish the shard of a key.
    #[inline(always)]
    fn is_ahead_of_walk(&self, hash: u64) -> bool {
        self.walk.as_ref().is_some_and(|walk| shard_of(hash) >= walk.shard)
    }

    fn is_in_snapshot(&self, hash: u64, address: Address) -> bool {
        self.is_ahead_of_walk(hash) && self.arena.entry(address).state == State::Live
    }

    /// Returns a value of a key that may be written: that of its old entry, or of a new one in its place.
    #[inline(never)]
    fn writable(&mut self, key: &[u8], hash: u64, len: usize) -> &mut [u8] {
        let old = self.search(key, hash);
        if let Some(old) =
            old.filter(|&old| self.arena.entry(old).value.len() == len && !self.is_in_snapshot(hash, old))
        {
            return self.arena.value_mut(old);
        }
        let is_fresh = self.is_ahead_of_walk(hash);
        let new = self.arena.add(if is_fresh { State::Fresh } else { State::Live }, key, len);
        if let Some(walk) = &mut self.walk {
            walk.has_fresh[shard_of(hash)] |= is_fresh;
        }
        self.len += 1;
        self.bytes += key.len() + len;
        if let Some(old) = old {
            self.index.replace(hash, old, new);
            self.release(hash, old);
        } else {
            self.index.insert(hash, new);
        }
        self.arena.value_mut(new)
    }

    /// Frees an entry that has left the index, or leaves it to the snapshot.
    fn release(&mut self, hash: u64, old: Address) {
        let entry = self.arena.entry(old);
        self.len -= 1;
        self.bytes -= entry.key.len() + entry.value.len();
        if self.is_in_snapshot(hash, old)
            && let Some(walk) = &mut self.walk
        {
            self.arena.set_state(old, State::Retired);
            walk.retired[shard_of(hash)].push(slot_of(hash, old));
        } else {
            self.arena.free(old);
        }
    }
}

#[cfg(test)]
mod tests;
