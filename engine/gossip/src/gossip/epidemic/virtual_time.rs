//! Nodes that gossip in virtual time: a queue of turns, and frames with travel times.

use bytes::Bytes;
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::Gossip as Node;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Payload, Prng, Transmit};

use super::{Rules, Trips, Updates};
use crate::gossip::population::{EpidemicTrial, Members, Timings};
use crate::gossip::settings::{Gossip, Style};

/// Nodes that run one epidemic after the other in virtual time.
///
/// The length of a cycle does not matter. Unless the config gives messages a [latency](Gossip::latency), trips are so short
/// that contacts hardly ever overlap: nodes have their turns one after the other, in random order.
#[derive(Debug)]
pub struct VirtualTime<'a> {
    nodes: usize,
    gossip: &'a Gossip,
    rules: Rules,
    members: Vec<Node>,
    /// Nodes that are up, and the views of each.
    overlay: Members,
    /// Next turn of each member that has one.
    turns: Queue<u32>,
    trips: Trips,
    out: Outbox,
    /// Draws crashes, joins and the loss of updates.
    prng: Prng,
    /// Current cycle, counted from 1, and the first cycle of this broadcast.
    cycle: u64,
    first: u64,
    /// Members that spread an update.
    spreading: usize,
    updates: Updates,
}

/// Length of a cycle in virtual nanoseconds. The first cycle begins at this time too, and arrivals in it belong to round 1.
const CYCLE: u64 = 1_000_000_000_000;
/// Time of a one-way trip if the config sets no latency.
const TRIP: u64 = 1_000;
/// Events between two calls of `go_on`.
const LOOK_EVENTS: u64 = 1 << 12;

