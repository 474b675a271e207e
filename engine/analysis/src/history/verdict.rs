//! The changes of a series, and the verdict on its newest run.

use std::collections::BTreeSet;

use super::levels::{Levels, MIN_STEADY};
use super::series::{RunValue, Series};
use crate::compare::statistics::ratio;
use crate::compare::{COUNTED_THRESHOLD, THRESHOLD};
use quorumbench_config::spec::metrics::Metric;

/// A series with all that was found in it.
#[derive(Clone, Debug)]
pub(crate) struct Tracked {
    pub(crate) series: Series,
    /// The level at each run.
    pub(crate) levels: Vec<f64>,
    pub(crate) changes: Vec<Change>,
    /// `None` if the series has ended, and is neither worse nor missing.
    pub(crate) verdict: Option<SeriesVerdict>,
    /// True if earlier runs or a reference show that the last value is less than twice as bad as before.
    pub(super) rules_out_doubling: bool,
    /// True if the newest run of the experiment does not belong to the series.
    pub(crate) has_ended: bool,
    /// The run that lacks the series or its value.
    pub(super) absent_from: Option<RunValue>,
    /// Name of the series before this one, if this one is worse than that.
    pub(super) predecessor: Option<String>,
    /// Ratio of each run to its reference; empty without references.
    pub(super) ratios: Vec<f64>,
    /// True for each value that is only a lower bound.
    pub(super) lower_bounds: Vec<bool>,
}

/// A step or a drift.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Change {
    /// Index of the first value that has changed.
    pub at: usize,
    /// Index of the last value of a drift; `None` for a step.
    pub until: Option<usize>,
    pub from: f64,
    pub to: f64,
    pub is_better: bool,
}

/// Verdict on the newest run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum SeriesVerdict {
    /// The level is worse than `reference`, the best steady level since the last accepted run.
    Worse {
        reference: f64,
    },
    /// The run has the point, but no value.
    NoResult,
    /// The run alone is worse, or alone is not, and may be an outlier.
    Suspect,
    /// The run lacks the series, which an earlier one had.
    Missing,
    /// The machine was busy, so the run is left out.
    Disturbed,
    /// The value is only a lower bound, which does not show that the run is no worse.
    LowerBound,
    TooFewRuns,
    NotWorse,
}

impl SeriesVerdict {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Worse { .. } => "worse",
            Self::NoResult => "no result",
            Self::Suspect => "suspect",
            Self::Missing => "missing",
            Self::Disturbed => "disturbed",
            Self::LowerBound => "lower bound",
            Self::TooFewRuns => "too few runs",
            Self::NotWorse => "steady",
        }
    }

    pub(crate) const fn is_worse(self) -> bool {
        matches!(self, Self::Worse { .. } | Self::NoResult)
    }

    pub(crate) const fn is_inconclusive(self) -> bool {
        matches!(self, Self::Suspect | Self::Missing | Self::Disturbed | Self::LowerBound | Self::TooFewRuns)
    }
}

impl Tracked {
    /// Finds the changes. Those below [`MIN_CHANGE`] are left out, unless they exceed the threshold.
    pub(super) fn new(mut series: Series, levels: &Levels, threshold: f64) -> Self {
        let mut changes = Vec::new();
        let mut after_drift = false;
        for stretch in &levels.stretches {
            let until = stretch.drifts().then_some(stretch.to - 1);
            let at = stretch.from.max(1);
            let [from, to] = [at - 1, until.unwrap_or(stretch.from)].map(|index| levels.fitted[index]);
            // The end of a drift is known only to within the noise.
            let least = if after_drift { MIN_CHANGE.max(levels.margin) } else { MIN_CHANGE };
            if from.max(to) > from.min(to) * (1.0 + least.min(threshold)) {
                changes.push(Change { at, until, from, to, is_better: (to > from) == series.metric.more_is_better });
            }
            after_drift = stretch.drifts();
        }
        series.changes = changes.iter().map(|change| change.at).collect();
        Self {
            lower_bounds: vec![false; series.values.len()],
            series,
            levels: levels.fitted.clone(),
            changes,
            verdict: None,
            rules_out_doubling: false,
            has_ended: false,
            absent_from: None,
            predecessor: None,
            ratios: Vec::new(),
        }
    }

