//! A key-value map with put, get, delete and compare-and-swap. Reads can go through the log too.

use std::collections::VecDeque;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::Payload;
use quorumbench_protocols::log::Entry;
use quorumbench_protocols::mutant::{Mutant, Switch};

use super::table::{self, Lookup, Table};
use super::{GROUP_COMMANDS, Machine, lookahead};
use crate::load::KvCommand;
use crate::load::batch::{BatchHead, Commands};
use crate::load::kv::{RESULT_OVERHEAD, Status, Swap};
use crate::load::stubs;

/// A map from bytes to bytes. Keys and values are copied: a value of a few bytes must not pin the whole chunk it arrived in.
///
/// A snapshot has the entries in the order of [`Kv::rank`]: key length, value length, key, value.
/// The two lengths add 8 bytes per key.
#[derive(Debug)]
pub struct Kv {
    table: Table,
    /// The work in one step of a snapshot, in bytes copied.
    pub step_bytes: usize,
    /// The rest of a snapshot that is being restored: the beginning of an entry, and the pieces after it.
    partial: Vec<u8>,
    pieces: VecDeque<Bytes>,
    /// True if the values are [stubs].
    pub has_stubs: bool,
    /// The bytes that the stubs in the last snapshot omit.
    omitted: usize,
    /// The planted bug, if any.
    pub mutant: Switch,
}

impl Default for Kv {
    fn default() -> Self {
        Self {
            table: Table::default(),
            step_bytes: STEP_BYTES,
            partial: Vec::new(),
            pieces: VecDeque::new(),
            has_stubs: false,
            omitted: 0,
            mutant: Switch::default(),
        }
    }
}

impl Kv {
    /// Bytes of a result in addition to the value.
    pub const RESULT_OVERHEAD: usize = RESULT_OVERHEAD;
    /// Bytes of an entry in a snapshot, besides its key and value.
    pub(crate) const ENTRY_OVERHEAD: usize = 8;

    /// Returns the size of a buffer for a snapshot of so many bytes. The spare room lets a later snapshot use it again.
    pub(crate) fn snapshot_capacity(bytes: usize) -> usize {
        bytes + bytes / 8
    }

    /// Returns a value by which a key sorts in a snapshot.
    pub fn rank(key: &[u8]) -> impl Ord + use<> {
        (table::rank(key), key.to_vec())
    }

    fn clear(&mut self) {
        *self = Self { step_bytes: self.step_bytes, has_stubs: self.has_stubs, mutant: self.mutant, ..Self::default() };
    }

    /// Adds the entries at the front of a snapshot's bytes, and returns the rest.
    fn insert_entries<'a>(table: &mut Table, mut bytes: &'a [u8], has_stubs: bool) -> &'a [u8] {
        let mut entries = Vec::new();
        loop {
            let next = || if has_stubs && is_padding(bytes) { None } else { take_entry(&mut bytes) };
            let next = std::iter::from_fn(next).take(RESTORED_AT_ONCE);
            entries.extend(next.map(|(key, value)| (key, table.fetch_slot(key), value)));
            if entries.is_empty() {
                return bytes;
            }
            for (key, lookup, value) in entries.drain(..) {
                table.put(key, lookup, &[], value);
            }
        }
    }

    /// Returns whether the snapshot that is being restored has only padding left.
    fn is_at_padding(&self) -> bool {
        self.has_stubs && is_padding(&self.partial)
    }

    fn snapshot_bytes(&self) -> usize {
        Self::ENTRY_OVERHEAD * self.table.len() + self.table.bytes()
    }
}

