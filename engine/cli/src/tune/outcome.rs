//! Outcome of a search, and the caveats that go with it.

use std::collections::BTreeMap;

use quorumbench_analysis::compare::statistics::median;
use quorumbench_analysis::lists::grouped;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::thousands;
use quorumbench_machines::host::Interference;
use serde::{Deserialize, Serialize};

use super::confirm::{Contender, number_or_infinity};
use super::objective::Objective;
use super::rates::rounded;
use super::search::Whole;
use super::slo::SloVerdict;
use super::{Plan, SearchPhase, Settings, TrialLoad};

/// Outcome of a search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TuneOutcome {
    /// Conclusion of the search.
    pub finding: TuneConclusion,
    /// Finalists with their confirming runs, the default among them.
    pub contenders: Vec<Contender>,
    /// Pareto front of the settings that held in most runs at full length: throughput against p99, or traffic against
    /// rounds.
    pub front: Vec<Tradeoff>,
    /// Caveats that a reader should know.
    pub notes: Vec<String>,
}

/// Conclusion of a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "finding", rename_all = "kebab-case")]
pub enum TuneConclusion {
    /// Some settings are better than the default.
    Found {
        /// The best settings.
        settings: Settings,
    },
    /// No settings were shown to be better than the default, which holds the SLO.
    NoBetter,
    /// No settings hold the SLO.
    NotFound {
        /// Condition that the best attempt missed, or one of the best.
        why: String,
    },
    /// The generator was the limit, so the search says nothing about the system.
    GeneratorLimited {
        /// Description of the generator's limit.
        why: String,
    },
}

/// Settings on the Pareto front: no others are better in one respect and at least as good in the other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tradeoff {
    /// Settings of these runs.
    pub settings: Settings,
    /// Commands answered per second, or traffic: the median of all runs of these settings at full length.
    #[serde(deserialize_with = "number_or_infinity")]
    pub value: f64,
    /// p99 in nanoseconds, or the mean rounds or time until the last arrival: the median of the same runs.
    #[serde(deserialize_with = "number_or_infinity")]
    pub delay: f64,
    /// Number of these runs.
    pub runs: usize,
    /// Runs in which the SLO held: more than half of them.
    pub held: usize,
}

impl TuneOutcome {
    pub(super) fn new(plan: &Plan, objective: Objective, contenders: Vec<Contender>, whole: &[Whole]) -> Self {
        let finding = finding(plan, objective, &contenders, whole);
        let notes = [
            plainer_note(plan, objective, &finding, &contenders),
            lowest_rate_note(plan, &contenders),
            busy_note(whole),
        ]
        .into_iter()
        .flatten()
        .chain(proof_notes(plan, &finding, whole))
        .chain(notes(&finding, &contenders))
        .collect();
        let is_refuted = |settings: &Settings| {
            let mut runs = whole.iter().filter(|run| run.trial.settings == *settings);
            !objective.is_rate() && runs.any(|run| plan.slo.is_refuted_by(&run.seen))
        };
        let unrefuted: Vec<_> = whole.iter().filter(|run| !is_refuted(&run.trial.settings)).cloned().collect();
        Self { finding, contenders, front: front(objective, &unrefuted), notes }
    }

    /// Returns the recommended contender; `None` if no settings are recommended.
    pub fn recommended(&self) -> Option<&Contender> {
        match &self.finding {
            TuneConclusion::Found { settings } => self.contenders.iter().find(|each| each.settings == *settings),
            _ => None,
        }
    }

    /// Returns the recommended contender, or the default if that is to be kept.
    pub(super) fn chosen(&self) -> Option<&Contender> {
        match self.finding {
            TuneConclusion::NoBetter => self.contenders.iter().find(|each| each.is_default),
            _ => self.recommended(),
        }
    }
}

