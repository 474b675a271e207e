//! The steps by which an operator changes the voters of a cluster (Ongaro's thesis, chapter 4).

use quorumbench_protocols::{Change, NodeId, PeerSet};
use serde::{Deserialize, Serialize};

/// The voters that a cluster is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WantedVoters {
    pub(super) voters: PeerSet,
    /// Changes all voters at once (section 4.3) instead of one at a time (section 4.1).
    pub(super) joint: bool,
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
