//! Cycles of epidemics that spread by contacts.

use quorumbench_config::spec::Rounds;
use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::{Acts, Exchange, other};

use super::bits::for_each_of;
use super::partners::Partners;
use super::trial::EpidemicTrial;
use super::update::Update;
use crate::gossip::settings::{Gossip, Style};

/// Nodes among which updates spread.
#[derive(Clone, Debug)]
pub(super) struct Spread<'a> {
    pub(super) gossip: &'a Gossip,
    pub(super) nodes: usize,
    /// Updates that spread at the same time, over the same contacts.
    ///
    /// A node loses interest in each separately. Traffic, bytes and residue are reported per update, while `time` and
    /// `reached-all` cover all updates.
    pub(super) updates: Vec<Update>,
    pub(super) partners: Partners,
    /// Nodes in random order, for rules where partners refuse or nodes act at once: no node is always the first.
    queue: Vec<u32>,
    pub(super) prng: Prng,
    /// Contacts that might have carried an update.
    pub(super) contacts: u64,
    /// Contacts of anti-entropy in which a node had nothing to push, and sent no digest.
    silent: u64,
    /// Expected contacts so far if every node that is up had its turn, counting only partners that are up too.
    possible: f64,
}

/// Origin of the first update.
pub(super) const ORIGIN: u32 = 0;

impl<'a> Spread<'a> {
    pub(super) fn new(nodes: usize, gossip: &'a Gossip) -> Self {
        Self {
            gossip,
            nodes,
            updates: vec![Update::new(nodes, gossip); gossip.rumors],
            partners: Partners::new(nodes, gossip),
            queue: Vec::new(),
            prng: Prng::new(0),
            contacts: 0,
            silent: 0,
            possible: 0.0,
        }
    }

    /// Runs the epidemics of all updates, from their common start to the end of the last. Returns `None` if `go_on` returns
    /// false.
    pub(super) fn trial(&mut self, prng: Prng, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
        (self.prng, self.contacts) = (prng, 0);
        self.silent = 0;
        self.possible = 0.0;
        self.partners.members.begin(&mut self.prng, go_on)?;
        for (index, update) in self.updates.iter_mut().enumerate() {
            let origin = if index == 0 { ORIGIN } else { self.prng.below(self.nodes as u64) as u32 };
            update.begin(origin, self.gossip, &mut self.prng);
        }
        if self.gossip.rounds == Rounds::Asynchronous {
            return super::asynchronous::trial(self, go_on);
        }
        let mut trials = vec![EpidemicTrial::default(); self.updates.len()];
        let mut cycles = 0;
        while !self.is_over(cycles, false) {
            if !go_on() {
                return None;
            }
            self.cycle(&mut trials);
            cycles += 1;
        }
        Some(self.finished(trials))
    }

    /// Returns whether nothing can happen any more, even by updates under way, or the last cycle has passed.
    pub(super) fn is_over(&self, cycles: u64, is_under_way: bool) -> bool {
        let members = &self.partners.members;
        let comes = self.gossip.join > 0.0 && self.updates.iter().any(|update| update.interests.is_none());
        let is_over = |update: &Update| update.is_over(members.alive(), is_under_way);
        cycles >= members.last_cycle() || (!comes && self.updates.iter().all(is_over))
    }

    /// Returns the result of the first update, with those of the others, and completes them with the figures that all share.
    pub(super) fn finished(&self, trials: Vec<EpidemicTrial>) -> EpidemicTrial {
        let of = |(trial, update): (EpidemicTrial, &Update)| EpidemicTrial {
            sent: update.sent,
            contacts: self.contacts,
            ..trial
        };
        EpidemicTrial {
            digests: self.digests(),
            ..self.partners.members.finish(trials.into_iter().zip(&self.updates).map(of))
        }
    }

    /// Returns the digests sent in the trial.
    fn digests(&self) -> u64 {
        match (self.gossip.style, self.gossip.exchange, self.gossip.connection_limit) {
            // The turns of nodes that know everything are skipped here, but such nodes cannot tell, and keep asking.
            (Style::AntiEntropy, Exchange::Pull, None) => self.possible.round() as u64,
            (Style::AntiEntropy, Exchange::Push, None) => self.contacts - self.silent,
            (Style::AntiEntropy, ..) => self.contacts,
            _ => 0,
        }
    }

    /// Runs one cycle, and records the arrivals of each update.
    fn cycle(&mut self, trials: &mut [EpidemicTrial]) {
        self.apply_churn(trials);
        self.partners.begin_cycle();
        match (self.updates[0].interests.is_some(), self.gossip.exchange) {
            (false, Exchange::Push) => self.turns::<false, true, false>(),
            (false, Exchange::Pull) => self.turns::<false, false, true>(),
            (false, Exchange::PushPull) => self.turns::<false, true, true>(),
            (true, Exchange::Push) => self.turns::<true, true, false>(),
            (true, Exchange::Pull) => self.turns::<true, false, true>(),
            (true, Exchange::PushPull) => self.turns::<true, true, true>(),
        }
        for (update, trial) in self.updates.iter_mut().zip(trials) {
            trial.arrivals.push(update.end_cycle(self.gossip, &mut self.prng));
        }
    }

