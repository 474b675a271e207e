//! Keys of `[transactions]`.

use std::time::Duration;

use quorumbench_protocols::commit::{Decider, Members, Scheme, Termination, Work};

use super::super::applies::Applies;
use super::super::value::Kind;
use super::{Key, MINUTE, count, duration, key};

const SHARE: Kind = Kind::Number { min: 0.0, max: 1.0 };

table! {
    "transactions" {
        SCHEME = key("scheme", Kind::Choice(Scheme::CHOICES), "2pc",
            "the scheme of atomic commit",
            |to, value| to.point.transactions.rules.scheme = value.choice(Scheme::named)).axis().when(Applies::Bank);
        DECIDE = key("decide", Kind::Choice(Decider::CHOICES), "central",
            "the participant that stores the decision record",
            |to, value| to.point.transactions.rules.decider = value.choice(Decider::named))
            .axis().when(Applies::TwoPhase);
        WORK = key("work", Kind::Choice(Work::CHOICES), "prepare",
            "the moment at which a branch does its work",
            |to, value| to.point.transactions.rules.work = value.choice(Work::named)).axis().when(Applies::TwoPhase);
        TERMINATION = key("termination", Kind::Choice(Termination::CHOICES), "together",
            "the recovery of three-phase commit",
            |to, value| to.point.transactions.rules.termination = value.choice(Termination::named))
            .axis().when(Applies::ThreePhase);
        CROSS = key("cross", SHARE, "1.0",
            "share of transfers over several participants; the others stay within one",
            |to, value| to.point.transactions.cross = value.number()).axis().when(Applies::Bank);
        PARTICIPANTS = key("participants", count(2, Members::MAX as u64), "2",
            "participants of such a transfer: one pays the others",
            |to, value| to.point.transactions.participants = value.count() as u16).axis().when(Applies::Bank);
        ACCOUNTS = key("accounts", count(2, 1_000_000_000), "1_000_000",
            "accounts over all groups, drawn uniformly; rounded down to an even number in each group",
            |to, value| to.point.transactions.accounts = value.count() as u32).axis().when(Applies::Bank);
        AUDITS = key("audits", SHARE, "0.0",
            "share of transactions that read a customer's accounts in all groups, and check their sum",
            |to, value| to.point.transactions.audits = value.number()).axis().when(Applies::Bank);
        ROLLBACK = key("rollback", SHARE, "0.0",
            "share of transactions that the application rolls back after its work",
            |to, value| to.point.transactions.rollback = value.number()).axis().when(Applies::Xa);
        VOTE_TIMEOUT = key("vote_timeout", duration(Duration::from_millis(1), MINUTE), "250ms",
            "time from its start after which a coordinator stops waiting for votes",
            |to, value| to.point.transactions.vote_timeout = value.duration()).axis().when(Applies::TimedVotes);
        RECHECK = key("recheck", duration(Duration::from_millis(1), MINUTE), "500ms",
            "age at which any client completes an undecided transaction; clients look four times as often",
            |to, value| to.point.transactions.recheck = value.duration()).axis().when(Applies::Locks);
        RETRY = key("retry", duration(Duration::from_micros(1), MINUTE), "1ms",
            "mean pause of a user after a refusal; it doubles with each further one, five times at most",
            |to, value| to.point.transactions.retry = value.duration()).axis().when(Applies::Locks);
    }
}
