//! Emulated links: no frame arrives early, none is lost without being configured to, and results contain the configured
//! values.
//!
//! Only minimum times are checked, because a busy machine may add any delay.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_config::spec::Spec;
use quorumbench_harness::cluster::{self, EventKind, Extras, Fault, FaultKind, Measured};
use quorumbench_harness::results::{Percentiles, decode_histogram};
use serde_json::Value as Json;
use support::desk::{Desk, fails, whole};
use support::{measure, run_spec, spec, uring_works};

use crate::support;

/// A closed loop with a single command in flight.
const ONE_AT_A_TIME: &str = "[batch]\ncommands = 1\n[load]\narrival = 'closed'\noutstanding = 1";

fn shaped(cluster: &str, network: &str, more: &str) -> String {
    format!(
        "[cluster]\nelection_timeout = '10m'\nheartbeat = '100ms'\n{cluster}\n[network]\nemulation = 'shape'\n{network}\n\
         {more}\n[run]\nwarmup = '20ms'\nduration = '2m'\nuntil_answered = 20"
    )
}

/// Returns the shortest response time in milliseconds, which is recorded to three digits.
fn quickest_ms(outcome: &Measured) -> f64 {
    let tally = outcome.recording.tally;
    assert!(tally.completed > 0 && tally.unanswered == 0, "{tally:?} {:?}", outcome.events);
    outcome.recording.response.min() as f64 / 1e6 * 1.001
}

fn a_commit_takes_its_ways(transport: &str) {
    let network = "delay = '5ms'\nclient_delay = '3ms'";
    let outcome = measure(&shaped(&format!("transport = '{transport}'"), network, ONE_AT_A_TIME), &[]);
    // The way to the leader and back, with a round trip to the nearest follower in between.
    assert!(quickest_ms(&outcome) >= 3.0 + 10.0 + 3.0, "{}", quickest_ms(&outcome));
    assert!(outcome.lateness.len() > 4 * outcome.recording.tally.completed, "each frame was held");
}

#[test]
fn a_commit_takes_its_ways_over_mem() {
    a_commit_takes_its_ways("mem");
}

#[test]
#[ignore = "long"]
fn a_commit_takes_its_ways_over_uring() {
    if uring_works() {
        a_commit_takes_its_ways("uring");
    }
}

#[test]
#[ignore = "long"]
fn a_commit_takes_its_ways_over_tokio_tcp() {
    a_commit_takes_its_ways("tokio-tcp");
}

#[test]
#[ignore = "long"]
fn a_commit_takes_its_ways_over_quic() {
    a_commit_takes_its_ways("quic");
}

#[test]
#[ignore = "long"]
fn a_link_of_its_own_is_as_long_as_it_is_said_to_be() {
    for (links, least, shortest) in [
        ("[[links]]\nfrom = 'clients'\ndelay = '40ms'", 43.0, 3),
        ("[[links]]\nto = 'clients'\ndelay = '20ms'", 23.0, 3),
        ("[[links]]\nfrom = 0\ndelay = '1ms'\n[[links]]\nto = 'clients'\ndelay = '30ms'", 33.0, 1),
        ("[[links]]\nto = 0\ndelay = '4ms'\n[[links]]\nfrom = 0\ndelay = '4ms'", 8.0, 3),
    ] {
        let cluster = "transport = 'mem'\nprotocol = 'echo'";
        let spec = spec(&shaped(cluster, "delay = '9ms'\nclient_delay = '3ms'", &format!("{ONE_AT_A_TIME}\n{links}")));
        let ran = run_spec(&spec);
        let point = ran.points().into_iter().next().unwrap_or_else(|| panic!("{links}: {:?}", ran.finished.failure));
        assert!(point.response_ns.p50 as f64 * 1.001 >= least * 1e6, "{links}: {:?}", point.response_ns);
        let link = point.link.as_ref().expect("links are shaped");
        assert_eq!(Duration::from_nanos(link.shortest_ns), Duration::from_millis(shortest), "{links}");
    }
}

#[test]
#[ignore = "long"]
fn across_regions_the_nearest_majority_decides() {
    let network = "client_delay = '0us'\nround_trips = 'a-b 10ms, a-c 30ms, b-c 50ms'";
    let outcome = measure(&shaped("transport = 'mem'", network, ONE_AT_A_TIME), &[]);
    let leader = outcome.events.iter().rfind(|event| event.kind == EventKind::Leader).expect("somebody leads");
    // The round trip from each leader to its nearest follower, plus the one from the client in region a.
    let least = [10.0, 10.0 + 10.0, 30.0 + 30.0][leader.node.0 as usize];
    assert!(quickest_ms(&outcome) >= least, "{} with {leader:?}", quickest_ms(&outcome));
}

