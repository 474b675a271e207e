//! Settings of the protocols that order no commands: gossip, SWIM, replicated data types and databases.

use std::time::Duration;

use quorumbench_protocols::swim::Targets;
use serde::{Deserialize, Serialize};

use super::names::{
    Acts, CrdtType, DeletionName, DigestName, Exchange, Interest, Judging, PartnerChoice, Pulls, Rounds, Stop, Style,
    SyncName, Topology, Toss, View,
};

/// Rules by which an update spreads, described in `docs/gossip.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a key of the config")]
pub struct Gossip {
    /// Algorithm.
    pub style: Style,
    /// Direction in which updates travel in a contact.
    pub exchange: Exchange,
    /// Reason for which a node loses interest in a rumor.
    pub interest: Interest,
    /// Way in which a node loses interest.
    pub stop: Stop,
    /// Number of useless contacts, or cycles, after which a node loses interest; with a coin, it does so with probability
    /// 1/k after each.
    pub k: usize,
    /// Partners that a node contacts in a cycle.
    pub fanout: usize,
    /// Choice of partners among the nodes in the view.
    pub partners: PartnerChoice,
    /// Exponent a: the probability of a partner at distance d is proportional to d^-a.
    pub exponent: f64,
    /// Nodes that a node knows, and may contact.
    pub view: View,
    /// Nodes in an active view.
    pub view_size: usize,
    /// Nodes in a passive view.
    pub passive_size: usize,
    /// Updates in a trial over a tree; the last one is measured.
    pub broadcasts: usize,
    /// Cycles after which a node requests an update that was only announced to it.
    pub graft_timeout: usize,
    /// Timing of the nodes' turns.
    pub rounds: Rounds,
    /// Mean delay of a message, with asynchronous rounds.
    pub latency: Duration,
    /// Updates that spread at the same time.
    pub rumors: usize,
    /// Share of the nodes that crash in a cycle.
    pub crash: f64,
    /// Share of the nodes that join in a cycle.
    pub join: f64,
    /// Nodes that are absent at first.
    #[serde(default)]
    pub newcomers: usize,
    /// Cycles after which they join.
    #[serde(default)]
    pub newcomers_after: usize,
    /// Cycles between a node's contacts of anti-entropy beside its rumors; 0 for none.
    #[serde(default)]
    pub anti_entropy_every: usize,
    /// An update from such a contact becomes a rumor again.
    #[serde(default)]
    pub redistribute: bool,
    /// Traffic includes digests.
    #[serde(default)]
    pub count_digests: bool,
    /// Contacts that a node accepts in a cycle; `None` for unlimited.
    pub connection_limit: Option<usize>,
    /// Further partners that a node tries after a refusal; `None` for unlimited.
    pub hunt_limit: Option<usize>,
    /// If two nodes that both know a rumor meet, only the smaller counter rises.
    pub minimize: bool,
    /// Time at which a node decides whether its partner already knew the update.
    pub judging: Judging,
    /// A useful contact resets the counter to zero.
    pub reset: bool,
    /// Counting of several nodes that pull from one node in the same cycle and already knew the update.
    pub pulls: Pulls,
    /// Time at which a blind node tosses its coin.
    pub toss: Toss,
    /// Time at which a node begins to spread an update that it received.
    pub acts: Acts,
    /// Length of a cycle.
    pub interval: Duration,
    /// Epidemics simulated for each point.
    pub trials: usize,
    /// Size of the update in bytes.
    pub payload: usize,
    /// Share of sent updates that are lost.
    pub loss: f64,
}

impl Gossip {
    /// Returns whether nodes run anti-entropy, alone or beside rumors.
    pub fn has_digests(&self) -> bool {
        self.style == Style::AntiEntropy || self.anti_entropy_every > 0
    }

    /// Returns whether nodes know only some of the others.
    pub fn is_partial(&self) -> bool {
        self.view == View::Partial || self.style == Style::Plumtree
    }
}

