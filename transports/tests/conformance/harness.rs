//! Nodes of any transport, joined each to each.

use std::io;
use std::marker::PhantomData;
use std::net::{SocketAddr, TcpListener};
use std::panic::resume_unwind;
use std::sync::OnceLock;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, PeerSet, Recipients, Transmit};
use quorumbench_testing::{PATIENCE, skip};
use quorumbench_transports::quic::{Authority, QuicOptions};
use quorumbench_transports::{Clock, Counters, MAX_LOOKS, Mesh, Options, Role, Transport, hello, mem};

use crate::raw::Raw;

/// A transport, as the suite makes its nodes.
pub(crate) trait UnderTest: 'static {
    /// A node. It need not be `Send`.
    type Node: Transport;
    /// The settings from which a thread makes its node.
    type Seat: Send + 'static;
    /// Set if frames cross a socket, so that payloads are received into chunks.
    const SOCKETS: bool;
    /// Copies of a payload on its way, unless it is small.
    const COPIES: u64 = 0;
    /// Minimum size of a chunk, whatever the options say.
    const MIN_CHUNK_BYTES: usize = 1;
    /// See [`Raw::QUIC`].
    const QUIC: bool = false;

    /// Seats for nodes `0..nodes`.
    fn seats(nodes: usize, clock: Clock, options: &Options) -> Vec<Self::Seat>;

    /// Makes the node, on the thread that uses it.
    fn sit(seat: Self::Seat) -> Self::Node;
}

/// A transport whose nodes each have a listener.
pub(crate) trait Socketed: Transport + Sized + 'static {
    /// A bare connection to one of its nodes.
    type Raw: Raw;
    /// See [`UnderTest`].
    const COPIES: u64;
    /// See [`UnderTest`].
    const MIN_CHUNK_BYTES: usize;
    /// Joins a run.
    fn join(mesh: Mesh) -> io::Result<Self>;
    /// Returns the number of receive chunks in use outside the pool.
    fn chunks_out(&mut self) -> usize;
}

/// Any [`Socketed`] transport as a subject.
pub(crate) struct OverSockets<T>(PhantomData<T>);

impl<T: Socketed> UnderTest for OverSockets<T> {
    type Node = T;
    type Seat = Mesh;
    const SOCKETS: bool = true;
    const COPIES: u64 = T::COPIES;
    const MIN_CHUNK_BYTES: usize = T::MIN_CHUNK_BYTES;
    const QUIC: bool = T::Raw::QUIC;

    fn seats(nodes: usize, clock: Clock, options: &Options) -> Vec<Mesh> {
        let listeners: Vec<TcpListener> = (0..nodes).map(|_| listener()).collect();
        let addresses: Vec<SocketAddr> = listeners.iter().map(address).collect();
        let seat = |(id, listener)| mesh(id as u32, Some(listener), &addresses[..id], clock, options);
        listeners.into_iter().enumerate().map(seat).collect()
    }

    fn sit(seat: Mesh) -> T {
        T::join(seat).expect("the machine lets it join")
    }
}

/// The mailboxes.
pub(crate) struct InMemory;

impl UnderTest for InMemory {
    type Node = crate::Mem;
    type Seat = crate::Mem;
    const SOCKETS: bool = false;

    fn seats(nodes: usize, clock: Clock, options: &Options) -> Vec<crate::Mem> {
        mem::mesh(nodes, clock, options)
    }

    fn sit(seat: crate::Mem) -> crate::Mem {
        seat
    }
}

/// The run that every test's nodes belong to.
pub(crate) const RUN: u64 = 0x5eed;
/// The kind of a test's own frames.
pub(crate) const KIND: u8 = 1;
/// Frames that are sent until the nodes have found each other.
const PROBE: u8 = 2;
/// A wait that outlasts every test: if nothing else ends it, the test hangs.
pub(crate) const HOUR_NS: u64 = 3_600_000_000_000;

/// Returns the default options, except that no silence ends a QUIC connection while a test runs.
pub(crate) fn patient() -> Options {
    let quic = QuicOptions { idle_timeout: Duration::from_nanos(HOUR_NS), ..QuicOptions::default() };
    Options { quic, ..Options::default() }
}

/// Like [`patient`], without QUIC's probes for larger datagrams. They empty the pacer, which then holds back even a
/// small frame for a part of the round-trip time, and a stall makes that time long.
pub(crate) fn without_mtu_probes() -> Options {
    Options { quic: QuicOptions { mtu: 1200, ..patient().quic }, ..patient() }
}

