//! The balances of a bank's accounts.
//!
//! Accounts are grouped into pages, as in Roaring bitmaps. A page is a table of its changed accounts until it has many, and
//! an array from then on. Memory therefore follows the number of changed accounts, whatever their numbers are, and no call
//! waits for more than one page to grow.

use std::fmt;
use std::hash::{Hash, Hasher};

use super::table::Table;

/// The balance with which every account begins.
pub(super) const OPENING_BALANCE: i64 = 1_000_000;

/// A balance for every account. It is compared, printed and serialized as a map of those that differ from the opening balance.
#[derive(Clone, Default)]
pub(super) struct Balances {
    pages: Table<u32, Page>,
}

/// The balances of consecutive accounts, by their offset from the first.
#[derive(Clone)]
enum Page {
    /// Only the balances that differ from the opening balance.
    Sparse(Table<u32, i64>),
    Dense(Box<[i64]>),
}

impl Balances {
    /// Changes a balance, and returns the one before.
    #[inline]
    pub(super) fn add(&mut self, account: u32, change: i64) -> i64 {
        if let Some(Page::Dense(all)) = self.pages.get_mut(account / PAGE_ACCOUNTS) {
            let balance = &mut all[(account % PAGE_ACCOUNTS) as usize];
            return std::mem::replace(balance, *balance + change);
        }
        let before = self.get(account);
        self.set(account, before + change);
        before
    }

    pub(super) fn set(&mut self, account: u32, balance: i64) {
        let page = self.pages.entry(account / PAGE_ACCOUNTS).or_insert_with(|| Page::Sparse(Table::default()));
        let offset = account % PAGE_ACCOUNTS;
        match page {
            Page::Dense(all) => all[offset as usize] = balance,
            Page::Sparse(changed) if balance == OPENING_BALANCE => drop(changed.remove(offset)),
            Page::Sparse(changed) => {
                changed.insert(offset, balance);
                if changed.len() >= MIN_DENSE_ACCOUNTS {
                    *page = Page::dense(changed);
                }
            }
        }
    }

    #[inline]
    pub(super) fn get(&self, account: u32) -> i64 {
        let offset = account % PAGE_ACCOUNTS;
        match self.pages.get(account / PAGE_ACCOUNTS) {
            Some(Page::Dense(all)) => all[offset as usize],
            Some(Page::Sparse(changed)) => changed.get(offset).copied().unwrap_or(OPENING_BALANCE),
            None => OPENING_BALANCE,
        }
    }

    /// Returns the accounts whose balance differs from the opening balance, in ascending order.
    pub(super) fn changed(&self) -> Vec<(u32, i64)> {
        let mut found = Vec::new();
        for (number, page) in self.pages.sorted() {
            let first = number * PAGE_ACCOUNTS;
            match page {
                Page::Sparse(changed) => {
                    found.extend(changed.sorted().map(|(offset, &balance)| (first + offset, balance)));
                }
                Page::Dense(all) => {
                    let accounts = (first..=u32::MAX).zip(all.iter().copied());
                    found.extend(accounts.filter(|&(_, balance)| balance != OPENING_BALANCE));
                }
            }
        }
        found
    }
}

impl Page {
    #[cold]
    fn dense(changed: &Table<u32, i64>) -> Self {
        Self::Dense((0..PAGE_ACCOUNTS).map(|offset| changed.get(offset).copied().unwrap_or(OPENING_BALANCE)).collect())
    }
}

impl PartialEq for Balances {
    fn eq(&self, other: &Self) -> bool {
        self.changed() == other.changed()
    }
}

impl Eq for Balances {}

impl Hash for Balances {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.changed().hash(state);
    }
}

impl fmt::Debug for Balances {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.changed()).finish()
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Balances {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.changed())
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Balances {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut balances = Self::default();
        for (account, balance) in std::collections::BTreeMap::deserialize(deserializer)? {
            balances.set(account, balance);
        }
        Ok(balances)
    }
}

const PAGE_ACCOUNTS: u32 = 1 << 14;
/// The changed accounts at which a page becomes an array, which then takes 40 bytes for each of them.
const MIN_DENSE_ACCOUNTS: usize = PAGE_ACCOUNTS as usize / 5;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::Prng;

    fn dense_pages(balances: &Balances) -> usize {
        balances.pages.sorted().filter(|(_, page)| matches!(page, Page::Dense(_))).count()
    }

    #[test]
    fn balances_are_those_of_a_map_in_sparse_and_dense_pages() {
        let mut prng = Prng::new(1);
        let mut balances = Balances::default();
        let mut map = BTreeMap::new();
        for _ in 0..20_000 {
            let account = u32::MAX - prng.below(u64::from(PAGE_ACCOUNTS) + 100) as u32;
            let balance = OPENING_BALANCE + prng.below(4).cast_signed();
            let before = map.insert(account, balance).unwrap_or(OPENING_BALANCE);
            assert_eq!(balances.add(account, balance - before), before);
            assert_eq!(balances.get(account), balance);
        }
        map.retain(|_, balance| *balance != OPENING_BALANCE);
        assert_eq!(balances.changed(), Vec::from_iter(map));
        assert_eq!((balances.pages.len(), dense_pages(&balances)), (2, 1));
    }

    #[test]
    fn balances_that_are_back_at_their_opening_equal_new_ones() {
        let mut balances = Balances::default();
        for balance in [0, OPENING_BALANCE] {
            (0..=PAGE_ACCOUNTS).for_each(|account| balances.set(account, balance));
        }
        assert_eq!(balances, Balances::default());
    }

    #[test]
    fn scattered_accounts_take_no_array() {
        let mut balances = Balances::default();
        (0..=u32::MAX).step_by(1 << 20).for_each(|account| balances.set(account, 0));
        assert_eq!((balances.changed().len(), dense_pages(&balances)), (1 << 12, 0));
    }
}
