//! The effects that decide an answer, and the troubles that have no warning of their own.

use serde_json::{Value as Json, json};

use super::answered::{Answered, CLUSTER, FOLLOWERS_DIE, OPEN};
use crate::support::desk::Desk;
use crate::support::set_arguments;

/// Returns a run in which basic Paxos takes a round trip more than its rivals.
fn rivals(set: &[&str]) -> Answered {
    Answered::of_cluster("", &[&["protocol=raft,paxos", "delay=1ms", "rate=50", "duration=500ms"], set].concat())
}

#[test]
#[ignore = "long unless optimised"]
fn a_winner_has_its_lead_and_one_seed_says_that_it_is_one() {
    let once = rivals(&[]);
    once.begins("p50: raft 2.12 ms, ");
    once.says("lowest p50: raft; paxos is 1.9x higher");
    once.says("1 seed, so ratios have no interval");
    let repeated = rivals(&["repetitions=4"]);
    repeated.says("lowest p50: raft; paxos is 1.9x higher");
    repeated.never_says("no interval");
}

#[test]
fn a_tie_needs_evidence() {
    let ran = rivals(&["protocol=raft,zab", "repetitions=4"]);
    ran.begins("p50: raft 2.12 ms, zab 2.12 ms");
    ran.says("What matters: protocol: no effect on p50 (within 1 %)");
    let answer = ran.after_edit(|_, line| {
        let is_raft = line["axes"]["protocol"] == "raft";
        let ms =
            if is_raft { [3, 4, 6, 7] } else { [2, 5, 7, 9] }[line["repetition"].as_u64().expect("a number") as usize];
        line["response_ns"]["p50"] = (ms * 1_000_000).into();
    });
    assert!(answer.starts_with("p50: raft 5.00 ms, zab 6.00 ms"), "{answer}");
    assert!(answer.contains("too noisy to tell: p50 of zab is between "), "{answer}");
    assert!(answer.contains(" higher than that of raft; try --set repetitions=auto"), "{answer}");
}

#[test]
fn settings_that_do_harm_neither_win_nor_tie_and_a_worse_one_does_not_win_in_their_place() {
    let twins = ["protocol=raft,multipaxos,tendermint", "liar=twins", "replicas=5", "clients=5", "signatures=none"];
    let ran = Answered::of_cluster(
        "question.figures = ['p50']",
        &[&twins[..], &["delay=10ms", "rate=50", "duration=1s"]].concat(),
    );
    ran.says("no recommendation by p50: raft has the lowest, but is ruled out (violated agreement); of the rest, tendermint is 13x");
    assert_eq!(ran.document["findings"]["what_matters"][0]["effects"][0]["best"], json!([]));
}

#[test]
#[ignore = "long unless optimised"]
fn a_quantity_has_a_growth_and_no_winner() {
    let delays = Answered::of_cluster("", &["delay=1ms,2ms,5ms", "rate=100", "duration=500ms", "repetitions=4"]);
    delays.says("What matters: delay: from 1ms to 5ms, p50 is 4.8x higher");
    delays.says("each step of 1 ms raises p50 by 2.00 ms");
    let batches =
        ["commands=1,4,16,64", "window=1", "arrival=closed", "outstanding=16", "delay=1ms", "client_delay=0us"];
    let free = ["cost.turn=0us", "cost.frame=0us", "cost.kib=0us", "duration=200ms"];
    Answered::of_cluster("", &[&batches[..], &free].concat()).says("from 16 on, throughput stays the same");
    let nodes = Answered::bundled("gossip-scale", &["nodes=[100,1000,10_000]", "trials=30"]);
    nodes.says("each tenfold increase of nodes raises rounds by 5.");
    [delays, nodes].iter().for_each(|ran| ran.never_says("lowest"));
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
    assert_eq!(labels, ["Problems", "Downtime", "What matters", "Basis"], "{answer}");
    let words = answer.split_whitespace().collect::<Vec<_>>().join(" ");
    let stored: Json = serde_json::from_str(&desk.stored("findings.json")).expect("findings");
    let problems = stored["findings"]["problems"].as_array().expect("problems");
    assert!(problems.len() > 3 && words.starts_with("Problems No majority"), "{answer}");
    for problem in problems {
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
        let ran = Answered::of_cluster(faults, &set);
        ran.says(" s, and not caused by a fault)");
        let point = &ran.document["points"][0];
        assert!(point["other_outage"]["length_ns"].as_u64() > Some(25_000_000), "{}", point["other_outage"]);
    }
}

#[test]
fn one_outage_counts_for_one_fault() {
    let faults =
        "faults = [{ at = '500ms', kind = 'kill' }, { at = '600ms', kind = 'slow-link', target = 2, extra = '1us' }]";
    let ran = Answered::of_cluster(faults, &[OPEN]);
    let [first, second] =
        [0, 1].map(|fault| ran.document["points"][0]["faults"][fault]["gap_ns"].as_f64().expect("a gap"));
    assert!(first >= 100e6 && second < 50e6 && ran.values("no-service")[0] > 300e6, "{first}, {second}");
}

#[test]
#[ignore = "long unless optimised"]
fn overload_is_named_beside_a_lost_majority_and_a_time_limit() {
    let slow = ["sync=20ms", "commands=1", "window=2", OPEN];
    Answered::of_cluster(FOLLOWERS_DIE, &slow).says(" commands/s completed before the first fault");
    Answered::of_cluster("", &[&slow[..], &["load.timeout=1s"]].concat()).says("Overloaded: ");
    Answered::of_cluster("", &[OPEN, "delay=1ms", "jitter=300us", "load.timeout=2800us"]).never_says("Overloaded");
}

#[test]
fn a_wait_for_a_block_is_no_outage() {
    let faults = "faults = [{ at = '1s', kind = 'slow-link', target = 2, extra = '1us', for = '1s' }]";
    Answered::of_cluster(faults, &["protocol=nakamoto", "rate=50", "resend=1m", "duration=6s"])
        .never_says("Downtime of");
}

#[test]
fn a_replica_that_stays_behind_is_named() {
    let link = "links = [{ from = 'replicas', to = 2, bandwidth = '100KB' }]";
    Answered::of_cluster(link, &["rate=200", "payload=1KB", "cluster.leader=0"])
        .begins("Problems: Replica 2 fell behind");
}

#[test]
fn a_disturbance_takes_a_winner_away_only_if_it_is_unequal() {
    let busy = json!(["busy_machine: other programs took 80 % of the cores"]);
    let answer = rivals(&["repetitions=4"]).after_edit(|_, line| line["warnings"] = busy.clone());
    assert!(answer.starts_with("Problems: The machine was disturbed: other programs took 80 %"), "{answer}");
    assert!(answer.contains("lowest p50: raft; paxos is 1.9x higher"), "{answer}");
    for (disturbed, has_winner) in [(2, true), (3, false)] {
        let answer = rivals(&["repetitions=4"]).after_edit(|_, line| {
            if line["axes"]["protocol"] == "paxos" && line["repetition"].as_u64() < Some(disturbed) {
                line["warnings"] = busy.clone();
            }
        });
        assert_eq!(
            answer.contains("no recommendation by p50: the value of paxos is in doubt (disturbed)"),
            !has_winner,
            "{answer}"
        );
    }
}
