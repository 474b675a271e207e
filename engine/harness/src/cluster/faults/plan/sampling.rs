//! Samples of the lag and the logs of the replicas that a fault has hit.

use quorumbench_config::spec::FaultKind;
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::{FaultPlan, FaultTarget};
use crate::cluster::faults::done::{Done, SAMPLE_NS, Sample};
use crate::cluster::faults::roster::only;

impl FaultPlan {
    /// Takes a sample of the slowest replica that the last fault hit.
    pub(super) fn sample(&mut self, now: Nanos, cluster: &dyn FaultTarget) {
        if now < self.sampled_at + SAMPLE_NS {
            return;
        }
        self.sampled_at = now;
        if !self.point.cluster.protocol.info().reports_log {
            return;
        }
        let healed = self.done.iter_mut().filter(|done| done.sides.is_some() && done.ended.is_some());
        // Miners have no log whose slots could be overwritten. Their family counts reverted blocks.
        let has_counts = self.point.cluster.protocol.has_log() || !self.point.cluster.protocol.is_chain();
        if let Some(done) = healed.max_by_key(|done| done.ended).filter(|_| has_counts) {
            let rollback = |id: NodeId| Some((id, cluster.status(id.0 as usize)?.rollback));
            done.rollbacks.retain(|&(id, _)| done.died_since.contains(id));
            let survivors = self.point.with_all_cores(done.catching_up).minus(done.died_since);
            done.rollbacks.extend(survivors.iter().filter_map(rollback));
        }
        let begun = (0..self.done.len()).filter(|&index| self.done[index].began.is_some());
        let Some(last) = begun.max_by_key(|&index| self.done[index].began) else { return };
        let Done { hit, catching_up, .. } = self.done[last];
        let watched = match self.faults[last].kind {
            // A replica that leaves has nothing to catch up with.
            FaultKind::Reconfigure { .. } => catching_up,
            _ if hit.links.is_some() => self.roster.members().minus(self.roster.down),
            _ => hit.replicas,
        };
        let slowest = self
            .point
            .first_cores(watched)
            .iter()
            .min_by_key(|&id| self.status(id, cluster).map(|status| status.delivered));
        let Some(node) = slowest.filter(|_| !self.point.has_partial_replicas()) else { return };
        let others = self.point.first_cores(self.roster.all).without(node);
        if let Some(status) = self.status(node, cluster) {
            let ahead = self.delivered(others, cluster).unwrap_or_default();
            let kept_bytes = self.kept_bytes(only(node), cluster);
            let others_kept_bytes = self.kept_bytes(others, cluster);
            self.done[last].samples.push(Sample {
                at: Nanos(now.0.saturating_sub(cluster.way_ns())),
                ahead,
                lag: ahead.saturating_sub(status.delivered),
                received_bytes: status.received_bytes,
                kept_bytes,
                others_kept_bytes,
            });
        }
    }

    /// Returns the most log that one of these replicas keeps in memory, on all its cores together.
    fn kept_bytes(&self, replicas: PeerSet, cluster: &dyn FaultTarget) -> u64 {
        let nodes = self.point.with_all_cores(replicas).iter().map(|id| id.0 as usize);
        let of_nodes = nodes.filter_map(|id| Some((id, cluster.status(id)?.kept.bytes)));
        self.point.by_replica(of_nodes, u64::saturating_add).into_iter().max().unwrap_or_default()
    }
}
