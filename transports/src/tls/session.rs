//! The TLS session of one connection: frames into records, and records into frames.

use std::{fmt, io};

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::{Frame, Head, NodeId, Payload, Recipients, Transmit};

use super::handshake::Handshake;
use super::records::{MAX_PLAINTEXT_BYTES, MAX_RECORD_BYTES, RecordLayer};
use crate::control;
use crate::framing::Framer;
use crate::gather::Gather;
use crate::pool::Pool;

/// The kind of a frame whose payload is one record, or one flight of a handshake.
pub(super) const RECORDS: u8 = 0xfe;
/// The flag of the frame that begins a handshake.
pub(super) const CLIENT_HELLO: u8 = 1;
const CHUNK_BYTES: usize = 256 << 10;

/// The TLS session with one peer. The record layer replaces the handshake once that has finished.
pub(super) struct Session {
    own: NodeId,
    peer: NodeId,
    handshake: Option<Handshake>,
    records: Option<RecordLayer>,
    framer: Framer,
    /// Frames that wait to be encrypted.
    pub(super) queued: Gather,
}

impl Session {
    pub(super) fn new(own: NodeId, peer: NodeId, handshake: Handshake, max_body: usize) -> Self {
        let framer = Framer::new(max_body);
        Self { own, peer, handshake: Some(handshake), records: None, framer, queued: Gather::default() }
    }

    /// Sends the first flight of the end that has dialled.
    pub(super) fn begin(&mut self, outgoing: &mut Vec<Transmit>) -> io::Result<()> {
        self.continue_handshake(&Payload::EMPTY, CLIENT_HELLO, outgoing)
    }

    /// Encrypts the queued frames. Each record gets a frame of its own, so that the peer can decrypt it on arrival.
    pub(super) fn encrypt(&mut self, chunk: &mut Chunk, outgoing: &mut Vec<Transmit>) -> io::Result<()> {
        let Self { own, peer, records: Some(records), queued, .. } = self else { return Ok(()) };
        let mut seal = |plaintext: &[&[u8]]| -> io::Result<()> {
            outgoing.extend(records.update_key()?.map(|record| transmit(*own, *peer, 0, record)));
            chunk.reserve(MAX_RECORD_BYTES);
            outgoing.push(transmit(*own, *peer, 0, records.seal(plaintext, &mut chunk.bytes)));
            Ok(())
        };
        let mut plaintext = Vec::new();
        let mut room = MAX_PLAINTEXT_BYTES;
        for mut run in queued.runs(0) {
            while let Some(last) = run.split_off(..room) {
                plaintext.push(last);
                seal(&plaintext)?;
                plaintext.clear();
                room = MAX_PLAINTEXT_BYTES;
            }
            plaintext.push(run);
            room -= run.len();
        }
        if room < MAX_PLAINTEXT_BYTES {
            seal(&plaintext)?;
        }
        queued.clear();
        Ok(())
    }

    /// Continues the handshake, or decrypts a record into `chunk`. Frames that no longer fit into the chunk go to `inbox`. Call
    /// [`take_frames`](Self::take_frames) before another session uses the chunk.
    ///
    /// # Errors
    /// If the payload is invalid, or a frame is too long. The session is then over.
    pub(super) fn receive(
        &mut self,
        payload: &Payload,
        chunk: &mut Chunk,
        inbox: &mut Vec<Frame>,
        outgoing: &mut Vec<Transmit>,
    ) -> io::Result<()> {
        if payload.len() > MAX_RECORD_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        if chunk.room() < payload.len() {
            self.take_frames(chunk, inbox)?;
            chunk.reserve(payload.len());
        }
        match &mut self.records {
            Some(records) => records.open(payload, &mut chunk.bytes),
            None => self.continue_handshake(payload, 0, outgoing),
        }
    }

    /// Empties `chunk`: appends its whole frames to `inbox`, and keeps the beginning of the next.
    pub(super) fn take_frames(&mut self, chunk: &mut Chunk, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let mut plaintext = chunk.bytes.split();
        let framed = self.framer.frames(&mut plaintext, inbox).and_then(|()| self.framer.turn_over(plaintext));
        framed.map_err(|_| io::ErrorKind::InvalidData.into())
    }

    /// Returns whether the peer has proven its identity.
    pub(super) fn is_open(&self) -> bool {
        self.records.is_some()
    }

    fn continue_handshake(&mut self, flight: &Payload, flags: u8, outgoing: &mut Vec<Transmit>) -> io::Result<()> {
        let handshake = self.handshake.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let response = handshake.respond(flight)?;
        if !response.is_empty() {
            outgoing.push(transmit(self.own, self.peer, flags, response.into()));
        }
        if let Some(handshake) = self.handshake.take_if(|handshake| handshake.is_finished()) {
            let (secrets, schedule) = handshake.finish(control::node(self.peer))?;
            self.records = Some(RecordLayer::new(secrets, schedule)?);
        }
        Ok(())
    }
}

impl fmt::Debug for Session {
    /// Leaves out the keys, which belong in no log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("peer", &self.peer).field("is_open", &self.is_open()).finish_non_exhaustive()
    }
}

fn transmit(from: NodeId, to: NodeId, flags: u8, body: Bytes) -> Transmit {
    let group = control::is_control(to).into();
    let head = Head { body_len: body.len() as u32, kind: RECORDS, flags, group, from, ..Head::default() };
    Transmit { to: Recipients::One(to), head, body: body.into() }
}

/// Returns the peer whose session a record belongs to. Its group tells a control connection from the main one.
pub(super) fn peer_of(record: &Head) -> NodeId {
    if record.group == 0 { record.from } else { control::of(record.from) }
}

/// The chunk that all sessions of a node fill in turn, in one direction.
#[derive(Debug)]
pub(super) struct Chunk {
    bytes: BytesMut,
    pool: Pool,
}

impl Chunk {
    /// The pool has no limit: the links limit what is sent, and the peers' windows what is received.
    pub(super) fn new() -> Self {
        let mut pool = Pool::new(CHUNK_BYTES, usize::MAX);
        Self { bytes: pool.take().expect("the pool has no limit"), pool }
    }

    /// Drops what a failed session has left.
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
    }

    /// Replaces the chunk, which must be empty, if it has less room.
    fn reserve(&mut self, bytes: usize) {
        if self.room() < bytes {
            let next = self.pool.take().expect("the pool has no limit");
            self.pool.give(std::mem::replace(&mut self.bytes, next));
        }
    }

    fn room(&self) -> usize {
        self.bytes.capacity() - self.bytes.len()
    }
}
