//! Recording of a node's log and state machine, to verify a run afterwards.

use std::collections::VecDeque;

use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{Lsn, Payload, Protocol, Slot};

use super::Node;
use crate::load::batch::BatchHead;
use crate::load::bundle;
use crate::replica::machine::Machine;
use crate::replica::trace::{Applied, ReplicaTrace, Skipped, Stored, content};
use crate::replica::wal::records::unpack;

/// A node's trace, if one is kept.
#[derive(Debug, Default)]
pub(super) struct Tracer {
    trace: Option<ReplicaTrace>,
    /// Batches in records that are not durable yet.
    unsynced: VecDeque<(Lsn, Stored)>,
}

impl Tracer {
    #[inline]
    pub(super) fn is_on(&self) -> bool {
        self.trace.is_some()
    }

    #[inline(always)]
    pub(super) fn on_applied(&mut self, slot: Slot, head: &BatchHead, body: &Payload) {
        if let Some(trace) = &mut self.trace {
            Self::add_applied(trace, slot, *head, body);
        }
    }

    /// Notes the batches of consecutive slots, from `first` on.
    #[inline]
    pub(super) fn on_all_applied(&mut self, first: Slot, entries: &[Entry]) {
        let Some(trace) = &mut self.trace else { return };
        for (slot, Entry { body, .. }) in (first.0..).zip(entries) {
            Self::add_applied(trace, Slot(slot), BatchHead::read(body).expect("an applied batch is valid"), body);
        }
    }

    #[inline(never)]
    fn add_applied(trace: &mut ReplicaTrace, slot: Slot, head: BatchHead, body: &Payload) {
        let BatchHead { client, sequence, commands, .. } = head;
        trace.applied.push(Applied { slot: slot.0, sequence, client, commands, content: content(body) });
    }

    pub(super) fn on_restored(&mut self, before: Slot, upto: Slot) {
        if let Some(trace) = &mut self.trace {
            trace.skipped.push(Skipped { after: before.0, upto: upto.0 });
        }
    }

    #[inline(always)]
    pub(super) fn on_durable(&mut self, lsn: Lsn) {
        if !self.unsynced.is_empty() {
            self.add_stored(lsn);
        }
    }

    fn add_stored(&mut self, lsn: Lsn) {
        let durable = self.unsynced.partition_point(|&(written, _)| written <= lsn);
        let batches = self.unsynced.drain(..durable).map(|(_, batch)| batch);
        if let Some(trace) = &mut self.trace {
            trace.stored.extend(batches);
        }
    }
}

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Starts a trace of every batch stored or applied from now on.
    pub fn keep_trace(&mut self) {
        self.service.tracer.trace =
            Some(ReplicaTrace { replica: self.id.0, group: self.group, ..ReplicaTrace::default() });
    }

    /// Takes the trace, if one was kept.
    pub fn take_trace(&mut self) -> Option<ReplicaTrace> {
        self.service.tracer.trace.take()
    }

    /// Adds the batches in newly written records.
    #[inline(always)]
    pub(super) fn trace_records(&mut self) {
        if self.service.tracer.is_on() {
            self.add_records();
        }
    }

    #[inline(never)]
    fn add_records(&mut self) {
        for record in self.outbox.records.iter().filter(|record| Some(record.head.kind) != P::SNAPSHOT_RECORD) {
            unpack(record, |record| {
                for (BatchHead { client, sequence, .. }, _) in bundle::batches(&record.body) {
                    self.service.tracer.unsynced.push_back((record.lsn, Stored { sequence, client }));
                }
            });
        }
    }
}
