//! Schedules of an open loop.

use quorumbench_protocols::{Nanos, Prng};

use super::surge::Surge;

/// Distribution of the gaps between commands in an open loop.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Schedule {
    /// Exponential gaps, as from independent users.
    Poisson,
    /// Equal gaps.
    Constant,
}

/// Intended send times of an open loop: an absolute schedule, which never waits for an answer.
///
/// Gaps are summed in floating point and rounded only when a time is read, so a gap that is not a whole number of
/// nanoseconds does not cause drift.
#[derive(Clone, Debug)]
pub struct Arrivals {
    schedule: Schedule,
    mean_gap_ns: f64,
    begin: Nanos,
    /// Time at which the next command is due, in nanoseconds after `begin`.
    next_ns: f64,
    prng: Prng,
    /// Changes of the rate, in the order of their starts.
    surges: Vec<Surge>,
}

/// Number of due arrivals below which they are drawn one by one.
const MIN_COUNTED: f64 = 64.0;

impl Arrivals {
    /// Creates a schedule of `rate` commands a second from `begin` on.
    ///
    /// # Panics
    /// If `rate` is not a positive number.
    pub fn new(schedule: Schedule, rate: f64, begin: Nanos, seed: u64) -> Self {
        assert!(rate > 0.0 && rate.is_finite(), "the rate must be positive and finite");
        let prng = Prng::new(seed);
        let mut arrivals = Self { schedule, mean_gap_ns: 1e9 / rate, begin, next_ns: 0.0, prng, surges: Vec::new() };
        arrivals.next_ns = arrivals.gap();
        arrivals
    }

    /// Adapts the schedule to client `index` of `clients` with equal rates. Constant schedules are staggered, so that
    /// together they are constant as well; Poisson schedules need no adaptation.
    ///
    /// # Panics
    /// If `index` is not below `clients`.
    #[must_use]
    pub fn in_turn(mut self, index: usize, clients: usize) -> Self {
        assert!(index < clients, "client index {index} must be below {clients}");
        if self.schedule == Schedule::Constant {
            self.next_ns = self.mean_gap_ns * (index + 1) as f64 / clients as f64;
        }
        self
    }

    /// Mean time between two commands, once the surges in progress have reached their factors.
    pub(crate) fn mean_gap_ns(&self) -> f64 {
        self.mean_gap_ns / Surge::factor_at(&self.surges, Nanos(Nanos::NEVER.0 - 1))
    }

    pub fn is_constant(&self) -> bool {
        self.schedule == Schedule::Constant
    }

    /// Begins a surge (`on`), or ends the first one like it, at the surge's own start.
    pub fn set_surge(&mut self, surge: Surge, on: bool) {
        let now = surge.from;
        let before = Surge::factor_at(&self.surges, now);
        if on {
            self.surges.push(surge);
        } else if let Some(same) = self.surges.iter_mut().find(|other| Surge { from: now, ..**other } == surge) {
            same.until = now;
        }
        // The rest of the present gap is at the new rate.
        let rest_ns = self.next().saturating_since(now) as f64;
        self.next_ns += rest_ns * (before / Surge::factor_at(&self.surges, now) - 1.0);
        let past = now.min(self.next());
        self.surges.retain(|surge| surge.until > past);
    }

    /// Time at which the next command is due.
    pub fn next(&self) -> Nanos {
        self.begin + self.next_ns as u64
    }

    /// Takes the next command if it is due by `now`, and returns its intended time.
    pub fn take_due(&mut self, now: Nanos) -> Option<Nanos> {
        let due = self.next();
        (due <= now).then(|| {
            self.next_ns += self.gap();
            due
        })
    }

    /// Takes all commands that are due by `now`, and returns their number, in constant time.
    ///
    /// Large numbers of random arrivals are drawn at once, from a normal distribution, which approximates the Poisson
    /// distribution well from 64 on.
    pub(crate) fn skip_due(&mut self, now: Nanos) -> u64 {
        if self.next() > now {
            return 0;
        }
        let end_ns = (now.saturating_since(self.begin) + 1) as f64;
        let gap_ns = self.present_gap_ns();
        let expected = (end_ns - self.next_ns) / gap_ns;
        let mut skipped = 0;
        if expected >= MIN_COUNTED {
            match self.schedule {
                Schedule::Constant => {
                    let gaps = expected.floor();
                    self.next_ns += gaps * gap_ns;
                    skipped = gaps as u64;
                }
                Schedule::Poisson => {
                    let later = expected + expected.sqrt() * self.standard_normal();
                    self.next_ns = end_ns + self.gap();
                    return 1 + later.round() as u64;
                }
            }
        }
        while self.take_due(now).is_some() {
            skipped += 1;
        }
        skipped
    }

