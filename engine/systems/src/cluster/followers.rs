//! The writes that each follower is known to have. A leader keeps later ones in memory for it, however often their keys are overwritten.
//!
//! If that queue would exceed the limit on memory, commands wait in the client until the follower catches up, or has
//! been behind for 20 s. The run sees only followers among its endpoints, and assumes that `syncLimit` is below 20 s.

use std::io::{self, ErrorKind};

use quorumbench_protocols::Nanos;
use rustc_hash::FxHashMap;

use crate::adapter::MemberStatus;

/// The progress of the followers among the endpoints, as their status shows it.
#[derive(Debug, Default)]
pub(super) struct FollowerProgress {
    leader_applied: u64,
    /// The last checkpoint that each follower has reached, by its endpoint.
    reached: FxHashMap<usize, Checkpoint>,
}

/// The state of the load just before a member is asked for its status.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checkpoint {
    at: Nanos,
    sent_bytes: u64,
    leader_applied: u64,
}

impl FollowerProgress {
    /// Takes the response to the question that followed a checkpoint.
    pub(super) fn note(&mut self, endpoint: usize, checkpoint: Checkpoint, status: &io::Result<MemberStatus>) {
        match status {
            Ok(status) if status.leads => {
                self.leader_applied = status.applied;
                self.reached.remove(&endpoint);
            }
            Ok(status) if status.serves => {
                if status.applied >= checkpoint.leader_applied {
                    self.reached.insert(endpoint, checkpoint);
                }
            }
            Err(error) if error.kind() == ErrorKind::TimedOut => {}
            // A member that is down or has no leader has no connection to one either.
            _ => drop(self.reached.remove(&endpoint)),
        }
    }

    pub(super) fn checkpoint(&self, now: Nanos, sent_bytes: u64) -> Checkpoint {
        Checkpoint { at: now, sent_bytes, leader_applied: self.leader_applied }
    }

    /// Returns the sent bytes that the slowest follower has; `None` if the leader waits for none.
    pub(super) fn slowest(&self, now: Nanos) -> Option<u64> {
        let awaited = self.reached.values().filter(|checkpoint| now.saturating_since(checkpoint.at) < MAX_LAG_NS);
        awaited.map(|checkpoint| checkpoint.sent_bytes).min()
    }
}

/// Twice the time after which a leader usually drops a follower, and frees its queue.
const MAX_LAG_NS: u64 = 20_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_awaited_while_it_is_silent_or_behind_but_not_when_it_is_down() {
        let status = |leads, applied| Ok(MemberStatus { serves: true, leads, applied, ..MemberStatus::default() });
        for (response, expected) in [
            (status(false, 7), Some(900)),
            (status(false, 6), Some(100)),
            (Err(ErrorKind::TimedOut.into()), Some(100)),
            (Err(ErrorKind::ConnectionRefused.into()), None),
            (Ok(MemberStatus::default()), None),
            (status(true, 7), None),
        ] {
            let mut progress = FollowerProgress::default();
            progress.note(1, progress.checkpoint(Nanos::ZERO, 100), &status(false, 1));
            progress.note(0, progress.checkpoint(Nanos::ZERO, 800), &status(true, 7));
            progress.note(1, progress.checkpoint(Nanos::ZERO, 900), &response);
            assert_eq!(progress.slowest(Nanos::ZERO), expected, "{response:?}");
            assert_eq!(progress.slowest(Nanos(MAX_LAG_NS)), None, "{response:?}");
        }
    }
}
