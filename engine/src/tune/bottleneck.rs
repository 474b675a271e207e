//! The bottleneck of the recommended settings.

use std::path::Path;

use quorumbench_harness::results::{Bottleneck, Resource, StoredRun, runs_in};
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::text::rate_text;

use super::journal::Step;
use super::{Contender, TrialLoad, TuneConclusion, TuneOutcome};
use crate::tune::slo::SloVerdict;

/// Says what limits the recommendation, or else the default. `dir` is the folder of the search.
pub(super) fn sentence(outcome: &TuneOutcome, steps: &[Step], dir: &Path) -> Option<String> {
    let default = outcome.contenders.iter().find(|each| each.is_default && outcome.finding == TuneConclusion::NoBetter);
    let Contender { settings, ceiling, .. } = outcome.recommended().or(default)?;
    let ceiling = ceiling.as_ref()?;
    let beyond = ceiling.beyond?;
    let rate = |step: &Step| if let TrialLoad::Open { rate } = step.trial.load { rate } else { f64::INFINITY };
    let mut higher: Vec<&Step> =
        steps.iter().filter(|step| step.trial.settings == *settings && rate(step) >= beyond).collect();
    higher.shared_sort_by(|a, b| rate(a).total_cmp(&rate(b)));
    let named = higher.into_iter().find_map(|step| {
        let run = StoredRun::read(runs_in(&[dir.join(&step.run)]).first()?).ok()?;
        let found = Bottleneck::in_line(run.points.values().next()?.first()?)?;
        (found.resource != Resource::Unknown).then_some((step, found))
    });
    let missed = match &ceiling.verdict {
        Some(SloVerdict::Missed(why)) => format!("At {} commands/s it misses the SLO: {why}.", rate_text(beyond)),
        _ => String::new(),
    };
    let limit = named.map(|(step, found)| match step.trial.load {
        TrialLoad::Open { rate } => found.text(&format!(" when {} commands/s are offered", rate_text(rate))),
        _ => found.text(" at the peak of a closed loop"),
    });
    Some(format!("{} {missed}", limit.unwrap_or_default()).trim().to_owned()).filter(|text| !text.is_empty())
}
