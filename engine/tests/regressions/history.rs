//! The history of a metric over commits: changes are found where another tool finds them, and runs that cannot be compared
//! are left out.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use quorumbench_protocols::Prng;
use serde_json::{Value as Json, json};
use support::edit_manifest;

use crate::support;
use crate::support::desk::{all_text, program};

/// Creates the folder of a run.
fn run_folder(at: &Path, number: usize, cpu: &str, p99s: &[f64]) {
    let folder = at.join(format!("run-{number}"));
    fs::create_dir(&folder).expect("a folder");
    let manifest = json!({
        "name": "nightly", "started": format!("2026-11-{:02}T03:00:00Z", number + 1),
        "host": {"cpu": cpu, "cores": 2, "build": {"profile": "release", "commit": format!("c{number}")}},
    });
    fs::write(folder.join("manifest.json"), manifest.to_string()).expect("a manifest");
    let line = |(outstanding, p99): (usize, f64)| {
        let line = json!({
            "schema": "quorumbench.point/1", "world": "real", "axes": {"protocol": "raft", "outstanding": outstanding},
            "warnings": [], "completed_per_s": 1e6, "response_ns": {"p50": 500, "p99": p99},
        });
        format!("{line}\n")
    };
    let lines: String = p99s.iter().flat_map(|&p99| [line((1, p99)), line((64, 1000.0))]).collect();
    fs::write(folder.join("points.jsonl"), lines).expect("points");
}

fn history(folder: &Path, options: &[&str]) -> Output {
    program().arg("history").arg(folder).args(options).output().expect("it runs")
}

/// Creates twelve nightly runs. From the eighth on, one point is a fifth slower.
fn twelve_nights(at: &Path) {
    for night in 0..12_usize {
        let level = if night < 7 { 100.0 } else { 120.0 };
        run_folder(at, night, "A", &[level + (night % 3) as f64, 400.0, level]);
    }
}

#[test]
fn a_night_that_made_it_slower_is_named() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    fs::create_dir(at.path().join("something else")).expect("a folder");
    let output = history(at.path(), &["--metric", "p99"]);
    assert_eq!(output.status.code(), Some(3), "{}", all_text(&output));
    let text = all_text(&output);
    assert!(text.contains("nightly outstanding=1  p99\n"), "{text}");
    assert!(
        text.contains(
            "worse from 2026-11-08T03:00:00Z commit c7: 101 ns to 121 ns (+19.8 %); the previous run was of c6"
        ),
        "{text}"
    );
    assert!(text.contains('|') && text.contains("\n1 of 2 series changed\n"), "{text}");
    let document: Json =
        serde_json::from_slice(&history(at.path(), &["--metric", "p99", "--json"]).stdout).expect("JSON");
    let slower =
        document["series"].as_array().expect("series").iter().find(|series| series["point"]["outstanding"] == "1");
    let slower = slower.expect("it is there");
    assert_eq!(slower["values"].as_array().map(Vec::len), Some(12));
    assert_eq!((&slower["changes"][0]["commit"], &slower["changes"][0]["better"]), (&json!("c7"), &json!(false)));
}

#[test]
fn a_night_judges_the_metrics_of_a_pull_request() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..8, 100.0);
    assert_eq!(history(at.path(), &[]).status.code(), Some(0));
    edit_points(at.path(), 5..8, |line| line["response_ns"]["p50"] = 750.into());
    assert_eq!(history(at.path(), &[]).status.code(), Some(3));
}

#[test]
fn a_busy_night_hides_no_errors() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..8, 100.0);
    edit_points(at.path(), 0..8, |line| line["errors"] = 10.into());
    edit_points(at.path(), 6..8, |line| {
        line["errors"] = 15.into();
        line["warnings"] = json!(["busy_machine: others took 48 %"]);
    });
    assert_eq!(history(at.path(), &[]).status.code(), Some(3));
}

#[test]
fn nights_without_a_completed_command_never_pass() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..5, 100.0);
    edit_points(at.path(), 0..5, |line| line["completed_per_s"] = 0.0.into());
    assert_eq!(history(at.path(), &[]).status.code(), Some(6));
    edit_manifests(at.path(), 0..5, |manifest| manifest["program"] = "bench".into());
    assert_eq!(history(at.path(), &[]).status.code(), Some(5));
}

#[test]
fn the_errors_of_a_program_are_judged_by_their_share() {
    let at = tempfile::tempdir().expect("a folder");
    for night in 0..8 {
        run_folder(at.path(), night, "A", &vec![100.0; if night < 5 { 2 } else { 20 }]);
    }
    edit_manifests(at.path(), 0..8, |manifest| manifest["program"] = "bench".into());
    edit_points(at.path(), 0..8, |line| (line["commands"], line["errors"]) = (1000.into(), 5.into()));
    assert_eq!(history(at.path(), &[]).status.code(), Some(0));
    edit_points(at.path(), 5..8, |line| line["errors"] = 10.into());
    assert_eq!(history(at.path(), &[]).status.code(), Some(3));
}

