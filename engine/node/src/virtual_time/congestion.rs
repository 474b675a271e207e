//! The congestion window of a TCP sender: CUBIC (RFC 9438), which Linux uses by default.

use quorumbench_protocols::Nanos;

/// A congestion window in packets. It begins as that of a connection which is warm.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cubic {
    window: f64,
    /// The window at which slow start ends.
    threshold: f64,
    /// The window before the last loss.
    last_max: f64,
    /// The start of the present growth, with the seconds in which it reaches `last_max`.
    epoch: Option<(Nanos, f64)>,
    /// The window that Reno would have (section 4.3).
    reno: f64,
}

/// The share of the window that is left after a loss (section 4.6).
const BETA: f64 = 0.7;
/// The scale of the cubic function (section 5.1).
const C: f64 = 0.4;
/// RFC 6928.
const INITIAL_WINDOW: f64 = 10.0;
const MIN_WINDOW: f64 = 2.0;
/// The growth of the round trip that ends slow start at the latest (RFC 9406, section 4.3).
const MAX_QUEUE_NS: u64 = 16_000_000;

impl Cubic {
    /// Returns the window at the end of a slow start without loss, over a path that carries so many packets in a second. It
    /// ends in the round in which a queue has grown (RFC 9406, section 4.2). A path without a rate sets no limit.
    pub(super) fn warm(packets_per_s: f64, round_trip_ns: u64) -> Self {
        let window = (2.0 * packets_per_s * (round_trip_ns + MAX_QUEUE_NS) as f64 / 1e9).max(INITIAL_WINDOW);
        Self { window, threshold: window, last_max: 0.0, epoch: None, reno: 0.0 }
    }

    /// Shrinks the window after a loss. Slow start would have grown it to twice the most packets that were in flight.
    pub(super) fn on_loss(&mut self, most_in_flight: usize) {
        let window = self.window.min(INITIAL_WINDOW.max(2.0 * most_in_flight as f64));
        // Fast convergence (section 4.7).
        self.last_max = if window < self.last_max { window * BETA.midpoint(1.0) } else { window };
        self.threshold = (window * BETA).floor().max(MIN_WINDOW);
        (self.window, self.epoch) = (self.threshold, None);
    }

    /// Begins again with slow start (section 4.8).
    pub(super) fn on_timeout(&mut self) {
        (self.window, self.last_max, self.epoch) = (1.0, 0.0, None);
    }

    /// Grows a window that limits its sender, for acknowledged packets (sections 4.2 to 4.5).
    pub(super) fn grow(&mut self, now: Nanos, packets: usize, round_trip_ns: u64) {
        if self.is_in_slow_start() {
            self.window = self.threshold.min(self.window + packets as f64);
            return;
        }
        if self.epoch.is_none() {
            (self.reno, self.last_max) = (self.window, self.last_max.max(self.window));
        }
        let (began, k) = *self.epoch.get_or_insert_with(|| (now, cube_root((self.last_max - self.window) / C)));
        let t = (now.saturating_since(began) + round_trip_ns) as f64 / 1e9 - k;
        self.reno += 3.0 * (1.0 - BETA) / (1.0 + BETA) * packets as f64 / self.window;
        let target = (C * t * t * t + self.last_max).max(self.reno).clamp(self.window, 1.5 * self.window);
        self.window = target.min(self.window + (target - self.window) * packets as f64 / self.window);
    }

    pub(super) fn is_in_slow_start(&self) -> bool {
        self.window < self.threshold
    }

    pub(super) fn has_room(&self, in_flight: usize) -> bool {
        (in_flight + 1) as f64 <= self.window
    }
}

/// Returns the cube root by Newton's method, which gives the same bits on every machine.
fn cube_root(number: f64) -> f64 {
    (0..64).fold(number + 1.0, |root, _| (2.0 * root + number / (root * root)) / 3.0)
}
