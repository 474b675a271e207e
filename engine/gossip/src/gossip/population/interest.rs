//! Nodes that spread a rumor, and the rules by which they lose interest (Demers et al. 1987, section 1.4).

use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::{Acts, Interest, Stop, Toss};

use super::bits::{Bits, for_each_of};
use crate::gossip::settings::Gossip;

/// Infective nodes, and the results of their contacts.
///
/// Contacts are recorded during a cycle and take effect at its end, so the result does not depend on the order of the nodes.
///
/// With feedback, a peer tells the sender whether it already had the rumor. A counter with `reset` keeps the sender
/// interested if the rumor was new to at least one peer, whereas a coin is tossed for each useless push. A lost update
/// counts as traffic, but produces no feedback. A node keeps sending until feedback arrives, so latency raises the
/// traffic and lowers the residue.
#[derive(Clone, Debug)]
pub(super) struct Interests {
    /// Nodes that spread the rumor: as of the start of the cycle, unless nodes act at once.
    infective: Bits,
    counters: Vec<u16>,
    /// Contacts of each node in this cycle that already knew the rumor, if they count one by one.
    useless: Vec<u16>,
    /// Nodes that were asked by one that already knew the rumor. All such pulls of a cycle count once together.
    asked_in_vain: Bits,
    /// Nodes that told the rumor to one that lacked it.
    useful: Bits,
}

/// Parameters of the loss of interest, beside its kind.
#[derive(Clone, Copy, Debug)]
struct Rule {
    k: usize,
    reset: bool,
}

impl Interests {
    pub(super) fn new(nodes: usize) -> Self {
        let none = Bits::new(nodes);
        Self {
            infective: none.clone(),
            counters: vec![0; nodes],
            useless: vec![0; nodes],
            asked_in_vain: none.clone(),
            useful: none,
        }
    }

    /// Clears everything: no node spreads the rumor.
    pub(super) fn begin(&mut self) {
        for each in [&mut self.infective, &mut self.asked_in_vain, &mut self.useful] {
            each.clear();
        }
        self.counters.fill(0);
        self.useless.fill(0);
    }

    /// Makes `node` spread the rumor from now on.
    pub(super) fn add(&mut self, node: u32) {
        self.infective.add(node);
    }

    pub(super) fn infective(&self) -> &Bits {
        &self.infective
    }

    /// Returns for each of two infective nodes whether their contact counts as useless to it: to the one with the smaller
    /// counter, or to both if these are equal (section 1.4, minimization).
    pub(super) fn smaller(&self, one: u32, other: u32) -> (bool, bool) {
        let [one, other] = [one, other].map(|node| self.counters[node as usize]);
        (one <= other, other <= one)
    }

    /// Records that `node` told a partner that it chose, or one whose pull counts by itself.
    #[inline]
    pub(super) fn told(&mut self, node: u32, was_useful: bool) {
        self.useful.add_if(node, was_useful);
        let useless = &mut self.useless[node as usize];
        *useless = useless.saturating_add(u16::from(!was_useful));
    }

    /// Records that `node` answered a pull, where all pulls of a cycle count together.
    #[inline]
    pub(super) fn answered(&mut self, node: u32, was_useful: bool) {
        self.useful.add_if(node, was_useful);
        self.asked_in_vain.add_if(node, !was_useful);
    }

    /// Ends the cycle: some nodes lose interest, and those that learnt the rumor in it begin to spread it.
    pub(super) fn end_cycle(&mut self, fresh: &Bits, gossip: &Gossip, prng: &mut Prng) {
        let at_once = gossip.acts == Acts::SameCycle;
        // Nodes that just learnt the rumor take part if they toss before they send, or have already met others by acting at
        // once. Where interest lasts for a number of cycles, one that they had only in part does not count.
        let counts_for_all = gossip.toss == Toss::Before || (at_once && gossip.interest == Interest::Feedback);
        if counts_for_all {
            self.infective.add_all(fresh);
        } else if at_once {
            (0..fresh.len()).for_each(|index| self.infective.remove(index, fresh.word(index)));
        }
        // A loop for each rule avoids checking the rule for every node.
        let rule = Rule { k: gossip.k, reset: gossip.reset };
        match (gossip.interest, gossip.stop) {
            (Interest::Feedback, Stop::Counter) => {
                self.lose(|it, node, useful| it.has_enough::<true, true>(node, useful, rule, prng));
            }
            (Interest::Feedback, Stop::Coin) => {
                self.lose(|it, node, useful| it.has_enough::<true, false>(node, useful, rule, prng));
            }
            (Interest::Blind, Stop::Counter) => {
                self.lose(|it, node, useful| it.has_enough::<false, true>(node, useful, rule, prng));
            }
            (Interest::Blind, Stop::Coin) => {
                self.lose(|it, node, useful| it.has_enough::<false, false>(node, useful, rule, prng));
            }
        }
        if gossip.interest == Interest::Feedback {
            self.asked_in_vain.clear();
            self.useful.clear();
        }
        if !counts_for_all {
            self.infective.add_all(fresh);
        }
    }

