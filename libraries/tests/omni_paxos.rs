//! The behaviour of omnipaxos that its adapter works around.

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, NoSnapshot, Storage};
use omnipaxos::{ClusterConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use quorumbench_libraries::OmniPaxos;
use quorumbench_protocols::{NodeId, Protocol};

use crate::cluster::Cluster;

#[derive(Clone, Debug)]
struct Command;

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

/// Shows the state that the adapter ends by a campaign. If a later version of the library fails here, the adapter can stop that.
#[test]
fn the_library_alone_leaves_out_a_candidate_that_crashed_before_it_sent_its_ballot() {
    let node = |pid, storage| {
        let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
        let server = ServerConfig { pid, buffer_size: 8, resend_message_tick_timeout: 1, ..ServerConfig::default() };
        cluster.build_for_server::<Command, MemoryStorage<_>>(server, storage).unwrap()
    };
    let mut crashed = MemoryStorage::default();
    crashed.set_promise(Ballot::with(1, 2, 0, 3)).unwrap();
    let mut nodes = [node(1, MemoryStorage::default()), node(2, MemoryStorage::default()), node(3, crashed)];
    let mut messages = Vec::new();
    for _ in 0..100 {
        for _ in 0..10 {
            nodes.iter_mut().for_each(|node| node.take_outgoing_messages(&mut messages));
            for message in messages.drain(..) {
                nodes[message.get_receiver() as usize - 1].handle_incoming(message);
            }
        }
        nodes[1].append(Command).unwrap();
        nodes.iter_mut().for_each(omnipaxos::OmniPaxos::tick);
    }
    assert_eq!(nodes.each_ref().map(omnipaxos::OmniPaxos::get_decided_idx), [99, 99, 0]);
}

#[test]
fn a_candidate_that_crashed_before_it_sent_its_ballot_catches_up() {
    let mut cluster = Cluster::<OmniPaxos>::new(1, Some(NodeId(0)));
    cluster.run(100);
    // Without its leader, a follower soon promises its own ballot. It crashes once that is durable, and its frames are lost.
    let leader = cluster.nodes[0].protocol.take();
    while cluster.protocol(1).leader().is_some() && cluster.protocol(2).leader().is_some() {
        cluster.run(1);
    }
    cluster.loss = 100;
    cluster.run(1);
    let candidates: Vec<_> = (1..3).filter(|&id| cluster.protocol(id).leader().is_none()).collect();
    candidates.iter().for_each(|&id| cluster.crash(id));
    (cluster.nodes[0].protocol, cluster.loss) = (leader, 0);
    candidates.iter().for_each(|&id| cluster.restart(id));
    cluster.run(200);
    cluster.settle();
}
