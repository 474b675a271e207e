//! A state machine that only counts commands, to measure the protocol alone.

use bytes::BytesMut;

use super::Machine;
use crate::load::batch::{BatchHead, Commands};

/// Counts commands without reading them.
#[derive(Debug, Default)]
pub struct Null {
    applied: u64,
}

impl Null {
    /// Commands applied.
    pub fn applied(&self) -> u64 {
        self.applied
    }
}

impl Machine for Null {
    #[inline]
    fn apply(&mut self, head: &BatchHead, _commands: Commands<'_>, _results: &mut BytesMut) {
        self.applied += u64::from(head.commands);
    }

    #[inline(always)]
    fn as_counter(&mut self) -> Option<&mut u64> {
        Some(&mut self.applied)
    }

    fn snapshot(&self, out: &mut BytesMut) {
        out.extend_from_slice(&self.applied.to_le_bytes());
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        let applied = bytes.try_into().map(u64::from_le_bytes);
        self.applied = applied.unwrap_or_default();
        applied.is_ok()
    }
}
