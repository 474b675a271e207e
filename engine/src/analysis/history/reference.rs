//! Series of ratios to a reference build that each run measures too, so that the machine's speed cancels out.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_harness::results::scouted::SCOUTED;
use quorumbench_harness::results::{SIDES, StoredRun};

use super::imported::is_imported;
use super::levels::MIN_STEADY;
use super::readings::Reading;
use super::verdict::{Tracked, Verdict, is_worse, worsening};
use crate::analysis::compare::INTERLEAVED;
use crate::analysis::compare::statistics::median;
use crate::analysis::lists::grouped;

/// The standard that the last reading of a series of ratios must meet.
#[derive(Clone, Copy)]
pub(super) struct Reference {
    /// Best value of the references since the accepted run.
    value: f64,
    /// Index of the first reading against one of these.
    pub(super) first: usize,
    /// True if the repetitions of one run prove a regression that has lasted since.
    is_exceeded: bool,
    /// Index of the reading at which that regression began, if it stands out from those before.
    pub(super) step: Option<usize>,
}

impl Reference {
    /// Returns `None` for plain readings, and if a commit after the reference was accepted.
    pub(super) fn of(readings: &[Reading<'_>], accepted: Option<usize>, threshold: f64) -> Option<Self> {
        let last = readings.last()?;
        let metric = last.metric;
        let counts =
            |it: &Reading<'_>| Some(it.number) > accepted && it.pair.is_some_and(|pair| pair.measured_in >= accepted);
        let first = readings.iter().position(counts)?;
        let bases = readings.iter().filter(|reading| counts(reading)).filter_map(|reading| Some(reading.pair?.base));
        let value = bases.reduce(if metric.more_is_better { f64::max } else { f64::min })?;
        let exceeds = |other: f64| is_worse(metric, other, value, threshold);
        let is_proof = |reading: &Reading<'_>| {
            let Some(pair) = reading.pair else { return false };
            // Any value is infinitely many times a base of zero.
            pair.bound.is_some_and(|bound| exceeds(if bound.is_finite() { pair.base * bound } else { reading.value }))
        };
        let values: Vec<f64> = readings.iter().map(|reading| reading.value).collect();
        let streak = values.iter().rposition(|&value| !exceeds(value)).map_or(0, |good| good + 1)..values.len();
        let proof = streak.clone().find(|&at| at >= first && is_proof(&readings[at]));
        let step = proof.and_then(|proof| {
            let half = worsening(metric, value, values[proof]).sqrt();
            let at = streak.into_iter().find(|&at| worsening(metric, value, values[at]) >= half)?;
            (at > 0 && worsening(metric, value, values[at - 1]) < half).then_some(at)
        });
        Some(Self { value, first, is_exceeded: proof.is_some(), step })
    }

    /// Returns the index from which the readings before the step had the reference's value, if `fitted` lacks that level.
    /// A short series with several changes takes them for noise, and would misstate the step's size.
    pub(super) fn hidden_level(self, values: &[f64], fitted: &[f64], threshold: f64) -> Option<usize> {
        let step = self.step?;
        let differs = |value: f64| value.max(self.value) > value.min(self.value) * (1.0 + threshold);
        let from = values[..step].iter().rposition(|&value| differs(value))? + 1;
        (from < step && differs(fitted[step - 1])).then_some(from)
    }

    /// Refines the verdict from a series' levels. Unlike these, a reference needs no earlier runs.
    pub(super) fn judge(self, tracked: &Tracked, verdict: Verdict, threshold: f64) -> Verdict {
        let runs = tracked.series.values[self.first..].iter().rev();
        let streak = runs.take_while(|run| is_worse(tracked.series.metric, run.value, self.value, threshold)).count();
        match verdict {
            Verdict::Worse { reference } if !is_worse(tracked.series.metric, reference, self.value, threshold) => {
                verdict
            }
            Verdict::Worse { .. } if !self.is_exceeded => verdict,
            _ if self.is_exceeded || streak >= MIN_STEADY => Verdict::Worse { reference: self.value },
            Verdict::TooFewRuns if streak == 0 => Verdict::NotWorse,
            _ => verdict,
        }
    }
}

/// Reads the bases of interleaved runs that serve as references, each with the number of its run.
pub(super) fn bases(runs: &[StoredRun], notes: &mut Vec<String>) -> Vec<(usize, StoredRun)> {
    let mut bases = Vec::new();
    for (number, run) in runs.iter().enumerate() {
        let path = run.path.with_file_name(SIDES[0]);
        let is_paired = run.manifest.get(INTERLEAVED).is_some() && run.path.ends_with(SIDES[1]) && path.is_dir();
        if !is_paired || run.is_computed() || run.manifest.get(SCOUTED).is_some() {
            continue;
        }
        match StoredRun::read(&path) {
            Ok(base) if base.commit.is_empty() => {}
            Ok(base) => bases.push((number, base)),
            Err(error) => notes.push(format!("ignored: {error}")),
        }
    }
    let mut experiments = grouped(bases, |(number, _)| runs[*number].name());
    // If each run has another base, such as its parent, the errors of a chain of ratios would add up.
    experiments.retain(|(_, bases)| {
        let commits: BTreeSet<&String> = bases.iter().map(|(_, base)| &base.commit).collect();
        commits.len() < bases.len().max(MIN_STEADY)
    });
    experiments.into_iter().flat_map(|(_, bases)| bases).collect()
}

/// Puts the ratios of a series on one scale: the first reference keeps its first value, and a later one takes the value that
/// its commit had in the series, or else the last value.
pub(super) fn chain(readings: &mut [Reading<'_>]) {
    let mut anchors: BTreeMap<&str, f64> = BTreeMap::new();
    let mut of_commits: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    let mut last = None;
    for reading in readings {
        let Some(pair) = &mut reading.pair else { continue };
        // A disturbance slows both builds.
        reading.disturbance = None;
        if pair.base > 0.0 {
            let known = || of_commits.get(pair.commit).map(|values| median(values)).or(last).unwrap_or(pair.base);
            pair.base = *anchors.entry(pair.commit).or_insert_with(known);
            reading.value = pair.base * pair.ratio;
        }
        if reading.value.is_normal() {
            of_commits.entry(&reading.run.commit).or_default().push(reading.value);
            last = Some(reading.value);
        }
    }
}

/// Returns the accepted commit, or else the newest reference, or else the newest commit.
pub(super) fn next_commit(
    runs: &[StoredRun],
    bases: &BTreeMap<usize, StoredRun>,
    accepted: Option<usize>,
) -> Option<String> {
    let mut all = accepted.map(|number| &runs[number]).into_iter().chain(bases.values().rev()).chain(runs.iter().rev());
    all.find(|run| !is_imported(run) && !run.commit.is_empty()).map(|run| run.commit.clone())
}
