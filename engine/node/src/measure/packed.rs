//! Completed histograms, stored without their empty buckets.

use std::iter;
use std::ops::Deref;
use std::sync::OnceLock;

use hdrhistogram::{Counter, Histogram};
use serde::{Deserialize, Serialize};

use super::histogram;

/// Response times of a completed interval, in two or three bytes for each bucket in use.
///
/// Dereferences to the original [`Histogram`]. The first such use unpacks it permanently, which takes a quarter of a
/// mebibyte; [`unpack`](Self::unpack) returns a copy instead.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Packed {
    buckets: Buckets,
    #[serde(skip)]
    unpacked: OnceLock<Box<Histogram<u64>>>,
}

impl Packed {
    /// Returns a copy as a histogram.
    pub fn unpack(&self) -> Histogram<u64> {
        let mut all = histogram();
        self.buckets.add_to(&mut all);
        all
    }

    /// Adds the times of another histogram.
    pub fn merge(&mut self, other: &Self) {
        *self = Self { buckets: self.buckets.merged(&other.buckets), unpacked: OnceLock::new() };
    }
}

impl From<&Histogram<u64>> for Packed {
    fn from(histogram: &Histogram<u64>) -> Self {
        Self { buckets: Buckets::of(histogram), unpacked: OnceLock::new() }
    }
}

impl From<Histogram<u64>> for Packed {
    fn from(histogram: Histogram<u64>) -> Self {
        Self::from(&histogram)
    }
}

impl Deref for Packed {
    type Target = Histogram<u64>;

    fn deref(&self) -> &Histogram<u64> {
        self.unpacked.get_or_init(|| Box::new(self.unpack()))
    }
}

impl PartialEq for Packed {
    fn eq(&self, other: &Self) -> bool {
        self.buckets == other.buckets
    }
}

/// The buckets in use, in ascending order. Each is stored as its distance from the previous one, in units of that one's
/// [`step`], and its count, both in LEB128.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Buckets(Box<[u8]>);

impl Buckets {
    pub(super) fn of<C: Counter>(histogram: &Histogram<C>) -> Self {
        histogram.iter_recorded().map(|bucket| (bucket.value_iterated_to(), bucket.count_at_value().as_u64())).collect()
    }

    /// Adds the buckets to a histogram with the same bounds.
    pub(super) fn add_to(&self, sum: &mut Histogram<u64>) {
        self.iter().for_each(|(value, count)| sum.saturating_record_n(value, count));
    }

    /// Returns the sum of both.
    pub(super) fn merged(&self, other: &Self) -> Self {
        let (mut ours, mut theirs) = (self.iter().peekable(), other.iter().peekable());
        let next = || match (ours.peek().copied(), theirs.peek().copied()) {
            (Some((value, count)), Some((same, more))) if value == same => {
                ours.next();
                theirs.next();
                Some((value, count + more))
            }
            (Some((ours, _)), Some((lower, _))) if lower < ours => theirs.next(),
            (None, _) => theirs.next(),
            _ => ours.next(),
        };
        iter::from_fn(next).collect()
    }

    /// Iterates over the buckets: highest value and count.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        let (mut bytes, mut value) = (&*self.0, 0);
        iter::from_fn(move || {
            value += read(&mut bytes)? << step(value);
            Some((value, read(&mut bytes)?))
        })
    }
}

impl FromIterator<(u64, u64)> for Buckets {
    fn from_iter<I: IntoIterator<Item = (u64, u64)>>(buckets: I) -> Self {
        let (mut bytes, mut before) = (Vec::new(), 0);
        for (value, count) in buckets {
            write(&mut bytes, (value - before) >> step(before));
            write(&mut bytes, count);
            before = value;
        }
        Self(bytes.into())
    }
}

/// The number of low bits that are always zero in the distance from this bucket to a later one. The widths of buckets are
/// powers of two and never decrease, and each octave has at most 1024 buckets.
fn step(value: u64) -> u32 {
    value.checked_ilog2().unwrap_or_default().saturating_sub(10)
}

/// Appends a number in LEB128: seven bits per byte, lowest first, with the highest bit set in all bytes but the last.
fn write(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Reads the next number; `None` at the end.
fn read(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().position(|byte| byte & 0x80 == 0)?;
    let (number, rest) = bytes.split_at(last + 1);
    *bytes = rest;
    Some(number.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Times from a nanosecond to beyond the longest recorded one, in steps of `step` powers of two.
    fn times(step: usize) -> Histogram<u64> {
        let mut times = histogram();
        for bits in (0..45).step_by(step) {
            times.saturating_record_n(1 << bits, 1 + (1 << (bits / 2)));
            times.saturating_record_n((1 << bits) * 5 / 3, 3);
        }
        times
    }

    #[test]
    fn a_packed_histogram_is_the_same() {
        for times in [histogram(), times(1), times(7)] {
            let packed = Packed::from(&times);
            assert_eq!(packed.unpack(), times);
            assert_eq!((packed.len(), packed.max(), packed.min_nz()), (times.len(), times.max(), times.min_nz()));
            assert_eq!(packed.mean().to_bits(), times.mean().to_bits());
        }
    }

    #[test]
    fn merged_histograms_are_their_sum() {
        let all = [histogram(), times(1), times(2), times(3)];
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let mut sum = one.clone();
            sum.add(other).expect("the same bounds");
            let mut merged = Packed::from(one);
            merged.merge(&Packed::from(other));
            assert_eq!(merged, Packed::from(&sum));
            assert_eq!(merged.unpack(), sum);
        }
    }
}
