//! The log on a disk that crashes: writes complete in any order, and any blocks of the writes in flight may be missing.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use quorumbench_protocols::{Head, Lsn, Nanos, NodeId, Payload, Prng, Record, SnapshotStage};
use tempfile::TempDir;

use super::directory::{Entry, Image, MARK, list, segment_name, snapshot_name, unfinished_snapshot_name};
use super::open::cut;
use super::reader::Reader;
use super::records::pack;
use super::recovery::{Heed, Scan, openings, read_marks, scan};
use super::{Identity, Options, Problem, Wal};
use quorumbench_transports::storage::{FileWrite, FileWritten};

const SNAPSHOT_KIND: u8 = 9;
const IDENTITY: Identity = Identity {
    run: 0x1234_5678,
    node: NodeId(2),
    group: 0,
    protocol: *b"raft\0\0\0\0\0\0\0\0\0\0\0\0",
    snapshot_kind: Some(SNAPSHOT_KIND),
};
const BLOCK: usize = 512;

/// Uses memory if possible, because the tests create thousands of logs.
fn directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a directory")
}

fn record(lsn: Lsn, kind: u8, len: usize, prng: &mut Prng) -> Record {
    let body: Vec<u8> = (0..len).map(|_| prng.next_u64() as u8).collect();
    let words = [lsn.0, prng.next_u64(), 0, 0, 0, 0];
    let head = Head { body_len: len as u32, kind, words, ..Head::default() };
    Record { lsn, head, body: Bytes::from(body).into() }
}

/// A fault of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// Reports a sync without writing anything.
    Lies,
}

/// A node's log, its disk, and what the test expects of them.
struct Lab {
    dir: TempDir,
    prng: Prng,
    options: Options,
    wal: Option<Wal>,
    bug: Bug,
    pending: Vec<FileWrite>,
    /// All records written and not removed since, by number.
    written: Vec<Record>,
    acknowledged: Lsn,
    released: Lsn,
    /// The marks as they were when the log was opened. None was synced since.
    marks: Vec<u8>,
    /// The snapshots whose files the log did not know to be complete at the last crash.
    unstored: Vec<Lsn>,
    /// Snapshots that had no final name at a crash.
    torn_snapshots: u32,
    now: Nanos,
}

impl Lab {
    fn new(seed: u64, bug: Bug) -> Self {
        let (dir, mut prng) = (directory(), Prng::new(seed));
        let options = Options {
            max_batch: 300 + prng.below(2000) as usize,
            segment_bytes: 16 << 10,
            in_flight: 1 + prng.below(5) as usize,
            direct: prng.below(8) == 0,
            ..Options::new(dir.path())
        };
        let wal = Wal::create(options.clone(), IDENTITY).expect("a new log");
        let marks = fs::read(dir.path().join(MARK)).expect("marks");
        let (pending, written) = (Vec::new(), Vec::new());
        let (acknowledged, released, now) = (Lsn::ZERO, Lsn::ZERO, Nanos(1));
        Self {
            dir,
            prng,
            options,
            wal: Some(wal),
            bug,
            pending,
            written,
            acknowledged,
            released,
            marks,
            unstored: Vec::new(),
            torn_snapshots: 0,
            now,
        }
    }

    fn wal(&mut self) -> &mut Wal {
        self.wal.as_mut().expect("a log that is open")
    }

    fn append(&mut self) {
        let count = 1 + self.prng.below(4);
        let mut records = Vec::new();
        for _ in 0..count {
            let lsn = Lsn(self.written.len() as u64 + 1);
            let (kind, len) = match self.prng.below(40) {
                0..3 => (SNAPSHOT_KIND, 1500),
                3 => (1, 20_000),
                4..20 => (1, 900),
                _ => (1, 30),
            };
            let len = self.prng.below(len) as usize;
            let mut record = record(lsn, kind, len, &mut self.prng);
            if kind == SNAPSHOT_KIND {
                let stages = [SnapshotStage::Whole, SnapshotStage::Begun, SnapshotStage::Finished];
                record.head = stages[self.prng.below(3) as usize].mark(record.head);
            }
            self.written.push(record.clone());
            records.push(record);
        }
        if self.prng.below(4) == 0 {
            let mut first = record(Lsn(self.written.len() as u64 + 1), 1, 30, &mut self.prng);
            let bodies = vec![first.body.clone(); 1 + self.prng.below(40) as usize];
            pack(first.lsn, &first.head, [1, 0, 0, 0, 0, 0], &mut bodies.iter(), &mut records);
            for _ in bodies {
                self.written.push(first.clone());
                first.lsn += 1;
                first.head.words[0] += 1;
            }
        }
        let now = self.now;
        self.wal().append(now, &mut records).expect("a log that works");
    }

