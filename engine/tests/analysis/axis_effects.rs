//! The effect of each axis, and the values and names by which an answer shows it.

use serde_json::json;

use super::best::{FAILOVER, findings};
use crate::support::simulated_run::{FOLLOWERS_DIE, LEADER_DIES, SimulatedRun};

#[test]
#[ignore = "long unless optimised"]
fn a_queue_that_grows_slowly_is_an_overload_under_an_slo_too() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = [3, 7] }
        network.nic = '100Mbit'
        load = { rate = 1000, payload = '2KiB', arrival = 'constant' }
        run = { warmup = '100ms', duration = '3s' }
        question.slo = 'p99<10ms'";
    let axis = findings(config, &[])["what_matters"][0].take();
    assert_eq!(axis["largest"]["failing"], json!([{"names": ["7"], "doubt": "overloaded"}]));
}

#[test]
fn axes_are_judged_by_the_metric_that_keeps_every_setting_from_the_slo() {
    let config = format!("{FAILOVER}question = {{ metrics = ['p50', 'downtime'], slo = 'downtime<100ms' }}");
    let found = findings(&config, &["election_timeout=150ms,400ms"]);
    assert_eq!(found["what_matters"][0]["largest"]["metric"], "no-service");
}

#[test]
fn a_rate_far_beyond_a_disk_gives_only_a_lower_bound() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost = { sync = '1ms', disk_bandwidth = '2MB' }
        load = { rate = [100, 1000], payload = '4KiB' }
        run = { warmup = '100ms', duration = '3s' }";
    let found = findings(config, &[]);
    let max = found["metrics"].as_array().expect("metrics").iter().find(|it| it["metric"] == "max-throughput");
    assert_eq!(max.expect("a max throughput")["rows"][0]["values"][0]["is_lower_bound"], true);
}

#[test]
fn a_sweep_of_linger_shows_the_cpu_time_that_it_saves() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        batch.linger = ['0s', '5ms']
        load.rate = 2_000
        run.duration = '1s'";
    let cpu = findings(config, &[])["metrics"][2].take();
    let values = &cpu["rows"][0]["values"];
    assert_eq!(cpu["metric"], "cpu");
    assert!(values[0]["value"].as_f64() > values[1]["value"].as_f64());
}

#[test]
#[ignore = "long unless optimised"]
fn a_cliff_counts_however_much_its_repetitions_vary() {
    const CONFIG: &str = "name = 'x'
        cluster.transport = 'sim'
        load.rate = 1000
        network = { delay = '1ms', loss = [0, 0.01, 0.05] }
        run = { warmup = '100ms', duration = '1s', repetitions = 4 }
        question.metrics = ['p99']";
    SimulatedRun::of(CONFIG, &[]).spans("loss", ["0", "0.05"], 10.0..f64::MAX);
}

#[test]
#[ignore = "long unless optimised"]
fn one_election_decides_only_differences_beyond_the_range_of_its_timeout() {
    let ran =
        SimulatedRun::of_cluster(LEADER_DIES, &["rate=200,1000", "election_timeout=150ms,600ms", "metrics=downtime"]);
    ran.spans("election_timeout", ["150ms", "600ms"], 2.0..8.0);
    assert_eq!(ran.largest("rate")["verdict"], "too_noisy");
}

#[test]
#[ignore = "long unless optimised"]
fn a_downtime_says_if_reads_went_on() {
    let set = ["machine=kv", "reads=0.9", "mode=log,stale", "replicas=3", "rate=500", "metrics=downtime"];
    let ran = SimulatedRun::of_cluster(FOLLOWERS_DIE, &set);
    let values = &ran.document["findings"]["metrics"][0]["rows"][0]["values"];
    assert!(values[0]["extent"].is_null() && values[1]["extent"] == "writes", "{values}");
}

#[test]
fn a_name_of_several_keys_compares_the_one_that_varies() {
    const CONFIG: &str = "name = 'x'
        cluster = { protocol = 'crdt', nodes = 4, transport = 'sim' }
        crdt = { sync = ['state', 'delta'], topology = ['ring', 'full'] }
        replication = { updates = 10, trials = 2 }
        question = { metrics = ['bytes-per-update'], by = ['sync', 'topology'] }";
    let ran = SimulatedRun::of(CONFIG, &[]);
    assert_eq!(ran.document["findings"]["metrics"][0]["by"][0], "crdt_sync");
    assert_eq!(ran.cells().len(), 4);
}

#[test]
fn a_store_that_merges_is_not_equal_to_consensus() {
    let set = ["protocol=raft,crdt-store", "machine=kv", "rate=50", "duration=200ms"];
    let ran = SimulatedRun::of_cluster("", &set);
    ran.says("Not equal: consistency=strong at protocol=raft; consistency=eventual at protocol=crdt-store");
}

#[test]
fn a_nic_is_named_in_bits_per_second() {
    let ran = SimulatedRun::of_cluster("", &["rate=100", "duration=200ms", "payload=4KiB", "nic=100Mbit,1250MB"]);
    ran.says("with 100Mbit than with 10Gbit");
}

#[test]
#[ignore = "long unless optimised"]
fn a_condition_has_an_effect_and_never_wins() {
    let delays = SimulatedRun::of_cluster("", &["delay=1ms,2ms,5ms", "rate=100", "duration=500ms", "repetitions=4"]);
    delays.spans("delay", ["1ms", "5ms"], 4.7..4.9);
    let nodes = SimulatedRun::bundled("gossip-scale", &["nodes=[100,1000,10_000]", "trials=30"]);
    nodes.spans("nodes", ["100", "10,000"], 1.7..2.1);
    for (ran, metric) in [(delays, "p50: "), (nodes, "Rounds: ")] {
        assert!(ran.best().is_null(), "{}", ran.best());
        ran.begins("What matters: ");
        ran.says(metric);
    }
}
