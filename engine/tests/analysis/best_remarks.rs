//! The remarks on the best settings: the guarantees that they give up, the effects of a fault, and the candidates that are ruled out.

use serde_json::json;

use super::best::{FAILOVER, FLEXIBLE, findings, kinds_of_problems};
use crate::support::simulated_run::SimulatedRun;

#[test]
#[ignore = "long unless optimised"]
fn a_median_from_before_a_failover_comes_with_the_latency_after_it() {
    let found = findings(&format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill' }}]"), &[]);
    assert_eq!(found["best"][0]["at"], json!({"phase2": "2"}));
    assert_eq!(found["best"][0]["warnings"], json!(["p99 does not recover from the fault"]));
    let problem = found["problems"].as_array().expect("problems").iter().find(|it| it["kind"] == "stays_slow");
    assert!(problem.and_then(|it| it["size"].as_f64()) > Some(60e6), "the new leader is far away");

    let recovered = findings(FAILOVER, &[]);
    assert!(!kinds_of_problems(&recovered).contains(&"stays_slow"));
}

#[test]
fn a_client_timeout_that_another_election_could_outlast_has_an_alternative() {
    let best =
        findings(&format!("{FAILOVER}question.metrics = ['errors']"), &["load.timeout=590ms,1s"])["best"][0].take();
    assert_eq!(best["sacrifices"][0]["value"], "590ms");
    assert_eq!(best["alternatives"][0]["at"], json!({"client_timeout": "1s"}));
}

#[test]
fn clients_that_cannot_send_the_load_are_named_beside_the_nearest_setting() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = 9, copies = 3, groups = [9, 18] }
        network.nic = '50Mbit'
        load = { rate = 1000, payload = '8KiB', clients = 1 }
        run = { warmup = '200ms', duration = '1s' }";
    let bottleneck = findings(config, &[])["bottlenecks"][0].take();
    assert_eq!(
        [&bottleneck["bottleneck"]["resource"], &bottleneck["scope"]["count"]],
        [&json!("generator"), &json!(2)]
    );
}

#[test]
#[ignore = "long unless optimised"]
fn an_availability_of_the_whole_run_comes_with_the_share_that_a_spike_leaves() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost.command = '1ms'
        batch.commands = 1
        load.rate = 500
        shedding = { policy = 'queue', max_queue = [10, 100] }
        run = { warmup = '100ms', duration = '5s' }
        faults = [{ at = '1s', kind = 'load', factor = 4, for = '1s' }]";
    let share = findings(config, &[])["best"][0]["completed_in_fault"].as_f64().unwrap();
    assert!((0.45..0.6).contains(&share), "1,000 of 2,000 commands/s, and not {share}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_curve_that_missed_nodes_at_a_light_load_does_not_win() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'gossip', nodes = 30 }
        network = { delay = '15ms', nic = '5Mbit' }
        load = { stream = true, rate = 'auto' }
        gossip = { style = 'mesh', view_size = [3, 5, 8], payload = '2kB' }
        run = { duration = '4s', seed = 3523 }
        question.slo = 'p99<300ms'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!(best["at"], json!({"view_size": "5"}));
    assert_eq!(best["ruled_out"], json!([{"names": ["3"], "doubt": "missed nodes"}]));
}

#[test]
#[ignore = "long unless optimised"]
fn an_alternative_avoids_the_last_sacrifice_although_it_ties_with_the_best() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'nwr', machine = 'kv', replicas = 5 }
        quorum = { write = [3, 5], read = [1, 3] }
        network = { delay = '5ms', jitter = '3ms' }
        load = { rate = [400, 500], clients = 5, reads = 0.7, keys = 'uniform:20' }
        run = { warmup = '100ms', duration = '4s' }
        question.metrics = ['read-p50']";
    let alternatives = findings(config, &[])["best"][0]["alternatives"].take();
    assert_eq!([0, 1].map(|index| &alternatives[index]["at"]["read"]), ["1", "3"], "{alternatives}");
}

#[test]
fn a_sacrifice_names_the_other_setting_that_it_needs() {
    let config = format!("{FAILOVER}question.metrics = ['errors']").replace("'pause', for = '1s'", "'kill'");
    let best = findings(&config, &["load.timeout=590ms,1s", "on_disconnect=wait,elect"])["best"][0].take();
    assert_eq!(best["sacrifices"][0]["beside"], json!({"on_disconnect": "wait"}));
}

#[test]
fn election_timeouts_without_a_fault_are_judged_by_elections() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['200ms', '1s'] }
        load.rate = 100
        run = { warmup = '100ms', duration = '1s' }";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["values"][0][1]["value"]), (&json!("elections"), &json!(0.0)));
    assert_eq!(best["stable_for_ns"], 1_000_000_000);
}

#[test]
#[ignore = "long unless optimised"]
fn a_timeout_that_lost_a_healthy_leader_once_yields_to_a_longer_one_that_lost_none() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['150ms', '400ms'], heartbeat = '10ms' }
        network = { delay = '3ms', jitter = '4ms', jitter_distribution = 'pareto' }
        load.rate = 300
        run = { duration = '20s', repetitions = 5, seed = 6103 }
        faults = [{ at = '8s', kind = 'power-off' }]";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!(best["at"], json!({"election_timeout": "400ms"}));
    assert_eq!(best["ruled_out"], json!([{"names": ["150ms"], "doubt": "healthy leaders were deposed in some runs"}]));
}

#[test]
fn settings_that_violate_a_property_neither_win_nor_tie_and_are_named_first() {
    let twins = ["protocol=raft,multipaxos,tendermint", "liar=twins", "replicas=5", "clients=5", "signatures=none"];
    let ran = SimulatedRun::of_cluster(
        "question.figures = ['p50']",
        &[&twins[..], &["delay=10ms", "rate=50", "duration=1s"]].concat(),
    );
    ran.begins("Problems: Slots in which honest replicas disagree");
    assert_eq!(ran.best()["at"], json!({"protocol": "tendermint"}));
    assert_eq!(ran.best()["ruled_out"], json!([{"names": ["multipaxos", "raft"], "doubt": "violated agreement"}]));
}

#[test]
#[ignore = "long unless optimised"]
fn a_store_that_is_down_on_the_small_side_does_not_have_the_lowest_downtime() {
    let split = "faults = [{ at = '500ms', kind = 'split', target = 0, replicas = 2, for = '1s' }]";
    let set = ["protocol=nwr,crdt-store", "replicas=5", "machine=kv", "rate=500", "clients=5", "load.timeout=300ms"];
    let ran = SimulatedRun::of_cluster(split, &set);
    assert_eq!(ran.best()["at"], json!({"protocol": "crdt-store"}));
    assert_eq!(ran.largest("protocol")["failing"], json!([{"names": ["nwr"], "doubt": "down on the small side"}]));
    ran.says("* (large side), crdt-store ");
}
