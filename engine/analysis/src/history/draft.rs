//! The readings of one series, and the verdict on the last of them.

use std::collections::BTreeSet;

use quorumbench_harness::results::Coordinates;

use super::changes::clusters;
use super::levels::{Levels, MIN_STEADY, Samples};
use super::noise::lasting_rise;
use super::notes;
use super::readings::Reading;
use super::reference::{self, Reference};
use super::series::Series;
use super::verdict::{CERTAIN_RATIO, MIN_SETTLED, SeriesVerdict, Tracked, worsening};
use crate::compare::{COUNTED_THRESHOLD, THRESHOLD};
use crate::curves::TWO_STEPS;
use crate::defaults::Defaults;
use crate::max_throughput_of_runs::HIGHEST_RATE;
use crate::thresholds::Threshold;
use crate::verdict::DOUBLING;
use quorumbench_config::spec::metrics::Metric;

/// Metrics to track, and the strictness of the verdicts.
#[derive(Clone, Debug)]
pub(crate) struct Criteria {
    pub(crate) metrics: Vec<Metric>,
    /// Chance that noise alone makes the next run of an experiment worse.
    pub(crate) significance: f64,
    /// Tolerated changes. A series to which none applies has its default.
    pub(crate) thresholds: Vec<Threshold>,
    pub(crate) across_hosts: bool,
    /// Number of the run up to which all changes are accepted.
    pub(crate) accepted: Option<usize>,
}

impl Criteria {
    /// Returns the tolerated change of a series whose levels may differ by `margin` for no reason.
    ///
    /// For a curve's `highest-rate`, the default is two steps of the series of rates.
    pub(super) fn threshold(&self, Reading { run, point, metric, .. }: Reading<'_>, margin: f64) -> f64 {
        Threshold::of(&self.thresholds, run.name(), point, metric).unwrap_or_else(|| match () {
            () if metric.is_counted() => COUNTED_THRESHOLD.max(margin),
            () if metric.name == HIGHEST_RATE.name => 1.0 - TWO_STEPS.recip(),
            () => THRESHOLD.max(margin),
        })
    }
}

/// The values of a series before they are judged.
pub(super) struct Draft<'a> {
    pub(super) point: Coordinates,
    pub(super) readings: Vec<Reading<'a>>,
    /// The last reading, also if it is left out of the values.
    pub(super) last: Reading<'a>,
}

impl<'a> Draft<'a> {
    /// Leaves out readings without a value, and disturbed ones if enough others remain. Returns `None` if none remains.
    pub(super) fn new(point: Coordinates, mut readings: Vec<Reading<'a>>) -> Option<Self> {
        reference::chain(&mut readings);
        let last = *readings.last()?;
        readings.retain(|reading| reading.value.is_finite());
        let quiet = readings.iter().filter(|reading| reading.disturbance.is_none()).count();
        if quiet > readings.len() / 2 && quiet > 1 {
            let mut level = None;
            readings.retain(|&Reading { value, disturbance, .. }| {
                level = if disturbance.is_none() { Some(value) } else { level };
                disturbance.is_none_or(|ratio| level.is_some_and(|level| level.max(value) > ratio * level.min(value)))
            });
        }
        (!readings.is_empty()).then_some(Self { point, readings, last })
    }

    pub(super) fn is_exact(&self) -> bool {
        self.readings.iter().all(|reading| reading.is_exact)
    }

    pub(super) fn samples(&self) -> Samples {
        Samples {
            metric: self.last.metric.name,
            values: self.readings.iter().map(|reading| reading.value).collect(),
            runs: self.readings.iter().map(|reading| reading.number).collect(),
            is_timed: self.last.is_timed(),
            may_swing: self.last.is_timed() && self.last.pair.is_none(),
        }
    }

    /// Cuts the series where a change comes with another default, and is therefore none of the code. Each default that changed
    /// adds a note.
    ///
    /// A change counts as the default's if it comes within two runs of it.
    pub(super) fn cut_at_defaults(
        self,
        levels: &Levels,
        defaults: &Defaults,
        notes: &mut BTreeSet<String>,
    ) -> Vec<Self> {
        let mut cuts = Vec::new();
        let early_step = early_step(self.last.metric, &self.samples().values);
        let steps = || levels.stretches[1..].iter().map(|stretch| stretch.from).chain(early_step);
        for (at, pair) in (1..).zip(self.readings.windows(2)) {
            let changed = defaults.changed([pair[0].run, pair[1].run], [pair[0].line, pair[1].line]);
            notes.extend(changed.iter().map(|default| notes::changed_default(default, pair[1].run)));
            let is_near = || steps().any(|step| step.abs_diff(at) <= MAX_MISPLACED);
            let may_step = at + MAX_MISPLACED >= self.readings.len() && levels.ends_far;
            cuts.extend((!changed.is_empty() && (may_step || is_near())).then_some(at));
        }
        let part = |(from, to): (usize, usize)| Self {
            point: self.point.clone(),
            readings: self.readings[from..to].to_vec(),
            last: if to == self.readings.len() { self.last } else { self.readings[to - 1] },
        };
        clusters(&cuts, self.readings.len()).map(part).collect()
    }

