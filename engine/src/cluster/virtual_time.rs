//! Measures a point in virtual time: the same replicas and clients as on real threads, driven by a queue of events. The
//! network has the delays of `[network]`, and work costs what `[cost]` says.
//!
//! Each link keeps the order of frames, as a connection does. A node takes one turn at a time, with all frames that have
//! arrived. The frames it sends leave when the turn's cost is over. Its records go to the disk at that time too, and the
//! disk works in parallel with the network. Applying a command costs nothing, and a snapshot costs only its bytes on the
//! disk. No code here reads a clock, so the same seed gives the same result on every machine.

use std::time::Duration;

use quorumbench_protocols::{Frame, Head, Lsn, Nanos, NodeId, Prng, Transmit};
use quorumbench_transports::Counters;

use super::build;
use super::control::{Begun, Control, EventKind, Notice};
use super::faults::{CatchUpTargets, FaultTarget};
use super::node_report::{NodeReport, Timings, Usage};
use super::orders::{Order, ReplicaStatus, Sides};
use super::outcome::ClusterReport;
use super::replica::Replica;
use super::running::Cluster;
use super::setup::{self, RecordOptions};
use crate::client::Client;
use crate::process::error::DriveError;
use crate::replica::node::{NodeStats, Storage};
use crate::spec::{Cost, FaultKind, Point};
use crate::virtual_time::disk::{Disk, Written};
use crate::virtual_time::network::Network;
use crate::virtual_time::queue::Queue;

/// Events between two calls of `progress` and checks for an interruption.
const LOOK_STEPS: u64 = 1 << 16;

/// A cluster with its clients in virtual time.
pub(super) struct World {
    point: Point,
    control: Control,
    now: Nanos,
    queue: Queue<What>,
    /// All nodes, replicas first.
    members: Vec<Member>,
    network: Network,
    cost: Cost,
    /// Index of the last leader.
    leader: Option<usize>,
    /// Readings of all nodes when the window opened, and when it closed.
    readings: [Vec<Reading>; 2],
    prng: Prng,
}

struct Member {
    actor: Actor,
    /// Disk of a replica; `None` where records are durable at once.
    disk: Option<Disk>,
    /// End of the current turn.
    busy_until: Nanos,
    /// Time of the next turn; [`Nanos::NEVER`] if none is scheduled.
    turn_at: Nanos,
    faults: ActiveFaults,
    leads: bool,
    reading: Reading,
}

enum Actor {
    Replica(Box<dyn Replica>),
    Client(Box<Client>),
}

#[derive(Clone, Copy, Default)]
struct Reading {
    cpu_ns: u64,
    counters: Counters,
    stats: NodeStats,
    /// Consensus groups that the node led.
    groups_led: u32,
}

/// A future event.
enum What {
    Turn(usize),
    Arrival(usize, Frame),
    Write(usize, Written),
    Synced(usize, Lsn),
}

impl World {
    pub(super) fn new(point: &Point, seed: u64, record: RecordOptions, control: &Control) -> Self {
        let mut prng = Prng::new(seed);
        let replicas = point.cluster.replicas;
        let nodes = replicas + point.load.clients;
        let mut actor = |index: usize| {
            let (id, seed) = (NodeId(index as u32), prng.next_u64());
            if index < replicas {
                let storage = if disk(point.cost).is_some() { Storage::Deferred } else { Storage::Immediate };
                let mut replica = build::build(point, id, seed, storage);
                if record.trace {
                    replica.keep_trace();
                }
                Actor::Replica(replica)
            } else {
                Actor::Client(Box::new(setup::client(point, id, seed, record)))
            }
        };
        let members = (0..nodes).map(|index| Member::new(actor(index), disk(point.cost))).collect();
        let network = Network::emulated(nodes, point.link_states(prng.next_u64()));
        let mut world = Self {
            point: point.clone(),
            control: control.clone(),
            now: Nanos::ZERO,
            queue: Queue::new(),
            members,
            network,
            cost: point.cost,
            leader: None,
            readings: Default::default(),
            prng,
        };
        (0..nodes).for_each(|index| world.schedule(index, Nanos::ZERO));
        world
    }

    fn clients(&self) -> impl Iterator<Item = &Client> {
        self.members
            .iter()
            .filter_map(|member| if let Actor::Client(client) = &member.actor { Some(&**client) } else { None })
    }

    /// Tells the conductor if all clients are ready, or all have finished. Returns whether it did.
    fn ends_phase(&self) -> bool {
        let notice = match self.control.begun() {
            None if self.clients().all(Client::ready) => Notice::Ready,
            Some(begun) if self.now < begun.window.until => return false,
            Some(begun) if self.now >= begun.give_up_at => Notice::Finished,
            Some(_) if self.clients().all(|client| client.finished(self.now)) => Notice::Finished,
            _ => return false,
        };
        self.clients().for_each(|_| self.control.hear(notice));
        true
    }

    fn note(&self, index: usize, kind: EventKind) {
        self.control.hear(Notice::Event { at: self.now, kind, node: NodeId(index as u32) });
    }

