//! Compares two runs: the new one is better, worse, the same, or the difference is inconclusive.
//!
//! Points are matched by their coordinates. For each point and metric, the repetitions are the observations. The new
//! run is worse (or better) if three conditions hold: an exact Mann-Whitney test, corrected over the whole table,
//! finds a difference; the ratio of the medians exceeds the threshold; and the bootstrap interval of the ratio does
//! not contain 1. It is the same if the interval lies within the threshold. Everything else is inconclusive, with an
//! estimate of the repetitions needed. A repetition that answered no command ranks behind all others, and a run with
//! only such repetitions is worse than any that answered. A `Disturbance` of the machine raises the threshold by
//! what it can explain; rows within that are doubtful, and no regression.
//!
//! Counts of instructions have a threshold of at most 1 %, and need no repetitions unless they vary.
//!
//! Repetitions of interleaved runs are pairs, and judged by the signed-rank test and the median of their ratios. So
//! changes of the machine that affect both sides of a pair cancel out.
//!
//! ```
//! use quorumbench_analysis::compare::{ComparisonVerdict, Design, judge};
//! use quorumbench_config::spec::metrics::Metric;
//!
//! let p99 = Metric::named("p99").expect("there is one");
//! let before = [100.0, 101.0, 102.0, 103.0, 104.0, 105.0];
//! let after = before.map(|time| time * 1.2);
//! let judged = judge(Design::Samples, &[(p99, &before, &after)], 0.05);
//! assert_eq!(judged[0].verdict, ComparisonVerdict::Worse);
//! assert!(judged[0].interval[0] > 1.1);
//! ```

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Scale;
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{Coordinates, StoredRun, WORLD};

use crate::curves::TWO_STEPS;
use crate::defaults::Defaults;
use crate::lists::{bounds, listed};
use crate::max_throughput_of_runs::{HIGHEST_RATE, MaxThroughputs};
use crate::points::amount;
use crate::thresholds::Threshold;

pub mod cli;
mod curves;
mod disturbance;
mod failures;
pub mod gate;
mod incomparable;
mod interleave;
pub mod judgement;
pub(crate) mod lower_bounds;
mod markdown;
mod matching;
mod settings;
pub mod statistics;
mod verdict;
mod warnings;
pub(super) mod words;

use curves::{CurvePair, at_shared_rates};
pub(crate) use disturbance::{Disturbance, DisturbanceKind};
pub use failures::CRASHED;
pub(crate) use failures::{failed_share, share_metric};
pub(crate) use incomparable::Incomparable;
pub use interleave::{Build, INTERLEAVED, InterleaveFailure, UntilKnown, interleave_rates, store_failure, wait};
pub use interleave::{InterleaveError, Interleaving, SIDES, end_with_conductor, interleave};
pub(crate) use matching::gated_value;
use matching::{
    Axes, Pair, Sample, apart, circumstances, design, lost, only, other_defaults, other_leaders, other_origins, pairs,
    stand_ins, voids,
};
use quorumbench_config::spec::metrics::Metric;
use settings::{Difference, disjoint};
pub(crate) use settings::{differences as changed_settings, set_described_defaults_aside};
use statistics::{ALPHA, benjamini_hochberg, detectable_change, median, observations_needed};
pub use statistics::{Design, least_observations};
pub use verdict::ComparisonVerdict;
pub(crate) use verdict::Judged;

/// Comparison of two runs, point by point.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// Metrics of each point that both runs have, in the order of the points; then the failures of measured programs.
    pub rows: Vec<ComparisonRow>,
    /// Relation between the repetitions of both runs.
    pub design: Design,
    /// Notes that put the comparison in doubt or explain it.
    pub notes: Vec<String>,
}

/// Comparison of one metric at one point.
#[derive(Clone, Debug)]
pub struct ComparisonRow {
    /// Coordinates in which the runs' points differ.
    pub point: Coordinates,
    /// Compared metric.
    pub metric: Metric,
    /// Number of repetitions in the base run and in the new one.
    pub repetitions: [usize; 2],
    /// Metrics and verdict.
    pub judged: Judged,
    /// True if a repetition on either side is unfit as a reference, or the machine was disturbed.
    pub doubtful: bool,
    /// Codes of the warnings, losses and violations that put the metric in doubt, and `changed_default` if a default of the program
    /// can explain the row's change. With that, the row has no verdict. `lower_bound_in_base` and `lower_bound_in_new` mark
    /// a value that is only a lower bound.
    pub warned: BTreeSet<String>,
    /// Disturbances of the machine that can explain as large a change. If there are any, the row has no verdict.
    pub disturbances: Vec<Disturbance>,
}

