//! The effects that decide an answer, and the problems that have no stored warning.

use serde_json::{Value as Json, json};

use crate::support::desk::Desk;
use crate::support::set_arguments;
use crate::support::simulated_run::{CLUSTER, FOLLOWERS_DIE, OPEN, SimulatedRun};

/// Returns a run in which basic Paxos takes a round trip more than the other protocols.
fn candidates(set: &[&str]) -> SimulatedRun {
    SimulatedRun::of_cluster("", &[&["protocol=raft,paxos", "delay=1ms", "rate=50", "duration=500ms"], set].concat())
}

#[test]
#[ignore = "long unless optimised"]
fn a_winner_has_its_lead_and_one_seed_says_that_it_is_one() {
    for (ran, is_single) in [(candidates(&[]), true), (candidates(&["repetitions=4"]), false)] {
        assert_eq!(
            [&ran.best()["at"], &ran.best()["next"]["at"]],
            [&json!({"protocol": "raft"}), &json!({"protocol": "paxos"})]
        );
        ran.spans("protocol", ["raft", "paxos"], 1.9..2.0);
        let span = ran.largest("protocol");
        assert!(span["is_of_one_repetition"] == is_single && span["interval"].is_null() == is_single, "{span}");
    }
}

#[test]
fn a_tie_needs_evidence() {
    let ran = candidates(&["protocol=raft,zab", "repetitions=4"]);
    let zab = json!([{"protocol": "zab"}]);
    assert!(ran.best()["tied"] == zab && ran.best()["within"].as_f64() < Some(0.01), "{}", ran.best());
    let findings = ran.findings_after(|_, line| {
        let is_raft = line["axes"]["protocol"] == "raft";
        let ms =
            if is_raft { [3, 4, 6, 7] } else { [2, 5, 7, 9] }[line["repetition"].as_u64().expect("a number") as usize];
        line["response_ns"]["p50"] = (ms * 1_000_000).into();
    });
    assert_eq!([&findings["best"][0]["tied"], &findings["best"][0]["undecided"]], [&json!([]), &zab]);
}

#[test]
fn settings_that_violate_a_property_neither_win_nor_tie_and_are_named_first() {
    let twins = ["protocol=raft,multipaxos,tendermint", "liar=twins", "replicas=5", "clients=5", "signatures=none"];
    let ran = SimulatedRun::of_cluster(
        "question.figures = ['p50']",
        &[&twins[..], &["delay=10ms", "rate=50", "duration=1s"]].concat(),
    );
    ran.begins("Problems: Slots in which honest replicas disagree");
    assert_eq!(ran.best()["at"], json!({"protocol": "tendermint"}));
    assert_eq!(ran.best()["ruled_out"], json!([{"names": ["multipaxos", "raft"], "doubt": "violated agreement"}]));
}

#[test]
#[ignore = "long unless optimised"]
fn a_condition_has_an_effect_and_never_wins() {
    let delays = SimulatedRun::of_cluster("", &["delay=1ms,2ms,5ms", "rate=100", "duration=500ms", "repetitions=4"]);
    delays.spans("delay", ["1ms", "5ms"], 4.7..4.9);
    let nodes = SimulatedRun::bundled("gossip-scale", &["nodes=[100,1000,10_000]", "trials=30"]);
    nodes.spans("nodes", ["100", "10,000"], 1.7..2.1);
    for (ran, metric) in [(delays, "p50: "), (nodes, "Rounds: ")] {
        assert!(ran.best().is_null(), "{}", ran.best());
        ran.begins(metric);
    }
}

