//! The findings that qualify an answer: its basis, its caveats, and the ways in which its candidates are not equal.

use serde::Serialize;

use super::findings::MetricName;
use crate::conditions::Conditions;
use crate::places::{Place, Scope};

/// A choice that differs between the candidates, and is no axis.
#[derive(Debug, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Inequality {
    Setting {
        name: String,
        values: Vec<(String, Scope)>,
    },
    /// Settings of the config that have no effect at the points of the scope.
    Ignored {
        settings: Place,
        scope: Scope,
    },
    Library {
        name: String,
        differences: String,
    },
    /// Transports are compared over links whose delay they cannot see.
    HiddenDelay,
    /// QUIC sends larger datagrams over loopback than any network carries.
    LargeDatagrams {
        bytes: f64,
    },
    /// The packet forwarder does more of TCP's work than of QUIC's.
    ForwarderCpu,
    /// Some candidates have quinn's BBR, which is not the kernel's.
    ExperimentalBbr,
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
    /// With `repetitions = "auto"`, the share to within which the ratios of each metric are known.
    pub(super) precisions: Vec<(MetricName, f64)>,
    /// True if the budget ended before those reached `run.precision`.
    pub(super) ran_out_of_budget: bool,
    /// The settings that overrides have left without effect.
    pub(super) ignored_settings: Vec<String>,
    pub(super) caveats: Vec<Caveat>,
}

#[derive(Debug, Serialize)]
#[serde(tag = "caveat", rename_all = "snake_case")]
pub(super) enum Caveat {
    /// Settings were compared without faults or losses, which does not show what they survive.
    NoFaults,
    /// Gossip or a sweep over this axis had no NICs, so that more peers cost a sender no bandwidth.
    NoNic {
        axis: &'static str,
        is_simulated: bool,
    },
    /// Requests failed at every rate of a curve, so its max throughput was measured without the faults.
    MaxThroughputWithoutFaults,
    /// The nodes of a curve shared cores.
    SharedCores,
    /// The config sets no limit on a resource of the simulation, which a real one may be too slow for.
    Unlimited {
        resource: UnlimitedResource,
        /// Bytes or commands per second, at the point that needs the most.
        demand: f64,
    },
    /// `--check` recorded every command of a measured run, which lowers its throughput.
    Checked,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum UnlimitedResource {
    Disk,
    Nic,
    Cpu,
}
