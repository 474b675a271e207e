//! Answers name the bottleneck: a slow disk, a limit in flight, locks, or a second limit on the key under study.

use serde_json::Value as Json;

use super::best::findings;
use crate::support::desk::{Desk, whole};
use crate::support::simulated_run::{SimulatedRun, only_line};

const SIM: &str = "name = 'x'\ncluster.transport = 'sim'\ncluster.election_timeout = '2s'\n";
const SIX_USERS: &str = "load = { arrival = 'closed', outstanding = 6, clients = 6 }";
const LARGE: &str = "network.delay = '2ms'\nload.payload = '16KiB'\nbatch.window = 4";

fn run(config: &str, set: &[&str]) -> SimulatedRun {
    SimulatedRun::of(&format!("{SIM}run = {{ warmup = '500ms', duration = '2s', repetitions = 1 }}\n{config}"), set)
}

#[test]
fn a_slow_sync_is_named_by_the_stages_and_the_bottleneck() {
    let ran = run(&format!("{SIX_USERS}\ncost.sync = '60ms'"), &[]);
    ran.has("/stages/commit/disk_ns", 59.9e6..60.1e6);
    ran.says("the commit's wait for disks 60.0 ms");
    ran.says("% of it in disk syncs");
    ran.says("Raise load.outstanding, or use a disk that syncs faster (cost.sync).");
    assert!(ran.page.to_string().contains("commit: disk"));
}

#[test]
#[ignore = "long unless optimised"]
fn the_disks_part_of_a_commit_is_what_instant_disks_would_save() {
    let light = "network.delay = '2ms'\nload.rate = 500";
    for disks in [
        "cost.sync = '5ms'",
        "cost.sync = '5ms'\ncluster.groups = 3\ncluster.protocol = 'zab'",
        "cost.sync = 'p50 1ms, p90 3ms, p99 20ms'",
        "cost.sync = '1ms'\ndisks = [{ replica = 2, sync = '100ms' }]",
        "cost.disk_bandwidth = '20KB'\ncluster.protocol = 'multipaxos'\nload.payload = '0B'\nbatch.linger = '50ms'",
    ] {
        run(&format!("{light}\n{disks}"), &[]).has("/stages/commit/network_ns", 3.6e6..4.4e6);
    }
    assert!(run(light, &[]).lines()[0]["stages"].get("commit").is_none());
}

#[test]
#[ignore = "long unless optimised"]
fn a_limit_in_flight_is_the_bottleneck_however_long_its_backlog_is() {
    let config = "network.delay = '110ms'\nload = { arrival = 'constant', rate = 1000, in_flight_limit = 137 }";
    let config = &format!("{SIM}run = {{ warmup = '500ms', duration = '2s', repetitions = 1 }}\n{config}");
    for set in ["duration=2s", "duration=10s", "rate=20000", "load.timeout=500ms"] {
        let limit = &only_line(config, &[set])["limit"];
        assert_eq!(limit["name"], "load.in_flight_limit", "{set}: {limit}");
        assert!(limit["evidence"].as_str().is_some_and(|text| text.contains("took 2")), "{set}: {limit}");
    }
    assert_ne!(only_line(config, &["load.timeout=100ms"])["limit"]["name"], "load.in_flight_limit");
}

#[test]
#[ignore = "long unless optimised"]
fn a_sweep_warns_of_the_points_that_a_second_limit_makes_equal() {
    let capped = |config: &str, axis: &str| {
        let mut lines = run(config, &["duration=100ms", "warmup=10ms"]).lines();
        lines.retain(|line| line["warnings"].to_string().contains("capped_setting"));
        let mut values: Vec<String> = lines.iter().map(|line| line["axes"][axis].to_string()).collect();
        values.sort();
        values.join(" ")
    };
    assert_eq!(capped(&format!("{LARGE}\nload.rate = 100\nbatch.commands = [2, 4, 8]"), "commands"), "4 8");
    assert_eq!(capped(&format!("{LARGE}\nload.rate = 100\nbatch.commands = [2, 4]"), "commands"), "");
    assert_eq!(capped("load.rate = 100\nbatch.bytes = ['1KiB', '4KiB', '8KiB']", "bytes"), r#""4KiB" "8KiB""#);
    assert_eq!(capped(&format!("{SIX_USERS}\nbatch.window = [4, 6, 8]"), "window"), "6 8");
}

fn tune(config: &str) -> Json {
    let run = "run = { warmup = '20ms', duration = '100ms' }";
    let desk = Desk::new(&format!("tune = ['batch.commands']\n{SIM}{run}\n{LARGE}\n{config}"));
    let goal = ["--goal", "max-throughput", "--slo", "p50<20ms", "--tolerance", "20%"];
    whole(&desk.run(&[&["tune", "x.toml", "--quiet", "--json"], &goal[..]].concat()).out)
}

#[test]
#[ignore = "long"]
fn tune_raises_a_second_limit_that_the_config_leaves_open() {
    let search = tune("batch.commands = [4, 16]");
    assert_eq!(search["recommendation"], "--set batch.bytes=512KiB --set batch.commands=16", "{}", search["answer"]);
}

#[test]
#[ignore = "long"]
fn tune_tries_one_of_the_candidates_that_the_configs_limit_makes_equal() {
    let search = tune("batch.commands = [1, 4, 8, 16]\nbatch.bytes = '40KiB'");
    assert_eq!(search["candidates"], 2);
    assert!(search["answer"].to_string().contains("Problems: batch.bytes makes the higher values"), "{search}");
}

#[test]
#[ignore = "long unless optimised"]
fn transactions_that_wait_for_each_other_name_their_locks() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'bank', groups = 4 }
        transactions = { scheme = '2pc', accounts = 40 }
        network = { delay = '2ms', client_delay = '1ms' }
        load = { rate = 600, clients = 2 }
        run = { warmup = '100ms', duration = '2s' }";
    assert_eq!(findings(config, &[])["bottlenecks"][0]["bottleneck"]["resource"], "locks");
}

#[test]
fn a_closed_loop_at_hot_keys_is_not_told_to_add_commands() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'kv' }
        load = { arrival = 'closed', outstanding = 32, rmw = 1.0, keys = ['uniform:4', 'uniform:1000'] }
        network.delay = '2ms'
        run = { warmup = '100ms', duration = '1s' }";
    let bottlenecks = findings(config, &[])["bottlenecks"].take();
    assert_eq!([0, 1].map(|index| &bottlenecks[index]["bottleneck"]["name"]), ["hot keys", "load.outstanding"]);
}
