//! Packed frames: the small frames of a burst under one header, with one handle on all their payloads.
//!
//! A packed frame has the header of its first frame, with a mark in [`Head::reserved`]. Its body has each payload after a length of
//! two bytes. The receiver unpacks it before anything else, so protocols, state machines and clients' sessions never see one.

use bytes::{Buf, Bytes};
use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{Frame, Head, Payload, Recipients, Transmit};

/// The mark in the high bits of [`Head::reserved`]. Below it are a bit for each word that grows by one from frame to frame, and 16
/// bits for the number of frames.
const MARK: u32 = 1 << 30;
const MARK_MASK: u32 = u32::MAX << 22;
const LENGTH_BYTES: usize = size_of::<u16>();
/// The size at which a packed frame is full. The receiver works on one while the next arrives.
const FULL_BYTES: usize = 32 << 10;

/// Returns the number of frames in a packed one; `None` for any other.
#[inline(always)]
pub fn packed_count(head: &Head) -> Option<usize> {
    (head.reserved & MARK_MASK == MARK).then_some(usize::from(head.reserved as u16))
}

/// Returns the number of frames that a frame stands for, and the bytes of their payloads.
#[inline(always)]
pub fn contents(head: &Head) -> (usize, usize) {
    let bytes = head.body_len as usize;
    packed_count(head).map_or((1, bytes), |count| (count, bytes.saturating_sub(count * LENGTH_BYTES)))
}

/// Appends packed frames for consecutive slots. `steps` is the increase of each of the header's words, which is 0 or 1.
pub(crate) fn pack_slots(to: Recipients, head: &Head, steps: [u64; 6], slots: &[Entry], out: &mut Vec<Transmit>) {
    pack(to, *head, steps, slots.iter().map(|slot| (slot.body.len(), slot.body.pieces())), out);
}

/// Appends packed frames for payloads, each of which is a length below 64 KiB and some pieces.
#[inline(always)]
pub(crate) fn pack<P: IntoIterator<Item: AsRef<[u8]>>>(
    to: Recipients,
    mut head: Head,
    steps: [u64; 6],
    payloads: impl ExactSizeIterator<Item = (usize, P)>,
    out: &mut Vec<Transmit>,
) {
    let mark = (16..).zip(steps).fold(MARK, |mark, (bit, step)| mark | (step as u32) << bit);
    let mut payloads = payloads.peekable();
    while let Some(&(len, _)) = payloads.peek() {
        let each = LENGTH_BYTES + len;
        let mut bytes = Vec::with_capacity((payloads.len() * each).min(FULL_BYTES + each));
        let mut count = 0;
        for (len, pieces) in payloads.by_ref() {
            bytes.extend_from_slice(&u16::try_from(len).expect("only small payloads are packed").to_le_bytes());
            pieces.into_iter().for_each(|piece| bytes.extend_from_slice(piece.as_ref()));
            count += 1;
            if bytes.len() >= FULL_BYTES {
                break;
            }
        }
        let packed = Head { body_len: bytes.len() as u32, reserved: mark | count, ..head };
        out.push(Transmit { to, head: packed, body: Bytes::from(bytes).into() });
        head.words.iter_mut().zip(steps).for_each(|(word, step)| *word += u64::from(count) * step);
    }
}

/// Replaces packed frames by those in them.
#[derive(Debug, Default)]
pub struct Unpacker {
    /// Buffer, reused each turn.
    waiting: Vec<Frame>,
}

impl Unpacker {
    /// Unpacks all of `inbox`, in order. Returns the number of malformed frames, of which only the complete ones at the front remain.
    #[inline]
    pub fn unpack(&mut self, inbox: &mut Vec<Frame>) -> u64 {
        let Some(first) = inbox.iter().position(|frame| packed_count(&frame.head).is_some()) else { return 0 };
        let mut malformed = 0;
        self.waiting.extend(inbox.drain(first..));
        for frame in self.waiting.drain(..) {
            match packed_count(&frame.head) {
                Some(count) => malformed += u64::from(unpack(&frame, count, inbox).is_none()),
                None => inbox.push(frame),
            }
        }
        malformed
    }
}

/// Appends the frames of a packed one; `None` if it is malformed.
#[inline(never)]
fn unpack(packed: &Frame, count: usize, inbox: &mut Vec<Frame>) -> Option<()> {
    let first = Head { reserved: 0, ..packed.head };
    let steps: [u64; 6] = std::array::from_fn(|at| u64::from(packed.head.reserved >> (16 + at) & 1));
    let head_of = move |index: usize, len: usize| Head {
        body_len: len as u32,
        words: std::array::from_fn(|at| first.words[at].wrapping_add(index as u64 * steps[at])),
        ..first
    };
    let (mut index, mut next, mut piece_end) = (0, 0, 0);
    let body_len = packed.body.len();
    for piece in packed.body.pieces() {
        let piece_start = piece_end;
        piece_end += piece.len();
        if next >= piece_end {
            continue;
        }
        let mut end = next - piece_start;
        let (whole, bytes) = whole_payloads(&piece[end..], count - index);
        inbox.extend((index..index + whole).map(move |index| {
            let start = end;
            let len = length_at(&piece[start..]);
            end += LENGTH_BYTES + len;
            // With `ManuallyDrop` and a change after the slice, the handle stays in registers. On the stack, moving it would cause a
            // store-forwarding stall.
            let mut body = std::mem::ManuallyDrop::new(piece.slice(start..end));
            body.advance(LENGTH_BYTES);
            Frame { body: Payload::Whole(std::mem::ManuallyDrop::into_inner(body)), head: head_of(index, len) }
        }));
        (index, next) = (index + whole, next + bytes);
        // The next payload goes on in another receive buffer.
        if next < piece_end {
            let part = |at: usize, len: usize| (at + len <= body_len).then(|| packed.body.slice(at, len));
            let len = length_at(&part(next, LENGTH_BYTES).filter(|_| index < count)?.pieces().concat());
            inbox.push(Frame { head: head_of(index, len), body: part(next + LENGTH_BYTES, len)? });
            (index, next) = (index + 1, next + LENGTH_BYTES + len);
        }
    }
    (index == count).then_some(())
}

