//! Entries to private parsers, for the targets in `fuzz/`.

use crate::run::external::printed;
pub use quorumbench_harness::fuzzing::{feed, is_trace, sessions};

/// Returns whether the text is an output of a program that `measure` takes.
pub fn is_printed(text: &str) -> bool {
    printed::points(text.lines()).is_ok()
}

/// Returns whether the bytes are a slot with batches. They arrive in small pieces.
pub fn is_slot(bytes: &[u8]) -> bool {
    let slot = bytes.chunks(7).map(|piece| piece.to_vec().into()).collect();
    quorumbench_node::load::bundle::batches(&slot).count() > 0
}
