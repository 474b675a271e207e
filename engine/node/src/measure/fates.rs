//! The fate of each client's commands, to the millisecond. Kept only for points with a split, whose sides differ.

use serde::{Deserialize, Serialize};

/// Commands of one client that were sent in the same millisecond, and ended alike in the same millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fate {
    /// The client's node id.
    pub client: u8,
    pub ending: Ending,
    /// Milliseconds from the start of the window to the first send.
    pub sent_ms: u32,
    /// Milliseconds from the start of the window to the end.
    pub ended_ms: u32,
    pub commands: u32,
}

/// The way in which a batch ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Ending {
    /// False if the batch was given up.
    pub answered: bool,
    /// A replica turned the batch away before.
    pub refused: bool,
    /// The batch has a command that is no read.
    pub writes: bool,
    /// The batch has a read.
    pub reads: bool,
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
