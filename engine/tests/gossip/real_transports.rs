//! Gossip on real transports: every node is reached, every style ends, and runs can be stopped.
//!
//! A stall may add any number of rounds, so `engine/gossip/src/gossip/hosts/tests.rs` counts them on a test clock.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use quorumbench_config::spec::{Point, Value};
use quorumbench_gossip::gossip::hosts;
use quorumbench_gossip::gossip::keys::INTERVAL;
use quorumbench_gossip::gossip::results::{Epidemic, EpidemicLine};
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::results::Real;
use quorumbench_testing::{PATIENCE, wait_until};
use support::{run_spec, spec};

use crate::support;

fn point(cluster: &str, gossip: &str) -> Point {
    let text = format!("cluster = {{ protocol = 'gossip', {cluster} }}\ngossip = {{ {gossip} }}");
    spec(&text).points().remove(0)
}

fn run(cluster: &str, gossip: &str) -> (Epidemic, Real) {
    hosts::measure(&point(cluster, gossip), 1, &AtomicBool::new(false), &mut |_| ())
        .unwrap_or_else(|error| panic!("{error}"))
}

/// Runs push-pull anti-entropy among 150 nodes.
fn reaches_everyone(transport: &str) {
    let gossip = "style = 'anti-entropy', exchange = 'push-pull', interval = '20ms', trials = 3";
    let (epidemic, real) = run(&format!("transport = '{transport}', nodes = 150, hosts = 3"), gossip);
    assert_eq!((epidemic.nodes, epidemic.trials, epidemic.coverage.mean, epidemic.residue.max), (150, 3, 1.0, 0.0));
    assert!(epidemic.traffic.mean >= 149.0 / 150.0, "each was sent it: {epidemic:?}");
    assert!(real.hosts == 3 && (0.55..0.78).contains(&real.travelled), "two of three nodes are elsewhere: {real:?}");
    assert!(real.wire_bytes_per_node.mean > 64.0 && real.malformed == 0, "{real:?}");
    let rounds = real.last_ns.mean / 20e6;
    assert!(rounds > epidemic.rounds_last.mean - 1.0 && rounds < epidemic.rounds_last.mean, "{epidemic:?} {real:?}");
    assert!((epidemic.last_ns - real.last_ns.mean).abs() < 1.0, "time is what was measured");
    assert!(epidemic.rounds_last.mean >= 4.0, "log3 n + log2 ln n is 7: {epidemic:?}");
}

#[test]
#[ignore = "long"]
fn over_mem_everyone_is_reached() {
    reaches_everyone("mem");
}

#[test]
fn over_tokio_tcp_everyone_is_reached() {
    reaches_everyone("tokio-tcp");
}

#[test]
#[ignore = "long"]
fn over_uring_everyone_is_reached() {
    if support::uring_works() {
        reaches_everyone("uring");
    }
}

#[test]
#[ignore = "long"]
fn over_quic_everyone_is_reached() {
    reaches_everyone("quic");
}

#[test]
#[ignore = "long"]
fn every_style_comes_to_an_end() {
    for gossip in [
        "style = 'direct-mail'",
        "style = 'direct-mail', loss = 0.5",
        "style = 'anti-entropy', exchange = 'pull', loss = 0.3, payload = '20KiB'",
        "exchange = 'push', k = 3",
        "exchange = 'pull', k = 2",
        "exchange = 'push-pull', interest = 'blind', stop = 'coin', k = 3, fanout = 2",
        "exchange = 'push-pull', k = 2, connection_limit = 1, hunt_limit = 'unlimited'",
        "exchange = 'push-pull', k = 3, rumors = 5",
        "style = 'anti-entropy', exchange = 'push-pull', rumors = 5, rounds = 'asynchronous'",
        "style = 'median-counter', partners = 'not-sent'",
        "style = 'plumtree', loss = 0.1",
        "style = 'anti-entropy', partners = 'ring'",
        "exchange = 'push-pull', view = 'partial', k = 3",
        "exchange = 'push', k = 3, rounds = 'asynchronous'",
    ] {
        let gossip = format!("{gossip}, interval = '20ms', trials = 3");
        let (epidemic, real) = run("transport = 'mem', nodes = 60", &gossip);
        assert!(real.hosts >= 2 && real.malformed == 0 && real.dropped_frames == 0, "{gossip}: {real:?}");
        let needed = epidemic.coverage.mean - 1.0 / 60.0;
        assert!(epidemic.trials == 3 && epidemic.traffic.mean >= needed - 1e-9, "{gossip}: {epidemic:?}");
        if gossip.contains("direct-mail") {
            let (sent, lost) = (59.0 / 60.0, gossip.contains("loss"));
            assert!(
                (epidemic.traffic.max - sent).abs() < 1e-9 && epidemic.residue.mean.total_cmp(&0.1).is_gt() == lost
            );
        } else if gossip.contains("anti-entropy") {
            assert!(epidemic.residue.max <= 0.0, "it tries until it succeeds");
        }
    }
}

