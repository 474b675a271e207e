//! One connection: its socket, the write under way, and received frames. It knows no other connection.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Transmit};
use rustix::io::Errno;

use super::headroom::Headroom;
use super::operation::{Op, Received, Tag};
use super::patiently;
use super::ring::{Buffers, Completion, Greeting, Ring, SendOp};
use crate::countdown::Countdown;
use crate::framing::{Framer, TooLong};
use crate::hello::Hello;
use crate::peers::{self, End, Origin};
use crate::pool::Pool;
use crate::sleep::{Interest, Sleep};
use crate::{Counters, Options};

/// A connection, from the first attempt until the kernel has released its memory.
pub(super) struct Connection {
    pub(super) tag: Tag,
    pub(super) phase: Phase,
    pub(super) origin: Origin,
    /// Set while the kernel establishes the connection.
    pub(super) connecting: bool,
    /// Set while the connection waits for its turn to write.
    pub(super) is_dirty: bool,
    /// Set once a client is known to be at the other end.
    pub(super) is_client: bool,
    flight: SendOp,
    headroom: Headroom,
    greeting: Greeting,
    inbound: Option<Inbound>,
    socket: OwnedFd,
}

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The peer is unknown; the connection is given up when the countdown expires.
    Unidentified { countdown: Countdown },
    /// Frames go both ways.
    Established { peer: NodeId },
    /// Given up; the kernel still has some of its memory.
    Closing,
}

/// The receiving side, once the peer is identified.
struct Inbound {
    peer: NodeId,
    framer: Framer,
    buffers: Buffers,
    /// Chunks that the kernel should have. Grows when they were too few.
    wanted: usize,
    max_wanted: usize,
    /// The size of a chunk, if each is filled before the next is used.
    filled_bytes: Option<usize>,
    /// The frames and bytes that were received since the chunks last ran out.
    frames: usize,
    bytes: usize,
    /// Room for receives that are too small to give up a whole buffer for. Unused where a receive takes only what it
    /// fills.
    landing: Option<BytesMut>,
}

/// Chunks offered at first: one to fill, and the next.
const FIRST_CHUNKS: usize = 2;
/// The most bytes that one turn takes from a connection. A node that read faster than it writes would hold all of a closed
/// loop's large values at once, and they would leave the cache before they are sent.
const MAX_TURN_BYTES: usize = 768 << 10;
/// The same for frames, each of which has several hundred bytes of state in the node. A lower limit costs throughput,
/// because it takes more system calls.
const MAX_TURN_FRAMES: usize = 3072;
/// A receive that takes a whole buffer and fills less than one part in this many of it is copied.
const SMALL_RECEIVE: usize = 8;

impl Connection {
    pub(super) fn new(socket: OwnedFd, tag: Tag, origin: Origin, countdown: Countdown) -> Self {
        Self {
            tag,
            phase: Phase::Unidentified { countdown },
            origin,
            connecting: false,
            is_dirty: false,
            is_client: false,
            flight: SendOp::new(tag),
            headroom: Headroom::default(),
            greeting: Greeting::new(tag),
            inbound: None,
            socket,
        }
    }

    /// Queues this node's hello.
    pub(super) fn open(&mut self, hello: &Head) {
        self.flight.open(hello);
    }

    /// Queues frames.
    pub(super) fn push(
        &mut self,
        run: &[Transmit],
        encoded: Option<&Bytes>,
        options: &Options,
        counters: &mut Counters,
    ) {
        self.flight.push(run, encoded, options, counters);
    }

    /// Writes what is queued, if no write is under way.
    pub(super) fn write(&mut self, ring: &mut Ring, zero_copy: usize) -> io::Result<()> {
        if self.connecting || self.phase == Phase::Closing {
            return Ok(());
        }
        self.flight.submit(ring, self.socket.as_fd(), zero_copy, &mut self.headroom)
    }

    /// A write has completed; `true` if there is more to write.
    pub(super) fn wrote(&mut self, completion: &Completion, counters: &mut Counters) -> Result<bool, End> {
        self.flight.complete(completion, counters).map_err(|_| End::Lost)
    }

    /// Reads the other side's hello.
    pub(super) fn greet(&mut self, ring: &mut Ring) -> io::Result<()> {
        self.greeting.start(ring, self.socket.as_fd())
    }

    /// Takes a part of the hello, and returns its head once it is complete.
    pub(super) fn greeted(&mut self, completion: &Completion) -> Result<Option<&Head>, End> {
        self.greeting.complete(completion).map_err(|_| End::Lost)
    }

