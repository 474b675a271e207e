//! Measures a point in virtual time: the same replicas and clients as on real threads, driven by a queue of events. The
//! network has the delays of `[network]`, and work costs what `[cost]` says.
//!
//! Each link keeps the order of frames, as a connection does. A node takes one turn at a time, with all frames that have
//! arrived. The frames it sends leave when the turn's cost is over. Its records go to the disk at that time too, and the
//! disk works in parallel with the network. Applying a command costs nothing, and a snapshot costs only its bytes on the
//! disk. No code here reads a clock, so the same seed gives the same result on every machine.

use quorumbench_protocols::{Frame, Head, Lsn, Nanos, NodeId, Prng, Transmit};

use super::build;
use super::control::{Begun, Control, Notice};
use super::event::EventKind;
use super::faults::{ActiveFaults, FaultTarget};
use super::meter::CounterSnapshot;
use super::orders::{Order, ReplicaStatus};
use super::outcome::ClusterReport;
use super::replica::Replica;
use super::running::Cluster;
use super::setup::{self, RecordOptions};
use crate::client::Client;
use crate::process::error::DriveError;
use crate::replica::node::Storage;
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
    /// Readings of all nodes when the window opened, and when it closed.
    readings: [Vec<CounterSnapshot>; 2],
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
    /// Takes no turns and loses all frames.
    down: bool,
    faults: ActiveFaults,
    leads: bool,
    reading: CounterSnapshot,
}

enum Actor {
    Replica(Box<dyn Replica>),
    Client(Box<Client>),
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
            What::Arrival(to, frame) => self.arrive(to, frame),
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

    fn arrive(&mut self, to: usize, frame: Frame) {
        let member = &mut self.members[to];
        if member.down || member.faults.loses(NodeId(to as u32), frame.head.from) {
            self.members[frame.head.from.0 as usize].reading.counters.dropped_frames += 1;
            return;
        }
        member.reading.counters.received_frames += 1;
        member.reading.counters.received_bytes += (Head::BYTES + frame.body.len()) as u64;
        member.actor.inbox().push(frame);
        self.wake(to);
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
        if at < member.turn_at && !member.down && !member.faults.paused {
            member.turn_at = at;
            self.queue.push(at, What::Turn(index));
        }
    }