impl ComparisonRow {
    /// Returns the verdict, unless the machine was disturbed or a default changed.
    pub fn verdict(&self) -> Option<ComparisonVerdict> {
        Some(self.judged.verdict).filter(|_| self.disturbances.is_empty() && !self.warned.contains(CHANGED_DEFAULT))
    }

    /// Returns true if the row has a verdict other than inconclusive.
    pub fn is_decided(&self) -> bool {
        !matches!(self.verdict(), None | Some(ComparisonVerdict::Inconclusive { .. }))
    }

    /// Records which of the base's value and the new one are lower bounds, and keeps only a verdict that any larger value would
    /// have too.
    pub(super) fn mark_lower_bounds(&mut self, [base, new]: [bool; 2]) {
        for (code, is_bound) in LOWER_BOUNDS.into_iter().zip([base, new]) {
            if is_bound {
                self.warned.insert(code.into());
                self.doubtful = true;
            }
        }
        let stands = match self.judged.verdict {
            ComparisonVerdict::Worse => !base || self.metric.is_void(self.judged.new),
            ComparisonVerdict::Better => !new || self.metric.is_void(self.judged.base),
            ComparisonVerdict::Same => !base && !new,
            // More repetitions can still show that a lower bound exceeds an exact value.
            ComparisonVerdict::Inconclusive { .. } if self.judged.new > self.judged.base => !base,
            ComparisonVerdict::Inconclusive { .. } => !new,
        };
        if !stands {
            self.judged.verdict = ComparisonVerdict::Inconclusive { needs: 0 };
            self.judged.detectable = f64::INFINITY;
        }
    }

    /// Returns whether the base's value and the new one are lower bounds.
    pub(crate) fn lower_bounds(&self) -> [bool; 2] {
        LOWER_BOUNDS.map(|code| self.warned.contains(code))
    }
}

const CHANGED_DEFAULT: &str = "changed_default";
const LOWER_BOUNDS: [&str; 2] = ["lower_bound_in_base", "lower_bound_in_new"];

/// Metrics to compare, and the strictness of the comparison.
#[derive(Clone, Debug)]
pub struct Terms {
    /// Metrics to compare.
    pub metrics: Vec<Metric>,
    /// The largest deviations of a ratio from 1 that do not matter, where those are not the default.
    pub thresholds: Vec<Threshold>,
    /// True to compare runs of different machines or builds.
    pub across_hosts: bool,
    /// True to accept a new run that lacks points or metrics of the base.
    pub partial: bool,
}

impl Terms {
    fn threshold(&self, run: &StoredRun, point: &Coordinates, metric: Metric) -> f64 {
        let usual = if metric.is_counted() { COUNTED_THRESHOLD } else { THRESHOLD };
        Threshold::of(&self.thresholds, run.name(), point, metric).unwrap_or(usual)
    }
}

impl Comparison {
    /// Compares all points that both runs have.
    ///
    /// # Errors
    /// `Incomparable` if the runs do not compare on these terms.
    pub fn of(base: &StoredRun, new: &StoredRun, terms: &Terms) -> Result<Self, Incomparable> {
        let mut comparison = Self::under(base, new, terms, false)?;
        comparison.notes.splice(0..0, settings::differences([base, new]).iter().map(Difference::note));
        Ok(comparison)
    }

