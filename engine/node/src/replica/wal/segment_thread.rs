//! Threads for slow file operations: preparing segments, writing snapshots, and removing files that are no longer needed.
//! The node's thread thus never waits for the directory. A thread's tasks run in order.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use quorumbench_protocols::{Lsn, Payload};
use quorumbench_transports::helpers;
use rustix::fs::{Advice, FallocateFlags, StatVfs};
use zerocopy::IntoBytes;

use super::Identity;
use super::directory::{self, UNFINISHED_SEGMENT, segment_name, snapshot_name, unfinished_snapshot_name};
use super::error::WalError;
use super::format::{DIRECT_BLOCK, SnapshotHeader};

/// A segment open for writing.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) sequence: u64,
    pub(super) file: Arc<File>,
    /// Bytes of the file.
    pub(super) len: u64,
    /// The offset of the next batch.
    pub(super) at: u64,
}

/// A task for the thread.
#[derive(Debug)]
pub(super) enum SegmentTask {
    /// Prepare segment `sequence` with at least `bytes` bytes, recycling the file `from` if given.
    Prepare { sequence: u64, bytes: u64, from: Option<PathBuf> },
    /// Remove a segment.
    Remove(PathBuf),
    /// Write a record's snapshot to its own file, which gets its final name when complete.
    SetAside(Identity, Lsn, Payload),
    /// Remove the snapshots of these records.
    Forget(Vec<Lsn>),
}

/// The result of a task.
#[derive(Debug)]
pub(super) enum Done {
    Prepared(Segment),
    SetAside(Lsn),
}

/// A handle to the thread.
#[derive(Debug)]
pub(super) struct SegmentThread {
    /// `None` tells the thread to end.
    tasks: Option<Sender<SegmentTask>>,
    done: Receiver<Result<Done, WalError>>,
    thread: Option<JoinHandle<()>>,
    written: Arc<AtomicU64>,
}

/// Settings for writing files.
#[derive(Clone, Debug)]
pub(super) struct FileOptions {
    pub(super) dir: PathBuf,
    pub(super) direct: bool,
    /// Sync files and directories.
    pub(super) sync: bool,
    /// Bytes written so far: zeros, and snapshots.
    pub(super) written: Arc<AtomicU64>,
}

/// The longest write of zeros. The kernel caches a file in folios as large as the writes that filled it, and each later write
/// and sync walks all blocks of the folios that it touches.
const MAX_ZEROS_BYTES: u64 = 64 << 10;

/// The bytes of a snapshot that are synced at a time. The log's syncs wait behind them, and their page cache is used again.
const SNAPSHOT_PART_BYTES: usize = 1 << 20;

impl SegmentThread {
    pub(super) fn start(name: &'static str, file_options: FileOptions) -> Result<Self, WalError> {
        let (tasks, to_do) = channel::<SegmentTask>();
        let (report, done) = channel();
        let (dir, written) = (file_options.dir.clone(), Arc::clone(&file_options.written));
        let work = move || {
            for task in to_do {
                let outcome = file_options.carry_out(task);
                let failed = outcome.is_err();
                if outcome.transpose().is_some_and(|outcome| report.send(outcome).is_err()) || failed {
                    return;
                }
            }
        };
        let thread = helpers::spawn(name, Box::new(work));
        let thread = thread.map_err(WalError::io(&dir, "starting a thread for its files"))?;
        Ok(Self { tasks: Some(tasks), done, thread: Some(thread), written })
    }

    /// Bytes written so far, without batches.
    pub(super) fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Queues a task. It is dropped if an earlier task failed.
    pub(super) fn leave(&self, task: SegmentTask) {
        if let Some(tasks) = &self.tasks {
            // Sending fails only after an error, which `done` still reports.
            let _ = tasks.send(task);
        }
    }

    /// Returns the next completed task, or the error that ended the thread.
    pub(super) fn done(&self) -> Option<Result<Done, WalError>> {
        self.done.try_recv().ok()
    }
}

