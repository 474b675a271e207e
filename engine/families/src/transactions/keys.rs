//! Keys of `[transactions]`.

use std::time::Duration;

use quorumbench_config::spec::keys::MACHINE;
use quorumbench_config::spec::keys::condition::Allows::{AboveZero, Name, Names, Switch};
use quorumbench_config::spec::keys::condition::{Condition, when};
use quorumbench_config::spec::keys::key::{Key, MINUTE, axis, count, duration, table};
use quorumbench_config::spec::{Kind, MachineName};
use quorumbench_protocols::commit::{Decider, Members, Scheme, Termination, Work};

const SHARE: Kind = Kind::Number { min: 0.0, max: 1.0 };

table! {
    Key::of_family;
    "transactions" {
        /// the scheme of a transfer over several participants
        SCHEME = axis("scheme", Kind::Choice(Scheme::CHOICES), "2pc").only(WITH_BANK);
        /// true for a saga as choreography: each step publishes an event, which starts the next
        HANDOVER = axis("handover", Kind::Switch, "false").when(&SCHEME, Name(Scheme::Saga.name()));
        /// the participant that stores the decision record, or the row of a saga
        DECIDE = axis("decide", Kind::Choice(Decider::CHOICES), "central")
            .only(WITH_DECIDER);
        /// the moment at which a branch does its work
        WORK = axis("work", Kind::Choice(Work::CHOICES), "prepare").only(WITH_TWO_PHASES);
        /// the recovery of three-phase commit
        TERMINATION = axis("termination", Kind::Choice(Termination::CHOICES), "together")
            .when(&SCHEME, Name(Scheme::ThreePhase.name()));
        /// share of transfers over several participants; the others stay within one
        CROSS = axis("cross", SHARE, "1.0").given().only(WITH_BANK);
        /// participants of such a transfer: one pays the others
        PARTICIPANTS = axis("participants", count(2, Members::MAX as u64), "2").given()
            .when(&CROSS, AboveZero);
        /// accounts over all groups, drawn uniformly; rounded down to an even number in each group
        ACCOUNTS = axis("accounts", count(2, 1_000_000_000), "1_000_000").given().only(WITH_BANK);
        /// share of transactions that read a customer's accounts in all groups, and check their sum
        AUDITS = axis("audits", SHARE, "0.0").given().only(WITH_BANK);
        /// share of transactions that fail: XA and TCC roll back after their work, and otherwise one local transaction fails
        ROLLBACK = axis("rollback", SHARE, "0.0").given().only(WITH_ROLLBACKS);
        /// the step of a saga that fails in a rollback, counted from 1; auto for the last
        FAILING_STEP = axis("failing_step", count(1, Members::MAX as u64), "auto").given().or_auto()
            .only(when(&ROLLBACK, AboveZero).within(&WITH_SAGAS));
        /// participants of a transfer that only read an account, and so leave at their vote
        READ_ONLY = axis("read_only", count(0, Members::MAX as u64 - 1), "0").given()
            .only(when(&WORK, Name(Work::Before.name())).within(&WITH_CROSSING));
        /// time from its start after which a coordinator stops waiting for votes; auto for four times the slowest vote of an idle cluster, and at least 250 ms
        VOTE_TIMEOUT = axis("vote_timeout", duration(Duration::from_millis(1), MINUTE), "250ms").auto_by_default()
            .when(&SCHEME, Names(|name| is_among(name, &[Scheme::TwoPhase, Scheme::ThreePhase, Scheme::Tcc])));
        /// age at which any client completes an undecided transaction; clients look four times as often; auto for four times the slowest transaction of an idle cluster, and at least 500 ms
        RECHECK = axis("recheck", duration(Duration::from_millis(1), MINUTE), "500ms").auto_by_default()
            .only(WITH_RECOVERY);
        /// pause after a failed call, or a user's mean pause after a conflict; it doubles, a user's 5 times at most
        RETRY = axis("retry", duration(Duration::from_micros(1), MINUTE), "1ms")
            .only(WITH_RETRIES);
        /// duration of a branch's work, which delays its first response
        STEP = axis("step", duration(Duration::ZERO, MINUTE), "0s").given().when(&MACHINE, Name(MachineName::Bank.name()));
        /// true to call the branches of a transfer in turn, as applications usually do
        SERIAL = axis("serial", Kind::Switch, "false")
            .only(across(|name| is_among(name, &[Scheme::None, Scheme::TwoPhase, Scheme::Tcc])));
        /// true if a saga records its state between two steps; with decide = "first", that is a local transaction table
        MARKS = axis("marks", Kind::Switch, "false").only(when(&HANDOVER, Switch(false)).within(&WITH_CROSSING));
        /// interval at which a relay polls for events: each waits for a random time up to this long
        RELAY = axis("relay", duration(Duration::ZERO, MINUTE), "0s")
            .only(across(|name| name == Scheme::Outbox.name()).or(&HANDOVER, Switch(true)));
        /// share of deliveries, confirms and cancels that fail, and are tried again after `retry`
        FAILURES = axis("failures", SHARE, "0.0").given()
            .only(across(|name| Scheme::named(name).is_some_and(|scheme| scheme.has_messages() || scheme == Scheme::Tcc)));
        /// attempts until a notification is given up, or a confirm or cancel needs manual repair
        TRIES = axis("tries", count(1, 1000), "5").only(across(|name| is_among(name, &[Scheme::Tcc, Scheme::Notify])));
        /// interval at which receivers fetch the notifications that were given up; with 0s these are lost
        RECONCILE = axis("reconcile", duration(Duration::ZERO, MINUTE), "0s").only(across(|name| name == Scheme::Notify.name()));
    }
}

const WITH_BANK: Condition = when(&MACHINE, Name(MachineName::Bank.name()));
const WITH_CROSSING: Condition = when(&CROSS, AboveZero);
const WITH_RECOVERY: Condition = when(&SCHEME, Names(|name| name != Scheme::None.name()));
const WITH_RETRIES: Condition = when(&SCHEME, Names(|name| !is_among(name, &[Scheme::None, Scheme::Saga])));
const WITH_ROLLBACKS: Condition = when(&WORK, Name(Work::Before.name()))
    .or(&SCHEME, Names(|name| !is_among(name, &[Scheme::None, Scheme::TwoPhase, Scheme::Implicit])));
const WITH_SAGAS: Condition = when(&SCHEME, Name(Scheme::Saga.name()));
const WITH_RECORD: Condition =
    when(&SCHEME, Names(|name| is_among(name, &[Scheme::TwoPhase, Scheme::Tcc, Scheme::Saga])));
const WITH_DECIDER: Condition = when(&SCHEME, Names(|name| is_among(name, &[Scheme::TwoPhase, Scheme::Tcc])))
    .or(&HANDOVER, Switch(false))
    .within(&WITH_RECORD);
const WITH_TWO_PHASES: Condition = when(&SCHEME, Name(Scheme::TwoPhase.name()));

/// Returns the condition that transfers cross participants, by one of these schemes.
const fn across(schemes: fn(&str) -> bool) -> Condition {
    when(&SCHEME, Names(schemes)).within(&WITH_CROSSING)
}

fn is_among(name: &str, schemes: &[Scheme]) -> bool {
    schemes.iter().any(|scheme| scheme.name() == name)
}
