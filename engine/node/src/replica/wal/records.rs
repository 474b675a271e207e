//! The records of a batch on disk: each is a tag of one byte, the part of its head that the tag does not give, and its body.
//!
//! | tag | the head |
//! |---|---|
//! | 0 | follows whole |
//! | `0b10xx_xxxx` | is that of the record before, with 1 added to each word whose bit is set |
//! | `0b11xx_xxxx` | is the same, except for the length of the body, which follows in four bytes |
//!
//! The body of a snapshot is left out, because it has its own file.
//!
//! A [`Record`] takes 128 bytes of memory and a reference count, which is more than a small batch does. So the slots of a burst are
//! encoded at once, and pass through the node as one *packed* record.

use bytes::{Buf, Bytes};
use quorumbench_protocols::{Head, Lsn, Payload, Record, SnapshotStage};
use quorumbench_transports::storage::FileBytes;
use zerocopy::{FromBytes, IntoBytes};

const WHOLE_HEAD: u8 = 0;
const NEXT_HEAD: u8 = 0x80;
const NEW_LENGTH: u8 = 0x40;
/// Payload pieces below this size are copied next to their heads, which is cheaper than another entry in the gather list.
const COPIED_BELOW: usize = 1024;

/// The kind and the reserved word in the head of a packed record. Its first word is the number of records in its body.
const PACKED: (u8, u32) = (u8::MAX, u32::MAX);
/// The size at which a packed record is full. It is a small part of the smallest segment.
const PACKED_BYTES: usize = 16 << 10;

/// Returns the number of records in a packed one; `None` for any other.
#[inline(always)]
pub(super) fn packed_count(head: &Head) -> Option<u64> {
    ((head.kind, head.reserved) == PACKED).then_some(head.words[0])
}

/// Appends packed records for a burst of slots. Each has the number of the last record in it.
pub(crate) fn pack(
    mut lsn: Lsn,
    first: &Head,
    steps: [u64; 6],
    bodies: &mut dyn ExactSizeIterator<Item = &Payload>,
    records: &mut Vec<Record>,
) {
    let tag = steps.iter().enumerate().fold(NEXT_HEAD, |tag, (at, &step)| tag | (step as u8) << at);
    let mut head = *first;
    while let Some(body) = bodies.next() {
        let mut len = body.len();
        let expected = (bodies.len() * (1 + len)).min(PACKED_BYTES) + 1 + Head::BYTES + len;
        let mut bytes = Vec::with_capacity(expected);
        bytes.push(WHOLE_HEAD);
        bytes.extend_from_slice(Head { body_len: len as u32, ..head }.as_bytes());
        body.pieces().iter().for_each(|piece| bytes.extend_from_slice(piece));
        let mut count = 1;
        while bytes.len() < PACKED_BYTES
            && let Some(body) = bodies.next()
        {
            if body.len() == len {
                bytes.push(tag);
            } else {
                len = body.len();
                bytes.push(tag | NEW_LENGTH);
                bytes.extend_from_slice(&(len as u32).to_le_bytes());
            }
            body.pieces().iter().for_each(|piece| bytes.extend_from_slice(piece));
            count += 1;
        }
        head.words.iter_mut().zip(steps).for_each(|(word, step)| *word += count * step);
        lsn += count;
        let ((kind, reserved), body_len) = (PACKED, bytes.len() as u32);
        let head = Head { body_len, kind, reserved, words: [count, 0, 0, 0, 0, 0], ..Head::default() };
        records.push(Record { lsn: lsn - 1, head, body: Bytes::from(bytes).into() });
    }
}

/// Passes a record to `visit`, or each of those that are packed in it.
pub(crate) fn unpack(record: &Record, mut visit: impl FnMut(&Record)) {
    let Some(count) = packed_count(&record.head) else { return visit(record) };
    let (mut bytes, mut before) = (record.body.pieces()[0].clone(), None);
    for later in (0..count).rev() {
        let (head, body) = read(&mut bytes, before.as_ref(), None).expect("it was packed here");
        visit(&Record { lsn: record.lsn - later, head, body: body.into() });
        before = Some(head);
    }
}

/// Returns the stage of a record whose body has its own file.
#[inline(always)]
pub(super) fn stored_aside(head: &Head, snapshot_kind: Option<u8>) -> Option<SnapshotStage> {
    SnapshotStage::of(head, snapshot_kind).filter(|&stage| stage != SnapshotStage::Begun)
}

/// Returns the most bytes that a record takes in a batch.
#[inline(always)]
pub(super) fn max_bytes(record: &Record, snapshot_kind: Option<u8>) -> usize {
    1 + Head::BYTES + if stored_aside(&record.head, snapshot_kind).is_some() { 0 } else { record.body.len() }
}

/// Appends a record's head, given the record before it in its batch. The body of a packed record has its heads.
#[inline(always)]
pub(super) fn push_head(bytes: &mut FileBytes, record: &Record, before: Option<&Record>) {
    if packed_count(&record.head).is_some() {
        return;
    }
    let body_len = record.body.len() as u32;
    match before.and_then(|before| Some((steps(&before.head, &record.head)?, before.body.len() as u32))) {
        Some((steps, len)) if len == body_len => bytes.extend_from_slice(&[NEXT_HEAD | steps]),
        Some((steps, _)) => {
            bytes.extend_from_slice(&[NEXT_HEAD | NEW_LENGTH | steps]);
            bytes.extend_from_slice(&body_len.to_le_bytes());
        }
        None => {
            bytes.extend_from_slice(&[WHOLE_HEAD]);
            bytes.extend_from_slice(Head { body_len, ..record.head }.as_bytes());
        }
    }
}

