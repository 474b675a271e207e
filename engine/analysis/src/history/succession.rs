//! Carries verdicts over the end of a series, so that another machine or a renamed point accepts no regression.

use std::collections::BTreeMap;

use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::results::StoredRun;
use quorumbench_harness::results::searched::SEARCHED;

use super::draft::{Criteria, Draft};
use super::levels::MIN_STEADY;
use super::places::{Places, without_host};
use super::readings::Reading;
use super::verdict::{CERTAIN_RATIO, SeriesVerdict, Tracked, is_worse, worsening};
use crate::compare::THRESHOLD;
use crate::lists::{grouped, median};

/// The series of one experiment.
pub(super) struct Succession<'a> {
    pub(super) drafts: &'a [Draft<'a>],
    /// The experiment's runs, with their numbers.
    pub(super) runs: &'a [(usize, &'a StoredRun)],
    pub(super) places: &'a Places<'a>,
    pub(super) criteria: &'a Criteria,
}

impl Succession<'_> {
    /// Turns the verdict on the last run of each series into one on the experiment's newest run. Returns notes.
    pub(super) fn carry_over(&self, all: &mut [Tracked]) -> Vec<String> {
        let successors = self.successors();
        let mut notes: Vec<String> = successors.iter().filter_map(|(&old, &new)| self.inherit(all, old, new)).collect();
        if notes.len() > MAX_NOTES {
            let more = notes.split_off(MAX_NOTES).len();
            notes.push(format!("more series that begin worse than those before them: {more}"));
        }
        let (_, newest) = self.runs[self.runs.len() - 1];
        for (_, siblings) in grouped(0..all.len(), |&index| self.key(index)) {
            let latest = siblings.iter().map(|&index| self.drafts[index].last.number).max();
            for &index in &siblings {
                let (draft, tracked) = (&self.drafts[index], &mut all[index]);
                if tracked.verdict == Some(SeriesVerdict::NoResult) {
                    tracked.absent_from = Some(draft.last.stored());
                }
                if is_as_new(draft.last.run, newest) {
                    continue;
                }
                tracked.has_ended = true;
                let mut witnesses = siblings.iter().chain(successors.get(&index));
                let is_open = tracked.verdict.is_some_and(SeriesVerdict::is_worse)
                    && !witnesses.any(|&witness| self.is_undone(draft, tracked, &self.drafts[witness]));
                if !is_open {
                    let is_missing = latest == Some(draft.last.number) && self.is_expected(draft);
                    tracked.verdict = is_missing.then_some(SeriesVerdict::Missing);
                    tracked.absent_from = self.next_run(draft).map(|(_, run)| Reading { run, ..draft.last }.stored());
                }
            }
        }
        notes
    }

    /// Pairs series that end with those that begin in the next run: of the same point if there is one, and otherwise in the
    /// order of their values, which is the most favourable match.
    fn successors(&self) -> BTreeMap<usize, usize> {
        let mut begun: BTreeMap<_, BTreeMap<_, usize>> = BTreeMap::new();
        for (index, draft) in self.drafts.iter().enumerate() {
            let start = (Some(draft.readings[0].number), draft.last.metric.name);
            begun.entry(start).or_default().insert(self.key(index), index);
        }
        let mut successors = BTreeMap::new();
        let end = |&index: &usize| {
            (self.next_run(&self.drafts[index]).map(|(number, _)| number), self.drafts[index].last.metric.name)
        };
        for (start, mut ended) in grouped(0..self.drafts.len(), end) {
            let Some(mut begun) = begun.remove(&start) else { continue };
            successors.extend(ended.iter().filter_map(|&old| Some((old, begun.remove(&self.key(old))?))));
            ended.retain(|old| !successors.contains_key(old) && !is_searched(self.drafts[*old].last.run));
            let mut begun: Vec<usize> = begun.into_values().collect();
            let badness = |reading: &Reading<'_>| worsening(reading.metric, 1.0, reading.value).to_bits();
            ended.shared_sort_by_key(|&old| badness(&self.drafts[old].last));
            begun.shared_sort_by_key(|&new| badness(&self.drafts[new].readings[0]));
            successors.extend(ended.split_off(ended.len().saturating_sub(begun.len())).into_iter().zip(begun));
        }
        successors
    }

    /// Judges a series by the one before it. Returns a note if it is worse, but its circumstances may explain that.
    ///
    /// The new series is worse if it starts five times worse than the one that it replaces. That does not apply if
    /// faults, links, warm-up or duration changed, or if the same commit moved to another machine.
    fn inherit(&self, all: &mut [Tracked], old: usize, new: usize) -> Option<String> {
        let (before, first) = (self.drafts[old].last, self.drafts[new].readings[0]);
        let metric = first.metric;
        let (reference, level) = (all[old].level(), all[new].level());
        let threshold = self.criteria.threshold(first, 0.0);
        let stays_worse = [first.value, level].iter().all(|&value| is_worse(metric, value, reference, threshold));
        // A series that a changed default has cut has a note already.
        if !stays_worse
            || self.criteria.accepted >= Some(first.number)
            || all[old].series.point == all[new].series.point
        {
            return None;
        }
        let is_only_moved = self.key(old) == self.key(new) && before.run.commit == first.run.commit;
        let is_certain = worsening(metric, reference, first.value) >= CERTAIN_RATIO
            && worsening(metric, reference, self.drafts[new].last.value) >= CERTAIN_RATIO.sqrt();
        let predecessor = all[old].series.place();
        if is_certain && !is_only_moved && self.have_same_conditions(before.number, first.number) {
            all[new].verdict = Some(SeriesVerdict::Worse { reference });
            all[new].predecessor = Some(predecessor);
            return None;
        }
        let series = &all[new].series;
        Some(format!(
            "{} {} begins worse than {predecessor} ended, which is not judged: {} with {}",
            series.place(),
            metric.label(),
            series.shift_text(reference, first.value),
            series.values[0].name()
        ))
    }

    /// Returns whether a later run of another series shows that the regression of an ended one is gone.
    ///
    /// The point must either return to that machine's earlier level, or improve by as much as was lost.
    fn is_undone(&self, ended: &Draft<'_>, tracked: &Tracked, witness: &Draft<'_>) -> bool {
        let readings = &witness.readings;
        let later = readings.partition_point(|reading| reading.number <= ended.last.number);
        let Some(SeriesVerdict::Worse { reference }) = tracked.verdict else { return later < readings.len() };
        let metric = ended.last.metric;
        let began = tracked.culprits().first().map_or(0, |change| change.at);
        let last_good = ended.readings[began.saturating_sub(1)];
        let before = readings.partition_point(|reading| reading.number < last_good.number);
        let during = readings.partition_point(|reading| reading.number < ended.readings[began].number);
        let half = worsening(metric, reference, tracked.level()).sqrt().min(CERTAIN_RATIO);
        let own_good = last_level(&readings[..before]);
        // A machine that never showed the regression cannot show its end.
        if own_good
            .zip(last_level(&readings[during..later]))
            .is_some_and(|(good, bad)| worsening(metric, good, bad) < half)
        {
            return false;
        }
        (later..readings.len()).any(|at| {
            let Reading { run, value, .. } = readings[at];
            let bad = last_level(&readings[during..at.min(later + MIN_STEADY)]);
            // Undoing a further loss on that machine does not undo this one.
            let at_end = readings[later.saturating_sub(1).max(during)].value;
            let bad = bad.map(|bad| if is_worse(metric, bad, at_end, THRESHOLD) { at_end } else { bad });
            let Some(good) = own_good.or(bad.map(|bad| bad * reference / tracked.level())) else { return false };
            let is_same_code = run.commit == ended.last.run.commit && run.commit != last_good.run.commit;
            !is_same_code
                && worsening(metric, good, value) < half
                && !is_worse(metric, value, good, self.criteria.threshold(ended.last, 0.0))
        })
    }

    /// Returns whether the newest run should have a series. Runs that find their own rates need not.
    fn is_expected(&self, draft: &Draft<'_>) -> bool {
        let (number, newest) = self.runs[self.runs.len() - 1];
        self.criteria.accepted <= Some(draft.last.number)
            && self.have_same_conditions(draft.last.number, number)
            && !is_searched(newest)
    }

    fn have_same_conditions(&self, one: usize, other: usize) -> bool {
        without_host(&self.places.of_runs[one]) == without_host(&self.places.of_runs[other])
    }

    /// Returns the run after a series' last, with its number.
    fn next_run(&self, draft: &Draft<'_>) -> Option<(usize, &StoredRun)> {
        self.runs.get(self.runs.partition_point(|&(number, _)| number <= draft.last.number)).copied()
    }

    /// Returns what the series of one point and metric share on all machines.
    fn key(&self, index: usize) -> (&str, Vec<(&String, &String)>) {
        (self.drafts[index].last.metric.name, without_host(&self.drafts[index].point))
    }
}

/// Returns true for the newest run, and for those of other kinds of machines with its commit and its day.
fn is_as_new(run: &StoredRun, newest: &StoredRun) -> bool {
    let day = |run: &StoredRun| run.started().split('T').next().map(str::to_owned);
    let is_beside = !run.commit.is_empty() && run.commit == newest.commit && !run.differences(newest).is_empty();
    std::ptr::eq(run, newest) || is_beside && day(run) == day(newest)
}

fn is_searched(run: &StoredRun) -> bool {
    run.manifest.get(SEARCHED).is_some()
}

/// Returns the median of the last few readings.
fn last_level(readings: &[Reading<'_>]) -> Option<f64> {
    median(&readings.iter().rev().take(MIN_STEADY).map(|reading| reading.value).collect::<Vec<_>>())
}

/// Most series that get a note of their own.
const MAX_NOTES: usize = 4;
