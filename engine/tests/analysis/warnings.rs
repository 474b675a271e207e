//! Every warning appears when its cause is present, and not otherwise.

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::{Effort, Event, EventKind, Measured, PacketsReport, Usage};
use quorumbench_harness::diagnosis::doubts::Repetition;
use quorumbench_harness::results::PointWarning;
use quorumbench_machines::host::Interference;
use quorumbench_node::measure::{INTERVAL_NS, Interval, Recording, Tally, histogram};
use quorumbench_node::replica::node::NodeStats;
use quorumbench_protocols::NodeId;
use support::{measure, spec};

use crate::support;

const SECONDS: u64 = 6;
const PER_SECOND: u64 = 60_000;
const COMMANDS: u64 = SECONDS * PER_SECOND;

fn open() -> Point {
    spec(&format!("load.arrival = 'poisson'\nload.rate = {PER_SECOND}")).points().remove(0)
}

fn closed(wait: &str) -> Point {
    spec(&format!("load.arrival = 'closed'\ncluster.wait = '{wait}'")).points().remove(0)
}

/// Returns the outcome of a point without warnings, in which each command takes a tenth of a millisecond.
fn healthy() -> Measured {
    let service_ns = 100_000;
    let (mut times, mut lags, mut each) = (histogram(), histogram(), histogram());
    times.record_n(service_ns, COMMANDS).expect("in range");
    lags.record_n(2_000, COMMANDS).expect("in range");
    each.record_n(service_ns, PER_SECOND).expect("in range");
    let in_flight_ns = u128::from(COMMANDS * service_ns);
    let tally = Tally {
        sent: COMMANDS,
        intended: COMMANDS,
        completed: COMMANDS,
        in_flight_ns,
        service_sum_ns: in_flight_ns,
        ..Tally::default()
    };
    let interval = Interval { completed: PER_SECOND, response: each.into() };
    let mut measured =
        measure("cluster.transport = 'sim'\nload.rate = 1000\nrun = { warmup = '0ms', duration = '10ms' }", &[]);
    measured.recording = Recording {
        response: times.clone(),
        service: times,
        send_lag: lags,
        intervals: vec![interval; SECONDS as usize],
        tally,
        timeline: None,
        transactions: None,
    };
    measured.replicas = Usage::default();
    measured.clients = Usage::default();
    measured.busiest = NodeStats::default();
    measured.groups_led = vec![[1, 1], [0, 0], [0, 0]];
    measured.events = vec![Event { at_ns: -5, kind: EventKind::Leader, node: NodeId(0) }];
    measured.cores = 64;
    measured.window_ns = SECONDS * INTERVAL_NS;
    measured
}

/// Returns the warnings about a point, with these round trips between cores before and after it.
fn warnings(point: &Point, measured: &Measured, core_round_trip_ns: [f64; 2]) -> Vec<PointWarning> {
    let spec = spec("");
    let mut repetition = Repetition::of_probe(&spec, point, spec.run(), measured);
    repetition.record.core_round_trip_ns = core_round_trip_ns;
    repetition.with_warnings(Vec::new()).warnings
}

/// Lets only this share of the commands complete in the window, with the response times of a queue that grows.
fn fall_behind(outcome: &mut Measured, share: f64) {
    outcome.recording.tally.completed = (COMMANDS as f64 * share) as u64;
    outcome.recording.response.reset();
    let backlog_ns = (outcome.window_ns as f64 * (1.0 - share)) as u64;
    for tenth in 1..=10 {
        outcome.recording.response.record_n(backlog_ns * tenth / 10, COMMANDS / 10).expect("in range");
    }
}

/// Returns the codes of an outcome's warnings, without those that apply to every short test in a debug build.
fn codes(point: &Point, outcome: &Measured) -> Vec<String> {
    let said = warnings(point, outcome, [60.0, 70.0]).into_iter().map(|warning| warning.to_string());
    let codes = said.map(|text| text.split_once(": ").expect("a code, a colon, and words").0.to_owned());
    codes.filter(|code| code != "debug_build").collect()
}

