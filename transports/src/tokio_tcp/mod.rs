//! TCP on tokio: what most users would write, and the fallback wherever tokio runs.
//!
//! Each node has a current-thread runtime without tasks. `recv` is one future that polls every socket, because batching
//! depends on taking all ready input at once. Tokio only reports readiness; reads go straight into pool chunks, and
//! writes come from gather lists.

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll};

use quorumbench_protocols::{Frame, Nanos, NodeId, Transmit};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

use crate::broadcast::Broadcast;
use crate::dial::Dials;
use crate::halt_polling::HaltPolling;
use crate::hello::Hello;
use crate::peers::{ACCEPT_PAUSE_NS, End, MAX_SILENT, Origin, Peers, makes_room};
use crate::pool::STARVED_NS;
use crate::sleep::Sleep;
use crate::storage::{FileWrite, FileWritten, Writer};
use crate::tls::Tcp;
use crate::{Clock, ConnectionChange, ConnectionStats, Counters, Mesh, Options, Transport, Wait, control, socket};

mod alarm;
mod chunks;
mod connection;
mod line;
mod newcomer;

use alarm::Alarm;
use chunks::Chunks;
use connection::{Connection, More};
use newcomer::{Newcomer, Progress};

/// A node of a run over TCP.
///
/// ```no_run
/// use std::net::TcpListener;
/// use quorumbench_protocols::{Nanos, NodeId};
/// use quorumbench_transports::tokio_tcp::TokioTcp;
/// use quorumbench_transports::{Clock, Mesh, Options, Role, Transport};
///
/// let listener = Some(TcpListener::bind("127.0.0.1:0")?);
/// let (clock, options) = (Clock::start(), Options::default());
/// let (dial, credentials) = (Vec::new(), None);
/// let mesh = Mesh { run: 1, id: NodeId(0), role: Role::Replica, listener, dial, credentials, clock, options };
/// let mut node = TokioTcp::join(mesh)?;
/// let mut inbox = Vec::new();
/// node.recv(clock.now() + 1_000_000, &mut inbox)?; // accepts, dials, says hello, and delivers frames
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// Reads, writes, rounds of polling and settings of the timer count as system calls. A queued frame that is lost with
/// its connection counts as sent and as dropped. Losses within the kernel cannot be counted.
#[derive(Debug)]
pub struct TokioTcp {
    /// Declared before the runtime, so that its sockets are dropped first.
    node: Node,
    runtime: Runtime,
}

/// Everything but the runtime, which must be borrowed beside it.
#[derive(Debug)]
struct Node {
    clock: Clock,
    options: Options,
    peers: Peers,
    dials: Dials,
    listener: Option<TcpListener>,
    /// The time to accept again, after an accept failed for lack of resources.
    accept_from: Nanos,
    /// Connections whose other end has not said who it is; oldest first.
    newcomers: Vec<Newcomer>,
    /// Indexed by the connection number that `peers` uses.
    connections: Vec<Option<Connection>>,
    chunks: Chunks,
    broadcast: Broadcast,
    /// Set while a connection waits for a free chunk, which no event signals.
    starved: bool,
    alarm: Alarm,
    polling: HaltPolling,
    writer: Writer,
    counters: Counters,
}

/// Connections accepted in one look: few enough that each newcomer's hello is looked for before [`MAX_SILENT`] others
/// have come after it.
const ACCEPTS: usize = MAX_SILENT / 4;

impl TokioTcp {
    /// Joins the run. Connections come up as [`recv`](Transport::recv) is called.
    ///
    /// # Errors
    /// Those of [`Options::check`], or a system error.
    pub fn join(mesh: Mesh) -> io::Result<Self> {
        mesh.options.check()?;
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let node = {
            let _registers_here = runtime.enter();
            Node::new(mesh)?
        };
        Ok(Self { node, runtime })
    }

    /// Returns the number of receive chunks in use outside the pool: by delivered frames, or by the beginning of one
    /// that is not whole. For tests, and for finding out who pins memory.
    pub fn chunks_out(&mut self) -> usize {
        self.node.chunks.out()
    }
}

