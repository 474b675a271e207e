//! Tests of the relay layer without a protocol.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumbench_protocols::Prng;

use super::*;

const TOPOLOGIES: [&str; 7] = ["tree:2", "tree:3", "chain", "thrifty", "rotating:1", "rotating:2", "regions"];
const LEADER: NodeId = NodeId(0);
const MS: u64 = 1_000_000;
static PAYLOAD: [u8; 100] = [7; 100];

/// Nodes whose links keep their order, and deliver in a random one.
struct Cluster {
    nodes: Vec<Relaying>,
    links: BTreeMap<(NodeId, NodeId), VecDeque<Frame>>,
    cut: Vec<(u32, u32)>,
    /// The first word of each frame that each node's protocol got.
    got: Vec<Vec<u64>>,
    now: Nanos,
    prng: Prng,
}

impl Cluster {
    fn new(topology: &str, count: usize, seed: u64) -> Self {
        let nodes = (0..count as u32).map(|id| node(id, topology, count)).collect();
        let got = vec![Vec::new(); count];
        Self { nodes, links: BTreeMap::new(), cut: Vec::new(), got, now: Nanos(1), prng: Prng::new(seed) }
    }

    fn turn(&mut self, id: NodeId, mut inbox: Vec<Frame>, transmits: Vec<Transmit>) {
        let mut out = Outbox { transmits, ..Outbox::default() };
        self.nodes[id.0 as usize].receive(self.now, &mut inbox, &mut out);
        self.nodes[id.0 as usize].send(self.now, Some(LEADER), &mut out);
        for Frame { head, body } in inbox {
            assert_eq!((head.from, body.pieces()[0].as_ptr_range()), (LEADER, PAYLOAD.as_ptr_range()));
            self.got[id.0 as usize].push(head.words[0]);
        }
        for Transmit { to, head, body } in out.transmits {
            for to in to.iter().filter(|to| !self.cut.contains(&(id.0, to.0))) {
                self.links.entry((id, to)).or_default().push_back(Frame { head, body: body.clone() });
            }
        }
    }

    fn deliver(&mut self, max_frames: usize) {
        for _ in 0..max_frames {
            self.links.retain(|_, frames| !frames.is_empty());
            let index = self.prng.below(self.links.len().max(1) as u64) as usize;
            let Some((&(_, to), frames)) = self.links.iter_mut().nth(index) else { return };
            let inbox = Vec::from_iter(frames.pop_front());
            self.turn(to, inbox, Vec::new());
        }
    }

    /// Broadcasts the time in milliseconds every 5 ms, and returns the number of reroutes.
    fn run_until(&mut self, ms: u64) -> u64 {
        let followers = PeerSet::first(self.nodes.len()).without(LEADER);
        while self.now.0 < ms * MS {
            self.now += 5 * MS;
            self.turn(LEADER, Vec::new(), vec![transmit(Recipients::Peers(followers), self.now.0 / MS)]);
            followers.iter().for_each(|id| self.turn(id, Vec::new(), Vec::new()));
            self.deliver(usize::MAX);
        }
        self.nodes[0].take_reroutes()
    }
}

fn routes(topology: &str, count: usize) -> Routes {
    let topology = Topology::parse(topology).expect("a topology");
    Routes::new(topology, count, count / 2 + 1, (0..count).map(|id| id % 3).collect(), &|_, _| LinkTimes::default())
}

fn node(id: u32, topology: &str, count: usize) -> Relaying {
    let mutant = Switch::default();
    let options = RelayOptions {
        id: NodeId(id),
        group: 0,
        election_timeout_ns: 300 * MS,
        bypasses: true,
        readers: 0,
        has_blocking_syncs: false,
        mutant,
    };
    Relaying::new(options, routes(topology, count))
}

fn transmit(to: Recipients, word: u64) -> Transmit {
    let head = Head { kind: 1, body_len: PAYLOAD.len() as u32, words: [word; 6], ..Head::default() };
    Transmit { to, head, body: Bytes::from_static(&PAYLOAD).into() }
}

