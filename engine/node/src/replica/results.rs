//! The results of applied batches, which a session keeps until its client has them.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};

/// The results of consecutive batches of one client. They share a buffer, and so one reference count.
#[derive(Debug)]
pub(super) struct Results {
    sequences: Range<u64>,
    /// The results side by side. If there are several batches, the offset at which each ends follows.
    bytes: Bytes,
}

impl Results {
    pub(super) fn of_one(sequence: u64, bytes: Bytes) -> Self {
        Self { sequences: sequence..sequence.saturating_add(1), bytes }
    }

    /// Takes all bytes of `buffer`, which are the results of the batches from `first` on. Each ends at one of `ends`.
    pub(super) fn take(first: u64, buffer: &mut BytesMut, ends: &[usize]) -> Self {
        if ends.len() > 1 {
            let start = buffer.len();
            buffer.put_bytes(0, ends.len() * OFFSET_BYTES);
            for (place, end) in buffer[start..].as_chunks_mut().0.iter_mut().zip(ends) {
                *place = end.to_ne_bytes();
            }
        }
        Self { sequences: first..first + ends.len() as u64, bytes: buffer.split().freeze() }
    }

    /// Returns the bytes in this range, for a response.
    #[inline(always)]
    pub(super) fn share(&self, range: Range<usize>) -> Bytes {
        // The result of a put that succeeded is all zeros. A static copy of it needs no reference count.
        if self.bytes[range.clone()] == ONE_SUCCESS {
            return Bytes::from_static(&ONE_SUCCESS);
        }
        self.bytes.slice(range)
    }

    /// Returns the place of one batch's results.
    fn range_of(&self, sequence: u64) -> Range<usize> {
        let batches = (self.sequences.end - self.sequences.start) as usize;
        if batches <= 1 {
            return 0..self.bytes.len();
        }
        let (ends, _) = self.bytes[self.bytes.len() - batches * OFFSET_BYTES..].as_chunks();
        let index = (sequence - self.sequences.start) as usize;
        let start = index.checked_sub(1).map_or(0, |before| usize::from_ne_bytes(ends[before]));
        start..usize::from_ne_bytes(ends[index])
    }
}

/// The results in one session, by ascending sequence. Nearly all are added at the back, and dropped at the front.
#[derive(Debug, Default)]
pub(super) struct KeptResults(VecDeque<Results>);

impl KeptResults {
    /// Adds results. They replace those that begin at the same batch.
    #[inline]
    pub(super) fn add(&mut self, results: Results) {
        let first = results.sequences.start;
        if self.0.back().is_none_or(|last| last.sequences.start < first) {
            return self.0.push_back(results);
        }
        match self.0.binary_search_by_key(&first, |kept| kept.sequences.start) {
            Ok(index) => self.0[index] = results,
            Err(index) => self.0.insert(index, results),
        }
    }

    /// Drops the results of batches below `settled`, unless they share their buffer with a later batch.
    pub(super) fn forget_below(&mut self, settled: u64) {
        while self.0.front().is_some_and(|first| first.sequences.end <= settled) {
            self.0.pop_front();
        }
    }

    #[inline(always)]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the results of a batch; empty if it has none.
    pub(super) fn get(&self, sequence: u64) -> Bytes {
        match self.0.get(self.0.partition_point(|kept| kept.sequences.end <= sequence)) {
            Some(kept) if kept.sequences.contains(&sequence) => kept.share(kept.range_of(sequence)),
            _ => Bytes::new(),
        }
    }

    /// Lists the batches from `settled` on that have results.
    pub(super) fn from(&self, settled: u64) -> impl Iterator<Item = (u64, &[u8])> {
        let all = self.0.iter().flat_map(move |kept| {
            let sequences = kept.sequences.start.max(settled)..kept.sequences.end;
            sequences.map(|sequence| (sequence, &kept.bytes[kept.range_of(sequence)]))
        });
        all.filter(|(_, bytes)| !bytes.is_empty())
    }
}

const OFFSET_BYTES: usize = size_of::<usize>();
static ONE_SUCCESS: [u8; crate::load::kv::RESULT_OVERHEAD] = [0; _];

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn each_batch_has_its_own_results_in_any_order_and_grouping() {
        for seed in 0..50 {
            let mut prng = Prng::new(seed);
            let (mut all, mut expected, mut buffer) = (Vec::new(), BTreeMap::new(), BytesMut::new());
            for first in (0..200).step_by(10) {
                let mut ends = Vec::new();
                for sequence in first..=first + prng.below(10) {
                    let bytes = vec![prng.below(2) as u8; prng.below(7) as usize];
                    buffer.extend_from_slice(&bytes);
                    ends.push(buffer.len());
                    expected.insert(sequence, bytes);
                }
                all.insert(prng.below(all.len() as u64 + 1) as usize, Results::take(first, &mut buffer, &ends));
            }
            let mut kept = KeptResults::default();
            all.into_iter().for_each(|results| kept.add(results));
            let settled = prng.below(200);
            kept.forget_below(settled);
            expected.retain(|&sequence, bytes| sequence >= settled && !bytes.is_empty());
            assert!(kept.from(settled).eq(expected.iter().map(|(&sequence, bytes)| (sequence, &bytes[..]))));
            assert!((settled..210).all(|at| kept.get(at) == expected.get(&at).cloned().unwrap_or_default()));
        }
    }
}
