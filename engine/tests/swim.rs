//! Failure detection: the figures that SWIM's authors derive, in virtual time, and the way of its results through the program.

use crate::support;

use std::fs;

use quorumbench::results::{Detection, DetectionResult};
use quorumbench::spec::Spec;
use support::desk::{Desk, fails};
use support::reported::{inside, lines};

const CONFIG: &str =
    "name = 'x'\ncluster = { protocol = 'swim', transport = 'sim', nodes = 30 }\nswim = { trials = 3 }";

/// Runs one point. `settings` are overrides, separated by spaces.
fn run(settings: &str) -> DetectionResult {
    let settings: Vec<String> = settings.split(' ').map(str::to_owned).collect();
    let spec = Spec::parse(CONFIG, "x", &settings).unwrap_or_else(|error| panic!("{error}"));
    support::run_spec(&spec).finished.detections.remove(0)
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

#[test]
fn a_trial_that_ends_too_early_has_a_warning_and_no_time() {
    let result = run("periods_after=17");
    assert_eq!((result.detection.all_know, result.detection.unfinished), (None, 3));
    assert!(result.warnings[0].starts_with("unfinished: 3 of 3"), "{:?}", result.warnings);
}

/// A stall may use up all periods of a trial, so `engine/src/gossip/hosts/tests` checks that nodes answer and detect crashes.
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
fn bundled_configs_answer_and_their_results_are_reported_exported_compared_and_resumed() {
    for (config, set, answer) in [
        ("swim", "nodes=[8,12]", "(first-detection) by nodes: "),
        ("swim-false-alarms", "nodes=4", "(false-alarms) by indirect and suspicion at "),
    ] {
        let desk = Desk::new("");
        let said = desk.run(&["run", config, "--quiet", "--set", set, "--set", "swim.trials=2"]);
        assert!(said.code == Some(0) && said.out.contains("Failure detection"), "{said:?}");
        let run = desk.only_run("results");
        let page = inside(&fs::read_to_string(run.join("report.html")).expect("a report"));
        assert!(page["answer"].to_string().contains(answer), "{}", page["answer"]);
        assert_eq!(page["sections"][1]["id"], "crash");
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