/// Rules and trials of failure detection, described in `docs/swim.md`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swim {
    /// Length of a period.
    pub period: Duration,
    /// Timing of the nodes' periods.
    pub clocks: Rounds,
    /// Choice of the member to ping.
    pub targets: Targets,
    /// Members that are asked for an indirect ping.
    pub indirect: usize,
    /// Periods in which a suspected member can refute.
    pub suspicion: usize,
    /// Most updates on one message.
    pub piggyback: usize,
    /// Messages on which a node sends an update, in multiples of the logarithm of the number of nodes.
    pub retransmit: usize,
    /// Nodes that crash: those with the lowest ids.
    pub crashes: usize,
    /// Nodes that handle messages late: those with the highest ids.
    pub slow_nodes: usize,
    /// Mean wait of a message at a slow node.
    pub slow_by: Duration,
    /// Periods of a trial before the crash.
    pub periods_before: usize,
    /// Periods of a trial after the crash.
    pub periods_after: usize,
    /// Trials of each point.
    pub trials: usize,
}

impl Swim {
    /// Periods of a trial.
    pub const fn periods(&self) -> usize {
        self.periods_before + self.periods_after
    }
}

/// A replicated data type and its synchronisation. `docs/crdt.md` has the rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Crdt {
    /// Replicated data type.
    pub data: CrdtType,
    /// Content of the messages between replicas.
    pub sync: SyncName,
    /// Deltas are not sent back to the replica that they came from.
    pub avoid_back_propagation: bool,
    /// Only the new part of a received delta is forwarded.
    pub remove_redundant: bool,
    /// Deltas kept for neighbours that have not acknowledged them; `None` for unlimited.
    pub buffer: Option<usize>,
    /// Graph of the replicas' neighbours.
    pub topology: Topology,
    /// Number of neighbours of each replica.
    pub degree: usize,
}

/// A replicated database, and how its replicas resolve differences.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Database {
    /// Method by which two replicas find their differences.
    pub digest: DigestName,
    /// Rounds for which an update is recent.
    pub window: usize,
    /// Entries in each message of the peel-back method.
    pub peel: usize,
    /// Trace that a deleted item leaves.
    pub deletion: DeletionName,
    /// Number of deleted items.
    pub deletions: usize,
    /// Rounds for which every replica keeps a death certificate.
    pub retention: usize,
    /// Further rounds for which its sites keep a dormant death certificate.
    pub dormant: usize,
    /// Sites that keep each dormant death certificate.
    pub sites: usize,
}

/// Workload and faults of both: updates, lost messages, a partition, a newcomer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replication {
    /// Updates, over all replicas.
    pub updates: usize,
    /// Updates in a round, over all replicas.
    pub update_rate: f64,
    /// Distinct elements or keys that updates choose from.
    pub elements: usize,
    /// Bytes of an element or a value.
    pub payload: usize,
    /// Share of updates that remove or decrement.
    pub removals: f64,
    /// Share of messages that are lost.
    pub loss: f64,
    /// Share of messages that are delivered twice.
    pub duplication: f64,
    /// Share of messages that are some rounds late.
    pub reorder: f64,
    /// Rounds for which the network is partitioned.
    pub partition: usize,
    /// Share of the replicas on the smaller side of the partition.
    pub cut_off: f64,
    /// A new replica joins at the end.
    pub newcomer: bool,
    /// Trials of each point.
    pub trials: usize,
}

impl Crdt {
    /// Mean number of neighbours in a cluster of this size.
    pub(super) fn neighbours(&self, nodes: usize) -> usize {
        match self.topology {
            Topology::Ring | Topology::Tree => 2,
            Topology::Mesh | Topology::Random => self.degree,
            Topology::Full => nodes - 1,
        }
    }
}

impl Replication {
    /// Number of replicas that the partition cuts off, in a cluster of this size.
    pub fn cut_off_of(&self, nodes: usize) -> usize {
        ((nodes as f64 * self.cut_off) as usize).clamp(1, nodes - 1)
    }
}
