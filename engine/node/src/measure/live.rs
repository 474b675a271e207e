//! Live figures of a running point.
//!
//! Each client counts in its own [`Slot`]. It is the only writer, so a plain load and store suffice: no locks, and no atomic
//! read-modify-write. Readers add up all slots, and compute rates from two readings. A reading may include a command in one
//! counter and not yet in another; stored results do not use these figures.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// The slots of all clients of the current point.
#[derive(Debug, Default)]
pub struct Live {
    slots: Mutex<Vec<Arc<Slot>>>,
    /// Keys that are written before the load: so far, and in all.
    preloaded: AtomicU64,
    to_preload: AtomicU64,
}

impl Live {
    /// Adds a slot for a new client.
    pub fn slot(&self) -> Arc<Slot> {
        let slot = Arc::new(Slot::default());
        self.slots.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::clone(&slot));
        slot
    }

    /// Returns the sum over all clients.
    pub fn read(&self) -> Snapshot {
        let slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        slots.iter().fold(Snapshot::default(), |sum, slot| sum.plus(&slot.read()))
    }

    pub fn begin_preloading(&self, keys: u64) {
        self.preloaded.store(0, Ordering::Relaxed);
        self.to_preload.store(keys, Ordering::Relaxed);
    }

    pub fn preloaded(&self, keys: u64) {
        self.preloaded.fetch_add(keys, Ordering::Relaxed);
    }

    /// Returns the share of keys that are written, while any are not.
    pub fn preloaded_share(&self) -> Option<f64> {
        let [done, all] = [&self.preloaded, &self.to_preload].map(|keys| keys.load(Ordering::Relaxed));
        (done < all).then(|| done as f64 / all as f64)
    }

    /// Removes all slots before the next point.
    pub fn clear(&self) {
        self.begin_preloading(0);
        self.slots.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

/// Counters of one client since its load began, on separate cache lines.
#[derive(Debug)]
#[repr(align(128))]
pub struct Slot {
    completed: AtomicU64,
    errors: AtomicU64,
    late: AtomicU64,
    times: [AtomicU64; BUCKETS],
}

impl Default for Slot {
    fn default() -> Self {
        let zero = || AtomicU64::new(0);
        Self { completed: zero(), errors: zero(), late: zero(), times: std::array::from_fn(|_| zero()) }
    }
}

/// Adds to a counter that has a single writer.
fn add(counter: &AtomicU64, more: u64) {
    counter.store(counter.load(Ordering::Relaxed).wrapping_add(more), Ordering::Relaxed);
}

impl Slot {
    /// Counts answered commands.
    pub fn answered(&self, commands: u64) {
        add(&self.completed, commands);
    }

    /// Counts commands with the response time `ns`.
    pub fn took(&self, ns: u64, commands: u64) {
        add(&self.times[bucket(ns)], commands);
    }

    /// Counts commands given up.
    pub fn gave_up(&self, commands: u64) {
        add(&self.errors, commands);
    }

    /// Counts commands that were due and could not be sent.
    pub fn late(&self, commands: u64) {
        add(&self.late, commands);
    }

    /// Returns the current counts.
    pub fn read(&self) -> Snapshot {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Snapshot {
            completed: load(&self.completed),
            errors: load(&self.errors),
            late: load(&self.late),
            times: self.times.iter().map(load).collect(),
        }
    }

    /// Replaces the counts by those of a client in another process.
    pub fn write(&self, snapshot: &Snapshot) {
        self.completed.store(snapshot.completed, Ordering::Relaxed);
        self.errors.store(snapshot.errors, Ordering::Relaxed);
        self.late.store(snapshot.late, Ordering::Relaxed);
        for (counter, &count) in self.times.iter().zip(&snapshot.times) {
            counter.store(count, Ordering::Relaxed);
        }
    }
}

/// Buckets per octave: times are accurate to a sixteenth.
const STEPS: u32 = 16;
const STEP_BITS: u32 = STEPS.trailing_zeros();
/// Buckets for times up to 2^42 ns, more than an hour. Longer times share the last one.
const BUCKETS: usize = ((42 - STEP_BITS + 1) * STEPS) as usize;

/// Returns the bucket of a time. Below 16 ns each nanosecond has its own; above, the four bits after the highest one select
/// it.
fn bucket(ns: u64) -> usize {
    let octave = (u64::BITS - ns.leading_zeros()).saturating_sub(STEP_BITS + 1);
    ((octave * STEPS) as usize + (ns >> octave) as usize).min(BUCKETS - 1)
}

/// Returns the middle of a bucket.
fn middle_ns(bucket: usize) -> u64 {
    let octave = (bucket as u32 / STEPS).saturating_sub(1);
    let low = (bucket as u64 - u64::from(octave * STEPS)) << octave;
    low + (1 << octave >> 1)
}

/// Counts at one moment, or between two moments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Commands answered.
    pub completed: u64,
    /// Commands given up.
    pub errors: u64,
    /// Commands that were due and could not be sent.
    pub late: u64,
    /// Commands by bucket of response time; empty if nothing was counted.
    times: Vec<u64>,
}

