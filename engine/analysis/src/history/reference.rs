//! Series of ratios to a reference build that each run measures too, so that the machine's speed cancels out.
//!
//! All machines share such a series, labelled `host=any`. A run with ten or more pairs is worse at once if its ratio
//! exceeds the threshold with 99.9 % confidence. Absolute values remain for points that the reference lacks, for a
//! reference of another build profile, for searched curves, and if three or more runs each have a different base.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Combine;
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{SIDES, StoredRun};
use quorumbench_machines::host::fingerprint::CARGO_PROFILE;

use super::imported::is_imported;
use super::levels::MIN_STEADY;
use super::notes::MORE_FAILED;
use super::readings::Reading;
use super::verdict::{SeriesVerdict, Tracked, is_worse, worsening};
use crate::compare::INTERLEAVED;
use crate::compare::statistics::{median, ratio};
use crate::lists::grouped;

/// The standard that the last reading of a series of ratios must meet.
#[derive(Clone, Copy)]
pub(super) struct Reference {
    /// Best value of the references since the accepted run, or that of an earlier run.
    value: f64,
    /// Index of the first reading against one of these references, or of that run.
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

    /// Returns the best earlier run as a standard, if its pairs and those of a later run prove a loss that has lasted since.
    /// Such a gain needs no three runs to be a level.
    ///
    /// The 99.9 % intervals of both runs must be further apart than the threshold, or than 25 % if they ran on
    /// different kinds of machine. The loss must also exceed the series' noise from run to run.
    pub(super) fn of_lost_gain(readings: &[Reading<'_>], accepted: Option<usize>, threshold: f64) -> Option<Self> {
        let metric = readings.last()?.metric;
        let (first, worst) = best_proven(readings, accepted)?;
        let standard = &readings[first];
        let values: Vec<f64> = readings.iter().map(|reading| reading.value).collect();
        let noise = noise_between_runs(&values);
        let loss = |value: f64| worsening(metric, standard.value, value);
        let exceeds = |value: f64| is_worse(metric, value, worst, threshold) && loss(value).ln() > noise;
        let is_proof = |reading: &Reading<'_>| {
            let Some(best) = reading.pair.and_then(|pair| Some(pair.base * pair.bound?)) else { return false };
            let is_other_machine = !reading.run.differences(standard.run).is_empty();
            is_worse(metric, best, worst, if is_other_machine { threshold.max(OTHER_MACHINE) } else { threshold })
        };
        let mut streak = values.iter().rposition(|&value| !exceeds(value))? + 1..values.len();
        let proof = streak.clone().find(|&at| is_proof(&readings[at]))?;
        let half = loss(values[proof]).sqrt();
        let step = streak.find(|&at| worsening(metric, values[at - 1], values[at]) >= half);
        Some(Self { value: standard.value, first, is_exceeded: true, step })
    }

