//! QUIC through a relay that drops and delays datagrams, and changes addresses.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use quorumbench_protocols::{Head, NodeId, Payload, Prng, Transmit};
use quorumbench_testing::or_skip;
use quorumbench_transports::quic::{Authority, QuicOptions, Streams};
use quorumbench_transports::tun::Namespace;
use quorumbench_transports::{Clock, Options};

use crate::harness::{
    Cluster, HOUR_NS, Socketed, address, is_payload, listener, mesh, patient, payload, transmit, until,
    without_mtu_probes,
};
use crate::relay::{Fate, Relay, Way};

/// Node 0, and node 1, which dials it through a relay.
struct Apart<T> {
    cluster: Cluster<T>,
    relay: Relay,
}

impl<T: Socketed> Apart<T> {
    fn new(options: &Options) -> Self {
        Self::through(options, |_, _| Fate::Pass)
    }

    /// Connects the nodes while the relay applies `fate`.
    fn through(options: &Options, fate: fn(Way, &[u8]) -> Fate) -> Self {
        let (clock, zero) = (Clock::start(), listener());
        let mut relay = Relay::new(address(&zero));
        let zero = T::join(mesh(0, Some(zero), &[], clock, options)).expect("joins");
        let one = T::join(mesh(1, None, &[relay.at()], clock, options)).expect("joins");
        let cluster = Cluster::of_with(vec![zero, one], clock, || relay.pump(fate));
        Self { cluster, relay }
    }

    /// Polls the nodes, and lets the relay apply `fate` to the datagrams in flight.
    fn pump(&mut self, fate: impl FnMut(Way, &[u8]) -> Fate) {
        self.cluster.pump();
        self.relay.pump(fate);
    }

    /// Sends a frame from node 0, and waits until its datagram has met `fate`. All other datagrams are lost, so node 0
    /// gets no acknowledgement from which it could tell what to send again.
    fn send_unacknowledged(&mut self, group: u16, number: u64, fate: &Fate) {
        /// More than a datagram without a frame has.
        const LEN: usize = 600;
        let sent = transmit(0, 1, number, payload(number, LEN));
        self.cluster.send(0, [Transmit { head: Head { group, ..sent.head }, ..sent }]);
        let mut has_left = false;
        until("the frame leaves", || {
            self.pump(|way, datagram| {
                let has_frame = way == Way::Back && datagram.len() > LEN;
                has_left |= has_frame;
                if has_frame { fate.clone() } else { Fate::Drop }
            });
            has_left
        });
    }

    /// Returns the first words of the test's own frames that node `at` has received.
    fn numbers(&self, at: usize) -> Vec<u64> {
        self.cluster.inboxes[at].iter().map(|frame| frame.head.words[0]).collect()
    }
}

/// The path loses one datagram of twenty and delays one of ten, in both directions, at the smallest datagrams.
pub(crate) fn frames_arrive_despite_loss_and_delay<T: Socketed>() {
    const COUNT: u64 = 300;
    for seed in 0..4 {
        let mut apart = Apart::<T>::new(&without_mtu_probes());
        let mut prng = Prng::new(seed);
        let mut fate = |_: Way, _: &[u8]| match prng.below(20) {
            0 => Fate::Drop,
            1 | 2 => Fate::Hold(1 + prng.below(30)),
            _ => Fate::Pass,
        };
        for number in 0..COUNT {
            let len = (number * 37 % 3000) as usize;
            for (from, to) in [(0, 1), (1, 0)] {
                apart.cluster.send(from, [transmit(from as u32, to, number, payload(number, len))]);
            }
            apart.pump(&mut fate);
        }
        until("all frames come", || {
            apart.pump(&mut fate);
            apart.cluster.inboxes.iter().all(|inbox| inbox.len() as u64 >= COUNT)
        });
        for inbox in &apart.cluster.inboxes {
            assert!((0..).zip(inbox).all(|(number, frame)| frame.head.words[0] == number
                && is_payload(&frame.body, number, (number * 37 % 3000) as usize)));
            assert_eq!(inbox.len() as u64, COUNT);
        }
        assert!(apart.relay.dropped > 10 && apart.relay.held_back > 10, "{:?}", apart.relay);
        let counters = apart.cluster.all_counters();
        assert_eq!((counters.lost_connections, counters.dropped_frames), (0, 0));
    }
}