    /// Marks the lower bounds, and removes the changes that a larger value would undo: gains to a bound, and losses from one.
    pub(super) fn set_lower_bounds(&mut self, lower_bounds: Vec<bool>) {
        let lower_end =
            |change: &Change| if change.is_better { change.until.unwrap_or(change.at) } else { change.at - 1 };
        self.changes.retain(|change| !lower_bounds[lower_end(change)]);
        self.series.changes = self.changes.iter().map(|change| change.at).collect();
        self.lower_bounds = lower_bounds;
    }

    /// Judges the last value. `accepted` is the index of the first value whose level counts as a reference.
    pub(super) fn judge(
        &self,
        levels: &Levels,
        accepted: Option<usize>,
        threshold: f64,
        has_early_step: bool,
    ) -> SeriesVerdict {
        let metric = self.series.metric;
        let is_worse = |value: f64, than: f64| is_worse(metric, value, than, threshold);
        let fewest = if levels.is_exact { 1 } else { MIN_STEADY };
        // A gain that is not listed among the changes came from failing, and sets no standard.
        let is_listed = |from: usize| {
            from == 0
                || self.series.changes.binary_search(&from).is_ok()
                || !is_worse(self.levels[from - 1], self.levels[from])
        };
        // The first level had no chance to last longer.
        let first_counts = has_early_step || self.levels.len() >= MIN_SETTLED;
        let steady = levels
            .stretches
            .iter()
            .filter(|each| (each.to - each.from >= fewest || each.from == 0 && first_counts) && is_listed(each.from));
        let references = steady.flat_map(|each| each.from..each.to).filter(|&at| Some(at) >= accepted).chain(accepted);
        let references = references.filter(|&at| !self.lower_bounds[at]);
        let best = |one: f64, other: f64| if metric.more_is_better { one.max(other) } else { one.min(other) };
        let last = self.levels.len() - 1;
        let newest = self.series.values[last].value;
        let is_worse_than_first = !self.lower_bounds[0] && is_worse(self.levels[last], self.levels[0]);
        match references.map(|at| self.levels[at]).reduce(best).filter(|&best| is_worse(self.levels[last], best)) {
            Some(reference) if levels.ends_far && !is_worse(newest, reference) => SeriesVerdict::Suspect,
            Some(reference) => SeriesVerdict::Worse { reference },
            _ if accepted == Some(last) => SeriesVerdict::NotWorse,
            _ if last < fewest || accepted.is_none() && is_worse_than_first => SeriesVerdict::TooFewRuns,
            _ if levels.ends_far && is_worse(newest, self.levels[last]) => SeriesVerdict::Suspect,
            _ => SeriesVerdict::NotWorse,
        }
    }

    /// Returns true if the series has the newest run, and shows that it has not doubled.
    pub(super) const fn has_evidence(&self) -> bool {
        self.rules_out_doubling && !self.has_ended
    }

    /// Returns true if the series should show that the newest run has not doubled, and does not.
    pub(super) const fn lacks_evidence(&self) -> bool {
        match self.verdict {
            Some(SeriesVerdict::Missing) => true,
            Some(SeriesVerdict::TooFewRuns) | None => false,
            Some(_) => !self.rules_out_doubling,
        }
    }

    /// Returns the level at the last run.
    pub(crate) fn level(&self) -> f64 {
        self.levels[self.levels.len() - 1]
    }

    /// Returns the changes for the worse that are still in effect, in their order; none unless the series is worse.
    pub(super) fn culprits(&self) -> Vec<&Change> {
        self.effects().iter().map(|effect| effect.change).collect()
    }

    /// Returns the one of these changes that has the largest effect.
    pub(super) fn culprit(&self) -> Option<&Change> {
        self.effects().iter().max_by(|one, other| one.size.total_cmp(&other.size)).map(|effect| effect.change)
    }

    /// Returns the index of the run that made the series worse.
    pub(crate) fn blamed(&self) -> Option<usize> {
        if self.predecessor.is_some() && self.verdict.is_some_and(SeriesVerdict::is_worse) {
            return Some(0);
        }
        self.culprit().map(|change| change.at)
    }

