//! Tests of ZAB's connections on links that reorder frames, so that frames of an older connection may come late.

use crate::support;

use quorumbench_protocols::zab::Zab;
use quorumbench_protocols::{Frame, Leadership, Nanos, NodeId, PeerSet, Protocol as _};
use support::cluster::{Cluster, Event, Scripted};

const LEADER: NodeId = NodeId(2);
const FOLLOWER: NodeId = NodeId(1);

#[test]
fn an_older_connection_that_comes_late_does_not_cut_a_follower_off() {
    let mut cluster = elected();
    let older = connect(&mut cluster);
    connect(&mut cluster);
    cluster.run(milliseconds(200));
    hear_late(&mut cluster, &older);
    assert_follows(cluster);
}

#[test]
fn nor_does_the_newer_one_that_comes_again_after_it() {
    let mut cluster = elected();
    let [older, _] = connect(&mut cluster);
    let [newer, _] = connect(&mut cluster);
    until_sent(&mut cluster, LEADER, FOLLOWER, "UpToDate");
    hear_late(&mut cluster, &[older, newer]);
    assert_follows(cluster);
}

/// Checks that a leader sends nothing of an epoch before that is durable. Otherwise it could lead an epoch of the same
/// number after a crash, and receive answers to its old messages.
#[test]
fn nothing_is_said_in_an_epoch_that_a_crash_would_take() {
    let mut cluster = Cluster::<Zab>::new(3);
    cluster.slow_disks = true;
    cluster.run(milliseconds(1000));
    let said = cluster.trace.clone();
    assert!(said.contains("FollowerInfo") && !said.contains("epoch="), "{said}");
    for _ in 0..20 {
        cluster.ids().into_iter().for_each(|id| cluster.sync(id.0));
        cluster.run(milliseconds(10));
    }
    assert!(cluster.node(0).leader().is_some(), "{}", cluster.trace);
}

#[test]
fn followers_elect_at_once_when_the_connection_to_their_leader_closes() {
    for closes in [true, false] {
        let mut cluster = elected();
        cluster.split(&[&[0, 1]]);
        if closes {
            (0..2).for_each(|id| cluster.close(id, LEADER));
        }
        cluster.run(milliseconds(60));
        assert_eq!(cluster.node(0).leader(), Some(if closes { FOLLOWER } else { LEADER }), "{}", cluster.trace);
    }
}

#[test]
fn a_closed_connection_to_another_follower_changes_nothing() {
    let mut cluster = elected();
    cluster.close(FOLLOWER.0, NodeId(0));
    cluster.run(milliseconds(1));
    assert_eq!(cluster.node(FOLLOWER.0).leader(), Some(LEADER));
    assert_follows(cluster);
}

#[test]
fn a_replica_joins_a_leader_whose_followers_it_does_not_hear() {
    let mut cluster = Cluster::<Zab>::new(5);
    cluster.run(milliseconds(200));
    let leader = cluster.node(0).leader().expect("a leader");
    for follower in (1..5).filter(|&id| id != leader.0) {
        cluster.cut(follower, 0);
    }
    cluster.restart(0);
    cluster.run(milliseconds(1000));
    assert_eq!(cluster.node(0).leader(), Some(leader));
}

#[test]
fn a_leader_closes_the_connection_of_a_follower_that_has_restarted() {
    let mut cluster = elected();
    cluster.cut(LEADER.0, FOLLOWER.0);
    cluster.restart(FOLLOWER.0);
    cluster.run(milliseconds(10));
    assert_eq!(cluster.node(LEADER.0).leadership(), Leadership::Leads(PeerSet::EMPTY.with(NodeId(0))));
}

/// Returns a cluster that n2 leads.
fn elected() -> Cluster<Zab> {
    let mut cluster = Cluster::<Zab>::new(3);
    cluster.run(milliseconds(200));
    assert_eq!(cluster.node(0).leader(), Some(LEADER));
    cluster
}

/// Restarts n1, and returns the two frames with which it connects to the leader: its identity and its last transaction.
fn connect(cluster: &mut Cluster<Zab>) -> [Frame; 2] {
    cluster.run(milliseconds(200));
    cluster.restart(FOLLOWER.0);
    ["FollowerInfo", "AckEpoch"].map(|name| until_sent(cluster, FOLLOWER, LEADER, name))
}

/// Runs the cluster until `from` sends `to` a message called `name`, and returns it while it is still in flight.
fn until_sent(cluster: &mut Cluster<Zab>, from: NodeId, to: NodeId, name: &str) -> Frame {
    for _ in 0..1000 {
        let sent = cluster.links.get(&(from, to)).into_iter().flatten();
        if let Some(frame) = sent.clone().find(|frame| Zab::describe(frame).starts_with(name)) {
            return frame.clone();
        }
        if cluster.deliver(|_, _| true) == 0 {
            let next = cluster.ids().into_iter().min_by_key(|id| cluster.node(id.0).deadline()).expect("a node");
            cluster.timeout(next.0);
        }
    }
    panic!("{from} never says {name}");
}

/// Delivers these frames to the leader one after the other, and loses its answers and all other frames in flight.
fn hear_late(cluster: &mut Cluster<Zab>, late: &[Frame]) {
    for frame in late {
        cluster.turn(LEADER, &[Event::Frame(frame.clone())]);
    }
    cluster.lose(usize::MAX, |_, _| true);
}

fn assert_follows(mut cluster: Cluster<Zab>) {
    cluster.run(milliseconds(1000));
    cluster.submit(LEADER.0, &["one"]);
    cluster.run(milliseconds(1000));
    assert_eq!(cluster.delivered(FOLLOWER.0), ["one"]);
}

fn milliseconds(count: u64) -> Nanos {
    Nanos(count * 1_000_000)
}
