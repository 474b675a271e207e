//! Response times over a window, by the 50 ms in which commands ended.

use std::collections::BTreeMap;
use std::ops::Range;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::LONGEST_NS;
use super::packed::Buckets;

/// The length of a slice.
pub const SLICE_NS: u64 = 50_000_000;

/// A histogram for each slice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Slices {
    /// The slices before the current one.
    earlier: BTreeMap<usize, Buckets>,
    current_slice: usize,
    #[serde(with = "super::v2")]
    current: Histogram<u64>,
}

impl Slices {
    pub(super) fn record(&mut self, slice: usize, response_ns: u64, commands: u64) {
        if slice != self.current_slice {
            self.add(self.current_slice, &Buckets::of(&self.current));
            self.current.reset();
            self.current_slice = slice;
        }
        self.current.saturating_record_n(response_ns, commands);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        other.earlier.iter().for_each(|(&slice, times)| self.add(slice, times));
        self.add(other.current_slice, &Buckets::of(&other.current));
    }

    fn add(&mut self, slice: usize, times: &Buckets) {
        let sum = self.earlier.entry(slice).or_default();
        *sum = sum.merged(times);
    }

    /// Returns the response times of some slices, to two digits.
    pub fn sum(&self, slices: Range<usize>) -> Histogram<u64> {
        let mut sum = coarse();
        self.earlier.range(slices.clone()).for_each(|(_, times)| times.add_to(&mut sum));
        if slices.contains(&self.current_slice) {
            sum.add(&self.current).expect("all slices have the same bounds");
        }
        sum
    }

    /// Counts the commands of a merged slice: those that took longer than `limit_ns`, and all.
    pub fn slower_than(&self, slice: usize, limit_ns: u64) -> (u64, u64) {
        let buckets = self.earlier.get(&slice).into_iter().flat_map(Buckets::iter);
        buckets.fold((0, 0), |(slow, all), (ns, count)| (slow + if ns > limit_ns { count } else { 0 }, all + count))
    }
}

impl Default for Slices {
    fn default() -> Self {
        Self { earlier: BTreeMap::new(), current_slice: 0, current: coarse() }
    }
}

/// Creates a histogram of microseconds with two digits. It is small, because there are many.
fn coarse() -> Histogram<u64> {
    Histogram::new_with_bounds(1024, LONGEST_NS, 2).expect("constant bounds are valid")
}
