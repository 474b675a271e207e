//! The links, disks and CPUs of known speed on a batch's way, for which clients space their batches.

use quorumbench_protocols::Head;

use crate::client::Resource;
use crate::spec::{Batch, Point, ProtocolName};

/// Returns the resources that the batches of the client with this node id need until they are committed.
pub(super) fn resources_of(point: &Point, client: usize) -> Vec<Resource> {
    let Some(leader) = point.first_leader(0).filter(|_| point.has_links()) else { return Vec::new() };
    let batch_bytes = (Head::BYTES + Batch::HEADER_BYTES) as f64;
    let command_bytes = point.command_bytes() as f64 - point.load.reads * point.load.payload as f64;
    let resource = |sharers: f64, frame_ns: f64, byte_ns: f64, round_ns: f64| Resource {
        batch_ns: sharers * (frame_ns + batch_bytes * byte_ns),
        command_ns: sharers * command_bytes * byte_ns,
        round_ns,
    };
    let groups = f64::from(point.cluster.groups);
    // Leaders of several groups are spread over the replicas.
    let lanes = (groups / point.cluster.replicas as f64).max(1.0);
    let sharers = lanes * point.load.clients as f64;
    let mut resources = vec![resource(lanes, 0.0, byte_ns(point.way(client, leader).bandwidth), 0.0)];
    let followers = followers(point, leader);
    let mut links: Vec<f64> = followers.iter().map(|&id| byte_ns(point.way(leader, id).bandwidth)).collect();
    links.sort_by(f64::total_cmp);
    let slowest_of_quorum = point.quorums().phase2().checked_sub(2).and_then(|last| links.get(last));
    resources.extend(slowest_of_quorum.map(|&byte_ns| resource(sharers, 0.0, byte_ns, 0.0)));
    if point.is_virtual() {
        let cost = point.cost;
        let [turn_ns, frame_ns, kib_ns, sync_ns] =
            [cost.turn, cost.frame, cost.kib, cost.sync].map(|time| time.as_nanos() as f64);
        let logs = groups * point.copies() as f64 / point.cluster.replicas as f64;
        resources.push(resource(logs * point.load.clients as f64, 0.0, byte_ns(cost.disk_bandwidth), sync_ns));
        // The leader receives a batch and sends it on. Acknowledgements and answers can serve many.
        let frames = (1 + followers.len()) as f64;
        resources.push(resource(sharers, frames * frame_ns, frames * kib_ns / 1024.0, turn_ns));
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
