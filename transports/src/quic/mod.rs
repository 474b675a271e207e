//! QUIC (RFC 9000) on the node's own thread: quinn's state machine, without its runtime.
//!
//! One loop serves one UDP socket. It feeds datagrams to the state machines, reads frames from their streams, and sends
//! their packets in batches, at the latest before the node waits. A polling node holds frames back to batch them
//! ([`MAX_LOOKS`](crate::MAX_LOOKS)), because datagrams and system calls cost most. An acknowledgement leaves with the
//! next frames if there are some. Each end opens one stream, or one for each group ([`Streams`]), and the first stream
//! begins with its hello, as over TCP. Frames may also go as datagrams ([`QuicOptions::datagrams`]).
//!
//! Costs beyond those of TCP:
//!
//! - Each byte of a payload is copied once more on its way out, by quinn into its packet: it is
//!   encrypted there. [`Counters::copied_bytes`] has it, though not what a lost packet costs again.
//!   What comes in is decrypted where the kernel put it, and frames are slices of that.
//! - Small payloads are first copied next to their heads; a long run of them to several peers only once.
//! - Each byte is encrypted and decrypted, with [`Cipher`].
//! - A frame that does not end with its datagram is received in pieces; a datagram has some 40 bytes of
//!   its own. Both matter at the 1452 bytes of an Ethernet, and hardly at what a loopback carries ([`QuicOptions::mtu`]).
//!
//! TLS 1.3 is always on. Both ends prove the identity in their hello with a certificate of the run's [`Authority`], and
//! ALPN names the wire version. Other connections are refused and counted. Datagrams of unknown connections are
//! dropped, or answered with a stateless reset if this node issued their id before a restart. 0-RTT and resumption are
//! off: early data can be replayed, and saving one round trip does not matter for connections that last a whole run.
//!
//! An empty pool stops no acknowledgements: datagrams are copied to be looked at, and streams are not
//! read, so that flow control holds the senders back.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

use quinn_proto::{ConnectionHandle, DatagramEvent, Endpoint, Incoming};
use quorumbench_protocols::{Frame, Nanos, NodeId, Transmit};

use crate::countdown::Countdown;
use crate::dial::Dials;
use crate::halt_polling::HaltPolling;
use crate::hello::Hello;
use crate::peers::{End, Origin, Peers, makes_room};
use crate::pool::{Pool, STARVED_NS};
use crate::sleep::{Bell, Interest, Sleep};
use crate::storage::{FileWrite, FileWritten, Writer};
use crate::tls::config::Configs;
use crate::{Clock, ConnectionChange, ConnectionStats, Counters, Mesh, Options, Transport, Wait};

mod connection;
mod credentials;
mod observed;
mod options;
mod outgoing;
mod port;
mod receive;
mod resets;
mod streams;
mod tls;
mod turns;

pub use credentials::{Authority, Credentials, name};
pub use options::{Cipher, Congestion, QuicOptions, Streams};

use connection::{PeerConnection, Progress};
use outgoing::{Run, Stage};
use port::Port;
use receive::Batch;
use tls::Tls;
use turns::turns;

