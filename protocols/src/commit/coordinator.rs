//! The coordinator of one transaction: the one that begins it, or one that completes it for another.

use super::message::{Command, Members, Outcome, Part, Participant, Reason, Reply, Scope, Verdict};
use super::rules::{Decider, Rules, Scheme, Termination};
use crate::Nanos;
use crate::mutant::Mutant;

/// The work that a user asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Plan {
    /// One part for each participant.
    pub parts: Vec<(Participant, Part)>,
    /// The application rolls back after its work. Only XA gives it the chance.
    pub rolls_back: bool,
}

/// Drives a transaction until it [is settled](Self::is_settled).
///
/// Methods push commands into the caller's list. The caller delivers each at least once, in any order, passes the replies
/// to [`on_reply`](Self::on_reply), and calls [`on_timeout`](Self::on_timeout) when it has waited long enough.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Coordinator {
    rules: Rules,
    plan: Plan,
    scope: Scope,
    phase: Phase,
    /// Participants whose reply the phase still needs.
    awaited: Members,
    /// Participants that may have an open branch.
    open: Members,
    sum: i64,
    verdict: Option<Verdict>,
    /// The first refusal in a single phase.
    refusal: Option<Reason>,
    some_committed: bool,
    some_aborted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Asking,
    Working,
    Preparing,
    /// Participants decide by themselves, in a single phase.
    Applying,
    Deciding,
    /// Recovery collects the states of the branches.
    Barring,
    Finishing,
}

type Commands = Vec<(Participant, Command)>;

impl Coordinator {
    /// Begins a transaction.
    ///
    /// # Panics
    /// If the plan has no part.
    #[inline]
    pub fn begin(rules: Rules, plan: Plan, now: Nanos, out: &mut Commands) -> Self {
        let members = plan.parts.iter().fold(Members::NONE, |members, &(each, _)| members.with(each));
        let (first, _) = plan.parts[0];
        let decider = if rules.decider == Decider::First { first } else { 0 };
        let scope = Scope { members, decider, began_ns: now.0 };
        let mut this = Self::new(rules, plan, scope);
        if rules.is_xa() {
            this.send_parts(Phase::Working, |part| Command::Work(part, scope), out);
        } else if rules.scheme == Scheme::None || this.plan.parts.len() == 1 {
            this.send_parts(Phase::Applying, Command::Apply, out);
        } else if rules.scheme == Scheme::ThreePhase {
            this.send_parts(Phase::Asking, Command::Ask, out);
        } else {
            this.work_and_prepare(out);
        }
        this
    }

    /// Begins to complete a transaction that was found undecided. Except with three-phase commit, this is safe even while
    /// other coordinators work on it.
    pub fn recover(rules: Rules, scope: Scope, out: &mut Commands) -> Self {
        let mut this = Self::new(rules, Plan::default(), scope);
        if rules.mutant.is(Mutant::T2) {
            this.follow(Outcome::Abort, out);
        } else if rules.scheme == Scheme::TwoPhase {
            this.decide(Outcome::Abort, out);
        } else {
            this.send(Phase::Barring, this.open, Command::Bar, out);
        }
        this
    }

    /// Handles a reply. One that is repeated, or belongs to an earlier phase, is ignored.
    pub fn on_reply(&mut self, from: Participant, reply: Reply, out: &mut Commands) {
        if !self.awaited.contains(from) {
            return;
        }
        let is_alone = self.rules.scheme == Scheme::ThreePhase && self.rules.termination == Termination::Alone;
        match (self.phase, reply) {
            (_, Reply::Forgotten) => return self.stop(),
            (Phase::Asking, Reply::Able) | (Phase::Working, Reply::Worked(_)) => {}
            (Phase::Asking | Phase::Working | Phase::Preparing, Reply::Refused(reason)) => {
                self.on_end(from, Outcome::Abort);
                return self.finish(Verdict::Aborted(reason), out);
            }
            (Phase::Preparing, Reply::Prepared(sum)) => self.sum += sum,
            (Phase::Preparing | Phase::Finishing, Reply::ReadOnly(sum)) => {
                self.sum += sum;
                self.open = self.open.without(from);
            }
            (Phase::Applying, Reply::Applied(sum)) => {
                self.sum += sum;
                self.on_end(from, Outcome::Commit);
            }
            (Phase::Applying, Reply::Refused(reason)) => {
                self.refusal.get_or_insert(reason);
                self.on_end(from, Outcome::Abort);
            }
            (Phase::Deciding, Reply::Decided(outcome)) => return self.follow(outcome, out),
            (Phase::Barring, Reply::Prepared(_)) => {
                if is_alone {
                    return out.push((from, Command::Finish(Outcome::Commit)));
                }
            }
            (Phase::Barring, Reply::Finished(outcome)) if !is_alone => {
                self.on_end(from, outcome);
                return self.follow(if self.rules.mutant.is(Mutant::T5) { Outcome::Abort } else { outcome }, out);
            }
            (Phase::Barring | Phase::Finishing, Reply::Finished(outcome)) => self.on_end(from, outcome),
            _ => return,
        }
        self.awaited = self.awaited.without(from);
        if self.awaited == Members::NONE {
            self.next_phase(out);
        }
    }

