//! The verdict of every command that judges: only a pass exits with 0.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, whole};

const CONFIG: &str = "name = 'x'
cluster = { transport = 'sim', machine = 'kv' }
cost.sync = '1ms'
load = { rate = 1000, keys = 'uniform:20' }
run = { warmup = '20ms', duration = '200ms' }
";

/// The subcommands that judge nothing about performance or safety of a measured run, or have exit codes of their own.
const WITHOUT_VERDICT: [&str; 10] =
    ["list", "report", "doctor", "calibrate", "sim", "export", "schema", "completions", "man", "help"];

const NWR: &str = "run quorums --check --set duration=3s --set repetitions=1";

/// Each command line with its exit code. Later rows read the results of earlier ones.
#[rustfmt::skip]
const WALK: &[(&str, i32)] = &[
    ("run x.toml --out one", 0),
    ("run x.toml --out one-slow --set sync=5ms", 0),
    ("run x.toml --out five --set repetitions=5", 0),
    ("run x.toml --out five-again --set repetitions=5", 0),
    ("run x.toml --out five-slow --set repetitions=5 --set sync=2ms", 0),
    ("run x.toml --slo p50<1us", 4),
    ("run x.toml --set rate=1 --set arrival=constant --set duration=1ms", 5),
    ("run x.toml --check --set protocol=raft,echo", 0),
    ("run x.toml --check --set reads=1 --set mode=stale --out unchecked", 6),
    ("run x.toml --set reads=1 --set mode=stale --out unchecked-again", 0),
    ("NWR --set write=2 --set read=2", 0),
    ("NWR --set write=1 --set read=1", 6),
    ("run x.toml --interleave SELF", 0),
    ("run x.toml --interleave SELF --set transport=mem --set until_answered=5 --set duration=2m --metric p50", 6),
    ("compare five five-again", 0),
    ("compare five five", 6),
    ("compare five five-slow", 3),
    ("compare one one-slow", 6),
    ("compare unchecked unchecked-again", 6),
    ("measure ./steady", 0),
    ("measure ./mute", 5),
    ("measure --base ./mute ./steady", 6),
    ("measure --base ./mute ./mute", 5),
    ("measure --base ./steady ./noisy", 0),
    ("measure --base ./steady --fail-on inconclusive ./noisy", 6),
    ("measure --base ./steady --repetitions 10 ./wild", 6),
    ("measure --base ./steady ./wild-at-first", 0),
    ("measure --base ./steady ./doubled-at-first", 0),
    ("measure --base ./steady --repetitions 5 ./noisy", 6),
    ("measure --base ./steady --out night --commit b --base-commit a ./slow", 3),
    ("history night", 3),
    ("measure --base ./steady --out first-night --commit a --base-commit a ./steady", 0),
    ("history first-night", 0),
    ("history one", 6),
    ("tune tune.toml --goal min-p99", 0),
    ("tune tune.toml --goal min-p99 --slo p50<1us", 4),
    ("tune tune.toml --goal min-p99 --set reads=1 --set mode=stale --slo lost<=0", 6),
];

#[test]
fn exit_code_0_implies_that_the_verdict_passed() {
    let desk = desk();
    let mut walked = BTreeSet::from(WITHOUT_VERDICT.map(str::to_owned));
    for &(line, code) in WALK {
        let line = line.replace("NWR", NWR).replace("SELF", crate::support::desk::PROGRAM);
        assert_verdict(&desk, &line, code);
        walked.extend(line.split(' ').next().map(str::to_owned));
    }
    let help = desk.run(&["--help"]).out;
    let listed = help.split("Commands:\n").nth(1).and_then(|rest| rest.split("\n\n").next()).expect("subcommands");
    let names =
        listed.lines().filter(|line| !line.starts_with("   ")).filter_map(|line| line.split_whitespace().next());
    assert_eq!(names.map(str::to_owned).collect::<BTreeSet<_>>(), walked, "a new subcommand needs a row");
}

#[test]
fn a_safety_violation_in_either_build_fails_and_one_that_was_measured_on_purpose_does_not() {
    for (warning, code_of_run) in [("unreplicated", 0), ("unsynced", 0), ("wrong_reads", 5), ("violated", 5)] {
        let desk = desk();
        for out in ["safe", "unsafe"] {
            assert_verdict(&desk, &format!("run x.toml --out {out}"), 0);
        }
        let run = desk.only_run("unsafe");
        edit_lines(&run, &|line| line["warnings"] = json!([format!("{warning}: planted")]));
        assert_verdict(&desk, "compare safe unsafe", 3);
        assert_verdict(&desk, "compare unsafe safe", 5);
        assert_verdict(&desk, "compare unsafe unsafe", 5);
        assert_verdict(&desk, "history unsafe", 5);
        assert_verdict(&desk, &format!("run --resume {}", run.display()), code_of_run);
    }
}

