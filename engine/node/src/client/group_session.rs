//! The part of a client that talks to one consensus group: the presumed leader, and the batches in flight.

use std::collections::VecDeque;
use std::ops::Range;
use std::slice;

use bytes::BytesMut;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, PeerSet, ReadMode, Recipients, Slot, Transmit};

use super::flights::{Answered, Body, InFlightBatch, InFlightBatches};
use super::liveness::Liveness;
use super::retries::Retries;
use super::route::Route;
use super::send_window::SendWindow;
use super::spacing::{Limits, Spacing};
use super::{ClientOptions, PROBE_PAUSE_NS, Shared, Stage};
use crate::client::trace::{Asked, ClientTrace, Served};
use crate::load::CommandStream;
use crate::load::batch::{BatchHead, Writer};
use crate::load::error_reply::ErrorReply;
use crate::load::planner::Planner;
use crate::load::probe::{Inquiry, LeaderProbe, PING};
use crate::load::request::{Request, WindowLoad};
use crate::load::samples::BatchId;
use crate::measure::{Stream, Wait, WaitTimer};
use crate::replica::trace::digest;
use crate::settings::OperationKind;

mod bursts;
mod errors;
mod held;
mod inquiries;
mod kinds;
mod planned;
mod resending;

use kinds::EndedBatch;
use planned::Planned;

/// A client's session with one consensus group. Batches are numbered from 0.
#[derive(Debug)]
pub struct GroupSession {
    group: u16,
    commands: CommandStream,
    pub(super) route: Route,
    liveness: Liveness,
    /// The last replica that answered as the leader, or claimed to be it.
    leader: Option<NodeId>,
    /// Set from a sign that the leader is gone until a replica acts as one.
    is_leaderless: bool,
    /// The last time that batches were resent before their time-outs.
    resent_at: Nanos,
    /// The replicas whose last echo said that they are working on an overdue batch.
    holders: PeerSet,
    /// The slot of the first answer from another replica than the home. A home that has it takes part again.
    away_since: Option<Slot>,
    /// The last slot that the home is known to have delivered.
    home_slot: Slot,
    /// Set once the group has answered the search.
    answered: bool,
    pub(super) flights: InFlightBatches,
    /// `None` if every batch leaves at once.
    pub(super) send_window: Option<Box<SendWindow>>,
    /// The windows for reads beside the log, by replica; empty if all reads leave at once.
    pub(super) read_windows: Vec<SendWindow>,
    retries: Retries,
    /// The wait that the cluster's present delays explain: twice the last one, or twice the last time-out.
    backoff_ns: u64,
    /// The last batch answered through the log, and the time of that answer. Such batches are answered in order.
    progress: Option<(u64, Nanos)>,
    /// The same for the reads that each replica has answered without the log, by its id.
    read_progress: Vec<Option<(u64, Nanos)>>,
    /// Intended times of an open loop's commands for the next batch.
    due: VecDeque<Nanos>,
    planned: Planned,
    /// The time at which the first of these commands was assigned to this group.
    due_since: Nanos,
    /// The time at which the last batch was sent.
    left_at: Nanos,
    /// The time from which the distance to the next batch counts. Planned reads beside the log do not move it.
    spaced_from: Nanos,
    /// The distance between an open loop's batches, if the client adapts it to the leader's window.
    spacing: Option<Spacing>,
    /// The load of the leader's window, from the last answer that reported it.
    window_load: WindowLoad,
    /// The shortest commit time that an answer has reported.
    min_commit_ns: Option<u64>,
    /// The last time that an answer arrived while commands were held back. It may have shortened their distance.
    load_changed_at: Nanos,
    /// The last batch that was sent through the log.
    ordered: Option<u64>,
    /// The last slot that a replica reported. Later stale reads must see at least this slot, whichever replica answers: a
    /// client's reads never go back in time, and see its own writes (monotonic reads and read your writes, Terry et al.,
    /// *Session Guarantees for Weakly Consistent Replicated Data*, PDIS 1994, section 3).
    seen: Slot,
    /// The replica that reported `seen`, which can answer reads that others are too far behind for.
    seen_at: NodeId,
    /// A record of batches and answers, if the run is checked.
    trace: Option<Box<ClientTrace>>,
    /// Timers of the batches for the log and of the reads without it, if the client keeps a timeline.
    waits: [WaitTimer; 2],
}

