//! Real runs with logs on a disk: replicas recover from them, and errors are reported.

use std::fs;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_config::spec::{Point, Spec};
use quorumbench_harness::check::witness::{Claim, Trace};
use quorumbench_harness::cluster::{self, EventKind, Extras, Fault, FaultKind, Measured, Target};
use support::desk::PROGRAM;
use support::uring_works;

use crate::support;

/// Returns a point with its logs in `folder`, under a light closed loop.
fn point(folder: &Path, overrides: &[&str]) -> (Spec, Point) {
    let config = "name = 'durable'
        [cluster]
        machine = 'kv'
        election_timeout = '100ms'
        heartbeat = '20ms'
        [storage]
        durability = 'fsync'
        segment = '256KiB'
        [load]
        arrival = 'closed'
        outstanding = 64
        reads = 0.3
        keys = 'uniform:20'
        resend = '200ms'
        [run]
        warmup = '20ms'
        duration = '2m'
        until_answered = 200";
    let mut overrides: Vec<_> = overrides.iter().map(|&each| each.to_owned()).collect();
    overrides.push(format!("storage.path={}", folder.display()));
    let spec = Spec::parse(config, "durable.toml", &overrides).unwrap_or_else(|error| panic!("{error}"));
    let point = spec.points().remove(0);
    (spec, point)
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Runs a point and verifies that it was linearizable.
fn checked((spec, point): (Spec, Point), faults: &[Fault]) -> (Measured, Trace) {
    let (outcome, trace) = support::traced(&point, spec.run(), 1, faults).unwrap_or_else(|error| panic!("{error}"));
    let claim = Claim::of(&point, outcome.recording.tally.completed);
    let verified = trace.verify_claim(point.cluster.machine, claim).unwrap_or_else(|breach| panic!("{breach}"));
    assert!(verified.commands > 0);
    support::assert_no_hang(outcome.window_ns);
    (outcome, trace)
}

/// Killed replicas recover from their logs, on every transport, with every kind of storage and placement. No acknowledged
/// command is lost.
#[test]
#[ignore = "long"]
fn a_killed_replica_recovers_from_its_log() {
    cluster::set_program(PROGRAM);
    let folder = tempfile::tempdir().expect("a folder");
    let kill = |at, target| Fault::new(ms(at), FaultKind::Kill).on(target).lasting(ms(5));
    let kills = [kill(0, Target::Leader), kill(10, Target::Follower), kill(20, Target::Any)];
    for protocol in ["raft", "multipaxos", "zab", "paxos"] {
        for more in [
            &["transport=uring"][..],
            &["transport=uring", "direct=true", "storage_in_flight=1"],
            &["transport=mem", "durability=page-cache"],
            &["transport=tokio-tcp", "storage_linger=100us"],
            &["transport=uring", "placement=processes"],
            &["transport=tokio-tcp", "placement=processes", "durability=page-cache", "snapshot_slots=200"],
        ] {
            if more.contains(&"transport=uring") && !uring_works() {
                continue;
            }
            let protocol = format!("protocol={protocol}");
            let overrides = [&[protocol.as_str(), "commands=1", "outstanding=16"], more].concat();
            let (outcome, trace) = checked(point(folder.path(), &overrides), &kills);
            let back = outcome.events.iter().filter(|event| event.kind == EventKind::Restarted).count();
            assert_eq!(back, 3, "{overrides:?}: {:?}", outcome.events);
            let counters = outcome.replicas.counters;
            let synced = !more.contains(&"durability=page-cache");
            assert!(counters.file_writes > 0 && (counters.file_syncs > 0) == synced, "{overrides:?}: {counters:?}");
            assert!(!outcome.log_writes.is_empty(), "{overrides:?}");
            // The last victim replays a thousand slots or more, which count once. Only resent batches follow the last applied one.
            let last = trace.replicas.iter().flat_map(|replica| &replica.applied).map(|batch| batch.slot).max();
            let counted = outcome.totals.iter().map(|stats| stats.slots).max();
            assert!(
                counted < last.map(|last| last + 500),
                "{overrides:?}: {counted:?} slots were counted, of {last:?}"
            );
        }
    }
    assert_eq!(fs::read_dir(folder.path()).map(Iterator::count).unwrap_or_default(), 0, "logs go with their run");
}

/// A replica is killed for good after 500 commands, one at a time over links that delay them. It has published its counters
/// many times by then.
#[test]
#[ignore = "long"]
fn counters_of_a_killed_replica_are_in_the_result() {
    cluster::set_program(PROGRAM);
    let folder = tempfile::tempdir().expect("a folder");
    let fault = Fault::new(Duration::ZERO, FaultKind::Kill).on(Target::Id(1));
    // No command is answered without the second of two replicas.
    let slow = ["replicas=2", "election_timeout=10m", "outstanding=1", "emulation=shape", "delay=1ms"];
    for placement in ["placement=threads", "placement=processes"] {
        let overrides = ["transport=tokio-tcp", "durability=page-cache", "until_answered=500", placement];
        let (spec, point) = point(folder.path(), &[&slow[..], &overrides].concat());
        let outcome = cluster::measure(&point, spec.run(), 1, &[fault], Extras::default(), &false.into(), &mut |_| ())
            .expect("it runs");
        assert!(outcome.totals[1].commands > 250, "{placement}: {:?}", outcome.totals);
        let slots = [outcome.together.slots, outcome.busiest.slots];
        assert!(slots[0] > slots[1] + 250, "{placement}: of both, and of one: {slots:?}");
    }
}

/// Snapshots truncate the logs, so that a disk holds little more than two snapshots, however long the run.
#[test]
#[ignore = "long"]
fn logs_do_not_grow_for_ever() {
    let folder = tempfile::tempdir().expect("a folder");
    let often =
        ["transport=mem", "durability=page-cache", "snapshot_slots=50", "segment=64KiB", "payload=256B", "commands=4"];
    // A quorum of two replicas needs both, so neither can fall behind.
    let set = [&often[..], &["replicas=2", "until_answered=2000"]].concat();
    let kill = Fault::new(Duration::ZERO, FaultKind::Kill).lasting(ms(5));
    let (outcome, _) = checked(point(folder.path(), &set), &[kill]);
    assert!(outcome.totals.iter().all(|stats| stats.snapshots > 2), "{:?}", outcome.totals);
}

#[test]
#[ignore = "long"]
fn a_slow_disk_delays_the_writes_of_its_replica() {
    let folder = tempfile::tempdir().expect("a folder");
    let slow = Fault::new(Duration::ZERO, FaultKind::SlowDisk { extra: ms(50) }).lasting(ms(5));
    let (outcome, _) =
        checked(point(folder.path(), &["transport=mem", "durability=page-cache", "replicas=1"]), &[slow]);
    assert!(outcome.log_writes.max() >= 50_000_000, "{} ns", outcome.log_writes.max());
    let kinds: Vec<_> = outcome.events.iter().filter(|event| event.at_ns >= 0).map(|event| event.kind).collect();
    assert!(kinds.contains(&EventKind::Slowed) && kinds.contains(&EventKind::Recovered), "{kinds:?}");
}

/// The timeout is far shorter than the leader's sync, which only an election can get past.
#[test]
#[ignore = "long"]
fn replicas_that_wait_for_their_syncs_replace_a_leader_whose_disk_stalls() {
    let folder = tempfile::tempdir().expect("a folder");
    let stall = FaultKind::SlowDisk { extra: Duration::from_secs(60) };
    let slow = Fault::new(Duration::ZERO, stall).on(Target::Leader).lasting(ms(5));
    for protocol in ["protocol=raft", "protocol=multipaxos", "protocol=zab"] {
        for more in [["transport=mem", "durability=page-cache"], ["transport=tokio-tcp", "groups=2"]] {
            let set = [&[protocol, "blocking=true", "commands=1", "outstanding=16"][..], &more].concat();
            let (outcome, _) = checked(point(folder.path(), &set), &[slow]);
            let is_elected = outcome.events.iter().any(|event| event.at_ns >= 0 && event.kind == EventKind::Leader);
            assert!(is_elected, "{set:?}: {:?}", outcome.events);
        }
    }
}

#[test]
fn a_folder_that_cannot_be_written_to_is_one_clear_error() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let (spec, point) = point(&file.path().join("below"), &["transport=mem"]);
    let never = AtomicBool::new(false);
    let failed = cluster::measure(&point, spec.run(), 1, &[], Extras::default(), &never, &mut |_| ())
        .expect_err("a file is no folder");
    let said = failed.to_string();
    assert!(said.contains("replica") && said.contains("below"), "{said}");
}
