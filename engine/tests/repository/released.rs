//! Runs and searches that the released commits stored still open, whole. A folder's name begins with the commit that wrote it.

use std::fs;
use std::path::PathBuf;

use quorumbench_harness::results::PointRecord;
use quorumbench_harness::results::{POINT_SCHEMA, StoredRun};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, whole};
use crate::support::repository::root;

const RELEASES: [&str; 6] = ["18ab0b5", "6e15524", "eb3fa8a7", "66119bac", "5c166de9", "2aa23cff"];

fn stored(folder: &str) -> PathBuf {
    root().join("engine/tests/data/released").join(folder)
}

fn runs() -> Vec<PathBuf> {
    stored("runs").read_dir().expect("a folder").map(|entry| entry.expect("readable").path()).collect()
}

#[test]
fn each_release_has_a_stored_run() {
    let names: Vec<_> = runs().iter().map(|run| run.file_name().expect("a name").display().to_string()).collect();
    for release in RELEASES {
        assert!(names.iter().any(|name| name.starts_with(release)), "{release}: {names:?}");
    }
}

#[test]
fn a_stored_run_can_be_drawn_exported_and_compared() {
    let desk = Desk::new("");
    for run in runs() {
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

#[test]
fn no_line_of_a_stored_run_is_dropped_and_no_field_of_its_record() {
    let schema = json!(schemars::schema_for!(PointRecord));
    let fields = schema["properties"].as_object().expect("fields");
    for path in runs() {
        let lines: Vec<Json> = StoredRun::read(&path).expect("a run").points.into_values().flatten().collect();
        let written = fs::read_to_string(path.join("points.jsonl")).expect("lines");
        assert_eq!(lines.len(), written.lines().count(), "{}", path.display());
        for line in lines.iter().filter(|line| line["schema"] == POINT_SCHEMA) {
            let read = json!(PointRecord::deserialize(line).expect("a record"));
            for field in fields.keys() {
                let is_stored = ![json!(null), json!([]), json!({})].contains(&line[field]);
                assert!(!is_stored || !read[field].is_null(), "{}: {field}", path.display());
            }
            assert_eq!(read["warnings"], line["warnings"], "{}", path.display());
        }
    }
}

#[test]
fn a_stored_search_can_be_resumed() {
    let desk = Desk::new("");
    fs::create_dir(desk.path("search")).expect("a folder");
    for file in ["tune.json", "steps.jsonl"] {
        fs::copy(stored("tune").join(file), desk.path("search").join(file)).expect("a copy");
    }
    let said = desk.run(&["tune", "--resume", "search", "--quiet", "--json"]);
    // The load generator was the bottleneck of this search, so its verdict is "invalid".
    assert!(said.code == Some(5) && whole(&said.out)["outcome"].is_object(), "{said:?}");
    let [before, after] =
        [stored("tune"), desk.path("search")].map(|folder| fs::read(folder.join("steps.jsonl")).expect("steps"));
    assert!(before == after, "a stored step was measured again");
}
