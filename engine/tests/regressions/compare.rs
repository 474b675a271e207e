//! Comparison of runs as a gate: few false alarms, regressions are detected, and runs that cannot be compared are refused.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use quorumbench_analysis::compare::{Comparison, ComparisonVerdict, Design, Terms, judge};
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::StoredRun;
use quorumbench_protocols::Prng;
use serde_json::{Value as Json, json};
use support::{edit_manifest, edit_points};

use crate::support;
use crate::support::desk::{PROGRAM, program};

/// A latency as measured on a shared machine: about 5 % of noise with a longer upper tail, and an occasional disturbed run.
fn noisy(prng: &mut Prng, typical: f64) -> f64 {
    let bell: f64 = (0..12).map(|_| prng.unit()).sum::<f64>() - 6.0;
    let disturbed = if prng.unit() < 0.05 { 1.0 + 0.3 * prng.unit() } else { 1.0 };
    typical * (0.05 * bell).exp() * disturbed
}

fn sample(prng: &mut Prng, count: usize, typical: f64) -> Vec<f64> {
    (0..count).map(|_| noisy(prng, typical)).collect()
}

fn p99() -> Metric {
    Metric::named("p99").expect("there is one")
}

/// Returns the share of `of` comparisons whose verdict satisfies `says`.
fn share(of: usize, seed: u64, effect: f64, repetitions: usize, says: impl Fn(ComparisonVerdict) -> bool) -> f64 {
    let mut prng = Prng::new(seed);
    let said = (0..of).filter(|_| {
        let (base, new) = (sample(&mut prng, repetitions, 1000.0), sample(&mut prng, repetitions, 1000.0 * effect));
        says(judge(Design::Samples, &[(p99(), &base, &new)], 0.05)[0].verdict)
    });
    said.count() as f64 / of as f64
}

fn differs(verdict: ComparisonVerdict) -> bool {
    matches!(verdict, ComparisonVerdict::Better | ComparisonVerdict::Worse)
}

#[test]
#[ignore = "long"]
fn a_thousand_comparisons_of_the_same_raise_few_false_alarms() {
    for repetitions in [5, 10] {
        let alarms = share(1000, 1, 1.0, repetitions, differs);
        assert!(alarms < 0.05, "{repetitions} repetitions: {alarms}");
    }
}

/// Like [`share`], for pairs. The machine's speed varies threefold between pairs, and each measurement by 5 %.
fn share_of_pairs(
    of: usize,
    seed: u64,
    effect: f64,
    repetitions: usize,
    says: impl Fn(ComparisonVerdict) -> bool,
) -> f64 {
    let mut prng = Prng::new(seed);
    let said = (0..of).filter(|_| {
        let levels: Vec<f64> = (0..repetitions).map(|_| 1000.0 * 3.0_f64.powf(prng.unit())).collect();
        let base: Vec<f64> = levels.iter().map(|&level| noisy(&mut prng, level)).collect();
        let new: Vec<f64> = levels.iter().map(|&level| noisy(&mut prng, level * effect)).collect();
        says(judge(Design::Pairs, &[(p99(), &base, &new)], 0.05)[0].verdict)
    });
    said.count() as f64 / of as f64
}

#[test]
#[ignore = "long"]
fn pairs_raise_few_false_alarms_and_catch_a_tenth() {
    for repetitions in [6, 10, 20] {
        let alarms = share_of_pairs(1000, 7, 1.0, repetitions, differs);
        assert!(alarms < 0.05, "{repetitions} pairs: {alarms}");
    }
    let caught = share_of_pairs(500, 8, 1.1, 10, |verdict| verdict == ComparisonVerdict::Worse);
    assert!(caught > 0.8, "{caught}");
}

#[test]
#[ignore = "long"]
fn a_tenth_more_is_caught_with_ten_repetitions() {
    let caught = share(500, 2, 1.1, 10, |verdict| verdict == ComparisonVerdict::Worse);
    assert!(caught > 0.8, "{caught}");
    let praised = share(500, 3, 0.9, 10, |verdict| verdict == ComparisonVerdict::Better);
    assert!(praised > 0.8, "{praised}");
}

/// Each of 60 tables has 30 equal rows: the correction limits the false alarms of a whole table, not of each row.
#[test]
#[ignore = "long"]
fn large_tables_raise_no_more_alarms_than_small_ones() {
    let mut prng = Prng::new(4);
    let tables = (0..60).filter(|_| {
        let rows: Vec<_> = (0..30).map(|_| (sample(&mut prng, 10, 1000.0), sample(&mut prng, 10, 1000.0))).collect();
        let samples: Vec<_> = rows.iter().map(|(base, new)| (p99(), base.as_slice(), new.as_slice())).collect();
        judge(Design::Samples, &samples, 0.0).iter().any(|judged| differs(judged.verdict))
    });
    let alarms = tables.count();
    assert!(alarms <= 7, "{alarms} tables of 60");
}

