//! The search: from all candidates to an outcome.

use std::sync::atomic::AtomicBool;

use quorumbench_analysis::amount;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_protocols::Prng;

use super::confirm::{self, Contender};
use super::halving::{self, Guess};
use super::objective::{Goal, Objective};
use super::outcome::TuneOutcome;
use super::rates::How;
use super::slo::SloVerdict;
use super::{Bench, Observation, RunKind, SearchPhase, Settings, Slo, TrialLoad, TuneTrial};
use crate::run::ahead::Ahead;

/// Input of a search.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The kind of the runs.
    pub runs: RunKind,
    /// Conditions that have to hold.
    pub slo: Slo,
    /// Precision of the highest rate, as a share of it, and the difference that a comparison ignores.
    pub tolerance: f64,
    /// Settings of the config without tuning.
    pub default: Settings,
    /// Settings to try. If the default is not among them, the best one is recommended.
    pub candidates: Vec<Settings>,
    /// Full length of a run: seconds, or for gossip epidemics.
    pub full: f64,
    /// Confirming runs of each finalist.
    pub repetitions: usize,
    /// Seed of all randomness.
    pub seed: u64,
}

impl Plan {
    pub(super) fn has_default(&self) -> bool {
        self.candidates.contains(&self.default)
    }

    /// Takes the default from a stored outcome, since a key's default may have changed after the search.
    pub(super) fn take_default_of(&mut self, outcome: &TuneOutcome) {
        if let Some(default) = outcome.contenders.iter().find(|each| each.is_default) {
            self.default = default.settings.clone();
        }
    }

    /// Returns a number that orders settings which tie on the goal, the best first. A round of gossip wakes every node up, which no
    /// goal counts. Under an SLO on speed, the longest interval therefore wins, as in a run's answer, and otherwise the current one.
    pub(super) fn tie_rank(&self, settings: &Settings) -> f64 {
        let [own, current] =
            [settings, &self.default].map(|it| it.get("gossip.interval").and_then(amount).unwrap_or(1.0));
        if self.slo.metrics().any(Metric::is_speed) { -own } else { (own / current).ln().abs() }
    }

    /// Returns the gain that is too small to matter. The values of a key are exact.
    pub(super) const fn least_gain(&self, objective: Objective) -> f64 {
        if matches!(objective.goal, Goal::Key(_)) { 0.0 } else { self.tolerance }
    }
}

/// Candidates that are left after halving.
pub(super) const FINALISTS: usize = 3;

/// Runs the search that `plan` describes, and measures with `bench`.
///
/// # Errors
/// Returns the error of the bench if a run failed or was interrupted.
pub fn search<B: Bench>(plan: &Plan, bench: &mut B) -> Result<TuneOutcome, B::Error> {
    search_for(Objective::of(plan.runs), plan, Strategy::default(), bench)
}

pub(super) fn search_for<B: Bench>(
    objective: Objective,
    plan: &Plan,
    strategy: Strategy<'_>,
    bench: &mut B,
) -> Result<TuneOutcome, B::Error> {
    let mut failure = None;
    let measure = &mut |trial: &TuneTrial| bench.measure(trial).map_err(|error| failure = Some(error)).ok();
    let mut search = Search { plan, objective, strategy, measure, runs: 0, whole: Vec::new() };
    search.outcome().map_err(|Stopped| failure.expect("only an error of the bench stops a search"))
}

/// The abilities of a search that a [`Plan`] does not describe.
#[derive(Clone, Copy, Default)]
pub(super) struct Strategy<'a> {
    /// Set if all runs are in virtual time. They are cheap, and all candidates can get the same arrivals.
    pub(super) is_virtual: bool,
    pub(super) neighbours: Option<&'a Neighbours<'a>>,
    /// Threads for runs in virtual time, whose seeds do not depend on the order of the runs.
    pub(super) workers: Option<Workers<'a>>,
}

/// Returns further candidates beside the best settings, given those that were tried.
pub(super) type Neighbours<'a> = dyn Fn(Option<&Settings>, &[Settings]) -> Vec<Settings> + 'a;

