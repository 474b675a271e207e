//! The parts that [`tendermint`](crate::tendermint) and [`nakamoto`](crate::nakamoto) share: the pool of batches, the
//! contents of blocks, and the weights of replicas.

use std::borrow::Cow;

use crate::io::{Config, Outbox};
use crate::settings::Settings;
use crate::wire::{Head, NodeId, Payload, PeerSet, Recipients};

mod batches;
mod pool;

pub(crate) use batches::Batches;
pub(crate) use pool::Pool;

/// The ids of a node and of the others, which are the first replicas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Site {
    pub(crate) id: NodeId,
    pub(crate) group: u16,
    pub(crate) peers: PeerSet,
}

impl Site {
    pub(crate) fn of(config: &Config) -> Self {
        Self { id: config.id, group: config.group, peers: config.peers() }
    }

    pub(crate) fn replicas(self) -> usize {
        self.peers.with(self.id).end()
    }

    pub(crate) fn head(self, kind: u8, words: [u64; 6]) -> Head {
        Head { kind, words, from: self.id, group: self.group, ..Head::default() }
    }

    pub(crate) fn send(self, to: PeerSet, kind: u8, words: [u64; 6], body: Payload, out: &mut Outbox) {
        if !to.is_empty() {
            out.transmit(Recipients::Peers(to), self.head(kind, words), body);
        }
    }

    /// Returns the weight of each replica: the setting `weight` for replica 0, and 1 for the others.
    pub(crate) fn weights(self, settings: &Settings) -> Vec<u64> {
        let mut weights = vec![1; self.replicas()];
        weights[0] = settings.count("weight").unwrap_or(1).max(1);
        weights
    }
}

pub(crate) fn only(id: NodeId) -> PeerSet {
    PeerSet::EMPTY.with(id)
}

/// Returns the bytes of a short payload, which are copied only if they are in several pieces.
pub(crate) fn contiguous(payload: &Payload) -> Cow<'_, [u8]> {
    match payload.pieces() {
        [whole] => Cow::Borrowed(whole),
        pieces => Cow::Owned(pieces.iter().flatten().copied().collect()),
    }
}
