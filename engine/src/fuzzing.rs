//! Entries to private parsers, for the targets in `fuzz/`.

pub use crate::families::fuzzing::{feed, is_trace, sessions};
use crate::run::external::printed;

/// Returns whether the text is an output of a program that `measure` takes.
pub fn is_printed(text: &str) -> bool {
    printed::points(text.lines()).is_ok()
}
