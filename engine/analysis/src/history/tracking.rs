//! Sorts the values of many runs into series, finds their changes, and judges the newest run of each experiment.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_harness::results::{StoredRun, counter_of};
use quorumbench_machines::host::fingerprint::CARGO_PROFILE;

use super::changes::{clusters, steps};
use super::draft::{Criteria, Draft};
use super::levels::{Levels, Samples, levels};
use super::places::{Places, of_counts, of_ratios, other_profiles};
use super::readings::{Pair, Reading, readings, void_early_acknowledgements};
use super::succession::Succession;
use super::verdict::{SeriesVerdict, Tracked};
use super::{notes, reference};
use crate::compare::{COUNTED_THRESHOLD, changed_settings, set_described_defaults_aside};
use crate::defaults::Defaults;
use crate::lists::grouped;
use crate::max_throughput_of_runs::MaxThroughputs;
use crate::safety;
use crate::verdict::{FailOn, Failure, Verdict};

/// The series of some runs.
#[derive(Clone, Debug)]
pub(crate) struct Tracking {
    /// Sorted by experiment and point. Each has at least two values or a reference, is worse, or is missing.
    pub(crate) series: Vec<Tracked>,
    /// Number of series that begin with a newest run.
    pub(crate) begun: usize,
    pub(crate) notes: Vec<String>,
    /// The commit that the next run should be measured against.
    pub(super) reference_commit: Option<String>,
    /// The verdict on the safety of each experiment's newest run, and of its reference.
    pub(super) safety: Verdict,
    /// True if any series of the newest run has earlier runs or a reference to judge it by.
    pub(super) has_evidence: bool,
}

impl Tracking {
    /// Tracks `runs`, which are sorted from the oldest to the newest.
    pub(crate) fn of(mut runs: Vec<StoredRun>, criteria: &Criteria, mut notes: Vec<String>) -> Self {
        // The points of a run and of its base must get the same coordinates.
        let (numbers, bases): (Vec<usize>, Vec<StoredRun>) =
            reference::bases(&runs, criteria.across_hosts, &mut notes).into_iter().unzip();
        runs.extend(bases);
        set_described_defaults_aside(&mut runs);
        let defaults = Defaults::align(&mut runs);
        let bases = runs.split_off(runs.len() - numbers.len());
        let bases: BTreeMap<usize, StoredRun> = numbers.into_iter().zip(bases).insert_all();
        let safety = safety_of_newest(&runs, &bases);
        let max_throughputs: Vec<MaxThroughputs> = runs.iter().map(MaxThroughputs::of).collect();
        runs.iter_mut()
            .zip(&max_throughputs)
            .for_each(|(run, max_throughputs)| run.points.retain(|point, _| !max_throughputs.is_past(point)));
        notes.extend(runs.iter().filter_map(notes::came_to_nothing));
        notes.extend(notes::doubts(&runs));
        let experiments: BTreeMap<_, _> =
            grouped(runs.iter().enumerate(), |(_, run)| run.name()).into_iter().insert_all();
        let (mut series, mut later_notes) = (Vec::new(), BTreeSet::new());
        let (mut alone, mut begun) = (0, 0);
        let places = Places::of(&runs, criteria.across_hosts);
        for (name, drafts) in
            grouped(drafts(&runs, &bases, &max_throughputs, &places, criteria), |draft| draft.last.run.name())
        {
            let (found, begun_before) = (levels_of(&drafts, criteria), begun);
            let parts = drafts.into_iter().zip(&found);
            let parts: Vec<Draft<'_>> =
                parts.flat_map(|(draft, levels)| draft.cut_at_defaults(levels, &defaults, &mut later_notes)).collect();
            let found = if parts.len() > found.len() { levels_of(&parts, criteria) } else { found };
            let judged =
                parts.iter().zip(found).map(|(draft, levels)| draft.tracked(levels, criteria, &mut later_notes));
            let mut judged: Vec<Tracked> = judged.collect();
            let succession = Succession { drafts: &parts, runs: &experiments[name], places: &places, criteria };
            later_notes.extend(succession.carry_over(&mut judged));
            if let Some((newest, _)) = experiments[name].last()
                && let Some(base) = bases.get(newest)
            {
                let lasts: Vec<Reading<'_>> =
                    parts.iter().map(|draft| draft.last).filter(|last| last.number == *newest).collect();
                later_notes.extend(notes::of_reference(base, &lasts));
            }
            later_notes.extend(notes::other_profile(&experiments[name]));
            for tracked in judged {
                let is_finding =
                    tracked.verdict.is_some_and(|verdict| verdict.is_worse() || verdict == SeriesVerdict::Missing);
                if tracked.series.values.len() > 1 || is_finding || tracked.has_evidence() {
                    series.push(tracked);
                } else {
                    alone += 1;
                    begun += usize::from(tracked.verdict.is_some());
                }
            }
            if let [.., (_, before), (_, newest)] = experiments[name][..]
                && begun > begun_before
            {
                let changes = changed_settings([before, newest]);
                let note = |change: String| format!("the newest run of {name} begins a new series: {change}");
                later_notes.extend(changes.iter().map(|change| note(change.change_text())));
            }
        }
        notes.extend((alone > 0).then(|| format!("series with one run so far: {alone}")));
        notes.extend(later_notes);
        let newest = runs.last().map(StoredRun::name);
        let has_evidence = series.iter().any(|each| Some(&*each.series.name) == newest && each.has_evidence());
        let reference_commit = reference::next_commit(&runs, &bases, criteria.accepted);
        Self { series, begun, notes, reference_commit, safety, has_evidence }
    }

