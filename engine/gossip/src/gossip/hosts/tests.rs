//! Epidemics on hosts: their rounds, their agreement with virtual time, and their end, with and without stalls.

use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::Point;
use quorumbench_harness::diagnosis::rules::trials::{missed_cycles, of_trials};
use quorumbench_harness::results::PointWarning;
use quorumbench_protocols::Nanos;

use super::{Progress, in_virtual_time};
use crate::gossip::epidemic::epidemic;
use crate::gossip::keys::INTERVAL;
use crate::gossip::population::Tally;
use crate::gossip::results::Epidemic;
use crate::gossip::settings::Gossip;
use crate::trials::hosts::tests::{Conditions, MS, STALL_NS, Trials, first_cycle, parse};

/// Returns a point with cycles of 20 ms. Its links are shaped unless `network` is empty.
fn point(cluster: &str, network: &str, gossip: &str) -> Point {
    let emulation = if network.is_empty() { "" } else { "emulation = 'shape', " };
    parse(&format!(
        "cluster = {{ protocol = 'gossip', {cluster} }}\nnetwork = {{ {emulation}{network} }}\n\
         gossip = {{ interval = '20ms', {gossip} }}"
    ))
}

impl Trials<Progress> {
    fn epidemic(&self) -> Epidemic {
        let gossip = Gossip::of(&self.point);
        let mut tally = Tally::new(self.point.cluster.nodes, &gossip);
        self.records.iter().enumerate().for_each(|(index, record)| {
            tally.add(index, &record.observed.trial, super::times(&self.point, &gossip, &record.observed));
        });
        tally.epidemic()
    }
}

fn run(point: &Point) -> Trials<Progress> {
    Trials::<Progress>::run(point, &Conditions::default())
}

/// Runs a point once for each reading of the clock, with the whole process stalled before that reading.
fn with_each_stall(point: &Point, conditions: &Conditions) -> impl Iterator<Item = (u64, Trials<Progress>)> {
    (0..Trials::<Progress>::run(point, conditions).clock_readings).map(move |reading| {
        (reading, Trials::<Progress>::run(point, &Conditions { process_stall: Some(reading), ..conditions.clone() }))
    })
}

#[test]
fn push_pull_reaches_150_nodes_in_about_seven_rounds() {
    let gossip = "style = 'anti-entropy', exchange = 'push-pull', trials = 3";
    let trials = run(&point("transport = 'mem', nodes = 150, hosts = 3", "", gossip));
    let epidemic = trials.epidemic();
    let real = trials.real();
    assert_eq!((epidemic.residue.max, real.late_turns, real.stalls, real.malformed), (0.0, 0, 0, 0));
    assert!((6.0..8.0).contains(&epidemic.rounds_last.mean), "log3 n + log2 ln n is 7: {epidemic:?}");
    assert!((0.62..0.72).contains(&real.travelled), "two of three nodes are elsewhere: {real:?}");
    for record in &trials.records {
        assert_eq!(record.turns, 150 * record.observed.trial.last(), "a trial ends with the round of the last arrival");
    }
}

#[test]
fn nodes_crash_and_join_as_they_do_in_virtual_time() {
    agree_under_churn(30, 20);
}

#[test]
#[ignore = "long"]
fn nodes_crash_and_join_as_they_do_in_virtual_time_over_many_trials() {
    agree_under_churn(100, 100);
}

fn agree_under_churn(nodes: usize, trials: usize) {
    for rules in [
        "style = 'anti-entropy', exchange = 'push-pull', crash = 0.05, rumors = 2",
        "style = 'anti-entropy', exchange = 'pull', crash = 0.1, rumors = 5",
        "style = 'anti-entropy', exchange = 'push', crash = 0.05, connection_limit = 1, hunt_limit = 1",
        "exchange = 'push-pull', k = 2, crash = 0.05, join = 0.03",
        "exchange = 'push', k = 2, crash = 0.02, join = 0.02, view = 'partial'",
        "style = 'median-counter', crash = 0.05",
        "style = 'plumtree', crash = 0.1",
    ] {
        let gossip = format!("{rules}, trials = {trials}");
        let seen = run(&point(&format!("transport = 'mem', nodes = {nodes}, hosts = 3"), "", &gossip));
        let real = seen.real();
        assert_eq!((real.malformed, real.dropped_frames, real.late_turns, real.stalls), (0, 0, 0, 0), "{rules}");
        // On hosts, a tree only has its first broadcast.
        let gossip = gossip.replace("'plumtree'", "'plumtree', broadcasts = 1");
        let simulated = point(&format!("transport = 'sim', nodes = {nodes}"), "", &gossip);
        let expected =
            epidemic(nodes, &Gossip::of(&simulated), 2, 1, &AtomicBool::new(false), &mut |_| ()).expect("it ends");
        assert_agree(rules, &seen.epidemic(), &expected);
    }
}