/// After an inconclusive comparison of equal programs, the number of repetitions it recommends is conclusive in at least
/// four of five cases.
#[test]
#[ignore = "long"]
fn repetitions_that_are_said_to_be_enough_are() {
    let mut prng = Prng::new(5);
    for (design, pilot) in [(Design::Samples, 5), (Design::Pairs, 8)] {
        let mut compare = |repetitions: usize| {
            let [base, new] = [0, 1].map(|_| sample(&mut prng, repetitions, 1000.0));
            judge(design, &[(p99(), &base, &new)], 0.05)[0].verdict
        };
        let mut again = Vec::new();
        while again.len() < 100 {
            if let ComparisonVerdict::Inconclusive { needs } = compare(pilot) {
                again.push(compare(needs));
            }
        }
        let decided = again.iter().filter(|verdict| !matches!(verdict, ComparisonVerdict::Inconclusive { .. })).count();
        assert!(decided >= 80, "{design:?}, {pilot} repetitions at first: {decided} of 100");
    }
}

/// A change of the size that a comparison calls detectable is detected by most other comparisons with as many repetitions.
#[test]
fn changes_that_are_said_to_show_do() {
    let mut prng = Prng::new(6);
    for (design, repetitions) in [(Design::Samples, 5), (Design::Samples, 10), (Design::Pairs, 8), (Design::Pairs, 12)]
    {
        let mut compare = |change: f64| {
            let (base, new) =
                (sample(&mut prng, repetitions, 1000.0), sample(&mut prng, repetitions, 1000.0 * (1.0 + change)));
            judge(design, &[(p99(), &base, &new)], 0.05)[0]
        };
        let said: Vec<f64> = (0..40).map(|_| compare(0.0).detectable).collect();
        let change = quorumbench_analysis::compare::statistics::median(&said);
        let seen = (0..100).filter(|_| compare(change).verdict == ComparisonVerdict::Worse).count();
        assert!(seen >= 70, "{design:?}, {repetitions} repetitions, {change}: {seen} of 100");
    }
}

/// A shared machine. A neighbour keeps a core busy from time to time, and the virtual cores move on the host. Each state
/// lasts for about ten repetitions, slows everything down, and is visible in the recorded interference.
struct SharedMachine {
    prng: Prng,
    neighbour: bool,
    far: bool,
}

impl SharedMachine {
    /// Measures a point once, with a program slower by the factor `effect`.
    fn measure(&mut self, repetition: usize, effect: f64) -> Json {
        self.neighbour ^= self.prng.unit() < 0.1;
        self.far ^= self.prng.unit() < 0.1;
        let slower = if self.neighbour { 1.5 } else { 1.0 } * if self.far { 1.4 } else { 1.0 };
        let p99 = noisy(&mut self.prng, 1e6 * slower * effect);
        let others_share = if self.neighbour { 0.48 } else { 0.01 };
        let round_trip_ns = if self.far { 300.0 } else { 64.0 };
        json!({
            "repetition": repetition, "response_ns": {"p99": p99}, "core_round_trip_ns": [round_trip_ns, round_trip_ns],
            "interference": {"others_share": others_share, "stolen_share": 0.0},
        })
    }

    /// Compares two runs of 20 repetitions, measured one after the other or in turn. The new program is slower by the factor
    /// `effect`.
    fn compare(&mut self, in_turn: bool, effect: f64) -> Comparison {
        let mut sides = [Vec::new(), Vec::new()];
        for turn in 0..40 {
            let (repetition, side) = if in_turn { (turn / 2, (turn + turn / 2) % 2) } else { (turn % 20, turn / 20) };
            sides[side].push(self.measure(repetition, if side == 1 { effect } else { 1.0 }));
        }
        let [base, new] = sides.map(|lines| StoredRun {
            path: format!("{}", lines[0]["response_ns"]).into(),
            manifest: if in_turn { json!({"interleaved": "one"}) } else { json!({}) },
            points: [([("world".to_owned(), "real".to_owned())].into(), lines)].into(),
            fingerprint: [].into(),
            commit: String::new(),
        });
        let terms = Terms { metrics: vec![p99()], thresholds: Vec::new(), across_hosts: false, partial: false };
        Comparison::of(&base, &new, &terms).expect("they compare")
    }
}

#[test]
#[ignore = "long"]
fn a_shared_machine_raises_few_false_alarms_and_hides_nothing_from_runs_in_turn() {
    let mut machine = SharedMachine { prng: Prng::new(12), neighbour: false, far: false };
    let mut regressed = |in_turn, effect| (0..100).filter(|_| machine.compare(in_turn, effect).has_regressed()).count();
    let (apart, in_turn, slower) = (regressed(false, 1.0), regressed(true, 1.0), regressed(true, 1.2));
    assert!(apart < 5 && in_turn < 5, "of 100 comparisons of the same, {apart} and {in_turn} fail");
    assert!(slower > 80, "a program that is a fifth slower fails in {slower} of 100");
}

