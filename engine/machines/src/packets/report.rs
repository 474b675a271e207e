//! Statistics of links that carry real packets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Statistics of links that carry real packets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PacketsReport {
    /// Links that carried any packets: in the window, or in the whole point where the kernel moves packets.
    pub links: Vec<LinkLine>,
    /// Work of the mover; `None` where the kernel moves packets.
    pub effort: Option<Effort>,
}

/// Work of the process that moves packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effort {
    /// CPU time in the window.
    pub cpu_ns: u64,
    /// Packets dropped in the whole point because too many waited for the mover.
    pub overrun: u64,
}

/// Packets from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LinkLine {
    /// Id of the sending node.
    pub from: u32,
    /// Id of the receiving node.
    pub to: u32,
    /// Counts of the packets.
    #[serde(flatten)]
    pub counts: LinkCounts,
}

/// Counts of packets on one or more links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LinkCounts {
    /// Packets sent.
    pub packets: u64,
    /// Their bytes, IP headers included; with `netem`, without lost and dropped packets.
    pub bytes: u64,
    /// Packets lost at random.
    pub lost: u64,
    /// Packets dropped because a queue was full.
    pub dropped: u64,
    /// Packets held back so that later ones overtook them.
    pub reordered: u64,
}

impl Effort {
    /// Returns the share of the window that the mover worked.
    pub fn busy(&self, window_ns: u64) -> f64 {
        self.cpu_ns as f64 / window_ns as f64
    }
}

impl PacketsReport {
    /// Returns the sum over all links.
    pub fn together(&self) -> LinkCounts {
        self.links.iter().fold(LinkCounts::default(), |sum, line| sum.plus(line.counts))
    }
}

impl LinkCounts {
    /// Adds up the counts of two links.
    #[must_use]
    fn plus(self, other: Self) -> Self {
        Self {
            packets: self.packets + other.packets,
            bytes: self.bytes + other.bytes,
            lost: self.lost + other.lost,
            dropped: self.dropped + other.dropped,
            reordered: self.reordered + other.reordered,
        }
    }
}
