//! `cluster.relays` in virtual time: its arithmetic, its faults and its bottlenecks.
//!
//! Max throughput is the NIC bandwidth divided by the bytes that the leader sends per command, so topologies with the
//! same number of copies tie. With one copy, the leader's inbound bandwidth saturates first, because it receives all
//! acknowledgements as well as the commands. At low load, ZAB's latency is up to 3 % above Raft's, because each COMMIT
//! needs its own envelope.

use crate::support::simulated_run::SimulatedRun;

const NETWORK: &str = "network = { nic = '1Gbit', delay = '250us', client_delay = '250us' }
cost = { turn = '0us', frame = '0us', kib = '0us' }
load.payload = '1KiB'
run = { warmup = '100ms', duration = '300ms' }
";
const TOPOLOGIES: &str = "relays=thrifty,tree:2,chain,rotating:2,rotating:1";

#[track_caller]
fn assert_near(measured: &[f64], expected: &[f64], tolerance: f64) {
    let is_near = measured.iter().zip(expected).all(|(one, other)| (one / other - 1.0).abs() <= tolerance);
    assert!(is_near && measured.len() == expected.len(), "{measured:?}, not {expected:?}");
}

/// Returns a number of each point, by protocol and then in the order of [`TOPOLOGIES`].
fn by_topology(ran: &SimulatedRun, place: &str) -> Vec<f64> {
    let mut points: Vec<_> = ran.lines().into_iter().zip(ran.numbers(place)).collect();
    points.sort_by_key(|(line, _)| {
        (line["axes"]["protocol"].to_string(), line["axes"]["relays"].as_str().map(|name| TOPOLOGIES.find(name)))
    });
    points.into_iter().map(|(_, number)| number).collect()
}

/// Runs five replicas of each protocol at a light load, with one fault.
fn with_fault(fault: &str, set: &[&str]) -> SimulatedRun {
    let light = ["replicas=5", "arrival=constant", "rate=1000", "duration=500ms"];
    SimulatedRun::of_protocols(&format!("{NETWORK}faults = [{{ at = '110ms', {fault} }}]"), &[&light, set].concat())
}

#[test]
#[ignore = "long unless optimised"]
fn idle_latency_is_that_of_the_route_to_a_quorum() {
    let ran = SimulatedRun::of_protocols(NETWORK, &[TOPOLOGIES, "replicas=9", "arrival=constant", "rate=70"]);
    assert_near(&by_topology(&ran, "/response_ns/p50"), &[1064e3, 1295e3, 1814e3, 1293e3, 1304e3].repeat(3), 0.02);
}

#[test]
#[ignore = "long unless optimised"]
fn max_throughput_is_the_bandwidth_over_the_busiest_senders_copies() {
    let ran = SimulatedRun::of_protocols(NETWORK, &[TOPOLOGIES, "replicas=9", "arrival=closed", "outstanding=2048"]);
    assert_near(&by_topology(&ran, "/completed_per_s"), &[28_500.0, 57e3, 112_300.0, 57e3, 112_300.0].repeat(3), 0.05);
}

