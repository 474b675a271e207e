//! Runs that ended before all points were measured: the stored results, and how to resume.

use std::fs;
use std::path::Path;

use rustix::process::Signal;
use serde_json::json;
use support::desk::{Desk, MANY_POINTS, Said, end, fails, one_server, signal, whole};
use support::{edit_manifest, manifest, points_on_disk};

use crate::support;

/// Six runs in virtual time, with the same results every time.
const VIRTUAL: &str = "name = 'virtual'
[cluster]
protocol = ['raft', 'echo', 'star']
transport = 'sim'
[load]
arrival = 'poisson'
rate = 100
[run]
warmup = '10ms'
duration = '1200ms'
repetitions = 2
";

/// Epidemics and reconciling replicas have their own format of stored points.
const GOSSIP: &str = "name = 'gossip'
[cluster]
protocol = 'gossip'
transport = 'population'
nodes = 100
[gossip]
fanout = [1, 2, 3]
trials = 3
[run]
repetitions = 2
";

const CRDT: &str = "name = 'crdt'
[cluster]
protocol = 'crdt'
transport = 'sim'
nodes = 8
[crdt]
type = ['g-counter', 'or-set', 'lww-map']
[replication]
trials = 2
[run]
repetitions = 2
";

/// Three points in real time.
fn real() -> String {
    one_server("real", &[1000, 1100, 1200])
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).expect("text")
}

/// Truncates a finished run as a crash would: after `points` points, and part of the next.
fn crash_after(run: &Path, points: usize) {
    let lines = text(&run.join("points.jsonl"));
    let lines: Vec<&str> = lines.split_inclusive('\n').collect();
    let half = &lines[points][..lines[points].len() / 2];
    fs::write(run.join("points.jsonl"), lines[..points].concat() + half).expect("written");
    edit_manifest(run, |manifest| manifest["state"] = "running".into());
}

