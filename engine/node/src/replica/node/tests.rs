//! A node in virtual time, running the baselines: the smallest protocols there are.

use super::*;
use crate::load::batch::{BatchHead, Writer};
use crate::load::request::Request;
use crate::replica::machine::{Kv, KvCommand, Null};
use crate::settings::SnapshotBasis;
use bytes::{Bytes, BytesMut};
use quorumbench_protocols::Recipients;
use quorumbench_protocols::baselines::{Echo, Star};
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::raft::membership::RaftMembers;
use quorumbench_protocols::{Config, Deliver, DeliveryKind, Head, Payload};
use std::sync::Arc;

fn submit(client: u32, sequence: u64) -> Frame {
    let mut chunk = BytesMut::new();
    let mut writer = Writer::new(&mut chunk, BatchHead::next(client, sequence, 0, sequence.checked_sub(1)));
    writer.command(|_| ());
    writer.command(|_| ());
    let body = Payload::from(writer.finish());
    let head = Head { body_len: body.len() as u32, ..Request::Submit.head(NodeId(client)) };
    Frame { head, body }
}

fn node<P: Protocol>(id: u32, window: usize) -> Node<P, Null> {
    let config = Config { window, ..Config::new(NodeId(id), 3) };
    Node::new(NodeId(id), P::new(&config, 1), StorageMode::Immediate)
}

fn said(node: &mut Node<impl Protocol, Null>) -> Vec<(Recipients, Option<Request>)> {
    node.transmits().drain(..).map(|transmit| (transmit.to, Request::read(&transmit.head))).collect()
}

#[test]
fn answers_in_a_row_are_one_answer_and_a_resent_batch_is_applied_once() {
    let mut node = node::<Echo>(0, 8);
    node.inbox = vec![submit(3, 0), submit(3, 1), submit(3, 1), submit(4, 0)];
    node.turn(Nanos(1));
    let applied = |client, first, batches| {
        (Recipients::One(NodeId(client)), Some(Request::Applied { first, batches, slot: Slot(3) }))
    };
    assert_eq!(said(&mut node), [applied(3, 0, 2), applied(4, 0, 1)]);
    assert_eq!(node.machine().applied(), 6, "the second copy was under way already");
    node.inbox = vec![submit(3, 0)];
    node.turn(Nanos(2));
    assert_eq!(said(&mut node), [applied(3, 0, 1)], "told again");
    assert_eq!(node.machine().applied(), 6);
}

/// A leader with a window of two; its followers' greetings wait in the inbox.
fn greeted_leader() -> Node<Star, Null> {
    let mut leader = node::<Star>(0, 2);
    for id in [1, 2] {
        let mut follower = node::<Star>(id, 2);
        follower.turn(Nanos(1));
        let greeting = follower.transmits().drain(..).map(|each| Frame { head: each.head, body: each.body });
        leader.inbox.extend(greeting);
    }
    leader
}

#[test]
fn batches_wait_while_the_window_is_full() {
    let mut leader = greeted_leader();
    leader.inbox.extend((0..5).map(|sequence| submit(3, sequence)));
    leader.turn(Nanos(1));
    assert_eq!((leader.transmits().len(), leader.service.waiting.len()), (2, 3));
}

#[test]
fn a_resent_batch_is_queued_once() {
    let mut leader = greeted_leader();
    for turn in 1..4 {
        leader.inbox.extend((0..5).map(|sequence| submit(3, sequence)));
        leader.turn(Nanos(turn));
    }
    assert_eq!((leader.transmits().len(), leader.service.waiting.len()), (2, 3), "two under way, three in line");
}