/// Creates the folder of a run with a point for each p99, and a constant throughput.
pub(super) fn run_folder(at: &Path, name: &str, cpu: &str, world: &str, p99s: &[f64]) -> PathBuf {
    let folder = at.join(name);
    fs::create_dir_all(&folder).expect("a folder");
    let manifest = json!({"host": {"cpu": cpu, "cores": 2, "build": {"profile": "release", "commit": name}}});
    fs::write(folder.join("manifest.json"), manifest.to_string()).expect("a manifest");
    let line = |(repetition, p99): (usize, &f64)| {
        let line = json!({
            "schema": "quorumbench.point/1", "repetition": repetition, "world": world,
            "axes": {"protocol": "raft", "outstanding": 16}, "warnings": [],
            "completed_per_s": 1e6, "response_ns": {"p50": 500, "p99": p99}, "cost": {"cpu_ns_per_command": 90.0},
        });
        format!("{line}\n")
    };
    fs::write(folder.join("points.jsonl"), p99s.iter().enumerate().map(line).collect::<String>()).expect("points");
    folder
}

pub(super) fn compare(base: &Path, new: &Path, options: &[&str]) -> Output {
    program().arg("compare").args([base, new]).args(options).output().expect("it runs")
}

/// Returns all output with single spaces between words, so that line breaks do not matter.
pub(super) fn said(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(super) const BEFORE: [f64; 8] = [100.0, 101.0, 102.0, 103.0, 104.0, 105.0, 106.0, 107.0];

#[test]
fn a_metric_has_a_threshold_of_its_own() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let new = run_folder(at.path(), "new", "A", "real", &BEFORE.map(|ns| 1.2 * ns));
    let code = |threshold| compare(&base, &new, &["--threshold", threshold]).status.code();
    let thresholds = ["p99=40%", "outstanding=16,p99=40%", "p50=40%", "outstanding=1=40%"];
    assert_eq!(thresholds.map(code), [0, 0, 3, 2].map(Some));
}

#[test]
fn a_slower_run_fails_the_gate() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let slower = run_folder(at.path(), "slower", "A", "real", &BEFORE.map(|time| time * 1.2));
    let worse = compare(&base, &slower, &[]);
    assert_eq!(worse.status.code(), Some(3), "{}", said(&worse));
    assert!(said(&worse).contains("1 worse, 0 better, 3 the same, 0 inconclusive"), "{}", said(&worse));
    let better = compare(&slower, &base, &["--metric", "p99"]);
    assert_eq!(better.status.code(), Some(0), "{}", said(&better));
    assert!(said(&better).contains("0 worse, 1 better"), "{}", said(&better));
    assert_eq!(compare(&base, &slower, &["--threshold", "30%"]).status.code(), Some(0));
    let again = run_folder(at.path(), "again", "A", "real", &BEFORE);
    assert_eq!(compare(&base, &again, &[]).status.code(), Some(0));
}

/// Sets the share of CPU time that other programs took during the first `disturbed` repetitions.
fn with_neighbour(run: &Path, share: f64, disturbed: usize) {
    edit_points(run, |number, line| {
        let share = if number < disturbed { share } else { 0.01 };
        line["interference"] = json!({"others_share": share, "stolen_share": 0.0});
    });
}

#[test]
fn a_neighbour_is_no_regression() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let slower = run_folder(at.path(), "slower", "A", "real", &BEFORE.map(|time| time * 1.2));
    for (share, disturbed, said_share) in [(0.48, 8, 48), (0.6, 2, 16)] {
        with_neighbour(&slower, share, disturbed);
        let output = compare(&base, &slower, &["--metric", "p99"]);
        assert_eq!(output.status.code(), Some(0), "{}", said(&output));
        for part in [
            &format!("other programs took {said_share} % of the cores in NEW: 1 of 1 rows are doubtful"),
            "worse (doubtful)",
            "0 worse, 0 better, 0 the same, 0 inconclusive, 1 doubtful",
            "Verdict: passed",
        ] {
            assert!(said(&output).contains(part), "{part}: {}", said(&output));
        }
        assert_eq!(compare(&base, &slower, &["--fail-on", "inconclusive"]).status.code(), Some(6));
    }
    let document = compare(&base, &slower, &["--metric", "p99", "--json"]);
    let document: Json = serde_json::from_slice(&document.stdout).expect("one document");
    assert_eq!([&document["regressed"], &document["inconclusive"]], [&json!(false), &json!(true)]);
    assert_eq!(document["rows"][0]["disturbances"], json!(["other programs took 16 % of the cores in NEW"]));
    with_neighbour(&slower, 0.48, 0);
    assert_eq!(compare(&base, &slower, &[]).status.code(), Some(3), "one in a hundred is nobody");
}

