//! Messages of gossip, and their encoding in the six words of a head.

use std::fmt;

use bytes::Bytes;

use crate::wire::{Frame, Head, LIMIT, Malformed, NodeId, Payload, Slot, reject, within_reach};

/// A message, read from a frame. Updates and lists stay in the frame's body.
///
/// Many nodes may share an endpoint of a transport, and [`Head::from`] may then have to hold that endpoint's id. The
/// first two words of every head therefore name the recipient and the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// A rumor, with its update in the frame's body.
    Rumor {
        /// The rumor's number.
        number: Slot,
        /// True if the receiver pulled the rumor, false if it was pushed.
        is_answer: bool,
    },
    /// An update that anti-entropy found missing where it backs rumors up. It gets no feedback.
    Repair {
        /// The rumor's number.
        number: Slot,
    },
    /// Feedback on a rumor.
    Feedback {
        /// The rumor's number.
        number: Slot,
        /// True if the rumor had been pulled.
        was_answer: bool,
        /// True if the rumor was new to the sender of this feedback.
        was_useful: bool,
        /// With minimization, the sender's own counter at the start of its cycle, if it spreads the rumor too.
        counter: Option<u64>,
    },
    /// Median-counter: a call or its answer. The body lists the rumors that the sender knows, as [`Known`] entries;
    /// those that it still spreads follow in frames of their own.
    Call {
        /// True for the answer to a call.
        is_answer: bool,
    },
    /// Median-counter: a rumor with its state at the sender. The update is in the frame's body.
    Counted {
        /// The rumor's number.
        number: Slot,
        /// State of the rumor at the sender, as numbered by [`Stages`](super::Stages).
        state: u8,
    },
    /// Plumtree: announces a rumor over a link that does not carry updates.
    IHave {
        /// The rumor's number.
        number: Slot,
    },
    /// Plumtree: asks for a rumor, and for later updates over this link.
    Graft {
        /// The rumor's number.
        number: Slot,
    },
    /// Plumtree: asks for announcements instead of updates over this link.
    Prune,
    /// Asks for the rumors that the receiver spreads.
    Ask,
    /// Anti-entropy: the rumors that the sender knows, listed in the body as [`Known`] entries.
    Digest {
        /// Id that the sender gave to this contact.
        contact: u64,
    },
    /// Answer to a digest: the body lists the numbers of rumors wanted in turn. Rumors that the digest lacked precede
    /// it.
    Want {
        /// The digest's contact id.
        contact: u64,
    },
    /// Asks for a contact, where their number is limited.
    Connect {
        /// Id that the sender gave to this contact.
        contact: u64,
    },
    /// Accepts a contact.
    Accept {
        /// The request's contact id.
        contact: u64,
    },
    /// Refuses a contact for this cycle.
    Refuse {
        /// The request's contact id.
        contact: u64,
    },
}

/// An entry of a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    /// The rumor's number.
    pub number: Slot,
    /// In a digest, true if the rumor came in the current cycle: it is not offered yet, and counts as known only if
    /// that is judged on arrival. In a call, true if the rumor follows in a frame of its own.
    pub is_fresh: bool,
}

const RUMOR: u8 = 1;
const FEEDBACK: u8 = 2;
const ASK: u8 = 3;
const DIGEST: u8 = 4;
const WANT: u8 = 5;
const CONNECT: u8 = 6;
const ACCEPT: u8 = 7;
const REFUSE: u8 = 8;
const CALL: u8 = 9;
const COUNTED: u8 = 10;
const I_HAVE: u8 = 11;
const GRAFT: u8 = 12;
const PRUNE: u8 = 13;
const REPAIR: u8 = 14;

/// Flag: the rumor, or the one that feedback is about, is an answer.
const ANSWER: u8 = 1;
/// Flag of feedback: the rumor was useful.
const USEFUL: u8 = 2;

impl Message {
    /// Number of the rumor whose update a frame carries, if any. Traffic is counted by it.
    pub fn update(head: &Head) -> Option<Slot> {
        matches!(head.kind, RUMOR | COUNTED | REPAIR).then_some(Slot(head.words[2]))
    }

