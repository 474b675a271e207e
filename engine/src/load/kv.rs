//! Binary format of the commands of a key-value store.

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
    pub fn write_put(chunk: &mut BytesMut, key: &[u8], write_value: impl FnOnce(&mut BytesMut)) {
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

    /// Returns the key in the bytes of a command, and any bytes if that is not valid.
    #[inline(always)]
    pub(crate) fn key_in(bytes: &[u8]) -> &[u8] {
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
