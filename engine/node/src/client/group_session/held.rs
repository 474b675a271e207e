//! Batches that wait at the client for room in a [window](crate::client::send_window).

use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use super::GroupSession;
use crate::client::Shared;

impl GroupSession {
    /// Sends the batches for which responses have made room.
    #[inline]
    pub(in crate::client) fn send_held(&mut self, now: Nanos, shared: &mut Shared) {
        let Some(mut window) = self.send_window.take() else { return };
        for replica in 0..self.read_windows.len() {
            self.send_held_reads(now, NodeId(replica as u32), shared);
        }
        window.extra_bytes = self.queued_read_bytes(shared);
        window.release(|sequence| self.flights.get_mut(sequence).is_none_or(|flight| flight.answered));
        while let Some(sequence) = window.take_held() {
            let to = self.route.entry(now, shared.patience_ns());
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            window.on_sent(sequence, flight.body.len());
            self.transmit_held(now, sequence, to, shared);
        }
        self.send_window = Some(window);
    }

    /// Takes a batch of reads for a replica, and returns whether it must wait.
    pub(super) fn holds_reads(&mut self, to: NodeId, sequence: u64, bytes: usize) -> bool {
        self.read_windows.get_mut(to.0 as usize).is_some_and(|window| window.holds(sequence, bytes))
    }

    /// Sends the reads that wait for a replica. If the client has left that one, they move to the windows of others.
    fn send_held_reads(&mut self, now: Nanos, replica: NodeId, shared: &mut Shared) {
        let index = replica.0 as usize;
        self.read_windows[index]
            .release(|sequence| self.flights.get_mut(sequence).is_none_or(|it| it.answered || it.to != replica));
        while let Some(sequence) = self.read_windows[index].take_held() {
            let Some(flight) = self.flights.get_mut(sequence) else { continue };
            let bytes = shared.bytes_of_reads(flight.body.len(), flight.commands);
            let to = match shared.options.anywhere {
                true if self.route.is_closed(replica) => self.route.nearest_reader(),
                true => replica,
                false => self.route.target,
            };
            if to == replica {
                self.read_windows[index].on_sent(sequence, bytes);
            } else if self.holds_reads(to, sequence, bytes) {
                continue;
            }
            self.transmit_held(now, sequence, to, shared);
        }
    }

    /// Returns the bytes of reads that wait at all of their replicas alike, as they do for the client's own NIC. Responses to writes
    /// wait as long, so writes get as much room again. A single slow or dead replica adds none.
    fn queued_read_bytes(&self, shared: &Shared) -> usize {
        let readers = if shared.options.anywhere { self.route.open() } else { PeerSet::EMPTY.with(self.route.target) };
        let bytes = readers.iter().map_while(|reader| Some(self.read_windows.get(reader.0 as usize)?.bytes));
        readers.len() * bytes.min().unwrap_or(0)
    }

    fn transmit_held(&mut self, now: Nanos, sequence: u64, to: NodeId, shared: &mut Shared) {
        let retry_at = now + self.patience_ns(shared);
        let Some(flight) = self.flights.get_mut(sequence) else { return };
        (flight.is_held, flight.to, flight.retry_at) = (false, to, retry_at);
        let reads = flight.reads;
        self.retries.add(retry_at, sequence);
        shared.retry_by(retry_at);
        self.transmit(to, self.flights.body(sequence).into_owned(), reads, shared);
    }
}
