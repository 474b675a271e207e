//! Assigns the points of many runs to series.
//!
//! Each kind of machine and each build profile has its own series, as does each setting of faults, links, warm-up and
//! duration. A kernel upgrade continues a series, even if it adds CPU mitigations.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::InsertAll;
use quorumbench_harness::results::{Coordinates, Machines, StoredRun, default_of};
use quorumbench_machines::host::fingerprint::CARGO_PROFILE;

/// Traits that separate the series of each experiment.
pub(super) struct Places<'a> {
    /// Traits that all points of a run share, by run: the kind of machine, and conditions of the experiment.
    pub(super) of_runs: Vec<Coordinates>,
    /// Axes on which the points of an experiment differ, with the experiment's name.
    varied: BTreeSet<(&'a str, &'a str)>,
    /// Defaults of axes that some runs of an experiment do not know, by experiment and axis.
    defaults: BTreeMap<(&'a str, &'a str), String>,
}

impl<'a> Places<'a> {
    /// Compares runs, which are sorted from the oldest to the newest.
    pub(super) fn of(runs: &'a [StoredRun], across_hosts: bool) -> Self {
        let axes: Vec<BTreeSet<&str>> = runs.iter().map(StoredRun::axes).collect();
        let varied = varied(runs, &axes);
        let is_unknown = |&(name, axis): &(&str, &str)| {
            runs.iter().zip(&axes).any(|(run, axes)| run.name() == name && !axes.contains(axis))
        };
        let defaults = varied.iter().copied().filter(is_unknown);
        let defaults = defaults.filter_map(|(name, axis)| Some(((name, axis), default_of(axis)?))).insert_all();
        Self { of_runs: circumstances(runs, across_hosts), varied, defaults }
    }

    /// Returns the coordinates of the series that a point of a run belongs to.
    pub(super) fn shown(&self, run: &StoredRun, of_run: &Coordinates, point: &Coordinates) -> Coordinates {
        let is_shown = |&(axis, value): &(&String, &String)| {
            let key = (run.name(), axis.as_str());
            self.varied.contains(&key) && self.defaults.get(&key) != Some(value)
        };
        point.iter().filter(is_shown).chain(of_run).map(|(axis, value)| (axis.clone(), value.clone())).insert_all()
    }
}

/// Returns the machine and the conditions of each run, as far as runs of its experiment differ in them.
fn circumstances(runs: &[StoredRun], across_hosts: bool) -> Vec<Coordinates> {
    let mut machines = Machines::default();
    let mut first: BTreeMap<(&str, &str, String), &str> = BTreeMap::new();
    let (mut spec, mut conditions) = (None, BTreeMap::new());
    let mut all = Vec::new();
    for run in runs {
        let mut own = Coordinates::new();
        // Most runs in a folder have the same spec as the run before.
        if run.manifest.get("spec") != spec {
            spec = run.manifest.get("spec");
            conditions = run.conditions().unwrap_or_default();
        }
        for (&name, value) in &conditions {
            let text = if value.is_null() { "none".to_owned() } else { value.to_string().replace('"', "") };
            let since = *first.entry((run.name(), name, text.clone())).or_insert_with(|| run.started());
            let is_short = text.len() <= MAX_CONDITION;
            own.insert(name.to_owned(), if is_short { text } else { format!("as of {since}") });
        }
        if !across_hosts {
            own.insert(HOST.to_owned(), machines.name(run));
        }
        all.push(own);
    }
    let mut seen: BTreeMap<(&str, String), BTreeSet<String>> = BTreeMap::new();
    for (run, own) in runs.iter().zip(&all) {
        for (name, value) in own {
            seen.entry((run.name(), name.clone())).or_default().insert(value.clone());
        }
    }
    for (run, own) in runs.iter().zip(&mut all) {
        own.retain(|name, _| seen[&(run.name(), name.clone())].len() > 1);
    }
    all
}

/// Returns the coordinates of a series of counts, which depend on their source and not on the machine.
pub(super) fn of_counts(mut shown: Coordinates, counter: String) -> Coordinates {
    shown.remove(HOST);
    shown.insert("counter".to_owned(), counter);
    shown
}

/// Returns the coordinates of a series of ratios to a reference, which all machines share.
pub(super) fn of_ratios(mut shown: Coordinates) -> Coordinates {
    shown.insert(HOST.to_owned(), "any".to_owned());
    shown
}

/// Returns the Cargo profile of each run, if it differs from the first that its experiment recorded. Runs that recorded none
/// continue with that first one. Debug builds have series of their own anyway.
pub(super) fn other_profiles(runs: &[StoredRun]) -> Vec<Option<&String>> {
    let mut first = BTreeMap::new();
    let mut others = Vec::new();
    for run in runs {
        let key = (run.name(), run.fingerprint.get("profile"));
        others.push(run.fingerprint.get(CARGO_PROFILE).filter(|&own| *first.entry(key).or_insert(own) != own));
    }
    others
}

/// Returns the coordinates that do not depend on the machine or the build.
pub(super) fn without_host(shown: &Coordinates) -> Vec<(&String, &String)> {
    shown.iter().filter(|(axis, _)| ![HOST, CARGO_PROFILE].contains(&axis.as_str())).collect()
}

/// Coordinate of a series for the kind of machine.
const HOST: &str = "host";
/// Longest text of a condition, such as a list of faults, that is shown in full.
const MAX_CONDITION: usize = 60;

/// Returns the axes on which the points of an experiment differ, over all runs of that name. An axis that older
/// versions did not know counts only if it has several values.
fn varied<'a>(runs: &'a [StoredRun], axes: &[BTreeSet<&'a str>]) -> BTreeSet<(&'a str, &'a str)> {
    let mut seen: BTreeMap<(&str, &str), BTreeSet<Option<&String>>> = BTreeMap::new();
    for (run, axes) in runs.iter().zip(axes) {
        for &axis in axes {
            seen.entry((run.name(), axis)).or_default().extend(run.points.keys().map(|point| point.get(axis)));
        }
    }
    seen.into_iter().filter(|(_, values)| values.len() > 1).map(|(key, _)| key).collect()
}
