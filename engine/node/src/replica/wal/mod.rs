//! A node's log on disk: everything the protocol promised or accepted, made durable before any other node is told.
//!
//! [`Wal`] takes a turn's records, groups them into batches (group commit), and hands these out as writes for the driver's
//! ring: it never blocks. Writes may complete in any order; the node is told the longest durable prefix. Operations that
//! would block, such as creating and renaming files or writing snapshots, run on separate threads.
//!
//! # Files in the directory
//!
//! - `00000000000000000001.log` and on: *segments*, numbered without gaps, of a fixed size and all zeros before use.
//!   The first block is the header: format, run, node, protocol, and the segment's first record. A segment that lies before
//!   the last release is recycled under a later number.
//! - `spare-…`: files of zeros, written when the log is created. Each becomes a segment when none can be recycled.
//! - In a segment, *batches*, each beginning at a block and padded to whole blocks. A batch has a header of 64 bytes: its
//!   first record's number, the number of records and of bytes, and the last durable and the first needed record at the
//!   time it was built, and one CRC-32C of all its records. Each record is a head and a body. The heads of consecutive slots
//!   differ only in counters, so most take one byte (`records`).
//! - `snapshot-…`: the bodies of snapshot records, which are large. Each has its own file with a checksum, written under a
//!   temporary name, synced and renamed. The log holds only the head. Later records wait for the file of a snapshot that a peer
//!   has sent. A node's own snapshot repeats what its log has, so only the release of that log waits for it.
//! - `mark`: two slots, written in turn, with the last durable record. This file is not synced.
//!
//! # Torn or corrupt
//!
//! After a crash the log is read up to the first damaged or missing batch. If that batch was never acknowledged, the crash
//! explains the damage: its write was in flight. It is then a *torn tail*: the batch and everything after it, including
//! complete batches that were written at the same time, are overwritten with zeros, and the log continues there. If the
//! batch *was* acknowledged, no crash explains the damage. A node that continued would have forgotten a vote, or a command
//! that it helped to commit. It therefore refuses to start, and names the damaged file and byte.
//!
//! Each batch and each mark records how far the log was durable when it was built, and none is written before its claim is
//! true. Damage to an acknowledged batch is therefore detected if any later header was built after the acknowledgement,
//! wherever that header is and whatever is broken in between. Only the marks cover the last few acknowledged batches. A mark
//! follows after a millisecond without other writes. It survives the death of the process, but not a power failure, because
//! it is only in the page cache. One case thus goes unnoticed: a disk that loses data it had synced, *and* only at the very
//! end, *and* together with a power failure or a process death within that millisecond.
//!
//! No block holds parts of two batches, so a torn write cannot damage an acknowledged batch. Old data in a recycled segment
//! is never taken for a batch: its headers name another segment.
//!
//! After a failed write or sync, nothing more is reported durable. The kernel may have dropped the pages that it could not
//! write, and a second sync would then succeed without writing them. For the same reason, opening a log rewrites and syncs
//! everything that was not surely acknowledged before the node takes part.

mod batch;
mod directory;
mod error;
mod format;
mod open;
mod options;
mod reader;
pub(crate) mod records;
mod recovery;
mod segment_thread;
mod stats;
#[cfg(test)]
mod tests;
mod writer;

pub use directory::Image;
pub use directory::open_to_write;
pub use error::{Problem, WalError};
pub use options::{Identity, Options, WalDurability};
pub use recovery::{Cut, Recovered, read};
pub use stats::WalStats;
pub use writer::Wal;

pub use quorumbench_transports::storage::{FileError, FileWrite, FileWritten};
