//! Frames: a fixed head and at most one shared payload.
//!
//! The head is 64 bytes of plain data, one cache line, and is copied freely. The payload is a handle on bytes that were
//! received or built once. Cloning it costs one reference count, and this crate never looks inside.

use std::fmt;
use std::mem::ManuallyDrop;
use std::ops::{Add, AddAssign, BitOr, Sub};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout};

#[cfg(target_endian = "big")]
compile_error!("the wire format needs a little-endian target, because a header is sent as it is laid out in memory");

/// A frame, as a transport carries it and a log stores it.
#[derive(Clone, Debug)]
pub struct Frame {
    /// The sender, the kind, and six words whose meaning depends on the kind.
    pub head: Head,
    /// `head.body_len` bytes.
    pub body: Payload,
}

/// The fixed part of every frame, on the wire and in a log: 64 bytes, little-endian.
#[repr(C, align(64))]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout)]
pub struct Head {
    /// Bytes of payload that follow.
    pub body_len: u32,
    /// The type of the message. Protocols use kinds below [`Head::FIRST_FOREIGN_KIND`]; the rest is for their drivers.
    pub kind: u8,
    /// Bits whose meaning depends on `kind`.
    pub flags: u8,
    /// The consensus group: many groups share one connection.
    pub group: u16,
    /// The sender.
    pub from: NodeId,
    /// Zero in a protocol's frames, because the driver uses it. In the record of a snapshot, it has the
    /// [`SnapshotStage`](crate::SnapshotStage).
    pub reserved: u32,
    /// Six numbers whose meaning depends on `kind`.
    pub words: [u64; 6],
}

const _: () = assert!(size_of::<Head>() == Head::BYTES && align_of::<Head>() == 64);

impl Head {
    /// The size of a head on the wire.
    pub const BYTES: usize = 64;
    /// The first kind that is not a protocol's message but a client's request, a reply or control.
    pub const FIRST_FOREIGN_KIND: u8 = 0x80;

    /// Returns whether this head and `body` are a well-formed frame of `kind` without flags, sent by `leader` in `group`.
    ///
    /// Nearly every frame that a follower gets continues its log. The protocols test for that case first, as TCP does with
    /// its header prediction (Jacobson, *4BSD Header Prediction*, 1990).
    #[inline(always)]
    pub(crate) fn is_plain(&self, body: &Payload, kind: u8, group: u16, leader: Option<NodeId>) -> bool {
        (self.kind, self.flags, self.group, Some(self.from)) == (kind, 0, group, leader)
            && self.body_len as usize == body.len()
            && within_reach(&self.words).is_ok()
    }
}

/// Upper limit of terms, ballots' words, slots, rounds and similar numbers. No cluster lives long enough to reach it, so
/// a larger number is an error of the peer, and no sum of two can overflow.
pub(crate) const LIMIT: u64 = 1 << 62;

/// Checks that none of a head's numbers reaches [`LIMIT`].
#[inline]
pub(crate) fn within_reach(numbers: &[u64]) -> Result<(), &'static str> {
    reject(numbers.iter().fold(0, |bits, number| bits | number) >= LIMIT, "a number is out of range")
}

/// Returns the error `what` if `wrong` is true.
pub(crate) const fn reject(wrong: bool, what: &'static str) -> Result<(), &'static str> {
    if wrong { Err(what) } else { Ok(()) }
}

impl Frame {
    /// Checks the rules common to all kinds: no flags above `flags`, a body as long as the head says, and an empty one
    /// unless the kind `has_body`.
    #[inline]
    pub(crate) fn check(&self, flags: u8, has_body: bool) -> Result<(), &'static str> {
        reject(self.head.flags > flags, "unknown flags")?;
        reject(
            self.head.body_len as usize != self.body.len(),
            "the body's length differs from the length in the header",
        )?;
        reject(!has_body && self.head.body_len > 0, "this kind of message must not have a body")
    }

    /// Checks that the frame is of the consensus group `group`, and from one of the nodes in `others`.
    pub(crate) fn check_sender(&self, group: u16, others: PeerSet) -> Result<(), Malformed> {
        reject(self.head.group != group, "the frame belongs to another group")
            .and_then(|()| reject(!others.contains(self.head.from), "the sender is not a peer"))
            .map_err(|what| Malformed { kind: self.head.kind, what })
    }

    /// Reads a message: `decode` finds it in the head, and `check` compares it with the whole frame. A frame without one
    /// has the error `foreign`.
    #[inline]
    pub(crate) fn read<M>(
        &self,
        decode: impl Fn(&Head) -> Option<M>,
        check: impl Fn(&M, &Self) -> Result<(), &'static str>,
        foreign: &'static str,
    ) -> Result<M, Malformed> {
        let malformed = |what| Malformed { kind: self.head.kind, what };
        let message = decode(&self.head).ok_or(malformed(foreign))?;
        check(&message, self).map_err(malformed)?;
        Ok(message)
    }
}

