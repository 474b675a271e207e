//! `quorumbench measure`: benchmarks of other projects.

use crate::support;

use std::fs;

use serde_json::Value as Json;
use support::desk::{Desk, fails};

/// Writes a benchmark: a script that prints response times around `median_ns`, slightly different in each repetition.
fn benchmark(desk: &Desk, name: &str, median_ns: u64) {
    let times: Vec<String> = (0..20).map(|step| format!("$(({} + QUORUMBENCH_SEED))", median_ns + step * 10)).collect();
    let line = format!(r#"{{\"window_ns\": 1000000, \"response_ns\": [{}]}}"#, times.join(", "));
    desk.script(name, &format!("echo warming up\necho \"{line}\""));
}

#[test]
fn a_program_that_got_slower_fails_the_gate() {
    let desk = Desk::new("");
    benchmark(&desk, "old", 100_000);
    benchmark(&desk, "new", 130_000);
    let measure = |program: &str, out: &str| {
        let commits = ["--commit", "feature", "--base-commit", "main"];
        let arguments =
            ["measure", "--quiet", "--metric", "p99", "--out", out, "--base", "./old"].into_iter().chain(commits);
        desk.run(&arguments.chain([program, "--some", "arguments"]).collect::<Vec<_>>())
    };
    let mut said = measure("./new", "slower");
    // Other tests may have disturbed one side more than the other.
    for _ in 0..3 {
        if said.out.contains("worse (doubtful)") {
            fs::remove_dir_all(desk.only_run("slower")).expect("the run's folder");
            said = measure("./new", "slower");
        }
    }
    let is_doubtful = said.out.contains("worse (doubtful)");
    assert_eq!(said.code, Some(if is_doubtful { 0 } else { 3 }), "{said:?}");
    let run = desk.only_run("slower");
    let side = |name: &str| run.join(name).display().to_string();
    for name in ["base", "new"] {
        support::edit_points(&run.join(name), |_, line| {
            line["interference"] = Json::Null;
            line["core_round_trip_ns"] = vec![0.0; 2].into();
        });
    }
    let comment = desk.run(&["compare", &side("base"), &side("new"), "--markdown"]);
    assert_eq!(comment.code, Some(3), "{comment:?}");
    assert!(comment.out.contains("base is commit `main`, new is commit `feature`"), "{comment:?}");
    assert!(run.join("report.html").is_file());
    let said = measure("./old", "same");
    assert_eq!(said.code, Some(0), "the same program is no worse: {said:?}");
}

#[test]
fn its_runs_are_runs_like_others() {
    let desk = Desk::new("");
    benchmark(&desk, "bench", 100_000);
    for commit in ["one", "two"] {
        let mut command = desk.command(&["measure", "--quiet", "--repetitions", "2", "--name", "kv", "./bench"]);
        let said = command.env("QUORUMBENCH_MEASURED_COMMIT", commit).output().expect("it runs");
        assert!(
            said.status.success() && String::from_utf8_lossy(&said.stdout).contains("kv: throughput 20,000 /s"),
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
