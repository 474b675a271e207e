//! Stored lines grouped into points, and the axes on which these differ. Answers, tables and charts share this grouping.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::keys::value::AUTO;
use quorumbench_config::spec::metrics::{COMMANDS, Metric, RESULT_KINDS, ResultKind};
use quorumbench_config::spec::{
    ProtocolName, Spec, StoppingRule, SyncTimes, curve_id, duration_ns, fault_values, size_bytes,
};
use quorumbench_config::text::{json_text, shortened, thousands};
use quorumbench_harness::diagnosis::doubts::Doubt;
use quorumbench_harness::results::searched::{Probe, SearchedCurve};
use quorumbench_harness::results::{Coordinates, PointRecord, PointWarning, StoredRun, WINDOW_BYTES, WORLD};
use serde::Deserialize;
use serde_json::Value as Json;

use super::lists::distinct;
use super::memo::Memo;
use super::roles::is_condition;
use super::subjects::ProgramNames;

/// Axis that distinguishes several runs.
pub(super) const RUN: &str = "run";
/// The key under which a manifest that has been read keeps the name that a user gave its run.
pub(super) const LABEL: &str = "label";
/// Axis for the leader, where metrics depend on it.
pub(super) const LED_BY: &str = "led by";
/// Axis along a curve.
pub(super) const RATE: &str = "rate";
/// Axes that set the load.
pub(super) const LOAD: [&str; 2] = [RATE, "outstanding"];

/// The points of one family.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) family: &'static ResultKind,
    /// Axes that vary, in the order of a config.
    pub(super) axes: Vec<Varied>,
    /// Points, sorted by the axes and their values.
    pub(super) points: Vec<Point>,
}

/// Axis that varies.
#[derive(Debug)]
pub(super) struct Varied {
    /// True if its values only look like numbers, as versions do.
    pub(super) is_text: bool,
    pub(super) name: String,
    /// Values: quantities by size, and names in the order of the config.
    pub(super) values: Vec<String>,
    /// True if users are given its values, and do not choose them.
    pub(super) is_condition: bool,
    ranks: BTreeMap<String, usize>,
}

/// The repetitions of a point. If metrics depend on the leader, each leader has a point of its own: a median between them
/// would be a value that no run had.
#[derive(Debug, Default)]
pub(super) struct Point {
    /// Coordinates; with several runs, they include the run's name.
    pub(super) at: Coordinates,
    /// Stored lines of the repetitions.
    pub(super) lines: Vec<Json>,
    /// Parsed lines of the repetitions, if the point has commands.
    pub(super) results: Vec<PointRecord>,
    /// Repetitions under any leader.
    pub(super) repetitions: usize,
    /// Index of the run.
    pub(super) run: usize,
    /// True if the run chose the number of repetitions itself.
    pub(super) has_auto_repetitions: bool,
    /// True if the run found the point's rate itself.
    pub(super) is_searched: bool,
    /// The probe that ended the search of the point's curve.
    pub(super) search_end: Option<Probe>,
    pub(super) known_doubts: Memo<Vec<Doubt>>,
}

/// The identity of a point while it is borrowed. Coordinates have dozens of entries, and are slow to compare.
pub(super) type PointId = *const Point;

/// The kind of time in which a point ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum World {
    /// Rounds of a whole population, without a clock.
    Population,
    Real,
    Virtual,
}

/// Error for a result line that does not match its schema.
#[derive(Debug, thiserror::Error)]
#[error("{run}: points.jsonl has an invalid line: {}; was it edited?", shortened(source))]
pub struct BadLine {
    /// Name of the run.
    pub run: String,
    /// Cause.
    pub source: serde_json::Error,
}

/// Groups the lines of these runs for people, who see the versions of programs. Each family has a group, which may be empty.
pub(super) fn groups(runs: &[StoredRun]) -> Result<Vec<Group>, BadLine> {
    let names = ProgramNames::of(runs);
    let mut groups = stored_groups(runs)?;
    for group in &mut groups {
        group.points.iter_mut().for_each(|point| names.rename_all(&mut point.at));
        for axis in &mut group.axes {
            axis.values.iter_mut().for_each(|value| names.rename(&axis.name, value));
            axis.ranks = axis.values.iter().cloned().zip(0..).collect();
        }
    }
    Ok(groups)
}

/// Groups the lines of these runs, with their coordinates as they are stored.
pub(super) fn stored_groups(runs: &[StoredRun]) -> Result<Vec<Group>, BadLine> {
    RESULT_KINDS.iter().copied().map(|family| Group::of(runs, family)).collect()
}

