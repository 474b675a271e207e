//! The service that clients got after a fault.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The service that clients got after a fault. See `docs/measure/faults.md`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Effect {
    /// The longest outage that the fault began, whatever other faults happened in it; null without any.
    pub outage: Option<Outage>,
    /// The commands that the fault affected; absent without any, and in older lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disturbance: Option<Disturbance>,
    /// The longest outage of the clients on the small side of a split, which `outage` leaves out; null without any.
    pub cut_off: Option<Outage>,
    /// True if the killed leader ended the outage when it was restarted, and no other replica had taken over. The outage is then
    /// only a lower bound for a failover.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ended_by_restart: bool,
    /// Commands a second before the first fault, or those that an open loop offers; null without either.
    pub expected_per_s: Option<f64>,
    /// The p99 of response times before the first fault; null without any, and then nothing says when p99 is back.
    #[serde(default)]
    pub usual_p99_ns: Option<u64>,
    /// Commands a second outside of outages, while the fault lasted or after it, whichever is less; at most what an open
    /// loop offers. Null if an outage or the next fault left no time to tell.
    pub completed_per_s: Option<f64>,
    /// True if `completed_per_s` is over a tenth below `expected_per_s`, by more than chance explains.
    pub fell: bool,
    /// The consensus group that the fault's `voters` are of; null if all groups have the same voters.
    pub group: Option<u16>,
    /// The number of such groups without a majority.
    #[serde(default)]
    pub groups_without_quorum: usize,
    /// The voters that were up and all voters, if they were a majority but no quorum of the protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_quorum: Option<[usize; 2]>,
    /// The longest wait that is no outage, because blocks come at random; zero for other protocols.
    #[serde(default)]
    pub usual_wait_ns: u64,
    /// The links or the several replicas that the fault hit, in words; absent for other faults.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// Acknowledged writes that no surviving replica of a store has. The fault's own result stores it.
    #[serde(skip)]
    pub lost: Option<u64>,
}

impl Effect {
    /// Returns whether an outage outlasted the window.
    pub fn has_lasted(&self) -> bool {
        self.outage.iter().chain(&self.cut_off).any(|outage| outage.lasted)
    }
}

/// The commands that a fault affected: those that had an error, failed, or waited for `threshold_ns` or longer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Disturbance {
    /// The time at which the first of them was due, in nanoseconds from the start of the window.
    pub at_ns: u64,
    /// The time at which the last of them ended, or else the end of the window.
    pub until_ns: u64,
    /// All commands that were due between those times.
    pub commands: u64,
    pub affected: u64,
    /// Twice the usual p99, and at least 25 ms.
    pub threshold_ns: u64,
    pub longest_wait_ns: u64,
    /// Commands that never succeeded, those that a leader shed included.
    pub failed_commands: u64,
    /// The failed attempts by kind, the most frequent first. Each failed command has at least one.
    pub errors: Vec<ErrorCount>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ErrorCount {
    /// The first error of this kind.
    pub text: String,
    pub count: u64,
}

/// An unusually long time in which the cluster served none of a client's commands, or none of those for some keys or members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Outage {
    /// The start, in nanoseconds from that of the window.
    pub at_ns: u64,
    /// The length within the window.
    pub length_ns: u64,
    /// True if the window ended first.
    pub lasted: bool,
    /// The commands that waited, such as `writes of group 1`; empty if nothing at all was answered.
    pub of: String,
}
