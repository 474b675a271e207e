//! Sagas and messages: fixed scripts of rounds, which a recovery replays from the start.
//!
//! A step that was applied before answers `Finished(Commit)`, and one that was refused or undone answers `Refused`. All
//! coordinators of a transaction therefore take the same way, and may run at the same time.

use super::{Commands, Coordinator, Phase, Plan};
use crate::commit::message::{Command, Members, Outcome, Part, Participant, Reason, Reply, Row, Side, Verdict};
use crate::commit::rules::{Decider, Rules, Scheme, Sequencing};
use crate::mutant::Mutant;

/// A round of a script. A number is an index among the plan's parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// The orchestrator or the broker writes the row.
    Opening,
    Step(u8),
    /// A mark precedes this step, or the deliveries.
    Marking(u8),
    /// The broker commits or rolls back a half message.
    Publishing,
    Delivering,
    /// An event precedes the compensation of this step.
    Relaying(u8),
    Undoing(u8),
    Closing,
}

/// The participant that is also orchestrator and broker.
const BROKER: Participant = 0;

impl Coordinator {
    /// Begins to replay the script of a row. This is safe even while other coordinators work on it.
    ///
    /// # Panics
    /// If the scheme has no script, or the row no payee.
    pub fn resume(rules: Rules, sequencing: Sequencing, row: Row, out: &mut Commands) -> Self {
        assert!(rules.scheme.has_script(), "{} has no rows", rules.scheme);
        let credits = row.members.without(row.payer).iter().map(|payee| (payee, row.part(Side::Credit)));
        let parts = std::iter::once((row.payer, row.part(Side::Debit))).chain(credits).collect();
        let mut this = Self::of_plan(rules, sequencing, Plan { parts, rolls_back: false }, row.began_ns);
        this.is_replay = true;
        this.begin_script(out);
        this
    }

    /// Stops delivering to a participant, as a notification does after its last try.
    pub fn give_up(&mut self, to: Participant, out: &mut Commands) {
        if self.phase == Phase::Script(Stage::Delivering) {
            self.on_delivery(to, out);
        }
    }

    /// Returns whether a script has made its last change of a balance, and only closes its rows.
    #[inline]
    pub fn is_closing(&self) -> bool {
        self.phase == Phase::Script(Stage::Closing)
    }

    pub(super) fn begin_script(&mut self, out: &mut Commands) {
        let ((_, debit), payees) = self.plan.parts.split_first_mut().expect("a plan has parts");
        let credit = Part(payees[0].1.0, None);
        assert!(debit.1.is_none() && payees.iter().all(|&(_, part)| part == credit), "the plan does not fit a row");
        payees.sort_unstable_by_key(|&(payee, _)| payee);
        if self.has_central_row() {
            self.call(Stage::Opening, BROKER, Command::Open(self.row(), None), out);
        } else {
            self.step(0, out);
        }
    }

    pub(super) fn on_script_reply(&mut self, stage: Stage, from: Participant, reply: Reply, out: &mut Commands) {
        match (stage, reply) {
            (Stage::Opening, Reply::Opened(_)) => self.step(0, out),
            (Stage::Step(step), Reply::Applied(_) | Reply::Finished(Outcome::Commit)) => self.on_step(step, out),
            (Stage::Step(step), Reply::Refused(reason)) => self.on_refusal(step, reason, out),
            (Stage::Step(step), Reply::Finished(Outcome::Abort)) => {
                self.on_refusal(step, if self.is_replay { Reason::Barred } else { Reason::Rollback }, out);
            }
            (Stage::Marking(step), Reply::Marked) if self.rules.scheme == Scheme::Saga => self.step(step, out),
            (Stage::Marking(_), Reply::Marked) | (Stage::Publishing, Reply::Decided(Outcome::Commit)) => {
                self.deliver(out);
            }
            (Stage::Publishing, Reply::Decided(Outcome::Abort)) => self.close(out),
            (Stage::Delivering, Reply::Applied(_) | Reply::Finished(_) | Reply::Refused(_)) => {
                self.on_delivery(from, out);
            }
            (Stage::Relaying(step), Reply::Marked) => self.undo(step, out),
            (Stage::Undoing(step), Reply::Undone(_)) => self.compensate_before(step, out),
            (Stage::Closing, Reply::Closed(_)) => self.awaited = self.awaited.without(from),
            _ => {}
        }
    }