    /// Returns whether a frame is one of Plumtree's control messages, which carry no updates.
    pub const fn is_control(head: &Head) -> bool {
        matches!(head.kind, I_HAVE | GRAFT | PRUNE)
    }

    /// Returns whether a frame is a digest of anti-entropy.
    pub const fn is_digest(head: &Head) -> bool {
        head.kind == DIGEST
    }

    /// The node that a frame is for, among those that share an endpoint.
    pub const fn recipient(head: &Head) -> NodeId {
        NodeId(head.words[0] as u32)
    }

    /// The node that sent a frame.
    pub const fn sender(head: &Head) -> NodeId {
        NodeId(head.words[1] as u32)
    }

    /// Reads a frame, and checks all that can be checked without knowing the receiver.
    ///
    /// # Errors
    /// If no correct node in any state sends such a frame.
    pub fn read(frame: &Frame) -> Result<Self, Malformed> {
        frame.read(Self::of_words, Self::check, "not a message of gossip")
    }

    fn of_words(head: &Head) -> Option<Self> {
        let [.., first, second, _, _] = head.words;
        let (number, contact) = (Slot(first), first);
        let (is_answer, was_useful) = (head.flags & ANSWER != 0, head.flags & USEFUL != 0);
        Some(match head.kind {
            RUMOR => Self::Rumor { number, is_answer },
            FEEDBACK => Self::Feedback { number, was_answer: is_answer, was_useful, counter: second.checked_sub(1) },
            REPAIR => Self::Repair { number },
            ASK => Self::Ask,
            DIGEST => Self::Digest { contact },
            WANT => Self::Want { contact },
            CONNECT => Self::Connect { contact },
            ACCEPT => Self::Accept { contact },
            REFUSE => Self::Refuse { contact },
            CALL => Self::Call { is_answer },
            I_HAVE => Self::IHave { number },
            GRAFT => Self::Graft { number },
            PRUNE => Self::Prune,
            COUNTED => Self::Counted { number, state: u8::try_from(second).ok()? },
            _ => return None,
        })
    }

    fn check(&self, frame: &Frame) -> Result<(), &'static str> {
        let head = &frame.head;
        within_reach(&head.words)?;
        let said = self.head(Self::sender(head), Self::recipient(head));
        reject(said.words != head.words, "unused words of the header are set")?;
        let lists = matches!(self, Self::Digest { .. } | Self::Want { .. } | Self::Call { .. });
        frame.check(ANSWER | USEFUL, lists || Self::update(head).is_some())?;
        reject(said.flags != head.flags, "unused flags are set")?;
        match *self {
            Self::Rumor { number, .. }
            | Self::Feedback { number, .. }
            | Self::Counted { number, .. }
            | Self::Repair { number }
            | Self::IHave { number }
            | Self::Graft { number }
                if number == Slot::ZERO =>
            {
                Err("the rumor's number is zero")
            }
            Self::Feedback { was_useful: true, counter: Some(_), .. } => {
                Err("the feedback calls the update new, but carries a counter")
            }
            Self::Digest { .. } | Self::Call { .. } => check_list(&frame.body, |word| word >> 1),
            Self::Want { .. } => check_list(&frame.body, |word| word),
            _ => Ok(()),
        }
    }

    /// Builds the head of a message from `from` to `to`. The caller fills in group and body length.
    pub fn head(self, from: NodeId, to: NodeId) -> Head {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let (kind, flags, first, second) = match self {
            Self::Rumor { number, is_answer } => (RUMOR, flag(is_answer, ANSWER), number.0, 0),
            Self::Feedback { number, was_answer, was_useful, counter } => {
                let flags = flag(was_answer, ANSWER) | flag(was_useful, USEFUL);
                (FEEDBACK, flags, number.0, counter.map_or(0, |counter| counter + 1))
            }
            Self::Repair { number } => (REPAIR, 0, number.0, 0),
            Self::Ask => (ASK, 0, 0, 0),
            Self::Digest { contact } => (DIGEST, 0, contact, 0),
            Self::Want { contact } => (WANT, 0, contact, 0),
            Self::Connect { contact } => (CONNECT, 0, contact, 0),
            Self::Accept { contact } => (ACCEPT, 0, contact, 0),
            Self::Refuse { contact } => (REFUSE, 0, contact, 0),
            Self::IHave { number } => (I_HAVE, 0, number.0, 0),
            Self::Graft { number } => (GRAFT, 0, number.0, 0),
            Self::Prune => (PRUNE, 0, 0, 0),
            Self::Call { is_answer } => (CALL, flag(is_answer, ANSWER), 0, 0),
            Self::Counted { number, state } => (COUNTED, 0, number.0, state.into()),
        };
        let words = [to.0.into(), from.0.into(), first, second, 0, 0];
        Head { kind, flags, from, words, ..Head::default() }
    }
}

