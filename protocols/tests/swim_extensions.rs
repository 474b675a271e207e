//! The rules that memberlist adds to SWIM, and those of Lifeguard (Dadgar, Phillips, Currey, 2018), section by section.

use bytes::Bytes;
use quorumbench_protocols::gossip::message::Message as Addressed;
use quorumbench_protocols::swim::Status::{Alive, Dead, Suspect};
use quorumbench_protocols::swim::message::{self, Message};
use quorumbench_protocols::swim::{Event, Status, Swim, SwimConfig, SwimExtensions, Update};
use quorumbench_protocols::{Frame, Head, Input, Nanos, NodeId, Outbox, Prng};

const SECOND: u64 = 1_000_000_000;

/// Nodes whose frames arrive at once, unless `is_cut` says that they are lost.
struct Group {
    nodes: Vec<Swim>,
    now: Nanos,
    is_cut: fn(u32, u32) -> bool,
    /// Each event so far, with its time and its node.
    events: Vec<(Nanos, u32, Event)>,
}

impl Group {
    fn new(nodes: u32, extend: impl Fn(&mut SwimExtensions)) -> Self {
        let nodes = (0..nodes).map(|id| node(id, nodes, &extend)).collect();
        Self { nodes, now: Nanos::ZERO, is_cut: |_, _| false, events: Vec::new() }
    }

    fn run(&mut self, seconds: u64) {
        let until = self.now + seconds * SECOND;
        while let Some((at, id)) = (self.nodes.iter().map(Swim::deadline).zip(0..)).min().filter(|(at, _)| *at < until)
        {
            self.now = at;
            let mut frames = self.step(id, Input::Timeout);
            while let Some(frame) = frames.pop() {
                let to = Addressed::recipient(&frame.head).0;
                if !(self.is_cut)(frame.head.from.0, to) {
                    frames.extend(self.step(to, Input::Frame(&frame)));
                }
            }
        }
        self.now = until;
    }

    fn step(&mut self, id: u32, input: Input<'_>) -> Vec<Frame> {
        let node = &mut self.nodes[id as usize];
        let frames = step(node, self.now, input);
        self.events.extend(node.events().iter().map(|&event| (self.now, id, event)));
        frames
    }

    fn members(&self) -> Vec<usize> {
        self.nodes.iter().map(Swim::members).collect()
    }

    /// Returns the seconds at which the probes of a node failed.
    fn failures(&self, of: u32) -> Vec<u64> {
        let failed = self.events.iter().filter(|(_, id, event)| *id == of && matches!(event, Event::ProbeFailed(_)));
        failed.map(|(at, ..)| at.0 / SECOND).collect()
    }
}

fn node(id: u32, nodes: u32, extend: impl Fn(&mut SwimExtensions)) -> Swim {
    let mut extensions = SwimExtensions::default();
    extend(&mut extensions);
    Swim::new(SwimConfig { suspicion: 4, ..SwimConfig::new(NodeId(id), nodes) }, extensions, id.into())
}

fn lifeguard(extensions: &mut SwimExtensions) {
    extensions.lifeguard = true;
    extensions.confirmations = 2;
}

fn step(node: &mut Swim, now: Nanos, input: Input<'_>) -> Vec<Frame> {
    let mut out = Outbox::default();
    node.step(now, input, &mut out).expect("a correct input");
    out.transmits.into_iter().map(|said| Frame { head: said.head, body: said.body }).collect()
}

/// Pings node 0 with an update, and returns the updates on its ack.
fn tell(node: &mut Swim, from: u32, member: u32, status: Status, incarnation: u32) -> Vec<Update> {
    let body = message::body(&[Update { member: NodeId(member), status, incarnation }]);
    let head = Message::Ping { probe: 1, origin: NodeId(from) }.head(NodeId(from), NodeId(0));
    let acks = step(node, Nanos::ZERO, Input::Frame(&Frame { head: Head { body_len: 8, ..head }, body }));
    message::updates(&acks[0].body).collect()
}

#[test]
fn section_iv_a_a_node_without_nacks_gives_its_targets_more_time() {
    let mut group = Group::new(12, lifeguard);
    group.is_cut = |from, to| from == 0 || to == 0;
    group.run(22);
    // Three relays are silent each time, and a probe lasts at most eight periods.
    assert_eq!(group.failures(0), [1, 5, 12, 20]);
    assert_eq!(group.nodes[0].probes(), 5);
}

