//! Reads through the log and without it, on real threads and in virtual time. Every mode works and passes the checks, and
//! the checks detect errors.

use std::time::Duration;

use quorumbench_config::spec::{MachineName, ReadsMode};
use quorumbench_harness::check::witness::{Served, Trace};
use quorumbench_harness::cluster::{Fault, FaultKind, Target};
use support::{points_on_disk, run_spec};

use crate::support;

const MEM: &[&str] = &["transport=mem", "until_answered=1000"];
const TCP: &[&str] = &["transport=tokio-tcp", "until_answered=1000"];

/// Runs and checks a mode. Some batches must be answered without the log, unless the mode is `log`.
fn checked(world: &[&str], mode: ReadsMode, faults: &[Fault]) -> Trace {
    let (outcome, trace) = support::checked::checked(&[world, &[&format!("mode={mode}")]].concat(), faults);
    assert_eq!(outcome.recording.tally.unanswered, 0, "{mode}: everything is accounted for");
    let beside = trace.clients.iter().any(|client| !client.served.is_empty());
    assert_eq!(beside, mode != ReadsMode::Log, "{mode}");
    trace
}

#[test]
#[ignore = "long"]
fn every_mode_is_whole_and_holds() {
    for world in [MEM, TCP, &["transport=sim", "duration=30ms"]] {
        for &mode in ReadsMode::ALL {
            checked(world, mode, &[]);
        }
    }
}

#[test]
#[ignore = "long"]
fn a_leader_that_dies_and_returns_answers_no_read_wrongly() {
    for &mode in ReadsMode::ALL {
        // Only one replica dies: it returns empty, so a second death could lose commands that only these two had.
        let dies = Fault::new(Duration::from_millis(200), FaultKind::Kill).lasting(Duration::from_millis(250));
        checked(MEM, mode, &[dies]);
    }
}

#[test]
#[ignore = "long"]
fn leadership_that_is_handed_over_answers_no_read_wrongly() {
    for mode in [ReadsMode::Index, ReadsMode::Lease] {
        let faults = [50, 120, 190].map(|at| Fault::new(Duration::from_millis(at), FaultKind::Transfer));
        checked(MEM, mode, &faults);
    }
}

/// In ZAB, followers and observers ask the leader which slot a read must see.
#[test]
fn under_zab_every_replica_answers_linearizable_reads() {
    let set = ["protocol=zab", "mode=index", "followers=true", "transport=sim", "observers=1", "duration=30ms"];
    let (outcome, _) = support::checked::checked(&set, &[]);
    assert!(outcome.totals.iter().all(|replica| replica.reads > 0), "{:?}", outcome.totals);
}

/// Only the replicas of a quorum are sure to have joined before the point ends.
#[test]
#[ignore = "long"]
fn under_zab_followers_answer_linearizable_reads_on_real_threads() {
    let death = Fault::new(Duration::ZERO, FaultKind::Kill).lasting(Duration::from_millis(1));
    for (world, learners, faults) in
        [(MEM, "observers=1", &[][..]), (TCP, "observers=1", &[]), (MEM, "observers=0", &[death])]
    {
        let set = [world, &["protocol=zab", "mode=index", "followers=true", learners]].concat();
        let (outcome, _) = support::checked::checked(&set, faults);
        let reading = outcome.totals.iter().filter(|replica| replica.reads > 0).count();
        assert!(reading >= 2, "{set:?}: {:?}", outcome.totals);
    }
}

/// Stale reads fail the check for linearizability, because some follower lagged behind a write.
#[test]
#[ignore = "long"]
fn stale_reads_that_are_taken_for_linearizable_are_found_out() {
    let honest = checked(&["transport=sim", "duration=100ms"], ReadsMode::Stale, &[]);
    let mut claimed = honest.clone();
    claimed.clients.iter_mut().for_each(|client| client.stale = false);
    assert_eq!(claimed.verify(MachineName::Kv).expect_err("some lag").property(), "real-time order");
    // Even a stale read must never return a result that did not exist.
    let mut invented = honest;
    let Served { sequence, .. } = invented.clients[1].served[5];
    invented.clients[1].asked[sequence as usize].told ^= 1;
    assert_eq!(invented.verify(MachineName::Kv).expect_err("an invention").property(), "results");
}

/// Clients ask replicas with different delays in turn. Reads lag behind, so some of these runs are not linearizable, but no
/// client sees its own reads go back.
#[test]
#[ignore = "long"]
fn a_clients_stale_reads_do_not_go_back_wherever_they_are_answered() {
    let lags = ["raft", "multipaxos", "paxos", "zab"].map(|protocol| {
        let protocol = format!("protocol={protocol}");
        let set = ["transport=sim", "mode=stale", "duration=300ms", "delay=1ms", "jitter=3ms", &protocol];
        let (_, mut trace) = support::checked::checked(&set, &[]);
        trace.clients.iter_mut().for_each(|client| client.stale = false);
        let broken = trace.verify(MachineName::Kv).err().map(|breach| breach.property());
        assert!(matches!(broken, None | Some("real-time order")), "{protocol}: {broken:?}");
        broken.is_some()
    });
    assert!(lags.contains(&true), "{lags:?}");
}

#[test]
#[ignore = "long"]
fn a_replica_that_is_slow_or_comes_back_empty_shows_no_client_what_is_old() {
    let worlds = [&MEM[..1], &TCP[..1], &["transport=sim", "duration=550ms"]];
    let follower = |kind| Fault::new(Duration::from_millis(150), kind).lasting(Duration::from_millis(300));
    for kind in [FaultKind::Slow { factor: 30 }, FaultKind::Pause, FaultKind::Kill] {
        for world in worlds {
            checked(world, ReadsMode::Stale, &[follower(kind).on(Target::Follower)]);
        }
    }
    let far = FaultKind::SlowLink { extra: Duration::from_millis(10) };
    for world in worlds {
        checked(world, ReadsMode::Stale, &[follower(far).on(Target::Leader)]);
    }
}

#[test]
#[ignore = "long"]
fn coordinates_have_the_mode_and_the_log_alone_has_reads_in_slots() {
    let ran = run_spec(&support::checked::spec(&["mode=[log,index,lease,stale]"]));
    assert!(ran.finished.failure.is_none(), "{:?}", ran.finished.failure);
    let points = points_on_disk(&ran.finished.dir);
    let mut modes: Vec<_> = points.iter().map(|point| point.axis("mode")).collect();
    modes.sort();
    assert_eq!(modes, ["index", "lease", "log", "stale"]);
    for point in points {
        assert_eq!((point.errors, point.shed), (0, 0), "{:?}", point.warnings);
        assert!(point.commands > 0 && point.completed_per_s > 0.0);
        assert_eq!(point.response_ns.count, point.commands, "reads are timed like writes");
    }
}
