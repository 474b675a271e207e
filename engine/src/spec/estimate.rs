//! The time that the trials of a point take, whatever its protocol.

use std::time::Duration;

use super::names::ProtocolName;
use super::point::Point;
use super::replication;
use super::swim;

impl Point {
    /// Estimates the time that all trials take on one core; `None` for protocols that order commands, which run for a set
    /// time.
    pub fn estimate(&self) -> Option<Duration> {
        let protocol = self.cluster.protocol;
        let trials = match protocol {
            ProtocolName::Swim => swim::estimate(self),
            _ if protocol.is_gossip() => self.gossip.takes(self),
            _ => replication::estimate(self),
        };
        (!protocol.orders()).then_some(trials)
    }
}
