//! Checks of atomic commit, from the calls and replies in the participants' logs and the answers to users.
//!
//! AC1 to AC5 are those of Bernstein, Hadzilacos & Goodman, *Concurrency Control and Recovery in Database Systems*, 1987,
//! section 7.3.

use std::collections::BTreeMap;
use std::fmt;

use super::bank::Bank;
use super::message::{Call, Command, Members, Outcome, Part, Participant, Reason, Reply, TxnId, Verdict};
use super::precedence::{Precedence, Span};
use crate::names;

names! {
    /// A property of transactions.
    Property {
        Agreement = "AC1": "all participants that decide reach the same decision",
        Stability = "AC2": "no participant reverses its decision",
        Validity = "AC3": "a transaction commits only if all participants voted yes",
        NonTriviality = "AC4": "a transaction commits if all voted yes and nothing failed",
        Termination = "AC5": "every participant decides in the end",
        ReportedOutcome = "reported outcome": "the user is told the final outcome",
        Serializability = "strict serializability": "one order that respects real time explains all balances seen",
        Conservation = "conservation of money": "balances and amounts in transit add up to the opening total",
    }
}

/// A violated property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The property.
    pub property: Property,
    /// A transaction that shows it, if a single one does.
    pub txn: Option<TxnId>,
}