/// Shared, immutable bytes. Clones are handles on the same memory.
#[derive(Clone, Debug)]
pub enum Payload {
    /// Contiguous bytes.
    Whole(Bytes),
    /// Bytes in several receive buffers, which are not copied together.
    Pieces(Arc<[Bytes]>),
}

impl Payload {
    /// No bytes.
    pub const EMPTY: Self = Self::Whole(Bytes::new());

    /// Returns the length and a clone, for a loop that stores them at once.
    ///
    /// `Bytes` returns its clone on the stack, word by word. Moving that with wider loads causes a store-forwarding stall, which
    /// would be a twentieth of a leader's time with one command per slot. A change of two words makes the compiler load each by itself.
    #[inline(always)]
    pub(crate) fn clone_in_registers(&self) -> (usize, Self) {
        match self {
            Self::Whole(bytes) => {
                let len = bytes.len();
                // With `ManuallyDrop`, no unwind path needs the value on the stack.
                let mut clone = ManuallyDrop::new(bytes.clone());
                let zero = clone.len() - len;
                clone.advance(zero);
                (len, Self::Whole(ManuallyDrop::into_inner(clone)))
            }
            Self::Pieces(pieces) => (self.len(), Self::Pieces(Arc::clone(pieces))),
        }
    }

    /// Number of bytes in all pieces.
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Self::Whole(bytes) => bytes.len(),
            Self::Pieces(pieces) => total_len(pieces),
        }
    }

    /// Returns whether there are no bytes.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns `len` bytes from `offset` on, without copying them.
    ///
    /// # Panics
    /// If the payload ends earlier.
    #[must_use]
    pub fn slice(&self, offset: usize, len: usize) -> Self {
        assert!(offset + len <= self.len(), "the slice ends beyond the payload");
        let mut at = 0;
        let part = |piece: &Bytes| {
            let (from, to) = (offset.max(at), (offset + len).min(at + piece.len()));
            let part = (from < to).then(|| piece.slice(from - at..to - at));
            at += piece.len();
            part
        };
        self.pieces().iter().filter_map(part).collect()
    }

    /// The contiguous pieces, in order.
    pub fn pieces(&self) -> &[Bytes] {
        match self {
            Self::Whole(bytes) => std::slice::from_ref(bytes),
            Self::Pieces(pieces) => pieces,
        }
    }
}

#[cold]
#[inline(never)]
fn total_len(pieces: &[Bytes]) -> usize {
    pieces.iter().map(Bytes::len).sum()
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Self {
        Self::Whole(bytes)
    }
}

/// Joins the pieces without copying them.
impl FromIterator<Bytes> for Payload {
    fn from_iter<I: IntoIterator<Item = Bytes>>(pieces: I) -> Self {
        let mut pieces: Vec<_> = pieces.into_iter().filter(|piece| !piece.is_empty()).collect();
        match pieces.len() {
            0 => Self::EMPTY,
            1 => Self::Whole(pieces.remove(0)),
            _ => Self::Pieces(pieces.into()),
        }
    }
}

/// Compares contents, whatever the pieces are.
impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        if let (Self::Whole(ours), Self::Whole(theirs)) = (self, other) {
            return ours == theirs;
        }
        self.len() == other.len() && begins_with(self.pieces(), other.pieces())
    }
}