/// Encodes the body of a digest: ascending numbers, eight bytes each.
pub(super) fn digest(known: impl Iterator<Item = Known>) -> Payload {
    list(known.map(|each| each.number.0 << 1 | u64::from(each.is_fresh)))
}

/// Entries of a digest that was checked.
pub(super) fn read_digest(body: &Payload) -> impl Iterator<Item = Known> {
    words(body).map(|word| Known { number: Slot(word >> 1), is_fresh: word & 1 == 1 })
}

/// Encodes the body of a want: ascending numbers, eight bytes each.
pub(super) fn wants(numbers: impl Iterator<Item = Slot>) -> Payload {
    list(numbers.map(|number| number.0))
}

/// Numbers in a want that was checked.
pub(super) fn read_wants(body: &Payload) -> impl Iterator<Item = Slot> {
    words(body).map(Slot)
}

pub(crate) fn list(words: impl Iterator<Item = u64>) -> Payload {
    Bytes::from(words.flat_map(u64::to_le_bytes).collect::<Vec<u8>>()).into()
}

/// Reads 64-bit words, which may cross the boundaries of the body's pieces.
pub(crate) fn words(body: &Payload) -> impl Iterator<Item = u64> {
    let mut bytes = body.pieces().iter().flatten().copied();
    std::iter::from_fn(move || {
        let mut word = [bytes.next()?; 8];
        for byte in &mut word[1..] {
            *byte = bytes.next()?;
        }
        Some(u64::from_le_bytes(word))
    })
}

fn check_list(body: &Payload, number: impl Fn(u64) -> u64) -> Result<(), &'static str> {
    reject(!body.len().is_multiple_of(8), "the list ends within a number")?;
    let mut last = 0;
    for word in words(body) {
        let number = number(word);
        reject(number <= last, "the list is not ascending")?;
        reject(number >= LIMIT, "a number is out of range")?;
        last = number;
    }
    Ok(())
}

/// Formats a message as one line, for traces and scripts.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let answer = |is_answer: bool| if is_answer { " answer" } else { "" };
        match *self {
            Self::Rumor { number, is_answer } => write!(f, "Rumor {number}{}", answer(is_answer)),
            Self::Feedback { number, was_answer, was_useful, counter } => {
                let worth = if was_useful { "useful" } else { "useless" };
                write!(f, "Feedback {number}{} {worth}", answer(was_answer))?;
                counter.map_or(Ok(()), |counter| write!(f, " counter={counter}"))
            }
            Self::Repair { number } => write!(f, "Repair {number}"),
            Self::Ask => write!(f, "Ask"),
            Self::Digest { contact } => write!(f, "Digest contact={contact}"),
            Self::Want { contact } => write!(f, "Want contact={contact}"),
            Self::Connect { contact } => write!(f, "Connect contact={contact}"),
            Self::Accept { contact } => write!(f, "Accept contact={contact}"),
            Self::Refuse { contact } => write!(f, "Refuse contact={contact}"),
            Self::IHave { number } => write!(f, "IHave {number}"),
            Self::Graft { number } => write!(f, "Graft {number}"),
            Self::Prune => write!(f, "Prune"),
            Self::Call { is_answer } => write!(f, "Call{}", answer(is_answer)),
            Self::Counted { number, state } => write!(f, "Counted {number} state={state}"),
        }
    }
}
