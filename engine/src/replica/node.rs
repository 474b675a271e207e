//! A replica: its protocol, its state machine, and one turn of its loop.
//!
//! [`Node::turn`] is the same in the real driver and in the simulator: time and frames are passed in, frames are handed out,
//! and there are no sockets, threads or clocks here.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{
    Change, Delivery, DeliveryKind, Frame, Head, Input, LogSize, Lsn, Nanos, NodeId, Outbox, Payload, Protocol,
    Recipients, Record, Refusal, Slot, Transmit,
};
use quorumbench_transports::combine;
use serde::{Deserialize, Serialize};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::load::batch::{BatchHead, Commands};
use crate::load::request::{Request, WindowLoad};
use crate::replica::machine::Machine;
use crate::replica::rollback::UncommittedTail;
use crate::replica::session::{Seen, Sessions};

mod admission;
mod forwarding;
mod reads;
mod snapshots;
mod trace;

use admission::Admission;
use forwarding::Forwarding;
use reads::ReadQueue;
pub use snapshots::SnapshotPolicy;
use trace::Tracer;

/// A replica. Fill [`inbox`](Self::inbox), call [`turn`](Self::turn), send
/// [`transmits`](Self::transmits); come back at [`deadline`](Self::deadline) at the latest.
#[derive(Debug)]
pub struct Node<P, M> {
    /// Frames received since the last turn, which empties the list.
    pub inbox: Vec<Frame>,
    id: NodeId,
    /// The consensus group. Frames of other groups are refused; each frame sent carries its number.
    group: u16,
    protocol: P,
    machine: M,
    sessions: Sessions,
    /// Client batches that the leader queues or has in flight. `None` on other nodes: batches in flight may be lost with the
    /// leadership.
    admission: Option<Admission>,
    outbox: Outbox,
    /// Client batches waiting for room in the window.
    waiting: VecDeque<Frame>,
    reads: ReadQueue,
    /// `None` if followers redirect clients.
    forwarding: Option<Forwarding>,
    /// Scratch space for this turn's answers; consecutive ones are merged.
    answers: Vec<Answer>,
    results: BytesMut,
    /// The node that an operator wants as the leader.
    transfer_to: Option<NodeId>,
    /// The membership change that an operator wants.
    change: Option<Change>,
    storage: Storage,
    /// The last record reported durable since the last turn.
    durable: Option<Lsn>,
    snapshots: SnapshotPolicy,
    /// Set when a snapshot was requested.
    wants_snapshot: bool,
    /// Slots and bytes delivered since the last snapshot.
    since: LogSize,
    delivered: Slot,
    /// The last slot delivered before a restart. Slots up to it are replayed from the log and not counted again.
    counted: Slot,
    stats: NodeStats,
    tracer: Tracer,
    pub(crate) tail: UncommittedTail,
    /// The planted bug, if any.
    mutant: Switch,
}

/// When a node's records are durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Storage {
    /// At once: there is no disk, and memory stands in for it.
    #[default]
    Immediate,
    /// Once the driver says so: after each turn it takes the records from [`Node::records`], and calls [`Node::durable`]
    /// when they are written.
    Deferred,
}

/// An "applied" answer to one client, extended while consecutive batches follow.
#[derive(Debug)]
struct Answer {
    client: NodeId,
    first: u64,
    batches: u64,
    results: Bytes,
}

/// Counters of a node since its creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct NodeStats {
    /// Turns taken.
    pub turns: u64,
    /// Slots delivered with a batch, except those replayed after a restart.
    pub slots: u64,
    /// Commands in these slots, including repeated ones.
    pub commands: u64,
    /// Commands applied to the state machine, each at most once.
    pub applied: u64,
    /// Reads answered without the log.
    pub reads: u64,
    /// Batches delivered again and not applied again.
    pub duplicates: u64,
    /// Frames that no correct peer sends.
    pub malformed: u64,
    /// Batches refused because too many are waiting.
    pub busy: u64,
    /// Times the node saw leadership move to another node.
    pub leader_changes: u64,
    /// Rounds of phase 1 that the protocol began for a slot.
    pub rounds: u64,
    /// Snapshots taken.
    pub snapshots: u64,
    /// Snapshots received and restored.
    pub restored: u64,
    /// Protocol frames sent to other replicas, including heartbeats, counted once per recipient.
    pub messages: u64,
    /// Bytes of these frames, including their heads.
    pub message_bytes: u64,
}

