//! The findings of a run as data. `findings.json` and `--json` have these types, and every text is rendered from them.
//!
//! A value that is infinite, such as a downtime that never ended, is `null` in JSON.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::Bottleneck;
use serde::{Serialize, Serializer};

use crate::analysis::conditions::Conditions;
use crate::analysis::limits::Cause;
use crate::analysis::places::{Place, Scope};

/// Smallest change that counts as a gain.
pub(super) const MIN_GAIN: f64 = 0.05;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Findings {
    pub(super) unfinished: Option<Unfinished>,
    /// The worst case of each kind of problem, the gravest kind first.
    pub(super) problems: Vec<Problem>,
    /// True if there were faults, and no client noticed any.
    pub(super) faults_were_harmless: bool,
    /// The metrics of the question that no point has.
    pub(super) not_measured: Vec<Metric>,
    pub(super) slo: Option<Slo>,
    /// The values of each metric, the main one first.
    pub(super) metrics: Vec<Values>,
    /// Set if the run has a single curve.
    pub(super) knee: Option<Knee>,
    /// An effect for each axis, the largest on the main metric first.
    pub(super) what_matters: Vec<Axis>,
    pub(super) bottlenecks: Vec<Saturation>,
    pub(super) not_equal: Vec<Inequality>,
    pub(super) basis: Basis,
}

/// A metric, which is stored as its name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Metric(pub(super) Figure);

