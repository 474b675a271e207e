//! The law that a result does not depend on a key of the instrument that the config leaves open.

use std::fmt::Write as _;

use quorumbench_config::spec::keys::key::Subject;
use quorumbench_config::spec::{Key, Spec};
use quorumbench_config::text::console::exit::UNDECIDED;
use quorumbench_harness::diagnosis::doubts::{reference, warning_kinds};
use quorumbench_protocols::Prng;
use serde_json::Value as Json;

use super::run::{number, warning};
use crate::support::desk::Desk;
use crate::support::random_configs::pick;
use crate::support::set_arguments;

const DOWNTIME: &str = "/faults/0/gap_ns";

struct Ran {
    code: i32,
    document: Json,
}

impl Ran {
    fn of(config: &str, set: &[&str]) -> Self {
        let desk = Desk::new(&format!("name = 'x'\ncluster.transport = 'sim'\n{config}"));
        let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], &set_arguments(set)[..]].concat());
        let document = serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{config}\n{set:?}\n{}", said.err));
        Self { code: said.code.expect("an exit code"), document }
    }

    fn lines(&self) -> &[Json] {
        self.document["points"].as_array().expect("points")
    }

    fn median(&self, place: &str) -> f64 {
        let mut values: Vec<f64> = self.lines().iter().map(|line| number(line, place)).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    }

    /// Returns the range in which a result is known to lie. A simulation settles to within `run.precision`, except for the downtime:
    /// each election takes another time, so that has the interval of its repetitions.
    fn interval(&self, place: &str) -> [f64; 2] {
        const PRECISION: f64 = 0.05;
        if place == DOWNTIME {
            return [0, 1]
                .map(|end| number(&self.document, &format!("/findings/metrics/0/rows/0/values/0/interval/{end}")));
        }
        [1.0 - PRECISION, 1.0 + PRECISION].map(|factor| factor * self.median(place))
    }

    fn is_undecided(&self) -> bool {
        self.code == i32::from(UNDECIDED) || self.lines().iter().any(|line| warning(line, "not_settled").is_some())
    }

    /// Returns ten times the time and the room that the run has chosen.
    fn ten_times(&self, config: &str) -> Vec<String> {
        let line = &self.lines()[0];
        let longest = |place| self.lines().iter().map(|line| number(line, place)).fold(0.0, f64::max);
        // A config cannot ask for more than a day.
        let tenfold_ms = |place| (longest(place) / 1e5).ceil().min(86_400e3);
        let mut set = vec![
            format!("warmup={}ms", tenfold_ms("/warmup_ns")),
            format!("duration={}ms", tenfold_ms("/window_ns")),
            format!("repetitions={}", self.lines().len()),
        ];
        for key in ["outstanding", "in_flight_limit"] {
            set.extend(line["chosen"][key].as_u64().map(|value| format!("{key}={}", (10 * value).min(1 << 20))));
        }
        let spec =
            Spec::parse(&format!("name = 'x'\ncluster.transport = 'sim'\n{config}"), "x.toml", &[]).expect("valid");
        set.push(format!("resend={}ms", 10 * spec.points()[0].load.resend.as_millis()));
        set
    }

    /// Runs the config again with ten times the time and the room. Describes the difference in these results, or in the verdict.
    fn difference(&self, config: &str, places: &[&str]) -> Option<String> {
        let set = self.ten_times(config);
        let generous = Self::of(config, &set.iter().map(String::as_str).collect::<Vec<_>>());
        let values: Vec<_> = places.iter().map(|place| [self, &generous].map(|ran| ran.interval(place))).collect();
        let differs = values.iter().any(|[own, other]| own[0] > other[1] || other[0] > own[1]);
        (differs || self.code != generous.code)
            .then(|| format!("{config}{set:?}: {values:?}, exit codes {} and {}", self.code, generous.code))
    }
}

