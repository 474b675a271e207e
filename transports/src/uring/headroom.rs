//! Decides whether a node may sleep through the completion of a write.
//!
//! Sleeping saves a system call in each turn. But a write that meets a full socket leaves a rest, which nobody would send until the
//! node wakes. So only writes that should fit into the socket's send buffer are slept through.

use std::os::fd::BorrowedFd;

/// An estimate of the room in a socket's send buffer.
#[derive(Debug, Default)]
pub(super) struct Headroom {
    /// The bytes that the empty socket takes at once; 0 until it is connected.
    max_bytes: usize,
    /// Bytes written since the peer last sent anything. A peer that is silent may not be reading.
    unanswered_bytes: usize,
}

impl Headroom {
    /// Asks a connected socket for its buffer, half of which the kernel keeps for its own use (`socket(7)`, `SO_SNDBUF`).
    pub(super) fn of(socket: BorrowedFd<'_>) -> Self {
        let buffer_bytes = rustix::net::sockopt::socket_send_buffer_size(socket).unwrap_or(0);
        Self { max_bytes: MAX_BYTES.min(buffer_bytes / 2), unanswered_bytes: 0 }
    }

    /// Counts a write, and returns whether it should fit.
    pub(super) fn take(&mut self, bytes: usize) -> bool {
        self.unanswered_bytes = self.unanswered_bytes.saturating_add(bytes);
        self.unanswered_bytes <= self.max_bytes
    }

    pub(super) fn on_received(&mut self) {
        self.unanswered_bytes = 0;
    }
}

/// Above this size a further system call hardly counts.
const MAX_BYTES: usize = 32 << 10;
