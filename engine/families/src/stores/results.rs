//! Results of points whose replicas reconcile: the lines they add to `points.jsonl`.

use quorumbench_harness::results::{Spread, axis_text};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

/// The version of a line of `points.jsonl` about data types and databases that are reconciled.
pub const CONVERGENCE_SCHEMA: &str = "quorumbench.convergence/1";

/// A line of `points.jsonl` for a point of `crdt` or `database`: one run of all its trials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ConvergenceResult {
    /// Version of this format: `quorumbench.convergence/1`.
    pub schema: String,
    /// The experiment's name.
    pub name: String,
    /// Number of the repetition, from 0.
    pub repetition: usize,
    /// Always `"virtual"`; time is counted in rounds.
    pub world: String,
    /// The seed of this repetition.
    pub seed: u64,
    /// The point's value on every axis, including those that the experiment does not vary.
    pub axes: Map<String, Json>,
    /// The results of the trials.
    pub convergence: Convergence,
}

impl ConvergenceResult {
    /// A coordinate as text, as the config would have it; empty where the axis does not apply.
    pub fn axis(&self, name: &str) -> String {
        axis_text(&self.axes, name)
    }
}

/// Figures over all trials of a point. See `docs/protocols/crdt.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Convergence {
    /// Number of replicas, not counting a newcomer.
    pub nodes: usize,
    /// Trials.
    pub trials: usize,
    /// Trials in which all replicas agreed in the end. The others waited for 10,000 rounds.
    pub settled: usize,
    /// Updates that changed anything, before any partition.
    pub updates: Spread,
    /// Rounds from the last update until all replicas agreed; null if they never did.
    pub rounds: Option<Spread>,
    /// Bytes sent until all replicas agreed, per update.
    pub bytes: Parts,
    /// Entries or operations sent until all replicas agreed, per update.
    pub elements: Spread,
    /// Messages sent until all replicas agreed, per update.
    pub letters: Spread,
    /// Entries or operations that arrived and had to be joined or applied, per update.
    pub merged: Spread,
    /// Receipts of known updates per receipt of a new one; zero if none was sent in vain.
    pub redundancy: Spread,
    /// The cost of agreeing after the partition or the deletions; null without them.
    pub catch_up: Option<Restored>,
    /// The cost of agreeing after a replica joined; null if none did.
    pub join: Option<Restored>,
    /// Figures of `database`; null for `crdt`.
    pub database: Option<Remainder>,
}

/// Bytes by purpose.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Parts {
    /// Total bytes.
    pub all: Spread,
    /// Bytes of the value itself.
    pub payload: Spread,
    /// Bytes needed to join the value, or to put it into order.
    pub metadata: Spread,
    /// Bytes of digests, which only describe a replica's knowledge.
    pub digest: Spread,
}

/// The cost of agreeing again.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Restored {
    /// Rounds.
    pub rounds: Spread,
    /// Bytes: between all replicas, or to and from the one that joined.
    pub bytes: Spread,
}

/// Figures that only `database` has.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Remainder {
    /// The share of contacts that sent the whole database; null if there were none.
    pub whole: Option<Spread>,
    /// Death certificates that a replica keeps in the end, on average.
    pub certificates: Option<Spread>,
    /// The share of deleted items that reappeared; null if none was deleted.
    pub resurrected: Option<Spread>,
}
