//! The answers that bundled configs give, in virtual time: the terminal and the report begin with the same sentences, and
//! these match the points.

use crate::support;

use std::fs;
use std::path::Path;

use serde_json::Value as Json;
use support::desk::Desk;
use support::reported::{inside, lines};

/// The results of a bundled config with a shortened run.
struct Answered {
    answer: Vec<String>,
    points: Vec<Json>,
    first_section: String,
    /// The title of the first bar chart.
    bars: String,
}

impl Answered {
    fn of(config: &str, set: &[&str]) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bench-configs").join(config).with_extension("toml");
        Self::of_text(config, &fs::read_to_string(path).expect("a bundled config"), set)
    }

    fn of_text(config: &str, text: &str, set: &[&str]) -> Self {
        let desk = Desk::new(text);
        let set = set.iter().flat_map(|set| ["--set", set]);
        let arguments: Vec<&str> = ["run", "x.toml", "--quiet"].into_iter().chain(set).collect();
        let said = desk.run(&arguments);
        assert_eq!(said.code, Some(0), "{said:?}");
        let run = desk.only_run("results");
        let page = inside(&fs::read_to_string(run.join("report.html")).expect("a report"));
        let answer: Vec<String> = serde_json::from_value(page["answer"].clone()).expect("sentences");
        assert!((1..=4).contains(&answer.len()), "{config}: {answer:?}");
        // The terminal begins with the report's sentences, apart from line breaks.
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        assert!(words(&said.out).starts_with(&words(&answer.join(" "))), "{config}: {answer:?}\n{}", said.out);
        let first_section = page["sections"][0]["id"].as_str().expect("a section").to_owned();
        let bars = page["sections"][0]["bars"][0]["title"].as_str().unwrap_or_default().to_owned();
        Self { answer, points: lines(&run), first_section, bars }
    }

    /// Returns a figure of the points with this value on an axis, in the unit of the results.
    fn figures(&self, axis: &str, value: &str, pointer: &str) -> Vec<f64> {
        let is_there = |point: &&Json| {
            point["axes"][axis].as_str().map_or_else(|| point["axes"][axis].to_string(), str::to_owned) == value
        };
        self.points.iter().filter(is_there).filter_map(|point| point.pointer(pointer)?.as_f64()).collect()
    }
}

const SHORT: [&str; 2] = ["run.warmup=300ms", "run.duration=300ms"];

#[test]
#[ignore = "long"]
fn peak_names_the_most_that_a_protocol_carried() {
    let set = [&SHORT[..], &["transport=sim", "outstanding=64", "repetitions=2", "replicas=[3,5]"]].concat();
    let ran = Answered::of("peak", &set);
    let most = ["raft", "multipaxos", "zab"].map(|protocol| {
        let rates = ran.figures("protocol", protocol, "/completed_per_s");
        rates.into_iter().fold(0.0, f64::max)
    });
    let most = most.into_iter().fold(0.0, f64::max);
    let said: String =
        ran.answer[0].split(" commands/s").next().expect("a rate").rsplit(' ').next().expect("it").into();
    let said: f64 = said.replace(',', "").parse().expect("a rate");
    assert!((said / most - 1.0).abs() < 0.01, "{said} of {most}: {:?}", ran.answer);
    assert_eq!(ran.first_section, "answer", "bars");
}

#[test]
#[ignore = "long"]
fn virtual_disk_names_p50_with_the_slowest_syncs() {
    let ran = Answered::of("virtual-disk", &[&SHORT[..], &["rate=2000"]].concat());
    let p50 = |sync: &str| {
        let mut own =
            ran.points.iter().filter(|point| point["axes"]["protocol"] == "raft" && point["axes"]["sync"] == sync);
        own.find_map(|point| point["response_ns"]["p50"].as_f64()).expect("a point")
    };
    let expected = format!("{:.1} ms with syncs of 10ms", p50("10ms") / 1e6);
    assert!(ran.answer[0].contains(&expected), "{expected}: {:?}", ran.answer);
}

#[test]
fn regions_cost_what_raft_takes_beyond_echo() {
    let ran = Answered::of("wan-three-regions", &["run.warmup=1s", "run.duration=500ms", "rate=[100,200]"]);
    assert!(
        ran.answer[0].starts_with("Replication costs ") && ran.answer[0].contains(" ms of p50"),
        "{:?}",
        ran.answer
    );
    assert_eq!(ran.first_section, "latency", "several rates make a line");
}

