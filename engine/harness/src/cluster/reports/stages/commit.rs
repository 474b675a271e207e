//! Divides the commit's time into disk and network.
//!
//! A commit ends with the last acknowledgement of a quorum, and each takes a round trip and a wait for that replica's disk. The
//! disks' part is the time by which their waits delay that acknowledgement. So the slow disk of a replica that no quorum needs
//! has no part.
//!
//! Samples do not tell whether the replicas wait at the same moments. The delay is shortest if their waits are independent, as
//! with rare slow syncs, and longest if they coincide, as when equal disks sync in step. Between these bounds, the disks get what
//! the round trips leave of the commit.
//!
//! If sync times vary widely and the network has queues too, the disks' part may include some of those queues, up to
//! the disks' mean wait. The commit of the slowest 1 % is not divided.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Point;
use quorumbench_config::spec::keys::BLOCKING;
use quorumbench_node::replica::node::SyncWait;
use quorumbench_protocols::Prng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::reports::node_report::NodeReport;

/// The parts of the mean commit, which add up to it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CommitTimes {
    /// The wait for the disks of a quorum: their writes and syncs, and the syncs that were under way before.
    pub disk_ns: f64,
    /// The rest: the links to the followers and back, their queues, and the followers' turns.
    pub network_ns: f64,
}

impl CommitTimes {
    /// Returns `None` if no replica has waited for a disk.
    pub(super) fn of(point: &Point, nodes: &[NodeReport], commit_ns: f64) -> Option<Self> {
        let disks: Vec<Waits> = nodes[..point.replica_nodes()].iter().map(Waits::of).collect();
        if disks.iter().all(|waits| waits.0.is_empty()) {
            return None;
        }
        // Further groups have the same leaders and voters as one of these.
        let groups = 0..point.cluster.groups.min(point.voters() as u16);
        let of_groups = groups.clone().map(|group| disk_delay_ns(point, group, nodes, &disks, commit_ns));
        let disk_ns = (of_groups.sum::<f64>() / groups.len() as f64).round().min(commit_ns);
        Some(Self { disk_ns, network_ns: commit_ns - disk_ns })
    }
}

/// The sampled waits of a replica, the shortest first. Each has the bytes of all waits up to it.
struct Waits(Vec<SyncWait>);

impl Waits {
    fn of(node: &NodeReport) -> Self {
        let mut waits: Vec<SyncWait> = node.leading.iter().flat_map(|leading| &leading.sync_waits).copied().collect();
        waits.shared_sort_by_key(|wait| wait.ns);
        let mut sum = 0;
        for wait in &mut waits {
            sum += wait.bytes;
            wait.bytes = sum;
        }
        Self(waits)
    }

    /// Returns the wait that this share of the bytes does not exceed; `None` if the replica has made nothing durable.
    fn quantile_ns(&self, share: f64) -> Option<u64> {
        let bytes = (share * self.0.last()?.bytes as f64) as u64;
        Some(self.0[self.0.partition_point(|wait| wait.bytes < bytes)].ns)
    }
}

/// Returns the mean time by which disks delay the quorum of a group.
fn disk_delay_ns(point: &Point, group: u16, nodes: &[NodeReport], disks: &[Waits], commit_ns: f64) -> f64 {
    let voters: Vec<usize> = point.voters_of(group).iter().map(|id| id.0 as usize).collect();
    let first_leader = point.first_leader(group).filter(|&id| nodes[id].groups_led[1] > 0);
    let leader = first_leader.or_else(|| voters.iter().copied().find(|&id| nodes[id].groups_led[1] > 0));
    let round_trip_ns = |id: usize| match leader {
        Some(leader) if leader != id && point.has_links() => point.round_trip(leader, id, 1).as_nanos() as u64,
        _ => 0,
    };
    let stored = voters.iter().filter(|&&id| !disks[id].0.is_empty());
    let stored: Vec<(u64, &Waits)> = stored.map(|&id| (round_trip_ns(id), &disks[id])).collect();
    let of_quorum = |mut times: Vec<u64>| {
        times.sort_unstable();
        times.into_iter().take(point.quorums().phase2()).next_back().unwrap_or_default() as f64
    };
    let mean_ns = |share_of_draw: &mut dyn FnMut(u32) -> f64| {
        let mut sum_ns = 0.0;
        for draw in 0..DRAWS {
            let acknowledged =
                |(trip_ns, waits): &(u64, &Waits)| Some(trip_ns + waits.quantile_ns(share_of_draw(draw))?);
            sum_ns += of_quorum(stored.iter().filter_map(acknowledged).collect());
        }
        sum_ns / f64::from(DRAWS)
    };
    let mut prng = Prng::new(group.into());
    let independent_ns = mean_ns(&mut |_| prng.unit());
    let coinciding_ns = mean_ns(&mut |draw| (f64::from(draw) + 0.5) / f64::from(DRAWS));
    let mut longest_ns = independent_ns.max(coinciding_ns);
    if point.get(&BLOCKING) {
        // A slot may also wait for the follower's sync before its own, and the acknowledgement for the leader's next.
        let at_leader = |draw| disks[leader?].quantile_ns((f64::from(draw) + 0.5) / f64::from(DRAWS));
        longest_ns = 2.0 * longest_ns + (0..DRAWS).filter_map(at_leader).sum::<u64>() as f64 / f64::from(DRAWS);
    }
    let with_disks_ns = commit_ns.clamp(independent_ns.min(coinciding_ns), longest_ns);
    with_disks_ns - of_quorum(stored.iter().map(|&(trip_ns, _)| trip_ns).collect())
}

const DRAWS: u32 = 2000;
