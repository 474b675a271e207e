//! Graceful stops and rolling restarts of our own protocols, in virtual time.

use serde_json::Value as Json;

use crate::support::desk::{Desk, fails};
use crate::support::story::{Story, number};

const CONFIG: &str = "name = 'x'
cluster = { transport = 'sim', machine = 'kv', election_timeout = '1s', heartbeat = '100ms' }
network.delay = '1ms'
load = { rate = 1000, reads = 0.25, keys = 'uniform:100' }
run = { warmup = '100ms', repetitions = 1 }
";

fn with_fault(fault: &str) -> String {
    format!("{CONFIG}faults = [{{ at = '1s', {fault} }}]")
}

fn targets(line: &Json) -> Vec<u64> {
    line["faults"].as_array().expect("a list").iter().filter_map(|fault| fault["target"].as_u64()).collect()
}

#[test]
fn a_leader_that_is_stopped_hands_over_and_one_that_is_killed_costs_an_election_timeout() {
    for protocol in ["protocol=raft", "protocol=multipaxos"] {
        let story = Story::of_text(&with_fault("kind = ['stop', 'kill'], for = '2s'"), &[protocol]);
        let [stop, kill] = ["fault_kind=stop", "fault_kind=kill"].map(|axes| story.line(axes));
        let [stopped, killed] = [stop, kill].map(|line| number(line, "/response_ns/max"));
        assert!(stopped < 50e6 && killed > 900e6, "{protocol}: {stopped}, {killed}");
        assert_eq!(stop["faults"][0]["stop"]["outcome"], "exited");
    }
}

#[test]
fn each_replica_restarts_once_in_the_chosen_order_after_the_one_before_is_back() {
    for protocol in ["protocol=raft", "protocol=multipaxos", "protocol=zab"] {
        let config = with_fault("kind = 'rolling-restart', order = ['leader-first', 'leader-last'], for = '500ms'");
        let story = Story::of_text(&config, &[protocol, "replicas=5", "leader=2"]);
        assert_eq!(targets(story.line("fault_order=leader-first")), [2, 0, 1, 3, 4]);
        assert_eq!(targets(story.line("fault_order=leader-last")), [0, 1, 3, 4, 2]);
        for line in &story.lines {
            for step in 1..5 {
                let [began, took] =
                    ["at_ns", "stop/back_after_ns"].map(|key| number(line, &format!("/faults/{}/{key}", step - 1)));
                assert!(took > 500e6 && number(line, &format!("/faults/{step}/at_ns")) >= began + took, "{line}");
            }
        }
    }
}

#[test]
fn a_single_point_lists_its_steps_and_a_rollback_doubles_them() {
    let story = Story::of_text(&with_fault("kind = 'rolling-restart', rollback = true"), &[]);
    let line = &story.lines[0];
    assert_eq!(targets(line).len(), 6);
    assert!(number(line, "/faults/3/at_ns") - number(line, "/faults/2/until_ns") >= 10e9, "{line}");
    assert!(story.said.contains("3. member 0, the leader") && story.said.contains("rolled back"), "{}", story.said);
}

#[test]
fn a_rolling_restart_takes_no_target() {
    let desk = Desk::new(&with_fault("kind = 'rolling-restart', target = 1"));
    fails(&desk.run(&["run", "x.toml"]), 2, &["target"]);
}
