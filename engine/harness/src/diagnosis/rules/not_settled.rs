//! Results that a longer run would change. The loop that lengthens a window raises the warning, if it has to stop too early.

use std::time::Duration;

use quorumbench_config::spec::metrics::Metric;
use serde_json::Value as Json;

use crate::diagnosis::bottleneck::Evidence;
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings;
use crate::results::bounds_in;

pub(crate) const NOT_SETTLED: WarningKind = warning(
    warnings::NOT_SETTLED,
    "a longer run would change a result; if run.budget ended the point, the result is a bound, and an SLO that it does not decide is undecided",
    "raise run.budget, or leave out the lengths that the config sets",
)
.marks(WarningSeverity::Doubtful, "not settled")
.reaches(has_open_bound)
.told("Not settled: ")
.of_overload();

/// Returns whether a metric has no bound on one side. A window that the config has set gives none of them a bound.
fn has_open_bound(line: &Json, metric: Metric) -> bool {
    line.get("bounds").is_none() || bounds_in(line, metric).is_some_and(|bounds| bounds.contains(&None))
}

impl Repetition<'_> {
    /// Describes a connection that was still in slow start, and returns the warm-up that it needs.
    pub fn slow_start(&self) -> Option<(String, Duration)> {
        Evidence::of_connections(self.point, self.measured, &self.record)?.slow_start(self.run.warmup)
    }

    /// Describes a connection that has met too few losses to slow down, and returns the time that this takes.
    pub fn unsettled_connection(&self) -> Option<(String, Duration)> {
        Evidence::of_connections(self.point, self.measured, &self.record)?.unsettled_window()
    }
}
