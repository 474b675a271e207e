//! The entries of a table, side by side in chunks that never move.

use std::collections::BTreeMap;
use std::hint::black_box;

use prefetch_index::prefetch_index;

/// Entries, each a header followed by its key and its value. The space of a freed entry goes to the next one of its size.
#[derive(Debug, Default)]
pub(super) struct Arena {
    chunks: Vec<Vec<u8>>,
    /// Freed entries by their size.
    free: BTreeMap<usize, Vec<Address>>,
    /// Empty chunks whose memory the kernel has already provided.
    reserved: Vec<Vec<u8>>,
    /// The bytes to prefetch for an entry like the one that was added last; 0 if its first cache line has all of it.
    fetched_bytes: usize,
}

/// The place of an entry: the number of its chunk, and its offset there. Once in use, it always has an entry's header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Address(pub(super) u64);

/// An entry, read in place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry<'a> {
    pub(super) state: State,
    pub(super) key: &'a [u8],
    pub(super) value: &'a [u8],
}

/// Membership of an entry in its table, and in the snapshot under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum State {
    /// In both.
    Live,
    /// In the table only: written since the snapshot began.
    Fresh,
    /// In the snapshot only: replaced or removed since it began.
    Retired,
    /// In neither.
    Free,
}

impl Arena {
    /// Takes memory for so many entries whose key and value have `len` bytes, and writes to it.
    pub(super) fn reserve(&mut self, entries: usize, len: usize) {
        let size = size_of_entry(len);
        let chunk_entries = (MAX_CHUNK_BYTES / size).max(1);
        for first in (0..entries).step_by(chunk_entries) {
            let mut chunk = black_box(vec![u8::MAX; size * chunk_entries.min(entries - first)]);
            chunk.clear();
            self.reserved.push(chunk);
        }
        self.reserved.reverse();
    }

    /// Adds an entry, whose value the caller then writes.
    ///
    /// # Panics
    /// If the key has more than 65,535 bytes, or the value more than 4 GiB.
    #[inline]
    pub(super) fn add(&mut self, state: State, key: &[u8], value_len: usize) -> Address {
        let size = size_of_entry(key.len() + value_len);
        let address = self.free.get_mut(&size).and_then(Vec::pop).unwrap_or_else(|| self.extend(size));
        assert!(u16::try_from(key.len()).is_ok() && u32::try_from(value_len).is_ok(), "no command has such an entry");
        // An entry whose size divides a line lies in one.
        self.fetched_bytes = if matches!(size, 16 | 32 | CACHE_LINE) { 0 } else { size.min(MAX_FETCHED_BYTES) };
        let bytes = self.bytes_mut(address);
        bytes[..HEADER_BYTES].copy_from_slice(&header(state, key.len(), value_len));
        bytes[HEADER_BYTES..][..key.len()].copy_from_slice(key);
        address
    }

    pub(super) fn free(&mut self, address: Address) {
        self.set_state(address, State::Free);
        self.free.entry(self.entry(address).size()).or_default().push(address);
    }

    pub(super) fn set_state(&mut self, address: Address, state: State) {
        self.bytes_mut(address)[0] = state as u8;
    }

    pub(super) fn value_mut(&mut self, address: Address) -> &mut [u8] {
        let (header, rest) = self.bytes_mut(address).split_first_chunk_mut().expect("an entry");
        let (key_len, value_len) = lengths(*header);
        &mut rest[key_len..][..value_len]
    }

    /// Returns the value at an address, if that has a live entry with this key and a value of this length.
    #[inline(always)]
    pub(super) fn live_value_mut(&mut self, address: Address, key: &[u8], len: usize) -> Option<&mut [u8]> {
        let from_entry = self.chunks.get_mut(address.chunk())?.get_mut(address.offset()..)?;
        let entry = from_entry.get_mut(..HEADER_BYTES + key.len() + len)?;
        let (found, rest) = entry.split_first_chunk_mut()?;
        (*found == header(State::Live, key.len(), len) && begins_with(rest, key)).then(|| &mut rest[key.len()..])
    }

