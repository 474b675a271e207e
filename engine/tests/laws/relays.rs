//! Small configs in which relays meet other features.

use super::known::run;
use super::run::warning;
use crate::support::simulated_run::SimulatedRun;

#[test]
#[ignore = "long unless optimised"]
fn a_paused_leader_with_relays_costs_one_election() {
    let ran = run("cluster.replicas = 7\ncluster.relays = 'tree:2'\nload = { rate = 850, payload = '4KiB' }
        faults = [{ at = '1s', kind = 'pause', for = '1s' }]");
    ran.has("/faults/0/gap_ns", 250e6..650e6);
    ran.has("/completed_per_s", 800.0..900.0);
    assert_eq!(ran.elections(), 1);
}

#[test]
#[ignore = "long"]
fn rotating_groups_of_unequal_size_carry_what_a_tree_does() {
    let ran = run("cluster.replicas = 6\ncluster.relays = ['rotating:2', 'tree:2']\nrun.duration = '20s'
        load = { arrival = 'closed', payload = '1KiB' }");
    ran.has("/completed_per_s", 5500.0..5900.0);
    ran.has("/routing/reroutes", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn nothing_is_resent_while_responses_wait_for_a_follower_that_forwards() {
    let ran = run("cluster.replicas = 9\ncluster.entry = 'forward'\ncluster.relays = 'tree:3'\nrun.duration = '10s'
        load = { arrival = 'closed', payload = '16KiB', clients = 3 }");
    ran.has("/resent", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_follower_rejoins_the_routes_of_many_groups_only_once() {
    let ran = run("cluster.replicas = 5\ncluster.leader = 0\ncluster.groups = 16\ncluster.relays = 'tree:3'
        run.duration = '5s'
        load = { rate = 164, payload = '16KiB', clients = 2 }
        faults = [{ at = '1s', kind = 'kill', target = 'follower', for = '1s' }]");
    ran.has("/routing/reroutes", 16.0..17.0);
    ran.has("/faults/0/catch_up_ns", 0.6e9..1.6e9);
}

#[test]
#[ignore = "long unless optimised"]
fn a_follower_is_not_bypassed_while_it_syncs_what_it_has_missed() {
    let lines =
        "cluster.relays = 'chain'\nstorage.blocking = true\nload = { rate = 538, payload = '95% 1KiB + 5% 32KiB' }
        faults = [{ at = '1s', kind = 'isolate', target = 'follower', for = '1s' }]";
    let set = ["delay=250us", "nic=25Mbit", "disk_bandwidth=4MB", "duration=6s", "repetitions=3"];
    SimulatedRun::of_protocols(lines, &set).has("/faults/0/catch_up_ns", 0.8e9..2.5e9);
}

#[test]
#[ignore = "long unless optimised"]
fn responses_to_reads_bypass_no_relay() {
    let lines = "cluster.replicas = 7\ncluster.machine = 'kv'\ncluster.relays = 'thrifty'\nreads.mode = 'stale'
        load = { arrival = 'closed', outstanding = 256, clients = 8, payload = '4KiB', reads = 0.5, keys = 'uniform:200' }";
    let set = ["delay=500us", "jitter=1ms", "nic=25Mbit", "duration=8s", "repetitions=3"];
    SimulatedRun::of_protocols(lines, &set).has("/routing/reroutes", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_restarted_follower_relays_again_although_the_routes_are_overloaded_without_it() {
    let lines =
        "cluster.replicas = 7\ncluster.relays = 'rotating:3'\nload = { rate = 340, payload = '16KiB', clients = 8 }
        run.seed = 35173\nfaults = [{ at = '1s', kind = 'power-off', for = '0.5s' }]";
    let set = ["protocol=multipaxos", "delay=2ms", "send_buffer=2MiB", "sync=1ms", "bandwidth=4MB"];
    let ran =
        SimulatedRun::of_protocols(lines, &[&set[..], &["warmup=500ms", "duration=8s", "repetitions=4"]].concat());
    ran.has("/faults/0/throughput_back_ns", 0.5e9..7e9);
}

#[test]
#[ignore = "long unless optimised"]
fn a_link_of_a_chain_is_no_bottleneck_behind_full_nics() {
    let lines = "cluster.replicas = 7\ncluster.groups = 8\ncluster.relays = 'chain'
        load = { rate = 1378, payload = '16KiB', clients = 3 }";
    let set = ["protocol=raft", "delay=2ms", "nic=100Mbit", "bandwidth=20MB", "duration=6s"];
    assert_eq!(SimulatedRun::of_protocols(lines, &set).lines()[0]["limit"]["resource"], "card");
}

#[test]
#[ignore = "long unless optimised"]
fn a_replica_that_seems_close_during_a_stall_of_the_cluster_has_not_caught_up() {
    let lines =
        "cluster.replicas = 9\ncluster.relays = 'chain'\nload = { rate = 128, payload = '16KiB' }\nrun.seed = 37142
        faults = [{ at = '1s', kind = 'power-off', target = 'follower', for = '0.5s' }]";
    let set = ["election_timeout=1s", "reorder=0.001", "sync=1ms", "disk_bandwidth=4MB", "warmup=500ms", "duration=5s"];
    SimulatedRun::of_protocols(lines, &set).has("/faults/0/catch_up_ns", 0.4e9..0.8e9);
}

#[test]
#[ignore = "long unless optimised"]
fn reports_that_wait_behind_forwarded_batches_cause_no_reroute() {
    let lines = "cluster.replicas = 9\ncluster.entry = 'forward'\ncluster.relays = 'rotating:2'\nbatch.commands = 1
        load = { arrival = 'closed', payload = '16KiB', clients = 3 }";
    let ran = SimulatedRun::of_protocols(lines, &["delay=10ms", "nic=50Mbit", "warmup=10s", "duration=20s"]);
    ran.has("/completed_per_s", 165.0..190.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_stall_after_a_burst_of_losses_names_the_bursts_and_not_an_idle_nic() {
    let lines = "cluster.relays = 'rotating:3'\nbatch.commands = 256\nload = { rate = 499, payload = '8KiB' }
        network = { delay = '250us', client_loss = 0.001, loss_burst = 4, nic = '100Mbit' }\nrun.seed = 37396";
    let ran = SimulatedRun::of_protocols(lines, &["protocol=raft", "warmup=1s", "duration=3s"]);
    assert_eq!(ran.lines()[0]["limit"]["remedy"], "Use a more reliable link (network.loss_burst)");
}

#[test]
fn writes_fill_the_link_to_the_leader_although_stale_reads_may_go_anywhere() {
    let lines = "cluster.machine = 'kv'\ncluster.relays = 'rotating:2'\nreads.mode = 'stale'
        network.bandwidth = '4MB'\nload = { rate = 486, payload = '16KiB' }";
    let ran = SimulatedRun::of_protocols(lines, &["protocol=raft", "replicas=7", "duration=1s"]);
    assert_eq!(ran.lines()[0]["limit"]["name"], "a client's link");
}

#[test]
#[ignore = "long unless optimised"]
fn a_restarted_replica_joins_the_routes_only_over_its_new_connections() {
    let lines = "cluster.machine = 'kv'\ncluster.relays = 'thrifty'\ncost = { slot = '200us', command = '1ms' }
        load = { rate = 286, clients = 8, payload = '8KiB', reads = 0.2, keys = 'zipf:200:0.9' }\nrun.seed = 47014
        faults = [{ at = '1s', kind = 'kill', target = 'follower', for = '0.5s' }]";
    let set = ["protocol=raft", "groups=16", "delay=10ms", "loss=0.0001", "warmup=500ms", "duration=12800ms"];
    SimulatedRun::of_protocols(lines, &set).has("/faults/0/catch_up_ns", 0.5e9..1.5e9);
}

#[test]
#[ignore = "long unless optimised"]
fn a_burst_at_the_end_of_a_short_run_over_long_routes_is_no_overload() {
    let lines = "cluster.relays = 'rotating:2'\nload = { rate = 190, payload = '16KiB' }\nrun.seed = 52105";
    let set = ["protocol=raft", "replicas=9", "cores=3", "delay=250us", "nic=50Mbit", "warmup=1s", "duration=3s"];
    let ran = SimulatedRun::of_protocols(lines, &set);
    ran.has("/completed_per_s", 180.0..185.0);
    assert_eq!(warning(&ran.lines()[0], "overloaded"), None);
}

#[test]
fn the_only_relay_of_a_larger_rotating_group_fills_its_links() {
    let lines = "cluster.relays = 'rotating:3'\nload = { rate = 970, payload = '8KiB', clients = 2 }";
    let set = ["protocol=raft", "replicas=5", "window=64", "delay=500us", "bandwidth=4MB", "warmup=1s", "duration=3s"];
    let ran = SimulatedRun::of_protocols(lines, &set);
    ran.has("/completed_per_s", 470.0..490.0);
    assert_eq!(ran.lines()[0]["limit"]["name"], "a link between replicas");
}

#[test]
#[ignore = "long unless optimised"]
fn the_burst_of_one_peer_does_not_hide_the_reports_of_another() {
    let lines = "cluster.relays = 'chain'\nbatch.formed_by = 'leader'\ncost = { kib = '50us', disk_bandwidth = '4MB' }
        load = { arrival = 'closed', payload = '8KiB' }";
    let set = ["groups=3", "election_timeout=200ms", "warmup=1s", "duration=3s"];
    SimulatedRun::of_protocols(lines, &set).has("/routing/reroutes", 0.0..1.0);

    // In the third repetition, a sync frees so much of a leader's window that one turn cannot send it all.
    let sharded = ["protocol=zab", "replicas=4", "copies=3", "jitter=1ms", "seed=72185", "repetitions=3"];
    SimulatedRun::of_protocols(lines, &[&set[..], &sharded].concat()).has("/routing/reroutes", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn followers_that_fall_out_of_the_routes_put_a_point_in_doubt() {
    let lines = "cluster.relays = 'tree:3'\ncluster.snapshot_slots = 500\nnetwork.bandwidth = '10MB'
        load = { arrival = 'closed', outstanding = 64, payload = '16KiB' }";
    let set = ["protocol=zab", "replicas=7", "groups=3", "cores=2", "seed=77222", "warmup=5s", "duration=10s"];
    let with = |window| SimulatedRun::of_protocols(lines, &[&set[..], &[window]].concat());
    assert!(warning(&with("window=8").lines()[0], "partly_relayed").is_some());

    // Two groups share the link from replica 1 to replica 4, so each of the three carries 5 MB/s.
    let advised = with("window=4096");
    advised.has("/completed_per_s", 870.0..930.0);
    assert_eq!(warning(&advised.lines()[0], "partly_relayed"), None);
}

#[test]
#[ignore = "long unless optimised"]
fn batches_leave_room_on_a_link_for_the_commits_of_zab() {
    let lines = "cluster.relays = 'tree:3'\nnetwork = { delay = '250us', bandwidth = '4MB' }
        load = { rate = 5_200, ycsb = 'workloada recordcount=200' }
        faults = [{ at = '1s', kind = 'pause', target = 'follower', for = '1s' }]";
    let ran = SimulatedRun::of_protocols(lines, &["replicas=4", "warmup=500ms", "duration=4s"]);
    // The paused follower's socket has taken the load, so only the frames that its bypass repeated are left to make up for.
    ran.has("/faults/0/catch_up_ns", 0.0..200e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_closed_loop_waits_for_the_last_responses_of_its_slowest_group() {
    let lines = "cluster.machine = 'kv'\ncluster.relays = 'tree:2'\ncluster.election_timeout = '1s'\ncost.sync = '5ms'
        reads = { mode = 'index', followers = true }\nnetwork = { delay = '500us', nic = '25Mbit' }
        load = { arrival = 'closed', clients = 3, reads = 0.2, keys = 'zipf:200:0.9', payload = '8KiB' }";
    let set = ["protocol=zab", "replicas=7", "groups=3", "window=8", "seed=81465", "warmup=6.2s", "duration=24.8s"];
    SimulatedRun::of_protocols(lines, &set).has("/errors", 0.0..1.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_short_fault_does_not_explain_followers_that_stay_out_of_the_routes() {
    let lines = "cluster.relays = 'tree:3'\nnetwork.bandwidth = '10MB'
        load = { arrival = 'closed', outstanding = 64, payload = '16KiB' }
        faults = [{ at = '1s', kind = 'pause', target = 'follower', for = '200ms' }]";
    let set = ["protocol=zab", "replicas=7", "groups=3", "cores=2", "window=8", "warmup=5s", "duration=15s"];
    assert!(warning(&SimulatedRun::of_protocols(lines, &set).lines()[0], "partly_relayed").is_some());
}

#[test]
#[ignore = "long unless optimised"]
fn a_broken_link_explains_direct_copies_until_its_ends_relay_again() {
    let lines = "cluster.relays = 'chain'\ncluster.election_timeout = '1s'\nload.rate = 100
        faults = [{ at = '1s', kind = 'cut', from = 1, to = 2, for = '500ms' }]";
    for duration in ["duration=5s", "duration=9s"] {
        let ran = SimulatedRun::of_protocols(lines, &[duration]);
        ran.has("/routing/reroutes", 2.0..3.0);
        assert!(ran.lines().iter().all(|line| warning(line, "partly_relayed").is_none()));
    }
}

#[test]
#[ignore = "long unless optimised"]
fn an_acceptor_that_has_caught_up_gets_accepts_again() {
    let lines = "cluster.relays = 'tree:2'\nbatch.window = 4\nload.rate = 1_000
        faults = [{ at = '500ms', kind = 'isolate', target = 'follower', for = '60ms' }]";
    let ran = SimulatedRun::of_protocols(lines, &["protocol=multipaxos", "replicas=5", "duration=3s"]);
    // Between two heartbeats, more than eight windows are decided. Relays send two of the four copies of each of 3,000 slots.
    ran.has("/routing/relayed_frames", 5_000.0..6_500.0);
}

#[test]
fn a_batch_with_many_large_values_causes_no_reroute() {
    let lines = "cluster.relays = 'chain'\nbatch.bytes = '256KiB'\nnetwork = { delay = '250us', nic = '25Mbit' }
        cost.kib = '50us'\nload = { arrival = 'closed', outstanding = 64, payload = '95% 1KiB + 5% 32KiB' }";
    let ran = SimulatedRun::of_protocols(lines, &["replicas=4", "warmup=1s", "duration=3s"]);
    ran.has("/routing/reroutes", 0.0..1.0);
}

#[test]
fn the_cpu_time_of_a_long_chain_causes_no_reroute() {
    let lines = "cluster.relays = 'chain'\nbatch.bytes = '256KiB'\nnetwork.delay = '250us'\ncost.kib = '50us'
        load = { arrival = 'closed', outstanding = 64, payload = '4KiB' }";
    // Each of the six hops takes 25 ms of CPU time, which is more than a third of the election timeout in all.
    let ran = SimulatedRun::of_protocols(lines, &["replicas=7", "warmup=1s", "duration=3s"]);
    ran.has("/routing/reroutes", 0.0..1.0);
}
