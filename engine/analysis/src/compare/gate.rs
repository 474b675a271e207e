//! The verdict on a whole comparison.
//!
//! A comparison fails if a row is worse, or if either build violates safety. It passes only if every row rules out that its metric has
//! doubled, or halved if more is better.

use quorumbench_harness::results::{SIDES, StoredRun};

use super::statistics::least_observations;
use super::{Comparison, ComparisonRow, ComparisonVerdict, Design, Disturbance};
use crate::lists::{distinct, listed};
use crate::safety;
use crate::verdict::{DOUBLING, Failure, Verdict};
use quorumbench_config::spec::metrics::Metric;

pub(super) fn verdict(comparison: &Comparison, runs: &[StoredRun; 2], allows_partial: bool) -> Verdict {
    if let Some(metrics) = metrics_of(comparison, &|row| row.verdict() == Some(ComparisonVerdict::Worse)) {
        return Verdict::failed(Failure::Regression, format!("the new build is worse in {metrics}"));
    }
    let [base, new] = runs;
    let mut verdict = safety::of_program(new);
    for (side, run) in SIDES.into_iter().zip(runs) {
        verdict = verdict.and(safety::of_build(run).of(&format!("the {side} build")));
        if run.unfinished() == Some("failed") && !allows_partial {
            verdict = verdict.and(Verdict::undecided(format!("the {side} run could not measure all its points")));
        }
    }
    // Two simulations that began in the same second are alike without being copies.
    if base.is_copy_of(new) && (!base.is_simulated() || base.path == new.path) {
        verdict = verdict.and(Verdict::undecided("base and new are the same run: this says nothing about a change"));
    }
    match metrics_of(comparison, &|row| !row.rules_out_doubling(comparison.design)) {
        Some(metrics) => {
            verdict.and(Verdict::undecided(format!("these runs cannot rule out a value twice as bad for {metrics}")))
        }
        None => verdict,
    }
}

/// Returns the verdict that `--fail-on inconclusive` adds.
pub(super) fn of_inconclusive_rows(comparison: &Comparison) -> Verdict {
    match metrics_of(comparison, &|row| !row.is_decided()) {
        Some(metrics) => Verdict::undecided(format!("--fail-on inconclusive needs a result for {metrics}")),
        None => Verdict::Passed,
    }
}

/// Names the metrics of the rows that meet a condition; `None` if no row does.
fn metrics_of(comparison: &Comparison, condition: &dyn Fn(&ComparisonRow) -> bool) -> Option<String> {
    let labels = distinct(comparison.rows.iter().filter(|row| condition(row)).map(|row| row.metric.label()));
    (!labels.is_empty()).then(|| listed(labels, |label| label, ", "))
}

impl ComparisonRow {
    /// Returns true if only more repetitions are needed to rule out a doubling, or to find one.
    pub(super) fn needs_repetitions(&self, design: Design) -> bool {
        matches!(self.judged.verdict, ComparisonVerdict::Inconclusive { needs: 1.. })
            && !self.rules_out_doubling(design)
    }

    /// Returns true if the new value is known to be less than twice as bad as the base's.
    pub(super) fn rules_out_doubling(&self, design: Design) -> bool {
        // A build that completes no command has no value to double.
        if self.metric.is_void(self.judged.base) || self.metric.is_void(self.judged.new) {
            return false;
        }
        let repetitions = self.repetitions[0].min(self.repetitions[1]);
        let measured = match self.judged.verdict {
            ComparisonVerdict::Same | ComparisonVerdict::Better => 1.0,
            ComparisonVerdict::Inconclusive { needs: 0 } => f64::INFINITY,
            _ if self.lower_bounds()[1] => f64::INFINITY,
            _ => worst_case(design, self.metric, repetitions, self.judged.interval),
        };
        let hidden: f64 = self.disturbances.iter().map(Disturbance::handicap_of_base).product();
        measured * hidden < DOUBLING
    }
}

/// Returns the factor by which a metric may have got worse, by the 95 % interval of its ratio. It is infinite with too few
/// repetitions for any test, whose interval is too narrow.
pub(crate) fn worst_case(design: Design, metric: Metric, repetitions: usize, [low, high]: [f64; 2]) -> f64 {
    if repetitions < least_observations(design, 1) {
        f64::INFINITY
    } else if metric.more_is_better {
        low.recip()
    } else {
        high
    }
}
