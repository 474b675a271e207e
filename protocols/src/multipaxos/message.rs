//! The messages of Multi-Paxos, and their encoding in the six words of a head.

use crate::burst::Steps;
use crate::io::DeliveryKind;
use crate::paxos::Ballot;
use crate::transfer::Part;
use crate::wire::{Frame, Head, Malformed, NodeId, Slot, reject, within_reach};

mod text;

/// A message of Multi-Paxos, read from a frame. A value stays in the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// Phase 1a, for all slots at once.
    Prepare(Prepare),
    /// A part of phase 1b: the value that the acceptor has accepted in one slot. It is the frame's body.
    Report(Report),
    /// The end of phase 1b.
    Promise(Promise),
    /// Phase 2a: a slot, which holds a batch.
    Accept(Accept),
    /// Phase 2b: acknowledges a range of slots.
    Accepted(Votes),
    /// The leader's heartbeat. It also says what is decided when there is no accept to carry that.
    Decided(Decided),
    /// Answers a message of a lower ballot, which is over (PMMC, figure 7, "preempted").
    Preempted {
        /// The ballot that the sender has promised.
        ballot: Ballot,
        /// Set if the sender hears a leader under that ballot.
        led: bool,
    },
    /// Asks for decided slots.
    Learn {
        /// The first slot that the sender lacks.
        from: Slot,
    },
    /// A decided slot, for a node that asked. The value is the frame's body.
    Learned(Learned),
    /// A part of a snapshot, for a node that asked for trimmed slots. The bytes are the frame's body.
    Chunk(Chunk),
    /// Answers a part of a snapshot: how much has arrived.
    Received {
        /// The snapshot's last slot.
        slot: Slot,
        /// Number of the snapshot's bytes that have arrived.
        offset: u64,
    },
    /// Tells the recipient to prepare at once, because the leader hands over to it.
    Yield {
        /// The ballot of the leader that resigns.
        ballot: Ballot,
    },
    /// Asks the leader for a read index, for reads at a follower.
    ReadIndex {
        /// The leader's ballot.
        ballot: Ballot,
        /// The follower's number for this request.
        ticket: u64,
        /// Set if the leader may answer under its lease.
        lease: bool,
    },
    /// Answers with a read index.
    ReadAt {
        /// The leader's ballot.
        ballot: Ballot,
        /// The number of the request.
        ticket: u64,
        /// The committed slot that the reads must see.
        slot: Slot,
    },
}

/// The messages with which a node finds out whether it could be elected, before it raises its ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreVote {
    /// Asks whether the recipient would promise a new ballot.
    Request,
    /// Says that it would, because it hears no leader.
    Grant,
}

/// Phase 1a: asks for a promise for all slots from `from` on, and for the values accepted in them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prepare {
    /// The ballot that the sender wants to lead.
    pub ballot: Ballot,
    /// The sender's first undecided slot.
    pub from: Slot,
    /// Set if the leader itself asked for this, so that nobody needs to protect it.
    pub transfer: bool,
}

/// Phase 1b: one of [`Promise::count`] reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The ballot of the prepare that this answers.
    pub ballot: Ballot,
    /// The slot in which the value was accepted.
    pub slot: Slot,
    /// The ballot under which the value was accepted.
    pub accepted: Ballot,
    /// The type of the slot's content.
    pub kind: DeliveryKind,
}

/// The end of phase 1b: the sender will accept nothing below this ballot, in any slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The ballot promised.
    pub ballot: Ballot,
    /// The slot up to which everything is decided. These slots are not reported, but can be learned.
    pub decided: Slot,
    /// The first slot in the prepare that this answers. A repeated prepare may ask from another slot, and has other
    /// reports.
    pub from: Slot,
    /// Number of reports sent before this message.
    pub count: u64,
}

/// Phase 2a.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accept {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The slot to accept.
    pub slot: Slot,
    /// The slot up to which everything is decided. In a node's own record: as far as the node itself knew.
    pub decided: Slot,
    /// The slot up to which every node holds everything, decided and durable.
    pub trim: Slot,
    /// The type of the slot's content.
    pub kind: DeliveryKind,
}

