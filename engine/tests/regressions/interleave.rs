//! Two builds measured in turn: the result is one run for each, and errors name the build that caused them.

use std::fs;
use std::path::{Path, PathBuf};

use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use rustix::process::{Pid, Signal};
use serde_json::{Value as Json, json};
use support::alive::{children, is_alive, wait_until};
use support::desk::{Desk, PROGRAM, end, fails, signal};

use crate::support;

/// Two points, in virtual time, so that long windows cost little.
const CONFIG: &str = "name = 'turns'
[cluster]
protocol = ['raft', 'echo']
transport = 'sim'
[load]
arrival = 'constant'
rate = 100
[run]
warmup = '50ms'
duration = '3s'
repetitions = 2
seed = 7
";

/// Creates a base build: this program, started by a script.
fn base(desk: &Desk, script: &str) -> String {
    desk.script("base", &script.replace("PROGRAM", PROGRAM)).display().to_string()
}

fn manifest(run: &Path) -> Json {
    serde_json::from_str(&fs::read_to_string(run.join("manifest.json")).expect("a manifest")).expect("JSON")
}

#[test]
#[ignore = "long"]
fn merged_turns_form_a_whole_run() {
    let desk = Desk::new(CONFIG);
    let said = desk.run(&["run", "x.toml", "--quiet", "--interleave", PROGRAM]);
    assert!(said.err.contains("2 repetitions show no change, however large: --set repetitions=6 does"), "{said:?}");
    assert_eq!(said.code, Some(0), "{said:?}");
    let run = desk.only_run("results");
    for side in ["base", "new"] {
        let side = run.join(side);
        let manifest = manifest(&side);
        assert_eq!([&manifest["planned_points"], &manifest["finished_points"]], [&json!(4), &json!(4)]);
        assert_eq!([&manifest["state"], &manifest["varied"]], [&json!("complete"), &json!(["protocol"])]);
        assert_eq!([&manifest["spec"]["run"]["repetitions"], &manifest["spec"]["run"]["seed"]], [&json!(2), &json!(7)]);
        let typed = manifest["command_line"].as_array().expect("words");
        assert!(typed.contains(&json!("--interleave")) && !typed.contains(&json!("--point")), "{typed:?}");
        assert!(manifest["doctor"]["findings"].is_array() && manifest.pointer("/doctor/deltas").is_none());
        let table = fs::read_to_string(side.join("intervals.csv")).expect("intervals");
        let rows: Vec<Vec<&str>> = table.lines().map(|row| row.split(',').collect()).collect();
        assert_eq!(rows[0][..4], ["point", "repetition", "label", "second"]);
        let of = |at: usize| rows[1..].iter().map(|row| row[at]).collect::<Vec<_>>();
        assert_eq!(of(0), ["0", "0", "0", "1", "1", "1", "2", "2", "2", "3", "3", "3"]);
        assert_eq!(of(1), ["0", "0", "0", "0", "0", "0", "1", "1", "1", "1", "1", "1"]);
        assert_eq!(of(2).iter().filter(|&&label| label == "protocol=raft").count(), 6);
        let log = fs::read(side.join("latency.hlog")).expect("a log");
        let intervals = IntervalLogIterator::new(&log).filter_map(|entry| match entry.expect("a line") {
            LogEntry::Interval(interval) => Some(interval.start_timestamp()),
            _ => None,
        });
        let begins: Vec<_> = intervals.collect();
        assert!(begins.len() == 12 && (3..12).step_by(3).all(|first| begins[first] > begins[first - 3]), "{begins:?}");
    }
    // A hint on opening the report may follow in its own line.
    assert!(said.out.lines().rev().take(2).any(|line| line.starts_with("Report: ")), "{}", said.out);
    let whole = run.to_str().expect("text");
    for (arguments, code) in [
        (&["compare", whole][..], 0),
        (&["report", whole, "--out", "both.html"], 0),
        (&["export", whole, "--format", "csv"], 0),
        (&["export", whole, "--format", "benchstat"], 0),
        (&["compare", whole, whole], 2),
    ] {
        let said = desk.run(arguments);
        assert_eq!(said.code, Some(code), "{arguments:?}: {said:?}");
    }
    let said = desk.run(&["report", run.join("base").to_str().expect("text"), "--out", "page.html"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(fs::read_to_string(desk.path("page.html")).expect("a page").contains("Over time"));
}

/// The script counts its runs. From the second on, it reports another commit.
#[test]
#[ignore = "long"]
fn a_program_that_is_replaced_meanwhile_ends_the_measurement() {
    let desk = Desk::new(CONFIG);
    let script = "PROGRAM \"$@\" || exit
[ -e replaced ] && sed -i 's/\"commit\": .*/\"commit\": \"another\",/' \"$4\"/*/manifest.json
: >replaced";
    let said = desk.run(&["run", "x.toml", "--quiet", "--interleave", &base(&desk, script)]);
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.err.contains("the program was replaced while it was measured"), "{said:?}");
}

/// Replacing the base while it is measured has no effect.
#[test]
#[ignore = "long"]
fn a_base_is_measured_as_it_was_at_the_start() {
    let desk = Desk::new(CONFIG);
    let base = desk.path("base");
    fs::copy(PROGRAM, &base).expect("copied");
    let options = ["run", "x.toml", "--quiet", "--set", "repetitions=6", "--interleave"];
    let run = desk.command(&[&options[..], &[&base.display().to_string()]].concat()).spawn().expect("run");
    wait_until("a first run", || {
        let mut runs = fs::read_dir(desk.path("results")).into_iter().flatten().flatten();
        runs.any(|run| run.path().join("single-runs").is_dir())
    });
    fs::remove_file(&base).expect("removed");
    let said = end(run);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(!desk.only_run("results").join("base-program").exists());
}

#[test]
#[ignore = "long"]
fn a_build_that_answers_nothing_is_named() {
    let desk = Desk::new(CONFIG);
    let base = base(&desk, "exec PROGRAM \"$@\" --set run.duration=3s");
    let silent = ["--set", "cost.turn=100ms", "--set", "run.duration=50ms"];
    let said = desk.run(&[&["run", "x.toml", "--quiet", "--interleave", &base], &silent[..]].concat());
    assert_eq!(said.code, Some(5), "{said:?}");
    assert!(said.err.contains("invalid: the new build completed no command"), "{said:?}");
    assert!(!said.err.contains("must support every key"), "{said:?}");
    let manifest = manifest(&desk.only_run("results").join("base"));
    assert_eq!([&manifest["state"], &manifest["finished_points"]], [&json!("failed"), &json!(1)]);
}

#[test]
fn a_program_that_measures_nothing_is_named() {
    let desk = Desk::new(CONFIG);
    fails(&desk.run(&["run", "x.toml", "--quiet", "--interleave", "/bin/true"]), 2, &["/bin/true wrote no run"]);
    let base = base(&desk, "exec PROGRAM \"$@\" --no-such-option");
    let said = desk.run(&["run", "x.toml", "--quiet", "--interleave", &base]);
    assert!(said.code == Some(2) && said.err.contains("Both builds must support every key"), "{said:?}");
    let said = desk.run(&["run", "x.toml", "--quiet", "--interleave", "/bin/false"]);
    assert!(said.code == Some(1) && !said.err.contains("Both builds must support every key"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn the_build_that_is_measured_ends_with_who_measures_it() {
    let desk = Desk::new(CONFIG);
    let set = ["--set", "protocol=raft", "--set", "transport=tokio-tcp", "--set", "placement=processes"];
    let run = ["run", "x.toml", "--quiet", "--interleave", PROGRAM, "--set", "run.duration=1h"];
    let run = desk.command(&[&run[..], &set].concat()).spawn().expect("run");
    let mut processes = Vec::new();
    wait_until("a build and its nodes", || {
        let builds = children(Pid::from_child(&run));
        let nodes = builds.first().map(|&(_, build)| children(build)).unwrap_or_default();
        processes = [builds, nodes].concat();
        processes.len() == 1 + 3 + 1
    });
    signal(&run, Signal::KILL);
    for (name, process) in processes {
        wait_until(&format!("{name} is gone"), || !is_alive(process));
    }
    assert_eq!(end(run).code, None);
}

/// The base is faster with the first config. The second config is measured all the same.
#[test]
#[ignore = "long"]
fn a_regression_does_not_keep_the_next_config_from_being_measured() {
    let config = CONFIG.replace("repetitions = 2", "repetitions = 8").replace("'3s'", "'50ms'").replace("100", "500");
    let desk = Desk::new(&config.replace("['raft', 'echo']", "'echo'"));
    let slow = fs::read_to_string(desk.path("x.toml")).expect("a config").replace("'turns'", "'slow'");
    fs::write(desk.path("slow.toml"), slow).expect("written");
    // The script multiplies the throughput: 500 commands per second become 1500.
    let script = "PROGRAM \"$@\" || exit\ncase \"$2\" in */slow.toml) sed -i 's/\"completed_per_s\":/&1/' \"$4\"/*/points.jsonl;; esac";
    let base = base(&desk, script);
    let both = ["run", "slow.toml", "x.toml", "--quiet", "--interleave", &base];
    let in_turn = |more: &[&str]| desk.run(&[&both[..], more].concat());
    let said = in_turn(&[]);
    assert_eq!(said.code, Some(3), "{said:?}");
    assert_eq!(said.out.matches("Results: ").count(), 2, "{}", said.out);
    // The metric and the threshold are those requested.
    let said = in_turn(&["--metric", "throughput", "--threshold", "500%", "--out", "other"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(said.out.contains("throughput") && !said.out.contains("p99"), "{}", said.out);
    let said = desk.run(&["run", "x.toml", "--threshold", "1%"]);
    assert!(said.code == Some(2) && said.err.contains("--interleave"), "{said:?}");
    let runs: Vec<PathBuf> =
        fs::read_dir(desk.path("other")).expect("runs").map(|run| run.expect("a run").path()).collect();
    assert_eq!(runs.len(), 2, "{runs:?}");
}
