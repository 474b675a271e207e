//! The side of a replica that faces clients: applies delivered batches at most once, and collects the answers.

use std::collections::VecDeque;
use std::ops::Range;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::log::Entry;
use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{Deliver, Delivery, DeliveryKind, LogSize, Nanos, NodeId, Payload, Slot};

use super::NodeStats;
use super::admission::Admission;
use super::backlog::{Backlog, split_sessions};
use super::budget::TurnBudget;
use super::streak::Streak;
use super::trace::Tracer;
use crate::load::batch::BatchHead;
use crate::load::bundle;
use crate::replica::machine::{GROUP_COMMANDS, Machine};
use crate::replica::results::Results;
use crate::replica::rollback::UncommittedTail;
use crate::replica::session::{Seen, Sessions};

/// The replicated state, and the batches on their way to and from it.
#[derive(Debug, Default)]
pub(super) struct Service<M> {
    pub(super) machine: M,
    pub(super) sessions: Sessions,
    /// Client batches that the leader queues or has in flight. `None` on other nodes: batches in flight may be lost with the
    /// leadership.
    pub(super) admission: Option<Admission>,
    /// Client batches waiting for room in the window.
    pub(super) waiting: VecDeque<Payload>,
    /// This turn's answers.
    pub(super) answers: Vec<Answer>,
    pub(super) results: BytesMut,
    /// Slots and bytes delivered since the last snapshot.
    pub(super) since: LogSize,
    /// Slots and bytes by which the last snapshot began later than it was due.
    pub(super) overshoot: LogSize,
    /// The size of the last snapshot that was taken or restored.
    pub(super) snapshot_bytes: u64,
    /// The last slot that has reached the state machine.
    pub(super) delivered: Slot,
    pub(super) taking: Option<Taking>,
    /// Handles on the buffers of the last two snapshots, with their capacities. The older is first.
    pub(super) snapshot_buffers: [(BytesMut, usize); 2],
    /// The slot in the backlog after which a snapshot begins.
    pub(super) snapshot_at: Option<Slot>,
    /// `None` unless the time of applying a slot is known.
    pub(super) budget: Option<Box<TurnBudget>>,
    /// True if frames or records should leave before the slots of this flush are applied.
    pub(super) has_urgent_output: bool,
    /// A snapshot that is being restored, and slots that wait for the state machine.
    pub(super) backlog: Option<Box<Backlog>>,
    /// The count of delivered commands from which the slots of this flush wait for the next turn.
    pub(super) defers_from: u64,
    /// The number of the last turn that worked on a snapshot.
    pub(super) last_snapshot_turn: u64,
    /// Commands in the slots up to `counted`.
    pub(super) replayed: u64,
    /// The last slot delivered before a restart. Slots up to it are replayed from the log and not counted again.
    pub(super) counted: Slot,
    pub(super) tracer: Tracer,
    /// The planted bug, if any.
    pub(super) mutant: Switch,
}

/// A snapshot that is being taken.
#[derive(Debug)]
pub(super) struct Taking {
    pub(super) slot: Slot,
    /// This buffer belongs to the driver, not to a pool.
    pub(super) bytes: BytesMut,
    /// The bytes that the stubs in the sessions omit.
    pub(super) omitted: usize,
    /// True if the protocol must keep the slots after the snapshot until it is finished.
    pub(super) keeps_log: bool,
}

/// An "applied" answer to one client, extended while consecutive batches follow.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) client: NodeId,
    pub(super) first: u64,
    pub(super) batches: u64,
    pub(super) results: Bytes,
}

impl<M> Service<M> {
    /// Returns whether the state machine has only a part of a snapshot.
    pub(super) fn is_restoring(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| backlog.snapshot.is_some())
    }

    /// Returns whether even the first slot of a flush may have to wait.
    pub(super) fn may_defer_any(&self) -> bool {
        self.backlog.is_some() || self.budget.is_some()
    }

    /// Adds an answer, merged with the previous one if it follows directly and neither has results.
    #[inline(always)]
    pub(super) fn push_answer(&mut self, head: &BatchHead, results: Option<Bytes>) {
        self.push_answers(head.client, head.sequence..head.sequence + 1, results.unwrap_or_default());
    }

    /// Adds an answer to consecutive batches, of which only a single one may have results.
    #[inline(always)]
    fn push_answers(&mut self, client: u32, sequences: Range<u64>, results: Bytes) {
        let (client, first, batches) = (NodeId(client), sequences.start, sequences.end - sequences.start);
        let joins = |last: &Answer| last.client == client && last.first + last.batches == first;
        match self.answers.last_mut() {
            Some(last) if results.is_empty() && last.results.is_empty() && joins(last) => last.batches += batches,
            _ => self.answers.push(Answer { client, first, batches, results }),
        }
    }
}

