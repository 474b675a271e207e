//! Settings of SWIM.

use std::time::Duration;

use quorumbench_protocols::swim::Targets;
use serde::{Deserialize, Serialize};

use crate::spec::Rounds;
use crate::spec::settings::names::{choices, names};

/// Rules and trials of failure detection.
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
    /// Nodes that handle messages late: those with the highest ids but for the newcomers.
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

names! {
    /// Growth of some settings with the number of nodes, n.
    Scaling {
        Paper = "paper": "retransmit times ln(n + 1), rounded up",
        Memberlist = "memberlist": "retransmit times log10(n + 1), rounded up; suspicion times log10 n, from 10 nodes on; \
            sync_interval once more for each doubling beyond 32 nodes; with lifeguard, also memberlist's late nacks and its choice of members to ask",
    }
}

choices!(Targets);
