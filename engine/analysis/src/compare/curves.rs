//! Compares the curves of two runs that found their own rates: by their max throughputs, and at the rates that both hold.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::InsertAll;
use quorumbench_harness::results::{Coordinates, StoredRun};

use super::matching::{Axes, Pair, Sample};
use super::statistics::ratio;
use crate::curves::curve_of;
use crate::max_throughput_of_runs::{HIGHEST_RATE, MaxThroughput, MaxThroughputs};

/// The max throughputs of a curve in the base run and in the new one.
pub(super) struct CurvePair<'a> {
    pair: Pair<'a>,
    pub(super) max_throughputs: [&'a MaxThroughput; 2],
}

impl<'a> CurvePair<'a> {
    /// Returns the curves that both runs have.
    pub(super) fn all([base, new]: &'a [MaxThroughputs; 2], axes: &Axes<'_>) -> Vec<Self> {
        let theirs: BTreeMap<_, _> =
            new.0.iter().filter_map(|(at, max_throughput)| Some((axes.place(at)?, max_throughput))).insert_all();
        let pair = |(point, base): (&'a Coordinates, &'a MaxThroughput)| {
            let new = *theirs.get(&axes.place(point)?)?;
            Some(Self { pair: Pair { point, base: &base.lines, new: &new.lines }, max_throughputs: [base, new] })
        };
        base.0.iter().filter_map(pair).collect()
    }

    pub(super) fn sample(&self) -> Sample<'_> {
        let [base, new] = self
            .windows()
            .unwrap_or(self.max_throughputs.map(|max_throughput| &max_throughput.rates[..]))
            .map(<[f64]>::to_vec);
        Sample { pair: &self.pair, metric: HIGHEST_RATE, base, new }
    }

    /// Returns the throughput of the windows that measure each max throughput, if both runs have many.
    pub(super) fn windows(&self) -> Option<[&'a [f64]; 2]> {
        let [base, new] = self.max_throughputs.map(|max_throughput| max_throughput.measured.as_ref());
        Some([&base?.values, &new?.values])
    }

    pub(super) fn ratio(&self) -> f64 {
        ratio(self.max_throughputs[0].rate, self.max_throughputs[1].rate)
    }

    /// Returns whether the cluster on one side, 0 for the base, failed at a rate below the other side's highest sustained rate, which is then
    /// at least two steps higher.
    pub(super) fn is_lower(&self, side: usize) -> bool {
        let [own, other] = [self.max_throughputs[side], self.max_throughputs[1 - side]];
        own.failed.is_some_and(|failed| failed < other.rate) || own.rate == 0.0 && other.rate > 0.0
    }
}

/// Returns both runs without those points of the `curves` that only one has, or that either does not hold.
pub(super) fn at_shared_rates(
    runs: &[StoredRun; 2],
    max_throughputs: &[MaxThroughputs; 2],
    curves: &[CurvePair<'_>],
    axes: &Axes<'_>,
) -> [StoredRun; 2] {
    let curves: BTreeSet<_> = curves.iter().map(|curve| axes.place(curve.pair.point)).collect();
    let held = [0, 1].map(|side| {
        let points = runs[side].points.keys().filter(|point| !max_throughputs[side].is_past(point));
        points.map(|point| axes.place(point)).collect::<BTreeSet<_>>()
    });
    let is_kept = |point: &Coordinates| {
        !curves.contains(&axes.place(&curve_of(point))) || held.iter().all(|held| held.contains(&axes.place(point)))
    };
    let mut runs = runs.clone();
    runs.iter_mut().for_each(|run| run.points.retain(|point, _| is_kept(point)));
    runs
}
