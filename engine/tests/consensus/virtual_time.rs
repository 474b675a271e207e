//! Simulated clusters, compared with values computed by hand.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_config::spec::Spec;
use quorumbench_harness::cluster::{self, Event, EventKind, Extras, Fault, FaultKind, Measured};
use quorumbench_harness::results::PointRecord;

use crate::support;

/// A single command in flight, one command per batch, and nodes without processing time.
const ONE_AT_A_TIME: &str = "
name = 'virtual'
cluster = { transport = 'sim' }
batch = { commands = 1 }
load = { arrival = 'closed', outstanding = 1 }
network = { delay = '3ms', client_delay = '0us' }
cost = { turn = '0us', frame = '0us', kib = '0us' }
run = { warmup = '500ms', duration = '2s' }
";

fn measure_with(config: &str, seed: u64, set: &[&str]) -> Measured {
    measure_through(config, seed, set, &[])
}

fn measure_through(config: &str, seed: u64, set: &[&str], faults: &[Fault]) -> Measured {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let spec = Spec::parse(config, "virtual.toml", &set).expect("a valid config");
    let point = &spec.points()[0];
    cluster::measure(point, spec.run(), seed, faults, Extras::default(), &AtomicBool::new(false), &mut |_| ())
        .expect("it runs")
}

fn measure(set: &[&str]) -> Measured {
    measure_with(ONE_AT_A_TIME, 1, set)
}

fn p50_ms(outcome: &Measured) -> f64 {
    outcome.recording.response.value_at_quantile(0.5) as f64 / 1e6
}

/// Checks that two values agree within 1 %.
fn is_about(measured: f64, computed: f64) {
    assert!((measured / computed - 1.0).abs() < 0.01, "{measured} is not about {computed}");
}

#[test]
fn a_commit_takes_one_round_trip_and_a_client_beside_the_leader_sees_it_then() {
    for replicas in ["replicas=3", "replicas=5", "replicas=7"] {
        for protocol in ["protocol=raft", "protocol=star"] {
            is_about(p50_ms(&measure(&[replicas, protocol])), 6.0);
        }
    }
}

#[test]
fn a_client_further_away_waits_for_its_own_round_trip_too() {
    is_about(p50_ms(&measure(&["client_delay=5ms"])), 6.0 + 10.0);
    is_about(p50_ms(&measure(&["client_delay=5ms", "protocol=echo"])), 10.0);
}

#[test]
fn a_link_may_be_longer_than_the_way_back() {
    let with = |protocol: &str, links: &str| {
        p50_ms(&measure_with(&format!("{ONE_AT_A_TIME}{links}"), 1, &[&format!("protocol={protocol}")]))
    };
    let late = |from: &str, to: &str| format!("[[links]]\nfrom = {from}\nto = {to}\ndelay = '20ms'\n");
    is_about(with("echo", &late("'clients'", "0")), 20.0);
    is_about(with("echo", &late("0", "'clients'")), 20.0);
    is_about(with("echo", &(late("'any'", "0") + &late("0", "'any'"))), 40.0);
    // The first replica leads a star, and needs one of the two others, however far away the third one is.
    is_about(with("star", &late("0", "2")), 6.0);
    is_about(with("star", &(late("0", "2") + &late("1", "'replicas'"))), 23.0);
    is_about(with("star", &(late("0", "'replicas'") + &late("'replicas'", "0"))), 40.0);
}

#[test]
fn across_regions_the_nearest_majority_decides() {
    let round_trips = "round_trips='a-b 20ms, a-c 60ms, b-c 90ms'";
    // The round trip from each leader to its nearest follower, plus the one from the client in region a.
    let expected = [20.0, 20.0 + 20.0, 60.0 + 60.0];
    for seed in 0..8 {
        let outcome = measure_with(ONE_AT_A_TIME, seed, &[round_trips, "election_timeout=1s", "heartbeat=100ms"]);
        let leader = outcome.events.iter().rfind(|event| event.kind == EventKind::Leader).expect("somebody leads");
        // The client's delay within its own region is zero.
        is_about(p50_ms(&outcome), expected[leader.node.0 as usize]);
    }
}

#[test]
fn work_takes_the_time_that_it_costs() {
    let outcome = measure(&["cost.turn=1ms", "network.delay=10ms", "protocol=echo"]);
    // One turn of the client and one of the server, without a delay in between.
    is_about(p50_ms(&outcome), 2.0);
    is_about(outcome.replicas.cpu_ns as f64, outcome.clients.cpu_ns as f64);
}

