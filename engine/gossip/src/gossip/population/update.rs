//! Update that spreads by contacts: the nodes that know it, those that spread it, and the effects of contacts.

use quorumbench_config::spec::Rounds;
use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::{Acts, Interest, Judging, Pulls};

use super::bits::Bits;
use super::history::History;
use super::interest::Interests;
use crate::gossip::settings::Gossip;

/// State of one update.
#[derive(Clone, Debug)]
pub(super) struct Update {
    /// Nodes that knew the update at the start of the cycle; in asynchronous rounds, of their own cycle.
    pub(super) known: Bits,
    /// Nodes that got the update in this cycle. They act on it from the next one, unless nodes act at once.
    fresh: Bits,
    /// Interest of the nodes; `None` for anti-entropy, in which no node loses interest.
    pub(super) interests: Option<Interests>,
    /// Senders and recipients that nodes remember.
    pub(super) history: History,
    /// Set if a contact is judged by what the recipient knows on arrival, and not at the start of the cycle.
    on_arrival: bool,
    /// Set if nodes act on the update in the cycle in which they get it.
    at_once: bool,
    /// Set if the node whose turn it is had the update when the turn began, and so may tell it.
    tells: bool,
    /// Updates sent, with those that were lost.
    pub(super) sent: u64,
    /// Arrivals since the last call of [`take_arrived`](Self::take_arrived).
    arrived: u64,
    /// Nodes that are up and know the update, the origin included.
    knowing: u64,
}

impl Update {
    /// Creates an update that no node knows.
    pub(super) fn new(nodes: usize, gossip: &Gossip) -> Self {
        Self {
            known: Bits::new(nodes),
            fresh: Bits::new(nodes),
            interests: gossip.style.is_rumor().then(|| Interests::new(nodes)),
            history: History::new(nodes, gossip.partners),
            on_arrival: gossip.judging == Judging::Arrival || gossip.rounds == Rounds::Asynchronous,
            at_once: gossip.acts == Acts::SameCycle,
            tells: true,
            sent: 0,
            arrived: 0,
            knowing: 0,
        }
    }

    /// Resets the update. Only `origin` knows it: from the first cycle, or from its own first turn.
    pub(super) fn begin(&mut self, origin: u32, gossip: &Gossip, prng: &mut Prng) {
        self.known.clear();
        self.fresh.clear();
        self.history.clear();
        if let Some(interests) = &mut self.interests {
            interests.begin();
        }
        // The origin counts as having got the update in the cycle before the first.
        self.fresh.add(origin);
        if gossip.rounds == Rounds::Synchronous {
            self.end_cycle(gossip, prng);
        }
        (self.sent, self.arrived, self.knowing) = (0, 0, 1);
    }

    /// Returns whether the epidemic is over. Rumors end when no node spreads them and none is under way; anti-entropy when
    /// all `alive` nodes know the update, or none does and none is under way.
    pub(super) fn is_over(&self, alive: u64, is_under_way: bool) -> bool {
        match &self.interests {
            Some(_) => !is_under_way && self.spreaders().is_empty() && self.fresh.is_empty(),
            None => self.knowing == alive || (self.knowing == 0 && !is_under_way),
        }
    }

    /// Returns the nodes with something to send, as of the start of the cycle.
    pub(super) fn spreaders(&self) -> &Bits {
        self.interests.as_ref().map_or(&self.known, Interests::infective)
    }

    /// Ends the cycle. Returns how many nodes got the update in it.
    pub(super) fn end_cycle(&mut self, gossip: &Gossip, prng: &mut Prng) -> u64 {
        if let Some(interests) = &mut self.interests {
            interests.end_cycle(&self.fresh, gossip, prng);
        }
        let arrived = self.fresh.count();
        self.known.add_all(&self.fresh);
        self.fresh.clear();
        self.knowing += arrived;
        arrived
    }

    /// Ends the cycle of one node, in asynchronous rounds.
    #[inline]
    pub(super) fn end_turn(&mut self, node: u32, gossip: &Gossip, prng: &mut Prng) {
        let is_fresh = self.fresh.has(node);
        if let Some(interests) = &mut self.interests {
            interests.end_turn(node, is_fresh, gossip, prng);
        }
        if is_fresh {
            self.known.add(node);
            self.fresh.drop(node);
        }
    }

    /// Returns the arrivals since the last call, in asynchronous rounds.
    pub(super) fn take_arrived(&mut self) -> u64 {
        let arrived = std::mem::take(&mut self.arrived);
        self.knowing += arrived;
        arrived
    }

    /// Removes a node that is down. Returns whether it knew the update.
    pub(super) fn forget(&mut self, node: u32) -> bool {
        let knew = self.known.has(node) || self.fresh.has(node);
        self.known.drop(node);
        self.fresh.drop(node);
        self.history.forget(node);
        if let Some(interests) = &mut self.interests {
            interests.forget(node);
        }
        self.knowing -= u64::from(knew);
        knew
    }

    /// Begins a node's turn, where nodes act at once. The node does not pass on a rumor that arrives during its own turn.
    pub(super) fn begin_turn(&mut self, node: u32) {
        self.tells = self.spreaders().has(node);
    }

