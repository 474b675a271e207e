//! The ladder of rates, the search for a curve's highest sustained step on it, and the choice of the rates to measure.
//!
//! The rates are the R20 numbers of ISO 3, about 12 % apart. Unlike shares of a measured peak, they are the same for all curves
//! and runs, whose points therefore match. Step 0 is one command a second.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::search::{RateScale, bracket};

/// The steps of a decade, in hundredths.
const R20: [u32; DECADE as usize] =
    [100, 112, 125, 140, 160, 180, 200, 224, 250, 280, 315, 355, 400, 450, 500, 560, 630, 710, 800, 900];
const DECADE: i32 = 20;
/// Steps that double the rate.
pub(super) const DOUBLE: i32 = 6;
/// Steps from a highest sustained step to a rate 1.4 times as high, which overloads a cluster although windows vary by a fifth.
pub(super) const SATURATING: i32 = 3;
/// Distance of the steps that all curves share.
const GRID: i32 = 4;
/// From one command in ten seconds to the most that `load.rate` takes.
pub(super) const STEPS: RangeInclusive<i32> = -DECADE..=9 * DECADE;

/// Returns the commands a second of a step, exactly as a config would write them.
pub(super) fn rate(step: i32) -> f64 {
    let text = format!("{}e{}", R20[step.rem_euclid(DECADE) as usize], step.div_euclid(DECADE) - 2);
    text.parse().expect("digits and a power are a number")
}

/// Returns the step that is nearest to a rate.
pub(super) fn step(rate: f64) -> i32 {
    within_steps((f64::from(DECADE) * libm::log10(rate)).round() as i32)
}

fn within_steps(step: i32) -> i32 {
    step.clamp(*STEPS.start(), *STEPS.end())
}

/// A search for the highest step that holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Search {
    pub(super) guess: i32,
    /// The first move up or down. Further ones grow to [`DOUBLE`], until the verdict changes.
    pub(super) stride: i32,
    /// Failures that the step above the highest sustained step must have. A stall looks like one.
    pub(super) failures: usize,
}

impl Search {
    /// Returns the highest sustained step; `None` if no step `holds`.
    pub(super) fn max_step<E>(mut self, mut holds: impl FnMut(i32) -> Result<bool, E>) -> Result<Option<i32>, E> {
        let (guess, tries) = (rate(self.guess), self.failures);
        Ok(bracket(&mut self, guess, tries, &mut |rate| holds(step(rate)))?.low.map(step))
    }
}

impl RateScale for Search {
    fn above(&self, low: f64) -> Option<f64> {
        (step(low) < *STEPS.end()).then(|| rate(within_steps(step(low) + self.stride)))
    }

    fn below(&self, high: f64) -> Option<f64> {
        (step(high) > *STEPS.start()).then(|| rate(within_steps(step(high) - self.stride)))
    }

    fn between(&self, low: f64, high: f64) -> Option<f64> {
        between(low, Some(high)).map(rate)
    }

    fn lengthen_stride(&mut self) {
        self.stride = DOUBLE.min(2 * self.stride);
    }
}

/// Chooses the steps of a curve: every fourth from a tenth of the `lowest_max_step` of all curves, one ten times lower for the idle
/// response time, and those at these distances `around` the highest sustained step. Only the latter may be below `lightest`.
pub(super) fn choose(max_step: i32, lowest_max_step: i32, lightest: i32, around: &[i32]) -> BTreeSet<i32> {
    let on_grid = |step: i32| step + (-step).rem_euclid(GRID);
    let first = on_grid((lowest_max_step - DECADE).max(lightest));
    let idle = on_grid((first - DECADE).max(lightest));
    let shared = (first..max_step).step_by(GRID as usize).chain((idle < max_step).then_some(idle));
    shared.chain(around.iter().map(|distance| max_step + distance)).filter(|step| STEPS.contains(step)).collect()
}

/// Returns the step to measure next between a rate that passed and the next higher one, if there is any.
pub(super) fn between(low: f64, high: Option<f64>) -> Option<i32> {
    let low = step(low);
    let high = high.map_or(low + GRID, step);
    Some(low.midpoint(high)).filter(|middle| high - low > 1 && STEPS.contains(middle))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// Searches as in real time, with a false failure of the probe `stalled`. Returns the highest sustained step and the number of probes.
    fn search(guess: i32, max_step: i32, stalled: Option<usize>) -> (Option<i32>, usize) {
        let mut probes = 0;
        let Ok(found) = Search { guess, stride: DOUBLE, failures: 2 }.max_step(|step| {
            probes += 1;
            Ok::<_, Infallible>(step <= max_step && Some(probes) != stalled)
        });
        (found, probes)
    }

    fn rates(steps: impl IntoIterator<Item = i32>) -> String {
        steps.into_iter().map(|step| rate(step).to_string()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn rates_are_round_and_lead_back_to_their_steps() {
        assert_eq!(rates([-20, -19, 0, 21, 96, 180]), "0.1 0.112 1 11.2 63000 1000000000");
        assert!(STEPS.into_iter().all(|each| step(rate(each)) == each));
        assert_eq!([0.0, f64::INFINITY].map(step), [*STEPS.start(), *STEPS.end()]);
    }

    #[test]
    fn a_guess_that_is_off_by_eight_times_takes_at_most_ten_probes() {
        for guess in 80 - 3 * DOUBLE..=80 + 3 * DOUBLE {
            let (max_step, probes) = search(guess, 80, None);
            assert!(max_step == Some(80) && probes <= 10, "from {guess}: {max_step:?} in {probes}");
        }
    }

    #[test]
    fn one_stalled_probe_does_not_end_the_search() {
        for (guess, stalled) in (60..100).flat_map(|guess| (1..10).map(move |stalled| (guess, stalled))) {
            assert_eq!(search(guess, 80, Some(stalled)).0, Some(80), "from {guess}, with probe {stalled} stalled");
        }
    }

    #[test]
    fn a_search_stays_on_the_ladder() {
        assert_eq!(
            [-99, -20, -7, 999].map(|max_step| search(50, max_step, None).0),
            [None, Some(-20), Some(-7), Some(180)]
        );
    }

    #[test]
    fn curves_share_their_lighter_rates() {
        let [low, high] = [63_000.0, 125_000.0].map(step);
        let shared = "630 6300 10000 16000 25000 40000";
        assert_eq!(rates(choose(low, low, 0, &[-2, -1, 0, 1])), format!("{shared} 50000 56000 63000 71000"));
        assert_eq!(rates(choose(high, low, 0, &[-2, -1, 0, 1])), format!("{shared} 63000 100000 112000 125000 140000"));
    }

    #[test]
    fn rates_too_light_for_a_window_are_left_out() {
        assert_eq!(rates(choose(step(10.0), step(10.0), step(4.0), &[-2, -1, 0, 1])), "4 6.3 8 9 10 11.2");
    }

    #[test]
    fn a_gap_is_halved_until_its_ends_are_neighbours() {
        let gaps = [Some(1600.0), Some(1250.0), Some(1120.0), None];
        assert_eq!(rates(gaps.into_iter().filter_map(|high| between(1000.0, high))), "1250 1120 1250");
    }
}
