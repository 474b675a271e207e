//! Encoding of states and messages. Numbers take as few bytes as possible, and each value has exactly one encoding.

use std::ops::{Add, AddAssign};

use bytes::Bytes;

use crate::wire::{LIMIT, NodeId, reject};

/// A type that can be encoded and decoded.
pub trait Encoded: Sized {
    /// Appends the encoded value.
    fn write(&self, to: &mut Writer);

    /// Decodes a value from the front.
    ///
    /// # Errors
    /// If the bytes do not encode a value; the text says why. No two encodings give the same value.
    fn read(from: &mut Reader<'_>) -> Result<Self, &'static str>;

    /// Decodes a value from all of `bytes`.
    ///
    /// # Errors
    /// As [`read`](Self::read), or if something follows.
    fn decode(bytes: &[u8]) -> Result<Self, &'static str> {
        let mut from = Reader::new(bytes);
        let value = Self::read(&mut from)?;
        from.end()?;
        Ok(value)
    }

    /// Encodes the value alone.
    fn encode(&self) -> Vec<u8> {
        let mut to = Writer::default();
        self.write(&mut to);
        to.bytes
    }

    /// Size of the encoded value.
    fn size(&self) -> Size {
        let mut to = Writer::default();
        self.write(&mut to);
        to.size
    }
}

/// Purpose of encoded bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncodedPart {
    /// Contents of the value: counts, elements, keys and values.
    Payload,
    /// Data needed to join or order values: replicas, times, causes, lengths.
    Metadata,
    /// Data that only describes what a replica has: acknowledgements, clocks, checksums.
    Digest,
}

/// Size of encoded data: bytes by purpose, and entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Bytes of [`EncodedPart::Payload`].
    pub payload: u64,
    /// Bytes of [`EncodedPart::Metadata`].
    pub metadata: u64,
    /// Bytes of [`EncodedPart::Digest`].
    pub digest: u64,
    /// Entries, as [`Lattice::elements`](super::Lattice::elements) counts them, or operations.
    pub elements: u64,
}

impl Size {
    /// Total of all bytes.
    pub const fn bytes(self) -> u64 {
        self.payload + self.metadata + self.digest
    }
}

impl Add for Size {
    type Output = Self;
    fn add(self, other: Self) -> Self {
        Self {
            payload: self.payload + other.payload,
            metadata: self.metadata + other.metadata,
            digest: self.digest + other.digest,
            elements: self.elements + other.elements,
        }
    }
}

impl AddAssign for Size {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

/// An encoder that counts bytes by their purpose.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    pub(crate) bytes: Vec<u8>,
    pub(crate) size: Size,
}

impl Writer {
    /// Appends a number: seven bits a byte, the lowest first (LEB128).
    pub fn number(&mut self, part: EncodedPart, mut number: u64) {
        let before = self.bytes.len();
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
        self.count(part, self.bytes.len() - before);
    }

    /// Appends `bytes` after their length, which is metadata.
    pub fn bytes(&mut self, part: EncodedPart, bytes: &[u8]) {
        self.number(EncodedPart::Metadata, bytes.len() as u64);
        #[expect(
            clippy::disallowed_methods,
            reason = "a state is serialized from its parts, and is not a shared payload"
        )]
        self.bytes.extend_from_slice(bytes);
        self.count(part, bytes.len());
    }

    /// Appends a number as eight bytes, the lowest first: for hashes and the like, which would not get shorter as
    /// LEB128.
    pub fn word(&mut self, part: EncodedPart, word: u64) {
        self.bytes.extend(word.to_le_bytes());
        self.count(part, 8);
    }

    /// Appends a node's id.
    pub fn node(&mut self, part: EncodedPart, node: NodeId) {
        self.number(part, u64::from(node.0));
    }

    /// Appends the number of entries that follow.
    pub fn count_of(&mut self, part: EncodedPart, count: usize) {
        self.number(part, count as u64);
    }

    fn count(&mut self, part: EncodedPart, bytes: usize) {
        let of = match part {
            EncodedPart::Payload => &mut self.size.payload,
            EncodedPart::Metadata => &mut self.size.metadata,
            EncodedPart::Digest => &mut self.size.digest,
        };
        *of += bytes as u64;
    }
}

