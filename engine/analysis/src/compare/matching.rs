//! Matches the points, repetitions and metrics of two runs, and finds those without a counterpart.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::ThreadsName;
use quorumbench_config::spec::metrics::{Metric, ResultKind, Unit, void};
use quorumbench_config::text::time_text;
use quorumbench_harness::diagnosis::doubts::doubts;
use quorumbench_harness::diagnosis::warnings::BUSY_MACHINE;
use quorumbench_harness::results::{Coordinates, Leaders, StoredRun, THREADS, WORLD, counter_of, default_of};
use quorumbench_machines::host::fingerprint::CARGO_PROFILE;
use serde::Deserialize;
use serde_json::Value as Json;

use super::interleave::INTERLEAVED;
use super::settings::disjoint;
use super::{Design, Disturbance, DisturbanceKind, Incomparable, Judged};
use crate::defaults::{ChangedDefault, QUINNS_BBR, has_quinns_bbr};
use crate::lists::{grouped, median};

/// The ratio up to which trials count as equally long.
const MAX_LENGTH_RATIO: f64 = 1.03;
/// The bytes of a trial, which stand in where a run did not measure the cost of a trade-off.
const SENT_BYTES: &str = "sent-bytes";

/// Repetitions of a point in both runs.
pub(super) struct Pair<'a> {
    pub(super) point: &'a Coordinates,
    pub(super) base: &'a [Json],
    pub(super) new: &'a [Json],
}

/// Values of a metric on both sides of a pair.
pub(super) struct Sample<'a> {
    pub(super) pair: &'a Pair<'a>,
    pub(super) metric: Metric,
    pub(super) base: Vec<f64>,
    pub(super) new: Vec<f64>,
}

impl Sample<'_> {
    /// Finds the disturbances that can change this metric. `drifts` is true for separate runs on a virtual machine.
    pub(super) fn disturbances(&self, judged: &Judged, design: Design, drifts: bool) -> Vec<Disturbance> {
        let sides = [judged.base, judged.new];
        // A disturbance cannot explain that only one side answered nothing.
        if self.metric.is_count() || self.metric.is_void(sides[0]) != self.metric.is_void(sides[1]) {
            return Vec::new();
        }
        let found = DisturbanceKind::ALL.into_iter().filter_map(|kind| Disturbance::find(kind, self.pair, design));
        let drifts = drifts && self.pair.is_real() && self.metric.unit != Unit::Number;
        found.chain(drifts.then_some(Disturbance { kind: DisturbanceKind::Drift, sides })).collect()
    }
}