    fn submit(&mut self) {
        let mut writes = Vec::new();
        self.now += self.prng.below(400_000);
        loop {
            let now = self.now;
            let durable = self.wal().submit(now, &mut writes).expect("a log that works");
            self.acknowledge(durable);
            if !self.wal().waits_for_segment() {
                break;
            }
            std::thread::yield_now();
        }
        self.pending.append(&mut writes);
    }

    fn complete_one(&mut self) {
        if self.pending.is_empty() {
            return;
        }
        let FileWrite { id, file, offset, bytes, .. } = {
            let at = self.prng.below(self.pending.len() as u64) as usize;
            self.pending.remove(at)
        };
        let run: Vec<u8> = bytes.runs(0).flatten().copied().collect();
        if self.bug != Bug::Lies {
            write_through(&file, &run, offset).expect("a write");
        }
        self.now += 1;
        let now = self.now;
        let durable = self.wal().written(now, FileWritten { id, result: Ok(()), bytes }).expect("a log that works");
        self.acknowledge(durable);
    }

    fn acknowledge(&mut self, durable: Option<Lsn>) {
        let Some(durable) = durable else { return };
        assert!(durable > self.acknowledged && durable.0 <= self.written.len() as u64);
        self.acknowledged = durable;
        let snapshot = self.written[..durable.0 as usize].iter().rev().find(|record| record.head.kind == SNAPSHOT_KIND);
        let release = snapshot.map_or(Lsn::ZERO, |record| record.lsn);
        if release > self.released && self.prng.below(3) == 0 {
            self.released = release;
            self.wal().release(release);
        }
    }

    fn work(&mut self, steps: u64) {
        for _ in 0..steps {
            match self.prng.below(4) {
                0 => self.append(),
                1 => self.submit(),
                _ => self.complete_one(),
            }
        }
    }

    /// Simulates a power failure: any blocks of the writes in flight may be missing, and some are incomplete.
    fn crash(&mut self) {
        self.unstored = self.wal().unstored_snapshots().collect();
        self.wal = None;
        let all = self.prng.below(4);
        for FileWrite { file, offset, bytes, .. } in std::mem::take(&mut self.pending) {
            let run: Vec<u8> = bytes.runs(0).flatten().copied().collect();
            for (index, block) in run.chunks(BLOCK).enumerate() {
                let kept = match (all, self.prng.below(8)) {
                    (0, _) | (2.., 0..3) => 0,
                    (2.., 3) => self.prng.below(block.len() as u64) as usize,
                    _ => block.len(),
                };
                let at = offset + (index * BLOCK) as u64;
                write_through(&file, &block[..kept], at).expect("a write");
            }
        }
        self.crash_while_set_aside();
        let path = self.dir.path().join(MARK);
        let mut marks = fs::read(&path).expect("marks");
        for slot in 0..2 {
            if self.prng.below(2) == 0 {
                marks[slot * BLOCK..][..64].copy_from_slice(&self.marks[slot * BLOCK..][..64]);
            }
        }
        fs::write(path, marks).expect("marks");
    }

