//! The utilisation of each node's CPU, links, disk and window.

use quorumbench_config::spec::Point;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::node_report::NodeReport;

/// The utilisation of the nodes in the window. A share is null where no node has the role, or where it is not measured.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Nodes")]
pub struct NodeUses {
    /// The highest `busy` of a leader.
    pub(crate) leader_busy: Option<f64>,
    /// The same of any other replica.
    pub(crate) follower_busy: Option<f64>,
    /// The same of a client.
    pub(crate) client_busy: Option<f64>,
    /// The highest `window_full`.
    pub(crate) window_full: Option<f64>,
    /// The highest `sent_bytes_per_s` of a leader.
    pub(crate) leader_bytes_per_s: Option<f64>,
    /// True if polling spared the nodes so many sleeps that their CPU time would be over 15 % higher without it.
    pub(crate) polled: bool,
    /// The nodes by id, replicas first.
    pub each: Vec<NodeUse>,
}

/// The utilisation of one node.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeUse {
    pub role: NodeRole,
    /// CPU time without polling, as a share of the window: of the node's thread, or of all threads of a system's member.
    pub busy: Option<f64>,
    /// The share of the window for which its thread waited for a core.
    pub core_wait: Option<f64>,
    /// The share of the window for which its protocol had no room for a batch; the highest of its groups.
    pub window_full: Option<f64>,
    pub sent_bytes_per_s: Option<f64>,
    pub received_bytes_per_s: Option<f64>,
    /// The share of the window for which its NIC sent; absent without `network.nic`.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "card_sent")]
    pub nic_sent: Option<f64>,
    /// The same for receiving.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "card_received")]
    pub nic_received: Option<f64>,
    /// Commands that it had applied at the end, and that were not on its disk yet.
    #[serde(skip)]
    pub(crate) unsynced_commands: u64,
    #[serde(skip)]
    pub unstored: Unstored,
}

/// Measurements that serve only to name a bottleneck.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unstored {
    /// The share of the window for which the node's thread worked, for any node, or waited for a core.
    pub(crate) runnable: f64,
    /// Bytes a second to all other replicas.
    pub(crate) peer_bytes_per_s: f64,
    /// The share of the window that the log's writes took; in virtual time without their syncs.
    pub writing: f64,
    pub writes_per_s: f64,
    /// The mean commit and the shortest, in the slowest group that the node led.
    pub commit_ns: Option<(u64, u64)>,
}

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    /// A replica that led a group when the window opened or closed.
    Leader,
    Follower,
    /// A replica of a protocol without a leader.
    Replica,
    Client,
}

impl NodeRole {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Replica => "replica",
            Self::Client => "client",
        }
    }
}

impl NodeUses {
    pub fn of(point: &Point, reports: &[NodeReport], window_ns: u64) -> Self {
        let each: Vec<_> =
            reports.iter().enumerate().map(|(id, node)| NodeUse::of(point, id, node, window_ns)).collect();
        let highest = |roles: &[NodeRole], of: fn(&NodeUse) -> Option<f64>| {
            each.iter().filter(|node| roles.contains(&node.role)).filter_map(of).reduce(f64::max)
        };
        Self {
            leader_busy: highest(&[NodeRole::Leader], |node| node.busy),
            follower_busy: highest(&[NodeRole::Follower, NodeRole::Replica], |node| node.busy),
            client_busy: highest(&[NodeRole::Client], |node| node.busy),
            window_full: highest(&[NodeRole::Leader, NodeRole::Replica], |node| node.window_full),
            leader_bytes_per_s: highest(&[NodeRole::Leader], |node| node.sent_bytes_per_s),
            polled: !point.cluster.wait.polls() && has_spared_sleeps(reports),
            each,
        }
    }
}

/// Returns whether polling may have spared much CPU time. Each turn of a replica could have begun with a sleep.
fn has_spared_sleeps(reports: &[NodeReport]) -> bool {
    let sum = |of: fn(&NodeReport) -> u64| reports.iter().map(of).sum::<u64>() as f64;
    let spared_ns = sum(|node| node.usage.counters.polling_cpu_ns).min(sum(|node| node.stats.turns) * SLEEP_NS);
    spared_ns > 0.15 * sum(|node| node.usage.cpu_ns)
}

/// The CPU time of a sleep with its waking, on a virtual machine.
const SLEEP_NS: f64 = 4_000.0;

impl NodeUse {
    fn of(point: &Point, id: usize, node: &NodeReport, window_ns: u64) -> Self {
        let protocol = point.cluster.protocol;
        let role = match () {
            () if id >= point.replica_nodes() => NodeRole::Client,
            () if !protocol.has_leader() => NodeRole::Replica,
            () if node.groups_led == [0, 0] => NodeRole::Follower,
            () => NodeRole::Leader,
        };
        let share = |ns: u64| (1e4 * ns as f64 / window_ns as f64).round() / 1e4;
        let per_s = |count: u64| (count as f64 * 1e9 / window_ns as f64).round();
        let usage = node.usage;
        let busy = if !protocol.info().has_one_thread && role != NodeRole::Client {
            Some(share(usage.cpu_ns)).filter(|_| id < point.started_replicas())
        } else {
            let cpu_ns = if node.shared_thread_cpu_ns.is_some() { usage.cpu_ns } else { usage.busiest_cpu_ns };
            Some(share(cpu_ns).min(1.0))
        };
        let thread_busy = busy.map(|busy| node.shared_thread_cpu_ns.map_or(busy, share));
        let core_wait = usage.core_wait_ns.map(share);
        let writes = node.timings.as_ref().map(|timings| &timings.log_writes);
        let [nic_sent, nic_received] = node.nic_ns.map(|ns| point.nic().map(|_| share(ns).min(1.0)));
        let led = || node.leading.iter().filter(|_| matches!(role, NodeRole::Leader | NodeRole::Replica));
        Self {
            role,
            busy,
            core_wait,
            window_full: led().map(|leading| leading.full_ns).max().map(share),
            sent_bytes_per_s: Some(per_s(usage.counters.sent_bytes)).filter(|_| protocol.info().reports_traffic),
            received_bytes_per_s: Some(per_s(usage.counters.received_bytes))
                .filter(|_| protocol.info().reports_traffic),
            nic_sent,
            nic_received,
            unsynced_commands: node.unsynced_commands,
            unstored: Unstored {
                runnable: thread_busy.unwrap_or_default() + core_wait.unwrap_or_default(),
                peer_bytes_per_s: per_s(node.stats.message_bytes),
                writing: share(node.disk_ns + writes.map_or(0.0, |writes| writes.mean() * writes.len() as f64) as u64),
                writes_per_s: per_s(writes.map_or(0, hdrhistogram::Histogram::len)),
                commit_ns: led().filter_map(|leading| leading.commit_ns.zip(leading.min_commit_ns)).max(),
            },
        }
    }
}
