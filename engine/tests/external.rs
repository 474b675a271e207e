//! `quorumbench measure`: benchmarks of other projects.

use crate::support;

use std::fs;
use std::process::Command;

use quorumbench_testing::skip;
use rustix::thread::{CpuSet, sched_getaffinity};
use serde_json::Value as Json;
use support::desk::{Desk, PROGRAM, Said, fails};

/// Writes a benchmark: a script that prints response times around `median_ns`, slightly different in each repetition.
fn benchmark(desk: &Desk, name: &str, median_ns: u64) {
    let times: Vec<String> = (0..20).map(|step| format!("$(({} + QUORUMBENCH_SEED))", median_ns + step * 10)).collect();
    let line = format!(r#"{{\"window_ns\": 1000000, \"response_ns\": [{}]}}"#, times.join(", "));
    desk.script(name, &format!("echo warming up\necho \"{line}\""));
}

/// Runs the program on one core of a machine that does nothing else: a file whose counts stand still hides `/proc/stat`.
/// Returns `None` if nothing can be mounted.
fn on_a_quiet_machine(desk: &Desk, arguments: &[&str]) -> Option<Said> {
    let allowed = sched_getaffinity(None).expect("the kernel says");
    let core = (0..CpuSet::MAX_CPU).find(|&core| allowed.is_set(core)).expect("there is one");
    fs::write(desk.path("stat"), format!("cpu{core} 100 0 100 800 0 0 0 0 0 0\n")).expect("written");
    let run = |program: &str, arguments: &[&str]| {
        let script = format!("mount --bind stat /proc/stat && exec taskset --cpu-list {core} \"$@\"");
        let mut command = Command::new("unshare");
        command.args(["--mount", "--map-root-user", "sh", "-c", &script, "sh", program]).args(arguments);
        command.current_dir(&desk.folder).output().map(Said::from)
    };
    match run("true", &[]) {
        Ok(Said { code: Some(0), .. }) => return Some(run(PROGRAM, arguments).expect("it ran before")),
        refused => skip("mounts", format!("{refused:?}")),
    }
    None
}

#[test]
fn a_program_that_got_slower_fails_the_gate() {
    let desk = Desk::new("");
    benchmark(&desk, "old", 100_000);
    benchmark(&desk, "new", 130_000);
    let measure = |program: &str, out: &str| {
        let commits = ["--commit", "feature", "--base-commit", "main"];
        let arguments = ["measure", "--quiet", "--metric", "p99", "--out", out, "--base", "./old"];
        on_a_quiet_machine(&desk, &[&arguments[..], &commits, &[program, "--some", "arguments"]].concat())
    };
    let Some(said) = measure("./new", "slower") else { return };
    assert!(said.code == Some(3) && !said.out.contains("doubtful"), "{said:?}");
    let run = desk.only_run("slower");
    let side = |name: &str| run.join(name).display().to_string();
    let comment = desk.run(&["compare", &side("base"), &side("new"), "--markdown"]);
    assert_eq!(comment.code, Some(3), "{comment:?}");
    assert!(comment.out.contains("base is commit `main`, new is commit `feature`"), "{comment:?}");
    assert!(run.join("report.html").is_file());
    assert_eq!(measure("./old", "same").map(|said| said.code), Some(Some(0)), "the same program is no worse");
}

#[test]
fn its_runs_are_runs_like_others() {
    let desk = Desk::new("");
    benchmark(&desk, "bench", 100_000);
    for commit in ["one", "two"] {
        let mut command = desk.command(&["measure", "--quiet", "--repetitions", "2", "--name", "kv", "./bench"]);
        let said = command.env("QUORUMBENCH_MEASURED_COMMIT", commit).output().expect("it runs");
        assert!(
            said.status.success() && String::from_utf8_lossy(&said.stdout).contains("(throughput): 20,000 /s."),
            "{said:?}"
        );
    }
    let history = desk.run(&["history", "results", "--json", "--metric", "p99"]);
    let history: Json = serde_json::from_str(&history.out).expect("JSON");
    let values = history["series"][0]["values"].as_array().expect("a series");
    let commits: Vec<&str> = values.iter().filter_map(|value| value["commit"].as_str()).collect();
    assert_eq!(commits, ["one", "two"], "{history}");
    let run = fs::read_dir(desk.path("results")).expect("runs").next().expect("a run").expect("readable").path();
    let exported = desk.run(&["export", run.to_str().expect("text"), "--format", "hlog"]);
    assert!(exported.code == Some(0) && exported.out.contains("Tag=kv/response"), "{exported:?}");
}

#[test]
fn a_program_that_prints_no_point_is_told_what_is_wanted() {
    let desk = Desk::new("");
    let cases = [
        ("silent", "echo 100 ns", 1, "it printed no point"),
        ("wrong", r#"echo '{"window": 5}'"#, 1, "unknown field `window`"),
        ("broken", "exit 7", 1, "exit status: 7"),
    ];
    for (name, body, code, part) in cases {
        desk.script(name, body);
        fails(&desk.run(&["measure", "--quiet", &format!("./{name}")]), code, &[part]);
    }
    fails(&desk.run(&["measure", "./nowhere"]), 1, &["nowhere", "No such file"]);
    fails(&desk.run(&["measure", "--name", "a/b", "./silent"]), 2, &["up to 64 letters"]);
}

/// `run` stores the commit that this program was built from, unless the environment names another.
#[test]
fn a_run_names_the_commit_that_it_is_told() {
    let desk = Desk::new(
        "name = 'x'\ncluster = { protocol = 'echo', transport = 'sim' }\nrun = { warmup = '1ms', duration = '10ms' }\n",
    );
    let mut command = desk.command(&["run", "x.toml", "--quiet"]);
    assert!(command.env("QUORUMBENCH_MEASURED_COMMIT", "theirs").status().expect("it runs").success());
    let run = desk.only_run("results").display().to_string();
    let exported = desk.run(&["export", &run, "--format", "csv", "--wide"]);
    assert!(exported.out.contains(",x,theirs,"), "{exported:?}");
}
