//! Settings of SWIM.

use std::time::Duration;

use quorumbench_protocols::swim::Targets;
use serde::{Deserialize, Serialize};

use crate::spec::Rounds;
use crate::spec::names::choices;

/// Rules and trials of failure detection, described in `docs/swim.md`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swim {
    /// Length of a period.
    pub period: Duration,
    /// Timing of the nodes' periods.
    pub clocks: Rounds,
    /// Choice of the member to ping.
    pub targets: Targets,
    /// Members that are asked for an indirect ping.
    pub indirect: usize,
    /// Periods in which a suspected member can refute.
    pub suspicion: usize,
    /// Most updates on one message.
    pub piggyback: usize,
    /// Messages on which a node sends an update, in multiples of the logarithm of the number of nodes.
    pub retransmit: usize,
    /// Nodes that crash: those with the lowest ids.
    pub crashes: usize,
    /// Nodes that handle messages late: those with the highest ids.
    pub slow_nodes: usize,
    /// Mean wait of a message at a slow node.
    pub slow_by: Duration,
    /// Periods of a trial before the crash.
    pub periods_before: usize,
    /// Periods of a trial after the crash.
    pub periods_after: usize,
    /// Trials of each point.
    pub trials: usize,
}

impl Swim {
    /// Periods of a trial.
    pub const fn periods(&self) -> usize {
        self.periods_before + self.periods_after
    }
}

choices!(Targets);
