//! Raft's messages, and their encoding in the six words of a head.

use super::membership::RaftMembers;
use crate::burst::Steps;
use crate::io::DeliveryKind;
use crate::transfer::Part;
use crate::wire::{Frame, Head, Malformed, Slot, reject, within_reach};

mod text;

/// A Raft message, read from a frame. The batch of an [`Append`] stays in the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// `AppendEntries` with one entry: a slot, which holds a batch.
    Append(Append),
    /// `AppendEntries` without entries: a heartbeat that also asks whether the logs match.
    Probe(Probe),
    /// A follower's answer if the logs match: up to which slot they do.
    Accept(Accept),
    /// A follower's answer if its log does not match at the slot in question.
    Reject(Reject),
    /// `InstallSnapshot`: a part of a snapshot, whose bytes are in the frame.
    Chunk(Chunk),
    /// A follower's answer to a part: how much of the snapshot has arrived.
    Received(Received),
    /// Asks whether the recipient would vote for the sender, without raising any term.
    PreVote(Candidacy),
    /// Asks for a vote.
    Vote(Candidacy),
    /// Grants a pre-vote: the sender would vote for the recipient.
    PreGrant {
        /// The term that the candidate proposed.
        term: u64,
    },
    /// Grants a vote.
    Grant {
        /// The term of the vote.
        term: u64,
    },
    /// Tells the recipient to campaign at once, because the leader hands over to it.
    TimeoutNow {
        /// The term of the leader that resigns.
        term: u64,
    },
    /// Answers a request from an older term.
    Stale {
        /// The sender's term.
        term: u64,
    },
    /// Asks the leader for a read index, for reads at a follower.
    ReadIndex {
        /// The leader's term.
        term: u64,
        /// The follower's number for this request.
        ticket: u64,
        /// Set if the leader may answer under its lease.
        lease: bool,
    },
    /// Answers with a read index.
    ReadAt {
        /// The leader's term.
        term: u64,
        /// The number of the request.
        ticket: u64,
        /// The committed slot that the reads must see.
        slot: Slot,
    },
}

/// A slot sent by the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Append {
    /// The leader's term.
    pub term: u64,
    /// The slot to write.
    pub slot: Slot,
    /// The term in which the slot was first written.
    pub entry_term: u64,
    /// The term of the slot before it.
    pub prev_term: u64,
    /// The leader's commit.
    pub commit: Slot,
    /// The slot up to which every voter holds the log, durable and committed.
    pub trim: Slot,
    /// The type of the slot's content.
    pub kind: DeliveryKind,
}

/// A heartbeat, which asks whether the follower's log reaches `prev` and matches there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The leader's term.
    pub term: u64,
    /// The last slot sent to this follower.
    pub prev: Slot,
    /// The term of that slot.
    pub prev_term: u64,
    /// The leader's commit.
    pub commit: Slot,
    /// The slot up to which every voter holds the log, durable and committed.
    pub trim: Slot,
    /// The leader's count of rounds of probes, by which answers refer to their probe. Round 0 only tells of a commit.
    pub round: u64,
}

/// A follower's acknowledgement, at most one in a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accept {
    /// The leader's term.
    pub term: u64,
    /// The last slot that matches the leader's log and is durable.
    pub durable: Slot,
    /// The last slot that matches the leader's log.
    pub received: Slot,
    /// The latest round of probes that matched.
    pub round: u64,
}

/// A refusal: the logs do not match at `prev`, but may at `hint`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reject {
    /// The leader's term.
    pub term: u64,
    /// The slot that did not match.
    pub prev: Slot,
    /// The follower's last slot that may match.
    pub hint: Slot,
    /// The term of `hint` in the follower's log.
    pub hint_term: u64,
    /// The first slot of that term in the follower's log.
    pub hint_first: Slot,
    /// The round of the probe, or 0 for an append.
    pub round: u64,
}