fn finding(plan: &Plan, objective: Objective, contenders: &[Contender], whole: &[Whole]) -> TuneConclusion {
    // Settings under a fixed load must meet the SLO in every run, as they must for `run`. A majority is enough if no finalist does,
    // and for trials of gossip, which miss by chance.
    let needs_all = objective.rate.is_some() && contenders.iter().any(Contender::always_held);
    let holds = |each: &Contender| if needs_all { each.always_held() } else { each.confirmed.is_some() };
    let default_holds = contenders.iter().any(|each| each.is_default && holds(each));
    // If the generator kept the default from holding, nobody knows what the default can do.
    let default_fails = contenders.iter().any(|each| each.is_default && generators_reason(each).is_none());
    // Without a default, finalists that the generator has all held back are equal only for that reason.
    let is_open = !plan.has_default() && contenders.iter().any(|each| generators_reason(each).is_none());
    let confirmed = contenders.iter().filter(|each| !each.is_default && holds(each));
    let worth = |each: &Contender| objective.worth(each.value().unwrap_or_default());
    let delay = |each: &Contender| each.level().map_or(f64::INFINITY, |level| level.delay);
    let on_tie = |a: &&Contender, b: &&Contender| {
        plan.tie_rank(&b.settings).total_cmp(&plan.tie_rank(&a.settings)).then(delay(b).total_cmp(&delay(a)))
    };
    let by_worth = |a: &&Contender, b: &&Contender| worth(a).total_cmp(&worth(b)).then(on_tie(a, b));
    let is_better = |each: &&Contender| match &each.versus_default {
        Some(versus) if default_holds => versus.better,
        _ => !default_holds && (default_fails || is_open),
    };
    let better: Vec<&Contender> = confirmed.filter(is_better).collect();
    if let Some(best) = better.iter().copied().max_by(by_worth) {
        let tolerance = plan.least_gain(objective);
        let is_as_good = |each: &&Contender| worth(best) - worth(each) < tolerance * worth(best).abs();
        if objective.lowers_cost() {
            let best = better.iter().copied().filter(is_as_good).max_by(on_tie).unwrap_or(best);
            return TuneConclusion::Found { settings: best.settings.clone() };
        }
        // Prefers the default of a key that gains nothing.
        let plainer = better.iter().copied().filter(|each| is_plainer(&each.settings, &best.settings, &plan.default));
        let best = plainer.filter(is_as_good).max_by(by_worth).unwrap_or(best);
        return TuneConclusion::Found { settings: best.settings.clone() };
    }
    if let Some(why) = contenders.iter().find_map(generators_reason) {
        return TuneConclusion::GeneratorLimited { why };
    }
    if default_holds {
        return TuneConclusion::NoBetter;
    }
    let missed = contenders.iter().find_map(|each| match each.ceiling.as_ref()?.verdict.as_ref()? {
        SloVerdict::Missed(why) => Some(missed_with(why, &each.settings)),
        _ => None,
    });
    let runs: Vec<_> = whole.iter().map(|run| &run.seen).collect();
    let absent = plan.slo.never_measured(&runs).filter(|_| !runs.is_empty());
    let missed = absent.or(missed).or_else(|| nearest_miss(plan, whole));
    TuneConclusion::NotFound { why: missed.unwrap_or_else(|| "most of the confirming runs missed the SLO".into()) }
}

/// Returns whether `settings` equals `others` with some keys back at their defaults.
fn is_plainer(settings: &Settings, others: &Settings, default: &Settings) -> bool {
    let (own, usual): (Vec<String>, Vec<String>) = (settings.overrides().collect(), default.overrides().collect());
    settings != others
        && usual.len() == own.len()
        && own.iter().zip(others.overrides()).zip(&usual).all(|((own, other), usual)| *own == other || own == usual)
}

/// Returns the worst miss of the settings that missed the SLO least often, and then by the least.
fn nearest_miss(plan: &Plan, whole: &[Whole]) -> Option<String> {
    let worst_miss = |(_, runs): (String, Vec<&Whole>)| {
        let misses = runs.iter().filter_map(|run| match &run.verdict {
            SloVerdict::Missed(why) => Some((plan.slo.excess(&run.seen), missed_with(why, &run.trial.settings))),
            _ => None,
        });
        let count = misses.clone().count();
        let (excess, mut why) = misses.max_by(|(a, _), (b, _)| a.total_cmp(b))?;
        if count < runs.len() {
            why = format!("{why}, which missed in {count} of {} runs", runs.len());
        }
        Some((count as f64 / runs.len() as f64, excess, why))
    };
    let alike = grouped(whole, |run| format!("{} {:?}", run.trial.settings.text(), run.trial.load));
    let nearest = alike.into_iter().filter_map(worst_miss).min_by(|a, b| a.0.total_cmp(&b.0).then(a.1.total_cmp(&b.1)));
    nearest.map(|(.., why)| why)
}