    /// Leaves some snapshots that are not acknowledged, or not stored, without a final name, some incomplete, and some missing.
    fn crash_while_set_aside(&mut self) {
        let dir = self.dir.path();
        for Record { lsn, head, body } in &mut self.written {
            if *lsn <= self.acknowledged && !self.unstored.contains(lsn) {
                continue;
            }
            let (named, unfinished) = (dir.join(snapshot_name(*lsn)), dir.join(unfinished_snapshot_name(*lsn)));
            let Ok(whole) = fs::metadata(&named).map(|file| file.len()) else { continue };
            self.torn_snapshots += 1;
            match self.prng.below(5) {
                0 | 1 => self.torn_snapshots -= 1,
                2 => fs::remove_file(&named).expect("a snapshot"),
                torn => {
                    fs::rename(&named, &unfinished).expect("a snapshot");
                    let file = fs::OpenOptions::new().write(true).open(&unfinished).expect("a snapshot");
                    file.set_len(if torn == 3 { whole } else { self.prng.below(whole + 1) }).expect("a cut");
                }
            }
            if !named.exists() && SnapshotStage::of(head, IDENTITY.snapshot_kind) == Some(SnapshotStage::Finished) {
                (head.body_len, *body) = (0, Payload::EMPTY);
            }
        }
    }

    /// Reads the log, and checks that the result does not depend on the size of the pieces.
    fn scan(&self) -> Scan {
        let image = Image::read(self.dir.path()).expect("a directory");
        let whole = scan(&image, &IDENTITY, Heed::All).unwrap_or_else(|error| panic!("{error}"));
        let window = self.prng.clone().below(10_000);
        let image = Image::open(self.dir.path(), window).expect("a directory");
        let pieces = scan(&image, &IDENTITY, Heed::All).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(format!("{pieces:?}"), format!("{whole:?}"), "in pieces of {window} bytes");
        whole
    }

    /// Checks that every acknowledged record is present, and that all records present are as written.
    fn check(&self, scan: &Scan) {
        assert!(scan.last >= self.acknowledged, "{} were acknowledged and {} are there", self.acknowledged, scan.last);
        assert!(scan.release <= self.released);
        assert!(self.unstored.iter().all(|&lsn| scan.release < lsn), "a release has not waited for its snapshot");
        let from = scan.release.0.max(1) as usize - 1;
        let expected = &self.written[from..scan.last.0 as usize];
        let records = &scan.recovered.records;
        assert_eq!(records.len(), expected.len());
        for (found, expected) in records.iter().zip(expected) {
            assert_eq!((found.lsn, found.head, &found.body), (expected.lsn, expected.head, &expected.body));
        }
    }

    /// Simulates a crash while a torn tail is removed.
    fn cut_in_part(&mut self, scan: &Scan) {
        let image = Image::read(self.dir.path()).expect("a directory");
        let end = scan.segments.len() - 1;
        for index in (end + 1..image.segments.len()).rev() {
            if self.prng.below(2) == 0 {
                break;
            }
            fs::remove_file(image.segment_path(index)).expect("a segment");
        }
        let (_, bytes) = &image.segments[end];
        let file = fs::OpenOptions::new().write(true).open(image.segment_path(end)).expect("a segment");
        for at in (scan.end as usize..bytes.len()).step_by(BLOCK) {
            if self.prng.below(2) == 0 {
                file.write_all_at(&[0; BLOCK], at as u64).expect("a write");
            }
        }
    }

    fn reopen(&mut self) {
        let (wal, recovered) = Wal::open(self.options.clone(), IDENTITY).unwrap_or_else(|error| panic!("{error}"));
        let last = wal.durable();
        assert!(recovered.records.last().is_none_or(|record| record.lsn == last));
        // The segment thread must not change the directory while it is read.
        drop(wal);
        self.written.truncate(last.0 as usize);
        self.acknowledged = last;
        self.unstored.clear();
        let again = self.scan();
        assert_eq!((again.last, &again.recovered.cut), (last, &None), "cut off for good");
        self.check(&again);
        self.marks = fs::read(self.dir.path().join(MARK)).expect("marks");
        self.wal = Some(Wal::open(self.options.clone(), IDENTITY).unwrap_or_else(|error| panic!("{error}")).0);
    }
}

/// Writes without `O_DIRECT`, which would require aligned memory.
fn write_through(file: &fs::File, bytes: &[u8], at: u64) -> std::io::Result<()> {
    use std::os::fd::AsRawFd;
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    fs::OpenOptions::new().write(true).open(path)?.write_all_at(bytes, at)
}

