//! Finds the levels of all series of an experiment, such that noise rarely makes a change in any of them.
//!
//! Values are taken as logarithms, so that noise and changes are ratios. The last one or two values may be a new level or
//! outliers. They count as a level unless earlier runs had such outliers too often.
//!
//! Like Bencher, the method takes Student's t for few runs; like rustc-perf, it learns from each series' own past what
//! is noise; like Apache Otava, it looks at the whole series, and not only at the last two runs.
//!
//! The method needs fewer runs after a step than Otava's e-divisive means.

use std::collections::{BTreeMap, BTreeSet};

use super::fit::{MAX_CORRELATION, Stretch, errors, stretches, stretches_without_swings};
use super::noise::Noise;
use crate::compare::statistics::{deviations, median};
use crate::lists::grouped;

/// Values of a series, from the oldest to the newest.
pub(super) struct Samples {
    /// Name of the metric. Series of one metric have similar noise.
    pub(super) metric: &'static str,
    pub(super) values: Vec<f64>,
    /// Number of each value's run.
    pub(super) runs: Vec<usize>,
    /// True for figures of a wall clock, which a busy neighbour can change.
    pub(super) is_timed: bool,
    /// True if the values follow the machine's speed, which ratios to a reference do not.
    pub(super) may_swing: bool,
}

/// Levels of a series.
#[derive(Clone, Debug)]
pub(super) struct Levels {
    pub(super) stretches: Vec<Stretch>,
    /// Fitted value of each run.
    pub(super) fitted: Vec<f64>,
    /// True if the last value is far from its level, and the next run must tell whether it is an outlier.
    pub(super) ends_far: bool,
    /// Share by which levels may differ for no reason: twice the noise.
    pub(super) margin: f64,
    /// True for a series without noise.
    pub(super) is_exact: bool,
}

impl Levels {
    /// Creates the levels of values without noise, with a level in each range.
    pub(super) fn exact(values: &[f64], ranges: impl Iterator<Item = (usize, usize)>) -> Self {
        let stretches: Vec<Stretch> = ranges.map(|(from, to)| Stretch::level(from, to, 0.0)).collect();
        let level = |&Stretch { from, to, .. }: &Stretch| vec![median(&values[from..to]); to - from];
        Self {
            fitted: stretches.iter().flat_map(level).collect(),
            stretches,
            ends_far: false,
            margin: 0.0,
            is_exact: true,
        }
    }

    /// Adds a step that is known from other evidence than the series' noise.
    pub(super) fn split(&mut self, at: usize, values: &[f64]) {
        let index = self.stretches.partition_point(|stretch| stretch.to <= at);
        let stretch = self.stretches[index];
        if stretch.from < at {
            let parts = [Stretch::level(stretch.from, at, 0.0), Stretch::level(at, stretch.to, 0.0)];
            for Stretch { from, to, .. } in parts {
                self.fitted[from..to].fill(median(&values[from..to]));
            }
            self.stretches.splice(index..=index, parts);
        }
        // The step may have been taken for noise.
        let ratio = self.fitted[at] / self.fitted[at - 1];
        self.margin = self.margin.min((1.0 - ratio.min(ratio.recip())) / 2.0);
    }
}

/// Fewest runs that show a level and its noise.
pub(super) const MIN_STEADY: usize = 3;

/// Returns the levels of each series. `significance` is the chance that noise makes any of them worse with the next run.
pub(super) fn levels(all: &[Samples], significance: f64) -> Vec<Levels> {
    let mut series: Vec<Logs<'_>> = all.iter().map(Logs::new).collect();
    pool(&mut series);
    // Errors around a first fit tell the noise more precisely than differences of neighbours.
    series.iter_mut().for_each(Logs::estimate_noise);
    pool(&mut series);
    series.iter_mut().for_each(|logs| logs.clean = logs.noise.without_outliers(&logs.values));
    let outliers = Outliers::of(&series);
    let longest = all.iter().map(|samples| samples.values.len()).max().unwrap_or_default();
    // The places at which noise can make a change grow with the logarithm of the runs.
    let limit = deviations(significance / all.len().max(1) as f64 / (longest.max(3) as f64).ln())
        * persistence(&series, longest).sqrt();
    series.iter().map(|logs| logs.levels(limit, &outliers, significance)).collect()
}

