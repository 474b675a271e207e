//! Stored runs and searches still open, whole. A folder's name begins with the commit that wrote it.
//!
//! The tests walk the stored JSON, and not today's types, so they notice a field that a type has lost.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use quorumbench_cli::tune::{Step, TuneOutcome};
use quorumbench_config::spec::Spec;
use quorumbench_families::stores::results::ConvergenceResult;
use quorumbench_gossip::gossip::results::EpidemicLine;
use quorumbench_gossip::swim::results::DetectionLine;
use quorumbench_harness::results::migrate::{MIGRATIONS, Migration};
use quorumbench_harness::results::{PointRecord, StoredRun};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, whole};
use crate::support::repository::root;

/// The commits whose formats differ, oldest first.
const COMMITS: [&str; 7] = ["18ab0b5", "6e15524", "eb3fa8a7", "66119bac", "5c166de9", "2aa23cff", "bdac99e8"];

/// The stored values that reading changes, each with the migration that does so.
const MIGRATED: [(&str, &str); 3] = [
    ("2aa23cff-described: /protocols/etcd-http/description/text", "hide_logins"),
    ("eb3fa8a7-forks: /spec/cluster/snapshot_slots", "clear_unused_snapshots"),
    ("eb3fa8a7-forks: /axes/snapshot_slots", "clear_unused_snapshot_axis"),
];

fn stored(folder: &str) -> PathBuf {
    root().join("engine/tests/data/stored").join(folder)
}

fn folders(of: &str) -> Vec<PathBuf> {
    stored(of).read_dir().expect("a folder").map(|entry| entry.expect("readable").path()).collect()
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).expect("a stored file")
}