#[test]
#[ignore = "long"]
fn a_narrow_link_is_the_limit() {
    let network = "delay = '0us'\nclient_delay = '0us'\nbandwidth = '200KB'";
    let load = "[batch]\ncommands = 1\n[load]\narrival = 'closed'\noutstanding = 64\npayload = '936B'\nresend = '10m'";
    let config = shaped("transport = 'mem'\nprotocol = 'echo'", network, load);
    let outcome = measure(&config.replace("until_answered = 20", "until_answered = 400"), &[]);
    // The link from client to server carries 200 kB per second. Up to 64 commands were under way when the window began.
    let bytes = (outcome.recording.tally.completed - 65) * (64 + 24 + 4 + 936);
    assert!(outcome.window_ns >= bytes * 1_000_000_000 / 200_000, "{bytes} bytes in {} ns", outcome.window_ns);
    assert_eq!(outcome.clients.counters.dropped_frames, 0, "within what a link holds");
}

#[test]
#[ignore = "long"]
fn far_links_hold_all_that_may_be_in_flight() {
    let load = "[load]\narrival = 'closed'\noutstanding = 4096\nresend = '10m'\n[batch]\nwindow = 256";
    for transport in ["mem", "tokio-tcp", "quic"] {
        let network = "delay = '20ms'\nclient_delay = '1ms'\njitter = '1ms'\njitter_distribution = 'pareto'";
        let config = shaped(&format!("transport = '{transport}'"), network, load);
        let outcome = measure(&config.replace("until_answered = 20", "until_answered = 10_000"), &[]);
        assert!(quickest_ms(&outcome) >= 42.0, "{transport}: {}", quickest_ms(&outcome));
        assert_eq!(outcome.replicas.counters.lost_connections, 0, "{transport}");
        // Over sockets, a node that joins late does not receive earlier frames.
        let dropped = [outcome.replicas, outcome.clients].map(|usage| usage.counters.dropped_frames);
        assert!(transport != "mem" || dropped == [0, 0], "{dropped:?}");
    }
}

#[test]
#[ignore = "long"]
fn faults_stand_on_top() {
    let at = Duration::from_millis;
    let slow = Fault::new(at(100), FaultKind::SlowLink { extra: at(3) }).lasting(at(50));
    let kill = Fault::new(at(200), FaultKind::Kill).lasting(at(20));
    let config = shaped(
        "transport = 'mem'",
        "delay = '2ms'\nclient_delay = '1ms'",
        "[load]\narrival = 'closed'\noutstanding = 8\nresend = '100ms'",
    );
    let config = config.replace("'10m'", "'60ms'").replace("'100ms'\ntransport", "'10ms'\ntransport");
    let outcome = measure(&config, &[slow, kill]);
    let seen = |kind| outcome.events.iter().any(|event| event.kind == kind);
    assert!([EventKind::Slowed, EventKind::Recovered, EventKind::Killed, EventKind::Restarted].into_iter().all(seen));
    assert_eq!(outcome.recording.tally.unanswered, 0, "{:?}", outcome.events);
    assert!(outcome.recording.response.min() as f64 * 1.001 >= 6e6);
}

#[test]
#[ignore = "long"]
fn results_say_what_was_asked_for_and_how_late_it_came() {
    let spec = spec(&shaped(
        "transport = 'mem'",
        "delay = ['0us', '4ms']\nclient_delay = '1ms'\njitter = '100us'",
        ONE_AT_A_TIME,
    ));
    let ran = run_spec(&spec);
    assert!(ran.finished.failure.is_none(), "{:?}", ran.finished.failure);
    assert_eq!(ran.finished.count(), 2);
    for point in &ran.points() {
        let axes = ["emulation", "delay", "client_delay", "jitter", "jitter_distribution"].map(|axis| point.axis(axis));
        assert_eq!([&axes[0], &axes[2], &axes[3], &axes[4]], ["shape", "1ms", "100us", "exponential"]);
        let link = point.link.as_ref().expect("links are shaped");
        assert_eq!(link.shortest_ns, 1_000_000);
        let late_ns = link.late_ns.expect("they hold");
        assert!(late_ns.count > 0 && late_ns.p50 > 0);
        let histogram = link.late_histogram.as_ref().expect("of that");
        assert_eq!(Percentiles::from(&decode_histogram(histogram).expect("a histogram")), late_ns);
    }
}