/// Edits the manifests of these nights.
fn edit_manifests(at: &Path, nights: impl IntoIterator<Item = usize>, change: impl Fn(&mut Json)) {
    nights.into_iter().for_each(|night| edit_manifest(&at.join(format!("run-{night}")), &change));
}

/// Edits the points of these nights.
fn edit_points(at: &Path, nights: impl IntoIterator<Item = usize>, change: impl Fn(&mut Json)) {
    for night in nights {
        support::edit_points(&at.join(format!("run-{night}")), |_, line| change(line));
    }
}

#[test]
fn each_kind_of_machine_has_a_series_whichever_had_the_last_run() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    for night in 12..16 {
        run_folder(at.path(), night, "B", &[90.0]);
        let text = all_text(&history(at.path(), &["--metric", "p99"]));
        assert!(text.contains("nightly host=A, 2 cores/outstanding=1  p99\n"), "{text}");
        assert!(text.contains("worse from 2026-11-08T03:00:00Z commit c7"), "{text}");
    }
    assert!(all_text(&history(at.path(), &["--across-hosts"])).contains(" 16 runs"));
}

#[test]
fn a_new_kernel_ends_no_series_and_is_named_beside_a_change() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    for (first, kernel) in [(0, "Linux 6.8.0-1"), (7, "Linux 6.11.0-1")] {
        edit_manifests(at.path(), first..12, |manifest| manifest["host"]["kernel"] = kernel.into());
    }
    let text = all_text(&history(at.path(), &["--metric", "p99"]));
    assert!(text.contains(" 12 runs"), "{text}");
    let note = "the kernel changed too with the run of 2026-11-08T03:00:00Z: Linux 6.8.0-1 to Linux 6.11.0-1";
    assert!(text.contains(note), "{text}");
}

#[test]
fn a_run_counts_once_however_many_links_and_copies_there_are() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    let before = all_text(&history(at.path(), &["--metric", "p99"]));
    std::os::unix::fs::symlink("run-11", at.path().join("latest")).expect("a link");
    let copy = at.path().join("baseline");
    fs::create_dir(&copy).expect("a folder");
    for name in ["manifest.json", "points.jsonl"] {
        fs::copy(at.path().join("run-3").join(name), copy.join(name)).expect("copied");
    }
    let after = all_text(&history(at.path(), &["--metric", "p99"]));
    let note = "note: ignored, as copies of other runs or links to them: 2\n";
    assert_eq!(after.replace(note, ""), before);
    assert!(after.contains(note), "{after}");
}

#[test]
fn a_changed_experiment_begins_a_series_and_blames_no_commit() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    let spec = |faults: Json| json!({"run": {"warmup": "0s", "duration": "1s"}, "faults": faults});
    edit_manifests(at.path(), 0..7, |manifest| manifest["spec"] = spec(json!([])));
    let fault = json!([{"at": "100ms", "kind": "kill", "target": "leader"}]);
    edit_manifests(at.path(), 7..12, |manifest| manifest["spec"] = spec(fault.clone()));
    let text = all_text(&history(at.path(), &["--metric", "p99"]));
    assert!(text.contains("\n0 of 4 series changed\n") && text.contains("faults=none/outstanding=1"), "{text}");
    assert!(text.contains("faults=[{at:100ms,kind:kill,target:leader}]/outstanding=1"), "{text}");
}

#[test]
fn an_axis_that_older_programs_lack_has_its_default_there() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    for night in 6..12 {
        edit_points(at.path(), [night], |line| line["axes"]["groups"] = 1.into());
        let path = at.path().join(format!("run-{night}/points.jsonl"));
        let text = fs::read_to_string(&path).expect("points");
        fs::write(&path, text.clone() + &text.replace("\"groups\":1", "\"groups\":4")).expect("written");
    }
    let text = all_text(&history(at.path(), &["--metric", "p99"]));
    assert!(text.contains("nightly outstanding=1  p99\n") && text.contains(" 12 runs"), "{text}");
    assert!(text.contains("worse from 2026-11-08T03:00:00Z commit c7"), "{text}");
}

#[test]
fn doubtful_runs_are_marked_and_busy_machines_blame_no_commit() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    edit_points(at.path(), 7..12, |line| line["warnings"] = json!(["busy_machine: others took 48 %"]));
    edit_points(at.path(), [2], |line| line["warnings"] = json!(["overloaded: by a lot"]));
    edit_manifests(at.path(), [4], |manifest| manifest["state"] = "running".into());
    let text = all_text(&history(at.path(), &["--metric", "p99"]));
    assert!(text.contains("\n0 of 2 series changed\n"), "{text}");
    for note in [
        "busy_machine in 5 of 12 runs: 2026-11-12T03:00:00Z, ",
        "overloaded in 1 of 12 runs: 2026-11-03T03:00:00Z\n",
        "running in 1 of 12 runs: 2026-11-05T03:00:00Z\n",
    ] {
        assert!(text.contains(note), "{note}: {text}");
    }
}

