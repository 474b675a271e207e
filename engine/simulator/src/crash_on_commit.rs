//! Fault in which a node crashes while it overwrites slots that it is still syncing. The old slots may be durable then and
//! the new ones not, although a leader counts on them.
//!
//! By chance alone, a slow sync, two elections and a crash would hardly ever coincide like this.

use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::{NodeId, Slot};

use super::checked_protocol::CheckedProtocol;
use super::replica::Replica;
use super::world::World;

/// A planned crash of a node, as soon as a leader has committed `slot`. Dropped if the node crashes earlier.
#[derive(Clone, Copy, Debug)]
pub(super) struct CrashOnCommit {
    node: NodeId,
    incarnation: u32,
    slot: Slot,
}

impl<P: CheckedProtocol> World<P> {
    fn draws_overwrite(&mut self) -> bool {
        let in_four = u64::from(self.scenario.strengths[SimFault::Overwrite]);
        self.faults_enabled && in_four > 0 && self.prng.below(4) < in_four
    }

    /// Stalls the disk of a new leader and isolates it, so that its log is not yet durable when the next leader overwrites
    /// it.
    pub(super) fn stall_leader(&mut self, id: NodeId) {
        if self.draws_overwrite() {
            let nanos = self.a_long_while();
            self.replicas[id.0 as usize].disk.stall(self.now, nanos);
            self.mute(id);
        }
    }

    /// Handles a node that has removed slots from its log before they were durable. Delays their replacements even longer,
    /// and leaves the leader no other node to complete its majority.
    pub(super) fn on_overwrite(&mut self, id: NodeId) {
        if !self.draws_overwrite() {
            return;
        }
        let nanos = self.a_long_while();
        let replica = &mut self.replicas[id.0 as usize];
        replica.disk.stall(self.now, nanos);
        let incarnation = replica.incarnation;
        if let Some(slot) = self.leave_with_majority(id) {
            self.crash_on_commit = Some(CrashOnCommit { node: id, incarnation, slot });
            self.join_after(2 * nanos);
            self.injected(SimFault::Overwrite, id, id);
        }
    }

    /// Returns a random duration of two to six election timeouts.
    fn a_long_while(&mut self) -> u64 {
        let timeout = self.scenario.cluster.election_timeout_ns;
        2 * timeout + self.prng.below(4 * timeout)
    }

    /// Leaves the latest leader with `id` and no more than a majority, by cutting off the nodes with the shortest logs.
    /// Returns the first slot that all of those lack. Clients stay with the leader.
    fn leave_with_majority(&mut self, id: NodeId) -> Option<Slot> {
        let leaders = self.replicas.iter().filter(|replica| Replica::leads(replica));
        let leader = leaders.max_by_key(|replica| replica.term).map(Replica::id)?;
        let last = |replica: &Replica<P>| replica.view().map_or(Slot::ZERO, |view| view.last);
        let others = self.replicas.iter().filter(|replica| replica.id() != id && replica.id() != leader);
        let mut others: Vec<_> = others.map(|replica| (last(replica), replica.id())).collect();
        others.sort_unstable();
        others.truncate((self.replicas.len() - 1) / 2);
        let longest = others.last().map_or(Slot::ZERO, |&(last, _)| last);
        self.cut_apart(others.iter().fold(0, |side, (_, other)| side | 1 << other.0), None);
        Some(longest + 1)
    }

    /// Handles a turn of a leader. If it has committed the slot of the planned crash, the node crashes and the leader is
    /// isolated, so the others must elect a leader that has every committed slot.
    pub(super) fn on_leading(&mut self, leader: NodeId, committed: Slot) {
        let due = self.crash_on_commit.take_if(|crash| committed >= crash.slot && leader != crash.node);
        let Some(CrashOnCommit { node, incarnation, .. }) = due else { return };
        let replica = &self.replicas[node.0 as usize];
        if !self.faults_enabled || !replica.is_up() || replica.incarnation != incarnation {
            return;
        }
        let down_for = self.a_moment();
        self.crash_for(node, down_for, SimFault::Overwrite);
        self.network.join_all();
        self.mute(leader);
    }

    /// Cuts the links from `id` to the other nodes for some time.
    fn mute(&mut self, id: NodeId) {
        let others = (0..self.replicas.len() as u32).map(NodeId).filter(|&other| other != id);
        others.for_each(|other| self.network.cut(id, other));
        let nanos = self.a_long_while();
        self.join_after(nanos);
    }
}