/// Asserts that the means of equally many trials are at most four standard errors apart (Welch 1947).
fn assert_agree(rules: &str, seen: &Epidemic, expected: &Epidemic) {
    let trials = seen.trials as f64;
    for (name, seen, expected) in [
        ("residue", seen.residue, expected.residue),
        ("traffic", seen.traffic, expected.traffic),
        ("rounds", seen.rounds_last, expected.rounds_last),
    ] {
        let error = seen.sd.hypot(expected.sd) / trials.sqrt();
        assert!((seen.mean - expected.mean).abs() <= 4.0 * error + 1e-3, "{rules}: {name} {seen:?} for {expected:?}");
    }
}

#[test]
fn figures_do_not_depend_on_the_way_to_the_conductor() {
    for rules in ["style = 'anti-entropy', count_digests = true, crash = 0.02", "exchange = 'push-pull', crash = 0.02"]
    {
        let point = point("transport = 'mem', nodes = 40, hosts = 3", "", &format!("{rules}, trials = 5"));
        let far = Trials::<Progress>::run(&point, &Conditions { order_ns: 75 * MS, ..Conditions::default() });
        let near = run(&point);
        assert_eq!(far.epidemic(), near.epidemic(), "{rules}");
        assert_eq!(far.real().wire_bytes_per_node, near.real().wire_bytes_per_node, "{rules}");
    }
}

#[test]
fn rounds_do_not_depend_on_the_error_of_the_clocks() {
    let point = point("transport = 'mem', nodes = 60, hosts = 3", "", "exchange = 'push', k = 3, trials = 5");
    // The clocks are several cycles apart.
    let skewed = Trials::<Progress>::run(&point, &Conditions { skew_ns: 47 * MS, ..Conditions::default() });
    let [seen, expected] = [&skewed, &run(&point)].map(Trials::epidemic);
    assert_eq!((seen.curve, seen.traffic), (expected.curve, expected.traffic));
    assert!((1_000..=2_000).contains(&skewed.clock_error_ns()), "a trip, and what is left of the skew");
    assert_eq!((skewed.real().stalls, skewed.real().malformed), (0, 0));
}

#[test]
fn links_in_virtual_time_are_those_of_hosts() {
    let network = "delay = '15ms', loss = 0.2";
    let gossip = "style = 'anti-entropy', exchange = 'push-pull', trials = 30";
    let seen = run(&point("transport = 'mem', nodes = 40, hosts = 3", network, gossip)).epidemic();
    let simulated = |network: &str| {
        let point = parse(&format!(
            "cluster = {{ protocol = 'gossip', transport = 'sim', nodes = 40 }}\nnetwork = {{ {network} }}\n\
             gossip = {{ interval = '20ms', {gossip} }}"
        ));
        in_virtual_time(&point, &Gossip::of(&point), 2, 1, &AtomicBool::new(false), &mut |_| ())
            .expect("it ends")
            .epidemic
    };
    assert_agree(network, &seen, &simulated(network));
    assert!(seen.rounds_last.mean > 1.5 * simulated("").rounds_last.mean, "{seen:?}");
}

#[test]
fn a_node_that_joins_has_its_turns() {
    // By pull, a node only gets the update in a turn of its own.
    let gossip = "style = 'anti-entropy', exchange = 'pull', newcomers = 3, newcomers_after = 2, trials = 1";
    let record = run(&point("transport = 'mem', nodes = 12, hosts = 2", "", gossip)).records.remove(0);
    assert_eq!((record.observed.trial.reached(), record.turns), (12, 12 * record.observed.trial.last() - 3 * 2));
}

#[test]
fn a_contact_with_a_crashed_node_ends_and_the_next_begins() {
    let gossip = "style = 'anti-entropy', exchange = 'push-pull', fanout = 3, crash = 0.2, trials = 3";
    for record in run(&point("transport = 'mem', nodes = 30, hosts = 2", "", gossip)).records {
        assert!(record.observed.trial.down > 0 && record.observed.trial.contacts == 3 * record.turns, "{record:?}");
    }
}

#[test]
fn the_longer_the_way_the_later_is_the_last() {
    let gossip = "style = 'anti-entropy', exchange = 'pull', trials = 3";
    let [near, far] = ["delay = '0ms'", "delay = '60ms'"]
        .map(|network| run(&point("transport = 'mem', nodes = 60, hosts = 2", network, gossip)).epidemic());
    assert_eq!((near.residue.max, far.residue.max), (0.0, 0.0));
    // A request and its answer take six cycles, so no node hears of the update before the seventh. With many nodes, it takes
    // several generations to reach all of them.
    assert!(far.curve[..=6].iter().all(|&share| share < 1.001 / 60.0), "{far:?}");
    assert!(far.rounds_last.p50 > near.rounds_last.p50 + 6.0, "{near:?} {far:?}");
}

#[test]
fn a_frame_leaves_its_link_when_it_is_due() {
    let gossip = "style = 'direct-mail', trials = 3";
    let trials = run(&point("transport = 'mem', nodes = 30, hosts = 2", "delay = '45ms'", gossip));
    let link = trials.real().link.expect("shaped links");
    assert_eq!((link.frames, link.late_ns.count, link.late_ns.max), (87, 87, 0));
    // The origin has its turn in the first 10 ms.
    assert!(trials.records.iter().all(|record| record.observed.trial.arrivals == [0, 0, 29]), "{:?}", trials.records);
}

