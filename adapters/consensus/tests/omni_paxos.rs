//! The behaviour of omnipaxos that its adapter works around.

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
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

type Bare = omnipaxos::OmniPaxos<Command, MemoryStorage<Command>>;

fn bare(pid: u64, storage: MemoryStorage<Command>) -> Bare {
    let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
    let server = ServerConfig { pid, buffer_size: 8, resend_message_tick_timeout: 1, ..ServerConfig::default() };
    cluster.build_for_server(server, storage).unwrap()
}

/// Passes the messages that `is_open` lets through, until there are no more. The others stay in `waiting`.
fn exchange(nodes: &mut [Bare; 3], waiting: &mut Vec<Message<Command>>, is_open: fn(&Message<Command>) -> bool) {
    loop {
        nodes.iter_mut().for_each(|node| node.take_outgoing_messages(waiting));
        let Some(next) = waiting.iter().position(is_open) else { return };
        let message = waiting.remove(next);
        nodes[message.get_receiver() as usize - 1].handle_incoming(message);
    }
}

/// Shows the state that the adapter ends by a campaign. If a later version of the library fails here, the adapter can stop that.
#[test]
fn the_library_alone_leaves_out_a_candidate_that_crashed_before_it_sent_its_ballot() {
    let mut crashed = MemoryStorage::default();
    crashed.set_promise(Ballot::with(1, 2, 0, 3)).unwrap();
    let mut nodes = [bare(1, MemoryStorage::default()), bare(2, MemoryStorage::default()), bare(3, crashed)];
    for _ in 0..100 {
        exchange(&mut nodes, &mut Vec::new(), |_| true);
        nodes[1].append(Command).unwrap();
        nodes.iter_mut().for_each(Bare::tick);
    }
    assert_eq!(nodes.each_ref().map(Bare::get_decided_idx), [99, 99, 0]);
}

/// Shows the state that the adapter ends by a reconnection. No message is lost, and each link keeps its order.
#[test]
fn the_library_alone_misses_a_decision_that_comes_with_a_second_synchronization() {
    let mut nodes = [1, 2, 3].map(|pid| bare(pid, MemoryStorage::default()));
    let mut waiting = Vec::new();
    nodes[2].try_become_leader();
    exchange(&mut nodes, &mut waiting, |_| true);
    // The first node promises twice, with a reconnection in between. The leader decides while it awaits the second promise.
    nodes[0].reconnected(3);
    nodes[0].reconnected(3);
    exchange(&mut nodes, &mut waiting, |message| message.get_receiver() != 1);
    nodes[0].handle_incoming(waiting.remove(0));
    nodes[0].reconnected(3);
    exchange(&mut nodes, &mut waiting, |message| message.get_receiver() != 1);
    nodes[2].append(Command).unwrap();
    exchange(&mut nodes, &mut waiting, |message| message.get_receiver() != 1);
    for _ in 0..10 {
        exchange(&mut nodes, &mut waiting, |_| true);
        nodes.iter_mut().for_each(Bare::tick);
    }
    assert_eq!(nodes.each_ref().map(Bare::get_decided_idx), [0, 1, 1]);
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
