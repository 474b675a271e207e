//! Failure detection as the state machine of one node: Das, Gupta, Motivala, *SWIM: Scalable Weakly-consistent
//! Infection-style Process Group Membership Protocol* (DSN 2002).
//!
//! | section | rule |
//! |---|---|
//! | 3.1 | In each **period** a node pings one member. Without an ack in time, it asks others to ping that member too. |
//! | 4.1 | Changes of the member list travel on pings and acks; they have no messages of their own. |
//! | 4.2 | A member that was silent for the period is suspected. It refutes that, or is declared dead after a timeout. |
//! | 4.3 | Members are pinged in turn, in a random order, which bounds the time until a crash is found. |
//!
//! All nodes are members from the start. Death is final: a node that hears of its own leaves the group. [`SwimExtensions`]
//! change that, and add gossip beside the probes, and Lifeguard: Dadgar, Phillips, Currey, *Lifeguard: Local Health Awareness
//! for More Accurate Failure Detection* (DSN Workshops 2018).
//!
//! | section | rule of Lifeguard |
//! |---|---|
//! | IV-A | A node that misses the nacks of its relays, or has to refute, may be slow itself, and gives its targets more time. |
//! | IV-B | A suspicion begins six times as long, and shrinks with each further accuser. |
//! | IV-C | A ping tells a suspected target of the suspicion. |
//!
//! A node is driven like one that [gossips](crate::gossip), and its frames name sender and recipient in the same way.
//!
//! ```
//! use quorumbench_protocols::swim::{Status, Swim, SwimConfig, SwimExtensions};
//! use quorumbench_protocols::{Input, NodeId, Outbox};
//!
//! // Nobody answers this node: it pings, finds no third node to ask, and suspects the other at the end of the period.
//! let mut node = Swim::new(SwimConfig::new(NodeId(0), 2), SwimExtensions::default(), 1);
//! for _ in 0..3 {
//!     node.step(node.deadline(), Input::Timeout, &mut Outbox::default())?;
//! }
//! assert_eq!(node.status(NodeId(1)), Status::Suspect);
//! # Ok::<(), quorumbench_protocols::Malformed>(())
//! ```

mod dissemination;
mod extensions;
mod members;
pub mod message;
mod probes;
mod round_robin;
mod suspicions;

use std::collections::{BTreeMap, VecDeque};

use self::extensions::Ticker;
use self::members::Members;
use self::message::{MAX_INCARNATION, Message, Packet};
use self::probes::{Probe, Relayed};
use self::round_robin::RoundRobin;
use self::suspicions::Suspicions;
use crate::gossip;
use crate::io::{Input, Outbox};
use crate::mutant::{Mutant, Switch};
use crate::prng::Prng;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Recipients, reject};

pub use self::extensions::SwimExtensions;
pub use self::message::{Status, Update};

/// A node's id, and the rules, which are the same for all nodes of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SwimConfig {
    /// This node.
    pub id: NodeId,
    /// Members of the group, with ids from 0.
    pub nodes: u32,
    /// Group in the head of each frame, so that several groups can share connections.
    pub group: u16,
    /// Start of this node's first period.
    pub first_period: Nanos,
    /// Length of a period in nanoseconds: T' in the paper.
    pub period: u64,
    /// Nanoseconds between a ping and the requests for indirect ones.
    pub ack_timeout: u64,
    /// Members that are asked for an indirect ping: k in the paper.
    pub indirect: usize,
    /// Periods between suspecting a member and declaring it dead; 0 declares it dead at once (section 3.1).
    pub suspicion: u64,
    /// Most updates on one message.
    ///
    /// If that is too few for refutations to spread, live nodes are declared dead.
    pub piggyback: usize,
    /// Messages on which a node sends each update: λ log n in the paper.
    pub transmissions: u32,
    /// Choice of the member to ping.
    pub targets: Targets,
    /// The planted bug, if any.
    pub mutant: Switch,
}

impl SwimConfig {
    /// Rules for about a hundred nodes, with periods of a second that begin at time zero.
    pub fn new(id: NodeId, nodes: u32) -> Self {
        Self {
            id,
            nodes,
            group: 0,
            first_period: Nanos::ZERO,
            period: 1_000_000_000,
            ack_timeout: 300_000_000,
            indirect: 3,
            suspicion: 15,
            piggyback: 6,
            transmissions: 15,
            targets: Targets::RoundRobin,
            mutant: Switch::default(),
        }
    }
}

crate::names! {
    /// Choice of the member that a node pings in a period.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Targets {
        RoundRobin = "round-robin": "all in turn, in a new random order for each pass",
        Random = "random": "any, with the same probability in each period",
    }
}

/// A finding of a node, for its driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A probe ended without an ack of this member, direct or indirect.
    ProbeFailed(NodeId),
    /// The node's list has a new entry for a member.
    Changed(Update),
}

