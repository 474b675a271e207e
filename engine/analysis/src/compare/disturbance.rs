//! Disturbances of the machine that could be mistaken for a change of the program.
//!
//! A run in which others took the share s of the cores' time may be slower by 1 + s. If they took a smaller share t in
//! the other run, that is multiplied by (1 - t) / (1 - s), where 1 - s and 1 - t count as at least 0.05.
//!
//! Shares count from 5 %, and allow tail latencies another 30 ms. Those are p90 and above, the mean and the maximum. If
//! the round trip between virtual cores took at least 1.5 times as long in one run, that run may be slower by this
//! ratio to the power of 0.7. Separate runs on a virtual machine may differ by 1.3, or 1.5 for tail latencies.
//!
//! The factors multiply. If other programs took half of a virtual machine's CPU time in both runs, p50 must rise by
//! 1.05 x 1.5 x 1.3 = 2.05 times to count as worse. Counts of instructions, errors and losses are not affected.

use quorumbench_config::spec::metrics::Metric;
use serde_json::Value as Json;

use super::matching::Pair;
use super::statistics::{ALPHA, signed_rank};
use super::{ComparisonVerdict, Design, Judged};

/// Condition of the machine that slows down measurements, and differed between both sides or was strong on one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Disturbance {
    /// Kind of disturbance.
    pub kind: DisturbanceKind,
    /// Amount in the base run and in the new one, averaged over the repetitions: a share of the cores' time, or
    /// nanoseconds. For [`Drift`](DisturbanceKind::Drift), the medians of the metric.
    pub sides: [f64; 2],
}

/// Kind of disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisturbanceKind {
    /// Other programs used the cores.
    OtherPrograms,
    /// The host stole CPU time.
    Steal,
    /// The host moved virtual cores closer together or farther apart.
    CoreDistance,
    /// The runs were measured separately on a virtual machine, whose speed may change by more than they differ
    /// without any trace.
    Drift,
}

impl DisturbanceKind {
    /// Every kind.
    pub(super) const ALL: [Self; 4] = [Self::OtherPrograms, Self::Steal, Self::CoreDistance, Self::Drift];

    /// Returns the metric in a result line. Core distances are logarithms, because they differ by factors.
    fn of(self, line: &Json) -> Option<f64> {
        let share = |name: &str| {
            let places = ["", "/real"].map(|place| format!("{place}/interference/{name}"));
            places.iter().find_map(|place| line.pointer(place)?.as_f64())
        };
        match self {
            Self::OtherPrograms => share("others_share"),
            Self::Steal => share("stolen_share"),
            Self::CoreDistance => {
                let round_trips = line.get("core_round_trip_ns")?.as_array()?.iter().filter_map(Json::as_f64);
                // Zero means that the distance could not be measured.
                let logarithms: Vec<f64> = round_trips.filter(|&ns| ns > 0.0).map(f64::ln).collect();
                mean(&logarithms)
            }
            Self::Drift => None,
        }
    }

    /// Returns the amount, or the difference between both sides, from which a change of the program is in doubt.
    fn limit(self) -> f64 {
        match self {
            Self::OtherPrograms | Self::Steal => 0.05,
            Self::CoreDistance | Self::Drift => 1.5_f64.ln(),
        }
    }
}

impl Disturbance {
    /// Finds a disturbance in the repetitions of a point. Interleaved runs are disturbed alike, unless one side is
    /// affected more often than chance explains.
    pub(super) fn find(kind: DisturbanceKind, pair: &Pair<'_>, design: Design) -> Option<Self> {
        let [base, new] = pair.values(design, &|line| kind.of(line));
        let sides = match (mean(&base), mean(&new)) {
            (Some(base), Some(new)) => [base, new],
            // One side may show a disturbance, although the other has measured no shares.
            (base, new) if kind != DisturbanceKind::CoreDistance => [base.unwrap_or(0.0), new.unwrap_or(0.0)],
            _ => return None,
        };
        let apart = (sides[0] - sides[1]).abs() >= kind.limit();
        let disturbed = match design {
            Design::Samples if kind == DisturbanceKind::CoreDistance => apart,
            // Other programs come and go, so they can disturb two runs differently even with equal shares.
            Design::Samples => sides.iter().any(|&side| side >= kind.limit()),
            Design::Pairs => {
                let differences: Vec<f64> = base.iter().zip(&new).map(|(base, new)| new - base).collect();
                apart && signed_rank(&differences) < ALPHA
            }
        };
        let sides = if kind == DisturbanceKind::CoreDistance { sides.map(f64::exp) } else { sides };
        disturbed.then_some(Self { kind, sides })
    }

