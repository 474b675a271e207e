//! Injects faults into started members, and checks that they took effect.
//!
//! `stop`, `kill`, `restart` and `pause` are signals. With `power-off`, a member stops with its connections open, is killed
//! before it restarts, and keeps the data that it had not synced.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::spec::Placement;
use quorumbench_harness::cluster::StopOutcome;
use quorumbench_harness::cluster::faults::running::Cluster as _;
use quorumbench_harness::cluster::faults::{ActiveFaults, FaultTarget};
use quorumbench_harness::cluster::reports::control::Control;
use quorumbench_harness::cluster::reports::event::EventKind;
use quorumbench_harness::cluster::reports::orders::{Order, ReplicaStatus};
use quorumbench_machines::packets::{LinkFault, LinkLoss};
use quorumbench_machines::process::error::DriveError;
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::client_host::ToClients;
use super::clients::FaultState;
use super::{PAUSE, SystemCluster};

impl SystemCluster {
    pub(super) fn set_paused(&mut self, id: usize, is_paused: bool) {
        self.members.iter_mut().for_each(|members| members.set_paused(id, is_paused));
        self.stopped_since[id] = None;
    }

    /// Ends the slowdown of a member's disk, if it has one.
    pub(super) fn end_sync_delay(&mut self, id: usize) {
        let former = std::mem::take(&mut self.faults[id].slowdowns.disk);
        self.update_sync_delay(id, former);
    }

    /// Passes a change of a member's slowdown on to its processes, and notes if the one that has ended had no effect.
    fn update_sync_delay(&mut self, id: usize, former: Duration) {
        let extra = self.faults[id].slowdowns.disk;
        if extra != former
            && let Some(members) = &mut self.members
            && members.set_sync_delay(id, extra) == 0
            && !former.is_zero()
        {
            self.never_delayed.get_or_insert(id);
        }
    }

