//! From received bytes to frames: heads are copied out, payloads are sliced.

use std::mem::ManuallyDrop;
use std::ops::Deref;

use bytes::{Buf, Bytes, BytesMut};
use quorumbench_protocols::{Frame, Head, Payload};
use zerocopy::FromBytes;

/// Cuts one connection's bytes into frames.
///
/// Feed it a chunk whose unread bytes grow at the end: [`frames`](Self::frames) takes what is whole
/// from the front and leaves the rest in place, so that only a frame at the end of a chunk is ever
/// in two pieces. When the chunk is full, [`turn_over`](Self::turn_over) takes that rest.
#[derive(Debug)]
pub struct Framer {
    max_body: usize,
    /// A frame that began in an earlier chunk.
    begun: Begun,
}

/// Bytes of a connection, in order, that payloads can be sliced from.
pub trait Received: Buf + Deref<Target = [u8]> {
    /// Takes the next `len` bytes, which must be available.
    fn cut(&mut self, len: usize) -> Bytes;
}

impl Received for BytesMut {
    fn cut(&mut self, len: usize) -> Bytes {
        self.split_to(len).freeze()
    }
}

impl Received for Bytes {
    fn cut(&mut self, len: usize) -> Bytes {
        self.split_to(len)
    }
}

/// A frame whose end has not arrived.
#[derive(Debug)]
enum Begun {
    Nothing,
    Head { bytes: [u8; Head::BYTES], filled: usize },
    Body { head: Head, pieces: Vec<Bytes>, missing: usize },
}

/// A length that no frame has. The connection is beyond repair: nobody knows where the next frame starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLong {
    /// The payload's length as the head claims it.
    pub body_len: usize,
    /// The longest payload allowed.
    pub max_body: usize,
}

impl Framer {
    /// A framer at the start of a connection.
    pub fn new(max_body: usize) -> Self {
        Self { max_body, begun: Begun::Nothing }
    }

    /// Appends the frames that are whole in `received` to `inbox`, and leaves the rest.
    ///
    /// # Errors
    /// [`TooLong`] at the first head that claims more than `max_body`; the frames before it are in `inbox`.
    pub fn frames(&mut self, received: &mut impl Received, inbox: &mut Vec<Frame>) -> Result<(), TooLong> {
        self.continue_begun(received, inbox, false)?;
        if !matches!(self.begun, Begun::Nothing) {
            return Ok(());
        }
        let (count, len, outcome) = self.whole_frames(received);
        if count == 0 {
            return outcome;
        }
        // Cutting a chunk costs three times as much as slicing what was cut, so all whole frames are cut at once.
        let whole = &received.cut(len);
        let mut end = 0;
        inbox.extend((0..count).map(move |_| {
            let head = &whole[end..][..Head::BYTES];
            let start = end;
            end += Head::BYTES + body_len(head);
            // The head is read last, straight into its frame. Before the slice, it would be saved on the stack.
            let body = if body_len(head) == 0 { Payload::EMPTY } else { payload_of(whole.slice(start..end)) };
            Frame { head: read_head(head), body }
        }));
        outcome
    }

    /// Carries `rest`, the beginning of a frame, over from a full chunk to the next.
    ///
    /// # Errors
    /// [`TooLong`] if its head says so.
    pub fn turn_over(&mut self, mut rest: impl Received) -> Result<(), TooLong> {
        self.continue_begun(&mut rest, &mut Vec::new(), true)?;
        if rest.is_empty() {
            return Ok(());
        }
        self.begun = if rest.len() < Head::BYTES {
            let mut bytes = [0; Head::BYTES];
            bytes[..rest.len()].copy_from_slice(&rest);
            Begun::Head { bytes, filled: rest.len() }
        } else {
            let head = read_head(&rest);
            self.check(head.body_len as usize)?;
            rest.advance(Head::BYTES);
            let missing = head.body_len as usize - rest.len();
            let pieces = if rest.is_empty() { Vec::new() } else { vec![rest.cut(rest.len())] };
            Begun::Body { head, pieces, missing }
        };
        Ok(())
    }

