//! The coordinators of one client: those of its users' attempts, and those that complete other clients' transactions.

use std::collections::{BTreeSet, VecDeque};

use quorumbench_protocols::commit::{
    Call, Command, Coordinator, Participant, Plan, Reason, Reply, Scope, TxnId, Verdict,
};
use quorumbench_protocols::{Nanos, NodeId, Prng};

use super::locked::LockedBranches;
use super::unsettled::Unsettled;
use super::users::{User, Users};
use crate::check::transactions::Note;
use crate::load::bank::{CommandQueue, encode};
use crate::measure::TransactionRecording;
use crate::spec::Transactions;

/// Runs and measures transactions. The caller sends `outgoing` and takes `dismissed` in each turn.
#[derive(Debug)]
pub(super) struct Coordinators {
    pub(super) outgoing: Vec<Outgoing>,
    /// Users who have their final answer (true), or have given up.
    pub(super) dismissed: Vec<(User, bool)>,
    pub(super) recording: TransactionRecording,
    is_traced: bool,
    settings: Transactions,
    running: Unsettled<Running>,
    /// Timeouts, in order of time.
    timers: VecDeque<(Nanos, TxnId)>,
    /// The times at which the users of attempts give up, if there is a limit.
    expiries: BTreeSet<(Nanos, TxnId)>,
    users: Users,
    /// The commands of the coordinator that took the last step.
    commands: Vec<(Participant, Command)>,
}

/// The unsent commands to one participant.
#[derive(Clone, Debug, Default)]
pub(super) struct Outgoing {
    /// Commands for the log.
    pub(super) commands: CommandQueue,
    /// Commands that need no log.
    questions: CommandQueue,
}

#[derive(Debug)]
struct Running {
    coordinator: Coordinator,
    /// The user, until the verdict; `None` in a recovery.
    user: Option<User>,
    /// The attempt is this client's own, and the transcript lacks its verdict.
    owes_verdict: bool,
    /// The attempt is measured.
    counts: bool,
    /// The intended start of a user who counts, once this attempt has given the final answer.
    answered: Option<Nanos>,
    locked: LockedBranches,
}

/// The distance between the owners of two incarnations of a client: more than any node id.
const LIFE: u32 = 1000;

impl Coordinators {
    pub(super) fn new(settings: Transactions, groups: u16, client: NodeId, prng: Prng, is_traced: bool) -> Self {
        Self {
            outgoing: vec![Outgoing::default(); groups.into()],
            dismissed: Vec::new(),
            recording: TransactionRecording::default(),
            is_traced,
            settings,
            running: Unsettled::new(client.0),
            timers: VecDeque::new(),
            expiries: BTreeSet::new(),
            users: Users::new(settings, prng),
            commands: Vec::new(),
        }
    }

    /// Begins an attempt, unless the user has waited too long already.
    pub(super) fn begin(&mut self, now: Nanos, user: User, plan: Plan) {
        if user.expires_at <= now {
            return self.dismissed.push((user, false));
        }
        let txn = self.running.next();
        if user.expires_at < Nanos::NEVER {
            self.expiries.insert((user.expires_at, txn));
        }
        let coordinator = Coordinator::begin(self.settings.rules, plan, now, &mut self.commands);
        self.run(now, txn, coordinator, Some(user));
    }

    /// Completes a transaction in doubt, unless a coordinator here is already at it. The client's own are never in doubt,
    /// however long they take.
    pub(super) fn recover(&mut self, now: Nanos, txn: TxnId, scope: Scope) {
        if txn.owner == self.running.owner() {
            return;
        }
        self.recording.doubted(txn, now.0.saturating_sub(scope.began_ns));
        if self.running.get_mut(txn).is_none() {
            let coordinator = Coordinator::recover(self.settings.rules, scope, &mut self.commands);
            self.run(now, txn, coordinator, None);
        }
    }

    pub(super) fn on_reply(&mut self, now: Nanos, from: Participant, txn: TxnId, reply: Reply) {
        let Some(running) = self.running.get_mut(txn) else { return };
        if let Some(held_ns) = running.locked.on_reply(now, from, reply).filter(|_| running.counts) {
            self.recording.held.saturating_record(held_ns);
        }
        running.coordinator.on_reply(from, reply, &mut self.commands);
        self.after_step(now, txn);
    }

    /// Gives up the users who have waited too long. Their attempts run on.
    pub(super) fn expire(&mut self, now: Nanos) {
        while let Some(&(_, txn)) = self.expiries.first().filter(|&&(at, _)| at <= now) {
            self.expiries.pop_first();
            let user = self.running.get_mut(txn).and_then(|running| running.user.take());
            self.dismissed.extend(user.map(|user| (user, false)));
        }
    }

    /// Returns the user who waits for an attempt.
    pub(super) fn user_of(&mut self, txn: TxnId) -> Option<&mut User> {
        self.running.get_mut(txn)?.user.as_mut()
    }

