//! The findings of `--check` that are stored with a point.

use quorumbench_protocols::ReadMode;

use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings;

pub const VIOLATED: WarningKind = warning(
    warnings::VIOLATED,
    "the check found a violation in an outside system, so the run is invalid",
    "read the members' logs",
)
.marks(WarningSeverity::Failing, "invalid")
.told("Invalid: ")
.breaks_safety()
.raised_by(|repetition| repetition.violation.map(ToString::to_string));

pub const NOT_LINEARIZABLE: WarningKind = warning(
    warnings::NOT_LINEARIZABLE,
    "--check found a violation that the point's settings allow",
    "use settings that guarantee linearizability",
)
.told("Not linearizable: ")
.breaks_safety();

pub const UNCHECKED: WarningKind = warning(
    warnings::UNCHECKED,
    "the check gave up, or found nothing that it can verify, so the run is undecided",
    "use more keys, settings that promise linearizability, or reads that are not stale",
)
.told("Not checked: ")
.raised_by(unchecked);

/// Warns if a check has verified nothing.
fn unchecked(Repetition { point, record, is_checked, .. }: &Repetition<'_>) -> Option<String> {
    let why = match () {
        () if !is_checked => return None,
        () if !record.checked => "the check has no rule for this protocol and load",
        () if point.load.reads >= 1.0 && point.reads_apart() == Some(ReadMode::Stale) => {
            "all commands were stale reads"
        }
        () if record.checked_commands == 0 => "no command was recorded",
        () => return None,
    };
    Some(why.into())
}