/// A part of the leader's snapshot, for a follower that lacks slots which the leader has trimmed (thesis, chapter 5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The leader's term.
    pub term: u64,
    /// The last slot in the snapshot.
    pub slot: Slot,
    /// The term of that slot.
    pub stamp: u64,
    /// Offset of the frame's bytes in the snapshot.
    pub offset: u64,
    /// Bytes of the whole snapshot.
    pub total: u64,
}

/// The part of a snapshot that the follower has received, without gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Received {
    /// The leader's term.
    pub term: u64,
    /// The snapshot's last slot.
    pub slot: Slot,
    /// Number of the snapshot's bytes that have arrived.
    pub offset: u64,
}

/// A candidate's claim to the leadership: the end of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidacy {
    /// The term that the candidate wants to lead.
    pub term: u64,
    /// The last slot of the candidate's log.
    pub last: Slot,
    /// The term of that slot.
    pub last_term: u64,
    /// Set if the leader itself asked for this election, so that nobody needs to protect it.
    pub transfer: bool,
}

/// The kind of a record of term and vote. `words`: the term; the node voted for, or [`NO_VOTE`].
pub const HARD_STATE: u8 = 11;
/// The kind of a record of a snapshot. `words`: its slot, that slot's term, and the current term and vote, so that the
/// records before it can be released. The body: the membership, followed by the state machine.
pub const SNAPSHOT: u8 = 12;
/// The vote in a record of term and vote if none was given in that term.
pub const NO_VOTE: u64 = u64::MAX;

pub(super) const APPEND: u8 = 1;
const PROBE: u8 = 2;
const ACCEPT: u8 = 3;
const REJECT: u8 = 4;
const PRE_VOTE: u8 = 5;
const PRE_GRANT: u8 = 6;
const VOTE: u8 = 7;
const GRANT: u8 = 8;
const TIMEOUT_NOW: u8 = 9;
const STALE: u8 = 10;
const CHUNK: u8 = 13;
const RECEIVED: u8 = 14;
const READ_INDEX: u8 = 15;
const READ_AT: u8 = 16;

/// Flag of an append whose slot is a no-op.
const NOOP: u8 = 1;
/// Flag of an append whose slot is a membership.
const CONFIG: u8 = 2;
/// Flag of a vote request that the leader asked for.
const TRANSFER: u8 = 1;
/// Flag of a request for a read index that a lease may answer.
const LEASE: u8 = 1;

impl Chunk {
    pub(super) fn part(&self) -> Part {
        Part { slot: self.slot, stamp: self.stamp, offset: self.offset, total: self.total }
    }

    /// Kept out of the hot path of appends.
    #[cold]
    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let members = || frame.body.slice(0, frame.body.len().min(RaftMembers::BYTES));
        reject(self.stamp > self.term, "an entry's term is above the leader's term")?;
        self.part().check(frame.head.body_len.into())?;
        reject(self.offset == 0 && RaftMembers::read(&members()).is_none(), "the body is not a valid membership")
    }
}

impl Append {
    /// The difference between consecutive appends of one flush: only the slot rises.
    pub(super) const STEPS: Steps = [0, 1, 0, 0, 0, 0];

    #[inline]
    pub(super) fn head(&self) -> Head {
        let words = [self.term, self.slot.0, self.entry_term, self.prev_term, self.commit.0, self.trim.0];
        Head { kind: APPEND, flags: self.flags(), words, ..Head::default() }
    }

    fn flags(&self) -> u8 {
        match self.kind {
            DeliveryKind::Noop => NOOP,
            DeliveryKind::Config => CONFIG,
            DeliveryKind::Batch | DeliveryKind::Snapshot => 0,
        }
    }
}

