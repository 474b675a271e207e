//! Moving frames between the nodes of a run, in batches.
//!
//! A transport sees heads and payloads and knows no protocol. The driver calls two methods a turn:
//! [`Transport::send`] with everything to go out, which never blocks, and [`Transport::recv`], which
//! waits until something is there or the deadline has come, and then takes *all* that has arrived.
//! Between one pair of nodes frames arrive in the order sent, or, when a connection was lost or a
//! peer was full, not at all: then they are counted as dropped.
//!
//! A node waits only in `recv`, so file writes go through the transport too: [`Transport::write_file`] begins a write,
//! and `recv` returns when one completes ([`storage`]).
//!
//! Payloads travel by handle. [`pool`] holds the receive chunks, [`framing`] slices frames out of them, and [`gather`]
//! and [`link`] queue outgoing frames. [`hello`], [`peers`], [`dial`] and [`socket`] set up connections. [`shape`]
//! delays frames, and [`tun`] takes packets from the kernel for emulated links. The transports build on these: [`mem`]
//! (mailboxes between threads, the fastest), [`uring`] and [`tokio_tcp`] over TCP, and [`quic`], which authenticates peers
//! and encrypts everything, at the cost of one more copy. The module `tls` does the same for TCP. A thread
//! that serves several transports waits in [`idle`] and [`sleep`], and saves sends with [`cork`].
//!
//! - Payloads below `transport.gather_threshold` are copied next to their heads, which is cheaper than another entry in
//!   a vectored write. Over TCP, many such frames for several peers are copied only once.
//! - A payload that spans receive buffers stays in pieces while it is ordered.
//! - A write keeps its handles until the kernel reports that it is complete.
//! - When the pool of receive buffers is empty, the node stops reading, and flow control slows the sender.
//! - All frames of a turn go to a peer in one send, so the send bundles of `io_uring` are not used.
//!
//! ```
//! use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, Recipients, Transmit};
//! use quorumbench_transports::{mem, Clock, Options, Transport};
//!
//! let clock = Clock::start();
//! let mut nodes = mem::mesh(2, clock, &Options::default());
//! let (mut one, mut zero) = (nodes.remove(1), nodes.remove(0));
//!
//! let head = Head { kind: 1, from: NodeId(0), ..Head::default() };
//! let mut out = vec![Transmit { to: Recipients::One(NodeId(1)), head, body: Payload::EMPTY }];
//! zero.send(&mut out)?;
//! assert!(out.is_empty(), "a transport takes all");
//!
//! let mut inbox: Vec<Frame> = Vec::new();
//! one.recv(clock.now() + 1_000_000_000, &mut inbox)?;
//! assert_eq!(inbox[0].head, head);
//! # Ok::<(), std::io::Error>(())
//! ```

use std::io;
use std::net::{SocketAddr, TcpListener};

use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Transmit};
use rustix::time::{ClockId, clock_gettime};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use quic::{Credentials, QuicOptions};
use sleep::Sleep;
pub use statistics::ConnectionStats;
use storage::{FileWrite, FileWritten};

mod broadcast;
mod control;
pub mod cork;
mod countdown;
pub mod dial;
pub mod framing;
pub mod gather;
mod halt_polling;
pub mod hello;
pub mod helpers;
pub mod idle;
pub mod link;
pub mod mem;
pub mod peers;
pub mod pool;
pub mod quic;
pub mod shape;
pub mod sleep;
pub mod socket;
mod statistics;
pub mod storage;
pub mod tls;
pub mod tokio_tcp;
pub mod tun;
pub mod uring;
pub mod usage;

/// Carries a node's frames to the others.
pub trait Transport {
    /// Takes every transmit, and never blocks. Frames to a full or unconnected peer are dropped and counted. Order is
    /// kept only within a pair of nodes: over sockets, frames to clients leave first (except over `quic` after the
    /// kernel had no room). Frames leave at once or with the next [`recv`](Self::recv), so that one system call can do
    /// both. Only `quic` may hold them for up to [`MAX_LOOKS`] polls, to fill a datagram.
    ///
    /// # Errors
    /// A system error, which ends the run.
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()>;

    /// Dials a second connection to each peer that this node dials, for [`send_control`](Self::send_control). Call it once.
    /// A transport that needs none does nothing.
    fn open_control_connections(&mut self);

    /// Sends small frames that overtake those which [`send`](Self::send) has queued. They keep their order among each other.
    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()>;