    /// Stops waiting, where the scheme allows it. A single phase and an implicit commit must wait: the silent participant
    /// may already have committed the transaction.
    pub fn on_timeout(&mut self, out: &mut Commands) {
        let timed_out = Verdict::Aborted(Reason::Timeout);
        match (self.phase, self.rules.scheme) {
            (Phase::Asking | Phase::Working | Phase::Preparing, Scheme::TwoPhase | Scheme::ThreePhase) => {
                self.finish(timed_out, out);
            }
            (Phase::Applying, _) if self.rules.mutant.is(Mutant::T3) => self.finish(timed_out, out),
            // All that answered have prepared. The others are taken for dead, which is wrong in a partition.
            (Phase::Barring, Scheme::ThreePhase)
                if self.rules.termination == Termination::Together && self.awaited != self.scope.members =>
            {
                self.follow(Outcome::Commit, out);
            }
            _ => {}
        }
    }

    /// The answer to the user, once it is known.
    #[inline]
    pub fn verdict(&self) -> Option<Verdict> {
        self.verdict
    }

    /// Returns whether every participant has finished.
    #[inline]
    pub fn is_settled(&self) -> bool {
        self.awaited == Members::NONE
    }

    /// Returns whether one branch was seen to commit and another to abort.
    #[inline]
    pub fn is_split(&self) -> bool {
        self.some_committed && self.some_aborted
    }

    /// The sum of the balances that the branches of a committed transaction found.
    pub fn sum(&self) -> i64 {
        self.sum
    }

    /// The user's plan; empty in a recovery.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The participants and the start of the transaction.
    pub fn scope(&self) -> Scope {
        self.scope
    }

    fn new(rules: Rules, plan: Plan, scope: Scope) -> Self {
        Self {
            rules,
            plan,
            scope,
            phase: Phase::Finishing,
            awaited: Members::NONE,
            open: scope.members,
            sum: 0,
            verdict: None,
            refusal: None,
            some_committed: false,
            some_aborted: false,
        }
    }

    /// Goes on after the last reply of a phase.
    fn next_phase(&mut self, out: &mut Commands) {
        match self.phase {
            Phase::Asking => self.work_and_prepare(out),
            Phase::Working if self.plan.rolls_back => self.finish(Verdict::Aborted(Reason::Rollback), out),
            Phase::Working if self.plan.parts.len() == 1 => {
                self.send(Phase::Applying, self.open, Command::CommitOnePhase, out);
            }
            Phase::Working => self.send(Phase::Preparing, self.open, Command::Prepare, out),
            // If all branches only read and have left, nobody needs a decision.
            Phase::Preparing if self.rules.scheme == Scheme::TwoPhase && self.open != Members::NONE => {
                self.decide(Outcome::Commit, out);
            }
            Phase::Barring if self.some_aborted => self.follow(Outcome::Abort, out),
            Phase::Preparing | Phase::Barring => self.follow(Outcome::Commit, out),
            Phase::Applying => self.finish(self.refusal.map_or(Verdict::Committed, Verdict::Aborted), out),
            Phase::Deciding | Phase::Finishing => {}
        }
    }

    fn work_and_prepare(&mut self, out: &mut Commands) {
        let scope = self.scope;
        self.send_parts(Phase::Preparing, |part| Command::WorkAndPrepare(part, scope), out);
    }

    fn decide(&mut self, wish: Outcome, out: &mut Commands) {
        self.send(Phase::Deciding, Members::NONE.with(self.scope.decider), Command::Decide(wish), out);
    }

    /// Finishes with an outcome that the participants have determined.
    fn follow(&mut self, outcome: Outcome, out: &mut Commands) {
        self.finish(
            if outcome == Outcome::Commit { Verdict::Committed } else { Verdict::Aborted(Reason::Barred) },
            out,
        );
    }

    /// Answers the user and tells the open branches. An abort needs no decision record, because only the first coordinator
    /// can ask for a commit (presumed abort).
    fn finish(&mut self, verdict: Verdict, out: &mut Commands) {
        self.verdict = Some(verdict);
        if self.phase == Phase::Asking {
            self.stop();
        } else {
            self.send(Phase::Finishing, self.open, Command::Finish(verdict.outcome()), out);
        }
    }

    /// Settles a transaction that has no open branch.
    fn stop(&mut self) {
        self.phase = Phase::Finishing;
        self.awaited = Members::NONE;
    }

    fn on_end(&mut self, participant: Participant, outcome: Outcome) {
        self.open = self.open.without(participant);
        self.some_committed |= outcome == Outcome::Commit;
        self.some_aborted |= outcome == Outcome::Abort;
    }

    fn send_parts(&mut self, phase: Phase, command: impl Fn(Part) -> Command, out: &mut Commands) {
        self.phase = phase;
        self.awaited = self.scope.members;
        out.extend(self.plan.parts.iter().map(|&(to, part)| (to, command(part))));
    }

    fn send(&mut self, phase: Phase, to: Members, command: Command, out: &mut Commands) {
        self.phase = phase;
        self.awaited = to;
        out.extend(to.iter().map(|to| (to, command)));
    }
}
