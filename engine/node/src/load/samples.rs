//! Samples of batches, which a client and a leader choose alike without a message.
//!
//! A batch is sampled if its hash is below a limit. A node that has too many samples halves its limit, so the batches of one node
//! are always among those of the other. The hash multiplies by the golden ratio, which spreads samples evenly over the sequence
//! and falls in step with no period (Knuth, *The Art of Computer Programming*, volume 3, section 6.4).
//!
//! A node samples at most 2,000 batches per second, and 16,384 in total.

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

/// The identity of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BatchId {
    pub(crate) group: u16,
    pub(crate) client: u32,
    pub(crate) sequence: u64,
}

/// The samples of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Samples<T> {
    pub all: Vec<(BatchId, T)>,
    pub max_hash: u32,
    /// The time of the first batch of the load.
    began: Nanos,
    /// The number of consensus groups whose samples share the node's limits.
    pub sharers: u64,
}

impl BatchId {
    #[inline(always)]
    pub fn hash(self) -> u32 {
        (self.sequence as u32).wrapping_add(self.client << 20).wrapping_mul(0x9e37_79b9)
    }
}

impl<T> Samples<T> {
    #[inline(always)]
    pub fn takes(&self, id: BatchId) -> bool {
        id.hash() <= self.max_hash
    }

    /// Notes a batch of the load. Those of the warm-up count too, so that the window's first burst finds room.
    pub fn begin(&mut self, at: Nanos) {
        self.began = self.began.min(at);
    }

    /// Adds a sample. Returns true if about half of all were dropped for it.
    pub fn add(&mut self, now: Nanos, id: BatchId, sample: T) -> bool {
        self.all.push((id, sample));
        let earned = (now.saturating_since(self.began) / MIN_DISTANCE_NS).min(MAX_SAMPLES);
        let is_full = (self.all.len() as u64).saturating_sub(MIN_SAMPLES) * self.sharers > earned;
        if is_full {
            self.max_hash /= 2;
            self.all.retain(|(id, _)| id.hash() <= self.max_hash);
        }
        is_full
    }
}

impl<T> Default for Samples<T> {
    fn default() -> Self {
        Self { all: Vec::new(), max_hash: u32::MAX, began: Nanos::NEVER, sharers: 1 }
    }
}

const MIN_SAMPLES: u64 = 8;
const MAX_SAMPLES: u64 = 16_384;
/// The least mean time between two samples, which bounds their cost.
const MIN_DISTANCE_NS: u64 = 500_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sequences that are sampled of batches at this distance.
    fn sampled(batches: u64, distance_ns: u64) -> Vec<u64> {
        let mut samples = Samples::default();
        samples.begin(Nanos::ZERO);
        for sequence in 0..batches {
            let id = BatchId { group: 0, client: 3, sequence };
            if samples.takes(id) {
                samples.add(Nanos(sequence * distance_ns), id, ());
            }
        }
        samples.all.iter().map(|(id, ())| id.sequence).collect()
    }

    #[test]
    fn a_light_load_is_sampled_wholly_and_a_long_one_up_to_a_limit() {
        assert_eq!(sampled(1000, MIN_DISTANCE_NS).len(), 1000);
        assert!((MAX_SAMPLES / 2..=MAX_SAMPLES + MIN_SAMPLES).contains(&(sampled(200_000, 1_000_000).len() as u64)));
    }

    #[test]
    fn the_node_with_fewer_samples_has_none_that_the_other_lacks() {
        let [few, many] = [1_000, 20_000].map(|distance_ns| sampled(100_000, distance_ns));
        assert!(few.len() < many.len() && few.iter().all(|sequence| many.binary_search(sequence).is_ok()));
    }

    #[test]
    fn samples_are_spread_evenly_and_over_all_places_of_a_period() {
        let sequences = sampled(100_000, 10_000);
        let mean_gap = 100_000 / sequences.len() as u64;
        assert!(sequences.windows(2).all(|pair| pair[1] - pair[0] < 3 * mean_gap));
        assert!((0..32).all(|place| sequences.iter().any(|sequence| sequence % 32 == place)));
    }
}
