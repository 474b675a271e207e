//! The links, NICs, disks and CPUs of known speed on a batch's way, for which clients space their batches.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::derived::relays::RouteLink;
use quorumbench_config::spec::{Batch, Point, ProtocolName, ReadsMode};
use quorumbench_node::client::Resource;
use quorumbench_node::virtual_time::nics::{OVERHEAD_BYTES, PACKET_BYTES};
use quorumbench_protocols::{Head, NodeId};

use crate::cluster::reports::work::Prices;

/// Returns the resources that the batches of the client with this node id need until they are committed.
pub(crate) fn resources_of(point: &Point, client: usize) -> Vec<Resource> {
    let Some(leader) = point.first_leader(0).filter(|_| point.has_links()) else { return Vec::new() };
    let traffic = BatchTraffic::of(point, leader);
    let mut resources = vec![traffic.client_link(client)];
    resources.extend(traffic.quorum_link());
    if point.is_virtual() {
        resources.extend([traffic.disk(), traffic.cpu()]);
        resources.extend(traffic.nic());
    }
    resources
}

/// The frames that one batch of the first group causes, and the others that share their way.
struct BatchTraffic<'a> {
    point: &'a Point,
    leader: usize,
    followers: Vec<usize>,
    routes: Vec<RouteLink>,
    /// The sessions that one client has with one node.
    sessions: f64,
    /// The groups that one node has.
    logs: f64,
}

impl<'a> BatchTraffic<'a> {
    fn of(point: &'a Point, leader: usize) -> Self {
        let groups = f64::from(point.cluster.groups);
        Self {
            point,
            leader,
            followers: followers(point, leader),
            routes: point.route_links(0, leader),
            // Leaders of several groups are spread over the replicas.
            sessions: (groups / point.replica_nodes() as f64).max(1.0),
            logs: groups * point.copies() as f64 / point.replica_nodes() as f64,
        }
    }

    fn client_link(&self, client: usize) -> Resource {
        let byte_ns = byte_ns(self.point.way(client, self.leader).bandwidth);
        self.resource(self.cores() * self.sessions, 0.0, byte_ns, 0.0)
    }

    /// Returns the slowest link that a quorum needs; `None` if the leader alone is one.
    fn quorum_link(&self) -> Option<Resource> {
        let point = self.point;
        let slowest_link = |&id: &usize| {
            let route = self.routes.iter().filter(|link| link.serves.contains(NodeId(id as u32)));
            route.map(|link| link.share * byte_ns(point.way(link.from, link.to).bandwidth)).fold(0.0, f64::max)
        };
        let mut links: Vec<f64> = self.followers.iter().map(slowest_link).collect();
        links.shared_sort_by(f64::total_cmp);
        let byte_ns = *links.get(point.quorums().phase2().checked_sub(2)?)?;
        // A link also carries a notice of each batch's commit. Notices count for every protocol, so that all get the same clients.
        let extra_bytes = Head::BYTES as f64 + 2.0 * point.envelope_bytes() as f64;
        Some(self.resource(self.cores() * self.sharers(), extra_bytes * byte_ns, byte_ns, 0.0))
    }

    /// Returns the slowest disk that a quorum needs.
    fn disk(&self) -> Resource {
        let point = self.point;
        let mut disks: Vec<_> = point.voters_of(0).iter().map(|id| point.disk_of(id.0 as usize)).collect();
        disks.shared_sort_by_key(|disk| (std::cmp::Reverse(disk.bandwidth.unwrap_or(usize::MAX)), disk.sync.median()));
        let disk = &disks[point.quorums().phase2().clamp(1, disks.len()) - 1];
        let sync_ns = disk.sync.median().as_nanos() as f64;
        self.resource(self.cores() * self.logs * point.load.clients as f64, 0.0, byte_ns(disk.bandwidth), sync_ns)
    }