/// A node of a run over QUIC.
///
/// ```no_run
/// use std::net::TcpListener;
/// use quorumbench_protocols::NodeId;
/// use quorumbench_transports::quic::{Authority, Quic};
/// use quorumbench_transports::{Clock, Mesh, Options, Role, Transport};
///
/// let listener = Some(TcpListener::bind("127.0.0.1:0")?); // the UDP port of the same number is taken
/// let credentials = Some(Authority::new(1)?.admit(NodeId(0))?);
/// let (clock, options, dial) = (Clock::start(), Options::default(), Vec::new());
/// let mesh = Mesh { run: 1, id: NodeId(0), role: Role::Replica, listener, dial, credentials, clock, options };
/// let mut node = Quic::join(mesh)?;
/// let mut inbox = Vec::new();
/// node.recv(clock.now() + 1_000_000, &mut inbox)?; // accepts, dials, says hello, and delivers frames
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// A queued frame that is lost with its connection counts as sent and as dropped. Losses within quinn cannot be
/// counted.
pub struct Quic {
    clock: Clock,
    options: Options,
    peers: Peers,
    dials: Dials,
    tls: Tls,
    port: Port,
    endpoint: Endpoint,
    /// Indexed by quinn's connection number, which `peers` uses too.
    connections: Vec<Option<PeerConnection>>,
    /// All indices of `connections`, sorted by peer. Over TCP too, a frame to several peers leaves in that order, and
    /// not in the one in which they happened to connect.
    order: Vec<usize>,
    /// The first connection that was skipped in the last round because the kernel was full.
    left_out: Option<usize>,
    /// The size of datagrams on the last connection to each peer that was closed.
    closed_sizes: BTreeMap<NodeId, u16>,
    scratch: Scratch,
    /// Set while streams wait for a free chunk, which no event signals.
    starved: bool,
    polling: HaltPolling,
    /// Set if the last poll found only the input that woke the node, and at most one peer was sent to since, so another
    /// before the next wait would find nothing.
    calm: bool,
    /// The number of looks in a row that found a single batch of datagrams, without those that found none.
    single_looks: u64,
    bell: Arc<Bell>,
    waker: Waker,
    writer: Writer,
    counters: Counters,
}

/// Buffers that are used again and again.
struct Scratch {
    /// Packets on their way to the kernel.
    packets: Vec<u8>,
    /// Buffers in which frames are staged on their way to quinn.
    rooms: Pool,
    /// The buffer for frames to several peers.
    shared: Stage,
}

/// Batches of datagrams taken in one look: peers that never stop must not keep the caller from its frames.
const MAX_BATCHES: usize = 64;
/// Looks with a single batch after which the next ones expect no second, and the number of looks in which one checks.
const MIN_SINGLE_LOOKS: u64 = 8;