    /// Finds the changes, and judges the last reading.
    pub(super) fn tracked(&self, mut levels: Levels, criteria: &Criteria, notes: &mut BTreeSet<String>) -> Tracked {
        let Reading { run, metric, number, .. } = self.last;
        let Samples { values, may_swing, .. } = self.samples();
        let least = criteria.threshold(self.last, 0.0);
        let reference = Reference::of(&self.readings, criteria.accepted, least);
        let lost_gain = Reference::of_lost_gain(&self.readings, criteria.accepted, least);
        let early_step = early_step(metric, &values);
        let lasting_step = if may_swing { lasting_step(metric, &values, criteria.significance) } else { None };
        for at in early_step.into_iter().chain(lasting_step) {
            levels.split(at, &values);
        }
        for standard in reference.into_iter().chain(lost_gain) {
            if let Some(at) = standard.step {
                levels.split(at, &values);
            }
            if let Some(at) = standard.hidden_level(&values, &levels.fitted, least) {
                levels.split(at, &values);
            }
        }
        let lost_gain = lost_gain.map(|standard| standard.at_level(&levels.fitted, least));
        let threshold = criteria.threshold(self.last, levels.margin);
        let values = self.readings.iter().map(Reading::stored).collect();
        let series = Series { name: run.name().into(), point: self.point.clone(), metric, values, changes: Vec::new() };
        let mut tracked = Tracked::new(series, &levels, threshold);
        tracked.ratios = self.readings.iter().filter_map(|reading| Some(reading.pair?.ratio)).collect();
        notes.extend(notes::drop_gains_by_failing(&mut tracked, &self.readings));
        tracked.set_lower_bounds(self.readings.iter().map(|reading| reading.is_lower_bound).collect());
        let around = |&at: &usize| notes::kernel_update(self.readings[at - 1].run, self.readings[at].run);
        notes.extend(tracked.series.changes.iter().filter_map(around));
        // Values that were scaled by an earlier reference are no standard for those after an accepted one.
        let accepted = criteria.accepted.map(|accepted| match reference {
            Some(reference) => reference.first,
            None => self.readings.partition_point(|reading| reading.number < accepted).min(self.readings.len() - 1),
        });
        let mut verdict = tracked.judge(&levels, accepted, threshold, early_step.is_some());
        for standard in reference.into_iter().chain(lost_gain) {
            verdict = standard.judge(&tracked, verdict, threshold);
        }
        if self.last.acknowledges_early && self.last.value.is_nan() {
            notes.insert(notes::early_acknowledgements(run));
        }
        let is_left_out = self.readings.last().is_some_and(|kept| kept.number != number);
        tracked.verdict = Some(match self.last.value.is_finite() {
            false if criteria.accepted >= Some(number) => SeriesVerdict::NotWorse,
            false => SeriesVerdict::NoResult,
            true if is_left_out && !verdict.is_worse() => SeriesVerdict::Disturbed,
            true if self.last.is_lower_bound && verdict == SeriesVerdict::NotWorse => SeriesVerdict::LowerBound,
            true => verdict,
        });
        tracked.rules_out_doubling = criteria.accepted >= Some(number) || self.rules_out_doubling(&levels);
        tracked
    }

    /// Returns true if the last reading is less than twice as bad as its reference, or as its level with room for the noise. A
    /// disturbed reading counts, because a busy machine only makes it worse.
    fn rules_out_doubling(&self, levels: &Levels) -> bool {
        let Reading { metric, value, number, pair, is_lower_bound, .. } = self.last;
        let earlier = self.readings.partition_point(|reading| reading.number < number);
        let level = levels.fitted[levels.fitted.len() - 1];
        let is_shown_by_earlier_runs = earlier >= if levels.is_exact { 1 } else { MIN_STEADY }
            && worsening(metric, level, value) * (1.0 + levels.margin) < DOUBLING;
        !is_lower_bound
            && !metric.is_void(value)
            && (is_shown_by_earlier_runs || pair.is_some_and(|pair| pair.rules_out_doubling))
    }
}

/// Returns the index of a large, lasting step for the worse that comes before the noise is known. A first run that is worse than
/// the rest may be an outlier, but a disturbance makes none far better.
///
/// With only one or two earlier runs, a step of 5x is found at once, one of 1.75x in its second run, and one of 1.25x
/// once the series has eight runs.
fn early_step(metric: Metric, values: &[f64]) -> Option<usize> {
    (1..values.len().min(MIN_STEADY)).find(|&at| {
        let (before, after) = values.split_at(at);
        let least = match after.len() {
            1 => CERTAIN_RATIO,
            _ if values.len() < MIN_SETTLED => MIN_REPEATED_STEP,
            _ => MIN_SETTLED_STEP,
        };
        before.iter().all(|&from| from > 0.0 && after.iter().all(|&to| worsening(metric, from, to) >= least))
    })
}

/// Returns the index of a step for the worse from which a machine with several speeds has not come back.
fn lasting_step(metric: Metric, values: &[f64], significance: f64) -> Option<usize> {
    let logs: Vec<f64> = values.iter().map(|&value| worsening(metric, 1.0, value).ln()).collect();
    if logs.len() < MIN_SETTLED || !logs.iter().all(|log| log.is_finite()) {
        return None;
    }
    // Most of the significance is spent on the levels.
    lasting_rise(&logs, significance / 10.0)
}

/// Least ratio of an early step that two runs show, and of one in a series of [`MIN_SETTLED`] runs.
const MIN_REPEATED_STEP: f64 = 1.75;
const MIN_SETTLED_STEP: f64 = 1.25;
/// Runs by which noise may move a change.
const MAX_MISPLACED: usize = 2;
