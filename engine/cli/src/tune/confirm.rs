//! Confirmation: finalists run in turn with the default, and are compared with it.
//!
//! A finalist needs at least five runs, or ten with `run.repetitions = "auto"`. For goals other than throughput, each
//! run has a new seed, and a majority must pass. A condition that allows no single case, such as `false-deaths<=0`,
//! must be met in all of them. If the SLO has a condition on a probability, only one run of each finalist has as
//! many trials as its confidence bound needs. Ties go to the lower p99 or the lower traffic.

use quorumbench_analysis::compare::statistics::median;
use quorumbench_analysis::compare::{self, Design, judge};
use quorumbench_analysis::estimate::Estimate;
use quorumbench_analysis::evidence::{Chance, Circumstances, Difference, Evidence};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_protocols::Prng;
use serde::{Deserialize, Deserializer, Serialize};

use super::objective::Objective;
use super::rates::{Ceiling, rounded};
use super::search::{FINALISTS, Search, Stopped};
use super::slo::SloVerdict;
use super::{Observation, Plan, RunKind, SearchPhase, Settings, TrialLoad};

/// A finalist with the results of its confirming runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Contender {
    /// Settings of the contender.
    pub settings: Settings,
    /// Set for the default.
    pub is_default: bool,
    /// Highest rate found for the settings; null for gossip.
    pub(crate) ceiling: Option<Ceiling>,
    /// Runs by load: at the highest rate, then at lower ones until all runs at one held. The default is also run at rates of
    /// challengers. Empty if no rate held; gossip has one level.
    pub levels: Vec<LoadLevel>,
    /// Index of the level at which all runs held, or for gossip most; null if none did.
    pub(crate) confirmed: Option<usize>,
    /// Comparison with the default; null for the default itself, or if either was not confirmed.
    pub versus_default: Option<Versus>,
}

/// Runs under one load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadLevel {
    /// Commands offered per second; null for gossip.
    pub rate: Option<f64>,
    /// Commands per second that each run answered, whether or not the SLO held; for gossip, the traffic of each run.
    #[serde(deserialize_with = "numbers_or_infinity")]
    pub values: Vec<f64>,
    /// Runs in which the SLO held.
    pub held: usize,
    /// Runs in which the generator was the limit; they count neither as held nor as missed.
    pub generator_limited: usize,
    /// Runs in which the generator was late, whether or not that was accepted.
    pub late_generator: usize,
    /// Median over the runs of the p99 in nanoseconds, or for gossip of the mean rounds or time until the last arrival.
    #[serde(deserialize_with = "number_or_infinity")]
    pub delay: f64,
}

/// Comparison with the default, by the rule of a run's answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Versus {
    /// Ratio of the contender's median to the default's; null if the default's is zero.
    pub ratio: Option<f64>,
    /// 95 % confidence interval of the ratio; an infinite end is null.
    pub interval: [Option<f64>; 2],
    /// p-value of the difference, corrected for the number of contenders.
    pub p: f64,
    /// Set if the contender is better.
    pub better: bool,
    /// Verdict in words.
    pub verdict: String,
}

impl Contender {
    /// Creates a finalist that has had no confirming run yet.
    pub(super) fn new(plan: &Plan, settings: Settings, ceiling: Option<Ceiling>) -> Self {
        let is_default = settings == plan.default;
        Self { settings, is_default, ceiling, levels: Vec::new(), confirmed: None, versus_default: None }
    }

    /// Returns the confirmed level.
    pub fn level(&self) -> Option<&LoadLevel> {
        self.levels.get(self.confirmed?)
    }

    /// Returns whether every run of the confirmed level held.
    pub(super) fn always_held(&self) -> bool {
        self.level().is_some_and(|level| level.held == level.values.len())
    }

    /// Returns the median throughput of the confirmed level, or its traffic.
    pub fn value(&self) -> Option<f64> {
        self.level().map(|level| median(&level.values))
    }
}

/// Runs of a finalist, which begin at its highest rate and go to a lower one whenever a run does not hold.
struct Descent {
    finalist: Contender,
    levels: Vec<(TrialLoad, Vec<(Observation, SloVerdict)>)>,
    /// Set when the next rate would be too low.
    gave_up: bool,
}

impl Descent {
    fn new(plan: &Plan, objective: Objective, finalist: Contender) -> Self {
        let load = match &finalist.ceiling {
            None => Some(objective.load(plan.full).0),
            Some(ceiling) => ceiling.rate.map(|rate| TrialLoad::Open { rate }),
        };
        Self { finalist, levels: load.into_iter().map(|load| (load, Vec::new())).collect(), gave_up: false }
    }

    /// Returns the load of the next run; `None` after the last.
    fn next(&self, repetitions: usize) -> Option<TrialLoad> {
        let (load, seen) = self.levels.last()?;
        (!self.gave_up && seen.len() < repetitions).then_some(*load)
    }