#[test]
fn a_narrow_link_is_the_limit() {
    // A slot of 1 KiB with its heads crosses two links to the followers, at 100 kB/s each.
    let outcome = measure(&["bandwidth=100KB", "payload=936B", "outstanding=64", "window=64", "delay=0us"]);
    let per_s = outcome.recording.tally.completed as f64 / 2.0;
    // Twenty heartbeats per second use some of the bandwidth.
    is_about(per_s, (100_000.0 - 20.0 * 64.0) / (64.0 + 24.0 + 4.0 + 936.0));
}

#[test]
fn a_commit_waits_for_the_slower_of_the_leaders_disk_and_a_followers_answer() {
    // The leader's disk syncs while the append is in flight, so a commit takes max(f, 2d + f) = 2d + f.
    for (delay, sync, expected) in [("3ms", "2ms", 8.0), ("3ms", "10ms", 16.0), ("0us", "7ms", 7.0)] {
        let set = [format!("delay={delay}"), format!("cost.sync={sync}"), "protocol=raft".into()];
        let set = set.each_ref().map(String::as_str);
        is_about(p50_ms(&measure(&set)), expected);
        is_about(p50_ms(&measure(&[&set[..2], &["protocol=star"]].concat())), expected);
    }
    is_about(p50_ms(&measure(&["replicas=1", "cost.sync=7ms"])), 7.0);
    is_about(p50_ms(&measure(&["protocol=echo", "cost.sync=7ms", "client_delay=5ms"])), 10.0);
}

#[test]
fn with_group_commit_the_window_is_the_limit_and_not_the_syncs() {
    // A turn writes the whole window at once, so all batches share a sync.
    let set = ["cost.sync=4ms", "commands=8", "outstanding=512", "window=64", "delay=3ms"];
    let per_s = measure(&set).recording.tally.completed as f64 / 2.0;
    is_about(per_s, 64.0 * 8.0 / (2.0 * 0.003 + 0.004));
}

#[test]
#[ignore = "long"]
fn a_command_during_a_sync_waits_for_it_and_for_the_next() {
    // Commands arrive evenly during a sync: they wait for half of it on average, and then for a whole one.
    let set = ["arrival=constant", "rate=10_000", "window=1024", "delay=0us", "cost.sync=10ms"];
    let outcome = measure(&set);
    is_about(outcome.recording.tally.completed as f64 / 2.0, 10_000.0);
    is_about(outcome.recording.response.mean() / 1e6, 15.0);
    is_about(outcome.recording.response.max() as f64 / 1e6, 20.0);
}

#[test]
fn a_slow_disk_is_the_limit() {
    let outcome = measure(&["disk_bandwidth=10MB", "payload=936B", "outstanding=64", "window=64", "delay=0us"]);
    is_about(outcome.recording.tally.completed as f64 / 2.0, 10_000_000.0 / (64.0 + 24.0 + 4.0 + 936.0));
}

#[test]
#[ignore = "long"]
fn the_same_seed_gives_the_same_world_and_another_seed_another() {
    let set = ["jitter=1ms", "loss=0.01", "arrival=poisson", "rate=2000", "resend=50ms"];
    let fingerprint = |seed| {
        let outcome = measure_with(ONE_AT_A_TIME, seed, &set);
        let histogram: Vec<_> = outcome.recording.response.iter_recorded().map(|at| at.value_iterated_to()).collect();
        (histogram, outcome.recording.tally, outcome.replicas.counters, outcome.events)
    };
    assert_eq!(fingerprint(1), fingerprint(1));
    assert_ne!(fingerprint(1), fingerprint(2));
}

/// Clients with a constant rate send in turn, so their commands never coincide, however many clients there are.
#[test]
#[ignore = "long"]
fn a_constant_rate_is_one_metronome_over_all_clients() {
    let of = |clients: &str, rate: &str| measure(&["arrival=constant", "cost.turn=5us", clients, rate]);
    let alone = of("clients=1", "rate=1000").recording;
    for clients in ["clients=10", "clients=50"] {
        let together = of(clients, "rate=1000").recording;
        assert_eq!(together.tally.intended, alone.tally.intended, "{clients}");
        is_about(together.response.value_at_quantile(0.99) as f64, alone.response.value_at_quantile(0.99) as f64);
    }
    assert_eq!(of("clients=50", "rate=5").recording.tally.completed, 10, "fewer commands a second than clients");
}