    /// Compares as [`of`](Self::of) does. If `is_one_program`, no default can have changed.
    fn under(base: &StoredRun, new: &StoredRun, terms: &Terms, is_one_program: bool) -> Result<Self, Incomparable> {
        let metrics = &terms.metrics;
        let mut notes = circumstances(base, new);
        notes.extend(check_origins(base, new, terms)?);
        let mut runs = [base.clone(), new.clone()];
        set_described_defaults_aside(&mut runs);
        let defaults = Defaults::align(&mut runs);
        settings::set_systems_aside(&mut runs);
        let [base, new] = &runs;
        let axes = Axes::of(base, new, &mut notes)?;
        let shown: BTreeSet<&str> =
            axes.shared.iter().copied().filter(|axis| base.varies(axis) || new.varies(axis)).collect();
        let design = design(base, new, &mut notes);
        let max_throughputs = runs.each_ref().map(MaxThroughputs::of);
        let mut curves = CurvePair::all(&max_throughputs, &axes);
        let [base, new] = &at_shared_rates(&runs, &max_throughputs, &curves, &axes);
        curves.retain(|_| !metrics.iter().all(|metric| metric.is_counted()));
        let mut pairs = pairs(base, new, &axes, &mut notes);
        // The bits of a positive number are ordered like the number.
        let order = |(axis, value): (String, String)| (axis, amount(&value).map(f64::to_bits), value);
        pairs.shared_sort_by_cached_key(|pair| only(pair.point, &shown).into_iter().map(order).collect::<Vec<_>>());
        notes.extend(voids(&pairs));
        notes.extend(other_leaders(&pairs));
        notes.extend(stand_ins(&pairs, metrics));
        let mut samples: Vec<Sample<'_>> = curves.iter().map(CurvePair::sample).collect();
        samples.extend(pairs.iter().flat_map(|pair| pair.samples(metrics, design)));
        let matched = Matched { base, new, terms, design, shown, curves: &curves, pairs: &pairs, samples };
        notes.extend(matched.check_overlap(&axes)?);

        let (mut rows, note_on_disturbances) = matched.rows();
        if !is_one_program {
            notes.extend(doubt_by_defaults(&mut rows, &matched.samples, &defaults, [base, new]));
        }
        notes.extend(warnings::apply(&mut rows, &matched.samples, new.manifest.get(SEARCHED).is_some()));
        notes.extend(note_on_disturbances);
        notes.extend(failures::merge(matched.failed_rows(), &mut rows));
        notes.extend(disturbed(&rows, design));
        notes.extend(bounded(&rows));
        Ok(Self { rows, design, notes })
    }

    /// Returns true if any metric got worse by more than the disturbances of the machine can explain.
    pub fn has_regressed(&self) -> bool {
        self.rows.iter().any(|row| row.verdict() == Some(ComparisonVerdict::Worse))
    }

    /// Returns true if any row is undecided, because of too few repetitions for the noise, or a disturbed machine.
    pub(crate) fn is_inconclusive(&self) -> bool {
        !self.rows.iter().all(ComparisonRow::is_decided)
    }
}

/// Refuses an empty run, and runs of different machines or builds. Returns a note if the terms allow the latter.
fn check_origins(base: &StoredRun, new: &StoredRun, terms: &Terms) -> Result<Option<String>, Incomparable> {
    let differences = other_origins(base, new, &terms.metrics);
    if !differences.is_empty() && !terms.across_hosts {
        return Err(Incomparable::Fingerprint(differences));
    }
    if let Some((name, _)) = [("base", base), ("new", new)].iter().find(|(_, run)| run.points.is_empty()) {
        return Err(Incomparable::Empty(name));
    }
    let what = listed(&differences, |(what, _)| what.clone(), ", ");
    Ok((!differences.is_empty()).then(|| format!("across hosts: the runs differ in {what}")))
}

/// The curves and points that two runs have in common.
struct Matched<'a> {
    base: &'a StoredRun,
    new: &'a StoredRun,
    terms: &'a Terms,
    design: Design,
    /// The axes that name a row.
    shown: BTreeSet<&'a str>,
    curves: &'a [CurvePair<'a>],
    pairs: &'a [Pair<'a>],
    /// A sample for each curve, and then one for each metric of each pair.
    samples: Vec<Sample<'a>>,
}

