//! Creating a log, and opening an existing one.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorumbench_protocols::{Lsn, Nanos};
use zerocopy::IntoBytes;

use super::directory::{self, Entry, Image, MARK, OnDisk, Pieces as _, segment_name, spare_name};
use super::error::{Problem, WalError};
use super::format::{BLOCK, DIRECT_BLOCK, Mark, SegmentHeader};
use super::recovery::{Heed, Recovered, Scan, scan};
use super::segment_thread::{FileOptions, Segment, free_bytes};
use super::writer::{Closed, Marks, Start, Wal};
use super::{Identity, Options, WalDurability};

/// Bytes that recovery reads from a segment at a time, unless a batch is larger.
const WINDOW: u64 = 1 << 20;
/// The free space that spare segments leave to other logs and to snapshots, in segments.
const MIN_FREE_SEGMENTS: u64 = 32;

impl Wal {
    /// Creates a log, and its directory if needed. Its first two segments are filled with zeros.
    ///
    /// # Errors
    /// [`Problem::Occupied`] if the directory holds a log; or if the system reports an error.
    pub fn create(options: Options, identity: Identity) -> Result<Self, WalError> {
        Self::create_with_spares(options, identity, &mut |spares| spares < 1)
    }

    /// Creates a log as [`create`](Self::create) does. After the first segment, it fills spare ones while the disk has plenty of
    /// room and `wants_more` accepts their number.
    pub fn create_with_spares(
        options: Options,
        identity: Identity,
        wants_more: &mut dyn FnMut(usize) -> bool,
    ) -> Result<Self, WalError> {
        let (dir, file_options) = (&options.dir, options.file_options());
        directory::create(dir, file_options.sync)?;
        if directory::list(dir)?.iter().any(|(_, entry)| *entry != Entry::Other) {
            return Err(WalError::new(dir, None, Problem::Occupied));
        }
        let block = options.block();
        let bytes = options.least_segment(block);
        let first = dir.join(spare_name(0));
        file_options.create_spare(&first, bytes)?;
        let mut current = file_options.prepare(1, bytes, Some(&first))?;
        let has_room = || rustix::fs::statvfs(dir).is_ok_and(|disk| free_bytes(&disk) / bytes >= MIN_FREE_SEGMENTS);
        let mut spares = Vec::new();
        while has_room() && wants_more(spares.len()) {
            let path = dir.join(spare_name(spares.len()));
            file_options.create_spare(&path, bytes)?;
            spares.push(path);
        }
        let header = SegmentHeader::new(&identity, block, 1, Lsn(1), current.len);
        current.at = u64::from(block);
        put(&dir.join(segment_name(1)), header.as_bytes(), 0, &file_options)?;
        let marks = Marks::create(dir, &identity, &file_options)?;
        let (closed, snapshots, zero) = (VecDeque::new(), VecDeque::new(), Lsn::ZERO);
        let start = Start { file_options, block, current, closed, spares, last: zero, release: zero, snapshots, marks };
        Self::start(options, identity, start)
    }

    /// Opens a log, and returns it with the recovered records. Removes a torn tail from the disk, and rewrites batches that
    /// may not have been acknowledged: the page cache may show data that a failed sync did not write.
    ///
    /// # Errors
    /// If the log is missing, corrupt or belongs to another node or run ([`Problem`]), in which case nothing is changed; or
    /// if the system reports an error.
    pub fn open(options: Options, identity: Identity) -> Result<(Self, Recovered), WalError> {
        let image = Image::open(&options.dir, WINDOW)?;
        let scan = scan(&image, &identity, Heed::All)?;
        if options.direct && scan.block != DIRECT_BLOCK {
            let (found, expected) = (scan.block.to_string(), DIRECT_BLOCK.to_string());
            let path = image.segment_path(0);
            return Err(WalError::new(&path, Some(0), Problem::Foreign { what: "block size", found, expected }));
        }
        let file_options = options.file_options();
        let spares = clean(&image, &scan, &file_options)?;
        cut(&image, &scan, &file_options)?;
        let marks = Marks::open(&options.dir, &identity, &scan, &file_options)?;
        let mut segments = VecDeque::new();
        for &(SegmentHeader { sequence, size, .. }, last) in &scan.segments {
            let path = image.dir.join(segment_name(sequence));
            let file = Arc::new(directory::open_to_write(&path, options.direct)?);
            let segment = Segment { sequence, file, len: size, at: scan.end };
            segments.push_back(Closed { segment, last });
        }
        let Some(Closed { segment: current, .. }) = segments.pop_back() else {
            unreachable!("a log that was read has a segment")
        };
        let Scan { block, last, release, .. } = scan;
        let snapshots = scan.snapshots.into();
        let start = Start { file_options, block, current, closed: segments, spares, last, release, snapshots, marks };
        Ok((Self::start(options, identity, start)?, scan.recovered))
    }
}

