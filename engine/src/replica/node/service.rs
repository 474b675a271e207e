//! The side of a replica that faces clients: applies delivered batches at most once, and collects the answers.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{Deliver, DeliveryKind, LogSize, Nanos, NodeId, Payload, Slot};

use super::NodeStats;
use super::admission::Admission;
use super::trace::Tracer;
use crate::load::batch::{BatchHead, Commands};
use crate::replica::machine::Machine;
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
    pub(super) delivered: Slot,
    /// The last slot delivered before a restart. Slots up to it are replayed from the log and not counted again.
    pub(super) counted: Slot,
    pub(super) tracer: Tracer,
    /// The planted bug, if any.
    pub(super) mutant: Switch,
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
    /// Adds an answer, merged with the previous one if it follows directly and neither has results.
    #[inline(always)]
    pub(super) fn push_answer(&mut self, head: &BatchHead, results: Option<Bytes>) {
        let client = NodeId(head.client);
        let first = head.sequence;
        let joins = |answer: &&mut Answer| {
            answer.client == client && answer.first + answer.batches == first && answer.results.is_empty()
        };
        match self.answers.last_mut().filter(joins) {
            Some(answer) if results.as_ref().is_none_or(Bytes::is_empty) => answer.batches += 1,
            _ => self.answers.push(Answer { client, first, batches: 1, results: results.unwrap_or_default() }),
        }
    }
}

/// Takes the deliveries of one flush.
pub(super) struct Applier<'a, M> {
    pub(super) service: &'a mut Service<M>,
    pub(super) stats: &'a mut NodeStats,
    pub(super) tail: &'a mut UncommittedTail,
    pub(super) id: NodeId,
    pub(super) now: Nanos,
    pub(super) leads: bool,
    pub(super) is_leaderless: bool,
}

impl<M: Machine> Deliver for Applier<'_, M> {
    #[inline(always)]
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        let before = std::mem::replace(&mut self.service.delivered, slot);
        self.service.since.slots += 1;
        self.tail.on_delivery(slot, kind, body);
        match kind {
            DeliveryKind::Batch => self.apply(slot, body),
            DeliveryKind::Noop | DeliveryKind::Config => {}
            DeliveryKind::Snapshot => self.restore(before, body),
        }
    }
}

impl<M: Machine> Applier<'_, M> {
    /// Applies a batch at most once, and answers it if its client still waits.
    #[inline(always)]
    fn apply(&mut self, slot: Slot, body: &Payload) {
        let Some(head) = BatchHead::read(body) else { return };
        let service = &mut *self.service;
        let spoiled = (service.mutant.is(Mutant::Q7) && !self.leads).then(|| spoiled(body));
        let body = spoiled.as_ref().unwrap_or(body);
        service.since.bytes += body.len() as u64;
        let counts = slot > service.counted;
        if counts {
            self.stats.slots += 1;
            self.stats.commands += u64::from(head.commands);
        }
        if let Some(admission) = &mut service.admission {
            admission.on_applied(self.now, &head, &mut service.waiting);
        }
        let results = if service.sessions.mark_new(&head) || service.mutant.is(Mutant::R12a) {
            self.stats.applied += u64::from(counts) * u64::from(head.commands);
            service.tracer.on_applied(slot, &head, body);
            service.machine.apply(&head, Commands::new(&head, body), &mut service.results);
            let results = (!service.results.is_empty()).then(|| service.results.split().freeze());
            results.inspect(|results| service.sessions.apply(&head, results.clone()))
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

    /// Replaces the state by a snapshot of the slot now delivered; `before` is the last slot delivered before it.
    ///
    /// # Panics
    /// Panics if the snapshot cannot be read. A replica that went on would answer from a state that no other replica has.
    #[cold]
    fn restore(&mut self, before: Slot, body: &Payload) {
        let service = &mut *self.service;
        let bytes = body.pieces().concat();
        let mut rest = &bytes[..];
        let sessions = Sessions::decode(&mut rest);
        assert!(sessions.is_some() && service.machine.restore(rest), "{}: a snapshot that cannot be read", self.id);
        service.sessions = sessions.unwrap_or_default();
        service.since = LogSize::default();
        service.tracer.on_restored(before, service.delivered);
        self.stats.restored += 1;
    }
}

/// Returns a copy with the last bit flipped.
pub(super) fn spoiled(body: &Payload) -> Payload {
    let mut bytes = body.pieces().concat();
    bytes.last_mut().into_iter().for_each(|last| *last ^= 1);
    Bytes::from(bytes).into()
}
