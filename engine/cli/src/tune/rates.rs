//! The highest rate at which the SLO holds, by the search that `run` uses, with finer rates and a majority of runs at each.

use serde::{Deserialize, Serialize};

use super::search::{Search, Stopped};
use super::slo::SloVerdict;
use super::{Plan, SearchPhase, Settings, TrialLoad};
use crate::run::search::{Bracket, RateScale, bracket};

/// Highest rate that a candidate can hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ceiling {
    /// Highest rate that held, in commands per second; `None` if none did.
    pub rate: Option<f64>,
    /// Lowest rate that did not hold; `None` if every rate held.
    pub beyond: Option<f64>,
    /// Verdict at the lowest rate that did not hold.
    pub verdict: Option<SloVerdict>,
}

impl Ceiling {
    /// Returns whether the generator was the limit, and not the system.
    pub(crate) fn is_generators(&self) -> bool {
        matches!(self.verdict, Some(SloVerdict::GeneratorLimited(_)))
    }
}

/// Precision and effort of a search for the highest rate.
#[derive(Clone, Copy, Debug)]
pub(super) struct How {
    pub(super) phase: SearchPhase,
    pub(super) seconds: f64,
    /// Accepted gap between the highest rate that held and the lowest that did not, as a share.
    pub(super) tolerance: f64,
    /// Runs that decide on a rate by majority: an odd number.
    pub(super) votes: usize,
    /// First factor of the ramp. Each step squares it, up to a factor of 2 upwards and 16 downwards.
    pub(super) stride: f64,
}

impl Plan {
    /// Returns the lowest rate to try: that at which a run of full length has enough commands for the SLO's percentiles.
    pub(super) fn lowest_rate(&self) -> f64 {
        self.slo.fewest_commands().map_or(MIN_RATE, |(_, commands)| rounded(commands / self.full).max(MIN_RATE))
    }
}

impl Search<'_> {
    pub(super) fn ceiling(&mut self, settings: &Settings, guess: f64, how: How) -> Result<Ceiling, Stopped> {
        let (mut at_low, mut at_high) = (SloVerdict::Held, None);
        let lowest = self.plan.lowest_rate();
        let mut scale = FineRates { how, guess, lowest };
        let Bracket { low, high } = bracket(&mut scale, rounded(guess).max(lowest), 1, &mut |rate| {
            let (is_allowed, verdict) = self.decide(settings, rate, how)?;
            if is_allowed {
                at_low = verdict;
            } else {
                at_high = Some(verdict);
            }
            Ok(is_allowed)
        })?;
        if at_low != SloVerdict::Held {
            return Ok(Ceiling { rate: None, beyond: low, verdict: Some(at_low) });
        }
        Ok(Ceiling { rate: low, beyond: high, verdict: at_high })
    }

    /// Returns whether most runs allow this rate, and their verdict. Stops as soon as the majority is clear.
    fn decide(&mut self, settings: &Settings, rate: f64, how: How) -> Result<(bool, SloVerdict), Stopped> {
        let majority = how.votes / 2 + 1;
        let (mut held, mut against) = (0, Vec::new());
        loop {
            let (seen, verdict) =
                self.run(how.phase, settings, TrialLoad::Open { rate }, how.seconds, held + against.len())?;
            if self.plan.slo.allows_rate_of(&seen) {
                held += 1;
                if held == majority {
                    return Ok((true, verdict));
                }
            } else {
                against.push(verdict);
            }
            if against.len() == majority {
                // A single run that missed the SLO is enough to blame the system, not the generator.
                let missed = against.iter().find(|verdict| matches!(verdict, SloVerdict::Missed(_))).cloned();
                return Ok((false, missed.unwrap_or_else(|| against.swap_remove(0))));
            }
        }
    }
}

/// Rates with four digits, as close to each other as the tolerance asks for.
struct FineRates {
    how: How,
    guess: f64,
    lowest: f64,
}

impl RateScale for FineRates {
    fn above(&self, low: f64) -> Option<f64> {
        (low < MAX_RATE).then(|| rounded((low * self.how.stride.min(MAX_STRIDE_UP)).min(MAX_RATE)))
    }

    fn below(&self, high: f64) -> Option<f64> {
        let is_hopeless = high <= self.guess / HOPELESS || high * self.how.seconds < FEWEST || high <= self.lowest;
        (!is_hopeless).then(|| rounded(high / self.how.stride).max(self.lowest))
    }

    fn between(&self, low: f64, high: f64) -> Option<f64> {
        (high / low > 1.0 + self.how.tolerance).then(|| rounded((low * high).sqrt()))
    }

    fn lengthen_stride(&mut self) {
        self.how.stride = (self.how.stride * self.how.stride).min(MAX_STRIDE_DOWN);
    }
}

/// Rounds a rate to four digits.
pub(super) fn rounded(rate: f64) -> f64 {
    let unit = 10_f64.powf(rate.log10().floor() - 3.0);
    let rounded = (rate / unit).round() * unit;
    // Below 1, rounding errors of the unit would add digits.
    if unit >= 1.0 { rounded.round() } else { (rounded * 1e6).round() / 1e6 }
}

/// Range of rates that a config allows, in commands per second.
const MAX_RATE: f64 = 1e9;
const MIN_RATE: f64 = 0.001;
/// The ramp gives up at the first estimate divided by this.
const HOPELESS: f64 = 1024.0;
/// Fewest commands in a run: the ramp gives up at a rate that sends less.
const FEWEST: f64 = 10.0;
const MAX_STRIDE_UP: f64 = 2.0;
const MAX_STRIDE_DOWN: f64 = 16.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_four_digits() {
        let texts = [123_456.0, 1.0, 0.123_456, 9999.6, 1e9].map(|rate| rounded(rate).to_string());
        assert_eq!(texts, ["123500", "1", "0.1235", "10000", "1000000000"]);
    }
}
