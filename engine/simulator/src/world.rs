//! Simulated world: one queue of events, one clock, and one seed.
//!
//! An event is an arriving frame, an expired deadline, a completed sync, a client's turn, or a fault. Each event causes at
//! most one turn of one replica, after which every property is checked. Nothing here depends on hash order, threads, a real
//! clock or the machine's floating-point arithmetic, so a seed gives the same world on every machine.

use quorumbench_config::spec::ReadsMode;
use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::load::request::Request;
use quorumbench_node::relays::Envelope;
use quorumbench_node::virtual_time::fault::{Injected, SimFault};
use quorumbench_node::virtual_time::network::Network;
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{
    Feature, Frame, Head, Lsn, Nanos, NodeId, Payload, PeerSet, Prng, Protocol, Settings, Transmit,
};

use super::checked_protocol::{CheckedProtocol, Paper};
use super::checks::relays::RelayChecks;
use super::checks::{Checks, Violation, property};
use super::client::{Client, Command, SimOperation};
use super::coverage::Coverage;
use super::crash_on_commit::CrashOnCommit;
use super::members::MembershipHistory;
use super::referee::Referee;
use super::replica::{Lost, MAX_WAITING, Replica};
use super::swarm::Scenario;
use super::tap::WITHOUT_ENVELOPE;
use super::trace::{Line, Print, Trace, What, state};
use super::variant::Variant;

mod groups;

use groups::of_group;

/// A simulated cluster, with its clients and faults.
#[derive(Debug)]
pub struct World<P> {
    pub(super) scenario: Scenario,
    variant: Variant,
    pub(super) now: Nanos,
    pub(super) queue: Queue<Event>,
    pub(super) network: Network,
    pub(super) replicas: Vec<Replica<P>>,
    pub(super) clients: Vec<Client>,
    /// The checks of each group. They get records with the numbers of the disk, not with those of the group.
    pub(super) checks: Vec<Checks>,
    relay_checks: Vec<RelayChecks>,
    pub(super) referee: Option<Box<dyn Referee>>,
    pub(super) trace: Trace,
    pub(super) stats: Stats,
    coverage: Coverage,
    /// Random numbers for faults: their targets, times and durations.
    pub(super) prng: Prng,
    /// True during the first phase, in which faults occur.
    pub(super) faults_enabled: bool,
    /// Clogged links, each as its sender and receiver.
    pub(super) clogs: Vec<(NodeId, NodeId)>,
    /// Number of partitions so far. Only the end of the latest one heals the links.
    pub(super) partitions: u64,
    /// Crash of a node that is planned for the worst moment.
    pub(super) crash_on_commit: Option<CrashOnCommit>,
    /// Memberships that may still count.
    pub(super) membership_history: MembershipHistory,
    /// Indices of the nodes that were healed for the second phase. One of them must lead.
    pub(super) healthy: Vec<usize>,
    /// Buffer that is reused for outgoing frames.
    outgoing: Vec<Transmit>,
}

/// Statistics of a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Number of events.
    pub events: u64,
    /// Number of times that each fault was injected.
    pub injected: Injected,
    /// Number of terms that had a leader.
    pub leaders: u64,
    /// Number of commands that were answered.
    pub commands: u64,
    /// Number of answered reads, by read mode.
    pub reads: PerMode,
    /// Number of slots that were chosen.
    pub slots: u64,
    /// Number of membership changes that were chosen.
    pub changes: u64,
    /// Virtual time that has passed.
    pub virtual_ns: u64,
}

/// A number for each of [`ReadsMode::ALL`], in that order.
pub type PerMode = [u64; ReadsMode::ALL.len()];

/// A planned event. A `u32` after a node's id is the incarnation of the node for which the event was planned.
#[derive(Debug)]
pub(super) enum Event {
    Arrive(NodeId, Frame),
    Wake(NodeId, u32),
    Ready(NodeId, u32),
    Synced(NodeId, u32, Lsn),
    SyncFailed(NodeId, u32),
    Client(usize),
    Fault(SimFault),
    Unclog,
    Join(u64),
    SpeedUp(NodeId, u32),
    Restart(NodeId, u32),
    Crash(NodeId, u32),
    Deafen(NodeId),
}