#[test]
fn cores_that_the_host_has_moved_are_no_regression() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let slower = run_folder(at.path(), "slower", "A", "real", &BEFORE.map(|time| time * 1.2));
    let round_trip = |run: &Path, ns: f64| edit_points(run, |_, line| line["core_round_trip_ns"] = json!([0.0, ns]));
    round_trip(&base, 60.0);
    for (ns, code) in [(65.0, 3), (300.0, 0)] {
        round_trip(&slower, ns);
        let output = compare(&base, &slower, &[]);
        assert_eq!(output.status.code(), Some(code), "{}", said(&output));
        let is_said = said(&output).contains("took 60 ns in BASE and 300 ns in NEW: 4 of 4 rows are doubtful");
        assert_eq!(is_said, code == 0, "{}", said(&output));
    }
}

#[test]
fn small_changes_between_runs_apart_on_a_virtual_machine_are_doubtful() {
    let at = tempfile::tempdir().expect("a folder");
    let run = |name: &str, factor: f64, is_virtual: bool| {
        let run = run_folder(at.path(), name, "A", "real", &BEFORE.map(|time| time * factor));
        edit_manifest(&run, |manifest| manifest["host"]["virtual_machine"] = json!(is_virtual));
        run
    };
    for (is_virtual, factor, code) in [(false, 1.3, 3), (true, 1.3, 0), (true, 2.0, 3)] {
        let (base, new) = (run("base", 1.0, is_virtual), run("new", factor, is_virtual));
        let output = compare(&base, &new, &["--metric", "p99"]);
        assert_eq!(output.status.code(), Some(code), "{}", said(&output));
        assert_eq!(said(&output).contains("measured separately on a virtual machine"), code == 0, "{}", said(&output));
        assert_eq!(said(&output).contains("gone undetected: p99 58 %"), code == 0, "{}", said(&output));
    }
}

#[test]
fn it_says_the_same_in_json_and_markdown() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let slower = run_folder(at.path(), "slower", "A", "real", &BEFORE.map(|time| time * 1.2));
    let output = compare(&base, &slower, &["--json"]);
    assert_eq!(output.status.code(), Some(3));
    let document: Json = serde_json::from_slice(&output.stdout).expect("one document");
    let rows = document["rows"].as_array().expect("rows");
    let p99 = rows.iter().find(|row| row["metric"] == "p99").expect("p99");
    assert_eq!((&p99["verdict"], &p99["base"]), (&json!("worse"), &json!(103.5)));
    assert!((p99["ratio"].as_f64().expect("a ratio") - 1.2).abs() < 1e-9);
    assert_eq!(document["regressed"], true);
    let markdown = said(&compare(&base, &slower, &["--markdown"]));
    assert!(markdown.starts_with("### 1 worse") && markdown.contains("| p99 "), "{markdown}");
    assert!(markdown.contains("base is commit `base`, new is commit `slower`"), "{markdown}");
}

#[test]
fn incomparable_runs_are_refused() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let refused = |new: &Path, code: i32, why: &str| {
        let output = compare(&base, new, &[]);
        assert_eq!(output.status.code(), Some(code), "{}", said(&output));
        assert!(said(&output).contains(why), "{}", said(&output));
    };
    let elsewhere = run_folder(at.path(), "elsewhere", "B", "real", &BEFORE);
    refused(&elsewhere, 2, "cpu: A and B");
    let across = compare(&base, &elsewhere, &["--across-hosts"]);
    assert!(across.status.success() && said(&across).contains("note: across hosts"), "{}", said(&across));
    refused(
        &run_folder(at.path(), "computed", "A", "virtual", &BEFORE),
        2,
        "simulated and measured results cannot be compared",
    );
    refused(&run_folder(at.path(), "empty", "A", "real", &[]), 2, "the new run has no points");
    refused(&at.path().join("nowhere"), 1, "give it the folder of a run");
    let rates: Vec<f64> = BEFORE.iter().copied().cycle().take(16).collect();
    let whole = run_folder(at.path(), "whole", "A", "real", &rates);
    // Half of the points get another coordinate, which the new run does not have.
    let text = fs::read_to_string(whole.join("points.jsonl")).expect("points");
    let split = |(index, line): (usize, &str)| if index < 8 { line.to_owned() } else { line.replace(":16", ":64") };
    let lines: Vec<String> = text.lines().enumerate().map(split).collect();
    fs::write(whole.join("points.jsonl"), lines.join("\n")).expect("written");
    let lost = compare(&whole, &base, &[]);
    assert_eq!(lost.status.code(), Some(2), "{}", said(&lost));
    assert!(said(&lost).contains("lacks results of the base: 1 of 2 points"), "{}", said(&lost));
    let partial = compare(&whole, &base, &["--partial"]);
    assert!(
        partial.status.success() && said(&partial).contains("note: the new run lacks 1 of 2"),
        "{}",
        said(&partial)
    );
    let silent = run_folder(at.path(), "silent", "A", "real", &BEFORE);
    let text = fs::read_to_string(silent.join("points.jsonl")).expect("points").replace("\"p99\":", "\"p98\":");
    fs::write(silent.join("points.jsonl"), text).expect("written");
    refused(&silent, 2, "lacks results of the base: p99 of 1 points");
    let broken = run_folder(at.path(), "broken", "A", "real", &BEFORE);
    fs::write(broken.join("points.jsonl"), "{\"schema\": \"other/9\"}\n").expect("a line");
    refused(&broken, 1, "points.jsonl:1: schema other/9");
}

