//! The outgoing side of one peer: one list being written by the kernel, and one being filled.

use bytes::Bytes;
use quorumbench_protocols::{Head, Payload, Transmit};
use zerocopy::IntoBytes;

use crate::gather::Gather;
use crate::{Counters, Options};

/// Frames for one peer. At most one write is under way, because two might be reordered; what comes
/// meanwhile is gathered for the next.
#[derive(Debug, Default)]
pub struct Link {
    filling: Gather,
    flying: Gather,
    /// Bytes of `flying` that were written.
    written: usize,
}

impl Link {
    /// Queues the hello of a new connection, which is not counted as a frame.
    pub fn open(&mut self, hello: &Head) {
        debug_assert!(self.is_empty(), "a hello comes first");
        self.filling.append(hello.as_bytes());
    }

    /// Queues a frame, or drops and counts it if the link is full.
    pub fn push(&mut self, head: &Head, body: &Payload, options: &Options, counters: &mut Counters) {
        let bytes = Head::BYTES + body.len();
        if !self.is_empty() && self.queued_bytes() + bytes > options.link_bytes {
            counters.dropped_frames += 1;
            return;
        }
        counters.copied_bytes += self.filling.push(head, body, options.gather_threshold) as u64;
        counters.sent_frames += 1;
        counters.sent_bytes += bytes as u64;
    }

    /// Queues several frames, as [`push`](Self::push) does. If they are `encoded` already and all fit, it copies nothing.
    pub(crate) fn push_all(
        &mut self,
        mut run: &[Transmit],
        encoded: Option<&Bytes>,
        options: &Options,
        counters: &mut Counters,
    ) {
        if let Some(encoded) = encoded
            && self.queued_bytes() + encoded.len() <= options.link_bytes
        {
            self.filling.push_encoded(run.len(), encoded);
            counters.sent_frames += run.len() as u64;
            counters.sent_bytes += encoded.len() as u64;
            return;
        }
        loop {
            let before = self.queued_bytes();
            let frames =
                self.filling.push_small(run, options.gather_threshold, options.link_bytes.saturating_sub(before));
            let bytes = self.queued_bytes() - before;
            counters.copied_bytes += (bytes - frames * Head::BYTES) as u64;
            counters.sent_frames += frames as u64;
            counters.sent_bytes += bytes as u64;
            let Some((Transmit { head, body, .. }, rest)) = run[frames..].split_first() else { return };
            self.push(head, body, options, counters);
            run = rest;
        }
    }

    /// Returns the runs of bytes to write now; nothing if the link is empty. Call it when no write is under way. The
    /// runs stay in place until [`wrote`](Self::wrote) or [`reset`](Self::reset).
    pub fn to_write(&mut self) -> impl Iterator<Item = &[u8]> {
        if self.written == self.flying.bytes() {
            self.flying.clear_for_more();
            self.written = 0;
            std::mem::swap(&mut self.filling, &mut self.flying);
        }
        self.flying.runs(self.written)
    }

    /// Returns an upper bound on the number of runs from [`to_write`](Self::to_write).
    pub fn most_runs(&self) -> usize {
        self.flying.most_runs().max(self.filling.most_runs())
    }

    /// The write has taken `bytes`; a short one is continued by the next [`to_write`](Self::to_write).
    pub fn wrote(&mut self, bytes: usize) {
        self.written += bytes;
        debug_assert!(self.written <= self.flying.bytes(), "no more can be written than was there");
        if self.written == self.flying.bytes() {
            // Under a backlog, the list would grow again at once, and fault its pages in anew.
            self.flying.clear_for_more();
            self.written = 0;
            if self.filling.is_empty() {
                self.flying.clear();
                self.filling.clear();
                // The list that was just written is still in the cache.
                std::mem::swap(&mut self.filling, &mut self.flying);
            }
        }
    }

    /// Drops all unwritten frames of a lost connection, because half a frame cannot be continued on another. Returns
    /// their number.
    pub fn reset(&mut self) -> usize {
        let lost = self.flying.frames() + self.filling.frames();
        self.flying.clear();
        self.filling.clear();
        self.written = 0;
        lost
    }

    /// Bytes queued and not yet written.
    pub fn queued_bytes(&self) -> usize {
        self.filling.bytes() + self.flying.bytes() - self.written
    }

    /// Returns whether everything was written.
    pub fn is_empty(&self) -> bool {
        self.queued_bytes() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn one_list_flies_while_the_next_is_filled() {
        let (options, mut counters) = (Options::default(), Counters::default());
        let mut link = Link::default();
        let body = Payload::from(Bytes::from_static(b"0123456789"));
        link.push(&Head::default(), &body, &options, &mut counters);
        assert_eq!(link.to_write().map(<[u8]>::len).sum::<usize>(), 74);
        link.push(&Head::default(), &body, &options, &mut counters);
        link.wrote(70);
        assert_eq!(link.to_write().flatten().copied().collect::<Vec<u8>>(), b"6789", "a short write goes on");
        link.wrote(4);
        assert_eq!(link.to_write().map(<[u8]>::len).sum::<usize>(), 74);
        link.wrote(74);
        assert!(link.is_empty() && link.to_write().next().is_none());
        assert_eq!((counters.sent_frames, counters.sent_bytes, counters.copied_bytes), (2, 148, 20));
    }

    #[test]
    fn a_hello_is_written_and_not_counted() {
        let (options, mut counters) = (Options::default(), Counters::default());
        let mut link = Link::default();
        link.open(&Head::default());
        link.push(&Head::default(), &Payload::EMPTY, &options, &mut counters);
        assert_eq!(link.to_write().map(<[u8]>::len).sum::<usize>(), 128);
        assert_eq!((counters.sent_frames, link.reset()), (1, 1));
    }

    #[test]
    fn a_full_link_drops_and_counts() {
        let (options, mut counters) = (Options { link_bytes: 100, ..Options::default() }, Counters::default());
        let mut link = Link::default();
        let big = Payload::from(Bytes::from(vec![0; 1000]));
        link.push(&Head::default(), &big, &options, &mut counters);
        assert_eq!(counters.dropped_frames, 0, "one frame always fits, however long");
        link.push(&Head::default(), &Payload::EMPTY, &options, &mut counters);
        assert_eq!((counters.dropped_frames, counters.sent_frames), (1, 1));
        assert_eq!(link.reset(), 1);
        assert!(link.is_empty());
    }
}