#[test]
#[ignore = "long unless optimised"]
fn overload_changes_no_route() {
    let ran =
        SimulatedRun::of_protocols(NETWORK, &[TOPOLOGIES, "replicas=9", "nic=100Mbit", "rate=23000", "duration=1s"]);
    ran.has("/routing/reroutes", 0.0..1.0);
    assert_eq!(ran.elections(), 0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_chain_bypasses_a_killed_relay_at_once_and_a_silent_one_before_an_election() {
    for (fault, downtime) in [
        ("kind = 'kill', target = 1", 0.0..50e6),
        ("kind = 'pause', target = 1, for = '350ms'", 75e6..115e6),
        ("kind = 'cut', from = 1, to = 2, for = '350ms'", 75e6..140e6),
    ] {
        let ran = with_fault(fault, &["protocol=raft,multipaxos", "relays=chain"]);
        ran.has("/faults/0/gap_ns", downtime);
        ran.has("/routing/reroutes", 1.0..3.0);
        assert_eq!(ran.elections(), 0, "{fault}");
    }
}

/// The load is six times what the leader could send directly, so each needless bypass would overload it.
#[test]
#[ignore = "long unless optimised"]
fn a_loaded_chain_recovers_from_the_loss_and_the_return_of_a_relay() {
    let set = ["relays=chain", "replicas=9", "nic=100Mbit", "rate=8000", "duration=4s"];
    let ran = with_fault("kind = ['kill', 'pause'], target = 1, for = '500ms'", &set);
    ran.has("/routing/reroutes", 1.0..2.0);
    ran.has("/completed_per_s", 7900.0..8100.0);
}

/// A protocol that noticed the loss would repair each follower by itself, and ZAB would hold an election.
#[test]
#[ignore = "long unless optimised"]
fn no_protocol_notices_the_frames_that_die_with_a_relay() {
    let set = ["relays=chain,rotating:1", "replicas=7", "nic=2MB", "delay=2ms", "rate=1100", "duration=3s"];
    let ran = with_fault("kind = 'kill', target = 1", &set);
    ran.has("/faults/0/gap_ns", 0.0..100e6);
    assert_eq!(ran.elections(), 0);
}

#[test]
fn a_tree_has_a_quorum_without_any_one_relay() {
    with_fault("kind = 'pause', target = 1, for = '350ms'", &["relays=tree:2"]).has("/faults/0/gap_ns", 0.0..3e6);
}

#[test]
fn star_waits_for_a_paused_relay_because_it_repairs_no_loss() {
    let ran = with_fault("kind = 'pause', target = 1, for = '200ms'", &["protocol=star", "relays=chain"]);
    ran.has("/errors", 0.0..1.0);
}

#[test]
fn a_protocol_without_relays_is_named_as_not_equal() {
    SimulatedRun::of_cluster("", &["protocol=raft,paxos", "relays=chain", "rate=100"]).says("relays=off");
}

#[test]
fn a_reroute_without_a_fault_is_a_warning() {
    let set = ["relays=chain", "replicas=5", "rate=20", "network.loss=0.2", "duration=5s"];
    SimulatedRun::of_cluster("", &set).says("left the routes of cluster.relays");
}

#[test]
fn a_relay_in_each_region_leaves_one_copy_for_each() {
    let ran = SimulatedRun::bundled("cross-region", &["replicas=9", "warmup=500ms", "duration=1s"]);
    assert_near(&ran.values("cross-region-bytes"), &[6182.0, 2068.0], 0.02);
}

#[test]
#[ignore = "long unless optimised"]
fn the_bottleneck_may_be_a_relay_or_the_leaders_receiving_side() {
    // The leader is alone in its region, so that one relay serves all others.
    let remote = ["relays=regions", "round_trips=a-b 1ms", "network.regions=a+b+b+b+b"];
    for (links, set, words) in [
        ("", &["relays=off"][..], "Use a faster NIC (network.nic), or raise cluster.groups, or set cluster.relays"),
        ("", &["relays=tree:2"], "the leader's NIC: replica 0 sent"),
        ("", &remote, "a relay's NIC: replica 1 sent"),
        ("", &[&remote[..], &["kib=200us"]].concat(), "a relay's CPU: replica 1"),
        ("", &["relays=chain", "commands=1", "nic=20Mbit"], "the leader's NIC: replica 0 received"),
        ("links = [{ from = 1, to = 2, bandwidth = '2MB' }]", &["relays=chain"], "from replica 1 to replica 2"),
    ] {
        let closed = ["protocol=raft", "replicas=5", "arrival=closed", "outstanding=128", "commands=8", "nic=100Mbit"];
        SimulatedRun::of_protocols(&format!("{NETWORK}{links}"), &[&closed, set].concat()).says(words);
    }
}