    /// Waits for a frame, a completed file write or `deadline`, then appends all frames that have arrived. With a
    /// deadline in the past it only polls. It may also return early with nothing.
    ///
    /// # Errors
    /// A system error, which ends the run. A lost connection is not an error; it is dialled again and counted.
    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()>;

    /// Begins a file write, and a sync after it if asked for. Never blocks: the write begins at once or with the next
    /// [`recv`](Self::recv). Writes complete in any order.
    ///
    /// # Errors
    /// A system error, which ends the run. An error of the write itself comes with its [`FileWritten`].
    ///
    /// # Panics
    /// If the write would end beyond what a file can hold, 2^63 bytes.
    fn write_file(&mut self, write: FileWrite) -> io::Result<()>;

    /// Appends the writes completed since the last call to `done`. Call it after [`recv`](Self::recv), which does not
    /// wait while a completed write has not been taken.
    fn written(&mut self, done: &mut Vec<FileWritten>);

    /// Returns the counters since the transport was created.
    fn counters(&self) -> Counters;

    /// Returns the size that datagrams have reached on the paths to all peers, in bytes; `None` for a transport without
    /// datagrams, and before any peer has answered.
    fn datagram_bytes(&self) -> Option<u16>;

    /// Appends the connections that have opened or closed since the last call, in order. Call it after
    /// [`recv`](Self::recv), which returns when a connection closes. Of a peer's changes, only the last two are kept.
    fn connections(&mut self, changes: &mut Vec<ConnectionChange>);

    /// Reads the state of each open connection, which may take a system call for each. These calls are not counted.
    fn connection_stats(&self) -> Vec<ConnectionStats>;

    /// Appends the frames that have arrived by `now`, and never waits. Returns whether there was any work, be it only a part
    /// of a frame.
    ///
    /// This method and the next two replace [`recv`](Self::recv) on a thread that serves several transports, which write
    /// no files: see [`idle::Idle`].
    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool>;

    /// Sends the frames that would otherwise leave with the next [`poll`](Self::poll).
    fn flush(&mut self) -> io::Result<()>;

    /// Makes `sleep` end as soon as [`poll`](Self::poll) has work, or at once if the transport cannot tell when that is.
    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>);
}

/// A connection that has opened or closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionChange {
    /// The node at the other end.
    pub peer: NodeId,
    /// True if the connection has opened.
    pub up: bool,
}

impl ConnectionChange {
    /// Describes a connection to `peer` that has opened (`up`) or closed.
    pub const fn new(peer: NodeId, up: bool) -> Self {
        Self { peer, up }
    }

    /// Appends the change to a list, which keeps the last two of each peer.
    fn add_to(self, changes: &mut Vec<Self>) {
        changes.retain(|&earlier| earlier != self);
        changes.push(self);
    }
}

/// The number of polls after which all frames that a node sent have left.
pub const MAX_LOOKS: u32 = 4;

/// Lets a wrapper borrow a transport instead of owning it.
impl<T: Transport + ?Sized> Transport for &mut T {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        (**self).send(transmits)
    }

    fn open_control_connections(&mut self) {
        (**self).open_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        (**self).send_control(transmits)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        (**self).recv(deadline, inbox)
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        (**self).write_file(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        (**self).written(done);
    }

    fn datagram_bytes(&self) -> Option<u16> {
        (**self).datagram_bytes()
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        (**self).connection_stats()
    }

    fn counters(&self) -> Counters {
        (**self).counters()
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        (**self).connections(changes);
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        (**self).poll(now, inbox)
    }

    fn flush(&mut self) -> io::Result<()> {
        (**self).flush()
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        (**self).listen(sleep);
    }
}