#[test]
fn a_leader_keeps_a_clients_order_and_asks_for_what_is_missing() {
    let mut leader = greeted_leader();
    leader.inbox.extend([2, 1].map(|sequence| submit(3, sequence)));
    leader.turn(Nanos(1));
    let missing =
        |sequence| (Recipients::One(NodeId(3)), Some(Request::Redirect { sequence, leader: Some(NodeId(0)) }));
    assert_eq!(said(&mut leader), [missing(1), missing(0)], "nothing is submitted");
    leader.inbox.extend([0, 4].map(|sequence| submit(3, sequence)));
    leader.turn(Nanos(2));
    let waiting: Vec<_> = leader.service.waiting.iter().filter_map(BatchHead::read).collect();
    assert_eq!(waiting.iter().map(|head| head.sequence).collect::<Vec<_>>(), [2], "0 and 1 are in the window");
    assert!(said(&mut leader).contains(&missing(3)));
}

#[test]
fn a_replica_that_does_not_lead_says_who_does() {
    let mut follower = node::<Star>(1, 2);
    follower.inbox = vec![submit(3, 7)];
    follower.turn(Nanos(1));
    let redirect = Request::Redirect { sequence: 7, leader: Some(NodeId(0)) };
    assert!(said(&mut follower).contains(&(Recipients::One(NodeId(3)), Some(redirect))));
}

#[test]
fn a_batch_in_another_clients_name_is_refused() {
    let mut node = node::<Echo>(0, 8);
    let mut forged = submit(3, 0);
    forged.head.from = NodeId(4);
    node.inbox = vec![forged];
    node.turn(Nanos(1));
    assert_eq!((node.transmits().len(), node.stats().malformed), (0, 1));
}

/// A cluster of one, which leads.
fn alone(policy: SnapshotPolicy) -> Node<Raft, Null> {
    let protocol = Raft::new(&Config { window: 8, ..Config::new(NodeId(0), 1) }, 1);
    let mut node = Node::new(NodeId(0), protocol, StorageMode::Immediate).with_snapshots(policy);
    while node.protocol.room() == 0 {
        node.turn(node.deadline());
    }
    node
}

#[test]
fn an_endless_run_keeps_little() {
    let mut node = alone(SnapshotPolicy { slots: 10, ..SnapshotPolicy::NEVER });
    for sequence in 0..1000 {
        node.inbox = vec![submit(3, sequence)];
        node.turn(node.deadline());
        let log = node.protocol.log();
        assert!(log.last().saturating_since(log.trimmed()) <= 10 + 8);
    }
    assert!(node.stats().snapshots >= 99, "{:?}", node.stats());
    assert_eq!(alone(SnapshotPolicy::NEVER).stats().snapshots, 0);
}

