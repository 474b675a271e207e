//! Habits of etcd and of `ZooKeeper` are settings, which Raft, Multi-Paxos and ZAB have alike.

use crate::support::desk::{Desk, fails};
use crate::support::simulated_run::{SimulatedRun, THREE_PROTOCOLS};

const READS: &str = "cluster.machine = 'kv'\nreads.mode = 'index'\nnetwork.delay = '5ms'
    load = { reads = 1.0, keys = 'uniform:10', rate = 500, clients = 3 }\nrun = { warmup = '100ms', duration = '500ms' }";

#[test]
fn a_read_takes_one_round_trip_at_the_leader_and_two_at_a_follower() {
    let ran = SimulatedRun::of_protocols(READS, &[]);
    ran.has("/response_ns/p99", 10e6..10.5e6);
    ran.never_says("Not equal");
    SimulatedRun::of_protocols(READS, &["followers=true"]).has("/response_ns/p99", 20e6..20.5e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_closed_connection_shortens_the_failover_of_all_protocols_or_of_none() {
    let config =
        "load.rate = 500\nrun = { warmup = '100ms', duration = '1s' }\nfaults = [{ at = '100ms', kind = 'kill' }]";
    SimulatedRun::of_protocols(config, &[]).has("/faults/0/gap_ns", 290e6..620e6);
    SimulatedRun::of_protocols(config, &["on_disconnect=elect"]).has("/faults/0/gap_ns", 25e6..90e6);
    SimulatedRun::of_protocols(config, &["on_disconnect=native"]).says("Not equal: on_disconnect");
    let unnoticed = SimulatedRun::of_protocols(config, &["on_disconnect=elect", "fault_kind=power-off"]);
    unnoticed.has("/faults/0/gap_ns", 290e6..620e6);
}

#[test]
fn an_early_election_is_refused_beside_leases() {
    let desk = Desk::new(&format!("{THREE_PROTOCOLS}{READS}"));
    let said = desk.run(&["run", "x.toml", "--set=protocol=raft", "--set=mode=lease", "--set=on_disconnect=elect"]);
    fails(&said, 2, &["would break the leader's lease"]);
}

#[test]
fn a_protocol_that_lacks_a_setting_is_named_as_not_equal() {
    let ran = SimulatedRun::of_cluster("", &["protocol=raft,paxos", "formed_by=leader", "rate=100"]);
    ran.says("Not equal");
    ran.says("formed_by");
}
