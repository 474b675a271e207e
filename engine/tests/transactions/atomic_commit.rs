//! Transactions over consensus groups, and groups on replicas of their own. Every run is checked.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorumbench_config::spec::{Point, Spec};
use quorumbench_families::transactions;
use quorumbench_families::transactions::results::TransactionResult;
use quorumbench_families::transactions::settings::Transactions;
use quorumbench_harness::check::witness::{Claim, WitnessViolation};
use quorumbench_harness::cluster::{self, Extras, Fault, FaultKind, Measured, Target};
use quorumbench_harness::results::PointRecord;
use quorumbench_protocols::commit::{History, Scheme};
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{NodeId, Prng};

use crate::support;
use crate::support::desk::Desk;
use crate::support::simulated_run::SimulatedRun;
use crate::support::story::Story;

pub(super) const CONFIG: &str = "name = 'bank'
    cluster = { transport = 'sim', machine = 'bank', replicas = 3, groups = 3, copies = 1 }
    network = { delay = '1ms', client_delay = '1ms' }
    cost = { sync = '200us' }
    load = { arrival = 'closed', outstanding = 1, resend = '40ms' }
    run = { warmup = '20ms', duration = '400ms' }";

const SAFE: &str = "scheme=[2pc,implicit] work=[prepare,before]";
const ALL: &str = "scheme=[none,2pc,3pc,implicit] work=[prepare,before]";

pub(super) struct Ran {
    pub(super) point: Point,
    pub(super) outcome: Measured,
    pub(super) result: TransactionResult,
    pub(super) history: Result<History, WitnessViolation>,
}

impl Ran {
    /// Asserts every property, and that no transaction was left open.
    fn assert_correct(&self, what: &str) {
        let what = format!("{what}, {:?}", Transactions::of(&self.point).rules);
        let history = self.history.as_ref().unwrap_or_else(|breach| panic!("{what}: {breach}"));
        assert_eq!(history.check_termination(), Ok(()), "{what}");
        assert_eq!([self.result.unsettled, self.result.split, self.result.counts.anomalies], [0; 3], "{what}");
    }
}

pub(super) fn parse(faults: &str, set: &str) -> Result<Spec, String> {
    let set: Vec<String> = set.split_whitespace().map(str::to_owned).collect();
    Spec::parse(&format!("{CONFIG}\n{faults}"), "bank.toml", &set).map_err(|error| error.to_string())
}

/// Runs and checks each point of the config with these settings.
pub(super) fn run(set: &str, faults: &[Fault]) -> Vec<Ran> {
    run_with_bug(Switch::default(), set, faults)
}

pub(super) fn run_with_bug(mutant: Switch, set: &str, faults: &[Fault]) -> Vec<Ran> {
    let spec = parse("", set).unwrap_or_else(|error| panic!("{error}"));
    let run = |mut point: Point| {
        point.mutant = mutant;
        let never = AtomicBool::new(false);
        let extras = Extras { traced: true, ..Extras::default() };
        let measured = cluster::measure(&point, spec.run(), spec.run().seed, faults, extras, &never, &mut |_| ());
        let outcome = measured.unwrap_or_else(|error| panic!("{set}: {error}"));
        let result = TransactionResult::of(&point, &outcome).expect("transactions");
        let trace = &outcome.trace;
        let claim = Claim::of(&point, outcome.recording.tally.completed);
        trace.verify_claim(point.cluster.machine, claim).unwrap_or_else(|breach| panic!("{set}: {breach}"));
        let recording = outcome.recording.transactions.as_ref().expect("transactions");
        let history = transactions::check::verify(trace, recording, Transactions::of(&point).rules.scheme);
        Ran { point, outcome, result, history }
    };
    spec.points().into_iter().map(run).collect()
}

pub(super) fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