/// Draws a config with an SLO, and the places of the results that its question is about.
fn draw(seed: u64) -> (String, &'static [&'static str]) {
    let prng = &mut Prng::new(seed);
    let mut config = format!(
        "cluster.protocol = '{}'\ncluster.replicas = {}\ncluster.machine = 'kv'\ncluster.election_timeout = '1s'\n\
         network = {{ delay = '{}', nic = '100Mbit' }}\ncost = {{ sync = '{}', disk_bandwidth = '{}' }}\n\
         load.payload = '{}'\nload.keys = 'uniform:{}'\n",
        pick(prng, &["raft", "multipaxos", "zab"]),
        pick(prng, &[3, 5]),
        pick(prng, &["200us", "5ms", "40ms"]),
        pick(prng, &["100us", "2ms", "10ms"]),
        pick(prng, &["50MB", "500MB"]),
        pick(prng, &["4KiB", "16KiB", "32KiB"]),
        pick(prng, &[100, 5000]),
    );
    let rate = pick(prng, &[20, 40, 60]);
    let (question, places): (String, &[&str]) = match seed % 4 {
        0 => {
            let limit = pick(prng, &[100, 300, 1000]);
            (format!("load.arrival = 'closed'\nquestion.slo = 'throughput>{limit}'"), &["/completed_per_s"])
        }
        1 => {
            let limit = pick(prng, &["1s", "5s"]);
            let fault = "faults = [{ at = '1s', kind = 'kill', for = 'auto' }]";
            (format!("load.rate = {rate}\nquestion.slo = 'downtime<{limit}'\n{fault}"), &[DOWNTIME])
        }
        _ => {
            let limit = pick(prng, &["10ms", "50ms", "300ms"]);
            (format!("load.rate = {rate}\nquestion.slo = 'p99<{limit}'"), &["/response_ns/p50", "/response_ns/p99"])
        }
    };
    // With half of each, p50 would lie in the gap between reads and writes, where no window can settle it.
    let reads =
        pick(prng, &["", "load.reads = 0.3\nreads.mode = 'stale'\n", "load.reads = 0.3\nreads.mode = 'index'\n"]);
    let _ = writeln!(config, "{reads}{question}");
    (config, places)
}

#[test]
#[ignore = "long"]
fn ten_times_the_time_and_the_room_change_no_result() {
    const SEEDS: u64 = 20;
    let (mut undecided, mut broken) = (0, Vec::new());
    for seed in 0..SEEDS {
        let (config, places) = draw(seed);
        let default = Ran::of(&config, &[]);
        if default.is_undecided() {
            undecided += 1;
            continue;
        }
        broken.extend(default.difference(&config, places));
    }
    assert!(broken.is_empty(), "{}", broken.join("\n\n"));
    assert!(10 * undecided <= SEEDS, "{undecided} of {SEEDS} are undecided");
}

#[test]
fn no_remedy_names_a_key_that_the_run_chooses() {
    let is_chosen = |key: &&&Key| key.subject() == Subject::Instrument && key.default == Some("auto");
    let chosen: Vec<String> = Spec::keys().iter().filter(is_chosen).map(|key| key.full()).collect();
    assert!(chosen.iter().any(|key| key == "run.duration") && chosen.iter().any(|key| key == "load.resend"));
    for text in warning_kinds().filter_map(|kind| reference::explanation(kind.code)) {
        let remedy = text.split_once("remedy ").map_or("", |(_, remedy)| remedy);
        // The budget is the one key that the run cannot raise by itself.
        assert!(!chosen.iter().any(|key| key != "run.budget" && remedy.contains(key)), "{text}");
    }
}

const SNAPSHOTS: &str = "cluster.machine = 'kv'\ncost = { sync = '1ms', disk_bandwidth = '125MB' }
    load = { rate = 1000, payload = '16KiB', keys = 'uniform:10000' }\nquestion.slo = 'p99<50ms'";