    /// Handles the next event if it is before `until`; otherwise advances time to `until` and returns false.
    fn step(&mut self, until: Nanos) -> bool {
        if self.queue.next_at().is_none_or(|at| at >= until) {
            self.now = until;
            return false;
        }
        let Some((at, what)) = self.queue.pop() else { return false };
        self.now = at;
        match what {
            What::Arrival(to, frame) if self.members[to].faults.loses(to, frame.head.from) => self.lose(&frame),
            What::Arrival(to, frame) => {
                self.members[to].receive(frame);
                self.wake(to);
            }
            What::Turn(index) if self.members[index].turn_at == at => self.turn(index),
            // The turn has been moved to an earlier time.
            What::Turn(_) => {}
            What::Write(index, written) => {
                if let Some(disk) = &mut self.members[index].disk {
                    disk.write(written);
                }
                self.sync(index);
            }
            What::Synced(index, last) => self.synced(index, last),
        }
        true
    }

    /// Begins a sync if the member's disk has records for one.
    fn sync(&mut self, index: usize) {
        if let Some(sync) = self.members[index].disk.as_mut().and_then(|disk| disk.sync(self.now)) {
            self.queue.push(sync.ends, What::Synced(index, sync.last));
        }
    }

    fn synced(&mut self, index: usize, last: Lsn) {
        let member = &mut self.members[index];
        let (Some(disk), Actor::Replica(replica)) = (&mut member.disk, &mut member.actor) else { return };
        if let Some(lsn) = disk.synced(last) {
            replica.durable(lsn);
        }
        self.sync(index);
        self.wake(index);
    }

    /// Schedules a turn for as soon as the member is free.
    fn wake(&mut self, index: usize) {
        let turn_at = self.members[index].busy_until.max(self.now);
        self.schedule(index, turn_at);
    }

    /// Schedules the member's next turn for `at`, unless it is earlier already.
    fn schedule(&mut self, index: usize, at: Nanos) {
        let member = &mut self.members[index];
        if at < member.turn_at && !member.faults.down && !member.faults.paused {
            member.turn_at = at;
            self.queue.push(at, What::Turn(index));
        }
    }

    fn turn(&mut self, index: usize) {
        let (now, id) = (self.now, NodeId(index as u32));
        let member = &mut self.members[index];
        member.turn_at = Nanos::NEVER;
        let (frames, bytes) = member.actor.inbox_size();
        let transmits = member.actor.turn(now);
        let sent = transmits.iter().map(|transmit| transmit.to.iter().count() as u64);
        let sent_bytes = transmits.iter().map(|each| (each.to.iter().count() * (Head::BYTES + each.body.len())) as u64);
        let (sent, sent_bytes) = (sent.sum::<u64>(), sent_bytes.sum::<u64>());
        let cost = self.cost.turn.as_nanos() as u64
            + self.cost.frame.as_nanos() as u64 * (frames + sent)
            + self.cost.kib.as_nanos() as u64 * (bytes + sent_bytes) / 1024;
        let cost = cost * u64::from(member.faults.factor.max(1));
        member.busy_until = now + cost;
        member.reading.cpu_ns += cost;
        member.reading.counters.sent_frames += sent;
        member.reading.counters.sent_bytes += sent_bytes;
        let leads = matches!(&member.actor, Actor::Replica(replica) if replica.leader() == Some(id));
        if leads && !std::mem::replace(&mut member.leads, leads) {
            self.control.hear(Notice::Event { at: now, kind: EventKind::Leader, node: id });
            self.leader = Some(index);
        }
        member.leads = leads;
        if let Actor::Client(client) = &mut member.actor {
            self.control.take_past(client);
        }
        let (departs, deadline) = (member.busy_until, member.actor.deadline());
        if let Some(written) = member.actor.take_written() {
            self.queue.push(departs, What::Write(index, written));
        }
        let leaves = departs + member.faults.link_extra.as_nanos() as u64;
        for transmit in transmits {
            self.send(index, leaves, &transmit);
        }
        if deadline < Nanos::NEVER {
            // Time must advance even where work costs nothing: a deadline in the past leads to one more turn, a nanosecond
            // later.
            self.schedule(index, deadline.max(departs).max(now + 1));
        }
        self.look_behind(index);
    }

    fn send(&mut self, from: usize, departs: Nanos, transmit: &Transmit) {
        let bytes = Head::BYTES + transmit.body.len();
        let sender = &mut self.members[from];
        for to in transmit.to.iter() {
            // Emulated links duplicate no frame.
            let [arrives, _] = self.network.send(departs, NodeId(from as u32), to, bytes);
            if arrives == Nanos::NEVER || sender.faults.loses(from, to) {
                sender.reading.counters.dropped_frames += 1;
            } else {
                let frame = Frame { head: transmit.head, body: transmit.body.clone() };
                self.queue.push(arrives, What::Arrival(to.0 as usize, frame));
            }
        }
    }

    fn readings(&self) -> Vec<Reading> {
        let read = |member: &Member| {
            let Actor::Replica(replica) = &member.actor else { return member.reading };
            // A replica that is down leads no group, whatever its memory says.
            let groups_led = if member.faults.down { 0 } else { replica.groups_led() };
            Reading { stats: replica.stats(), groups_led, ..member.reading }
        };
        self.members.iter().map(read).collect()
    }
}

