//! Schedule of the faults of a measured cluster.

use std::cmp::Reverse;
use std::mem::discriminant;

use quorumbench_protocols::{Nanos, NodeId, PeerSet, Prng};

use crate::cluster::control::Control;
use crate::cluster::event::EventKind;
use crate::cluster::orders::{Order, ReplicaStatus, Sides, WantedVoters};
use crate::measure::Window;
use crate::process::error::DriveError;
use crate::replica::rollback::Rollback;
use crate::spec::{Fault, FaultKind, Point, Target};

/// A cluster that faults can be injected into. Replicas are numbered by their ids.
pub(crate) trait FaultTarget {
    /// Returns the state that the nodes share with the conductor.
    fn control(&self) -> &Control;

    /// Returns a replica's status, the last one if it is down; `None` if unknown.
    fn status(&self, index: usize) -> Option<ReplicaStatus>;

    /// Kills a replica and waits for its end. Its connections are lost.
    ///
    /// # Errors
    /// An earlier failure of the replica.
    fn kill(&mut self, index: usize) -> Result<(), DriveError>;

    /// Restarts a killed replica. Does nothing if it is running.
    ///
    /// # Errors
    /// The replica cannot start, for example because its port is taken.
    fn restart(&mut self, index: usize) -> Result<(), DriveError>;

    /// Sends an order to a replica, which carries it out in its next turn and records an event. A replica that is down gets
    /// it later. For [`Order::Die`] use [`kill`](Self::kill). Clients follow the replicas, and take only [`Order::Fault`].
    fn order(&mut self, index: usize, order: Order);
}

/// The faults of a point, injected when they are due.
#[derive(Debug)]
pub(crate) struct FaultPlan {
    faults: Vec<Fault>,
    /// Start and index of each fault that is still to come, the next one last.
    begins: Vec<(Nanos, usize)>,
    /// End and index of each fault in progress, the next one last.
    ends: Vec<(Nanos, usize)>,
    /// Record of each fault.
    done: Vec<Done>,
    /// True for each replica that is down.
    down: Vec<bool>,
    /// Slots that each replica had been delivered when it last died. After a restart it is delivered them again from its
    /// log, and must not seem to lack them.
    had: Vec<u64>,
    point: Point,
    voters: PeerSet,
    /// Replicas that were never members.
    spares: PeerSet,
    /// Replicas that are members no more. They run on, and are left alone.
    pub(super) removed: PeerSet,
    /// Index and aim of the change of membership in progress.
    change: Option<(usize, WantedVoters)>,
    /// Events of the whole cluster, which no single replica reports.
    pub(crate) events: Vec<(Nanos, EventKind, NodeId)>,
    turned_at: Nanos,
    sampled_at: Nanos,
    prng: Prng,
}

/// Record of one fault.
#[derive(Clone, Debug, Default)]
pub(crate) struct Done {
    /// Replica hit by the fault; `None` until it begins.
    pub(crate) node: Option<usize>,
    /// Time of the order that started the fault.
    pub(crate) began: Option<Nanos>,
    /// Time of the order that ended the fault.
    pub(crate) ended: Option<Nanos>,
    /// The last slot delivered to any other replica when the fault ended.
    pub(crate) behind: Option<u64>,
    /// Replicas that were told to catch up with that slot.
    pub(super) catching_up: PeerSet,
    /// The voters when the fault began.
    pub(super) voters: PeerSet,
    /// Most slots delivered to a replica when the fault began.
    pub(super) delivered: u64,
    /// The sides, if the fault is a split.
    pub(in crate::cluster) sides: Option<Sides>,
    /// The uncommitted commands of each replica when the split ended.
    pub(super) rollbacks: Vec<(NodeId, Rollback)>,
    /// Replicas that died after the fault ended, and so may have forgotten these counts.
    pub(super) died_since: PeerSet,
    /// Samples of the replica's lag and log from then on, until the next fault.
    pub(crate) samples: Vec<Sample>,
}

impl Done {
    /// Returns the time of the order that ended the fault, or else of the one that started it.
    pub(super) fn last_step(&self) -> Option<Nanos> {
        self.ended.or(self.began)
    }
}

