//! Observations of one trial, from which its figures and its checks follow.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_protocols::{Nanos, NodeId};
use serde::{Deserialize, Serialize};

use crate::trials::links::Passed;

/// Observations of some hosts, or of all.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Observed {
    pub(super) crash_at: Nanos,
    /// Time at which a node crashed, or left because it heard of its own death.
    pub(super) stopped: BTreeMap<NodeId, Nanos>,
    /// Time at which a member was first declared dead.
    pub(super) declared: BTreeMap<NodeId, Nanos>,
    pub(super) failed_probes: Vec<FailedProbe>,
    /// Nodes that run at the end.
    pub survivors: Vec<Survivor>,
    /// Members that a node on the other side of the split declared dead, from its start on.
    pub(super) dead_across: BTreeSet<NodeId>,
    /// Time at which a member was first declared dead by a node that no split had separated from it.
    pub(super) declared_nearby: BTreeMap<NodeId, Nanos>,
    /// A node that took a crashed member back, in an incarnation that it knew to be dead, and that member.
    pub revival: Option<(NodeId, NodeId)>,
    /// Periods that nodes have begun.
    pub(super) periods: u64,
    pub(super) probes: u64,
    pub messages: u64,
    pub(super) bytes: u64,
    /// Frames that their recipients refused.
    pub malformed: u64,
    /// Frames between nodes of the same host.
    pub(super) handed_over: u64,
    pub(super) passed: Passed,
    pub(super) timeouts: u64,
    /// Timeouts that were handled more than half a period late.
    pub(super) late_timeouts: u64,
}

/// A probe that ended without an ack.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct FailedProbe {
    pub(super) target: NodeId,
    /// The end of the period by the schedule, and by the clock.
    pub(super) due: Nanos,
    pub(super) at: Nanos,
}

/// A node that runs at the end of a trial.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Survivor {
    pub id: NodeId,
    /// Time since which it holds each crashed node to be dead, by id; [`Nanos::NEVER`] if it does not.
    pub knows_since: Vec<Nanos>,
    /// Time since which it has all founders in its list that did not crash; [`Nanos::NEVER`] if it has not.
    /// `reunion-time` follows from this, and is 0 if no node was declared dead.
    pub has_founders_since: Nanos,
    /// The same for the newcomers.
    pub has_newcomers_since: Nanos,
    pub(super) messages_per_period: f64,
}

impl Observed {
    /// Combines the observations of two hosts.
    pub(super) fn plus(&self, other: &Self) -> Self {
        let mut sum = self.clone();
        sum.stopped.extend(&other.stopped);
        other.declared.iter().for_each(|(&member, &at)| keep_first(&mut sum.declared, member, at));
        sum.failed_probes.extend(&other.failed_probes);
        sum.survivors.extend_from_slice(&other.survivors);
        sum.dead_across.extend(&other.dead_across);
        other.declared_nearby.iter().for_each(|(&member, &at)| keep_first(&mut sum.declared_nearby, member, at));
        sum.revival = sum.revival.or(other.revival);
        sum.periods += other.periods;
        sum.probes += other.probes;
        sum.messages += other.messages;
        sum.bytes += other.bytes;
        sum.malformed += other.malformed;
        sum.handed_over += other.handed_over;
        sum.passed = sum.passed.plus(other.passed);
        sum.timeouts += other.timeouts;
        sum.late_timeouts += other.late_timeouts;
        sum
    }

    /// Records that some node holds `member` to be dead, perhaps because a split `has_separated` them.
    pub(super) fn declare(&mut self, member: NodeId, at: Nanos, has_separated: bool) {
        keep_first(&mut self.declared, member, at);
        if has_separated {
            self.dead_across.insert(member);
        } else {
            keep_first(&mut self.declared_nearby, member, at);
        }
    }

    /// Returns the members that were declared dead while they were running, and within reach. A partition can cause
    /// such deaths after it has healed, when old suspicions reach the other side.
    pub fn false_deaths(&self) -> impl Iterator<Item = NodeId> {
        self.declared_nearby.iter().filter(|&(&member, &at)| self.ran_until(member, at)).map(|(&member, _)| member)
    }

    /// Counts the probes that failed although their target was running.
    pub fn false_alarms(&self) -> usize {
        self.failed_probes.iter().filter(|probe| self.ran_until(probe.target, probe.due)).count()
    }

    pub(super) fn ran_until(&self, member: NodeId, at: Nanos) -> bool {
        self.stopped.get(&member).is_none_or(|&stopped| at <= stopped)
    }
}

fn keep_first(times: &mut BTreeMap<NodeId, Nanos>, member: NodeId, at: Nanos) {
    let first = times.entry(member).or_insert(at);
    *first = at.min(*first);
}
