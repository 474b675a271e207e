//! A client whose users run transactions. Rates, limits and response times are of users, and the sessions with the consensus
//! groups carry the commands of their coordinators: those of one turn share a batch for each group.
//!
//! Participants have no clock, so clients drive recovery: each asks all groups for old undecided transactions, and completes
//! them. After the window it goes on until no group has an undecided transaction.
//!
//! The log records of these polls do not count in the metric `records`.

use std::collections::BTreeSet;

use bytes::BytesMut;
use quorumbench_config::spec::Point;
use quorumbench_node::client::{
    CHUNK_BYTES, GroupSession, Health, Pace, Setback, Shared, Stage, TURN_COMMANDS, Workload,
};
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::load::request::Request;
use quorumbench_node::measure::Ending;
use quorumbench_node::replica::machine::bank::commands::{BankResult, MAX_COMMAND_BYTES, read_call, take_reply};
use quorumbench_protocols::commit::{Members, Scheme, TxnId};
use quorumbench_protocols::{Frame, Nanos, NodeId, Prng};

use super::check::Note;
use crate::transactions::settings::Transactions;

mod coordinators;
mod courier;
mod locked;
mod transfers;
mod unsettled;
mod users;

use coordinators::Coordinators;
use transfers::Transfers;
use users::User;

/// The part of a client that runs transactions.
#[derive(Debug)]
struct TransactionManager {
    health: Health,
    transfers: Transfers,
    coordinators: Coordinators,
    groups: Vec<Group>,
    /// The client's share of a leader's window. With that many batches in flight, only full ones are sent.
    window: usize,
    recheck_ns: u64,
    /// The time without an answer after which calls to a group fail.
    resend_ns: u64,
    /// The time after which a user gives up; `u64::MAX` without a limit.
    timeout_ns: u64,
    /// The time of the next poll for undecided transactions; never for a scheme without any.
    poll_at: Nanos,
    /// Open loop: set if the last turn reached the limit in flight.
    is_full: bool,
    chunk: BytesMut,
}

/// The traffic with one participant.
#[derive(Clone, Debug, Default)]
struct Group {
    /// The sequences of unanswered batches.
    awaited: BTreeSet<u64>,
    /// The time of the last answer, or of the first batch after all were answered.
    silent_since: Nanos,
    poll: Poll,
    /// The answer to the last poll.
    undecided: Vec<TxnId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Poll {
    #[default]
    Idle,
    /// A poll is unanswered. Transactions that began before `old_ns` are in doubt; a last poll asks for younger ones too.
    Sent { old_ns: u64, is_last: bool },
    /// A last poll found nothing.
    Done,
}

const POLLS_PER_RECHECK: u64 = 4;

pub(super) fn workload(point: &Point, client: NodeId, seed: u64, is_traced: bool) -> Option<Box<dyn Workload>> {
    let settings = Transactions::of(point);
    point.has_transactions().then(|| -> Box<dyn Workload> {
        Box::new(TransactionManager {
            health: Health::default(),
            transfers: Transfers::new(point, seed),
            coordinators: Coordinators::new(point, client, &Prng::new(seed), is_traced),
            groups: vec![Group::default(); point.cluster.groups.into()],
            window: point.batch.window.div_ceil(point.load.clients),
            recheck_ns: settings.recheck.as_nanos() as u64,
            resend_ns: point.load.resend.as_nanos() as u64,
            timeout_ns: point.load.timeout.map_or(u64::MAX, |timeout| timeout.as_nanos() as u64),
            poll_at: if settings.rules.scheme == Scheme::None { Nanos::NEVER } else { Nanos::ZERO },
            is_full: false,
            chunk: BytesMut::new(),
        })
    })
}

impl Workload for TransactionManager {
    fn receive(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> bool {
        if self.health.is_down {
            inbox.clear();
        }
        if self.is_running() {
            self.find_silent_groups(now, inbox);
            self.coordinators.expire(now);
            inbox.iter().for_each(|frame| self.on_frame(now, frame));
        }
        self.is_running()
    }

    fn load(&mut self, now: Nanos, sessions: &mut [GroupSession], shared: &mut Shared) {
        self.coordinators.on_time(now);
        self.count_setbacks(now, shared);
        self.dismiss_all(now, shared);
        self.admit(now, shared);
        self.dismiss_all(now, shared);
        if now >= self.poll_at {
            self.poll(now, shared);
        }
        for (group, session) in (0..).zip(sessions) {
            self.send(now, group, false, session, shared);
            self.send(now, group, true, session, shared);
        }
    }

    fn forget(&mut self, now: Nanos, shared: &mut Shared) {
        self.groups.fill(Group::default());
        self.dismiss_all(now, shared);
        self.coordinators.forget().into_iter().for_each(|user| dismiss(now, user, false, shared));
    }

    fn end(mut self: Box<Self>, now: Nanos, shared: &mut Shared) {
        let found = self.groups.iter().flat_map(|group| group.undecided.iter().copied());
        self.coordinators.recording.unsettled = self.coordinators.unsettled().chain(found).collect();
        self.forget(now, shared);
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.transactions = Some(Box::new(self.coordinators.recording));
        }
    }

