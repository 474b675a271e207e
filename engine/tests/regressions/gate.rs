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
        ("p50", 2.0, [0.96, 0.96], 6),
        ("p50", 3.0, [0.0, 0.5], 6),
        ("p50", 10.0, [0.0, 0.5], 3),
        // A neighbour of the base cannot make the new run slower.
        ("p50", 1.5, [0.5, 0.0], 3),
        // Waiting once for a core explains a tail of milliseconds.
        ("p99", 20.0, [0.0, 0.1], 6),
        ("p99", 200.0, [0.0, 0.1], 3),
    ];
    for (metric, slower, [in_base, in_new], code) in cases {
        let (base, new) = (disturbed(at.path(), "base", 1.0, in_base), disturbed(at.path(), "new", slower, in_new));
        let output = compare(&base, &new, &["--metric", metric]);
        let said = said(&output);
        assert_eq!(output.status.code(), Some(code), "{metric} {slower} {in_base} {in_new}: {said}");
        assert_eq!(said.contains("worse (doubtful)"), code != 3, "{said}");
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
    assert!(series.len() == 8 && series.iter().all(|series| series["changes"] == json!([])), "{series:?}");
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
    assert!(output.status.code() == Some(6) && !said(&output).contains("leader-instructions"), "{}", said(&output));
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

#[test]
fn a_threshold_below_one_percent_holds_for_the_history_of_counts() {
    let at = tempfile::tempdir().expect("a folder");
    for (day, leader) in (1..).zip([1004.0, 1000.0, 1004.0]) {
        counted(at.path(), day, "valgrind", leader);
    }
    let code = |threshold: &str| {
        let options = ["history", "--metric", "instructions", "--fail-on", "worse", "--threshold", threshold];
        program().args(options).arg(at.path()).output().expect("it runs").status.code()
    };
    assert_eq!(["0.2%", "0.5%"].map(code), [Some(3), Some(0)]);
}

fn built_with(run: PathBuf, profile: &str) -> PathBuf {
    edit_manifest(&run, |manifest| manifest["host"]["build"]["cargo_profile"] = json!(profile));
    run
}

#[test]
fn builds_of_different_profiles_do_not_compare_and_one_without_a_profile_does() {
    let at = tempfile::tempdir().expect("a folder");
    for (world, metric, code) in
        [("real", "p99", 2), ("real", "instructions", 2), ("virtual", "instructions", 2), ("virtual", "p99", 0)]
    {
        let [older, dist, release] = [1, 2, 3].map(|day| {
            let run = counted(at.path(), day, "valgrind", 1000.0);
            edit_manifest(&run, |manifest| manifest["host"]["cpu"] = json!("A"));
            edit_points(&run, |_, line| line["world"] = json!(world));
            run
        });
        let [dist, release] = [built_with(dist, "dist"), built_with(release, "release")];
        let output = compare(&dist, &release, &["--metric", metric]);
        assert_eq!(output.status.code(), Some(code), "{world} {metric}");
        assert_eq!(said(&output).contains("cargo_profile: dist and release"), code == 2, "{}", said(&output));
        // A single measured time decides nothing.
        let compared = Some(if (world, metric) == ("real", "p99") { 6 } else { 0 });
        assert_eq!(compare(&dist, &release, &["--metric", metric, "--across-hosts"]).status.code(), compared);
        assert_eq!(compare(&older, &release, &["--metric", metric]).status.code(), compared);
    }
}

#[test]
fn another_profile_begins_a_series_and_the_first_recorded_one_does_not() {
    let at = tempfile::tempdir().expect("a folder");
    for day in 1..=9 {
        let slower = if day > 6 { 1.5 } else { 1.0 };
        let run = counted(at.path(), day, "valgrind", 1000.0 * slower);
        edit_manifest(&run, |manifest| manifest["host"]["cpu"] = json!("A"));
        edit_points(&run, |_, line| line["response_ns"]["p99"] = json!(100.0 * slower));
        if day > 3 {
            built_with(run, if day > 6 { "release" } else { "dist" });
        }
    }
    let history = history(at.path());
    for metric in ["p99", "leader-instructions"] {
        let series = history["series"].as_array().expect("series").iter().filter(|series| series["metric"] == metric);
        let mut lengths: Vec<usize> = series.map(|series| series["values"].as_array().expect("values").len()).collect();
        lengths.sort_unstable();
        assert_eq!(lengths, [3, 6], "{history}");
    }
    assert_eq!(history["regressed"], false);
}

/// The downtime of a drill, in milliseconds.
#[derive(Clone, Copy, Debug)]
enum Downtime {
    Ended(u64),
    Unfinished(u64),
    NoFault,
}

use Downtime::{Ended, NoFault, Unfinished};

fn drill(at: &Path, day: usize, downtime: Downtime) -> PathBuf {
    let run = run_folder(at, &day.to_string(), "A", "real", &BEFORE);
    edit_manifest(&run, |manifest| manifest["started"] = json!(format!("2026-12-{day:02}T00:00:00Z")));
    edit_points(&run, |number, line| {
        line["timeline"] = json!({});
        if let Ended(ms) | Unfinished(ms) = downtime {
            let length_ns = ms * 1_000_000 + number as u64;
            line["faults"] = json!([{"gap_ns": length_ns}]);
            line["effects"] =
                json!([{"outage": {"length_ns": length_ns, "lasted": matches!(downtime, Unfinished(_))}}]);
        }
    });
    run
}

#[test]
fn an_unfinished_downtime_differs_only_from_one_below_it_and_a_run_without_a_fault_has_none() {
    let at = tempfile::tempdir().expect("a folder");
    for (base, new, verdict) in [
        (Ended(900), Unfinished(500), "inconclusive"),
        (Ended(900), Unfinished(900), "inconclusive"),
        (Ended(900), Unfinished(2000), "worse"),
        (Unfinished(900), Ended(500), "better"),
        (Unfinished(900), Ended(2000), "inconclusive"),
        (Unfinished(900), Unfinished(900), "inconclusive"),
        (NoFault, Ended(900), "worse"),
        (Ended(900), NoFault, "better"),
    ] {
        let output = compare(&drill(at.path(), 1, base), &drill(at.path(), 2, new), &["--json"]);
        let document: Json = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", said(&output)));
        let row = document["rows"].as_array().expect("rows").iter().find(|row| row["metric"] == "no-service");
        let row = row.expect("a row of the downtime");
        assert_eq!(row["verdict"], verdict, "{base:?} {new:?}");
        let [base, new] = [base, new].map(|downtime| matches!(downtime, Unfinished(_)));
        assert_eq!(row["lower_bound"], json!({"base": base, "new": new}));
        assert!(row["needs_repetitions"].is_null() && (!base && !new || row["ratio"].is_null()), "{row}");
    }
}

#[test]
fn history_takes_an_unfinished_downtime_for_no_gain_and_no_standard() {
    for (levels, verdict, changes) in [
        (&[Ended(900), Unfinished(400)][..], "lower bound", 0),
        (&[Ended(900), Unfinished(2000)], "worse", 1),
        (&[Ended(900), Unfinished(400), Ended(900)], "steady", 0),
        (&[Unfinished(400), Ended(900)], "steady", 0),
        (&[Unfinished(900), Ended(400)], "steady", 1),
        (&[NoFault, Ended(900)], "worse", 1),
    ] {
        let at = tempfile::tempdir().expect("a folder");
        for (day, &downtime) in (1..).zip(levels.iter().flat_map(|level| [level; 4])) {
            drill(at.path(), day, downtime);
        }
        let history = history(at.path());
        let series = history["series"].as_array().expect("series").iter().find(|it| it["metric"] == "no-service");
        let series = series.expect("a series of the downtime");
        assert_eq!(series["verdict"], verdict, "{levels:?}");
        assert_eq!(series["changes"].as_array().map(Vec::len), Some(changes), "{levels:?}");
    }
}
