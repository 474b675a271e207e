//! Keeps the dumps of Callgrind from being overwritten.
//!
//! Callgrind names a dump by its process and a number, which begins anew with each `exec`. So a thread renames each dump when it
//! is written. That takes microseconds, and Valgrind needs far longer to start the next program.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
use rustix::io::Errno;

/// Watches a folder of profiles, until it is finished or the folder is removed.
#[derive(Debug)]
pub(super) struct DumpKeeper {
    inotify: OwnedFd,
    watch: i32,
    thread: JoinHandle<io::Result<()>>,
}

impl DumpKeeper {
    pub(super) fn start(folder: &Path) -> io::Result<Self> {
        let inotify = inotify::init(CreateFlags::CLOEXEC)?;
        let watch = inotify::add_watch(&inotify, folder, WatchFlags::CLOSE_WRITE)?;
        let (events, folder) = (inotify.try_clone()?, PathBuf::from(folder));
        Ok(Self { inotify, watch, thread: thread::Builder::new().spawn(move || rename_dumps(&events, &folder))? })
    }

    /// Waits until all dumps so far have their names.
    ///
    /// # Errors
    /// A dump may have been overwritten first.
    pub(super) fn finish(self) -> io::Result<()> {
        inotify::remove_watch(&self.inotify, self.watch)?;
        self.thread.join().expect("renaming does not panic")
    }
}

fn rename_dumps(events: &OwnedFd, folder: &Path) -> io::Result<()> {
    let lost =
        || io::Error::other("Valgrind overwrote a count before it was read; measure again, with less else running");
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut reader = Reader::new(events, &mut buffer);
    for number in 0_u64.. {
        let event = match reader.next() {
            Err(Errno::INTR) => continue,
            event => event?,
        };
        if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
            return Err(lost());
        }
        let Some(name) = event.file_name() else { break };
        let path = folder.join(OsStr::from_bytes(name.to_bytes()));
        if path.extension().is_some_and(|extension| extension.as_bytes().iter().all(u8::is_ascii_digit)) {
            fs::rename(&path, folder.join(format!("{number}.dump"))).map_err(|_| lost())?;
        }
    }
    Ok(())
}
