//! The search: from all candidates to an outcome.

use quorumbench_protocols::Prng;

use super::confirm::{self, Contender};
use super::halving;
use super::objective::{Aim, Objective};
use super::outcome::TuneOutcome;
use super::rates::How;
use super::slo::SloVerdict;
use super::{Bench, Goal, Observation, SearchPhase, Settings, Slo, TrialLoad, TuneTrial};

/// Input of a search.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Goal of the search.
    pub goal: Goal,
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

    /// Returns the gain that is too small to matter. The values of a key are exact.
    pub(super) const fn least_gain(&self, objective: Objective) -> f64 {
        if matches!(objective.aim, Aim::Key(_)) { 0.0 } else { self.tolerance }
    }
}

/// Candidates that are left after halving.
pub(super) const FINALISTS: usize = 3;

/// Runs the search that `plan` describes, and measures with `bench`.
///
/// # Errors
/// Returns the error of the bench if a run failed or was interrupted.
pub fn search<B: Bench>(plan: &Plan, bench: &mut B) -> Result<TuneOutcome, B::Error> {
    search_for(Objective::of(plan.goal), plan, bench)
}

pub(super) fn search_for<B: Bench>(objective: Objective, plan: &Plan, bench: &mut B) -> Result<TuneOutcome, B::Error> {
    let mut search = Search { plan, objective, bench, runs: 0, whole: Vec::new() };
    let finalists = if objective.is_rate() {
        search.fastest()?
    } else {
        halving::by_value(&mut search)?.into_iter().map(|settings| Contender::new(plan, settings, None)).collect()
    };
    let contenders = confirm::confirm(&mut search, finalists)?;
    Ok(TuneOutcome::new(plan, objective, contenders, &search.whole))
}

/// Run at full length: its trial, result and verdict.
#[derive(Clone, Debug)]
pub(super) struct Whole {
    pub(super) trial: TuneTrial,
    pub(super) seen: Observation,
    pub(super) verdict: SloVerdict,
}

/// A search in progress.
pub(super) struct Search<'a, B> {
    pub(super) plan: &'a Plan,
    pub(super) objective: Objective,
    bench: &'a mut B,
    runs: u64,
    /// Runs at full length.
    whole: Vec<Whole>,
}

impl<B: Bench> Search<'_, B> {
    /// Measures one run, with a seed that no other run has.
    pub(super) fn run(
        &mut self,
        phase: SearchPhase,
        settings: &Settings,
        load: TrialLoad,
        seconds: f64,
    ) -> Result<(Observation, SloVerdict), B::Error> {
        // A config can only hold the lower half of all seeds.
        let seed = Prng::new(self.plan.seed).fork(self.runs).next_u64() >> 1;
        self.runs += 1;
        let trial = TuneTrial { phase, settings: settings.clone(), load, seconds, seed };
        let seen = self.bench.measure(&trial)?;
        let verdict = self.plan.slo.verdict(&seen);
        if matches!(phase, SearchPhase::Searching | SearchPhase::Confirming) {
            self.whole.push(Whole { trial, seen: seen.clone(), verdict: verdict.clone() });
        }
        Ok((seen, verdict))
    }

    /// Returns the candidates with the highest rates, and the default, each with its highest rate.
    fn fastest(&mut self) -> Result<Vec<Contender>, B::Error> {
        let guesses = self.guesses()?;
        let survivors = halving::by_rate(self, guesses)?;
        let mut finalists = Vec::new();
        for (settings, guess, tolerance) in survivors {
            let how = How {
                phase: SearchPhase::Searching,
                seconds: self.plan.full,
                tolerance: self.plan.tolerance,
                votes: 3,
                stride: 1.0 + tolerance,
            };
            let ceiling = self.ceiling(&settings, guess, how)?;
            finalists.push(Contender::new(self.plan, settings, Some(ceiling)));
        }
        Ok(finalists)
    }

    /// Estimates the highest rate of each candidate as a share of its peak in a closed loop.
    fn guesses(&mut self) -> Result<Vec<(Settings, f64)>, B::Error> {
        let seconds = halving::first(self.plan, self.objective);
        let candidates = &self.plan.candidates;
        let guess = |settings: &Settings| {
            let (seen, _) = self.run(SearchPhase::Guessing, settings, TrialLoad::Closed, seconds)?;
            Ok((settings.clone(), (OF_THE_PEAK * seen.throughput).max(1.0)))
        };
        candidates.iter().map(guess).collect()
    }
}

/// Share of a closed loop's peak at which an open loop begins.
const OF_THE_PEAK: f64 = 0.9;
