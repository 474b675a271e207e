//! Groups records into batches and encodes them for one write.

use std::collections::VecDeque;

use quorumbench_protocols::{Lsn, Nanos, Record};
use quorumbench_transports::storage::FileBytes;
use zerocopy::IntoBytes;

use super::format::BatchHeader;
use super::records::{max_bytes, packed_count, push_body, push_head, stored_aside};

/// Records waiting for a batch. Their sizes are the [most](max_bytes) that they can take.
#[derive(Debug)]
pub(super) struct Waiting {
    records: VecDeque<Record>,
    /// The last record of each turn, and the time of its arrival.
    turns: VecDeque<(Lsn, Nanos)>,
    bytes: usize,
    /// The last record that has left, and the last that has come.
    taken: Lsn,
    last: Lsn,
    snapshot_kind: Option<u8>,
}

/// The size of the next batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    /// The number of records, of which some may be packed ones.
    len: usize,
    pub(super) last: Lsn,
    /// The most bytes of the batch's header and records, without padding.
    pub(super) bytes: usize,
}

impl Waiting {
    pub(super) fn new(last: Lsn, snapshot_kind: Option<u8>) -> Self {
        Self { records: VecDeque::new(), turns: VecDeque::new(), bytes: 0, taken: last, last, snapshot_kind }
    }

    /// Takes a turn's records.
    ///
    /// # Panics
    /// If they do not follow the last one without a gap.
    pub(super) fn append(&mut self, now: Nanos, records: &mut Vec<Record>) {
        if records.is_empty() {
            return;
        }
        for record in &*records {
            self.last += packed_count(&record.head).unwrap_or(1);
            assert_eq!(record.lsn, self.last, "a journal without a gap");
            self.bytes += max_bytes(record, self.snapshot_kind);
        }
        self.turns.push_back((self.last, now));
        if self.records.is_empty() {
            // The two lists exchange their memory, so that no record moves.
            *records = std::mem::replace(&mut self.records, std::mem::take(records).into()).into();
        } else {
            self.records.extend(records.drain(..));
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The arrival time of the first record.
    pub(super) fn since(&self) -> Option<Nanos> {
        self.turns.front().map(|&(_, since)| since)
    }

    /// The first record of the next batch.
    pub(super) fn first(&self) -> Lsn {
        self.taken + 1
    }

    /// The last record appended.
    pub(super) fn last(&self) -> Lsn {
        self.last
    }

    /// Sizes the next batch: records until `enough` bytes are reached, never above `most` unless the first record alone is.
    pub(super) fn extent(&self, enough: usize, most: usize) -> Extent {
        let all = Extent { len: self.records.len(), last: self.last, bytes: BatchHeader::BYTES + self.bytes };
        if all.bytes <= enough.min(most) {
            return all;
        }
        let mut extent = Extent { len: 0, last: self.taken, bytes: BatchHeader::BYTES };
        for record in &self.records {
            let more = max_bytes(record, self.snapshot_kind);
            if extent.len > 0 && (extent.bytes >= enough || extent.bytes + more > most) {
                break;
            }
            extent = Extent { len: extent.len + 1, last: record.lsn, bytes: extent.bytes + more };
        }
        extent
    }

    /// Removes the records of `extent`, and appends them to `bytes` as a batch, without padding. Returns those whose bodies
    /// need files of their own.
    pub(super) fn encode(&mut self, extent: Extent, header: BatchHeader, bytes: &mut FileBytes) -> Vec<Record> {
        let start = bytes.len();
        bytes.extend_from_slice(header.as_bytes());
        let (mut aside, mut before) = (Vec::new(), None);
        for record in self.records.range(..extent.len) {
            push_head(bytes, record, before.replace(record));
            if stored_aside(&record.head, self.snapshot_kind).is_some() {
                aside.push(record.clone());
            } else {
                push_body(bytes, record);
            }
        }
        let header = header.with_records(bytes.runs(start + BatchHeader::BYTES));
        bytes.overwrite(start, header.as_bytes());
        self.bytes -= extent.bytes - BatchHeader::BYTES;
        self.records.drain(..extent.len);
        self.taken = extent.last;
        self.turns.drain(..self.turns.partition_point(|&(last, _)| last <= extent.last));
        aside
    }
}

/// Appends zeros up to a multiple of `block`.
pub(super) fn pad(bytes: &mut FileBytes, block: u32) {
    const ZEROS: [u8; 4096] = [0; 4096];
    let len = bytes.len();
    bytes.extend_from_slice(&ZEROS[..len.next_multiple_of(block as usize) - len]);
}
