//! A host's share of the nodes in one epidemic.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumbench_config::spec::Point;
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::gossip::{Gossip as Node, GossipConfig};
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Payload, Prng, Recipients, Transmit};

use super::meter::Observed;
use super::progress::{HostProgress, Progress};
use crate::gossip::broadcast::nic_rules;
use crate::gossip::conflicts::links::stretch;
use crate::gossip::epidemic::{Rules, Updates, refusal};
use crate::gossip::population::Members;
use crate::gossip::settings::Gossip;
use crate::trials::hosts::{Checkpoint, Handler, HostOutput, LOOK_NS, Plan, Record};
use crate::trials::links::Links;

/// The nodes of a host. The end of each cycle is a checkpoint.
pub(crate) struct Host<'a> {
    id: u32,
    point: &'a Point,
    gossip: Gossip,
    first_cycle: Nanos,
    /// The current cycle, counted from 1; 0 before the first.
    cycle: u64,
    /// The cycle with which the trial ends at the latest.
    last_cycle: u64,
    /// Nodes that are up, and the views of each: the same on all hosts.
    overlay: Members,
    /// The host's nodes, in order of their ids.
    members: Vec<Node>,
    /// Next turns of the host's nodes.
    turns: Queue<u32>,
    /// Draws crashes and joins: the same on all hosts.
    churn: Prng,
    /// Draws the loss of updates.
    prng: Prng,
    updates: Updates,
    /// Emulated links from the host's nodes to all nodes; `None` without emulation.
    links: Option<Links>,
    /// Frames for nodes of this host.
    here: VecDeque<Frame>,
    transmits: Vec<Transmit>,
    out: Outbox,
    woke_at: Nanos,
    progress: HostProgress,
    record: Record<Observed>,
}

impl<'a> Host<'a> {
    /// Creates the nodes, and submits the updates whose origins are among them.
    pub(super) fn new(id: u32, point: &'a Point, plan: &Plan, clock: &impl Fn() -> Nanos) -> Self {
        let (nodes, hosts) = (point.cluster.nodes, point.cluster.workers as u32);
        let gossip = Gossip::of(point);
        let rules = Rules::new(nodes, &gossip);
        let mut prng = plan.prng();
        // Every host draws the configurations of all nodes, to keep the shared random stream in step, but creates only its
        // own nodes.
        let configs = rules.members(plan.first_cycle, gossip.interval.as_nanos() as u64, &mut prng);
        let own = configs.filter(|(config, _)| config.id.0 % hosts == id);
        let members = own.map(|(config, seed)| rules.node(GossipConfig { group: plan.group(), ..config }, seed));
        let members = members.collect();
        let mut overlay = Members::new(nodes, &gossip);
        let _ = overlay.begin(&mut prng, &|| true);
        let mut host = Self {
            id,
            point,
            first_cycle: plan.first_cycle,
            cycle: 0,
            last_cycle: (overlay.last_cycle() as f64 * stretch(point)) as u64,
            overlay,
            members,
            turns: Queue::new(),
            updates: Updates::new(nodes, &gossip, &mut prng),
            churn: prng.fork(CHURN),
            links: Links::of(point, prng.fork(LINKS).fork(id.into()).next_u64())
                .map(|links| links.sharing(|head| Message::update(head).is_some()).weighing(|head| tells(head).into()))
                .map(|links| links.with_nic_rules(nic_rules(point))),
            prng: prng.fork(id.into()),
            here: VecDeque::new(),
            transmits: Vec::new(),
            out: Outbox::default(),
            woke_at: clock(),
            progress: HostProgress { known: vec![0; gossip.rumors], ..HostProgress::default() },
            record: Record::default(),
            gossip,
        };
        host.introduce();
        (0..host.members.len() as u32).for_each(|index| host.plan(index));
        let update = Payload::from(Bytes::from(vec![0; host.gossip.payload]));
        for origin in host.updates.origins.clone().into_iter().filter(|origin| origin.0 % hosts == id) {
            host.step(clock(), origin, Input::Submit(&update));
        }
        host
    }

    /// Tells every node its view.
    fn introduce(&mut self) {
        let ids = (self.id..).step_by(self.point.cluster.workers);
        for (id, node) in ids.zip(&mut self.members) {
            self.overlay.view(id).into_iter().for_each(|view| node.set_peers(view));
        }
    }

    fn plan(&mut self, index: u32) {
        let at = self.members[index as usize].deadline();
        if at < Nanos::NEVER {
            self.turns.push(at, index);
        }
    }