/// A router gives node 1 another port, time and again.
pub(crate) fn a_peer_whose_address_changes_stays_connected<T: Socketed>() {
    let mut apart = Apart::<T>::new(&patient());
    for round in 0..4 {
        apart.relay.rebind();
        // Node 0 learns of the new address by what comes from there.
        for (from, to) in [(1, 0), (0, 1)] {
            let frames = (0..20).map(|number| transmit(from, to, 20 * round + number, payload(number, 2000)));
            apart.cluster.send(from as usize, frames);
            until("frames come by the new address", || {
                apart.pump(|_, _| Fate::Pass);
                apart.cluster.inboxes[to as usize].len() as u64 == 20 * (round + 1)
            });
        }
    }
    assert_eq!(apart.numbers(0), (0..80).collect::<Vec<_>>());
    assert_eq!(apart.numbers(1), (0..80).collect::<Vec<_>>());
    assert_eq!(apart.cluster.all_counters().lost_connections, 0);
}

/// Node 1 dials 127.0.0.2 from 127.0.0.1, which is also the source that the kernel would choose for the answer.
pub(crate) fn a_wildcard_listener_answers_from_the_address_that_was_dialled<T: Socketed>() {
    let Some(namespace) = or_skip("packets", Namespace::alone()) else { return };
    let test = || {
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().expect("ip runs").success());
        let ipv6 = or_skip("ipv6", TcpListener::bind("[::]:0"));
        for zero in ipv6.into_iter().chain([TcpListener::bind("0.0.0.0:0").expect("a free port")]) {
            let clock = Clock::start();
            let dialled = SocketAddr::from(([127, 0, 0, 2], address(&zero).port()));
            let zero = T::join(mesh(0, Some(zero), &[], clock, &patient())).expect("joins");
            let one = T::join(mesh(1, None, &[dialled], clock, &patient())).expect("joins");
            let mut cluster = Cluster::of(vec![zero, one], clock);
            cluster.send(0, [transmit(0, 1, 7, payload(7, 5000))]);
            cluster.pump_until(1, 1);
            assert!(is_payload(&cluster.inboxes[1][0].body, 7, 5000));
        }
    };
    namespace.within(test).expect("it can be entered");
}

/// The path is cut for longer than the time-out: both ends notice, and find each other again behind it.
pub(crate) fn a_cut_path_is_a_lost_connection<T: Socketed>() {
    let mut apart = Apart::<T>::new(&crate::quic_only::impatient());
    until("both ends miss the other", || {
        apart.pump(|_, _| Fate::Drop);
        apart.cluster.nodes.iter().all(|node| node.counters().lost_connections > 0)
    });
    let Apart { cluster, relay } = &mut apart;
    cluster.meet_with(|| relay.pump(|_, _| Fate::Pass));
}

/// A node of another run takes node 1's place on the path: it is refused, and node 1 is not replaced.
pub(crate) fn a_peer_that_comes_back_with_foreign_keys_is_refused<T: Socketed>() {
    let mut apart = Apart::<T>::new(&patient());
    let clock = apart.cluster.clock;
    let mut foreign = mesh(1, None, &[apart.relay.at()], clock, &patient());
    let other = Authority::new(2).expect("there is randomness");
    foreign.credentials = Some(other.admit(NodeId(1)).expect("there is randomness"));
    // Node 1 is silent now, and alive.
    let mut foreign = T::join(foreign).expect("joins");
    until("it is turned away", || {
        foreign.recv(clock.now() + 100_000, &mut Vec::new()).expect("receives");
        apart.cluster.look(0);
        apart.relay.pump(|_, _| Fate::Pass);
        foreign.counters().strangers + apart.cluster.counters(0).strangers > 0
    });
    drop(foreign);
    apart.cluster.send(1, [transmit(1, 0, 3, Payload::EMPTY)]);
    until("node 1 is heard", || {
        apart.pump(|_, _| Fate::Pass);
        apart.numbers(0) == [3]
    });
    assert_eq!(apart.cluster.all_counters().lost_connections, 0);
}

fn of_group(group: u16, number: u64) -> Transmit {
    let sent = transmit(0, 1, number, payload(number, 100));
    Transmit { head: Head { group, ..sent.head }, ..sent }
}