    /// Runs a contact of `node` with the partner that it chose. `NOTES` records what is sent, for the history and for the
    /// arrivals in asynchronous rounds.
    #[inline]
    pub(super) fn meet<const RUMOR: bool, const PUSH: bool, const PULL: bool, const NOTES: bool>(
        &mut self,
        gossip: &Gossip,
        prng: &mut Prng,
        node: u32,
        knows: bool,
        partner: u32,
    ) {
        if RUMOR {
            return self.gossip_with::<PUSH, PULL, NOTES>(gossip, prng, node, partner);
        }
        // In anti-entropy the two compare, and only what is missing is sent (Demers et al. 1987, section 1.3).
        if NOTES && self.at_once {
            let tells = PUSH && self.holds(node) && self.is_missing(partner);
            let answers = PULL && self.holds(partner) && self.is_missing(node);
            for (_, from, to) in [(tells, node, partner), (answers, partner, node)].into_iter().filter(|way| way.0) {
                self.send::<NOTES>(gossip, prng, from, to);
            }
            return;
        }
        match (knows, self.known.has(partner)) {
            (true, false) if PUSH && self.is_missing(partner) => _ = self.send::<NOTES>(gossip, prng, node, partner),
            (false, true) if PULL && self.is_missing(node) => _ = self.send::<NOTES>(gossip, prng, partner, node),
            _ => {}
        }
    }

    /// Runs a contact with a rumor: an infective node sends it, whatever the other knows (section 1.4).
    #[inline]
    fn gossip_with<const PUSH: bool, const PULL: bool, const NOTES: bool>(
        &mut self,
        gossip: &Gossip,
        prng: &mut Prng,
        node: u32,
        partner: u32,
    ) {
        let Some(interests) = &self.interests else { return };
        let pushes = PUSH && (!PULL || (interests.infective().has(node) && (!NOTES || self.tells)));
        let answers = PULL && interests.infective().has(partner);
        let compared = (gossip.minimize && pushes && answers).then(|| interests.smaller(node, partner));
        let (node_tires, partner_tires) = compared.unwrap_or((true, true));
        if pushes {
            let is_useful = self.is_missing(partner);
            if self.send::<NOTES>(gossip, prng, node, partner) && (is_useful || node_tires) {
                self.learn(gossip, |interests| interests.told(node, is_useful));
            }
        }
        if answers {
            let is_useful = self.is_missing(node);
            if self.send::<NOTES>(gossip, prng, partner, node) && (is_useful || partner_tires) {
                self.learn(gossip, |interests| match gossip.pulls {
                    Pulls::Together => interests.answered(partner, is_useful),
                    Pulls::Each => interests.told(partner, is_useful),
                });
            }
        }
    }

    /// Records the result of a contact for its sender, if the rules use feedback.
    #[inline]
    fn learn(&mut self, gossip: &Gossip, learn: impl FnOnce(&mut Interests)) {
        if let Some(interests) = self.interests.as_mut().filter(|_| gossip.interest == Interest::Feedback) {
            learn(interests);
        }
    }

    /// Sends the update, which takes time to arrive. Returns whether it will.
    #[inline]
    pub(super) fn post(&mut self, gossip: &Gossip, prng: &mut Prng, from: u32, to: u32) -> bool {
        self.sent += 1;
        self.history.note(from, to, false);
        gossip.loss == 0.0 || prng.unit() >= gossip.loss
    }

    /// Delivers an update that was under way. Returns whether the recipient lacked it.
    #[inline]
    pub(super) fn take(&mut self, from: u32, to: u32) -> bool {
        let is_new = !self.holds(to);
        self.arrived += u64::from(is_new);
        self.fresh.add_if(to, is_new);
        self.history.note(from, to, is_new);
        is_new
    }

    /// Delivers feedback that was under way. A sender that has lost interest meanwhile ignores it.
    #[inline]
    pub(super) fn hear(&mut self, gossip: &Gossip, node: u32, was_answer: bool, was_useful: bool) {
        let Some(interests) = self.interests.as_mut().filter(|interests| interests.infective().has(node)) else {
            return;
        };
        if was_answer && gossip.pulls == Pulls::Together {
            interests.answered(node, was_useful);
        } else {
            interests.told(node, was_useful);
        }
    }

    /// Returns whether a node has the update, even if it does not act on it yet.
    #[inline]
    pub(super) fn holds(&self, node: u32) -> bool {
        self.known.has(node) || self.fresh.has(node)
    }

    /// Returns whether a node counts as lacking the update.
    #[inline]
    fn is_missing(&self, node: u32) -> bool {
        let missing = !self.known.has(node);
        if self.on_arrival { missing && !self.fresh.has(node) } else { missing }
    }

    /// Sends the update. Returns whether it arrives.
    #[inline]
    fn send<const NOTES: bool>(&mut self, gossip: &Gossip, prng: &mut Prng, from: u32, to: u32) -> bool {
        self.sent += 1;
        let is_lost = gossip.loss > 0.0 && prng.unit() < gossip.loss;
        if NOTES {
            self.note(from, to, is_lost);
        }
        if is_lost {
            return false;
        }
        self.fresh.add_if(to, !self.known.has(to));
        true
    }

    /// Records an update that is sent, for rules that need more than the sums of a cycle.
    #[inline]
    fn note(&mut self, from: u32, to: u32, is_lost: bool) {
        // Computed without a branch, which would be unpredictable.
        let is_new = !(is_lost | self.known.has(to) | self.fresh.has(to));
        self.arrived += u64::from(is_new);
        self.history.note(from, to, is_new);
        if self.at_once && is_new {
            self.interests.iter_mut().for_each(|interests| interests.add(to));
        }
    }
}