#[test]
#[ignore = "long unless optimised"]
fn times_throughput_and_messages_are_those_of_the_arithmetic() {
    let sets = ["copies=3 participants=3", "decide=first", "cross=0"];
    for ran in sets.iter().flat_map(|set| run(&format!("{ALL} {set} duration=300ms"), &[])) {
        ran.assert_correct("one user");
        let Ran { result, outcome, .. } = ran;
        let (theory, mean) = result.theory.zip(result.per_user).expect("both");
        let counted = [mean.awaited_records, mean.records, mean.messages].map(|mean| (100.0 * mean) as u32);
        assert_eq!(counted, [theory.awaited_records, theory.records, theory.messages].map(|count| 100 * count));
        for (measured, expected) in [
            (outcome.window_ns / outcome.recording.tally.completed, theory.answered_ns),
            (result.settled_ns.p50, theory.settled_ns),
            (result.held_ns.p50, theory.held_ns),
        ] {
            assert!(measured.abs_diff(expected.unwrap_or_default()) <= measured / 20, "{measured}: {result:?}");
        }
    }
}

/// A trip to a participant and back takes 2 ms, and a commit of its log 2.2 ms, so T is 4.2 ms (`docs/protocols/transactions.md`).
#[test]
fn times_and_log_records_are_those_of_the_documented_table() {
    for (scheme, [answered_us, settled_us, held_us], records) in [
        ("scheme=none", [4200, 4200, 0], 3.0),
        ("scheme=2pc", [8400, 12_600, 8400], 7.0),
        ("scheme=2pc work=before", [12_600, 16_800, 12_600], 10.0),
        ("scheme=3pc", [6200, 10_400, 4200], 6.0),
        ("scheme=implicit", [4200, 8400, 4200], 6.0),
    ] {
        let Ran { outcome, result, .. } =
            run(&format!("{scheme} copies=3 participants=3 duration=200ms"), &[]).remove(0);
        let answered_ns = outcome.recording.response.value_at_quantile(0.5);
        for (measured, expected_us) in
            [(answered_ns, answered_us), (result.settled_ns.p50, settled_us), (result.held_ns.p50, held_us)]
        {
            assert!(measured.abs_diff(1000 * expected_us) <= 50 * expected_us, "{scheme}: {measured}: {result:?}");
        }
        assert_eq!(result.per_user.map(|mean| mean.records), Some(records), "{scheme}");
    }
}

#[test]
#[ignore = "long"]
fn refusals_follow_the_formula() {
    let ran = run("arrival=poisson rate=5000 accounts=900 retry=20ms duration=1s", &[]).remove(0);
    ran.assert_correct("conflicts");
    let (theory, mean) = ran.result.theory.zip(ran.result.per_user).expect("both");
    // 1 - exp(-4 * 5000/s * 4.4 ms / 900) is 9.3 %. Refused attempts and waits for a sync add a little.
    assert!(
        (0.09..0.11).contains(&theory.refused) && (mean.refused - theory.refused).abs() < 0.012,
        "{:?}",
        ran.result
    );
}

#[test]
#[ignore = "long"]
fn only_the_baseline_shows_audits_a_transfer_half_done() {
    for ran in run(&format!("{ALL} audits=0.3 accounts=12 jitter=1ms clients=4 outstanding=4 rollback=0.2"), &[]) {
        let (counts, rules) = (ran.result.counts, Transactions::of(&ran.point).rules);
        assert!(counts.audits > 0 && ran.history.is_ok(), "{rules:?}: {counts:?}");
        let rolls_back = rules.is_xa() || rules.scheme == Scheme::ThreePhase;
        assert_eq!([counts.anomalies > 0, counts.rollbacks > 0], [rules.scheme == Scheme::None, rolls_back]);
    }
}

#[test]
#[ignore = "long"]
fn others_complete_the_transactions_of_a_dead_or_paused_coordinator() {
    let fault = |kind| Fault::new(ms(30), kind).on(Target::Client);
    for fault in [fault(FaultKind::Kill), fault(FaultKind::Restart), fault(FaultKind::Pause).lasting(ms(160))] {
        for ran in run(&format!("{SAFE} clients=2 outstanding=8 accounts=60 recheck=100ms duration=200ms"), &[fault]) {
            ran.assert_correct(&format!("{fault:?}"));
            let longest = Duration::from_nanos(ran.result.longest_doubt_ns.expect("some were in doubt"));
            assert!((ms(100)..ms(135)).contains(&longest) && ran.result.counts.blocked > 0, "{:?}", ran.result);
            assert_eq!(ran.outcome.faults[0].at_ns, Some(30_000_000));
        }
    }
}