/// Sends frames 1 and 3 in group 1 and frame 2 in group 2, and drops the first. Returns the frames received before the
/// retransmission, and in the end.
fn with_one_lost<T: Socketed>(streams: Streams, datagrams: bool) -> [Vec<u64>; 2] {
    let expected = if datagrams { 2 } else { 3 };
    let quic = QuicOptions { streams, datagrams, ..without_mtu_probes().quic };
    let mut apart = Apart::<T>::new(&Options { quic, ..patient() });
    // Every stream is there.
    for group in [1, 2] {
        apart.cluster.send(0, [of_group(group, 0)]);
        until("it comes", || {
            apart.pump(|_, _| Fate::Pass);
            apart.cluster.inboxes[1].drain(..).count() == 1
        });
    }
    for (group, number, fate) in [(1, 1, Fate::Drop), (2, 2, Fate::Pass), (1, 3, Fate::Pass)] {
        apart.send_unacknowledged(group, number, &fate);
    }
    (0..100).for_each(|_| apart.cluster.look(1));
    let early = apart.numbers(1);
    until("all that can come has come", || {
        apart.pump(|_, _| Fate::Pass);
        apart.cluster.inboxes[1].len() >= expected
    });
    let deadline = apart.cluster.clock.now() + 300_000_000;
    while apart.cluster.clock.now() < deadline && apart.cluster.inboxes[1].len() < 3 {
        apart.pump(|_, _| Fate::Pass);
    }
    assert_eq!(apart.cluster.all_counters().lost_connections, 0);
    [early, apart.numbers(1)]
}

pub(crate) fn a_loss_delays_only_its_stream<T: Socketed>() {
    assert_eq!(with_one_lost::<T>(Streams::Peer, false), [vec![], vec![1, 2, 3]]);
    assert_eq!(with_one_lost::<T>(Streams::Group, false), [vec![2], vec![2, 1, 3]]);
}

/// A lost datagram is not resent, and delays no other.
pub(crate) fn a_lost_datagram_holds_up_nothing_and_does_not_come<T: Socketed>() {
    assert_eq!(with_one_lost::<T>(Streams::Peer, true), [vec![2, 3], vec![2, 3]]);
}

/// Also where frames of many groups share streams.
pub(crate) fn each_group_keeps_its_order<T: Socketed>() {
    const GROUPS: u64 = 3000;
    let quic = QuicOptions { streams: Streams::Group, ..patient().quic };
    let mut cluster = Cluster::new::<crate::OverSockets<T>>(2, &Options { quic, ..patient() });
    for turn in 0..4 {
        cluster.send(0, (0..GROUPS).map(|group| of_group(group as u16, turn)));
    }
    cluster.pump_until(1, 4 * GROUPS as usize);
    let mut come = vec![0; GROUPS as usize];
    for frame in &cluster.inboxes[1] {
        let come = &mut come[usize::from(frame.head.group)];
        assert_eq!(frame.head.words[0], *come);
        assert!(is_payload(&frame.body, *come, 100));
        *come += 1;
    }
}

/// A frame that does not fit goes by the stream, whole.
pub(crate) fn a_frame_too_long_for_a_datagram_arrives<T: Socketed>() {
    let quic = QuicOptions { datagrams: true, ..patient().quic };
    let mut cluster = Cluster::new::<crate::OverSockets<T>>(2, &Options { quic, ..patient() });
    let lens = [0, 1, 1000, 1100, 1200, 40_000, 200_000];
    for (number, len) in (0..).zip(lens) {
        cluster.send(0, [transmit(0, 1, number, payload(number, len))]);
        cluster.pump_until(1, number as usize + 1);
    }
    let mut bodies: Vec<_> = cluster.inboxes[1].drain(..).collect();
    bodies.sort_by_key(|frame| frame.head.words[0]);
    assert!((0..).zip(lens).zip(&bodies).all(|((number, len), frame)| is_payload(&frame.body, number, len)));
    let (sent, received) = (cluster.counters(0), cluster.counters(1));
    assert_eq!(sent.sent_frames, received.received_frames);
}

/// Both nodes have jumbo frames, and the path between them only the packets of an Ethernet.
pub(crate) fn datagrams_grow_to_what_a_narrower_path_carries<T: Socketed>() {
    let mut apart =
        Apart::<T>::through(&Options { quic: QuicOptions { mtu: 8972, ..patient().quic }, ..patient() }, ethernet);
    until("datagrams have grown", || {
        apart.pump(ethernet);
        apart.cluster.nodes.iter().all(|node| node.datagram_bytes() > Some(1400))
    });
    assert!(apart.cluster.nodes.iter().all(|node| node.datagram_bytes() <= Some(1472)));
}

