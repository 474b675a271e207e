//! The utilisation of network cards in virtual time.

use super::{Bottleneck, Evidence, Resource, Used, percent};
use crate::cluster::{NodeRole, NodeUse};
use crate::text::bytes_text;

impl Evidence<'_> {
    /// Returns the fullest card that sends for a replica which clients send to.
    pub(super) fn card_of_leader(&self) -> Option<Used> {
        self.fullest_card(self.serving().map(|(id, _)| (id, Direction::Sent)))
    }

    /// Returns the fullest other card that commands need: of a quorum, of a replica that receives them, or of a client.
    pub(super) fn other_card(&self) -> Option<Used> {
        let both = |id: usize| [(id, Direction::Sent), (id, Direction::Received)];
        let fuller = |_, node: &NodeUse| share(node, Direction::Sent).max(share(node, Direction::Received));
        let replicas = self.serving().map(|(id, _)| id).chain(self.needed(fuller).map(|(id, _)| id));
        let of_replicas = self.fullest_card(replicas.flat_map(both));
        // A client's card is as full as that of a replica to which it alone sends.
        let of_clients = self.fullest_card((self.point.cluster.replicas..self.point.nodes()).flat_map(both));
        let is_fuller = of_clients.as_ref()?.share > of_replicas.as_ref().map_or(0.0, |used| used.share) + 0.02;
        if is_fuller { of_clients } else { of_replicas }
    }

    fn fullest_card(&self, cards: impl Iterator<Item = (usize, Direction)>) -> Option<Used> {
        let bandwidth = bytes_text(self.point.card()? as f64);
        let nodes = &self.measured.nodes.each;
        let shares = cards.map(|(id, direction)| (id, direction, share(&nodes[id], direction)));
        let (id, direction, share) = shares.max_by(|a, b| a.2.total_cmp(&b.2))?;
        let (name, node, remedy) = match nodes[id].role {
            NodeRole::Leader => ("the leader's NIC".into(), id, "Raise network.nic"),
            NodeRole::Client => ("a client's NIC".into(), id - self.point.cluster.replicas, "Raise load.clients"),
            role => (format!("a {}'s NIC", role.name()), id, "Raise network.nic"),
        };
        let kind = if nodes[id].role == NodeRole::Client { "client" } else { "replica" };
        let verb = if direction == Direction::Sent { "sent" } else { "received" };
        let evidence = format!("{kind} {node} {verb} at {} of its NIC bandwidth of {bandwidth}/s", percent(share));
        let resource = if nodes[id].role == NodeRole::Client { Resource::Generator } else { Resource::Card };
        Some(Used { share, limit: Bottleneck::new(resource, &name, evidence, &self.or_fewer_bytes(remedy)) })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Sent,
    Received,
}

fn share(node: &NodeUse, direction: Direction) -> f64 {
    if direction == Direction::Sent { node.card_sent } else { node.card_received }.unwrap_or_default()
}
