//! Entries to private parsers, for the targets in `fuzz/`.

use crate::run::external::printed;
pub use quorumbench_harness::fuzzing::{feed, is_trace, sessions};

/// Returns whether the text is an output of a program that `measure` takes.
pub fn is_printed(text: &str) -> bool {
    printed::points(text.lines()).is_ok()
}
