//! Commands that never got a response.

use quorumbench_config::text::thousands;

use crate::diagnosis::doubts::{ERRORS, HAD_ERRORS, Repetition, WarningKind, WarningSeverity, warning};

pub(crate) const UNANSWERED: WarningKind = warning(
    "unanswered",
    "commands got no response in time; their latency is counted until the client gave up",
    "raise load.timeout, or lower the load",
)
.marks(WarningSeverity::Failing, HAD_ERRORS)
.unless_shared()
.measured_by(ERRORS)
.of_overload()
.raised_by(unanswered);

fn unanswered(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    let tally = &measured.recording.tally;
    let commands = tally.unanswered;
    // Commands that a system has failed have a warning of their own.
    if commands == 0 || measured.server_error().is_some() {
        return None;
    }
    Some(if tally.is_void() {
        let commands = thousands(commands as f64);
        format!("none of the {commands} commands due in the window got a response; there are no percentiles")
    } else {
        format!("{commands} commands got no response in time; their latency is counted until the client gave up")
    })
}
