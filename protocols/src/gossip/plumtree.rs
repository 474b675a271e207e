//! Plumtree: Leitão, Pereira, Rodrigues, *Epidemic Broadcast Trees* (SRDS 2007), algorithms 1 and 2.
//!
//! A node sends a new update over its eager links, and announces it with IHAVE over its lazy ones. Links begin eager, and
//! a duplicate makes its link lazy (PRUNE). A node that still lacks an announced update after the graft timeout asks for
//! it with GRAFT, which makes that link eager; it asks the next announcer every two cycles. The optimization of section
//! 3.8 is left out, because every message takes one cycle, so the first path is a shortest one.
//!
//! Messages received in a cycle are processed at its end: updates first, then PRUNE, IHAVE and GRAFT. The answers are
//! sent in the node's next turn.

use std::collections::BTreeMap;

use super::Gossip;
use super::config::Style;
use super::message::Message;
use super::tree_rules::{Missing, Reaction, TreeMessage};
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

impl Tree {
    /// Returns whether there is anything to process, send or wait for.
    pub(super) fn is_busy(&self) -> bool {
        let Heard { updates, prunes, announced, grafts } = &self.heard;
        let heard = updates.len() + prunes.len() + announced.len() + grafts.len();
        let to_say = self.fresh.len() + self.asked.len() + self.prunes.len();
        heard + to_say > 0 || self.missing.values().any(Missing::is_waiting)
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

    /// Handles a message about an update that the node `knew` or not. A new timer ends in cycle `until`.
    fn handle(&mut self, message: TreeMessage, from: NodeId, number: Slot, knew: bool, until: u64) {
        if let Some(is_lazy) = message.makes_lazy(knew) {
            self.make_lazy(from, is_lazy);
        }
        match message.reaction(knew) {
            Some(Reaction::Forward) => {
                self.fresh.push(number);
                self.missing.remove(&number);
            }
            Some(Reaction::Prune) => self.prunes.push(from),
            Some(Reaction::Wait) => self.missing.entry(number).or_default().on_announcement(from.0, until),
            Some(Reaction::Resend) => self.asked.push((from, number)),
            None => {}
        }
    }

    /// Chooses a peer to ask for each update whose timer has ended.
    fn grafts(&mut self, cycle: u64) -> Vec<(NodeId, Slot)> {
        let mut grafts = Vec::new();
        for (&number, missing) in &mut self.missing {
            let peer = missing.graft(cycle, |peer| self.links.iter().any(|link| link.0 == peer));
            grafts.extend(peer.map(|peer| (NodeId(peer), number)));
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
        let until = cycle + graft_timeout;
        self.prng.shuffle(&mut updates);
        for (from, number) in updates {
            let rumor = self.rumors.get_mut(&number).filter(|rumor| rumor.since == cycle && rumor.from.is_some());
            let is_new = rumor.is_some() && !tree.fresh.contains(&number);
            if is_new {
                rumor.into_iter().for_each(|rumor| rumor.from = Some(from));
            }
            tree.handle(TreeMessage::Update, from, number, !is_new, until);
        }
        for from in prunes {
            tree.handle(TreeMessage::Prune, from, Slot::ZERO, true, until);
        }
        self.prng.shuffle(&mut announced);
        for (message, received) in [(TreeMessage::IHave, announced), (TreeMessage::Graft, grafts)] {
            for (from, number) in received {
                tree.handle(message, from, number, self.rumors.contains_key(&number), until);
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
