//! A replica of any protocol, as its thread drives it.

use bytes::BytesMut;
use quorumbench_config::installed::Installed;
use quorumbench_config::spec::Point;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::measure::{Staleness, Window, histogram};
use quorumbench_node::replica::machine::Machine;
use quorumbench_node::replica::node::{Counts, Leading, MemoryLog, Node, NodeStats, TurnWork};
use quorumbench_node::replica::reconfiguration::{Reconfiguration, WantedVoters};
use quorumbench_node::replica::rollback::{Rollback, UncommittedTail};
use quorumbench_node::replica::store::{Coordination, Store};
use quorumbench_protocols::crdt::Stamp;
use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::{Config, Frame, LogSize, Lsn, Nanos, NodeId, Payload, PeerSet, Protocol, Record, Transmit};

use super::footprint::Footprint;
use crate::check::witness::ReplicaTrace;
use crate::cluster::reports::orders::{AppliedSlots, ReplicaStatus};

/// Returns a family's part in a replica of a store, from the replica's settings and seed.
pub(crate) type NewCoordination =
    fn(&Point, &Config, u64) -> Option<Box<dyn quorumbench_node::replica::store::Coordination>>;
pub(crate) static COORDINATIONS: Installed<NewCoordination> = Installed::empty();

/// A [`Node`] of any protocol, or one for each consensus group. The driver calls it once a turn, so that dynamic dispatch
/// costs about a nanosecond a batch of inputs; inside a turn all calls are static.
pub trait Replica: Send {
    fn inbox(&mut self) -> &mut Vec<Frame>;
    fn turn(&mut self, now: Nanos);
    fn deadline(&self) -> Nanos;
    fn transmits(&mut self) -> &mut Vec<Transmit>;
    fn records(&mut self) -> &mut Vec<Record>;
    fn durable(&mut self, lsn: Lsn);
    fn take_release(&mut self) -> Option<Lsn>;
    fn leader(&self) -> Option<NodeId>;
    fn groups_led(&self) -> u32;
    fn transfer(&mut self, target: NodeId);
    fn stats(&self) -> NodeStats;
    fn last_turn(&self) -> TurnWork;
    fn status(&self) -> ReplicaStatus;
    fn applied_slots(&self) -> AppliedSlots;
    fn count_from(&mut self, applied_slots: &AppliedSlots);
    fn reserve(&mut self, footprint: Footprint);
    /// Applies a batch of a group's first writes, before the first turn.
    fn preload(&mut self, group: u16, head: &BatchHead, body: &Payload);
    fn keep_trace(&mut self);
    fn take_traces(&mut self) -> Vec<ReplicaTrace>;

    /// Transfers leadership of each group that it leads.
    fn hand_over(&mut self, target: NodeId) {
        if self.groups_led() > 0 {
            self.transfer(target);
        }
    }

    /// Notes that its records go to a log on disk, which can take those of many small slots as one.
    fn pack_records(&mut self) {}

    /// Notes that its peers' drivers unpack frames, so that those below this size can travel as one.
    fn pack_frames(&mut self, _threshold: usize) {}

    /// Appends the frames of the last turn that go over control connections.
    fn take_control_frames(&mut self, _transmits: &mut Vec<Transmit>) {}

    /// Measures in `window` the staleness of writes, if the replica merges, and what its notes have. A later call changes only
    /// the window.
    fn measure_during(&mut self, _window: Window) {}

    /// Times the stages of sampled batches in `window`, if the replica has a log.
    fn sample_during(&mut self, _window: Window) {}

    /// Notes that the frames of the last turn have left.
    fn end_turn(&mut self, _: Nanos) {}

    /// Ends the sampling, and returns the measurements of each consensus group.
    fn take_leading(&mut self) -> Vec<Leading> {
        Vec::new()
    }

    /// Adds the increase of its protocol's own counters in the window of the sampling.
    fn add_counts(&self, _: &mut Counts) {}

    /// Returns the number of followers that it took out of its relay routes since the last call.
    fn take_reroutes(&mut self) -> u64 {
        0
    }

    /// Ends the measurement of staleness.
    fn take_staleness(&mut self) -> Option<Staleness> {
        None
    }

