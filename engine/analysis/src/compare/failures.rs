//! Failed commands of a system, or of a program that `measure` ran. Failing is quicker than succeeding, so a build with more failures
//! is worse, whatever its other figures are.
//!
//! The share of failures is compared whatever `--metric` names. A repetition that completes no commands, or lacks a
//! point, counts as 100 %.

use std::collections::BTreeSet;

use quorumbench_config::spec::metrics::{Scale, void};
use quorumbench_config::text::share_text;
use quorumbench_harness::results::{Coordinates, PointWarning, StoredRun};
use serde_json::Value as Json;

use super::matching::Pair;
use super::statistics::ratio;
use super::{ComparisonRow, ComparisonVerdict, Design, Terms, judge};
use quorumbench_config::spec::metrics::Metric;

/// Key in the manifest of a program that ended with a failure, which stored no line for that repetition.
pub const CRASHED: &str = "crashed";
const SERVER_ERRORS: &str = "server_errors";

/// Compares the shares of commands that failed at a point of two programs or systems; `None` for other runs, and if nothing
/// failed. Counts would not do, since a faster build sends more commands.
///
/// A few repetitions with failures move no median. So the new build is also worse if it fails more on average than the base
/// in its worst repetition.
pub(super) fn row(
    pair: &Pair<'_>,
    point: Coordinates,
    new_run: &StoredRun,
    design: Design,
    terms: &Terms,
) -> Option<ComparisonRow> {
    let has_server_errors = |line: &Json| PointWarning::text_in(line, SERVER_ERRORS).is_some();
    if new_run.manifest.get("program").is_none() && !pair.base.iter().chain(pair.new).any(has_server_errors) {
        return None;
    }
    let [base, new] = pair.values(design, &failed_share);
    let must_be_whole = design == Design::Pairs && new_run.unfinished().is_none() && !terms.partial;
    let unprinted = if must_be_whole { pair.base.len() - new.len() } else { 0 };
    let lost = unprinted + usize::from(new_run.manifest.get(CRASHED).is_some());
    if base.is_empty() || new.is_empty() || lost == 0 && base.iter().chain(&new).all(|&share| share == 0.0) {
        return None;
    }
    let repetitions = [base.len(), new.len() + lost];
    let threshold = terms.threshold(new_run, pair.point, share_metric());
    let mut judged = judge(design, &[(share_metric(), &base, &new)], threshold)[0];
    judged.base = base.iter().sum::<f64>() / repetitions[0] as f64;
    judged.new = (new.iter().sum::<f64>() + lost as f64) / repetitions[1] as f64;
    judged.ratio = ratio(judged.base, judged.new);
    let tolerated = base.iter().copied().fold(0.0, f64::max) * (1.0 + threshold);
    judged.detectable = judged.detectable.min(ratio(judged.base, tolerated) - 1.0);
    if lost > 0 || judged.new > tolerated {
        judged.verdict = ComparisonVerdict::Worse;
    }
    let (warned, disturbances) = Default::default();
    Some(ComparisonRow { point, metric: share_metric(), repetitions, judged, doubtful: false, warned, disturbances })
}

/// Puts the rows of failures in place of the counts of errors. If any rose, it removes all rows that look better, and returns
/// a note.
pub(super) fn merge(failed: Vec<ComparisonRow>, rows: &mut Vec<ComparisonRow>) -> Option<String> {
    let risen = failed.iter().map(|row| row.judged).filter(|judged| judged.verdict == ComparisonVerdict::Worse);
    let worst = risen.max_by(|one, other| one.new.total_cmp(&other.new));
    let points: BTreeSet<&Coordinates> = failed.iter().map(|row| &row.point).collect();
    rows.retain(|row| row.metric != share_metric() || !points.contains(&row.point));
    rows.extend(failed);
    let [base, new] = [worst?.base, worst?.new].map(share_text);
    rows.retain(|row| row.judged.verdict != ComparisonVerdict::Better);
    Some(format!(
        "the new build failed {new} of a point's commands, and the base {base}: apparent improvements are left out"
    ))
}

/// Returns the share of a repetition's commands that failed: all, if it answered none.
pub(crate) fn failed_share(line: &Json) -> Option<f64> {
    if void(line).is_some() {
        return Some(1.0);
    }
    let failed = line["errors"].as_f64()? + line["shed"].as_f64().unwrap_or_default();
    Some(failed / line["commands"].as_f64()?.max(1.0))
}

/// Returns the metric `errors` as a share of the commands.
pub(crate) fn share_metric() -> Metric {
    let mut errors = Metric::known("errors");
    errors.scale = Scale::Share;
    errors
}
