//! Streaks: batches that one client has sent one after the other, and that a replica meets in this order.
//!
//! Under load nearly all batches are part of one. If the batch before a streak was the client's newest, none in the streak can be a
//! duplicate or early. So a replica checks only their sequences, and updates the client's session once, at the end.

use std::ops::Range;

use quorumbench_protocols::Payload;

use crate::load::batch::BatchHead;

/// Consecutive batches of one client, which its session does not know yet.
#[derive(Clone, Debug)]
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

    /// The number of batches.
    #[inline(always)]
    pub(super) fn len(&self) -> u64 {
        self.sequences.end - self.sequences.start
    }
}
