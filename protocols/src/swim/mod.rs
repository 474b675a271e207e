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
//! All nodes are members from the start. Death is final: a node that hears of its own leaves the group.
//!
//! A node is driven like one that [gossips](crate::gossip), and its frames name sender and recipient in the same way.
//!
//! ```
//! use quorumbench_protocols::swim::{Status, Swim, SwimConfig};
//! use quorumbench_protocols::{Input, NodeId, Outbox};
//!
//! // Nobody answers this node: it pings, finds no third node to ask, and suspects the other at the end of the period.
//! let mut node = Swim::new(SwimConfig::new(NodeId(0), 2), 1);
//! for _ in 0..3 {
//!     node.step(node.deadline(), Input::Timeout, &mut Outbox::default())?;
//! }
//! assert_eq!(node.status(NodeId(1)), Status::Suspect);
//! # Ok::<(), quorumbench_protocols::Malformed>(())
//! ```

mod members;
pub mod message;
mod round_robin;

use std::collections::VecDeque;

use self::members::Members;
use self::message::{MAX_INCARNATION, Message};
use self::round_robin::RoundRobin;
use crate::gossip::{self, other};
use crate::io::{Input, Outbox};
use crate::mutant::{Mutant, Switch};
use crate::prng::Prng;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Recipients, reject};

pub use self::message::{Status, Update};

// Former name.
#[doc(hidden)]
pub use self::SwimConfig as Config;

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
    /// A period ended without an ack of this member, direct or indirect.
    ProbeFailed(NodeId),
    /// The node's list has a new entry for a member.
    Changed(Update),
}

/// A node that detects failures. Its memory grows with the members that were ever suspected, not with the group.
#[derive(Clone, Debug)]
pub struct Swim {
    config: SwimConfig,
    prng: Prng,
    members: Members,
    order: RoundRobin,
    /// Periods begun. The count also numbers the probe of the current one.
    periods: u64,
    next_period: Nanos,
    /// The member whose ack is still missing in this period.
    target: Option<NodeId>,
    /// Time of the requests for indirect pings; never once they are sent or needless.
    indirect_at: Nanos,
    /// Suspicions with their timeouts, the earliest first. Refuted ones are dropped when they are due.
    suspicions: VecDeque<(Nanos, Update)>,
    has_left: bool,
    events: Vec<Event>,
}

impl Swim {
    /// Creates a node that holds all members to be alive. `seed` is its only source of randomness.
    ///
    /// # Panics
    /// If `config` has fewer than two nodes, or not this one, or a timeout that is not within a period.
    pub fn new(config: SwimConfig, seed: u64) -> Self {
        assert!(
            config.nodes > 1 && config.id.0 < config.nodes,
            "SWIM needs at least two nodes, and an id below their number"
        );
        assert!(config.ack_timeout < config.period, "`ack_timeout` must be shorter than `period`");
        let mut prng = Prng::new(seed);
        Self {
            order: RoundRobin::new(config.nodes, prng.next_u64()),
            prng,
            members: Members::default(),
            periods: 0,
            next_period: config.first_period,
            target: None,
            indirect_at: Nanos::NEVER,
            suspicions: VecDeque::new(),
            has_left: false,
            events: Vec::new(),
            config,
        }
    }

    /// Takes one input: a frame or a timeout. Others are ignored, and so is everything once the node has left.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends; the state stays unchanged.
    pub fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        self.events.clear();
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

    /// Time at which [`Input::Timeout`] is due. From the first period on, no frame makes it earlier.
    pub fn deadline(&self) -> Nanos {
        let suspicion = self.suspicions.front().map_or(Nanos::NEVER, |&(at, _)| at);
        if self.has_left { Nanos::NEVER } else { self.next_period.min(self.indirect_at).min(suspicion) }
    }

    /// Returns a member's status in this node's list.
    pub fn status(&self, member: NodeId) -> Status {
        self.members.entry(member).status
    }

