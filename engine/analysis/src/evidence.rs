//! The rule by which two results differ. Answers and `tune` both decide by it.
//!
//! Two values differ if they are more than 5 % apart, and the interval of their ratio excludes 1. That interval is the narrower of
//! Student's and the range of the ratios between single repetitions. Student's interval is useless for a few repetitions, and the
//! range for many. The range is also what keeps a verdict: repetitions that agree cannot move it across 1.
//!
//! Student's interval pairs the repetitions of a round in simulated runs, and in measured runs of ten or more rounds.
//! The range pairs only simulated repetitions without an election; all others must be apart by one of the `MARGINS`.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::MIN_ROUNDS;
use quorumbench_config::spec::metrics::{Combine, Metric};

use super::compare::statistics::{mann_whitney, ratio};
use super::estimate::Estimate;
use super::lists::bounds;
use super::ratios::{LogSample, precision_of};

/// The ratio of two values, with the evidence that they differ.
#[derive(Clone, Copy, Debug)]
pub struct Difference {
    pub ratio: f64,
    /// `None` for a single repetition, and for values that are exact.
    pub interval: Option<[f64; 2]>,
    pub evidence: Evidence,
    /// True if a value comes from a single repetition that has no trials.
    pub(super) is_of_one_repetition: bool,
    /// The share to within which the ratio is known; `None` if more rounds would not narrow it.
    pub(super) precision: Option<f64>,
}

/// The verdict on a ratio.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Evidence {
    Differs,
    /// The values are the same within this share.
    Same(f64),
    /// The interval includes 1, and reaches beyond `MAX_SAME`.
    Noisy,
    /// A value is only a lower bound.
    Bounded,
}

/// The circumstances of a comparison.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    pub chance: Chance,
    /// The number of comparisons in the answer. Student's intervals hold for all of them together.
    pub comparisons: usize,
    /// The smallest difference that counts, as a share.
    pub min_difference: f64,
}

/// The part of a result that is chance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chance {
    /// Both values of a round have the same seed, and so the same arrivals.
    Shared,
    /// The candidates share their arrivals, but each draws its own timeouts for an election that the values include.
    Election,
    /// Each value has its own, as on a real machine.
    Independent,
}

impl Difference {
    /// Compares the second estimate with the first.
    pub fn between(metric: Metric, estimates: [&Estimate; 2], circumstances: Circumstances) -> Self {
        let difference = Self::of_values(metric, estimates, circumstances);
        // 99.9 % and 96 % are only 4 % apart, but 40 times as many commands fail.
        let is_near_all =
            metric.is_share() && metric.more_is_better && estimates.iter().all(|estimate| estimate.value > 0.5);
        if is_near_all && difference.evidence != Evidence::Differs {
            let failures = estimates.map(Estimate::complement);
            if Self::of_values(metric, failures.each_ref(), circumstances).evidence == Evidence::Differs {
                return Self { evidence: Evidence::Differs, interval: None, ..difference };
            }
        }
        difference
    }

    /// Returns a verdict that has no interval.
    pub(super) const fn without_interval(ratio: f64, evidence: Evidence) -> Self {
        Self { ratio, interval: None, evidence, is_of_one_repetition: false, precision: None }
    }

    /// Returns the first value over the second.
    pub(super) fn inverted(self) -> Self {
        let interval = self.interval.map(|[low, high]| [high.recip(), low.recip()]);
        Self { ratio: self.ratio.recip(), interval, ..self }
    }

    /// Returns the larger value over the smaller.
    pub fn factor(&self) -> f64 {
        self.ratio.max(self.ratio.recip())
    }

    fn of_values(metric: Metric, estimates: [&Estimate; 2], circumstances: Circumstances) -> Self {
        let [base, other] = estimates;
        let ratio = ratio(base.value, other.value);
        if metric.is_counted() {
            return Self::without_interval(ratio, Evidence::of(ratio, [ratio; 2], MIN_COUNTED_DIFFERENCE));
        }
        let repetitions = base.values.len().min(other.values.len());
        // Trials and brackets of rates store no samples, so the ends of their intervals stand for the repetitions.
        let has_samples = repetitions > 0 && !(base.is_of_trials && other.is_of_trials);
        let range = if has_samples {
            range_of_repetitions(estimates, circumstances.chance)
        } else {
            range_of_ratios(estimates.map(Estimate::ends))
        };
        let student = student(metric, estimates, circumstances);
        let [low, high] = student.map_or(range, |[low, high]| [low.max(range[0]), high.min(range[1])]);
        // The median of a few repetitions may lie beside their geometric mean.
        let interval = [low.min(ratio), high.max(ratio)];
        let mut evidence = Evidence::of(ratio, interval, circumstances.min_difference);
        // Counts and values with zeros have no logarithms, so only their ranks can tell many repetitions apart.
        if student.is_none() && repetitions >= MIN_RANKED && mann_whitney(&base.values, &other.values) < 0.05 {
            evidence = Evidence::of(ratio, [ratio; 2], circumstances.min_difference);
        }
        let is_of_one_repetition = has_samples && repetitions == 1;
        let has_interval = !is_of_one_repetition && (student.is_some() || !has_samples);
        Self {
            ratio,
            interval: has_interval.then_some(interval),
            evidence,
            is_of_one_repetition,
            precision: student.filter(|_| has_samples).and_then(precision_of),
        }
    }
}