impl Group {
    fn of(runs: &[StoredRun], family: &'static ResultKind) -> Result<Self, BadLine> {
        let mut points = Vec::new();
        for (index, (run, name)) in runs.iter().zip(run_names(runs)).enumerate() {
            let first = points.len();
            for (at, lines) in run.points.iter().filter(|(_, lines)| ResultKind::of(&lines[0]).key == family.key) {
                let mut at = at.clone();
                at.extend((runs.len() > 1).then(|| (RUN.to_owned(), name.clone())));
                let point = Point { at, repetitions: lines.len(), run: index, ..Point::default() };
                if family.key == COMMANDS.key {
                    points.extend(point.by_leader(lines).map_err(|source| BadLine { run: name.clone(), source })?);
                } else {
                    points.push(Point { lines: lines.clone(), ..point });
                }
            }
            mark_searched(&mut points[first..], run);
            let is_auto = StoppingRule::is_in_resolved(&run.manifest["spec"]);
            points[first..].iter_mut().for_each(|point| point.has_auto_repetitions = is_auto);
        }
        name_choices(&mut points, runs);
        let axes = varied(&points, runs);
        points.shared_sort_by_cached_key(|point| axes.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>());
        Ok(Self { family, axes, points })
    }

    /// Returns the axis with this name, if it varies.
    pub(super) fn axis(&self, name: &str) -> Option<&Varied> {
        self.axes.iter().find(|axis| axis.name == name)
    }

    /// Returns the axes that vary, without those in `names`.
    pub(super) fn axes_but(&self, names: &[&str]) -> Vec<&Varied> {
        self.axes.iter().filter(|axis| !names.contains(&axis.name.as_str())).collect()
    }

    /// Returns the settings that the program chose differently for some points, and that are no axes.
    pub(super) fn choices(&self) -> Vec<&str> {
        let names: BTreeSet<&str> =
            self.results().flat_map(|result| result.chosen.keys()).map(String::as_str).collect();
        let differs = |name: &&str| {
            let values: BTreeSet<String> = self.points.iter().filter_map(|point| point.chosen(name)).collect();
            // A window in bytes follows from the links, so that it limits no point.
            self.axis(name).is_none() && values.len() > 1 && *name != WINDOW_BYTES
        };
        names.into_iter().filter(differs).collect()
    }

    /// Returns the repetitions of all points with commands.
    pub(super) fn results(&self) -> impl Iterator<Item = &PointRecord> {
        self.points.iter().flat_map(|point| &point.results)
    }
}

impl Varied {
    /// Returns the index of a point's value on this axis; points without a value come last.
    pub(super) fn rank(&self, point: &Point) -> usize {
        self.ranks.get(point.axis(&self.name)).copied().unwrap_or(self.values.len())
    }

    /// Returns whether these points have several values on this axis.
    pub(super) fn varies(&self, points: &[&Point]) -> bool {
        let mut values = points.iter().filter_map(|point| point.at.get(&self.name));
        values.next().is_some_and(|first| values.any(|value| value != first))
    }

    pub(super) fn is_quantity(&self) -> bool {
        !self.is_text && self.values.iter().all(|value| amount(value).is_some())
    }
}

impl Point {
    pub(super) const fn id(&self) -> PointId {
        self
    }

    /// Returns a coordinate, or an empty text.
    pub(super) fn axis(&self, name: &str) -> &str {
        self.at.get(name).map_or("", String::as_str)
    }

    /// Returns the value that the program chose for a setting.
    fn chosen(&self, name: &str) -> Option<String> {
        self.results.first()?.chosen.get(name).map(json_text)
    }

    /// Returns the value of a setting for a table: the coordinate, or else the program's choice.
    pub(super) fn setting(&self, name: &str) -> String {
        self.at.get(name).cloned().or_else(|| self.chosen(name)).unwrap_or_default()
    }

    /// Returns the unit of its throughput, such as `commands/s`.
    pub(super) fn rate_unit(&self) -> String {
        Metric::known("throughput").title_in(&self.lines[0])
    }

    /// Returns the nodes of all its trials together; `None` if it has no trials.
    pub(super) fn node_trials(&self) -> Option<f64> {
        let of_line =
            |line: &Json| Some(line[ResultKind::of(line).key]["trials"].as_f64()? * line["axes"]["nodes"].as_f64()?);
        self.lines.iter().map(of_line).sum()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.axis("arrival") == "closed"
    }

    pub(super) fn world(&self) -> World {
        match self.axis(WORLD) {
            "real" => World::Real,
            "virtual" => World::Virtual,
            _ => World::Population,
        }
    }

    /// Returns true if the point ran without a wall clock: in virtual time, or in rounds.
    pub(super) fn is_simulated(&self) -> bool {
        self.world() != World::Real
    }

