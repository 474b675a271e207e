//! The two sides of a split cluster.

use quorumbench_protocols::{NodeId, PeerSet};
use serde::{Deserialize, Serialize};

use crate::spec::Point;

/// The nodes on the side of a split's target. All others are on the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sides {
    pub(super) target: NodeId,
    pub(super) replicas: PeerSet,
    /// Clients by their index.
    pub(super) clients: PeerSet,
    first_client: u32,
}

impl Sides {
    /// Places the clients beside the `voters`, in turn. Fewer clients than voters are divided in the same proportion, with
    /// at least one on each side.
    pub(super) fn new(target: NodeId, replicas: PeerSet, voters: PeerSet, point: &Point) -> Self {
        let count = point.load.clients;
        let clients = if count < voters.len() {
            PeerSet::first((count * replicas.len() / voters.len()).max(1))
        } else {
            let voters: Vec<NodeId> = voters.iter().collect();
            let beside = (0..count).filter(|index| replicas.contains(voters[index % voters.len()]));
            beside.map(|index| NodeId(index as u32)).collect()
        };
        Self { target, replicas, clients, first_client: point.cluster.replicas as u32 }
    }

    /// Returns whether a replica or client is on the target's side.
    pub(super) fn is_with_target(&self, node: NodeId) -> bool {
        match node.0.checked_sub(self.first_client) {
            Some(index) => self.clients.contains(NodeId(index)),
            None => self.replicas.contains(node),
        }
    }

    /// Returns whether two nodes are on different sides.
    pub(super) fn separates(&self, one: NodeId, other: NodeId) -> bool {
        self.is_with_target(one) != self.is_with_target(other)
    }
}
