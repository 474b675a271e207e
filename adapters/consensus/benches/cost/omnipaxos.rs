//! Drives omnipaxos without the adapter: with its `MemoryStorage`, and the loop of its documentation.

use std::hint::black_box;

use bytes::Bytes;
use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::{PaxosMessage, PaxosMsg};
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use postcard::ser_flavors::Size;
use serde::{Deserialize, Serialize};

use crate::Cluster;

/// Returns nodes that call `append` for each batch.
pub(crate) fn as_in_examples() -> Box<dyn Cluster> {
    start(false)
}

/// Returns nodes that propose the batches of a turn together, as the adapter does.
pub(crate) fn bare() -> Box<dyn Cluster> {
    start(true)
}

fn start(proposes_together: bool) -> Box<dyn Cluster> {
    let node = |pid| {
        let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
        let server = ServerConfig { pid, ..ServerConfig::default() };
        let paxos = cluster.build_for_server(server, MemoryStorage::default()).expect("the config is valid");
        Node { paxos, delivered: 0 }
    };
    let mut trio =
        Trio { nodes: [1, 2, 3].map(node), wires: Default::default(), outgoing: Vec::new(), proposes_together };
    trio.nodes[0].paxos.try_become_leader();
    (0..10).for_each(|_| trio.turn(&Bytes::new(), 0));
    assert_eq!(trio.nodes[0].paxos.get_current_leader(), Some((1, true)));
    Box::new(trio)
}

struct Trio {
    nodes: [Node; 3],
    /// The encoded messages for each node.
    wires: [Vec<Vec<u8>>; 3],
    outgoing: Vec<Message<Batch>>,
    proposes_together: bool,
}

struct Node {
    paxos: OmniPaxos<Batch, MemoryStorage<Batch>>,
    delivered: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Batch(Bytes);

impl Entry for Batch {
    type Snapshot = NoSnapshot;
}

impl Cluster for Trio {
    fn turn(&mut self, batch: &Bytes, count: usize) {
        for (at, node) in self.nodes.iter_mut().enumerate() {
            for encoded in self.wires[at].drain(..) {
                node.paxos.handle_incoming(postcard::from_bytes(&encoded).expect("a peer's message is valid"));
            }
            if at == 0 && count > 0 {
                node.propose(batch, count, self.proposes_together);
            }
            let decided = node.paxos.read_decided_suffix(node.delivered);
            node.delivered += black_box(decided).map_or(0, |entries| entries.len());
            node.paxos.take_outgoing_messages(&mut self.outgoing);
            for message in self.outgoing.drain(..) {
                let len = postcard::serialize_with_flavor(&message, Size::default()).expect("any message has a size");
                let encoded = postcard::to_extend(&message, Vec::with_capacity(len)).expect("it can be encoded");
                self.wires[message.get_receiver() as usize - 1].push(encoded);
            }
        }
    }

    fn delivered(&self) -> [u64; 3] {
        self.nodes.each_ref().map(|node| node.delivered as u64)
    }
}

impl Node {
    fn propose(&mut self, batch: &Bytes, count: usize, together: bool) {
        let mut batches = (0..count).map(|_| Batch(batch.clone()));
        if together {
            let msg = PaxosMsg::ProposalForward(batches.collect());
            self.paxos.handle_incoming(Message::SequencePaxos(PaxosMessage { from: 1, to: 1, msg }));
        } else {
            batches.try_for_each(|batch| self.paxos.append(batch)).expect("the members stay");
        }
        // Followers have read what the leader delivered a turn ago.
        if self.delivered >= self.paxos.get_compacted_idx() + TRIM_SLOTS {
            self.paxos.trim(Some(self.delivered)).expect("all nodes keep up");
        }
    }
}

/// Slots between two trims of the log.
const TRIM_SLOTS: usize = 128;