impl GroupSession {
    /// Creates a session with a group that was not contacted yet. The search begins at a different replica for each group,
    /// as the groups' first leaders do.
    pub(super) fn new(group: u16, options: &ClientOptions, commands: &CommandStream) -> Self {
        let first = NodeId(u32::from(group) % options.replicas as u32);
        Self {
            group,
            commands: commands.of_group(group, options.groups),
            route: Route::new(PeerSet::first(options.replicas), first, NodeId(options.id.0 % options.replicas as u32)),
            liveness: Liveness::default(),
            leader: None,
            is_leaderless: false,
            resent_at: Nanos::ZERO,
            holders: PeerSet::EMPTY,
            away_since: None,
            home_slot: Slot::ZERO,
            answered: false,
            flights: InFlightBatches::default(),
            send_window: None,
            read_windows: Vec::new(),
            retries: Retries::default(),
            backoff_ns: 0,
            progress: None,
            read_progress: vec![None; options.replicas],
            due: VecDeque::new(),
            planned: Planned::default(),
            due_since: Nanos::ZERO,
            left_at: Nanos::ZERO,
            spaced_from: Nanos::ZERO,
            spacing: None,
            window_load: WindowLoad::default(),
            min_commit_ns: None,
            load_changed_at: Nanos::ZERO,
            ordered: None,
            seen: Slot::ZERO,
            seen_at: NodeId(0),
            trace: None,
            waits: Default::default(),
        }
    }

    /// Sends the load to `home`. Other groups use the replicas after it, in turn, unless it is nearer.
    pub(super) fn settle_at(&mut self, home: NodeId, options: &ClientOptions) {
        let step = if self.route.has_distances() { 0 } else { u32::from(self.group) };
        self.route.home = Some(NodeId((home.0 + step) % options.replicas as u32));
        self.route.go_home();
    }

    pub(super) fn keep_trace(&mut self, options: &ClientOptions) {
        debug_assert!(self.flights.next_sequence() == 0, "batches count from the first one");
        let trace = ClientTrace {
            group: self.group,
            client: options.id.0,
            commands: self.commands.clone(),
            asked: Vec::new(),
            served: Vec::new(),
            stale: options.reads == Some(ReadMode::Stale),
        };
        self.trace = Some(Box::new(trace));
    }

    pub(super) fn take_trace(&mut self) -> Option<ClientTrace> {
        self.trace.take().map(|trace| *trace)
    }

    /// Records the waits that no answer has ended. Call this after all batches are given up.
    pub(super) fn end_waits(&self, now: Nanos, shared: &mut Shared) {
        for (timer, reads) in self.waits.iter().zip([false, true]) {
            record_wait(self.group, reads, timer.unanswered(now), shared);
        }
    }

    /// Returns whether the group has answered.
    pub(super) fn has_answered(&self) -> bool {
        self.answered
    }

    /// Returns whether the group must still be asked.
    pub(super) fn is_to_search(&self) -> bool {
        !self.answered && self.flights.is_empty()
    }

    pub(super) fn forget_settled(&mut self) {
        self.flights.forget_settled();
        self.retries.forget_below(self.flights.settled());
    }

    /// Spaces batches from now on. `arrival_ns` is the mean time between two commands.
    pub(super) fn keep_distance(&mut self, limits: &Limits, arrival_ns: f64, is_even: bool, shared: &Shared) {
        // Planned operations are spaced only if they go through the log.
        let has_writes = |planner: &Planner| f64::from(planner.mix().shares.of(OperationKind::Read) < 1.0);
        let logged = shared.planner.as_deref().map_or(0.0, has_writes).max(self.commands.logged_share());
        // A batch stops growing once the client has all of its commands in flight, so a longer distance would only idle.
        let until_limit_ns = shared.options.in_flight_limit as f64 * arrival_ns / f64::from(shared.options.groups);
        let spacing = limits.spacing(arrival_ns, logged).at_most(until_limit_ns);
        self.spacing = Some(if is_even && logged >= 1.0 { spacing.without_chance(arrival_ns) } else { spacing });
    }