impl NodeStats {
    /// Counts a turn's frames to other replicas, without answers to clients.
    #[inline]
    pub(super) fn count_messages(&mut self, transmits: &[Transmit]) {
        for Transmit { to, body, .. } in transmits.iter().filter(|sent| sent.head.kind < Head::FIRST_FOREIGN_KIND) {
            let messages = to.iter().count() as u64;
            self.messages += messages;
            self.message_bytes += messages * (Head::BYTES + body.len()) as u64;
        }
    }

    /// Returns the increase since `earlier`.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        combine(self, &earlier, |now, then| now - then)
    }

    /// Returns the sum of two nodes' counters.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        combine(self, &other, |a, b| a + b)
    }
}

/// The most batches that may wait for the window before clients are told "busy". Clients bound their commands in flight, so
/// a correct client never sees this.
const MAX_WAITING: usize = 1 << 17;

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Creates a replica without a disk, which takes snapshots only when the protocol asks for them.
    pub fn new(id: NodeId, protocol: P) -> Self {
        Self::with_storage(id, protocol, Storage::Immediate)
    }

    /// Creates a replica around a new or recovered protocol.
    pub fn with_storage(id: NodeId, protocol: P, storage: Storage) -> Self {
        Self {
            inbox: Vec::new(),
            id,
            group: 0,
            protocol,
            machine: M::default(),
            sessions: Sessions::default(),
            admission: None,
            outbox: Outbox::default(),
            waiting: VecDeque::new(),
            reads: ReadQueue::default(),
            forwarding: None,
            answers: Vec::new(),
            results: BytesMut::new(),
            transfer_to: None,
            change: None,
            storage,
            durable: None,
            snapshots: SnapshotPolicy::NEVER,
            wants_snapshot: false,
            since: LogSize::default(),
            delivered: Slot::ZERO,
            counted: Slot::ZERO,
            stats: NodeStats::default(),
            tracer: Tracer::default(),
            tail: UncommittedTail::default(),
            mutant: Switch::default(),
        }
    }

    /// Sets the consensus group, which must match the protocol's. Call it before anything else.
    #[must_use]
    pub fn in_group(self, group: u16) -> Self {
        Self { group, ..self }
    }

    /// Sets the snapshot policy.
    #[must_use]
    pub fn with_snapshots(self, snapshots: SnapshotPolicy) -> Self {
        Self { snapshots, ..self }
    }

    /// Sets whether a follower forwards batches to its leader instead of redirecting their clients. All replicas of a
    /// cluster need the same setting.
    #[must_use]
    pub fn with_forwarding(self, forwards: bool) -> Self {
        Self { forwarding: forwards.then(|| Forwarding::new(self.id)), ..self }
    }

    /// Plants a bug.
    #[must_use]
    pub(crate) fn with_mutant(self, mutant: Switch) -> Self {
        Self { mutant, ..self }
    }

    /// Leaves slots up to `slot` out of the counters: they were counted before a restart.
    pub(crate) fn count_from(&mut self, slot: Slot) {
        self.counted = slot;
    }

    /// Processes all input, flushes the protocol, applies what it delivers, and answers clients.
    pub fn turn(&mut self, now: Nanos) {
        let led_by = self.protocol.leader();
        self.stats.turns += 1;
        self.outbox.merges_records = self.storage == Storage::Immediate && !self.tracer.is_on();
        self.step_inbox(now);
        if let Some(lsn) = self.durable.take() {
            self.tracer.on_durable(lsn);
            self.step(now, Input::Durable(lsn));
        }
        if let Some(target) = self.transfer_to.take() {
            self.step(now, Input::Transfer(target));
        }
        if let Some(change) = self.change.take() {
            self.outbox.refused.clear();
            self.step(now, Input::Reconfigure(change));
        }
        if now >= self.protocol.deadline() {
            self.step(now, Input::Timeout);
        }
        self.ask_reads(now);
        // The loop repeats only if the flush made room for a waiting batch, or wrote a record: without a disk, records are
        // durable as soon as they are written.
        loop {
            self.admit(now);
            self.make_durable(now);
            self.protocol.flush(now, &mut self.outbox);
            self.deliver(now);
            self.snapshot(now);
            let admissible = !self.waiting.is_empty() && self.protocol.room() > 0;
            let settled = self.outbox.records.is_empty() || self.storage == Storage::Deferred;
            if settled && !admissible {
                break;
            }
        }
        self.trace_records();
        self.stats.count_messages(&self.outbox.transmits);
        self.redirect_waiting();
        self.answer();
        if let Some(forwarding) = &mut self.forwarding {
            forwarding.route_answers(self.protocol.leader() == Some(self.id), &mut self.outbox.transmits);
        }
        self.answer_reads();
        self.stats.rounds = self.protocol.rounds();
        self.stats.leader_changes += u64::from(led_by != self.protocol.leader() && self.protocol.leader().is_some());
    }

    /// The latest time for the next turn if nothing arrives.
    pub fn deadline(&self) -> Nanos {
        self.protocol.deadline()
    }

    /// Frames to send after the last turn. The transport empties the list.
    pub fn transmits(&mut self) -> &mut Vec<Transmit> {
        &mut self.outbox.transmits
    }

    /// Records to make durable after the last turn, in order. With [`Storage::Deferred`] the driver takes them after each
    /// turn; otherwise the list is always empty.
    pub fn records(&mut self) -> &mut Vec<Record> {
        &mut self.outbox.records
    }

    /// Takes the position that the log may now begin at, if it has changed: earlier records are no longer needed.
    pub fn take_release(&mut self) -> Option<Lsn> {
        // Without a disk there is no log to truncate.
        self.outbox.release.take().filter(|_| self.storage == Storage::Deferred)
    }

    /// Reports all records up to and including `lsn` as durable; the protocol learns of it in the next turn.
    pub fn durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(Some(lsn));
    }

    /// Asks the protocol to hand leadership to `target` in the next turn.
    pub fn transfer(&mut self, target: NodeId) {
        self.transfer_to = Some(target);
    }

    /// Asks the protocol to change the membership in the next turn.
    pub fn reconfigure(&mut self, change: Change) {
        self.change = Some(change);
    }

    /// The reason why the last membership change was refused, if it was.
    pub fn refused(&self) -> Option<&Refusal> {
        self.outbox.refused.first()
    }

    /// Requests a snapshot in the next turn, whatever the policy says. Does nothing if no slot was delivered since the last
    /// one.
    pub fn want_snapshot(&mut self) {
        self.wants_snapshot = self.since.slots > 0;
    }

    /// Returns whether this node believes that it is the leader.
    pub fn leads(&self) -> bool {
        self.protocol.leader() == Some(self.id)
    }

    /// The counters so far.
    pub fn stats(&self) -> NodeStats {
        self.stats
    }

    /// The last slot delivered.
    pub fn delivered(&self) -> Slot {
        self.delivered
    }

    /// The protocol, for inspection.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// The state machine, for inspection.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The protocol, for a wrapper that records its input and output.
    pub(crate) fn protocol_mut(&mut self) -> &mut P {
        &mut self.protocol
    }

    /// The state machine, for a wrapper that records its input.
    pub(crate) fn machine_mut(&mut self) -> &mut M {
        &mut self.machine
    }

    /// Drops all client sessions: a planted bug, triggered where a clock is available.
    pub(crate) fn forget_sessions(&mut self) {
        self.sessions = Sessions::default();
    }

    fn step(&mut self, now: Nanos, input: Input<'_>) {
        if self.protocol.step(now, input, &mut self.outbox).is_err() {
            self.stats.malformed += 1;
        }
    }

    fn step_inbox(&mut self, now: Nanos) {
        let mut inbox = std::mem::take(&mut self.inbox);
        for frame in inbox.drain(..) {
            if frame.head.group != self.group {
                self.stats.malformed += 1;
            } else if frame.head.kind < Head::FIRST_FOREIGN_KIND {
                self.step(now, Input::Frame(&frame));
            } else if let Some(forwarding) = &mut self.forwarding {
                if let Some(frame) = forwarding.receive(frame, self.protocol.leader(), &mut self.outbox) {
                    self.on_request(frame);
                }
            } else {
                self.on_request(frame);
            }
        }
        self.inbox = inbox;
    }

    /// Handles a client's batch: answers it if it was applied before, otherwise queues it for the window.
    fn on_request(&mut self, frame: Frame) {
        let request = Request::read(&frame.head);
        let batch = match request {
            Some(Request::Submit | Request::Read { .. }) => {
                BatchHead::read(&frame.body).filter(|head| head.client == frame.head.from.0)
            }
            _ => None,
        };
        let Some(head) = batch else {
            self.stats.malformed += 1;
            return;
        };
        // Leaderless protocols keep no order between batches: each replica proposes those it receives.
        let head = if P::LEADERLESS { BatchHead { after: 0, ..head } } else { head };
        let (client, sequence) = (frame.head.from, head.sequence);
        if let Some(Request::Read { mode, .. }) = request {
            self.on_read(mode, sequence, frame);
            return;
        }
        if !self.leads() {
            self.say(client, Request::Redirect { sequence, leader: self.protocol.leader() });
            return;
        }
        let admission = self.admission.get_or_insert_default();
        match self.sessions.seen(&head) {
            Seen::New if self.waiting.len() + admission.early() >= MAX_WAITING => {
                self.stats.busy += 1;
                self.say(client, Request::Busy { sequence });
            }
            // A resent batch whose first copy is still in flight: that copy will be answered. Queueing both would fill a
            // slow window with copies faster than it drains.
            Seen::New if admission.has(&head) => {}
            Seen::New => {
                if let Some(missing) = admission.take(head, frame, &self.sessions, &mut self.waiting) {
                    self.say(client, Request::Redirect { sequence: missing, leader: Some(self.id) });
                }
            }
            Seen::Applied(results) => self.push_answer(client, sequence, results),
            Seen::Settled => {}
        }
    }

    fn admit(&mut self, now: Nanos) {
        while !self.waiting.is_empty() && self.protocol.room() > 0 {
            let Some(frame) = self.waiting.pop_front() else { return };
            if let Some(admission) = &mut self.admission {
                admission.on_submitted(now, &frame.body);
            }
            self.step(now, Input::Submit(&frame.body));
        }
    }

    /// Without a disk, reports all written records as durable at once. They are not kept, so [`Outbox::release`] has nothing
    /// to free: they would be a second copy of the log.
    fn make_durable(&mut self, now: Nanos) {
        if self.storage == Storage::Deferred {
            return;
        }
        while let Some(last) = self.outbox.records.last() {
            let lsn = last.lsn;
            self.trace_records();
            self.tracer.on_durable(lsn);
            self.outbox.records.clear();
            self.step(now, Input::Durable(lsn));
        }
    }

    fn deliver(&mut self, now: Nanos) {
        let leads = self.leads();
        let mut deliveries = std::mem::take(&mut self.outbox.deliveries);
        for delivery in deliveries.drain(..) {
            let before = std::mem::replace(&mut self.delivered, delivery.slot);
            self.since.slots += 1;
            self.tail.on_delivery(&delivery);
            match delivery.kind {
                DeliveryKind::Batch => self.deliver_batch(now, &delivery, leads),
                DeliveryKind::Noop | DeliveryKind::Config => {}
                DeliveryKind::Snapshot => self.restore(before, &delivery.body),
            }
        }
        self.outbox.deliveries = deliveries;
    }

    fn deliver_batch(&mut self, now: Nanos, delivery: &Delivery, leads: bool) {
        let Some(head) = BatchHead::read(&delivery.body) else { return };
        self.since.bytes += delivery.body.len() as u64;
        if delivery.slot > self.counted {
            self.stats.slots += 1;
            self.stats.commands += u64::from(head.commands);
        }
        let results = self.apply(delivery.slot, &head, &delivery.body);
        if let Some(admission) = &mut self.admission {
            admission.on_applied(now, &head, &mut self.waiting);
        }
        if let (true, Some(results)) = (leads && self.answers_for(&head), results) {
            self.push_answer(NodeId(head.client), head.sequence, results);
        }
    }

    /// A leader answers all batches it delivers. Without a leader, the replica that received the batch does.
    fn answers_for(&self, head: &BatchHead) -> bool {
        !P::LEADERLESS || self.admission.as_ref().is_some_and(|admission| admission.has(head))
    }

    /// Applies a batch at most once. Returns `None` if its client no longer waits for an answer.
    fn apply(&mut self, slot: Slot, head: &BatchHead, body: &Payload) -> Option<Bytes> {
        let spoiled = (self.mutant.is(Mutant::Q7) && !self.leads()).then(|| spoiled(body));
        let body = spoiled.as_ref().unwrap_or(body);
        let seen = if self.mutant.is(Mutant::R12a) { Seen::New } else { self.sessions.seen(head) };
        match seen {
            Seen::New => {
                self.stats.applied += u64::from(head.commands);
                self.tracer.on_applied(slot, head, body);
                self.machine.apply(head, Commands::new(head, body), &mut self.results);
                // A handle on no bytes would still count references.
                let results = if self.results.is_empty() { Bytes::new() } else { self.results.split().freeze() };
                self.sessions.apply(head, results.clone());
                Some(results)
            }
            Seen::Applied(results) => {
                self.stats.duplicates += 1;
                Some(results)
            }
            Seen::Settled => {
                self.stats.duplicates += 1;
                None
            }
        }
    }

    /// Adds an answer, merged with the previous one if it follows directly.
    fn push_answer(&mut self, client: NodeId, sequence: u64, results: Bytes) {
        let joins = |answer: &&mut Answer| {
            answer.client == client && answer.first + answer.batches == sequence && answer.results.is_empty()
        };
        match self.answers.last_mut().filter(joins) {
            Some(answer) if results.is_empty() => answer.batches += 1,
            _ => self.answers.push(Answer { client, first: sequence, batches: 1, results }),
        }
    }

    fn answer(&mut self) {
        let commit_ns = self.admission.as_ref().map_or(0, Admission::commit_ns);
        let load = WindowLoad { commit_ns, waiting: self.waiting.len() as u64 };
        for Answer { client, first, batches, results } in self.answers.drain(..) {
            let head = Request::Applied { first, batches, slot: self.delivered }.head(self.id);
            let head = load.put_in(Head { group: self.group, ..head });
            self.outbox.transmit(Recipients::One(client), head, results.into());
        }
    }

    /// Redirects the clients of all waiting batches if this node does not lead.
    fn redirect_waiting(&mut self) {
        if self.leads() {
            return;
        }
        let early = self.admission.take().into_iter().flat_map(Admission::into_early);
        for frame in std::mem::take(&mut self.waiting).into_iter().chain(early) {
            self.redirect(&frame);
        }
    }

    /// Redirects a batch's client to the leader.
    fn redirect(&mut self, frame: &Frame) {
        let Some(head) = BatchHead::read(&frame.body) else { return };
        self.say(frame.head.from, Request::Redirect { sequence: head.sequence, leader: self.protocol.leader() });
    }

    fn say(&mut self, client: NodeId, request: Request) {
        let head = Head { group: self.group, ..request.head(self.id) };
        self.outbox.transmit(Recipients::One(client), head, Payload::EMPTY);
    }
}

/// Returns a copy with the last bit flipped.
fn spoiled(body: &Payload) -> Payload {
    let mut bytes = body.pieces().concat();
    bytes.last_mut().into_iter().for_each(|last| *last ^= 1);
    Bytes::from(bytes).into()
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "floors are the smallest protocols to test with")]
mod tests;
