//! State-based reconciliation: the whole state goes to every neighbour in each round.

use std::collections::BTreeSet;

use super::{Letter, LetterKind, Merged, Replica, open};
use crate::crdt::Crdt;
use crate::wire::{Malformed, NodeId};

/// A replica that sends its whole state to each neighbour in each round (Shapiro et al. 2011, section 2.1). It keeps no
/// record of what it has sent, and no single letter has to arrive.
#[derive(Clone, Debug)]
pub struct ByState<C> {
    id: NodeId,
    state: C,
    neighbours: BTreeSet<NodeId>,
}

impl<C: Crdt> ByState<C> {
    /// Creates a replica with an empty state and no neighbours.
    pub fn new(id: NodeId) -> Self {
        Self { id, state: C::default(), neighbours: BTreeSet::new() }
    }
}

impl<C: Crdt> Replica for ByState<C> {
    type Update = C::Update;
    type Value = C::Value;

    fn connect(&mut self, neighbour: NodeId) {
        self.neighbours.insert(neighbour);
    }

    fn update(&mut self, update: &C::Update) -> bool {
        let delta = self.state.delta(self.id, update);
        self.state.join(&delta);
        !delta.is_bottom()
    }

    fn tick(&mut self, _: u64, out: &mut Vec<Letter>) {
        let Some(&first) = self.neighbours.first() else { return };
        let letter = Letter::new(first, LetterKind::State, self.state.elements(), |to| self.state.write(to));
        out.extend(self.neighbours.iter().map(|&to| Letter { to, ..letter.clone() }));
    }

    fn receive(&mut self, _: NodeId, letter: &[u8], _: &mut Vec<Letter>) -> Result<Merged, Malformed> {
        let state = open(letter, |kind, from| match kind {
            LetterKind::State => C::read(from),
            _ => Err("the letter does not belong to synchronization by states"),
        })?;
        let news = state.difference(&self.state).elements();
        self.state.join(&state);
        Ok(Merged { elements: state.elements(), news })
    }

    fn agrees_with(&self, other: &Self) -> bool {
        self.state == other.state
    }

    fn value(&self) -> C::Value {
        self.state.value()
    }
}
