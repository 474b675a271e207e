//! Independent second implementation of the map, which can also return its state at any slot.

use std::collections::BTreeMap;

use quorumbench_config::sorting::SharedSort;
use quorumbench_node::load::batch::Commands;
use quorumbench_node::load::kv::Swap;
use quorumbench_node::replica::machine::Kv;
use quorumbench_node::replica::machine::KvCommand;

#[derive(Debug, Default)]
pub(super) struct Model {
    /// Versions of each key, by slot.
    map: BTreeMap<Box<[u8]>, Vec<Version>>,
}

/// The slot from which a version holds, and its value; `None` once the key is removed.
type Version = (usize, Option<Box<[u8]>>);

impl Model {
    /// Applies a batch in `slot`. Returns for each command a status (0 found or done, 1 absent, 2 refused, 3 conflict), the value's
    /// length, and the value.
    pub(super) fn apply(&mut self, slot: usize, mut commands: Commands<'_>) -> Box<[u8]> {
        let mut results = Vec::new();
        while let Some(command) = commands.next_command() {
            let status = match KvCommand::read(command) {
                Some(KvCommand::Get(key)) => {
                    get(self.at(slot, key), &mut results);
                    continue;
                }
                Some(KvCommand::Put(key, value)) => {
                    self.set(slot, key, Some(value));
                    DONE
                }
                Some(KvCommand::Delete(key)) => {
                    let was_there = self.at(slot, key).is_some();
                    self.set(slot, key, None);
                    if was_there { DONE } else { ABSENT }
                }
                None => {
                    self.swap(slot, command, &mut results);
                    continue;
                }
            };
            push(status, &[], &mut results);
        }
        results.into()
    }

    /// Returns the results of a batch of reads that bypasses the log, as of `slot`.
    pub(super) fn read(&self, slot: usize, mut commands: Commands<'_>) -> Box<[u8]> {
        let mut results = Vec::new();
        while let Some(command) = commands.next_command() {
            match KvCommand::read(command) {
                Some(KvCommand::Get(key)) => get(self.at(slot, key), &mut results),
                _ => push(REFUSED, &[], &mut results),
            }
        }
        results.into()
    }

    /// Returns the bytes of a snapshot as of `slot`: for each key, by its rank, its length, the value's length, the key, and
    /// the value.
    pub(super) fn snapshot(&self, slot: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut keys: Vec<_> = self.map.keys().collect();
        keys.shared_sort_by_cached_key(|key| Kv::rank(key));
        for key in keys {
            if let Some(value) = self.at(slot, key) {
                bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
                bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
                bytes.extend_from_slice(key);
                bytes.extend_from_slice(value);
            }
        }
        bytes
    }

    /// Writes a value if the first eight bytes of the old one are as expected. An absent key has zeros.
    fn swap(&mut self, slot: usize, command: &[u8], results: &mut Vec<u8>) {
        let Some(Swap { key, expected, value }) = Swap::read(command) else { return push(REFUSED, &[], results) };
        let old = self.at(slot, key).unwrap_or_default();
        if old.get(..8).unwrap_or(&[0; 8]) != expected.to_le_bytes() {
            return push(CONFLICT, old, results);
        }
        self.set(slot, key, Some(value));
        push(DONE, &[], results);
    }

    fn at(&self, slot: usize, key: &[u8]) -> Option<&[u8]> {
        let versions = self.map.get(key)?;
        let before = versions.partition_point(|&(from, _)| from <= slot);
        versions[..before].last()?.1.as_deref()
    }

    fn set(&mut self, slot: usize, key: &[u8], value: Option<&[u8]>) {
        self.map.entry(key.into()).or_default().push((slot, value.map(Into::into)));
    }
}

const DONE: u8 = 0;
const ABSENT: u8 = 1;
const REFUSED: u8 = 2;
const CONFLICT: u8 = 3;

fn get(found: Option<&[u8]>, results: &mut Vec<u8>) {
    match found {
        Some(value) => push(DONE, value, results),
        None => push(ABSENT, &[], results),
    }
}

fn push(status: u8, value: &[u8], results: &mut Vec<u8>) {
    results.push(status);
    results.extend_from_slice(&(value.len() as u32).to_le_bytes());
    results.extend_from_slice(value);
}
