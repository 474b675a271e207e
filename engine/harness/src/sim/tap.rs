//! A wrapper through which the simulator sees all that a protocol takes and emits.

use std::collections::VecDeque;
use std::vec::Drain;

use quorumbench_protocols::{
    Config, Delivery, Frame, Head, Input, LogSize, Malformed, Nanos, NodeId, Outbox, Payload, Protocol, Record, Slot,
    Transmit,
};

use super::checks::Violation;
use super::contract::{Contract, Lengths};

/// Wraps a protocol, and records its deliveries and malformed inputs without changing anything.
#[derive(Debug)]
pub(super) struct Tap<P> {
    pub(super) protocol: P,
    pub(super) deliveries: Vec<Delivery>,
    pub(super) malformed: Option<Malformed>,
    /// Check of the contract, for a protocol from elsewhere.
    pub(super) contract: Option<Contract>,
    /// `None` without relays.
    pub(super) frames: Option<TappedFrames>,
}

/// The frames between a protocol and its relay layer in one turn.
#[derive(Debug, Default)]
pub(super) struct TappedFrames {
    pub(super) unwrapped: Vec<Frame>,
    pub(super) sent: Vec<Transmit>,
}

/// The mark in [`Head::reserved`] of a frame that arrived without an envelope. The protocol does not see it.
pub(super) const WITHOUT_ENVELOPE: u32 = 1;

impl<P: Protocol> Tap<P> {
    fn on(protocol: P) -> Self {
        Self { protocol, deliveries: Vec::new(), malformed: None, contract: None, frames: None }
    }

    /// Takes the first rule of the contract that the protocol has broken.
    pub(super) fn breach(&mut self) -> Option<Violation> {
        self.contract.as_mut()?.breach.take()
    }

    /// Checks the output since `before`, and copies its deliveries.
    fn observe(&mut self, before: Lengths, out: &mut Outbox) {
        if let Some(contract) = &mut self.contract {
            contract.on_output(self.protocol.leader(), before, out);
        }
        if let Some(frames) = &mut self.frames {
            // A protocol may withdraw frames of the same turn.
            frames.sent.clear();
            frames.sent.extend(out.transmits.iter().filter(|sent| sent.head.kind < Head::FIRST_FOREIGN_KIND).cloned());
        }
        self.deliveries.extend_from_slice(&out.deliveries[before.deliveries..]);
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
        if let Some(contract) = &mut self.contract {
            contract.on_input(input);
        }
        let before = Lengths::of(out);
        let stepped = self.protocol.step(now, input, out);
        self.observe(before, out);
        if let Err(malformed) = stepped {
            self.malformed = Some(malformed);
        }
        stepped
    }

    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let mut frame = Frame { head: *head, body };
        if let Some(frames) = &mut self.frames
            && std::mem::take(&mut frame.head.reserved) != WITHOUT_ENVELOPE
        {
            frames.unwrapped.push(frame.clone());
        }
        self.step(now, Input::Frame(&frame), out)
    }

    // Frames that must be watched one by one are left to `step_frame`.
    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        if self.contract.is_none() && self.frames.is_none() {
            self.protocol.step_frames(now, frames, out);
        }
    }

    fn step_batches(&mut self, now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        if self.contract.is_none() {
            let before = Lengths::of(out);
            self.protocol.step_batches(now, batches, out);
            self.observe(before, out);
        }
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        let before = Lengths::of(out);
        self.protocol.flush(now, out);
        if let Some(contract) = &mut self.contract {
            contract.on_flush(self.protocol.deadline() <= now);
        }
        self.observe(before, out);
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, out: &mut Outbox) {
        let before = Lengths::of(out);
        self.protocol.connection(now, peer, up, out);
        self.observe(before, out);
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
