//! A connection to a member: a socket that never blocks, TLS if the address has it, and the adapter's session.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::Buf as _;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, ipproto, socket_with};
use rustls::ClientConnection;

use super::address::MemberAddress;
use super::{SessionBuffers, SystemReply, SystemRequest, SystemSession};

/// A connection to a member. After an error it is of no more use, but its replies are still valid.
pub(crate) struct MemberConnection {
    socket: TcpStream,
    peer: SocketAddr,
    received_bytes: usize,
    is_connected: bool,
    tls: Option<ClientConnection>,
    session: Box<dyn SystemSession>,
    buffers: SessionBuffers,
    scratch: Vec<u8>,
}

impl MemberConnection {
    /// Begins to connect, in the network of this thread.
    pub(crate) fn open(address: &MemberAddress, session: Box<dyn SystemSession>) -> io::Result<Self> {
        let peer = address.socket()?;
        let family = if peer.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = TcpStream::from(socket_with(family, SocketType::STREAM, flags, Some(ipproto::TCP))?);
        socket.set_nodelay(true)?;
        match connect(&socket, &peer) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(error) => return Err(error.into()),
        }
        let tls = address.tls.clone().map(|(config, name)| ClientConnection::new(config, name));
        let mut tls = tls.transpose().map_err(io::Error::other)?;
        tls.iter_mut().for_each(|tls| tls.set_buffer_limit(None));
        let (buffers, scratch) = (SessionBuffers::default(), vec![0; READ_BYTES]);
        Ok(Self { socket, peer, received_bytes: 0, is_connected: false, tls, session, buffers, scratch })
    }

    /// Takes a request, which leaves with the next turn.
    pub(crate) fn request(&mut self, id: u64, request: SystemRequest<'_>) {
        self.session.request(id, request, &mut self.buffers);
    }

    /// Reads the socket if it `is_readable`, lets the session work, and writes as much as the socket takes.
    pub(crate) fn turn(&mut self, is_readable: bool) -> io::Result<()> {
        if !self.is_connected {
            self.socket.take_error()?.map_or(Ok(()), Err)?;
            self.is_connected = self.socket.peer_addr().is_ok();
            if !self.is_connected {
                return Ok(());
            }
        }
        let unread_bytes = self.buffers.input.len();
        let read = if is_readable { unless_blocked(self.read()) } else { Ok(()) };
        self.received_bytes += self.buffers.input.len() - unread_bytes;
        self.session.exchange(&mut self.buffers)?;
        read.and_then(|()| unless_blocked(self.write()))
    }

    /// Returns the replies so far, for the caller to take.
    pub(crate) fn replies(&mut self) -> &mut Vec<(u64, SystemReply)> {
        &mut self.buffers.replies
    }

    /// Sends requests, and waits for all their replies unless the caller `gives_up`. No other request may be open.
    pub(crate) fn ask(
        &mut self,
        requests: &[SystemRequest<'_>],
        gives_up: &mut dyn FnMut() -> bool,
    ) -> io::Result<Vec<SystemReply>> {
        self.wait_until(Self::is_ready, gives_up)?;
        (0..).zip(requests).for_each(|(id, &request)| self.request(id, request));
        self.wait_until(|connection| connection.buffers.replies.len() >= requests.len(), gives_up)?;
        #[expect(clippy::disallowed_methods, reason = "each reply of a measured system passes here")]
        self.buffers.replies.sort_by_key(|&(id, _)| id);
        Ok(self.buffers.replies.drain(..).map(|(_, reply)| reply).collect())
    }

    /// Makes the connection fail once its peer's host has acknowledged nothing for this long.
    pub(crate) fn set_user_timeout(&self, timeout: Duration) -> io::Result<()> {
        Ok(rustix::net::sockopt::set_tcp_user_timeout(&self.socket, timeout.as_millis() as u32)?)
    }

    /// Returns whether the system's own client leaves a member that has been silent for this long.
    pub(crate) fn gives_up_after(&mut self, silence: Duration) -> bool {
        self.session.gives_up_after(silence)
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(crate) fn received_bytes(&self) -> usize {
        self.received_bytes
    }

    /// Returns whether the connection takes requests.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_connected && self.session.is_ready()
    }

    /// Returns the number of open requests beyond which further ones wait, if the member has told one.
    pub(crate) fn max_open(&self) -> Option<usize> {
        self.session.max_open()
    }

    /// Returns the events after which the connection needs a turn.
    pub(crate) fn interest(&self) -> PollFd<'_> {
        let has_output = self.tls.as_ref().map_or(!self.buffers.output.is_empty(), |tls| tls.wants_write());
        let out = if has_output || !self.is_connected { PollFlags::OUT } else { PollFlags::empty() };
        PollFd::new(&self.socket, PollFlags::IN | out)
    }

    fn wait_until(&mut self, is_done: impl Fn(&Self) -> bool, gives_up: &mut dyn FnMut() -> bool) -> io::Result<()> {
        loop {
            let turned = self.turn(true);
            // A session whose login is refused looks ready.
            let is_refused = turned.as_ref().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
            if is_done(self) && !is_refused {
                return Ok(());
            }
            turned?;
            if gives_up() {
                return Err(io::Error::new(ErrorKind::TimedOut, "it does not respond"));
            }
            wait(&mut [self.interest()], LOOK)?;
        }
    }

    fn read(&mut self) -> io::Result<()> {
        let Self { socket, tls, buffers, scratch, .. } = self;
        let closed = || io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection");
        let Some(tls) = tls else {
            let bytes = socket.read(scratch)?;
            buffers.input.extend_from_slice(&scratch[..bytes]);
            return if bytes > 0 { Ok(()) } else { Err(closed()) };
        };
        if tls.read_tls(socket)? == 0 {
            return Err(closed());
        }
        let state = tls.process_new_packets().map_err(|error| refusal(&error))?;
        let start = buffers.input.len();
        buffers.input.resize(start + state.plaintext_bytes_to_read(), 0);
        tls.reader().read_exact(&mut buffers.input[start..])?;
        if state.peer_has_closed() { Err(closed()) } else { Ok(()) }
    }

    fn write(&mut self) -> io::Result<()> {
        let Self { socket, tls, buffers: SessionBuffers { output, .. }, .. } = self;
        while !output.is_empty() {
            let bytes = if let Some(tls) = tls { tls.writer().write(output)? } else { socket.write(output)? };
            output.advance(bytes);
        }
        while let Some(tls) = tls.as_mut().filter(|tls| tls.wants_write()) {
            tls.write_tls(socket)?;
        }
        Ok(())
    }
}

