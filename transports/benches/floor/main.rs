//! The floor of a transport: a bare program that moves the bytes of Raft's batches over the same hops.
//!
//! A client, a leader and two followers have a thread each. There are no frames and no protocol: the leader passes bytes on as
//! they come, a follower acknowledges each batch with one byte, and the leader answers when one follower has.
//!
//! ```text
//! cargo bench --bench floor -- BATCH_BYTES BATCHES_OUTSTANDING tcp|quic [log]
//! ```
//!
//! The benchmark prints the batches a second. With `log`, replicas do what any log of whole batches must: the leader passes a batch
//! on once it has all of it, and keeps it until both followers have it. They keep it until a later batch could tell them so.

use std::collections::VecDeque;
use std::ops::Range;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

use bytes::Bytes;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

mod quic;
mod tcp;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// An endpoint of a connection without frames. It never blocks.
trait BareEnd: AsFd + Send + Sized {
    /// Returns both ends of a new connection.
    fn connect() -> [Self; 2];

    /// Takes as many bytes from the front of `queue` as it can send.
    fn write(&mut self, queue: &mut VecDeque<Bytes>);

    /// Returns the next bytes that have arrived.
    fn read(&mut self) -> Option<Bytes>;
}

#[derive(Clone, Copy)]
struct Load {
    batch_bytes: usize,
    outstanding: usize,
    has_log: bool,
}

/// A connection with the bytes that wait for it.
struct Peer<E> {
    end: E,
    queue: VecDeque<Bytes>,
    received_bytes: usize,
}

/// Received blocks, each with the number of all bytes up to its end.
#[derive(Default)]
struct Log(VecDeque<(usize, Bytes)>);

fn main() {
    let words: Vec<String> = env::args().skip(1).filter(|word| word != "--bench").collect();
    let number = |at: usize, default| words.get(at).map_or(default, |word| word.parse().expect("a whole number"));
    let load = Load { batch_bytes: number(0, 64 << 10), outstanding: number(1, 32), has_log: words.len() > 3 };
    let per_s = match words.get(2).map_or("tcp", String::as_str) {
        "tcp" => measure::<tcp::TcpEnd>(load),
        "quic" => measure::<quic::QuicEnd>(load),
        other => panic!("the transport is tcp or quic, not {other}"),
    };
    println!("{per_s:.0} batches/s");
}

fn measure<E: BareEnd>(load: Load) -> f64 {
    let [[client, to_client], [first, to_first], [second, to_second]] =
        std::array::from_fn(|_| E::connect().map(|end| Peer { end, queue: VecDeque::new(), received_bytes: 0 }));
    let is_over = &AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(move || lead(to_client, [to_first, to_second], load, is_over));
        scope.spawn(move || follow(first, load, is_over));
        scope.spawn(move || follow(second, load, is_over));
        let per_s = generate(client, load);
        is_over.store(true, Ordering::Relaxed);
        per_s
    })
}

/// Runs a closed loop, and returns the batches a second after the warm-up.
fn generate(mut leader: Peer<impl BareEnd>, load: Load) -> f64 {
    let batch = Bytes::from(vec![7; load.batch_bytes]);
    let mut sent = 0;
    let mut run = |length: Duration| {
        let (began, before) = (Instant::now(), leader.received_bytes);
        while began.elapsed() < length {
            let allowed = leader.received_bytes + load.outstanding;
            leader.queue.extend(std::iter::repeat_n(batch.clone(), allowed - sent));
            sent = allowed;
            leader.write();
            if leader.read().is_none() {
                wait([&leader]);
            }
        }
        (leader.received_bytes - before) as f64 / began.elapsed().as_secs_f64()
    };
    run(WARMUP);
    run(DURATION)
}

fn lead<E: BareEnd>(mut client: Peer<E>, mut followers: [Peer<E>; 2], load: Load, is_over: &AtomicBool) {
    let (mut answered, mut passed_bytes, mut log) = (0, 0, Log::default());
    while !is_over.load(Ordering::Relaxed) {
        let mut has_input = false;
        // Reading only what can be passed on keeps the bytes in the cache.
        let mut room = if followers.iter().all(|follower| follower.queue.is_empty()) { MAX_TURN_BYTES } else { 0 };
        while room > 0
            && let Some(block) = client.read()
        {
            room = room.saturating_sub(block.len());
            log.0.push_back((client.received_bytes, block));
            has_input = true;
        }
        let unit = if load.has_log { load.batch_bytes } else { 1 };
        let passing = std::mem::replace(&mut passed_bytes, client.received_bytes / unit * unit)..passed_bytes;
        followers.iter_mut().for_each(|follower| follower.queue.extend(log.blocks(&passing)));
        for follower in &mut followers {
            follower.write();
            has_input |= follower.read().is_some();
        }
        let [first, second] = followers.each_ref().map(|follower| follower.received_bytes);
        client.acknowledge(first.max(second), &mut answered);
        log.trim(if load.has_log { first.min(second) * load.batch_bytes } else { passed_bytes });
        if !has_input {
            wait([&client, &followers[0], &followers[1]]);
        }
    }
}

fn follow(mut leader: Peer<impl BareEnd>, load: Load, is_over: &AtomicBool) {
    let (mut acknowledged, mut log) = (0, Log::default());
    while !is_over.load(Ordering::Relaxed) {
        let before = leader.received_bytes;
        while leader.received_bytes < before + MAX_TURN_BYTES
            && let Some(block) = leader.read()
        {
            log.0.extend(load.has_log.then_some((leader.received_bytes, block)));
        }
        log.trim(acknowledged.max(1) * load.batch_bytes - load.batch_bytes);
        leader.acknowledge(leader.received_bytes / load.batch_bytes, &mut acknowledged);
        if leader.received_bytes == before {
            wait([&leader]);
        }
    }
}

impl<E: BareEnd> Peer<E> {
    fn write(&mut self) {
        self.end.write(&mut self.queue);
    }

    fn read(&mut self) -> Option<Bytes> {
        self.end.read().inspect(|block| self.received_bytes += block.len())
    }

    /// Sends a byte for each of so many `batches` that was not `told` yet.
    fn acknowledge(&mut self, batches: usize, told: &mut usize) {
        self.queue.extend((batches > *told).then(|| vec![0; batches - *told].into()));
        *told = batches;
        self.write();
    }
}

impl Log {
    /// Returns the parts of blocks that have these bytes.
    fn blocks(&self, bytes: &Range<usize>) -> impl Iterator<Item = Bytes> {
        self.0.iter().filter_map(|(end, block)| {
            let start = end - block.len();
            let (from, until) = (bytes.start.max(start), bytes.end.min(*end));
            (from < until).then(|| block.slice(from - start..until - start))
        })
    }

    /// Frees the blocks that end within so many bytes.
    fn trim(&mut self, bytes: usize) {
        self.0.drain(..self.0.partition_point(|&(end, _)| end <= bytes));
    }
}

/// Sleeps until input comes, and briefly enough for full sockets and for quinn's timers.
fn wait<const N: usize>(peers: [&Peer<impl BareEnd>; N]) {
    let mut watched = peers.map(|peer| PollFd::new(&peer.end, PollFlags::IN));
    let _ = poll(&mut watched, Some(&Timespec { tv_sec: 0, tv_nsec: 200_000 }));
}

const WARMUP: Duration = Duration::from_millis(300);
const DURATION: Duration = Duration::from_millis(700);
/// The most bytes that a node reads before it writes.
const MAX_TURN_BYTES: usize = 256 << 10;
