//! A client of the cluster, which stands for many users. It sends batches on schedule, finds the leader, resends unanswered
//! batches, and measures response times.
//!
//! With several consensus groups, each batch belongs to one. If all keys are equally likely, the groups take turns, and commands
//! use their group's own keys; otherwise keys pick the group. Rates and limits apply to all groups together.
//!
//! Like [`crate::replica::node::Node`], a client is a state machine: time and frames are passed in, frames are handed out.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use quorumbench_protocols::{Frame, Nanos, NodeId, PeerSet, ReadMode, Transmit};
use quorumbench_transports::pool::Pool;

use crate::client::trace::ClientTrace;
use crate::load::batch::BatchHead;
use crate::load::planner::Planner;
use crate::load::surge::Surge;
use crate::load::{Arrivals, CommandStream};
use crate::measure::live::Slot;
use crate::measure::{Answers, OperationRecording, Past, Recorder, Window, histogram};
use crate::settings::{OperationKind, Shares};

mod flights;
mod group_session;
mod liveness;
mod retries;
mod route;
mod send_window;
mod sending;
mod shared;
mod spacing;
pub mod trace;
mod workload;

pub use group_session::GroupSession;
use send_window::SendWindow;
pub use shared::{Setback, Shared, Stage};
use spacing::Limits;
pub use spacing::Resource;
pub use workload::{Health, Workload};

/// A client. It searches for the leader until it is [`ready`](Self::ready). After [`start`](Self::start) it puts load on the
/// cluster until the window ends and every command is answered or given up.
#[derive(Debug)]
pub struct Client {
    /// Frames received since the last turn, which empties the list.
    pub inbox: Vec<Frame>,
    /// Sessions, one for each consensus group.
    sessions: Vec<GroupSession>,
    /// The group that gets the next batch.
    next: usize,
    shared: Shared,
    pool: Pool,
    chunk: Option<BytesMut>,
    /// The largest possible batch in bytes. A chunk with less space left is not used again.
    reserve: usize,
    /// `None` unless batches are spaced.
    limits: Option<Limits>,
    /// Commands that are due and not assigned to a group yet. A closed loop has them only while they linger.
    due: VecDeque<Nanos>,
    /// Open loop: set if the last turn reached the limit in flight. Commands that have come due since then are late.
    full: bool,
    /// The recording of kinds of operations, until the load begins.
    operations: Option<Box<OperationRecording>>,
    /// Keep a timeline of the window.
    timeline: bool,
    region: Option<usize>,
    /// Live counters of this client, if the run displays them.
    slot: Option<Arc<Slot>>,
    /// The source of all commands, if a family has its own.
    workload: Option<Box<dyn Workload>>,
}

/// A client's settings.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The client's node id.
    pub id: NodeId,
    /// The number of replicas. Their ids are below it.
    pub replicas: usize,
    /// Consensus groups, numbered from 0; at least one.
    pub groups: u16,
    /// The most commands in a batch.
    pub batch_commands: usize,
    /// The most bytes in a batch.
    pub batch_bytes: usize,
    /// The longest time that a command waits for others to share its batch.
    pub linger: Duration,
    /// The time after which an unanswered batch is sent again.
    pub resend: Duration,
    /// Open loop: the most commands in flight. Further ones wait, and count as late.
    pub in_flight_limit: usize,
    /// The mode of reads that are answered without the log; `None` if reads go through the log.
    pub reads: Option<ReadMode>,
    /// Send these reads to every replica in turn, not only to the leader.
    pub anywhere: bool,
}

/// The rule by which a client sends commands.
#[derive(Clone, Debug)]
pub enum Pace {
    /// Closed loop: a constant number of commands in flight.
    Closed {
        /// The number of commands.
        outstanding: usize,
    },
    /// Open loop: commands on schedule, whether or not earlier ones were answered.
    Open(Arrivals),
}

