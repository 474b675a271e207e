//! The members of the cluster, and which of them vote.

use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;

use crate::quorum;
use crate::wire::{NodeId, Payload, PeerSet, Slot};

/// A membership, as stored in a CONFIG slot and at the start of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RaftMembers {
    /// The voters.
    pub voters: PeerSet,
    /// The previous voters during a joint configuration, otherwise empty. Decisions then need a majority of these too
    /// (paper, section 6).
    pub outgoing: PeerSet,
    /// Nodes that receive everything and do not vote (thesis, section 4.2.1).
    pub learners: PeerSet,
}

impl RaftMembers {
    /// Size of the encoding in bytes.
    pub const BYTES: usize = 24;

    /// A membership of `voters` only.
    pub const fn of(voters: PeerSet) -> Self {
        Self { voters, outgoing: PeerSet::EMPTY, learners: PeerSet::EMPTY }
    }

    /// All members.
    pub fn all(&self) -> PeerSet {
        self.voters | self.outgoing | self.learners
    }

    /// Returns whether `id` votes.
    pub fn votes(&self, id: NodeId) -> bool {
        self.voters.contains(id) || self.outgoing.contains(id)
    }

    /// Returns whether `granted` is enough to decide. In a joint configuration that takes a majority of each side, not of
    /// both together.
    pub fn is_majority(&self, granted: PeerSet) -> bool {
        quorum::is_majority(granted, self.voters)
            && (self.outgoing.is_empty() || quorum::is_majority(granted, self.outgoing))
    }

    /// Encodes the three sets, one bit for each node.
    pub fn bytes(&self) -> Bytes {
        let words = [self.voters, self.outgoing, self.learners].map(PeerSet::bits);
        let bytes: [u8; Self::BYTES] = zerocopy::transmute!(words);
        Bytes::from_owner(bytes)
    }

    /// Decodes the result of [`bytes`](Self::bytes); `None` if it is no valid membership.
    pub fn read(body: &Payload) -> Option<Self> {
        let mut bytes = [0; Self::BYTES];
        if body.len() != bytes.len() {
            return None;
        }
        bytes.iter_mut().zip(body.pieces().iter().flatten()).for_each(|(to, &from)| *to = from);
        let (sets, _) = bytes.as_chunks::<8>();
        let set = |at: usize| PeerSet::from_bits(u64::from_le_bytes(sets[at]));
        let members = Self { voters: set(0), outgoing: set(1), learners: set(2) };
        let voting = members.voters.bits() | members.outgoing.bits();
        (!members.voters.is_empty() && voting & members.learners.bits() == 0).then_some(members)
    }
}

/// `[n0 n1 n2]`, with the outgoing voters after a `/` and the learners after a `+`.
impl fmt::Display for RaftMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |set: PeerSet| set.iter().map(|id| id.to_string()).collect::<Vec<_>>().join(" ");
        write!(f, "[{}", names(self.voters))?;
        for (mark, set) in [("/", self.outgoing), ("+", self.learners)] {
            if !set.is_empty() {
                write!(f, " {mark} {}", names(set))?;
            }
        }
        write!(f, "]")
    }
}

/// The memberships in the log, and the one before them. The last one is in force, committed or not (paper, section 6). If
/// it is truncated, the one before it is in force again.
#[derive(Clone, Debug)]
pub(super) struct Memberships {
    /// The memberships with their slots, ascending; never empty.
    entries: VecDeque<(Slot, RaftMembers)>,
}

impl Memberships {
    /// Starts with the initial membership, or with that of a snapshot of `slot`.
    pub(super) fn new(slot: Slot, members: RaftMembers) -> Self {
        Self { entries: VecDeque::from([(slot, members)]) }
    }

    /// The membership in force.
    pub(super) fn current(&self) -> RaftMembers {
        self.entries.back().map(|&(_, members)| members).unwrap_or_default()
    }

    /// The slot of the membership in force.
    pub(super) fn slot(&self) -> Slot {
        self.entries.back().map_or(Slot::ZERO, |&(slot, _)| slot)
    }

    /// The membership as of `slot`, which must not be trimmed.
    pub(super) fn at(&self, slot: Slot) -> RaftMembers {
        let written = self.entries.iter().rev().find(|&&(at, _)| at <= slot);
        written.or(self.entries.front()).map(|&(_, members)| members).unwrap_or_default()
    }

    pub(super) fn write(&mut self, slot: Slot, members: RaftMembers) {
        self.entries.push_back((slot, members));
    }

    pub(super) fn truncate_after(&mut self, slot: Slot) {
        while self.entries.len() > 1 && self.slot() > slot {
            self.entries.pop_back();
        }
    }

    /// Forgets the memberships that are only needed for slots before `slot`.
    pub(super) fn trim_to(&mut self, slot: Slot) {
        while self.entries.get(1).is_some_and(|&(next, _)| next <= slot) {
            self.entries.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_round_trip_and_invalid_ones_are_rejected() {
        let members = RaftMembers {
            voters: PeerSet::from_bits(0b0111),
            outgoing: PeerSet::from_bits(0b0011),
            learners: PeerSet::from_bits(0b1000),
        };
        assert_eq!(RaftMembers::read(&members.bytes().into()), Some(members));
        assert_eq!(RaftMembers::read(&members.bytes().slice(1..).into()), None);
        let both = RaftMembers { learners: PeerSet::first(1), ..members };
        assert_eq!(RaftMembers::read(&both.bytes().into()), None, "a learner that votes");
        assert_eq!(RaftMembers::read(&RaftMembers::default().bytes().into()), None, "nobody");
    }
}
