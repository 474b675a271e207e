//! Frames that wait for a stream or a datagram to take them.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::{Head, Payload, Transmit};
use zerocopy::IntoBytes;

use crate::Counters;
use crate::pool::Pool;

/// Frames for one peer, in few long blocks: quinn walks through all that are not acknowledged for each
/// packet that it builds.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    /// Heads and small payloads, with nothing behind them yet.
    stage: Stage,
    staged_frames: usize,
    blocks: VecDeque<Block>,
    /// Bytes of all blocks.
    bytes: usize,
}

/// A buffer for heads and small payloads, side by side.
#[derive(Debug, Default)]
pub(super) struct Stage(BytesMut);

/// Small frames of one group to the same recipients, or a single large frame.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run<'a> {
    pub(super) transmits: &'a [Transmit],
    /// The bytes of the small frames, with their headers.
    small_bytes: usize,
}

/// Frames of one group that were staged once for all their recipients.
#[derive(Debug)]
pub(super) struct SharedFrames {
    pub(super) group: u16,
    pub(super) bytes: Bytes,
    frames: usize,
}

#[derive(Debug)]
struct Block {
    bytes: Bytes,
    /// Frames that end in it.
    frames: usize,
}

/// Shorter pieces are copied next to their heads, whatever the threshold: a walk past thousands of blocks
/// for each packet costs more. (At 1 KiB a payload, 2068 ns a frame for both ends by handle.)
const MIN_BLOCK: usize = 16 << 10;
/// The size of the chunks that heads and small payloads are staged in.
const ROOM_BYTES: usize = 64 << 10;

/// Returns the pool of buffers in which heads and small payloads are staged. The limits of links bound it.
pub(super) fn rooms() -> Pool {
    Pool::new(ROOM_BYTES, usize::MAX)
}

/// Splits off the first transmit, together with the following ones that could share its block: small frames of its group to
/// the same recipients.
pub(super) fn split_run<'a>(transmits: &mut &'a [Transmit]) -> Option<Run<'a>> {
    let first = transmits.first()?;
    let mut small_bytes = 0;
    let mut len = 0;
    for Transmit { to, head, body } in *transmits {
        let body_len = body.len();
        let bytes = small_bytes + Head::BYTES + body_len;
        if *to != first.to || head.group != first.head.group || body_len >= MIN_BLOCK || bytes > ROOM_BYTES {
            break;
        }
        small_bytes = bytes;
        len += 1;
    }
    Some(Run { transmits: transmits.split_off(..len.max(1))?, small_bytes })
}

impl Outgoing {
    /// Queues this node's hello, which is not counted as a frame.
    pub(super) fn open(&mut self, hello: &Head) {
        debug_assert!(self.is_empty(), "a hello comes first");
        self.block(Bytes::copy_from_slice(hello.as_bytes()), 0);
    }

    /// Queues a frame. Each byte of a payload is copied once by quinn, into its packet, and once more if
    /// the payload is small.
    pub(super) fn push(
        &mut self,
        head: &Head,
        body: &Payload,
        gather_threshold: usize,
        rooms: &mut Pool,
        counters: &mut Counters,
    ) {
        self.append(head.as_bytes(), rooms);
        if !body.is_empty() {
            counters.copied_bytes += body.len() as u64;
            for piece in body.pieces() {
                if piece.len() < gather_threshold.clamp(MIN_BLOCK, ROOM_BYTES) {
                    counters.copied_bytes += piece.len() as u64;
                    self.append(piece, rooms);
                } else {
                    self.seal();
                    self.block(piece.clone(), 0);
                }
            }
        }
        match self.blocks.back_mut().filter(|_| self.stage.is_empty()) {
            Some(last) => last.frames += 1,
            None => self.staged_frames += 1,
        }
        counters.sent_frames += 1;
    }

    /// Queues frames by handle. Only quinn copies them, into its packets.
    pub(super) fn push_shared(&mut self, shared: &SharedFrames, counters: &mut Counters) {
        self.seal();
        self.block(shared.bytes.clone(), shared.frames);
        counters.copied_bytes += (shared.bytes.len() - shared.frames * Head::BYTES) as u64;
        counters.sent_frames += shared.frames as u64;
    }

    /// Returns the bytes to send next, if any wait.
    pub(super) fn next(&mut self) -> Option<&mut Bytes> {
        if self.blocks.is_empty() {
            self.seal();
        }
        self.blocks.front_mut().map(|block| &mut block.bytes)
    }

