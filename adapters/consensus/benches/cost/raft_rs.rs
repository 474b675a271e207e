//! Drives raft-rs without the adapter: with its `MemStorage`, and the synchronous loop of its documentation.

use std::hint::black_box;

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry, Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};

use crate::Cluster;

/// Returns nodes with the library's defaults and its examples' limit on a message, which call `propose` for each batch.
pub(crate) fn as_in_examples() -> Box<dyn Cluster> {
    start(&Config { max_size_per_msg: 1 << 30, ..Config::default() }, false)
}

/// Returns nodes with the adapter's settings, which propose the batches of a turn together.
pub(crate) fn bare() -> Box<dyn Cluster> {
    let config = Config { max_size_per_msg: 1 << 20, skip_bcast_commit: true, batch_append: true, ..Config::default() };
    start(&config, true)
}

fn start(config: &Config, proposes_together: bool) -> Box<dyn Cluster> {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let node = |id| {
        let storage = MemStorage::new_with_conf_state(([1, 2, 3], []));
        let raw = RawNode::new(&Config { id, ..config.clone() }, storage, &logger).expect("the config is valid");
        Node { raw, batches: 0, compacted: 0 }
    };
    let mut trio = Trio { nodes: [1, 2, 3].map(node), wires: Wires::default(), proposes_together };
    trio.nodes[0].raw.campaign().expect("a campaign is never refused");
    (0..10).for_each(|_| trio.turn(&Bytes::new(), 0));
    assert_eq!(trio.nodes[0].raw.raft.state, StateRole::Leader);
    Box::new(trio)
}

struct Trio {
    nodes: [Node; 3],
    wires: Wires,
    proposes_together: bool,
}

struct Node {
    raw: RawNode<MemStorage>,
    batches: u64,
    compacted: u64,
}

/// The encoded messages for each node.
#[derive(Default)]
struct Wires([Vec<Bytes>; 3]);

impl Cluster for Trio {
    fn turn(&mut self, batch: &Bytes, count: usize) {
        for (at, node) in self.nodes.iter_mut().enumerate() {
            for encoded in self.wires.0[at].drain(..) {
                let message = Message::parse_from_carllerche_bytes(&encoded).expect("a peer's message is valid");
                node.raw.step(message).expect("a peer's message is valid");
            }
            if at == 0 && count > 0 {
                node.propose(batch, count, self.proposes_together).expect("the first node leads");
            }
            node.handle_ready(&mut self.wires).expect("the storage has the entries");
        }
    }

    fn delivered(&self) -> [u64; 3] {
        self.nodes.each_ref().map(|node| node.batches)
    }
}

impl Node {
    fn propose(&mut self, batch: &Bytes, count: usize, together: bool) -> raft::Result<()> {
        if !together {
            return (0..count).try_for_each(|_| self.raw.propose(Vec::new(), batch.to_vec()));
        }
        let entries = (0..count).map(|_| Entry { data: batch.clone(), ..Entry::default() }).collect();
        self.raw.step(Message { msg_type: MessageType::MsgPropose, from: 1, entries, ..Message::default() })
    }

    fn handle_ready(&mut self, wires: &mut Wires) -> raft::Result<()> {
        if !self.raw.has_ready() {
            return Ok(());
        }
        let mut ready = self.raw.ready();
        wires.send(ready.messages());
        self.apply(&ready.take_committed_entries());
        self.raw.store().wl().append(ready.entries())?;
        if let Some(state) = ready.hs() {
            self.raw.store().wl().set_hardstate(state.clone());
        }
        wires.send(ready.persisted_messages());
        let light = self.raw.advance(ready);
        wires.send(light.messages());
        self.apply(light.committed_entries());
        self.raw.advance_apply();
        let applied = self.raw.raft.raft_log.applied;
        if applied >= self.compacted + TRIM_SLOTS {
            self.compacted = applied;
            self.raw.store().wl().compact(applied)?;
        }
        Ok(())
    }

    fn apply(&mut self, entries: &[Entry]) {
        self.batches += entries.iter().filter(|entry| !black_box(&entry.data).is_empty()).count() as u64;
    }
}

impl Wires {
    fn send(&mut self, messages: &[Message]) {
        for message in messages {
            self.0[message.to as usize - 1].push(message.write_to_bytes().expect("a message is complete").into());
        }
    }
}

/// Slots between two trims of the log.
const TRIM_SLOTS: u64 = 128;
