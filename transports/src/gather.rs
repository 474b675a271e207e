//! The gather list of one write, to a peer or a file: heads and small payloads side by side, large payloads by handle.

use bytes::Bytes;
use quorumbench_protocols::{Head, Payload, Transmit};
use zerocopy::IntoBytes;

/// Frames on their way to one peer, or records to a file.
///
/// A gather list's entry costs more than copying a few hundred bytes does, so payloads below a
/// threshold are copied next to their heads (and counted); the others are held by handle until the
/// kernel has them.
#[derive(Debug, Default)]
pub struct Gather {
    /// Heads and small payloads, in order.
    staged: Vec<u8>,
    /// Large payloads, in order.
    held: Vec<Held>,
    bytes: usize,
    frames: usize,
}

#[derive(Debug)]
struct Held {
    /// The offset in `staged` that it comes before.
    at: usize,
    /// Bytes of the whole list up to its end.
    end: usize,
    bytes: Bytes,
}

impl Gather {
    /// Adds a frame, and returns how many payload bytes it copied.
    pub fn push(&mut self, head: &Head, body: &Payload, threshold: usize) -> usize {
        self.append(head.as_bytes());
        self.frames += 1;
        self.append_payload(body, threshold)
    }

    /// Copies frames from the front of `run`, as long as their payloads are below the threshold and `room` has their bytes. Returns
    /// their number.
    pub(crate) fn push_small(&mut self, run: &[Transmit], threshold: usize, room: usize) -> usize {
        let start = self.staged.len();
        let mut frames = 0;
        for Transmit { head, body, .. } in run {
            let Payload::Whole(body) = body else { break };
            if body.len() >= threshold || self.staged.len() - start + Head::BYTES + body.len() > room {
                break;
            }
            self.staged.extend_from_slice(head.as_bytes());
            self.staged.extend_from_slice(body);
            frames += 1;
        }
        self.bytes += self.staged.len() - start;
        self.frames += frames;
        frames
    }

    /// Adds so many frames that are encoded already, by handle.
    pub(crate) fn push_encoded(&mut self, frames: usize, encoded: &Bytes) {
        self.frames += frames;
        self.bytes += encoded.len();
        self.held.push(Held { at: self.staged.len(), end: self.bytes, bytes: encoded.clone() });
    }

    /// Adds bytes that belong to no frame: a hello, a record's header, or padding.
    #[inline(always)]
    pub fn append(&mut self, bytes: &[u8]) {
        self.staged.extend_from_slice(bytes);
        self.bytes += bytes.len();
    }

    /// Returns the bytes before the first payload that is held.
    pub(crate) fn front_mut(&mut self) -> &mut [u8] {
        let len = self.held.first().map_or(self.staged.len(), |held| held.at);
        &mut self.staged[..len]
    }

    /// Adds a payload without a head: pieces of fewer than `threshold` bytes are copied, the others held. Returns how
    /// many bytes it copied.
    #[inline]
    pub fn append_payload(&mut self, body: &Payload, threshold: usize) -> usize {
        let mut copied = 0;
        if body.is_empty() {
            return copied;
        }
        for piece in body.pieces() {
            if piece.len() < threshold {
                self.staged.extend_from_slice(piece);
                copied += piece.len();
            } else if !piece.is_empty() {
                let end = self.bytes + piece.len();
                self.held.push(Held { at: self.staged.len(), end, bytes: piece.clone() });
            }
            self.bytes += piece.len();
        }
        copied
    }

    /// The contiguous runs in order, after the first `skip` bytes.
    pub fn runs(&self, skip: usize) -> impl Iterator<Item = &[u8]> {
        // A long list is written in many parts, so the written ones are skipped without a scan.
        let over = self.held.partition_point(|held| held.end <= skip);
        let (mut from, mut skip) = self.held[..over].last().map_or((0, skip), |held| (held.at, skip - held.end));
        let ends = self.held[over..].iter().map(|held| (held.at, &held.bytes[..]));
        let runs = ends.chain([(self.staged.len(), &[][..])]).flat_map(move |(end, held)| {
            let run = &self.staged[from..end];
            from = end;
            [run, held]
        });
        runs.filter_map(move |run| {
            let skipped = run.len().min(skip);
            skip -= skipped;
            (run.len() > skipped).then(|| &run[skipped..])
        })
    }

    /// Returns an upper bound on the number of runs.
    pub fn most_runs(&self) -> usize {
        2 * self.held.len() + 1
    }

    /// Bytes in all.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Frames in all.
    pub fn frames(&self) -> usize {
        self.frames
    }

    /// Returns whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Empties the list and keeps its memory, unless a burst made that large.
    pub fn clear(&mut self) {
        self.clear_for_more();
        self.staged.shrink_to(KEPT_BYTES);
    }

    /// Empties the list and keeps all its memory.
    pub(crate) fn clear_for_more(&mut self) {
        self.staged.clear();
        self.held.clear();
        (self.bytes, self.frames) = (0, 0);
    }
}

/// Bytes that a cleared list keeps to be filled again.
const KEPT_BYTES: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_payloads_are_copied_and_large_ones_are_held() {
        let mut gather = Gather::default();
        let (small, large) = (Bytes::from_static(b"small"), Bytes::from(vec![7; 600]));
        let push = |gather: &mut Gather, body: &Payload| gather.push(&Head::default(), body, 512);
        assert_eq!(push(&mut gather, &small.clone().into()), 5);
        assert_eq!(push(&mut gather, &large.clone().into()), 0);
        assert_eq!(push(&mut gather, &Payload::EMPTY), 0);
        assert_eq!(push(&mut gather, &Payload::Pieces([large.clone(), small.clone()].into())), 5);
        let runs: Vec<&[u8]> = gather.runs(0).collect();
        assert_eq!(runs.iter().map(|run| run.len()).collect::<Vec<_>>(), [64 + 5 + 64, 600, 64 + 64, 600, 5]);
        assert!(runs.len() <= gather.most_runs());
        assert_eq!(runs[1].as_ptr(), large.as_ptr(), "held, not copied");
        assert_eq!((gather.bytes(), gather.frames()), (4 * 64 + 2 * 600 + 10, 4));
        gather.clear();
        assert!(gather.is_empty() && gather.runs(0).next().is_none());
    }

    #[test]
    fn bytes_without_a_head_are_nobody_s_frame() {
        let (mut gather, large) = (Gather::default(), Bytes::from(vec![7; 600]));
        gather.append(b"header");
        assert_eq!(gather.append_payload(&large.into(), 512), 0);
        gather.append(&[0; 4]);
        assert_eq!(gather.runs(0).map(<[u8]>::len).collect::<Vec<_>>(), [6, 600, 4]);
        assert_eq!((gather.bytes(), gather.frames()), (610, 0));
    }

    #[test]
    fn written_bytes_are_skipped() {
        let mut gather = Gather::default();
        for len in [0, 3, 700, 20] {
            gather.push(&Head::default(), &Bytes::from(vec![len as u8; len]).into(), 512);
        }
        let all: Vec<u8> = gather.runs(0).flatten().copied().collect();
        for skip in 0..=all.len() {
            assert_eq!(gather.runs(skip).flatten().copied().collect::<Vec<u8>>(), all[skip..]);
        }
    }
}