    #[inline]
    pub(super) fn entry(&self, address: Address) -> Entry<'_> {
        let (header, rest) = self.bytes(address).split_first_chunk().expect("an entry");
        let (key_len, value_len) = lengths(*header);
        let (key, value) = rest[..key_len + value_len].split_at(key_len);
        let state = [State::Live, State::Fresh, State::Retired, State::Free][usize::from(header[0] & 3)];
        Entry { state, key, value }
    }

    /// Returns the value at an address, if that has a live entry with this key.
    #[inline(always)]
    pub(super) fn live_value(&self, address: Address, key: &[u8]) -> Option<&[u8]> {
        let (header, rest) = self.bytes(address).split_first_chunk()?;
        let (key_len, value_len) = lengths(*header);
        let is_wanted = header[0] == State::Live as u8 && key_len == key.len() && begins_with(rest, key);
        rest.get(key_len..key_len + value_len).filter(|_| is_wanted)
    }

    /// Asks for the memory of an entry. Under a load it is as long as the last one that was added.
    #[inline(always)]
    pub(super) fn fetch(&self, address: Address) {
        let Some(chunk) = self.chunks.get(address.chunk()) else { return };
        prefetch_index(chunk, address.offset());
        if self.fetched_bytes > 0 {
            prefetch_index(chunk, address.offset() + self.fetched_bytes / 2);
            prefetch_index(chunk, address.offset() + self.fetched_bytes - 1);
        }
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.chunks.iter().chain(&self.reserved).map(Vec::capacity).sum()
    }

    /// Returns the bytes of all entries, including freed ones.
    #[cfg(test)]
    pub(super) fn size(&self) -> usize {
        self.chunks.iter().map(Vec::len).sum()
    }

    /// Returns the bytes from an address to the end of its chunk; none if there is no such address.
    #[inline(always)]
    fn bytes(&self, address: Address) -> &[u8] {
        self.chunks.get(address.chunk()).and_then(|chunk| chunk.get(address.offset()..)).unwrap_or_default()
    }

    #[inline(always)]
    fn bytes_mut(&mut self, address: Address) -> &mut [u8] {
        &mut self.chunks[address.chunk()][address.offset()..]
    }

    /// Appends `size` bytes to the last chunk, or to a new one of twice its capacity.
    #[inline]
    fn extend(&mut self, size: usize) -> Address {
        let capacity = self.chunks.last().map_or(0, Vec::capacity).min(MAX_CHUNK_BYTES);
        if self.chunks.last().is_none_or(|last| last.len() + size > capacity) {
            let capacity = (2 * capacity).clamp(MIN_CHUNK_BYTES, MAX_CHUNK_BYTES);
            // A large entry has a chunk to itself, which wastes nothing.
            let capacity = if size > capacity / 4 { size } else { capacity };
            let reserved = self.reserved.pop_if(|chunk| size <= chunk.capacity());
            self.chunks.push(reserved.unwrap_or_else(|| Vec::with_capacity(capacity)));
        }
        let chunk = self.chunks.len() - 1;
        let offset = self.chunks[chunk].len();
        self.chunks[chunk].resize(offset + size, 0);
        Address::new(chunk, offset)
    }
}

impl Address {
    /// Bits of an address. They suffice for 8 TiB of small entries, or for four million large ones.
    pub(super) const BITS: u32 = 40;
    const OFFSET_BITS: u32 = (MAX_CHUNK_BYTES / ALIGNMENT).ilog2();

    #[inline(always)]
    pub(super) fn in_low_bits(word: u64) -> Self {
        Self(word & ((1 << Self::BITS) - 1))
    }

    fn new(chunk: usize, offset: usize) -> Self {
        assert!(chunk + 1 < 1 << (Self::BITS - Self::OFFSET_BITS), "a table has too many chunks");
        Self((chunk as u64) << Self::OFFSET_BITS | (offset / ALIGNMENT) as u64)
    }

    #[inline(always)]
    fn chunk(self) -> usize {
        (self.0 >> Self::OFFSET_BITS) as usize
    }

    #[inline(always)]
    fn offset(self) -> usize {
        (self.0 & ((1 << Self::OFFSET_BITS) - 1)) as usize * ALIGNMENT
    }
}

impl Entry<'_> {
    fn size(self) -> usize {
        size_of_entry(self.key.len() + self.value.len())
    }
}

#[inline(always)]
fn header(state: State, key_len: usize, value_len: usize) -> [u8; HEADER_BYTES] {
    (state as u64 | (key_len as u64) << 16 | (value_len as u64) << 32).to_le_bytes()
}

/// Compares without a call if the key has the eight bytes of a load's keys.
#[inline(always)]
fn begins_with(bytes: &[u8], key: &[u8]) -> bool {
    <&[u8; 8]>::try_from(key).map_or_else(|_| bytes.starts_with(key), |key| bytes.first_chunk() == Some(key))
}

/// Returns the lengths of the key and the value in a header.
#[inline(always)]
fn lengths(header: [u8; HEADER_BYTES]) -> (usize, usize) {
    let header = u64::from_le_bytes(header);
    (usize::from((header >> 16) as u16), (header >> 32) as usize)
}

/// Returns the space of an entry whose key and value have `len` bytes. It is rounded up by at most an eighth, so that there are few sizes.
fn size_of_entry(len: usize) -> usize {
    let bytes = HEADER_BYTES + len;
    let step = ALIGNMENT.max(1 << (bytes.ilog2() - 3));
    (bytes + step - 1) & !(step - 1)
}

/// The state, an unused byte, the length of the key in two bytes, and that of the value in four.
const HEADER_BYTES: usize = 8;
const CACHE_LINE: usize = 64;
/// Bytes of an entry to ask for. The processor fetches the rest by itself.
const MAX_FETCHED_BYTES: usize = 2 * CACHE_LINE;
const ALIGNMENT: usize = 8;
const MIN_CHUNK_BYTES: usize = 4 << 10;
const MAX_CHUNK_BYTES: usize = 2 << 20;
