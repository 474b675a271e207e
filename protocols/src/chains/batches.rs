//! The content of a block: a table, and then the clients' batches, joined without a copy.

use bytes::Bytes;
use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::contiguous;
use crate::wire::{NodeId, Payload, reject, within_reach};

#[derive(Clone, Debug)]
pub(crate) struct Batches {
    pub(crate) entries: Vec<Entry>,
    /// The number of entries, their rows, and their batches.
    pub(crate) body: Payload,
}

/// A batch, with the replica that took it and its number there.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) origin: NodeId,
    pub(crate) number: u64,
    pub(crate) batch: Payload,
}

#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Row {
    number: U64,
    origin: U32,
    bytes: U32,
}

const COUNT_BYTES: usize = size_of::<u32>();

impl Batches {
    pub(super) fn join(entries: Vec<Entry>) -> Self {
        let mut table = Vec::with_capacity(COUNT_BYTES + entries.len() * size_of::<Row>());
        table.extend((entries.len() as u32).to_le_bytes());
        for Entry { origin, number, batch } in &entries {
            let row = Row { number: (*number).into(), origin: origin.0.into(), bytes: (batch.len() as u32).into() };
            table.extend(row.as_bytes());
        }
        let batches = entries.iter().flat_map(|entry| entry.batch.pieces()).cloned();
        Self { body: std::iter::once(Bytes::from(table)).chain(batches).collect(), entries }
    }

    /// Splits the body of a block in a cluster of so many replicas.
    pub(crate) fn read(body: &Payload, replicas: usize) -> Result<Self, &'static str> {
        const SHORT: &str = "the block ends within its table";
        let length = body.len();
        reject(length < COUNT_BYTES, SHORT)?;
        let count = U32::read_from_bytes(&contiguous(&body.slice(0, COUNT_BYTES))).map_err(|_| SHORT)?.get() as usize;
        reject(count > (length - COUNT_BYTES) / size_of::<Row>(), SHORT)?;
        let table = body.slice(COUNT_BYTES, count * size_of::<Row>());
        let mut offset = COUNT_BYTES + table.len();
        let mut entries = Vec::with_capacity(count);
        for row in <[Row]>::ref_from_bytes(&contiguous(&table)).map_err(|_| SHORT)? {
            let bytes = row.bytes.get() as usize;
            reject(row.origin.get() as usize >= replicas, "the origin is not a replica")?;
            reject(bytes > length - offset, "the block ends within a batch")?;
            within_reach(&[row.number.get()])?;
            entries.push(Entry {
                origin: NodeId(row.origin.get()),
                number: row.number.get(),
                batch: body.slice(offset, bytes),
            });
            offset += bytes;
        }
        reject(offset < length, "the block has bytes after its last batch")?;
        Ok(Self { entries, body: body.clone() })
    }
}