    /// Ends the cycles that are over by `now`, each with a checkpoint, and begins the next.
    fn end_cycles(&mut self, now: Nanos, checkpoints: &mut Vec<Checkpoint<Progress>>) {
        while !self.progress.is_last && self.cycle_ends_at() <= now {
            if !self.overlay.has_churn() {
                // Nothing has changed in the cycles that the host slept through, so one checkpoint stands for all.
                self.cycle = (now.saturating_since(self.first_cycle) / self.interval()).min(self.last_cycle);
            }
            self.progress.is_last = self.cycle == self.last_cycle;
            if self.cycle > 0 {
                checkpoints.push(self.checkpoint());
            }
            if !self.progress.is_last {
                self.begin_cycle(now);
            }
        }
    }

    /// Begins a cycle: some nodes crash, and others join, knowing nothing. `seen` is the current time.
    fn begin_cycle(&mut self, seen: Nanos) {
        let now = self.cycle_ends_at();
        self.cycle += 1;
        if !self.overlay.has_churn() {
            return;
        }
        self.overlay.cycle(&mut self.churn);
        // The clock gives the round, as for arrivals: otherwise a late host would record a crash before the node learnt the
        // update.
        let round = seen.saturating_since(self.first_cycle) / self.interval() + 1;
        for index in self.indices(&self.overlay.gone) {
            let node = &mut self.members[index as usize];
            self.updates.lost(round, |number| node.knows(number), |update| self.progress.known[update] -= 1);
            self.progress.spreading -= u64::from(node.spreads());
            node.restart(now, self.prng.next_u64());
        }
        for index in self.indices(&self.overlay.joined) {
            self.members[index as usize].restart(now, self.prng.next_u64());
            self.plan(index);
        }
        self.introduce();
    }

    /// Handles a frame from the transport, and all that follows from it within the host.
    fn hear(&mut self, now: Nanos, mut frame: Frame) {
        if tells(&frame.head) {
            self.progress.received += 1;
            // A body that is kept gets its own memory. Otherwise the nodes would use up the transport's receive buffers.
            let node = self.members.get((Message::recipient(&frame.head).0 / self.hosts()) as usize);
            if node.zip(Message::update(&frame.head)).is_some_and(|(node, number)| !node.knows(number)) {
                frame.body = Bytes::from(frame.body.pieces().concat()).into();
            }
        }
        self.here.push_back(frame);
        self.settle(now);
    }

    /// Forwards the frames that have left the emulated links, within the host or to another.
    fn arrivals(&mut self, now: Nanos) {
        let until = self.until(now);
        while let Some(frame) = self.links.as_mut().and_then(|links| links.arrived(until, now)) {
            self.carry(frame);
            self.settle(now);
        }
    }

    /// Runs all turns that are due by `now` and within the current cycle.
    fn turns(&mut self, now: Nanos) {
        while let Some((at, index)) = self.turns.pop_due(self.until(now)) {
            // A node that crashed and came back has a new schedule.
            let id = index * self.hosts() + self.id;
            if !self.overlay.is_up(id) || self.members[index as usize].deadline() != at {
                continue;
            }
            self.record.turns += 1;
            self.record.late_turns += u64::from(now.saturating_since(at) > self.interval() / 2);
            self.step(now, NodeId(id), Input::Timeout);
            self.settle(now);
        }
    }

    /// Delivers frames to nodes of this host until none is left.
    fn settle(&mut self, now: Nanos) {
        while let Some(frame) = self.here.pop_front() {
            let to = Message::recipient(&frame.head);
            if to.0 % self.hosts() != self.id || to.0 as usize >= self.point.cluster.nodes {
                self.record.malformed += 1;
            } else if self.overlay.is_up(to.0) {
                self.step(now, to, Input::Frame(&frame));
            }
        }
    }

    fn step(&mut self, now: Nanos, id: NodeId, input: Input<'_>) {
        let (index, interval) = (id.0 / self.hosts(), self.interval());
        let node = &mut self.members[index as usize];
        let planned = if matches!(input, Input::Timeout) { Nanos::NEVER } else { node.deadline() };
        let spread = node.spreads();
        self.record.malformed += u64::from(node.step(now, input, &mut self.out).is_err());
        node.flush(now, &mut self.out);
        self.progress.spreading = self.progress.spreading + u64::from(node.spreads()) - u64::from(spread);
        if planned == Nanos::NEVER {
            self.plan(index);
        }
        for delivery in self.out.deliveries.drain(..) {
            self.updates.index(delivery.slot).into_iter().for_each(|update| self.progress.known[update] += 1);
            if !matches!(input, Input::Submit(_)) {
                let after = now.saturating_since(self.first_cycle);
                self.updates.arrived(id, delivery.slot, after, interval);
                self.record.last_ns = self.record.last_ns.max(after);
            }
        }
        if matches!(input, Input::Frame(_)) || !self.out.transmits.is_empty() {
            self.updates.active_at(now.saturating_since(self.first_cycle));
        }
        let mut said = std::mem::take(&mut self.out.transmits);
        said.drain(..).for_each(|Transmit { head, body, .. }| self.say(now, Frame { head, body }));
        self.out.transmits = said;
    }

