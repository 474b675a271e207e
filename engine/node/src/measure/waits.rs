//! Long waits for an answer. A *stream* is the batches of one client for one consensus group: those for the log, or the reads
//! that need none. Streams fare differently under a fault, and the answers to one would hide the outage of another.

use std::ops::Range;

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

/// The shortest wait that is recorded.
pub const MIN_WAIT_NS: u64 = 25_000_000;

/// Identity of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// The client's node id.
    pub client: u32,
    pub group: u16,
    pub reads: bool,
}

/// A time in which a stream had batches in flight, and got no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    pub stream: Stream,
    pub during: Range<Nanos>,
}

/// Finds the long waits of a stream. A pause in its load is no wait, however long.
#[derive(Clone, Debug, Default)]
pub struct WaitTimer {
    in_flight: u32,
    /// The start of the current wait. Giving up a batch does not end it.
    since: Option<Nanos>,
    /// The time since which all batches are given up.
    idle_since: Option<Nanos>,
    /// The pause between the last batch that was given up and the next, in which service may have returned unseen.
    idle_ns: u64,
    shortest_trip_ns: Option<u64>,
}

impl WaitTimer {
    pub fn sent(&mut self, now: Nanos) {
        self.sent_all(now, 1);
    }

    pub(crate) fn sent_all(&mut self, now: Nanos, batches: u32) {
        if let Some(idle_since) = self.idle_since.take() {
            self.idle_ns = now.saturating_since(idle_since);
        }
        self.in_flight += batches;
        self.since.get_or_insert(now);
    }

    pub fn gave_up(&mut self, now: Nanos) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.idle_since = (self.in_flight == 0).then_some(now);
        self.idle_ns = 0;
    }

    /// Ends the current wait with the response to so many `batches`, which were sent at `sent`. Returns the wait if it was long.
    pub fn answered(&mut self, now: Nanos, sent: Nanos, batches: u32) -> Option<Range<Nanos>> {
        let wait = self.long_wait(Nanos(now.0 - self.idle_ns));
        self.idle_ns = 0;
        let trip_ns = now.saturating_since(sent);
        self.shortest_trip_ns = Some(self.shortest_trip_ns.map_or(trip_ns, |shortest| shortest.min(trip_ns)));
        self.in_flight = self.in_flight.saturating_sub(batches);
        self.since = (self.in_flight > 0).then_some(now);
        wait
    }

    /// Returns the wait that no answer has ended, if it is long. Call this after all batches are given up.
    pub fn unanswered(&self, now: Nanos) -> Option<Range<Nanos>> {
        let wait = self.long_wait(self.idle_since?)?;
        let has_lasted = now.saturating_since(wait.end) <= wait.end.saturating_since(wait.start);
        Some(if has_lasted { wait.start..now } else { wait })
    }

    fn long_wait(&self, until: Nanos) -> Option<Range<Nanos>> {
        let since = self.since?;
        let least_ns = MIN_WAIT_NS.max(2 * self.shortest_trip_ns.unwrap_or_default());
        (until.saturating_since(since) >= least_ns).then_some(since..until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(at: u64) -> Nanos {
        Nanos(at * 1_000_000)
    }

    #[test]
    fn a_pause_in_the_load_is_no_wait() {
        let mut timer = WaitTimer::default();
        for at in [0, 1000] {
            timer.sent(ms(at));
            assert_eq!(timer.answered(ms(at + 1), ms(at), 1), None);
        }
    }

    #[test]
    fn a_wait_runs_from_the_last_answer_while_batches_are_in_flight() {
        let mut timer = WaitTimer::default();
        timer.sent(ms(0));
        timer.sent(ms(1));
        timer.answered(ms(2), ms(0), 1);
        assert_eq!(timer.answered(ms(300), ms(1), 1), Some(ms(2)..ms(300)));
    }

    #[test]
    fn a_round_trip_over_a_long_link_is_no_long_wait() {
        let mut timer = WaitTimer { shortest_trip_ns: Some(ms(100).0), ..WaitTimer::default() };
        timer.sent(ms(0));
        assert_eq!(timer.answered(ms(150), ms(0), 1), None);
    }

    #[test]
    fn a_wait_outlasts_batches_that_are_given_up_but_not_the_pause_after_the_last() {
        let mut timer = WaitTimer::default();
        for at in [0, 200] {
            timer.sent(ms(at));
            timer.gave_up(ms(at + 100));
        }
        assert_eq!([400, 5000].map(|end| timer.unanswered(ms(end))), [Some(ms(0)..ms(400)), Some(ms(0)..ms(300))]);
        timer.sent(ms(3000));
        assert_eq!(timer.answered(ms(3001), ms(3000), 1), Some(ms(0)..ms(301)));
    }
}
