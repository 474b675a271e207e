//! Stable sorts that share one copy of the sorting code.
//!
//! The standard library compiles its whole sort, about 8 KB, again for each closure. These sorts order indices through a `dyn`
//! comparison and then move the items, which costs an allocation and an indirect call. Measured code keeps the standard
//! sorts, and so does code that sorts all commands of a run.

use std::cmp::Ordering;

/// The stable sorts of slices, for code that is not measured.
pub trait SharedSort<T> {
    /// Sorts as [`slice::sort_by`] does.
    fn shared_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts as [`slice::sort_by_cached_key`] does.
    fn shared_sort_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    /// Sorts as [`slice::sort_by_key`] does.
    fn shared_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.shared_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Sorts as [`slice::sort`] does.
    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        self.shared_sort_by(T::cmp);
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indices(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }

    fn shared_sort_by_cached_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        let mut keys = Vec::with_capacity(self.len());
        for item in &*self {
            keys.push(key(item));
        }
        let order = sorted_indices(keys.len(), &mut |a, b| keys[a].cmp(&keys[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

/// Collects into a map without a sort. `collect` into a `BTreeMap` sorts first, with a copy of the sort for each call.
pub trait InsertAll: Iterator + Sized {
    /// Inserts the entries into an empty map. Of equal keys the last value stays, as with `collect`.
    fn insert_all<M: Default + Extend<Self::Item>>(self) -> M {
        let mut map = M::default();
        map.extend(self);
        map
    }
}

impl<I: Iterator> InsertAll for I {}

/// Returns the indices below `len` in the order of their items. Those of equal items stay in ascending order.
#[inline(never)]
#[expect(clippy::disallowed_methods, reason = "this is the shared copy")]
pub fn sorted_indices(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|&a, &b| compare(a, b));
    order
}

/// Moves the item at `order[index]` to each `index`, one cycle of the permutation after another.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut index = start;
        loop {
            let source = std::mem::replace(&mut order[index], index);
            if source == start {
                break;
            }
            swap(index, source);
            index = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the standard sort is the reference")]
    fn each_sort_orders_as_the_standard_one_and_keeps_equal_items_in_order() {
        let mut prng = Prng::new(1);
        for len in 0..200 {
            let items: Vec<(u64, usize)> = (0..len).map(|index| (prng.below(20), index)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            let mut sorted = [items.clone(), items.clone(), items.clone(), items];
            sorted[0].shared_sort();
            sorted[1].shared_sort_by(|a, b| a.0.cmp(&b.0));
            sorted[2].shared_sort_by_key(|item| item.0);
            sorted[3].shared_sort_by_cached_key(|item| item.0);
            assert!(sorted.iter().all(|each| *each == expected), "{sorted:?}");
        }
    }
}
