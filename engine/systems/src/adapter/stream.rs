//! A TCP connection to a member: a socket that never blocks, TLS if the address has it, and the adapter's session.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use bytes::Buf as _;
use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, ipproto, socket_with};
use rustls::ClientConnection;

use super::address::{MemberAddress, SSL_REQUEST};
use super::{SessionBuffers, SystemReply, SystemRequest, SystemSession};

/// A connection to a member. After an error it is of no more use, but its replies are still valid.
pub(super) struct Stream {
    socket: TcpStream,
    peer: SocketAddr,
    received_bytes: usize,
    is_connected: bool,
    /// True until the server has agreed to TLS, if the client must ask for that.
    awaits_consent: bool,
    tls: Option<ClientConnection>,
    session: Box<dyn SystemSession>,
    buffers: SessionBuffers,
    scratch: Vec<u8>,
}

impl Stream {
    /// Begins to connect, in the network of this thread.
    pub(super) fn open(address: &MemberAddress, session: Box<dyn SystemSession>) -> io::Result<Self> {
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
        Ok(Self {
            socket,
            peer,
            received_bytes: 0,
            is_connected: false,
            awaits_consent: address.requests_tls,
            tls,
            session,
            buffers,
            scratch,
        })
    }

    /// Takes a request, which leaves with the next turn.
    pub(super) fn request(&mut self, id: u64, request: SystemRequest<'_>) {
        self.session.request(id, request, &mut self.buffers);
    }

