//! Schedule of the faults of a measured cluster.

use std::cmp::Reverse;
use std::mem::discriminant;

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Fault, FaultKind, Nodes, Point, Target};
use quorumbench_machines::packets::LinkLoss;
use quorumbench_machines::process::error::DriveError;
use quorumbench_node::measure::Window;
use quorumbench_node::replica::reconfiguration::{Reconfiguration, WantedVoters};
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::done::{Done, SAMPLE_NS, StopOutcome};
use super::roster::{Hit, Roster, both, only};
use crate::cluster::reports::control::Control;
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::orders::{Links, Order, ReplicaStatus, Sides};

mod sampling;
mod stops;

/// A cluster that faults can be injected into. Replicas are numbered by their ids.
pub trait FaultTarget {
    /// Returns the state that the nodes share with the conductor.
    fn control(&self) -> &Control;

    /// Returns a replica's status, the last one if it is down; `None` if unknown.
    fn status(&self, index: usize) -> Option<ReplicaStatus>;

    /// Returns the time that an order takes to reach the nodes.
    fn way_ns(&self) -> u64 {
        0
    }

    /// Kills a replica. Its connections close.
    ///
    /// # Errors
    /// An earlier failure of the replica.
    fn kill(&mut self, index: usize) -> Result<(), DriveError>;

    /// Asks a member of a system to stop. [`kill`](Self::kill) follows in any case.
    ///
    /// # Errors
    /// An earlier failure of the member, or its command for stopping cannot start.
    fn stop(&mut self, _index: usize) -> Result<(), DriveError> {
        Ok(())
    }

    /// Returns `None` while that member runs.
    fn stop_outcome(&mut self, _index: usize) -> Option<StopOutcome> {
        Some(StopOutcome::Exited)
    }

    /// Chooses the build with which stopped members restart: that of the upgrade, if there is one, or the original. Returns false
    /// while the cluster is being prepared for it.
    ///
    /// # Errors
    /// The preparation cannot start.
    fn choose_build(&mut self, _is_upgrade: bool) -> Result<bool, DriveError> {
        Ok(true)
    }

    /// Returns whether a restarted member has said since then that it serves, and the cluster has a leader.
    fn serves_since(&self, _index: usize, _since: Nanos) -> bool {
        true
    }

    /// Stops a replica for good, and leaves its connections open.
    fn power_off(&mut self, index: usize);

    /// Sets the share of packets that some links lose.
    fn set_loss(&mut self, links: &[LinkLoss]);

    /// Restarts a replica that was killed or lost its power. Does nothing if it is running.
    ///
    /// # Errors
    /// The replica cannot start, for example because its port is taken.
    fn restart(&mut self, index: usize) -> Result<(), DriveError>;

    /// Sends an order to a replica, which carries it out in its next turn and records an event. A replica that is down may get
    /// it later. For [`Order::Die`] use [`kill`](Self::kill). Clients follow the replicas, and take only [`Order::Fault`].
    fn order(&mut self, index: usize, order: Order);
}

/// The faults of a point, injected when they are due.
#[derive(Debug)]
pub struct FaultPlan {
    faults: Vec<Fault>,
    /// Start and index of each fault that is still to come, the next one last.
    begins: Vec<(Nanos, usize)>,
    /// End and index of each fault in progress, the next one last.
    ends: Vec<(Nanos, usize)>,
    /// Record of each fault.
    done: Vec<Done>,
    pub(super) roster: Roster,
    /// Slots that each replica had been delivered when it last died. After a restart it is delivered them again from its
    /// log, and must not seem to lack them.
    had: Vec<u64>,
    point: Point,
    /// Index and aim of the change of membership in progress.
    change: Option<(usize, WantedVoters)>,
    stopping: Vec<stops::Stopping>,
    /// The replicas that a rolling restart has stopped in its present pass, and the index of its last step.
    restarted: PeerSet,
    last_step: Option<usize>,
    /// Events of the whole cluster, which no single replica reports.
    pub(crate) events: Vec<(Nanos, EventKind, NodeId)>,
    turned_at: Nanos,
    sampled_at: Nanos,
}

