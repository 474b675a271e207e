//! A QUIC connection and its frames.

use std::time::Instant;

use quinn_proto::{
    Connection, ConnectionError, ConnectionHandle, Endpoint, Event, ReadError, SendDatagramError, StreamEvent, VarInt,
};
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Payload, Transmit};

use super::observed::Observations;
use super::outgoing::{SharedFrames, Stage};
use super::port::Port;
use super::streams::FrameStreams;
use super::{Scratch, tls};
use crate::countdown::Countdown;
use crate::framing::Framer;
use crate::hello::{Greeting, Hello};
use crate::peers::{self, End, HELLO_PATIENCE_NS, Origin, Peers};
use crate::pool::Pool;
use crate::{Clock, ConnectionStats, Counters, MAX_LOOKS, Options};

/// Frames in both directions, once both ends have said hello.
pub(super) struct PeerConnection {
    quinn: Connection,
    handle: ConnectionHandle,
    origin: Origin,
    /// The peer, once it has said hello.
    peer: Option<Hello>,
    /// The time limit for the hello.
    countdown: Countdown,
    greeting: Greeting,
    streams: FrameStreams,
    /// Room to put a datagram's frame together.
    stage: Stage,
    max_body: usize,
    /// Bytes pushed since the last send, and the number of polls since then.
    fresh_bytes: usize,
    looks: u32,
    /// Something has happened that quinn may have a packet for.
    stirred: bool,
    /// There may be something to read.
    readable: bool,
    /// The time of quinn's next timer.
    due: Option<Instant>,
    /// The endpoint has forgotten it.
    forgotten: bool,
}

/// Bytes that a polling node collects before it sends: as many as the kernel takes at once, because a system call and
/// a datagram cost as much as a hundred frames.
const FULL_BYTES: usize = 60_000;

/// The state of a connection after a turn.
#[derive(Debug)]
pub(super) enum Progress {
    /// Open, and done with all that has arrived.
    Going,
    /// The other end has said who it is.
    Known(Hello),
    /// The other end does not belong to this run.
    Stranger,
    /// Closed.
    Over(End),
}

impl PeerConnection {
    pub(super) fn new(
        handle: ConnectionHandle,
        quinn: Connection,
        origin: Origin,
        now: Nanos,
        max_body: usize,
    ) -> Self {
        Self {
            quinn,
            handle,
            origin,
            peer: None,
            countdown: Countdown::new(now, HELLO_PATIENCE_NS),
            greeting: Greeting::default(),
            streams: FrameStreams::new(max_body),
            stage: Stage::default(),
            max_body,
            fresh_bytes: 0,
            looks: 0,
            stirred: true,
            readable: false,
            due: None,
            forgotten: false,
        }
    }

    /// Handles a datagram of this connection.
    pub(super) fn handle(&mut self, event: quinn_proto::ConnectionEvent) {
        self.quinn.handle_event(event);
        self.stirred = true;
    }

    /// Records the peer's hello, `theirs`, and sends `ours` unless it was sent before.
    pub(super) fn welcome(&mut self, theirs: Hello, ours: &Head) {
        self.peer = Some(theirs);
        if self.origin == Origin::Accepted {
            self.open(ours);
        }
        // Frames may have come right behind its hello.
        self.streams.read_again();
        self.readable = true;
    }

    /// Queues a frame, or drops and counts it.
    pub(super) fn push(
        &mut self,
        head: &Head,
        body: &Payload,
        options: &Options,
        rooms: &mut Pool,
        counters: &mut Counters,
    ) {
        let queued = if options.quic.datagrams && self.fits_a_datagram(body) {
            self.push_datagram(head, body, rooms, counters)
        } else {
            self.streams.push(head, body, options, rooms, counters)
        };
        if queued {
            self.fresh_bytes += Head::BYTES + body.len();
            self.stirred = true;
        }
    }

    pub(super) fn push_control(
        &mut self,
        sent: &Transmit,
        options: &Options,
        rooms: &mut Pool,
        counters: &mut Counters,
    ) {
        self.streams.push_control(sent, options, rooms, counters);
        self.fresh_bytes += Head::BYTES + sent.body.len();
        self.stirred = true;
    }

    /// Queues the frames if all of them fit, and returns whether they did.
    pub(super) fn push_shared(&mut self, shared: &SharedFrames, options: &Options, counters: &mut Counters) -> bool {
        let queued = self.streams.push_shared(shared, options, counters);
        if queued {
            self.fresh_bytes += shared.bytes.len();
            self.stirred = true;
        }
        queued
    }

    /// Returns whether a frame fits into a datagram, as far as the path is known now.
    fn fits_a_datagram(&mut self, body: &Payload) -> bool {
        self.quinn.datagrams().max_size().is_some_and(|most| Head::BYTES + body.len() <= most)
    }

