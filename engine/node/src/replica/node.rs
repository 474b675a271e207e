//! A replica: its protocol, its state machine, and one turn of its loop.
//!
//! [`Node::turn`] is the same in the real driver and in the simulator: time and frames are passed in, frames are handed out,
//! and there are no sockets, threads or clocks here.

use std::collections::BTreeMap;

use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{
    Change, Frame, Input, Lsn, Nanos, NodeId, Outbox, Protocol, Record, Refusal, Slot, Transmit,
};

use super::reconfiguration::Reconfiguration;
use crate::load::packing;
use crate::load::probe::LeaderProbe;
use crate::relays::Relaying;
use crate::replica::machine::Machine;
use crate::replica::rollback::UncommittedTail;
use crate::replica::session::Sessions;

mod admission;
mod answers;
mod backlog;
mod batching;
mod blocking;
mod budget;
mod byte_window;
mod control;
mod control_frames;
mod counters;
mod durability;
mod forwarding;
mod intake;
mod members;
mod memory_log;
mod probes;
mod reads;
mod sampling;
mod service;
mod shedding;
mod snapshots;
mod stages;
mod stats;
mod streak;
mod sync_waits;
mod trace;
mod work;

pub use batching::LeaderBatching;
pub use blocking::BlockingSyncs;
pub use budget::TurnBudget;
pub use byte_window::ByteWindow;
pub use control::{Control, is_heartbeat};
pub use counters::Counts;
use counters::OwnCounters;
use durability::DurableProgress;
pub(crate) use durability::LogPosition;
pub use durability::StorageMode;
use forwarding::Forwarding;
pub use memory_log::MemoryLog;
use reads::ReadQueue;
use service::{Applier, Service};
pub use shedding::Shedding;
pub use snapshots::{SNAPSHOT_GROWTH, SnapshotPolicy};
use stages::StageTimer;
pub use stages::{LeaderTimes, Leading};
pub use stats::NodeStats;
use streak::Streak;
pub use sync_waits::SyncWait;
pub use work::TurnWork;

