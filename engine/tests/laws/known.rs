//! Small configs in which features meet, each with the figure that arithmetic gives.

use super::run::warning;
use crate::support::simulated_run::SimulatedRun;

const SLOW_NIC: &str = "network = { nic = '100Mbit', delay = '500us' }\n";

pub(super) fn run(lines: &str) -> SimulatedRun {
    SimulatedRun::of_protocols(&format!("{SLOW_NIC}{lines}"), &[])
}

#[test]
#[ignore = "long unless optimised"]
fn the_batches_of_one_group_cause_no_election_in_another() {
    let ran = run("cluster.groups = 8\nload = { arrival = 'closed', payload = '8KiB', clients = 3 }");
    ran.has("/completed_per_s", 1350.0..1500.0);
    assert_eq!(ran.elections(), 0);
}

#[test]
#[ignore = "long unless optimised"]
fn groups_catch_up_once_although_their_differences_wait_behind_each_other() {
    let ran = run("cluster.groups = 6\nload = { rate = 900, payload = '4KiB', clients = 3 }\nrun.duration = '10s'
        faults = [{ at = '1s', kind = 'kill', target = 0, for = '5s' }]");
    ran.has("/faults/0/catch_up_ns", 2e9..3e9);
}

#[test]
fn a_leader_that_restarts_within_the_timeout_does_not_wait_for_its_old_followers() {
    let fault = "faults = [{ at = '500ms', kind = 'kill', for = '500ms' }]";
    let ran = SimulatedRun::of_protocols(fault, &["replicas=5", "election_timeout=1s", "rate=100", "duration=5s"]);
    ran.has("/faults/0/catch_up_ns", 0.0..1.6e9);
}

#[test]
#[ignore = "long unless optimised"]
fn read_modify_writes_that_starve_at_one_key_name_the_setting() {
    let set = ["machine=kv", "rmw=1", "keys=uniform:1", "arrival=closed", "outstanding=64", "commands=1"];
    let ran = SimulatedRun::of_cluster("", &[&set[..], &["delay=5ms", "load.timeout=100ms", "duration=1s"]].concat());
    assert!(warning(&ran.lines()[0], "hot_key").is_some_and(|text| text.contains("load.on_conflict")));
}

#[test]
fn a_woken_leader_learns_of_its_successor_at_once() {
    let ran = run("load.rate = 100\nrun.duration = '3s'\nfaults = [{ at = '500ms', kind = 'pause', for = '1s' }]");
    ran.has("/faults/0/catch_up_ns", 0.0..25e6);
    assert_eq!(ran.elections(), 1);
}

#[test]
fn a_follower_that_returns_from_isolation_stalls_no_leader() {
    let fault = "faults = [{ at = '500ms', kind = 'isolate', target = 'follower', for = '1s' }]";
    let set = ["delay=30ms", "arrival=constant", "rate=200", "duration=3s"];
    let ran = SimulatedRun::of_protocols(fault, &set);
    ran.has("/response_ns/max", 60e6..70e6);
    assert_eq!(ran.elections(), 0);
}

#[test]
#[ignore = "long unless optimised"]
fn no_protocol_sends_a_missed_value_twice() {
    let ran = run("load = { rate = 3000, payload = '1KiB' }
        faults = [{ at = '1s', kind = 'kill', target = 'follower', for = '2s' }]\nrun.repetitions = 1");
    ran.has("/faults/0/catch_up_bytes", 10e6..11.5e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_long_gap_over_a_far_link_takes_few_round_trips() {
    let fault = "faults = [{ at = '500ms', kind = 'kill', target = 'follower', for = '2s' }]";
    let ran = SimulatedRun::of_protocols(fault, &["delay=30ms", "rate=20000", "commands=1", "duration=4s"]);
    ran.has("/faults/0/catch_up_ns", 200e6..500e6);
}

#[test]
fn a_closed_loop_waits_for_a_last_round_of_several_seconds() {
    let ran = run("cluster.replicas = 5\nload = { arrival = 'closed', payload = '16KiB' }\nrun.duration = '1s'");
    ran.has("/errors", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn reads_keep_their_share_where_a_batch_holds_fewer_writes_than_reads() {
    let ran = run("cluster.machine = 'kv'\nreads.mode = 'index'
        load = { arrival = 'closed', outstanding = 128, payload = '16KiB', reads = 0.2, keys = 'uniform:100' }");
    let reads = ran.numbers("/operations/each/read/response_ns/count");
    for (reads, all) in reads.into_iter().zip(ran.numbers("/commands")) {
        assert!((0.16..0.24).contains(&(reads / all)), "{reads} of {all}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn elections_count_in_every_group_and_a_busy_successor_is_named() {
    let ran = run("cluster.groups = 3\nload = { rate = 1900, payload = '4KiB', clients = 3 }
        faults = [{ at = '200ms', kind = 'kill', target = 1, for = '1s' }]");
    ran.has("/elections/won", 1.0..2.0);
    assert!(ran.lines().iter().all(|line| warning(line, "leaders_concentrated").is_some()));
}

#[test]
#[ignore = "long unless optimised"]
fn refused_batches_leave_the_nics_to_the_election() {
    let lines = "cluster.groups = 5\nbatch.formed_by = 'leader'\nload = { rate = 465, payload = '4KiB', clients = 8 }
        faults = [{ at = '1s', kind = 'kill', for = '2s' }]";
    let ran = SimulatedRun::of_protocols(lines, &["nic=25Mbit", "delay=500us", "election_timeout=200ms"]);
    ran.has("/faults/0/gap_ns", 200e6..900e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_lost_packet_does_not_wait_behind_a_whole_catch_up() {
    let lines = "cluster.replicas = 5\ncluster.groups = 5\nload = { rate = 500, payload = '8KiB' }\nrun.duration = '8s'
        faults = [{ at = '1s', kind = 'power-off', target = 'follower', for = '2s' }]";
    let ran = SimulatedRun::of_protocols(lines, &["delay=500us", "bandwidth=4MB", "loss=0.001", "repetitions=4"]);
    ran.has("/faults/0/catch_up_ns", 0.4e9..2e9);
}

#[test]
#[ignore = "long unless optimised"]
fn reads_leave_a_paused_leader_although_writes_are_forwarded() {
    let ran = run("cluster.groups = 3\ncluster.entry = 'forward'\ncluster.machine = 'kv'\nreads.mode = 'index'
        load = { rate = 1000, clients = 6, reads = 0.5, keys = 'uniform:200' }
        faults = [{ at = '1s', kind = 'pause', target = 1, for = '1s' }]");
    ran.has("/response_ns/max", 250e6..750e6);
}

#[test]
fn the_only_voter_leads_again_as_soon_as_it_has_restarted() {
    let fault = "faults = [{ at = '500ms', kind = 'kill', for = '100ms' }]";
    let ran = SimulatedRun::of_protocols(fault, &["replicas=1", "election_timeout=1s", "rate=200", "duration=3s"]);
    ran.has("/faults/0/gap_ns", 100e6..400e6);
}

#[test]
#[ignore = "long unless optimised"]
fn forwarded_batches_depose_no_leader_and_bypass_no_relay() {
    let lines = "cluster.replicas = 5\ncluster.entry = 'forward'\nnetwork.nic = '25Mbit'\nload.arrival = 'closed'";
    let set = ["clients=8", "payload=95% 1KiB + 5% 32KiB", "delay=10ms", "duration=6s"];
    assert_eq!(SimulatedRun::of_protocols(lines, &set).elections(), 0);
    let set = ["relays=tree:2", "clients=3", "outstanding=256", "payload=4KiB", "machine=kv", "duration=6s"];
    SimulatedRun::of_protocols(lines, &set).has("/routing/reroutes", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn the_backlog_of_one_core_starves_no_other_on_their_link() {
    let lines = "cluster.groups = 8\ncluster.cores = 3\nload = { rate = 720, payload = '4KiB' }\nrun.duration = '10s'
        faults = [{ at = '1s', kind = 'power-off', target = 'follower', for = '2s' }]";
    let ran = SimulatedRun::of_protocols(lines, &["delay=250us", "bandwidth=4MB", "election_timeout=200ms"]);
    ran.has("/faults/0/catch_up_ns", 0.5e9..4e9);
}

#[test]
fn no_server_leads_two_groups_while_another_leads_none() {
    let ran = SimulatedRun::of_cluster("", &["replicas=5", "groups=4", "cores=2", "rate=100"]);
    assert_eq!(ran.lines()[0]["leaders"]["start"], serde_json::json!([1, 1, 1, 1, 0]));
}

#[test]
#[ignore = "long unless optimised"]
fn planned_reads_share_batches_where_frames_are_dear() {
    let lines = "load = { ycsb = 'workloada recordcount=200', rate = 5400 }\nreads.mode = 'index'\nrun.duration = '3s'";
    let set = ["delay=2ms", "nic=100Mbit", "frame=100us", "kib=50us", "disk_bandwidth=4MB"];
    let ran = SimulatedRun::of_protocols(lines, &set);
    ran.has("/response_ns/p99", 4e6..100e6);
}

#[test]
#[ignore = "long unless optimised"]
fn batches_that_waited_for_a_missing_one_leave_in_several_turns() {
    let lines =
        "cluster.replicas = 5\ncluster.groups = 16\ncluster.machine = 'kv'\nreads.mode = 'index'\nrun.seed = 20171
        load = { arrival = 'closed', payload = '16KiB', keys = 'uniform:200' }";
    let set = ["protocol=multipaxos", "window=64", "nic=50Mbit", "turn=20us", "kib=50us", "warmup=7s", "duration=28s"];
    let ran = SimulatedRun::of_protocols(lines, &set);
    assert_eq!(warning(&ran.lines()[0], "leader_changed"), None);
}

#[test]
#[ignore = "long unless optimised"]
fn clients_that_fill_the_leaders_nics_are_a_bottleneck_although_the_window_is_full() {
    let lines = "cluster.cores = 2\nbatch = { commands = 16, window = 8 }\nrun.seed = 33108
        load = { rate = 1408, clients = 8, in_flight_limit = 262144, payload = '16KiB' }";
    let set = ["protocol=multipaxos", "nic=100Mbit", "loss=0.0001", "warmup=1s", "duration=15s"];
    assert_eq!(SimulatedRun::of_protocols(lines, &set).lines()[0]["limit"]["resource"], "card");
}

#[test]
#[ignore = "long unless optimised"]
fn a_catch_up_that_is_dear_to_send_holds_up_no_heartbeat() {
    let lines = "load = { rate = 340, payload = '8KiB' }\nrun.duration = '10s'
        faults = [{ at = '1s', kind = 'isolate', target = 'follower', for = '3s' }]";
    let ran = SimulatedRun::of_protocols(lines, &["kib=100us", "election_timeout=200ms"]);
    assert_eq!(ran.elections(), 0);
}

#[test]
#[ignore = "long unless optimised"]
fn followers_apply_at_the_same_time_as_their_leader_although_frames_are_dear() {
    let lines =
        "cluster.replicas = 5\nbatch.commands = 256\nload = { arrival = 'closed', outstanding = 64, payload = '8KiB' }";
    SimulatedRun::of_protocols(lines, &["frame=100us", "command=1ms"]).has("/completed_per_s", 800.0..1000.0);
}

#[test]
fn a_lost_packet_of_one_client_is_no_outage_of_all_groups() {
    let lines =
        "cluster.leader = 0\ncluster.groups = 8\nload = { rate = 47, payload = '4KiB', clients = 8 }\nrun.seed = 36875
        faults = [{ at = '1s', kind = 'isolate', target = 'follower', for = '0.5s' }]";
    let set = ["protocol=raft", "delay=500us", "client_loss=0.001", "nic=25Mbit", "warmup=500ms", "duration=6700ms"];
    SimulatedRun::of_protocols(lines, &set).has("/faults/0/throughput_back_ns", 0.0..1.0);
}

#[test]
fn waits_behind_large_values_are_no_outage_of_an_earlier_fault() {
    let lines = "batch.bytes = '32KiB'\nload = { rate = 169, payload = '95% 1KiB + 5% 32KiB' }\nrun.seed = 39869
        faults = [{ at = '1s', kind = 'isolate', target = 'follower', for = '1s' }]";
    let set = ["protocol=raft", "delay=10ms", "nic=25Mbit", "disk_bandwidth=4MB", "warmup=500ms", "duration=7300ms"];
    SimulatedRun::of_protocols(lines, &set).has("/faults/0/throughput_back_ns", 0.0..1.0);
}

#[test]
fn a_few_large_values_at_the_end_of_a_short_run_are_no_overload() {
    let lines = "cost = { turn = '10us', sync = 'p50 1ms, p99 8ms' }\nrun.seed = 48113
        load = { rate = 208, payload = '95% 1KiB + 5% 32KiB' }";
    let set = ["protocol=zab", "replicas=5", "election_timeout=200ms", "delay=500us", "nic=25Mbit", "warmup=1s"];
    let ran = SimulatedRun::of_protocols(lines, &[&set[..], &["duration=3s"]].concat());
    ran.has("/completed_per_s", 190.0..195.0);
    assert_eq!(warning(&ran.lines()[0], "overloaded"), None);
}

#[test]
#[ignore = "long unless optimised"]
fn the_writes_of_all_groups_fill_the_link_to_a_clients_entry() {
    let lines = "cluster.machine = 'kv'\nreads.mode = 'index'\nnetwork.bandwidth = '4MB'
        load = { rate = 1_600, payload = '8KiB', reads = 0.5, keys = 'uniform:50' }";
    for entry in ["entry=forward", "entry=redirect"] {
        let ran = SimulatedRun::of_protocols(lines, &["protocol=raft", "replicas=5", "groups=5", "duration=1s", entry]);
        let evidence = ran.lines()[0]["limit"]["evidence"].to_string();
        assert!(evidence.contains("from client 0 to replica 4"), "{entry}: {evidence}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn waits_behind_large_values_after_a_fault_do_not_prolong_its_recovery() {
    let lines = "cluster.machine = 'kv'\nbatch.formed_by = 'leader'\ncost.sync = '5ms'\nrun.seed = 60028
        load = { rate = 61, payload = '95% 1KiB + 5% 32KiB', reads = 0.5, keys = 'zipf:200:0.9' }
        faults = [{ at = '1s', kind = 'power-off', target = 'follower', for = '1s' }]";
    let set = ["protocol=raft", "replicas=7", "nic=50Mbit", "warmup=500ms", "duration=6400ms", "repetitions=16"];
    SimulatedRun::of_protocols(lines, &set).has("/faults/0/throughput_back_ns", 0.0..1.5e9);
}

#[test]
#[ignore = "long unless optimised"]
fn a_retry_storm_of_read_modify_writes_after_a_fault_names_the_setting() {
    let lines = "cluster.machine = 'kv'\nload = { rate = 700, payload = '2KiB', rmw = 0.3, keys = 'uniform:100' }
        faults = [{ at = '1s', kind = 'pause', target = [0, 1], for = '2s' }]";
    let set = ["protocol=raft", "nic=50Mbit", "duration=12s"];
    let storm = SimulatedRun::of_protocols(lines, &set);
    assert!(warning(&storm.lines()[0], "hot_key").is_some_and(|text| text.contains("load.on_conflict")));

    let advised = SimulatedRun::of_protocols(lines, &[&set[..], &["on_conflict=fail"]].concat());
    advised.has("/errors", 0.0..1.0);
}

#[test]
fn cores_that_lead_no_group_add_nothing_to_the_load_of_a_link() {
    let lines = "network.bandwidth = '4MB'\nload = { rate = 2_500, payload = '8KiB' }";
    let set = ["protocol=raft", "replicas=5", "groups=5", "cores=3", "nic=100Mbit", "duration=1s"];
    assert_eq!(SimulatedRun::of_protocols(lines, &set).lines()[0]["limit"]["name"], "a leader's NIC");
}

#[test]
fn a_window_that_is_full_because_commits_wait_at_a_nic_is_not_the_bottleneck() {
    let lines = "load = { rate = 1_400, payload = '8KiB', clients = 3 }";
    let set = ["protocol=raft", "groups=8", "window=8", "delay=250us", "nic=50Mbit", "warmup=1s", "duration=3s"];
    assert_eq!(SimulatedRun::of_protocols(lines, &set).lines()[0]["limit"]["name"], "a leader's NIC");
}

#[test]
#[ignore = "long unless optimised"]
fn a_cpu_that_is_busy_with_frames_which_wait_for_a_nic_is_not_the_bottleneck() {
    let lines = "cost = { frame = '100us', kib = '25us' }\nbatch = { commands = 256, formed_by = 'leader' }
        load = { rate = 920, payload = '16KiB', clients = 3 }";
    let set = ["protocol=zab", "replicas=5", "groups=16", "delay=2ms", "nic=100Mbit", "warmup=1s", "duration=15s"];
    assert_eq!(SimulatedRun::of_protocols(lines, &set).lines()[0]["limit"]["name"], "a leader's NIC");
}

/// Three leaders, each of whose NICs receives the requests of its clients and the batches of two other groups.
const FULL_NICS: &str =
    "cluster.groups = 3\nbatch.commands = 1\nload = { rate = 5_000, payload = '4KiB', clients = 3 }";

#[test]
#[ignore = "long unless optimised"]
fn an_overload_counts_although_the_cluster_speeds_up_once_the_load_ends() {
    let set = ["protocol=raft", "window=64", "nic=100Mbit", "delay=1ms", "warmup=500ms", "duration=2s"];
    let ran = SimulatedRun::of_protocols(FULL_NICS, &set);
    ran.has("/errors", 0.0..1.0);
    assert!(warning(&ran.lines()[0], "overloaded").is_some());
}

#[test]
#[ignore = "long unless optimised"]
fn a_window_is_not_the_bottleneck_if_groups_share_a_full_nic() {
    let set = ["protocol=raft", "window=8", "nic=100Mbit", "delay=1ms", "warmup=500ms", "duration=2s"];
    assert_eq!(SimulatedRun::of_protocols(FULL_NICS, &set).lines()[0]["limit"]["name"], "a leader's NIC");
}

#[test]
fn a_window_that_waits_for_two_syncs_comes_before_a_nic_with_room() {
    let lines = "batch = { commands = 1, window = 48 }\ncost.sync = '20ms'\nload = { rate = 2_500, payload = '4KiB' }";
    let ran = SimulatedRun::of_protocols(lines, &["protocol=raft", "nic=100Mbit", "delay=1ms", "duration=2s"]);
    ran.has("/completed_per_s", 1180.0..1220.0);
    assert_eq!(ran.lines()[0]["limit"]["name"], "batch.window");
}

#[test]
#[ignore = "long unless optimised"]
fn a_client_at_its_limit_in_flight_does_not_pace_its_batches_as_well() {
    let lines =
        "network.nic = '100Mbit'\ncost.sync = '1ms'\nload = { rate = 8_000, payload = '1KiB', in_flight_limit = 20 }";
    for warmup in ["warmup=500ms", "warmup=2s"] {
        let ran = SimulatedRun::of_protocols(lines, &[warmup, "duration=2s"]);
        // One batch of 20 commands is in flight at a time, and its response takes 6 ms.
        ran.has("/completed_per_s", 3_300.0..3_400.0);
        assert!(ran.lines().iter().all(|line| line["limit"]["name"] == "load.in_flight_limit"));
    }
}

#[test]
#[ignore = "long unless optimised"]
fn throughput_is_not_back_while_one_group_in_five_is_down() {
    let lines =
        "cluster.replicas = 5\ncluster.groups = 5\ncost.sync = '5ms'\nstorage.blocking = true\nbatch.commands = 8
        load = { rate = 1_000, payload = '1KiB', clients = 5 }
        faults = [{ at = '1s', kind = 'isolate', target = 'leader', for = '1s' }]";
    let ran = SimulatedRun::of_protocols(lines, &["relays=thrifty", "nic=20Mbit", "delay=250us", "duration=3s"]);
    // The election takes one to two timeouts of 300 ms, less the time since the last heartbeat.
    ran.has("/faults/0/throughput_back_ns", 250e6..750e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_replica_that_leads_all_groups_is_told_to_share_them() {
    let lines =
        "cluster.replicas = 5\ncluster.groups = 5\nload = { arrival = 'closed', payload = '4KiB', clients = 5 }\n";
    for (leader, remedy) in [
        (
            "0",
            "Use a faster NIC (network.nic), or set cluster.leader to \"auto\", or set cluster.relays, or lower load.payload",
        ),
        ("'auto'", "Use a faster NIC (network.nic), or lower load.payload"),
    ] {
        for line in run(&format!("{lines}cluster.leader = {leader}")).lines() {
            assert_eq!(line["limit"]["remedy"], remedy);
        }
    }
}
