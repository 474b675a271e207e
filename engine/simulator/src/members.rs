//! Membership changes, and the memberships that may still count. Whatever breaks, each of those keeps a majority that can be
//! healed, since demanding progress that no cluster could make would prove nothing.

use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::{Change, NodeId, PeerSet, Slot};

use super::checked_protocol::{CheckedProtocol, Membership, NodeView, has_majority};
use super::checks::Violation;
use super::replica::Replica;
use super::swarm::pick;
use super::trace::What;
use super::world::World;

/// Memberships that may still decide anything.
#[derive(Debug)]
pub(super) struct MembershipHistory {
    /// Last chosen membership. A node that uses an earlier one lacks a chosen slot, and cannot be elected.
    chosen: Membership,
    /// Later memberships that are not chosen yet, with the term in which each was written. They may be in a log, in a
    /// journal, or in transit.
    open: Vec<(Membership, u64)>,
    /// Number of membership changes that were chosen.
    pub(super) changes: u64,
}

impl MembershipHistory {
    /// Creates the history of a cluster that starts with these voters.
    pub(super) fn new(voters: PeerSet) -> Self {
        Self { chosen: Membership { voters, ..Membership::default() }, open: Vec::new(), changes: 0 }
    }

    /// Records a membership whose slot was written in the term `stamp`, and is not chosen yet.
    fn note(&mut self, members: Membership, stamp: u64) {
        if !self.open.iter().any(|(open, term)| (open.slot, *term) == (members.slot, stamp)) {
            self.open.push((members, stamp));
        }
    }

    /// Removes memberships whose slots have been decided. `chosen` returns the term of a chosen slot.
    fn settle(&mut self, chosen: impl Fn(Slot) -> Option<u64>) {
        let Self { chosen: last, open, changes } = self;
        open.retain(|(members, term)| {
            let Some(stamp) = chosen(members.slot) else { return true };
            if stamp == *term {
                *changes += 1;
                *last = if members.slot > last.slot { *members } else { *last };
            }
            false
        });
    }

    /// Returns whether these nodes can make progress alone, whichever membership turns out to count.
    pub(super) fn suffices(&self, nodes: PeerSet) -> bool {
        self.electorates().all(|voters| has_majority(voters, nodes))
    }

    /// Returns whether `id` is made a voter by a change that is not chosen, and was written before this term.
    fn is_promoted_before(&self, id: NodeId, term: u64) -> bool {
        let votes = |members: &Membership| members.electorates().any(|voters| voters.contains(id));
        !votes(&self.chosen) && self.open.iter().any(|(members, written_in)| *written_in < term && votes(members))
    }

    /// Returns the minimum number of voters, whichever membership turns out to count.
    pub(super) fn fewest_voters(&self) -> usize {
        self.electorates().map(PeerSet::len).min().unwrap_or(0)
    }

    /// Returns the electorates of every membership that may count. A joint one has two.
    fn electorates(&self) -> impl Iterator<Item = PeerSet> {
        let open = self.open.iter().map(|(members, _)| members);
        std::iter::once(&self.chosen).chain(open).flat_map(Membership::electorates)
    }
}

impl<P: CheckedProtocol> World<P> {
    /// Records the membership that `id` uses after a turn.
    pub(super) fn note_membership(&mut self, id: NodeId) {
        let Some(protocol) = self.replicas[id.0 as usize].protocol(0) else { return };
        if let Some(members) = protocol.members()
            && self.checks[0].stamp(members.slot).is_none()
            && let Some(stamp) = protocol.stamp(members.slot).filter(|_| members.slot > Slot::ZERO)
        {
            self.membership_history.note(members, stamp);
        }
        self.membership_history.settle(|slot| self.checks[0].stamp(slot));
    }

    /// Returns the learners whose logs may end in a later term than a promotion that they have missed. Such a node refuses its vote
    /// to those that count on it (paper, section 5.4.1), and may not campaign itself, so Raft needs a majority without it.
    pub(super) fn stranded_learners(&self) -> PeerSet {
        let is_stranded = |replica: &&Replica<P>| {
            let last_term = replica.protocol(0).and_then(|protocol| protocol.stamp(protocol.view().last));
            self.membership_history.is_promoted_before(replica.id(), last_term.unwrap_or(u64::MAX))
        };
        self.replicas.iter().filter(is_stranded).map(Replica::id).collect()
    }

    /// Returns the nodes whose disks are readable.
    pub(super) fn sound(&self) -> PeerSet {
        self.replicas.iter().filter(|replica| !replica.rotten).map(Replica::id).collect()
    }

    /// Asks a node to change the membership, as an operator would. A node that does not lead must refuse.
    pub(super) fn reconfigure(&mut self, id: NodeId, fault: SimFault) -> Result<(), Violation> {
        if self.replicas[id.0 as usize].held_until > self.now {
            return Ok(());
        }
        let Some(target) = self.ask(id, fault) else { return Ok(()) };
        self.turn(id, What::Fault(fault, target))?;
        self.count_change(id, fault);
        Ok(())
    }

