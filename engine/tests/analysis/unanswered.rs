//! A cluster that answers nothing has no percentiles in any output, and compares as worse than any cluster that answers.

use std::fs;
use std::path::Path;

use serde_json::{Value as Json, json};
use support::desk::{Desk, Said};

use crate::support;

const CONFIG: &str = "name = 'dead'
cluster = { protocol = 'raft', transport = 'sim' }
network = { client_delay = '0us' } # no answer is on its way when the replicas die
load = { arrival = 'closed', outstanding = 64 }
run = { warmup = '100ms', duration = '1200ms', repetitions = 2 }
";
/// Two of three replicas are killed as the window opens, the leader first.
const DEAD: &str = "[[faults]]\nat = '0s'\nkind = 'kill'\n[[faults]]\nat = '0s'\nkind = 'kill'\ntarget = 'any'\n";

/// Runs a config, with results in a separate folder.
fn run(desk: &Desk, name: &str, config: &str) -> (Said, String) {
    fs::write(desk.path(name), config).expect("written");
    let said = desk.run(&["run", name, "--quiet", "--verbose", "--out", &format!("{name}-out")]);
    (said, desk.only_run(&format!("{name}-out")).display().to_string())
}

/// Runs a cluster that answers, and the same cluster without a majority.
fn runs(desk: &Desk) -> [String; 2] {
    let (base, (died, new)) = (run(desk, "base", CONFIG), run(desk, "new", &format!("{CONFIG}{DEAD}")));
    assert_eq!((base.0.code, died.code), (Some(0), Some(5)), "{died:?}");
    let row = died.out.lines().find(|line| line.contains(" raft ")).expect("a row");
    assert!(row.contains(" - ") && !row.contains("0 ns"), "{row}");
    [base.1, new]
}

