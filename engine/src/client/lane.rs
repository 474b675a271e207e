//! The part of a client that talks to one consensus group: the presumed leader, and the batches in flight.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::BytesMut;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, PeerSet, ReadMode, Recipients, Slot, Transmit};

use super::entry::Entry;
use super::flights::{Copies, Flight, Flights};
use super::retries::Retries;
use super::spacing::{Spacing, WindowShare};
use super::{ClientOptions, MAX_REDIRECTS, SEARCH_PAUSE_NS, Shared, Stage};
use crate::check::witness::{Asked, ClientTrace, Served, digest};
use crate::load::CommandStream;
use crate::load::batch::{BatchHead, Writer};
use crate::load::request::{Request, WindowLoad};
use crate::measure::{Recorder, Stream, Wait, WaitTimer};

/// A client's session with one consensus group. Batches are numbered from 0.
#[derive(Debug)]
pub(super) struct Lane {
    group: u16,
    commands: CommandStream,
    /// The replicas that hold the group.
    replicas: PeerSet,
    /// The presumed leader.
    target: NodeId,
    /// The last time that `target` was named as the leader or answered.
    trusted_at: Nanos,
    /// The replica that receives the load at first, whichever replica answered the search.
    home: Option<NodeId>,
    /// The replica that gets new batches for the log, if that is not the presumed leader.
    entry: Option<Entry>,
    /// The replica that last received a read which any replica may answer.
    asked_last: NodeId,
    /// Set once the group has answered the search.
    answered: bool,
    pub(super) flights: Flights,
    retries: Retries,
    /// The last batch answered through the log, and the time of that answer. Such batches are answered in order.
    progress: Option<(u64, Nanos)>,
    /// Intended times of an open loop's commands for the next batch.
    due: VecDeque<Nanos>,
    /// The time at which the first of these commands was assigned to this group.
    due_since: Nanos,
    /// The time at which the last batch was sent.
    left_at: Nanos,
    /// The distance between an open loop's batches, if the client adapts it to the leader's window.
    spacing: Option<Spacing>,
    /// The load of the leader's window, from the last answer that reported it.
    window_load: WindowLoad,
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
    waits: Option<Box<[WaitTimer; 2]>>,
}

/// Commands of a closed loop that were sent together and answered together, to be recorded at once.
#[derive(Default)]
struct Answered {
    sent: Nanos,
    commands: u64,
}

impl Answered {
    fn record(self, now: Nanos, recorder: &mut Recorder) {
        if self.commands > 0 {
            recorder.answered(now, self.sent, self.commands);
            recorder.took(now, self.sent, self.sent, self.commands);
        }
    }
}

impl Lane {
    /// Creates a session with a group that was not contacted yet. The search begins at a different replica for each group,
    /// as the groups' first leaders do.
    pub(super) fn new(group: u16, options: &ClientOptions, commands: &CommandStream) -> Self {
        Self {
            group,
            commands: commands.of_group(group, options.groups),
            target: NodeId(u32::from(group) % options.replicas as u32),
            replicas: PeerSet::first(options.replicas),
            trusted_at: Nanos::ZERO,
            home: None,
            entry: None,
            asked_last: NodeId(options.id.0 % options.replicas as u32),
            answered: false,
            flights: Flights::default(),
            retries: Retries::default(),
            progress: None,
            due: VecDeque::new(),
            due_since: Nanos::ZERO,
            left_at: Nanos::ZERO,
            spacing: None,
            window_load: WindowLoad::default(),
            load_changed_at: Nanos::ZERO,
            ordered: None,
            seen: Slot::ZERO,
            seen_at: NodeId(0),
            trace: None,
            waits: None,
        }
    }

    /// Sends the load to `home`. Other groups use the replicas after it, in turn.
    pub(super) fn settle_at(&mut self, home: NodeId, options: &ClientOptions) {
        self.target = NodeId((home.0 + u32::from(self.group)) % options.replicas as u32);
        self.home = Some(self.target);
    }