#[test]
fn a_topology_reads_back_from_its_text() {
    for text in TOPOLOGIES {
        assert_eq!(Topology::parse(&text.to_uppercase()).expect(text).to_string(), text);
    }
    for text in ["", "tree", "tree:0", "tree:63", "tree:-1", "chain:2", "rotating:1:1"] {
        assert_eq!(Topology::parse(text), None, "{text}");
    }
}

#[test]
fn each_follower_has_the_parent_that_its_topology_names() {
    for (topology, parents) in [
        ("chain", [0, 1, 2, 3, 4, 5, 6, 7]),
        ("tree:2", [0, 0, 1, 2, 1, 2, 3, 4]),
        ("thrifty", [0, 0, 0, 0, 1, 2, 3, 4]),
        ("rotating:2", [3, 4, 0, 0, 3, 4, 3, 4]),
        ("regions", [0, 0, 0, 1, 2, 0, 1, 2]),
    ] {
        let mut hops = Vec::new();
        routes(topology, 9).plan(
            LEADER,
            PeerSet::first(9).without(LEADER),
            Ranking { turn: 1, ..Ranking::default() },
            &mut hops,
        );
        hops.sort_by_key(|hop| hop.to);
        assert_eq!(hops.iter().map(|hop| hop.from.0).collect::<Vec<_>>(), parents, "{topology}");
    }
}

#[test]
fn frames_to_any_recipients_arrive_once_in_order_and_uncopied() {
    for (seed, topology) in (0..35).zip(TOPOLOGIES.into_iter().cycle()) {
        let count = 3 + seed as usize % 8;
        let mut cluster = Cluster::new(topology, count, seed);
        let mut sent = vec![Vec::new(); count];
        for word in 0..90 {
            let to =
                PeerSet::from_bits(cluster.prng.below(1 << count) | cluster.prng.below(1 << count)).without(LEADER);
            to.iter().for_each(|id| sent[id.0 as usize].push(word));
            cluster.now += MS;
            cluster.turn(LEADER, Vec::new(), vec![transmit(Recipients::Peers(to), word)]);
            cluster.deliver(2 * count / 3);
        }
        cluster.deliver(usize::MAX);
        assert_eq!(cluster.got, sent, "seed {seed}");
    }
}

#[test]
fn a_loop_over_the_peers_is_one_broadcast() {
    let mut cluster = Cluster::new("chain", 5, 1);
    cluster.run_until(5);
    cluster.turn(
        LEADER,
        Vec::new(),
        (1..5).flat_map(|id| [8, 9, 9].map(|word| transmit(Recipients::One(NodeId(id)), word))).collect(),
    );
    assert_eq!(cluster.links.values().flatten().count(), 3);
    cluster.deliver(usize::MAX);
    assert_eq!(cluster.got[1..], [[5, 8, 9, 9]; 4]);
}

#[test]
fn a_loss_on_a_steady_route_holds_nothing_back() {
    let mut cluster = Cluster::new("chain", 5, 1);
    cluster.run_until(50);
    cluster.cut.push((1, 2));
    cluster.run_until(55);
    cluster.cut.clear();
    assert_eq!(cluster.run_until(60), 0);
    assert!(cluster.got[4].ends_with(&[50, 60]));
}

#[test]
fn only_the_ends_of_a_broken_link_are_bypassed_and_for_twice_as_long_each_time() {
    let mut cluster = Cluster::new("chain", 9, 1);
    cluster.run_until(50);
    cluster.cut.push((2, 3));
    assert_eq!([200, 750, 1000, 2000, 2400].map(|ms| cluster.run_until(ms)), [2, 0, 2, 0, 2]);
    assert!(cluster.got[8].iter().copied().eq((5..=2400).step_by(5)), "the leader resends what was lost behind them");
}

#[test]
fn a_relay_that_returns_is_last_in_the_chain_for_two_timeouts() {
    let mut cluster = Cluster::new("chain", 5, 1);
    cluster.run_until(50);
    cluster.nodes[0].connection(NodeId(1), false);
    for (ms, first) in [(100, 2), (600, 2), (750, 1)] {
        cluster.run_until(ms);
        cluster.turn(LEADER, Vec::new(), vec![transmit(Recipients::Peers(PeerSet::first(5).without(LEADER)), 0)]);
        assert_eq!(cluster.links.keys().collect::<Vec<_>>(), [&(LEADER, NodeId(first))], "at {ms} ms");
    }
}

