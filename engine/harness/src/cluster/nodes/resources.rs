//! The links, NICs, disks and CPUs of known speed on a batch's way, for which clients space their batches.

use quorumbench_node::client::Resource;
use quorumbench_node::virtual_time::nics::{OVERHEAD_BYTES, PACKET_BYTES};
use quorumbench_protocols::{Head, NodeId};

use crate::cluster::reports::work::Prices;
use crate::sorting::SharedSort;
use crate::spec::{Batch, Point, ProtocolName, ReadsMode};

/// Returns the resources that the batches of the client with this node id need until they are committed.
pub(crate) fn resources_of(point: &Point, client: usize) -> Vec<Resource> {
    let Some(leader) = point.first_leader(0).filter(|_| point.has_links()) else { return Vec::new() };
    let batch_bytes = (Head::BYTES + Batch::HEADER_BYTES) as f64;
    let command_bytes = point.command_bytes() as f64 - point.load.reads * point.payloads().mean() as f64;
    let resource = |sharers: f64, frame_ns: f64, byte_ns: f64, round_ns: f64| Resource {
        batch_ns: sharers * (frame_ns + batch_bytes * byte_ns),
        command_ns: sharers * command_bytes * byte_ns,
        round_ns,
        sharers,
        serves_reads: false,
    };
    let groups = f64::from(point.cluster.groups);
    // Leaders of several groups are spread over the replicas.
    let sessions = (groups / point.replica_nodes() as f64).max(1.0);
    let sharers = sessions * point.load.clients as f64;
    // The cores of a replica share its links, its disk and its NIC.
    let cores = point.cores() as f64;
    let mut resources = vec![resource(cores * sessions, 0.0, byte_ns(point.way(client, leader).bandwidth), 0.0)];
    let followers = followers(point, leader);
    let routes = point.route_links(0, leader);
    let envelope_bytes = point.envelope_bytes() as f64;
    let slowest_link = |&id: &usize| {
        let route = routes.iter().filter(|link| link.serves.contains(NodeId(id as u32)));
        route.map(|link| link.share * byte_ns(point.way(link.from, link.to).bandwidth)).fold(0.0, f64::max)
    };
    let mut links: Vec<f64> = followers.iter().map(slowest_link).collect();
    links.shared_sort_by(f64::total_cmp);
    let slowest_of_quorum = point.quorums().phase2().checked_sub(2).and_then(|last| links.get(last));
    // A link also carries a notice of each batch's commit. Notices count for every protocol, so that all get the same clients.
    let extra_bytes = Head::BYTES as f64 + 2.0 * envelope_bytes;
    resources.extend(slowest_of_quorum.map(|&byte_ns| resource(cores * sharers, extra_bytes * byte_ns, byte_ns, 0.0)));
    if point.is_virtual() {
        let Prices { turn, frame, kib, send, slot, command } = Prices::of(point);
        let logs = groups * point.copies() as f64 / point.replica_nodes() as f64;
        let mut disks: Vec<_> = point.voters_of(0).iter().map(|id| point.disk_of(id.0 as usize)).collect();
        disks.shared_sort_by_key(|disk| (std::cmp::Reverse(disk.bandwidth.unwrap_or(usize::MAX)), disk.sync.median()));
        let disk = &disks[point.quorums().phase2().clamp(1, disks.len()) - 1];
        let sync_ns = disk.sync.median().as_nanos() as f64;
        resources.push(resource(cores * logs * point.load.clients as f64, 0.0, byte_ns(disk.bandwidth), sync_ns));
        let sent_by = |id: usize| routes.iter().filter(|link| link.from == id).map(|link| link.share).sum::<f64>();
        // The busiest sender stands for the leader, which it is without relays.
        let has_followers = !followers.is_empty();
        let copies = if has_followers { (0..point.replica_nodes()).map(sent_by).fold(0.0, f64::max) } else { 0.0 };
        let acknowledgements = followers.len() as f64;
        // For each group that a replica leads, it follows in so many others.
        let followed = if has_followers { (logs / sessions - 1.0).max(0.0) } else { 0.0 };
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
        let cpu = resource(
            sharers,
            (batches + heads) * frame as f64 + received * slot as f64,
            batches * kib as f64 / 1024.0,
            turn as f64 + (1.0 + copies) * send as f64,
        );
        let command_ns = cpu.command_ns + sharers * received * command as f64;
        resources.push(Resource { command_ns, serves_reads: true, ..cpu });

        let wire_ns = byte_ns(point.nic()) * (1.0 + OVERHEAD_BYTES as f64 / PACKET_BYTES as f64);
        let packet_ns = OVERHEAD_BYTES as f64 * wire_ns;
        let head_ns = Head::BYTES as f64 * wire_ns + packet_ns;
        // The NIC sends each batch and a notice of its commit to every follower, and a response to the client.
        let sent_ns = (1.0 + copies) * (head_ns + packet_ns) + copies * envelope_bytes * wire_ns + followed * head_ns;
        resources.push(resource(cores * sharers, sent_ns, copies.max(1.0) * wire_ns, 0.0));
        // The NIC can receive more than that: the batches of other groups, and with relays the acknowledgements of all followers.
        let received_ns = received * packet_ns + (acknowledgements + followed) * head_ns;
        resources.push(resource(cores * sharers, received_ns, received * wire_ns, 0.0));
    }
    resources
}

/// Returns the other replicas that get the first group's batches.
fn followers(point: &Point, leader: usize) -> Vec<usize> {
    let voters = point.voters_of(0).iter().map(|id| id.0 as usize);
    voters.filter(|&id| id != leader && point.cluster.protocol != ProtocolName::Echo).collect()
}

fn byte_ns(bandwidth: Option<usize>) -> f64 {
    bandwidth.map_or(0.0, |bandwidth| 1e9 / bandwidth as f64)
}
