//! Delays the syncs of another program, as a slow disk would.

use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{fmt, fs, io};

use quorumbench_config::threading::spawn_named;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use serde::{Deserialize, Serialize};

use super::descriptors;
use super::seccomp::{Listener, StoppedCall};

/// A thread that lets each sync of one program continue, at once or after a delay. Dropping it makes later syncs fail.
#[derive(Debug)]
pub struct SyncDelay {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    extra_ns: AtomicU64,
    delayed: AtomicU64,
    is_stopped: AtomicBool,
    /// An eventfd that wakes the thread after a change.
    changed: OwnedFd,
}

/// The calls of a program that its filter changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SyncFilter {
    Syncs,
    /// The program also cannot set up an `io_uring`, through which it could sync unseen.
    WithoutIoUring,
}

/// The reason why a program may sync without being delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlindSpot {
    NoFilter,
    Daemon,
    IoUring,
    AsyncIo,
    SyncedFile,
}

impl SyncDelay {
    /// Returns whether this process can filter its children. It tries that on a thread of its own.
    pub fn is_available() -> bool {
        static IS_AVAILABLE: LazyLock<bool> =
            LazyLock::new(|| thread::spawn(|| Listener::install(false).is_ok()).join().unwrap_or(false));
        *IS_AVAILABLE
    }

    /// Filters this process and its descendants, and sends the listener to the process that will [`start`](Self::start) serving it.
    pub(super) fn submit_to(parent: &UnixStream, filter: SyncFilter) -> io::Result<()> {
        descriptors::send(parent, &[Listener::install(filter == SyncFilter::WithoutIoUring)?])
    }

    /// Serves the syncs of the child at the other end of a socket, at first without a delay.
    pub(super) fn start(child: UnixStream) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            extra_ns: AtomicU64::new(0),
            delayed: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
            changed: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
        });
        let of_thread = Arc::clone(&shared);
        let thread = spawn_named("syncs", move || {
            // A child that sends no listener has ended, and its log says why.
            if let Some(listener) = descriptors::receive(&child).unwrap_or_default().pop() {
                of_thread.serve(&Listener(listener));
            }
        })?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Sets the delay, also of the syncs that wait already.
    pub fn set(&self, extra: Duration) {
        self.shared.extra_ns.store(extra.as_nanos() as u64, Ordering::SeqCst);
        self.shared.wake();
    }

    /// Returns the number of syncs that were delayed since the last call.
    pub fn take_count(&self) -> u64 {
        self.shared.delayed.swap(0, Ordering::Relaxed)
    }
}

impl Drop for SyncDelay {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::SeqCst);
        self.shared.wake();
        self.thread.take().map(JoinHandle::join);
    }
}

impl Shared {
    fn serve(&self, listener: &Listener) {
        let mut waiting: VecDeque<(Instant, StoppedCall)> = VecDeque::new();
        while !self.is_stopped.load(Ordering::SeqCst) {
            let extra = Duration::from_nanos(self.extra_ns.load(Ordering::SeqCst));
            let due = waiting.iter().take_while(|(since, _)| since.elapsed() >= extra).count();
            waiting.drain(..due).for_each(|(_, call)| listener.resume(&call));
            let timeout =
                waiting.front().and_then(|(since, _)| Timespec::try_from(extra.saturating_sub(since.elapsed())).ok());
            let mut sources = [PollFd::new(listener, PollFlags::IN), PollFd::new(&self.changed, PollFlags::IN)];
            let _ = poll(&mut sources, timeout.as_ref());
            let [of_listener, of_change] = sources.map(|source| source.revents());
            if of_listener.contains(PollFlags::HUP) {
                return;
            }
            if of_change.contains(PollFlags::IN) {
                let _ = rustix::io::read(&self.changed, &mut [0; 8]);
            }
            if of_listener.contains(PollFlags::IN)
                && let Some(call) = listener.receive()
            {
                self.delayed.fetch_add((self.extra_ns.load(Ordering::SeqCst) > 0).into(), Ordering::Relaxed);
                waiting.push_back((Instant::now(), call));
            }
        }
    }

    fn wake(&self) {
        let _ = rustix::io::write(&self.changed, &1_u64.to_ne_bytes());
    }
}

impl BlindSpot {
    /// Finds a means by which a process can make data durable without a call that the filter sees.
    pub fn of(process: u32) -> Option<Self> {
        let files = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        for file in files {
            if fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == "anon_inode:[io_uring]") {
                return Some(Self::IoUring);
            }
            let about = fs::read_to_string(format!("/proc/{process}/fdinfo/{}", file.file_name().display()));
            if about.is_ok_and(|about| has_sync_flag(&about)) {
                return Some(Self::SyncedFile);
            }
        }
        fs::read_to_string(format!("/proc/{process}/maps")).ok()?.contains("/[aio]").then_some(Self::AsyncIo)
    }
}

impl fmt::Display for BlindSpot {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::NoFilter => {
                "a seccomp filter cannot be used here (it needs Linux 5.19, and members that gain no privileges and repeat an \
                 interrupted sync)"
            }
            Self::Daemon => "Docker starts the members outside of the run's seccomp filter",
            Self::IoUring => "a member uses io_uring",
            Self::AsyncIo => "a member uses asynchronous I/O",
            Self::SyncedFile => "a member has a file open with O_SYNC or O_DSYNC",
        })
    }
}

/// Returns whether a file of `/proc/PID/fdinfo` has `O_DSYNC`, which `O_SYNC` includes.
fn has_sync_flag(about: &str) -> bool {
    let flags = about.lines().find_map(|line| i32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
    flags.is_some_and(|flags| flags & libc::O_DSYNC != 0)
}
