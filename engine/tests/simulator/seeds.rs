//! The simulator: a seed always gives the same run, correct protocols pass, and broken ones violate the expected property.
#![expect(clippy::disallowed_types, reason = "a protocol to break")]

use std::collections::BTreeSet;
use std::process::Output;
use std::sync::{Arc, Mutex};

use quorumbench_config::spec::{ProtocolName, ReadsMode};
use quorumbench_harness::check::History;
use quorumbench_harness::check::history::{Op, Operation, OperationOutcome};
use quorumbench_protocols::paxos::Paxos;
use quorumbench_protocols::quorum::Quorums;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::raft::message::{HARD_STATE, NO_VOTE};
use quorumbench_protocols::{
    Config, DeliveryKind, Head, Input, Malformed, Nanos, NodeId, Outbox, Payload, Protocol, ReadAnswer, ReadOutcome,
    Record, Slot,
};
use quorumbench_simulator::Coverage;
use quorumbench_simulator::checks::property;
use quorumbench_simulator::history::judge;
use quorumbench_simulator::protocols::run_with_coverage;
use quorumbench_simulator::runner::{run, run_many};
use quorumbench_simulator::{
    Abilities, CheckedProtocol, Injected, Membership, NodeView, Paper, PerMode, Print, ScenarioOverrides, SeedOutcome,
    SimCluster, SimFault, protocols, report, shrink,
};

use crate::support::desk::program;

/// Simulates Raft with this seed, and returns the outcome with the whole trace.
fn traced(seed: u64) -> (SeedOutcome, String) {
    let trace = Arc::new(Mutex::new(String::new()));
    let sink = trace.clone();
    let print: Print = Box::new(move |line| {
        let mut trace = sink.lock().expect("nobody panics in here");
        trace.push_str(line);
        trace.push('\n');
    });
    let outcome = run::<Raft>(seed, &ScenarioOverrides::default(), Some(print));
    let trace = std::mem::take(&mut *trace.lock().expect("nobody panics in here"));
    (outcome, trace)
}

#[test]
#[ignore = "long"]
fn a_seed_is_a_world() {
    for seed in [1, 2, 3, 42] {
        let ((first, trace), (second, again)) = (traced(seed), traced(seed));
        assert_eq!(first, second);
        assert!(trace == again, "the traces of seed {seed} differ");
        assert!(trace.lines().count() > 100);
    }
    assert_ne!(traced(1).1, traced(2).1);
}

#[test]
#[ignore = "long"]
fn raft_survives_and_every_fault_is_injected() {
    let (mut injected, mut leaders, mut commands, mut seeds) = (Injected::default(), 0, 0, Vec::new());
    let count = 200;
    run_many(1, count, 2, &|| true, |seed| run::<Raft>(seed, &ScenarioOverrides::default(), None), &mut |outcome| {
        if let Some(failure) = &outcome.failure {
            panic!("{}", report::failure(&outcome, failure, ""));
        }
        seeds.push(outcome.scenario.seed);
        leaders += outcome.stats.leaders;
        commands += outcome.stats.commands;
        SimFault::ALL.iter().for_each(|&fault| injected[fault] += outcome.stats.injected[fault]);
    });
    assert!(seeds.into_iter().eq(1..=count), "in order");
    for &fault in SimFault::ALL {
        assert!(injected[fault] > 0, "{fault} never happened");
    }
    assert!(leaders > 5 * count, "too calm: {leaders} terms were led");
    assert!(commands > 100 * count, "too wild: {commands} commands were answered");
}