    pub(super) fn is_baseline(&self) -> bool {
        ProtocolName::named(self.axis("protocol")).is_some_and(ProtocolName::is_baseline)
    }

    /// Returns the axis whose value makes this point a baseline, which does less than the candidates.
    pub(super) fn baseline_axis(&self) -> Option<&'static str> {
        self.is_baseline().then_some("protocol").or((self.axis("scheme") == "none").then_some("scheme"))
    }

    /// Returns the stored warnings of all repetitions.
    pub(super) fn warnings(&self) -> impl Iterator<Item = PointWarning> {
        self.lines.iter().flat_map(PointWarning::all_in)
    }

    /// Adds lines with commands to this point, or to a copy for each leader.
    fn by_leader(self, lines: &[Json]) -> serde_json::Result<Vec<Self>> {
        let mut points: BTreeMap<Option<String>, Self> = BTreeMap::new();
        for line in lines {
            let mut result = PointRecord::deserialize(line)?;
            let point = points.entry(result.led_by()).or_insert_with_key(|leader| {
                let led_by = leader.clone().map(|leader| (LED_BY.to_owned(), leader));
                let at = self.at.clone().into_iter().chain(led_by).collect();
                Self { at, repetitions: self.repetitions, run: self.run, ..Self::default() }
            });
            result.effects.truncate(result.faults.len());
            point.lines.push(line.clone());
            point.results.push(result);
        }
        Ok(points.into_values().collect())
    }
}

/// Returns the items whose points compete: all but the baselines, which count only where there is nothing else.
pub(super) fn contenders<T>(items: impl IntoIterator<Item = T>, point: impl Fn(&T) -> &Point) -> Vec<T> {
    let (baselines, others): (Vec<T>, Vec<T>) =
        items.into_iter().partition(|item| point(item).baseline_axis().is_some());
    if others.is_empty() { baselines } else { others }
}

fn mark_searched(points: &mut [Point], run: &StoredRun) {
    let Some(curves) = SearchedCurve::all_in(&run.manifest) else { return };
    let ends: BTreeMap<String, Probe> =
        curves.iter().filter_map(|curve| Some((curve_id(&curve.axes), curve.end?))).insert_all();
    for point in points.iter_mut().filter(|point| point.at.contains_key(RATE)) {
        point.is_searched = true;
        point.search_end = point.results.first().and_then(|result| ends.get(&curve_id(&result.axes))).copied();
    }
}

/// Gives a coordinate to the points that leave a listed key to the program: its choice, or [`AUTO`] if that is not one value
/// of its own.
fn name_choices(points: &mut [Point], runs: &[StoredRun]) {
    for name in distinct(points.iter().flat_map(|point| &point.results).flat_map(|result| result.chosen.keys())) {
        let listed = distinct(configured(&name, runs));
        let is_open =
            |point: &Point| listed.len() > 1 && !point.at.contains_key(&name) && point.chosen(&name).is_some();
        let choices = distinct(points.iter().filter(|point| is_open(point)).filter_map(|point| point.chosen(&name)));
        let value = match &choices[..] {
            [only] if !listed.contains(only) => only,
            _ => AUTO,
        };
        for point in points.iter_mut().filter(|point| is_open(point)) {
            point.at.insert(name.clone(), value.to_owned());
        }
    }
}

/// Formats a coordinate for people, with commas in large numbers.
pub(super) fn value_text(value: &str) -> String {
    let number = value.parse::<u32>().ok().map(|number| thousands(f64::from(number)));
    number.or_else(|| SyncTimes::abridged(value)).unwrap_or_else(|| value.to_owned())
}

/// Returns the same for the value of an axis. A network's bandwidth is stored in bytes, and usually named in bits.
pub(super) fn setting_text(axis: &str, value: &str) -> String {
    let Some(bytes) = size_bytes(value).filter(|&bytes| bytes > 0 && ["card", "bandwidth"].contains(&axis)) else {
        return value_text(value);
    };
    let bits = 8 * u128::from(bytes);
    match [(1_000_000_000, "Gbit"), (1_000_000, "Mbit")].into_iter().find(|(unit, _)| bits % unit == 0) {
        Some((unit, name)) => format!("{}{name}", bits / unit),
        None => format!("{value}/s"),
    }
}

/// Parses a number, a time or a size; `None` for any other text.
pub fn amount(text: &str) -> Option<f64> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
    number.or_else(|| duration_ns(text).ok().or_else(|| size_bytes(text)).map(|amount| amount as f64))
}

