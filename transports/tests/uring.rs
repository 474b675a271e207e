//! Promises of the ring's transport beyond those of every transport.
#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_protocols::{Frame, Head, NodeId, Payload, Recipients, Transmit};
use quorumbench_testing::{PATIENCE, or_skip};
use quorumbench_transports::gather::Gather;
use quorumbench_transports::storage::{FileBytes, FileWrite};
use quorumbench_transports::uring::{Uring, probe};
use quorumbench_transports::{Clock, Mesh, Options, Role, Transport};

#[path = "support/pair.rs"]
mod pair;

const ROUNDS: u64 = 1000;
/// The number of a frame after which the echo reads nothing for a while. It gets no answer.
const PAUSE: u64 = ROUNDS + 1;
/// The number of a frame that gets no answer.
const IGNORED: u64 = ROUNDS + 2;
const SECOND: u64 = 1_000_000_000;
const PATIENCE_NS: u64 = PATIENCE.as_nanos() as u64;

fn send(node: &mut Uring, from: u32, number: u64) {
    let head = Head { kind: 1, from: NodeId(from), words: [number; 6], ..Head::default() };
    let mut out = vec![Transmit { to: Recipients::One(NodeId(1 - from)), head, body: Payload::EMPTY }];
    node.send(&mut out).expect("sends");
}

/// Answers until the other has left.
fn echo(mut node: Uring, clock: Clock) {
    let mut inbox: Vec<Frame> = Vec::new();
    while node.counters().lost_connections == 0 {
        node.recv(clock.now() + SECOND, &mut inbox).expect("receives");
        for frame in inbox.drain(..) {
            match frame.head.words[0] {
                PAUSE => thread::sleep(Duration::from_millis(500)),
                IGNORED => {}
                number => send(&mut node, 1, number),
            }
        }
    }
}

/// Waits until the echo answers, and nothing is on its way.
fn meet(zero: &mut Uring, clock: Clock) {
    let mut inbox = Vec::new();
    while inbox.is_empty() {
        assert!(clock.now().0 < PATIENCE_NS, "they do not meet");
        send(zero, 0, 0);
        zero.recv(clock.now() + 1_000_000, &mut inbox).expect("receives");
    }
    // Answers keep their order, so none is on its way after this one.
    send(zero, 0, u64::MAX);
    while inbox.last().is_none_or(|frame| frame.head.words[0] != u64::MAX) {
        assert!(clock.now().0 < PATIENCE_NS, "no answer");
        zero.recv(clock.now() + SECOND, &mut inbox).expect("receives");
    }
}

/// A node by itself.
fn alone(clock: Clock) -> Uring {
    let (role, options) = (Role::Replica, Options::default());
    let mesh =
        Mesh { run: 1, id: NodeId(0), role, listener: None, dial: Vec::new(), credentials: None, clock, options };
    Uring::join(mesh).expect("joins")
}

#[test]
fn a_lone_synced_write_takes_one_enter() {
    let Some(_) = or_skip("io_uring", probe()) else { return };
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("enters-{}", std::process::id()));
    let (clock, file) = (Clock::start(), Arc::new(File::create(&path).expect("a file can be made")));
    let (mut node, mut done) = (alone(clock), Vec::new());
    node.recv(clock.now(), &mut Vec::new()).expect("receives");
    let before = node.counters();
    for id in 0..ROUNDS {
        let mut gather = Gather::default();
        gather.append(&[7; 100]);
        let bytes = FileBytes::Gathered(gather);
        node.write_file(FileWrite { id, file: file.clone(), offset: 0, bytes, sync: true }).expect("begins");
        node.recv(clock.now() + PATIENCE_NS, &mut Vec::new()).expect("receives");
        node.written(&mut done);
        done.pop().expect("one").result.expect("it is written");
    }
    let spent = node.counters().since(before);
    assert_eq!((spent.file_writes, spent.file_syncs, spent.file_bytes), (ROUNDS, ROUNDS, 100 * ROUNDS));
    let enters = spent.syscalls;
    assert!(enters <= ROUNDS + ROUNDS / 10, "it syncs itself: {enters} in {ROUNDS}");
    fs::remove_file(path).expect("it is there");
}

