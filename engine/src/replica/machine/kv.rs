//! A key-value map with put, get and delete. Reads can go through the log too.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, DefaultHasher};

use bytes::{BufMut, BytesMut};

use super::Machine;
use crate::load::KvCommand;
use crate::load::batch::{BatchHead, Commands};

/// A map from bytes to bytes. Keys and values are copied: a value of a few bytes must not pin the whole chunk it arrived in.
#[derive(Debug, Default)]
pub struct Kv {
    map: Map<Box<[u8]>>,
}

/// A hash map by keys of bytes. Its hash has no random seed, so that the same commands take the same instructions in every run.
pub(super) type Map<V> = HashMap<Box<[u8]>, V, BuildHasherDefault<DefaultHasher>>;

/// Status of one command. Its result is the status, the value's length and the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Status {
    /// Done; for a get, the key exists.
    Found = 0,
    /// Done; the key did not exist.
    Absent = 1,
    /// Not a valid command here; nothing changed.
    Refused = 2,
}

impl Kv {
    /// Bytes of a result in addition to the value.
    pub const RESULT_OVERHEAD: usize = 5;

    fn get(&self, key: &[u8]) -> (Status, &[u8]) {
        self.map.get(key).map_or((Status::Absent, &[]), |value| (Status::Found, value))
    }
}

/// The first eight bytes of a key as an integer that sorts like the key, up to ties.
fn beginning(key: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    let len = key.len().min(bytes.len());
    bytes[..len].copy_from_slice(&key[..len]);
    u64::from_be_bytes(bytes)
}

pub(super) fn push_result(results: &mut BytesMut, status: Status, value: &[u8]) {
    results.put_u8(status as u8);
    results.put_u32_le(value.len() as u32);
    results.put_slice(value);
}

impl Machine for Kv {
    fn apply(&mut self, _head: &BatchHead, mut commands: Commands<'_>, results: &mut BytesMut) {
        while let Some(command) = commands.next_command() {
            let (status, value) = match KvCommand::read(command) {
                Some(KvCommand::Get(key)) => self.get(key),
                Some(KvCommand::Put(key, value)) => {
                    if let Some(stored) = self.map.get_mut(key) {
                        *stored = value.into();
                    } else {
                        self.map.insert(key.into(), value.into());
                    }
                    (Status::Found, &[][..])
                }
                Some(KvCommand::Delete(key)) => {
                    (if self.map.remove(key).is_some() { Status::Found } else { Status::Absent }, &[][..])
                }
                None => (Status::Refused, &[][..]),
            };
            push_result(results, status, value);
        }
    }

    fn read(&self, _head: &BatchHead, mut commands: Commands<'_>, results: &mut BytesMut) {
        while let Some(command) = commands.next_command() {
            let (status, value) = match KvCommand::read(command) {
                Some(KvCommand::Get(key)) => self.get(key),
                Some(KvCommand::Put(..) | KvCommand::Delete(_)) | None => (Status::Refused, &[][..]),
            };
            push_result(results, status, value);
        }
    }

    /// Appends the entries in key order: key length, value length, key, value.
    fn snapshot(&self, out: &mut BytesMut) {
        // Keys are scattered in memory: sorting reads each once, and again only those that begin alike.
        let mut entries: Vec<_> = self.map.iter().map(|(key, value)| (beginning(key), &**key, &**value)).collect();
        entries.sort_unstable();
        out.reserve(entries.iter().map(|(_, key, value)| 8 + key.len() + value.len()).sum());
        for (_, key, value) in entries {
            out.put_u32_le(key.len() as u32);
            out.put_u32_le(value.len() as u32);
            out.put_slice(key);
            out.put_slice(value);
        }
    }