/// A replica. Fill [`inbox`](Self::inbox), call [`turn`](Self::turn), send
/// [`transmits`](Self::transmits); come back at [`deadline`](Self::deadline) at the latest.
#[derive(Debug)]
pub struct Node<P, M> {
    /// Frames received since the last turn, which empties the list.
    pub inbox: Vec<Frame>,
    id: NodeId,
    /// The consensus group. Frames of other groups are refused; each frame sent carries its number.
    group: u16,
    protocol: P,
    service: Service<M>,
    outbox: Outbox,
    reads: ReadQueue,
    /// `None` if followers redirect clients.
    forwarding: Option<Forwarding>,
    /// `None` if a leader sends directly to all followers.
    pub relaying: Option<Box<Relaying>>,
    /// `None` if a leader takes every batch.
    pub shedding: Option<Box<Shedding>>,
    /// `None` if each batch gets a slot of its own.
    pub batching: Option<Box<LeaderBatching>>,
    /// `None` if the replica goes on during a sync.
    pub blocking: Option<Box<BlockingSyncs>>,
    /// `None` if all frames take the main connections.
    pub control: Option<Box<Control>>,
    /// `None` if the window is limited only by its slots.
    pub byte_window: Option<Box<ByteWindow>>,
    /// The time by which the clock of the protocol and the relays is behind, because it stops during such syncs.
    clock_lag_ns: u64,
    /// The node that an operator wants as the leader.
    transfer_to: Option<NodeId>,
    /// The membership change that an operator wants.
    change: Option<Change>,
    pub reconfiguration: Reconfiguration,
    /// The last question of each client that looks for a leader.
    probes: BTreeMap<NodeId, LeaderProbe>,
    /// A copy of the records, if the node is to restart from its memory.
    pub memory_log: Option<MemoryLog>,
    storage: StorageMode,
    /// The last record reported durable since the last turn.
    durable: Option<Lsn>,
    progress: DurableProgress,
    snapshots: SnapshotPolicy,
    /// Thresholds that grow with the state.
    min_snapshots: SnapshotPolicy,
    /// Set when a snapshot was requested.
    wants_snapshot: bool,
    /// The time from the start of a turn to the next step of a snapshot or a backlog, unless input comes sooner.
    pub step_pause_ns: u64,
    /// The commands that a turn applies before its frames and records leave. The next turn applies the rest, while peers and the
    /// disk work too.
    pub max_commands_before_output: Option<u64>,
    /// The slots that a turn submits at most, because sending them takes time.
    pub max_submitted: usize,
    /// The last turn that has reached this limit.
    limited_turn: Option<u64>,
    stats: NodeStats,
    /// The time of the last turn, and the [commands handled](Self::handled) before it.
    turn_start: (Nanos, u64),
    pub tail: UncommittedTail,
    timer: StageTimer,
    counters: OwnCounters,
}

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Creates a replica around a new or recovered protocol.
    pub fn new(id: NodeId, protocol: P, storage: StorageMode) -> Self {
        Self {
            inbox: Vec::new(),
            id,
            group: 0,
            protocol,
            service: Service::default(),
            outbox: Outbox::default(),
            reads: ReadQueue::default(),
            forwarding: None,
            relaying: None,
            shedding: None,
            batching: None,
            blocking: None,
            control: None,
            byte_window: None,
            clock_lag_ns: 0,
            transfer_to: None,
            change: None,
            reconfiguration: Reconfiguration::None,
            probes: BTreeMap::new(),
            memory_log: None,
            storage,
            durable: None,
            progress: DurableProgress::default(),
            snapshots: SnapshotPolicy::NEVER,
            min_snapshots: SnapshotPolicy::NEVER,
            wants_snapshot: false,
            step_pause_ns: 0,
            max_commands_before_output: None,
            max_submitted: usize::MAX,
            limited_turn: None,
            stats: NodeStats::default(),
            turn_start: (Nanos::ZERO, 0),
            tail: UncommittedTail::default(),
            timer: StageTimer::default(),
            counters: OwnCounters::default(),
        }
    }

    /// Sets the consensus group, which must match the protocol's. Call it before anything else.
    #[must_use]
    pub fn in_group(self, group: u16) -> Self {
        Self { group, ..self }
    }

    /// Sets the snapshot policy.
    #[must_use]
    pub fn with_snapshots(self, snapshots: SnapshotPolicy) -> Self {
        Self { snapshots, ..self }
    }

    /// Sets whether a follower forwards batches to its leader instead of redirecting their clients. All replicas of a
    /// cluster need the same setting.
    #[must_use]
    pub fn with_forwarding(self, forwards: bool) -> Self {
        Self { forwarding: forwards.then(|| Forwarding::new(self.id)), ..self }
    }

    /// Plants a bug.
    #[must_use]
    pub fn with_mutant(mut self, mutant: Switch) -> Self {
        self.service.mutant = mutant;
        self
    }

    /// Limits the time of each turn for applying slots, and for serving reads.
    pub fn limit_turns(&mut self, slots: TurnBudget, reads: TurnBudget) {
        self.service.budget = Some(Box::new(slots));
        self.reads.budget = Some(Box::new(reads));
    }

    /// Lets the records of many small slots pass as one. Only a [`Wal`](super::wal::Wal) can take such records.
    pub fn pack_records(&mut self) {
        self.outbox.pack_records = Some(super::wal::records::pack);
    }

    /// Lets the frames of many slots below this size travel as one. The driver of each peer must [unpack](packing::Unpacker) them.
    pub fn pack_frames(&mut self, threshold: usize) {
        self.outbox.pack_frames = Some((packing::pack_slots, threshold));
    }

    /// Leaves slots up to `slot` out of the counters: they were counted before a restart.
    pub fn count_from(&mut self, slot: Slot) {
        self.service.counted = slot;
    }

    /// Processes all input, flushes the protocol, applies what it delivers, and answers clients.
    pub fn turn(&mut self, now: Nanos) {
        self.counters.before_turn(now, &self.protocol);
        let led_by = self.protocol.leader();
        self.stats.turns += 1;
        self.turn_start = (now, self.handled());
        let applied_before = self.applied_position();
        if let Some(budget) = &mut self.service.budget {
            budget.set_role(led_by.is_some_and(|leader| leader != self.id));
            budget.begin_turn();
        }
        let reads_records = self.service.tracer.is_on() || self.memory_log.is_some();
        self.outbox.merges_records = self.storage == StorageMode::Immediate && !reads_records;
        let is_blocked = self.blocking.is_some() && self.is_blocked(now);
        let protocol_now = self.protocol_time(now);
        if let Some(relaying) = &mut self.relaying {
            relaying.receive(protocol_now, &mut self.inbox, &mut self.outbox);
        }
        if let Some(control) = &mut self.control {
            control.hear(&self.inbox);
        }
        self.step_inbox(protocol_now);
        if is_blocked && let Some(blocking) = &mut self.blocking {
            blocking.hold(&mut self.outbox);
            if self.service.backlog.is_some() {
                self.applier(now).1.work_off_backlog();
            }
            return self.count_leader_change(led_by);
        }
        if let Some(lsn) = self.durable.take() {
            self.service.tracer.on_durable(lsn);
            self.timer.syncs.on_durable(now, lsn);
            self.step(now, Input::Durable(lsn));
        }
        if let Some(target) = self.transfer_to.take() {
            self.step(now, Input::Transfer(target));
        }
        if let Some(change) = self.change.take() {
            self.outbox.refused.clear();
            self.step(now, Input::Reconfigure(change));
        }
        if protocol_now >= self.protocol.deadline() {
            self.step(now, Input::Timeout);
            if let Some(control) = &mut self.control {
                control.check(protocol_now, self.protocol.leadership());
            }
        }
        self.ask_reads(now);
        if self.has_steps() {
            self.take_steps(now);
        }
        // The loop repeats only if the flush made room for a waiting batch, or wrote a record: without a disk, records are
        // durable as soon as they are written.
        loop {
            self.admit(now);
            self.make_durable(now);
            self.protocol.begin_flush(protocol_now, &mut self.outbox);
            self.deliver(now);
            self.snapshot(now);
            if let Reconfiguration::Wanted(wanted) = self.reconfiguration
                && self.approach(now, wanted, led_by == Some(self.id))
            {
                continue;
            }
            self.update_byte_window();
            let admissible = !self.service.waiting.is_empty() && self.has_room() && self.lingers_until() <= Some(now);
            let settled = self.outbox.records.is_empty() || self.storage == StorageMode::Deferred;
            if settled && (!admissible || self.is_turn_full()) {
                break;
            }
        }
        self.trace_records();
        if let Some(last) = self.outbox.records.last() {
            self.progress.on_written(last.lsn, applied_before);
            if self.timer.window.contains(&now) {
                self.timer.syncs.on_written(now, &self.outbox.records);
            }
            if let Some(blocking) = &mut self.blocking {
                blocking.block(now, last.lsn);
            }
        }
        if let Some(log) = &mut self.memory_log {
            log.write(&self.outbox.records);
            log.release(self.outbox.release.unwrap_or_default());
        }
        self.stats.count_messages(&self.outbox.transmits);
        if let Some(relaying) = &mut self.relaying {
            relaying.send(protocol_now, self.protocol.leader(), &mut self.outbox);
        }
        self.time_stages(now);
        self.redirect_waiting();
        self.answer();
        if !self.probes.is_empty() && self.leads() {
            self.claim();
        }
        if let Some(forwarding) = &mut self.forwarding {
            forwarding.route_answers(self.protocol.leader() == Some(self.id), &mut self.outbox.transmits);
        }
        self.answer_reads();
        self.collect_control_frames();
        self.stats.rounds = self.protocol.rounds();
        self.count_leader_change(led_by);
    }

    /// Tells the protocol that the connection to a node has opened (`up`) or closed. Take a turn next.
    pub fn connection(&mut self, now: Nanos, peer: NodeId, up: bool) {
        if let Some(relaying) = &mut self.relaying {
            relaying.connection(peer, up);
        }
        self.clock_lag_ns = self.blocking.as_ref().map_or(0, |blocking| blocking.clock_lag_ns(now));
        self.protocol.connection(self.protocol_time(now), peer, up, &mut self.outbox);
    }

    /// The latest time for the next turn if nothing arrives.
    pub fn deadline(&self) -> Nanos {
        if let Some(deadline) = self.blocking.as_ref().and_then(|blocking| blocking.deadline(self.durable)) {
            return if self.service.backlog.is_some() { deadline.min(self.turn_start.0) } else { deadline };
        }
        let mut deadline = self.protocol.deadline();
        if let Some(relaying) = &self.relaying {
            deadline = deadline.min(relaying.deadline());
        }
        let deadline = deadline.later(self.clock_lag_ns).min(self.lingers_until().unwrap_or(Nanos::NEVER));
        if !self.has_steps() && !self.reads.waits_for_cpu() && !self.is_turn_full() {
            return deadline;
        }
        // Clients wait for the backlog of a leader.
        let pause_ns = if self.service.backlog.is_some() && self.leads() { 0 } else { self.step_pause_ns };
        deadline.min(self.turn_start.0 + pause_ns)
    }

    /// Frames to send after the last turn. The transport empties the list.
    pub fn transmits(&mut self) -> &mut Vec<Transmit> {
        &mut self.outbox.transmits
    }

    /// Records to make durable after the last turn, in order. With [`StorageMode::Deferred`] the driver takes them after each
    /// turn; otherwise the list is always empty.
    pub fn records(&mut self) -> &mut Vec<Record> {
        &mut self.outbox.records
    }

    /// Takes the position that the log may now begin at, if it has changed: earlier records are no longer needed.
    pub fn take_release(&mut self) -> Option<Lsn> {
        // Without a disk there is no log to truncate.
        self.outbox.release.take().filter(|_| self.storage == StorageMode::Deferred)
    }

    /// Reports all records up to and including `lsn` as durable; the protocol learns of it in the next turn.
    pub fn durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(Some(lsn));
        self.progress.on_durable(lsn);
        if let Some(log) = &mut self.memory_log {
            log.on_durable(lsn);
        }
    }

    /// Asks the protocol to hand leadership to `target` in the next turn.
    pub fn transfer(&mut self, target: NodeId) {
        self.transfer_to = Some(target);
    }

    /// Asks the protocol to change the membership in the next turn.
    pub fn reconfigure(&mut self, change: Change) {
        self.change = Some(change);
    }

    /// The reason why the last membership change was refused, if it was.
    pub fn refused(&self) -> Option<&Refusal> {
        self.outbox.refused.first()
    }

    /// Requests a snapshot in the next turn, whatever the policy says. Does nothing if no slot was delivered since the last
    /// one.
    pub fn want_snapshot(&mut self) {
        self.wants_snapshot = self.service.since.slots > 0;
    }

    /// Returns whether this node believes that it is the leader.
    pub fn leads(&self) -> bool {
        self.protocol.leader() == Some(self.id)
    }

    /// The counters so far.
    pub fn stats(&self) -> NodeStats {
        self.stats
    }

    /// The last slot delivered.
    pub fn delivered(&self) -> Slot {
        self.service.delivered
    }

    /// The position up to which the log is applied, and durable on this node.
    pub fn durable_position(&self) -> LogPosition {
        self.progress.of(self.applied_position())
    }

    /// The protocol, for inspection.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// The state machine, for inspection.
    pub fn machine(&self) -> &M {
        &self.service.machine
    }

    /// The protocol, for a wrapper that records its input and output.
    pub fn protocol_mut(&mut self) -> &mut P {
        &mut self.protocol
    }

    /// The state machine, to prepare it, or for a wrapper that records its input.
    pub fn machine_mut(&mut self) -> &mut M {
        &mut self.service.machine
    }

    /// Drops all client sessions: a planted bug, triggered where a clock is available.
    pub fn forget_sessions(&mut self) {
        self.service.sessions = Sessions::default();
    }

    pub fn last_turn(&self) -> TurnWork {
        let (began, handled) = self.turn_start;
        let has_snapshot = self.service.last_snapshot_turn == self.stats.turns;
        TurnWork { began, commands: self.handled().saturating_sub(handled), has_snapshot }
    }

    /// Returns the number of commands delivered, replayed or read, or paid for in advance.
    fn handled(&self) -> u64 {
        let prepaid: u64 = self.service.budget.iter().chain(&self.reads.budget).map(|budget| budget.prepaid).sum();
        self.stats.commands + self.service.replayed + self.stats.reads + prepaid
    }

    fn applied_position(&self) -> LogPosition {
        LogPosition { slot: self.service.delivered, commands: self.stats.commands }
    }

    /// Returns whether the replica still waits for a sync, and sets the protocol's clock.
    #[inline(never)]
    fn is_blocked(&mut self, now: Nanos) -> bool {
        let Some(blocking) = &mut self.blocking else { return false };
        self.clock_lag_ns = blocking.clock_lag_ns(now);
        !blocking.try_resume(now, self.durable, &mut self.outbox)
    }

    /// Converts the driver's time, in which everything is measured, to the protocol's.
    #[inline(always)]
    fn protocol_time(&self, now: Nanos) -> Nanos {
        Nanos(now.0 - self.clock_lag_ns)
    }

    #[inline(always)]
    fn count_leader_change(&mut self, led_by: Option<NodeId>) {
        if led_by != self.protocol.leader() && self.protocol.leader().is_some() {
            self.stats.leader_changes += 1;
            self.timer.leading.elections += u64::from(self.leads() && self.timer.window.contains(&self.turn_start.0));
        }
    }

    fn step(&mut self, now: Nanos, input: Input<'_>) {
        if self.protocol.step(self.protocol_time(now), input, &mut self.outbox).is_err() {
            self.stats.malformed += 1;
        }
    }

    /// Without a disk, reports all written records as durable at once. They are kept only for a restart, because they
    /// are a second copy of the log.
    fn make_durable(&mut self, now: Nanos) {
        if self.storage == StorageMode::Deferred {
            return;
        }
        while let Some(last) = self.outbox.records.last() {
            let lsn = last.lsn;
            self.trace_records();
            self.service.tracer.on_durable(lsn);
            if let Some(log) = &mut self.memory_log {
                log.write(&self.outbox.records);
                log.on_durable(lsn);
            }
            self.outbox.records.clear();
            self.step(now, Input::Durable(lsn));
        }
    }

    fn deliver(&mut self, now: Nanos) {
        let has_output = !self.outbox.transmits.is_empty() || !self.outbox.records.is_empty();
        // A stale read would be redirected for a slot that waits.
        self.service.has_urgent_output = has_output && self.reads.is_empty();
        self.service.defers_from = match self.max_commands_before_output {
            _ if self.service.may_defer_any() => 0,
            Some(max) if self.service.has_urgent_output => self.stats.commands + max,
            _ => u64::MAX,
        };
        let ((protocol, outbox), mut applier) = self.applier(now);
        protocol.end_flush(outbox, &mut applier);
        applier.end_streak();
    }

    /// Divides the node into the source of deliveries and their receiver.
    #[inline(always)]
    fn applier(&mut self, now: Nanos) -> ((&mut P, &mut Outbox), Applier<'_, M>) {
        let (id, leads) = (self.id, self.leads());
        let Self { protocol, outbox, service, stats, tail, .. } = self;
        (
            (protocol, outbox),
            Applier {
                service,
                stats,
                tail,
                id,
                now,
                leads,
                is_leaderless: P::LEADERLESS,
                streak: Streak::CLOSED,
                max_streak_commands: 0,
                unanswered: 0,
            },
        )
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "a node needs some protocol")]
mod kv_tests;
#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "baselines are the smallest protocols to test with")]
mod tests;
