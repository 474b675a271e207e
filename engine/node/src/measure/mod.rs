//! Measurements of the clients. Each client records by itself, without locks, and the histograms are merged
//! afterwards, so that percentiles are never averaged.

use std::sync::Arc;

use hdrhistogram::Histogram;
use quorumbench_protocols::{Nanos, NodeId};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::load::samples::Samples;
use crate::measure::live::Slot;
use crate::settings::OperationKind;

mod answers;
mod effect;
mod fates;
mod histograms;
mod intervals;
pub mod live;
mod operations;
mod packed;
mod samples;
mod setbacks;
mod slices;
mod staleness;
mod timeline;
pub mod transactions;
pub mod v2;
mod waits;
mod window;

pub use answers::Answers;
pub use effect::{Disturbance, Effect, ErrorCount, Outage};
pub use fates::{Ending, Fate};
use histograms::add;
pub use histograms::{LONGEST_NS, histogram};
pub use intervals::Interval;
pub use intervals::Past;
use intervals::merge_intervals;
pub use operations::{KindTimes, OperationRecording, OutcomeCounts};
pub(crate) use packed::Packed;
pub use samples::ClientTimes;
pub use setbacks::{AffectedCommands, CommandOutcome, FailedAttempts, Setbacks};
pub use slices::{SLICE_NS, Slices};
pub use staleness::Staleness;
pub use timeline::{BIN_NS, Timeline};

pub use transactions::{TransactionCounts, TransactionRecording};
pub use waits::{MIN_WAIT_NS, Stream, Wait, WaitTimer};
pub use window::{INTERVAL_NS, Window};

/// The measurements of one client at a point.
///
/// Only commands *intended* inside the measured window count. The *response time* runs from the intended time of sending,
/// the *service time* from the actual one. Their difference is the *send lag*: the load generator's own delay, without the
/// time that a batch was held back for room in the leader's window. In a closed loop a command is intended when its user is free.
/// If it was in flight during the whole window it counts too, because it kept others from being sent.
#[derive(Debug)]
pub struct Recorder {
    window: Window,
    closed_loop: bool,
    /// Response times of the current interval, added to `response` at its end.
    current: Histogram<u64>,
    /// The end of the current interval. The last interval has no end: it includes answers after the window.
    current_until: Nanos,
    /// Commands answered in the window before the current interval.
    completed_before: u64,
    /// Completed intervals not taken yet, and the timeline so far.
    past: Past,
    response: Histogram<u64>,
    service: Histogram<u64>,
    send_lag: Histogram<u64>,
    tally: Tally,
    /// Commands currently in flight.
    in_flight: u64,
    in_flight_since: Nanos,
    /// Answers in the window that were not taken yet.
    answers: Answers,
    /// The number of commands in flight that have had an error, by their intended time. Only a timeline needs them.
    retried: FxHashMap<Nanos, u64>,
    /// The shortest response time so far, likewise.
    shortest_ns: u64,
    /// Live counters, which also cover the time outside the window.
    slot: Option<Arc<Slot>>,
    /// Measurements of transactions, which the client adds at its end.
    pub transactions: Option<Box<TransactionRecording>>,
    pub samples: Samples<ClientTimes>,
    /// `None` for a load without keys.
    pub operations: Option<Box<OperationRecording>>,
}

/// Counters over the window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tally {
    /// Commands sent since the load began, even outside the window, each counted once.
    pub sent: u64,
    /// Commands intended in the window.
    pub intended: u64,
    /// Commands answered in the window, whenever they were intended.
    pub completed: u64,
    /// Commands intended in the window and never answered.
    pub unanswered: u64,
    /// Errors of a system after which a command that was intended in the window was not given up.
    pub retried_errors: u64,
    /// Batches sent again.
    pub resent: u64,
    /// Commands that were due and had to wait because too many were in flight.
    pub late: u64,
    /// The number of commands in flight integrated over the window, in command-nanoseconds.
    pub in_flight_ns: u128,
    /// The sum of service times of commands answered, or turned away, in the window.
    pub service_sum_ns: u128,
}

impl Tally {
    /// Returns whether no command intended in the window was answered.
    pub fn is_void(&self) -> bool {
        self.unanswered >= self.intended
    }
}

