//! Small configs in which a queue or a rule of ours could decide a figure, in place of the protocol.

use super::known::run;
use super::run::number;
use crate::support::simulated_run::SimulatedRun;

#[test]
#[ignore = "long unless optimised"]
fn a_fault_stops_the_frames_that_a_leader_has_queued() {
    for link in ["nic", "bandwidth"] {
        let lines = format!(
            "cluster.replicas = 5\nbatch.window = 256\nnetwork = {{ {link} = '25Mbit', delay = '500us' }}
            load = {{ arrival = 'closed', payload = '4KiB', clients = 2 }}\nrun = {{ warmup = '2s', duration = '4s' }}
            faults = [{{ at = '1s', kind = ['isolate', 'power-off', 'kill'] }}]"
        );
        SimulatedRun::of_protocols(&lines, &["protocol=raft,zab"]).has("/faults/0/leader_ns", 200e6..700e6);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_blocking_sync_covers_all_groups_of_a_core() {
    let lines = "cluster.groups = [1, 3]\ncost.sync = '6ms'\nstorage.blocking = true\nload.rate = 1000";
    // A commit takes 2.5 syncs. Groups that block alone would take five.
    SimulatedRun::of_protocols(lines, &[]).has("/response_ns/p50", 14e6..17e6);
}

#[test]
#[ignore = "long unless optimised"]
fn the_groups_of_a_dead_replica_go_to_random_successors_with_any_protocol_and_cores() {
    for cores in [1, 4] {
        let ran = run(&format!(
            "cluster.replicas = 5\ncluster.groups = 20\ncluster.cores = {cores}\nload.rate = 100
            run = {{ warmup = '100ms', duration = '1500ms', repetitions = 16 }}
            faults = [{{ at = '200ms', kind = 'kill', target = 1 }}]"
        ));
        for protocol in ["raft", "multipaxos", "zab"] {
            let lines: Vec<_> = ran.lines().into_iter().filter(|line| line["axes"]["protocol"] == protocol).collect();
            let busiest = |line: &serde_json::Value| {
                (0..5).map(|replica| number(line, &format!("/leaders/end/{replica}"))).fold(0.0, f64::max)
            };
            // Of four groups that each choose among four replicas, the most popular one gets 2.1.
            let mean = lines.iter().map(busiest).sum::<f64>() / lines.len() as f64;
            assert!((5.6..6.7).contains(&mean), "{protocol} on {cores} cores: {mean}");
        }
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_follower_returns_by_the_log_only_if_enough_of_it_trails_the_snapshot() {
    let lines = "cluster.machine = 'kv'\ncluster.snapshot_slots = 200\nbatch.commands = 1\nnetwork.bandwidth = '400KB'
        cost.sync = '1ms'\nload = { rate = 200, payload = '500B', keys = 'uniform:100' }\nrun.duration = '18s'
        faults = [{ at = '1s', kind = 'kill', target = 'follower', for = '10s' }]";
    // The log of 2,000 writes has 1.2 MB, and the snapshot 50 kB.
    SimulatedRun::of_protocols(lines, &["trailing_slots=2500"]).has("/faults/0/catch_up_ns", 3e9..6e9);
    for few in ["trailing_slots=1000", "trailing_slots=0"] {
        SimulatedRun::of_protocols(lines, &[few]).has("/faults/0/catch_up_ns", 0.1e9..1.5e9);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn heartbeats_overtake_slots_that_take_longer_than_the_timeout() {
    for lines in [
        "network.nic = '16Mbit'\nload = { arrival = 'constant', rate = 0.25, payload = '1MB' }",
        "network.bandwidth = '8Mbit'\nload = { arrival = 'constant', rate = 0.25, payload = '1MB' }",
        "cluster.groups = 3\nnetwork.nic = '16Mbit'\nload = { arrival = 'constant', rate = 0.25, payload = '1MB' }",
        "cluster.replicas = 9\ncluster.election_timeout = '200ms'\nreads.mode = 'index'\nnetwork.nic = '25Mbit'
        load = { arrival = 'closed', outstanding = 64, ycsb = 'workloada recordcount=200' }",
        "cluster.replicas = 5\ncluster.cores = 3\nbatch.commands = 4\nnetwork = { nic = '25Mbit', delay = '10ms' }
        load = { arrival = 'closed', payload = '8KiB', clients = 3 }",
        "cluster.replicas = 9\nbatch.bytes = '256KiB'\nnetwork = { nic = '25Mbit', delay = '500us' }
        load = { arrival = 'closed', outstanding = 64, clients = 3, payload = '95% 1KiB + 5% 32KiB' }",
        "cluster.replicas = 7\ncluster.relays = 'rotating:2'\nbatch.bytes = '256KiB'\ncost.kib = '50us'
        network = { nic = '25Mbit', delay = '2ms' }\nload = { arrival = 'closed', payload = '4KiB', clients = 3 }",
    ] {
        let ran = SimulatedRun::of_protocols(lines, &["duration=30s"]);
        assert_eq!(ran.elections(), 0, "{lines}");
        ran.has("/errors", 0.0..1.0);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_blocking_sync_has_no_backlog_to_write_that_outlasts_the_timeout() {
    let lines = "cluster.replicas = 7\ncluster.groups = 3\ncluster.entry = 'forward'\nstorage.blocking = true
        load = { arrival = 'closed', payload = '16KiB', clients = 8 }";
    assert_eq!(SimulatedRun::of_protocols(lines, &["disk_bandwidth=4MB", "duration=15s"]).elections(), 0);
}

#[test]
#[ignore = "long unless optimised"]
fn groups_keep_their_max_throughput_under_overload_with_any_window() {
    let lines = "cluster.replicas = 5\ncluster.groups = 5\nbatch.window = [0, 4, 4096]\nrun.duration = '4s'
        network = { nic = '50Mbit', delay = '500us' }\nload = { rate = 2800, payload = '8KiB', clients = 5 }";
    // Each NIC receives every value, and carries 712 of them in a second.
    SimulatedRun::of_protocols(lines, &["warmup=2s"]).has("/completed_per_s", 660.0..720.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_full_nic_slows_no_protocols_failover() {
    let lines = "cluster.replicas = 5\nload = { arrival = 'closed', payload = '4KiB' }
        faults = [{ at = '1s', kind = 'kill' }]";
    run(lines).has("/faults/0/gap_ns", 250e6..750e6);
}

#[test]
#[ignore = "long unless optimised"]
fn the_window_in_bytes_limits_nothing_over_a_far_link_or_after_a_fault_that_slows_it() {
    let far = "network = { nic = '100Mbit', delay = '60ms' }\nload = { rate = 1300, payload = '4KiB' }";
    SimulatedRun::of_protocols(far, &[]).has("/response_ns/p50", 120e6..260e6);
    let slowed = "load = { rate = 1300, payload = '4KiB' }
        faults = [{ at = '0s', kind = 'slow-link', target = 'leader', extra = '100ms' }]";
    run(slowed).has("/response_ns/p50", 200e6..230e6);
}

#[test]
#[ignore = "long unless optimised"]
fn the_window_in_bytes_has_room_for_the_long_syncs_of_a_busy_disk() {
    let lines = "cost = { disk_bandwidth = '10MB', sync = '50ms' }\nload = { rate = 7500, payload = '1KiB' }";
    SimulatedRun::of_protocols(lines, &["warmup=3s", "duration=5s"]).has("/response_ns/p50", 250e6..450e6);
}

#[test]
#[ignore = "long unless optimised"]
fn one_election_replaces_a_leader_although_each_value_takes_longer_than_the_timeout() {
    let lines =
        "network.nic = '10Mbit'\nload = { arrival = 'closed', outstanding = 4, payload = '1MB', resend = '60s' }
        faults = [{ at = '10s', kind = 'kill' }]";
    let ran = SimulatedRun::of_protocols(lines, &["duration=40s", "repetitions=3"]);
    ran.has("/elections/won", 1.0..2.0);
    // A value takes 0.8 s on one NIC. All four may be reported to a new leader, which then sends each to two followers.
    ran.has("/faults/0/gap_ns", 0.3e9..0.6e9 + 4.0 * 3.0 * 0.8e9);
}

#[test]
#[ignore = "long unless optimised"]
fn reads_that_fill_a_clients_nic_do_not_starve_its_writes() {
    // The NIC receives 760 values a second, and the load has a write for each read.
    let lines = "cluster.groups = 5\ncluster.machine = 'kv'\nnetwork.nic = '50Mbit'\nreads.mode = 'stale'
        load = { rate = 2500, reads = 0.5, payload = '8KiB', keys = 'uniform:200' }";
    SimulatedRun::of_protocols(lines, &["warmup=1s", "duration=10s"]).has("/completed_per_s", 1050.0..1530.0);
}

#[test]
#[ignore = "long unless optimised"]
fn the_downtime_of_an_overloaded_cluster_with_reads_does_not_follow_the_in_flight_limit() {
    let lines = "cluster.groups = 8\ncluster.machine = 'kv'\nnetwork.nic = '100Mbit'\nreads.mode = 'stale'
        load = { rate = 27000, clients = 2, reads = 0.5, payload = '1KiB', keys = 'uniform:200' }
        faults = [{ at = '4s', kind = 'power-off', for = '1s' }]";
    // By then, ten times the limit holds a backlog of 3 s.
    let ran = SimulatedRun::of_protocols(lines, &["warmup=1s", "duration=9s", "in_flight_limit=655360"]);
    ran.has("/faults/0/gap_ns", 0.3e9..2.5e9);
}