fn missed_with(why: &str, settings: &Settings) -> String {
    if settings.overrides().next().is_none() { why.to_owned() } else { format!("{why} with {}", settings.text()) }
}

/// Returns why the generator kept a contender from showing what it can do; `None` if it did not.
fn generators_reason(contender: &Contender) -> Option<String> {
    if let Some(SloVerdict::GeneratorLimited(why)) = contender.ceiling.as_ref().and_then(|each| each.verdict.as_ref()) {
        return Some(why.clone());
    }
    let unclear = contender.confirmed.is_none() && contender.levels.iter().any(|level| level.generator_limited > 0);
    unclear.then(|| "the load generator was the bottleneck in the confirming runs".into())
}

/// Says why the recommendation is not the best finalist, if it is not.
fn plainer_note(
    plan: &Plan,
    objective: Objective,
    finding: &TuneConclusion,
    contenders: &[Contender],
) -> Option<String> {
    let TuneConclusion::Found { settings } = finding else { return None };
    let own = contenders.iter().find(|each| each.settings == *settings)?.value()?;
    let is_better = |value: f64| objective.worth(value) > objective.worth(own);
    let mut others = contenders.iter().filter(|each| is_plainer(settings, &each.settings, &plan.default));
    others.any(|each| each.value().is_some_and(is_better)).then(|| {
        "the recommendation is within --tolerance of the best finalist, and leaves more keys at their defaults".into()
    })
}

/// Says why no lower rates were tried, if some contender held none down to the lowest.
fn lowest_rate_note(plan: &Plan, contenders: &[Contender]) -> Option<String> {
    let (percentile, commands) = plan.slo.fewest_commands()?;
    let mut ceilings = contenders.iter().filter_map(|each| each.ceiling.as_ref());
    ceilings.find(|ceiling| ceiling.rate.is_none() && ceiling.beyond <= Some(plan.lowest_rate()))?;
    let [rate, commands] = [plan.lowest_rate(), commands].map(thousands);
    Some(format!(
        "no rate below {rate} commands/s was tried, because a {percentile} needs {commands} commands in a window"
    ))
}

/// States the confidence bounds of the chosen settings, and names those that were too close to a limit to decide.
fn proof_notes(plan: &Plan, finding: &TuneConclusion, whole: &[Whole]) -> Vec<String> {
    let chosen = match finding {
        TuneConclusion::Found { settings } => settings,
        TuneConclusion::NoBetter => &plan.default,
        _ => return Vec::new(),
    };
    let proof = whole.iter().filter(|run| run.trial.settings == *chosen).find_map(|run| plan.slo.proof(&run.seen));
    let earlier = whole.iter().take_while(|run| run.trial.settings != *chosen);
    let unproven =
        earlier.filter(|run| run.trial.phase == SearchPhase::Searching && plan.slo.is_unproven_by(&run.seen));
    let unproven = unproven.filter_map(|run| {
        Some(format!(
            "{} may meet the SLO too, but all that is known is: {}",
            run.trial.settings.text(),
            plan.slo.proof(&run.seen)?
        ))
    });
    proof.map(|proof| format!("with 95 % confidence, {proof}")).into_iter().chain(unproven).collect()
}

/// Names the machine as a cause, if other programs took much of it in runs at full length.
fn busy_note(whole: &[Whole]) -> Option<String> {
    let shares = whole.iter().filter_map(|run| run.seen.metrics.get("other-programs").copied());
    let much: Vec<f64> =
        shares.filter(|&others_share| Interference { others_share, stolen_share: 0.0 }.is_much()).collect();
    let most = much.iter().copied().reduce(f64::max)? * 100.0;
    Some(format!(
        "the machine was busy in {} of {} runs: other programs took up to {most:.0} % of the cores",
        much.len(),
        whole.len()
    ))
}

