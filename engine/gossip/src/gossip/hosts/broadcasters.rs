//! A host's share of the nodes that push blindly: at once or in rounds, in one trial or under a stream of updates.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumbench_config::spec::{Arrival, Rounds};
use quorumbench_node::load::{Arrivals, Schedule};
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::broadcast::{BroadcastRules, BroadcastUpdate, Broadcaster};
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Outbox, Prng, Recipients, Transmit};

use super::host::{LINKS, MAX_RUNNING_GAP_NS};
use super::meter::{Meter, Observed};
use super::progress::{HostProgress, Progress};
use crate::gossip::broadcast::{Broadcast, nic_rules};
use crate::gossip::population::Members;
use crate::trials::hosts::{Checkpoint, HostOutput, Plan, Record};
use crate::trials::links::{Links, MAX_FRAMES};

/// The nodes of a host. In real time, each `gossip.interval` after the last update has begun ends with a checkpoint.
pub(crate) struct Broadcasters<'a> {
    id: u32,
    hosts: u32,
    broadcast: Broadcast<'a>,
    rules: BroadcastRules,
    start: Nanos,
    interval_ns: u64,
    overlay: Members,
    /// The host's nodes, in order of their ids.
    members: Vec<Member>,
    /// Events, each with the index of its node.
    events: Queue<(usize, Event)>,
    /// Updates that wait in an event or in a backlog.
    waiting: usize,
    /// Frames that wait for the CPU of a node.
    frames_on_cpus: usize,
    payload: Bytes,
    /// `None` in a trial, and once a stream has ended.
    source: Option<Source>,
    prng: Prng,
    links: Option<Links>,
    /// Frames for nodes of this host.
    here: VecDeque<Frame>,
    transmits: Vec<Transmit>,
    out: Outbox,
    /// The updates of the frame that is being handled.
    received: Vec<BroadcastUpdate>,
    meter: Meter,
    checkpoint_at: Nanos,
    /// The time at which a stream in real time gives up on its backlog.
    deadline: Nanos,
    woke_at: Nanos,
    progress: HostProgress,
    record: Record<Observed>,
}

struct Member {
    node: Broadcaster,
    /// The end of the work that its CPU has. It does one thing at a time.
    free_at: Nanos,
    /// The time of its turn within each asynchronous round.
    phase_ns: u64,
}

enum Event {
    /// An update is validated, or at its origin signed.
    Accepted(BroadcastUpdate),
    /// The synchronous round begins from which an update is sent.
    Ready(BroadcastUpdate),
    Turn,
    /// The node has spent `gossip.message_cpu` on a frame.
    Received(Box<Frame>),
    Sent(Box<Frame>),
}

/// The updates of a stream that begin on this host.
struct Source {
    arrivals: Arrivals,
    rate: f64,
    until: Nanos,
    next_number: u32,
}

