//! The fate of each client's commands, to the millisecond. Kept only for points with a split, whose sides differ.

use serde::{Deserialize, Serialize};

/// Commands of one client that were sent in the same millisecond, and ended alike in the same millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fate {
    /// The client's node id.
    pub(crate) client: u8,
    pub(crate) ending: Ending,
    /// Milliseconds from the start of the window to the first send.
    pub(crate) sent_ms: u32,
    /// Milliseconds from the start of the window to the end.
    pub(crate) ended_ms: u32,
    pub(crate) commands: u32,
}

/// The way in which a batch ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Ending {
    /// False if the batch was given up.
    pub(crate) answered: bool,
    /// A replica turned the batch away before.
    pub(crate) refused: bool,
    /// The batch has a command that is no read.
    pub(crate) writes: bool,
    /// The batch has a read.
    pub(crate) reads: bool,
}

impl Fate {
    /// Adds the commands to a recent entry that is alike, or appends a new one.
    pub(super) fn add_to(self, all: &mut Vec<Self>) {
        /// Entries to look at: reads and writes of two milliseconds end in turn.
        const RECENT: usize = 4;
        match all.iter_mut().rev().take(RECENT).find(|other| **other == Self { commands: other.commands, ..self }) {
            Some(alike) => alike.commands += self.commands,
            None => all.push(self),
        }
    }
}
