//! A drill or a rolling restart that has ended badly, and is stored all the same.

use crate::cluster::DriveError;
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings;

pub(crate) const PARTIAL: WarningKind = warning(
    warnings::PARTIAL,
    "a drill or a rolling restart was interrupted or failed, and has the results up to then",
    "to end a drill with Ctrl-C, add --until-stopped",
)
.marks(WarningSeverity::Doubtful, "partial")
.told("Partial result: ")
.raised_by(partial);

fn partial(Repetition { point, measured, record, violation, .. }: &Repetition<'_>) -> Option<String> {
    let ending = match &measured.failure {
        Some(DriveError::Interrupted) => "was interrupted".into(),
        Some(error) => format!("failed: {error}"),
        None if violation.is_some() && point.observes_faults() => "failed its check".into(),
        None => return None,
    };
    Some(format!("after {:.1} s, the point {ending}", record.window_ns as f64 / 1e9))
}