impl Recorder {
    /// Creates a recorder for `window`.
    pub fn new(window: Window) -> Self {
        Self {
            window,
            closed_loop: false,
            current: histogram(),
            current_until: window.end_of_interval(0),
            completed_before: 0,
            past: Past::default(),
            response: histogram(),
            service: histogram(),
            send_lag: histogram(),
            tally: Tally::default(),
            in_flight: 0,
            in_flight_since: window.from,
            answers: Answers::default(),
            retried: FxHashMap::default(),
            shortest_ns: LONGEST_NS,
            slot: None,
            transactions: None,
            samples: Samples::default(),
            operations: None,
        }
    }

    /// Also counts in a slot for live display.
    #[must_use]
    pub(crate) fn showing(self, slot: Option<Arc<Slot>>) -> Self {
        Self { slot, ..self }
    }

    /// Applies the rules of a closed loop to the commands that count.
    #[must_use]
    pub(crate) fn of_closed_loop(self) -> Self {
        Self { closed_loop: true, ..self }
    }

    /// Also keeps the timeline of a client in this region.
    #[must_use]
    pub(crate) fn with_timeline(mut self, region: Option<usize>) -> Self {
        self.past.timeline = Some(self.new_timeline(region));
        self
    }

    fn new_timeline(&self, region: Option<usize>) -> Box<Timeline> {
        let mut timeline = Box::new(Timeline::part(self.window));
        timeline.region = region;
        timeline
    }

    /// Records that commands were sent.
    #[inline(always)]
    pub fn sent(&mut self, now: Nanos, commands: u64) {
        self.account_in_flight(now);
        self.in_flight += commands;
        self.tally.sent += commands;
    }

    /// Records the answer to a batch of commands that was sent at `sent`.
    pub fn answered(&mut self, now: Nanos, sent: Nanos, commands: u64) {
        self.account_in_flight(now);
        self.in_flight -= commands;
        self.close_intervals(now);
        if let Some(slot) = &self.slot {
            slot.answered(commands);
        }
        if let Some(timeline) = &mut self.past.timeline {
            timeline.answered(now, commands);
        }
        if self.window.contains(now) {
            self.tally.completed += commands;
            self.answers.add(sent, commands);
            self.tally.service_sum_ns += u128::from(now.saturating_since(sent)) * u128::from(commands);
        }
    }

    /// Records the times of commands answered now, which share an intended time and were sent at `sent`.
    pub fn took(&mut self, now: Nanos, intended: Nanos, sent: Nanos, commands: u64) {
        self.took_held(now, intended, sent, 0, commands);
    }

    /// Like [`took`](Self::took), for commands held back for `held_ns` until the leader's window had room. That time is not
    /// send lag.
    pub(crate) fn took_held(&mut self, now: Nanos, intended: Nanos, sent: Nanos, held_ns: u64, commands: u64) {
        let counted = self.responded(now, intended, sent, held_ns, commands);
        self.served(now, sent, counted);
    }

    /// Records the service time of commands that count, which all commands of a batch share.
    #[inline]
    pub fn served(&mut self, now: Nanos, sent: Nanos, commands: u64) {
        if commands > 0 {
            self.service.saturating_record_n(now.saturating_since(sent), commands);
        }
    }

    /// Records all times of commands but their service time. Returns the number of those that count.
    #[inline]
    pub fn responded(&mut self, now: Nanos, intended: Nanos, sent: Nanos, held_ns: u64, commands: u64) -> u64 {
        let counted = self.record_times(now, intended, sent, held_ns, commands);
        if counted > 0 && self.past.timeline.is_some() {
            self.record_outcome(now, intended, commands, CommandOutcome::Slow);
        }
        counted
    }

    #[inline]
    fn record_times(&mut self, now: Nanos, intended: Nanos, sent: Nanos, held_ns: u64, commands: u64) -> u64 {
        if let Some(slot) = &self.slot {
            slot.took(now.saturating_since(intended), commands);
        }
        if !self.counts(now, intended) {
            return 0;
        }
        self.tally.intended += commands;
        self.current.saturating_record_n(now.saturating_since(intended), commands);
        self.send_lag.saturating_record_n(sent.saturating_since(intended + held_ns), commands);
        if let Some(timeline) = &mut self.past.timeline {
            timeline.took(now, now.saturating_since(intended), commands);
            timeline.was_due(intended, commands);
        }
        commands
    }

