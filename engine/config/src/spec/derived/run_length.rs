//! Lengthens a warm-up or a window that is too short for the round trip of a commit.

use std::time::Duration;

use quorumbench_node::settings::units::duration_text;

use crate::spec::keys::{DURATION, WARMUP};
use crate::spec::settings::point::{Point, Run};
use crate::text::{joined, time_text};

/// The fewest round trips of a window.
const MIN_WINDOW_ROUND_TRIPS: u32 = 10;
/// The fewest whole round trips of a simulated warm-up.
const MIN_WARMUP_ROUND_TRIPS: u32 = 4;
/// The same over real sockets. Slow start doubles ten packets eight times until they fill a send buffer of 4 MiB.
const MIN_REAL_WARMUP_ROUND_TRIPS: u32 = 8;

impl Point {
    /// Returns the longest time that links take to carry a command to a first leader, to its quorum, and back. `measured` gives
    /// the round trip between two nodes that the config's delays add to.
    pub fn commit_round_trip(&self, measured: &dyn Fn(usize, usize) -> Duration) -> Duration {
        if !self.cluster.protocol.orders() {
            return Duration::ZERO;
        }
        let round_trip =
            |a, b| measured(a, b) + if self.has_links() { self.round_trip(a, b, 1) } else { Duration::ZERO };
        let through = |leader: usize| {
            let mut to_voters: Vec<_> =
                (0..self.voters()).filter(|&id| id != leader).map(|id| round_trip(leader, id)).collect();
            to_voters.sort_unstable();
            let to_quorum = self.quorums().phase2().checked_sub(2).and_then(|last| to_voters.get(last).copied());
            let clients = self.replica_nodes()..self.replica_nodes() + self.client_places();
            to_quorum.unwrap_or_default() + clients.map(|client| round_trip(client, leader)).max().unwrap_or_default()
        };
        let mut leaders: Vec<usize> = self.first_leaders().collect();
        leaders.sort_unstable();
        leaders.dedup();
        leaders.into_iter().map(through).max().unwrap_or_else(|| through(0))
    }
}

impl Run {
    /// Returns the run with a warm-up and a window of several round trips.
    #[must_use]
    pub fn fitted(self, round_trip: Duration, has_slow_start: bool) -> Self {
        // Below that, the links are those of one data centre, and the work of the nodes counts as much.
        if round_trip < Duration::from_millis(1) {
            return self;
        }
        let whole_ms = |length: Duration| Duration::from_millis(length.as_nanos().div_ceil(1_000_000) as u64);
        let round_trips = if has_slow_start { MIN_REAL_WARMUP_ROUND_TRIPS } else { MIN_WARMUP_ROUND_TRIPS };
        // A closed loop gets its responses in bursts, a round trip apart. The window begins and ends between two of them.
        let warmup = whole_ms(round_trips * round_trip + round_trip / 2);
        let duration = whole_ms(MIN_WINDOW_ROUND_TRIPS * round_trip);
        Self { warmup: self.warmup.max(warmup), duration: self.duration.max(duration), ..self }
    }

    /// Returns the note for a run that was `fitted` to a round trip; `None` if it was long enough.
    pub fn note_on(self, fitted: Self, round_trip: Duration) -> Option<String> {
        let lengths = [(&WARMUP, self.warmup, fitted.warmup), (&DURATION, self.duration, fitted.duration)];
        let raised = lengths.into_iter().filter(|(_, before, after)| after > before);
        let raised: Vec<_> = raised.map(|(key, _, after)| format!("{key} to {}", duration_text(after))).collect();
        (!raised.is_empty()).then(|| {
            let round_trip = time_text(round_trip.as_nanos() as f64);
            format!("a commit spends {round_trip} on the network, which raises {}", joined(&raised, "and"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    fn lengths_ms(settings: &str) -> ([u128; 2], bool) {
        let text = format!("name = 'x'\nrun = {{ warmup = '25ms', duration = '50ms' }}\n{settings}");
        let spec = Spec::parse(&text, "x.toml", &[]).unwrap_or_else(|error| panic!("{error}"));
        let stored = Spec::from_resolved(&spec.resolved(), "manifest.json").expect("it reads back");
        assert_eq!(stored.run(), spec.run(), "a resumed run is as long");
        let is_noted = spec.note().is_some_and(|note| note.contains("`run.duration` to"));
        ([spec.run().warmup, spec.run().duration].map(|length: Duration| length.as_millis()), is_noted)
    }

    #[test]
    fn a_run_lasts_several_round_trips_of_its_slowest_commit() {
        let sim = |network: &str| lengths_ms(&format!("cluster.transport = 'sim'\nnetwork = {{ {network} }}"));
        assert_eq!(sim("delay = '1ms'"), ([25, 50], false));
        assert_eq!(sim("delay = ['1ms', '30ms'], client_delay = '5ms'"), ([315, 700], true));
        // The quorum does not need region c.
        assert_eq!(sim("round_trips = 'a-b 20ms, a-c 90ms, b-c 90ms', client_delay = '0s'"), ([90, 200], true));
        let packets = "network = { emulation = 'packets', delay = '30ms', client_delay = '5ms' }";
        assert_eq!(lengths_ms(packets), ([595, 700], true));
    }
}