#[test]
#[ignore = "long unless optimised"]
fn a_window_waits_for_snapshots_and_a_small_budget_leaves_the_slo_undecided() {
    let ran = Ran::of(SNAPSHOTS, &[]);
    assert!(ran.code == 4 && ran.median("/response_ns/p99") > 500e6, "{}", ran.document["answer"]);
    let window = |ran: &Ran| ran.median("/window_ns");
    let rough = Ran::of(SNAPSHOTS, &["precision=0.2"]);
    assert!(rough.code == 4 && 2.0 * window(&rough) > window(&ran), "{} ns", window(&rough));
    let hurried = Ran::of(SNAPSHOTS, &["budget=50ms"]);
    assert!(hurried.code == i32::from(UNDECIDED) && hurried.is_undecided(), "{}", hurried.document["answer"]);
}

#[test]
#[ignore = "long unless optimised"]
fn the_law_finds_a_window_that_ends_before_the_first_snapshot() {
    let fixed = Ran::of(SNAPSHOTS, &["warmup=1s", "duration=5s"]);
    assert!(fixed.code == 0 && fixed.difference(SNAPSHOTS, &["/response_ns/p99"]).is_some());
}

#[test]
fn lengths_and_limits_that_a_config_sets_are_kept() {
    let ran =
        Ran::of("network.delay = '100ms'\nload.arrival = 'closed'", &["warmup=1s", "duration=2s", "outstanding=3"]);
    let line = &ran.lines()[0];
    assert_eq!(
        [&line["warmup_ns"], &line["window_ns"], &line["axes"]["outstanding"]],
        [1_000_000_000, 2_000_000_000, 3]
    );
}

#[test]
#[ignore = "long unless optimised"]
fn a_closed_loop_fills_the_nic_whatever_its_disk() {
    let ran = Ran::of(
        "cost.sync = ['1ms', '10ms']\nnetwork.nic = '1Gbit'\nload = { arrival = 'closed', payload = '256B' }",
        &[],
    );
    assert!(ran.lines().iter().all(|line| number(line, "/completed_per_s") > 2e5), "{}", ran.document["answer"]);
}

#[test]
fn an_outage_that_our_restart_ends_decides_no_slo() {
    let config = "cluster.election_timeout = '20s'\nload.rate = 50\nquestion.slo = 'downtime<1m'\nrun.repetitions = 1";
    let with = |fault: &str| Ran::of(&format!("{config}\nfaults = [{{ at = '1s', kind = 'kill', {fault} }}]"), &[]);
    assert_eq!(with("for = '2s'").code, i32::from(UNDECIDED));
    assert_eq!(with("for = 'auto'").code, 0);
}

#[test]
#[ignore = "long unless optimised"]
fn slow_responses_are_not_resent() {
    let config = "cluster.machine = 'kv'\nreads.mode = 'stale'\nnetwork.nic = '100Mbit'
        load = { arrival = 'closed', outstanding = 1024, payload = '64KiB', reads = 0.9, keys = 'uniform:100' }";
    let ran = Ran::of(config, &[]);
    assert!(
        ran.median("/resent") < ran.median("/commands") / 1e4 && ran.median("/completed_per_s") > 140.0,
        "{}",
        ran.document["answer"]
    );
}