#[test]
fn the_first_night_is_undecided() {
    let at = tempfile::tempdir().expect("a folder");
    run_folder(at.path(), 0, "A", &[100.0]);
    let output = history(at.path(), &["--metric", "p99"]);
    assert_eq!(output.status.code(), Some(6), "{}", all_text(&output));
    assert!(all_text(&output).contains("series with one run so far: 2"), "{}", all_text(&output));
}

#[test]
fn runs_of_several_jobs_lie_in_a_folder_each() {
    let at = tempfile::tempdir().expect("a folder");
    for night in 0..12 {
        let job = at.path().join(format!("job-{night}"));
        fs::create_dir(&job).expect("a folder");
        run_folder(&job, night, "A", &[100.0]);
    }
    assert!(all_text(&history(at.path(), &[])).contains(" 12 runs"));
}

/// A newer program may add an axis and a property of the machine. The series continues.
#[test]
fn a_newer_program_goes_on_with_older_runs() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    for night in 6..12 {
        let folder = at.path().join(format!("run-{night}"));
        let newer = |name: &str, from: &str, to: &str| {
            let path = folder.join(name);
            let text = fs::read_to_string(&path).expect("text").replace(from, to);
            fs::write(path, text).expect("written");
        };
        newer("points.jsonl", "\"protocol\":", "\"groups\":1,\"protocol\":");
        newer("manifest.json", "\"cpu\":", "\"tuning\":{\"smt\":\"on\"},\"cpu\":");
    }
    let text = all_text(&history(at.path(), &["--metric", "p99"]));
    assert!(text.contains(" 12 runs") && text.contains("\n1 of 2 series changed\n"), "{text}");
}

#[test]
fn unreadable_runs_are_reported() {
    let at = tempfile::tempdir().expect("a folder");
    let empty = history(at.path(), &[]);
    assert_eq!(empty.status.code(), Some(1));
    assert!(all_text(&empty).contains("there are no runs in"), "{}", all_text(&empty));
    let nowhere = history(&at.path().join("nowhere"), &[]);
    assert_eq!(nowhere.status.code(), Some(1));
    assert!(all_text(&nowhere).contains("name the folder that contains the runs"), "{}", all_text(&nowhere));
    twelve_nights(at.path());
    fs::write(at.path().join("run-3/points.jsonl"), "{").expect("written");
    let output = history(at.path(), &[]);
    assert!(output.status.code() == Some(3) && all_text(&output).contains("note: ignored: "), "{}", all_text(&output));
    assert_eq!(history(at.path(), &["--significance", "2"]).status.code(), Some(2));
}

#[test]
fn a_program_that_began_to_fail_is_not_called_better() {
    let at = tempfile::tempdir().expect("a folder");
    for night in 0..12 {
        run_folder(at.path(), night, "A", &[if night < 7 { 100.0 } else { 10.0 }]);
    }
    edit_manifests(at.path(), 0..12, |manifest| manifest["program"] = "bench".into());
    edit_points(at.path(), 0..12, |line| (line["commands"], line["errors"]) = (100.into(), 0.into()));
    assert!(all_text(&history(at.path(), &[])).contains("better from 2026-11-08"));
    edit_points(at.path(), 7..12, |line| line["errors"] = 90.into());
    let text = all_text(&history(at.path(), &[]));
    assert!(!text.contains("better from") && text.contains("more commands fail from 2026-11-08"), "{text}");
}

/// Two kinds of runners take turns; the kernel is patched every month, the experiment changes in May, a neighbour disturbs a
/// night in thirty, and some runs are copied. One commit of September made everything a fifth slower.
#[test]
#[ignore = "long"]
fn a_year_of_nights_blames_the_commit_that_made_it_slower_and_no_other() {
    const SLOWER: usize = 250;
    let at = tempfile::tempdir().expect("a folder");
    for night in 0..365_usize {
        let (runner, usual) = if night % 3 == 0 { ("B", 140.0) } else { ("A", 100.0) };
        let slower = if night >= SLOWER { 1.2 } else { 1.0 };
        let neighbour = if night % 30 == 7 { 2.0 } else { 1.0 };
        run_folder(at.path(), night, runner, &[usual * slower * neighbour + (night * 37 % 7) as f64]);
        edit_manifests(at.path(), [night], |manifest| {
            // Months of 28 days leave no date out of order.
            manifest["started"] = format!("2026-{:02}-{:02}T03:00:00Z", night / 28 % 12 + 1, night % 28 + 1).into();
            if night >= 336 {
                manifest["started"] = format!("2027-{:02}-{:02}T03:00:00Z", night / 28 - 11, night % 28 + 1).into();
            }
            manifest["host"]["kernel"] = format!("Linux 6.8.0-{}-generic", night / 30).into();
            let warmup = if night < 120 { "1s" } else { "2s" };
            manifest["spec"] = json!({"run": {"warmup": warmup, "duration": "1s"}, "faults": []});
        });
        if neighbour > 1.0 {
            edit_points(at.path(), [night], |line| line["warnings"] = json!(["busy_machine: others took 48 %"]));
        }
        if night % 50 == 9 {
            let [from, to] = [format!("run-{night}"), format!("copy-{night}")].map(|name| at.path().join(name));
            fs::create_dir(&to).expect("a folder");
            for file in ["manifest.json", "points.jsonl"] {
                fs::copy(from.join(file), to.join(file)).expect("copied");
            }
        }
    }
    let text = all_text(&history(at.path(), &["--metric", "p99"]));
    let blamed: Vec<&str> =
        text.lines().filter(|line| line.contains("worse from") || line.contains("better from")).collect();
    assert_eq!(blamed.len(), 2, "one for each kind of runner: {text}");
    assert!(blamed[0].contains("commit c250:") && blamed[1].contains("commit c252:"), "{blamed:?}");
}