#[test]
fn runs_that_differ_in_a_key_compare_with_that_first_and_a_gate_refuses_them() {
    let at = tempfile::tempdir().expect("a folder");
    let runs = ["one", "two"].map(|name| run_folder(at.path(), name, "A", "real", &BEFORE));
    edit_points(&runs[1], |_, line| line["axes"]["outstanding"] = 64.into());
    for options in [&[][..], &["--fail-on", "worse", "--across-settings"], &["--markdown"]] {
        let output = compare(&runs[0], &runs[1], options);
        let first = b"The runs differ: outstanding is 16 in base and 64 in new\n";
        assert!(output.status.success() && output.stdout.starts_with(first), "{}", said(&output));
    }
    let output = compare(&runs[0], &runs[1], &["--fail-on", "worse"]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    let why = "no point is in both runs: outstanding is 16 in base and 64 in new; run both from one config";
    assert!(said(&output).contains(why), "{}", said(&output));
}

#[test]
fn a_damaged_line_is_named_by_its_number_alone() {
    let at = tempfile::tempdir().expect("a folder");
    let run = run_folder(at.path(), "one", "A", "real", &BEFORE);
    let points = run.join("points.jsonl");
    let text = fs::read_to_string(&points).expect("points");
    let mut lines: Vec<&str> = text.lines().collect();
    lines[2] = &lines[2][..lines[2].len() / 2];
    fs::write(&points, lines.join("\n") + "\n").expect("written");
    let output = compare(&run, &run, &[]);
    assert!(!output.status.success() && said(&output).contains("points.jsonl:3: "), "{}", said(&output));
    assert!(!said(&output).contains(" line "), "{}", said(&output));
}

#[test]
fn a_result_whose_last_line_is_cut_opens_with_a_note() {
    let at = tempfile::tempdir().expect("a folder");
    let runs = ["one", "two"].map(|name| run_folder(at.path(), name, "A", "real", &BEFORE));
    let points = runs[1].join("points.jsonl");
    let text = fs::read_to_string(&points).expect("points");
    fs::write(&points, &text[..text.len() - 40]).expect("written");
    let output = compare(&runs[0], &runs[1], &["--metric", "p99"]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let note = "the new run is not complete: cut short (the last line of points.jsonl is truncated, and is ignored)";
    assert!(said(&output).contains(note), "{}", said(&output));
}

#[test]
fn worse_rows_stand_first_in_a_table_of_80_columns() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let slower = run_folder(at.path(), "slower", "A", "real", &BEFORE.map(|time| time * 1.2));
    for (options, head) in [(&[][..], "metric"), (&["--markdown"], "| metric")] {
        let output = compare(&base, &slower, options);
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        let mut rows = text.lines().skip_while(|line| !line.trim_start().starts_with(head)).skip(2);
        assert!(rows.next().is_some_and(|row| row.contains("worse") && row.contains("p99")), "{text}");
        let widest = text.lines().map(|line| line.chars().count()).max();
        assert!(widest <= Some(80) || !options.is_empty(), "{text}");
    }
}

#[test]
fn differences_between_experiments_are_reported() {
    let at = tempfile::tempdir().expect("a folder");
    let runs = ["one", "two"].map(|name| run_folder(at.path(), name, "A", "real", &BEFORE));
    for (run, duration) in runs.iter().zip(["1s", "10s"]) {
        edit_manifest(run, |manifest| {
            manifest["spec"] = json!({"run": {"warmup": "0s", "duration": duration}});
            manifest["state"] = if duration == "1s" { "complete".into() } else { "interrupted".into() };
        });
    }
    let text = said(&compare(&runs[0], &runs[1], &[]));
    assert!(text.contains("The runs differ: run.duration is 1s in base and 10s in new"), "{text}");
    assert!(text.contains("the new run is not complete: interrupted"), "{text}");
}

#[test]
fn another_processor_quota_or_disk_is_no_change_of_the_program() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE);
    let new = run_folder(at.path(), "new", "A", "real", &BEFORE.map(|time| time * 3.0));
    let is_refused = |why: &str| {
        let output = compare(&base, &new, &["--metric", "p99"]);
        assert_eq!(output.status.code(), Some(2), "{}", said(&output));
        assert!(said(&output).contains(why), "{}", said(&output));
    };
    for (trait_of_host, values) in
        [("cpu_quota", [json!("none"), json!(0.2)]), ("cpu_family", [json!("23"), json!("25")])]
    {
        for (run, value) in [&base, &new].into_iter().zip(&values) {
            edit_manifest(run, |manifest| manifest["host"][trait_of_host] = value.clone());
        }
        is_refused(trait_of_host);
        edit_manifest(&new, |manifest| manifest["host"][trait_of_host] = Json::Null);
    }
    let on_disk = |run: &Path, file_system: &str, sync_ns: u64| {
        edit_points(run, |_, line| line["storage"] = json!({"file_system": file_system, "alone_ns": {"p50": sync_ns}}));
    };
    on_disk(&base, "tmpfs", 2000);
    on_disk(&new, "ext4", 160_000);
    is_refused("file_system: tmpfs and ext4");
    on_disk(&base, "ext4", 10_000_000);
    let output = compare(&base, &new, &["--metric", "p99"]);
    assert!(
        said(&output).contains("a sync of the idle disk took 10.0 ms in base and 160 us in new"),
        "{}",
        said(&output)
    );
}

