//! Second limits, which keep the higher values of a key from having any effect.

use quorumbench_node::load::bundle;
use quorumbench_node::settings::OperationKind;

use crate::spec::keys::key::{BATCH_BYTES, BATCH_COMMANDS, Key};
use crate::spec::keys::value::Value;
use crate::spec::keys::{BYTES, COMMANDS, IN_FLIGHT_LIMIT, OUTSTANDING, WINDOW};
use crate::spec::settings::point::{Arrival, Batch, Point};

/// The value of a key from which another key is the limit.
#[derive(Clone, Copy, Debug)]
pub struct Cap {
    pub key: &'static Key,
    /// This value of the key and all higher ones give the same cluster.
    pub from: u64,
    pub by: &'static Key,
}

impl Cap {
    /// Returns whether a value of the key reaches the cap.
    pub fn holds_back(&self, value: &Value) -> bool {
        matches!(*value, Value::Count(amount) | Value::Size(amount) if amount >= self.from)
    }
}

impl Point {
    /// Returns the caps that `batch.commands` and `batch.bytes` put on each other.
    pub fn batch_caps(&self) -> Vec<Cap> {
        if !self.has_plain_batches() {
            return Vec::new();
        }
        // A read has no value.
        let smallest = if self.read_share() > 0.0 { 0 } else { self.payloads().smallest() };
        let fitting = self.batch.bytes.saturating_sub(Batch::HEADER_BYTES) / (self.command_overhead() + smallest);
        vec![
            Cap { key: &COMMANDS, from: fitting.max(1) as u64, by: &BYTES },
            Cap { key: &BYTES, from: self.bytes_of_batch(self.payloads().largest()), by: &COMMANDS },
        ]
    }

    /// Returns the caps that the commands in flight put on batches and on the window.
    pub fn load_caps(&self) -> Vec<Cap> {
        if !self.has_plain_batches() {
            return Vec::new();
        }
        let by = if self.load.arrival.is_open() { &IN_FLIGHT_LIMIT } else { &OUTSTANDING };
        let mut caps = vec![Cap { key: &WINDOW, from: self.max_in_flight() as u64, by }];
        // A batch that cannot fill up lingers, and so differs from one that just does.
        let never_full = u64::from(!self.batch.linger.is_zero());
        caps.push(Cap { key: &COMMANDS, from: self.max_in_flight_per_sender() as u64 + never_full, by });
        caps
    }

    /// Returns the most commands that all clients together may have in flight.
    pub fn max_in_flight(&self) -> usize {
        match self.load.arrival {
            Arrival::Closed { outstanding } => outstanding,
            Arrival::Poisson { .. } | Arrival::Constant { .. } => self.load.in_flight_limit,
        }
    }

    /// Returns the most commands in flight at one node that forms batches: a client, or the leader.
    pub(in crate::spec) fn max_in_flight_per_sender(&self) -> usize {
        let senders = if self.batches_at_leader() { 1 } else { self.load.clients };
        self.max_in_flight().div_ceil(senders)
    }

    /// Returns the other limit of a batch with the value that lets commands of the mean size reach `key`; `None` if they do.
    pub fn room_for(&self, key: &Key) -> Option<(&'static Key, Value)> {
        if !self.has_plain_batches() {
            return None;
        }
        let bytes = self.bytes_of_batch(self.payloads().mean());
        let commands = self.batch.bytes.saturating_sub(Batch::HEADER_BYTES) / self.command_bytes();
        if key.coordinate == COMMANDS.coordinate && bytes > self.batch.bytes as u64 {
            Some((&BYTES, Value::Size(bytes.next_power_of_two().min(BATCH_BYTES))))
        } else if key.coordinate == BYTES.coordinate && commands > self.batch.commands {
            Some((&COMMANDS, Value::Count((commands as u64).next_power_of_two().min(BATCH_COMMANDS))))
        } else {
            None
        }
    }

    /// Returns whether batches consist of the reads and writes of `[load]`.
    fn has_plain_batches(&self) -> bool {
        let has_batches = self.coordinate(&COMMANDS).is_some() && self.cluster.protocol.info().uses_transports;
        let is_plain = |kind| matches!(kind, OperationKind::Read | OperationKind::Write);
        has_batches && self.shares().kinds().all(is_plain) && !self.has_transactions()
    }

    /// Returns the bytes of `batch.commands` writes. In a leader's batch, each may come with the header of its request.
    fn bytes_of_batch(&self, payload: usize) -> u64 {
        let of_request = if self.batches_at_leader() { Batch::HEADER_BYTES + bundle::LENGTH_BYTES } else { 0 };
        (Batch::HEADER_BYTES + self.batch.commands * (of_request + self.command_overhead() + payload)) as u64
    }
}
