//! A time limit that a stall of this process does not use up.

use quorumbench_protocols::Nanos;

/// A time limit that passes in steps, each of which begins when the end of the last is noticed.
///
/// A process that was stopped or swapped out has not given its peer or its disk a chance meanwhile. However long such a
/// stall is, it takes one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Countdown {
    start: Nanos,
    step_ns: u64,
    /// The end of the current step.
    due: Nanos,
    /// Steps after the current one.
    steps_left: u64,
}

impl Countdown {
    pub(crate) fn new(now: Nanos, limit_ns: u64) -> Self {
        let step_ns = limit_ns.div_ceil(STEPS);
        Self { start: now, step_ns, due: now + step_ns, steps_left: STEPS - 1 }
    }

    /// Begins the next step if one is due, and returns whether the last is over.
    pub(crate) fn has_expired(&mut self, now: Nanos) -> bool {
        if self.due <= now && self.steps_left > 0 {
            self.steps_left -= 1;
            self.due = now + self.step_ns;
        }
        self.due <= now
    }

    pub(crate) fn start(&self) -> Nanos {
        self.start
    }

    /// Returns the time to call [`has_expired`](Self::has_expired) again.
    pub(crate) fn due(&self) -> Nanos {
        self.due
    }
}

const STEPS: u64 = 20;

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT_NS: u64 = 2000;

    /// Returns the time at which a countdown expires that is asked every nanosecond from `now` on.
    fn expiry(mut countdown: Countdown, mut now: Nanos) -> Nanos {
        while !countdown.has_expired(now) {
            assert!(now < countdown.due());
            now += 1;
        }
        assert!(countdown.has_expired(now), "it stays expired");
        now
    }

    #[test]
    fn without_a_stall_it_expires_at_its_limit() {
        assert_eq!(expiry(Countdown::new(Nanos(7), LIMIT_NS), Nanos(7)), Nanos(7 + LIMIT_NS));
    }

    #[test]
    fn a_stall_takes_one_step() {
        let resumed = Nanos(100 * LIMIT_NS);
        assert_eq!(expiry(Countdown::new(Nanos::ZERO, LIMIT_NS), resumed), resumed + (LIMIT_NS - LIMIT_NS / STEPS));
    }
}
