//! The verdict on the validity of a stored run: its safety violations, and the checks that gave no evidence.

use quorumbench_config::spec::ProtocolName;
use quorumbench_config::spec::metrics::void;
use quorumbench_harness::diagnosis::doubts::{WarningKind, WarningSeverity, warning_kinds};
use quorumbench_harness::diagnosis::warnings::UNCHECKED;
use quorumbench_harness::results::{PointWarning, StoredRun};
use serde_json::Value as Json;

use super::verdict::{Failure, Verdict};

/// The key of a manifest for the violation that a check has found. A point that ends a run with one may have no line.
pub const VIOLATION: &str = "violation";

/// The warnings of a system that acknowledges writes before it has replicated or synced them.
const EARLY_ACKNOWLEDGEMENTS: [&str; 2] = ["unreplicated", "unsynced"];

/// Returns true if a system in these lines has acknowledged writes before it replicated or synced them.
pub fn acknowledges_early<'a>(lines: impl IntoIterator<Item = &'a Json>) -> bool {
    let has_warning = |line| EARLY_ACKNOWLEDGEMENTS.iter().any(|code| PointWarning::text_in(line, code).is_some());
    lines.into_iter().any(has_warning)
}

/// Judges a run on its own. Asynchronous replication or syncing is a setting that users measure on purpose, so it fails such a run
/// only once it has lost a write.
pub fn of_run(run: &StoredRun) -> Verdict {
    judge(run, &EARLY_ACKNOWLEDGEMENTS)
}

/// Judges a run that is compared with another. A build that acknowledges writes early is faster for that, so it fails too.
pub(crate) fn of_build(run: &StoredRun) -> Verdict {
    judge(run, &[])
}

/// Fails a run of `measure` in which the program has printed a result without any completed command.
pub fn of_program(run: &StoredRun) -> Verdict {
    let empty = run.points.values().flatten().filter(|line| void(line).is_some()).count();
    match run.manifest["program"].as_str() {
        Some(program) if empty > 0 => {
            Verdict::failed(Failure::Invalid, format!("{program} completed no command in {empty} of its results"))
        }
        _ => Verdict::Passed,
    }
}

/// Violations that a built-in protocol's settings allow are counts or notes, and fail nothing: they are what such a run measures.
fn judge(run: &StoredRun, tolerated: &[&str]) -> Verdict {
    if let Some(violation) = run.manifest[VIOLATION].as_str() {
        return Verdict::failed(Failure::Invalid, violation);
    }
    let lines = || run.points.values().flatten();
    let is_violation = |kind: &&WarningKind| {
        kind.breaks_safety && kind.severity == WarningSeverity::Failing && !tolerated.contains(&kind.code)
    };
    for kind in warning_kinds().filter(is_violation) {
        if let Some(text) = lines().find_map(|line| PointWarning::text_in(line, kind.code)) {
            return Verdict::failed(Failure::Invalid, format!("safety is violated ({}): {text}", kind.code));
        }
    }
    // Baselines promise nothing, and other rules judge a repetition without any result.
    let has_candidates = !lines().all(is_baseline);
    let mut checked = lines().filter(|line| void(line).is_none() && !(has_candidates && is_baseline(line)));
    match checked.find_map(|line| PointWarning::text_in(line, UNCHECKED)) {
        Some(why) => Verdict::undecided(format!("the check gave no evidence: {why}")),
        None => Verdict::Passed,
    }
}

fn is_baseline(line: &Json) -> bool {
    line["axes"]["protocol"].as_str().and_then(ProtocolName::named).is_some_and(ProtocolName::is_baseline)
}
