//! A host's nodes in one trial, with their timers, links and faults. Time comes in as an argument.

use hdrhistogram::Histogram;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::swim::{Event, Status, Swim as Node, SwimConfig, Update};
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Prng, Transmit};

use super::observed::{FailedProbe, Observed, Survivor};
use crate::spec::{Point, Rounds};
use crate::trials::links::Links;
use crate::virtual_time::queue::Queue;

/// A host's share of a trial: node i lives on host i mod `hosts`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    pub(super) host: u32,
    pub(super) hosts: u32,
    /// Group in the heads of the trial's frames.
    pub(super) group: u16,
    pub(super) start: Nanos,
}

/// The nodes of a host. Call [`advance`](Self::advance) at [`next_at`](Self::next_at), until the trial ends.
pub(super) struct Nodes<'a> {
    point: &'a Point,
    share: Share,
    period: u64,
    members: Vec<Member>,
    /// Timers of the running nodes: one each, at its deadline or earlier.
    timers: Queue<NodeId>,
    /// Frames that have reached this host, by the time at which their recipients handle them.
    inbox: Queue<Frame>,
    links: Option<Links>,
    /// Frames for the nodes of other hosts.
    pub(super) outgoing: Vec<Frame>,
    /// Draws the waits at slow nodes.
    prng: Prng,
    out: Outbox,
    observed: Observed,
}

struct Member {
    id: NodeId,
    node: Node,
    sent: u64,
    knows_since: Vec<Nanos>,
}

impl<'a> Nodes<'a> {
    /// Creates a host's nodes. A node's randomness follows from `prng` and its id, wherever it lives.
    pub(super) fn new(point: &'a Point, share: Share, prng: &Prng, mutant: Switch) -> Self {
        let swim = &point.swim;
        let rules = SwimConfig { group: share.group, mutant, ..rules(point) };
        let mut timers = Queue::new();
        let member = |id: NodeId| {
            let mut prng = prng.fork(id.0.into());
            let phase = if swim.clocks == Rounds::Asynchronous { prng.below(rules.period) } else { 0 };
            let node = Node::new(SwimConfig { id, first_period: share.start + phase, ..rules }, prng.next_u64());
            timers.push(node.deadline(), id);
            Member { id, node, sent: 0, knows_since: vec![Nanos::NEVER; swim.crashes] }
        };
        let members: Vec<_> = (share.host..rules.nodes).step_by(share.hosts as usize).map(NodeId).map(member).collect();
        let crash_at = share.start + swim.periods_before as u64 * rules.period;
        let crashing = members.iter().take_while(|member| (member.id.0 as usize) < swim.crashes);
        let stopped = crashing.map(|member| (member.id, crash_at)).collect();
        let mut prng = prng.fork(u64::from(rules.nodes + share.host));
        Self {
            point,
            share,
            period: rules.period,
            members,
            timers,
            inbox: Queue::new(),
            links: Links::of(point, prng.next_u64()),
            outgoing: Vec::new(),
            prng,
            out: Outbox::default(),
            observed: Observed { crash_at, stopped, ..Observed::default() },
        }
    }

    /// Takes a frame that has reached this host. Returns false if it is of another trial, or for no node here.
    pub(super) fn receive(&mut self, now: Nanos, frame: Frame) -> bool {
        let Point { swim, cluster, .. } = self.point;
        let to = Message::recipient(&frame.head);
        let is_ours = frame.head.group == self.share.group && (to.0 as usize) < cluster.nodes && self.is_here(to);
        if is_ours {
            let is_slow = to.0 as usize >= cluster.nodes - swim.slow_nodes;
            let wait = if is_slow { self.prng.below(2 * swim.slow_by.as_nanos() as u64) } else { 0 };
            self.inbox.push(now + wait, frame);
        }
        is_ours
    }

    /// Handles all that is due by `now`. Frames come first, so that a late host misses no ack that has arrived.
    pub(super) fn advance(&mut self, now: Nanos) {
        loop {
            if let Some((_, frame)) = self.inbox.pop_due(now) {
                self.step(now, Message::recipient(&frame.head), Input::Frame(&frame));
            } else if let Some(frame) = self.links.as_mut().and_then(|links| links.arrived(now, now)) {
                self.carry(now, frame);
            } else if let Some((_, id)) = self.timers.pop_due(now) {
                self.wake(now, id);
            } else {
                return;
            }
        }
    }