    /// Counts the writes that a replica which merges has, by the replica that accepted them.
    fn writes(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Ends the measurements that only the protocol's family reads, and returns them.
    fn take_notes(&mut self) -> Vec<u8> {
        Vec::new()
    }

    /// Takes the news that the connection to a node has opened (`up`) or closed. Take a turn next.
    fn connection(&mut self, _: Nanos, _peer: NodeId, _up: bool) {}

    /// Works towards these voters, where members can change.
    fn approach(&mut self, _: WantedVoters) {}

    /// Notes a split, after which this replica reaches only those of its `side`.
    fn begin_split(&mut self, _: Nanos, _side: PeerSet) {}

    /// Tracks the commands that the end of a split may roll back.
    fn end_split(&mut self, now: Nanos);

    /// Returns the place for a copy of each consensus group's records; none for a store.
    fn memory_logs(&mut self) -> Vec<&mut Option<MemoryLog>> {
        Vec::new()
    }
}

impl<P: Protocol + Send, M: Machine> Replica for Node<P, M> {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        &mut self.inbox
    }

    fn turn(&mut self, now: Nanos) {
        Self::turn(self, now);
    }

    fn deadline(&self) -> Nanos {
        Self::deadline(self)
    }

    fn transmits(&mut self) -> &mut Vec<Transmit> {
        Self::transmits(self)
    }

    fn take_control_frames(&mut self, transmits: &mut Vec<Transmit>) {
        Self::take_control_frames(self, transmits);
    }

    fn records(&mut self) -> &mut Vec<Record> {
        Self::records(self)
    }

    fn pack_records(&mut self) {
        Self::pack_records(self);
    }

    fn pack_frames(&mut self, threshold: usize) {
        Self::pack_frames(self, threshold);
    }

    fn durable(&mut self, lsn: Lsn) {
        Self::durable(self, lsn);
    }

    fn take_release(&mut self) -> Option<Lsn> {
        Self::take_release(self)
    }

    fn leader(&self) -> Option<NodeId> {
        self.protocol().leader()
    }

    fn groups_led(&self) -> u32 {
        self.leads().into()
    }

    fn transfer(&mut self, target: NodeId) {
        Self::transfer(self, target);
    }

    fn stats(&self) -> NodeStats {
        Self::stats(self)
    }

    fn last_turn(&self) -> TurnWork {
        Self::last_turn(self)
    }

    fn status(&self) -> ReplicaStatus {
        let durable = self.durable_position();
        ReplicaStatus {
            delivered: durable.slot.0,
            unsynced_commands: self.stats().commands - durable.commands,
            kept: self.protocol().kept(),
            rollback: self.tail.counts,
            reconfiguration: self.reconfiguration,
            groups_led: Replica::groups_led(self),
            received_bytes: 0,
        }
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool) {
        Self::connection(self, now, peer, up);
    }

    fn approach(&mut self, wanted: WantedVoters) {
        self.reconfiguration = Reconfiguration::Wanted(wanted);
    }

    fn memory_logs(&mut self) -> Vec<&mut Option<MemoryLog>> {
        vec![&mut self.memory_log]
    }

    fn end_split(&mut self, _: Nanos) {
        self.tail = UncommittedTail::new(&self.protocol().uncommitted());
    }

    fn applied_slots(&self) -> AppliedSlots {
        [self.delivered()].into_iter().collect()
    }

    fn count_from(&mut self, applied_slots: &AppliedSlots) {
        Self::count_from(self, applied_slots.at(0));
    }

    fn reserve(&mut self, footprint: Footprint) {
        Self::reserve(self, footprint.keys, footprint.entry_bytes);
    }

    fn preload(&mut self, _: u16, head: &BatchHead, body: &Payload) {
        self.machine_mut().apply(head, Commands::new(head, body), &mut BytesMut::new());
    }

    fn keep_trace(&mut self) {
        Self::keep_trace(self);
    }

    fn take_traces(&mut self) -> Vec<ReplicaTrace> {
        Vec::from_iter(Self::take_trace(self))
    }

    fn measure_during(&mut self, window: Window) {
        self.protocol_mut().count_during(window.from..window.until);
    }

    fn sample_during(&mut self, window: Window) {
        Self::sample_during(self, window.from..window.until, 1);
    }

    fn end_turn(&mut self, now: Nanos) {
        Self::end_turn(self, now);
    }

    fn take_leading(&mut self) -> Vec<Leading> {
        vec![Self::take_leading(self)]
    }

    fn take_reroutes(&mut self) -> u64 {
        self.relaying.as_mut().map_or(0, |relaying| relaying.take_reroutes())
    }

    fn add_counts(&self, counts: &mut Counts) {
        Self::add_counts(self, counts);
    }

    fn take_notes(&mut self) -> Vec<u8> {
        self.protocol().notes()
    }
}