/// Runs a log through three crashes. Returns the number of torn tails, of those with intact batches after them, and of torn
/// snapshots.
fn live(seed: u64, bug: Bug) -> [u32; 3] {
    let mut lab = Lab::new(seed, bug);
    let (mut cut, mut behind) = (0, 0);
    for _ in 0..3 {
        let steps = lab.prng.below(150);
        lab.work(steps);
        lab.crash();
        let scan = lab.scan();
        lab.check(&scan);
        cut += u32::from(scan.recovered.cut.is_some());
        behind += u32::from(scan.recovered.cut.as_ref().is_some_and(|cut| cut.batches > 0));
        if lab.prng.below(2) == 0 {
            lab.cut_in_part(&scan);
            let again = lab.scan();
            assert_eq!(again.last, scan.last);
            lab.check(&again);
        }
        lab.reopen();
    }
    [cut, behind, lab.torn_snapshots]
}

#[test]
fn acknowledged_records_survive_any_crash() {
    for seed in 0..20 {
        live(seed, Bug::None);
    }
}

#[test]
#[ignore = "long"]
fn acknowledged_records_survive_the_crashes_of_hundreds_of_seeds() {
    let seeds: u64 = std::env::var("WAL_SEEDS").map_or(400, |seeds| seeds.parse().expect("a number"));
    let mut seen = [0; 3];
    for seed in 0..seeds {
        let more = std::panic::catch_unwind(|| live(seed, Bug::None)).unwrap_or_else(|_| panic!("seed {seed}"));
        seen = std::array::from_fn(|index| seen[index] + u64::from(more[index]));
    }
    let [cut, behind, torn] = seen;
    assert!(
        cut > seeds / 2 && behind > seeds / 4 && torn > seeds / 4,
        "{cut} torn tails, {behind} with more behind, {torn} torn snapshots"
    );
}

#[test]
fn a_disk_that_lies_is_found_out() {
    let silence = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| ()));
    let found = (0..20).filter(|&seed| std::panic::catch_unwind(|| live(seed, Bug::Lies)).is_err()).count();
    std::panic::set_hook(silence);
    assert!(found >= 19, "{found} of 20");
}

/// A log of many batches written in order, all acknowledged.
fn orderly(seed: u64, turns: usize) -> Lab {
    let mut lab = Lab::new(seed, Bug::None);
    lab.options.direct = false;
    for _ in 0..turns {
        lab.append();
        while !lab.wal().is_idle() {
            lab.submit();
            lab.complete_one();
        }
    }
    lab.wal = None;
    lab
}

/// Recovery without the evidence of acknowledgements loses records, so the check above can fail.
#[test]
fn a_log_that_asks_nobody_forgets() {
    let lab = orderly(3, 12);
    let mut image = Image::read(lab.dir.path()).expect("a directory");
    let whole = scan(&image, &IDENTITY, Heed::All).expect("a log");
    let index = whole.segments.len() - 1;
    let mut bytes = image.segments[index].1.to_vec();
    bytes[whole.end as usize - BLOCK + 70] ^= 1;
    bytes[BLOCK + 70] ^= 1;
    image.segments[index].1 = bytes.into();
    let heedless = scan(&image, &IDENTITY, Heed::Nothing).expect("it thinks nothing of it");
    assert!(heedless.last < lab.acknowledged);
    let error = scan(&image, &IDENTITY, Heed::All).expect_err("it says what is lost");
    assert!(matches!(error.problem, Problem::Lost { acknowledged, .. } if acknowledged == lab.acknowledged), "{error}");
    assert!(error.to_string().contains(&segment_name(image.segments[index].0)), "{error}");
}

