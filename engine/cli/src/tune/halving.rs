//! Successive halving: short runs of many candidates, then longer ones of the better half, until few are left.

use quorumbench_config::sorting::SharedSort;

use super::confirm::Contender;
use super::objective::{Goal, Objective};
use super::rates::How;
use super::search::{FINALISTS, Finalist, Search, Stopped};
use super::slo::SloVerdict;
use super::{Plan, RunKind, SearchPhase, Settings, TrialLoad};

/// Returns the length of the first runs, in seconds or epidemics.
fn first(plan: &Plan, objective: Objective, candidates: usize) -> f64 {
    let shortest = match plan.runs {
        RunKind::Commands if plan.slo.needs_whole_runs => plan.full,
        RunKind::Commands => objective.rate.map_or(0.0, |rate| MIN_COMMANDS / rate).max(0.1),
        RunKind::Trials => 10.0,
    };
    (plan.full / 2_f64.powi(rungs(candidates))).max(shortest).min(plan.full)
}

/// Fewest commands of a run that ranks candidates by a percentile.
const MIN_COMMANDS: f64 = 1000.0;

/// Returns how often this number of candidates is halved.
fn rungs(candidates: usize) -> i32 {
    if candidates > FINALISTS { 1 + rungs(half(candidates)) } else { 0 }
}

fn half(candidates: usize) -> usize {
    candidates.div_ceil(2).max(FINALISTS)
}

/// The approximate highest rate of some settings.
#[derive(Clone)]
pub(super) struct Guess {
    pub(super) settings: Settings,
    pub(super) rate: f64,
    /// The share by which the rate may be off.
    pub(super) error: f64,
}

/// Returns the candidates with the highest rates, and the default.
pub(super) fn by_rate(search: &mut Search<'_>, candidates: &[Settings]) -> Result<Vec<Guess>, Stopped> {
    let plan = search.plan;
    let (mut seconds, mut tolerance) = (first(plan, search.objective, candidates.len()), COARSE.max(plan.tolerance));
    let mut left = search.each(candidates, &|search, settings| {
        let (seen, _) = search.run(SearchPhase::Guessing, settings, TrialLoad::Closed, seconds, 0)?;
        // A closed loop may be far off, so the ramp begins with a factor of two.
        Ok(Guess { settings: settings.clone(), rate: (OF_THE_PEAK * seen.throughput).max(1.0), error: 1.0 })
    })?;
    let mut default = left.iter().find(|guess| guess.settings == plan.default).cloned();
    while left.len() > FINALISTS {
        let mut ranked = search.each(&left, &|search, guess| {
            let how = How { phase: SearchPhase::Halving, seconds, tolerance, votes: 1, stride: 1.0 + guess.error };
            Ok(match search.ceiling(&guess.settings, guess.rate, how)?.rate {
                Some(rate) => (rate, Guess { rate, error: tolerance, ..guess.clone() }),
                // A candidate that holds no rate in a short run may hold one in a longer run.
                None => (0.0, Guess { error: 1.0, ..guess.clone() }),
            })
        })?;
        default = ranked.iter().map(|(_, guess)| guess).find(|it| it.settings == plan.default).cloned().or(default);
        ranked.shared_sort_by(|(a, _), (b, _)| b.total_cmp(a));
        // A short run cannot rank candidates that are closer than its precision.
        let is_coarse = search.is_virtual() && (seconds < plan.full || tolerance > plan.tolerance);
        let close = ranked.iter().filter(|(rate, _)| is_coarse && rate * (1.0 + 2.0 * tolerance) > ranked[0].0).count();
        ranked.truncate(half(ranked.len()).max(close.min(MAX_CLOSE)));
        left = ranked.into_iter().map(|(_, guess)| guess).collect();
        seconds = (2.0 * seconds).min(plan.full);
        tolerance = (tolerance / 2.0).max(plan.tolerance);
    }
    left.extend(default.filter(|default| left.iter().all(|guess| guess.settings != default.settings)));
    Ok(left)
}

/// Share of a closed loop's peak at which an open loop begins.
const OF_THE_PEAK: f64 = 0.9;
/// Most candidates that stay because short runs cannot rank them.
const MAX_CLOSE: usize = 12;
/// Precision of the highest rates in the first runs, as a share.
const COARSE: f64 = 0.25;