#[test]
#[ignore = "long"]
fn a_hundred_seeds_reach_several_groups_and_thousands_of_bursts() {
    for protocol in [ProtocolName::RAFT, ProtocolName::MULTIPAXOS, ProtocolName::ZAB] {
        let mut coverage = Coverage::default();
        for seed in 1..=100 {
            let (outcome, reached) =
                run_with_coverage(protocol, seed, &ScenarioOverrides::default(), None).expect("no baseline");
            if let Some(failure) = &outcome.failure {
                panic!("{protocol}: {}", report::failure(&outcome, failure, ""));
            }
            coverage += reached;
        }
        for (count, least) in [
            (coverage.group_seeds, 15),
            (coverage.split_logs, 200),
            (coverage.split_truncated_logs, 20),
            (coverage.burst_seeds, 15),
            (coverage.client_bursts, 500),
            (coverage.leader_bursts, 1000),
            (coverage.follower_bursts, 2000),
            (coverage.relayed_bursts, 100),
            (coverage.merged_bursts, 500),
            (coverage.applied_bursts, 200),
        ] {
            assert!(count >= least, "{protocol}: {count} is below {least} in {coverage:?}");
        }
    }
}

#[test]
#[ignore = "long"]
fn abandoned_commands_have_unknown_outcomes_and_some_take_effect() {
    let overrides = ScenarioOverrides { strong: vec![SimFault::ClientGivesUp], ..ScenarioOverrides::default() };
    for protocol in [ProtocolName::RAFT, ProtocolName::MULTIPAXOS, ProtocolName::ZAB, ProtocolName::PAXOS] {
        let (mut unknown, mut happened) = (0, 0);
        let run = |seed| protocols::run(protocol, seed, &overrides, None).expect("no baseline");
        run_many(1, 20, 2, &|| true, run, &mut |outcome| {
            if let Some(failure) = &outcome.failure {
                panic!("{protocol}: {}", report::failure(&outcome, failure, ""));
            }
            let operations = outcome.history.operations();
            let read: BTreeSet<_> =
                operations.iter().filter(|each| each.op == Op::Get).map(|each| &each.value).collect();
            let puts = operations.iter().filter(|each| each.op == Op::Put && each.result == OperationOutcome::Info);
            for put in puts {
                unknown += 1;
                happened += u64::from(read.contains(&put.value));
            }
        });
        assert!(0 < happened && happened < unknown, "{protocol}: {happened} of {unknown} puts were read");
    }
}

#[test]
#[ignore = "long"]
fn members_come_and_go() {
    let moves = [SimFault::AddLearner, SimFault::Promote, SimFault::Remove, SimFault::Replace].to_vec();
    let moving = ScenarioOverrides { strong: moves.clone(), ..ScenarioOverrides::default() };
    let count = 60;
    let outcomes = |jobs| {
        let mut outcomes = Vec::new();
        run_many(1, count, jobs, &|| true, |seed| run::<Raft>(seed, &moving, None), &mut |outcome| {
            outcomes.push(outcome);
        });
        outcomes
    };
    let seen = outcomes(2);
    for outcome in &seen {
        assert_eq!(outcome.failure, None, "seed {}", outcome.scenario.seed);
        assert!(outcome.scenario.spares > 0 && outcome.scenario.nodes() <= 9);
    }
    let changes: u64 = seen.iter().map(|outcome| outcome.stats.changes).sum();
    assert!(seen.len() as u64 == count && changes > 10 * count, "{changes} changes in {} seeds", seen.len());
    assert!(seen == outcomes(1), "the same seeds are the same worlds");

    let still = run::<Raft>(1, &ScenarioOverrides { without: moves, ..moving.clone() }, None);
    assert_eq!((still.scenario.spares, still.stats.changes), (0, 0));
}

#[test]
fn overridden_settings_are_not_drawn_at_random() {
    let cluster = SimCluster {
        replicas: 5,
        learners: 0,
        window: 16,
        commands: 3,
        payload: 100,
        election_timeout_ns: 20_000_000,
        heartbeat_ns: 5_000_000,
        quorums: Quorums::majorities(5),
    };
    let overrides = ScenarioOverrides {
        cluster: Some(cluster),
        without: SimFault::ALL.to_vec(),
        length: Some(10),
        ..ScenarioOverrides::default()
    };
    let outcome = run::<Raft>(9, &overrides, None);
    assert_eq!((outcome.scenario.cluster, outcome.failure), (cluster, None));
    assert_eq!((outcome.stats.injected, outcome.stats.leaders), (Injected::default(), 1), "nothing happened");
}

