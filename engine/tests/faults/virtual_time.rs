//! Measurements of faults in virtual time, compared with values computed by hand.

use std::time::Duration;

use quorumbench_config::spec::Spec;
use quorumbench_harness::cluster::{EventKind, Fault, FaultKind, FaultReport, Measured, Target};
use quorumbench_harness::diagnosis::doubts::Repetition;

/// One command per millisecond, each in its own slot, and a delay of a millisecond between replicas. Nothing else takes
/// time.
const STEADY: &str = "
name = 'steady'
cluster = { transport = 'sim', election_timeout = '100ms', heartbeat = '10ms' }
batch = { commands = 1, window = 32 }
load = { arrival = 'constant', rate = 1000, resend = '10ms' }
network = { delay = '1ms', client_delay = '0us' }
cost = { turn = '0us', frame = '0us', kib = '0us' }
run = { warmup = '500ms', duration = '3s' }
";

const MS: u64 = 1_000_000;
const AT: Duration = Duration::from_secs(1);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn measure(set: &[&str], faults: &[Fault]) -> Measured {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let spec = Spec::parse(STEADY, "steady.toml", &set).expect("a valid config");
    let (outcome, trace) = crate::support::traced(&spec.points()[0], spec.run(), 1, faults).expect("it runs");
    trace.verify(spec.points()[0].cluster.machine).expect("nothing that was answered is lost");
    assert_eq!(outcome.faults.len(), faults.len());
    outcome
}

/// Runs a single fault, checks its times, and returns its report.
fn report(set: &[&str], fault: Fault) -> FaultReport {
    let outcome = measure(set, &[fault]);
    let [report] = outcome.faults[..] else { panic!("{:?}", outcome.faults) };
    assert_eq!(report.at_ns, Some((AT.as_nanos() as u64).cast_signed()), "{report:?}");
    let lasts = fault.lasts.map(|lasts| ((AT + lasts).as_nanos() as u64).cast_signed());
    assert_eq!(report.until_ns, lasts, "{report:?}");
    report
}

fn is_within(measured: Option<u64>, least_ms: u64, most_ms: u64) -> bool {
    measured.is_some_and(|ns| (least_ms * MS..=most_ms * MS).contains(&ns))
}

/// Followers wait for one to two election timeouts after the leader's last message, which was sent within a command of its
/// death. The election is added to this.
#[test]
#[ignore = "long"]
fn a_leader_that_loses_its_power_costs_an_election_timeout() {
    for protocol in ["raft", "multipaxos", "zab"] {
        for timeout in [100, 300] {
            let set = [format!("protocol={protocol}"), format!("election_timeout={timeout}ms")];
            let after = report(&set.each_ref().map(String::as_str), Fault::new(AT, FaultKind::PowerOff));
            assert!(is_within(after.leader_ns, timeout - 15, 2 * timeout + 30), "{protocol} {timeout}: {after:?}");
            let leader = after.leader_ns.expect("it was just looked at");
            assert!(is_within(after.gap_ns, leader / MS - 2, leader / MS + 35), "{protocol} {timeout}: {after:?}");
            // Commands that came due during the outage are answered at once.
            let back = after.throughput_back_ns.expect("it comes back");
            assert!(back + 10 * MS > after.gap_ns.expect("seen") && back < leader + 100 * MS, "{after:?}");
            assert!(after.p99_back_ns > after.throughput_back_ns, "late answers count until they leave the span");
            assert!(after.unknown > 0 && after.unknown <= after.resent, "{after:?}");
            assert!(after.resent <= leader / MS + 60, "only what was sent to the dead: {after:?}");
        }
    }
}

#[test]
#[ignore = "long"]
fn where_every_replica_leads_none_begins_to() {
    let after = report(&["protocol=paxos"], Fault::new(AT, FaultKind::Kill).on(Target::Id(1)).lasting(ms(700)));
    assert_eq!(after.leader_ns, None, "it says that it leads as it comes back: {after:?}");
    assert!(after.catch_up_ns.is_some(), "{after:?}");
}

