//! Many consensus groups on the same nodes: each group is complete and loses nothing acknowledged, although they share
//! transports and logs.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_cli::run::{self, Experiment};
use quorumbench_config::spec::{ProtocolName, Spec};
use quorumbench_harness::check::witness::{Claim, Trace};
use quorumbench_harness::cluster::{self, EventKind, Fault, FaultKind, Measured, Target};
use support::desk::{Desk, PROGRAM};
use support::{PATIENT, points_on_disk, uring_works};

use crate::support;

const GROUPS: u32 = 8;

/// Eight groups on three replicas, with clients that often use the same keys.
const CONFIG: &str = "name = 'groups'
    [cluster]
    groups = 8
    machine = 'kv'
    transport = 'sim'
    election_timeout = '300ms'
    heartbeat = '30ms'
    [load]
    arrival = 'closed'
    outstanding = 64
    clients = 3
    payload = '12B'
    reads = 0.5
    keys = 'uniform:50'
    resend = '150ms'
    [batch]
    commands = 4
    [network]
    client_delay = '2ms'
    [run]
    warmup = '50ms'
    duration = '300ms'";

/// Runs and traces the only point. Verifies every group, and that each has ordered more than the clients' search.
fn held(set: &[&str], faults: &[Fault]) -> (Measured, Trace) {
    let spec = support::spec_with(CONFIG, &[PATIENT, &["until_answered=1000"]].concat(), set);
    let [point] = &spec.points()[..] else { panic!("one point") };
    let (outcome, trace) =
        support::traced(point, spec.run(), 1, faults).unwrap_or_else(|error| panic!("{set:?}: {error}"));
    support::assert_no_hang(outcome.window_ns);
    let claim = Claim::of(point, outcome.recording.tally.completed);
    trace
        .verify_claim(point.cluster.machine, claim)
        .unwrap_or_else(|breach| panic!("{set:?}: {breach}: {:?}", outcome.events));
    for group in 0..point.cluster.groups {
        let ordered = trace.replicas.iter().filter(|replica| replica.group == group).map(|each| each.applied.len());
        assert!(ordered.max() > Some(3), "{set:?}: group {group}");
    }
    (outcome, trace)
}

/// Like [`held`], and checks that every command sent was ordered.
fn checked(set: &[&str], faults: &[Fault]) -> (Measured, Trace) {
    let (outcome, trace) = held(set, faults);
    let asked = trace.clients.iter().flat_map(|client| &client.asked);
    let commands: u64 = asked.map(|asked| u64::from(asked.commands)).sum();
    let tally = outcome.recording.tally;
    assert_eq!((tally.unanswered, tally.sent), (0, commands), "{set:?}: {:?}", outcome.events);
    (outcome, trace)
}

#[test]
#[ignore = "long"]
fn every_group_holds_under_every_protocol_and_on_every_transport() {
    let ordered = [
        ProtocolName::RAFT,
        ProtocolName::MULTIPAXOS,
        ProtocolName::ZAB,
        ProtocolName::PAXOS,
        ProtocolName::ECHO,
        ProtocolName::STAR,
    ]
    .iter();
    for protocol in ordered.map(|protocol| format!("protocol={protocol}")) {
        for transport in ["transport=mem", "transport=sim", "transport=uring"] {
            if transport != "transport=uring" || uring_works() {
                checked(&[transport, &protocol], &[]);
            }
        }
    }
    for transport in ["transport=tokio-tcp", "transport=quic"] {
        checked(&[transport], &[]);
    }
}

/// Groups are spread as evenly as possible, and each is led by the replica that its number determines.
#[test]
#[ignore = "long"]
fn leaders_are_spread_over_the_replicas() {
    let patient = ["election_timeout=10m", "replicas=5"];
    for transport in ["mem", "sim"] {
        for protocol in ["raft", "multipaxos", "zab", "echo", "star"] {
            let (transport, protocol) = (format!("transport={transport}"), format!("protocol={protocol}"));
            let (outcome, _) = checked(&[&patient[..], &[&transport, &protocol]].concat(), &[]);
            let led: Vec<_> = outcome.groups_led.iter().map(|led| led[0]).collect();
            assert_eq!(led, [2, 2, 2, 1, 1], "{transport} {protocol}");
            assert_eq!(outcome.groups_led.iter().map(|led| led[1]).sum::<u32>(), GROUPS);
        }
    }
    let observed = ["transport=sim", "protocol=zab", "replicas=4", "observers=2"];
    let (outcome, _) = checked(&observed, &[]);
    assert_eq!(outcome.groups_led, [[4, 4], [4, 4], [0, 0], [0, 0]], "among those that vote");
}

fn kill(at: u64, target: Target) -> Fault {
    Fault::new(Duration::from_millis(at), FaultKind::Kill).on(target).lasting(Duration::from_millis(200))
}

