//! The rules that hold for every adapter.

use bytes::Bytes;
use quorumbench_protocols::{Config, Frame, Head, Input, Lsn, Nanos, NodeId, Outbox, Payload, Protocol, Record};

use crate::cluster::{Cluster, MS};

/// Makes a test of each rule, for each library that is built.
macro_rules! for_each_library {
    ($($rule:ident),* $(,)?) => {
        $(mod $rule {
            #[cfg(feature = "omnipaxos")]
            #[test]
            fn omnipaxos() {
                super::$rule::<quorumbench_libraries::OmniPaxos>();
            }

            #[cfg(feature = "raft-rs")]
            #[test]
            fn raft_rs() {
                super::$rule::<quorumbench_libraries::RaftRs>();
            }
        })*
    };
}

for_each_library!(
    the_first_leader_leads_and_stays,
    others_go_on_without_the_first_leader,
    the_election_timeout_is_the_shortest_silence_after_which_a_follower_stands,
    logs_stay_short_without_snapshots_while_all_keep_up,
    a_leader_without_followers_takes_one_window,
    a_slot_is_recorded_with_its_batch_as_the_body,
    a_node_that_was_down_gets_a_large_snapshot_in_parts,
    nodes_agree_and_go_on_after_losses_and_crashes,
    a_seed_replays,
    foreign_frames_and_records_are_malformed,
);

fn the_first_leader_leads_and_stays<P: Protocol>() {
    for first in 0..3 {
        let mut cluster = Cluster::<P>::new(1, Some(NodeId(first)));
        for _ in 0..20 {
            cluster.run(20);
            assert_eq!(cluster.leader(), Some(first as usize));
        }
    }
}

fn others_go_on_without_the_first_leader<P: Protocol>() {
    let mut cluster = Cluster::<P>::new(1, Some(NodeId(0)));
    cluster.crash(0);
    cluster.run(500);
    assert!(cluster.states.len() > 10);
}

fn the_election_timeout_is_the_shortest_silence_after_which_a_follower_stands<P: Protocol>() {
    let silence_ms = |seed: u64| {
        let mut cluster = Cluster::<P>::new(seed, Some(NodeId(0)));
        cluster.run(100 + seed);
        cluster.crash(0);
        let crashed_at = cluster.now;
        while (1..3).all(|id| cluster.protocol(id).leader() == Some(NodeId(0))) {
            cluster.run(1);
        }
        cluster.now.saturating_since(crashed_at) / MS
    };
    // The timeout is 40 ms. A tick and a step blur it by a millisecond or two.
    let silences: Vec<_> = (0..40).map(silence_ms).collect();
    assert!(silences.iter().all(|ms| (38..=82).contains(ms)) && silences.iter().any(|&ms| ms <= 44), "{silences:?}");
}

fn logs_stay_short_without_snapshots_while_all_keep_up<P: Protocol>() {
    let mut cluster = Cluster::<P>::new(1, Some(NodeId(0)));
    cluster.run(1000);
    assert!(cluster.states.len() > 900);
    assert!((0..3).all(|id| cluster.protocol(id).kept().slots < 150));
}

fn a_leader_without_followers_takes_one_window<P: Protocol>() {
    let mut cluster = Cluster::<P>::new(1, Some(NodeId(0)));
    cluster.run(30);
    cluster.loss = 100;
    cluster.run(10);
    assert_eq!((cluster.protocol(0).room(), cluster.protocol(0).uncommitted().len()), (0, 4));
}

fn a_slot_is_recorded_with_its_batch_as_the_body<P: Protocol>() {
    let mut cluster = Cluster::<P>::new(1, Some(NodeId(0)));
    cluster.settle();
    let batch = Payload::Pieces([Bytes::from("a "), Bytes::from("batch")].into());
    cluster.step(0, Input::Submit(&batch));
    cluster.settle();
    assert!(cluster.nodes.iter().all(|node| node.journal.iter().any(|record| record.body == batch)));
}

fn a_node_that_was_down_gets_a_large_snapshot_in_parts<P: Protocol>() {
    let mut cluster = Cluster::<P>::new(1, Some(NodeId(0)));
    cluster.snapshot_bytes = 20 << 20;
    cluster.run(50);
    cluster.crash(2);
    cluster.run(100);
    cluster.snapshot(0);
    cluster.run(10);
    assert!(cluster.protocol(0).kept().slots < 30 && cluster.nodes[0].journal.len() < 30);
    cluster.restart(2);
    cluster.run(100);
    cluster.settle();
    assert_eq!(cluster.nodes[2].restored, 1);
    assert!(cluster.max_burst <= 8 << 20);
}

fn nodes_agree_and_go_on_after_losses_and_crashes<P: Protocol>() {
    for seed in 0..40 {
        let mut cluster = after_faults::<P>(seed);
        let slots = cluster.states.len();
        cluster.has_load = true;
        cluster.run(20);
        assert!(cluster.states.len() > slots + 10, "seed {seed}");
    }
}

fn a_seed_replays<P: Protocol>() {
    assert_eq!(after_faults::<P>(3).states, after_faults::<P>(3).states);
}

fn after_faults<P: Protocol>(seed: u64) -> Cluster<P> {
    let mut cluster = Cluster::new(seed, None);
    cluster.has_slow_disks = true;
    for _ in 0..150 {
        let id = cluster.prng.below(3) as usize;
        match cluster.prng.below(10) {
            _ if cluster.nodes[id].protocol.is_none() => cluster.restart(id),
            0 => cluster.crash(id),
            1 => cluster.loss = 20,
            2 | 3 => cluster.loss = 0,
            4..7 => cluster.snapshot(id),
            _ => {}
        }
        let steps = cluster.prng.below(20);
        cluster.run(steps);
    }
    for id in 0..3 {
        if cluster.nodes[id].protocol.is_none() {
            cluster.restart(id);
        }
    }
    cluster.settle();
    cluster
}

fn foreign_frames_and_records_are_malformed<P: Protocol>() {
    let config = Config::new(NodeId(0), 3);
    let mut other = P::new(&Config { first_leader: Some(NodeId(1)), ..Config::new(NodeId(1), 3) }, 1);
    let mut out = Outbox::default();
    other.step(Nanos(1), Input::Timeout, &mut out).unwrap();
    other.flush(Nanos(1), &mut out);
    let sent = out.transmits.iter().find(|sent| sent.to.iter().eq([NodeId(0)])).unwrap();
    let is_taken = |head, body: &Payload| {
        let frame = Frame { head, body: body.clone() };
        P::new(&config, 1).step(Nanos(1), Input::Frame(&frame), &mut Outbox::default()).is_ok()
    };
    assert!(is_taken(sent.head, &sent.body));
    assert!(!is_taken(sent.head, &Bytes::from_static(&[0xff; 9]).into()));
    assert!(!is_taken(Head { kind: 0x7f, ..sent.head }, &sent.body));
    assert!(!is_taken(Head { group: 1, ..sent.head }, &sent.body));
    assert!([0, 2, 3, 99].iter().all(|&from| !is_taken(Head { from: NodeId(from), ..sent.head }, &sent.body)));
    assert!(P::recover(&config, 1, &[Record { lsn: Lsn(1), head: sent.head, body: Payload::EMPTY }]).is_err());
}