/// The flaws of a [`Broken`] protocol.
mod flaw {
    pub(super) const DELIVERS_TWICE: u8 = 0;
    pub(super) const SKIPS_A_SLOT: u8 = 1;
    pub(super) const DELIVERS_ANOTHER_BATCH: u8 = 2;
    /// Acknowledges records before they are durable.
    pub(super) const HASTY: u8 = 3;
    /// Keeps its vote in memory only.
    pub(super) const FORGETS_ITS_VOTE: u8 = 4;
    /// Recovers with an older record in place of the last one.
    pub(super) const FORGETS_A_SLOT: u8 = 5;
    pub(super) const NEVER_WAKES: u8 = 6;
    pub(super) const PANICS: u8 = 7;
    pub(super) const SPEAKS_NONSENSE: u8 = 8;
    /// Never leaves a joint configuration.
    pub(super) const STAYS_JOINT: u8 = 9;
    /// Answers every read from its own state, as if it were the leader.
    pub(super) const READS_AT_ONCE: u8 = 10;
}

/// Raft with a planted flaw.
struct Broken<const FLAW: u8> {
    raft: Raft,
    flushes: u64,
    slots: u64,
}

impl<const FLAW: u8> Broken<FLAW> {
    fn of(raft: Raft) -> Self {
        Self { raft, flushes: 0, slots: 0 }
    }

    fn spoil_deliveries(&mut self, out: &mut Outbox) {
        let before = self.slots;
        self.slots += out.deliveries.len() as u64;
        if before < 5 && self.slots >= 5 {
            match FLAW {
                flaw::DELIVERS_TWICE => out.deliveries.extend_from_within(out.deliveries.len() - 1..),
                flaw::SKIPS_A_SLOT => drop(out.deliveries.pop()),
                flaw::DELIVERS_ANOTHER_BATCH => {
                    let body: Payload = bytes::Bytes::from_static(b"another").into();
                    out.deliveries.last_mut().expect("some came").body = body;
                }
                flaw::PANICS => panic!("five slots are too many"),
                _ => {}
            }
        }
    }
}

impl<const FLAW: u8> Protocol for Broken<FLAW> {
    const SNAPSHOT_RECORD: Option<u8> = Raft::SNAPSHOT_RECORD;

    fn new(config: &Config, seed: u64) -> Self {
        Self::of(Raft::new(config, seed))
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut records = records.to_vec();
        if FLAW == flaw::FORGETS_ITS_VOTE {
            let states = records.iter_mut().filter(|record| record.head.kind == HARD_STATE);
            states.for_each(|record| record.head.words[1] = NO_VOTE);
        }
        let state = records.iter().rev().find(|record| record.head.kind == HARD_STATE).map(|record| record.head);
        if let (flaw::FORGETS_A_SLOT, Some(head), Some(last)) = (FLAW, state, records.last_mut()) {
            (last.head, last.body) = (head, Payload::EMPTY);
        }
        Raft::recover(config, seed, &records).map(Self::of)
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        if let (flaw::READS_AT_ONCE, Input::Read { id, .. }) = (FLAW, input) {
            out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(Slot::ZERO) });
            return Ok(());
        }
        self.raft.step(now, input, out)
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        let before = out.deliveries.len();
        self.raft.flush(now, out);
        if let (flaw::HASTY, Some(record)) = (FLAW, out.records.last()) {
            let hasty = Input::Durable(record.lsn);
            self.raft.step(now, hasty, &mut Outbox::default()).expect("no frame");
            self.raft.flush(now, out);
        }
        if FLAW == flaw::SPEAKS_NONSENSE {
            self.flushes += 1;
            let nonsense = out.transmits.first_mut().filter(|_| self.flushes > 100);
            nonsense.into_iter().for_each(|transmit| transmit.head.words[0] = u64::MAX);
        }
        if before == 0 && !out.deliveries.is_empty() {
            self.spoil_deliveries(out);
        }
    }

    fn deadline(&self) -> Nanos {
        if FLAW == flaw::NEVER_WAKES { Nanos::NEVER } else { self.raft.deadline() }
    }

    fn room(&self) -> usize {
        self.raft.room()
    }

    fn wants_snapshot(&self) -> bool {
        self.raft.wants_snapshot()
    }

    fn leader(&self) -> Option<NodeId> {
        self.raft.leader()
    }
}

