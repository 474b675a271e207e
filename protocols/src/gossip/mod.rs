//! Gossip as the state machine of one node: direct mail, anti-entropy and rumor mongering (Demers et al., *Epidemic
//! Algorithms for Replicated Database Maintenance*, PODC 1987), the median-counter algorithm (Karp et al., FOCS 2000)
//! and Plumtree (Leitão et al., SRDS 2007).
//!
//! A rumor is an update on its way. It begins at the node that is stepped [`Input::Submit`], and every node, that one
//! included, delivers it once, under its number.
//!
//! Time passes in **cycles** of [`GossipConfig::interval`]. Messages received in a cycle take effect at its end: only then
//! does a node lose interest in a rumor, or begin to spread a new one. Once in a cycle, at a random moment of its first
//! part, a node has its **turn**: it chooses partners and contacts them. A contact is a few messages, so the rest of
//! the cycle must be longer than a few one-way trips.
//!
//! | | message | answer |
//! |---|---|---|
//! | rumor, push | the rumor | with feedback: useful or not |
//! | rumor, pull | a request for rumors | those that the partner spreads; with feedback, each is answered in turn |
//! | anti-entropy | a digest of known rumors | those that it lacks (pull), and a list of wanted ones (push) |
//! | rumor with a [`Backup`] | also a digest, every few cycles | as in anti-entropy, both ways |
//! | median-counter | a list of known rumors, and those still spread | the same from the partner |
//! | Plumtree | rumors over eager links, announcements over lazy ones | PRUNE for a duplicate, GRAFT for a missing rumor |
//! | first, if contacts are limited | a request for a contact | yes, or no, and the node hunts for another partner |
//!
//! No message is repeated, and a lost one does no harm: making up for loss is the purpose of gossip.
//!
//! # Not a `Protocol`
//!
//! [`Protocol`](crate::Protocol) describes a replicated log: its [`GossipConfig`](crate::Config) names voters among 64 ids,
//! and a node has a window of batches, knows a leader and is rebuilt from its records. None of that fits thousands of
//! nodes that gossip. They are driven the same way, though: by [`step`](Gossip::step), [`flush`](Gossip::flush) and
//! [`deadline`](Gossip::deadline), with the same [`Input`] and [`Outbox`], and frames of the same shape.
//!
//! # Driving one by hand
//!
//! ```
//! use bytes::Bytes;
//! use quorumbench_protocols::gossip::{Gossip, GossipConfig};
//! use quorumbench_protocols::{Frame, Input, Nanos, NodeId, Outbox};
//!
//! # fn main() -> Result<(), quorumbench_protocols::Malformed> {
//! let mut nodes = [0, 1].map(|id| {
//!     let config = GossipConfig { first_cycle: Nanos(1), ..GossipConfig::new(NodeId(id), 2) };
//!     Gossip::new(config, id.into())
//! });
//! let mut out = Outbox::default();
//!
//! // The first node delivers an update at once, and offers it from its next cycle on.
//! nodes[0].step(Nanos::ZERO, Input::Submit(&Bytes::from_static(b"news").into()), &mut out)?;
//! assert_eq!(out.deliveries.len(), 1);
//! out.clear();
//!
//! // In its turn, the two nodes compare what they know, and the update is sent.
//! let turn = nodes[0].deadline();
//! nodes[0].step(turn, Input::Timeout, &mut out)?;
//! for to in [1, 0, 1] {
//!     let said = out.transmits.remove(0);
//!     nodes[to].step(turn, Input::Frame(&Frame { head: said.head, body: said.body }), &mut out)?;
//! }
//! assert_eq!(out.deliveries[0].body.pieces()[0], "news");
//! # Ok(())
//! # }
//! ```

mod antientropy;
pub mod broadcast;
mod choice;
mod config;
mod interest;
mod median;
pub mod message;
mod partners;
mod places;
mod plumtree;
mod rumor;
pub mod tree_rules;

use std::collections::BTreeMap;

use self::message::Message;
use self::partners::Turn;
use self::plumtree::Tree;
use self::rumor::Rumor;
use crate::io::{Input, Outbox};
use crate::prng::Prng;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, Recipients, Slot, reject};

pub use self::choice::{Candidates, other};
pub use self::config::{
    Acts, Backup, Exchange, GossipConfig, Interest, Judging, Mongering, Partners, Pulls, Stop, Style, Toss,
};
pub use self::median::Stages;
pub use self::places::Places;

/// A node that gossips.
///
/// Steps, flushes and errors work as in [`Protocol`](crate::Protocol).
#[derive(Clone, Debug)]
pub struct Gossip {
    config: GossipConfig,
    backup: Option<Backup>,
    prng: Prng,
    /// Current cycle, counted from 1; 0 before the first. Messages of earlier cycles have taken effect.
    cycle: u64,
    /// Time of the next turn.
    turn_at: Nanos,
    turn: Turn,
    /// Cycle of the last turn.
    turned: u64,
    /// The only nodes that it may talk to; `None` for everyone.
    peers: Option<Vec<u32>>,
    tree: Tree,
    /// Contacts accepted in this cycle.
    accepted: usize,
    rumors: BTreeMap<Slot, Rumor>,
    /// Rumors that it spreads, or will from its next cycle.
    spreading: usize,
    /// Rumors that began here.
    begun: u64,
    /// Id of the latest contact.
    named: u64,
    contacts: u64,
}

