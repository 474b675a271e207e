//! Events while a point is measured, and the voters that they leave.

use std::ops::Range;

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::spec::{FaultKind, Point};
use quorumbench_protocols::quorum::majority;
use quorumbench_protocols::{NodeId, PeerSet};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
/// An event while a point was measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// Time from the start of the measured window in nanoseconds; negative before it.
    pub at_ns: i64,
    /// Kind of event.
    pub kind: EventKind,
    /// The replica concerned.
    pub node: NodeId,
}

impl Event {
    /// Returns whether a replica began to lead, unless it only renewed its leadership: it led last among the `events`, which are in
    /// order of time, and no fault has hit it since. Multi-Paxos does that when a returning follower has a higher ballot.
    pub fn is_new_leader(&self, events: &[Self]) -> bool {
        let mut earlier = events.iter().rev().filter(|other| other.at_ns < self.at_ns);
        let mut last = || earlier.find(|other| other.kind == EventKind::Leader || other.node == self.node);
        self.kind == EventKind::Leader && last().is_none_or(|last| last.kind != self.kind || last.node != self.node)
    }
}

/// Returns whether a replica became leader `during` a part of the window. The `events` are in order of time.
pub fn has_election(events: &[Event], during: &Range<u64>) -> bool {
    let [start, end] =
        [during.start, during.end].map(|at_ns| events.partition_point(|event| event.at_ns < at_ns.cast_signed()));
    events[start..end.max(start)].iter().any(|event| event.kind == EventKind::Leader)
}

/// Kind of event in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// A replica became leader; with several consensus groups, of the first one.
    Leader,
    /// A replica was asked to stop.
    Stopping,
    /// A replica died.
    Killed,
    /// A killed replica is back.
    Restarted,
    /// A leader was asked to hand over.
    Transfer,
    /// A replica was paused.
    Paused,
    /// A paused replica continues.
    Resumed,
    /// A replica was cut off from the others.
    Isolated,
    /// A partition ended.
    Healed,
    /// A replica, its disk or its link was slowed down.
    Slowed,
    /// A slowdown ended.
    Recovered,
    /// A replica has been delivered all slots that the others had when its fault ended.
    CaughtUp {
        /// The last of these slots.
        slot: u64,
        /// Bytes received since the fault ended, frame heads included, for whatever purpose.
        bytes: u64,
    },
    /// The cluster was split.
    Split {
        /// The replicas on this one's side.
        side: PeerSet,
    },
    /// A split ended.
    Joined,
    /// A change of membership began, which adds or removes this replica.
    Reconfiguring,
    /// A change of membership is committed.
    Reconfigured {
        /// The new voters.
        voters: PeerSet,
    },
    /// Links were cut.
    Cut {
        /// The replicas at their two ends.
        ends: [PeerSet; 2],
    },
    /// A cut ended.
    Mended {
        /// The replicas at the two ends of its links.
        ends: [PeerSet; 2],
    },
    /// Links began or ceased to lose packets.
    LossChanged,
    /// A change of the load began or ended.
    LoadChanged,
}

impl EventKind {
    /// Returns the event that marks the start of a fault (`on`), or its end. Its sets of replicas are empty.
    pub fn of_fault(kind: FaultKind, on: bool) -> Self {
        let [begins, ends] = match kind.info().effect {
            FaultEffect::Crash if kind.grace().is_some() => [Self::Stopping, Self::Restarted],
            FaultEffect::Crash => [Self::Killed, Self::Restarted],
            FaultEffect::Pause => [Self::Paused, Self::Resumed],
            FaultEffect::Isolation => [Self::Isolated, Self::Healed],
            FaultEffect::Slowdown => [Self::Slowed, Self::Recovered],
            FaultEffect::Transfer => [Self::Transfer; 2],
            FaultEffect::Split => [Self::Split { side: PeerSet::EMPTY }, Self::Joined],
            FaultEffect::Membership => [Self::Reconfiguring, Self::Reconfigured { voters: PeerSet::EMPTY }],
            FaultEffect::Cut => [Self::Cut { ends: [PeerSet::EMPTY; 2] }, Self::Mended { ends: [PeerSet::EMPTY; 2] }],
            FaultEffect::Loss => [Self::LossChanged; 2],
            FaultEffect::Load => [Self::LoadChanged; 2],
        };
        if on { begins } else { ends }
    }