    /// Periods that the node has begun.
    pub fn periods(&self) -> u64 {
        self.periods
    }

    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let message = Message::read(frame)?;
        let from = gossip::message::Message::sender(&frame.head);
        self.check(from, message, frame).map_err(|what| Malformed { kind: frame.head.kind, what })?;
        message::updates(&frame.body).for_each(|update| self.apply(now, update));
        match message {
            _ if self.has_left => {}
            Message::Ping { probe, origin } => self.send(Message::Ack { probe, origin }, from, out),
            Message::PingReq { probe, target } => self.send(Message::Ping { probe, origin: from }, target, out),
            Message::Ack { origin, .. } if origin != self.config.id => self.send(message, origin, out),
            Message::Ack { probe, .. } if probe == self.periods => self.end_probe(),
            Message::Ack { .. } => {}
        }
        Ok(())
    }

    fn check(&self, from: NodeId, message: Message, frame: &Frame) -> Result<(), &'static str> {
        let SwimConfig { id, nodes, group, .. } = self.config;
        reject(frame.head.group != group, "the frame belongs to another group")?;
        reject(gossip::message::Message::recipient(&frame.head) != id, "the frame is addressed to another node")?;
        reject(from == id || from.0 >= nodes, "the sender is not a peer")?;
        reject(message.member().0 >= nodes, "the probed node is not a member")?;
        reject(
            message.member() == id && !matches!(message, Message::Ack { .. }),
            "the probed node is the receiver itself",
        )?;
        message::updates(&frame.body).try_for_each(|Update { member, incarnation, .. }| {
            reject(member.0 >= nodes, "an update names a node that is not a member")?;
            reject(
                member == id && incarnation > self.members.entry(id).incarnation,
                "an update has a higher incarnation number of this node than its own",
            )
        })
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        while let Some(&(at, suspicion)) = self.suspicions.front()
            && at <= now
        {
            self.suspicions.pop_front();
            if self.members.entry(suspicion.member) == suspicion {
                self.apply(now, Update { status: Status::Dead, ..suspicion });
            }
        }
        if now >= self.next_period {
            self.end_period(now);
            self.begin_period(now, out);
        } else if now >= self.indirect_at {
            self.request_pings(out);
        }
    }

    /// Suspects the target unless it has answered (section 4.2).
    fn end_period(&mut self, now: Nanos) {
        let Some(target) = self.target else { return };
        self.end_probe();
        self.events.push(Event::ProbeFailed(target));
        let status = if self.config.suspicion == 0 { Status::Dead } else { Status::Suspect };
        self.apply(now, Update { status, ..self.members.entry(target) });
    }

    fn end_probe(&mut self) {
        self.target = None;
        self.indirect_at = Nanos::NEVER;
    }

    /// Pings the next member that is not dead (sections 3.1 and 4.3).
    fn begin_period(&mut self, now: Nanos, out: &mut Outbox) {
        let SwimConfig { id, nodes, period, ack_timeout, targets, .. } = self.config;
        // A node that has overslept gives its target a whole period, and makes up for none that it missed.
        let has_overslept = now.saturating_since(self.next_period) > period / 2;
        self.next_period = if has_overslept { now } else { self.next_period }.later(period);
        self.periods += 1;
        while self.target.is_none() && self.others() > 0 {
            let target = NodeId(match targets {
                Targets::RoundRobin => self.order.next(),
                Targets::Random => other(id.0, nodes, &mut self.prng),
            });
            if target != id && self.status(target) != Status::Dead {
                self.target = Some(target);
                self.indirect_at = now.later(ack_timeout);
                self.send(Message::Ping { probe: self.periods, origin: id }, target, out);
            }
        }
    }

    /// Asks random members to ping the target (section 3.1).
    fn request_pings(&mut self, out: &mut Outbox) {
        self.indirect_at = Nanos::NEVER;
        let Some(target) = self.target.filter(|&target| self.status(target) != Status::Dead) else { return };
        let mut asked = Vec::new();
        while asked.len() < self.config.indirect.min(self.others() - 1) {
            let relay = NodeId(other(self.config.id.0, self.config.nodes, &mut self.prng));
            if relay != target && self.status(relay) != Status::Dead && !asked.contains(&relay) {
                asked.push(relay);
                self.send(Message::PingReq { probe: self.periods, target }, relay, out);
            }
        }
    }

    /// Number of other members that are not dead.
    fn others(&self) -> usize {
        self.config.nodes as usize - 1 - self.members.dead()
    }

    /// Takes an update into the list, and passes it on, if it overrides the member's entry (section 4.2).
    fn apply(&mut self, now: Nanos, mut update: Update) {
        let SwimConfig { id, suspicion, period, mutant, .. } = self.config;
        let known = self.members.entry(update.member);
        let revives = mutant.is(Mutant::SW2) && (known.status, update.status) == (Status::Dead, Status::Alive);
        if !update.overrides(known) && !revives {
            return;
        }
        match update.status {
            // Only the member itself raises its incarnation, to refute a suspicion.
            Status::Suspect if update.member == id => {
                update.status = Status::Alive;
                update.incarnation = (update.incarnation + u32::from(!mutant.is(Mutant::SW1))).min(MAX_INCARNATION);
            }
            Status::Suspect => self.suspicions.push_back((now.later(suspicion.saturating_mul(period)), update)),
            Status::Dead => self.has_left |= update.member == id,
            Status::Alive => {}
        }
        self.members.set(update);
        self.events.push(Event::Changed(update));
    }

    fn send(&mut self, message: Message, to: NodeId, out: &mut Outbox) {
        let SwimConfig { id, group, piggyback, transmissions, .. } = self.config;
        let body = message::body(&self.members.piggyback(piggyback, transmissions));
        out.transmit(Recipients::One(to), Head { group, ..message.head(id, to) }, body);
    }
}