impl Gossip {
    /// Creates a node that knows no rumor. `seed` is its only source of randomness.
    ///
    /// # Panics
    /// If `config` has fewer than two nodes, or not this one, or a cycle that takes no time, or turns that
    /// take longer than a cycle.
    pub fn new(config: GossipConfig, seed: u64) -> Self {
        assert!(
            config.nodes > 1 && config.id.0 < config.nodes,
            "SWIM needs at least two nodes, and an id below their number"
        );
        assert!(
            config.interval > 0 && config.turns <= config.interval,
            "`interval` must be positive, and at least `turns`"
        );
        let mut node = Self {
            config,
            backup: None,
            prng: Prng::new(seed),
            cycle: 0,
            turn_at: Nanos::NEVER,
            turn: Turn::default(),
            turned: 0,
            peers: None,
            tree: Tree::default(),
            accepted: 0,
            rumors: BTreeMap::new(),
            spreading: 0,
            begun: 0,
            named: 0,
            contacts: 0,
        };
        node.plan_turn(Nanos::ZERO);
        node
    }

    /// Backs the rumors of a new node up with anti-entropy. All nodes of a cluster need the same backup.
    ///
    /// # Panics
    /// If the style is not [`Style::Rumor`], or [`Backup::every`] is zero.
    #[must_use]
    pub fn with_backup(mut self, backup: Backup) -> Self {
        assert!(
            self.config.mongering().is_some() && backup.every > 0,
            "a backup needs rumor mongering, and a positive `every`"
        );
        self.backup = Some(backup);
        self.plan_turn(Nanos::ZERO);
        self
    }