impl Eq for Payload {}

/// Returns whether the bytes of `pieces` begin with those of `prefix`, which may be cut elsewhere.
fn begins_with(pieces: &[Bytes], prefix: &[Bytes]) -> bool {
    let mut pieces = pieces.iter();
    let mut piece: &[u8] = &[];
    for mut wanted in prefix.iter().map(|bytes| &bytes[..]) {
        while wanted.len() > piece.len() {
            let Some((rest, next)) = wanted.strip_prefix(piece).zip(pieces.next()) else { return false };
            wanted = rest;
            piece = next;
        }
        let Some(rest) = piece.strip_prefix(wanted) else { return false };
        piece = rest;
    }
    true
}

/// A frame that no correct peer sends. It did not change the state; the driver should drop the connection and count the
/// error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The kind of the frame.
    pub kind: u8,
    /// The rule that the frame breaks.
    pub what: &'static str,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "malformed frame of kind {}: {}", self.kind, self.what)
    }
}

impl std::error::Error for Malformed {}

/// The id of a node in a run: replicas count from 0, and clients follow.
#[repr(transparent)]
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, FromBytes, IntoBytes, Immutable, KnownLayout,
)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// Declares an ordered `u64` type with its arithmetic.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        pub struct $name(pub u64);

        impl $name {
            /// Zero.
            pub const ZERO: Self = Self(0);

            /// `self - earlier`, or zero where that would be negative.
            #[must_use]
            pub const fn saturating_since(self, earlier: Self) -> u64 {
                self.0.saturating_sub(earlier.0)
            }
        }

        impl Add<u64> for $name {
            type Output = Self;
            fn add(self, more: u64) -> Self {
                Self(self.0 + more)
            }
        }

        impl AddAssign<u64> for $name {
            fn add_assign(&mut self, more: u64) {
                self.0 += more;
            }
        }

        impl Sub<u64> for $name {
            type Output = Self;
            fn sub(self, less: u64) -> Self {
                Self(self.0 - less)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(
    /// A position in the replicated log. Slot 0 stands before the first one: every node has it, empty.
    Slot
);
number!(
    /// The position of a record in one node's own journal. It never decreases, even when a slot is written again in a
    /// later term. Acknowledging records by slot instead would be a known race.
    Lsn
);
number!(
    /// Nanoseconds since the start of the run's clock.
    Nanos
);

impl Nanos {
    /// A deadline that never comes.
    pub const NEVER: Self = Self(u64::MAX);

    /// Adds `nanos` nanoseconds; the result is at most [`NEVER`](Self::NEVER).
    #[must_use]
    pub const fn later(self, nanos: u64) -> Self {
        Self(self.0.saturating_add(nanos))
    }
}

/// A set of node ids below 64, such as the voters or the recipients of a broadcast.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PeerSet(u64);

impl PeerSet {
    /// The empty set.
    pub const EMPTY: Self = Self(0);
    /// Number of ids that a set can hold.
    pub const CAPACITY: usize = 64;

    /// The set of ids `0..count`.
    ///
    /// # Panics
    /// If `count` is above [`PeerSet::CAPACITY`].
    #[must_use]
    pub const fn first(count: usize) -> Self {
        assert!(count <= Self::CAPACITY, "a PeerSet holds ids below 64");
        Self(if count == Self::CAPACITY { u64::MAX } else { (1 << count) - 1 })
    }

    /// Returns the set with `id` added.
    ///
    /// # Panics
    /// If `id` is not below [`PeerSet::CAPACITY`].
    #[must_use]
    #[inline]
    pub const fn with(self, id: NodeId) -> Self {
        assert!((id.0 as usize) < Self::CAPACITY, "a PeerSet holds ids below 64");
        Self(self.0 | 1 << id.0)
    }

    /// Returns the set with `id` removed.
    #[must_use]
    pub const fn without(self, id: NodeId) -> Self {
        if id.0 as usize >= Self::CAPACITY { self } else { Self(self.0 & !(1 << id.0)) }
    }

    /// Returns whether `id` is in the set.
    pub const fn contains(self, id: NodeId) -> bool {
        (id.0 as usize) < Self::CAPACITY && self.0 & 1 << id.0 != 0
    }

    /// Returns the set without the ids in `others`.
    #[must_use]
    pub const fn minus(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }

    /// The number after the highest id, which is the length of a list by id.
    pub(crate) const fn end(self) -> usize {
        (u64::BITS - self.0.leading_zeros()) as usize
    }

    /// The set as bits, one for each id.
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// The set of the ids whose bits are set.
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Number of ids in the set.
    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Returns whether the set is empty.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The ids, in ascending order.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let id = rest.trailing_zeros();
            (rest != 0).then(|| {
                rest &= rest - 1;
                NodeId(id)
            })
        })
    }
}

