//! A command that is drawn and not yet written into a batch.

use bytes::{BufMut, BytesMut};
use quorumbench_protocols::Prng;
use serde::{Deserialize, Serialize};

use super::batch::Writer;
use super::kv::{KvCommand, Swap};
use super::stubs::{self, STUB_BYTES};

/// A command on a key. A value is its version followed by filler, so these few bytes determine all of the command's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrawnCommand {
    pub verb: Verb,
    pub key: u64,
    pub value_bytes: u32,
    /// The first eight bytes of the value, which no other write has.
    pub version: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verb {
    Get,
    Put,
    /// A put on the condition that the key has this version.
    Swap(u64),
    /// Bytes without a key, for a state machine that ignores them.
    Opaque,
}

impl DrawnCommand {
    pub fn bytes(&self) -> usize {
        let (head, value) = (KvCommand::OVERHEAD + size_of::<u64>(), self.value_bytes as usize);
        match self.verb {
            Verb::Get => head,
            Verb::Put => head + value,
            Verb::Swap(_) => head + size_of::<u64>() + value,
            Verb::Opaque => value,
        }
    }

    /// Appends the command's bytes.
    pub fn write(&self, chunk: &mut BytesMut) {
        let key = self.key.to_le_bytes();
        match self.verb {
            Verb::Get => KvCommand::Get(&key).write(chunk),
            Verb::Put => KvCommand::write_put(chunk, &key, |chunk| self.write_value(chunk)),
            Verb::Swap(expected) => {
                Swap { key: &key, expected, value: &[] }.write(chunk);
                self.write_value(chunk);
            }
            Verb::Opaque => self.write_value(chunk),
        }
    }

    /// Adds the command to a batch, with a stub for its value.
    pub(super) fn write_stub(&self, writer: &mut Writer<'_>) {
        let omitted = (self.value_bytes as usize).checked_sub(STUB_BYTES).filter(|_| self.verb != Verb::Get);
        let Some(omitted) = omitted else { return writer.command(|chunk| self.write(chunk)) };
        writer.omitted += omitted;
        writer.command(|chunk| {
            Self { value_bytes: STUB_BYTES as u32, ..*self }.write(chunk);
            let start = chunk.len() - STUB_BYTES;
            stubs::write(&mut chunk[start..], omitted);
        });
    }

    pub fn write_value(&self, chunk: &mut BytesMut) {
        let version = self.version.to_le_bytes();
        let version = &version[..version.len().min(self.value_bytes as usize)];
        chunk.put_slice(version);
        chunk.put_bytes(FILLER, self.value_bytes as usize - version.len());
    }
}

/// Replaces the filler of a value by random bytes that follow from its version, so that it does not compress.
pub fn randomize_filler(value: &mut [u8]) {
    let Some((version, filler)) = value.split_first_chunk_mut() else { return };
    let mut prng = filler_prng(*version);
    let (words, rest) = filler.as_chunks_mut();
    words.fill_with(|| prng.next_u64().to_le_bytes());
    rest.copy_from_slice(&prng.next_u64().to_le_bytes()[..rest.len()]);
}

/// Returns the generator of the filler of a value with this version.
#[inline]
pub fn filler_prng(version: [u8; 8]) -> Prng {
    // The versions of preloaded keys are one step of the generator apart, so as seeds they would give one stream, shifted by a word.
    Prng::new(Prng::new(u64::from_le_bytes(version)).next_u64())
}

/// The bytes of a payload that are not random.
pub(super) const FILLER: u8 = 0x5a;
