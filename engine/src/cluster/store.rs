//! A replica that merges, as its thread drives it.

use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::{Config, Frame, LogSize, Lsn, Nanos, NodeId, Record, Transmit};

use super::orders::{AppliedSlots, ReplicaStatus};
use super::replica::Replica;
use crate::check::witness::ReplicaTrace;
use crate::measure::{Staleness, Window, histogram};
use crate::replica::node::NodeStats;
use crate::replica::store::Store;
use crate::spec::Point;

/// A [`Store`] whose staleness is measured. It has no log, no leader and no order to trace.
pub(super) struct MeasuredStore {
    store: Store,
    id: NodeId,
    peers: u64,
    measurement: Option<(Window, Staleness)>,
    /// Always empty.
    records: Vec<Record>,
}

impl MeasuredStore {
    pub(super) fn new(point: &Point, config: &Config, propagation: Propagation, seed: u64) -> Self {
        let limit = LogSize { slots: point.cluster.snapshot_slots, bytes: point.cluster.snapshot_bytes };
        let store = Store::new(config, propagation, point.cluster.machine, limit, seed);
        Self { store, id: config.id, peers: config.peers().len() as u64, measurement: None, records: Vec::new() }
    }
}

impl Replica for MeasuredStore {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        &mut self.store.inbox
    }

    fn turn(&mut self, now: Nanos) {
        self.store.turn(now);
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

    fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            delivered: self.store.exchange().merged(),
            kept: self.store.exchange().kept(),
            ..ReplicaStatus::default()
        }
    }

    fn applied_slots(&self) -> AppliedSlots {
        AppliedSlots::default()
    }

    fn count_from(&mut self, _: &AppliedSlots) {}

    fn keep_trace(&mut self) {}

    fn take_traces(&mut self) -> Vec<ReplicaTrace> {
        Vec::new()
    }

    fn measure_staleness(&mut self, window: Window) {
        self.measurement = Some((window, Staleness { times: histogram(), expected: 0 }));
    }

    fn take_staleness(&mut self) -> Option<Staleness> {
        self.measurement.take().map(|(_, staleness)| staleness)
    }
}
