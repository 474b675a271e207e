//! `quorumbench measure`: benchmarks of other projects.

use std::fs;
use std::process::Command;

use quorumbench_testing::skip;
use rustix::thread::{CpuSet, sched_getaffinity};
use serde_json::Value as Json;
use support::desk::{Desk, PROGRAM, Said, end, fails};

use crate::support;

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
            said.status.success() && String::from_utf8_lossy(&said.stdout).contains(" 20,000/s  100 us "),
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

/// Returns a command that prints a line with `answered` commands of `ns` each, and with `errors`.
fn line(answered: usize, ns: u64, errors: u64) -> String {
    format!(r#"echo '{{"window_ns": 1000000, "response_ns": {:?}, "errors": {errors}}}'"#, vec![ns; answered])
}

#[test]
fn a_program_may_log_json_beside_its_points() {
    let desk = Desk::new("");
    let log = r#"echo '{"level": "info", "message": "elected", "errors": 3}'"#;
    desk.script("bench", &format!("{log}\n{}\n{log}", line(4, 5000, 0)));
    let said = desk.run(&["measure", "--quiet", "--repetitions", "1", "./bench"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let stored = fs::read_to_string(desk.only_run("results").join("points.jsonl")).expect("results");
    let point: Json = serde_json::from_str(&stored).expect("one point");
    assert_eq!([&point["commands"], &point["errors"]], [4, 0]);
}

/// Measures `./new` in turn with `./old`. Returns what `measure` said, and the rows of a later `compare`.
fn gate(desk: &Desk, out: &str, options: &[&str]) -> (Said, Vec<Json>) {
    let said = desk.run(&[&["measure", "--quiet", "--out", out, "--base", "./old"], options, &["./new"]].concat());
    let compared = desk.run(&["compare", &desk.only_run(out).display().to_string(), "--json", "--partial"]);
    let compared: Json = serde_json::from_str(&compared.out).expect("JSON");
    (said, compared["rows"].as_array().expect("rows").clone())
}

#[test]
#[ignore = "long unless optimised"]
fn a_build_that_fails_more_is_worse_and_never_better() {
    let desk = Desk::new("");
    desk.script("old", &line(10, 5000, 0));
    let in_the_last = |what: &str| format!("if [ $QUORUMBENCH_SEED = 7 ]; then {what}; else {}; fi", line(20, 50, 0));
    let cases = [
        ("mostly", line(20, 50, 90), 3),
        ("wholly", line(0, 0, 90), 3),
        ("once", in_the_last(&line(19, 50, 1)), 3),
        ("silent", in_the_last(&line(0, 0, 0)), 3),
        ("crashed", in_the_last("kill -KILL $$"), 1),
    ];
    for (name, body, code) in cases {
        desk.script("new", &body);
        let (said, rows) = gate(&desk, name, &["--repetitions", "8", "--metric", "p50"]);
        assert_eq!(said.code, Some(code), "{name}: {said:?}");
        assert!(rows.iter().any(|row| row["metric"] == "errors" && row["verdict"] == "worse"), "{name}: {rows:?}");
        assert!(rows.iter().all(|row| row["verdict"] != "better"), "{name}: {rows:?}");
    }
    let stored = fs::read_to_string(desk.only_run("mostly").join("new/points.jsonl")).expect("results");
    assert!(stored.lines().all(|line| line.contains(r#""commands":110,"#) && line.contains(r#""errors":90,"#)));
}

#[test]
fn a_faster_build_may_fail_the_same_share_of_its_commands() {
    let desk = Desk::new("");
    desk.script("old", &line(9, 5000, 1));
    desk.script("new", &line(18, 2500, 2));
    let (said, rows) = gate(&desk, "out", &["--metric", "errors", "--metric", "p50"]);
    let verdict =
        |metric: &str| rows.iter().find(|row| row["metric"] == metric).and_then(|row| row["verdict"].as_str());
    assert_eq!((said.code, verdict("errors"), verdict("p50")), (Some(0), Some("same"), Some("better")), "{said:?}");
}

#[test]
fn a_program_that_answers_nothing_is_invalid_alone_or_beside_its_like() {
    let desk = Desk::new("");
    desk.script("old", &line(0, 0, 5));
    desk.script("new", &line(0, 0, 5));
    for said in [gate(&desk, "out", &["--repetitions", "1"]).0, desk.run(&["measure", "--repetitions", "1", "./new"])] {
        assert!(said.code == Some(5) && said.err.contains("./new completed no command"), "{said:?}");
    }
}

#[test]
fn a_lost_point_passes_only_with_partial() {
    let desk = Desk::new("");
    let point = |n: u8| format!(r#"echo '{{"axes": {{"n": {n}}}, "window_ns": 9, "response_ns": [5]}}'"#);
    desk.script("old", &format!("{}\n{}", point(1), point(2)));
    desk.script("new", &point(1));
    let (said, _) = gate(&desk, "whole", &["--repetitions", "2"]);
    assert!(said.code == Some(2) && said.err.contains("--partial"), "{said:?}");
    assert_eq!(gate(&desk, "part", &["--repetitions", "2", "--partial"]).0.code, Some(0));
    desk.script("new", &format!("{}\n[ $QUORUMBENCH_SEED = 1 ] || {}", point(1), point(2)));
    assert_eq!(gate(&desk, "once", &["--repetitions", "2"]).0.code, Some(3));
}

#[test]
fn an_option_behind_the_program_gets_a_note() {
    let desk = Desk::new("");
    desk.script("bench", &line(1, 5, 0));
    let notes = |arguments: &[&str]| desk.run(&[&["measure", "--quiet", "--repetitions", "1"], arguments].concat()).err;
    assert!(notes(&["./bench", "--name=x"]).contains("--name is passed to ./bench"));
    assert_eq!([notes(&["--", "./bench", "--name=x"]), notes(&["./bench", "--clients", "2"])], ["", ""]);
}

#[test]
fn a_server_that_is_left_running_does_not_hold_up_the_measurement() {
    let desk = Desk::new("");
    // The server keeps standard output open until the test removes its folder.
    desk.script("bench", &format!("while [ -e bench ]; do sleep 0.1; done 2>/dev/null &\n{}", line(1, 5, 0)));
    assert_eq!(
        end(desk.command(&["measure", "--repetitions", "2", "./bench"]).spawn().expect("it starts")).code,
        Some(0)
    );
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

#[test]
#[ignore = "long unless optimised"]
fn automatic_repetitions_end_when_the_ratio_is_known_or_the_budget_is_spent() {
    let desk = Desk::new("");
    desk.script("old", &line(1, 5000, 0));
    desk.script("new", &format!("if [ $QUORUMBENCH_SEED -lt 4 ]; then {}; else ./old; fi", line(1, 9000, 0)));
    let [spent, known] = ["0s", "1h"].map(|budget| {
        let (_, rows) = gate(&desk, budget, &["--metric", "p50", "--repetitions", "auto", "--budget", budget]);
        rows[0]["repetitions"][0].as_u64().expect("a count")
    });
    assert!(spent == 10 && (11..40).contains(&known), "{spent} {known}");
    fails(&desk.run(&["measure", "--repetitions", "auto", "./new"]), 2, &["add --base"]);
    fails(&desk.run(&["measure", "--budget", "1s", "./new"]), 2, &["need --repetitions auto"]);
}
