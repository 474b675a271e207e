//! The bottleneck and the problems of the chosen settings, from their stored runs.

use std::path::Path;

use quorumbench_analysis::answer::Answer;
use quorumbench_analysis::evidence::MIN_DIFFERENCE;
use quorumbench_analysis::lists::{bounds, grouped};
use quorumbench_analysis::safety;
use quorumbench_analysis::verdict::{Failure, Verdict};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::{joined, rate_text, thousands};
use quorumbench_harness::results::{Bottleneck, Resource, StoredRun, runs_in};
use serde::Deserialize;
use serde_json::Value as Json;

use super::journal::Step;
use super::objective::Objective;
use super::{Contender, SearchPhase, Slo, TrialLoad, TuneConclusion, TuneOutcome};
use crate::tune::slo::{SloVerdict, failure};

const REFUTED: &str = "In an earlier run of the search, these settings had a case that the SLO forbids. They passed the confirming \
    runs by luck; list other values, or relax the SLO.";

/// Statements about the recommendation, or else about the default. `tune.json` has them under these names.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Remarks {
    /// The bottleneck.
    pub(super) limit: Option<String>,
    /// The advice for it, which `limit` includes.
    pub(super) remedy: Option<String>,
    pub(super) problems: Vec<String>,
    /// Under a fixed load of commands, the lowest and the highest value of all runs at full length.
    pub(super) range: Option<[f64; 2]>,
    /// The reason why the check of the confirming runs gave no evidence.
    pub(super) unchecked: Option<String>,
}

impl Remarks {
    /// Reads the runs of these steps in the folder of their search.
    pub(super) fn of(outcome: &TuneOutcome, objective: Objective, slo: &Slo, steps: &[Step], dir: &Path) -> Self {
        let Some(chosen) = outcome.chosen() else { return Self::default() };
        let mut found = problems(chosen, steps, dir);
        if !found.is_empty() && !chosen.settings.text().is_empty() {
            found[0] = format!("With {}: {}", chosen.settings.text(), found[0]);
            found.extend(without_problems(chosen, outcome, objective, steps, dir));
        }
        let is_refuted = |step: &Step| step.trial.settings == chosen.settings && slo.is_refuted_by(&step.seen);
        if !objective.is_rate() && steps.iter().any(is_refuted) {
            found.insert(0, REFUTED.into());
        }
        // A search for the highest rate confirms rates that fail too.
        let judged = outcome.contenders.iter().filter(|each| !objective.is_rate() || each.confirmed.is_none());
        found.extend(judged.filter_map(|each| failure_of(each, slo, objective, steps)));
        found.extend(narrow_margin(chosen, slo, objective, steps));
        found.extend(dropped(outcome, slo, objective, steps));
        found.extend(refuted_once(chosen, outcome, slo, objective, steps));
        let (limit, remedy) = bottleneck(chosen, steps, dir).unzip();
        let safety = confirming_runs(chosen, steps, dir).map(|run| safety::of_run(&run)).unwrap_or_default();
        let unchecked = safety.reason().map(str::to_owned);
        Self { limit, remedy: remedy.flatten(), problems: found, range: range(chosen, objective, steps), unchecked }
    }

    /// Returns the verdict on the search that these remarks are about.
    pub(super) fn verdict(&self, outcome: &TuneOutcome) -> Verdict {
        match &outcome.finding {
            TuneConclusion::NotFound { why } => {
                Verdict::failed(Failure::SloMissed, format!("every candidate fails: {why}"))
            }
            TuneConclusion::GeneratorLimited { why } => {
                Verdict::failed(Failure::Invalid, format!("the load generator was the bottleneck: {why}"))
            }
            TuneConclusion::Found { .. } | TuneConclusion::NoBetter => {
                self.unchecked.clone().map_or(Verdict::Passed, Verdict::Undecided)
            }
        }
    }

    pub(super) fn stored(document: &Json) -> Self {
        Self::deserialize(document).unwrap_or_default()
    }
}

/// Names the best other finalist that has no problem, with its price.
fn without_problems(
    chosen: &Contender,
    outcome: &TuneOutcome,
    objective: Objective,
    steps: &[Step],
    dir: &Path,
) -> Option<String> {
    let others = outcome.contenders.iter().filter(|&each| each != chosen && problems(each, steps, dir).is_empty());
    let confirmed = others.filter(|each| each.confirmed.is_some()).filter_map(|each| Some((each.value()?, each)));
    let (value, best) = confirmed.max_by(|a, b| objective.worth(a.0).total_cmp(&objective.worth(b.0)))?;
    let ratio = chosen.value().map(|own| value / own).filter(|ratio| ratio.is_normal());
    let ratio = ratio.map(|ratio| format!(" ({ratio:.2}x the value)")).unwrap_or_default();
    Some(format!("The best finalist that did not have this in its runs is {}{ratio}.", best.settings.text()))
}