    fn health(&mut self) -> &mut Health {
        &mut self.health
    }

    fn deadline(&self, others: Nanos) -> Nanos {
        if self.is_running() { others.min(self.poll_at).min(self.coordinators.deadline()) } else { Nanos::NEVER }
    }

    /// Returns whether the client has nothing left to settle, for itself or for others.
    fn is_done(&self) -> bool {
        let has_polled = self.poll_at == Nanos::NEVER || self.groups.iter().all(|group| group.poll == Poll::Done);
        self.health.is_down || has_polled && self.coordinators.unsettled().next().is_none()
    }
}

impl TransactionManager {
    /// Tells the coordinators which groups have owed an answer for too long, and have none among these frames.
    fn find_silent_groups(&mut self, now: Nanos, inbox: &[Frame]) {
        for frame in inbox.iter().filter(|frame| matches!(Request::read(&frame.head), Some(Request::Applied { .. }))) {
            self.groups.get_mut(usize::from(frame.head.group)).into_iter().for_each(|group| group.silent_since = now);
        }
        let is_silent = |group: &Group| !group.awaited.is_empty() && now >= group.silent_since + self.resend_ns;
        let silent = (0..).zip(&self.groups).filter(|(_, group)| is_silent(group));
        self.coordinators.courier.silent = silent.fold(Members::NONE, |silent, (group, _)| silent.with(group));
    }

    fn is_running(&self) -> bool {
        self.health == Health::default()
    }

    fn on_frame(&mut self, now: Nanos, frame: &Frame) {
        let Some(Request::Applied { first: sequence, .. } | Request::Served { sequence, .. }) =
            Request::read(&frame.head)
        else {
            return;
        };
        let from = frame.head.group;
        let Some(group) = self.groups.get_mut(usize::from(from)) else { return };
        if !group.awaited.remove(&sequence) {
            return;
        }
        let body = frame.body.pieces().concat();
        let mut results = &body[..];
        loop {
            while let Some((txn, reply)) = take_reply(&mut results) {
                self.coordinators.on_reply(now, from, txn, reply);
            }
            let Ok((result, rest)) = postcard::take_from_bytes(results) else { return };
            results = rest;
            match (result, group.poll) {
                (BankResult::Reply(txn, reply), _) => self.coordinators.on_reply(now, from, txn, reply),
                (BankResult::Undecided(found), Poll::Sent { old_ns, is_last }) => {
                    group.on_poll(found.iter().map(|&(txn, _)| txn).collect(), is_last);
                    for (txn, scope) in found.into_iter().filter(|(_, scope)| scope.began_ns < old_ns) {
                        self.coordinators.recover(now, txn, scope);
                    }
                }
                (BankResult::Rows(found), Poll::Sent { old_ns, is_last }) => {
                    group.on_poll(found.iter().map(|&(txn, _)| txn).collect(), is_last);
                    for (txn, row) in found.into_iter().filter(|(_, row)| row.began_ns < old_ns) {
                        self.coordinators.resume(now, txn, row);
                    }
                }
                (BankResult::Undecided(_) | BankResult::Rows(_), Poll::Idle | Poll::Done) => {}
            }
        }
    }

    fn dismiss_all(&mut self, now: Nanos, shared: &mut Shared) {
        self.coordinators.dismissed.drain(..).for_each(|(user, answered)| dismiss(now, user, answered, shared));
    }

    /// Marks the users whose commands were refused or sent again. Each counts once.
    fn count_setbacks(&mut self, now: Nanos, shared: &mut Shared) {
        for (setback, body) in shared.setbacks.drain(..) {
            let (Some(head), Stage::Loading { recorder, .. }) = (BatchHead::read(&body), &mut shared.stage) else {
                continue;
            };
            let mut commands = Commands::new(&head, &body);
            while let Some(command) = commands.next_command() {
                let Some(call) = read_call(command) else { continue };
                let Some(user) = self.coordinators.user_of(call.txn) else { continue };
                user.setbacks.refused |= setback == Setback::Refused;
                if setback == Setback::Resent && !std::mem::replace(&mut user.setbacks.resent, true) {
                    recorder.resent_commands(now, 1);
                }
            }
        }
    }

