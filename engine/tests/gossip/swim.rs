//! Failure detection: the figures that SWIM's authors derive, in virtual time, and the way of its results through the program.

use std::fs;

use quorumbench_config::spec::Spec;
use quorumbench_families::stores::settings::Replication;
use quorumbench_gossip::gossip::settings::Gossip;
use quorumbench_gossip::swim::results::{Detection, DetectionLine};
use quorumbench_gossip::swim::settings::Swim;
use serde_json::{Value as Json, json};
use support::desk::{Desk, fails};
use support::reported::{inside, lines};

use crate::support;

const CONFIG: &str =
    "name = 'x'\ncluster = { protocol = 'swim', transport = 'sim', nodes = 30 }\nswim = { trials = 3 }";

/// Runs one point. `settings` are overrides, separated by spaces.
fn run(settings: &str) -> DetectionLine {
    let settings: Vec<String> = settings.split(' ').map(str::to_owned).collect();
    let spec = Spec::parse(CONFIG, "x", &settings).unwrap_or_else(|error| panic!("{error}"));
    support::lines(&support::run_spec(&spec).finished).remove(0)
}

fn detection(settings: &str) -> Detection {
    run(settings).detection
}

/// Asserts the mean time until the first detection, over 5000 crashes. Its standard error is 0.014 periods.
///
/// Each running node pings a crashed one with probability 1/(n-1), where the paper approximates with 1/n. Both tend to
/// e/(e-1) = 1.58 periods while few nodes crash.
fn first_detection_takes(periods: f64, nodes: u32, crashes: u32) {
    let unpinged = (1.0 - 1.0 / f64::from(nodes - 1)).powf(f64::from(nodes - crashes));
    let exact = 1.0 / (1.0 - unpinged);
    assert!((exact - periods).abs() < 0.005, "{exact}");
    let found = detection(&format!(
        "nodes={nodes} crashes={crashes} swim.trials={} targets=random suspicion=0 piggyback=1 periods_before=0 \
         periods_after=10",
        5000 / crashes
    ));
    let first = found.first_detection.expect("detections");
    assert!(found.crashes == 5000 && (first.mean - exact).abs() < 0.04, "{first:?} for {exact}");
    assert!(found.first_detection_theory.is_some_and(|theory| (theory - exact).abs() < 1e-9), "{found:?}");
    assert_eq!(found.declared_dead, found.first_detection, "without suspicion");
}

#[test]
#[ignore = "long"]
fn section_3_1_the_first_detection_takes_1_56_periods_among_20() {
    first_detection_takes(1.56, 20, 1);
}

#[test]
#[ignore = "long"]
fn section_3_1_the_first_detection_takes_1_59_periods_among_100() {
    first_detection_takes(1.59, 100, 2);
}

#[test]
#[ignore = "long"]
fn section_3_1_the_first_detection_takes_1_60_periods_among_10_000() {
    first_detection_takes(1.60, 10_000, 200);
}

#[test]
#[ignore = "long"]
fn section_3_1_the_load_of_a_node_is_the_same_among_100_and_10_000() {
    for (nodes, trials) in [(100, 100), (10_000, 2)] {
        // The crashed node is a target until the last period, and the suspicion has time to spread.
        let found = detection(&format!(
            "nodes={nodes} swim.trials={trials} indirect=3 suspicion=18 periods_before=0 periods_after=20"
        ));
        // A probe is a ping and an ack. One of n-1 probes has three requests and three more pings in place of the ack.
        let exact = 2.0 + 5.0 / f64::from(nodes - 1);
        assert!((found.messages.mean - exact).abs() < 0.005, "{:?} for {exact}", found.messages);
        // A message has a head of 64 bytes, and at most the one update of 8 bytes.
        assert!((128.0..145.0).contains(&found.bytes.mean), "{:?}", found.bytes);
        assert!(found.first_detection_theory.is_some_and(|periods| (periods - 1.58).abs() < 0.005));
    }
}

#[test]
fn section_3_1_a_false_alarm_needs_a_loss_on_every_path() {
    for indirect in [0, 2] {
        let found = detection(&format!("loss=0.2 indirect={indirect} suspicion=43 piggyback=1"));
        let expected = (1.0 - 0.8_f64.powi(2)) * (1.0 - 0.8_f64.powi(4)).powi(indirect);
        assert!((found.false_alarms.mean / expected - 1.0).abs() < 0.15, "{:?} for {expected}", found.false_alarms);
    }
}

