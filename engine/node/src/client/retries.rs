//! The schedule for sending batches again.

use std::collections::VecDeque;
use std::ops::Range;

use quorumbench_protocols::Nanos;

/// The sequences of batches, ordered by the time to send them again. An entry is ignored if its batch was answered or has
/// been rescheduled. Consecutive batches of one turn share an entry, which is never empty.
#[derive(Debug, Default)]
pub(super) struct Retries(VecDeque<(Nanos, Range<u64>)>);

impl Retries {
    /// Adds a batch.
    #[inline(always)]
    pub(super) fn add(&mut self, at: Nanos, sequence: u64) {
        self.add_all(at, sequence..sequence + 1);
    }

    /// Adds consecutive batches.
    #[inline(always)]
    pub(super) fn add_all(&mut self, at: Nanos, sequences: Range<u64>) {
        match self.0.back_mut() {
            Some((last, run)) if (*last, run.end) == (at, sequences.start) => run.end = sequences.end,
            _ if sequences.is_empty() => {}
            _ => self.insert(at, sequences),
        }
    }

    /// Adds an entry. Most arrive in order of time and go to the end.
    #[inline(never)]
    fn insert(&mut self, at: Nanos, sequences: Range<u64>) {
        let entry = (at, sequences);
        if self.0.back().is_none_or(|&(last, _)| last <= at) {
            self.0.push_back(entry);
        } else {
            self.0.insert(self.0.partition_point(|&(time, _)| time <= at), entry);
        }
    }

    /// Removes the next batch that is due.
    pub(super) fn take_due(&mut self, now: Nanos) -> Option<(Nanos, u64)> {
        let (at, run) = self.0.front_mut().filter(|(at, _)| *at <= now)?;
        let due = (*at, run.next()?);
        if run.is_empty() {
            self.0.pop_front();
        }
        Some(due)
    }

    pub(super) fn next_at(&self) -> Nanos {
        self.0.front().map_or(Nanos::NEVER, |&(at, _)| at)
    }

    /// Drops batches at the front with a sequence below `settled`.
    pub(super) fn forget_below(&mut self, settled: u64) {
        while let Some((_, run)) = self.0.front_mut() {
            if run.end > settled {
                run.start = run.start.max(settled);
                return;
            }
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_of_one_turn_are_forgotten_and_come_due_one_by_one() {
        let mut retries = Retries::default();
        (0..5).for_each(|sequence| retries.add(Nanos(5), sequence));
        retries.add(Nanos(8), 5);
        retries.forget_below(2);
        let due: Vec<_> = std::iter::from_fn(|| retries.take_due(Nanos(7))).map(|(_, sequence)| sequence).collect();
        assert_eq!((due, retries.next_at()), (vec![2, 3, 4], Nanos(8)));
    }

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
