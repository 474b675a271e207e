//! The size of packets on this machine's routes.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use rustix::net::sockopt;

/// Returns the largest datagram that fits into a packet on this machine's route to `address`. Sends nothing.
pub(super) fn datagram_bytes(address: IpAddr) -> io::Result<usize> {
    let any: IpAddr = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((address, DISCARD))?;
    let (mtu, header) = if address.is_ipv4() {
        (sockopt::ip_mtu(&socket)?, IPV4_BYTES)
    } else {
        (sockopt::ipv6_mtu(&socket)?, IPV6_BYTES)
    };
    Ok((mtu as usize).saturating_sub(header + UDP_BYTES))
}

/// A port to look up a route with (RFC 863).
const DISCARD: u16 = 9;
/// Bytes of the headers before a datagram's payload (RFC 791, RFC 8200, RFC 768).
const IPV4_BYTES: usize = 20;
const IPV6_BYTES: usize = 40;
const UDP_BYTES: usize = 8;
