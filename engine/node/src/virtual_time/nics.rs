//! NICs: all links of a node share the bytes a second that it can send, and those that it can receive.
//!
//! Connections with a backlog take turns, and one without goes first, as in Linux's `fq_codel` (RFC 8290, section 3). The
//! receiver takes a packet while its sender still sends it, so an idle path pays for its bytes once.
//! A NIC's queue drops nothing. Messages of gossip and failure detection never share a packet.

use std::collections::VecDeque;

use super::sender::Packet;

/// The sending or the receiving side of a NIC. It serves one peer at a time.
#[derive(Clone, Debug)]
pub(super) struct Port {
    /// Peers that were idle until their present packet.
    sparse: VecDeque<usize>,
    /// Peers with a backlog, in their turn.
    backlogged: VecDeque<usize>,
    /// The bytes so far in the present turn.
    turn_bytes: u64,
    /// True for each peer that waits or is served.
    is_listed: Vec<bool>,
    served: Option<Service>,
    pub(super) busy_ns: u64,
}

#[derive(Clone, Copy, Debug)]
struct Service {
    peer: usize,
    is_sparse: bool,
    bytes: u64,
}

impl Port {
    pub(super) fn new(peers: usize) -> Self {
        let (sparse, backlogged) = (VecDeque::new(), VecDeque::new());
        Self { sparse, backlogged, turn_bytes: 0, is_listed: vec![false; peers], served: None, busy_ns: 0 }
    }

    /// Notes that a peer may have a packet.
    #[inline]
    pub(super) fn wake(&mut self, peer: usize) {
        if !std::mem::replace(&mut self.is_listed[peer], true) {
            self.sparse.push_back(peer);
        }
    }

    /// Serves the next peer for which `take` returns a packet, unless the port is busy.
    pub(super) fn begin(&mut self, mut take: impl FnMut(usize) -> Option<Packet>) -> Option<(usize, Packet)> {
        while self.served.is_none() {
            let is_sparse = !self.sparse.is_empty();
            let peer = self.sparse.pop_front().or_else(|| self.backlogged.pop_front())?;
            let packet = take(peer);
            self.served = Some(Service { peer, is_sparse, bytes: packet.map_or(0, |packet| packet.segment.bytes()) });
            match packet {
                Some(packet) => return Some((peer, packet)),
                None => self.finish(false),
            }
        }
        None
    }

    /// Ends the service of a packet, whose peer may have more.
    #[inline]
    pub(super) fn finish(&mut self, has_more: bool) {
        let Some(Service { peer, is_sparse, bytes }) = self.served.take() else { return };
        let stays = !is_sparse && has_more && self.turn_bytes + bytes < TURN_BYTES;
        if !is_sparse {
            self.turn_bytes = if stays { self.turn_bytes + bytes } else { 0 };
        }
        // A peer that has just had its turn is not sparse, or several of them could starve a backlog (RFC 8290, section 4.2).
        let waits = has_more || is_sparse && bytes > MAX_SPARSE_BYTES && !self.backlogged.is_empty();
        match (waits, stays) {
            (false, _) => self.is_listed[peer] = false,
            (true, true) => self.backlogged.push_front(peer),
            (true, false) => self.backlogged.push_back(peer),
        }
    }
}

/// Returns the bytes that travel as one, where no packet is lost: the packets up to the end of the next frame, which is so many
/// bytes away. A fast NIC takes more, as its receiver would at one interrupt.
#[inline]
pub(super) fn burst_bytes(to_frame_end: u64, bytes_per_s: usize) -> u64 {
    to_frame_end
        .max(bytes_per_s as u64 / MAX_INTERRUPTS_PER_S)
        .next_multiple_of(PACKET_BYTES)
        .clamp(PACKET_BYTES, TURN_BYTES)
}

/// Returns the time that a NIC of `bytes_per_s` takes for so many bytes, with the headers of their packets.
pub fn nic_ns(bytes: u64, bytes_per_s: usize) -> u64 {
    let on_wire = bytes + bytes.div_ceil(PACKET_BYTES) * OVERHEAD_BYTES;
    // A division of 128 bits is a call, and only gigabytes need it.
    match on_wire.checked_mul(1_000_000_000) {
        Some(scaled) => scaled.div_ceil(bytes_per_s as u64),
        None => (u128::from(on_wire) * 1_000_000_000).div_ceil(bytes_per_s as u128) as u64,
    }
}

/// The indices of a NIC's two ports.
pub const SENDING: usize = 0;
pub const RECEIVING: usize = 1;
/// The payload of a full packet of TCP over Ethernet.
pub const PACKET_BYTES: u64 = 1448;
/// The headers of TCP, IPv4 and Ethernet, with the preamble and the gap between two packets.
pub const OVERHEAD_BYTES: u64 = 90;
/// The bytes after which a connection's turn ends.
const TURN_BYTES: u64 = 10 * PACKET_BYTES;
/// The bytes that do not count as a turn. A turn here is ten times `fq_codel`'s, too long a wait for an acknowledgement.
const MAX_SPARSE_BYTES: u64 = PACKET_BYTES / 4;
const MAX_INTERRUPTS_PER_S: u64 = 50_000;
