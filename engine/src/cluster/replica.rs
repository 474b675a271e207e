//! A replica of any protocol, as its thread drives it.

use quorumbench_protocols::{Frame, Lsn, Nanos, NodeId, Protocol, Record, Transmit};

use super::membership::WantedVoters;
use super::orders::{AppliedSlots, ReplicaStatus};
use crate::check::witness::ReplicaTrace;
use crate::measure::{Staleness, Window};
use crate::replica::machine::Machine;
use crate::replica::node::{Node, NodeStats};
use crate::replica::rollback::UncommittedTail;

/// A [`Node`] of any protocol, or one for each consensus group. The driver calls it once a turn, so that dynamic dispatch
/// costs about a nanosecond a batch of inputs; inside a turn all calls are static.
pub(super) trait Replica: Send {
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
    fn status(&self) -> ReplicaStatus;
    fn applied_slots(&self) -> AppliedSlots;
    fn count_from(&mut self, applied_slots: &AppliedSlots);
    fn keep_trace(&mut self);
    fn take_traces(&mut self) -> Vec<ReplicaTrace>;

    /// Starts to measure the staleness of writes in `window`, if the replica merges.
    fn measure_staleness(&mut self, _window: Window) {}

    /// Ends that measurement.
    fn take_staleness(&mut self) -> Option<Staleness> {
        None
    }

    /// Asks for the next step towards these voters, where members can change.
    fn approach(&mut self, _: WantedVoters) {}

    /// Follows the commands that are uncommitted now, where there is a log.
    fn follow_uncommitted(&mut self) {}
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

    fn records(&mut self) -> &mut Vec<Record> {
        Self::records(self)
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

    fn status(&self) -> ReplicaStatus {
        ReplicaStatus {
            delivered: self.delivered().0,
            kept: self.protocol().kept(),
            rollback: self.tail.counts,
            voters: self.protocol().committed_members().map(|(voters, _)| voters),
        }
    }

    fn approach(&mut self, wanted: WantedVoters) {
        if let Some(leader) = self.protocol().leader()
            && let Some((voters, learners)) = self.protocol().committed_members()
            && let Some(change) = wanted.next_change(leader, voters, learners)
        {
            self.reconfigure(change);
        }
    }

    fn follow_uncommitted(&mut self) {
        self.tail = UncommittedTail::new(&self.protocol().uncommitted());
    }

    fn applied_slots(&self) -> AppliedSlots {
        [self.delivered()].into_iter().collect()
    }

    fn count_from(&mut self, applied_slots: &AppliedSlots) {
        Self::count_from(self, applied_slots.at(0));
    }

    fn keep_trace(&mut self) {
        Self::keep_trace(self);
    }

    fn take_traces(&mut self) -> Vec<ReplicaTrace> {
        Vec::from_iter(Self::take_trace(self))
    }
}
