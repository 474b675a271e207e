//! A count of answers, for points that end on them.

use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

/// Commands that were answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answers {
    pub commands: u64,
    /// A time before which none of them was sent.
    pub first_sent: Nanos,
}

impl Answers {
    pub(super) fn add(&mut self, sent: Nanos, commands: u64) {
        self.commands += commands;
        self.first_sent = self.first_sent.min(sent);
    }
}

impl Default for Answers {
    fn default() -> Self {
        Self { commands: 0, first_sent: Nanos::NEVER }
    }
}