impl<const FLAW: u8> CheckedProtocol for Broken<FLAW> {
    const PAPER: Paper = Paper::Raft;
    const ABILITIES: Abilities = Raft::ABILITIES;

    fn view(&self) -> NodeView {
        self.raft.view()
    }

    fn stamp(&self, slot: Slot) -> Option<u64> {
        CheckedProtocol::stamp(&self.raft, slot)
    }

    fn entry(&self, slot: Slot) -> Option<(DeliveryKind, &Payload)> {
        self.raft.entry(slot)
    }

    fn members(&self) -> Option<Membership> {
        let members = CheckedProtocol::members(&self.raft)?;
        let outgoing = if FLAW == flaw::STAYS_JOINT { members.voters } else { members.outgoing };
        Some(Membership { outgoing, ..members })
    }

    fn describe(head: &Head) -> String {
        Raft::describe(head)
    }
}

/// Returns the first run that detects the flaw.
fn found<const FLAW: u8>(within: u64) -> SeedOutcome {
    let overrides = ScenarioOverrides::default();
    let outcome = (1..=within).map(|seed| run::<Broken<FLAW>>(seed, &overrides, None)).find(|it| it.failure.is_some());
    println!("flaw {FLAW}: seed {:?}", outcome.as_ref().map(|outcome| outcome.scenario.seed));
    outcome.unwrap_or_else(|| panic!("flaw {FLAW} survives {within} seeds"))
}

fn named(outcome: &SeedOutcome) -> &'static str {
    outcome.failure.as_ref().expect("it failed").violation.property
}

#[test]
fn broken_deliveries_are_caught_by_name() {
    assert_eq!(named(&found::<{ flaw::DELIVERS_TWICE }>(5)), property::DELIVERY_IN_ORDER);
    assert_eq!(named(&found::<{ flaw::SKIPS_A_SLOT }>(5)), property::DELIVERY_IN_ORDER);
    assert_eq!(named(&found::<{ flaw::DELIVERS_ANOTHER_BATCH }>(5)), property::STATE_MACHINE_SAFETY);
}

#[test]
#[ignore = "long"]
fn broken_promises_are_caught_by_name() {
    let lost = [property::LEADER_COMPLETENESS, property::COMMITTED_NEVER_CHANGES, property::ACKNOWLEDGED_IS_KEPT];
    let hasty = found::<{ flaw::HASTY }>(200);
    // A node that considers everything durable may also release log records whose snapshot is lost, and with them its vote.
    let forgotten = named(&hasty) == property::ELECTION_SAFETY;
    assert!(forgotten || lost.contains(&named(&hasty)), "{:?}", hasty.failure);
    // A follower that forgets a slot may merely be stuck, since its leader never sends that slot again.
    let forgets = (1..=200)
        .map(|seed| run::<Broken<{ flaw::FORGETS_A_SLOT }>>(seed, &ScenarioOverrides::default(), None))
        .find(|outcome| outcome.failure.is_some() && named(outcome) != property::LIVENESS)
        .expect("a seed loses the slot");
    assert!(lost.contains(&named(&forgets)), "{:?}", forgets.failure);
    assert_eq!(named(&found::<{ flaw::FORGETS_ITS_VOTE }>(50)), property::ELECTION_SAFETY);
}