    /// Returns the factor by which this can slow down one side, 0 for the base, against the other.
    fn slowdown(&self, metric: Metric, side: usize) -> f64 {
        let (own, other) = (self.sides[side], self.sides[1 - side]);
        match self.kind {
            DisturbanceKind::OtherPrograms | DisturbanceKind::Steal => {
                let left = |share: f64| (1.0 - share).max(MIN_SHARE_LEFT);
                // Others come and go, so equal shares can disturb two runs differently.
                (left(other) / left(own)).max(1.0) * (1.0 + own)
            }
            DisturbanceKind::CoreDistance => (own / other).max(1.0).powf(DISTANCE_EXPONENT),
            DisturbanceKind::Drift => 1.0 + if metric.is_tail() { TAIL_DRIFT } else { DRIFT },
        }
    }

    /// Returns the factor by which this may have slowed the base more than the new run, and so hides a regression.
    pub(super) fn handicap_of_base(&self) -> f64 {
        let [base, new] = self.sides;
        let factor = match self.kind {
            DisturbanceKind::OtherPrograms | DisturbanceKind::Steal => (1.0 + base) / (1.0 + new),
            DisturbanceKind::CoreDistance => (base / new).powf(DISTANCE_EXPONENT),
            DisturbanceKind::Drift => 1.0,
        };
        factor.max(1.0)
    }

    /// Returns true if a command on one side may have waited for a core.
    fn takes_cores(&self, side: usize) -> bool {
        matches!(self.kind, DisturbanceKind::OtherPrograms | DisturbanceKind::Steal)
            && self.sides[side] >= self.kind.limit()
    }

    /// Averages the disturbances of several points.
    pub(super) fn together(all: &[Self]) -> Option<Self> {
        let side = |side: usize| mean(&all.iter().map(|each| each.sides[side]).collect::<Vec<_>>());
        Some(Self { kind: all.first()?.kind, sides: [side(0)?, side(1)?] })
    }
}

/// Raises the threshold of a row by all that the disturbances can explain. Returns those that leave it in doubt: none if its
/// change is beyond that.
pub(super) fn doubts(
    mut all: Vec<Disturbance>,
    metric: Metric,
    judged: &mut Judged,
    threshold: f64,
) -> Vec<Disturbance> {
    if all.is_empty() {
        return all;
    }
    let medians = [judged.base, judged.new];
    let tolerated = |side: usize| {
        let factor: f64 = all.iter().map(|each| each.slowdown(metric, side)).product();
        let waits = metric.is_tail() && all.iter().any(|each| each.takes_cores(side));
        (1.0 + threshold) * factor + if waits { MAX_CORE_WAIT_NS / medians[1 - side] } else { 0.0 }
    };
    let unseen = if metric.more_is_better { 1.0 - tolerated(1).recip() } else { tolerated(1) - 1.0 };
    judged.detectable = judged.detectable.max(unseen);
    let change = judged.ratio.max(judged.ratio.recip());
    match judged.verdict {
        ComparisonVerdict::Worse if change > tolerated(1) => all.clear(),
        ComparisonVerdict::Better if change > tolerated(0) => all.clear(),
        ComparisonVerdict::Worse | ComparisonVerdict::Better => {}
        // Drift leaves no trace, so it casts doubt only on a change.
        _ => all.retain(|each| each.kind != DisturbanceKind::Drift),
    }
    all
}

/// Allowance for the change of speed between two runs on one virtual machine, beyond that from moved cores.
const DRIFT: f64 = 0.3;
/// Allowance for the tail of response times.
const TAIL_DRIFT: f64 = 0.5;
/// Share of the cores that a run gets at least. Others may use more, but only because the run leaves it.
const MIN_SHARE_LEFT: f64 = 0.05;
/// Longest wait for a core that another program or the host has taken: some time slices of either.
const MAX_CORE_WAIT_NS: f64 = 30e6;
/// Growth of times with the distance of cores: five times the round trip makes a program up to three times slower.
const DISTANCE_EXPONENT: f64 = 0.7;

impl std::fmt::Display for Disturbance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [base, new] = self.sides;
        let who = match self.kind {
            DisturbanceKind::OtherPrograms => "other programs",
            DisturbanceKind::Steal => "the hypervisor",
            DisturbanceKind::Drift => {
                return write!(
                    f,
                    "measured separately on a virtual machine, where the same program can be {:.0} % faster in one run",
                    DRIFT * 100.0
                );
            }
            DisturbanceKind::CoreDistance => {
                return write!(
                    f,
                    "a cache line's round trip between cores took {base:.0} ns in BASE and {new:.0} ns in NEW"
                );
            }
        };
        let is_much = |share: f64| share >= self.kind.limit();
        let [in_base, in_new] = [base, new].map(|share| format!("{:.0} % of the cores", share * 100.0));
        match (is_much(base), is_much(new)) {
            (true, false) => write!(f, "{who} took {in_base} in BASE"),
            (false, true) => write!(f, "{who} took {in_new} in NEW"),
            _ => write!(f, "{who} took {in_base} in BASE and {:.0} % in NEW", new * 100.0),
        }
    }
}

fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}
