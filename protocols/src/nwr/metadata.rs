//! The deltas that are known to be committed, and those that wait for it.
//!
//! A delta is committed once its origin has told the service that W replicas have it. A reader fetches the service's numbers
//! first, and a replica applies only what some such numbers cover, so nobody reads an unfinished write.

use std::collections::BTreeMap;

use super::LocalCopy;
use crate::deltas::Delta;
use crate::mutant::{Mutant, Switch};
use crate::wire::NodeId;

/// The replica whose numbers decide.
pub(super) const SERVICE: NodeId = NodeId(0);

#[derive(Clone, Debug)]
pub(super) struct Metadata {
    /// The number of the last committed delta, for each origin.
    committed: Vec<u64>,
    /// The later deltas, for each origin and by number.
    held: Vec<BTreeMap<u64, Delta>>,
    mutant: Switch,
}

impl Metadata {
    pub(super) fn new(replicas: usize, mutant: Switch) -> Self {
        Self { committed: vec![0; replicas], held: vec![BTreeMap::new(); replicas], mutant }
    }

    /// Keeps a delta until it is committed, which it may be already.
    pub(super) fn hold(&mut self, number: u64, delta: &Delta, copy: &mut impl LocalCopy) {
        let origin = delta.stamp.node.0 as usize;
        if number <= self.committed[origin] || self.mutant.is(Mutant::N5) {
            copy.apply(delta);
        } else {
            self.held[origin].insert(number, delta.clone());
        }
    }

    /// Applies the deltas of all origins up to these numbers.
    pub(super) fn learn(&mut self, committed: &[u64], copy: &mut impl LocalCopy) {
        (0..).zip(committed).for_each(|(origin, &number)| self.commit(NodeId(origin), number, copy));
    }

    /// Applies the deltas of one origin up to this number.
    pub(super) fn commit(&mut self, origin: NodeId, number: u64, copy: &mut impl LocalCopy) {
        let origin = origin.0 as usize;
        self.committed[origin] = self.committed[origin].max(number);
        while let Some(first) = self.held[origin].first_entry().filter(|first| *first.key() <= number) {
            copy.apply(&first.remove());
        }
    }

    pub(super) fn committed(&self) -> &[u64] {
        &self.committed
    }
}
