//! Plumtree: Leitão, Pereira, Rodrigues, *Epidemic Broadcast Trees* (SRDS 2007), algorithms 1 and 2.

use quorumbench_protocols::Prng;

use super::Trial;
use super::bits::Bits;
use super::members::Members;
use super::spread::ORIGIN;
use super::views::Views;
use crate::spec::Gossip;

/// Nodes with an overlay, in which successive broadcasts form a tree.
#[derive(Clone, Debug)]
pub(super) struct Tree<'a> {
    gossip: &'a Gossip,
    members: Members,
    known: Bits,
    /// Updates received in this cycle, with their senders.
    fresh: Vec<Message>,
    /// Peers that announced the update to each node that lacks it, in order.
    announced: Vec<Vec<u32>>,
    /// Nodes with a running timer, and the cycle in which it ends.
    timers: Vec<(u32, u64)>,
    /// Nodes with a running timer, as a set.
    waiting: Bits,
    /// Messages for the next cycle: updates that were asked for, and PRUNE.
    asked: Vec<Message>,
    prunes: Vec<Message>,
    prng: Prng,
}

#[derive(Clone, Copy, Debug)]
struct Message {
    from: u32,
    to: u32,
}

/// Messages under way in one cycle.
#[derive(Debug, Default)]
struct Sent {
    updates: Vec<Message>,
    prunes: Vec<Message>,
    announcements: Vec<Message>,
    grafts: Vec<Message>,
}

/// Cycles for a graft and its answer: the second timer (section 3.6).
const ROUND_TRIP: u64 = 2;