#[inline(always)]
pub(super) fn push_body(bytes: &mut FileBytes, record: &Record) {
    match bytes {
        FileBytes::Gathered(gather) => _ = gather.append_payload(&record.body, COPIED_BELOW),
        FileBytes::Aligned(buffer) => record.body.pieces().iter().for_each(|piece| buffer.extend_from_slice(piece)),
    }
}

/// Returns a bit for each word that has grown by 1; `None` if the heads differ otherwise than in these and in their lengths.
#[inline(always)]
fn steps(before: &Head, head: &Head) -> Option<u8> {
    let envelope = |head: &Head| (head.kind, head.flags, head.group, head.from, head.reserved);
    let (mut bits, mut all) = (0, 0);
    for (at, (word, before)) in head.words.iter().zip(before.words).enumerate() {
        let step = word.wrapping_sub(before);
        bits |= step << at;
        all |= step;
    }
    (all <= 1 && envelope(before) == envelope(head)).then_some(bits as u8)
}

/// Takes a record from the front of a batch's `bytes`, given the head before it. Returns `None` if it is incomplete or invalid.
pub(super) fn read(bytes: &mut Bytes, before: Option<&Head>, snapshot_kind: Option<u8>) -> Option<(Head, Bytes)> {
    let head = match bytes.try_get_u8().ok()? {
        WHOLE_HEAD => {
            let (head, _) = Head::read_from_prefix(bytes).ok()?;
            bytes.advance(Head::BYTES);
            head
        }
        tag @ NEXT_HEAD.. => {
            let before = before?;
            let body_len = if tag & NEW_LENGTH == 0 { before.body_len } else { bytes.try_get_u32_le().ok()? };
            let words = std::array::from_fn(|at| before.words[at].wrapping_add(u64::from(tag >> at & 1)));
            Head { body_len, words, ..*before }
        }
        _ => return None,
    };
    let len = if stored_aside(&head, snapshot_kind).is_some() { 0 } else { head.body_len as usize };
    (len <= bytes.len()).then(|| (head, bytes.split_to(len)))
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{NodeId, Prng};

    use super::*;

    /// Returns the encoded records, after checking that they are read back.
    fn encoded(records: &[Record]) -> Bytes {
        let mut bytes = FileBytes::new(false);
        for (at, record) in records.iter().enumerate() {
            push_head(&mut bytes, record, records[..at].last());
            push_body(&mut bytes, record);
        }
        let all: Bytes = bytes.runs(0).flatten().copied().collect();
        let (mut rest, mut before) = (all.clone(), None);
        for record in records {
            let (head, body) = read(&mut rest, before.as_ref(), None).expect("a record");
            assert_eq!((head, &body.into()), (record.head, &record.body));
            before = Some(head);
        }
        assert!(rest.is_empty() && all.len() <= records.iter().map(|record| max_bytes(record, None)).sum());
        all
    }

    fn record(head: Head) -> Record {
        Record { lsn: Lsn::ZERO, head, body: Bytes::from(vec![head.words[1] as u8; head.body_len as usize]).into() }
    }

    #[test]
    fn consecutive_slots_take_one_byte_besides_their_bodies() {
        let slot = |slot| record(Head { body_len: 50, words: [7, slot, 7, 7, 0, 0], ..Head::default() });
        assert_eq!(encoded(&(1..=100).map(slot).collect::<Vec<_>>()).len(), Head::BYTES + 100 * 51);
    }

    #[test]
    fn a_packed_burst_has_the_records_of_its_slots() {
        let mut prng = Prng::new(2);
        for slots in [1, 2, 300, 3000] {
            let slot = |at| {
                let body_len = [0, 50, 50, 50, 50, 2000][prng.below(6) as usize];
                let head = Head { body_len, kind: 3, words: [7, 20 + at, at, 7, 0, 0], ..Head::default() };
                Record { lsn: Lsn(10 + at), ..record(head) }
            };
            let plain: Vec<_> = (0..slots).map(slot).collect();
            let (mut packed, mut unpacked) = (Vec::new(), Vec::new());
            pack(
                Lsn(10),
                &plain[0].head,
                [0, 1, 1, 0, 0, 0],
                &mut plain.iter().map(|record| &record.body),
                &mut packed,
            );
            packed.iter().for_each(|packed| unpack(packed, |record| unpacked.push(record.clone())));
            assert_eq!(format!("{unpacked:?}"), format!("{plain:?}"));
            assert!(packed.iter().all(|packed| packed.body.len() < PACKED_BYTES + 2100));
        }
    }

    #[test]
    fn any_change_of_a_head_is_read_back() {
        let (mut prng, mut head) = (Prng::new(1), Head::default());
        let next = |_| {
            for _ in 0..prng.below(4) {
                let step = [1, 1, 1, 2, u64::MAX, 1 << 63][prng.below(6) as usize];
                match prng.below(12) as usize {
                    at @ 0..6 => head.words[at] = head.words[at].wrapping_add(step),
                    6 => head.body_len = prng.below(2000) as u32,
                    7 => head.kind ^= 1,
                    8 => head.flags ^= 1,
                    9 => head.group ^= 1,
                    10 => head.from = NodeId(head.from.0 ^ 1),
                    _ => head.reserved ^= 1,
                }
            }
            record(head)
        };
        encoded(&(0..5000).map(next).collect::<Vec<_>>());
    }
}