    /// Judges the newest run as a whole. A series with too few runs is left out, as `compare` leaves out a point that the base lacks.
    pub(crate) fn verdict(&self, fail_on: FailOn) -> Verdict {
        if self.has_regressed() {
            return Verdict::failed(Failure::Regression, "the newest run is worse");
        }
        let open = self.series.iter().filter(|each| each.lacks_evidence()).count();
        self.safety.clone().and(if open > 0 {
            Verdict::undecided(format!("in {open} series, the newest run cannot rule out a value twice as bad"))
        } else if !self.has_evidence {
            Verdict::undecided("the newest run needs three earlier runs of its kind, or a reference")
        } else if fail_on == FailOn::Inconclusive && self.is_inconclusive() {
            Verdict::undecided("--fail-on inconclusive needs every series to be steady")
        } else {
            Verdict::Passed
        })
    }

    /// Returns the series of the newest runs with their verdicts, the most important first.
    pub(crate) fn judged(&self) -> Vec<(&Tracked, SeriesVerdict)> {
        let mut judged: Vec<_> = self.series.iter().filter_map(|each| Some((each, each.verdict?))).collect();
        judged.shared_sort_by_key(|(each, verdict)| {
            (!verdict.is_worse(), !verdict.is_inconclusive(), each.changes.is_empty())
        });
        judged
    }

    pub(crate) fn has_regressed(&self) -> bool {
        self.series.iter().filter_map(|each| each.verdict).any(SeriesVerdict::is_worse)
    }

    pub(crate) fn is_inconclusive(&self) -> bool {
        let judged = self.judged();
        self.begun > 0 || judged.is_empty() || judged.iter().any(|(_, verdict)| verdict.is_inconclusive())
    }
}

fn safety_of_newest(runs: &[StoredRun], bases: &BTreeMap<usize, StoredRun>) -> Verdict {
    let mut names = BTreeSet::new();
    let mut verdict = Verdict::Passed;
    for (number, run) in runs.iter().enumerate().rev().filter(|(_, run)| names.insert(run.name())) {
        let own = safety::of_build(run).and(safety::of_program(run));
        verdict = verdict.and(own.of(&format!("the newest run of {}", run.name())));
        if let Some(base) = bases.get(&number) {
            verdict = verdict.and(safety::of_build(base).of(&format!("the reference of {}", run.name())));
        }
    }
    verdict
}

/// Returns the series, sorted by experiment, point and metric.
fn drafts<'a>(
    runs: &'a [StoredRun],
    bases: &'a BTreeMap<usize, StoredRun>,
    max_throughputs: &'a [MaxThroughputs],
    places: &Places<'_>,
    criteria: &Criteria,
) -> Vec<Draft<'a>> {
    let mut all: BTreeMap<_, Vec<Reading<'_>>> = BTreeMap::new();
    let mut last_measured = BTreeMap::new();
    let profiles = other_profiles(runs);
    for (number, ((run, place), max_throughputs)) in runs.iter().zip(&places.of_runs).zip(max_throughputs).enumerate() {
        last_measured.insert((run.name(), &run.commit), number);
        for (index, &metric) in criteria.metrics.iter().enumerate() {
            for (point, mut reading) in readings(run, number, max_throughputs, metric) {
                let mut shown = places.shown(run, place, point);
                if let Some(base) = bases.get(&number) {
                    reading.pair =
                        Pair::of(&reading, point, base, last_measured.get(&(run.name(), &base.commit)).copied());
                }
                if reading.pair.is_some() {
                    shown = of_ratios(shown);
                }
                // These series span all machines, so the machine's name does not tell their builds apart.
                if let Some(profile) = profiles[number]
                    && (reading.pair.is_some() || metric.is_counted())
                    && !criteria.across_hosts
                {
                    shown.insert(CARGO_PROFILE.to_owned(), profile.clone());
                }
                let counter = counter_of(reading.line).filter(|_| metric.is_counted());
                let shown = counter.into_iter().fold(shown, of_counts);
                all.entry((run.name(), shown, index, reading.metric.name)).or_default().push(reading);
            }
        }
    }
    // A downtime that no run lists needs no series.
    all.retain(|_, readings| readings.iter().any(|reading| reading.is_listed));
    all.values_mut().for_each(|readings| void_early_acknowledgements(readings, criteria.accepted));
    all.into_iter().filter_map(|((_, point, ..), readings)| Draft::new(point, readings)).collect()
}

fn levels_of(drafts: &[Draft<'_>], criteria: &Criteria) -> Vec<Levels> {
    let noisy: Vec<Samples> = drafts.iter().filter(|draft| !draft.is_exact()).map(Draft::samples).collect();
    let mut of_noisy = levels(&noisy, criteria.significance).into_iter();
    let of_draft = |draft: &Draft<'_>| {
        if !draft.is_exact() {
            return of_noisy.next().expect("each series has levels");
        }
        let values = draft.samples().values;
        let least = COUNTED_THRESHOLD.min(criteria.threshold(draft.last, 0.0));
        Levels::exact(&values, clusters(&steps(&values, least), values.len()))
    };
    drafts.iter().map(of_draft).collect()
}
