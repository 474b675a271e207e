//! Who hears whom among replicas that relay for several consensus groups.
//!
//! A leader cannot see the frames of other groups, behind which its own may wait at a relay. So each replica regularly tells
//! all others which of them it hears, which tells such a queue from a broken link.

use quorumbench_protocols::{Config, Head, Nanos, NodeId, Payload, PeerSet, Recipients, Transmit};

/// The replicas that one replica hears.
#[derive(Debug)]
pub(super) struct Reachability {
    id: NodeId,
    peers: PeerSet,
    interval_ns: u64,
    /// The silence after which a peer is no longer listed as heard.
    silence_ns: u64,
    send_at: Nanos,
    /// The time until which each peer is listed.
    heard_until: Vec<Nanos>,
}

impl Reachability {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            id: config.id,
            peers: (config.voters | config.observers).without(config.id),
            interval_ns: config.heartbeat.0,
            silence_ns: config.heartbeat.0 / 2 + config.election_timeout.0 / 2,
            send_at: Nanos::ZERO,
            heard_until: vec![Nanos::ZERO; PeerSet::CAPACITY],
        }
    }

    /// Takes a frame that [`is_reachability`], and returns the replicas that its sender hears.
    pub(super) fn receive(&mut self, now: Nanos, head: &Head) -> PeerSet {
        if let Some(until) = self.heard_until.get_mut(head.from.0 as usize) {
            *until = now.later(self.silence_ns);
        }
        PeerSet::from_bits(head.words[0])
    }

    /// Returns the frame for all peers, if it is due.
    #[inline]
    pub(super) fn send(&mut self, now: Nanos) -> Option<Transmit> {
        if now < self.send_at {
            return None;
        }
        self.send_at = now.later(self.interval_ns);
        let heard: PeerSet = self.peers.iter().filter(|peer| now < self.heard_until[peer.0 as usize]).collect();
        let head = Head { kind: KIND, from: self.id, words: [heard.bits(), 0, 0, 0, 0, 0], ..Head::default() };
        Some(Transmit { to: Recipients::Peers(self.peers), head, body: Payload::EMPTY })
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.send_at
    }
}

/// Returns whether a frame lists the replicas that its sender hears.
#[inline]
pub fn is_reachability(head: &Head) -> bool {
    head.kind == KIND
}

const KIND: u8 = Head::FIRST_FOREIGN_KIND + 0x31;