fn notes(finding: &TuneConclusion, contenders: &[Contender]) -> Vec<String> {
    let mut notes = Vec::new();
    let TuneConclusion::Found { settings } = finding else { return notes };
    for each in contenders.iter().filter(|each| each.settings == *settings || each.is_default) {
        let who = if each.is_default { "the current setting" } else { "the recommendation" };
        if each.ceiling.as_ref().is_some_and(super::Ceiling::is_generators) {
            notes.push(format!("the load generator was the bottleneck at higher rates: {who} may sustain more"));
        }
        if let Some(level) = each.level().filter(|level| level.late_generator > 0) {
            let (late, all) = (level.late_generator, level.values.len());
            notes.push(format!(
                "the load generator was late in {late} of {all} runs of {who}; their latencies include that delay"
            ));
        }
        let rates = (each.level().and_then(|level| level.rate), each.ceiling.as_ref().and_then(|each| each.rate));
        if let (Some(rate), Some(highest)) = rates
            && rate < highest
        {
            let share = 100.0 * rate / highest;
            notes.push(format!(
                "{who} met the SLO in every confirming run only after its rate was lowered to {share:.0} % of the \
                 highest that the search found"
            ));
        }
        if each.confirmed.is_none() {
            notes.push(format!("{who} does not meet the SLO"));
        }
    }
    notes
}

