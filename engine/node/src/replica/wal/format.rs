//! The format on disk: headers of segments, batches, snapshots and marks.
//!
//! All numbers are little-endian. Every header contains its own CRC-32C, computed with that field set to zero.

use bytes::Bytes;
use crc32c::{crc32c, crc32c_append};
use quorumbench_protocols::{Lsn, NodeId};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout};

use super::Identity;

/// The version of this format.
pub(super) const VERSION: u32 = 1;
/// Bytes of a block in a log written through the page cache. A disk writes a block whole or not at all.
pub(super) const BLOCK: u32 = 512;
/// Bytes of a block in a log written with `O_DIRECT`.
pub(super) const DIRECT_BLOCK: u32 = 4096;

const SEGMENT_MAGIC: [u8; 8] = *b"QBWALSEG";
const SNAPSHOT_MAGIC: [u8; 8] = *b"QBWALSNP";
const BATCH_MAGIC: u32 = u32::from_le_bytes(*b"QBba");
const MARK_MAGIC: u32 = u32::from_le_bytes(*b"QBmk");

/// A header that contains its own checksum.
pub(super) trait Sealed: FromBytes + IntoBytes + Immutable + Copy {
    fn crc(&mut self) -> &mut u32;

    /// Returns whether the header begins with the magic number of its type.
    fn has_magic(&self) -> bool;

    #[must_use]
    fn sealed(mut self) -> Self {
        *self.crc() = 0;
        let crc = crc32c(self.as_bytes());
        *self.crc() = crc;
        self
    }

    /// Reads a valid header from the start of `bytes`.
    fn read(bytes: &[u8]) -> Option<Self> {
        let (mut header, _) = Self::read_from_prefix(bytes).ok()?;
        if !header.has_magic() {
            return None;
        }
        let claimed = *header.crc();
        (*header.sealed().crc() == claimed).then_some(header)
    }
}

/// The header in the first block of a segment; the rest of the block is zeros.
#[repr(C)]
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout)]
pub(super) struct SegmentHeader {
    magic: [u8; 8],
    pub(super) version: u32,
    /// Bytes of a block. Batches begin at multiples of it.
    pub(super) block: u32,
    pub(super) run: u64,
    pub(super) node: u32,
    pub(super) group: u16,
    /// The kind of record whose body has its own file, or [`NO_KIND`].
    pub(super) snapshot_kind: u16,
    pub(super) protocol: [u8; 16],
    /// The segment's number, which is also in the file's name.
    pub(super) sequence: u64,
    /// The number of the first record.
    pub(super) first: u64,
    /// Bytes of the file.
    pub(super) size: u64,
    reserved: u32,
    crc: u32,
}

/// Marks a protocol without snapshot records: no record has this kind.
const NO_KIND: u16 = u16::MAX;

impl SegmentHeader {
    pub(super) fn new(identity: &Identity, block: u32, sequence: u64, first: Lsn, size: u64) -> Self {
        Self {
            magic: SEGMENT_MAGIC,
            version: VERSION,
            block,
            run: identity.run,
            node: identity.node.0,
            group: identity.group,
            snapshot_kind: identity.snapshot_kind.map_or(NO_KIND, u16::from),
            protocol: identity.protocol,
            sequence,
            first: first.0,
            size,
            reserved: 0,
            crc: 0,
        }
        .sealed()
    }

    /// The version in a segment's header, even if the header is damaged otherwise.
    pub(super) fn claimed_version(bytes: &[u8]) -> Option<u32> {
        let version = bytes.strip_prefix(&SEGMENT_MAGIC)?.first_chunk()?;
        Some(u32::from_le_bytes(*version))
    }

    /// Compares the header with `identity`. Returns the property that differs, its value in the log, and the expected value.
    pub(super) fn foreign(&self, identity: &Identity) -> Option<(&'static str, String, String)> {
        let ours = Self::new(identity, self.block, self.sequence, Lsn(self.first), self.size);
        let name = |name: &[u8; 16]| String::from_utf8_lossy(name).trim_end_matches('\0').to_owned();
        if self.run != ours.run {
            return Some(("run", format!("{:016x}", self.run), format!("{:016x}", ours.run)));
        }
        if self.node != ours.node {
            return Some(("node", NodeId(self.node).to_string(), NodeId(ours.node).to_string()));
        }
        if self.group != ours.group {
            return Some(("group", self.group.to_string(), ours.group.to_string()));
        }
        if self.protocol != ours.protocol || self.snapshot_kind != ours.snapshot_kind {
            return Some(("protocol", name(&self.protocol), name(&ours.protocol)));
        }
        None
    }
}

impl Sealed for SegmentHeader {
    fn crc(&mut self) -> &mut u32 {
        &mut self.crc
    }

    fn has_magic(&self) -> bool {
        self.magic == SEGMENT_MAGIC
    }
}