impl Snapshot {
    fn with(&self, other: &Self, each: impl Fn(u64, u64) -> u64) -> Self {
        let longest = self.times.len().max(other.times.len());
        let at = |times: &[u64], bucket: usize| times.get(bucket).copied().unwrap_or(0);
        Self {
            completed: each(self.completed, other.completed),
            errors: each(self.errors, other.errors),
            late: each(self.late, other.late),
            times: (0..longest).map(|bucket| each(at(&self.times, bucket), at(&other.times, bucket))).collect(),
        }
    }

    fn plus(&self, other: &Self) -> Self {
        self.with(other, u64::wrapping_add)
    }

    /// Returns the counts added since `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        self.with(earlier, u64::saturating_sub)
    }

    /// Returns a quantile of the response times in nanoseconds, accurate to a sixteenth; `None` without any.
    pub fn quantile_ns(&self, quantile: f64) -> Option<u64> {
        let all: u64 = self.times.iter().sum();
        let rank = ((all as f64 * quantile).ceil() as u64).clamp(1, all.max(1));
        let mut below = 0;
        let found = self.times.iter().position(|&count| {
            below += count;
            below >= rank
        });
        found.filter(|_| all > 0).map(middle_ns)
    }
}

/// The figures on display.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Figures {
    /// Commands answered per second, over the last second.
    pub throughput: f64,
    /// The 99th percentile of response times in the last second.
    pub p99_ns: Option<u64>,
    /// Commands answered since the measured window began; before that, since the load began.
    pub completed: u64,
    /// The median response time over the same period as `completed`.
    pub p50_so_far_ns: Option<u64>,
    /// The 99th percentile over the same period.
    pub p99_so_far_ns: Option<u64>,
    /// Commands given up in the same period.
    pub errors: u64,
    /// Commands in the same period that were due and could not be sent.
    pub late: u64,
}

/// Computes figures from repeated readings.
#[derive(Debug)]
pub struct Gauge {
    live: Arc<Live>,
    /// The readings of the last second, and one older reading.
    looks: VecDeque<(Instant, Snapshot)>,
    /// The counts when the measured window began.
    from: Option<Snapshot>,
}

const SECOND: Duration = Duration::from_secs(1);

impl Gauge {
    /// Creates a gauge of the counters in `live`.
    pub fn new(live: Arc<Live>) -> Self {
        Self { live, looks: VecDeque::new(), from: None }
    }

    /// Prepares for the next point.
    pub fn restart(&mut self) {
        self.live.clear();
        self.looks.clear();
        self.from = None;
    }

