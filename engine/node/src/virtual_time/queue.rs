//! Queue of planned events, by time. Events of the same time are in the order in which they were planned.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use quorumbench_protocols::Nanos;

/// A queue of events. The heap has a single number for each event (its time, its place in the order of planning, and its
/// index in `events`), so sifting moves 16 bytes and compares once.
#[derive(Debug)]
pub struct Queue<E> {
    heap: BinaryHeap<Reverse<u128>>,
    events: Vec<Option<E>>,
    free: Vec<u32>,
    planned: u64,
}

/// A time, and a place among the events of that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank(u128);

impl Rank {
    pub const NEVER: Self = Self(u128::MAX);

    #[inline]
    pub const fn at(self) -> Nanos {
        Nanos((self.0 >> 64) as u64)
    }
}

/// One timer for each of a fixed number of owners, in a tournament tree. Most timers are set again before they expire, and a
/// [`Queue`] would keep every one of them until then.
#[derive(Debug)]
pub struct Timers {
    /// The earliest timer below each node of the tree, with its owner in the low bits. The leaves are the second half.
    tree: Vec<u128>,
}

impl Timers {
    pub fn new(owners: usize) -> Self {
        Self { tree: vec![Rank::NEVER.0; 2 * owners.next_power_of_two()] }
    }

    /// Replaces an owner's timer by one that a queue has [reserved](Queue::reserve), or by [`Rank::NEVER`].
    #[inline]
    pub fn set(&mut self, owner: usize, rank: Rank) {
        let mut node = self.tree.len() / 2 + owner;
        let mut earliest = rank.0 | owner as u128;
        self.tree[node] = earliest;
        while node > 1 {
            earliest = earliest.min(self.tree[node ^ 1]);
            node /= 2;
            self.tree[node] = earliest;
        }
    }

    /// Returns the earliest timer, with its owner.
    #[inline]
    pub fn next(&self) -> (Rank, usize) {
        (Rank(self.tree[1]), self.tree[1] as usize & ((1 << PLACE_BITS) - 1))
    }
}

/// Bits of a key for the index of the event. They limit the number of events that can be planned at once.
const PLACE_BITS: u32 = 24;

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self::new()
    }
}

impl<E> Queue<E> {
    pub fn new() -> Self {
        Self { heap: BinaryHeap::with_capacity(1024), events: Vec::new(), free: Vec::new(), planned: 0 }
    }

    #[inline(always)]
    pub fn push(&mut self, at: Nanos, event: E) {
        let place = if let Some(place) = self.free.pop() {
            self.events[place as usize] = Some(event);
            place
        } else {
            self.events.push(Some(event));
            self.events.len() as u32 - 1
        };
        assert!(place < 1 << PLACE_BITS, "fewer than {} events may be pending", 1 << PLACE_BITS);
        self.planned += 1;
        let key = u128::from(at.0) << 64 | u128::from(self.planned) << PLACE_BITS | u128::from(place);
        self.heap.push(Reverse(key));
    }

    /// Returns a place in the order of events, as if an event were planned for `at` now.
    #[inline]
    pub fn reserve(&mut self, at: Nanos) -> Rank {
        self.planned += 1;
        Rank(u128::from(at.0) << 64 | u128::from(self.planned) << PLACE_BITS)
    }

    /// Returns the place of the next event in that order.
    #[inline]
    pub fn next_rank(&self) -> Rank {
        self.heap.peek().map_or(Rank::NEVER, |&Reverse(key)| Rank(key))
    }

    /// Returns the time of the next event, if any is planned.
    pub fn next_at(&self) -> Option<Nanos> {
        self.heap.peek().map(|Reverse(key)| Nanos((key >> 64) as u64))
    }

    /// Takes the next event if its time has come by `now`.
    pub fn pop_due(&mut self, now: Nanos) -> Option<(Nanos, E)> {
        if self.next_at()? <= now { self.pop() } else { None }
    }

    #[inline(always)]
    pub fn pop(&mut self) -> Option<(Nanos, E)> {
        let Reverse(key) = self.heap.pop()?;
        let place = key as u32 & ((1 << PLACE_BITS) - 1);
        self.free.push(place);
        let event = self.events[place as usize].take().expect("every queued key has an event");
        Some((Nanos((key >> 64) as u64), event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_first_then_order() {
        let mut queue = Queue::new();
        for (at, event) in [(5, "c"), (3, "a"), (5, "d"), (4, "b")] {
            queue.push(Nanos(at), event);
        }
        assert_eq!(queue.next_at(), Some(Nanos(3)));
        assert_eq!(queue.pop(), Some((Nanos(3), "a")));
        queue.push(Nanos(5), "e");
        let rest: Vec<_> = std::iter::from_fn(|| queue.pop()).map(|(_, event)| event).collect();
        assert_eq!(rest, ["b", "c", "d", "e"]);
    }
}
