//! Draws the operations of a load whose commands depend on answers, differ in size, or have keys that pick their group.

use std::collections::VecDeque;

use quorumbench_protocols::Prng;
use rustc_hash::FxHashMap;

use super::batch::BatchHead;
use super::command::{DrawnCommand, Verb};
use super::keys::KeyChooser;
use super::kv::Status;
use super::outcomes::Outcome;
use super::preload::Preload;
use crate::settings::{OnConflict, OperationKind, Payloads, Shares};

/// A source of operations. They wait in a queue for each consensus group until one queue has a batch. So batches are as full as
/// with one group, and each group gets the share of its keys.
#[derive(Debug)]
pub struct Planner {
    mix: PlannedMix,
    keys: KeyChooser,
    prng: Prng,
    /// For each group, the operations that begin in the log, and those that begin beside it.
    queues: Vec<[Queue; 2]>,
    /// The last version that the client has seen of each key, if the load has compare-and-swaps.
    versions: Option<FxHashMap<u64, u64>>,
}

/// The operations of a [`Planner`], and the batches that they go into.
#[derive(Clone, Debug)]
pub struct PlannedMix {
    pub shares: Shares,
    pub payloads: Payloads,
    pub on_conflict: OnConflict,
    /// False for a state machine that ignores its commands.
    pub has_keys: bool,
    pub preloaded_keys: u64,
    pub groups: u16,
    /// True if a batch has only reads or none.
    pub reads_apart: bool,
    pub batch_bytes: usize,
}

/// An operation of a user, with its next command.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub kind: OperationKind,
    pub command: DrawnCommand,
}

#[derive(Debug, Default)]
struct Queue {
    operations: VecDeque<Operation>,
    /// Their bytes in a batch.
    bytes: usize,
}

impl Planner {
    pub fn new(mix: PlannedMix, keys: KeyChooser, seed: u64) -> Self {
        let queues = (0..mix.groups).map(|_| Default::default()).collect();
        let versions = (mix.shares.of(OperationKind::Cas) > 0.0).then(FxHashMap::default);
        Self { mix, keys, prng: Prng::new(seed), queues, versions }
    }

    pub fn mix(&self) -> &PlannedMix {
        &self.mix
    }

    /// Returns a group, and its next operations: `most`, or fewer if they fill a batch, but at least one.
    pub(crate) fn next_batch(&mut self, most: usize) -> (usize, impl ExactSizeIterator<Item = Operation>) {
        let room = self.mix.batch_bytes.saturating_sub(BatchHead::BYTES);
        let (group, is_apart) = loop {
            let operation = self.draw();
            let group = (operation.command.key % u64::from(self.mix.groups)) as usize;
            let is_apart = usize::from(self.mix.reads_apart && operation.command.verb == Verb::Get);
            let queue = &mut self.queues[group][is_apart];
            queue.operations.push_back(operation);
            queue.bytes += operation.bytes();
            if queue.operations.len() >= most || queue.bytes >= room {
                break (group, is_apart);
            }
        };
        let queue = &mut self.queues[group][is_apart];
        let (mut count, mut bytes) = (0, 0);
        for operation in queue.operations.iter().take(most) {
            if count > 0 && bytes + operation.bytes() > room {
                break;
            }
            (count, bytes) = (count + 1, bytes + operation.bytes());
        }
        queue.bytes -= bytes;
        (group, queue.operations.drain(..count))
    }

    /// Returns the command of an operation that is about to be sent. A compare-and-swap expects the latest version.
    pub fn command(&self, Operation { kind, command }: Operation) -> DrawnCommand {
        let Some(versions) = self.versions.as_ref().filter(|_| kind == OperationKind::Cas) else { return command };
        let first = if command.key < self.mix.preloaded_keys { Preload::version_of(command.key) } else { 0 };
        DrawnCommand { verb: Verb::Swap(versions.get(&command.key).copied().unwrap_or(first)), ..command }
    }

    /// Takes the outcome of an operation's command. Returns the operation with its next command, unless it has ended.
    pub(crate) fn on_outcome(&mut self, Operation { kind, command }: Operation, outcome: Outcome) -> Option<Operation> {
        let has_written = command.verb != Verb::Get && outcome.status != Status::Conflict;
        let version = outcome.version.unwrap_or(if has_written { command.version } else { 0 });
        if let Some(versions) = &mut self.versions {
            versions.insert(command.key, version);
        }
        if kind == OperationKind::Insert {
            self.keys.on_inserted(command.key);
        }
        let verb = match (command.verb, self.mix.on_conflict) {
            _ if kind != OperationKind::Rmw || has_written => return None,
            (Verb::Get, OnConflict::Overwrite) => Verb::Put,
            (Verb::Get, _) | (_, OnConflict::Retry) => Verb::Swap(version),
            _ => return None,
        };
        Some(Operation { kind, command: DrawnCommand { verb, version: self.prng.next_u64(), ..command } })
    }

    fn draw(&mut self) -> Operation {
        let kind = self.mix.shares.at(self.prng.unit());
        let key = if kind == OperationKind::Insert { self.keys.new_key() } else { self.keys.draw(&mut self.prng) };
        let verb = match kind {
            _ if !self.mix.has_keys => Verb::Opaque,
            OperationKind::Read | OperationKind::Rmw => Verb::Get,
            OperationKind::Write | OperationKind::Insert => Verb::Put,
            OperationKind::Cas => Verb::Swap(0),
        };
        let value_bytes = self.mix.payloads.at(self.prng.unit()) as u32;
        Operation { kind, command: DrawnCommand { verb, key, value_bytes, version: self.prng.next_u64() } }
    }
}

impl Operation {
    /// Returns the bytes of its command in a batch.
    pub fn bytes(&self) -> usize {
        BatchHead::PREFIX + self.command.bytes()
    }
}
