//! A host: one thread with one transport endpoint and its share of the nodes.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use hdrhistogram::Histogram;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::gossip::{Gossip as Node, GossipConfig};
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Payload, Prng, Recipients, Transmit};
use quorumbench_transports::{Counters, Transport};

use super::progress::{News, Progress};
use crate::cluster::DriveError;
use crate::families::gossip::epidemic::{Rules, Updates, refusal};
use crate::families::gossip::population::{EpidemicTrial, Members, Tally, TrialProgress};
use crate::measure::histogram;
use crate::results::{Epidemic, Real, Theory};
use crate::spec::Point;
use crate::trials::hosts::{GREETING, Handler, Plan, Record, Stage, answer_greeting, conduct};
use crate::trials::links::Links;
use crate::virtual_time::queue::Queue;

/// Runs the trials of a point that gossips on a real transport. All randomness but that of timing comes from `seed`.
///
/// `progress` receives the progress every few milliseconds, on the calling thread.
///
/// # Errors
/// [`DriveError`]; no thread and no socket is left behind.
pub fn measure(
    point: &Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Result<(Epidemic, Real), DriveError> {
    let mut tally = Tally::new(point.cluster.nodes, &point.gossip);
    let real = conduct::<Progress>(point, seed, point.gossip.trials, interrupted, &mut |index, record| {
        if let Some(record) = record {
            tally.add(index, &record.observed);
        } else {
            progress(TrialProgress { finished: index, split: tally.split() });
        }
    })?;
    let epidemic = tally.epidemic();
    // No published theory covers links with latency.
    let theory = if real.link.is_some() { Theory::default() } else { epidemic.theory };
    Ok((Epidemic { last_ns: real.last_ns.mean, theory, ..epidemic }, real))
}

pub(super) struct Host<'a> {
    id: u32,
    point: &'a Point,
    stage: &'a Stage<Progress>,
    rules: Rules,
    /// Nodes that are up, and the views of each: the same on all hosts.
    overlay: Members,
    /// The current trial, with this host's figures so far.
    trial: Option<Running>,
    /// Number of the last trial that this host took part in.
    number: u64,
    /// Emulated links from the host's nodes to all nodes; `None` without emulation.
    links: Option<Links>,
    /// Frames for nodes of this host.
    here: VecDeque<Frame>,
    transmits: Vec<Transmit>,
    out: Outbox,
    news: News,
}

struct Running {
    first_cycle: Nanos,
    /// The host's nodes, in order of their ids.
    members: Vec<Node>,
    /// Next turns of the host's nodes.
    turns: Queue<u32>,
    /// Cycles begun so far.
    cycle: u64,
    /// Draws crashes and joins: the same on all hosts.
    churn: Prng,
    /// Draws the loss of updates.
    prng: Prng,
    before: Counters,
    updates: Updates,
    record: Record<EpidemicTrial>,
}

impl Running {
    /// Returns when the next cycle begins.
    fn next_cycle(&self, interval: u64) -> Nanos {
        self.first_cycle.later(self.cycle.saturating_mul(interval))
    }
}

/// Random stream for crashes and joins, shared by all hosts; differs from every host's id.
const CHURN: u64 = u64::MAX;

/// Random stream for the links; differs from every trial's number.
const LINKS: u64 = u64::MAX;

impl<'a> Host<'a> {
    /// Creates a host. All randomness of its links comes from `seed`.
    pub(super) fn new(id: u32, point: &'a Point, stage: &'a Stage<Progress>, seed: u64) -> Self {
        Self {
            id,
            links: Links::of(point, Prng::new(seed).fork(LINKS).fork(id.into()).next_u64()),
            rules: Rules::new(point.cluster.nodes, &point.gossip),
            overlay: Members::new(point.cluster.nodes, &point.gossip),
            point,
            stage,
            trial: None,
            number: 0,
            here: VecDeque::new(),
            transmits: Vec::new(),
            out: Outbox::default(),
            news: News::default(),
        }
    }

    fn hosts(&self) -> u32 {
        self.point.cluster.replicas as u32
    }

