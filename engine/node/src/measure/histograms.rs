//! Histograms of times, all with the same bounds.

use hdrhistogram::Histogram;

/// The longest recorded time: one hour. Longer times count as one hour.
pub const LONGEST_NS: u64 = 3_600_000_000_000;

/// Returns an empty histogram of nanoseconds: 3 significant digits, up to an hour.
///
/// # Panics
/// Never, because the bounds are constant and valid.
pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LONGEST_NS, 3).expect("constant bounds are valid")
}

pub(super) fn add(sum: &mut Histogram<u64>, more: &Histogram<u64>) {
    sum.add(more).expect("all histograms have the same bounds");
}
