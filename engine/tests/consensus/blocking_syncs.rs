//! Replicas that wait for their syncs: a slow disk costs latency and leaders, as it does in etcd.

use crate::support::desk::{Desk, fails};
use crate::support::reported::lines;
use crate::support::simulated_run::{SimulatedRun, THREE_PROTOCOLS};

const BLOCKING: &str = "storage.blocking = true\ncost.sync = '1ms'\nload.rate = 200
    run = { warmup = '500ms', duration = '2s' }\n";

/// Delays the next sync of these replicas, of which the first leads. The election timeout is 300 ms.
fn one_slow_sync(replicas: &str, extra: &str, set: &[&str]) -> SimulatedRun {
    let fault = format!("{{ at = '200ms', kind = 'slow-disk', target = {replicas}, extra = '{extra}', for = '40ms' }}");
    SimulatedRun::of_protocols(&format!("{BLOCKING}faults = [{fault}]"), set)
}

#[test]
#[ignore = "long unless optimised"]
fn a_leader_is_deposed_by_a_sync_that_outlasts_the_timeout() {
    for set in [&[][..], &["groups=3"], &["replicas=5", "relays=tree:2"], &["formed_by=leader"]] {
        one_slow_sync("0", "700ms", set).has("/elections/won", 1.0..2.0);
    }
}

#[test]
fn a_shorter_sync_of_the_leader_only_delays_commands() {
    let ran = one_slow_sync("0", "250ms", &[]);
    ran.has("/elections/won", 0.0..1.0);
    ran.has("/response_ns/max", 250e6..260e6);
}

#[test]
fn by_default_the_followers_commit_without_a_slow_leader() {
    let ran = one_slow_sync("0", "700ms", &["blocking=false"]);
    ran.has("/elections/won", 0.0..1.0);
    ran.has("/response_ns/max", 0.0..5e6);
}

#[test]
#[ignore = "long unless optimised"]
fn a_leader_steps_down_if_a_majority_waits_for_longer_than_the_timeout() {
    one_slow_sync("[1, 2]", "700ms", &[]).has("/elections/won", 1.0..2.0);
    one_slow_sync("1", "700ms", &[]).has("/elections/won", 0.0..1.0);
}

#[test]
fn timers_stand_still_while_all_replicas_wait() {
    let ran = one_slow_sync("[0, 1, 2]", "700ms", &[]);
    ran.has("/elections/won", 0.0..1.0);
    ran.has("/response_ns/max", 700e6..720e6);
}

/// A command waits for half a sync, and then for its own. Its acknowledgements arrive just after the leader has begun the next.
#[test]
fn a_busy_disk_adds_two_and_a_half_syncs() {
    let ran = SimulatedRun::of_protocols(BLOCKING, &["sync=20ms", "rate=500"]);
    ran.has("/response_ns/mean", 48e6..53e6);
    ran.has("/stages/commit/network_ns", 0.0..1e6);
}

#[test]
fn the_sync_that_deposes_leaders_is_named_with_the_timeout_that_bears_it() {
    let config = "storage.blocking = true\ncost.sync = 'p50 1ms, p90 2ms, p95 900ms'\nload.rate = 50";
    let ran = SimulatedRun::of_cluster(config, &["duration=10s"]);
    let warnings = ran.lines()[0]["warnings"].to_string();
    assert!(warnings.contains("timeout_too_short") && warnings.contains("1900ms"), "{warnings}");
    SimulatedRun::of_cluster(config, &["duration=10s", "election_timeout=1900ms"]).has("/elections/won", 0.0..1.0);
}

#[test]
fn leases_are_refused_because_the_clock_stops() {
    let desk = Desk::new(&format!("{THREE_PROTOCOLS}{BLOCKING}"));
    let said = desk.run(&["run", "x.toml", "--set=protocol=raft", "--set=machine=kv", "--set=mode=lease"]);
    fails(&said, 2, &["storage.blocking", "lease"]);
}

#[test]
#[ignore = "long unless optimised"]
fn elections_by_slow_syncs_and_a_restart_are_linearizable() {
    let desk = Desk::new(&format!(
        "{THREE_PROTOCOLS}cluster.machine = 'kv'\ncluster.groups = [1, 3]\ncluster.snapshot_slots = 300
        storage.blocking = true\ncost.sync = 'p50 1ms, p97 5ms, p99 800ms'\nreads.mode = 'index'
        load = {{ rate = 200, clients = 2, reads = 0.5, keys = 'uniform:6' }}\nrun.duration = '20s'
        faults = [{{ at = '5s', kind = 'kill', for = '1s' }}]"
    ));
    let said = desk.run(&["run", "x.toml", "--check"]);
    assert_eq!(said.code, Some(0), "{}", said.err);
    for line in lines(&desk.only_run("results")) {
        assert!(line["checked_commands"].as_u64() > Some(3000) && line["errors"] == 0, "{}", line["axes"]);
        assert!(line["elections"]["won"].as_u64() > Some(1), "{}", line["axes"]);
    }
}

#[test]
#[ignore = "long"]
fn the_bundled_config_names_the_timeouts_that_each_disk_bears() {
    let set = ["sync=p50 8ms, p99 400ms, max 3s", "election_timeout=500ms,5s", "duration=2m", "repetitions=1"];
    let desk = Desk::new("");
    let said = desk.run(&[&["run", "disk-timeout", "--quiet"], &crate::support::set_arguments(&set)[..]].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let has_elections = |line: &serde_json::Value| line["elections"]["won"].as_u64() > Some(0);
    for line in lines(&desk.only_run("results")) {
        assert_eq!(has_elections(&line), line["axes"]["election_timeout"] == "500ms");
    }
}

#[test]
#[ignore = "long"]
fn one_overloaded_repetition_does_not_single_out_a_timeout_if_all_are_too_short() {
    let set = ["sync=p50 4ms, p99 20ms, max 8s", "election_timeout=250ms,1s,2s", "jitter=50us", "duration=1m"];
    // About one repetition in thirty ends during a stall.
    let ran = SimulatedRun::bundled("disk-timeout", &[&set[..], &["repetitions=40"]].concat());
    ran.says("of 40 repetitions, so this may be a stall");
    ran.never_says("fails with");
    // The answer and the worst warning state the same share.
    let numbers = |text: &str| text.split(' ').filter_map(|word| word.parse().ok()).collect::<Vec<f64>>();
    let stated = numbers(ran.answer.iter().find(|sentence| sentence.contains("Overloaded: only")).expect("a problem"));
    let warnings = ran.lines().into_iter().flat_map(|line| line["warnings"].as_array().cloned().unwrap_or_default());
    let percents = warnings.filter_map(|warning| Some(numbers(warning.as_str()?.strip_prefix("overloaded: ")?)[0]));
    let worst = percents.fold(100.0, f64::min);
    assert!((stated[0] - stated[1] * worst / 100.0).abs() <= 1.0, "{stated:?} against {worst} %");
}
