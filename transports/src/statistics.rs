//! The state of a connection's sending side, as the kernel's TCP or quinn sees it.

use std::os::fd::{AsRawFd, BorrowedFd};

use quorumbench_protocols::NodeId;
use zerocopy::{FromBytes, FromZeros, IntoBytes};

/// A reading of one connection. Counts begin when the connection opens. Those of TCP's packets wrap at 32 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ConnectionStats {
    /// The node at the other end.
    pub peer: NodeId,
    /// The smoothed round-trip time, which includes queues on the path.
    pub round_trip_ns: u64,
    /// The shortest round-trip time.
    pub min_round_trip_ns: u64,
    /// The congestion window, in bytes.
    pub congestion_window: u64,
    /// The most bytes in one packet.
    pub packet_bytes: u64,
    /// Bytes sent: for TCP those that the peer has acknowledged, and for QUIC those of its datagrams.
    pub sent_bytes: u64,
    /// Packets sent, retransmissions included.
    pub sent_packets: u64,
    /// Packets received.
    pub received_packets: u64,
    /// Packets that TCP sent again, or that QUIC declared lost.
    pub retransmits: u64,
    /// Retransmission timeouts of TCP, or QUIC's equivalent, persistent congestion (RFC 9002, section 7.6). `None` for TCP
    /// before Linux 6.7.
    pub timeouts: Option<u64>,
    /// True if data waits for a window or for the pacer.
    pub has_backlog: bool,
    /// Time for which the receiver's window limited TCP.
    pub receiver_limited_ns: u64,
    /// Time for which the send buffer limited TCP.
    pub send_buffer_limited_ns: u64,
}

impl ConnectionStats {
    /// Reads `TCP_INFO` of a connected socket; `None` if the kernel refuses, as some sandboxes do.
    pub(crate) fn of_tcp(socket: BorrowedFd<'_>, peer: NodeId) -> Option<Self> {
        let (info, filled) = tcp_info(socket)?;
        Some(Self {
            peer,
            round_trip_ns: 1000 * u64::from(info.rtt),
            min_round_trip_ns: 1000 * u64::from(info.min_rtt.min(info.rtt)),
            congestion_window: u64::from(info.snd_cwnd) * u64::from(info.snd_mss),
            packet_bytes: info.snd_mss.into(),
            sent_bytes: info.bytes_acked,
            sent_packets: info.data_segs_out.into(),
            received_packets: info.data_segs_in.into(),
            retransmits: info.total_retrans.into(),
            timeouts: (filled == size_of::<TcpInfo>()).then_some(info.total_rto.into()),
            has_backlog: info.notsent_bytes > 0,
            receiver_limited_ns: 1000 * info.rwnd_limited,
            send_buffer_limited_ns: 1000 * info.sndbuf_limited,
        })
    }
}

/// `struct tcp_info` of Linux 6.7, from `<linux/tcp.h>`. Times are in microseconds. For musl, which the static program
/// uses, the crate `libc` lacks `total_rto`.
#[derive(FromBytes, IntoBytes)]
#[repr(C)]
struct TcpInfo {
    _state_to_ato: [u32; 4],
    snd_mss: u32,
    _rcv_mss_to_rcv_ssthresh: [u32; 12],
    rtt: u32,
    _rttvar_and_snd_ssthresh: [u32; 2],
    snd_cwnd: u32,
    _advmss_to_rcv_space: [u32; 4],
    total_retrans: u32,
    _pacing_rates: [u64; 2],
    bytes_acked: u64,
    _bytes_received_to_segs_in: [u32; 4],
    notsent_bytes: u32,
    min_rtt: u32,
    data_segs_in: u32,
    data_segs_out: u32,
    _delivery_rate_and_busy_time: [u64; 2],
    rwnd_limited: u64,
    sndbuf_limited: u64,
    _delivered_to_rehash: [u32; 12],
    total_rto: u16,
    _total_rto_recoveries_and_time: [u16; 3],
}

/// Returns the socket's `TCP_INFO`, and the number of bytes that the kernel has filled. An older one leaves the rest zero.
#[allow(unsafe_code)]
fn tcp_info(socket: BorrowedFd<'_>) -> Option<(TcpInfo, usize)> {
    let mut info = TcpInfo::new_zeroed();
    let mut len = size_of::<TcpInfo>() as libc::socklen_t;
    let room = info.as_mut_bytes().as_mut_ptr().cast();
    // SAFETY: the kernel writes at most `len` bytes to `room`, which has as many, and any bytes are a `TcpInfo`.
    let result = unsafe { libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, room, &raw mut len) };
    (result == 0).then_some((info, len as usize))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsFd;

    use quorumbench_testing::wait_until;

    use super::*;

    #[test]
    fn a_tcp_socket_tells_its_bytes_and_its_backlog() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let mut sender = TcpStream::connect(listener.local_addr().expect("an address")).expect("it connects");
        let (mut receiver, _) = listener.accept().expect("it connects");
        let read = |socket: &TcpStream| ConnectionStats::of_tcp(socket.as_fd(), NodeId(1)).expect("a reading");
        let before = read(&sender);

        sender.write_all(&[7; 1000]).expect("sent");
        receiver.read_exact(&mut [0; 1000]).expect("received");
        wait_until("all is acknowledged", || read(&sender).sent_bytes == before.sent_bytes + 1000);
        let after = read(&sender);
        assert!(!after.has_backlog && after.sent_packets == 1 + after.retransmits, "{after:?}");
        assert!(after.congestion_window >= after.packet_bytes && after.packet_bytes >= 1000, "{after:?}");
        assert!(0 < after.min_round_trip_ns && after.min_round_trip_ns <= after.round_trip_ns, "{after:?}");

        sender.set_nonblocking(true).expect("a socket");
        while sender.write(&[7; 4096]).is_ok() {}
        wait_until("the receiver's window is full", || read(&sender).receiver_limited_ns > 0);
        assert!(read(&sender).has_backlog);
    }
}
