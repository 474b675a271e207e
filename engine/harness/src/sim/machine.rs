//! State machine of simulated replicas: the map of measured runs, with a record of its input.

use std::task::Poll;

use bytes::BytesMut;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::replica::machine::{Kv, Machine};
use quorumbench_protocols::Payload;

use super::checks::{AppliedBatch, Given};

/// A [`Kv`] that records its input.
#[derive(Debug, Default)]
pub(super) struct Watched {
    pub(super) kv: Kv,
    /// Input since this was last cleared.
    pub(super) given: Vec<Given>,
}

impl Machine for Watched {
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        self.given.push(Given::Batch(AppliedBatch::new(head, commands.clone())));
        self.kv.apply(head, commands, results);
    }

    fn read(&self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        self.kv.read(head, commands, results);
    }

    fn snapshot(&self, out: &mut BytesMut) {
        self.kv.snapshot(out);
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        self.given.push(Given::snapshot(bytes));
        self.kv.restore(bytes)
    }

    fn snapshot_step(&mut self, out: &mut BytesMut) -> Poll<()> {
        self.kv.snapshot_step(out)
    }

    fn begin_restore(&mut self, snapshot: &Payload) -> Poll<bool> {
        self.given.push(Given::snapshot(&snapshot.pieces().concat()));
        self.kv.begin_restore(snapshot)
    }

    fn restore_step(&mut self) -> Poll<bool> {
        self.kv.restore_step()
    }
}