    /// Reads the socket if it `is_readable`, lets the session work, and writes as much as the socket takes.
    pub(super) fn turn(&mut self, is_readable: bool) -> io::Result<()> {
        if !self.is_connected {
            self.socket.take_error()?.map_or(Ok(()), Err)?;
            self.is_connected = self.socket.peer_addr().is_ok();
            if !self.is_connected {
                return Ok(());
            } else if self.awaits_consent {
                self.socket.write_all(&SSL_REQUEST)?;
            }
        }
        if self.awaits_consent {
            unless_blocked(self.read_consent())?;
            if self.awaits_consent {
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
    pub(super) fn replies(&mut self) -> &mut Vec<(u64, SystemReply)> {
        &mut self.buffers.replies
    }

    /// Takes the time for which the member has asked the client to wait after the last reply.
    pub(super) fn take_retry_after(&mut self) -> Option<Duration> {
        self.buffers.retry_after.take()
    }

    /// Closes the connection with a reset, so that its port is free at once and not after TIME-WAIT.
    pub(super) fn reset(self) {
        let _ = rustix::net::sockopt::set_socket_linger(&self.socket, Some(Duration::ZERO));
    }

    /// Makes the connection fail once its peer's host has acknowledged nothing for this long.
    pub(super) fn set_user_timeout(&self, timeout: Duration) -> io::Result<()> {
        Ok(rustix::net::sockopt::set_tcp_user_timeout(&self.socket, timeout.as_millis() as u32)?)
    }

    /// Returns whether the system's own client leaves a member that has been silent for this long.
    pub(super) fn gives_up_after(&mut self, silence: Duration) -> bool {
        self.session.gives_up_after(silence)
    }

    pub(super) fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) fn received_bytes(&self) -> usize {
        self.received_bytes
    }

    /// Returns whether the handshake was complete in the last turn.
    pub(super) fn is_connected(&self) -> bool {
        self.is_connected
    }

    /// Returns whether the connection takes requests.
    pub(super) fn is_ready(&self) -> bool {
        self.is_connected && self.session.is_ready()
    }

    /// Returns the number of open requests beyond which further ones wait, if the member has told one.
    pub(super) fn max_open(&self) -> Option<usize> {
        self.session.max_open()
    }

    /// Returns the events after which the connection needs a turn.
    pub(super) fn interest(&self) -> PollFd<'_> {
        let out = if self.wants_write() { PollFlags::OUT } else { PollFlags::empty() };
        PollFd::new(&self.socket, PollFlags::IN | out)
    }

    /// Returns whether it needs a turn as soon as its socket is writable.
    pub(super) fn wants_write(&self) -> bool {
        let has_output = self.tls.as_ref().map_or(!self.buffers.output.is_empty(), |tls| tls.wants_write());
        !self.is_connected || has_output && !self.awaits_consent
    }

    /// Reads exactly one byte, so that nothing in plain text can pass for a part of the session.
    fn read_consent(&mut self) -> io::Result<()> {
        let mut answer = [0];
        self.socket.read_exact(&mut answer)?;
        self.awaits_consent = answer != *b"S";
        match &answer {
            b"S" => Ok(()),
            // A server that cannot start a backend sends an error at once.
            b"E" => Err(io::Error::other("it takes no connection now")),
            _ => Err(io::Error::new(ErrorKind::PermissionDenied, "it has no TLS; leave `ca`, `sslmode` and https out")),
        }
    }

    fn read(&mut self) -> io::Result<()> {
        let Self { socket, tls, buffers, scratch, .. } = self;
        let closed = |how| io::Error::new(ErrorKind::UnexpectedEof, format!("it closed the connection{how}"));
        let Some(tls) = tls else {
            let bytes = socket.read(scratch)?;
            buffers.input.extend_from_slice(&scratch[..bytes]);
            buffers.is_at_end = bytes == 0;
            return if buffers.is_at_end { Err(closed("")) } else { Ok(()) };
        };
        if tls.read_tls(socket)? == 0 {
            // The input may be cut short (RFC 9112, section 9.8).
            return Err(closed(" without the close_notify of TLS"));
        }
        let state = tls.process_new_packets().map_err(|error| refusal(&error))?;
        let start = buffers.input.len();
        buffers.input.resize(start + state.plaintext_bytes_to_read(), 0);
        tls.reader().read_exact(&mut buffers.input[start..])?;
        buffers.is_at_end = state.peer_has_closed();
        if buffers.is_at_end { Err(closed("")) } else { Ok(()) }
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

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.is_ready() {
            self.session.close(&mut self.buffers);
            let _ = self.write();
        }
    }
}

/// Returns the words for an error of a connection, without its number.
pub(crate) fn error_text(error: &io::Error) -> String {
    if error.raw_os_error().is_some() { error.kind().to_string() } else { error.to_string() }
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

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rustls::{ServerConnection, StreamOwned};

    use super::super::identity::Identity;
    use super::*;

    struct Idle;

    impl SystemSession for Idle {
        fn request(&mut self, _: u64, _: SystemRequest<'_>, _: &mut SessionBuffers) {}

        fn exchange(&mut self, _: &mut SessionBuffers) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn input_over_tls_is_complete_only_after_close_notify() {
        for notifies in [true, false] {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
            let socket = listener.local_addr().expect("an address");
            let identity = Identity::generate(&[socket.ip()]).expect("a key");
            let mut address = MemberAddress::fixed("member".into(), socket);
            address.tls = Some((identity.client_config().expect("valid"), socket.ip().into()));
            let tls = ServerConnection::new(identity.server_config().expect("valid").into()).expect("valid");
            let server = std::thread::spawn(move || {
                let mut stream = StreamOwned::new(tls, listener.accept()?.0);
                stream.write_all(b"head")?;
                if notifies {
                    stream.conn.send_close_notify();
                }
                stream.flush()
            });
            let mut stream = Stream::open(&address, Box::new(Idle)).expect("it dials");
            while stream.turn(true).is_ok() {
                rustix::event::poll(&mut [stream.interest()], None).expect("it waits");
            }
            server.join().expect("no panic").expect("it has sent all");
            assert_eq!((&stream.buffers.input[..], stream.buffers.is_at_end), (&b"head"[..], notifies));
        }
    }
}
