//! `cluster.copies`: the placement of consensus groups on some of the replicas.

use quorumbench_protocols::{NodeId, PeerSet};

use super::conflict::{Conflict, excluded};
use super::keys::{COPIES, ENTRY, FOLLOWERS, GROUPS, LEADER, OBSERVERS, PHASE1, PHASE2, PROTOCOL, REPLICAS};
use super::point::Point;

impl Point {
    /// Number of voters in each consensus group.
    pub fn copies(&self) -> usize {
        if self.is_sharded() { self.cluster.copies } else { self.voters() }
    }

    /// Returns whether each consensus group is on only some of the replicas.
    pub fn is_sharded(&self) -> bool {
        (1..self.cluster.replicas).contains(&self.cluster.copies)
    }

    /// The first voters of a consensus group. Each group takes the replicas after those of the previous one, in a circle.
    pub fn voters_of(&self, group: u16) -> PeerSet {
        (0..self.copies()).map(|copy| NodeId(self.replica_of(group, copy) as u32)).collect()
    }

    /// The consensus groups that a replica takes part in, in ascending order.
    pub fn groups_of(&self, replica: NodeId) -> Vec<u16> {
        (0..self.cluster.groups)
            .filter(|&group| !self.is_sharded() || self.voters_of(group).contains(replica))
            .collect()
    }

    /// The first leader of a group, such that groups on the same replicas are led by each of them in turn.
    pub(super) fn leader_in_turn(&self, group: u16) -> usize {
        let alike = (0..group).filter(|&earlier| self.replica_of(earlier, 0) == self.replica_of(group, 0));
        self.replica_of(group, alike.count() % self.copies().max(1))
    }

    fn replica_of(&self, group: u16, copy: usize) -> usize {
        (usize::from(group) * self.copies() + copy) % self.voters().max(1)
    }
}

/// Finds a setting that excludes the number of copies.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let cluster = &point.cluster;
    let (copies, replicas, protocol) = (cluster.copies, cluster.replicas, cluster.protocol);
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
        let of_all_groups = [&OBSERVERS, &LEADER, &PHASE1, &PHASE2, &ENTRY, &FOLLOWERS];
        return excluded(point, &of_all_groups, &COPIES, &why);
    };
    Some(Conflict { keys: [&COPIES, key], message: format!("{COPIES} {copies} with {key} {wrong}"), help })
}
