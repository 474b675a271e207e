//! The NICs of simulated nodes. A node's connections take turns, so that large frames share its bandwidth, as they do over TCP.
//!
//! A large frame travels in pieces, one in each turn of its connection. A small one is a single burst of packets.
//!
//! Frames of up to ten packets (14 kB) therefore always leave one after another, and on a slow NIC times rise in a step
//! at that size. Copies of a larger frame are all complete only when the last is, so a hop of a mesh takes the delay
//! plus the time to send to all peers but one. Flood publishing has the same price: 100 copies of 1 MB take over 8 s at
//! 100 Mbit/s.

use std::collections::VecDeque;

use quorumbench_node::virtual_time::nics::{PACKET_BYTES, SENDING, nic_ns};
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId};
use rustc_hash::FxHashMap;

/// The NIC of each node, with the frames that wait for it.
#[derive(Debug)]
pub(super) struct Nics {
    bytes_per_s: usize,
    pub(super) rules: NicRules,
    /// The times from which each NIC is free to send, and to receive.
    free_at: Vec<[Nanos; 2]>,
    /// For each node, the recipients of its queues, in the order of their turns.
    turns: Vec<VecDeque<u32>>,
    /// Queues by sender and recipient.
    queues: FxHashMap<(u32, u32), VecDeque<Queued>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NicRules {
    /// False if a NIC finishes one frame before it begins the next.
    pub(crate) interleaves: bool,
    /// True if a node may withdraw frames that it has not begun to send.
    pub(crate) cancels: bool,
}

#[derive(Debug)]
struct Queued {
    frame: Frame,
    since: Nanos,
    sent_bytes: u64,
}

/// The bytes that a NIC sends in one turn.
pub(super) struct Piece {
    pub(super) to: NodeId,
    pub(super) bytes: u64,
    /// The time at which its last byte has left.
    pub(super) left_at: Nanos,
    /// The frame that this piece completes.
    pub(super) frame: Option<Frame>,
}

impl Nics {
    pub(super) fn new(bytes_per_s: usize, nodes: usize) -> Self {
        Self {
            bytes_per_s,
            rules: NicRules::default(),
            free_at: vec![[Nanos::ZERO; 2]; nodes],
            turns: vec![VecDeque::new(); nodes],
            queues: FxHashMap::default(),
        }
    }

    pub(super) fn time_ns(&self, bytes: u64) -> u64 {
        nic_ns(bytes, self.bytes_per_s)
    }

    /// Passes bytes through a port, after those that it has already. Returns when they are through.
    pub(super) fn pass(&mut self, now: Nanos, node: NodeId, port: usize, bytes: u64) -> Nanos {
        let ns = self.time_ns(bytes);
        let Some(ports) = self.free_at.get_mut(node.0 as usize) else { return now };
        ports[port] = now.max(ports[port]) + ns;
        ports[port]
    }

    /// Returns whether a frame needs a queue. For any other, the time at which it leaves is known at once.
    pub(super) fn must_queue(&self, frame: &Frame) -> bool {
        self.rules.cancels || self.rules.pieces(bytes(frame)) > 1 || self.has_queue(Message::sender(&frame.head))
    }

    pub(super) fn has_queue(&self, node: NodeId) -> bool {
        !self.turns[node.0 as usize].is_empty()
    }

    /// Queues a frame. An urgent one overtakes those that have not begun.
    pub(super) fn enqueue(&mut self, now: Nanos, frame: Frame, is_urgent: bool) {
        let (from, to) = (Message::sender(&frame.head).0, Message::recipient(&frame.head).0);
        let queue = self.queues.entry((from, to)).or_insert_with(|| {
            let turns = &mut self.turns[from as usize];
            turns.insert(if is_urgent { 0 } else { turns.len() }, to);
            VecDeque::new()
        });
        let has_begun = queue.front().is_some_and(|first| first.sent_bytes > 0);
        let place = if is_urgent { usize::from(has_begun) } else { queue.len() };
        queue.insert(place, Queued { frame, since: now, sent_bytes: 0 });
    }

    /// Withdraws the first frame that `matches` and has not begun.
    pub(super) fn cancel(&mut self, from: NodeId, to: NodeId, matches: &dyn Fn(&Frame) -> bool) -> Option<Frame> {
        let queue = self.queues.get_mut(&(from.0, to.0))?;
        let place = queue.iter().position(|queued| queued.sent_bytes == 0 && matches(&queued.frame))?;
        queue.remove(place).map(|queued| queued.frame)
    }

    /// Gives a node's next connection its turn; `None` if all its frames were withdrawn.
    pub(super) fn turn(&mut self, now: Nanos, from: NodeId) -> Option<Piece> {
        loop {
            let to = self.turns[from.0 as usize].pop_front()?;
            let queue = self.queues.get_mut(&(from.0, to)).expect("each turn has a queue");
            let Some(first) = queue.front_mut() else {
                self.queues.remove(&(from.0, to));
                continue;
            };
            let (total, since) = (bytes(&first.frame), first.since);
            let bytes = self.rules.piece_bytes(total).min(total - first.sent_bytes);
            first.sent_bytes += bytes;
            let frame = if first.sent_bytes == total { queue.pop_front().map(|queued| queued.frame) } else { None };
            if queue.is_empty() {
                self.queues.remove(&(from.0, to));
            } else {
                self.turns[from.0 as usize].push_back(to);
            }
            let left_at = self.pass(now.max(since), from, SENDING, bytes);
            return Some(Piece { to: NodeId(to), bytes, left_at, frame });
        }
    }
}

impl NicRules {
    /// Returns the number of turns that a frame of this size takes.
    pub(crate) fn pieces(self, frame_bytes: u64) -> u64 {
        frame_bytes.div_ceil(self.piece_bytes(frame_bytes))
    }

    fn piece_bytes(self, frame_bytes: u64) -> u64 {
        if self.interleaves {
            frame_bytes.div_ceil(frame_bytes.div_ceil(BURST_BYTES).min(MAX_PIECES)).next_multiple_of(PACKET_BYTES)
        } else {
            frame_bytes
        }
    }
}

pub(super) fn bytes(frame: &Frame) -> u64 {
    (Head::BYTES + frame.body.len()) as u64
}

/// TCP's initial congestion window, which a connection sends in one burst (RFC 6928).
const BURST_BYTES: u64 = 10 * PACKET_BYTES;
/// This bounds the events for a frame. Copies that begin together end within a sixteenth of their time.
const MAX_PIECES: u64 = 16;
