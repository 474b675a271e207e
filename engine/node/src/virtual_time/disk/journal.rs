//! Journal on a simulated disk: what a crash leaves of it, and what a restarted node reads.
//!
//! A crash keeps the longest durable prefix, and whatever of the rest can be read back: the journal is encoded as bytes in
//! the format of the real log, with holes and torn writes, and read up to the first wrong checksum.

use bytes::{Buf, Bytes};
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{Lsn, Nanos, Record};
use zerocopy::IntoBytes;

use super::{Disk, Written};
use crate::replica::wal::format::{read_record, seal};
use crate::virtual_time::fault::SimFault;

/// Error for a damaged durable record. The node that owns it must no longer take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotten;

impl Disk {
    /// Writes the records of a turn, and keeps them.
    pub fn append(&mut self, records: &mut Vec<Record>) {
        if let Some(written) = Written::of(records) {
            self.write(written);
        }
        self.records.append(records);
    }

    /// Removes all records before `begin`.
    pub fn release(&mut self, begin: Lsn) {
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
        self.cut(durable + readable(image.into()));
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
        self.rotten = readable(image.into()) == 0;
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

/// Encodes a record in the format of the real log. Its number comes first, which the real log has in the header of a batch.
fn encode(record: &Record, image: &mut Vec<u8>) {
    image.extend_from_slice(&record.lsn.0.to_le_bytes());
    image.extend_from_slice(seal(record.lsn, &record.head, record.body.pieces()).as_bytes());
    record.body.pieces().iter().for_each(|piece| image.extend_from_slice(piece));
}

/// Returns the number of records that can be read from the start of `image`.
fn readable(mut image: Bytes) -> usize {
    let mut count = 0;
    while let Ok(lsn) = image.try_get_u64_le()
        && read_record(Lsn(lsn), &mut image, None).is_some()
    {
        count += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{Head, Prng};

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
            disk.append(&mut vec![record(2 * write + 1), record(2 * write + 2)]);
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