    fn cpu(&self) -> Resource {
        let point = self.point;
        let Prices { turn, frame, kib, send, slot, command } = Prices::of(point);
        let (copies, followed) = (self.copies(), self.followed());
        let acknowledgements = self.followers.len() as f64;
        let received = 1.0 + followed;
        // Acknowledgements, notices of commits and responses can serve several batches, but only once the CPU is saturated and
        // its turns are long. So each batch pays for its own.
        let batches = received + copies;
        let heads = 1.0 + acknowledgements + copies + 2.0 * followed;
        // A batch of reads beside the log has a request and a response, and with ReadIndex a round of heartbeats.
        let heads = match point.reads.mode {
            _ if point.load.reads == 0.0 => heads,
            ReadsMode::Log => heads,
            ReadsMode::Index => 2.0 * heads + 1.0,
            ReadsMode::Lease | ReadsMode::Stale => heads + 2.0,
        };
        let cpu = self.resource(
            self.sharers(),
            (batches + heads) * frame as f64 + received * slot as f64,
            batches * kib as f64 / 1024.0,
            turn as f64 + (1.0 + copies) * send as f64,
        );
        let command_ns = cpu.command_ns + self.sharers() * received * command as f64;
        Resource { command_ns, serves_reads: true, ..cpu }
    }

    /// Returns the sending and the receiving side of the NIC.
    fn nic(&self) -> [Resource; 2] {
        let point = self.point;
        let (copies, followed) = (self.copies(), self.followed());
        let acknowledgements = self.followers.len() as f64;
        let received = 1.0 + followed;
        let envelope_bytes = point.envelope_bytes() as f64;
        let wire_ns = byte_ns(point.nic()) * (1.0 + OVERHEAD_BYTES as f64 / PACKET_BYTES as f64);
        let packet_ns = OVERHEAD_BYTES as f64 * wire_ns;
        let head_ns = Head::BYTES as f64 * wire_ns + packet_ns;
        // The NIC sends each batch and a notice of its commit to every follower, and a response to the client.
        let sent_ns = (1.0 + copies) * (head_ns + packet_ns) + copies * envelope_bytes * wire_ns + followed * head_ns;
        // The NIC can receive more than that: the batches of other groups, and with relays the acknowledgements of all followers.
        let received_ns = received * packet_ns + (acknowledgements + followed) * head_ns;
        let sharers = self.cores() * self.sharers();
        [
            self.resource(sharers, sent_ns, copies.max(1.0) * wire_ns, 0.0),
            self.resource(sharers, received_ns, received * wire_ns, 0.0),
        ]
    }

    fn resource(&self, sharers: f64, frame_ns: f64, byte_ns: f64, round_ns: f64) -> Resource {
        let point = self.point;
        let batch_bytes = (Head::BYTES + Batch::HEADER_BYTES) as f64;
        let command_bytes = point.command_bytes() as f64 - point.load.reads * point.payloads().mean() as f64;
        Resource {
            batch_ns: sharers * (frame_ns + batch_bytes * byte_ns),
            command_ns: sharers * command_bytes * byte_ns,
            round_ns,
            sharers,
            serves_reads: false,
        }
    }

    /// Returns the sessions of all clients with one node.
    fn sharers(&self) -> f64 {
        self.sessions * self.point.load.clients as f64
    }

    /// Returns the cores of a replica, which share its links, its disk and its NIC.
    fn cores(&self) -> f64 {
        self.point.cluster.cores as f64
    }

    /// Returns the copies of a batch that the busiest sender sends. It stands for the leader, which it is without relays.
    fn copies(&self) -> f64 {
        if self.followers.is_empty() {
            return 0.0;
        }
        let sent_by = |id: usize| self.routes.iter().filter(|link| link.from == id).map(|link| link.share).sum::<f64>();
        (0..self.point.replica_nodes()).map(sent_by).fold(0.0, f64::max)
    }

    /// Returns the number of groups in which a node follows, for each one that it leads.
    fn followed(&self) -> f64 {
        if self.followers.is_empty() { 0.0 } else { (self.logs / self.sessions - 1.0).max(0.0) }
    }
}

/// Returns the other replicas that get the first group's batches.
fn followers(point: &Point, leader: usize) -> Vec<usize> {
    let voters = point.voters_of(0).iter().map(|id| id.0 as usize);
    voters.filter(|&id| id != leader && point.cluster.protocol != ProtocolName::ECHO).collect()
}

fn byte_ns(bandwidth: Option<usize>) -> f64 {
    bandwidth.map_or(0.0, |bandwidth| 1e9 / bandwidth as f64)
}
