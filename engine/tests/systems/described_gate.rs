//! Comparisons of two builds of a described system, interleaved and as separate runs.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, Said, fails, whole};
use crate::support::manifest;
use crate::systems::described::MOCK;

/// A config with one repetition, which leaves a comparison undecided unless a warning decides it.
const CONFIG: &str = "name = 'x'
cluster = { election_timeout = '100ms', heartbeat = '10ms' }
load = { arrival = 'closed', outstanding = 1 }
run = { warmup = '10ms', duration = '3m', until_answered = 3, repetitions = 1 }
";

/// Returns a folder with `base.toml` and `new.toml`, each of which has a flaw of the mock and further lines.
fn desk(base: [&str; 2], new: [&str; 2]) -> Desk {
    let desk = Desk::new(CONFIG);
    symlink(&*MOCK, desk.path("mock")).expect("a link");
    for (file, [flaw, rest]) in [("base.toml", base), ("new.toml", new)] {
        let start = format!("['./mock', 'lines', '{flaw}', '{{client}}', '{{peer}}', '{{peers}}']");
        let text = format!("name = 'my-kv'\ndurability = 'none'\nstart = {start}\nlists.peers = '{{peer}}'\n{rest}");
        fs::write(desk.path(file), text).expect("written");
    }
    desk
}

fn gate(desk: &Desk) -> Said {
    desk.run(&["run", "x.toml", "--system", "new.toml", "--base-system", "base.toml", "--metric", "p50", "--quiet"])
}

fn run_alone(desk: &Desk, description: &str, out: &str, options: &[&str]) {
    let said = desk.run(&[&["run", "x.toml", "--system", description, "--out", out, "--quiet"], options].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
}

fn compare(desk: &Desk, runs: &[&str]) -> Said {
    desk.run(&[&["compare", "--fail-on", "worse", "--metric", "p50", "--json"], runs].concat())
}

/// Checks the exit code of a comparison, and returns its document.
#[track_caller]
fn compared(desk: &Desk, runs: &[&str], code: i32) -> Json {
    let said = compare(desk, runs);
    assert_eq!(said.code, Some(code), "{said:?}");
    whole(&said.out)
}

const BATCH_1: &str = "env.BATCH = '{max_batch}'\nsettings.max_batch = 1";
const BATCH_64: &str = "env.BATCH = '{max_batch}'\nsettings.max_batch = 64";

#[test]
#[ignore = "long"]
fn a_setting_with_another_default_is_named_and_the_points_compare() {
    for (base, value) in [(BATCH_1, "1"), ("", "none")] {
        let desk = desk(["none", base], ["none", BATCH_64]);
        let said = gate(&desk);
        assert!(said.code == Some(6) && said.out.contains(&format!("my-kv.max_batch is {value} in base")), "{said:?}");
        assert!(!said.out.contains("default"), "no default of quorumbench excuses a change: {said:?}");
        let comparison = compared(&desk, &[], 6);
        assert_eq!(comparison["rows"].as_array().map(Vec::len), Some(1), "{comparison}");
        assert_eq!(comparison["base"]["commit"], "", "only --base-commit names it");
        assert_eq!(comparison["new"]["commit"], "", "nor is the new build's that of quorumbench");
        let settings = &comparison["differences"].as_array().expect("a list")[1..];
        assert_eq!(settings, [json!({"name": "my-kv.max_batch", "base": value, "new": "64"})]);
    }
}

#[test]
#[ignore = "long"]
fn separate_runs_compare_across_defaults_but_not_across_settings_of_the_config() {
    let desk = desk(["none", BATCH_1], ["none", BATCH_64]);
    run_alone(&desk, "base.toml", "base", &[]);
    run_alone(&desk, "new.toml", "new", &[]);
    assert_eq!(compared(&desk, &["base", "new"], 6)["differences"][1]["name"], "my-kv.max_batch");
    run_alone(&desk, "new.toml", "set", &["--set", "max_batch=1"]);
    assert_eq!(compared(&desk, &["base", "set"], 6)["differences"].as_array().map(Vec::len), Some(1));
    fails(&compare(&desk, &["new", "set"]), 2, &["--across-settings"]);
}

#[test]
#[ignore = "long"]
fn a_build_that_stops_replicating_is_worse_however_fast() {
    let desk = desk(["slow", ""], ["unreplicated", ""]);
    let said = gate(&desk);
    assert!(said.code == Some(3) && said.out.contains("unreplicated"), "{said:?}");
    run_alone(&desk, "base.toml", "honest", &[]);
    run_alone(&desk, "new.toml", "cheating", &[]);
    assert_eq!(compared(&desk, &["honest", "cheating"], 3)["rows"][0]["verdict"], "worse");
    let both = compared(&desk, &["cheating", "cheating"], 5);
    assert_eq!(both["rows"][0]["verdict"], "inconclusive");
    assert!(both["notes"].to_string().contains("both builds have the warning unreplicated"), "{both}");
}

#[test]
#[ignore = "long"]
fn a_gate_with_a_check_names_the_build_that_loses_writes() {
    let desk = desk(["none", ""], ["lossy", ""]);
    let gate = ["run", "x.toml", "--system", "new.toml", "--base-system", "base.toml", "--check", "--quiet"];
    let said = desk.run(&[&gate[..], &["--set", "keys=uniform:3", "--set", "until_answered=40"]].concat());
    assert!(said.code == Some(5) && said.err.contains("my-kv has lost"), "{said:?}");
    assert!(said.err.contains("the new build of new.toml fails its check"), "{said:?}");
}

#[test]
fn a_base_that_cannot_be_read_or_started_is_named_and_blamed() {
    for (from, to, code) in
        [("'my-kv'", "", 2), ("my-kv", "other", 2), ("./mock", "./absent", 2), ("./mock", "false", 1)]
    {
        let desk = desk(["none", ""], ["none", ""]);
        let text = fs::read_to_string(desk.path("base.toml")).expect("a description");
        fs::write(desk.path("base.toml"), text.replace(from, to)).expect("written");
        let said = gate(&desk);
        assert_eq!(said.code, Some(code), "{said:?}");
        let blame = said.err.lines().find(|line| line.contains("cannot measure the base build"));
        assert!(blame.is_some_and(|line| line.contains("base.toml")), "{said:?}");
        let run = desk.only_run("results");
        assert!(manifest(&run.join("base"))["error"].is_string() && !run.join("new").exists(), "{said:?}");
    }
}
