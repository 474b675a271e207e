//! Bugs from real systems, planted one at a time. The simulator must find each, and name the violated property.
//!
//! Needs the feature: `cargo test -p quorumbench --features mutants --test mutants -- --nocapture`.
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use quorumbench::sim::runner::run_many;
use quorumbench::sim::{Cluster, Fault, Outcome, ScenarioOverrides, protocols, report, swim};
use quorumbench::spec::{ProtocolName, ReadsMode};
use quorumbench_protocols::commit::Scheme;
use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::quorum::Quorums;

/// A search for bugs: the fixed settings and the number of seeds. Without a planted bug, no seed fails.
struct Ground {
    /// The prefix of the seed's number in the output.
    name: &'static str,
    /// The protocols to search; empty for all.
    protocols: &'static [ProtocolName],
    cluster: Option<Cluster>,
    strong: &'static [Fault],
    length: Option<u64>,
    reads: Option<ReadsMode>,
    seeds: u64,
}

/// The searches, in the order in which they are tried.
const GROUNDS: [Ground; 4] = [
    Ground { name: "", protocols: &[], cluster: None, strong: &[], length: None, reads: None, seeds: 3000 },
    // Four nodes of which some leave: majorities of two different groups of three nodes need not overlap.
    Ground {
        name: "leaving ",
        protocols: &[ProtocolName::Raft],
        cluster: Some(EVEN),
        strong: &LEAVING,
        length: Some(40),
        reads: Some(ReadsMode::Log),
        seeds: 2000,
    },
    // Long runs of three nodes with one slot in flight, in which logs diverge often. Clients read through the log, which
    // makes it longer.
    Ground {
        name: "narrow ",
        protocols: &[],
        cluster: Some(NARROW),
        strong: &[],
        length: Some(300),
        reads: Some(ReadsMode::Log),
        seeds: 3000,
    },
    Ground {
        name: "leases ",
        protocols: &[ProtocolName::Raft, ProtocolName::MultiPaxos],
        cluster: Some(NARROW),
        strong: &[],
        length: Some(300),
        reads: Some(ReadsMode::Lease),
        seeds: 3000,
    },
];

const NARROW: Cluster = Cluster {
    replicas: 3,
    observers: 0,
    window: 1,
    commands: 1,
    payload: 8,
    election_timeout_ns: 50_000_000,
    heartbeat_ns: 10_000_000,
    quorums: Quorums::majorities(3),
};
const EVEN: Cluster = Cluster { replicas: 4, window: 8, ..NARROW };
/// Bugs that need reads at followers, or observers. The others are sought without these.
const ANY_NODE: [Mutant; 2] = [Mutant::Q8, Mutant::MPO];
const LEAVING: [Fault; 2] = [Fault::Remove, Fault::ShortReign];

impl Ground {
    fn is_for(&self, protocol: ProtocolName) -> bool {
        self.protocols.is_empty() || self.protocols.contains(&protocol)
    }

    fn wishes(&self, mutant: Switch) -> ScenarioOverrides {
        ScenarioOverrides {
            cluster: self.cluster,
            strong: self.strong.to_vec(),
            length: self.length,
            reads: self.reads,
            any_node: ANY_NODE.iter().any(|&bug| mutant.is(bug)).into(),
            mutant,
            ..ScenarioOverrides::default()
        }
    }
}

/// Returns the first seed that fails with this bug, and the search that found it.
fn found(mutant: Mutant) -> Option<(&'static Ground, Outcome)> {
    let protocol = ProtocolName::named(mutant.protocol()).expect("a protocol");
    let search = |ground: &'static Ground| {
        Some((ground, first_to_fail(protocol, &ground.wishes(Switch::on(mutant)), ground.seeds)?))
    };
    GROUNDS.iter().filter(|ground| ground.is_for(protocol)).find_map(search)
}

/// Runs the same seed without the bug.
fn without(mutant: Mutant, ground: &Ground, seed: u64) -> Outcome {
    let protocol = ProtocolName::named(mutant.protocol()).expect("a protocol");
    run(protocol, seed, &ScenarioOverrides { mutant: Switch::default(), ..ground.wishes(Switch::on(mutant)) })
}

fn run(protocol: ProtocolName, seed: u64, wishes: &ScenarioOverrides) -> Outcome {
    protocols::run(protocol, seed, wishes, None).expect("no floor")
}

fn first_to_fail(protocol: ProtocolName, wishes: &ScenarioOverrides, seeds: u64) -> Option<Outcome> {
    let failed = Mutex::new(None);
    run_many(1, seeds, 2, |seed| run(protocol, seed, wishes), &mut |outcome| {
        if outcome.failure.is_some() {
            *failed.lock().expect("nobody panics in here") = Some(outcome);
        }
    });
    failed.into_inner().expect("nobody panicked in there")
}

/// Returns the bugs that `MUTANTS` names, separated by spaces; without it, all.
fn wanted() -> impl Iterator<Item = &'static Mutant> {
    let wanted = std::env::var("MUTANTS").ok();
    Mutant::ALL.iter().filter(move |mutant| {
        wanted.as_ref().is_none_or(|names| names.split_whitespace().any(|name| name == mutant.name()))
    })
}

fn is_of_swim(mutant: Mutant) -> bool {
    mutant.protocol() == ProtocolName::Swim.name()
}

#[test]
fn every_planted_bug_of_swim_is_found_by_the_right_name() {
    for &mutant in wanted().filter(|&&mutant| is_of_swim(mutant)) {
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
    // Bugs of atomic commit are found in `protocols/tests/commit_search`.
    for mutant in
        wanted().filter(|&&mutant| !is_of_swim(mutant)).filter(|mutant| Scheme::named(mutant.protocol()).is_none())
    {
        let name = mutant.name();
        let Some((ground, outcome)) = found(*mutant) else {
            println!("{name}: no seed finds it");
            wrong.push(name);
            continue;
        };
        let (violation, seed) = (outcome.failure.expect("it failed").violation, outcome.scenario.seed);
        println!("{name}: {}seed {seed}: {}", ground.name, violation.property);
        if !mutant.breaks().contains(&violation.property) {
            println!("  {violation}");
            wrong.push(name);
        }
        if let Some(failure) = without(*mutant, ground, seed).failure {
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

/// The table in `docs/planted-bugs.md`.
struct Table {
    path: PathBuf,
    text: String,
    wrong: Vec<&'static str>,
}

impl Table {
    fn read() -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/planted-bugs.md");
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
                "docs/planted-bugs.md says otherwise of {wrong}; UPDATE=1 with this test rewrites it"
            );
        }
    }
}

/// Every other test checks only the seed that found its bug. This one checks all 30,000 seeds without a bug.
#[test]
#[ignore = "minutes of two cores"]
fn without_a_bug_all_the_seeds_are_clean() {
    for &protocol in ProtocolName::ALL.iter().filter(|protocol| protocol.has_log()) {
        for ground in GROUNDS.iter().filter(|ground| ground.is_for(protocol)) {
            let wishes = ScenarioOverrides { any_node: None, ..ground.wishes(Switch::default()) };
            run_many(1, ground.seeds, 2, |seed| run(protocol, seed, &wishes), &mut |outcome| {
                if let Some(failure) = &outcome.failure {
                    panic!("{protocol}: {}", report::failure(&outcome, failure, ""));
                }
            });
        }
    }
}