#[test]
#[ignore = "long"]
fn of_two_pauses_the_second_begins_when_the_first_is_over() {
    let pause = |at| Fault::new(ms(at), FaultKind::Pause).on(Target::Id(2)).lasting(ms(200));
    let outcome = measure(&[], &[pause(1000), pause(1100)]);
    let times: Vec<_> = outcome.faults.iter().map(|fault| (fault.at_ns, fault.until_ns)).collect();
    let at = |at: u64| Some((at * MS).cast_signed());
    assert_eq!(times, [(at(1000), at(1200)), (at(1200), at(1400))]);
}

#[test]
fn a_dead_leader_that_returns_catches_up_on_what_it_missed() {
    let after = report(&[], Fault::new(AT, FaultKind::Kill).lasting(ms(700)));
    // The replica hears from the leader within a heartbeat, and then needs a few round trips to fetch the missing slots.
    assert!(is_within(after.catch_up_ns, 1, 60), "{after:?}");
    let missed = 1000 * 700 / 1000 - 250;
    assert!(after.catch_up_bytes.is_some_and(|bytes| bytes > missed * (64 + 16)), "{after:?}");
}

#[test]
fn a_partition_costs_what_a_death_does_and_ends_on_time() {
    let after = report(&[], Fault::new(AT, FaultKind::Partition).lasting(ms(600)));
    assert!(is_within(after.leader_ns, 85, 230) && is_within(after.gap_ns, 85, 265), "{after:?}");
    assert!(after.catch_up_ns.is_some() && after.lag_slots.is_some_and(|lag| lag > 300), "{after:?}");
}

#[test]
fn a_leader_that_stands_still_is_replaced_and_follows_when_it_goes_on() {
    let after = report(&[], Fault::new(AT, FaultKind::Pause).lasting(ms(600)));
    assert!(is_within(after.leader_ns, 85, 230) && is_within(after.gap_ns, 85, 265), "{after:?}");
    assert!(after.catch_up_ns.is_some(), "{after:?}");
}

/// One command per millisecond, each in its own slot: more slots are in flight to the far follower than fit into a window.
#[test]
#[ignore = "long"]
fn a_far_follower_takes_the_place_of_a_near_one_that_dies() {
    for protocol in ["raft", "multipaxos", "zab"] {
        let set = [
            &format!("protocol={protocol}"),
            "round_trips=virginia-ohio 12ms, virginia-oregon 70ms, ohio-oregon 60ms",
            "election_timeout=500ms",
            "resend=1s",
        ];
        let after = report(&set, Fault::new(AT, FaultKind::Kill).on(Target::Follower));
        assert!(after.gap_ns.is_none_or(|gap| gap < 100 * MS), "{protocol}: {after:?}");
    }
}

#[test]
fn leadership_that_is_handed_over_costs_a_few_round_trips() {
    let after = report(&[], Fault::new(AT, FaultKind::Transfer));
    assert!(is_within(after.leader_ns, 1, 6) && is_within(after.gap_ns, 1, 25), "{after:?}");
    assert_eq!((after.throughput_back_ns, after.until_ns), (Some(0), None), "{after:?}");
}

#[test]
fn a_follower_that_stands_still_costs_nothing_and_lags_by_what_was_decided_without_it() {
    let after = report(&[], Fault::new(AT, FaultKind::Pause).on(Target::Follower).lasting(ms(300)));
    assert!(is_within(after.gap_ns, 1, 2), "a command a millisecond: {after:?}");
    assert_eq!((after.throughput_back_ns, after.p99_back_ns, after.leader_ns), (Some(0), Some(0), None));
    assert!(after.lag_slots.is_some_and(|lag| (290..=305).contains(&lag)), "{after:?}");
    assert_eq!((after.lag_grows, after.unknown, after.resent), (None, 0, 0), "{after:?}");
    assert!(is_within(after.catch_up_ns, 0, 30), "{after:?}");
}