/// The observations of a run. Calls of one participant must be added in the order of its log; any other order is free.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct History {
    transactions: BTreeMap<TxnId, Transaction>,
    /// The work at each participant, in the order of its log.
    work: BTreeMap<Participant, Vec<Worked>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Transaction {
    members: Members,
    worked: Members,
    voted_yes: Members,
    committed: Members,
    aborted: Members,
    open: Members,
    /// From the first call that worked to the last reply to one. The user's own span contains it.
    span: Span,
    verdict: Option<Verdict>,
    is_reversed: bool,
    is_recovered: bool,
    is_settled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Worked {
    txn: TxnId,
    part: Part,
    sum: i64,
}

/// An account while committed work is replayed.
#[derive(Default)]
struct Account {
    surplus: i64,
    writer: Option<usize>,
    /// Readers since the last writer.
    readers: Vec<usize>,
}

impl History {
    /// Adds a call that a participant carried out.
    pub fn on_call(&mut self, at: Participant, call: &Call, reply: Reply, span: Span) {
        let txn = self.transactions.entry(call.txn).or_insert(Transaction::UNSEEN);
        txn.is_recovered |= matches!(call.command, Command::Bar | Command::Decide(Outcome::Abort));
        let work = match call.command {
            Command::Ask(_) | Command::Decide(_) => return,
            Command::Apply(part) => Some((part, txn.members.with(at))),
            Command::Work(part, scope) | Command::WorkAndPrepare(part, scope) => Some((part, scope.members)),
            Command::Prepare | Command::CommitOnePhase | Command::Finish(_) | Command::Bar => None,
        };
        txn.on_reply(at, reply);
        if let Some((part, members)) = work
            && let Reply::Worked(sum) | Reply::Prepared(sum) | Reply::ReadOnly(sum) | Reply::Applied(sum) = reply
            && !txn.worked.contains(at)
        {
            txn.members = members;
            txn.worked = txn.worked.with(at);
            txn.span.from_ns = txn.span.from_ns.min(span.from_ns);
            txn.span.until_ns = txn.span.until_ns.max(span.until_ns);
            self.work.entry(at).or_default().push(Worked { txn: call.txn, part, sum });
        }
    }

    /// Adds the answer that a user got.
    pub fn on_verdict(&mut self, txn: TxnId, verdict: Verdict) {
        self.transactions.entry(txn).or_insert(Transaction::UNSEEN).verdict = Some(verdict);
    }

    /// Notes that a coordinator has stopped working on a transaction, which it takes for settled.
    pub fn on_settled(&mut self, txn: TxnId) {
        self.transactions.entry(txn).or_insert(Transaction::UNSEEN).is_settled = true;
    }

    /// Checks all properties; AC5 only for transactions that a coordinator took for settled. `surplus` is the sum of
    /// [`Bank::surplus`] over all participants.
    pub fn check(&self, surplus: i64) -> Result<(), Violation> {
        for (&id, txn) in &self.transactions {
            if let Some(property) = txn.violated() {
                return Err(Violation { property, txn: Some(id) });
            }
        }
        if let Some(txn) = self.unserializable() {
            return Err(Violation { property: Property::Serializability, txn: Some(txn) });
        }
        if surplus != self.in_transit() {
            return Err(Violation { property: Property::Conservation, txn: None });
        }
        Ok(())
    }

    /// Checks AC5 for all transactions. It holds once every fault is over and recovery has had its time.
    pub fn check_termination(&self) -> Result<(), Violation> {
        let open = self.transactions.iter().find(|(_, txn)| txn.open != Members::NONE);
        open.map_or(Ok(()), |(&txn, _)| Err(Violation { property: Property::Termination, txn: Some(txn) }))
    }

    /// Replays the committed work alone. Returns a transaction that saw other balances, or that no order has a place for.
    fn unserializable(&self) -> Option<TxnId> {
        let committed = self.transactions.iter().filter(|(_, txn)| txn.has_committed());
        let (ids, spans): (Vec<TxnId>, Vec<Span>) = committed.map(|(&id, txn)| (id, txn.span)).unzip();
        let mut precedence = Precedence::of_real_time(&spans);
        for log in self.work.values() {
            let mut accounts: BTreeMap<u32, Account> = BTreeMap::new();
            for worked in log {
                let Ok(index) = ids.binary_search(&worked.txn) else { continue };
                let mut sum = 0;
                for access in worked.part.accesses() {
                    let account = accounts.entry(access.account).or_default();
                    sum += Bank::OPENING_BALANCE + account.surplus;
                    account.access(index, access.change, &mut precedence);
                }
                if sum != worked.sum {
                    return Some(worked.txn);
                }
            }
        }
        precedence.unordered().map(|index| ids[index])
    }

    /// The sum of the changes in effect of transactions that have an open branch.
    fn in_transit(&self) -> i64 {
        let all = self.work.iter().flat_map(|(&at, log)| log.iter().map(move |worked| (at, worked)));
        let in_effect = all.filter(|(at, worked)| {
            let txn = &self.transactions[&worked.txn];
            txn.open != Members::NONE && !txn.aborted.contains(*at)
        });
        in_effect.flat_map(|(_, worked)| worked.part.accesses()).map(|access| i64::from(access.change)).sum()
    }
}

impl Transaction {
    const UNSEEN: Self = Self {
        members: Members::NONE,
        worked: Members::NONE,
        voted_yes: Members::NONE,
        committed: Members::NONE,
        aborted: Members::NONE,
        open: Members::NONE,
        span: Span { from_ns: u64::MAX, until_ns: 0 },
        verdict: None,
        is_reversed: false,
        is_recovered: false,
        is_settled: false,
    };

    fn on_reply(&mut self, at: Participant, reply: Reply) {
        if matches!(reply, Reply::Prepared(_) | Reply::ReadOnly(_) | Reply::Applied(_)) {
            self.voted_yes = self.voted_yes.with(at);
        }
        match reply {
            Reply::Able | Reply::Decided(_) | Reply::Forgotten => return,
            Reply::Worked(_) | Reply::Prepared(_) => {
                self.is_reversed |= self.committed.contains(at) || self.aborted.contains(at);
                self.open = self.open.with(at);
                return;
            }
            Reply::ReadOnly(_) => {}
            Reply::Applied(_) | Reply::Finished(Outcome::Commit) => self.committed = self.committed.with(at),
            Reply::Refused(_) | Reply::Finished(Outcome::Abort) => self.aborted = self.aborted.with(at),
        }
        self.is_reversed |= self.committed.contains(at) && self.aborted.contains(at);
        self.open = self.open.without(at);
    }

    fn has_committed(&self) -> bool {
        self.committed != Members::NONE || self.verdict == Some(Verdict::Committed)
    }

    fn violated(&self) -> Option<Property> {
        let told = self.verdict.map(Verdict::outcome);
        let has_aborted = self.aborted != Members::NONE || told == Some(Outcome::Abort);
        let all_voted_yes = self.members != Members::NONE && self.voted_yes == self.members;
        let has_failed = self.is_recovered || self.verdict == Some(Verdict::Aborted(Reason::Timeout));
        let checks = [
            (Property::Stability, self.is_reversed),
            (Property::Agreement, self.committed != Members::NONE && self.aborted != Members::NONE),
            (Property::Validity, self.has_committed() && !all_voted_yes),
            (Property::ReportedOutcome, self.has_committed() && has_aborted),
            (Property::NonTriviality, has_aborted && all_voted_yes && !has_failed),
            (Property::Termination, self.is_settled && self.open != Members::NONE),
        ];
        checks.into_iter().find_map(|(property, is_violated)| is_violated.then_some(property))
    }
}

impl Account {
    /// Orders a transaction after the earlier ones that it conflicts with, and applies its change.
    fn access(&mut self, txn: usize, change: i32, precedence: &mut Precedence) {
        self.writer.into_iter().for_each(|writer| precedence.add(writer, txn));
        if change == 0 {
            self.readers.push(txn);
        } else {
            self.readers.drain(..).for_each(|reader| precedence.add(reader, txn));
            self.writer = Some(txn);
            self.surplus += i64::from(change);
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is violated ({})", self.property, self.property.purpose())?;
        self.txn.map_or(Ok(()), |txn| write!(f, " by {txn}"))
    }
}

impl std::error::Error for Violation {}