#[test]
fn section_4_1_all_know_soon_after_the_suspicion_ends() {
    for clocks in ["synchronous", "asynchronous"] {
        let found = detection(&format!("crashes=2 clocks={clocks}"));
        let [first, declared, all] =
            [found.first_detection, found.declared_dead, found.all_know].map(|time| time.expect("a time").mean);
        assert!((declared - first - 15.0).abs() < 1e-6 && (1.0..6.0).contains(&(all - declared)), "{found:?}");
        assert_eq!((found.crashes, found.unfinished, found.curve[15], found.curve[45]), (6, 0, 0.0, 1.0));
        assert_eq!((found.false_alarms.max, found.false_deaths.max), (0.0, 0.0));
    }
}

#[test]
fn section_4_2_suspicion_saves_slow_nodes() {
    let [hasty, patient] = [0, 15].map(|periods| detection(&format!("slow_nodes=2 suspicion={periods}")));
    assert!(hasty.false_deaths.mean > 0.05, "{hasty:?}");
    assert!(patient.false_alarms.mean > 0.01 && patient.false_deaths.max == 0.0, "{patient:?}");
}

/// Runs a bundled config, and returns the stored lines. `settings` are overrides, separated by spaces.
fn stored(config: &str, settings: &str) -> Vec<Json> {
    let desk = Desk::new("");
    let settings: Vec<_> = settings.split(' ').collect();
    let said = desk.run(&[&["run", config, "--quiet"][..], &support::set_arguments(&settings)].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    lines(&desk.only_run("results"))
}

fn mean(line: &Json, place: &str) -> f64 {
    line.pointer(place).and_then(|spread| spread["mean"].as_f64()).unwrap_or_else(|| panic!("{place}: {line}"))
}

#[test]
#[ignore = "long"]
fn the_config_serf_predicts_the_times_of_serf_within_a_quarter() {
    // Seconds that Serf 0.9.4 took on loopback, as in `docs/protocols/swim.md`.
    for (nodes, measured) in [(10, [1.77, 5.77, 0.16]), (20, [1.88, 7.09, 0.25]), (32, [1.90, 7.92, 0.30])] {
        let line = stored("serf", &format!("nodes={nodes} trials=400")).remove(0);
        for (stage, seconds) in ["first_detection", "declared_dead", "spread"].into_iter().zip(measured) {
            let predicted = mean(&line, &format!("/timed/{stage}_ns")) / 1e9;
            assert!((predicted / seconds - 1.0).abs() < 0.25, "{stage} among {nodes}: {predicted} for {seconds}");
        }
    }
}

/// After many crashes at once, each suspicion waits for other nodes to confirm it. The periodic exchange of member
/// lists adds confirmations, so the age of the cluster matters.
///
/// The table has mean seconds after 8 crashes among 16 agents. Those of Serf 0.9.4 are from 12 and 21 trials on two
/// cores of an AMD EPYC.
///
/// ```sh
/// scripts/measurements/serf.py 16 TRIALS 8 AGE
/// quorumbench run serf --set nodes=16 --set crashes=8 --set periods_before=6,60 --set periods_after=60 \
///   --set trials=300
/// ```
///
/// | age | first detection: Serf | simulated | declared dead: Serf | simulated | all know: Serf | simulated |
/// |--:|--:|--:|--:|--:|--:|--:|
/// | 6 s | 4.3 ± 0.6 | 3.84 | 11.3 ± 0.4 | 11.15 | 12.2 ± 0.4 | 11.88 |
/// | 60 s | 3.9 ± 0.3 | 3.87 | 9.3 ± 0.4 | 9.21 | 9.7 ± 0.5 | 9.69 |
#[test]
#[ignore = "long unless optimised"]
fn the_config_serf_predicts_one_crash_and_many_at_once_within_15_percent() {
    // Seconds that Serf 0.9.4 took with 16 new agents on loopback.
    for (crashes, measured) in [(1, [1.7, 6.5, 6.7]), (8, [4.4, 11.5, 12.3])] {
        let line = stored("serf", &format!("nodes=16 crashes={crashes} periods_after=60 trials=100")).remove(0);
        for (stage, seconds) in ["first_detection", "declared_dead", "all_know"].into_iter().zip(measured) {
            let predicted = mean(&line, &format!("/detection/{stage}"));
            assert!((predicted / seconds - 1.0).abs() < 0.15, "{stage} of {crashes}: {predicted} for {seconds}");
        }
    }
}

#[test]
#[ignore = "long unless optimised"]
fn lifeguard_keeps_slow_nodes_from_declaring_others_dead() {
    let [without, with] = ["false", "true"].map(|lifeguard| {
        stored("swim-false-alarms", &format!("nodes=40 loss=0 slow_nodes=4 trials=2 lifeguard={lifeguard}")).remove(0)
    });
    assert!(mean(&without, "/detection/false_deaths") > 0.5 && mean(&with, "/detection/false_deaths") < 0.1, "{with}");
    assert_eq!(with["detection"]["unfinished"], 0);
}

#[test]
fn after_a_long_split_all_are_dead_for_the_other_side_and_return_only_if_they_may() {
    let settings = "nodes=12 split_nodes=4 split_periods=60 trials=3";
    let [rejoining, last] =
        ["true", "false"].map(|rejoin| stored("swim-split", &format!("{settings} rejoin={rejoin}")).remove(0));
    for line in [&rejoining, &last] {
        assert_eq!(
            [&line["healing"]["cut_off_dead"]["mean"], &line["healing"]["rest_dead"]["mean"]],
            [1.0; 2].map(Json::from).each_ref()
        );
    }
    assert!((1e8..1e11).contains(&mean(&rejoining, "/healing/agreement/time_ns")), "{rejoining}");
    assert_eq!(rejoining["healing"]["agreement"]["reached"], 1.0);
    assert_eq!(last["healing"]["agreement"], json!({"time_ns": null, "unfinished": 3, "reached": 0.0}));
    assert_eq!(last["detection"]["false_deaths"]["max"], 0.0, "a death on the other side is not a false one");
}

#[test]
fn gossip_spreads_the_news_of_newcomers_sooner_than_probes_do() {
    let [probes, gossip] = ["0s", "200ms"].map(|interval| {
        let line = stored("serf", &format!("nodes=30 newcomers=3 trials=5 gossip_interval={interval}")).remove(0);
        assert_eq!((&line["joining"]["reached"], &line["detection"]["unfinished"]), (&json!(1.0), &json!(0)), "{line}");
        mean(&line, "/joining/time_ns")
    });
    assert!(gossip < 2e9 && probes > 1.5 * gossip, "{probes} {gossip}");
}

#[test]
fn a_time_that_leaves_out_unfinished_crashes_meets_no_limit() {
    let set = support::set_arguments(&["trials=20", "periods_after=19"]);
    let said = Desk::new(CONFIG).run(&[&["run", "x.toml", "--slo", "all-know-time<1h"][..], &set].concat());
    assert!(said.code == Some(4) && said.out.contains("all-know-time was not reached"), "{said:?}");
}

#[test]
fn the_time_of_the_first_detection_is_in_doubt_if_crashes_went_unnoticed() {
    let set = support::set_arguments(&["crashes=29", "periods_after=20", "targets=random"]);
    let said = Desk::new(CONFIG).run(&[&["run", "x.toml", "--slo", "first-detection-time<1h"][..], &set].concat());
    assert_eq!(said.code, Some(4), "{said:?}");
}

#[test]
fn points_without_the_links_of_the_config_get_a_note() {
    let spec = Spec::parse(CONFIG, "x", &["transport=sim,mem".into(), "loss=0.1".into()]).expect("a config");
    assert!(spec.note().is_some_and(|note| note.starts_with("`network.loss` has no effect at 1 of 2 points")));
}

#[test]
fn a_name_of_several_keys_means_the_one_that_has_an_effect() {
    let trials = |settings: &[&str]| {
        let settings: Vec<_> = settings.iter().map(ToString::to_string).collect();
        let point = Spec::parse(CONFIG, "x", &settings).unwrap_or_else(|error| panic!("{error}")).points().remove(0);
        [Swim::of(&point).trials, Gossip::of(&point).trials, Replication::of(&point).trials]
    };
    assert_eq!(trials(&["trials=5"]), [5, 100, 20]);
    assert_eq!(trials(&["trials=5", "swim.trials=7"]), [7, 100, 20]);
    assert_eq!(trials(&["trials=5", "protocol=gossip"]), [20, 5, 20]);
    assert_eq!(trials(&["protocol=crdt", "trials=5"]), [20, 100, 5]);
}

#[test]
fn a_trial_that_ends_too_early_has_no_time() {
    let result = run("periods_after=17");
    assert_eq!((result.detection.all_know, result.detection.unfinished), (None, 3));
}

/// A stall may use up all periods of a trial, so `engine/gossip/src/swim/hosts/tests.rs` checks that nodes answer and detect crashes.
#[test]
#[ignore = "long"]
fn over_real_transports_no_frame_is_malformed() {
    for transport in ["mem emulation=shape loss=0.01", "tcp", "quic"] {
        let result =
            run(&format!("transport={transport} nodes=8 period=10ms suspicion=3 periods_after=20 swim.trials=2"));
        let real = result.real.expect(transport);
        assert_eq!((&*result.world, result.detection.trials, real.malformed), ("real", 2, 0), "{transport}: {real:?}");
        assert_eq!(real.link.is_some(), transport.contains("shape"), "{transport}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn bundled_configs_answer_and_their_results_are_reported_exported_compared_and_resumed() {
    for (config, set, answer) in
        [("swim", "nodes=[8,12]", "What matters: nodes: "), ("swim-false-alarms", "nodes=6", "Best: ")]
    {
        let desk = Desk::new("");
        let said = desk.run(&["run", config, "--quiet", "--verbose", "--set", set, "--set", "swim.trials=2"]);
        assert!(said.code == Some(0) && said.out.contains("Failure detection"), "{said:?}");
        let run = desk.only_run("results");
        let page = inside(&fs::read_to_string(run.join("report.html")).expect("a report"));
        assert!(page["answer"].to_string().contains(answer), "{}", page["answer"]);
        assert_eq!([&page["sections"][1]["id"], &page["sections"][2]["id"]], ["detection", "crash"]);
        if config != "swim" {
            continue;
        }
        let folder = run.to_str().expect("UTF-8");
        for command in [&["export", folder, "--format", "benchstat"][..], &["compare", folder, folder, "--json"]] {
            let said = desk.run(command);
            assert!(said.out.contains("first-detection"), "{said:?}");
        }
        let whole = lines(&run);
        fs::write(run.join("points.jsonl"), format!("{}\n", whole[0])).expect("written");
        support::edit_manifest(&run, |manifest| manifest["state"] = "interrupted".into());
        let said = desk.run(&["run", "--resume", folder, "--quiet"]);
        assert_eq!(lines(&run).get(1), Some(&whole[1]), "{said:?}");
    }
}

#[test]
fn seeds_violate_no_property() {
    let desk = Desk::new("");
    let said = desk.run(&["sim", "--protocol", "swim", "--seeds", "2"]);
    assert!(said.code == Some(0) && said.out.starts_with("seeds           2\n"), "{said:?}");
    fails(&desk.run(&["sim", "--protocol", "swim", "--shrink"]), 2, &["--shrink: swim takes only"]);
}

#[test]
fn settings_that_cannot_work_are_refused_with_their_cause() {
    for (settings, cause) in [
        ("crashes=30", "no node is left"),
        ("slow_nodes=30", "more than survive"),
        ("split_nodes=29", "no member is left on the other side"),
        ("newcomers=29", "no member is left to join"),
        ("split_nodes=3 split_periods=45", "a trial ends before the network partition heals"),
        ("newcomers=3 newcomers_after=45", "a trial ends before the newcomers join"),
        ("probe_timeout=1s", "no time is left for indirect pings"),
        ("gossip_interval=1ms", "less than a hundredth"),
        ("reconnect_interval=30s", "does nothing with `swim.rejoin` false"),
        ("slow_by=2s", "does nothing with `swim.slow_nodes` 0"),
        ("suspicion=44", "a trial ends before"),
        ("nodes=100001", "at most 100000"),
        ("nodes=100000 loss=0.3", "more than a GiB"),
        ("nodes=100000 swim.trials=10000", "would take about"),
        ("transport=population", "only gossip runs on that transport"),
        ("transport=tcp emulation=packets", "between hosts only"),
    ] {
        let settings: Vec<String> = settings.split(' ').map(str::to_owned).collect();
        let error = Spec::parse(CONFIG, "x", &settings).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