#[test]
#[ignore = "long"]
fn a_slow_link_adds_what_it_says_to_every_way_from_there() {
    let slow = |lasts: Option<Duration>| {
        let fault = Fault::new(AT, FaultKind::SlowLink { extra: ms(5) });
        let fault = Fault { lasts, ..fault };
        let outcome = measure(&["resend=100ms", "duration=4s"], &[fault]);
        // The delay applies on the way to the follower and on the way to the client. The follower's answer is not delayed.
        let longest = outcome.recording.response.max() as f64 / 1e6;
        assert!((longest - 12.0).abs() < 0.1, "{longest} ms");
        outcome.faults[0]
    };
    let for_good = slow(None);
    assert_eq!((for_good.p99_back_ns, for_good.until_ns), (None, None), "{for_good:?}");
    let for_a_second = slow(Some(ms(1000)));
    assert!(is_within(for_a_second.p99_back_ns, 1000, 1050), "{for_a_second:?}");
}

#[test]
fn a_slow_disk_adds_what_it_says_to_every_sync() {
    let fault = Fault::new(AT, FaultKind::SlowDisk { extra: ms(20) }).lasting(ms(500));
    let outcome = measure(&["replicas=1", "cost.sync=1ms", "rate=10"], &[fault]);
    let longest = outcome.recording.response.max() as f64 / 1e6;
    assert!((longest - 21.0).abs() < 0.1, "{longest} ms");
    assert!((outcome.recording.response.min() as f64 / 1e6 - 1.0).abs() < 0.1);
    let kinds: Vec<_> = outcome.events.iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Leader, EventKind::Slowed, EventKind::Recovered]);
}

#[test]
fn a_slow_node_takes_as_many_times_as_long() {
    let fault = Fault::new(AT, FaultKind::Slow { factor: 10 });
    let outcome = measure(&["protocol=echo", "cost.turn=1ms", "rate=10", "resend=1s"], &[fault]);
    // One turn of the client, and one of the server.
    let at = |quantile| outcome.recording.response.value_at_quantile(quantile) as f64 / 1e6;
    let (first_second, later) = (at(0.2), at(0.6));
    assert!((first_second - 2.0).abs() < 0.1 && (later - 11.0).abs() < 0.1, "{first_second}, {later} ms");
}

/// Measures a slowed follower, and returns the fault's report with the warnings about a growing lag. `cost` determines
/// whether the follower keeps up.
fn of_a_slow_follower(cost: &str) -> (FaultReport, Vec<String>) {
    let set = [cost, "duration=4s", "resend=1s"];
    let outcome = measure(&set, &[Fault::new(AT, FaultKind::Slow { factor: 10 }).on(Target::Follower)]);
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let spec = Spec::parse(STEADY, "steady.toml", &set).expect("a valid config");
    let point = &spec.points()[0];
    let record = Repetition::of_probe(&spec, point, spec.run(), &outcome).with_warnings(Vec::new());
    let said = record.warnings.iter().map(ToString::to_string);
    (outcome.faults[0], said.filter(|warning| warning.starts_with("replica_lagged: ")).collect())
}

#[test]
#[ignore = "long"]
fn a_follower_that_keeps_up_is_not_said_to_fall_behind() {
    // Ten times 10 us is far below a millisecond.
    let (after, said) = of_a_slow_follower("cost.turn=10us");
    assert_eq!((after.lag_grows, said.len()), (Some(false), 0), "{after:?}");
    assert!(after.lag_slots.is_some_and(|lag| lag < 10), "{after:?}");
}

#[test]
#[ignore = "long"]
fn a_follower_that_cannot_keep_up_is_said_to_fall_behind() {
    // The slowed follower needs 1.3 ms per slot, so it handles fewer than 800 of 1000 per second. The leader handles six
    // frames in 0.78 ms.
    let (after, said) = of_a_slow_follower("cost.frame=130us");
    assert_eq!((after.lag_grows, said.len()), (Some(true), 1), "{after:?}");
    assert!(after.lag_slots.is_some_and(|lag| lag > 3 * 200), "{after:?}");
    assert!(said[0].contains("slots behind, and its lag was still growing"), "{said:?}");
}