/// With a round trip of 10 ms, a window of 4 batches of 16 carries 6,400 commands per second, but only 400 in batches of
/// one.
#[test]
#[ignore = "long"]
fn an_open_loop_fills_its_batches_where_the_window_is_short() {
    let common = ["arrival=constant", "delay=5ms", "commands=16", "window=4"];
    for more in [["clients=1", "groups=1", "client_delay=0us"], ["clients=8", "groups=2", "client_delay=5ms"]] {
        let of = |rate: &str| measure(&[&common[..], &more, &[rate]].concat()).recording;
        let idle = of("rate=200").response;
        assert!(idle.max() < idle.min() + idle.min() / 500, "{more:?}: where there is room nothing waits");
        for rate in [1000, 3000, 6000] {
            let recording = of(&format!("rate={rate}"));
            let tally = recording.tally;
            is_about(tally.completed as f64 / 2.0, f64::from(rate));
            is_about(tally.service_sum_ns as f64, tally.in_flight_ns as f64);
            assert!(recording.response.max() < 90_000_000, "{more:?}, {rate}: {}", recording.response.max());
            assert!(
                recording.send_lag.max() < 10_000,
                "{more:?}, {rate}: the generator is late by {}",
                recording.send_lag.max()
            );
        }
    }
}

/// Batches that wait for the window are not resent while the leader answers others.
#[test]
#[ignore = "long"]
fn beyond_its_limit_an_open_loop_does_not_flood_the_leader() {
    let outcome = measure(&["arrival=constant", "rate=3200", "window=4", "delay=5ms", "duration=4s"]);
    assert_eq!(outcome.recording.tally.resent, 0);
    is_about(outcome.recording.tally.completed as f64 / 4.0, 400.0);
}

#[test]
fn lost_packets_delay_frames_and_lose_none() {
    let outcome = measure(&["loss=0.05", "resend=40ms", "outstanding=16", "window=16"]);
    assert_eq!(outcome.recording.tally.unanswered, 0);
    assert!(outcome.recording.tally.completed > 500, "{:?}", outcome.recording.tally);
    assert_eq!(outcome.replicas.counters.dropped_frames, 0);
    assert!(outcome.recording.response.max() > 2 * outcome.recording.response.value_at_quantile(0.5));
}

#[test]
fn jitter_is_distributed_as_it_is_told_to_be() {
    // The command and its answer each have 1 ms of jitter on average, and the server takes no time.
    let way = |distribution: &str| measure(&["protocol=echo", "jitter=1ms", distribution]).recording.response;
    for distribution in ["uniform", "normal", "exponential", "pareto"] {
        let response = way(&format!("jitter_distribution={distribution}"));
        assert!((response.mean() / 2e6 - 1.0).abs() < 0.1, "{distribution}: {}", response.mean());
    }
    assert!(way("jitter_distribution=uniform").max() <= 4_010_000);
    assert!(way("jitter_distribution=pareto").max() > 10_000_000);
}

#[test]
fn reordered_frames_are_late_and_not_lost() {
    let set = ["reorder=0.2", "reorder_delay=5ms", "protocol=echo", "client_delay=1ms"];
    let outcome = measure(&set);
    assert_eq!((outcome.recording.tally.unanswered, outcome.replicas.counters.dropped_frames), (0, 0));
    // The frame is late on neither way, on one, or on both.
    let shares = [(0.5, 2e6), (0.8, 7e6), (0.99, 12e6)];
    shares.into_iter().for_each(|(quantile, ns)| {
        is_about(outcome.recording.response.value_at_quantile(quantile) as f64, ns);
    });
}

/// The time of the faults: 100 ms into the window.
const AT: Duration = Duration::from_millis(100);

/// Returns the events of a cluster of five with these faults. Checks that every command is answered.
fn events(faults: &[Fault]) -> Vec<Event> {
    let set = ["replicas=5", "arrival=poisson", "rate=1000", "resend=50ms", "cost.sync=1ms"];
    let outcome = measure_through(ONE_AT_A_TIME, 1, &set, faults);
    assert_eq!(outcome.recording.tally.unanswered, 0, "{faults:?}");
    outcome.events.into_iter().filter(|event| event.at_ns >= 0).collect()
}