    /// Ends the cycle of one node, whose turn it is again: its contacts since the last turn take effect.
    pub(super) fn end_turn(&mut self, node: u32, is_fresh: bool, gossip: &Gossip, prng: &mut Prng) {
        if is_fresh && gossip.toss == Toss::Before {
            self.infective.add(node);
        }
        if self.infective.has(node) {
            let useful = self.useful.has(node);
            let rule = Rule { k: gossip.k, reset: gossip.reset };
            let has_enough = match (gossip.interest, gossip.stop) {
                (Interest::Feedback, Stop::Counter) => self.has_enough::<true, true>(node, useful, rule, prng),
                (Interest::Feedback, Stop::Coin) => self.has_enough::<true, false>(node, useful, rule, prng),
                (Interest::Blind, Stop::Counter) => self.has_enough::<false, true>(node, useful, rule, prng),
                (Interest::Blind, Stop::Coin) => self.has_enough::<false, false>(node, useful, rule, prng),
            };
            if has_enough {
                self.infective.drop(node);
            }
            self.asked_in_vain.drop(node);
            self.useful.drop(node);
        } else if is_fresh {
            self.infective.add(node);
        }
    }

    /// Removes a node that is down, with all its records.
    pub(super) fn forget(&mut self, node: u32) {
        for each in [&mut self.infective, &mut self.asked_in_vain, &mut self.useful] {
            each.drop(node);
        }
        (self.counters[node as usize], self.useless[node as usize]) = (0, 0);
    }

    /// Returns whether an infective node loses interest after this cycle. `was_useful` is set if it told a node that lacked
    /// the rumor.
    #[inline]
    fn has_enough<const FEEDBACK: bool, const COUNTED: bool>(
        &mut self,
        node: u32,
        was_useful: bool,
        Rule { k, reset }: Rule,
        prng: &mut Prng,
    ) -> bool {
        let mut toss = || prng.below(k as u64) == 0;
        let useless = if FEEDBACK { self.useless_contacts(node, was_useful) } else { 1 };
        if !COUNTED {
            return (0..useless).any(|_| toss());
        }
        let keeps = !(FEEDBACK && was_useful && reset);
        let counter = &mut self.counters[node as usize];
        *counter = counter.saturating_add(useless) * u16::from(keeps);
        usize::from(*counter) >= k
    }

    /// Removes the infective nodes for which `loses` returns true. It receives each node, and whether that was useful in
    /// this cycle. The loop has no branch on the results of contacts: they are unpredictable, and mispredictions would take
    /// longer than all the rest.
    #[inline]
    fn lose(&mut self, mut loses: impl FnMut(&mut Self, u32, bool) -> bool) {
        for index in 0..self.infective.len() {
            let useful = self.useful.word(index);
            let mut lost = 0;
            for_each_of(index, self.infective.word(index), |node| {
                let was_useful = useful >> (node % 64) & 1 == 1;
                lost |= u64::from(loses(self, node, was_useful)) << (node % 64);
            });
            self.infective.remove(index, lost);
        }
    }

    /// Returns the contacts of this cycle that already knew the rumor. Pulls count once together, and not at all if the node
    /// was useful to any contact (section 1.4, the note on table 3).
    #[inline]
    fn useless_contacts(&mut self, node: u32, was_useful: bool) -> u16 {
        let told = std::mem::take(&mut self.useless[node as usize]);
        told.saturating_add(u16::from(self.asked_in_vain.has(node)) * u16::from(!was_useful))
    }
}