#[test]
fn the_folder_of_logs_is_no_axis_unless_it_is_a_list() {
    let at = tempfile::tempdir().expect("a folder");
    let runs = ["one", "two"].map(|name| run_folder(at.path(), name, "A", "real", &BEFORE));
    for (run, folder) in runs.iter().zip(["first", "second"]) {
        edit_points(run, |_, line| line["axes"]["path"] = folder.into());
    }
    assert_eq!(compare(&runs[0], &runs[1], &[]).status.code(), Some(0));
    let folders = json!({"storage": {"path": ["first", "second"]}});
    runs.iter().for_each(|run| edit_manifest(run, |manifest| manifest["spec"] = folders.clone()));
    assert_eq!(compare(&runs[0], &runs[1], &["--fail-on", "worse"]).status.code(), Some(2));
}

#[test]
fn simulated_figures_compare_across_machines_and_measured_ones_across_patches() {
    let at = tempfile::tempdir().expect("a folder");
    for (world, kernel, code) in
        [("virtual", "Linux 7.1.0", 0), ("real", "Linux 6.8.0-9", 0), ("real", "Linux 7.1.0", 2)]
    {
        let runs = ["one", "two"].map(|name| run_folder(at.path(), name, "A", world, &BEFORE));
        edit_manifest(&runs[0], |manifest| manifest["host"]["kernel"] = "Linux 6.8.0-1".into());
        edit_manifest(&runs[1], |manifest| manifest["host"]["kernel"] = kernel.into());
        let output = compare(&runs[0], &runs[1], &[]);
        assert_eq!(output.status.code(), Some(code), "{world} {kernel}: {}", said(&output));
        let is_noted = said(&output).contains("the kernel is Linux 6.8.0-1 in base and Linux 6.8.0-9 in new");
        assert_eq!(is_noted, kernel == "Linux 6.8.0-9", "{}", said(&output));
    }
}

#[test]
fn results_that_an_editor_has_marked_are_read() {
    let at = tempfile::tempdir().expect("a folder");
    let run = run_folder(at.path(), "run", "A", "real", &BEFORE);
    for name in ["manifest.json", "points.jsonl"] {
        let text = fs::read_to_string(run.join(name)).expect("text");
        fs::write(run.join(name), format!("\u{feff}{text}")).expect("written");
    }
    let clean = run_folder(at.path(), "clean", "A", "real", &BEFORE);
    assert_eq!(compare(&clean, &run, &[]).status.code(), Some(0));
}

#[test]
fn a_run_beside_its_copy_says_so() {
    let at = tempfile::tempdir().expect("a folder");
    let run = run_folder(at.path(), "run", "A", "real", &BEFORE);
    let copy = at.path().join("copy");
    fs::create_dir(&copy).expect("a folder");
    for name in ["manifest.json", "points.jsonl"] {
        fs::copy(run.join(name), copy.join(name)).expect("copied");
    }
    let note = "base and new are the same run";
    let output = compare(&run, &copy, &[]);
    assert!(output.status.code() == Some(6) && said(&output).contains(note), "{}", said(&output));
    edit_points(&copy, |_, line| line["response_ns"]["p99"] = 99.into());
    assert!(!said(&compare(&run, &copy, &[])).contains(note));
}