/// Takes the deliveries of one flush. Call [`end_streak`](Self::end_streak) after the last.
pub(super) struct Applier<'a, M> {
    pub(super) service: &'a mut Service<M>,
    pub(super) stats: &'a mut NodeStats,
    pub(super) tail: &'a mut UncommittedTail,
    pub(super) id: NodeId,
    pub(super) now: Nanos,
    pub(super) leads: bool,
    pub(super) is_leaderless: bool,
    /// The batches in the last slots, which only the state machine and the tracer have seen.
    pub(super) streak: Streak,
    /// The commands from which on the slots after the streak wait for the next turn.
    pub(super) max_streak_commands: u64,
    /// The first batch of the streak that has no response yet. It has no results, and neither has any after it.
    pub(super) unanswered: u64,
}

impl<M: Machine> Deliver for Applier<'_, M> {
    #[inline(always)]
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        if kind == DeliveryKind::Batch
            && self.streak.commands < self.max_streak_commands
            && let Some(head) = self.streak.try_add(body)
        {
            let service = &mut *self.service;
            service.delivered = slot;
            service.tracer.on_applied(slot, &head, body);
            service.machine.apply_body(&head, body, &mut service.results);
            if !service.results.is_empty() {
                self.take_results(&[self.service.results.len()]);
            }
        } else {
            self.deliver_alone(slot, kind, body);
        }
    }

    #[inline(always)]
    fn deliver_all(&mut self, first: Slot, mut entries: &[Entry]) {
        let end = first + entries.len() as u64;
        while let Some((Entry { kind, body, .. }, rest)) = entries.split_first() {
            self.deliver(end - entries.len() as u64, *kind, body);
            let Some(next) = rest.first() else { return };
            let taken = if self.service.machine.as_counter().is_some() {
                let may_count = self.streak.len() > 0 && next.body.len() == body.len();
                if may_count { self.count_alike(body, rest) } else { 0 }
            } else {
                self.apply_together(rest)
            };
            entries = &rest[taken..];
        }
    }
}