/// Returns the axes on which points differ or were to differ, and the leader where it matters.
fn varied(points: &[Point], runs: &[StoredRun]) -> Vec<Varied> {
    let keys = Spec::keys().iter().map(|key| key.coordinate);
    let order: Vec<&str> = [WORLD, RUN].into_iter().chain(keys).chain([LED_BY]).collect();
    let mut values: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (axis, value) in points.iter().flat_map(|point| &point.at) {
        values.entry(axis).or_default().push(value);
    }
    let mut axes: Vec<Varied> = Vec::new();
    for (name, values) in values {
        let mut values = distinct(values);
        let configured: BTreeMap<String, usize> = distinct(configured(name, runs)).into_iter().zip(0..).insert_all();
        if values.len() < 2 && configured.len() < 2 && name != LED_BY {
            continue;
        }
        // Only a config has types. A measured program may well print its numbers in quotes.
        let of_configs = runs.iter().filter(|run| run.manifest.get("program").is_none());
        let mut lines = of_configs.flat_map(|run| run.points.values().flatten());
        let is_text = lines.any(|line| line["axes"][name].as_str().is_some_and(|text| text.parse::<f64>().is_ok()));
        if !is_text && values.iter().all(|value| amount(value).is_some()) {
            // The bits of a positive number are ordered like the number.
            values.shared_sort_by_cached_key(|value| amount(value).map(f64::to_bits));
        } else {
            // A value that the config does not list is one that the program chose for its default, as for `tcp`.
            values.shared_sort_by_key(|value| configured.get(value).or(configured.get("tcp")).unwrap_or(&usize::MAX));
        }
        let ranks = values.iter().cloned().zip(0..).collect();
        let is_condition = is_condition(name) && guest_settings(name, runs).next().is_none();
        axes.push(Varied { is_text, name: name.to_owned(), values, is_condition, ranks });
    }
    axes.shared_sort_by_key(|axis| order.iter().position(|name| *name == axis.name).unwrap_or(usize::MAX));
    axes
}

/// Returns the values of an axis as the runs' configs list them.
fn configured(axis: &str, runs: &[StoredRun]) -> Vec<String> {
    let lists: Vec<&Json> = match Spec::keys().iter().find(|key| key.coordinate == axis) {
        Some(key) => runs.iter().filter_map(|run| run.manifest["spec"][key.section].get(key.name)).collect(),
        None if axis == RUN => return run_names(runs),
        None if guest_settings(axis, runs).next().is_some() => guest_settings(axis, runs).collect(),
        None => return runs.iter().flat_map(|run| fault_values(&run.manifest["spec"], axis)).map(json_text).collect(),
    };
    let values = lists.into_iter().flat_map(|list| list.as_array().map_or(std::slice::from_ref(list), Vec::as_slice));
    // Words and regions stand in lists of their own.
    values.map(|value| json_text(value.get(0).unwrap_or(value))).collect()
}

/// Returns the stored values of an axis that is a setting of a described system, or of another program's protocol. This program has a key
/// for it only while it runs that system.
fn guest_settings<'a>(axis: &'a str, runs: &'a [StoredRun]) -> impl Iterator<Item = &'a Json> {
    runs.iter().flat_map(move |StoredRun { manifest, .. }| {
        let guests = manifest["protocols"].as_object().into_iter().flat_map(serde_json::Map::keys);
        guests
            .filter_map(move |guest| manifest["spec"][guest].get(axis.strip_prefix(guest.as_str())?.strip_prefix('_')?))
    })
}

/// Returns the names of the runs: their labels, those of their experiments if these tell them apart, their folders, or else their paths.
pub(super) fn run_names(runs: &[StoredRun]) -> Vec<String> {
    let folder = |run: &StoredRun| {
        let whole = run.path.canonicalize().unwrap_or_else(|_| run.path.clone());
        whole.file_name().map_or_else(|| run.path.display().to_string(), |name| name.to_string_lossy().into_owned())
    };
    let folders: Vec<String> = runs.iter().map(folder).collect();
    let unique = |name: &String| folders.iter().filter(|each| *each == name).count() == 1;
    let name = |(run, folder): (&StoredRun, &String)| match run.manifest[LABEL].as_str() {
        Some(label) => label.to_owned(),
        None if runs.len() > 1 && runs.iter().filter(|each| each.name() == run.name()).count() == 1 => {
            run.name().to_owned()
        }
        None if unique(folder) => folder.clone(),
        None => run.path.display().to_string(),
    };
    runs.iter().zip(&folders).map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_have_a_size_whatever_their_unit() {
        let amounts = ["0.01", "20000", "150ms", "16KiB", "raft", "3 replicas", "inf"].map(amount);
        assert_eq!(amounts, [Some(0.01), Some(20_000.0), Some(150e6), Some(16_384.0), None, None, None]);
    }
}
