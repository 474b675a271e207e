//! Reconciliation: protocols by which replicas of a [data type](crate::crdt), or of a database, converge.
//!
//! A replica is a state machine that runs in rounds: [`tick`](Replica::tick) begins one and produces [`Letter`]s, and
//! [`receive`](Replica::receive) takes those that arrive and may answer them. Lost, duplicated, late and reordered
//! letters only delay convergence. Rounds are the only clock, and only [`Database`] needs all replicas to share them.
//!
//! | | what is sent | source |
//! |---|---|---|
//! | [`ByState`] | the whole state, to each neighbour in each round | Shapiro et al. 2011 |
//! | [`ByDelta`] | changes since a neighbour's last acknowledgement | Almeida et al. 2018; Enes et al. 2019 |
//! | [`ByOperation`] | operations, delivered once each, after their causes | Shapiro et al. 2011, section 2.2 |
//! | [`Database`] | entries with timestamps, compared by digests | Demers et al. 1987, sections 1.3 and 2 |

mod by_delta;
mod by_operation;
mod by_state;
mod database;

use std::fmt::Debug;

use bytes::Bytes;

use crate::crdt::{EncodedPart, Reader, Size, Writer};
use crate::wire::{Malformed, NodeId};

pub use by_delta::{ByDelta, DeltaOptions};
pub use by_operation::ByOperation;
pub use by_state::ByState;
pub use database::{Database, DatabaseOptions, Deletion, Digest};

/// A replica that converges with others of its kind.
pub trait Replica: Debug {
    /// An update by a user.
    type Update;
    /// The value that a user reads.
    type Value;

    /// Adds a neighbour to reconcile with. Both sides must be told.
    fn connect(&mut self, neighbour: NodeId);

    /// Applies a user's update. Returns whether it changed anything.
    fn update(&mut self, update: &Self::Update) -> bool;

    /// Begins round number `round`, and appends the letters to send in it.
    fn tick(&mut self, round: u64, out: &mut Vec<Letter>);

    /// Handles a letter from a neighbour, and appends answers.
    ///
    /// # Errors
    /// [`Malformed`] for a letter that no neighbour sends. The state stays unchanged.
    fn receive(&mut self, from: NodeId, letter: &[u8], out: &mut Vec<Letter>) -> Result<Merged, Malformed>;

    /// Returns whether both replicas know the same.
    fn agrees_with(&self, other: &Self) -> bool;

    /// The current value.
    fn value(&self) -> Self::Value;
}

/// A message to a neighbour.
#[derive(Clone, Debug)]
pub struct Letter {
    /// The recipient.
    pub to: NodeId,
    /// Encoded content.
    pub bytes: Bytes,
    /// Size of the content, by purpose.
    pub size: Size,
}

impl Letter {
    /// Encodes a letter of `elements` entries or operations. The kind counts as metadata, or as digest in a letter that
    /// holds nothing else.
    pub(crate) fn new(to: NodeId, kind: LetterKind, elements: u64, write: impl FnOnce(&mut Writer)) -> Self {
        let mut writer = Writer::default();
        writer
            .number(if kind.is_digest() { EncodedPart::Digest } else { EncodedPart::Metadata }, u64::from(kind as u8));
        write(&mut writer);
        let Writer { bytes, size } = writer;
        Self { to, bytes: bytes.into(), size: Size { elements, ..size } }
    }
}

/// Effect of a letter on its recipient.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Merged {
    /// Entries or operations in the letter.
    pub elements: u64,
    /// Entries or operations that were new.
    pub news: u64,
}

/// Kind of a letter, encoded in front of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum LetterKind {
    State = 1,
    Delta,
    DeltaHeard,
    Operations,
    OperationsHeard,
    Snapshot,
    Hello,
    Whole,
    News,
    Checksum,
    Recent,
    RecentToo,
    Peel,
}

impl LetterKind {
    const ALL: [Self; 13] = [
        Self::State,
        Self::Delta,
        Self::DeltaHeard,
        Self::Operations,
        Self::OperationsHeard,
        Self::Snapshot,
        Self::Hello,
        Self::Whole,
        Self::News,
        Self::Checksum,
        Self::Recent,
        Self::RecentToo,
        Self::Peel,
    ];

    const fn is_digest(self) -> bool {
        matches!(self, Self::DeltaHeard | Self::OperationsHeard | Self::Hello | Self::Checksum)
    }
}

/// Decodes a whole letter: `read` gets its kind and the rest.
pub(crate) fn open<T>(
    letter: &[u8],
    read: impl FnOnce(LetterKind, &mut Reader<'_>) -> Result<T, &'static str>,
) -> Result<T, Malformed> {
    let mut from = Reader::new(letter);
    let number = from.number().unwrap_or_default();
    let kind = LetterKind::ALL.into_iter().find(|kind| *kind as u64 == number);
    let all = kind.ok_or("unknown kind of letter").and_then(|kind| {
        let content = read(kind, &mut from)?;
        from.end().map(|()| content)
    });
    all.map_err(|what| Malformed { kind: number as u8, what })
}
