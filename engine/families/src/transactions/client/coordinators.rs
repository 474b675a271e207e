//! The coordinators of one client: those of its users' attempts, and those that complete other clients' transactions.

use std::collections::{BTreeSet, VecDeque};

use quorumbench_config::spec::Point;
use quorumbench_node::measure::Window;
use quorumbench_node::measure::transactions::{CallFates, TransactionCounts, TransactionRecording};
use quorumbench_node::replica::machine::bank::commands::{CommandQueue, encode};
use quorumbench_protocols::commit::{
    Call, Command, Coordinator, Members, Outcome, Participant, Plan, Reason, Reply, Row, Scheme, Scope, TxnId, Verdict,
};
use quorumbench_protocols::{Nanos, NodeId, Prng};

use super::super::check::Note;
use super::super::settings::{CallSettings, Transactions};
use super::courier::{Courier, Held};
use super::locked::LockedBranches;
use super::unsettled::Unsettled;
use super::users::{User, Users};

/// Runs and measures transactions. The caller sends `outgoing` and takes `dismissed` in each turn.
#[derive(Debug)]
pub(super) struct Coordinators {
    pub(super) outgoing: Vec<Outgoing>,
    /// Users who have their final answer (true), or have given up.
    pub(super) dismissed: Vec<(User, bool)>,
    pub(super) recording: TransactionRecording,
    pub(super) courier: Courier,
    /// The window as it was planned; `None` before the load begins.
    pub(super) window: Option<Window>,
    is_traced: bool,
    /// The age from which other clients may work on a transaction too; `u64::MAX` without any.
    ///
    /// Each of them has its own `tries` attempts. The metric `repeated` counts the retries of all clients, whereas the
    /// other metrics count each call once.
    shared_from_ns: u64,
    settings: Transactions,
    calls: CallSettings,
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
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
struct Running {
    coordinator: Coordinator,
    /// The user, until the verdict; `None` in a recovery.
    user: Option<User>,
    /// The attempt is this client's own, and the transcript lacks its verdict.
    owes_verdict: bool,
    /// The attempt is measured.
    counts: bool,
    /// True if its calls are counted, as are those of a recovery whose transaction began in the window.
    counts_calls: bool,
    fates: CallFates,
    /// The last command was to open a row.
    is_opening: bool,
    /// Participants whose next reply follows their work.
    working: Members,
    /// The intended start of a user who counts, from this attempt's final answer until its last change of a balance.
    answered: Option<Nanos>,
    locked: LockedBranches,
}

/// The distance between the owners of two incarnations of a client: more than any node id.
const LIFE: u32 = 1000;

impl Coordinators {
    pub(super) fn new(point: &Point, client: NodeId, prng: &Prng, is_traced: bool) -> Self {
        let settings = Transactions::of(point);
        let calls = CallSettings::of(point);
        Self {
            outgoing: vec![Outgoing::default(); point.cluster.groups.into()],
            dismissed: Vec::new(),
            recording: TransactionRecording::default(),
            courier: Courier::new(calls, settings.rules.scheme, prng.fork(2)),
            window: None,
            is_traced,
            shared_from_ns: if point.load.clients > 1 { settings.recheck.as_nanos() as u64 } else { u64::MAX },
            settings,
            calls,
            running: Unsettled::new(client.0),
            timers: VecDeque::new(),
            expiries: BTreeSet::new(),
            users: Users::new(settings, prng.fork(1)),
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
        let coordinator = Coordinator::begin(self.settings.rules, self.calls.sequencing, plan, now, &mut self.commands);
        self.run(now, txn, coordinator, Some(user));
    }

    /// Completes a transaction with an undecided branch.
    pub(super) fn recover(&mut self, now: Nanos, txn: TxnId, scope: Scope) {
        if self.doubt(now, txn, scope.began_ns) {
            let coordinator = Coordinator::recover(self.settings.rules, scope, &mut self.commands);
            self.run(now, txn, coordinator, None);
        }
    }

    /// Completes a transaction with an open row.
    pub(super) fn resume(&mut self, now: Nanos, txn: TxnId, row: Row) {
        if self.doubt(now, txn, row.began_ns) {
            let coordinator = Coordinator::resume(self.settings.rules, self.calls.sequencing, row, &mut self.commands);
            self.run(now, txn, coordinator, None);
        }
    }

    pub(super) fn on_reply(&mut self, now: Nanos, from: Participant, txn: TxnId, reply: Reply) {
        let Some(running) = self.running.get_mut(txn) else { return };
        if let Some(held_ns) = running.locked.on_reply(now, from, reply).filter(|_| running.counts) {
            self.recording.held.saturating_record(held_ns);
        }
        if let Some(window) = self.window.filter(|_| self.settings.rules.scheme.has_script()) {
            running.on_script_reply(now, reply, window, &mut self.recording);
        }
        if self.settings.rules.scheme == Scheme::Notify
            && matches!(reply, Reply::Applied(_) | Reply::Finished(Outcome::Commit))
        {
            running.fates.delivered |= 1 << from;
        }
        if !self.calls.step.is_zero() && running.working.contains(from) {
            running.working = running.working.without(from);
            if matches!(reply, Reply::Worked(_) | Reply::Prepared(_) | Reply::Applied(_)) {
                return self.courier.hold_reply(now, (txn, from), reply);
            }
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

    /// Passes on the commands and replies, begins the retries and fires the timeouts that are due.
    pub(super) fn on_time(&mut self, now: Nanos) {
        while let Some(((txn, participant), held)) = self.courier.take_due(now) {
            self.on_held(now, txn, participant, held);
        }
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
        for txn in self.running.ids().collect::<Vec<_>>() {
            let counted = self.running.get_mut(txn).filter(|running| running.counts_calls);
            counted.into_iter().for_each(|running| self.recording.add_fates(txn, running.fates, true));
        }
        let successor = Unsettled::new(self.running.owner() + LIFE);
        let forgotten = std::mem::replace(&mut self.running, successor);
        self.outgoing.fill(Outgoing::default());
        self.timers.clear();
        self.expiries.clear();
        self.courier.forget();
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
        timers.map(|&(at, _)| at).fold(self.users.next_at().min(self.courier.deadline()), Nanos::min)
    }

    pub(super) fn unsettled(&self) -> impl Iterator<Item = TxnId> {
        self.running.ids()
    }

    /// Records that a transaction is in doubt, and returns whether it lacks a coordinator here. The client's own are never in
    /// doubt, however long they take.
    fn doubt(&mut self, now: Nanos, txn: TxnId, began_ns: u64) -> bool {
        if txn.owner == self.running.owner() {
            return false;
        }
        self.recording.doubted(txn, now.0.saturating_sub(began_ns));
        self.running.get_mut(txn).is_none()
    }

    fn on_held(&mut self, now: Nanos, txn: TxnId, participant: Participant, held: Held) {
        let settled = self.running.settled(txn.owner);
        let Some(running) = self.running.get_mut(txn) else { return };
        match held {
            Held::Reply(reply) => running.coordinator.on_reply(participant, reply, &mut self.commands),
            Held::Lost => {
                running.answered = None;
                running.coordinator.give_up(participant, &mut self.commands);
                self.note(|| Note::GivenUp(txn, participant));
            }
            _ => {
                self.recording.calls.repeated += u64::from(running.counts_calls && matches!(held, Held::Retry(..)));
                if let Some(command) = self.courier.release(now, (txn, participant), held, &mut running.fates) {
                    running.send(
                        participant,
                        &Call { txn, settled, command },
                        &mut self.outgoing,
                        &mut self.recording.counts,
                    );
                }
            }
        }
        self.after_step(now, txn);
    }

    fn run(&mut self, now: Nanos, txn: TxnId, coordinator: Coordinator, user: Option<User>) {
        let counts = user.is_some_and(|user| user.counts);
        let began = Nanos(coordinator.scope().began_ns);
        let running = Running {
            coordinator,
            user,
            owes_verdict: user.is_some(),
            counts,
            counts_calls: counts || user.is_none() && self.window.is_some_and(|window| window.contains(began)),
            fates: CallFates::default(),
            is_opening: false,
            working: Members::NONE,
            answered: None,
            locked: LockedBranches::NONE,
        };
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
        let can_fail = running.coordinator.is_delivering();
        for &(to, command) in &self.commands {
            if self.courier.admit(now, (txn, to), (command, can_fail), &mut running.fates) {
                running.send(to, &Call { txn, settled, command }, &mut self.outgoing, counts);
            }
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
        if let Some(intended) = running.answered.take_if(|_| is_settled || running.coordinator.is_closing()) {
            self.recording.settled.saturating_record(now.saturating_since(intended));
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
        let age_ns = now.0.saturating_sub(running.coordinator.scope().began_ns);
        if running.counts_calls {
            self.recording.add_fates(
                txn,
                running.fates,
                age_ns >= self.shared_from_ns || txn.owner != self.running.owner(),
            );
        }
        if self.recording.in_doubt.contains_key(&txn) {
            self.recording.doubted(txn, age_ns);
            self.recording.recovered.extend(running.coordinator.verdict().map(|verdict| (txn, verdict.outcome())));
        }
        if running.coordinator.is_split() {
            self.recording.split.insert(txn);
        }
        self.note(|| Note::Settled(txn));
    }
}

impl Running {
    #[inline]
    fn send(&mut self, to: Participant, call: &Call, outgoing: &mut [Outgoing], counts: &mut TransactionCounts) {
        let is_question = matches!(call.command, Command::Ask(_));
        if self.counts && is_question {
            counts.questions += 1;
        } else if self.counts {
            counts.records += 1;
            counts.awaited_records += u64::from(self.coordinator.verdict().is_none());
        }
        if let Command::Apply(_)
        | Command::Work(..)
        | Command::WorkAndPrepare(..)
        | Command::Try(..)
        | Command::Open(_, Some(_)) = call.command
        {
            self.working = self.working.with(to);
        }
        self.is_opening = matches!(call.command, Command::Open(..));
        outgoing[usize::from(to)].queue(is_question).push_call(call);
    }

    /// Counts the rows, compensations and repeated calls that a reply shows.
    #[inline]
    fn on_script_reply(&self, now: Nanos, reply: Reply, window: Window, recording: &mut TransactionRecording) {
        let weight = u64::from(self.counts_calls);
        match reply {
            Reply::Opened(true) | Reply::Applied(_) if self.is_opening => recording.backlog.add(now, window, 1),
            Reply::Closed(true) => recording.backlog.add(now, window, -1),
            Reply::Undone(true) => recording.calls.compensated += weight,
            Reply::Opened(false) | Reply::Undone(false) | Reply::Finished(Outcome::Commit) => {
                recording.calls.repeated += weight;
            }
            _ => {}
        }
    }
}

impl Outgoing {
    /// Returns the commands, or the questions if `reads` is set.
    pub(super) fn queue(&mut self, reads: bool) -> &mut CommandQueue {
        if reads { &mut self.questions } else { &mut self.commands }
    }
}
