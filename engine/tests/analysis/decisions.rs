//! The statements of an answer without which a reader would decide wrongly.

use serde_json::json;

use crate::support::desk::{Desk, whole};
use crate::support::simulated_run::{FOLLOWERS_DIE, LEADER_DIES, SimulatedRun};

#[test]
#[ignore = "long unless optimised"]
fn an_slo_that_another_election_may_miss_has_a_narrow_margin() {
    let set = ["rate=500", "election_timeout=150ms,300ms", "repetitions=4", "slo=downtime<600ms"];
    let ran = SimulatedRun::of_cluster(LEADER_DIES, &set);
    ran.says("downtime<600ms is met");
    ran.says("the margin is narrow at election_timeout=300ms: downtime is ");
    assert_eq!(ran.document["findings"]["slo"]["narrow"][0]["scope"]["count"], 1);
}

#[test]
#[ignore = "long unless optimised"]
fn one_repetition_has_a_narrow_margin_only_if_an_election_decides_it() {
    let paused = |timeout: &str| {
        let fault = "faults = [{ at = '500ms', kind = 'pause', for = '400ms' }]";
        SimulatedRun::of_cluster(fault, &["rate=500", "slo=downtime<450ms", timeout])
    };
    paused("election_timeout=230ms").says("in a single repetition, and another may miss the SLO");
    paused("election_timeout=1s").never_says("narrow");
}

#[test]
#[ignore = "long unless optimised"]
fn of_the_quorums_without_stale_reads_the_fastest_is_named() {
    const CONFIG: &str = "name = 'x'
        cluster = { protocol = 'nwr', transport = 'sim', machine = 'kv' }
        quorum = { write = [1, 3], read = [1, 3] }
        network = { delay = '1ms', jitter = '1ms' }
        load = { rate = 2000, clients = 3, reads = 0.8, keys = 'uniform:2' }
        run = { warmup = '50ms', duration = '500ms' }
        question = { metrics = ['mean', 'stale-reads'], slo = 'stale-reads<=0' }";
    let desk = Desk::new(CONFIG);
    let said = desk.run(&["run", "x.toml", "--quiet", "--json"]);
    assert_eq!(said.code, Some(4), "{}", said.err);
    // Most commands are reads, so these should be the cheap ones.
    let best = &whole(&said.out)["findings"]["best"][0];
    assert!(best["metric"] == "mean" && best["at"] == json!({"write": "3", "read": "1"}), "{best}");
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
fn a_rate_with_rejected_commands_is_not_sustained_and_an_slo_says_why_it_is_missed() {
    const CONFIG: &str = "name = 'x'
        cluster.transport = 'sim'
        network.delay = '1ms'
        batch = { commands = 1, window = 2 }
        load = { rate = [500, 1500], timeout = '250ms' }
        shedding = { policy = ['none', 'queue'], max_queue = 50 }
        run = { warmup = '200ms', duration = '1s' }";
    let ran = SimulatedRun::of(CONFIG, &[]);
    assert_eq!(ran.document["findings"]["metrics"][0]["metric"], "availability");
    ran.never_says("Max throughput");
    let said = ran.desk.run(&["run", "x.toml", "--quiet", "--json", "--slo", "p99<100ms"]);
    let missed = whole(&said.out)["slo"]["missed"].clone();
    assert!(missed[0].to_string().contains("at least 250 ms at rate=1,500, policy=none"), "{missed}");
    assert!(missed[1].to_string().contains("policy=queue, but that does not count (rejected commands; "), "{missed}");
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
