//! Asynchronous file writes in a node's own loop, for durable logs.
//!
//! A node has one thread and waits only in [`Transport::recv`](crate::Transport::recv). So that the protocol goes on
//! while the disk works, [`Transport::write_file`](crate::Transport::write_file) only begins a write. Its completion
//! ends the wait, and [`Transport::written`](crate::Transport::written) returns it. Writes complete in any order, so
//! the caller must hold back those that depend on others.
//!
//! **One sync for many writes.** A file that is not written directly has one `fdatasync` under way at a
//! time, and it serves every write that was in the file when it began; what is written meanwhile shares
//! the next. With many writes in flight that is faster than a sync linked to each write, or than `RWF_DSYNC`. It
//! matters most on a disk whose host throttles frequent syncs.
//!
//! A gathered write that syncs itself holds the file's lock until the disk has answered, so those share
//! syncs. A direct one syncs itself: the disk's answer to the write starts the flush, without a worker of the
//! kernel's that has to be woken for it, and without the node in between. That saves CPU time.
//!
//! **A lone write** in a ring syncs itself too, if no other is under way or begins with it. It then wakes a worker of the
//! kernel once instead of twice, and needs no turn of the node in between. Later writes share the sync after it.
//!
//! **Errors of a sync** are reported once, to the writes that it served. The sync is never retried: the kernel may have
//! dropped the data, and a second sync would succeed. Syncs of one file do not overlap either, because the kernel
//! reports an error only to the first. After an error, nothing written to that file since its last good sync may count
//! as durable.

use std::fs::File;
use std::io;
use std::sync::Arc;

use rustix::io::{Errno, ReadWriteFlags};

mod aligned;
mod group;
mod thread;

pub use aligned::AlignedBuffer;
pub(crate) use group::Groups;
pub(crate) use thread::Writer;

use crate::gather::Gather;

/// Nanoseconds that a dropped transport waits for its file writes. After that they are left to the kernel, with their
/// memory.
pub(crate) const LEAVING_NS: u64 = 2_000_000_000;
/// The most entries that a gather list may have (`UIO_MAXIOV`): more are written in parts.
pub(crate) const MAX_RUNS: usize = 1024;

/// A write to a file, and perhaps a sync after it.
#[derive(Debug)]
pub struct FileWrite {
    /// The caller's number for it: comes back with [`FileWritten`], and means nothing here.
    pub id: u64,
    /// The file. Writes through one `Arc` share syncs; it is held until the write is over.
    pub file: Arc<File>,
    /// The offset of the first byte. The last one's is below 2^63.
    pub offset: u64,
    /// The bytes to write. With none and `sync`, earlier writes to the file are made durable.
    pub bytes: FileBytes,
    /// Ends the write only when it is durable: by an `fdatasync`, or by `RWF_DSYNC` if it is
    /// [aligned](FileBytes::Aligned) or the only write in a ring.
    pub sync: bool,
}

/// The bytes of a write.
#[derive(Debug)]
pub enum FileBytes {
    /// Separate pieces of memory, gathered by the kernel.
    Gathered(Gather),
    /// From one aligned block, as a file opened with `O_DIRECT` wants it: then its length and the
    /// write's offset must be multiples of the file's block, too.
    Aligned(AlignedBuffer),
}

/// A completed write.
#[derive(Debug)]
pub struct FileWritten {
    /// The number that its [`FileWrite`] had.
    pub id: u64,
    /// Ok when every byte is in the file and, if a sync was asked for, durable. Otherwise the first
    /// error: of the write, which may have left a part in the file, or of the sync.
    pub result: Result<(), FileError>,
    /// The written bytes: their memory can be used again.
    pub bytes: FileBytes,
}

/// The operation of a write that failed.
#[derive(Debug)]
pub enum FileError {
    /// The write: a part of it may be in the file.
    Write(io::Error),
    /// The sync, after the bytes were in the file.
    Sync(io::Error),
    /// A write that syncs itself: the kernel does not say which of the two it was.
    Either(io::Error),
}

impl FileError {
    /// Returns the failed operation.
    pub const fn doing(&self) -> &'static str {
        match self {
            Self::Write(_) => "writing it",
            Self::Sync(_) => "syncing it",
            Self::Either(_) => "writing and syncing it",
        }
    }

    /// Returns the system's error.
    pub const fn source(&self) -> &io::Error {
        let (Self::Write(error) | Self::Sync(error) | Self::Either(error)) = self;
        error
    }
}

