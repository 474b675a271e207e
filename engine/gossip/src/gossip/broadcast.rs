//! Settings of eager push, of messages with a size limit, and of streams, with the arithmetic that follows from them.

use std::time::Duration;

use quorumbench_config::spec::Point;
use quorumbench_config::spec::keys::{DURATION, WARMUP};
use quorumbench_node::virtual_time::nics::nic_ns;
use quorumbench_protocols::Head;
use quorumbench_protocols::gossip::broadcast::{BroadcastUpdate, Broadcaster};

use super::conflicts::links::trip;
use super::keys::{IDONTWANT, MAX_MESSAGE, MESSAGE_CPU, ORIGIN_FANOUT, SEND_ORDER, SIGNING, VALIDATION};
use super::settings::{Gossip, SendOrder, Style};
use crate::trials::nics::NicRules;

/// The settings of a point whose nodes are [`Broadcaster`]s.
#[derive(Clone, Debug)]
pub(crate) struct Broadcast<'a> {
    pub(super) point: &'a Point,
    pub(super) gossip: Gossip,
    pub(super) origin_fanout: usize,
    pub(super) signing: Duration,
    pub(super) validation: Duration,
    pub(super) message_cpu: Duration,
    pub(super) idontwant: bool,
    pub(super) max_message: Option<usize>,
    /// Updates a second; `None` in trials.
    pub(super) rate: Option<f64>,
}

/// The phases of a stream. Updates begin in all three.
#[derive(Clone, Copy, Debug)]
pub(super) struct StreamPhases {
    pub(super) warmup: Duration,
    pub(super) window: Duration,
    /// The time in which the window's last updates still meet the full load.
    pub(super) cooldown: Duration,
}

impl<'a> Broadcast<'a> {
    /// Returns the settings of a point that needs such nodes.
    pub(super) fn of(point: &'a Point) -> Option<Self> {
        let broadcast = Self {
            point,
            gossip: Gossip::of(point),
            origin_fanout: point.get(&ORIGIN_FANOUT),
            signing: point.get(&SIGNING),
            validation: point.get(&VALIDATION),
            message_cpu: point.get(&MESSAGE_CPU),
            idontwant: point.get(&IDONTWANT),
            max_message: point.get(&MAX_MESSAGE),
            rate: point.is_stream().then(|| point.load.arrival.rate().unwrap_or_default()),
        };
        (broadcast.is_eager() || broadcast.max_message.is_some() || broadcast.rate.is_some()).then_some(broadcast)
    }

    /// Returns whether nodes forward at once. Otherwise they send in rounds.
    pub(super) fn is_eager(&self) -> bool {
        self.gossip.style.is_eager()
    }

    pub(super) fn is_mesh(&self) -> bool {
        self.gossip.style == Style::Mesh
    }

    /// Returns the bytes that an update takes in a message.
    pub(super) fn entry_bytes(&self) -> usize {
        BroadcastUpdate::PREFIX_BYTES + self.gossip.payload
    }

    /// Returns the most updates in a message.
    pub(super) fn updates_per_message(&self) -> usize {
        let room = self.max_message.map_or(Broadcaster::MAX_USUAL_BODY, |bytes| bytes.saturating_sub(Head::BYTES));
        if self.is_eager() { 1 } else { (room / self.entry_bytes()).max(1) }
    }

    /// Returns how often a node sends an update.
    pub(super) fn copies(&self) -> f64 {
        let gossip = &self.gossip;
        // Eager push never goes back to the sender.
        let others = self.peers() - usize::from(self.is_eager());
        (gossip.fanout.min(others).max(1) * gossip.k) as f64
    }

    /// Returns the number of nodes that a node may talk to.
    pub(super) fn peers(&self) -> usize {
        if self.gossip.is_partial() { self.gossip.view_size } else { self.point.cluster.nodes - 1 }
    }

    /// Returns the updates a second at which the first resource of the config is full; `None` if it limits none.
    ///
    /// For example, an update of 1 kB takes 1,170 B on the wire, so at a fan-out of 5, a NIC of 10 Mbit/s carries
    /// 1,250,000 / (5 × 1,170) = 214 updates per second. Nodes that an update misses do not forward it, so the real
    /// maximum can be higher: a fan-out of 2 misses a fifth of the nodes, and carries a quarter more.
    pub(super) fn capacity(&self) -> Option<f64> {
        let gossip = &self.gossip;
        let per_message = self.updates_per_message() as f64;
        let message = Head::BYTES + self.updates_per_message() * self.entry_bytes();
        let messages = self.copies() / per_message;
        let announcements = if self.idontwant { self.copies() } else { 0.0 };
        // A node receives as many messages as it sends.
        let work = self.validation.as_secs_f64()
            + self.signing.as_secs_f64() / self.point.cluster.nodes as f64
            + 2.0 * (messages + announcements) * self.message_cpu.as_secs_f64();
        let seconds = [
            self.point.nic().map(|nic| messages * nic_ns(message as u64, nic) as f64 / 1e9),
            self.point
                .network
                .usual
                .bandwidth
                .map(|link| messages * message as f64 / self.peers() as f64 / link as f64),
            self.max_message.map(|_| gossip.k as f64 * gossip.interval.as_secs_f64() / per_message),
            (work > 0.0).then_some(work),
        ];
        seconds.into_iter().flatten().reduce(f64::max).map(f64::recip)
    }

    /// Estimates the time from the start of an update until its last copy has arrived, without other load.
    pub(super) fn spreading_time(&self) -> Duration {
        let gossip = &self.gossip;
        let branching = (self.copies() / gossip.k as f64).max(2.0);
        let hops = (self.point.cluster.nodes as f64).log(branching).ceil() + 3.0;
        let round = if self.is_eager() { Duration::ZERO } else { gossip.interval };
        let work = self.validation + self.message_cpu.mul_f64(self.copies() + 1.0);
        let copy_ns = self.point.nic().map_or(0, |nic| nic_ns(self.entry_bytes() as u64, nic));
        let publishing = self.signing + (Duration::from_nanos(copy_ns) + self.message_cpu) * self.origin_fanout as u32;
        publishing + (trip(self.point) + work + round).mul_f64(hops) + round * gossip.k as u32
    }

    pub(super) fn phases(&self) -> StreamPhases {
        let cooldown = self.spreading_time();
        // Before the first update has spread, the nodes do not have their full load. The load also goes on for that
        // long after the window.
        StreamPhases { warmup: cooldown.max(self.point.get(&WARMUP)), window: self.point.get(&DURATION), cooldown }
    }
}

pub(super) fn nic_rules(point: &Point) -> NicRules {
    let interleaves = point.get::<SendOrder>(&SEND_ORDER) == SendOrder::Concurrent;
    NicRules { interleaves, cancels: point.get(&IDONTWANT) }
}

impl StreamPhases {
    pub(super) fn total(self) -> Duration {
        self.warmup + self.window + self.cooldown
    }
}