/// Returns the factor by which a mean of many runs varies more than that of independent ones, because each resembles the one
/// before. As much correlation as chance gives does not count.
fn persistence(series: &[Logs<'_>], runs: usize) -> f64 {
    let mean = series.iter().map(|logs| logs.correlation).sum::<f64>() / series.len().max(1) as f64;
    let correlation = (mean - 0.5 / (runs as f64).sqrt()).clamp(0.0, MAX_CORRELATION);
    (1.0 + correlation) / (1.0 - correlation)
}

fn pool(series: &mut [Logs<'_>]) {
    let long = series.iter_mut().filter(|logs| logs.values.len() > MIN_STEADY);
    for (_, alike) in grouped(long, |logs| logs.samples.metric) {
        Noise::pool(&mut alike.into_iter().map(|logs| &mut logs.noise).collect::<Vec<_>>());
    }
}

/// A series in logarithms.
struct Logs<'a> {
    samples: &'a Samples,
    /// Added to each value first, if some are zero.
    offset: f64,
    values: Vec<f64>,
    /// The values without outliers.
    clean: Vec<f64>,
    noise: Noise,
    /// Correlation of each error with the next.
    correlation: f64,
}

impl<'a> Logs<'a> {
    fn new(samples: &'a Samples) -> Self {
        let least = samples.values.iter().copied().filter(|&value| value > 0.0).reduce(f64::min).unwrap_or(1.0);
        let offset = if samples.values.contains(&0.0) { least / 2.0 } else { 0.0 };
        let values: Vec<f64> = samples.values.iter().map(|value| (value + offset).ln()).collect();
        let noise = if values.len() > 1 { Noise::of_neighbours(&values) } else { Noise::of_errors(&[], 0) };
        Self { samples, offset, clean: Vec::new(), values, noise, correlation: 0.0 }
    }

    fn estimate_noise(&mut self) {
        if self.samples.may_swing {
            self.noise = self.noise.with_speeds(&self.values);
        }
        let clean = self.noise.without_outliers(&self.values);
        let penalty = (FIRST_FIT * self.noise.deviation()).powi(2);
        let mut stretches = stretches(&clean, penalty);
        if self.samples.may_swing && (stretches.len() > 1 || stretches[0].drifts()) {
            // A step in the last runs is yet to be judged, and must not pass for a swing.
            let recent = stretches.pop_if(|last| last.to - last.from < MIN_STEADY);
            stretches = stretches_without_swings(&clean[..recent.map_or(clean.len(), |last| last.from)], penalty);
            stretches.extend(recent);
        }
        let deviation = self.noise.deviation().max(Noise::of_errors(&errors(&clean, &stretches), 0).deviation());
        let mut errors = errors(&self.values, &stretches);
        errors.retain(|error| error.abs() <= MAX_ERROR * deviation);
        self.noise = Noise::of_errors(&errors, stretches.len());
        let products: f64 = errors.windows(2).map(|pair| pair[0] * pair[1]).sum();
        self.correlation = products / (errors.len().max(1) as f64 * self.noise.deviation().powi(2));
    }

    /// Divides the series. A change must be `limit` standard deviations of a normal variable.
    fn levels(&self, limit: f64, outliers: &Outliers, significance: f64) -> Levels {
        let len = self.values.len();
        let penalty = if len > MIN_STEADY { self.noise.squared_limit(limit) } else { f64::MAX };
        let mut found = stretches(&self.clean, penalty);
        // A short last stretch may be outliers that happen to agree.
        while let [.., before, last] = found[..]
            && len - last.from < MIN_STEADY
            && !self.is_new_level(last.at(len - 1) - before.at(last.from - 1), len - last.from, outliers, significance)
        {
            found.pop();
            found.last_mut().expect("there is a stretch before").to = len;
        }
        let last = *found.last().expect("a series has values");
        let distance = |index: usize| self.values[index] - last.at(index);
        let is_far = |index: usize| distance(index).powi(2) > penalty;
        let is_alike = |&index: &usize| is_far(index) && distance(index) * distance(len - 1) > 0.0;
        let far = (last.from + 1..len).rev().take_while(is_alike).last();
        let far = far.filter(|_| self.is_new_level(distance(len - 1), 1, outliers, significance));
        if let Some(from) = far {
            found.last_mut().expect("a series has values").to = from;
            found.push(Stretch::level(from, len, median(&self.values[from..])));
        }
        let ends_far = far.is_none() && is_far(len - 1);
        let margin = (MARGIN * self.noise.deviation()).exp_m1();
        Levels { fitted: self.fitted(&found), stretches: found, ends_far, margin, is_exact: false }
    }

    /// Returns true if the last `count` values, at this distance from the level before, are no outliers.
    fn is_new_level(&self, distance: f64, count: usize, outliers: &Outliers, significance: f64) -> bool {
        let size = distance.abs();
        if !self.samples.is_timed || size >= MAX_OUTLIER.ln() {
            return true;
        }
        let last_run = self.samples.runs[self.samples.runs.len() - 1];
        let chance = match count {
            1 if size < (ALONE * self.noise.deviation()).clamp(MIN_ALONE.ln(), MAX_ALONE.ln()) => 1.0,
            1 => outliers.shares(size / ALIKE.powi(2), f64::INFINITY, last_run).of_runs,
            _ => {
                let shares = outliers.shares(size / ALIKE, size * ALIKE, last_run);
                shares.of_runs * shares.of_values
            }
        };
        chance <= significance / 4.0
    }

    /// Returns the fitted values: the median of each level, or the line of a drift.
    fn fitted(&self, stretches: &[Stretch]) -> Vec<f64> {
        let mut fitted = Vec::with_capacity(self.values.len());
        for stretch in stretches {
            if stretch.drifts() {
                fitted.extend((stretch.from..stretch.to).map(|index| (stretch.at(index).exp() - self.offset).max(0.0)));
            } else {
                fitted.resize(stretch.to, median(&self.samples.values[stretch.from..stretch.to]));
            }
        }
        fitted
    }
}

/// Outliers of all series, without their last two runs.
struct Outliers {
    /// Distance of each from its level, and its run.
    sizes: Vec<(f64, usize)>,
    /// Number of values in each run.
    counts: BTreeMap<usize, usize>,
}

/// Frequency of outliers of some size.
struct Shares {
    of_values: f64,
    /// Share of the runs with at least one.
    of_runs: f64,
}

impl Outliers {
    fn of(series: &[Logs<'_>]) -> Self {
        let mut sizes = Vec::new();
        let mut counts = BTreeMap::new();
        for logs in series.iter().filter(|logs| logs.samples.is_timed) {
            for index in 0..logs.values.len().saturating_sub(2) {
                let size = (logs.values[index] - logs.clean[index]).abs();
                sizes.extend((size > 0.0).then_some((size, logs.samples.runs[index])));
                *counts.entry(logs.samples.runs[index]).or_default() += 1;
            }
        }
        Self { sizes, counts }
    }

    /// Ignores runs after `last_run`, whose outliers would otherwise close the regression of a series that has ended.
    fn shares(&self, least: f64, most: f64, last_run: usize) -> Shares {
        let counts = self.counts.range(..=last_run).map(|(_, count)| count);
        let sized = self.sizes.iter().filter(|(size, run)| *run <= last_run && (least..=most).contains(size));
        let runs: BTreeSet<usize> = sized.clone().map(|&(_, run)| run).collect();
        Shares {
            of_values: sized.count() as f64 / counts.clone().sum::<usize>().max(1) as f64,
            of_runs: runs.len() as f64 / counts.count().max(1) as f64,
        }
    }
}

/// Distance of two levels that does not matter, in standard deviations.
const MARGIN: f64 = 2.0;
/// Size of the changes that the first fit finds, in standard deviations.
const FIRST_FIT: f64 = 4.0;
/// Largest error of the first fit that is noise, in standard deviations.
const MAX_ERROR: f64 = 5.0;
/// Distance from which a single timed run makes a new level, in standard deviations: a noisier machine has larger outliers.
const ALONE: f64 = 22.0;
/// Limits of that distance, as ratios.
const MIN_ALONE: f64 = 1.25;
const MAX_ALONE: f64 = 2.0;
/// Ratio from which a run makes a new level whatever outliers there were.
const MAX_OUTLIER: f64 = 5.0;
/// Greatest ratio between the sizes of outliers that are alike.
const ALIKE: f64 = 1.5;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    /// Returns the runs of a shared runner for some series: 2 % of noise in each value, as much for the whole night, and one night
    /// in 40 that is up to twice as slow.
    fn nights(series: usize, runs: usize, seed: u64) -> Vec<Vec<f64>> {
        let mut prng = Prng::new(seed);
        let noise = |prng: &mut Prng| 1.0 + 0.02 * ((0..12).map(|_| prng.unit()).sum::<f64>() - 6.0);
        let night = |prng: &mut Prng| noise(prng) * if prng.below(40) == 0 { 1.3 + 0.7 * prng.unit() } else { 1.0 };
        let shared: Vec<f64> = (0..runs).map(|_| night(&mut prng)).collect();
        (0..series).map(|_| shared.iter().map(|night| night * noise(&mut prng)).collect()).collect()
    }

    fn after(runs: usize, all: &[Vec<f64>]) -> Vec<Levels> {
        let samples = |values: &Vec<f64>| Samples {
            metric: "p99",
            values: values[..runs].to_vec(),
            runs: (0..runs).collect(),
            is_timed: true,
            may_swing: true,
        };
        levels(&all.iter().map(samples).collect::<Vec<_>>(), 0.01)
    }

    fn changes(levels: &Levels) -> Vec<usize> {
        levels.stretches[1..].iter().map(|stretch| stretch.from).collect()
    }

    fn is_worse(levels: &Levels) -> bool {
        let steady = levels.stretches.iter().filter(|stretch| stretch.to - stretch.from >= MIN_STEADY);
        let best =
            steady.flat_map(|stretch| &levels.fitted[stretch.from..stretch.to]).copied().fold(f64::MAX, f64::min);
        levels.fitted[levels.fitted.len() - 1] > best * (1.0 + levels.margin.max(0.05))
    }

    /// The two speeds are 17 % apart, and the correlated noise has an autocorrelation of 0.8.
    #[test]
    #[ignore = "long"]
    fn two_speeds_and_correlated_noise_have_at_most_two_false_alarms_in_a_hundred_nights() {
        for (slow_share, swing) in [(0.5, 0.0), (0.25, 0.0), (0.0, 0.03), (0.5, 0.03)] {
            let mut alarms = 0;
            for seed in 0..100 {
                let mut prng = Prng::new(seed);
                let mut state = 0.0;
                let night = |_| {
                    state = 0.8 * state + 0.6 * ((0..12).map(|_| prng.unit()).sum::<f64>() - 6.0);
                    (1.0 + swing * state + 0.016 * prng.unit()) * if prng.unit() < slow_share { 1.17 } else { 1.0 }
                };
                let all = [(0..60).map(night).collect()];
                alarms += (1..=60).filter(|&runs| is_worse(&after(runs, &all)[0])).count();
            }
            println!("slow share {slow_share}, swing {swing}: {alarms} false alarms in 6000 nights");
            assert!(alarms <= 120);
        }
    }

    /// Each point has two metrics with 3 % noise, and one night in 40 is up to twice as slow. The result is 0.6 false
    /// alarms per 100 nights.
    #[test]
    #[ignore = "long"]
    fn thirty_points_have_at_most_one_false_alarm_in_a_hundred_nights() {
        let alarms = |seed| {
            let all = nights(60, 100, seed);
            (1..=100).filter(|&runs| after(runs, &all).iter().any(is_worse)).count()
        };
        let alarms: Vec<usize> = (0..20).map(alarms).collect();
        assert!(alarms.iter().sum::<usize>() <= 20, "{alarms:?}");
        println!("false alarms: {alarms:?}");
    }

    /// The step is found with the right commit in 86 of 100 cases. With 5 % noise, detection takes several nights
    /// longer.
    #[test]
    #[ignore = "long"]
    fn a_step_of_15_percent_in_one_of_thirty_points_is_found_in_two_nights() {
        let is_found = |&seed: &u64| {
            let mut all = nights(60, 32, seed);
            all[0][30..].iter_mut().for_each(|value| *value *= 1.15);
            changes(&after(32, &all)[0]) == [30]
        };
        let found = (0..100).filter(is_found).count();
        assert!(found >= 80, "{found} of 100");
        println!("found: {found} of 100");
    }

    #[test]
    fn an_outlier_anywhere_hides_no_step() {
        for outlier in (0..29).filter(|at| !(13..17).contains(at)) {
            let level = |at: usize| (100 + at % 3) as f64 * if at < 15 { 1.0 } else { 1.14 };
            let values = (0..30).map(|at| level(at) * if at == outlier { 10.0 } else { 1.0 }).collect();
            assert_eq!(changes(&after(30, &[values])[0]), [15], "{outlier}");
        }
    }

    #[test]
    fn a_drift_is_told_from_a_step() {
        for seed in 0..5 {
            let mut all = nights(4, 50, seed);
            all[0][20..].iter_mut().zip(1..).for_each(|(value, night)| *value *= 1.01_f64.powi(night));
            let found = &after(50, &all)[0];
            assert!(found.stretches.iter().any(Stretch::drifts), "{seed}: {found:?}");
        }
    }

    #[test]
    fn the_first_two_runs_can_have_a_level_of_their_own() {
        assert_eq!(changes(&after(8, &[vec![10.0, 10.1, 99.0, 100.0, 101.0, 99.0, 100.0, 101.0]])[0]), [2]);
    }

    #[test]
    fn zeros_and_short_series_have_levels() {
        assert_eq!(changes(&after(6, &[vec![0.0, 0.0, 0.0, 0.0, 0.0, 7.0]])[0]), [5]);
        for runs in 1..6 {
            assert_eq!(after(runs, &[vec![0.0; 6]])[0].fitted, vec![0.0; runs]);
        }
    }
}
