//! The times for which the branches of a transaction hold their locks.

use quorumbench_protocols::Nanos;
use quorumbench_protocols::commit::{Members, Participant, Reply};

/// The branches that hold locks, each with the time since which this is known.
#[derive(Debug)]
pub(super) struct LockedBranches {
    members: Members,
    /// The first branches to take their locks. Most transactions have no more, and so need no allocation.
    first: [Option<(Participant, Nanos)>; 2],
    others: Vec<(Participant, Nanos)>,
}

impl LockedBranches {
    pub(super) const NONE: Self = Self { members: Members::NONE, first: [None; 2], others: Vec::new() };

    /// Notes when a branch takes its locks. Returns for how long it held them, if this reply releases them.
    #[inline]
    pub(super) fn on_reply(&mut self, now: Nanos, at: Participant, reply: Reply) -> Option<u64> {
        match (reply, self.members.contains(at)) {
            (Reply::Worked(_) | Reply::Prepared(_), false) => {
                self.members = self.members.with(at);
                match &mut self.first {
                    [place @ None, _] | [_, place @ None] => *place = Some((at, now)),
                    _ => self.others.push((at, now)),
                }
                None
            }
            (Reply::Finished(_) | Reply::ReadOnly(_) | Reply::Applied(_) | Reply::Refused(_), true) => {
                self.members = self.members.without(at);
                let mut latest_first = self.others.iter().rev().chain(self.first.iter().rev().flatten());
                latest_first.find(|&&(each, _)| each == at).map(|&(_, since)| now.saturating_since(since))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::commit::Outcome;

    use super::*;

    #[test]
    fn each_branch_is_timed_once_from_its_first_reply() {
        let mut locked = LockedBranches::NONE;
        for at in 0..4 {
            assert_eq!(locked.on_reply(Nanos(at.into()), at, Reply::Worked(0)), None);
            assert_eq!(locked.on_reply(Nanos(5), at, Reply::Prepared(0)), None);
        }
        let held = [1, 3, 1, 0, 2, 4].map(|at| locked.on_reply(Nanos(10), at, Reply::Finished(Outcome::Commit)));
        assert_eq!(held, [Some(9), Some(7), None, Some(10), Some(8), None]);
    }
}
