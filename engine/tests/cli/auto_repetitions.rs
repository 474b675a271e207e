//! `run.repetitions = "auto"`: rounds until the answer is known, in virtual and in real time.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::Value as Json;

use crate::support::desk::{Desk, PROGRAM, whole};
use crate::support::{edit_manifest, manifest, set_arguments};

/// With 100 commands in a window, the mean of one that queues varies much from seed to seed, and that of an idle one hardly.
const QUEUES: &str = "
name = 'x'
question = { figures = ['mean'], by = ['protocol', 'rate'] }
cluster = { protocol = ['raft', 'paxos'], transport = 'sim' }
batch = { commands = 1, window = 1 }
network.delay = '1ms'
load.rate = [10, 150]
run = { warmup = '50ms', duration = '700ms', repetitions = 'auto', budget = '1h' }
";

/// Two protocols in real time, which no stall can fail.
const REAL: &str = "
name = 'x'
question.figures = ['throughput']
cluster = { protocol = ['raft', 'zab'], transport = 'mem', election_timeout = '1h' }
load = { arrival = 'closed', outstanding = 1 }
run = { warmup = '0s', duration = '2m', until_answered = 20, repetitions = 'auto', precision = '0.1%', budget = '0s' }
";

fn run(desk: &Desk, set: &[&str]) -> Json {
    let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], &set_arguments(set)[..]].concat());
    assert_eq!(said.code, Some(0), "{}", said.err);
    whole(&said.out)
}

/// Returns the number of repetitions for each value of an axis, of one protocol.
fn repetitions(document: &Json, protocol: &str, axis: &str) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    for line in document["points"].as_array().expect("lines").iter().filter(|line| line["axes"]["protocol"] == protocol)
    {
        *counts.entry(line["axes"][axis].to_string()).or_default() += 1;
    }
    counts.into_values().collect()
}

fn precisions(document: &Json) -> Vec<f64> {
    let precision = |comparison: &Json| {
        let [low, high] = [0, 1].map(|end| comparison["interval"][end].as_f64().expect("an interval"));
        (high / low).sqrt() - 1.0
    };
    document["comparisons"].as_array().expect("comparisons").iter().map(precision).collect()
}

