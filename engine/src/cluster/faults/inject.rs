//! Carries out the conductor's orders on a replica's thread, and publishes the replica's status.

use std::ops::ControlFlow;
use std::thread;
use std::time::Duration;

use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::Transport;
use quorumbench_transports::shape::Faulty;

use crate::cluster::control::{EventKind, LOOK_NS};
use crate::cluster::log::Log;
use crate::cluster::orders::{Order, Shared, Sides};
use crate::cluster::replica::Replica;
use crate::spec::FaultKind;

/// Faults injected into a running replica.
pub(crate) struct FaultInjector<'a> {
    id: NodeId,
    shared: &'a Shared,
    /// Transport to the other nodes, with the faults of the replica's links.
    pub(crate) link: Faulty<&'a mut (dyn Transport + 'a)>,
    /// Loses all frames, whatever the sides.
    isolated: bool,
    sides: Option<Sides>,
    /// Slowdown factor: the replica works for one part in `factor` of the time.
    factor: u32,
    /// Sleep still owed to reach the slowdown factor; negative after sleeping too long.
    rest_ns: i64,
    /// Bytes that the transport had received when the last fault ended.
    received: u64,
    /// Slots to reach before the replica has caught up.
    behind: CatchUpTargets,
}

/// Shortest sleep worth a system call; less is added to the next one.
const SHORTEST_REST_NS: i64 = 100_000;
/// Time between two checks of a paused replica for new orders.
const PAUSE: Duration = Duration::from_micros(200);

impl<'a> FaultInjector<'a> {
    pub(crate) fn new(id: NodeId, transport: &'a mut (dyn Transport + 'a), shared: &'a Shared) -> Self {
        let received = transport.counters().received_bytes;
        let link = Faulty::new(transport, shared.control.clock());
        Self {
            id,
            shared,
            link,
            isolated: false,
            sides: None,
            factor: 1,
            rest_ns: 0,
            received,
            behind: CatchUpTargets::default(),
        }
    }

    /// Carries out the orders received since the last turn. Breaks if the replica is to end.
    pub(crate) fn obey(&mut self, replica: &mut dyn Replica, mut log: Option<&mut Log>) -> ControlFlow<()> {
        while let Some(order) = self.shared.orders.take() {
            self.follow(order, replica, log.as_deref_mut())?;
        }
        ControlFlow::Continue(())
    }

    fn follow(&mut self, order: Order, replica: &mut dyn Replica, log: Option<&mut Log>) -> ControlFlow<()> {
        match order {
            Order::Die => {
                self.note(EventKind::Killed);
                return ControlFlow::Break(());
            }
            Order::Transfer { to } => {
                self.note(EventKind::Transfer);
                replica.transfer(NodeId(to));
            }
            Order::Fault { kind: FaultKind::Pause, on: true } => {
                self.note(EventKind::Paused);
                return self.stand_still(replica, log);
            }
            // The replica was paused in `stand_still`; or its whole process was stopped, which no order can tell it.
            Order::Fault { kind: FaultKind::Pause, on: false } => self.received = self.link.counters().received_bytes,
            Order::Fault { kind, on } => {
                self.suffer(kind, on, log);
                self.changed(kind, on);
            }
            Order::Split(sides) => {
                self.sides = Some(sides);
                self.cut_links();
                if sides.target == self.id {
                    self.note(EventKind::Split { side: sides.replicas });
                }
            }
            Order::Join => {
                self.sides = None;
                self.cut_links();
                self.received = self.link.counters().received_bytes;
                replica.follow_uncommitted();
            }
            Order::Reconfigure(wanted) => replica.approach(wanted),
            Order::CatchUp { slot } => self.behind.add(slot, self.received),
        }
        ControlFlow::Continue(())
    }

    fn suffer(&mut self, kind: FaultKind, on: bool, log: Option<&mut Log>) {
        match kind {
            FaultKind::Partition => {
                self.isolated = on;
                self.cut_links();
            }
            FaultKind::SlowLink { extra } => self.link.delay(if on { extra } else { Duration::ZERO }),
            FaultKind::SlowDisk { extra } => {
                let log = log.expect("the config asks for a disk where one is to be slow");
                log.slow_down(if on { extra } else { Duration::ZERO });
            }
            FaultKind::Slow { factor } => (self.factor, self.rest_ns) = (if on { factor.max(1) } else { 1 }, 0),
            FaultKind::Pause
            | FaultKind::Kill
            | FaultKind::Restart
            | FaultKind::Transfer
            | FaultKind::Split { .. }
            | FaultKind::Reconfigure { .. } => {}
        }
    }

    fn cut_links(&mut self) {
        let Self { id, isolated, sides, .. } = *self;
        let others = (0..self.shared.nodes as u32).map(NodeId).filter(|&other| other != id);
        self.link.cut_off(others.filter(|&other| isolated || sides.is_some_and(|sides| sides.separates(id, other))));
    }

    /// Takes no turn until the pause or the run ends, or the replica is told to die.
    fn stand_still(&mut self, replica: &mut dyn Replica, mut log: Option<&mut Log>) -> ControlFlow<()> {
        while !self.shared.control.stopped() {
            match self.shared.orders.take() {
                Some(Order::Fault { kind: FaultKind::Pause, on: false }) => {
                    self.changed(FaultKind::Pause, false);
                    break;
                }
                Some(order) => self.follow(order, replica, log.as_deref_mut())?,
                None => thread::sleep(PAUSE),
            }
        }
        ControlFlow::Continue(())
    }

    fn changed(&mut self, kind: FaultKind, on: bool) {
        if !on {
            self.received = self.link.counters().received_bytes;
        }
        self.note(EventKind::of_fault(kind, on));
    }

    fn note(&self, kind: EventKind) {
        self.shared.control.note(kind, self.id);
    }

    /// Publishes status, trace and caught-up slots after a turn that began at `began`, and sleeps if the replica is slowed
    /// down.
    pub(crate) fn after_turn(&mut self, began: Nanos, replica: &mut dyn Replica) {
        if let Some(trace_buffer) = &self.shared.trace_buffer {
            let latest = replica.take_traces();
            if !latest.is_empty() {
                replica.keep_trace();
                trace_buffer.write(latest);
            }
        }
        if let Some(status_slot) = &self.shared.status_slot {
            let status = replica.status();
            status_slot.write(status);
            if !self.behind.is_empty() {
                let received = self.link.counters().received_bytes;
                let caught_up = self.behind.settle(status.delivered, received);
                caught_up.for_each(|kind| self.shared.control.note(kind, self.id));
            }
        }
        if self.factor > 1 {
            self.rest(self.shared.control.clock().now().saturating_since(began));
        }
    }

    /// Sleeps for a turn of `took_ns`, as the slowdown factor demands. Short sleeps are saved up.
    fn rest(&mut self, took_ns: u64) {
        self.rest_ns += (took_ns * u64::from(self.factor - 1)).cast_signed();
        while self.rest_ns >= SHORTEST_REST_NS && !self.shared.control.stopped() {
            let before = self.shared.control.clock().now();
            thread::sleep(Duration::from_nanos(self.rest_ns.cast_unsigned().min(LOOK_NS)));
            self.rest_ns -= self.shared.control.clock().now().saturating_since(before).cast_signed();
        }
    }
}