#[test]
fn two_phase_commit_blocks_while_its_decision_records_are_away() {
    let away = Fault::new(ms(20), FaultKind::Partition).on(Target::Id(0)).lasting(ms(300));
    let ran = run("clients=2 outstanding=8 recheck=40ms vote_timeout=20ms", &[away]).remove(0);
    ran.assert_correct("a partition");
    assert!(ran.result.held_ns.max > 290_000_000 && ran.result.counts.timeouts > 0, "{:?}", ran.result);
}

#[test]
fn the_check_finds_that_three_phase_commit_disagrees_in_a_partition() {
    let away = Fault::new(ms(20), FaultKind::Partition).on(Target::Id(0)).lasting(ms(100));
    let set = "scheme=3pc termination=alone clients=2 arrival=poisson rate=2000 recheck=20ms vote_timeout=60ms duration=130ms";
    let ran = run(set, &[away]).remove(0);
    assert_eq!(ran.history.err().map(|breach| breach.property()), Some("AC1"));
    assert!(ran.result.split > 0);
}

/// A participant is cut off, so that only others finish their branches. Then their client stands still for longer than
/// `recheck`, and another recovers its transactions.
#[cfg(feature = "mutants")]
#[test]
fn the_check_of_a_run_finds_the_planted_bugs_of_recovery() {
    use quorumbench_protocols::mutant::Mutant;

    for mutant in [Mutant::T2, Mutant::T5] {
        let set =
            format!("scheme={} clients=2 outstanding=16 jitter=1ms recheck=20ms duration=200ms", mutant.protocol());
        let faults = |at| {
            let cut_off = Fault::new(ms(at), FaultKind::Partition).on(Target::Id(1)).lasting(ms(10));
            [cut_off, Fault::new(ms(at + 10), FaultKind::Pause).on(Target::Client).lasting(ms(100))]
        };
        let breach = |mutant, at| run_with_bug(mutant, &set, &faults(at)).remove(0).history.err();
        let found = (30..60).find_map(|at| Some((at, breach(Switch::on(mutant), at)?.property())));
        let (at, property) = found.unwrap_or_else(|| panic!("{} is not found", mutant.name()));
        assert!(mutant.breaks().contains(&property), "{}: {property}", mutant.name());
        assert!(breach(Switch::default(), at).is_none(), "{}: also without the bug", mutant.name());
    }
}

/// Draws five short faults of replicas and clients, one in each 50 ms.
pub(super) fn draw_faults(prng: &mut Prng) -> Vec<Fault> {
    let draw = |nth: u64| {
        let kind = [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition][prng.below(3) as usize];
        let target = if kind != FaultKind::Partition && prng.below(2) == 0 { Target::Client } else { Target::Any };
        Fault::new(ms(50 * nth + prng.below(50)), kind).on(target).lasting(ms(1 + prng.below(100)))
    };
    (0..5).map(draw).collect()
}

/// Timers are so short that recovery races with living coordinators, and snapshots replace most of each log.
#[test]
#[ignore = "long"]
fn every_property_holds_under_seeded_faults() {
    let schemes =
        ["scheme=implicit", "vote_timeout=30ms", "decide=first", "work=before rollback=0.1 vote_timeout=30ms"];
    let (mut in_doubt, mut barred, mut restored) = (0, 0, 0);
    for seed in 0..36 {
        let mut prng = Prng::new(seed as u64);
        let faults = draw_faults(&mut prng);
        let set = format!(
            "seed={seed} {} protocol={} replicas=5 copies=3 participants={} election_timeout=40ms heartbeat=10ms \
             snapshot_slots=30 jitter=300us loss=0.005 clients=2 outstanding=6 accounts=60 audits=0.1 cross=0.8 recheck=30ms",
            schemes[seed % 4],
            ["raft", "multipaxos", "zab"][seed % 3],
            2 + prng.below(2),
        );
        let ran = run(&set, &faults).remove(0);
        ran.assert_correct(&set);
        in_doubt += ran.result.in_doubt;
        barred += ran.result.counts.barred;
        restored += ran.outcome.together.restored;
    }
    assert!(in_doubt > 0 && barred > 0 && restored > 0, "{in_doubt}, {barred}, {restored}");
}

