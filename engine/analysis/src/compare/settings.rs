//! Settings in which two runs differ: keys of their configs, and the versions of a system.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::{Key, Spec};
use quorumbench_config::text::{json_text, shortened};
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{Coordinates, StoredRun, THREADS, WORLD};
use serde::Serialize;
use serde_json::Value as Json;

use crate::defaults::default_in;
use crate::lists::listed;
use crate::points::RATE;
use crate::subjects::Subject;

/// A setting with its value in the base run and in the new one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Difference {
    name: String,
    base: String,
    new: String,
}

impl Difference {
    /// Describes the new value, as a change from the base's.
    pub(crate) fn change_text(&self) -> String {
        let (name, base, new) = (&self.name, shortened(&self.base), shortened(&self.new));
        match (&*self.base, &*self.new) {
            (NO_LINES, _) => format!("{name} gained {new}"),
            (_, NO_LINES) => format!("{name} lost {base}"),
            _ => format!("{name} changed from {base} to {new}"),
        }
    }

    pub(super) fn note(&self) -> String {
        format!("not the same experiment: {self}")
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, base, new) = (&self.name, shortened(&self.base), shortened(&self.new));
        match (&*self.base, &*self.new) {
            (NO_LINES, _) => write!(f, "{name} has {new} only in new"),
            (_, NO_LINES) => write!(f, "{name} has {base} only in base"),
            _ => write!(f, "{name} is {base} in base and {new} in new"),
        }
    }
}

/// Returns the settings in which the runs differ. A default that changed between two releases is none of them.
pub(crate) fn differences(runs: [&StoredRun; 2]) -> Vec<Difference> {
    let mut all = Vec::new();
    let mut add =
        |name: String, [base, new]: [String; 2]| all.extend((base != new).then_some(Difference { name, base, new }));
    let [ours, theirs] = runs.map(Subject::all_of);
    for pair in ours.iter().filter_map(|base| Some([base, theirs.iter().find(|new| new.name == base.name)?])) {
        let versions = pair.map(|subject| subject.versions().unwrap_or_else(|| "unknown".into()));
        add(format!("the version of {}", pair[0].name), versions);
        if let [Some(base), Some(new)] = pair.map(Subject::description) {
            add(format!("the description of {}", pair[0].name), [lines_not_in(base, new), lines_not_in(new, base)]);
        }
    }
    let described = described_defaults(&runs);
    for setting in &described {
        add(format!("{}.{}", setting.system, setting.name), runs.map(|run| text(setting.value_in(run, "spec"))));
    }
    let mut named: BTreeSet<&str> = described.iter().map(|setting| setting.axis.as_str()).collect();
    // Rates that both runs have found themselves are results.
    let are_searched = runs.iter().all(|run| run.manifest.get(SEARCHED).is_some());
    for key in Spec::keys().iter().filter(|key| !(is_incidental(key) || are_searched && key.coordinate == RATE)) {
        let values = runs.map(|run| run.manifest["spec"][key.section].get(key.name));
        if let ([Some(base), Some(new)], false) = (values, runs.iter().all(|run| default_in(run, key).is_some())) {
            named.extend((base != new).then_some(key.coordinate));
            add(key.full(), [base, new].map(text));
        }
    }
    for (axis, values) in single_values(runs).into_iter().filter(|(axis, _)| !named.contains(axis)) {
        add(axis.into(), values.map(str::to_owned));
    }
    if let [Some(base), Some(new)] = runs.map(StoredRun::conditions) {
        base.iter().for_each(|(&name, value)| add(name.into(), [value, &new[name]].map(text)));
    }
    all
}

/// The value of a description that has no line of its own.
const NO_LINES: &str = "without that";

/// Quotes the lines of a description that another lacks.
fn lines_not_in(description: &str, other: &str) -> String {
    let others: BTreeSet<&str> = other.lines().map(str::trim).collect();
    let is_own = |line: &&str| !line.is_empty() && !others.contains(line);
    let own: Vec<&str> = description.lines().map(str::trim).filter(is_own).collect();
    if own.is_empty() { NO_LINES.into() } else { format!("`{}`", own.join("; ")) }
}

/// A setting of a described system.
struct DescribedSetting {
    system: String,
    name: String,
    axis: String,
}

impl DescribedSetting {
    /// Returns its value in a part of a manifest, `spec` or `defaults`; null if the run's description lacks it.
    fn value_in<'a>(&self, run: &'a StoredRun, part: &str) -> &'a Json {
        &run.manifest[part][&self.system][&self.name]
    }
}

