//! The findings of a run as data. `findings.json` and `--json` have these types, and every text is rendered from them.
//!
//! A value that is infinite, such as a downtime that never ended, is `null` in JSON.

use std::collections::BTreeSet;

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::Bottleneck;
use serde::{Serialize, Serializer};
use serde_json::{Value as Json, json};

use super::caveats::{Basis, Inequality};
use super::disturbances::WorstRepetition;
use super::drill::Drill;
use super::steps::RollingRestart;
use crate::evidence::{Difference, Evidence};
use crate::limits::Cause;
use crate::lists::{distinct, grouped};
use crate::places::{Place, Scope};
use crate::verdict::Verdict;

/// The variable with which a run has its metrics however busy the machine was.
pub(super) const IGNORE_BUSY: &str = "QUORUMBENCH_IGNORE_BUSY";

#[derive(Debug, Default, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct Findings {
    #[serde(flatten)]
    pub verdict: Verdict,
    pub(super) unfinished: Option<Unfinished>,
    /// The share of the cores that other programs took, if that leaves no metric to believe.
    pub(super) too_busy: Option<f64>,
    /// True for a run of `measure`, which has no config.
    #[serde(skip)]
    pub(super) is_of_program: bool,
    /// True if `--check` verified every repetition.
    pub(super) is_verified: bool,
    /// The best settings, once for each condition under which they differ. Empty if the points differ only in conditions.
    pub(super) best: Vec<Best>,
    /// The worst case of each kind of problem, the gravest kind first.
    pub(super) problems: Vec<Problem>,
    /// For each system with faults: its version, those faults and its settings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) tested: Vec<String>,
    /// Set if an injected fault has affected any command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) worst_repetition: Option<WorstRepetition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rolling_restart: Option<RollingRestart>,
    /// Set for a drill of a running cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) drill: Option<Drill>,
    /// True if there were faults, and no client noticed any.
    pub(super) faults_were_harmless: bool,
    /// True if, besides, p99 stayed as it was before the first fault.
    pub(super) faults_kept_p99: bool,
    /// The metrics of the question that no point has.
    pub(super) not_measured: Vec<MetricName>,
    /// True if one of them is the latency of a closed loop whose load the run has chosen.
    #[serde(skip)]
    pub(super) has_saturating_loop: bool,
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

impl Findings {
    /// Returns true if the metric with this name has values.
    pub(super) fn shows(&self, name: &str) -> bool {
        self.metrics.iter().any(|values| values.metric.0.name == name)
    }

    /// Removes the times and rates that a busy machine has distorted. Counts stay, and an SLO that was met nevertheless is met.
    pub(super) fn withhold_figures(&mut self) {
        self.problems.retain(|problem| problem.is_grave || problem.is_count);
        self.best.clear();
        self.metrics.retain(|values| values.metric.0.is_count());
        self.knee = None;
        self.what_matters.clear();
        self.bottlenecks.clear();
        self.basis.precisions.clear();
        self.basis.caveats.clear();
    }
}

/// A metric, which is stored as its name.
#[derive(Clone, Copy, Debug)]
pub(super) struct MetricName(pub(super) Metric);