impl<'a> Pair<'a> {
    pub(super) fn samples(&'a self, metrics: &[Metric], design: Design) -> Vec<Sample<'a>> {
        let sample = |&metric: &Metric| {
            self.base.iter().chain(self.new).find_map(|line| metric.rank_value(line))?;
            let [base, new] = self.values(design, &|line| gated_value(metric, line));
            // Results of commands have no metrics of epidemics, and vice versa.
            (!base.is_empty() && !new.is_empty()).then_some(Sample { pair: self, metric, base, new })
        };
        let differs =
            |axis: &str| self.base.iter().zip(self.new).any(|(base, new)| base["axes"][axis] != new["axes"][axis]);
        let compares = |metric: &&Metric| {
            (!metric.is_counted() || self.other_counters().is_none()) && !metric.unit_axis.is_some_and(differs)
        };
        let repeats = |metric: &&Metric| self.new.iter().all(|line| metric.repeats_any(metrics, line));
        let stand_in = |metric: &Metric| match self.stand_in(*metric) {
            Some(other) => (!metrics.contains(&other)).then_some(other),
            None => Some(*metric),
        };
        let fair = metrics.iter().filter(compares).filter(|metric| !repeats(metric)).filter_map(stand_in);
        fair.filter_map(|metric| sample(&metric)).collect()
    }

    /// Returns the metric that replaces a cost over the length of a trial, if that length differs between the runs.
    fn stand_in(&self, metric: Metric) -> Option<Metric> {
        let trade_off =
            ResultKind::of(self.new.first()?).trade_off.as_ref().filter(|it| it.cost_while_spreading == metric.name)?;
        let per_trial = Metric::known(SENT_BYTES);
        let length_s = |lines: &[Json]| {
            let lengths: Vec<_> =
                lines.iter().filter_map(|line| Some(per_trial.of(line)? / metric.of(line)?)).collect();
            median(&lengths)
        };
        let ratio = length_s(self.base).zip(length_s(self.new)).map(|(base, new)| (base / new).max(new / base));
        let cost = Metric::known(trade_off.cost);
        let is_in_both = [self.base, self.new].iter().all(|lines| lines.iter().any(|line| cost.of(line).is_some()));
        (ratio > Some(MAX_LENGTH_RATIO)).then_some(if is_in_both { cost } else { per_trial })
    }

    /// Returns two sources of counts of instructions, if the repetitions of both runs have several.
    fn other_counters(&self) -> Option<[String; 2]> {
        let mut counters = self.base.iter().chain(self.new).filter_map(counter_of);
        let first = counters.next()?;
        counters.find(|other| *other != first).map(|other| [first, other])
    }

    /// Returns the metrics that `of` finds in the lines of the base run and of the new one. Interleaved runs yield
    /// only repetitions where both sides have the metric.
    pub(super) fn values(&self, design: Design, of: &dyn Fn(&Json) -> Option<f64>) -> [Vec<f64>; 2] {
        match design {
            Design::Samples => [self.base, self.new].map(|lines| lines.iter().filter_map(of).collect()),
            Design::Pairs => {
                let (base, new) = self.matched().filter_map(|(base, new)| of(base).zip(of(new))).unzip();
                [base, new]
            }
        }
    }

    /// Returns the lines of repetitions that both runs have, side by side.
    fn matched(&self) -> impl Iterator<Item = (&Json, &Json)> {
        let repetition = |line: &Json| line["repetition"].as_u64();
        let new: BTreeMap<_, _> = self.new.iter().rev().map(|line| (repetition(line), line)).insert_all();
        self.base.iter().filter_map(move |base| Some((base, *new.get(&repetition(base))?)))
    }

    /// Returns the codes of the doubts about a metric on either side, but no loss or violation that both share. [`BUSY_MACHINE`] is left out,
    /// because disturbances are judged by how they differ between both sides.
    pub(super) fn warned(&self, metric: Metric) -> BTreeSet<String> {
        let [base, new] = [self.base, self.new].map(|lines| doubts(lines, Some(metric)));
        let sides = [(&base, &new), (&new, &base)].into_iter();
        let doubts = sides
            .flat_map(|(own, other)| own.iter().filter(|doubt| doubt.kind.is_stored() || !doubt.is_shared_by(other)));
        doubts.map(|doubt| doubt.kind.code).filter(|&code| code != BUSY_MACHINE).map(str::to_owned).collect()
    }

    /// Returns true if the point was measured on a wall clock.
    pub(super) fn is_real(&self) -> bool {
        self.point.get(WORLD).is_some_and(|world| world == "real")
    }
}

/// Returns the value that a gate judges. A run lists a downtime only with a fault that it noticed, so without one this is the
/// downtime that an SLO would judge.
pub(crate) fn gated_value(metric: Metric, line: &Json) -> Option<f64> {
    metric.rank_value(line).or_else(|| metric.limited_value(line))
}

/// Returns the properties of the machines and builds that differ, as far as they affect these metrics.
pub(super) fn other_origins(base: &StoredRun, new: &StoredRun, metrics: &[Metric]) -> Vec<(String, [String; 2])> {
    let differences = base.differences(new);
    if !differences.is_empty() && !metrics.iter().all(|metric| metric.is_counted()) {
        return differences;
    }
    // Counts are the same on every machine, and simulated runs have them too.
    let has_counts = |run: &StoredRun| {
        let mut lines = run.points.values().flatten();
        lines.any(|line| metrics.iter().any(|metric| metric.is_counted() && metric.of(line).is_some()))
    };
    match [base, new].map(|run| run.fingerprint.get(CARGO_PROFILE)) {
        [Some(ours), Some(theirs)] if ours != theirs && has_counts(base) && has_counts(new) => {
            vec![(CARGO_PROFILE.into(), [ours.clone(), theirs.clone()])]
        }
        _ => Vec::new(),
    }
}

/// Returns how repetitions are compared: as pairs if the runs were interleaved.
pub(super) fn design(base: &StoredRun, new: &StoredRun, notes: &mut Vec<String>) -> Design {
    let turn = |run: &StoredRun| run.manifest.get(INTERLEAVED).cloned();
    let host = |run: &StoredRun| run.manifest.pointer("/host/hostname").cloned();
    if turn(base).is_none() || turn(base) != turn(new) || host(base) != host(new) || base.path == new.path {
        return Design::Samples;
    }
    notes.push("interleaved runs: judged in pairs, by the signed-rank test and the median of their ratios".into());
    Design::Pairs
}

/// Returns the points that both runs have.
pub(super) fn pairs<'a>(
    base: &'a StoredRun,
    new: &'a StoredRun,
    axes: &Axes<'_>,
    notes: &mut Vec<String>,
) -> Vec<Pair<'a>> {
    let theirs: BTreeMap<Coordinates, &Vec<Json>> =
        new.points.iter().filter_map(|(point, lines)| Some((axes.place(point)?, lines))).insert_all();
    let pair = |(point, base): (&'a Coordinates, &'a Vec<Json>)| {
        theirs.get(&axes.place(point)?).map(|new| Pair { point, base, new })
    };
    let pairs: Vec<_> = base.points.iter().filter_map(pair).collect();
    for (name, run) in [("base", base), ("new", new)] {
        let alone = run.points.len() - pairs.len();
        if alone > 0 {
            notes.push(format!("{alone} of {} points are only in the {name} run", run.points.len()));
        }
    }
    pairs
}

