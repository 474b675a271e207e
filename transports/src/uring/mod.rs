//! TCP on `io_uring`: one system call a turn, whatever is sent and received in it.
//!
//! Each connection receives into its own chunks, in order, so frames are sliced where the kernel put them. Outgoing
//! frames are gathered per peer, with one write under way per socket. [`Transport::recv`] submits the writes and waits
//! in the same call. Socket writes never wait for room, so they complete on submission, and the call waits for one
//! completion more than there are small writes. The completions of file writes end the wait, as do those of writes that
//! may not fit into their socket.
//!
//! `ring` is the boundary to the kernel, and the only module here with `unsafe`. `connection` handles one socket, `peers`
//! opens and closes connections, and `files` writes to files.

use std::fmt;
use std::io;
use std::net::TcpListener;
use std::os::fd::AsFd;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_protocols::{Frame, Nanos, NodeId, Transmit};
use rustix::io::Errno;

use crate::broadcast::Broadcast;
use crate::dial::Dials;
use crate::halt_polling::HaltPolling;
use crate::peers::{End, Peers};
use crate::pool::Pool;
use crate::sleep::{Interest, Sleep, timeout};
use crate::storage::{FileWrite, FileWritten};
use crate::tls::Tcp;
use crate::{Clock, ConnectionChange, ConnectionStats, Counters, Mesh, Options, Transport, Wait, control};

mod capabilities;
mod connection;
mod files;
mod headroom;
mod operation;
mod peers;
mod ring;

pub use capabilities::{Capabilities, Unavailable};
use connection::{Connection, Phase};
use files::Files;
use operation::{Op, Patience, Tag};
use ring::{Buffers, Ring};

/// A node of a mesh over TCP.
///
/// It belongs to the thread that made it: a ring serves one thread only, and is the faster for it.
pub struct Uring {
    clock: Clock,
    options: Options,
    capabilities: Capabilities,
    listener: Option<TcpListener>,
    peers: Peers,
    dials: Dials,
    /// By slot, the number that `peers` knows them by.
    connections: Vec<Option<Box<Connection>>>,
    free: Vec<u16>,
    /// Slots with something to write, each once.
    dirty: Vec<u16>,
    /// Slots that found the pool empty.
    starved: Vec<u16>,
    generation: u32,
    accepting: bool,
    /// When a timer is due, at the earliest.
    alarm: Nanos,
    pool: Pool,
    broadcast: Broadcast,
    files: Files,
    counters: Counters,
    polling: HaltPolling,
    /// Dropped after everything it lends memory from.
    ring: Ring,
}

/// Checks that this machine gives out a ring, and returns its abilities.
///
/// # Errors
/// With an [`Unavailable`] inside that says why not.
pub fn probe() -> io::Result<Capabilities> {
    open().map(|(_, capabilities)| capabilities)
}

/// Finds out whether this user may have the rings of so many replicas and clients at once. Ordinary users may lock only so
/// much memory (`ulimit -l`), which since Linux 6.14 rings count towards.
///
/// # Errors
/// As [`probe`].
pub fn probe_mesh(replicas: usize, clients: usize) -> io::Result<()> {
    // Two replicas have a control connection too.
    let connections = (0..replicas).map(|_| 2 * (replicas - 1) + clients).chain((0..clients).map(|_| replicas));
    probe_rings(&connections.collect::<Vec<_>>())
}

/// Finds out, as [`probe_mesh`] does, whether this user may have rings with so many `connections` each: those of the nodes of
/// one host.
///
/// # Errors
/// As [`probe`].
pub fn probe_rings(connections: &[usize]) -> io::Result<()> {
    let mut rings = Vec::new();
    for &connections in connections {
        let (mut ring, Capabilities { incremental, .. }) = open()?;
        for slot in 0..connections as u16 {
            patiently(|| Buffers::register(&mut ring, Tag { slot, generation: 0 }, incremental))?;
        }
        rings.push(ring);
    }
    Ok(())
}

fn open() -> io::Result<(Ring, Capabilities)> {
    patiently(|| Ring::new().and_then(|mut ring| ring.capabilities().map(|capabilities| (ring, capabilities))))
}