const ELECTIONS: [&str; 2] = ["election_timeout=100ms", "heartbeat=20ms"];

#[test]
#[ignore = "long"]
fn a_replica_that_dies_takes_no_group_with_it() {
    for protocol in ["protocol=raft", "protocol=multipaxos", "protocol=zab"] {
        let set = [&ELECTIONS[..], &[protocol, "duration=1s"]].concat();
        let (outcome, _) = checked(&set, &[kill(300, Target::Leader)]);
        assert_eq!(outcome.groups_led.iter().map(|led| led[1]).sum::<u32>(), GROUPS, "{protocol}");
    }
}

/// Clients use the groups in turn, with 16 batches in flight, so a thousand answers include some of every group.
#[test]
#[ignore = "long"]
fn every_group_answers_while_a_replica_is_dead() {
    for transport in ["mem", "uring"].into_iter().filter(|&each| each != "uring" || uring_works()) {
        for protocol in ["protocol=raft", "protocol=multipaxos", "protocol=zab"] {
            let transport = format!("transport={transport}");
            let (outcome, _) = checked(&[&ELECTIONS[..], &[&transport, protocol]].concat(), &[kill(0, Target::Leader)]);
            let kinds: Vec<_> = outcome.events.iter().map(|event| event.kind).collect();
            assert!(kinds.contains(&EventKind::Killed) && kinds.contains(&EventKind::Restarted), "{kinds:?}");
        }
    }
}

/// Every group recovers from the single log of its replica, completely or from a snapshot.
#[test]
#[ignore = "long"]
fn a_killed_replica_recovers_all_groups_from_its_log() {
    cluster::set_program(PROGRAM);
    let folder = tempfile::tempdir().expect("a folder");
    let path = format!("storage.path={}", folder.path().display());
    let kills = [kill(0, Target::Leader), kill(210, Target::Follower), kill(420, Target::Any)];
    for protocol in ["raft", "multipaxos", "zab", "paxos"] {
        for more in [
            &["transport=uring", "durability=fsync"][..],
            &["transport=mem", "durability=page-cache", "snapshot_slots=80"],
            &["transport=uring", "placement=processes", "durability=fsync", "snapshot_slots=80"],
        ] {
            if more.contains(&"transport=uring") && !uring_works() {
                continue;
            }
            let protocol = format!("protocol={protocol}");
            let set = [&protocol, &path, "segment=256KiB"];
            let (outcome, _) = checked(&[&set[..], &ELECTIONS, more].concat(), &kills);
            let back = outcome.events.iter().filter(|event| event.kind == EventKind::Restarted).count();
            assert_eq!(back, 3, "{more:?}: {:?}", outcome.events);
            if more.contains(&"snapshot_slots=80") {
                let snapshots = outcome.totals.iter().map(|stats| stats.snapshots).sum::<u64>();
                assert!(snapshots > u64::from(GROUPS), "{more:?}: {snapshots}");
            }
        }
    }
}

#[test]
#[ignore = "long"]
fn a_replica_with_several_cores_dies_and_recovers_as_a_whole() {
    cluster::set_program(PROGRAM);
    let folder = tempfile::tempdir().expect("a folder");
    let path = format!("storage.path={}", folder.path().display());
    for set in [
        &["protocol=zab", "transport=sim", "duration=1s"][..],
        &["protocol=multipaxos", "transport=quic"],
        &["transport=tokio-tcp", "placement=processes", "durability=page-cache", "segment=256KiB", &path],
    ] {
        let (outcome, _) = checked(&[&["cores=2"], &ELECTIONS[..], set].concat(), &[kill(0, Target::Id(1))]);
        for kind in [EventKind::Killed, EventKind::Restarted] {
            let mut nodes: Vec<_> = outcome.events.iter().filter(|it| it.kind == kind).map(|it| it.node.0).collect();
            nodes.sort_unstable();
            assert_eq!(nodes, [1, 4], "{set:?}: {kind:?}");
        }
    }
}

/// Without a disk, each group takes its own snapshots, and there is no log to truncate.
#[test]
#[ignore = "long"]
fn groups_take_snapshots_where_nothing_is_written() {
    for protocol in ["raft", "multipaxos", "zab"] {
        for (transport, duration) in [("sim", "duration=200ms"), ("mem", "until_answered=8000")] {
            let (transport, protocol) = (format!("transport={transport}"), format!("protocol={protocol}"));
            let (outcome, _) =
                held(&[&*transport, &*protocol, duration, "snapshot_slots=80", "snapshot_basis=delivered"], &[]);
            let snapshots = outcome.totals.iter().map(|stats| stats.snapshots).sum::<u64>();
            assert!(snapshots > u64::from(GROUPS), "{transport} {protocol}: {snapshots}");
        }
    }
}

