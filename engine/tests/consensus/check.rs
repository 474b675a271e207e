//! `run --check`, mostly on real threads. Correct runs pass, even with faults of the leader; the same runs fail once their
//! traces are changed.

use std::time::Duration;

use quorumbench_config::spec::MachineName;
use quorumbench_harness::check::witness::{Asked, Trace};
use quorumbench_harness::cluster::{EventKind, Fault, FaultKind, Measured};
use support::checked::{CONFIG, NULL, checked};
use support::{PATIENT, points_on_disk, set_arguments};

use crate::support;
use crate::support::desk::program;

fn leader_dies(transport: &str, more: &[&str]) -> (Measured, Trace) {
    let fault = Fault::new(Duration::ZERO, FaultKind::Kill).lasting(Duration::from_millis(1));
    let transport = format!("transport={transport}");
    let (outcome, trace) = checked(&[&[&*transport], more].concat(), &[fault]);
    support::assert_succeeded(&outcome);
    assert!(outcome.events.iter().any(|event| event.kind == EventKind::Restarted), "{:?}", outcome.events);
    let replicated = trace.replicas.iter().filter(|replica| !replica.applied.is_empty()).count();
    assert_eq!(replicated, 4, "each incarnation has a trace, which outlives its thread");
    (outcome, trace)
}

/// The election timeout outlasts the test, so only the closed connections can start the election.
#[test]
#[ignore = "long"]
fn followers_can_elect_when_the_connections_of_their_leader_close() {
    for transport in ["transport=mem", "transport=tokio-tcp", "transport=tcp"] {
        let set = [transport, "protocol=zab", "on_disconnect=elect", "election_timeout=10m", "resend=10m"];
        let (outcome, _) = checked(&set, &[Fault::new(Duration::ZERO, FaultKind::Kill)]);
        support::assert_succeeded(&outcome);
        assert!(outcome.faults[0].leader_ns.is_some(), "{transport}: {:?}", outcome.events);
    }
}

#[test]
#[ignore = "long"]
fn a_leader_that_dies_and_returns_breaks_nothing() {
    for transport in ["mem", "tokio-tcp"] {
        leader_dies(transport, NULL);
        leader_dies(transport, &[]);
    }
}

#[test]
#[ignore = "long"]
fn a_leader_that_returns_to_a_shorter_log_is_sent_a_snapshot() {
    for machine in [NULL, &[]] {
        let (outcome, trace) =
            leader_dies("mem", &[machine, &["snapshot_slots=64", "window=32", "until_answered=2000"]].concat());
        let totals = &outcome.totals;
        assert!(totals.iter().any(|stats| stats.restored > 0), "{totals:?}");
        assert!(totals.iter().map(|stats| stats.snapshots).sum::<u64>() > 1, "{totals:?}");
        let mut unsaid = trace.clone();
        unsaid.replicas.iter_mut().for_each(|replica| replica.skipped.clear());
        let machine = if machine.is_empty() { MachineName::Kv } else { MachineName::Null };
        assert_eq!(unsaid.verify(machine).expect_err("it left out slots").property(), "state machine safety");
    }
}

#[test]
#[ignore = "long"]
fn snapshots_all_the_time_change_no_answer() {
    for world in [
        &["transport=mem"][..],
        &["transport=sim", "warmup=5ms", "duration=30ms"],
        &["transport=sim", "warmup=5ms", "duration=30ms", "cost.sync=100us"],
    ] {
        for machine in [NULL, &[]] {
            let often = ["snapshot_basis=delivered", "snapshot_slots=10"];
            let (outcome, _) = checked(&[world, &often, machine].concat(), &[]);
            let [slots, snapshots] = [outcome.totals[0].slots, outcome.totals[0].snapshots];
            // A single turn may deliver a whole window, and no-ops fill slots too.
            assert!((slots / (10 + 32)..=slots / 10 + 2).contains(&snapshots), "{snapshots} of {slots} slots");
        }
    }
    let (outcome, _) = checked(&[], &[]);
    assert!(outcome.totals.iter().all(|stats| stats.snapshots == 0), "none while all follow: {:?}", outcome.totals);
}

#[test]
fn leadership_that_is_handed_over_breaks_nothing() {
    let faults = [0, 10, 20].map(|at| Fault::new(Duration::from_millis(at), FaultKind::Transfer));
    checked(&[], &faults);
}

#[test]
#[ignore = "long"]
fn baselines_hold_while_nothing_happens_to_them() {
    for protocol in ["protocol=echo", "protocol=star"] {
        checked(&[protocol], &[]);
    }
}

#[test]
fn a_real_run_that_is_tampered_with_is_found_out() {
    let (_, honest) = checked(&["until_answered=1000"], &[]);
    let property = |mutate: &dyn Fn(&mut Trace)| {
        let mut trace = honest.clone();
        mutate(&mut trace);
        trace.verify(MachineName::Kv).expect_err("it was tampered with").property()
    };
    let mut by_length = [0, 1, 2];
    by_length.sort_by_key(|&replica| honest.replicas[replica].applied.len());
    let [_, other, longest] = by_length;
    let only = |trace: &mut Trace| trace.replicas = vec![trace.replicas[longest].clone()];
    assert!(honest.replicas[other].applied.len() > 20, "a majority follows");
    assert_eq!(property(&|trace| trace.replicas[other].applied.swap(10, 11)), "state machine safety");
    let twice = |trace: &mut Trace| {
        only(trace);
        let last = *trace.replicas[0].applied.last().expect("some");
        let again = trace.replicas[0].applied[3];
        trace.replicas[0].applied.push(quorumbench_harness::check::witness::Applied { slot: last.slot + 1, ..again });
    };
    assert_eq!(property(&twice), "at most once");
    let lost = |trace: &mut Trace| {
        only(trace);
        let order = &mut trace.replicas[0].applied;
        order.truncate(order.len() / 2);
    };
    assert_eq!(property(&lost), "nothing acknowledged is lost");
    let late = |trace: &mut Trace| {
        only(trace);
        let order = &mut trace.replicas[0].applied;
        let slots: Vec<u64> = order.iter().map(|batch| batch.slot).collect();
        order.rotate_right(1);
        order.iter_mut().zip(slots).for_each(|(batch, slot)| batch.slot = slot);
    };
    assert_eq!(property(&late), "real-time order");
    let lied_to = |trace: &mut Trace| {
        let told = |asked: &&mut Asked| asked.answered_ns != Asked::UNANSWERED && asked.commands > 0;
        trace.clients.iter_mut().flat_map(|client| &mut client.asked).rfind(told).expect("some").told ^= 1 << 40;
    };
    assert_eq!(property(&lied_to), "results");
}

#[test]
fn the_result_says_that_it_was_checked_only_if_it_was() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("x.toml"), CONFIG).expect("written");
    for (arguments, expected) in [(&["--check"][..], true), (&[], false)] {
        let out = folder.path().join(format!("out-{expected}"));
        let mut command = program();
        command.args(["run", "x.toml", "--quiet", "--out"]).arg(&out).args(arguments).current_dir(&folder);
        command.args(set_arguments(PATIENT));
        let output = command.output().expect("the program can be run");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let table = String::from_utf8(output.stdout).expect("UTF-8");
        assert_eq!(table.contains("checked "), expected, "{table}");
        let run = std::fs::read_dir(&out).expect("the run").next().expect("one run").expect("readable").path();
        let [point] = &points_on_disk(&run)[..] else { panic!("one point") };
        assert_eq!(point.checked, expected);
    }
}
