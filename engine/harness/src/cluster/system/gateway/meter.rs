//! One client's measurements by member: latencies, errors and downtime.

use quorumbench_protocols::Nanos;
use rustc_hash::FxHashSet;

use crate::cluster::system::report::{MemberRecords, MemberRequests, MemberWait};

pub(super) struct MemberMeter {
    /// The timers of each endpoint's writes and reads. A member without a leader still serves stale reads.
    timers: Vec<[DowntimeTimer; 2]>,
    records: MemberRecords,
    /// The sequences of the writes that are recorded as unknown.
    unknown: FxHashSet<u64>,
}

/// The writes, or the reads, that are routed to one endpoint.
#[derive(Clone, Copy)]
pub(super) struct MemberStream {
    pub(super) endpoint: usize,
    pub(super) is_read: bool,
}

#[derive(Clone, Copy, Default)]
struct DowntimeTimer {
    waiting: usize,
    /// The start of the present wait.
    since: Option<Nanos>,
    /// The time at which a command last ended.
    ended_at: Nanos,
}

impl MemberMeter {
    pub(super) fn new(endpoints: usize) -> Self {
        let records =
            MemberRecords { requests: vec![MemberRequests::default(); endpoints], ..MemberRecords::default() };
        Self { timers: vec![Default::default(); endpoints], records, unknown: FxHashSet::default() }
    }

    /// Counts a command that begins to wait. The prompt retry of a failed one continues its wait.
    pub(super) fn begin(&mut self, stream: MemberStream, now: Nanos) {
        let DowntimeTimer { waiting, ended_at, .. } = *self.timer(stream);
        if waiting == 0 && now.saturating_since(ended_at) > MIN_DOWNTIME_NS {
            self.end_wait(stream, ended_at);
        }
        let timer = self.timer(stream);
        timer.waiting += 1;
        timer.since.get_or_insert(now);
    }

    pub(super) fn end(&mut self, stream: MemberStream, now: Nanos, has_succeeded: bool) {
        if has_succeeded {
            self.end_wait(stream, now);
        }
        let timer = self.timer(stream);
        timer.waiting -= 1;
        timer.ended_at = now;
        if timer.waiting > 0 {
            timer.since.get_or_insert(now);
        }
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
        for endpoint in 0..self.timers.len() {
            for is_read in [false, true] {
                let stream = MemberStream { endpoint, is_read };
                let timer = *self.timer(stream);
                self.end_wait(stream, if timer.waiting > 0 { now } else { timer.ended_at });
            }
        }
        std::mem::take(&mut self.records)
    }

    fn end_wait(&mut self, stream: MemberStream, until: Nanos) {
        if let Some(since) = self.timer(stream).since.take()
            && until.saturating_since(since) >= MIN_DOWNTIME_NS
        {
            self.records.waits.push(MemberWait { endpoint: stream.endpoint, during: since..until });
        }
    }

    fn timer(&mut self, stream: MemberStream) -> &mut DowntimeTimer {
        &mut self.timers[stream.endpoint][usize::from(stream.is_read)]
    }
}

/// The shortest wait that is kept. Busy machines cause shorter ones.
const MIN_DOWNTIME_NS: u64 = 100_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downtime_outlasts_errors_but_not_a_pause_in_the_load() {
        let stream = MemberStream { endpoint: 0, is_read: false };
        let mut meter = MemberMeter::new(1);
        for (from, until, has_succeeded) in [(0, 700, false), (705, 900, true), (2000, 2001, false), (5000, 5001, true)]
        {
            meter.begin(stream, Nanos(from * 1_000_000));
            meter.end(stream, Nanos(until * 1_000_000), has_succeeded);
        }
        assert_eq!(
            meter.finish(Nanos::NEVER).waits,
            [MemberWait { endpoint: 0, during: Nanos::ZERO..Nanos(900_000_000) }]
        );
    }
}
