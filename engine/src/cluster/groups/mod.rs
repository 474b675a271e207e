//! Several consensus groups in one replica: a node for each, with shared connections and one shared log.
//!
//! A turn distributes incoming frames by [`Head::group`](quorumbench_protocols::Head::group), lets each group with work take
//! a turn, and combines their output: one `send` carries the frames of all groups, and one sync makes the records of all
//! groups durable. An idle group costs only a check of its deadline.

use quorumbench_protocols::{Frame, Lsn, Nanos, NodeId, Protocol, Record, Transmit};

use super::orders::ReplicaStatus;
use super::replica::Replica;
use crate::check::witness::ReplicaTrace;
use crate::cluster::orders::AppliedSlots;
use crate::replica::machine::Machine;
use crate::replica::node::{Node, NodeStats};

mod journal;

use journal::Journal;
pub(super) use journal::{Split, split};

/// Nodes of all consensus groups of one replica.
#[derive(Debug)]
pub(super) struct Groups<P, M> {
    inbox: Vec<Frame>,
    transmits: Vec<Transmit>,
    /// The index of each group's node; `None` for a group that is on other replicas.
    indices: Vec<Option<usize>>,
    /// Nodes in the order of their groups.
    nodes: Vec<Node<P, M>>,
    /// Time of each group's next turn; [`DUE`] if it has work.
    deadlines: Vec<Nanos>,
    journal: Journal,
    /// Number of frames for unknown groups.
    malformed: u64,
}

/// Deadline of a group that has new input.
const DUE: Nanos = Nanos::ZERO;

impl<P: Protocol, M: Machine> Groups<P, M> {
    /// Creates groups with empty logs from a node for each.
    pub(super) fn new(nodes: Vec<Node<P, M>>) -> Self {
        let journal = Journal::new(nodes.len(), P::SNAPSHOT_RECORD);
        Self::with_journal(nodes, journal)
    }

    /// Creates groups from nodes rebuilt from the records in `split`.
    pub(super) fn recovered(nodes: Vec<Node<P, M>>, split: &Split) -> Self {
        let journal = Journal::resume(split, P::SNAPSHOT_RECORD);
        Self::with_journal(nodes, journal)
    }

    /// Sets the groups of the nodes, in ascending order. Otherwise they count from 0.
    pub(super) fn numbered(self, groups: &[u16]) -> Self {
        let last = groups.last().copied().unwrap_or_default();
        Self { indices: (0..=last).map(|group| groups.binary_search(&group).ok()).collect(), ..self }
    }

    fn with_journal(nodes: Vec<Node<P, M>>, journal: Journal) -> Self {
        let deadlines = vec![DUE; nodes.len()];
        let indices = (0..nodes.len()).map(Some).collect();
        Self { inbox: Vec::new(), transmits: Vec::new(), indices, nodes, deadlines, journal, malformed: 0 }
    }

    fn hand_out(&mut self) {
        for frame in self.inbox.drain(..) {
            match self.indices.get(usize::from(frame.head.group)).copied().flatten() {
                Some(index) => {
                    self.nodes[index].inbox.push(frame);
                    self.deadlines[index] = DUE;
                }
                None => self.malformed += 1,
            }
        }
    }

    fn sum<T>(&self, of: impl Fn(&Node<P, M>) -> T, zero: T, plus: impl Fn(T, T) -> T) -> T {
        self.nodes.iter().map(of).fold(zero, plus)
    }
}

impl<P: Protocol + Send, M: Machine> Replica for Groups<P, M> {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        &mut self.inbox
    }

    fn turn(&mut self, now: Nanos) {
        self.hand_out();
        let mut behind = None;
        for (group, node) in self.nodes.iter_mut().enumerate() {
            if self.deadlines[group] > now {
                continue;
            }
            node.turn(now);
            self.deadlines[group] = node.deadline();
            self.transmits.append(node.transmits());
            self.journal.write(group, node.records());
            let laggard = node.take_release().and_then(|before| self.journal.release(group, before));
            behind = behind.or(laggard);
        }
        if let Some(group) = behind {
            self.nodes[group].want_snapshot();
            self.deadlines[group] = DUE;
        }
    }

    fn deadline(&self) -> Nanos {
        self.deadlines.iter().copied().min().unwrap_or(Nanos::NEVER)
    }

    fn transmits(&mut self) -> &mut Vec<Transmit> {
        &mut self.transmits
    }

    fn records(&mut self) -> &mut Vec<Record> {
        self.journal.records()
    }

    fn durable(&mut self, lsn: Lsn) {
        let Self { nodes, deadlines, journal, .. } = self;
        journal.durable(lsn, |group, lsn| {
            nodes[group].durable(lsn);
            deadlines[group] = DUE;
        });
    }

    fn take_release(&mut self) -> Option<Lsn> {
        self.journal.take_release()
    }

    /// Returns the leader of the first group.
    fn leader(&self) -> Option<NodeId> {
        Replica::leader(&self.nodes[self.indices[0]?])
    }

    fn groups_led(&self) -> u32 {
        self.sum(Replica::groups_led, 0, |a, b| a + b)
    }

    /// Transfers leadership of the first group.
    fn transfer(&mut self, target: NodeId) {
        self.nodes[0].transfer(target);
        self.deadlines[0] = DUE;
    }

    fn stats(&self) -> NodeStats {
        let sum = self.sum(Node::stats, NodeStats::default(), NodeStats::plus);
        NodeStats { malformed: sum.malformed + self.malformed, ..sum }
    }

    /// Returns the sum over all groups.
    fn status(&self) -> ReplicaStatus {
        self.sum(Replica::status, ReplicaStatus::default(), ReplicaStatus::plus)
    }

    fn applied_slots(&self) -> AppliedSlots {
        self.nodes.iter().map(Node::delivered).collect()
    }

    fn count_from(&mut self, applied_slots: &AppliedSlots) {
        self.nodes.iter_mut().enumerate().for_each(|(group, node)| node.count_from(applied_slots.at(group)));
    }

    fn follow_uncommitted(&mut self) {
        self.nodes.iter_mut().for_each(Replica::follow_uncommitted);
    }

    fn keep_trace(&mut self) {
        self.nodes.iter_mut().for_each(Node::keep_trace);
    }

    fn take_traces(&mut self) -> Vec<ReplicaTrace> {
        self.nodes.iter_mut().filter_map(Node::take_trace).collect()
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "small protocols to test with")]
mod tests;