impl<'a> Broadcasters<'a> {
    pub(super) fn new(id: u32, broadcast: &Broadcast<'a>, plan: &Plan) -> Self {
        let point = broadcast.point;
        let (gossip, nodes, hosts) = (&broadcast.gossip, point.cluster.nodes as u32, point.cluster.workers as u32);
        let interval_ns = gossip.interval.as_nanos() as u64;
        // All hosts draw the same overlay and the same origins.
        let mut shared = plan.prng();
        let mut prng = shared.fork(id.into());
        let mut overlay = Members::new(nodes as usize, gossip);
        let _ = overlay.begin(&mut shared, &|| true);
        let members = (id..nodes).step_by(hosts as usize).map(|id| Member {
            node: Broadcaster::new(NodeId(id), overlay.view(id), prng.next_u64()),
            free_at: Nanos::ZERO,
            phase_ns: prng.below(interval_ns),
        });
        let members = members.collect();
        let mut host = Self {
            id,
            hosts,
            broadcast: broadcast.clone(),
            rules: BroadcastRules {
                nodes,
                group: plan.group(),
                fanout: gossip.fanout,
                origin_fanout: broadcast.origin_fanout,
                idontwant: broadcast.idontwant,
                rounds: gossip.k,
                max_message: broadcast.max_message,
                max_updates: gossip.rumors as u32,
            },
            start: plan.first_cycle,
            interval_ns,
            overlay,
            members,
            events: Queue::new(),
            waiting: 0,
            frames_on_cpus: 0,
            payload: Bytes::from(vec![0; gossip.payload]),
            source: None,
            links: Links::of(point, prng.fork(LINKS).next_u64()).map(|links| {
                links.sharing(|_| true).weighing(Broadcaster::updates_in).with_nic_rules(nic_rules(point))
            }),
            prng,
            here: VecDeque::new(),
            transmits: Vec::new(),
            out: Outbox::default(),
            received: Vec::new(),
            meter: Meter::new(broadcast, plan.first_cycle),
            checkpoint_at: plan.first_cycle + interval_ns,
            deadline: Nanos::NEVER,
            woke_at: Nanos::ZERO,
            progress: HostProgress::default(),
            record: Record::default(),
        };
        match broadcast.rate {
            Some(rate) => host.begin_stream(rate),
            None => host.begin_trial(&mut shared),
        }
        host
    }

    /// Runs an only host to its end, on a clock that jumps to the next event. Returns `None` if `go_on` returns false.
    pub(super) fn simulate(mut self, go_on: &dyn Fn() -> bool) -> Option<Record<Observed>> {
        while self.next_event_at() < Nanos::NEVER && self.dropped() == 0 {
            if !go_on() {
                return None;
            }
            let now = self.next_event_at();
            self.advance(&|| now);
        }
        Some(self.record())
    }

    pub(super) fn handle(
        &mut self,
        clock: &dyn Fn() -> Nanos,
        inbox: &mut Vec<Frame>,
        output: &mut HostOutput<Progress>,
    ) {
        let now = clock();
        self.progress.ran_ns += now.saturating_since(std::mem::replace(&mut self.woke_at, now)).min(MAX_RUNNING_GAP_NS);
        if let Meter::Stream(stream) = &mut self.meter {
            stream.watch_cpu(now);
        }
        if now >= self.checkpoint_at {
            output.checkpoints.push(self.checkpoint(now));
        }
        if self.progress.is_last {
            return inbox.clear();
        }
        // An update that waits must not hold a receive buffer, of which the transport has only a few.
        let waits = !self.broadcast.is_eager() || self.links.is_some() || !self.broadcast.validation.is_zero();
        for mut frame in inbox.drain(..) {
            if waits {
                frame.body = Bytes::from(frame.body.pieces().concat()).into();
            }
            self.progress.received += 1;
            self.here.push_back(frame);
        }
        self.advance(clock);
        output.transmits.append(&mut self.transmits);
    }

    pub(super) fn next_at(&self) -> Nanos {
        if self.progress.is_last { Nanos::NEVER } else { self.next_event_at().min(self.checkpoint_at) }
    }

    fn begin_trial(&mut self, shared: &mut Prng) {
        for number in 0..self.rules.max_updates {
            let origin = shared.below(self.rules.nodes.into()) as u32;
            if origin % self.hosts == self.id {
                self.learn(
                    Nanos::ZERO,
                    (origin / self.hosts) as usize,
                    BroadcastUpdate::new(number, self.start, &self.payload),
                );
            }
        }
    }

    fn begin_stream(&mut self, total_rate: f64) {
        let phases = self.broadcast.phases();
        let length_ns = phases.total().as_nanos() as u64;
        let is_constant = matches!(self.broadcast.point.load.arrival, Arrival::Constant { .. });
        let schedule = if is_constant { Schedule::Constant } else { Schedule::Poisson };
        let rate = total_rate * self.members.len() as f64 / f64::from(self.rules.nodes);
        let arrivals = Arrivals::new(schedule, rate, self.start, self.prng.next_u64())
            .in_turn(self.id as usize, self.hosts as usize);
        self.source = Some(Source { arrivals, rate, until: self.start + length_ns, next_number: self.id });
        // A host may have twice the nodes of another, and chance adds to that.
        self.rules.max_updates =
            (4.0 * total_rate * phases.total().as_secs_f64() + 100.0 * f64::from(self.hosts)) as u32;
        self.checkpoint_at = self.start + length_ns.next_multiple_of(self.interval_ns);
        self.deadline = self.checkpoint_at + length_ns.max(MIN_DRAIN_NS).next_multiple_of(self.interval_ns);
    }

