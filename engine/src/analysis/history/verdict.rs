//! The changes of a series, and the verdict on its newest run.

use super::levels::{Levels, MIN_STEADY};
use super::series::Series;
use crate::analysis::compare::COUNTED_THRESHOLD;

/// A series with all that was found in it.
#[derive(Clone, Debug)]
pub(crate) struct Tracked {
    pub(crate) series: Series,
    /// The level at each run.
    pub(crate) levels: Vec<f64>,
    pub(crate) changes: Vec<Change>,
    /// `None` if the newest run of the experiment does not belong to the series.
    pub(crate) verdict: Option<Verdict>,
}

/// A step or a drift.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Change {
    /// Index of the first value that has changed.
    pub(crate) at: usize,
    /// Index of the last value of a drift; `None` for a step.
    pub(crate) until: Option<usize>,
    pub(crate) from: f64,
    pub(crate) to: f64,
    pub(crate) is_better: bool,
}

/// Verdict on the newest run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    /// The level is worse than `reference`, the best steady level since the last accepted run.
    Worse {
        reference: f64,
    },
    /// The run has the point, but no value.
    NoResult,
    /// The run alone is worse, or alone is not, and may be an outlier.
    Suspect,
    /// The run lacks the series, which the one before it had.
    Missing,
    /// The machine was busy, so the run is left out.
    Disturbed,
    TooFewRuns,
    NotWorse,
}

impl Verdict {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Worse { .. } => "worse",
            Self::NoResult => "no result",
            Self::Suspect => "suspect",
            Self::Missing => "missing",
            Self::Disturbed => "disturbed",
            Self::TooFewRuns => "too few runs",
            Self::NotWorse => "steady",
        }
    }

    pub(crate) const fn is_worse(self) -> bool {
        matches!(self, Self::Worse { .. } | Self::NoResult)
    }

    pub(crate) const fn is_inconclusive(self) -> bool {
        matches!(self, Self::Suspect | Self::Missing | Self::Disturbed | Self::TooFewRuns)
    }
}

impl Tracked {
    /// Finds the changes. Those below [`MIN_CHANGE`] are left out.
    pub(super) fn new(mut series: Series, levels: &Levels) -> Self {
        let mut changes = Vec::new();
        let mut after_drift = false;
        for stretch in &levels.stretches {
            let until = stretch.drifts().then_some(stretch.to - 1);
            let at = stretch.from.max(1);
            let [from, to] = [at - 1, until.unwrap_or(stretch.from)].map(|index| levels.fitted[index]);
            // The end of a drift is known only to within the noise.
            let least = if after_drift { MIN_CHANGE.max(levels.margin) } else { MIN_CHANGE };
            if from.max(to) > from.min(to) * (1.0 + least) {
                changes.push(Change { at, until, from, to, is_better: (to > from) == series.metric.more_is_better });
            }
            after_drift = stretch.drifts();
        }
        series.changes = changes.iter().map(|change| change.at).collect();
        Self { series, levels: levels.fitted.clone(), changes, verdict: None }
    }

    /// Judges the last value. `accepted` is the index of the first value whose level counts as a reference.
    pub(super) fn judge(&self, levels: &Levels, accepted: Option<usize>, threshold: f64) -> Verdict {
        let metric = self.series.metric;
        let is_worse = |value: f64, than: f64| {
            if metric.more_is_better { value < than * (1.0 - threshold) } else { value > than * (1.0 + threshold) }
        };
        let fewest = if levels.is_exact { 1 } else { MIN_STEADY };
        // A gain that is not listed among the changes came from failing, and sets no standard.
        let is_listed = |from: usize| {
            from == 0 || self.series.changes.contains(&from) || !is_worse(self.levels[from - 1], self.levels[from])
        };
        let steady = levels.stretches.iter().filter(|each| each.to - each.from >= fewest && is_listed(each.from));
        let references = steady.flat_map(|each| each.from..each.to).filter(|&at| Some(at) >= accepted).chain(accepted);
        let best = |one: f64, other: f64| if metric.more_is_better { one.max(other) } else { one.min(other) };
        let last = self.levels.len() - 1;
        let newest = self.series.values[last].value;
        match references.map(|at| self.levels[at]).reduce(best).filter(|&best| is_worse(self.levels[last], best)) {
            Some(reference) if levels.ends_far && !is_worse(newest, reference) => Verdict::Suspect,
            Some(reference) => Verdict::Worse { reference },
            _ if accepted == Some(last) => Verdict::NotWorse,
            _ if last < fewest => Verdict::TooFewRuns,
            _ if levels.ends_far && is_worse(newest, self.levels[last]) => Verdict::Suspect,
            _ => Verdict::NotWorse,
        }
    }

    /// Returns the changes for the worse since the series last had its reference level; none unless it is worse.
    pub(crate) fn culprits(&self) -> impl Iterator<Item = &Change> {
        let Some(Verdict::Worse { reference }) = self.verdict else { return None.into_iter().flatten() };
        let is_as_good =
            |&level: &f64| if self.series.metric.more_is_better { level >= reference } else { level <= reference };
        let good = self.levels.iter().rposition(is_as_good).unwrap_or_default();
        let since =
            self.changes.iter().filter(move |change| !change.is_better && change.until.unwrap_or(change.at) > good);
        Some(since).into_iter().flatten()
    }

    /// Returns the largest of these changes.
    pub(crate) fn culprit(&self) -> Option<&Change> {
        let size = |change: &Change| change.from.max(change.to) / change.from.min(change.to);
        self.culprits().max_by(|one, other| size(one).total_cmp(&size(other)))
    }
}

/// Smallest change that is listed, as a share.
const MIN_CHANGE: f64 = COUNTED_THRESHOLD / 2.0;
