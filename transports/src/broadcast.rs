//! Small frames that go to several peers: they are encoded once, and all links hold the same bytes.

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::{Head, Transmit};
use zerocopy::IntoBytes;

use crate::Counters;

/// Encodes the frames of a turn, in memory that it uses again once every link has written them.
#[derive(Debug, Default)]
pub(crate) struct Broadcast {
    buffer: BytesMut,
    /// The size of the buffer's allocation.
    capacity: usize,
}

impl Broadcast {
    /// Returns the bytes of frames that have the same recipients. `None` if it is cheaper that each link gathers them, or if a payload
    /// is too large to be copied.
    #[inline]
    pub(crate) fn encode(&mut self, run: &[Transmit], threshold: usize, counters: &mut Counters) -> Option<Bytes> {
        if run.len() < MIN_FRAMES || run[0].to.iter().nth(1).is_none() {
            return None;
        }
        self.encode_small(run, threshold, counters)
    }

    #[inline(never)]
    fn encode_small(&mut self, run: &[Transmit], threshold: usize, counters: &mut Counters) -> Option<Bytes> {
        let mut payload_bytes = 0;
        for Transmit { body, .. } in run {
            if body.len() >= threshold {
                return None;
            }
            payload_bytes += body.len();
        }
        let len = run.len() * Head::BYTES + payload_bytes;
        if len > MAX_BYTES {
            return None;
        }
        // Asking for the whole allocation moves back to its start, which is the most likely to be in the cache.
        if len > self.capacity || !self.buffer.try_reclaim(self.capacity) {
            self.capacity = len.next_power_of_two();
            self.buffer = BytesMut::with_capacity(self.capacity);
        }
        for Transmit { head, body, .. } in run {
            self.buffer.extend_from_slice(head.as_bytes());
            body.pieces().iter().for_each(|piece| self.buffer.extend_from_slice(piece));
        }
        counters.copied_bytes += payload_bytes as u64;
        Some(self.buffer.split().freeze())
    }
}

/// The fewest frames whose copies cost more than a further entry in each link's gather list.
const MIN_FRAMES: usize = 16;
/// The most bytes that are encoded at once, which limits the memory that stays allocated after a burst.
const MAX_BYTES: usize = 2 << 20;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{NodeId, Payload, PeerSet, Recipients};

    use super::*;
    use crate::Options;
    use crate::link::Link;

    const THRESHOLD: usize = 100;

    fn run_of(frames: usize, to: Recipients, body: &Payload) -> Vec<Transmit> {
        let head = |index: usize| Head { body_len: body.len() as u32, words: [index as u64; 6], ..Head::default() };
        (0..frames).map(|index| Transmit { to, head: head(index), body: body.clone() }).collect()
    }

    fn both() -> Recipients {
        Recipients::Peers(PeerSet::first(2))
    }

    #[test]
    fn a_link_writes_the_same_bytes_as_if_it_had_gathered_the_frames() {
        let pieces = Payload::Pieces([Bytes::from_static(b"in two"), Bytes::from_static(b" pieces")].into());
        let run =
            [Payload::EMPTY, Bytes::from_static(b"whole").into(), pieces].map(|body| run_of(9, both(), &body)).concat();
        let encoded = Broadcast::default().encode(&run, THRESHOLD, &mut Counters::default()).expect("they are small");
        for link_bytes in [1 << 20, 1000] {
            let options = Options { link_bytes, ..Options::default() };
            let [shared, gathered] = [Some(&encoded), None].map(|encoded| {
                let (mut link, mut counters) = (Link::default(), Counters::default());
                link.push_all(&run[..1], None, &options, &mut counters);
                link.push_all(&run, encoded, &options, &mut counters);
                let written: Vec<u8> = link.to_write().flatten().copied().collect();
                (written, counters.sent_frames, counters.sent_bytes, counters.dropped_frames, link.reset())
            });
            assert_eq!(shared, gathered, "with room for {link_bytes} bytes");
        }
    }

    #[test]
    fn few_frames_large_payloads_and_single_recipients_are_left_to_the_links() {
        let [small, large] = [THRESHOLD - 1, THRESHOLD].map(|len| Payload::from(Bytes::from(vec![7; len])));
        let is_encoded = |frames, to, body| {
            Broadcast::default().encode(&run_of(frames, to, body), THRESHOLD, &mut Counters::default()).is_some()
        };
        assert!(is_encoded(MIN_FRAMES, both(), &small));
        assert!(!is_encoded(MIN_FRAMES - 1, both(), &small));
        assert!(!is_encoded(MIN_FRAMES, both(), &large));
        assert!(!is_encoded(MIN_FRAMES, Recipients::One(NodeId(1)), &small));
    }

    #[test]
    fn memory_is_used_again_only_when_no_link_holds_it() {
        let (mut broadcast, run) = (Broadcast::default(), run_of(MIN_FRAMES + 1, both(), &Payload::EMPTY));
        let mut encode = || broadcast.encode(&run, THRESHOLD, &mut Counters::default()).expect("they are small");
        let address = encode().as_ptr();
        let held = encode();
        assert_eq!(held.as_ptr(), address);
        assert_ne!(encode().as_ptr(), address);
    }
}