impl Cluster for World {
    fn control(&self) -> &Control {
        &self.control
    }

    fn now(&self) -> Nanos {
        self.now
    }

    fn run_until(&mut self, until: Nanos) {
        for _ in 0..LOOK_STEPS {
            let goes_on = self.step(until);
            if self.ends_phase() || !goes_on {
                break;
            }
        }
        let edges = self.control.window().into_iter().flat_map(|window| [window.from, window.until]);
        for (edge, at) in edges.enumerate() {
            if self.now >= at && self.readings[edge].is_empty() {
                self.readings[edge] = self.readings();
            }
        }
    }

    fn lead_ns(&self) -> u64 {
        1
    }

    fn begin(&mut self, begun: Begun) {
        self.control.begin(begun);
        for index in 0..self.members.len() {
            match &mut self.members[index].actor {
                Actor::Replica(replica) => replica.measure_staleness(begun.window),
                Actor::Client(client) => {
                    let pace = setup::pace(&self.point, index - self.point.cluster.replicas, self.prng.next_u64());
                    client.start(pace(begun.load_from), begun.window, begun.give_up_at);
                    self.schedule(index, begun.load_from);
                }
            }
        }
    }

    /// Nothing fails in virtual time.
    fn check(&mut self) -> Result<(), DriveError> {
        Ok(())
    }

    fn end(self: Box<Self>) -> Result<ClusterReport, DriveError> {
        let [before, after] = &self.readings;
        let (mut report, timings) = (ClusterReport::default(), Timings::default());
        for (index, (member, (before, after))) in self.members.into_iter().zip(before.iter().zip(after)).enumerate() {
            let node = after.since(before);
            match member.actor {
                Actor::Replica(mut replica) => {
                    let node = NodeReport { total: replica.stats(), ..node };
                    report.timings.merged(replica.take_staleness().as_ref());
                    report.add_replica(NodeId(index as u32), &node, &timings, replica.take_traces());
                }
                Actor::Client(mut client) => {
                    let traces = client.take_traces();
                    let (recording, past) = client.end(self.now).expect("every client was started").end();
                    self.control.add_past(past);
                    report.add_client(&node, &timings, Some(recording), traces);
                }
            }
        }
        Ok(report)
    }
}

impl Reading {
    /// Returns the difference to an `earlier` reading, without the totals.
    fn since(&self, earlier: &Self) -> NodeReport {
        let cpu_ns = self.cpu_ns - earlier.cpu_ns;
        let counters = self.counters.since(earlier.counters);
        NodeReport {
            usage: Usage { cpu_ns, busiest_cpu_ns: cpu_ns, core_wait_ns: None, counters },
            process_cpu_ns: cpu_ns,
            stats: self.stats.since(earlier.stats),
            total: NodeStats::default(),
            groups_led: [earlier.groups_led, self.groups_led],
        }
    }
}

impl Member {
    fn new(actor: Actor, disk: Option<Disk>) -> Self {
        Self {
            actor,
            disk,
            busy_until: Nanos::ZERO,
            turn_at: Nanos::NEVER,
            faults: ActiveFaults::default(),
            leads: false,
            reading: Reading::default(),
        }
    }

    fn receive(&mut self, frame: Frame) {
        self.reading.counters.received_frames += 1;
        self.reading.counters.received_bytes += (Head::BYTES + frame.body.len()) as u64;
        match &mut self.actor {
            Actor::Replica(replica) => replica.inbox().push(frame),
            Actor::Client(client) => client.inbox.push(frame),
        }
    }
}

impl Actor {
    fn inbox_size(&mut self) -> (u64, u64) {
        let inbox = match self {
            Self::Replica(replica) => replica.inbox(),
            Self::Client(client) => &mut client.inbox,
        };
        (inbox.len() as u64, inbox.iter().map(|frame| (Head::BYTES + frame.body.len()) as u64).sum())
    }

    fn turn(&mut self, now: Nanos) -> Vec<Transmit> {
        match self {
            Self::Replica(replica) => {
                replica.turn(now);
                std::mem::take(replica.transmits())
            }
            Self::Client(client) => {
                client.turn(now);
                std::mem::take(client.transmits())
            }
        }
    }

    /// Takes the size of the turn's records. The records themselves are dropped, because no virtual node reads them again.
    fn take_written(&mut self) -> Option<Written> {
        let Self::Replica(replica) = self else { return None };
        let written = Written::of(replica.records());
        replica.records().clear();
        written
    }

    fn deadline(&self) -> Nanos {
        match self {
            Self::Replica(replica) => replica.deadline(),
            Self::Client(client) => client.deadline(),
        }
    }
}

/// Creates a replica's disk; `None` where a sync takes no time, so that records are durable at once.
fn disk(cost: Cost) -> Option<Disk> {
    let takes_time = !cost.sync.is_zero() || cost.disk_bandwidth.is_some();
    takes_time.then(|| Disk::with_group_commit(cost.sync, cost.disk_bandwidth))
}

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
