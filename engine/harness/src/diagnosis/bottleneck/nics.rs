//! The utilisation of NICs in virtual time.

use quorumbench_config::spec::FirstLeader;
use quorumbench_config::text::bytes_text;
use quorumbench_node::relays::Topology;
use quorumbench_protocols::NodeId;

use super::{Bottleneck, Evidence, MIN_BACKLOGGED, MIN_SATURATED, Resource, Used, percent};
use crate::cluster::{NodeRole, NodeUse};

impl Evidence<'_> {
    /// Returns the fullest NIC that sends for a replica which clients send to. With relays, a relay's or the leader's
    /// receiving side may be fuller.
    pub(super) fn replicating_nic(&self) -> Option<Used> {
        let sending = self.fullest_nic(self.serving().map(|(id, _)| (id, Direction::Sent)))?;
        let relays =
            self.needed_relays(&|node| share(node, Direction::Sent)).into_iter().map(|id| (id, Direction::Sent));
        let receivers = self.routes.iter().map(|routes| routes.leader).filter(|&id| self.commits_its_input(id));
        let others = [self.fullest_nic(receivers.map(|id| (id, Direction::Received))), self.fullest_nic(relays)];
        let fuller = |first: Used, next: Used| if next.share > first.share + MAX_TIE { next } else { first };
        Some(others.into_iter().flatten().fold(sending, fuller))
    }

    /// Returns the fullest other NIC that commands need: of a quorum, of a replica that receives them, or of a client.
    pub(super) fn other_nic(&self) -> Option<Used> {
        let both = |id: usize| [(id, Direction::Sent), (id, Direction::Received)];
        let fuller = |_, node: &NodeUse| share(node, Direction::Sent).max(share(node, Direction::Received));
        let replicas = self.serving().map(|(id, _)| id).chain(self.needed(fuller).map(|(id, _)| id));
        let of_replicas = self.fullest_nic(replicas.flat_map(both));
        // A client's NIC is as full as that of a replica to which it alone sends.
        let of_clients = self.fullest_nic((self.point.replica_nodes()..self.point.nodes()).flat_map(both));
        let replicas_share = of_replicas.as_ref().map_or(0.0, |used| used.share);
        // More clients gain nothing if a replica's NIC is full too.
        let is_fuller = of_clients.as_ref()?.share > replicas_share + MAX_TIE && replicas_share < MIN_BACKLOGGED;
        if is_fuller { of_clients } else { of_replicas }
    }

    /// Returns whether a leader receives little but committed batches and their acknowledgements. Otherwise clients fill its
    /// NIC in vain.
    fn commits_its_input(&self, leader: usize) -> bool {
        let followers = self.nodes().filter(|(_, node)| node.role == NodeRole::Follower);
        let acknowledgements: f64 = followers.map(|(_, node)| node.unstored.peer_bytes_per_s).sum();
        let batches = self.committed_bytes_per_s() * self.point.groups_of(NodeId(leader as u32)).len() as f64;
        batches + acknowledgements
            >= MIN_SATURATED * self.measured.nodes.each[leader].received_bytes_per_s.unwrap_or_default()
    }

    /// Returns the remedy for a leader's sending side. Relays and further leaders help if it sends several copies, and other
    /// replicas have bandwidth to spare.
    fn remedy_for_leader(&self, leader: usize) -> String {
        let Self { point, .. } = self;
        let node = &self.measured.nodes.each[leader];
        let replicates = 2.0 * node.unstored.peer_bytes_per_s > node.sent_bytes_per_s.unwrap_or_default();
        let copies: f64 =
            point.route_links(0, leader).iter().filter(|link| link.from == leader).map(|link| link.share).sum();
        let replicas = &self.measured.nodes.each[..point.replica_nodes()];
        let mean_share = replicas.iter().map(|node| share(node, Direction::Sent)).sum::<f64>() / replicas.len() as f64;
        let is_spread = point.cluster.groups > 1 && share(node, Direction::Sent) < MIN_IMBALANCE * mean_share;
        if !replicates || copies < 1.5 || is_spread {
            return FASTER_NIC.into();
        }
        let leaders = match point.cluster.leader {
            _ if point.cluster.groups == 1 => ", or raise cluster.groups",
            FirstLeader::Auto => "",
            _ => ", or set cluster.leader to \"auto\"",
        };
        let relays = match point.relays() {
            Some(Topology::Thrifty | Topology::Regions) => ", or change cluster.relays to \"chain\"",
            Some(_) => ", or choose cluster.relays with a smaller fan-out",
            None if point.cluster.protocol.takes_relays() => ", or set cluster.relays",
            None => "",
        };
        format!("{FASTER_NIC}{leaders}{relays}")
    }

    fn fullest_nic(&self, nics: impl Iterator<Item = (usize, Direction)>) -> Option<Used> {
        let bandwidth = bytes_text(self.point.nic()? as f64);
        let nodes = &self.measured.nodes.each;
        let shares = nics.map(|(id, direction)| (id, direction, share(&nodes[id], direction)));
        let (id, direction, share) = shares.max_by(|a, b| a.2.total_cmp(&b.2))?;
        let (name, node, remedy) = match nodes[id].role {
            NodeRole::Leader if direction == Direction::Sent => {
                (format!("{} NIC", self.owner(id)), id, self.remedy_for_leader(id))
            }
            NodeRole::Client => {
                ("a client's NIC".into(), id - self.point.replica_nodes(), self.generator(String::new()).remedy)
            }
            _ => (format!("{} NIC", self.owner(id)), id, FASTER_NIC.into()),
        };
        let node = if nodes[id].role == NodeRole::Client { node } else { self.point.replica_of(node) };
        let kind = if nodes[id].role == NodeRole::Client { "client" } else { "replica" };
        let verb = if direction == Direction::Sent { "sent" } else { "received" };
        let evidence = format!("{kind} {node} {verb} at {} of its NIC bandwidth of {bandwidth}/s", percent(share));
        let resource = if nodes[id].role == NodeRole::Client { Resource::Generator } else { Resource::Nic };
        Some(Used { share, limit: Bottleneck::new(resource, &name, evidence, &self.or_fewer_bytes(&remedy)) })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Sent,
    Received,
}

fn share(node: &NodeUse, direction: Direction) -> f64 {
    if direction == Direction::Sent { node.nic_sent } else { node.nic_received }.unwrap_or_default()
}

const FASTER_NIC: &str = "Use a faster NIC (network.nic)";
/// The difference in utilisation up to which two NICs are equally full.
const MAX_TIE: f64 = 0.02;
/// The multiple of the replicas' mean utilisation from which one of several leaders carries more than its share.
const MIN_IMBALANCE: f64 = 1.5;
