//! A wrapper that lets the simulator check a protocol which shows nothing but its output.

use quorumbench_protocols::{
    Config, DeliveryKind, Feature, Head, Input, LogSize, Malformed, Nanos, NodeId, Outbox, Payload, Protocol, Record,
    SettingError, Settings, Slot,
};

use super::checked_protocol::{Abilities, CheckedProtocol, NodeView, Paper};

/// A protocol whose deliveries stand for its log, and whose changes of leader stand for terms.
#[derive(Debug)]
pub(crate) struct Opaque<P> {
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

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.protocol.keep_log_after(slot)
    }

    fn kept(&self) -> LogSize {
        self.protocol.kept()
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