    /// Returns false if the change that made the series worse did not come with a commit.
    pub(crate) fn blames_commit(&self) -> bool {
        self.predecessor.is_some() || self.culprit().is_none_or(|change| self.commit_at_both_levels(change).is_none())
    }

    /// Returns a commit that had the level before a change in one run, and the level after it in another. The code is then not the
    /// cause.
    pub(crate) fn commit_at_both_levels(&self, change: &Change) -> Option<&str> {
        let Series { values, changes, .. } = &self.series;
        let index = changes.partition_point(|&at| at < change.at);
        let start = index.checked_sub(1).map_or(0, |before| changes[before]);
        let end = changes.get(index + 1).copied().unwrap_or(values.len());
        let has_changed = |run: &&RunValue| (run.value - change.to).abs() < (run.value - change.from).abs();
        let before = values[start..change.at].iter().filter(|run| !has_changed(run));
        let before: BTreeSet<&str> = before.map(|run| run.commit.as_str()).collect();
        let after = values.get(change.until.unwrap_or(change.at)..end)?.iter().filter(has_changed);
        after.map(|run| run.commit.as_str()).find(|commit| !commit.is_empty() && before.contains(commit))
    }

    /// Sets the gains against the losses since the series last had its reference level. A gain reverts the latest loss of its
    /// size, or else reduces the latest losses.
    fn effects(&self) -> Vec<Effect<'_>> {
        let Some(SeriesVerdict::Worse { reference }) = self.verdict else { return Vec::new() };
        let good = self.levels.iter().rposition(|&level| !is_worse(self.series.metric, level, reference, 0.0));
        let mut effects: Vec<Effect<'_>> = Vec::new();
        for change in self.changes.iter().filter(|change| Some(change.until.unwrap_or(change.at)) > good) {
            let mut size = change.size();
            if !change.is_better {
                effects.push(Effect { change, size });
                continue;
            }
            let mut recent = (0..effects.len()).rev().take(MAX_REVERTIBLE);
            if let Some(reverted) = recent.find(|&index| change.reverts(effects[index].change)) {
                effects.remove(reverted);
                continue;
            }
            while let Some(undone) = effects.pop_if(|last| last.size <= size + MIN_CHANGE) {
                size -= undone.size;
            }
            if let Some(last) = effects.last_mut() {
                last.size -= size;
            }
        }
        effects
    }
}

/// A change for the worse, with the part of its [size](Change::size) that later gains have left.
struct Effect<'a> {
    change: &'a Change,
    size: f64,
}

impl Change {
    /// Returns the distance between the logarithms of both levels, which is finite also for zero.
    fn size(&self) -> f64 {
        (self.to.max(f64::EPSILON) / self.from.max(f64::EPSILON)).ln().abs()
    }

    /// Returns whether this gain is as large as a loss, as a ratio or as a difference.
    fn reverts(&self, loss: &Self) -> bool {
        let as_difference = (self.to - self.from + loss.to - loss.from).abs() / self.to;
        (self.size() - loss.size()).abs().min(as_difference) <= THRESHOLD.min(loss.size() / 4.0)
    }
}

pub(super) fn is_worse(metric: Metric, value: f64, than: f64, threshold: f64) -> bool {
    if metric.more_is_better { value < than * (1.0 - threshold) } else { value > than * (1.0 + threshold) }
}

/// Returns the factor by which `to` is worse than `from`.
pub(super) fn worsening(metric: Metric, from: f64, to: f64) -> f64 {
    if metric.more_is_better { ratio(to, from) } else { ratio(from, to) }
}

/// Ratio that neither noise nor another machine explains.
pub(super) const CERTAIN_RATIO: f64 = 5.0;
/// Fewest runs of a series whose first level is a reference, however short it was.
pub(super) const MIN_SETTLED: usize = 8;
/// Most losses that a gain is compared with.
const MAX_REVERTIBLE: usize = 32;
/// Smallest change that is listed, as a share.
const MIN_CHANGE: f64 = COUNTED_THRESHOLD / 2.0;