impl Serialize for MetricName {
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
#[expect(clippy::struct_excessive_bools, reason = "each is a field of `--json`")]
pub(super) struct Problem {
    /// The code of a warning, the name of a violation's metric, or a kind such as `outage`.
    pub(super) kind: &'static str,
    /// True for a violation, an invalid run, or a quorum that every point lost, which stands above everything else.
    pub(super) is_grave: bool,
    /// True if only baselines have it.
    pub(super) is_of_baselines: bool,
    /// True if the SLO has a condition on it, and so the verdict.
    #[serde(skip)]
    pub(super) is_limited: bool,
    /// True if a count of errors, losses or violations measures it.
    #[serde(skip)]
    pub(super) is_count: bool,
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
    /// For each condition, a point that exceeds it, and one that misses it only because of a warning: the nearest if all points miss
    /// it, and otherwise the worst. Each curve that meets the conditions at no rate is a miss too. The SLO is met if there is none.
    pub(super) misses: Vec<Miss>,
    /// The points that meet it, if only some do.
    pub(super) met_at: Option<Scope>,
    pub(super) curves: Vec<SloRate>,
    #[serde(flatten, serialize_with = "fields_of")]
    pub(super) remarks: Vec<Remark>,
}

impl Slo {
    /// Returns the metric whose condition would allow the only obstacle of a point, such as its rejected commands.
    pub(super) fn allowing(&self, obstacle: &Obstacle) -> Option<&'static str> {
        let is_only_obstacle = obstacle.kind == ObstacleKind::Failure && obstacle.missed_conditions == 0;
        self.misses.iter().find_map(|miss| match miss.cause {
            Cause::Invalid { doubt, allowed_by, .. } if is_only_obstacle && doubt == obstacle.doubt => allowed_by,
            _ => None,
        })
    }
}

/// The result of one rule in `remarks/`.
#[derive(Debug)]
pub(super) struct Remark {
    /// The sentences; none if the rule does not apply.
    pub(super) texts: Vec<String>,
    /// True for a remark on the SLO that opens `Best` instead, if the answer has that line.
    pub(super) opens_best: bool,
    fields: Vec<(&'static str, Json)>,
}

impl Remark {
    pub(super) fn new(texts: impl IntoIterator<Item = String>) -> Self {
        Self { texts: texts.into_iter().collect(), opens_best: false, fields: Vec::new() }
    }

    pub(super) fn opening_best(self) -> Self {
        Self { opens_best: true, ..self }
    }

    /// Adds a field to the finding in `--json`. That is for fields which scripts already rely on; a new remark needs none.
    pub(super) fn with_field(mut self, name: &'static str, value: impl Serialize) -> Self {
        self.fields.push((name, json!(value)));
        self
    }
}

fn fields_of<S: Serializer>(remarks: &[Remark], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(remarks.iter().flat_map(|remark| &remark.fields).map(|(name, value)| (name, value)))
}

/// The value of a metric at one point.
#[derive(Debug, Serialize)]
pub(super) struct Measurement {
    pub(super) metric: MetricName,
    pub(super) at: Place,
    pub(super) value: f64,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Miss {
    /// `None` for a curve that sustains no rate.
    pub(super) metric: Option<MetricName>,
    pub(super) cause: Cause,
    /// True if the value of the cause is only a lower bound, such as a downtime that lasted until the run ended.
    pub(super) is_lower_bound: bool,
    /// True if that value is a downtime which no fault began, and which the metric's table therefore lacks.
    pub(super) is_without_fault: bool,
    /// The p99 before the first fault, if that meets the condition.
    pub(super) p99_before_fault_ns: Option<f64>,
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
    /// The lower rates that miss it nevertheless.
    pub(super) except: Vec<f64>,
}

/// The values of a metric: a row for each setting of the axes that are not compared.
#[derive(Debug, Serialize)]
pub(super) struct Values {
    pub(super) metric: MetricName,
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
    pub(super) p99_interval: Option<[f64; 2]>,
    /// The rate from which p99 is twice that at the lightest load, or more.
    pub(super) p99_doubles_from: Option<f64>,
}

/// The best settings under some conditions.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of `--json`")]
pub(super) struct Best {
    /// The metric by which the settings are ranked.
    pub(super) metric: MetricName,
    pub(super) part: String,
    /// The axes that are conditions, and the values of those under which this holds.
    pub(super) conditions: Vec<String>,
    pub(super) scope: Scope,
    /// The best settings, after any tie-break, or else the nearest.
    pub(super) at: Place,
    /// Set if no point is eligible: the reason why even the nearest is not.
    pub(super) obstacle: Option<Obstacle>,
    /// The settings that equal the best throughout the scope, and the share within which they do.
    pub(super) tied: Vec<Place>,
    pub(super) within: f64,
    pub(super) tie_break: Option<TieBreak>,
    /// The settings that cannot be told from the best, because of noise or of lower bounds.
    pub(super) undecided: Vec<Place>,
    pub(super) has_lower_bounds: bool,
    /// True if a leader's value is known only to lie between two rates, which no repetition narrows.
    #[serde(skip)]
    pub(super) has_brackets: bool,
    pub(super) is_only_eligible: bool,
    /// True if no other settings have a value under these conditions.
    pub(super) is_only_candidate: bool,
    /// True if no other settings were run under them, for example because they do not support a fault.
    pub(super) is_only_supported: bool,
    /// True if the faults took their quorum away.
    pub(super) has_lost_quorum: bool,
    /// False if no candidate is shown to be worse.
    pub(super) has_effect: bool,
    /// True if further settings are as good under some of the conditions.
    pub(super) ties_somewhere: bool,
    /// The lowest and the highest value of each metric with the best settings, in a scope of several conditions.
    pub(super) extremes: Vec<(MetricName, [Value; 2])>,
    /// The value of each metric, and the best of the other settings. Only a scope of one condition has them.
    pub(super) values: Vec<(MetricName, Value)>,
    pub(super) next: Option<Candidate>,
    /// True if a remark names candidates that would do better, but are ruled out.
    #[serde(skip)]
    pub(super) has_passed_over: bool,
    /// If no point is eligible: the settings with the best value that have the same obstacle, and meet the SLO's conditions too.
    pub(super) better: Option<Alternative>,
    #[serde(flatten, serialize_with = "fields_of")]
    pub(super) remarks: Vec<Remark>,
}

impl Best {
    /// Returns the best settings, and those that tie with them or may do so.
    pub(super) fn leaders(&self) -> Vec<&Place> {
        [&self.at].into_iter().chain(&self.tied).chain(&self.undecided).collect()
    }

