//! State shared between a replica's thread and the conductor: orders to the replica; its status, trace and statistics back.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::spec::{FaultKind, Point};
use quorumbench_node::replica::reconfiguration::{Reconfiguration, WantedVoters};
use quorumbench_node::replica::rollback::Rollback;
use quorumbench_protocols::{LogSize, NodeId, PeerSet, Slot};
use quorumbench_transports::Clock;
use quorumbench_transports::shape::LinkState;
use serde::{Deserialize, Serialize};

use super::control::Control;
use super::node_report::NodeReport;

/// An order from the conductor to a replica's thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// End, and close every connection.
    Die,
    /// Hand leadership to another replica.
    Transfer { to: u32 },
    /// The same for each consensus group that it leads.
    HandOver { to: u32 },
    /// Begin (`on`) or end a fault that has no order of its own.
    Fault { kind: FaultKind, on: bool },
    /// Lose all frames from and to the other side.
    Split(Sides),
    /// End a split, and track the fate of uncommitted commands.
    Join,
    /// Begin (`on`) or cease to lose all frames over these links.
    Cut { links: Links, on: bool },
    /// Work towards these voters whenever this replica leads.
    Reconfigure(WantedVoters),
    /// Report when this slot is delivered and durable. The other replicas had reached it when this one's fault ended.
    CatchUp { slot: u64 },
}

impl Order {
    /// Returns the order that begins (`on`) or ends a fault of a replica that lives on; `None` for other kinds.
    pub fn of_fault(kind: FaultKind, on: bool) -> Option<Self> {
        matches!(kind.info().effect, FaultEffect::Pause | FaultEffect::Isolation | FaultEffect::Slowdown)
            .then_some(Self::Fault { kind, on })
    }
}

/// Queue of orders to one replica, which its thread checks each turn.
#[derive(Debug, Default)]
pub struct Orders {
    /// False if the queue is empty, so that a check each turn costs no lock.
    waiting: AtomicBool,
    queue: Mutex<VecDeque<Order>>,
}

impl Orders {
    /// Appends an order.
    pub fn send(&self, order: Order) {
        let mut queue = self.queue.lock();
        queue.push_back(order);
        self.waiting.store(true, Ordering::Relaxed);
    }

    /// Takes the first order.
    pub fn take(&self) -> Option<Order> {
        if !self.waiting.load(Ordering::Relaxed) {
            return None;
        }
        let mut queue = self.queue.lock();
        let order = queue.pop_front();
        self.waiting.store(!queue.is_empty(), Ordering::Relaxed);
        order
    }
}

/// Progress of a replica, reported by itself; the sum over its consensus groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The last slot that is delivered and durable on this replica, which is also the number of such slots.
    pub delivered: u64,
    /// Commands that are applied, and not durable here yet.
    pub unsynced_commands: u64,
    /// Size of the log kept in memory.
    pub kept: LogSize,
    /// Commands that were uncommitted when the last split ended.
    pub rollback: Rollback,
    pub reconfiguration: Reconfiguration,
    pub groups_led: u32,
    /// Bytes that its transport has received, which the replica itself does not know.
    pub received_bytes: u64,
}

impl ReplicaStatus {
    /// Adds up the status of two groups.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        let kept = LogSize { slots: self.kept.slots + other.kept.slots, bytes: self.kept.bytes + other.kept.bytes };
        Self {
            delivered: self.delivered + other.delivered,
            unsynced_commands: self.unsynced_commands + other.unsynced_commands,
            kept,
            groups_led: self.groups_led + other.groups_led,
            rollback: add_rollbacks(self.rollback, other.rollback),
            ..Self::default()
        }
    }
}

pub(crate) const fn add_rollbacks(one: Rollback, other: Rollback) -> Rollback {
    Rollback { uncommitted: one.uncommitted + other.uncommitted, rolled_back: one.rolled_back + other.rolled_back }
}

/// Statistics published while a replica runs, because a killed one cannot report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartialStats {
    /// Report of the whole incarnation so far.
    pub(crate) report: NodeReport,
    /// Slots delivered by then.
    pub(crate) applied_slots: AppliedSlots,
    /// Duration of each log write since the last publication, in nanoseconds.
    pub(crate) log_writes: Vec<u64>,
}

/// The last slot delivered to a replica, by consensus group. A restarted replica is delivered these slots again from its
/// log; they must not count twice, since costs are divided by the number of decided slots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedSlots(Vec<u64>);

impl AppliedSlots {
    /// Returns the last slot delivered in a group.
    pub fn at(&self, group: usize) -> Slot {
        self.0.get(group).copied().map_or(Slot::ZERO, Slot)
    }

    /// Adds the slots of another incarnation. Each group keeps the highest one, because a later incarnation may get less far.
    pub fn add(&mut self, incarnation: &Self) {
        self.0.resize(self.0.len().max(incarnation.0.len()), 0);
        self.0.iter_mut().zip(&incarnation.0).for_each(|(most, &slot)| *most = slot.max(*most));
    }
}

impl FromIterator<Slot> for AppliedSlots {
    fn from_iter<T: IntoIterator<Item = Slot>>(groups: T) -> Self {
        Self(groups.into_iter().map(|slot| slot.0).collect())
    }
}

/// Latest [`PartialStats`] of a replica, which another thread takes and sends on.
#[derive(Debug, Default)]
pub(crate) struct StatsSlot(Mutex<Option<PartialStats>>);

