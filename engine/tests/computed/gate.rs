//! The gate fails on changes that the machine cannot explain, and never compares unlike with unlike.

use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use super::compare::{BEFORE, compare, run_folder, said};
use crate::support::desk::program;
use crate::support::{edit_manifest, edit_points};

/// Creates a run on a virtual machine, with throughput and times worse by a factor, of whose cores others took a share.
fn disturbed(at: &Path, name: &str, slower: f64, others_share: f64) -> PathBuf {
    let run = run_folder(at, name, "A", "real", &BEFORE);
    edit_manifest(&run, |manifest| manifest["host"]["virtual_machine"] = json!(true));
    edit_points(&run, |number, line| {
        let time_ns = BEFORE[number] * slower * 1000.0;
        line["completed_per_s"] = json!(1e11 / time_ns);
        line["response_ns"] = json!({"p50": time_ns, "p99": 2.0 * time_ns});
        line["interference"] = json!({"others_share": others_share, "stolen_share": 0.0});
    });
    run
}

#[test]
fn doubt_raises_the_threshold_only_by_what_the_disturbance_explains() {
    let at = tempfile::tempdir().expect("a folder");
    let cases = [
        ("throughput", 2.0, [0.0, 0.0], 3),
        ("throughput", 2.0, [0.2, 0.2], 3),
        ("throughput", 1.3, [0.0, 0.0], 0),
        ("p50", 1.4, [0.001, 0.001], 3),
        ("p50", 10.0, [0.96, 0.96], 3),
        ("p50", 2.0, [0.96, 0.96], 0),
        ("p50", 3.0, [0.0, 0.5], 0),
        ("p50", 10.0, [0.0, 0.5], 3),
        // A neighbour of the base cannot make the new run slower.
        ("p50", 1.5, [0.5, 0.0], 3),
        // Waiting once for a core explains a tail of milliseconds.
        ("p99", 20.0, [0.0, 0.1], 0),
        ("p99", 200.0, [0.0, 0.1], 3),
    ];
    for (metric, slower, [in_base, in_new], code) in cases {
        let (base, new) = (disturbed(at.path(), "base", 1.0, in_base), disturbed(at.path(), "new", slower, in_new));
        let output = compare(&base, &new, &["--metric", metric]);
        let said = said(&output);
        assert_eq!(output.status.code(), Some(code), "{metric} {slower} {in_base} {in_new}: {said}");
        assert_eq!(said.contains("worse (doubtful)"), code == 0, "{said}");
        let reversed = compare(&new, &base, &["--metric", metric, "--fail-on", "inconclusive"]);
        assert_eq!(reversed.status.code(), Some(if code == 3 { 0 } else { 6 }), "a gain is judged alike");
    }
}

fn history(folder: &Path) -> Json {
    let output = program().args(["history", "--json"]).arg(folder).output().expect("it runs");
    serde_json::from_slice(&output.stdout).expect("one document")
}

/// Creates a run of a day in December; `threads` is the axis, and `None` for a release that shared them unasked.
fn with_threads(at: &Path, day: usize, threads: Option<&str>, slower: f64) -> PathBuf {
    let run = disturbed(at, &day.to_string(), slower, 0.0);
    edit_manifest(&run, |manifest| manifest["started"] = json!(format!("2026-12-{day:02}T00:00:00Z")));
    edit_points(&run, |_, line| {
        line["axes"]["wait"] = json!("block");
        match threads {
            Some(threads) => line["axes"]["threads"] = json!(threads),
            None => line["chosen"] = json!({"threads": 2}),
        }
    });
    run
}

#[test]
fn threads_that_an_older_release_shared_are_no_change_of_speed() {
    let at = tempfile::tempdir().expect("a folder");
    let older: Vec<_> = (1..=8).map(|day| with_threads(at.path(), day, None, 1.0)).collect();
    let own: Vec<_> = (9..=16).map(|day| with_threads(at.path(), day, Some("own"), 2.0)).collect();
    let refused = compare(&older[0], &own[0], &[]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(said(&refused).contains("threads is shared in base and own in new"), "{}", said(&refused));
    let series = history(at.path())["series"].as_array().expect("series").clone();
    assert!(series.len() == 4 && series.iter().all(|series| series["changes"] == json!([])), "{series:?}");
    let shared = with_threads(at.path(), 17, Some("shared"), 2.0);
    assert_eq!(compare(&older[0], &shared, &[]).status.code(), Some(3));
}

/// Creates a run of one repetition on a busy machine of its own kind, whose leader takes so many instructions.
fn counted(at: &Path, day: usize, counter: &str, leader: f64) -> PathBuf {
    let run = run_folder(at, &day.to_string(), &format!("processor {day}"), "real", &[100.0]);
    edit_manifest(&run, |manifest| manifest["started"] = json!(format!("2026-12-{day:02}T00:00:00Z")));
    edit_points(&run, |_, line| {
        line["interference"] = json!({"others_share": 0.9, "stolen_share": 0.0});
        line["instructions"] = json!({
            "counter": counter, "architecture": "x86_64", "optimised": true,
            "all": leader + 3000.0, "leader": leader, "followers": 2000.0, "clients": 1000.0,
        });
    });
    run
}

#[test]
fn two_percent_more_instructions_in_one_role_fail_without_repetitions() {
    let at = tempfile::tempdir().expect("a folder");
    let base = counted(at.path(), 1, "valgrind", 1000.0);
    for (leader, threshold, code, sentence) in [
        (1020.0, &[][..], 3, "1 worse, 0 better, 3 the same, 0 inconclusive"),
        (1009.0, &[], 0, "0 worse, 0 better, 4 the same, 0 inconclusive"),
        (980.0, &[], 0, "0 worse, 1 better, 3 the same, 0 inconclusive"),
        (1020.0, &["--threshold", "3%"], 0, "4 the same"),
    ] {
        let new = counted(at.path(), 2, "valgrind", leader);
        let output = compare(&base, &new, &[&["--metric", "instructions"], threshold].concat());
        assert!(output.status.code() == Some(code) && said(&output).contains(sentence), "{}", said(&output));
    }
}

#[test]
fn counts_of_different_sources_never_compare() {
    let at = tempfile::tempdir().expect("a folder");
    let (base, new) = (counted(at.path(), 1, "valgrind", 1000.0), counted(at.path(), 2, "hardware", 1500.0));
    let output = compare(&base, &new, &["--metric", "instructions", "--across-hosts", "--partial"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(said(&output).contains("cannot be compared with counts by hardware on x86_64"), "{}", said(&output));
    let output = compare(&base, &new, &["--across-hosts", "--partial"]);
    assert!(output.status.code() == Some(0) && !said(&output).contains("leader-instructions"), "{}", said(&output));
}

#[test]
fn history_finds_the_first_run_with_more_instructions_within_one_source() {
    let at = tempfile::tempdir().expect("a folder");
    let runs =
        [("valgrind", 1000.0), ("hardware", 1500.0), ("valgrind", 1006.0), ("hardware", 1500.0), ("valgrind", 1012.0)];
    for (day, (counter, leader)) in (1..).zip(runs) {
        counted(at.path(), day, counter, leader);
    }
    let history = history(at.path());
    let changed = history["series"].as_array().expect("series").iter().filter(|series| series["changes"] != json!([]));
    let changed: Vec<_> = changed.map(|series| (&series["metric"], &series["point"])).collect();
    assert_eq!(changed, [(&json!("leader-instructions"), &json!({"counter": "valgrind on x86_64"}))]);
}
