//! The coordinator of one transaction: the one that begins it, or one that completes it for another.

use super::message::{Command, Members, Outcome, Part, Participant, Reason, Reply, Scope, Verdict};
use super::rules::{Decider, Rules, Scheme, Sequencing, Termination};
use crate::Nanos;
use crate::mutant::Mutant;

mod script;

use script::Stage;

/// The work that a user asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Plan {
    /// One part for each participant.
    pub parts: Vec<(Participant, Part)>,
    /// The application rolls back. With XA and TCC it does so after all work. Otherwise one local transaction fails: a
    /// [step](Sequencing::failing_step) of a saga, the debit of a message, or the last branch of three-phase commit. The baseline, and
    /// schemes that work and prepare in their first round, ignore it.
    pub rolls_back: bool,
}

/// Drives a transaction until it [is settled](Self::is_settled).
///
/// Methods push commands into the caller's list. The caller delivers each at least once, in any order, passes the replies
/// to [`on_reply`](Self::on_reply), and calls [`on_timeout`](Self::on_timeout) when it has waited long enough.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Coordinator {
    rules: Rules,
    sequencing: Sequencing,
    plan: Plan,
    scope: Scope,
    phase: Phase,
    /// Participants whose reply the phase still needs.
    awaited: Members,
    /// Parts that the phase has still to send, one after the other.
    unsent: u8,
    /// Participants that may have an open branch.
    open: Members,
    sum: i64,
    verdict: Option<Verdict>,
    /// The first refusal in a single phase, or in a script.
    refusal: Option<Reason>,
    some_committed: bool,
    some_aborted: bool,
    /// True if it replays the script of another coordinator.
    is_replay: bool,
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
    Script(Stage),
}

type Commands = Vec<(Participant, Command)>;

impl Coordinator {
    /// Begins a transaction.
    ///
    /// `sequencing` is the order of its calls. Without locks, a transaction that only reads or has one participant is applied
    /// at once.
    ///
    /// # Panics
    /// If the plan has no part, or does not fit a script: that takes one access at the payer, and the same at each payee.
    #[inline]
    pub fn begin(rules: Rules, sequencing: Sequencing, plan: Plan, now: Nanos, out: &mut Commands) -> Self {
        let mut this = Self::of_plan(rules, sequencing, plan, now.0);
        let is_read_only = || this.plan.parts.iter().all(|(_, part)| part.is_read_only());
        let is_plain = rules.scheme == Scheme::None || !rules.scheme.has_locks() && is_read_only();
        this.sequencing.serial = this.sequencing.serial && !is_read_only();
        if rules.is_xa() {
            this.send_parts(Phase::Working, out);
        } else if is_plain || this.plan.parts.len() == 1 {
            this.send_parts(Phase::Applying, out);
        } else if rules.scheme.has_script() {
            this.begin_script(out);
        } else if rules.scheme == Scheme::ThreePhase {
            this.send_parts(Phase::Asking, out);
        } else {
            this.send_parts(Phase::Preparing, out);
        }
        this
    }