impl<P: CheckedProtocol> World<P> {
    /// Creates a world in which nothing has happened yet. A protocol from elsewhere is a `guest` with these settings. `print`
    /// receives every event.
    pub(super) fn new(scenario: Scenario, variant: Variant, guest: Option<&Settings>, print: Option<Print>) -> Self {
        let root = Prng::new(scenario.seed).fork(7);
        let (count, clients) = (scenario.nodes(), scenario.clients.count);
        let replica = |id: usize| Replica::new(&scenario, variant, id, guest, &root);
        let syncs_reads = P::PAPER == Paper::Zab || P::FEATURES.contains(&Feature::SyncedReads);
        let mode = scenario.clients.mode;
        let anywhere = scenario.follower_reads || mode == ReadsMode::Stale || mode == ReadsMode::Index && syncs_reads;
        let client = |at: usize| {
            let id = NodeId((count + at) as u32);
            let client =
                Client::new(id, count, anywhere, scenario.clients.clone(), variant, root.fork(300 + at as u64))
                    .giving_up(scenario.gives_up(), root.fork(400 + at as u64));
            let swaps = scenario.has_swaps() && !variant.only_counts;
            let client = if swaps { client.swapping(root.fork(500 + at as u64).next_u64()) } else { client };
            // Without a leader every replica may propose, so clients start at different ones and make them compete.
            if P::LEADERLESS {
                client.at_home_at(NodeId((at % (count - scenario.cluster.learners)) as u32))
            } else if scenario.forwards {
                client.entering_at(NodeId((at % count) as u32))
            } else {
                client
            }
        };
        // Without a disk no record leaves a node, and one turn can write, commit and trim a slot. Only deliveries show it.
        let paper = if variant.has_disk { P::PAPER } else { Paper::Unknown };
        let checks = |_| {
            Checks::new(paper, count, clients, scenario.cluster.quorums.phase2())
                .with_voters(PeerSet::first(scenario.cluster.voters()))
                .with_features(P::FEATURES)
                .with_variant(variant)
        };
        let relay_checks = |_| RelayChecks::new(count, scenario.cluster.election_timeout_ns);
        let mut world = Self {
            variant,
            now: Nanos::ZERO,
            queue: Queue::new(),
            network: Network::new(count + clients, scenario.links.clone(), root.fork(1)),
            replicas: (0..count).map(replica).collect(),
            clients: (0..clients).map(client).collect(),
            checks: (0..variant.groups).map(checks).collect(),
            relay_checks: (0..variant.groups).map(relay_checks).collect(),
            referee: None,
            trace: Trace::new(print),
            stats: Stats::default(),
            coverage: Coverage::default(),
            prng: root.fork(2),
            faults_enabled: true,
            clogs: Vec::new(),
            partitions: 0,
            crash_on_commit: None,
            membership_history: MembershipHistory::new(PeerSet::first(scenario.cluster.voters())),
            healthy: Vec::new(),
            outgoing: Vec::new(),
            scenario,
        };
        (0..count).for_each(|id| world.plan_wake(NodeId(id as u32)));
        (0..clients).for_each(|client| world.queue.push(Nanos(1), Event::Client(client)));
        world.plan_faults();
        world
    }

    /// Runs both phases: first the one with faults, then the one in which a healed majority must make progress.
    pub fn run(&mut self) -> Result<(), Violation> {
        self.run_until(Nanos(self.scenario.safety_ns))?;
        self.stop_faults()?;
        self.await_progress()
    }

    /// Processes events until `end`.
    pub(crate) fn run_until(&mut self, end: Nanos) -> Result<(), Violation> {
        let most = self.stats.events + MAX_EVENTS;
        while self.now < end {
            self.step()?;
            if self.stats.events > most {
                return Err(Violation::new(
                    property::LIVENESS,
                    "virtual time does not advance: a node keeps a deadline that has passed",
                ));
            }
        }
        Ok(())
    }

