//! Frames that a replica has produced, and that wait for a turn that has time to send them.
//!
//! A real replica writes a limited amount to each socket in a turn, so one follower's catch-up does not hold up the heartbeats of
//! the others. Here a turn spends a limited CPU time on sending, which the peers share equally.

use std::collections::{BTreeMap, VecDeque};

use quorumbench_config::spec::Point;
use quorumbench_protocols::{Head, NodeId, Recipients, Transmit};

use crate::cluster::reports::work::{Prices, max_work_ns};

/// The frames that did not fit into a replica's last turn.
#[derive(Debug)]
pub(super) struct Outlet {
    prices: Prices,
    /// The time that a turn spends at most on sending, apart from the last frames for each peer.
    max_ns: u64,
    waiting: BTreeMap<NodeId, VecDeque<Transmit>>,
}

impl Outlet {
    pub(super) fn of(point: &Point) -> Self {
        Self { prices: Prices::of(point), max_ns: max_work_ns(point), waiting: BTreeMap::new() }
    }

    /// Takes the frames of a turn, and leaves those in `transmits` that the turn has time for. Each peer's order stays.
    pub(super) fn limit(&mut self, transmits: &mut Vec<Transmit>) {
        let prices = self.prices;
        let cost_ns = |each: &Transmit| prices.frames_ns(1, (Head::BYTES + each.body.len()) as u64);
        if self.waiting.is_empty() && transmits.iter().map(cost_ns).sum::<u64>() <= self.max_ns {
            return;
        }
        for Transmit { to, head, body } in transmits.drain(..) {
            for peer in to.iter() {
                let copy = Transmit { to: Recipients::One(peer), head, body: body.clone() };
                self.waiting.entry(peer).or_default().push_back(copy);
            }
        }
        let mut left_ns = self.max_ns;
        // The time that some peers do not need goes to the others.
        while let Some(share_ns) = left_ns.checked_div(self.waiting.len() as u64) {
            for queue in self.waiting.values_mut() {
                let mut spent_ns = 0;
                while spent_ns <= share_ns
                    && let Some(transmit) = queue.pop_front()
                {
                    spent_ns += cost_ns(&transmit);
                    transmits.push(transmit);
                }
                left_ns = left_ns.saturating_sub(spent_ns);
            }
            self.waiting.retain(|_, queue| !queue.is_empty());
            if left_ns == 0 {
                break;
            }
        }
    }

    /// Drops the frames for a peer whose connection has closed.
    pub(super) fn close(&mut self, peer: NodeId) {
        self.waiting.remove(&peer);
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
    }

    pub(super) fn has_frames(&self) -> bool {
        !self.waiting.is_empty()
    }
}
