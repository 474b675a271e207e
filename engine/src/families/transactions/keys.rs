//! Keys of `[transactions]`.

use std::time::Duration;

use quorumbench_protocols::commit::{Decider, Members, Scheme, Termination, Work};

use crate::spec::condition::Allows::{AboveZero, Name, Names};
use crate::spec::condition::{Condition, when};
use crate::spec::key::{Key, MINUTE, axis, count, duration, table};
use crate::spec::keys::MACHINE;
use crate::spec::{Applies, Kind, MachineName};

const SHARE: Kind = Kind::Number { min: 0.0, max: 1.0 };

table! {
    Key::of_family;
    "transactions" {
        /// the scheme of atomic commit
        SCHEME = axis("scheme", Kind::Choice(Scheme::CHOICES), "2pc").only(WITH_BANK) => transactions.rules.scheme;
        /// the participant that stores the decision record
        DECIDE = axis("decide", Kind::Choice(Decider::CHOICES), "central")
            .only(WITH_TWO_PHASES) => transactions.rules.decider;
        /// the moment at which a branch does its work
        WORK = axis("work", Kind::Choice(Work::CHOICES), "prepare").only(WITH_TWO_PHASES) => transactions.rules.work;
        /// the recovery of three-phase commit
        TERMINATION = axis("termination", Kind::Choice(Termination::CHOICES), "together")
            .when(&SCHEME, Name(Scheme::ThreePhase.name()))
            .released_as(Applies::ThreePhase) => transactions.rules.termination;
        /// share of transfers over several participants; the others stay within one
        CROSS = axis("cross", SHARE, "1.0").only(WITH_BANK) => transactions.cross;
        /// participants of such a transfer: one pays the others
        PARTICIPANTS = axis("participants", count(2, Members::MAX as u64), "2")
            .when(&CROSS, AboveZero)
            .released_as(Applies::Crossing) => transactions.participants;
        /// accounts over all groups, drawn uniformly; rounded down to an even number in each group
        ACCOUNTS = axis("accounts", count(2, 1_000_000_000), "1_000_000").only(WITH_BANK) => transactions.accounts;
        /// share of transactions that read a customer's accounts in all groups, and check their sum
        AUDITS = axis("audits", SHARE, "0.0").only(WITH_BANK) => transactions.audits;
        /// share of transactions that the application rolls back after its work
        ROLLBACK = axis("rollback", SHARE, "0.0").when(&WORK, Name(Work::Before.name()))
            .released_as(Applies::Xa) => transactions.rollback;
        /// time from its start after which a coordinator stops waiting for votes
        VOTE_TIMEOUT = axis("vote_timeout", duration(Duration::from_millis(1), MINUTE), "250ms")
            .when(&SCHEME, Names(|name| [Scheme::TwoPhase.name(), Scheme::ThreePhase.name()].contains(&name)))
            .released_as(Applies::TimedVotes) => transactions.vote_timeout;
        /// age at which any client completes an undecided transaction; clients look four times as often
        RECHECK = axis("recheck", duration(Duration::from_millis(1), MINUTE), "500ms")
            .only(WITH_LOCKS) => transactions.recheck;
        /// mean pause of a user after a refusal; it doubles with each further one, five times at most
        RETRY = axis("retry", duration(Duration::from_micros(1), MINUTE), "1ms")
            .only(WITH_LOCKS) => transactions.retry;
    }
}

const WITH_BANK: Condition = when(&MACHINE, Name(MachineName::Bank.name())).released_as(Applies::Bank);
const WITH_LOCKS: Condition = when(&SCHEME, Names(|name| name != Scheme::None.name())).released_as(Applies::Locks);
const WITH_TWO_PHASES: Condition = when(&SCHEME, Name(Scheme::TwoPhase.name())).released_as(Applies::TwoPhase);