    /// Handles all that is due. New updates come last and a few at a time, so that an overloaded host finishes those that have
    /// begun. Their latency still counts from when they were due.
    fn advance(&mut self, clock: &dyn Fn() -> Nanos) {
        let now = clock();
        while let Some(frame) = self.links.as_mut().and_then(|links| links.arrived(now, now)) {
            self.carry(frame);
        }
        while let Some((at, (index, event))) = self.events.pop_due(now) {
            match event {
                Event::Accepted(update) => self.accept(at, now, index, update),
                Event::Ready(update) => self.enqueue(at, index, update),
                Event::Turn => self.turn(at, now, index),
                Event::Received(frame) => {
                    self.leave_cpu(now);
                    self.receive(now, &frame);
                }
                Event::Sent(frame) => {
                    self.leave_cpu(now);
                    self.transmit(now, *frame);
                }
            }
        }
        for _ in 0..MAX_PUBLISHED_AT_ONCE {
            if self.here.len() > MAX_PENDING_FRAMES || !self.publish(now) {
                break;
            }
        }
        // Frames that these cause wait for the next call, like those to other hosts.
        for _ in 0..self.here.len() {
            let frame = self.here.pop_front().expect("it was counted");
            if self.broadcast.message_cpu.is_zero() {
                self.receive(clock(), &frame);
            } else {
                self.enter_cpu(now, Message::recipient(&frame.head), Event::Received(frame.into()));
            }
        }
    }

    /// Publishes the next update of a stream at a random node. Returns false if none is due.
    fn publish(&mut self, now: Nanos) -> bool {
        let (Some(source), Meter::Stream(meter)) = (&mut self.source, &mut self.meter) else { return false };
        if source.arrivals.next() >= source.until {
            self.source = None;
            return false;
        }
        let Some(due) = source.arrivals.take_due(now) else { return false };
        let update = BroadcastUpdate::new(source.next_number, due, &self.payload);
        source.next_number += self.hosts;
        meter.counts.published += u64::from(meter.window.contains(&due));
        let origin = self.prng.below(self.members.len() as u64) as usize;
        self.learn(now, origin, update);
        true
    }

    /// Lets a simulated node spend CPU time on a frame, after its earlier work.
    fn enter_cpu(&mut self, now: Nanos, node: NodeId, event: Event) {
        if self.frames_on_cpus >= MAX_FRAMES {
            self.record.passed.full += 1;
            return;
        }
        self.frames_on_cpus += 1;
        let index = (node.0 / self.hosts) as usize;
        let member = &mut self.members[index];
        member.free_at = member.free_at.max(now) + self.broadcast.message_cpu.as_nanos() as u64;
        self.events.push(member.free_at, (index, event));
    }

    fn leave_cpu(&mut self, now: Nanos) {
        self.frames_on_cpus -= 1;
        self.meter.worked(now, self.broadcast.message_cpu.as_nanos() as u64);
    }

    /// Handles IDONTWANT, and withdraws the copy that it makes needless. Returns false for a malformed frame.
    fn receive_idontwant(&mut self, now: Nanos, frame: &Frame) -> bool {
        let (to, peer) = (Message::recipient(&frame.head), Message::sender(&frame.head));
        let member = self.members.get_mut((to.0 / self.hosts) as usize).filter(|_| to.0 % self.hosts == self.id);
        let Some(Ok(number)) = member.map(|member| member.node.on_idontwant(&self.rules, frame)) else { return false };
        self.meter.received(now, &frame.head, &[]);
        let is_copy = |frame: &Frame| BroadcastUpdate::is_carried_by(number, frame);
        if let Some(copy) = self.links.as_mut().and_then(|links| links.cancel(to, peer, &is_copy)) {
            self.meter.withdrawn(&copy.head);
        }
        true
    }

