//! Shared code of the tests: specs from a few lines, runs in temporary folders, and access to their results.

#![allow(dead_code, unreachable_pub, missing_docs)]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use quorumbench::cluster::{self, Fault, Outcome};
use quorumbench::results::PointResult;
use quorumbench::run::{self, Experiment, Finished, NoObserver};
use quorumbench::spec::{Mover, Spec};
use quorumbench_testing::or_skip;
use serde_json::Value as Json;
use tempfile::TempDir;

pub mod alive;
pub mod browser;
pub mod checked;
pub mod desk;
pub mod network;
pub mod reported;
pub mod story;

/// Returns `all` with the feature `thorough`, and otherwise `few`.
pub fn tries<T>(all: T, few: T) -> T {
    if cfg!(feature = "thorough") { all } else { few }
}

/// Parses a spec from the lines that matter to a test.
pub fn spec(text: &str) -> Spec {
    Spec::parse(&format!("name = \"test\"\n{text}"), "test.toml", &[]).unwrap_or_else(|error| panic!("{error}"))
}

/// Parses a config with overrides. In real time, `if_real` comes before them.
pub fn spec_with(config: &str, if_real: &[&str], set: &[&str]) -> Spec {
    let parse = |set: &[&str]| {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        Spec::parse(config, "test.toml", &set).unwrap_or_else(|error| panic!("{error}"))
    };
    let spec = parse(set);
    if spec.points()[0].is_virtual() { spec } else { parse(&[if_real, set].concat()) }
}

/// Occupies a port whose predecessor stays free: both are below those that the kernel hands out.
pub fn port_after_a_free_one() -> (TcpListener, u16) {
    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port)).ok();
    let mut taken = (20_001..30_000).step_by(2).filter_map(|port| Some((bind(port)?, port)));
    taken.find(|(_, port)| bind(port - 1).is_some()).expect("two ports in a row")
}

/// Returns whether this machine supports `io_uring`, and skips the test if not.
pub fn uring_works() -> bool {
    or_skip("io_uring", quorumbench_transports::uring::probe()).is_some()
}

/// Returns whether nodes can have their own network namespaces on this machine, and skips the test if not.
pub fn packets_work() -> bool {
    packets_work_by(Mover::Tun)
}

/// Like [`packets_work`], for packets moved by `mover`.
pub fn packets_work_by(mover: Mover) -> bool {
    cluster::set_program(desk::PROGRAM);
    or_skip(if mover == Mover::Netem { "netem" } else { "packets" }, cluster::probe_packets(mover)).is_some()
}

/// A run with its temporary folder.
pub struct Ran {
    pub finished: Finished,
    pub out: TempDir,
}

/// Runs all points of `spec` in a temporary folder.
pub fn run_spec(spec: &Spec) -> Ran {
    let out = tempfile::tempdir().expect("a temporary folder");
    let finished = run_into(spec, out.path());
    Ran { finished, out }
}

/// Runs all points of `spec`, with results in `out`.
pub fn run_into(spec: &Spec, out: &Path) -> Finished {
    let config = Path::new("test.toml");
    let experiment = Experiment { spec, config, out, command_line: vec!["test".into()], check: false };
    run::run(&experiment, &AtomicBool::new(false), &mut NoObserver).expect("the folder can be made")
}

/// Measures the only point of a spec.
pub fn measure(text: &str, faults: &[Fault]) -> Outcome {
    let spec = spec(text);
    let [point] = &spec.points()[..] else { panic!("one point") };
    cluster::measure(point, spec.run(), 1, faults, &AtomicBool::new(false), &mut |_| ())
        .unwrap_or_else(|error| panic!("{error}"))
}

/// Reads a run's `points.jsonl`.
pub fn points_on_disk(dir: &Path) -> Vec<PointResult> {
    let text = fs::read_to_string(dir.join("points.jsonl")).expect("points.jsonl");
    assert!(text.is_empty() || text.ends_with('\n'), "no line is half-written");
    text.lines().map(|line| serde_json::from_str(line).expect("a point a line")).collect()
}

/// Reads a run's `manifest.json`.
pub fn manifest(dir: &Path) -> Json {
    let text = fs::read_to_string(dir.join("manifest.json")).expect("manifest.json");
    serde_json::from_str(&text).expect("JSON")
}

/// Edits a run's `manifest.json`.
pub fn edit_manifest(dir: &Path, edit: impl Fn(&mut Json)) {
    let mut manifest = manifest(dir);
    edit(&mut manifest);
    fs::write(dir.join("manifest.json"), manifest.to_string()).expect("written");
}

/// Edits each line of a run's `points.jsonl`, by its index.
pub fn edit_points(dir: &Path, edit: impl Fn(usize, &mut Json)) {
    let points = dir.join("points.jsonl");
    let text = fs::read_to_string(&points).expect("points.jsonl");
    let edited = text.lines().enumerate().map(|(number, line)| {
        let mut line: Json = serde_json::from_str(line).expect("JSON");
        edit(number, &mut line);
        format!("{line}\n")
    });
    fs::write(&points, edited.collect::<String>()).expect("written");
}
