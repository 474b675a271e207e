//! A family's own part in a world.

use std::fmt::Debug;

use quorumbench_protocols::{NodeId, PeerSet, Record, Transmit};

use super::checks::Violation;

/// Checks further properties by the frames and records of all nodes, and knows which nodes make a quorum.
pub(crate) trait Referee: Debug + Send + Sync {
    /// Checks the frames of a node's turn.
    fn on_transmits(&mut self, node: NodeId, transmits: &[Transmit]) -> Result<(), Violation>;

    /// Checks the records of a node's turn.
    fn on_records(&mut self, node: NodeId, records: &[Record]) -> Result<(), Violation>;

    /// The nodes that lie. They need not make progress.
    fn byzantine(&self) -> PeerSet;

    /// Returns whether these nodes can make progress without the others.
    fn suffice(&self, nodes: PeerSet) -> bool;

    /// Returns the most election timeouts that a healed cluster may need from here to its next decision.
    fn timeouts_to_decide(&self) -> u64;
}
