//! Shared code of the tests: specs from a few lines, runs in temporary folders, and access to their results.

#![allow(dead_code, unreachable_pub, missing_docs)]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::thread;

use quorumbench_analysis::summary::Summary;
use quorumbench_cli::run::{self, Experiment, Finished, NoObserver};
use quorumbench_config::spec::{Mover, Point, Run, Spec};
use quorumbench_harness::check::witness::Trace;
use quorumbench_harness::cluster::{self, DriveError, Event, EventKind, Extras, Fault, Measured};
use quorumbench_harness::results::{PointRecord, StoredRun};
use quorumbench_testing::or_skip;
use rustix::process::{Uid, getuid};
use rustix::thread::set_thread_uid;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use tempfile::TempDir;

pub mod alive;
pub mod browser;
pub mod checked;
pub mod desk;
pub mod mock_etcd;
pub mod network;
pub mod random_configs;
pub mod reported;
pub mod repository;
pub mod servers;
pub mod simulated_run;
pub mod story;

/// Settings with which a point ends on its answers, and not by the clock. The duration only limits a hang.
pub const UNTIL_ANSWERED: &[&str] = &["run.duration=2m", "until_answered=200"];

/// Like [`UNTIL_ANSWERED`], for points that need no election after the first: no stall deposes their leader.
pub const PATIENT: &[&str] = &["run.duration=2m", "until_answered=200", "election_timeout=10m"];

/// The id of an unprivileged user.
pub const NOBODY: u32 = 65534;

/// Checks that a window closed on its answers, and not at the limit for hangs.
pub fn assert_no_hang(window_ns: u64) {
    assert_ne!(window_ns, 120_000_000_000, "the answers that the point waited for never came");
}

/// Returns the arguments that override these settings.
pub fn set_arguments<'a>(settings: &[&'a str]) -> Vec<&'a str> {
    settings.iter().flat_map(|setting| ["--set", setting]).collect()
}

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

/// Runs `work` on a thread that permissions bind: if this process is root's, as [`NOBODY`].
pub fn as_ordinary_user<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let body = || {
        if getuid().is_root() {
            set_thread_uid(Uid::from_raw(NOBODY)).expect("root may");
        }
        work()
    };
    thread::scope(|scope| scope.spawn(body).join().expect("the work is done"))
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

impl Ran {
    pub fn points(&self) -> Vec<PointRecord> {
        lines(&self.finished)
    }
}

/// Reads the lines that a run has reported.
pub fn lines<T: DeserializeOwned>(finished: &Finished) -> Vec<T> {
    finished.stored.iter().map(|line| T::deserialize(line).expect("a line of this kind")).collect()
}

/// Checks that `points.jsonl` has the lines that the run has reported.
pub fn assert_stored(finished: &Finished) {
    let text = fs::read_to_string(finished.dir.join("points.jsonl")).expect("points.jsonl");
    let lines: Vec<Json> = text.lines().map(|line| serde_json::from_str(line).expect("a line")).collect();
    assert_eq!(lines, finished.stored, "what is on disk is what the run said");
}

/// Returns a finished run with its lines as they are in memory.
pub fn stored_run(finished: &Finished) -> StoredRun {
    StoredRun::of_lines(&finished.dir, manifest(&finished.dir), finished.lines())
}

/// Returns the tables of a run for a terminal of any width.
pub fn tables(finished: &Finished) -> String {
    Summary::of(&stored_run(finished), &[], usize::MAX).expect("tables").tables.join("\n")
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
pub fn measure(text: &str, faults: &[Fault]) -> Measured {
    let spec = spec(text);
    let [point] = &spec.points()[..] else { panic!("one point") };
    let outcome =
        cluster::measure(point, spec.run(), 1, faults, Extras::default(), &AtomicBool::new(false), &mut |_| ())
            .unwrap_or_else(|error| panic!("{error}"));
    assert_no_hang(outcome.window_ns);
    outcome
}

/// Measures a point with a trace, and returns that apart from the figures.
pub fn traced(point: &Point, run: Run, seed: u64, faults: &[Fault]) -> Result<(Measured, Trace), DriveError> {
    let extras = Extras { traced: true, ..Extras::default() };
    let mut measured = cluster::measure(point, run, seed, faults, extras, &AtomicBool::new(false), &mut |_| ())?;
    let trace = std::mem::take(&mut measured.trace);
    Ok((measured, trace))
}

/// Checks that another replica took over from the one that the first fault hit.
pub fn assert_succeeded(outcome: &Measured) {
    let is_successor = |event: &Event| event.kind == EventKind::Leader && Some(event.node) != outcome.faults[0].node;
    assert!(outcome.events.iter().any(is_successor), "{:?}", outcome.events);
}

/// Reads a run's `points.jsonl`.
pub fn points_on_disk(dir: &Path) -> Vec<PointRecord> {
    let text = fs::read_to_string(dir.join("points.jsonl")).expect("points.jsonl");
    assert!(text.is_empty() || text.ends_with('\n'), "no line is half-written");
    let points = text.lines().map(|line| serde_json::from_str(line).expect("a point a line"));
    points.inspect(|point: &PointRecord| assert_no_hang(point.window_ns)).collect()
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