/// Returns the warnings about a healthy outcome after `spoil` has changed it.
fn said(point: &Point, spoil: impl FnOnce(&mut Measured)) -> Vec<String> {
    let mut outcome = healthy();
    spoil(&mut outcome);
    codes(point, &outcome)
}

#[test]
fn a_healthy_point_is_not_doubted() {
    assert_eq!(codes(&open(), &healthy()), [""; 0]);
    assert_eq!(codes(&closed("block"), &healthy()), [""; 0]);
}

#[test]
fn less_answered_than_offered_is_overloaded() {
    let fewer = |share: f64| move |outcome: &mut Measured| fall_behind(outcome, share);
    // The counters are no longer consistent either, which causes another warning.
    let overloaded = |point: &Point, share| said(point, fewer(share)).contains(&"overloaded".to_owned());
    assert!(overloaded(&open(), 0.98) && overloaded(&open(), 0.0));
    assert!(!overloaded(&open(), 0.995));
    assert!(!overloaded(&closed("block"), 0.5), "a closed loop offers nothing");
    let stalled_at_the_end = |outcome: &mut Measured| outcome.recording.tally.completed = COMMANDS / 100 * 98;
    assert!(!said(&open(), stalled_at_the_end).contains(&"overloaded".to_owned()), "no queue has grown");
    // With few random arrivals, 3 missing of 400 is chance.
    let few = spec("load.arrival = 'poisson'\nload.rate = 66").points().remove(0);
    let chance = |outcome: &mut Measured| {
        (outcome.recording.tally.intended, outcome.recording.tally.completed) = (396, 391);
    };
    assert!(!said(&few, chance).contains(&"overloaded".to_owned()));
}

#[test]
fn without_percentiles_no_warning_talks_of_them() {
    let mut outcome = healthy();
    outcome.recording.tally.completed /= 10;
    outcome.recording.tally.unanswered = outcome.recording.tally.intended;
    let said = warnings(&open(), &outcome, [60.0, 70.0]).iter().map(ToString::to_string).collect::<String>();
    assert!(
        said.contains("10.0 % of the offered load completed, and none of the commands due in the window"),
        "{said}"
    );
    assert!(!said.contains("the length of the run") && !said.contains("counted up to that moment"), "{said}");
}

#[test]
fn a_generator_that_sends_late_is_the_limit() {
    let lag = |lag_ns: u64, commands: u64| {
        move |outcome: &mut Measured| {
            outcome.recording.send_lag.reset();
            outcome.recording.send_lag.record_n(2_000, COMMANDS - commands).expect("in range");
            outcome.recording.send_lag.record_n(lag_ns, commands).expect("in range");
        }
    };
    assert_eq!(said(&open(), lag(60_000, COMMANDS / 50)), ["generator_limited"]);
    assert_eq!(said(&open(), lag(45_000, COMMANDS / 50)), [""; 0], "most of the time is the cluster's");
    assert_eq!(said(&open(), lag(60_000, COMMANDS / 200)), [""; 0], "less than one in a hundred moves no percentile");
    let linger = spec(&format!("load.rate = {PER_SECOND}\nbatch.linger = '20us'")).points().remove(0);
    assert_eq!(said(&linger, lag(65_000, COMMANDS / 50)), [""; 0], "what was asked to wait is not late");
    assert_eq!(said(&linger, lag(75_000, COMMANDS / 50)), ["generator_limited"]);
    let slow_system = |outcome: &mut Measured| {
        lag(60_000, COMMANDS / 50)(outcome);
        outcome.recording.response.reset();
        outcome.recording.response.record_n(1_000_000, COMMANDS).expect("in range");
    };
    assert_eq!(said(&open(), slow_system), [""; 0], "next to such times it does not matter");
}

/// The lags and response times of the quickstart, measured on two shared cores that were otherwise idle.
#[test]
fn a_wake_up_that_all_commands_wait_for_is_no_doubt() {
    let idle_machine = |outcome: &mut Measured| {
        let (response, lag) = (&mut outcome.recording.response, &mut outcome.recording.send_lag);
        response.reset();
        lag.reset();
        for (part, response_ns, lag_ns) in [(50, 81_215, 22_223), (40, 114_687, 44_799), (10, 201_343, 63_807)] {
            response.record_n(response_ns, COMMANDS * part / 100).expect("in range");
            lag.record_n(lag_ns, COMMANDS * part / 100).expect("in range");
        }
        outcome.clients.busiest_cpu_ns = outcome.window_ns * 97 / 100;
    };
    assert_eq!(said(&open(), idle_machine), [""; 0]);
}