    /// Begins the retries and fires the timeouts that are due.
    pub(super) fn on_time(&mut self, now: Nanos) {
        while let Some((user, plan)) = self.users.take_due(now) {
            self.begin(now, user, plan);
        }
        while let Some(&(at, txn)) = self.timers.front() {
            if let Some(running) = self.running.get_mut(txn) {
                if at > now {
                    return;
                }
                running.coordinator.on_timeout(&mut self.commands);
                if running.coordinator.verdict().is_none() {
                    self.set_timer(now, txn);
                }
                self.after_step(now, txn);
            }
            self.timers.pop_front();
        }
    }

    /// Forgets all transactions, and returns the users who get no answer. Later ones have another owner, so that they do
    /// not declare the forgotten ones settled.
    pub(super) fn forget(&mut self) -> Vec<User> {
        let successor = Unsettled::new(self.running.owner() + LIFE);
        let forgotten = std::mem::replace(&mut self.running, successor);
        self.outgoing.fill(Outgoing::default());
        self.timers.clear();
        self.expiries.clear();
        let pausing = std::iter::from_fn(|| self.users.take_due(Nanos::NEVER)).map(|(user, _)| user);
        forgotten.into_own().filter_map(|running| running.user).chain(pausing).collect()
    }

    /// Adds to the transcript, if the run is checked.
    pub(super) fn note(&mut self, note: impl FnOnce() -> Note) {
        if self.is_traced {
            encode(&note(), &mut self.recording.transcript);
        }
    }

    pub(super) fn deadline(&self) -> Nanos {
        let timers = self.timers.front().into_iter().chain(self.expiries.first());
        timers.map(|&(at, _)| at).fold(self.users.next_at(), Nanos::min)
    }

    pub(super) fn unsettled(&self) -> impl Iterator<Item = TxnId> {
        self.running.ids()
    }

    fn run(&mut self, now: Nanos, txn: TxnId, coordinator: Coordinator, user: Option<User>) {
        let counts = user.is_some_and(|user| user.counts);
        let owes_verdict = user.is_some();
        let running = Running { coordinator, user, owes_verdict, counts, answered: None, locked: LockedBranches::NONE };
        self.running.insert(txn, running);
        self.set_timer(now, txn);
        self.after_step(now, txn);
    }

    fn set_timer(&mut self, now: Nanos, txn: TxnId) {
        self.timers.push_back((now + self.settings.vote_timeout.as_nanos() as u64, txn));
    }

    /// Sends a coordinator's commands, answers its user, and removes it once it is settled.
    fn after_step(&mut self, now: Nanos, txn: TxnId) {
        let settled = self.running.settled(txn.owner);
        let Some(running) = self.running.get_mut(txn) else { return };
        let counts = &mut self.recording.counts;
        let verdict = running.coordinator.verdict();
        for &(to, command) in &self.commands {
            match command {
                _ if !running.counts => {}
                Command::Ask(_) => counts.questions += 1,
                _ => {
                    counts.records += 1;
                    counts.awaited_records += u64::from(verdict.is_none());
                }
            }
            let queue = self.outgoing[usize::from(to)].queue(matches!(command, Command::Ask(_)));
            queue.push_call(&Call { txn, settled, command });
        }
        self.commands.clear();
        let is_settled = running.coordinator.is_settled();
        // A user waits for an attempt that timed out to end. Otherwise attempts would pile up at a silent participant.
        if let Some(verdict) = verdict.filter(|&verdict| is_settled || verdict != Verdict::Aborted(Reason::Timeout))
            && let Some(user) = running.user.take()
        {
            if self.users.on_verdict(now, user, (verdict, &running.coordinator), counts) {
                running.answered = user.counts.then_some(user.intended);
                self.dismissed.push((user, true));
            }
            if user.expires_at < Nanos::NEVER {
                self.expiries.remove(&(user.expires_at, txn));
            }
        }
        // The transcript gets the verdict at once, because the client or the run may end before the attempt does.
        if let Some(verdict) = verdict.filter(|_| std::mem::take(&mut running.owes_verdict)) {
            self.note(|| Note::Verdict(txn, verdict));
        }
        if is_settled {
            self.settle(now, txn);
        }
    }

    fn settle(&mut self, now: Nanos, txn: TxnId) {
        let Some(running) = self.running.remove(txn) else { return };
        if let Some(intended) = running.answered {
            self.recording.settled.saturating_record(now.saturating_since(intended));
        }
        if self.recording.in_doubt.contains_key(&txn) {
            self.recording.doubted(txn, now.0.saturating_sub(running.coordinator.scope().began_ns));
        }
        if running.coordinator.is_split() {
            self.recording.split.insert(txn);
        }
        self.note(|| Note::Settled(txn));
    }
}

impl Outgoing {
    /// Returns the commands, or the questions if `reads` is set.
    pub(super) fn queue(&mut self, reads: bool) -> &mut CommandQueue {
        if reads { &mut self.questions } else { &mut self.commands }
    }
}