#[test]
fn section_iv_a_nacks_show_that_the_target_is_at_fault() {
    let mut group = Group::new(6, |extensions| {
        lifeguard(extensions);
        extensions.suspicion_ns = Some(100 * SECOND);
    });
    group.is_cut = |from, to| from == 5 || to == 5;
    group.run(3);
    let periods_and_probes = |node: &Swim| (node.periods(), node.probes());
    assert!((0..5).any(|id| !group.failures(id).is_empty()));
    assert!(group.nodes[..5].iter().map(periods_and_probes).all(|counts| counts == (3, 3)));
}

#[test]
fn the_nacks_of_memberlist_are_too_late_if_two_timeouts_fill_the_period() {
    for (ack_timeout, is_slowed) in [(SECOND * 2 / 5, false), (SECOND / 2, true)] {
        let mut extensions = SwimExtensions::default();
        lifeguard(&mut extensions);
        extensions.follows_memberlist = true;
        let config = |id| SwimConfig { ack_timeout, ..SwimConfig::new(NodeId(id), 6) };
        let nodes = (0..6).map(|id| Swim::new(config(id), extensions, id.into())).collect();
        let mut group = Group { nodes, ..Group::new(6, lifeguard) };
        group.is_cut = |from, to| from == 5 || to == 5;
        group.run(12);
        assert_eq!(group.nodes[..5].iter().any(|node| node.probes() < node.periods()), is_slowed, "{ack_timeout}");
    }
}

#[test]
fn memberlist_asks_no_suspect_for_an_indirect_ping() {
    for (follows_memberlist, requests) in [(false, 3), (true, 0)] {
        let mut node = node(0, 6, |extensions| extensions.follows_memberlist = follows_memberlist);
        (1..6).for_each(|member| drop(tell(&mut node, 1, member, Suspect, 0)));
        step(&mut node, Nanos::ZERO, Input::Timeout);
        let due = node.deadline();
        assert_eq!(step(&mut node, due, Input::Timeout).len(), requests);
    }
}

#[test]
fn memberlist_exchanges_no_list_in_its_first_interval() {
    for (follows_memberlist, seconds) in [(false, 0..30), (true, 30..60)] {
        let config = SwimConfig { period: 200 * SECOND, ack_timeout: 100 * SECOND, ..SwimConfig::new(NodeId(0), 6) };
        let extensions = SwimExtensions { sync_interval: 30 * SECOND, follows_memberlist, ..SwimExtensions::default() };
        let mut node = Swim::new(config, extensions, 1);
        step(&mut node, Nanos::ZERO, Input::Timeout);
        assert!(seconds.contains(&(node.deadline().0 / SECOND)));
    }
}

#[test]
fn section_iv_b_a_suspicion_shrinks_with_each_accuser_to_a_sixth() {
    // 24 - 20 log 2 / log 3 is 11.38.
    for (accusers, ms) in
        [(&[1][..], 24_000), (&[1, 1], 24_000), (&[1, 2], 11_381), (&[1, 2, 3], 4_000), (&[1, 2, 3, 4], 4_000)]
    {
        let config = SwimConfig { first_period: Nanos(100 * SECOND), suspicion: 4, ..SwimConfig::new(NodeId(0), 10) };
        let mut extensions = SwimExtensions::default();
        lifeguard(&mut extensions);
        let mut node = Swim::new(config, extensions, 1);
        accusers.iter().for_each(|&accuser| drop(tell(&mut node, accuser, 9, Suspect, 0)));
        let due = node.deadline();
        step(&mut node, due, Input::Timeout);
        assert_eq!((due.0 / 1_000_000, node.status(NodeId(9))), (ms, Dead), "{accusers:?}");
    }
}

#[test]
fn section_iv_b_a_suspicion_that_is_passed_on_keeps_its_accuser() {
    let mut group = Group::new(10, |extensions| {
        lifeguard(extensions);
        extensions.gossip_interval = SECOND / 5;
        extensions.gossip_fanout = 3;
    });
    // Node 9 cannot refute, and no probe has failed yet: node 1 is its only accuser.
    tell(&mut group.nodes[0], 1, 9, Suspect, 0);
    group.is_cut = |_, to| to == 9;
    group.run(1);
    assert!(group.nodes[..9].iter().all(|node| node.status(NodeId(9)) == Suspect));
    let mut last = group.nodes.swap_remove(8);
    while last.status(NodeId(9)) == Suspect && last.deadline() <= Nanos(5 * SECOND) {
        let now = last.deadline();
        step(&mut last, now, Input::Timeout);
    }
    assert_eq!(last.status(NodeId(9)), Suspect, "eight nodes have told it, and that confirms nothing");
}

