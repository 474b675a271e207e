//! Plumtree: Leitão, Pereira, Rodrigues, *Epidemic Broadcast Trees* (SRDS 2007), algorithms 1 and 2.
//!
//! A node sends a new update over its eager links, and announces it with IHAVE over its lazy ones. Links begin eager, and
//! a duplicate makes its link lazy (PRUNE). A node that still lacks an announced update after the graft timeout asks for
//! it with GRAFT, which makes that link eager; it asks the next announcer every two cycles. The optimization of section
//! 3.8 is left out, because every message takes one cycle, so the first path is a shortest one.
//!
//! Messages received in a cycle are processed at its end: updates first, then PRUNE, IHAVE and GRAFT. The answers are
//! sent in the node's next turn.

use std::collections::{BTreeMap, VecDeque};

use super::Gossip;
use super::config::Style;
use super::message::Message;
use crate::io::Outbox;
use crate::wire::{NodeId, Payload, Slot};

/// A node's links in the tree, and its pending messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    /// Peers, each with whether its link is lazy: a lazy link only announces updates.
    links: Vec<(u32, bool)>,
    heard: Heard,
    /// New updates, to send to all peers in the next turn.
    fresh: Vec<Slot>,
    /// Updates that a peer has asked for with GRAFT.
    asked: Vec<(NodeId, Slot)>,
    /// Peers to send PRUNE, because their update was a duplicate.
    prunes: Vec<NodeId>,
    /// Updates that were announced and have not arrived.
    missing: BTreeMap<Slot, Missing>,
}

/// Messages received in this cycle.
#[derive(Clone, Debug, Default)]
struct Heard {
    updates: Vec<(NodeId, Slot)>,
    prunes: Vec<NodeId>,
    announced: Vec<(NodeId, Slot)>,
    grafts: Vec<(NodeId, Slot)>,
}

/// An announced update: the peers that announced it, in order, and the cycle at whose start the timer ends, if it runs.
#[derive(Clone, Debug, Default)]
struct Missing {
    announced: VecDeque<NodeId>,
    timer: Option<u64>,
}

/// Cycles that a graft and its answer take: the second timer (section 3.6).
const ROUND_TRIP: u64 = 2;

impl Tree {
    /// Returns whether there is anything to process, send or wait for.
    pub(super) fn is_busy(&self) -> bool {
        let Heard { updates, prunes, announced, grafts } = &self.heard;
        let heard = updates.len() + prunes.len() + announced.len() + grafts.len();
        let to_say = self.fresh.len() + self.asked.len() + self.prunes.len();
        heard + to_say > 0 || self.missing.values().any(|missing| missing.timer.is_some())
    }

    /// Replaces the peers. New links are eager (`NeighborUp`), existing ones stay as they are, and others are removed
    /// (`NeighborDown`).
    pub(super) fn set_peers(&mut self, peers: &[u32]) {
        let lazy = |peer: u32| self.links.iter().any(|&(linked, is_lazy)| linked == peer && is_lazy);
        self.links = peers.iter().map(|&peer| (peer, lazy(peer))).collect();
    }

    /// Queues an update that begins here.
    pub(super) fn begin(&mut self, number: Slot) {
        self.fresh.push(number);
    }

    fn make_lazy(&mut self, peer: NodeId, is_lazy: bool) {
        if let Some(link) = self.links.iter_mut().find(|link| link.0 == peer.0) {
            link.1 = is_lazy;
        }
    }

    /// Records an IHAVE, and starts the timer unless it runs.
    fn note(&mut self, from: NodeId, number: Slot, timer: u64) {
        let missing = self.missing.entry(number).or_default();
        missing.announced.push_back(from);
        missing.timer.get_or_insert(timer);
    }

