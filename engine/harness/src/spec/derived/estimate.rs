//! The time that the trials of a point take, whatever its protocol.

use std::time::Duration;

use crate::registry::{self, Role};
use crate::spec::keys::STREAM;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{Kind, Value};
use crate::spec::settings::point::Point;
use crate::text::joined;

/// Lists the protocols that run trials instead of commands.
pub fn protocols_with_trials() -> String {
    // The help has this list, and is built before `--system` adds its protocols.
    let infos = registry::built_in().filter(|info| matches!(info.role, Role::Trials(_)));
    joined(&infos.map(|info| info.name).collect::<Vec<_>>(), "and")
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
    pub(crate) fn with_trials(&self, trials: usize) -> Self {
        let (key, _) = self.trials();
        let most = if let Kind::Count { max, .. } = key.kind { max } else { u64::MAX };
        let mut point = self.clone();
        point.set(key, Value::Count(most.min(trials as u64)));
        point
    }

    /// Returns the key for the number of trials, and its value. The protocol must run trials.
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
