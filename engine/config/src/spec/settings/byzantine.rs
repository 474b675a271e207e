//! The ways in which replica 0 may lie.

use crate::spec::keys::BYZANTINE;
use crate::spec::settings::names::choices;
use crate::spec::settings::point::Point;

quorumbench_protocols::names! {
    /// The behaviour of replica 0.
    ByzantineName {
        None = "none": "every replica follows the protocol",
        Twins = "twins": "replica 0 runs twice, and sends conflicting messages to the two halves of its peers",
        Selfish = "selfish": "replica 0 mines in secret, and publishes so that the others waste their blocks",
        DoubleSpend = "double-spend": "replica 0 mines in secret, and replaces blocks that are confirmed",
    }
}

choices!(ByzantineName);

impl Point {
    pub fn byzantine(&self) -> ByzantineName {
        self.get(&BYZANTINE)
    }
}