fn range(chosen: &Contender, objective: Objective, steps: &[Step]) -> Option<[f64; 2]> {
    objective.rate?;
    let own = || steps.iter().filter(|step| step.trial.settings == chosen.settings);
    let [_, longest_s] = bounds(own().map(|step| step.trial.seconds));
    let full = own().filter(|step| step.trial.seconds >= longest_s);
    Some(bounds(full.map(|step| objective.value_and_delay(&step.seen).0)))
        .filter(|ends| ends.iter().all(|end| end.is_finite()))
}

/// Counts the runs of the whole search that missed the SLO at the highest rate of the chosen settings.
fn narrow_margin(chosen: &Contender, slo: &Slo, objective: Objective, steps: &[Step]) -> Option<String> {
    let rate = chosen.level()?.rate.filter(|_| objective.is_rate())?;
    let own = steps
        .iter()
        .filter(|step| step.trial.settings == chosen.settings && step.trial.load == TrialLoad::Open { rate });
    let missed = own.clone().filter(|step| matches!(slo.verdict(&step.seen), SloVerdict::Missed(_))).count();
    (missed > 0).then(|| {
        format!("The margin is narrow: at {}/s, {missed} of {} runs missed the SLO.", thousands(rate), own.count())
    })
}

/// Says why a finalist's runs failed, because its values in the table may all meet the SLO.
fn failure_of(finalist: &Contender, slo: &Slo, objective: Objective, steps: &[Step]) -> Option<String> {
    // A search for the highest rate overloads its candidates on purpose, and one of trials begins with too few.
    let is_confirming = |step: &Step| step.trial.phase == SearchPhase::Confirming;
    let full = steps.iter().find(|step| is_confirming(step) && !objective.is_rate()).map(|step| step.trial.load);
    let counts = |step: &Step| is_confirming(step) || Some(step.trial.load) == full;
    let own = steps.iter().filter(|step| counts(step) && step.trial.settings == finalist.settings);
    let why = |step: &Step| match slo.verdict(&step.seen) {
        SloVerdict::Missed(why) if !objective.is_rate() => failure(&step.seen).or(Some(why)),
        _ => failure(&step.seen),
    };
    let failures: Vec<String> = own.clone().filter_map(why).collect();
    let (why, settings) = (failures.first()?, finalist.settings.text());
    Some(format!("With {settings}, {} of {} runs failed (the first: {why}).", failures.len(), own.count()))
}

/// Returns the steps of each candidate that is no finalist and missed the SLO in its last run, with the reason.
fn eliminated<'a>(outcome: &TuneOutcome, slo: &Slo, steps: &'a [Step]) -> Vec<(Vec<&'a Step>, String)> {
    let mut found = Vec::new();
    for (settings, own) in grouped(steps, |step| &step.trial.settings) {
        let is_finalist = outcome.contenders.iter().any(|each| each.settings == *settings);
        if !is_finalist && let Some(SloVerdict::Missed(why)) = own.last().map(|step| slo.verdict(&step.seen)) {
            found.push((own, why));
        }
    }
    found
}

/// Names the candidates that failed under a fixed load or in trials, and so never became finalists.
fn dropped(outcome: &TuneOutcome, slo: &Slo, objective: Objective, steps: &[Step]) -> Option<String> {
    const MAX_NAMED: usize = 4;
    let mut eliminated = if objective.is_rate() { Vec::new() } else { eliminated(outcome, slo, steps) };
    // The cheapest come first, because a reader wonders why they lost.
    let value = |own: &[&Step]| objective.value_and_delay(&own[own.len() - 1].seen).0;
    if objective.rate.is_none() {
        eliminated.shared_sort_by(|a, b| value(&a.0).total_cmp(&value(&b.0)));
    }
    let mut failed: Vec<(String, String)> =
        eliminated.into_iter().map(|(own, why)| (why, own[0].trial.settings.text())).collect();
    let more = failed.split_off(failed.len().min(MAX_NAMED)).len();
    let more = if more > 0 { format!("; and {more} more") } else { String::new() };
    let mut texts = Vec::new();
    for (why, alike) in grouped(&failed, |(why, _)| why) {
        let names: Vec<&String> = alike.iter().map(|(_, name)| name).collect();
        texts.push(format!("{} ({why})", joined(&names, "and")));
    }
    (!texts.is_empty()).then(|| format!("Failed in the search: {}{more}.", texts.join("; ")))
}

