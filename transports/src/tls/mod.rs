//! Mutual TLS 1.3 over either TCP transport, with rustls and the certificates that QUIC uses.
//!
//! The frames of a turn to one peer are encrypted together, heads included. Each record travels as the payload of a frame of
//! the transport below, which costs 64 bytes more than TLS alone. Each end copies a byte once, and runs the cipher in place.
//! That transport sends its hellos in the clear.
//! A record holds up to 16 KiB, and TLS itself adds 22 bytes to it.
//!
//! A session lasts as long as its connection, and the end that has dialled is the client. A lost record would end the
//! session, so frames for a full link are dropped before they are encrypted.

use std::io;

use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Recipients, Transmit};

use crate::sleep::Sleep;
use crate::storage::{FileWrite, FileWritten};
use crate::{ConnectionChange, ConnectionStats, Counters, Mesh, Options, Transport, control, peers};

pub(crate) mod config;
mod handshake;
mod records;
mod session;

use config::Configs;
use handshake::Handshake;
pub(crate) use private::Tcp;
use session::{CLIENT_HELLO, Chunk, RECORDS, Session, peer_of};

mod private {
    use super::{Mesh, NodeId, Transport, io};

    /// A transport over TCP that can carry TLS.
    pub trait Tcp: Transport + Sized {
        /// Joins a run, and makes `recv` return when a connection opens.
        fn join_for_tls(mesh: Mesh) -> io::Result<Self>;

        /// Returns the bytes for `peer` that the kernel has not taken yet.
        fn queued_bytes(&self, peer: NodeId) -> usize;

        fn disconnect(&mut self, peer: NodeId) -> io::Result<()>;
    }
}

/// A node whose connections are authenticated and encrypted. `T` is `Uring` or `TokioTcp`.
#[derive(Debug)]
pub struct Tls<T> {
    inner: T,
    id: NodeId,
    dialled: Vec<NodeId>,
    configs: Configs,
    options: Options,
    /// By [`control::index`].
    sessions: Vec<Option<Box<Session>>>,
    /// Sessions that have opened or closed, until the caller takes them.
    changes: Vec<ConnectionChange>,
    plaintext: Chunk,
    ciphertext: Chunk,
    /// Peers whose sessions have queued frames.
    dirty: Vec<NodeId>,
    outgoing: Vec<Transmit>,
    incoming: Vec<Frame>,
    /// Counts the frames of the caller, and the copies and errors of the sessions.
    counters: Counters,
}

impl<T: Tcp> Tls<T> {
    /// Joins the run, with the cipher of `options.quic`.
    ///
    /// # Errors
    /// Missing or invalid credentials, or an error of the transport below.
    pub fn join(mut mesh: Mesh) -> io::Result<Self> {
        let missing = || config::invalid("with TLS a node must have credentials of its run");
        let configs = Configs::new(&mesh.credentials.take().ok_or_else(missing)?, mesh.options.quic.cipher)?;
        let options = mesh.options.clone();
        mesh.options.link_bytes = usize::MAX;
        mesh.options.max_body = options.max_body.max(records::MAX_RECORD_BYTES);
        Ok(Self {
            id: mesh.id,
            dialled: mesh.dial.iter().map(|&(peer, _)| peer).collect(),
            inner: T::join_for_tls(mesh)?,
            configs,
            options,
            sessions: Vec::new(),
            changes: Vec::new(),
            plaintext: Chunk::new(),
            ciphertext: Chunk::new(),
            dirty: Vec::new(),
            outgoing: Vec::new(),
            incoming: Vec::new(),
            counters: Counters::default(),
        })
    }

    /// Queues frames for a peer, and drops those that its link has no room for.
    fn push(&mut self, peer: NodeId, run: &[Transmit]) {
        let session = self.sessions.get_mut(control::index(peer)).and_then(Option::as_mut);
        let Some(session) = session.filter(|session| session.is_open()) else {
            self.counters.dropped_frames += run.len() as u64;
            return;
        };
        if session.queued.is_empty() {
            self.dirty.push(peer);
        }
        let below = self.inner.queued_bytes(peer);
        for Transmit { head, body, .. } in run {
            let queued = below + session.queued.bytes();
            if queued > 0 && queued + Head::BYTES + body.len() > self.options.link_bytes {
                self.counters.dropped_frames += 1;
                continue;
            }
            let gathered = session.queued.push(head, body, self.options.gather_threshold);
            self.counters.copied_bytes += (gathered + body.len()) as u64;
            self.counters.sent_frames += 1;
        }
    }

