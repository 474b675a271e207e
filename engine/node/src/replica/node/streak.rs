//! Streaks: batches that one client has sent one after the other, and that a replica meets in this order.
//!
//! Under load nearly all batches are part of one. If the batch before a streak was the client's newest, none in the streak can be a
//! duplicate or early. So a replica checks only their sequences, and updates the client's session once, at the end.

use std::ops::Range;

use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{DeliveryKind, Payload};
use zerocopy::FromBytes;

use crate::load::batch::BatchHead;

/// Consecutive batches of one client, which its session does not know yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Streak {
    pub(super) client: u32,
    pub(super) sequences: Range<u64>,
    /// The first batch that the client still awaits, according to these batches.
    pub(super) settled: u64,
    pub(super) commands: u64,
    pub(super) bytes: u64,
}

impl Streak {
    /// A streak that no batch continues, because no batch has the highest sequence.
    pub(super) const CLOSED: Self = Self::at(0, u64::MAX);

    /// Creates an empty streak that expects this batch first.
    #[inline(always)]
    pub(super) const fn at(client: u32, sequence: u64) -> Self {
        Self { client, sequences: sequence..sequence, settled: 0, commands: 0, bytes: 0 }
    }

    /// Adds a batch if it continues the streak, and then returns its header.
    #[inline(always)]
    pub(super) fn try_add(&mut self, batch: &Payload) -> Option<BatchHead> {
        let Payload::Whole(bytes) = batch else { return None };
        let head = BatchHead::read_contiguous(bytes)?;
        if head.sequence != self.sequences.end || head.client != self.client || head.after > 1 {
            return None;
        }
        self.sequences.end += 1;
        self.settled = self.settled.max(head.settled());
        self.commands += u64::from(head.commands);
        self.bytes += bytes.len() as u64;
        Some(head)
    }

    /// Adds the slots at the front of `entries` that continue the streak, and have at most `max_commands` together. Returns their
    /// number.
    #[inline(always)]
    pub(super) fn add_up_to(&mut self, entries: &[Entry], max_commands: u64) -> usize {
        let max_commands = self.commands + max_commands;
        let mut added = self.clone();
        for Entry { kind, body, .. } in entries {
            let mut longer = added.clone();
            if *kind != DeliveryKind::Batch || longer.try_add(body).is_none() || longer.commands > max_commands {
                break;
            }
            added = longer;
        }
        let len = added.len() - self.len();
        *self = added;
        len as usize
    }

    /// Adds the batches at the front of `batches` that their client has sent in one turn with `last`, the streak's last batch.
    /// Returns their number.
    ///
    /// Their headers differ from that of `last` only in two counters, so a batch with the predicted header needs no validation.
    #[inline(always)]
    pub(super) fn add_alike<'a>(&mut self, last: &Payload, batches: impl Iterator<Item = &'a Payload>) -> usize {
        let Some((head, mut predicted)) = BatchHead::read(last).zip(header_words(last)) else { return 0 };
        let bytes = last.len();
        let is_predicted = |batch: &&Payload| {
            predicted[1] = predicted[1].wrapping_add(1);
            predicted[2] += 1;
            header_words(batch).is_some_and(|words| (0..3).all(|at| words[at] == predicted[at])) && batch.len() == bytes
        };
        let max_valid = (BatchHead::MAX_AHEAD - 1 - u64::from(head.unsettled)).min(u64::MAX - 1 - head.sequence);
        let len = max_valid.min(batches.take_while(is_predicted).count() as u64);
        self.sequences.end += len;
        self.commands += len * u64::from(head.commands);
        self.bytes += len * bytes as u64;
        len as usize
    }

    /// The number of batches.
    #[inline(always)]
    pub(super) fn len(&self) -> u64 {
        self.sequences.end - self.sequences.start
    }
}

/// Returns a batch's header as little-endian words; `None` unless the payload is contiguous. The second word is `sequence`, and the
/// low half of the third is `unsettled`.
#[inline(always)]
fn header_words(batch: &Payload) -> Option<[u64; 3]> {
    let Payload::Whole(bytes) = batch else { return None };
    Some(FromBytes::read_from_prefix(bytes).ok()?.0)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use zerocopy::IntoBytes;

    use super::*;

    #[test]
    fn a_predicted_batch_is_one_that_would_continue_the_streak() {
        let far = BatchHead::MAX_AHEAD as u32 - 3;
        for (sequence, unsettled, valid) in [(9, 4, 5), (1 << 30, far, 2), (u64::MAX - 4, 4, 3)] {
            // The last value of `damaged` is the first byte after the header, which no replica checks.
            for damaged in 0..=BatchHead::BYTES {
                let batches = [0, 1, 2, 3, 4, 5].map(|index: u32| {
                    let sequence = sequence.wrapping_add(index.into());
                    let head = BatchHead { client: 3, commands: 2, sequence, unsettled: unsettled + index, after: 1 };
                    let mut bytes = [head.as_bytes(), &[0; 8]].concat();
                    bytes[damaged] ^= u8::from(index == 2);
                    Payload::from(Bytes::from(bytes))
                });
                let mut singly = Streak::at(3, sequence);
                assert!(singly.try_add(&batches[0]).is_some());
                let mut together = singly.clone();
                let len = together.add_alike(&batches[0], batches[1..].iter());
                assert_eq!(len, if damaged < BatchHead::BYTES { 1 } else { valid });
                assert!(batches[1..=len].iter().all(|batch| singly.try_add(batch).is_some()));
                assert_eq!(together, singly);
            }
        }
    }
}