#[test]
fn broken_nodes_are_caught_by_name() {
    assert_eq!(named(&found::<{ flaw::NEVER_WAKES }>(1)), property::LIVENESS);
    assert_eq!(named(&found::<{ flaw::STAYS_JOINT }>(1)), property::LIVENESS);
    assert_eq!(named(&found::<{ flaw::PANICS }>(5)), property::NO_PANIC);
    assert_eq!(named(&found::<{ flaw::SPEAKS_NONSENSE }>(10)), property::WELL_FORMED);
}

/// If every message were answered with another one, duplicated frames and a slow node would cause an endless exchange. This
/// seed has both, and needs about 80,000 events.
#[test]
#[ignore = "long"]
fn words_do_not_multiply() {
    let outcome = run::<Paxos>(86_467_399_801_267, &ScenarioOverrides::default(), None);
    assert_eq!(outcome.failure, None);
    assert!(outcome.stats.events < 1_000_000, "{:?}", outcome.stats.injected);
}

/// This seed's clients give up more than a thousand batches, which basic Paxos then orders one at a time.
#[test]
#[ignore = "long"]
fn a_cluster_that_works_off_abandoned_batches_is_live() {
    assert_eq!(run::<Paxos>(777_351, &ScenarioOverrides::default(), None).failure, None);
}

#[test]
#[ignore = "long"]
fn reads_are_held_to_what_their_mode_promises() {
    assert_eq!(named(&found::<{ flaw::READS_AT_ONCE }>(20)), property::LINEARIZABLE_READS);
    // The same answers are correct for stale reads.
    let overrides = ScenarioOverrides { reads: Some(ReadsMode::Stale), ..ScenarioOverrides::default() };
    for seed in 1..=20 {
        assert_eq!(run::<Broken<{ flaw::READS_AT_ONCE }>>(seed, &overrides, None).failure, None);
    }
}

#[test]
#[ignore = "long"]
fn every_way_to_read_survives_and_is_counted() {
    for (at, &mode) in ReadsMode::ALL.iter().enumerate() {
        let overrides = ScenarioOverrides { reads: Some(mode), ..ScenarioOverrides::default() };
        let (mut reads, mut noted) = (PerMode::default(), 0);
        run_many(1, 60, 2, &|| true, |seed| run::<Raft>(seed, &overrides, None), &mut |outcome| {
            if let Some(failure) = &outcome.failure {
                panic!("{}", report::failure(&outcome, failure, ""));
            }
            reads.iter_mut().zip(outcome.stats.reads).for_each(|(sum, reads)| *sum += reads);
            // A swap that fails is a get in a history. Seeds that delete keys have no swaps.
            let count = |op| outcome.history.operations().iter().filter(|operation| operation.op == op).count();
            noted += if count(Op::Delete) > 0 { count(Op::Get) } else { 0 };
        });
        assert!(reads[at] > 3000, "{mode}: {reads:?}");
        assert_eq!(reads.iter().sum::<u64>(), reads[at], "{mode} only: {reads:?}");
        assert_eq!(noted == 0, mode == ReadsMode::Stale, "stale reads are in no history");
    }
}

/// Checks the clients' history of a correct run after `spoil` has changed it.
fn judged(correct: &SeedOutcome, spoil: impl Fn(&mut [Operation])) -> Option<&'static str> {
    let mut operations = correct.history.operations().to_vec();
    spoil(&mut operations);
    judge(&operations.into_iter().collect()).err().map(|violation| violation.property)
}

