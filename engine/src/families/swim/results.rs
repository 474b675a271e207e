//! Results of failure detection: the lines that SWIM adds to `points.jsonl`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::results::{Real, Spread};

/// The version of a line of `points.jsonl` about failure detection.
pub const DETECTION_SCHEMA: &str = "quorumbench.detection/1";

/// A line of `points.jsonl` for a point that detects failures: one run of all its trials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DetectionResult {
    /// Version of this format: [`DETECTION_SCHEMA`].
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
    pub warnings: Vec<String>,
}

/// Figures of failure detection. Times are in periods from a crash, over the crashes that reached that stage, and null
/// if none did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Detection {
    /// Members at the start of a trial.
    pub nodes: usize,
    /// Trials.
    pub trials: usize,
    /// Crashes in all trials, without those of nodes that had been declared dead before.
    pub crashes: usize,
    /// Crashes that not all remaining members knew of at the end of their trial.
    pub unfinished: usize,
    /// Time until the first probe of the crashed node has failed.
    pub first_detection: Option<Spread>,
    /// The mean of `first_detection` by section 3.1 of the SWIM paper; null with asynchronous clocks, and where more
    /// than half of the nodes crash.
    pub first_detection_theory: Option<f64>,
    /// Time until the first member declares the node dead.
    pub declared_dead: Option<Spread>,
    /// Time until all remaining members hold it to be dead.
    pub all_know: Option<Spread>,
    /// The mean of `all_know` in nanoseconds.
    pub all_know_ns: Option<f64>,
    /// Share of all probes that failed although their target was running.
    pub false_alarms: Spread,
    /// Share of the nodes that were declared dead while they were running.
    pub false_deaths: Spread,
    /// Messages that a node sends in a period, lost ones included.
    pub messages: Spread,
    /// Messages per period of the remaining member that sent most.
    pub busiest: Spread,
    /// Bytes that a node sends in a period, with heads.
    pub bytes: Spread,
    /// Share of the remaining members that hold a crashed node to be dead, after each period from the crash on.
    pub curve: Vec<f64>,
}