impl Machine for Kv {
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        make_room(results, head);
        lookahead::for_each(
            &mut self.table,
            commands,
            #[inline(always)]
            |table, command, lookup| apply_command(table, command, lookup, self.mutant, results),
        );
    }

    fn apply_slots(&mut self, slots: &[Entry], results: &mut BytesMut, ends: &mut [usize]) {
        // Each batch also leaves the offset of its results in this buffer.
        reserve(results, GROUP_COMMANDS * (RESULT_OVERHEAD + size_of::<usize>()));
        let mut ends = ends.iter_mut();
        lookahead::for_each_slot(&mut self.table, slots, |table, commands| {
            for &(command, lookup) in commands {
                apply_command(table, command, lookup, self.mutant, results);
            }
            *ends.next().expect("each slot has an end") = results.len();
        });
    }

    fn read(&self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        make_room(results, head);
        lookahead::for_each(&self.table, commands, |table, command, lookup| match KvCommand::read(command) {
            Some(KvCommand::Get(key)) => push_value(results, table.get(key, lookup)),
            Some(KvCommand::Put(..) | KvCommand::Delete(_)) | None => push_status(results, Status::Refused),
        });
    }

    fn snapshot(&self, out: &mut BytesMut) {
        out.reserve(self.snapshot_bytes());
        self.table.visit_sorted(|key, value| push_entry(out, key, value));
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        self.clear();
        Self::insert_entries(&mut self.table, bytes, false).is_empty()
    }

    fn reserve(&mut self, keys: usize, entry_bytes: usize) {
        self.table.reserve(keys, entry_bytes);
    }

    fn snapshot_step(&mut self, out: &mut BytesMut) -> Poll<()> {
        if !self.table.is_taking_snapshot() {
            let bytes = out.len() + self.snapshot_bytes();
            if out.capacity() < bytes {
                // Growing a buffer would copy all of it.
                let before = std::mem::replace(out, BytesMut::with_capacity(Self::snapshot_capacity(bytes)));
                out.extend_from_slice(&before);
            }
            self.omitted = 0;
        }
        let is_done = self.table.snapshot_step(self.step_bytes, |key, value| {
            push_entry(out, key, value);
            let omitted = if self.has_stubs { stubs::omitted_by(value) } else { 0 };
            self.omitted += omitted;
            omitted
        });
        if is_done { Poll::Ready(()) } else { Poll::Pending }
    }

    #[inline(always)]
    fn omitted_in(&self, mut results: &[u8]) -> usize {
        let mut omitted = 0;
        while self.has_stubs
            && let Some((&[_, ref len @ ..], rest)) = results.split_first_chunk::<RESULT_OVERHEAD>()
        {
            let (value, rest) = rest.split_at(u32::from_le_bytes(*len) as usize);
            omitted += stubs::omitted_by(value);
            results = rest;
        }
        omitted
    }

    fn omitted_in_snapshot(&self) -> usize {
        self.omitted
    }

    fn begin_restore(&mut self, snapshot: &Payload) -> Poll<bool> {
        self.clear();
        self.pieces.extend(snapshot.pieces().iter().cloned());
        self.restore_step()
    }

    fn restore_step(&mut self) -> Poll<bool> {
        let mut budget = self.step_bytes;
        while budget > 0
            && let Some(piece) = self.pieces.front_mut()
        {
            let part = piece.split_to(piece.len().min(budget));
            if piece.is_empty() {
                self.pieces.pop_front();
            }
            budget -= part.len();
            if !self.is_at_padding() {
                self.partial.extend_from_slice(&part);
            }
        }
        let left = Self::insert_entries(&mut self.table, &self.partial, self.has_stubs).len();
        self.partial.drain(..self.partial.len() - left);
        if !self.pieces.is_empty() {
            return Poll::Pending;
        }
        let is_whole = self.partial.is_empty() || self.is_at_padding();
        self.partial = Vec::new();
        Poll::Ready(is_whole)
    }
}

#[inline(always)]
fn apply_command(table: &mut Table, command: &[u8], lookup: Lookup, mutant: Switch, results: &mut BytesMut) {
    // With a key of a constant length, most checks of bounds disappear.
    if let Some((key, value)) = KvCommand::read_usual_put(command) {
        table.put(key, lookup, &[], value);
        return push_status(results, Status::Found);
    }
    match KvCommand::read(command) {
        Some(KvCommand::Get(key)) => push_value(results, table.get(key, lookup)),
        Some(KvCommand::Put(key, value)) => {
            table.put(key, lookup, &[], value);
            push_status(results, Status::Found);
        }
        Some(KvCommand::Delete(key)) => {
            push_status(results, if table.remove(key, lookup) { Status::Found } else { Status::Absent });
        }
        None => swap(table, command, lookup, mutant, results),
    }
}

/// Applies a compare-and-swap, and refuses any other command.
#[inline(never)]
fn swap(table: &mut Table, command: &[u8], lookup: Lookup, mutant: Switch, results: &mut BytesMut) {
    let Some(Swap { key, expected, value }) = Swap::read(command) else { return push_status(results, Status::Refused) };
    let old = table.get(key, lookup).unwrap_or_default();
    let version = old.first_chunk().map_or(0, |&bytes| u64::from_le_bytes(bytes));
    if version == expected || mutant.is(Mutant::K1) && (version == 0) == (expected == 0) {
        table.put(key, lookup, &[], value);
        return push_status(results, Status::Found);
    }
    results.extend_from_slice(&Status::Conflict.head(old.len()));
    results.extend_from_slice(old);
}

/// Makes room for the results of a batch without their values. One allocation serves many batches.
#[inline(always)]
pub(super) fn make_room(results: &mut BytesMut, head: &BatchHead) {
    reserve(results, head.commands as usize * Kv::RESULT_OVERHEAD);
}

#[inline(always)]
fn reserve(results: &mut BytesMut, bytes: usize) {
    if results.capacity() - results.len() < bytes {
        results.reserve(bytes.max(MIN_RESULT_BUFFER_BYTES));
    }
}

/// Appends a result without a value.
#[inline(always)]
pub(super) fn push_status(results: &mut BytesMut, status: Status) {
    results.extend_from_slice(&[status as u8, 0, 0, 0, 0]);
}