#[test]
#[ignore = "long"]
fn a_terminal_has_every_problem_and_the_labels_in_their_order() {
    let desk = Desk::new(&format!("{CLUSTER}{FOLLOWERS_DIE}"));
    let set = [
        "protocol=raft,multipaxos,zab",
        "replicas=3,5",
        "rate=1000",
        "commands=1",
        "cost.frame=1us,1ms",
        "duration=1200ms",
    ];
    let said = desk.run(&[&["run", "x.toml", "--quiet"], &set_arguments(&set)[..]].concat());
    let answer = said.out.rsplit("\n\n").nth(1).expect("the paragraph before the paths");
    let labels: Vec<&str> =
        answer.lines().map(|line| line[..line.len().min(16)].trim()).filter(|it| !it.is_empty()).collect();
    assert_eq!(labels, ["Best", "What matters", "Problems", "Downtime", "p50", "p99", "Basis"], "{answer}");
    let words = answer.split_whitespace().collect::<Vec<_>>().join(" ");
    let stored: Json = serde_json::from_str(&desk.stored("findings.json")).expect("findings");
    let problems = stored["findings"]["problems"].as_array().expect("problems");
    assert!(problems.len() > 3 && words.contains("Problems No majority"), "{answer}");
    // The table has the downtime of each setting.
    for problem in problems.iter().filter(|problem| problem["kind"] != "outage") {
        assert!(words.contains(&problem["description"].as_str().expect("a text")[1..]), "{problem}: {answer}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn an_outage_long_after_the_recovery_is_not_the_faults() {
    // A lossy link deposes leaders now and then.
    let set =
        ["rate=200", "loss=0.05", "replicas=5", "election_timeout=60ms", "heartbeat=25ms", "delay=1ms", "duration=20s"];
    let faults = "faults = [{ at = '100ms', kind = 'kill', target = 'follower' }]";
    for faults in ["", faults] {
        let ran = SimulatedRun::of_cluster(faults, &set);
        ran.says(" s, and not caused by a fault)");
        let point = &ran.document["points"][0];
        assert!(point["other_outage"]["length_ns"].as_u64() > Some(25_000_000), "{}", point["other_outage"]);
    }
}

#[test]
fn one_outage_counts_for_one_fault() {
    let faults =
        "faults = [{ at = '500ms', kind = 'kill' }, { at = '600ms', kind = 'slow-link', target = 2, extra = '1us' }]";
    let ran = SimulatedRun::of_cluster(faults, &[OPEN]);
    let [first, second] =
        [0, 1].map(|fault| ran.document["points"][0]["faults"][fault]["gap_ns"].as_f64().expect("a gap"));
    assert!(first >= 100e6 && second < 50e6 && ran.values("no-service")[0] > 300e6, "{first}, {second}");
}

#[test]
#[ignore = "long unless optimised"]
fn overload_is_named_beside_a_lost_majority_and_a_time_limit() {
    let slow = ["sync=20ms", "commands=1", "window=2", OPEN];
    SimulatedRun::of_cluster(FOLLOWERS_DIE, &slow).says(" commands/s completed before the first fault");
    SimulatedRun::of_cluster("", &[&slow[..], &["load.timeout=1s"]].concat()).says("Overloaded: ");
    SimulatedRun::of_cluster("", &[OPEN, "delay=1ms", "jitter=300us", "load.timeout=2800us"]).never_says("Overloaded");
}

#[test]
fn a_wait_for_a_block_is_no_outage() {
    let faults = "faults = [{ at = '1s', kind = 'slow-link', target = 2, extra = '1us', for = '1s' }]";
    SimulatedRun::of_cluster(faults, &["protocol=nakamoto", "rate=50", "resend=1m", "duration=6s"])
        .never_says("Downtime of");
}

#[test]
fn a_replica_that_stays_behind_is_named() {
    let link = "links = [{ from = 'replicas', to = 2, bandwidth = '100KB' }]";
    SimulatedRun::of_cluster(link, &["rate=200", "payload=1KB", "cluster.leader=0"])
        .begins("Problems: Replica 2 fell behind");
}

#[test]
fn a_disturbance_takes_a_winner_away_only_if_it_is_unequal() {
    let busy = json!(["busy_machine: other programs took 80 % of the cores"]);
    for (disturbed, is_decided) in [([4, 4], true), ([0, 2], true), ([0, 3], false)] {
        let findings = candidates(&["repetitions=4"]).findings_after(|_, line| {
            if line["repetition"].as_u64() < Some(disturbed[usize::from(line["axes"]["protocol"] == "paxos")]) {
                line["warnings"] = busy.clone();
            }
        });
        assert_eq!(findings["problems"][0]["kind"], "busy_machine");
        assert_eq!(findings["best"][0]["undecided"] == json!([]), is_decided, "{disturbed:?}");
    }
}
