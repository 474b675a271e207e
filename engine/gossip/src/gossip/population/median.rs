//! The median-counter algorithm: Karp, Schindelhauer, Shenker, Vöcking, *Randomized Rumor Spreading* (FOCS 2000),
//! section 3.

use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::{Stages, other};

use super::history::History;
use super::partners::Partners;
use super::spread::ORIGIN;
use super::trial::EpidemicTrial;
use crate::gossip::settings::Gossip;

/// Nodes among which one update spreads.
#[derive(Clone, Debug)]
pub(super) struct Median<'a> {
    gossip: &'a Gossip,
    stages: Stages,
    nodes: Vec<Node>,
    history: History,
    partners: Partners,
    prng: Prng,
}

/// State of a node in one cycle. Partners are drawn at random, so all that a contact reads of one lies in one place in
/// memory.
#[derive(Clone, Copy, Debug, Default)]
struct Node {
    /// Stage at the start of the cycle: 0 is A, m is B-m, and then come the cycles in C, and D.
    state: u8,
    /// Senders of the update in this cycle: [`FROM_B`], [`FROM_C`], or both.
    came: u8,
    /// Contacts of this cycle whose stage was at least the node's own, minus all others.
    newer: i16,
}

const FROM_B: u8 = 1;
const FROM_C: u8 = 2;

/// Returns the stages for `nodes` nodes. M is O(log log n): here the number of cycles that pull takes to reach the last half
/// of them, because it squares the share of nodes that do not know.
pub fn stages(nodes: usize) -> Stages {
    Stages::new((nodes as f64).ln().log2().ceil().max(1.0) as u8)
}

impl<'a> Median<'a> {
    pub(super) fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        Self {
            gossip,
            stages: stages(nodes),
            nodes: vec![Node::default(); nodes],
            history: History::new(nodes, gossip.partners),
            partners: Partners::new(nodes, gossip),
            prng: Prng::new(0),
        }
    }

    /// Runs one epidemic, until no node sends any more. Returns `None` if `go_on` returns false.
    pub(super) fn trial(&mut self, prng: Prng, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
        self.prng = prng;
        self.nodes.fill(Node::default());
        self.nodes[ORIGIN as usize].state = 1;
        self.history.clear();
        self.partners.members.begin(&mut self.prng, go_on)?;
        let mut trial = EpidemicTrial::default();
        let mut cycles = 0;
        let last = self.partners.members.last_cycle();
        while cycles < last && self.nodes.iter().any(|node| self.stages.sends(node.state)) {
            if !go_on() {
                return None;
            }
            self.apply_churn(&mut trial);
            self.turns(&mut trial);
            trial.arrivals.push(self.end_cycle());
            cycles += 1;
        }
        Some(self.partners.members.finish([trial]))
    }

    fn apply_churn(&mut self, trial: &mut EpidemicTrial) {
        if !self.partners.members.has_churn() {
            return;
        }
        self.partners.members.cycle(&mut self.prng);
        let gone = &self.partners.members.gone;
        let knew = gone.iter().filter(|&&node| std::mem::take(&mut self.nodes[node as usize].state) > 0).count();
        gone.iter().for_each(|&node| self.history.forget(node));
        trial.departures.push(knew as u64);
    }

    /// Runs the turns of all nodes.
    fn turns(&mut self, trial: &mut EpidemicTrial) {
        const AHEAD: usize = 64;
        let count = self.nodes.len() as u32;
        if self.gossip.fanout > 1 || self.gossip.loss > 0.0 || !self.partners.is_uniform() {
            return (0..count).for_each(|node| self.turn(node, trial));
        }
        let mut partners = [0; AHEAD];
        for first in (0..count).step_by(AHEAD) {
            let nodes = first..count.min(first + AHEAD as u32);
            // Reads many partners at once, so that the processor does not wait for the memory of each in turn.
            let mut seen = 0;
            for (partner, node) in partners.iter_mut().zip(nodes.clone()) {
                *partner = other(node, count, &mut self.prng);
                seen |= self.nodes[*partner as usize].state;
            }
            std::hint::black_box(seen);
            for (&partner, node) in partners.iter().zip(nodes) {
                self.meet(node, partner, trial);
            }
        }
    }

    /// Runs a node's turn, in which it contacts its partners.
    fn turn(&mut self, node: u32, trial: &mut EpidemicTrial) {
        if !self.partners.members.is_up(node) {
            return;
        }
        self.partners.begin_turn();
        for _ in 0..self.gossip.fanout {
            if let Some(partner) = self.partners.next(node, &self.history, &mut self.prng) {
                self.meet(node, partner, trial);
            }
        }
    }

    fn meet(&mut self, node: u32, partner: u32, trial: &mut EpidemicTrial) {
        trial.contacts += 1;
        if ![node, partner].iter().any(|&each| self.stages.sends(self.nodes[each as usize].state)) {
            return;
        }
        self.tell(node, partner, trial);
        self.tell(partner, node, trial);
    }

    /// Sends the stage of one node to another, and the update with it if that stage sends.
    fn tell(&mut self, from: u32, to: u32, trial: &mut EpidemicTrial) {
        let state = self.nodes[from as usize].state;
        let hearer = &mut self.nodes[to as usize];
        if self.stages.sends(state) {
            trial.sent += 1;
            let is_lost = self.gossip.loss > 0.0 && self.prng.unit() < self.gossip.loss;
            self.history.note(from, to, !is_lost && hearer.state == 0 && hearer.came == 0);
            if is_lost {
                return;
            }
            hearer.came |= if self.stages.is_b(state) { FROM_B } else { FROM_C };
        }
        // Only nodes in B count, so that others need not be written to.
        if self.stages.is_b(hearer.state) {
            hearer.newer = hearer.newer.saturating_add(if state >= hearer.state { 1 } else { -1 });
        }
    }

    /// Ends the cycle, and moves each node to its next stage. Returns how many got the update.
    fn end_cycle(&mut self) -> u64 {
        let mut arrived = 0;
        for node in &mut self.nodes {
            let Node { state, came, newer } = *node;
            let next = self.stages.next(state, newer, came & FROM_B != 0, came & FROM_C != 0);
            arrived += u64::from(state == 0 && next > 0);
            *node = Node { state: next, ..Node::default() };
        }
        arrived
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_as_many_states_as_the_last_half_takes() {
        assert_eq!([1, 2, 1000, 1_000_000, 100_000_000].map(|nodes| stages(nodes).most()), [1, 1, 3, 4, 5]);
    }
}
