//! The account of the commands that a fault affects, clients without retries, and the phases of metrics.

use crate::support::desk::{Desk, fails, whole};
use crate::support::story::{Story, assert_near, number};

const FAILOVER: &str = "name = 'x'
cluster = { transport = 'sim', machine = 'kv' }
network.delay = '1ms'
load = { rate = 1000, arrival = 'constant', reads = 0.25, keys = 'uniform:100' }
run = { warmup = '100ms', duration = '3s', repetitions = 1 }
faults = [{ at = '1s', kind = 'kill', target = 'leader', for = '1500ms' }]
";

#[test]
fn a_failover_affects_the_commands_that_are_due_in_it_and_the_phases_have_all_commands() {
    let story = Story::of_text(FAILOVER, &[]);
    let line = &story.lines[0];
    let downtime_ns = number(line, "/effects/0/outage/length_ns");
    assert_near(line, "/effects/0/disturbance/longest_wait_ns", downtime_ns, 0.05);
    assert_near(line, "/effects/0/disturbance/affected", downtime_ns / 1e6, 0.1);
    assert_eq!(line["effects"][0]["disturbance"]["errors"].as_array().map(Vec::len), Some(0));
    for place in ["/response_ns/count", "/operations/each/read/response_ns/count"] {
        let phases = ["before", "during", "after"].map(|phase| number(line, &format!("/phases/{phase}{place}")));
        assert_near(line, place, phases.iter().sum(), 0.0);
    }
    let [before, during, after] =
        ["before", "during", "after"].map(|phase| number(line, &format!("/phases/{phase}/response_ns/max")));
    assert!(before < 5e6 && after < 5e6 && during > 0.95 * downtime_ns, "{before}, {during}, {after}");
}

#[test]
fn without_retries_the_commands_of_a_failover_fail_and_the_history_is_linearizable() {
    for protocol in ["raft", "multipaxos", "zab"] {
        for (fault, timeout) in [("kill", "0s"), ("pause", "0s"), ("power-off", "50ms")] {
            let set =
                [format!("protocol={protocol}"), format!("fault_kind={fault}"), format!("load.timeout={timeout}")];
            let story = Story::of_text(FAILOVER, &[&set[0], &set[1], &set[2], "resend=off"]);
            let line = &story.lines[0];
            assert_eq!(
                [&line["resent"], &line["phases"]["before"]["errors"], &line["phases"]["after"]["errors"]],
                [0; 3]
            );
            assert_eq!(line["effects"][0]["disturbance"]["failed_commands"], line["errors"], "{set:?}");
            assert_near(line, "/errors", number(line, "/effects/0/outage/length_ns") / 1e6, 0.25);
        }
    }
}

#[test]
fn one_slo_has_the_latency_before_a_fault_and_its_downtime() {
    let desk = Desk::new(FAILOVER);
    let code = |slo| desk.run(&["run", "x.toml", "--quiet", "--slo", slo]).code;
    assert_eq!(code("before.p99<10ms,after.read-p95<10ms,downtime<2s"), Some(0));
    assert_eq!([code("before.p99<1ms,downtime<2s"), code("during.p99<10ms"), code("p99<10ms")], [Some(4); 3]);
    let run = std::fs::read_dir(desk.path("results")).expect("runs").flatten().next().expect("a run").path();
    let exported = desk.run(&["export", &run.to_string_lossy(), "--format", "csv", "--metric", "after.throughput"]);
    assert!(exported.out.contains(",after.throughput,"), "{exported:?}");
    fails(&desk.run(&["run", "x.toml", "--slo", "before.cpu<1ms"]), 2, &["`cpu` has no phases"]);
    fails(&desk.run(&["run", "quickstart", "--slo", "before.p99<1ms"]), 2, &["needs [[faults]]"]);
}

#[test]
fn a_search_finds_the_design_that_meets_both() {
    let desk = Desk::new(FAILOVER);
    let set = ["--set", "election_timeout=200ms,1s", "--set", "heartbeat=20ms", "--set", "tune=election_timeout"];
    let search = ["tune", "x.toml", "--goal", "min-before.p99", "--slo", "before.p99<10ms,downtime<700ms", "--json"];
    let said = desk.run(&[&search[..], &set].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(whole(&said.out)["recommendation"] == "--set cluster.election_timeout=200ms", "{said:?}");
}
