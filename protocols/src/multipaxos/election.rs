//! Elections: when a node prepares, and whom the others promise.
//!
//! A follower that hears no leader prepares after a timeout, drawn at random each time. If several nodes do so, one of
//! them usually wins before the next one tries (PMMC, section 3.2: "backs off").
//!
//! Three rules keep a live leader in office. *A node prepares only if a quorum would promise*, which it asks first, as in Raft's
//! pre-vote (Ongaro's thesis, section 9.6). So one that is cut off does not raise its ballot.
//! *A node makes no promise against a leader that it hears* (*Paxos Made Live*,
//! section 5.2: replicas "refuse to process Paxos messages" from others while the lease lasts). *The leader outbids* a
//! node that has promised a higher ballot under which nobody came to lead. That node can accept nothing more from
//! the leader, and answers everything with "preempted". Deposing the leader over and over for the sake of such a node is
//! what the authors call master churn; their leader "periodically boosts its sequence number by running a full round of
//! the Paxos algorithm". Here the leader does so when it is preempted, and only if nobody leads under the higher
//! ballot. A candidate keeps its ballot until it is preempted itself, so outbidding it once is enough.

use super::leader::Leader;
use super::message::{PreVote, Prepare, Promise};
use super::scout::Scout;
use super::{Follower, MultiPaxos, State};
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::paxos::Ballot;
use crate::wire::{Head, Nanos, NodeId, Payload, Recipients};

impl MultiPaxos {
    /// Asks the acceptors whether they would promise, after an election timeout. Before the first ballot there is no leader to
    /// disturb, so the node prepares at once.
    pub(super) fn pre_campaign(&mut self, now: Nanos, out: &mut Outbox) {
        if self.replica.seen.max(self.replica.promised) == Ballot::ZERO || self.replica.mutant.is(Mutant::MPC) {
            return self.campaign(now, false, out);
        }
        self.become_follower(now);
        if !self.replica.peers.is_empty() {
            self.send_pre_vote(Recipients::Peers(self.replica.peers), PreVote::Request, out);
        }
        self.count_pre_vote(now, self.replica.id, out);
    }

    /// Handles either message of a pre-vote. It promises nothing, so nothing is recorded.
    pub(super) fn on_pre_vote(&mut self, now: Nanos, from: NodeId, pre_vote: PreVote, out: &mut Outbox) {
        match pre_vote {
            PreVote::Request => {
                if !self.is_led(now) || self.leader_is(from) {
                    self.send_pre_vote(Recipients::One(from), PreVote::Grant, out);
                }
            }
            PreVote::Grant => {
                if matches!(&self.state, State::Follower(follower) if !follower.pre_votes.is_empty()) {
                    self.count_pre_vote(now, from, out);
                }
            }
        }
    }

    fn send_pre_vote(&self, to: Recipients, pre_vote: PreVote, out: &mut Outbox) {
        let head = Head { group: self.replica.group, from: self.replica.id, ..pre_vote.head() };
        out.transmit(to, head, Payload::EMPTY);
    }

    fn count_pre_vote(&mut self, now: Nanos, from: NodeId, out: &mut Outbox) {
        let State::Follower(follower) = &mut self.state else { return };
        follower.pre_votes = follower.pre_votes.with(from);
        if follower.pre_votes.len() >= self.replica.quorums.phase1() {
            self.campaign(now, false, out);
        }
    }

    /// Prepares a ballot above all those known here. The reason is a successful pre-vote, a leader that hands over to this
    /// node, or a higher ballot that this leader must outbid.
    pub(super) fn campaign(&mut self, now: Nanos, transfer: bool, out: &mut Outbox) {
        let replica = &mut self.replica;
        replica.timer.rearm(now);
        let ballot = replica.seen.max(replica.promised).next_of(replica.id);
        if replica.mutant.is(Mutant::MP3) {
            (replica.promised, replica.promise_due) = (ballot, None);
        } else {
            replica.promise(ballot, out);
        }
        replica.seen = ballot;
        self.state = State::Scout(Box::new(Scout::new(replica, transfer, now)));
    }