    /// Returns the statistics so far.
    pub fn stats(&self) -> Stats {
        let answered = |client: &Client| client.operations.iter().filter(|op| op.returned.is_some()).count() as u64;
        let mut reads = PerMode::default();
        let read = |op: &&SimOperation| op.returned.is_some() && matches!(op.command, Command::Get(_));
        reads[self.scenario.clients.mode as usize] = self.operations().filter(read).count() as u64;
        let mut injected = self.stats.injected;
        injected += self.network.injected;
        self.replicas.iter().for_each(|replica| injected += replica.disk.injected);
        injected[SimFault::ClientDuplicate] = self.clients.iter().map(|client| client.duplicates).sum();
        injected[SimFault::ClientGivesUp] = self.clients.iter().map(|client| client.given_up).sum();
        Stats {
            leaders: self.checks.iter().map(Checks::leaders).sum::<usize>() as u64,
            commands: self.clients.iter().map(answered).sum(),
            reads,
            slots: self.chosen() as u64,
            changes: self.membership_history.changes,
            virtual_ns: self.now.0,
            injected,
            ..self.stats
        }
    }

    /// Returns how often it has reached the code for groups and for bursts.
    pub(super) fn coverage(&self) -> Coverage {
        Coverage {
            variant_events: if self.variant == Variant::PLAIN { 0 } else { self.stats.events },
            group_seeds: u64::from(self.variant.groups > 1),
            burst_seeds: u64::from(self.variant.has_bursts),
            client_bursts: self.clients.iter().map(|client| client.bursts).sum(),
            ..self.coverage
        }
    }

    /// Returns all operations of all clients, answered or not. Those of each client are in the order of invocation.
    pub fn operations(&self) -> impl Iterator<Item = &SimOperation> {
        self.clients.iter().flat_map(|client| &client.operations)
    }

    /// Describes the state of each node, one line each.
    pub fn states(&self) -> Vec<String> {
        let line = |(id, group): (usize, usize)| {
            let replica = &self.replicas[id];
            let name = if self.variant.groups > 1 { format!("n{id} g{group}") } else { format!("n{id}") };
            let state = match replica.protocol(group).map(P::view) {
                None if replica.rotten => "down permanently: its journal is damaged".into(),
                None => "down".into(),
                Some(view) => state::<P>(&view),
            };
            let paused = if replica.is_up() && replica.held_until > self.now { ", paused" } else { "" };
            let relays =
                replica.routes.as_ref().map(|routes| format!(", relays {}", routes.topology())).unwrap_or_default();
            format!("{name} {state}, delivered {}{paused}{relays}", self.checks[group].delivered(id))
        };
        (0..self.replicas.len()).flat_map(|id| (0..self.checks.len()).map(move |group| (id, group))).map(line).collect()
    }

    /// Returns the last events, one line each.
    pub(crate) fn last_events(&self) -> Vec<String> {
        self.trace.last::<P>()
    }

    /// Adds the rule of the contract that a guest has probably broken to a violation.
    pub(super) fn explained(&self, violation: Violation) -> Violation {
        let mut nodes = self.replicas.iter().flat_map(Replica::nodes);
        let rule = nodes.find_map(|node| node.protocol().contract.as_ref()?.explain(&violation));
        let rule = rule.or_else(|| self.lost_leader().filter(|_| violation.property == property::LIVENESS));
        Violation { detail: [violation.detail].into_iter().chain(rule).collect::<Vec<_>>().join("; "), ..violation }
    }

    /// Names the leader of a guest that was not healed, and that a healed node still follows.
    fn lost_leader(&self) -> Option<String> {
        let guests = self.healthy.iter().map(|&at| &self.replicas[at]).filter(|replica| replica.guest.is_some());
        let mut leaders = guests.flat_map(Replica::nodes).filter_map(|node| node.protocol().leader());
        let leader = leaders.find(|leader| !self.healthy.contains(&(leader.0 as usize)))?;
        Some(format!(
            "they still follow {leader}; a protocol with a fixed leader needs `--without crash --without pause --without rot`"
        ))
    }

