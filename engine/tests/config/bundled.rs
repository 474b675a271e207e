//! The bundled configs of all families: their list, and their names.

use std::collections::BTreeSet;
use std::path::Path;

use quorumbench_config::bundled::{BundledConfig, CONFIGS, list, suggestion};
use quorumbench_config::spec::question;

#[test]
fn every_config_of_the_folder_is_listed_and_says_what_it_answers() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../bench-configs");
    let files = std::fs::read_dir(folder).expect("the folder is there");
    let files: BTreeSet<_> =
        files.map(|file| file.expect("readable").file_name().into_string().expect("UTF-8")).collect();
    let listed: BTreeSet<_> =
        CONFIGS.iter().map(|config| config.path.trim_start_matches("bench-configs/").to_owned()).collect();
    assert_eq!(files, listed);
    for config in CONFIGS.iter() {
        assert!(question(config.text).is_some_and(|question| question.contains('?')), "{}", config.path);
        assert!(config.takes().is_some(), "{} lacks a line like `# Takes about 3 s on two cores.`", config.path);
    }
}

#[test]
fn a_config_is_named_in_three_ways() {
    let in_the_folder = ["bench-configs/tune-raft.toml", "./bench-configs/tune-raft.toml"];
    for typed in [["tune-raft", "tune-raft.toml"], in_the_folder].concat() {
        assert_eq!(BundledConfig::named(Path::new(typed)).map(BundledConfig::name), Some("tune-raft"), "{typed}");
    }
    for typed in ["", "tune", ".toml", "./tune-raft.toml", "other/tune-raft.toml", "tune-raft.toml.toml"] {
        assert!(BundledConfig::named(Path::new(typed)).is_none(), "{typed}");
    }
}

#[test]
fn an_unknown_name_gives_near_names() {
    let all = "`quorumbench list all` names the bundled configs";
    for (typed, expected) in [
        ("quikstart", format!("did you mean quickstart? {all}")),
        ("bench-configs/peek.toml", format!("did you mean peak? {all}")),
        ("gossip-l", format!("did you mean gossip-loss-churn or gossip-latency? {all}")),
        ("regions", format!("did you mean wan-three-regions or wan-five-regions? {all}")),
        ("my-experiment.toml", all.to_owned()),
        ("transport=tcp", "did you mean `--set transport=tcp`?".to_owned()),
    ] {
        assert_eq!(suggestion(Path::new(typed)), expected);
    }
}

#[test]
fn the_list_names_everything() {
    let list = list();
    for name in [
        "raft",
        "paxos",
        "multipaxos",
        "zab",
        "echo",
        "star",
        "tcp",
        "uring",
        "mem",
        "tokio-tcp",
        "quic",
        "null",
        "kv",
        "quickstart",
    ] {
        assert!(list.lines().any(|line| line.trim_start().starts_with(name)), "{name}");
    }
}
