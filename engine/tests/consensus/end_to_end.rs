//! Whole points on real threads: every protocol on every transport, stored and read back, and faults of the leader.
//!
//! The tests do not depend on the machine's speed: each point ends on its answers.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use quorumbench_analysis::answer::Answer;
use quorumbench_config::spec::Spec;
use quorumbench_harness::cluster::{self, EventKind, Extras, Fault, FaultKind, Measured};
use quorumbench_harness::results::{Percentiles, PointRecord, decode_histogram};
use support::alive::wait_until;
use support::{manifest, measure, points_on_disk, run_spec, spec, uring_works};

use crate::support;

/// Runs every protocol with both state machines. With `kv`, half of the commands are reads.
fn everything(transport: &str) -> Spec {
    spec(&format!(
        "[cluster]
        protocol = ['echo', 'star', 'raft']
        transport = '{transport}'
        machine = ['null', 'kv']
        election_timeout = '10m'
        heartbeat = '20ms'
        [load]
        arrival = 'closed'
        outstanding = 32
        clients = 2
        reads = 0.5
        keys = 'zipf:1000:0.99'
        [batch]
        commands = 8
        [run]
        warmup = '20ms'
        duration = '2m'
        until_answered = 1000"
    ))
}

fn every_protocol(transport: &str) {
    let spec = everything(transport);
    let ran = run_spec(&spec);
    assert!(ran.finished.failure.is_none(), "{:?}", ran.finished.failure);
    let points = points_on_disk(&ran.finished.dir);
    assert_eq!(points.len(), 6);
    support::assert_stored(&ran.finished);
    let planned: Vec<_> = spec.points().iter().map(quorumbench_config::spec::Point::axes).collect();
    for point in &points {
        point_is_whole(point);
        assert!(planned.contains(&point.axes), "the full coordinates, and no others: {:?}", point.axes);
        ratios_are_those_to_the_baselines(point, &points);
    }
    intervals_add_up(&ran.finished.dir, &points);
    log_is_readable(&ran.finished.dir, &points);
    let manifest = manifest(&ran.finished.dir);
    assert_eq!((manifest["state"].as_str(), manifest["finished_points"].as_u64()), (Some("complete"), Some(6)));
    assert_eq!(manifest["planned_points"], 6);
    let mut files: Vec<_> = std::fs::read_dir(&ran.finished.dir)
        .expect("the run's folder")
        .map(|file| file.expect("readable").file_name().into_string().expect("UTF-8"))
        .collect();
    files.sort();
    assert_eq!(files, ["intervals.csv", "latency.hlog", "manifest.json", "points.jsonl"]);
}

#[test]
#[ignore = "long"]
fn every_protocol_on_mem() {
    every_protocol("mem");
}

#[test]
#[ignore = "long"]
fn every_protocol_on_uring() {
    if uring_works() {
        every_protocol("uring");
    }
}

#[test]
#[ignore = "long"]
fn every_protocol_on_tokio_tcp() {
    every_protocol("tokio-tcp");
}

#[test]
#[ignore = "long"]
fn every_protocol_on_quic() {
    every_protocol("quic");
}

fn point_is_whole(point: &PointRecord) {
    assert_eq!((point.schema.as_str(), point.world.as_str()), ("quorumbench.point/1", "real"));
    let label = point.label(&["protocol", "machine"]);
    assert_eq!((point.errors, point.shed), (0, 0), "{label}: {:?} {:?}", point.warnings, point.events);
    assert!(point.commands > 0 && point.completed_per_s > 0.0);
    let histograms = &point.histograms;
    for (text, stored) in [
        (&histograms.response, point.response_ns),
        (&histograms.service, point.service_ns),
        (&histograms.send_lag, point.send_lag_ns),
    ] {
        let histogram = decode_histogram(text).expect("base64 of V2-deflate");
        assert_eq!(Percentiles::from(&histogram), stored);
        assert_eq!(stored.count, point.commands, "every command intended in the window is in every histogram");
        assert!(stored.p50 <= stored.p99 && stored.p99 <= stored.p99_99 && stored.p99_99 <= stored.max);
    }
    assert!(point.response_ns.p50 >= point.service_ns.p50);
    let cost = &point.cost;
    assert!(cost.cpu_ns_per_command > 0.0 && cost.replica_cpu_ns_per_command > 0.0, "{cost:?}");
    assert!((1.0..=8.0).contains(&cost.commands_per_slot), "{cost:?}");
    // Nodes that share a thread need no system call over `mem`.
    assert!(cost.syscalls_per_command > 0.0 || point.axis("transport") == "mem", "{cost:?}");
    assert!(point.axis("transport") != "mem" || cost.copied_bytes_per_command == 0.0, "{cost:?}");
    assert!(cost.wire_bytes_per_command > 16.0, "{cost:?}");
    let talks = point.axis("protocol") != "echo";
    assert!(cost.messages_per_slot.is_some_and(|messages| (messages > 1.0) == talks), "{cost:?}");
    assert!(cost.bytes_per_slot.is_some_and(|bytes| (bytes > 64.0) == talks), "{cost:?}");
}

