//! Settings of SWIM.

use std::time::Duration;

use quorumbench_config::spec::settings::names::names;
use quorumbench_config::spec::{Point, Rounds};
use quorumbench_protocols::swim::Targets;

use super::keys;

/// Rules and trials of failure detection.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    pub(crate) slow_nodes: usize,
    /// Mean wait of a message at a slow node.
    pub(crate) slow_by: Duration,
    /// Periods of a trial before the crash.
    pub periods_before: usize,
    /// Periods of a trial after the crash.
    pub periods_after: usize,
    /// Trials of each point.
    pub trials: usize,
}

impl Swim {
    /// Reads the settings of a point.
    pub fn of(point: &Point) -> Self {
        Self {
            period: point.get(&keys::PERIOD),
            clocks: point.get(&keys::CLOCKS),
            targets: point.get(&keys::TARGETS),
            indirect: point.get(&keys::INDIRECT),
            suspicion: point.get(&keys::SUSPICION),
            piggyback: point.get(&keys::PIGGYBACK),
            retransmit: point.get(&keys::RETRANSMIT),
            crashes: point.get(&keys::CRASHES),
            slow_nodes: point.get(&keys::SLOW_NODES),
            slow_by: point.get(&keys::SLOW_BY),
            periods_before: point.get(&keys::PERIODS_BEFORE),
            periods_after: point.get(&keys::PERIODS_AFTER),
            trials: point.get(&keys::SWIM_TRIALS),
        }
    }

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
