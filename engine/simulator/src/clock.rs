//! Local clock of a node, which differs from the world's clock.

use quorumbench_protocols::Nanos;

/// A clock with an offset, which runs a little fast or slow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    offset: u64,
    /// Drift in parts per million; negative if the clock is slow.
    ppm: i64,
}

impl Clock {
    pub(super) const fn new(offset: u64, ppm: i64) -> Self {
        assert!(ppm.abs() < 500_000, "the drift must be below 500,000 ppm");
        Self { offset, ppm }
    }

    /// Returns the local time at `at` on the world's clock.
    pub(super) const fn local(&self, at: Nanos) -> Nanos {
        // This does not overflow within a day of virtual time. When `at` grows by one, the drift changes by at most one, so
        // the clock never goes back.
        let drift = at.0.cast_signed() * self.ppm / 1_000_000;
        Nanos((self.offset.cast_signed() + at.0.cast_signed() + drift).cast_unsigned())
    }

    /// Returns the time on the world's clock at which this clock first shows `local` or more.
    pub(super) fn world(&self, local: Nanos) -> Nanos {
        if local == Nanos::NEVER {
            return local;
        }
        let since = u128::from(local.saturating_since(Nanos(self.offset)));
        let mut at = Nanos((since * 1_000_000 / (1_000_000 + self.ppm) as u128).saturating_sub(2) as u64);
        while self.local(at) < local {
            // Rounding makes the clock stand still now and then, so this takes a few steps.
            at += local.saturating_since(self.local(at)).div_ceil(2);
        }
        at
    }

    /// Makes the clock jump ahead.
    pub(super) const fn leap(&mut self, nanos: u64) {
        self.offset += nanos;
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn deadlines_are_mapped_back() {
        let mut prng = Prng::new(1);
        for _ in 0..10_000 {
            let clock = Clock::new(prng.below(1 << 40), prng.below(100_000).cast_signed() - 50_000);
            let local = Nanos(prng.below(1 << 45));
            let at = clock.world(local);
            assert!(clock.local(at) >= local);
            let early = clock.local(Nanos(at.0.saturating_sub(2_000)));
            assert!(at.0 < 2_000 || early < local, "not much later than it must be");
        }
        assert_eq!(Clock::new(7, 3).world(Nanos::NEVER), Nanos::NEVER);
    }

    #[test]
    fn never_goes_back() {
        let clock = Clock::new(0, -50_000);
        assert!((0..100_000).all(|at| clock.local(Nanos(at)) <= clock.local(Nanos(at + 1))));
    }
}