impl Quic {
    /// Joins the run. Connections come up as [`recv`](Transport::recv) is called.
    ///
    /// # Errors
    /// Missing or invalid credentials, the errors of [`Options::check_chunks`], or a system error.
    pub fn join(mut mesh: Mesh) -> io::Result<Self> {
        mesh.options.check_chunks()?;
        let credentials = mesh.credentials.take().ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidInput, "over QUIC a node must have credentials of its run")
        })?;
        if credentials.secret.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "credentials without a secret"));
        }
        let (peers, dials) = (Peers::new(&mesh), Dials::new(&mesh));
        let configs = Configs::new(&credentials, mesh.options.quic.cipher)?;
        let tls = Tls::new(configs, options::transport(&mesh.options))?;
        let server = mesh.listener.is_some().then(|| tls.server.clone());
        let port = Port::open(&mut mesh)?;
        let config = resets::endpoint(&credentials.secret, server.is_some());
        let bell = Bell::new()?;
        Ok(Self {
            clock: mesh.clock,
            options: mesh.options,
            peers,
            dials,
            tls,
            endpoint: Endpoint::new(Arc::new(config), server, port.keeps_datagrams_whole(), None),
            port,
            connections: Vec::new(),
            order: Vec::new(),
            left_out: None,
            closed_sizes: BTreeMap::new(),
            scratch: Scratch { packets: Vec::new(), rooms: outgoing::rooms(), shared: Stage::default() },
            starved: false,
            polling: HaltPolling::default(),
            calm: false,
            single_looks: 0,
            waker: bell.clone().into(),
            bell,
            writer: Writer::default(),
            counters: Counters::default(),
        })
    }

    /// Returns the number of receive chunks in use outside the pool: by delivered frames, or by the beginning of one
    /// that is not whole. For tests, and for finding out who pins memory.
    pub fn chunks_out(&mut self) -> usize {
        self.port.chunks_out()
    }

    /// Returns the number of batches to take in a look that another follows soon. Where they arrive one at a time, asking
    /// for a second is a system call in vain.
    fn expected_batches(&self) -> usize {
        let checks = self.single_looks < MIN_SINGLE_LOOKS || self.single_looks.is_multiple_of(MIN_SINGLE_LOOKS);
        if checks { MAX_BATCHES } else { 1 }
    }

    /// Handles up to `max_batches` of received datagrams, and expired timers.
    fn look(&mut self, max_batches: usize, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let (now, mut batches) = (Instant::now(), 0);
        while batches < max_batches
            && let Some(batch) = self.port.receive(&mut self.counters)?
        {
            batches += 1;
            let Batch { from, to, ecn, .. } = batch;
            for datagram in batch {
                self.scratch.packets.clear();
                match self.endpoint.handle(now, from, to, ecn, datagram, &mut self.scratch.packets) {
                    Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                        if let Some(Some(connection)) = self.connections.get_mut(handle.0) {
                            connection.handle(event);
                        }
                    }
                    Some(DatagramEvent::NewConnection(incoming)) => self.accept(incoming, now),
                    Some(DatagramEvent::Response(transmit)) => self.respond(transmit),
                    None => {}
                }
            }
        }
        self.calm = batches < 2;
        self.single_looks = if self.calm { self.single_looks + batches as u64 } else { 0 };
        self.dial(now);
        self.starved = self.port.is_starved();
        for at in 0..self.connections.len() {
            self.go_on(at, now, inbox);
        }
        Ok(())
    }

    fn dial(&mut self, now: Instant) {
        while let Some((peer, address)) = self.dials.next(self.clock.now()) {
            match self.endpoint.connect(now, self.tls.client.clone(), address, &name(peer)) {
                Ok((handle, connection)) => self.enter(handle, connection, Origin::Dialled(peer)),
                Err(_) => self.dials.failed(peer, self.clock.now()),
            }
        }
    }

    /// Accepts a connection, and closes the longest silent one if there are too many.
    fn accept(&mut self, incoming: Incoming, now: Instant) {
        self.scratch.packets.clear();
        match self.endpoint.accept(incoming, now, &mut self.scratch.packets, None) {
            Ok((handle, connection)) => {
                let silent = self.connections.iter().enumerate().filter_map(|(at, connection)| {
                    let connection =
                        connection.as_ref().filter(|connection| connection.origin() == Origin::Accepted)?;
                    Some((connection.countdown()?.start(), at))
                });
                if let Some(oldest) = makes_room(silent) {
                    self.close(oldest, End::Lost);
                }
                self.enter(handle, connection, Origin::Accepted);
            }
            Err(refused) => {
                self.counters.strangers += 1;
                if let Some(transmit) = refused.response {
                    self.respond(transmit);
                }
            }
        }
    }

    fn enter(&mut self, handle: ConnectionHandle, connection: quinn_proto::Connection, origin: Origin) {
        if self.connections.len() <= handle.0 {
            self.order.extend(self.connections.len()..=handle.0);
            self.connections.resize_with(handle.0 + 1, || None);
        }
        let now = self.clock.now();
        self.connections[handle.0] = Some(PeerConnection::new(handle, connection, origin, now, self.options.max_body));
    }

    /// Sends a packet of the endpoint itself, unless the kernel is full: nothing depends on it.
    fn respond(&mut self, transmit: quinn_proto::Transmit) {
        if self.port.flush(&mut self.counters) {
            self.port.send(transmit, &mut self.scratch.packets, &mut self.counters);
        }
    }

    fn go_on(&mut self, at: usize, now: Instant, inbox: &mut Vec<Frame>) {
        let Self { endpoint, peers, counters, starved, .. } = self;
        let Some(connection) = &mut self.connections[at] else { return };
        connection.pass_time(now);
        let late = connection.is_late(self.clock);
        if !connection.is_stirred() && !late {
            return;
        }
        match connection.go_on(endpoint, peers, !*starved, inbox, counters) {
            Progress::Going if late => self.close(at, End::Lost),
            Progress::Going => {}
            Progress::Known(hello) => {
                connection.welcome(hello, peers.hello());
                self.welcome(at, hello, now, inbox);
            }
            Progress::Stranger => {
                self.counters.strangers += u64::from(connection.origin() != Origin::Accepted);
                self.close(at, End::Lost);
            }
            Progress::Over(end) => self.close(at, end),
        }
    }

    /// Registers the connection as that of an identified peer.
    fn welcome(&mut self, at: usize, hello: Hello, now: Instant, inbox: &mut Vec<Frame>) {
        self.dials.answered(hello.id);
        if let Some(older) = self.peers.connect(hello.id, at) {
            self.close(older, End::Lost);
        }
        self.order.sort_by_key(|&at| self.connections[at].as_ref().and_then(PeerConnection::peer));
        self.go_on(at, now, inbox);
    }

    fn close(&mut self, at: usize, end: End) {
        let Some(connection) = self.connections[at].take() else { return };
        match connection.peer() {
            Some(peer) => {
                self.counters.malformed += u64::from(end == End::Malformed);
                self.counters.lost_connections += 1;
                self.closed_sizes.insert(peer, connection.datagram_bytes());
                self.peers.disconnect(peer, at);
            }
            None => self.counters.strangers += u64::from(connection.origin() == Origin::Accepted),
        }
        if let Origin::Dialled(peer) = connection.origin() {
            self.dials.failed(peer, self.clock.now());
        }
        let lost = connection.close(&mut self.endpoint, &mut self.port, &mut self.scratch, &mut self.counters);
        self.counters.dropped_frames += lost as u64;
    }

    /// Queues a run from [`outgoing::split_run`] for each of its recipients.
    fn push(&mut self, run: Run<'_>) {
        let Self { options, scratch, counters, .. } = self;
        let shared =
            if options.quic.datagrams { None } else { scratch.shared.share(run, &mut scratch.rooms, counters) };
        for peer in run.transmits[0].to.iter() {
            let Some(connection) = self.peers.reach(peer).and_then(|at| self.connections[at].as_mut()) else {
                counters.dropped_frames += run.transmits.len() as u64;
                continue;
            };
            if !shared.as_ref().is_some_and(|shared| connection.push_shared(shared, options, counters)) {
                for Transmit { head, body, .. } in run.transmits {
                    connection.push(head, body, options, &mut scratch.rooms, counters);
                }
            }
        }
    }

    /// Sends pending packets. A `busy` node, which only polls, holds back those that can wait for more frames.
    fn send_packets(&mut self, busy: bool) {
        if !self.connections.iter().flatten().any(PeerConnection::is_stirred) {
            return;
        }
        let now = Instant::now();
        let mut recipients = 0;
        for (at, whom) in turns(self.left_out.take(), &self.order) {
            let Some(connection) = self.connections[at].as_mut().filter(|connection| whom.is(connection.is_client()))
            else {
                continue;
            };
            let sent_bytes = self.counters.sent_bytes;
            if !(busy && connection.waits())
                && connection.flush(now, &mut self.port, &mut self.scratch.packets, &mut self.counters)
            {
                self.left_out.get_or_insert(at);
            }
            recipients += usize::from(self.counters.sent_bytes > sent_bytes);
        }
        // The first may have answered while the others were served, and a wait would hand the core to another node.
        self.calm &= recipients < 2;
    }

    /// Returns the time at which something is due even if no datagram comes.
    fn alarm(&self) -> Nanos {
        let now = self.clock.now();
        let connections = || self.connections.iter().flatten();
        let starved = self.starved.then(|| now + STARVED_NS);
        let quinn = connections()
            .filter_map(PeerConnection::due)
            .min()
            .map(|due| now.later(due.saturating_duration_since(Instant::now()).as_nanos().min(u64::MAX.into()) as u64));
        let hellos = connections().filter_map(PeerConnection::countdown).map(Countdown::due);
        hellos.chain(starved).chain(quinn).fold(self.dials.due(), Nanos::min)
    }

    fn wait(&mut self, deadline: Nanos) -> io::Result<()> {
        let now = self.clock.now();
        if self.options.wait != Wait::Block {
            self.counters.syscalls += self.polling.pause(self.options.wait, now);
            return Ok(());
        }
        if self.polling.goes_on(now) {
            self.counters.syscalls += 1;
            self.polling.yield_core(now);
            // The look that follows is part of the polling.
            self.polling.count_syscall();
            return Ok(());
        }
        let mut sleep = Sleep::new(&self.bell, deadline.min(self.alarm()));
        sleep.watch(self.port.as_fd(), Interest { input: true, room: self.port.is_full() });
        self.writer.listen(&self.waker);
        let slept = if self.writer.any_over() { Ok(()) } else { sleep.take(self.clock, &mut self.counters) };
        self.writer.stop_listening();
        slept
    }
}

