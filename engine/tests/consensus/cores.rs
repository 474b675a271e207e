//! Replicas with several cores: each core adds CPU time, and all share one NIC, one disk, their links and their faults.

use std::ops::Range;

use serde_json::Value as Json;

use crate::support::simulated_run::SimulatedRun;

/// A closed loop that saturates three replicas with up to four cores.
const SATURATED: &str = "name = 'cores'
    cluster = { transport = 'sim', cores = [1, 2, 4] }
    batch.commands = 8
    load = { arrival = 'closed', outstanding = 2048, clients = 4, payload = '1KiB' }
    run = { warmup = '200ms', duration = '1s' }
";

/// A light open loop on three replicas with two cores.
const LIGHT: &str = "name = 'cores'
    cluster = { transport = 'sim', cores = 2 }
    load = { rate = 1000, clients = 3 }
    run = { warmup = '100ms', duration = '2500ms' }
";

/// Checks that each point has about the throughput that one shared resource allows, and names that resource.
#[track_caller]
fn assert_shared(ran: &SimulatedRun, resource: &str, per_s: Range<f64>) {
    for line in ran.lines() {
        let throughput = line["completed_per_s"].as_f64().expect("a number");
        assert!(per_s.contains(&throughput), "{throughput} with {} cores", line["axes"]["cores"]);
        assert_eq!(line["limit"]["resource"], resource, "{}", line["limit"]);
    }
}

fn in_order(ran: &SimulatedRun) -> Vec<Json> {
    let mut lines = ran.lines();
    lines.sort_by_key(|line| line["axes"]["cores"].as_u64());
    lines
}

#[test]
#[ignore = "long unless optimised"]
fn throughput_grows_with_the_cores_if_the_cpu_is_the_bottleneck() {
    for (line, cores) in
        in_order(&SimulatedRun::of(SATURATED, &["cost.command=200us", "duration=4s"])).iter().zip([1, 2, 4])
    {
        let per_core = line["completed_per_s"].as_f64().expect("a number") / f64::from(cores);
        assert!((4750.0..5100.0).contains(&per_core), "{per_core} with {cores} cores");
        assert_eq!(line["chosen"]["groups"], 3 * cores);
        assert_eq!(line["limit"]["resource"], "cpu");
        assert!(line["limit"]["remedy"].as_str().is_some_and(|it| it.contains("cluster.cores")), "{}", line["limit"]);
    }
}

/// A replica receives each value once: 12.5 MB/s hold 11,300 values of 1 KiB with their headers.
#[test]
#[ignore = "long unless optimised"]
fn the_cores_of_a_replica_share_its_nic() {
    assert_shared(&SimulatedRun::of(SATURATED, &["nic=100Mbit", "duration=3s"]), "card", 10_300.0..11_500.0);
}

#[test]
#[ignore = "long unless optimised"]
fn the_cores_of_a_replica_share_the_bandwidth_of_its_disk() {
    assert_shared(&SimulatedRun::of(SATURATED, &["disk_bandwidth=10MB", "duration=4s"]), "disk", 8_900.0..10_200.0);
}

/// Each of three leaders sends a third of the values over its link to a follower.
#[test]
#[ignore = "long unless optimised"]
fn the_cores_of_two_replicas_share_the_link_between_them() {
    let config = format!("{SATURATED}links = [{{ from = 'replicas', to = 'replicas', bandwidth = '4MB' }}]");
    assert_shared(&SimulatedRun::of(&config, &["duration=3s"]), "link", 10_500.0..11_700.0);
}

#[test]
fn a_load_that_is_left_open_does_not_flood_a_narrow_nic() {
    let ran = SimulatedRun::of(SATURATED, &["nic=100Mbit", "outstanding=auto", "commands=64", "cores=1,8"]);
    assert_shared(&ran, "card", 10_300.0..11_700.0);
}

#[test]
#[ignore = "long unless optimised"]
fn the_advice_names_the_cores_only_where_more_would_help() {
    let remedy = |set: &[&str]| {
        let ran = SimulatedRun::of(SATURATED, &[&["cost.command=200us", "cores=3", "outstanding=256"], set].concat());
        let remedy = ran.lines()[0]["limit"]["remedy"].to_string();
        ["cluster.cores", "cluster.groups"].map(|key| remedy.contains(key))
    };
    assert_eq!(
        [remedy(&[]), remedy(&["groups=3"]), remedy(&["groups=6"])],
        [[true, false], [true, true], [true, false]]
    );
    assert_eq!(remedy(&["machine=kv", "keys=hotspot:1000:0.001:0.99"]), [false, false], "a hot key stays on one core");
}

