//! Bursts: small, full batches that a client sends in one turn. Their recipient and their timers are worked out once.

use std::mem::ManuallyDrop;

use bytes::{Buf, BytesMut};
use quorumbench_protocols::log::MIN_PACKED_FRAMES;
use quorumbench_protocols::{Head, Payload, Recipients, Transmit};

use super::GroupSession;
use crate::client::Shared;
use crate::client::flights::InFlightBatch;
use crate::load::batch::BatchHead;
use crate::load::packing;
use crate::load::request::Request;

impl GroupSession {
    /// Sends up to `max_batches` further batches like the one that was just sent for the log. The empty `chunk` has room for them.
    /// Returns the number of their commands.
    pub(in crate::client) fn send_burst(
        &mut self,
        max_batches: usize,
        chunk: &mut BytesMut,
        shared: &mut Shared,
    ) -> usize {
        // Each batch draws whether it bypasses the log, or may have to wait.
        if self.commands.has_reads_apart() || self.commands.has_stubs() || self.send_window.is_some() {
            return 0;
        }
        let batches = max_batches.min(BatchHead::MAX_AHEAD as usize - 1 - self.flights.len());
        let first = self.flights.next_sequence();
        let InFlightBatch { commands, to, sent, retry_at, .. } = *self.flights.get(first - 1);
        let last = BatchHead::next(shared.options.id.0, first - 1, self.flights.settled(), None);
        self.commands.write_batches(BatchHead { commands, ..last }, batches, chunk, &mut shared.batch_ends);
        let bytes = chunk.split().freeze();

        let head = Head { group: self.group, ..Request::Submit.head(shared.options.id) };
        let (to, mut start) = (Recipients::One(to), 0);
        let ranges = shared.batch_ends.iter().map(|&end| std::mem::replace(&mut start, end)..end);
        if batches >= MIN_PACKED_FRAMES && bytes.len() / batches < shared.pack_threshold {
            packing::pack(to, head, [0; 6], ranges.map(|range| (range.len(), [&bytes[range]])), &mut shared.transmits);
        } else {
            shared.transmits.extend(ranges.map(|range| {
                // Cutting the front off here keeps the slice in registers. Moving it from the stack would cause a store-forwarding stall.
                let mut body = ManuallyDrop::new(bytes.slice(..range.end));
                body.advance(range.start);
                let body = Payload::Whole(ManuallyDrop::into_inner(body));
                Transmit { to, head: Head { body_len: range.len() as u32, ..head }, body }
            }));
        }
        let all_commands = batches * commands as usize;
        self.flights.repeat_last(bytes, &shared.batch_ends, !self.due.is_empty());
        shared.batch_ends.clear();
        if self.due.is_empty() {
            shared.in_flight += all_commands;
        } else {
            // Commands that were due already count as in flight.
            self.flights.add_intended(self.due.drain(..all_commands));
        }

        let end = self.flights.next_sequence();
        self.ordered = Some(end - 1);
        self.retries.add_all(retry_at, first..end);
        self.waits[0].sent_all(sent, batches as u32);
        if let Some(trace) = &mut self.trace
            && let Some(&asked) = trace.asked.last()
        {
            trace.asked.extend(std::iter::repeat_n(asked, batches));
        }
        all_commands
    }
}
