//! Neither the default window nor the client's spacing shows in the figures, and a window that is set adds no queue.

use quorumbench_harness::results::PointRecord;
use quorumbench_protocols::Prng;

use crate::support::desk::{Desk, whole};
use crate::support::{run_spec, spec, tries};

const WINDOWS: &str = "[0, 2, 8, 32, 128, 1024, 65536]";

/// A drawn cluster.
struct Drawn {
    settings: String,
    commit_us: f64,
    /// The rate that its disk, links and CPU allow, by arithmetic.
    max_throughput: f64,
}

fn between(prng: &mut Prng, low: f64, high: f64) -> f64 {
    (low * (high / low).powf(prng.below(1000) as f64 / 1000.0)).round()
}

fn draw(prng: &mut Prng, payloads: &[u64]) -> Drawn {
    let delay = between(prng, 20.0, 40_000.0);
    let sync = if prng.below(3) == 0 { 0.0 } else { between(prng, 50.0, 5000.0) };
    let payload = payloads[prng.below(payloads.len() as u64) as usize];
    let protocol = ["raft", "multipaxos", "zab"][prng.below(3) as usize];
    let (replicas, clients) = (3 + 2 * prng.below(2), [1, 1, 4][prng.below(3) as usize]);
    let megabytes = between(prng, 5.0, 200.0);
    let narrow = ["cost.disk_bandwidth", "network.bandwidth"][prng.below(2) as usize];
    let settings = format!(
        "cluster = {{ transport = 'sim', protocol = '{protocol}', replicas = {replicas}, election_timeout = '2s' }}
        network.delay = '{delay}us'
        cost.sync = '{sync}us'
        {narrow} = '{megabytes}MB'
        load.payload = '{payload}B'
        load.clients = {clients}
        batch.window = {WINDOWS}
        "
    );
    Drawn {
        settings,
        commit_us: 2.0 * delay + 1.5 * sync + 110.0,
        max_throughput: megabytes * 1e6 / (payload + 6) as f64,
    }
}

fn is_default(point: &PointRecord) -> bool {
    !point.axes.contains_key("window")
}

#[test]
#[ignore = "long"]
fn no_window_answers_a_twentieth_sooner_than_the_default() {
    for seed in 0..tries(40, 8) {
        let mut prng = Prng::new(seed);
        let Drawn { settings, commit_us, max_throughput } = draw(&mut prng, &[16, 100, 1024, 8192]);
        // Higher rates take long to compute.
        let rate =
            (max_throughput * between(&mut prng, 10.0, 700.0) / 1000.0).min(2e9 / commit_us).min(500_000.0).ceil();
        let duration_us = (50.0 * commit_us).max(20_000e6 / rate).round();
        let run = format!("load.rate = {rate}\nrun = {{ warmup = '{duration_us}us', duration = '{duration_us}us' }}");
        let points = run_spec(&spec(&format!("{settings}{run}"))).points();
        let default = points.iter().find(|point| is_default(point)).expect("it is in the list").response_ns;
        for point in points.iter().filter(|point| point.errors == 0) {
            let ratios = [(default.p50, point.response_ns.p50), (default.p99, point.response_ns.p99)];
            let is_close = ratios.iter().all(|&(default, other)| default as f64 <= 1.05 * other as f64);
            assert!(is_close, "{settings}{run}\nwindow = {}: {ratios:?}", point.axis("window"));
        }
    }
}

#[test]
#[ignore = "long"]
fn no_window_holds_a_higher_rate_than_the_default() {
    for seed in 0..tries(4, 1) {
        let Drawn { settings, max_throughput, .. } = draw(&mut Prng::new(seed), &[1024, 8192]);
        let config = format!("name = 'x'\n{settings}load.rate = 'auto'\nrun = {{ warmup = '300ms', duration = '1s' }}");
        let said = Desk::new(&config).run(&["run", "x.toml", "--json", "--quiet", "--set", "window=[0, 16, 65536]"]);
        let max_throughputs: Vec<_> =
            (0..3).map(|curve| whole(&said.out)["curves"][curve]["highest_rate"].as_f64()).collect();
        let [small, default, large] = max_throughputs[..] else { panic!("three windows") };
        assert!(default >= small && default >= large, "{config}\n{max_throughputs:?}");
        let max = whole(&said.out)["curves"][1]["max_throughput"].as_f64();
        assert!(
            max > Some(0.8 * max_throughput) && max < Some(1.05 * max_throughput),
            "{config}\n{max:?} of {max_throughput}"
        );
    }
}

#[test]
#[ignore = "long"]
fn a_window_adds_its_share_of_a_round_trip_at_every_rate() {
    let config = "cluster = { transport = 'sim', election_timeout = '1s', heartbeat = '100ms' }
        network.delay = '35ms'
        load = { arrival = ['constant', 'poisson'], rate = [300, 500, 700, 2000, 5000] }
        batch.window = [0, 8, 32, 128, 256]
        run = { warmup = '1s', duration = '1s' }";
    for point in run_spec(&spec(config)).points() {
        let places = point.axes.get("window").and_then(serde_json::Value::as_f64).unwrap_or(64.0);
        let most_ns = 70.2e6 * (1.0 + 1.2 / places);
        assert!((point.response_ns.p99 as f64) < most_ns, "{:?}: {}", point.axes, point.response_ns.p99);
    }
}

#[test]
fn the_default_has_room_for_all_commands_in_flight_up_to_half_a_gibibyte() {
    let window = |settings: &str| spec(&format!("cluster.transport = 'sim'\n{settings}")).points()[0].batch.window;
    assert_eq!(window(""), 2048);
    assert_eq!(window("batch.commands = 1"), 65_536);
    assert_eq!(window("load.in_flight_limit = 1_000_000"), 16_384);
    assert_eq!(window("load = { arrival = 'closed', outstanding = 1024 }"), 32);
    assert_eq!(window("load = { arrival = 'closed', outstanding = 16_384 }"), 256);
    assert_eq!(window("load.payload = '1MiB'\nbatch.bytes = '2MiB'"), 511);
}
