//! A limit on the bytes that a leader has in flight, beside the protocol's limit on slots, like etcd's `MaxInflightBytes`.
//!
//! More than the links can carry would only wait in their queues. There it delays the other groups, and a new leader has to
//! recover it. In the leader's own queue it does no harm.

use std::collections::VecDeque;

use quorumbench_protocols::Slot;

/// The sizes of a leader's slots in flight.
#[derive(Debug)]
pub struct ByteWindow {
    max_bytes: usize,
    /// The protocol's window.
    max_slots: usize,
    sizes: VecDeque<usize>,
    bytes: usize,
    delivered: Slot,
}

impl ByteWindow {
    pub fn new(max_bytes: usize, max_slots: usize) -> Self {
        Self { max_bytes, max_slots, sizes: VecDeque::new(), bytes: 0, delivered: Slot::ZERO }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= self.max_bytes
    }

    pub(super) fn on_submitted(&mut self, bytes: usize) {
        self.sizes.push_back(bytes);
        self.bytes += bytes;
    }

    /// Forgets the slots that have left the protocol's window, which has `room` for so many more.
    ///
    /// The room shows a commit before a slow state machine has applied it. Deliveries show it if a protocol's room is not
    /// its window less the slots in flight.
    pub(super) fn update(&mut self, room: usize, delivered: Slot) {
        let newly_delivered = delivered.saturating_since(std::mem::replace(&mut self.delivered, delivered)) as usize;
        let in_flight = self.sizes.len().saturating_sub(newly_delivered).min(self.max_slots.saturating_sub(room));
        self.bytes -= self.sizes.drain(..self.sizes.len() - in_flight).sum::<usize>();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_leaves_the_window_once_the_room_or_a_delivery_shows_its_commit() {
        for (room, delivered, is_full) in [(7, 0, true), (8, 0, false), (0, 1, false), (8, 1, false), (0, 0, true)] {
            let mut window = ByteWindow::new(100, 10);
            (0..3).for_each(|_| window.on_submitted(40));
            window.update(room, Slot(delivered));
            assert_eq!(window.is_full(), is_full, "room for {room}, and {delivered} delivered");
        }
    }
}
