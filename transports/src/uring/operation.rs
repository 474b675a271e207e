//! Operations of the kernel, their connections, and the encoding of both in one number.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use io_uring::types::Timespec;

use crate::framing::TooLong;
use crate::storage::Begun;

/// The owner of an operation: a connection's slot, with a number that no later user of the slot has; or the index of a
/// file write or sync, which is not reused until that completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tag {
    pub(super) slot: u16,
    pub(super) generation: u32,
}

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Op {
    Accept,
    Connect,
    Greet,
    Receive,
    Write,
    Cancel,
    WriteFile,
    SyncFile,
}

/// The outcome of a completed receive.
pub(super) enum Received {
    /// Bytes in a chunk that the kernel goes on with; its whole frames were taken.
    Part(usize, Result<(), TooLong>),
    /// Bytes at the end of a chunk that the kernel is done with.
    Rest(usize, BytesMut),
    /// There was no buffer.
    Starved,
}

/// A file write and its outcome, before any sync.
pub(super) type FileEnd = (Begun, io::Result<()>);

/// The longest sleep of an enter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Patience {
    None,
    For(Duration),
    Forever,
}

impl Tag {
    /// Returns the tag of a file write or a sync.
    pub(super) fn of_file(place: usize) -> Self {
        Self { slot: 0, generation: u32::try_from(place).expect("fewer than four billion at once") }
    }

    /// The place that [`of_file`](Self::of_file) was given.
    pub(super) fn place(self) -> usize {
        self.generation as usize
    }
}

impl Patience {
    pub(super) fn timespec(self) -> Option<Timespec> {
        match self {
            Self::For(timeout) => Some(timeout.into()),
            Self::None | Self::Forever => None,
        }
    }
}

const OPS: [Op; 8] =
    [Op::Accept, Op::Connect, Op::Greet, Op::Receive, Op::Write, Op::Cancel, Op::WriteFile, Op::SyncFile];

/// The number that an operation carries, and its completion brings back.
pub(super) fn encode(op: Op, tag: Tag) -> u64 {
    (op as u64) << 56 | u64::from(tag.slot) << 32 | u64::from(tag.generation)
}

/// Decodes what `encode` was given.
pub(super) fn decode(number: u64) -> (Op, Tag) {
    (OPS[(number >> 56) as usize], Tag { slot: (number >> 32) as u16, generation: number as u32 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_round_trip() {
        let tag = Tag { slot: u16::MAX, generation: u32::MAX - 1 };
        assert!(OPS.iter().all(|&op| decode(encode(op, tag)) == (op, tag)));
    }
}
