//! The stored form of a protocol's own counters.

use std::collections::BTreeMap;

use quorumbench_config::spec::metrics::counter_name;
use quorumbench_node::replica::node::Counts;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The increase of one counter in the window, over all replicas.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct OwnCount {
    count: u64,
    /// The count for each command answered in the window; null without any.
    per_command: Option<f64>,
}

impl OwnCount {
    /// Adds up the counts of all nodes, in a window with so many answered commands.
    pub fn all(nodes: &[Counts], commands: u64) -> BTreeMap<String, Self> {
        let mut all = BTreeMap::<String, Self>::new();
        for (name, &count) in nodes.iter().flatten() {
            let sum = all.entry(counter_name(name)).or_default();
            sum.count = sum.count.saturating_add(count);
            sum.per_command = (commands > 0).then(|| sum.count as f64 / commands as f64);
        }
        all
    }
}