impl<M: Machine> Applier<'_, M> {
    /// Applies the slots at the front of `entries` as long as they are small and continue the streak, and returns their number.
    /// The state machine gets many at once, so that their cache misses overlap.
    #[inline(never)]
    fn apply_together(&mut self, entries: &[Entry]) -> usize {
        let mut rest = entries;
        loop {
            let max_commands = self.max_streak_commands.saturating_sub(self.streak.commands);
            let len =
                self.streak.add_up_to(&rest[..rest.len().min(GROUP_COMMANDS)], max_commands.min(GROUP_COMMANDS as u64));
            if len == 0 {
                return entries.len() - rest.len();
            }
            let (slots, ends) = (&rest[..len], &mut [0; GROUP_COMMANDS][..len]);
            let service = &mut *self.service;
            service.tracer.on_all_applied(service.delivered + 1, slots);
            service.delivered += len as u64;
            service.machine.apply_slots(slots, &mut service.results, ends);
            if !service.results.is_empty() {
                self.take_results(ends);
            }
            rest = &rest[len..];
        }
    }

    /// Takes the next slots whose batches are like `last`, the streak's last one, if the state machine only counts commands.
    /// Returns their number.
    #[inline(never)]
    fn count_alike(&mut self, last: &Payload, entries: &[Entry]) -> usize {
        let service = &mut *self.service;
        let Some((applied, head)) = service.machine.as_counter().zip(BatchHead::read(last)) else { return 0 };
        let allowed = self.max_streak_commands.saturating_sub(self.streak.commands) / u64::from(head.commands.max(1));
        let entries = &entries[..allowed.min(entries.len() as u64) as usize];
        let batches = entries.iter().take_while(|entry| entry.kind == DeliveryKind::Batch);
        let len = self.streak.add_alike(last, batches.map(|entry| &entry.body));
        *applied += len as u64 * if service.mutant.is(Mutant::B2) { 1 } else { u64::from(head.commands) };
        service.tracer.on_all_applied(service.delivered + 1, &entries[..len]);
        service.delivered += len as u64;
        len
    }

    /// Updates the counters, the client's session and its response for the batches of the streak.
    #[inline(always)]
    pub(super) fn end_streak(&mut self) {
        self.max_streak_commands = 0;
        if self.streak.len() > 0 {
            self.account_for_streak();
        }
    }

    /// Keeps the results of the streak's last batches, and responds with them. Those of each batch end at one of `ends`.
    #[inline(never)]
    fn take_results(&mut self, ends: &[usize]) {
        let client = self.streak.client;
        let first = self.streak.sequences.end - ends.len() as u64;
        let results = Results::take(first, &mut self.service.results, ends);
        if self.leads {
            self.answer_until(first);
            let mut start = 0;
            for (sequence, &end) in (first..).zip(ends) {
                self.service.push_answers(client, sequence..sequence + 1, results.share(start..end));
                start = end;
            }
            self.unanswered = self.streak.sequences.end;
        }
        self.service.sessions.keep(client, results);
    }

    /// Responds to the streak's batches before `end` that have no results.
    #[inline(always)]
    fn answer_until(&mut self, end: u64) {
        if self.unanswered < end {
            self.service.push_answers(self.streak.client, self.unanswered..end, Bytes::new());
        }
    }

    /// Ends a streak that is not empty.
    #[inline(never)]
    fn account_for_streak(&mut self) {
        if self.leads {
            self.answer_until(self.streak.sequences.end);
        }
        let streak = std::mem::replace(&mut self.streak, Streak::CLOSED);
        let service = &mut *self.service;
        service.since.slots += streak.len();
        service.since.bytes += streak.bytes;
        self.stats.slots += streak.len();
        self.stats.commands += streak.commands;
        self.stats.applied += streak.commands;
        service.sessions.mark_all(streak.client, &streak.sequences, streak.settled);
        if let Some(admission) = &mut service.admission {
            admission.on_streak_applied(self.now, &streak);
        }
    }

    /// Takes a delivery that continues no streak. One may begin after it.
    #[inline(never)]
    fn deliver_alone(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        self.end_streak();
        self.tail.on_delivery(slot, kind, body);
        if kind == DeliveryKind::Snapshot || self.stats.commands >= self.service.defers_from {
            self.defer(slot, kind, body);
        } else if let Some(head) = self.apply_slot(slot, kind, body)
            && self.may_begin_streak(slot, &head)
        {
            self.unanswered = head.sequence + 1;
            self.streak = Streak::at(head.client, self.unanswered);
            self.max_streak_commands = self.service.defers_from.saturating_sub(self.stats.commands);
        }
    }

    /// Returns whether the client's batches after `last` would need nothing but the state machine and their responses.
    #[inline(always)]
    fn may_begin_streak(&self, slot: Slot, last: &BatchHead) -> bool {
        let service = &*self.service;
        !self.is_leaderless
            && slot >= service.counted
            && self.tail.is_empty()
            && service.sessions.new_from(last.client) == last.sequence + 1
            && service.admission.as_ref().is_none_or(|admission| admission.early() == 0)
            && !service.mutant.is(Mutant::Q7)
            && !service.mutant.is(Mutant::R12a)
    }

    /// Takes a delivery that may have to wait for a later turn, as all after it then must.
    #[cold]
    #[inline(never)]
    fn defer(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        if kind == DeliveryKind::Snapshot {
            self.begin_restore(slot, body);
        } else if self.service.backlog.is_none()
            && let Some(budget) = &mut self.service.budget
            && budget.pay_in_full(bundle::commands(body), self.service.has_urgent_output)
        {
            self.apply_slot(slot, kind, body);
        } else {
            self.service.backlog.get_or_insert_default().push(slot, kind, body);
        }
        self.service.defers_from = if self.service.may_defer_any() { 0 } else { u64::MAX };
    }

    /// Applies a slot. Returns the header of its batch, if it has only one.
    #[inline(always)]
    fn apply_slot(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) -> Option<BatchHead> {
        self.service.delivered = slot;
        self.service.since.slots += 1;
        if kind != DeliveryKind::Batch {
            return None;
        }
        let Some(head) = BatchHead::read(body) else {
            self.apply_bundle(slot, body);
            return None;
        };
        self.apply(slot, head, body, true);
        Some(head)
    }

    #[inline(never)]
    fn apply_bundle(&mut self, slot: Slot, body: &Payload) {
        for (index, (head, batch)) in bundle::batches(body).enumerate() {
            self.apply(slot, head, &batch, index == 0);
        }
    }

    /// Applies a batch at most once, and answers it if its client still waits.
    #[inline(always)]
    fn apply(&mut self, slot: Slot, head: BatchHead, body: &Payload, is_first_of_slot: bool) {
        let service = &mut *self.service;
        let spoiled = (service.mutant.is(Mutant::Q7) && !self.leads).then(|| spoiled(body));
        let body = spoiled.as_ref().unwrap_or(body);
        service.since.bytes += body.len() as u64;
        let counts = slot > service.counted;
        if counts {
            self.stats.slots += u64::from(is_first_of_slot);
            self.stats.commands += u64::from(head.commands);
        } else {
            service.replayed += u64::from(head.commands);
        }
        if let Some(admission) = &mut service.admission {
            admission.on_applied(self.now, &head, &mut service.waiting);
        }
        let results = if service.sessions.mark_new(&head) || service.mutant.is(Mutant::R12a) {
            self.stats.applied += u64::from(counts) * u64::from(head.commands);
            service.tracer.on_applied(slot, &head, body);
            service.machine.apply_body(&head, body, &mut service.results);
            let results = (!service.results.is_empty()).then(|| service.results.split().freeze());
            results
                .inspect(|results| service.sessions.keep(head.client, Results::of_one(head.sequence, results.clone())))
        } else {
            self.stats.duplicates += 1;
            let Seen::Applied(results) = service.sessions.seen(&head) else { return };
            Some(results)
        };
        // A leader answers all batches it delivers. Without a leader, the replica that received the batch does.
        if self.leads && (!self.is_leaderless || service.admission.as_ref().is_some_and(|taken| taken.has(&head))) {
            service.push_answer(&head, results);
        }
    }

    /// Begins to replace the state by the snapshot of `slot`, which includes all slots that wait.
    ///
    /// # Panics
    /// If the snapshot cannot be read, now or in a later step. A replica that went on would answer from a state that no other
    /// replica has.
    #[cold]
    fn begin_restore(&mut self, slot: Slot, body: &Payload) {
        let Some((sessions, state)) = split_sessions(body) else { self.fail() };
        self.service.taking = None;
        self.service.snapshot_at = None;
        if let Some(budget) = &mut self.service.budget {
            budget.prepaid = 0;
        }
        self.service.snapshot_bytes = body.len() as u64;
        let progress = self.service.machine.begin_restore(&state);
        let mut backlog = Box::new(Backlog::of_snapshot(slot, sessions));
        self.on_progress(&mut backlog, progress);
        self.service.backlog = progress.is_pending().then_some(backlog);
    }

    /// Takes the next step of the snapshot, or applies slots that have waited.
    #[inline(never)]
    pub(super) fn work_off_backlog(&mut self) {
        let Some(mut backlog) = self.service.backlog.take() else { return };
        if backlog.snapshot.is_some() {
            let progress = self.service.machine.restore_step();
            self.on_progress(&mut backlog, progress);
        }
        backlog.begin_step();
        while self.service.snapshot_at != Some(self.service.delivered)
            && let Some(Delivery { slot, kind, body }) = backlog.take_next(self.service.budget.as_deref_mut())
        {
            self.apply_slot(slot, kind, &body);
        }
        self.service.backlog = (!backlog.is_empty()).then_some(backlog);
    }

    /// Takes over the snapshot's slot and sessions once the state machine has all of it.
    fn on_progress(&mut self, backlog: &mut Backlog, progress: Poll<bool>) {
        self.service.last_snapshot_turn = self.stats.turns;
        if progress == Poll::Ready(false) {
            self.fail();
        }
        let Some((slot, sessions)) = backlog.snapshot.take_if(|_| progress.is_ready()) else { return };
        let service = &mut *self.service;
        service.tracer.on_restored(service.delivered, slot);
        service.delivered = slot;
        service.sessions = sessions;
        (service.since, service.overshoot) = Default::default();
        self.stats.restored += 1;
    }

    fn fail(&self) -> ! {
        panic!("replica {}: the state machine cannot read a snapshot", self.id)
    }
}

/// Returns a copy with the last bit flipped.
fn spoiled(body: &Payload) -> Payload {
    let mut bytes = body.pieces().concat();
    bytes.last_mut().into_iter().for_each(|last| *last ^= 1);
    Bytes::from(bytes).into()
}
