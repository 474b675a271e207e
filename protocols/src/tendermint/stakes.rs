//! The weights of the validators, their quorums, and their turns to propose.

use crate::mutant::{Mutant, Switch};
use crate::wire::{NodeId, PeerSet};

#[derive(Clone, Debug)]
pub(super) struct Stakes {
    weights: Vec<u64>,
    total: u64,
    /// The proposers, each as often as its weight.
    cycle: Vec<NodeId>,
    mutant: Switch,
}

impl Stakes {
    /// Builds the cycle by `CometBFT`'s weighted round robin (its specification, *Proposer Selection Procedure*).
    pub(super) fn new(weights: Vec<u64>, mutant: Switch) -> Self {
        let total: u64 = weights.iter().sum();
        let mut priorities = vec![0_i64; weights.len()];
        let next = |_| {
            priorities.iter_mut().zip(&weights).for_each(|(priority, weight)| *priority += weight.cast_signed());
            let first = (0..weights.len()).rev().max_by_key(|&id| priorities[id]).expect("a validator");
            priorities[first] -= total.cast_signed();
            NodeId(first as u32)
        };
        Self { cycle: (0..total).map(next).collect(), weights, total, mutant }
    }

    pub(super) fn proposer(&self, height: u64, round: u32) -> NodeId {
        self.cycle[((height + u64::from(round)) % self.total) as usize]
    }

    pub(super) fn is_quorum(&self, signers: PeerSet) -> bool {
        let weight = self.weight(signers);
        3 * weight > 2 * self.total
            || self.mutant.is(Mutant::TM1) && 2 * weight > self.total
            || self.mutant.is(Mutant::TM2) && 3 * weight == 2 * self.total
    }

    /// Returns whether the signers have more than a third of the weight, so that one is honest.
    pub(super) fn has_honest(&self, signers: PeerSet) -> bool {
        3 * self.weight(signers) > self.total
    }

    fn weight(&self, signers: PeerSet) -> u64 {
        signers.iter().map(|signer| self.weights[signer.0 as usize]).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposers_follow_the_example_of_the_specification() {
        assert_eq!(Stakes::new(vec![1, 3], Switch::default()).cycle, [1, 0, 1, 1].map(NodeId));
    }

    #[test]
    fn a_quorum_has_more_than_two_thirds_of_the_weight() {
        let stakes = Stakes::new(vec![2, 1, 1, 1, 1], Switch::default());
        assert!(stakes.is_quorum(PeerSet::first(4)));
        assert!(!stakes.is_quorum(PeerSet::first(3)) && !stakes.is_quorum(PeerSet::first(5).without(NodeId(0))));
    }
}