/// Threads that run candidates before the bench is asked for their results.
#[derive(Clone, Copy)]
pub(super) struct Workers<'a> {
    pub(super) threads: usize,
    pub(super) interrupted: &'a AtomicBool,
    /// Measures a trial, and keeps its result for the bench. It ends soon after its flag is set.
    pub(super) measure: &'a (dyn Fn(&TuneTrial, &AtomicBool) -> Option<Observation> + Sync),
}

/// The bench has failed, or was interrupted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stopped;

/// Run at full length: its trial, result and verdict.
#[derive(Clone, Debug)]
pub(super) struct Whole {
    pub(super) trial: TuneTrial,
    pub(super) seen: Observation,
    pub(super) verdict: SloVerdict,
}

/// A search in progress.
pub(super) struct Search<'a> {
    pub(super) plan: &'a Plan,
    pub(super) objective: Objective,
    strategy: Strategy<'a>,
    measure: &'a mut dyn FnMut(&TuneTrial) -> Option<Observation>,
    /// The number of runs so far.
    runs: u64,
    /// Runs at full length.
    whole: Vec<Whole>,
}

/// Measures one of several items, in any number of runs.
pub(super) type Task<'a, I, T> = dyn Fn(&mut Search<'_>, &I) -> Result<T, Stopped> + Sync + 'a;

/// A candidate that has come through the halving.
pub(super) struct Finalist {
    pub(super) contender: Contender,
    /// The highest rate, or the value under a fixed load; `None` if the candidate misses the SLO.
    pub(super) value: Option<f64>,
}