#[test]
fn a_late_generator_names_the_percentiles_that_are_its_own() {
    let mut outcome = healthy();
    outcome.recording.send_lag.record_n(60_000, COMMANDS / 20).expect("in range");
    let said = warnings(&open(), &outcome, [60.0; 2]).into_iter().map(|warning| warning.to_string());
    let reason = said.into_iter().find(|text| text.starts_with("generator_limited: ")).expect("it is late");
    assert_eq!(reason, "generator_limited: commands were sent late by 60.0 us of a p99 of 100 us");
}

fn fault(at_s: i64, kind: EventKind, node: u32) -> Event {
    Event { at_ns: at_s * INTERVAL_NS.cast_signed(), kind, node: NodeId(node) }
}

#[test]
fn a_missing_majority_is_not_called_overloaded() {
    let text = |events: Vec<Event>| {
        let mut outcome = healthy();
        fall_behind(&mut outcome, 0.5);
        outcome.events.extend(events);
        let said = warnings(&open(), &outcome, [60.0; 2]).into_iter().map(|warning| warning.to_string());
        said.into_iter()
            .find(|text| text.starts_with("overloaded") || text.starts_with("no_majority"))
            .expect("a doubt")
    };
    let two_die = vec![fault(1, EventKind::Killed, 0), fault(2, EventKind::Paused, 2), fault(4, EventKind::Resumed, 2)];
    let expected = "no_majority: for 2.00 s too few replicas were up to decide anything, 1 of 3 at worst";
    assert_eq!(text(two_die), expected);
    assert!(text(vec![fault(1, EventKind::Killed, 0)]).starts_with("overloaded: "), "two of three decide");
}

#[test]
fn a_leader_without_a_successor_has_not_moved() {
    let led = |groups_led: Vec<[u32; 2]>| said(&open(), |outcome| outcome.groups_led = groups_led);
    assert_eq!(led(vec![[1, 0], [0, 0], [0, 0]]), ["leader_changed"]);
    assert_eq!(led(vec![[1, 0], [0, 1], [0, 0]]), ["leader_changed"]);
}

#[test]
fn a_mover_without_cpu_time_left_or_room_is_the_limit() {
    let moved = |share: f64, overrun: u64| {
        let cpu_ns = (share * (SECONDS * INTERVAL_NS) as f64) as u64;
        move |outcome: &mut Measured| {
            outcome.packets = Some(PacketsReport { links: Vec::new(), effort: Some(Effort { cpu_ns, overrun }) });
        }
    };
    assert_eq!(said(&open(), moved(0.85, 0)), [""; 0]);
    assert_eq!(said(&open(), moved(0.95, 0)), ["link_limited"]);
    assert_eq!(said(&open(), moved(0.1, 1)), ["link_limited"]);
    for wait in ["spin", "yield"] {
        assert_eq!(said(&closed(wait), moved(1.0, 0)), [""; 0], "it was told to {wait}");
    }
}

#[test]
fn a_generator_without_cpu_time_left_is_the_limit() {
    let busy = |share: f64| {
        move |outcome: &mut Measured| outcome.clients.busiest_cpu_ns = (outcome.window_ns as f64 * share) as u64
    };
    assert_eq!(said(&closed("block"), busy(0.95)), ["generator_limited"]);
    assert_eq!(said(&closed("block"), busy(0.85)), [""; 0]);
    assert_eq!(said(&open(), busy(0.95)), [""; 0], "in an open loop it would send late");
    for wait in ["spin", "yield"] {
        assert_eq!(said(&closed(wait), busy(0.95)), ["generator_limited"], "idle polling is no busy time");
    }
}

