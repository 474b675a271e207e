//! Flow control from a replica to a client: batches beyond a limit in bytes wait at the client, as they would in its socket.
//!
//! Without it, requests that a replica cannot serve would fill its NIC, which the batches of other groups need. The length of that
//! queue, and so the downtime of an overloaded cluster, would follow from `load.in_flight_limit`. A batch that waits here counts as
//! sent, so this changes no latency.

use std::collections::VecDeque;

use quorumbench_protocols::Head;

/// A session's batches for the log, or its reads beside the log at one replica. Either are answered in order.
#[derive(Clone, Debug)]
pub(super) struct SendWindow {
    max_bytes: usize,
    /// Further room, for batches whose responses wait behind others.
    pub(super) extra_bytes: usize,
    /// The sequences and sizes of the batches that have left, and their sum.
    sent: VecDeque<(u64, usize)>,
    pub(super) bytes: usize,
    /// The sequences of the batches that wait.
    held: VecDeque<u64>,
}

impl SendWindow {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self { max_bytes, extra_bytes: 0, sent: VecDeque::new(), bytes: 0, held: VecDeque::new() }
    }

    /// Takes a new batch, and returns whether it must wait.
    pub(super) fn holds(&mut self, sequence: u64, body_bytes: usize) -> bool {
        let must_wait = self.is_full() || !self.held.is_empty();
        if must_wait {
            self.held.push_back(sequence);
        } else {
            self.on_sent(sequence, body_bytes);
        }
        must_wait
    }

    /// Makes room for the oldest batches, as far as they have been answered.
    pub(super) fn release(&mut self, mut is_answered: impl FnMut(u64) -> bool) {
        while let Some(&(sequence, bytes)) = self.sent.front()
            && is_answered(sequence)
        {
            self.sent.pop_front();
            self.bytes -= bytes;
        }
    }

    /// Takes the oldest batch that waits, if there is room for it.
    pub(super) fn take_held(&mut self) -> Option<u64> {
        if self.is_full() { None } else { self.held.pop_front() }
    }

    pub(super) fn on_sent(&mut self, sequence: u64, body_bytes: usize) {
        self.sent.push_back((sequence, Head::BYTES + body_bytes));
        self.bytes += Head::BYTES + body_bytes;
    }

    fn is_full(&self) -> bool {
        self.bytes >= self.max_bytes + self.extra_bytes
    }
}
