//! Choice of partners, among the nodes that a node may talk to and that accept.

use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::{Candidates, Places, other};

use super::history::History;
use super::members::Members;
use super::places::places;
use crate::gossip::settings::{Gossip, PartnerChoice};

/// Draws partners, and counts the contacts that each node has accepted.
#[derive(Clone, Debug)]
pub(super) struct Partners {
    nodes: u32,
    hunt_limit: Option<usize>,
    /// Partners in the current turn, and nodes that refused.
    chosen: Vec<u32>,
    /// Nodes that still accept; `None` if all accept any number of contacts.
    desks: Option<Desks>,
    /// Positions of nodes; `None` if distance does not matter.
    places: Option<Places>,
    pub(super) members: Members,
    /// Set if all other nodes are equally likely partners.
    is_anyone: bool,
}

impl Partners {
    pub(super) fn new(nodes: usize, gossip: &Gossip) -> Self {
        let members = Members::new(nodes, gossip);
        Self {
            nodes: nodes as u32,
            hunt_limit: gossip.hunt_limit,
            chosen: Vec::with_capacity(gossip.fanout),
            desks: gossip.connection_limit.map(|limit| Desks::new(nodes, limit)),
            places: places(nodes, gossip),
            is_anyone: gossip.partners == PartnerChoice::Uniform && members.views().is_none(),
            members,
        }
    }

    /// Returns whether all other nodes are equally likely partners, are always up, and never refuse.
    pub(super) fn is_uniform(&self) -> bool {
        self.is_anyone && self.desks.is_none() && !self.members.has_churn()
    }

    /// Lets all nodes accept contacts again.
    pub(super) fn begin_cycle(&mut self) {
        if let Some(desks) = &mut self.desks {
            desks.open(&self.members);
        }
    }

    /// Begins the turn of another node.
    pub(super) fn begin_turn(&mut self) {
        self.chosen.clear();
    }

    /// Returns another partner for `node` in its turn; `None` if no node accepted, or the chosen one is down.
    pub(super) fn next(&mut self, node: u32, history: &History, prng: &mut Prng) -> Option<u32> {
        let partner = match (&self.desks, self.hunt_limit) {
            (None, _) => self.stranger(node, history, prng),
            (Some(_), Some(hunts)) => self.accepting(node, hunts, history, prng),
            (Some(desks), None) => desks.any_open(node, &self.chosen, prng),
        }?;
        self.chosen.push(partner);
        if let Some(desks) = &mut self.desks {
            desks.accept(partner);
        }
        self.members.is_up(partner).then_some(partner)
    }

    /// Draws a node not yet chosen in this turn, if possible one that the history does not avoid; `None` if there is none.
    #[inline]
    fn stranger(&self, node: u32, history: &History, prng: &mut Prng) -> Option<u32> {
        if !self.is_anyone {
            return self.chosen_stranger(node, history, prng);
        }
        loop {
            let partner = other(node, self.nodes, prng);
            if !self.chosen.contains(&partner) {
                return Some(partner);
            }
        }
    }

    /// Draws such a node where not all are equally likely.
    fn chosen_stranger(&self, node: u32, history: &History, prng: &mut Prng) -> Option<u32> {
        let choice =
            Candidates { node, nodes: self.nodes, places: self.places.as_ref(), view: self.members.view(node) };
        choice.draw(&self.chosen, |partner| history.avoids(node, partner), prng)
    }

    /// Returns the first of `1 + hunts` drawn nodes that accepts. No node is asked twice in a turn.
    fn accepting(&mut self, node: u32, hunts: usize, history: &History, prng: &mut Prng) -> Option<u32> {
        for _ in 0..=hunts {
            if self.chosen.len() + 1 >= self.nodes as usize {
                return None;
            }
            let partner = self.stranger(node, history, prng)?;
            if self.desks.as_ref().is_some_and(|desks| desks.is_open(partner)) {
                return Some(partner);
            }
            self.chosen.push(partner);
        }
        None
    }
}

/// Nodes that still accept contacts in this cycle.
///
/// A contact that `connection_limit` rejects carries neither updates nor feedback.
#[derive(Clone, Debug)]
struct Desks {
    limit: u16,
    accepted: Vec<u16>,
    /// Nodes below their limit, in no order.
    open: Vec<u32>,
    /// Position of each node in `open`.
    places: Vec<u32>,
}

impl Desks {
    fn new(nodes: usize, limit: usize) -> Self {
        Self { limit: limit as u16, accepted: vec![0; nodes], open: Vec::with_capacity(nodes), places: vec![0; nodes] }
    }

    /// Lets all nodes that are up accept again.
    fn open(&mut self, members: &Members) {
        let nodes = self.accepted.len() as u32;
        self.accepted.fill(0);
        self.open.clear();
        self.open.extend(0..nodes);
        self.places.iter_mut().zip(0..nodes).for_each(|(place, node)| *place = node);
        if !members.has_churn() {
            return;
        }
        for node in (0..nodes).filter(|&node| !members.is_up(node)) {
            self.accepted[node as usize] = self.limit;
            self.close(node);
        }
    }

    fn is_open(&self, node: u32) -> bool {
        self.accepted[node as usize] < self.limit
    }

    fn accept(&mut self, node: u32) {
        self.accepted[node as usize] += 1;
        if !self.is_open(node) {
            self.close(node);
        }
    }

    fn close(&mut self, node: u32) {
        let place = self.places[node as usize];
        self.open.swap_remove(place as usize);
        if let Some(&moved) = self.open.get(place as usize) {
            self.places[moved as usize] = place;
        }
    }

    /// Draws any node that accepts, with equal probabilities, as hunting without a limit would.
    fn any_open(&self, node: u32, chosen: &[u32], prng: &mut Prng) -> Option<u32> {
        let fits = |partner: &u32| *partner != node && !chosen.contains(partner);
        if self.open.len() <= chosen.len() + 1 {
            let left: Vec<u32> = self.open.iter().copied().filter(fits).collect();
            return (!left.is_empty()).then(|| left[prng.below(left.len() as u64) as usize]);
        }
        // More nodes accept than can be unfit, so one of them fits.
        loop {
            let partner = self.open[prng.below(self.open.len() as u64) as usize];
            if fits(&partner) {
                return Some(partner);
            }
        }
    }
}
