//! Chooses the page for some runs: that of one run, a comparison of two, or the history of many.

use std::path::PathBuf;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::console::CommandError;
use quorumbench_harness::results::{StoredRun, runs_in};

use super::{Report, caption, is_partial};
use crate::compare::judgement::Request;
use crate::conditions::Conditions;
use crate::history::cli::TrackingArgs;
use crate::history::{Tracking, imported};
use crate::lists::{distinct, listed};
use crate::runs;

/// Returns the page of the runs in some folders. Runs that neither compare nor form a series stand side by side.
pub(super) fn report(paths: &[PathBuf], request: &Request, options: &TrackingArgs) -> Result<Report, CommandError> {
    let mut notes = Vec::new();
    let has_imports = paths.iter().any(|path| imported::file_at(path).is_some());
    let has_folder = has_imports || paths.iter().any(|path| runs::holds_many(path));
    let runs = if has_folder { imported::read_runs(paths, &mut notes)? } else { StoredRun::read_all(&runs_in(paths))? };
    if has_imports || runs.len() > 2 && (has_folder || distinct(runs.iter().map(StoredRun::name)).len() == 1) {
        let mut sorted = runs.clone();
        sorted.shared_sort_by(|one, other| one.started().cmp(other.started()));
        let criteria = options.criteria(&sorted, &request.metrics, &request.thresholds, request.across_hosts)?;
        let tracking = Tracking::of(sorted, &criteria, notes.clone());
        if !tracking.series.is_empty() {
            let mut report = Report::of_history(&tracking);
            report.layout.caption = caption(&Conditions::of_runs(&runs));
            report.is_partial = Some(is_partial(&runs));
            return Ok(report);
        }
    }
    if has_imports {
        return Err(CommandError::usage(
            "the imported history has no series to draw: it needs two runs of a benchmark, and no --metric",
        ));
    }
    if options.is_given() {
        return Err(CommandError::usage(
            "--accept and --significance need a history: three or more runs of one experiment",
        ));
    }
    let mut report = side_by_side(paths, &runs)?;
    report.notes.extend(notes);
    match &runs[..] {
        [base, new] => match request.judge(base, new) {
            Ok(judgement) => report.lead_with(&judgement, base, new),
            Err(why) => {
                report.document.answer.insert(0, format!("There is no verdict, because {}.", why.replace('\n', " ")));
            }
        },
        _ if request.metrics.is_empty() && request.thresholds.is_empty() && !request.across_hosts => {}
        _ => return Err(CommandError::usage("--metric, --threshold and --across-hosts need two runs, or a history")),
    }
    Ok(report)
}

pub(super) fn side_by_side(paths: &[PathBuf], runs: &[StoredRun]) -> Result<Report, CommandError> {
    if runs.iter().all(|run| run.points.is_empty()) {
        let paths = listed(paths, |path| path.display().to_string(), ", ");
        return Err(CommandError::failed(format!("{paths}: no point has finished yet, so there is nothing to draw")));
    }
    Ok(Report::of(runs)?)
}
