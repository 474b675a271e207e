//! The systems that a run has measured: their versions, arguments and endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use quorumbench_config::fault_kinds::FaultName;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Placement;
use quorumbench_config::spec::keys::value::AUTO;
use quorumbench_config::text::terminal::visible;
use quorumbench_config::text::{joined, json_text, percent_text, shortened};
use quorumbench_harness::diagnosis::doubts::fault_text;
use quorumbench_harness::results::{Coordinates, PointRecord, StoredRun};
use serde::Deserialize as _;
use serde_json::Value as Json;

use super::lists::{distinct, grouped};

/// A system with its result lines in one run.
#[derive(Debug)]
pub(super) struct Subject<'a> {
    pub(super) name: &'a str,
    run: &'a StoredRun,
    lines: Vec<&'a Json>,
}

impl<'a> Subject<'a> {
    pub(super) fn all_of(run: &'a StoredRun) -> Vec<Self> {
        let lines = run.points.values().flatten().filter(|line| line["system"].is_object());
        let systems = grouped(lines, |&line| line["axes"]["protocol"].as_str().unwrap_or_default());
        systems.into_iter().map(|(name, lines)| Self { name, run, lines }).collect()
    }

    /// Returns the versions that its members told, as one text; `None` if none did.
    pub(super) fn versions(&self) -> Option<String> {
        let mut versions = listed_in(&self.lines, "versions");
        versions.shared_sort();
        (!versions.is_empty()).then(|| joined(&versions, "and"))
    }

    /// Returns the axes of its program and its arguments.
    pub(super) fn axes(&self) -> [String; 2] {
        [PROGRAM, ARGS].map(|key| self.axis(key))
    }

    /// Returns words such as `3 members of etcd 3.5.30, started here.`
    fn sentence(&self) -> String {
        let system = match self.versions() {
            Some(versions) => format!("{} {versions}", self.name),
            None if self.description().is_some() => self.name.to_owned(),
            None => format!("{} (version unknown)", self.name),
        };
        let endpoints = listed_in(&self.lines, "endpoints");
        if !endpoints.is_empty() {
            return format!(
                "The running cluster of {system} at {}.{}",
                shortened(&endpoints.join(", ")),
                self.driver_sentence()
            );
        }
        let sizes: BTreeSet<u64> = self.lines.iter().filter_map(|line| line["axes"]["replicas"].as_u64()).collect();
        let sizes: Vec<String> = sizes.iter().map(u64::to_string).collect();
        let members = if sizes == ["1"] { "member" } else { "members" };
        let spec = &self.run.manifest["spec"];
        let is_on_hosts = spec["cluster"]["placement"] == Placement::Hosts.name()
            || self.lines.iter().any(|line| line["hosts"].is_object());
        let place = if is_on_hosts { "on the run's hosts" } else { "here" };
        let arguments = match &spec[self.name][ARGS] {
            Json::String(words) if words != AUTO => format!(" with {}", shortened(words)),
            Json::Array(_) => format!(" with the arguments in {}", self.axis(ARGS)),
            _ => String::new(),
        };
        format!(
            "{} {members} of {system}, started {place}{arguments}.{}{}{}",
            joined(&sizes, "or"),
            self.own_settings_sentence(),
            self.untested_sentence(),
            self.driver_sentence()
        )
    }

    /// Returns words such as `etcd 3.5.30, 3 members: the leader was killed; election_timeout=1s`; `None` if it had no fault.
    fn tested(&self) -> Option<String> {
        let first = self.lines.iter().find(|line| line["timeline"].is_object())?;
        let is_running = !first["system"]["endpoints"][0].is_null();
        let result = PointRecord::deserialize(*first).ok()?;
        let is_rolling = |index: usize| result.faults[index].kind == FaultName::RollingRestart.name();
        let text = |index| if is_rolling(index) { "a rolling restart".into() } else { fault_text(&result, index) };
        let faults = distinct((0..result.faults.len()).map(text));
        let shared = |axis: &str| self.lines.iter().all(|line| line["axes"][axis] == first["axes"][axis]);
        let has_fault_axes =
            result.axes.keys().any(|axis| (axis.starts_with("fault") || axis == "case") && !shared(axis));
        let what = match () {
            () if is_running => "a running cluster".into(),
            () if shared("replicas") => format!("{} members", result.axis("replicas")),
            () => "started".into(),
        };
        let faults = if is_running || has_fault_axes { String::new() } else { format!(": {}", joined(&faults, "and")) };
        let settings = first["system"]["settings"].as_array().into_iter().flatten();
        let is_shared = |setting: &&Json| {
            self.lines.iter().all(|line| line["system"]["settings"].as_array().is_some_and(|all| all.contains(setting)))
        };
        let settings: Vec<&str> = settings.filter(is_shared).filter_map(Json::as_str).collect();
        let settings = if settings.is_empty() { String::new() } else { format!("; {}", settings.join(", ")) };
        let version = self.versions().map(|versions| format!(" {versions}")).unwrap_or_default();
        Some(format!("{}{version}, {what}{faults}{settings}", self.name))
    }

