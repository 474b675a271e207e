//! Counts of instructions: repeatable, by role, and for other programs. The long tests need Valgrind.

use std::process::Command;

use serde_json::Value as Json;

use crate::support::desk::{Desk, PROGRAM, Said, fails, whole};

const CONFIG: &str = "name = 'counted'
    cluster = { protocol = 'raft', transport = 'sim' }
    batch = { commands = 4 }
    load = { arrival = 'closed', outstanding = 16 }
    run = { warmup = '1ms', duration = '2m', until_answered = 1000, instructions = 'valgrind' }";

fn has_valgrind() -> bool {
    let is_there = Command::new("valgrind").arg("--version").output().is_ok();
    if !is_there {
        quorumbench_testing::skip("valgrind", "it is not installed");
    }
    is_there
}

#[test]
fn a_missing_valgrind_is_named_before_anything_is_measured() {
    let desk = Desk::new(CONFIG);
    for arguments in [&["run", "x.toml"][..], &["measure", "--instructions", "valgrind", "/bin/true"]] {
        let said = Said::from(desk.command(arguments).env("PATH", "/nowhere").output().expect("the program"));
        fails(&said, 1, &["install the package `valgrind`"]);
        assert!(!desk.path("results").exists());
    }
}

#[test]
fn naming_the_figure_asks_for_counts() {
    let desk = Desk::new(&CONFIG.replace(", instructions = 'valgrind'", ""));
    let cases: [(&[&str], &str); 5] = [
        (&[], "off"),
        (&["--metric", "instructions"], "auto"),
        (&["--slo", "leader-instructions<900"], "auto"),
        (&["--set", "figures=client-instructions"], "auto"),
        (&["--metric", "instructions", "--set", "instructions=valgrind"], "valgrind"),
    ];
    for (arguments, counter) in cases {
        let said = desk.run(&[&["run", "x.toml", "--dry-run", "-v"], arguments].concat());
        assert!(said.out.contains(&format!("instructions = \"{counter}\"")), "{arguments:?}: {said:?}");
    }
}

#[test]
#[ignore = "long"]
fn each_role_has_its_own_count() {
    if !has_valgrind() {
        return;
    }
    let said = Desk::new(CONFIG).run(&[
        "run",
        "x.toml",
        "-q",
        "--json",
        "--metric",
        "instructions",
        "--set",
        "replicas=[1,3,5]",
    ]);
    assert!(said.out.contains("What matters: replicas: instructions is ") && !said.err.contains("=="), "{said:?}");
    let mut points = whole(&said.out)["points"].as_array().expect("points").clone();
    points.sort_by_key(|point| point["axes"]["replicas"].as_u64());
    let of = |role: &str| [0, 1, 2].map(|at| points[at]["instructions"][role].as_f64().unwrap_or_default());
    let [all, leader, followers, clients] = ["all", "leader", "followers", "clients"].map(of);
    assert!(0.0 < leader[0] && leader[0] < leader[1] && leader[1] < leader[2], "{leader:?}");
    assert!(followers[0] == 0.0 && (1.9..2.1).contains(&(followers[2] / followers[1])), "{followers:?}");
    assert!((0.9..1.1).contains(&(clients[2] / clients[1])), "{clients:?}");
    assert!((0..3).all(|at| (leader[at] + followers[at] + clients[at] - all[at]).abs() < 1e-6), "{all:?}");
}

#[test]
#[ignore = "long"]
fn replicas_without_a_leader_count_as_followers() {
    if !has_valgrind() {
        return;
    }
    let said = Desk::new(CONFIG).run(&["run", "x.toml", "-q", "--json", "--set", "protocol=paxos"]);
    let counts = &whole(&said.out)["points"][0]["instructions"];
    assert!(counts["leader"].is_null() && counts["followers"].as_f64() > Some(0.0), "{counts}");
}