/// Lag and log size of the replica hit by a fault, compared with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) at: Nanos,
    /// Slots delivered to another replica and not to this one.
    pub(crate) lag: u64,
    /// Bytes of log that the replica kept in memory.
    pub(crate) kept_bytes: u64,
    /// The most bytes that another replica kept.
    pub(crate) others_kept_bytes: u64,
}

/// Time between two samples.
const SAMPLE_NS: u64 = 5_000_000;
/// Time until a fault that found no target tries again, and between two steps of a change of membership.
const LOOK_AGAIN_NS: u64 = 1_000_000;

impl FaultPlan {
    pub(crate) fn new(faults: &[Fault], point: &Point, window: Window, seed: u64) -> Self {
        let begin = |(index, fault): (usize, &Fault)| (window.from + fault.at.as_nanos() as u64, index);
        let mut begins: Vec<_> = faults.iter().enumerate().map(begin).collect();
        begins.sort_by_key(|&begin| Reverse(begin));
        Self {
            faults: faults.to_vec(),
            begins,
            ends: Vec::new(),
            done: vec![Done::default(); faults.len()],
            down: vec![false; point.cluster.replicas],
            had: vec![0; point.cluster.replicas],
            point: point.clone(),
            voters: point.voters_of(0),
            spares: PeerSet::first(point.cluster.replicas)
                .minus(PeerSet::first(point.voters() + point.cluster.observers)),
            removed: PeerSet::EMPTY,
            change: None,
            events: Vec::new(),
            turned_at: Nanos::ZERO,
            sampled_at: Nanos::ZERO,
            prng: Prng::new(seed),
        }
    }

    /// Returns the latest time for the next turn; [`Nanos::NEVER`] if nothing is left to do.
    pub(crate) fn next_at(&self, now: Nanos) -> Nanos {
        let at = |steps: &[(Nanos, usize)]| steps.last().map_or(Nanos::NEVER, |&(at, _)| at);
        let begin = at(&self.begins);
        // A fault that is due and still listed has found no target.
        let begin = if begin > now { begin } else { now + LOOK_AGAIN_NS };
        let sample = if self.faults.is_empty() { Nanos::NEVER } else { self.sampled_at + SAMPLE_NS };
        let step = if self.change.is_some() { now + LOOK_AGAIN_NS } else { Nanos::NEVER };
        begin.min(step).min(at(&self.ends)).min(sample.max(now + 1))
    }

