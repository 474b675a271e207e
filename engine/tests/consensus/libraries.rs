//! The limits of consensus libraries, and builds that lack them.

use quorumbench_config::spec::Spec;

use crate::support::desk::Desk;
use crate::support::reported::lines;
use crate::support::set_arguments;

const CONFIG: &str = "name = 'x'
    cluster = { protocol = 'openraft', transport = 'sim' }
    load = { rate = 20 }
    run = { warmup = '1s', duration = '5s' }";
/// Regions of which the first two make a majority within 20 ms.
const REGIONS: &str = "round_trips=a-b 20ms, a-c 80ms, b-c 90ms";

fn note(config: &str, settings: &[&str]) -> String {
    let settings: Vec<_> = settings.iter().map(ToString::to_string).collect();
    Spec::parse(config, "x", &settings).unwrap_or_else(|error| panic!("{error}")).note().unwrap_or_default()
}

/// Runs a point, and returns its warnings. `settings` are overrides, separated by spaces.
fn warnings(settings: &str) -> String {
    let desk = Desk::new(CONFIG);
    let settings: Vec<_> = settings.split(' ').collect();
    let said = desk.run(&[&["run", "x.toml", "--quiet"][..], &set_arguments(&settings)].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    lines(&desk.only_run("results"))[0]["warnings"].to_string()
}

#[test]
fn a_round_trip_must_fit_in_the_heartbeat_of_openraft() {
    let late = note(CONFIG, &["network.delay=30ms"]);
    for part in ["cluster.heartbeat, 50ms", "takes 60ms", "\"90ms\"", "\"360ms\""] {
        assert!(late.contains(part), "{late}");
    }
    assert!(note(CONFIG, &["network.delay=25100us", "heartbeat=50900us"]).contains("openraft"), "whole milliseconds");
    for fitting in ["network.delay=24ms", "transport=mem", REGIONS] {
        assert_eq!(note(CONFIG, &[fitting]), "");
    }
    assert_eq!(note(CONFIG, &["network.delay=30ms", "protocol=raft-rs"]), "");
}

#[test]
fn after_a_fault_the_round_trip_between_any_two_voters_must_fit() {
    let config = format!("{CONFIG}\nfaults = [{{ at = '1s', kind = 'kill', target = 'leader' }}]");
    assert!(note(&config, &[REGIONS]).contains("takes 90ms"));
}

#[test]
fn a_round_trip_must_fit_in_half_the_election_timeout_of_omnipaxos() {
    assert_eq!(note(CONFIG, &["protocol=omnipaxos", "network.delay=70ms"]), "");
    let late = note(CONFIG, &["protocol=omnipaxos", "network.delay=75ms"]);
    assert!(late.contains("half of cluster.election_timeout") && late.contains("\"450ms\""), "{late}");
}

#[test]
fn late_heartbeats_are_a_warning_that_the_suggested_timers_end() {
    let cases = [
        (cfg!(feature = "openraft"), "protocol=openraft network.delay=30ms", "heartbeat=90ms election_timeout=360ms"),
        (cfg!(feature = "omnipaxos"), "protocol=omnipaxos network.delay=75ms", "election_timeout=450ms"),
    ];
    for (_, far, timers) in cases.into_iter().filter(|(is_built, ..)| *is_built) {
        assert!(warnings(far).contains("late_heartbeats: "), "{far}");
        let left = warnings(&format!("{far} {timers}"));
        assert!(!left.contains("late_heartbeats") && !left.contains("leader_changed"), "{left}");
    }
}

/// In this seed, a peer asks for a new prepare after its promise has brought the candidate a snapshot.
#[test]
#[cfg(feature = "omnipaxos")]
fn a_candidate_of_omnipaxos_keeps_the_decided_index_of_a_promised_snapshot() {
    let said = Desk::new("").run(&["sim", "--protocol", "omnipaxos", "--seed", "55"]);
    assert_eq!(said.code, Some(0), "{said:?}");
}

#[test]
fn a_dry_run_names_a_library_that_the_build_lacks() {
    let said = Desk::new("").run(&["run", "libraries", "--dry-run"]);
    let has_all = cfg!(all(feature = "raft-rs", feature = "omnipaxos", feature = "openraft"));
    assert_eq!((said.code, said.err.contains("is not in this build")), (Some(0), !has_all), "{said:?}");
}