impl Search<'_> {
    /// Measures one run. `repetition` counts the runs of these settings under this load.
    pub(super) fn run(
        &mut self,
        phase: SearchPhase,
        settings: &Settings,
        load: TrialLoad,
        seconds: f64,
        repetition: usize,
    ) -> Result<(Observation, SloVerdict), Stopped> {
        // A config can only hold the lower half of all seeds.
        let seed = self.next_prng(phase, repetition).next_u64() >> 1;
        let trial = TuneTrial { phase, settings: settings.clone(), load, seconds, seed };
        let seen = (self.measure)(&trial).ok_or(Stopped)?;
        let verdict = self.plan.slo.verdict(&seen);
        if matches!(phase, SearchPhase::Searching | SearchPhase::Confirming) {
            self.whole.push(Whole { trial, seen: seen.clone(), verdict: verdict.clone() });
        }
        Ok((seen, verdict))
    }

    /// Runs a task for each item, and returns the results in order.
    ///
    /// Workers run the same tasks ahead. This thread then repeats each one, and the bench answers from their results. The journal
    /// is therefore the same with any number of threads.
    pub(super) fn each<I: Sync, T>(&mut self, items: &[I], task: &Task<'_, I, T>) -> Result<Vec<T>, Stopped> {
        let Some(workers) = self.strategy.workers else {
            return items.iter().map(|item| task(self, item)).collect();
        };
        let (plan, objective) = (self.plan, self.objective);
        let compute = |index: usize, stop: &AtomicBool, _: &mut dyn FnMut(())| {
            let measure = &mut |trial: &TuneTrial| (workers.measure)(trial, stop);
            let strategy = Strategy { is_virtual: true, ..Strategy::default() };
            let mut search = Search { plan, objective, strategy, measure, runs: 0, whole: Vec::new() };
            // The bench meets the same error, and reports it.
            let _ = task(&mut search, &items[index]);
        };
        Ahead::scope(items.len(), workers.threads.min(items.len()), &compute, |ahead| {
            let mut results = Vec::new();
            for (index, item) in items.iter().enumerate() {
                ahead.take(index, workers.interrupted, &mut drop);
                results.push(task(self, item)?);
            }
            Ok(results)
        })
    }

    pub(super) const fn is_virtual(&self) -> bool {
        self.strategy.is_virtual
    }

    /// Returns the source of a run's seed. In virtual time, all candidates share the seeds of a phase, so that they differ by their
    /// settings and not by chance. Elsewhere, each run has its own.
    fn next_prng(&mut self, phase: SearchPhase, repetition: usize) -> Prng {
        if self.is_virtual() {
            return Prng::new(self.plan.seed).fork(phase as u64).fork(repetition as u64);
        }
        let prng = Prng::new(self.plan.seed).fork(self.runs);
        self.runs += 1;
        prng
    }

    fn outcome(&mut self) -> Result<TuneOutcome, Stopped> {
        let mut finalists = self.finalists(&self.plan.candidates)?;
        if let Some(neighbours) = self.strategy.neighbours {
            self.explore(neighbours, &mut finalists)?;
        }
        let contenders = confirm::confirm(self, finalists.into_iter().map(|each| each.contender).collect())?;
        Ok(TuneOutcome::new(self.plan, self.objective, contenders, &self.whole))
    }

    /// Tries the neighbours of the best finalist, for as long as one of them is better, or misses the SLO.
    fn explore(&mut self, neighbours: &Neighbours<'_>, finalists: &mut Vec<Finalist>) -> Result<(), Stopped> {
        let objective = self.objective;
        let worth = |each: &Finalist| each.value.map_or(f64::NEG_INFINITY, |value| objective.worth(value));
        let best_of = |all: &[Finalist]| all.iter().map(worth).fold(f64::NEG_INFINITY, f64::max);
        let mut tried = self.plan.candidates.clone();
        for _ in 0..MAX_EXPLORATIONS {
            let before = best_of(finalists);
            let best = finalists.iter().find(|each| each.value.is_some() && worth(each) >= before);
            let candidates = neighbours(best.map(|best| &best.contender.settings), &tried);
            let found = self.finalists(&candidates)?;
            let after = best_of(&found);
            // The margin keeps noise from replacing a round value by the one beside it.
            let is_better = after.is_finite() && after - before > after.abs() * self.plan.tolerance / 2.0;
            // Between the best value and one that misses the SLO, there may be a better one.
            let has_bracket = best.is_some() && found.len() < candidates.len().min(FINALISTS);
            tried.extend(candidates);
            if !is_better && has_bracket {
                continue;
            }
            if !is_better {
                break;
            }
            finalists.extend(found);
            finalists.shared_sort_by(|a, b| worth(b).total_cmp(&worth(a)));
            let others = finalists.split_off(FINALISTS.min(finalists.len()));
            finalists.extend(others.into_iter().filter(|each| each.contender.is_default));
        }
        Ok(())
    }

    /// Returns the best of these candidates, and the default if it is among them.
    fn finalists(&mut self, candidates: &[Settings]) -> Result<Vec<Finalist>, Stopped> {
        if !self.objective.is_rate() {
            return halving::by_value(self, candidates);
        }
        let plan = self.plan;
        let survivors = halving::by_rate(self, candidates)?;
        self.each(&survivors, &|search, Guess { settings, rate, error }| {
            let how = How {
                phase: SearchPhase::Searching,
                seconds: plan.full,
                tolerance: plan.tolerance,
                votes: 3,
                stride: 1.0 + error,
            };
            let mut ceiling = search.ceiling(settings, *rate, how)?;
            // Finalists whose rates are each off by the tolerance could hide a gain of twice that.
            if let Some((low, high)) = ceiling.rate.zip(ceiling.beyond)
                && search.is_virtual()
                && !ceiling.is_generators()
            {
                let tolerance = plan.tolerance / 4.0;
                ceiling =
                    search.ceiling(settings, low.midpoint(high), How { tolerance, stride: 1.0 + tolerance, ..how })?;
            }
            Ok(Finalist { value: ceiling.rate, contender: Contender::new(plan, settings.clone(), Some(ceiling)) })
        })
    }
}

/// Most times that a search goes on to new candidates. Each can move a key by a factor of eight.
const MAX_EXPLORATIONS: usize = 12;