/// Returns a note for each run with repetitions that have no valid result, with their number and the cause.
pub(super) fn voids(pairs: &[Pair<'_>]) -> Vec<String> {
    let base: Vec<&Json> = pairs.iter().flat_map(|pair| pair.base).collect();
    let new: Vec<&Json> = pairs.iter().flat_map(|pair| pair.new).collect();
    let mut notes = Vec::new();
    for (name, lines) in [("base", base), ("new", new)] {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        lines.iter().copied().filter_map(void).for_each(|why| *counts.entry(why).or_default() += 1);
        let all = lines.len();
        notes.extend(
            counts.iter().map(|(why, count)| format!("{why} in {count} of {all} repetitions of the {name} run")),
        );
    }
    notes
}

/// Returns a note with the number of points whose repetitions had different leaders, where metrics depend on the leader.
pub(super) fn other_leaders(pairs: &[Pair<'_>]) -> Option<String> {
    let led_by = |line: &Json| Leaders::deserialize(&line["leaders"]).ok()?.that_matter(line["faults"][0].is_object());
    let differ = |pair: &&Pair<'_>| {
        let names: BTreeSet<String> = pair.base.iter().chain(pair.new).filter_map(led_by).collect();
        names.len() > 1
    };
    let points = pairs.iter().filter(differ).count();
    (points > 0)
        .then(|| format!("at {points} of {} points repetitions had different leaders, and links differ", pairs.len()))
}

/// Returns a note for each default that changed, from those of each compared row.
pub(super) fn other_defaults(changed: &[Vec<ChangedDefault>]) -> Vec<String> {
    let note = |(_, alike): (_, Vec<&ChangedDefault>)| {
        let (first, rows, all) = (alike[0], alike.len(), changed.len());
        let others = if alike.iter().all(|other| *other == first) { "" } else { ", or between other values," };
        let remedy =
            if first.values.iter().all(Option::is_some) { "; set it in both runs to compare the code" } else { "" };
        format!(
            "{first}{others} in {rows} of {all} rows: their changes are doubtful, and do not fail the comparison{remedy}"
        )
    };
    grouped(changed.iter().flatten(), |default| &default.name).into_iter().map(note).collect()
}

/// Returns a note for each metric that another replaces at some point.
pub(super) fn stand_ins(pairs: &[Pair<'_>], metrics: &[Metric]) -> Vec<String> {
    let note = |metric: &Metric| {
        let (asked, other) = (metric.name, pairs.iter().find_map(|pair| pair.stand_in(*metric))?.name);
        Some(format!(
            "{asked} falls when an update spreads more slowly; {other} replaces it where trials differ in length"
        ))
    };
    metrics.iter().filter_map(note).collect()
}

/// Lists what the new run lacks: points of the base run, or metrics of them.
pub(super) fn lost(base: &StoredRun, new: &StoredRun, pairs: &[Pair<'_>], metrics: &[Metric]) -> Vec<String> {
    let mut lost = Vec::new();
    if pairs.len() < base.points.len() {
        let shares = |run: &StoredRun| {
            run.points
                .keys()
                .any(|point| point.get(THREADS).is_some_and(|threads| threads == ThreadsName::Shared.name()))
        };
        let why =
            if shares(base) && !shares(new) { " (nodes shared threads only in the base: cluster.threads)" } else { "" };
        lost.push(format!("{} of {} points{why}", base.points.len() - pairs.len(), base.points.len()));
    }
    if metrics.iter().any(|metric| metric.is_counted())
        && let Some([ours, theirs]) = pairs.iter().find_map(Pair::other_counters)
    {
        lost.push(format!("instructions counted by {ours}, which cannot be compared with counts by {theirs}"));
    }
    for metric in metrics {
        let is_lost = |pair: &&Pair<'_>| {
            pair.base.iter().any(|line| metric.rank_value(line).is_some())
                && pair.new.iter().all(|line| gated_value(*metric, line).is_none())
        };
        let points = pairs.iter().filter(is_lost).count();
        if points > 0 {
            lost.push(format!("{} of {points} points", metric.name));
        }
    }
    lost
}

/// Returns notes on runs that did not complete, and on kernels, congestion controls and disks that differ.
pub(super) fn circumstances(base: &StoredRun, new: &StoredRun) -> Vec<String> {
    let mut notes = Vec::new();
    for (name, run) in [("base", base), ("new", new)] {
        if let Some(state) = run.unfinished() {
            let why = run.manifest.get("error").and_then(Json::as_str).filter(|why| *why != state);
            let why = why.map_or_else(String::new, |why| format!(" ({why})"));
            notes.push(format!("the {name} run is not complete: {state}{why}"));
        }
    }
    if let (Some(of_base), Some(of_new)) = (base.kernel(), new.kernel())
        && of_base != of_new
    {
        notes.push(format!("the kernel is {of_base} in base and {of_new} in new"));
    }
    let has_bbr = |run: &StoredRun| run.points.values().any(|lines| has_quinns_bbr(&lines[0]));
    notes.extend((has_bbr(base) != has_bbr(new)).then(|| QUINNS_BBR.into()));
    if let (Some(of_base), Some(of_new)) = (sync_ns(base), sync_ns(new))
        && of_base.max(of_new) > OTHER_DISK * of_base.min(of_new)
    {
        let [of_base, of_new] = [of_base, of_new].map(time_text);
        notes.push(format!(
            "a sync of the idle disk took {of_base} in base and {of_new} in new: check that both used the same disk"
        ));
    }
    notes
}

/// Returns the median sync time of the idle disk under a run's logs, in nanoseconds.
fn sync_ns(run: &StoredRun) -> Option<f64> {
    let lines = run.points.values().flatten();
    median(&lines.filter_map(|line| line.pointer("/storage/alone_ns/p50")?.as_f64()).collect::<Vec<_>>())
}

/// Ratio of sync times from which the disk is probably a different one.
const OTHER_DISK: f64 = 2.0;

/// Axes by which points of two runs are matched.
pub(super) struct Axes<'a> {
    /// Axes that both runs know.
    pub(super) shared: BTreeSet<&'a str>,
    /// Axes that vary in one run and are unknown to the other's version, with their defaults.
    defaults: BTreeMap<&'a str, String>,
}

impl<'a> Axes<'a> {
    /// Compares the axes of two runs. An axis that only one version knows is ignored if it has a single value; if it
    /// varies, the other run counts as having its default.
    pub(super) fn of(base: &'a StoredRun, new: &'a StoredRun, notes: &mut Vec<String>) -> Result<Self, Incomparable> {
        let (ours, theirs) = (base.axes(), new.axes());
        let mut defaults = BTreeMap::new();
        for &axis in ours.symmetric_difference(&theirs) {
            if !base.varies(axis) && !new.varies(axis) {
                notes.push(format!("{axis} is known to one of the runs only, and is ignored"));
                continue;
            }
            let is_met = |default: &String| {
                [base, new].iter().any(|run| run.points.keys().any(|point| point.get(axis) == Some(default)))
            };
            let default = default_of(axis).filter(is_met).ok_or_else(|| Incomparable::Axis(axis.to_owned()))?;
            notes
                .push(format!("{axis} is unknown to one of the runs, which is assumed to have the default, {default}"));
            defaults.insert(axis, default);
        }
        Ok(Self { shared: ours.intersection(&theirs).copied().collect(), defaults })
    }

    /// Returns the coordinates by which a point is matched with the other run; `None` if it cannot have a counterpart.
    pub(super) fn place(&self, point: &Coordinates) -> Option<Coordinates> {
        let is_default = |(axis, default): (&&str, &String)| point.get(*axis).is_none_or(|value| value == default);
        self.defaults.iter().all(is_default).then(|| only(point, &self.shared))
    }
}

/// Returns the axes on which the runs have no value in common, with the values of each.
pub(super) fn apart(base: &StoredRun, new: &StoredRun, shared: &BTreeSet<&str>) -> Vec<(String, [String; 2])> {
    let text = |values: Vec<&str>| {
        let more = if values.len() > MAX_VALUES { ", ..." } else { "" };
        values[..values.len().min(MAX_VALUES)].join(", ") + more
    };
    shared.iter().filter_map(|&axis| Some((axis.to_owned(), disjoint([base, new], axis)?.map(text)))).collect()
}

/// Largest number of values of an axis that a message names.
const MAX_VALUES: usize = 4;

/// Returns a point's coordinates on these axes.
pub(super) fn only(point: &Coordinates, axes: &BTreeSet<&str>) -> Coordinates {
    let kept = point.iter().filter(|(axis, _)| axes.contains(axis.as_str()));
    kept.map(|(axis, value)| (axis.clone(), value.clone())).insert_all()
}
