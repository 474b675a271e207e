//! Frames on their way to one peer.

use std::collections::VecDeque;

use hdrhistogram::Histogram;
use quorumbench_protocols::{Head, Nanos, NodeId, Payload, Recipients, Transmit};

use super::{Fate, Leaving, LinkState};

/// The lane of control frames.
const CONTROL: usize = 2;

/// A link, and the frames that it holds.
#[derive(Debug)]
pub(super) struct Queue {
    peer: NodeId,
    link: LinkState,
    /// Three queues, each in the order of departure: ordinary frames, those that others may overtake, and control frames.
    lanes: [VecDeque<Held>; 3],
    /// Bytes of all held frames, heads included.
    bytes: usize,
    most_bytes: usize,
}

/// A [`Transmit`] without its peer, which is the same for a whole queue. Many are held, so their size matters.
#[derive(Debug)]
struct Held {
    head: Head,
    body: Payload,
    leaves: Nanos,
}

const _: () = assert!(size_of::<Held>() <= 128, "two lines of a cache");

impl Held {
    fn bytes(&self) -> usize {
        Head::BYTES + self.body.len()
    }
}

impl Queue {
    pub(super) fn new(peer: NodeId, link: LinkState, most_bytes: usize) -> Self {
        Self { peer, link, lanes: Default::default(), bytes: 0, most_bytes }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Sends a frame of this many bytes now, and returns its fate.
    pub(super) fn pass(&mut self, now: Nanos, bytes: usize) -> Fate {
        if self.bytes + bytes > self.most_bytes { Fate::Full } else { self.link.pass(now, bytes) }
    }

    /// Holds a frame until the given time, which is no earlier than that of any frame before it.
    pub(super) fn hold(&mut self, leaves: Nanos, head: Head, body: Payload) {
        self.push(0, Held { head, body, leaves });
    }

    /// Holds a frame back for reordering, until a time no earlier than that of the last such frame.
    pub(super) fn hold_back(&mut self, leaves: Nanos, head: Head, body: Payload) {
        self.push(1, Held { head, body, leaves });
    }

    /// Holds a control frame, which does not wait for the others. Returns the time at which it leaves, unless it is lost.
    pub(super) fn hold_control(&mut self, now: Nanos, head: Head, body: Payload) -> Option<Nanos> {
        let fate = self.link.pass_ahead(now, Head::BYTES + body.len());
        let (Fate::Arrives(leaves) | Fate::HeldBack(leaves)) = fate else { return None };
        self.push(CONTROL, Held { head, body, leaves });
        Some(leaves)
    }

    fn push(&mut self, lane: usize, held: Held) {
        self.bytes += held.bytes();
        self.lanes[lane].push_back(held);
    }

    /// Appends the frames that are due, and returns the time of the next.
    pub(super) fn release(&mut self, now: Nanos, due: &mut Leaving, lateness: &mut Histogram<u64>) -> Nanos {
        let to = Recipients::One(self.peer);
        for (index, lane) in self.lanes.iter_mut().enumerate() {
            while lane.front().is_some_and(|held| held.leaves <= now)
                && let Some(held) = lane.pop_front()
            {
                self.bytes -= held.bytes();
                lateness.saturating_record(now.0 - held.leaves.0);
                due.push(Transmit { to, head: held.head, body: held.body }, index == CONTROL);
            }
        }
        self.lanes.iter().filter_map(VecDeque::front).map(|held| held.leaves).min().unwrap_or(Nanos::NEVER)
    }
}