impl Drop for MemberConnection {
    fn drop(&mut self) {
        if self.is_ready() {
            self.session.close(&mut self.buffers);
            let _ = self.write();
        }
    }
}

/// Waits until a connection needs a turn, and no longer than `limit`.
pub(crate) fn wait(interests: &mut [PollFd<'_>], limit: Duration) -> io::Result<()> {
    let limit = Timespec { tv_sec: limit.as_secs().cast_signed(), tv_nsec: limit.subsec_nanos().into() };
    match poll(interests, Some(&limit)) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn unless_blocked(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(()),
        result => result,
    }
}

/// Explains a failure of TLS, which no new connection would cure.
fn refusal(error: &rustls::Error) -> io::Error {
    let remedy = match error {
        rustls::Error::InvalidCertificate(_) => {
            "its certificate must be signed by `ca` or be in that file, be valid now, and name the host in `endpoints`; \
             without `ca`, this machine's authorities count"
        }
        rustls::Error::AlertReceived(rustls::AlertDescription::HandshakeFailure) => {
            "its key may be on the curve P-521, as that of --auto-tls is, which this client lacks; give it one of P-256, P-384, \
             Ed25519 or RSA. Over TLS 1.2, it may instead miss `cert` and `key`"
        }
        rustls::Error::AlertReceived(_) => "it requires a client certificate that it trusts, in `cert` and `key`",
        _ => "if it has no TLS, leave `ca` out, and write no https",
    };
    io::Error::new(ErrorKind::PermissionDenied, format!("TLS: {error}; {remedy}"))
}

const READ_BYTES: usize = 64 << 10;
/// Longest wait before a caller is asked whether it gives up.
const LOOK: Duration = Duration::from_millis(20);