/// Phase 2b.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Votes {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The first slot accepted, durably; zero for none.
    pub first: Slot,
    /// The last slot accepted. All slots from `first` on are included. Without any, it is the slot that has waited
    /// longest to become durable, or zero.
    pub last: Slot,
    /// The latest of the leader's rounds that the sender heard.
    pub round: u64,
    /// The slot up to which everything is known to be decided.
    pub decided: Slot,
    /// The slot up to which everything is decided and durable at the sender.
    pub durable: Slot,
}

/// The leader's heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decided {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The slot up to which everything is decided.
    pub decided: Slot,
    /// The slot up to which every node holds everything, decided and durable.
    pub trim: Slot,
    /// The leader's count of rounds, by which answers refer to their heartbeat; zero if no answer is wanted.
    pub round: u64,
}

/// A decided slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Learned {
    /// The decided slot.
    pub slot: Slot,
    /// The ballot under which the sender accepted or learned the value.
    pub stamp: Ballot,
    /// The slot up to which everything is decided, as far as the sender knows.
    pub decided: Slot,
    /// The type of the slot's content.
    pub kind: DeliveryKind,
}

/// A part of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The last slot in the snapshot.
    pub slot: Slot,
    /// The ballot of that slot, as stored by the sender.
    pub stamp: Ballot,
    /// Offset of the frame's bytes in the snapshot.
    pub offset: u64,
    /// Bytes of the whole snapshot.
    pub total: u64,
}

/// The kind of a record of a promise. `words`: the ballot.
pub const PROMISED: u8 = 13;
/// The kind of a record of a snapshot. `words`: its slot, that slot's stamp, and the promised ballot, so that the records
/// before it can be released. The body: the state machine.
pub const SNAPSHOT: u8 = 14;

const PREPARE: u8 = 1;
const REPORT: u8 = 2;
const PROMISE: u8 = 3;
pub(super) const ACCEPT: u8 = 4;
const ACCEPTED: u8 = 5;
const DECIDED: u8 = 6;
const PREEMPTED: u8 = 7;
const LEARN: u8 = 8;
pub(super) const LEARNED: u8 = 9;
const CHUNK: u8 = 10;
const RECEIVED: u8 = 11;
const YIELD: u8 = 12;
const READ_INDEX: u8 = 15;
const READ_AT: u8 = 16;
const PRE_VOTE: u8 = 17;
const PRE_GRANT: u8 = 18;

/// The kinds that an observer sends: it neither leads, promises nor teaches.
pub(super) const OF_OBSERVERS: [u8; 5] = [ACCEPTED, PREEMPTED, LEARN, RECEIVED, READ_INDEX];

/// The only flag. Depending on the kind, the slot is a no-op, the leader asked for the prepare, the sender hears a
/// leader, or a lease may answer.
const FLAG: u8 = 1;

/// The word that is 1 in a reminder, and 0 in any other prepare.
const REMINDER_WORD: usize = 2;

/// Marks a prepare as a reminder. An acceptor that has sent its reports for this ballot repeats only its promise.
pub(super) const fn as_reminder(mut prepare: Head) -> Head {
    prepare.words[REMINDER_WORD] = 1;
    prepare
}

pub(super) const fn is_reminder(prepare: &Head) -> bool {
    prepare.words[REMINDER_WORD] == 1
}

/// The word of a request for decided slots that has the end of the sender's gap, or 0 if the gap has no end.
const GAP_END_WORD: usize = 1;

/// Marks a request for decided slots with the first later slot that the sender does not need.
pub(super) const fn with_end_of_gap(mut learn: Head, end: Slot) -> Head {
    learn.words[GAP_END_WORD] = end.0;
    learn
}

pub(super) const fn end_of_gap(learn: &Head) -> Slot {
    Slot(if learn.words[GAP_END_WORD] == 0 { u64::MAX } else { learn.words[GAP_END_WORD] })
}

