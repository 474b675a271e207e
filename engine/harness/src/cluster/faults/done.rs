//! The record of a fault: whom it hit, when, and how far these replicas fell behind.

use quorumbench_config::spec::{Fault, FaultKind, Nodes, Point, Target};
use quorumbench_config::text::joined;
use quorumbench_node::replica::rollback::Rollback;
use quorumbench_protocols::{Nanos, NodeId, PeerSet};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::roster::Hit;
use crate::cluster::reports::orders::{NodeSet, Sides};

/// Record of one fault.
#[derive(Clone, Debug, Default)]
pub struct Done {
    /// Nothing until the fault begins.
    pub(super) hit: Hit,
    /// Time of the order that started the fault.
    pub(super) began: Option<Nanos>,
    /// Time of the order that ended the fault.
    pub(super) ended: Option<Nanos>,
    /// The time at which the replicas of a graceful stop had exited, and the worst way in which one did.
    pub(super) exited: Option<(Nanos, StopOutcome)>,
    /// The time at which the replica of a rolling restart served again, and had caught up.
    pub(super) back: Option<Nanos>,
    /// Time that these orders took to reach the nodes.
    pub(super) way_ns: u64,
    /// The last slot delivered to any other replica when the fault ended.
    pub(super) behind: Option<u64>,
    /// Replicas that were told to catch up with that slot.
    pub(super) catching_up: PeerSet,
    /// The voters when the fault began.
    pub(super) voters: PeerSet,
    /// Most slots delivered to a replica when the fault began.
    pub(super) delivered: u64,
    /// The sides, if the fault is a split.
    pub(super) sides: Option<Sides>,
    /// The uncommitted commands of each replica when the split ended.
    pub(super) rollbacks: Vec<(NodeId, Rollback)>,
    /// Replicas that died after the fault ended, and so may have forgotten these counts.
    pub(super) died_since: PeerSet,
    /// Samples of the replica's lag and log from then on, until the next fault.
    pub(super) samples: Vec<Sample>,
}

/// The end of a graceful stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StopOutcome {
    Exited,
    /// The description's command `stop` failed, and the signal ended the member.
    CommandFailed,
    /// The grace period ran out.
    Killed,
}

/// A graceful stop. Times count from its start, unless they say otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StopReport {
    pub grace_ns: u64,
    /// Null if the replica still ran when the point ended.
    pub outcome: Option<StopOutcome>,
    pub exited_after_ns: Option<u64>,
    /// The time until it served again and had caught up; null unless that happened in a rolling restart.
    pub back_after_ns: Option<u64>,
    /// The same from the start of the rolling restart, or of its rollback.
    pub elapsed_ns: Option<u64>,
    pub is_rollback: bool,
}

impl StopReport {
    /// Returns the report of one of a plan's faults; `None` unless that is a stop, and has begun.
    pub(super) fn of((fault, done): &(Fault, Done), all: &[(Fault, Done)]) -> Option<Self> {
        let (grace, began) = fault.kind.grace().zip(done.began)?;
        let of_pass = all.iter().filter(|(other, _)| (other.kind, other.at) == (fault.kind, fault.at));
        let pass_began = of_pass.filter_map(|(_, done)| done.began).min()?;
        Some(Self {
            grace_ns: grace.as_nanos() as u64,
            outcome: done.exited.map(|(_, outcome)| outcome),
            exited_after_ns: done.exited.map(|(at, _)| at.saturating_since(began)),
            back_after_ns: done.back.map(|at| at.saturating_since(began)),
            elapsed_ns: done.back.map(|at| at.saturating_since(pass_began)),
            is_rollback: matches!(fault.kind, FaultKind::RollingRestart { is_rollback: true, .. }),
        })
    }
}

/// Lag and log size of the replica hit by a fault, compared with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) at: Nanos,
    /// Most slots delivered to another replica.
    pub(super) ahead: u64,
    /// Slots delivered to another replica and not to this one.
    pub(super) lag: u64,
    /// Bytes of log that the replica kept in memory.
    pub(super) kept_bytes: u64,
    /// The most bytes that another replica kept.
    pub(super) others_kept_bytes: u64,
    pub(super) received_bytes: u64,
}

/// Time between two samples.
pub(super) const SAMPLE_NS: u64 = 5_000_000;

impl Done {
    /// Returns the time of the order that ended the fault, or else of the exit after a stop, or of the order that started it.
    pub(super) fn last_step(&self) -> Option<Nanos> {
        self.ended.or(self.exited.map(|(at, _)| at)).or(self.began)
    }

    pub(super) fn is_in_progress(&self) -> bool {
        self.began.is_some() && self.ended.is_none()
    }

    /// Names the links or the several replicas that a fault hit, as the subject of a sentence; empty for other faults.
    pub(super) fn subject(&self, fault: &Fault, point: &Point) -> String {
        match (self.hit.links, fault.target, &point.network.round_trips) {
            (Some(links), ..) => {
                let is_single = [links.from, links.to]
                    .iter()
                    .all(|end| end.replicas.len() == point.cluster.cores && end.clients.is_empty());
                let [from, to] = [links.from, links.to].map(|end| end_text(end, point));
                let ends = match links.one_way {
                    true => format!("from {from} to {to}"),
                    false if from == to => format!("among {from}"),
                    false => format!("between {from} and {to}"),
                };
                format!("{} link {ends}", if is_single { "the" } else { "each" })
            }
            (_, Target::Several(Nodes::Region(region)), Some(regions)) => format!("region {}", regions.names()[region]),
            _ if self.hit.replicas.len() > point.cluster.cores => {
                format!("each of {}", replicas_text(self.hit.replicas, point))
            }
            _ => String::new(),
        }
    }
}

fn end_text(end: NodeSet, point: &Point) -> String {
    let has_all_clients = end.clients.len() == point.load.clients;
    let region = end
        .clients
        .iter()
        .next()
        .and_then(|first| point.region_names().get(point.replica_nodes() + first.0 as usize).copied());
    let clients = region
        .filter(|_| !has_all_clients)
        .map_or_else(|| "the clients".into(), |name| format!("the clients in {name}"));
    match (end.replicas.len(), !end.clients.is_empty()) {
        (0, _) => clients,
        (count, true) if count == point.replica_nodes() && has_all_clients => "all nodes".into(),
        (count, false) if count == point.replica_nodes() => "the replicas".into(),
        (_, true) => format!("{} with {clients}", replicas_text(end.replicas, point)),
        (_, false) => replicas_text(end.replicas, point),
    }
}

fn replicas_text(nodes: PeerSet, point: &Point) -> String {
    let ids: Vec<String> = point.first_cores(nodes).iter().map(|id| id.0.to_string()).collect();
    format!("replica{} {}", if ids.len() > 1 { "s" } else { "" }, joined(&ids, "and"))
}