#[test]
fn a_swept_axis_that_the_older_program_lacks_has_its_default_there() {
    let at = tempfile::tempdir().expect("a folder");
    let older = run_folder(at.path(), "older", "A", "real", &BEFORE);
    let twice: Vec<f64> = BEFORE.iter().chain(&BEFORE).copied().collect();
    let newer = run_folder(at.path(), "newer", "A", "real", &twice);
    edit_points(&newer, |number, line| line["axes"]["groups"] = if number < 8 { 1.into() } else { 4.into() });
    let output = compare(&older, &newer, &["--metric", "p99"]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert!(
        said(&output).contains("groups is unknown to one of the runs, which is assumed to have the default, 1"),
        "{}",
        said(&output)
    );
    edit_points(&newer, |number, line| line["axes"]["groups"] = if number < 8 { 2.into() } else { 4.into() });
    assert_eq!(compare(&older, &newer, &["--metric", "p99"]).status.code(), Some(2), "it has no such point");
}

#[test]
fn other_leaders_are_said_where_links_differ() {
    let at = tempfile::tempdir().expect("a folder");
    let runs = ["one", "two"].map(|name| run_folder(at.path(), name, "A", "real", &BEFORE));
    for (run, start) in runs.iter().zip([[1, 0], [0, 1]]) {
        let leaders = json!({"start": start, "end": start, "regions": ["a", "b"], "uneven": true});
        edit_points(run, |_, line| line["leaders"] = leaders.clone());
    }
    let text = said(&compare(&runs[0], &runs[1], &[]));
    assert!(text.contains("at 1 of 1 points repetitions had different leaders"), "{text}");
    assert!(!said(&compare(&runs[0], &runs[0], &[])).contains("different leaders"));
}

#[test]
fn too_few_repetitions_are_said_to_be_too_few() {
    let at = tempfile::tempdir().expect("a folder");
    let base = run_folder(at.path(), "base", "A", "real", &BEFORE[..3]);
    let slower = run_folder(at.path(), "slower", "A", "real", &BEFORE.map(|time| time * 1.2)[..3]);
    let output = compare(&base, &slower, &["--metric", "p99"]);
    assert_eq!(output.status.code(), Some(6), "{}", said(&output));
    assert!(said(&output).contains("inconclusive: needs about"), "{}", said(&output));
    assert!(said(&output).contains("Verdict: undecided"), "{}", said(&output));
    assert!(said(&output).contains("could have gone undetected: p99 of any size"), "{}", said(&output));
    let strict = ["--metric", "p99", "--fail-on", "inconclusive"];
    assert_eq!(compare(&base, &slower, &strict).status.code(), Some(6));
    assert_eq!(compare(&base, &slower, &["--metric", "throughput"]).status.code(), Some(0), "all alike is decided");
}

/// The table of bench-configs/regression.toml, measured in turn 20 times. One of its 24 rows is a tenth slower.
#[test]
#[ignore = "long"]
fn one_row_of_a_table_that_got_slower_is_caught() {
    let mut prng = Prng::new(9);
    let caught = (0..100).filter(|_| {
        let rows: Vec<[Vec<f64>; 2]> = (0..24)
            .map(|row| {
                let levels: Vec<f64> = (0..20).map(|_| 1000.0 * 3.0_f64.powf(prng.unit())).collect();
                let effect = if row == 0 { 1.1 } else { 1.0 };
                [1.0, effect].map(|effect| levels.iter().map(|&level| noisy(&mut prng, level * effect)).collect())
            })
            .collect();
        let samples: Vec<_> = rows.iter().map(|[base, new]| (p99(), base.as_slice(), new.as_slice())).collect();
        judge(Design::Pairs, &samples, 0.05)[0].verdict == ComparisonVerdict::Worse
    });
    let caught = caught.count();
    assert!(caught > 80, "{caught} of 100");
}

/// With so few repetitions, no comparison can show that nothing changed, and a single one has no interval.
#[test]
fn few_repetitions_never_say_the_same() {
    let mut prng = Prng::new(10);
    for repetitions in 1..5 {
        let same = share(200, 11 + repetitions as u64, 1.0, repetitions, |verdict| verdict == ComparisonVerdict::Same);
        assert!(same == 0.0, "{repetitions} repetitions: {same}");
    }
    let (base, new) = (sample(&mut prng, 1, 1000.0), sample(&mut prng, 1, 1000.0));
    let judged = judge(Design::Samples, &[(p99(), &base, &new)], 0.05)[0];
    assert!(
        judged.interval == [0.0, f64::INFINITY] && matches!(judged.verdict, ComparisonVerdict::Inconclusive { .. })
    );
    // Deterministic results are equal after a single repetition.
    assert_eq!(judge(Design::Samples, &[(p99(), &[5.0], &[5.0])], 0.05)[0].verdict, ComparisonVerdict::Same);
}

/// The machine's speed varies threefold, and the new program is 15 % slower: pairs show this, independent samples do not.
#[test]
fn interleaved_runs_are_judged_by_pairs() {
    let at = tempfile::tempdir().expect("a folder");
    let levels = [100.0, 300.0, 150.0, 280.0, 110.0, 250.0, 120.0, 220.0, 130.0, 190.0];
    let base = run_folder(at.path(), "base", "A", "real", &levels);
    let slower = run_folder(at.path(), "slower", "A", "real", &levels.map(|time| time * 1.15));
    let p99 = ["--metric", "p99", "--json"];
    let document = |output: &Output| serde_json::from_slice::<Json>(&output.stdout).expect("one document");
    let apart = compare(&base, &slower, &p99);
    assert_eq!((apart.status.code(), &document(&apart)["test"]), (Some(6), &json!("mann-whitney")));
    let mark = |folder: &Path, turn: &str| edit_manifest(folder, |manifest| manifest["interleaved"] = turn.into());
    mark(&base, "one");
    mark(&slower, "another");
    assert_eq!(compare(&base, &slower, &p99).status.code(), Some(6), "measured in turn, and not with each other");
    mark(&slower, "one");
    let paired = compare(&base, &slower, &p99);
    assert_eq!((paired.status.code(), &document(&paired)["test"]), (Some(3), &json!("signed-rank")));
    assert!((document(&paired)["rows"][0]["ratio"].as_f64().expect("a ratio") - 1.15).abs() < 1e-9);
    // A neighbour present for both sides does not matter. One present for a single side may explain the difference.
    with_neighbour(&base, 0.5, 8);
    with_neighbour(&slower, 0.5, 9);
    assert_eq!(compare(&base, &slower, &p99).status.code(), Some(3));
    with_neighbour(&base, 0.5, 0);
    assert_eq!(compare(&base, &slower, &p99).status.code(), Some(0));
    with_neighbour(&slower, 0.5, 0);
    // A repetition that only one side has is left out.
    let points = slower.join("points.jsonl");
    let lines = fs::read_to_string(&points).expect("points");
    fs::write(&points, lines.split_inclusive('\n').skip(1).collect::<String>()).expect("written");
    assert_eq!(document(&compare(&base, &slower, &p99))["rows"][0]["repetitions"], json!([9, 9]));
    assert!(said(&compare(&base, &slower, &[])).contains("note: interleaved runs: judged in pairs"));
}

/// Measures a build in turn with itself: both runs are stored in order, and can be compared.
#[test]
#[ignore = "long"]
fn two_builds_are_measured_in_turn() {
    let at = tempfile::tempdir().expect("a folder");
    let config = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bench-configs/smoke.toml");
    let output = program()
        .args(["run", "--interleave", PROGRAM, "--quiet", "--out"])
        .args([at.path(), &config])
        .args(["--set", "repetitions=2", "--set", "protocol=echo", "--set", "transport=mem"])
        .args(crate::support::set_arguments(crate::support::UNTIL_ANSWERED))
        .args(["--set", "warmup=20ms", "--fail-on", "inconclusive"])
        .output()
        .expect("it runs");
    // Two repetitions are inconclusive.
    assert_eq!(output.status.code(), Some(6), "{}", said(&output));
    let run = fs::read_dir(at.path()).expect("a folder").next().expect("a run").expect("readable").path();
    for side in ["base", "new"] {
        let points = fs::read_to_string(run.join(side).join("points.jsonl")).expect("points");
        let repetitions: Vec<_> = points
            .lines()
            .map(|line| serde_json::from_str::<Json>(line).expect("JSON")["repetition"].as_u64())
            .collect();
        assert!(repetitions.contains(&Some(0)) && repetitions.contains(&Some(1)), "{repetitions:?}");
        let manifest = fs::read_to_string(run.join(side).join("manifest.json")).expect("a manifest");
        let manifest: Json = serde_json::from_str(&manifest).expect("JSON");
        assert_eq!(manifest["interleaved"], json!(run.file_name().expect("a name").to_str()));
    }
    assert!(said(&output).contains("inconclusive"), "{}", said(&output));
}

/// `scripts/measurements/display-cost.sh` passes only if the measurements show a low cost, not if they are inconclusive.
#[test]
fn an_inconclusive_display_cost_does_not_pass() {
    let at = tempfile::tempdir().expect("a folder");
    let script = include_str!("../../../scripts/measurements/display-cost.sh");
    let judges = script.find("\"$program\" compare").map(|from| &script[from..]).expect("it compares");
    let store = |name: &str, throughputs: [f64; 8]| {
        let points = run_folder(at.path(), name, "A", "real", &throughputs).join("points.jsonl");
        let text = fs::read_to_string(&points).expect("points");
        let with_throughput = |(line, throughput): (&str, f64)| {
            let mut line: Json = serde_json::from_str(line).expect("JSON");
            line["completed_per_s"] = json!(throughput);
            format!("{line}\n")
        };
        fs::write(points, text.lines().zip(throughputs).map(with_throughput).collect::<String>()).expect("points");
    };
    let verdict = |name: &str, watched: [f64; 8]| {
        store(&format!("{name}/new"), [1e6; 8]);
        store(&format!("{name}/base"), watched.map(|ratio| 1e6 * ratio));
        let judged = Command::new("bash")
            .args(["-c", &format!("set -euo pipefail\n{judges}")])
            .envs([("program", PROGRAM.into()), ("run", at.path().join(name).into_os_string())])
            .output()
            .expect("bash");
        (judged.status.code(), said(&judged))
    };
    let near = [1.001, 0.999, 1.002, 0.998, 1.0, 1.001, 0.999, 1.0];
    for (name, ratios, code) in [
        ("near", near, 0),
        ("better", near.map(|ratio| ratio * 1.2), 0),
        ("far", near.map(|ratio| 1.0 + 100.0 * (ratio - 1.0)), 1),
        ("worse", near.map(|ratio| ratio / 1.2), 1),
    ] {
        let (seen, said) = verdict(name, ratios);
        assert_eq!(seen, Some(code), "{name}: {said}");
        assert!(said.contains("watched, it has at least "), "{name}: {said}");
    }
}
