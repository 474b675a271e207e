//! The two kinds of frames that the relay layer sends.

use bytes::BytesMut;
use quorumbench_protocols::{Frame, Head, NodeId, Payload, PeerSet};
use zerocopy::IntoBytes;

/// The header around a leader's frame. The body has that frame's header, a sequence number for each recipient in the order of
/// their ids, and the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The leader.
    pub origin: NodeId,
    /// The time at which it began to lead, by its own clock. Each epoch has sequence numbers of its own.
    pub(super) epoch: u64,
    pub(super) recipients: PeerSet,
    /// The recipients that the receiver must pass the frame on to.
    pub onward: PeerSet,
    /// The recipients that must not wait for earlier frames: any that they lack is lost.
    pub(super) may_skip: PeerSet,
    /// The recipients that come last in the routes.
    pub(super) demoted: PeerSet,
}

/// A follower's periodic message to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    pub(super) epoch: u64,
    /// The sequence number of the last frame that its protocol got.
    pub number: u32,
    /// The nodes to which its connection is closed, so that it cannot relay to them.
    pub(super) closed: PeerSet,
}

impl Envelope {
    /// Returns the bytes that an envelope adds to a frame: 64, plus 4 per recipient. The metrics `wire-bytes` and
    /// `copied-bytes` include them.
    pub const fn bytes(recipients: usize) -> usize {
        Head::BYTES + recipients * size_of::<u32>()
    }

    /// Decodes a header; `None` if it is of another kind.
    pub fn read(head: &Head) -> Option<Self> {
        if head.kind != ENVELOPE {
            return None;
        }
        let [origin, epoch, sets @ ..] = head.words;
        let [recipients, onward, may_skip, demoted] = sets.map(PeerSet::from_bits);
        Some(Self { origin: NodeId(origin.try_into().ok()?), epoch, recipients, onward, may_skip, demoted })
    }

    /// Returns the bytes of the leader's payload in a body.
    pub fn payload_bytes(&self, body: &Payload) -> usize {
        body.len().saturating_sub(Self::bytes(self.recipients.len()))
    }

    pub(super) fn head(self, from: NodeId, group: u16) -> Head {
        let Self { origin, epoch, recipients, onward, may_skip, demoted } = self;
        let words = [origin.0.into(), epoch, recipients.bits(), onward.bits(), may_skip.bits(), demoted.bits()];
        Head { kind: ENVELOPE, from, group, words, ..Head::default() }
    }

    /// Returns the body for a frame. Only its header and the numbers are written, into `chunk`.
    pub(super) fn seal(
        head: &Head,
        body: &Payload,
        numbers: impl Iterator<Item = u32>,
        chunk: &mut BytesMut,
    ) -> Payload {
        if chunk.capacity() < Self::bytes(PeerSet::CAPACITY) {
            chunk.reserve(CHUNK_BYTES);
        }
        chunk.extend_from_slice(head.as_bytes());
        numbers.for_each(|number| chunk.extend_from_slice(&number.to_le_bytes()));
        let prefix = chunk.split().freeze();
        if body.is_empty() {
            return prefix.into();
        }
        Payload::Pieces(std::iter::once(prefix).chain(body.pieces().iter().cloned()).collect())
    }

    /// Returns whether a correct node could send this to `id`. Then `onward` shrinks at each hop, so no frame can loop.
    pub(super) fn is_for(&self, id: NodeId, replicas: PeerSet) -> bool {
        replicas.contains(self.origin)
            && self.recipients.contains(id)
            && self.recipients.minus(replicas.without(self.origin)).is_empty()
            && self.onward.minus(self.recipients.without(id)).is_empty()
    }

    /// Returns a recipient's sequence number and the leader's frame; `None` if the body is malformed.
    pub fn open(&self, id: NodeId, body: &Payload) -> Option<(u32, Frame)> {
        let offset = Self::bytes(self.recipients.len());
        let len = body.len().checked_sub(offset)?;
        let mut head = Head::default();
        read_at(body, 0, head.as_mut_bytes());
        if head.kind >= Head::FIRST_FOREIGN_KIND || head.body_len as usize != len {
            return None;
        }
        let mut number = [0; size_of::<u32>()];
        read_at(body, Self::bytes(self.recipients.iter().position(|each| each == id)?), &mut number);
        // The general slice allocates, and most payloads lie in one piece.
        let body = match body.pieces().last() {
            Some(last) if last.len() >= len => last.slice(last.len() - len..).into(),
            _ => body.slice(offset, len),
        };
        Some((u32::from_le_bytes(number), Frame { head: Head { from: self.origin, ..head }, body }))
    }
}

impl Report {
    /// Decodes a header; `None` if it is of another kind.
    pub fn read(head: &Head) -> Option<Self> {
        let [epoch, number, closed, ..] = head.words;
        (head.kind == REPORT).then_some(Self { epoch, number: number as u32, closed: PeerSet::from_bits(closed) })
    }

    pub(super) fn head(self, from: NodeId, group: u16) -> Head {
        let words = [self.epoch, self.number.into(), self.closed.bits(), 0, 0, 0];
        Head { kind: REPORT, from, group, words, ..Head::default() }
    }
}

/// Returns whether a frame is an envelope or a report.
#[inline]
pub fn is_of_relays(head: &Head) -> bool {
    matches!(head.kind, ENVELOPE | REPORT)
}

/// Fills `target` with the bytes of `body` from `offset` on.
fn read_at(body: &Payload, mut offset: usize, mut target: &mut [u8]) {
    for piece in body.pieces() {
        let source = piece.get(offset..).unwrap_or_default();
        let (filled, rest) = target.split_at_mut(source.len().min(target.len()));
        filled.copy_from_slice(&source[..filled.len()]);
        offset = offset.saturating_sub(piece.len());
        target = rest;
    }
}

const ENVELOPE: u8 = Head::FIRST_FOREIGN_KIND + 0x20;
const REPORT: u8 = ENVELOPE + 1;
const CHUNK_BYTES: usize = 16 << 10;
