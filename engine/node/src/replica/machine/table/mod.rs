//! A hash table from bytes to bytes, for state machines that must neither limit nor stall a replica.
//!
//! - A key and its value lie side by side in the [`arena`], and a write of the same length happens in place.
//! - The [`index`] grows in small parts, and entries never move for it.
//! - [`Table::fetch_slot`] and [`Table::fetch_entry`] ask for the memory of a key before it is needed.
//! - A snapshot takes many short steps. Meanwhile a write leaves the old entry to the snapshot, and adds a new one.
//!
//! The hash has no random seed, so that the same commands take the same instructions in every run.

mod arena;
mod index;
mod walk;

use arena::{Address, Arena, State};
use index::Index;
use walk::{MISS_COST, Walk};

/// A map from keys of at most 65,535 bytes to values.
#[derive(Debug, Default)]
pub(super) struct Table {
    index: Index,
    arena: Arena,
    len: usize,
    /// Bytes of all keys and values.
    bytes: usize,
    /// The walk of the snapshot under way.
    walk: Option<Walk>,
    /// Entries that became fresh or retired during that walk, and must become live or free after it.
    unsettled: Vec<Address>,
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
        let value = match self.arena.live_value_mut(lookup.guess, key, len) {
            Some(value) if self.walk.is_none() => value,
            _ => self.writable(key, lookup.hash, len),
        };
        value[..head.len()].copy_from_slice(head);
        copy(&mut value[head.len()..len], tail);
    }

    /// Removes a key, and returns whether it was there.
    pub(super) fn remove(&mut self, key: &[u8], lookup: Lookup) -> bool {
        let Some(old) = self.search(key, lookup.hash) else { return false };
        self.index.remove(lookup.hash, old);
        self.release(old);
        true
    }

    /// Takes the next step of a snapshot, about as long as copying `budget` bytes, and returns whether it was the last. Together
    /// the steps visit the keys and values that the table had at the first of them, in the order of the keys.
    /// `visit` returns any further bytes that an entry counts for.
    pub(super) fn snapshot_step(&mut self, mut budget: usize, mut visit: impl FnMut(&[u8], &[u8]) -> usize) -> bool {
        if !self.is_taking_snapshot() {
            self.walk = Some(Walk::new(self.len, State::Fresh));
        }
        self.walk.take_if(|walk| walk.step(&self.arena, &mut budget, |entry| visit(entry.key, entry.value)));
        let settled = self.unsettled.len().saturating_sub(budget.div_ceil(MISS_COST));
        for address in self.unsettled.drain(settled..) {
            match self.arena.entry(address).state {
                State::Fresh => self.arena.set_state(address, State::Live),
                State::Retired => self.arena.free(address),
                State::Live | State::Free => {}
            }
        }
        !self.is_taking_snapshot()
    }

    pub(super) fn is_taking_snapshot(&self) -> bool {
        self.walk.is_some() || !self.unsettled.is_empty()
    }

    /// Visits all keys and values in the order of the keys.
    pub(super) fn visit_sorted(&self, mut visit: impl FnMut(&[u8], &[u8])) {
        let mut budget = usize::MAX;
        Walk::new(self.len, State::Retired).step(&self.arena, &mut budget, |entry| {
            visit(entry.key, entry.value);
            0
        });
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

    fn is_in_snapshot(&self, address: Address) -> bool {
        self.walk.is_some() && self.arena.entry(address).state == State::Live
    }

    /// Returns a value of a key that may be written: that of its old entry, or of a new one in its place.
    #[inline(never)]
    fn writable(&mut self, key: &[u8], hash: u64, len: usize) -> &mut [u8] {
        let old = self.search(key, hash);
        if let Some(old) = old.filter(|&old| self.arena.entry(old).value.len() == len && !self.is_in_snapshot(old)) {
            return self.arena.value_mut(old);
        }
        let new = self.arena.add(if self.walk.is_some() { State::Fresh } else { State::Live }, key, len);
        if self.walk.is_some() {
            self.unsettled.push(new);
        }
        self.len += 1;
        self.bytes += key.len() + len;
        if let Some(old) = old {
            self.index.replace(hash, old, new);
            self.release(old);
        } else {
            self.index.insert(hash, new);
        }
        self.arena.value_mut(new)
    }

    /// Frees an entry that has left the index, or leaves it to the snapshot.
    fn release(&mut self, old: Address) {
        let entry = self.arena.entry(old);
        self.len -= 1;
        self.bytes -= entry.key.len() + entry.value.len();
        if self.is_in_snapshot(old) {
            self.arena.set_state(old, State::Retired);
            self.unsettled.push(old);
        } else {
            self.arena.free(old);
        }
    }
}

#[cfg(test)]
mod tests;
