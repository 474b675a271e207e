//! History as the summary of a job, in GitHub's Markdown.

use std::fmt::Write as _;

use super::tracking::Tracking;
use super::verdict::SeriesVerdict;
use crate::markdown::escaped;
use crate::verdict::Verdict;

/// Formats the verdict, a table of the series that have changed or are in doubt, and the notes.
pub(super) fn markdown(tracking: &Tracking, verdict: &Verdict) -> String {
    let mut text = format!("### {}\n\nVerdict: {}\n\n", tracking.headline(), escaped(&verdict.to_string()));
    for finding in tracking.findings() {
        let _ = writeln!(text, "- {}", escaped(&finding));
    }
    let mut rows = tracking.judged();
    rows.retain(|(tracked, verdict)| {
        !tracked.changes.is_empty() || ![SeriesVerdict::NotWorse, SeriesVerdict::TooFewRuns].contains(verdict)
    });
    if !rows.is_empty() {
        text += "\n| series | metric | newest | verdict | change |\n|---|---|---:|---|---|\n";
    }
    for (tracked, verdict) in rows.iter().take(MAX_ROWS) {
        let series = &tracked.series;
        let has_newest = !tracked.has_ended && *verdict != SeriesVerdict::NoResult;
        let cells = [
            series.place(),
            series.metric.label().into(),
            if has_newest { tracked.last_text() } else { String::new() },
            verdict.name().into(),
            tracked.judged_change_text().unwrap_or_default(),
        ];
        let _ = writeln!(text, "| {} |", cells.map(|cell| escaped(&cell)).join(" | "));
    }
    text.push('\n');
    let more = rows.len().checked_sub(MAX_ROWS + 1).map(|more| format!("the table leaves out {} series", more + 1));
    let subject = Some(tracking.subject()).filter(|subject| !subject.is_empty());
    for note in more.iter().chain(&subject).chain(&tracking.notes) {
        let _ = writeln!(text, "- {}", escaped(note));
    }
    text
}

/// Most rows of the table. GitHub takes summaries of up to 1 MiB.
const MAX_ROWS: usize = 200;