    /// Asks a node for a membership change in its next turn. Returns the node that the change concerns.
    fn ask(&mut self, id: NodeId, fault: SimFault) -> Option<NodeId> {
        let members = self.replicas[id.0 as usize].members()?;
        let (target, change, voters) = self.draw_change(id, fault, members);
        // A removal does not wait for a node to catch up. Without this limit, most of a cluster would soon be removed.
        let shrinks = voters.len() < members.voters.len() && voters.len() + 1 < self.scenario.cluster.replicas;
        // An operator would not build a cluster on lost nodes.
        if !has_majority(voters, self.sound()) || (shrinks && self.prng.below(4) > 0) {
            return None;
        }
        self.replicas[id.0 as usize].nodes_mut().first_mut()?.reconfigure(change);
        Some(target)
    }

    /// Counts the requested change, if the node did not refuse it in its turn.
    pub(super) fn count_change(&mut self, id: NodeId, fault: SimFault) {
        let node = self.replicas[id.0 as usize].nodes().first();
        self.stats.injected[fault] += u64::from(node.is_some_and(|node| node.refused().is_none()));
    }

    /// Asks some candidates for a membership change in the turn that may make them leaders. They must refuse before they
    /// have committed anything. Some of them are silenced as well, so that they lead without being heard.
    pub(super) fn ask_candidate(&mut self, id: NodeId) -> Option<SimFault> {
        let strength = |fault: SimFault| u64::from(self.scenario.strengths[fault]);
        let in_four = SimFault::MEMBERSHIP.into_iter().map(strength).max().filter(|&in_four| in_four > 0)?;
        let replica = &self.replicas[id.0 as usize];
        let hears_votes = replica.nodes().first().is_some_and(|node| !node.inbox.is_empty());
        let campaigns = |view: NodeView| view.voted_for == Some(id) && !view.leads;
        if !self.faults_enabled
            || !hears_votes
            || !replica.view().is_some_and(campaigns)
            || self.prng.below(4) >= in_four
        {
            return None;
        }
        let drawn: Vec<_> = SimFault::MEMBERSHIP.into_iter().filter(|&fault| strength(fault) > 0).collect();
        let fault = pick(&mut self.prng, &drawn);
        self.ask(id, fault)?;
        if self.prng.below(4) < u64::from(self.scenario.strengths[SimFault::ShortReign]) {
            self.silence(id);
        }
        Some(fault)
    }

    /// Draws a change that a node with these `members` might accept. Returns the node concerned, the change, and the voters
    /// after it.
    fn draw_change(&mut self, asked: NodeId, fault: SimFault, members: Membership) -> (NodeId, Change, PeerSet) {
        let (all, voters) = (members.all(), members.voters);
        let strangers = PeerSet::first(self.replicas.len()).iter().filter(|&id| !all.contains(id)).collect();
        match fault {
            SimFault::AddLearner => {
                let id = self.one_of(strangers);
                (id, Change::AddLearner(id), voters)
            }
            SimFault::Promote => {
                let id = self.one_of(members.learners);
                (id, Change::Promote(id), voters.with(id))
            }
            SimFault::Remove => {
                let id = if self.prng.below(2) == 0 { asked } else { self.one_of(all) };
                (id, Change::Remove(id), voters.without(id))
            }
            _ => {
                let drawn = self.prng.next_u64() | self.prng.next_u64();
                let voters = PeerSet::from_bits((voters | members.learners).bits() & drawn);
                (asked, Change::Replace { voters }, voters)
            }
        }
    }

    /// Returns a random one of these nodes, or any node if there are none.
    fn one_of(&mut self, nodes: PeerSet) -> NodeId {
        let at = self.prng.below(nodes.len().max(1) as u64) as usize;
        nodes.iter().nth(at).unwrap_or_else(|| self.anyone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(slot: u64, voters: u64, outgoing: u64) -> Membership {
        let [voters, outgoing] = [voters, outgoing].map(PeerSet::from_bits);
        Membership { slot: Slot(slot), voters, outgoing, learners: PeerSet::EMPTY }
    }

    #[test]
    fn a_promotion_is_overtaken_only_by_a_later_term_and_until_it_is_chosen() {
        let mut history = MembershipHistory::new(PeerSet::first(3));
        history.note(members(5, 0b1111, 0), 2);
        assert_eq!(
            [(3, 2), (3, 3), (0, 3)].map(|(id, term)| history.is_promoted_before(NodeId(id), term)),
            [false, true, false]
        );
        history.settle(|_| Some(2));
        assert!(!history.is_promoted_before(NodeId(3), 3));
    }

    #[test]
    fn every_membership_that_may_count_must_keep_a_majority() {
        let mut history = MembershipHistory::new(PeerSet::first(3));
        let suffices = |history: &MembershipHistory, nodes| history.suffices(PeerSet::from_bits(nodes));
        assert!(suffices(&history, 0b011) && !suffices(&history, 0b1001));
        history.note(members(5, 0b11100, 0b00111), 2);
        assert!(
            suffices(&history, 0b01110) && !suffices(&history, 0b00011) && !suffices(&history, 0b11100),
            "both halves"
        );
        history.settle(|_| None);
        assert!(!suffices(&history, 0b00011), "nothing was chosen yet");
        history.settle(|_| Some(3));
        assert!(suffices(&history, 0b00011), "another was chosen in its place");
        history.note(members(6, 0b11100, 0), 3);
        history.settle(|_| Some(3));
        assert!(!suffices(&history, 0b00111) && suffices(&history, 0b11000), "it alone counts from now on");
        assert_eq!(history.changes, 1);
    }
}
