//! Completions over time, in enough detail to see the effect of a fault. Kept only for points with faults.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

use super::fates::Fate;
use super::{Effect, Outage, SLICE_NS, Setbacks, Slices, Wait, Window};
use crate::settings::OperationKind;

/// Completions over a window, of one client or of all.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    window: Window,
    /// The index of the first bin.
    first_bin: usize,
    bins: Vec<Bin>,
    /// The millisecond of the first entry of `due`.
    first_due: usize,
    /// Commands that were meant to be sent in each millisecond, once they are answered or given up.
    due: VecDeque<u32>,
    pub times: Slices,
    /// The region of the one client whose timeline this is, as the first node there; `None` without regions.
    pub(super) region: Option<usize>,
    /// The response times in each region, once timelines are merged.
    pub by_region: BTreeMap<usize, Slices>,
    /// The response times of each kind of operation but the most frequent one.
    pub by_kind: BTreeMap<OperationKind, Slices>,
    pub setbacks: Setbacks,
    /// Times at which a batch timed out without an answer, with the number of its commands.
    unknown: Vec<(Nanos, u32)>,
    /// Times at which a batch was first sent again, with the number of its commands.
    resent: Vec<(Nanos, u32)>,
    pub fates: Vec<Fate>,
    pub waits: Vec<Wait>,
    /// The service after each fault, once the timelines of all clients are merged.
    #[serde(skip)]
    pub effects: Vec<Effect>,
    /// The outages that no fault began, likewise.
    #[serde(skip)]
    pub other_outages: Vec<Outage>,
}

/// Completions in one millisecond of the window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bin {
    /// Commands answered in this millisecond.
    pub completed: u32,
    /// The time of the first answer, in nanoseconds from the start of the bin.
    pub first_ns: u32,
    /// The time of the last answer, in the same unit.
    pub last_ns: u32,
}

/// The length of a bin of the timeline.
pub const BIN_NS: u64 = 1_000_000;

impl Timeline {
    /// Creates an empty timeline.
    pub fn new(window: Window) -> Self {
        let bins = window.length_ns().div_ceil(BIN_NS) as usize;
        Self { bins: vec![Bin::default(); bins], ..Self::part(window) }
    }

    /// Creates an empty timeline with bins only from the first answer to the last, to be merged into a whole one.
    pub(super) fn part(window: Window) -> Self {
        Self {
            window,
            first_bin: 0,
            bins: Vec::new(),
            first_due: 0,
            due: VecDeque::new(),
            times: Slices::default(),
            region: None,
            by_region: BTreeMap::new(),
            by_kind: BTreeMap::new(),
            setbacks: Setbacks::default(),
            unknown: Vec::new(),
            resent: Vec::new(),
            fates: Vec::new(),
            waits: Vec::new(),
            effects: Vec::new(),
            other_outages: Vec::new(),
        }
    }

    /// Creates an empty timeline of the same window. Its bins grow with each merge, since a long window may close early.
    pub(super) fn whole(&self) -> Self {
        Self::part(self.window)
    }

    /// Gives a whole timeline exactly the bins of its final window.
    pub(super) fn shorten(&mut self, window: Window) {
        self.window = window;
        self.bins.resize(window.length_ns().div_ceil(BIN_NS) as usize, Bin::default());
    }

    /// Records commands answered now.
    pub fn answered(&mut self, now: Nanos, commands: u64) {
        if commands == 0 || !self.window.contains(now) {
            return;
        }
        let at = now.saturating_since(self.window.from);
        let index = (at / BIN_NS) as usize;
        if self.bins.is_empty() {
            self.first_bin = index;
        }
        let bins = self.bins.len().max(index - self.first_bin + 1);
        self.bins.resize(bins, Bin::default());
        let bin = &mut self.bins[index - self.first_bin];
        let offset = (at % BIN_NS) as u32;
        bin.first_ns = if bin.completed == 0 { offset } else { bin.first_ns.min(offset) };
        bin.last_ns = bin.last_ns.max(offset);
        bin.completed = bin.completed.saturating_add(commands as u32);
    }

    /// Records the response time of commands that end now.
    pub fn took(&mut self, now: Nanos, response_ns: u64, commands: u64) {
        self.times.record(self.slice_at(now), response_ns, commands);
    }

    /// Records the kind of those commands.
    pub(super) fn took_as(&mut self, kind: OperationKind, now: Nanos, response_ns: u64, commands: u64) {
        let slice = self.slice_at(now);
        self.by_kind.entry(kind).or_default().record(slice, response_ns, commands);
    }

    /// Returns the slice of a time. All times after the window have the slice after its last one.
    fn slice_at(&self, now: Nanos) -> usize {
        let after = self.window.length_ns().div_ceil(SLICE_NS);
        (if now < self.window.until { now.saturating_since(self.window.from) / SLICE_NS } else { after }) as usize
    }

    /// Records commands by the time at which they were meant to be sent.
    pub fn was_due(&mut self, intended: Nanos, commands: u64) {
        if self.window.contains(intended) {
            self.add_due((intended.saturating_since(self.window.from) / BIN_NS) as usize, commands as u32);
        }
    }

    fn add_due(&mut self, bin: usize, commands: u32) {
        if self.due.is_empty() {
            self.first_due = bin;
        }
        while bin < self.first_due {
            self.due.push_front(0);
            self.first_due -= 1;
        }
        let index = bin - self.first_due;
        self.due.resize(self.due.len().max(index + 1), 0);
        self.due[index] = self.due[index].saturating_add(commands);
    }

