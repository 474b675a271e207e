//! Offsets between the clocks of hosts, estimated from messages that go there and back.
//!
//! A result stores the remaining error as `hosts.clock_error_ns`, and `--check` allows for it. The time of a fault is
//! the moment at which its host receives the order. A `restart` takes one more round trip, because the conductor waits
//! until the kill is confirmed.

use quorumbench_protocols::Nanos;
use quorumbench_transports::Clock;

/// Error of a clock from which faults and `--check` are noticeably less exact.
pub const LOOSE_NS: u64 = 5_000_000;

/// Offset of another host's monotonic clock from this one's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offset {
    pub(super) ns: i64,
    /// Largest possible error of `ns`.
    pub(super) bound_ns: u64,
}

/// Reading of another host's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reading {
    pub(super) sent: Nanos,
    /// Time on the other clock, in between.
    pub(super) theirs: Nanos,
    pub(super) received: Nanos,
}

impl Offset {
    /// Estimates the offset from the shortest round trip, by Cristian's method (*Probabilistic clock synchronization*,
    /// Distributed Computing 3, 1989): the other clock was read somewhere between sending and receiving.
    pub(super) fn estimate(readings: impl IntoIterator<Item = Reading>) -> Option<Self> {
        let fastest = readings.into_iter().min_by_key(|reading| reading.received.saturating_since(reading.sent))?;
        let bound_ns = fastest.received.saturating_since(fastest.sent).div_ceil(2);
        let middle = fastest.sent + bound_ns;
        Some(Self { ns: fastest.theirs.0.cast_signed().wrapping_sub(middle.0.cast_signed()), bound_ns })
    }

    /// Returns the other host's time at `ours`.
    pub(super) fn theirs(self, ours: u64) -> u64 {
        ours.wrapping_add_signed(self.ns)
    }

    /// Returns this host's time at `theirs`.
    pub(super) fn ours(self, theirs: u64) -> u64 {
        theirs.wrapping_add_signed(self.ns.wrapping_neg())
    }

    /// Returns the largest error of times that were converted with this offset, until `later` was estimated. Clocks drift
    /// apart steadily, so the error was largest at either end.
    pub(super) fn error_until(self, later: Self) -> u64 {
        self.bound_ns.max(self.ns.abs_diff(later.ns) + later.bound_ns)
    }
}

/// Returns the time on this machine's monotonic clock.
pub(super) fn now() -> Nanos {
    Clock::since(0).now()
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn the_true_offset_is_within_the_bound() {
        let mut prng = Prng::new(7);
        for _ in 0..1000 {
            let truth = prng.below(1 << 50).cast_signed() - (1 << 49);
            let mut read = |_| {
                let sent = Nanos((1 << 50) + prng.below(1 << 40));
                let [there, back] = [0; 2].map(|_: u64| 20_000 + prng.below(500_000));
                let theirs = Nanos((sent + there).0.wrapping_add_signed(truth));
                Reading { sent, theirs, received: sent + there + back }
            };
            let offset = Offset::estimate((0..20).map(&mut read)).expect("there are samples");
            assert!(offset.ns.abs_diff(truth) <= offset.bound_ns, "{offset:?}, {truth}");
            assert!(offset.bound_ns <= 520_000);
        }
        assert_eq!(Offset::estimate([]), None);
    }

    #[test]
    fn a_host_that_booted_later_has_a_time_too() {
        let reading = Reading { sent: Nanos(1_000_000), theirs: Nanos(5_000), received: Nanos(1_000_100) };
        let offset = Offset::estimate([reading]).expect("a sample");
        assert_eq!((offset.theirs(1_000_050), offset.bound_ns), (5_000, 50));
        assert_eq!(offset.ours(5_000), 1_000_050);
    }

    #[test]
    fn drift_adds_to_the_error() {
        let [before, after] = [(1000, 50), (3000, 70)].map(|(ns, bound_ns)| Offset { ns, bound_ns });
        assert_eq!((before.error_until(before), before.error_until(after)), (50, 2070));
    }
}