    /// Names the settings that a described system does not take from the config; empty without any.
    fn own_settings_sentence(&self) -> String {
        let own = &self.lines[0]["described"]["own_settings"];
        let durability = own["durability"].as_str().map(|durability| format!("the durability {durability}"));
        let timeout = own.get("election_timeout").map(|_| "an election timeout of its own".to_owned());
        let parts: Vec<String> = durability.into_iter().chain(timeout).collect();
        if parts.is_empty() { String::new() } else { format!(" It has {}.", joined(&parts, "and")) }
    }

    fn untested_sentence(&self) -> String {
        let why = self.lines.iter().find_map(|line| line["described"]["untested_sync"].as_str());
        why.map(|why| format!(" Its syncs were not tested, because {why}.")).unwrap_or_default()
    }

    /// Returns the CPU time of the drivers at the point where they were busiest; empty without a driver.
    fn driver_sentence(&self) -> String {
        let cores = |line: &&Json| Some(line["described"]["driver_cpu_ns"].as_f64()? / line["window_ns"].as_f64()?);
        let most = self.lines.iter().filter_map(cores).reduce(f64::max);
        let has_several = self.lines.iter().any(|line| line["axes"]["clients"].as_u64() > Some(1));
        let drivers = if has_several { "drivers together" } else { "driver" };
        most.map(|cores| format!(" Its {drivers} used up to {} of a core.", percent_text(cores))).unwrap_or_default()
    }

    /// Returns the text of its description; `None` unless `--system` has added it.
    pub(super) fn description(&self) -> Option<&'a str> {
        self.run.manifest["protocols"][self.name]["description"]["text"].as_str()
    }

    fn axis(&self, key: &str) -> String {
        format!("{}_{key}", self.name)
    }
}

/// Returns a sentence for each system that a run has measured.
pub(super) fn sentences(run: &StoredRun) -> Vec<String> {
    Subject::all_of(run).iter().map(|subject| visible(&subject.sentence())).collect()
}

/// Returns a line for each system that had faults, or a drill.
pub(super) fn tested(run: &StoredRun) -> Vec<String> {
    Subject::all_of(run).iter().filter_map(Subject::tested).collect()
}

/// The names under which people see the programs of systems: their versions, in place of their paths.
#[derive(Clone, Debug, Default)]
pub(super) struct ProgramNames(BTreeMap<String, BTreeMap<String, String>>);

impl ProgramNames {
    /// Names each program whose members told one version. Programs with the same version keep the part of their paths that differs.
    pub(super) fn of<'a>(runs: impl IntoIterator<Item = &'a StoredRun>) -> Self {
        let mut lines: BTreeMap<(String, String), Vec<&Json>> = BTreeMap::new();
        for subject in runs.into_iter().flat_map(Subject::all_of) {
            let axis = subject.axis(PROGRAM);
            for line in subject.lines {
                lines.entry((axis.clone(), json_text(&line["axes"][&axis]))).or_default().push(line);
            }
        }
        let told = lines.into_iter().filter_map(|((axis, path), lines)| {
            let [version] = <[String; 1]>::try_from(listed_in(&lines, "versions")).ok()?;
            // A number would make the axis a quantity.
            let version = if version.parse::<f64>().is_ok() { format!("v{version}") } else { version };
            Some(((axis, version), path))
        });
        let mut names = Self::default();
        for ((axis, version), alike) in grouped(told, |(key, _)| key.clone()) {
            let paths: Vec<String> = alike.into_iter().map(|(_, path)| path).collect();
            for (path, part) in paths.iter().zip(differing_parts(&paths)) {
                let name = if paths.len() == 1 { version.clone() } else { format!("{version} ({part})") };
                names.0.entry(axis.clone()).or_default().insert(path.clone(), name);
            }
        }
        names
    }

    /// Replaces a value of an axis by its name, if it is a program.
    pub(super) fn rename(&self, axis: &str, value: &mut String) {
        if let Some(name) = self.0.get(axis).and_then(|names| names.get(value.as_str())) {
            value.clone_from(name);
        }
    }

    pub(super) fn rename_all(&self, at: &mut Coordinates) {
        for (axis, value) in at {
            self.rename(axis, value);
        }
    }
}

/// Returns the texts that these lines list under a key of their part `system`, each once.
fn listed_in(lines: &[&Json], key: &str) -> Vec<String> {
    let texts = lines.iter().filter_map(|line| line["system"][key].as_array()).flatten().filter_map(Json::as_str);
    distinct(texts.filter(|text| !text.is_empty()))
}

/// Returns paths without the names with which all of them begin or end, as long as that leaves them distinct.
fn differing_parts(paths: &[String]) -> Vec<String> {
    let mut rests: Vec<Vec<_>> = paths.iter().map(|path| Path::new(path).components().collect()).collect();
    while rests.iter().all(|rest| rest.len() > 1 && rest.first() == rests[0].first()) {
        rests.iter_mut().for_each(|rest| _ = rest.remove(0));
    }
    while rests.iter().all(|rest| rest.len() > 1 && rest.last() == rests[0].last()) {
        rests.iter_mut().for_each(|rest| _ = rest.pop());
    }
    let parts = distinct(rests.iter().map(|rest| rest.iter().collect::<PathBuf>().display().to_string()));
    if parts.len() == paths.len() { parts } else { paths.to_vec() }
}

/// The keys of a system's table.
const PROGRAM: &str = "program";
const ARGS: &str = "args";