    /// Adds commands that end now to the timeline's setbacks, unless they have succeeded quickly and without an error.
    #[inline(never)]
    fn record_outcome(&mut self, now: Nanos, intended: Nanos, commands: u64, outcome: CommandOutcome) {
        let Some(timeline) = &mut self.past.timeline else { return };
        let waiting = if self.retried.is_empty() { 0 } else { self.retried.remove(&intended).unwrap_or(0) };
        if waiting > commands {
            self.retried.insert(intended, waiting - commands);
        }
        let has_succeeded = outcome == CommandOutcome::Slow;
        let wait_ns = now.saturating_since(intended);
        if has_succeeded && waiting == 0 {
            self.shortest_ns = self.shortest_ns.min(wait_ns);
            if wait_ns < MIN_WAIT_NS.max(2 * self.shortest_ns) {
                return;
            }
        }
        let outcome = if has_succeeded && waiting > 0 { CommandOutcome::Retried } else { outcome };
        let [due_ns, ended_ns] = [intended, now].map(|at| at.saturating_since(self.window.from));
        timeline.setbacks.add(AffectedCommands { due_ns, ended_ns, count: commands as u32, outcome });
    }

    /// Records an error of commands. `nth` counts their errors from 1, and is `None` if they are given up for this one.
    pub(crate) fn got_error(&mut self, now: Nanos, intended: Nanos, commands: u64, text: &str, nth: Option<u8>) {
        if !self.counts(now, intended) {
            return;
        }
        self.tally.retried_errors += nth.map_or(0, |_| commands);
        let Some(timeline) = &mut self.past.timeline else { return };
        if nth == Some(1) {
            *self.retried.entry(intended).or_default() += commands;
        }
        let [due_ns, at_ns] = [intended, now].map(|at| at.saturating_since(self.window.from));
        let attempts = FailedAttempts { due_ns, at_ns, count: commands as u32, is_final: nth.is_none() };
        timeline.setbacks.add_error(text, attempts);
    }

    pub(crate) fn longest_response_ns(&self) -> u64 {
        self.response.max().max(self.current.max())
    }

    /// Returns whether the times of this kind of operation are recorded apart.
    #[inline]
    pub fn records(&self, kind: OperationKind) -> bool {
        self.operations.as_ref().is_some_and(|operations| operations.records(kind))
    }

    /// Records the kind of commands whose times were recorded, because they are answered or given up now.
    #[inline]
    pub(crate) fn took_as(&mut self, kind: OperationKind, now: Nanos, intended: Nanos, commands: u64, is_error: bool) {
        let counts = self.counts(now, intended);
        if let Some(operations) = self.operations.as_mut().filter(|_| counts) {
            operations.took(kind, now.saturating_since(intended), commands, is_error);
            if let Some(timeline) = self.past.timeline.as_mut().filter(|_| operations.records(kind)) {
                timeline.took_as(kind, now, now.saturating_since(intended), commands);
            }
        }
    }

    /// Records the outcomes of a group's batch that was sent at `sent`, and the number of operations that it ends.
    #[inline]
    pub(crate) fn answered_in(&mut self, group: u16, sent: Nanos, ended: u64, counts: OutcomeCounts) {
        if let Some(operations) = self.operations.as_mut().filter(|_| self.window.contains(sent)) {
            operations.groups[usize::from(group)] += ended;
            operations.outcomes.add(counts);
        }
    }

    /// Records commands that are given up before they were drawn.
    pub(crate) fn gave_up_undrawn(&mut self, now: Nanos, intended: Nanos, commands: u64) {
        self.gave_up(now, intended, now, commands);
        let counts = self.counts(now, intended);
        if let Some(operations) = self.operations.as_mut().filter(|_| counts) {
            operations.gave_up_undrawn(now.saturating_since(intended), commands);
        }
    }

