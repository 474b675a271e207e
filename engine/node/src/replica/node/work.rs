//! The work of a turn, which explains a stall.

use quorumbench_protocols::Nanos;

/// The work of a replica's last turn.
#[derive(Clone, Copy, Debug, Default)]
pub struct TurnWork {
    pub began: Nanos,
    /// Commands that the state machine applied or read.
    pub commands: u64,
    /// True if a snapshot was taken or restored, wholly or in part.
    pub has_snapshot: bool,
}

impl TurnWork {
    /// Returns the work of two nodes in the later of their last turns.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        if self.began != other.began {
            return if self.began > other.began { self } else { other };
        }
        Self { commands: self.commands + other.commands, has_snapshot: self.has_snapshot || other.has_snapshot, ..self }
    }
}
