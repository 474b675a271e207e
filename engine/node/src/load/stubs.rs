//! Stubs of large values, with which the time and the memory of a simulation do not depend on the size of values.
//!
//! A stub has a value's version, and the number of bytes that it omits. A batch, a response or a snapshot has its stubs in its first
//! piece, and then as much padding as they omit. So each payload is as long as with whole values, and links, disks and windows
//! treat it alike. All padding is the same memory, which nothing writes or reads.

use std::sync::LazyLock;

use bytes::Bytes;
use quorumbench_protocols::Payload;

/// The length of a stub. Among stubs, each value of that length is one.
pub const STUB_BYTES: usize = 16;

/// Makes a stub of a value whose first eight bytes are written.
#[inline]
pub(super) fn write(stub: &mut [u8], omitted: usize) {
    stub[size_of::<u64>()..STUB_BYTES].copy_from_slice(&(omitted as u64).to_le_bytes());
}

/// Returns the bytes that a value omits, if it is a stub.
#[inline]
pub(crate) fn omitted_by(value: &[u8]) -> usize {
    match value.last_chunk() {
        Some(&count) if value.len() == STUB_BYTES => u64::from_le_bytes(count) as usize,
        _ => 0,
    }
}

/// Returns these bytes, followed by so much padding.
#[inline]
pub(crate) fn padded(bytes: Bytes, omitted: usize) -> Payload {
    if omitted == 0 { bytes.into() } else { with_padding(bytes, omitted) }
}

#[inline(never)]
fn with_padding(bytes: Bytes, omitted: usize) -> Payload {
    const PIECE_BYTES: usize = 64 << 20;
    // The kernel provides pages of zeros only when they are touched.
    static ZEROS: LazyLock<&[u8]> = LazyLock::new(|| vec![0; PIECE_BYTES].leak());
    let piece = |index: usize| Bytes::from_static(&ZEROS[..PIECE_BYTES.min(omitted - index * PIECE_BYTES)]);
    Payload::Pieces(std::iter::once(bytes).chain((0..omitted.div_ceil(PIECE_BYTES)).map(piece)).collect())
}