#[test]
fn a_run_that_ended_with_a_violation_or_an_error_passes_no_comparison() {
    for (key, code) in [("violation", 5), ("error", 6)] {
        let desk = desk();
        assert_verdict(&desk, "run x.toml --out whole", 0);
        assert_verdict(&desk, "run x.toml --out ended", 0);
        let path = desk.only_run("ended").join("manifest.json");
        let mut manifest = whole(&fs::read_to_string(&path).expect("a manifest"));
        manifest["state"] = "failed".into();
        manifest[key] = "planted".into();
        fs::write(path, manifest.to_string()).expect("written");
        assert_verdict(&desk, "compare whole ended", code);
    }
}

#[test]
fn a_busy_machine_hides_times_and_never_counts() {
    let desk = desk();
    assert_verdict(&desk, "run x.toml --set transport=mem --set until_answered=20 --set duration=2m", 0);
    let run = desk.only_run("results");
    edit_lines(&run, &|line| {
        line["interference"] = json!({"others_share": 0.9, "stolen_share": 0.0});
        line["response_ns"]["p50"] = 1000.into();
        line["errors"] = 3.into();
        line["warnings"] = json!(["server_errors: planted"]);
    });
    let findings = || {
        let mut command = desk.command(&["run", "--json", "--resume", &run.display().to_string()]);
        let output = command.env_remove("QUORUMBENCH_IGNORE_BUSY").output().expect("it runs");
        whole(&String::from_utf8_lossy(&output.stdout))["findings"].take()
    };
    let busy = findings();
    let kinds: Vec<&Json> = busy["problems"].as_array().expect("a list").iter().map(|it| &it["kind"]).collect();
    assert!(busy["too_busy"].is_number() && busy["metrics"] == json!([]), "{busy}");
    assert_eq!(kinds, ["errors", "server_errors"]);

    // A running cluster on this machine is itself one of the other programs.
    edit_lines(&run, &|line| line["system"] = json!({"endpoints": ["127.0.0.1:1"]}));
    assert_eq!(findings()["too_busy"], Json::Null);
}

/// Returns a folder with the config, and with benchmarks whose latencies depend on the repetition.
fn desk() -> Desk {
    let desk = Desk::new(CONFIG);
    let search =
        "tune = ['batch.commands']\nbatch.commands = [1, 2]\nfaults = [{ at = '10ms', kind = 'kill', target = 2 }]";
    fs::write(desk.path("tune.toml"), format!("{CONFIG}{search}")).expect("written");
    for (name, median, tail) in [
        ("steady", "1000", "9000"),
        // No disturbance of the machine explains so large a change.
        ("slow", "100000", "900000"),
        ("noisy", "QUORUMBENCH_SEED % 2 ? 900 : 1100", "9000"),
        ("wild", "1000", "QUORUMBENCH_SEED % 2 ? 3000 : 30000"),
        (
            "doubled-at-first",
            "1000",
            "QUORUMBENCH_SEED > 9 ? 9000 : QUORUMBENCH_SEED % 2 ? 8900 - QUORUMBENCH_SEED : 18900",
        ),
        ("wild-at-first", "1000", "QUORUMBENCH_SEED > 9 ? 9000 : QUORUMBENCH_SEED % 2 ? 3000 : 30000"),
    ] {
        let times = format!("$(yes $(({median})), | head -n 19 | tr -d '\\n')$(({tail}))");
        desk.script(name, &format!(r#"echo "{{\"window_ns\": 1000000, \"response_ns\": [{times}]}}""#));
    }
    desk.script("mute", r#"echo '{"window_ns": 1000000, "response_ns": []}'"#);
    desk
}

/// Checks a command's exit code, and that the verdict which it prints or stores has that code.
#[track_caller]
fn assert_verdict(desk: &Desk, line: &str, code: i32) {
    let mut arguments: Vec<&str> = line.split(' ').collect();
    let is_gate = line.contains("--interleave") || line.contains("--base");
    let stores_findings = arguments[0] == "measure" && !is_gate;
    if stores_findings {
        let _ = fs::remove_dir_all(desk.path("results"));
    } else if !is_gate {
        arguments.push("--json");
    }
    // The CPU time of a shell script is noise.
    if arguments[0] == "measure" || arguments[0] == "history" && line.contains("night") {
        arguments.splice(1..1, ["--metric", "p50", "--metric", "p99"]);
    }
    let said = desk.run(&arguments);
    let verdict = if stores_findings {
        whole(&desk.stored("findings.json"))["findings"]["verdict"].take()
    } else if is_gate {
        said.out.split("\nVerdict: ").nth(1).and_then(|rest| rest.split([':', '\n']).next()).into()
    } else {
        whole(&said.out)["verdict"].take()
    };
    let expected = match code {
        0 => "passed",
        6 => "undecided",
        _ => "failed",
    };
    assert_eq!((said.code, verdict), (Some(code), json!(expected)), "{line}: {said:?}");
}

fn edit_lines(run: &Path, edit: &dyn Fn(&mut Json)) {
    let path = run.join("points.jsonl");
    let mut lines: Vec<Json> = fs::read_to_string(&path).expect("lines").lines().map(whole).collect();
    lines.iter_mut().for_each(edit);
    fs::write(path, lines.iter().map(|line| line.to_string() + "\n").collect::<String>()).expect("written");
}
