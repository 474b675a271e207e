//! A node's sleep: until a datagram comes, the storage thread rings, or the deadline.

use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::task::Wake;

use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use rustix::io::Errno;
use rustix::time::Timespec;

use crate::Counters;

/// An event descriptor: the node sleeps on it beside its socket.
#[derive(Debug)]
pub(super) struct Bell(OwnedFd);

impl Bell {
    pub(super) fn new() -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self(eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?)))
    }

    /// Sleeps until `socket` is ready (to be written to as well, if it is `full`), the bell rings, or
    /// `patience_ns` have passed.
    ///
    /// # Errors
    /// A system error.
    pub(super) fn sleep(
        &self,
        socket: BorrowedFd<'_>,
        full: bool,
        patience_ns: u64,
        counters: &mut Counters,
    ) -> io::Result<()> {
        let flags = if full { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN };
        let mut ready = [PollFd::from_borrowed_fd(socket, flags), PollFd::new(&self.0, PollFlags::IN)];
        let patience = Timespec {
            tv_sec: (patience_ns / 1_000_000_000).min(LONGEST_S).cast_signed(),
            tv_nsec: (patience_ns % 1_000_000_000).cast_signed(),
        };
        counters.syscalls += 1;
        match poll(&mut ready, Some(&patience)) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        if !ready[1].revents().is_empty() {
            counters.syscalls += 1;
            let _ = rustix::io::read(&self.0, &mut [0; 8]);
        }
        Ok(())
    }
}

/// The longest single sleep; longer waits are made of several.
const LONGEST_S: u64 = 1 << 30;

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        let _ = rustix::io::write(&self.0, &1_u64.to_ne_bytes());
    }
}