/// Retries a call that failed for lack of memory. The kernel does not wait for pages, which may run out briefly while
/// files are written at full speed, and it frees the locked memory of a dead process only after a delay.
fn patiently<T>(mut ask: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut asked = ask();
    for _ in 0..TRIES {
        match &asked {
            Err(error) if error.raw_os_error() == Some(Errno::NOMEM.raw_os_error()) => {
                thread::sleep(BETWEEN_TRIES);
                asked = ask();
            }
            _ => break,
        }
    }
    asked.map_err(|error| Unavailable::explain(&error))
}

/// Most times that the kernel is asked again.
const TRIES: usize = 20;
const BETWEEN_TRIES: Duration = Duration::from_millis(25);

impl Uring {
    /// Joins a run, on the thread that will use it.
    ///
    /// # Errors
    /// An [`Unavailable`] inside if there is no ring, the errors of [`Options::check`], or a system error.
    pub fn join(mesh: Mesh) -> io::Result<Self> {
        Self::join_with(mesh, Capabilities { incremental: true, zero_copy: true })
    }

    /// Joins a run and uses no more of the kernel than `most` says: the way to measure or test what
    /// an older one would do.
    ///
    /// # Errors
    /// As [`join`](Self::join).
    pub fn join_with(mesh: Mesh, most: Capabilities) -> io::Result<Self> {
        mesh.options.check()?;
        let (ring, capabilities) = open()?;
        let (peers, dials) = (Peers::new(&mesh), Dials::new(&mesh));
        let Mesh { listener, clock, options, .. } = mesh;
        if let Some(listener) = &listener {
            // A ring fails at once on a non-blocking socket, instead of waiting.
            listener.set_nonblocking(false)?;
        }
        Ok(Self {
            clock,
            capabilities: Capabilities {
                incremental: capabilities.incremental && most.incremental,
                zero_copy: capabilities.zero_copy && most.zero_copy,
            },
            listener,
            peers,
            dials,
            connections: Vec::new(),
            free: Vec::new(),
            dirty: Vec::new(),
            starved: Vec::new(),
            generation: 0,
            accepting: false,
            alarm: Nanos::ZERO,
            pool: Pool::new(options.chunk_bytes, options.chunks),
            broadcast: Broadcast::default(),
            files: Files::default(),
            counters: Counters::default(),
            polling: HaltPolling::default(),
            options,
            ring,
        })
    }

    /// Returns the number of receive chunks in use outside the pool: by delivered frames, or by the beginning of one
    /// that is not whole. Chunks that are being received into do not count.
    pub fn chunks_out(&mut self) -> usize {
        let receiving: usize = self.connections.iter().flatten().map(|connection| connection.chunks()).sum();
        self.pool.made() - self.pool.home() - receiving
    }

    /// Takes everything that has completed.
    fn take_completions(&mut self, inbox: &mut Vec<Frame>) -> io::Result<()> {
        while let Some(completion) = self.ring.next() {
            match completion.op {
                Op::Accept => {
                    self.accepted(completion)?;
                    continue;
                }
                Op::WriteFile | Op::SyncFile => {
                    self.files.complete(&completion, &mut self.ring, &mut self.counters)?;
                    continue;
                }
                Op::Connect | Op::Greet | Op::Receive | Op::Write | Op::Cancel => {}
            }
            let Tag { slot, generation } = completion.tag;
            let connection = self.connections.get_mut(usize::from(slot)).and_then(Option::as_mut);
            let Some(connection) = connection.filter(|connection| connection.tag.generation == generation) else {
                continue;
            };
            match completion.op {
                Op::Connect => self.connected(slot)?,
                Op::Greet => self.greeted(&completion)?,
                Op::Receive => {
                    let again = connection.received(&completion, &mut self.pool, inbox, &mut self.counters);
                    self.go_on(slot, again, Self::receive)?;
                }
                Op::Write => {
                    let more = connection.wrote(&completion, &mut self.counters);
                    self.go_on(slot, more, |transport, slot| {
                        transport.mark_dirty(slot);
                        Ok(())
                    })?;
                }
                Op::Accept | Op::Cancel | Op::WriteFile | Op::SyncFile => {}
            }
        }
        self.files.sync(&mut self.ring)
    }

