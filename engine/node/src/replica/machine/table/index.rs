//! The addresses of a table's entries, by the hashes of their keys.

use prefetch_index::prefetch_index;

use super::arena::Address;

/// Hash tables with a bucket in each cache line, like Folly's F14. Each of them grows alone, so that no insertion moves more than
/// a small share of the slots. A slot has enough of its hash to be moved without a look at its entry.
#[derive(Debug)]
pub(super) struct Index {
    shards: Box<[Shard; SHARDS]>,
}

#[derive(Debug, Default)]
struct Shard {
    /// Their number is zero or a power of two. A key whose bucket is full goes to the next one.
    buckets: Box<[Bucket]>,
    len: usize,
}

#[derive(Clone, Copy, Debug, Default)]
#[repr(C, align(64))]
struct Bucket {
    /// A byte of each slot's hash, or zero if the slot is empty. The byte at [`OVERFLOWS`] counts the keys that found the bucket
    /// full, and stays at its maximum once it is there.
    tags: [u8; 8],
    /// The high bits of a hash above an address.
    slots: [u64; BUCKET_SLOTS],
}

impl Default for Index {
    fn default() -> Self {
        Self { shards: Box::new(std::array::from_fn(|_| Shard::default())) }
    }
}

impl Index {
    /// Makes room for so many keys.
    pub(super) fn reserve(&mut self, keys: usize) {
        let mean = keys / SHARDS;
        // Few shards exceed the mean by two standard deviations.
        let buckets = (SHARDS * (mean + 2 * mean.isqrt())).div_ceil(MAX_LOAD).next_power_of_two();
        self.shards.iter_mut().for_each(|shard| shard.resize(buckets.max(shard.buckets.len())));
    }

    /// Adds the address of a new key.
    pub(super) fn insert(&mut self, hash: u64, address: Address) {
        let shard = &mut self.shards[shard_of(hash)];
        // Each shard has a limit of its own, or all would grow at nearly the same time.
        if SHARDS * shard.len >= (MAX_LOAD + shard_of(hash)) * shard.buckets.len() {
            shard.resize((shard.buckets.len() + 1).next_power_of_two());
        }
        shard.len += 1;
        shard.put(tag_of(hash), slot_of(hash, address));
    }

    pub(super) fn replace(&mut self, hash: u64, old: Address, new: Address) {
        let shard = &mut self.shards[shard_of(hash)];
        let (bucket, at) = shard.position(hash, |address| address == old).expect("the entry is in the index");
        shard.buckets[bucket].slots[at] = slot_of(hash, new);
    }

    pub(super) fn remove(&mut self, hash: u64, old: Address) {
        let shard = &mut self.shards[shard_of(hash)];
        let (bucket, at) = shard.position(hash, |address| address == old).expect("the entry is in the index");
        shard.buckets[bucket].tags[at] = 0;
        shard.len -= 1;
        let mut passed = shard.home(hash);
        while passed != bucket {
            let overflows = &mut shard.buckets[passed].tags[OVERFLOWS];
            *overflows -= u8::from(*overflows < u8::MAX);
            passed = shard.after(passed);
        }
    }

    /// Returns the first address that may be of `hash`, and that `is_wanted` accepts.
    pub(super) fn find(&self, hash: u64, is_wanted: impl Fn(Address) -> bool) -> Option<Address> {
        let shard = &self.shards[shard_of(hash)];
        shard.position(hash, is_wanted).map(|(bucket, at)| Address::in_low_bits(shard.buckets[bucket].slots[at]))
    }

    /// Lists the slots of a shard that are in use.
    pub(super) fn slots(&self, shard: usize) -> impl Iterator<Item = u64> {
        let all = self.shards[shard].buckets.iter().flat_map(|bucket| bucket.tags.into_iter().zip(bucket.slots));
        all.filter(|&(tag, _)| tag != 0).map(|(_, slot)| slot)
    }

    /// Asks for the memory of the bucket of `hash`.
    #[inline(always)]
    pub(super) fn fetch(&self, hash: u64) {
        let shard = &self.shards[shard_of(hash)];
        prefetch_index(&shard.buckets, shard.home(hash));
    }

