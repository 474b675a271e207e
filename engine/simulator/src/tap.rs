//! A wrapper through which the simulator sees all that a protocol takes and emits.

use std::collections::VecDeque;
use std::vec::Drain;

use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{
    Config, Deliver, Delivery, DeliveryKind, Frame, Head, Input, Leadership, LogSize, Malformed, Nanos, NodeId, Outbox,
    Payload, Protocol, Record, Slot, Transmit,
};

use super::checks::{Violation, same};
use super::contract::{Contract, Lengths};
use super::coverage::Coverage;

/// Wraps a protocol, and records its deliveries and malformed inputs without changing anything. It passes each method
/// on to the same one of the protocol, so that the code of a benchmark runs.
#[derive(Debug)]
pub(super) struct Tap<P> {
    pub(super) protocol: P,
    pub(super) deliveries: Vec<Delivery>,
    pub(super) malformed: Option<Malformed>,
    /// Check of the contract, for a protocol from elsewhere.
    pub(super) contract: Option<Contract>,
    /// `None` without relays.
    pub(super) frames: Option<TappedFrames>,
    /// The bursts since this was last taken.
    pub(super) coverage: Coverage,
    /// The time of the last flush.
    flushed_at: Nanos,
}

/// The frames between a protocol and its relay layer in one turn.
#[derive(Debug, Default)]
pub(super) struct TappedFrames {
    pub(super) unwrapped: Vec<Frame>,
    pub(super) sent: Vec<Transmit>,
}

/// The mark in [`Head::reserved`] of a frame that arrived without an envelope. The protocol does not see it.
pub(super) const WITHOUT_ENVELOPE: u32 = 1;

/// Most frames or batches that a burst is offered. They are copied for each, to show which ones it has taken.
const MAX_BURST: usize = 64;

impl<P: Protocol> Tap<P> {
    fn on(protocol: P) -> Self {
        Self {
            protocol,
            deliveries: Vec::new(),
            malformed: None,
            contract: None,
            frames: None,
            coverage: Coverage::default(),
            flushed_at: Nanos::ZERO,
        }
    }

    /// Takes the first rule of the contract that the protocol has broken.
    pub(super) fn breach(&mut self) -> Option<Violation> {
        self.contract.as_mut()?.breach.take()
    }

    /// Checks the output since `before`.
    fn observe(&mut self, before: Lengths, out: &mut Outbox) {
        if let Some(contract) = &mut self.contract {
            contract.on_output(self.protocol.leader(), before, out);
        }
        if let Some(frames) = &mut self.frames {
            // A protocol may withdraw frames of the same turn.
            frames.sent.clear();
            frames.sent.extend(out.transmits.iter().filter(|sent| sent.head.kind < Head::FIRST_FOREIGN_KIND).cloned());
        }
    }

    /// Runs a step of the protocol that takes one input.
    fn watch(
        &mut self,
        input: Input<'_>,
        out: &mut Outbox,
        step: impl FnOnce(&mut P, &mut Outbox) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        if let Some(contract) = &mut self.contract {
            contract.on_input(input);
        }
        let before = Lengths::of(out);
        let stepped = step(&mut self.protocol, out);
        self.observe(before, out);
        if let Err(malformed) = stepped {
            self.malformed = Some(malformed);
        }
        stepped
    }

    /// Returns a frame as the protocol gets it.
    fn unmarked(&self, frame: &Frame) -> Frame {
        let reserved = if self.frames.is_some() { 0 } else { frame.head.reserved };
        Frame { head: Head { reserved, ..frame.head }, body: frame.body.clone() }
    }

    /// Records a frame that the protocol has taken, if it came out of an envelope.
    fn on_taken(&mut self, frame: &Frame) {
        let unmarked = self.unmarked(frame);
        if let Some(frames) = &mut self.frames
            && frame.head.reserved != WITHOUT_ENVELOPE
        {
            frames.unwrapped.push(unmarked);
        }
    }
}

impl<P: Protocol> Protocol for Tap<P> {
    const LEADERLESS: bool = P::LEADERLESS;
    const SNAPSHOT_RECORD: Option<u8> = P::SNAPSHOT_RECORD;

