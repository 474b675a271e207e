//! Messages of SWIM, and the updates that travel in their bodies.

use crate::gossip::message::{self as gossip, list, words};
use crate::wire::{Frame, Head, Malformed, NodeId, Payload, reject, within_reach};

/// A message, read from a frame (section 3.1). Pings and acks name their origin, so a relay keeps no state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// Asks for an ack.
    Ping {
        /// Number of the origin's period.
        probe: u64,
        /// The node that probes: the sender, unless the ping is indirect.
        origin: NodeId,
    },
    /// Asks the recipient to ping a member, and to pass its ack on.
    PingReq {
        /// Number of the sender's period.
        probe: u64,
        /// The member to ping.
        target: NodeId,
    },
    /// Answers a ping.
    Ack {
        /// The ping's number.
        probe: u64,
        /// The ping's origin.
        origin: NodeId,
    },
}

/// A message of the paper, or of an [extension](super::SwimExtensions).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Packet {
    Probe(Message),
    /// Tells the origin of an indirect ping that its request has arrived, but no ack.
    Nack {
        probe: u64,
    },
    /// Carries only updates.
    Gossip,
    /// Carries the sender's whole list, and asks for the recipient's.
    Sync,
    SyncAnswer,
}

const PING: u8 = 0x20;
const PING_REQ: u8 = 0x21;
const ACK: u8 = 0x22;
const NACK: u8 = 0x23;
const GOSSIP: u8 = 0x24;
const SYNC: u8 = 0x25;
const SYNC_ANSWER: u8 = 0x26;

impl Message {
    /// Reads a frame, and checks all that can be checked without knowing the receiver.
    ///
    /// # Errors
    /// If no correct node without extensions, in any state, sends such a frame.
    pub fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, |&message, frame| Packet::Probe(message).check(frame), NOT_SWIM)
    }

    /// Builds the head of a message from `from` to `to`. The caller fills in group and body length.
    pub fn head(self, from: NodeId, to: NodeId) -> Head {
        let (kind, probe) = match self {
            Self::Ping { probe, .. } => (PING, probe),
            Self::PingReq { probe, .. } => (PING_REQ, probe),
            Self::Ack { probe, .. } => (ACK, probe),
        };
        Head { kind, from, words: [to.0.into(), from.0.into(), probe, self.member().0.into(), 0, 0], ..Head::default() }
    }

    /// The origin or the target.
    pub(super) fn member(self) -> NodeId {
        match self {
            Self::Ping { origin, .. } | Self::Ack { origin, .. } => origin,
            Self::PingReq { target, .. } => target,
        }
    }

    fn of_words(head: &Head) -> Option<Self> {
        let [_, _, probe, member, ..] = head.words;
        let member = NodeId(member as u32);
        match head.kind {
            PING => Some(Self::Ping { probe, origin: member }),
            PING_REQ => Some(Self::PingReq { probe, target: member }),
            ACK => Some(Self::Ack { probe, origin: member }),
            _ => None,
        }
    }
}

impl Packet {
    pub(super) fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, Self::check, NOT_SWIM)
    }

    pub(super) fn head(self, from: NodeId, to: NodeId) -> Head {
        let (kind, probe) = match self {
            Self::Probe(message) => return message.head(from, to),
            Self::Nack { probe } => (NACK, probe),
            Self::Gossip => (GOSSIP, 0),
            Self::Sync => (SYNC, 0),
            Self::SyncAnswer => (SYNC_ANSWER, 0),
        };
        Head { kind, from, words: [to.0.into(), from.0.into(), probe, 0, 0, 0], ..Head::default() }
    }

    pub(super) fn has_list(self) -> bool {
        matches!(self, Self::Sync | Self::SyncAnswer)
    }

    fn of_words(head: &Head) -> Option<Self> {
        match head.kind {
            NACK => Some(Self::Nack { probe: head.words[2] }),
            GOSSIP => Some(Self::Gossip),
            SYNC => Some(Self::Sync),
            SYNC_ANSWER => Some(Self::SyncAnswer),
            _ => Message::of_words(head).map(Self::Probe),
        }
    }

    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let head = &frame.head;
        within_reach(&head.words)?;
        let said = self.head(gossip::Message::sender(head), gossip::Message::recipient(head));
        reject(said.words != head.words, "unused words of the header are set")?;
        frame.check(0, true)?;
        reject(!frame.body.len().is_multiple_of(8), "the body ends within an update")?;
        let read = accusations(&frame.body).map(|(_, accuser)| 1 + usize::from(accuser.is_some()));
        reject(8 * read.sum::<usize>() != frame.body.len(), "an update has an unknown status")
    }
}

impl From<Message> for Packet {
    fn from(message: Message) -> Self {
        Self::Probe(message)
    }
}

const NOT_SWIM: &str = "not a message of SWIM";

/// Status of a member in a node's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// Not suspected.
    Alive,
    /// Silent in some node's probe. It is still pinged like any other.
    Suspect,
    /// Removed from the group: Confirm in the paper.
    Dead,
}

/// An entry of a member list; eight bytes on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Update {
    /// The member that the entry describes.
    pub member: NodeId,
    /// The member's status.
    pub status: Status,
    /// Number of suspicions that the member had refuted; below 2^30.
    pub incarnation: u32,
}

pub(super) const MAX_INCARNATION: u32 = (1 << 30) - 1;

impl Update {
    /// Returns whether this replaces `known` (section 4.2). Death overrides everything, and a later incarnation
    /// overrides an earlier one. Within one incarnation, suspected overrides alive.
    pub fn overrides(self, known: Self) -> bool {
        match (self.status, known.status) {
            (_, Status::Dead) => false,
            (Status::Dead, _) => true,
            _ => (self.incarnation, self.status) > (known.incarnation, known.status),
        }
    }

    fn word(self) -> u64 {
        u64::from(self.member.0) << 32 | u64::from(self.incarnation << 2) | self.status as u64
    }

    fn of_word(word: u64) -> Option<Self> {
        let status = *[Status::Alive, Status::Suspect, Status::Dead].get(word as usize & 3)?;
        Some(Self { member: NodeId((word >> 32) as u32), status, incarnation: word as u32 >> 2 })
    }
}

/// Encodes the body of a message.
pub fn body(updates: &[Update]) -> Payload {
    list(updates.iter().map(|update| update.word()))
}

/// Returns the updates in the body of a message that was read.
pub fn updates(body: &Payload) -> impl Iterator<Item = Update> {
    words(body).filter_map(Update::of_word)
}

/// Encodes updates, each with its accuser if it has one. That takes another word.
pub(super) fn body_with_accusers(updates: impl Iterator<Item = (Update, Option<NodeId>)>) -> Payload {
    let word = |accuser: NodeId| u64::from(accuser.0) << 32 | u64::from(ACCUSER);
    list(updates.flat_map(|(update, accuser)| std::iter::once(update.word()).chain(accuser.map(word))))
}

/// Returns the updates in a body with their accusers, up to the first word that is neither.
pub(super) fn accusations(body: &Payload) -> impl Iterator<Item = (Update, Option<NodeId>)> {
    let mut words = words(body).peekable();
    std::iter::from_fn(move || {
        let update = Update::of_word(words.next()?)?;
        let accuser = words.next_if(|&word| update.status == Status::Suspect && word as u32 == ACCUSER);
        Some((update, accuser.map(|word| NodeId((word >> 32) as u32))))
    })
}

/// Lower half of a word that names the accuser of the suspicion before it. No status has this number.
const ACCUSER: u32 = 3;
