//! The messages of basic Paxos, and their encoding in the six words of a head.

use std::fmt;

use super::ballot::Ballot;
use crate::transfer::Part;
use crate::wire::{Frame, Head, Malformed, NodeId, Slot, reject, within_reach};

/// A message of basic Paxos, read from a frame. Values and parts of snapshots stay in the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// Phase 1a: asks for a promise to accept nothing below this ballot.
    Prepare(Proposal),
    /// Phase 1b: the promise.
    Promise(Promise),
    /// Refuses a prepare or an accept, because a higher ballot was promised.
    Refuse(Refuse),
    /// Phase 2a: asks the acceptor to accept the value in the frame.
    Accept(Proposal),
    /// Phase 2b: the value was accepted, durably.
    Accepted(Proposal),
    /// A learner's progress. Sent to all after a decision, and regularly to one other node.
    Chosen(Chosen),
    /// Asks for the values of this slot and later ones.
    Ask(Slot),
    /// The value in the frame was chosen in this slot, under this ballot.
    Learn(Proposal),
    /// A part of a snapshot, for a learner that lacks trimmed slots.
    Chunk(Chunk),
    /// Answers a part of a snapshot: how much has arrived.
    Received {
        /// The snapshot's last slot.
        slot: Slot,
        /// Number of the snapshot's bytes that have arrived.
        offset: u64,
    },
}

/// A slot and a ballot in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The slot, which is an instance of the protocol.
    pub slot: Slot,
    /// The proposal number.
    pub ballot: Ballot,
}

/// A promise to accept nothing below `ballot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The slot.
    pub slot: Slot,
    /// The ballot of the prepare.
    pub ballot: Ballot,
    /// The highest ballot under which the acceptor had accepted a value in this slot; that value is in the frame.
    pub accepted: Option<Ballot>,
}

/// A refusal of the outdated `ballot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refuse {
    /// The slot.
    pub slot: Slot,
    /// The ballot of the request.
    pub ballot: Ballot,
    /// The ballot that the acceptor has promised.
    pub promised: Ballot,
}

/// A learner's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chosen {
    /// The slot up to which values are chosen.
    pub slot: Slot,
    /// The ballot under which the value of that slot was chosen; [`Ballot::ZERO`] before the first slot.
    pub ballot: Ballot,
    /// The slot up to which the sender durably knows the chosen values.
    pub durable: Slot,
}

/// A part of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The last slot in the snapshot.
    pub slot: Slot,
    /// The ballot under which that slot was chosen.
    pub ballot: Ballot,
    /// Offset of the frame's bytes in the snapshot.
    pub offset: u64,
    /// Bytes of the whole snapshot.
    pub total: u64,
}

impl Chunk {
    pub(super) fn part(&self) -> Part {
        Part { slot: self.slot, stamp: self.ballot.word(), offset: self.offset, total: self.total }
    }
}

/// The kind of a record of a promise. `words`: the slot; the ballot.
pub const PROMISED: u8 = 11;
/// The kind of a record of a snapshot. `words`: its slot; the ballot under which that was chosen. The
/// body: the state machine.
pub const SNAPSHOT: u8 = 12;

const PREPARE: u8 = 1;
const PROMISE: u8 = 2;
const REFUSE: u8 = 3;
const ACCEPT: u8 = 4;
const ACCEPTED: u8 = 5;
const CHOSEN: u8 = 6;
const ASK: u8 = 7;
const LEARN: u8 = 8;
const CHUNK: u8 = 9;
const RECEIVED: u8 = 10;

