//! The bundled configs, run by name from any folder, without a copy of the repository.

use std::fs;

use support::desk::{Desk, PROGRAM, fails};
use support::manifest;

use crate::support;

/// Settings that make any config's run short and independent of the machine.
const SHORT: [&str; 8] =
    ["--set", "transport=sim", "--set", "rate=500", "--set", "run.warmup=10ms", "--set", "run.duration=100ms"];

#[test]
#[ignore = "long unless optimised"]
fn a_bundled_config_runs_from_any_folder_and_the_manifest_keeps_the_name() {
    for (typed, noted) in [("quickstart", false), ("quickstart.toml", true), ("bench-configs/quickstart.toml", true)] {
        let desk = Desk::new("");
        let said = desk.run(&[&["run", typed, "--quiet"], &SHORT[..]].concat());
        assert_eq!(said.code, Some(0), "{said:?}");
        let note = format!("note: there is no file {typed}: this is the bundled config quickstart");
        assert_eq!(said.err.contains(&note), noted, "{said:?}");
        let manifest = manifest(&desk.only_run("results"));
        assert_eq!((manifest["config"].as_str(), manifest["name"].as_str()), (Some(typed), Some("quickstart")));
        assert!(manifest["question"].as_str().is_some_and(|question| question.contains('?')), "{manifest}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn every_command_that_takes_a_config_takes_a_bundled_one() {
    let desk = Desk::new("");
    for config in ["peak", "bench-configs/failover.toml"] {
        let said = desk.run(&["run", config, "--dry-run"]);
        assert_eq!(said.code, Some(0), "{said:?}");
    }
    for arguments in [
        &["sim", "quickstart", "--seeds", "2"][..],
        &["tune", "tune-raft", "--goal", "max-throughput", "--slo", "p99<5ms", "--dry-run"],
    ] {
        let said = desk.run(arguments);
        assert_eq!(said.code, Some(0), "{said:?}");
    }
}

#[test]
fn a_file_wins_over_the_bundled_config_of_its_name_and_a_folder_does_not() {
    let desk = Desk::new("");
    fs::write(desk.path("peak.toml"), "name = 'my-own'").expect("written");
    fs::create_dir(desk.path("quickstart")).expect("a folder");
    let said = desk.run(&["run", "peak.toml", "quickstart", "--dry-run"]);
    assert!(said.out.starts_with("my-own: 1 points") && said.out.contains("\nquickstart: "), "{said:?}");
}

#[test]
fn an_unknown_name_gives_near_names() {
    let desk = Desk::new("");
    fails(&desk.run(&["run", "quikstart"]), 2, &["did you mean quickstart?", "`quorumbench list all`"]);
    fails(&desk.run(&["sim", "bench-configs/peek.toml"]), 2, &["did you mean peak?"]);
    fails(&desk.run(&["list", "quikstart"]), 2, &["no bundled config quikstart; did you mean quickstart?"]);
    fails(&desk.run(&["run", "quickstart", "transport=mem"]), 2, &["did you mean `--set transport=mem`?"]);
    let tune = ["tune", "tune-rafft", "--goal", "max-throughput", "--slo", "p99<5ms"];
    fails(&desk.run(&tune), 2, &["did you mean tune-raft?"]);
}

#[test]
fn a_listed_config_can_be_copied_and_run() {
    let desk = Desk::new("");
    let said = desk.run(&["list", "quickstart"]);
    assert_eq!((said.code, said.err.as_str()), (Some(0), ""));
    fs::write(desk.path("mine.toml"), &said.out).expect("written");
    assert_eq!(desk.run(&["run", "mine.toml", "--dry-run"]).code, Some(0));
}

#[test]
#[ignore = "long"]
fn builds_in_turn_and_processes_take_a_bundled_config() {
    let desk = Desk::new("");
    let both = ["run", "quickstart", "--quiet", "--interleave", PROGRAM, "--point", "1", "--set", "repetitions=1"];
    let said = desk.run(&[&both[..], &SHORT].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    for side in ["base", "new"] {
        assert_eq!(manifest(&desk.only_run("results").join(side))["config"], "quickstart");
    }

    let desk = Desk::new("");
    let processes =
        ["--set", "placement=processes", "--set", "transport=tokio-tcp", "--point", "1", "--set", "budget=1s"];
    let said = desk.run(
        &[&["run", "quickstart", "--quiet"], &SHORT[2..], &processes, &support::set_arguments(support::PATIENT)]
            .concat(),
    );
    assert_eq!(said.code, Some(0), "{said:?}");
}
