//! Several nodes on one thread, which polls them in turn and sleeps for all.

use std::thread;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_protocols::{Nanos, Payload};
use quorumbench_transports::idle::Idle;
use quorumbench_transports::{Clock, Transport, Wait};

use crate::harness::{Cluster, UnderTest, patient, transmit, until};

/// The node that has a thread of its own.
const CALLER: u32 = 2;
/// More than a socket's buffers hold, so that the sender has to wait for room.
const LARGE_BYTES: usize = 12 << 20;

/// Lets each node return its frames to the caller, or waits if there are none. Returns the numbers in the frames.
fn round(nodes: &mut [impl Transport], idle: &mut Idle, now: Nanos, deadline: Nanos) -> Vec<u64> {
    let mut numbers = Vec::new();
    for (id, node) in (0..).zip(&mut *nodes) {
        let mut inbox = Vec::new();
        let has_worked = node.poll(now, &mut inbox).expect("polls");
        assert!(has_worked || inbox.is_empty());
        numbers.extend(inbox.iter().map(|frame| frame.head.words[0]));
        let echoes = inbox.into_iter().map(|frame| transmit(id, CALLER, frame.head.words[0], frame.body));
        node.send(&mut echoes.collect()).expect("sends");
        node.flush().expect("sends");
    }
    if numbers.is_empty() {
        idle.wait(now, deadline, nodes.iter_mut().map(|node| node as _)).expect("waits");
    } else {
        idle.end(now);
    }
    numbers
}

/// The thread would sleep for longer than the test may take. The caller connects, and sends, only once it does.
pub(crate) fn a_shared_thread_wakes_for_each_of_its_nodes<S: UnderTest>() {
    let clock = Clock::start();
    let mut seats = S::seats(3, clock, &patient());
    let seat = seats.remove(CALLER as usize);
    let caller = thread::spawn(move || {
        thread::sleep(Duration::from_millis(30));
        let (mut node, mut inbox) = (S::sit(seat), Vec::new());
        for (number, (to, len)) in (0..).zip([(0, 0), (1, 0), (0, LARGE_BYTES), (1, 5)]) {
            thread::sleep(Duration::from_millis(30));
            let sent = node.counters().sent_frames;
            let body = Payload::from(Bytes::from(vec![7; len]));
            until("the frame comes back", || {
                // Frames are dropped until the connection is there.
                if node.counters().sent_frames == sent {
                    node.send(&mut vec![transmit(CALLER, to, number, body.clone())]).expect("sends");
                }
                node.recv(clock.now() + 1_000_000, &mut inbox).expect("receives");
                inbox.drain(..).any(|echo| (echo.head.words[0], echo.body.len()) == (number, len))
            });
        }
    });
    let mut nodes: Vec<_> = seats.into_iter().map(S::sit).collect();
    let mut idle = Idle::new(clock, Wait::Block, nodes.len()).expect("an event descriptor");
    let mut numbers = Vec::new();
    while numbers.len() < 4 {
        numbers.extend(round(&mut nodes, &mut idle, clock.now(), Nanos::NEVER));
    }
    // QUIC may have paced the last echo.
    until("the caller ends", || {
        numbers.extend(round(&mut nodes, &mut idle, clock.now(), clock.now() + 1_000_000));
        caller.is_finished()
    });
    caller.join().expect("the caller ends well");
    assert_eq!(numbers, [0, 1, 2, 3]);
}

pub(crate) fn a_shared_thread_without_input_sleeps_until_its_deadline<S: UnderTest>() {
    let Cluster { mut nodes, clock, .. } = Cluster::new::<S>(2, &patient());
    let mut idle = Idle::new(clock, Wait::Block, nodes.len()).expect("an event descriptor");
    let deadline = clock.now() + 200_000_000;
    let mut rounds = 0;
    while clock.now() < deadline {
        round(&mut nodes, &mut idle, clock.now(), deadline);
        rounds += 1;
    }
    // `quic` has timers and probes of its own after a handshake.
    assert!(rounds < 1000, "{rounds} rounds");
}
