//! Any node answers: reads at followers, learners, and followers that forward commands.

use std::time::Duration;

use quorumbench_config::spec::{ProtocolName, ReadsMode};
use quorumbench_harness::cluster::{Fault, FaultKind, Measured, Target};
use quorumbench_simulator::{Scenario, ScenarioOverrides, protocols};
use support::checked::checked;
use support::desk::{Desk, fails};
use support::story::Story;

use crate::support;

const PROTOCOLS: [&str; 2] = ["protocol=raft", "protocol=multipaxos"];

/// Runs and checks replicas that are 1 ms apart and 5 ms from their clients.
fn far(set: &[&str], faults: &[Fault]) -> Measured {
    checked(&[&["transport=sim", "delay=1ms", "client_delay=5ms"], set].concat(), faults).0
}

/// Returns the longest response time in whole milliseconds.
fn longest_ms(outcome: &Measured) -> u64 {
    outcome.recording.response.max() / 1_000_000
}

#[test]
fn a_read_at_a_follower_or_observer_costs_one_more_round_trip_to_the_leader() {
    for protocol in PROTOCOLS {
        for (mode, at_leader_ms) in [("mode=index", 12), ("mode=lease", 10)] {
            let set = [protocol, mode, "observers=1", "reads=1"];
            assert_eq!(longest_ms(&far(&set, &[])), at_leader_ms, "{set:?}");
            let outcome = far(&[&set[..], &["followers=true"]].concat(), &[]);
            assert_eq!(longest_ms(&outcome), at_leader_ms + 2, "{set:?}");
            assert!(outcome.totals.iter().all(|replica| replica.reads > 0), "{set:?}");
        }
        let among_writes = far(&[protocol, "mode=index", "observers=1", "followers=true"], &[]);
        assert_eq!(longest_ms(&among_writes), 14, "{protocol}: no read waits for a heartbeat to learn of a commit");
    }
}

#[test]
fn a_redirect_costs_a_round_trip_of_the_client_and_forwarding_one_between_replicas() {
    for protocol in ["protocol=raft", "protocol=multipaxos", "protocol=zab"] {
        let entries = ["entry=leader", "entry=redirect", "entry=forward"];
        assert_eq!(entries.map(|entry| longest_ms(&far(&[protocol, entry], &[]))), [12, 22, 14], "{protocol}");
    }
}

#[test]
fn an_observer_is_in_no_quorum() {
    let pause = Fault::new(Duration::from_millis(50), FaultKind::Pause).lasting(Duration::from_millis(60));
    for protocol in PROTOCOLS {
        let [voter, observer] = [1, 2].map(|id| far(&[protocol, "observers=1"], &[pause.on(Target::Id(id))]));
        assert!(longest_ms(&voter) >= 60 && longest_ms(&observer) == 12, "{protocol}");
        assert!(observer.faults[0].catch_up_ns.is_some(), "{protocol}");
    }
}

#[test]
fn forwarded_commands_and_follower_reads_stay_linearizable_when_a_replica_dies() {
    for (protocol, target) in PROTOCOLS.into_iter().flat_map(|each| [(each, Target::Leader), (each, Target::Follower)])
    {
        let death = Fault::new(Duration::from_millis(100), FaultKind::Kill).on(target);
        let set = [protocol, "entry=forward", "mode=index", "followers=true", "jitter=1ms", "duration=1s"];
        assert_eq!(far(&set, &[death]).recording.tally.unanswered, 0, "{protocol}, {target:?}");
    }
}

#[test]
fn a_client_leaves_a_dead_entry() {
    let death = |kind| Fault::new(Duration::from_millis(10), kind).on(Target::Id(2));
    for entry in ["entry=redirect", "entry=forward"] {
        let resent = far(&[entry, "duration=1s"], &[death(FaultKind::PowerOff)]).recording.tally.resent;
        assert!((1..=4).contains(&resent), "{entry}: {resent}");
        let longest = longest_ms(&far(&[entry, "duration=1s"], &[death(FaultKind::Kill)]));
        assert!(longest < 50, "{entry}: a closed connection needs no time-out, but {longest} ms");
    }
}

#[test]
#[ignore = "long"]
fn any_node_answers_over_tcp() {
    let desk = Desk::new(
        "name = 'any-node'
        cluster = { protocol = ['raft', 'multipaxos'], machine = 'kv', observers = 1, entry = 'forward' }
        load = { rate = 500, reads = 0.5, keys = 'uniform:5' }
        reads = { mode = 'index', followers = true }
        run = { warmup = '10ms' }",
    );
    let said =
        desk.run(&[vec!["run", "x.toml", "--quiet", "--check"], support::set_arguments(support::PATIENT)].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(support::points_on_disk(&desk.only_run("results")).len(), 2);
}

#[test]
#[ignore = "long"]
fn the_simulator_checks_learners_forwarding_and_follower_reads_together() {
    let overrides = ScenarioOverrides { reads: Some(ReadsMode::Index), length: Some(20), ..Default::default() };
    for protocol in [ProtocolName::RAFT, ProtocolName::MULTIPAXOS] {
        let abilities = protocols::abilities(protocol).expect("it has a log");
        let drawn = (1..1000).map(|seed| Scenario::draw(seed, &overrides, &abilities));
        let mut reads = 0;
        for Scenario { seed, .. } in drawn.filter(|each| each.forwards && each.cluster.learners > 0).take(3) {
            let outcome = protocols::run(protocol, seed, &overrides, None).expect("it has a log");
            assert!(outcome.scenario.follower_reads && outcome.failure.is_none(), "{protocol}, seed {seed}");
            reads += outcome.stats.reads[ReadsMode::Index as usize];
        }
        assert!(reads > 0, "{protocol}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn the_bundled_configs_answer_their_questions() {
    for (config, more, first, values) in [
        (
            "forwarding",
            "emulation=none",
            "Best: entry=leader ",
            "p50: leader 4.52 ms, redirect 8.54 ms, forward 5.03 ms",
        ),
        ("follower-reads", "outstanding=16", "Best: followers=", "Throughput: "),
    ] {
        let set = ["transport=sim", "protocol=raft", "warmup=10ms", "duration=30ms", more];
        let story = Story::of(config, &set);
        story.opens_with(first);
        story.says(values);
    }
}

#[test]
fn settings_without_an_effect_and_quorums_beyond_the_voters_are_refused() {
    for (config, why) in [
        ("cluster = { protocol = 'paxos', entry = 'forward' }", "`cluster.protocol`"),
        ("cluster = { machine = 'kv' }\nreads = { followers = true }", "`reads.mode`"),
        ("cluster = { protocol = 'multipaxos', observers = 1 }\nquorum = { phase1 = 3 }", "2 voters"),
    ] {
        fails(&Desk::new(&format!("name = 'x'\n{config}")).run(&["run", "x.toml"]), 2, &[why]);
    }
}