/// Returns the number of the first complete payloads, which is at most `max`, and their bytes with their lengths.
#[inline(always)]
fn whole_payloads(bytes: &[u8], max: usize) -> (usize, usize) {
    let (mut rest, mut count) = (bytes, 0);
    while count < max && rest.len() >= LENGTH_BYTES && rest.len() - LENGTH_BYTES >= length_at(rest) {
        let len = length_at(rest);
        // Most payloads are as long as the one before. With a fixed step, the processor need not wait for each length.
        while let Some(after) = rest.get(LENGTH_BYTES + len..)
            && length_at(rest) == len
            && count < max
        {
            rest = after;
            count += 1;
        }
    }
    (count, bytes.len() - rest.len())
}

#[inline(always)]
fn length_at(bytes: &[u8]) -> usize {
    u16::from_le_bytes([bytes[0], bytes[1]]).into()
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{NodeId, Prng};

    use super::*;

    const STEPS: [u64; 6] = [0, 1, 0, 0, 0, 1];

    fn frame(index: u64, len: usize) -> Frame {
        let words = [7, 100 + index, 7, 0, 3, index];
        let head = Head { body_len: len as u32, kind: 2, group: 5, from: NodeId(1), words, ..Head::default() };
        Frame { head, body: Bytes::from(vec![index as u8; len]).into() }
    }

    fn packed(frames: &[Frame]) -> Vec<Frame> {
        let mut out = Vec::new();
        let payloads = frames.iter().map(|frame| (frame.body.len(), frame.body.pieces()));
        pack(Recipients::One(NodeId(0)), frames[0].head, STEPS, payloads, &mut out);
        out.into_iter().map(|Transmit { head, body, .. }| Frame { head, body }).collect()
    }

    /// Cuts a payload as receive buffers might.
    fn cut(body: &Payload, max_len: u64, prng: &mut Prng) -> Payload {
        let mut rest = Bytes::from(body.pieces().concat());
        let next = || (!rest.is_empty()).then(|| rest.split_to(rest.len().min(1 + prng.below(max_len) as usize)));
        std::iter::from_fn(next).collect()
    }

    fn parts(frames: &[Frame]) -> Vec<(Head, &Payload)> {
        frames.iter().map(|frame| (frame.head, &frame.body)).collect()
    }

    #[test]
    fn frames_come_out_as_they_went_in_however_the_bytes_are_cut() {
        let mut prng = Prng::new(1);
        for round in 0..200 {
            let (max_len, max_piece) = ([1, 3, 50, 2000][round % 4], [3, 100, 5000, 1 << 20, 1 << 20][round % 5]);
            let count = 1 + prng.below(if max_piece < 100 { 5 } else { 100 });
            let frames: Vec<_> = (0..count).map(|index| frame(index, prng.below(max_len) as usize)).collect();
            let mut inbox = packed(&frames);
            let stated = inbox.iter().map(|it| contents(&it.head)).fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1));
            assert_eq!(stated, (frames.len(), frames.iter().map(|it| it.body.len()).sum()));
            inbox.iter_mut().for_each(|frame| frame.body = cut(&frame.body, max_piece, &mut prng));
            let plain = vec![frame(900, 4)];
            let mut inbox = [plain.clone(), inbox, plain.clone()].concat();
            assert_eq!(Unpacker::default().unpack(&mut inbox), 0);
            assert_eq!(parts(&inbox), parts(&[plain.clone(), frames, plain].concat()));
        }
    }

    #[test]
    fn a_body_that_does_not_match_its_count_is_malformed() {
        let frames: Vec<_> = (0..3).map(|index| frame(index, 4)).collect();
        let whole = packed(&frames).remove(0);
        let short = (0..whole.body.len()).map(|len| Frame { body: whole.body.slice(0, len), ..whole.clone() });
        let counted = |count| Head { reserved: whole.head.reserved & !0xffff | count, ..whole.head };
        for wrong in short.chain([0, 2, 4].map(|count| Frame { head: counted(count), ..whole.clone() })) {
            let mut inbox = vec![wrong];
            assert_eq!(Unpacker::default().unpack(&mut inbox), 1);
            assert_eq!(parts(&inbox), parts(&frames[..inbox.len()]));
        }
    }
}
