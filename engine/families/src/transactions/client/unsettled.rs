//! The transactions that a client has not settled yet.

use std::collections::{BTreeMap, VecDeque};

use quorumbench_protocols::commit::TxnId;

/// A value for each unsettled transaction. The client's own have consecutive numbers, which index a queue.
#[derive(Debug)]
pub(super) struct Unsettled<T> {
    /// The first transaction in `recent`, or the next if that is empty.
    first: TxnId,
    /// The client's transactions from `first` on; `None` for those that are settled. The first is never `None`.
    recent: VecDeque<Option<T>>,
    /// The number of values in `recent`.
    occupied: usize,
    /// The client's transactions that are so old that they would keep `recent` long and mostly empty.
    stragglers: BTreeMap<u64, T>,
    /// Transactions of other owners.
    foreign: BTreeMap<TxnId, T>,
}

impl<T> Unsettled<T> {
    pub(super) fn new(owner: u32) -> Self {
        Self {
            first: TxnId { owner, number: 0 },
            recent: VecDeque::new(),
            occupied: 0,
            stragglers: BTreeMap::new(),
            foreign: BTreeMap::new(),
        }
    }

    /// Adds the client's [next](Self::next) transaction, or one of another owner.
    #[inline]
    pub(super) fn insert(&mut self, txn: TxnId, value: T) {
        if txn.owner != self.owner() {
            self.foreign.insert(txn, value);
            return;
        }
        debug_assert_eq!(txn, self.next());
        while self.recent.len() > MAX_PLACES_PER_VALUE * self.occupied {
            self.stragglers.extend(self.recent[0].take().map(|oldest| (self.first.number, oldest)));
            self.on_vacated();
        }
        self.recent.push_back(Some(value));
        self.occupied += 1;
    }

    #[inline]
    pub(super) fn get_mut(&mut self, txn: TxnId) -> Option<&mut T> {
        match self.index(txn) {
            Some(index) => self.recent.get_mut(index)?.as_mut(),
            None if txn.owner == self.owner() => self.stragglers.get_mut(&txn.number),
            None => self.foreign.get_mut(&txn),
        }
    }

    #[inline]
    pub(super) fn remove(&mut self, txn: TxnId) -> Option<T> {
        match self.index(txn) {
            Some(index) => {
                let value = self.recent.get_mut(index)?.take()?;
                self.on_vacated();
                Some(value)
            }
            None if txn.owner == self.owner() => self.stragglers.remove(&txn.number),
            None => self.foreign.remove(&txn),
        }
    }

    /// Returns the values of the client's own transactions, oldest first.
    pub(super) fn into_own(self) -> impl Iterator<Item = T> {
        self.stragglers.into_values().chain(self.recent.into_iter().flatten())
    }

    pub(super) fn owner(&self) -> u32 {
        self.first.owner
    }

    /// The identity of the client's next transaction.
    pub(super) fn next(&self) -> TxnId {
        TxnId { number: self.first.number + self.recent.len() as u64, ..self.first }
    }

    /// The number below which an owner's transactions are known to be settled; 0 for other owners.
    #[inline]
    pub(super) fn settled(&self, owner: u32) -> u64 {
        let oldest = self.stragglers.first_key_value().map_or(self.first.number, |(&number, _)| number);
        if owner == self.owner() { oldest } else { 0 }
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = TxnId> {
        let recent = (self.first.number..).zip(&self.recent).filter(|(_, value)| value.is_some());
        let own = self.stragglers.keys().copied().chain(recent.map(|(number, _)| number));
        own.map(|number| TxnId { number, ..self.first }).chain(self.foreign.keys().copied())
    }

    /// Counts a value that has left `recent`, and drops the empty places at the front.
    fn on_vacated(&mut self) {
        self.occupied -= 1;
        while self.recent.front().is_some_and(Option::is_none) {
            self.recent.pop_front();
            self.first.number += 1;
        }
    }

    /// Returns a transaction's index in `recent`; `None` if it is older or foreign.
    fn index(&self, txn: TxnId) -> Option<usize> {
        let index = txn.number.checked_sub(self.first.number)?;
        (txn.owner == self.owner()).then_some(index as usize)
    }
}

const MAX_PLACES_PER_VALUE: usize = 4;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn transactions_are_found_until_they_are_settled_in_any_order() {
        let mut prng = Prng::new(1);
        let mut unsettled = Unsettled::new(7);
        let mut expected = BTreeSet::new();
        for number in 0..2000 {
            assert_eq!(unsettled.next(), TxnId { owner: 7, number });
            for txn in [unsettled.next(), TxnId { owner: 9, number }] {
                unsettled.insert(txn, txn);
                expected.insert(txn);
            }
            while expected.len() > 20 {
                let txn = *expected.iter().nth(prng.below(20) as usize).expect("one of twenty");
                assert_eq!(unsettled.get_mut(txn).copied(), expected.take(&txn));
                assert_eq!(unsettled.remove(txn), Some(txn));
                assert_eq!(unsettled.get_mut(txn), None);
            }
            assert!(unsettled.ids().eq(expected.iter().copied()));
            let oldest = expected.first().filter(|txn| txn.owner == 7).map_or(number + 1, |txn| txn.number);
            assert_eq!((unsettled.settled(7), unsettled.settled(9)), (oldest, 0));
        }
    }

    #[test]
    fn a_transaction_that_never_settles_keeps_no_place_for_later_ones() {
        let mut unsettled = Unsettled::new(0);
        for number in 0..1000 {
            let txn = unsettled.next();
            unsettled.insert(txn, number);
            if number % 500 > 0 {
                unsettled.remove(txn);
            }
            assert!(unsettled.recent.len() <= MAX_PLACES_PER_VALUE + 1);
        }
        assert_eq!(unsettled.settled(0), 0);
        assert!(unsettled.into_own().eq([0, 500]));
    }
}
