//! Reports of single nodes.

use std::iter::Sum;

use hdrhistogram::Histogram;
use quorumbench_node::load::samples::Samples;
use quorumbench_node::measure::{ClientTimes, OperationRecording, Recording, Staleness, histogram};
use quorumbench_node::replica::node::{Counts, Leading, NodeStats};
use quorumbench_transports::Counters;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::connections::Readings;
use super::peer_traffic::PeerTraffic;
use super::stalls::Stalls;
use crate::check::witness::{ClientTrace, ReplicaTrace};

/// Resources that threads used between two moments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// CPU time: of whole processes, where nodes have their own; otherwise of the nodes' threads and of those that write
    /// files for them. Polling before a sleep is left out, here and in the next two.
    pub cpu_ns: u64,
    /// Highest CPU time of one node's own thread, or of the turns of all replicas or all clients on a shared one.
    pub busiest_cpu_ns: u64,
    /// Longest wait of one node's thread for a core; `None` in virtual time, and where the kernel does not say.
    pub core_wait_ns: Option<u64>,
    /// Counters of the transports.
    pub counters: Counters,
}

impl Usage {
    /// Adds up two threads' usage.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            cpu_ns: self.cpu_ns + other.cpu_ns,
            busiest_cpu_ns: self.busiest_cpu_ns.max(other.busiest_cpu_ns),
            core_wait_ns: self.core_wait_ns.max(other.core_wait_ns),
            counters: self.counters.plus(other.counters),
        }
    }
}

/// Peak memory of the nodes' processes in bytes, from their start to the end of the point, including traces where these are
/// kept. `None` where one process runs all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Memory {
    /// Largest resident set of any replica.
    pub(crate) replica_rss_bytes: Option<u64>,
    /// Largest resident set of any client.
    pub(crate) client_rss_bytes: Option<u64>,
}

/// Results of a node, whether it ran on a thread, in a process or in virtual time.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeReport {
    /// Resources that the node used in the window.
    pub usage: Usage,
    /// CPU time of the node's process in the window; other nodes may share the process.
    pub process_cpu_ns: u64,
    /// CPU time of the node's thread in the window, if other nodes share the thread.
    pub shared_thread_cpu_ns: Option<u64>,
    /// The time in the window that a virtual disk spent on bytes.
    pub disk_ns: u64,
    /// The time in the window for which a virtual NIC sent, and received.
    pub nic_ns: [u64; 2],
    /// Peers that a replica sent to, added up over its turns in the window.
    pub sends: u64,
    pub peer_traffic: PeerTraffic,
    /// Samples of a client, and those of a replica for each consensus group.
    pub samples: Samples<ClientTimes>,
    pub leading: Vec<Leading>,
    /// The protocol's own counters in the window, since the replica's last start.
    pub counts: Counts,
    /// Statistics in the window.
    pub stats: NodeStats,
    /// Statistics from start to end.
    pub total: NodeStats,
    /// Commands among them that were not durable on the node at the end.
    pub unsynced_commands: u64,
    /// Consensus groups that the node led when the window opened, and when it closed; 0 while it was down.
    pub groups_led: [u32; 2],
    /// Peak memory, if the node had a process of its own.
    pub peak_rss_bytes: Option<u64>,
    /// Size that datagrams had reached on all connections at the end, if the transport has any.
    pub datagram_bytes: Option<u16>,
    pub connections: Vec<Readings>,
    pub timings: Option<Timings>,
    pub stalls: Stalls,
    /// Writes that a replica of a store has, by the replica that accepted them.
    pub writes: Vec<u64>,
    /// Recording of a client that began, without its finished intervals.
    pub recording: Option<Recording>,
    pub operations: Option<Box<OperationRecording>>,
    /// Traces of a replica, for each group and incarnation. Processes send traces in pieces instead.
    #[serde(skip)]
    pub applied: Vec<ReplicaTrace>,
    /// Measurements of a replica that only its family reads. Processes send them in pieces too.
    #[serde(skip)]
    pub notes: Vec<u8>,
    /// Traces of a client, for each group.
    #[serde(skip)]
    pub asked: Vec<ClientTrace>,
}

/// Durations that a node measured, other than those of commands. Each histogram may be empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Timings {
    /// Durations of log writes in the window.
    #[serde(with = "quorumbench_node::measure::v2")]
    pub log_writes: Histogram<u64>,
    /// Lateness of each frame that the node's emulated links released.
    #[serde(with = "quorumbench_node::measure::v2")]
    pub lateness: Histogram<u64>,
    /// Staleness of a replica that merges.
    pub staleness: Option<Box<Staleness>>,
}

impl NodeReport {
    /// Combines the reports of two incarnations of one node, of which `self` is the earlier.
    #[must_use]
    pub(crate) fn followed_by(self, later: Self) -> Self {
        let busiest_cpu_ns = self.usage.busiest_cpu_ns + later.usage.busiest_cpu_ns;
        let core_wait_ns = self.usage.core_wait_ns.zip(later.usage.core_wait_ns).map(|(first, then)| first + then);
        Self {
            usage: Usage { busiest_cpu_ns, core_wait_ns, ..self.usage.plus(later.usage) },
            process_cpu_ns: self.process_cpu_ns + later.process_cpu_ns,
            peer_traffic: self.peer_traffic.plus(later.peer_traffic),
            sends: self.sends + later.sends,
            stats: self.stats.plus(later.stats),
            total: self.total.plus(later.total),
            groups_led: [self.groups_led[0], later.groups_led[1]],
            peak_rss_bytes: self.peak_rss_bytes.max(later.peak_rss_bytes),
            timings: Some(self.timings.iter().chain(&later.timings).sum()),
            stalls: [&self.stalls, &later.stalls].into_iter().collect(),
            applied: later.applied.into_iter().chain(self.applied).collect(),
            ..later
        }
    }
}

impl Timings {
    /// Records how long each write of a log took.
    pub(crate) fn wrote(&mut self, took_ns: &[u64]) {
        took_ns.iter().for_each(|&took_ns| self.log_writes.saturating_record(took_ns));
    }

    pub fn merged(&mut self, staleness: Option<&Staleness>) {
        if let Some(staleness) = staleness {
            staleness.add_to(&mut self.staleness);
        }
    }
}

impl Default for Timings {
    fn default() -> Self {
        Self { log_writes: histogram(), lateness: histogram(), staleness: None }
    }
}

impl<'a> Sum<&'a Self> for Timings {
    fn sum<I: Iterator<Item = &'a Self>>(all: I) -> Self {
        let mut sum = Self::default();
        for more in all {
            sum.merged(more.staleness.as_deref());
            sum.log_writes += &more.log_writes;
            sum.lateness += &more.lateness;
        }
        sum
    }
}