#[test]
#[ignore = "long unless optimised"]
fn the_timers_of_transactions_follow_the_round_trips() {
    let config = "cluster.machine = 'bank'\ncluster.groups = 3\ncluster.election_timeout = '2s'\nload.rate = 200
        network.round_trips = 'us-eu 80ms, us-ap 150ms, eu-ap 220ms'\ntransactions.scheme = '2pc'";
    let ran = Ran::of(config, &[]);
    assert!(ran.median("/errors") == 0.0 && ran.median("/response_ns/p50") < 600e6, "{}", ran.document["answer"]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_simulation_without_the_bytes_of_its_values_has_the_same_results() {
    let config = "cluster.machine = 'kv'\ncluster.protocol = ['raft', 'multipaxos', 'zab']\ncluster.snapshot_bytes = '1MB'
        network.nic = '1Gbit'\ncost = { sync = '1ms', disk_bandwidth = '100MB' }
        load = { rate = 1000, payload = '2KiB', reads = 0.3, keys = 'uniform:300' }
        faults = [{ at = '500ms', kind = 'kill', for = '1s' }]\nrun = { warmup = '100ms', duration = '2s', repetitions = 1 }";
    let figures = |options: &[&str]| {
        let desk = Desk::new(&format!("name = 'x'\ncluster.transport = 'sim'\n{config}"));
        let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], options].concat());
        let ran = Ran { code: 0, document: serde_json::from_str(&said.out).expect("a document") };
        let of_line =
            |line: &Json| ["axes", "completed_per_s", "response_ns", "stalls"].map(|field| line[field].to_string());
        let mut figures: Vec<_> = ran.lines().iter().map(of_line).collect();
        figures.sort();
        figures
    };
    // A check needs whole values.
    assert_eq!(figures(&[]), figures(&["--check"]));
}

#[test]
#[ignore = "long unless optimised"]
fn a_closed_loop_that_gains_nothing_from_more_commands_names_the_bottleneck_of_the_cluster() {
    let config = "network.round_trips = 'us-eu 80ms, us-ap 150ms, eu-ap 220ms'\ncluster.election_timeout = '2s'
        load = { arrival = 'closed', payload = '64B' }";
    let ran = Ran::of(config, &[]);
    assert_eq!(ran.lines()[0]["limit"]["name"], "TCP's send buffer", "{}", ran.document["answer"]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_backlog_that_has_drained_is_not_called_lasting() {
    let config = "network.nic = '100Mbit'\nload = { rate = 3000, payload = '1KiB' }
        faults = [{ at = '1s', kind = 'load', factor = 4, for = '2s' }]";
    let answer = Ran::of(config, &[]).document["answer"].to_string();
    assert!(answer.contains("completed after the load changed") && !answer.contains("stayed at"), "{answer}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_window_waits_until_a_restarted_replica_is_close_to_the_others() {
    let config = "cluster.machine = 'kv'\ncost = { sync = '1ms', disk_bandwidth = '2MB' }
        load = { rate = 400, payload = '4KiB', keys = 'uniform:500' }\nquestion.metrics = ['caught-up']
        faults = [{ at = '1s', kind = 'kill', target = 'follower', for = '3s' }]\nrun.repetitions = 3";
    let [own, long] = [&[][..], &["duration=1m"]].map(|set| Ran::of(config, set).median("/faults/0/catch_up_ns"));
    assert!(long > 10e9 && (own / long - 1.0).abs() < 0.1, "{own} and {long}");
}

#[test]
#[ignore = "long unless optimised"]
fn the_summary_has_the_latency_of_a_closed_loop_only_if_the_config_sets_its_load() {
    let config = "network.nic = '100Mbit'\nload = { arrival = 'closed', payload = '4KiB' }
        question.metrics = ['throughput', 'p50']";
    let has_p50 = |set: &[&str]| Ran::of(config, set).document["answer"].to_string().contains("\"p50: ");
    assert!(!has_p50(&[]) && has_p50(&["outstanding=8"]));
}

#[test]
#[ignore = "long unless optimised"]
fn clients_are_added_until_their_nics_are_not_full() {
    let config = "cluster.machine = 'kv'\nnetwork.nic = '100Mbit'\nreads.mode = 'stale'
        load = { arrival = 'closed', ycsb = 'workloadb recordcount=1000' }";
    let [own, ample] = [&[][..], &["clients=4"]].map(|set| Ran::of(config, set).median("/completed_per_s"));
    assert!(own > 0.95 * ample, "{own} and {ample}");
}
