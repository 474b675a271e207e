//! Flow control from a leader to a client: batches beyond a limit in bytes wait at the client, as they would in its socket.
//!
//! Without it, requests that a leader cannot serve would fill its NIC, which the batches of other groups need. A batch that
//! waits here counts as sent, so this changes no latency. Reads beside the log do not wait.

use std::collections::VecDeque;

use quorumbench_protocols::{Head, Nanos};

use super::GroupSession;
use crate::client::Shared;

/// A session's batches for the log, which are answered in order.
#[derive(Debug)]
pub(in crate::client) struct SendWindow {
    max_bytes: usize,
    /// The sequences and sizes of the batches that have left, and their sum.
    sent: VecDeque<(u64, usize)>,
    bytes: usize,
    /// The sequences of the batches that wait.
    held: VecDeque<u64>,
}

impl SendWindow {
    pub(in crate::client) fn new(max_bytes: usize) -> Self {
        Self { max_bytes, sent: VecDeque::new(), bytes: 0, held: VecDeque::new() }
    }

    /// Takes a new batch, and returns whether it must wait.
    pub(super) fn holds(&mut self, sequence: u64, body_bytes: usize) -> bool {
        let must_wait = self.bytes >= self.max_bytes || !self.held.is_empty();
        if must_wait {
            self.held.push_back(sequence);
        } else {
            self.on_sent(sequence, body_bytes);
        }
        must_wait
    }

    fn on_sent(&mut self, sequence: u64, body_bytes: usize) {
        self.sent.push_back((sequence, Head::BYTES + body_bytes));
        self.bytes += Head::BYTES + body_bytes;
    }
}

impl GroupSession {
    /// Sends the batches for which responses have made room.
    #[inline]
    pub(in crate::client) fn send_held(&mut self, now: Nanos, shared: &mut Shared) {
        let Some(mut window) = self.send_window.take() else { return };
        while let Some(&(sequence, bytes)) = window.sent.front()
            && self.flights.get_mut(sequence).is_none_or(|flight| flight.answered)
        {
            window.sent.pop_front();
            window.bytes -= bytes;
        }
        while window.bytes < window.max_bytes
            && let Some(sequence) = window.held.pop_front()
        {
            let retry_at = now + self.patience_ns(shared);
            let to = self.route.entry(now, shared.patience_ns());
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            (flight.is_held, flight.to, flight.retry_at) = (false, to, retry_at);
            window.on_sent(sequence, flight.body.len());
            self.retries.add(retry_at, sequence);
            shared.retry_by(retry_at);
            self.transmit(to, self.flights.body(sequence).into_owned(), false, shared);
        }
        self.send_window = Some(window);
    }
}