    /// Takes the level before the step as the standard if it is about as good, since the best single run was partly luck.
    pub(super) fn at_level(self, fitted: &[f64], threshold: f64) -> Self {
        let level = self.step.map_or(self.value, |step| fitted[step - 1]);
        if level.max(self.value) > level.min(self.value) * (1.0 + threshold) {
            self
        } else {
            Self { value: level, ..self }
        }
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
    pub(super) fn judge(self, tracked: &Tracked, verdict: SeriesVerdict, threshold: f64) -> SeriesVerdict {
        let runs = tracked.series.values[self.first..].iter().rev();
        let streak = runs.take_while(|run| is_worse(tracked.series.metric, run.value, self.value, threshold)).count();
        match verdict {
            SeriesVerdict::Worse { reference }
                if !is_worse(tracked.series.metric, reference, self.value, threshold) =>
            {
                verdict
            }
            SeriesVerdict::Worse { .. } if !self.is_exceeded => verdict,
            _ if self.is_exceeded || streak >= MIN_STEADY => SeriesVerdict::Worse { reference: self.value },
            SeriesVerdict::TooFewRuns if streak == 0 => SeriesVerdict::NotWorse,
            _ => verdict,
        }
    }
}

/// Returns the index of the reading whose least favourable value is the best, and that value. It is among those since the
/// accepted run that have the last reading's reference.
fn best_proven(readings: &[Reading<'_>], accepted: Option<usize>) -> Option<(usize, f64)> {
    let last = readings.last()?;
    let metric = last.metric;
    let reference = last.pair?.commit;
    if metric.combine != Combine::Median {
        return None;
    }
    // A gain that another run of the same commit lacks is not one of the code.
    let mut of_commits: BTreeMap<&str, f64> = BTreeMap::new();
    for reading in readings.iter().filter(|reading| !reading.run.commit.is_empty()) {
        let worst = of_commits.entry(&reading.run.commit).or_insert(reading.value);
        *worst = metric.worse(*worst, reading.value);
    }
    let proven = |(at, reading): (usize, &Reading<'_>)| {
        let pair = reading.pair?;
        let of_commit = of_commits.get(reading.run.commit.as_str()).copied().unwrap_or(reading.value);
        let worst = metric.worse(pair.base * pair.worst?, of_commit);
        let is_comparable = pair.commit == reference && Some(reading.number) >= accepted;
        let is_sound = worst.is_normal() && !reading.is_lower_bound && reading.failed <= last.failed * MORE_FAILED;
        (is_comparable && is_sound).then_some((at, worst))
    };
    let badness = |value: f64| worsening(metric, 1.0, value);
    readings.iter().enumerate().filter_map(proven).min_by(|one, other| badness(one.1).total_cmp(&badness(other.1)))
}

/// Returns the distance of logarithms that two runs may have by chance. Pairs do not show what differs from run to run, such as
/// the layout of a build.
fn noise_between_runs(values: &[f64]) -> f64 {
    let mut distances: Vec<f64> = values.windows(2).map(|pair| ratio(pair[0], pair[1]).ln().abs()).collect();
    distances.shared_sort_by(f64::total_cmp);
    // The two largest may be the gain and its loss.
    distances.truncate(distances.len().saturating_sub(2));
    distances.get(distances.len() * 3 / 4).map_or(0.0, |quartile| NOISE_QUARTILES * quartile)
}

/// Multiple of the upper quartile of the distances between neighbours that noise does not reach: about six standard deviations.
const NOISE_QUARTILES: f64 = 4.0;
/// Share by which the ratio of two builds may differ between kinds of machines.
const OTHER_MACHINE: f64 = 0.25;

/// Reads the bases of interleaved runs that serve as references, each with the number of its run.
pub(super) fn bases(runs: &[StoredRun], across_hosts: bool, notes: &mut Vec<String>) -> Vec<(usize, StoredRun)> {
    let mut bases = Vec::new();
    let mut unlike = 0;
    for (number, run) in runs.iter().enumerate() {
        let path = run.path.with_file_name(SIDES[0]);
        let is_paired = run.manifest.get(INTERLEAVED).is_some() && run.path.ends_with(SIDES[1]) && path.is_dir();
        if !is_paired || run.is_simulated() || run.manifest.get(SEARCHED).is_some() {
            continue;
        }
        match StoredRun::read(&path) {
            Ok(base) if base.commit.is_empty() => {}
            Ok(base) if !across_hosts && have_other_profiles(&base, run) => unlike += 1,
            Ok(base) => bases.push((number, base)),
            Err(error) => notes.push(format!("ignored: {error}")),
        }
    }
    if unlike > 0 {
        notes.push(format!(
            "runs that keep their absolute values, because their reference has another build profile: {unlike}"
        ));
    }
    let mut experiments = grouped(bases, |(number, _)| runs[*number].name());
    // If each run has another base, such as its parent, the errors of a chain of ratios would add up.
    experiments.retain(|(_, bases)| {
        let commits: BTreeSet<&String> = bases.iter().map(|(_, base)| &base.commit).collect();
        commits.len() < bases.len().max(MIN_STEADY)
    });
    experiments.into_iter().flat_map(|(_, bases)| bases).collect()
}

fn have_other_profiles(base: &StoredRun, run: &StoredRun) -> bool {
    base.differences(run).iter().any(|(property, _)| property == CARGO_PROFILE)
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
