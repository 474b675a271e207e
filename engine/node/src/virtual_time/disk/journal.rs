//! Journal on a simulated disk: what a crash leaves of it, and what a restarted node reads.
//!
//! A crash keeps the longest durable prefix, and whatever of the rest can be read back: the journal is encoded as bytes,
//! with holes and torn writes, and read up to the first wrong checksum. Each record has its own, so a crash can end the journal at
//! any record. As in the real log, the body of a node's own snapshot is stored some time after its record is durable.

use crc32c::crc32c;
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{Head, Lsn, Nanos, Payload, Record, SnapshotStage};
use zerocopy::{FromBytes, IntoBytes};

use super::{Disk, Written};
use crate::virtual_time::fault::SimFault;

/// Error for a damaged durable record. The node that owns it must no longer take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotten;

/// The mean number of writes that the log takes while a snapshot is stored.
const MEAN_SNAPSHOT_WRITES: u64 = 8;

impl Disk {
    /// Writes the records of a turn, and keeps them. Those of `snapshot_kind` hold snapshots.
    pub fn append(&mut self, records: &mut Vec<Record>, snapshot_kind: Option<u8>) {
        let Some(written) = Written::of(records) else { return };
        self.write(written);
        if !self.unstored.is_empty() && self.prng.below(MEAN_SNAPSHOT_WRITES) == 0 {
            self.unstored.clear();
            self.release(self.held_release);
        }
        let is_own = |record: &&Record| SnapshotStage::of(&record.head, snapshot_kind) == Some(SnapshotStage::Finished);
        self.unstored.extend(records.iter().filter(is_own).map(|record| record.lsn));
        self.records.append(records);
    }

    /// Removes all records before `begin`, once all snapshots are stored.
    pub fn release(&mut self, begin: Lsn) {
        if !self.unstored.is_empty() {
            self.held_release = begin;
            return;
        }
        let gone = self.records.partition_point(|record| record.lsn < begin);
        self.records.drain(..gone);
    }

    /// Simulates a power failure. Each write in progress is lost, kept, or kept in part.
    pub fn crash(&mut self) {
        let mut image = Vec::new();
        let durable = up_to(&self.records, self.durable);
        let mut rest = &self.records[durable..];
        for &(last, is_complete) in &self.syncs {
            let (written, later) = rest.split_at(up_to(rest, last));
            rest = later;
            let from = image.len();
            written.iter().for_each(|record| encode(record, &mut image));
            let kept = match (is_complete, self.options.torn) {
                (true, true) => image.len(),
                (false, true) => from + self.prng.below((image.len() - from) as u64 + 1) as usize,
                (_, false) => from,
            };
            image[kept..].fill(0);
        }
        self.injected[SimFault::TornTail] += u64::from(image.iter().any(|&byte| byte != 0));
        self.cut(durable + readable(&image));
        for lsn in std::mem::take(&mut self.unstored) {
            if let Ok(at) = self.records.binary_search_by_key(&lsn, |record| record.lsn) {
                (self.records[at].head.body_len, self.records[at].body) = (0, Payload::EMPTY);
            }
        }
        self.held_release = Lsn::ZERO;
        if self.mutant.is(Mutant::R16) {
            self.cut(0);
        }
        (self.last_end, self.stalled_until) = (Nanos::ZERO, Nanos::ZERO);
    }

    /// Cuts the journal after its first `count` records, which are durable. Ends all syncs.
    fn cut(&mut self, count: usize) {
        self.records.truncate(count);
        self.durable = self.records.last().map_or(Lsn::ZERO, |record| record.lsn);
        self.waiting = Written::default();
        self.syncs.clear();
    }

    /// Flips a bit of a durable record. Returns whether the journal is damaged.
    pub fn rot(&mut self) -> bool {
        let durable = up_to(&self.records, self.durable);
        if durable == 0 {
            return false;
        }
        let mut image = Vec::new();
        let victim = self.prng.below(durable as u64) as usize;
        encode(&self.records[victim], &mut image);
        let at = self.prng.below(image.len() as u64) as usize;
        image[at] ^= 1 << self.prng.below(8);
        self.rotten = readable(&image) == 0;
        if self.rotten && self.mutant.is(Mutant::R17) {
            self.cut(victim);
            self.rotten = false;
            return true;
        }
        self.rotten
    }