impl BitOr for PeerSet {
    type Output = Self;
    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl FromIterator<NodeId> for PeerSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(ids: I) -> Self {
        ids.into_iter().fold(Self::EMPTY, Self::with)
    }
}

impl fmt::Debug for PeerSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// The recipients of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipients {
    /// A single node, of any id.
    One(NodeId),
    /// Any number of nodes with ids below 64.
    Peers(PeerSet),
}

impl Recipients {
    /// The nodes, in ascending order.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        let (one, peers) = match self {
            Self::One(id) => (Some(id), PeerSet::EMPTY),
            Self::Peers(peers) => (None, peers),
        };
        one.into_iter().chain(peers.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_set_is_a_set() {
        let set: PeerSet = [NodeId(3), NodeId(0), NodeId(63), NodeId(3)].into_iter().collect();
        assert_eq!(set.len(), 3);
        assert_eq!(set.iter().collect::<Vec<_>>(), [NodeId(0), NodeId(3), NodeId(63)]);
        assert_eq!(set.without(NodeId(3)).len(), 2);
        assert_eq!(set.without(NodeId(900)), set);
        assert!(!set.contains(NodeId(64)));
        assert_eq!(set.minus(PeerSet::first(3)).iter().collect::<Vec<_>>(), [NodeId(3), NodeId(63)]);
        assert_eq!([set, PeerSet::first(3), PeerSet::EMPTY].map(PeerSet::end), [64, 3, 0]);
        assert_eq!(PeerSet::first(64).len(), 64);
        assert_eq!(PeerSet::first(0), PeerSet::EMPTY);
    }

    #[test]
    fn payloads_are_equal_however_they_are_cut() {
        let whole = Payload::from(Bytes::from_static(b"abcdef"));
        let pieces = Payload::Pieces([Bytes::from_static(b"ab"), Bytes::from_static(b"cdef")].into());
        assert_eq!(whole, pieces);
        assert_eq!(pieces.len(), 6);
        assert_ne!(whole, Payload::EMPTY);
        for text in ["abcdef", "xbcdef", "abxdef", "abcdex"] {
            for cut in 0..=text.len() {
                let other = Payload::Pieces([&text[..cut], "", &text[cut..]].map(Bytes::from).into());
                assert_eq!([pieces == other, other == pieces, other == whole], [text == "abcdef"; 3]);
            }
        }
    }

    #[test]
    fn a_slice_is_the_same_bytes() {
        let pieces: Payload = ["ab", "", "cdef", "g"].map(Bytes::from).into_iter().collect();
        let text = |payload: Payload| payload.pieces().iter().flatten().copied().collect::<Vec<_>>();
        for from in 0..=7 {
            for to in from..=7 {
                assert_eq!(text(pieces.slice(from, to - from)), b"abcdefg"[from..to]);
            }
        }
        assert!(matches!(pieces.slice(2, 4), Payload::Whole(_)), "of one piece");
    }

    #[test]
    fn a_head_is_its_bytes() {
        let head = Head { body_len: 7, kind: 1, from: NodeId(9), words: [1, 2, 3, 4, 5, 6], ..Head::default() };
        assert_eq!(Head::read_from_bytes(head.as_bytes()), Ok(head));
        assert_eq!(head.as_bytes()[0], 7, "little-endian");
    }
}
