//! The ratio of two cells, with its interval and what that shows.

use std::collections::BTreeMap;

use quorumbench_harness::figures::{Combine, Figure, ResultKind};
use quorumbench_harness::sorting::InsertAll;
use quorumbench_harness::spec::MIN_ROUNDS;
use serde_json::Value as Json;

use super::cells::{Cell, Cells};
use crate::analysis::compare::statistics::{mann_whitney, ratio};
use crate::analysis::estimate::Estimate;
use crate::analysis::lists::bounds;
use crate::analysis::ratios::{LogSample, precision_of};

/// One cell's value over that of another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Difference {
    pub(super) ratio: f64,
    pub(super) interval: Option<[f64; 2]>,
    pub(super) evidence: Evidence,
    basis: Basis,
}

/// The verdict on a ratio.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Evidence {
    Differs,
    /// The values are the same within this share.
    Same(f64),
    /// The interval includes 1 and reaches beyond [`MAX_SAME`], or there is none.
    Noisy,
    /// A value is only a lower bound.
    Bounded,
}

/// The source of a ratio's interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Basis {
    /// The spread of the repetitions, so that more rounds narrow it.
    Rounds,
    /// A single simulated repetition of each cell, which gives no interval.
    OneSeed,
    Other,
}

/// The circumstances of a comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct Circumstances {
    /// True if both values are simulated.
    pub(super) is_simulated: bool,
    /// The number of comparisons in the answer. The error rate holds for all of them together.
    pub(super) comparisons: usize,
}

impl Difference {
    /// Compares two of these cells, which have values: the second over the first.
    pub(super) fn of(all: &Cells<'_>, cells: [&Cell<'_>; 2]) -> Self {
        let estimates = cells.map(|cell| cell.estimate.as_ref().expect("it has a value"));
        if cells.iter().all(|cell| cell.is_exact()) {
            let is_simulated = cells.iter().all(|cell| cell.point.is_virtual());
            let difference =
                Self::between(all.figure, estimates, Circumstances { is_simulated, comparisons: all.comparisons });
            if difference.is_of_one_seed() && difference.evidence == Evidence::Differs {
                let [[low, high], [least, most]] =
                    cells.map(|cell| cell.point.range_over_seeds(all.figure, cell.value()));
                if least < high && low < most {
                    return Self { evidence: Evidence::Noisy, ..difference };
                }
            }
            let [base, other] = cells;
            if is_zero_by_chance(all.figure, base, estimates[1]) || is_zero_by_chance(all.figure, other, estimates[0]) {
                return Self { evidence: Evidence::Noisy, ..difference };
            }
            return difference;
        }
        // A lower bound has no ratio, and differs only from a value below it.
        let ratio = ratio(estimates[0].value, estimates[1].value);
        let is_above = if cells[0].is_exact() { ratio > 1.0 } else { cells[1].is_exact() && ratio < 1.0 };
        let evidence = if is_above { Evidence::Differs } else { Evidence::Bounded };
        Self { ratio: if ratio > 1.0 { f64::INFINITY } else { 0.0 }, interval: None, evidence, basis: Basis::Other }
    }

    pub(super) fn between(figure: Figure, [base, other]: [&Estimate; 2], circumstances: Circumstances) -> Self {
        let ratio = ratio(base.value, other.value);
        let within = |[low, high]: [f64; 2], basis| {
            // The median of a few repetitions may lie beside their geometric mean.
            let interval = [low.min(ratio), high.max(ratio)];
            Self { ratio, interval: Some(interval), evidence: Evidence::of(ratio, interval), basis }
        };
        let repetitions = base.values.len().min(other.values.len());
        if figure.is_counted() {
            Self { ratio, interval: None, evidence: Evidence::of(ratio, [ratio; 2]), basis: Basis::Other }
        } else if repetitions == 0 || base.is_of_trials && other.is_of_trials {
            // Trials and brackets of rates store no samples, so the ends of their intervals are compared. That is the stricter test.
            let [[low, high], [least, most]] = [base, other].map(Estimate::ends);
            within([self::ratio(high, least), self::ratio(low, most)], Basis::Other)
        } else if repetitions == 1 && circumstances.is_simulated {
            let reach = ratio.max(ratio.recip()) - 1.0;
            let evidence = if reach > MIN_DIFFERENCE_OF_ONE_SEED { Evidence::Differs } else { Evidence::Same(reach) };
            Self { ratio, interval: None, evidence, basis: Basis::OneSeed }
        } else if let Some(interval) = interval(figure, [base, other], circumstances) {
            let difference = within(interval, Basis::Rounds);
            match range_if_far_apart([base, other]) {
                Some(range) if difference.evidence == Evidence::Noisy => within(range, Basis::Rounds),
                _ => difference,
            }
        } else {
            Self { ratio, interval: None, evidence: by_ranks([base, other], circumstances), basis: Basis::Other }
        }
    }

    /// Returns the first cell over the second.
    pub(super) fn inverted(self) -> Self {
        Self {
            ratio: self.ratio.recip(),
            interval: self.interval.map(|[low, high]| [high.recip(), low.recip()]),
            ..self
        }
    }

    /// Returns the share to within which the ratio is known; `None` if more rounds would not narrow it.
    pub(super) fn precision(&self) -> Option<f64> {
        if self.basis == Basis::Rounds { precision_of(self.interval?) } else { None }
    }

    pub(super) fn is_of_one_seed(&self) -> bool {
        self.basis == Basis::OneSeed
    }
}

