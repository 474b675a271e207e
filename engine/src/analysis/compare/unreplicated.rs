//! Builds of a described system that acknowledge writes before they replicate them. That is quicker, so a build that begins to
//! do it is worse, whatever its figures are.

use quorumbench_harness::results::warning_of;
use serde_json::Value as Json;

use super::matching::Sample;
use super::{CHANGED_DEFAULT, ComparisonRow, ComparisonVerdict};

/// Returns true if the trial of any of these repetitions found it.
pub(crate) fn is_unreplicated<'a>(lines: impl IntoIterator<Item = &'a Json>) -> bool {
    lines.into_iter().any(|line| warning_of(line, "unreplicated").is_some())
}

/// Makes the rows worse at whose points only the new build is unreplicated. Returns a note if there are any.
pub(super) fn fail(rows: &mut [ComparisonRow], samples: &[Sample<'_>]) -> Option<String> {
    let mut failed = 0;
    for (row, Sample { pair, .. }) in rows.iter_mut().zip(samples) {
        if is_unreplicated(pair.new) && !is_unreplicated(pair.base) {
            row.judged.verdict = ComparisonVerdict::Worse;
            row.disturbances.clear();
            row.warned.remove(CHANGED_DEFAULT);
            failed += 1;
        }
    }
    (failed > 0).then(|| {
        format!(
            "the new build acknowledges writes before it replicates them, and the base does not: {failed} of {} rows are \
             worse, whatever their figures",
            rows.len()
        )
    })
}