    /// Chooses a peer to ask for each update whose timer has ended. Nodes that are no longer peers are skipped.
    fn grafts(&mut self, cycle: u64) -> Vec<(NodeId, Slot)> {
        let mut grafts = Vec::new();
        for (&number, missing) in &mut self.missing {
            if missing.timer.is_none_or(|end| end > cycle) {
                continue;
            }
            missing.timer = None;
            while let Some(peer) = missing.announced.pop_front() {
                if self.links.iter().any(|link| link.0 == peer.0) {
                    missing.timer = Some(cycle + ROUND_TRIP);
                    grafts.push((peer, number));
                    break;
                }
            }
        }
        grafts.iter().for_each(|&(peer, _)| self.make_lazy(peer, false));
        grafts
    }
}

impl Gossip {
    pub(super) fn is_tree(&self) -> bool {
        matches!(self.config.style, Style::Plumtree { .. })
    }

    /// Delivers an update at once; its effect on the links waits for the end of the cycle.
    pub(super) fn on_branch(&mut self, from: NodeId, number: Slot, body: &Payload, out: &mut Outbox) {
        self.learn(number, body, false, Some(from), out);
        self.tree.heard.updates.push((from, number));
    }

    pub(super) fn on_prune(&mut self, from: NodeId) {
        self.tree.heard.prunes.push(from);
    }

    pub(super) fn on_announcement(&mut self, from: NodeId, number: Slot) {
        self.tree.heard.announced.push((from, number));
    }

    pub(super) fn on_graft(&mut self, from: NodeId, number: Slot) {
        self.tree.heard.grafts.push((from, number));
    }

    /// Processes the messages of the cycle that is over: links become eager or lazy.
    pub(super) fn look_back(&mut self) {
        let Style::Plumtree { graft_timeout } = self.config.style else { return };
        let Heard { mut updates, prunes, mut announced, grafts } = std::mem::take(&mut self.tree.heard);
        let (tree, cycle) = (&mut self.tree, self.cycle);
        self.prng.shuffle(&mut updates);
        for (from, number) in updates {
            let rumor = self.rumors.get_mut(&number).filter(|rumor| rumor.since == cycle && rumor.from.is_some());
            let is_new = rumor.is_some() && !tree.fresh.contains(&number);
            if is_new {
                rumor.into_iter().for_each(|rumor| rumor.from = Some(from));
                tree.fresh.push(number);
                tree.missing.remove(&number);
            } else {
                tree.prunes.push(from);
            }
            tree.make_lazy(from, !is_new);
        }
        prunes.into_iter().for_each(|from| tree.make_lazy(from, true));
        self.prng.shuffle(&mut announced);
        for (from, number) in announced {
            if !self.rumors.contains_key(&number) {
                tree.note(from, number, cycle + graft_timeout);
            }
        }
        for (from, number) in grafts {
            tree.make_lazy(from, false);
            if self.rumors.contains_key(&number) {
                tree.asked.push((from, number));
            }
        }
    }

    /// Takes the node's turn. It sends the updates that were asked for, then PRUNE, then new updates to all peers
    /// except their sender, with only IHAVE over lazy links, and last GRAFT.
    pub(super) fn tend(&mut self, out: &mut Outbox) {
        for (to, number) in std::mem::take(&mut self.tree.asked) {
            self.send_branch(to, number, out);
        }
        for to in std::mem::take(&mut self.tree.prunes) {
            self.say(Message::Prune, to, Payload::EMPTY, out);
        }
        for number in std::mem::take(&mut self.tree.fresh) {
            let sender = self.rumors.get(&number).and_then(|rumor| rumor.from);
            for index in 0..self.tree.links.len() {
                let (peer, is_lazy) = self.tree.links[index];
                if sender == Some(NodeId(peer)) {
                    continue;
                }
                if is_lazy {
                    self.contacts += 1;
                    self.say(Message::IHave { number }, NodeId(peer), Payload::EMPTY, out);
                } else {
                    self.send_branch(NodeId(peer), number, out);
                }
            }
        }
        for (to, number) in self.tree.grafts(self.cycle) {
            self.say(Message::Graft { number }, to, Payload::EMPTY, out);
        }
    }

    fn send_branch(&mut self, to: NodeId, number: Slot, out: &mut Outbox) {
        if let Some(rumor) = self.rumors.get(&number) {
            self.contacts += 1;
            self.tell(to, number, rumor, false, out);
        }
    }
}