    /// Fails if a member answers a status request that was sent after all its processes had stopped.
    pub(super) fn check_stopped_members(&mut self) -> io::Result<()> {
        // A driver may tell a role from its own cache.
        let (Some(members), None) = (&self.members, &self.drivers) else { return Ok(()) };
        for id in (0..self.faults.len()).filter(|&id| !members.is_running(id)) {
            match self.stopped_since[id] {
                None if members.has_running_thread(id) => {}
                None => self.stopped_since[id] = Some(self.now()),
                Some(since) if self.service.board.lock().members[id].answered_question_at > since => {
                    return Err(self.not_reached(id, if members.is_up(id) { "paused" } else { "killed" }));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Kills a member, and fails if its port stays open. A pause reaches the same processes, so this also tests that for a driver.
    pub(super) fn check_kill(&mut self, id: usize) -> io::Result<()> {
        self.kill_member(id);
        let began = Instant::now();
        while self.listens(id) {
            if began.elapsed() > MAX_CLOSING_TIME {
                return Err(self.not_reached(id, "killed"));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    pub(super) fn start_member(&mut self, id: usize) -> io::Result<()> {
        self.set_killed(id, false);
        self.stopped_since[id] = None;
        self.members.as_mut().map_or(Ok(()), |members| members.start(id, &self.network))
    }

    pub(super) fn kill_member(&mut self, id: usize) {
        self.members.iter_mut().for_each(|members| members.kill(id));
        self.stopping = self.stopping.without(NodeId(id as u32));
        self.set_killed(id, true);
    }

    fn set_killed(&self, id: usize, is_killed: bool) {
        self.service.set_killed(id, is_killed);
        self.hosted_clients.tell(&ToClients::Killed(id, is_killed));
    }

    /// Tells the mover, or the firewalls of the hosts, which links the faults of the members cut or slow down.
    pub(super) fn update_links(&self) {
        self.network.set_faults(self.link_faults());
        let Some(members) = &self.members else { return };
        let all = PeerSet::first(self.faults.len());
        for id in all.iter() {
            let to = all.without(id).iter().filter(|&other| self.is_cut(id, other)).collect();
            let from = all.without(id).iter().filter(|&other| self.is_cut(other, id)).collect();
            members.set_cuts(id.0 as usize, [to, from]);
        }
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        [from, to].into_iter().filter_map(|node| self.faults.get(node.0 as usize)).any(|faults| faults.loses(from, to))
    }

    fn link_faults(&self) -> Vec<LinkFault> {
        let nodes = (0..self.service.point.nodes() as u32).map(NodeId);
        let at = |node: NodeId| self.faults.get(node.0 as usize);
        let fault = |(from, to)| LinkFault {
            is_cut: self.is_cut(from, to),
            extra_ns: at(from).map_or(0, |faults| faults.slowdowns.link.as_nanos() as u64),
        };
        let pairs = nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to)));
        pairs.map(fault).collect()
    }

    /// Tells the clients that a fault begins or ends now.
    fn note_fault(&self) {
        let has_link_fault = self.has_loss || self.link_faults().iter().any(|link| link.is_cut || link.extra_ns > 0);
        // A firewall cannot tell the clients of one host apart, so each stops using its connections.
        let point = &self.service.point;
        let clients = (point.replica_nodes()..point.nodes()).filter(|_| point.cluster.placement == Placement::Hosts);
        let unreachable = |client: NodeId| {
            let members = PeerSet::first(self.faults.len()).iter();
            members.filter(|&id| self.is_cut(client, id) || self.is_cut(id, client)).map(|id| 1_u64 << id.0).sum()
        };
        let unreachable = clients.map(|client| unreachable(NodeId(client as u32))).collect();
        let state = FaultState { has_link_fault, is_stopping: !self.stopping.is_empty(), unreachable };
        self.service.note_fault(&state);
        self.hosted_clients.tell(&ToClients::Fault(state));
    }

    fn not_reached(&self, id: usize, fault: &str) -> io::Error {
        let address = self.service.settings.cluster[id].client;
        io::Error::other(format!(
            "member {id} still answers at {address} although it was {fault}, so faults do not reach its server, and there is no \
             verdict. The server must be a process that the member's command starts, and not one of a daemon such as Docker's. \
             Stop the servers that are left"
        ))
    }
}

impl FaultTarget for SystemCluster {
    fn control(&self) -> &Control {
        &self.service.control
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        let delivered = self.service.board.lock().members[index].status.applied;
        Some(ReplicaStatus { delivered, ..ReplicaStatus::default() })
    }

    fn stop(&mut self, index: usize) -> Result<(), DriveError> {
        self.stopping = self.stopping.with(NodeId(index as u32));
        self.note_fault();
        self.set_paused(index, false);
        let stopped = self.members.as_mut().map_or(Ok(()), |members| members.stop(index, &self.network));
        stopped.map_err(|error| self.failed(error))
    }

    fn stop_outcome(&mut self, index: usize) -> Option<StopOutcome> {
        self.service.hurry();
        self.members.as_mut()?.stop_outcome(index)
    }

    fn choose_build(&mut self, is_upgrade: bool) -> Result<bool, DriveError> {
        self.prepare_build(is_upgrade).map_err(|error| self.failed(error))
    }

    fn serves_since(&self, index: usize, since: Nanos) -> bool {
        self.has_returned(index, since)
    }

    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        self.look(&mut || true).or_else(|error| self.give_up_member(error)).map_err(|error| self.failed(error))?;
        // Only a member that was stopped gracefully changes its build.
        if let Some(members) = self.members.as_mut().filter(|_| self.stopping.contains(NodeId(index as u32))) {
            members.are_upgraded[index] = self.rolling.is_upgrade;
        }
        self.note(EventKind::Killed, index);
        self.note_fault();
        self.kill_member(index);
        // On a busy machine, commands may have succeeded since.
        self.note_fault();
        Ok(())
    }

    fn power_off(&mut self, index: usize) {
        self.set_paused(index, true);
        self.faults[index].is_off = true;
        self.note(EventKind::Killed, index);
        self.note_fault();
    }

    fn set_loss(&mut self, links: &[LinkLoss]) {
        self.network.set_loss(links);
        self.has_loss = true;
        self.note_fault();
    }

    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        if self.members.as_ref().is_none_or(|members| members.is_up(index) && !self.faults[index].is_off) {
            return Ok(());
        }
        self.kill_member(index);
        self.end_sync_delay(index);
        self.faults[index] = ActiveFaults::default();
        self.update_links();
        self.restarted = Some(index);
        self.note(EventKind::Restarted, index);
        self.note_fault();
        if self.service.point.has_rolling_restart() {
            self.await_return(index, self.now());
        }
        self.start_member(index).map_err(|error| self.failed(error))
    }

    fn order(&mut self, index: usize, order: Order) {
        let Some(faults) = self.faults.get_mut(index) else {
            self.clients.order(NodeId(index as u32), order);
            return self.hosted_clients.tell(&ToClients::Order(NodeId(index as u32), order));
        };
        let (was_paused, former_delay) = (faults.paused, faults.slowdowns.disk);
        let event = faults.take(order, NodeId(index as u32), 0);
        if faults.paused != was_paused {
            self.set_paused(index, !was_paused);
        }
        self.update_sync_delay(index, former_delay);
        match order {
            Order::Transfer { to } => self.service.hand_over(index, to as usize),
            // Only a status from after the fault shows that the member has caught up.
            Order::CatchUp { .. } => self.service.board.lock().members[index].status.serves = false,
            _ => {}
        }
        self.update_links();
        self.note_fault();
        event.into_iter().for_each(|kind| self.note(kind, index));
    }
}

/// The longest time for which the port of a killed member stays open.
const MAX_CLOSING_TIME: Duration = Duration::from_secs(3);