    /// Ends the trial. Also returns how much later than due frames left their links, if there are any.
    pub(super) fn finish(self) -> (Observed, Option<Histogram<u64>>) {
        let Self { mut observed, mut links, members, .. } = self;
        observed.passed = links.as_mut().map(Links::clear).unwrap_or_default();
        for Member { id, node, sent, knows_since } in members {
            observed.periods += node.periods();
            observed.messages += sent;
            if !observed.stopped.contains_key(&id) {
                let messages_per_period = sent as f64 / node.periods().max(1) as f64;
                observed.survivors.push(Survivor { id, knows_since, messages_per_period });
            }
        }
        (observed, links.map(Links::into_lateness))
    }

    /// Returns the time of the next event, or the end of the trial.
    pub(super) fn next_at(&self) -> Nanos {
        let planned = [self.timers.next_at(), self.inbox.next_at(), self.links.as_ref().map(Links::next_at)];
        planned.into_iter().flatten().fold(self.ends_at(), Nanos::min)
    }

    pub(super) fn ends_at(&self) -> Nanos {
        self.share.start + self.point.swim.periods() as u64 * self.period
    }

    fn wake(&mut self, now: Nanos, id: NodeId) {
        if self.has_crashed(now, id) {
            return;
        }
        let index = self.index(id);
        let due = self.members[index].node.deadline();
        if due <= now {
            self.observed.timeouts += 1;
            self.observed.late_timeouts += u64::from(now.saturating_since(due) > self.period / 2);
            self.step(now, id, Input::Timeout);
        }
        self.timers.push(self.members[index].node.deadline(), id);
    }

    fn step(&mut self, now: Nanos, id: NodeId, input: Input<'_>) {
        if self.has_crashed(now, id) {
            return;
        }
        let index = self.index(id);
        let member = &mut self.members[index];
        let due = member.node.deadline();
        self.observed.malformed += u64::from(member.node.step(now, input, &mut self.out).is_err());
        member.sent += self.out.transmits.len() as u64;
        member.report(due, now, &mut self.observed);
        while let Some(Transmit { head, body, .. }) = self.out.transmits.pop() {
            self.observed.bytes += (Head::BYTES + body.len()) as u64;
            if let Some(links) = &mut self.links {
                links.take(now, Frame { head, body });
            } else {
                self.carry(now, Frame { head, body });
            }
        }
    }

    /// Passes a frame to the recipient's host.
    fn carry(&mut self, now: Nanos, frame: Frame) {
        if self.is_here(Message::recipient(&frame.head)) {
            self.observed.handed_over += 1;
            self.receive(now, frame);
        } else {
            self.outgoing.push(frame);
        }
    }

    fn has_crashed(&self, now: Nanos, id: NodeId) -> bool {
        (id.0 as usize) < self.point.swim.crashes && now >= self.observed.crash_at
    }

    fn is_here(&self, id: NodeId) -> bool {
        id.0 % self.share.hosts == self.share.host
    }

    fn index(&self, id: NodeId) -> usize {
        (id.0 / self.share.hosts) as usize
    }
}

impl Member {
    /// Records the events of the node's last step, before which its deadline was `due`.
    fn report(&mut self, due: Nanos, now: Nanos, observed: &mut Observed) {
        for &event in self.node.events() {
            match event {
                Event::ProbeFailed(target) => observed.failed_probes.push(FailedProbe { target, due, at: now }),
                Event::Changed(Update { member, status: Status::Dead, .. }) => {
                    observed.declare(member, now);
                    if member == self.id {
                        observed.stopped.insert(member, now);
                    } else if let Some(since) = self.knows_since.get_mut(member.0 as usize) {
                        *since = now;
                    }
                }
                Event::Changed(Update { member, .. }) => {
                    if self.knows_since.get(member.0 as usize).is_some_and(|&since| since <= now) {
                        observed.revival.get_or_insert((self.id, member));
                    }
                }
            }
        }
    }
}

/// Returns the configuration that all nodes share, with the id 0.
fn rules(point: &Point) -> SwimConfig {
    let swim = &point.swim;
    let nodes = point.cluster.nodes as u32;
    let period = swim.period.as_nanos() as u64;
    SwimConfig {
        period,
        // A period has room for three round trips: one for the ping, two for the indirect ones (section 3.1).
        ack_timeout: period / 3,
        indirect: swim.indirect,
        suspicion: swim.suspicion as u64,
        piggyback: swim.piggyback,
        transmissions: swim.retransmit as u32 * f64::from(nodes + 1).ln().ceil() as u32,
        targets: swim.targets,
        ..SwimConfig::new(NodeId(0), nodes)
    }
}