    /// Records a batch that was neither answered nor refused in time. Call this once for each batch.
    pub fn unknown(&mut self, now: Nanos, commands: u32) {
        self.unknown.push((now, commands));
    }

    /// Records a batch that was sent again. Call this once for each batch.
    pub fn resent(&mut self, now: Nanos, commands: u32) {
        self.resent.push((now, commands));
    }

    /// Adds another client's timeline of the same window.
    pub fn merge(&mut self, other: &Self) {
        let needed = (other.first_bin + other.bins.len()).min(self.window.length_ns().div_ceil(BIN_NS) as usize);
        self.bins.resize(self.bins.len().max(needed), Bin::default());
        for (mine, theirs) in self.bins.iter_mut().skip(other.first_bin).zip(&other.bins) {
            match (mine.completed, theirs.completed) {
                (_, 0) => {}
                (0, _) => *mine = *theirs,
                _ => {
                    mine.completed = mine.completed.saturating_add(theirs.completed);
                    mine.first_ns = mine.first_ns.min(theirs.first_ns);
                    mine.last_ns = mine.last_ns.max(theirs.last_ns);
                }
            }
        }
        (other.first_due..).zip(&other.due).for_each(|(bin, &commands)| self.add_due(bin, commands));
        self.times.merge(&other.times);
        for (region, times) in other.by_region.iter().chain(other.region.iter().zip([&other.times])) {
            self.by_region.entry(*region).or_default().merge(times);
        }
        other.by_kind.iter().for_each(|(&kind, times)| self.by_kind.entry(kind).or_default().merge(times));
        self.setbacks.merge(&other.setbacks);
        self.unknown.extend(&other.unknown);
        self.resent.extend(&other.resent);
        self.fates.extend(&other.fates);
        self.waits.extend_from_slice(&other.waits);
    }

    /// The bins of the window, one per millisecond.
    pub fn bins(&self) -> &[Bin] {
        &self.bins
    }

    /// Returns the commands that were due in a millisecond of the window.
    pub fn due(&self, bin: usize) -> u32 {
        bin.checked_sub(self.first_due).and_then(|index| self.due.get(index)).copied().unwrap_or_default()
    }

    /// Returns the time from the last answer before a millisecond without any to the next, or to the edges of the window.
    pub fn gap_around(&self, at_ns: u64) -> Range<u64> {
        let (before, after) = self.bins.split_at((at_ns / BIN_NS) as usize);
        let last = before.iter().enumerate().rfind(|(_, bin)| bin.completed > 0);
        let next = (before.len()..).zip(after).find(|(_, bin)| bin.completed > 0);
        let from = last.map_or(0, |(index, bin)| index as u64 * BIN_NS + u64::from(bin.last_ns));
        from..next.map_or(self.window.length_ns(), |(index, bin)| index as u64 * BIN_NS + u64::from(bin.first_ns))
    }

    /// The 99th percentile of the response times in these slices; `None` if nothing was answered.
    pub fn p99(&self, slices: Range<usize>) -> Option<u64> {
        let sum = self.times.sum(slices);
        (!sum.is_empty()).then(|| sum.value_at_quantile(0.99))
    }

    /// Commands in batches that timed out in `[from, until)` without an answer.
    pub fn unknown_in(&self, from: Nanos, until: Nanos) -> u64 {
        sum_in(&self.unknown, from, until)
    }

    /// Commands in batches that were first sent again in `[from, until)`.
    pub fn resent_in(&self, from: Nanos, until: Nanos) -> u64 {
        sum_in(&self.resent, from, until)
    }
}

fn sum_in(counts: &[(Nanos, u32)], from: Nanos, until: Nanos) -> u64 {
    counts.iter().filter(|&&(at, _)| from <= at && at < until).map(|&(_, count)| u64::from(count)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { from: Nanos(10 * BIN_NS), until: Nanos(310 * BIN_NS) };

    #[test]
    fn bins_know_their_first_and_last_and_merge() {
        let (mut one, mut other) = (Timeline::new(WINDOW), Timeline::new(WINDOW));
        for at in [9 * BIN_NS, 10 * BIN_NS + 7, 10 * BIN_NS + 3, 310 * BIN_NS] {
            one.answered(Nanos(at), 2);
        }
        other.answered(Nanos(10 * BIN_NS + 9), 1);
        other.answered(Nanos(11 * BIN_NS + 5), 1);
        one.merge(&other);
        assert_eq!(one.bins().len(), 300);
        assert_eq!(one.bins()[0], Bin { completed: 5, first_ns: 3, last_ns: 9 });
        assert_eq!(one.bins()[1], Bin { completed: 1, first_ns: 5, last_ns: 5 });
        assert!(one.bins()[2..].iter().all(|bin| *bin == Bin::default()));
    }

    #[test]
    fn slices_have_the_times_of_what_was_answered_in_them() {
        let (mut one, mut other) = (Timeline::new(WINDOW), Timeline::new(WINDOW));
        one.took(WINDOW.from, 2_000_000, 100);
        other.took(WINDOW.from + 2 * SLICE_NS, 9_000_000, 100);
        one.merge(&other);
        let is_about =
            |p99: Option<u64>, expected: f64| p99.is_some_and(|p99| (p99 as f64 / expected - 1.0).abs() < 0.01);
        assert!(is_about(one.p99(0..1), 2e6) && is_about(one.p99(0..3), 9e6) && one.p99(1..2).is_none());
    }
}