#[test]
fn one_enter_sends_and_waits() {
    let Some(_) = or_skip("io_uring", probe()) else { return };
    let clock = Clock::start();
    let (mut zero, other) = pair::join(clock, &Options::default(), move |one| echo(one, clock));
    meet(&mut zero, clock);
    let mut inbox = Vec::new();
    let before = zero.counters();
    for number in 1..=ROUNDS {
        inbox.clear();
        send(&mut zero, 0, number);
        zero.recv(clock.now() + PATIENCE_NS, &mut inbox).expect("receives");
        assert_eq!(inbox.iter().map(|frame| frame.head.words[0]).collect::<Vec<_>>(), [number]);
    }
    let spent = zero.counters().since(before);
    assert!(spent.syscalls <= ROUNDS + ROUNDS / 100, "one a round trip: {} in {ROUNDS}", spent.syscalls);
    drop(zero);
    other.join().expect("the echo ends well");
}

#[test]
fn a_frame_that_fills_the_socket_is_finished_without_other_events() {
    let Some(_) = or_skip("io_uring", probe()) else { return };
    let (clock, options) = (Clock::start(), Options::default());
    let (mut zero, other) = pair::join(clock, &options, move |one| echo(one, clock));
    meet(&mut zero, clock);
    send(&mut zero, 0, PAUSE);
    // Polling and the timer of the hello would end the next wait too. This one outlasts both.
    let mut inbox = Vec::new();
    zero.recv(clock.now() + SECOND / 5, &mut inbox).expect("receives");
    let head = Head { kind: 1, body_len: options.max_body as u32, words: [7; 6], ..Head::default() };
    let body = Bytes::from(vec![0; options.max_body]).into();
    zero.send(&mut vec![Transmit { to: Recipients::One(NodeId(1)), head, body }]).expect("sends");
    zero.recv(clock.now() + PATIENCE_NS, &mut inbox).expect("receives");
    assert_eq!(inbox.iter().map(|frame| frame.head.words[0]).collect::<Vec<_>>(), [7]);
    drop(zero);
    other.join().expect("the echo ends well");
}

#[test]
fn a_small_write_that_meets_a_full_socket_goes_on_without_another_event() {
    let Some(_) = or_skip("io_uring", probe()) else { return };
    let clock = Clock::start();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    rustix::net::sockopt::set_socket_send_buffer_size(&listener, 4096).expect("accepted sockets inherit it");
    let mesh = |id, listener, dial| {
        let (role, options) = (Role::Replica, Options::default());
        Mesh { run: 1, id: NodeId(id), role, listener, dial, credentials: None, clock, options }
    };
    let one = mesh(1, None, vec![(NodeId(0), address)]);
    let other = thread::spawn(move || echo(Uring::join(one).expect("joins"), clock));
    let mut zero = Uring::join(mesh(0, Some(listener), Vec::new())).expect("joins");
    meet(&mut zero, clock);
    // One of these writes is the first to find the socket full. The echo reads again while the node sleeps after it.
    for writes in 1..=6 {
        let mut inbox = Vec::new();
        send(&mut zero, 0, PAUSE);
        // Polling and the timer of the hello would end the next wait too. This one outlasts both.
        zero.recv(clock.now() + SECOND / 5, &mut inbox).expect("receives");
        for write in 1..=writes {
            zero.recv(clock.now() + SECOND / 200, &mut inbox).expect("receives");
            let number = if write == writes { 7 } else { IGNORED };
            let head = Head { kind: 1, body_len: 30_000, words: [number; 6], ..Head::default() };
            let body = Bytes::from(vec![0; 30_000]).into();
            zero.send(&mut vec![Transmit { to: Recipients::One(NodeId(1)), head, body }]).expect("sends");
        }
        zero.recv(clock.now() + PATIENCE_NS, &mut inbox).expect("receives");
        assert_eq!(inbox.len(), 1, "the last of {writes} writes is answered");
    }
    drop(zero);
    other.join().expect("the echo ends well");
}
