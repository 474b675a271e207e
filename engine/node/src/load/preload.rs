//! The contents of a store before the load begins, like YCSB's load phase.
//!
//! A built-in replica fills its own state machine whenever it starts, without going through the log. A new replica
//! therefore needs only the later writes, unless it is sent a snapshot. The sizes of the values do not depend on the
//! seed. `compare` says if only one of two runs was preloaded.

use bytes::BytesMut;
use quorumbench_protocols::Payload;

use super::batch::{BatchHead, Writer};
use super::command::{DrawnCommand, Verb};
use crate::settings::Payloads;

/// The keys from 0 on, each with a value that follows from the key alone. So every replica, and the check, can write them
/// without a message.
#[derive(Clone, Debug)]
pub struct Preload {
    pub keys: u64,
    pub payloads: Payloads,
    pub groups: u16,
    /// True if the values are [stubs](super::stubs).
    pub has_stubs: bool,
}

impl Preload {
    /// Returns the version of a key's first value.
    pub fn version_of(key: u64) -> u64 {
        (key + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    /// Returns the write of a key.
    pub fn command(&self, key: u64) -> DrawnCommand {
        // Multiples of the golden ratio spread evenly, so even a few keys have each size in its share.
        let quantile = Self::version_of(key) as f64 / u64::MAX as f64;
        DrawnCommand {
            verb: Verb::Put,
            key,
            value_bytes: self.payloads.at(quantile) as u32,
            version: Self::version_of(key),
        }
    }

    /// Passes the writes of a consensus group's keys to `apply` in batches, until it returns `false`.
    pub fn each_batch(&self, group: u16, mut apply: impl FnMut(&BatchHead, &Payload) -> bool) {
        let mut keys = (u64::from(group)..self.keys).step_by(self.groups.into()).peekable();
        let mut chunk = BytesMut::new();
        while keys.peek().is_some() {
            chunk.reserve(2 * BATCH_BYTES);
            let mut writer = Writer::new(&mut chunk, BatchHead::default());
            while writer.bytes() < BATCH_BYTES
                && let Some(key) = keys.next()
            {
                if self.has_stubs {
                    self.command(key).write_stub(&mut writer);
                    // No link or disk carries this batch, so it needs no padding.
                    writer.omitted = 0;
                } else {
                    writer.command(|chunk| self.command(key).write(chunk));
                }
            }
            let head = BatchHead { commands: writer.commands(), ..BatchHead::default() };
            if !apply(&head, &writer.finish().into()) {
                return;
            }
        }
    }
}

const BATCH_BYTES: usize = 256 << 10;
