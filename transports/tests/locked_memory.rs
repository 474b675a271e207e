//! Zero-copy sends lock memory, of which ordinary users may lock little. In a process of its own: the limit is the process's.
#![cfg(target_os = "linux")]

use bytes::Bytes;
use quorumbench_protocols::{Frame, Head, NodeId, Payload, Recipients, Transmit};
use quorumbench_testing::{PATIENCE, or_skip};
use quorumbench_transports::uring::probe;
use quorumbench_transports::{Clock, Options, Transport};
use rustix::process::{Resource, Rlimit, Uid, geteuid, getrlimit, setrlimit};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities, set_thread_uid};

#[path = "support/pair.rs"]
mod pair;

/// Enough for two rings, and less than a frame.
const LIMIT: u64 = 2 << 20;
const FRAME: usize = 8 << 20;
const FRAMES: u64 = 3;
const SECOND: u64 = 1_000_000_000;
const PATIENCE_NS: u64 = PATIENCE.as_nanos() as u64;
const NOBODY: u32 = 65_534;

/// Makes this thread, and those that it starts, an ordinary user's: root may lock any amount of memory.
fn leave_root() -> rustix::io::Result<()> {
    if geteuid().is_root() { set_thread_uid(Uid::from_raw(NOBODY)) } else { Ok(()) }
}

/// Lets this thread, and those that it starts, lock no more than [`LIMIT`].
fn limit_locked_memory() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Memlock);
    setrlimit(Resource::Memlock, Rlimit { current: Some(LIMIT), maximum }).expect("a process may limit itself");
    let mut own = capabilities(None).expect("a thread's own");
    own.effective.remove(CapabilitySet::IPC_LOCK);
    set_capabilities(None, own).expect("a thread may have fewer");
}

#[test]
fn a_zero_copy_send_that_may_lock_no_memory_is_copied() {
    let Some(()) = or_skip("another_user", leave_root()) else { return };
    let Some(_) = or_skip("io_uring", probe()) else { return };
    limit_locked_memory();
    let (clock, options) = (Clock::start(), Options { zero_copy_threshold: Some(1 << 20), ..Options::default() });
    let (mut node, receiver) = pair::join(clock, &options, move |mut node| {
        let mut inbox: Vec<Frame> = Vec::new();
        while inbox.len() < FRAMES as usize && clock.now().0 < PATIENCE_NS {
            // The first tells the other side that this one is there.
            let head = Head { kind: 1, from: NodeId(1), ..Head::default() };
            let hello = Transmit { to: Recipients::One(NodeId(0)), head, body: Payload::EMPTY };
            node.send(&mut vec![hello]).expect("sends");
            node.recv(clock.now() + SECOND / 10, &mut inbox).expect("receives");
        }
        inbox.iter().map(|frame| (frame.head.words[0], frame.body.len())).collect::<Vec<_>>()
    });
    let mut inbox = Vec::new();
    while inbox.is_empty() && clock.now().0 < PATIENCE_NS {
        node.recv(clock.now() + SECOND / 10, &mut inbox).expect("receives");
    }
    for number in 0..FRAMES {
        let head = Head { body_len: FRAME as u32, kind: 1, from: NodeId(0), words: [number; 6], ..Head::default() };
        let body = Payload::from(Bytes::from(vec![number as u8; FRAME]));
        node.send(&mut vec![Transmit { to: Recipients::One(NodeId(1)), head, body }]).expect("sends");
    }
    while !receiver.is_finished() {
        node.recv(clock.now() + SECOND / 10, &mut inbox).expect("receives");
    }
    let received = receiver.join().expect("it ends");
    assert_eq!(received, (0..FRAMES).map(|number| (number, FRAME)).collect::<Vec<_>>());
    let counters = node.counters();
    assert_eq!(counters.dropped_frames, 0);
    assert!(counters.copied_bytes >= FRAME as u64, "{counters:?}");
}