fn lines(path: &Path) -> Vec<Json> {
    text(path).lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

/// Returns the place of each value of `stored` that `read` lacks or has changed, as a JSON pointer (RFC 6901).
/// Null and empty containers hold no value.
fn lost(stored: &Json, read: &Json) -> Vec<String> {
    let inside = |step: String, stored: &Json, read: &Json| -> Vec<String> {
        lost(stored, read).iter().map(|rest| format!("/{step}{rest}")).collect()
    };
    match stored {
        Json::Object(fields) => fields.iter().flat_map(|(key, it)| inside(key.clone(), it, &read[key])).collect(),
        Json::Array(items) => (0..).zip(items).flat_map(|(at, it)| inside(at.to_string(), it, &read[at])).collect(),
        Json::Null => Vec::new(),
        // A type may read 1 as 1.0.
        Json::Number(number) if read.is_f64() && number.as_f64() == read.as_f64() => Vec::new(),
        _ if stored == read => Vec::new(),
        _ => vec![String::new()],
    }
}

/// Returns the lost values of a stored folder, each with the folder's name. Those that a migration changes are left out.
fn lost_in(folder: &Path, stored: &Json, read: &Json) -> Vec<String> {
    let name = folder.file_name().expect("a name").display();
    let is_migrated = |lost: &String| {
        MIGRATED.iter().any(|(place, by)| place == lost && MIGRATIONS.iter().any(|(name, _)| name == by))
    };
    lost(stored, read).iter().map(|place| format!("{name}: {place}")).filter(|lost| !is_migrated(lost)).collect()
}

fn through<T: Serialize + DeserializeOwned>(line: &Json) -> Json {
    json!(T::deserialize(line).expect("a line of its kind"))
}

/// Returns what is left of a line after the type of its kind has read it.
fn typed(line: &Json) -> Json {
    match line["schema"].as_str().expect("a schema") {
        "quorumbench.point/1" => through::<PointRecord>(line),
        "quorumbench.epidemic/1" => through::<EpidemicLine>(line),
        "quorumbench.convergence/1" => through::<ConvergenceResult>(line),
        "quorumbench.detection/1" => through::<DetectionLine>(line),
        other => panic!("name the type that reads {other}"),
    }
}

#[test]
fn the_walk_finds_a_lost_or_changed_value_at_any_depth() {
    let stored = json!({"a": [{"b": 1, "c": 0}], "d": "x", "e": null, "f": [], "g": 2, "h": u64::MAX});
    assert_eq!(lost(&stored, &json!({"a": [{"b": 1}], "d": "y", "g": 2.0, "h": u64::MAX - 1})), ["/a/0/c", "/d", "/h"]);
}

#[test]
fn each_commit_has_a_stored_run() {
    let names: Vec<_> =
        folders("runs").iter().map(|run| run.file_name().expect("a name").display().to_string()).collect();
    for commit in COMMITS {
        assert!(names.iter().any(|name| name.starts_with(commit)), "{commit}: {names:?}");
    }
}

#[test]
fn a_stored_run_can_be_drawn_exported_and_compared() {
    let desk = Desk::new("");
    for run in folders("runs") {
        let run = run.to_str().expect("UTF-8");
        for command in [["report", run, "--out", "r.html"], ["export", run, "--format", "csv"]] {
            let said = desk.run(&command);
            assert_eq!(said.code, Some(0), "{command:?}: {said:?}");
        }
        // A run is no evidence about itself, and some of these violate safety.
        let said = desk.run(&["compare", run, run]);
        assert!(matches!(said.code, Some(5 | 6)) && said.out.contains("\n0 worse, 0 better"), "{run}: {said:?}");
    }
}

/// Returns a stored config without the keys that apply to none of its points. Reading gives those today's defaults.
fn used(config: &Json, spec: &Spec) -> Json {
    let mut config = config.clone();
    for key in Spec::keys().iter().filter(|key| !spec.uses(key)) {
        config.pointer_mut(&format!("/{}/{}", key.section, key.name)).map(Json::take);
    }
    config
}

#[test]
fn every_value_of_a_stored_manifest_survives_reading() {
    let mut losses = BTreeSet::new();
    for path in folders("runs") {
        let written = whole(&text(&path.join("manifest.json")));
        let read = StoredRun::read(&path).expect("a run").manifest;
        losses.extend(lost_in(&path, &written, &read));
        if let Some(config) = read.get("spec") {
            match Spec::from_resolved(config, "manifest.json") {
                Ok(spec) => losses.extend(lost_in(&path, &used(config, &spec), &spec.resolved())),
                // Only a program that was given the description knows the keys of a described system.
                Err(_) if read.get("protocols").is_some() => {}
                Err(error) => losses.extend([format!("{}: {error}", path.display())]),
            }
        }
    }
    assert!(losses.is_empty(), "{losses:#?}");
}

#[test]
fn every_value_of_a_stored_line_survives_reading() {
    let mut losses = BTreeSet::new();
    for path in folders("runs") {
        let mut unmatched: Vec<Json> = StoredRun::read(&path).expect("a run").points.into_values().flatten().collect();
        for written in lines(&path.join("points.jsonl")) {
            let is_same = |read: &Json| {
                let is_other_axis = |place: &String| place.contains(": /axes/");
                !lost_in(&path, &written, read).iter().any(is_other_axis)
                    && ["repetition", "seed"].iter().all(|key| read[key] == written[key])
            };
            let at = unmatched.iter().position(is_same).unwrap_or_else(|| panic!("{} lacks a line", path.display()));
            let read = unmatched.remove(at);
            losses.extend(lost_in(&path, &written, &read));
            losses.extend(lost_in(&path, &written, &typed(&read)));
        }
    }
    assert!(losses.is_empty(), "{losses:#?}");
}

/// Returns the manifest or the line of an example after a migration.
fn migrated(migration: Migration, mut document: Json, manifest: &Json) -> Json {
    match migration {
        Migration::Manifest(apply) => apply(&mut document),
        Migration::Line(apply) => apply(&mut document, manifest),
    }
    document
}

#[test]
fn each_migration_makes_the_changes_of_its_examples_and_no_others() {
    let examples = whole(&text(&stored("migrations.json")));
    assert_eq!(examples.as_object().expect("examples by name").len(), MIGRATIONS.len());
    for (name, migration) in MIGRATIONS {
        for example in examples[name].as_array().unwrap_or_else(|| panic!("{name} has no example")) {
            let (manifest, changes) = (&example["manifest"], example["changes"].as_object().expect("changes"));
            let before = example.get("line").unwrap_or(manifest);
            let after = migrated(migration, before.clone(), manifest);
            for (place, value) in changes {
                assert_eq!(after.pointer(place), Some(value), "{name}: {place}");
            }
            assert_eq!(after == *before, changes.is_empty(), "{name}: {after}");
            assert!(lost(before, &after).iter().all(|place| changes.contains_key(place)), "{name}: {after}");
            assert_eq!(migrated(migration, after.clone(), manifest), after, "{name} changes its own result");
        }
    }
}

#[test]
fn no_migration_changes_a_run_of_the_latest_format() {
    let is_latest = |path: &PathBuf| path.to_string_lossy().contains(&format!("runs/{}", COMMITS[COMMITS.len() - 1]));
    for path in folders("runs").into_iter().filter(is_latest) {
        let run = StoredRun::read(&path).expect("a run");
        assert_eq!(run.manifest, whole(&text(&path.join("manifest.json"))));
        assert_eq!(run.points.into_values().flatten().collect::<Vec<_>>(), lines(&path.join("points.jsonl")));
    }
}

/// Resumes a copy of a search, and returns the exit code, the document and the steps.
fn resumed(document: &Json, steps: &str) -> (Option<i32>, Json, String) {
    let desk = Desk::new("");
    fs::create_dir(desk.path("search")).expect("a folder");
    fs::write(desk.path("search/tune.json"), document.to_string()).expect("written");
    fs::write(desk.path("search/steps.jsonl"), steps).expect("written");
    let said = desk.run(&["tune", "--resume", "search", "--quiet", "--json"]);
    let after = whole(&said.out);
    assert!(after["state"] == "complete", "{said:?}");
    (said.code, after, text(&desk.path("search/steps.jsonl")))
}

fn search(name: &str) -> (Json, String) {
    let folder = stored("searches").join(name);
    (whole(&text(&folder.join("tune.json"))), text(&folder.join("steps.jsonl")))
}

#[test]
fn every_value_of_a_stored_step_survives_reading() {
    for path in folders("searches") {
        for step in lines(&path.join("steps.jsonl")) {
            assert_eq!(lost_in(&path, &step, &through::<Step>(&step)), [""; 0]);
        }
    }
}

#[test]
fn a_finished_search_shows_its_stored_outcome() {
    let (document, steps) = search("18ab0b5-finished");
    let (code, shown, steps_after) = resumed(&document, &steps);
    assert_eq!(lost(&document, &shown), [""; 0]);
    assert_eq!(lost(&document["outcome"], &through::<TuneOutcome>(&document["outcome"])), [""; 0]);
    // The load generator was the bottleneck of this search, so it is invalid.
    assert_eq!(code, Some(5));
    assert!(steps == steps_after, "a stored step was measured again");
}

/// Resumes a search, and checks that it keeps its steps. Returns the trials of those that it adds.
fn added_trials(document: &Json, steps: &str) -> Vec<Json> {
    let (_, after, steps_after) = resumed(document, steps);
    assert!(after["outcome"].is_object(), "{after}");
    trials(steps_after.strip_prefix(steps).expect("the stored steps come first"))
}

fn trials(steps: &str) -> Vec<Json> {
    let trial = |step: Json| ["phase", "settings", "load", "seconds", "seed"].map(|key| step[key].clone()).into();
    steps.lines().map(whole).map(trial).collect()
}

#[test]
#[ignore = "long unless optimised"]
fn an_unfinished_search_measures_no_stored_step_again() {
    let (document, steps) = search("bdac99e8-unfinished");
    let from_nothing = added_trials(&document, "");
    assert_eq!([trials(&steps), added_trials(&document, &steps)].concat(), from_nothing);
}

#[test]
#[ignore = "long"]
fn an_unfinished_search_of_other_rules_keeps_its_steps_and_continues() {
    let (mut document, steps) = search("18ab0b5-finished");
    document["state"] = "interrupted".into();
    document["outcome"].take();
    // Its own runs take minutes without optimisation.
    document["request"]["overrides"] = json!(["run.warmup=1ms", "run.duration=2ms"]);
    assert!(!added_trials(&document, &steps).is_empty());
}