/// Each slot is a batch of one command: a head, a length and 16 bytes.
#[test]
#[ignore = "long"]
fn the_log_is_kept_for_a_dead_follower_until_a_snapshot_replaces_it() {
    for protocol in ["raft", "multipaxos", "zab"] {
        let kept = |slots: &str| {
            let set = [&*format!("protocol={protocol}"), slots, "trailing_slots=32"];
            let outcome = measure(&set, &[Fault::new(AT, FaultKind::Kill).on(Target::Follower)]);
            let snapshots = outcome.totals.iter().map(|stats| stats.snapshots).max();
            (outcome.faults[0].others_kept_bytes.expect("it is known"), snapshots)
        };
        let ((all, none), (some, many)) = (kept("snapshot_slots=100_000"), kept("snapshot_slots=100"));
        assert!(all > 1950 * 44 && none == Some(0), "{protocol}: {all} {none:?}");
        assert!(some < 400 * 44 && many > Some(5), "{protocol}: {some} {many:?}");
    }
}

#[test]
#[ignore = "long"]
fn faults_of_a_crash_loop_answer_for_their_own_time() {
    let times = [1000, 1500, 2000].map(|at| Fault::new(ms(at), FaultKind::Restart).on(Target::Follower));
    let outcome = measure(&[], &times);
    let at: Vec<_> = outcome.faults.iter().map(|fault| fault.at_ns.expect("it happened") / MS.cast_signed()).collect();
    assert_eq!(at, [1000, 1500, 2000]);
    for fault in &outcome.faults {
        assert!(fault.until_ns == fault.at_ns && is_within(fault.gap_ns, 1, 2), "{fault:?}");
    }
}

/// The second fault on a leader must wait until there is one, which requires the first fault to end.
#[test]
#[ignore = "long unless optimised"]
fn a_fault_that_waits_does_not_hold_up_the_end_of_another() {
    let kill = |at, target| Fault::new(ms(at), FaultKind::Kill).on(target);
    let outcome = measure(
        &["resend=50ms"],
        &[
            kill(1000, Target::Follower).lasting(ms(600)),
            kill(1010, Target::Leader),
            kill(1020, Target::Leader).lasting(ms(200)),
        ],
    );
    let began: Vec<_> =
        outcome.faults.iter().map(|fault| fault.at_ns.expect("it happened") / MS.cast_signed()).collect();
    assert!(began[0] == 1000 && began[1] == 1010 && began[2] > 1600, "{began:?}");
    assert_eq!(outcome.recording.tally.unanswered, 0);
}

/// The replica restarts after 200 ms, and stays isolated for another 300 ms.
#[test]
#[ignore = "long"]
fn a_partition_outlasts_a_restart() {
    let cut_off = Fault::new(AT, FaultKind::Partition).on(Target::Id(2)).lasting(ms(600));
    let kill = Fault::new(AT + ms(100), FaultKind::Kill).on(Target::Id(2)).lasting(ms(200));
    let outcome = measure(&["election_timeout=1s"], &[cut_off, kill]);
    let at = |kind: &dyn Fn(EventKind) -> bool| {
        let at = outcome.events.iter().filter(|event| event.at_ns > 0 && kind(event.kind)).map(|event| event.at_ns);
        at.map(|at| at / MS.cast_signed()).collect::<Vec<_>>()
    };
    assert_eq!(at(&|kind| kind == EventKind::Isolated), [1000, 1300]);
    assert_eq!(
        (at(&|kind| kind == EventKind::Restarted), at(&|kind| kind == EventKind::Healed)),
        (vec![1300], vec![1600])
    );
    let caught_up = at(&|kind| matches!(kind, EventKind::CaughtUp { .. }));
    assert!(caught_up.iter().all(|&at| at > 1600), "{caught_up:?}");
}

#[test]
#[ignore = "long"]
fn the_same_seed_gives_the_same_aftermath() {
    let any = Fault::new(AT, FaultKind::Kill).on(Target::Any).lasting(ms(300));
    let run = || measure(&["network.jitter=200us"], &[any]).faults;
    assert_eq!(run(), run());
}

#[test]
#[ignore = "long"]
fn a_fault_that_finds_nobody_is_said_not_to_have_happened() {
    let nobody = Fault::new(ms(1500), FaultKind::Kill).on(Target::Id(0));
    let outcome = measure(&["replicas=5"], &[Fault::new(AT, FaultKind::Kill).on(Target::Id(0)), nobody]);
    let [first, second] = outcome.faults[..] else { panic!("two") };
    assert!(first.at_ns.is_some() && first.gap_ns.is_some());
    assert_eq!((second.node, second.at_ns, second.gap_ns), (None, None, None));
}
