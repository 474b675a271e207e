//! Binary format of the commands of a key-value store, and of their results.

use bytes::{BufMut, BytesMut};

/// A command of a key-value store: an opcode, the key's length, the key, and for a put the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KvCommand<'a> {
    /// Reads a key.
    Get(&'a [u8]),
    /// Writes a key.
    Put(&'a [u8], &'a [u8]),
    /// Removes a key.
    Delete(&'a [u8]),
}

/// A compare-and-swap: an opcode, the key's length, the key, the expected version and the value. It is parsed apart from
/// [`KvCommand`], which keeps it out of the loop that applies the usual commands.
///
/// The version of a value is its first eight bytes, and 0 for an absent key. In etcd, the version is the key's `mod_revision`
/// instead. In `ZooKeeper` it is the znode's version, and a conflict costs an additional read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Swap<'a> {
    pub key: &'a [u8],
    pub expected: u64,
    pub value: &'a [u8],
}

/// Status of one command. Its result is the status, the value's length and the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum Status {
    /// Done; for a get, the key exists.
    #[default]
    Found = 0,
    /// Done; the key did not exist.
    Absent = 1,
    /// Not a valid command here; nothing changed.
    Refused = 2,
    /// The key of a swap has another version; nothing changed. The result has the key's value.
    Conflict = 3,
}

/// Bytes of a result in addition to the value.
pub const RESULT_OVERHEAD: usize = 5;

impl Status {
    /// Returns the bytes of a result before its value.
    #[inline(always)]
    pub fn head(self, value_bytes: usize) -> [u8; RESULT_OVERHEAD] {
        let mut head = [self as u8; RESULT_OVERHEAD];
        head[1..].copy_from_slice(&(value_bytes as u32).to_le_bytes());
        head
    }
}

impl<'a> Swap<'a> {
    const OP: u8 = 3;

    pub fn write(self, chunk: &mut BytesMut) {
        write_op(chunk, Self::OP, self.key);
        chunk.put_u64_le(self.expected);
        chunk.put_slice(self.value);
    }

    /// Parses a swap; `None` if `bytes` is not a valid one.
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[Self::OP, low, high], rest) = bytes.split_first_chunk::<3>()? else { return None };
        let (key, rest) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        let (expected, value) = rest.split_first_chunk()?;
        Some(Self { key, expected: u64::from_le_bytes(*expected), value })
    }
}

impl<'a> KvCommand<'a> {
    /// Bytes of a command besides its key and value.
    pub const OVERHEAD: usize = 3;
    const GET: u8 = 0;
    const PUT: u8 = 1;
    const DELETE: u8 = 2;

    /// Appends the command's bytes.
    ///
    /// # Panics
    /// If the key is longer than 65,535 bytes.
    pub fn write(self, chunk: &mut BytesMut) {
        match self {
            Self::Get(key) => write_op(chunk, Self::GET, key),
            Self::Put(key, value) => Self::write_put(chunk, key, |chunk| chunk.put_slice(value)),
            Self::Delete(key) => write_op(chunk, Self::DELETE, key),
        }
    }

    /// Appends a put. `write_value` writes the value in place, which saves a copy.
    ///
    /// # Panics
    /// If the key is longer than 65,535 bytes.
    pub(crate) fn write_put(chunk: &mut BytesMut, key: &[u8], write_value: impl FnOnce(&mut BytesMut)) {
        write_op(chunk, Self::PUT, key);
        write_value(chunk);
    }

    /// Parses a command; `None` if `bytes` is not a valid one.
    #[inline(always)]
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[op, low, high], rest) = bytes.split_first_chunk::<3>()?;
        let (key, value) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        match op {
            Self::GET if value.is_empty() => Some(Self::Get(key)),
            Self::PUT => Some(Self::Put(key, value)),
            Self::DELETE if value.is_empty() => Some(Self::Delete(key)),
            _ => None,
        }
    }

    /// Returns the key and the value of a put whose key has eight bytes, as those of a load have.
    #[inline(always)]
    pub(crate) fn read_usual_put(bytes: &[u8]) -> Option<(&[u8; 8], &[u8])> {
        let (&[Self::PUT, 8, 0, ref key @ ..], value) = bytes.split_first_chunk::<11>()? else { return None };
        Some((key, value))
    }

    /// Fills `head` with the command's bytes before its value.
    #[inline(always)]
    pub(super) fn write_head(self, head: &mut [u8]) {
        let op = match self {
            Self::Get(_) => Self::GET,
            Self::Put(..) => Self::PUT,
            Self::Delete(_) => Self::DELETE,
        };
        head[0] = op;
        head[1..Self::OVERHEAD].copy_from_slice(&(self.key().len() as u16).to_le_bytes());
        head[Self::OVERHEAD..].copy_from_slice(self.key());
    }

    #[inline(always)]
    pub(crate) fn is_get(bytes: &[u8]) -> bool {
        bytes.first() == Some(&Self::GET)
    }

    /// Returns the key in the bytes of a command, and any bytes if that is not valid.
    #[inline(always)]
    pub fn key_in(bytes: &[u8]) -> &[u8] {
        let Some((&[_, low, high], rest)) = bytes.split_first_chunk() else { return bytes };
        rest.get(..u16::from_le_bytes([low, high]).into()).unwrap_or(rest)
    }

    #[inline(always)]
    fn key(self) -> &'a [u8] {
        let (Self::Get(key) | Self::Put(key, _) | Self::Delete(key)) = self;
        key
    }
}

fn write_op(chunk: &mut BytesMut, op: u8, key: &[u8]) {
    chunk.put_u8(op);
    chunk.put_u16_le(u16::try_from(key.len()).expect("a key is at most 65,535 bytes"));
    chunk.put_slice(key);
}
