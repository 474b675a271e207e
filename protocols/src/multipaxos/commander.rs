//! The commanders (PMMC, figure 6a): they count who accepted each slot that is proposed and not known to be decided.

use std::collections::VecDeque;

use crate::wire::{NodeId, PeerSet, Slot};

/// The commanders of consecutive slots. Slots are decided in any order, and removed in ascending order.
///
/// Acceptors acknowledge ranges of slots, so neighbours with the same votes share one commander.
#[derive(Clone, Debug)]
pub(super) struct Commanders {
    ranges: VecDeque<Commander>,
    /// The slot before the first range.
    before: Slot,
    /// The last slot proposed.
    last: Slot,
}

/// The votes of the slots after the previous commander's, up to `last`.
#[derive(Clone, Copy, Debug, Default)]
struct Commander {
    last: Slot,
    accepted: PeerSet,
    decided: bool,
}

impl Commanders {
    /// Starts after the slot `decided`, up to which everything is decided.
    pub(super) fn new(decided: Slot) -> Self {
        Self { ranges: VecDeque::new(), before: decided, last: decided }
    }

    /// The slot to propose next.
    pub(super) fn next(&self) -> Slot {
        self.last + 1
    }

    /// Adds the next slot, and returns it.
    #[inline]
    pub(super) fn propose(&mut self) -> Slot {
        self.propose_many(1);
        self.last
    }

    /// Adds the next slots; at least one.
    #[inline]
    pub(super) fn propose_many(&mut self, slots: u64) {
        self.last += slots;
        match self.ranges.back_mut() {
            Some(newest) if newest.accepted.is_empty() => newest.last = self.last,
            _ => self.ranges.push_back(Commander { last: self.last, ..Commander::default() }),
        }
    }

    /// Counts `from` as an acceptor of the slots `first..=last`, which it accepted durably. A slot is decided once
    /// `quorum` nodes have accepted it.
    pub(super) fn on_accepted(&mut self, from: NodeId, first: Slot, last: Slot, quorum: usize) {
        let first = first.max(self.before + 1);
        let last = last.min(self.last);
        if first > last {
            return;
        }
        let start = self.split_after(first - 1);
        let end = self.split_after(last);
        for commander in self.ranges.range_mut(start..end) {
            commander.accepted = commander.accepted.with(from);
            commander.decided |= commander.accepted.len() >= quorum;
        }
    }

    /// The number of decided slots before the first undecided one.
    pub(super) fn decided(&self) -> u64 {
        let newest = self.ranges.iter().take_while(|commander| commander.decided).last();
        newest.map_or(0, |commander| commander.last.saturating_since(self.before))
    }

    /// Removes the first `slots`, which are decided.
    pub(super) fn remove(&mut self, slots: usize) {
        self.before += slots as u64;
        while self.ranges.front().is_some_and(|commander| commander.last <= self.before) {
            self.ranges.pop_front();
        }
    }

    /// Number of slots that are undecided, or wait for an earlier one that is.
    pub(super) fn len(&self) -> usize {
        self.last.saturating_since(self.before) as usize
    }

    /// The nodes that have accepted `slot`, if it is not decided.
    pub(super) fn undecided(&self, slot: Slot) -> Option<PeerSet> {
        let commander = self.ranges.get(self.index_of(slot))?;
        (slot > self.before && !commander.decided).then_some(commander.accepted)
    }

    /// Ends a range at `slot`, and returns the index of the range after it.
    #[inline(always)]
    fn split_after(&mut self, slot: Slot) -> usize {
        if slot == self.before {
            return 0;
        }
        if slot == self.last {
            return self.ranges.len();
        }
        let at = self.index_of(slot);
        if self.ranges[at].last > slot {
            self.ranges.insert(at, Commander { last: slot, ..self.ranges[at] });
        }
        at + 1
    }

    fn index_of(&self, slot: Slot) -> usize {
        self.ranges.partition_point(|commander| commander.last < slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_count_votes_as_a_commander_for_each_slot_would() {
        let mut prng = crate::Prng::new(1);
        let mut commanders = Commanders::new(Slot::ZERO);
        let mut votes = Vec::new();
        let mut removed = 0;
        for _ in 0..2000 {
            if votes.len() < removed + 30 {
                let slots = 1 + prng.below(9);
                commanders.propose_many(slots);
                votes.extend((0..slots).map(|_| PeerSet::EMPTY));
            }
            let from = NodeId(prng.below(5) as u32);
            let first = 1 + (removed as u64 + prng.below(50)).saturating_sub(10);
            let last = first + prng.below(15);
            commanders.on_accepted(from, Slot(first), Slot(last), 3);
            votes.iter_mut().take(last as usize).skip(first as usize - 1).for_each(|set| *set = set.with(from));
            for (index, &set) in votes.iter().enumerate().skip(removed.saturating_sub(2)) {
                assert_eq!(commanders.undecided(Slot(index as u64 + 1)), (set.len() < 3).then_some(set));
            }
            let decided = votes[removed..].iter().take_while(|set| set.len() >= 3).count() as u64;
            assert_eq!(commanders.decided(), decided);
            let slots = prng.below(decided + 1) as usize;
            commanders.remove(slots);
            removed += slots;
        }
        assert!(removed > 1000);
    }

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