/// Binds a free local port.
pub(crate) fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").expect("a free port")
}

/// Returns a listener's address.
pub(crate) fn address(listener: &TcpListener) -> SocketAddr {
    listener.local_addr().expect("it is bound")
}

/// The seat of node `id`, which dials `lower`, nodes 0 and up.
pub(crate) fn mesh(
    id: u32,
    listener: Option<TcpListener>,
    lower: &[SocketAddr],
    clock: Clock,
    options: &Options,
) -> Mesh {
    let dial = lower.iter().enumerate().map(|(peer, &address)| (NodeId(peer as u32), address)).collect();
    let (id, role, options) = (NodeId(id), Role::Replica, options.clone());
    let credentials = Some(authority().admit(id).expect("there is randomness"));
    Mesh { run: RUN, id, role, listener, dial, credentials, clock, options }
}

/// Returns the authority that all nodes of tests trust.
pub(crate) fn authority() -> &'static Authority {
    static AUTHORITY: OnceLock<Authority> = OnceLock::new();
    AUTHORITY.get_or_init(|| Authority::new(RUN).expect("there is randomness"))
}

/// Runs a test on its own thread, and fails it if it hangs in a call. Skips it if there is `no_ring` for its subject.
pub(crate) fn bounded(no_ring: Option<String>, test: impl FnOnce() + Send + 'static) {
    if let Some(why) = no_ring {
        return skip("io_uring", why);
    }
    let (done, finished) = channel();
    let thread = thread::spawn(move || {
        test();
        let _ = done.send(());
    });
    // Later than `until`, which can name what did not happen.
    match finished.recv_timeout(2 * PATIENCE) {
        Err(RecvTimeoutError::Timeout) => panic!("the test hangs"),
        Ok(()) | Err(RecvTimeoutError::Disconnected) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
    }
}

