//! State machines that the replicated log is applied to.

use bytes::BytesMut;

use crate::load::batch::{BatchHead, Commands};

mod bank;
mod kv;
mod null;
mod registers;

pub use crate::load::KvCommand;
pub use kv::Kv;
pub use null::Null;
pub use quorumbench_protocols::commit::Bank;
pub(crate) use registers::{Registers, SplitWrites};

/// A deterministic state machine: the same batches in the same order leave the same state.
pub trait Machine: Default + Send + 'static {
    /// Applies a batch's commands in order and appends their results, which the client receives.
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut);

    /// Answers a batch of reads as [`apply`](Self::apply) would, without changing the state: commands that write are
    /// refused. A machine without readable state appends nothing.
    fn read(&self, _head: &BatchHead, _commands: Commands<'_>, _results: &mut BytesMut) {}

    /// Appends the whole state. Equal states give equal bytes.
    fn snapshot(&self, out: &mut BytesMut);

    /// Replaces the state by the snapshot in `bytes`. Returns `false` if they are not a valid snapshot; the state is then
    /// undefined.
    #[must_use]
    fn restore(&mut self, bytes: &[u8]) -> bool;
}