impl<'a> Tree<'a> {
    pub(super) fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        Self {
            gossip,
            members: Members::new(nodes, gossip),
            known: Bits::new(nodes),
            fresh: Vec::new(),
            announced: vec![Vec::new(); nodes],
            timers: Vec::new(),
            waiting: Bits::new(nodes),
            asked: Vec::new(),
            prunes: Vec::new(),
            prng: Prng::new(0),
        }
    }

    /// Runs all broadcasts over a new overlay, and returns the result of the last; `None` if `go_on` returns false.
    pub(super) fn trial(&mut self, prng: Prng, go_on: &dyn Fn() -> bool) -> Option<Trial> {
        self.prng = prng;
        self.members.begin(&mut self.prng, go_on)?;
        let mut last = None;
        for broadcast in 1..=self.gossip.broadcasts {
            self.members.hold(broadcast < self.gossip.broadcasts);
            last = Some(self.broadcast(go_on)?);
        }
        last
    }

    fn broadcast(&mut self, go_on: &dyn Fn() -> bool) -> Option<Trial> {
        let mut trial = Trial::default();
        self.known.clear();
        self.announced.iter_mut().for_each(Vec::clear);
        self.asked.clear();
        self.prunes.clear();
        self.timers.clear();
        self.waiting.clear();
        self.known.add(ORIGIN);
        self.fresh = vec![Message { from: ORIGIN, to: ORIGIN }];
        let mut cycle = 0;
        while !self.is_over() && cycle < self.members.last_cycle() {
            if !go_on() {
                return None;
            }
            cycle += 1;
            self.apply_churn(&mut trial);
            let sent = self.send(cycle, &mut trial);
            self.receive(sent, cycle);
            trial.arrivals.push(self.fresh.len() as u64);
        }
        Some(self.members.finish([trial]))
    }

    /// Returns whether nothing is under way or awaited.
    fn is_over(&self) -> bool {
        self.fresh.is_empty() && self.asked.is_empty() && self.prunes.is_empty() && self.timers.is_empty()
    }

    fn apply_churn(&mut self, trial: &mut Trial) {
        if !self.members.has_churn() {
            return;
        }
        self.members.cycle(&mut self.prng);
        let mut knew = 0;
        for &node in &self.members.gone {
            knew += u64::from(self.known.has(node));
            self.known.drop(node);
            self.announced[node as usize].clear();
        }
        let members = &self.members;
        self.members.gone.iter().for_each(|&node| self.waiting.drop(node));
        self.timers.retain(|&(node, _)| members.is_up(node));
        // A node that got the update sends it on, even if its sender has crashed.
        self.fresh.retain(|message| members.is_up(message.to));
        for queue in [&mut self.asked, &mut self.prunes] {
            queue.retain(|message| members.is_up(message.to) && members.is_up(message.from));
        }
        trial.departures.push(knew);
    }

    /// Returns the messages of a cycle: updates and announcements from the nodes that just got the update to their other
    /// peers, updates that were asked for, prunes, and grafts of expired timers.
    fn send(&mut self, cycle: u64, trial: &mut Trial) -> Sent {
        let mut sent = Sent {
            updates: std::mem::take(&mut self.asked),
            prunes: std::mem::take(&mut self.prunes),
            ..Sent::default()
        };
        for Message { from: sender, to: from } in std::mem::take(&mut self.fresh) {
            for (to, is_lazy) in self.views().links(from).filter(|&(to, _)| to != sender) {
                let queue = if is_lazy { &mut sent.announcements } else { &mut sent.updates };
                queue.push(Message { from, to });
            }
        }
        sent.grafts = self.graft(cycle);
        trial.sent += sent.updates.len() as u64;
        trial.control += (sent.prunes.len() + sent.announcements.len() + sent.grafts.len()) as u64;
        trial.contacts += (sent.updates.len() + sent.announcements.len()) as u64;
        sent
    }

    /// Returns the grafts of nodes whose timer expired without the update. Their timers start again, to wait for the answer.
    fn graft(&mut self, cycle: u64) -> Vec<Message> {
        let mut grafts = Vec::new();
        let mut timers = std::mem::take(&mut self.timers);
        timers.retain_mut(|(node, end)| {
            if self.known.has(*node) || *end > cycle {
                return !self.known.has(*node);
            }
            let announced = &mut self.announced[*node as usize];
            while !announced.is_empty() {
                let peer = announced.remove(0);
                // Skips a node that is no longer a peer (NeighborDown).
                if self.members.views().is_some_and(|views| views.active(*node).contains(&peer)) {
                    grafts.push(Message { from: *node, to: peer });
                    *end = cycle + ROUND_TRIP;
                    return true;
                }
            }
            self.waiting.drop(*node);
            false
        });
        self.timers = timers;
        for &Message { from, to } in &grafts {
            self.views_mut().make_lazy(from, to, false);
        }
        grafts
    }

    /// Handles the messages, which arrive at the end of the cycle.
    fn receive(&mut self, mut sent: Sent, cycle: u64) {
        self.prng.shuffle(&mut sent.updates);
        for message in sent.updates {
            self.hear(message);
        }
        for Message { from, to } in sent.prunes {
            self.views_mut().make_lazy(to, from, true);
        }
        self.prng.shuffle(&mut sent.announcements);
        for Message { from, to } in sent.announcements.into_iter().filter(|message| !self.known.has(message.to)) {
            self.announced[to as usize].push(from);
            if !self.waiting.has(to) {
                self.waiting.add(to);
                self.timers.push((to, cycle + self.gossip.graft_timeout as u64));
            }
        }
        for Message { from, to } in sent.grafts {
            self.views_mut().make_lazy(to, from, false);
            if self.known.has(to) {
                self.asked.push(Message { from: to, to: from });
            }
        }
        let known = &self.known;
        self.timers.retain(|&(node, _)| !known.has(node));
    }

    /// Handles an update. Its link joins the tree if the update is new, and leaves the tree otherwise.
    fn hear(&mut self, Message { from, to }: Message) {
        let is_lost = self.gossip.loss > 0.0 && self.prng.unit() < self.gossip.loss;
        if is_lost || !self.members.is_up(to) {
            return;
        }
        let is_new = !self.known.has(to);
        if is_new {
            self.known.add(to);
            self.fresh.push(Message { from, to });
        } else {
            self.prunes.push(Message { from: to, to: from });
        }
        self.views_mut().make_lazy(to, from, !is_new);
    }

    fn views(&self) -> &Views {
        self.members.views().expect("a tree is in an overlay")
    }

    fn views_mut(&mut self) -> &mut Views {
        self.members.views_mut().expect("a tree is in an overlay")
    }
}
