//! Drives a [`Protocol`] as a node without a disk does. Each frame is copied into its receiver's bytes, and parsed from them.

use std::hint::black_box;

use bytes::{Buf, Bytes, BytesMut};
use quorumbench_protocols::{
    Config, Deliver, DeliveryKind, Head, Input, Nanos, NodeId, Outbox, Payload, Protocol, Slot,
};
use zerocopy::{FromBytes, IntoBytes};

use crate::Cluster;

pub(crate) fn start<P: Protocol + 'static>() -> Box<dyn Cluster> {
    let node = |id: usize| {
        let config = Config { first_leader: Some(NodeId(0)), window: 128, ..Config::new(NodeId(id as u32), 3) };
        let out = Outbox { merges_records: true, ..Outbox::default() };
        Node { protocol: P::new(&config, id as u64), out, machine: Counter::default() }
    };
    let wires = std::array::from_fn(|_| BytesMut::with_capacity(CHUNK_BYTES));
    let mut trio = Trio { nodes: std::array::from_fn(node), wires, now: Nanos::ZERO };
    // The election takes less than a second.
    for _ in 0..1000 {
        trio.now += 1_000_000;
        trio.turn(&Bytes::new(), 0);
    }
    assert!(trio.nodes[0].protocol.room() > 0, "the first node leads");
    Box::new(trio)
}

struct Trio<P> {
    nodes: [Node<P>; 3],
    /// The frames for each node.
    wires: [BytesMut; 3],
    now: Nanos,
}

struct Node<P> {
    protocol: P,
    out: Outbox,
    machine: Counter,
}

#[derive(Default)]
struct Counter {
    batches: u64,
    last: Slot,
}

impl<P: Protocol> Cluster for Trio<P> {
    fn turn(&mut self, batch: &Bytes, count: usize) {
        self.now += 1000;
        for (id, node) in self.nodes.iter_mut().enumerate() {
            node.receive(self.now, self.wires[id].split().freeze());
            for _ in 0..if id == 0 { count } else { 0 } {
                node.protocol.step_batch(self.now, batch.clone().into(), &mut node.out).expect("a batch is valid");
            }
            node.flush(self.now);
            for transmit in node.out.transmits.drain(..) {
                for to in transmit.to.iter() {
                    let wire = &mut self.wires[to.0 as usize];
                    wire.extend_from_slice(transmit.head.as_bytes());
                    transmit.body.pieces().iter().for_each(|piece| wire.extend_from_slice(piece));
                }
            }
        }
    }

    fn delivered(&self) -> [u64; 3] {
        self.nodes.each_ref().map(|node| node.machine.batches)
    }
}

impl<P: Protocol> Node<P> {
    fn receive(&mut self, now: Nanos, mut wire: Bytes) {
        while let Ok((head, _)) = Head::read_from_prefix(&wire) {
            wire.advance(Head::BYTES);
            let body = wire.split_to(head.body_len as usize).into();
            self.protocol.step_frame(now, &head, body, &mut self.out).expect("a peer's frame is valid");
        }
        if now >= self.protocol.deadline() {
            self.protocol.step(now, Input::Timeout, &mut self.out).expect("a timeout is valid");
        }
    }

    fn flush(&mut self, now: Nanos) {
        loop {
            while let Some(lsn) = self.out.records.last().map(|record| record.lsn) {
                self.out.records.clear();
                self.protocol.step(now, Input::Durable(lsn), &mut self.out).expect("a confirmation is valid");
            }
            self.protocol.begin_flush(now, &mut self.out);
            self.protocol.end_flush(&mut self.out, &mut self.machine);
            if self.protocol.wants_snapshot() {
                let snapshot = Input::Snapshot { slot: self.machine.last, body: &Bytes::from_static(b"s").into() };
                self.protocol.step(now, snapshot, &mut self.out).expect("a snapshot is valid");
            }
            if self.out.records.is_empty() {
                return;
            }
        }
    }
}

impl Deliver for Counter {
    fn deliver(&mut self, slot: Slot, kind: DeliveryKind, body: &Payload) {
        black_box(body);
        self.last = slot;
        self.batches += u64::from(kind == DeliveryKind::Batch);
    }
}

/// The size of the buffers that frames are copied into. A full one is replaced, as in a transport.
const CHUNK_BYTES: usize = 64 << 10;
