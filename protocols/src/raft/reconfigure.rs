//! Changes of membership by the leader: one node at a time (thesis, chapter 4), or to any other set of
//! voters by way of a joint configuration (paper, section 6).

use super::leader::{Leader, write};
use super::membership::RaftMembers;
use super::message::Message;
use super::progress::Progress;
use super::replica::Replica;
use crate::io::{Change, DeliveryKind, Outbox};
use crate::mutant::Mutant;
use crate::window::MAX_WINDOWS_SENT;
use crate::wire::{Nanos, NodeId, PeerSet, Recipients};

impl Leader {
    /// Writes the new membership, or returns why it cannot. Only one change may be in progress, and none before a slot of
    /// this term is committed: otherwise a change left behind by an earlier leader could come back, and with it a
    /// majority that has no node in common with this one's (Ongaro, *bug in single-server membership changes*, raft-dev,
    /// 2015).
    #[cold]
    pub(super) fn on_reconfigure(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        change: Change,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        if self.hands_over() {
            return Err("a leadership transfer is in progress");
        }
        if !replica.has_committed_in_term() && !replica.mutant.is(Mutant::R2) {
            return Err("the leader has not committed an entry of its term yet");
        }
        if replica.memberships.slot() > replica.committed || !replica.members.outgoing.is_empty() {
            return Err("another change of membership is in progress");
        }
        let members = self.changed(replica, now, change)?;
        self.write_members(replica, now, members, out);
        Ok(())
    }

    fn changed(&self, replica: &Replica, now: Nanos, change: Change) -> Result<RaftMembers, &'static str> {
        let RaftMembers { voters, learners, .. } = replica.members;
        let unless = |wrong, why| if wrong { Err(why) } else { Ok(()) };
        match change {
            Change::AddLearner(id) => {
                unless(id.0 as usize >= PeerSet::CAPACITY, "the node id is out of range")?;
                unless(replica.members.all().contains(id), "the node is already a member")?;
                Ok(RaftMembers { learners: learners.with(id), ..replica.members })
            }
            Change::Promote(id) => {
                unless(!learners.contains(id), "the node is not a learner")?;
                unless(!self.has_caught_up(replica, now, id), "the learner has not caught up")?;
                Ok(RaftMembers { voters: voters.with(id), learners: learners.without(id), ..replica.members })
            }
            Change::Remove(id) => {
                unless(!replica.members.all().contains(id), "the node is not a member")?;
                unless(voters.without(id).is_empty(), "the change would leave no voter")?;
                Ok(RaftMembers { voters: voters.without(id), learners: learners.without(id), ..replica.members })
            }
            Change::Replace { voters: new } => {
                unless(new.is_empty(), "the change would leave no voter")?;
                unless(new == voters, "the new voters are the current ones")?;
                let fit = |id| voters.contains(id) || (learners.contains(id) && self.has_caught_up(replica, now, id));
                unless(!new.iter().all(fit), "a new voter has not caught up")?;
                Ok(RaftMembers { voters: new, outgoing: voters, learners: learners.minus(new) })
            }
        }
    }

    /// Returns whether a learner is fit to vote without delaying commits (thesis, section 4.2.1). It must durably hold
    /// its own membership, need no snapshot, and lack no more than the part of the window that is in use. A far learner
    /// that answers may lack as much more as can be in flight to it.
    fn has_caught_up(&self, replica: &Replica, now: Nanos, id: NodeId) -> bool {
        let matched = self.matched(replica, id);
        let least = replica.memberships.slot().max(replica.log.trimmed());
        let answers = now.saturating_since(self.progress[id.0 as usize].heard_at) <= replica.timer.shortest();
        let windows = if answers { MAX_WINDOWS_SENT } else { 1 };
        let in_flight = replica.log.last().saturating_since(replica.committed) as usize;
        let in_use = in_flight.max(MIN_SLOTS_IN_USE).min(replica.window);
        matched >= least && matched + (in_use * windows) as u64 >= replica.log.last()
    }

    fn write_members(&mut self, replica: &mut Replica, now: Nanos, members: RaftMembers, out: &mut Outbox) {
        let before = replica.peers;
        write(replica, DeliveryKind::Config, &members.bytes().into(), out);
        // A node may come back with another log, so nothing known of it from an earlier membership counts.
        for id in replica.peers.iter().filter(|&id| !before.contains(id)) {
            let last = replica.log.last() - 1;
            while self.progress.len() <= id.0 as usize {
                self.progress.push(Progress::new(replica.window, last, now));
            }
            self.progress[id.0 as usize] = Progress::new(replica.window, last, now);
        }
        self.forget_others(replica.peers);
    }

    /// Completes a committed change of membership, whichever leader wrote it. A committed joint configuration is followed
    /// by the new one. Returns whether this node still leads: a leader that was removed leads until its removal is
    /// committed, and does not count itself (thesis, section 4.2.2). It then tells the most advanced voter to campaign,
    /// so that nobody has to wait for a timeout.
    #[must_use]
    pub(super) fn conclude(&mut self, replica: &mut Replica, now: Nanos, out: &mut Outbox) -> bool {
        let RaftMembers { voters, outgoing, learners } = replica.members;
        let settled = outgoing.is_empty() && voters.contains(replica.id);
        if settled || replica.memberships.slot() > replica.committed || !replica.has_committed_in_term() {
            return true;
        }
        if !outgoing.is_empty() {
            self.write_members(replica, now, RaftMembers { voters, outgoing: PeerSet::EMPTY, learners }, out);
            return true;
        }
        if let Some(heir) = voters.iter().max_by_key(|&id| self.matched(replica, id)) {
            replica.send(Recipients::One(heir), Message::TimeoutNow { term: replica.term }, out);
        }
        false
    }
}

/// The slots of a window that count as in use, however few are in flight at one moment.
const MIN_SLOTS_IN_USE: usize = 32;