impl From<FileError> for io::Error {
    fn from(error: FileError) -> Self {
        let (FileError::Write(error) | FileError::Sync(error) | FileError::Either(error)) = error;
        error
    }
}

impl FileBytes {
    /// Creates an empty buffer, aligned for `O_DIRECT` if `direct`.
    pub fn new(direct: bool) -> Self {
        if direct { Self::Aligned(AlignedBuffer::default()) } else { Self::Gathered(Gather::default()) }
    }

    /// Replaces the bytes from `at` on, up to whose end all bytes were copied.
    pub fn overwrite(&mut self, at: usize, bytes: &[u8]) {
        let front = match self {
            Self::Gathered(gather) => gather.front_mut(),
            Self::Aligned(block) => block.as_mut_slice(),
        };
        front[at..][..bytes.len()].copy_from_slice(bytes);
    }

    /// Adds bytes at the end, copied.
    #[inline(always)]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        match self {
            Self::Gathered(gather) => gather.append(bytes),
            Self::Aligned(block) => block.extend_from_slice(bytes),
        }
    }

    /// Empties it and keeps its memory.
    pub fn clear(&mut self) {
        match self {
            Self::Gathered(gather) => gather.clear(),
            Self::Aligned(block) => block.clear(),
        }
    }

    /// Bytes in all.
    pub fn len(&self) -> usize {
        match self {
            Self::Gathered(gather) => gather.bytes(),
            Self::Aligned(block) => block.len(),
        }
    }

    /// Returns whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The contiguous runs in order, after the first `skip` bytes. None is empty.
    pub fn runs(&self, skip: usize) -> impl Iterator<Item = &[u8]> {
        let (gather, block) = match self {
            Self::Gathered(gather) => (Some(gather), None),
            Self::Aligned(block) => (None, block.get(skip..).filter(|rest| !rest.is_empty())),
        };
        gather.into_iter().flat_map(move |gather| gather.runs(skip)).chain(block)
    }
}

/// A write under way, and its progress.
#[derive(Debug)]
pub(crate) struct Begun {
    write: FileWrite,
    taken: usize,
    /// Set if each write makes its own bytes durable, without a sync after it.
    syncs_itself: bool,
}

impl Begun {
    /// # Panics
    /// If the file would be longer than a file can be.
    pub(crate) fn new(write: FileWrite) -> Self {
        let end = write.offset.checked_add(write.bytes.len() as u64);
        assert!(end.is_some_and(|end| i64::try_from(end).is_ok()), "a file's offsets are below 2^63");
        let is_direct = matches!(write.bytes, FileBytes::Aligned(_));
        let syncs_itself = write.sync && is_direct && !write.bytes.is_empty();
        Self { write, taken: 0, syncs_itself }
    }

    /// Lets a write that has no other to share a sync with sync itself. Returns the number to pass to
    /// [`Groups::synced`] when it is over, unless it needs no sync of `groups`.
    pub(crate) fn sync_alone(&mut self, groups: &mut Groups) -> Option<usize> {
        if !self.write.sync || self.syncs_itself {
            return None;
        }
        self.syncs_itself = true;
        Some(groups.start_alone(self.write.file.clone()))
    }

    pub(crate) fn file(&self) -> &File {
        &self.write.file
    }

    /// Returns the offset of the remaining bytes.
    pub(crate) fn offset(&self) -> u64 {
        self.write.offset + self.taken as u64
    }

    pub(crate) fn syncs_itself(&self) -> bool {
        self.syncs_itself
    }

    /// Returns the flags for writing the rest.
    pub(crate) fn flags(&self) -> ReadWriteFlags {
        if self.syncs_itself() { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() }
    }

    /// Returns the bytes that are not in the file yet. They stay in place until the write is over.
    pub(crate) fn rest(&self) -> impl Iterator<Item = &[u8]> {
        self.write.bytes.runs(self.taken)
    }