/// The pause before a client that does not know the leader asks again.
const SEARCH_PAUSE_NS: u64 = 5_000_000;
/// The pause between two probes.
const PROBE_PAUSE_NS: u64 = 25_000_000;
/// Redirects in a row after which a batch waits, since replicas may redirect to each other.
const MAX_REDIRECTS: u8 = 3;
/// The most commands, or one batch if larger, that a client sends in one turn. They share the turn's time as their time of
/// sending, so a client that is behind must read the clock often: otherwise its own delay would count as service time
/// instead of send lag.
pub const TURN_COMMANDS: usize = 1024;
/// The number of chunks to build batches in. Chunks are held by batches in flight, up to [`BatchHead::MAX_AHEAD`], and by
/// the replicas' logs if they run in the same process.
const CHUNKS: usize = 16_384;
pub const CHUNK_BYTES: usize = 64 << 10;

impl Client {
    /// Creates a client that has not found its cluster yet.
    pub fn new(options: ClientOptions, commands: CommandStream) -> Self {
        let command_bytes = BatchHead::PREFIX + commands.max_bytes();
        let reserve = options.batch_bytes.min(BatchHead::BYTES + options.batch_commands * command_bytes);
        let fit = options.batch_bytes.saturating_sub(BatchHead::BYTES) / command_bytes;
        let full_batch = fit.clamp(1, options.batch_commands);
        let chunk_bytes = CHUNK_BYTES.max(2 * reserve);
        let commands = if options.reads.is_some() { commands.with_reads_apart() } else { commands };
        let commands = commands.with_shared_batch(fit.min(options.batch_commands));
        let sessions = (0..options.groups).map(|group| GroupSession::new(group, &options, &commands)).collect();
        Self {
            inbox: Vec::new(),
            sessions,
            next: 0,
            shared: Shared::new(options, full_batch),
            operations: None,
            pool: Pool::new(chunk_bytes, CHUNKS),
            chunk: None,
            due: VecDeque::new(),
            full: false,
            timeline: false,
            region: None,
            slot: None,
            workload: None,
            reserve,
            limits: None,
        }
    }

    /// Adapts the client to a leader whose window holds `window` batches and is shared by `clients` clients. An open loop
    /// then sends partly filled batches no faster than the window takes them. Otherwise each command leaves as soon as it is
    /// due, apart from [`ClientOptions::linger`].
    #[must_use]
    pub fn with_window(self, window: usize, clients: usize) -> Self {
        Self { limits: Some(Limits::new(window, clients)), ..self }
    }

    /// Spaces batches for these resources as well as for the window. Call it after [`with_window`](Self::with_window).
    #[must_use]
    pub fn with_resources(mut self, resources: Vec<Resource>) -> Self {
        self.limits = self.limits.map(|limits| limits.with(resources));
        self
    }

    /// Lets batches for the log wait at the client while a group has so many bytes of them unanswered.
    pub fn limit_unanswered_bytes(&mut self, max_bytes: usize) {
        self.sessions.iter_mut().for_each(|session| session.send_window = Some(Box::new(SendWindow::new(max_bytes))));
    }

    /// Limits the unanswered bytes of a group's reads at each replica, with the values that they return. Further reads wait here.
    pub fn limit_unanswered_reads(&mut self, max_bytes: usize) {
        let windows = vec![SendWindow::new(max_bytes); self.shared.options.replicas];
        self.sessions.iter_mut().for_each(|session| session.read_windows.clone_from(&windows));
    }

    /// Sends the load to the replica `home` as long as it answers, for clusters without a leader. Further groups use the
    /// replicas after it, in turn.
    #[must_use]
    pub fn at_home_at(mut self, home: NodeId) -> Self {
        self.sessions.iter_mut().for_each(|session| session.settle_at(home, &self.shared.options));
        self
    }

    /// Searches at replica 0 instead of the home, so that proposers begin to compete only under load.
    pub fn search_at_first(&mut self) {
        self.sessions.iter_mut().for_each(|session| session.route.target = NodeId(0));
    }

