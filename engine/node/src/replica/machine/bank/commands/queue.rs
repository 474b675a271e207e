//! Commands that wait for a batch.

use bytes::{Buf, BytesMut};
use quorumbench_protocols::commit::Call;

use super::calls::write_call;
use super::{BankCommand, encode};
use crate::load::batch::{BatchHead, Writer};

/// Unsent commands to one bank, in the bytes that they have in a batch.
#[derive(Clone, Debug, Default)]
pub struct CommandQueue {
    bytes: BytesMut,
    len: usize,
}

impl CommandQueue {
    #[inline]
    pub fn push_call(&mut self, call: &Call) {
        self.push(|bytes| write_call(call, bytes));
    }

    /// Adds a [`BankCommand::Undecided`].
    pub fn push_poll(&mut self, before_ns: u64) {
        self.push(|bytes| encode(&BankCommand::Undecided { before_ns }, bytes));
    }

    /// Moves the first `count` commands into a batch.
    pub fn move_to(&mut self, writer: &mut Writer<'_>, count: usize) {
        let mut rest = &self.bytes[..];
        for _ in 0..count {
            let len = rest.get_u32_le();
            rest.advance(len as usize);
        }
        let end = self.bytes.len() - rest.len();
        writer.extend(count, &self.bytes[..end]);
        self.bytes.advance(end);
        self.len -= count;
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline(always)]
    fn push(&mut self, write: impl FnOnce(&mut BytesMut)) {
        let prefix = self.bytes.len()..self.bytes.len() + BatchHead::PREFIX;
        self.bytes.extend_from_slice(&[0; BatchHead::PREFIX]);
        write(&mut self.bytes);
        let len = (self.bytes.len() - prefix.end) as u32;
        self.bytes[prefix].copy_from_slice(&len.to_le_bytes());
        self.len += 1;
    }
}