impl Evidence {
    /// Returns the share within which two values tie; 0 if they do not.
    pub(super) const fn tie_within(self) -> f64 {
        if let Self::Same(share) = self { share } else { 0.0 }
    }

    fn of(ratio: f64, [low, high]: [f64; 2], min_difference: f64) -> Self {
        let reach = high.max(low.recip()) - 1.0;
        if (low > 1.0 || high < 1.0) && ratio.max(ratio.recip()) > 1.0 + min_difference {
            Self::Differs
        } else if reach <= MAX_SAME.max(min_difference) {
            Self::Same(reach)
        } else {
            Self::Noisy
        }
    }

    /// Returns its name in `--json`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Differs => "different",
            Self::Same(_) => "same",
            Self::Noisy => "too_noisy",
            Self::Bounded => "lower_bound",
        }
    }
}

/// Returns the lowest and the highest ratio of a value of the second range to one of the first.
pub(super) fn range_of_ratios([[low, high], [least, most]]: [[f64; 2]; 2]) -> [f64; 2] {
    [ratio(high, least), ratio(low, most)]
}

/// Returns the range of the ratios between single repetitions. A few of those may be apart by chance, so they get a margin.
fn range_of_repetitions(estimates: [&Estimate; 2], chance: Chance) -> [f64; 2] {
    if let Some([base, other]) = pairs(estimates).filter(|_| chance == Chance::Shared) {
        return bounds(base.into_iter().zip(other).map(|(base, other)| ratio(base, other)));
    }
    let repetitions = estimates[0].values.len().min(estimates[1].values.len());
    let margin = MARGINS.get(repetitions - 1).copied().unwrap_or(1.0);
    let [low, high] = range_of_ratios(estimates.map(|estimate| bounds(estimate.values.iter().copied())));
    [low / margin, high * margin]
}

/// Returns Student's interval of a ratio; `None` if the repetitions are too few, or have no logarithms.
fn student(metric: Metric, estimates: [&Estimate; 2], circumstances: Circumstances) -> Option<[f64; 2]> {
    if metric.combine == Combine::Sum {
        return None;
    }
    // Measured pairs share little of their noise, and few have too few degrees of freedom.
    let is_of_use = |[base, _]: &[Vec<f64>; 2]| circumstances.chance != Chance::Independent || base.len() >= MIN_ROUNDS;
    if let Some([base, other]) = pairs(estimates).filter(is_of_use) {
        return Some(LogSample::of(&base)?.paired_interval(&LogSample::of(&other)?, circumstances.comparisons));
    }
    let [base, other] = estimates.map(|estimate| LogSample::of(&estimate.values));
    Some(base?.independent_interval(&other?, circumstances.comparisons))
}

/// Returns the values of the rounds that both estimates have, in the same order; `None` unless those are most rounds.
fn pairs([base, other]: [&Estimate; 2]) -> Option<[Vec<f64>; 2]> {
    let theirs: BTreeMap<u64, f64> = other.rounds.iter().copied().zip(other.values.iter().copied()).insert_all();
    let pairs = base.rounds.iter().zip(&base.values).filter_map(|(round, &own)| Some((own, *theirs.get(round)?)));
    let (own, others): (Vec<f64>, Vec<f64>) = pairs.unzip();
    (2 * own.len() > base.values.len().max(other.values.len())).then_some([own, others])
}

/// Smallest difference that counts in an answer, however narrow its interval is.
pub const MIN_DIFFERENCE: f64 = 0.05;
/// The same for instructions, which are exact.
const MIN_COUNTED_DIFFERENCE: f64 = 0.01;
/// The factor by which the nearest repetitions of two values must be apart, for one to four repetitions. If repetitions vary by a
/// fifth, copies pass each margin in at most one comparison of twenty. From five on, they seldom part at all.
const MARGINS: [f64; 4] = [2.0, 1.4, 1.1, 1.05];
/// Fewest repetitions for a rank test.
const MIN_RANKED: usize = 5;
/// Largest share within which two values are called the same.
const MAX_SAME: f64 = 0.15;

#[cfg(test)]
mod tests;