    /// Records the result of one system call. Returns the write's outcome, unless bytes remain to be written.
    pub(crate) fn took(&mut self, took: Result<usize, Errno>) -> Option<io::Result<()>> {
        match took {
            Ok(0) if !self.is_whole() => Some(Err(io::ErrorKind::WriteZero.into())),
            Ok(bytes) => {
                self.taken += bytes;
                assert!(self.taken <= self.write.bytes.len(), "the kernel takes no more than it was given");
                self.is_whole().then_some(Ok(()))
            }
            Err(Errno::INTR | Errno::AGAIN) => None,
            Err(error) => Some(Err(error.into())),
        }
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.taken == self.write.bytes.len()
    }

    /// Passes a finished write to `groups` if it needs a sync, and otherwise to `over`.
    pub(crate) fn end(self, result: io::Result<()>, groups: &mut Groups, over: &mut Vec<FileWritten>) {
        let syncs_itself = self.syncs_itself();
        let wants_sync = self.write.sync && result.is_ok() && !syncs_itself;
        let result = result.map_err(if syncs_itself { FileError::Either } else { FileError::Write });
        let FileWrite { id, file, bytes, .. } = self.write;
        let written = FileWritten { id, result, bytes };
        if wants_sync {
            groups.add(file, written);
        } else {
            over.push(written);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begun(sync: bool) -> Begun {
        of(FileBytes::new(false), sync)
    }

    fn of(mut bytes: FileBytes, sync: bool) -> Begun {
        bytes.extend_from_slice(b"0123456789");
        let file = Arc::new(File::open("/dev/null").expect("it is there"));
        Begun::new(FileWrite { id: 7, file, offset: 100, bytes, sync })
    }

    #[test]
    fn a_short_write_goes_on_where_it_ended() {
        let mut begun = begun(false);
        assert!(begun.took(Ok(4)).is_none() && begun.took(Err(Errno::INTR)).is_none());
        assert_eq!((begun.offset(), begun.rest().collect::<Vec<_>>()), (104, vec![&b"456789"[..]]));
        assert!(matches!(begun.took(Ok(6)), Some(Ok(()))));
        assert_eq!(begun.rest().count(), 0);
    }

    #[test]
    fn a_write_that_gets_nowhere_is_an_error() {
        let error = begun(false).took(Ok(0)).and_then(Result::err).expect("an error");
        assert_eq!(error.kind(), io::ErrorKind::WriteZero);
        let error = begun(false).took(Err(Errno::IO)).and_then(Result::err).expect("an error");
        assert_eq!(error.raw_os_error(), Some(Errno::IO.raw_os_error()));
    }

    #[test]
    fn a_lone_write_syncs_itself_only_if_it_is_to_be_durable() {
        let mut groups = Groups::default();
        let mut unsynced = begun(false);
        assert_eq!((unsynced.sync_alone(&mut groups), unsynced.flags()), (None, ReadWriteFlags::empty()));
        let mut synced = begun(true);
        assert_eq!((synced.sync_alone(&mut groups), synced.flags()), (Some(0), ReadWriteFlags::DSYNC));
        assert!(synced.took(Ok(4)).is_none());
        assert_eq!(synced.flags(), ReadWriteFlags::DSYNC, "the rest of a short write, too");
    }

    #[test]
    fn only_what_was_written_is_synced() {
        let (mut groups, mut over) = (Groups::default(), Vec::new());
        begun(true).end(Err(Errno::NOSPC.into()), &mut groups, &mut over);
        assert!(matches!(over[0].result, Err(FileError::Write(_))), "{over:?}");
        begun(false).end(Ok(()), &mut groups, &mut over);
        assert!(over.len() == 2 && groups.start().is_none());
        let direct = of(FileBytes::new(true), true);
        assert_eq!((direct.flags(), begun(true).flags()), (ReadWriteFlags::DSYNC, ReadWriteFlags::empty()));
        direct.end(Ok(()), &mut groups, &mut over);
        assert!(over.len() == 3 && groups.start().is_none(), "it has synced itself");
        of(FileBytes::new(true), true).end(Err(Errno::IO.into()), &mut groups, &mut over);
        let failed = over.pop().and_then(|written| written.result.err());
        assert!(matches!(failed, Some(FileError::Either(_))), "{failed:?}");
        begun(true).end(Ok(()), &mut groups, &mut over);
        assert!(over.len() == 3 && groups.start().is_some());
    }
}