/// A node that detects failures. Its memory grows with the members that were ever suspected, not with the group.
#[derive(Clone, Debug)]
pub struct Swim {
    config: SwimConfig,
    extensions: SwimExtensions,
    prng: Prng,
    members: Members,
    order: RoundRobin,
    /// Periods begun.
    periods: u64,
    /// Probes begun.
    probes: u64,
    next_period: Nanos,
    probe: Option<Probe>,
    /// Pings for other nodes whose acks are missing, the oldest first.
    relayed: VecDeque<Relayed>,
    /// Lifeguard's local health multiplier: the periods that a probe lasts beyond its first.
    health: u64,
    suspicions: Suspicions,
    /// Time at which each dead member died, if it may rejoin.
    died_at: BTreeMap<NodeId, Nanos>,
    gossip: Ticker,
    sync: Ticker,
    reconnect: Ticker,
    /// False for a newcomer until it has the list of another node.
    has_joined: bool,
    has_left: bool,
    events: Vec<Event>,
    admitted: Vec<NodeId>,
}

impl Swim {
    /// Creates a node that holds all members to be alive. `seed` is its only source of randomness.
    ///
    /// # Panics
    /// If `config` has fewer than two nodes, or not this one, or a timeout that is not within a period; or if all nodes are
    /// newcomers.
    pub fn new(config: SwimConfig, extensions: SwimExtensions, seed: u64) -> Self {
        let SwimConfig { id, nodes, first_period, .. } = config;
        assert!(nodes > 1 && id.0 < nodes, "SWIM needs at least two nodes, and an id below their number");
        assert!(config.ack_timeout < config.period, "`ack_timeout` must be shorter than `period`");
        assert!(extensions.newcomers < nodes, "newcomers need a member to join");
        let mut members = Members::new(nodes - extensions.newcomers);
        let has_joined = members.known(id).is_some();
        if !has_joined {
            members.set(Update { member: id, status: Status::Alive, incarnation: 0 });
        }
        // Confirmations come from members other than the suspect and its first accuser.
        let is_confirmed = extensions.lifeguard && extensions.confirmations <= nodes as usize - 2;
        let suspicion_ns = extensions.suspicion_ns.unwrap_or(config.suspicion.saturating_mul(config.period));
        let first_sync = first_period.later(if extensions.follows_memberlist { extensions.sync_interval } else { 0 });
        let mut prng = Prng::new(seed);
        Self {
            order: RoundRobin::new(nodes, prng.next_u64()),
            gossip: Ticker::new(first_period, extensions.gossip_interval),
            sync: Ticker::staggered(first_sync, extensions.sync_interval, &mut prng),
            reconnect: Ticker::staggered(first_period, extensions.reconnect_interval, &mut prng),
            prng,
            members,
            periods: 0,
            probes: 0,
            next_period: first_period,
            probe: None,
            relayed: VecDeque::new(),
            health: 0,
            suspicions: Suspicions::new(suspicion_ns, if is_confirmed { extensions.confirmations } else { 0 }),
            died_at: BTreeMap::new(),
            has_joined,
            has_left: false,
            events: Vec::new(),
            admitted: Vec::new(),
            config,
            extensions,
        }
    }