    fn receive(&mut self, now: Nanos, frame: &Frame) {
        if Broadcaster::is_idontwant(&frame.head) {
            self.record.malformed += u64::from(!self.receive_idontwant(now, frame));
            return;
        }
        let to = Message::recipient(&frame.head).0;
        if BroadcastUpdate::read_all(frame, &self.rules, &mut self.received).is_err() || to % self.hosts != self.id {
            self.record.malformed += 1;
            return;
        }
        self.meter.received(now, &frame.head, &self.received);
        let loss = self.broadcast.gossip.loss;
        let mut received = std::mem::take(&mut self.received);
        for update in received.drain(..) {
            if loss == 0.0 || self.prng.unit() >= loss {
                self.learn(now, (to / self.hosts) as usize, update);
            }
        }
        self.received = received;
    }

    /// Lets a node validate or sign an update, unless it has seen it.
    fn learn(&mut self, now: Nanos, index: usize, update: BroadcastUpdate) {
        let work_ns = self.work_ns(&update);
        let member = &mut self.members[index];
        if !member.node.learn(&update) {
            return;
        } else if self.waiting >= MAX_FRAMES {
            self.record.passed.full += 1;
            return;
        }
        self.waiting += 1;
        member.node.announce(&self.rules, &update, &mut self.out);
        self.send(now);
        let mut at = now.max(self.start);
        if work_ns > 0 {
            let member = &mut self.members[index];
            at = at.max(member.free_at) + work_ns;
            member.free_at = at;
        }
        if at > now {
            self.events.push(at, (index, Event::Accepted(update)));
        } else {
            self.accept(at, now, index, update);
        }
    }

    /// Passes on an update whose validation was due to end `at` this time.
    fn accept(&mut self, at: Nanos, now: Nanos, index: usize, update: BroadcastUpdate) {
        self.meter.worked(now, self.work_ns(&update));
        self.meter.accepted(now, &update);
        if !update.is_at_origin() {
            self.record.last_ns = now.saturating_since(self.start);
        }
        if self.broadcast.is_eager() {
            self.waiting -= 1;
            self.members[index].node.forward(&self.rules, &update, &mut self.out);
            self.send(now);
        } else if self.is_synchronous() {
            self.events.push(self.next_round(at, 0), (index, Event::Ready(update)));
        } else {
            self.enqueue(at, index, update);
        }
    }

    fn enqueue(&mut self, now: Nanos, index: usize, update: BroadcastUpdate) {
        if self.members[index].node.backlog() == 0 {
            self.plan_turn(now, index);
        }
        self.members[index].node.enqueue(update);
    }

    /// Plans a node's turn in the first round that begins `from` this time on.
    fn plan_turn(&mut self, from: Nanos, index: usize) {
        let at = if self.is_synchronous() {
            self.next_round(from, 0) + self.prng.below(self.interval_ns / 2)
        } else {
            self.next_round(from, self.members[index].phase_ns)
        };
        self.events.push(at, (index, Event::Turn));
    }

    fn turn(&mut self, at: Nanos, now: Nanos, index: usize) {
        self.record.turns += 1;
        self.record.late_turns += u64::from(now.saturating_since(at) > self.interval_ns / 2);
        let node = &mut self.members[index].node;
        self.waiting -= node.backlog();
        node.round(&self.rules, &mut self.out);
        self.waiting += node.backlog();
        if node.backlog() > 0 {
            self.plan_turn(now + 1, index);
        }
        self.send(now);
    }