    /// Begins to complete a transaction that was found undecided. Except with three-phase commit, this is safe even while
    /// other coordinators work on it.
    ///
    /// # Panics
    /// If the scheme has a script, which takes a row and [`resume`](Self::resume).
    pub fn recover(rules: Rules, scope: Scope, out: &mut Commands) -> Self {
        assert!(!rules.scheme.has_script(), "{} has no undecided branches, but rows", rules.scheme);
        let mut this = Self::new(rules, Plan::default(), scope);
        if rules.mutant.is(Mutant::T2) {
            this.follow(Outcome::Abort, out);
        } else if this.has_decision_record() {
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
            (Phase::Script(stage), _) => return self.on_script_reply(stage, from, reply, out),
            (Phase::Asking, Reply::Able) | (Phase::Working, Reply::Worked(_)) => {}
            (Phase::Asking | Phase::Working | Phase::Preparing, Reply::Refused(reason)) => {
                self.on_end(from, Outcome::Abort);
                return self.finish(Verdict::Aborted(reason), out);
            }
            (Phase::Preparing, Reply::Finished(Outcome::Abort)) if self.failing_branch() == Some(from) => {
                self.on_end(from, Outcome::Abort);
                return self.finish(Verdict::Aborted(Reason::Rollback), out);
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

    /// Stops waiting, where the scheme allows it. A single phase, an implicit commit and a script must wait: the silent
    /// participant may already have committed.
    pub fn on_timeout(&mut self, out: &mut Commands) {
        let timed_out = Verdict::Aborted(Reason::Timeout);
        match (self.phase, self.rules.scheme) {
            (
                Phase::Asking | Phase::Working | Phase::Preparing,
                Scheme::TwoPhase | Scheme::ThreePhase | Scheme::Tcc,
            ) => {
                self.finish(timed_out, out);
            }
            (Phase::Script(Stage::Step(step @ 1..)), Scheme::Saga) if self.rules.mutant.is(Mutant::T12) => {
                self.on_refusal(step, Reason::Timeout, out);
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

    /// Returns whether it only carries out what is decided, by calls that a real system retries: deliveries of a message, or the
    /// confirms and cancels of TCC.
    #[inline]
    pub fn is_delivering(&self) -> bool {
        self.phase == Phase::Script(Stage::Delivering)
            || self.phase == Phase::Finishing && self.rules.scheme == Scheme::Tcc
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

    /// The user's plan; empty in the recovery of branches.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The participants and the start of the transaction.
    pub fn scope(&self) -> Scope {
        self.scope
    }

    #[inline]
    fn of_plan(rules: Rules, sequencing: Sequencing, plan: Plan, began_ns: u64) -> Self {
        let members = plan.parts.iter().fold(Members::NONE, |members, &(each, _)| members.with(each));
        let (first, _) = plan.parts[0];
        let decider = if rules.decider == Decider::First { first } else { 0 };
        Self {
            sequencing: sequencing.within(rules.scheme),
            ..Self::new(rules, plan, Scope { members, decider, began_ns })
        }
    }

    #[inline]
    fn new(rules: Rules, plan: Plan, scope: Scope) -> Self {
        Self {
            rules,
            sequencing: Sequencing::default(),
            plan,
            scope,
            phase: Phase::Finishing,
            awaited: Members::NONE,
            unsent: 0,
            open: scope.members,
            sum: 0,
            verdict: None,
            refusal: None,
            some_committed: false,
            some_aborted: false,
            is_replay: false,
        }
    }

    /// Goes on after the last reply of a phase.
    fn next_phase(&mut self, out: &mut Commands) {
        match self.phase {
            _ if self.unsent > 0 => self.send_next_part(out),
            Phase::Asking => self.precommit(out),
            Phase::Preparing if self.plan.rolls_back && self.rules.scheme == Scheme::Tcc => {
                self.finish(Verdict::Aborted(Reason::Rollback), out);
            }
            Phase::Working if self.plan.rolls_back => self.finish(Verdict::Aborted(Reason::Rollback), out),
            Phase::Working if self.plan.parts.len() == 1 => {
                self.send(Phase::Applying, self.open, Command::CommitOnePhase, out);
            }
            Phase::Working => self.send(Phase::Preparing, self.open, Command::Prepare, out),
            // If all branches only read and have left, nobody needs a decision.
            Phase::Preparing if self.has_decision_record() && self.open != Members::NONE => {
                self.decide(Outcome::Commit, out);
            }
            Phase::Barring if self.some_aborted => self.follow(Outcome::Abort, out),
            Phase::Preparing | Phase::Barring => self.follow(Outcome::Commit, out),
            Phase::Applying => self.finish(self.refusal.map_or(Verdict::Committed, Verdict::Aborted), out),
            Phase::Deciding | Phase::Finishing | Phase::Script(_) => {}
        }
    }

    /// Sends the work of three-phase commit: `PreCommit`. A branch whose work fails never prepares, so recovery aborts too.
    fn precommit(&mut self, out: &mut Commands) {
        self.send_parts(Phase::Preparing, out);
        if let Some((_, command)) = out.last_mut().filter(|_| self.failing_branch().is_some()) {
            *command = Command::Bar;
        }
    }

    /// Returns the branch of three-phase commit whose work fails: the last one, if it writes.
    fn failing_branch(&self) -> Option<Participant> {
        let &(last, part) = self.plan.parts.last()?;
        (self.plan.rolls_back && self.rules.scheme == Scheme::ThreePhase && !part.is_read_only()).then_some(last)
    }

    fn has_decision_record(&self) -> bool {
        matches!(self.rules.scheme, Scheme::TwoPhase | Scheme::Tcc)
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

    #[inline]
    fn send_parts(&mut self, phase: Phase, out: &mut Commands) {
        self.phase = phase;
        if self.sequencing.serial {
            self.unsent = self.plan.parts.len() as u8;
            self.open = Members::NONE;
            return self.send_next_part(out);
        }
        self.awaited = self.scope.members;
        out.extend(self.plan.parts.iter().map(|&(to, part)| (to, self.command_of(part))));
    }

    fn send_next_part(&mut self, out: &mut Commands) {
        let (to, part) = self.plan.parts[self.plan.parts.len() - usize::from(self.unsent)];
        self.unsent -= 1;
        self.awaited = Members::NONE.with(to);
        self.open = self.open.with(to);
        out.push((to, self.command_of(part)));
    }

    /// Returns the command that carries a part in this phase.
    #[inline]
    fn command_of(&self, part: Part) -> Command {
        match self.phase {
            Phase::Asking => Command::Ask(part),
            Phase::Working => Command::Work(part, self.scope),
            Phase::Preparing if self.rules.scheme == Scheme::Tcc => Command::Try(part, self.scope),
            Phase::Preparing => Command::WorkAndPrepare(part, self.scope),
            _ => Command::Apply(part),
        }
    }

    fn send(&mut self, phase: Phase, to: Members, command: Command, out: &mut Commands) {
        self.phase = phase;
        self.awaited = to;
        self.unsent = 0;
        out.extend(to.iter().map(|to| (to, command)));
    }
}