    fn begin(&mut self, clock: &impl Fn() -> Nanos, plan: &Plan, before: Counters) {
        let (nodes, rules, interval) = (self.point.cluster.nodes, &self.point.gossip, self.interval());
        let (mut prng, mut members, mut turns) = (plan.prng.clone(), Vec::new(), Queue::new());
        // Every host draws the configurations of all nodes, to keep the shared random stream in step, but creates only its
        // own nodes.
        let configs: Vec<_> = self.rules.members(plan.first_cycle, interval, &mut prng).collect();
        let _ = self.overlay.begin(&mut prng, &|| true);
        for (config, seed) in configs {
            if config.id.0 % self.hosts() == self.id {
                let view = self.overlay.view(config.id.0);
                let mut node = self.rules.node(GossipConfig { group: plan.number as u16, ..config }, seed);
                view.into_iter().for_each(|view| node.set_peers(view));
                if node.deadline() < Nanos::NEVER {
                    turns.push(node.deadline(), members.len() as u32);
                }
                members.push(node);
            }
        }
        let updates = Updates::new(nodes, rules, &mut prng);
        let is_here = |origin: &NodeId| origin.0 % self.hosts() == self.id;
        let origins: Vec<_> = updates.origins.iter().copied().filter(is_here).collect();
        self.number = plan.number;
        self.here.clear();
        let last_cycle = (self.overlay.last_cycle() as f64 * self.point.stretch()) as u64;
        self.stage.family.end_by(plan.first_cycle.later(last_cycle.saturating_mul(interval)));
        let (churn, prng) = (prng.fork(CHURN), prng.fork(self.id.into()));
        let (first_cycle, record) = (plan.first_cycle, Record::default());
        self.trial = Some(Running { first_cycle, members, turns, cycle: 0, churn, prng, before, updates, record });
        let update = Payload::from(Bytes::from(vec![0; self.point.gossip.payload]));
        let now = clock();
        // A late origin delays all rounds, even if no turn is late.
        self.count_stall(now, first_cycle);
        for origin in origins {
            self.step(now, origin, Input::Submit(&update));
        }
    }

    fn interval(&self) -> u64 {
        self.point.gossip.interval.as_nanos() as u64
    }

    /// Hands in the host's figures of the trial.
    fn end(&mut self, now: Nanos, counters: Counters) {
        // Brings the host to the same cycle as all others.
        self.begin_cycles(now);
        let Some(mut running) = self.trial.take() else { return };
        running.record.passed = self.links.as_mut().map(Links::clear).unwrap_or_default();
        running.record.counters = counters.since(running.before);
        running.record.observed = running.updates.trial(&running.members, &self.overlay);
        // Unreported changes belong to the trial that is over.
        self.news = News::default();
        self.stage.record(running.record);
    }

    /// Counts a stall if `now` is more than half a cycle after `due`. Frames that arrived in between are handled late, even
    /// if no turn was due.
    fn count_stall(&mut self, now: Nanos, due: Nanos) {
        let half = self.interval() / 2;
        if let Some(running) = &mut self.trial {
            running.record.stalls += u64::from(now.saturating_since(due) > half);
        }
    }

    /// Begins the cycles that are due by `now` and within the trial. Only crashes and joins need them.
    fn begin_cycles(&mut self, now: Nanos) {
        let until = self.until(now);
        while self.overlay.has_churn()
            && self.trial.as_ref().is_some_and(|running| running.next_cycle(self.interval()) <= until)
        {
            self.begin_cycle(now);
        }
    }