#[test]
#[ignore = "long"]
fn processes_shape_what_they_send_too() {
    let network = "delay = '5ms'\nclient_delay = '3ms'";
    let config = shaped("transport = 'tokio-tcp'\nplacement = 'processes'", network, ONE_AT_A_TIME);
    let desk = Desk::new(&format!("name = 'far'\n{config}"));
    let said = desk.run(&["run", "x.toml", "--json", "--check"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let point = &whole(&said.out)["points"][0];
    assert!(point["response_ns"]["p50"].as_u64() >= Some(16_000_000), "{point}");
    let late = &point["link"]["late_ns"]["count"];
    assert!(late.as_u64() > point["commands"].as_u64().map(|commands| 4 * commands), "{point}");
    assert_eq!((&point["checked"], &point["errors"]), (&Json::from(true), &Json::from(0)), "{point}");
}

/// Three regions far from each other, with the clients in the first.
const CONTINENTS: &str = "name = 'continents'
    cluster = { transport = 'sim', election_timeout = '2s', heartbeat = '300ms' }
    network = { round_trips = 'virginia-ireland 68ms, virginia-tokyo 146ms, ireland-tokyo 204ms', jitter = '500us' }
    batch = { window = 4096 }
    load = { rate = 200, resend = '3s' }
    run = { warmup = '500ms', duration = '1s' }";

fn continents(set: &[&str]) -> Spec {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    Spec::parse(CONTINENTS, "continents.toml", &set).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs the only point.
fn run_point(spec: &Spec, seed: u64) -> Measured {
    let [point] = &spec.points()[..] else { panic!("one point") };
    cluster::measure(point, spec.run(), seed, &[], Extras::default(), &AtomicBool::new(false), &mut |_| ())
        .expect("it runs")
}

#[test]
#[ignore = "long"]
fn the_configured_leader_leads_with_any_seed() {
    for protocol in ["raft", "multipaxos", "zab", "star", "echo"] {
        for (leader, id) in [("auto", 0), ("tokyo", 2), ("1", 1)] {
            let spec = continents(&[&format!("protocol={protocol}"), &format!("leader={leader}")]);
            let p50s = (1..=6).map(|seed| {
                let outcome = run_point(&spec, seed);
                let mut led = [[0, 0]; 3];
                led[id] = [1, 1];
                assert_eq!(outcome.groups_led, led, "{protocol}, {leader}, seed {seed}");
                outcome.recording.response.value_at_quantile(0.5)
            });
            let p50s: Vec<u64> = p50s.collect();
            let (least, most) = (p50s.iter().min().expect("six"), p50s.iter().max().expect("six"));
            assert!(*most as f64 / 1.25 < *least as f64, "{protocol}, {leader}: {p50s:?}");
        }
    }
}

#[test]
#[ignore = "long"]
fn the_configured_leader_leads_on_real_transports_and_in_processes() {
    cluster::set_program(support::desk::PROGRAM);
    for protocol in ["raft", "multipaxos", "zab"] {
        for (transport, placement) in [("mem", "threads"), ("tokio-tcp", "processes")] {
            let set =
                [format!("transport={transport}"), format!("placement={placement}"), format!("protocol={protocol}")];
            let set: Vec<&str> = set.iter().map(String::as_str).collect();
            let near = ["round_trips=off", "jitter=0us", "leader=2", "groups=3", "rate=1000"];
            let outcome = run_point(&continents(&[&set[..], &near, support::PATIENT].concat()), 1);
            let led: Vec<u32> = outcome.groups_led.iter().map(|led| led[0]).collect();
            assert_eq!(led, [0, 0, 3], "{set:?}: {:?}", outcome.events);
        }
    }
}

#[test]
#[ignore = "long"]
fn repetitions_with_other_leaders_are_rows_of_their_own() {
    let spec = continents(&["repetitions=3"]);
    let mut ran = run_spec(&spec);
    let leaders = ran.points().remove(1).leaders.expect("somebody leads");
    assert_eq!((&leaders.start[..], leaders.uneven, leaders.names().as_str()), (&[1, 0, 0][..], true, "virginia"));
    for end in ["start", "end"] {
        ran.finished.stored[1]["leaders"][end] = serde_json::json!([0, 0, 1]);
    }
    let table = support::tables(&ran.finished);
    assert!(table.contains("tokyo (1 of 3 runs)") && table.contains("virginia (2 of 3 runs)"), "{table}");
    ran.finished.stored.retain(|line| line["repetition"] != 1);
    let table = support::tables(&ran.finished);
    assert!(table.contains("virginia") && !table.contains("runs)"), "{table}");
}

#[test]
fn virtual_time_blames_no_machine() {
    let spec = continents(&["cost.turn=1s"]);
    let error = cluster::measure(
        &spec.points()[0],
        spec.run(),
        1,
        &[],
        Extras::default(),
        &AtomicBool::new(false),
        &mut |_| (),
    );
    let error = error.expect_err("each turn takes longer than a heartbeat").to_string();
    assert!(error.contains("simulated time") && !error.contains("machine") && !error.contains("ulimit"), "{error}");
}

#[test]
fn links_that_allow_no_leader_are_refused_before_the_run() {
    let desk = Desk::new("name = 'far'\n[cluster]\ntransport = 'sim'\n[network]\ndelay = '200ms'\n");
    let said = desk.run(&["run", "x.toml"]);
    fails(&said, 2, &["x.toml:5:9", "`cluster.election_timeout` 300ms", "400ms", "at least \"800ms\""]);
}
