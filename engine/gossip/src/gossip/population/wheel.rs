//! A timing wheel (Varghese, Lauck, *Hashed and Hierarchical Timing Wheels*, SOSP 1987).

use std::mem;

/// Ticks per round.
pub(super) const TICKS: usize = 1024;

/// Events by the tick at which they are due. Events of the same tick keep the order in which they were planned.
#[derive(Debug)]
pub(super) struct Wheel<E> {
    slots: Vec<Vec<E>>,
    now: usize,
}

impl<E> Wheel<E> {
    /// Creates an empty wheel, for events planned at most `ahead` ticks ahead.
    pub(super) fn new(ahead: usize) -> Self {
        let slots = (ahead + 1).next_power_of_two();
        Self { slots: (0..slots).map(|_| Vec::new()).collect(), now: 0 }
    }

    /// Plans an event that is due in `ticks` ticks. Only before the first tick may this be 0.
    #[inline]
    pub(super) fn plan(&mut self, ticks: usize, event: E) {
        let mask = self.slots.len() - 1;
        self.slots[(self.now + ticks) & mask].push(event);
    }

    /// Takes the events of the current tick. [`pass`](Self::pass) takes them back and ends the tick.
    #[inline]
    pub(super) fn due(&mut self) -> Vec<E> {
        let mask = self.slots.len() - 1;
        mem::take(&mut self.slots[self.now & mask])
    }

    /// Ends the current tick, and keeps the memory of its events for the next turn of the wheel.
    #[inline]
    pub(super) fn pass(&mut self, mut due: Vec<E>) {
        due.clear();
        let mask = self.slots.len() - 1;
        self.slots[self.now & mask] = due;
        self.now += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_is_due_when_it_was_planned_for() {
        let mut wheel = Wheel::new(5);
        let mut seen = Vec::new();
        (0..6).for_each(|ticks| wheel.plan(ticks, ticks));
        for now in 0..20 {
            let due = wheel.due();
            for &event in &due {
                seen.push((now, event));
                wheel.plan(5, event);
            }
            wheel.pass(due);
        }
        let expected = (0..20).filter(|now| now % 5 < 6).flat_map(|now| {
            let again = (0..6).filter(move |first| *first <= now && (now - first) % 5 == 0);
            again.map(move |first| (now, first))
        });
        let mut expected: Vec<(usize, usize)> = expected.collect();
        seen.sort_unstable();
        expected.sort_unstable();
        assert_eq!(seen, expected);
    }
}