    /// Continues a connection, or ends it.
    fn go_on(
        &mut self,
        slot: u16,
        outcome: Result<bool, End>,
        next: impl FnOnce(&mut Self, u16) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.connection(slot).phase == Phase::Closing {
            self.release(slot);
            return Ok(());
        }
        match outcome {
            Ok(true) => next(self, slot),
            Ok(false) => Ok(()),
            Err(end) => {
                self.counters.malformed += u64::from(end == End::Malformed);
                self.give_up(slot)
            }
        }
    }

    fn mark_dirty(&mut self, slot: u16) {
        let connection = self.connection(slot);
        if !std::mem::replace(&mut connection.is_dirty, true) {
            self.dirty.push(slot);
        }
    }

    /// Starts the writes of all that was queued: for clients, and then for all others.
    fn write(&mut self) -> io::Result<()> {
        let wanted = self.options.zero_copy_threshold.filter(|_| self.capabilities.zero_copy);
        for clients in [true, false] {
            for &slot in &self.dirty {
                let connection = self.connections[usize::from(slot)].as_mut();
                if let Some(connection) = connection.filter(|connection| connection.is_client == clients) {
                    connection.is_dirty = false;
                    connection.write(&mut self.ring, wanted.unwrap_or(usize::MAX))?;
                }
            }
        }
        self.dirty.clear();
        Ok(())
    }

    /// Submits, and waits for a completion until `deadline`.
    fn enter(&mut self, now: Nanos, deadline: Nanos) -> io::Result<()> {
        let until = deadline.min(self.alarm);
        match (self.options.wait, until) {
            (Wait::Spin | Wait::Yield, _) => self.look(now, until),
            (Wait::Block, until) if now < until && self.poll_briefly(now, until)? => Ok(()),
            (Wait::Block, Nanos::NEVER) => self.ring.enter(Patience::Forever),
            (Wait::Block, until) if now < until => self.ring.enter(Patience::For(timeout(now, until))),
            // A poll need not enter the kernel if no work is pending there.
            (Wait::Block, _) if self.ring.has_work() => self.ring.enter(Patience::None),
            (Wait::Block, _) => Ok(()),
        }
    }

    /// Submits, and polls until `until` or the limit of halt polling. Returns false if the node should sleep.
    fn poll_briefly(&mut self, mut now: Nanos, until: Nanos) -> io::Result<bool> {
        while self.polling.goes_on(now) {
            if self.ring.has_work() {
                self.ring.enter(Patience::None)?;
                self.polling.count_syscall();
            }
            if self.ring.has_completions() || now >= until {
                return Ok(true);
            }
            self.ring.syscalls += 1;
            self.polling.yield_core(now);
            now = self.clock.now();
        }
        Ok(false)
    }

    /// Polls at least once, until `until`, and enters the kernel only if work is pending there.
    fn look(&mut self, mut now: Nanos, until: Nanos) -> io::Result<()> {
        loop {
            if self.ring.has_work() {
                self.ring.enter(Patience::None)?;
                now = self.clock.now();
            }
            if self.ring.has_completions() {
                return Ok(());
            }
            self.ring.syscalls += self.polling.pause(self.options.wait, now);
            now = self.clock.now();
            if now >= until {
                return Ok(());
            }
        }
    }

    /// Returns whether there is anything to submit or to take.
    fn has_work(&self) -> bool {
        !self.dirty.is_empty() || self.ring.has_work() || self.ring.has_completions()
    }

    fn connection(&mut self, slot: u16) -> &mut Connection {
        self.connections[usize::from(slot)].as_mut().expect("a slot in use")
    }
}

impl Uring {
    /// Takes frames for one peer.
    fn push(&mut self, peer: NodeId, run: &[Transmit], encoded: Option<&Bytes>) {
        let Some(slot) = self.peers.reach(peer) else {
            self.counters.dropped_frames += run.len() as u64;
            return;
        };
        let connection = self.connections[slot].as_mut().expect("a slot in use");
        connection.push(run, encoded, &self.options, &mut self.counters);
        if !std::mem::replace(&mut connection.is_dirty, true) {
            self.dirty.push(connection.tag.slot);
        }
    }
}