#[test]
fn each_problem_has_its_warning() {
    assert_eq!(said(&open(), |outcome| outcome.replicas.counters.strangers = 1), ["disturbed"]);
    assert_eq!(said(&open(), |outcome| outcome.clients.counters.lost_connections = 1), ["disturbed"]);
    assert_eq!(said(&open(), |outcome| outcome.totals[0].malformed = 1), ["disturbed"]);
    assert_eq!(said(&open(), |outcome| outcome.events[0].at_ns = 5), ["leader_changed"]);
    assert_eq!(said(&open(), |outcome| outcome.cores = 1), ["shared_cores"]);
    let cases = [("block", "own", false), ("yield", "own", false), ("spin", "own", true), ("spin", "shared", false)];
    for (wait, threads, advised) in cases {
        let config = format!(
            "load.arrival = 'closed'\ncluster = {{ transport = 'mem', wait = '{wait}', threads = '{threads}' }}"
        );
        let point = spec(&config).points().remove(0);
        let mut shared = healthy();
        shared.cores = 1;
        let said: Vec<_> = warnings(&point, &shared, [60.0; 2]).iter().map(ToString::to_string).collect();
        let shared = said.iter().find(|said| said.starts_with("shared_cores: ")).expect("it is");
        assert_eq!(shared.contains("\"yield\""), advised, "{wait}: {shared}");
    }
    let busy = |others_share, stolen_share| {
        said(&open(), |outcome| outcome.interference = Some(Interference { others_share, stolen_share }))
    };
    assert_eq!([busy(0.48, 0.0), busy(0.0, 0.12)], [["busy_machine"], ["busy_machine"]]);
    assert_eq!(busy(0.05, 0.05), [""; 0]);
}

#[test]
fn a_link_that_is_longer_than_it_was_to_be_is_noticed() {
    let shaped = |delay: &str| {
        let regions = "round_trips = 'a-b 1ms, a-c 1ms, b-c 1ms'";
        spec(&format!("[network]\nemulation = 'shape'\nclient_delay = '{delay}'\n{regions}")).points().remove(0)
    };
    let late = |outcome: &mut Measured| outcome.lateness.record_n(45_000, 1000).expect("in range");
    assert_eq!(said(&shaped("400us"), late), ["loose_clocks"]);
    assert_eq!(said(&shaped("500us"), late), [""; 0], "half of a round trip is as short");
    assert_eq!(said(&shaped("0us"), late), [""; 0], "what is no way is not to be kept to");
}

/// A load far beyond the cluster. The cluster falls behind and reports it, and the percentiles include every command that
/// was due.
#[test]
#[ignore = "long"]
fn a_flood_overloads() {
    let lines = "[cluster]\nprotocol = 'raft'\ntransport = 'sim'\n[load]\narrival = 'constant'\nrate = 200_000_000\nin_flight_limit = 2000\nresend = '500ms'\n[run]\nwarmup = '0ms'\nduration = '20ms'";
    let outcome = measure(lines, &[]);
    let codes = codes(&spec(lines).points()[0], &outcome);
    for code in ["overloaded", "generator_limited"] {
        assert!(codes.contains(&code.to_owned()), "{code}: {codes:?}");
    }
    assert_eq!(outcome.recording.response.len(), outcome.recording.tally.intended);
    assert!(outcome.recording.tally.intended.abs_diff(4_000_000) <= 1, "{}", outcome.recording.tally.intended);
}

/// The number of commands in flight is not limited and the server only echoes, so the client is the bottleneck: each of its
/// turns takes a millisecond, in which twice as many commands come due as it sends.
#[test]
fn a_starved_generator_says_so() {
    let lines = "cluster = { protocol = 'echo', replicas = 1, transport = 'sim' }
        load = { arrival = 'constant', rate = 2_048_000 }
        cost = { turn = '1ms' }
        run = { warmup = '0ms', duration = '30ms' }";
    let outcome = measure(lines, &[]);
    let codes = codes(&spec(lines).points()[0], &outcome);
    assert!(codes.contains(&"generator_limited".to_owned()), "{codes:?}");
    assert_eq!(outcome.recording.tally.late, 0, "it was not the cap");
}