    /// Begins a cycle: some nodes crash, and others join, knowing nothing. `seen` is the current time.
    fn begin_cycle(&mut self, seen: Nanos) {
        let (hosts, id, interval) = (self.hosts(), self.id, self.interval());
        let Some(running) = &mut self.trial else { return };
        let now = running.next_cycle(interval);
        running.cycle += 1;
        self.overlay.cycle(&mut running.churn);
        let here = |node: &&u32| **node % hosts == id;
        for &gone in self.overlay.gone.iter().filter(here) {
            let node = &mut running.members[(gone / hosts) as usize];
            // The clock gives the round, as for arrivals: otherwise a late host would record a crash before the node learnt
            // the update.
            let round = (seen.saturating_since(running.first_cycle) / interval + 1).max(running.cycle);
            running.updates.lost(round, |number| node.knows(number), |update| self.stage.family.learn(update, -1));
            self.stage.family.rise(-1);
            self.news.activity.spreading -= i32::from(node.spreads());
            node.restart(now, running.prng.next_u64());
        }
        for &joined in self.overlay.joined.iter().filter(here) {
            let index = joined / hosts;
            let node = &mut running.members[index as usize];
            node.restart(now, running.prng.next_u64());
            if node.deadline() < Nanos::NEVER {
                running.turns.push(node.deadline(), index);
            }
            self.stage.family.rise(1);
        }
        for (index, node) in (0..).zip(&mut running.members) {
            self.overlay.view(index * hosts + id).into_iter().for_each(|view| node.set_peers(view));
        }
    }

    /// Handles a frame from the transport, and all that follows from it within the host.
    fn hear(&mut self, now: Nanos, mut frame: Frame) {
        if frame.head.kind == GREETING {
            return self.transmits.extend(answer_greeting(self.id, &frame.head));
        }
        if tells(&frame.head) {
            self.news.activity.under_way -= i32::from(self.is_in(&frame.head));
            // A small body that is kept gets its own memory, which frees the whole receive buffer.
            if frame.body.len() < SMALL {
                frame.body = Bytes::from(frame.body.pieces().concat()).into();
            }
        }
        self.deliver(now, &frame);
        self.settle(now);
    }

    /// Returns `now`, or the last moment of the trial if that is earlier.
    fn until(&self, now: Nanos) -> Nanos {
        now.min(Nanos(self.stage.family.ends_at().0.saturating_sub(1)))
    }

    /// Forwards the frames that have left the emulated links, within the host or to another.
    fn arrivals(&mut self, now: Nanos) {
        let until = self.until(now);
        while let Some(frame) = self.links.as_mut().and_then(|links| links.arrived(until, now)) {
            self.news.activity.spreading -= i32::from(tells(&frame.head));
            self.carry(frame);
            self.settle(now);
        }
    }

    /// Runs all turns that are due by `now` and within the trial.
    fn turns(&mut self, now: Nanos) {
        let until = self.until(now);
        let (half, hosts) = (self.interval() / 2, self.hosts());
        while let Some(running) = &mut self.trial
            && let Some((at, index)) = running.turns.pop_due(until)
        {
            // A node that crashed and came back has a new schedule.
            let id = index * hosts + self.id;
            if !self.overlay.is_up(id) || running.members[index as usize].deadline() != at {
                continue;
            }
            running.record.turns += 1;
            running.record.late_turns += u64::from(now.saturating_since(at) > half);
            self.step(now, NodeId(id), Input::Timeout);
            self.settle(now);
        }
    }

    /// Returns whether a frame belongs to the current trial.
    fn is_in(&self, head: &Head) -> bool {
        self.trial.is_some() && head.group == self.number as u16
    }

    /// Delivers frames between nodes of this host until none is left.
    fn settle(&mut self, now: Nanos) {
        while let Some(frame) = self.here.pop_front() {
            self.deliver(now, &frame);
        }
    }

    fn deliver(&mut self, now: Nanos, frame: &Frame) {
        let to = Message::recipient(&frame.head);
        if self.is_in(&frame.head) && to.0 % self.hosts() == self.id {
            if self.overlay.is_up(to.0) {
                self.step(now, to, Input::Frame(frame));
            }
        } else if let Some(running) = &mut self.trial {
            running.record.strays += 1;
        }
    }