/// Returns the exit code and the text of a gate on p99.
fn gate(folder: &Path, options: &[&str]) -> (i32, String) {
    let output = history(folder, &[&["--metric", "p99", "--fail-on"], options].concat());
    (output.status.code().expect("a code"), all_text(&output))
}

fn steady_nights(at: &Path, nights: std::ops::Range<usize>, level: f64) {
    nights.for_each(|night| run_folder(at, night, "A", &[level * (1.0 + (night % 3) as f64 / 100.0)]));
}

#[test]
fn one_far_worse_run_fails_at_once_and_is_an_outlier_when_the_next_is_steady() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..12, 100.0);
    assert_eq!(gate(at.path(), &["inconclusive"]).0, 0);
    steady_nights(at.path(), 12..13, 10_000.0);
    let (code, text) = gate(at.path(), &["worse"]);
    assert!(code == 3 && text.contains("outstanding=1 p99 is worse, since commit c12: 101 ns to 10.0 us"), "{text}");
    assert_eq!(history(at.path(), &[]).status.code(), Some(3), "no option is needed");
    steady_nights(at.path(), 13..14, 100.0);
    let (code, text) = gate(at.path(), &["inconclusive"]);
    assert!(code == 0 && text.contains("\n0 of 2 series changed\n"), "{text}");
}

#[test]
fn a_small_step_is_suspect_then_worse_and_fails_until_it_is_accepted() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..12, 100.0);
    steady_nights(at.path(), 12..13, 115.0);
    assert_eq!(["worse", "inconclusive"].map(|level| gate(at.path(), &[level]).0), [0, 6]);
    for night in 13..18 {
        steady_nights(at.path(), night..night + 1, 115.0);
        let (code, text) = gate(at.path(), &["worse", "--markdown"]);
        assert!(code == 3 && text.contains("add --accept c12") && text.contains("| worse |"), "{text}");
    }
    assert_eq!(
        ["c11", "c12", "c15", "c99"].map(|commit| gate(at.path(), &["worse", "--accept", commit]).0),
        [3, 0, 0, 2]
    );
    assert_eq!(gate(at.path(), &["worse", "--threshold", "20%"]).0, 0);
    steady_nights(at.path(), 18..20, 135.0);
    assert_eq!(gate(at.path(), &["worse", "--accept", "c12"]).0, 3);
}

#[test]
fn a_drift_that_no_two_neighbours_show_fails() {
    let at = tempfile::tempdir().expect("a folder");
    for night in 0..28 {
        steady_nights(at.path(), night..night + 1, 1000.0 * 1.01_f64.powf(night.saturating_sub(10) as f64));
    }
    let (code, text) = gate(at.path(), &["worse"]);
    assert!(code == 3 && text.contains("as a drift over") && text.contains("+1.0 % each"), "{text}");
    assert_eq!(gate(at.path(), &["worse", "--accept", "c27"]).0, 0);
}

#[test]
fn compare_history_and_report_take_the_same_folder_and_the_page_fits_its_runs() {
    let at = tempfile::tempdir().expect("a folder");
    let page = |paths: &[&Path]| {
        let output = program().arg("report").args(paths).output().expect("it runs");
        assert!(output.status.success(), "{}", all_text(&output));
        fs::read_to_string(paths[0].join("report.html")).expect("a page")
    };
    steady_nights(at.path(), 0..12, 100.0);
    (12..14).for_each(|night| run_folder(at.path(), night, "A", &[200.0, 201.0, 202.0, 203.0, 204.0, 205.0]));
    let many = page(&[at.path()]);
    assert!(many.contains("The newest run is worse in 1 of") && many.contains("% at c12"));
    run_folder(at.path(), 14, "A", &[400.0, 401.0, 402.0, 403.0, 404.0, 405.0]);
    let output = program().arg("compare").arg(at.path()).output().expect("it runs");
    assert!(output.status.code() == Some(3) && all_text(&output).contains("c13 in base, c14 in new"), "{output:?}");
}

