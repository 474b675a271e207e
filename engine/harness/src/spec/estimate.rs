//! The time that the trials of a point take, whatever its protocol.

use std::time::Duration;

use super::key::Key;
use super::names::ProtocolName;
use super::point::Point;
use crate::registry;
use crate::text::joined;

/// Lists the protocols that run trials instead of commands.
pub fn protocols_with_trials() -> String {
    let protocols = ProtocolName::all().iter().filter(|protocol| !protocol.orders());
    joined(&protocols.map(|protocol| protocol.name()).collect::<Vec<_>>(), "and")
}

impl Point {
    /// Returns the key for the number of trials, and its value. The protocol must run trials.
    #[doc(hidden)]
    pub fn trials(&self) -> (&'static Key, usize) {
        let key = registry::trials_of(self.cluster.protocol).expect("the protocol runs trials").count;
        (key, self.get(key))
    }

    /// Estimates the time that all trials take on one core; `None` for protocols that order commands, which run for a set
    /// time.
    pub fn estimate(&self) -> Option<Duration> {
        registry::trials_of(self.cluster.protocol).map(|trials| (trials.estimate)(self))
    }
}