    /// Processes the next event.
    fn step(&mut self) -> Result<(), Violation> {
        let Some((at, event)) = self.queue.pop() else {
            // A protocol without timers has no events while its clients are idle.
            self.now += self.scenario.cluster.election_timeout_ns;
            return Ok(());
        };
        self.now = self.now.max(at);
        self.stats.events += 1;
        match event {
            Event::Arrive(to, frame) => self.on_arrival(to, frame)?,
            Event::Wake(id, incarnation) => self.on_wake(id, incarnation)?,
            Event::Ready(id, incarnation) => self.on_ready(id, incarnation)?,
            Event::Synced(id, incarnation, last) => self.on_synced(id, incarnation, last)?,
            Event::SyncFailed(id, incarnation) => self.on_sync_failed(id, incarnation),
            Event::Client(client) => self.on_client(client),
            Event::Fault(fault) => self.on_fault(fault)?,
            Event::Unclog => self.on_unclog(),
            Event::Join(partition) => self.on_join(partition),
            Event::SpeedUp(id, incarnation) => self.on_speed_up(id, incarnation),
            Event::Restart(id, incarnation) => self.on_restart(id, incarnation)?,
            Event::Crash(id, incarnation) => self.on_crash(id, incarnation),
            Event::Deafen(id) => self.on_deafen(id),
        }
        Ok(())
    }

    fn on_arrival(&mut self, to: NodeId, frame: Frame) -> Result<(), Violation> {
        let Some(frame) = self.network.arrive(to, frame) else { return Ok(()) };
        let head = traced(to, &frame);
        let at = to.0 as usize;
        if at >= self.replicas.len() {
            self.note(to, What::Frame(head));
            let client = at - self.replicas.len();
            let checked = self.clients[client].on_frame(self.now, frame, &mut self.checks);
            self.in_group(head.group.into(), checked)?;
            self.after_client(client);
            return Ok(());
        }
        let replica = &mut self.replicas[at];
        let Some(running) = replica.running() else {
            self.note(to, What::Gone(head));
            return Ok(());
        };
        if running.inbox().len() < MAX_WAITING {
            running.inbox().push(frame);
        }
        if self.variant.has_bursts && !replica.ready_planned {
            // Frames that were sent together arrive within the spread of the delay, unless a fault holds them up.
            replica.held_until = replica.held_until.max(self.now + self.scenario.links.delay_spread_ns + 1);
        }
        self.turn(to, What::Frame(head))
    }

    fn on_wake(&mut self, id: NodeId, incarnation: u32) -> Result<(), Violation> {
        let replica = &mut self.replicas[id.0 as usize];
        if replica.incarnation != incarnation || replica.wake_at > self.now {
            return Ok(());
        }
        replica.wake_at = Nanos::NEVER;
        let Some(deadline) = replica.deadline() else { return Ok(()) };
        if replica.clock.local(self.now) < deadline {
            self.plan_wake(id);
            return Ok(());
        }
        self.turn(id, What::Wake)
    }

    fn on_ready(&mut self, id: NodeId, incarnation: u32) -> Result<(), Violation> {
        let replica = &mut self.replicas[id.0 as usize];
        if replica.incarnation != incarnation {
            return Ok(());
        }
        replica.ready_planned = false;
        self.turn(id, What::Ready)
    }

    fn on_synced(&mut self, id: NodeId, incarnation: u32, last: Lsn) -> Result<(), Violation> {
        let replica = &mut self.replicas[id.0 as usize];
        if replica.incarnation != incarnation {
            return Ok(());
        }
        let Some((lsn, running)) = replica.disk.synced(last).zip(replica.running()) else { return Ok(()) };
        running.durable(lsn);
        self.in_each_group(|world, group| world.checks[group].on_durable(id.0 as usize, lsn))?;
        self.turn(id, What::Durable(lsn))?;
        let replica = &mut self.replicas[id.0 as usize];
        let turns_still = replica.turning && !replica.disk.is_idle();
        if std::mem::replace(&mut replica.turning, turns_still) {
            self.on_new_term(id);
        }
        Ok(())
    }

    /// Records the promises of a node if everything that it has written is durable, since others may know them then.
    fn on_promise(&mut self, id: NodeId) {
        let replica = &self.replicas[id.0 as usize];
        if replica.disk.is_idle() {
            for (checks, node) in self.checks.iter_mut().zip(replica.nodes()) {
                checks.on_promise(id.0 as usize, &node.protocol().protocol);
            }
        }
    }

