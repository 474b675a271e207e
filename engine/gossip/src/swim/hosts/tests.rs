//! Failure detection on hosts: its agreement with virtual time, lossy links, stalls, and real transports.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::DriveError;
use quorumbench_testing::PATIENCE;

use super::FailureDetection;
use crate::swim::results::Detection;
use crate::swim::tally::Tally;
use crate::swim::virtual_time::in_virtual_time;
use crate::trials::hosts::conduct;
use crate::trials::hosts::tests::{Conditions, MS, SEED, Trials, first_cycle, parse};

/// Returns a point of eight nodes with periods of 30 ms, one of which crashes after the second period.
fn point(cluster: &str, network: &str) -> Point {
    parse(&format!(
        "cluster = {{ protocol = 'swim', nodes = 8, {cluster} }}\nnetwork = {{ {network} }}\n\
         swim = {{ period = '30ms', suspicion = 3, periods_before = 2, periods_after = 20, trials = 5 }}"
    ))
}

impl Trials<FailureDetection> {
    fn detection(&self) -> Detection {
        let mut tally = Tally::new(&self.point);
        self.records.iter().for_each(|record| tally.add(&record.observed));
        tally.detection()
    }
}

#[test]
fn hosts_detect_a_crash_when_virtual_time_does() {
    let trials = Trials::<FailureDetection>::run(&point("transport = 'mem', hosts = 3", ""), &Conditions::default());
    let seen = trials.detection();
    // A node's choices follow from the seed and its id, wherever it lives.
    let simulated = point("transport = 'sim'", "");
    let expected =
        in_virtual_time(&simulated, SEED, 1, &AtomicBool::new(false), &mut |_| ()).expect("it ends").detection();
    assert_eq!((seen.first_detection, seen.declared_dead), (expected.first_detection, expected.declared_dead));
    assert_eq!((seen.crashes, seen.unfinished, seen.false_alarms.max), (5, 0, 0.0));
    let real = trials.real();
    assert_eq!((real.malformed, real.strays, real.late_turns, real.stalls), (0, 0, 0, 0));
    assert!((0.65..0.85).contains(&real.travelled), "three of four pairs of nodes are on two hosts: {real:?}");
}

#[test]
fn all_learn_of_a_crash_over_lossy_links() {
    let point = point("transport = 'mem', hosts = 3", "emulation = 'shape', delay = '1ms', loss = 0.01");
    let trials = Trials::<FailureDetection>::run(&point, &Conditions::default());
    let detection = trials.detection();
    assert!(detection.all_know.is_some() && detection.unfinished == 0, "{detection:?}");
    assert!(detection.false_alarms.mean < 0.01, "indirect pings make up for a loss: {detection:?}");
    let real = trials.real();
    let link = real.link.expect("shaped links");
    assert!(real.malformed == 0 && link.lost_frames > 0, "{link:?}");
    assert_eq!(link.late_ns.count + link.lost_frames, link.frames);
}

#[test]
fn timeouts_and_wake_ups_are_late_after_half_a_period() {
    let point = point("transport = 'mem', hosts = 2", "");
    // The host's four nodes begin their second period here.
    let from = first_cycle::<FailureDetection>(&point) + 30 * MS;
    for (stall_ns, late_turns, stalls) in [(15 * MS, 0, 0), (15 * MS + 1, 4, 1)] {
        let conditions = Conditions { stalled_hosts: 1..2, host_stall: from..from + stall_ns, ..Conditions::default() };
        let real = Trials::<FailureDetection>::run(&point, &conditions).real();
        assert_eq!((real.late_turns, real.stalls), (late_turns, stalls), "{stall_ns} ns");
    }
}

/// Runs in real time, until a node has answered a ping from another host.
#[test]
fn nodes_understand_each_other_over_real_transports() {
    for transport in ["mem", "tcp", "quic"] {
        let point = parse(&format!(
            "cluster = {{ protocol = 'swim', transport = '{transport}', nodes = 3, hosts = 3 }}\n\
             swim = {{ period = '10ms', indirect = 0, suspicion = 3, periods_before = 3, periods_after = 5 }}"
        ));
        let has_answered = AtomicBool::new(false);
        let begin = Instant::now();
        let ended = conduct::<FailureDetection>(&point, SEED, usize::MAX, &has_answered, &mut |_, record| {
            assert!(begin.elapsed() < PATIENCE, "{transport}: no answer within {PATIENCE:?}");
            let Some(record) = record else { return };
            assert_eq!((record.malformed, record.counters.malformed, record.handed_over), (0, 0, 0), "{transport}");
            let mut tally = Tally::new(&point);
            tally.add(&record.observed);
            // Without indirect pings, a node sends one ping in a period. Any other message is an answer.
            has_answered.fetch_or(tally.detection().messages.mean > 1.0, Ordering::Relaxed);
        });
        assert!(matches!(ended, Err(DriveError::Interrupted)), "{transport}: {ended:?}");
    }
}