impl StatsSlot {
    /// Replaces report and slots, and appends the log writes since the last call.
    pub(crate) fn write(&self, report: &NodeReport, applied_slots: AppliedSlots, log_writes: &[u64]) {
        let mut page = self.0.lock();
        let so_far = page.get_or_insert_default();
        (so_far.report, so_far.applied_slots) = (report.clone(), applied_slots);
        so_far.log_writes.extend_from_slice(log_writes);
    }

    /// Takes the statistics published since the last call; `None` if there are none.
    pub(crate) fn take(&self) -> Option<PartialStats> {
        self.0.lock().take()
    }
}

/// The nodes on the side of a split's target. All others are on the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sides {
    pub(crate) target: NodeId,
    pub(crate) replicas: PeerSet,
    /// Clients by their index.
    pub(crate) clients: PeerSet,
    first_client: u32,
    /// True if the other side has at least as many voters.
    pub(crate) is_small: bool,
}

impl Sides {
    /// Places the clients beside the `voters`, in turn. Fewer clients than voters are divided in the same proportion, with
    /// at least one on each side. A client that the config has placed stays with its nearest replica.
    pub fn new(target: NodeId, replicas: PeerSet, voters: PeerSet, point: &Point) -> Self {
        let count = point.load.clients;
        let near = voters.len() - voters.minus(replicas).len();
        let nearest = |index: usize| point.nearest_to(index, point.voters()).filter(|_| point.has_placed_clients());
        let clients = if let Some(nearest) = (0..count).map(nearest).collect::<Option<Vec<_>>>() {
            (0..)
                .zip(nearest)
                .filter(|&(_, id)| replicas.contains(NodeId(id as u32)))
                .map(|(index, _)| NodeId(index))
                .collect()
        } else if count < voters.len() {
            PeerSet::first((count * near / voters.len()).max(1))
        } else {
            let voters: Vec<NodeId> = voters.iter().collect();
            let beside = (0..count).filter(|index| replicas.contains(voters[index % voters.len()]));
            beside.map(|index| NodeId(index as u32)).collect()
        };
        Self {
            target,
            replicas,
            clients,
            first_client: point.replica_nodes() as u32,
            is_small: 2 * near <= voters.len(),
        }
    }

    /// Returns whether a replica or client is on the target's side.
    pub(crate) fn is_with_target(&self, node: NodeId) -> bool {
        match node.0.checked_sub(self.first_client) {
            Some(index) => self.clients.contains(NodeId(index)),
            None => self.replicas.contains(node),
        }
    }

    /// Returns whether two nodes are on different sides.
    pub fn separates(&self, one: NodeId, other: NodeId) -> bool {
        self.is_with_target(one) != self.is_with_target(other)
    }
}

/// The links between two sets of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Links {
    pub from: NodeSet,
    pub to: NodeSet,
    /// Leaves out the links from `to` back to `from`.
    pub one_way: bool,
    pub first_client: u32,
}

/// Some replicas, and some clients by their indices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSet {
    pub(crate) replicas: PeerSet,
    pub(crate) clients: PeerSet,
}

impl Links {
    /// Returns whether the link from one node to another is among these.
    pub(crate) fn includes(&self, sender: NodeId, receiver: NodeId) -> bool {
        let has = |set: NodeSet, node: NodeId| {
            node.0
                .checked_sub(self.first_client)
                .map_or_else(|| set.replicas.contains(node), |index| set.clients.contains(NodeId(index)))
        };
        has(self.from, sender) && has(self.to, receiver)
            || !self.one_way && has(self.to, sender) && has(self.from, receiver)
    }
}

/// State that a node's thread shares with the conductor.
#[derive(Debug)]
pub struct Shared {
    pub control: Control,
    pub orders: Orders,
    /// Receives the replica's status each turn, if anybody reads it.
    pub status: Option<Mutex<ReplicaStatus>>,
    /// True if the replica sends its trace each turn, because its process may be killed.
    pub(crate) sends_trace: bool,
    /// Receives usage and statistics now and then, where the process may be killed and lose them.
    pub(crate) stats_slot: Option<StatsSlot>,
    /// Number of nodes, clients included.
    pub nodes: usize,
    /// Links to the other nodes, if this node shapes them.
    pub shaped: Option<Shaped>,
}

/// Links from one node to all others, for a node that delays its own frames.
#[derive(Clone, Debug)]
pub struct Shaped {
    pub(crate) links: Vec<LinkState>,
    pub(crate) link_bytes: usize,
    pub(crate) clock: Clock,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_come_out_as_they_went_in() {
        let orders = Orders::default();
        assert_eq!(orders.take(), None);
        let sent = [Order::Fault { kind: FaultKind::Pause, on: true }, Order::Transfer { to: 2 }, Order::Die];
        sent.into_iter().for_each(|order| orders.send(order));
        assert_eq!(std::iter::from_fn(|| orders.take()).collect::<Vec<_>>(), sent);
        assert_eq!(orders.take(), None);
    }

    #[test]
    fn lives_reach_as_far_as_the_furthest() {
        let applied_slots = |slots: &[u64]| slots.iter().copied().map(Slot).collect::<AppliedSlots>();
        let mut all = AppliedSlots::default();
        [applied_slots(&[7, 3]), AppliedSlots::default(), applied_slots(&[2, 5])]
            .iter()
            .for_each(|incarnation| all.add(incarnation));
        assert_eq!((all.at(0), all.at(1), all.at(2)), (Slot(7), Slot(5), Slot::ZERO));
    }
}
