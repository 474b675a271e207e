//! A protocol's own counters, read at both ends of the window.

use std::collections::BTreeMap;
use std::ops::Range;

use quorumbench_protocols::{Nanos, Protocol};

/// The increase of counters in the window, by their names.
pub type Counts = BTreeMap<String, u64>;

/// The readings of one node.
#[derive(Debug)]
pub(super) struct OwnCounters {
    window: Range<Nanos>,
    /// The time of the next reading.
    read_at: Nanos,
    first: Option<Vec<(&'static str, u64)>>,
    last: Option<Vec<(&'static str, u64)>>,
}

impl Default for OwnCounters {
    fn default() -> Self {
        Self { window: Nanos::NEVER..Nanos::NEVER, read_at: Nanos::NEVER, first: None, last: None }
    }
}

impl OwnCounters {
    /// Sets the window. A later call may move its end.
    pub(super) fn count_during(&mut self, window: Range<Nanos>) {
        self.read_at = window.start;
        self.window = window;
    }

    #[inline(always)]
    pub(super) fn before_turn(&mut self, now: Nanos, protocol: &impl Protocol) {
        if now >= self.read_at {
            self.read(now, protocol);
        }
    }

    /// Adds the increases to `counts`. A node that has had no turn since an end of the window still has the values of that time.
    pub(super) fn add_to(&self, counts: &mut Counts, protocol: &impl Protocol) {
        let current = protocol.counters();
        let first = self.first.as_ref().unwrap_or(&current);
        for &(name, last) in self.last.as_ref().unwrap_or(&current) {
            let before = first.iter().find(|&&(each, _)| each == name).map_or(0, |&(_, count)| count);
            let sum = counts.entry(name.to_owned()).or_default();
            *sum = sum.saturating_add(last.saturating_sub(before));
        }
    }

    #[cold]
    fn read(&mut self, now: Nanos, protocol: &impl Protocol) {
        self.first.get_or_insert_with(|| protocol.counters());
        self.read_at = self.window.end;
        if now >= self.window.end {
            self.last.get_or_insert_with(|| protocol.counters());
            self.read_at = Nanos::NEVER;
        }
    }
}