/// Appends the result of a get.
#[inline(always)]
pub(super) fn push_value(results: &mut BytesMut, value: Option<&[u8]>) {
    let Some(value) = value else { return push_status(results, Status::Absent) };
    results.extend_from_slice(&Status::Found.head(value.len()));
    results.extend_from_slice(value);
}

fn push_entry(out: &mut BytesMut, key: &[u8], value: &[u8]) {
    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
    out.extend_from_slice(&(value.len() as u32).to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(value);
}

/// Returns whether a snapshot with stubs has padding in place of its next entry, which would begin with the length of a load's key.
fn is_padding(bytes: &[u8]) -> bool {
    bytes.first() == Some(&0)
}

/// Takes a key and its value from the front of a snapshot's bytes; `None` if they are incomplete, or no command can have the key.
fn take_entry<'a>(bytes: &mut &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let (key_len, rest) = bytes.split_first_chunk()?;
    let (value_len, rest) = rest.split_first_chunk()?;
    let (key, rest) = rest.split_at_checked(u16::try_from(u32::from_le_bytes(*key_len)).ok()?.into())?;
    let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_len) as usize)?;
    *bytes = rest;
    Some((key, value))
}

const MIN_RESULT_BUFFER_BYTES: usize = 32 << 10;
/// Entries of a snapshot whose slots are fetched together.
const RESTORED_AT_ONCE: usize = 32;
/// A step of this size takes about a millisecond.
const STEP_BYTES: usize = 512 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::batch::Writer;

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
    fn a_swap_writes_only_over_the_version_that_it_expects_and_a_conflict_returns_the_value() {
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::default());
        for (expected, version) in [(5, 1_u64), (0, 2), (0, 3), (2, 4), (2, 5)] {
            writer.command(|chunk| Swap { key: b"a", expected, value: &version.to_le_bytes() }.write(chunk));
        }
        let (body, mut results) = (Payload::from(writer.finish()), BytesMut::new());
        let head = BatchHead::read(&body).expect("a batch");
        Kv::default().apply(&head, Commands::new(&head, &body), &mut results);
        let found = |version: u64| (3, version.to_le_bytes().to_vec());
        assert_eq!(parse(results), [(3, vec![]), (0, vec![]), found(2), (0, vec![]), found(4)]);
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
        assert_eq!(
            apply(&mut restored, &[KvCommand::Get(b"old"), KvCommand::Get(b"b")]),
            [(1, vec![]), (0, b"2".to_vec())]
        );
        let mut again = BytesMut::new();
        restored.snapshot(&mut again);
        assert_eq!(again, bytes, "the same state is the same bytes");
        assert!((1..bytes.len()).filter(|&cut| restored.restore(&bytes[..cut])).count() < 3, "cut between keys only");
    }

    #[test]
    fn a_snapshot_in_steps_has_the_bytes_of_its_first_step_and_is_restored_from_any_pieces() {
        let mut kv = Kv { step_bytes: 20, ..Kv::default() };
        apply(&mut kv, &[KvCommand::Put(b"b", &[2; 50]), KvCommand::Put(b"a", b"1"), KvCommand::Put(b"c", b"")]);
        let mut bytes = BytesMut::new();
        while kv.snapshot_step(&mut bytes).is_pending() {
            apply(&mut kv, &[KvCommand::Put(b"a", b"9"), KvCommand::Delete(b"b"), KvCommand::Put(b"d", b"4")]);
        }
        let large = [b"\x01\0\0\0\x32\0\0\0b", &[2; 50][..]].concat();
        let mut expected = [b"\x01\0\0\0\x01\0\0\0a1", &large[..], b"\x01\0\0\0\0\0\0\0c"];
        expected.sort_by_key(|entry| Kv::rank(&entry[8..9]));
        assert_eq!(bytes, expected.concat());
        for (piece, len) in [(1, bytes.len()), (7, bytes.len()), (100, bytes.len()), (7, bytes.len() - 1)] {
            let mut progress = kv.begin_restore(&bytes[..len].chunks(piece).map(Bytes::copy_from_slice).collect());
            assert!(progress.is_pending());
            while progress.is_pending() {
                progress = kv.restore_step();
            }
            let mut again = BytesMut::new();
            kv.snapshot(&mut again);
            assert_eq!((progress, again == bytes), (Poll::Ready(len == bytes.len()), len == bytes.len()));
        }
    }

    #[test]
    fn a_long_batch_sees_its_own_writes() {
        let keys: Vec<[u8; 1]> = (0..200).map(|at| [at % 70]).collect();
        let commands: Vec<_> = keys.iter().flat_map(|key| [KvCommand::Get(key), KvCommand::Put(key, key)]).collect();
        let results = apply(&mut Kv::default(), &commands);
        for (at, (key, got)) in keys.iter().zip(results.iter().step_by(2)).enumerate() {
            assert_eq!(*got, if at < 70 { (1, vec![]) } else { (0, key.to_vec()) });
        }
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