/// Returns the settings that all runs leave to their descriptions, and that these give different defaults, or none.
fn described_defaults(runs: &[&StoredRun]) -> Vec<DescribedSetting> {
    let mut runs_by_system: BTreeMap<&str, Vec<&StoredRun>> = BTreeMap::new();
    for &run in runs {
        for (system, protocol) in run.manifest["protocols"].as_object().into_iter().flatten() {
            if protocol["description"].is_object() {
                runs_by_system.entry(system).or_default().push(run);
            }
        }
    }
    let mut settings = Vec::new();
    for (system, runs) in runs_by_system {
        let tables = runs.iter().filter_map(|run| run.manifest["defaults"][system].as_object());
        for name in tables.flat_map(serde_json::Map::keys).collect::<BTreeSet<_>>() {
            let setting =
                DescribedSetting { system: system.into(), name: name.clone(), axis: format!("{system}_{name}") };
            let first = setting.value_in(runs[0], "defaults");
            if runs.iter().all(|run| setting.value_in(run, "spec") == setting.value_in(run, "defaults"))
                && runs.iter().any(|run| setting.value_in(run, "defaults") != first)
            {
                settings.push(setting);
            }
        }
    }
    settings
}

/// Removes the settings whose defaults differ between the descriptions of a system, so that the points match. A description is
/// under test with its build, so unlike a default of quorumbench, these excuse no change.
pub(crate) fn set_described_defaults_aside(runs: &mut [StoredRun]) {
    for setting in described_defaults(&Vec::from_iter(&*runs)) {
        for run in &mut *runs {
            remove_axes(run, std::slice::from_ref(&setting.axis));
            let defaults = run.manifest.get_mut("defaults").and_then(|defaults| defaults.get_mut(&setting.system));
            if let Some(Json::Object(defaults)) = defaults {
                defaults.remove(&setting.name);
            }
        }
    }
}

/// Removes the settings on which each run has one value of its own, so that their points match. Returns their number.
pub(super) fn set_aside(runs: &mut [StoredRun; 2]) -> usize {
    set_described_defaults_aside(runs);
    let of_systems = axes_of_systems(&runs[0]);
    remove_single_values(runs, |axis| !of_systems.contains(axis))
}

/// Removes a system's program and arguments where each run has its own: they are under test, as a build is for a protocol.
pub(super) fn set_systems_aside(runs: &mut [StoredRun; 2]) {
    let of_systems = axes_of_systems(&runs[0]);
    remove_single_values(runs, |axis| of_systems.contains(axis));
}

fn axes_of_systems(run: &StoredRun) -> BTreeSet<String> {
    Subject::all_of(run).iter().flat_map(Subject::axes).collect()
}

fn remove_single_values(runs: &mut [StoredRun; 2], is_chosen: impl Fn(&str) -> bool) -> usize {
    let axes = single_values(runs.each_ref()).into_iter().map(|(axis, _)| axis);
    let axes: Vec<String> = axes.filter(|axis| is_chosen(axis)).map(str::to_owned).collect();
    for run in runs {
        remove_axes(run, &axes);
    }
    axes.len()
}

fn remove_axes(run: &mut StoredRun, axes: &[String]) {
    let without = |(mut point, lines): (Coordinates, Vec<Json>)| {
        point.retain(|axis, _| !axes.contains(axis));
        (point, lines)
    };
    run.points = std::mem::take(&mut run.points).into_iter().map(without).insert_all();
}

/// Returns the axes on which each run has one value of its own, except those across which no figure compares.
fn single_values(runs: [&StoredRun; 2]) -> Vec<(&str, [&str; 2])> {
    let is_default = |axis: &str| {
        let mut keys = Spec::keys().iter().filter(|key| key.coordinate == axis);
        keys.any(|key| runs.iter().all(|run| default_in(run, key).is_some()))
    };
    let axes = runs[0].axes().into_iter().filter(|axis| ![WORLD, THREADS].contains(axis) && !is_default(axis));
    let single = |axis| match disjoint(runs, axis)?.each_ref().map(Vec::as_slice) {
        [&[base], &[new]] => Some((axis, [base, new])),
        _ => None,
    };
    axes.filter_map(single).collect()
}

/// Returns the values of both runs on an axis, if each has some and they share none.
pub(super) fn disjoint<'a>(runs: [&'a StoredRun; 2], axis: &str) -> Option<[Vec<&'a str>; 2]> {
    let values = |run: &'a StoredRun| run.points.keys().filter_map(|point| Some(point.get(axis)?.as_str())).collect();
    let [ours, theirs]: [BTreeSet<&str>; 2] = runs.map(values);
    (ours.is_disjoint(&theirs) && !ours.is_empty() && !theirs.is_empty()).then(|| [ours, theirs].map(Vec::from_iter))
}

/// Returns true for a key that makes no other experiment, or that [`StoredRun::conditions`] has.
fn is_incidental(key: &Key) -> bool {
    ["", "run", "question"].contains(&key.section) && !key.axis || key.full() == "storage.path"
}

fn text(value: &Json) -> String {
    match value {
        Json::Null => "none".into(),
        Json::Array(values) => listed(values, text, ", "),
        _ => json_text(value),
    }
}