/// Time until a fault that found no target tries again, and between two looks for the end of a change of membership.
const LOOK_AGAIN_NS: u64 = 1_000_000;

impl FaultPlan {
    pub fn new(faults: &[Fault], point: &Point, window: Window, seed: u64) -> Self {
        let begin = |(index, fault): (usize, &Fault)| (window.from + fault.at.as_nanos() as u64, index);
        let mut begins: Vec<_> = faults.iter().enumerate().map(begin).collect();
        begins.shared_sort_by_key(|&begin| Reverse(begin));
        Self {
            faults: faults.to_vec(),
            begins,
            ends: Vec::new(),
            done: vec![Done::default(); faults.len()],
            roster: Roster::new(point, seed),
            had: vec![0; point.replica_nodes()],
            point: point.clone(),
            change: None,
            stopping: Vec::new(),
            restarted: PeerSet::EMPTY,
            last_step: None,
            events: Vec::new(),
            turned_at: Nanos::ZERO,
            sampled_at: Nanos::ZERO,
        }
    }

    /// Returns the latest time for the next turn; [`Nanos::NEVER`] if nothing is left to do.
    pub fn next_at(&self, now: Nanos) -> Nanos {
        let at = |steps: &[(Nanos, usize)]| steps.last().map_or(Nanos::NEVER, |&(at, _)| at);
        let begin = at(&self.begins);
        // A fault that is due and still listed has found no target.
        let begin = if begin > now { begin } else { now + LOOK_AGAIN_NS };
        let sample = if self.faults.is_empty() { Nanos::NEVER } else { self.sampled_at + SAMPLE_NS };
        let step = if self.change.is_some() || self.awaits_replica() { now + LOOK_AGAIN_NS } else { Nanos::NEVER };
        begin.min(step).min(at(&self.ends)).min(sample.max(now + 1))
    }

    /// Starts and ends faults that are due. A fault waits while it has no target, or while another of its kind is in
    /// progress on its target, so that each has a start and an end of its own. Later faults wait with it.
    pub fn turn(&mut self, now: Nanos, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        self.turned_at = now;
        self.sample(now, cluster);
        self.follow_stops(now, cluster)?;
        self.follow_return(now, cluster);
        while let Some((_, index)) = self.ends.pop_if(|(at, _)| *at <= now) {
            self.end(now, index, cluster)?;
        }
        self.end_change(cluster);
        while let Some(&(_, index)) = self.begins.last().filter(|(at, _)| *at <= now) {
            let leader = cluster.control().leader().map(|leader| NodeId(leader as u32));
            let fault = self.faults[index];
            let hit = if fault.kind.is_rolling() {
                self.next_step(now, fault.kind, cluster)?
            } else {
                let hit = self.roster.hit(fault, leader, &self.point);
                hit.filter(|&hit| !self.must_wait(hit, fault.kind) && !self.awaits_restart(index))
            };
            let Some(hit) = hit else { break };
            self.begins.pop();
            self.begin(now, index, hit, cluster)?;
        }
        Ok(())
    }

    /// Delays the next start or end of a fault until `earliest`, and all later ones by as much. Call it before a turn.
    pub(crate) fn postpone(&mut self, earliest: Nanos) {
        // A fault that was due in the last turn waits for its target, which a later step may bring back.
        let steps = self.begins.iter_mut().chain(&mut self.ends).map(|(at, _)| at);
        let mut steps: Vec<_> = steps.filter(|at| **at > self.turned_at).collect();
        let delay_ns = steps.iter().map(|at| earliest.saturating_since(**at)).max().unwrap_or_default();
        steps.iter_mut().for_each(|at| **at += delay_ns);
    }

    /// Lists the faults in progress that end once the cluster serves again.
    pub(super) fn open_ended(&self) -> impl Iterator<Item = (&Fault, &Done)> {
        let open = self.ends.iter().take_while(|&&(at, _)| at == Nanos::NEVER);
        open.map(|&(_, index)| (&self.faults[index], &self.done[index]))
    }

    /// Lets those faults end in the next turn.
    pub(super) fn end_open_ended(&mut self, now: Nanos) {
        self.ends.iter_mut().filter(|(at, _)| *at == Nanos::NEVER).for_each(|(at, _)| *at = now);
        self.ends.shared_sort_by_key(|&end| Reverse(end));
    }