    fn step(&mut self, now: Nanos, id: NodeId, input: Input<'_>) {
        let (hosts, interval) = (self.hosts(), self.interval());
        let Some(running) = &mut self.trial else { return };
        let index = id.0 / hosts;
        let Some(node) = running.members.get_mut(index as usize) else { return };
        let planned = if matches!(input, Input::Timeout) { Nanos::NEVER } else { node.deadline() };
        let spread = node.spreads();
        if node.step(now, input, &mut self.out).is_err() {
            running.record.malformed += 1;
        }
        node.flush(now, &mut self.out);
        if planned == Nanos::NEVER && node.deadline() < Nanos::NEVER {
            running.turns.push(node.deadline(), index);
        }
        self.news.activity.spreading += i32::from(node.spreads()) - i32::from(spread);
        for delivery in self.out.deliveries.drain(..) {
            running.updates.index(delivery.slot).into_iter().for_each(|update| self.stage.family.learn(update, 1));
            if matches!(input, Input::Submit(_)) {
                self.news.begun += 1;
                continue;
            }
            let after = now.saturating_since(running.first_cycle);
            running.updates.arrived(id, delivery.slot, after, interval);
            running.record.last_ns = running.record.last_ns.max(after);
        }
        let mut said = std::mem::take(&mut self.out.transmits);
        said.drain(..).for_each(|Transmit { head, body, .. }| self.say(now, Frame { head, body }));
        self.out.transmits = said;
    }

    /// Sends a frame of one of the host's nodes. An update may be lost, and a node that is down refuses the contact.
    fn say(&mut self, now: Nanos, frame: Frame) {
        let Some(running) = &mut self.trial else { return };
        if !self.overlay.is_up(Message::recipient(&frame.head).0) {
            return self.here.extend(refusal(&frame));
        }
        if !running.updates.send(&frame.head, self.point.gossip.loss, &mut running.prng) {
            return;
        }
        let Some(links) = &mut self.links else { return self.carry(frame) };
        let tells = tells(&frame.head);
        self.news.activity.spreading += i32::from(links.take(now, frame) && tells);
    }

    /// Passes a frame to the recipient's host.
    fn carry(&mut self, frame: Frame) {
        let Some(running) = &mut self.trial else { return };
        let host = Message::recipient(&frame.head).0 % self.point.cluster.replicas as u32;
        if host == self.id {
            running.record.handed_over += 1;
            self.here.push_back(frame);
        } else {
            self.news.activity.under_way += i32::from(tells(&frame.head));
            let head = Head { from: NodeId(self.id), ..frame.head };
            self.transmits.push(Transmit { to: Recipients::One(NodeId(host)), head, body: frame.body });
        }
    }
}

impl Handler for Host<'_> {
    fn handle(
        &mut self,
        clock: &impl Fn() -> Nanos,
        due: Nanos,
        inbox: &mut Vec<Frame>,
        transport: &mut dyn Transport,
    ) -> io::Result<()> {
        let woke = clock();
        self.stage.family.heartbeat(self.id, woke);
        self.count_stall(woke, due);
        // The frames may be of a trial that began during the wait.
        if let Some(plan) = self.stage.next(self.number) {
            self.begin(clock, &plan, transport.counters());
        }
        self.begin_cycles(clock());
        for frame in inbox.drain(..) {
            self.hear(clock(), frame);
        }
        self.arrivals(clock());
        self.turns(clock());
        self.stage.family.tell(std::mem::take(&mut self.news));
        transport.send(&mut self.transmits)?;
        let now = clock();
        if now >= self.stage.family.ends_at() {
            self.end(now, transport.counters());
        }
        Ok(())
    }

    fn next_at(&self) -> Nanos {
        let Some(running) = &self.trial else { return Nanos::NEVER };
        let turn = running.turns.next_at().unwrap_or(Nanos::NEVER);
        let cycle = if self.overlay.has_churn() { running.next_cycle(self.interval()) } else { Nanos::NEVER };
        let arrival = self.links.as_ref().map_or(Nanos::NEVER, Links::next_at);
        turn.min(cycle).min(arrival).min(self.stage.family.ends_at())
    }

    fn into_lateness(self) -> Histogram<u64> {
        self.links.map_or_else(histogram, Links::into_lateness)
    }
}

/// Returns whether a frame carries an update or says where one is.
fn tells(head: &Head) -> bool {
    Message::update(head).is_some() || Message::is_control(head)
}

/// Size in bytes below which updates are copied out of the receive buffer.
const SMALL: usize = 16 << 10;
