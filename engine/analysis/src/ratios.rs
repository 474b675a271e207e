//! Geometric means, their ratios, and the 95 % intervals of both.
//!
//! The noise of a machine multiplies a figure, so all of this works on logarithms, with Student's t. A window in which the machine
//! stood still would outweigh many others. From ten values on, the highest and the lowest tenth are therefore trimmed, and the
//! variance is winsorised (Yuen, *The two-sample trimmed t for unequal population variances*, 1974; for pairs, Wilcox, *Introduction
//! to Robust Estimation and Hypothesis Testing*, section 5.9).

use std::f64::consts::FRAC_PI_2;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::MAX_ROUNDS;

/// The logarithms of at least two values.
pub(super) struct LogSample {
    /// Their trimmed mean.
    mean: f64,
    /// Each one's distance from their winsorised mean, in the order of the values.
    deviations: Vec<f64>,
    /// The number that is left after trimming.
    kept: usize,
}

impl LogSample {
    /// Returns `None` for fewer than two values, or if any that is kept is zero or infinite.
    pub(super) fn of(values: &[f64]) -> Option<Self> {
        let mut sorted = values.to_vec();
        sorted.shared_sort_by(f64::total_cmp);
        let trimmed = values.len() / 10;
        let kept = &sorted[trimmed..values.len() - trimmed];
        let [low, .., high] = *kept else { return None };
        if !(low > 0.0 && high.is_finite()) {
            return None;
        }
        let logs: Vec<f64> = values.iter().map(|value| libm::log(value.clamp(low, high))).collect();
        let centre = logs.iter().sum::<f64>() / logs.len() as f64;
        Some(Self {
            mean: kept.iter().map(|&value| libm::log(value)).sum::<f64>() / kept.len() as f64,
            deviations: logs.iter().map(|log| log - centre).collect(),
            kept: kept.len(),
        })
    }

    /// Returns the geometric mean of the values that are kept.
    pub(super) fn value(&self) -> f64 {
        libm::exp(self.mean)
    }

    pub(super) fn interval(&self) -> [f64; 2] {
        around(self.mean, self.variance(), self.kept - 1, 1)
    }

    /// Returns the ends that one further value passes, each with a chance of 5 %.
    pub(super) fn prediction_interval(&self) -> [f64; 2] {
        let half = student(self.kept - 1, 2.0 * ERROR_RATE) * (self.variance() * (self.kept + 1) as f64).sqrt();
        [self.mean - half, self.mean + half].map(libm::exp)
    }

    /// Returns the interval of `other` over this sample, whose values are pairs in the same order. With so many `comparisons`, all
    /// their intervals hold together (Bonferroni).
    pub(super) fn paired_interval(&self, other: &Self, comparisons: usize) -> [f64; 2] {
        let differences = self.deviations.iter().zip(&other.deviations).map(|(own, theirs)| theirs - own);
        around(other.mean - self.mean, variance_of_mean(differences, self.kept), self.kept - 1, comparisons)
    }

    /// Returns the same for independent samples (Welch, 1947).
    pub(super) fn independent_interval(&self, other: &Self, comparisons: usize) -> [f64; 2] {
        let variance = self.variance() + other.variance();
        let part = |sample: &Self| sample.variance().powi(2) / (sample.kept - 1) as f64;
        let freedom = (variance.powi(2) / (part(self) + part(other))).max(1.0);
        around(other.mean - self.mean, variance, freedom as usize, comparisons)
    }

    /// Returns the variance of the trimmed mean.
    fn variance(&self) -> f64 {
        variance_of_mean(self.deviations.iter().copied(), self.kept)
    }
}

fn variance_of_mean(deviations: impl Iterator<Item = f64>, kept: usize) -> f64 {
    deviations.map(|deviation| deviation * deviation).sum::<f64>() / (kept * (kept - 1)) as f64
}

fn around(log: f64, variance: f64, freedom: usize, comparisons: usize) -> [f64; 2] {
    let half = student(freedom, ERROR_RATE / comparisons.max(1) as f64) * variance.sqrt();
    [log - half, log + half].map(libm::exp)
}

