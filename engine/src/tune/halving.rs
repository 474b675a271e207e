//! Successive halving: short runs of many candidates, then longer ones of the better half, until few are left.

use quorumbench_harness::sorting::SharedSort;

use super::objective::{Aim, Objective};
use super::rates::How;
use super::search::{FINALISTS, Search};
use super::slo::SloVerdict;
use super::{Bench, Goal, Plan, SearchPhase, Settings};

/// Returns the length of the first runs, in seconds or epidemics.
pub(super) fn first(plan: &Plan, objective: Objective) -> f64 {
    let shortest = match plan.goal {
        Goal::MaxThroughput if plan.slo.needs_whole_runs => plan.full,
        Goal::MaxThroughput => objective.rate.map_or(0.0, |rate| MIN_COMMANDS / rate).max(0.1),
        Goal::MinTraffic => 10.0,
    };
    (plan.full / 2_f64.powi(rungs(plan.candidates.len()))).max(shortest).min(plan.full)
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

/// Returns the settings with the highest rates, and the default. Each comes with its approximate highest rate, and the share
/// by which that may be off.
pub(super) fn by_rate<B: Bench>(
    search: &mut Search<'_, B>,
    guesses: Vec<(Settings, f64)>,
) -> Result<Vec<(Settings, f64, f64)>, B::Error> {
    let plan = search.plan;
    // The first estimate comes from a closed loop and may be far off, so the ramp begins with a factor of two.
    let mut left: Vec<_> = guesses.into_iter().map(|(settings, guess)| (settings, guess, 1.0)).collect();
    let mut default = left.iter().find(|(settings, ..)| *settings == plan.default).cloned();
    let (mut seconds, mut tolerance) = (first(plan, search.objective), COARSE.max(plan.tolerance));
    while left.len() > FINALISTS {
        let mut ranked = Vec::new();
        for (settings, guess, off) in left {
            let how = How { phase: SearchPhase::Halving, seconds, tolerance, votes: 1, stride: 1.0 + off };
            let rate = search.ceiling(&settings, guess, how)?.rate;
            // A candidate that holds no rate in a short run may hold one in a longer run.
            let known = (settings, rate.unwrap_or(guess), if rate.is_some() { tolerance } else { 1.0 });
            if known.0 == plan.default {
                default = Some(known.clone());
            }
            ranked.push((rate.unwrap_or(0.0), known));
        }
        ranked.shared_sort_by(|(a, _), (b, _)| b.total_cmp(a));
        ranked.truncate(half(ranked.len()));
        left = ranked.into_iter().map(|(_, known)| known).collect();
        seconds = (2.0 * seconds).min(plan.full);
        tolerance = (tolerance / 2.0).max(plan.tolerance);
    }
    left.extend(default.filter(|(default, ..)| left.iter().all(|(settings, ..)| settings != default)));
    Ok(left)
}

/// Precision of the highest rates in the first runs, as a share.
const COARSE: f64 = 0.25;

/// Returns the settings that hold the SLO with the lowest values, and the default.
pub(super) fn by_value<B: Bench>(search: &mut Search<'_, B>) -> Result<Vec<Settings>, B::Error> {
    let (plan, objective) = (search.plan, search.objective);
    let mut length = first(plan, objective);
    let mut left = plan.candidates.clone();
    // Dropped candidates, the last ones first. They replace candidates that miss the SLO at full length.
    let mut fallen = Vec::new();
    // The order of a key's values is known without any run.
    if let Aim::Key(key) = objective.aim {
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
    let mut finalists = Vec::new();
    for settings in left.into_iter().chain(fallen) {
        let (load, seconds) = objective.load(plan.full);
        let (_, verdict) = search.run(SearchPhase::Searching, &settings, load, seconds)?;
        if verdict == SloVerdict::Held {
            finalists.push(settings);
        }
        if finalists.len() == FINALISTS {
            break;
        }
    }
    if plan.has_default() && !finalists.contains(&plan.default) {
        finalists.push(plan.default.clone());
    }
    Ok(finalists)
}

/// Ranks the candidates by a short run: those that hold the SLO by their values, then the others by how far they miss it.
fn rank<B: Bench>(search: &mut Search<'_, B>, candidates: &[Settings], length: f64) -> Result<Vec<Settings>, B::Error> {
    let slo = search.plan.slo.clone();
    let mut ranked = Vec::new();
    for settings in candidates {
        let (load, seconds) = search.objective.load(length);
        let (seen, verdict) = search.run(SearchPhase::Halving, settings, load, seconds)?;
        let excess = if verdict == SloVerdict::Held { 0.0 } else { slo.excess(&seen).max(f64::MIN_POSITIVE) };
        ranked.push(((excess, search.objective.value_and_delay(&seen).0), settings.clone()));
    }
    ranked.shared_sort_by(|((excess, value), _), ((more, others), _)| {
        excess.total_cmp(more).then(value.total_cmp(others))
    });
    Ok(ranked.into_iter().map(|(_, settings)| settings).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_as_long_in_the_end_as_they_should_be() {
        let plan = |candidates: usize| Plan {
            goal: Goal::MaxThroughput,
            slo: super::super::Slo::parse("p99<5ms", Goal::MaxThroughput).expect("an SLO"),
            tolerance: 0.05,
            default: Settings::default(),
            candidates: vec![Settings::default(); candidates],
            full: 8.0,
            repetitions: 5,
            seed: 1,
        };
        let first = |plan: &Plan| first(plan, Objective::of(plan.goal));
        // 64, 32, 16, 8, 4, 3.
        assert_eq!([1, 3, 4, 8, 64].map(rungs), [0, 0, 1, 2, 5]);
        let ms = |count| (first(&plan(count)) * 1e3).round() as u64;
        assert_eq!([1, 3, 4, 8, 64].map(ms), [8000, 8000, 4000, 2000, 250]);
        assert!((first(&Plan { full: 0.5, ..plan(64) }) - 0.1).abs() < 1e-12, "but not too short to say anything");
    }
}
