//! Raw sockets, for sending invalid input.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use quorumbench_protocols::{Head, NodeId};
use quorumbench_testing::PATIENCE;
use quorumbench_transports::{Clock, Options, Role, hello::Hello};
use rustix::net::getpeername;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
use zerocopy::IntoBytes;

use crate::harness::{RUN, mesh};

/// A connection that no transport stands behind.
pub(crate) trait Raw: 'static {
    /// Set for QUIC, whose nodes pace and resend packets themselves, and only while they are polled.
    const QUIC: bool;

    /// Connects to node `peer` without sending. Uses the credentials of node `id` if any are needed.
    fn connect(to: SocketAddr, peer: u32, id: u32) -> Self;

    /// Returns whether the handshake below the hello is over at this end.
    fn is_connected(&mut self) -> bool;

    /// Writes; the other end may have hung up already.
    fn say(&mut self, bytes: &[u8]);

    /// Returns whether the other end has closed the connection. Throws away what it said before.
    fn is_closed(&mut self) -> bool;

    /// Returns the number of bytes thrown away by [`is_closed`](Self::is_closed).
    fn unheeded(&self) -> usize;

    /// Returns the next head, if it has arrived whole.
    fn head(&mut self) -> Option<Head>;

    /// Returns the socket that receives.
    fn socket(&self) -> BorrowedFd<'_>;
}

/// A raw connection over TCP.
pub(crate) struct RawTcp {
    stream: TcpStream,
    /// Bytes that were thrown away.
    unheeded: usize,
}

impl RawTcp {
    /// Wraps an accepted connection.
    pub(crate) fn of(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(Duration::from_millis(1))).expect("a socket option");
        stream.set_write_timeout(Some(PATIENCE)).expect("a socket option");
        Self { stream, unheeded: 0 }
    }

    /// The socket at the other end, if this process has accepted it.
    pub(crate) fn other_end(&self) -> Option<OwnedFd> {
        let here = self.stream.local_addr().expect("it is connected");
        let myself = pidfd_open(getpid(), PidfdFlags::empty()).expect("this process lives");
        let open = std::fs::read_dir("/proc/self/fd").expect("every Linux has it").flatten();
        let numbers = open.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let mut sockets = numbers.filter_map(|fd| pidfd_getfd(&myself, fd, PidfdGetfdFlags::empty()).ok());
        sockets.find(|socket| getpeername(socket).is_ok_and(|peer| peer == Some(here.into())))
    }
}

impl Raw for RawTcp {
    const QUIC: bool = false;

    fn connect(to: SocketAddr, _: u32, _: u32) -> Self {
        Self::of(TcpStream::connect(to).expect("the listener's backlog has room"))
    }

    fn is_connected(&mut self) -> bool {
        true
    }

    fn say(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    fn is_closed(&mut self) -> bool {
        let mut bytes = [0; 4096];
        loop {
            match self.stream.read(&mut bytes) {
                Ok(0) => return true,
                Ok(bytes) => self.unheeded += bytes,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
            }
        }
    }

    fn unheeded(&self) -> usize {
        self.unheeded
    }

    fn head(&mut self) -> Option<Head> {
        let mut head = Head::default();
        self.stream.read_exact(head.as_mut_bytes()).is_ok().then_some(head)
    }

    fn socket(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

/// The hello of node `id` in the suite's run, a replica.
pub(crate) fn hello(id: u32) -> Head {
    hello_as(id, Role::Replica)
}

/// Like `hello`, with any role.
pub(crate) fn hello_as(id: u32, role: Role) -> Head {
    let mut mesh = mesh(id, None, &[], Clock::start(), &Options::default());
    (mesh.run, mesh.role) = (RUN, role);
    Hello::head(&mesh)
}

/// A head of the test's own from node `from`.
pub(crate) fn head(from: u32, body_len: u32) -> Head {
    Head { kind: crate::harness::KIND, from: NodeId(from), body_len, ..Head::default() }
}