    /// Continues a frame that began in an earlier chunk. Takes a part of a payload only if the chunk is `full`: with a
    /// piece for each read, a peer that sends byte by byte could make this node hold many times what it sent.
    fn continue_begun(
        &mut self,
        received: &mut impl Received,
        inbox: &mut Vec<Frame>,
        full: bool,
    ) -> Result<(), TooLong> {
        if let Begun::Head { bytes, filled } = &mut self.begun {
            let more = received.len().min(Head::BYTES - *filled);
            bytes[*filled..*filled + more].copy_from_slice(&received[..more]);
            *filled += more;
            received.advance(more);
            if *filled < Head::BYTES {
                return Ok(());
            }
            let head = read_head(&bytes[..]);
            self.check(head.body_len as usize)?;
            self.begun = Begun::Body { head, pieces: Vec::new(), missing: head.body_len as usize };
        }
        if let Begun::Body { head, pieces, missing } = &mut self.begun {
            let more = received.len().min(*missing);
            if more < *missing && !full {
                return Ok(());
            }
            if more > 0 {
                pieces.push(received.cut(more));
                *missing -= more;
            }
            if *missing == 0 {
                let body = match pieces.len() {
                    0 => Payload::EMPTY,
                    1 => Payload::Whole(pieces.remove(0)),
                    _ => Payload::Pieces(std::mem::take(pieces).into()),
                };
                inbox.push(Frame { head: *head, body });
                self.begun = Begun::Nothing;
            }
        }
        Ok(())
    }

    /// Returns the number and the bytes of the whole frames at the front, and the error of the head after them.
    fn whole_frames(&self, bytes: &[u8]) -> (usize, usize, Result<(), TooLong>) {
        let mut rest = bytes;
        let mut count = 0;
        let outcome = loop {
            if rest.len() < Head::BYTES {
                break Ok(());
            }
            let len = body_len(rest);
            if let Err(too_long) = self.check(len) {
                break Err(too_long);
            }
            if rest.len() - Head::BYTES < len {
                break Ok(());
            }
            // Most frames are as long as the one before. With a fixed step, the processor need not wait for each length.
            while let Some(after) = rest.get(Head::BYTES + len..)
                && body_len(rest) == len
            {
                rest = after;
                count += 1;
            }
        };
        (count, bytes.len() - rest.len(), outcome)
    }

    fn check(&self, body_len: usize) -> Result<(), TooLong> {
        if body_len > self.max_body { Err(TooLong { body_len, max_body: self.max_body }) } else { Ok(()) }
    }
}

/// Removes the head from the bytes of a frame.
#[inline(always)]
fn payload_of(frame: Bytes) -> Payload {
    // With `ManuallyDrop`, no unwind path needs the value, so it stays in registers. On the stack, moving it would cause a
    // store-forwarding stall.
    let mut frame = ManuallyDrop::new(frame);
    frame.advance(Head::BYTES);
    Payload::Whole(ManuallyDrop::into_inner(frame))
}

/// The payload's length in the head at the front of `bytes`, which holds at least one.
fn body_len(bytes: &[u8]) -> usize {
    u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]) as usize
}