    /// Records that commands in flight are no longer awaited.
    pub fn abandoned(&mut self, now: Nanos, commands: u64) {
        self.account_in_flight(now);
        self.in_flight -= commands;
    }

    /// Records commands given up at `now`, with their waiting time so far: leaving out the longest times would distort the
    /// results.
    pub fn gave_up(&mut self, now: Nanos, intended: Nanos, sent: Nanos, commands: u64) {
        if self.counts(now, intended) {
            if let Some(slot) = &self.slot {
                slot.gave_up(commands);
            }
            self.tally.unanswered += commands;
            self.close_intervals(now);
            self.record_times(now, intended, sent, 0, commands);
            self.served(now, sent, commands);
            self.record_outcome(now, intended, commands, CommandOutcome::Failed);
        }
    }

    /// Records commands that were sent at `sent` and are turned away. They have no response time: so quick a failure would flatter
    /// the percentiles.
    pub fn shed(&mut self, now: Nanos, intended: Nanos, sent: Nanos, commands: u64) {
        self.abandoned(now, commands);
        if self.window.contains(now) {
            self.tally.service_sum_ns += u128::from(now.saturating_since(sent)) * u128::from(commands);
        }
        if self.counts(now, intended) {
            self.tally.intended += commands;
            self.record_outcome(now, intended, commands, CommandOutcome::Shed);
        }
    }

    /// Records that a batch was sent again. `commands` is its size if this is the first time.
    pub fn resent(&mut self, now: Nanos, commands: Option<u32>) {
        self.tally.resent += u64::from(self.window.contains(now));
        if let Some(commands) = commands {
            self.resent_commands(now, commands);
        }
    }

    /// Records in the timeline that commands were sent again for the first time.
    pub fn resent_commands(&mut self, now: Nanos, commands: u32) {
        if let Some(timeline) = &mut self.past.timeline {
            timeline.resent(now, commands);
        }
    }

    /// Records that the outcome of a batch is unknown, because it was neither answered nor refused in time.
    pub fn unknown(&mut self, now: Nanos, commands: u32) {
        if let Some(timeline) = &mut self.past.timeline {
            timeline.unknown(now, commands);
        }
    }

    /// Records in the timeline how a batch of `client` ended that was first sent at `sent`.
    pub fn ended(&mut self, now: Nanos, client: NodeId, sent: Nanos, commands: u32, ending: Ending) {
        if let Some(timeline) = self.past.timeline.as_mut().filter(|_| self.window.contains(sent)) {
            let [sent_ms, ended_ms] = [sent, now].map(|at| (at.saturating_since(self.window.from) / BIN_NS) as u32);
            Fate { client: client.0 as u8, ending, sent_ms, ended_ms, commands }.add_to(&mut timeline.fates);
        }
    }

    /// Records a long wait in the timeline.
    pub fn waited(&mut self, wait: Wait) {
        if let Some(timeline) = &mut self.past.timeline {
            timeline.waits.push(wait);
        } else if wait.during.end > self.window.from && wait.during.start < self.window.until {
            let during = wait.during.start.max(self.window.from)..wait.during.end.min(self.window.until);
            self.past.waited(Wait { during, ..wait });
        }
    }

    /// Records commands that were due and could not be sent.
    pub fn late(&mut self, intended: Nanos, commands: u64) {
        if self.window.contains(intended) {
            if let Some(slot) = &self.slot {
                slot.late(commands);
            }
            self.tally.late += commands;
        }
    }

    /// Closes the window earlier than planned.
    pub fn shorten(&mut self, window: Window) {
        self.window = window;
        self.current_until = window.end_of_interval(self.closed());
    }

    /// Takes the answers in the window since the last call, if there were any.
    pub fn take_answers(&mut self) -> Option<Answers> {
        Some(std::mem::take(&mut self.answers)).filter(|answers| answers.commands > 0)
    }

    /// Takes the completed intervals, if any ended since the last call.
    pub fn take_past(&mut self) -> Option<Past> {
        if self.past.intervals.is_empty() {
            return None;
        }
        let timeline = self.past.timeline.as_ref().map(|timeline| self.new_timeline(timeline.region));
        let next = Past { first: self.closed(), timeline, ..Past::default() };
        Some(std::mem::replace(&mut self.past, next))
    }

