//! A hash table for keys of integers, which shows its entries only in the order of their keys.

#![expect(clippy::disallowed_types, reason = "the hash has no seed, and its order never leaves this file")]

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::ops::Range;

/// A map that is compared, printed and serialized like a `BTreeMap`, and finds an entry in constant time.
#[derive(Clone)]
pub(super) struct Table<K, V>(HashMap<K, V, BuildHasherDefault<RunHasher>>);

impl<K: Copy + Ord + Hash, V> Table<K, V> {
    #[inline]
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.0.insert(key, value)
    }

    #[inline]
    pub(super) fn remove(&mut self, key: K) -> Option<V> {
        self.0.remove(&key)
    }

    #[inline]
    pub(super) fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        self.0.entry(key)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, key: K) -> Option<&mut V> {
        self.0.get_mut(&key)
    }

    #[inline]
    pub(super) fn get(&self, key: K) -> Option<&V> {
        self.0.get(&key)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the entries in the order of their keys.
    pub(super) fn sorted(&self) -> impl Iterator<Item = (K, &V)> {
        let mut entries: Vec<_> = self.0.iter().map(|(&key, value)| (key, value)).collect();
        entries.sort_unstable_by_key(|&(key, _)| key);
        entries.into_iter()
    }
}

impl<V> Table<u64, V> {
    /// Removes the entries with these keys. Walks the range or the table, whichever is shorter.
    pub(super) fn remove_range(&mut self, keys: Range<u64>) {
        if self.0.is_empty() {
            return;
        }
        if keys.end - keys.start < self.0.capacity() as u64 {
            keys.for_each(|key| drop(self.0.remove(&key)));
        } else {
            self.0.retain(|key, _| !keys.contains(key));
        }
    }
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self(HashMap::default())
    }
}

impl<K: Eq + Hash, V: PartialEq> PartialEq for Table<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<K: Eq + Hash, V: Eq> Eq for Table<K, V> {}

impl<K: Copy + Ord + Hash, V: Hash> Hash for Table<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len().hash(state);
        self.sorted().for_each(|entry| entry.hash(state));
    }
}

impl<K: Copy + Ord + Hash + fmt::Debug, V: fmt::Debug> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.sorted()).finish()
    }
}

#[cfg(feature = "serde")]
impl<K: Copy + Ord + Hash + serde::Serialize, V: serde::Serialize> serde::Serialize for Table<K, V> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.sorted())
    }
}

#[cfg(feature = "serde")]
impl<'de, K: Eq + Hash + serde::Deserialize<'de>, V: serde::Deserialize<'de>> serde::Deserialize<'de> for Table<K, V> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        HashMap::deserialize(deserializer).map(Self)
    }
}

/// Gives consecutive keys consecutive buckets, so that the processor fetches them ahead. The higher bits of a key are
/// scattered by a folded multiplication, as in wyhash.
#[derive(Default)]
struct RunHasher(u64);

impl Hasher for RunHasher {
    #[inline]
    fn write_u64(&mut self, word: u64) {
        let product = u128::from(self.0 ^ (word >> RUN_BITS)) * u128::from(GOLDEN_RATIO);
        self.0 = (product as u64 ^ (product >> 64) as u64).wrapping_add(word);
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|&byte| self.write_u64(byte.into()));
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0 ^ (self.0.wrapping_mul(GOLDEN_RATIO) & TAG_MASK)
    }
}

/// The fraction of the golden ratio, in 64 bits.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
/// The low bits in which the keys of one run of buckets differ.
const RUN_BITS: u32 = 14;
/// The bits of a hash by which `HashMap` tells neighbouring entries apart.
const TAG_MASK: u64 = 0x7f << 57;

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, DefaultHasher};

    use super::*;

    fn table(keys: impl Iterator<Item = u64>) -> Table<u64, ()> {
        Table(keys.map(|key| (key, ())).collect())
    }

    #[test]
    fn a_table_shows_nothing_of_its_past() {
        let fresh = table(990..1000);
        let mut used = table((0..1000).rev());
        used.remove_range(0..990);
        assert_eq!(used, fresh);
        assert!(used.sorted().map(|(key, ())| key).eq(990..1000));
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        assert_eq!(hasher.hash_one(&used), hasher.hash_one(&fresh));
    }

    #[test]
    fn a_range_of_any_length_is_removed() {
        let mut keys = table([1, 2, 3, 4, 1 << 40, u64::MAX].into_iter());
        keys.remove_range(2..3);
        keys.remove_range(4..u64::MAX);
        assert_eq!(keys, table([1, 3, u64::MAX].into_iter()));
    }
}
