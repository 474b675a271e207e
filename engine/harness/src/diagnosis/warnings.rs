//! The codes of the warnings that several files name, and the samples that a percentile needs. `doubts` has the table of all warnings.

pub(crate) use crate::results::CPU_QUOTA;
pub use crate::results::OVERLOADED;

pub const BUSY_MACHINE: &str = "busy_machine";
pub const GENERATOR_LIMITED: &str = "generator_limited";
pub const LIVELOCK: &str = "livelock";
pub const NOT_LINEARIZABLE: &str = "not_linearizable";
pub const NOT_SETTLED: &str = "not_settled";
pub const NO_SYNC_DELAYED: &str = "no_sync_delayed";
pub const UNCHECKED: &str = "unchecked";
/// The text of [`UNCHECKED`] beside a violation that the settings allow, which is no evidence that they keep anything else.
pub const NOTHING_PROMISED: &str = "the settings promise no property to verify";
/// The code of a result that was stored although its point failed or was interrupted.
pub const PARTIAL: &str = "partial";
/// The code of such a result whose check found a violation.
pub const VIOLATED: &str = "violated";

/// Returns the commands of which so many lie beyond a quantile.
pub fn commands_beyond(quantile: f64, beyond: u64) -> u64 {
    (beyond as f64 / (1.0 - quantile)).round() as u64
}

/// The fewest commands beyond a percentile that is not marked. Their number then varies by a third.
pub const MIN_TAIL: u64 = 10;

/// Percentiles that results carry, by name.
pub const PERCENTILES: [(&str, f64); 4] = [("p90", 0.90), ("p99", 0.99), ("p99.9", 0.999), ("p99.99", 0.9999)];