/// Finds an answered put and a later get of its value, without any other write to that key in between or at the same time.
fn quiet_pair(operations: &[Operation]) -> Option<(usize, usize)> {
    let done = |at: usize| operations[at].return_ns.unwrap_or(u64::MAX);
    let reads = (0..operations.len()).filter(|&at| operations[at].op == Op::Get && operations[at].value.is_some());
    reads.into_iter().find_map(|get| {
        let write = |at: &usize| operations[*at].op == Op::Put && operations[*at].value == operations[get].value;
        let put = (0..get).find(write).filter(|&put| done(put) < operations[get].invoke_ns)?;
        let same_key = |&at: &usize| operations[at].key == operations[get].key && ![put, get].contains(&at);
        let apart = |at: usize| done(at) < operations[put].invoke_ns || done(get) < operations[at].invoke_ns;
        let reads_or_apart = |at: usize| operations[at].op == Op::Get || apart(at);
        (0..operations.len()).filter(same_key).all(reads_or_apart).then_some((put, get))
    })
}

#[test]
#[ignore = "long"]
fn histories_with_impossible_reads_are_not_linearizable() {
    let (mut stale, mut lost) = (0, 0);
    for seed in 1..=40 {
        let correct = run::<Raft>(seed, &ScenarioOverrides::default(), None);
        assert_eq!((correct.failure.as_ref(), judged(&correct, |_| ())), (None, None));
        // A replica that lags answers a read with an old value.
        let read_stale = judged(&correct, |operations| {
            if let Some((_, get)) = quiet_pair(operations) {
                operations[get].value = Some("of old".into());
            }
        });
        // An acknowledged put is lost.
        let forgotten = judged(&correct, |operations| {
            if let Some((put, _)) = quiet_pair(operations) {
                operations[put].value = Some("another".into());
            }
        });
        stale += u32::from(read_stale == Some(property::LINEARIZABILITY));
        lost += u32::from(forgotten == Some(property::LINEARIZABILITY));
    }
    assert!(stale >= 5 && lost >= 5, "of 40 seeds, {stale} stale reads and {lost} lost puts were found");
}

#[test]
#[ignore = "long"]
fn a_failing_seed_says_all_that_is_known_and_shrinks() {
    let try_out = |seed, overrides: &ScenarioOverrides| run::<Broken<{ flaw::HASTY }>>(seed, overrides, None);
    let mut failing =
        (1..200).map(|seed| try_out(seed, &ScenarioOverrides::default())).filter(|it| it.failure.is_some());
    let never_alone = |it: &SeedOutcome| it.scenario.cluster.replicas > 1 && it.scenario.spares == 0;
    let outcome = failing.find(never_alone).expect("the flaw is found");
    let seed = outcome.scenario.seed;
    let run = |overrides: &ScenarioOverrides| try_out(seed, overrides);
    assert_eq!(run(&ScenarioOverrides::default()), outcome, "it replays");

    let text = report::failure(&outcome, outcome.failure.as_ref().expect("it failed"), "THE COMMAND");
    for part in [named(&outcome), &format!("seed      {seed}\n"), "commit ", "legend:", "THE COMMAND", "\n  n0 "] {
        assert!(text.contains(part), "no {part} in {text}");
    }

    let (fewer, shrunk) = shrink::shrink(&ScenarioOverrides::default(), &outcome, &run);
    let drawn = |outcome: &SeedOutcome| SimFault::ALL.iter().filter(|&&it| outcome.scenario.strengths[it] > 0).count();
    assert_eq!(named(&shrunk), named(&outcome));
    assert!(drawn(&shrunk) < drawn(&outcome), "{} faults, as before", drawn(&shrunk));
    assert_eq!(run(&fewer), shrunk, "the smaller world replays too");
    assert_eq!(named(&shrunk), property::ACKNOWLEDGED_IS_KEPT, "too early an answer is seen without a crash");
}

fn sim(arguments: &str) -> Output {
    program().arg("sim").args(arguments.split_whitespace()).output().expect("the program runs")
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("UTF-8")
}

