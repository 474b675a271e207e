//! Entries to private parsers, for the targets in `fuzz/`.

use crate::run::external::{objects, printed};
use quorumbench_analysis::history::imported;
pub use quorumbench_harness::fuzzing::{described_session, feed, is_trace, sessions};

/// Returns whether the text is an output of a program that `measure` takes.
pub fn is_printed(text: &str) -> bool {
    let text = objects::without_colours(text);
    objects::find(&text).and_then(|found| printed::points(found.into_iter())).is_ok_and(|points| !points.is_empty())
}

/// Returns whether the text is a `data.js` that `history` takes.
pub fn is_history(text: &str) -> bool {
    imported::parse(text, "data.js".as_ref(), &mut Vec::new()).is_ok()
}

/// Returns whether the bytes are a slot with batches. They arrive in small pieces.
pub fn is_slot(bytes: &[u8]) -> bool {
    let slot = bytes.chunks(7).map(|piece| piece.to_vec().into()).collect();
    quorumbench_node::load::bundle::batches(&slot).count() > 0
}