/// Returns the candidates that hold the SLO with the lowest values, and the default.
pub(super) fn by_value(search: &mut Search<'_>, candidates: &[Settings]) -> Result<Vec<Finalist>, Stopped> {
    let (plan, objective) = (search.plan, search.objective);
    let mut length = first(plan, objective, candidates.len());
    let mut left = candidates.to_vec();
    // Dropped candidates, the last ones first. They replace candidates that miss the SLO at full length.
    let mut fallen = Vec::new();
    // The order of a key's values is known without any run.
    if let Goal::Key(key) = objective.goal {
        left.shared_sort_by_key(|settings| settings.number(key).map(f64::to_bits));
        fallen = std::mem::take(&mut left);
    }
    while left.len() > FINALISTS {
        let mut ranked = rank(search, &left, length)?;
        let out = ranked.split_off(half(ranked.len()));
        fallen.splice(0..0, out);
        left = ranked;
        length = (2.0 * length).min(plan.full);
    }
    left.extend(fallen);
    let finalist =
        |settings: &Settings, value| Finalist { contender: Contender::new(plan, settings.clone(), None), value };
    let (load, seconds) = objective.load(plan.full);
    let mut finalists = Vec::new();
    while finalists.len() < FINALISTS && !left.is_empty() {
        let next: Vec<Settings> = left.drain(..left.len().min(FINALISTS - finalists.len())).collect();
        let runs =
            search.each(&next, &|search, settings| search.run(SearchPhase::Searching, settings, load, seconds, 0))?;
        for (settings, (seen, verdict)) in next.iter().zip(runs) {
            if verdict == SloVerdict::Held {
                finalists.push(finalist(settings, Some(objective.value_and_delay(&seen).0)));
            }
        }
    }
    if candidates.contains(&plan.default) && !finalists.iter().any(|each| each.contender.is_default) {
        finalists.push(finalist(&plan.default, None));
    }
    Ok(finalists)
}

/// Ranks the candidates by a short run: those that hold the SLO by their values, then the others by how far they miss it.
fn rank(search: &mut Search<'_>, candidates: &[Settings], length: f64) -> Result<Vec<Settings>, Stopped> {
    let (plan, slo) = (search.plan, &search.plan.slo);
    let mut ranked = search.each(candidates, &|search, settings| {
        let (load, seconds) = search.objective.load(length);
        let (seen, verdict) = search.run(SearchPhase::Halving, settings, load, seconds, 0)?;
        let excess = if verdict == SloVerdict::Held { 0.0 } else { slo.excess(&seen).max(f64::MIN_POSITIVE) };
        Ok(((excess, search.objective.value_and_delay(&seen).0), settings.clone()))
    })?;
    ranked.shared_sort_by(|((excess, value), one), ((more, others), other)| {
        excess.total_cmp(more).then(value.total_cmp(others)).then(plan.tie_rank(one).total_cmp(&plan.tie_rank(other)))
    });
    Ok(ranked.into_iter().map(|(_, settings)| settings).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_as_long_in_the_end_as_they_should_be() {
        let plan = |candidates: usize| Plan {
            runs: RunKind::Commands,
            slo: super::super::Slo::parse("p99<5ms", RunKind::Commands).expect("an SLO"),
            tolerance: 0.05,
            default: Settings::default(),
            candidates: vec![Settings::default(); candidates],
            full: 8.0,
            repetitions: 5,
            seed: 1,
        };
        let first = |plan: &Plan| first(plan, Objective::of(plan.runs), plan.candidates.len());
        // 64, 32, 16, 8, 4, 3.
        assert_eq!([1, 3, 4, 8, 64].map(rungs), [0, 0, 1, 2, 5]);
        let ms = |count| (first(&plan(count)) * 1e3).round() as u64;
        assert_eq!([1, 3, 4, 8, 64].map(ms), [8000, 8000, 4000, 2000, 250]);
        assert!((first(&Plan { full: 0.5, ..plan(64) }) - 0.1).abs() < 1e-12, "but not too short to say anything");
    }
}