/// Slots that other replicas had reached when this one's faults ended. Each fault has a target of its own, because another
/// may end before the replica has reached the first.
#[derive(Debug, Default)]
pub(crate) struct CatchUpTargets(Vec<CatchUpTarget>);

#[derive(Debug)]
struct CatchUpTarget {
    slot: u64,
    /// Bytes that the replica had received when the fault ended.
    received: u64,
}

impl CatchUpTargets {
    /// Adds the highest slot delivered to the other replicas, and the bytes received by this one, when its fault ended.
    pub(crate) fn add(&mut self, slot: u64, received: u64) {
        self.0.push(CatchUpTarget { slot, received });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the targets that a replica has reached with `delivered` slots and `received` bytes, and returns an event for
    /// each.
    pub(crate) fn settle(&mut self, delivered: u64, received: u64) -> impl Iterator<Item = EventKind> {
        let settled = self.0.extract_if(.., move |target| delivered >= target.slot);
        settled.map(move |target| EventKind::CaughtUp { slot: target.slot, bytes: received - target.received })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_caught_up_with_by_itself() {
        let mut targets = CatchUpTargets::default();
        let settled = |targets: &mut CatchUpTargets, at, received| targets.settle(at, received).collect::<Vec<_>>();
        targets.add(100, 7_000);
        assert_eq!(settled(&mut targets, 99, 8_000), []);
        targets.add(200, 9_000);
        assert_eq!(settled(&mut targets, 150, 9_500), [EventKind::CaughtUp { slot: 100, bytes: 2_500 }]);
        assert_eq!(settled(&mut targets, 150, 9_600), [], "it is said once");
        assert!(!targets.is_empty());
        assert_eq!(settled(&mut targets, 200, 9_700), [EventKind::CaughtUp { slot: 200, bytes: 700 }]);
        assert!(targets.is_empty());
    }
}