impl Serialize for Metric {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.name)
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Unfinished {
    pub(super) finished_points: usize,
    pub(super) planned_points: usize,
    pub(super) error: Option<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Problem {
    /// The code of a warning, the name of a violation's metric, or a kind such as `outage`.
    pub(super) kind: &'static str,
    /// The worst case, as its check or its warning describes it.
    pub(super) description: String,
    /// The measure by which it is the worst, such as nanoseconds of downtime; `None` if cases have no order.
    pub(super) size: Option<f64>,
    pub(super) worst_at: Place,
    /// The repetitions of that point that have the problem, and all of them.
    pub(super) repetitions: [usize; 2],
    /// True if the size is the sum of the repetitions.
    pub(super) is_sum: bool,
    /// The points that have it, of those that were checked for it.
    pub(super) scope: Scope,
    pub(super) is_alike_everywhere: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct Slo {
    /// The conditions as they were written.
    pub(super) conditions: String,
    /// For each condition, the worst point that exceeds it, and the worst that misses it only because of a warning. Each curve that
    /// meets the conditions at no rate is a miss too. The SLO is met if there is none.
    pub(super) misses: Vec<Miss>,
    /// The points that meet it, if only some do.
    pub(super) met_at: Option<Scope>,
    /// The best of those by the first metric of the question on which the SLO has no condition.
    pub(super) best: Option<Measurement>,
    /// The number of others that come within 5 % of it in some repetition.
    pub(super) near_best: usize,
    /// For each condition, the points that meet the SLO but might not in another repetition.
    pub(super) narrow: Vec<NarrowMargin>,
    pub(super) curves: Vec<SloRate>,
}

/// The value of a metric at one point.
#[derive(Debug, Serialize)]
pub(super) struct Measurement {
    pub(super) metric: Metric,
    pub(super) at: Place,
    pub(super) value: f64,
}

#[derive(Debug, Serialize)]
pub(super) struct NarrowMargin {
    /// The repetition that comes closest to the threshold.
    pub(super) closest: Measurement,
    pub(super) repetitions: usize,
    pub(super) scope: Scope,
}

#[derive(Debug, Serialize)]
pub(super) struct Miss {
    /// `None` for a curve that sustains no rate.
    pub(super) metric: Option<Metric>,
    pub(super) cause: Cause,
    /// True if the value of the cause is only a lower bound, such as a downtime that lasted until the run ended.
    pub(super) is_lower_bound: bool,
    pub(super) at: Place,
    pub(super) repetitions: usize,
    /// The points that miss the condition; `None` for a curve, of which `at` is the rate that comes closest.
    pub(super) scope: Option<Scope>,
}

/// The highest rate at which a curve meets the SLO.
#[derive(Debug, Serialize)]
pub(super) struct SloRate {
    pub(super) name: String,
    pub(super) rate: Option<f64>,
    /// True if neither the SLO nor the cluster kept the rate from being higher.
    pub(super) is_lower_bound: bool,
    /// The highest lower rate that misses it nevertheless.
    pub(super) except: Option<f64>,
}

/// The values of a metric: a row for each setting of the axes that are not compared.
#[derive(Debug, Serialize)]
pub(super) struct Values {
    pub(super) metric: Metric,
    /// Words that tell these values from others of the same metric, such as `in a closed loop`.
    pub(super) part: String,
    /// False for values that add to the main ones.
    pub(super) is_main: bool,
    /// The axes, or the breakdown, whose values name the columns.
    pub(super) by: Vec<String>,
    /// True if those names are amounts.
    pub(super) is_quantity: bool,
    /// The settings that all rows share, where the run has others too.
    pub(super) fixed: Place,
    pub(super) rows: Vec<ValueRow>,
}

#[derive(Debug, Serialize)]
pub(super) struct ValueRow {
    pub(super) at: Place,
    pub(super) values: Vec<Value>,
}

#[derive(Clone, Debug, Default, Serialize)]
#[expect(clippy::struct_field_names, reason = "cells have `value` too")]
pub(super) struct Value {
    pub(super) name: String,
    pub(super) value: f64,
    pub(super) is_lower_bound: bool,
    pub(super) interval: Option<[f64; 2]>,
    /// True if the interval is the two rates between which a max throughput lies, and the value the lower.
    pub(super) is_bracket: bool,
    /// The warnings and violations that reach it.
    pub(super) doubts: Vec<String>,
    pub(super) extent: Option<Extent>,
    pub(super) theory: Option<f64>,
    /// The value from `question.reference`.
    pub(super) reference: Option<f64>,
}

/// The extent of a downtime that is not an outage of the whole service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Extent {
    /// The value is a usual gap between two responses.
    NoOutage,
    /// Reads went on in most repetitions.
    Writes,
    /// The small side of a network partition was down too, and is not in the value.
    LargeSide,
}

/// The tail latency of a curve near its max throughput.
#[derive(Debug, Serialize)]
pub(super) struct Knee {
    /// The highest rate that was sustained, and the p99 there.
    pub(super) rate: f64,
    pub(super) p99_ns: f64,
    /// The rate from which p99 is twice that at the lightest load, or more.
    pub(super) p99_doubles_from: Option<f64>,
}

/// The effects of an axis, or of axes that the question combines.
#[derive(Debug, Serialize)]
pub(super) struct Axis {
    pub(super) axes: Vec<String>,
    /// True if the question compares it.
    pub(super) is_asked: bool,
    /// An effect for each metric, the main one first.
    pub(super) effects: Vec<Effect>,
}

/// The effect of an axis on one metric. Its scopes are settings of all other axes.
#[derive(Debug, Serialize)]
pub(super) struct Effect {
    pub(super) metric: Metric,
    pub(super) part: String,
    /// True if what improves the main metric makes this one worse.
    pub(super) is_trade_off: bool,
    /// For named candidates, the best. There are several entries if that depends on other axes.
    pub(super) best: Vec<Best>,
    /// Each candidate over the best; for an amount, a larger one over the smallest.
    pub(super) comparisons: Vec<Comparison>,
    pub(super) shape: Option<Shape>,
    /// For an amount, the share within which all its values are the same, and the settings in which they are.
    pub(super) same_within: Option<(f64, Scope)>,
    /// Candidates that do not compete, and amounts that are left out.
    pub(super) ruled_out: Vec<Doubted>,
    /// Amounts that are compared although only one of them has a warning.
    pub(super) doubted: Vec<Doubted>,
    pub(super) no_recommendation: Vec<NoRecommendation>,
    pub(super) baselines: Vec<Baseline>,
}

impl Effect {
    pub(super) fn differs(&self) -> bool {
        self.comparisons.iter().any(|comparison| comparison.verdict.differs())
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Best {
    pub(super) name: String,
    /// The candidates that equal it throughout the scope, and the share within which they do.
    pub(super) tied: Vec<String>,
    pub(super) within: f64,
    pub(super) scope: Scope,
}

/// One value of an axis over another, in all settings that have the same verdict.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    pub(super) name: String,
    pub(super) over: String,
    pub(super) verdict: Verdict,
    pub(super) scope: Scope,
    /// The lowest and the highest ratio; `None` where values say more, as for shares, counts and lower bounds.
    pub(super) ratios: Option<[f64; 2]>,
    /// The range that includes the intervals of all these ratios; `None` if one has none.
    pub(super) interval: Option<[f64; 2]>,
    /// For the verdict `same`, the share within which the values are.
    pub(super) within: f64,
    /// The setting with the largest difference, and the values of `over` and `name` there.
    pub(super) largest_at: Place,
    pub(super) values: [Value; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    Higher,
    Lower,
    Same,
    TooNoisy,
    /// A value is only a lower bound.
    Unknown,
}

impl Verdict {
    pub(super) const fn differs(self) -> bool {
        matches!(self, Self::Higher | Self::Lower)
    }
}

/// The course of a metric between the ends of an amount.
#[derive(Debug, Serialize)]
pub(super) struct Shape {
    #[serde(flatten)]
    pub(super) law: Law,
    pub(super) scope: Scope,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(tag = "law", rename_all = "snake_case")]
pub(super) enum Law {
    /// This value inside the range is the best.
    Optimum { at: String },
    /// Beyond this value, more gains less than a share; zero if the metric stays the same.
    Plateau { from: String, gain: f64 },
    /// Each step adds the same.
    Linear { step: String, adds: f64 },
    /// Each factor adds the same.
    Logarithmic { factor: f64, adds: f64 },
    /// Each factor multiplies by the same.
    Power { factor: f64, times: f64 },
}

#[derive(Debug, Serialize)]
pub(super) struct Doubted {
    pub(super) names: Vec<String>,
    pub(super) doubt: &'static str,
    pub(super) scope: Scope,
}

#[derive(Debug, Serialize)]
pub(super) struct NoRecommendation {
    #[serde(flatten)]
    pub(super) obstacle: Obstacle,
    pub(super) scope: Scope,
    /// If the best candidate is ruled out, the best of the others over it.
    pub(super) next: Vec<Comparison>,
}

/// A reason for which no candidate is recommended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "obstacle", rename_all = "snake_case")]
pub(super) enum Obstacle {
    AllRuledOut {
        doubts: Vec<String>,
        /// The candidates that had their doubt in fewer than half of the repetitions.
        seldom: Vec<String>,
    },
    /// The candidates that compete are worse than this one, which does not.
    BestRuledOut {
        name: String,
        doubt: &'static str,
    },
    /// A warning makes the best value wrong, or hit this candidate more than the others.
    Doubted {
        name: String,
        doubt: &'static str,
    },
    NoFiniteValue,
    MeasuredAndSimulated,
    MissingRepetitions,
}

/// The best candidate over a baseline.
#[derive(Debug, Serialize)]
pub(super) struct Baseline {
    pub(super) name: String,
    /// `None` if that is not the same one in all settings.
    pub(super) candidate: Option<String>,
    pub(super) ratios: [f64; 2],
}

/// What limits the throughput of some points or curves.
#[derive(Debug, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Saturation {
    /// A bottleneck, with the evidence of one place. That is empty if all places have the same.
    Found { bottleneck: Bottleneck, evidence_at: Place, scope: Scope },
    /// The max throughput is only a lower bound.
    LowerBound { why: &'static str, scope: Scope },
    /// Every rate was sustained.
    NotReached { highest_rate: f64 },
}

/// A choice that differs between the candidates, and is no axis.
#[derive(Debug, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Inequality {
    Setting { name: String, values: Vec<(String, Scope)> },
    Library { name: String, differences: String },
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Basis {
    /// The systems that were measured, with their versions.
    pub(super) systems: Vec<String>,
    #[serde(flatten)]
    pub(super) conditions: Conditions,
    /// The fewest and the most repetitions of a point; `None` without results.
    pub(super) repetitions: Option<[usize; 2]>,
    /// The fewest trials of a repetition, for families that have trials.
    pub(super) trials: Option<u64>,
    /// The most trials of a repetition, if that is another number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) most_trials: Option<u64>,
    pub(super) has_auto_repetitions: bool,
    /// True if some ratio comes from a single simulated repetition, and so has no interval.
    pub(super) has_ratio_of_one_seed: bool,
    /// With `repetitions = "auto"`, the share to within which the ratios of each metric are known.
    pub(super) precisions: Vec<(Metric, f64)>,
    /// True if the budget ended before those reached `run.precision`.
    pub(super) ran_out_of_budget: bool,
    /// The settings that overrides have left without effect.
    pub(super) ignored_settings: Vec<String>,
    pub(super) caveats: Vec<Caveat>,
}

#[derive(Debug, Serialize)]
#[serde(tag = "caveat", rename_all = "snake_case")]
pub(super) enum Caveat {
    /// A sweep over this axis had no NICs, so that more peers cost a sender no bandwidth.
    NoNic {
        axis: &'static str,
        is_simulated: bool,
    },
    /// Requests failed at every rate of a curve, so its max throughput was measured without the faults.
    MaxThroughputWithoutFaults,
    /// The nodes of a curve shared cores.
    SharedCores,
    SimulatedNic,
    SimulatedCpu,
    ShortWindows {
        window_ns: f64,
        total_ns: f64,
    },
    /// Other programs took this share of the cores, in windows too short to show it.
    Interference {
        share: f64,
    },
    /// A baseline was slower than this many points.
    SlowBaseline {
        points: usize,
    },
    Warning {
        text: String,
    },
}