    fn turn(&mut self, index: usize) {
        let (now, id) = (self.now, NodeId(index as u32));
        let member = &mut self.members[index];
        member.turn_at = Nanos::NEVER;
        let frames = member.actor.inbox().len() as u64;
        let bytes: u64 = member.actor.inbox().iter().map(|frame| (Head::BYTES + frame.body.len()) as u64).sum();
        let transmits = member.actor.turn(now);
        let sent = transmits.iter().map(|transmit| transmit.to.iter().count() as u64);
        let sent_bytes = transmits.iter().map(|each| (each.to.iter().count() * (Head::BYTES + each.body.len())) as u64);
        let (sent, sent_bytes) = (sent.sum::<u64>(), sent_bytes.sum::<u64>());
        let cost = self.cost.turn.as_nanos() as u64
            + self.cost.frame.as_nanos() as u64 * (frames + sent)
            + self.cost.kib.as_nanos() as u64 * (bytes + sent_bytes) / 1024;
        let cost = cost * u64::from(1 + member.faults.slowdown);
        member.busy_until = now + cost;
        member.reading.cpu_ns += cost;
        member.reading.counters.sent_frames += sent;
        member.reading.counters.sent_bytes += sent_bytes;
        let leads = matches!(&member.actor, Actor::Replica(replica) if replica.leader() == Some(id));
        if leads && !member.leads {
            self.control.hear(Notice::Event { at: now, kind: EventKind::Leader, node: id });
        }
        member.leads = leads;
        if let Actor::Client(client) = &mut member.actor {
            self.control.take_past(client);
            if self.point.until_answered.is_some() {
                self.control.take_answers(client);
            }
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
        let Member { actor, faults, reading, .. } = &mut self.members[index];
        if let Actor::Replica(replica) = actor
            && !faults.behind.is_empty()
        {
            for kind in faults.catch_up(replica.status().delivered, reading.counters.received_bytes) {
                self.note(index, kind);
            }
        }
    }

    fn send(&mut self, from: usize, departs: Nanos, transmit: &Transmit) {
        let bytes = Head::BYTES + transmit.body.len();
        let sender = &mut self.members[from];
        for to in transmit.to.iter() {
            // Emulated links duplicate no frame.
            let [arrives, _] = self.network.send(departs, NodeId(from as u32), to, bytes);
            if arrives == Nanos::NEVER || sender.faults.loses(NodeId(from as u32), to) {
                sender.reading.counters.dropped_frames += 1;
            } else {
                let frame = Frame { head: transmit.head, body: transmit.body.clone() };
                self.queue.push(arrives, What::Arrival(to.0 as usize, frame));
            }
        }
    }
}

impl Cluster for World {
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
                self.readings[edge] = self.members.iter().map(Member::read).collect();
            }
        }
    }

    fn lead_ns(&self) -> u64 {
        1
    }

    fn begin(&mut self, begun: Begun) {
        let has_begun = self.control.begun().is_some();
        self.control.begin(begun);
        for index in 0..self.members.len() {
            match &mut self.members[index].actor {
                Actor::Replica(replica) => replica.measure_staleness(begun.window),
                Actor::Client(client) if has_begun => client.shorten(begun.window, begun.give_up_at),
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
        let mut nodes: Vec<_> = after.iter().zip(before).map(|(after, before)| after.since(before)).collect();
        for (node, member) in nodes.iter_mut().zip(self.members) {
            match member.actor {
                Actor::Replica(mut replica) => {
                    node.total = replica.stats();
                    node.writes = replica.writes();
                    node.applied = replica.take_traces();
                    if let Some(staleness) = replica.take_staleness() {
                        node.timings.get_or_insert_default().merged(Some(&staleness));
                    }
                }
                Actor::Client(mut client) => {
                    node.asked = client.take_traces();
                    let (recording, past) = client.end(self.now).expect("every client was started").end();
                    node.recording = Some(recording);
                    self.control.add_past(past);
                }
            }
        }
        Ok(ClusterReport { nodes, ..ClusterReport::default() })
    }
}

impl Member {
    fn new(actor: Actor, disk: Option<Disk>) -> Self {
        Self {
            actor,
            disk,
            busy_until: Nanos::ZERO,
            turn_at: Nanos::NEVER,
            down: false,
            faults: ActiveFaults::default(),
            leads: false,
            reading: CounterSnapshot::default(),
        }
    }

    fn read(&self) -> CounterSnapshot {
        let Actor::Replica(replica) = &self.actor else { return self.reading };
        // A replica that is down leads no group, whatever its memory says.
        let groups_led = if self.down { 0 } else { replica.groups_led() };
        CounterSnapshot { stats: replica.stats(), groups_led, ..self.reading }
    }
}

impl Actor {
    fn inbox(&mut self) -> &mut Vec<Frame> {
        match self {
            Self::Replica(replica) => replica.inbox(),
            Self::Client(client) => &mut client.inbox,
        }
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

impl FaultTarget for World {
    fn control(&self) -> &Control {
        &self.control
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        if let Actor::Replica(replica) = &self.members[index].actor { Some(replica.status()) } else { None }
    }

    /// Stops a replica at once. Frames that it sent before still arrive.
    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        let member = &mut self.members[index];
        member.down = true;
        // Other faults end with the replica's incarnation.
        member.faults = ActiveFaults::default();
        member.actor.inbox().clear();
        self.order(index, Order::Die);
        Ok(())
    }

    /// Restarts a replica with the contents of its memory.
    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        self.members[index].down = false;
        self.order(index, Order::Fault { kind: FaultKind::Restart, on: false });
        Ok(())
    }

    fn order(&mut self, index: usize, order: Order) {
        let member = &mut self.members[index];
        let received = member.reading.counters.received_bytes;
        let event = match (&mut member.actor, order) {
            (Actor::Replica(replica), _) => member.faults.follow(order, NodeId(index as u32), &mut **replica, received),
            (Actor::Client(client), Order::Fault { kind, on }) => {
                client.set_fault(self.now, kind, on).then(|| EventKind::of_fault(kind, on))
            }
            (Actor::Client(_), _) => None,
        };
        if member.down || member.faults.paused {
            member.turn_at = Nanos::NEVER;
        }
        if let Some(disk) = &mut member.disk {
            disk.set_sync_time(self.cost.sync + member.faults.disk_extra);
        }
        if let Some(kind) = event {
            self.note(index, kind);
        }
        self.wake(index);
    }
}