    /// The stream took `bytes` from the front of [`next`](Self::next).
    pub(super) fn took(&mut self, bytes: usize) {
        self.bytes -= bytes;
        if self.blocks.front().is_some_and(|block| block.bytes.is_empty()) {
            self.blocks.pop_front();
        }
    }

    /// Returns the number of frames that are lost if the connection is. Frames that quinn has taken are not known.
    pub(super) fn frames(&self) -> usize {
        self.blocks.iter().map(|block| block.frames).sum::<usize>() + self.staged_frames
    }

    fn append(&mut self, bytes: &[u8], rooms: &mut Pool) {
        if !self.stage.fits(bytes.len()) {
            self.seal();
        }
        self.stage.append(bytes, rooms);
    }

    /// Gives the staging buffer back to the pool, if it came from there.
    pub(super) fn close(&mut self, rooms: &mut Pool) {
        self.stage.close(rooms);
        *self = Self::default();
    }

    /// Turns the staged bytes into a block.
    fn seal(&mut self) {
        if !self.stage.is_empty() {
            let bytes = self.stage.take();
            let frames = std::mem::take(&mut self.staged_frames);
            self.block(bytes, frames);
        }
    }

    fn block(&mut self, bytes: Bytes, frames: usize) {
        if !bytes.is_empty() {
            self.bytes += bytes.len();
            self.blocks.push_back(Block { bytes, frames });
        }
    }

    /// Bytes that the stream has not taken.
    pub(super) fn queued_bytes(&self) -> usize {
        self.bytes + self.stage.0.len()
    }

    /// Returns whether everything was taken.
    pub(super) fn is_empty(&self) -> bool {
        self.queued_bytes() == 0
    }
}

impl Stage {
    /// Returns whether `len` bytes more fit into the buffer.
    fn fits(&self, len: usize) -> bool {
        self.0.capacity() - self.0.len() >= len
    }

    /// Adds `bytes`, which must fit into an empty buffer. If they do not fit into this one, take the staged bytes
    /// first.
    #[inline(always)]
    pub(super) fn append(&mut self, bytes: &[u8], rooms: &mut Pool) {
        if !self.fits(bytes.len()) {
            self.renew(rooms);
        }
        self.0.extend_from_slice(bytes);
    }

    #[cold]
    fn renew(&mut self, rooms: &mut Pool) {
        debug_assert!(self.is_empty(), "it would be lost");
        self.close(rooms);
        self.0 = rooms.take().expect("a pool without a limit");
    }

    /// A frame by itself, for a datagram.
    pub(super) fn frame(&mut self, head: &Head, body: &Payload, rooms: &mut Pool) -> Bytes {
        if !self.fits(Head::BYTES + body.len()) {
            self.renew(rooms);
        }
        self.append_frame(head, body);
        self.take()
    }

    /// Stages a run from [`split_run`], if it is long enough for a block of its own.
    #[inline(never)]
    pub(super) fn share(&mut self, run: Run<'_>, rooms: &mut Pool, counters: &mut Counters) -> Option<SharedFrames> {
        let Run { transmits, small_bytes: bytes } = run;
        if bytes < MIN_BLOCK {
            return None;
        }
        if !self.fits(bytes) {
            self.renew(rooms);
        }
        for Transmit { head, body, .. } in transmits {
            self.append_frame(head, body);
        }
        counters.copied_bytes += (bytes - transmits.len() * Head::BYTES) as u64;
        Some(SharedFrames { group: transmits[0].head.group, bytes: self.take(), frames: transmits.len() })
    }

    /// Adds a frame that [`fits`](Self::fits).
    #[inline(always)]
    fn append_frame(&mut self, head: &Head, body: &Payload) {
        self.0.extend_from_slice(head.as_bytes());
        match body {
            Payload::Whole(bytes) => self.0.extend_from_slice(bytes),
            Payload::Pieces(pieces) => pieces.iter().for_each(|piece| self.0.extend_from_slice(piece)),
        }
    }

    /// Takes the staged bytes; more may follow behind them.
    fn take(&mut self) -> Bytes {
        self.0.split().freeze()
    }

