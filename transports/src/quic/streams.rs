//! The streams of a connection in both directions, and the assignment of frames to them.

use bytes::Bytes;
use quinn_proto::{Connection, Dir, ReadError, StreamId};
use quorumbench_protocols::{Frame, Head, Payload, Transmit};

use super::options::Streams;
use super::outgoing::{Outgoing, SharedFrames};
use crate::framing::Framer;
use crate::peers::End;
use crate::pool::Pool;
use crate::{Counters, Options};

/// The outgoing frames of each stream, and the unfinished incoming ones.
#[derive(Debug)]
pub(super) struct FrameStreams {
    outward: Vec<Outward>,
    /// The stream of control frames, which goes before all others.
    control: Outward,
    /// Incoming streams, in the order in which the other end opened them: quinn numbers them so.
    inward: Vec<Inward>,
    /// Bytes that wait on all streams.
    queued_bytes: usize,
    /// The stream that is written first; it rotates for fairness.
    turn: usize,
    max_body: usize,
}

#[derive(Debug, Default)]
struct Outward {
    /// Set once the stream is open.
    id: Option<StreamId>,
    outgoing: Outgoing,
}

#[derive(Debug)]
struct Inward {
    id: StreamId,
    framer: Framer,
    /// There may be something to read.
    readable: bool,
}

/// Most streams of groups that a peer may open. Further groups share them.
pub(super) const MAX_STREAMS: u16 = 1024;

impl FrameStreams {
    pub(super) fn new(max_body: usize) -> Self {
        let outward = vec![Outward::default()];
        Self { outward, control: Outward::default(), inward: Vec::new(), queued_bytes: 0, turn: 0, max_body }
    }

    /// Opens the first stream with this node's hello, which the other end reads before anything else.
    pub(super) fn open(&mut self, quinn: &mut Connection, hello: &Head) {
        self.outward[0].id = quinn.streams().open(Dir::Uni);
        self.outward[0].outgoing.open(hello);
        self.queued_bytes += Head::BYTES;
    }

    /// Queues a frame, or drops and counts it if too much waits. Returns whether it is queued.
    pub(super) fn push(
        &mut self,
        head: &Head,
        body: &Payload,
        options: &Options,
        rooms: &mut Pool,
        counters: &mut Counters,
    ) -> bool {
        let bytes = Head::BYTES + body.len();
        if self.queued_bytes > 0 && self.queued_bytes + bytes > options.link_bytes {
            counters.dropped_frames += 1;
            return false;
        }
        self.outgoing(head.group, options).push(head, body, options.gather_threshold, rooms, counters);
        self.queued_bytes += bytes;
        true
    }

    /// Queues a control frame, or drops and counts it if too many of them wait.
    pub(super) fn push_control(
        &mut self,
        sent: &Transmit,
        options: &Options,
        rooms: &mut Pool,
        counters: &mut Counters,
    ) {
        let bytes = Head::BYTES + sent.body.len();
        if self.control.outgoing.queued_bytes() + bytes > options.link_bytes {
            counters.dropped_frames += 1;
            return;
        }
        self.control.outgoing.push(&sent.head, &sent.body, options.gather_threshold, rooms, counters);
        self.queued_bytes += bytes;
    }

    /// Queues the frames if all of them fit, and returns whether they did.
    pub(super) fn push_shared(&mut self, shared: &SharedFrames, options: &Options, counters: &mut Counters) -> bool {
        if self.queued_bytes + shared.bytes.len() > options.link_bytes {
            return false;
        }
        self.outgoing(shared.group, options).push_shared(shared, counters);
        self.queued_bytes += shared.bytes.len();
        true
    }

    /// Returns the bytes that quinn has not taken yet.
    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Returns the queue for the frames of `group`.
    fn outgoing(&mut self, group: u16, options: &Options) -> &mut Outgoing {
        let lane = match options.quic.streams {
            Streams::Peer => 0,
            Streams::Group => usize::from(group % MAX_STREAMS),
        };
        if self.outward.len() <= lane {
            self.outward.resize_with(lane + 1, Outward::default);
        }
        &mut self.outward[lane].outgoing
    }