    /// Queues a frame as a datagram (RFC 9221), or drops and counts it if the queue is full.
    fn push_datagram(&mut self, head: &Head, body: &Payload, rooms: &mut Pool, counters: &mut Counters) -> bool {
        let frame = self.stage.frame(head, body, rooms);
        let sent = self.quinn.datagrams().send(frame, false);
        debug_assert!(matches!(sent, Ok(()) | Err(SendDatagramError::Blocked(_))), "it fits: {sent:?}");
        counters.copied_bytes += body.len() as u64;
        if sent.is_err() {
            counters.dropped_frames += 1;
            return false;
        }
        counters.copied_bytes += body.len() as u64;
        counters.sent_frames += 1;
        true
    }

    /// Handles what has arrived. Reads streams only if the node can keep what is `read`: data that waits in them holds
    /// back its sender. Frames that arrived before an end are in `inbox`.
    pub(super) fn go_on(
        &mut self,
        endpoint: &mut Endpoint,
        peers: &Peers,
        read: bool,
        inbox: &mut Vec<Frame>,
        counters: &mut Counters,
    ) -> Progress {
        let lost = self.events(endpoint, peers);
        if self.readable && (read || lost.is_some()) {
            let progress = if self.peer.is_some() { self.read(inbox, counters) } else { self.greet(peers) };
            if !matches!(progress, Progress::Going) {
                return progress;
            }
        }
        match lost {
            None => Progress::Going,
            Some(ConnectionError::TransportError(_) | ConnectionError::VersionMismatch) if self.peer.is_none() => {
                Progress::Stranger
            }
            Some(_) => Progress::Over(End::Lost),
        }
    }

    /// Counts a poll, and returns whether pushed frames may wait for more.
    pub(super) fn waits(&mut self) -> bool {
        let waits = self.fresh_bytes > 0 && self.fresh_bytes < FULL_BYTES && self.looks + 1 < MAX_LOOKS;
        self.looks += u32::from(waits);
        waits
    }

    /// Sends pending packets until the kernel is full. Returns whether the kernel took nothing.
    pub(super) fn flush(
        &mut self,
        now: Instant,
        port: &mut Port,
        packets: &mut Vec<u8>,
        counters: &mut Counters,
    ) -> bool {
        if !self.stirred {
            return false;
        }
        let mut left_out = true;
        (self.fresh_bytes, self.looks) = (0, 0);
        self.streams.write(&mut self.quinn);
        let most = port.most_datagrams(self.quinn.current_mtu());
        while port.flush(counters) {
            packets.clear();
            left_out = false;
            let Some(transmit) = self.quinn.poll_transmit(now, most, packets) else {
                self.stirred = false;
                break;
            };
            port.send(transmit, packets, counters);
        }
        self.due = self.quinn.poll_timeout();
        left_out
    }

    /// Runs quinn's expired timers.
    pub(super) fn pass_time(&mut self, now: Instant) {
        if self.due.is_some_and(|due| due <= now) {
            self.quinn.handle_timeout(now);
            self.due = self.quinn.poll_timeout();
            self.stirred = true;
        }
    }

    /// Returns whether the peer is unknown, and its time for the hello is up.
    pub(super) fn is_late(&mut self, clock: Clock) -> bool {
        self.peer.is_none() && self.countdown.has_expired(clock.now())
    }

    /// Closes the connection, and returns the number of unsent frames.
    pub(super) fn close(
        mut self,
        endpoint: &mut Endpoint,
        port: &mut Port,
        scratch: &mut Scratch,
        counters: &mut Counters,
    ) -> usize {
        let now = Instant::now();
        if !self.quinn.is_closed() {
            self.quinn.close(now, VarInt::from_u32(0), bytes::Bytes::new());
        }
        let lost = self.streams.frames();
        self.streams.close(&mut scratch.rooms);
        self.stage.close(&mut scratch.rooms);
        self.stirred = true;
        self.flush(now, port, &mut scratch.packets, counters);
        if !self.forgotten {
            // Later packets are answered like any for an unknown connection: with a reset, which needs no state.
            endpoint.handle_event(self.handle, quinn_proto::EndpointEvent::drained());
        }
        lost
    }

    /// Returns the largest datagram that the path is known to carry.
    pub(super) fn datagram_bytes(&self) -> u16 {
        self.quinn.current_mtu()
    }

    /// Returns quinn's statistics, once the peer is known.
    pub(super) fn stats(&self) -> Option<ConnectionStats> {
        let quinn_proto::ConnectionStats { path, udp_tx, udp_rx, .. } = self.quinn.stats();
        let observations = Observations::of(&self.quinn);
        Some(ConnectionStats {
            peer: self.peer()?,
            round_trip_ns: path.rtt.as_nanos() as u64,
            min_round_trip_ns: path.min_rtt.as_nanos() as u64,
            congestion_window: path.cwnd,
            packet_bytes: path.current_mtu.into(),
            sent_bytes: udp_tx.bytes,
            // A probe for larger datagrams is meant to be lost.
            sent_packets: udp_tx.datagrams - path.lost_plpmtud_probes,
            received_packets: udp_rx.datagrams,
            retransmits: path.lost_packets,
            timeouts: Some(observations.persistent_congestions),
            has_backlog: observations.is_congested || self.streams.queued_bytes() > self.fresh_bytes,
            ..ConnectionStats::default()
        })
    }

