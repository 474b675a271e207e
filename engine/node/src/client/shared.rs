//! The state that a client's sessions with all consensus groups share.

use std::time::Duration;

use quorumbench_protocols::{Nanos, Payload, Transmit};

use super::flights::{Body, InFlightBatch};
use super::{ClientOptions, Pace, SEARCH_PAUSE_NS};
use crate::load::planner::Planner;
use crate::measure::{Recorder, Window};

/// The time for which a closed loop awaits the next response after its window: at least this long, as long as its slowest response
/// so far, and so many times the longest gap between responses.
const MIN_DRAIN_NS: u64 = 2_000_000_000;
const MAX_GAP_GROWTH: u64 = 3;

/// The state that all consensus groups share.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct Shared {
    pub options: ClientOptions,
    /// Commands that fill a batch, by count or by bytes.
    pub full_batch: usize,
    pub stage: Stage,
    pub(super) transmits: Vec<Transmit>,
    /// Buffer for the offsets at which the batches of a burst end.
    pub(super) batch_ends: Vec<usize>,
    /// The size below which the batches of a burst travel as one frame.
    pub(super) pack_threshold: usize,
    /// Commands in flight, including due ones that are assigned to a group.
    pub in_flight: usize,
    /// The earliest time at which a batch may have to be sent again.
    pub(super) retry_at: Nanos,
    /// Record the fate of each batch in the timeline.
    pub keeps_fates: bool,
    /// The longest wait for an answer that needs no explanation; `None` if the client sends no probes.
    pub(super) usual_wait_ns: Option<u64>,
    /// True if replicas answer inquiries about overdue batches.
    pub(super) inquires: bool,
    /// True if the timer resends only batches of which no probe or inquiry can tell.
    pub(super) resends_on_evidence: bool,
    /// The mean bytes that a read returns.
    pub(super) read_bytes: usize,
    /// Bytes a second on the client's slowest link, if the config states them.
    pub(super) bandwidth: Option<usize>,
    /// The time at which to look for groups that need a probe.
    pub(super) probe_at: Nanos,
    /// Batches of a workload that met a setback since the last turn.
    pub setbacks: Vec<(Setback, Payload)>,
    /// The time after which a command is given up, if there is a limit.
    pub(super) timeout: Option<Duration>,
    /// The longest time after the window for which a closed loop waits while responses still arrive.
    pub(super) max_drain_ns: u64,
    /// The time of a closed loop's last response, and the longest time without one.
    responded_at: Option<Nanos>,
    longest_gap_ns: u64,
    /// True if a batch fails that its leader turns away. Otherwise it is sent again.
    pub(super) sheds: bool,
    /// False if a batch fails in place of being sent again.
    pub(super) retries: bool,
    /// The source of all commands, in place of the sessions' streams.
    pub(super) planner: Option<Box<Planner>>,
    /// The bytes of each value, if the kinds of the streams' commands are recorded.
    pub(super) value_bytes: Option<usize>,
}

#[derive(Debug)]
pub enum Stage {
    Searching,
    Loading { pace: Pace, recorder: Box<Recorder>, window: Window, give_up_at: Nanos },
}

/// An event that delays a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setback {
    Refused,
    Resent,
}

impl Shared {
    pub(super) fn new(options: ClientOptions, full_batch: usize) -> Self {
        Self {
            options,
            full_batch,
            stage: Stage::Searching,
            transmits: Vec::new(),
            batch_ends: Vec::new(),
            pack_threshold: 0,
            in_flight: 0,
            retry_at: Nanos::NEVER,
            keeps_fates: false,
            usual_wait_ns: None,
            inquires: false,
            resends_on_evidence: false,
            read_bytes: 0,
            bandwidth: None,
            probe_at: Nanos::NEVER,
            setbacks: Vec::new(),
            timeout: None,
            max_drain_ns: 0,
            responded_at: None,
            longest_gap_ns: 0,
            sheds: false,
            retries: true,
            planner: None,
            value_bytes: None,
        }
    }

    /// The time to wait for an answer. It is short during the search, when the cluster may still be starting.
    pub(super) fn patience_ns(&self) -> u64 {
        match self.stage {
            Stage::Searching => SEARCH_PAUSE_NS,
            Stage::Loading { .. } => self.options.resend.as_nanos() as u64,
        }
    }

    /// Returns the bytes of a batch of reads, with those of the values that it returns.
    pub(super) fn bytes_of_reads(&self, body_bytes: usize, commands: u32) -> usize {
        body_bytes + commands as usize * self.read_bytes
    }

    /// Notes a turn with responses, after which a closed loop waits for its last round a little longer. That round may take longer
    /// than any fixed limit, although no command has failed.
    #[inline]
    pub(super) fn on_responses(&mut self, now: Nanos) {
        let Stage::Loading { pace: Pace::Closed { .. }, recorder, window, give_up_at } = &mut self.stage else {
            return;
        };
        // Responses come in bursts, which can be a whole round apart.
        let last = self.responded_at.replace(now).unwrap_or(window.from);
        self.longest_gap_ns = self.longest_gap_ns.max(now.saturating_since(last));
        // The responses of other groups may have hidden the gaps of the slowest one, which is now the only one left.
        let min_ns = if now > window.until { MIN_DRAIN_NS.max(recorder.longest_response_ns()) } else { 0 };
        let patience_ns = min_ns.max(MAX_GAP_GROWTH * self.longest_gap_ns);
        *give_up_at = now.later(patience_ns).min(window.until.later(self.max_drain_ns)).max(*give_up_at);
    }

    /// Schedules a check for unanswered batches, at `at` or earlier.
    pub(super) fn retry_by(&mut self, at: Nanos) {
        self.retry_at = self.retry_at.min(at);
    }

    /// Schedules a look for groups that need a probe, at `at` or earlier. The search for the cluster needs none.
    #[inline]
    pub(super) fn probe_by(&mut self, at: Nanos) {
        if at < self.probe_at && self.usual_wait_ns.is_some() && matches!(self.stage, Stage::Loading { .. }) {
            self.probe_at = at;
        }
    }

    /// Notes the setback of a batch whose commands are a workload's, so that it counts for their users.
    pub(super) fn note(&mut self, setback: Setback, flight: &InFlightBatch) {
        if flight.commands == 0
            && matches!(self.stage, Stage::Loading { .. })
            && let Body::Own(body) = &flight.body
        {
            self.setbacks.push((setback, body.clone()));
        }
    }
}
