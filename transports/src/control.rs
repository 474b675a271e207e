//! Control connections: a second connection between two replicas, for frames that must not wait behind bulk data. etcd keeps
//! its heartbeats apart from its entries in the same way (`rafthttp/peer.go`).
//!
//! Inside a transport, a control connection counts as a peer of its own, whose id is the node's with the top bit set. So it is
//! dialled, greeted and replaced like any other. Callers see neither such ids, nor that such a connection opens or closes.

use quorumbench_protocols::{NodeId, Recipients, Transmit};

const CONTROL: u32 = 1 << 31;

/// Returns the id of the control connection to a node.
pub(crate) fn of(node: NodeId) -> NodeId {
    NodeId(node.0 | CONTROL)
}

/// Returns the node at the other end of either connection.
#[inline]
pub(crate) fn node(peer: NodeId) -> NodeId {
    NodeId(peer.0 & !CONTROL)
}

pub(crate) fn is_control(peer: NodeId) -> bool {
    peer.0 & CONTROL != 0
}

/// Returns a connection's place in a table of both kinds.
#[inline]
pub(crate) fn index(peer: NodeId) -> usize {
    peer.0.rotate_left(1) as usize
}

/// Addresses each frame to its recipient's control connection. Until that is open, the frame takes the main one.
pub(crate) fn readdress(transmits: &mut Vec<Transmit>, is_open: impl Fn(NodeId) -> bool) {
    let count = transmits.len();
    for at in 0..count {
        for node in transmits[at].to.iter() {
            let to = Recipients::One(if is_open(of(node)) { of(node) } else { node });
            transmits.push(Transmit { to, ..transmits[at].clone() });
        }
    }
    transmits.drain(..count);
}