    /// Returns the number of runs at the latest load.
    fn repetition(&self) -> usize {
        self.levels.last().map_or(0, |(_, seen)| seen.len())
    }

    fn take(&mut self, seen: Observation, verdict: SloVerdict, lowest_rate: f64) {
        let highest = self.finalist.ceiling.as_ref().and_then(|ceiling| ceiling.rate);
        let Some((load, runs)) = self.levels.last_mut() else { return };
        let held = verdict == SloVerdict::Held;
        runs.push((seen, verdict));
        if let (TrialLoad::Open { rate }, Some(highest), false) = (*load, highest, held) {
            let lower = rounded(rate * LOWER);
            self.gave_up = lower < lowest_rate.max(highest * LOWEST);
            if !self.gave_up {
                self.levels.push((TrialLoad::Open { rate: lower }, Vec::new()));
            }
        }
    }

    fn contender(self, Plan { slo, .. }: &Plan, objective: Objective) -> Contender {
        let is_refuted = self.levels.iter().flat_map(|(_, runs)| runs).any(|(seen, _)| slo.is_refuted_by(seen));
        let levels: Vec<LoadLevel> = self.levels.iter().map(|(load, seen)| level(objective, *load, seen)).collect();
        // The highest rate needs all runs to hold it; otherwise most are enough, unless a limit allows no single case.
        let holds = |level: &LoadLevel| {
            if objective.is_rate() {
                level.held == level.values.len()
            } else {
                level.held * 2 > level.values.len() && !is_refuted
            }
        };
        let confirmed = levels.len().checked_sub(1).filter(|&last| holds(&levels[last]));
        Contender { levels, confirmed, ..self.finalist }
    }
}

/// Runs all finalists in turn, each at ever lower rates until all of its runs at one hold, and compares them with the
/// default.
pub(super) fn confirm(search: &mut Search<'_>, finalists: Vec<Contender>) -> Result<Vec<Contender>, Stopped> {
    let (plan, objective) = (search.plan, search.objective);
    let mut descents: Vec<Descent> =
        finalists.into_iter().map(|finalist| Descent::new(plan, objective, finalist)).collect();
    let mut turns: Vec<usize> = (0..descents.len()).collect();
    let mut order = Prng::new(plan.seed).fork(u64::MAX);
    let mut is_back = false;
    while descents.iter().any(|descent| descent.next(plan.repetitions).is_some()) {
        // Every other pass reverses the order, so that a drift of the machine affects all finalists alike.
        if is_back {
            turns.reverse();
        } else {
            order.shuffle(&mut turns);
        }
        is_back = !is_back;
        let next = |&index: &usize| Some((index, descents[index].next(plan.repetitions)?));
        let pass: Vec<(usize, TrialLoad)> = turns.iter().filter_map(next).collect();
        let runs = search.each(&pass, &|search, &(index, load)| {
            run(search, &descents[index].finalist.settings, load, descents[index].repetition())
        })?;
        for (&(index, _), (seen, verdict)) in pass.iter().zip(runs) {
            descents[index].take(seen, verdict, plan.lowest_rate());
        }
    }
    let mut contenders: Vec<Contender> =
        descents.into_iter().map(|descent| descent.contender(plan, objective)).collect();
    against_the_default(search, &mut contenders)?;
    Ok(contenders)
}

fn run(
    search: &mut Search<'_>,
    settings: &Settings,
    load: TrialLoad,
    repetition: usize,
) -> Result<(Observation, SloVerdict), Stopped> {
    let seconds = if search.plan.runs == RunKind::Trials { 0.0 } else { search.plan.full };
    search.run(SearchPhase::Confirming, settings, load, seconds, repetition)
}

/// Reads a metric. One that a run lacked is infinite, and null in JSON.
pub(super) fn number_or_infinity<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or(f64::INFINITY))
}

fn numbers_or_infinity<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<f64>, D::Error> {
    Ok(Vec::<Option<f64>>::deserialize(from)?.into_iter().map(|value| value.unwrap_or(f64::INFINITY)).collect())
}

/// Next lower rate, as a share of the last.
const LOWER: f64 = 0.95;
/// Lowest rate to try, as a share of the finalist's highest.
const LOWEST: f64 = 0.5;

fn level(objective: Objective, load: TrialLoad, seen: &[(Observation, SloVerdict)]) -> LoadLevel {
    let (values, delays): (Vec<f64>, Vec<f64>) = seen.iter().map(|(seen, _)| objective.value_and_delay(seen)).unzip();
    let count = |is: fn(&SloVerdict) -> bool| seen.iter().filter(|(_, verdict)| is(verdict)).count();
    LoadLevel {
        rate: if let TrialLoad::Open { rate } = load { Some(rate) } else { None },
        values,
        held: count(|verdict| *verdict == SloVerdict::Held),
        generator_limited: count(|verdict| matches!(verdict, SloVerdict::GeneratorLimited(_))),
        late_generator: seen.iter().filter(|(seen, _)| seen.generator.is_some()).count(),
        delay: median(&delays),
    }
}

