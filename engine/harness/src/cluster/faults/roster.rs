//! The replicas of a cluster as its faults leave them, and the choice of a fault's targets among them.

use quorumbench_config::spec::{Fault, FaultKind, Point, Target};
use quorumbench_protocols::{NodeId, PeerSet, Prng};

use crate::cluster::reports::orders::{Links, NodeSet};

/// The roles of all replicas.
#[derive(Debug)]
pub(super) struct Roster {
    pub(super) all: PeerSet,
    pub(super) down: PeerSet,
    /// The voters of all consensus groups.
    pub(super) voters: PeerSet,
    /// Replicas that were never members.
    pub(super) spares: PeerSet,
    /// Replicas that are members no more. They run on, and are left alone.
    pub(super) removed: PeerSet,
    prng: Prng,
}

/// The nodes that a fault hits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hit {
    /// The node whose event marks the start: the first core of the last replica, or a client. `None` if no single node stands for the
    /// fault.
    pub(super) node: Option<NodeId>,
    pub(super) replicas: PeerSet,
    pub(super) links: Option<Links>,
}

impl Hit {
    pub(super) fn of_replicas(nodes: PeerSet, point: &Point) -> Option<Self> {
        let replicas = point.with_all_cores(nodes);
        Some(Self { node: Some(point.first_cores(replicas).iter().last()?), replicas, links: None })
    }
}

impl Roster {
    pub(super) fn new(point: &Point, seed: u64) -> Self {
        let all = PeerSet::first(point.replica_nodes());
        Self {
            all,
            down: PeerSet::EMPTY,
            voters: PeerSet::first(point.voters()),
            spares: all.minus(PeerSet::first(point.voters() + point.cluster.learners)),
            removed: PeerSet::EMPTY,
            prng: Prng::new(seed),
        }
    }

    /// Chooses the nodes of a fault that is due; `None` if it must wait for them. `leader` is the replica that led last.
    pub(super) fn hit(&mut self, fault: Fault, leader: Option<NodeId>, point: &Point) -> Option<Hit> {
        let first_client = point.replica_nodes() as u32;
        let members = if fault.kind.info().needs_voter() { self.voters } else { self.members() };
        match (fault.kind, fault.target) {
            (FaultKind::Load { .. }, _) => Some(Hit::default()),
            (FaultKind::Cut { to, one_way } | FaultKind::Loss { to, one_way, .. }, from) => {
                let [from, to] = [self.end(from, leader, point)?, self.end(to, leader, point)?];
                let node = from.replicas.iter().next().filter(|_| from.replicas.len() == point.cluster.cores);
                Some(Hit { node, replicas: PeerSet::EMPTY, links: Some(Links { from, to, one_way, first_client }) })
            }
            (_, Target::Client) => Some(Hit { node: Some(NodeId(first_client)), ..Hit::default() }),
            // A dead replica is the usual one to replace.
            (FaultKind::Reconfigure { .. }, target @ (Target::Id(_) | Target::Several(_))) => {
                Hit::of_replicas(both(self.end(target, leader, point)?.replicas, members), point)
            }
            (kind, Target::Id(id)) if !kind.info().needs_voter() => {
                Hit::of_replicas(only(NodeId(id)).minus(self.down), point)
            }
            (_, Target::Any) => {
                let living: Vec<NodeId> = members.minus(self.down).iter().collect();
                let drawn = (!living.is_empty()).then(|| living[self.prng.below(living.len() as u64) as usize])?;
                Hit::of_replicas(only(drawn), point)
            }
            (_, target) => {
                Hit::of_replicas(both(self.end(target, leader, point)?.replicas, members).minus(self.down), point)
            }
        }
    }

    pub(super) fn members(&self) -> PeerSet {
        self.all.minus(self.spares | self.removed)
    }

    pub(super) fn running(&self) -> PeerSet {
        self.all.minus(self.down)
    }

    /// Lists the voters in a circle, from `first` on.
    pub(super) fn voters_from(&self, first: NodeId) -> impl Iterator<Item = NodeId> + use<> {
        let later = self.voters.minus(PeerSet::first(first.0 as usize));
        later.iter().chain(self.voters.minus(later).iter())
    }

    /// Returns the next running voter after `node`; with voters for each consensus group, one of the first group.
    pub(super) fn next_voter(&self, node: NodeId, point: &Point) -> Option<NodeId> {
        let is_of_group = |id: NodeId| !point.is_sharded() || point.voters_of(0).contains(id);
        self.voters_from(node).find(|&next| next != node && !self.down.contains(next) && is_of_group(next))
    }

    /// Returns the nodes that a target names, dead or not; `None` for a role that nobody has.
    fn end(&self, target: Target, leader: Option<NodeId>, point: &Point) -> Option<NodeSet> {
        let leader = leader.filter(|&leader| self.members().minus(self.down).contains(leader));
        let replica = match target {
            Target::Leader => leader?,
            Target::Follower => self.next_voter(leader?, point)?,
            Target::Id(id) => NodeId(id),
            Target::Several(nodes) => {
                return Some(NodeSet { replicas: nodes.replicas(point), clients: nodes.clients(point) });
            }
            Target::Any => return Some(NodeSet { replicas: self.all, clients: PeerSet::first(point.load.clients) }),
            Target::Client => {
                return Some(NodeSet { replicas: PeerSet::EMPTY, clients: PeerSet::first(point.load.clients) });
            }
        };
        Some(NodeSet { replicas: point.with_all_cores(only(replica)), clients: PeerSet::EMPTY })
    }
}

pub(super) fn only(id: NodeId) -> PeerSet {
    PeerSet::EMPTY.with(id)
}

/// Returns the replicas that are in both sets.
pub(super) fn both(one: PeerSet, other: PeerSet) -> PeerSet {
    one.minus(one.minus(other))
}