impl Drop for SegmentThread {
    fn drop(&mut self) {
        self.tasks = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl FileOptions {
    fn carry_out(&self, task: SegmentTask) -> Result<Option<Done>, WalError> {
        match task {
            SegmentTask::Prepare { sequence, bytes, from } => {
                self.prepare(sequence, bytes, from.as_deref()).map(Done::Prepared).map(Some)
            }
            SegmentTask::Remove(path) => directory::remove(&path).map(|()| None),
            SegmentTask::SetAside(identity, lsn, body) => {
                self.set_aside(&identity, lsn, &body).map(|()| Some(Done::SetAside(lsn)))
            }
            SegmentTask::Forget(lsns) => {
                lsns.iter().try_for_each(|&lsn| directory::remove(&self.dir.join(snapshot_name(lsn))))?;
                Ok(None)
            }
        }
    }

    /// Creates a file of zeros for a later segment. A sync that must also record newly used blocks takes half as long again as
    /// one of a recycled segment, which is what a log in steady use has.
    pub(super) fn create_spare(&self, path: &Path, bytes: u64) -> Result<(), WalError> {
        let file = File::create(path).map_err(WalError::io(path, "creating it"))?;
        let filled = allocate(&file, 0, bytes).and_then(|()| self.write_zeros(&file, 0, bytes));
        filled.map_err(WalError::io(path, self.preallocating(bytes)))?;
        if self.sync { file.sync_all().map_err(WalError::io(path, "syncing it")) } else { Ok(()) }
    }

    /// Makes a segment of the file `from`, or of a new one. New blocks are only allocated, as etcd's are, because zeros would
    /// compete with the log for the disk. The segment gets its name only when complete, so that a crash never leaves half of one.
    pub(super) fn prepare(&self, sequence: u64, bytes: u64, from: Option<&Path>) -> Result<Segment, WalError> {
        let (unfinished, path) = (self.dir.join(UNFINISHED_SEGMENT), self.dir.join(segment_name(sequence)));
        if let Some(from) = from {
            fs::rename(from, &unfinished).map_err(WalError::io(from, "setting it aside to be used again"))?;
        }
        let opened = OpenOptions::new().write(true).create(true).truncate(false).open(&unfinished);
        let file = opened.map_err(WalError::io(&unfinished, "creating it"))?;
        let len = file.metadata().map_err(WalError::io(&unfinished, "asking for its size"))?.len();
        let header_bytes = u64::from(DIRECT_BLOCK).min(len);
        let cleared = allocate(&file, len, bytes).and_then(|()| self.write_zeros(&file, 0, header_bytes));
        cleared.map_err(WalError::io(&unfinished, self.preallocating(bytes)))?;
        if self.sync {
            // A recycled segment keeps its size and its blocks, so only its header must reach the disk.
            let synced = if len < bytes { file.sync_all() } else { file.sync_data() };
            synced.map_err(WalError::io(&unfinished, "syncing it"))?;
        }
        fs::rename(&unfinished, &path).map_err(WalError::io(&path, "naming it"))?;
        self.sync_names()?;
        let file = Arc::new(directory::open_to_write(&path, self.direct)?);
        Ok(Segment { sequence, file, len: len.max(bytes), at: 0 })
    }

    fn preallocating(&self, bytes: u64) -> String {
        format!("preallocating {bytes} bytes in {}", self.dir.display())
    }

    fn set_aside(&self, identity: &Identity, lsn: Lsn, body: &Payload) -> Result<(), WalError> {
        let (from, to) = (self.dir.join(unfinished_snapshot_name(lsn)), self.dir.join(snapshot_name(lsn)));
        let mut file = File::create(&from).map_err(WalError::io(&from, "creating it"))?;
        let header = SnapshotHeader::new(identity, lsn, body.pieces());
        let parts = body.pieces().iter().flat_map(|piece| piece.chunks(SNAPSHOT_PART_BYTES));
        let mut parts = std::iter::once(header.as_bytes()).chain(parts).peekable();
        let mut unsynced = 0;
        while let Some(part) = parts.next() {
            file.write_all(part).map_err(WalError::io(&from, "writing it"))?;
            self.written.fetch_add(part.len() as u64, Ordering::Relaxed);
            unsynced += part.len();
            if self.sync && (unsynced >= SNAPSHOT_PART_BYTES || parts.peek().is_none()) {
                file.sync_data().map_err(WalError::io(&from, "syncing it"))?;
                // This is only advice, so its failure costs nothing but memory.
                let _ = rustix::fs::fadvise(&file, 0, None, Advice::DontNeed);
                unsynced = 0;
            }
        }
        fs::rename(&from, &to).map_err(WalError::io(&from, "naming it"))?;
        self.sync_names()
    }

    fn sync_names(&self) -> Result<(), WalError> {
        if self.sync { directory::sync(&self.dir) } else { Ok(()) }
    }

    /// Writes zeros to `from..to`.
    pub(super) fn write_zeros(&self, file: &File, from: u64, to: u64) -> io::Result<()> {
        let zeros = vec![0; MAX_ZEROS_BYTES.min(to.saturating_sub(from)) as usize];
        let mut at = from;
        while at < to {
            let some = &zeros[..zeros.len().min((to - at) as usize)];
            file.write_all_at(some, at)?;
            at += some.len() as u64;
            self.written.fetch_add(some.len() as u64, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Extends a file of `len` bytes to at least `bytes`. The new ones read as zeros.
fn allocate(file: &File, len: u64, bytes: u64) -> io::Result<()> {
    if bytes <= len {
        return Ok(());
    }
    // Some file systems allocate all free space before they report that it is too little, which would disturb other processes.
    if bytes - len > free_bytes(&rustix::fs::fstatvfs(file)?) {
        return Err(rustix::io::Errno::NOSPC.into());
    }
    match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, bytes) {
        Err(rustix::io::Errno::OPNOTSUPP) => file.set_len(bytes),
        allocated => Ok(allocated?),
    }
}

/// Returns the space that this user may still take; unlimited if the file system does not tell.
pub(super) fn free_bytes(disk: &StatVfs) -> u64 {
    if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize.max(1)) }
}
