//! Frames under way in virtual time.
//!
//! Gossip has no [`Network`](quorumbench_node::virtual_time::network): millions of pairs of nodes would each need a link, although trips
//! do not depend on earlier ones.

use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Frame, Nanos, NodeId, Prng};

/// Frames under way. All trips take equally long, or each takes a random time, uniform between 0 and twice the mean.
#[derive(Debug)]
pub(super) struct Trips {
    trip: u64,
    /// Mean of random trip times; 0 if all trips take equally long.
    mean: u64,
    frames: Queue<Frame>,
    /// Departure time of the frames that are pushed now, and arrival time of the last one with its recipient. Frames to the
    /// same node travel together.
    now: Nanos,
    last: Option<(NodeId, Nanos)>,
    /// Frames with updates.
    updates: usize,
}

impl Trips {
    pub(super) fn new(trip: u64, mean: u64) -> Self {
        Self { trip, mean, frames: Queue::new(), now: Nanos::ZERO, last: None, updates: 0 }
    }

    /// Sets the departure time of the next frames, which all come from one node.
    pub(super) fn depart(&mut self, now: Nanos) {
        (self.now, self.last) = (now, None);
    }

    /// Sends a frame on its way.
    pub(super) fn push(&mut self, frame: Frame, prng: &mut Prng) {
        self.updates += usize::from(Message::update(&frame.head).is_some());
        let to = Message::recipient(&frame.head);
        let at = match self.last {
            Some((last, at)) if last == to => at,
            _ if self.mean == 0 => self.now + self.trip,
            _ => self.now + (1 + prng.below(2 * self.mean)),
        };
        self.last = Some((to, at));
        self.frames.push(at, frame);
    }

    /// Returns when the next frame arrives.
    pub(super) fn next_at(&self) -> Nanos {
        self.frames.next_at().unwrap_or(Nanos::NEVER)
    }

    /// Takes the next frame to arrive.
    pub(super) fn pop(&mut self) -> Option<(Nanos, Frame)> {
        let next = self.frames.pop();
        let is_update = next.as_ref().is_some_and(|(_, frame)| Message::update(&frame.head).is_some());
        self.updates -= usize::from(is_update);
        next
    }

    /// Returns whether a frame under way carries an update.
    pub(super) fn carry_updates(&self) -> bool {
        self.updates > 0
    }
}