impl<'a> VirtualTime<'a> {
    /// Creates a world for trials of `nodes` nodes with these rules.
    pub fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        Self {
            nodes,
            gossip,
            rules: Rules::new(nodes, gossip),
            members: Vec::with_capacity(nodes),
            overlay: Members::new(nodes, gossip),
            turns: Queue::new(),
            trips: Trips::new(TRIP, gossip.mean_trip(CYCLE)),
            out: Outbox::default(),
            prng: Prng::new(0),
            cycle: 0,
            first: 1,
            spreading: 0,
            updates: Updates::new(nodes, gossip, &mut Prng::new(0)),
        }
    }

    /// Runs one epidemic to its end. With Plumtree it runs all broadcasts, and returns the last. Returns `None` if `go_on`,
    /// called now and then, returns false.
    pub fn trial(&mut self, prng: Prng, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
        self.begin(prng, go_on)?;
        let broadcasts = if self.gossip.style == Style::Plumtree { self.gossip.broadcasts } else { 1 };
        let mut events = 0_u64;
        for broadcast in 1..=broadcasts {
            self.overlay.hold(broadcast < broadcasts);
            if broadcast > 1 {
                self.updates.begin_again(self.nodes);
            }
            self.submit();
            while !self.is_over() {
                if events.is_multiple_of(LOOK_EVENTS) && !go_on() {
                    return None;
                }
                events += 1;
                self.event();
            }
        }
        Some(self.updates.trial(&self.members, &self.overlay))
    }

    /// Returns the timings of the last trial, as if cycles had the length of the config.
    pub(super) fn timings(&self) -> Timings {
        let mut timings = self.updates.timings(CYCLE);
        let scale = self.gossip.interval.as_nanos() as f64 / CYCLE as f64;
        for ns in timings.arrivals_ns.iter_mut().flatten().chain([&mut timings.end_ns]) {
            *ns = (*ns as f64 * scale) as u64;
        }
        timings
    }

    /// Creates new nodes that know nothing. Returns `None` if `go_on` stopped it.
    fn begin(&mut self, mut prng: Prng, go_on: &dyn Fn() -> bool) -> Option<()> {
        self.trips = Trips::new(TRIP, self.gossip.mean_trip(CYCLE));
        self.turns = Queue::new();
        (self.cycle, self.spreading) = (0, 0);
        self.members.clear();
        let members = self.rules.members(Nanos(CYCLE), CYCLE, &mut prng);
        self.members.extend(members.map(|(config, seed)| self.rules.node(config, seed)));
        (0..self.nodes as u32).for_each(|id| self.plan(NodeId(id)));
        self.updates = Updates::new(self.nodes, self.gossip, &mut prng);
        self.overlay.begin(&mut prng, go_on)?;
        self.introduce();
        self.prng = prng;
        Some(())
    }

    /// Tells every node its view.
    fn introduce(&mut self) {
        for (id, node) in (0..).zip(&mut self.members) {
            self.overlay.view(id).into_iter().for_each(|view| node.set_peers(view));
        }
    }

    /// Submits the updates at their origins, at the end of a cycle.
    fn submit(&mut self) {
        self.first = self.cycle + 1;
        let update = Payload::from(Bytes::from(vec![0; self.gossip.payload]));
        for origin in self.updates.origins.clone() {
            self.step(Nanos(self.first * CYCLE - 1), origin, Input::Submit(&update));
        }
    }

    /// Returns whether the epidemic is over: no node spreads anything, or every node knows all updates and the cycle has
    /// ended.
    fn is_over(&self) -> bool {
        let ends_cycle = self.next_at().0 / CYCLE > self.cycle;
        match self.gossip.style {
            _ if ends_cycle && self.cycle - (self.first - 1) >= self.overlay.last_cycle() => true,
            _ if self.overlay.awaits_newcomers() || self.gossip.lasts_to_the_end() => false,
            _ if self.gossip.has_digests() => {
                let is_under_way = self.trips.carry_updates();
                ends_cycle && self.spreading == 0 && self.updates.are_settled(self.overlay.alive(), is_under_way)
            }
            // Nodes with nothing left to send still have their turns before the next broadcast.
            Style::Plumtree => ends_cycle && self.spreading == 0,
            _ => self.spreading == 0 && !self.trips.carry_updates(),
        }
    }

    /// Returns the time of the next event.
    fn next_at(&self) -> Nanos {
        self.turns.next_at().unwrap_or(Nanos::NEVER).min(self.trips.next_at())
    }

    fn event(&mut self) {
        let next_at = self.next_at();
        if next_at.0 / CYCLE > self.cycle {
            return self.begin_cycle();
        }
        if self.trips.next_at() <= next_at {
            let (at, frame) = self.trips.pop().expect("there is one");
            let to = Message::recipient(&frame.head);
            if self.overlay.is_up(to.0) {
                self.step(at, to, Input::Frame(&frame));
            }
        } else if let Some((at, node)) = self.turns.pop()
            && self.overlay.is_up(node)
            // A node that crashed and came back has a new schedule.
            && self.members[node as usize].deadline() == at
        {
            self.step(at, NodeId(node), Input::Timeout);
            self.plan(NodeId(node));
        }
    }

    /// Begins the next cycle: some nodes crash, and others join, knowing nothing. Does nothing if the epidemic ended with
    /// the last cycle, which nodes would notice only in their turns.
    fn begin_cycle(&mut self) {
        let now = Nanos((self.cycle + 1) * CYCLE);
        if self.overlay.changes() {
            self.settle(now);
            if self.is_over() {
                return;
            }
        }
        self.cycle += 1;
        if !self.overlay.has_churn() {
            return;
        }
        self.overlay.cycle(&mut self.prng);
        for index in 0..self.overlay.gone.len() {
            let node = &mut self.members[self.overlay.gone[index] as usize];
            self.spreading -= usize::from(node.spreads());
            self.updates.lost(self.cycle - (self.first - 1), |number| node.knows(number), |_| ());
            node.restart(now, self.prng.next_u64());
        }
        for index in 0..self.overlay.joined.len() {
            let id = self.overlay.joined[index];
            self.members[id as usize].restart(now, self.prng.next_u64());
            self.plan(NodeId(id));
        }
        self.introduce();
    }

    /// Applies the results of the ending cycle to all nodes that spread something.
    fn settle(&mut self, now: Nanos) {
        for node in self.members.iter_mut().filter(|node| node.spreads()) {
            node.settle(now);
            self.spreading -= usize::from(!node.spreads());
        }
    }

    fn step(&mut self, now: Nanos, id: NodeId, input: Input<'_>) {
        let node = &mut self.members[id.0 as usize];
        let (spread, deadline) = (node.spreads(), node.deadline());
        node.step(now, input, &mut self.out).expect("nodes understand each other");
        node.flush(now, &mut self.out);
        self.spreading = self.spreading + usize::from(node.spreads()) - usize::from(spread);
        if deadline == Nanos::NEVER {
            self.plan(id);
        }
        for delivery in self.out.deliveries.drain(..) {
            if let Some(after) = now.0.checked_sub(self.first * CYCLE) {
                self.updates.arrived(id, delivery.slot, after, CYCLE);
            }
        }
        if !self.out.transmits.is_empty() {
            self.updates.active_at(now.0.saturating_sub(self.first * CYCLE));
        }
        self.trips.depart(now);
        for Transmit { head, body, .. } in self.out.transmits.drain(..) {
            if !self.overlay.is_up(Message::recipient(&head).0) {
                refusal(&Frame { head, body }).into_iter().for_each(|answer| self.trips.push(answer, &mut self.prng));
            } else if self.updates.send(&head, self.gossip.loss, &mut self.prng) {
                self.trips.push(Frame { head, body }, &mut self.prng);
            }
        }
    }

    fn plan(&mut self, id: NodeId) {
        let at = self.members[id.0 as usize].deadline();
        if at < Nanos::NEVER {
            self.turns.push(at, id.0);
        }
    }
}

/// Returns the answer that a node gets when it contacts one that is down, so that its contact ends without an update; `None`
/// if the frame needs no answer.
pub(crate) fn refusal(frame: &Frame) -> Option<Frame> {
    let answer = match Message::read(frame).ok()? {
        Message::Connect { contact } => Message::Refuse { contact },
        Message::Digest { contact } => Message::Want { contact },
        _ => return None,
    };
    let head = answer.head(Message::recipient(&frame.head), Message::sender(&frame.head));
    Some(Frame { head: Head { group: frame.head.group, ..head }, body: Payload::EMPTY })
}
