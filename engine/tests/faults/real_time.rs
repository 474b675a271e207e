//! Each kind of fault on real threads, from the config to the stored result. `--check` verifies that nothing acknowledged is
//! lost.
//!
//! Each start and end of a fault waits for answers, so what happens does not depend on the machine. The tests in virtual time
//! check the figures.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use quorumbench_cli::run::{self, Experiment};
use quorumbench_config::spec::Spec;
use quorumbench_harness::results::{FaultLine, PointRecord};
use support::{manifest, points_on_disk, uring_works};

use crate::support;

const MS: u64 = 1_000_000;

fn config(transport: &str, faults: &str) -> Spec {
    config_with(transport, faults, &[])
}

fn config_with(transport: &str, faults: &str, set: &[String]) -> Spec {
    let needs_election = ["kill", "pause", "partition"].iter().any(|kind| faults.contains(kind));
    let election_timeout = if needs_election { "100ms" } else { "10m" };
    let text = format!(
        "name = 'faults'
        [cluster]
        transport = '{transport}'
        election_timeout = '{election_timeout}'
        heartbeat = '20ms'
        [load]
        arrival = 'closed'
        outstanding = 24
        clients = 2
        resend = '60ms'
        [batch]
        commands = 4
        [run]
        warmup = '50ms'
        duration = '2m'
        until_answered = 200
        {faults}"
    );
    Spec::parse(&text, "faults.toml", set).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs a config with `--check`, and reads back the only point.
fn ran(spec: &Spec) -> PointRecord {
    let out = tempfile::tempdir().expect("a temporary folder");
    let config = Path::new("faults.toml");
    let experiment = Experiment { spec, config, out: out.path(), command_line: vec!["test".into()], check: true };
    let finished =
        run::run(&experiment, &AtomicBool::new(false), &mut run::NoObserver).expect("the folder can be made");
    assert!(finished.failure.is_none(), "{:?}", finished.failure);
    assert_eq!(manifest(&finished.dir)["spec"]["faults"][0]["at"], "20ms");
    let [point] = points_on_disk(&finished.dir).try_into().expect("one point");
    let table = support::tables(&finished);
    assert!(table.contains("downtime") && table.contains(&point.faults[0].kind), "{table}");
    assert_eq!(point.errors, 0, "{:?}", point.events);
    assert!(point.checked && point.checked_commands >= point.commands, "every command was verified");
    point
}

/// Runs a single fault on each available transport, and checks that it did not happen too early.
fn each(faults: &str, see: impl Fn(&FaultLine, &PointRecord)) {
    for transport in ["mem", "uring"].into_iter().filter(|&each| each == "mem" || uring_works()) {
        let point = ran(&config(transport, &format!("[[faults]]\nat = '20ms'\n{faults}")));
        let [fault] = &point.faults[..] else { panic!("one fault: {:?}", point.faults) };
        assert!(fault.at_ns.is_some_and(|at| at >= (20 * MS).cast_signed()), "{fault:?}");
        assert!(fault.gap_ns.is_some() && fault.unknown <= fault.resent, "{fault:?}");
        see(fault, &point);
    }
}

#[test]
fn a_chain_loses_no_command_with_its_first_relay() {
    for transport in ["mem", "tokio-tcp", "quic", "uring"].into_iter().filter(|&each| each != "uring" || uring_works())
    {
        let set = ["replicas=5".into(), "relays=chain".into()];
        ran(&config_with(transport, "[[faults]]\nat = '20ms'\nkind = 'kill'\ntarget = 1", &set));
    }
}

/// Checks that the fault ended no sooner than it should, and that the node caught up afterwards.
fn was_away(fault: &FaultLine) {
    assert!(fault.until_ns >= Some((70 * MS).cast_signed()) && fault.until_ns > fault.at_ns, "{fault:?}");
    assert!(fault.catch_up_ns.is_some() && fault.catch_up_bytes.is_some(), "{fault:?}");
}

/// Checks that the others went on without the node, under one of their own.
fn was_replaced(fault: &FaultLine, point: &PointRecord) {
    let during = point.events.iter().take_while(|event| Some(event.at_ns) < fault.until_ns);
    let leader = during.filter(|event| event.kind == "leader").last().map(|event| event.node);
    assert!(leader.is_some() && leader != fault.target, "{:?}", point.events);
    assert!(fault.catch_up_bytes > Some(0) && fault.lag_slots > Some(0), "{fault:?}");
}

fn has(point: &PointRecord, kinds: &[&str]) {
    for kind in kinds {
        assert!(point.events.iter().any(|event| event.kind == *kind), "no {kind} in {:?}", point.events);
    }
}

#[test]
#[ignore = "long"]
fn a_leader_is_killed_and_comes_back() {
    each("kind = 'kill'\nfor = '50ms'", |fault, point| {
        was_away(fault);
        has(point, &["killed", "leader", "restarted", "caught-up"]);
        was_replaced(fault, point);
    });
}

#[test]
#[ignore = "long"]
fn a_follower_is_killed_for_good() {
    each("kind = 'kill'\ntarget = 'follower'", |fault, point| {
        has(point, &["killed"]);
        let undone = (fault.until_ns, fault.catch_up_ns, fault.catch_up_bytes);
        assert_eq!(undone, (None, None, None), "{fault:?}");
        assert!(fault.lag_slots > Some(0), "{fault:?}");
    });
}

#[test]
#[ignore = "long"]
fn a_follower_crashes_again_and_again() {
    for transport in ["mem", "uring"].into_iter().filter(|&each| each == "mem" || uring_works()) {
        let often = "[[faults]]\nat = '20ms'\nkind = 'restart'\ntarget = 'follower'\nevery = '10ms'\ntimes = 4";
        let point = ran(&config(transport, often));
        let at: Vec<_> = point.faults.iter().map(|fault| fault.at_ns.expect("it happened")).collect();
        assert!(at.len() == 4 && at.windows(2).all(|pair| pair[0] < pair[1]), "{at:?}");
        assert!(point.faults.iter().all(|fault| fault.until_ns >= fault.at_ns), "{:?}", point.faults);
        assert_eq!(point.events.iter().filter(|event| event.kind == "restarted").count(), 4);
    }
}

#[test]
#[ignore = "long"]
fn a_leader_stands_still_and_goes_on() {
    each("kind = 'pause'\nfor = '50ms'", |fault, point| {
        was_away(fault);
        has(point, &["paused", "resumed", "caught-up"]);
        was_replaced(fault, point);
    });
}

#[test]
#[ignore = "long"]
fn a_leader_is_cut_off_and_let_in_again() {
    each("kind = 'partition'\nfor = '50ms'", |fault, point| {
        was_away(fault);
        has(point, &["isolated", "healed", "caught-up"]);
        was_replaced(fault, point);
    });
}

#[test]
#[ignore = "long"]
fn a_leader_far_away_answers_late() {
    each("kind = 'slow-link'\nextra = '15ms'\nfor = '50ms'", |fault, point| {
        was_away(fault);
        has(point, &["slowed", "recovered"]);
        // The delay applies on the way to a follower and on the way to the client.
        assert!(point.response_ns.max >= 30 * MS, "{:?}", point.response_ns);
    });
}

#[test]
#[ignore = "long"]
fn a_slow_follower_is_compared_with_the_others() {
    each("kind = 'slow'\nfactor = 20\ntarget = 'follower'", |fault, point| {
        has(point, &["slowed"]);
        assert!(fault.lag_slots.is_some(), "{fault:?}");
        assert!(fault.kept_bytes.is_some() && fault.others_kept_bytes.is_some(), "{fault:?}");
        let said = point.is_warned("replica_lagged");
        assert_eq!(said, fault.lag_grows == Some(true), "{:?}", point.warnings);
    });
}

#[test]
#[ignore = "long"]
fn a_leader_hands_over() {
    each("kind = 'transfer'", |fault, point| {
        has(point, &["transfer"]);
        assert!(fault.leader_ns.is_some() && fault.until_ns.is_none(), "{fault:?} {:?}", point.events);
    });
}

#[test]
#[ignore = "long"]
fn a_run_without_faults_has_none() {
    let out = tempfile::tempdir().expect("a temporary folder");
    let spec = config("mem", "");
    let finished = support::run_into(&spec, out.path());
    let text = std::fs::read_to_string(finished.dir.join("points.jsonl")).expect("points.jsonl");
    assert!(!text.contains("\"faults\":") && manifest(&finished.dir)["spec"]["faults"].is_null());
    assert!(!support::tables(&finished).contains("downtime"));
}
