//! Results of gossip points: the lines they add to `points.jsonl`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::Percentiles;
use super::percentiles::number_or_nan;
use crate::host::Interference;

/// The version of a line of `points.jsonl` about gossip.
pub const EPIDEMIC_SCHEMA: &str = "quorumbench.epidemic/1";

/// A line of `points.jsonl` for a point that gossips: one run of all its trials. It has no commands, and so none of
/// the fields about them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EpidemicResult {
    /// Version of this format: [`EPIDEMIC_SCHEMA`].
    pub schema: String,
    /// The experiment's name.
    pub name: String,
    /// Number of the repetition, from 0.
    pub repetition: usize,
    /// `"population"`: computed in rounds. `"virtual"`: state machines in virtual time. `"real"`: the same state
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
    pub warnings: Vec<String>,
}

/// Costs of epidemics on a real transport.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Real {
    /// Threads, each with an endpoint of the transport, that the nodes lived on.
    pub hosts: usize,
    /// Arrival time of the last update, in nanoseconds from the beginning of the first cycle.
    pub last_ns: Spread,
    /// Bytes handed to the transport, heads included, per node. Over `mem`, the bytes that a socket would carry.
    pub wire_bytes_per_node: Spread,
    /// The share of frames that went over the transport. The others were between nodes of one host.
    pub travelled: f64,
    /// Turns of all nodes, over all trials.
    pub turns: u64,
    /// Turns that began more than half a cycle late.
    pub late_turns: u64,
    /// Times that a host stood still for more than half a cycle.
    #[serde(default)]
    pub stalls: u64,
    /// Frames that a full or absent link dropped.
    pub dropped_frames: u64,
    /// Frames that came when their trial was over.
    pub strays: u64,
    /// Connections lost after they were established.
    pub lost_connections: u64,
    /// Frames, and connections, that no correct peer sends.
    pub malformed: u64,
    /// CPU time lost to other programs or the hypervisor, over all trials; null where the kernel does not say.
    #[serde(default)]
    pub interference: Option<Interference>,
    /// The congestion control that its TCP sockets had; null without any.
    #[serde(default)]
    pub tcp_congestion: Option<String>,
    /// Statistics of the emulated links; absent without emulation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<NodeLinks>,
}

/// Statistics of the shaped links between nodes that gossip.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeLinks {
    /// The shortest configured one-way delay between two nodes that is above zero; zero if there is none.
    pub shortest_ns: u64,
    /// Frames that nodes sent each other, over all trials.
    pub frames: u64,
    /// Frames that links lost on purpose.
    pub lost_frames: u64,
    /// Delay of each frame beyond its due time.
    pub late_ns: Percentiles,
    /// The full histogram, in base64 of its V2-deflate form.
    pub late_histogram: String,
}

impl EpidemicResult {
    /// A coordinate as text, as the config would have it; empty where the axis does not apply.
    pub fn axis(&self, name: &str) -> String {
        super::axis_text(&self.axes, name)
    }
}

/// Figures over all trials of a point, each one epidemic. See `docs/gossip.md`.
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
    pub others_rounds_mean: Option<Spread>,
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

/// A figure over all trials. Without a value in any of them, it is not a number, and null in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Spread {
    /// The mean.
    #[serde(deserialize_with = "number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub mean: f64,
    /// The standard deviation; 0 of a single trial.
    #[serde(deserialize_with = "number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub sd: f64,
    /// The median.
    #[serde(deserialize_with = "number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub p50: f64,
    /// The value that 99 of 100 trials do not exceed.
    #[serde(deserialize_with = "number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub p99: f64,
    /// The maximum.
    #[serde(deserialize_with = "number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub max: f64,
    /// Half the width of the mean's 95 % confidence interval, by the normal approximation; null for a single trial.
    pub half_interval: Option<f64>,
}

impl Spread {
    /// The spread of a figure that has no value in any trial.
    pub const NONE: Self =
        Self { mean: f64::NAN, sd: f64::NAN, p50: f64::NAN, p99: f64::NAN, max: f64::NAN, half_interval: None };

    /// Computes the spread of `values`; `None` if there are none.
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        // Sorting makes the sum independent of the input's order.
        values.sort_by(f64::total_cmp);
        let count = values.len() as f64;
        let (least, max) = (*values.first()?, *values.last()?);
        // Equal values have no spread, even if their sum was rounded.
        let mean = if least < max { values.iter().sum::<f64>() / count } else { max };
        let squares = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>();
        let sd = if values.len() > 1 { (squares / (count - 1.0)).sqrt() } else { 0.0 };
        let at = |quantile: f64| values[((count * quantile).ceil() as usize).max(1) - 1];
        let half_interval = (values.len() > 1).then(|| Z95 * sd / count.sqrt());
        Some(Self { mean, sd, p50: at(0.50), p99: at(0.99), max, half_interval })
    }
}

/// Standard errors on each side of the mean that hold 95 % of a normal distribution.
const Z95: f64 = 1.959_963_985;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_those_of_a_textbook() {
        assert_eq!(Spread::of(Vec::new()), None);
        let one = Spread::of(vec![3.0]).expect("a value");
        assert_eq!((one.mean, one.sd, one.p50, one.p99, one.max, one.half_interval), (3.0, 0.0, 3.0, 3.0, 3.0, None));
        let some = Spread::of((1..=100).rev().map(f64::from).collect()).expect("values");
        assert_eq!((some.mean, some.p50, some.p99, some.max), (50.5, 50.0, 99.0, 100.0));
        assert!((some.sd - 29.011_491_975_882_016).abs() < 1e-12);
        assert!((some.half_interval.expect("several") - 5.686_148).abs() < 1e-6);
    }
}
