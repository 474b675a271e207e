//! `recvmsg` into uninitialized memory.
//!
//! quinn-udp receives only into initialized memory. With it, each byte would be zeroed before the kernel writes it.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::{io, mem};

use bytes::BytesMut;
use quinn_proto::EcnCodepoint;
use rustix::net::SocketAddrAny;

/// Datagrams of one sender that the kernel has delivered together (GRO).
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) from: SocketAddr,
    /// The local address that they came to, if the socket has several.
    pub(super) to: Option<IpAddr>,
    pub(super) ecn: Option<EcnCodepoint>,
    pub(super) bytes: BytesMut,
    /// The size of each datagram but the last.
    segment_bytes: usize,
}

impl Batch {
    /// Receives into the capacity of `chunk`, which must be empty, and splits the datagrams off it. `is_wildcard` is true
    /// for a socket that is bound to all local addresses.
    #[allow(unsafe_code)]
    pub(super) fn receive(socket: &UdpSocket, chunk: &mut BytesMut, is_wildcard: bool) -> io::Result<Self> {
        assert!(chunk.is_empty(), "earlier datagrams were split off");
        let room = chunk.spare_capacity_mut();
        let mut room = libc::iovec { iov_base: room.as_mut_ptr().cast(), iov_len: room.len() };
        let mut control = [0usize; CONTROL_BYTES / size_of::<usize>()];
        // SAFETY: both types have only integers and pointers, so zeros are valid.
        let (mut message, mut address): (libc::msghdr, libc::sockaddr_storage) = unsafe { mem::zeroed() };
        message.msg_name = (&raw mut address).cast();
        message.msg_namelen = size_of_val(&address) as _;
        message.msg_iov = &raw mut room;
        message.msg_iovlen = 1;
        message.msg_control = control.as_mut_ptr().cast();
        message.msg_controllen = CONTROL_BYTES as _;

        // SAFETY: each pointer in `message` is valid for writes of the length beside it.
        let len = unsafe { libc::recvmsg(socket.as_raw_fd(), &raw mut message, 0) };
        let len = usize::try_from(len).map_err(|_| io::Error::last_os_error())?;
        // SAFETY: without `MSG_TRUNC`, the kernel returns the number of bytes that it wrote.
        unsafe { chunk.set_len(len) };
        let bytes = chunk.split();
        // SAFETY: the kernel wrote an address of this length, and `sockaddr_storage` has room for any.
        let from = unsafe { SocketAddrAny::read(message.msg_name.cast(), message.msg_namelen) }.try_into()?;

        let mut batch = Self { from, to: None, ecn: None, bytes, segment_bytes: len };
        // A truncated control message may lack its value.
        if message.msg_flags & libc::MSG_CTRUNC != 0 {
            return Err(io::Error::other("the kernel truncated the control messages of a datagram"));
        }
        // SAFETY: the kernel wrote whole control messages into `control`, which is aligned for their headers. Their values
        // have the types that ip(7), ipv6(7) and udp(7) state.
        unsafe {
            let mut header = libc::CMSG_FIRSTHDR(&raw const message);
            while !header.is_null() {
                let value = libc::CMSG_DATA(header);
                let int = || value.cast::<libc::c_int>().read_unaligned();
                match ((*header).cmsg_level, (*header).cmsg_type) {
                    (libc::IPPROTO_IP, libc::IP_TOS) => batch.ecn = EcnCodepoint::from_bits(*value),
                    (libc::IPPROTO_IPV6, libc::IPV6_TCLASS) => batch.ecn = EcnCodepoint::from_bits(int() as u8),
                    (libc::SOL_UDP, libc::UDP_GRO) => batch.segment_bytes = int().max(1) as usize,
                    (libc::IPPROTO_IP, libc::IP_PKTINFO) if is_wildcard => {
                        let info = value.cast::<libc::in_pktinfo>().read_unaligned();
                        batch.to = Some(info.ipi_addr.s_addr.to_ne_bytes().into());
                    }
                    (libc::IPPROTO_IPV6, libc::IPV6_PKTINFO) if is_wildcard => {
                        batch.to = Some(value.cast::<libc::in6_pktinfo>().read_unaligned().ipi6_addr.s6_addr.into());
                    }
                    _ => {}
                }
                header = libc::CMSG_NXTHDR(&raw const message, header);
            }
        }
        Ok(batch)
    }
}

impl Iterator for Batch {
    type Item = BytesMut;

    fn next(&mut self) -> Option<BytesMut> {
        (!self.bytes.is_empty()).then(|| self.bytes.split_to(self.segment_bytes.min(self.bytes.len())))
    }
}

/// Room for the control messages that quinn-udp enables, which take less than half of it.
const CONTROL_BYTES: usize = 256;

#[cfg(test)]
mod tests {
    use quinn_udp::{Transmit, UdpSocketState};
    use quorumbench_testing::{PATIENCE, or_skip};

    use super::*;

    /// Returns a blocking socket with the options of a node's.
    fn bind(address: &str) -> io::Result<(UdpSocket, UdpSocketState)> {
        let socket = UdpSocket::bind(address)?;
        let state = UdpSocketState::new((&socket).into())?;
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        Ok((socket, state))
    }

    #[test]
    fn datagrams_keep_their_bounds_addresses_and_congestion_mark() {
        let ipv6 = or_skip("ipv6", bind("[::1]:0"));
        for (socket, state) in ipv6.into_iter().chain([bind("127.0.0.1:0").unwrap()]) {
            let address = socket.local_addr().unwrap();
            let contents: Vec<u8> = (0..250).collect();
            for contents in contents.chunks(100 * state.max_gso_segments()) {
                let ecn = Some(quinn_udp::EcnCodepoint::Ce);
                let transmit = Transmit { destination: address, ecn, contents, segment_size: Some(100), src_ip: None };
                state.try_send((&socket).into(), &transmit).unwrap();
            }
            let mut chunk = BytesMut::with_capacity(1000);
            let start = chunk.as_ptr();
            let mut datagrams = Vec::new();
            while chunk.capacity() > 1000 - contents.len() {
                let batch = Batch::receive(&socket, &mut chunk, true).unwrap();
                assert_eq!((batch.from, batch.to, batch.ecn), (address, Some(address.ip()), Some(EcnCodepoint::Ce)));
                datagrams.extend(batch);
            }
            assert_eq!(datagrams, contents.chunks(100).collect::<Vec<_>>());
            assert_eq!(datagrams[0].as_ptr(), start, "not copied");
        }
    }

    #[test]
    fn an_empty_datagram_or_an_empty_socket_takes_nothing_of_the_chunk() {
        let (socket, _) = bind("127.0.0.1:0").unwrap();
        let mut chunk = BytesMut::with_capacity(1000);
        socket.send_to(&[], socket.local_addr().unwrap()).unwrap();
        assert_eq!(Batch::receive(&socket, &mut chunk, false).unwrap().count(), 0);
        socket.set_nonblocking(true).unwrap();
        assert_eq!(Batch::receive(&socket, &mut chunk, false).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        assert_eq!((chunk.len(), chunk.capacity()), (0, 1000));
    }
}
