//! The voters that could decide together, over time.

use quorumbench_protocols::PeerSet;
use quorumbench_protocols::quorum::majority;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::{Event, EventKind};
use crate::spec::Point;

/// The voters that were up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VotersUp {
    /// Most voters that ran and could reach each other.
    pub up: usize,
    /// All voters.
    pub of: usize,
}

impl VotersUp {
    /// Returns whether more than half of the voters were up.
    pub fn is_majority(self) -> bool {
        self.up >= majority(self.of)
    }
}

/// Returns the time of each event, with the voters that were up from then on; nothing for a protocol without votes, or
/// if each group has voters of its own.
pub(crate) fn voters_up(point: &Point, events: &[Event]) -> Vec<(i64, VotersUp)> {
    if !point.cluster.protocol.has_log() || point.is_sharded() {
        return Vec::new();
    }
    let mut voters = PeerSet::first(point.voters());
    let [mut dead, mut paused, mut isolated, mut split_off] = [PeerSet::EMPTY; 4];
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
            _ => {}
        }
        let running = voters.minus(dead | paused | isolated);
        let beyond = running.minus(split_off).len();
        (at_ns, VotersUp { up: beyond.max(running.len() - beyond), of: voters.len() })
    };
    events.iter().filter(|event| (event.node.0 as usize) < point.cluster.replicas).map(after).collect()
}