impl Message {
    /// Reads a frame, and checks everything that does not depend on the receiver's state.
    ///
    /// # Errors
    /// If no correct node in any state sends such a frame.
    pub fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, Self::check, "not a message of Paxos")
    }

    fn of_words(head: &Head) -> Option<Self> {
        let [first, second, third, fourth, ..] = head.words;
        let slot = Slot(first);
        let proposal = || Some(Proposal { slot, ballot: Ballot::read(second)? });
        Some(match head.kind {
            PREPARE => Self::Prepare(proposal()?),
            PROMISE => {
                let accepted = Ballot::read(third)?;
                let accepted = (accepted > Ballot::ZERO).then_some(accepted);
                Self::Promise(Promise { slot, ballot: Ballot::read(second)?, accepted })
            }
            REFUSE => Self::Refuse(Refuse { slot, ballot: Ballot::read(second)?, promised: Ballot::read(third)? }),
            ACCEPT => Self::Accept(proposal()?),
            ACCEPTED => Self::Accepted(proposal()?),
            CHOSEN => Self::Chosen(Chosen { slot, ballot: Ballot::read(second)?, durable: Slot(third) }),
            ASK => Self::Ask(slot),
            LEARN => Self::Learn(proposal()?),
            CHUNK => Self::Chunk(Chunk { slot, ballot: Ballot::read(second)?, offset: third, total: fourth }),
            RECEIVED => Self::Received { slot, offset: second },
            _ => return None,
        })
    }

    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let head = &frame.head;
        within_reach(&head.words)?;
        reject(self.head().words != head.words, "unused words of the header are set")?;
        let adopted = matches!(self, Self::Promise(Promise { accepted: Some(_), .. }));
        frame.check(0, adopted || matches!(self, Self::Accept(_) | Self::Learn(_) | Self::Chunk(_)))?;
        if let Self::Chosen(Chosen { slot, ballot, durable }) = *self {
            reject((slot == Slot::ZERO) != (ballot == Ballot::ZERO), "slot and ballot must both be zero, or neither")?;
            return reject(durable > slot, "the durable slot is beyond the chosen one");
        }
        reject(head.words[0] == 0, "the slot is zero")?;
        match *self {
            Self::Prepare(Proposal { ballot, .. }) | Self::Accept(Proposal { ballot, .. }) => reject(
                ballot == Ballot::ZERO || ballot.node != head.from,
                "the ballot is zero, or does not belong to the sender",
            ),
            Self::Promise(Promise { ballot, accepted, .. }) => {
                reject(ballot == Ballot::ZERO, "the ballot is zero")?;
                reject(accepted >= Some(ballot), "the accepted ballot is not below the promised one")
            }
            Self::Refuse(Refuse { ballot, promised, .. }) => {
                reject(ballot == Ballot::ZERO, "the ballot is zero")?;
                reject(promised <= ballot, "the promised ballot is not above the refused one")
            }
            Self::Accepted(Proposal { ballot, .. }) | Self::Learn(Proposal { ballot, .. }) => {
                reject(ballot == Ballot::ZERO, "the ballot is zero")
            }
            Self::Chunk(chunk) => chunk.part().check(head.body_len.into()),
            Self::Chosen(_) | Self::Ask(_) | Self::Received { .. } => Ok(()),
        }
    }

    /// Encodes the message. The caller fills in the group, the sender and the body's length.
    pub fn head(&self) -> Head {
        let of = |Proposal { slot, ballot }: Proposal| [slot.0, ballot.word(), 0, 0, 0, 0];
        let (kind, words) = match *self {
            Self::Prepare(proposal) => (PREPARE, of(proposal)),
            Self::Promise(p) => {
                let accepted = p.accepted.unwrap_or(Ballot::ZERO);
                (PROMISE, [p.slot.0, p.ballot.word(), accepted.word(), 0, 0, 0])
            }
            Self::Refuse(r) => (REFUSE, [r.slot.0, r.ballot.word(), r.promised.word(), 0, 0, 0]),
            Self::Accept(proposal) => (ACCEPT, of(proposal)),
            Self::Accepted(proposal) => (ACCEPTED, of(proposal)),
            Self::Chosen(c) => (CHOSEN, [c.slot.0, c.ballot.word(), c.durable.0, 0, 0, 0]),
            Self::Ask(slot) => (ASK, [slot.0, 0, 0, 0, 0, 0]),
            Self::Learn(proposal) => (LEARN, of(proposal)),
            Self::Chunk(c) => (CHUNK, [c.slot.0, c.ballot.word(), c.offset, c.total, 0, 0]),
            Self::Received { slot, offset } => (RECEIVED, [slot.0, offset, 0, 0, 0, 0]),
        };
        Head { kind, words, ..Head::default() }
    }

    /// The node whose ballot this answers, if it is an answer.
    pub fn answers(&self) -> Option<NodeId> {
        match *self {
            Self::Promise(Promise { ballot, .. })
            | Self::Refuse(Refuse { ballot, .. })
            | Self::Accepted(Proposal { ballot, .. }) => Some(ballot.node),
            _ => None,
        }
    }
}

