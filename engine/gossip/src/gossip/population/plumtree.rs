//! Plumtree: Leitão, Pereira, Rodrigues, *Epidemic Broadcast Trees* (SRDS 2007), algorithms 1 and 2.

use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::tree_rules::{Missing, Reaction, TreeMessage};

use super::bits::Bits;
use super::members::Members;
use super::spread::ORIGIN;
use super::trial::EpidemicTrial;
use super::views::Views;
use crate::gossip::settings::Gossip;

/// Nodes with an overlay, in which successive broadcasts form a tree.
#[derive(Clone, Debug)]
pub(super) struct Tree<'a> {
    gossip: &'a Gossip,
    members: Members,
    known: Bits,
    /// Updates received in this cycle, with their senders.
    fresh: Vec<Message>,
    /// Announcements to each node that lacks the update.
    missing: Vec<Missing>,
    /// Nodes with a running timer.
    waiting: Vec<u32>,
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

impl<'a> Tree<'a> {
    pub(super) fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        Self {
            gossip,
            members: Members::new(nodes, gossip),
            known: Bits::new(nodes),
            fresh: Vec::new(),
            missing: vec![Missing::default(); nodes],
            waiting: Vec::new(),
            asked: Vec::new(),
            prunes: Vec::new(),
            prng: Prng::new(0),
        }
    }

    /// Runs all broadcasts over a new overlay, and returns the result of the last; `None` if `go_on` returns false.
    pub(super) fn trial(&mut self, prng: Prng, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
        self.prng = prng;
        self.members.begin(&mut self.prng, go_on)?;
        let mut last = None;
        for broadcast in 1..=self.gossip.broadcasts {
            self.members.hold(broadcast < self.gossip.broadcasts);
            last = Some(self.broadcast(go_on)?);
        }
        last
    }

    fn broadcast(&mut self, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
        let mut trial = EpidemicTrial::default();
        self.known.clear();
        self.missing.iter_mut().for_each(Missing::clear);
        self.asked.clear();
        self.prunes.clear();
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
        self.fresh.is_empty() && self.asked.is_empty() && self.prunes.is_empty() && self.waiting.is_empty()
    }

    fn apply_churn(&mut self, trial: &mut EpidemicTrial) {
        if !self.members.has_churn() {
            return;
        }
        self.members.cycle(&mut self.prng);
        let mut knew = 0;
        for &node in &self.members.gone {
            knew += u64::from(self.known.has(node));
            self.known.drop(node);
            self.missing[node as usize].clear();
        }
        let members = &self.members;
        self.waiting.retain(|&node| members.is_up(node));
        // A node that got the update sends it on, even if its sender has crashed.
        self.fresh.retain(|message| members.is_up(message.to));
        for queue in [&mut self.asked, &mut self.prunes] {
            queue.retain(|message| members.is_up(message.to) && members.is_up(message.from));
        }
        trial.departures.push(knew);
    }

    /// Returns the messages of a cycle: updates and announcements from the nodes that just got the update to their other
    /// peers, updates that were asked for, prunes, and grafts of expired timers.
    fn send(&mut self, cycle: u64, trial: &mut EpidemicTrial) -> Sent {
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
        self.waiting.retain(|&from| {
            let missing = &mut self.missing[from as usize];
            let is_peer = |peer| self.members.views().is_some_and(|views| views.active(from).contains(&peer));
            grafts.extend(missing.graft(cycle, is_peer).map(|to| Message { from, to }));
            missing.is_waiting()
        });
        for &Message { from, to } in &grafts {
            self.views_mut().make_lazy(from, to, false);
        }
        grafts
    }

    /// Handles the messages, which arrive at the end of the cycle.
    fn receive(&mut self, mut sent: Sent, cycle: u64) {
        self.prng.shuffle(&mut sent.updates);
        for message in sent.updates {
            let is_lost = self.gossip.loss > 0.0 && self.prng.unit() < self.gossip.loss;
            if !is_lost && self.members.is_up(message.to) {
                self.handle(TreeMessage::Update, message, cycle);
            }
        }
        sent.prunes.into_iter().for_each(|message| self.handle(TreeMessage::Prune, message, cycle));
        self.prng.shuffle(&mut sent.announcements);
        sent.announcements.into_iter().for_each(|message| self.handle(TreeMessage::IHave, message, cycle));
        sent.grafts.into_iter().for_each(|message| self.handle(TreeMessage::Graft, message, cycle));
        self.waiting.retain(|&node| !self.known.has(node));
    }

    #[inline(always)]
    fn handle(&mut self, kind: TreeMessage, Message { from, to }: Message, cycle: u64) {
        let knew = self.known.has(to);
        if let Some(is_lazy) = kind.makes_lazy(knew) {
            self.views_mut().make_lazy(to, from, is_lazy);
        }
        match kind.reaction(knew) {
            Some(Reaction::Forward) => {
                self.known.add(to);
                self.fresh.push(Message { from, to });
            }
            Some(Reaction::Prune) => self.prunes.push(Message { from: to, to: from }),
            Some(Reaction::Wait) => {
                let missing = &mut self.missing[to as usize];
                if !missing.is_waiting() {
                    self.waiting.push(to);
                }
                missing.on_announcement(from, cycle + self.gossip.graft_timeout as u64);
            }
            Some(Reaction::Resend) => self.asked.push(Message { from: to, to: from }),
            None => {}
        }
    }

    fn views(&self) -> &Views {
        self.members.views().expect("a tree is in an overlay")
    }

    fn views_mut(&mut self) -> &mut Views {
        self.members.views_mut().expect("a tree is in an overlay")
    }
}