/// Crashes follow the clock, so a stall changes every figure but these.
#[test]
#[ignore = "long"]
fn epidemics_with_crashes_and_joins_come_to_an_end() {
    for gossip in [
        "style = 'anti-entropy', exchange = 'pull', crash = 0.1, rumors = 5",
        "exchange = 'push', k = 2, crash = 0.02, join = 0.02, view = 'partial'",
        "style = 'plumtree', crash = 0.1",
    ] {
        let gossip = format!("{gossip}, interval = '20ms', trials = 2");
        let (epidemic, real) = run("transport = 'mem', nodes = 60, hosts = 3", &gossip);
        assert_eq!((epidemic.trials, real.malformed, real.dropped_frames), (2, 0, 0), "{gossip}: {real:?}");
    }
}

#[test]
fn a_run_stores_what_was_real() {
    let spec = spec(
        "cluster = { protocol = 'gossip', transport = ['mem', 'sim'], nodes = 40 }
        gossip = { style = 'anti-entropy', interval = '20ms', trials = 2 }",
    );
    let ran = run_spec(&spec);
    assert!(ran.finished.failure.is_none(), "{:?}", ran.finished.failure);
    support::assert_stored(&ran.finished);
    let lines: Vec<EpidemicLine> = support::lines(&ran.finished);
    for line in &lines {
        let is_real = line.axis("transport") == "mem";
        assert_eq!(
            (line.world == "real", line.real.is_some(), line.axes.contains_key("hosts")),
            (is_real, is_real, is_real)
        );
    }
    let table = support::tables(&ran.finished);
    assert!(table.contains("wire bytes") && table.contains("over the") && table.contains("time p99"), "{table}");
}

/// No two threads handle 20,000 turns in each cycle of 1 ms, so some are more than half a cycle late. Each node sends in only one
/// round, so no send queue overflows, which would fail the point.
#[test]
#[ignore = "long"]
fn late_rounds_are_counted_and_said() {
    let spec = spec(
        "cluster = { protocol = 'gossip', transport = 'mem', nodes = 20_000, hosts = 2 }
        gossip = { interest = 'blind', k = 1, fanout = 25, interval = '1ms', trials = 2 }",
    );
    let ran = run_spec(&spec).finished;
    let [result] = &support::lines::<EpidemicLine>(&ran)[..] else { panic!("{:?}", ran.failure) };
    assert!(result.real.as_ref().is_some_and(|real| real.late_turns > 0 && real.late_turns <= real.turns));
    assert!(
        result.real.as_ref().is_some_and(|real| real.stalls > 0),
        "whose turns are late was away: {:?}",
        result.real
    );
    assert!(result.warnings.iter().any(|warning| warning.code() == "late_rounds"), "{:?}", result.warnings);
    assert!(result.epidemic.residue.max <= 0.0, "late, and yet everyone");
}

#[test]
fn it_stops_without_waiting_for_the_next_cycle() {
    let mut point = point("transport = 'tokio-tcp', nodes = 100", "style = 'anti-entropy', trials = 10");
    // Even the first turn of any node comes long after the test has given up.
    point.set(&INTERVAL, Value::Duration(100_000 * PATIENCE));
    let running = thread::spawn(move || {
        let interrupted = AtomicBool::new(false);
        let mut reports = 0;
        hosts::measure(&point, 1, &interrupted, &mut |_| {
            // The hosts get 50 ticks of the conductor to begin the trial.
            reports += 1;
            interrupted.store(reports > 50, Ordering::Relaxed);
        })
    });
    wait_until("the end of the interrupted run", || running.is_finished());
    let ended = running.join().expect("no panic");
    assert!(matches!(ended, Err(DriveError::Interrupted)), "{ended:?}");
}