    /// Adds due commands to the next batch.
    pub(super) fn take_due(&mut self, now: Nanos, intended: impl Iterator<Item = Nanos>) {
        if self.due.is_empty() {
            self.due_since = now;
        }
        self.due.extend(intended);
    }

    /// Intended times of commands that are due and not sent.
    pub(super) fn due(&self) -> &VecDeque<Nanos> {
        &self.due
    }

    /// The earliest time to send the commands that are due; [`Nanos::NEVER`] if there are none.
    pub(super) fn leaves_at(&self, shared: &Shared) -> Nanos {
        if self.due.is_empty() {
            Nanos::NEVER
        } else if self.due.len() >= shared.full_batch {
            Nanos::ZERO
        } else {
            let earliest = self.left_at + self.outage_distance_ns(shared);
            let mut spaced_until = self.spaced_until();
            if self.has_due_reads(shared) {
                spaced_until = spaced_until.min(self.left_at + self.spacing.map_or(0, |spacing| spacing.reads_ns));
            }
            earliest.max(spaced_until)
        }
    }

    /// The time until which a batch that is not full keeps its distance from the last one.
    fn spaced_until(&self) -> Nanos {
        self.spaced_from + self.spacing.map_or(0, |spacing| spacing.least_ns(self.window_load))
    }

    /// The distance between batches while the oldest waits unusually long. It grows with the wait, so that an outage leaves few
    /// and large batches, which the next leader commits in a few rounds. Reads that are still served are not held up.
    ///
    /// A wait is unusual once it is 25 ms longer than two round trips, and 25 ms longer than twice the shortest commit.
    /// The distance is then a sixteenth of the wait.
    fn outage_distance_ns(&self, shared: &Shared) -> u64 {
        let waited_ns = self.flights.oldest().map_or(0, |(flight, _)| self.left_at.saturating_since(flight.sent));
        // A leader whose commits are always slow, as on a slow disk, has no outage.
        let explained_ns = self.min_commit_ns.unwrap_or(0).saturating_mul(2).saturating_add(PROBE_PAUSE_NS);
        let is_outage = shared.usual_wait_ns.is_some_and(|usual_ns| waited_ns > usual_ns.max(explained_ns));
        if !is_outage || shared.options.anywhere || self.has_due_reads(shared) && self.serves_reads(shared) {
            return 0;
        }
        waited_ns / WAIT_PER_DISTANCE
    }

    /// Returns whether the leader has served a read lately.
    fn serves_reads(&self, shared: &Shared) -> bool {
        self.read_progress[self.route.target.0 as usize]
            .is_some_and(|(_, served_at)| Some(self.left_at.saturating_since(served_at)) <= shared.usual_wait_ns)
    }

    /// Builds a batch of at most `most` commands. Returns it with the number of its commands, and whether it consists of
    /// reads to be answered without the log.
    #[inline(always)]
    pub(super) fn build(&mut self, chunk: &mut BytesMut, most: usize, options: &ClientOptions) -> (Payload, u32, bool) {
        let reads = most > 0 && self.commands.begin_batch();
        let mut writer = self.begin_batch(chunk, reads, options);
        if let Some((commands, encoded)) = self.commands.shared_batch(most) {
            return (writer.finish_with(commands, encoded), commands as u32, reads);
        }
        self.commands.fill(&mut writer, most, options.batch_bytes);
        let commands = writer.commands();
        (writer.finish_padded(), commands, reads)
    }

