//! Results that are those of a connection's start, and not of its steady state.

use crate::diagnosis::bottleneck::Evidence;
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};

pub(crate) const SLOW_START: WarningKind =
    warning("slow_start", "a connection was still in slow start", "raise run.warmup")
        .marks(WarningSeverity::Disturbing, "in slow start")
        .told("")
        .raised_by(slow_start);

pub(crate) const UNSETTLED: WarningKind = warning(
    "unsettled_connection",
    "a connection carried more than its packet loss allows in the long run",
    "raise run.warmup and run.duration",
)
.marks(WarningSeverity::Doubtful, "before a connection had settled")
.told("")
.raised_by(unsettled);

fn slow_start(Repetition { point, run, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    Evidence::of_connections(point, measured, record)?.slow_start(run.warmup)
}

fn unsettled(Repetition { point, run, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    let evidence = Evidence::of_connections(point, measured, record)?;
    if evidence.slow_start(run.warmup).is_some() { None } else { evidence.unsettled_window() }
}
