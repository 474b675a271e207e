//! The waiting of `recv`. The precision of its timeouts is tested where they are computed, in `sleep` and
//! `tokio_tcp::alarm`.

use std::thread;
use std::time::Duration;

use quorumbench_protocols::Payload;
use quorumbench_transports::{Clock, Options, Transport, Wait};

use crate::harness::{Cluster, HOUR_NS, UnderTest, patient, transmit, until, without_mtu_probes};

const ALL: [Wait; 3] = [Wait::Block, Wait::Spin, Wait::Yield];
/// A deadline that the protocols set.
const SHORT_NS: u64 = 200_000;

fn options(wait: Wait) -> Options {
    Options { wait, ..patient() }
}

pub(crate) fn without_frames_it_waits_for_the_deadline<S: UnderTest>() {
    for wait in ALL {
        let Cluster { mut nodes, clock, .. } = Cluster::new::<S>(2, &options(wait));
        for wait_ns in [1, 100_000, 30_000_000] {
            let (deadline, mut inbox) = (clock.now() + wait_ns, Vec::new());
            // `recv` may return early with nothing, and is then called again; but not without end.
            let mut calls = 0;
            while clock.now() < deadline {
                nodes[0].recv(deadline, &mut inbox).expect("receives");
                calls += 1;
            }
            assert!(inbox.is_empty() && calls < 10, "{calls} calls for {wait_ns} ns");
        }
    }
}

/// The looks are so many that even a wait of some milliseconds in each is a hang. A node that yields may lose its core
/// in each look, so it takes fewer, and a wait shows in its system calls.
pub(crate) fn a_deadline_in_the_past_only_looks<S: UnderTest>() {
    for (wait, looks) in [(Wait::Block, 10_000), (Wait::Spin, 10_000), (Wait::Yield, 100)] {
        let mut cluster = Cluster::new::<S>(2, &Options { wait, ..without_mtu_probes() });
        let mut left = looks;
        until("all looks return", || {
            cluster.look(1);
            left -= 1;
            left == 0
        });
        let syscalls = cluster.counters(1).syscalls;
        assert!(syscalls < 4 * looks, "{syscalls} system calls in {looks} looks");
        assert!(cluster.inboxes[1].is_empty());
        cluster.send(0, [transmit(0, 1, 7, Payload::EMPTY)]);
        until("a look finds the frame", || {
            cluster.look(1);
            !cluster.inboxes[1].is_empty()
        });
    }
}

/// Node 1 sends once node 0 has been waiting for a while; node 0 would wait for an hour.
pub(crate) fn a_frame_ends_the_wait<S: UnderTest>() {
    for wait in ALL {
        let clock = Clock::start();
        let mut seats = S::seats(2, clock, &options(wait));
        let (one, zero) = (seats.remove(1), seats.remove(0));
        let other = thread::spawn(move || {
            let (mut node, mut inbox) = (S::sit(one), Vec::new());
            until("node 0 is heard", || {
                node.recv(clock.now() + 1_000_000, &mut inbox).expect("receives");
                !inbox.is_empty()
            });
            thread::sleep(Duration::from_millis(30));
            node.send(&mut vec![transmit(1, 0, 7, Payload::EMPTY)]).expect("sends");
            // Frames have left only when the kernel has them, so this node stays a while.
            until("node 0 has heard", || {
                inbox.clear();
                node.recv(clock.now() + 1_000_000, &mut inbox).expect("receives");
                inbox.iter().any(|frame| frame.head.words[0] == 8)
            });
        });
        let (mut node, mut inbox) = (S::sit(zero), Vec::new());
        until("node 1 is there", || {
            node.send(&mut vec![transmit(0, 1, 7, Payload::EMPTY)]).expect("sends");
            node.recv(clock.now() + 1_000_000, &mut inbox).expect("receives");
            node.counters().sent_frames > 0
        });
        let deadline = clock.now() + HOUR_NS;
        until("a frame comes", || {
            // After a stall, it has come already.
            if inbox.is_empty() {
                node.recv(deadline, &mut inbox).expect("receives");
            }
            !inbox.is_empty()
        });
        until("the other has heard that", || {
            node.send(&mut vec![transmit(0, 1, 8, Payload::EMPTY)]).expect("sends");
            node.recv(clock.now() + 1_000_000, &mut inbox).expect("receives");
            other.is_finished()
        });
        other.join().expect("node 1 ends well");
    }
}

/// The echo answers only when asked, so nothing but the short deadline can end the second wait.
pub(crate) fn a_short_deadline_after_a_long_one_is_kept<S: UnderTest>() {
    with_echo::<S>(|node, clock| {
        for number in 1..=20 {
            ping(node, clock, number, HOUR_NS);
            let deadline = clock.now() + SHORT_NS;
            while clock.now() < deadline {
                node.recv(deadline, &mut Vec::new()).expect("receives");
            }
        }
    });
}

/// Timers of short deadlines expire between the frames. A frame that then fails to wake a node leaves it asleep for an
/// hour.
pub(crate) fn a_ping_pong_does_not_wait_for_deadlines<S: UnderTest>() {
    with_echo::<S>(|node, clock| {
        for number in 1..=200 {
            ping(node, clock, number, wait_ns_after(number));
        }
    });
}

/// Returns how long both nodes wait at a time after the ping with this number.
fn wait_ns_after(number: u64) -> u64 {
    if number.is_multiple_of(2) { SHORT_NS } else { HOUR_NS }
}

/// Runs `test` with node 0, while node 1 returns its frames on another thread.
fn with_echo<S: UnderTest>(test: impl FnOnce(&mut S::Node, Clock)) {
    const LAST: u64 = u64::MAX;
    let clock = Clock::start();
    let mut seats = S::seats(2, clock, &options(Wait::Block));
    let (one, zero) = (seats.remove(1), seats.remove(0));
    let echo = thread::spawn(move || {
        let (mut node, mut inbox) = (S::sit(one), Vec::new());
        let mut number = 0;
        while number != LAST {
            node.recv(clock.now() + wait_ns_after(number), &mut inbox).expect("receives");
            number = inbox.last().map_or(number, |ping| ping.head.words[0]);
            let pongs = inbox.drain(..).map(|ping| transmit(1, 0, ping.head.words[0], ping.body));
            node.send(&mut pongs.collect()).expect("sends");
        }
    });
    let (mut node, mut inbox) = (S::sit(zero), Vec::new());
    until("the echo is there", || {
        node.send(&mut vec![transmit(0, 1, 0, Payload::EMPTY)]).expect("sends");
        node.recv(clock.now() + SHORT_NS, &mut inbox).expect("receives");
        !inbox.is_empty()
    });
    test(&mut node, clock);
    node.send(&mut vec![transmit(0, 1, LAST, Payload::EMPTY)]).expect("sends");
    until("the echo ends", || {
        node.recv(clock.now() + SHORT_NS, &mut inbox).expect("receives");
        echo.is_finished()
    });
    echo.join().expect("it ends well");
}

/// Sends a frame to the echo, and waits for its return, `wait_ns` at a time.
fn ping(node: &mut impl Transport, clock: Clock, number: u64, wait_ns: u64) {
    node.send(&mut vec![transmit(0, 1, number, Payload::EMPTY)]).expect("sends");
    until("the pong comes", || {
        let mut inbox = Vec::new();
        node.recv(clock.now() + wait_ns, &mut inbox).expect("receives");
        inbox.iter().any(|pong| pong.head.words[0] == number)
    });
}