/// The header of a batch. `run` and `sequence` distinguish it from old batches in a recycled segment.
#[repr(C)]
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout)]
pub(super) struct BatchHeader {
    magic: u32,
    crc: u32,
    pub(super) run: u64,
    /// The segment's number.
    pub(super) sequence: u64,
    /// The number of the first record.
    pub(super) first: u64,
    /// The number of records.
    pub(super) count: u32,
    /// The checksum of the records.
    pub(super) records: u32,
    /// Bytes of header and records, without padding.
    pub(super) bytes: u64,
    /// The last durable record when the batch was built.
    pub(super) durable: u64,
    /// The first record still needed when the batch was built.
    pub(super) release: u64,
}

impl BatchHeader {
    pub(super) const BYTES: usize = size_of::<Self>();

    /// Returns the header of a batch whose records are not encoded yet.
    pub(super) fn new(run: u64, sequence: u64, first: Lsn, count: u32, durable: Lsn, release: Lsn) -> Self {
        let (first, durable, release) = (first.0, durable.0, release.0);
        Self { magic: BATCH_MAGIC, crc: 0, run, sequence, first, count, records: 0, bytes: 0, durable, release }
    }

    /// Completes the header with the size and the checksum of the encoded records.
    pub(super) fn with_records<'a>(self, runs: impl Iterator<Item = &'a [u8]>) -> Self {
        let add = |(bytes, crc), run: &[u8]| (bytes + run.len() as u64, crc32c_append(crc, run));
        let (bytes, records) = runs.fold((Self::BYTES as u64, 0), add);
        Self { records, bytes, ..self }.sealed()
    }
}

impl Sealed for BatchHeader {
    fn crc(&mut self) -> &mut u32 {
        &mut self.crc
    }

    fn has_magic(&self) -> bool {
        self.magic == BATCH_MAGIC
    }
}

/// A note of the last durable record, in a file beside the log. Two marks are written in turn, each in its own block.
#[repr(C)]
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout)]
pub(super) struct Mark {
    magic: u32,
    crc: u32,
    pub(super) run: u64,
    pub(super) node: u32,
    reserved: u32,
    /// Increases with each mark, to find the later of the two.
    pub(super) generation: u64,
    /// The last durable record.
    pub(super) durable: u64,
    padding: [u64; 3],
}

impl Mark {
    /// Bytes of the file of marks.
    pub(super) const FILE: usize = 2 * BLOCK as usize;

    pub(super) fn new(identity: &Identity, generation: u64, durable: Lsn) -> Self {
        let (run, node, durable) = (identity.run, identity.node.0, durable.0);
        Self { magic: MARK_MAGIC, crc: 0, run, node, reserved: 0, generation, durable, padding: [0; 3] }.sealed()
    }

    /// The mark's offset in the file.
    pub(super) fn offset(generation: u64) -> u64 {
        generation % 2 * u64::from(BLOCK)
    }
}

impl Sealed for Mark {
    fn crc(&mut self) -> &mut u32 {
        &mut self.crc
    }

    fn has_magic(&self) -> bool {
        self.magic == MARK_MAGIC
    }
}

/// The header of a snapshot's file. The body follows directly, up to the end of the file.
#[repr(C)]
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout)]
pub(super) struct SnapshotHeader {
    magic: [u8; 8],
    pub(super) run: u64,
    pub(super) lsn: u64,
    /// Bytes of body.
    pub(super) len: u64,
    pub(super) node: u32,
    /// The checksum of the body.
    pub(super) body: u32,
    reserved: u32,
    crc: u32,
    padding: [u64; 2],
}

impl SnapshotHeader {
    pub(super) const BYTES: usize = size_of::<Self>();

    pub(super) fn new(identity: &Identity, lsn: Lsn, body: &[Bytes]) -> Self {
        let (run, node, lsn) = (identity.run, identity.node.0, lsn.0);
        let len = body.iter().map(|piece| piece.len() as u64).sum();
        let (magic, body) = (SNAPSHOT_MAGIC, crc_of(body));
        Self { magic, run, lsn, len, node, body, reserved: 0, crc: 0, padding: [0; 2] }.sealed()
    }
}

impl Sealed for SnapshotHeader {
    fn crc(&mut self) -> &mut u32 {
        &mut self.crc
    }

    fn has_magic(&self) -> bool {
        self.magic == SNAPSHOT_MAGIC
    }
}

const _: () = assert!(BatchHeader::BYTES == 64 && size_of::<Mark>() == 64 && SnapshotHeader::BYTES == 64);

/// Returns the body of snapshot `lsn`, if `file` is complete.
pub(super) fn snapshot_body(identity: &Identity, lsn: Lsn, file: &Bytes) -> Option<Bytes> {
    let header = SnapshotHeader::read(file)?;
    let body = file.slice(SnapshotHeader::BYTES..);
    let ours = header.run == identity.run && header.node == identity.node.0 && header.lsn == lsn.0;
    (ours && header.len == body.len() as u64 && header.body == crc32c(&body)).then_some(body)
}

fn crc_of(pieces: &[Bytes]) -> u32 {
    pieces.iter().fold(0, |crc, piece| crc32c_append(crc, piece))
}
