//! A wrapper that lets the simulator check a protocol which shows nothing but its output.

use std::collections::VecDeque;
use std::vec::Drain;

use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{
    Config, Deliver, DeliveryKind, Feature, Frame, Head, Input, Leadership, LogSize, Malformed, Nanos, NodeId, Outbox,
    Payload, Protocol, Record, SettingError, Settings, Slot,
};

use super::checked_protocol::{Abilities, CheckedProtocol, NodeView, Paper};

/// A protocol whose deliveries stand for its log, and whose changes of leader stand for terms.
#[derive(Debug)]
pub struct Opaque<P> {
    protocol: P,
    id: NodeId,
    leader: Option<NodeId>,
    /// Changes of its leader since its start.
    term: u64,
    delivered: Slot,
}

impl<P: Protocol> Opaque<P> {
    fn around(protocol: P, config: &Config) -> Self {
        Self { protocol, id: config.id, leader: None, term: 0, delivered: Slot::ZERO }
    }

    fn observe(&mut self, out: &Outbox) {
        let leader = self.protocol.leader();
        self.term += u64::from(std::mem::replace(&mut self.leader, leader) != leader);
        self.delivered = out.deliveries.last().map_or(self.delivered, |delivery| delivery.slot);
    }
}

impl<P: Protocol> Protocol for Opaque<P> {
    const LEADERLESS: bool = P::LEADERLESS;
    const SNAPSHOT_RECORD: Option<u8> = P::SNAPSHOT_RECORD;
    const FEATURES: &'static [Feature] = P::FEATURES;

    fn new(config: &Config, seed: u64) -> Self {
        Self::around(P::new(config, seed), config)
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        P::recover(config, seed, records).map(|protocol| Self::around(protocol, config))
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.protocol.configure(settings)
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        let stepped = self.protocol.step(now, input, out);
        self.observe(out);
        stepped
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.protocol.flush(now, out);
        self.observe(out);
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, out: &mut Outbox) {
        self.protocol.connection(now, peer, up, out);
    }

    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let stepped = self.protocol.step_frame(now, head, body, out);
        self.observe(out);
        stepped
    }

    fn step_batch(&mut self, now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let stepped = self.protocol.step_batch(now, batch, out);
        self.observe(out);
        stepped
    }

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        self.protocol.step_frames(now, frames, out);
        self.observe(out);
    }

    fn step_batches(&mut self, now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        self.protocol.step_batches(now, batches, out);
        self.observe(out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.protocol.begin_flush(now, out);
        self.observe(out);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        self.protocol.end_flush(out, &mut LastSlot { machine, delivered: &mut self.delivered });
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

    fn leader(&self) -> Option<NodeId> {
        self.protocol.leader()
    }

    fn wants_snapshot(&self) -> bool {
        self.protocol.wants_snapshot()
    }

    fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        self.protocol.begin_snapshot(slot, out)
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.protocol.keep_log_after(slot)
    }

    fn kept(&self) -> LogSize {
        self.protocol.kept()
    }
}

/// Records the last slot that a state machine gets.
struct LastSlot<'a, M> {
    machine: &'a mut M,
    delivered: &'a mut Slot,
}

impl<M: Deliver> Deliver for LastSlot<'_, M> {
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        *self.delivered = slot;
        self.machine.deliver(slot, kind, body);
    }

    fn deliver_all(&mut self, first: Slot, entries: &[Entry]) {
        if let Some(after_first) = entries.len().checked_sub(1) {
            *self.delivered = first + after_first as u64;
        }
        self.machine.deliver_all(first, entries);
    }
}

impl<P: Protocol + Send + 'static> CheckedProtocol for Opaque<P> {
    const PAPER: Paper = Paper::Unknown;
    // The checks of a changing membership need each node's own.
    const ABILITIES: Abilities = Abilities { members: false, ..Abilities::of(P::FEATURES) };

    fn view(&self) -> NodeView {
        let leads = self.leader == Some(self.id) && !P::LEADERLESS;
        let role = match self.leader {
            _ if leads => 'L',
            Some(_) => 'F',
            None => '?',
        };
        NodeView {
            term: self.term,
            role,
            leads,
            committed: self.delivered,
            last: self.delivered,
            ..NodeView::default()
        }
    }

    fn stamp(&self, _: Slot) -> Option<u64> {
        None
    }

    fn entry(&self, _: Slot) -> Option<(DeliveryKind, &Payload)> {
        None
    }

    fn describe(head: &Head) -> String {
        let used = head.words.iter().rposition(|&word| word != 0).map_or(0, |last| last + 1);
        format!("kind {} {:?} {} B", head.kind, &head.words[..used], head.body_len)
    }
}