impl PreVote {
    /// Decodes a head, for traces. `None` if it is of another kind.
    pub fn of_head(head: &Head) -> Option<Self> {
        match head.kind {
            PRE_VOTE => Some(Self::Request),
            PRE_GRANT => Some(Self::Grant),
            _ => None,
        }
    }

    pub(super) fn read(frame: &Frame) -> Result<Option<Self>, Malformed> {
        let Some(pre_vote) = Self::of_head(&frame.head) else { return Ok(None) };
        let checked = within_reach(&frame.head.words).and_then(|()| frame.check(0, false));
        checked.map(|()| Some(pre_vote)).map_err(|what| Malformed { kind: frame.head.kind, what })
    }

    pub(super) fn head(self) -> Head {
        Head { kind: if self == Self::Request { PRE_VOTE } else { PRE_GRANT }, ..Head::default() }
    }
}

impl Chunk {
    pub(super) fn part(&self) -> Part {
        Part { slot: self.slot, stamp: self.stamp.word(), offset: self.offset, total: self.total }
    }
}

impl Accept {
    /// The difference between consecutive accepts of one flush: only the slot rises.
    pub(super) const STEPS: Steps = [0, 1, 0, 0, 0, 0];

    #[inline]
    pub(super) fn head(&self, group: u16, from: NodeId) -> Head {
        let flags = u8::from(self.kind == DeliveryKind::Noop) * FLAG;
        let words = [self.ballot.word(), self.slot.0, self.decided.0, self.trim.0, 0, 0];
        Head { kind: ACCEPT, flags, group, from, words, ..Head::default() }
    }
}

impl Learned {
    /// The difference between consecutive slots of one answer.
    pub(super) const STEPS: Steps = [1, 0, 0, 0, 0, 0];
    /// The difference between the records of these slots: `slot` and `decided` both rise.
    pub(super) const RECORD_STEPS: Steps = [1, 0, 1, 0, 0, 0];

    #[inline]
    pub(super) fn head(&self, group: u16, from: NodeId) -> Head {
        let flags = u8::from(self.kind == DeliveryKind::Noop) * FLAG;
        let words = [self.slot.0, self.stamp.word(), self.decided.0, 0, 0, 0];
        Head { kind: LEARNED, flags, group, from, words, ..Head::default() }
    }
}