    /// Writes as many queued bytes as the streams accept.
    pub(super) fn write(&mut self, quinn: &mut Connection) {
        // Nothing goes ahead of the hello.
        if self.queued_bytes == 0 || self.outward[0].id.is_none() {
            return;
        }
        self.queued_bytes -= self.control.write(quinn, 1);
        let count = self.outward.len();
        self.turn = (self.turn + 1) % count;
        for at in 0..count {
            self.queued_bytes -= self.outward[(self.turn + at) % count].write(quinn, 0);
        }
    }

    /// Notes that stream `id` was opened or has data.
    pub(super) fn stirred(&mut self, quinn: &mut Connection, id: Option<StreamId>) {
        while let Some(id) = quinn.streams().accept(Dir::Uni) {
            self.inward.push(Inward { id, framer: Framer::new(self.max_body), readable: true });
        }
        if let Some(inward) = id.and_then(|id| self.inward.get_mut(id.index() as usize)) {
            inward.readable = true;
        }
    }

    /// The stream that the other end opened first.
    pub(super) fn first(&self) -> Option<StreamId> {
        self.inward.first().map(|inward| inward.id)
    }

    /// Marks all streams as readable.
    pub(super) fn read_again(&mut self) {
        self.inward.iter_mut().for_each(|inward| inward.readable = true);
    }

    /// Appends all received frames. Returns whether quinn has something to send as a result.
    ///
    /// # Errors
    /// If a stream has ended, which ends the connection, or is malformed. Earlier frames are in `inbox`.
    pub(super) fn read(&mut self, quinn: &mut Connection, inbox: &mut Vec<Frame>) -> Result<bool, End> {
        let mut stirred = false;
        for inward in self.inward.iter_mut().filter(|inward| inward.readable) {
            inward.readable = false;
            let mut stream = quinn.recv_stream(inward.id);
            let Ok(mut chunks) = stream.read(true) else { return Err(End::Lost) };
            let end = loop {
                match chunks.next(usize::MAX) {
                    Ok(Some(chunk)) => {
                        if inward.frames(chunk.bytes, inbox).is_err() {
                            break Err(End::Malformed);
                        }
                    }
                    Err(ReadError::Blocked) => break Ok(()),
                    Ok(None) | Err(ReadError::Reset(_)) => break Err(End::Lost),
                }
            };
            stirred |= chunks.finalize().should_transmit();
            end?;
        }
        Ok(stirred)
    }

    /// Frames that no stream has taken whole.
    pub(super) fn frames(&self) -> usize {
        self.outward.iter().chain([&self.control]).map(|outward| outward.outgoing.frames()).sum()
    }

    /// Returns the staging buffers to the pool.
    pub(super) fn close(&mut self, rooms: &mut Pool) {
        self.outward.iter_mut().chain([&mut self.control]).for_each(|outward| outward.outgoing.close(rooms));
        self.queued_bytes = 0;
    }
}

impl Outward {
    /// Writes as many queued bytes as the stream accepts, and returns their number. Streams of a higher priority are sent first.
    fn write(&mut self, quinn: &mut Connection, priority: i32) -> usize {
        if self.outgoing.is_empty() {
            return 0;
        }
        let is_new = self.id.is_none();
        self.id = self.id.or_else(|| quinn.streams().open(Dir::Uni));
        let Some(id) = self.id else { return 0 };
        let mut stream = quinn.send_stream(id);
        if is_new {
            stream.set_priority(priority).expect("the stream has just been opened");
        }
        let mut bytes = 0;
        while let Some(block) = self.outgoing.next() {
            // Otherwise it waits for an acknowledgement; or the stream is over, which is an event.
            let Ok(written) = stream.write_chunks(std::slice::from_mut(block)) else { break };
            self.outgoing.took(written.bytes);
            bytes += written.bytes;
        }
        bytes
    }
}

impl Inward {
    fn frames(&mut self, mut bytes: Bytes, inbox: &mut Vec<Frame>) -> Result<(), crate::framing::TooLong> {
        self.framer.frames(&mut bytes, inbox)?;
        self.framer.turn_over(bytes)
    }
}
