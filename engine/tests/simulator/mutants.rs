//! Bugs from real systems, planted one at a time. The simulator must find each, and name the violated property.
//!
//! Needs the feature: `cargo test --profile optimised -p quorumbench --features mutants --test all mutants:: -- --nocapture`.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use quorumbench_config::spec::{ProtocolName, ReadsMode};
use quorumbench_protocols::commit::Scheme;
use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::quorum::Quorums;
use quorumbench_simulator::protocols::run_with_coverage;
use quorumbench_simulator::runner::run_many;
use quorumbench_simulator::{ScenarioOverrides, SeedOutcome, SimCluster, SimFault, protocols, report, swim};

/// Most seeds that are tried for a bug.
const MAX_SEEDS: u64 = 5000;

/// Returns the worlds in which to look for a bug, without the bug. Some bugs take thousands of the worlds that seeds draw, so
/// theirs have a small cluster and only the faults that they need, at full strength.
fn worlds(mutant: Mutant) -> ScenarioOverrides {
    let (replicas, window, reads, faults) = match mutant {
        Mutant::R1 => (3, 1, ReadsMode::Log, "short-reign early-timeout loss"),
        // Majorities of two different groups of three out of four nodes need not overlap.
        Mutant::R2 => (4, 1, ReadsMode::Log, "short-reign remove crash early-timeout"),
        Mutant::R3b => (3, 1, ReadsMode::Log, "crash early-timeout transfer slow-disk"),
        Mutant::R3c => (3, 1, ReadsMode::Log, "crash early-timeout delay short-reign clog"),
        Mutant::R5a | Mutant::R10 => (3, 8, ReadsMode::Log, "overwrite slow-disk one-way partition"),
        Mutant::R11a => (3, 1, ReadsMode::Log, "snapshots duplication reordering delay crash"),
        Mutant::R13c => (3, 1, ReadsMode::Index, "deposed clog"),
        Mutant::R13d | Mutant::R13e => (3, 1, ReadsMode::Lease, "deposed clog"),
        Mutant::R14c => (5, 1, ReadsMode::Log, "bridge one-way"),
        Mutant::R15b => (3, 1, ReadsMode::Log, "add-learner promote replace one-way"),
        Mutant::Q2 => (3, 1, ReadsMode::Log, "early-timeout delay reordering transfer"),
        Mutant::Q8 => (3, 1, ReadsMode::Index, "clog delay"),
        Mutant::MP4 => (3, 1, ReadsMode::Log, "early-timeout delay reordering clog"),
        // With reads outside the log, a leader that has missed an election may serve a stale one before it chooses a second value.
        Mutant::P8 => return ScenarioOverrides { reads: Some(ReadsMode::Log), ..ScenarioOverrides::default() },
        _ => return ScenarioOverrides::default(),
    };
    let cluster = SimCluster {
        replicas,
        learners: 0,
        window,
        commands: 1,
        payload: 8,
        election_timeout_ns: 50_000_000,
        heartbeat_ns: 10_000_000,
        quorums: Quorums::majorities(replicas),
    };
    let strong: Vec<SimFault> = faults.split(' ').map(|name| SimFault::named(name).expect("a fault")).collect();
    let without = SimFault::ALL.iter().copied().filter(|fault| !strong.contains(fault)).collect();
    ScenarioOverrides { cluster: Some(cluster), strong, without, reads: Some(reads), ..ScenarioOverrides::default() }
}

/// Returns the wanted bugs of consensus, each with its protocol.
fn of_consensus() -> impl Iterator<Item = (Mutant, ProtocolName)> {
    let bugs = wanted().into_iter().filter(|&mutant| !is_of_swim(mutant));
    bugs.map(|mutant| (mutant, ProtocolName::named(mutant.protocol()).expect("a protocol")))
}

fn run(protocol: ProtocolName, seed: u64, overrides: &ScenarioOverrides) -> SeedOutcome {
    protocols::run(protocol, seed, overrides, None).expect("no baseline")
}

/// Runs a seed with a bug. Its world with groups or bursts counts only if it fails by the bug's name: without a disk it shows no
/// logs, and so only the consequences of most bugs.
fn run_planted(protocol: ProtocolName, seed: u64, mutant: Mutant) -> SeedOutcome {
    let planted = ScenarioOverrides { mutant: Switch::on(mutant), ..worlds(mutant) };
    let (mut outcome, coverage) = run_with_coverage(protocol, seed, &planted, None).expect("no baseline");
    if coverage.variant_events > 0 {
        outcome.failure.take_if(|failure| !mutant.breaks().contains(&failure.violation.property));
    }
    outcome
}

fn first_to_fail(run_seed: impl Fn(u64) -> SeedOutcome + Sync) -> Option<SeedOutcome> {
    let failed = Mutex::new(None);
    run_many(1, MAX_SEEDS, 2, &|| true, run_seed, &mut |outcome| {
        if outcome.failure.is_some() {
            *failed.lock().expect("nobody panics in here") = Some(outcome);
        }
    });
    failed.into_inner().expect("nobody panicked in there")
}

/// Returns the bugs that `MUTANTS` names, separated by spaces; without it, all that the simulator can find.
fn wanted() -> Vec<Mutant> {
    bugs_named(std::env::var("MUTANTS").ok().as_deref()).unwrap_or_else(|why| panic!("MUTANTS: {why}"))
}

