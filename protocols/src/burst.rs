//! Bursts: consecutive slots that a node gets in one turn, and writes together.
//!
//! Under load, a turn brings hundreds of frames whose headers differ only in a counter. The protocol checks the first against its
//! state, as it would a single frame, and the others only have to match the first. Linux's generic receive offload treats TCP
//! segments in the same way. Each slot keeps its own log entry, and a driver unpacks the frames and records that it packs, so a burst
//! changes nothing that others can see.

use std::collections::VecDeque;
use std::mem::offset_of;
use std::vec::Drain;

use zerocopy::IntoBytes;

use crate::io::{DeliveryKind, Outbox};
use crate::log::{Entry, MAX_PACKED_BYTES, SlotLog};
use crate::mutant::{Mutant, Switch};
use crate::wire::{Frame, Head, Lsn, Payload};

/// The increase of each of a header's words from one slot to the next: 0 or 1.
pub(crate) type Steps = [u64; 6];

/// The first batches of a queue, which go into consecutive slots.
pub(crate) struct Burst<'a, Q> {
    queue: &'a mut Q,
    /// The header of the first slot's record.
    pub(crate) head: Head,
    pub(crate) steps: Steps,
    /// The number of slots; at least 1.
    pub(crate) len: usize,
}

/// A queue of batches. Both methods panic if it is too short.
pub(crate) trait Batches {
    fn peek(&self, index: usize) -> &Payload;

    fn take_first(&mut self) -> Payload;
}

impl<'a, 'b> Burst<'a, Drain<'b, Frame>> {
    /// Finds the burst at the front of a follower's frames, if the first of them `is_next` in its log.
    #[inline(always)]
    pub(crate) fn of_frames(
        frames: &'a mut Drain<'b, Frame>,
        steps: Steps,
        is_next: impl FnOnce(&Head, &Payload) -> bool,
    ) -> Option<Self> {
        let (Frame { head: first, body }, rest) = frames.as_slice().split_first()?;
        if !is_next(first, body) {
            return None;
        }
        // The five fields from `kind` to `reserved` are compared as bytes, which takes only two comparisons.
        let envelope = offset_of!(Head, kind)..offset_of!(Head, words);
        let mut len = 1;
        for Frame { head, body } in rest {
            let Payload::Whole(bytes) = body else { break };
            let words_match = (0..steps.len()).all(|at| head.words[at] == first.words[at] + len as u64 * steps[at]);
            let envelopes_match = head.as_bytes()[envelope.clone()] == first.as_bytes()[envelope.clone()];
            if !words_match || !envelopes_match || head.body_len as usize != bytes.len() {
                break;
            }
            len += 1;
        }
        Some(Self { head: *first, queue: frames, steps, len })
    }

    /// Plants a bug.
    #[inline(always)]
    pub(crate) fn with_mutant(mut self, mutant: Switch) -> Self {
        if mutant.is(Mutant::B1) {
            let is_alike =
                |head: &Head| (head.kind, head.from) == (self.head.kind, self.head.from) && head.body_len > 0;
            self.len = self.queue.as_slice().iter().take_while(|frame| is_alike(&frame.head)).count();
        }
        self
    }
}

impl<'a> Burst<'a, VecDeque<Payload>> {
    /// Makes a burst of the batches for which a leader has `room`.
    #[inline(always)]
    pub(crate) fn of_batches(
        batches: &'a mut VecDeque<Payload>,
        room: usize,
        head: Head,
        steps: Steps,
    ) -> Option<Self> {
        let len = batches.len().min(room);
        (len > 0).then_some(Self { queue: batches, head, steps, len })
    }
}

impl<Q: Batches> Burst<'_, Q> {
    /// Appends the batches to a log. `stamp` gets the index of each in the burst.
    #[inline(always)]
    pub(crate) fn append_to(self, log: &mut SlotLog, stamp: impl Fn(u64) -> u64) {
        log.extend(self.into_entries(stamp));
    }

    /// Takes the batches from the queue. Call [`record`](Self::record) first.
    #[inline(always)]
    pub(crate) fn into_entries(self, stamp: impl Fn(u64) -> u64) -> impl ExactSizeIterator<Item = Entry> {
        let Self { queue, len, .. } = self;
        let kind = DeliveryKind::Batch;
        (0..len).map(move |index| Entry { stamp: stamp(index as u64), kind, body: queue.take_first() })
    }

    /// Queues a record of each slot, numbered from `first` on.
    #[inline(always)]
    pub(crate) fn record(&self, first: Lsn, out: &mut Outbox) {
        if let Some(pack) = out.pack_records.filter(|_| self.queue.peek(0).len() < MAX_PACKED_BYTES) {
            let bodies = &mut (0..self.len).map(|index| self.queue.peek(index));
            return pack(first, &self.head, self.steps, bodies, &mut out.records);
        }
        // A driver that merges records reads only the number of the last one.
        let skipped = if out.merges_records { self.len - 1 } else { 0 };
        for index in skipped..self.len {
            let words = std::array::from_fn(|at| self.head.words[at] + index as u64 * self.steps[at]);
            out.record_slot(first + index as u64, Head { words, ..self.head }, self.queue.peek(index));
        }
    }
}

impl Batches for Drain<'_, Frame> {
    #[inline(always)]
    fn peek(&self, index: usize) -> &Payload {
        &self.as_slice()[index].body
    }

    #[inline(always)]
    fn take_first(&mut self) -> Payload {
        self.next().expect("the burst's frames are in the queue").body
    }
}

impl Batches for VecDeque<Payload> {
    #[inline(always)]
    fn peek(&self, index: usize) -> &Payload {
        &self[index]
    }

    #[inline(always)]
    fn take_first(&mut self) -> Payload {
        self.pop_front().expect("the burst's batches are in the queue")
    }
}