/// A batch that holds a reference to `holders` until its last copy is dropped.
fn watched(sequence: u64, holders: &Arc<()>) -> Frame {
    struct Watched(Vec<u8>, #[expect(dead_code, reason = "it is counted")] Arc<()>);
    impl AsRef<[u8]> for Watched {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    let Frame { head, body } = submit(9, sequence);
    Frame { head, body: Bytes::from_owner(Watched(body.pieces().concat(), holders.clone())).into() }
}

/// Gives each node a turn and delivers its frames to the others in `nodes`; frames to other nodes are lost.
fn exchange(nodes: &mut [Node<Raft, Null>], now: Nanos) {
    for from in 0..nodes.len() {
        nodes[from].turn(now);
        for Transmit { to, head, body } in std::mem::take(nodes[from].transmits()) {
            for to in to.iter() {
                if let Some(node) = nodes.get_mut(to.0 as usize) {
                    node.inbox.push(Frame { head, body: body.clone() });
                }
            }
        }
    }
}

/// A missing replica delays the release that the others agree on. The snapshot policy still bounds their logs, including the
/// memory that batches arrived in; while all replicas are present, agreement is enough.
#[test]
fn the_log_is_bounded_whoever_is_gone() {
    const WINDOW: u64 = 8;
    const POLICY: SnapshotPolicy = SnapshotPolicy { slots: 100, bytes: u64::MAX, of: SnapshotBasis::Kept };
    let node = |id| {
        let config = Config { window: WINDOW as usize, ..Config::new(NodeId(id), 3) };
        Node::<Raft, Null>::new(NodeId(id), Raft::new(&config, u64::from(id)), StorageMode::Immediate)
            .with_snapshots(POLICY)
    };
    let mut nodes: Vec<_> = (0..3).map(node).collect();
    let (holders, mut now, mut sequence) = (Arc::new(()), Nanos(1), 0);
    let mut run = |nodes: &mut [Node<Raft, Null>], batches: u64| {
        let mut most = 0;
        for _ in 0..batches {
            let leader = nodes.iter_mut().find(|node| node.protocol.room() > 0);
            if let Some(leader) = leader {
                leader.inbox.push(watched(sequence, &holders));
                sequence += 1;
            }
            for _ in 0..3 {
                exchange(nodes, now);
                now += 1_000_000;
            }
            let kept = nodes.iter().map(|node| node.protocol.kept().slots).max().unwrap_or_default();
            most = most.max(kept).max(Arc::strong_count(&holders) as u64 - 1);
        }
        most
    };
    let of = |nodes: &[Node<Raft, Null>], count: fn(NodeStats) -> u64| {
        nodes.iter().map(|node| count(node.stats())).sum::<u64>()
    };
    run(&mut nodes, 2000);
    assert!(run(&mut nodes, 2000) <= WINDOW);
    assert_eq!(of(&nodes, |stats| stats.snapshots), 0, "they agree");
    let most = run(&mut nodes[..2], 5000);
    assert!((100..=100 + 2 * WINDOW).contains(&most), "{most}");
    assert!(of(&nodes, |stats| stats.snapshots) >= 2 * 40);
    run(&mut nodes, 500);
    let taken = of(&nodes, |stats| stats.snapshots);
    assert_eq!(of(&nodes, |stats| stats.restored), 1, "the one that was gone is sent a snapshot");
    assert!(run(&mut nodes, 2000) <= WINDOW);
    assert_eq!(of(&nodes, |stats| stats.snapshots), taken, "they agree again");
    assert_eq!(nodes[0].machine().applied(), nodes[2].machine().applied());
    assert!(nodes[0].machine().applied() > 2 * 10_000);
}

fn restore(node: &mut Node<Raft, Null>, snapshot: &Payload) {
    let slot = node.delivered();
    node.applier(Nanos::ZERO).1.deliver(slot, DeliveryKind::Snapshot, snapshot);
}

/// R12: sessions are part of the snapshot.
#[test]
fn a_batch_is_not_applied_again_after_a_snapshot() {
    let mut node = alone(SnapshotPolicy { slots: 1, ..SnapshotPolicy::NEVER });
    node.inbox = vec![submit(3, 0)];
    node.turn(node.deadline());
    let snapshot = node.protocol.snapshot().expect("one a slot").body.clone();
    let members = RaftMembers::BYTES;
    let mut other = alone(SnapshotPolicy::NEVER);
    restore(&mut other, &snapshot.slice(members, snapshot.len() - members));
    assert_eq!((other.machine().applied(), other.stats().restored), (2, 1));
    other.inbox = vec![submit(3, 0), submit(3, 1)];
    other.turn(other.deadline());
    assert_eq!(other.machine().applied(), 4, "the second only");
}

/// Submits a put of a key, and takes a turn.
fn put(node: &mut Node<Raft, Kv>, sequence: u64, key: u64) {
    let mut chunk = BytesMut::new();
    let mut writer = Writer::new(&mut chunk, BatchHead::next(3, sequence, 0, sequence.checked_sub(1)));
    writer.command(|chunk| KvCommand::Put(&key.to_le_bytes(), &sequence.to_le_bytes()).write(chunk));
    node.inbox.push(Frame { head: Request::Submit.head(NodeId(3)), body: writer.finish().into() });
    node.turn(node.deadline());
}

fn state(node: &Node<Raft, Kv>) -> BytesMut {
    let mut bytes = BytesMut::new();
    node.service.sessions.encode(&mut bytes);
    node.machine().snapshot(&mut bytes);
    bytes
}

#[test]
fn a_node_serves_while_it_takes_a_snapshot_and_recovers_from_it() {
    let config = Config::new(NodeId(0), 1);
    let mut node = Node::<Raft, Kv>::new(NodeId(0), Raft::new(&config, 1), StorageMode::Immediate);
    node.memory_log = Some(MemoryLog::default());
    node.machine_mut().step_bytes = 1000;
    while node.protocol.room() == 0 {
        node.turn(node.deadline());
    }
    (0..400).for_each(|key| put(&mut node, key, key));
    let (slot, expected) = (node.delivered(), state(&node));
    node.want_snapshot();
    node.turn(node.deadline());
    let mut sequence = 400;
    while node.stats().snapshots == 0 {
        assert_eq!(node.deadline(), node.last_turn().began, "the next step is due");
        put(&mut node, sequence, sequence * 7 % 500);
        sequence += 1;
        assert_eq!(node.stats().applied, sequence);
    }
    assert!(sequence > 420, "{sequence}");
    let snapshot = node.protocol.snapshot().expect("the log was kept for it");
    assert_eq!((snapshot.slot, &snapshot.body.pieces().concat()[RaftMembers::BYTES..]), (slot, &expected[..]));
    assert_eq!(node.protocol.kept().slots, 0, "the log is trimmed again");

    let records = node.memory_log.take().expect("it was set").into_durable();
    let mut recovered =
        Node::<Raft, Kv>::new(NodeId(0), Raft::recover(&config, 2, &records).expect("its own"), StorageMode::Immediate);
    recovered.machine_mut().step_bytes = 1000;
    while recovered.delivered() < node.delivered() {
        recovered.turn(recovered.deadline());
    }
    assert_eq!((recovered.stats().restored, state(&recovered)), (1, state(&node)));
}

#[test]
fn a_follower_acknowledges_before_it_applies_many_commands_and_still_takes_snapshots() {
    let node = |id| {
        let mut node = node::<Raft>(id, 8).with_snapshots(SnapshotPolicy { slots: 40, ..SnapshotPolicy::NEVER });
        node.max_commands_before_output = Some(2);
        node
    };
    let mut nodes: Vec<_> = (0..3).map(node).collect();
    let (mut now, mut sequence, mut deferrals) = (Nanos(1), 0, 0);
    while sequence < 400 {
        if let Some(leader) = nodes.iter_mut().find(|node| node.protocol.room() >= 4) {
            leader.inbox.extend((sequence..sequence + 4).map(|sequence| submit(9, sequence)));
            sequence += 4;
        }
        exchange(&mut nodes, now);
        deferrals += nodes.iter().filter(|node| !node.leads() && node.deadline() == now).count();
        now += 1_000_000;
    }
    (0..500).for_each(|ms| exchange(&mut nodes, now + ms * 1_000_000));
    assert!(deferrals > 100, "{deferrals}");
    for node in &nodes {
        assert_eq!(node.machine().applied(), 800);
        assert!(node.protocol.snapshot().is_some_and(|snapshot| snapshot.slot > Slot(350)));
    }
}

#[test]
#[should_panic(expected = "cannot read a snapshot")]
fn a_broken_snapshot_stops_the_node() {
    restore(&mut alone(SnapshotPolicy::NEVER), &Bytes::from_static(b"nothing of ours").into());
}

#[test]
fn a_frame_of_another_group_is_malformed_and_answers_say_their_own() {
    let mut node = Node::<Echo, Null>::new(NodeId(0), Echo::new(&Config::new(NodeId(0), 1), 1), StorageMode::Immediate)
        .in_group(4);
    let of_group = |group| {
        let frame = submit(3, u64::from(group));
        Frame { head: Head { group, ..frame.head }, ..frame }
    };
    node.inbox = vec![of_group(0), of_group(4), of_group(5)];
    node.turn(Nanos(1));
    assert_eq!((node.stats().malformed, node.stats().slots), (2, 0), "it waits for the ones before it");
    assert!(node.transmits().iter().all(|said| said.head.group == 4) && !node.transmits().is_empty());
}

/// Gives results for every seventh batch.
#[derive(Default)]
struct SomeResults(Vec<(u32, u64)>);

impl Machine for SomeResults {
    fn apply(&mut self, head: &BatchHead, _: crate::load::batch::Commands<'_>, results: &mut BytesMut) {
        self.0.push((head.client, head.sequence));
        if head.sequence.is_multiple_of(7) {
            results.extend_from_slice(&head.sequence.to_le_bytes());
        }
    }

    fn snapshot(&self, _: &mut BytesMut) {}

    fn restore(&mut self, _: &[u8]) -> bool {
        false
    }
}

#[test]
fn streaks_change_no_response_session_or_counter() {
    compare_with_single_batches(|machine: &mut SomeResults| std::mem::take(&mut machine.0));
    compare_with_single_batches(|machine: &mut Null| machine.applied());
}

/// A batch in pieces joins no streak, so the second node takes each batch by itself.
fn compare_with_single_batches<M: Machine, T: PartialEq + std::fmt::Debug>(state: impl Fn(&mut M) -> T) {
    let mut prng = quorumbench_protocols::Prng::new(1);
    let config = Config { window: 16, ..Config::new(NodeId(0), 1) };
    let mut nodes = [(); 2].map(|()| Node::<_, M>::new(NodeId(0), Star::new(&config, 1), StorageMode::Immediate));
    nodes.iter_mut().for_each(Node::keep_trace);
    nodes.iter_mut().for_each(|node| node.sample_during(Nanos::ZERO..Nanos::NEVER, 1));
    let mut next = [0; 2];
    for turn in 0..300 {
        let mut frames = Vec::new();
        for _ in 0..3 {
            let client = prng.below(2) as usize;
            // Some batches come again, and some before their predecessor.
            let first = next[client] - next[client].min(prng.below(2) * prng.below(5));
            next[client] += 1 + prng.below(12);
            frames.extend((first..next[client]).map(|sequence| submit(3 + client as u32, sequence)));
        }
        let at = prng.below(frames.len() as u64) as usize;
        frames.swap(at, at / 2);
        let in_pieces = |frame: &Frame| Frame { head: frame.head, body: Payload::Pieces(frame.body.pieces().into()) };
        nodes[1].inbox = frames.iter().map(in_pieces).collect();
        nodes[0].inbox = frames;
        let [together, singly] = nodes.each_mut().map(|node| {
            node.max_commands_before_output = (turn % 3 == 0).then_some(9);
            node.turn(Nanos(turn * 1_000_000));
            let mut sessions = BytesMut::new();
            node.service.sessions.encode(&mut sessions);
            let sent: Vec<_> = node.transmits().drain(..).map(|it| (it.to, it.head, it.body)).collect();
            (sent, sessions, node.stats(), node.service.since, node.delivered(), state(node.machine_mut()))
        });
        assert_eq!(together, singly, "turn {turn}");
    }
    assert_eq!(nodes[0].stats().slots, next.iter().sum::<u64>());
    let [together, singly] = nodes.each_mut().map(|node| {
        node.take_leading().samples.all.iter().map(|(id, times)| (id.sequence, times.place)).collect::<Vec<_>>()
    });
    assert_eq!(together, singly, "samples have the same places in the queue");
    assert!(together.len() > 10);
    let [together, singly] = nodes.map(|mut node| node.take_trace().expect("a trace").applied);
    assert_eq!(together, singly);
}
