//! Effects of a split on each of its sides, and the voters that could decide together.

use std::ops::Range;

use quorumbench_protocols::quorum::majority;
use quorumbench_protocols::{NodeId, PeerSet};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::plan::Done;
use crate::cluster::control::{Event, EventKind};
use crate::cluster::orders::Sides;
use crate::measure::{BIN_NS, Fate};
use crate::spec::Point;

/// Effects of a split.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SplitReport {
    /// The side with fewer voters; of equal ones, the target's.
    pub small: Side,
    /// The other side.
    pub large: Side,
}

/// One side of a split. Commands count if they were first sent while it lasted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Side {
    /// Voters on this side.
    pub replicas: usize,
    /// Clients on this side.
    pub clients: usize,
    /// Commands that these clients sent.
    pub sent: u64,
    /// Commands that were answered before the split ended.
    pub answered: u64,
    /// Other commands that a replica turned away at least once.
    pub refused: u64,
    /// Commands that were given up, refused or not.
    pub errors: u64,
    /// Age of the stalest answer: the time since the other side had acknowledged a write. Null without an answer.
    pub stale_ns: Option<u64>,
    /// Most commands that a replica had logged and not committed when the split ended; null if it never did.
    pub uncommitted: Option<u64>,
    /// Most of these commands whose slots a replica then overwrote. Their clients may have sent them again.
    pub rolled_back: Option<u64>,
}

impl SplitReport {
    /// Returns the effects of a split that lasted for `during`, in nanoseconds from the start of the window.
    pub(super) fn of(sides: &Sides, done: &Done, during: Range<u64>, fates: &[Fate], point: &Point) -> Self {
        // Milliseconds at the edges are partly outside.
        let during = (during.start / BIN_NS + 1) as u32..(during.end / BIN_NS) as u32;
        let is_answered = |fate: &&Fate| fate.ending.answered && during.contains(&fate.ended_ms);
        let sent = fates.iter().filter(|fate| during.contains(&fate.sent_ms));
        let [near, far] = [true, false].map(|with_target| {
            let is_here = |node: u32| sides.is_with_target(NodeId(node)) == with_target;
            let (own, other): (Vec<Fate>, Vec<Fate>) = sent.clone().partition(|fate| is_here(fate.client.into()));
            let writes = other.iter().filter(is_answered).filter(|fate| fate.ending.writes);
            let missed_ms = writes.map(|fate| fate.ended_ms).min().unwrap_or(u32::MAX);
            let last_ms = own.iter().filter(is_answered).map(|fate| fate.ended_ms).max();
            let rollbacks = done.rollbacks.iter().filter(|(id, _)| is_here(id.0)).map(|(_, counts)| counts);
            Side {
                replicas: done.voters.iter().filter(|id| is_here(id.0)).count(),
                clients: (point.cluster.replicas..point.nodes()).filter(|&id| is_here(id as u32)).count(),
                sent: commands(own.iter()),
                answered: commands(own.iter().filter(is_answered)),
                refused: commands(own.iter().filter(|fate| fate.ending.refused && !is_answered(fate))),
                errors: commands(own.iter().filter(|fate| !fate.ending.answered)),
                stale_ns: last_ms.map(|last_ms| u64::from(last_ms.saturating_sub(missed_ms)) * BIN_NS),
                uncommitted: rollbacks.clone().map(|counts| counts.uncommitted).max(),
                rolled_back: rollbacks.map(|counts| counts.rolled_back).max(),
            }
        });
        if near.replicas <= far.replicas { Self { small: near, large: far } } else { Self { small: far, large: near } }
    }
}

fn commands<'a>(fates: impl Iterator<Item = &'a Fate>) -> u64 {
    fates.map(|fate| u64::from(fate.commands)).sum()
}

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
