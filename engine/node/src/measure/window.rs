//! The period in which commands count.

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

/// The length of an interval.
pub const INTERVAL_NS: u64 = 1_000_000_000;

/// The measured period of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The start, inclusive.
    pub from: Nanos,
    /// The end, exclusive.
    pub until: Nanos,
}

impl Window {
    /// Returns whether `at` is inside the window.
    pub fn contains(self, at: Nanos) -> bool {
        self.from <= at && at < self.until
    }

    /// The window's length in nanoseconds.
    pub fn length_ns(self) -> u64 {
        self.until.saturating_since(self.from)
    }

    /// The number of intervals. The last one may be shorter.
    pub fn intervals(self) -> usize {
        self.length_ns().div_ceil(INTERVAL_NS) as usize
    }

    /// The end of an interval by its index; never for the last one.
    pub(super) fn end_of_interval(self, index: usize) -> Nanos {
        let end = self.from + (index as u64 + 1) * INTERVAL_NS;
        if end < self.until { end } else { Nanos::NEVER }
    }

    /// The part of `[begin, end)` inside the window.
    pub fn overlap_ns(self, begin: Nanos, end: Nanos) -> u64 {
        end.min(self.until).saturating_since(begin.max(self.from))
    }
}