/// A [`Store`] whose staleness is measured. It has no log, no leader and no order to trace.
pub(crate) struct MeasuredStore {
    store: Store,
    coordination: Option<Box<dyn Coordination>>,
    id: NodeId,
    peers: u64,
    measurement: Option<(Window, Staleness)>,
    /// Writes since the start, by the replica that accepted them.
    writes: Vec<u64>,
    /// Always empty.
    records: Vec<Record>,
}

impl MeasuredStore {
    pub(crate) fn new(point: &Point, config: &Config, propagation: Propagation, seed: u64) -> Self {
        let limit = LogSize { slots: point.cluster.snapshot_slots, bytes: point.cluster.snapshot_bytes };
        let store = Store::new(config, propagation, point.cluster.machine, limit, seed);
        let writes = vec![0; point.replica_nodes()];
        Self {
            store,
            coordination: COORDINATIONS.iter().find_map(|new| new(point, config, seed)),
            id: config.id,
            peers: config.peers().len() as u64,
            measurement: None,
            writes,
            records: Vec::new(),
        }
    }
}

impl Replica for MeasuredStore {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        &mut self.store.inbox
    }

    fn turn(&mut self, now: Nanos) {
        self.store.turn(now, self.coordination.as_deref_mut());
        for merge in self.store.merges() {
            if let Some(writes) = self.writes.get_mut(merge.origin.0 as usize) {
                *writes += u64::from(merge.writes);
            }
        }
        let Some((window, staleness)) = &mut self.measurement else { return };
        for merge in self.store.merges().iter().filter(|merge| window.contains(merge.accepted_at)) {
            if merge.origin == self.id {
                staleness.expected += self.peers * u64::from(merge.writes);
            } else {
                staleness.times.saturating_record_n(now.saturating_since(merge.accepted_at), merge.writes.into());
            }
        }
    }

    fn deadline(&self) -> Nanos {
        self.store.exchange().deadline()
    }

    fn transmits(&mut self) -> &mut Vec<Transmit> {
        self.store.transmits()
    }

    fn records(&mut self) -> &mut Vec<Record> {
        &mut self.records
    }

    fn durable(&mut self, _: Lsn) {}

    fn take_release(&mut self) -> Option<Lsn> {
        None
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.id)
    }

    fn groups_led(&self) -> u32 {
        1
    }

    fn transfer(&mut self, _: NodeId) {}

    fn stats(&self) -> NodeStats {
        self.store.stats()
    }

    fn last_turn(&self) -> TurnWork {
        self.store.contents.work
    }

    fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            delivered: self.store.exchange().merged(),
            kept: self.store.exchange().kept(),
            rollback: Rollback { uncommitted: 0, rolled_back: self.store.dropped_writes() },
            ..ReplicaStatus::default()
        }
    }

    fn applied_slots(&self) -> AppliedSlots {
        AppliedSlots::default()
    }

    fn count_from(&mut self, _: &AppliedSlots) {}

    fn begin_split(&mut self, now: Nanos, side: PeerSet) {
        self.store.begin_split(now, side);
    }

    fn end_split(&mut self, now: Nanos) {
        self.store.end_split(now);
    }

    fn reserve(&mut self, footprint: Footprint) {
        if let Some(registers) = &mut self.store.contents.registers {
            registers.reserve(footprint.keys, footprint.entry_bytes);
        }
    }

    fn preload(&mut self, _: u16, head: &BatchHead, body: &Payload) {
        if let Some(registers) = &mut self.store.contents.registers {
            registers.apply(Some(Stamp { time: 0, node: NodeId(0) }), head, body, &mut BytesMut::new());
        }
    }

    fn keep_trace(&mut self) {}

    fn take_traces(&mut self) -> Vec<ReplicaTrace> {
        Vec::new()
    }

    fn measure_during(&mut self, window: Window) {
        let staleness = self.take_staleness().unwrap_or_else(|| Staleness { times: histogram(), expected: 0 });
        self.measurement = Some((window, staleness));
        self.coordination.iter_mut().for_each(|coordination| coordination.measure(window.from..window.until));
    }

    fn take_staleness(&mut self) -> Option<Staleness> {
        self.measurement.take().map(|(_, staleness)| staleness)
    }

    fn writes(&self) -> Vec<u64> {
        let mut writes = self.writes.clone();
        // A write that was never answered cannot be lost.
        writes[self.id.0 as usize] -=
            self.coordination.as_ref().map_or(0, |coordination| coordination.unanswered_writes());
        writes
    }

    fn take_notes(&mut self) -> Vec<u8> {
        self.coordination.as_mut().map_or_else(Vec::new, |coordination| coordination.take_notes())
    }
}