/// Compares the confirmed levels of all challengers with the default's, and corrects for their number.
///
/// The highest rate that a contender holds is partly a matter of chance. A contender with a higher rate is therefore better
/// only if the default does not hold that rate.
fn against_the_default(search: &mut Search<'_>, contenders: &mut [Contender]) -> Result<(), Stopped> {
    let plan = search.plan;
    let Some(default) = contenders.iter().position(|each| each.is_default) else { return Ok(()) };
    let Some(base) = contenders[default].level().cloned() else { return Ok(()) };
    // Only the direction of the metric matters.
    let metric = Metric::named(if search.objective.is_rate() { "throughput" } else { "traffic" });
    let metric = metric.expect("compare knows the metric of each goal");
    let mut challengers: Vec<(usize, LoadLevel)> = (0..contenders.len())
        .filter(|&index| index != default)
        .filter_map(|index| Some((index, contenders[index].level()?.clone())))
        .collect();
    let rate = |level: &LoadLevel| level.rate.unwrap_or_default();
    challengers.shared_sort_by(|(_, a), (_, b)| rate(a).total_cmp(&rate(b)));
    let samples: Vec<_> =
        challengers.iter().map(|(_, level)| (metric, base.values.as_slice(), level.values.as_slice())).collect();
    let judged = judge(Design::Samples, &samples, plan.least_gain(search.objective));
    // If a rate is too high for the default, so is every higher one. In virtual time, it had the same seeds, and so the same luck.
    let mut is_beyond = search.is_virtual();
    for ((index, level), judged) in challengers.iter().zip(judged) {
        let mut versus = Versus::of(difference(plan, search.objective, [&base, level]), judged.p, search.objective);
        // Further runs are spent only on a challenger that the rank test finds faster.
        let is_faster = search.objective.is_rate() && judged.verdict == compare::ComparisonVerdict::Better;
        if let (true, false, Some(rate)) = (is_faster, is_beyond, level.rate) {
            let tried = try_default(search, &contenders[default].settings, rate)?;
            is_beyond = tried.held <= plan.repetitions / LUCKY;
            contenders[default].levels.push(tried);
        }
        if versus.better && search.objective.is_rate() && !is_beyond {
            versus.better = false;
            versus.verdict =
                if is_faster { "inconclusive: the current setting often sustains that rate too" } else { NOISY }.into();
        }
        contenders[*index].versus_default = Some(versus);
    }
    Ok(())
}

/// Number of runs of which one may hold by chance.
const LUCKY: usize = 5;

/// Runs the default at a challenger's rate, until it is clear whether the default holds it.
fn try_default(search: &mut Search<'_>, settings: &Settings, rate: f64) -> Result<LoadLevel, Stopped> {
    let (load, repetitions) = (TrialLoad::Open { rate }, search.plan.repetitions);
    let lucky = repetitions / LUCKY;
    let mut runs = Vec::new();
    let mut held = 0;
    while held <= lucky && held + repetitions - runs.len() > lucky {
        let (seen, verdict) = run(search, settings, load, runs.len())?;
        held += usize::from(verdict == SloVerdict::Held);
        runs.push((seen, verdict));
    }
    Ok(level(search.objective, load, &runs))
}

/// Compares the runs of the second level with those of the first, by the rule of a run's answer.
pub(super) fn difference(plan: &Plan, objective: Objective, levels: [&LoadLevel; 2]) -> Difference {
    // Only the way in which values are combined matters, and every goal takes their median.
    let metric = Metric::known("p50");
    let estimates = levels.map(|level| Estimate::of(metric, level.values.clone()).expect("a level has a run"));
    let min_difference = plan.least_gain(objective);
    let circumstances = Circumstances { chance: Chance::Independent, comparisons: FINALISTS, min_difference };
    Difference::between(metric, estimates.each_ref(), circumstances)
}

impl Versus {
    fn of(difference: Difference, p: f64, objective: Objective) -> Self {
        let finite = |value: f64| Some(value).filter(|value| value.is_finite());
        let better = difference.evidence == Evidence::Differs && (difference.ratio > 1.0) == objective.is_rate();
        let verdict = match difference.evidence {
            Evidence::Differs if better => "better",
            Evidence::Differs => "worse",
            Evidence::Same(_) => "the same",
            Evidence::Noisy | Evidence::Bounded => NOISY,
        };
        let interval = difference.interval.map_or([None; 2], |ends| ends.map(finite));
        Self { ratio: finite(difference.ratio), interval, p, better, verdict: verdict.into() }
    }
}

const NOISY: &str = "too noisy to tell";
