//! The parts that adapters share: frames, payloads in one piece, and the numbering of records.

use bytes::Bytes;
use quorumbench_protocols::{Config, Head, Lsn, Malformed, NodeId, Outbox, Payload, PeerSet, Record};

/// A node's place in its cluster, which the heads of its frames and records name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Identity {
    pub(crate) id: NodeId,
    pub(crate) group: u16,
    /// All voters except this node.
    pub(crate) peers: PeerSet,
}

impl Identity {
    pub(crate) fn new(config: &Config) -> Self {
        Self { id: config.id, group: config.group, peers: config.peers() }
    }

    /// Returns the head of a frame or record of this node.
    pub(crate) fn head(&self, kind: u8, words: [u64; 6]) -> Head {
        Head { kind, group: self.group, from: self.id, words, ..Head::default() }
    }

    /// Checks that a frame is from a peer in this group.
    pub(crate) fn check_sender(&self, head: &Head) -> Result<(), Malformed> {
        if head.group == self.group && self.peers.contains(head.from) {
            return Ok(());
        }
        Err(Malformed { kind: head.kind, what: "not from a peer in this group" })
    }
}

/// The numbers of a node's records.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Journal {
    /// The last record written.
    pub(crate) last: Lsn,
    /// The last record that is durable.
    pub(crate) durable: Lsn,
}

impl Journal {
    /// Continues after the records that a node recovers from.
    pub(crate) fn after(records: &[Record]) -> Self {
        let last = records.last().map_or(Lsn::ZERO, |record| record.lsn);
        Self { last, durable: last }
    }

    /// Queues the next record. For a driver without a disk it only raises the number of the record before, if there is one.
    #[inline]
    pub(crate) fn record(&mut self, head: Head, body: impl FnOnce() -> Payload, out: &mut Outbox) -> Lsn {
        self.last += 1;
        if let Some(last) = out.records.last_mut().filter(|_| out.merges_records) {
            last.lsn = self.last;
        } else {
            let body = body();
            out.records.push(Record { lsn: self.last, head: Head { body_len: body.len() as u32, ..head }, body });
        }
        self.last
    }

    /// Notes that all records up to and with `lsn` are durable.
    pub(crate) fn on_durable(&mut self, lsn: Lsn) {
        self.durable = self.durable.max(lsn.min(self.last));
    }
}

/// Returns a payload in one piece. Only one that has several is copied.
#[inline]
pub(crate) fn contiguous(payload: Payload) -> Bytes {
    match payload {
        Payload::Whole(bytes) => bytes,
        Payload::Pieces(pieces) => pieces.concat().into(),
    }
}
