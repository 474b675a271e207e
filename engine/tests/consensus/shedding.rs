//! Leaders that turn requests away, compared with the rates that their limits predict.

use crate::support::desk::Desk;
use crate::support::story::{Story, assert_near, number};

/// The leader carries 5,000 commands a second.
const CONFIG: &str = "name = 'shedding'
    cluster = { transport = 'sim', machine = 'kv' }
    cost = { command = '200us' }
    load = { rate = 10_000, keys = 'uniform:100' }
    run = { warmup = '100ms', duration = '500ms' }";

fn story(faults: &str, set: &str) -> Story {
    Story::of_text(&format!("{CONFIG}\n{faults}"), &set.split(' ').collect::<Vec<_>>())
}

#[test]
#[ignore = "long unless optimised"]
fn a_limit_on_the_rate_answers_that_rate_and_sheds_the_rest() {
    for load in ["reads=0.5", "rmw=0.0", "cas=0.5"] {
        let story = story("", &format!("policy=rate max_rate=2000 {load}"));
        let line = &story.lines[0];
        assert_near(line, "/completed_per_s", 2000.0, 0.02);
        assert_near(line, "/availability", 0.2, 0.05);
        assert_near(line, "/commands", number(line, "/shed") + number(line, "/response_ns/count"), 0.0);
        assert!(story.points[0].errors == 0 && !story.said.to_lowercase().contains("overloaded"), "{}", story.said);
        story.says("ommands that a leader rejected to shed load: ");
    }
}

#[test]
fn a_load_below_the_limit_loses_nothing() {
    for policy in ["policy=rate max_rate=4000", "policy=queue max_queue=100"] {
        assert_eq!(story("", &format!("{policy} rate=1000")).points[0].shed, 0);
    }
}

/// Little's law: 100 commands at 5,000 a second take 20 ms.
#[test]
#[ignore = "long unless optimised"]
fn a_limit_on_the_queue_bounds_the_latency() {
    let story = story("", "policy=[none,queue] max_queue=100 command=0us delay=1ms commands=1 window=10");
    let line = story.line("policy=queue");
    assert_near(line, "/response_ns/p50", 20e6, 0.05);
    assert_near(line, "/availability", 0.5, 0.1);
    assert!(story.at("policy", "none").response_ns.p50 > 300_000_000);
}

#[test]
fn retries_shed_nothing_and_only_move_the_queue_to_the_clients() {
    let burst = "faults = [{ at = '0s', kind = 'load', factor = 10, for = '100ms' }]";
    let point = story(burst, "rate=1000 policy=queue max_queue=50 on_rejection=retry").points.remove(0);
    assert_eq!((point.shed, point.errors), (0, 0));
    assert!(point.resent > 0 && point.response_ns.max > 80_000_000, "{point:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_new_leader_sheds_too_and_the_run_stays_linearizable() {
    let kill = "faults = [{ at = '100ms', kind = 'kill', target = 'leader' }]";
    let set = "protocol=[raft,multipaxos,zab] entry=[leader,forward] election_timeout=40ms heartbeat=10ms resend=50ms clients=2 \
               reads=0.3 policy=[queue,rate] max_queue=50 max_rate=3000";
    for point in story(kill, set).points {
        assert!(point.checked && point.shed > 0 && point.errors == 0 && point.completed_per_s > 1500.0, "{point:?}");
    }
}

#[test]
fn no_command_searches_the_highest_rate_of_a_leader_that_sheds() {
    for words in ["run x.toml --set rate=auto", "tune x.toml --goal max-throughput --slo p99<1s"] {
        let said = Desk::new(CONFIG).run(&words.split(' ').chain(["--set", "policy=rate"]).collect::<Vec<_>>());
        assert!(said.code == Some(2) && said.err.contains("`shedding.policy`"), "{said:?}");
    }
}

#[test]
fn a_limit_on_latency_alone_does_not_hold_while_commands_are_shed() {
    let code = |slo| {
        Desk::new(CONFIG).run(&["run", "x.toml", "--set", "policy=queue", "--set", "max_queue=50", "--slo", slo]).code
    };
    assert_eq!([code("p99<1s"), code("p99<1s,availability>=40%")], [Some(4), Some(0)]);
}