/// Returns true if a cell's trials had no case among their nodes, but would expect fewer than three at the `other` share.
fn is_zero_by_chance(figure: Figure, cell: &Cell<'_>, other: &Estimate) -> bool {
    let cases =
        |line: &Json| Some(line[ResultKind::of(line).key]["trials"].as_f64()? * line["axes"]["nodes"].as_f64()?);
    let cases: Option<f64> = cell.point.lines.iter().map(cases).sum();
    let is_only_zero = figure.is_share() && figure.is_mean() && cell.value() == 0.0 && other.value > 0.0;
    is_only_zero && cases.is_some_and(|cases| cases * other.ends()[0] < 3.0)
}

impl Evidence {
    fn of(ratio: f64, [low, high]: [f64; 2]) -> Self {
        let reach = high.max(low.recip()) - 1.0;
        if (low > 1.0 || high < 1.0) && ratio.max(ratio.recip()) > 1.0 + MIN_DIFFERENCE {
            Self::Differs
        } else if reach <= MAX_SAME {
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

/// Returns the interval of a ratio from the repetitions; `None` if they have no logarithms.
fn interval(figure: Figure, estimates: [&Estimate; 2], circumstances: Circumstances) -> Option<[f64; 2]> {
    if figure.combine == Combine::Sum {
        return None;
    }
    let [base, other] = pairs(estimates);
    let most = estimates[0].values.len().max(estimates[1].values.len());
    // Simulated pairs have the same arrivals. Measured ones share little of their noise, and few have too few degrees of freedom.
    let is_paired = 2 * base.len() > most && (circumstances.is_simulated || base.len() >= MIN_ROUNDS);
    if is_paired {
        return Some(LogSample::of(&base)?.paired_interval(&LogSample::of(&other)?, circumstances.comparisons));
    }
    let [base, other] = estimates.map(|estimate| LogSample::of(&estimate.values));
    Some(base?.independent_interval(&other?, circumstances.comparisons))
}

/// Returns the range of the ratios of any two repetitions, if all are far from 1. A few values of a heavy tail can have a Student's
/// interval that includes 1, although each is many times those of the other cell.
fn range_if_far_apart(estimates: [&Estimate; 2]) -> Option<[f64; 2]> {
    let [[low, high], [least, most]] = estimates.map(|estimate| bounds(estimate.values.iter().copied()));
    let range = [ratio(high, least), ratio(low, most)];
    let has_three = estimates.iter().all(|estimate| estimate.values.len() > 2);
    let factor = if has_three { MIN_FAR_APART } else { MIN_FAR_APART_OF_TWO };
    (range[0] >= factor || range[1] <= factor.recip()).then_some(range)
}

/// Returns the values of the rounds that both estimates have, in the same order.
fn pairs([base, other]: [&Estimate; 2]) -> [Vec<f64>; 2] {
    let theirs: BTreeMap<u64, f64> = other.rounds.iter().copied().zip(other.values.iter().copied()).insert_all();
    let pairs = base.rounds.iter().zip(&base.values).filter_map(|(round, &own)| Some((own, *theirs.get(round)?)));
    <(Vec<f64>, Vec<f64>)>::into(pairs.unzip())
}

/// Compares counts of harm, and values of which some are zero or infinite.
fn by_ranks(estimates: [&Estimate; 2], circumstances: Circumstances) -> Evidence {
    let [base, other] = estimates.map(|estimate| &estimate.values);
    let [[low, high], [least, most]] = [base, other].map(|values| bounds(values.iter().copied()));
    let is_apart = circumstances.is_simulated && (high < least || most < low);
    let has_other_value = estimates[0].value.total_cmp(&estimates[1].value).is_ne();
    if has_other_value && (is_apart || mann_whitney(base, other) < 0.05) {
        return Evidence::Differs;
    }
    match Evidence::of(1.0, [ratio(high, least), ratio(low, most)]) {
        same @ Evidence::Same(_) if base.len().min(other.len()) > 1 => same,
        _ => Evidence::Noisy,
    }
}

/// Smallest difference that counts, however narrow its interval is.
const MIN_DIFFERENCE: f64 = 0.01;
/// The same for a single seed, with which a smaller one may be luck.
const MIN_DIFFERENCE_OF_ONE_SEED: f64 = 0.05;
/// Smallest factor between the nearest repetitions of two cells that is a difference, whatever their spread is.
const MIN_FAR_APART: f64 = 2.0;
/// The same for two repetitions, which say little about their spread.
const MIN_FAR_APART_OF_TWO: f64 = 10.0;
/// Largest share within which two values are called the same.
const MAX_SAME: f64 = 0.25;

#[cfg(test)]
mod tests;