/// Counts what a transport has done since it was made. Use differences over an interval.
///
/// Counters travel between the processes of a run as their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Counters {
    /// System calls, except those that open and close connections, and `polling_syscalls`. Each yield ([`Wait::Yield`])
    /// counts as one.
    pub syscalls: u64,
    /// Frames handed to the network, once per recipient.
    pub sent_frames: u64,
    /// Bytes handed to the network, heads included: over `quic` those of its datagrams, acknowledgements among them. In
    /// `mem`, what they would be.
    pub sent_bytes: u64,
    /// Frames received.
    pub received_frames: u64,
    /// Bytes received, counted alike.
    pub received_bytes: u64,
    /// Payload bytes copied in user space, and bytes that were copied because the kernel had no memory to lock for a
    /// zero-copy send.
    pub copied_bytes: u64,
    /// Frames that a full or absent peer did not get. What was queued when its connection was lost
    /// counts here too, and as sent.
    pub dropped_frames: u64,
    /// Connections lost after they were established.
    pub lost_connections: u64,
    /// Strangers turned away: no hello, a wrong one, or one of another run.
    pub strangers: u64,
    /// Connections dropped because of malformed bytes.
    pub malformed: u64,
    /// Completed file writes, failed ones included, without syncs.
    pub file_writes: u64,
    /// Completed `fdatasync` calls, each of which may serve many writes, and writes that synced themselves.
    pub file_syncs: u64,
    /// Bytes written to files.
    pub file_bytes: u64,
    /// CPU time of the thread that writes files for a transport without a ring, in nanoseconds. It counts as the
    /// node's. The time of a ring's kernel workers counts only for the process.
    pub storage_cpu_ns: u64,
    /// System calls of polling before a sleep ([`Wait::Block`]), except one for each wait.
    pub polling_syscalls: u64,
    /// CPU time of that polling, or of the idle polling of a node that never sleeps, in nanoseconds.
    pub polling_cpu_ns: u64,
    /// Time that the thread waited for a core meanwhile, in nanoseconds.
    pub polling_core_wait_ns: u64,
}

impl Counters {
    /// Returns the difference to an `earlier` reading.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        combine(self, &earlier, |now, then| now - then)
    }

    /// The sum of two nodes' counters.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        combine(self, &other, |a, b| a + b)
    }
}

/// Combines two sets of counters, number by number. Their type has no fields but `u64`.
pub fn combine<C>(mut counters: C, others: &C, with: impl Fn(u64, u64) -> u64) -> C
where
    C: FromBytes + IntoBytes + Immutable,
{
    let numbers = <[u64]>::mut_from_bytes(counters.as_mut_bytes()).expect("counters are numbers");
    let others = <[u64]>::ref_from_bytes(others.as_bytes()).expect("counters are numbers");
    numbers.iter_mut().zip(others).for_each(|(number, &other)| *number = with(*number, other));
    counters
}

/// A node's view of its run: whatever it must know to join over sockets.
#[derive(Debug)]
pub struct Mesh {
    /// The run: a node of another one is a stranger.
    pub run: u64,
    /// This node.
    pub id: NodeId,
    /// The node's role.
    pub role: Role,
    /// The listener for other nodes. It is bound before anybody dials, so that they know its address.
    pub listener: Option<TcpListener>,
    /// Peers that this node dials until they answer. One connection joins two nodes: the higher id dials the lower,
    /// and clients dial every replica.
    pub dial: Vec<(NodeId, SocketAddr)>,
    /// Proof of this node's identity, which `quic` requires.
    pub credentials: Option<Credentials>,
    /// The run's clock.
    pub clock: Clock,
    /// The transport's settings.
    pub options: Options,
}

/// The role of a node in its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Role {
    /// Runs the protocol.
    Replica = 0,
    /// Generates load.
    Client = 1,
}

quorumbench_protocols::names! {
    /// The way in which a node waits for input.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[derive(Default)]
    Wait {
        #[default]
        Block = "block": "sleeps in the kernel until something arrives; if its last waits were short, it first polls briefly",
        Spin = "spin": "polls continuously: lower latency, at the cost of a whole core",
        Yield = "yield": "polls, and yields the core between polls and between turns: for fewer cores than threads",
    }
}

impl Wait {
    /// Returns whether a waiting node keeps its core busy.
    pub fn polls(self) -> bool {
        self != Self::Block
    }

    /// Pauses between two polls, and returns the number of system calls that this took.
    fn pause(self) -> u64 {
        if self == Self::Yield {
            std::thread::yield_now();
            return 1;
        }
        std::hint::spin_loop();
        0
    }
}