/// After a failed sync, the page cache holds data that the disk does not have, and the kernel may drop it at any moment.
#[test]
fn recovery_rewrites_records_that_may_not_be_durable() {
    let mut lab = orderly(7, 12);
    lab.options.max_batch = 1 << 20;
    let file_options = lab.options.file_options();
    lab.wal = Some(Wal::open(lab.options.clone(), IDENTITY).expect("a log").0);
    // A batch in its own segment, never acknowledged.
    let large = record(Lsn(lab.written.len() as u64 + 1), 1, 20_000, &mut lab.prng);
    lab.written.push(large.clone());
    lab.wal().append(Nanos(1), &mut vec![large]).expect("a log that works");
    while lab.pending.is_empty() {
        lab.submit();
    }
    let FileWrite { file, offset, bytes, .. } = lab.pending.remove(0);
    assert_eq!(offset, 0, "with the header of its segment");
    let run: Vec<u8> = bytes.runs(0).flatten().copied().collect();
    file.write_all_at(&run, 0).expect("a write");
    lab.wal = None;
    let image = Image::open(lab.dir.path(), 4096).expect("a directory");
    let read = scan(&image, &IDENTITY, Heed::All).expect("a log");
    assert_eq!(read.last.0, lab.written.len() as u64);
    file.write_all_at(&vec![0; run.len()], 0).expect("it is dropped");
    cut(&image, &read, &file_options).expect("it is written again");
    lab.acknowledged = read.last;
    lab.check(&lab.scan());
}

/// Memory depends on the records still needed, not on the length of the log.
#[test]
fn recovery_does_not_keep_released_records() {
    let lab = orderly(5, 400);
    let image = Image::open(lab.dir.path(), BLOCK as u64).expect("a directory");
    let openings = openings(&image, &IDENTITY).expect("segments");
    let mut reader = Reader::new(&image, &IDENTITY, &openings, Heed::All);
    let mark = read_marks(&image, &IDENTITY).expect("marks");
    reader.acknowledge(Lsn(mark.durable));
    reader.walk().expect("a log");
    let (kept, needed) = (reader.records.len(), lab.written.len() - reader.release().0 as usize + 1);
    let gone = reader.release().0 - reader.first.0;
    assert!(kept == needed && gone > 10, "{kept} records are kept of {needed} that are needed, {gone} were not");
    let unsure = reader.into_scan(0, 0).unsure.len();
    assert_eq!(unsure, 0, "all of them were acknowledged");
}

#[test]
fn released_segments_are_reused() {
    let lab = orderly(5, 400);
    let sequences: Vec<u64> = Image::read(lab.dir.path()).expect("a directory").segments.iter().map(|s| s.0).collect();
    assert!(sequences[0] > 5 && sequences.len() < 12, "{sequences:?}");
    lab.check(&lab.scan());
    assert!(fs::metadata(Path::new(lab.dir.path()).join(segment_name(1))).is_err());
}

#[test]
fn a_log_in_use_writes_no_zeros_and_keeps_its_spares_across_a_restart() {
    const SEGMENT_BYTES: usize = 256 << 10;
    let dir = directory();
    let options = Options { segment_bytes: SEGMENT_BYTES, ..Options::new(dir.path()) };
    let spares = || list(dir.path()).expect("a folder").iter().filter(|(_, entry)| *entry == Entry::Spare).count();
    let created = Wal::create_with_spares(options.clone(), IDENTITY, &mut |spares| spares < 4).expect("a new log");
    assert!(created.stats().prepared_bytes >= 5 * SEGMENT_BYTES as u64);
    drop(created);
    assert_eq!(spares(), 3, "one has become the second segment");

    let (mut wal, _) = Wal::open(options.clone(), IDENTITY).expect("a log");
    let (mut prng, mut writes) = (Prng::new(1), Vec::new());
    for lsn in (1..=100).map(Lsn) {
        wal.append(Nanos(1), &mut vec![record(lsn, 1, 30_000, &mut prng)]).expect("a log that works");
        while wal.durable() < lsn {
            wal.submit(Nanos(1), &mut writes).expect("a log that works");
            for FileWrite { id, file, offset, bytes, .. } in writes.drain(..) {
                write_through(&file, &bytes.runs(0).flatten().copied().collect::<Vec<_>>(), offset).expect("a write");
                wal.written(Nanos(1), FileWritten { id, result: Ok(()), bytes }).expect("a log that works");
            }
        }
    }
    let stats = wal.stats();
    assert!(stats.bytes > 10 * SEGMENT_BYTES as u64 && stats.prepared_bytes < stats.bytes / 100, "{stats:?}");
    drop(wal);
    assert_eq!((spares(), Wal::open(options, IDENTITY).expect("a log").1.records.len()), (0, 100));
}
