//! The time that the trials of a point take, whatever its protocol.

use std::time::Duration;

use crate::installed::Installed;
use crate::spec::keys::STREAM;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{Kind, Value};
use crate::spec::settings::point::Point;
use crate::spec::settings::protocol::ProtocolName;
use crate::text::joined;

/// The trials of each protocol that orders no commands.
pub static TRIALS_OF_FAMILIES: Installed<(ProtocolName, &Trials)> = Installed::empty();

/// The trials of those protocols of a family that order no commands.
pub struct Trials {
    /// The key for the number of trials.
    pub count: &'static Key,
    /// Estimates the time that all trials of a point take on one core.
    pub estimate: fn(&Point) -> Duration,
    /// The help for a config that has `[[faults]]`.
    pub faults: &'static str,
}

impl Trials {
    /// Returns the trials of a protocol; `None` if it orders commands.
    pub fn of(protocol: ProtocolName) -> Option<&'static Self> {
        TRIALS_OF_FAMILIES.iter().find(|(own, _)| *own == protocol).map(|&(_, trials)| trials)
    }
}

/// Lists the protocols that run trials instead of commands.
pub fn protocols_with_trials() -> String {
    joined(&TRIALS_OF_FAMILIES.iter().map(|(protocol, _)| protocol.name()).collect::<Vec<_>>(), "and")
}

impl Point {
    /// Returns whether updates of gossip begin at a rate.
    pub fn is_stream(&self) -> bool {
        self.cluster.protocol.is_gossip() && self.get(&STREAM)
    }

    /// Returns whether the point measures throughput and latency under a load. Others run trials.
    pub fn has_load(&self) -> bool {
        self.cluster.protocol.orders() || self.is_stream()
    }

    /// Returns the point with so many trials, or with the most that its key takes.
    #[must_use]
    pub fn with_trials(&self, trials: usize) -> Self {
        let (key, _) = self.trials();
        let most = if let Kind::Count { max, .. } = key.kind { max } else { u64::MAX };
        let mut point = self.clone();
        point.set(key, Value::Count(most.min(trials as u64)));
        point
    }

    /// Returns the key for the number of trials, and its value. The protocol must run trials.
    pub fn trials(&self) -> (&'static Key, usize) {
        let key = Trials::of(self.cluster.protocol).expect("the protocol runs trials").count;
        (key, self.get(key))
    }

    /// Estimates the time that all trials take on one core; `None` for protocols that order commands, which run for a set
    /// time.
    pub fn estimate(&self) -> Option<Duration> {
        Trials::of(self.cluster.protocol).map(|trials| (trials.estimate)(self))
    }
}