    fn send(&mut self, now: Nanos) {
        let mut transmits = std::mem::take(&mut self.out.transmits);
        for Transmit { head, body, .. } in transmits.drain(..) {
            let frame = Frame { head, body };
            if self.broadcast.message_cpu.is_zero() {
                self.transmit(now, frame);
            } else {
                self.enter_cpu(now, Message::sender(&head), Event::Sent(frame.into()));
            }
        }
        self.out.transmits = transmits;
    }

    fn transmit(&mut self, now: Nanos, frame: Frame) {
        self.meter.sent(&frame.head);
        let is_urgent = Broadcaster::is_idontwant(&frame.head);
        match &mut self.links {
            Some(links) => links.take_with_priority(now, frame, is_urgent),
            None => self.carry(frame),
        }
    }

    /// Passes a frame to the recipient's host.
    fn carry(&mut self, frame: Frame) {
        self.meter.carried(&frame.head);
        let host = Message::recipient(&frame.head).0 % self.hosts;
        if host == self.id {
            self.record.handed_over += 1;
            self.here.push_back(frame);
        } else {
            self.progress.sent += 1;
            let head = Head { from: NodeId(self.id), ..frame.head };
            self.transmits.push(Transmit { to: Recipients::One(NodeId(host)), head, body: frame.body });
        }
    }

    /// Returns the last checkpoint that is due. It stands for those that the host has slept through.
    fn checkpoint(&mut self, now: Nanos) -> Checkpoint<Progress> {
        let next = self.next_round(now + 1, 0);
        let at = Nanos(next.0 - self.interval_ns).min(self.deadline);
        self.progress.is_last = at == self.deadline;
        self.checkpoint_at = if self.progress.is_last { Nanos::NEVER } else { next };
        let status =
            HostProgress { spreading: u64::from(self.next_event_at() < Nanos::NEVER), ..self.progress.clone() };
        Checkpoint { at, status, record: self.record(), lateness: self.links.as_mut().map(Links::take_lateness) }
    }

    fn record(&self) -> Record<Observed> {
        let on_links = self.links.as_ref().map_or(0, Links::in_flight).cast_signed();
        let unsent = (self.waiting as f64 * self.broadcast.copies()) as i64;
        let mut observed = self.meter.observed(&self.overlay, on_links + unsent);
        if let (Some(source), Meter::Stream(meter)) = (&self.source, &self.meter) {
            let left_ns = meter.window.end.saturating_since(source.arrivals.next().max(meter.window.start));
            observed.stream.unpublished = (source.rate * left_ns as f64 / 1e9) as u64;
        }
        let passed = self.record.passed.plus(self.links.as_ref().map(Links::passed).unwrap_or_default());
        Record { observed, passed, ..self.record }
    }

    fn dropped(&self) -> u64 {
        self.record.passed.full + self.links.as_ref().map_or(0, |links| links.passed().full)
    }

    fn next_event_at(&self) -> Nanos {
        let times = [
            (!self.here.is_empty()).then_some(self.woke_at),
            self.events.next_at(),
            self.links.as_ref().map(Links::next_at),
            self.source.as_ref().map(|source| source.arrivals.next().min(source.until)),
        ];
        times.into_iter().flatten().min().unwrap_or(Nanos::NEVER)
    }

    /// Returns the start of the first round with this phase that is not before `from`.
    fn next_round(&self, from: Nanos, phase_ns: u64) -> Nanos {
        let first = self.start + phase_ns;
        first + from.saturating_since(first).next_multiple_of(self.interval_ns)
    }

    fn work_ns(&self, update: &BroadcastUpdate) -> u64 {
        if update.is_at_origin() { self.broadcast.signing } else { self.broadcast.validation }.as_nanos() as u64
    }

    fn is_synchronous(&self) -> bool {
        self.broadcast.gossip.rounds == Rounds::Synchronous
    }
}

const MAX_PUBLISHED_AT_ONCE: usize = 4;
/// The frames to handle above which a host publishes nothing.
const MAX_PENDING_FRAMES: usize = 1024;
/// The least time that a stream in real time gets for its backlog, so that a stall of the machine loses nothing.
const MIN_DRAIN_NS: u64 = 10_000_000_000;
