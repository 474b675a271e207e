//! Membership: the nodes that are up, and the possible partners of each.

use quorumbench_protocols::Prng;

use super::bits::{Bits, for_each_of};
use super::trial::EpidemicTrial;
use super::views::Views;
use crate::gossip::settings::Gossip;

/// Nodes that are up, and the view of each.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    nodes: usize,
    crash: f64,
    join: f64,
    /// Nodes that are absent at first: those with the highest ids.
    newcomers: usize,
    /// Cycles before they join, and cycles begun in this trial.
    newcomers_after: usize,
    cycles: usize,
    /// Set of nodes that are up; `None` without crashes and newcomers.
    up: Option<Bits>,
    alive: u64,
    /// Partial views; `None` if every node may talk to every other.
    views: Option<Views>,
    /// Set if the views split the nodes into several parts at the start.
    was_split: bool,
    /// Set while crashes and joins are suspended.
    is_held: bool,
    /// Nodes that crashed in this cycle, and nodes that joined.
    pub(crate) gone: Vec<u32>,
    pub(crate) joined: Vec<u32>,
}

impl Members {
    pub(crate) fn new(nodes: usize, gossip: &Gossip) -> Self {
        Self {
            nodes,
            crash: gossip.crash,
            join: gossip.join,
            newcomers: gossip.newcomers,
            newcomers_after: gossip.newcomers_after,
            cycles: 0,
            up: (gossip.crash > 0.0 || gossip.newcomers > 0).then(|| Bits::all(nodes)),
            alive: nodes as u64,
            views: gossip.is_partial().then(|| Views::new(nodes, gossip.view_size, gossip.passive_size)),
            was_split: false,
            is_held: false,
            gone: Vec::new(),
            joined: Vec::new(),
        }
    }

    /// Begins a trial with new views, and all nodes up but newcomers. Views of millions of nodes take time: returns
    /// `None` if `go_on`, called now and then, returns false.
    #[must_use]
    pub(crate) fn begin(&mut self, prng: &mut Prng, go_on: &dyn Fn() -> bool) -> Option<()> {
        self.alive = (self.nodes - self.newcomers) as u64;
        self.cycles = 0;
        self.gone.clear();
        if let Some(up) = &mut self.up {
            *up = Bits::all(self.nodes);
            (self.alive as u32..self.nodes as u32).for_each(|node| up.drop(node));
        }
        if let Some(views) = &mut self.views {
            if !views.build(prng, go_on) {
                return None;
            }
            self.was_split = views.is_split(None);
        }
        Some(())
    }

    /// Suspends crashes and joins, or resumes them.
    pub(crate) fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Begins a cycle: some nodes crash, others join, and views are repaired. Does nothing without churn.
    pub(crate) fn cycle(&mut self, prng: &mut Prng) {
        self.gone.clear();
        self.joined.clear();
        let Some(up) = self.up.as_mut().filter(|_| !self.is_held) else { return };
        let down = self.nodes as u64 - self.alive;
        let comes = if down > 0 { self.join * self.nodes as f64 / down as f64 } else { 0.0 };
        for index in 0..up.len() {
            let (were_up, all) = (up.word(index), up.everyone(index));
            for_each_of(index, were_up & all, |node| {
                if prng.unit() < self.crash {
                    up.drop(node);
                    self.gone.push(node);
                }
            });
            for_each_of(index, !were_up & all, |node| {
                if prng.unit() < comes {
                    up.add(node);
                    self.joined.push(node);
                }
            });
        }
        if self.cycles == self.newcomers_after {
            for node in (self.nodes - self.newcomers) as u32..self.nodes as u32 {
                up.add(node);
                self.joined.push(node);
            }
        }
        self.cycles += 1;
        self.alive = self.alive - self.gone.len() as u64 + self.joined.len() as u64;
        if let Some(views) = &mut self.views {
            self.gone.iter().for_each(|&node| views.forget(node));
            let _ = views.cycle(Some(up), prng, &|| true);
            // New nodes know nobody, like those that lost all their peers.
            self.joined.iter().for_each(|&node| views.forget(node));
            for node in 0..self.nodes as u32 {
                let is_alone = up.has(node) && views.active(node).is_empty();
                if let Some(contact) = is_alone.then(|| any_up(up, node, prng)).flatten() {
                    views.join(node, contact, &|node| up.has(node), prng);
                }
            }
        }
    }

    /// Returns whether newcomers are still to join.
    pub(crate) fn awaits_newcomers(&self) -> bool {
        self.newcomers > 0 && self.cycles <= self.newcomers_after
    }

    /// Returns how many nodes are up.
    pub(crate) fn alive(&self) -> u64 {
        self.alive
    }

    #[inline]
    pub(crate) fn is_up(&self, node: u32) -> bool {
        self.up.as_ref().is_none_or(|up| up.has(node))
    }

    /// Returns the nodes of a word that are up.
    #[inline]
    pub(crate) fn word(&self, index: usize) -> u64 {
        self.up.as_ref().map_or(u64::MAX, |up| up.word(index))
    }

    /// Returns whether nodes may crash or join at the start of the next cycle.
    pub(crate) fn changes(&self) -> bool {
        self.has_churn() && !self.is_held
    }

    /// Returns whether the rules let nodes crash or join.
    pub(crate) fn has_churn(&self) -> bool {
        self.up.is_some()
    }

    /// Returns the only nodes that a node may talk to; `None` if it may talk to all.
    pub(crate) fn view(&self, node: u32) -> Option<&[u32]> {
        self.views.as_ref().map(|views| views.active(node))
    }

    pub(super) fn views(&self) -> Option<&Views> {
        self.views.as_ref()
    }

    pub(super) fn views_mut(&mut self) -> Option<&mut Views> {
        self.views.as_mut()
    }

    /// Ends a trial: adds the final membership to the result of each update, and returns the first with the others in
    /// it.
    pub(crate) fn finish(&self, updates: impl IntoIterator<Item = EpidemicTrial>) -> EpidemicTrial {
        let down = self.nodes as u64 - self.alive;
        let is_split =
            self.views.as_ref().map(|views| self.was_split || self.has_churn() && views.is_split(self.up.as_ref()));
        let mut updates = updates.into_iter().map(|trial| EpidemicTrial { down, is_split, ..trial });
        let first = updates.next().expect("at least one update spreads");
        EpidemicTrial { others: updates.collect(), ..first }
    }

    /// Returns the cycle in which an epidemic ends at the latest. With crashes, or with nodes out of reach, it might go on for
    /// ever.
    pub(crate) fn last_cycle(&self) -> u64 {
        if self.crash > 0.0 || self.was_split { Gossip::last_cycle(self.nodes) } else { u64::MAX }
    }
}

/// Draws a node that is up, other than `but`.
fn any_up(up: &Bits, but: u32, prng: &mut Prng) -> Option<u32> {
    let nodes = up.count();
    if nodes < 1 + u64::from(up.has(but)) {
        return None;
    }
    loop {
        let drawn = prng.below(up.nodes() as u64) as u32;
        if drawn != but && up.has(drawn) {
            return Some(drawn);
        }
    }
}
