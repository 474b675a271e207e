//! Checks of sagas and messages. They hold in every state, and not only at the end: a script without a row must be complete.

use super::{Property, Transaction};
use crate::commit::message::{Command, Members, Outcome, Participant, Reply, Verdict};
use crate::commit::rules::Scheme;

/// The facts that only the transaction of a script has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Script {
    /// `None` until a call has carried its row.
    pub(super) payer: Option<Participant>,
    payees: Members,
    /// Participants with an open row.
    pub(super) rows: Members,
    undone: Members,
    pub(super) given_up: Members,
    /// The broker's decision on a half message.
    message: Option<Outcome>,
}

impl Script {
    pub(super) const UNSEEN: Self = Self {
        payer: None,
        payees: Members::NONE,
        rows: Members::NONE,
        undone: Members::NONE,
        given_up: Members::NONE,
        message: None,
    };

    pub(super) fn on_call(&mut self, at: Participant, command: Command, reply: Reply) {
        if let Command::Open(row, _) = command {
            self.payer = Some(row.payer);
            self.payees = row.members.without(row.payer);
        }
        match (command, reply) {
            (Command::Open(..), Reply::Opened(true) | Reply::Applied(_)) => self.rows = self.rows.with(at),
            (_, Reply::Closed(_)) => self.rows = self.rows.without(at),
            (_, Reply::Undone(true)) => self.undone = self.undone.with(at),
            (_, Reply::Decided(outcome)) => self.message = Some(outcome),
            _ => {}
        }
    }
}

impl Transaction {
    /// The branches that have committed, and were not compensated.
    pub(super) fn kept(&self) -> Members {
        self.committed.minus(self.script.undone)
    }

    pub(super) fn violated_by_script(&self, scheme: Scheme, payer: Participant) -> Option<Property> {
        let is_saga = scheme == Scheme::Saga;
        let is_told_wrongly = match self.verdict {
            None => false,
            Some(Verdict::Committed) if is_saga => self.kept() != self.script.payees.with(payer),
            Some(Verdict::Committed) => !self.kept().contains(payer),
            Some(Verdict::Aborted(_)) => self.kept() != Members::NONE || self.aborted == Members::NONE,
        };
        let checks = [
            (is_saga && !self.is_in_order(payer)).then_some(Property::Saga),
            (!is_saga && self.is_published_wrongly(scheme, payer)).then_some(Property::Publication),
            self.incomplete(scheme).filter(|_| !self.is_open()),
            is_told_wrongly.then_some(Property::ReportedOutcome),
            (self.is_settled && self.is_open()).then_some(Property::Termination),
        ];
        checks.into_iter().flatten().next()
    }

    /// Returns the property that a script would break by ending now.
    pub(super) fn incomplete(&self, scheme: Scheme) -> Option<Property> {
        let Script { payer, payees, given_up, message, .. } = self.script;
        let payer = payer.filter(|_| self.kept() != Members::NONE)?;
        match scheme {
            Scheme::Saga => (self.kept() != payees.with(payer)).then_some(Property::Saga),
            Scheme::HalfMessage if message != Some(Outcome::Commit) => Some(Property::Publication),
            _ => (payees.minus(self.kept()).minus(given_up) != Members::NONE).then_some(Property::Delivery),
        }
    }

    /// Returns whether the steps so far begin T1..Tn, or T1..Tj Cj..C1 with a step after Tj that can no longer commit
    /// (Garcia-Molina & Salem, *Sagas*, 1987, section 1).
    fn is_in_order(&self, payer: Participant) -> bool {
        let steps = || std::iter::once(payer).chain(self.script.payees.iter());
        let is_prefix = |set: Members| steps().skip_while(|&at| set.contains(at)).all(|at| !set.contains(at));
        let has_failed = steps().find(|&at| !self.committed.contains(at)).is_some_and(|at| self.aborted.contains(at));
        is_prefix(self.committed) && is_prefix(self.kept()) && (has_failed || self.script.undone == Members::NONE)
    }

    fn is_published_wrongly(&self, scheme: Scheme, payer: Participant) -> bool {
        let has_committed = self.committed.contains(payer);
        let is_delivered = self.committed.without(payer) != Members::NONE;
        match self.script.message {
            Some(Outcome::Commit) => !has_committed,
            Some(Outcome::Abort) => has_committed || is_delivered,
            None => is_delivered && (!has_committed || scheme == Scheme::HalfMessage),
        }
    }
}