/// Finishes a run of `config`.
fn finished(config: &str, arguments: &[&str]) -> Desk {
    let desk = Desk::new(config);
    let said = desk.run(&[&["run", "x.toml", "--quiet"], arguments].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    desk
}

fn resume(desk: &Desk, run: &Path, arguments: &[&str]) -> Said {
    let run = run.to_string_lossy();
    desk.run(&[&["run", "--resume", &run], arguments].concat())
}

#[test]
#[ignore = "long"]
fn a_resumed_run_is_what_it_would_have_been() {
    for config in [VIRTUAL, GOSSIP, CRDT] {
        let desk = finished(config, &[]);
        let run = desk.only_run("results");
        // A resumed run uses the stored config, not the file.
        fs::remove_file(desk.path("x.toml")).expect("it is there");
        let files = || ["points.jsonl", "intervals.csv"].map(|file| text(&run.join(file)));
        let histograms = || text(&run.join("latency.hlog")).lines().filter(|line| line.starts_with("Tag=")).count();
        let (before, histograms_before) = (files(), histograms());
        for points in [0, 1, 4, 5] {
            crash_after(&run, points);
            fs::remove_file(run.join("report.html")).expect("it is there");
            let said = resume(&desk, &run, &["--json"]);
            assert_eq!(said.code, Some(0), "{said:?}");
            assert_eq!(whole(&said.out)["points"].as_array().map(Vec::len), Some(6), "all of it is shown");
            assert_eq!((files(), histograms()), (before.clone(), histograms_before), "after {points} points");
            let manifest = manifest(&run);
            assert_eq!((&manifest["state"], &manifest["finished_points"]), (&json!("complete"), &json!(6)));
            assert!(run.join("report.html").exists());
        }
        assert_eq!(manifest(&run)["resumed"].as_array().map(Vec::len), Some(4));
    }
}

#[test]
#[ignore = "long"]
fn files_that_a_crash_has_cut_anywhere_are_mended() {
    let desk = finished(VIRTUAL, &[]);
    let run = desk.only_run("results");
    let before = text(&run.join("intervals.csv"));
    for file in ["intervals.csv", "latency.hlog"] {
        for cut in [0, 20, 500] {
            crash_after(&run, 0);
            let text = text(&run.join(file));
            fs::write(run.join(file), &text[..cut]).expect("written");
            assert_eq!(resume(&desk, &run, &["--quiet"]).code, Some(0));
            assert_eq!(self::text(&run.join("intervals.csv")), before, "{file} cut at {cut}");
            let log = self::text(&run.join("latency.hlog"));
            assert!(log.starts_with("#[Histogram log format version 1.3]\n"), "{log}");
            assert_eq!(log.lines().filter(|line| line.starts_with("Tag=")).count(), before.lines().count() - 1);
        }
    }
    // Other commands also ignore an incomplete line.
    crash_after(&run, 3);
    let name = run.to_string_lossy().into_owned();
    let said = desk.run(&["export", &name, "--format", "json"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    // A line with another seed belongs to another run.
    fs::write(run.join("points.jsonl"), text(&run.join("points.jsonl")).replacen("\"seed\":", "\"seed\":1", 1))
        .expect("written");
    fails(&resume(&desk, &run, &["--quiet"]), 1, &["points.jsonl:1: this line matches no point of the run"]);
}

#[test]
fn a_finished_run_is_shown_and_stays_as_it_is() {
    let desk = finished(&real(), &[]);
    let run = desk.only_run("results");
    edit_manifest(&run, |manifest| manifest["host"]["cores"] = 999.into());
    let before = (text(&run.join("manifest.json")), text(&run.join("points.jsonl")));
    let said = resume(&desk, &run, &[]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(said.err.contains("the run is finished, all 3 points are there"), "{}", said.err);
    assert!(said.out.contains("Results: "), "{}", said.out);
    assert_eq!((text(&run.join("manifest.json")), text(&run.join("points.jsonl"))), before);
}

#[test]
#[ignore = "long"]
fn only_simulated_figures_go_on_elsewhere_unless_told_to() {
    for (config, simulated) in [(real().as_str(), false), (GOSSIP, true)] {
        for (place, what) in [("/host/kernel", "kernel: "), ("/host/build/commit", "commit: ")] {
            let desk = finished(config, &[]);
            let run = desk.only_run("results");
            crash_after(&run, 1);
            edit_manifest(&run, |manifest| *manifest.pointer_mut(place).expect("it is said") = "another".into());
            let before = text(&run.join("points.jsonl"));
            let said = resume(&desk, &run, &[]);
            if simulated {
                assert!(said.code == Some(0) && said.err.contains(what), "{said:?}");
            } else {
                fails(&said, 2, &["another machine or by another build", what, "--across-hosts"]);
                assert_eq!(text(&run.join("points.jsonl")), before, "nothing is touched");
                assert_eq!(resume(&desk, &run, &["--across-hosts"]).code, Some(0));
            }
            let differences = manifest(&run)["resumed"][0]["differences"].to_string();
            assert!(differences.contains(what), "{differences}");
        }
    }
}

#[test]
#[ignore = "long"]
fn chosen_points_and_checks_are_remembered() {
    let desk = finished(&real(), &["--point", "3", "--point=2", "--check"]);
    let run = desk.only_run("results");
    let before = points_on_disk(&run);
    for as_it_was_stored in [true, false] {
        crash_after(&run, 1);
        if !as_it_was_stored {
            // Manifests of earlier versions only have the command line.
            edit_manifest(&run, |manifest| {
                let manifest = manifest.as_object_mut().expect("an object");
                ["points", "check", "folder"].iter().for_each(|key| drop(manifest.remove(*key)));
            });
        }
        let said = resume(&desk, &run, &["--quiet"]);
        assert_eq!(said.code, Some(0), "{said:?}");
        let after = points_on_disk(&run);
        for (before, after) in before.iter().zip(&after) {
            assert_eq!((&before.axes, before.seed, true), (&after.axes, after.seed, after.checked));
        }
        assert_eq!(after.len(), 2);
    }
}

#[test]
#[ignore = "long"]
fn of_two_processes_in_one_folder_the_second_is_refused() {
    let desk = Desk::new(&real());
    let mut child = desk.command(&["run", "x.toml", "--quiet"]).args(MANY_POINTS).spawn().expect("run");
    desk.wait_for_points(1);
    let run = desk.only_run("results");
    fails(&resume(&desk, &run, &[]), 1, &["another `quorumbench run` is measuring there"]);
    // A killed run leaves no lock behind.
    child.kill().expect("it runs");
    assert_eq!(end(child).code, None);
    let before = desk.wait_for_points(1);
    let child = desk.command(&["run", "--quiet", "--resume"]).arg(&run).spawn().expect("run");
    desk.wait_for_points(before + 1);
    signal(&child, Signal::INT);
    assert_eq!(end(child).code, Some(1));
}

#[test]
#[ignore = "long"]
fn builds_that_were_measured_in_turn_are_not_resumed() {
    let desk = Desk::new(&real());
    let program = support::desk::PROGRAM;
    let said = desk.run(&["run", "x.toml", "--quiet", "--interleave", program, "--point", "1"]);
    assert_eq!(said.code, Some(6), "so few pairs decide nothing: {said:?}");
    let run = desk.only_run("results");
    for folder in [run.clone(), run.join("new")] {
        fails(&resume(&desk, &folder, &[]), 2, &["cannot be resumed", "run --interleave again"]);
    }
    fails(&desk.run(&["run", "--resume", "nowhere"]), 2, &["give it the folder of a run"]);
}

/// Two storage paths: `file` is a file, which fails, and `folder` a folder.
const ONE_BAD_POINT: &str = "name = 'bad'
[cluster]
protocol = 'raft'
replicas = 1
transport = 'mem'
[storage]
durability = 'fsync'
path = ['file', 'folder']
[load]
arrival = 'closed'
outstanding = 4
[run]
warmup = '10ms'
duration = '2m'
until_answered = 20
repetitions = 3
";

#[test]
#[ignore = "long"]
fn a_point_that_cannot_run_ends_nothing() {
    let desk = Desk::new(ONE_BAD_POINT);
    fs::write(desk.path("file"), "").expect("written");
    fs::write(desk.path("second.toml"), real()).expect("written");
    let said = desk.run(&["run", "x.toml", "second.toml"]);
    assert_eq!(said.code, Some(1), "{said:?}");
    let cause = "path=file: cannot write logs to file: File exists";
    assert_eq!(said.err.matches("error: ").count(), 1, "{}", said.err);
    assert!(said.err.contains(&format!("error: {cause}")), "{}", said.err);
    assert!(
        said.err.contains("3 of 6 points are finished") && said.err.contains("run --resume results/"),
        "{}",
        said.err
    );
    let runs = fs::read_dir(desk.path("results")).expect("results").map(|run| run.expect("readable").path());
    let (bad, other): (Vec<_>, Vec<_>) = runs.partition(|run| run.to_string_lossy().ends_with("-bad"));
    assert_eq!(points_on_disk(&other[0]).len(), 3, "the next config is run");

    let run = &bad[0];
    let stored = manifest(run);
    assert_eq!((&stored["state"], &stored["finished_points"]), (&json!("failed"), &json!(3)));
    assert!(stored["error"].as_str().is_some_and(|why| why.contains(cause)), "{stored}");
    assert_eq!(stored["failed"][0]["repetitions"], json!([0, 1, 2]));
    assert_eq!(
        (&stored["failed"][0]["label"], stored["failed"].as_array().map(Vec::len)),
        (&json!("path=file"), Some(1))
    );
    let intervals = text(&run.join("intervals.csv"));
    let numbers: Vec<_> = intervals.lines().skip(1).filter_map(|line| line.split(',').next()).collect();
    assert_eq!(numbers, ["0", "1", "2"], "the lines of points.jsonl");

    let name = run.to_string_lossy().into_owned();
    let compared = desk.run(&["compare", &name, &name]);
    assert!(
        compared.code == Some(6) && compared.out.split_whitespace().collect::<Vec<_>>().join(" ").contains(cause),
        "{compared:?}"
    );
    for arguments in [&["export", &name, "--format", "csv"][..], &["report", &name, "--out", "page.html"]] {
        assert_eq!(desk.run(arguments).code, Some(0), "{arguments:?}");
    }
    assert!(text(&desk.path("page.html")).contains("failed: 3 of 6 points"));

    // Once the cause is fixed, the failed points can be measured, from any folder.
    fs::remove_file(desk.path("file")).expect("it is there");
    let elsewhere = tempfile::tempdir().expect("a folder");
    let mut command = desk.command(&["run", "--resume", &name, "--json", "--quiet"]);
    let said = Said::from(command.current_dir(&elsewhere).output().expect("run"));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!((&whole(&said.out)["failed"], points_on_disk(run).len()), (&json!([]), 6));
    assert_eq!(fs::read_dir(&elsewhere).expect("a folder").count(), 0, "its logs were where they belong");
    let stored = manifest(run);
    assert_eq!((&stored["state"], stored.get("error"), stored.get("failed")), (&json!("complete"), None, None));
}

#[test]
#[ignore = "long"]
fn a_run_whose_folder_is_removed_says_so() {
    let desk = Desk::new(&real());
    let child = desk.command(&["run", "x.toml"]).args(MANY_POINTS).spawn().expect("run");
    desk.wait_for_points(1);
    let folder = desk.only_run("results");
    // Removal is repeated, because the run may still create a file in the folder.
    while fs::remove_dir_all(&folder).is_err() && folder.exists() {}
    let said = end(child);
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.err.contains("was the run's folder removed?") && said.err.contains(" is gone"), "{said:?}");
}