impl Transport for TokioTcp {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.node.polling.on_frames(transmits.len());
        self.node.send(transmits);
        Ok(())
    }

    fn open_control_connections(&mut self) {
        self.node.dials.add_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        control::readdress(transmits, |peer| self.node.peers.reach(peer).is_some());
        self.send(transmits)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let Self { node, runtime } = self;
        let before = inbox.len();
        let lost = node.counters.lost_connections;
        if node.options.wait == Wait::Yield && node.polling.is_yield_due(node.clock.now()) {
            node.counters.syscalls += node.options.wait.pause();
        }
        // Tokio's readiness may be out of date: more input may have arrived than the first poll finds.
        let mut polled = false;
        runtime.block_on(poll_fn(|cx| {
            node.writer.stop_listening();
            let more = node.look(cx, inbox)?;
            let now = node.clock.now();
            let has_news = inbox.len() > before || node.writer.any_over() || node.counters.lost_connections > lost;
            let done = has_news || now >= deadline || node.peers.ends_wait();
            if done && polled {
                node.polling.end(now);
                node.polling.on_frames(inbox.len() - before);
                return Poll::Ready(Ok(()));
            }
            polled = true;
            if done || more {
                cx.waker().wake_by_ref();
            } else if node.options.wait != Wait::Block {
                node.counters.syscalls += node.polling.pause(node.options.wait, now);
                cx.waker().wake_by_ref();
            } else if node.polling.goes_on(now) {
                node.counters.syscalls += 1;
                node.polling.yield_core(now);
                node.polling.count_syscall();
                cx.waker().wake_by_ref();
            } else {
                node.writer.listen(cx.waker());
                if node.writer.any_over() {
                    cx.waker().wake_by_ref();
                }
                let until = deadline.min(node.due(now));
                node.counters.syscalls += u64::from(node.alarm.set(cx, now, until)?);
            }
            node.counters.syscalls += 1;
            Poll::Pending
        }))
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.node.writer.write(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.node.writer.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        changes.append(&mut self.node.peers.changes);
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        let open = self.node.connections.iter().flatten();
        open.filter(|connection| !control::is_control(connection.peer())).filter_map(Connection::stats).collect()
    }

    fn counters(&self) -> Counters {
        self.node.writer.add_to(self.node.polling.split(self.node.counters))
    }

    fn datagram_bytes(&self) -> Option<u16> {
        None
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let before = inbox.len();
        self.recv(now, inbox)?;
        Ok(inbox.len() > before)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        sleep.end_by(Nanos::ZERO);
    }
}

impl Tcp for TokioTcp {
    fn join_for_tls(mesh: Mesh) -> io::Result<Self> {
        let mut transport = Self::join(mesh)?;
        transport.node.peers.wakes_on_connect = true;
        Ok(transport)
    }

    fn queued_bytes(&self, peer: NodeId) -> usize {
        let connection = self.node.peers.reach(peer).and_then(|at| self.node.connections[at].as_ref());
        connection.map_or(0, Connection::queued_bytes)
    }

    fn disconnect(&mut self, peer: NodeId) -> io::Result<()> {
        if let Some(at) = self.node.peers.reach(peer) {
            self.node.close(at, End::Lost);
        }
        Ok(())
    }
}

impl Node {
    fn new(mesh: Mesh) -> io::Result<Self> {
        let (peers, dials) = (Peers::new(&mesh), Dials::new(&mesh));
        let listener = mesh.listener.map(|listener| {
            listener.set_nonblocking(true)?;
            TcpListener::from_std(listener)
        });
        Ok(Self {
            clock: mesh.clock,
            chunks: Chunks::new(&mesh.options),
            options: mesh.options,
            peers,
            dials,
            broadcast: Broadcast::default(),
            listener: listener.transpose()?,
            accept_from: Nanos::ZERO,
            newcomers: Vec::new(),
            connections: Vec::new(),
            starved: false,
            alarm: Alarm::new()?,
            polling: HaltPolling::default(),
            writer: Writer::default(),
            counters: Counters::default(),
        })
    }

    fn send(&mut self, transmits: &mut Vec<Transmit>) {
        for run in transmits.chunk_by(|one, next| one.to == next.to) {
            let encoded = self.broadcast.encode(run, self.options.gather_threshold, &mut self.counters);
            for peer in run[0].to.iter() {
                let connection = self.peers.reach(peer).and_then(|at| self.connections[at].as_mut());
                match connection {
                    Some(connection) => connection.push(run, encoded.as_ref(), &self.options, &mut self.counters),
                    None => self.counters.dropped_frames += run.len() as u64,
                }
            }
        }
        transmits.clear();
        self.write(true);
        self.write(false);
    }

    /// Writes what was queued for clients, or for all others.
    fn write(&mut self, clients: bool) {
        for at in 0..self.connections.len() {
            let Some(connection) = &mut self.connections[at] else { continue };
            if connection.is_client() == clients
                && let Err(end) = connection.write(&mut self.counters)
            {
                self.close(at, end);
            }
        }
    }

