//! The time that the trials of a point take, whatever its protocol.

use std::time::Duration;

use super::key::Key;
use super::keys;
use super::names::{ExperimentKind, ProtocolName};
use super::point::Point;
use super::replication;
use super::swim;
use crate::text::joined;

/// Lists the protocols that run trials instead of commands.
pub(crate) fn protocols_with_trials() -> String {
    let protocols = ProtocolName::all().iter().filter(|protocol| !protocol.orders());
    joined(&protocols.map(|protocol| protocol.name()).collect::<Vec<_>>(), "and")
}

impl Point {
    /// Returns the key for the number of trials, and its value.
    pub(crate) fn trials(&self) -> (&'static Key, usize) {
        let key = match self.cluster.protocol.experiment() {
            ExperimentKind::Detection => &keys::SWIM_TRIALS,
            ExperimentKind::Reconciliation => &keys::REPLICATION_TRIALS,
            ExperimentKind::Commands | ExperimentKind::Epidemics => &keys::TRIALS,
        };
        (key, self.get(key))
    }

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
