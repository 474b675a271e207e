//! `cluster.copies`: the placement of consensus groups on some of the replicas.

use quorumbench_protocols::{NodeId, PeerSet};

use crate::spec::checks::conflict::{Conflict, excluded};
use crate::spec::keys::key::Key;
use crate::spec::keys::{COPIES, ENTRY, FOLLOWERS, GROUPS, LEADER, LEARNERS, PHASE1, PHASE2, PROTOCOL, REPLICAS};
use crate::spec::settings::point::Point;

impl Point {
    /// Number of voters in each consensus group.
    pub fn copies(&self) -> usize {
        if self.has_partial_replicas() { self.cluster.copies } else { self.voters() / self.cluster.cores }
    }

    /// Returns whether each consensus group is on only some of the replicas, or of their cores.
    pub fn is_sharded(&self) -> bool {
        self.has_partial_replicas() || self.cluster.cores > 1
    }

    /// Returns whether a replica holds only some of the consensus groups, on all its cores together.
    pub fn has_partial_replicas(&self) -> bool {
        (1..self.cluster.replicas).contains(&self.cluster.copies)
    }

    /// The first voters of a consensus group. Groups take the cores in turn. Each takes the replicas after those of the previous
    /// one on its core, in a circle.
    pub fn voters_of(&self, group: u16) -> PeerSet {
        (0..self.copies()).map(|copy| NodeId(self.node_of_copy(group, copy) as u32)).collect()
    }

    /// The consensus groups that a replica takes part in, in ascending order.
    pub fn groups_of(&self, replica: NodeId) -> Vec<u16> {
        (0..self.cluster.groups)
            .filter(|&group| !self.is_sharded() || self.voters_of(group).contains(replica))
            .collect()
    }

    /// The first leader of a group, such that groups on the same replicas are led by each of them in turn. Each core continues
    /// where the previous one has ended, so that no replica leads two groups while another leads none.
    pub(in crate::spec) fn leader_in_turn(&self, group: u16) -> usize {
        let order = |group: u16| (usize::from(group) % self.cluster.cores, group);
        let first_replica = |group: u16| self.replica_of(self.node_of_copy(group, 0));
        let earlier = (0..self.cluster.groups).filter(|&other| order(other) < order(group));
        let alike = earlier.filter(|&other| first_replica(other) == first_replica(group));
        self.node_of_copy(group, alike.count() % self.copies().max(1))
    }

    fn node_of_copy(&self, group: u16, copy: usize) -> usize {
        let (core, on_core) = (usize::from(group) % self.cluster.cores, usize::from(group) / self.cluster.cores);
        core * self.cluster.replicas + (on_core * self.copies() + copy) % (self.voters() / self.cluster.cores).max(1)
    }
}

/// Keys that need the same voters in all groups.
pub(in crate::spec) static KEYS_OF_ALL_GROUPS: [&Key; 6] = [&LEARNERS, &LEADER, &PHASE1, &PHASE2, &ENTRY, &FOLLOWERS];

/// Finds a setting that excludes the number of copies.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    let cluster = &point.cluster;
    let (copies, replicas, protocol) = (cluster.copies, point.cluster.replicas, cluster.protocol);
    let places = copies * usize::from(cluster.groups);
    let (key, wrong, help) = if copies > replicas {
        (&REPLICAS, format!("{replicas}: a replica holds one copy at most"), format!("it can be at most {replicas}"))
    } else if !point.is_sharded() {
        return None;
    } else if !(protocol.has_log() && protocol.has_leader()) {
        (&PROTOCOL, format!("\"{protocol}\", which runs on all replicas"), "use a protocol that elects a leader".into())
    } else if places < replicas {
        let help = format!("set {REPLICAS} to at most {places}, or raise {GROUPS}");
        (&REPLICAS, format!("{replicas}: some would hold no group"), help)
    } else {
        let why = format!("{COPIES} {copies}, which gives each group voters of its own");
        return excluded(point, &KEYS_OF_ALL_GROUPS, &COPIES, &why);
    };
    Some(Conflict { keys: [&COPIES, key], message: format!("{COPIES} {copies} with {key} {wrong}"), help })
}