    /// Returns the name used in results.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Stopping => "stopping",
            Self::Killed => "killed",
            Self::Restarted => "restarted",
            Self::Transfer => "transfer",
            Self::Paused => "paused",
            Self::Resumed => "resumed",
            Self::Isolated => "isolated",
            Self::Healed => "healed",
            Self::Slowed => "slowed",
            Self::Recovered => "recovered",
            Self::CaughtUp { .. } => "caught-up",
            Self::Split { .. } => "split",
            Self::Joined => "joined",
            Self::Reconfiguring => "reconfiguring",
            Self::Reconfigured { .. } => "reconfigured",
            Self::Cut { .. } => "cut",
            Self::Mended { .. } => "mended",
            Self::LossChanged => "loss-changed",
            Self::LoadChanged => "load-changed",
        }
    }
}

/// The voters that were up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VotersUp {
    /// The most running voters that one of them could reach in both directions, itself included.
    pub up: usize,
    /// All voters.
    pub of: usize,
}

impl VotersUp {
    /// Returns whether more than half of the voters were up.
    pub(crate) fn is_majority(self) -> bool {
        self.up >= majority(self.of)
    }
}

/// The voters that were up from an event on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VotersSince {
    pub(crate) from_ns: i64,
    pub(crate) voters: VotersUp,
    /// True if they can decide.
    pub(crate) is_quorum: bool,
    /// The consensus group with the fewest, if each has voters of its own.
    pub(crate) group: Option<u16>,
    /// The number of such groups without a majority.
    pub(crate) groups_without_quorum: usize,
}

/// Returns the voters that were up after each event; nothing for a protocol without votes.
pub(crate) fn voters_up(point: &Point, events: &[Event]) -> Vec<VotersSince> {
    if !point.cluster.protocol.has_log() && point.cluster.protocol.info().is_quorum.is_none() {
        return Vec::new();
    }
    let mut voters = PeerSet::first(point.voters());
    let shards: Vec<PeerSet> =
        (0..point.cluster.groups).filter(|_| point.is_sharded()).map(|group| point.voters_of(group)).collect();
    let [mut dead, mut paused, mut isolated, mut split_off] = [PeerSet::EMPTY; 4];
    let mut cuts: Vec<[PeerSet; 2]> = Vec::new();
    let after = |&Event { at_ns, kind, node }: &Event| {
        match kind {
            EventKind::Killed => dead = dead.with(node),
            // A fault that outlasts a restart is reported again after it.
            EventKind::Restarted => [dead, paused, isolated] = [dead, paused, isolated].map(|set| set.without(node)),
            EventKind::Paused => paused = paused.with(node),
            EventKind::Resumed => paused = paused.without(node),
            EventKind::Isolated => isolated = isolated.with(node),
            EventKind::Healed => isolated = isolated.without(node),
            EventKind::Split { side } => split_off = side,
            EventKind::Joined => split_off = PeerSet::EMPTY,
            EventKind::Reconfigured { voters: new } => voters = new,
            EventKind::Cut { ends } => cuts.push(ends),
            EventKind::Mended { ends } => {
                // Another fault may cut the same links for longer.
                if let Some(index) = cuts.iter().position(|cut| *cut == ends) {
                    cuts.remove(index);
                }
            }
            _ => {}
        }
        let reached = |voters: PeerSet, id: NodeId| {
            let running = voters.minus(dead | paused | isolated);
            let other_side = if split_off.contains(id) { running.minus(split_off) } else { split_off };
            let directions = cuts.iter().flat_map(|&[from, to]| [(from, to), (to, from)]);
            let cut_off = directions.filter(|(near, _)| near.contains(id)).fold(other_side, |all, (_, far)| all | far);
            running.minus(cut_off).with(id)
        };
        let parts = |voters: PeerSet| voters.minus(dead | paused | isolated).iter().map(move |id| reached(voters, id));
        let count =
            |voters| VotersUp { up: parts(voters).map(PeerSet::len).max().unwrap_or_default(), of: voters.len() };
        let weakest = (0..).zip(&shards).map(|(group, &own)| (Some(group), count(own))).min_by_key(|(_, own)| own.up);
        let (group, up) = weakest.unwrap_or((None, count(voters)));
        let own_rule = point.cluster.protocol.info().is_quorum;
        let is_quorum = own_rule.map_or(up.is_majority(), |rule| parts(voters).any(|part| rule(point, part)));
        let groups_without_quorum = shards.iter().filter(|&&own| !count(own).is_majority()).count();
        VotersSince { from_ns: at_ns, voters: up, is_quorum, group, groups_without_quorum }
    };
    events.iter().filter(|event| (event.node.0 as usize) < point.replica_nodes()).map(after).collect()
}
