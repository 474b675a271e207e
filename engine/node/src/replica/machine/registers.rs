//! A key-value map in which the last write to a key wins.

use std::borrow::Cow;
use std::ops::Range;

use bytes::BytesMut;
use quorumbench_protocols::crdt::Stamp;
use quorumbench_protocols::{NodeId, Payload, PeerSet};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use super::kv::{make_room, push_status, push_value};
use super::lookahead;
use super::table::{Lookup, Table};
use crate::load::KvCommand;
use crate::load::batch::{BatchHead, Commands};
use crate::load::kv::Status;

/// A last-writer-wins register for each key (Shapiro et al. 2011, section 3.2): the same batches leave the same state in any
/// order. It has the table of [`Kv`](super::Kv), so that a comparison of the two measures replication and not maps.
#[derive(Debug, Default)]
pub struct Registers {
    table: Table,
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

/// The bytes before a register's value.
#[derive(Clone, Copy, FromBytes, IntoBytes, Immutable)]
#[repr(C, packed)]
struct Header {
    time: u64,
    node: u32,
    /// Zero in the tombstone of a deleted key.
    has_value: u8,
}

/// A register as replicas tell each other of it: the lengths of key and value, the key, the header and the value.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    pub key: &'a [u8],
    /// Zero for a key without a write.
    pub stamp: Stamp,
    value: Option<&'a [u8]>,
}

impl Header {
    const UNWRITTEN: Self = Self { time: 0, node: 0, has_value: 0 };

    fn stamp(self) -> Stamp {
        Stamp { time: self.time, node: NodeId(self.node) }
    }
}

impl<'a> Version<'a> {
    /// The bytes besides key and value.
    pub const OVERHEAD: usize = 2 * size_of::<u32>() + size_of::<Header>();

    /// Passes each version in a payload to `visit`. Returns `false` if the rest is malformed.
    pub fn each(versions: &Payload, mut visit: impl FnMut(Version<'_>)) -> bool {
        let bytes = contiguous(versions);
        let mut rest = &bytes[..];
        while let Some(version) = Version::take(&mut rest) {
            visit(version);
        }
        rest.is_empty()
    }

    /// Appends the result of a get that finds this version.
    pub fn push_result(&self, results: &mut BytesMut) {
        push_value(results, self.value);
    }

    #[inline]
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let (key_bytes, rest) = bytes.split_first_chunk()?;
        let (value_bytes, rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*key_bytes) as usize)?;
        let (header, rest) = Header::read_from_prefix(rest).ok()?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_bytes) as usize)?;
        *bytes = rest;
        Some(Self { key, stamp: header.stamp(), value: (header.has_value != 0).then_some(value) })
    }
}

impl Registers {
    /// Takes memory like [`Machine::reserve`](super::Machine::reserve).
    pub fn reserve(&mut self, keys: usize, entry_bytes: usize) {
        self.table.reserve(keys, size_of::<Header>() + entry_bytes);
    }

    /// Applies a batch's commands and appends their results. Without a timestamp, writes are refused.
    pub fn apply(&mut self, stamp: Option<Stamp>, head: &BatchHead, body: &Payload, results: &mut BytesMut) {
        make_room(results, head);
        let commands = Commands::new(head, body);
        lookahead::for_each(
            &mut self.table,
            commands,
            #[inline(always)]
            |table, command, lookup| match (KvCommand::read(command), stamp) {
                (Some(KvCommand::Get(key)), _) => push_value(results, get(table, key, lookup)),
                (Some(KvCommand::Put(key, value)), Some(stamp)) => {
                    write(table, key, lookup, stamp, Some(value), self.split.as_mut());
                    push_status(results, Status::Found);
                }
                (Some(KvCommand::Delete(key)), Some(stamp)) => {
                    push_status(results, get(table, key, lookup).map_or(Status::Absent, |_| Status::Found));
                    write(table, key, lookup, stamp, None, self.split.as_mut());
                }
                _ => push_status(results, Status::Refused),
            },
        );
    }

    /// Keeps those of these versions that are later than its own. Returns `false` if they are malformed.
    pub fn merge(&mut self, versions: &Payload) -> bool {
        Version::each(versions, |Version { key, stamp, value }| {
            let lookup = self.table.fetch_slot(key);
            if stamp > stamp_of(&self.table, key, lookup) && u16::try_from(key.len()).is_ok() {
                write(&mut self.table, key, lookup, stamp, value, self.split.as_mut());
            }
        })
    }

    /// Appends the [`Version`] of the key of each get in a batch.
    pub fn versions(&self, head: &BatchHead, body: &Payload, out: &mut BytesMut) {
        make_room(out, head);
        lookahead::for_each(&self.table, Commands::new(head, body), |table, command, lookup| {
            let Some(KvCommand::Get(key)) = KvCommand::read(command) else { return };
            let (header, value) = register(table, key, lookup).unwrap_or((Header::UNWRITTEN, &[]));
            out.extend_from_slice(&(key.len() as u32).to_le_bytes());
            out.extend_from_slice(&(value.len() as u32).to_le_bytes());
            out.extend_from_slice(key);
            out.extend_from_slice(header.as_bytes());
            out.extend_from_slice(value);
        });
    }

    /// Returns the timestamp of a key's last write; zero without one.
    pub fn stamp(&self, key: &[u8]) -> Stamp {
        stamp_of(&self.table, key, self.table.fetch_slot(key))
    }
}

fn contiguous(payload: &Payload) -> Cow<'_, [u8]> {
    match payload.pieces() {
        [whole] => Cow::Borrowed(whole),
        pieces => Cow::Owned(pieces.concat()),
    }
}

#[inline(always)]
fn stamp_of(table: &Table, key: &[u8], lookup: Lookup) -> Stamp {
    register(table, key, lookup).map_or(Header::UNWRITTEN, |(header, _)| header).stamp()
}

/// Keeps the later write. Equal timestamps are of one batch, whose commands every replica applies in the same order.
#[inline(always)]
fn write(
    table: &mut Table,
    key: &[u8],
    lookup: Lookup,
    stamp: Stamp,
    value: Option<&[u8]>,
    split: Option<&mut SplitWrites>,
) {
    if let Some((header, _)) = register(table, key, lookup) {
        let stored = header.stamp();
        if stored > stamp {
            return;
        }
        if let Some(split) = split {
            split.on_overwrite(stored, stamp);
        }
    }
    let header = Header { time: stamp.time, node: stamp.node.0, has_value: value.is_some().into() };
    table.put(key, lookup, header.as_bytes(), value.unwrap_or_default());
}

#[inline(always)]
fn get<'a>(table: &'a Table, key: &[u8], lookup: Lookup) -> Option<&'a [u8]> {
    register(table, key, lookup).filter(|(header, _)| header.has_value != 0).map(|(_, value)| value)
}

#[inline(always)]
fn register<'a>(table: &'a Table, key: &[u8], lookup: Lookup) -> Option<(Header, &'a [u8])> {
    Header::read_from_prefix(table.get(key, lookup)?).ok()
}