    /// The sequence of the next batch; `None` while as many are in flight as allowed.
    pub fn next_sequence(&self) -> Option<u64> {
        ((self.flights.len() as u64) < BatchHead::MAX_AHEAD - 1).then(|| self.flights.next_sequence())
    }

    /// Begins the next batch, which must be sent before another is begun.
    #[inline]
    pub fn begin_batch<'a>(&mut self, chunk: &'a mut BytesMut, reads: bool, options: &ClientOptions) -> Writer<'a> {
        let sequence = self.flights.next_sequence();
        let head = BatchHead::next(options.id.0, sequence, self.flights.settled(), self.ordered);
        if !reads {
            self.ordered = Some(sequence);
        }
        Writer::new(chunk, head)
    }

    /// Sends a batch whose commands are a workload's. They are traced, but neither counted nor timed.
    pub fn send_unmeasured(&mut self, now: Nanos, (body, commands, reads): (Payload, u32, bool), shared: &mut Shared) {
        self.send(now, (body, 0, reads), shared);
        if let Some(asked) = self.trace.as_mut().and_then(|trace| trace.asked.last_mut()) {
            asked.commands = commands;
        }
    }

    /// Sends a batch. Its first commands are those that are due, if any.
    #[inline(always)]
    pub(super) fn send(&mut self, now: Nanos, (body, commands, reads): (Payload, u32, bool), shared: &mut Shared) {
        // A full batch leaves at once. For any other, only the distance counts as held back; further delay is the client's
        // own.
        let held_until = if self.due.len() >= shared.full_batch {
            now
        } else {
            self.leaves_at(shared).max(self.load_changed_at).min(now)
        };
        let held_ns = held_until.saturating_since(self.due_since);
        let open = self.due.len().min(commands as usize);
        // Commands that were due already count as in flight.
        shared.in_flight += commands as usize - open;
        let retry_at = now + self.patience_ns(shared);
        let sequence = self.flights.next_sequence();
        shared.probe_by(now + PROBE_PAUSE_NS);
        if let Some(trace) = &mut self.trace {
            let (answered_ns, told, overlapping) = (Asked::UNANSWERED, 0, 0);
            trace.asked.push(Asked { sent_ns: now.0, answered_ns, told, commands, overlapping });
        }
        // The search goes to the presumed leader, so that the entry is not given up while the cluster starts.
        let to = match reads {
            true if shared.options.anywhere => self.route.nearest_reader(),
            false if commands > 0 => self.route.entry(now, shared.patience_ns()),
            _ => self.route.target,
        };
        let is_held = if reads {
            self.holds_reads(to, sequence, shared.bytes_of_reads(body.len(), commands))
        } else {
            self.send_window.as_mut().is_some_and(|window| window.holds(sequence, body.len()))
        };
        if !is_held {
            self.retries.add(retry_at, sequence);
            shared.retry_by(retry_at);
            self.transmit(to, body.clone(), reads, shared);
        }
        let mut flight = InFlightBatch::new(Body::Own(body), commands, reads, now, retry_at);
        (flight.held_ns, flight.to, flight.is_held) = (held_ns, to, is_held);
        self.flights.push(flight);
        self.waits[usize::from(reads)].sent(now);
        if open > 0 {
            self.flights.add_intended(self.due.drain(..open));
        }
        self.left_at = now;
        if !reads || shared.planner.is_none() {
            self.spaced_from = now;
            self.due_since = now;
        }
    }

    #[inline(always)]
    fn transmit(&mut self, to: NodeId, body: Payload, reads: bool, shared: &mut Shared) {
        let mode = shared.options.reads.filter(|_| reads);
        // For other reads, the protocol determines the slot that they must see.
        let least = if mode == Some(ReadMode::Stale) { self.seen } else { Slot::ZERO };
        let request = mode.map_or(Request::Submit, |mode| Request::Read { mode, least });
        let head = Head { body_len: body.len() as u32, group: self.group, ..request.head(shared.options.id) };
        shared.transmits.push(Transmit { to: Recipients::One(to), head, body });
    }

    /// Handles a frame of this group.
    pub(super) fn on_frame(&mut self, now: Nanos, frame: &Frame, shared: &mut Shared) {
        match Request::read(&frame.head) {
            Some(Request::Applied { first, batches, slot }) => {
                self.on_slot(frame.head.from, slot);
                if self.leaves_at(shared) >= now {
                    self.load_changed_at = now;
                }
                let load = WindowLoad::read(&frame.head);
                if load.commit_ns > 0 {
                    self.window_load = load;
                    self.min_commit_ns = Some(self.min_commit_ns.unwrap_or(u64::MAX).min(load.commit_ns));
                }
                let to = first.saturating_add(batches).min(self.flights.next_sequence());
                self.on_answers(now, first.max(self.flights.settled())..to, slice::from_ref(frame), None, shared);
                self.route.on_answer(frame.head.from);
                if !self.route.may_forward(frame.head.from) {
                    self.on_leader(now, frame.head.from, shared);
                }
            }
            Some(Request::Served { sequence, slot }) => {
                self.on_slot(frame.head.from, slot);
                self.holders = self.holders.without(frame.head.from);
                if let Some(progress) = self.read_progress.get_mut(frame.head.from.0 as usize) {
                    *progress = Some((progress.map_or(sequence, |(last, _)| last.max(sequence)), now));
                }
                self.on_answers(now, sequence..sequence.saturating_add(1), slice::from_ref(frame), Some(slot), shared);
            }
            Some(Request::Redirect { sequence, leader }) => {
                if leader.is_some() {
                    self.route.on_answer(frame.head.from);
                }
                self.on_redirect(now, frame.head.from, sequence, leader, shared);
            }
            Some(Request::Busy { sequence }) => self.on_busy(now, frame.head.from, sequence, shared),
            Some(Request::Submit | Request::Read { .. }) => {}
            None if frame.head.kind == PING => {
                self.on_echo(now, frame.head.from, shared);
                if let Some(inquiry) = Inquiry::read(&frame.head) {
                    self.on_inquiry_echo(now, frame.head.from, inquiry, shared);
                }
            }
            None => {
                if let Some(probe) = LeaderProbe::read(LeaderProbe::CLAIM, &frame.head) {
                    self.on_claim(now, frame.head.from, probe, shared);
                } else if let Some(error) = ErrorReply::read(&frame.head) {
                    self.on_error(now, error, &frame.body, shared);
                }
            }
        }
    }

    /// Handles the responses at the front of `frames` that a leader has sent in one turn with `last`, one to each of the next
    /// batches. Returns their number. Only their results are news.
    #[inline(always)]
    pub(super) fn on_following(&mut self, now: Nanos, last: &Head, frames: &[Frame], shared: &mut Shared) -> usize {
        let Some(Request::Applied { first, batches: 1, .. }) = Request::read(last) else { return 0 };
        if !(self.flights.settled()..self.flights.next_sequence()).contains(&first) {
            return 0;
        }
        let follows = |&(frame, sequence): &(&Frame, u64)| {
            let Head { kind, group, from, words, .. } = &frame.head;
            (*kind, *group, *from, words[0]) == (last.kind, last.group, last.from, sequence)
                && (1..words.len()).all(|at| words[at] == last.words[at])
        };
        let len = frames.iter().zip(first + 1..self.flights.next_sequence()).take_while(follows).count();
        if len > 0 {
            if self.leaves_at(shared) >= now {
                self.load_changed_at = now;
            }
            self.on_answers(now, first + 1..first + 1 + len as u64, &frames[..len], None, shared);
        }
        len
    }

    /// Notes that a replica has answered, and the last slot that it has delivered.
    fn on_slot(&mut self, from: NodeId, slot: Slot) {
        self.liveness.on_answer(from);
        if slot >= self.seen {
            (self.seen, self.seen_at) = (slot, from);
        }
    }

    fn id_of(&self, sequence: u64, options: &ClientOptions) -> BatchId {
        BatchId { group: self.group, client: options.id.0, sequence }
    }

    /// Handles the answer to some batches, which is one frame for all or one for each. `slot` is the last slot delivered by a
    /// replica that answered without the log. An answer of the wrong kind is ignored.
    fn on_answers(
        &mut self,
        now: Nanos,
        mut sequences: Range<u64>,
        frames: &[Frame],
        slot: Option<Slot>,
        shared: &mut Shared,
    ) {
        let first = sequences.start;
        let results = |sequence: u64| &frames.get((sequence - first) as usize).unwrap_or(&frames[0]).body;
        let next = self.flights.next_sequence();
        let reads = slot.is_some();
        while !sequences.is_empty() {
            let Some(answered) = self.flights.answer(&sequences, reads) else {
                sequences.start += 1;
                continue;
            };
            let Range { start, end } = answered.sequences;
            sequences.start = end;
            if !reads {
                let last = self.progress.map_or(0, |(last, _)| last);
                self.progress = Some((last.max(end - 1), now));
            }
            shared.in_flight -= answered.commands as usize;
            let wait = self.waits[usize::from(reads)].answered(now, answered.sent, (end - start) as u32);
            record_wait(self.group, reads, wait, shared);
            if let Some(trace) = &mut self.trace {
                for sequence in start..end {
                    let asked = &mut trace.asked[sequence as usize];
                    let told = digest(results(sequence));
                    (asked.answered_ns, asked.told, asked.overlapping) = (now.0, told, (next - sequence) as u32);
                    trace.served.extend(slot.map(|slot| Served { sequence, slot: slot.0 }));
                }
            }
            self.answered |= matches!(shared.stage, Stage::Searching);
            self.record_answers(now, answered, results, shared);
        }
    }

    /// Records the latency of each command of the load.
    #[inline(always)]
    fn record_answers<'a>(
        &mut self,
        now: Nanos,
        answered: Answered,
        results: impl Fn(u64) -> &'a Payload,
        shared: &mut Shared,
    ) {
        let Answered { sequences, sent, commands } = answered;
        let Stage::Loading { recorder, window, .. } = &mut shared.stage else { return };
        // The empty batches of the search were sent before the recorder existed; a workload records its own.
        if commands == 0 {
            return;
        }
        self.backoff_ns = 2 * now.saturating_since(sent);
        if shared.planner.is_some() {
            return sequences.for_each(|sequence| self.on_planned_answer(now, sequence, results(sequence), shared));
        }
        for sequence in sequences.clone() {
            if shared.keeps_fates {
                let flight = self.flights.get(sequence);
                recorder.ended(now, shared.options.id, sent, flight.commands, self.flights.ending(sequence));
            }
            if let Some(value_bytes) = shared.value_bytes {
                let (flights, group, results) = (&self.flights, self.group, Some(results(sequence)));
                EndedBatch { flights, group, sequence, value_bytes, results }.record(now, recorder);
            }
            let id = self.id_of(sequence, &shared.options);
            if recorder.samples.takes(id) {
                recorder.samples.add_within(*window, now, id, self.flights.times(sequence, now));
            }
        }
        recorder.answered(now, sent, commands);
        if !self.flights.has_intended() {
            return recorder.took(now, sent, sent, commands);
        }
        let mut counted = 0;
        for sequence in sequences {
            let held_ns = self.flights.get(sequence).held_ns;
            self.flights.each_intended(sequence, |intended, commands| {
                counted += recorder.responded(now, intended, sent, held_ns, commands);
            });
        }
        recorder.served(now, sent, counted);
    }
}

/// The wait of the oldest batch in an outage, as a multiple of the distance between batches.
const WAIT_PER_DISTANCE: u64 = 16;

fn record_wait(group: u16, reads: bool, during: Option<Range<Nanos>>, shared: &mut Shared) {
    if let (Some(during), Stage::Loading { recorder, .. }) = (during, &mut shared.stage) {
        recorder.waited(Wait { stream: Stream { client: shared.options.id.0, group, reads }, during });
    }
}