    /// Sends a step. `Bar` takes its place where it must not happen any more, unless it has: in the check-back of a half
    /// message, and for a local transaction that fails.
    fn step(&mut self, step: u8, out: &mut Commands) {
        let (to, part) = self.plan.parts[usize::from(step)];
        let command = match self.rules.scheme {
            Scheme::HalfMessage if self.is_replay => Command::Bar,
            _ if self.plan.rolls_back && self.fails(step) => Command::Bar,
            _ if step == 0 && !self.has_central_row() => Command::Open(self.row(), Some(Side::Debit)),
            _ if self.sequencing.handover && !self.is_last(step) => Command::Open(self.row(), Some(Side::Credit)),
            _ => Command::Apply(part),
        };
        self.call(Stage::Step(step), to, command, out);
    }

    /// Returns whether this step is the one that fails in a rollback. A script with messages has only its first.
    fn fails(&self, step: u8) -> bool {
        self.rules.scheme.has_messages() || self.sequencing.failing_step == Some(step) || self.is_last(step)
    }

    fn on_step(&mut self, step: u8, out: &mut Commands) {
        if self.rules.scheme.has_messages() {
            self.verdict = Some(Verdict::Committed);
        }
        let next = step + 1;
        match self.rules.scheme {
            Scheme::Outbox => self.call(Stage::Marking(next), BROKER, Command::Mark, out),
            Scheme::HalfMessage => self.call(Stage::Publishing, BROKER, Command::Decide(Outcome::Commit), out),
            Scheme::Notify => self.deliver(out),
            _ if self.is_last(step) => self.close(out),
            _ if self.sequencing.handover => self.call(Stage::Marking(next), BROKER, Command::Mark, out),
            _ if self.sequencing.marks => self.call(Stage::Marking(next), self.scope.decider, Command::Mark, out),
            _ => self.step(next, out),
        }
    }

    pub(super) fn on_refusal(&mut self, step: u8, reason: Reason, out: &mut Commands) {
        self.refusal = Some(reason);
        if self.rules.mutant.is(Mutant::T13) {
            out.extend(self.row_holders().iter().map(|holder| (holder, Command::Close(Outcome::Abort))));
        }
        if self.rules.scheme == Scheme::HalfMessage {
            self.verdict = Some(Verdict::Aborted(reason));
            self.call(Stage::Publishing, BROKER, Command::Decide(Outcome::Abort), out);
        } else {
            self.compensate_before(step, out);
        }
    }

    /// Compensates the step before one that is not in effect (Garcia-Molina & Salem, section 4: backward recovery).
    fn compensate_before(&mut self, step: u8, out: &mut Commands) {
        match step.checked_sub(1) {
            None => self.close(out),
            Some(earlier) if self.sequencing.handover => {
                self.call(Stage::Relaying(earlier), BROKER, Command::Mark, out);
            }
            Some(earlier) => self.undo(earlier, out),
        }
    }

    fn undo(&mut self, step: u8, out: &mut Commands) {
        let (to, part) = self.plan.parts[usize::from(step)];
        self.call(Stage::Undoing(step), to, Command::Undo(part), out);
    }

    fn deliver(&mut self, out: &mut Commands) {
        let ((payer, _), (_, credit)) = (self.plan.parts[0], self.plan.parts[1]);
        self.send(Phase::Script(Stage::Delivering), self.scope.members.without(payer), Command::Apply(credit), out);
    }

    fn on_delivery(&mut self, to: Participant, out: &mut Commands) {
        self.awaited = self.awaited.without(to);
        if self.awaited == Members::NONE {
            self.close(out);
        }
    }

    fn close(&mut self, out: &mut Commands) {
        let verdict = self.refusal.map_or(Verdict::Committed, Verdict::Aborted);
        self.verdict = Some(verdict);
        self.send(Phase::Script(Stage::Closing), self.row_holders(), Command::Close(verdict.outcome()), out);
    }

    #[inline]
    fn call(&mut self, stage: Stage, to: Participant, command: Command, out: &mut Commands) {
        self.phase = Phase::Script(stage);
        self.awaited = Members::NONE.with(to);
        out.push((to, command));
    }

    fn row(&self) -> Row {
        let ((payer, debit), (_, credit)) = (self.plan.parts[0], self.plan.parts[1]);
        Row::new(self.scope.members, payer, debit.0, credit.0, self.scope.began_ns)
    }

    fn row_holders(&self) -> Members {
        let parts = &self.plan.parts;
        if self.sequencing.handover {
            self.scope.members.without(parts[parts.len() - 1].0)
        } else {
            Members::NONE.with(if self.has_central_row() { BROKER } else { parts[0].0 })
        }
    }

    /// Returns whether the row is written before the first step, and not together with it.
    fn has_central_row(&self) -> bool {
        match self.rules.scheme {
            Scheme::Saga => self.rules.decider == Decider::Central && !self.sequencing.handover,
            scheme => scheme == Scheme::HalfMessage,
        }
    }

    fn is_last(&self, step: u8) -> bool {
        usize::from(step) + 1 == self.plan.parts.len()
    }
}