    /// Returns whether a fault is still to start, or to end at a known time.
    pub(super) fn has_timed_steps(&self) -> bool {
        !self.begins.is_empty() || self.awaits_replica() || self.ends.iter().any(|&(at, _)| at != Nanos::NEVER)
    }

    /// Gives up the faults that have not begun.
    pub(crate) fn begin_no_more(&mut self) {
        self.begins.clear();
    }

    /// Returns whether no fault is left to start or end.
    pub fn is_over(&self) -> bool {
        self.begins.is_empty() && self.ends.is_empty() && !self.awaits_replica()
    }

    /// Lists each fault with its record so far.
    pub(super) fn records(&self) -> impl Iterator<Item = (&Fault, &Done)> {
        self.faults.iter().zip(&self.done)
    }

    /// Returns each fault with its record.
    pub(crate) fn into_done(self) -> Vec<(Fault, Done)> {
        self.faults.into_iter().zip(self.done).collect()
    }

    fn begin(&mut self, now: Nanos, index: usize, hit: Hit, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        let Fault { kind, target, .. } = self.faults[index];
        let delivered = self.delivered(self.roster.members(), cluster).unwrap_or_default();
        let (voters, way_ns) = (self.point.first_cores(self.roster.voters), cluster.way_ns());
        self.done[index] = Done { hit, began: Some(now), way_ns, voters, delivered, ..Done::default() };
        match (kind, hit.node) {
            (FaultKind::Cut { .. } | FaultKind::Loss { .. } | FaultKind::Load { .. }, _) => {
                self.switch(now, index, true, cluster);
            }
            (_, None) => {}
            (_, Some(client)) if target == Target::Client => {
                cluster.order(client.0 as usize, Order::Fault { kind, on: true });
            }
            (FaultKind::Kill | FaultKind::Restart | FaultKind::PowerOff, _) => {
                hit.replicas.iter().try_for_each(|id| self.kill(id, kind, cluster))?;
            }
            (FaultKind::Stop { .. } | FaultKind::RollingRestart { .. }, _) => {
                self.last_step = kind.is_rolling().then_some(index).or(self.last_step);
                return self.begin_stop(now, index, cluster);
            }
            (FaultKind::Transfer, Some(node)) => {
                if let Some(NodeId(to)) = self.roster.next_voter(node, &self.point) {
                    cluster.order(node.0 as usize, Order::Transfer { to });
                }
            }
            (FaultKind::Split { replicas }, Some(node)) => self.split(index, node, replicas, cluster),
            (FaultKind::Reconfigure { add, remove, joint }, Some(node)) => {
                let joining = self.roster.spares.iter().take(add as usize).collect();
                let next = self.roster.voters_from(node).take(remove as usize).collect();
                let leaving = if let Target::Several(_) = target { hit.replicas } else { next };
                self.begin_change(now, index, [joining, leaving], joint, cluster);
            }
            _ => order(hit.replicas, Order::Fault { kind, on: true }, cluster),
        }
        self.plan_end(now, index);
        if kind == FaultKind::Restart { self.end(now, index, cluster) } else { Ok(()) }
    }

    /// Schedules the end of a fault that lasts from now on, if it has one.
    fn plan_end(&mut self, now: Nanos, index: usize) {
        let Fault { lasts, lasts_until_served, .. } = self.faults[index];
        if let Some(lasts) = lasts {
            // In a point that waits for responses, each end of a fault does so anyway.
            let waits = lasts_until_served && self.point.until_answered.is_none();
            self.ends.push((if waits { Nanos::NEVER } else { now + lasts.as_nanos() as u64 }, index));
            self.ends.shared_sort_by_key(|&end| Reverse(end));
        }
    }

