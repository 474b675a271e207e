//! Parts of results that the trials of all families share.

use quorumbench_config::sorting::SharedSort;
use quorumbench_machines::host::Interference;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::percentiles::{Percentiles, number_or_nan};

/// The machines that shared the nodes of a point.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeHosts {
    /// The machine of each process. Node i lived in process i modulo their number.
    pub names: Vec<String>,
    /// The most that the clocks of two processes can have differed, and so the error of times from one node to another.
    pub clock_error_ns: u64,
}

/// Costs of epidemics on a real transport.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Real {
    /// Threads or processes, each with an endpoint of the transport, that the nodes lived on.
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
        values.shared_sort_by(f64::total_cmp);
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
