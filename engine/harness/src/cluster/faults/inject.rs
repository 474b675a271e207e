//! Carries out the conductor's orders: their meaning for any replica, and their effect on a replica's thread.

use std::ops::ControlFlow;
use std::thread;
use std::time::Duration;

use quorumbench_config::spec::FaultKind;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, PeerSet};
use quorumbench_transports::Transport;
use quorumbench_transports::shape::Faulty;

use crate::cluster::nodes::log::Log;
use crate::cluster::nodes::replica::Replica;
use crate::cluster::reports::control::LOOK_NS;
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::orders::{Links, Order, ReplicaStatus, Shared, Sides};

/// Faults in progress on a replica, in real or virtual time.
#[derive(Debug, Default)]
pub struct ActiveFaults {
    /// Takes no turns. Frames to it are queued.
    pub paused: bool,
    /// Set after a power-off. The replica is paused until it is told to die.
    pub is_off: bool,
    /// Loses all frames, whatever the sides. Its connections stay open.
    isolated: bool,
    /// Loses frames from and to the other side.
    sides: Option<Sides>,
    /// Loses frames over these links.
    cuts: Vec<Links>,
    pub slowdowns: Slowdowns,
    /// Bytes received when the last fault ended.
    pub received: u64,
    /// Each fault has a target of its own, because another may end before the replica has reached the first.
    pub behind: Vec<CatchUpTarget>,
}

/// The ways in which a replica is slowed down. Real and virtual time each name all fields, so that neither can miss a new one.
#[derive(Clone, Copy, Debug, Default)]
pub struct Slowdowns {
    /// Extra delay of outgoing frames.
    pub link: Duration,
    /// Extra time of each sync.
    pub disk: Duration,
    /// Extra time of each turn, in multiples of its own.
    pub(crate) cpu: u32,
}

/// The slot that other replicas had reached when a fault ended, and the bytes that this one had received.
#[derive(Debug)]
pub struct CatchUpTarget {
    slot: u64,
    received: u64,
}

impl ActiveFaults {
    /// Carries out an order to replica `id`, which has got `received` bytes so far. Returns the event to record.
    pub fn follow(
        &mut self,
        now: Nanos,
        order: Order,
        id: NodeId,
        replica: &mut dyn Replica,
        received: u64,
    ) -> Option<EventKind> {
        match order {
            Order::Transfer { to } => replica.transfer(NodeId(to)),
            Order::HandOver { to } => replica.hand_over(NodeId(to)),
            Order::Split(Sides { replicas, .. }) => {
                let all = PeerSet::first(PeerSet::CAPACITY);
                replica.begin_split(now, if replicas.contains(id) { replicas } else { all.minus(replicas) });
            }
            Order::Join => replica.end_split(now),
            Order::Reconfigure(wanted) => replica.approach(wanted),
            _ => {}
        }
        self.take(order, id, received)
    }

    /// Carries out the part of an order that needs nothing of the replica itself.
    pub fn take(&mut self, order: Order, id: NodeId, received: u64) -> Option<EventKind> {
        match order {
            Order::Die => return (!self.is_off).then_some(EventKind::Killed),
            Order::Transfer { .. } => return Some(EventKind::Transfer),
            Order::Fault { kind, on } => return self.switch(kind, on, received),
            Order::Split(sides) => {
                self.sides = Some(sides);
                return (sides.target == id).then_some(EventKind::Split { side: sides.replicas });
            }
            Order::Join => (self.sides, self.received) = (None, received),
            Order::Cut { links, on: true } => self.cuts.push(links),
            Order::Cut { links, on: false } => {
                self.cuts.iter().position(|cut| *cut == links).map(|index| self.cuts.remove(index));
                self.received = received;
            }
            Order::HandOver { .. } | Order::Reconfigure(_) => {}
            Order::CatchUp { slot } => self.behind.push(CatchUpTarget { slot, received: self.received }),
        }
        None
    }

    /// Removes the targets that a replica has reached with `delivered` slots and `received` bytes, and returns an event for
    /// each.
    pub fn catch_up(&mut self, delivered: u64, received: u64) -> Vec<EventKind> {
        let reached = self.behind.extract_if(.., |target| delivered >= target.slot);
        reached.map(|target| EventKind::CaughtUp { slot: target.slot, bytes: received - target.received }).collect()
    }

    /// Returns whether frames from one node to another are lost, if this replica is one of the two.
    pub fn loses(&self, from: NodeId, to: NodeId) -> bool {
        let is_split = self.sides.is_some_and(|sides| sides.separates(from, to));
        self.isolated || is_split || self.cuts.iter().any(|cut| cut.includes(from, to))
    }

    fn switch(&mut self, kind: FaultKind, on: bool, received: u64) -> Option<EventKind> {
        if !on {
            self.received = received;
        }
        match kind {
            // The whole process was stopped, by the conductor, which records that itself.
            FaultKind::Pause if !on && !self.paused => return None,
            FaultKind::Pause => self.paused = on,
            FaultKind::Partition => self.isolated = on,
            FaultKind::SlowLink { extra } => self.slowdowns.link = if on { extra } else { Duration::ZERO },
            FaultKind::SlowDisk { extra } => self.slowdowns.disk = if on { extra } else { Duration::ZERO },
            FaultKind::Slow { factor } => self.slowdowns.cpu = if on { factor.saturating_sub(1) } else { 0 },
            FaultKind::PowerOff => (self.paused, self.is_off) = (on, on),
            // These have orders of their own, or do not reach a replica.
            FaultKind::Kill
            | FaultKind::Restart
            | FaultKind::Stop { .. }
            | FaultKind::RollingRestart { .. }
            | FaultKind::Transfer
            | FaultKind::Split { .. }
            | FaultKind::Reconfigure { .. }
            | FaultKind::Cut { .. }
            | FaultKind::Loss { .. }
            | FaultKind::Load { .. } => {}
        }
        Some(EventKind::of_fault(kind, on))
    }
}

