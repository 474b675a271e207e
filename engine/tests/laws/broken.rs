//! A broken law, and whether it fails the test. A violation of safety always does. A law of figures does too, unless
//! `QUORUMBENCH_LAWS_REPORT` names a file to report it in, because some fresh seeds break one by chance.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fmt};

use quorumbench_config::text::console::exit::{FAILED, INVALID, USAGE};
use serde_json::Value as Json;

use crate::support::desk::{Desk, Said};

/// The law that the program finds no violation, and neither fails nor panics.
pub(super) const SAFETY: &str = "safety";

#[derive(Debug)]
pub(super) struct Broken {
    pub(super) law: &'static str,
    why: String,
    config: String,
}

impl Broken {
    /// Returns a broken law without a config, for the tests of these rules.
    pub(super) fn of(law: &'static str) -> Self {
        Self { law, why: String::new(), config: String::new() }
    }

    pub(super) fn is_violation(&self) -> bool {
        self.law == SAFETY
    }

    /// Returns whether a smaller config that breaks this may replace one that breaks `original`.
    pub(super) fn stands_for(&self, original: &Self) -> bool {
        self.law == original.law || self.is_violation()
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "breaks the law \"{}\": {}\n{}", self.law, self.why, self.config)
    }
}

pub(super) fn require(
    law: &'static str,
    holds: bool,
    config: &str,
    why: impl FnOnce() -> String,
) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { law, why: why(), config: config.into() }) }
}

/// Runs a config, and requires [`SAFETY`].
pub(super) fn run_safely(config: &str, options: &[&str]) -> Result<Said, Broken> {
    let desk = Desk::new(config);
    let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], options].concat());
    let manifest: Json = serde_json::from_str(&desk.stored("manifest.json")).unwrap_or_default();
    let is_safe = is_safe(said.code, manifest["state"] == "complete");
    require(SAFETY, is_safe, config, || format!("with {options:?}, the exit code is {:?}: {}", said.code, said.err))?;
    Ok(said)
}

/// Judges a run by its exit code, and by whether it has measured all points.
fn is_safe(code: Option<i32>, is_complete: bool) -> bool {
    match code.and_then(|code| u8::try_from(code).ok()) {
        Some(0 | USAGE) => true,
        // A violation ends a run. A complete one is invalid because a window had no response, which is a matter of figures.
        Some(INVALID) => is_complete,
        _ => false,
    }
}

/// Fails the test for the broken laws of these seeds, or reports them. `shrink` makes the config of a seed smaller.
pub(super) fn conclude(broken: Vec<(u64, Broken)>, shrink: impl Fn(u64, Broken) -> Broken) {
    let report = env::var_os("QUORUMBENCH_LAWS_REPORT").map(PathBuf::from);
    if let Some(failure) = first_failure(broken, report.as_deref(), shrink) {
        panic!("\n{failure}");
    }
}

/// Appends the broken laws of figures to `report`, and returns the first broken law that fails the test.
fn first_failure(
    mut broken: Vec<(u64, Broken)>,
    report: Option<&Path>,
    shrink: impl Fn(u64, Broken) -> Broken,
) -> Option<String> {
    broken.sort_by_key(|(seed, broken)| (!broken.is_violation(), *seed));
    let mut failure = None;
    for (index, (seed, broken)) in broken.into_iter().enumerate() {
        let (label, broken) = if index < MAX_SHRUNK { ("Shrunk", shrink(seed, broken)) } else { ("As drawn", broken) };
        let text = format!("# {label}, seed {seed} {broken}\n");
        let Some(report) = report else { return Some(text) };
        if broken.is_violation() {
            failure.get_or_insert(text);
        } else {
            // One write, because the tests of consensus and gossip share the file.
            let mut file = File::options().append(true).create(true).open(report).expect("the report can be opened");
            file.write_all(text.as_bytes()).expect("the report can be written");
        }
    }
    failure
}

/// Shrinking tries a config once for each of its settings, so a mistake that breaks most configs would take hours.
const MAX_SHRUNK: usize = 20;

#[test]
fn a_violation_a_failure_a_panic_and_a_signal_are_unsafe() {
    for code in [Some(INVALID.into()), Some(FAILED.into()), Some(101), None] {
        assert!(!is_safe(code, false), "{code:?}");
    }
    assert!(!is_safe(Some(FAILED.into()), true), "a replica's panic fails only its own point");
}

#[test]
fn a_refused_config_and_a_window_without_responses_are_safe() {
    let code_of = |lines: &str| {
        let config = format!("name = 'law'\ncluster = {{ protocol = 'raft', transport = 'sim' }}\n{lines}");
        run_safely(&config, &["--check"]).expect("no violation").code
    };
    assert_eq!(code_of("load.rate = 'none'"), Some(USAGE.into()));
    let no_command =
        "load = { arrival = 'constant', rate = 1 }\nrun = { warmup = '500ms', duration = '1ms', repetitions = 1 }";
    assert_eq!(code_of(no_command), Some(INVALID.into()));
}

#[test]
fn without_a_report_any_broken_law_fails() {
    assert!(first_failure(vec![(1, Broken::of("quiet"))], None, |_, broken| broken).is_some());
    assert_eq!(first_failure(Vec::new(), None, |_, broken| broken), None);
}

#[test]
fn with_a_report_only_a_violation_fails() {
    let desk = Desk::new("");
    let report = desk.path("report");
    let shrink = |seed, broken| Broken { config: format!("small = {seed}"), ..broken };
    assert_eq!(first_failure(vec![(1, Broken::of("quiet"))], Some(&report), shrink), None);
    let failure = first_failure(vec![(2, Broken::of("recovery")), (3, Broken::of(SAFETY))], Some(&report), shrink);
    assert!(failure.is_some_and(|failure| failure.contains("small = 3")));
    let reported = fs::read_to_string(&report).expect("a report");
    assert_eq!(
        reported.lines().filter(|line| line.starts_with("small")).collect::<Vec<_>>(),
        ["small = 1", "small = 2"]
    );
}

#[test]
fn a_violation_that_only_shrinking_finds_fails() {
    assert!(Broken::of(SAFETY).stands_for(&Broken::of("quiet")));
    assert!(!Broken::of("quiet").stands_for(&Broken::of(SAFETY)));
    let desk = Desk::new("");
    assert!(
        first_failure(vec![(1, Broken::of("quiet"))], Some(&desk.path("report")), |_, _| Broken::of(SAFETY)).is_some()
    );
}