impl Matched<'_> {
    /// Refuses runs that have too little in common. Returns a note if the terms allow the new run to lack results.
    fn check_overlap(&self, axes: &Axes<'_>) -> Result<Option<String>, Incomparable> {
        if let Some(worlds) = disjoint([self.base, self.new], WORLD) {
            return Err(Incomparable::Worlds(worlds.map(|names| names.join(" and "))));
        }
        let lost = lost(self.base, self.new, self.pairs, &self.terms.metrics);
        if !lost.is_empty() && self.pairs.len() + self.curves.len() > 0 {
            if !self.terms.partial || self.samples.is_empty() {
                return Err(Incomparable::Lost(lost));
            }
            return Ok(Some(format!("the new run lacks {}", lost.join(", "))));
        }
        if self.samples.is_empty() {
            let apart = apart(self.base, self.new, &axes.shared);
            let is_apart = self.pairs.is_empty() && !apart.is_empty();
            return Err(if is_apart { Incomparable::NoSharedPoint(apart) } else { Incomparable::NothingInCommon });
        }
        Ok(None)
    }

    /// Returns a row for each sample, and a note if some changed more than a disturbance of the machine explains.
    fn rows(&self) -> (Vec<ComparisonRow>, Option<String>) {
        let on_virtual_machine = |run: &StoredRun| run.manifest.pointer("/host/virtual_machine") == Some(&true.into());
        let drifts = self.design == Design::Samples && [self.base, self.new].into_iter().any(on_virtual_machine);
        let mut rows = Vec::new();
        let mut beyond_doubt = 0;
        for (sample, mut judged) in self.samples.iter().zip(self.judgements()) {
            let found = sample.disturbances(&judged, self.design, drifts);
            let was_disturbed = found.iter().any(|each| each.kind != DisturbanceKind::Drift);
            let disturbances = disturbance::doubts(found, sample.metric, &mut judged, self.threshold(sample));
            beyond_doubt += usize::from(was_disturbed && disturbances.is_empty());
            rows.push(self.row(sample, judged, disturbances));
        }
        let all = rows.len();
        let note =
            format!("the machine was disturbed, but {beyond_doubt} of {all} rows changed more than that explains");
        (rows, (beyond_doubt > 0).then_some(note))
    }

    /// Judges each sample. The tests of counts and those of measurements are corrected separately.
    fn judgements(&self) -> Vec<Judged> {
        let (counted, measured): (Vec<_>, Vec<_>) =
            self.samples[self.curves.len()..].iter().partition(|sample| sample.metric.is_counted());
        let judge_all = |samples: Vec<&Sample<'_>>| {
            let values: Vec<_> = samples.iter().map(|it| (it.metric, &it.base[..], &it.new[..])).collect();
            judge_each(self.design, &values, &|index| self.threshold(samples[index])).into_iter()
        };
        let mut of_counted = judge_all(counted);
        let curves = self.curves.iter().zip(&self.samples);
        let of_max_throughputs = curves.map(|(curve, sample)| judge_max_throughputs(curve, self.threshold(sample)));
        let mut of_measured = of_max_throughputs.chain(judge_all(measured));
        let next =
            |sample: &Sample<'_>| if sample.metric.is_counted() { of_counted.next() } else { of_measured.next() };
        self.samples.iter().map(next).map(|judged| judged.expect("every row has a judgement")).collect()
    }

    fn threshold(&self, sample: &Sample<'_>) -> f64 {
        self.terms.threshold(self.new, sample.pair.point, sample.metric)
    }

    fn row(&self, sample: &Sample<'_>, mut judged: Judged, disturbances: Vec<Disturbance>) -> ComparisonRow {
        // Two measured times can fall into one bucket of a histogram by chance.
        let is_one_time = sample.pair.is_real() && sample.metric.scale == Scale::Time && sample.new.len() == 1;
        if is_one_time && judged.verdict == ComparisonVerdict::Same {
            judged.verdict = ComparisonVerdict::Inconclusive { needs: least_observations(self.design, 1) };
        }
        let warned = sample.pair.warned(sample.metric);
        let mut row = ComparisonRow {
            point: only(sample.pair.point, &self.shown),
            metric: sample.metric,
            repetitions: [sample.base.len(), sample.new.len()],
            judged,
            doubtful: !warned.is_empty() || !disturbances.is_empty(),
            warned,
            disturbances,
        };
        let sides = [(self.base, sample.pair.base), (self.new, sample.pair.new)];
        row.mark_lower_bounds(sides.map(|(run, lines)| lower_bounds::is_lower_bound(run, sample.metric, lines)));
        row
    }

    /// Returns a row for each point at which a measured program or a system failed commands.
    fn failed_rows(&self) -> Vec<ComparisonRow> {
        let row =
            |pair: &Pair<'_>| failures::row(pair, only(pair.point, &self.shown), self.new, self.design, self.terms);
        self.pairs.iter().filter_map(row).collect()
    }
}

