//! TCC, sagas and messages, against the arithmetic of `docs/protocols/sagas.md`. Every run is checked.

use quorumbench_families::transactions::settings::Transactions;
use quorumbench_harness::cluster::{Fault, FaultKind, Target};
use quorumbench_protocols::Prng;

use super::atomic_commit::{CONFIG, Ran, draw_faults, ms, parse, run};
use crate::support::desk::Desk;
use crate::support::story::{Story, assert_near, number};

const ALL: &str = "scheme=[tcc,saga,outbox,half-message,notify]";

/// Runs the config of three groups through the program. Without a sync, a round takes 2.01 ms.
fn story(faults: &str, set: &str) -> Story {
    Story::of_text(&format!("{CONFIG}\n{faults}"), &set.split_whitespace().collect::<Vec<_>>())
}

#[track_caller]
fn assert_ends_well(ran: &Ran, what: &str) {
    let history = ran.history.as_ref().unwrap_or_else(|breach| panic!("{what}: {breach}"));
    assert_eq!((history.check_termination(), ran.result.unsettled), (Ok(()), 0), "{what}");
}

#[test]
#[ignore = "long unless optimised"]
fn times_and_log_records_are_those_of_the_documented_table() {
    for (scheme, [answered, settled], steps, records) in [
        ("scheme=tcc", [2, 3], [1, 1], 7),
        ("scheme=tcc serial=true", [4, 5], [3, 3], 7),
        ("scheme=2pc serial=true work=before", [5, 6], [3, 3], 10),
        ("scheme=none serial=true", [3, 3], [3, 3], 3),
        ("scheme=saga", [4, 4], [3, 3], 5),
        ("scheme=saga decide=first", [3, 3], [3, 3], 4),
        ("scheme=saga decide=first marks=true", [5, 5], [3, 3], 6),
        ("scheme=saga handover=true", [5, 5], [3, 3], 7),
        ("scheme=saga rollback=1", [6, 6], [2, 2], 7),
        ("scheme=saga handover=true rollback=1", [9, 9], [2, 2], 11),
        ("scheme=saga rollback=1 failing_step=1", [2, 2], [0, 0], 3),
        ("scheme=saga rollback=1 failing_step=2", [4, 4], [1, 1], 5),
        ("scheme=saga rollback=1 failing_step=2 decide=first marks=true", [4, 4], [1, 1], 5),
        ("scheme=saga rollback=1 failing_step=2 handover=true", [5, 5], [1, 1], 7),
        ("scheme=tcc rollback=1", [1, 2], [1, 1], 6),
        ("scheme=outbox rollback=1", [1, 1], [0, 0], 2),
        ("scheme=half-message rollback=1", [2, 3], [0, 0], 4),
        ("scheme=2pc work=before rollback=1", [1, 2], [1, 1], 6),
        ("scheme=2pc work=before read_only=1", [3, 4], [1, 1], 9),
        ("scheme=2pc work=before read_only=2", [3, 4], [1, 1], 8),
        ("scheme=3pc rollback=1", [2, 3], [0, 0], 5),
        ("scheme=outbox", [1, 3], [1, 2], 5),
        ("scheme=half-message", [2, 4], [1, 2], 6),
        ("scheme=notify", [1, 2], [1, 2], 4),
    ] {
        let set = format!("{scheme} participants=3 step=5ms sync=0us arrival=constant rate=20 duration=150ms");
        let line = &story("", &set).lines[0];
        for (place, theory, rounds, steps) in [
            ("/response_ns/p50", "answered_ns", answered, steps[0]),
            ("/transactions/settled_ns/p50", "settled_ns", settled, steps[1]),
        ] {
            let expected = 2.01e6 * f64::from(rounds) + 5e6 * f64::from(steps);
            assert_near(line, place, expected, 0.01);
            assert_near(line, &format!("/settlement/theory/{theory}"), expected, 0.0001);
        }
        assert_near(line, "/transactions/per_user/records", records.into(), 0.0);
        assert_near(line, "/settlement/theory/records", records.into(), 0.0);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn the_share_of_local_transactions_that_fails_is_rolled_back() {
    let set = "scheme=[3pc,saga,outbox,half-message,notify] participants=3 rollback=0.5 failing_step=2 arrival=constant \
               rate=2000 duration=400ms";
    for line in story("", set).lines {
        assert_near(&line, "/settlement/theory/rollbacks", 400.0, 0.0);
        assert_near(&line, "/transactions/counts/rollbacks", 400.0, 0.1);
        let compensated =
            if line["axes"]["scheme"] == "saga" { number(&line, "/transactions/counts/rollbacks") } else { 0.0 };
        assert_near(&line, "/settlement/compensated", compensated, 0.0);
    }
}

#[test]
#[ignore = "long"]
fn wrong_audits_follow_the_formula() {
    let schemes = "scheme=[none,tcc,saga,outbox,half-message,notify] serial=true handover=[false,true] relay=3ms";
    let set =
        format!("{schemes} participants=3 sync=0us audits=0.5 accounts=60 arrival=poisson rate=2000 duration=10s");
    for line in story("", &set).lines {
        let half_done_ms = match (line["axes"]["scheme"].as_str(), line["axes"]["handover"].as_bool()) {
            (Some("tcc"), _) => 0.0,
            (Some("notify"), _) => 2.01,
            (Some("outbox"), _) => 4.02 + 1.5,
            (_, Some(true)) => 2.0 * (4.02 + 1.5),
            _ => 4.02,
        };
        // 10,000 audits; a transfer a millisecond, among ten customers.
        let expected = 10_000.0 * (1.0 - f64::exp(-half_done_ms / 10.0));
        assert_near(&line, "/transactions/counts/anomalies", expected, 0.05);
        assert_near(&line, "/settlement/theory/anomalies", expected, 0.001);
    }
}

#[test]
#[ignore = "long"]
fn failed_calls_are_repeated_until_their_tries_run_out() {
    let set = "scheme=[tcc,outbox,notify] failures=0.4 tries=2 retry=10us arrival=poisson rate=10000 duration=3s";
    let story = story("", set);
    for (scheme, count, expected) in [
        ("tcc", "manual", 60_000.0 * 0.16),
        ("tcc", "repeated", 60_000.0 * 0.4 / 0.6),
        ("outbox", "repeated", 30_000.0 * 0.4 / 0.6),
        ("outbox", "lost", 0.0),
        ("notify", "repeated", 30_000.0 * 0.4),
        ("notify", "lost", 30_000.0 * 0.16),
    ] {
        let line = story.lines.iter().find(|line| line["axes"]["scheme"] == scheme).expect("it was run");
        assert_near(line, &format!("/settlement/{count}"), expected, 0.05);
        assert_near(line, &format!("/settlement/theory/{count}"), expected, 0.001);
    }
    story.says("Confirms and cancels that ran out of retries: ");
}

/// In `quorumbench run notifications`, four outages of 2 s lose 1,936 notifications with one attempt, 1,632 with three,
/// and none with six.
#[test]
#[ignore = "long"]
fn notifications_answers_with_the_losses_that_outlast_all_pauses() {
    let story = Story::checked("notifications", &["arrival=constant", "rate=8000", "repetitions=1"]);
    for line in &story.lines {
        let axes = &line["axes"];
        // A quarter of the notices is for the participant that stands still.
        let expected = match axes["tries"].as_u64().filter(|_| axes["reconcile"] != "1s") {
            Some(1) => 2000.0 * 1.95,
            Some(3) => 2000.0 * 1.65,
            _ => 0.0,
        };
        assert_near(line, "/settlement/lost", expected, 0.05);
        assert_near(line, "/settlement/theory/lost", expected, 0.001);
        assert_near(line, "/transactions/unsettled", 0.0, 0.0);
        assert!(expected > 0.0 || number(line, "/settlement/backlog") > 3800.0, "{line}");
    }
    story.says("Notifications that never arrived: ");
}

/// In `quorumbench run long-steps`, TCC and the saga both take 3.02 s for three steps of 1 s, and 31 % of the saga's
/// audits are wrong.
#[test]
#[ignore = "long"]
fn long_steps_answers_that_recovery_cancels_tries_and_continues_sagas() {
    let story = Story::checked("long-steps", &["step=1s", "repetitions=1"]);
    for line in &story.lines {
        assert_near(line, "/response_ns/p50", 3.016e9, 0.01);
        let [commits, aborts] = ["commits", "aborts"].map(|it| number(line, &format!("/settlement/recovered_{it}")));
        let (most, few) = if line["axes"]["scheme"] == "tcc" { (aborts, commits) } else { (commits, aborts) };
        // The client began 45 transfers a second.
        assert!((100.0..170.0).contains(&most) && few < 5.0, "{}", line["settlement"]);
    }
    assert!(story.said.contains("with tcc, transactions are atomic, but not isolated"), "{}", story.said);
}

#[test]
#[ignore = "long"]
fn isolation_answers_that_locks_refuse_and_sagas_show_wrong_sums() {
    let story = Story::checked("isolation", &["duration=2s", "repetitions=1"]);
    for line in story.lines.iter().filter(|line| line["axes"]["accounts"] == 80) {
        let scheme = line["axes"]["scheme"].as_str().expect("a scheme");
        let found = ["refused", "anomalies"].map(|it| number(line, &format!("/transactions/counts/{it}")) > 0.0);
        let has_locks = ["2pc", "3pc", "implicit"].contains(&scheme);
        assert_eq!(found, [has_locks, !has_locks && !["none", "tcc"].contains(&scheme)], "{scheme}");
    }
    story.opens_with("Problems: Audits that saw a half-finished transfer: ");
}

#[test]
fn others_complete_the_transactions_of_a_dead_coordinator() {
    let kill = Fault::new(ms(30), FaultKind::Kill).on(Target::Client);
    for ran in run(&format!("{ALL} participants=3 clients=2 outstanding=8 recheck=50ms duration=60ms"), &[kill]) {
        assert_ends_well(&ran, Transactions::of(&ran.point).rules.scheme.name());
        assert!(ran.result.in_doubt > 0, "{:?}", Transactions::of(&ran.point).rules);
    }
}

/// Timers are so short that recovery races with living coordinators, and snapshots replace most of each log.
#[test]
#[ignore = "long"]
fn money_is_conserved_under_seeded_faults() {
    let schemes = [
        "scheme=tcc rollback=0.2 failures=0.1 vote_timeout=30ms",
        "scheme=tcc serial=true decide=first step=1ms vote_timeout=30ms",
        "scheme=saga rollback=0.3 marks=true",
        "scheme=saga rollback=0.3 decide=first step=1ms",
        "scheme=saga rollback=0.3 decide=first failing_step=1",
        "scheme=saga rollback=0.3 handover=true failing_step=2",
        "scheme=outbox rollback=0.3",
        "scheme=half-message rollback=0.3",
        "scheme=2pc work=before read_only=1 vote_timeout=30ms",
        "scheme=saga rollback=0.3 handover=true relay=1ms",
        "scheme=outbox failures=0.1 relay=2ms",
        "scheme=half-message failures=0.1",
        "scheme=notify failures=0.3 tries=2",
        "scheme=notify failures=0.3 tries=1 reconcile=50ms",
        "scheme=2pc serial=true step=1ms vote_timeout=30ms",
    ];
    let (mut in_doubt, mut barred, mut restored) = (0, 0, 0);
    for seed in 0..90 {
        let mut prng = Prng::new(seed as u64);
        let faults = draw_faults(&mut prng);
        let set = format!(
            "seed={seed} {} protocol={} replicas=5 copies=3 participants={} election_timeout=40ms heartbeat=10ms \
             snapshot_slots=30 jitter=300us loss=0.005 clients=2 outstanding=6 accounts=60 audits=0.1 cross=0.8 recheck=30ms",
            schemes[seed % schemes.len()],
            ["raft", "multipaxos", "zab"][seed / schemes.len() % 3],
            2 + prng.below(2),
        );
        let ran = run(&set, &faults).remove(0);
        assert_ends_well(&ran, &set);
        in_doubt += ran.result.in_doubt;
        barred += ran.result.counts.barred;
        restored += ran.outcome.together.restored;
    }
    assert!(in_doubt > 0 && barred > 0 && restored > 0, "{in_doubt}, {barred}, {restored}");
}

#[cfg(feature = "mutants")]
#[test]
fn the_check_of_a_run_finds_the_planted_bugs_of_sagas() {
    use quorumbench_protocols::mutant::{Mutant, Switch};

    let pause = Fault::new(ms(20), FaultKind::Pause).on(Target::Id(1)).lasting(ms(300));
    let kill = Fault::new(ms(20), FaultKind::Restart).on(Target::Client);
    for (mutant, set, fault) in [(Mutant::T12, "", pause), (Mutant::T13, "rollback=1", kill)] {
        let set = format!("scheme=saga participants=3 arrival=poisson rate=2000 {set}");
        let breach = |mutant| super::atomic_commit::run_with_bug(mutant, &set, &[fault]).remove(0).history.err();
        assert_eq!(breach(Switch::on(mutant)).map(|breach| breach.property()), Some("saga guarantee"));
        assert!(breach(Switch::default()).is_none(), "{}: also without the bug", mutant.name());
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_call_counts_once_however_many_clients_recover_its_transaction() {
    let load = "clients=4 arrival=constant rate=1000 recheck=40ms duration=300ms";
    let pause = "faults = [{ at = '20ms', kind = 'pause', target = 2, for = '200ms' }]";
    let line = &story(pause, &format!("scheme=notify tries=1 {load}")).lines[0];
    assert!(number(line, "/transactions/in_doubt") > 0.0);
    assert_near(line, "/settlement/lost", number(line, "/settlement/theory/lost"), 0.25);
    let line = &story("", &format!("scheme=tcc failures=1 tries=2 {load}")).lines[0];
    assert_near(line, "/settlement/manual", 600.0, 0.01);
}

#[test]
#[ignore = "long unless optimised"]
fn a_vote_timeout_that_jitter_exceeds_is_named() {
    let set = "scheme=tcc step=20ms jitter=2ms vote_timeout=26ms arrival=constant rate=500";
    let story = story("", set);
    story.says("ithout any fault, ");
    story.says("attempts still lacked a vote after transactions.vote_timeout, 26ms");
}

#[test]
fn idle_keys_and_short_timeouts_are_refused_with_their_cause() {
    for (set, cause) in [
        ("scheme=saga vote_timeout=1s", "`transactions.vote_timeout` does nothing with `transactions.scheme` \"saga\""),
        ("scheme=saga failures=0.1", "`transactions.failures` does nothing"),
        ("scheme=saga retry=1s", "`transactions.retry` does nothing"),
        ("scheme=saga relay=1ms", "or `transactions.handover` to true"),
        ("scheme=saga handover=true marks=true", "does nothing with `transactions.handover` true"),
        ("scheme=saga handover=true decide=first", "`transactions.handover` to false"),
        ("scheme=outbox tries=3", "\"tcc\" or \"notify\""),
        ("scheme=implicit rollback=0.1", "`transactions.rollback` does nothing"),
        ("scheme=saga failing_step=1", "`transactions.failing_step` does nothing"),
        ("scheme=saga rollback=1 failing_step=3", "it can be at most 2"),
        ("scheme=2pc work=before read_only=2", "it can be at most 1"),
        ("scheme=3pc cross=0 rollback=0.1", "never rolls back"),
        ("scheme=implicit serial=true", "`transactions.serial` does nothing"),
        ("scheme=notify cross=0 reconcile=1s", "does nothing with `transactions.cross` 0"),
        ("scheme=tcc serial=true step=125ms vote_timeout=250ms", "every attempt would abort"),
        ("scheme=saga step=250ms recheck=500ms", "can take 507 ms without a fault"),
        ("scheme=outbox relay=500ms recheck=500ms", "`transactions.recheck` 500ms, so short"),
        ("scheme=saga cross=0 rollback=0.1", "never rolls back"),
    ] {
        let error = parse("", set).expect_err(cause).replace("\n  ", " ");
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn schemes_with_locks_are_warned_of_short_timeouts() {
    let set = ["step=30ms", "vote_timeout=20ms", "recheck=25ms", "duration=50ms"];
    let said = Desk::new(CONFIG).run(&[&["run", "x.toml"][..], &crate::support::set_arguments(&set)].concat());
    for warning in ["transactions.vote_timeout is 20ms, but votes take 32.2 ms", "transactions.recheck is 25ms"] {
        assert!(said.out.contains(warning), "{said:?}");
    }
}

#[test]
#[ignore = "long"]
fn processes_with_logs_on_disk_pass_the_check_when_a_client_and_a_participant_restart() {
    let faults = "faults = [{ at = '10ms', kind = 'restart', target = 'client' }, { at = '20ms', kind = 'restart', target = 1 }]";
    let set = format!(
        "{ALL} transport=tokio-tcp placement=processes durability=page-cache segment=64KiB arrival=constant rate=500 \
         recheck=50ms vote_timeout=1m duration=2m until_answered=30"
    );
    assert_eq!(story(faults, &set).points.iter().filter(|point| point.checked).count(), 5);
}