/// The head at the front of `bytes`, which holds at least one.
#[inline(always)]
fn read_head(bytes: &[u8]) -> Head {
    Head::read_from_prefix(bytes).expect("a whole head").0
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumbench_protocols::Prng;
    use zerocopy::IntoBytes;

    fn encoded(lengths: &[usize]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (number, &len) in lengths.iter().enumerate() {
            let head = Head { body_len: len as u32, words: [number as u64; 6], ..Head::default() };
            bytes.extend_from_slice(head.as_bytes());
            bytes.extend((0..len).map(|at| (at + number) as u8));
        }
        bytes
    }

    fn check(frames: &[Frame], lengths: &[usize]) {
        assert_eq!(frames.len(), lengths.len());
        for (number, (frame, &len)) in frames.iter().zip(lengths).enumerate() {
            assert_eq!((frame.head.words[0], frame.body.len()), (number as u64, len));
            let body: Vec<u8> = frame.body.pieces().iter().flatten().copied().collect();
            assert!(body.iter().enumerate().all(|(at, &byte)| byte == (at + number) as u8));
        }
    }

    #[test]
    fn frames_in_one_chunk_are_whole_and_not_moved() {
        let lengths = [0, 5, 100, 0, 64];
        let mut received = BytesMut::from(&encoded(&lengths)[..]);
        let chunk = received.as_ptr() as usize;
        let mut inbox = Vec::new();
        Framer::new(1000).frames(&mut received, &mut inbox).expect("well formed");
        check(&inbox, &lengths);
        let Payload::Whole(body) = &inbox[1].body else { panic!("whole") };
        assert_eq!(body.as_ptr() as usize, chunk + 2 * Head::BYTES, "sliced in place");
    }

    /// The frames do not depend on how the bytes are cut into reads and chunks.
    #[test]
    fn frames_decode_however_the_stream_is_split() {
        let mut prng = Prng::new(7);
        for _ in 0..500 {
            let lengths: Vec<usize> = (0..prng.below(8)).map(|_| prng.below(300) as usize).collect();
            let bytes = encoded(&lengths);
            let (mut framer, mut inbox, mut at) = (Framer::new(300), Vec::new(), 0);
            let mut chunk = BytesMut::new();
            while at < bytes.len() {
                let read = (1 + prng.below(200) as usize).min(bytes.len() - at);
                chunk.extend_from_slice(&bytes[at..at + read]);
                at += read;
                framer.frames(&mut chunk, &mut inbox).expect("well formed");
                if prng.below(3) == 0 {
                    framer.turn_over(std::mem::take(&mut chunk)).expect("well formed");
                }
            }
            check(&inbox, &lengths);
        }
    }

    #[test]
    fn a_payload_has_a_piece_a_chunk_however_it_trickles_in() {
        let bytes = encoded(&[1000]);
        let (mut framer, mut inbox, mut starts) = (Framer::new(1000), Vec::new(), Vec::new());
        for chunk_bytes in bytes.chunks(300) {
            let mut chunk = BytesMut::with_capacity(300);
            starts.push(chunk.as_ptr() as usize);
            for &byte in chunk_bytes {
                chunk.extend_from_slice(&[byte]);
                framer.frames(&mut chunk, &mut inbox).expect("well formed");
            }
            framer.turn_over(chunk).expect("well formed");
        }
        check(&inbox, &[1000]);
        starts[0] += Head::BYTES;
        let pieces: Vec<usize> = inbox[0].body.pieces().iter().map(|piece| piece.as_ptr() as usize).collect();
        assert_eq!(pieces, starts, "each where it was received");
    }

    #[test]
    fn a_length_beyond_the_limit_is_refused_before_anything_is_reserved() {
        let mut bytes = encoded(&[3]);
        bytes.extend_from_slice(Head { body_len: u32::MAX, ..Head::default() }.as_bytes());
        for cut in [bytes.len(), bytes.len() - 10] {
            let (mut framer, mut inbox) = (Framer::new(100), Vec::new());
            let mut first = BytesMut::from(&bytes[..cut]);
            let mut outcome = framer.frames(&mut first, &mut inbox);
            if outcome.is_ok() {
                framer.turn_over(first).expect("only part of a head");
                outcome = framer.frames(&mut BytesMut::from(&bytes[cut..]), &mut inbox);
            }
            assert_eq!(outcome, Err(TooLong { body_len: u32::MAX as usize, max_body: 100 }));
            assert_eq!(inbox.len(), 1, "what came before is kept");
        }
    }
}