/// Applies faults to a replica's thread, and publishes the replica's status.
pub(crate) struct FaultInjector<'a> {
    id: NodeId,
    shared: &'a Shared,
    /// Transport to the other nodes, with the faults of the replica's links.
    pub(crate) link: Faulty<&'a mut (dyn Transport + 'a)>,
    faults: ActiveFaults,
    /// Sleep still owed to reach the slowdown factor; negative after sleeping too long.
    rest_ns: i64,
    /// Bytes of the frames received. The transport's own count has more, such as the probes of a new QUIC connection.
    received: u64,
}

impl<'a> FaultInjector<'a> {
    pub(crate) fn new(id: NodeId, transport: &'a mut (dyn Transport + 'a), shared: &'a Shared) -> Self {
        let link = Faulty::new(transport, shared.control.clock());
        Self { id, shared, link, faults: ActiveFaults::default(), rest_ns: 0, received: 0 }
    }

    /// Counts the frames of the next turn, in a run with faults.
    pub(crate) fn count(&mut self, inbox: &[Frame]) {
        if self.shared.status.is_some() {
            self.received += inbox.iter().map(|frame| (Head::BYTES + frame.body.len()) as u64).sum::<u64>();
        }
    }

    /// Carries out the orders received since the last turn, and waits for more while the replica is paused. Breaks if the
    /// replica is to end.
    pub(crate) fn obey(&mut self, replica: &mut dyn Replica, mut log: Option<&mut Log>) -> ControlFlow<()> {
        loop {
            match self.shared.orders.take() {
                Some(order) => self.follow(order, replica, log.as_deref_mut())?,
                None if self.faults.paused && !self.shared.control.stopped() => thread::sleep(PAUSE),
                None if self.faults.is_off => return ControlFlow::Break(()),
                None => return ControlFlow::Continue(()),
            }
        }
    }

    fn follow(&mut self, order: Order, replica: &mut dyn Replica, log: Option<&mut Log>) -> ControlFlow<()> {
        if let Some(kind) =
            self.faults.follow(self.shared.control.clock().now(), order, self.id, replica, self.received)
        {
            self.shared.control.note(kind, self.id);
        }
        let others = (0..self.shared.nodes as u32).map(NodeId).filter(|&other| other != self.id);
        let unreached = others.clone().filter(|&other| self.faults.loses(self.id, other)).collect();
        self.link.cut_directions(unreached, others.filter(|&other| self.faults.loses(other, self.id)).collect());
        let Slowdowns { link, disk, cpu } = self.faults.slowdowns;
        self.link.delay(link);
        if let Some(log) = log {
            log.slow_down(disk);
        }
        if cpu == 0 {
            self.rest_ns = 0;
        }
        if order == Order::Die { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Publishes status and caught-up slots after a turn that began at `began`, and sleeps if the replica is slowed
    /// down.
    pub(crate) fn after_turn(&mut self, began: Nanos, replica: &mut dyn Replica) {
        if let Some(published) = &self.shared.status {
            let status = ReplicaStatus { received_bytes: self.received, ..replica.status() };
            *published.lock() = status;
            if !self.faults.behind.is_empty() {
                for kind in self.faults.catch_up(status.delivered, self.received) {
                    self.shared.control.note(kind, self.id);
                }
            }
        }
        if self.faults.slowdowns.cpu > 0 {
            self.rest(self.shared.control.clock().now().saturating_since(began));
        }
    }

    /// Sleeps for a turn of `took_ns`, as the slowdown factor demands. Short sleeps are saved up.
    fn rest(&mut self, took_ns: u64) {
        self.rest_ns += (took_ns * u64::from(self.faults.slowdowns.cpu)).cast_signed();
        while self.rest_ns >= SHORTEST_REST_NS && !self.shared.control.stopped() {
            let before = self.shared.control.clock().now();
            thread::sleep(Duration::from_nanos(self.rest_ns.cast_unsigned().min(LOOK_NS)));
            self.rest_ns -= self.shared.control.clock().now().saturating_since(before).cast_signed();
        }
    }
}

/// Shortest sleep worth a system call; less is added to the next one.
const SHORTEST_REST_NS: i64 = 100_000;

/// Time between two checks of a paused replica for new orders.
const PAUSE: Duration = Duration::from_micros(200);

#[cfg(test)]
mod tests {
    use super::*;

    /// A stopped process learns of a pause only from its end.
    #[test]
    fn bytes_of_catching_up_count_from_the_end_of_a_fault() {
        for kind in [FaultKind::Pause, FaultKind::Partition] {
            let mut faults = ActiveFaults { received: 100, ..ActiveFaults::default() };
            faults.switch(kind, false, 9_000);
            assert_eq!(faults.received, 9_000, "{kind:?}");
        }
    }

    #[test]
    fn each_fault_is_caught_up_with_by_itself() {
        let behind = [(100, 7_000), (200, 9_000)].map(|(slot, received)| CatchUpTarget { slot, received });
        let mut faults = ActiveFaults { behind: behind.into(), ..ActiveFaults::default() };
        assert_eq!(faults.catch_up(99, 9_000), []);
        assert_eq!(faults.catch_up(150, 9_500), [EventKind::CaughtUp { slot: 100, bytes: 2_500 }]);
        assert_eq!(faults.catch_up(150, 9_600), [], "it is said once");
        assert_eq!(faults.catch_up(200, 9_700), [EventKind::CaughtUp { slot: 200, bytes: 700 }]);
    }
}