#[test]
#[ignore = "long"]
fn failover_names_the_shortest_outage() {
    let set = [
        "transport=sim",
        "placement=threads",
        "durability=none",
        "rate=200",
        "repetitions=1",
        "election_timeout=[150ms,1s]",
    ];
    let ran = Answered::of("failover", &set);
    let gaps = ran.figures("election_timeout", "150ms", "/faults/0/gap_ns");
    let least = gaps.into_iter().fold(f64::MAX, f64::min);
    assert!(
        ran.answer[0].contains(&format!("no service for {:.0} ms after the leader died", least / 1e6)),
        "{:?}",
        ran.answer
    );
    assert_eq!(ran.first_section, "answer", "bars");
}

#[test]
#[ignore = "long"]
fn answer_and_bars_are_about_the_worst_fault() {
    let config = r#"
        name = "two-faults"
        cluster = { protocol = "raft", transport = "sim" }
        load = { arrival = "poisson", rate = 1000, resend = "50ms" }
        run = { warmup = "100ms", duration = "3s" }
        faults = [{ at = "500ms", kind = "kill", target = "leader" }, { at = "2s", kind = "kill", target = "leader" }]
    "#;
    let ran = Answered::of_text("two faults", config, &[]);
    let expected =
        "No majority: 1 of 3 replicas were up after the leader died (fault 2 of 2), and service ended for good.";
    assert_eq!(ran.answer[0], expected);
    assert_eq!(ran.bars, "Time without service after fault 2 of 2");
}

#[test]
fn gossip_names_rounds_and_updates() {
    let ran = Answered::of("gossip-scale", &["nodes=[100,1000]", "trials=10"]);
    let rounds = ran.figures("nodes", "1000", "/epidemic/rounds_last/mean");
    let expected = format!("Everyone knows after {:.0}", rounds[0].floor());
    assert!(ran.answer[0].starts_with(&expected) && ran.answer[0].contains("among 1,000 nodes"), "{:?}", ran.answer);
    assert_eq!(ran.first_section, "coverage", "the curve of who knows");
}

#[test]
#[ignore = "long"]
fn gossip_under_churn_names_the_nodes_that_each_style_misses() {
    let ran = Answered::of("gossip-loss-churn", &["nodes=100", "trials=3"]);
    let expected = "Nodes that never hear with crash=0.05, join=0.01 and gossip_loss=0.1: ";
    assert!(ran.answer[0].starts_with(expected), "{:?}", ran.answer);
    let instead = ran.answer.iter().find(|line| line.starts_with("Instead ")).expect("the harms, one by one");
    assert!(["gossip_loss=", "crash=", "join="].iter().all(|harm| instead.contains(harm)), "{:?}", ran.answer);
}

#[test]
#[ignore = "long"]
fn gossip_with_latency_names_what_clocks_and_delays_cost() {
    let ran = Answered::of("gossip-latency", &["nodes=[100,200]", "trials=3"]);
    let timing = ["with rounds=", "with latency=4s"];
    assert!(ran.answer.iter().any(|line| timing.iter().all(|each| line.contains(each))), "{:?}", ran.answer);
    assert_eq!(ran.first_section, "coverage", "the curve comes before grids of numbers");
}

#[test]
fn payload_sweep_names_the_payload_from_which_bytes_limit() {
    let set = ["transport=sim", "protocol=raft", "payload=[16B,1KiB,16KiB]", "run.warmup=20ms", "run.duration=20ms"];
    let ran = Answered::of("payload-sweep", &set);
    assert!(ran.answer[0].starts_with("From payloads of 1KiB on, bytes limit raft"), "{:?}", ran.answer);
}

#[test]
#[ignore = "long"]
fn replicas_that_reconcile_name_the_way_that_sends_least() {
    let ran = Answered::of("crdt", &["replication.updates=20", "replication.trials=1", "nodes=5"]);
    assert!(ran.answer[0].contains(" sends least for "), "{:?}", ran.answer);
    assert_eq!(ran.first_section, "answer", "bars");
}

#[test]
#[ignore = "long"]
fn a_duel_is_told_in_rounds_and_messages() {
    let ran = Answered::of("paxos-duel", &["proposers=[1,3]", "run.duration=300ms"]);
    assert!(
        ran.answer[0].starts_with("A decision takes ") && ran.answer[0].contains("with 3 proposers"),
        "{:?}",
        ran.answer
    );
}