/// Checks that a point has its true ratios to each baseline below it, or else a warning that the baseline was slower.
fn ratios_are_those_to_the_baselines(point: &PointRecord, points: &[PointRecord]) {
    let protocol = point.axis("protocol");
    assert_eq!(point.baseline.is_none(), protocol == "echo");
    let Some(baseline) = point.baseline else { return };
    let echo = [baseline.echo_throughput_ratio, baseline.echo_p50_ratio, baseline.echo_p99_ratio];
    let star = [baseline.star_throughput_ratio, baseline.star_p50_ratio, baseline.star_p99_ratio];
    let metrics = |of: &PointRecord| [of.completed_per_s, of.response_ns.p50 as f64, of.response_ns.p99 as f64];
    for (name, ratios) in [("echo", echo), ("star", star)] {
        let is_it =
            |other: &&PointRecord| other.axis("protocol") == name && other.axis("machine") == point.axis("machine");
        let theirs = metrics(points.iter().find(is_it).expect("the baseline ran"));
        let is_slow = point
            .warnings
            .iter()
            .any(|warning| warning.to_string().starts_with(&format!("slow_floor: the baseline {name} ")));
        let expected = [0, 1, 2].map(|at| (!is_slow && protocol != name).then(|| metrics(point)[at] / theirs[at]));
        assert_eq!(ratios, expected, "{protocol} to {name}");
    }
}

#[test]
fn in_virtual_time_no_baseline_is_slower_than_the_protocols_above_it() {
    let points = run_spec(&everything("sim")).points();
    assert_eq!(points.len(), 6);
    for point in &points {
        assert!(!point.is_warned("slow_floor"), "{:?}", point.warnings);
        ratios_are_those_to_the_baselines(point, &points);
    }
}

/// Checks that a point's time series adds up to its totals.
fn intervals_add_up(dir: &Path, points: &[PointRecord]) {
    let text = std::fs::read_to_string(dir.join("intervals.csv")).expect("intervals.csv");
    let mut lines = text.lines();
    let columns: Vec<_> = lines.next().expect("a header").split(',').collect();
    let column = |name: &str| columns.iter().position(|each| *each == name).expect(name);
    let mut sums: BTreeMap<usize, (u64, u64, u64)> = BTreeMap::new();
    for line in lines {
        let cells: Vec<_> = line.split(',').collect();
        assert_eq!(cells.len(), columns.len(), "{line}");
        let number = |name: &str| cells[column(name)].parse::<u64>().expect("a number");
        let sum = sums.entry(number("point") as usize).or_default();
        *sum = (sum.0 + number("completed"), sum.1 + number("count"), sum.2.max(number("max_ns")));
    }
    assert_eq!(sums.len(), points.len());
    for (index, (completed, count, max_ns)) in sums {
        let point = &points[index];
        let expected = point.completed_per_s * point.window_ns as f64 / 1e9;
        assert!((completed as f64 - expected).abs() < 0.5, "{completed} {expected}");
        assert_eq!((count, max_ns), (point.commands, point.response_ns.max));
    }
}

