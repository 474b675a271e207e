//! Results of gossip points: the lines they add to `points.jsonl`.

use std::collections::BTreeMap;

use quorumbench_harness::results::{NodeHosts, PointWarning, Real, Spread, axis_text, number_or_nan, or_default};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

/// The version of a line of `points.jsonl` about gossip.
pub const EPIDEMIC_SCHEMA: &str = "quorumbench.epidemic/1";

/// A line of `points.jsonl` for a point that gossips: one run of all its trials. It has no commands, and so none of
/// the fields about them.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EpidemicResult")]
pub struct EpidemicLine {
    /// Version of this format: `quorumbench.epidemic/1`.
    pub schema: String,
    /// The experiment's name.
    pub name: String,
    /// Number of the repetition, from 0.
    pub repetition: usize,
    /// `"population"`: simulated in rounds. `"virtual"`: state machines in virtual time. `"real"`: the same state
    /// machines on a real transport.
    pub world: String,
    /// The seed of this repetition.
    pub seed: u64,
    /// The point's value on every axis, including those that the experiment does not vary.
    pub axes: Map<String, Json>,
    /// The results of the trials.
    pub epidemic: Epidemic,
    /// Costs on a real transport.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real: Option<Real>,
    /// Reasons to doubt the figures, a sentence each.
    #[serde(default)]
    pub warnings: Vec<PointWarning>,
    /// Absent in lines of older versions.
    #[serde(default, deserialize_with = "or_default")]
    pub(super) reach: Option<Reach>,
    /// Absent in lines of older versions.
    #[serde(default, deserialize_with = "or_default")]
    pub(super) timed: Option<Timed>,
    /// The machines of `--hosts`; absent on one machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) hosts: Option<NodeHosts>,
}

impl EpidemicLine {
    /// A coordinate as text, as the config would have it; empty where the axis does not apply.
    pub fn axis(&self, name: &str) -> String {
        axis_text(&self.axes, name)
    }
}

/// Times and bandwidth over all trials. Times count from the start of the first round.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EpidemicTimes")]
pub struct Timed {
    /// The last arrival of any update; null if there was none.
    pub(super) last_ns: Option<Spread>,
    /// The mean time of an arrival.
    pub(super) mean_ns: Option<Spread>,
    /// The time until half of the nodes had an update.
    pub(super) half: TimeToShare,
    /// The same for 95 % of them.
    pub(super) p95: TimeToShare,
    /// The same for 99 %.
    pub(super) p99: TimeToShare,
    /// The same for all.
    pub(super) all: TimeToShare,
    /// The same for each other percentage that the question or the SLO names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) shares: BTreeMap<String, TimeToShare>,
    /// Bytes that a node sent for each update: all messages, with their heads.
    pub(super) bytes: Option<Spread>,
    /// Bytes that a node sent in a second, while the trial lasted.
    pub(super) bytes_per_s: Option<Spread>,
    /// Bytes that a node sent for each update, without the messages that it sends anyway; absent in older lines, like the next two.
    pub(super) update_bytes: Option<Spread>,
    /// Bytes a second of the messages that a node sends without any new update: digests, and requests for rumors.
    pub(super) idle_bytes_per_s: Option<f64>,
    /// The sum of both, at `gossip.updates_per_second` updates a second.
    pub(super) node_bytes_per_s: Option<Spread>,
    /// The rounds that a node starts in a second; absent for eager push, which has none, and in older lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rounds_per_s: Option<f64>,
}

/// The time until a share of the nodes had an update.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(super) struct TimeToShare {
    /// The time in the trials that reached the share; null if fewer than half did.
    pub(super) ns: Option<Spread>,
    /// The share of the trials that reached it.
    pub(super) reached: f64,
    /// The number of the other trials, if they are over 5 %; otherwise 0.
    pub(super) unfinished: usize,
}

/// The trials that reached all nodes, or none.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Reach {
    /// The share of the started trials that reached every node which was up at the end.
    pub(super) complete: f64,
    /// Trials whose origin crashed before it had told anybody. The means leave them out, unless no trial started.
    pub(super) never_started: usize,
}

/// Figures over all trials of a point, each one epidemic. See `docs/protocols/gossip.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Epidemic {
    /// Nodes, the origin among them.
    pub nodes: usize,
    /// Epidemics.
    pub trials: usize,
    /// The round in which the last node was reached; null if no trial reached any.
    pub rounds_last: Spread,
    /// The mean round of an arrival, over the trials in which there was any; null if there was none.
    pub rounds_mean: Option<Spread>,
    /// The share of nodes never reached.
    pub residue: Spread,
    /// Updates sent, per node; with `gossip.count_digests`, updates and digests.
    pub traffic: Spread,
    /// The updates alone, where `traffic` includes digests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updates: Option<Spread>,
    /// Digests sent per node and update; absent without anti-entropy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digests: Option<Spread>,
    /// Separate figures for newcomers and the other nodes; absent without newcomers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newcomers: Option<Newcomers>,
    /// Updates sent beyond one for each node reached, divided by the nodes reached: zero if none was sent in vain.
    pub redundancy: Spread,
    /// The share of nodes reached, the origin among them.
    pub coverage: Spread,
    /// Bytes of updates sent, per node.
    pub bytes_per_node: Spread,
    /// Messages that only say where updates are, or should go (IHAVE, PRUNE, GRAFT), per node; null where there are
    /// none.
    #[serde(default)]
    pub control: Option<Spread>,
    /// Trials in which the graph of views was disconnected, at the start or at the end; null if every node may contact
    /// every other.
    #[serde(default)]
    pub split: Option<usize>,
    /// The mean of `rounds_last` times the length of a cycle, in nanoseconds.
    #[serde(deserialize_with = "number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub last_ns: f64,
    /// The share of nodes reached after each round, over all trials; the first value counts only the origin.
    pub curve: Vec<f64>,
    /// Figures that the literature predicts.
    pub theory: Theory,
}

/// Arrivals at nodes that joined late, beside those at the others.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Newcomers {
    /// The share of newcomers that got the update.
    pub coverage: Spread,
    /// Their mean number of rounds from joining until then; null if none got it.
    pub wait: Option<Spread>,
    /// The share of the other nodes never reached.
    pub others_residue: Spread,
    /// The mean round of an arrival at the other nodes; null if there was none.
    pub(crate) others_rounds_mean: Option<Spread>,
}

/// Predictions of the literature; null where there is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Theory {
    /// Rounds until the last arrival.
    pub rounds_last: Option<f64>,
    /// The share of nodes never reached.
    pub residue: Option<f64>,
    /// The residue predicted from the measured traffic m: e^-m.
    pub residue_of_traffic: Option<f64>,
}
