//! The in-flight window: how far a sender may run ahead of acknowledgements.

use crate::wire::Slot;

/// Limit on the slots in flight to one follower, in windows of the leader. The leader's window moves at the pace of the
/// nearest majority, so a follower that is this many times farther away still keeps up.
pub(crate) const MAX_WINDOWS_SENT: usize = 8;
/// The same limit in slots, which a transport must be able to queue.
const MAX_SLOTS_SENT: usize = 1 << 17;
/// Most slots that a node sends in answer to one request for decided ones.
pub(crate) const MAX_SLOTS_TAUGHT: usize = 4096;
/// Committed slots that a follower can get in one flush, however light the load is.
const MIN_CATCH_UP_SLOTS: u64 = 256;

/// Returns the slots in so many windows, as far as they may be in flight to one node.
pub(crate) fn slots_sent(window: usize, windows: usize) -> usize {
    (window * windows).min(MAX_SLOTS_SENT).max(window)
}

/// Returns the last slot to send in this flush to a follower that needs `first` next. One that lacks committed slots gets
/// twice what the load has in flight, so it catches up, and no turn takes time in proportion to its lag.
#[inline]
pub(crate) fn last_of_flush(first: Slot, committed: Slot, last: Slot) -> Slot {
    last.min(first - 1 + MIN_CATCH_UP_SLOTS + 2 * last.saturating_since(committed))
}

/// Slots sent and not yet acknowledged, at most `depth` of them.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    depth: u64,
    acknowledged: Slot,
    next: Slot,
}

impl Window {
    /// Creates a window with nothing in flight and everything up to `acknowledged` acknowledged.
    pub fn new(depth: usize, acknowledged: Slot) -> Self {
        Self { depth: depth as u64, acknowledged, next: acknowledged + 1 }
    }

    /// Creates the window of one follower, whose leader has a window of `window` slots.
    pub(crate) fn of_follower(window: usize, acknowledged: Slot) -> Self {
        Self::new(slots_sent(window, MAX_WINDOWS_SENT), acknowledged)
    }

    /// Creates a window in which the slots between `acknowledged` and `next` are already in flight, even if those are
    /// more than `depth`.
    pub fn resume(depth: usize, acknowledged: Slot, next: Slot) -> Self {
        Self { depth: depth as u64, acknowledged, next: next.max(acknowledged + 1) }
    }

    /// Puts the next slot in flight and returns it; `None` if the window is full.
    pub fn send(&mut self) -> Option<Slot> {
        (self.room() > 0).then(|| {
            self.next += 1;
            self.next - 1
        })
    }

    /// Counts the next `slots` as sent. There must be room for them.
    pub(crate) fn send_many(&mut self, slots: u64) {
        debug_assert!(slots <= self.room() as u64);
        self.next += slots;
    }

    /// Notes that everything up to `slot` is acknowledged. An older acknowledgement changes nothing, and one of a slot
    /// that was never sent moves the window there.
    pub fn acknowledge(&mut self, slot: Slot) {
        self.acknowledged = self.acknowledged.max(slot);
        self.next = self.next.max(self.acknowledged + 1);
    }

    /// Number of slots that may still be sent now.
    pub fn room(&self) -> usize {
        (self.depth - self.in_flight().min(self.depth)) as usize
    }

    /// Slots sent and not acknowledged.
    pub fn in_flight(&self) -> u64 {
        self.next.0 - 1 - self.acknowledged.0
    }

    /// The next slot to send.
    pub fn next(&self) -> Slot {
        self.next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fills_and_drains() {
        let mut window = Window::new(2, Slot(10));
        assert_eq!((window.send(), window.send(), window.send()), (Some(Slot(11)), Some(Slot(12)), None));
        window.acknowledge(Slot(11));
        assert_eq!((window.room(), window.in_flight()), (1, 1));
        window.acknowledge(Slot(5));
        assert_eq!(window.acknowledged, Slot(11), "an old acknowledgement does not go back");
        assert_eq!(window.send(), Some(Slot(13)));
        window.acknowledge(Slot(20));
        assert_eq!((window.next(), window.in_flight()), (Slot(21), 0));
    }

    #[test]
    fn resumes_with_more_in_flight_than_it_would_send() {
        let mut window = Window::resume(2, Slot(10), Slot(14));
        assert_eq!((window.in_flight(), window.send()), (3, None));
        window.acknowledge(Slot(12));
        assert_eq!(window.send(), Some(Slot(14)));
    }
}