#[test]
#[ignore = "long unless optimised"]
fn rounds_go_only_to_the_rows_that_need_them_until_all_ratios_are_known() {
    let desk = Desk::new(QUEUES);
    let document = run(&desk, &["rate=10,11,150"]);
    let rounds = repetitions(&document, "raft", "rate");
    // The lowest rate needs further rounds only for its ratio to the highest.
    assert!(rounds[1] == 10 && rounds[0] > 10 && rounds[2] > 10, "{rounds:?}");
    assert_eq!(repetitions(&document, "paxos", "rate"), rounds);
    let precisions = precisions(&document);
    assert!(precisions.len() == 3 && precisions.iter().all(|&precision| precision <= 0.05), "{precisions:?}");
    assert_eq!(document["findings"]["basis"]["repetitions"][1], rounds[2]);
    assert_eq!(document["findings"]["basis"]["ran_out_of_budget"], false);
    assert!(document["answer"].to_string().contains("Basis: results are known to within "), "{}", document["answer"]);
    let manifest = manifest(&desk.only_run("results"));
    assert_eq!(manifest["planned_points"], 2 * rounds.iter().sum::<usize>());
    assert_eq!(manifest["finished_points"], manifest["planned_points"]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_resumed_run_ends_with_the_answer_of_a_whole_one() {
    let desk = Desk::new(QUEUES);
    let whole_run = run(&desk, &[]);
    let dir = desk.only_run("results");
    // Cuts the run off in its eighth round.
    let lines = fs::read_to_string(dir.join("points.jsonl")).expect("lines");
    fs::write(dir.join("points.jsonl"), lines.split_inclusive('\n').take(30).collect::<String>()).expect("written");
    edit_manifest(&dir, |manifest| manifest["state"] = "interrupted".into());
    for _ in 0..2 {
        let resumed = desk.run(&["run", "--quiet", "--json", "--resume", &dir.to_string_lossy()]);
        assert_eq!(resumed.code, Some(0), "{}", resumed.err);
        assert_eq!(whole(&resumed.out)["answer"], whole_run["answer"]);
    }
}

#[test]
fn simulated_candidates_get_the_same_arrivals() {
    let set = ["repetitions=2", "rate=150", "protocol=raft,zab", "replicas=3,5"];
    let document = run(&Desk::new(QUEUES), &set);
    let lines = document["points"].as_array().expect("lines");
    let arrivals: BTreeSet<_> =
        lines.iter().map(|line| [&line["repetition"], &line["commands"]].map(Json::as_u64)).collect();
    assert_eq!((lines.len(), arrivals.len()), (8, 2), "{arrivals:?}");
}

#[test]
fn a_spent_budget_leaves_one_whole_round_and_says_what_would_help() {
    // Election times are random, so a single round cannot rank the protocols.
    const FAILOVER: &str = "name = 'x'\nquestion.figures = ['downtime']\nload.rate = 200
        cluster = { protocol = ['raft', 'zab'], transport = 'sim' }
        faults = [{ at = '100ms', kind = 'kill' }]\nrun = { repetitions = 'auto', budget = '0s' }";
    let document = run(&Desk::new(FAILOVER), &[]);
    assert_eq!(["raft", "zab"].map(|protocol| repetitions(&document, protocol, "protocol")), [[1], [1]]);
    assert!(document["answer"].to_string().contains("run.budget"), "{}", document["answer"]);
}

#[test]
#[ignore = "long unless optimised"]
fn interleaved_builds_get_rounds_until_their_ratio_is_known_and_the_base_needs_no_auto() {
    let desk = Desk::new(QUEUES);
    // The new build is this one with other seeds at one rate, and the base refuses the keys as an older release would.
    let base = desk.script(
        "base",
        &format!(
            r#"grep -qE 'auto|budget' "$2" && exit 2
            case "$*" in *precision*) exit 2 ;; *"--point 2"*) exec {PROGRAM} "$@" --set "seed=$(ls "$4/.." | wc -l)77" ;; esac
            exec {PROGRAM} "$@""#
        ),
    );
    let set = set_arguments(&["protocol=raft", "precision=3%"]);
    let arguments = ["run", "x.toml", "--quiet", "--metric", "mean", "--interleave", &base.to_string_lossy()];
    let said = desk.run(&[&arguments[..], &set].concat());
    assert_eq!(said.code, Some(0), "{}{}", said.out, said.err);
    let out = desk.only_run("results");
    for side in ["base", "new"] {
        let lines = fs::read_to_string(out.join(side).join("points.jsonl")).expect("lines");
        let document = serde_json::json!({"points": lines.lines().map(whole).collect::<Vec<_>>()});
        let rounds = repetitions(&document, "raft", "rate");
        assert!(rounds[0] == 10 && rounds[1] > 10, "{side}: {rounds:?}");
        assert_eq!(manifest(&out.join(side))["planned_points"], rounds[0] + rounds[1]);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn max_throughput_is_the_cluster_s_and_no_step_of_the_ladder() {
    let set = ["protocol=raft", "rate=auto", "question.by=protocol", "duration=4s"];
    let document = run(&Desk::new(QUEUES), &set);
    let curve = &document["curves"][0];
    // Each command takes a round trip of 2 ms, and two turns.
    let max = curve["max_throughput"].as_f64().expect("an estimate");
    assert!((490.0..500.0).contains(&max) && curve["highest_rate"] != max, "{curve}");
    let [low, high] = [0, 1].map(|end| curve["max_throughput_interval"][end].as_f64().expect("an interval"));
    assert!(low <= max && max <= high && high < 1.05 * low, "{curve}");
    let rounds = repetitions(&document, "raft", "rate");
    // Only the rate that measures the max throughput gets further rounds.
    assert_eq!(rounds.into_iter().filter(|&rounds| rounds != 3).collect::<Vec<_>>(), [10]);
}

#[test]
fn nodes_that_poll_have_busy_shares_and_a_pinned_layout() {
    let set = ["repetitions=1", "protocol=raft", "wait=yield,spin", "replicas=1"];
    for line in run(&Desk::new(REAL), &set)["points"].as_array().expect("lines") {
        assert!(
            line["nodes"]["leader_busy"].is_number() && line["nodes"]["client_busy"].is_number(),
            "{}",
            line["nodes"]
        );
        assert_eq!(line["layout"]["nodes"].as_array().map(Vec::len), Some(2), "{}", line["layout"]);
    }
}

#[test]
fn the_program_raises_its_soft_limit_of_open_files() {
    let desk = Desk::new(REAL);
    let set = set_arguments(&["repetitions=1", "protocol=raft", "transport=tokio-tcp", "replicas=7"]);
    let arguments = [&["run", "x.toml", "--quiet"], &set[..]].concat();
    let ends =
        ["-Sn", "-n"].map(|limit| desk.limited(limit, "40", &arguments).output().expect("it runs").status.code());
    assert_eq!(ends, [Some(0), Some(1)]);
}