#[test]
fn the_largest_change_is_blamed_and_one_run_that_undoes_it_fails_no_longer() {
    let at = tempfile::tempdir().expect("a folder");
    [(0..6, 100.0), (6..11, 200.0), (11..15, 220.0)]
        .into_iter()
        .for_each(|(nights, level)| steady_nights(at.path(), nights, level));
    let text = gate(at.path(), &["worse"]).1;
    assert!(text.contains("since commit c6 and one smaller change") && text.contains("--accept c11"), "{text}");
    steady_nights(at.path(), 15..16, 100.0);
    assert_eq!(gate(at.path(), &["worse"]).0, 0);
}

#[test]
fn a_newest_run_that_is_disturbed_lacks_a_point_or_is_damaged_does_not_pass_for_steady() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..8, 100.0);
    steady_nights(at.path(), 8..9, 150.0);
    let has = |code: i32, words: &str| {
        let said = gate(at.path(), &["inconclusive"]);
        assert!(said.0 == code && said.1.contains(words), "{said:?}");
    };
    has(3, "since commit c8");
    edit_points(at.path(), [8], |line| line["interference"] = json!({"others_share": 0.5, "stolen_share": 0.0}));
    has(6, "the machine was busy");
    edit_points(at.path(), [8], |line| line["axes"]["outstanding"] = 64.into());
    has(6, "outstanding=1 p99 is missing");
    fs::write(at.path().join("run-8/points.jsonl"), "").expect("written");
    has(1, "has no results to judge");
}

#[test]
fn runs_of_one_second_keep_their_order_and_are_accepted_one_by_one() {
    let at = tempfile::tempdir().expect("a folder");
    steady_nights(at.path(), 0..9, 100.0);
    steady_nights(at.path(), 9..13, 200.0);
    edit_manifests(at.path(), 0..13, |manifest| manifest["started"] = "2026-11-01T03:00:00Z".into());
    assert_eq!(["c8", "c9"].map(|commit| gate(at.path(), &["worse", "--accept", commit]).0), [3, 0]);
}

/// Returns the gate's exit code after each night of a list such as `A100 B140`, which has the processors and the values.
fn codes(nights: &str) -> String {
    let at = tempfile::tempdir().expect("a folder");
    let code = |(number, night): (usize, &str)| {
        run_folder(at.path(), number, &night[..1], &[night[1..].parse().expect("a value")]);
        gate(at.path(), &["worse"]).0.to_string()
    };
    nights.split(' ').enumerate().map(code).collect()
}

#[test]
fn a_regression_stays_open_on_other_machines_until_one_shows_it_undone() {
    assert_eq!(codes("A100 A101 A100 A101 A300 B420 C200 B421 B140 C67"), "6660333366");
    assert_eq!(codes("B140 A100 A101 A100 A101 A300 B140"), "6666036");
    assert_eq!(codes("A100 A101 A100 B9000 C8000 C80"), "666336");
}

#[test]
fn a_large_step_among_the_first_runs_fails() {
    assert_eq!(codes("A100 A1000 A1010 A990 A1000 A100"), "633330");
    assert_eq!(codes("A100 A101 A200 A201 A202"), "66633");
    assert_eq!(codes("A1000 A100 A101 A100"), "6660");
}

#[test]
fn a_renamed_point_accepts_nothing() {
    for (old, new, code) in [(300.0, 300.0, 3), (100.0, 1000.0, 3), (100.0, 130.0, 6)] {
        let at = tempfile::tempdir().expect("a folder");
        for (nights, level) in [(0..5, 100.0), (5..8, old), (8..14, new)] {
            steady_nights(at.path(), nights, level);
        }
        edit_points(at.path(), 8..14, |line| {
            if line["axes"]["outstanding"] == 1 {
                line["axes"]["outstanding"] = "one".into();
            }
        });
        let said = gate(at.path(), &["inconclusive"]);
        assert!(said.0 == code && said.1.contains("--accept c"), "{said:?}");
        assert_eq!(gate(at.path(), &["inconclusive", "--accept", "c8"]).0, 0);
    }
}

#[test]
fn a_further_mitigation_ends_no_series_and_switching_them_off_does() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    for (first, flaws) in [(0, "mitigated: spectre_v2"), (5, "mitigated: spectre_v2 tsa"), (11, "open: spectre_v2")] {
        edit_manifests(at.path(), first..12, |manifest| manifest["host"]["tuning"]["mitigations"] = flaws.into());
    }
    assert!(gate(at.path(), &["worse"]).1.contains(" 11 runs"));
}

