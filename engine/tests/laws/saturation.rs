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
    // A commit takes 2.5 syncs, and up to one more if the replicas' syncs are in step. Groups that block alone would take five.
    SimulatedRun::of_protocols(lines, &[]).has("/response_ns/p50", 14e6..22e6);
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
