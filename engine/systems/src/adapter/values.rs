//! The values that a system gets. The load's own have a version and then one letter, which a store could compress to nothing.

use quorumbench_node::load::command::randomize_filler;

/// Replaces the filler of a value by random letters and digits that follow from its version. No wire protocol needs to escape those.
///
/// Compression shrinks the resulting value by at most a quarter.
pub(crate) fn fill_with_letters(value: &mut [u8]) {
    randomize_filler(value);
    for byte in value.iter_mut().skip(VERSION_BYTES) {
        *byte = LETTERS[usize::from(*byte) % LETTERS.len()];
    }
}

/// Returns a value of this length and version, as a system gets it.
pub(crate) fn value_with(version: u64, bytes: usize) -> Vec<u8> {
    let mut value = version.to_le_bytes().to_vec();
    value.resize(bytes, 0);
    fill_with_letters(&mut value);
    value
}

pub(crate) const VERSION_BYTES: usize = size_of::<u64>();
/// Two letters are repeated, so that the remainder takes no division.
const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789QZ";