/// Takes the verdict from the rows whose change a default can explain. Returns a note for each default.
fn doubt_by_defaults(
    rows: &mut [ComparisonRow],
    samples: &[Sample<'_>],
    defaults: &Defaults,
    runs: [&StoredRun; 2],
) -> Vec<String> {
    let changed: Vec<_> =
        samples.iter().map(|Sample { pair, .. }| defaults.changed(runs, [&pair.base[0], &pair.new[0]])).collect();
    for (row, changed) in rows.iter_mut().zip(&changed) {
        if !changed.is_empty() && matches!(row.judged.verdict, ComparisonVerdict::Worse | ComparisonVerdict::Better) {
            row.doubtful = true;
            row.warned.insert(CHANGED_DEFAULT.into());
        }
    }
    other_defaults(&changed)
}

/// Returns a note for each kind of disturbance, with the number of rows that it makes doubtful.
fn disturbed(rows: &[ComparisonRow], design: Design) -> Vec<String> {
    let remedy = if design == Design::Pairs { "measure again" } else { "use run --interleave" };
    let say = |kind: DisturbanceKind| {
        let all = rows.iter().flat_map(|row| &row.disturbances).filter(|each| each.kind == kind);
        let all: Vec<Disturbance> = all.copied().collect();
        let together = Disturbance::together(&all)?;
        let (doubtful, of) = (all.len(), rows.len());
        Some(format!("{together}: {doubtful} of {of} rows are doubtful; {remedy} to decide them"))
    };
    DisturbanceKind::ALL.into_iter().filter_map(say).collect()
}

/// Returns a note with the number of rows that have a lower bound.
fn bounded(rows: &[ComparisonRow]) -> Option<String> {
    let bounded = rows.iter().filter(|row| row.lower_bounds().contains(&true)).count();
    (bounded > 0).then(|| {
        format!(
            "{bounded} of {} rows have a lower bound, because the run or its clients gave up waiting: it differs only from a \
             value below it",
            rows.len()
        )
    })
}

/// Threshold of measured metrics, unless another is given.
pub(super) const THRESHOLD: f64 = 0.05;
/// Threshold of counts of instructions, unless another is given.
pub(crate) const COUNTED_THRESHOLD: f64 = 0.01;

/// Judges samples together. Each has a metric, and its values in the base run and in the new one.
///
/// # Panics
/// If a sample is empty.
pub fn judge(design: Design, samples: &[(Metric, &[f64], &[f64])], threshold: f64) -> Vec<Judged> {
    judge_each(design, samples, &|_| threshold)
}

/// Judges samples together, each against the threshold for its index.
fn judge_each(design: Design, samples: &[(Metric, &[f64], &[f64])], threshold: &dyn Fn(usize) -> f64) -> Vec<Judged> {
    let ps: Vec<f64> = samples.iter().map(|(_, base, new)| design.p(base, new)).collect();
    let corrected = benjamini_hochberg(&ps);
    let judge = |(index, p): (usize, f64)| {
        let ((metric, base, new), threshold) = (samples[index], threshold(index));
        if metric.is_counted() && is_exact(base) && is_exact(new) {
            return judge_exact(median(base), median(new), threshold);
        }
        let (ratio, interval) = design.ratio(base, new);
        let (fewer, tests) = (base.len().min(new.len()), samples.len());
        let differs = p < ALPHA && !(interval[0] <= 1.0 && 1.0 <= interval[1]) && (ratio - 1.0).abs() > threshold;
        let is_void = |values: &[f64]| values.iter().all(|&value| metric.is_void(value));
        let verdict = if is_void(base) != is_void(new) {
            if is_void(new) { ComparisonVerdict::Worse } else { ComparisonVerdict::Better }
        } else if differs {
            if (ratio > 1.0) == metric.more_is_better { ComparisonVerdict::Better } else { ComparisonVerdict::Worse }
        } else if says_the_same(base, new, interval, threshold) {
            ComparisonVerdict::Same
        } else {
            ComparisonVerdict::Inconclusive { needs: observations_needed(design, fewer, interval, threshold, tests) }
        };
        let detectable = detectable_change(design, fewer, interval, threshold, tests);
        Judged { base: median(base), new: median(new), ratio, interval, p, verdict, detectable }
    };
    corrected.into_iter().enumerate().map(judge).collect()
}

/// Judges the max throughputs of a curve by the windows that measure them, if both runs have many. Otherwise they differ if they are two steps
/// apart, and the ranges of their repetitions do not meet.
fn judge_max_throughputs(curve: &CurvePair<'_>, threshold: f64) -> Judged {
    if let Some([base, new]) = curve.windows() {
        return judge(Design::Samples, &[(HIGHEST_RATE, base, new)], threshold)[0];
    }
    let ([base, new], ratio) = (curve.max_throughputs, curve.ratio());
    let [[least, most], [low, high]] =
        curve.max_throughputs.map(|max_throughput| bounds(max_throughput.rates.iter().copied()));
    let verdict = match () {
        () if (TWO_STEPS.recip()..TWO_STEPS).contains(&ratio) || (ratio - 1.0).abs() <= threshold => {
            ComparisonVerdict::Same
        }
        () if curve.is_lower(1) && high < least => ComparisonVerdict::Worse,
        () if curve.is_lower(0) && most < low => ComparisonVerdict::Better,
        () => ComparisonVerdict::Inconclusive { needs: 2 * base.rates.len().max(new.rates.len()) },
    };
    let interval = [statistics::ratio(most, low), statistics::ratio(least, high)];
    Judged {
        base: base.rate,
        new: new.rate,
        ratio,
        interval,
        p: f64::NAN,
        verdict,
        detectable: threshold.max(TWO_STEPS - 1.0),
    }
}

/// Returns true if repeated counts agree so well that no test is needed.
pub fn is_exact(counts: &[f64]) -> bool {
    let [low, high] = bounds(counts.iter().copied());
    high <= low * (1.0 + MAX_EXACT_SPREAD)
}

const MAX_EXACT_SPREAD: f64 = 0.001;

/// Judges two counts that a repetition would not change.
fn judge_exact(base: f64, new: f64, threshold: f64) -> Judged {
    let ratio = statistics::ratio(base, new);
    let detectable = threshold.max(MAX_EXACT_SPREAD);
    let verdict = match ratio - 1.0 {
        change if change > detectable => ComparisonVerdict::Worse,
        change if change < -detectable => ComparisonVerdict::Better,
        _ => ComparisonVerdict::Same,
    };
    Judged { base, new, ratio, interval: [ratio; 2], p: f64::NAN, verdict, detectable }
}

/// Returns true if the difference is known to be within the threshold. With fewer than five observations, the
/// interval is too narrow to prove it. Values that are equal, all or repetition by repetition, were simulated.
fn says_the_same(base: &[f64], new: &[f64], interval: [f64; 2], threshold: f64) -> bool {
    let alike = base.iter().chain(new).all(|value| value.total_cmp(&base[0]).is_eq());
    let is_replay = base.iter().map(|value| value.to_bits()).eq(new.iter().map(|value| value.to_bits()));
    let within = interval[0] >= 1.0 - threshold && interval[1] <= 1.0 + threshold;
    alike || is_replay || within && base.len().min(new.len()) >= FEWEST_FOR_AN_INTERVAL
}

/// Fewest observations for a reliable interval. With three, a bootstrap's 95 % interval contains the true value only
/// about nine times in ten.
const FEWEST_FOR_AN_INTERVAL: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_is_the_same_however_wide_its_interval() {
        let (base, wide) = ([10.0, 20.0, 40.0], [0.25, 4.0]);
        assert!(says_the_same(&base, &base, wide, 0.05));
        assert!(!says_the_same(&base, &[40.0, 20.0, 10.0], wide, 0.05), "the same values in another order");
        assert!(!says_the_same(&base, &base[..2], wide, 0.05), "a repetition is missing");
    }
}