#[test]
fn section_iv_c_a_ping_tells_its_target_of_the_suspicion() {
    let mut node = node(0, 2, lifeguard);
    while !tell(&mut node, 1, 1, Suspect, 0).is_empty() {}
    let ping = step(&mut node, Nanos::ZERO, Input::Timeout).remove(0);
    assert!(message::updates(&ping.body).eq([Update { member: NodeId(1), status: Suspect, incarnation: 0 }]));
}

#[test]
fn gossip_goes_to_distinct_members_and_only_while_there_is_news() {
    let config = SwimConfig {
        first_period: Nanos::ZERO,
        period: 100 * SECOND,
        ack_timeout: 50 * SECOND,
        transmissions: 7,
        ..SwimConfig::new(NodeId(0), 5)
    };
    let extensions = SwimExtensions { gossip_interval: SECOND, gossip_fanout: 4, ..SwimExtensions::default() };
    let mut node = Swim::new(config, extensions, 1);
    step(&mut node, Nanos::ZERO, Input::Timeout);
    assert_eq!(node.deadline(), Nanos(50 * SECOND));
    tell(&mut node, 1, 2, Alive, 1);
    let mut tick = || {
        let now = node.deadline();
        let told = step(&mut node, now, Input::Timeout).into_iter().map(|frame| Addressed::recipient(&frame.head));
        told.collect::<std::collections::BTreeSet<_>>().len()
    };
    // The ack was the first of seven messages.
    assert_eq!([tick(), tick()], [4, 2]);
    assert_eq!(node.deadline(), Nanos(50 * SECOND));
}

#[test]
fn a_member_that_may_rejoin_refutes_its_death_and_only_that_brings_it_back() {
    let mut node = node(0, 5, |extensions| extensions.rejoin = true);
    assert_eq!(tell(&mut node, 1, 0, Dead, 0), [Update { member: NodeId(0), status: Alive, incarnation: 1 }]);
    for (status, incarnation, expected) in
        [(Dead, 1, Dead), (Alive, 1, Dead), (Suspect, 2, Dead), (Alive, 2, Alive), (Dead, 1, Alive)]
    {
        tell(&mut node, 1, 2, status, incarnation);
        assert_eq!(node.status(NodeId(2)), expected, "{status:?} {incarnation}");
    }
}

#[test]
fn after_a_long_split_only_reconnecting_unites_the_sides() {
    for (reconnect_interval, expected) in [(0, [2, 2, 4, 4, 4, 4]), (10 * SECOND, [6; 6])] {
        let mut group = Group::new(6, |extensions| {
            extensions.rejoin = true;
            extensions.sync_interval = 10 * SECOND;
            extensions.reconnect_interval = reconnect_interval;
        });
        group.is_cut = |from, to| (from < 2) != (to < 2);
        group.run(60);
        assert_eq!(group.members(), [2, 2, 4, 4, 4, 4]);
        group.is_cut = |_, _| false;
        group.run(60);
        assert_eq!(group.members(), expected);
    }
}

#[test]
fn a_newcomer_asks_until_it_has_a_list_and_then_all_know_it() {
    let mut group = Group::new(6, |extensions| extensions.newcomers = 1);
    group.is_cut = |from, _| from == 5;
    group.run(3);
    assert_eq!((group.members(), group.nodes[5].probes()), (vec![5, 5, 5, 5, 5, 1], 0));
    group.is_cut = |_, _| false;
    group.run(5);
    assert_eq!(group.members(), [6; 6]);
}

#[test]
fn no_frame_makes_a_node_panic() {
    let mut prng = Prng::new(1);
    let mut node = node(0, 6, |extensions| {
        lifeguard(extensions);
        extensions.rejoin = true;
        extensions.newcomers = 2;
        extensions.gossip_fanout = 2;
        [extensions.gossip_interval, extensions.sync_interval, extensions.reconnect_interval] = [SECOND; 3];
    });
    let mut accepted = 0;
    for ms in 0..50_000 {
        let words: Vec<u64> = (0..prng.below(4)).map(|_| prng.below(7) << 32 | prng.below(16)).collect();
        let body = Bytes::from(words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<_>>());
        let from = prng.below(7);
        let head = Head {
            kind: 0x20 + prng.below(8) as u8,
            from: NodeId(from as u32),
            body_len: body.len() as u32,
            words: [0, from, prng.below(2), prng.below(2) * prng.below(7), 0, 0],
            ..Head::default()
        };
        let now = Nanos(ms * 1_000_000);
        accepted +=
            u32::from(node.step(now, Input::Frame(&Frame { head, body: body.into() }), &mut Outbox::default()).is_ok());
        step(&mut node, now, Input::Timeout);
        assert!((1..=6).contains(&node.members()) && node.status(NodeId(0)) == Alive);
    }
    assert!(accepted > 5_000, "{accepted}");
}