    /// Decrypts what has arrived, and begins or ends the sessions of connections that have changed.
    fn take_input(&mut self, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let mut changes = Vec::new();
        self.inner.connections(&mut changes);
        // Frames come first, because they may be the last ones of a connection that has closed.
        let mut incoming = std::mem::take(&mut self.incoming);
        for frames in incoming.chunk_by(|one, next| peer_of(&one.head) == peer_of(&next.head) && next.head.flags == 0) {
            let peer = peer_of(&frames[0].head);
            if frames[0].head.flags == CLIENT_HELLO && !self.dialled.contains(&control::node(peer)) {
                let session = Session::new(self.id, peer, Handshake::accept(&self.configs)?, self.options.max_body);
                self.replace(peer, Some(session));
                // The new session belongs to the newest connection.
                if changes.iter().rfind(|change| change.peer == peer).is_some_and(|change| change.up) {
                    changes.retain(|change| change.peer != peer);
                }
            }
            let before = inbox.len();
            let decrypted = self.decrypt(peer, frames, inbox);
            let admitted = peers::admit(peer, inbox, before, &mut self.counters);
            let bytes: usize = inbox[before..].iter().map(|frame| frame.body.len()).sum();
            self.counters.copied_bytes += bytes as u64;
            if decrypted.is_err() || admitted.is_err() {
                self.abort(peer)?;
            }
        }
        incoming.clear();
        self.incoming = incoming;

        self.inner.connections(&mut changes);
        for ConnectionChange { peer, up } in changes {
            // A response in the old connection's handshake must not begin the new connection.
            self.outgoing.retain(|transmit| transmit.to != Recipients::One(peer));
            self.replace(peer, None);
            if up && self.dialled.contains(&control::node(peer)) {
                let handshake = Handshake::connect(&self.configs, control::node(peer))?;
                let mut session = Session::new(self.id, peer, handshake, self.options.max_body);
                session.begin(&mut self.outgoing)?;
                self.replace(peer, Some(session));
            }
        }
        if self.outgoing.is_empty() { Ok(()) } else { self.inner.send(&mut self.outgoing) }
    }

    fn decrypt(&mut self, peer: NodeId, frames: &[Frame], inbox: &mut Vec<Frame>) -> io::Result<()> {
        let session =
            self.sessions.get_mut(control::index(peer)).and_then(Option::as_mut).ok_or(io::ErrorKind::NotConnected)?;
        let was_open = session.is_open();
        for Frame { head, body } in frames {
            if head.kind != RECORDS {
                return Err(io::ErrorKind::InvalidData.into());
            }
            session.receive(body, &mut self.plaintext, inbox, &mut self.outgoing)?;
        }
        if session.is_open() && !was_open && !control::is_control(peer) {
            ConnectionChange::new(peer, true).add_to(&mut self.changes);
        }
        session.take_frames(&mut self.plaintext, inbox)
    }

    /// Closes the connection of a peer that has failed the handshake, or has sent something invalid afterwards.
    fn abort(&mut self, peer: NodeId) -> io::Result<()> {
        self.plaintext.clear();
        if self.replace(peer, None) {
            self.counters.malformed += 1;
        } else {
            self.counters.strangers += 1;
        }
        self.inner.disconnect(peer)
    }

    /// Replaces the session of a peer, and returns whether the old one was open.
    fn replace(&mut self, peer: NodeId, session: Option<Session>) -> bool {
        let index = control::index(peer);
        if self.sessions.len() <= index {
            self.sessions.resize_with(index + 1, || None);
        }
        let was_open =
            std::mem::replace(&mut self.sessions[index], session.map(Box::new)).is_some_and(|old| old.is_open());
        if was_open && !control::is_control(peer) {
            ConnectionChange::new(peer, false).add_to(&mut self.changes);
        }
        was_open
    }
}

impl<T: Tcp> Transport for Tls<T> {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        for run in transmits.chunk_by(|one, next| one.to == next.to) {
            run[0].to.iter().for_each(|peer| self.push(peer, run));
        }
        transmits.clear();
        for peer in self.dirty.drain(..) {
            if let Some(session) = &mut self.sessions[control::index(peer)] {
                session.encrypt(&mut self.ciphertext, &mut self.outgoing)?;
            }
        }
        self.inner.send(&mut self.outgoing)
    }

    fn open_control_connections(&mut self) {
        self.inner.open_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        let session = |peer| self.sessions.get(control::index(peer)).and_then(Option::as_deref);
        control::readdress(transmits, |peer| session(peer).is_some_and(Session::is_open));
        self.send(transmits)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        self.inner.recv(deadline, &mut self.incoming)?;
        self.take_input(inbox)
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.inner.write_file(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.inner.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        changes.append(&mut self.changes);
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        self.inner.connection_stats()
    }

    fn counters(&self) -> Counters {
        // The frames of the transport below are records.
        Counters { sent_frames: 0, received_frames: 0, ..self.inner.counters() }.plus(self.counters)
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let has_work = self.inner.poll(now, &mut self.incoming)?;
        self.take_input(inbox)?;
        Ok(has_work)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        self.inner.listen(sleep);
    }

    fn datagram_bytes(&self) -> Option<u16> {
        None
    }
}