#[test]
#[ignore = "long unless optimised"]
fn replicas_catch_up_after_their_links_have_lost_packets() {
    let config = format!("{LIGHT}faults = [{{ at = '200ms', kind = 'loss', loss = 0.1, for = '500ms' }}]");
    SimulatedRun::of(&config, &["cores=1,2"]).has("/faults/0/catch_up_ns", 0.0..1.5e9);
}

#[test]
#[ignore = "long unless optimised"]
fn a_fault_hits_every_core_of_its_replica() {
    for kind in ["kill", "pause", "power-off", "isolate"] {
        let config = format!("{LIGHT}faults = [{{ at = '500ms', kind = '{kind}', target = 1 }}]");
        let config = if kind == "pause" { config.replace("target = 1", "target = 1, for = '2s'") } else { config };
        let line = SimulatedRun::of(&config, &[]).lines().remove(0);
        let fault = &line["faults"][0];
        assert_eq!((&fault["target"], &line["errors"]), (&1.into(), &0.into()), "{kind}: {fault}");
        // Each of its two cores led a group, and both have a new leader.
        assert!(line["elections"]["won"].as_u64() >= Some(2), "{kind}: {}", line["elections"]);
        let events = line["events"].as_array().expect("events");
        assert!(events.iter().all(|event| event["node"].as_u64() < Some(3)), "{kind}: {events:?}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_cluster_has_a_majority_of_its_replicas_and_not_of_their_cores() {
    let voters = |target: &str| {
        let config = format!("{LIGHT}faults = [{{ at = '500ms', kind = 'kill', target = {target}, for = '1s' }}]");
        let fault = SimulatedRun::of(&config, &[]).lines()[0]["faults"][0].clone();
        assert!(fault["catch_up_ns"].is_u64(), "{fault}");
        ["up", "of"].map(|count| fault["voters"][count].as_u64().expect("a count"))
    };
    assert_eq!([voters("'leader'"), voters("'follower'"), voters("[0, 2]")], [[2, 3], [2, 3], [1, 3]]);
}

#[test]
fn a_network_partition_divides_replicas_and_not_cores() {
    let config = format!("{LIGHT}faults = [{{ at = '500ms', kind = 'split', target = 2, for = '1s' }}]");
    let split = SimulatedRun::of(&config, &[]).lines()[0]["faults"][0]["split"].clone();
    assert_eq!(["small", "large"].map(|side| split[side]["replicas"].clone()), [1, 2], "{split}");
    assert!(split["small"]["answered"] == 0 && split["large"]["answered"].as_u64() > Some(0), "{split}");
}

/// Twelve groups, each with three copies.
const TWELVE_GROUPS: &str = "name = 'cores'
    cluster = { transport = 'sim', groups = 12 }
    batch.commands = 1
    network.delay = '250us'
    load = { rate = 3000, clients = 3 }
    run = { warmup = '100ms', duration = '500ms' }
";

/// A slot needs two appends and two acknowledgements, and heartbeats add a few messages.
#[test]
#[ignore = "long unless optimised"]
fn cores_and_copies_change_no_count_per_slot() {
    let layouts: [&[&str]; 4] =
        [&["cores=1"], &["cores=4"], &["replicas=12", "copies=3"], &["replicas=5", "copies=3", "cores=2"]];
    let costs = layouts.map(|set| SimulatedRun::of(TWELVE_GROUPS, set).lines().remove(0)["cost"].take());
    for (cost, set) in costs.iter().zip(layouts) {
        for name in ["messages_per_slot", "bytes_per_slot", "commands_per_slot"] {
            let ratio = cost[name].as_f64().expect(name) / costs[0][name].as_f64().expect(name);
            assert!((0.9..1.1).contains(&ratio), "{name} with {set:?}: {ratio}");
        }
    }
}

#[test]
#[ignore = "long unless optimised"]
fn the_rollbacks_and_the_log_of_a_replica_are_those_of_all_its_cores() {
    // The log is judged in a pause, because in a partition it grows with the time that elections happen to take.
    for (kind, places) in
        [("split", &["/split/small/rolled_back", "/split/small/uncommitted"][..]), ("pause", &["/others_kept_bytes"])]
    {
        let config = format!("{TWELVE_GROUPS}faults = [{{ at = '200ms', kind = '{kind}', target = 0, for = '1s' }}]");
        let lines = in_order(&SimulatedRun::of(&config, &["cores=[1,4]", "duration=2s"]));
        for place in places {
            let [one, four] =
                [0, 1].map(|at| lines[at]["faults"][0].pointer(place).and_then(Json::as_f64).expect(place));
            assert!(one > 0.0 && (0.8..1.25).contains(&(four / one)), "{place}: {one} and {four}");
        }
    }
}
