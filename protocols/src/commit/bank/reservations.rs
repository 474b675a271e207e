//! The branches of TCC. A try reserves its debits, and others may use the rest of each account (O'Neil, *The Escrow
//! Transactional Method*, TODS 1986).
//!
//! The exhaustive search covers TCC's known pitfalls: a cancel without a try (an empty rollback), a try that arrives
//! after its cancel, and a duplicate confirm.

use super::{ABORTED, Bank, COMMITTED};
use crate::commit::message::{Access, Outcome, Part, Reply, Scope, TxnId};
use crate::commit::table::Table;
use crate::mutant::Mutant;

/// The branches that were tried, and are neither confirmed nor cancelled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Reservations {
    branches: Table<TxnId, (Part, Scope)>,
    /// The sum of their debits, by account.
    amounts: Table<u32, i64>,
}

impl Bank {
    /// The money that open branches of TCC have reserved.
    pub fn reserved(&self) -> i64 {
        self.reservations.amounts.sorted().map(|(_, amount)| amount).sum()
    }

    pub(super) fn reserve(&mut self, txn: TxnId, part: Part, scope: Scope) -> Reply {
        if let Some(vote) = self.tried(txn) {
            return vote;
        }
        if let Some(reason) = self.obstacle(part) {
            if self.mutant.is(Mutant::T10) {
                self.reservations.add(part, 1);
            }
            return self.refuse(txn, reason);
        }
        self.reservations.add(part, 1);
        self.reservations.branches.insert(txn, (part, scope));
        self.vote(part)
    }

    /// Returns the vote of a branch that was tried and is still open.
    pub(super) fn tried(&self, txn: TxnId) -> Option<Reply> {
        self.reservations.branches.get(txn).map(|&(part, _)| self.vote(part))
    }

    /// Confirms or cancels a try. A branch that was never tried can only abort: an empty rollback.
    pub(super) fn finish_try(&mut self, txn: TxnId, outcome: Outcome) -> Reply {
        let Some((part, scope)) = self.reservations.branches.remove(txn) else {
            return if self.mutant.is(Mutant::T7) { Reply::Able } else { self.end(txn, ABORTED) };
        };
        self.reservations.add(part, -1);
        if outcome == Outcome::Abort {
            return self.end(txn, ABORTED);
        }
        self.change(part);
        if self.mutant.is(Mutant::T9) {
            self.reservations.branches.insert(txn, (part, scope));
            return COMMITTED;
        }
        self.end(txn, COMMITTED)
    }

    fn vote(&self, part: Part) -> Reply {
        Reply::Prepared(part.accesses().map(|access| self.balance(access.account)).sum())
    }
}

impl Reservations {
    /// The reserved amount of an account.
    #[inline]
    pub(super) fn of(&self, account: u32) -> i64 {
        self.amounts.get(account).copied().unwrap_or_default()
    }

    pub(super) fn undecided(&self) -> impl Iterator<Item = (TxnId, Scope)> {
        self.branches.sorted().map(|(txn, &(_, scope))| (txn, scope))
    }

    /// Reserves the debits of a part, or releases them if `sign` is -1.
    fn add(&mut self, part: Part, sign: i64) {
        for Access { account, change } in part.accesses().filter(|access| access.change < 0) {
            let amount = self.amounts.remove(account).unwrap_or_default() - sign * i64::from(change);
            if amount != 0 {
                self.amounts.insert(account, amount);
            }
        }
    }
}
