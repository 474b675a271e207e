//! Load shedding: a leader turns batches away beyond a limit, instead of queueing them.
//!
//! The leader rejects whole batches. It may accept a batch after rejecting an earlier one, and so does not preserve the
//! order of a client's batches. Under a steady load above `shedding.max_rate`, the rejected fraction is
//! `1 - max_rate / load`.

use std::collections::VecDeque;
use std::time::Duration;

use quorumbench_protocols::Nanos;

use super::admission::Admission;
use crate::load::batch::BatchHead;
use crate::replica::session::Sessions;

/// A leader's limit. The batch that crosses it is still taken, so that no batch is too large for good.
#[derive(Debug)]
pub enum Shedding {
    Queue {
        max_commands: u64,
        /// The batches taken and not known to be applied, the oldest first.
        batches: VecDeque<BatchHead>,
        commands: u64,
    },
    /// A token bucket, in the form of the generic cell rate algorithm (ITU-T I.371).
    Rate {
        command_ns: f64,
        burst_ns: f64,
        /// The time at which the bucket is full again.
        full_at_ns: f64,
    },
}

impl Shedding {
    /// Limits the commands that wait.
    pub fn by_queue(max_commands: u64) -> Self {
        Self::Queue { max_commands, batches: VecDeque::new(), commands: 0 }
    }

    /// Limits the commands per second, with a bucket that holds those of `burst`.
    pub fn by_rate(max_rate: f64, burst: Duration) -> Self {
        Self::Rate { command_ns: 1e9 / max_rate, burst_ns: burst.as_nanos() as f64, full_at_ns: 0.0 }
    }

    /// Returns whether a batch is beyond the limit. A copy of one that was `taken` is no new work, and neither is a client's
    /// search for the leader.
    #[inline(never)]
    pub(super) fn refuses(
        &mut self,
        now: Nanos,
        head: &BatchHead,
        taken: Option<&Admission>,
        applied: &Sessions,
    ) -> bool {
        let is_new = applied.is_new(head.client, head.sequence) && !taken.is_some_and(|taken| taken.has(head));
        is_new && head.commands > 0 && !self.admits(now, head, applied)
    }

    /// Returns whether a new batch is within the limit, and counts it if so.
    fn admits(&mut self, now: Nanos, head: &BatchHead, applied: &Sessions) -> bool {
        match self {
            Self::Queue { max_commands, batches, commands } => {
                while let Some(oldest) = batches.front().filter(|it| !applied.is_new(it.client, it.sequence)) {
                    *commands -= u64::from(oldest.commands);
                    batches.pop_front();
                }
                let has_room = commands < max_commands;
                if has_room {
                    batches.push_back(*head);
                    *commands += u64::from(head.commands);
                }
                has_room
            }
            Self::Rate { command_ns, burst_ns, full_at_ns } => {
                let has_tokens = *full_at_ns <= now.0 as f64 + *burst_ns;
                if has_tokens {
                    *full_at_ns = full_at_ns.max(now.0 as f64) + *command_ns * f64::from(head.commands);
                }
                has_tokens
            }
        }
    }

    /// Forgets the queue, which is lost with the leadership.
    pub(super) fn on_deposed(&mut self) {
        if let Self::Queue { batches, commands, .. } = self {
            batches.clear();
            *commands = 0;
        }
    }
}