impl Message {
    /// Reads a frame, and checks everything that does not depend on the receiver's state.
    ///
    /// # Errors
    /// If no correct node in any state sends such a frame.
    pub fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, Self::check, "not a message of Raft")
    }

    fn of_words(head: &Head) -> Option<Self> {
        let words = head.words;
        let (term, flag, slot) = (words[0], head.flags & 1 != 0, |at: usize| Slot(words[at]));
        let candidacy = Candidacy { term, last: slot(1), last_term: words[2], transfer: flag };
        Some(match head.kind {
            APPEND => Self::Append(Append {
                term,
                slot: slot(1),
                entry_term: words[2],
                prev_term: words[3],
                commit: slot(4),
                trim: slot(5),
                kind: match head.flags {
                    0 => DeliveryKind::Batch,
                    NOOP => DeliveryKind::Noop,
                    _ => DeliveryKind::Config,
                },
            }),
            PROBE => Self::Probe(Probe {
                term,
                prev: slot(1),
                prev_term: words[2],
                commit: slot(3),
                trim: slot(4),
                round: words[5],
            }),
            ACCEPT => Self::Accept(Accept { term, durable: slot(1), received: slot(2), round: words[3] }),
            REJECT => Self::Reject(Reject {
                term,
                prev: slot(1),
                hint: slot(2),
                hint_term: words[3],
                hint_first: slot(4),
                round: words[5],
            }),
            CHUNK => Self::Chunk(Chunk { term, slot: slot(1), stamp: words[2], offset: words[3], total: words[4] }),
            RECEIVED => Self::Received(Received { term, slot: slot(1), offset: words[2] }),
            PRE_VOTE => Self::PreVote(candidacy),
            PRE_GRANT => Self::PreGrant { term },
            VOTE => Self::Vote(candidacy),
            GRANT => Self::Grant { term },
            TIMEOUT_NOW => Self::TimeoutNow { term },
            STALE => Self::Stale { term },
            READ_INDEX => Self::ReadIndex { term, ticket: words[1], lease: flag },
            READ_AT => Self::ReadAt { term, ticket: words[1], slot: slot(2) },
            _ => return None,
        })
    }

    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let head = &frame.head;
        let flags = match head.kind {
            APPEND => NOOP.max(CONFIG),
            VOTE => TRANSFER,
            READ_INDEX => LEASE,
            _ => 0,
        };
        within_reach(&head.words)?;
        reject(head.words[0] == 0, "the term is zero")?;
        frame.check(flags, matches!(head.kind, APPEND | CHUNK))?;
        match *self {
            Self::Append(append) => {
                reject(append.slot == Slot::ZERO, "the slot is zero")?;
                reject(append.entry_term == 0, "term zero is valid only for slot zero")?;
                reject(append.kind == DeliveryKind::Noop && head.body_len > 0, "a no-op has a body")?;
                reject(
                    append.kind == DeliveryKind::Config && RaftMembers::read(&frame.body).is_none(),
                    "the body is not a valid membership",
                )?;
                reject(append.entry_term > append.term, "an entry's term is above the leader's term")?;
                reject(append.prev_term > append.entry_term, "the previous term is above the entry's term")?;
                reject((append.slot == Slot(1)) != (append.prev_term == 0), "term zero is valid only for slot zero")
            }
            Self::Probe(probe) => {
                reject(probe.prev_term > probe.term, "an entry's term is above the leader's term")?;
                reject((probe.prev == Slot::ZERO) != (probe.prev_term == 0), "term zero is valid only for slot zero")
            }
            Self::Accept(accept) => {
                reject(accept.durable > accept.received, "the durable slot is beyond the received one")
            }
            Self::Reject(refusal) => {
                reject(refusal.hint >= refusal.prev, "the hint is not before the rejected slot")?;
                reject(refusal.hint_first > refusal.hint, "the hinted term starts after the hinted slot")
            }
            Self::Chunk(chunk) => chunk.check(frame),
            Self::PreVote(candidacy) | Self::Vote(candidacy) => reject(
                candidacy.last_term >= candidacy.term,
                "the candidate's last term is not below the election's term",
            ),
            _ => Ok(()),
        }
    }

    /// Encodes the message. The caller fills in the group, the sender and the body's length.
    pub fn head(&self) -> Head {
        let (kind, flags, words) = match *self {
            Self::Append(a) => return a.head(),
            Self::Probe(p) => (PROBE, 0, [p.term, p.prev.0, p.prev_term, p.commit.0, p.trim.0, p.round]),
            Self::Accept(a) => (ACCEPT, 0, [a.term, a.durable.0, a.received.0, a.round, 0, 0]),
            Self::Reject(r) => (REJECT, 0, [r.term, r.prev.0, r.hint.0, r.hint_term, r.hint_first.0, r.round]),
            Self::Chunk(c) => (CHUNK, 0, [c.term, c.slot.0, c.stamp, c.offset, c.total, 0]),
            Self::Received(r) => (RECEIVED, 0, [r.term, r.slot.0, r.offset, 0, 0, 0]),
            Self::PreVote(c) => (PRE_VOTE, 0, [c.term, c.last.0, c.last_term, 0, 0, 0]),
            Self::PreGrant { term } => (PRE_GRANT, 0, [term, 0, 0, 0, 0, 0]),
            Self::Vote(c) => (VOTE, u8::from(c.transfer) * TRANSFER, [c.term, c.last.0, c.last_term, 0, 0, 0]),
            Self::Grant { term } => (GRANT, 0, [term, 0, 0, 0, 0, 0]),
            Self::TimeoutNow { term } => (TIMEOUT_NOW, 0, [term, 0, 0, 0, 0, 0]),
            Self::Stale { term } => (STALE, 0, [term, 0, 0, 0, 0, 0]),
            Self::ReadIndex { term, ticket, lease } => {
                (READ_INDEX, u8::from(lease) * LEASE, [term, ticket, 0, 0, 0, 0])
            }
            Self::ReadAt { term, ticket, slot } => (READ_AT, 0, [term, ticket, slot.0, 0, 0, 0]),
        };
        Head { kind, flags, words, ..Head::default() }
    }

    /// The term in the message.
    pub fn term(&self) -> u64 {
        match *self {
            Self::Append(Append { term, .. })
            | Self::Probe(Probe { term, .. })
            | Self::Accept(Accept { term, .. })
            | Self::Reject(Reject { term, .. })
            | Self::Chunk(Chunk { term, .. })
            | Self::Received(Received { term, .. })
            | Self::PreVote(Candidacy { term, .. })
            | Self::Vote(Candidacy { term, .. })
            | Self::PreGrant { term }
            | Self::Grant { term }
            | Self::TimeoutNow { term }
            | Self::ReadIndex { term, .. }
            | Self::ReadAt { term, .. }
            | Self::Stale { term } => term,
        }
    }

    /// Returns whether the message is a request, which a node in a later term answers with that term.
    pub fn is_request(&self) -> bool {
        matches!(self, Self::Append(_) | Self::Probe(_) | Self::Chunk(_) | Self::PreVote(_) | Self::Vote(_))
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
        let (term, slot) = (7, Slot(5));
        let candidacy = Candidacy { term, last: slot, last_term: 6, transfer: false };
        for message in [
            Message::Append(Append {
                term,
                slot,
                entry_term: 6,
                prev_term: 4,
                commit: Slot(3),
                trim: Slot(2),
                kind: DeliveryKind::Noop,
            }),
            Message::Probe(Probe { term, prev: slot, prev_term: 6, commit: Slot(4), trim: Slot(3), round: 9 }),
            Message::Accept(Accept { term, durable: Slot(4), received: slot, round: 8 }),
            Message::Reject(Reject { term, prev: slot, hint: Slot(4), hint_term: 3, hint_first: Slot(2), round: 1 }),
            Message::Received(Received { term, slot, offset: 3 }),
            Message::PreVote(candidacy),
            Message::Vote(Candidacy { transfer: true, ..candidacy }),
            Message::PreGrant { term },
            Message::Grant { term },
            Message::TimeoutNow { term },
            Message::Stale { term },
        ] {
            assert_eq!(read(message.head()), Ok(message));
            assert_eq!(message.term(), 7);
        }
    }

    #[test]
    fn a_record_is_not_a_message() {
        assert!(read(Head { kind: HARD_STATE, words: [1; 6], ..Head::default() }).is_err());
    }

    #[test]
    fn no_number_overflows() {
        for at in 0..6 {
            let mut head = Message::Stale { term: 1 }.head();
            head.words[at] = u64::MAX;
            assert_eq!(read(head).unwrap_err().what, "a number is out of range");
        }
    }
}
