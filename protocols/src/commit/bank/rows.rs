//! The rows and compensations of scripts.

use super::{ABORTED, Bank, COMMITTED, repeated};
use crate::commit::message::{Access, Part, Reply, Row, Side, TxnId};
use crate::mutant::Mutant;

impl Bank {
    /// The scripts that have a row here, and so are unfinished.
    pub fn rows(&self) -> impl Iterator<Item = (TxnId, Row)> {
        let is_hidden = |txn: TxnId| {
            self.mutant.is(Mutant::T14)
                || self.mutant.is(Mutant::T16)
                    && self.owners[&txn.owner].decisions.sorted().any(|(closed, _)| closed > txn.number)
        };
        self.rows.sorted().filter(move |&(txn, _)| !is_hidden(txn)).map(|(txn, &row)| (txn, row))
    }

    /// Writes a row in one local transaction with its part. A closed row cannot come back: a committed step shows that it was
    /// written before, and otherwise its end has left a decision. An abort shows nothing, because it can precede the row.
    pub(super) fn open_row(&mut self, txn: TxnId, row: Row, side: Option<Side>, tombstone: Option<Reply>) -> Reply {
        let step = side.map(|side| tombstone.map_or_else(|| self.apply_at_once(txn, row.part(side)), repeated));
        let is_over = tombstone == Some(COMMITTED)
            || matches!(step, Some(Reply::Refused(_)))
            || self.owners[&txn.owner].decisions.get(txn.number).is_some();
        let is_new = !is_over && self.rows.insert(txn, row).is_none();
        step.unwrap_or(Reply::Opened(is_new))
    }

    /// Adds the inverse of a part, because others may have changed its accounts since.
    pub(super) fn undo(&mut self, txn: TxnId, part: Part, tombstone: Option<Reply>) -> Reply {
        let was_applied = tombstone == Some(COMMITTED);
        for Access { account, change } in part.accesses().filter(|_| was_applied) {
            self.balances.add(account, -i64::from(change));
        }
        self.end(txn, ABORTED);
        Reply::Undone(was_applied)
    }
}
