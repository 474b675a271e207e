//! Events while a point is measured.

use quorumbench_protocols::{Nanos, NodeId, PeerSet};
use serde::{Deserialize, Serialize};

use crate::spec::FaultKind;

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
    /// Returns the event that happened to `node` at `at`, in a window that opened at `from`.
    pub(super) fn new((at, kind, node): (Nanos, EventKind, NodeId), from: Nanos) -> Self {
        Self { at_ns: at.0.cast_signed() - from.0.cast_signed(), kind, node }
    }
}

/// Kind of event in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// A replica became leader; with several consensus groups, of the first one.
    Leader,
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
}

impl EventKind {
    /// Returns the event that marks the start of a fault (`on`), or its end. Its sets of replicas are empty.
    pub(super) fn of_fault(kind: FaultKind, on: bool) -> Self {
        let [begins, ends] = match kind {
            FaultKind::Kill | FaultKind::Restart => [Self::Killed, Self::Restarted],
            FaultKind::Pause => [Self::Paused, Self::Resumed],
            FaultKind::Partition => [Self::Isolated, Self::Healed],
            FaultKind::SlowDisk { .. } | FaultKind::SlowLink { .. } | FaultKind::Slow { .. } => {
                [Self::Slowed, Self::Recovered]
            }
            FaultKind::Transfer => [Self::Transfer; 2],
            FaultKind::Split { .. } => [Self::Split { side: PeerSet::EMPTY }, Self::Joined],
            FaultKind::Reconfigure { .. } => [Self::Reconfiguring, Self::Reconfigured { voters: PeerSet::EMPTY }],
        };
        if on { begins } else { ends }
    }

    /// Returns the name used in results.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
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
        }
    }
}
