//! Settings of replicated data types and databases.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::settings::names::names;

use super::keys;

/// A replicated data type and its synchronisation.
#[derive(Clone, Debug, PartialEq)]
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
    pub(crate) degree: usize,
}

/// A replicated database, and how its replicas resolve differences.
#[derive(Clone, Debug, PartialEq)]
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
    pub(crate) sites: usize,
}

/// Workload and faults of both: updates, lost messages, a partition, a newcomer.
#[derive(Clone, Debug, PartialEq)]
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
    /// Reads the settings of a point.
    pub fn of(point: &Point) -> Self {
        Self {
            data: point.get(&keys::CRDT_TYPE),
            sync: point.get(&keys::SYNC_KIND),
            avoid_back_propagation: point.get(&keys::AVOID_BACK_PROPAGATION),
            remove_redundant: point.get(&keys::REMOVE_REDUNDANT),
            buffer: point.get(&keys::BUFFER),
            topology: point.get(&keys::TOPOLOGY),
            degree: point.get(&keys::DEGREE),
        }
    }

    /// Mean number of neighbours in a cluster of this size.
    pub(super) fn neighbours(&self, nodes: usize) -> usize {
        match self.topology {
            Topology::Ring | Topology::Tree => 2,
            Topology::Mesh | Topology::Random => self.degree,
            Topology::Full => nodes - 1,
        }
    }
}

impl Database {
    /// Reads the settings of a point.
    pub fn of(point: &Point) -> Self {
        Self {
            digest: point.get(&keys::DIGEST),
            window: point.get(&keys::RECENT_WINDOW),
            peel: point.get(&keys::PEEL),
            deletion: point.get(&keys::DELETION),
            deletions: point.get(&keys::DELETIONS),
            retention: point.get(&keys::RETENTION),
            dormant: point.get(&keys::DORMANT),
            sites: point.get(&keys::SITES),
        }
    }
}

impl Replication {
    /// Reads the settings of a point.
    pub fn of(point: &Point) -> Self {
        Self {
            updates: point.get(&keys::UPDATES),
            update_rate: point.get(&keys::UPDATE_RATE),
            elements: point.get(&keys::ELEMENTS),
            payload: point.get(&keys::REPLICATED_PAYLOAD),
            removals: point.get(&keys::REMOVALS),
            loss: point.get(&keys::LETTER_LOSS),
            duplication: point.get(&keys::DUPLICATION),
            reorder: point.get(&keys::LETTER_REORDER),
            partition: point.get(&keys::PARTITION),
            cut_off: point.get(&keys::CUT_OFF),
            newcomer: point.get(&keys::NEWCOMER),
            trials: point.get(&keys::REPLICATION_TRIALS),
        }
    }

    /// Number of replicas that the partition cuts off, in a cluster of this size.
    pub(crate) fn cut_off_of(&self, nodes: usize) -> usize {
        ((nodes as f64 * self.cut_off) as usize).clamp(1, nodes - 1)
    }
}

names! {
    /// Replicated data type.
    CrdtType {
        GCounter = "g-counter": "a counter that only grows",
        PnCounter = "pn-counter": "a counter that goes up and down",
        OrSet = "or-set": "a set in which an addition wins over a concurrent removal",
        LwwMap = "lww-map": "a map in which the last write to a key wins",
    }
}

names! {
    /// Content of the messages between replicas.
    SyncName {
        State = "state": "the whole state, in every round",
        Delta = "delta": "the changes, until they are acknowledged",
        Op = "op": "operations, delivered exactly once and in causal order",
    }
}

names! {
    /// Graph of the replicas' neighbours.
    Topology {
        Ring = "ring": "each replica has two neighbours",
        Tree = "tree": "a binary tree: there is one path between any two replicas",
        Mesh = "mesh": "a ring in which each replica is linked to its `degree` nearest ones",
        Random = "random": "a ring with random further links, until each replica has `degree` on average",
        Full = "full": "every replica is linked to every other",
    }
}

impl Topology {
    /// Returns whether the number of neighbours can be chosen.
    pub(crate) const fn has_degree(self) -> bool {
        matches!(self, Self::Mesh | Self::Random)
    }
}

names! {
    /// Method by which two databases find their differences.
    DigestName {
        Whole = "whole": "the whole database is sent",
        Checksum = "checksum": "checksums first, and the whole database if they differ",
        Recent = "recent": "the writes of the last `window` rounds first, then checksums, and then the whole database",
        PeelBack = "peel-back": "the newest entries first, until the checksums match",
    }
}

names! {
    /// Trace that a deleted item leaves.
    DeletionName {
        None = "none": "nothing: an old copy can bring the item back",
        Certificates = "certificates": "a death certificate, for `retention` rounds",
        Dormant = "dormant": "a death certificate, which `sites` keep for `dormant` rounds more",
    }
}