impl Message {
    /// Reads a frame, and checks everything that does not depend on the receiver's state.
    ///
    /// # Errors
    /// If no correct node in any state sends such a frame.
    pub fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, Self::check, "not a message of Multi-Paxos")
    }

    /// Decodes a head without checking its values, for traces. `None` if it is no message of Multi-Paxos.
    pub fn of_words(head: &Head) -> Option<Self> {
        let words = head.words;
        let (flag, slot) = (head.flags & FLAG != 0, |at: usize| Slot(words[at]));
        let ballot = |at: usize| Ballot::read(words[at]);
        let kind = if flag { DeliveryKind::Noop } else { DeliveryKind::Batch };
        Some(match head.kind {
            ACCEPT => Self::Accept(Accept { ballot: ballot(0)?, slot: slot(1), decided: slot(2), trim: slot(3), kind }),
            ACCEPTED => Self::Accepted(Votes {
                ballot: ballot(0)?,
                first: slot(1),
                last: slot(2),
                round: words[3],
                decided: slot(4),
                durable: slot(5),
            }),
            DECIDED => Self::Decided(Decided { ballot: ballot(0)?, decided: slot(1), trim: slot(2), round: words[3] }),
            PREPARE => Self::Prepare(Prepare { ballot: ballot(0)?, from: slot(1), transfer: flag }),
            REPORT => Self::Report(Report { ballot: ballot(0)?, slot: slot(1), accepted: ballot(2)?, kind }),
            PROMISE => Self::Promise(Promise { ballot: ballot(0)?, decided: slot(1), count: words[2], from: slot(3) }),
            PREEMPTED => Self::Preempted { ballot: ballot(0)?, led: flag },
            LEARN => Self::Learn { from: slot(0) },
            LEARNED => Self::Learned(Learned { slot: slot(0), stamp: ballot(1)?, decided: slot(2), kind }),
            CHUNK => Self::Chunk(Chunk { slot: slot(0), stamp: ballot(1)?, offset: words[2], total: words[3] }),
            RECEIVED => Self::Received { slot: slot(0), offset: words[1] },
            YIELD => Self::Yield { ballot: ballot(0)? },
            READ_INDEX => Self::ReadIndex { ballot: ballot(0)?, ticket: words[1], lease: flag },
            READ_AT => Self::ReadAt { ballot: ballot(0)?, ticket: words[1], slot: slot(2) },
            _ => return None,
        })
    }

    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let (head, from) = (&frame.head, frame.head.from);
        let takes_flag = matches!(head.kind, ACCEPT | REPORT | LEARNED | PREPARE | PREEMPTED | READ_INDEX);
        let has_value = matches!(head.kind, ACCEPT | REPORT | LEARNED);
        within_reach(&head.words)?;
        frame.check(u8::from(takes_flag) * FLAG, has_value || head.kind == CHUNK)?;
        reject(has_value && head.flags & FLAG != 0 && head.body_len > 0, "a no-op has a body")?;
        match *self {
            Self::Accept(accept) => {
                leads(accept.ballot, from)?;
                reject(accept.decided >= accept.slot, "the proposed slot is already decided")?;
                reject(accept.trim > accept.decided, "the trimmed slot is not decided")
            }
            Self::Accepted(votes) => {
                used(votes.ballot)?;
                reject(votes.first > votes.last, "the range ends before it begins")?;
                reject(votes.durable > votes.decided, "the durable slot is beyond the decided one")
            }
            Self::Decided(decided) => {
                leads(decided.ballot, from)?;
                reject(decided.trim > decided.decided, "the trimmed slot is not decided")
            }
            Self::Prepare(prepare) => {
                leads(prepare.ballot, from)?;
                reject(prepare.from == Slot::ZERO, "the slot is zero")
            }
            Self::Report(report) => {
                used(report.accepted)?;
                reject(report.slot == Slot::ZERO, "the slot is zero")?;
                // The two are equal if the prepare came late, when its sender led already.
                reject(report.accepted > report.ballot, "the accepted ballot is above the promised one")
            }
            Self::Promise(Promise { ballot, .. }) | Self::Preempted { ballot, .. } | Self::ReadIndex { ballot, .. } => {
                used(ballot)
            }
            Self::Learn { from } => reject(from == Slot::ZERO, "the slot is zero"),
            Self::Learned(learned) => {
                used(learned.stamp)?;
                reject(learned.slot == Slot::ZERO, "the slot is zero")?;
                reject(learned.slot > learned.decided, "the learned slot is not decided")
            }
            Self::Chunk(chunk) => {
                used(chunk.stamp)?;
                chunk.part().check(head.body_len.into())
            }
            Self::Received { slot, .. } => reject(slot == Slot::ZERO, "the snapshot covers no slot"),
            Self::Yield { ballot } | Self::ReadAt { ballot, .. } => leads(ballot, from),
        }
    }

    /// Encodes the message. The caller fills in the group, the sender and the body's length.
    pub fn head(&self) -> Head {
        let noop = |kind| u8::from(kind == DeliveryKind::Noop) * FLAG;
        let flag = |flag| u8::from(flag) * FLAG;
        let (kind, flags, words) = match *self {
            Self::Accept(a) => return a.head(0, NodeId(0)),
            Self::Accepted(v) => {
                (ACCEPTED, 0, [v.ballot.word(), v.first.0, v.last.0, v.round, v.decided.0, v.durable.0])
            }
            Self::Decided(d) => (DECIDED, 0, [d.ballot.word(), d.decided.0, d.trim.0, d.round, 0, 0]),
            Self::Prepare(p) => (PREPARE, flag(p.transfer), [p.ballot.word(), p.from.0, 0, 0, 0, 0]),
            Self::Report(r) => (REPORT, noop(r.kind), [r.ballot.word(), r.slot.0, r.accepted.word(), 0, 0, 0]),
            Self::Promise(p) => (PROMISE, 0, [p.ballot.word(), p.decided.0, p.count, p.from.0, 0, 0]),
            Self::Preempted { ballot, led } => (PREEMPTED, flag(led), [ballot.word(), 0, 0, 0, 0, 0]),
            Self::Learn { from } => (LEARN, 0, [from.0, 0, 0, 0, 0, 0]),
            Self::Learned(l) => return l.head(0, NodeId(0)),
            Self::Chunk(c) => (CHUNK, 0, [c.slot.0, c.stamp.word(), c.offset, c.total, 0, 0]),
            Self::Received { slot, offset } => (RECEIVED, 0, [slot.0, offset, 0, 0, 0, 0]),
            Self::Yield { ballot } => (YIELD, 0, [ballot.word(), 0, 0, 0, 0, 0]),
            Self::ReadIndex { ballot, ticket, lease } => (READ_INDEX, flag(lease), [ballot.word(), ticket, 0, 0, 0, 0]),
            Self::ReadAt { ballot, ticket, slot } => (READ_AT, 0, [ballot.word(), ticket, slot.0, 0, 0, 0]),
        };
        Head { kind, flags, words, ..Head::default() }
    }
}