    /// Returns the start of an accepted connection whose peer is still unknown.
    pub(super) fn silent_since(&self) -> Option<Nanos> {
        match self.phase {
            Phase::Unidentified { countdown } if self.origin == Origin::Accepted => Some(countdown.start()),
            _ => None,
        }
    }

    /// Identifies the peer: from now on frames arrive.
    pub(super) fn establish(
        &mut self,
        hello: Hello,
        ring: &mut Ring,
        incremental: bool,
        options: &Options,
    ) -> io::Result<()> {
        let buffers = patiently(|| Buffers::register(ring, self.tag, incremental))?;
        let framer = Framer::new(options.max_body);
        // Without incremental buffers, a receive of a few bytes takes a whole chunk.
        let max_wanted = if incremental { MAX_TURN_BYTES / options.chunk_bytes } else { usize::MAX };
        let max_wanted = max_wanted.clamp(FIRST_CHUNKS, Buffers::MAX_CHUNKS);
        let peer = hello.id;
        self.phase = Phase::Established { peer };
        self.headroom = Headroom::of(self.socket.as_fd());
        self.is_client = hello.is_client();
        self.inbound = Some(Inbound {
            peer,
            framer,
            buffers,
            wanted: FIRST_CHUNKS,
            max_wanted,
            filled_bytes: incremental.then_some(options.chunk_bytes),
            frames: 0,
            bytes: 0,
            landing: None,
        });
        Ok(())
    }

    /// Makes sure that a receive is under way. `false` if the pool has nothing to receive into.
    pub(super) fn receive(&mut self, ring: &mut Ring, pool: &mut Pool) -> io::Result<bool> {
        let Some(inbound) = self.inbound.as_mut().filter(|_| self.phase != Phase::Closing) else { return Ok(true) };
        inbound.refill(pool);
        if inbound.buffers.is_receiving() {
            return Ok(true);
        }
        if inbound.buffers.offered() == 0 {
            return Ok(false);
        }
        inbound.buffers.receive(ring, self.socket.as_fd())?;
        Ok(true)
    }

    /// Takes what was received. `true` if the receive must be started again.
    pub(super) fn received(
        &mut self,
        completion: &Completion,
        pool: &mut Pool,
        inbox: &mut Vec<Frame>,
        counters: &mut Counters,
    ) -> Result<bool, End> {
        let inbound = self.inbound.as_mut().expect("a receive begins when the peer is known");
        if self.phase == Phase::Closing {
            // Nobody reads what still arrives; only the kernel's hold on the chunks matters.
            let outcome = inbound.buffers.received(completion, &mut inbound.framer, &mut Vec::new());
            if let Ok(Received::Rest(_, chunk)) = outcome {
                pool.give(chunk);
            }
            return Ok(false);
        }
        self.headroom.on_received();
        let (before, bytes_before) = (inbox.len(), counters.received_bytes);
        let outcome = inbound.take(completion, pool, inbox, counters);
        inbound.frames += inbox.len() - before;
        inbound.bytes += (counters.received_bytes - bytes_before) as usize;
        peers::admit(inbound.peer, inbox, before, counters)?;
        outcome.map(|()| !inbound.buffers.is_receiving())
    }

    /// Gives the connection up, and cancels its operations in the kernel.
    pub(super) fn close(&mut self, ring: &mut Ring) -> io::Result<()> {
        self.phase = Phase::Closing;
        let under_way = [
            (self.connecting, Op::Connect),
            (self.greeting.is_reading(), Op::Greet),
            (self.is_receiving(), Op::Receive),
            (self.flight.is_under_way(), Op::Write),
        ];
        for (_, op) in under_way.into_iter().filter(|(under_way, _)| *under_way) {
            ring.cancel(op, self.tag)?;
        }
        Ok(())
    }