#[test]
fn groups_and_their_leaders_are_placed_in_turn() {
    let ran = run("replicas=6 groups=6 copies=3 duration=20ms", &[]).remove(0);
    assert_eq!([0, 2, 3].map(|replica| ran.point.groups_of(NodeId(replica))), [[0, 2, 4], [0, 2, 4], [1, 3, 5]]);
    assert_eq!((ran.outcome.groups_led, ran.outcome.together.malformed), (vec![[1, 1]; 6], 0));
}

#[test]
fn settings_that_cannot_work_are_refused_with_their_cause() {
    let fault = |rest: &str| format!("[[faults]]\nat = '1ms'\n{rest}");
    for (faults, set, cause) in [
        (String::new(), "participants=4", "too few for `transactions.participants` 4"),
        (String::new(), "cross=0 participants=3", "does nothing with `transactions.cross` 0"),
        (String::new(), "accounts=5", "each group needs two"),
        (String::new(), "payload=1KiB", "write and time their own commands"),
        (String::new(), "protocol=echo", "keeps no log"),
        (String::new(), "scheme=implicit vote_timeout=1s", "does nothing"),
        (String::new(), "copies=4", "one copy at most"),
        (String::new(), "replicas=4", "some would hold no group"),
        (String::new(), "leader=1", "voters of its own"),
        (fault("kind = 'kill'\ntarget = 'client'"), "", "the only client"),
        (fault("kind = 'restart'\ntarget = 'client'"), "machine=kv", "without transactions"),
        (fault("kind = 'kill'\ntarget = 'follower'"), "", "no follower"),
    ] {
        let error = parse(&faults, set).expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_dead_participant_leaves_one_open_attempt_a_user() {
    let config = "name = 'dead'
        cluster = { transport = 'sim', machine = 'bank', groups = 3, copies = 1 }
        transactions = { scheme = '2pc', vote_timeout = '20ms' }
        load = { arrival = 'closed', outstanding = 4 }
        run = { warmup = '1ms', duration = '100ms' }
        faults = [{ at = '10ms', kind = 'kill', target = 2 }]";
    let story = Story::of_text(config, &[]);
    let unsettled = TransactionResult::in_record(&story.points[0]).expect("a bank").unsettled;
    let left_out = format!("termination (AC5) was not checked for {unsettled} that were unsettled");
    assert!(story.said.contains(&left_out), "{}", story.said);
    // A user may also leave a committed transaction behind.
    assert!((4..=8).contains(&unsettled), "{unsettled}");
}

#[test]
fn links_on_which_no_vote_arrives_in_time_are_refused() {
    let said =
        Desk::new("").run(&["run", "atomic-commit", "--set", "client_delay=70ms", "--set", "vote_timeout=250ms"]);
    support::desk::fails(&said, 2, &["vote_timeout", "280 ms"]);
}

#[test]
#[ignore = "long"]
fn threads_and_processes_pass_the_check_when_a_client_restarts() {
    let desk = Desk::new("");
    let config = format!("{CONFIG}\n[[faults]]\nat = '50ms'\nkind = 'restart'\ntarget = 'client'");
    std::fs::write(desk.path("bank.toml"), config).expect("written");
    let set = "transport=tokio-tcp placement=[threads,processes] arrival=constant rate=100 recheck=50ms \
               vote_timeout=1m election_timeout=10m duration=2m until_answered=30";
    let set = set.split(' ').flat_map(|setting| ["--set", setting]);
    let said = desk.run(&["run", "bank.toml", "--check"].into_iter().chain(set).collect::<Vec<_>>());
    assert_eq!(said.code, Some(0), "{said:?}");
    let points = support::points_on_disk(&desk.only_run("results"));
    assert_eq!(points.iter().filter(|point| point.checked && TransactionResult::in_record(point).is_some()).count(), 2);
}

/// Returns the point of a scheme that has this value on another axis.
fn point_of<'a>(points: &'a [PointRecord], scheme: &str, [axis, value]: [&str; 2]) -> &'a PointRecord {
    let is_it = |point: &&PointRecord| point.axis("scheme") == scheme && point.axis(axis) == value;
    points.iter().find(is_it).expect("it was run")
}