    /// Polls every socket once. Returns whether more work is ready; if not, each socket has registered its waker.
    fn look(&mut self, cx: &mut Context<'_>, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let now = self.clock.now();
        self.dial(now)?;
        let mut more = self.accept(cx, now);
        self.greet(cx, now);
        self.starved = false;
        for at in 0..self.connections.len() {
            let Some(connection) = &mut self.connections[at] else { continue };
            match connection.look(cx, &mut self.chunks, inbox, &mut self.counters) {
                Ok(More::No) => {}
                Ok(More::AtOnce) => more = true,
                Ok(More::WithAChunk) => self.starved = true,
                Err(end) => self.close(at, end),
            }
        }
        Ok(more)
    }

    /// Returns the time of the next timer.
    fn due(&self, now: Nanos) -> Nanos {
        let newcomers = self.newcomers.iter().map(|newcomer| newcomer.countdown().due());
        let accept = (self.accept_from > now).then_some(self.accept_from);
        let chunk = self.starved.then(|| now + STARVED_NS);
        newcomers.chain(accept).chain(chunk).fold(self.dials.due(), Nanos::min)
    }

    fn dial(&mut self, now: Nanos) -> io::Result<()> {
        while let Some((peer, address)) = self.dials.next(now) {
            match Newcomer::dial(peer, address, &self.options.congestion, now)? {
                Some(newcomer) => self.newcomers.push(newcomer),
                None => self.dials.failed(peer, now),
            }
        }
        Ok(())
    }

    /// Accepts waiting connections, and returns whether there may be more.
    fn accept(&mut self, cx: &mut Context<'_>, now: Nanos) -> bool {
        let Some(listener) = self.listener.as_ref().filter(|_| self.accept_from <= now) else { return false };
        for _ in 0..ACCEPTS {
            let stream = match listener.poll_accept(cx) {
                Poll::Ready(Ok((stream, _))) => stream,
                Poll::Ready(Err(_)) => {
                    self.accept_from = now + ACCEPT_PAUSE_NS;
                    return false;
                }
                Poll::Pending => return false,
            };
            if socket::tune(&stream, &self.options.congestion).is_err() {
                continue;
            }
            let silent = self.newcomers.iter().enumerate().filter(|(_, other)| other.origin() == Origin::Accepted);
            if let Some(oldest) = makes_room(silent.map(|(at, other)| (other.countdown().start(), at))) {
                self.newcomers.remove(oldest);
                self.counters.strangers += 1;
            }
            self.newcomers.push(Newcomer::accepted(stream, now));
        }
        true
    }

    /// Admits the newcomers that have said hello, and closes those that have timed out.
    fn greet(&mut self, cx: &mut Context<'_>, now: Nanos) {
        let mut at = 0;
        while at < self.newcomers.len() {
            let progress = self.newcomers[at].look(cx, now, &self.peers, &mut self.counters);
            if matches!(progress, Progress::Silent) {
                at += 1;
                continue;
            }
            let newcomer = self.newcomers.remove(at);
            if let Progress::Known(hello) = progress {
                self.welcome(newcomer, hello);
                continue;
            }
            let origin = newcomer.origin();
            // A dialled node that does not answer is not counted as a stranger.
            self.counters.strangers += u64::from(matches!(progress, Progress::Stranger) || origin == Origin::Accepted);
            if let Origin::Dialled(peer) = origin {
                self.dials.failed(peer, now);
            }
        }
    }

    /// Registers a newcomer as a peer.
    fn welcome(&mut self, newcomer: Newcomer, hello: Hello) {
        if let Origin::Dialled(peer) = newcomer.origin() {
            self.dials.answered(peer);
        }
        let connection = Connection::new(hello, newcomer, self.options.max_body);
        let free = self.connections.iter().position(Option::is_none).unwrap_or_else(|| {
            self.connections.push(None);
            self.connections.len() - 1
        });
        self.connections[free] = Some(connection);
        if let Some(older) = self.peers.connect(hello.id, free) {
            self.close(older, End::Lost);
        }
    }

    fn close(&mut self, at: usize, end: End) {
        let Some(connection) = self.connections[at].take() else { return };
        self.counters.malformed += u64::from(end == End::Malformed);
        self.counters.lost_connections += u64::from(!control::is_control(connection.peer()));
        self.peers.disconnect(connection.peer(), at);
        if let Origin::Dialled(peer) = connection.origin() {
            self.dials.failed(peer, self.clock.now());
        }
        self.counters.dropped_frames += connection.close(&mut self.chunks) as u64;
    }
}