    /// Sends a frame of one of the host's nodes. An update may be lost, and a node that is down refuses the contact.
    fn say(&mut self, now: Nanos, frame: Frame) {
        if !self.overlay.is_up(Message::recipient(&frame.head).0) {
            return self.here.extend(refusal(&frame));
        }
        if !self.updates.send(&frame.head, self.gossip.loss, &mut self.prng) {
            return;
        }
        match &mut self.links {
            Some(links) => links.take(now, frame),
            None => self.carry(frame),
        }
    }

    /// Passes a frame to the recipient's host.
    fn carry(&mut self, frame: Frame) {
        let host = Message::recipient(&frame.head).0 % self.hosts();
        if host == self.id {
            self.record.handed_over += 1;
            self.here.push_back(frame);
        } else {
            self.progress.sent += u64::from(tells(&frame.head));
            let head = Head { from: NodeId(self.id), ..frame.head };
            self.transmits.push(Transmit { to: Recipients::One(NodeId(host)), head, body: frame.body });
        }
    }

    fn checkpoint(&mut self) -> Checkpoint<Progress> {
        let trial = self.updates.trial(&self.members, &self.overlay);
        let observed = Observed { trial, timings: self.updates.timings(self.interval()), ..Observed::default() };
        let passed = self.links.as_ref().map(Links::passed).unwrap_or_default();
        let status = HostProgress {
            alive: self.overlay.alive(),
            spreading: self.progress.spreading + self.links.as_ref().map_or(0, Links::in_flight),
            awaits_newcomers: self.overlay.awaits_newcomers(),
            ..self.progress.clone()
        };
        let lateness = self.links.as_mut().map(Links::take_lateness);
        Checkpoint { at: self.cycle_ends_at(), status, record: Record { observed, passed, ..self.record }, lateness }
    }

    /// Returns `now`, or the last moment of the current cycle if that is earlier.
    fn until(&self, now: Nanos) -> Nanos {
        now.min(Nanos(self.cycle_ends_at().0.saturating_sub(1)))
    }

    fn cycle_ends_at(&self) -> Nanos {
        self.first_cycle.later(self.cycle.saturating_mul(self.interval()))
    }

    /// Returns the indices of those nodes that live on this host.
    fn indices(&self, nodes: &[u32]) -> Vec<u32> {
        nodes.iter().filter(|&node| node % self.hosts() == self.id).map(|node| node / self.hosts()).collect()
    }

    fn hosts(&self) -> u32 {
        self.point.cluster.workers as u32
    }

    fn interval(&self) -> u64 {
        self.gossip.interval.as_nanos() as u64
    }
}

impl Handler<Progress> for Host<'_> {
    fn handle(&mut self, clock: &impl Fn() -> Nanos, inbox: &mut Vec<Frame>, output: &mut HostOutput<Progress>) {
        let now = clock();
        self.progress.ran_ns += now.saturating_since(std::mem::replace(&mut self.woke_at, now)).min(MAX_RUNNING_GAP_NS);
        self.end_cycles(now, &mut output.checkpoints);
        if self.progress.is_last {
            return inbox.clear();
        }
        inbox.drain(..).for_each(|frame| self.hear(clock(), frame));
        self.arrivals(clock());
        self.turns(clock());
        output.transmits.append(&mut self.transmits);
    }

    fn next_at(&self) -> Nanos {
        let events = [self.turns.next_at(), self.links.as_ref().map(Links::next_at)];
        if self.progress.is_last {
            Nanos::NEVER
        } else {
            events.into_iter().flatten().fold(self.cycle_ends_at(), Nanos::min)
        }
    }
}

/// Returns whether a frame carries an update or says where one is.
fn tells(head: &Head) -> bool {
    Message::update(head).is_some() || Message::is_control(head)
}

/// Random streams for crashes and joins, and for the links. They differ from every host's id.
const CHURN: u64 = u64::MAX;
pub(super) const LINKS: u64 = u64::MAX - 1;

/// Most time between two wake-ups that counts as running. For the rest of a longer gap, the host stood still.
pub(super) const MAX_RUNNING_GAP_NS: u64 = 4 * LOOK_NS;
