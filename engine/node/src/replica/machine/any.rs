//! A state machine that is chosen at run time.

use std::task::Poll;

use bytes::BytesMut;
use quorumbench_protocols::Payload;
use quorumbench_protocols::log::Entry;

use super::{Bank, Kv, Machine, Null};
use crate::load::batch::{BatchHead, Commands};

/// Any built-in state machine of a log. With it, a node is compiled once for each protocol, and not again for each machine. That
/// costs one branch for each batch.
#[derive(Debug)]
pub enum AnyMachine {
    /// The machine `null`.
    Null(Null),
    /// The machine `kv`.
    Kv(Box<Kv>),
    /// The machine `bank`.
    Bank(Box<Bank>),
}

impl Default for AnyMachine {
    fn default() -> Self {
        Self::Null(Null::default())
    }
}

/// Calls a method of [`Machine`] on the machine inside.
macro_rules! forward {
    ($any:ident.$method:ident($($argument:expr),*)) => {
        match $any {
            AnyMachine::Null(machine) => Null::$method(machine, $($argument),*),
            AnyMachine::Kv(machine) => <Kv as Machine>::$method(machine, $($argument),*),
            AnyMachine::Bank(machine) => <Bank as Machine>::$method(machine, $($argument),*),
        }
    };
}

impl Machine for AnyMachine {
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        forward!(self.apply(head, commands, results));
    }

    // `Null` reads no command. Making its reader before the branch would cost 30 instructions for each batch.
    #[inline(always)]
    fn apply_body(&mut self, head: &BatchHead, body: &Payload, results: &mut BytesMut) {
        forward!(self.apply_body(head, body, results));
    }

    fn apply_slots(&mut self, slots: &[Entry], results: &mut BytesMut, ends: &mut [usize]) {
        forward!(self.apply_slots(slots, results, ends));
    }

    #[inline(always)]
    fn as_counter(&mut self) -> Option<&mut u64> {
        forward!(self.as_counter())
    }

    #[inline]
    fn read(&self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        forward!(self.read(head, commands, results));
    }

    fn snapshot(&self, out: &mut BytesMut) {
        forward!(self.snapshot(out));
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        forward!(self.restore(bytes))
    }

    fn reserve(&mut self, keys: usize, entry_bytes: usize) {
        forward!(self.reserve(keys, entry_bytes));
    }

    fn snapshot_step(&mut self, out: &mut BytesMut) -> Poll<()> {
        forward!(self.snapshot_step(out))
    }

    #[inline(always)]
    fn omitted_in(&self, results: &[u8]) -> usize {
        forward!(self.omitted_in(results))
    }

    fn omitted_in_snapshot(&self) -> usize {
        forward!(self.omitted_in_snapshot())
    }

    fn begin_restore(&mut self, snapshot: &Payload) -> Poll<bool> {
        forward!(self.begin_restore(snapshot))
    }

    fn restore_step(&mut self) -> Poll<bool> {
        forward!(self.restore_step())
    }
}