#[test]
fn a_reverted_commit_is_not_blamed() {
    for (levels, blamed) in
        [([120.0, 300.0, 120.0], "c6"), ([250.0, 300.0, 120.0], "c12"), ([250.0, 280.0, 130.0], "c12")]
    {
        let at = tempfile::tempdir().expect("a folder");
        for (first, level) in (0..).step_by(6).zip([100.0].into_iter().chain(levels)) {
            steady_nights(at.path(), first..first + 6, level);
        }
        let text = gate(at.path(), &["worse", "--markdown"]).1;
        assert_eq!(text.matches(&format!("commit {blamed}:")).count(), 2, "{text}");
    }
}

#[test]
fn no_value_becomes_a_command_in_the_log_of_a_job() {
    let at = tempfile::tempdir().expect("a folder");
    twelve_nights(at.path());
    edit_manifests(at.path(), 0..12, |manifest| {
        manifest["name"] = "::error::a".into();
        manifest["commit"] = format!("{}\nforged ##[error]", manifest["started"]).into();
    });
    for command in ["history", "compare"] {
        let text = all_text(&program().arg(command).arg(at.path()).output().expect("it runs"));
        assert!(text.contains("\\nforged") && !text.contains("##["), "{text}");
        assert!(!text.lines().any(|line| line.trim_start().starts_with("::")), "{text}");
    }
}

