//! The parts of raft-rs's adapter that other adapters lack, and the library's behaviour that it works around.

use quorumbench_libraries::RaftRs;
use quorumbench_protocols::{Input, NodeId, Protocol, ReadAnswer, ReadMode, ReadOutcome, Setting, Settings};
use raft::eraftpb::{Message, MessageType};
use raft::storage::MemStorage;

use crate::cluster::Cluster;

fn settled() -> Cluster<RaftRs> {
    let mut cluster = Cluster::new(1, Some(NodeId(0)));
    cluster.run(30);
    cluster.settle();
    cluster
}

#[test]
fn only_a_leader_that_a_majority_confirms_serves_a_read() {
    let mut cluster = settled();
    cluster.step(0, Input::Read { id: 1, mode: ReadMode::Index });
    cluster.step(1, Input::Read { id: 2, mode: ReadMode::Index });
    cluster.run(5);
    cluster.loss = 100;
    cluster.step(0, Input::Read { id: 3, mode: ReadMode::Index });
    cluster.run(100);
    let served = ReadAnswer { id: 1, outcome: ReadOutcome::At(cluster.nodes[0].delivered) };
    assert_eq!(cluster.nodes[0].out.reads, [served, ReadAnswer { id: 3, outcome: ReadOutcome::Refused }]);
    assert_eq!(cluster.nodes[1].out.reads, [ReadAnswer { id: 2, outcome: ReadOutcome::Refused }]);
}

#[test]
fn a_leader_has_no_room_while_it_hands_over() {
    let mut cluster = settled();
    cluster.step(0, Input::Transfer(NodeId(2)));
    assert_eq!(cluster.protocol(0).room(), 0);
    cluster.run(10);
    assert_eq!(cluster.leader(), Some(2));
}

#[test]
fn batch_append_sends_the_batches_of_a_turn_in_one_frame() {
    for (is_on, frames) in [(true, 2), (false, 6)] {
        let mut cluster = settled();
        let node = &mut cluster.nodes[0];
        let leader = node.protocol.as_mut().unwrap();
        leader.configure(&Settings::default().with("batch-append", Setting::Switch(is_on))).unwrap();
        (0..3).for_each(|_| leader.step_batch(cluster.now, bytes::Bytes::from("x").into(), &mut node.out).unwrap());
        leader.flush(cluster.now, &mut node.out);
        assert_eq!(node.out.transmits.len(), frames);
    }
}

/// Shows the message that the adapter drops. If a later version of the library fails here, the adapter can stop that.
#[test]
fn the_library_alone_merges_entries_into_an_append_that_they_do_not_follow() {
    let config = raft::Config { id: 1, batch_append: true, max_size_per_msg: 1 << 20, ..raft::Config::default() };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut node = raft::RawNode::new(&config, MemStorage::new_with_conf_state(([1, 2], [])), &logger).unwrap();
    let answer = |msg_type, index| Message { msg_type, from: 2, to: 1, term: 1, index, ..Message::default() };
    node.campaign().unwrap();
    node.step(answer(MessageType::MsgRequestVoteResponse, 0)).unwrap();
    node.step(answer(MessageType::MsgAppendResponse, 1)).unwrap();
    node.propose(Vec::new(), vec![2]).unwrap();
    node.propose(Vec::new(), vec![3]).unwrap();
    node.raft.msgs.clear();

    // The answer to a heartbeat queues an empty append after entry 3. A rejection then takes the leader back to entry 2.
    node.step(answer(MessageType::MsgHeartbeatResponse, 0)).unwrap();
    node.step(Message { reject: true, reject_hint: 1, ..answer(MessageType::MsgAppendResponse, 2) }).unwrap();
    let [append] = &node.raft.msgs[..] else { panic!("{:?}", node.raft.msgs) };
    assert_eq!((append.index, append.entries[0].index), (3, 2));
}