/// Removes unfinished files, snapshots without a record, and segments after the end of the log: even one with a damaged
/// header may hold complete batches. Files are removed in descending order, so that a crash leaves no gap. Returns the spare
/// segments.
fn clean(image: &Image<OnDisk>, scan: &Scan, file_options: &FileOptions) -> Result<Vec<PathBuf>, WalError> {
    let mut spares = Vec::new();
    let end = image.segments[scan.segments.len() - 1].0;
    for (path, entry) in directory::list(&image.dir)?.into_iter().rev() {
        let needless = match entry {
            Entry::Unfinished => true,
            Entry::Snapshot(lsn) => !scan.snapshots.contains(&lsn),
            Entry::Segment(sequence) => sequence > end,
            Entry::Mark | Entry::Spare | Entry::Other => false,
        };
        if needless {
            directory::remove(&path)?;
        } else if entry == Entry::Spare {
            spares.push(path);
        }
    }
    if file_options.sync {
        directory::sync(&image.dir)?;
    }
    Ok(spares)
}

/// Rewrites the batches that may not have been acknowledged, as they were read: the disk may hold less than the page cache.
/// Then overwrites everything after the end with zeros, and syncs.
pub(super) fn cut(image: &Image<OnDisk>, scan: &Scan, file_options: &FileOptions) -> Result<(), WalError> {
    for (index, (header, _)) in scan.segments.iter().enumerate() {
        let path = image.segment_path(index);
        let file = directory::open_to_write(&path, false)?;
        // The header was written together with the first batch.
        if Lsn(header.first) > scan.acknowledged {
            file.write_all_at(header.as_bytes(), 0).map_err(WalError::io(&path, "writing its header again"))?;
        }
        for batch in scan.unsure.iter().filter(|batch| batch.segment == index) {
            file.write_all_at(&batch.bytes, batch.at).map_err(WalError::io(&path, "writing its end again"))?;
        }
        if index + 1 == scan.segments.len() {
            let found = &image.segments[index].1;
            clear(&file, found, scan.end, file_options).map_err(WalError::io(&path, "cutting a torn tail off"))?;
        }
        if file_options.sync {
            file.sync_data().map_err(WalError::io(&path, "syncing it"))?;
        }
    }
    Ok(())
}

/// Overwrites everything from `at` on with zeros, where it is not zero already.
fn clear(file: &File, found: &OnDisk, mut at: u64, file_options: &FileOptions) -> io::Result<()> {
    while at < found.len() {
        let piece = found.read(at, found.window())?;
        if let Some(last) = piece.iter().rposition(|&byte| byte != 0) {
            file_options.write_zeros(file, at, at + last as u64 + 1)?;
        }
        at += piece.len() as u64;
    }
    Ok(())
}

impl Marks {
    fn create(dir: &Path, identity: &Identity, file_options: &FileOptions) -> Result<Self, WalError> {
        let path = dir.join(MARK);
        let mut both = [0; Mark::FILE];
        for generation in 0..2 {
            let at = Mark::offset(generation) as usize;
            both[at..at + size_of::<Mark>()].copy_from_slice(Mark::new(identity, generation, Lsn::ZERO).as_bytes());
        }
        fs::write(&path, []).map_err(WalError::io(&path, "creating it"))?;
        put(&path, &both, 0, file_options)?;
        if file_options.sync {
            directory::sync(dir)?;
        }
        Self::of(&path, 1, Lsn::ZERO)
    }

    fn open(dir: &Path, identity: &Identity, scan: &Scan, file_options: &FileOptions) -> Result<Self, WalError> {
        let path = dir.join(MARK);
        let generation = scan.generation.wrapping_add(1);
        put(&path, Mark::new(identity, generation, scan.last).as_bytes(), Mark::offset(generation), file_options)?;
        Self::of(&path, generation, scan.last)
    }

    fn of(path: &Path, generation: u64, written: Lsn) -> Result<Self, WalError> {
        let file = Arc::new(directory::open_to_write(path, false)?);
        Ok(Self { file, generation, written, at: Nanos::ZERO, under_way: false })
    }
}

/// Writes bytes in place, and syncs them unless syncing is off.
fn put(path: &Path, bytes: &[u8], at: u64, file_options: &FileOptions) -> Result<(), WalError> {
    let file = OpenOptions::new().write(true).open(path).map_err(WalError::io(path, "opening it"))?;
    file.write_all_at(bytes, at).map_err(WalError::io(path, "writing it"))?;
    if file_options.sync { file.sync_data().map_err(WalError::io(path, "syncing it")) } else { Ok(()) }
}

impl Options {
    pub(super) fn file_options(&self) -> FileOptions {
        let sync = self.durability == WalDurability::Fsync;
        FileOptions { dir: self.dir.clone(), direct: self.direct, sync, written: Arc::default() }
    }

    /// Bytes of a block.
    pub(super) fn block(&self) -> u32 {
        if self.direct { DIRECT_BLOCK } else { BLOCK }
    }

    /// Bytes of a segment: the configured size in whole blocks, at least eight.
    pub(super) fn least_segment(&self, block: u32) -> u64 {
        let block = u64::from(block);
        (self.segment_bytes as u64).next_multiple_of(block).max(8 * block)
    }
}