/// Checks that `ballot` belongs to the sender.
fn leads(ballot: Ballot, from: NodeId) -> Result<(), &'static str> {
    used(ballot)?;
    reject(ballot.node != from, "the ballot does not belong to the sender")
}

fn used(ballot: Ballot) -> Result<(), &'static str> {
    reject(ballot == Ballot::ZERO, "the ballot is zero")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Payload;

    fn read(head: Head) -> Result<Message, Malformed> {
        Message::read(&Frame { head: Head { from: NodeId(2), ..head }, body: Payload::EMPTY })
    }

    #[test]
    fn messages_round_trip() {
        let (ballot, slot) = (Ballot { round: 7, node: NodeId(2) }, Slot(5));
        let (accepted, kind) = (Ballot { round: 6, node: NodeId(9) }, DeliveryKind::Noop);
        for message in [
            Message::Prepare(Prepare { ballot, from: slot, transfer: true }),
            Message::Report(Report { ballot, slot, accepted, kind }),
            Message::Promise(Promise { ballot, decided: slot, from: slot, count: 3 }),
            Message::Accept(Accept { ballot, slot, decided: Slot(4), trim: Slot(3), kind }),
            Message::Accepted(Votes {
                ballot,
                first: slot,
                last: Slot(6),
                round: 8,
                decided: Slot(4),
                durable: Slot(3),
            }),
            Message::Decided(Decided { ballot, decided: slot, trim: Slot(4), round: 9 }),
            Message::Preempted { ballot, led: true },
            Message::Learn { from: slot },
            Message::Learned(Learned { slot, stamp: accepted, decided: Slot(9), kind }),
            Message::Received { slot, offset: 3 },
            Message::Yield { ballot },
        ] {
            assert_eq!(read(message.head()), Ok(message));
        }
    }

    #[test]
    fn a_record_is_not_a_message() {
        for kind in [PROMISED, SNAPSHOT] {
            assert!(read(Head { kind, words: [1 << 8 | 2; 6], ..Head::default() }).is_err());
        }
    }

    #[test]
    fn no_number_overflows() {
        for at in 0..6 {
            let mut head = Message::Learn { from: Slot(1) }.head();
            head.words[at] = u64::MAX;
            assert_eq!(read(head).unwrap_err().what, "a number is out of range");
        }
    }

    #[test]
    fn nobody_leads_under_the_ballot_of_another() {
        let ballot = Ballot { round: 7, node: NodeId(1) };
        for message in [Message::Yield { ballot }, Message::Prepare(Prepare { ballot, from: Slot(1), transfer: false })]
        {
            assert_eq!(read(message.head()).unwrap_err().what, "the ballot does not belong to the sender");
        }
    }
}
