//! Graceful stops, and the steps of a rolling restart.
//!
//! A replica first hands over each group that it leads, if its protocol can. A member of a system does what its program does. A step
//! of a rolling restart begins once the replica before it has caught up, and the commands that it held up have ended.

use quorumbench_config::fault_kinds::RestartOrder;
use quorumbench_config::spec::FaultKind;
use quorumbench_machines::process::error::DriveError;
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::{FaultPlan, FaultTarget};
use crate::cluster::faults::done::StopOutcome;
use crate::cluster::faults::roster::{Hit, only};
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::orders::Order;

/// A replica that was asked to stop, and still runs.
#[derive(Debug)]
pub(super) struct Stopping {
    fault: usize,
    node: NodeId,
    kill_at: Nanos,
    /// The number of handovers that it was asked for, and the time of the next.
    handovers: usize,
    hand_over_at: Nanos,
}

impl FaultPlan {
    pub(super) fn begin_stop(
        &mut self,
        now: Nanos,
        fault: usize,
        cluster: &mut dyn FaultTarget,
    ) -> Result<(), DriveError> {
        let kill_at = now + self.faults[fault].kind.grace().unwrap_or_default().as_nanos() as u64;
        for node in self.done[fault].hit.replicas.iter() {
            self.events.push((now + cluster.way_ns(), EventKind::Stopping, node));
            self.stopping.push(Stopping { fault, node, kill_at, handovers: 0, hand_over_at: now });
            self.roster.down = self.roster.down.with(node);
            cluster.stop(node.0 as usize)?;
        }
        Ok(())
    }

    /// Ends the replicas that have stopped or whose time is over. Their fault lasts from the last exit.
    pub(super) fn follow_stops(&mut self, now: Nanos, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        for index in (0..self.stopping.len()).rev() {
            let Stopping { fault, node, kill_at, .. } = self.stopping[index];
            let outcome = if self.point.cluster.protocol.is_system() {
                cluster.stop_outcome(node.0 as usize)
            } else {
                self.hand_over(now, index, cluster).then_some(StopOutcome::Exited)
            };
            let Some(outcome) = outcome.or((now >= kill_at).then_some(StopOutcome::Killed)) else { continue };
            self.stopping.remove(index);
            self.kill(node, FaultKind::Kill, cluster)?;
            let worst = self.done[fault].exited.map_or(outcome, |(_, other)| other.max(outcome));
            self.done[fault].exited = Some((now, worst));
            if self.stopping.iter().all(|other| other.fault != fault) {
                self.plan_end(now, fault);
            }
        }
        Ok(())
    }

    /// Asks a stopping replica to hand over, each time to another successor. Returns whether nothing is left to hand over.
    fn hand_over(&mut self, now: Nanos, index: usize, cluster: &mut dyn FaultTarget) -> bool {
        let Stopping { node, handovers, hand_over_at, .. } = self.stopping[index];
        let replicas = self.point.cluster.replicas as u32;
        let is_candidate = |id: &NodeId| id.0 / replicas == node.0 / replicas && !self.roster.down.contains(*id);
        // A successor that has yet to restart would have to hand over again.
        let (mut successors, others): (Vec<_>, Vec<_>) =
            self.roster.voters_from(node).filter(is_candidate).partition(|&id| self.restarted.contains(id));
        successors.extend(others);
        let leads = cluster.status(node.0 as usize).is_some_and(|status| status.groups_led > 0);
        // Its successor may still need its vote.
        let awaits_election = handovers > 0 && cluster.control().leader() == Some(node.0 as usize);
        if !self.point.cluster.protocol.hands_over() || successors.is_empty() || !leads && !awaits_election {
            return true;
        }
        if now >= hand_over_at {
            cluster.order(node.0 as usize, Order::HandOver { to: successors[handovers % successors.len()].0 });
            self.stopping[index].handovers += 1;
            self.stopping[index].hand_over_at = now + self.point.cluster.election_timeout.as_nanos() as u64;
        }
        false
    }

    /// Notes the time at which the replica of the last step serves and has caught up, and the commands that it held up have ended.
    pub(super) fn follow_return(&mut self, now: Nanos, cluster: &dyn FaultTarget) {
        let Some(step) = self.last_step else { return };
        let done = &self.done[step];
        let (Some(node), Some(restarted_at), None) = (done.hit.node, done.ended, done.back) else { return };
        let has_caught_up =
            done.catching_up.is_empty() || cluster.control().has_caught_up(node, restarted_at, done.behind);
        let is_served = cluster.control().served_until() >= Some(restarted_at);
        if cluster.serves_since(node.0 as usize, restarted_at) && has_caught_up && is_served {
            self.done[step].back = Some(now);
        }
    }

    /// Chooses the replica of a rolling restart's next step; `None` if it must wait.
    pub(super) fn next_step(
        &mut self,
        now: Nanos,
        kind: FaultKind,
        cluster: &mut dyn FaultTarget,
    ) -> Result<Option<Hit>, DriveError> {
        let FaultKind::RollingRestart { order, wait, is_rollback, .. } = kind else { return Ok(None) };
        let is_early = |step: usize| self.done[step].back.is_none_or(|back| now < back + wait.as_nanos() as u64);
        if self.last_step.is_some_and(is_early) || !self.roster.down.is_empty() {
            return Ok(None);
        }
        if self.restarted == self.roster.all {
            self.restarted = PeerSet::EMPTY;
        }
        if self.restarted.is_empty() && !cluster.choose_build(!is_rollback)? {
            return Ok(None);
        }
        let leader = cluster.control().leader().map(|leader| NodeId(leader as u32));
        let left = self.point.first_cores(self.roster.all.minus(self.restarted));
        let first = match order {
            RestartOrder::LeaderFirst => leader.filter(|_| self.restarted.is_empty()),
            RestartOrder::LeaderLast => left.iter().find(|&id| Some(id) != leader),
        };
        let hit = first.or(left.iter().next()).and_then(|next| Hit::of_replicas(only(next), &self.point));
        self.restarted = hit.map_or(self.restarted, |hit| self.restarted | hit.replicas);
        Ok(hit)
    }

    /// Returns whether a replica is stopping, or that of the last step is not back.
    pub(super) fn awaits_replica(&self) -> bool {
        !self.stopping.is_empty() || self.last_step.is_some_and(|step| self.done[step].back.is_none())
    }

    /// Returns the time until which the window stays open after a rolling restart: as long as it was before it.
    pub(crate) fn after_rolling_restart(&self) -> Option<Nanos> {
        let step = self.last_step?;
        Some(self.done[step].back? + self.faults[step].at.as_nanos() as u64)
    }

    /// Returns the finished steps of a rolling restart, and all of them.
    pub(crate) fn rolling_steps(&self) -> [usize; 2] {
        let steps = || self.records().filter(|(fault, _)| fault.kind.is_rolling());
        [steps().filter(|(_, done)| done.back.is_some()).count(), steps().count()]
    }
}