/// Checks that the log has the header that other readers require, and the response times of every point.
fn log_is_readable(dir: &Path, points: &[PointRecord]) {
    let text = std::fs::read(dir.join("latency.hlog")).expect("latency.hlog");
    let lines: Vec<_> = std::str::from_utf8(&text).expect("ASCII").lines().collect();
    assert_eq!(lines[0], "#[Histogram log format version 1.3]");
    assert!(lines[1..4].iter().any(|line| line.starts_with("#[StartTime: ")), "{lines:?}");
    assert!(lines[1..4].iter().any(|line| line.starts_with("#[BaseTime: ")), "{lines:?}");
    assert!(
        lines.contains(&"\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"")
    );
    let intervals = IntervalLogIterator::new(&text).filter_map(|entry| match entry.expect("a line of the format") {
        LogEntry::Interval(interval) => Some(interval),
        _ => None,
    });
    let mut logged: BTreeMap<String, u64> = BTreeMap::new();
    for interval in intervals {
        let tag = interval.tag().expect("the tag is the metric").as_str().to_owned();
        assert!(tag.starts_with("protocol=") && tag.ends_with("/response"), "{tag}");
        *logged.entry(tag).or_default() += decode_histogram(interval.encoded_histogram()).expect("a histogram").len();
    }
    let tag =
        |point: &PointRecord| format!("protocol={}/machine={}/response", point.axis("protocol"), point.axis("machine"));
    assert_eq!(logged, points.iter().map(|point| (tag(point), point.commands)).collect());
}

/// A Raft cluster with short election timeouts, under a small closed loop.
fn raft(transport: &str) -> String {
    format!(
        "[cluster]
        protocol = 'raft'
        transport = '{transport}'
        election_timeout = '60ms'
        heartbeat = '10ms'
        [load]
        arrival = 'closed'
        outstanding = 32
        clients = 2
        resend = '100ms'
        [batch]
        commands = 4
        [run]
        warmup = '50ms'
        duration = '2m'
        until_answered = 200"
    )
}

/// Checks that every command was answered, and applied exactly once.
fn nothing_is_lost_or_done_twice(outcome: &Measured) {
    let tally = outcome.recording.tally;
    assert_eq!(tally.unanswered, 0, "{:?}", outcome.events);
    assert_eq!(outcome.recording.response.len(), tally.intended);
    let applied: Vec<_> = outcome.totals.iter().map(|stats| stats.applied).collect();
    assert_eq!(applied.iter().max(), Some(&tally.sent), "{applied:?}");
}

fn restart_the_leader(transport: &str) {
    let dies = Fault::new(Duration::ZERO, FaultKind::Kill).lasting(Duration::from_millis(1));
    let outcome = measure(&raft(transport), &[dies]);
    nothing_is_lost_or_done_twice(&outcome);
    let events = &outcome.events;
    let find = |kind: EventKind| events.iter().position(|event| event.kind == kind);
    let (killed, restarted) = (find(EventKind::Killed).expect("killed"), find(EventKind::Restarted).expect("back"));
    assert!(killed < restarted && events[killed].node == events[restarted].node, "{events:?}");
    support::assert_succeeded(&outcome);
    assert!(outcome.recording.tally.completed >= 3 * 200, "commands go on being answered: {events:?}");
}

#[test]
#[ignore = "long"]
fn a_leader_that_dies_and_returns_loses_nothing_on_mem() {
    restart_the_leader("mem");
}

#[test]
#[ignore = "long"]
fn a_leader_that_dies_and_returns_loses_nothing_on_uring() {
    if uring_works() {
        restart_the_leader("uring");
    }
}

#[test]
#[ignore = "long"]
fn a_leader_that_dies_and_returns_loses_nothing_on_tokio_tcp() {
    restart_the_leader("tokio-tcp");
}

#[test]
#[ignore = "long"]
fn a_leader_that_dies_and_returns_loses_nothing_on_quic() {
    restart_the_leader("quic");
}

#[test]
#[ignore = "long"]
fn leadership_is_handed_over_and_the_result_says_so() {
    // A transfer is given up after an election timeout.
    let config = raft("mem").replace("'60ms'", "'10m'");
    let faults = [0, 10].map(|at| Fault::new(Duration::from_millis(at), FaultKind::Transfer));
    let outcome = measure(&config, &faults);
    nothing_is_lost_or_done_twice(&outcome);
    let of = |kind: EventKind| outcome.events.iter().filter(move |event| event.kind == kind).collect::<Vec<_>>();
    let transfers = of(EventKind::Transfer);
    assert_eq!(transfers.len(), 2);
    let target = (transfers[0].node.0 + 1) % 3;
    let leads = |event: &&cluster::Event| event.node.0 == target && event.at_ns >= transfers[0].at_ns;
    assert!(of(EventKind::Leader).into_iter().any(|event| leads(&event)), "{:?}", outcome.events);

    let ran = run_spec(&spec(&format!("{config}\n[[faults]]\nat = '100ms'\nkind = 'transfer'")));
    let [point] = &points_on_disk(&ran.finished.dir)[..] else { panic!("one point") };
    assert!(point.events.iter().any(|event| event.kind == "transfer" && event.at_ns >= 0), "{:?}", point.events);
    assert!(point.is_warned("leader_changed"), "{:?}", point.warnings);
    assert_eq!(point.errors, 0);
}

/// The only replica is killed for good: the client gives up after a while, and the result reports it.
#[test]
#[ignore = "long"]
fn a_client_that_outlives_the_cluster_gives_up() {
    for transport in ["mem", "tokio-tcp"] {
        let config = raft(transport).replace("[cluster]", "[cluster]\nreplicas = 1");
        let config = config.replace("'closed'", "'constant'").replace("outstanding = 32", "rate = 2000");
        let outcome = measure(&config, &[Fault::new(Duration::ZERO, FaultKind::Kill)]);
        let tally = outcome.recording.tally;
        assert!(tally.completed > 0 && tally.unanswered > 0, "{transport}: {tally:?}");
        assert_eq!(outcome.recording.response.len(), tally.intended, "what was given up is counted with its time");
    }
}

/// Cluster sizes and loads that the test of all protocols does not cover.
const LOADS: [&str; 6] = [
    "cluster.replicas = 1\nload.arrival = 'closed'\nload.outstanding = 8",
    "cluster.replicas = 5\nload.arrival = 'closed'\nload.outstanding = 7\nload.clients = 3",
    "cluster.replicas = 5\nload.arrival = 'poisson'\nload.rate = 2000\nload.clients = 2",
    "load.arrival = 'constant'\nload.rate = 1000\nload.clients = 3",
    "load.arrival = 'constant'\nload.rate = 2000\nload.clients = 1\nbatch.linger = '5ms'",
    // Only one replica and one client: with more spinning threads than cores, they would starve each other.
    "cluster.wait = 'spin'\ncluster.replicas = 1\nload.arrival = 'closed'\nload.outstanding = 4\nload.clients = 1",
];

/// Runs a load, and checks that an open loop offered what its schedule says.
fn follows_its_schedule(transport: &str, lines: &str) -> Measured {
    let common = "cluster.election_timeout = '10m'\nrun = { warmup = '20ms', duration = '2m', until_answered = 500 }";
    let outcome = measure(&format!("{lines}\ncluster.transport = '{transport}'\n{common}"), &[]);
    nothing_is_lost_or_done_twice(&outcome);
    let tally = outcome.recording.tally;
    assert!(tally.intended > 0 && tally.completed >= 500, "{lines}");
    if let Some(rate) = spec(lines).points()[0].load.arrival.rate() {
        let offered = rate * outcome.window_ns as f64 / 1e9;
        // Five standard deviations of a Poisson count. A constant schedule is exact to one command per client.
        let slack = if lines.contains("poisson") { 5.0 * offered.sqrt() } else { 3.0 };
        assert!((tally.intended as f64 - offered).abs() <= slack, "{lines}: {} of {offered}", tally.intended);
    }
    outcome
}

#[test]
#[ignore = "long"]
fn sizes_clients_and_loads() {
    LOADS.into_iter().for_each(|lines| _ = follows_its_schedule("mem", lines));
}

#[test]
fn commands_that_linger_for_5_ms_at_2000_a_second_share_a_slot_with_ten_others() {
    let stats = follows_its_schedule("sim", LOADS[4]).busiest;
    let each = stats.commands as f64 / stats.slots as f64;
    assert!((10.0..=11.0).contains(&each), "{each} commands a slot");
}

/// Open and closed loops are summarized separately.
#[test]
fn each_kind_of_loop_has_its_own_lines() {
    let spec = spec(
        "cluster.transport = 'sim'\nload.arrival = ['closed', 'constant']\nload.rate = 500\nload.outstanding = 8
        run = { warmup = '20ms', duration = '50ms' }",
    );
    let ran = run_spec(&spec);
    let verdict = Answer::of(&support::stored_run(&ran.finished), None).expect("an answer").texts().join("\n");
    assert!(verdict.starts_with("Throughput in a closed loop: "), "{verdict}");
    assert!(verdict.contains("\np50 in an open loop: "), "{verdict}");
    assert!(!support::tables(&ran.finished).contains("(closed loop)"), "not all of them");
}

/// Links have room for everything that a config allows in flight. A link that drops frames would stop a baseline for good, and
/// delay other protocols until a resend.
#[test]
#[ignore = "long"]
fn frames_within_the_window_are_not_dropped() {
    let deep = "batch.commands = 1\nbatch.window = 20_000\nload.outstanding = 40_000\ncluster.transport = 'mem'";
    let wide = "batch.commands = 2\nbatch.bytes = '4MiB'\nload.payload = '2000KB'\nload.outstanding = 60\ncluster.transport = 'tokio-tcp'";
    let read = "batch.commands = 4096\nload.payload = '8KiB'\nload.outstanding = 4096\ncluster.transport = 'tokio-tcp'\ncluster.machine = 'kv'\nload.reads = 0.999\nload.keys = 'uniform:4'";
    for (lines, protocol, answers) in
        [(deep, "star", 80_000), (wide, "star", 120), (wide, "echo", 120), (read, "echo", 8192)]
    {
        let outcome = measure(
            &format!(
                "{lines}\ncluster.protocol = '{protocol}'\nload.arrival = 'closed'\nload.resend = '10m'
                run = {{ warmup = '0ms', duration = '2m', until_answered = {answers} }}"
            ),
            &[],
        );
        let dropped = outcome.replicas.counters.dropped_frames + outcome.clients.counters.dropped_frames;
        let malformed = outcome.replicas.counters.malformed + outcome.clients.counters.malformed;
        assert_eq!((dropped, malformed), (0, 0), "{protocol}\n{lines}");
    }
}

fn threads() -> usize {
    std::fs::read_dir("/proc/self/task").expect("Linux").count()
}

fn port_in_use_alone() {
    // Replica 1's port is occupied. Replica 0's port is already bound by then, and must be released.
    let (_taken, port) = support::port_after_a_free_one();
    let before = threads();
    for transport in ["uring", "tokio-tcp"] {
        let base = port - 1;
        let spec = spec(&format!("cluster.transport = '{transport}'\ncluster.base_port = {base}"));
        let error = cluster::measure(
            &spec.points()[0],
            spec.run(),
            1,
            &[],
            Extras::default(),
            &AtomicBool::new(false),
            &mut |_| (),
        )
        .expect_err("the port is taken");
        let text = error.to_string();
        assert!(text.contains(&format!("cannot listen on 127.0.0.1:{port}")) && text.contains("base_port"), "{text}");
        wait_until("no thread is left", || threads() == before);
        drop(TcpListener::bind(("127.0.0.1", base)).expect("the first replica's port is free again"));
    }
    let interrupted = AtomicBool::new(true);
    let spec = everything("tokio-tcp");
    let error = cluster::measure(&spec.points()[0], spec.run(), 1, &[], Extras::default(), &interrupted, &mut |_| ())
        .expect_err("stopped");
    assert!(matches!(error, cluster::DriveError::Interrupted));
    wait_until("no thread is left", || threads() == before);
}

/// Runs itself in its own process, because threads of other tests would disturb the count.
#[test]
fn a_port_in_use_is_named_and_nothing_is_left() {
    const ALONE: &str = "QUORUMBENCH_TEST_IS_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return port_in_use_alone();
    }
    let program = std::env::current_exe().expect("this test");
    let output = std::process::Command::new(program)
        .args(["--exact", "consensus::end_to_end::a_port_in_use_is_named_and_nothing_is_left", "--test-threads=1"])
        .env(ALONE, "1")
        .output()
        .expect("it can be run again");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("1 passed"), "{said}");
}