/// Writes `3@2.n1` for slot 3 and ballot 2 of n1.
impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.slot, self.ballot)
    }
}

/// Writes the message in one line, for traces and scripts.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Prepare(proposal) => write!(f, "Prepare {proposal}"),
            Self::Promise(Promise { slot, ballot, accepted: None }) => write!(f, "Promise {slot}@{ballot}"),
            Self::Promise(Promise { slot, ballot, accepted: Some(accepted) }) => {
                write!(f, "Promise {slot}@{ballot} accepted={accepted}")
            }
            Self::Refuse(Refuse { slot, ballot, promised }) => write!(f, "Refuse {slot}@{ballot} promised={promised}"),
            Self::Accept(proposal) => write!(f, "Accept {proposal}"),
            Self::Accepted(proposal) => write!(f, "Accepted {proposal}"),
            Self::Chosen(Chosen { slot, durable, .. }) if slot == Slot::ZERO => {
                write!(f, "Chosen {slot} durable={durable}")
            }
            Self::Chosen(Chosen { slot, ballot, durable }) => write!(f, "Chosen {slot}@{ballot} durable={durable}"),
            Self::Ask(slot) => write!(f, "Ask {slot}"),
            Self::Learn(proposal) => write!(f, "Learn {proposal}"),
            Self::Chunk(Chunk { slot, ballot, offset, total }) => {
                write!(f, "Chunk snapshot={slot}@{ballot} offset={offset} total={total}")
            }
            Self::Received { slot, offset } => write!(f, "Received snapshot={slot} offset={offset}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Payload;

    fn read(head: Head) -> Result<Message, Malformed> {
        Message::read(&Frame { head, body: Payload::EMPTY })
    }

    #[test]
    fn messages_round_trip() {
        let (slot, ballot) = (Slot(5), Ballot { round: 3, node: NodeId(1) });
        let lower = Ballot { round: 2, node: NodeId(4) };
        let proposal = Proposal { slot, ballot };
        for message in [
            Message::Prepare(proposal),
            Message::Promise(Promise { slot, ballot, accepted: None }),
            Message::Promise(Promise { slot, ballot, accepted: Some(lower) }),
            Message::Refuse(Refuse { slot, ballot: lower, promised: ballot }),
            Message::Accept(proposal),
            Message::Accepted(proposal),
            Message::Chosen(Chosen { slot, ballot, durable: Slot(4) }),
            Message::Chosen(Chosen { slot: Slot::ZERO, ballot: Ballot::ZERO, durable: Slot::ZERO }),
            Message::Ask(slot),
            Message::Learn(proposal),
            Message::Received { slot, offset: 0 },
        ] {
            assert_eq!(read(Head { from: NodeId(1), ..message.head() }), Ok(message));
        }
    }

    #[test]
    fn a_record_is_not_a_message() {
        for kind in [PROMISED, SNAPSHOT] {
            assert!(read(Head { kind, words: [1, 1 << 8, 0, 0, 0, 0], ..Head::default() }).is_err());
        }
    }

    #[test]
    fn no_number_overflows_and_none_is_without_meaning() {
        for at in 0..6 {
            let mut head = Message::Ask(Slot(1)).head();
            head.words[at] = 1 << 62;
            assert_eq!(read(head).unwrap_err().what, "a number is out of range");
            head.words[at] = 7;
            assert_eq!(read(head).is_ok(), at == 0);
        }
    }
}