    pub(super) fn peer(&self) -> Option<NodeId> {
        self.peer.map(|peer| peer.id)
    }

    pub(super) fn is_client(&self) -> bool {
        self.peer.is_some_and(Hello::is_client)
    }

    pub(super) fn origin(&self) -> Origin {
        self.origin
    }

    /// Returns the time limit for the hello, unless the peer is known.
    pub(super) fn countdown(&self) -> Option<&Countdown> {
        self.peer.is_none().then_some(&self.countdown)
    }

    /// Returns the time of quinn's next timer.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Returns whether [`go_on`](Self::go_on) or [`flush`](Self::flush) has work.
    pub(super) fn is_stirred(&self) -> bool {
        self.stirred || self.readable
    }

    /// Handles quinn's events, and returns the reason if the connection has ended.
    fn events(&mut self, endpoint: &mut Endpoint, peers: &Peers) -> Option<ConnectionError> {
        while let Some(event) = self.quinn.poll_endpoint_events() {
            self.forgotten |= event.is_drained();
            if let Some(event) = endpoint.handle_event(self.handle, event) {
                self.quinn.handle_event(event);
            }
        }
        let mut lost = None;
        while let Some(event) = self.quinn.poll() {
            match event {
                Event::Connected if self.origin != Origin::Accepted => self.open(peers.hello()),
                Event::Stream(StreamEvent::Opened { .. }) => {
                    self.streams.stirred(&mut self.quinn, None);
                    self.readable = true;
                }
                Event::Stream(StreamEvent::Readable { id }) => {
                    self.streams.stirred(&mut self.quinn, Some(id));
                    self.readable = true;
                }
                Event::DatagramReceived => self.readable = true,
                Event::ConnectionLost { reason } => lost = Some(reason),
                _ => {}
            }
        }
        lost
    }

    fn open(&mut self, hello: &Head) {
        self.streams.open(&mut self.quinn, hello);
        self.stirred = true;
    }

    /// Reads the other end's hello.
    fn greet(&mut self, peers: &Peers) -> Progress {
        let Some(from) = self.streams.first() else {
            self.readable = false;
            return Progress::Going;
        };
        let mut stream = self.quinn.recv_stream(from);
        let Ok(mut chunks) = stream.read(true) else { return Progress::Over(End::Lost) };
        let ended = loop {
            if self.greeting.missing() == 0 {
                break false;
            }
            match chunks.next(self.greeting.missing()) {
                Ok(Some(chunk)) => {
                    self.greeting.room()[..chunk.bytes.len()].copy_from_slice(&chunk.bytes);
                    self.greeting.took(chunk.bytes.len());
                }
                Err(ReadError::Blocked) => break false,
                Ok(None) | Err(ReadError::Reset(_)) => break true,
            }
        };
        self.stirred |= chunks.finalize().should_transmit();
        let Some(first) = self.greeting.head() else {
            self.readable = false;
            return if ended { Progress::Over(End::Lost) } else { Progress::Going };
        };
        match peers.identify(first, self.origin) {
            // A member of the run could still claim another's name, so the certificate must be that node's.
            Some(hello) if tls::is(hello.id, self.quinn.crypto_session().peer_identity()) => Progress::Known(hello),
            _ => Progress::Stranger,
        }
    }

    /// Reads all that has come.
    fn read(&mut self, inbox: &mut Vec<Frame>, counters: &mut Counters) -> Progress {
        self.readable = false;
        let Some(peer) = self.peer() else { return Progress::Going };
        let first = inbox.len();
        let outcome = self.streams.read(&mut self.quinn, inbox);
        let outcome = outcome.map(|stirred| self.stirred |= stirred).and_then(|()| self.read_datagrams(inbox));
        let admitted = peers::admit(peer, inbox, first, counters);
        admitted.and(outcome).map_or_else(Progress::Over, |()| Progress::Going)
    }

    /// Takes the datagrams, each of which is a frame.
    fn read_datagrams(&mut self, inbox: &mut Vec<Frame>) -> Result<(), End> {
        while let Some(mut bytes) = self.quinn.datagrams().recv() {
            let before = inbox.len();
            Framer::new(self.max_body).frames(&mut bytes, inbox)?;
            if !bytes.is_empty() || inbox.len() != before + 1 {
                inbox.truncate(before);
                return Err(End::Malformed);
            }
        }
        Ok(())
    }
}
