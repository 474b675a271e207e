//! Control frames, which do not wait behind a backlog.

use quorumbench_protocols::Payload;
use quorumbench_transports::{Options, Transport};

use crate::harness::{Cluster, UnderTest, patient, payload, transmit, until};

/// Half of it is twice the chunks that a connection can fill in one turn, ahead of a control frame that has arrived meanwhile.
const BACKLOG: u64 = 64;

pub(crate) fn a_control_frame_overtakes_a_backlog_in_both_directions<S: UnderTest>() {
    let mut cluster = Cluster::new::<S>(2, &Options { link_bytes: 64 << 20, ..patient() });
    cluster.nodes.iter_mut().for_each(Transport::open_control_connections);
    let value = payload(0, 256 << 10);
    for (from, to) in [(0, 1), (1, 0)] {
        // Until the control connection is open, the frame takes the main one, and is the last to arrive.
        until("a control frame overtakes", || {
            let mut backlog = (0..BACKLOG).map(|number| transmit(from, to, number, value.clone())).collect();
            let sender = &mut cluster.nodes[from as usize];
            sender.send(&mut backlog).expect("takes all");
            sender.send_control(&mut vec![transmit(from, to, BACKLOG, Payload::EMPTY)]).expect("takes all");
            cluster.pump_until(to as usize, BACKLOG as usize + 1);
            let inbox = std::mem::take(&mut cluster.inboxes[to as usize]);
            assert!(inbox.iter().all(|frame| frame.head.from.0 == from));
            inbox.iter().position(|frame| frame.body.is_empty()).expect("it arrives") < BACKLOG as usize / 2
        });
    }
    for (node, peer) in cluster.nodes.iter_mut().zip([1, 0]) {
        let mut changes = Vec::new();
        node.connections(&mut changes);
        assert!(changes.iter().map(|change| (change.peer.0, change.up)).eq([(peer, true)]), "{changes:?}");
        assert!(node.connection_stats().iter().all(|stats| stats.peer.0 == peer));
    }
}