#[test]
fn turns_and_wake_ups_are_late_after_half_a_cycle() {
    let point = point("transport = 'mem', nodes = 60, hosts = 2", "", "style = 'anti-entropy', trials = 1");
    let start = first_cycle::<Progress>(&point);
    // The host's 30 nodes have their turns from 20 to 30 ms, and from 40 to 50 ms.
    for (from_ms, until_ms, late_turns, stalls, warning) in
        [(20, 30, 0, 0, None), (20, 40, 30, 1, Some("late_rounds")), (31, 47, 0, 1, Some("late_rounds"))]
    {
        let host_stall = start + from_ms * MS..start + until_ms * MS;
        let trials =
            Trials::<Progress>::run(&point, &Conditions { stalled_hosts: 1..2, host_stall, ..Conditions::default() });
        let real = trials.real();
        assert_eq!((real.late_turns, real.stalls, trials.epidemic().residue.max), (late_turns, stalls, 0.0));
        let warnings: Vec<_> = of_trials(&real).into_iter().chain(missed_cycles(&real, &INTERVAL)).collect();
        let names = warnings.iter().map(PointWarning::code).filter(|&name| name != "debug_build");
        assert!(names.eq(warning), "{warnings:?}");
    }
}

#[test]
fn a_host_that_begins_a_trial_late_counts_a_stall() {
    let point = point("transport = 'mem', nodes = 10, hosts = 2", "", "style = 'direct-mail', trials = 1");
    let host_stall = Nanos::ZERO..first_cycle::<Progress>(&point) + 100 * MS;
    let trials =
        Trials::<Progress>::run(&point, &Conditions { stalled_hosts: 0..1, host_stall, ..Conditions::default() });
    let record = &trials.records[0];
    assert!(record.observed.trial.last() > 5, "the origin got its update five rounds late: {record:?}");
    assert_eq!((record.observed.trial.reached(), record.late_turns, record.stalls), (10, 0, 1));
}

#[test]
fn a_trial_waits_for_a_stalled_host() {
    for transport in ["mem", "quic"] {
        let cluster = format!("transport = '{transport}', nodes = 10, hosts = 2");
        let point = point(&cluster, "", "style = 'direct-mail', trials = 1");
        let start = first_cycle::<Progress>(&point);
        let conditions =
            Conditions { stalled_hosts: 1..2, host_stall: start..start + STALL_NS, ..Conditions::default() };
        let trials = Trials::<Progress>::run(&point, &conditions);
        assert_eq!(trials.records[0].observed.trial.reached(), 10, "{transport}");
        // The updates arrive in the first cycle after the stall, and the trial ends with that cycle.
        assert_eq!(trials.ended_at, start + STALL_NS + 20 * MS, "{transport}");
    }
}

#[test]
fn a_stall_of_the_process_at_any_moment_loses_no_update() {
    // Each node tells the other once. The origin has lost interest by the time its frame leaves the link.
    let gossip = "exchange = 'push', interest = 'blind', stop = 'counter', k = 1, trials = 1";
    let point = point("transport = 'mem', nodes = 2, hosts = 2", "delay = '30ms'", gossip);
    // The conductor sees each frame under way.
    let conditions = Conditions { trip_ns: Some(5 * MS), ..Conditions::default() };
    for (reading, trials) in with_each_stall(&point, &conditions) {
        let record = &trials.records[0];
        assert_eq!(
            (record.observed.trial.reached(), record.observed.trial.sent, record.strays),
            (2, 2, 0),
            "reading {reading}"
        );
    }
}

#[test]
fn a_stall_of_the_process_at_any_moment_records_no_crash_before_the_arrival() {
    let gossip = "style = 'anti-entropy', exchange = 'push-pull', crash = 0.15, trials = 1";
    let point = point("transport = 'mem', nodes = 6, hosts = 2", "", gossip);
    assert!(run(&point).records[0].observed.trial.last() > 0, "the origin lives long enough to send");
    for (reading, trials) in with_each_stall(&point, &Conditions::default()) {
        let curve = trials.epidemic().curve;
        assert!(curve.iter().all(|share| (0.0..=1.0).contains(share)), "reading {reading}: {curve:?}");
    }
}

#[test]
fn a_lost_update_is_given_up_after_2_s_or_100_ms_over_quic() {
    for (transport, patience_ns) in [("mem", 2_000 * MS), ("quic", 100 * MS)] {
        let cluster = format!("transport = '{transport}', nodes = 10, hosts = 2");
        let point = point(&cluster, "", "style = 'direct-mail', trials = 1");
        let trials = Trials::<Progress>::run(&point, &Conditions { trip_ns: None, ..Conditions::default() });
        assert_eq!(trials.records[0].observed.trial.reached(), 5, "{transport}: the nodes of the origin's host");
        let took_ns = trials.ended_at.saturating_since(first_cycle::<Progress>(&point));
        assert!((patience_ns..=patience_ns + 40 * MS).contains(&took_ns), "{transport}: {took_ns}");
    }
}