    /// Takes one input: a frame, an update that begins here, or the timeout of its turn. Others are ignored.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends; the state stays unchanged.
    pub fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        let said = out.transmits.len();
        match input {
            Input::Frame(frame) => self.on_frame(now, frame, out)?,
            Input::Submit(body) => {
                self.advance(now);
                self.begun += 1;
                let number = Self::number(self.config.id, self.config.nodes, self.begun);
                if self.is_tree() {
                    self.tree.begin(number);
                }
                let spreads = !self.is_tree() && self.config.style != Style::AntiEntropy;
                self.learn(number, body, spreads, None, out);
            }
            Input::Timeout if now >= self.turn_at => {
                self.advance(now);
                (self.turn_at, self.turned) = (Nanos::NEVER, self.cycle);
                self.begin_turn(out);
                self.back_up(out);
            }
            _ => {}
        }
        self.remember(&out.transmits[said..]);
        self.plan_turn(now);
        Ok(())
    }

    /// Left empty: gossip has no acknowledgements that several inputs could share.
    pub fn flush(&mut self, _now: Nanos, _out: &mut Outbox) {}

    /// Time of the next turn, when [`Input::Timeout`] is due; [`Nanos::NEVER`] while the node has nothing to send
    /// unasked.
    pub fn deadline(&self) -> Nanos {
        self.turn_at
    }

    /// Ends the previous cycle if it is over by `now`, so that its messages take effect. Without this call, that waits
    /// for the next input.
    pub fn settle(&mut self, now: Nanos) {
        self.advance(now);
    }

    /// Returns whether the node spreads a rumor, or will from its next cycle; with Plumtree, whether it has anything to
    /// send or waits for something. A loss of interest shows only after the next input, or after
    /// [`settle`](Self::settle).
    pub fn spreads(&self) -> bool {
        self.spreading > 0 || self.tree.is_busy()
    }

    /// Sets the only nodes that it may talk to: its active view. Without this call it talks to everyone; with Plumtree,
    /// to nobody.
    pub fn set_peers(&mut self, peers: &[u32]) {
        let known = self.peers.get_or_insert_default();
        known.clear();
        known.extend(peers.iter().copied());
        self.tree.set_peers(peers);
    }

    /// Restarts the node after a crash, with its next cycle. It keeps its configuration and forgets all rumors; if it
    /// had a view, that is empty until [`set_peers`](Self::set_peers).
    pub fn restart(&mut self, now: Nanos, seed: u64) {
        let passed = now.saturating_since(self.config.first_cycle).div_ceil(self.config.interval);
        let first_cycle = self.config.first_cycle.later(passed.saturating_mul(self.config.interval));
        let (config, peers) = (self.config.clone(), self.peers.take());
        let fresh = Self::new(GossipConfig { first_cycle, ..config }, seed);
        *self = Self { contacts: self.contacts, peers: peers.map(|_| Vec::new()), backup: self.backup, ..fresh };
        self.plan_turn(Nanos::ZERO);
    }

    /// Returns whether the node knows a rumor.
    pub fn knows(&self, number: Slot) -> bool {
        self.rumors.contains_key(&number)
    }

    /// Number of the `count`th rumor that begins at node `id` of `nodes`; unique in the cluster.
    pub fn number(id: NodeId, nodes: u32, count: u64) -> Slot {
        Slot((count - 1) * u64::from(nodes) + u64::from(id.0) + 1)
    }

    /// Contacts begun by this node.
    pub fn contacts(&self) -> u64 {
        self.contacts
    }

    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let from = Message::sender(&frame.head);
        let malformed = |what| Malformed { kind: frame.head.kind, what };
        if frame.head.group != self.config.group {
            return Err(malformed("the frame belongs to another group"));
        }
        let message = Message::read(frame)?;
        if Message::recipient(&frame.head) != self.config.id {
            return Err(malformed("the frame is addressed to another node"));
        }
        if from == self.config.id || from.0 >= self.config.nodes {
            return Err(malformed("the sender is not a peer"));
        }
        self.check(message).map_err(malformed)?;
        self.advance(now);
        match message {
            Message::Rumor { number, is_answer } => self.on_rumor(from, number, is_answer, &frame.body, out),
            Message::Feedback { number, was_answer, was_useful, counter } => {
                self.on_feedback(number, was_answer, was_useful, counter);
            }
            Message::Repair { number } => self.on_repair(from, number, &frame.body, out),
            Message::IHave { number } => self.on_announcement(from, number),
            Message::Graft { number } => self.on_graft(from, number),
            Message::Prune => self.on_prune(from),
            Message::Call { is_answer } => self.on_call(from, is_answer, &frame.body, out),
            Message::Counted { number, state } => self.on_counted(from, number, state, &frame.body, out),
            Message::Ask => self.on_ask(from, out),
            Message::Digest { contact } => self.on_digest(from, contact, &frame.body, out),
            Message::Want { contact } => self.on_want(from, contact, &frame.body, out),
            Message::Connect { contact } => self.on_connect(from, contact, out),
            Message::Accept { contact } => self.on_accept(from, contact, out),
            Message::Refuse { contact } => self.on_refuse(from, contact, out),
        }
        Ok(())
    }

    /// Rejects messages that no node of this style sends.
    fn check(&self, message: Message) -> Result<(), &'static str> {
        let is_counted = matches!(message, Message::Call { .. } | Message::Counted { .. });
        let is_control = matches!(message, Message::IHave { .. } | Message::Graft { .. } | Message::Prune);
        let is_asked = matches!(message, Message::Connect { .. } | Message::Accept { .. } | Message::Refuse { .. });
        let fits = match self.config.style {
            _ if matches!(message, Message::Repair { .. }) => self.backup.is_some(),
            Style::MedianCounter(_) => is_counted || is_asked,
            Style::Plumtree { .. } => is_control || matches!(message, Message::Rumor { .. }),
            _ => !is_counted && !is_control,
        };
        reject(!fits, "the message belongs to another style of gossip")?;
        let sends = |state| self.stages().is_some_and(|stages| stages.sends(state));
        reject(
            matches!(message, Message::Counted { state, .. } if !sends(state)),
            "a node in the message's state does not send",
        )
    }

    /// Begins the cycle that `now` lies in, if it is a new one. Cycles skipped because the node was late have no effect
    /// of their own.
    fn advance(&mut self, now: Nanos) {
        let cycle = self.cycle_at(now);
        if cycle > self.cycle {
            self.end_cycle();
            self.turn.give_up();
            (self.cycle, self.accepted) = (cycle, 0);
        }
    }

    fn cycle_at(&self, now: Nanos) -> u64 {
        now.0.checked_sub(self.config.first_cycle.0).map_or(0, |since| since / self.config.interval + 1)
    }

    /// Draws the time of the next turn, unless one is planned or there will be nothing to do. It lies in the next
    /// cycle.
    ///
    /// With [`Acts::SameCycle`], a node that had no turn in this cycle first draws a time in it, as if at the cycle's
    /// start, and takes it if it is still to come.
    fn plan_turn(&mut self, now: Nanos) {
        let always = match self.config.style {
            Style::DirectMail | Style::Plumtree { .. } => false,
            Style::AntiEntropy | Style::MedianCounter(_) => true,
            Style::Rumor(_) => self.config.exchange.pulls() || self.backup.is_some(),
        };
        if self.turn_at == Nanos::NEVER && (always || self.spreads()) {
            let GossipConfig { first_cycle, interval, turns, acts, .. } = self.config;
            let mut drawn =
                |cycle: u64| first_cycle.later(cycle.saturating_mul(interval)).later(self.prng.below(turns.max(1)));
            let had_none = acts == Acts::SameCycle && self.turned < self.cycle;
            let at_once = had_none.then(|| drawn(self.cycle - 1)).filter(|&at| at > now);
            self.turn_at = at_once.unwrap_or_else(|| drawn(self.cycle));
        }
    }

    fn say(&self, message: Message, to: NodeId, body: Payload, out: &mut Outbox) {
        let head = Head { group: self.config.group, ..message.head(self.config.id, to) };
        out.transmit(Recipients::One(to), head, body);
    }
}