/// A decoder for received bytes.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Starts at the front of `bytes`.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Reads a number below 2^62.
    ///
    /// # Errors
    /// If it is larger, or takes more bytes than necessary.
    pub fn number(&mut self) -> Result<u64, &'static str> {
        let mut number = 0;
        for shift in (0..63).step_by(7) {
            let (&byte, rest) = self.rest.split_first().ok_or("the input ends within a number")?;
            self.rest = rest;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                reject(byte == 0 && shift > 0, "a number is not in its shortest encoding")?;
                reject(number >= LIMIT, "a number is out of range")?;
                return Ok(number);
            }
        }
        Err("a number has too many bytes")
    }

    /// Reads a number that is not zero.
    ///
    /// # Errors
    /// If it is zero, or as [`number`](Self::number).
    pub fn positive(&mut self) -> Result<u64, &'static str> {
        let number = self.number()?;
        reject(number == 0, "a number that must be positive is zero")?;
        Ok(number)
    }

    /// Reads a number of eight bytes.
    ///
    /// # Errors
    /// If fewer are left.
    pub fn word(&mut self) -> Result<u64, &'static str> {
        let (word, rest) = self.rest.split_first_chunk().ok_or("the input ends within a number")?;
        self.rest = rest;
        Ok(u64::from_le_bytes(*word))
    }

    /// Reads the number of entries that follow, each of at least one byte.
    ///
    /// # Errors
    /// If fewer bytes than that are left.
    pub fn count(&mut self) -> Result<usize, &'static str> {
        let count = self.number()?;
        reject(count > self.rest.len() as u64, "the count of entries exceeds the remaining bytes")?;
        Ok(count as usize)
    }

    /// Reads a node's id.
    ///
    /// # Errors
    /// If the number is too large for one.
    pub fn node(&mut self) -> Result<NodeId, &'static str> {
        let number = self.number()?;
        u32::try_from(number).map(NodeId).map_err(|_| "a node id is out of range")
    }

    /// Reads bytes after their length.
    ///
    /// # Errors
    /// If fewer are left.
    pub fn bytes(&mut self) -> Result<Bytes, &'static str> {
        let len = self.count()?;
        let (bytes, rest) = self.rest.split_at(len);
        self.rest = rest;
        #[expect(clippy::disallowed_methods, reason = "an element must not keep its whole letter in memory")]
        Ok(Bytes::copy_from_slice(bytes))
    }

    /// Reads a boolean.
    ///
    /// # Errors
    /// If the number is neither 0 nor 1.
    pub fn flag(&mut self) -> Result<bool, &'static str> {
        match self.number()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err("a flag is neither 0 nor 1"),
        }
    }

    /// Checks that everything was read.
    ///
    /// # Errors
    /// If something is left.
    pub const fn end(&self) -> Result<(), &'static str> {
        reject(!self.rest.is_empty(), "the input has trailing bytes")
    }
}

/// Checks that `next` is greater than the entry before it.
pub(crate) fn ascending<T: Ord>(last: Option<&T>, next: &T) -> Result<(), &'static str> {
    reject(last.is_some_and(|last| last >= next), "entries are out of order")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_written_in_one_way() {
        for number in [0, 1, 127, 128, 300, u64::from(u32::MAX), LIMIT - 1] {
            let mut to = Writer::default();
            to.number(EncodedPart::Digest, number);
            let mut from = Reader::new(&to.bytes);
            assert_eq!(from.number(), Ok(number));
            assert!(from.end().is_ok() && to.size.digest == to.bytes.len() as u64);
            let cut = &to.bytes[..to.bytes.len() - 1];
            assert!(Reader::new(cut).number().is_err());
        }
        assert!(Reader::new(&[0x80, 0]).number().is_err(), "0 in two bytes");
        assert!(Reader::new(&[0xff; 12]).number().is_err());
        let mut to = Writer::default();
        to.number(EncodedPart::Payload, LIMIT);
        assert!(Reader::new(&to.bytes).number().is_err());
    }
}