    /// Returns true if all these settings are among the leaders.
    pub(super) fn has_leaders(&self, places: &[&Place]) -> bool {
        let leaders = BTreeSet::from_iter(self.leaders());
        places.iter().all(|place| leaders.contains(place))
    }

    /// Returns the leaders that remain after a tie-break.
    pub(super) fn recommended(&self) -> Vec<&Place> {
        self.tie_break.as_ref().map_or_else(|| self.leaders(), |tie_break| tie_break.best.iter().collect())
    }
}

#[derive(Debug, Serialize)]
pub(super) struct Alternative {
    pub(super) at: Place,
    /// The lowest and the highest value of each metric under the conditions of the scope.
    pub(super) extremes: Vec<(MetricName, [Value; 2])>,
    /// Another guarantee that it gives up.
    pub(super) consequence: Option<&'static str>,
}

/// The best of the settings that tie or are undecided, by a further metric of the question.
#[derive(Debug, Serialize)]
pub(super) struct TieBreak {
    pub(super) metric: MetricName,
    pub(super) best: Vec<Place>,
    /// Their value and the best of the others, under the conditions with the largest difference.
    pub(super) values: [Value; 2],
    pub(super) values_at: Place,
}

/// Other settings, with their value over the best.
#[derive(Debug, Serialize)]
pub(super) struct Candidate {
    pub(super) at: Place,
    pub(super) value: Value,
    pub(super) ratio: Option<f64>,
    pub(super) verdict: Relation,
}

/// The reason for which a point cannot be the best.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Obstacle {
    pub(super) kind: ObstacleKind,
    /// A few words for it.
    pub(super) doubt: &'static str,
    /// A measure by which the nearest of its kind is chosen: the share of the load that was not completed, the factor by which the
    /// repetitions miss the SLO on average, or the number of violations.
    pub(super) distance: f64,
    /// The number of the SLO's conditions that are missed. The point with the fewest is the nearest, whatever the distances are.
    pub(super) missed_conditions: usize,
    /// The metric that misses the SLO by most, and its value.
    pub(super) missed: Option<(MetricName, f64)>,
    /// True if that is a downtime which no fault began.
    pub(super) is_without_fault: bool,
    /// True for an overload that a stall at the end of a short run can explain.
    pub(super) may_be_stall: bool,
    /// True if it is no obstacle where every candidate has about as much of it, such as the errors of a client that a fault kills.
    #[serde(skip)]
    pub(super) is_void_if_shared: bool,
}

impl Obstacle {
    pub(super) const fn new(kind: ObstacleKind, doubt: &'static str) -> Self {
        Self {
            kind,
            doubt,
            distance: 0.0,
            missed_conditions: 0,
            missed: None,
            is_without_fault: false,
            may_be_stall: false,
            is_void_if_shared: false,
        }
    }
}

/// The kinds of obstacle, the slightest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ObstacleKind {
    MissesSlo,
    /// The value may be better than the settings are.
    Doubt,
    /// Commands failed, nodes were missed, or leaders were deposed.
    Failure,
    Overload,
    /// The cluster never recovered from a fault. Its latencies are those from before it.
    Outage,
    Violation,
}

