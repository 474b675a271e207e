//! The settings that a node of a protocol gets.

use quorumbench_protocols::{Config, Nanos, NodeId};

use crate::spec::settings::point::Point;

impl Point {
    /// Returns the settings of a replica's node in one consensus group.
    pub fn protocol_config(&self, id: NodeId, group: u16) -> Config {
        let cluster = &self.cluster;
        let voters = self.voters();
        Config {
            observers: (voters..voters + cluster.learners).map(|id| NodeId(id as u32)).collect(),
            voters: self.voters_of(group),
            group,
            follower_reads: self.reads.followers,
            first_leader: self.first_leader(group).map(|id| NodeId(id as u32)),
            window: self.batch.window,
            election_timeout: Nanos(cluster.election_timeout.as_nanos() as u64),
            heartbeat: Nanos(cluster.heartbeat.as_nanos() as u64),
            backoff: Nanos(cluster.backoff.as_nanos() as u64),
            quorums: self.quorums(),
            ..Config::new(id, voters)
        }
    }
}