    /// Begins the transactions of the users who are due.
    fn admit(&mut self, now: Nanos, shared: &mut Shared) {
        let Stage::Loading { pace, recorder, window, .. } = &mut shared.stage else { return };
        self.coordinators.window.get_or_insert(*window);
        let limit = match pace {
            Pace::Closed { outstanding } => *outstanding,
            Pace::Open(_) => shared.options.in_flight_limit.min(shared.in_flight + TURN_COMMANDS),
        };
        while shared.in_flight < limit {
            let due = match pace {
                Pace::Closed { .. } => (now < window.until).then_some(now),
                Pace::Open(arrivals) => arrivals.take_due(now.min(Nanos(window.until.0 - 1))),
            };
            let Some(intended) = due else { break };
            recorder.late(intended, self.is_full.into());
            recorder.sent(now, 1);
            shared.in_flight += 1;
            let user = User::new(intended, now, window.contains(intended), self.timeout_ns);
            self.coordinators.recording.counts.users += u64::from(user.counts);
            self.coordinators.begin(now, user, self.transfers.draw());
        }
        self.is_full = matches!(pace, Pace::Open(_)) && shared.in_flight >= shared.options.in_flight_limit;
    }

    fn poll(&mut self, now: Nanos, shared: &Shared) {
        self.poll_at = now + self.recheck_ns / POLLS_PER_RECHECK;
        let is_last =
            shared.in_flight == 0 && matches!(shared.stage, Stage::Loading { window, .. } if now >= window.until);
        let old_ns = now.0.saturating_sub(self.recheck_ns);
        for (group, outgoing) in self.groups.iter_mut().zip(&mut self.coordinators.outgoing) {
            if group.poll == Poll::Idle {
                group.poll = Poll::Sent { old_ns, is_last };
                outgoing.commands.push_poll(if is_last { u64::MAX } else { old_ns });
            }
        }
    }

    /// Sends a group its commands, or its questions if `reads` is set.
    fn send(&mut self, now: Nanos, to: u16, reads: bool, session: &mut GroupSession, shared: &mut Shared) {
        let Group { awaited, silent_since, .. } = &mut self.groups[usize::from(to)];
        let command_bytes = BatchHead::PREFIX + MAX_COMMAND_BYTES;
        while let queue = self.coordinators.outgoing[usize::from(to)].queue(reads)
            && !queue.is_empty()
            && (reads || awaited.len() < self.window || queue.len() >= shared.full_batch)
            && let Some(sequence) = session.next_sequence()
        {
            let count = queue.len().min(shared.full_batch);
            if self.chunk.capacity() < BatchHead::BYTES + count * command_bytes {
                self.chunk.reserve(CHUNK_BYTES);
            }
            if awaited.is_empty() {
                *silent_since = now;
            }
            awaited.insert(sequence);
            let mut writer = session.begin_batch(&mut self.chunk, reads, &shared.options);
            queue.move_to(&mut writer, count);
            let body = writer.finish();
            if !reads {
                self.coordinators.note(|| Note::Batch(to, body.to_vec()));
            }
            session.send_unmeasured(now, (body.into(), count as u32, reads), shared);
        }
    }
}

impl Group {
    fn on_poll(&mut self, undecided: Vec<TxnId>, is_last: bool) {
        self.poll = if is_last && undecided.is_empty() { Poll::Done } else { Poll::Idle };
        self.undecided = undecided;
    }
}

/// Records that a user is answered, or given up.
fn dismiss(now: Nanos, user: User, answered: bool, shared: &mut Shared) {
    let Stage::Loading { recorder, .. } = &mut shared.stage else { return };
    shared.in_flight -= 1;
    if answered {
        recorder.answered(now, user.began, 1);
        recorder.took(now, user.intended, user.began, 1);
    } else {
        recorder.abandoned(now, 1);
        recorder.unknown(now, 1);
        recorder.gave_up(now, user.intended, user.began, 1);
    }
    if shared.keeps_fates {
        let ending = Ending { answered, refused: user.setbacks.refused, writes: true, reads: false };
        recorder.ended(now, shared.options.id, user.began, 1, ending);
    }
}
