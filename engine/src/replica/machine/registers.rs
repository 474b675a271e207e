//! A key-value map in which the last write to a key wins.

use std::ops::Range;

use bytes::BytesMut;
use quorumbench_protocols::PeerSet;
use quorumbench_protocols::crdt::Stamp;

use super::kv::{Map, Status, push_result};
use crate::load::KvCommand;
use crate::load::batch::Commands;

/// A last-writer-wins register for each key (Shapiro et al. 2011, section 3.2): the same batches leave the same state in any
/// order. It is a hash map like [`Kv`](super::Kv), so that a comparison of the two measures replication and not maps.
#[derive(Debug, Default)]
pub(crate) struct Registers {
    map: Map<Register>,
    pub(crate) split: Option<SplitWrites>,
}

/// Counts the keys that both sides of a split wrote, and whose write on this side the merge drops.
#[derive(Debug)]
pub(crate) struct SplitWrites {
    /// The replicas on this side.
    pub(crate) side: PeerSet,
    /// The times in the stamps of writes during the split.
    pub(crate) during: Range<u64>,
    pub(crate) dropped: u64,
}

impl SplitWrites {
    fn on_overwrite(&mut self, old: Stamp, new: Stamp) {
        let is_concurrent = self.during.contains(&old.time) && self.during.contains(&new.time);
        self.dropped += u64::from(is_concurrent && self.side.contains(old.node) && !self.side.contains(new.node));
    }
}

#[derive(Debug)]
struct Register {
    stamp: Stamp,
    /// `None` is the tombstone of a deleted key.
    value: Option<Box<[u8]>>,
}

impl Registers {
    /// Applies a batch's commands and appends their results. Without a timestamp, writes are refused.
    pub(crate) fn apply(&mut self, stamp: Option<Stamp>, mut commands: Commands<'_>, results: &mut BytesMut) {
        while let Some(command) = commands.next_command() {
            let (status, value) = match (KvCommand::read(command), stamp) {
                (Some(KvCommand::Get(key)), _) => self.get(key),
                (Some(KvCommand::Put(key, value)), Some(stamp)) => {
                    self.write(key, Register { stamp, value: Some(value.into()) });
                    (Status::Found, &[][..])
                }
                (Some(KvCommand::Delete(key)), Some(stamp)) => {
                    let (status, _) = self.get(key);
                    self.write(key, Register { stamp, value: None });
                    (status, &[][..])
                }
                _ => (Status::Refused, &[][..]),
            };
            push_result(results, status, value);
        }
    }

    fn get(&self, key: &[u8]) -> (Status, &[u8]) {
        let value = self.map.get(key).and_then(|register| register.value.as_deref());
        value.map_or((Status::Absent, &[]), |value| (Status::Found, value))
    }

    /// Keeps the later write. Equal timestamps are of one batch, whose commands every replica applies in the same order.
    fn write(&mut self, key: &[u8], register: Register) {
        match self.map.get_mut(key) {
            Some(stored) if stored.stamp > register.stamp => {}
            Some(stored) => {
                if let Some(split) = &mut self.split {
                    split.on_overwrite(stored.stamp, register.stamp);
                }
                *stored = register;
            }
            None => drop(self.map.insert(key.into(), register)),
        }
    }
}