    fn on_client(&mut self, at: usize) {
        let id = NodeId((self.replicas.len() + at) as u32);
        let given_up = self.clients[at].given_up;
        if !self.clients[at].on_wake(self.now, &mut self.checks) {
            return;
        }
        if self.clients[at].given_up > given_up {
            self.note(id, What::Fault(SimFault::ClientGivesUp, id));
        }
        self.after_client(at);
        self.note(id, What::Looks);
    }

    /// Sends what a client has to send after its turn, and plans the next one.
    fn after_client(&mut self, at: usize) {
        let client = &mut self.clients[at];
        if let Some(next) = client.plan_wake(self.now) {
            self.queue.push(next, Event::Client(at));
        }
        let mut outbox = std::mem::take(&mut client.outbox);
        for (to, frame) in outbox.drain(..) {
            self.send(to, frame.head, frame.body);
        }
        self.clients[at].outbox = outbox;
    }

    /// Lets a node take its turn: now, or as soon as it can.
    pub(super) fn turn(&mut self, id: NodeId, what: What) -> Result<(), Violation> {
        let replica = &mut self.replicas[id.0 as usize];
        if self.scenario.mutant.is(Mutant::R12c) {
            replica.expire_sessions(self.now);
        }
        if !replica.is_up() {
            return Ok(());
        }
        if replica.held_until > self.now {
            if !replica.ready_planned && replica.held_until < Nanos::NEVER {
                replica.ready_planned = true;
                self.queue.push(replica.held_until, Event::Ready(id, replica.incarnation));
            }
            self.note(id, if let What::Frame(head) = what { What::Waits(head) } else { what });
            return Ok(());
        }
        let asked = self.ask_candidate(id);
        let replica = &mut self.replicas[id.0 as usize];
        let now = replica.clock.local(self.now);
        let has_relays = replica.routes.is_some();
        let Some(running) = replica.running() else { return Ok(()) };
        let snapshots = running.stats().snapshots;
        if has_relays {
            self.relay_checks.iter_mut().for_each(|checks| checks.before_turn(id, now, running.inbox()));
            running.inbox().iter_mut().for_each(|frame| frame.head.reserved = WITHOUT_ENVELOPE);
        }
        running.turn(now);
        self.stats.injected[SimFault::Snapshots] += running.stats().snapshots - snapshots;
        let mut outgoing = std::mem::take(&mut self.outgoing);
        running.take_control_frames(&mut outgoing);
        outgoing.append(running.transmits());
        if let Some(violation) = replica.nodes_mut().iter_mut().find_map(|node| node.protocol_mut().breach()) {
            self.note(id, what);
            return Err(violation);
        }
        if replica.turn_ns > 0 {
            replica.held_until = self.now + replica.turn_ns;
        }
        if replica.truncated() && !replica.disk.is_idle() {
            self.on_overwrite(id);
        }
        self.in_each_group(|world, group| world.check_output(id, group, &outgoing))
            .inspect_err(|_| self.note(id, what))?;
        self.store(id);
        for transmit in outgoing.drain(..) {
            for to in transmit.to.iter() {
                self.send(to, transmit.head, transmit.body.clone());
            }
        }
        self.outgoing = outgoing;
        asked.into_iter().for_each(|fault| self.count_change(id, fault));
        let shown = if let What::Frame(head) = what { head.group.into() } else { 0 };
        let view = self.replicas[id.0 as usize].protocol(shown).map(P::view);
        self.trace.note::<P>(Line { at: self.now, node: id, what, view });
        self.in_each_group(|world, group| world.check_state(id, group))?;
        self.aim_faults(id);
        self.on_promise(id);
        self.plan_wake(id);
        Ok(())
    }

    /// Writes the records of a turn of `id` to its disk, and removes those that it no longer needs.
    fn store(&mut self, id: NodeId) {
        let replica = &mut self.replicas[id.0 as usize];
        let Some(running) = replica.running() else { return };
        let mut records = std::mem::take(running.records());
        let release = running.take_release();
        replica.disk.append(&mut records, P::SNAPSHOT_RECORD);
        if let Some(sync) = replica.disk.sync(self.now) {
            let event = if sync.fails && self.faults_enabled {
                Event::SyncFailed(id, replica.incarnation)
            } else {
                Event::Synced(id, replica.incarnation, sync.last)
            };
            self.queue.push(sync.ends, event);
        }
        if let Some(begin) = release {
            replica.disk.release(begin);
        }
    }

