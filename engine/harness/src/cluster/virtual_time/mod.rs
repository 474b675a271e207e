//! Measures a point in virtual time: the same replicas and clients as on real threads, driven by a queue of events. The
//! network has the delays of `[network]`, and work costs what `[cost]` says.
//!
//! Each link keeps the order of frames, as a connection does, and sends lost packets again as TCP does. A node takes one
//! turn at a time, with the frames that have arrived, as far as the turn has [time](intake) for them.
//! The frames it sends leave when the turn's cost is over. Its records
//! go to the disk at that time too, and the disk works in parallel with the network. A
//! snapshot costs only its bytes on the disk. No code here reads a clock, so the same seed gives the same result on every
//! machine.

use quorumbench_config::spec::keys::BLOCKING;
use quorumbench_config::spec::{Fault, FaultKind, Point};
use quorumbench_machines::packets::LinkLoss;
use quorumbench_machines::process::error::DriveError;
use quorumbench_node::client::Client;
use quorumbench_node::virtual_time::disk::Written;
use quorumbench_node::virtual_time::network::Network;
use quorumbench_node::virtual_time::queue::{Queue, Rank, Timers};
use quorumbench_node::virtual_time::send_buffer::SendBuffer;
use quorumbench_node::virtual_time::streams::Streams;
use quorumbench_protocols::{Frame, Head, Lsn, Nanos, NodeId, Prng, Transmit};
use quorumbench_transports::ConnectionChange;

use super::faults::outcome::ClusterReport;
use super::faults::running::Cluster;
use super::faults::{ActiveFaults, FaultTarget, Slowdowns, set_client_fault};
use super::nodes::setup::{self, RecordOptions};
use super::reports::control::{Begun, Control, Notice};
use super::reports::event::EventKind;
use super::reports::meter::CounterSnapshot;
use super::reports::orders::{Order, ReplicaStatus};
use super::reports::roles::RoleCounter;
use super::reports::work::{self, Prices, Work};

mod connections;
mod intake;
mod member;
mod outlet;

use connections::Lane;
use member::{Actor, Member};

/// Events between two calls of `progress` and checks for an interruption.
const LOOK_STEPS: u64 = 1 << 16;
/// The divisor for the random extra time of a blocking sync with several groups: it takes up to 4 % longer.
const DRIFT_PARTS: u64 = 25;

/// A cluster with its clients in virtual time.
pub(super) struct World {
    point: Point,
    control: Control,
    now: Nanos,
    queue: Queue<Planned>,
    /// The next turn of each member.
    turns: Timers,
    /// The schedule, once the load has begun.
    begun: Option<Begun>,
    /// Empty lists, which each turn uses for its frames.
    transmits: Vec<Transmit>,
    control_frames: Vec<Transmit>,
    /// All nodes, replicas first.
    members: Vec<Member>,
    network: Network,
    /// Connections in place of `network`, if nodes have NICs, or any link loses or reorders packets at some time.
    streams: Option<Streams<Planned>>,
    /// The time from which each node is connected to each, by sender and then by receiver.
    connected_at: Vec<Nanos>,
    /// The send buffers, in the same order.
    buffers: Vec<SendBuffer<Planned>>,
    record: RecordOptions,
    prices: Prices,
    has_nics: bool,
    /// Readings of all nodes when the window opened, and when it closed.
    readings: [Vec<CounterSnapshot>; 2],
    prng: Prng,
    /// The events so far.
    steps: u64,
    /// Counter of the instructions in turns, from the beginning of the load.
    pub(super) counter: Option<RoleCounter>,
}

/// A future event of one member. Up to 128 bytes, it is moved without a call.
struct Planned {
    index: u16,
    /// The member's deaths when the event was planned; `None` if it was down, since its next incarnation has new connections.
    deaths: Option<u32>,
    what: What,
    /// Set if the event is an arrival over a connection.
    carried: Option<Carried>,
}

/// Bytes that take room in the send buffer of a member.
#[derive(Clone, Copy)]
struct Carried {
    from: u16,
    bytes: u32,
}

enum What {
    Frame(Frame),
    /// Bytes that complete no frame.
    Bytes,
    /// The member's send buffer for a peer has room again.
    Room {
        to: usize,
    },
    Connection(ConnectionChange),
    Write(Written),
    Synced(Lsn),
}