    /// Draws from the standard normal distribution (Box and Muller, 1958).
    fn standard_normal(&mut self) -> f64 {
        let radius = (-2.0 * (1.0 - self.prng.unit()).ln()).sqrt();
        radius * (std::f64::consts::TAU * self.prng.unit()).cos()
    }

    /// Mean time from the next command to the one after it.
    #[inline]
    fn present_gap_ns(&self) -> f64 {
        if self.surges.is_empty() {
            self.mean_gap_ns
        } else {
            self.mean_gap_ns / Surge::factor_at(&self.surges, self.next())
        }
    }

    fn gap(&mut self) -> f64 {
        match self.schedule {
            Schedule::Constant => self.present_gap_ns(),
            // Inverse of the exponential distribution function; `1 - unit` is never zero.
            Schedule::Poisson => -(1.0 - self.prng.unit()).ln() * self.present_gap_ns(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schedule_is_absolute() {
        for schedule in [Schedule::Poisson, Schedule::Constant] {
            let collect = |step: u64| {
                let mut arrivals = Arrivals::new(schedule, 300_000.0, Nanos(1000), 4);
                let due = (1..=1_000_000 / step).flat_map(|turn| {
                    let now = Nanos(1000 + turn * step);
                    std::iter::from_fn(|| arrivals.take_due(now)).collect::<Vec<_>>()
                });
                due.collect::<Vec<_>>()
            };
            assert_eq!(collect(100), collect(50_000), "however rarely it is looked at");
        }
    }

    #[test]
    fn metronomes_of_several_clients_are_one_together() {
        let due = |clients: usize| {
            let of = |index| {
                let rate = 1000.0 / clients as f64;
                let mut arrivals = Arrivals::new(Schedule::Constant, rate, Nanos(5), 1).in_turn(index, clients);
                std::iter::from_fn(move || arrivals.take_due(Nanos(200_000_005)))
            };
            let mut due: Vec<_> = (0..clients).flat_map(of).collect();
            due.sort_unstable();
            due
        };
        let alone = due(1);
        assert_eq!((alone.len(), alone[0]), (200, Nanos(1_000_005)));
        for clients in [4, 50, 500] {
            assert_eq!(due(clients), alone, "{clients} clients");
        }
    }

    #[test]
    fn skipping_arrivals_counts_as_many_as_taking_them() {
        for (rate, until) in [(3.0, 1), (70_000.0, 1_000), (200e6, 2_000), (1e9, 3_600_000)] {
            let end = Nanos(until * 1_000_000);
            let mut metronome = Arrivals::new(Schedule::Constant, rate, Nanos(0), 1);
            let expected = rate * end.0 as f64 / 1e9;
            assert!((metronome.skip_due(end) as f64 - expected).abs() <= 1.0, "{rate}");
            assert!(metronome.next() > end && metronome.next() <= end + (1e9 / rate) as u64 + 1, "{rate}");
            let mut random = Arrivals::new(Schedule::Poisson, rate, Nanos(0), 1);
            let skipped = random.skip_due(end) as f64;
            assert!((skipped - expected).abs() <= 4.0 * expected.sqrt() + 1.0, "{rate}: {skipped}");
            assert!(random.next() > end);
        }
    }

    #[test]
    fn numbers_of_skipped_random_arrivals_have_poissons_mean_and_variance() {
        for mean in [10.0, 1000.0] {
            let mut arrivals = Arrivals::new(Schedule::Poisson, mean * 1000.0, Nanos(0), 5);
            let counts: Vec<f64> = (1..=20_000).map(|ms| arrivals.skip_due(Nanos(ms * 1_000_000)) as f64).collect();
            let average = counts.iter().sum::<f64>() / counts.len() as f64;
            let variance = counts.iter().map(|count| (count - average).powi(2)).sum::<f64>() / counts.len() as f64;
            assert!((average / mean - 1.0).abs() < 0.01, "{average}");
            assert!((variance / mean - 1.0).abs() < 0.05, "{variance}");
        }
    }

    #[test]
    fn poisson_gaps_have_the_exponentials_mean_and_deviation() {
        let mut arrivals = Arrivals::new(Schedule::Poisson, 1e6, Nanos(0), 9);
        let times: Vec<_> = std::iter::from_fn(|| arrivals.take_due(Nanos::NEVER)).take(200_000).collect();
        let gaps: Vec<f64> = times.windows(2).map(|pair| (pair[1].0 - pair[0].0) as f64).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let deviation = (gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64).sqrt();
        assert!((mean / 1000.0 - 1.0).abs() < 0.01, "{mean}");
        assert!((deviation / mean - 1.0).abs() < 0.02, "{deviation}");
    }
}