    /// Returns the records that a restarted node finds. A damaged durable record is an error, not a torn tail: if the node
    /// cut it off, it would forget its promises.
    pub fn read(&self) -> Result<&[Record], Rotten> {
        debug_assert!(self.is_idle(), "no write may be pending while a node is down");
        if self.rotten { Err(Rotten) } else { Ok(&self.records) }
    }
}

/// Returns the number of records up to `last`.
fn up_to(records: &[Record], last: Lsn) -> usize {
    records.partition_point(|record| record.lsn <= last)
}

/// Appends a record's head and body, and their checksum.
fn encode(record: &Record, image: &mut Vec<u8>) {
    let start = image.len();
    image.extend_from_slice(Head { body_len: record.body.len() as u32, ..record.head }.as_bytes());
    record.body.pieces().iter().for_each(|piece| image.extend_from_slice(piece));
    let crc = crc32c(&image[start..]);
    image.extend_from_slice(&crc.to_le_bytes());
}

/// Returns the number of records that can be read from the start of `image`.
fn readable(mut image: &[u8]) -> usize {
    let mut count = 0;
    while let Ok((head, _)) = Head::read_from_prefix(image)
        && let Some((record, rest)) = image.split_at_checked(Head::BYTES + head.body_len as usize)
        && let Some(rest) = rest.strip_prefix(&crc32c(record).to_le_bytes())
    {
        image = rest;
        count += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorumbench_protocols::Prng;

    use super::*;
    use crate::virtual_time::disk::DiskOptions;

    fn record(lsn: u64) -> Record {
        let body = Bytes::from(lsn.to_string().repeat(10));
        let head = Head { body_len: body.len() as u32, kind: 1, words: [lsn; 6], ..Head::default() };
        Record { lsn: Lsn(lsn), head, body: body.into() }
    }

    /// Returns a disk after this many writes of two records each, of which some are synced.
    fn disk(torn: bool, writes: u64, synced: &[u64], seed: u64) -> Disk {
        let mut disk = Disk::new(DiskOptions { torn, ..DiskOptions::default() }, Prng::new(seed));
        for write in 0..writes {
            disk.append(&mut vec![record(2 * write + 1), record(2 * write + 2)], None);
            disk.sync(Nanos(write)).expect("syncs overlap");
        }
        synced.iter().for_each(|&last| {
            disk.synced(Lsn(last));
        });
        disk
    }

    #[test]
    fn a_crash_keeps_what_was_durable() {
        let mut disk = disk(false, 3, &[2, 6], 1);
        disk.crash();
        assert_eq!(disk.read().map(<[_]>::len), Ok(2));
        assert_eq!(disk.synced(Lsn(4)), None, "a sync of before the crash is no news");
    }

    #[test]
    fn a_torn_tail_is_cut_at_the_first_bad_checksum() {
        let mut survivors = std::collections::BTreeSet::new();
        for seed in 0..200 {
            let mut disk = disk(true, 3, &[2, 6], seed);
            disk.crash();
            let records = disk.read().expect("not rotten");
            assert!((1..).zip(records).all(|(lsn, record)| record.lsn == Lsn(lsn)));
            survivors.insert(records.len());
        }
        assert_eq!(survivors.into_iter().collect::<Vec<_>>(), [2, 3, 6], "none, one, or all of the second write");
    }

    #[test]
    fn release_removes_only_the_released_records() {
        let mut disk = disk(false, 3, &[2, 4], 1);
        disk.release(Lsn(4));
        assert_eq!(disk.synced(Lsn(6)), Some(Lsn(6)));
        let lsns: Vec<_> = disk.read().expect("not rotten").iter().map(|record| record.lsn).collect();
        assert_eq!(lsns, [Lsn(4), Lsn(5), Lsn(6)]);
    }

    #[test]
    fn rot_is_no_torn_tail() {
        let mut disk = disk(false, 1, &[], 1);
        assert!(!disk.rot(), "nothing is durable yet");
        disk.synced(Lsn(2));
        assert!(disk.rot());
        assert_eq!(disk.read().map(<[_]>::len), Err(Rotten));
    }
}
