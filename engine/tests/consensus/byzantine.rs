//! Twins, Tendermint and Nakamoto, against the figures of `docs/protocols/byzantine.md` and `docs/protocols/forks.md`. Every run is checked.

use crate::support::desk::{Desk, fails};
use crate::support::story::{Story, assert_near, number};

/// Four validators, with a delay d of 10 ms and a timeout T of 300 ms.
const VALIDATORS: &str = "
    name = 'x'
    cluster = { protocol = 'tendermint', replicas = 4, transport = 'sim' }
    chain.signatures = 'none'
    network.delay = '10ms'
    load = { rate = 500, clients = 4 }
    run = { duration = '3s', repetitions = 1 }
";

const OUTAGES: &str = "
    faults = [
        { at = '1s', kind = 'split', target = 0, for = '2s' },
        { at = '4s', kind = 'kill', target = 1, for = '2s' },
        { at = '7s', kind = 'restart', target = [0, 1, 2, 3] },
    ]";

#[test]
fn an_idle_height_takes_four_delays_and_a_loaded_one_three() {
    let story = Story::of_text(VALIDATORS, &["rate=[3,500]"]);
    assert_near(story.line("rate=3"), "/response_ns/p50", 40e6, 0.02);
    let loaded = story.line("rate=500");
    assert_near(loaded, "/response_ns/p50", 53e6, 0.1);
    assert_near(loaded, "/heights/per_s", 1.0 / 0.03, 0.02);
    assert_near(loaded, "/heights/messages", 27.0, 0.02);
}

#[test]
#[ignore = "long unless optimised"]
fn a_dead_proposer_costs_two_timeouts_and_the_load_is_still_carried() {
    let config = format!("{VALIDATORS} faults = [{{ at = '1ms', kind = 'kill', target = 1 }}]");
    let line = &Story::of_text(&config, &["duration=20s", "rate=200"]).lines[0];
    assert_near(line, "/heights/per_s", 4.0 / (2.0 * 0.3 + 14.0 * 0.01), 0.05);
    assert!(number(line, "/response_ns/p50") < 740e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_short_heartbeat_does_not_flood_slow_links_that_lose_packets() {
    let set = ["delay=80ms", "loss=0.01", "election_timeout=1s", "heartbeat=20ms", "rate=300", "duration=10s"];
    let line = &Story::of_text(VALIDATORS, &set).lines[0];
    assert!(line["errors"] == 0 && number(line, "/response_ns/p99") < 2e9, "{}", line["response_ns"]);
}

#[test]
fn a_majority_without_two_thirds_of_the_weight_is_named_as_no_quorum() {
    let config = format!("{VALIDATORS} faults = [{{ at = '1s', kind = 'kill', target = 0 }}]");
    let story = Story::of_text(&config, &["weight=2"]);
    story.says("No quorum: 3 of 4 voters were up after a replica died.");
    assert!(!story.answer.contains("Overloaded"), "{}", story.answer);
}

/// In this seed three of six validators are left, and one of them is locked. Its next turn to propose comes eleven rounds later.
#[test]
#[ignore = "long unless optimised"]
fn the_simulator_waits_for_the_turn_of_the_only_locked_validator() {
    let said = Desk::new("").run(&["sim", "--protocol", "tendermint", "--seed", "19688728822281"]);
    assert_eq!(said.code, Some(0), "{said:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn twins_break_every_protocol_but_tendermint_below_a_third() {
    let set = ["protocol=[raft,multipaxos,zab,paxos,tendermint]", "liar=twins", "duration=1s", "repetitions=1"];
    let story = Story::checked("liars", &set);
    assert_eq!(story.lines.len(), 7);
    for line in &story.lines {
        let is_borne = line["axes"]["weight"].as_u64().is_some_and(|weight| weight < 3);
        assert_eq!(line["agreement"]["disagreements"] == 0, is_borne, "{}", line["axes"]);
    }
    story.opens_with("Verdict: undecided: ");
    story.says("Problems: Not linearizable: agreement is violated: honest replicas disagree in ");
    assert!(number(story.line("weight=2"), "/heights/double_votes") > 0.0);
}

#[test]
#[ignore = "long"]
fn validators_with_signatures_and_a_byzantine_replica_answer_all_through_outages() {
    let set = ["signatures=ed25519", "replicas=7", "liar=[none,twins]", "machine=kv", "reads=0.3", "duration=14s"];
    let story =
        Story::of_text(&format!("{VALIDATORS}{OUTAGES}"), &[&set[..], &["snapshot_slots=200", "preload=off"]].concat());
    assert!(story.said.contains("all runs were checked and are linearizable"), "{}", story.said);
    assert!(story.points.iter().all(|point| point.errors == 0), "{}", story.answer);
}

#[test]
#[ignore = "long"]
fn waits_and_shares_of_a_hundred_thousand_blocks_follow_the_formulas() {
    let story = Story::checked("forks", &["duration=10000s", "repetitions=1"]);
    assert_near(story.line("liar=none"), "/response_ns/p50", 567e6, 0.03);
    assert_near(story.line("liar=none"), "/response_ns/p99", 1310e6, 0.08);
    assert_near(story.line("liar=none"), "/forks/reverted", 0.0, 0.0);
    assert_near(story.line("liar=selfish"), "/forks/liar_share", 0.273, 0.05);
    assert_near(story.line("liar=double-spend"), "/forks/double_spends", 0.156, 0.15);
}

#[test]
#[ignore = "long"]
fn a_long_delay_wastes_blocks_by_the_formula() {
    let set = ["liar=none", "weight=1", "delay=20ms", "duration=10000s", "repetitions=1"];
    let line = &Story::checked("forks", &set).lines[0];
    assert_near(line, "/forks/theory/stale_blocks", 0.175 / 1.175, 0.001);
    assert_near(line, "/forks/stale_blocks", 0.175 / 1.175, 0.027);
}

#[test]
fn a_split_of_miners_takes_answers_back_and_the_answer_says_so() {
    let config = "
        name = 'x'
        cluster = { protocol = 'nakamoto', replicas = 4, transport = 'sim' }
        load = { rate = 20, clients = 4 }
        run = { duration = '15s', repetitions = 1 }
        faults = [{ at = '1s', kind = 'split', target = [0, 1], for = '8s' }]";
    let story = Story::of_text(config, &[]);
    story.says("Confirmed blocks that were later reverted: ");
    story.says("Not linearizable: ");
    assert!(number(&story.lines[0], "/forks/stale_blocks") * number(&story.lines[0], "/forks/blocks") > 20.0);
}

#[test]
fn a_byzantine_replica_that_does_not_fit_is_refused() {
    for (config, set, cause) in [
        ("forks", "liar=twins", "use \"selfish\" or \"double-spend\""),
        ("forks", "weight=7", "half of the mining power or more"),
        ("liars", "liar=selfish", "which mines nothing"),
    ] {
        fails(&Desk::new("").run(&["run", config, "--set", set]), 2, &[cause]);
    }
}
