//! Checks of atomic commit, from the calls and replies in the participants' logs and the answers to users.
//!
//! AC1 to AC5 are those of Bernstein, Hadzilacos & Goodman, *Concurrency Control and Recovery in Database Systems*, 1987,
//! section 7.3.

use std::collections::BTreeMap;
use std::fmt;

use super::bank::Bank;
use super::message::{Call, Command, Members, Outcome, Part, Participant, Reason, Reply, TxnId, Verdict};
use super::precedence::{Precedence, Span};
use super::rules::Scheme;
use crate::names;

mod script;

use script::Script;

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
        Saga = "saga guarantee": "all steps commit in turn, or those that did are compensated in reverse",
        Publication = "published iff committed": "a message is published if and only if its debit has committed",
        Delivery = "at-least-once delivery": "every receiver gets a published message, unless its sender has given up",
        Idempotence = "idempotent receiver": "each part changes its balances once, however often it is sent",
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
    /// `None` stands for any scheme with locks.
    scheme: Option<Scheme>,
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
    script: Script,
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
    /// Returns an empty history that is held to the promises of a scheme. The default one has those of two-phase commit.
    pub fn of(scheme: Scheme) -> Self {
        Self { scheme: Some(scheme), ..Self::default() }
    }

    /// Adds a call that a participant carried out.
    pub fn on_call(&mut self, at: Participant, call: &Call, reply: Reply, span: Span) {
        let txn = self.transactions.entry(call.txn).or_insert(Transaction::UNSEEN);
        txn.is_recovered |= matches!(call.command, Command::Bar | Command::Decide(Outcome::Abort));
        txn.script.on_call(at, call.command, reply);
        let work = match call.command {
            Command::Ask(_) | Command::Decide(_) | Command::Mark | Command::Close(_) => return,
            Command::Open(row, side) => side.map(|side| (row.part(side), row.members)),
            Command::Apply(part) => Some((part, txn.members.with(at))),
            Command::Work(part, scope) | Command::WorkAndPrepare(part, scope) | Command::Try(part, scope) => {
                Some((part, scope.members))
            }
            Command::Prepare | Command::CommitOnePhase | Command::Finish(_) | Command::Bar | Command::Undo(_) => None,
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

    /// Notes that a notification to a participant was given up for good.
    pub fn on_given_up(&mut self, txn: TxnId, to: Participant) {
        let script = &mut self.transactions.entry(txn).or_insert(Transaction::UNSEEN).script;
        script.given_up = script.given_up.with(to);
    }

    /// Checks all properties that need no more than the sum of all balances; AC5 only for transactions that a coordinator took for settled. `surplus` is the sum of
    /// [`Bank::surplus`] over all participants.
    pub fn check(&self, surplus: i64) -> Result<(), Violation> {
        for (&id, txn) in &self.transactions {
            if let Some(property) = txn.violated(self.scheme()) {
                return Err(Violation { property, txn: Some(id) });
            }
        }
        if let Some(txn) = self.scheme().has_locks().then(|| self.unserializable()).flatten() {
            return Err(Violation { property: Property::Serializability, txn: Some(txn) });
        }
        if surplus != self.in_transit() {
            return Err(Violation { property: Property::Conservation, txn: None });
        }
        Ok(())
    }

    /// Checks all properties: those of [`check`](Self::check), and that each participant's balances and reservations show each
    /// part once. `banks` are the participants in the order of their numbers.
    pub fn check_banks(&self, banks: &[Bank]) -> Result<(), Violation> {
        let checked = self.check(banks.iter().map(Bank::surplus).sum());
        // Without locks, a repeated effect is the usual cause of a wrong total.
        if checked.is_err_and(|violation| violation.property != Property::Conservation || self.scheme().has_locks()) {
            return checked;
        }
        if (0..).zip(banks).any(|(at, bank)| bank.changed() != self.balances(at)) {
            return Err(Violation { property: Property::Idempotence, txn: None });
        }
        if banks.iter().map(Bank::reserved).sum::<i64>() != self.reserved() {
            return Err(Violation { property: Property::Conservation, txn: None });
        }
        checked
    }

    /// Checks AC5 for all transactions, and that every script is complete. Both hold once every fault is over and recovery has had its time.
    pub fn check_termination(&self) -> Result<(), Violation> {
        let Some((&id, txn)) = self.transactions.iter().find(|(_, txn)| txn.is_open()) else { return Ok(()) };
        Err(Violation { property: txn.incomplete(self.scheme()).unwrap_or(Property::Termination), txn: Some(id) })
    }

    fn scheme(&self) -> Scheme {
        self.scheme.unwrap_or(Scheme::TwoPhase)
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

    /// Returns the balances that the parts in effect leave at a participant, without those that are the opening one.
    fn balances(&self, at: Participant) -> Vec<(u32, i64)> {
        let mut balances = BTreeMap::new();
        let log = self.work.get(&at).into_iter().flatten();
        let in_effect = log.filter(|worked| self.transactions[&worked.txn].is_in_effect(at, self.scheme()));
        for access in in_effect.flat_map(|worked| worked.part.accesses()) {
            *balances.entry(access.account).or_insert(Bank::OPENING_BALANCE) += i64::from(access.change);
        }
        balances.into_iter().filter(|&(_, balance)| balance != Bank::OPENING_BALANCE).collect()
    }

    /// The sum of the changes in effect of transactions that are open, or have lost a notification.
    fn in_transit(&self) -> i64 {
        let is_under_way = |txn: &Transaction| txn.is_open() || txn.script.given_up != Members::NONE;
        self.changes(|txn, at| is_under_way(txn) && txn.is_in_effect(at, self.scheme())).sum()
    }

    /// The sum of the debits of TCC's open branches.
    fn reserved(&self) -> i64 {
        let changes = self.changes(|txn, at| self.scheme() == Scheme::Tcc && txn.open.contains(at));
        changes.map(|change| -change.min(0)).sum()
    }

    /// Returns the changes of the branches that `counts` accepts.
    fn changes(&self, counts: impl Fn(&Transaction, Participant) -> bool) -> impl Iterator<Item = i64> {
        let all = self.work.iter().flat_map(|(&at, log)| log.iter().map(move |worked| (at, worked)));
        let counted = all.filter(move |(at, worked)| counts(&self.transactions[&worked.txn], *at));
        counted.flat_map(|(_, worked)| worked.part.accesses()).map(|access| i64::from(access.change))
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
        script: Script::UNSEEN,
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
            Reply::Able
            | Reply::Decided(_)
            | Reply::Forgotten
            | Reply::Opened(_)
            | Reply::Marked
            | Reply::Closed(_) => return,
            Reply::Worked(_) | Reply::Prepared(_) => {
                self.is_reversed |= self.committed.contains(at) || self.aborted.contains(at);
                self.open = self.open.with(at);
                return;
            }
            Reply::ReadOnly(_) => {}
            Reply::Applied(_) | Reply::Finished(Outcome::Commit) => self.committed = self.committed.with(at),
            Reply::Refused(_) | Reply::Finished(Outcome::Abort) | Reply::Undone(_) => {
                self.aborted = self.aborted.with(at);
            }
        }
        self.is_reversed |= self.committed.contains(at) && self.aborted.contains(at);
        self.open = self.open.without(at);
    }

    fn has_committed(&self) -> bool {
        self.committed != Members::NONE || self.verdict == Some(Verdict::Committed)
    }

    fn is_open(&self) -> bool {
        self.open != Members::NONE || self.script.rows != Members::NONE
    }

    /// Returns whether the work of a branch shows in its balances. Under locks it does before the commit.
    fn is_in_effect(&self, at: Participant, scheme: Scheme) -> bool {
        if scheme.has_locks() { !self.aborted.contains(at) } else { self.kept().contains(at) }
    }

    fn violated(&self, scheme: Scheme) -> Option<Property> {
        if let Some(payer) = self.script.payer {
            return self.violated_by_script(scheme, payer);
        }
        let told = self.verdict.map(Verdict::outcome);
        let has_aborted = self.aborted != Members::NONE || told == Some(Outcome::Abort);
        let all_voted_yes = self.members != Members::NONE && self.voted_yes == self.members;
        let has_failed =
            self.is_recovered || matches!(self.verdict, Some(Verdict::Aborted(Reason::Timeout | Reason::Rollback)));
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
