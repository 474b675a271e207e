//! Commands to a participant, and its replies.

use std::fmt;

/// A participant, by the number of its consensus group; below [`Members::MAX`].
pub type Participant = u16;

/// The identity of a transaction. Each attempt of a user is a transaction of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct TxnId {
    /// The client that began it. A client that has lost its memory continues as another owner.
    pub owner: u32,
    /// The number among its owner's transactions.
    pub number: u64,
}

/// A command about one transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Call {
    /// The transaction.
    pub txn: TxnId,
    /// The number below which all transactions of the same owner are settled, so that participants may forget them. Only the
    /// owner knows it; others send 0.
    pub settled: u64,
    /// The command.
    pub command: Command,
}

/// A command to a participant. Repeating one changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Asks whether the work could be done now, without lock or record: `CanCommit` of three-phase commit.
    Ask(Part),
    /// Works and commits at once.
    Apply(Part),
    /// Locks and works: from `xa_start` to `xa_end`.
    Work(Part, Scope),
    /// Locks, works and prepares.
    WorkAndPrepare(Part, Scope),
    /// Prepares a branch that has worked: `xa_prepare`.
    Prepare,
    /// Commits the only branch, which has worked: `xa_commit` with `TMONEPHASE`.
    CommitOnePhase,
    /// Records a decision, unless there is one.
    Decide(Outcome),
    /// Commits or aborts the branch, and releases its locks.
    Finish(Outcome),
    /// Asks for the branch's state, and aborts it unless it has prepared.
    Bar,
    /// Reserves the debits and prepares, without locks. Only a commit changes balances.
    Try(Part, Scope),
    /// Writes a row, unless it was closed. With a side, also applies that part, whose refusal writes no row.
    Open(Row, Option<Side>),
    /// Records the state of a saga, or an event at the broker. Only its cost matters.
    Mark,
    /// Compensates a part if it was applied, and keeps it from being applied later.
    Undo(Part),
    /// Ends the row, and records the outcome unless there is a decision.
    Close(Outcome),
}

/// A participant's reply. Sums are over the balances that the branch found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reply {
    /// The work could be done now.
    Able,
    /// The branch holds its locks and found this sum.
    Worked(i64),
    /// The branch found this sum and votes yes: it can no longer abort by itself.
    Prepared(i64),
    /// The branch found this sum, changed nothing and has left: `XA_RDONLY`.
    ReadOnly(i64),
    /// The branch found this sum and has committed in one phase.
    Applied(i64),
    /// The branch votes no.
    Refused(Reason),
    /// The recorded decision.
    Decided(Outcome),
    /// The branch is over.
    Finished(Outcome),
    /// The owner has settled the transaction at all participants.
    Forgotten,
    /// The row was written; `false` if by an earlier call.
    Opened(bool),
    /// The mark is recorded.
    Marked,
    /// The part is not in effect; `true` if this call has compensated it.
    Undone(bool),
    /// The row is gone; `true` if this call has ended it.
    Closed(bool),
}

/// The end of a transaction or of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Outcome {
    /// The work stays.
    Commit,
    /// The work is undone.
    Abort,
}

/// The answer to the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Verdict {
    /// The transaction has committed.
    Committed,
    /// The transaction has aborted.
    Aborted(Reason),
}

/// The reason for an abort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reason {
    /// Another transaction holds an account.
    Conflict,
    /// An account would be overdrawn.
    Funds,
    /// Recovery aborted the transaction first.
    Barred,
    /// A vote did not come in time.
    Timeout,
    /// The application rolled back.
    Rollback,
}

/// The facts that each branch stores for recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Scope {
    /// All participants of the transaction.
    pub members: Members,
    /// The participant that stores the decision record, if the scheme has one.
    pub decider: Participant,
    /// The start by the coordinator's clock. It only determines when recovery begins.
    pub began_ns: u64,
}

/// The record of an unfinished script, with all that its replay needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Row {
    /// All participants. The payer's step is the first, and the payees follow in ascending order.
    pub members: Members,
    /// The participant that is debited.
    pub payer: Participant,
    /// The payer's part.
    pub debit: Access,
    /// The part of each payee.
    pub credit: Access,
    /// The start by the coordinator's clock. It only determines when recovery begins.
    pub began_ns: u64,
}

/// The debit or the credit of a [`Row`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Side {
    /// The payer's part.
    Debit,
    /// A payee's part.
    Credit,
}

/// The work of one branch: one or two accesses, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Part(pub Access, pub Option<Access>);

/// An access to an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Access {
    /// The account's number at its participant.
    pub account: u32,
    /// The amount to add; 0 to read.
    pub change: i32,
}

/// A set of participants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Members(u64);

impl Row {
    /// Returns the row with these fields.
    #[inline]
    pub const fn new(members: Members, payer: Participant, debit: Access, credit: Access, began_ns: u64) -> Self {
        Self { members, payer, debit, credit, began_ns }
    }

    /// The part of one side.
    #[inline]
    pub const fn part(self, side: Side) -> Part {
        match side {
            Side::Debit => Part(self.debit, None),
            Side::Credit => Part(self.credit, None),
        }
    }
}

impl Part {
    /// Returns a part with one access.
    #[inline]
    pub const fn one(account: u32, change: i32) -> Self {
        Self(Access { account, change }, None)
    }

    /// Sets the second access.
    #[must_use]
    #[inline]
    pub const fn and(self, account: u32, change: i32) -> Self {
        Self(self.0, Some(Access { account, change }))
    }

    /// The accesses, in order.
    #[inline]
    pub fn accesses(self) -> impl Iterator<Item = Access> {
        std::iter::once(self.0).chain(self.1)
    }

    /// Returns whether the part changes nothing, so that shared locks suffice.
    #[inline]
    pub fn is_read_only(self) -> bool {
        self.0.change == 0 && self.1.is_none_or(|second| second.change == 0)
    }
}

impl Members {
    /// The most participants of a cluster.
    pub const MAX: Participant = 64;
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// Returns the set that has participant `n` if bit `n` is set.
    #[inline]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// A number whose bit `n` is set if the set has participant `n`.
    #[inline]
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// Adds a participant.
    #[must_use]
    #[inline]
    pub const fn with(self, participant: Participant) -> Self {
        Self(self.0 | 1 << participant)
    }

    /// Removes a participant.
    #[must_use]
    #[inline]
    pub const fn without(self, participant: Participant) -> Self {
        Self(self.0 & !(1 << participant))
    }

    /// Removes the participants of another set.
    pub(super) const fn minus(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    /// Returns whether the set has this participant.
    #[inline]
    pub const fn contains(self, participant: Participant) -> bool {
        self.0 >> participant & 1 == 1
    }

    /// The participants, in ascending order.
    pub fn iter(mut self) -> impl Iterator<Item = Participant> {
        std::iter::from_fn(move || {
            let lowest = (self != Self::NONE).then_some(self.0.trailing_zeros() as Participant)?;
            self = self.without(lowest);
            Some(lowest)
        })
    }
}

impl Verdict {
    /// The outcome that the user is told.
    pub const fn outcome(self) -> Outcome {
        match self {
            Self::Committed => Outcome::Commit,
            Self::Aborted(_) => Outcome::Abort,
        }
    }
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "transaction {} of owner {}", self.number, self.owner)
    }
}