    /// Ends the recording.
    pub fn finish(self) -> Recording {
        let window = self.window;
        let (recording, past) = self.end();
        let mut whole = Past::default();
        whole.merge(&past);
        recording.with(whole.within(window))
    }

    /// Ends the recording. Returns the totals, and the intervals that were not taken before.
    pub fn end(mut self) -> (Recording, Past) {
        self.account_in_flight(self.window.until);
        self.push_interval();
        while self.closed() < self.window.intervals() {
            self.push_interval();
        }
        let recording = Recording {
            response: self.response,
            service: self.service,
            send_lag: self.send_lag,
            intervals: Vec::new(),
            tally: self.tally,
            timeline: None,
            transactions: self.transactions,
        };
        (recording, self.past)
    }

    /// The number of completed intervals.
    fn closed(&self) -> usize {
        self.past.first + self.past.intervals.len()
    }

    /// Returns whether a command intended at `intended` and finished now counts for the window.
    fn counts(&self, now: Nanos, intended: Nanos) -> bool {
        let outlasts_window = intended < self.window.from && now >= self.window.until;
        self.window.contains(intended) || self.closed_loop && outlasts_window
    }

    #[inline]
    fn account_in_flight(&mut self, now: Nanos) {
        if now == self.in_flight_since {
            return;
        }
        let inside = self.window.overlap_ns(self.in_flight_since, now);
        self.tally.in_flight_ns += u128::from(inside) * u128::from(self.in_flight);
        self.in_flight_since = now;
    }

    /// Completes the intervals that are over.
    fn close_intervals(&mut self, now: Nanos) {
        while now >= self.current_until {
            self.push_interval();
        }
    }

    fn push_interval(&mut self) {
        add(&mut self.response, &self.current);
        let completed = self.tally.completed - self.completed_before;
        self.completed_before = self.tally.completed;
        self.past.intervals.push(Interval { completed, response: Packed::from(&self.current) });
        self.current.reset();
        self.current_until = self.window.end_of_interval(self.closed());
    }
}

/// Measurements of one or more clients.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recording {
    /// Times from the intended sending to the answer.
    #[serde(with = "v2")]
    pub response: Histogram<u64>,
    /// Times from the actual sending to the answer.
    #[serde(with = "v2")]
    pub service: Histogram<u64>,
    /// Times from the intended to the actual sending.
    #[serde(with = "v2")]
    pub send_lag: Histogram<u64>,
    /// Results for each second.
    pub intervals: Vec<Interval>,
    /// Counters over the window.
    pub tally: Tally,
    /// Results for each millisecond, if the point has faults to measure.
    pub timeline: Option<Box<Timeline>>,
    /// Further measurements, if the commands were transactions.
    pub transactions: Option<Box<TransactionRecording>>,
}

impl Recording {
    /// Adds the intervals and the timeline of all clients.
    #[must_use]
    pub fn with(self, past: Past) -> Self {
        Self { intervals: past.intervals, timeline: past.timeline, ..self }
    }

    /// Adds another client's measurements of the same window.
    pub fn merge(&mut self, other: &Self) {
        add(&mut self.response, &other.response);
        add(&mut self.service, &other.service);
        add(&mut self.send_lag, &other.send_lag);
        merge_intervals(&mut self.intervals, 0, &other.intervals);
        if let (Some(mine), Some(theirs)) = (&mut self.timeline, &other.timeline) {
            mine.merge(theirs);
        }
        if let Some(theirs) = &other.transactions {
            self.transactions.get_or_insert_default().merge(theirs);
        }
        let (mine, theirs) = (&mut self.tally, &other.tally);
        mine.sent += theirs.sent;
        mine.intended += theirs.intended;
        mine.completed += theirs.completed;
        mine.unanswered += theirs.unanswered;
        mine.retried_errors += theirs.retried_errors;
        mine.resent += theirs.resent;
        mine.late += theirs.late;
        mine.in_flight_ns += theirs.in_flight_ns;
        mine.service_sum_ns += theirs.service_sum_ns;
    }
}

#[cfg(test)]
mod tests;