fn lines(run: &str) -> Vec<Json> {
    let text = fs::read_to_string(Path::new(run).join("points.jsonl")).expect("points");
    text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[test]
#[ignore = "long"]
fn without_an_answer_there_is_no_percentile() {
    let desk = Desk::new("");
    let [_, new] = runs(&desk);
    for line in lines(&new) {
        assert_eq!([&line["response_ns"]["p99"], &line["cost"]["cpu_ns_per_command"]], [&json!(null); 2]);
        assert_eq!([&line["commands"], &line["errors"]], [&json!(64); 2], "all that were in flight");
    }
    let exported = |format: &str| {
        let said = desk.run(&["export", &new, "--format", format]);
        assert_eq!(said.code, Some(0), "{said:?}");
        said.out
    };
    for format in ["csv", "prometheus", "benchstat", "bencher"] {
        let text = exported(format);
        let has_p99 = text.lines().any(|line| line.contains("p99") && !line.starts_with(['#', 'U']));
        assert!(text.contains("throughput") || text.contains("commands/s"), "{format}: {text}");
        assert!(!has_p99, "{format}: {text}");
    }
    let said = desk.run(&["export", &new, "--format", "hgrm", "--out", "nothing"]);
    assert!(said.err.contains("no results that this format supports"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn no_answer_is_worse_than_any() {
    let desk = Desk::new("");
    let [base, new] = runs(&desk);
    let judged = |code: i32, from: &str, to: &str, metric: &str, parts: &[&str]| {
        let said = desk.run(&["compare", from, to, "--metric", metric]);
        assert_eq!(said.code, Some(code), "{said:?}");
        parts.iter().for_each(|part| assert!(said.out.contains(part), "no {part:?} in {}", said.out));
        assert!(!said.out.contains("inf ") && !said.out.contains("NaN"), "{}", said.out);
    };
    for metric in ["p99", "cpu", "throughput"] {
        let note = "no command completed in 2 of 2 repetitions of the new run";
        judged(3, &base, &new, metric, &["worse: new has none", "1 worse, 0 better", note]);
        judged(6, &new, &base, metric, &["better: base has none", "0 worse, 1 better"]);
        judged(6, &new, &new, metric, &["0 worse, 0 better, 1 the same"]);
    }
    let of_nothing = desk.run(&["compare", &new, &new, "--metric", "p99"]).out;
    assert!(!of_nothing.contains("gone undetected"), "no p99 can have changed: {of_nothing}");
    let history = |out: &str| desk.run(&["history", out]);
    fs::create_dir(desk.path("nights")).expect("a folder");
    for (night, run) in [&base, &new, &base].into_iter().enumerate() {
        std::os::unix::fs::symlink(run, desk.path(&format!("nights/{night}"))).expect("a link");
    }
    let said = history("nights");
    assert!(said.out.contains("no command completed at 1 of 1 points"), "{said:?}");
}

/// Commands sent before the window are answered in it.
#[test]
fn throughput_without_an_answer_in_time_is_not_called_nothing() {
    let desk = Desk::new("");
    let late = CONFIG.replace("'0us'", "'20ms'").replace("arrival = 'closed', outstanding = 64", "rate = 1000");
    let (_, run) = run(&desk, "late", &format!("{late}{DEAD}"));
    let line = &lines(&run)[0];
    assert!(line["completed_per_s"].as_f64() > Some(0.0) && line["response_ns"]["p99"].is_null(), "{line}");
    let said = desk.run(&["compare", &run, &run]);
    assert!(said.out.contains("none of the commands due in the window completed in 2 of 2 repetitions"), "{said:?}");
    assert!(!said.out.contains("no command completed"), "{said:?}");
}

/// Earlier versions stored zeros, or the length of the run.
#[test]
#[ignore = "long"]
fn results_with_numbers_instead_of_nothing_read_as_none() {
    let desk = Desk::new("");
    let [base, new] = runs(&desk);
    let path = Path::new(&new).join("points.jsonl");
    let whole = lines(&new);
    for (p99, count) in [(0, 0), (2_500_000_000_u64, 64)] {
        let older = whole.iter().cloned().map(|mut line| {
            let times = json!({"mean": p99, "p50": p99, "p90": p99, "p99": p99, "p99_9": p99, "p99_99": p99, "max": p99, "count": count});
            (line["response_ns"], line["cost"]["cpu_ns_per_command"]) = (times, 12345.into());
            format!("{line}\n")
        });
        fs::write(&path, older.collect::<String>()).expect("written");
        let said = desk.run(&["compare", &base, &new, "--metric", "p99", "--metric", "cpu"]);
        assert!(said.code == Some(3) && said.out.contains("2 worse"), "{said:?}");
        assert_eq!(desk.run(&["report", &new, "--out", "page.html"]).code, Some(0));
    }
}

/// A cluster of two loses one replica after two of four seconds.
#[test]
#[ignore = "long"]
fn commands_that_were_given_up_stand_in_the_last_second() {
    let desk = Desk::new("");
    let config = "name = 'half'
cluster = { protocol = 'raft', transport = 'sim', replicas = 2 }
load = { arrival = 'constant', rate = 1000 }
run = { warmup = '100ms', duration = '4s' }
[[faults]]
at = '2s'
kind = 'kill'
target = 'follower'
";
    let (said, run) = run(&desk, "half", config);
    assert_eq!(said.code, Some(0), "{said:?}");
    let text = fs::read_to_string(Path::new(&run).join("intervals.csv")).expect("intervals");
    let seconds: Vec<Vec<&str>> = text.lines().skip(1).map(|line| line.split(',').collect()).collect();
    let counts: Vec<u64> = seconds.iter().map(|fields| fields[5].parse().expect("a count")).collect();
    assert!(counts[1].abs_diff(1000) < 10 && counts[2] < 10 && counts[3].abs_diff(2000) < 10, "{text}");
    assert_eq!(counts.iter().sum::<u64>(), 4000);
}