impl Transport for Uring {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        self.polling.on_frames(transmits.len());
        for run in transmits.chunk_by(|one, next| one.to == next.to) {
            let encoded = self.broadcast.encode(run, self.options.gather_threshold, &mut self.counters);
            run[0].to.iter().for_each(|peer| self.push(peer, run, encoded.as_ref()));
        }
        transmits.clear();
        Ok(())
    }

    fn open_control_connections(&mut self) {
        self.dials.add_control_connections();
        self.alarm = Nanos::ZERO;
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        control::readdress(transmits, |peer| self.peers.reach(peer).is_some());
        self.send(transmits)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let before = inbox.len();
        let lost = self.counters.lost_connections;
        let mut now = self.clock.now();
        if self.options.wait == Wait::Yield && self.polling.is_yield_due(now) {
            self.flush()?;
            self.ring.syscalls += self.options.wait.pause();
            now = self.clock.now();
        }
        loop {
            if self.alarm <= now {
                self.timers(now)?;
            }
            self.write()?;
            self.files.start(&mut self.ring)?;
            self.enter(now, if self.files.any_over() { Nanos::ZERO } else { deadline })?;
            self.take_completions(inbox)?;
            let done = inbox.len() > before || self.files.any_over() || self.counters.lost_connections > lost;
            now = self.clock.now();
            if done || now >= deadline || self.peers.ends_wait() {
                self.polling.end(now);
                self.polling.on_frames(inbox.len() - before);
                return self.files.hurry(&mut self.ring);
            }
        }
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.files.begin(write);
        Ok(())
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.files.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        changes.append(&mut self.peers.changes);
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        let stats = |connection: &Connection| match connection.phase {
            Phase::Established { peer } if !control::is_control(peer) => {
                ConnectionStats::of_tcp(connection.socket(), peer)
            }
            _ => None,
        };
        self.connections.iter().flatten().map(Box::as_ref).filter_map(stats).collect()
    }

    fn counters(&self) -> Counters {
        self.polling.split(Counters { syscalls: self.ring.syscalls, ..self.counters })
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        if self.alarm <= now {
            self.timers(now)?;
        }
        let has_work = self.has_work();
        if has_work {
            self.flush()?;
            self.take_completions(inbox)?;
        }
        Ok(has_work)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write()?;
        if self.ring.has_work() { self.ring.enter(Patience::None) } else { Ok(()) }
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        // Watches the sockets: deferred work never signals the ring's descriptor, and a registered one too late.
        for connection in self.connections.iter().flatten() {
            connection.listen(sleep);
        }
        if let Some(listener) = self.listener.as_ref().filter(|_| self.accepting) {
            sleep.watch(listener.as_fd(), Interest { input: true, room: false });
        }
        sleep.end_by(if self.has_work() { Nanos::ZERO } else { self.alarm });
    }

    fn datagram_bytes(&self) -> Option<u16> {
        None
    }
}

impl Tcp for Uring {
    fn join_for_tls(mesh: Mesh) -> io::Result<Self> {
        let mut transport = Self::join(mesh)?;
        transport.peers.wakes_on_connect = true;
        Ok(transport)
    }

    fn queued_bytes(&self, peer: NodeId) -> usize {
        self.peers.reach(peer).and_then(|slot| self.connections[slot].as_deref()).map_or(0, Connection::queued_bytes)
    }

    fn disconnect(&mut self, peer: NodeId) -> io::Result<()> {
        self.peers.reach(peer).map_or(Ok(()), |slot| self.give_up(slot as u16))
    }
}

impl Drop for Uring {
    /// Memory that the kernel does not release in time is leaked.
    fn drop(&mut self) {
        let _ = self.leave();
    }
}

impl fmt::Debug for Uring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Uring")
            .field("id", &self.peers.hello().from)
            .field("counters", &self.counters())
            .finish_non_exhaustive()
    }
}