    pub(super) fn flush_scout(&mut self, now: Nanos, out: &mut Outbox) {
        let State::Scout(scout) = &mut self.state else { return };
        if !scout.flush(&mut self.replica, out) {
            return;
        }
        let State::Scout(scout) = std::mem::replace(&mut self.state, State::Follower(Follower::new(None, now))) else {
            return;
        };
        let adopted = scout.adopted(&self.replica);
        self.state = State::Leader(Box::new(Leader::new(&mut self.replica, adopted, now, out)));
    }

    /// Phase 1a at an acceptor (*Paxos Made Simple*, section 2.2).
    pub(super) fn on_prepare(&mut self, now: Nanos, prepare: &Prepare, is_reminder: bool, out: &mut Outbox) {
        let Prepare { ballot, from, transfer } = *prepare;
        if ballot < self.replica.promised {
            self.replica.preempt_due = self.replica.preempt_due.with(ballot.node);
        } else if ballot == self.replica.promised {
            // The candidate asks again. If it is already this node's leader, the frame is late and needs no answer.
            if !matches!(&self.state, State::Follower(follower) if follower.leader.is_some()) {
                self.replica.promise_due = Some(from);
                self.replica.owes_reports |= !is_reminder || self.replica.mutant.is(Mutant::MPR);
            }
        } else if !transfer && self.outbids(now, ballot, false) {
            // The candidate may have won since, while this node's clock stood still. If not, it rejects the next heartbeat.
        } else if transfer || !self.is_led(now) || self.leader_is(ballot.node) {
            self.replica.promise(ballot, out);
            self.replica.promise_due = Some(from);
            self.replica.owes_reports = true;
            self.replica.timer.rearm(now);
            self.state = State::Follower(Follower::new(None, now));
        }
    }

    /// Phase 1b at a candidate. At an acceptor, the promise of its candidate means that phase 1 makes progress.
    pub(super) fn on_promise(&mut self, now: Nanos, from: NodeId, promise: &Promise) {
        match &mut self.state {
            State::Scout(scout) => scout.on_promise(&mut self.replica, from, promise),
            State::Follower(_) if promise.ballot == self.replica.promised && from == promise.ballot.node => {
                self.replica.timer.rearm(now);
            }
            State::Follower(_) | State::Leader(_) => {}
        }
    }

    /// Handles the news that another node has promised a higher ballot.
    pub(super) fn on_preempted(&mut self, now: Nanos, ballot: Ballot, led: bool, out: &mut Outbox) {
        if ballot <= self.replica.promised {
            return;
        }
        match &self.state {
            State::Leader(_) => {
                if self.outbids(now, ballot, led) {
                    self.campaign(now, false, out);
                }
            }
            State::Scout(_) => self.become_follower(now),
            State::Follower(_) => {}
        }
    }

    /// Handles a higher ballot while this node leads. Returns true if the leader must outbid it, because nobody leads
    /// under that ballot and a quorum still answers this leader. Otherwise the leader resigns.
    fn outbids(&mut self, now: Nanos, ballot: Ballot, led: bool) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        let holds = !led && !leader.hands_over() && leader.is_heard(&self.replica, now);
        self.replica.seen = self.replica.seen.max(ballot);
        if !holds {
            self.become_follower(now);
        }
        holds
    }

    /// Campaigns at once, because the leader resigns in favour of this node.
    pub(super) fn on_yield(&mut self, now: Nanos, ballot: Ballot, out: &mut Outbox) {
        if ballot == self.replica.promised && self.leader_is(ballot.node) && self.replica.votes() {
            self.campaign(now, true, out);
        }
    }

    fn leader_is(&self, id: NodeId) -> bool {
        matches!(&self.state, State::Follower(follower) if follower.leader == Some(id))
    }

    /// Returns whether this node leads, hears a live leader, or may have heard one before it crashed.
    pub(super) fn is_led(&self, now: Nanos) -> bool {
        match &self.state {
            _ if self.replica.timer.is_quiet(now) => true,
            State::Follower(follower) => follower.hears_leader(now, &self.replica),
            State::Scout(_) => false,
            State::Leader(_) => true,
        }
    }
}