    /// Gives up a batch once `timeout` has passed since its first command was meant to be sent. Its commands count as
    /// unanswered, and whether they were executed stays unknown.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Option<Duration>) -> Self {
        self.shared.timeout = timeout;
        self
    }

    /// Lets the batches of a burst travel as one frame, if they are below this size. The driver of each replica must
    /// [unpack](crate::load::packing::Unpacker) it.
    pub fn pack_frames(&mut self, threshold: usize) {
        self.shared.pack_threshold = threshold;
    }

    /// Takes all commands from a planner, whose batches are full with `full_batch` of them.
    pub fn plan_with(&mut self, planner: Planner, full_batch: usize) {
        self.shared.full_batch = full_batch;
        self.shared.planner = Some(Box::new(planner));
    }

    /// Records each kind of operation apart. Without a planner, all values have `value_bytes`.
    pub fn record_kinds(&mut self, shares: Shares, value_bytes: usize) {
        let groups = self.shared.options.groups;
        self.operations = Some(Box::new(OperationRecording::new(shares, groups, &histogram())));
        self.shared.value_bytes = Some(value_bytes).filter(|_| groups > 1 || shares.of(OperationKind::Read) > 0.0);
    }

    /// Probes for a new leader when an answer takes longer than these round trips explain, whatever `resend` is.
    /// `bandwidth` is that of the client's slowest link.
    pub fn probe_after(&mut self, round_trips: Duration, bandwidth: Option<usize>) {
        self.shared.bandwidth = bandwidth;
        self.shared.usual_wait_ns = Some(PROBE_PAUSE_NS + round_trips.as_nanos() as u64);
    }

    /// Also asks replicas about overdue reads of values with `read_bytes`, and about batches that need no leader. With
    /// `only_on_evidence`, the time in `resend` no longer makes the client repeat such batches.
    pub fn inquire(&mut self, read_bytes: usize, only_on_evidence: bool) {
        self.shared.inquires = true;
        self.shared.read_bytes = read_bytes;
        self.shared.resends_on_evidence = only_on_evidence;
    }

    /// Prefers near replicas where any may serve a batch, by the round trip to each. Call it before [`at_home_at`](Self::at_home_at).
    pub fn prefer_near(&mut self, distances: &[Duration]) {
        self.sessions.iter_mut().for_each(|session| session.route.prefer_near(distances));
    }

    /// Lets a batch fail that its leader turns away, instead of sending it again.
    pub fn fail_when_busy(&mut self) {
        self.shared.sheds = true;
    }

    /// Lets each batch fail that would be sent again. It still follows a redirect to a known leader.
    pub fn never_retry(&mut self) {
        self.shared.retries = false;
    }

    /// Adds the fate of each batch to the timeline.
    pub fn keep_fates(&mut self) {
        self.shared.keeps_fates = true;
    }

    /// Takes all commands from a workload. The client's own commands only determine how many fit into a batch.
    pub fn run(&mut self, workload: Box<dyn Workload>) {
        self.workload = Some(workload);
    }

    /// Sends a group's batches only to these replicas, and first to `leader`.
    pub fn place(&mut self, group: u16, replicas: PeerSet, leader: NodeId) {
        self.sessions[usize::from(group)].route.place(replicas, leader);
    }

    /// Takes the news that the connection to a replica has opened (`up`) or closed. This may add transmits.
    pub fn connection(&mut self, now: Nanos, peer: NodeId, up: bool) {
        self.sessions.iter_mut().for_each(|session| session.on_connection(now, peer, up, &mut self.shared));
    }

    /// Begins or ends a change of an open loop's rate.
    pub fn set_surge(&mut self, surge: Surge, on: bool) {
        if let Stage::Loading { pace: Pace::Open(arrivals), .. } = &mut self.shared.stage {
            arrivals.set_surge(surge, on);
            self.keep_distance();
        }
    }

    /// Begins or ends the pause of a client with a workload, or else its crash. Returns whether the client stopped or went on.
    pub fn set_stopped(&mut self, now: Nanos, is_pause: bool, on: bool) -> bool {
        let Some(workload) = &mut self.workload else { return false };
        let health = workload.health();
        let state = if is_pause { &mut health.is_paused } else { &mut health.is_down };
        let was_on = std::mem::replace(state, on);
        if health.is_down {
            workload.forget(now, &mut self.shared);
            self.give_up(now);
        }
        was_on != on
    }

    /// Sends each batch for the log to `replica` first, even if it does not lead, as long as it answers.
    #[must_use]
    pub fn entering_at(mut self, replica: NodeId) -> Self {
        self.sessions.iter_mut().for_each(|session| session.route.enter_at(replica));
        self
    }

    /// Records every batch from now on. Call this before the first turn.
    pub fn keep_trace(&mut self) {
        self.sessions.iter_mut().for_each(|session| session.keep_trace(&self.shared.options));
    }

    /// Keeps a timeline of the window, for a client in this region. Call this before [`start`](Self::start).
    pub fn keep_timeline(&mut self, region: Option<usize>) {
        (self.timeline, self.region) = (true, region);
    }

    /// Also counts in `slot`, for live display. Call this before [`start`](Self::start).
    pub fn show_in(&mut self, slot: Arc<Slot>) {
        self.slot = Some(slot);
    }

    /// Takes the traces so far, one for each group, if they were kept.
    pub fn take_traces(&mut self) -> Vec<ClientTrace> {
        self.sessions.iter_mut().filter_map(GroupSession::take_trace).collect()
    }

    /// Processes all input, and sends the batches that are due.
    pub fn turn(&mut self, now: Nanos) {
        if self.workload.as_mut().is_some_and(|workload| !workload.receive(now, &mut self.inbox)) {
            return;
        }
        // An answer that is taken after the limit is too late.
        if let Some(timeout_ns) = self.timeout_ns() {
            self.sessions.iter_mut().for_each(|session| session.expire(now, timeout_ns, &mut self.shared));
        }
        let in_flight = self.shared.in_flight;
        let mut frames = &self.inbox[..];
        while let Some((frame, rest)) = frames.split_first() {
            frames = rest;
            // Frames of an unknown group are ignored.
            if let Some(session) = self.sessions.get_mut(frame.head.group as usize) {
                session.on_frame(now, frame, &mut self.shared);
                frames = &rest[session.on_following(now, &frame.head, rest, &mut self.shared)..];
            }
        }
        self.inbox.clear();
        if self.shared.in_flight < in_flight {
            self.shared.on_responses(now);
        }
        for session in &mut self.sessions {
            session.forget_settled();
            session.send_held(now, &mut self.shared);
        }
        match &self.shared.stage {
            Stage::Searching => self.search(now),
            Stage::Loading { .. } => self.load(now),
        }
        if now >= self.shared.retry_at {
            self.shared.retry_at = Nanos::NEVER;
            self.sessions.iter_mut().for_each(|session| session.resend(now, &mut self.shared));
        }
        if now >= self.shared.probe_at {
            self.probe(now);
        }
    }

    /// The latest time for the next turn if nothing arrives.
    pub fn deadline(&self) -> Nanos {
        let linger_ns = self.shared.options.linger.as_nanos() as u64;
        let lingering = self.due.front().map(|&first| first + linger_ns);
        let due = match &self.shared.stage {
            Stage::Loading { pace: Pace::Open(arrivals), window, .. } => {
                let next = Some(arrivals.next()).filter(|&next| self.room() > 0 && next < window.until);
                let leaving = self.sessions.iter().map(|session| session.leaves_at(&self.shared)).min();
                [lingering, next, leaving].into_iter().flatten().min().unwrap_or(Nanos::NEVER)
            }
            Stage::Loading { pace: Pace::Closed { .. }, .. } => lingering.unwrap_or(Nanos::NEVER),
            Stage::Searching if self.sessions.iter().any(GroupSession::is_to_search) => Nanos::ZERO,
            Stage::Searching => Nanos::NEVER,
        };
        let give_up = match self.shared.stage {
            Stage::Loading { give_up_at, .. } => give_up_at,
            Stage::Searching => Nanos::NEVER,
        };
        let expiry =
            self.timeout_ns().and_then(|limit| self.sessions.iter().map(|session| session.expires_at(limit)).min());
        let next = due.min(self.shared.retry_at).min(self.shared.probe_at).min(expiry.unwrap_or(Nanos::NEVER));
        match (&self.workload, &self.shared.stage) {
            (Some(workload), Stage::Loading { .. }) => workload.deadline(next).min(give_up),
            _ => next.min(give_up),
        }
    }

    /// Frames to send after the last turn. The transport empties the list.
    pub fn transmits(&mut self) -> &mut Vec<Transmit> {
        &mut self.shared.transmits
    }

    pub fn id(&self) -> NodeId {
        self.shared.options.id
    }

    /// Returns whether every consensus group has answered.
    pub fn ready(&self) -> bool {
        matches!(self.shared.stage, Stage::Searching) && self.sessions.iter().all(GroupSession::has_answered)
    }

    /// Lets a closed loop wait up to this long after its window, for as long as responses arrive.
    pub fn drain_for(&mut self, max: Duration) {
        self.shared.max_drain_ns = max.as_nanos() as u64;
    }

    /// Starts the load. Commands intended inside `window` are recorded; those not answered by `give_up_at` are given up.
    pub fn start(&mut self, pace: Pace, window: Window, give_up_at: Nanos) {
        self.sessions.iter_mut().for_each(|session| session.route.go_home());
        let mut recorder = Recorder::new(window).showing(self.slot.take());
        recorder.operations = self.operations.take();
        let recorder = if matches!(pace, Pace::Closed { .. }) { recorder.of_closed_loop() } else { recorder };
        let recorder = Box::new(if self.timeline { recorder.with_timeline(self.region) } else { recorder });
        self.shared.stage = Stage::Loading { pace, recorder, window, give_up_at };
        self.keep_distance();
    }

    /// Ends the load earlier than [`start`](Self::start) said.
    pub fn shorten(&mut self, shorter: Window, sooner: Nanos) {
        if let Stage::Loading { recorder, window, give_up_at, .. } = &mut self.shared.stage {
            recorder.shorten(shorter);
            *window = shorter;
            *give_up_at = sooner;
        }
    }

    /// Gives up all batches in flight. Their commands count as unanswered, and whether they were executed stays unknown. The
    /// next batch tells the replicas.
    pub fn give_up(&mut self, now: Nanos) {
        self.sessions.iter_mut().for_each(|session| session.give_up(now, &mut self.shared));
    }

    /// The number of batches in flight, including answered ones after the first that is not.
    pub fn batches_in_flight(&self) -> usize {
        self.sessions.iter().map(|session| session.flights.len()).sum()
    }

    /// Takes the completed intervals, if any ended since the last call.
    pub fn take_past(&mut self) -> Option<Past> {
        if let Stage::Loading { recorder, .. } = &mut self.shared.stage { recorder.take_past() } else { None }
    }

    /// Takes the answers in the window since the last call, if there were any.
    pub fn take_answers(&mut self) -> Option<Answers> {
        if let Stage::Loading { recorder, .. } = &mut self.shared.stage { recorder.take_answers() } else { None }
    }

    /// Returns the time at which the oldest command in flight was due; `None` without any.
    pub fn waiting_since(&self) -> Option<Nanos> {
        self.sessions.iter().filter_map(|session| Some(session.flights.oldest()?.1)).min()
    }

    /// Returns whether the window is over and every command was answered or given up.
    pub fn finished(&self, now: Nanos) -> bool {
        match &self.shared.stage {
            Stage::Searching => false,
            Stage::Loading { window, give_up_at, pace, .. } => {
                let owing = match pace {
                    Pace::Closed { .. } => false,
                    Pace::Open(arrivals) => arrivals.next() < window.until,
                };
                let is_idle = now >= window.until && !owing && self.due.is_empty() && self.shared.in_flight == 0;
                now >= *give_up_at || is_idle && self.workload.as_ref().is_none_or(|workload| workload.is_done())
            }
        }
    }

    /// Ends the load and gives up all unanswered commands. Returns the recorder, if the load ever started.
    pub fn end(mut self, now: Nanos) -> Option<Recorder> {
        if let Some(workload) = self.workload.take() {
            workload.end(now, &mut self.shared);
        }
        self.give_up(now);
        self.sessions.iter().for_each(|session| session.end_waits(now, &mut self.shared));
        let Stage::Loading { pace, mut recorder, window, .. } = self.shared.stage else { return None };
        self.sessions.iter().for_each(|session| session.give_up_due(now, &mut recorder));
        self.due.iter().for_each(|&intended| recorder.gave_up_undrawn(now, intended, 1));
        if let Pace::Open(arrivals) = pace {
            give_up_unsent(&mut recorder, arrivals, window, now);
        }
        Some(*recorder)
    }

    /// Spaces the batches of an open loop for its present rate.
    fn keep_distance(&mut self) {
        if let (Stage::Loading { pace: Pace::Open(arrivals), .. }, Some(limits)) = (&self.shared.stage, &self.limits) {
            let arrival_ns = arrivals.mean_gap_ns() * self.sessions.len() as f64;
            let is_even = arrivals.is_constant() && self.sessions.len() == 1;
            self.sessions
                .iter_mut()
                .for_each(|session| session.keep_distance(limits, arrival_ns, is_even, &self.shared));
        }
    }

    #[cold]
    fn probe(&mut self, now: Nanos) {
        self.shared.probe_at = if self.batches_in_flight() > 0 { now + PROBE_PAUSE_NS } else { Nanos::NEVER };
        if let Some(usual_wait_ns) = self.shared.usual_wait_ns {
            self.sessions.iter_mut().for_each(|session| session.probe(now, usual_wait_ns, &mut self.shared));
        }
    }

    /// The time limit of a batch. The search for the cluster has none, and a workload has its own for users.
    fn timeout_ns(&self) -> Option<u64> {
        let is_loading = matches!(self.shared.stage, Stage::Loading { .. }) && self.workload.is_none();
        self.shared.timeout.filter(|_| is_loading).map(|timeout| timeout.as_nanos() as u64)
    }

    /// The number of further commands that may be in flight.
    fn room(&self) -> usize {
        let limit = match &self.shared.stage {
            Stage::Loading { pace: Pace::Closed { outstanding }, .. } => *outstanding,
            _ => self.shared.options.in_flight_limit,
        };
        if self.is_far_ahead(self.next) { 0 } else { limit.saturating_sub(self.shared.in_flight + self.due.len()) }
    }

    /// Returns whether the group has as many batches in flight as allowed.
    fn is_far_ahead(&self, session: usize) -> bool {
        self.sessions[session].next_sequence().is_none()
    }

    /// Sends an empty batch to every group that was not asked yet.
    fn search(&mut self, now: Nanos) {
        for session in 0..self.sessions.len() {
            if self.sessions[session].is_to_search() {
                self.send_batch(now, session, 0);
            }
        }
    }

    fn load(&mut self, now: Nanos) {
        if let Some(workload) = &mut self.workload {
            return workload.load(now, &mut self.sessions, &mut self.shared);
        }
        let Stage::Loading { pace, window, .. } = &mut self.shared.stage else { return };
        match pace {
            Pace::Closed { .. } if now < window.until => {
                self.continue_planned(now);
                self.send_freed(now);
            }
            Pace::Closed { .. } => self.send_batches(now),
            Pace::Open(_) => self.send_due(now),
        }
    }
}

/// Records the commands that were due in the window and never sent, as given up. There may be too many to record one by one,
/// so commands with equal waits in the histogram are recorded together.
fn give_up_unsent(recorder: &mut Recorder, mut arrivals: Arrivals, window: Window, now: Nanos) {
    let last = now.min(Nanos(window.until.0 - 1));
    arrivals.skip_due(last.min(Nanos(window.from.0.saturating_sub(1))));
    let waits = histogram();
    while arrivals.next() <= last {
        let intended = arrivals.next();
        let shortest = waits.lowest_equivalent(now.saturating_since(intended));
        let commands = arrivals.skip_due(last.min(Nanos(now.0 - shortest)));
        recorder.gave_up_undrawn(now, intended, commands);
    }
}