    /// Returns the buffer to the pool.
    pub(super) fn close(&mut self, rooms: &mut Pool) {
        if self.0.capacity() > 0 {
            rooms.give(std::mem::take(&mut self.0));
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{NodeId, PeerSet, Recipients};

    use super::*;

    const BOTH: Recipients = Recipients::Peers(PeerSet::first(2));

    fn transmits(count: usize, to: Recipients, group: u16, len: usize) -> Vec<Transmit> {
        let head = Head { group, ..Head::default() };
        (0..count).map(|number| Transmit { to, head, body: Bytes::from(vec![number as u8; len]).into() }).collect()
    }

    #[test]
    fn only_long_runs_of_small_frames_to_the_same_peers_are_staged_together() {
        let (mut stage, mut rooms, mut counters) = (Stage::default(), rooms(), Counters::default());
        let len = 1024 - Head::BYTES;
        let all = [
            transmits(20, Recipients::One(NodeId(0)), 0, len),
            transmits(15, BOTH, 0, len),
            transmits(80, BOTH, 1, len),
            transmits(2, BOTH, 1, MIN_BLOCK),
        ];
        let mut rest = &all.concat()[..];
        let runs = std::iter::from_fn(|| split_run(&mut rest));
        let shared = runs.map(|run| (run.transmits.len(), stage.share(run, &mut rooms, &mut counters).is_some()));
        let expected = [(20, true), (15, false), (64, true), (16, true), (1, false), (1, false)];
        assert_eq!(shared.collect::<Vec<_>>(), expected);
        assert_eq!(counters.copied_bytes as usize, 100 * len);
    }

    #[test]
    fn shared_frames_keep_their_place_among_the_others() {
        let (mut outgoing, mut rooms, mut counters) = (Outgoing::default(), rooms(), Counters::default());
        let long = transmits(2, BOTH, 0, 9000);
        let shared = Stage::default().share(split_run(&mut &long[..]).unwrap(), &mut rooms, &mut counters);
        push(&mut outgoing, 5, &mut rooms, &mut counters);
        outgoing.push_shared(&shared.expect("a long run"), &mut counters);
        push(&mut outgoing, 7, &mut rooms, &mut counters);
        assert_eq!((counters.sent_frames, outgoing.frames(), counters.copied_bytes), (4, 4, 2 * (5 + 18_000 + 7)));
        let mut taken = Vec::new();
        while let Some(block) = outgoing.next().map(std::mem::take) {
            taken.extend_from_slice(&block);
            outgoing.took(block.len());
        }
        let bodies = [vec![5; 5], vec![0; 9000], vec![1; 9000], vec![7; 7]];
        assert_eq!(taken, bodies.map(|body| [vec![0; Head::BYTES], body].concat()).concat());
    }

    /// Pushes a frame with `len` bytes of payload.
    fn push(outgoing: &mut Outgoing, len: usize, rooms: &mut Pool, counters: &mut Counters) {
        let body = Bytes::from(vec![len as u8; len]).into();
        outgoing.push(&Head::default(), &body, 1024, rooms, counters);
    }

    #[test]
    fn frames_go_in_order_in_few_blocks() {
        let (mut outgoing, mut rooms, mut counters) = (Outgoing::default(), rooms(), Counters::default());
        let lengths = [0, 5, 1000, MIN_BLOCK - 1, MIN_BLOCK, 70, 70_000];
        for len in lengths {
            push(&mut outgoing, len, &mut rooms, &mut counters);
        }
        let (mut taken, mut blocks) = (Vec::new(), 0);
        while let Some(block) = outgoing.next() {
            // Takes a part only, like a stream whose window is nearly full.
            let part = block.len().min(9000);
            taken.extend_from_slice(&block.split_to(part));
            blocks += usize::from(block.is_empty());
            outgoing.took(part);
        }
        let expected = lengths.iter().flat_map(|&len| [vec![0; Head::BYTES], vec![len as u8; len]].concat());
        assert_eq!(taken, expected.collect::<Vec<u8>>());
        assert!(blocks <= 5, "two by handle, and what is between them: {blocks}");
        let small: usize = lengths.iter().filter(|&&len| len < MIN_BLOCK).sum();
        assert_eq!(counters.copied_bytes as usize, lengths.iter().sum::<usize>() + small);
        assert!(outgoing.is_empty() && outgoing.frames() == 0);
    }

    #[test]
    fn frames_not_taken_count_as_lost() {
        let (mut outgoing, mut rooms, mut counters) = (Outgoing::default(), rooms(), Counters::default());
        for len in [90_000, 90_000, 90_000] {
            push(&mut outgoing, len, &mut rooms, &mut counters);
        }
        assert_eq!((counters.sent_frames, outgoing.frames()), (3, 3));
        let head = outgoing.next().expect("three frames wait");
        let len = head.split_to(Head::BYTES).len();
        outgoing.took(len);
        assert_eq!(outgoing.frames(), 3, "a frame is gone with its last byte");
        let body = outgoing.next().expect("its payload");
        let len = body.split_to(90_000).len();
        outgoing.took(len);
        outgoing.close(&mut rooms);
        assert!(outgoing.is_empty());
        assert_eq!(rooms.home(), 1, "the room comes back");
    }
}
