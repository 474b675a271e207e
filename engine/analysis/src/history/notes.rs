//! Notes that put series in doubt or explain them.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::spec::metrics::void;
use quorumbench_harness::diagnosis::doubts::warned;
use quorumbench_harness::results::StoredRun;
use quorumbench_machines::host::fingerprint::CARGO_PROFILE;

use super::changes::clusters;
use super::readings::Reading;
use super::series::RunValue;
use super::verdict::Tracked;
use crate::compare::statistics::median;
use crate::defaults::ChangedDefault;

/// Removes the changes for the better after which more commands failed, since failing is quick. Returns a note for each.
pub(super) fn drop_gains_by_failing(tracked: &mut Tracked, readings: &[Reading<'_>]) -> Vec<String> {
    let failed: Vec<f64> = readings.iter().map(|reading| reading.failed).collect();
    let levels: Vec<f64> =
        clusters(&tracked.series.changes, failed.len()).map(|(from, to)| median(&failed[from..to])).collect();
    let mut rose = levels.windows(2).map(|level| level[1] > level[0] * MORE_FAILED);
    let dropped: Vec<_> =
        tracked.changes.extract_if(.., |change| rose.next() == Some(true) && change.is_better).collect();
    tracked.series.changes = tracked.changes.iter().map(|change| change.at).collect();
    let note = |RunValue { started, commit, .. }: &RunValue| {
        let run = if commit.is_empty() { started.clone() } else { format!("{started} commit {commit}") };
        format!("more commands fail from {run}: apparent improvements there are ignored")
    };
    dropped.iter().map(|change| note(&tracked.series.values[change.at])).collect()
}

/// Factor by which the share of failed commands must rise to explain a gain.
pub(super) const MORE_FAILED: f64 = 1.05;

/// Returns a note if a run had no valid results at some points.
pub(super) fn came_to_nothing(run: &StoredRun) -> Option<String> {
    let voids: Vec<&str> = run.points.values().filter_map(|lines| lines.iter().find_map(void)).collect();
    let (why, of) = (voids.first()?, run.points.len());
    Some(format!("run of {}: {why} at {} of {of} points", run.started(), voids.len()))
}

pub(super) fn early_acknowledgements(run: &StoredRun) -> String {
    format!(
        "run of {}: the system acknowledges writes before it replicates or syncs them, and earlier did not, so its results do not count",
        run.started()
    )
}

/// Returns a line for each reason to doubt runs, with the runs that have it or did not finish.
pub(super) fn doubts(runs: &[StoredRun]) -> Vec<String> {
    let mut doubtful: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for run in runs {
        let mut reasons: BTreeSet<&str> =
            run.points.values().flat_map(|lines| warned(lines, None)).map(|doubt| doubt.kind.code).collect();
        reasons.extend(run.unfinished());
        for reason in reasons {
            doubtful.entry(reason.to_owned()).or_default().push(run.started());
        }
    }
    let text = |(reason, started): (String, Vec<&str>)| {
        let more = if started.len() > MAX_NAMED { ", ..." } else { "" };
        let named = started.iter().rev().take(MAX_NAMED).copied().collect::<Vec<_>>().join(", ");
        format!("{reason} in {} of {} runs: {named}{more}", started.len(), runs.len())
    };
    doubtful.into_iter().map(text).collect()
}

/// Largest number of runs that a note names, the newest first.
const MAX_NAMED: usize = 3;

/// Returns a note if the kernel changed between two runs.
pub(super) fn kernel_update(before: &StoredRun, after: &StoredRun) -> Option<String> {
    let [before, kernel] = [before.kernel()?, after.kernel()?];
    let started = after.started();
    (before != kernel).then(|| format!("the kernel changed too with the run of {started}: {before} to {kernel}"))
}

/// Returns a note on the last change of the build's profile among the runs of an experiment.
pub(super) fn other_profile(runs: &[(usize, &StoredRun)]) -> Option<String> {
    runs.windows(2).rev().find_map(|pair| {
        let before = pair[0].1.fingerprint.get(CARGO_PROFILE)?;
        let profile = pair[1].1.fingerprint.get(CARGO_PROFILE)?;
        let started = pair[1].1.started();
        (before != profile)
            .then(|| format!("the build profile changed with the run of {started}: {before} to {profile}"))
    })
}

/// Explains the values of a newest run that was measured against a reference.
pub(super) fn of_reference(base: &StoredRun, readings: &[Reading<'_>]) -> Vec<String> {
    let (name, commit) = (base.name(), &base.commit);
    let mut notes = vec![format!(
        "{name} is measured against commit {commit}: values with host=any are ratios to the reference, scaled to the \
         first machine"
    )];
    let alone = readings.iter().filter(|reading| reading.is_timed() && reading.pair.is_none()).count();
    if alone > 0 {
        notes.push(format!(
            "the reference lacks {alone} series of {name}, which therefore depend on the machine; accept a newer commit"
        ));
    }
    notes
}

pub(super) fn changed_default(default: &ChangedDefault, run: &StoredRun) -> String {
    format!("{default} with the run of {}: series that step there start afresh, and report no change", run.started())
}