#[test]
fn the_data_of_github_action_benchmark_is_a_history_in_any_unit() {
    let at = tempfile::tempdir().expect("a folder");
    let entry = |night: u64| {
        let (time, unit, rate) = if night < 6 { (900.0, "ns/op", "5") } else { (1.8, "us/op\t3 B/op", "9") };
        json!({"commit": {"id": format!("c{night}")}, "date": night * 86_400_000, "tool": "go", "benches": [
            {"name": "put", "value": time, "unit": unit}, {"name": "get", "value": rate, "unit": "ops/ms"},
            {"name": "none", "value": null, "unit": "ns"},
        ]})
    };
    let file = at.path().join("data.js");
    let data = json!({"entries": {"kv": (0..9).map(entry).collect::<Vec<_>>()}});
    fs::write(&file, format!("\u{feff}window.BENCHMARK_DATA = {data:#};")).expect("written");
    let text = all_text(&history(&file, &[]));
    for part in
        ["worse in 1 of 2", "put time is worse, since commit c6: 900 ns to 1.80 us", "5,000 to 9,000", "no numbers: 9"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(program().arg("report").arg(at.path()).output().expect("it runs").status.success());
    fs::write(&file, "{}").expect("written");
    assert!(all_text(&history(&file, &[])).contains("missing field `entries`"));
}

/// Writes a `data.js` with 17 nights of `put` and `get`, which both get 40 % slower on the thirteenth.
fn step_at_commits(at: &Path, commit: fn(u64) -> String) -> PathBuf {
    let entry = |night: u64| {
        let value = if night < 12 { 100 } else { 140 } + night % 3;
        let benches = ["put", "get"].map(|name| json!({"name": name, "value": value, "unit": "us"}));
        json!({"commit": {"id": commit(night)}, "date": night * 86_400_000, "tool": "go", "benches": benches})
    };
    let file = at.join("data.js");
    fs::write(&file, json!({"entries": {"kv": (0..17).map(entry).collect::<Vec<_>>()}}).to_string()).expect("written");
    file
}

#[test]
fn a_commit_that_had_both_levels_is_not_blamed() {
    let at = tempfile::tempdir().expect("a folder");
    let found = |commit| {
        let file = step_at_commits(at.path(), commit);
        let document: Json = serde_json::from_slice(&history(&file, &["--json"]).stdout).expect("JSON");
        (document["series"][0]["blamed_commit"].clone(), all_text(&history(&file, &[])).contains("since commit"))
    };
    assert_eq!(found(|night| if night < 12 { "a" } else { "b" }.into()), (json!("b"), true));
    assert_eq!(found(|night| if night < 3 { "a" } else { "b" }.into()), (Json::Null, false));
    // An old commit is measured again after the step.
    assert_eq!(found(|night| format!("c{}", if night == 15 { 5 } else { night })), (Json::Null, false));
    assert!(program().arg("report").arg(at.path().join("data.js")).output().expect("it runs").status.success());
    assert!(at.path().join("report.html").is_file());
}

#[test]
fn a_series_or_a_metric_has_a_threshold_of_its_own() {
    let at = tempfile::tempdir().expect("a folder");
    let file = step_at_commits(at.path(), |night| format!("c{night}"));
    let worse = |thresholds: &[&str]| {
        let options: Vec<&str> = thresholds.iter().flat_map(|it| ["--threshold", it]).chain(["--json"]).collect();
        let document: Json = serde_json::from_slice(&history(&file, &options).stdout).expect("JSON");
        let series = document["series"].as_array().expect("series").iter().filter(|it| it["verdict"] == "worse");
        series.map(|it| it["point"]["benchmark"].clone()).collect::<Json>()
    };
    assert_eq!([worse(&["put=50%"]), worse(&["get=10%", "50%"])], [json!(["get"]), json!(["get"])]);
    assert_eq!([worse(&["time=50%"]), worse(&["kv=50%", "put,time=10%"])], [json!([]), json!(["put"])]);
    for absent in ["pot=50%", "cpu=50%", "put,p99=50%"] {
        let said = history(&file, &["--threshold", absent]);
        assert!(said.status.code() == Some(2) && all_text(&said).contains("applies to nothing"), "{absent}");
    }
}

#[test]
fn slow_nights_close_no_regression() {
    let nights = "A100 A101 A100 A101 A100 A101 A115 A116 A115 A160 A116 A115 A161 A115 A116 A115";
    assert_eq!(codes(nights), "6660000333333333");
}

#[test]
fn a_further_loss_that_ends_on_another_machine_closes_no_regression() {
    assert_eq!(codes("A100 A101 A100 A101 A100 A200 A201 B200 B400 B401 B400 B200 B201 B200 B100"), "666003333333330");
    assert_eq!(codes("A100 A101 A100 A101 A200 B200 B201 B200 B400 B201 B200 B201"), "666033333333");
}

/// Creates an interleaved run for each value, whose reference is the first. Returns their folders.
fn nights_with_reference(at: &Path, values: &[f64]) -> Vec<PathBuf> {
    let folders: Vec<PathBuf> = (0..values.len()).map(|night| at.join(format!("pair-{night}"))).collect();
    for (night, folder) in folders.iter().enumerate() {
        fs::create_dir(folder).expect("a folder");
        for (side, commit) in [("base", 0), ("new", night)] {
            run_folder(at, night, "A", &[values[commit]; 10]);
            let run = folder.join(side);
            fs::rename(at.join(format!("run-{night}")), &run).expect("renamed");
            support::edit_points(&run, |index, line| line["repetition"] = (index / 2).into());
            edit_manifest(&run, |manifest| {
                manifest["interleaved"] = night.to_string().into();
                manifest["host"]["build"]["commit"] = format!("c{commit}").into();
            });
        }
    }
    folders
}

#[test]
fn interleaved_runs_have_the_same_history_if_each_is_named() {
    let at = tempfile::tempdir().expect("a folder");
    let folders = nights_with_reference(at.path(), &[100.0, 101.0, 100.0, 150.0]);
    let named = program().arg("history").args(folders).output().expect("it runs");
    assert_eq!(all_text(&named), all_text(&history(at.path(), &[])));
}

#[test]
fn earlier_reverted_losses_do_not_shrink_a_regression_against_the_reference() {
    let at = tempfile::tempdir().expect("a folder");
    nights_with_reference(at.path(), &[100.0, 130.0, 131.0, 100.0, 130.0, 131.0, 100.0, 200.0]);
    let text = gate(at.path(), &["worse"]).1;
    assert_eq!(text.matches("commit c7: 100 ns to 200 ns").count(), 2, "{text}");
}

fn document(folder: &Path, options: &[&str]) -> Json {
    serde_json::from_slice(&history(folder, &[options, &["--json"]].concat()).stdout).expect("JSON")
}

/// Returns the commit that is blamed for the p99 of the point that varies, if that is worse.
fn blamed(folder: &Path, options: &[&str]) -> Option<String> {
    let document = document(folder, &[options, &["--metric", "p99"]].concat());
    let worse = document["series"].as_array().expect("series").iter().find(|series| series["verdict"] == "worse")?;
    Some(worse["blamed_commit"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn the_loss_of_a_gain_that_its_pairs_prove_fails_at_once_and_until_it_is_accepted() {
    for (values, culprit) in [
        (&[1000.0, 1001.0, 999.0, 500.0, 501.0, 900.0][..], "c5"),
        (&[1000.0, 1001.0, 999.0, 500.0, 501.0, 900.0, 901.0, 899.0, 900.0], "c5"),
        (&[1000.0, 500.0, 1000.0], "c2"),
        (&[1000.0, 1001.0, 500.0, 501.0, 499.0, 500.0, 501.0, 600.0], "c7"),
    ] {
        let at = tempfile::tempdir().expect("a folder");
        nights_with_reference(at.path(), values);
        assert_eq!(blamed(at.path(), &[]).as_deref(), Some(culprit), "{values:?}");
        assert_eq!(blamed(at.path(), &["--accept", culprit]), None, "{values:?}");
    }
}

#[test]
fn a_gain_sets_no_standard_if_the_code_may_not_have_caused_it() {
    let edits: [fn(&Path); 4] = [
        |run| edit_manifest(run, |manifest| manifest["host"]["cpu"] = "B".into()),
        |run| edit_manifest(run, |manifest| manifest["host"]["build"]["commit"] = "c2".into()),
        |run| {
            support::edit_points(run, |index, line| {
                if index == 0 {
                    line["response_ns"]["p99"] = 1000.into();
                }
            });
        },
        |run| {
            edit_manifest(run, |manifest| manifest["program"] = "bench".into());
            support::edit_points(run, |_, line| (line["commands"], line["errors"]) = (100.into(), 50.into()));
        },
    ];
    for (number, edit) in edits.into_iter().enumerate() {
        let at = tempfile::tempdir().expect("a folder");
        let nights = nights_with_reference(at.path(), &[1000.0, 1001.0, 999.0, 850.0, 1000.0, 1001.0]);
        assert_eq!(blamed(at.path(), &[]).as_deref(), Some("c4"));
        edit(&nights[3].join("new"));
        assert_eq!(blamed(at.path(), &[]), None, "{number}");
    }
}

/// Each night's pairs agree exactly, so only the series shows that ratios vary by 3 % from night to night.
#[test]
#[ignore = "long"]
fn ratios_that_vary_between_nights_lose_no_gain() {
    for seed in 0..10 {
        let mut prng = Prng::new(seed);
        let mut values = vec![1000.0];
        values.extend((0..27).map(|_| 500.0 * (1.0 + 0.03 * ((0..12).map(|_| prng.unit()).sum::<f64>() - 6.0))));
        let at = tempfile::tempdir().expect("a folder");
        nights_with_reference(at.path(), &values);
        assert_eq!(blamed(at.path(), &[]), None, "{seed}");
    }
}

#[test]
fn another_profile_ends_a_series_of_ratios() {
    let at = tempfile::tempdir().expect("a folder");
    let nights = nights_with_reference(at.path(), &[1000.0, 800.0, 801.0, 800.0, 900.0, 901.0]);
    assert_eq!(blamed(at.path(), &[]).as_deref(), Some("c4"));
    for (night, folder) in nights.iter().enumerate() {
        let profile = if night < 4 { "dist" } else { "release" };
        edit_manifest(&folder.join("new"), |manifest| manifest["host"]["build"]["cargo_profile"] = profile.into());
    }
    assert_eq!(blamed(at.path(), &[]), None);
}

#[test]
fn a_reference_of_another_profile_blames_no_commit() {
    let at = tempfile::tempdir().expect("a folder");
    let nights = nights_with_reference(at.path(), &[1000.0, 1001.0, 1000.0, 1200.0, 1201.0]);
    for (night, folder) in nights.iter().enumerate() {
        for (side, profile) in [("base", "dist"), ("new", if night < 3 { "dist" } else { "release" })] {
            edit_manifest(&folder.join(side), |manifest| manifest["host"]["build"]["cargo_profile"] = profile.into());
        }
    }
    assert_eq!(blamed(at.path(), &[]), None);
    assert_eq!(blamed(at.path(), &["--across-hosts"]).as_deref(), Some("c3"));
}

/// Returns the history of twelve entries of Go's benchmarks, whose values change with the ninth. All have one name and unit.
fn imported(unit: &str, before: &[f64], after: &[f64]) -> Json {
    let at = tempfile::tempdir().expect("a folder");
    let entry = |night: u32| {
        let bench =
            |value: &f64| json!({"name": "put", "unit": unit, "value": value * (1.0 + f64::from(night % 3) / 500.0)});
        let benches: Vec<Json> = if night < 8 { before } else { after }.iter().map(bench).collect();
        json!({"commit": {"id": format!("c{night}")}, "date": night * 86_400_000, "tool": "go", "benches": benches})
    };
    let file = at.path().join("data.js");
    fs::write(&file, json!({"entries": {"kv": (0..12).map(entry).collect::<Vec<_>>()}}).to_string()).expect("written");
    document(&file, &[])
}

#[test]
fn a_halved_rate_is_worse_in_any_spelling_and_an_unknown_unit_has_a_note() {
    let rates = ["tps", "QPS", "rps", "kIOPS", "Mbps", "write-tps", "ops/sec", "tx/second", "requests per second"];
    let costs = ["ns/op", "ps", "p99-ms", "B/op", "allocs/op", "ms per op"];
    for (units, is_worse, notes) in [(&rates[..], true, 0), (&costs, false, 0), (&["hits", "ops", ""], false, 1)] {
        for unit in units {
            let history = imported(unit, &[5000.0], &[2500.0]);
            assert_eq!(history["regressed"], is_worse, "{unit}");
            assert_eq!(history["notes"].as_array().map(Vec::len), Some(notes), "{unit}");
        }
    }
}

#[test]
fn benchmarks_of_one_name_have_a_series_each_unless_they_are_repetitions() {
    for (before, after, series, is_worse) in [
        (&[20.0, 5000.0][..], &[60.0, 5000.0][..], 2, true),
        (&[20.0, 21.0, 20.0], &[20.0, 21.0, 26.0], 3, true),
        (&[20.0, 21.0, 20.0], &[30.0, 31.0, 30.0], 1, true),
        (&[20.0, 5000.0], &[900.0, 20.0, 5000.0], 5, false),
    ] {
        let history = imported("ns/op", before, after);
        assert_eq!(history["series"].as_array().map(Vec::len), Some(series), "{history}");
        assert_eq!(history["regressed"], is_worse, "{history}");
    }
}
