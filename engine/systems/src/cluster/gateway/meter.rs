//! One client's measurements by member: latencies, errors and downtime.
//!
//! A command waits for the member that it was last routed to, through all errors, until it succeeds or is routed to another.
//!
//! A member causes no downtime if its clients turn to another one at once. A killed follower of etcd causes hardly any,
//! because clients leave a closed connection at once.

use std::collections::VecDeque;
use std::ops::Range;

use quorumbench_harness::cluster::reports::system::{MemberRecords, MemberRequests, MemberWait};
use quorumbench_node::measure::WaitTimer;
use quorumbench_protocols::Nanos;
use rustc_hash::FxHashSet;

pub(super) struct MemberMeter {
    /// The timers of each endpoint's writes and reads. A member without a leader still serves stale reads.
    timers: Vec<[WaitTimer; 2]>,
    /// The stream of each command from the sequence `first` on; `None` for one that does not wait.
    waiting: VecDeque<Option<MemberStream>>,
    first: u64,
    records: MemberRecords,
    /// The sequences of the writes that are recorded as unknown.
    unknown: FxHashSet<u64>,
}

/// The writes, or the reads, that are routed to one endpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct MemberStream {
    pub(super) endpoint: usize,
    pub(super) is_read: bool,
}

impl MemberMeter {
    pub(super) fn new(endpoints: usize) -> Self {
        Self {
            timers: vec![Default::default(); endpoints],
            waiting: VecDeque::new(),
            first: 0,
            records: MemberRecords { requests: vec![MemberRequests::default(); endpoints], ..MemberRecords::default() },
            unknown: FxHashSet::default(),
        }
    }

    /// Counts a command that is routed to a stream, for the first time or again.
    pub(super) fn route(&mut self, sequence: u64, stream: MemberStream, now: Nanos) {
        let Some(index) = sequence.checked_sub(self.first).map(|index| index as usize) else { return };
        while index >= self.waiting.len() {
            self.waiting.push_back(None);
        }
        match self.waiting[index].replace(stream) {
            Some(former) if former == stream => return,
            Some(former) => self.leave(former, now),
            None => {}
        }
        self.timer(stream).sent(now);
    }

    pub(super) fn succeed(&mut self, sequence: u64, now: Nanos) {
        if let Some(stream) = self.waiting.get_mut(sequence.wrapping_sub(self.first) as usize).and_then(Option::take) {
            self.leave(stream, now);
        }
    }

    /// Forgets the commands below a sequence, which the client no longer awaits.
    pub(super) fn give_up_below(&mut self, sequence: u64, now: Nanos) {
        while self.first < sequence
            && let Some(oldest) = self.waiting.pop_front()
        {
            self.first += 1;
            if let Some(stream) = oldest {
                self.timer(stream).gave_up(now);
            }
        }
        self.first = self.first.max(sequence);
    }

    pub(super) fn record_request(&mut self, endpoint: usize, latency_ns: u64, has_succeeded: bool) {
        let requests = &mut self.records.requests[endpoint];
        requests.latencies.saturating_record(latency_ns);
        requests.errors += u64::from(!has_succeeded);
    }

    /// Records a write with an unknown outcome once, however many of its retries fail.
    pub(super) fn record_unknown(&mut self, sequence: u64, sent_at: Nanos) {
        if self.unknown.insert(sequence) {
            self.records.unknown.push(sent_at);
        }
    }

    /// Ends all waits, and takes the records.
    pub(super) fn finish(&mut self, now: Nanos) -> MemberRecords {
        self.give_up_below(u64::MAX, now);
        for endpoint in 0..self.timers.len() {
            for is_read in [false, true] {
                let wait = self.timer(MemberStream { endpoint, is_read }).unanswered(now);
                self.record_wait(endpoint, wait);
            }
        }
        std::mem::take(&mut self.records)
    }

    /// Ends a stream's wait, because one of its commands has succeeded or has moved on.
    fn leave(&mut self, stream: MemberStream, now: Nanos) {
        // With a round trip of zero, the timer also keeps the waits of a member that is always slow.
        let wait = self.timer(stream).answered(now, now, 1);
        self.record_wait(stream.endpoint, wait);
    }

    fn record_wait(&mut self, endpoint: usize, wait: Option<Range<Nanos>>) {
        self.records.waits.extend(wait.map(|during| MemberWait { endpoint, during }));
    }

    fn timer(&mut self, stream: MemberStream) -> &mut WaitTimer {
        &mut self.timers[stream.endpoint][usize::from(stream.is_read)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(at: u64) -> Nanos {
        Nanos(at * 1_000_000)
    }

    fn writes_at(endpoint: usize) -> MemberStream {
        MemberStream { endpoint, is_read: false }
    }

    #[test]
    fn downtime_outlasts_errors_but_not_a_pause_in_the_load() {
        let mut meter = MemberMeter::new(1);
        meter.route(1, writes_at(0), ms(0));
        meter.route(1, writes_at(0), ms(705));
        meter.succeed(1, ms(900));
        meter.route(2, writes_at(0), ms(2000));
        meter.give_up_below(3, ms(2001));
        meter.route(3, writes_at(0), ms(5000));
        meter.succeed(3, ms(5001));
        assert_eq!(meter.finish(ms(6000)).waits, [MemberWait { endpoint: 0, during: ms(0)..ms(900) }]);
    }

    #[test]
    fn commands_that_one_member_refuses_and_another_serves_have_no_downtime() {
        let mut meter = MemberMeter::new(2);
        // The member that refuses always has five commands that are about to be retried.
        for sequence in 0..5000_u64 {
            meter.route(sequence, writes_at(0), ms(sequence));
            if let Some(retried) = sequence.checked_sub(5) {
                meter.route(retried, writes_at(1), ms(sequence));
                meter.succeed(retried, ms(sequence));
            }
        }
        assert_eq!(meter.finish(ms(5000)).waits, []);
    }

    #[test]
    fn the_wait_for_a_frozen_member_ends_when_its_commands_move_on() {
        let mut meter = MemberMeter::new(2);
        meter.route(1, writes_at(0), ms(0));
        meter.route(1, writes_at(1), ms(1500));
        meter.succeed(1, ms(1501));
        assert_eq!(meter.finish(ms(9000)).waits, [MemberWait { endpoint: 0, during: ms(0)..ms(1500) }]);
    }

    #[test]
    fn commands_that_time_out_one_after_another_are_one_downtime() {
        let mut meter = MemberMeter::new(1);
        for sequence in 0..5 {
            meter.give_up_below(sequence, ms(1000 * sequence));
            meter.route(sequence, writes_at(0), ms(1000 * sequence));
        }
        assert_eq!(meter.finish(ms(5000)).waits, [MemberWait { endpoint: 0, during: ms(0)..ms(5000) }]);
    }
}