    /// Returns an address that is probably of `hash`, if the index has one.
    #[inline(always)]
    pub(super) fn guess(&self, hash: u64) -> Address {
        let shard = &self.shards[shard_of(hash)];
        let first =
            |bucket: &Bucket| bucket.slots.get(bucket.matches(tag_of(hash)).trailing_zeros() as usize / 8).copied();
        shard
            .buckets
            .get(shard.home(hash))
            .and_then(first)
            .map_or_else(|| self.guess_further(hash), Address::in_low_bits)
    }

    #[cfg(test)]
    pub(super) fn size(&self) -> usize {
        self.shards.iter().map(|shard| size_of_val(&*shard.buckets)).sum()
    }

    #[cold]
    fn guess_further(&self, hash: u64) -> Address {
        self.find(hash, |_| true).unwrap_or_default()
    }
}

impl Shard {
    #[cold]
    fn resize(&mut self, buckets: usize) {
        for old in std::mem::replace(&mut self.buckets, vec![Bucket::default(); buckets].into()) {
            old.tags
                .into_iter()
                .zip(old.slots)
                .filter(|&(tag, _)| tag != 0)
                .for_each(|(tag, slot)| self.put(tag, slot));
        }
    }

    #[inline]
    fn put(&mut self, tag: u8, slot: u64) {
        let mut next = self.home(slot);
        loop {
            let bucket = &mut self.buckets[next];
            let at = bucket.matches(0).trailing_zeros() as usize / 8;
            if at < BUCKET_SLOTS {
                bucket.tags[at] = tag;
                bucket.slots[at] = slot;
                return;
            }
            bucket.tags[OVERFLOWS] = bucket.tags[OVERFLOWS].saturating_add(1);
            next = self.after(next);
        }
    }

    /// Returns the bucket of a slot, and its place there.
    #[inline(always)]
    fn position(&self, hash: u64, is_wanted: impl Fn(Address) -> bool) -> Option<(usize, usize)> {
        let mut next = self.home(hash);
        for _ in 0..self.buckets.len() {
            let bucket = &self.buckets[next];
            let mut matches = bucket.matches(tag_of(hash));
            while let Some(&slot) = bucket.slots.get(matches.trailing_zeros() as usize / 8) {
                if (slot ^ hash) >> Address::BITS == 0 && is_wanted(Address::in_low_bits(slot)) {
                    return Some((next, matches.trailing_zeros() as usize / 8));
                }
                matches &= matches - 1;
            }
            if bucket.tags[OVERFLOWS] == 0 {
                break;
            }
            next = self.after(next);
        }
        None
    }

    /// Returns the first bucket for a hash or a slot.
    #[inline(always)]
    fn home(&self, bits: u64) -> usize {
        (bits >> Address::BITS) as usize & self.buckets.len().wrapping_sub(1)
    }

    fn after(&self, bucket: usize) -> usize {
        (bucket + 1) & (self.buckets.len() - 1)
    }
}

impl Bucket {
    /// Returns a word with a bit in the byte of each slot that has `tag`. Its last byte means nothing.
    #[inline(always)]
    fn matches(&self, tag: u8) -> u64 {
        const LOW_BITS: u64 = u64::from_le_bytes([0x7f; 8]);
        let difference = u64::from_le_bytes(self.tags) ^ (u64::from(tag) * u64::from_le_bytes([1; 8]));
        !(((difference & LOW_BITS) + LOW_BITS) | difference | LOW_BITS)
    }
}

#[inline(always)]
pub(super) fn shard_of(hash: u64) -> usize {
    hash as usize % SHARDS
}

#[inline(always)]
fn tag_of(hash: u64) -> u8 {
    ((hash >> 8) as u8).max(1)
}

pub(super) fn slot_of(hash: u64, address: Address) -> u64 {
    hash >> Address::BITS << Address::BITS | address.0
}

pub(super) const SHARDS: usize = 256;
const BUCKET_SLOTS: usize = 7;
const OVERFLOWS: usize = BUCKET_SLOTS;
/// The keys in [`SHARDS`] buckets at which the first shard doubles: 4.5 in a bucket. For the last shard it is 5.5.
const MAX_LOAD: usize = 9 * SHARDS / 2;
