//! Visits the entries of an arena in the order of their keys, in steps of bounded work.

use std::ops::Range;

use super::arena::{Address, Arena, Entry, State};

/// A radix sort in place (American flag sort), which stops at buckets that are small enough
/// to sort in the cache. It takes its memory evenly, because a step with many page faults would be a stall.
#[derive(Debug)]
pub(super) struct Walk {
    /// The state of the entries to leave out, besides free ones.
    skipped: State,
    /// The address of each entry, below its digit while its bucket is divided.
    items: Vec<u64>,
    phase: Phase,
    /// Buckets to come, the next one last.
    buckets: Vec<Bucket>,
}

#[derive(Debug)]
enum Phase {
    /// Collects the addresses of `missing` more entries, from `next` on.
    Collect { next: Address, missing: usize },
    /// Notes the digits of the `left` items of a bucket, and counts them.
    Count { bucket: Bucket, left: Range<usize>, counts: Vec<usize> },
    /// Moves items to the parts for their digits. Each range is the rest of a part, and the last is filled first.
    Divide(Vec<Range<usize>>),
    /// Visits sorted items.
    Visit(Range<usize>),
}

/// Items whose keys agree in their first `depth` bytes.
#[derive(Debug)]
struct Bucket {
    items: Range<usize>,
    depth: usize,
}

impl Walk {
    /// Begins a walk over the `len` entries that are neither free nor `skipped`. These must not change until its end.
    pub(super) fn new(len: usize, skipped: State) -> Self {
        let phase = Phase::Collect { next: Address::default(), missing: len };
        Self { skipped, items: Vec::with_capacity(len), phase, buckets: vec![Bucket { items: 0..len, depth: 0 }] }
    }

    /// Advances by about the work of copying `budget` bytes, and deducts it. Returns whether all entries are visited.
    pub(super) fn step(
        &mut self,
        arena: &Arena,
        budget: &mut usize,
        mut visit: impl FnMut(Entry<'_>) -> usize,
    ) -> bool {
        while *budget > 0 {
            let mut cost = LOOK_COST;
            match &mut self.phase {
                Phase::Collect { next, missing: missing @ 1.. } => {
                    if ![State::Free, self.skipped].contains(&arena.entry(*next).state) {
                        self.items.push(next.0);
                        *missing -= 1;
                    }
                    *next = arena.after(*next);
                }
                Phase::Count { bucket, left, counts } => {
                    if let Some(at) = left.next() {
                        let address = Address::in_low_bits(self.items[at]);
                        let digit = arena.entry(address).key.get(bucket.depth).map_or(0, |&byte| 1 + usize::from(byte));
                        counts[digit] += 1;
                        self.items[at] = (digit as u64) << Address::BITS | address.0;
                    } else {
                        self.phase = Phase::Divide(bucket.divide(counts, &mut self.buckets));
                    }
                }
                Phase::Divide(parts) if !parts.is_empty() => move_item(&mut self.items, parts),
                Phase::Visit(sorted) if sorted.start < sorted.end => {
                    let entry = arena.entry(Address::in_low_bits(self.items[sorted.start]));
                    sorted.start += 1;
                    cost += visit(entry) + entry.key.len() + entry.value.len();
                }
                _ => {
                    let Some(bucket) = self.buckets.pop() else { return true };
                    cost += self.open(bucket, arena);
                }
            }
            *budget = budget.saturating_sub(cost);
        }
        false
    }

    /// Sorts a bucket, or begins to divide it. Returns the cost.
    fn open(&mut self, bucket: Bucket, arena: &Arena) -> usize {
        if bucket.items.len() > MAX_SORTED {
            self.phase = Phase::Count { left: bucket.items.clone(), bucket, counts: vec![0; DIGITS] };
            return 0;
        }
        let key = |item| arena.entry(Address::in_low_bits(item)).key;
        let items = &mut self.items[bucket.items.clone()];
        items.iter().for_each(|&item| arena.fetch(Address::in_low_bits(item)));
        let with_prefix = |&item| (prefix(key(item).get(bucket.depth / 8 * 8..).unwrap_or_default()), item);
        let mut sorted: Vec<_> = items.iter().map(with_prefix).collect();
        sorted.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| key(a.1).cmp(key(b.1))));
        items.iter_mut().zip(sorted).for_each(|(place, (_, item))| *place = item);
        self.phase = Phase::Visit(bucket.items);
        items.len() * MISS_COST
    }
}

impl Bucket {
    /// Returns the parts for these counts of each digit, and adds them to the buckets to come.
    fn divide(&self, counts: &[usize], buckets: &mut Vec<Self>) -> Vec<Range<usize>> {
        let mut end = self.items.start;
        let mut parts = Vec::new();
        for count in counts {
            parts.push(end..end + count);
            end += count;
        }
        let filled = parts.iter().rev().filter(|part| !part.is_empty());
        buckets.extend(filled.map(|part| Self { items: part.clone(), depth: self.depth + 1 }));
        parts
    }
}

/// Moves the next item of the last part to the part for its digit, or drops the last part if it is filled.
fn move_item(items: &mut [u64], parts: &mut Vec<Range<usize>>) {
    let Some(from) = parts.last().and_then(|last| last.clone().next()) else {
        parts.pop();
        return;
    };
    let to = &mut parts[(items[from] >> Address::BITS) as usize].start;
    items.swap(from, *to);
    *to += 1;
}

/// Returns the first eight bytes of a key as an integer that sorts like the key, up to ties.
fn prefix(key: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| key.get(at).copied().unwrap_or(0));
    u64::from_be_bytes(key.first_chunk().copied().unwrap_or_else(padded))
}

/// The end of a key, and the values of a byte.
const DIGITS: usize = 257;
const MAX_SORTED: usize = 8192;
/// The cost of a look at the next entry in memory, in bytes copied.
const LOOK_COST: usize = 16;
/// The cost of work on an entry that is not in the cache.
pub(super) const MISS_COST: usize = 64;