/// Repeats `step` until it returns true. Unlike `wait_until` it never sleeps, because the steps drive the nodes.
pub(crate) fn until(what: &str, mut step: impl FnMut() -> bool) {
    let start = Instant::now();
    while !step() {
        assert!(start.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
    }
}

/// A frame of the test's own with `number` in it.
pub(crate) fn transmit(from: u32, to: u32, number: u64, body: Payload) -> Transmit {
    let head = Head { body_len: body.len() as u32, kind: KIND, from: NodeId(from), ..Head::default() };
    Transmit { to: Recipients::One(NodeId(to)), head: Head { words: [number; 6], ..head }, body }
}

/// Returns `len` bytes, each derived from its offset and the payload's number.
pub(crate) fn payload(number: u64, len: usize) -> Payload {
    (0..len).map(|at| pattern(number, at)).collect::<Bytes>().into()
}

/// Returns whether `body` is `payload(number, len)`.
pub(crate) fn is_payload(body: &Payload, number: u64, len: usize) -> bool {
    body.len() == len && body.pieces().iter().flatten().enumerate().all(|(at, &byte)| byte == pattern(number, at))
}

fn pattern(number: u64, at: usize) -> u8 {
    (at as u64 * 7 + (at as u64 >> 8) + number * 13) as u8
}

/// Nodes on one thread, polled in turn.
pub(crate) struct Cluster<N> {
    pub(crate) nodes: Vec<N>,
    /// The frames that each node has received.
    pub(crate) inboxes: Vec<Vec<Frame>>,
    pub(crate) clock: Clock,
    /// Counters when all had found each other.
    base: Vec<Counters>,
}

impl<N: Transport> Cluster<N> {
    /// Nodes `0..count`, connected.
    pub(crate) fn new<S: UnderTest<Node = N>>(count: usize, options: &Options) -> Self {
        let clock = Clock::start();
        let nodes = S::seats(count, clock, options).into_iter().map(S::sit).collect();
        Self::of(nodes, clock)
    }

    /// These nodes, as soon as they are connected.
    pub(crate) fn of(nodes: Vec<N>, clock: Clock) -> Self {
        Self::of_with(nodes, clock, || {})
    }

    /// The same, and calls `go_on` while it waits.
    pub(crate) fn of_with(nodes: Vec<N>, clock: Clock, go_on: impl FnMut()) -> Self {
        let inboxes = nodes.iter().map(|_| Vec::new()).collect();
        let mut cluster = Self { nodes, inboxes, clock, base: Vec::new() };
        cluster.meet_with(go_on);
        cluster
    }

    /// Waits until all nodes hear each other, and leaves that traffic out of the counts.
    pub(crate) fn meet(&mut self) {
        self.meet_with(|| {});
    }

    /// The same, and calls `go_on` while it waits.
    pub(crate) fn meet_with(&mut self, mut go_on: impl FnMut()) {
        let mut round = 0;
        // Frames keep their order, so none is under way after a round of probes that all arrive.
        until("the nodes find each other", || {
            round += 1;
            self.probe(round, &mut go_on)
        });
        self.base = self.nodes.iter().map(Transport::counters).collect();
    }

    /// Sends a probe from each node to every other. Returns true when all have arrived, and false when one may be lost.
    fn probe(&mut self, round: u64, mut go_on: impl FnMut()) -> bool {
        let losses = self.losses();
        let all = PeerSet::first(self.nodes.len());
        for (id, node) in (0..).zip(&mut self.nodes) {
            let head = Head { kind: PROBE, from: NodeId(id), words: [round; 6], ..Head::default() };
            let to = Recipients::Peers(all.without(head.from));
            node.send(&mut vec![Transmit { to, head, body: Payload::EMPTY }]).expect("takes all");
        }
        let mut missing = self.nodes.len() * (self.nodes.len() - 1);
        until("the probes arrive or are lost", || {
            self.pump();
            go_on();
            let frames = self.inboxes.iter_mut().flat_map(|inbox| inbox.drain(..));
            missing -= frames.filter(|frame| frame.head.kind == PROBE && frame.head.words[0] == round).count();
            missing == 0 || self.losses() > losses
        });
        self.losses() == losses
    }

    /// Returns the number of dropped frames and lost connections of all nodes.
    fn losses(&self) -> u64 {
        let counters = self.nodes.iter().map(Transport::counters);
        counters.map(|counters| counters.dropped_frames + counters.lost_connections).sum()
    }

    /// Waits until two QUIC nodes have sent their largest MTU probe, which follows the acknowledgement of one of half
    /// its size. Calls `go_on` meanwhile.
    pub(crate) fn probe_mtu(&mut self, mut go_on: impl FnMut()) {
        let mtu = u64::from(patient().quic.mtu);
        until("the largest datagram is tried", || {
            self.pump();
            go_on();
            self.nodes.iter().all(|node| node.counters().sent_bytes > mtu)
        });
        self.meet_with(go_on);
    }

    /// Sends from node `from`, and polls it until the frames have left, unless QUIC paces them.
    pub(crate) fn send(&mut self, from: usize, transmits: impl IntoIterator<Item = Transmit>) {
        let mut transmits: Vec<Transmit> = transmits.into_iter().collect();
        self.nodes[from].send(&mut transmits).expect("the machine lets it send");
        assert!(transmits.is_empty(), "a transport takes all");
        (0..MAX_LOOKS).for_each(|_| self.look(from));
    }

    /// Polls node `at` once.
    pub(crate) fn look(&mut self, at: usize) {
        let inbox = &mut self.inboxes[at];
        let first = inbox.len();
        self.nodes[at].recv(Nanos::ZERO, inbox).expect("the machine lets it receive");
        assert!(inbox[first..].iter().all(|frame| frame.head.kind != hello::KIND), "a hello is not for the inbox");
    }

    /// Polls every node once.
    pub(crate) fn pump(&mut self) {
        (0..self.nodes.len()).for_each(|at| self.look(at));
    }

    /// Polls every node until node `at` has received `count` frames.
    pub(crate) fn pump_until(&mut self, at: usize, count: usize) {
        until(&format!("node {at} receives {count} frames"), || {
            self.pump();
            self.inboxes[at].len() >= count
        });
        assert_eq!(self.inboxes[at].len(), count, "no more than was sent");
    }

    /// Returns the counts of node `at` since all were connected.
    pub(crate) fn counters(&self, at: usize) -> Counters {
        self.nodes[at].counters().since(self.base[at])
    }

    /// Returns the counts of all nodes together since then.
    pub(crate) fn all_counters(&self) -> Counters {
        (0..self.nodes.len()).map(|at| self.counters(at)).fold(Counters::default(), Counters::plus)
    }
}