    /// Takes one input: a frame or a timeout. Others are ignored, and so is everything once the node has left.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends; the state stays unchanged.
    pub fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        self.events.clear();
        self.admitted.clear();
        if !self.members.has_pending() {
            // The node does not wake for ticks at which it has nothing to tell.
            self.gossip.tick(now);
        }
        match input {
            Input::Frame(frame) if !self.has_left => self.on_frame(now, frame, out)?,
            Input::Timeout if !self.has_left => self.on_timeout(now, out),
            _ => {}
        }
        Ok(())
    }

    /// Findings of the last step.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Members that the last step took into the group: newcomers, this node among them, and members that were dead.
    pub fn admitted(&self) -> &[NodeId] {
        &self.admitted
    }

    /// Time at which [`Input::Timeout`] is due. Without extensions, no frame makes it earlier from the first period on.
    pub fn deadline(&self) -> Nanos {
        let indirect_at = self.probe.map_or(Nanos::NEVER, |probe| probe.indirect_at);
        let nack_at = self.relayed.front().map_or(Nanos::NEVER, |relayed| relayed.nack_at);
        let timers = [indirect_at, nack_at, self.suspicions.next_at(), self.disseminates_at()];
        if self.has_left { Nanos::NEVER } else { timers.into_iter().fold(self.next_period, Nanos::min) }
    }

    /// Returns a member's status in this node's list. A newcomer that it has not heard of counts as dead.
    pub fn status(&self, member: NodeId) -> Status {
        self.members.entry(member).status
    }

    /// Number of members in this node's list that are not dead, itself among them; 1 until it has joined.
    pub fn members(&self) -> usize {
        if self.has_joined { self.members.living() } else { 1 }
    }

    /// Periods that the node has begun.
    pub fn periods(&self) -> u64 {
        self.periods
    }

    /// Probes that the node has begun. With Lifeguard, one may last several periods.
    pub fn probes(&self) -> u64 {
        self.probes
    }

    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let is_extended = self.extensions != SwimExtensions::default();
        let packet = if is_extended { Packet::read(frame)? } else { Message::read(frame)?.into() };
        let from = gossip::message::Message::sender(&frame.head);
        self.check(from, packet, frame).map_err(|what| Malformed { kind: frame.head.kind, what })?;
        for (update, accuser) in message::accusations(&frame.body) {
            if packet.has_list() {
                self.merge(now, update);
            } else {
                self.apply(now, update, accuser.unwrap_or(from));
            }
        }
        if packet.has_list() && !std::mem::replace(&mut self.has_joined, true) {
            self.admitted.push(self.config.id);
        }
        match packet {
            _ if self.has_left => {}
            Packet::Probe(message) => self.on_message(now, from, message, out),
            Packet::Nack { probe } => self.on_nack(probe),
            Packet::Sync => self.send(Packet::SyncAnswer, from, out),
            Packet::Gossip | Packet::SyncAnswer => {}
        }
        Ok(())
    }

    fn check(&self, from: NodeId, packet: Packet, frame: &Frame) -> Result<(), &'static str> {
        let SwimConfig { id, nodes, group, .. } = self.config;
        reject(frame.head.group != group, "the frame belongs to another group")?;
        reject(gossip::message::Message::recipient(&frame.head) != id, "the frame is addressed to another node")?;
        reject(from == id || from.0 >= nodes, "the sender is not a peer")?;
        if let Packet::Probe(message) = packet {
            reject(message.member().0 >= nodes, "the probed node is not a member")?;
            reject(
                message.member() == id && !matches!(message, Message::Ack { .. }),
                "the probed node is the receiver itself",
            )?;
        }
        message::accusations(&frame.body).try_for_each(|(Update { member, incarnation, .. }, accuser)| {
            reject(member.max(accuser.unwrap_or(member)).0 >= nodes, "an update names a node that is not a member")?;
            reject(
                member == id && incarnation > self.members.entry(id).incarnation,
                "an update has a higher incarnation number of this node than its own",
            )
        })
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        // Gossip keeps step with the periods, as in memberlist. The findings of a period's end wait for the next tick.
        if self.has_joined {
            self.disseminate(now, out);
        }
        while let Some(suspicion) = self.suspicions.pop_due(now) {
            if self.members.entry(suspicion.member) == suspicion {
                self.apply(now, Update { status: Status::Dead, ..suspicion }, self.config.id);
            }
        }
        self.advance_probes(now, out);
    }

    /// Takes an update into the list, and passes it on, if it overrides the member's entry (section 4.2). A suspicion that
    /// the node has already may have a new `accuser`.
    fn apply(&mut self, now: Nanos, mut update: Update, accuser: NodeId) {
        let SwimConfig { id, mutant, .. } = self.config;
        let known = self.members.known(update.member);
        if known == Some(update) && self.suspicions.confirm(now, update, accuser) {
            return self.members.set(update);
        }
        if known.is_some_and(|known| !self.overrides(update, known)) {
            return;
        }
        // Only the member itself raises its incarnation, to refute an accusation.
        if update.member == id && (update.status == Status::Suspect || self.extensions.rejoin) {
            update.status = Status::Alive;
            update.incarnation = (update.incarnation + u32::from(!mutant.is(Mutant::SW1))).min(MAX_INCARNATION);
            self.doubt_own_health(1);
        }
        self.suspicions.end(update.member);
        match update.status {
            Status::Suspect => self.suspicions.begin(now, update, accuser),
            Status::Dead if self.extensions.rejoin => _ = self.died_at.entry(update.member).or_insert(now),
            Status::Dead => self.has_left |= update.member == id,
            Status::Alive => {}
        }
        if update.status != Status::Dead && known.is_none_or(|known| known.status == Status::Dead) {
            self.died_at.remove(&update.member);
            self.admitted.push(update.member);
        }
        self.members.set(update);
        self.events.push(Event::Changed(update));
    }

    /// Returns whether `update` replaces `known`. Where members rejoin, a death ends only its own incarnation, and only the
    /// member's refutation brings it back.
    fn overrides(&self, update: Update, known: Update) -> bool {
        match (known.status, update.status) {
            (Status::Dead, Status::Alive) if self.config.mutant.is(Mutant::SW2) => true,
            (Status::Dead, Status::Suspect) => false,
            _ if self.extensions.rejoin => (update.incarnation, update.status) > (known.incarnation, known.status),
            _ => update.overrides(known),
        }
    }

    fn send(&mut self, packet: Packet, to: NodeId, out: &mut Outbox) {
        let SwimConfig { id, group, piggyback, transmissions, .. } = self.config;
        let body = if packet.has_list() {
            message::body(&self.list())
        } else {
            let mut updates = self.members.piggyback(piggyback, transmissions);
            if self.extensions.lifeguard && matches!(packet, Packet::Probe(Message::Ping { .. })) {
                let entry = self.members.entry(to);
                updates.extend((entry.status == Status::Suspect && !updates.contains(&entry)).then_some(entry));
            }
            let accusers = |update: Update| (update, self.suspicions.last_accuser(update.member));
            message::body_with_accusers(updates.into_iter().map(accusers))
        };
        out.transmit(Recipients::One(to), Head { group, ..packet.head(id, to) }, body);
    }
}