    fn end(&mut self, now: Nanos, index: usize, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        let (Fault { kind, target, .. }, hit) = (self.faults[index], self.done[index].hit);
        self.done[index].ended = Some(now);
        let members = self.roster.members();
        let slot = self
            .delivered(members.minus(hit.replicas), cluster)
            .or_else(|| self.delivered(members, cluster).filter(|_| members.len() > 1));
        match (kind, hit.node) {
            (FaultKind::Cut { .. } | FaultKind::Loss { .. } | FaultKind::Load { .. }, _) => {
                self.switch(now, index, false, cluster);
            }
            (_, None) => {}
            (_, Some(client)) if target == Target::Client => {
                cluster.order(client.0 as usize, Order::Fault { kind, on: false });
            }
            (FaultKind::Split { .. }, Some(node)) => {
                self.events.push((now + cluster.way_ns(), EventKind::Joined, node));
                self.join(index, cluster);
            }
            _ if kind.info().effect == FaultEffect::Crash => {
                hit.replicas.iter().try_for_each(|id| self.restart(id, cluster))?;
                self.catch_up(index, hit.replicas, slot, cluster);
            }
            _ => {
                // A replica that is down will restart without this fault.
                let running = hit.replicas.minus(self.roster.down);
                if let Some(ended) = Order::of_fault(kind, false) {
                    order(running, ended, cluster);
                }
                self.catch_up(index, running, slot, cluster);
            }
        }
        Ok(())
    }

    /// Begins (`on`) or ends a fault of links or of the load.
    fn switch(&mut self, now: Nanos, index: usize, on: bool, cluster: &mut dyn FaultTarget) {
        let (kind, links) = (self.faults[index].kind, self.done[index].hit.links);
        let mut event = EventKind::of_fault(kind, on);
        let mut node = NodeId(self.point.replica_nodes() as u32);
        if let Some(Links { from, to, .. }) = links {
            node = from.replicas.iter().chain(to.replicas.iter()).next().unwrap_or(node);
            if let EventKind::Cut { ends } | EventKind::Mended { ends } = &mut event {
                *ends = [from.replicas, to.replicas];
            }
        }
        self.events.push((now + cluster.way_ns(), event, node));
        match (kind, links) {
            (FaultKind::Cut { .. }, Some(links)) => order(self.roster.running(), Order::Cut { links, on }, cluster),
            (_, Some(links)) => cluster.set_loss(&self.losses(links)),
            (_, None) => (node.0 as usize..self.point.nodes())
                .for_each(|client| cluster.order(client, Order::Fault { kind, on })),
        }
        if links.is_some() && !on {
            let slot = self.delivered(self.roster.members(), cluster);
            self.catch_up(index, self.roster.members().minus(self.roster.down), slot, cluster);
        }
    }