    /// Makes `sleep` end when one of the operations in the kernel can go on. A zero-copy write that awaits its
    /// notification ends it at once.
    pub(super) fn listen<'a>(&'a self, sleep: &mut Sleep<'a>) {
        let input = self.greeting.is_reading() || self.is_receiving();
        let room = self.connecting || self.flight.is_under_way();
        sleep.watch(self.socket(), Interest { input, room });
    }

    fn is_receiving(&self) -> bool {
        self.inbound.as_ref().is_some_and(|inbound| inbound.buffers.is_receiving())
    }

    /// Returns whether the kernel has released all of the connection's memory.
    pub(super) fn is_idle(&self) -> bool {
        !(self.connecting || self.greeting.is_reading() || self.is_receiving() || self.flight.is_under_way())
    }

    /// Returns the chunks to the pool and closes the socket. The result is the number of unsent frames.
    pub(super) fn release(mut self, ring: &mut Ring, pool: &mut Pool) -> usize {
        if let Some(Inbound { buffers, landing, .. }) = self.inbound.take() {
            buffers.unregister(ring).into_iter().flatten().chain(landing).for_each(|chunk| pool.give(chunk));
        }
        self.flight.abandon()
    }

    /// Returns the number of chunks to receive into.
    pub(super) fn chunks(&self) -> usize {
        self.inbound.as_ref().map_or(0, |inbound| inbound.buffers.offered() + usize::from(inbound.landing.is_some()))
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.flight.queued_bytes()
    }

    pub(super) fn socket(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl Inbound {
    fn take(
        &mut self,
        completion: &Completion,
        pool: &mut Pool,
        inbox: &mut Vec<Frame>,
        counters: &mut Counters,
    ) -> Result<(), End> {
        let received = self.buffers.received(completion, &mut self.framer, inbox);
        match received.map_err(|_: Errno| End::Lost)? {
            Received::Part(bytes, outcome) => {
                counters.received_bytes += bytes as u64;
                outcome.map_err(End::from)
            }
            Received::Rest(bytes, chunk) => {
                counters.received_bytes += bytes as u64;
                self.take_rest(chunk, pool, inbox, counters)?;
                self.refill(pool);
                Ok(())
            }
            Received::Starved => {
                self.adapt_wanted();
                Ok(())
            }
        }
    }

    /// Doubles the chunks that the kernel gets, as far as a turn may take their bytes and their frames.
    fn adapt_wanted(&mut self) {
        let frame_bytes = std::mem::take(&mut self.bytes).checked_div(std::mem::take(&mut self.frames));
        let by_frames =
            frame_bytes.zip(self.filled_bytes).map_or(usize::MAX, |(frame, chunk)| MAX_TURN_FRAMES * frame / chunk);
        self.wanted = (2 * self.wanted).min(by_frames).clamp(FIRST_CHUNKS, self.max_wanted);
    }

    /// Takes a chunk that the kernel is done with.
    fn take_rest(
        &mut self,
        mut chunk: BytesMut,
        pool: &mut Pool,
        inbox: &mut Vec<Frame>,
        counters: &mut Counters,
    ) -> Result<(), TooLong> {
        // A finished chunk is full if receives take only the bytes that they fill.
        let mut outcome = Ok(());
        if chunk.len() < (chunk.capacity() - chunk.len()) / (SMALL_RECEIVE - 1) {
            let copied;
            (copied, outcome) = self.copy(&chunk, pool, inbox);
            counters.copied_bytes += copied as u64;
            if copied == chunk.len() {
                chunk.clear();
                self.buffers.offer(chunk);
                return outcome;
            }
            let _ = chunk.split_to(copied);
        }
        outcome = outcome.and_then(|()| self.frames(&mut chunk, inbox));
        // Also when nothing more is taken from it: the pool counts on it.
        pool.give(chunk);
        outcome
    }

    /// Takes the frames of a finished chunk, and the beginning of an incomplete one.
    fn frames(&mut self, chunk: &mut BytesMut, inbox: &mut Vec<Frame>) -> Result<(), TooLong> {
        if let Some(landing) = &mut self.landing {
            self.framer.turn_over(landing.split())?;
        }
        self.framer.frames(chunk, inbox)?;
        self.framer.turn_over(chunk.split())
    }

    /// Copies `bytes` to the landing, and returns how many of them: fewer if the pool is empty.
    fn copy(&mut self, bytes: &[u8], pool: &mut Pool, inbox: &mut Vec<Frame>) -> (usize, Result<(), TooLong>) {
        let (mut copied, mut outcome) = (0, Ok(()));
        while copied < bytes.len() && outcome.is_ok() {
            let Some(landing) = &mut self.landing else {
                self.landing = pool.take();
                if self.landing.is_none() {
                    break;
                }
                continue;
            };
            let part = (bytes.len() - copied).min(landing.capacity() - landing.len());
            landing.extend_from_slice(&bytes[copied..copied + part]);
            copied += part;
            outcome = self.framer.frames(landing, inbox);
            if landing.len() == landing.capacity() {
                outcome = outcome.and_then(|()| self.framer.turn_over(landing.split()));
                self.landing.take().into_iter().for_each(|full| pool.give(full));
            }
        }
        (copied, outcome)
    }

    fn refill(&mut self, pool: &mut Pool) {
        while self.buffers.offered() < self.wanted {
            let Some(chunk) = pool.take() else { break };
            self.buffers.offer(chunk);
        }
    }
}
