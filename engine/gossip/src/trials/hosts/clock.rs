//! The clock of a host, which never shows a time before the sending of a frame that has arrived.
//!
//! Each frame carries its sender's time, and a receiver whose clock is behind that advances it (Lamport, *Time, Clocks, and the
//! Ordering of Events in a Distributed System*, CACM 1978, rule IR2'). So no update arrives in an earlier round than it was
//! sent in, and two clocks differ by less than a trip between their hosts, however far they have drifted.

use quorumbench_protocols::{Head, Nanos};

/// The correction of a host's own clock.
#[derive(Debug)]
pub(super) struct HostClock {
    ahead_ns: u64,
    /// The shortest time from sending to arrival for each other host, by their two clocks.
    shortest_trips: Vec<Option<u64>>,
}

impl HostClock {
    pub(super) fn new(hosts: usize) -> Self {
        Self { ahead_ns: 0, shortest_trips: vec![None; hosts] }
    }

    /// Takes the sender's time out of a head that arrived at `own`, and advances the clock if it is behind.
    pub(super) fn receive(&mut self, own: Nanos, head: &mut Head) {
        let [high, low, ..] = &mut head.words;
        let sent = Nanos(*high & UPPER | *low >> 32);
        *high &= !UPPER;
        *low &= !UPPER;
        self.ahead_ns = self.ahead_ns.max(sent.saturating_since(own));
        let trip = self.corrected(own).saturating_since(sent);
        if let Some(shortest) = self.shortest_trips.get_mut(head.from.0 as usize) {
            *shortest = Some(shortest.map_or(trip, |shortest| shortest.min(trip)));
        }
    }

    /// Puts the time into a head that is sent at `own`. The first two words name nodes, so their upper halves are free.
    pub(super) fn send(&self, own: Nanos, head: &mut Head) {
        let Nanos(now) = self.corrected(own);
        head.words[0] |= now & UPPER;
        head.words[1] |= now << 32;
    }

    pub(super) fn corrected(&self, own: Nanos) -> Nanos {
        own.later(self.ahead_ns)
    }

    /// Returns the time on the host's own clock.
    pub(super) fn own(&self, corrected: Nanos) -> Nanos {
        Nanos(corrected.0.saturating_sub(self.ahead_ns))
    }

    /// Returns the most that the clock can be ahead of another: no trip takes less than no time.
    pub(super) fn error_ns(&self) -> u64 {
        self.shortest_trips.iter().flatten().copied().max().unwrap_or_default()
    }
}

const UPPER: u64 = u64::MAX << 32;
