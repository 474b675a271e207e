//! A node with the key-value machine: slots that are applied together, and snapshots that grow with the state.

use bytes::BytesMut;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::{Config, Frame, Head, Nanos, NodeId, Payload, Prng, Protocol};

use super::{Node, SnapshotPolicy, StorageMode};
use crate::load::KvCommand;
use crate::load::batch::{BatchHead, Writer};
use crate::load::request::Request;
use crate::replica::machine::{Kv, Machine};

const CLIENT: u32 = 3;

/// A cluster of one, which leads.
fn alone() -> Node<Raft, Kv> {
    let mut node = Node::new(
        NodeId(0),
        Raft::new(&Config { window: 256, ..Config::new(NodeId(0), 1) }, 1),
        StorageMode::Immediate,
    );
    while node.protocol.room() == 0 {
        node.turn(node.deadline());
    }
    node
}

fn submit(sequence: u64, settled: u64, commands: &[KvCommand<'_>]) -> Frame {
    let mut chunk = BytesMut::new();
    let mut writer = Writer::new(&mut chunk, BatchHead::next(CLIENT, sequence, settled, sequence.checked_sub(1)));
    commands.iter().for_each(|command| writer.command(|chunk| command.write(chunk)));
    let body = Payload::from(writer.finish());
    Frame { head: Head { body_len: body.len() as u32, ..Request::Submit.head(NodeId(CLIENT)) }, body }
}

/// Takes turns until all frames are applied, and returns the results that each response has for each of its batches.
fn responses(node: &mut Node<Raft, Kv>, frames: Vec<Frame>) -> Vec<(u64, Vec<u8>)> {
    node.inbox = frames;
    node.turn(Nanos(1 << 40));
    while node.has_steps() {
        node.turn(Nanos(1 << 40));
    }
    let all = node.transmits().drain(..).flat_map(|transmit| {
        let Some(Request::Applied { first, batches, .. }) = Request::read(&transmit.head) else { panic!("a response") };
        (first..first + batches).map(move |sequence| (sequence, transmit.body.pieces().concat()))
    });
    all.collect()
}

fn state(node: &Node<Raft, Kv>) -> BytesMut {
    let mut bytes = BytesMut::new();
    node.service.sessions.encode(&mut bytes);
    node.machine().snapshot(&mut bytes);
    bytes
}

#[test]
fn slots_that_are_applied_together_have_the_results_of_single_ones_and_a_duplicate_gets_its_first() {
    let keys = [[0; 8], [1; 8], [2; 8]];
    for seed in 0..20 {
        let mut prng = Prng::new(seed);
        let (mut together, mut singly) = (alone(), alone());
        for first in (0..600).step_by(200) {
            let values: Vec<_> = (0..8).map(|len| vec![prng.next_u64() as u8; 4 * len]).collect();
            let mut draw = |sequence| {
                let count = [0, 1, 1, 1, 1, 2, 5, 70][prng.below(8) as usize];
                let command = |_| match (&keys[prng.below(3) as usize], prng.below(10) as usize) {
                    (key, 8) => KvCommand::Get(key),
                    (key, 9) => KvCommand::Delete(key),
                    (key, value) => KvCommand::Put(key, &values[value]),
                };
                submit(sequence, first, &(0..count).map(command).collect::<Vec<_>>())
            };
            let frames: Vec<_> = (first..first + 200).map(&mut draw).collect();
            let expected: Vec<_> =
                frames.iter().flat_map(|frame| responses(&mut singly, vec![frame.clone()])).collect();
            // With a response waiting to leave, all slots but a few are applied from the backlog.
            together.max_commands_before_output = Some(7);
            if seed % 2 == 1 {
                together.say(NodeId(CLIENT), Request::Applied { first: 0, batches: 0, slot: together.delivered() });
            }
            assert_eq!(responses(&mut together, frames.clone()), expected, "seed {seed}");
            assert_eq!(responses(&mut together, frames), expected, "duplicates of seed {seed}");
            assert_eq!(state(&together), state(&singly), "seed {seed}");
            assert_eq!(together.stats().applied, singly.stats().applied);
        }
    }
}

#[test]
fn a_minimum_threshold_waits_for_four_times_the_last_snapshot_and_a_fixed_one_does_not() {
    let policy = SnapshotPolicy { slots: 100, ..SnapshotPolicy::NEVER };
    let snapshots = |mut node: Node<Raft, Kv>| {
        for sequence in 0..2000_u64 {
            let put = KvCommand::Put(&(sequence % 100).to_le_bytes(), &[7; 10_000]);
            responses(&mut node, vec![submit(sequence, sequence, &[put])]);
        }
        node.stats().snapshots
    };
    assert_eq!(snapshots(alone().with_snapshots(policy)), 20);
    assert_eq!(snapshots(alone().with_min_snapshots(policy)), 5, "after 100 slots, and then after each 400");
}

#[test]
fn default_snapshots_keep_their_period_whatever_the_length_of_a_turn() {
    let snapshots = |policy, per_turn: u64| {
        let mut node = alone().with_min_snapshots(policy);
        for first in (0..4207).step_by(per_turn as usize) {
            let put = |sequence| submit(sequence, first, &[KvCommand::Put(&[0; 8], &[7; 1000])]);
            responses(&mut node, (first..first + per_turn).map(put).collect());
        }
        node.stats().snapshots
    };
    for policy in [
        SnapshotPolicy { slots: 100, ..SnapshotPolicy::NEVER },
        SnapshotPolicy { bytes: 100_000, ..SnapshotPolicy::NEVER },
    ] {
        assert_eq!(snapshots(policy, 7), snapshots(policy, 1), "{policy:?}");
    }
}
