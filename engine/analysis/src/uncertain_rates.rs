//! The rates at which the lines of measured curves are least certain, and so get further rounds.
//!
//! All curves that sustain a rate get its rounds together. A change in the machine's speed then moves their lines alike.
//!
//! Each round after the tenth measures the two least certain rates. A rate is done when it has ten rounds, its p50 is
//! known to within `run.precision`, and its p99 to within four times that.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{MIN_ROUNDS, Point, curve_id};
use quorumbench_harness::results::StoredRun;

use super::curves::{Curve, Step};
use super::lists::grouped;
use super::points::{Group, groups};
use super::ratios::precision_of;

/// The rates whose latencies are not known to the wanted precision.
#[derive(Debug, Default)]
pub struct UncertainRates(Vec<UncertainRate>);

#[derive(Clone, Debug)]
pub struct UncertainRate {
    pub(super) rate: f64,
    /// The [identities](curve_id) of the curves that sustain it.
    curves: Vec<String>,
    rounds: usize,
    /// The share to within which the least certain of these curves is known there.
    precision: f64,
}

impl UncertainRates {
    pub fn of(run: &StoredRun, wanted: f64) -> Self {
        let groups = groups(std::slice::from_ref(run)).unwrap_or_default();
        let curves: Vec<Curve<'_>> = groups.iter().flat_map(Group::curves).collect();
        let steps = curves.iter().flat_map(|curve| curve.steps.iter().filter(move |step| is_on_line(curve, step)));
        let rates = grouped(steps, |step| step.rate.to_bits()).into_iter().map(|(_, steps)| UncertainRate {
            rate: steps[0].rate,
            curves: steps.iter().map(|step| curve_id(&step.point().results[0].axes)).collect(),
            rounds: steps.iter().map(|step| step.results().count()).min().unwrap_or_default(),
            precision: steps.iter().map(|step| precision(step)).fold(0.0, f64::max),
        });
        Self(rates.filter(|rate| rate.precision > wanted).collect())
    }

    /// Returns the rates for the next round, and expects it to narrow their intervals.
    pub fn take_round(&mut self) -> Vec<UncertainRate> {
        self.0.shared_sort_by(|one, other| other.precision.total_cmp(&one.precision));
        let taken = self.0.len().min(RATES_PER_ROUND);
        for rate in &mut self.0[..taken] {
            rate.precision *= (rate.rounds as f64 / (rate.rounds + 1) as f64).sqrt();
            rate.rounds += 1;
        }
        self.0[..taken].to_vec()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the precision of the least certain rate.
    pub fn worst(&self) -> f64 {
        self.0.iter().map(|rate| rate.precision).fold(0.0, f64::max)
    }
}

impl UncertainRate {
    pub fn has(&self, point: &Point) -> bool {
        point.load.arrival.rate() == Some(self.rate) && self.curves.contains(&point.curve_id())
    }
}

/// Returns whether most windows of a measured step have sustained its rate, even if the max throughput seems to be lower.
fn is_on_line(curve: &Curve<'_>, step: &Step<'_>) -> bool {
    let sustained = step.results().filter(|result| result.shortfall().is_none()).count();
    step.takes_rounds() && curve.is_below_overloads(step) && (step.holds() || 2 * sustained > step.results().count())
}

/// Returns the share to within which a step's latencies are known. Few rounds may agree by chance, so they count as very uncertain.
fn precision(step: &Step<'_>) -> f64 {
    let rounds = step.results().count();
    if rounds < MIN_ROUNDS {
        return (MIN_ROUNDS as f64 / rounds as f64).sqrt();
    }
    let of = |name: &str| {
        let estimate = step.point().estimate(Metric::known(name));
        estimate.and_then(|estimate| precision_of(estimate.interval?)).unwrap_or_default()
    };
    of("p50").max(of("p99") / TAIL_ALLOWANCE).min(1.0)
}

/// The rates that each round measures beside the overloaded one, which leaves that about a third of the time.
const RATES_PER_ROUND: usize = 2;
/// The factor by which p99 may be less certain than p50. One stall in a short window changes it several times over.
const TAIL_ALLOWANCE: f64 = 4.0;
