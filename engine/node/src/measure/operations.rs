//! Response times and outcomes by the kind of operation.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::v2;
use crate::settings::{OperationKind, Shares};

/// The operations of one or more clients. The most frequent kind is not recorded: it is the rest of all response times.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OperationRecording {
    shares: Shares,
    usual: OperationKind,
    others: Vec<KindTimes>,
    pub outcomes: OutcomeCounts,
    /// The operations that each consensus group has answered.
    pub groups: Vec<u64>,
    /// Commands that were given up before their kind was drawn.
    undrawn: u64,
}

/// The response times of one kind, including those of the `errors`, which were given up.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KindTimes {
    pub kind: OperationKind,
    pub errors: u64,
    #[serde(with = "v2")]
    pub response: Histogram<u64>,
}

/// Counts of answered commands. A read-modify-write has several.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct OutcomeCounts {
    pub reads: u64,
    pub empty_reads: u64,
    pub swaps: u64,
    pub conflicts: u64,
}

impl OperationRecording {
    /// Creates a recording whose histograms are like `empty`.
    pub fn new(shares: Shares, groups: u16, empty: &Histogram<u64>) -> Self {
        let usual =
            shares.kinds().max_by(|&a, &b| shares.of(a).total_cmp(&shares.of(b))).unwrap_or(OperationKind::Write);
        let others = shares.kinds().filter(|&kind| kind != usual);
        let others = others.map(|kind| KindTimes { kind, errors: 0, response: empty.clone() }).collect();
        Self { shares, usual, others, outcomes: OutcomeCounts::default(), groups: vec![0; groups.into()], undrawn: 0 }
    }

    /// Returns the most frequent kind.
    pub const fn usual(&self) -> OperationKind {
        self.usual
    }

    /// Returns whether the times of a kind must be recorded.
    #[inline]
    pub fn records(&self, kind: OperationKind) -> bool {
        kind != self.usual
    }

    pub(super) fn took(&mut self, kind: OperationKind, response_ns: u64, commands: u64, is_error: bool) {
        if let Some(times) = self.others.iter_mut().find(|times| times.kind == kind) {
            times.response.saturating_record_n(response_ns, commands);
            times.errors += if is_error { commands } else { 0 };
        }
    }

    /// Divides commands that were never drawn among the kinds, by their shares.
    pub(super) fn gave_up_undrawn(&mut self, response_ns: u64, commands: u64) {
        let (mut before, mut after) = (self.undrawn, self.undrawn + commands);
        self.undrawn = after;
        let mut rest = 1.0;
        for times in &mut self.others {
            let share = self.shares.of(times.kind);
            let [had, has] = [before, after].map(|count| (count as f64 * share / rest) as u64);
            times.response.saturating_record_n(response_ns, has - had);
            times.errors += has - had;
            (before, after, rest) = (before - had, after - has, rest - share);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for (mine, theirs) in self.others.iter_mut().zip(&other.others) {
            mine.errors += theirs.errors;
            mine.response += &theirs.response;
        }
        self.groups.iter_mut().zip(&other.groups).for_each(|(mine, theirs)| *mine += theirs);
        self.outcomes.add(other.outcomes);
    }

    /// Returns the times of each kind, given the response times and errors of all operations.
    pub fn kinds(&self, all: &Histogram<u64>, errors: u64) -> Vec<KindTimes> {
        let mut usual = KindTimes { kind: self.usual, errors, response: all.clone() };
        for times in &self.others {
            usual.errors -= times.errors;
            usual.response -= &times.response;
        }
        let mut kinds: Vec<_> = self.others.iter().cloned().chain([usual]).collect();
        kinds.sort_by_key(|times| times.kind);
        kinds
    }
}

impl OutcomeCounts {
    #[inline]
    pub fn add(&mut self, other: Self) {
        self.reads += other.reads;
        self.empty_reads += other.empty_reads;
        self.swaps += other.swaps;
        self.conflicts += other.conflicts;
    }
}