/// Values of an axis that have the same obstacle.
#[derive(Debug, Serialize)]
pub(super) struct RuledOut {
    pub(super) names: Vec<String>,
    pub(super) doubt: &'static str,
}

impl RuledOut {
    pub(super) fn by_doubt(cases: Vec<(&'static str, &str)>) -> Vec<Self> {
        let alike = grouped(cases, |&(doubt, _)| doubt).into_iter();
        alike.map(|(doubt, alike)| Self { names: distinct(alike.iter().map(|(_, name)| name)), doubt }).collect()
    }
}

/// The effect of an axis, or of axes that the question combines.
#[derive(Debug, Serialize)]
pub(super) struct Axis {
    pub(super) axes: Vec<String>,
    /// True if the question compares it.
    pub(super) is_asked: bool,
    /// The largest effect on the metric that ranks the settings.
    pub(super) largest: Span,
}

/// The worst value of an axis over its best, in one setting of all other axes.
#[derive(Debug, Serialize)]
pub(super) struct Span {
    pub(super) metric: MetricName,
    pub(super) part: String,
    pub(super) at: Place,
    /// The values that fail. That is a larger effect than any ratio.
    pub(super) failing: Vec<RuledOut>,
    pub(super) failing_at: Place,
    /// The values that miss a condition of the SLO on another metric, which some value meets. The `doubt` is that metric.
    pub(super) missing_slo: Vec<RuledOut>,
    pub(super) best: Value,
    /// The values that tie with the best.
    pub(super) tied: Vec<String>,
    /// `None` if all other values fail.
    pub(super) worst: Option<Value>,
    pub(super) verdict: Option<Relation>,
    /// `None` if a value is zero, or a lower bound.
    pub(super) ratio: Option<f64>,
    pub(super) interval: Option<[f64; 2]>,
    /// For the verdict `same`, the share within which the values are.
    pub(super) within: f64,
    pub(super) is_of_one_repetition: bool,
}

impl Span {
    pub(super) fn has_effect(&self) -> bool {
        !self.failing.is_empty() || !self.missing_slo.is_empty() || self.verdict.is_some_and(Relation::differs)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Relation {
    Higher,
    Lower,
    Same,
    TooNoisy,
    /// A value is only a lower bound.
    Unknown,
}

impl Relation {
    pub(super) fn of(difference: Difference) -> Self {
        match difference.evidence {
            Evidence::Differs if difference.ratio > 1.0 => Self::Higher,
            Evidence::Differs => Self::Lower,
            Evidence::Same(_) => Self::Same,
            Evidence::Noisy => Self::TooNoisy,
            Evidence::Bounded => Self::Unknown,
        }
    }

    pub(super) const fn differs(self) -> bool {
        matches!(self, Self::Higher | Self::Lower)
    }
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