    /// Injects the faults that wait for a step of an election, or for a commit, after a turn of `id`.
    fn aim_faults(&mut self, id: NodeId) {
        let replica = &mut self.replicas[id.0 as usize];
        let Some(view) = replica.view() else { return };
        replica.turning |= view.term != std::mem::replace(&mut replica.term, view.term);
        let became_leader = view.leads && replica.led < view.term;
        replica.led = if became_leader { view.term } else { replica.led };
        self.note_membership(id);
        if became_leader {
            self.on_elected(id);
            self.stall_leader(id);
        }
        if view.leads {
            self.on_leading(id, view.committed);
        }
    }

    fn send(&mut self, to: NodeId, head: Head, body: Payload) {
        let [at, again] = self.network.send(self.now, head.from, to, Head::BYTES + body.len());
        if again < Nanos::NEVER {
            self.queue.push(again, Event::Arrive(to, Frame { head, body: body.clone() }));
        }
        if at < Nanos::NEVER {
            self.queue.push(at, Event::Arrive(to, Frame { head, body }));
        }
    }

    /// Plans a wake for a node's deadline, unless an earlier wake is planned, which will look at the deadline again.
    pub(super) fn plan_wake(&mut self, id: NodeId) {
        let replica = &mut self.replicas[id.0 as usize];
        let Some(deadline) = replica.deadline() else { return };
        let at = replica.clock.world(deadline).max(self.now + 1).max(replica.held_until);
        if at < replica.wake_at {
            replica.wake_at = at;
            self.queue.push(at, Event::Wake(id, replica.incarnation));
        }
    }

    pub(super) fn note(&mut self, node: NodeId, what: What) {
        self.trace.note::<P>(Line { at: self.now, node, what, view: None });
    }

    /// Restarts a node that was down, if its disk is readable.
    pub(super) fn on_restart(&mut self, id: NodeId, incarnation: u32) -> Result<(), Violation> {
        let at = id.0 as usize;
        let replica = &mut self.replicas[at];
        if replica.is_up() || replica.incarnation != incarnation {
            return Ok(());
        }
        match replica.start() {
            Ok(()) => {
                if self.variant.groups > 1 {
                    let first = replica.disk.read().unwrap_or_default().first();
                    self.coverage.split_logs += 1;
                    self.coverage.split_truncated_logs += u64::from(first.is_some_and(|first| first.lsn > Lsn(1)));
                }
                self.in_each_group(|world, group| {
                    let replica = &world.replicas[at];
                    let records =
                        of_group(world.variant, group, replica.disk.read().unwrap_or_default(), |record| &record.head);
                    let protocol = replica.protocol(group).expect("the replica was started above");
                    world.relay_checks[group].on_restart(id);
                    world.checks[group].on_restart(at, protocol, &records)
                })?;
                self.note(id, What::Restart);
                self.tell_peers(id, true);
                self.plan_wake(id);
            }
            Err(Lost::Rotten) => self.note(id, What::Lost),
            Err(Lost::Malformed(malformed)) => {
                return Err(Violation::new(
                    property::WELL_FORMED,
                    format!("{id} cannot recover from its own records: {malformed}"),
                ));
            }
        }
        Ok(())
    }
}

/// Returns the head of a frame for the trace. The sequence of a batch is copied there from the body, so that the trace shows
/// it. An envelope shows as the frame in it, with the node that passed it on.
fn traced(to: NodeId, frame: &Frame) -> Head {
    if let Some((_, content)) = Envelope::read(&frame.head).and_then(|envelope| envelope.open(to, &frame.body)) {
        return Head { reserved: frame.head.from.0 + 1, ..content.head };
    }
    let mut head = frame.head;
    let sequence = || BatchHead::read(&frame.body).map_or(0, |batch| batch.sequence);
    match Request::read(&head) {
        Some(Request::Submit) => head.words[0] = sequence(),
        Some(Request::Read { .. }) => head.words[1] = sequence(),
        _ => {}
    }
    head
}

/// Maximum number of events in one call of [`World::run_until`], far more than any world needs.
const MAX_EVENTS: u64 = 50_000_000;
