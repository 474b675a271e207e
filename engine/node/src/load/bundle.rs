//! The format of a slot that holds several batches, because the leader has joined them.
//!
//! A bundle has a [`BatchHead`] that no client can send, the length of each batch, and then the batches as their clients wrote
//! them. Each batch keeps its own head, so sessions and responses work as they do for a batch that has a slot to itself.
//!
//! Each request thus adds 28 bytes to its slot: its head and its length.

use bytes::{BufMut, Bytes, BytesMut};
use quorumbench_protocols::Payload;
use zerocopy::IntoBytes;

use super::batch::{BatchHead, Reader};

/// Bytes that a bundle needs for the length of each batch.
pub const LENGTH_BYTES: usize = size_of::<u32>();

/// Joins batches into the contents of one slot, without copying them.
pub fn join(batches: impl ExactSizeIterator<Item = Payload>) -> Payload {
    let mut index = BytesMut::with_capacity(BatchHead::BYTES + LENGTH_BYTES * batches.len());
    index.put_slice(head_of(batches.len() as u32).as_bytes());
    let mut pieces = Vec::with_capacity(1 + batches.len());
    pieces.push(Bytes::new());
    for batch in batches {
        index.put_u32_le(batch.len() as u32);
        match batch {
            Payload::Whole(bytes) => pieces.push(bytes),
            Payload::Pieces(more) => pieces.extend_from_slice(&more),
        }
    }
    pieces[0] = index.freeze();
    Payload::Pieces(pieces.into())
}

/// Returns the batches in a slot: those of a bundle, a single one, or none if the slot holds something else. The list ends
/// before a batch that is malformed.
pub fn batches(slot: &Payload) -> impl Iterator<Item = (BatchHead, Payload)> {
    let single = BatchHead::read(slot).map(|head| (head, slot.clone()));
    let bundled = if single.is_none() { Bundled::of(slot) } else { None };
    single.into_iter().chain(bundled.into_iter().flatten())
}

/// Returns the number of commands in a slot.
pub fn commands(slot: &Payload) -> u64 {
    batches(slot).map(|(head, _)| u64::from(head.commands)).sum()
}

/// Returns the head of a bundle. [`BatchHead::read`] refuses its sequence.
fn head_of(batches: u32) -> BatchHead {
    BatchHead { client: u32::MAX, commands: batches, sequence: u64::MAX, unsettled: 0, after: 0 }
}

/// The remaining batches of a bundle.
struct Bundled<'a> {
    left: u32,
    lengths: Reader<'a>,
    /// The next batch begins `offset` bytes into these pieces.
    pieces: &'a [Bytes],
    offset: usize,
}

impl<'a> Bundled<'a> {
    fn of(slot: &'a Payload) -> Option<Self> {
        let mut lengths = Reader::new(slot);
        let mut head = BatchHead::default();
        if !lengths.fill(head.as_mut_bytes()) || head != head_of(head.commands) {
            return None;
        }
        let offset = (head.commands as usize).checked_mul(LENGTH_BYTES)?.checked_add(BatchHead::BYTES)?;
        Some(Self { left: head.commands, lengths, pieces: slot.pieces(), offset })
    }

    /// Takes the next bytes of one piece, at most `max_len`.
    fn next_part(&mut self, max_len: usize) -> Option<Bytes> {
        loop {
            let (piece, rest) = self.pieces.split_first()?;
            if self.offset < piece.len() {
                let start = self.offset;
                self.offset += max_len.min(piece.len() - start);
                return Some(piece.slice(start..self.offset));
            }
            self.offset -= piece.len();
            self.pieces = rest;
        }
    }
}

impl Iterator for Bundled<'_> {
    type Item = (BatchHead, Payload);

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let mut length = [0; LENGTH_BYTES];
        if !self.lengths.fill(&mut length) {
            return None;
        }
        let mut missing = u32::from_le_bytes(length) as usize;
        let mut last = self.next_part(missing)?;
        let mut earlier = Vec::new();
        while last.len() < missing {
            missing -= last.len();
            earlier.push(std::mem::replace(&mut last, self.next_part(missing)?));
        }
        let batch = if earlier.is_empty() { last.into() } else { earlier.into_iter().chain([last]).collect() };
        Some((BatchHead::read(&batch)?, batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::batch::Writer;

    fn three_batches() -> Vec<Payload> {
        let batch = |client: u32| {
            let mut chunk = BytesMut::new();
            let mut writer = Writer::new(&mut chunk, BatchHead::next(client, 5, 5, None));
            (0..client).for_each(|_| writer.command(|chunk| chunk.put_slice(b"command")));
            writer.finish().into()
        };
        (0..3).map(batch).collect()
    }

    fn bodies(slot: &Payload) -> Vec<Payload> {
        batches(slot).map(|(_, body)| body).collect()
    }

    #[test]
    fn batches_are_joined_and_taken_apart_without_a_copy() {
        let sent = three_batches();
        let slot = join(sent.iter().cloned());
        let addresses = |all: &[Payload]| all.iter().map(|batch| batch.pieces()[0].as_ptr()).collect::<Vec<_>>();
        assert_eq!(addresses(&bodies(&slot)), addresses(&sent));
        assert_eq!((commands(&slot), BatchHead::read(&slot)), (3, None));
        assert_eq!(bodies(&sent[2]), sent[2..]);
    }

    #[test]
    fn a_bundle_reads_the_same_in_pieces_of_any_size() {
        let sent = three_batches();
        let bytes = join(sent.iter().cloned()).pieces().concat();
        for size in 1..=bytes.len() {
            assert_eq!(bodies(&bytes.chunks(size).map(Bytes::copy_from_slice).collect()), sent, "{size}");
        }
    }

    #[test]
    fn a_truncated_bundle_has_only_its_whole_batches() {
        let sent = three_batches();
        let slot = join(sent.iter().cloned());
        for len in 0..slot.len() {
            let read = bodies(&slot.slice(0, len));
            assert!(read.len() < sent.len() && sent.starts_with(&read), "{len}");
        }
    }
}