#[test]
fn a_follower_that_is_back_gets_its_frames_directly_until_its_relay_has_reconnected() {
    let mut cluster = Cluster::new("chain", 3, 1);
    cluster.run_until(50);
    (0..2).for_each(|id| cluster.nodes[id].connection(NodeId(2), false));
    cluster.cut.push((1, 2));
    cluster.run_until(55);
    assert_eq!(cluster.run_until(400), 0);
    assert!(cluster.got[2].iter().copied().eq((5..=400).step_by(5)));
}

#[test]
fn the_first_frames_of_a_new_leader_arrive_although_later_ones_overtake_them() {
    for seed in 0..20 {
        let mut cluster = Cluster::new("rotating:1", 5, seed);
        let followers = PeerSet::first(5).without(LEADER);
        cluster.nodes[0].predecessor = Some(NodeId(1));
        cluster.nodes[0].heard = followers;
        cluster.turn(LEADER, Vec::new(), (1..=4).map(|word| transmit(Recipients::Peers(followers), word)).collect());
        cluster.deliver(usize::MAX);
        assert_eq!(cluster.got[1..], [[1, 2, 3, 4]; 4], "seed {seed}");
    }
}

#[test]
fn a_pause_of_the_leader_changes_no_route() {
    let mut cluster = Cluster::new("chain", 5, 1);
    cluster.run_until(50);
    cluster.now += 1000 * MS;
    assert_eq!(cluster.run_until(1200), 0);
}

#[test]
fn no_frame_of_a_leader_follows_the_close_of_its_connection() {
    let mut cluster = Cluster::new("chain", 3, 1);
    cluster.run_until(10);
    cluster.nodes[2].connection(LEADER, false);
    cluster.run_until(15);
    assert_eq!(cluster.got[2], [5, 10]);
}

#[test]
fn sequence_numbers_wrap_around() {
    let mut inbound = Inbound::new(1, u32::MAX - 1, Switch::default());
    let mut inbox = Vec::new();
    for number in [u32::MAX - 1, 1, 0, u32::MAX, u32::MAX, 0] {
        let Transmit { head, body, .. } = transmit(Recipients::One(LEADER), number.into());
        inbound.receive(number, Frame { head, body }, false, &mut inbox);
    }
    assert!(inbox.iter().map(|frame| frame.head.words[0] as u32).eq([u32::MAX - 1, u32::MAX, 0, 1]));
}

#[test]
fn an_envelope_opens_however_it_is_cut_and_a_damaged_one_never_loops() {
    let mut cluster = Cluster::new("chain", 5, 1);
    cluster.run_until(5);
    let sent = transmit(Recipients::Peers(PeerSet::first(5).without(LEADER)), 9);
    cluster.turn(LEADER, Vec::new(), vec![sent.clone()]);
    let valid = cluster.links[&(LEADER, NodeId(1))][0].clone();
    let mut prng = Prng::new(1);
    for round in 0..3000 {
        let mut head = valid.head;
        let mut bytes = valid.body.pieces().concat();
        let index = prng.below(bytes.len() as u64) as usize;
        match round % 4 {
            0 => {}
            1 => head.words[index % 6] ^= 1 << prng.below(64),
            2 => bytes[index] = prng.next_u64() as u8,
            _ => bytes.truncate(index),
        }
        let body = bytes.chunks(1 + index).map(Bytes::copy_from_slice).collect();
        let mut inbox = vec![Frame { head, body }];
        let mut out = Outbox::default();
        node(1, "chain", 5).receive(Nanos(1), &mut inbox, &mut out);
        assert!(out.transmits.iter().flat_map(|transmit| transmit.to.iter()).all(|to| (2..5).contains(&to.0)));
        assert!(round % 4 > 0 || (inbox[0].head, &inbox[0].body) == (sent.head, &sent.body));
    }
}