    /// Begins a cycle: some nodes crash, and others join, knowing nothing.
    pub(super) fn apply_churn(&mut self, trials: &mut [EpidemicTrial]) {
        let members = &mut self.partners.members;
        members.cycle(&mut self.prng);
        let alive = members.alive() as f64;
        let share_up = if members.views().is_some() { 1.0 } else { (alive - 1.0) / (self.nodes - 1) as f64 };
        self.possible += alive * self.gossip.fanout as f64 * share_up;
        if !members.has_churn() {
            return;
        }
        for (update, trial) in self.updates.iter_mut().zip(trials) {
            let lost = members.gone.iter().filter(|&&node| update.forget(node)).count();
            trial.departures.push(lost as u64);
        }
    }

    /// Returns whether a turn is always one contact with any other node, for one update.
    pub(super) fn is_plain(&self) -> bool {
        self.gossip.fanout == 1 && self.partners.is_uniform() && self.updates.len() == 1
    }

    fn acts_at_once(&self) -> bool {
        self.gossip.acts == Acts::SameCycle
    }

    /// Runs the turns of all nodes that choose partners.
    fn turns<const RUMOR: bool, const PUSH: bool, const PULL: bool>(&mut self) {
        if self.gossip.connection_limit.is_some() || self.acts_at_once() {
            return self.queued_turns::<RUMOR, PUSH, PULL>();
        }
        let is_plain = self.is_plain();
        // A local copy of the generator stays in registers.
        let mut prng = self.prng.clone();
        for index in 0..self.nodes.div_ceil(64) {
            let initiators = self.initiators::<RUMOR, PUSH, PULL>(index);
            if !is_plain {
                for_each_of(index, initiators, |node| self.turn::<RUMOR, PUSH, PULL>(node));
                continue;
            }
            let (update, nodes, prng) = (&mut self.updates[0], self.nodes as u32, &mut prng);
            self.contacts += u64::from(initiators.count_ones());
            let known = update.known.word(index);
            let knows = |node: u32| known >> (node % 64) & 1 == 1;
            if RUMOR {
                for_each_of(index, initiators, |node| {
                    let partner = other(node, nodes, prng);
                    update.meet::<RUMOR, PUSH, PULL, false>(self.gossip, prng, node, knows(node), partner);
                });
                continue;
            }
            // In most pairs, both nodes or neither know the update. Without a branch on that, the processor checks many
            // pairs at once.
            let (mut partners, mut differ) = ([0; 64], 0);
            for_each_of(index, initiators, |node| {
                let partner = other(node, nodes, prng);
                partners[node as usize % 64] = partner;
                differ |= u64::from(update.known.has(partner) != knows(node)) << (node % 64);
            });
            for_each_of(index, differ, |node| {
                let partner = partners[node as usize % 64];
                update.meet::<RUMOR, PUSH, PULL, false>(self.gossip, prng, node, knows(node), partner);
            });
        }
        if is_plain {
            self.prng = prng;
        }
    }

    /// Returns the nodes of a word that choose partners. Nodes with nothing to give or to gain are left out.
    #[inline]
    fn initiators<const RUMOR: bool, const PUSH: bool, const PULL: bool>(&self, index: usize) -> u64 {
        let everyone = self.updates[0].known.everyone(index);
        let any = |of: fn(&Update, usize) -> u64| self.updates.iter().fold(0, |any, update| any | of(update, index));
        let choose = match (PUSH, PULL) {
            (_, false) => any(|update, index| update.spreaders().word(index)),
            (false, true) if !RUMOR => everyone & any(|update, index| !update.known.word(index)),
            _ => everyone,
        };
        choose & self.partners.members.word(index)
    }

    /// Runs the turns in random order, for rules where partners may refuse or nodes act at once. The queue holds all nodes
    /// that connect, or may do so by the time of their turn.
    fn queued_turns<const RUMOR: bool, const PUSH: bool, const PULL: bool>(&mut self) {
        let mut queue = std::mem::take(&mut self.queue);
        queue.clear();
        for index in 0..self.nodes.div_ceil(64) {
            let initiators = if RUMOR && !PULL && !self.acts_at_once() {
                self.initiators::<RUMOR, PUSH, PULL>(index)
            } else {
                self.updates[0].known.everyone(index) & self.partners.members.word(index)
            };
            for_each_of(index, initiators, |node| queue.push(node));
        }
        self.prng.shuffle(&mut queue);
        // If rumors are only pushed, and nodes act at once, a node may become infective until its turn: it is checked then.
        let all_have_a_say = !RUMOR || PULL || !self.acts_at_once();
        for &node in &queue {
            if all_have_a_say || self.updates.iter().any(|update| update.spreaders().has(node)) {
                let before = self.contacts;
                self.turn::<RUMOR, PUSH, PULL>(node);
                if !RUMOR && !PULL && !self.updates.iter().any(|update| update.spreaders().has(node)) {
                    self.silent += self.contacts - before;
                }
            }
        }
        self.queue = queue;
    }

    pub(super) fn turn<const RUMOR: bool, const PUSH: bool, const PULL: bool>(&mut self, node: u32) {
        self.partners.begin_turn();
        if RUMOR && self.acts_at_once() {
            self.updates.iter_mut().for_each(|update| update.begin_turn(node));
        }
        for _ in 0..self.gossip.fanout {
            if let Some(partner) = self.partners.next(node, &self.updates[0].history, &mut self.prng) {
                self.contacts += 1;
                let is_list = self.updates.len() > 1;
                for update in &mut self.updates {
                    // With several rumors, each node pushes only those that it is infective with.
                    if is_list && RUMOR && !PULL && !update.spreaders().has(node) {
                        continue;
                    }
                    let knows = update.known.has(node);
                    update.meet::<RUMOR, PUSH, PULL, true>(self.gossip, &mut self.prng, node, knows, partner);
                }
            }
        }
    }
}