/// T is 1.13 ms: two round trips of 500 us, a sync of 100 us, and the turns.
#[test]
#[ignore = "long"]
fn atomic_commit_answers_with_the_times_and_records_of_the_table() {
    let story = Story::of("atomic-commit", &["duration=10ms", "warmup=5ms"]);
    for (value, scheme) in
        [("1.13", "none"), ("2.26", "2pc work=prepare"), ("3.39", "2pc work=before"), ("1.64", "3pc")]
    {
        assert!(story.said.contains(&format!("{value} ms")), "{scheme}: {}", story.said);
    }
    story.opens_with("Best: scheme=implicit ");
    assert!(story.said.contains("theory"), "{}", story.said);
}

/// Without locks, 32 users who wait 4 ms each make 8,000 transactions a second. Two-phase commit takes twice as long.
#[test]
#[ignore = "long"]
fn hot_accounts_answers_with_the_throughput_that_conflicts_leave() {
    let ran = SimulatedRun::bundled("hot-accounts", &["duration=1s", "repetitions=1"]);
    let points = support::points_on_disk(&ran.desk.only_run("results"));
    let per_s = |scheme, accounts| point_of(&points, scheme, ["accounts", accounts]).completed_per_s;
    for (measured, expected) in [(per_s("none", "80"), 8000.0), (per_s("2pc", "80000"), 4000.0)] {
        assert!((measured / expected - 1.0).abs() < 0.02, "{measured} for {expected}");
    }
    assert!(per_s("2pc", "80") < per_s("2pc", "80000") / 2.0);
    assert_eq!(ran.best()["at"]["scheme"], "implicit");
    let comparisons = ran.document["comparisons"].as_array().expect("comparisons").iter();
    let mut two_phase = comparisons.filter(|it| it["over"]["scheme"] == "2pc" && it["axes"]["scheme"] == "implicit");
    let hot = two_phase.find(|it| it["figure"] == "throughput" && it["axes"]["accounts"] == 80).expect("2pc");
    let highest_ratio = hot["ratio"].as_f64().expect("a ratio").recip();
    assert_eq!(format!("{highest_ratio:.2}"), format!("{:.2}", per_s("2pc", "80") / per_s("implicit", "80")));
}

#[test]
#[ignore = "long"]
fn coordinator_dies_answers_with_the_stored_doubts_and_waits() {
    let story = Story::of("coordinator-dies", &["recheck=1s", "repetitions=1"]);
    let of = |scheme| TransactionResult::in_record(point_of(&story.points, scheme, ["recheck", "1s"])).expect("a bank");
    let doubt_s = of("2pc").longest_doubt_ns.expect("some were in doubt") as f64 / 1e9;
    assert!((1.0..1.3).contains(&doubt_s), "a little more than `recheck`: {doubt_s}");
    assert!(story.said.contains(&format!(" {doubt_s:.2} s")), "{}", story.said);
    let [two_phase, three_phase, implicit] = ["2pc", "3pc", "implicit"].map(|scheme| of(scheme).counts.blocked);
    let rows = [format!(" 2pc {two_phase}* "), format!(" 3pc {three_phase}* "), format!(" implicit {implicit}* ")];
    assert!(two_phase > 0 && implicit > 0 && rows.iter().all(|row| story.said.contains(row)), "{}", story.said);
    story.opens_with("Best: scheme=3pc ");
}
