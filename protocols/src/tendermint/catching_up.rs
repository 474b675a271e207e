//! The exchange of decided blocks and snapshots with replicas at other heights.

use super::height::Height;
use super::ledger::Ledger;
use super::message::{Kind, Message};
use super::{Cryptography, Tendermint};
use crate::chains::{Site, only};
use crate::io::{Config, Outbox};
use crate::prng::Prng;
use crate::transfer::{Arrived, Arriving, Part, Transfer};
use crate::wire::{Frame, NodeId, Payload, PeerSet, Slot};

#[derive(Clone, Debug)]
pub(super) struct CatchingUp {
    /// The known state of each replica, by id.
    peers: Vec<Peer>,
    /// Peers that have asked for trimmed heights, and wait for a snapshot.
    lacking: PeerSet,
    arriving: Arriving,
    /// Heartbeats since the arriving snapshot has grown.
    stalled: u32,
    /// Heartbeats since its last request, or the last decision that a peer sent.
    unasked: u64,
    /// Requests since it fell behind. Each doubles the wait for the next, because a large block takes long.
    tries: u32,
    chunk: usize,
    prng: Prng,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    height: u64,
    /// The peer's height at this replica's last heartbeat. Frames of that height have had time to arrive.
    earlier_height: u64,
    /// The peer's last durable decision.
    durable: u64,
    transfer: Option<Transfer>,
    /// Heartbeats since it has acknowledged a part of the transfer.
    silent: u32,
}

impl CatchingUp {
    pub(super) fn new(config: &Config, seed: u64) -> Self {
        Self {
            peers: vec![Peer::default(); Site::of(config).replicas()],
            lacking: PeerSet::EMPTY,
            arriving: Arriving::default(),
            stalled: MAX_SILENT,
            unasked: u64::MAX,
            tries: 0,
            chunk: config.chunk.max(1),
            prng: Prng::new(seed),
        }
    }

    pub(super) fn on_status(&mut self, from: NodeId, height: u64, durable: u64) {
        let peer = &mut self.peers[from.0 as usize];
        (peer.height, peer.durable) = (height, durable);
        peer.transfer.take_if(|transfer| transfer.snapshot.stamp <= height);
    }

    /// Asks a random peer that has been ahead since the last heartbeat, unless a snapshot is arriving, or it has asked
    /// within `patience` heartbeats.
    pub(super) fn on_heartbeat(&mut self, site: Site, height: u64, patience: u64, out: &mut Outbox) {
        let mut ahead = Vec::new();
        for (id, peer) in (0..).map(NodeId).zip(&mut self.peers) {
            ahead.extend((std::mem::replace(&mut peer.earlier_height, peer.height) > height).then_some(id));
            peer.silent = peer.silent.saturating_add(1);
            peer.transfer.take_if(|_| peer.silent > MAX_SILENT);
            peer.transfer.iter_mut().for_each(Transfer::on_heartbeat);
        }
        self.stalled = self.stalled.saturating_add(1);
        if self.stalled > MAX_SILENT {
            self.arriving = Arriving::default();
        }
        self.unasked = self.unasked.saturating_add(1);
        if ahead.is_empty() {
            self.tries = 0;
        } else if self.unasked >= patience << self.tries.min(MAX_DOUBLINGS) && self.stalled > MAX_SILENT / 4 {
            let peer = ahead[self.prng.below(ahead.len() as u64) as usize];
            self.tries = self.tries.saturating_add(1);
            self.ask(site, peer, height, out);
        }
    }

    /// Notes that a peer has sent a decision, which more may follow. One that it has already counts too: another request would
    /// only add more copies to that queue.
    pub(super) fn on_decision(&mut self) {
        self.unasked = 0;
    }

    pub(super) fn on_received(&mut self, from: NodeId, [slot, offset, ..]: [u64; 6]) {
        let peer = &mut self.peers[from.0 as usize];
        let transfer = peer.transfer.as_mut().filter(|transfer| transfer.snapshot.slot == Slot(slot));
        if transfer.is_some_and(|transfer| transfer.on_received(offset).is_ok()) {
            peer.silent = 0;
        }
    }

    /// Acknowledges and sends parts of snapshots.
    pub(super) fn flush(&mut self, site: Site, ledger: &Ledger, out: &mut Outbox) {
        if let Some(Arrived { to, slot, offset }) = self.arriving.take_answer() {
            site.send(only(to), Kind::Received as u8, [slot.0, offset, 0, 0, 0, 0], Payload::EMPTY, out);
        }
        for (id, peer) in (0..).map(NodeId).zip(&mut self.peers) {
            if let Some(snapshot) = ledger.snapshot().filter(|_| self.lacking.contains(id)) {
                self.lacking = self.lacking.without(id);
                (peer.transfer, peer.silent) = (Some(Transfer::new(snapshot.clone())), 0);
            }
            while let Some((part, body)) = peer.transfer.as_mut().and_then(|transfer| transfer.next(self.chunk)) {
                site.send(
                    only(id),
                    Kind::Chunk as u8,
                    [part.slot.0, part.stamp, part.offset, part.total, 0, 0],
                    body,
                    out,
                );
            }
        }
    }

    pub(super) fn ask(&mut self, site: Site, peer: NodeId, height: u64, out: &mut Outbox) {
        self.unasked = 0;
        site.send(only(peer), Kind::Ask as u8, [height, 0, 0, 0, 0, 0], Payload::EMPTY, out);
    }

    /// The first height that some peer may lack after a crash.
    pub(super) fn needed_from(&self, site: Site) -> u64 {
        site.peers.iter().map(|id| self.peers[id.0 as usize].durable + 1).min().unwrap_or(u64::MAX)
    }

    pub(super) fn lacks_snapshot(&self) -> bool {
        !self.lacking.is_empty()
    }
}

impl<C: Cryptography> Tendermint<C> {
    /// Answers with some decisions. After the last of them the peer asks again, if there are more.
    pub(super) fn on_ask(&mut self, from: NodeId, height: u64, out: &mut Outbox) {
        let Some(decisions) = self.ledger.from(height) else {
            if self.catching_up.peers[from.0 as usize].transfer.is_none() {
                self.catching_up.lacking = self.catching_up.lacking.with(from);
            }
            return;
        };
        let last = height + MAX_DECISIONS_IN_ANSWER - 1;
        for decision in decisions.take(MAX_DECISIONS_IN_ANSWER as usize) {
            Message { detail: (decision.height == last).into(), ..decision.clone() }.send(self.site, only(from), out);
        }
    }

    pub(super) fn on_chunk(&mut self, from: NodeId, frame: &Frame, out: &mut Outbox) -> Result<(), &'static str> {
        let [slot, stamp, offset, total, ..] = frame.head.words;
        let part = Part { slot: Slot(slot), stamp, offset, total };
        part.check(frame.body.len() as u64)?;
        if stamp <= self.height.number || part.slot < self.ledger.delivered() {
            return Ok(());
        }
        let whole = self.catching_up.arriving.add(from, &part, &frame.body);
        if self.catching_up.arriving.acknowledged() > offset {
            self.catching_up.stalled = 0;
        }
        if let Some(snapshot) = whole {
            self.height = Height::new(stamp);
            let lsn = self.record_snapshot(snapshot, out);
            self.journal.await_slot(Slot(stamp - 1), lsn);
            self.catching_up.ask(self.site, from, stamp, out);
        }
        Ok(())
    }
}

/// The heartbeats without progress after which both ends give a transfer up.
const MAX_SILENT: u32 = 16;
const MAX_DOUBLINGS: u32 = 3;
const MAX_DECISIONS_IN_ANSWER: u64 = 16;