    /// Takes a reading. `measuring` is set from the start of the measured window on.
    pub fn look(&mut self, now: Instant, measuring: bool) -> Figures {
        let seen = self.live.read();
        if measuring && self.from.is_none() {
            self.from = Some(seen.clone());
        }
        while self.looks.get(1).is_some_and(|(at, _)| now.saturating_duration_since(*at) >= SECOND) {
            self.looks.pop_front();
        }
        let last = self.looks.front().map(|(at, earlier)| (now.saturating_duration_since(*at), seen.since(earlier)));
        let so_far = self.from.as_ref().map_or_else(|| seen.clone(), |from| seen.since(from));
        self.looks.push_back((now, seen));
        let (over, last) = last.unwrap_or_default();
        Figures {
            throughput: if over.is_zero() { 0.0 } else { last.completed as f64 / over.as_secs_f64() },
            p99_ns: last.quantile_ns(0.99),
            completed: so_far.completed,
            p50_so_far_ns: so_far.quantile_ns(0.5),
            p99_so_far_ns: so_far.quantile_ns(0.99),
            errors: so_far.errors,
            late: so_far.late,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_known_to_a_sixteenth() {
        let times = (0..60).flat_map(|bits| [(1_u64 << bits) - 1, 1 << bits, (1 << bits) + (1 << bits >> 1) + 1]);
        let mut last = 0;
        let mut times: Vec<u64> = times.filter(|&ns| ns < 1 << 42).collect();
        times.sort_unstable();
        for ns in times {
            assert!(bucket(ns) >= last, "{ns}: buckets are in order");
            last = bucket(ns);
            let off = middle_ns(bucket(ns)).abs_diff(ns);
            assert!(off as f64 <= ns as f64 / 31.0, "{ns}: {} is off by {off}", middle_ns(bucket(ns)));
        }
        assert!((0..BUCKETS).all(|each| bucket(middle_ns(each)) == each), "no bucket is left out");
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn quantiles_are_those_of_the_times() {
        let slot = Slot::default();
        assert_eq!(slot.read().quantile_ns(0.99), None);
        (1..=1000).for_each(|us| slot.took(us * 1000, 1));
        let seen = slot.read();
        for (quantile, expected) in [(0.5, 500_000.0), (0.99, 990_000.0), (0.0, 1000.0), (1.0, 1_000_000.0)] {
            let found = seen.quantile_ns(quantile).expect("there are times") as f64;
            assert!((found / expected - 1.0).abs() < 0.0625, "{quantile}: {found}");
        }
    }

    #[test]
    fn slots_add_up_wherever_their_clients_are() {
        let live = Live::default();
        let (here, there) = (live.slot(), live.slot());
        here.answered(3);
        here.took(100, 3);
        let elsewhere = Slot::default();
        elsewhere.answered(5);
        elsewhere.took(200, 5);
        elsewhere.late(2);
        elsewhere.gave_up(1);
        there.write(&elsewhere.read());
        let seen = live.read();
        assert_eq!((seen.completed, seen.late, seen.errors), (8, 2, 1));
        assert_eq!(seen.times.iter().sum::<u64>(), 8);
        // A message that is cut short, or from another build, has fewer buckets; its other counts are used.
        there.write(&Snapshot { completed: 1, ..Snapshot::default() });
        assert_eq!(live.read().completed, 4);
        live.clear();
        assert_eq!(live.read(), Snapshot::default());
    }

    #[test]
    fn figures_are_of_the_last_second_and_of_the_window() {
        let live = Arc::new(Live::default());
        let mut gauge = Gauge::new(Arc::clone(&live));
        let slot = live.slot();
        #[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
        let begin = Instant::now();
        let at = |tenths: u64| begin + Duration::from_millis(100 * tenths);
        assert_eq!(gauge.look(at(0), false), Figures::default());
        // First 100 slow commands every tenth of a second; then, in the window, twice as many and fast.
        for tenth in 1..=30 {
            let measured = tenth > 10;
            slot.answered(if measured { 200 } else { 100 });
            slot.took(if measured { 1000 } else { 1_000_000 }, 100);
            let figures = gauge.look(at(tenth), tenth >= 10);
            match tenth {
                10 => {
                    assert!((figures.throughput - 1000.0).abs() < 1.0 && figures.p99_ns > Some(900_000), "{figures:?}");
                }
                30 => {
                    assert!((figures.throughput - 2000.0).abs() < 1.0 && figures.p99_ns < Some(1100), "{figures:?}");
                    assert!(figures.completed == 4000 && figures.p99_so_far_ns < Some(1100), "{figures:?}");
                }
                _ => {}
            }
        }
        gauge.restart();
        assert_eq!(gauge.look(at(31), false), Figures::default());
    }
}