    /// Starts and ends faults that are due. A fault waits while it has no target, or while another of its kind is in
    /// progress on its target, so that each has a start and an end of its own. Later faults wait with it.
    pub(crate) fn turn(&mut self, now: Nanos, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        self.turned_at = now;
        self.sample(now, cluster);
        while let Some((_, index)) = self.ends.pop_if(|(at, _)| *at <= now) {
            self.end(now, index, cluster)?;
        }
        while let Some(&(_, index)) = self.begins.last().filter(|(at, _)| *at <= now) {
            let Some(node) = self.target(self.faults[index], cluster) else { break };
            if self.must_wait(node, self.faults[index].kind) {
                break;
            }
            self.begins.pop();
            self.begin(now, index, node, cluster)?;
        }
        self.reconfigure(now, cluster);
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

    /// Gives up the faults that have not begun.
    pub(crate) fn begin_no_more(&mut self) {
        self.begins.clear();
    }

    /// Returns whether no fault is left to start or end.
    pub(crate) fn is_over(&self) -> bool {
        self.begins.is_empty() && self.ends.is_empty()
    }

    /// Lists each fault with its record so far.
    pub(super) fn records(&self) -> impl Iterator<Item = (&Fault, &Done)> {
        self.faults.iter().zip(&self.done)
    }

    /// Returns each fault with its record.
    pub(crate) fn into_done(self) -> Vec<(Fault, Done)> {
        self.faults.into_iter().zip(self.done).collect()
    }

    fn target(&mut self, fault: Fault, cluster: &dyn FaultTarget) -> Option<usize> {
        let members = if fault.kind.needs_voter() { self.voters } else { self.members() };
        let is_member = |index: &usize| members.contains(NodeId(*index as u32));
        let up = |index: &usize| !self.down[*index] && is_member(index);
        match fault.target {
            Target::Leader => cluster.control().leader().filter(up),
            Target::Follower => self.next_voter(cluster.control().leader().filter(up)?),
            Target::Client => Some(self.down.len()),
            Target::Any => {
                let living: Vec<usize> = (0..self.down.len()).filter(up).collect();
                (!living.is_empty()).then(|| living[self.prng.below(living.len() as u64) as usize])
            }
            // A dead replica is the usual one to replace.
            Target::Id(id) if matches!(fault.kind, FaultKind::Reconfigure { .. }) => {
                Some(id as usize).filter(is_member)
            }
            Target::Id(id) if fault.kind.needs_voter() => Some(id as usize).filter(up),
            Target::Id(id) => Some(id as usize).filter(|&id| !self.down[id]),
        }
    }

    fn members(&self) -> PeerSet {
        PeerSet::first(self.down.len()).minus(self.spares | self.removed)
    }

    fn running(&self) -> PeerSet {
        (0..self.down.len()).filter(|&index| !self.down[index]).map(|index| NodeId(index as u32)).collect()
    }

    /// Lists the voters in a circle, from `first` on.
    fn voters_from(&self, first: usize) -> impl Iterator<Item = NodeId> + use<> {
        let later = self.voters.minus(PeerSet::first(first));
        later.iter().chain(self.voters.minus(later).iter())
    }

    /// Returns the next running voter after `node`.
    fn next_voter(&self, node: usize) -> Option<usize> {
        self.voters_from(node).map(|id| id.0 as usize).find(|&next| next != node && !self.down[next])
    }

    fn begin(
        &mut self,
        now: Nanos,
        index: usize,
        node: usize,
        cluster: &mut dyn FaultTarget,
    ) -> Result<(), DriveError> {
        let fault = self.faults[index];
        let delivered = self.delivered(self.members(), cluster).unwrap_or_default();
        self.done[index] =
            Done { node: Some(node), began: Some(now), voters: self.voters, delivered, ..Done::default() };
        match fault.kind {
            kind if fault.target == Target::Client => {
                cluster.order(node, Order::Fault { kind, on: true });
                if kind == FaultKind::Restart {
                    return self.end(now, index, cluster);
                }
            }
            FaultKind::Kill => {
                self.kill(node, cluster)?;
                self.down[node] = true;
            }
            FaultKind::Restart => {
                self.kill(node, cluster)?;
                return self.end(now, index, cluster);
            }
            FaultKind::Transfer => {
                if let Some(to) = self.next_voter(node) {
                    cluster.order(node, Order::Transfer { to: to as u32 });
                }
            }
            FaultKind::Split { replicas } => self.split(index, node, replicas, cluster),
            FaultKind::Reconfigure { add, remove, joint } => {
                let joining: PeerSet = self.spares.iter().take(add as usize).collect();
                let leaving: PeerSet = self.voters_from(node).take(remove as usize).collect();
                let named =
                    leaving.contains(NodeId(node as u32)).then_some(NodeId(node as u32)).or(joining.iter().next());
                self.done[index].node = named.map(|id| id.0 as usize);
                self.events.extend(named.map(|id| (now, EventKind::Reconfiguring, id)));
                self.spares = self.spares.minus(joining);
                self.change = Some((index, WantedVoters { voters: self.voters.minus(leaving) | joining, joint }));
                self.catch_up(index, joining, Some(delivered), cluster);
            }
            kind => tell(node, kind, true, cluster),
        }
        if let Some(lasts) = fault.lasts {
            self.ends.push((now + lasts.as_nanos() as u64, index));
            self.ends.sort_by_key(|&end| Reverse(end));
        }
        Ok(())
    }

    fn end(&mut self, now: Nanos, index: usize, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        let Some(node) = self.done[index].node else { return Ok(()) };
        self.done[index].ended = Some(now);
        if let Fault { kind, target: Target::Client, .. } = self.faults[index] {
            cluster.order(node, Order::Fault { kind, on: false });
            return Ok(());
        }
        let id = NodeId(node as u32);
        if let Some(sides) = self.done[index].sides {
            self.events.push((now, EventKind::Joined, id));
            self.join(index, sides, cluster);
            return Ok(());
        }
        // Replicas of different groups have no slots in common to catch up with.
        let slot = self.delivered(self.members().without(id), cluster).filter(|_| !self.point.is_sharded());
        match self.faults[index].kind {
            FaultKind::Kill | FaultKind::Restart => {
                cluster.restart(node)?;
                self.down[node] = false;
                if let Some(sides) = self.sides() {
                    cluster.order(node, Order::Split(sides));
                }
                // Other faults in progress continue. Of two of a kind the later order applies, so repeat them in the order
                // in which they started.
                let mut others: Vec<_> = self.going_on(node).collect();
                others.sort_by_key(|(_, done)| done.began);
                others.into_iter().for_each(|(other, _)| tell(node, other.kind, true, cluster));
            }
            // The replica will restart without this fault.
            _ if self.down[node] => return Ok(()),
            kind => tell(node, kind, false, cluster),
        }
        self.catch_up(index, PeerSet::EMPTY.with(id), slot, cluster);
        Ok(())
    }

    fn split(&mut self, index: usize, node: usize, replicas: Option<u32>, cluster: &mut dyn FaultTarget) {
        let count = replicas.map_or(((self.voters.len() - 1) / 2).max(1), |count| count as usize);
        let target = NodeId(node as u32);
        let sides = Sides::new(target, self.voters_from(node).take(count).collect(), self.voters, &self.point);
        self.done[index].sides = Some(sides);
        // The target comes last, since its event marks the start.
        for id in self.running().without(target).iter().chain([target]) {
            cluster.order(id.0 as usize, Order::Split(sides));
        }
    }

    /// Ends a split. All replicas then catch up with the longer log, or without a log with the batches of both sides.
    fn join(&mut self, index: usize, sides: Sides, cluster: &mut dyn FaultTarget) {
        let [near, far] = [sides.replicas, self.members().minus(sides.replicas)]
            .map(|side| self.delivered(side, cluster).unwrap_or_default());
        let both = (near + far).saturating_sub(self.done[index].delivered);
        let slot = near.max(far).max(if self.point.cluster.protocol.has_log() { 0 } else { both });
        self.running().iter().for_each(|id| cluster.order(id.0 as usize, Order::Join));
        self.catch_up(index, self.running().minus(self.spares | self.removed), Some(slot), cluster);
    }

    /// Returns the sides of the split in progress.
    fn sides(&self) -> Option<Sides> {
        self.done.iter().filter(|done| done.ended.is_none()).find_map(|done| done.sides)
    }

    /// Ends the change of membership in progress if it is committed, and otherwise asks the leader for its next step.
    fn reconfigure(&mut self, now: Nanos, cluster: &mut dyn FaultTarget) {
        let Some((index, wanted)) = self.change else { return };
        let Some(leader) = cluster.control().leader().filter(|&leader| !self.down[leader]) else { return };
        if cluster.status(leader).and_then(|status| status.voters) != Some(wanted.voters) {
            cluster.order(leader, Order::Reconfigure(wanted));
            return;
        }
        self.change = None;
        self.removed = self.removed | self.voters.minus(wanted.voters);
        self.voters = wanted.voters;
        self.done[index].ended = Some(now);
        let kind = EventKind::Reconfigured { voters: wanted.voters };
        self.events.extend(self.done[index].node.map(|node| (now, kind, NodeId(node as u32))));
    }

    /// Tells replicas to report when they have been delivered `slot`.
    fn catch_up(&mut self, index: usize, replicas: PeerSet, slot: Option<u64>, cluster: &mut dyn FaultTarget) {
        let Some(slot) = slot else { return };
        self.done[index].behind = Some(slot);
        self.done[index].catching_up = replicas;
        replicas.iter().for_each(|id| cluster.order(id.0 as usize, Order::CatchUp { slot }));
    }

    /// Returns the most slots delivered to one of these replicas.
    fn delivered(&self, replicas: PeerSet, cluster: &dyn FaultTarget) -> Option<u64> {
        replicas.iter().filter_map(|id| self.status(id.0 as usize, cluster)).map(|status| status.delivered).max()
    }

    /// Returns the faults in progress on a replica.
    fn going_on(&self, node: usize) -> impl Iterator<Item = (&Fault, &Done)> {
        let goes_on = move |done: &Done| done.node == Some(node) && done.ended.is_none();
        self.records().filter(move |(_, done)| goes_on(done))
    }

    /// Returns whether a fault of this kind is in progress: on this replica and with an end, or on the whole cluster.
    fn must_wait(&self, node: usize, kind: FaultKind) -> bool {
        let is_kind = |fault: &Fault| discriminant(&fault.kind) == discriminant(&kind);
        match kind {
            FaultKind::Split { .. } => self.sides().is_some(),
            FaultKind::Reconfigure { .. } => self.change.is_some(),
            _ => self.going_on(node).any(|(fault, _)| fault.lasts.is_some() && is_kind(fault)),
        }
    }

    /// Kills a replica, and notes how many slots it had been delivered.
    fn kill(&mut self, node: usize, cluster: &mut dyn FaultTarget) -> Result<(), DriveError> {
        cluster.kill(node)?;
        for done in self.done.iter_mut().filter(|done| done.ended.is_some()) {
            done.died_since = done.died_since.with(NodeId(node as u32));
        }
        self.had[node] = self.status(node, cluster).map_or(0, |status| status.delivered);
        Ok(())
    }

    /// Returns a replica's status, counting the slots delivered in earlier incarnations.
    fn status(&self, node: usize, cluster: &dyn FaultTarget) -> Option<ReplicaStatus> {
        let now = cluster.status(node)?;
        Some(ReplicaStatus { delivered: now.delivered.max(self.had[node]), ..now })
    }

    /// Takes a sample of the replica hit by the last fault.
    fn sample(&mut self, now: Nanos, cluster: &dyn FaultTarget) {
        if now < self.sampled_at + SAMPLE_NS {
            return;
        }
        self.sampled_at = now;
        let healed = self.done.iter_mut().filter(|done| done.sides.is_some() && done.ended.is_some());
        if let Some(done) = healed.max_by_key(|done| done.ended) {
            let rollback = |id: NodeId| Some((id, cluster.status(id.0 as usize)?.rollback));
            done.rollbacks.retain(|&(id, _)| done.died_since.contains(id));
            done.rollbacks.extend(done.catching_up.minus(done.died_since).iter().filter_map(rollback));
        }
        let begun = (0..self.done.len()).filter(|&index| self.done[index].began.is_some());
        let Some(last) = begun.max_by_key(|&index| self.done[index].began) else { return };
        let node = match self.faults[last].kind {
            // A replica that leaves has nothing to catch up with.
            FaultKind::Reconfigure { .. } => self.done[last].catching_up.iter().next().map(|id| id.0 as usize),
            _ => self.done[last].node,
        };
        let Some(node) = node.filter(|&node| node < self.down.len() && !self.point.is_sharded()) else { return };
        let others = (0..self.down.len()).filter(|&other| other != node);
        let others: Vec<ReplicaStatus> = others.filter_map(|other| self.status(other, cluster)).collect();
        if let Some(status) = self.status(node, cluster) {
            let ahead = others.iter().map(|other| other.delivered).max().unwrap_or_default();
            self.done[last].samples.push(Sample {
                at: now,
                lag: ahead.saturating_sub(status.delivered),
                kept_bytes: status.kept.bytes,
                others_kept_bytes: others.iter().map(|other| other.kept.bytes).max().unwrap_or_default(),
            });
        }
    }
}

/// Orders a replica to start or end a fault. Some kinds have orders of their own instead.
fn tell(node: usize, kind: FaultKind, on: bool, cluster: &mut dyn FaultTarget) {
    if !matches!(kind, FaultKind::Kill | FaultKind::Restart | FaultKind::Transfer) && !kind.needs_voter() {
        cluster.order(node, Order::Fault { kind, on });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorumbench_transports::Clock;

    use super::*;
    use crate::spec::FaultKind::{Kill, Partition, Pause};
    use crate::spec::Spec;

    /// Three replicas that record their orders. The first one leads.
    struct Told {
        control: Control,
        delivered: [u64; 3],
        orders: Vec<(usize, Order)>,
    }

    impl FaultTarget for Told {
        fn control(&self) -> &Control {
            &self.control
        }

        fn status(&self, index: usize) -> Option<ReplicaStatus> {
            Some(ReplicaStatus { delivered: self.delivered[index], ..ReplicaStatus::default() })
        }

        fn kill(&mut self, _: usize) -> Result<(), DriveError> {
            Ok(())
        }

        /// Restarts the replica with nothing delivered; it has yet to read its log.
        fn restart(&mut self, index: usize) -> Result<(), DriveError> {
            self.delivered[index] = 0;
            Ok(())
        }

        fn order(&mut self, index: usize, order: Order) {
            self.orders.push((index, order));
        }
    }

    const MS: u64 = 1_000_000;

    /// Returns a fault of replica 1 that begins at `at` and lasts `lasts` milliseconds.
    fn fault(at: u64, kind: FaultKind, lasts: u64) -> Fault {
        Fault::new(Duration::from_millis(at), kind).on(Target::Id(1)).lasting(Duration::from_millis(lasts))
    }

    fn start(faults: &[Fault]) -> (FaultPlan, Told) {
        let spec = Spec::parse("name = 'plan'", "plan.toml", &[]).expect("a valid config");
        let plan = FaultPlan::new(faults, &spec.points()[0], Window { from: Nanos(0), until: Nanos(10_000 * MS) }, 1);
        let control = Control::new(Clock::start());
        control.note(EventKind::Leader, NodeId(0));
        (plan, Told { control, delivered: [0; 3], orders: Vec::new() })
    }

    /// Returns the faults that replica 1 is told to begin or end, each with the time in milliseconds.
    fn orders(faults: &[Fault]) -> Vec<(u64, FaultKind, bool)> {
        let (mut plan, mut told) = start(faults);
        let mut orders = Vec::new();
        for at in 0..1000 {
            plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
            for order in told.orders.drain(..) {
                match order {
                    (1, Order::Fault { kind, on }) => orders.push((at, kind, on)),
                    other => assert!(matches!(other, (1, Order::CatchUp { .. })), "{other:?}"),
                }
            }
        }
        orders
    }

    #[test]
    fn the_lag_of_a_restarted_replica_excludes_its_own_log() {
        let (mut plan, mut told) = start(&[fault(100, Kill, 50)]);
        let delivered = [[1000, 1000, 990], [1040, 1000, 1030], [1050, 0, 1040], [1060, 700, 1050], [1070, 1065, 1070]];
        for (at, delivered) in [100, 150, 160, 170, 180].into_iter().zip(delivered) {
            told.delivered = delivered;
            plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
        }
        let lags: Vec<_> = plan.done[0].samples.iter().map(|sample| sample.lag).collect();
        assert_eq!(lags, [40, 50, 60, 5]);
    }

    #[test]
    fn other_faults_continue_after_a_restart() {
        let orders = orders(&[fault(100, Partition, 300), fault(110, Pause, 20), fault(150, Kill, 50)]);
        assert_eq!(orders[..3], [(100, Partition, true), (110, Pause, true), (130, Pause, false)]);
        assert_eq!(orders[3..], [(200, Partition, true), (400, Partition, false)]);
    }

    #[test]
    fn two_of_a_kind_go_on_in_the_order_in_which_they_began() {
        let [first, second] = [3, 7].map(|factor| FaultKind::Slow { factor });
        let for_ever = |at, kind| Fault { lasts: None, ..fault(at, kind, 0) };
        let orders = orders(&[for_ever(120, second), for_ever(100, first), fault(150, Kill, 50)]);
        assert_eq!(orders, [(100, first, true), (120, second, true), (200, first, true), (200, second, true)]);
    }

    #[test]
    fn a_fault_waits_until_another_of_its_kind_is_over() {
        let orders = orders(&[fault(100, Pause, 200), fault(200, Pause, 200)]);
        assert_eq!(orders, [(100, Pause, true), (300, Pause, false), (300, Pause, true), (500, Pause, false)]);
    }

    #[test]
    fn a_dead_replica_is_not_told_that_a_fault_ended() {
        assert_eq!(orders(&[fault(100, Partition, 50), fault(110, Kill, 100)]), [(100, Partition, true)]);
    }
}