    fn restore(&mut self, mut bytes: &[u8]) -> bool {
        self.map.clear();
        while let Some((lengths, rest)) = bytes.split_first_chunk::<8>() {
            let ([key, value], _) = lengths.as_chunks::<4>() else { return false };
            let length = |bytes: &[u8; 4]| u32::from_le_bytes(*bytes) as usize;
            let Some((key, rest)) = rest.split_at_checked(length(key)) else { return false };
            let Some((value, rest)) = rest.split_at_checked(length(value)) else { return false };
            self.map.insert(key.into(), value.into());
            bytes = rest;
        }
        bytes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::batch::Writer;
    use quorumbench_protocols::Payload;

    fn batch(commands: &[KvCommand<'_>]) -> (BatchHead, Payload) {
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::default());
        commands.iter().for_each(|command| writer.command(|chunk| command.write(chunk)));
        let body = Payload::from(writer.finish());
        (BatchHead::read(&body).expect("a batch"), body)
    }

    fn apply(kv: &mut Kv, commands: &[KvCommand<'_>]) -> Vec<(u8, Vec<u8>)> {
        let (head, body) = batch(commands);
        let mut results = BytesMut::new();
        kv.apply(&head, Commands::new(&head, &body), &mut results);
        parse(results)
    }

    fn parse(mut results: BytesMut) -> Vec<(u8, Vec<u8>)> {
        let mut parsed = Vec::new();
        while !results.is_empty() {
            let result = results.split_to(5);
            let len = u32::from_le_bytes([result[1], result[2], result[3], result[4]]) as usize;
            parsed.push((result[0], results.split_to(len).to_vec()));
        }
        parsed
    }

    #[test]
    fn is_a_map() {
        let mut kv = Kv::default();
        let commands = [
            KvCommand::Get(b"a"),
            KvCommand::Put(b"a", b"1"),
            KvCommand::Get(b"a"),
            KvCommand::Put(b"a", b"22"),
            KvCommand::Get(b"a"),
            KvCommand::Delete(b"a"),
            KvCommand::Delete(b"a"),
            KvCommand::Get(b"a"),
        ];
        let results = apply(&mut kv, &commands);
        let values: Vec<(u8, &[u8])> = results.iter().map(|(status, value)| (*status, &value[..])).collect();
        assert_eq!(values, [(1, &b""[..]), (0, b""), (0, b"1"), (0, b""), (0, b"22"), (0, b""), (1, b""), (1, b"")]);
    }

    #[test]
    fn a_read_is_what_a_get_would_be_and_writes_are_refused() {
        let mut kv = Kv::default();
        apply(&mut kv, &[KvCommand::Put(b"a", b"1")]);
        let commands =
            [KvCommand::Get(b"a"), KvCommand::Put(b"a", b"2"), KvCommand::Delete(b"a"), KvCommand::Get(b"b")];
        let (head, body) = batch(&commands);
        let mut results = BytesMut::new();
        kv.read(&head, Commands::new(&head, &body), &mut results);
        assert_eq!(parse(results), [(0, b"1".to_vec()), (2, vec![]), (2, vec![]), (1, vec![])]);
    }

    #[test]
    fn a_snapshot_is_the_map() {
        let mut kv = Kv::default();
        apply(&mut kv, &[KvCommand::Put(b"b", b"2"), KvCommand::Put(b"a", b""), KvCommand::Put(b"", b"3")]);
        let mut bytes = BytesMut::new();
        kv.snapshot(&mut bytes);
        let mut restored = Kv::default();
        apply(&mut restored, &[KvCommand::Put(b"old", b"gone")]);
        assert!(restored.restore(&bytes));
        assert_eq!(restored.map, kv.map);
        let mut again = BytesMut::new();
        restored.snapshot(&mut again);
        assert_eq!(again, bytes, "the same state is the same bytes");
        assert!((1..bytes.len()).filter(|&cut| restored.restore(&bytes[..cut])).count() < 3, "cut between keys only");
    }

    #[test]
    fn commands_survive_their_bytes_and_noise_is_refused() {
        for command in [KvCommand::Get(b"key"), KvCommand::Put(b"", b"value"), KvCommand::Delete(b"k")] {
            let mut bytes = BytesMut::new();
            command.write(&mut bytes);
            assert_eq!(KvCommand::read(&bytes), Some(command));
        }
        for noise in [&b""[..], b"\0", b"\0\xff\xffx", b"\x09\0\0", b"\0\0\0value"] {
            assert_eq!(KvCommand::read(noise), None);
        }
    }
}
