//! The schedule for sending batches again.

use std::collections::VecDeque;

use quorumbench_protocols::Nanos;

/// The sequences of batches, ordered by the time to send them again. An entry is ignored if its batch was answered or has
/// been rescheduled.
#[derive(Debug, Default)]
pub(super) struct Retries(VecDeque<(Nanos, u64)>);

impl Retries {
    /// Adds a batch. Most entries arrive in order of time and go to the end.
    pub(super) fn add(&mut self, at: Nanos, sequence: u64) {
        if self.0.back().is_none_or(|&(last, _)| last <= at) {
            self.0.push_back((at, sequence));
        } else {
            let index = self.0.partition_point(|&(time, _)| time <= at);
            self.0.insert(index, (at, sequence));
        }
    }

    /// Removes the next entry that is due.
    pub(super) fn take_due(&mut self, now: Nanos) -> Option<(Nanos, u64)> {
        if self.next_at() <= now { self.0.pop_front() } else { None }
    }

    pub(super) fn next_at(&self) -> Nanos {
        self.0.front().map_or(Nanos::NEVER, |&(at, _)| at)
    }

    /// Drops entries at the front with a sequence below `settled`.
    pub(super) fn forget_below(&mut self, settled: u64) {
        let count = self.0.iter().take_while(|&&(_, sequence)| sequence < settled).count();
        self.0.drain(..count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_come_in_the_order_of_their_times() {
        let mut retries = Retries::default();
        for (at, sequence) in [(5, 0), (9, 1), (7, 2), (9, 3), (5, 4)] {
            retries.add(Nanos(at), sequence);
        }
        retries.forget_below(1);
        assert_eq!(retries.next_at(), Nanos(5));
        let due: Vec<_> = std::iter::from_fn(|| retries.take_due(Nanos(9))).map(|(_, sequence)| sequence).collect();
        assert_eq!((due, retries.next_at()), (vec![4, 2, 1, 3], Nanos::NEVER));
    }
}