    fn new(config: &Config, seed: u64) -> Self {
        Self::on(P::new(config, seed))
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        P::recover(config, seed, records).map(Self::on)
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        self.watch(input, out, |protocol, out| protocol.step(now, input, out))
    }

    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let marked = Frame { head: *head, body };
        self.on_taken(&marked);
        let Frame { head, body } = self.unmarked(&marked);
        self.watch(Input::Frame(&marked), out, |protocol, out| protocol.step_frame(now, &head, body, out))
    }

    fn step_batch(&mut self, now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.watch(Input::Submit(&batch), out, |protocol, out| protocol.step_batch(now, batch.clone(), out))
    }

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        let offered = &frames.as_slice()[..frames.len().min(MAX_BURST)];
        let mut copies: Vec<_> = offered.iter().map(|frame| self.unmarked(frame)).collect();
        let mut left = copies.drain(..);
        let before = Lengths::of(out);
        self.protocol.step_frames(now, &mut left, out);
        let (taken, rest) = offered.split_at(offered.len() - left.len());
        if let Some(contract) = &mut self.contract {
            let is_same = |(frame, left): (&Frame, Frame)| frame.head.words == left.head.words;
            contract.on_frames(taken, rest.iter().zip(left).all(is_same));
        }
        if taken.len() > 1 {
            self.coverage.follower_bursts += 1;
            self.coverage.relayed_bursts += u64::from(self.frames.is_some());
            self.coverage.merged_bursts += u64::from(out.merges_records);
        }
        let len = taken.len();
        frames.take(len).for_each(|frame| self.on_taken(&frame));
        self.observe(before, out);
    }

    fn step_batches(&mut self, now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        let offered: Vec<_> = batches.iter().take(MAX_BURST).cloned().collect();
        let mut left = VecDeque::from(offered.clone());
        let before = Lengths::of(out);
        self.protocol.step_batches(now, &mut left, out);
        let (taken, rest) = offered.split_at(offered.len().saturating_sub(left.len()));
        if let Some(contract) = &mut self.contract {
            contract.on_batches(taken, rest.len() == left.len() && rest.iter().zip(&left).all(|(a, b)| same(a, b)));
        }
        if taken.len() > 1 {
            self.coverage.leader_bursts += 1;
            self.coverage.merged_bursts += u64::from(out.merges_records);
        }
        batches.drain(..taken.len());
        self.observe(before, out);
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        let mut deliveries = Vec::new();
        self.begin_flush(now, out);
        self.end_flush(out, &mut deliveries);
        out.deliveries.append(&mut deliveries);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        let before = Lengths::of(out);
        self.protocol.begin_flush(now, out);
        self.flushed_at = now;
        self.observe(before, out);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        let before = Lengths::of(out);
        let mut tee = Tee { machine, deliveries: &mut self.deliveries, contract: self.contract.as_mut() };
        self.protocol.end_flush(out, &mut tee);
        if let Some(contract) = &mut self.contract {
            contract.on_flush(self.protocol.deadline() <= self.flushed_at);
        }
        self.observe(before, out);
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, out: &mut Outbox) {
        let before = Lengths::of(out);
        self.protocol.connection(now, peer, up, out);
        self.observe(before, out);
    }

    fn leadership(&self) -> Leadership {
        self.protocol.leadership()
    }

    fn on_heartbeat(&mut self, now: Nanos, peer: NodeId) {
        self.protocol.on_heartbeat(now, peer);
    }

    fn deadline(&self) -> Nanos {
        self.protocol.deadline()
    }

    fn room(&self) -> usize {
        self.protocol.room()
    }

    fn rounds(&self) -> u64 {
        self.protocol.rounds()
    }

    fn wants_snapshot(&self) -> bool {
        self.protocol.wants_snapshot()
    }

    fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        let before = Lengths::of(out);
        let has_begun = self.protocol.begin_snapshot(slot, out);
        self.observe(before, out);
        has_begun
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.protocol.keep_log_after(slot)
    }

    fn kept(&self) -> LogSize {
        self.protocol.kept()
    }

    fn leader(&self) -> Option<NodeId> {
        self.protocol.leader()
    }
}

/// Copies the slots on their way to a state machine. After a breach it gets none, so that the driver does not fail on them first.
struct Tee<'a, M> {
    machine: &'a mut M,
    deliveries: &'a mut Vec<Delivery>,
    contract: Option<&'a mut Contract>,
}

impl<M> Tee<'_, M> {
    /// Copies a slot, and returns whether it may pass.
    fn copy(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) -> bool {
        let delivery = Delivery { slot, kind, body: body.clone() };
        let passes = self.contract.as_mut().is_none_or(|contract| contract.admits(&delivery));
        self.deliveries.push(delivery);
        passes
    }
}

impl<M: Deliver> Deliver for Tee<'_, M> {
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        if self.copy(slot, kind, body) {
            self.machine.deliver(slot, kind, body);
        }
    }

    fn deliver_all(&mut self, first: Slot, entries: &[Entry]) {
        if (first.0..).zip(entries).all(|(slot, entry)| self.copy(Slot(slot), entry.kind, &entry.body)) {
            self.machine.deliver_all(first, entries);
        }
    }
}
