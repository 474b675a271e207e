//! Faults in virtual time, which take effect at once.

use std::time::Duration;

use quorumbench_protocols::{Frame, Nanos, NodeId};

use super::{Actor, Member, World};
use crate::cluster::faults::{CatchUpTargets, FaultTarget};
use crate::cluster::orders::{Order, ReplicaStatus};
use crate::cluster::sides::Sides;
use crate::cluster::{DriveError, EventKind};
use crate::spec::FaultKind;

/// Faults in progress on a member.
#[derive(Default)]
pub(super) struct ActiveFaults {
    /// Takes no turns and loses incoming frames.
    pub(super) down: bool,
    /// Takes no turns.
    pub(super) paused: bool,
    /// Loses outgoing and incoming frames.
    isolated: bool,
    /// Loses frames from and to the other side.
    sides: Option<Sides>,
    /// Extra delay of outgoing frames.
    pub(super) link_extra: Duration,
    /// Slowdown factor of all work; zero and one mean full speed.
    pub(super) factor: u32,
    /// Bytes received when the last fault ended.
    received: u64,
    /// Slots to reach before the member has caught up.
    behind: CatchUpTargets,
}

impl ActiveFaults {
    /// Returns whether frames between the member `id` and another node are lost.
    pub(super) fn loses(&self, id: usize, other: NodeId) -> bool {
        self.down || self.isolated || self.sides.is_some_and(|sides| sides.separates(NodeId(id as u32), other))
    }
}

impl World {
    /// Counts a frame that reached a node which is down or isolated.
    pub(super) fn lose(&mut self, frame: &Frame) {
        if let Some(sender) = self.members.get_mut(frame.head.from.0 as usize) {
            sender.reading.counters.dropped_frames += 1;
        }
    }

    /// Records an event if the member has caught up in its last turn.
    pub(super) fn look_behind(&mut self, index: usize) {
        let member = &mut self.members[index];
        if !member.faults.behind.is_empty()
            && let Some(ReplicaStatus { delivered, .. }) = member.status()
        {
            let caught_up = member.faults.behind.settle(delivered, member.reading.counters.received_bytes);
            for kind in caught_up.collect::<Vec<_>>() {
                self.note(index, kind);
            }
        }
    }

    fn changed(&mut self, index: usize, kind: FaultKind, on: bool) {
        let member = &mut self.members[index];
        if !on {
            member.faults.received = member.reading.counters.received_bytes;
        }
        self.note(index, EventKind::of_fault(kind, on));
    }
}

impl FaultTarget for World {
    fn replicas(&self) -> usize {
        self.members.iter().filter(|member| matches!(member.actor, Actor::Replica(_))).count()
    }

    fn leader(&self) -> Option<usize> {
        self.leader
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        self.members[index].status()
    }

    /// Stops a replica at once. Frames that it sent before still arrive.
    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        let member = &mut self.members[index];
        member.turn_at = Nanos::NEVER;
        // Other faults end with the replica's life.
        member.faults = ActiveFaults { down: true, ..ActiveFaults::default() };
        if let Some(disk) = &mut member.disk {
            disk.set_sync_time(self.cost.sync);
        }
        if let Actor::Replica(replica) = &mut member.actor {
            replica.inbox().clear();
        }
        self.note(index, EventKind::Killed);
        Ok(())
    }

    /// Restarts a replica with the contents of its memory.
    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        self.members[index].faults.down = false;
        self.changed(index, FaultKind::Restart, false);
        self.wake(index);
        Ok(())
    }

    fn order(&mut self, index: usize, order: Order) {
        let member = &mut self.members[index];
        let (replica, faults) = match &mut member.actor {
            Actor::Replica(replica) => (replica, &mut member.faults),
            Actor::Client(client) => {
                if let Order::Fault { kind, on } = order
                    && client.set_fault(self.now, kind, on)
                {
                    self.changed(index, kind, on);
                }
                return self.wake(index);
            }
        };
        match order {
            Order::Die => unreachable!("the world kills"),
            Order::Transfer { to } => {
                replica.transfer(NodeId(to));
                self.note(index, EventKind::Transfer);
            }
            Order::Fault { kind, on } => {
                match kind {
                    FaultKind::Pause => {
                        faults.paused = on;
                        if on {
                            member.turn_at = Nanos::NEVER;
                        }
                    }
                    FaultKind::Partition => faults.isolated = on,
                    FaultKind::SlowLink { extra } => faults.link_extra = if on { extra } else { Duration::ZERO },
                    FaultKind::SlowDisk { extra } => {
                        if let Some(disk) = &mut member.disk {
                            disk.set_sync_time(self.cost.sync + if on { extra } else { Duration::ZERO });
                        }
                    }
                    FaultKind::Slow { factor } => faults.factor = if on { factor } else { 1 },
                    FaultKind::Kill
                    | FaultKind::Restart
                    | FaultKind::Transfer
                    | FaultKind::Split { .. }
                    | FaultKind::Reconfigure { .. } => {}
                }
                self.changed(index, kind, on);
            }
            Order::Split(sides) => {
                faults.sides = Some(sides);
                if sides.target.0 as usize == index {
                    self.note(index, EventKind::Split { side: sides.replicas });
                }
            }
            Order::Join => {
                faults.sides = None;
                faults.received = member.reading.counters.received_bytes;
                replica.follow_uncommitted();
            }
            Order::Reconfigure(wanted) => replica.approach(wanted),
            Order::CatchUp { slot } => faults.behind.add(slot, faults.received),
        }
        self.wake(index);
    }
}

impl Member {
    fn status(&self) -> Option<ReplicaStatus> {
        if let Actor::Replica(replica) = &self.actor { Some(replica.status()) } else { None }
    }
}
