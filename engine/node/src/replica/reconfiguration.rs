//! A change of membership in several steps, and the next step towards it.

use quorumbench_protocols::{Change, Nanos, NodeId, PeerSet};
use serde::{Deserialize, Serialize};

/// The voters that a cluster is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WantedVoters {
    pub voters: PeerSet,
    /// Changes all voters at once (Ongaro's thesis, section 4.3) instead of one at a time (section 4.1).
    pub joint: bool,
}

/// A change of membership, as one node follows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reconfiguration {
    #[default]
    None,
    Wanted(WantedVoters),
    /// This node led when these voters were committed.
    Committed {
        voters: PeerSet,
        at: Nanos,
    },
}

impl WantedVoters {
    /// Returns the next change to ask `leader` for. New replicas catch up as learners (section 4.2.1), and vote before old
    /// ones leave (section 4.4). The leader leaves last, so that there is one election at most.
    pub(super) fn next_change(self, leader: NodeId, voters: PeerSet, learners: PeerSet) -> Option<Change> {
        let joining = self.voters.minus(voters);
        if let Some(stranger) = joining.minus(learners).iter().next() {
            return Some(Change::AddLearner(stranger));
        }
        if self.joint {
            return (voters != self.voters).then_some(Change::Replace { voters: self.voters });
        }
        let leaving = voters.minus(self.voters).iter().min_by_key(|&voter| voter == leader);
        joining.iter().next().map(Change::Promote).or(leaving.map(Change::Remove))
    }
}