impl Transport for Quic {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.polling.on_frames(transmits.len());
        let mut rest = &transmits[..];
        while let Some(run) = outgoing::split_run(&mut rest) {
            self.push(run);
        }
        transmits.clear();
        Ok(())
    }

    /// A stream of a higher priority stands for the control connection.
    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        let Self { peers, connections, options, scratch, counters, .. } = self;
        for transmit in transmits.drain(..) {
            for peer in transmit.to.iter() {
                match peers.reach(peer).and_then(|at| connections[at].as_mut()) {
                    Some(connection) => connection.push_control(&transmit, options, &mut scratch.rooms, counters),
                    None => counters.dropped_frames += 1,
                }
            }
        }
        Ok(())
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let before = inbox.len();
        let lost = self.counters.lost_connections;
        // This also acknowledges the last frames, if no answer to them has gone out since.
        let is_late = self.clock.now() >= deadline;
        self.send_packets(is_late);
        if self.options.wait == Wait::Yield && self.polling.is_yield_due(self.clock.now()) {
            self.counters.syscalls += self.options.wait.pause();
        }
        // An empty poll costs a system call. If input has arrived after all, the wait ends at once.
        if !is_late && std::mem::take(&mut self.calm) {
            self.wait(deadline)?;
        }
        loop {
            // A node whose deadline has come must see all input before its timers fire.
            self.look(if self.clock.now() >= deadline { MAX_BATCHES } else { self.expected_batches() }, inbox)?;
            let has_news = inbox.len() > before || self.writer.any_over() || self.counters.lost_connections > lost;
            let now = self.clock.now();
            if has_news || now >= deadline {
                self.polling.end(now);
                self.polling.on_frames(inbox.len() - before);
                return Ok(());
            }
            self.send_packets(false);
            self.wait(deadline)?;
        }
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.writer.write(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.writer.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        changes.append(&mut self.peers.changes);
    }

    fn datagram_bytes(&self) -> Option<u16> {
        let mut sizes = self.closed_sizes.clone();
        sizes.extend(self.connections.iter().flatten().filter_map(|open| Some((open.peer()?, open.datagram_bytes()))));
        sizes.into_values().min()
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        self.connections.iter().flatten().filter_map(PeerConnection::stats).collect()
    }

    fn counters(&self) -> Counters {
        self.writer.add_to(self.polling.split(self.counters))
    }

    fn poll(&mut self, _now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let Counters { sent_bytes, received_bytes, .. } = self.counters;
        self.send_packets(false);
        self.look(self.expected_batches(), inbox)?;
        let has_received = self.counters.received_bytes > received_bytes;
        if !has_received && self.options.wait == Wait::Block {
            self.counters.syscalls -= 1;
            self.counters.polling_syscalls += 1;
        }
        Ok(has_received || self.counters.sent_bytes > sent_bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.send_packets(false);
        Ok(())
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        self.send_packets(false);
        sleep.end_by(self.alarm());
        sleep.watch(self.port.as_fd(), Interest { input: true, room: self.port.is_full() });
    }

    fn open_control_connections(&mut self) {}
}

impl Drop for Quic {
    /// Makes one attempt to send the remaining frames and close the connections.
    fn drop(&mut self) {
        self.send_packets(false);
        for connection in self.connections.drain(..).flatten() {
            connection.close(&mut self.endpoint, &mut self.port, &mut self.scratch, &mut self.counters);
        }
    }
}

impl fmt::Debug for Quic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Quic").field("port", &self.port).field("counters", &self.counters).finish_non_exhaustive()
    }
}