/// Returns the value that Student's t exceeds, on either side, with this chance.
pub(super) fn student(freedom: usize, chance: f64) -> f64 {
    let (mut low, mut high) = (0.0, FRAC_PI_2);
    for _ in 0..50 {
        let angle = f64::midpoint(low, high);
        if 1.0 - chance_within(freedom, angle) > chance { low = angle } else { high = angle }
    }
    (freedom as f64).sqrt() * libm::tan(low)
}

/// Returns the chance that t lies within `sqrt(freedom) * tan(angle)` of zero (Abramowitz and Stegun, 26.7.3 and 26.7.4).
fn chance_within(freedom: usize, angle: f64) -> f64 {
    let (sin, cos) = libm::sincos(angle);
    let is_odd = freedom % 2 == 1;
    let (mut sum, mut term) = (0.0, if is_odd { cos } else { 1.0 });
    for power in (freedom % 2..freedom - 1).step_by(2) {
        sum += term;
        term *= cos * cos * (power + 1) as f64 / (power + 2) as f64;
    }
    if is_odd { (angle + sin * sum) / FRAC_PI_2 } else { sin * sum }
}

/// Returns the share by which an interval reaches beyond its middle; `None` if it has no bounds.
pub(crate) fn precision_of([low, high]: [f64; 2]) -> Option<f64> {
    (low > 0.0 && high.is_finite()).then(|| (high / low).sqrt() - 1.0)
}

/// Returns the number of rounds after which to look at the intervals again, if they have this `precision` after so many. An interval
/// narrows with the root of the rounds. A look takes time, but the first estimates are rough, so the rounds grow by half at most.
pub fn next_check(rounds: usize, precision: f64, wanted: f64) -> usize {
    let needed = (rounds as f64 * (precision / wanted).powi(2)).ceil() as usize;
    needed.min(rounds + rounds / 2).max(rounds + 1 + rounds / 10).min(MAX_ROUNDS)
}

/// The share of all answers that may have a wrong interval.
const ERROR_RATE: f64 = 0.05;

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(values: &[f64]) -> LogSample {
        LogSample::of(values).expect("positive values")
    }

    /// The logarithms -1, 0 and 1 have a standard deviation of 1, and t with two degrees of freedom exceeds 2.920 in 5 % of cases.
    #[test]
    fn a_further_value_is_predicted_with_the_spread_of_the_values_and_of_their_mean() {
        let [low, high] = sample(&[-1.0, 0.0, 1.0].map(f64::exp)).prediction_interval();
        let half = 2.920 * (4.0_f64 / 3.0).sqrt();
        assert!((high.ln() - half).abs() < 1e-3 && (low.ln() + half).abs() < 1e-3, "{low} {high}");
    }

    #[test]
    fn quantiles_are_those_of_the_tables() {
        for (freedom, chance, expected) in [
            (1, 0.05, 12.706),
            (2, 0.05, 4.303),
            (3, 0.01, 5.841),
            (9, 0.05, 2.262),
            (30, 0.001, 3.646),
            (1000, 0.05, 1.962),
        ] {
            assert!((student(freedom, chance) - expected).abs() < 0.001, "{freedom}: {}", student(freedom, chance));
        }
    }

    #[test]
    fn one_window_in_ten_may_be_empty() {
        let mut values = [100.0; 10];
        (values[2], values[7]) = (0.0, 1e6);
        assert!(sample(&values).interval().iter().all(|end| (end - 100.0).abs() < 1e-6));
        values[3] = 0.0;
        assert!(LogSample::of(&values).is_none() && LogSample::of(&[1.0]).is_none() && LogSample::of(&[]).is_none());
    }

    #[test]
    fn noise_that_pairs_share_does_not_widen_their_interval() {
        let base = [100.0, 50.0, 200.0, 70.0];
        let [base, other] = [base, base.map(|value| 1.1 * value)].map(|values| sample(&values));
        assert!(base.paired_interval(&other, 3).iter().all(|end| (end - 1.1).abs() < 1e-6));
        assert!(base.independent_interval(&other, 1)[0] < 0.5);
    }

    #[test]
    fn rounds_grow_until_the_most() {
        let checks = [(10, 0.5), (100, 0.06), (100, 0.0501), (990, 0.5), (1000, 0.5)];
        assert_eq!(checks.map(|(rounds, precision)| next_check(rounds, precision, 0.05)), [15, 144, 111, 1000, 1000]);
    }
}
