//! State machine of simulated replicas: the map of measured runs with a record of its input, or their counter.

use std::task::Poll;

use bytes::BytesMut;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::replica::machine::{Kv, Machine, Null};
use quorumbench_protocols::Payload;
use quorumbench_protocols::log::Entry;

use super::checks::{AppliedBatch, Given};

/// A [`Kv`] that records its input, or a [`Null`].
#[derive(Debug, Default)]
pub(super) struct Watched {
    pub(super) kv: Kv,
    /// Input since this was last cleared.
    pub(super) given: Vec<Given>,
    /// Stands in for the map, if it is set.
    pub(super) counter: Option<Null>,
    /// Commands that the node has counted by itself, and that `counter` does not have yet.
    counted: u64,
}

impl Watched {
    /// Adds the commands that the node has counted to the counter. Returns whether there were any.
    pub(super) fn settle(&mut self) -> bool {
        let counted = std::mem::take(&mut self.counted);
        if let Some(applied) = self.counter.as_mut().and_then(Null::as_counter) {
            *applied += counted;
        }
        counted > 0
    }
}

impl Machine for Watched {
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        if let Some(counter) = &mut self.counter {
            return counter.apply(head, commands, results);
        }
        self.given.push(Given::Batch(AppliedBatch::new(head, commands.clone())));
        self.kv.apply(head, commands, results);
    }

    fn apply_slots(&mut self, slots: &[Entry], results: &mut BytesMut, ends: &mut [usize]) {
        assert!(self.counter.is_none(), "the node adds to a counter by itself");
        for Entry { body, .. } in slots {
            let head = BatchHead::read(body).expect("the batch is valid");
            self.given.push(Given::Batch(AppliedBatch::new(&head, Commands::new(&head, body))));
        }
        self.kv.apply_slots(slots, results, ends);
    }

    fn as_counter(&mut self) -> Option<&mut u64> {
        self.counter.is_some().then_some(&mut self.counted)
    }

    fn read(&self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        self.kv.read(head, commands, results);
    }

    fn snapshot(&self, out: &mut BytesMut) {
        match &self.counter {
            Some(counter) => out.extend_from_slice(&(counter.applied() + self.counted).to_le_bytes()),
            None => self.kv.snapshot(out),
        }
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        self.given.push(Given::snapshot(bytes));
        self.counted = 0;
        match &mut self.counter {
            Some(counter) => counter.restore(bytes),
            None => self.kv.restore(bytes),
        }
    }

    fn snapshot_step(&mut self, out: &mut BytesMut) -> Poll<()> {
        if self.counter.is_some() {
            self.snapshot(out);
            return Poll::Ready(());
        }
        self.kv.snapshot_step(out)
    }

    fn begin_restore(&mut self, snapshot: &Payload) -> Poll<bool> {
        if self.counter.is_some() {
            return Poll::Ready(self.restore(&snapshot.pieces().concat()));
        }
        self.given.push(Given::snapshot(&snapshot.pieces().concat()));
        self.kv.begin_restore(snapshot)
    }

    fn restore_step(&mut self) -> Poll<bool> {
        self.kv.restore_step()
    }
}
