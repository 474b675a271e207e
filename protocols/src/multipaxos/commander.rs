//! The commanders (PMMC, figure 6a): they count who accepted each slot that is proposed and not known to be decided.

use std::collections::VecDeque;

use crate::wire::{NodeId, PeerSet, Slot};

/// The commanders of consecutive slots, one for each. Slots are decided in any order, and removed in ascending order.
#[derive(Clone, Debug)]
pub(super) struct Commanders {
    slots: VecDeque<Commander>,
    /// The slot before the first one in `slots`.
    before: Slot,
}

#[derive(Clone, Copy, Debug, Default)]
struct Commander {
    accepted: PeerSet,
    /// The number of nodes in `accepted`, which many processors are slow to count.
    votes: u8,
    decided: bool,
}

impl Commanders {
    /// Starts after the slot `decided`, up to which everything is decided.
    pub(super) fn new(decided: Slot) -> Self {
        Self { slots: VecDeque::new(), before: decided }
    }

    /// The slot to propose next.
    pub(super) fn next(&self) -> Slot {
        self.before + self.slots.len() as u64 + 1
    }

    /// Adds the next slot, and returns it.
    pub(super) fn propose(&mut self) -> Slot {
        self.slots.push_back(Commander::default());
        self.next() - 1
    }

    /// Counts `from` as an acceptor of the slots `first..=last`, which it accepted durably. A slot is decided once
    /// `quorum` nodes have accepted it.
    pub(super) fn on_accepted(&mut self, from: NodeId, first: Slot, last: Slot, quorum: usize) {
        let start = first.saturating_since(self.before + 1) as usize;
        let end = (last.saturating_since(self.before) as usize).min(self.slots.len());
        for commander in self.slots.range_mut(start.min(end)..end) {
            commander.votes += u8::from(!commander.accepted.contains(from));
            commander.accepted = commander.accepted.with(from);
            commander.decided |= usize::from(commander.votes) >= quorum;
        }
    }

    /// The number of decided slots before the first undecided one.
    pub(super) fn decided(&self) -> u64 {
        self.slots.iter().take_while(|commander| commander.decided).count() as u64
    }

    /// Removes the first `slots`, which are decided.
    pub(super) fn remove(&mut self, slots: usize) {
        self.slots.drain(..slots);
        self.before += slots as u64;
    }

    /// Number of slots that are undecided, or wait for an earlier one that is.
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// The nodes that have accepted `slot`, if it is not decided.
    pub(super) fn undecided(&self, slot: Slot) -> Option<PeerSet> {
        let at = slot.0.checked_sub(self.before.0 + 1)?;
        let commander = self.slots.get(usize::try_from(at).ok()?)?;
        (!commander.decided).then_some(commander.accepted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_decided_in_any_order_and_leave_in_theirs() {
        let mut commanders = Commanders::new(Slot(4));
        let slots: Vec<_> = (0..3).map(|_| commanders.propose().0).collect();
        assert_eq!((slots.as_slice(), commanders.next()), ([5, 6, 7].as_slice(), Slot(8)));
        let mut accept = |from, first, last| commanders.on_accepted(NodeId(from), Slot(first), Slot(last), 2);
        accept(0, 5, 7);
        accept(0, 5, 7);
        accept(1, 6, 6);
        assert_eq!(commanders.undecided(Slot(6)), None, "two have accepted it");
        assert_eq!(commanders.undecided(Slot(7)), Some(PeerSet::first(1)), "twice the same is once");
        assert_eq!(commanders.decided(), 0, "slot 5 is not");
        commanders.on_accepted(NodeId(2), Slot(1), Slot(5), 2);
        assert_eq!(commanders.decided(), 2);
        commanders.remove(2);
        commanders.on_accepted(NodeId(2), Slot(1), Slot(6), 2);
        assert_eq!((commanders.len(), commanders.undecided(Slot(7))), (1, Some(PeerSet::first(1))));
    }
}
