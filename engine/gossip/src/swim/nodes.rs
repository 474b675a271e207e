//! A host's nodes in one trial, with their timers, links and faults. Time comes in as an argument.

use hdrhistogram::Histogram;
use quorumbench_config::spec::{Point, Rounds};
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::swim::{Swim as Node, SwimConfig};
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Prng, Transmit};

use super::member::Member;
use super::observed::Observed;
use super::scenario::Scenario;
use crate::trials::links::Links;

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
pub(super) struct Nodes {
    share: Share,
    scenario: Scenario,
    members: Vec<Member>,
    /// Timers of the running nodes. Of several for one node, the earliest counts.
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

impl Nodes {
    /// Creates a host's nodes. A node's randomness follows from `prng` and its id, wherever it lives.
    pub(super) fn new(point: &Point, share: Share, prng: &Prng, mutant: Switch) -> Self {
        let scenario = Scenario::of(point);
        let rules = SwimConfig { group: share.group, mutant, ..scenario.rules };
        let member = |id: NodeId| {
            let mut prng = prng.fork(id.0.into());
            let phase = if scenario.swim.clocks == Rounds::Asynchronous { prng.below(rules.period) } else { 0 };
            let absence = if scenario.newcomers.contains(&id.0) { scenario.join_ns } else { 0 };
            let config = SwimConfig { id, first_period: share.start + absence + phase, ..rules };
            Member::new(id, Node::new(config, scenario.extensions, prng.next_u64()), &scenario)
        };
        let members: Vec<_> = (share.host..rules.nodes).step_by(share.hosts as usize).map(NodeId).map(member).collect();
        let crash_at = share.start + scenario.crash_ns;
        let crashing = members.iter().take_while(|member| scenario.crashing.contains(&member.id.0));
        let stopped = crashing.map(|member| (member.id, crash_at)).collect();
        let mut prng = prng.fork(u64::from(rules.nodes + share.host));
        let mut nodes = Self {
            share,
            scenario,
            members,
            timers: Queue::new(),
            inbox: Queue::new(),
            links: Links::of(point, prng.next_u64()),
            outgoing: Vec::new(),
            prng,
            out: Outbox::default(),
            observed: Observed { crash_at, stopped, ..Observed::default() },
        };
        (0..nodes.members.len()).for_each(|index| nodes.set_timer(index));
        nodes
    }

    /// Takes a frame that has reached this host.
    pub(super) fn receive(&mut self, now: Nanos, frame: Frame) {
        let to = Message::recipient(&frame.head);
        if to.0 >= self.scenario.rules.nodes || !self.is_here(to) {
            self.observed.malformed += 1;
            return;
        }
        let is_slow = self.scenario.slow.contains(&to.0);
        let wait = if is_slow { self.prng.below(2 * self.scenario.swim.slow_by.as_nanos() as u64) } else { 0 };
        self.inbox.push(now + wait, frame);
    }

    /// Handles all that is due by `now`. Frames come first, so that a late host misses no ack that has arrived.
    pub(super) fn advance(&mut self, now: Nanos) {
        loop {
            if let Some((_, frame)) = self.inbox.pop_due(now) {
                self.step(now, Message::recipient(&frame.head), Input::Frame(&frame));
            } else if let Some(frame) = self.links.as_mut().and_then(|links| links.arrived(now, now)) {
                self.carry(now, frame);
            } else if let Some((at, id)) = self.timers.pop_due(now) {
                self.wake(now, at, id);
            } else {
                return;
            }
        }
    }

    /// Ends the trial. Also returns how much later than due frames left their links, if there are any.
    pub(super) fn finish(self) -> (Observed, Option<Histogram<u64>>) {
        let Self { mut observed, links, members, scenario, .. } = self;
        observed.passed = links.as_ref().map(Links::passed).unwrap_or_default();
        for member in members {
            observed.periods += member.node.periods();
            observed.probes += member.node.probes();
            observed.messages += member.sent;
            if !observed.stopped.contains_key(&member.id) {
                observed.survivors.push(member.survivor(&scenario));
            }
        }
        (observed, links.map(|mut links| links.take_lateness()))
    }

    /// Returns the time of the next event, or the end of the trial.
    pub(super) fn next_at(&self) -> Nanos {
        let planned = [self.timers.next_at(), self.inbox.next_at(), self.links.as_ref().map(Links::next_at)];
        planned.into_iter().flatten().fold(self.ends_at(), Nanos::min)
    }

    pub(super) fn ends_at(&self) -> Nanos {
        self.share.start + self.scenario.end_ns
    }

    /// Handles a node's timer that was set for `at`.
    fn wake(&mut self, now: Nanos, at: Nanos, id: NodeId) {
        let index = self.index(id);
        if self.has_crashed(now, id) || self.members[index].wakes_at != at {
            return;
        }
        self.members[index].wakes_at = Nanos::NEVER;
        let due = self.members[index].node.deadline();
        if due <= now {
            self.observed.timeouts += 1;
            self.observed.late_timeouts += u64::from(now.saturating_since(due) > self.scenario.rules.period / 2);
            self.step(now, id, Input::Timeout);
        }
        self.set_timer(index);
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
        member.report(due, now, &self.scenario, &mut self.observed);
        self.set_timer(index);
        let is_split = self.scenario.split_ns.contains(&now.saturating_since(self.share.start));
        while let Some(Transmit { head, body, .. }) = self.out.transmits.pop() {
            self.observed.bytes += (Head::BYTES + body.len()) as u64;
            match &mut self.links {
                _ if is_split && self.scenario.separates(id, Message::recipient(&head)) => {}
                Some(links) => links.take(now, Frame { head, body }),
                None => self.carry(now, Frame { head, body }),
            }
        }
    }

    /// Sets a timer for a node's deadline, unless it has an earlier one.
    fn set_timer(&mut self, index: usize) {
        let member = &mut self.members[index];
        let deadline = member.node.deadline();
        if deadline < member.wakes_at {
            member.wakes_at = deadline;
            self.timers.push(deadline, member.id);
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
        self.scenario.crashing.contains(&id.0) && now >= self.observed.crash_at
    }

    fn is_here(&self, id: NodeId) -> bool {
        id.0 % self.share.hosts == self.share.host
    }

    fn index(&self, id: NodeId) -> usize {
        (id.0 / self.share.hosts) as usize
    }
}
