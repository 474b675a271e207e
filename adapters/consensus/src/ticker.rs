//! The clock of a library that counts ticks instead of time.

use quorumbench_protocols::{Config, Nanos};

/// A periodic timer. Ticks that a stalled node has missed are left out, so that it hears its peers before it suspects them.
#[derive(Debug)]
pub(crate) struct Ticker {
    period: u64,
    next: Nanos,
    count: u64,
    first_election: FirstElection,
}

/// A node's part in the first election of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FirstElection {
    /// Follows the library's own rules.
    Usual,
    /// Campaigns without waiting for a timeout.
    Campaign,
    /// Leaves the election to the [preferred leader](Config::first_leader) until this tick.
    StandAside { until: u64 },
}

impl Ticker {
    /// Creates a timer whose first tick is due at once. Only a new node has a part in the first election.
    pub(crate) fn new(config: &Config, period: u64, is_new: bool) -> Self {
        let first_election = match config.first_leader.filter(|_| is_new) {
            None => FirstElection::Usual,
            Some(first) if first == config.id => FirstElection::Campaign,
            Some(_) => FirstElection::StandAside { until: FIRST_TIMEOUTS * config.election_timeout.0.div_ceil(period) },
        };
        Self { period, next: Nanos::ZERO, count: 0, first_election }
    }

    /// Takes the tick that is due at `now`, if any, and returns its number from 0.
    pub(crate) fn tick(&mut self, now: Nanos) -> Option<u64> {
        if now < self.next {
            return None;
        }
        let on_time = self.next.later(self.period);
        self.next = if on_time > now { on_time } else { now.later(self.period) };
        self.count += 1;
        Some(self.count - 1)
    }

    pub(crate) fn deadline(&self) -> Nanos {
        self.next
    }

    /// Returns what this node does at this tick, while its cluster has had no leader.
    pub(crate) fn first_election(&self) -> FirstElection {
        match self.first_election {
            FirstElection::StandAside { until } if self.count > until => FirstElection::Usual,
            part => part,
        }
    }
}

/// Election timeouts for which the others wait for the preferred first leader, which may start later than they do.
const FIRST_TIMEOUTS: u64 = 5;
