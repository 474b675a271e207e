//! A participant: accounts, their locks, and the table of branches.
//!
//! Locks are held until a branch ends (strict two-phase locking: Bernstein, Hadzilacos & Goodman, *Concurrency Control and
//! Recovery in Database Systems*, 1987, section 3.5), and never waited for: a conflict is a refusal. Waiting would stall the
//! log, and cause deadlocks that no single participant can see.

use std::collections::BTreeMap;

use super::balances::{Balances, OPENING_BALANCE};
use super::message::{Access, Call, Command, Outcome, Part, Reason, Reply, Row, Scope, TxnId};
use super::table::Table;
use crate::mutant::{Mutant, Switch};

mod reservations;
mod rows;

use reservations::Reservations;

/// The state of one participant. The same calls in the same order give the same replies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Bank {
    /// Balances, with the work of open branches.
    balances: Balances,
    locks: Table<u32, Lock>,
    open: Table<TxnId, Branch>,
    owners: BTreeMap<u32, Owner>,
    #[cfg_attr(feature = "serde", serde(default))]
    reservations: Reservations,
    /// Rows are apart from branches, because a broker may take part in its own transactions.
    #[cfg_attr(feature = "serde", serde(default))]
    rows: Table<TxnId, Row>,
    #[cfg_attr(feature = "serde", serde(skip))]
    mutant: Switch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Lock {
    is_shared: bool,
    holders: u32,
}

/// A branch that holds its locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Branch {
    part: Part,
    scope: Scope,
    /// The balance before each access, to undo it.
    before: [i64; 2],
    is_prepared: bool,
}

/// The records of one owner's transactions, by number, until the owner has settled them.
///
/// While one transaction cannot settle, the outcomes of all later ones of that owner are kept too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Owner {
    settled: u64,
    /// The last state of each branch that is over. It keeps a late command from opening the branch again.
    tombstones: Table<u64, Reply>,
    decisions: Table<u64, Outcome>,
}

const ABORTED: Reply = Reply::Finished(Outcome::Abort);
const COMMITTED: Reply = Reply::Finished(Outcome::Commit);

impl Bank {
    /// The balance with which every account begins.
    pub const OPENING_BALANCE: i64 = OPENING_BALANCE;

    /// Plants a bug.
    #[must_use]
    pub fn with_mutant(self, mutant: Switch) -> Self {
        Self { mutant, ..self }
    }