/// Returns the Pareto front of the settings and rates that held in most runs at full length.
fn front(objective: Objective, whole: &[Whole]) -> Vec<Tradeoff> {
    let mut groups: BTreeMap<(&Settings, u64), Vec<&Whole>> = BTreeMap::new();
    for run in whole {
        // Positive floats have the same order as their bits.
        let rate = if let TrialLoad::Open { rate } = run.trial.load { rounded(rate).to_bits() } else { 0 };
        groups.entry((&run.trial.settings, rate)).or_default().push(run);
    }
    let tradeoff = |((settings, _), runs): (&(&Settings, u64), &Vec<&Whole>)| {
        let held = runs.iter().filter(|run| run.verdict == SloVerdict::Held).count();
        // Runs that missed the SLO count as well: otherwise a rate would look as good as its luckiest run.
        let (values, delays): (Vec<f64>, Vec<f64>) =
            runs.iter().map(|run| objective.value_and_delay(&run.seen)).unzip();
        let settings = (*settings).clone();
        let tradeoff = Tradeoff { settings, value: median(&values), delay: median(&delays), runs: runs.len(), held };
        (held * 2 > runs.len()).then_some(tradeoff)
    };
    let all: Vec<Tradeoff> = groups.iter().filter_map(tradeoff).collect();
    let worth = |each: &Tradeoff| objective.worth(each.value);
    let beats = |a: &Tradeoff, b: &Tradeoff| {
        worth(a) >= worth(b) && a.delay <= b.delay && (worth(a) > worth(b) || a.delay < b.delay)
    };
    let unbeaten = |each: &&Tradeoff| !all.iter().any(|other| beats(other, each));
    let mut front: Vec<Tradeoff> = all.iter().filter(unbeaten).cloned().collect();
    front.shared_sort_by(|a, b| worth(b).total_cmp(&worth(a)).then_with(|| a.settings.cmp(&b.settings)));
    front
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::metrics::Metric;

    use super::*;
    use crate::tune::confirm::{LoadLevel, Versus};
    use crate::tune::objective::Goal;
    use crate::tune::{Observation, RunKind, Slo, TuneTrial};

    /// Creates runs of one setting at one rate from their p99 in milliseconds.
    fn runs(batch: u32, rate: f64, p99_ms: &[f64]) -> Vec<Whole> {
        let slo = Slo::parse("p99<5ms", RunKind::Commands).expect("an SLO");
        let settings = Settings::from([("batch", batch.to_string())]);
        let run = |&ms: &f64| {
            let seen = Observation::of_commands(rate, ms * 1e6, false);
            let settings = settings.clone();
            let trial = TuneTrial {
                phase: SearchPhase::Searching,
                settings,
                load: TrialLoad::Open { rate },
                seconds: 1.0,
                seed: 1,
            };
            Whole { trial, verdict: slo.verdict(&seen), seen }
        };
        p99_ms.iter().map(run).collect()
    }

    #[test]
    fn a_key_that_gains_nothing_keeps_its_default() {
        let settings = |window: u32, linger: &str| {
            Settings::from([("batch.linger", linger.to_owned()), ("batch.window", window.to_string())])
        };
        let contender = |window: u32, linger: &str, rate: f64| Contender {
            settings: settings(window, linger),
            is_default: window == 1 && linger == "0s",
            ceiling: None,
            levels: vec![LoadLevel {
                rate: Some(rate),
                values: vec![rate; 5],
                held: 5,
                generator_limited: 0,
                late_generator: 0,
                delay: 1e6,
            }],
            confirmed: Some(0),
            versus_default: (rate > 100.0).then(|| Versus {
                ratio: Some(rate / 100.0),
                interval: [Some(1.1), Some(9.0)],
                p: 0.01,
                better: true,
                verdict: "better".into(),
            }),
        };
        let plan = Plan {
            runs: RunKind::Commands,
            slo: Slo::parse("p99<5ms", RunKind::Commands).expect("an SLO"),
            tolerance: 0.05,
            default: settings(1, "0s"),
            candidates: Vec::new(),
            full: 1.0,
            repetitions: 5,
            seed: 1,
        };
        let found = |contenders: &[Contender]| finding(&plan, Objective::of(plan.runs), contenders, &[]);
        let default = contender(1, "0s", 100.0);
        let best = contender(4, "1ms", 300.0);
        let equal = [default.clone(), best.clone(), contender(4, "0s", 290.0)];
        assert_eq!(found(&equal), TuneConclusion::Found { settings: settings(4, "0s") });
        let different = [default, best, contender(4, "0s", 200.0)];
        assert_eq!(found(&different), TuneConclusion::Found { settings: settings(4, "1ms") });
    }

    #[test]
    fn settings_that_missed_the_slo_after_one_fault_lose_to_slower_ones_that_never_did() {
        let settings = |timeout: &str| Settings::from([("cluster.election_timeout", timeout.to_owned())]);
        let contender = |timeout: &str, downtime: f64, held: usize| {
            let values = vec![downtime; 5];
            let level = LoadLevel { rate: None, values, held, generator_limited: 0, late_generator: 0, delay: 1e6 };
            let (settings, levels) = (settings(timeout), vec![level]);
            Contender { settings, is_default: false, ceiling: None, levels, confirmed: Some(0), versus_default: None }
        };
        let contenders = [contender("100ms", 150e6, 4), contender("300ms", 400e6, 5), contender("1s", 1.2e9, 5)];
        let plan = Plan {
            runs: RunKind::Commands,
            slo: Slo::parse("p99<5ms", RunKind::Commands).expect("an SLO"),
            tolerance: 0.05,
            default: Settings::default(),
            candidates: Vec::new(),
            full: 1.0,
            repetitions: 5,
            seed: 1,
        };
        let objective = Objective { goal: Goal::Metric(Metric::known("downtime")), rate: Some(100.0), second: None };
        let found = finding(&plan, objective, &contenders, &[]);
        assert_eq!(found, TuneConclusion::Found { settings: settings("300ms") });
    }

    #[test]
    fn a_lucky_run_puts_nothing_on_the_front() {
        let lucky = [runs(1, 9000.0, &[24.6, 1.91, 16.1]), runs(2, 8000.0, &[7.0, 4.0])].concat();
        assert_eq!(front(Objective::of(RunKind::Commands), &lucky), []);
        let all = [lucky, runs(3, 7000.0, &[3.0, 9.0, 4.0]), runs(4, 6000.0, &[3.5]), runs(5, 5000.0, &[4.5])].concat();
        let of = |batch: u32, value: f64, delay: f64, runs: usize, held: usize| Tradeoff {
            settings: Settings::from([("batch", batch.to_string())]),
            value,
            delay,
            runs,
            held,
        };
        assert_eq!(
            front(Objective::of(RunKind::Commands), &all),
            [of(3, 7000.0, 4e6, 3, 2), of(4, 6000.0, 3.5e6, 1, 1)],
            "the median of what held and what did not"
        );
    }
}