fn bugs_named(names: Option<&str>) -> Result<Vec<Mutant>, String> {
    let is_of_commit = |mutant: &Mutant| Scheme::named(mutant.protocol()).is_some();
    let has_unit_test = |mutant: &Mutant| ["nwr", "nakamoto", "rga"].contains(&mutant.protocol());
    let Some(names) = names else {
        return Ok(Mutant::ALL.iter().copied().filter(|each| !is_of_commit(each) && !has_unit_test(each)).collect());
    };
    let named = |name| match Mutant::ALL.iter().find(|mutant| mutant.name() == name) {
        None => Err(format!("there is no bug `{name}`; docs/internals/planted-bugs.md lists them")),
        Some(mutant) if is_of_commit(mutant) => Err(format!("{name} is planted by the test program `commit_search`")),
        Some(mutant) if has_unit_test(mutant) => Err(format!("{name} is planted by a unit test of its family")),
        Some(&mutant) => Ok(mutant),
    };
    let bugs = names.split_whitespace().map(named).collect::<Result<Vec<_>, _>>()?;
    if bugs.is_empty() { Err("it names no bug".into()) } else { Ok(bugs) }
}

#[test]
fn a_list_that_would_plant_nothing_is_refused() {
    assert_eq!(bugs_named(Some("R1 SW1")), Ok(vec![Mutant::R1, Mutant::SW1]));
    for (names, cause) in [("R1 R0", "no bug `R0`"), ("T1", "`commit_search`"), (" ", "names no bug")] {
        assert!(bugs_named(Some(names)).is_err_and(|why| why.contains(cause)), "{names}");
    }
}

fn is_of_swim(mutant: Mutant) -> bool {
    mutant.protocol() == "swim"
}

#[test]
fn every_planted_bug_of_swim_is_found_by_the_right_name() {
    for mutant in wanted().into_iter().filter(|&mutant| is_of_swim(mutant)) {
        let name = mutant.name();
        let found = (1..=300).find_map(|seed| Some((seed, swim::run(seed, Switch::on(mutant)).violation?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name}: no seed finds it"));
        println!("{name}: seed {seed}: {}", violation.property);
        assert!(mutant.breaks().contains(&violation.property), "{name}: {violation}");
        assert_eq!(swim::run(seed, Switch::default()).violation, None, "{name}: also without the bug");
    }
}

#[test]
fn every_planted_bug_is_found_by_the_right_name() {
    let mut wrong = Vec::new();
    for (mutant, protocol) in of_consensus() {
        let name = mutant.name();
        let Some(outcome) = first_to_fail(|seed| run_planted(protocol, seed, mutant)) else {
            println!("{name}: no seed finds it");
            wrong.push(name);
            continue;
        };
        let (violation, seed) = (outcome.failure.expect("it failed").violation, outcome.scenario.seed);
        println!("{name}: seed {seed}: {}", violation.property);
        if !mutant.breaks().contains(&violation.property) {
            println!("  {violation}");
            wrong.push(name);
        }
        if let Some(failure) = run(protocol, seed, &worlds(mutant)).failure {
            println!("  also without the bug: {}", failure.violation);
            wrong.push(name);
        }
    }
    assert!(wrong.is_empty(), "not found, or by another name: {}", wrong.join(" "));
}

#[test]
fn the_page_lists_every_planted_bug() {
    let mut table = Table::read();
    for mutant in Mutant::ALL {
        let (name, bug, seen) = (mutant.name(), mutant.bug(), mutant.seen());
        table.has(name, &format!("| {name} | {bug} | {seen} |"));
    }
    table.end();
}

/// The table in `docs/internals/planted-bugs.md`.
struct Table {
    path: PathBuf,
    text: String,
    wrong: Vec<&'static str>,
}

impl Table {
    fn read() -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/internals/planted-bugs.md");
        let text = fs::read_to_string(&path).expect("the document");
        Self { path, text, wrong: Vec::new() }
    }

    /// Checks a bug's row.
    fn has(&mut self, name: &'static str, row: &str) {
        if self.text.lines().any(|line| line == row) {
            return;
        }
        self.wrong.push(name);
        let begin = format!("| {name} |");
        let line = |line| if str::starts_with(line, &begin) { row } else { line };
        self.text = self.text.lines().flat_map(|each| [line(each), "\n"]).collect();
    }

    /// Fails if a row differs. With `UPDATE=1`, writes the new table instead.
    fn end(self) {
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&self.path, &self.text).expect("the document can be written");
        } else {
            let wrong = self.wrong.join(" ");
            assert!(
                wrong.is_empty(),
                "docs/internals/planted-bugs.md says otherwise of {wrong}; UPDATE=1 with this test rewrites it"
            );
        }
    }
}

/// Every other test checks only the seed that found its bug. This one checks all seeds without a bug.
#[test]
#[ignore = "minutes of two cores"]
fn without_a_bug_all_the_seeds_are_clean() {
    let mut searched = Vec::new();
    for (mutant, protocol) in of_consensus() {
        let search = (protocol, worlds(mutant));
        if !searched.contains(&search)
            && let Some(outcome) = first_to_fail(|seed| run(protocol, seed, &search.1))
        {
            panic!("{protocol}: {}", report::failure(&outcome, outcome.failure.as_ref().expect("it failed"), ""));
        }
        searched.push(search);
    }
}
