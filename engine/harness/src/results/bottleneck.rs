//! The bottleneck of a point, as it is stored and told.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// The resource that limited an overloaded point or a closed loop.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Bottleneck {
    pub resource: Resource,
    /// A few words for it, such as `batch.window`.
    pub name: String,
    /// The measurements that show it.
    pub evidence: String,
    /// The change that would raise the throughput; empty if there is no single limit.
    pub remedy: String,
}

/// A kind of limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    /// The clients, or the packet forwarder of emulated links.
    Generator,
    /// The cores that nodes share.
    Cores,
    /// The CPU of a replica.
    Cpu,
    Link,
    /// A NIC.
    #[serde(rename = "card")]
    Nic,
    Window,
    Disk,
    /// `load.outstanding`, or in an open loop `load.in_flight_limit`.
    Outstanding,
    /// The send buffer, the flow-control window or the congestion window of one connection, or a queue on its path.
    Connection,
    /// `batch.linger`, in a closed loop.
    Linger,
    /// `cluster.election_timeout`, which expires without a fault.
    Elections,
    /// `shedding.max_rate`.
    RateLimit,
    /// The locks of transactions.
    Locks,
    /// No single limit was found.
    Unknown,
}

impl Bottleneck {
    pub fn in_line(line: &Json) -> Option<Self> {
        Self::deserialize(line.get("limit")?).ok()
    }

    /// Returns its sentences, with words such as ` at replicas=5`.
    pub fn text(&self, place: &str) -> String {
        let remedy = if self.remedy.is_empty() { String::new() } else { format!(" {}.", self.remedy) };
        format!("{}{place}: {}.{remedy}", self.name, self.evidence)
    }

    pub fn new(resource: Resource, name: &str, evidence: String, remedy: &str) -> Self {
        Self { resource, name: name.into(), evidence, remedy: remedy.into() }
    }
}