/// All groups share one log, so one sync covers as many records as a single group would have written.
#[test]
#[ignore = "long"]
fn groups_share_their_syncs() {
    let Some(written) = uring_works().then(|| {
        let folder = tempfile::tempdir().expect("a folder");
        let path = format!("storage.path={}", folder.path().display());
        // The linger gathers records, however fast the disk is.
        let set = ["transport=uring", "storage_linger=5ms", "durability=fsync", "segment=256KiB", &path];
        let (outcome, _) = held(&set, &[]);
        let counters = outcome.replicas.counters;
        let files = std::fs::read_dir(folder.path()).map(Iterator::count).unwrap_or_default();
        assert_eq!(files, 0, "logs go with their run");
        (outcome.together.slots, counters.file_syncs)
    }) else {
        return;
    };
    let (slots, syncs) = written;
    // Each slot adds at least one record on each replica, synced before delivery.
    assert!(syncs > 0 && slots > 2 * syncs, "{slots} slots, {syncs} syncs");
}

#[test]
#[ignore = "long"]
fn reads_beside_the_log_ask_their_own_group() {
    for mode in ["index", "lease", "stale"] {
        // In real time, only a single client is sure to have its turn.
        for world in [["transport=mem", "clients=1"], ["transport=sim", "clients=3"]] {
            let mode = format!("mode={mode}");
            let (outcome, trace) = checked(&[&mode, world[0], world[1]], &[]);
            assert!(trace.clients.iter().all(|client| !client.served.is_empty()), "{mode}: in every group");
            assert!(outcome.together.reads > 0, "{mode}");
        }
    }
}

#[test]
#[ignore = "long"]
fn a_virtual_run_of_groups_is_the_same_every_time() {
    for protocol in ["raft", "multipaxos", "zab"] {
        let protocol = format!("protocol={protocol}");
        let run = || {
            let (outcome, trace) =
                checked(&[&protocol, "transport=sim", "cost.sync=100us"], &[kill(100, Target::Leader)]);
            let applied: Vec<_> = trace.replicas.into_iter().map(|replica| (replica.group, replica.applied)).collect();
            (outcome.recording.response, outcome.events, outcome.together, outcome.groups_led, applied)
        };
        assert!(run() == run(), "{protocol}");
    }
}

#[test]
fn an_open_loop_is_of_all_groups_together() {
    let open = ["arrival=constant", "rate=2000", "machine=null", "reads=0", "duration=500ms"];
    let (outcome, trace) = checked(&open, &[]);
    let tally = outcome.recording.tally;
    assert!(tally.intended.abs_diff(1000) <= 3, "{} commands were due", tally.intended);
    for groups in trace.clients.chunk_by(|one, next| one.client == next.client) {
        let asked: Vec<_> = groups.iter().map(|group| group.asked.len()).collect();
        let (least, most) = (asked.iter().min(), asked.iter().max());
        assert!(least.zip(most).is_some_and(|(least, most)| most - least <= 2), "groups take turns: {asked:?}");
    }
}

/// The result contains the number of groups that each replica led, and baselines have the same number of groups.
#[test]
#[ignore = "long"]
fn results_say_how_leaders_were_spread() {
    let set = ["groups=[1,4]", "protocol=[star,raft]", "transport=sim", "duration=200ms"].map(String::from);
    let spec = Spec::parse(CONFIG, "groups.toml", &set).unwrap_or_else(|error| panic!("{error}"));
    let out = tempfile::tempdir().expect("a folder");
    let config = Path::new("groups.toml");
    let experiment =
        Experiment { spec: &spec, config, out: out.path(), command_line: vec!["test".into()], check: true };
    let finished =
        run::run(&experiment, &AtomicBool::new(false), &mut run::NoObserver).expect("the folder can be made");
    assert!(finished.failure.is_none(), "{:?}", finished.failure);
    let points = points_on_disk(&finished.dir);
    assert_eq!(points.len(), 4);
    for point in points {
        let leaders = point.leaders.as_ref().expect("this version says it");
        let groups: u32 = point.axis("groups").parse().expect("a number");
        assert_eq!((leaders.start.iter().sum::<u32>(), leaders.start.len()), (groups, 3));
        assert!(groups == 1 || leaders.end == [2, 1, 1], "{leaders:?}");
        let over_star = point.baseline.and_then(|baseline| baseline.star_throughput_ratio);
        assert_eq!(over_star.is_some(), point.axis("protocol") == "raft", "{}", point.axis("protocol"));
    }
}

#[test]
fn the_simulator_of_faults_takes_a_config_with_groups() {
    let desk = Desk::new(CONFIG);
    for shape in [&[][..], &["--set", "replicas=6", "--set", "copies=3"]] {
        let said = desk.run(&[&["sim", "x.toml", "--seeds", "2", "--length", "20"], shape].concat());
        assert_eq!(said.code, Some(0), "{said:?}");
    }
}
