//! A protocol with every method of `Protocol` and `CheckedProtocol`. It leaves the consensus to `Tiny`.

use std::collections::VecDeque;
use std::ops::Range;
use std::vec::Drain;

use quorumbench::protocols::log::Entry;
use quorumbench::protocols::{
    Config, Deliver, Delivery, DeliveryKind, Feature, Frame, Head, Input, Leadership, LogSize, Malformed, Nanos,
    NodeId, Outbox, Payload, PeerSet, Protocol, Record, SettingError, Settings, Slot,
};
use quorumbench::sim::{Abilities, Carried, CheckedProtocol, Membership, NodeView, Paper, Promised, Vote};

use crate::tiny::Tiny;

pub(crate) struct Whole {
    tiny: Tiny,
    id: NodeId,
    delivered: Slot,
}

#[deny(clippy::missing_trait_methods)]
impl Protocol for Whole {
    const LEADERLESS: bool = false;
    const SNAPSHOT_RECORD: Option<u8> = None;
    const FEATURES: &'static [Feature] = Tiny::FEATURES;

    fn new(config: &Config, seed: u64) -> Self {
        Self { tiny: Tiny::new(config, seed), id: config.id, delivered: Slot::ZERO }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        Ok(Self { tiny: Tiny::recover(config, seed, records)?, id: config.id, delivered: Slot::ZERO })
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.tiny.configure(settings)
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        self.tiny.step(now, input, out)
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.tiny.flush(now, out);
        self.delivered = out.deliveries.last().map_or(self.delivered, |delivery| delivery.slot);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.flush(now, out);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        for Delivery { slot, kind, body } in out.deliveries.drain(..) {
            machine.deliver_all(slot, &[Entry { stamp: 0, kind, body }]);
        }
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, out: &mut Outbox) {
        self.tiny.connection(now, peer, up, out);
    }

    fn leadership(&self) -> Leadership {
        self.tiny.leadership()
    }

    fn on_heartbeat(&mut self, now: Nanos, peer: NodeId) {
        self.tiny.on_heartbeat(now, peer);
    }

    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.tiny.step_frame(now, head, body, out)
    }

    fn step_batch(&mut self, now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.tiny.step_batch(now, batch, out)
    }

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        self.tiny.step_frames(now, frames, out);
    }

    fn step_batches(&mut self, now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        self.tiny.step_batches(now, batches, out);
    }

    fn deadline(&self) -> Nanos {
        self.tiny.deadline()
    }

    fn room(&self) -> usize {
        self.tiny.room()
    }

    fn leader(&self) -> Option<NodeId> {
        self.tiny.leader()
    }

    fn rounds(&self) -> u64 {
        self.tiny.rounds()
    }

    fn wants_snapshot(&self) -> bool {
        self.tiny.wants_snapshot()
    }

    fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        self.tiny.begin_snapshot(slot, out)
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.tiny.keep_log_after(slot)
    }

    fn kept(&self) -> LogSize {
        self.tiny.kept()
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        self.tiny.uncommitted()
    }

    fn committed_members(&self) -> Option<(PeerSet, PeerSet)> {
        self.tiny.committed_members()
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.tiny.counters()
    }

    fn count_during(&mut self, window: Range<Nanos>) {
        self.tiny.count_during(window);
    }

    fn notes(&self) -> Vec<u8> {
        self.tiny.notes()
    }
}

/// `Tiny` does not show its log, so the getters have nothing to add to its deliveries.
#[deny(clippy::missing_trait_methods)]
impl CheckedProtocol for Whole {
    const PAPER: Paper = Paper::Unknown;
    const ABILITIES: Abilities = Abilities::of(Self::FEATURES);

    fn view(&self) -> NodeView {
        let leads = self.leader() == Some(self.id);
        let role = if leads { 'L' } else { 'F' };
        NodeView { role, leads, committed: self.delivered, last: self.delivered, ..NodeView::default() }
    }

    fn stamp(&self, _: Slot) -> Option<u64> {
        None
    }

    fn entry(&self, _: Slot) -> Option<(DeliveryKind, &Payload)> {
        None
    }

    fn members(&self) -> Option<Membership> {
        None
    }

    fn promised(&self) -> Promised {
        Promised::default()
    }

    fn accepted(&self, _: Slot) -> Option<(u64, &Payload)> {
        None
    }

    fn vote(_: &Record) -> Option<Vote<'_>> {
        None
    }

    fn carried(_: &Frame) -> Option<Carried> {
        None
    }

    fn describe(head: &Head) -> String {
        format!("kind {}", head.kind)
    }
}