#[test]
#[ignore = "long"]
fn the_command_prints_the_same_with_any_number_of_threads() {
    let (one, two) = (sim("--seeds 20 --jobs 1"), sim("--protocol raft --seeds 20 --jobs 2"));
    assert!(one.status.success() && two.status.success());
    assert_eq!(stdout(&one), stdout(&two));
    assert!(stdout(&one).starts_with("seeds           20\nevents  "), "{}", stdout(&one));
    assert!(stdout(&one).contains("\nno violation of state machine safety, "), "{}", stdout(&one));
}

#[test]
fn the_command_shows_every_event() {
    let (first, second) = (sim("--seed 42 --trace"), sim("--seed 42 --trace"));
    assert!(first.status.success());
    assert!(first.stdout == second.stdout && first.stdout.len() > 10_000);
    let fewer = sim("--seed 42 --trace --without loss --without crash --length 5");
    assert!(fewer.status.success() && fewer.stdout != first.stdout);
}

#[test]
#[ignore = "long"]
fn the_command_stops_when_its_time_is_over() {
    let output = sim("--seeds 1000000000 --seconds 1 --jobs 2");
    assert!(output.status.success());
    let last = stdout(&output).lines().last().map(str::to_owned).unwrap_or_default();
    assert!(last.starts_with("stopped         by --seconds 1: ") && last.ends_with(" of 1000000000 seeds were run"));
    let whole = sim("--seeds 5 --seconds 1000");
    assert_eq!(stdout(&whole), stdout(&sim("--seeds 5")), "nothing is said of time that was not needed");
}

#[test]
#[ignore = "long"]
fn the_command_writes_what_clients_saw() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let written = |name: &str, arguments: &str| {
        let path = folder.path().join(name);
        let output = sim(&format!("{arguments} --history {}", path.display()));
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        std::fs::read(&path).expect("it was written")
    };
    let first = written("first", "--seed 7");
    assert!(first == written("second", "--seed 7"), "the same seed, the same bytes");
    assert!(first == written("last", "--seed 3 --seeds 5 --jobs 2"), "of several seeds the last");
    let history = History::read(&first[..]).expect("it reads back");
    assert!(history.operations().len() > 10);
    assert_eq!(judge(&history), Ok(()));
    for too_far in ["--seed 18446744073709551615", "--length 18446744073709551615"] {
        assert_eq!(sim(too_far).status.code(), Some(2), "{too_far} would check nothing, or wrap");
    }
    assert!(first == written("new/folder/first", "--seed 7"), "a missing folder is made");
    let a_folder = sim(&format!("--seed 7 --history {}", folder.path().display()));
    assert_eq!(a_folder.status.code(), Some(1));
}

#[test]
#[ignore = "long"]
fn the_command_refuses_what_makes_no_sense() {
    for (arguments, word) in [
        ("--protocol echo", "tolerates no faults"),
        ("--protocol star", "tolerates no faults"),
        ("--protocol rfat", "there are: raft"),
        ("--without rain", "torn-tail"),
        ("--reads twice", "may be stale"),
        ("--seeds 0", "0 is not in"),
        ("no-such-config.toml", "no-such-config.toml"),
    ] {
        let output = sim(arguments);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{arguments}: {said}");
        assert!(said.contains(word), "{arguments}: {said}");
    }
}

#[test]
#[ignore = "long"]
fn the_command_checks_an_experiments_clusters() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let config = folder.path().join("x.toml");
    let write = |text: &str| std::fs::write(&config, text).expect("the folder is writable");
    write("name = 'x'\n[cluster]\nprotocol = ['echo', 'raft']\nreplicas = [3, 5]\n");
    let output = sim(&format!("{} --seeds 4", config.display()));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    write("name = 'x'\n[cluster]\nprotocol = 'echo'\n");
    let refused = sim(&format!("{} --seeds 4", config.display()));
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("tolerate no faults"));
}