    /// Carries out a call.
    pub fn apply(&mut self, &Call { txn, settled, command }: &Call) -> Reply {
        let owner = self.owners.entry(txn.owner).or_default();
        owner.forget_below(settled);
        if txn.number < owner.settled {
            return Reply::Forgotten;
        }
        let tombstone = owner.tombstones.get(txn.number).copied();
        match (command, tombstone) {
            (Command::Ask(part), _) => self.ask(part),
            (Command::Decide(Outcome::Abort), _) if self.mutant.is(Mutant::T1) => {
                Reply::Decided(owner.decisions.get(txn.number).copied().unwrap_or(Outcome::Abort))
            }
            // The first decision wins, so a missing record is never taken for an abort while the commit is on its way.
            (Command::Decide(wish), _) => Reply::Decided(*owner.decisions.entry(txn.number).or_insert(wish)),
            (Command::Open(row, side), _) => self.open_row(txn, row, side, tombstone),
            (Command::Mark, _) => Reply::Marked,
            (Command::Undo(part), _) => self.undo(txn, part, tombstone),
            (Command::Close(outcome), _) => {
                if tombstone != Some(COMMITTED) || self.mutant.is(Mutant::T16) {
                    owner.decisions.entry(txn.number).or_insert(outcome);
                }
                Reply::Closed(self.rows.remove(txn).is_some())
            }
            (Command::Try(part, scope), Some(ABORTED)) if self.mutant.is(Mutant::T8) => self.reserve(txn, part, scope),
            (Command::Bar, None) if self.mutant.is(Mutant::T15) => ABORTED,
            (Command::Finish(Outcome::Abort), Some(ABORTED)) if self.mutant.is(Mutant::T4) => {
                let current = self.undecided().map(|(open, _)| open).find(|open| open.owner == txn.owner);
                self.finish(current.unwrap_or(txn), Outcome::Abort)
            }
            (Command::WorkAndPrepare(part, scope), Some(COMMITTED)) if self.mutant.is(Mutant::T6) => {
                self.work(txn, part, scope, true)
            }
            (Command::Finish(_) | Command::Bar, Some(ABORTED)) => ABORTED,
            (_, Some(last)) => repeated(last),
            (Command::Try(part, scope), None) => self.reserve(txn, part, scope),
            (Command::Apply(part), None) => self.apply_at_once(txn, part),
            (Command::WorkAndPrepare(part, scope), None) if self.mutant.is(Mutant::T17) => {
                self.work(txn, part, scope, false);
                self.prepare(txn)
            }
            (Command::Work(part, scope), None) => self.work(txn, part, scope, false),
            (Command::WorkAndPrepare(part, scope), None) => self.work(txn, part, scope, true),
            (Command::Prepare, None) => self.prepare(txn),
            (Command::CommitOnePhase, None) => self.commit_one_phase(txn),
            (Command::Finish(outcome), None) => self.finish(txn, outcome),
            (Command::Bar, None) => match self.open.get(txn) {
                Some(branch) if branch.is_prepared => branch.state(),
                _ => self.tried(txn).unwrap_or_else(|| self.finish(txn, Outcome::Abort)),
            },
        }
    }

    /// Answers [`Command::Ask`], which changes nothing and so needs no log.
    pub fn ask(&self, part: Part) -> Reply {
        self.obstacle(part).map_or(Reply::Able, Reply::Refused)
    }

    /// The transactions with an open branch here: `xa_recover`.
    pub fn undecided(&self) -> impl Iterator<Item = (TxnId, Scope)> {
        self.open.sorted().map(|(txn, branch)| (txn, branch.scope)).chain(self.reservations.undecided())
    }

    /// The balance of an account, with the work of open branches.
    #[inline]
    pub fn balance(&self, account: u32) -> i64 {
        self.balances.get(account)
    }

    /// The money in all accounts, less their opening balances.
    pub fn surplus(&self) -> i64 {
        self.balances.changed().into_iter().map(|(_, balance)| balance - Self::OPENING_BALANCE).sum()
    }

    /// The number of tombstones and decision records.
    pub fn records(&self) -> usize {
        self.owners.values().map(|owner| owner.tombstones.len() + owner.decisions.len()).sum()
    }

    /// The accounts whose balance is not the opening one, in ascending order.
    pub(super) fn changed(&self) -> Vec<(u32, i64)> {
        self.balances.changed()
    }

    fn apply_at_once(&mut self, txn: TxnId, part: Part) -> Reply {
        if let Some(reason) = self.obstacle(part) {
            return self.refuse(txn, reason);
        }
        self.end(txn, COMMITTED);
        Reply::Applied(self.change(part).iter().sum())
    }

    fn work(&mut self, txn: TxnId, part: Part, scope: Scope, is_prepared: bool) -> Reply {
        if let Some(branch) = self.open.get(txn) {
            return branch.state();
        }
        if let Some(reason) = self.obstacle(part) {
            return self.refuse(txn, reason);
        }
        for access in part.accesses() {
            self.locks.entry(access.account).or_insert(Lock { is_shared: part.is_read_only(), holders: 0 }).holders +=
                1;
        }
        let branch = Branch { part, scope, before: self.change(part), is_prepared };
        self.open.insert(txn, branch);
        branch.state()
    }

