//! Results of failure detection: the lines that SWIM adds to `points.jsonl`.

use quorumbench_harness::results::{NodeHosts, PointWarning, Real, Spread, or_default};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

/// The version of a line of `points.jsonl` about failure detection.
pub(crate) const DETECTION_SCHEMA: &str = "quorumbench.detection/1";

/// A line of `points.jsonl` for a point that detects failures: one run of all its trials.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DetectionResult")]
pub struct DetectionLine {
    /// Version of this format: `quorumbench.detection/1`.
    pub schema: String,
    /// The experiment's name.
    pub name: String,
    /// Number of the repetition, from 0.
    pub repetition: usize,
    /// `"virtual"` in virtual time, `"real"` on a real transport.
    pub world: String,
    /// The seed of this repetition.
    pub seed: u64,
    /// The point's value on every axis, including those that the experiment does not vary.
    pub axes: Map<String, Json>,
    /// The results of the trials.
    pub detection: Detection,
    /// Costs on a real transport. A turn is a timeout of a node, and `last_ns` has no values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real: Option<Real>,
    /// Reasons to doubt the figures, a sentence each.
    #[serde(default)]
    pub warnings: Vec<PointWarning>,
    /// Times and load in terms of the clock, which compare between periods of different lengths.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub(super) timed: Option<Timed>,
    /// The effects of a split; absent without one.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub(super) healing: Option<Healing>,
    /// The joining of newcomers; absent without any.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub(super) joining: Option<Agreement>,
    /// The machines of `--hosts`; absent on one machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) hosts: Option<NodeHosts>,
}

/// Times in nanoseconds, over the crashes that reached the stage, and null if none did; and a node's load in a second.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(super) struct Timed {
    /// Crashes after which no probe of the crashed node failed within the trial.
    pub(super) undetected: usize,
    /// Crashes that nobody declared within the trial.
    pub(super) undeclared: usize,
    /// From a crash until the first probe of the crashed node has failed.
    pub(super) first_detection_ns: Option<Spread>,
    /// From a crash until the first member declares the node dead.
    pub(super) declared_dead_ns: Option<Spread>,
    /// From then until all remaining members hold it to be dead.
    pub(super) spread_ns: Option<Spread>,
    /// From a crash until then.
    pub(super) all_know_ns: Option<Spread>,
    /// Messages that a node sends in a second, lost ones included.
    pub(super) messages_per_s: Spread,
    /// Bytes that a node sends in a second, with heads.
    pub(super) bytes_per_s: Spread,
}

/// The members that were declared dead from the start of a split on, without those that crashed, and their return.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(super) struct Healing {
    /// Share of the members that were cut off, and that one of the rest declared dead.
    pub(super) cut_off_dead: Spread,
    /// Share of the rest that one of those declared dead.
    pub(super) rest_dead: Spread,
    /// From the end of the split until all run, and nobody holds another to be dead.
    pub(super) agreement: Agreement,
}

/// The time until every member has certain others in its list.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(super) struct Agreement {
    /// In nanoseconds, over the trials that came to it; null if none did.
    pub(super) time_ns: Option<Spread>,
    /// Trials that ended before.
    pub(super) unfinished: usize,
    /// Share of the trials that came to it.
    pub(super) reached: f64,
}

/// Figures of failure detection. Times are in periods from a crash, over the crashes that reached that stage, and null
/// if none did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Detection {
    /// Members of a trial, newcomers included.
    pub nodes: usize,
    /// Trials.
    pub trials: usize,
    /// Crashes in all trials, without those of nodes that had been declared dead before.
    pub crashes: usize,
    /// Crashes that not all remaining members knew of at the end of their trial.
    pub unfinished: usize,
    /// Time until the first probe of the crashed node has failed.
    pub first_detection: Option<Spread>,
    /// The mean of `first_detection` by section 3.1 of the SWIM paper; null with asynchronous clocks, Lifeguard, a split
    /// or newcomers, and where more than half of the nodes crash.
    pub first_detection_theory: Option<f64>,
    /// Time until the first member declares the node dead.
    pub declared_dead: Option<Spread>,
    /// Time until all remaining members hold it to be dead.
    pub all_know: Option<Spread>,
    /// The mean of `all_know` in nanoseconds.
    pub(crate) all_know_ns: Option<f64>,
    /// Share of all probes that failed although their target was running.
    pub false_alarms: Spread,
    /// Share of the nodes that were declared dead while they were running; in a split, by their own side.
    pub false_deaths: Spread,
    /// Messages that a node sends in a period, lost ones included.
    pub messages: Spread,
    /// Messages per period of the node that sent most, among those that run at the end.
    pub busiest: Spread,
    /// Bytes that a node sends in a period, with heads.
    pub bytes: Spread,
    /// Share of the remaining members that hold a crashed node to be dead, after each period from the crash on.
    pub curve: Vec<f64>,
}