    /// Talks only to these replicas, and first to `leader`.
    pub(super) fn place(&mut self, replicas: PeerSet, leader: NodeId) {
        self.replicas = replicas;
        self.target = leader;
    }

    /// The group's replica after `id`, in a circle.
    fn next_replica(&self, id: NodeId) -> NodeId {
        self.replicas.iter().find(|next| next.0 > id.0).or(self.replicas.iter().next()).unwrap_or(id)
    }

    pub(super) fn enter_at(&mut self, replica: NodeId) {
        self.entry = Some(Entry::new(replica));
    }

    pub(super) fn go_home(&mut self) {
        self.target = self.home.unwrap_or(self.target);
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

    pub(super) fn keep_waits(&mut self) {
        self.waits = Some(Box::default());
    }

    /// Records the waits that no answer has ended. Call this after all batches are given up.
    pub(super) fn end_waits(&self, now: Nanos, shared: &mut Shared) {
        for (timer, reads) in self.waits.iter().flat_map(|timers| timers.iter()).zip([false, true]) {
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
    pub(super) fn keep_distance(&mut self, share: WindowShare, arrival_ns: f64) {
        self.spacing = Some(share.spacing(arrival_ns, self.commands.logged_share()));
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
            self.left_at + self.spacing.map_or(0, |spacing| spacing.least_ns(self.window_load))
        }
    }

    /// Builds a batch of at most `most` commands. Returns it with the number of its commands, and whether it consists of
    /// reads to be answered without the log.
    #[inline(always)]
    pub(super) fn build(&mut self, chunk: &mut BytesMut, most: usize, options: &ClientOptions) -> (Payload, u32, bool) {
        let reads = most > 0 && self.commands.begin_batch();
        let mut writer = self.begin_batch(chunk, reads, options);
        self.commands.fill(&mut writer, most, options.batch_bytes);
        let commands = writer.commands();
        (writer.finish().into(), commands, reads)
    }

    /// Begins the next batch, which must be sent before another is begun.
    #[inline]
    pub(super) fn begin_batch<'a>(
        &mut self,
        chunk: &'a mut BytesMut,
        reads: bool,
        options: &ClientOptions,
    ) -> Writer<'a> {
        let sequence = self.flights.next_sequence();
        let head = BatchHead::next(options.id.0, sequence, self.flights.settled(), self.ordered);
        if !reads {
            self.ordered = Some(sequence);
        }
        Writer::new(chunk, head)
    }

    /// Sends a batch whose commands are steps of transactions. They are traced, but neither counted nor timed.
    pub(super) fn send_unmeasured(
        &mut self,
        now: Nanos,
        (body, commands, reads): (Payload, u32, bool),
        shared: &mut Shared,
    ) {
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
        let retry_at = now + shared.patience_ns();
        self.retries.add(retry_at, self.flights.next_sequence());
        shared.retry_by(retry_at);
        if let Some(trace) = &mut self.trace {
            let (answered_ns, told, overlapping) = (Asked::UNANSWERED, 0, 0);
            trace.asked.push(Asked { sent_ns: now.0, answered_ns, told, commands, overlapping });
        }
        // The search goes to the presumed leader, so that the entry is not given up while the cluster starts.
        let to = match self.entry.as_mut().filter(|_| !reads && commands > 0) {
            Some(entry) => entry.recipient(now, shared.patience_ns(), shared.options.replicas),
            None => self.recipient(reads, &shared.options),
        };
        self.transmit_to(to, body.clone(), reads, shared);
        let mut flight = Flight::new(body, commands, reads, now, retry_at);
        flight.held_ns = held_ns;
        self.flights.push(flight);
        if let Some(timers) = &mut self.waits {
            timers[usize::from(reads)].sent(now);
        }
        if open > 0 {
            self.flights.add_intended(self.due.drain(..open));
        }
        (self.left_at, self.due_since) = (now, now);
    }