fn ethernet(_: Way, datagram: &[u8]) -> Fate {
    if datagram.len() > 1472 { Fate::Drop } else { Fate::Pass }
}

/// Frames that a busy node sends in many turns share few datagrams.
pub(crate) fn frames_of_a_busy_node_share_datagrams<T: Socketed>() {
    const TURNS: u64 = 300;
    let mut apart = Apart::<T>::new(&without_mtu_probes());
    let passed = apart.relay.passed;
    let mut there = 0;
    let mut count = |way, _: &[u8]| {
        there += u64::from(way == Way::There);
        Fate::Pass
    };
    for turn in 0..TURNS {
        apart.cluster.nodes[1].send(&mut vec![transmit(1, 0, turn, Payload::EMPTY)]).expect("it takes all");
        apart.cluster.look(1);
        apart.relay.pump(&mut count);
    }
    assert!(apart.relay.passed > passed, "frames do not wait for the node to rest");
    until("all frames come", || {
        apart.pump(&mut count);
        apart.cluster.inboxes[0].len() as u64 == TURNS
    });
    assert!(there < TURNS / 2, "{there} datagrams");
}

/// Node 1 finds a frame at once, and is not polled again.
pub(crate) fn a_node_that_may_wait_holds_back_no_frame<T: Socketed>() {
    let mut apart = Apart::<T>::new(&without_mtu_probes());
    apart.cluster.send(0, [transmit(0, 1, 1, Payload::EMPTY)]);
    apart.relay.pump(|_, _| Fate::Pass);
    apart.cluster.nodes[1].send(&mut vec![transmit(1, 0, 2, Payload::EMPTY)]).expect("it takes all");
    let deadline = apart.cluster.clock.now() + HOUR_NS;
    apart.cluster.nodes[1].recv(deadline, &mut apart.cluster.inboxes[1]).expect("receives");
    until("the frame comes", || {
        apart.relay.pump(|_, _| Fate::Pass);
        apart.cluster.look(0);
        apart.numbers(0) == [2]
    });
}

/// The path between the nodes sees as many bytes as these count, acknowledgements included.
pub(crate) fn the_bytes_of_datagrams_are_counted<T: Socketed>() {
    let mut apart = Apart::<T>::new(&patient());
    let mut seen = [0; 2];
    let count = |seen: &mut [u64; 2], way, datagram: &[u8]| {
        seen[usize::from(way == Way::There)] += datagram.len() as u64;
        Fate::Pass
    };
    // Drains the earlier traffic.
    (0..100).for_each(|_| apart.pump(|_, _| Fate::Pass));
    let before = [0, 1].map(|at| apart.cluster.nodes[at].counters());
    for number in 0..200 {
        apart.cluster.send(1, [transmit(1, 0, number, payload(number, 1000))]);
        // Frames go one at a time, because a burst could overflow the relay's socket.
        until("the frame comes", || {
            apart.pump(|way, datagram| count(&mut seen, way, datagram));
            apart.cluster.inboxes[0].len() as u64 > number
        });
    }
    // The last datagrams may still be on their way to the relay.
    apart.relay.pump(|way, datagram| count(&mut seen, way, datagram));
    let sent = [0, 1].map(|at| apart.cluster.nodes[at].counters().since(before[at]).sent_bytes);
    assert_eq!(sent, seen);
    assert!(sent[1] > 200 * (Head::BYTES as u64 + 1000) && sent[0] > 0, "{sent:?}");
}

/// The queue of datagrams is bounded too.
pub(crate) fn datagrams_beyond_what_a_link_holds_are_dropped_and_counted<T: Socketed>() {
    const COUNT: u64 = 5000;
    let quic = QuicOptions { datagrams: true, ..patient().quic };
    let options = Options { quic, link_bytes: 1 << 20, ..patient() };
    let mut cluster = Cluster::new::<crate::OverSockets<T>>(2, &options);
    cluster.probe_mtu(|| {});
    cluster.send(0, (0..COUNT).map(|number| transmit(0, 1, number, payload(number, 1000))));
    let counters = cluster.counters(0);
    assert_eq!(counters.sent_frames + counters.dropped_frames, COUNT);
    let most = (1 << 20) / (Head::BYTES as u64 + 1000);
    assert!((500..=most).contains(&counters.sent_frames), "{counters:?}");
    cluster.pump_until(1, counters.sent_frames as usize);
    assert!(cluster.inboxes[1].iter().all(|frame| is_payload(&frame.body, frame.head.words[0], 1000)));
}
