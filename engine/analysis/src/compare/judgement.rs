//! Compares two runs as a command asks: with the usual metrics, and across a change of settings.

use std::collections::BTreeSet;

use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::Combine;
use quorumbench_harness::results::{Coordinates, StoredRun, WORLD};

use super::settings::{Difference, differences, set_aside};
use super::{Comparison, Incomparable, Terms, gate};
use crate::ratios::precision_of;
use crate::subjects::{self, ProgramNames};
use crate::thresholds::Threshold;
use crate::verdict::Verdict;
use quorumbench_config::spec::metrics::Metric;

/// Options of a comparison.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// Empty for the usual metrics.
    pub metrics: Vec<Metric>,
    pub thresholds: Vec<Threshold>,
    pub across_hosts: bool,
    pub partial: bool,
    pub across_settings: AcrossSettings,
}

/// Runs that are compared although an axis has another value in each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AcrossSettings {
    #[default]
    None,
    /// Runs with the same name, or with only one such axis.
    Related,
    All,
}

/// A comparison, with the settings in which its runs differ.
#[derive(Clone, Debug)]
pub struct Judgement {
    pub(crate) comparison: Comparison,
    pub(crate) verdict: Verdict,
    pub(crate) differences: Vec<Difference>,
    /// Sentences on the systems that the runs measured.
    pub(crate) subjects: Vec<String>,
    names: ProgramNames,
}

impl Request {
    /// Returns the place and the precision of each ratio that has one. Runs that do not compare have none. A ratio that may still be a
    /// doubling counts as imprecise, however narrow its interval is.
    pub fn precisions(&self, base: &StoredRun, new: &StoredRun) -> Vec<(Coordinates, f64)> {
        let Ok(Judgement { comparison, .. }) = self.judge(base, new) else { return Vec::new() };
        let mut precisions = Vec::new();
        for row in comparison.rows {
            let least = if row.needs_repetitions(comparison.design) { UNDECIDED_PRECISION } else { 0.0 };
            precisions.extend(precision_of(row.judged.interval).map(|precision| (row.point, precision.max(least))));
        }
        precisions
    }

    pub fn judge(&self, base: &StoredRun, new: &StoredRun) -> Result<Judgement, String> {
        let given = [base.clone(), new.clone()];
        let differences = differences([base, new]);
        let mut metrics = Metric::with_roles(&self.metrics);
        if metrics.is_empty() {
            metrics = usual_metrics(&given, !differences.is_empty());
        }
        Threshold::check(&self.thresholds, &given, &metrics)?;
        let terms = Terms {
            metrics,
            thresholds: self.thresholds.clone(),
            across_hosts: self.across_hosts,
            partial: self.partial,
        };
        let mut matched = given.clone();
        let apart = set_aside(&mut matched);
        let is_allowed = match self.across_settings {
            AcrossSettings::None => false,
            AcrossSettings::Related => apart == 1 || base.name() == new.name(),
            AcrossSettings::All => true,
        };
        let [base, new] = if is_allowed { &matched } else { &given };
        // Choices of the same build differ only because of the settings.
        let is_one_program = !differences.is_empty() && base.manifest["host"]["build"] == new.manifest["host"]["build"];
        match Comparison::under(base, new, &terms, is_one_program) {
            Ok(comparison) => Ok(Judgement {
                verdict: gate::verdict(&comparison, &given, self.partial),
                comparison,
                differences,
                subjects: subjects_of(&given),
                names: ProgramNames::of(&given),
            }),
            Err(error @ Incomparable::NoSharedPoint(_)) if apart > 0 && !is_allowed => {
                Err(format!("{error}. `compare --across-settings` compares these runs anyway"))
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Judgement {
    /// Returns the comparison with the versions of programs in place of their paths.
    pub(crate) fn for_people(&self) -> Comparison {
        let mut comparison = self.comparison.clone();
        comparison.rows.iter_mut().for_each(|row| self.names.rename_all(&mut row.point));
        comparison
    }

    /// Returns a sentence for each setting in which the runs differ.
    pub(crate) fn difference_texts(&self) -> impl Iterator<Item = String> {
        self.differences.iter().map(|difference| format!("The runs differ: {difference}"))
    }
}

/// Just above the coarsest `run.precision`.
const UNDECIDED_PRECISION: f64 = 0.51;

/// Names the systems of both runs, or of each if they differ.
fn subjects_of(runs: &[StoredRun; 2]) -> Vec<String> {
    let [base, new] = runs.each_ref().map(subjects::sentences);
    if base == new {
        return base;
    }
    base.iter().map(|text| format!("Base: {text}")).chain(new.iter().map(|text| format!("New: {text}"))).collect()
}

/// Returns the metrics that `compare` and `history` judge by default: the marked ones, those that the question of an experiment's
/// newest run asks for, and counts of losses or violations. `runs` are sorted from the oldest to the newest.
pub(crate) fn usual_metrics(runs: &[StoredRun], have_other_settings: bool) -> Vec<Metric> {
    let mut names = BTreeSet::new();
    let newest = runs.iter().rev().filter(|run| names.insert(run.name()));
    let asked: Vec<Metric> = newest.flat_map(|run| Question::in_resolved(&run.manifest["spec"]).metrics).collect();
    // Simulated CPU time only prices the turns and frames that other settings bring about, and shorter waits take more turns.
    let is_priced = have_other_settings
        && runs.iter().flat_map(|run| run.points.keys()).all(|at| at.get(WORLD).is_some_and(|it| it == "virtual"));
    let is_usual = |metric: Metric| metric.by_default && !(is_priced && metric.name == "cpu");
    Metric::with_percentiles(&Metric::all().collect::<Vec<_>>(), &asked)
        .into_iter()
        .filter(|&metric| is_usual(metric) || asked.contains(&metric) || is_loss_or_violation(metric, runs))
        .collect()
}

/// Returns true for a count of losses or violations that is above zero in some run.
fn is_loss_or_violation(metric: Metric, runs: &[StoredRun]) -> bool {
    let mut lines = runs.iter().flat_map(|run| run.points.values().flatten());
    // The metric `errors` includes the failed commands.
    let is_own_count = metric.combine == Combine::Sum && metric.name != "failed-commands";
    is_own_count && !metric.more_is_better && lines.any(|line| metric.of(line) > Some(0.0))
}
