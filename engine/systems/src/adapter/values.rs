//! The values that a system gets. The load's own have a version and then one letter, which a store could compress to nothing.

use quorumbench_node::load::command::filler_prng;

/// Replaces the filler of a value by random letters and digits that follow from its version. No wire protocol needs to escape those.
///
/// Compression shrinks the resulting value by at most a quarter.
pub(crate) fn fill_with_letters(value: &mut [u8]) {
    let Some((version, filler)) = value.split_first_chunk_mut() else { return };
    let mut seeds = filler_prng(*version);
    let mut lanes = [0; LANES];
    for lane in lanes.iter_mut().take(filler.len().div_ceil(size_of::<u64>())) {
        *lane = seeds.next_u64();
    }
    // Marsaglia's xorshift needs no multiplication, so the compiler steps all lanes at once.
    let (blocks, rest) = filler.as_chunks_mut::<{ LANES * size_of::<u64>() }>();
    for block in blocks {
        for (word, lane) in block.as_chunks_mut().0.iter_mut().zip(&mut lanes) {
            *word = lane.to_le_bytes();
            *lane ^= *lane << 13;
            *lane ^= *lane >> 7;
            *lane ^= *lane << 17;
        }
    }
    for (bytes, lane) in rest.chunks_mut(size_of::<u64>()).zip(lanes) {
        bytes.iter_mut().zip(lane.to_le_bytes()).for_each(|(byte, random)| *byte = random);
    }
    for byte in filler {
        *byte = letter_of(*byte);
    }
}

/// Maps six bits to a letter or a digit; `A` and `B` are twice as likely as the others. Unlike a table, this compiles to SIMD.
fn letter_of(byte: u8) -> u8 {
    let index = byte & 63;
    let from = |first: u8, offset: u8| if index >= first { offset } else { 0 };
    let offset = from(26, 6).wrapping_sub(from(52, 75)).wrapping_add(from(62, 7));
    (b'A' + index).wrapping_add(offset)
}

/// Returns a value of this length and version, as a system gets it.
pub(crate) fn value_with(version: u64, bytes: usize) -> Vec<u8> {
    let mut value = version.to_le_bytes().to_vec();
    value.resize(bytes, 0);
    fill_with_letters(&mut value);
    value
}

pub(crate) const VERSION_BYTES: usize = size_of::<u64>();
const LANES: usize = 8;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorumbench_node::load::preload::Preload;

    use super::*;

    #[test]
    fn six_bits_give_each_letter_and_digit() {
        let letters: Vec<u8> = (0..64).map(letter_of).collect();
        assert_eq!(letters, b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789AB");
    }

    #[test]
    fn preloaded_values_share_no_word() {
        let values: Vec<Vec<u8>> = (0..100).map(|key| value_with(Preload::version_of(key), 800)).collect();
        let words: BTreeSet<&[u8]> = values.iter().flat_map(|value| value.chunks(8)).collect();
        assert_eq!(words.len(), 100 * 100);
    }
}