    /// Prepares a branch. One that only read leaves at once, which is safe because all branches have their locks by now (XA,
    /// section 2.3.2).
    fn prepare(&mut self, txn: TxnId) -> Reply {
        let Some(branch) = self.open.get_mut(txn) else { return self.refuse(txn, Reason::Barred) };
        if branch.part.is_read_only() {
            let left = Reply::ReadOnly(branch.sum());
            self.release(txn);
            return self.end(txn, left);
        }
        branch.is_prepared = true;
        branch.state()
    }

    fn commit_one_phase(&mut self, txn: TxnId) -> Reply {
        let Some(branch) = self.release(txn) else { return self.refuse(txn, Reason::Barred) };
        self.end(txn, COMMITTED);
        Reply::Applied(branch.sum())
    }

    /// Ends a branch.
    fn finish(&mut self, txn: TxnId, outcome: Outcome) -> Reply {
        let Some(branch) = self.release(txn) else { return self.finish_try(txn, outcome) };
        if outcome == Outcome::Abort {
            let mut undo = [(branch.part.1, branch.before[1]), (Some(branch.part.0), branch.before[0])];
            if self.mutant.is(Mutant::T11) {
                undo.reverse();
            }
            for (access, before) in undo {
                access.into_iter().for_each(|access| self.balances.set(access.account, before));
            }
        }
        self.end(txn, Reply::Finished(outcome))
    }

    fn obstacle(&self, part: Part) -> Option<Reason> {
        let Part(first, second) = part;
        if self.conflicts(first, part) || second.is_some_and(|second| self.conflicts(second, part)) {
            return Some(Reason::Conflict);
        }
        let overdraws =
            self.overdraws(first, second) || second.is_some_and(|second| self.overdraws(second, Some(first)));
        overdraws.then_some(Reason::Funds)
    }

    #[inline]
    fn conflicts(&self, access: Access, part: Part) -> bool {
        self.locks.get(access.account).is_some_and(|lock| !(lock.is_shared && part.is_read_only()))
    }

    /// Returns whether an access takes more than its account has free after the part's `other` access.
    #[inline]
    fn overdraws(&self, Access { account, change }: Access, other: Option<Access>) -> bool {
        let other_change = other.filter(|other| other.account == account).map_or(0, |other| other.change);
        change < 0
            && self.balance(account) - self.reservations.of(account) + i64::from(change) + i64::from(other_change) < 0
    }

    /// Applies a part, and returns the balance before each access.
    fn change(&mut self, part: Part) -> [i64; 2] {
        let mut add = |Access { account, change }| self.balances.add(account, change.into());
        [add(part.0), part.1.map_or(0, add)]
    }

    /// Removes an open branch and its locks.
    fn release(&mut self, txn: TxnId) -> Option<Branch> {
        let branch = self.open.remove(txn)?;
        for Access { account, .. } in branch.part.accesses() {
            if let Some(lock) = self.locks.remove(account).filter(|lock| lock.holders > 1) {
                self.locks.insert(account, Lock { holders: lock.holders - 1, ..lock });
            }
        }
        Some(branch)
    }

    fn refuse(&mut self, txn: TxnId, reason: Reason) -> Reply {
        self.end(txn, ABORTED);
        Reply::Refused(reason)
    }

    /// Leaves a tombstone, and returns it.
    fn end(&mut self, txn: TxnId, last: Reply) -> Reply {
        self.owners.entry(txn.owner).or_default().tombstones.insert(txn.number, last);
        last
    }
}

/// Returns the reply to work that comes after the end of its branch.
fn repeated(tombstone: Reply) -> Reply {
    if tombstone == ABORTED { Reply::Refused(Reason::Barred) } else { tombstone }
}

impl Branch {
    fn sum(&self) -> i64 {
        self.before.iter().sum()
    }

    fn state(&self) -> Reply {
        if self.is_prepared { Reply::Prepared(self.sum()) } else { Reply::Worked(self.sum()) }
    }
}

impl Owner {
    fn forget_below(&mut self, settled: u64) {
        if settled > self.settled {
            self.tombstones.remove_range(self.settled..settled);
            self.decisions.remove_range(self.settled..settled);
            self.settled = settled;
        }
    }
}