#[test]
#[ignore = "long unless optimised"]
fn leaders_die_for_good_one_after_the_other() {
    let events = events(&[Fault::new(AT, FaultKind::Kill); 2]);
    let kinds: Vec<_> = events.iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Killed, EventKind::Leader, EventKind::Killed, EventKind::Leader], "{events:?}");
    assert_eq!(events[0].at_ns, 100_000_000);
    assert_eq!(events[1].node, events[2].node, "the second fault waits for a leader");
    assert!(events[1].at_ns > events[0].at_ns + 300_000_000, "nobody loses patience sooner: {events:?}");
    assert!(events[0].node != events[1].node && events[2].node != events[3].node, "{events:?}");
    assert_ne!(events[0].node, events[3].node, "the dead stay dead");
}

#[test]
fn a_leader_that_was_down_comes_back_on_time() {
    let events = events(&[Fault::new(AT, FaultKind::Kill).lasting(Duration::from_millis(50))]);
    let [killed, restarted, ..] = events[..] else { panic!("{events:?}") };
    assert_eq!((killed.kind, restarted.kind, killed.node), (EventKind::Killed, EventKind::Restarted, restarted.node));
    assert_eq!(restarted.at_ns, killed.at_ns + 50_000_000);
}

#[test]
fn leadership_is_handed_over_without_waiting_for_anybodys_patience() {
    let events = events(&[Fault::new(AT, FaultKind::Transfer)]);
    let [asked, leads] = events[..] else { panic!("{events:?}") };
    assert_eq!((asked.kind, leads.kind), (EventKind::Transfer, EventKind::Leader));
    assert_eq!(leads.node.0, (asked.node.0 + 1) % 5);
    assert!(leads.at_ns - asked.at_ns < 50_000_000, "a few round trips and syncs: {events:?}");
}

/// Five replicas with a single proposer. The two phases and the decision take five messages between the proposer and each of
/// the others.
#[test]
fn a_decision_of_paxos_takes_two_round_trips_and_one_round() {
    let outcome = measure(&["protocol=paxos", "replicas=5", "duration=10s"]);
    is_about(p50_ms(&outcome), 2.0 * 6.0);
    let slots = outcome.busiest.slots as f64;
    is_about(outcome.together.rounds as f64 / slots, 1.0);
    // Each replica also sends heartbeats to one other, which answers if it is ahead.
    let heartbeats = 5.0 * 10.0 / 0.05;
    let others = outcome.together.messages as f64 - slots * 20.0;
    assert!((heartbeats..1.5 * heartbeats).contains(&others), "{others} other messages");
    let silent = measure(&["protocol=paxos", "replicas=5", "duration=10s", "heartbeat=15s", "election_timeout=1m"]);
    is_about(silent.together.messages as f64, silent.busiest.slots as f64 * 20.0);
}

#[test]
fn proposers_that_compete_need_more_rounds() {
    let rounds = |proposers: &str| {
        let outcome =
            measure(&["protocol=paxos", "replicas=5", "clients=5", "outstanding=5", proposers, "backoff=12ms"]);
        assert_eq!(outcome.recording.tally.unanswered, 0);
        outcome.together.rounds as f64 / outcome.busiest.slots as f64
    };
    is_about(rounds("proposers=1"), 1.0);
    let (two, five) = (rounds("proposers=2"), rounds("proposers=5"));
    assert!(two > 1.05 && five > 1.05, "{two} and {five} rounds");
}

#[test]
fn a_point_stands_over_the_baselines_that_have_its_leader() {
    let set =
        ["protocol=[echo,star,raft]", "leader=[0,1,2]", "round_trips=a-b 10ms, a-c 30ms, b-c 20ms", "client_delay=1ms"];
    let out = tempfile::tempdir().expect("a folder");
    let finished = support::run_into(&support::spec_with(ONE_AT_A_TIME, &[], &set), out.path());
    let points: Vec<PointRecord> = support::lines(&finished);
    let of_raft = points.iter().filter(|point| point.axes["protocol"] == "raft");
    let ratios: Vec<_> = of_raft
        .map(|point| point.baseline.and_then(|baseline| baseline.echo_p50_ratio.and(baseline.star_p50_ratio)))
        .collect();
    assert!(
        ratios.len() == 3 && ratios.iter().all(|ratio| ratio.is_some_and(|ratio| (ratio - 1.0).abs() < 0.01)),
        "{ratios:?}"
    );
}