    /// Returns the loss of each of these links: that of its latest fault in progress, or else its own.
    fn losses(&self, links: Links) -> Vec<LinkLoss> {
        let mut in_progress: Vec<_> = self.records().filter(|(_, done)| done.is_in_progress()).collect();
        in_progress.shared_sort_by_key(|(_, done)| done.began);
        let nodes = (0..self.point.nodes() as u32).map(NodeId);
        let pairs = nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to)));
        let loss = |(from, to): (NodeId, NodeId)| {
            let way = self.point.way(from.0 as usize, to.0 as usize);
            let of_fault = in_progress.iter().rev().find_map(|(fault, done)| match fault.kind {
                FaultKind::Loss { share, .. } if done.hit.links?.includes(from, to) => Some(share.get()),
                _ => None,
            });
            LinkLoss { from, to, loss: of_fault.unwrap_or(way.loss), burst: way.loss_burst }
        };
        pairs.filter(|&(from, to)| links.includes(from, to)).map(loss).collect()
    }

    /// Kills a replica or cuts its power, and notes how many slots it had been delivered.
    fn kill(&mut self, id: NodeId, kind: FaultKind, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        if kind == FaultKind::PowerOff {
            cluster.power_off(id.0 as usize);
        } else {
            cluster.kill(id.0 as usize)?;
        }
        self.roster.down = self.roster.down.with(id);
        for done in self.done.iter_mut().filter(|done| done.ended.is_some()) {
            done.died_since = done.died_since.with(id);
        }
        self.had[id.0 as usize] = self.status(id, cluster).map_or(0, |status| status.delivered);
        Ok(())
    }

    /// Restarts a replica, and repeats the orders that still hold for it. Of two faults of a kind the later one applies, so
    /// they come in the order in which they started.
    fn restart(&mut self, id: NodeId, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        // The last status of a replica on another host arrives after the order to kill it.
        self.had[id.0 as usize] = self.status(id, cluster).map_or(0, |status| status.delivered);
        cluster.restart(id.0 as usize)?;
        self.roster.down = self.roster.down.without(id);
        let mut records: Vec<_> = self.records().collect();
        records.shared_sort_by_key(|(_, done)| done.began);
        for (fault, done) in records {
            let going_on = match fault.kind {
                FaultKind::Split { .. } => done.sides.map(Order::Split),
                FaultKind::Cut { .. } => done.hit.links.map(|links| Order::Cut { links, on: true }),
                FaultKind::Reconfigure { .. } => self.change.map(|(_, wanted)| Order::Reconfigure(wanted)),
                kind => Order::of_fault(kind, true).filter(|_| done.hit.replicas.contains(id)),
            };
            // A fault of single replicas has its catching up ended by the next fault.
            let is_awaited =
                done.catching_up.contains(id) && (fault.kind.info().needs_voter() || done.hit.links.is_some());
            let catch_up = done.behind.filter(|_| is_awaited).map(|slot| Order::CatchUp { slot });
            going_on
                .filter(|_| done.is_in_progress())
                .into_iter()
                .chain(catch_up)
                .for_each(|each| order(only(id), each, cluster));
        }
        Ok(())
    }

    /// Begins a network partition. If the fault names several replicas or a region, exactly those are cut off, and a
    /// region keeps its own clients. Otherwise the voters after the target join it until its side has `replicas`
    /// members, by default the largest minority.
    fn split(&mut self, index: usize, target: NodeId, replicas: Option<u32>, cluster: &mut dyn FaultTarget) {
        let voters = self.point.first_cores(self.roster.voters);
        let count = replicas.map_or(((voters.len() - 1) / 2).max(1), |count| count as usize);
        let side = match self.faults[index].target {
            Target::Several(nodes) => nodes.replicas(&self.point),
            _ => self.roster.voters_from(target).filter(|&id| voters.contains(id)).take(count).collect(),
        };
        let mut sides = Sides::new(target, self.point.with_all_cores(side), voters, &self.point);
        if let Target::Several(region @ Nodes::Region(_)) = self.faults[index].target {
            sides.clients = region.clients(&self.point);
        }
        self.done[index].sides = Some(sides);
        // The target comes last, since its event marks the start.
        order(self.roster.running().without(target), Order::Split(sides), cluster);
        order(only(target), Order::Split(sides), cluster);
    }

    /// Ends a split. All replicas then catch up with the longer log, or without a log with the batches of both sides.
    fn join(&mut self, index: usize, cluster: &mut dyn FaultTarget) {
        let side = self.done[index].sides.map_or(PeerSet::EMPTY, |sides| sides.replicas);
        let members = self.roster.members();
        let [near, far] = [side, members.minus(side)].map(|side| self.delivered(side, cluster).unwrap_or_default());
        let sum = (near + far).saturating_sub(self.done[index].delivered);
        let slot = near.max(far).max(if self.point.cluster.protocol.merges() { sum } else { 0 });
        order(self.roster.running(), Order::Join, cluster);
        self.catch_up(index, members.minus(self.roster.down), Some(slot), cluster);
    }

    /// Tells all replicas the new voters, so that whichever leads works towards them.
    ///
    /// The replicas that leave are those that the fault lists, or else its target and the voters after it, even if they
    /// are down. Those that join have the next free ids, which `[[links]]` can name.
    fn begin_change(
        &mut self,
        now: Nanos,
        index: usize,
        [joining, leaving]: [PeerSet; 2],
        joint: bool,
        cluster: &mut dyn FaultTarget,
    ) {
        let hit = &mut self.done[index].hit;
        hit.node = hit.node.filter(|&node| leaving.contains(node)).or(joining.iter().next());
        self.events.extend(hit.node.map(|node| (now + cluster.way_ns(), EventKind::Reconfiguring, node)));
        self.roster.spares = self.roster.spares.minus(joining);
        let wanted = WantedVoters { voters: self.roster.voters.minus(leaving) | joining, joint };
        self.change = Some((index, wanted));
        self.catch_up(index, joining, Some(self.done[index].delivered), cluster);
        order(self.roster.running(), Order::Reconfigure(wanted), cluster);
    }

    /// Ends the change of membership in progress if a leader has committed it, as of that moment.
    fn end_change(&mut self, cluster: &dyn FaultTarget) {
        let Some((index, wanted)) = self.change else { return };
        let committed_at = |id: NodeId| match cluster.status(id.0 as usize)?.reconfiguration {
            Reconfiguration::Committed { voters, at } if voters == wanted.voters => Some(at),
            _ => None,
        };
        let began = self.done[index].began.unwrap_or_default();
        let Some(at) = self.roster.all.iter().filter_map(committed_at).filter(|&at| at >= began).min() else { return };
        self.change = None;
        self.roster.removed = self.roster.removed | self.roster.voters.minus(wanted.voters);
        self.roster.voters = wanted.voters;
        self.done[index].ended = Some(at);
        self.events.extend(
            self.done[index].hit.node.map(|node| (at, EventKind::Reconfigured { voters: wanted.voters }, node)),
        );
    }

    /// Tells replicas to report when they have been delivered `slot`. Those of different groups have no slots in common, so the
    /// first core stands for its replica.
    fn catch_up(&mut self, index: usize, replicas: PeerSet, slot: Option<u64>, cluster: &mut dyn FaultTarget) {
        let replicas = self.point.first_cores(replicas);
        let Some(slot) = slot.filter(|_| !self.point.has_partial_replicas() && !replicas.is_empty()) else { return };
        // A described system that does not tell its applied index would seem to catch up at once.
        if slot == 0 && self.point.described().is_some() {
            return;
        }
        self.done[index].behind = Some(slot);
        self.done[index].catching_up = replicas;
        order(replicas, Order::CatchUp { slot }, cluster);
    }

    /// Returns the most slots delivered to one of these replicas.
    fn delivered(&self, replicas: PeerSet, cluster: &dyn FaultTarget) -> Option<u64> {
        self.point
            .first_cores(replicas)
            .iter()
            .filter_map(|id| self.status(id, cluster))
            .map(|status| status.delivered)
            .max()
    }

    /// Returns whether a fault of this kind is in progress: on one of these nodes and with an end, or on the whole cluster.
    fn must_wait(&self, hit: Hit, kind: FaultKind) -> bool {
        let is_alike =
            |fault: &Fault, done: &Done| discriminant(&fault.kind) == discriminant(&kind) && done.is_in_progress();
        let overlaps = |other: Hit| other.node == hit.node || !both(other.replicas, hit.replicas).is_empty();
        self.records().filter(|(fault, done)| is_alike(fault, done)).any(|(fault, done)| match kind {
            FaultKind::Split { .. } | FaultKind::Reconfigure { .. } => true,
            FaultKind::Cut { .. } | FaultKind::Loss { .. } | FaultKind::Load { .. } => false,
            _ => fault.lasts.is_some() && overlaps(done.hit),
        })
    }

    /// Returns whether a fault of several replicas names one that is down, and will restart.
    ///
    /// The fault waits for such a replica, and skips those that will never restart.
    fn awaits_restart(&self, index: usize) -> bool {
        let Target::Several(nodes) = self.faults[index].target else { return false };
        let is_of_replicas = self.faults[index].kind.info().takes_target();
        let is_down = |&(_, other): &(Nanos, usize)| {
            self.faults[other].kind.info().keeps_down
                && !both(self.done[other].hit.replicas, nodes.replicas(&self.point)).is_empty()
        };
        is_of_replicas && self.ends.iter().any(is_down)
    }

    /// Returns a replica's status, counting the slots delivered in earlier incarnations.
    fn status(&self, id: NodeId, cluster: &dyn FaultTarget) -> Option<ReplicaStatus> {
        let now = cluster.status(id.0 as usize)?;
        Some(ReplicaStatus { delivered: now.delivered.max(self.had[id.0 as usize]), ..now })
    }
}

fn order(replicas: PeerSet, order: Order, cluster: &mut dyn FaultTarget) {
    replicas.iter().for_each(|id| cluster.order(id.0 as usize, order));
}

#[cfg(test)]
mod tests;
