//! Configuration of a node that gossips.

use std::sync::Arc;

use super::median::Stages;
use super::places::Places;
use crate::wire::{Nanos, NodeId};

/// A node's id, and the rules, which are the same for all nodes of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct GossipConfig {
    /// This node.
    pub id: NodeId,
    /// Nodes in the cluster, with ids from 0.
    pub nodes: u32,
    /// Group in the head of each frame, so that several clusters can share connections.
    pub group: u16,
    /// Algorithm that spreads rumors.
    pub style: Style,
    /// Direction in which updates go in a contact.
    pub exchange: Exchange,
    /// Different partners chosen in a cycle; fewer if there are not as many.
    pub fanout: usize,
    /// Rule for choosing partners.
    pub partners: Partners,
    /// Contacts accepted in a cycle; `None` for all.
    pub connection_limit: Option<usize>,
    /// Further partners tried after a refusal; `None` for as many as there are.
    pub hunt_limit: Option<usize>,
    /// Moment that decides whether a node knew a rumor.
    pub judging: Judging,
    /// Moment from which a node acts on a rumor that it received.
    pub acts: Acts,
    /// Start of the first cycle. With synchronous rounds it is the same for all nodes.
    pub first_cycle: Nanos,
    /// Length of a cycle in nanoseconds; at least 1.
    pub interval: u64,
    /// Length of the first part of each cycle, in nanoseconds, in which the node has its turn at a random moment, so
    /// that no node is always first and not all talk at once. The rest of the cycle is for the answers. 0 for the
    /// cycle's very start.
    pub turns: u64,
}

impl GossipConfig {
    /// Push anti-entropy among `nodes` nodes, with cycles of a second that begin at time zero.
    pub fn new(id: NodeId, nodes: u32) -> Self {
        Self {
            id,
            nodes,
            group: 0,
            style: Style::AntiEntropy,
            exchange: Exchange::Push,
            fanout: 1,
            partners: Partners::Uniform,
            connection_limit: None,
            hunt_limit: Some(0),
            judging: Judging::Snapshot,
            acts: Acts::NextCycle,
            first_cycle: Nanos::ZERO,
            interval: 1_000_000_000,
            turns: 500_000_000,
        }
    }

    pub(super) fn mongering(&self) -> Option<&Mongering> {
        if let Style::Rumor(mongering) = &self.style { Some(mongering) } else { None }
    }
}

/// Rule by which a node chooses its partners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Partners {
    /// All nodes are equally probable.
    Uniform,
    /// Avoids the node from which it got all its rumors, if there is another.
    NotSender,
    /// Avoids nodes to which it has sent all its rumors, if there is another.
    NotSent,
    /// Avoids nodes with which it has already exchanged every rumor, if there is another.
    NotSenderNorSent,
    /// Near nodes are more probable than distant ones.
    Near(Arc<Places>),
}

/// Algorithm that spreads rumors (Demers et al. 1987; Karp et al. 2000; Leitão et al. 2007).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// The origin sends the rumor to all others, once (section 1.2).
    DirectMail,
    /// Each node compares what it knows with its partners, in every cycle, for ever (section 1.3).
    AntiEntropy,
    /// Each node that knows the rumor spreads it, until it loses interest (section 1.4).
    Rumor(Mongering),
    /// Nodes call each other and exchange rumors both ways, until the states of their contacts show that a rumor is
    /// old.
    MedianCounter(Stages),
    /// A spanning tree among peers carries the rumor, and their other links announce it. A node that misses an
    /// announced rumor asks for it over such a link. Peers are those of [`set_peers`](super::Gossip::set_peers).
    Plumtree {
        /// Cycles between an announcement and the request for the missing rumor.
        graft_timeout: u64,
    },
}

crate::names! {
    /// Direction of updates in a contact.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Exchange {
        Push = "push": "from the node that chose its partner",
        Pull = "pull": "to the node that chose its partner",
        PushPull = "push-pull": "both ways",
    }
}

impl Exchange {
    /// Returns whether updates go to the partner.
    pub const fn pushes(self) -> bool {
        !matches!(self, Self::Pull)
    }

    /// Returns whether updates come from the partner.
    pub const fn pulls(self) -> bool {
        !matches!(self, Self::Push)
    }
}

/// Anti-entropy that backs rumors up (section 1.5). It repairs both ways, with one partner, whatever the rules of the rumors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backup {
    /// Cycles from one of a node's comparisons to its next; at least 1.
    pub every: u64,
    /// Makes a repaired update a hot rumor at the node that lacked it.
    pub redistributes: bool,
}

/// Rules by which a node loses interest in a rumor (section 1.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mongering {
    /// Events that reduce the interest.
    pub interest: Interest,
    /// Effect of these events: a counter, or a coin.
    pub stop: Stop,
    /// Events until interest is lost; with a coin, each event ends it with probability 1/k. At least 1.
    pub k: u64,
    /// Resets the counter to zero after a useful contact.
    pub reset: bool,
    /// With feedback, how pulls by nodes that knew the rumor are counted.
    pub pulls: Pulls,
    /// With blind interest, when the coin is tossed.
    pub toss: Toss,
    /// Minimization, for push-pull: if both partners spread the rumor, only the one with the smaller counter counts the
    /// contact as useless, or both if the counters are equal.
    pub minimize: bool,
}

impl Mongering {
    /// Returns whether a node tosses its coin even before it has sent the rumor once.
    pub(super) const fn tosses_first(&self) -> bool {
        matches!((self.interest, self.stop, self.toss), (Interest::Blind, Stop::Coin, Toss::Before))
    }
}

crate::names! {
    /// Events that make a node lose interest in a rumor.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Interest {
        Feedback = "feedback": "contacts who knew it already",
        Blind = "blind": "time alone, whatever the contacts knew",
    }
}

crate::names! {
    /// Moment from which a node acts on an update that it received.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Acts {
        NextCycle = "next-cycle": "from the next cycle",
        SameCycle = "same-cycle": "at once: it responds, and takes its turn if that is still to come",
    }
}

crate::names! {
    /// Way in which such events end a node's interest.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Stop {
        Counter = "counter": "after k of them",
        Coin = "coin": "with probability 1/k after each",
    }
}

crate::names! {
    /// Counting of useless pulls: nodes that pulled a rumor from one node in one cycle, and already knew it.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Pulls {
        Together = "together": "once per cycle, unless some contact in it was useful",
        Each = "each": "each useless pull counts, as each useless push does",
    }
}

crate::names! {
    /// Moment at which a node with blind interest tosses its coin.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Toss {
        After = "after": "after each cycle in which it sent",
        Before = "before": "before each cycle: if it loses, it stops sending",
    }
}

crate::names! {
    /// Moment that decides whether a contact knew the update.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Judging {
        Snapshot = "snapshot": "at the start of the cycle: if two nodes tell the same node in a cycle, both \
                                were useful",
        Arrival = "arrival": "when the update arrives: if two nodes tell the same node in a cycle, only the first \
                              was useful",
    }
}
