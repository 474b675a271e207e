//! The rules that memberlist and Serf add to the paper's, and their timers.

use crate::prng::Prng;
use crate::wire::Nanos;

/// Rules that the library memberlist, and Serf on top of it, add to the paper's. They are the same for all nodes of a group.
/// The default has none. Intervals are in nanoseconds, and 0 means never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SwimExtensions {
    /// Interval at which a node sends the updates that it has to pass on, in messages of their own.
    pub gossip_interval: u64,
    /// Members that get such a message each time.
    pub gossip_fanout: usize,
    /// Replaces the length of [`SwimConfig::suspicion`](super::SwimConfig::suspicion), so that it need not be whole periods.
    pub suspicion_ns: Option<u64>,
    /// True for the three rules of Lifeguard.
    pub lifeguard: bool,
    /// Further accusers with which Lifeguard's suspicion is shortest: K in its paper.
    pub confirmations: usize,
    /// True for three details of memberlist. A nack follows only after a whole [`ack_timeout`](super::SwimConfig::ack_timeout),
    /// even if that is too late for the prober. No suspect is asked for an indirect ping, or for its list. The first exchange
    /// of lists comes an interval later: one to two intervals after the start.
    ///
    /// A config turns this on by setting both `scaling = "memberlist"` and `lifeguard`. With Serf's `lan` profile the
    /// nack does arrive too late, so a healthy node whose probe fails concludes that it is slow itself, and probes less
    /// often.
    pub follows_memberlist: bool,
    /// True if a member refutes its death like a suspicion, instead of leaving.
    pub rejoin: bool,
    /// Interval at which a node exchanges its whole list with a member.
    pub sync_interval: u64,
    /// Interval at which a node may try such an exchange with a dead member.
    pub reconnect_interval: u64,
    /// Nodes with the highest ids, which nobody knows at first. Each joins in its first period.
    pub newcomers: u32,
}

/// A timer that is due at a fixed interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticker {
    interval: u64,
    pub(super) next_at: Nanos,
}

impl Ticker {
    /// Creates a timer whose first tick comes at `start`.
    pub(super) fn new(start: Nanos, interval: u64) -> Self {
        Self { interval, next_at: if interval == 0 { Nanos::NEVER } else { start } }
    }

    /// Creates a timer whose first tick comes at a random time within an interval from `start`.
    pub(super) fn staggered(start: Nanos, interval: u64, prng: &mut Prng) -> Self {
        Self::new(start.later(if interval == 0 { 0 } else { prng.below(interval) }), interval)
    }

    /// Returns whether a tick is due, and skips all up to `now`.
    pub(super) fn tick(&mut self, now: Nanos) -> bool {
        let is_due = self.interval > 0 && self.next_at <= now;
        if is_due {
            self.next_at = self.next_at.later((now.saturating_since(self.next_at) / self.interval + 1) * self.interval);
        }
        is_due
    }
}