#[test]
#[ignore = "long"]
fn one_build_has_the_same_counts_in_every_run_of_a_real_point() {
    if !has_valgrind() {
        return;
    }
    let real = ["--set", "transport=mem", "--set", "machine=kv", "--set", "election_timeout=10m"];
    let gate = ["--metric", "instructions", "--threshold", "0.1%", "--fail-on", "inconclusive"];
    let said = Desk::new(CONFIG).run(&[&["run", "x.toml", "-q", "--interleave", PROGRAM], &real[..], &gate].concat());
    assert!(said.code == Some(0) && said.out.contains("0 worse, 0 better, 4 the same"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn measure_counts_a_program_with_its_children() {
    if !has_valgrind() {
        return;
    }
    let desk = Desk::new("");
    let script = |name: &str, rounds: usize| {
        let work = format!("sh -c 'i=0; while [ $i -lt {rounds} ]; do i=$((i + 1)); done'");
        desk.script(name, &format!("{work}\necho '{{\"window_ns\": 1000000, \"response_ns\": [5, 6]}}'"));
    };
    script("old", 1000);
    script("new", 1030);
    let counted = ["measure", "-q", "--metric", "instructions", "--instructions", "valgrind", "--repetitions", "2"];
    let said = desk.run(&[&counted[..], &["--base", "./old", "./new"]].concat());
    assert_eq!(said.code, Some(3), "{said:?}");
    let compared =
        desk.command(&["compare", "--json", "--metric", "instructions"]).arg(desk.only_run("results")).output();
    let compared: Json = whole(&Said::from(compared.expect("the program")).out);
    let ratio = compared["rows"][0]["ratio"].as_f64().expect("a ratio");
    assert!((1.02..1.035).contains(&ratio), "{compared}");
}

#[test]
#[ignore = "long"]
fn work_counts_once_however_a_program_starts_others() {
    if !has_valgrind() {
        return;
    }
    let desk = Desk::new("");
    // awk starts its commands by `posix_spawn`.
    let count = |end: &str| {
        let work = "i=0; while [ $i -lt 9000 ]; do i=$((i + 1)); done";
        desk.script("bench", &format!("echo '{{\"window_ns\": 1000, \"response_ns\": [5]}}'\n{work}\n{end}"));
        let out = end.len().to_string();
        let said =
            desk.run(&["measure", "-q", "--instructions", "valgrind", "--repetitions", "1", "--out", &out, "./bench"]);
        assert_eq!(said.code, Some(0), "{said:?}");
        whole(&std::fs::read_to_string(desk.only_run(&out).join("points.jsonl")).expect("a line"))["instructions"]["all"].as_f64()
    };
    let [alone, replaced] = ["", "exec env env env true"].map(|end| count(end).expect("a count"));
    assert!((1.0..1.05).contains(&(replaced / alone)), "{alone} {replaced}");
    let awk = |then: &str| format!("awk 'BEGIN {{ for (i = 0; i < 900000; i++); {then} }}'");
    let [alone, spawning] = ["", r#"system("true"); system("true")"#].map(|then| count(&awk(then)).expect("a count"));
    assert!((1.0..1.05).contains(&(spawning / alone)), "{alone} {spawning}");
}

#[test]
#[ignore = "long"]
fn a_build_without_a_count_never_passes() {
    if !has_valgrind() {
        return;
    }
    let desk = Desk::new("");
    let answers = r#"echo '{"window_ns": 1000000, "response_ns": [5]}'"#;
    desk.script("old", answers);
    desk.script("fails", r#"echo '{"window_ns": 1000000, "errors": 1}'"#);
    // The child tells through a pipe that it has begun.
    desk.script(
        "kills",
        &format!("mkfifo up\n(echo > up; while :; do :; done) &\nread line < up\nkill -9 $!; wait\n{answers}"),
    );
    let counted = [
        "measure",
        "-q",
        "--metric",
        "instructions",
        "--instructions",
        "valgrind",
        "--repetitions",
        "1",
        "--base",
        "./old",
    ];
    let said = desk.run(&[&counted[..], &["./fails"]].concat());
    assert_eq!(said.code, Some(3), "{said:?}");
    let said = desk.run(&[&counted[..], &["./kills"]].concat());
    assert!(said.code == Some(1) && said.err.contains("got SIGKILL"), "{said:?}");
}