/// A transport's settings.
#[derive(Clone, Debug)]
pub struct Options {
    /// The way to wait for frames.
    pub wait: Wait,
    /// The longest payload accepted; a longer one is malformed, and nothing is reserved for it.
    pub max_body: usize,
    /// Payloads below this are copied next to their heads, because the kernel copies a few long
    /// entries of a gather list faster than many short ones.
    /// Over `quic` it is 16 KiB at least and 64 KiB at most.
    pub gather_threshold: usize,
    /// Writes of at least this many bytes go out by zero-copy send, where the transport has it.
    /// On loopback, the kernel copies the data even then.
    pub zero_copy_threshold: Option<usize>,
    /// Bytes that may wait for one peer before frames to it are dropped.
    pub link_bytes: usize,
    /// The same over `mem`, which holds handles and no bytes, in frames.
    pub link_frames: usize,
    /// Size of a receive chunk; over `quic` 256 KiB at least.
    pub chunk_bytes: usize,
    /// The number of receive chunks. An empty pool stops reading, and flow control, the kernel's or that of `quic`,
    /// does the rest. Chunks are held by the kernel (over `uring` 2 to 16 a connection, whether anything comes or
    /// not), by frames that have begun, and by whatever the run holds on to. No transport over sockets starts with
    /// fewer than the longest frame needs; `uring` before Linux 6.12 may spend up to eight times as many on a frame
    /// that trickles in.
    pub chunks: usize,
    /// TCP congestion control, per socket: a name, or [`socket::AUTO`].
    pub congestion: String,
    /// Settings of `quic` alone.
    pub quic: QuicOptions,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            wait: Wait::Block,
            max_body: 16 << 20,
            gather_threshold: 4096,
            zero_copy_threshold: None,
            link_bytes: 32 << 20,
            link_frames: 8192,
            chunk_bytes: 256 << 10,
            chunks: 4096,
            congestion: socket::AUTO.into(),
            quic: QuicOptions::default(),
        }
    }
}

impl Options {
    /// Checks that a transport over sockets can keep its promises with these options.
    ///
    /// # Errors
    /// If all chunks together are too small for the longest frame, the congestion control is unknown or not allowed, or
    /// a system call fails.
    pub fn check(&self) -> io::Result<()> {
        self.check_chunks()?;
        socket::check(&self.congestion)
    }

    /// Checks that a frame of any accepted length fits into the chunks.
    ///
    /// # Errors
    /// All chunks together are too small for the longest frame.
    pub fn check_chunks(&self) -> io::Result<()> {
        let Self { max_body, chunk_bytes, chunks, .. } = *self;
        let least = max_body.saturating_add(Head::BYTES).div_ceil(chunk_bytes.max(1)).saturating_add(SPARE_CHUNKS);
        if chunk_bytes == 0 || chunks < least {
            let what = format!(
                "the longest frame (`max_body` {max_body}) would never be whole: it takes {least} chunks of \
                 `chunk_bytes` {chunk_bytes}, and `chunks` is {chunks}"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
        }
        Ok(())
    }
}

/// Chunks beyond those that the longest frame fills: it may begin at the end of one, and go on after
/// small receives that were copied into another.
const SPARE_CHUNKS: usize = 2;

/// The run's clock: nanoseconds since an epoch that all of its nodes share, in whichever processes of
/// one machine they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    /// On the machine's monotonic clock, which is the same for all its processes.
    epoch_ns: u64,
}

impl Clock {
    /// A clock that starts now.
    pub fn start() -> Self {
        Self { epoch_ns: monotonic_ns() }
    }

    /// The clock of another process, by its [`epoch_ns`](Self::epoch_ns).
    pub const fn since(epoch_ns: u64) -> Self {
        Self { epoch_ns }
    }

    /// Returns the clock's start, in nanoseconds of the machine's monotonic clock.
    pub const fn epoch_ns(self) -> u64 {
        self.epoch_ns
    }

    /// Nanoseconds since the start. Monotonic.
    pub fn now(self) -> Nanos {
        Nanos(monotonic_ns() - self.epoch_ns)
    }
}

/// No system call: the kernel maps this clock into every process.
fn monotonic_ns() -> u64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_share_a_clock_by_its_epoch() {
        let clock = Clock::start();
        let before = clock.now();
        let theirs = Clock::since(clock.epoch_ns()).now();
        assert!(before <= theirs && theirs <= clock.now());
    }

    #[test]
    fn the_pool_must_hold_the_longest_frame() {
        let check = |max_body, chunk_bytes, chunks| {
            let options = Options { max_body, chunk_bytes, chunks, ..Options::default() };
            options.check().map_err(|error| error.to_string())
        };
        assert_eq!(Options::default().check().map_err(|error| error.to_string()), Ok(()));
        assert_eq!(check(10_000 - Head::BYTES, 1000, 12), Ok(()));
        let error = check(10_000 - Head::BYTES, 1000, 11).expect_err("a chunk too few");
        assert!(error.contains("12 chunks") && error.contains("`chunks` is 11"), "{error}");
        assert!(check(0, 0, 100).is_err());
        assert!(check(usize::MAX, 1, usize::MAX - 1).is_err());
    }
}
