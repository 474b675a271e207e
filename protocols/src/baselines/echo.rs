//! Baseline of the transport: one server delivers each batch as it comes, without replication or safety.

use crate::io::{Config, Delivery, DeliveryKind, Input, Outbox, Protocol, Record};
use crate::reads;
use crate::wire::{Malformed, Nanos, NodeId, Payload, Slot};

/// Node 0, or the configured first leader, delivers whatever is submitted to it; the other nodes idle. **A baseline,
/// not a protocol.**
#[derive(Debug)]
pub struct Echo {
    id: NodeId,
    server: NodeId,
    window: usize,
    delivered: Slot,
}

impl Protocol for Echo {
    const SNAPSHOT_RECORD: Option<u8> = None;

    fn new(config: &Config, _seed: u64) -> Self {
        let server = config.first_leader.unwrap_or(NodeId(0));
        Self { id: config.id, server, window: config.window, delivered: Slot::ZERO }
    }

    /// Starts anew: a baseline does not survive a crash.
    fn recover(config: &Config, seed: u64, _records: &[Record]) -> Result<Self, Malformed> {
        Ok(Self::new(config, seed))
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Submit(batch) => self.step_batch(now, batch.clone(), out),
            Input::Read { id, .. } => {
                reads::refuse(id, out);
                Ok(())
            }
            Input::Frame(frame) => {
                Err(Malformed { kind: frame.head.kind, what: "echo has no messages between replicas" })
            }
            Input::Durable(_)
            | Input::Timeout
            | Input::Transfer(_)
            | Input::Snapshot { .. }
            | Input::Reconfigure(_) => Ok(()),
        }
    }

    fn step_batch(&mut self, _now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        if self.id == self.server {
            self.delivered += 1;
            out.deliveries.push(Delivery { slot: self.delivered, kind: DeliveryKind::Batch, body: batch });
        }
        Ok(())
    }

    fn flush(&mut self, _now: Nanos, _out: &mut Outbox) {}

    fn deadline(&self) -> Nanos {
        Nanos::NEVER
    }

    fn room(&self) -> usize {
        if self.id == self.server { self.window } else { 0 }
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.server)
    }
}