    /// Chooses the leader, or each replica in turn for reads that any replica may answer.
    fn recipient(&mut self, reads: bool, options: &ClientOptions) -> NodeId {
        if reads && options.anywhere {
            self.asked_last = self.next_replica(self.asked_last);
            self.asked_last
        } else {
            self.target
        }
    }

    fn transmit(&mut self, body: Payload, reads: bool, shared: &mut Shared) {
        let to = self.recipient(reads, &shared.options);
        self.transmit_to(to, body, reads, shared);
    }

    #[inline(always)]
    fn transmit_to(&mut self, to: NodeId, body: Payload, reads: bool, shared: &mut Shared) {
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
                if let Some(entry) = &mut self.entry {
                    entry.on_answer(frame.head.from);
                    // A forwarded answer is no sign of the presumed leader.
                    if frame.head.from == self.target {
                        self.trusted_at = now;
                    }
                }
                let told = self.told(frame);
                self.on_slot(frame.head.from, slot);
                let load = WindowLoad::read(&frame.head);
                if load.commit_ns > 0 {
                    if self.leaves_at(shared) >= now {
                        self.load_changed_at = now;
                    }
                    self.window_load = load;
                }
                let to = first.saturating_add(batches).min(self.flights.next_sequence());
                self.on_answers(now, first.max(self.flights.settled())..to, told, None, shared);
            }
            Some(Request::Served { sequence, slot }) => {
                let told = self.told(frame);
                self.on_slot(frame.head.from, slot);
                self.on_answers(now, sequence..sequence.saturating_add(1), told, Some(slot), shared);
            }
            Some(Request::Redirect { sequence, leader }) => {
                if let Some(entry) = self.entry.as_mut().filter(|_| leader.is_some()) {
                    entry.on_answer(frame.head.from);
                }
                self.on_redirect(now, frame.head.from, sequence, leader, shared);
            }
            Some(Request::Busy { sequence }) => self.postpone(now, sequence, shared),
            Some(Request::Submit | Request::Read { .. }) | None => {}
        }
    }

    /// Notes the last slot that a replica has delivered.
    fn on_slot(&mut self, from: NodeId, slot: Slot) {
        if slot >= self.seen {
            (self.seen, self.seen_at) = (slot, from);
        }
    }

    /// Hashes an answer's results, if the run is checked.
    fn told(&self, frame: &Frame) -> u64 {
        if self.trace.is_some() { digest(&frame.body) } else { 0 }
    }

    /// Handles the answer to some batches. `slot` is the last slot delivered by a replica that answered without the log. An
    /// answer of the wrong kind is ignored.
    fn on_answers(&mut self, now: Nanos, sequences: Range<u64>, told: u64, slot: Option<Slot>, shared: &mut Shared) {
        let next = self.flights.next_sequence();
        let is_open = self.flights.has_intended();
        let mut run = Answered::default();
        for sequence in sequences {
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            if flight.reads != slot.is_some() || std::mem::replace(&mut flight.answered, true) {
                continue;
            }
            if slot.is_none() {
                if self.entry.is_none() {
                    self.trusted_at = now;
                }
                let last = self.progress.map_or(0, |(last, _)| last);
                self.progress = Some((last.max(sequence), now));
            }
            shared.in_flight -= flight.commands as usize;
            if let Some(timers) = &mut self.waits {
                let wait = timers[usize::from(flight.reads)].answered(now, flight.sent);
                record_wait(self.group, flight.reads, wait, shared);
            }
            if let Some(trace) = &mut self.trace {
                let asked = &mut trace.asked[sequence as usize];
                (asked.answered_ns, asked.told, asked.overlapping) = (now.0, told, (next - sequence) as u32);
                trace.served.extend(slot.map(|slot| Served { sequence, slot: slot.0 }));
            }
            match &mut shared.stage {
                Stage::Searching => self.answered = true,
                // The empty batches of the search were sent before the recorder existed; transactions record their own.
                Stage::Loading { .. } if flight.commands == 0 => {}
                Stage::Loading { recorder, .. } => {
                    let Flight { sent, held_ns, commands, .. } = *flight;
                    if shared.keeps_fates {
                        recorder.ended(now, shared.options.id, sent, commands, flight.ending());
                    }
                    if is_open {
                        recorder.answered(now, sent, commands.into());
                        self.flights.each_intended(sequence, |intended, commands| {
                            recorder.took_held(now, intended, sent, held_ns, commands);
                        });
                    } else if run.sent == sent {
                        run.commands += u64::from(commands);
                    } else {
                        run.record(now, recorder);
                        run = Answered { sent, commands: commands.into() };
                    }
                }
            }
        }
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            run.record(now, recorder);
        }
    }

    /// Handles a replica that does not lead, or that leads and lacks this batch. Resends the batch at once if the leader is
    /// known, otherwise after a pause and to the next replica.
    fn on_redirect(&mut self, now: Nanos, from: NodeId, sequence: u64, leader: Option<NodeId>, shared: &mut Shared) {
        let options = &shared.options;
        let known = leader.filter(|&leader| (leader.0 as usize) < options.replicas);
        // A redirected read that any replica may answer is no evidence against the presumed leader.
        let is_read = self.flights.get_mut(sequence).is_some_and(|flight| flight.reads);
        let is_stale = is_read && options.reads == Some(ReadMode::Stale);
        let may_stay = options.anywhere && is_read;
        // A replica too far behind for a stale read may not know the current leader either.
        if !is_stale && (known.is_some() || !may_stay) {
            self.target = known.unwrap_or(self.next_replica(from));
            self.trusted_at = now;
        }
        // A batch that waits to be sent again ignores what becomes of its other copies: each would be sent on, for ever if
        // replicas redirect to each other.
        let is_under_way = |flight: &&mut Flight| !flight.answered && !flight.refused;
        let Some(flight) = self.flights.get_mut(sequence).filter(is_under_way) else { return };
        flight.redirects = flight.redirects.saturating_add(1);
        flight.refusals = flight.refusals.saturating_add(1);
        flight.refused = true;
        if (known.is_some() || is_stale) && flight.redirects <= MAX_REDIRECTS {
            flight.refused = false;
            let (body, reads) = (flight.body.clone(), flight.reads);
            if is_stale && self.seen_at != from {
                self.transmit_to(self.seen_at, body, reads, shared);
            } else {
                self.transmit(body, reads, shared);
            }
        } else {
            self.postpone(now, sequence, shared);
        }
    }

    fn postpone(&mut self, now: Nanos, sequence: u64, shared: &mut Shared) {
        if let Some(flight) = self.flights.get_mut(sequence) {
            flight.redirects = 0;
            flight.refused = true;
            flight.retry_at = now + SEARCH_PAUSE_NS;
            self.retries.add(flight.retry_at, sequence);
            shared.retry_by(flight.retry_at);
        }
    }

    /// Resends batches that were not answered in time. After a whole time-out without a sign of the leader, the next replica
    /// is presumed to lead.
    pub(super) fn resend(&mut self, now: Nanos, shared: &mut Shared) {
        let pause = shared.patience_ns();
        let timed_out = self.take_timed_out(now, pause);
        // Unanswered reads that any replica may answer are no evidence against the leader. A refusal is an answer, and may
        // have named another replica to try.
        let anywhere = shared.options.anywhere;
        let silent = |flight: &Flight| now >= flight.sent + pause && !flight.refused && !(anywhere && flight.reads);
        if now >= self.trusted_at + pause
            && timed_out.iter().any(|&sequence| self.flights.get_mut(sequence).is_some_and(|flight| silent(flight)))
        {
            self.target = self.next_replica(self.target);
            self.trusted_at = now;
        }
        for sequence in timed_out {
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            flight.retry_at = now + pause;
            self.retries.add(flight.retry_at, sequence);
            let before = flight.copies;
            let refused = std::mem::take(&mut flight.refused);
            flight.copies = if refused && before != Copies::Unknown { Copies::More } else { Copies::Unknown };
            let commands = |is: bool| is.then_some(flight.commands);
            let first = commands(before == Copies::One);
            let unknown = commands(before != flight.copies && flight.copies == Copies::Unknown);
            let (body, reads) = (flight.body.clone(), flight.reads);
            self.transmit(body, reads, shared);
            if let Stage::Loading { recorder, .. } = &mut shared.stage {
                recorder.resent(now, first);
                if let Some(commands) = unknown {
                    recorder.unknown(now, commands);
                }
            }
        }
        shared.retry_by(self.retries.next_at());
    }

    /// Gives up all batches in flight.
    pub(super) fn give_up(&mut self, now: Nanos, shared: &mut Shared) {
        while !self.flights.is_empty() {
            self.give_up_oldest(now, shared);
        }
    }

    /// The time at which the oldest command in flight has waited for `timeout_ns`.
    pub(super) fn expires_at(&self, timeout_ns: u64) -> Nanos {
        self.flights.oldest().map_or(Nanos::NEVER, |(_, intended)| intended + timeout_ns)
    }

    /// Gives up the batches whose first command has waited for `timeout_ns`. They may never have been sent again, so a
    /// leader that was silent for that long is given up too.
    pub(super) fn expire(&mut self, now: Nanos, timeout_ns: u64, shared: &mut Shared) {
        while self.expires_at(timeout_ns) <= now {
            if let Some(entry) = &mut self.entry {
                entry.leave_if_silent(now, timeout_ns, shared.options.replicas);
            }
            if now >= self.trusted_at + timeout_ns {
                self.target = self.next_replica(self.target);
                self.trusted_at = now;
            }
            self.give_up_oldest(now, shared);
        }
    }

    fn give_up_oldest(&mut self, now: Nanos, shared: &mut Shared) {
        let Some((flight, _)) = self.flights.oldest() else { return };
        debug_assert!(!flight.answered, "each turn forgets what is settled");
        shared.in_flight -= flight.commands as usize;
        if let Some(timers) = &mut self.waits {
            timers[usize::from(flight.reads)].gave_up(now);
        }
        if let Stage::Loading { recorder, .. } = &mut shared.stage {
            recorder.abandoned(now, flight.commands.into());
            if flight.copies != Copies::Unknown {
                recorder.unknown(now, flight.commands);
            }
            if shared.keeps_fates {
                recorder.ended(now, shared.options.id, flight.sent, flight.commands, flight.ending());
            }
            self.flights.each_intended(self.flights.settled(), |intended, commands| {
                recorder.gave_up(now, intended, flight.sent, commands);
            });
        }
        self.flights.give_up_oldest();
    }

    /// Removes the batches that are due to be sent again, in order. While answers arrive, batches after the last answered
    /// one are still queued at the leader, and get more time.
    fn take_timed_out(&mut self, now: Nanos, pause: u64) -> Vec<u64> {
        let mut timed_out = Vec::new();
        while let Some((at, sequence)) = self.retries.take_due(now) {
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            if flight.answered || flight.retry_at != at {
                continue;
            }
            let in_line = self.progress.filter(|&(last, _)| sequence > last && !flight.reads && !flight.refused);
            match in_line.map(|(_, answered_at)| answered_at + pause) {
                Some(later) if later > now => {
                    flight.retry_at = later;
                    self.retries.add(later, sequence);
                }
                _ => {
                    // A second entry may have the same time.
                    flight.retry_at = Nanos::NEVER;
                    timed_out.push(sequence);
                }
            }
        }
        timed_out.sort_unstable();
        timed_out
    }
}

fn record_wait(group: u16, reads: bool, during: Option<Range<Nanos>>, shared: &mut Shared) {
    if let (Some(during), Stage::Loading { recorder, .. }) = (during, &mut shared.stage) {
        recorder.waited(Wait { stream: Stream { client: shared.options.id.0, group, reads }, during });
    }
}
