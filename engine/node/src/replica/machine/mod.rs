//! State machines that the replicated log is applied to.

use std::task::Poll;

use bytes::BytesMut;
use quorumbench_protocols::Payload;
use quorumbench_protocols::log::Entry;

use crate::load::batch::{BatchHead, Commands};

mod any;
pub mod bank;
mod kv;
mod lookahead;
mod null;
mod registers;
mod table;

pub use crate::load::KvCommand;
pub use any::AnyMachine;
pub use kv::Kv;
pub(crate) use lookahead::GROUP_COMMANDS;
pub use null::Null;
pub use quorumbench_protocols::commit::Bank;
pub use registers::Version;
pub(crate) use registers::{Registers, SplitWrites};

/// A deterministic state machine: the same batches in the same order leave the same state.
pub trait Machine: Default + Send + 'static {
    /// Applies a batch's commands in order and appends their results, which the client receives.
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut);

    /// Applies the commands in a batch's body, as [`apply`](Self::apply) does.
    #[inline(always)]
    fn apply_body(&mut self, head: &BatchHead, body: &Payload, results: &mut BytesMut) {
        self.apply(head, Commands::new(head, body), results);
    }

    /// Applies the batches of consecutive slots in order, and writes the length that `results` has after each to `ends`. Each
    /// batch is valid and in one piece, and together they have at most 64 commands.
    fn apply_slots(&mut self, slots: &[Entry], results: &mut BytesMut, ends: &mut [usize]) {
        for (Entry { body, .. }, end) in slots.iter().zip(ends) {
            self.apply_body(&BatchHead::read(body).expect("the batch is valid"), body, results);
            *end = results.len();
        }
    }

    /// Returns the counter of applied commands, if the machine has no other state. The caller may then add to it instead of
    /// calling [`apply`](Self::apply).
    #[inline(always)]
    fn as_counter(&mut self) -> Option<&mut u64> {
        None
    }

    /// Answers a batch of reads as [`apply`](Self::apply) would, without changing the state: commands that write are
    /// refused. A machine without readable state appends nothing.
    fn read(&self, _head: &BatchHead, _commands: Commands<'_>, _results: &mut BytesMut) {}

    /// Appends the whole state. Equal states give equal bytes.
    fn snapshot(&self, out: &mut BytesMut);

    /// Replaces the state by the snapshot in `bytes`. Returns `false` if they are not a valid snapshot; the state is then
    /// undefined.
    #[must_use]
    fn restore(&mut self, bytes: &[u8]) -> bool;

    /// Takes the memory for so many keys, each of which has `entry_bytes` with its value. The state stays the same.
    fn reserve(&mut self, _keys: usize, _entry_bytes: usize) {}

    /// Takes one short step of a snapshot; batches may be applied before the next. Together the steps append what
    /// [`snapshot`](Self::snapshot) would have at the first of them. Restoring a snapshot ends the one under way.
    fn snapshot_step(&mut self, out: &mut BytesMut) -> Poll<()> {
        self.snapshot(out);
        Poll::Ready(())
    }

    /// Returns the bytes that the [stubs](crate::load::stubs) in these results omit.
    #[inline(always)]
    fn omitted_in(&self, _results: &[u8]) -> usize {
        0
    }

    /// Returns the same for the snapshot that was just taken.
    fn omitted_in_snapshot(&self) -> usize {
        0
    }

    /// Takes the first short step of [`restore`](Self::restore). While its result is pending, the caller may only take
    /// [the next step](Self::restore_step), or begin anew.
    fn begin_restore(&mut self, snapshot: &Payload) -> Poll<bool> {
        Poll::Ready(self.restore(&snapshot.pieces().concat()))
    }

    /// Takes the next step after [`begin_restore`](Self::begin_restore).
    fn restore_step(&mut self) -> Poll<bool> {
        Poll::Ready(true)
    }
}
