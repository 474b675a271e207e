//! The conditions of results: measured or simulated, on which machine, and with which settings. An answer has them under Basis, and
//! a saved chart in its caption.

use quorumbench_config::spec::{Key, Kind, Point, Spec};
use quorumbench_config::text::{joined, json_text, three_digits};
use quorumbench_harness::results::{Coordinates, StoredRun, WORLD};
use quorumbench_node::settings::quoting::brief;
use serde::Serialize;
use serde_json::Value as Json;

use super::lists::distinct;
use super::places::{Place, Settings, axis_text};
use super::points::setting_text;
use super::roles::is_condition;

#[derive(Debug, Default, Serialize)]
pub struct Conditions {
    pub(super) measured: bool,
    simulated: bool,
    /// Each machine that measured, such as `2 cores of AMD EPYC 7763`.
    machines: Vec<String>,
    /// The settings that all points share: the main ones, and those that are not defaults.
    settings: Place,
    /// The kinds of faults.
    faults: Vec<String>,
    /// True if `[[disks]]` gives some replicas other disks than the settings describe.
    has_own_disks: bool,
}

impl Conditions {
    pub(super) fn of_runs(runs: &[StoredRun]) -> Self {
        let points: Vec<&Coordinates> = runs.iter().flat_map(|run| run.points.keys()).collect();
        let is_measured = |at: &&Coordinates| at.get(WORLD).is_none_or(|world| world == "real");
        let measured = points.iter().any(is_measured);
        let machines = runs.iter().filter(|_| measured).filter_map(|run| machine(&run.manifest["host"]));
        Self {
            measured,
            simulated: !points.iter().all(is_measured),
            machines: distinct(machines),
            settings: shared_settings(&points),
            faults: distinct(runs.iter().flat_map(|run| fault_kinds(&run.manifest["spec"]))),
            has_own_disks: runs.iter().any(|run| has_own_disks(&run.manifest["spec"])),
        }
    }

    /// Returns the conditions of a search over this config.
    pub fn of_config(spec: &Spec, tuned: &[&Key]) -> Self {
        let points = spec.points();
        let mut places = Vec::new();
        for point in &points {
            let mut at = Coordinates::new();
            at.extend(point.axes().into_iter().map(|(axis, value)| (axis, json_text(&value))));
            // A search chooses these itself.
            at.retain(|axis, _| !LOADS.contains(&axis.as_str()) && tuned.iter().all(|key| key.coordinate != axis));
            places.push(at);
        }
        let simulated = points.iter().all(Point::is_simulated);
        Self {
            measured: !simulated,
            simulated,
            machines: Vec::new(),
            settings: shared_settings(&places.iter().collect::<Vec<_>>()),
            faults: distinct(fault_kinds(&spec.resolved())),
            has_own_disks: has_own_disks(&spec.resolved()),
        }
    }

    /// Returns words such as `simulated, with replicas=3 and payload=16B`, with at most this many settings.
    pub fn text(&self, max_settings: usize) -> String {
        let machine = match &self.machines[..] {
            [] => String::new(),
            [only] => format!(" on {only}"),
            _ => " on several machines".into(),
        };
        let basis = match (self.measured, self.simulated) {
            (false, _) => "simulated".into(),
            (true, false) => format!("measured{machine}"),
            (true, true) => format!("partly simulated, partly measured{machine}"),
        };
        let setting = |(axis, value): &(String, String)| {
            let unit = if axis == "disk_bandwidth" { "/s" } else { "" };
            format!("{}={}{unit}", axis_text(axis), brief(&setting_text(axis, value)))
        };
        let mut settings: Vec<String> = self.settings.0.iter().map(setting).collect();
        if settings.len() > max_settings {
            let more = settings.split_off(max_settings - 1).len();
            settings.push(format!("{more} more settings"));
        }
        if self.has_own_disks {
            settings.push("other disks at some replicas ([[disks]])".into());
        }
        if !self.faults.is_empty() {
            settings.push(format!("faults ({})", self.faults.join(", ")));
        }
        if settings.is_empty() { basis } else { format!("{basis}, with {}", joined(&settings, "and")) }
    }
}

fn machine(host: &Json) -> Option<String> {
    let processor = host["cpu"].as_str().map(|cpu| format!(" of {}", brief(cpu))).unwrap_or_default();
    Some(match host["hosts"].as_u64() {
        Some(hosts @ 2..) => format!("{hosts} hosts"),
        _ if host["cores"] == 1 => format!("1 core{processor}"),
        _ => format!("{} cores{processor}", host["cores"].as_u64()?),
    })
}

fn has_own_disks(spec: &Json) -> bool {
    spec["disks"].as_array().is_some_and(|disks| !disks.is_empty())
}

/// Returns the kind of each fault, with its strength unless that is an axis.
fn fault_kinds(spec: &Json) -> Vec<String> {
    let mut texts = Vec::new();
    for fault in spec["faults"].as_array().into_iter().flatten() {
        let strength = match (&fault["extra"], &fault["factor"]) {
            _ if fault["kind"].is_array() => String::new(),
            (Json::String(extra), _) => format!(" +{extra}"),
            (_, Json::Number(factor)) => format!(" {}x", three_digits(factor.as_f64().unwrap_or_default())),
            _ => String::new(),
        };
        let kinds = fault["kind"].as_array().map_or(std::slice::from_ref(&fault["kind"]), Vec::as_slice);
        for kind in kinds.iter().filter_map(Json::as_str) {
            texts.push(format!("{}{strength}", if kind == "split" { "network-partition" } else { kind }));
        }
    }
    texts
}

/// Returns the settings that some points have and others lack, as far as they are not defaults.
pub(super) fn partial_settings(points: &[&Coordinates]) -> Place {
    let mut settings = unvaried_settings(points);
    let is_main = |axis: &str| MAIN.contains(&axis) || LOADS.contains(&axis);
    settings.0.retain(|(axis, _)| !is_main(axis) && points.iter().any(|at| !at.contains_key(axis)));
    settings
}

/// Returns the settings of all points. A condition that some points did not meet is none of them.
fn shared_settings(points: &[&Coordinates]) -> Place {
    let (mut settings, partial) = (unvaried_settings(points), partial_settings(points));
    settings.0.retain(|setting| !(partial.0.contains(setting) && is_condition(&setting.0)));
    settings
}

fn unvaried_settings(points: &[&Coordinates]) -> Place {
    let shared = |key: &&Key| {
        let mut values = points.iter().filter_map(|at| at.get(key.coordinate));
        let value = values.next()?;
        let is_default = key.default_value().is_some_and(|default| json_text(&default.to_json()) == *value);
        let is_main = MAIN.contains(&key.coordinate) || LOADS.contains(&key.coordinate);
        // A chart travels, and paths and addresses should not. The basis says `sim`.
        let is_left_out = key.kind == Kind::Folder && key.section != "load" || value == "sim";
        let is_shown = (is_main || !is_default) && !is_left_out && values.all(|other| other == value);
        is_shown.then(|| (key.coordinate.to_owned(), value.clone()))
    };
    Settings(Spec::keys().iter().filter_map(shared).collect())
}

/// Settings that are named even at their defaults.
const MAIN: [&str; 5] = ["protocol", "replicas", "nodes", "transport", "payload"];
const LOADS: [&str; 2] = ["rate", "outstanding"];