/// Names the best candidate that beats the chosen one in trials, and left the search for a case that only one of its runs had.
fn refuted_once(
    chosen: &Contender,
    outcome: &TuneOutcome,
    slo: &Slo,
    objective: Objective,
    steps: &[Step],
) -> Option<String> {
    if objective.is_rate() || objective.rate.is_some() {
        return None;
    }
    let mut candidates = Vec::new();
    for (own, why) in eliminated(outcome, slo, steps) {
        let (last, earlier) = own.split_last()?;
        let had_held = !earlier.is_empty() && earlier.iter().all(|step| slo.verdict(&step.seen) == SloVerdict::Held);
        if had_held && slo.is_refuted_by(&last.seen) {
            candidates.push((objective.value_and_delay(&last.seen).0, &last.trial.settings, own.len(), why));
        }
    }
    let (value, settings, runs, why) = candidates.into_iter().min_by(|a, b| a.0.total_cmp(&b.0))?;
    let ratio = value / chosen.value()?;
    (ratio < 1.0 - MIN_DIFFERENCE).then(|| {
        format!(
            "{} is better ({ratio:.2}x), and failed only 1 of {runs} runs ({why}). So few trials cannot show that the \
             recommendation fails less often. Raise the trials, or allow a small share in the SLO.",
            settings.text()
        )
    })
}

/// Returns the problems that an answer would name for the confirming runs.
fn problems(chosen: &Contender, steps: &[Step], dir: &Path) -> Vec<String> {
    let answer = confirming_runs(chosen, steps, dir).and_then(|run| Answer::of(&run, None).ok());
    answer.map(|answer| answer.problems()).unwrap_or_default()
}

/// Returns the confirming runs as the repetitions of one point.
fn confirming_runs(chosen: &Contender, steps: &[Step], dir: &Path) -> Option<StoredRun> {
    let rate = chosen.level().and_then(|level| level.rate);
    let is_confirming = |step: &&Step| {
        let is_at_rate = rate.is_none_or(|rate| step.trial.load == TrialLoad::Open { rate });
        step.trial.phase == SearchPhase::Confirming && step.trial.settings == chosen.settings && is_at_rate
    };
    let runs: Vec<StoredRun> = steps.iter().filter(is_confirming).filter_map(|step| run_of(step, dir)).collect();
    let first = runs.first()?;
    let lines = runs.iter().flat_map(|run| run.points.values().flatten().cloned());
    Some(StoredRun::of_lines(&first.path, first.manifest.clone(), lines))
}

fn run_of(step: &Step, dir: &Path) -> Option<StoredRun> {
    StoredRun::read(runs_in(&[dir.join(&step.run)]).first()?).ok()
}

/// Returns what keeps a finalist from a higher rate, and the advice if that is a resource.
///
/// The bottleneck is that of the lowest rate that failed and names one, or else that of a closed loop.
fn bottleneck(
    Contender { settings, ceiling, .. }: &Contender,
    steps: &[Step],
    dir: &Path,
) -> Option<(String, Option<String>)> {
    let ceiling = ceiling.as_ref()?;
    let beyond = ceiling.beyond?;
    let rate = |step: &Step| if let TrialLoad::Open { rate } = step.trial.load { rate } else { f64::INFINITY };
    let mut higher: Vec<&Step> =
        steps.iter().filter(|step| step.trial.settings == *settings && rate(step) >= beyond).collect();
    higher.shared_sort_by(|a, b| rate(a).total_cmp(&rate(b)));
    let named = higher.into_iter().find_map(|step| {
        let run = run_of(step, dir)?;
        let found = Bottleneck::in_line(run.points.values().next()?.first()?)?;
        (found.resource != Resource::Unknown).then_some((step, found))
    });
    let missed = match &ceiling.verdict {
        Some(SloVerdict::Missed(why)) => format!("At {} commands/s it misses the SLO: {why}.", rate_text(beyond)),
        _ => String::new(),
    };
    let remedy = named.as_ref().map(|(_, found)| found.remedy.clone());
    let limit = named.map(|(step, found)| match step.trial.load {
        TrialLoad::Open { rate } => found.text(&format!(" when {} commands/s are offered", rate_text(rate))),
        _ => found.text(" at the peak of a closed loop"),
    });
    let text = format!("{} {missed}", limit.unwrap_or_default()).trim().to_owned();
    (!text.is_empty()).then_some((text, remedy))
}
