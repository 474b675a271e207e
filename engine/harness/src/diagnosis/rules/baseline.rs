//! A baseline that was slower than a protocol above it, so that something has disturbed the baseline itself.

use quorumbench_config::spec::ProtocolName;
use quorumbench_config::text::{thousands, time_or_none};

use crate::diagnosis::doubts::{WarningKind, warning};
use crate::results::PointWarning;

pub(crate) const SLOW_FLOOR: WarningKind = warning(
    "slow_floor",
    "a baseline was slower than the point, so there is no ratio to it",
    "measure on an idle machine",
);

/// Returns the warning about a baseline with this throughput and p50.
pub(crate) fn slow_baseline(baseline: ProtocolName, per_s: f64, p50_ns: Option<u64>) -> PointWarning {
    SLOW_FLOOR.warn(format!(
        "the baseline {baseline} does less but was slower, with {} commands/s and a p50 of {}; there is no ratio to it",
        thousands(per_s),
        time_or_none(p50_ns.map(|ns| ns as f64))
    ))
}
