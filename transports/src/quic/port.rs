//! The node's UDP socket: batches of datagrams out, and batches in, into chunks.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use bytes::BytesMut;
use quinn_udp::UdpSocketState;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, getsockname, ipproto, socket_with, sockopt};

use super::options::MAX_MTU;
use super::receive::Batch;
use crate::pool::Pool;
use crate::{Counters, Mesh, Options};

/// A socket with its receive buffers.
#[derive(Debug)]
pub(super) struct Port {
    socket: UdpSocket,
    state: UdpSocketState,
    /// Allows several datagrams to be sent as one.
    gso: bool,
    /// Set for a socket on all local addresses. It must answer from the address that a peer dialled, since the peer drops
    /// datagrams from any other. Naming the source costs a control message with each send, so other sockets do not.
    is_wildcard: bool,
    /// Reserves the TCP port of the same number, so that a free port is free for both protocols.
    _held: OwnedFd,
    pool: Pool,
    /// The unused rest of the current receive chunk. Its capacity is below [`MAX_BYTES`] if there is no chunk.
    chunk: BytesMut,
    /// The receive buffer while every chunk is in use.
    spare: BytesMut,
    /// A datagram that the kernel did not take yet.
    held: Option<(quinn_proto::Transmit, Vec<u8>)>,
}

/// The most bytes that the kernel delivers at once, and so the least room to receive into.
const MAX_BYTES: usize = 64 << 10;
/// The smallest chunk, which holds several receives.
const MIN_CHUNK_BYTES: usize = 4 * MAX_BYTES;
/// The requested size of the socket's buffers; the kernel may give less.
const SOCKET_BYTES: usize = 8 << 20;

/// The size of a receive chunk: that of `options`, if what the kernel hands over at once fits it.
pub(super) fn chunk_bytes(options: &Options) -> usize {
    options.chunk_bytes.max(MIN_CHUNK_BYTES)
}

impl Port {
    /// Binds the node's port, or any free one if no peer dials this node.
    ///
    /// # Errors
    /// A system error, most often that the port is taken.
    pub(super) fn open(mesh: &mut Mesh) -> io::Result<Self> {
        let held = match mesh.listener.take() {
            Some(listener) => listener.into(),
            None if mesh.dial.iter().any(|(_, address)| address.is_ipv6()) => hold(Ipv6Addr::UNSPECIFIED.into())?,
            None => hold(Ipv4Addr::UNSPECIFIED.into())?,
        };
        let address = SocketAddr::try_from(getsockname(&held)?)?;
        let socket = UdpSocket::bind(address)
            .map_err(|error| io::Error::new(error.kind(), format!("cannot receive datagrams at {address}: {error}")))?;
        sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BYTES)?;
        sockopt::set_socket_send_buffer_size(&socket, SOCKET_BYTES)?;
        Ok(Self {
            state: UdpSocketState::new((&socket).into())?,
            gso: mesh.options.quic.gso,
            is_wildcard: address.ip().is_unspecified(),
            socket,
            _held: held,
            pool: Pool::new(chunk_bytes(&mesh.options), mesh.options.chunks),
            chunk: BytesMut::new(),
            spare: BytesMut::new(),
            held: None,
        })
    }

    /// Returns whether datagrams are never fragmented, so that the largest size can be found out.
    pub(super) fn keeps_datagrams_whole(&self) -> bool {
        !self.state.may_fragment()
    }

    /// Returns the number of datagrams of `mtu` bytes that the kernel takes at once.
    pub(super) fn most_datagrams(&self, mtu: u16) -> usize {
        (usize::from(MAX_MTU) / usize::from(mtu)).clamp(1, if self.gso { self.state.max_gso_segments() } else { 1 })
    }

    /// Hands `contents` to the kernel, or keeps them for [`flush`](Self::flush) if it is full. A network error counts
    /// as packet loss.
    pub(super) fn send(&mut self, transmit: quinn_proto::Transmit, contents: &mut Vec<u8>, counters: &mut Counters) {
        debug_assert!(self.held.is_none(), "one after the other");
        if !self.try_send(&transmit, contents, counters) {
            self.held = Some((transmit, std::mem::take(contents)));
        }
    }

    /// Offers the kernel the datagram that it refused before, and returns whether it takes more.
    pub(super) fn flush(&mut self, counters: &mut Counters) -> bool {
        if let Some((transmit, contents)) = self.held.take()
            && !self.try_send(&transmit, &contents, counters)
        {
            self.held = Some((transmit, contents));
        }
        self.held.is_none()
    }

    /// Returns whether a datagram waits for the kernel to take it.
    pub(super) fn is_full(&self) -> bool {
        self.held.is_some()
    }

    fn try_send(&self, transmit: &quinn_proto::Transmit, contents: &[u8], counters: &mut Counters) -> bool {
        counters.syscalls += 1;
        let transmit = quinn_udp::Transmit {
            destination: transmit.destination,
            ecn: transmit.ecn.and_then(|ecn| quinn_udp::EcnCodepoint::from_bits(ecn as u8)),
            contents: &contents[..transmit.size],
            segment_size: transmit.segment_size,
            src_ip: transmit.src_ip,
        };
        match self.state.try_send((&self.socket).into(), &transmit) {
            Ok(()) => {
                counters.sent_bytes += transmit.contents.len() as u64;
                true
            }
            Err(error) => error.kind() != ErrorKind::WouldBlock,
        }
    }

    /// The next datagrams, if some are there. While there is no chunk for them, they are copied, which
    /// is counted.
    ///
    /// # Errors
    /// A system error.
    pub(super) fn receive(&mut self, counters: &mut Counters) -> io::Result<Option<Batch>> {
        let starved = self.is_starved();
        counters.syscalls += 1;
        let chunk = if starved { &mut self.spare } else { &mut self.chunk };
        let mut batch = match Batch::receive(&self.socket, chunk, self.is_wildcard) {
            Ok(batch) => batch,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return Ok(None),
            // An earlier datagram did not arrive; its connection will notice the missing answer.
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Ok(None),
            Err(error) => return Err(error),
        };
        counters.received_bytes += batch.bytes.len() as u64;
        if starved {
            counters.copied_bytes += batch.bytes.len() as u64;
            // A slice of the spare buffer would keep it from being reused.
            batch.bytes = BytesMut::from(&batch.bytes[..]);
        }
        Ok(Some(batch))
    }

    /// Returns whether every chunk is in use. Otherwise there is one to receive into.
    pub(super) fn is_starved(&mut self) -> bool {
        if self.chunk.capacity() < MAX_BYTES {
            if self.chunk.capacity() > 0 {
                self.pool.give(std::mem::take(&mut self.chunk));
            }
            let Some(chunk) = self.pool.take() else {
                self.spare.reserve(MAX_BYTES);
                return true;
            };
            self.chunk = chunk;
        }
        false
    }

    /// Returns the number of chunks in use outside the pool.
    pub(super) fn chunks_out(&mut self) -> usize {
        if self.chunk.capacity() > 0 {
            self.pool.give(std::mem::take(&mut self.chunk));
        }
        self.pool.made() - self.pool.home()
    }
}

/// A TCP port that nobody else has, and nobody can connect to.
fn hold(address: IpAddr) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, Some(ipproto::TCP))?;
    bind(&socket, &SocketAddr::new(address, 0))?;
    Ok(socket)
}

impl AsFd for Port {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
