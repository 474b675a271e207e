//! Groups records into batches and encodes them for one write.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumbench_protocols::{Head, Lsn, Nanos, Record};
use quorumbench_transports::gather::Gather;
use quorumbench_transports::storage::FileBytes;
use zerocopy::IntoBytes;

use super::format::{BatchHeader, STUB, SegmentHeader, SnapshotHeader, seal};

/// Payload pieces below this size are copied next to their heads, which is cheaper than another entry in the gather list.
const COPIED_BELOW: usize = 1024;

/// Records waiting for a batch.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// Records with their time of arrival.
    records: VecDeque<(Nanos, Record)>,
    bytes: usize,
}

/// The size of the next batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) count: u32,
    /// Bytes of the batch's header and records, without padding.
    pub(super) bytes: usize,
}

impl Waiting {
    pub(super) fn push(&mut self, now: Nanos, record: Record, aside: Option<u8>) {
        self.bytes += stored(&record, aside);
        self.records.push_back((now, record));
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The arrival time of the first record.
    pub(super) fn since(&self) -> Option<Nanos> {
        self.records.front().map(|first| first.0)
    }

    pub(super) fn first(&self) -> Option<Lsn> {
        self.records.front().map(|(_, record)| record.lsn)
    }

    /// Sizes the next batch: records until `enough` bytes are reached, never above `most` unless the first record alone is.
    pub(super) fn extent(&self, enough: usize, most: usize, aside: Option<u8>) -> Extent {
        let mut extent = Extent { count: 0, bytes: BatchHeader::BYTES };
        for (_, record) in &self.records {
            let more = stored(record, aside);
            if extent.count > 0 && (extent.bytes >= enough || extent.bytes + more > most) {
                break;
            }
            extent = Extent { count: extent.count + 1, bytes: extent.bytes + more };
        }
        extent
    }

    /// Removes and returns the records of `extent`.
    pub(super) fn take(&mut self, extent: Extent) -> impl Iterator<Item = Record> {
        self.bytes -= extent.bytes - BatchHeader::BYTES;
        self.records.drain(..extent.count as usize).map(|(_, record)| record)
    }
}

/// Bytes that a record takes in the log.
fn stored(record: &Record, aside: Option<u8>) -> usize {
    Head::BYTES + if aside == Some(record.head.kind) { STUB } else { record.body.len() }
}

/// Appends the parts of a log file to a buffer.
pub(super) trait Fill {
    /// The first block of a segment.
    fn push_segment_header(&mut self, header: &SegmentHeader);
    /// The header of a batch.
    fn push_batch_header(&mut self, header: &BatchHeader);
    /// A record, with its checksum.
    fn push_record(&mut self, record: &Record);
    /// A snapshot's record in the log, with a checksum in place of the body.
    fn push_stub(&mut self, record: &Record, snapshot: &SnapshotHeader);
    /// Zeros up to a multiple of `block`.
    fn pad(&mut self, block: usize);
}

impl Fill for FileBytes {
    fn push_segment_header(&mut self, header: &SegmentHeader) {
        self.extend_from_slice(header.as_bytes());
        self.pad(header.block as usize);
    }

    fn push_batch_header(&mut self, header: &BatchHeader) {
        self.extend_from_slice(header.as_bytes());
    }

    fn push_record(&mut self, record: &Record) {
        let head = Head { body_len: record.body.len() as u32, ..record.head };
        let head = seal(record.lsn, &head, record.body.pieces());
        match self {
            Self::Gathered(gather) => {
                gather.push(&head, &record.body, COPIED_BELOW);
            }
            Self::Aligned(buffer) => {
                buffer.extend_from_slice(head.as_bytes());
                record.body.pieces().iter().for_each(|piece| buffer.extend_from_slice(piece));
            }
        }
    }

    fn push_stub(&mut self, record: &Record, snapshot: &SnapshotHeader) {
        let stub = Bytes::copy_from_slice(&snapshot.stub());
        let head = Head { body_len: record.body.len() as u32, ..record.head };
        self.extend_from_slice(seal(record.lsn, &head, std::slice::from_ref(&stub)).as_bytes());
        self.extend_from_slice(&stub);
    }

    fn pad(&mut self, block: usize) {
        const ZEROS: [u8; 4096] = [0; 4096];
        let len = self.len();
        self.extend_from_slice(&ZEROS[..len.next_multiple_of(block) - len]);
    }
}

/// The content of a snapshot's file.
pub(super) fn snapshot_file(record: &Record, snapshot: &SnapshotHeader) -> FileBytes {
    let mut gather = Gather::default();
    gather.append(snapshot.as_bytes());
    gather.append_payload(&record.body, COPIED_BELOW);
    FileBytes::Gathered(gather)
}