/// Draws the seed of each node, replicas first. Replicas take the same number of draws however many they are, so that clusters of
/// all sizes get the same commands and arrivals.
fn node_seeds(point: &Point, prng: &mut Prng) -> Vec<u64> {
    const DRAWS: usize = 3;
    let mut seeds: Vec<u64> = (0..DRAWS).map(|_| prng.next_u64()).collect();
    let mut further = Prng::new(seeds[0]).fork(seeds[1]);
    seeds.resize_with(point.replica_nodes(), || further.next_u64());
    seeds.resize_with(point.nodes(), || prng.next_u64());
    seeds
}

impl World {
    /// Builds all nodes. Preloading ends early unless the run `goes_on`.
    pub(super) fn new(
        point: &Point,
        seed: u64,
        faults: &[Fault],
        record: RecordOptions,
        control: &Control,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Self {
        let goes_on = &mut |keys| control.preloaded(keys) && goes_on();
        let mut prng = Prng::new(seed);
        let nodes = point.nodes();
        let members = (0..)
            .zip(node_seeds(point, &mut prng))
            .map(|(id, seed)| Member::new(point, NodeId(id), seed, record, goes_on))
            .collect();
        let links = point.link_states(prng.next_u64());
        let bandwidth_owners = point.bandwidth_owners();
        let is_unsteady =
            point.has_unsteady_links() || faults.iter().any(|fault| matches!(fault.kind, FaultKind::Loss { .. }));
        let streams = (is_unsteady || point.nic().is_some()).then(|| {
            let round_trips =
                (0..nodes * nodes).map(|link| point.round_trip(link / nodes, link % nodes, 1).as_nanos() as u64);
            let mut streams = Streams::new(nodes, links.iter().cloned().zip(round_trips), point.network.mtu);
            for (from, to) in (0..nodes * nodes).map(|link| (link / nodes, link % nodes)) {
                if let Some(rate) = point.way(from, to).bandwidth.into_iter().chain(point.nic()).min() {
                    streams.set_path_rate(from, to, rate);
                }
            }
            streams.share_links(&bandwidth_owners);
            match point.nic() {
                Some(nic) => streams.with_nics(nic, !is_unsteady, (0..nodes).map(|id| point.replica_of(id)).collect()),
                None => streams,
            }
        });
        let mut world = Self {
            point: point.clone(),
            control: control.clone(),
            now: Nanos::ZERO,
            queue: Queue::new(),
            turns: Timers::new(nodes),
            begun: None,
            transmits: Vec::new(),
            control_frames: Vec::new(),
            members,
            network: Network::emulated(nodes, links, &bandwidth_owners),
            streams,
            connected_at: vec![Nanos::ZERO; nodes * nodes],
            buffers: connections::buffers(point),
            record,
            prices: Prices::of(point),
            has_nics: point.nic().is_some(),
            readings: Default::default(),
            prng,
            steps: 0,
            counter: None,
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
        let notice = match self.begun {
            None if self.clients().all(Client::ready) => Notice::Ready,
            Some(begun) if self.now < begun.window.until => return false,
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
        let (event, (turn, owner)) = (self.queue.next_rank(), self.turns.next());
        let next_at = event.min(turn).at().min(until);
        if let Some(streams) = &mut self.streams
            && let Some(at) = streams.next_at().filter(|&at| at <= next_at && at < until)
        {
            self.now = at;
            streams.step(|planned| self.queue.push(at, planned));
            return true;
        }
        self.now = next_at;
        if next_at == until {
            return false;
        }
        if turn < event {
            self.turn(owner);
            return true;
        }
        let Some((_, Planned { index, deaths, what, carried })) = self.queue.pop() else { return false };
        let index = usize::from(index);
        if let Some(Carried { from, bytes }) = carried {
            self.acknowledge(from.into(), index, bytes as usize);
        }
        let is_lost = matches!(&what, What::Frame(frame) if self.is_lost(frame.head.from, NodeId(index as u32)));
        let member = &mut self.members[index];
        let is_void = member.down || Some(member.deaths) != deaths;
        match what {
            What::Frame(frame) if is_void || is_lost => {
                self.members[frame.head.from.0 as usize].reading.counters.dropped_frames += 1;
            }
            What::Room { to } => self.drain(index, to),
            _ if is_void => {}
            What::Frame(frame) => self.arrive(index, frame),
            What::Connection(change) => {
                if change.up || !member.faults.loses(change.peer, NodeId(index as u32)) {
                    member.intake.iter_mut().for_each(|intake| intake.flush_peers(member.actor.inbox()));
                    if !change.up {
                        member.outlet.close(change.peer);
                    }
                    member.changes.push(change);
                    self.wake(index);
                }
            }
            What::Bytes => {}
            What::Write(written) => {
                if let Some(disk) = &mut member.disk {
                    disk.write(written);
                }
                self.sync(index);
            }
            What::Synced(last) => self.synced(index, last),
        }
        true
    }

    fn plan(&mut self, at: Nanos, index: usize, what: What) {
        self.queue.push(at, self.planned(index, what));
    }

    #[inline(always)]
    fn planned(&self, index: usize, what: What) -> Planned {
        let member = &self.members[index];
        Planned { index: index as u16, deaths: (!member.down).then_some(member.deaths), what, carried: None }
    }

    #[inline(always)]
    fn arrive(&mut self, to: usize, frame: Frame) {
        let member = &mut self.members[to];
        member.reading.counters.received_frames += 1;
        member.reading.counters.received_bytes += (Head::BYTES + frame.body.len()) as u64;
        match &mut member.intake {
            Some(intake) => intake.push(frame, member.actor.inbox()),
            None => member.actor.inbox().push(frame),
        }
        self.wake(to);
    }

    /// Begins a sync if the member's disk has records for one. The cores of a replica sync in parallel, but write their bytes in turn.
    fn sync(&mut self, index: usize) {
        let Some(sync) = self.members[index].disk.as_mut().and_then(|disk| disk.sync(self.now)) else { return };
        // With groups, replicas block for each other in a circle. If all syncs took exactly as long, those that began in step would
        // stay so for ever, and each frame would just miss a turn. No two real disks keep step.
        let drifts = self.point.cluster.groups > 1 && self.point.get(&BLOCKING);
        let drift_ns = if drifts { self.prng.below(1 + sync.ends.saturating_since(self.now) / DRIFT_PARTS) } else { 0 };
        let first_core = &mut self.members[self.point.replica_of(index)];
        let wait_ns = first_core.writes_until.saturating_since(self.now);
        first_core.writes_until = self.now + wait_ns + sync.writing_ns;
        let ends = sync.ends + wait_ns + drift_ns;
        let in_window = self.control.window().map(|window| window.overlap_ns(Nanos(ends.0 - sync.writing_ns), ends));
        first_core.disk_ns += in_window.unwrap_or_default();
        self.plan(ends, index, What::Synced(sync.last));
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
            self.turns.set(index, self.queue.reserve(at));
        }
    }

    fn cancel_turn(&mut self, index: usize) {
        self.members[index].turn_at = Nanos::NEVER;
        self.turns.set(index, Rank::NEVER);
    }

    fn turn(&mut self, index: usize) {
        let (now, id) = (self.now, NodeId(index as u32));
        self.cancel_turn(index);
        let window = self.begun.map(|begun| begun.window);
        let member = &mut self.members[index];
        let frames = member.actor.inbox().len() as u64;
        let bytes: u64 = member.actor.inbox().iter().map(|frame| (Head::BYTES + frame.body.len()) as u64).sum();
        let slots_before = (self.prices.slot > 0).then(|| member.actor.slots());
        let mut transmits = std::mem::take(&mut self.transmits);
        match &mut self.counter {
            Some(counter) if window.is_some() => {
                transmits = member.actor.counted_turn(now, self.point.cluster.protocol.has_leader(), counter);
            }
            _ => member.actor.turn(now, &mut transmits),
        }
        let mut control_frames = std::mem::take(&mut self.control_frames);
        if let Actor::Replica(replica) = &mut member.actor {
            replica.take_control_frames(&mut control_frames);
            member.outlet.limit(&mut transmits);
        }
        let (mut sent, mut sent_bytes) = (0, 0);
        for transmit in transmits.iter().chain(&control_frames) {
            let copies = transmit.to.iter().count() as u64;
            sent += copies;
            sent_bytes += copies * (Head::BYTES + transmit.body.len()) as u64;
        }
        let (sends, commands) = (work::sends(&transmits) + work::sends(&control_frames), member.actor.commands());
        let slots = slots_before.map_or(0, |before| member.actor.slots() - before);
        let work = Work { turns: 1, frames: frames + sent, bytes: bytes + sent_bytes, sends, slots, commands };
        let cost = self.prices.cpu_ns(&work);
        // The disk is slowed down when the order arrives.
        let Slowdowns { cpu: slowdown, link: link_extra, disk: _ } = member.faults.slowdowns;
        let cost = cost * u64::from(1 + slowdown);
        member.busy_until = now + cost;
        if let Actor::Replica(replica) = &mut member.actor {
            replica.end_turn(now + cost);
            if let Some(remote) = member.remote {
                let reroutes = replica.take_reroutes();
                if window.is_some_and(|window| window.contains(now)) {
                    member.peer_traffic.count_turn(&transmits, remote, reroutes);
                    member.peer_traffic.count_turn(&control_frames, remote, 0);
                }
            }
        }
        member.reading.cpu_ns += cost;
        member.reading.sends += sends;
        let leads = matches!(&member.actor, Actor::Replica(replica) if replica.leader() == Some(id));
        if leads && !member.leads {
            self.control.hear(Notice::Event { at: now, kind: EventKind::Leader, node: id });
        }
        member.leads = leads;
        if let Actor::Client(client) = &mut member.actor {
            if let Some(past) = client.take_past() {
                self.control.add_past(past);
            }
            if self.point.until_answered.is_some() || self.record.timeline {
                self.control.take_answers(now, client);
            }
        }
        member.watch_snapshots(id, now, window);
        let (departs, written) = (member.busy_until, member.actor.take_written());
        let deadline = member.actor.deadline();
        let has_frames =
            member.intake.as_mut().is_some_and(|intake| intake.refill(&work, deadline <= now, member.actor.inbox()));
        let is_idle = member.changes.is_empty() && !has_frames && !member.outlet.has_frames();
        let deadline = if is_idle { deadline } else { now };
        if !member.changes.is_empty() {
            member.changes.drain(..).for_each(|change| member.actor.connection(now, change));
        }
        let leaves = departs + link_extra.as_nanos() as u64;
        if let Some(written) = written {
            self.plan(departs, index, What::Write(written));
        }
        self.send_all(index, leaves, &mut control_frames, Lane::Control);
        self.send_all(index, leaves, &mut transmits, Lane::Main);
        (self.transmits, self.control_frames) = (transmits, control_frames);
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

    /// Stops a replica at once. Frames that have left its NIC still arrive.
    fn stop(&mut self, index: usize, closes: bool) {
        self.discard(index);
        if closes {
            self.close(index);
        }
        let member = &mut self.members[index];
        (member.down, member.deaths) = (true, member.deaths + 1);
        member.died_at = self.now;
        // Other faults end with the replica's incarnation.
        member.faults = ActiveFaults::default();
        member.writes_until = Nanos::ZERO;
        member.actor.inbox().clear();
        member.intake.iter_mut().for_each(intake::Intake::clear);
        member.outlet.clear();
        member.changes.clear();
        self.order(index, Order::Die);
    }
}

impl Cluster for World {
    fn now(&self) -> Nanos {
        self.now
    }

    fn run_until(&mut self, until: Nanos) {
        for _ in 0..LOOK_STEPS {
            let goes_on = self.step(until);
            self.steps += 1;
            if self.ends_phase() || !goes_on {
                break;
            }
        }
        let edges = self.control.window().into_iter().flat_map(|window| [window.from, window.until]);
        for (edge, at) in edges.enumerate() {
            if self.now >= at && self.readings[edge].is_empty() {
                let nic_ns = |index| self.streams.as_ref().map_or([0; 2], |streams| streams.nic_ns(index));
                let read =
                    |(index, member): (usize, &Member)| CounterSnapshot { nic_ns: nic_ns(index), ..member.read() };
                self.readings[edge] = self.members.iter().enumerate().map(read).collect();
            }
        }
    }

    fn lead_ns(&self) -> u64 {
        1
    }

    fn begin(&mut self, begun: Begun) {
        let has_begun = self.begun.replace(begun).is_some();
        self.control.begin(begun);
        for index in 0..self.members.len() {
            match &mut self.members[index].actor {
                Actor::Replica(replica) => {
                    replica.measure_during(begun.window);
                    replica.sample_during(begun.window);
                }
                Actor::Client(client) if has_begun => client.shorten(begun.window, begun.give_up_at),
                Actor::Client(client) => {
                    let pace = setup::pace(&self.point, index - self.point.replica_nodes(), self.prng.next_u64());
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
        for (index, node) in nodes.iter_mut().enumerate() {
            node.disk_ns = self.members[self.point.replica_of(index)].disk_ns;
        }
        for (node, member) in nodes.iter_mut().zip(self.members) {
            node.stalls = member.stalls;
            match member.actor {
                Actor::Replica(mut replica) => {
                    node.total = member.past_stats.plus(replica.stats());
                    node.unsynced_commands = replica.status().unsynced_commands;
                    node.writes = replica.writes();
                    node.notes = replica.take_notes();
                    node.leading = replica.take_leading();
                    replica.add_counts(&mut node.counts);
                    node.peer_traffic = member.peer_traffic;
                    node.applied = replica.take_traces();
                    node.applied.extend(member.past_traces);
                    if let Some(staleness) = replica.take_staleness() {
                        node.timings.get_or_insert_default().merged(Some(&staleness));
                    }
                }
                Actor::Client(mut client) => {
                    node.asked = client.take_traces();
                    let mut recorder = client.end(self.now).expect("every client was started");
                    node.samples = std::mem::take(&mut recorder.samples);
                    node.operations = recorder.operations.take();
                    let (recording, past) = recorder.end();
                    node.recording = Some(recording);
                    self.control.add_past(past);
                }
            }
        }
        Ok(ClusterReport { nodes, simulated_events: self.steps, ..ClusterReport::default() })
    }
}

impl FaultTarget for World {
    fn control(&self) -> &Control {
        &self.control
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        let Member { actor: Actor::Replica(replica), reading, .. } = &self.members[index] else { return None };
        Some(ReplicaStatus { received_bytes: reading.counters.received_bytes, ..replica.status() })
    }

    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        self.stop(index, true);
        Ok(())
    }

    fn power_off(&mut self, index: usize) {
        self.members[index].is_off = true;
        self.stop(index, false);
    }

    fn set_loss(&mut self, links: &[LinkLoss]) {
        let Some(streams) = &mut self.streams else { return };
        for &LinkLoss { from, to, loss, burst } in links {
            streams.link(from.0 as usize, to.0 as usize).set_loss(loss, burst);
        }
    }

    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        // A machine that is back resets the connections that its peers still hold.
        if std::mem::take(&mut self.members[index].is_off) {
            self.close(index);
        }
        let restarted = self.members[index].restart(&self.point, NodeId(index as u32), self.record);
        restarted.map_err(DriveError::at(&self.point.replica_name(index)))?;
        if let (Actor::Replica(replica), Some(window)) = (&mut self.members[index].actor, self.control.window()) {
            replica.sample_during(window);
        }
        self.connect(index);
        self.order(index, Order::Fault { kind: FaultKind::Restart, on: false });
        Ok(())
    }

    fn order(&mut self, index: usize, order: Order) {
        let member = &mut self.members[index];
        let received = member.reading.counters.received_bytes;
        let event = match (&mut member.actor, order) {
            (Actor::Replica(replica), _) => {
                member.faults.follow(self.now, order, NodeId(index as u32), &mut **replica, received)
            }
            (Actor::Client(client), Order::Fault { kind, on }) => {
                set_client_fault(client, self.now, kind, on).then(|| EventKind::of_fault(kind, on))
            }
            (Actor::Client(_), _) => None,
        };
        if let Some(disk) = &mut member.disk {
            disk.slow_down(member.faults.slowdowns.disk);
        }
        if member.down || member.faults.paused {
            self.cancel_turn(index);
        }
        for (from, bytes) in std::mem::take(&mut self.members[index].unread) {
            self.acknowledge(from, index, bytes);
        }
        if let Some(kind) = event {
            self.note(index, kind);
        }
        self.wake(index);
    }
}
