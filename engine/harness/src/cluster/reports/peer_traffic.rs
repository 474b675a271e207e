//! Counts of the traffic that crosses regions or takes relays.

use quorumbench_config::spec::Point;
use quorumbench_node::relays::Envelope;
use quorumbench_protocols::{Head, NodeId, PeerSet, Transmit};
use serde::{Deserialize, Serialize};

/// The counts of replicas in the window.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct PeerTraffic {
    /// Bytes sent to replicas of other regions.
    pub(crate) cross_region_bytes: u64,
    /// Frames passed on for a leader.
    pub(crate) relayed_frames: u64,
    /// Bytes of leaders' payloads that any replica sent, and those that relays did.
    pub(crate) payload_bytes: u64,
    pub(crate) relayed_bytes: u64,
    /// Followers that a leader took out of its routes.
    pub(crate) reroutes: u64,
}

impl PeerTraffic {
    /// Returns the replicas outside a replica's region; `None` if there is nothing to count.
    pub(crate) fn remote_replicas(point: &Point, id: NodeId) -> Option<PeerSet> {
        let is_remote = |other: &NodeId| point.region_of(other.0 as usize) != point.region_of(id.0 as usize);
        let remote: PeerSet = PeerSet::first(point.replica_nodes()).iter().filter(is_remote).collect();
        (!remote.is_empty() || point.relays().is_some()).then_some(remote)
    }

    pub(crate) fn count_turn(&mut self, transmits: &[Transmit], remote: PeerSet, reroutes: u64) {
        self.reroutes += reroutes;
        for Transmit { to, head, body } in transmits {
            let copies = to.iter().filter(|&id| remote.contains(id)).count();
            self.cross_region_bytes += (copies * (Head::BYTES + body.len())) as u64;
            let Some(envelope) = Envelope::read(head) else { continue };
            let bytes = envelope.payload_bytes(body) as u64;
            self.payload_bytes += bytes;
            if envelope.origin != head.from {
                self.relayed_frames += 1;
                self.relayed_bytes += bytes;
            }
        }
    }

    pub fn plus(self, other: Self) -> Self {
        Self {
            cross_region_bytes: self.cross_region_bytes + other.cross_region_bytes,
            relayed_frames: self.relayed_frames + other.relayed_frames,
            payload_bytes: self.payload_bytes + other.payload_bytes,
            relayed_bytes: self.relayed_bytes + other.relayed_bytes,
            reroutes: self.reroutes + other.reroutes,
        }
    }
}
