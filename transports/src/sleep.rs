//! A thread's sleep until a socket is ready, another thread rings, or a deadline comes.

use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;
use std::time::Duration;

use quorumbench_protocols::Nanos;
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use rustix::io::Errno;
use rustix::time::Timespec;

use crate::{Clock, Counters};

/// The events that end a sleep: the bell, a deadline, and sockets that become ready.
#[derive(Debug)]
pub struct Sleep<'a> {
    bell: &'a Arc<Bell>,
    deadline: Nanos,
    /// The bell, then the sockets.
    watched: Vec<PollFd<'a>>,
}

/// The states of a socket that end a sleep.
#[derive(Clone, Copy, Debug)]
pub struct Interest {
    /// There is something to receive or to accept.
    pub input: bool,
    /// There is room to send.
    pub room: bool,
}

impl<'a> Sleep<'a> {
    pub(crate) fn new(bell: &'a Arc<Bell>, deadline: Nanos) -> Self {
        bell.is_awaited.store(true, Ordering::SeqCst);
        Self { bell, deadline, watched: vec![PollFd::new(&bell.event, PollFlags::IN)] }
    }

    /// Ends the sleep at `deadline` at the latest.
    pub fn end_by(&mut self, deadline: Nanos) {
        self.deadline = self.deadline.min(deadline);
    }

    /// Ends the sleep when `socket` is ready for what is of interest, if anything is.
    pub fn watch(&mut self, socket: BorrowedFd<'a>, interest: Interest) {
        let mut flags = PollFlags::empty();
        flags.set(PollFlags::IN, interest.input);
        flags.set(PollFlags::OUT, interest.room);
        if !flags.is_empty() {
            self.watched.push(PollFd::from_borrowed_fd(socket, flags));
        }
    }

    /// The bell, which is the same in all sleeps of a thread.
    pub(crate) fn bell(&self) -> &'a Arc<Bell> {
        self.bell
    }

    /// Sleeps, unless the deadline has passed.
    pub(crate) fn take(mut self, clock: Clock, counters: &mut Counters) -> io::Result<()> {
        let patience = timeout(clock.now(), self.deadline);
        if patience.is_zero() {
            return Ok(());
        }
        counters.syscalls += 1;
        match poll(&mut self.watched, Some(&timespec(patience))) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        if !self.watched[0].revents().is_empty() {
            counters.syscalls += 1;
            let _ = rustix::io::read(&self.bell.event, &mut [0; 8]);
        }
        Ok(())
    }
}

impl Drop for Sleep<'_> {
    fn drop(&mut self) {
        self.bell.is_awaited.store(false, Ordering::Relaxed);
    }
}

/// Returns the timeout of a sleep until `deadline`. Every transport gives the kernel this one.
#[inline]
pub(crate) fn timeout(now: Nanos, deadline: Nanos) -> Duration {
    Duration::from_nanos(deadline.saturating_since(now).min(MAX_SLEEP_NS))
}

/// Converts a [`timeout`] for a system call.
pub(crate) fn timespec(timeout: Duration) -> Timespec {
    Timespec { tv_sec: timeout.as_secs().cast_signed(), tv_nsec: timeout.subsec_nanos().into() }
}

/// The longest single sleep; longer waits are made of several.
const MAX_SLEEP_NS: u64 = 1 << 60;

/// An event descriptor, by which other threads end a [`Sleep`].
#[derive(Debug)]
pub(crate) struct Bell {
    event: OwnedFd,
    is_awaited: AtomicBool,
}

impl Bell {
    pub(crate) fn new() -> io::Result<Arc<Self>> {
        let event = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        Ok(Arc::new(Self { event, is_awaited: AtomicBool::new(false) }))
    }

    /// Rings if the thread sleeps or is about to, and returns whether it did.
    pub(crate) fn ring_if_awaited(&self) -> bool {
        let is_awaited = self.is_awaited.load(Ordering::SeqCst) && self.is_awaited.swap(false, Ordering::SeqCst);
        if is_awaited {
            self.ring();
        }
        is_awaited
    }

    fn ring(&self) {
        let _ = rustix::io::write(&self.event, &1_u64.to_ne_bytes());
    }
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.ring();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_exact_to_the_nanosecond() {
        let now = Nanos(123_456_789);
        for (ns, tv_sec, tv_nsec) in [(1, 0, 1), (200_000, 0, 200_000), (3_000_000_007, 3, 7)] {
            assert_eq!(timespec(timeout(now, now + ns)), Timespec { tv_sec, tv_nsec });
        }
    }

    #[test]
    fn a_timeout_is_zero_after_its_deadline_and_finite_without_one() {
        assert_eq!([7, 8].map(|now| timeout(Nanos(now), Nanos(7))), [Duration::ZERO; 2]);
        assert_eq!(timeout(Nanos(7), Nanos::NEVER), Duration::from_nanos(MAX_SLEEP_NS));
    }
}
